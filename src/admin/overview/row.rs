//! Summarizes an Etcd in one row of a list, by the status alone.

use kube::ResourceExt as _;
use kube::core::DynamicObject;
use serde::Serialize;

use super::line::{Line, Mark};
use super::stored_messages::without_hint;
use super::summary::find_outage;
use crate::base::text::{escaped, shortened};
use crate::base::util::table::aligned;
use crate::controller::Etcd;
use crate::controller::status::Phase;
use crate::etcd::{ConditionType, LastError, MemberReadiness, OwnedCondition};

/// Maximum length of a problem, in characters.
const PROBLEM_MAX: usize = 200;

/// How much attention an Etcd needs, the most first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, strum::Display)]
pub(crate) enum RowLevel {
    #[serde(rename = "down")]
    #[strum(serialize = "Down")]
    Down,
    #[serde(rename = "degraded")]
    #[strum(serialize = "Degraded")]
    Degraded,
    /// No controller has reported the Etcd's present state.
    #[serde(rename = "unknown")]
    #[strum(serialize = "Unknown")]
    Unknown,
    #[serde(rename = "changing")]
    #[strum(serialize = "Changing")]
    Changing,
    #[serde(rename = "healthy")]
    #[strum(serialize = "Healthy")]
    Healthy,
    #[serde(rename = "hibernated")]
    #[strum(serialize = "Hibernated")]
    Hibernated,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Row {
    namespace: String,
    name: String,
    pub(crate) level: RowLevel,
    phase: String,
    /// Ready and wanted members, such as `2/3`.
    ready: String,
    problem: String,
}

impl Row {
    pub(crate) fn read(object: &DynamicObject) -> Self {
        match Etcd::read(object) {
            Ok(etcd) => Self::from_etcd(&etcd),
            Err(error) => Self {
                namespace: object.namespace().unwrap_or_default(),
                name: object.name_any(),
                level: RowLevel::Degraded,
                phase: String::new(),
                ready: String::new(),
                problem: error.to_string(),
            },
        }
    }

    pub(crate) fn from_etcd(etcd: &Etcd) -> Self {
        let status = &etcd.status;
        let phase = status.phase.clone().unwrap_or_default();
        let is_bad = |condition: &&OwnedCondition| condition.is_bad();
        let outage = find_outage(status, status.ready_replicas.is_some_and(|ready| ready > 0));
        // Unlike `outage`, this includes members that are stopped on purpose, as by a restore.
        let not_ready = status.find(ConditionType::Ready).filter(is_bad);

        // With an error, skip `Reconciling`, which only says that the controller is at work.
        let is_worth_showing = |condition: &&OwnedCondition| {
            condition.kind != ConditionType::Reconciling || status.last_errors.is_empty()
        };
        let bad = not_ready
            .or(outage)
            .or_else(|| status.conditions.iter().filter(is_worth_showing).find(is_bad));
        let problem = bad
            .map(|condition| format!("{}: {}", condition.kind, without_hint(&condition.message)));
        let problem =
            problem.or_else(|| status.last_errors.first().map(|error| error.description.clone()));

        let is_current = status.observed_generation == Some(etcd.generation);
        let is_hindered = !status.last_errors.is_empty() || status.holds(ConditionType::Stalled);
        // The first arm that matches counts. An outage is `Down` in any managed phase, while
        // `not_ready` is normal in the phases that start or stop the members.
        let level = match Phase::from_status(status) {
            _ if phase.is_empty() => RowLevel::Unknown,
            Some(Phase::Unmanaged) if status.holds(ConditionType::Stalled) => RowLevel::Degraded,
            Some(Phase::Unmanaged) => RowLevel::Unknown,
            _ if outage.is_some() => RowLevel::Down,
            Some(Phase::Hibernated) if is_current && status.last_errors.is_empty() => {
                RowLevel::Hibernated
            }
            Some(
                Phase::Bootstrapping
                | Phase::Joining
                | Phase::Hibernating
                | Phase::Hibernated
                | Phase::Deleting,
            ) if !is_hindered => RowLevel::Changing,
            _ if not_ready.is_some() => RowLevel::Down,
            Some(Phase::Running) if problem.is_some() => RowLevel::Degraded,
            _ if is_hindered => RowLevel::Degraded,
            _ if !status.holds(ConditionType::Ready) => RowLevel::Unknown,
            Some(Phase::Running) if is_current => RowLevel::Healthy,
            _ => RowLevel::Changing,
        };

        let ready =
            status.members.iter().filter(|member| member.status == MemberReadiness::Ready).count();
        let problem = if level == RowLevel::Hibernated { None } else { problem };
        Self {
            namespace: etcd.namespace.clone(),
            name: etcd.name.clone(),
            level,
            phase: match &status.join {
                Some(join) if phase.parse() == Ok(Phase::Joining) => format!("{phase}, {join}"),
                _ => phase,
            },
            ready: format!("{ready}/{}", etcd.spec.replicas),
            problem: abridge(&problem.unwrap_or_default()),
        }
    }
}

/// Sorts the rows, the most troubled first. `absence` says why no controller manages a namespace.
/// The status may be outdated there, so a row that looks better than `Unknown` becomes `Unknown`.
pub(crate) fn ranked(
    rows: impl IntoIterator<Item = Row>,
    absence: impl Fn(&str) -> Option<LastError>,
) -> Vec<Row> {
    let mut rows: Vec<Row> = rows.into_iter().collect();
    for row in &mut rows {
        if let Some(absence) = absence(&row.namespace)
            && row.level > RowLevel::Unknown
        {
            row.level = RowLevel::Unknown;
            row.problem = absence.description;
        }
    }

    rows.sort_by_key(|row| row.level);
    rows
}

/// Keeps the sentences and clauses that fit into a row.
pub(super) fn abridge(problem: &str) -> String {
    let ends =
        [". ", "; "].into_iter().flat_map(|mark| problem.match_indices(mark)).map(|(at, _)| at);
    let end = ends.chain([problem.len()]).filter(|end| *end <= PROBLEM_MAX).max();
    shortened(end.and_then(|end| problem.get(..end)).unwrap_or(problem), PROBLEM_MAX)
}

/// Formats rows for a person.
pub(crate) fn table(rows: &[Row]) -> Vec<Line> {
    let headings = ["NAMESPACE", "NAME", "STATE", "PHASE", "READY", "PROBLEM"].map(str::to_owned);
    let cells = rows.iter().map(|row| {
        [&row.namespace, &row.name, &row.level.to_string(), &row.phase, &row.ready, &row.problem]
            .map(|text| escaped(text))
    });
    let texts =
        aligned(&[headings].into_iter().chain(cells).map(Vec::from).collect::<Vec<_>>(), &[]);
    let marks = rows.iter().map(|row| match row.level {
        RowLevel::Down | RowLevel::Degraded => Mark::Bad,
        RowLevel::Unknown | RowLevel::Changing => Mark::Waiting,
        RowLevel::Healthy | RowLevel::Hibernated => Mark::Plain,
    });
    [Mark::Title]
        .into_iter()
        .chain(marks)
        .zip(texts)
        .map(|(mark, text)| Line { mark, text })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_problem_ends_with_a_whole_clause() {
        let long = "ü".repeat(300);
        assert_eq!(abridge("no quorum; main-0 waits"), "no quorum; main-0 waits");
        assert_eq!(abridge(&format!("no quorum; main-0 waits. {long}")), "no quorum; main-0 waits");
        assert_eq!(abridge(&long).chars().count(), PROBLEM_MAX);
    }
}

//! Says in one row of a list how an Etcd is, by its status alone.

use serde::Serialize;

use super::text::without_hint;
use crate::controller::Etcd;
use crate::etcd::OwnedCondition;
use crate::text::shortened;

/// Maximum length of a problem, in characters.
const PROBLEM_MAX: usize = 200;

/// How much attention an Etcd needs, the most first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Level {
    Down,
    Degraded,
    /// No controller has said how it is.
    Unknown,
    Changing,
    Healthy,
    Hibernated,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Row {
    namespace: String,
    name: String,
    pub(crate) level: Level,
    phase: String,
    /// Ready members of the wanted ones, such as `2/3`.
    ready: String,
    problem: String,
}

impl Row {
    pub(crate) fn of(etcd: &Etcd) -> Self {
        let status = &etcd.status;
        let phase = status.phase.clone().unwrap_or_default();
        let is_bad = |condition: &&OwnedCondition| condition.is_bad();
        let outage = ["Ready", "Writable"].into_iter().filter_map(|kind| status.condition(kind)).find(is_bad);
        let bad = outage.or_else(|| status.conditions.iter().find(is_bad));
        let problem = bad.map(|it| format!("{}: {}", it.kind, without_hint(&it.message)));
        let problem = problem.or_else(|| status.last_errors.first().map(|error| error.description.clone()));
        let is_current = status.observed_generation == Some(etcd.generation);
        let level = match phase.as_str() {
            "" | "Unmanaged" => Level::Unknown,
            "Hibernated" if is_current && status.last_errors.is_empty() => Level::Hibernated,
            "Bootstrapping" | "Joining" | "Hibernating" | "Hibernated" | "Deleting"
                if status.last_errors.is_empty() =>
            {
                Level::Changing
            }
            _ if outage.is_some() => Level::Down,
            "Running" if problem.is_some() => Level::Degraded,
            _ if !status.last_errors.is_empty() => Level::Degraded,
            _ if !status.is_true("Ready") => Level::Unknown,
            "Running" if is_current => Level::Healthy,
            _ => Level::Changing,
        };
        let ready = status.members.iter().filter(|member| member.status == "Ready").count();
        Self {
            namespace: etcd.namespace.clone(),
            name: etcd.name.clone(),
            level,
            phase: status
                .join
                .iter()
                .filter(|_| phase == "Joining")
                .fold(phase.clone(), |phase, join| format!("{phase}, {join}")),
            ready: format!("{ready}/{}", etcd.spec.replicas),
            problem: shortened(
                &problem.filter(|_| level != Level::Hibernated).unwrap_or_default(),
                PROBLEM_MAX,
            ),
        }
    }

    pub(crate) fn unreadable((namespace, name): (String, String), problem: String) -> Self {
        Self { namespace, name, level: Level::Degraded, phase: String::new(), ready: String::new(), problem }
    }
}

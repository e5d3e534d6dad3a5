//! Formats a summary as lines for a person.

use jiff::Timestamp;

use super::line::{Line, Mark, clean, line};
use super::members::{Affiliation, Member, Votes};
use super::summary::{Event, Summary, is_way_out, problems};
use crate::base::member::{Progress, Role, WaitReason};
use crate::base::text::{counted, escaped, size};
use crate::base::util::table::aligned;
use crate::controller::status::Phase;
use crate::controller::status::explanations;
use crate::controller::status::stall::WAY_OUT;
use crate::etcd::annotations::LATEST_OR_EMPTY;
use crate::etcd::conditions::explanation::Explanation;
use crate::etcd::operation::OpState;
use crate::etcd::{
    ConditionStatus, ConditionType, FormerCluster, Operation, OwnedCondition, Reason,
};

/// If a condition repeats an earlier one's message of more bytes than this, it refers to that one.
const REPEATED_MAX: usize = 80;

/// The recommendations that come before all else, each with its section of the manual.
pub(super) const DISASTERS: [(&str, &str); 2] = [
    ("QuorumLost", "docs/lost-nodes.md#two-nodes-are-lost"),
    ("NodeLost", "docs/lost-nodes.md#one-node-is-lost"),
];

/// Whether ages are shown next to times. With ages, the text of an unchanged Etcd changes all the
/// time.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Ages {
    /// Only times.
    Without,
    /// Times and their ages, as of this moment.
    At(Timestamp),
}

impl Summary {
    /// Returns the words that follow the phase if the phase alone would mislead.
    pub(crate) fn trouble(&self) -> &'static str {
        let is_false = |kind: ConditionType| {
            self.conditions.iter().any(|condition| {
                condition.kind == kind && condition.status == ConditionStatus::False
            })
        };
        let has_reason =
            |reason: Reason| self.conditions.iter().any(|condition| condition.reason == reason);
        let lacks_data = has_reason(Reason::DataLost) || has_reason(Reason::ForeignData);
        // The worst trouble comes first. Some conditions are normal outside of `Running`.
        match self.phase.as_deref().unwrap_or_default().parse() {
            Ok(Phase::Running) if is_false(ConditionType::Ready) => ", but down",
            _ if has_reason(Reason::QuorumLost) && lacks_data => ", but down",
            _ if has_reason(Reason::ClaimDeleted) => ", but a PVC is deleted",
            _ if is_false(ConditionType::MembersAgree) => ", but members have different data",
            _ if has_reason(Reason::MembersPartitioned) => ", but members can't reach each other",
            Ok(Phase::Running) if is_false(ConditionType::Writable) => ", but rejects writes",
            _ if has_reason(Reason::NotInSpec) || has_reason(Reason::EnabledByHand) => {
                ", but has authentication that the spec lacks"
            }
            Ok(Phase::Running) if is_false(ConditionType::AllMembersReady) => {
                ", but not all members are ready"
            }
            _ => "",
        }
    }

    /// Formats the whole summary.
    pub(crate) fn all_lines(&self, ages: Ages) -> Vec<Line> {
        let now = match ages {
            Ages::At(now) => Some(now),
            Ages::Without => None,
        };
        let migration = self.migration.as_ref().filter(|it| !it.is_long_over(now));
        let migration = migration.map(|it| it.lines(&self.name, &self.namespace));
        let parts = [
            head(self),
            titled("next step", next_step(self)),
            titled("migration", migration.unwrap_or_default()),
            members(self, ages),
            titled("operations", self.operations.iter().map(|one| operation(one, ages))),
            titled(
                "former data, for etcd-warden revert or discard",
                self.former_clusters.iter().map(former_cluster_line),
            ),
            conditions(self, ages),
            errors(self, ages),
            titled("steps in the manual", steps(self)),
            titled("advice", advice(self, AdviceTopic::Other)),
            events(self, ages),
        ];
        join_parts(parts)
    }
}

fn former_cluster_line(former: &FormerCluster) -> Line {
    line(Mark::Plain, format!("  cluster {}, until {}", clean(&former.id), clean(&former.ended_at)))
}

pub(super) fn join_parts(parts: impl IntoIterator<Item = Vec<Line>>) -> Vec<Line> {
    parts
        .into_iter()
        .filter(|part| !part.is_empty())
        .collect::<Vec<_>>()
        .join(&line(Mark::Plain, ""))
}

fn head(summary: &Summary) -> Vec<Line> {
    let phase = match summary.phase.as_deref() {
        Some(phase) if summary.run_by_druid => format!("{}, run by etcd-druid", clean(phase)),
        Some(phase) => clean(phase),
        None if summary.run_by_druid => "run by etcd-druid".to_owned(),
        None => "not reconciled yet".to_owned(),
    };
    let join = summary.join.as_deref().map_or_default(|join| format!(", {}", clean(join)));
    let trouble = summary.trouble();
    let title = format!("Etcd {}/{}: {phase}{join}{trouble}", summary.namespace, summary.name);
    let mut lines = vec![line(Mark::Title, title)];
    if summary.phase.is_none() && !summary.run_by_druid {
        lines.push(line(
            Mark::Bad,
            "no status yet: does the controller run? See \
             etcd-warden explain docs/troubleshooting.md#the-controller-does-nothing",
        ));
    } else if !summary.up_to_date {
        lines.push(line(Mark::Waiting, "the spec isn't carried out yet as it is now"));
    }

    if summary.run_by_druid {
        return lines;
    }

    let mark = if summary.clusters.len() > 1 { Mark::Bad } else { Mark::Plain };
    let clusters = match summary.clusters.as_slice() {
        [] => "no member reports one".to_owned(),
        clusters => clusters.join(", "),
    };
    lines.push(line(mark, format!("cluster  {clusters}")));
    lines.extend(data_origin(summary));
    lines.extend(summary.votes.map(votes));

    lines.extend(
        summary
            .conditions
            .iter()
            .find(|it| it.kind == ConditionType::MembersAgree)
            .and_then(comparison_line),
    );
    lines
}

/// Shows which data the cluster has begun with, or who restores the data of a new Etcd.
fn data_origin(summary: &Summary) -> Option<Line> {
    if let Some(origin) = &summary.data_origin {
        let text = format!("data     since {}: {}", clean(&origin.since), clean(&origin.message));
        return Some(line(Mark::Plain, text));
    }

    let restoring = summary.members.iter().find(|member| {
        member.waiting.as_ref().is_some_and(|waiting| waiting.why == WaitReason::Restoring)
    });
    let text = match (restoring, summary.requested_restore.as_deref()) {
        (Some(member), _) => format!("{} is restoring it", clean(&member.name)),
        (None, Some(LATEST_OR_EMPTY)) => "will be restored, if the store has a backup".to_owned(),
        (None, Some(moment)) => format!("will be restored from the backup: {}", clean(moment)),
        (None, None) => return None,
    };
    Some(line(Mark::Waiting, format!("data     {text}")))
}

/// Shows the last comparison of the members' keys, from the condition `MembersAgree`. Returns
/// `None` for a difference, which is shown among the bad conditions.
fn comparison_line(agreement: &OwnedCondition) -> Option<Line> {
    let mark = match agreement.status.parse().ok()? {
        ConditionStatus::True => Mark::Good,
        ConditionStatus::Unknown => Mark::Waiting,
        ConditionStatus::False => return None,
    };
    let reason =
        if mark == Mark::Good { String::new() } else { format!(" [{}]", clean(&agreement.reason)) };
    Some(line(mark, format!("keys     {}{reason}", clean(&agreement.message))))
}

pub(super) fn votes(votes: Votes) -> Line {
    let Votes { voters, needed, ready, down, external } = votes;
    let (mark, proof) = if votes.prove_quorum() {
        (Mark::Good, "there is quorum")
    } else {
        (Mark::Bad, "no member here proves that there is quorum")
    };

    let down = if down > 0 { format!(", not answering: {down}") } else { String::new() };
    let external =
        if external > 0 { format!(", of other owners: {external}") } else { String::new() };
    let all = counted(voters, "voter");
    line(
        mark,
        format!("votes    {all}, {needed} needed; ready here: {ready}{down}{external}; {proof}"),
    )
}

const HEADINGS: [&str; 6] = ["MEMBER", "OF", "ROLE", "READY", "ETCD", "ID"];

fn members(summary: &Summary, ages: Ages) -> Vec<Line> {
    if summary.members.is_empty() {
        return Vec::new();
    }

    let rows = [HEADINGS.map(str::to_owned)].into_iter().chain(summary.members.iter().map(row));
    let mut rows = aligned(&rows.map(Vec::from).collect::<Vec<_>>(), &[]).into_iter();
    let mut lines = vec![line(Mark::Title, rows.next().unwrap_or_default())];
    for (member, row) in summary.members.iter().zip(rows) {
        let mark = match member.ready {
            Some(true) => Mark::Good,
            Some(false) => Mark::Bad,
            None => Mark::Plain,
        };
        lines.push(line(mark, row));
        lines.extend(details(member, ages));
    }
    lines
}

fn row(member: &Member) -> [String; 6] {
    let dash = || "-".to_owned();
    let owner = match member.of {
        Affiliation::Own => "this Etcd",
        Affiliation::Source => "the source",
        Affiliation::Other => "another",
    };

    let role = member.role.map(|role| match role {
        Role::Learner => "learner",
        Role::Voter => "voter",
        Role::Leader => "leader",
    });
    let ready = member.ready.map(|ready| if ready { "yes" } else { "no" });
    let name =
        if member.name.is_empty() { "(not started)".to_owned() } else { clean(&member.name) };

    [
        name,
        owner.to_owned(),
        role.map_or_else(dash, str::to_owned),
        ready.map_or_else(dash, str::to_owned),
        member.etcd_version.as_deref().map_or_else(dash, clean),
        member.id.as_deref().map_or_else(dash, clean),
    ]
}

/// Returns the lines below a member's row. Each line has the member's name, because `--watch` may
/// print a changed line without its row.
fn details(member: &Member, ages: Ages) -> Vec<Line> {
    let waiting = member.waiting.as_ref().map(|waiting| {
        let since = if waiting.since.is_empty() {
            String::new()
        } else {
            format!(" since {}", time_with_age(&waiting.since, ages))
        };
        format!("{} waits{since}: {} [{}]", member.name, clean(&waiting.message), waiting.why)
    });

    let progress = member.progress.map(|it| format!("{} is at {}", member.name, progress(it)));
    let details = [member.trouble.as_deref().map(clean), waiting, progress];
    details.into_iter().flatten().map(|text| line(Mark::Waiting, format!("  {text}"))).collect()
}

fn progress(progress: Progress) -> String {
    let Progress { revision, leader_revision, bytes, leader_bytes } = progress;
    format!(
        "revision {revision} of {leader_revision}, {} behind; database {} of {}, {} behind",
        leader_revision.saturating_sub(revision),
        size(bytes),
        size(leader_bytes),
        size(leader_bytes.saturating_sub(bytes)),
    )
}

/// Formats a time, and with [`Ages::At`] also the time's age.
pub(super) fn time_with_age(time: &str, ages: Ages) -> String {
    let age = match (ages, time.parse::<Timestamp>()) {
        (Ages::At(now), Ok(then)) => Some(now.as_second() - then.as_second()),
        _ => None,
    };
    let age = age.map_or_default(|seconds| format!(" ({})", format_age(seconds.max(0))));
    format!("{}{age}", clean(time))
}

/// Formats seconds as kubectl does, with two units at most.
fn format_age(seconds: i64) -> String {
    let days = seconds / 86_400;
    let hours = seconds / 3600 % 24;
    let minutes = seconds / 60 % 60;
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{seconds}s"),
        (0, 0, _) => format!("{minutes}m{}s", seconds % 60),
        (0, ..) => format!("{hours}h{minutes}m"),
        _ => format!("{days}d{hours}h"),
    }
}

pub(super) fn operation(operation: &Operation, ages: Ages) -> Line {
    let mark = match OpState::read(&operation.state) {
        Some(OpState::Pending | OpState::InProgress) => Mark::Waiting,
        Some(OpState::Failed | OpState::Rejected) => Mark::Bad,
        Some(OpState::Succeeded | OpState::Cancelled) | None => Mark::Plain,
    };
    let time = operation
        .ended_at
        .as_ref()
        .or(operation.started_at.as_ref())
        .unwrap_or(&operation.requested_at);
    let deadline =
        operation.deadline.as_ref().map_or_default(|time| format!(", deadline {}", clean(time)));
    let [title, state, message] =
        [&operation.title(), &operation.state, &operation.message].map(|text| clean(text));
    line(
        mark,
        format!("  {title} {state} since {}{deadline}: {message}", time_with_age(time, ages)),
    )
}

fn conditions(summary: &Summary, ages: Ages) -> Vec<Line> {
    let mut shown: Vec<OwnedCondition> = Vec::new();
    let bad = problems(&summary.conditions).filter(|condition| !is_expected(summary, condition));
    let bad = bad.map(|mut condition| {
        for earlier in shown.iter().filter(|earlier| earlier.message.len() > REPEATED_MAX) {
            condition.message =
                condition.message.replace(&earlier.message, &format!("see {}", earlier.kind));
        }

        shown.push(condition.clone());
        let OwnedCondition { kind, status, reason, message, last_transition_time, .. } = &condition;
        let since = time_with_age(last_transition_time, ages);
        let [kind, status, reason, message] =
            [kind, status, reason, message].map(|text| clean(text));
        line(Mark::Bad, format!("  {kind} is {status} since {since}, {reason}: {message}"))
    });
    titled("conditions that aren't as they should be", bad)
}

/// Whether a condition only says that a migration is under way, which has its own section.
fn is_expected(summary: &Summary, condition: &OwnedCondition) -> bool {
    let Some(migration) = &summary.migration else { return false };
    !is_stalled(summary) && migration.causes(condition)
}

fn is_stalled(summary: &Summary) -> bool {
    summary.conditions.iter().any(|condition| {
        condition.kind == ConditionType::Stalled && condition.status == ConditionStatus::True
    })
}

/// Names the section of the manual for each condition with a problem, the conditions of an outage
/// first.
fn steps(summary: &Summary) -> Vec<Line> {
    let mut lines = Vec::new();
    for Explanation { id, conditions, steps, .. } in explanations() {
        let mut bad =
            summary.conditions.iter().filter(|it| it.is_bad() && !is_expected(summary, it));
        let applies = bad.any(|condition| {
            condition.reason == id && conditions.contains(&condition.kind.as_str())
        });
        if applies && let Some(steps) = steps {
            lines.push(line(Mark::Plain, format!("  {id}: etcd-warden explain {steps}")));
        }
    }
    lines
}

pub(super) fn errors(summary: &Summary, ages: Ages) -> Vec<Line> {
    let errors = summary.errors.iter().map(|error| {
        let since = time_with_age(&error.observed_at, ages);
        line(
            Mark::Bad,
            format!("  {} since {since}: {}", clean(&error.code), clean(&error.description)),
        )
    });
    titled("errors", errors)
}

/// Returns the advice about a disaster, or else the way out of a lasting stall.
fn next_step(summary: &Summary) -> Vec<Line> {
    let disasters = advice(summary, AdviceTopic::Disaster);
    let Some(way_out) = summary.way_out() else { return disasters };
    if !disasters.is_empty() {
        return disasters;
    }

    let mut lines = Vec::new();
    if !is_stalled(summary) {
        // Until `Stalled` is true, the obstacle may pass, and a hasty step could harm the cluster.
        // So show the way out early only if there is no cluster yet, and nothing else shows why.
        let is_bootstrapping =
            summary.phase.as_deref().unwrap_or_default().parse() == Ok(Phase::Bootstrapping);
        let may_have_cluster = !is_bootstrapping || !summary.clusters.is_empty();
        let is_shown_by_member = way_out.kind != WAY_OUT;
        if may_have_cluster || is_shown_by_member {
            return lines;
        }
        lines.push(line(Mark::Bad, format!("  {}", clean(&way_out.evidence))));
    }

    lines.push(line(Mark::Waiting, format!("  {}", clean(&way_out.action))));
    lines.push(line(Mark::Plain, format!("    {}", escaped(&way_out.command))));
    lines
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum AdviceTopic {
    Disaster,
    Other,
}

/// Formats the advice of one topic. Leaves out the way out, which [`next_step`] shows.
fn advice(summary: &Summary, wanted: AdviceTopic) -> Vec<Line> {
    let mut lines = Vec::new();
    for (at, text) in summary.advice.iter().enumerate() {
        // Each sentence of `advice` is made from the recommendation with the same index.
        let recommendation = summary.recommendations.get(at);
        let disaster =
            recommendation.and_then(|it| DISASTERS.iter().find(|(kind, _)| *kind == it.kind));
        let topic = if disaster.is_some() { AdviceTopic::Disaster } else { AdviceTopic::Other };
        if topic == wanted && !recommendation.is_some_and(is_way_out) {
            lines.push(line(Mark::Waiting, format!("  {}", clean(text))));
            let command = recommendation.map(|it| format!("    {}", escaped(&it.command)));
            let steps =
                disaster.map(|(_, page)| format!("  all steps: etcd-warden explain {page}"));
            lines.extend(command.into_iter().chain(steps).map(|text| line(Mark::Plain, text)));
        }
    }

    lines
}

fn events(summary: &Summary, ages: Ages) -> Vec<Line> {
    let Some(events) = &summary.events else {
        return vec![line(Mark::Waiting, "events can't be listed with this user's permissions")];
    };
    titled("last events", events.iter().map(|event| event_line(event, ages)))
}

fn event_line(event: &Event, ages: Ages) -> Line {
    let mark = if event.kind == "Warning" { Mark::Bad } else { Mark::Plain };
    let often = if event.count > 1 { format!(" ({} times)", event.count) } else { String::new() };
    // An event about the Etcd itself doesn't need the Etcd's name.
    let name = if event.object.starts_with("etcd/") {
        ""
    } else {
        &format!(" of {}", clean(&event.object))
    };
    let reason = clean(&event.reason);
    let message = clean(&event.message);
    line(mark, format!("  {} {reason}{name}{often}: {message}", time_with_age(&event.time, ages)))
}

pub(super) fn titled(title: &str, lines: impl IntoIterator<Item = Line>) -> Vec<Line> {
    let lines: Vec<Line> = lines.into_iter().collect();
    if lines.is_empty() {
        lines
    } else {
        [line(Mark::Title, title)].into_iter().chain(lines).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_are_for_people() {
        for (seconds, shown) in
            [(0, "0s"), (59, "59s"), (61, "1m1s"), (3600, "1h0m"), (90_000, "1d1h")]
        {
            assert_eq!(format_age(seconds), shown);
        }
    }
}

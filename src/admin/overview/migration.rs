//! Where a migration stands, and what a person does next. The steps are those of
//! `docs/migrate.md`.

use jiff::{SignedDuration, Timestamp};

use super::line::{Line, Mark, clean, line};
use super::members::{Affiliation, Member};
use crate::base::text::escaped;
use crate::controller::Etcd;
use crate::controller::status::unnamed::UNNAMED_VOTER;
use crate::controller::way_out::with_manifest;
use crate::etcd::annotations::{ALLOW_PAUSE, ALLOW_SOURCE_REMOVAL, COMPARE};
use crate::etcd::{BOOTSTRAPPED, ConditionType, OwnedCondition, Reason, SOURCES_LEFT};

const DROP_SOURCE: &str = r#"{"spec":{"etcd":{"bootstrapWithExistingCluster":null}}}"#;

/// How long the end of a migration is shown.
const SHOWN_FOR: SignedDuration = SignedDuration::from_hours(7 * 24);

/// A migration that is under way, or over.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "independent findings")]
pub(crate) struct Migration {
    step: Step,
    /// The names of the source's members that are still listed.
    sources: Vec<String>,
    /// The names of the source's members that the status has recorded at the end of the join.
    recorded: Vec<String>,
    /// The command that removes a voter of the source which the spec didn't list for the join.
    removal_by_hand: Option<String>,
    /// Whether the members have different data.
    has_difference: bool,
    /// Whether a running source member can't be compared, which needs a person's decision.
    lacks_comparison: bool,
    /// The open watches at each source member whose metrics can be read.
    watches: Vec<(String, u64)>,
    has_backup: bool,
    /// Whether the source's members were pods, and none of these exists any more.
    pub(crate) is_source_gone: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Join,
    MoveClients,
    Leave,
    Cancel,
    /// The source has left at this time.
    Over(Timestamp),
}

impl Migration {
    pub(super) fn find(etcd: &Etcd, members: &[Member]) -> Option<Self> {
        let sources: Vec<&Member> =
            members.iter().filter(|it| it.of == Affiliation::Source).collect();
        let is_joined = etcd.status.bootstrap_with_existing_cluster.is_some();
        let has_source_in_spec = etcd.spec.source().is_some();
        let unnamed_voter = etcd.status.recommendations.iter().find(|it| it.kind == UNNAMED_VOTER);
        let has_left = etcd.status.holds(ConditionType::SourcesLeft)
            || (sources.is_empty() && unnamed_voter.is_none());

        // The first arm that matches counts. Once the source has left, a deletion cancels nothing.
        let step = match (is_joined, has_source_in_spec) {
            (false, false) => return None,
            (true, _) if has_left && etcd.is_terminating => return None,
            // Other voters mean that this Etcd may be the source of the next migration. The last
            // steps say to stop the old members, which could then be taken to mean its own.
            (true, _) if has_left && !etcd.status.other_voters.is_empty() => return None,
            (true, _) if has_left => {
                let left =
                    etcd.status.find(ConditionType::SourcesLeft).filter(|it| !it.is_bad())?;
                Step::Over(left.last_transition_time.parse().ok()?)
            }
            // Deleting the Etcd cancels the migration, if the source has members to go on with.
            _ if etcd.is_terminating && sources.is_empty() => return None,
            _ if etcd.is_terminating => Step::Cancel,
            (false, true) => Step::Join,
            (true, true) => Step::MoveClients,
            (true, false) => Step::Leave,
        };

        let agreement = etcd.status.find(ConditionType::MembersAgree);
        let recorded =
            etcd.status.bootstrap_with_existing_cluster.iter().flat_map(|it| &it.members);
        let are_running = sources.iter().all(|source| source.ready != Some(false));
        Some(Self {
            step,
            sources: sources.iter().map(|source| source.name.clone()).collect(),
            recorded: recorded.map(|member| clean(&member.name)).collect(),
            removal_by_hand: unnamed_voter.map(|recommendation| escaped(&recommendation.command)),
            has_difference: agreement.is_some_and(OwnedCondition::is_bad),
            lacks_comparison: are_running
                && agreement.is_some_and(|condition| condition.reason == Reason::NotCompared),
            watches: sources.iter().filter_map(|it| Some((clean(&it.name), it.watches?))).collect(),
            has_backup: etcd.status.holds(ConditionType::BackupReady),
            is_source_gone: false,
        })
    }

    /// Whether the migration is over, and its last steps are still shown.
    pub(crate) fn has_just_ended(&self, now: Timestamp) -> bool {
        matches!(self.step, Step::Over(_)) && !self.is_long_over(Some(now))
    }

    /// Whether the migration ended more than [`SHOWN_FOR`] ago. `false` if `now` is unknown.
    pub(super) fn is_long_over(&self, now: Option<Timestamp>) -> bool {
        let Step::Over(since) = self.step else { return false };
        now.is_some_and(|now| now.duration_since(since) > SHOWN_FOR)
    }

    /// Whether this condition is normal at the present step, and so is no problem to show.
    pub(super) fn causes(&self, condition: &OwnedCondition) -> bool {
        let reasons: &[Reason] = match self.step {
            Step::Join => &[
                Reason::InProgress,
                Reason::BootstrapInProgress,
                Reason::ScalingOut,
                Reason::NotAllMembersReady,
                Reason::NotAllMembersUpdated,
            ],
            Step::Leave => &[Reason::InProgress, Reason::BootstrapMembersRemoval],
            Step::MoveClients | Step::Cancel | Step::Over(_) => &[],
        };
        reasons.iter().any(|reason| condition.reason == *reason)
    }

    /// Says whether clients still watch the source. Clients that only read or write don't show.
    fn describe_watches(&self) -> Option<Line> {
        if self.watches.is_empty() || !matches!(self.step, Step::MoveClients | Step::Leave) {
            return None;
        }

        let is_used = self.watches.iter().any(|(_, watches)| *watches > 0);
        let counts = self.watches.iter().map(|(name, watches)| format!("{watches} at {name}"));
        let text = format!("  open watches of clients: {}", counts.collect::<Vec<_>>().join(", "));
        Some(line(if is_used { Mark::Waiting } else { Mark::Plain }, text))
    }

    pub(super) fn lines(&self, name: &str, namespace: &str) -> Vec<Line> {
        let etcd = format!("etcd/{} -n {}", clean(name), clean(namespace));
        let wait = |goal: &str| format!("kubectl wait {etcd} --for={goal} --timeout=1h");
        let clients = format!("point the clients at the Service {}-client", clean(name));
        let (current_step, next, command) = match self.step {
            Step::Join => (
                "step 2 of 4: the new members join".to_owned(),
                format!("{clients}, once this returns"),
                wait(&format!("condition={BOOTSTRAPPED}")),
            ),
            Step::MoveClients => (
                format!("step 3 of 4: {clients}"),
                with_manifest("let the source's members leave, after which you can't cancel"),
                format!("kubectl patch {etcd} --type=merge -p '{DROP_SOURCE}'"),
            ),
            Step::Leave if let Some(removal) = &self.removal_by_hand => (
                "step 4 of 4: the source's members leave".to_owned(),
                "remove the member that the join hasn't named, while all others are healthy".into(),
                removal.clone(),
            ),
            Step::Leave => (
                "step 4 of 4: the source's members leave".to_owned(),
                "stop the old members for good, once this returns".to_owned(),
                wait(&format!("condition={SOURCES_LEFT}")),
            ),
            Step::Cancel => (
                format!("cancelled: the cluster stays with {}", clean(&self.sources.join(", "))),
                "point the clients back at those members, and wait".to_owned(),
                wait("delete"),
            ),
            Step::Over(since) => return self.describe_end(since),
        };

        let until = if self.step == Step::Cancel { "" } else { " until they have left" };
        let keep_running =
            line(Mark::Waiting, format!("  keep the source's members running{until}"));
        if self.has_difference {
            let halt = line(Mark::Bad, "  halted: the members have different data");
            let page = "etcd-warden explain docs/migrate.md#members-differ";
            let choose = instruction("next: choose the right copy before any other step", page);
            return [halt, keep_running].into_iter().chain(choose).collect();
        }

        let mut lines = vec![line(Mark::Plain, format!("  {current_step}")), keep_running];
        lines.extend(self.describe_watches());
        if self.lacks_comparison && self.step == Step::MoveClients {
            // The decision comes first, while the migration can still be cancelled.
            lines.extend(ways_without_comparison(&etcd, self.step));
            lines.extend(instruction(&format!("then: {next}"), &command));
            return lines;
        }

        lines.extend(instruction(&format!("next: {next}"), &command));
        if self.lacks_comparison && self.step != Step::Cancel {
            lines.extend(ways_without_comparison(&etcd, self.step));
        }
        lines
    }

    /// Lists the last steps that aren't known to be done.
    fn describe_end(&self, since: Timestamp) -> Vec<Line> {
        let over = format!("  over since {since:.0}: the source's members have left");
        let mut lines = vec![line(Mark::Good, over)];
        if !self.is_source_gone {
            let former = self.recorded.join(", ");
            let stop = format!("  if you haven't yet, stop the old members for good: {former}");
            let delete = "  in Kubernetes, delete their Etcd, or their StatefulSet and Services";
            lines.extend([line(Mark::Plain, stop), line(Mark::Plain, delete)]);
        }
        if !self.has_backup {
            lines.push(line(Mark::Plain, "  keep their data until you have a backup of this Etcd"));
        }
        lines
    }
}

fn instruction(text: &str, command: &str) -> [Line; 2] {
    [line(Mark::Plain, format!("  {text}:")), line(Mark::Plain, format!("    {command}"))]
}

/// Lists the three ways to let a source member leave whose keys couldn't be compared.
fn ways_without_comparison(etcd: &str, step: Step) -> Vec<Line> {
    let annotate = |key, value: &str| format!("kubectl annotate {etcd} --overwrite {key}={value}");

    let when = if step == Step::Join { " after the join" } else { "" };
    let mut lines = vec![line(
        Mark::Waiting,
        format!("  a source member that isn't compared doesn't leave. Choose one way{when}:"),
    )];
    lines.extend(instruction(
        &with_manifest("let the pods reach its client port, and compare again"),
        &annotate(COMPARE, "keys"),
    ));
    lines.extend(instruction(
        &with_manifest("or accept that each member pauses for a hash, in which leases can expire"),
        &annotate(COMPARE, ALLOW_PAUSE),
    ));
    lines.extend(instruction(
        &with_manifest("or check its keys yourself, and add its name to this annotation"),
        &annotate(ALLOW_SOURCE_REMOVAL, "NAME"),
    ));
    lines
}

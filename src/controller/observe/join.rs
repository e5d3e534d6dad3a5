//! The controller's part of a migration: its stage, the source with which the pods are configured,
//! and what the status says about the join. The agents add and promote their own members.
//!
//! | [`MigrationStage`] | the pods are configured with |
//! |---|---|
//! | `None`, `NoRecord` | no source |
//! | `Joining` | the source's members and endpoints in the spec |
//! | `Joined` | the source's endpoints that the pods already have, whatever the spec says |
//! | `JoinSkipped`, `SourceRemoved`, `Complete` | a flag to ignore the source's endpoints |
//!
//! | [`Join`] | `BootstrappedWithExistingCluster` | `status.bootstrapWithExistingCluster` |
//! |---|---|---|
//! | `Waits`, `Unrecorded` | `False` | absent |
//! | `Proved` | `True` | is written, with `joinedAt` |
//! | `Done` | `True` | never changes |

use std::collections::BTreeSet;

use super::inputs::Inputs;
use super::membership::{has_only_own_members, lists_no_source_member};
use super::migration_stage::MigrationStage;
use super::observed::Observed;
use super::pod::Pod;
use crate::base::member::{ClusterId, Config, Report, SOURCES_LEFT_KEY, Volume};
use crate::controller::kind::Kind;
use crate::controller::render::source_endpoints;
use crate::etcd::{ConditionType, OwnedBootstrap, OwnedSnapshot as JoinRecord};

impl MigrationStage {
    pub(super) fn from_observed(observed: &Observed) -> Self {
        let inputs = &observed.inputs;
        let status = &inputs.etcd.status;

        // `is_new_cluster` is set right after a succession, whose cluster has only this Etcd's
        // members. So no source is left to join, or to remove.
        if inputs.is_joining() && (observed.is_new_cluster || has_migrated_volume(observed)) {
            return Self::JoinSkipped;
        }
        if status.holds(ConditionType::SourcesLeft)
            || (inputs.is_joined() && observed.is_new_cluster)
        {
            return Self::Complete;
        }
        if inputs.is_joining() {
            return Self::Joining;
        }
        if inputs.is_joined() {
            return if is_source_removed(observed) { Self::SourceRemoved } else { Self::Joined };
        }
        if !observed.has_members {
            return Self::None;
        }

        // If the Etcd was restored without its status, only its pods show the former source.
        let had_source = endpoints_in_pods(inputs).is_some_and(|endpoints| !endpoints.is_empty());
        if had_source && status.other_voters.is_empty() {
            Self::SourceRemoved
        } else {
            Self::NoRecord
        }
    }
}

/// Whether a volume shows that an earlier Etcd has completed this migration, and no pod may have a
/// member elsewhere. One volume is proof, since a removal is never undone.
fn has_migrated_volume(observed: &Observed) -> bool {
    let inputs = &observed.inputs;
    let cluster_ids: BTreeSet<ClusterId> =
        inputs.reports().flat_map(clusters).chain(observed.cluster()).collect();
    let has_report = |name: &str| inputs.pod_of(name).and_then(Pod::report).is_some();

    inputs.reports().any(|report| report.stamp.volume.source_left)
        && cluster_ids.len() == 1
        && inputs.etcd.status.members.iter().all(|member| has_report(&member.name))
}

/// Whether the cluster has no member of the source any more.
///
/// The members' ConfigMap stores the answer, so that it still holds when no agent reports a member
/// list. The condition `SourcesLeft` can't do that: it isn't set while other Etcds share the
/// cluster.
fn is_source_removed(observed: &Observed) -> bool {
    let inputs = &observed.inputs;
    let config_map = inputs.object(Kind::ConfigMap, &Config::name(&inputs.etcd.name));
    let is_recorded = config_map.is_some_and(|map| map.entry(SOURCES_LEFT_KEY).is_some());

    is_recorded || has_only_own_members(observed) || lists_no_source_member(observed)
}

/// Returns the source's endpoints with which the pods were last created.
fn endpoints_in_pods(inputs: &Inputs) -> Option<Vec<String>> {
    source_endpoints(inputs.last_template()?.pod_spec())
}

/// How far a join is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Join {
    /// Not every member is a started voter of the source's cluster yet.
    Waits {
        /// Own members that vote.
        joined: usize,
        /// Who waits for what.
        why: Vec<String>,
    },
    /// Every member votes in this cluster, which lists a member of the source. The cluster has
    /// yet to be recorded as the Etcd's.
    Unrecorded(ClusterId),
    /// The status can record the join now: every member votes next to a member of the source, in
    /// the recorded cluster. Or nothing is left to join, in the stage `JoinSkipped`.
    Proved,
    /// The status records the join. No later failure of a member undoes the join.
    Done,
}

/// Why a join isn't complete although all members vote.
#[derive(Debug, thiserror::Error)]
enum IncompleteJoin {
    #[error("the members don't report one cluster")]
    NoCommonCluster,
    #[error("the last known member list lacks {}", .missing.join(", "))]
    UnlistedMembers { missing: Vec<String> },
}

impl Inputs {
    /// Whether the members have yet to join the source cluster that the spec names.
    pub(crate) fn is_joining(&self) -> bool {
        self.etcd.is_joining()
    }

    /// Whether the status records the join, which it does only after [`Join::Proved`].
    pub(crate) const fn is_joined(&self) -> bool {
        self.etcd.status.bootstrap_with_existing_cluster.is_some()
    }
}

impl Observed {
    /// Decides which source the pods are configured with.
    pub(super) fn shape_join(&mut self) {
        use MigrationStage::{Complete, JoinSkipped, Joined, Joining, NoRecord, SourceRemoved};

        self.target.is_joined = self.inputs.is_joined();
        // `SourceRemoved` counts too, although other Etcds remain in the cluster then.
        self.target.ignores_source_endpoints =
            matches!(self.migration, JoinSkipped | SourceRemoved | Complete);
        // With `None`, the pods get the endpoints in the spec.
        self.target.source_endpoints = match self.migration {
            MigrationStage::None | Joining => None,
            Joined => endpoints_in_pods(&self.inputs),
            NoRecord | JoinSkipped | SourceRemoved | Complete => Some(Vec::new()),
        };
    }

    /// Whether the condition `SourcesLeft` is to be `True`: after the join, only this Etcd's
    /// members have remained. That stays true if other members join the cluster later.
    pub(crate) fn has_source_left(&self) -> bool {
        // The members are checked again here. Which of them are this Etcd's depends on
        // `target.pods`, which the mechanisms may have changed since the stage was derived.
        matches!(self.migration, MigrationStage::JoinSkipped | MigrationStage::Complete)
            || (self.inputs.is_joined() && has_only_own_members(self))
    }

    /// Returns how far the join is. `None` if the Etcd has no source.
    pub(crate) fn join(&self) -> Option<Join> {
        if self.inputs.is_joined() {
            return Some(Join::Done);
        }
        if self.migration == MigrationStage::JoinSkipped {
            return Some(Join::Proved);
        }

        let source = self.inputs.etcd.spec.source()?;
        let wanted = self.target.pods;
        let pods: Vec<Option<&Pod>> = (0..wanted).map(|ordinal| self.inputs.pod(ordinal)).collect();
        let joined = pods.iter().flatten().filter(|pod| votes(pod)).count();
        let mut why = self.waits(why_not_joined);
        // `None` unless every wanted pod has a report.
        let reports: Option<Vec<&Report>> =
            pods.into_iter().map(|pod| pod.and_then(Pod::report)).collect();

        if wanted == 0 {
            why.push("spec.replicas is 0: nothing joins yet".to_owned());
        } else if why.is_empty()
            && let Some(reports) = reports
        {
            match (joined_cluster(&reports, source), self.cluster()) {
                (Ok(cluster), None) => return Some(Join::Unrecorded(cluster)),
                (Ok(cluster), Some(recorded)) if cluster == recorded => return Some(Join::Proved),
                (Ok(cluster), Some(recorded)) => {
                    why.push(format!("they are in cluster {cluster}, but {recorded} is recorded"));
                }
                (Err(incomplete), _) => why.push(incomplete.to_string()),
            }
        }

        Some(Join::Waits { joined, why })
    }

    /// Returns `status.bootstrapWithExistingCluster`, which is written once. It has the members of
    /// the spec that are in the cluster.
    pub(crate) fn join_record(&self, now: String) -> Option<JoinRecord> {
        match self.join()? {
            Join::Waits { .. } | Join::Unrecorded(_) => None,
            Join::Proved => {
                let named = &self.inputs.etcd.spec.source()?.members;
                let mut members = named.clone();
                members.retain(|member| {
                    self.inputs.reports().any(|report| lists(report, &member.name))
                });
                // If the source has left already, record all its members in the spec: the CRD
                // demands at least one.
                if members.is_empty() {
                    members.clone_from(named);
                }
                Some(JoinRecord { joined_at: now, members })
            }
            Join::Done => self.inputs.etcd.status.bootstrap_with_existing_cluster.clone(),
        }
    }
}

impl Join {
    /// Whether the condition `BootstrappedWithExistingCluster` is `True`.
    pub(crate) const fn is_complete(&self) -> bool {
        matches!(self, Self::Proved | Self::Done)
    }

    /// Returns `status.join`, such as `2/3 joined`. `wanted` is the number of members.
    pub(crate) fn summary(&self, wanted: u32) -> String {
        match self {
            Self::Waits { joined, .. } => format!("{joined}/{wanted} joined"),
            Self::Unrecorded(_) => format!("{wanted}/{wanted} joined"),
            Self::Proved | Self::Done => "joined".to_owned(),
        }
    }

    /// Returns the message of the condition.
    pub(crate) fn message(&self, wanted: u32) -> String {
        let summary = self.summary(wanted);
        match self {
            Self::Waits { why, .. } => format!("{summary}; {}", why.join("; ")),
            Self::Unrecorded(_) => format!("{summary}; the cluster is being recorded"),
            Self::Proved | Self::Done => {
                "All members have successfully joined the existing cluster".to_owned()
            }
        }
    }
}

fn votes(pod: &Pod) -> bool {
    pod.is_ready && pod.is_voter() && !pod.is_terminating
}

fn why_not_joined(pod: &Pod) -> Option<String> {
    if votes(pod) {
        return None;
    }
    Some(pod.waits_for().unwrap_or_else(|| format!("{} is being joined", pod.name)))
}

/// Returns the cluster if every report names the same cluster, and one member list has all own
/// members as voters, and a member of the source.
fn joined_cluster(
    reports: &[&Report],
    source: &OwnedBootstrap,
) -> Result<ClusterId, IncompleteJoin> {
    let clusters: BTreeSet<ClusterId> =
        reports.iter().flat_map(|report| clusters(report)).collect();
    let [cluster] = Vec::from_iter(clusters)[..] else {
        return Err(IncompleteJoin::NoCommonCluster);
    };

    let mut missing = Vec::new();
    for report in reports {
        missing = missing_in(report, reports, source);
        if missing.is_empty() {
            return Ok(cluster);
        }
    }
    Err(IncompleteJoin::UnlistedMembers { missing })
}

/// Lists the clusters that a report names: the running etcd's and the volume's, which are normally
/// equal.
pub(crate) fn clusters(report: &Report) -> impl Iterator<Item = ClusterId> {
    let data = match report.volume {
        Volume::Data { cluster, .. } => Some(cluster),
        Volume::Empty | Volume::Unreadable(_) => None,
    };
    report.cluster.into_iter().chain(data)
}

fn lists(report: &Report, member: &str) -> bool {
    report.members.iter().any(|listed| listed.name == member)
}

/// Names what the member list of `seen_by` lacks to prove the join: each own member as a voter, and
/// a member of the source. One member of the source is enough, since its owner may have removed the
/// others.
fn missing_in(seen_by: &Report, reports: &[&Report], source: &OwnedBootstrap) -> Vec<String> {
    let list = &seen_by.members;
    let mut missing = Vec::new();
    for report in reports {
        let mut voters = list.iter().filter(|listed| !listed.learner);
        if !voters.any(|voter| Some(voter.id) == report.id && voter.name == report.name) {
            missing.push(format!("{} as a voter", report.name));
        }
    }

    if !source.members.iter().any(|member| lists(seen_by, &member.name)) {
        missing.extend(source.members.iter().map(|member| format!("the source's {}", member.name)));
    }
    missing
}

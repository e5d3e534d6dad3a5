//! The controller's part of a join: the configuration of the pods, when the join is complete, and
//! what the status says about it. The agents add and promote their own members.
//!
//! | stage | the pods are configured with | `BootstrappedWithExistingCluster` | snapshot |
//! |---|---|---|---|
//! | [`Join::Waits`] | the source's members and endpoints | `False` | none |
//! | [`Join::Unrecorded`] | the same, while the cluster's id is recorded | `False` | none |
//! | [`Join::Proved`] | the same | `True` | is written, with `joinedAt` |
//! | [`Join::Done`] | the endpoints that they have, whatever the spec says | `True` | never changes |
//! | the source has left | a flag to ignore those endpoints | `True` | never changes |
//!
//! An Etcd that is created again goes to the last stage at once, if its volumes show that an
//! earlier Etcd has reached that stage. So does an Etcd that is recovered without its lost source.

use std::collections::BTreeSet;

use super::derived::Derived;
use super::inputs::Inputs;
use super::membership::{has_only_own_members, lists_no_source_member};
use super::pod::Pod;
use crate::base::member::{ClusterId, Config, Report, SOURCES_LEFT_KEY, Volume};
use crate::controller::kind::Kind;
use crate::controller::render::source_endpoints;
use crate::etcd::{ConditionType, OwnedBootstrap, OwnedSnapshot};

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
    /// The same holds, and the cluster is recorded. Or the source is gone from the volumes' cluster.
    Proved,
    /// The status has the snapshot. No later failure of a member undoes the join.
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
    /// Whether the join is done. Only the snapshot shows that, since it is written on proof.
    pub(crate) const fn is_joined(&self) -> bool {
        self.etcd.status.bootstrap_with_existing_cluster.is_some()
    }
}

impl Derived {
    /// Whether the members have yet to join the source cluster that the spec names.
    pub(crate) fn is_joining(&self) -> bool {
        self.etcd.is_joining()
    }

    /// Whether the source has left. A member that joins the cluster later doesn't belong to it.
    pub(crate) fn has_source_left(&self) -> bool {
        self.etcd.status.holds(ConditionType::SourcesLeft)
            || (self.is_joined() && has_only_own_members(self))
            || self.has_moved_before()
            || self.has_recovered_alone()
    }

    /// Whether a new cluster, which has only this Etcd's members, has just succeeded the source's.
    fn has_recovered_alone(&self) -> bool {
        self.is_new && (self.is_joined() || self.is_joining())
    }

    /// Whether a volume shows that an earlier Etcd has completed this move, and no pod may have a
    /// member elsewhere. One volume is proof, since a removal is never undone.
    fn has_moved_before(&self) -> bool {
        let held: BTreeSet<ClusterId> =
            self.reports().flat_map(clusters).chain(self.cluster()).collect();
        let has_report = |name: &str| self.pod_of(name).and_then(Pod::report).is_some();

        self.is_joining()
            && self.reports().any(|report| report.stamp.volume.source_left)
            && held.len() == 1
            && self.etcd.status.members.iter().all(|member| has_report(&member.name))
    }

    /// Decides which source the pods are configured with. Until the join is done, that is the one
    /// in the spec.
    pub(crate) fn shape_join(&mut self) {
        let in_pods = self.last_template().and_then(|pod| source_endpoints(pod.pod_spec()));
        // A restored Etcd may have no status that would show a completed migration.
        let may_have_moved =
            self.has_members && self.etcd.spec.source().is_none() && !self.is_joined();
        let has_moved_unrecorded = may_have_moved
            && self.etcd.status.other_voters.is_empty()
            && in_pods.as_ref().is_some_and(|endpoints| !endpoints.is_empty());

        self.target.is_joined = self.is_joined();
        self.target.has_source_left =
            self.has_source_left() || has_moved_unrecorded || self.has_only_etcds_left();
        self.target.source_endpoints = if self.target.has_source_left || may_have_moved {
            Some(Vec::new())
        } else {
            in_pods.filter(|_| self.is_joined())
        };
    }

    /// Whether the source has left a cluster in which other Etcds remain. No condition shows that,
    /// so the ConfigMap remembers it for a time without a member list.
    fn has_only_etcds_left(&self) -> bool {
        let config_map = self.object(Kind::ConfigMap, &Config::name(&self.etcd.name));
        let is_recorded = config_map.is_some_and(|map| map.entry(SOURCES_LEFT_KEY).is_some());
        self.is_joined() && (is_recorded || lists_no_source_member(self))
    }

    /// Returns how far the join is. `None` if the Etcd has no source.
    pub(crate) fn join(&self) -> Option<Join> {
        if self.is_joined() {
            return Some(Join::Done);
        }
        if self.has_moved_before() || self.has_recovered_alone() {
            return Some(Join::Proved);
        }

        let source = self.etcd.spec.source()?;
        let wanted = self.target.pods;
        let pods: Vec<Option<&Pod>> = (0..wanted).map(|ordinal| self.pod(ordinal)).collect();
        let joined = pods.iter().flatten().filter(|pod| votes(pod)).count();
        let mut why = self.waits(why_not_joined);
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
    pub(crate) fn snapshot(&self, now: String) -> Option<OwnedSnapshot> {
        match self.join()? {
            Join::Waits { .. } | Join::Unrecorded(_) => None,
            Join::Proved => {
                let named = &self.etcd.spec.source()?.members;
                let mut members = named.clone();
                members.retain(|member| self.reports().any(|report| lists(report, &member.name)));
                // The CRD demands a member. Only a source that has left has none.
                if members.is_empty() {
                    members.clone_from(named);
                }
                Some(OwnedSnapshot { joined_at: now, members })
            }
            Join::Done => self.etcd.status.bootstrap_with_existing_cluster.clone(),
        }
    }
}

impl Join {
    /// Whether the condition `BootstrappedWithExistingCluster` is `True`.
    pub(crate) const fn is_complete(&self) -> bool {
        matches!(self, Self::Proved | Self::Done)
    }

    /// Returns `status.join`, for so many wanted members.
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

/// Names the own voters that the member list of one report lacks. One member of the source shows
/// that this is the source's cluster: its owner may have removed the others.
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

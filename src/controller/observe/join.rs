//! Derives the progress of a join from the members' own reports.

use std::collections::BTreeSet;

use super::derived::Derived;
use super::pod::Pod;
use crate::etcd::OwnedBootstrap;
use crate::member::{ClusterId, Report, Volume};

/// How far a join is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::controller) enum Join {
    /// Every member is a started voter of the source's cluster, and the cluster still lists every
    /// source member.
    Complete(ClusterId),
    /// The join isn't complete yet.
    Waits {
        /// Own members that vote.
        joined: usize,
        /// Who waits for what.
        why: Vec<String>,
    },
}

/// Why a join isn't complete although all members vote.
#[derive(Debug, thiserror::Error)]
enum IncompleteJoin {
    #[error("the members don't report one cluster")]
    NoCommonCluster,
    #[error("the cluster's list of members, as it was last seen, has not: {}", .missing.join(", "))]
    UnlistedMembers { missing: Vec<String> },
}

impl Derived {
    /// Returns how far the join is. `None` unless the spec names a source cluster.
    pub(in crate::controller) fn join(&self) -> Option<Join> {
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
            match joined_cluster(&reports, source) {
                Ok(cluster) => return Some(Join::Complete(cluster)),
                Err(incomplete) => why.push(incomplete.to_string()),
            }
        }

        Some(Join::Waits { joined, why })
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
/// members as voters and all source members.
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
pub fn clusters(report: &Report) -> impl Iterator<Item = ClusterId> {
    let data = match report.volume {
        Volume::Data { cluster, .. } => Some(cluster),
        Volume::Empty | Volume::Unreadable(_) => None,
    };
    report.cluster.into_iter().chain(data)
}

/// Names the own voters and the source members that the member list of one report lacks.
fn missing_in(seen_by: &Report, reports: &[&Report], source: &OwnedBootstrap) -> Vec<String> {
    let list = &seen_by.members;
    let mut missing = Vec::new();
    for report in reports {
        let mut voters = list.iter().filter(|listed| !listed.learner);
        if !voters.any(|voter| Some(voter.id) == report.id && voter.name == report.name) {
            missing.push(format!("{} as a voter", report.name));
        }
    }

    for member in &source.members {
        if !list.iter().any(|listed| listed.name == member.name) {
            missing.push(format!("the source's {}", member.name));
        }
    }
    missing
}

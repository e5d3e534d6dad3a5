//! The promises about edits: none costs a cluster its quorum or its data unannounced, and none
//! brings in a forbidden image.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::admission::ALLOWED_IMAGES;
use super::kubernetes::Kubernetes;
use super::world::World;
use crate::base::member::{ClusterId, quorum};
use crate::webhook::admission::Enforcement;

/// How old the news may be on which the controller has decided.
const NEWS_TAKE: Duration = Duration::from_secs(20);

/// What is known in a run with random edits.
#[derive(Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Editing {
    /// Whether nothing fails, so that each loss of the quorum is due to an edit.
    pub(super) is_calm: bool,
    /// Whether a StatefulSet takes a while to create or delete a pod.
    pub(super) has_slow_pods: bool,
    /// The Etcd that the others have joined.
    pub(super) source: Option<usize>,
    /// The members that a spec has asked to leave, if only for a moment.
    pub(super) dismissed: BTreeSet<String>,
    /// Whether an Etcd has lost its source before any member joined, and rightly gets a cluster of
    /// its own.
    pub(super) is_apart: bool,
    /// Whether a spec was edited at 0 replicas. Such a change may take its last steps after the
    /// members have woken.
    pub(super) has_edit_in_hibernation: bool,
    /// When each Etcd last had the annotation that allows a loss of the quorum.
    allowed: BTreeMap<usize, Duration>,
    /// When all voters last belonged to one Etcd, and to which.
    alone: Option<(Duration, usize)>,
    had_quorum: bool,
}

impl Kubernetes {
    /// Whether the controller has taken a member's pod away until a spec says otherwise.
    fn has_stopped(&self, ordinal: u32) -> bool {
        self.wanted_pods().map_or_else(|| !self.pods.contains_key(&ordinal), |pods| ordinal >= pods)
    }
}

impl World {
    /// Checks the cluster that serves, or has served.
    pub(super) fn check_harm(&mut self, cluster: ClusterId) {
        let (serves, now) = (self.leader(cluster).is_some(), self.now);
        let voters = self.members(cluster).into_iter().filter(|member| !member.learner);
        let place = |name: &str| {
            self.sites
                .iter()
                .enumerate()
                .find_map(|(at, site)| Some((at, site.etcd.ordinal(name)?)))
        };
        let dropped = voters.clone().filter(|voter| self.is_dropped(&voter.name)).count();
        let voters: Vec<Option<(usize, u32)>> = voters.map(|voter| place(&voter.name)).collect();
        let stopped =
            voters.iter().flatten().filter(|(at, ordinal)| self.sites[*at].has_stopped(*ordinal));
        let stopped: Vec<usize> = stopped.map(|(at, _)| *at).collect();
        let owners: BTreeSet<Option<usize>> =
            voters.iter().map(|place| place.map(|(at, _)| at)).collect();

        let Some(editing) = &mut self.editing else { return };
        let allowing =
            self.sites.iter().enumerate().filter(|(_, site)| site.etcd.allows_quorum_loss());
        editing.allowed.extend(allowing.map(|(at, _)| (at, now)));
        if let [Some(owner)] = Vec::from_iter(owners)[..] {
            editing.alone = Some((now, owner));
        }
        let has_votes = voters.len() - stopped.len() - dropped >= quorum(voters.len());
        let has_quorum = has_votes && (serves || !editing.is_calm);
        let is_lost = std::mem::replace(&mut editing.had_quorum, has_quorum) && !has_quorum;
        if is_lost {
            match self.excuse(voters.len(), &stopped) {
                Some(excuse) => drop(self.seen.insert(format!("loss {excuse}"))),
                None => self.violation("edits have cost a working cluster its quorum".to_owned()),
            }
        }
        if !self.must_complete() {
            self.violation("edits have cost a cluster the data of a quorum".to_owned());
        }
    }

    /// Says why a cluster with so many voters may lose its quorum. `stopped` has the Etcd of each
    /// voter that was stopped.
    fn excuse(&self, voters: usize, stopped: &[usize]) -> Option<&'static str> {
        let editing = self.editing.as_ref()?;
        let is_recent = |time: &Duration| self.now.saturating_sub(*time) < NEWS_TAKE;

        // Without admission, there are no warnings.
        let is_warned = |at: usize, id| {
            self.admission.enforcement == Enforcement::Warn
                || self.admission.warnings.contains(&(at, id))
        };

        if stopped.iter().any(|at| editing.allowed.get(at).is_some_and(is_recent)) {
            return Some("by annotation");
        }

        // The warning about a hibernation says nothing of the members of others.
        let owner =
            editing.alone.filter(|(time, owner)| is_recent(time) && stopped.contains(owner));
        match owner.map(|(_, owner)| (owner, &self.sites[owner])) {
            Some((_, site)) if site.etcd.is_terminating => return Some("by deletion"),
            Some((at, site)) if site.wanted_pods() == Some(0) && is_warned(at, "scale-in") => {
                return Some("by hibernation");
            }
            _ => {}
        }

        let restarts = (0..self.sites.len()).any(|at| is_warned(at, "restart"))
            || editing.has_edit_in_hibernation;
        (voters <= 2 && stopped.is_empty() && restarts).then_some("by restart")
    }

    /// Ends the run if an Etcd gets a permit that was to join a cluster, and has no member in it.
    pub(super) fn note_permit(&mut self, at: usize) {
        let mut members = self.clusters.keys().flat_map(|cluster| self.members(*cluster));
        let has_member = members.any(|member| self.sites[at].etcd.ordinal(&member.name).is_some());
        if let Some(editing) =
            self.editing.as_mut().filter(|_| self.admission.enforcement == Enforcement::Warn)
        {
            let was_to_join =
                !self.source.is_empty() || editing.source.is_some_and(|source| source != at);
            editing.is_apart |= was_to_join && !has_member;
        }
    }

    /// Checks the image of a pod that starts.
    pub(super) fn check_image(&mut self, image: &str) {
        let is_allowed = ALLOWED_IMAGES.iter().any(|prefix| image.starts_with(prefix));
        if !is_allowed && self.admission.enforcement == Enforcement::Deny {
            self.violation(format!("a pod runs {image}, which --allowed-images forbids"));
        }
    }
}

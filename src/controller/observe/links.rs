//! The links between members. Two followers that can't reach each other both serve, but can't elect
//! a leader together.

use jiff::{SignedDuration, Timestamp};

use super::inputs::Inputs;
use super::pod::Pod;
use crate::base::member::Listed;
use crate::controller::safeguard::Safeguard;

/// How long a link must be broken to be confirmed. An agent checks twice in this time, so a single
/// timeout is no partition.
const CONFIRMED_AFTER: SignedDuration = SignedDuration::from_secs(15);
/// DNS and the other agents may need this long to find a pod that has become ready.
const FOUND_WITHIN: SignedDuration = SignedDuration::from_secs(45);

/// A serving member can't reach another running member.
pub(crate) struct BrokenLink {
    pub(crate) from: String,
    pub(crate) to: String,
    /// Whether the link has been broken for longer than a timeout or a restart explains.
    pub(crate) is_confirmed: bool,
}

impl BrokenLink {
    pub(crate) fn describe(&self) -> String {
        format!("{} can't reach {}", self.from, self.to)
    }
}

impl Inputs {
    pub(crate) fn broken_links(&self) -> Vec<BrokenLink> {
        let mut links = Vec::new();
        if !Safeguard::CountLinks.is_on() {
            return links;
        }

        for pod in self.pods.iter().filter(|pod| pod.proves_quorum() && !pod.is_terminating) {
            let Some(report) = pod.report() else { continue };
            let others = report.members.iter().filter(|member| Some(member.id) != report.id);
            links.extend(others.filter_map(|other| self.find_broken_link(pod, other)));
        }
        links
    }

    fn find_broken_link(&self, from: &Pod, to: &Listed) -> Option<BrokenLink> {
        let target = self.pod_of(&to.name);
        let unreached = from.stamp().cluster.unreached_since.get(&to.id);
        let since = match target {
            // An own member that doesn't serve under this id is down, which is no broken link.
            Some(pod)
                if !pod.proves_quorum() || pod.is_terminating || pod.member_id() != Some(to.id) =>
            {
                return None;
            }
            // An own member serves, so the link is at fault even if `from` only finds it unhealthy.
            Some(_) => unreached.or_else(|| from.stamp().cluster.unhealthy_since.get(&to.id))?,
            // An unhealthy voter of another owner counts as down, which is no broken link.
            None => unreached?,
        };

        let is_recent = |time: Timestamp| self.now.duration_since(time) < FOUND_WITHIN;
        let has_just_started =
            target.into_iter().chain([from]).filter_map(|pod| pod.ready_since).any(is_recent);
        Some(BrokenLink {
            from: self.etcd.member(from.ordinal),
            to: to.name.clone(),
            is_confirmed: self.is_older(since, CONFIRMED_AFTER) && !has_just_started,
        })
    }

    /// Whether links are broken, and each is confirmed and has this member at one end. All other
    /// members then reach each other.
    pub(crate) fn is_in_every_broken_link(&self, member: &str) -> bool {
        let links = self.broken_links();
        !links.is_empty()
            && links
                .iter()
                .all(|link| link.is_confirmed && (link.from == member || link.to == member))
    }
}

//! Decides whether clients can have found a member again. A new pod has another address, and DNS
//! keeps answering with the former address.

use std::time::Duration;

use jiff::SignedDuration;

use super::{Inputs, Pod};

impl Inputs {
    /// Returns how much longer clients may need to find a ready member. A node whose clock is far
    /// ahead delays nothing.
    pub(crate) fn time_to_reconnect(&self, pod: &Pod) -> Option<Duration> {
        let passed = self.now.duration_since(pod.ready_since?).unsigned_abs();
        let left = self.installation.platform.reconnect_time.saturating_sub(passed);
        (!left.is_zero() && self.pods.len() > 1).then_some(left)
    }

    /// Whether a serving cluster has got a pod, at most `within` ago, that clients may not have
    /// found yet.
    pub(crate) fn has_unfound_pod(&self, within: SignedDuration) -> bool {
        if self.installation.platform.reconnect_time.is_zero() {
            return false;
        }
        let Some(serves_since) = self.pods.iter().filter_map(|pod| pod.ready_since).min() else {
            return false;
        };

        let is_new = |created| created > serves_since && self.now.duration_since(created) < within;
        let mut new = self.pods.iter().filter(|pod| pod.created.is_some_and(is_new));
        new.any(|pod| !pod.is_ready || self.time_to_reconnect(pod).is_some())
    }
}

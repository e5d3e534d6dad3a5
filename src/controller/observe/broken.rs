//! Members that won't recover or answer by themselves. No repair may wait for such a member.

use super::inputs::Inputs;
use super::node::Placement;
use super::pod::Pod;
use crate::base::member::{Volume, WaitReason};
use crate::controller::safeguard::Safeguard;

impl Pod {
    /// Whether the pod's volume is read-only, or returns I/O errors.
    pub(crate) fn has_failing_disk(&self) -> bool {
        self.runs_no_etcd() && self.stamp().volume.disk_fails
    }

    /// Whether the pod's volume fails, or has too little space for the member.
    pub(crate) fn has_unusable_volume(&self) -> bool {
        let is_too_small = self.runs_no_etcd() && self.wait_reason() == Some(WaitReason::Space);
        self.has_failing_disk() || is_too_small
    }

    /// Whether the pod's agent may never carry out a request.
    pub(crate) fn is_unresponsive(&self) -> bool {
        let is_unreadable =
            self.report().is_some_and(|report| matches!(report.volume, Volume::Unreadable(_)));
        let is_locked_out = is_unreadable && self.wait_reason() == Some(WaitReason::Configuration);
        let cannot_start = !self.is_running && self.trouble.is_some();
        let is_silent = self.placement == Placement::Lost || self.report_state.is_rejected();
        (is_silent || cannot_start || is_locked_out || self.has_unusable_volume())
            && Safeguard::SkipUnresponsive.is_on()
    }
}

impl Inputs {
    /// Whether a member's node or disk is lost, at least for now.
    pub(crate) fn has_lost_volume(&self, pod: &Pod) -> bool {
        self.is_stranded(pod) || pod.has_failing_disk()
    }

    /// Whether a member stays down until its node or its volume is repaired or replaced.
    pub(crate) fn is_broken(&self, pod: &Pod) -> bool {
        self.is_stranded(pod) || pod.has_unusable_volume()
    }
}

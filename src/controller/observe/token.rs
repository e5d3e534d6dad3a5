//! Finds the pods whose token has ended with its `ServiceAccount`. Their agents can't report until
//! the kubelet renews the token, which takes up to an hour.

use jiff::Timestamp;

use super::inputs::Inputs;
use super::pod::{Pod, ReportState};
use crate::controller::kind::Kind;
use crate::controller::typed::MetadataExt as _;
use crate::controller::typed::PodLike as _;

impl Inputs {
    /// Whether a pod's `ServiceAccount` was created again after its agent's last report.
    pub(crate) fn has_revoked_token(&self, pod: &Pod) -> bool {
        let Some(created) = self.creation_of_account(pod) else { return false };
        let is_older = pod.created.is_some_and(|started| started < created);
        let is_silent = match pod.report_state {
            ReportState::Stale => pod.is_running,
            ReportState::Current(_) | ReportState::Expired { .. } => {
                pod.stamp().time().is_some_and(|written| written < created)
            }
            ReportState::Missing | ReportState::Invalid(_) => false,
        };
        is_older && is_silent
    }

    /// Invalidates the reports that their agents can't correct any more.
    pub(super) fn expire_reports_without_token(&mut self) {
        let revoked: Vec<bool> = self.pods.iter().map(|pod| self.has_revoked_token(pod)).collect();
        for (pod, is_revoked) in self.pods.iter_mut().zip(revoked) {
            if is_revoked && pod.report().is_some() {
                let why = "its agent hasn't reported since its ServiceAccount was deleted";
                let stamp = Box::new(pod.stamp().clone());
                pod.report_state = ReportState::Expired { why: why.to_owned(), stamp };
            }
        }
    }

    fn creation_of_account(&self, pod: &Pod) -> Option<Timestamp> {
        let name = pod.whole.pod_spec().service_account_name.as_ref()?;
        let account = self.object(Kind::ServiceAccount, name)?;
        account.metadata().created()
    }
}

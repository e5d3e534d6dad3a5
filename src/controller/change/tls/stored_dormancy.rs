//! Reads what earlier releases stored only in the message of a condition.

use crate::etcd::{ConditionType, OwnedStatus};

/// How the condition `Supported` names an `authSecretRef` that an earlier release has ignored.
pub(crate) const DORMANT: &str = "spec.etcd.authSecretRef: ";

/// Whether the stored status says that `spec.etcd.authSecretRef` has no effect. This is the
/// fallback for an Etcd whose ConfigMap doesn't record that.
pub(super) fn reports_dormant_reference(status: &OwnedStatus) -> bool {
    status
        .find(ConditionType::Supported)
        .is_some_and(|supported| supported.message.contains(DORMANT))
}

//! Finds two cases in which the agents can use a cluster, but applications can't:
//!
//! - etcd has authentication enabled, and the spec has none. The agents' certificate passes.
//! - A backup was restored with a newly created CA, and applications still have the old CA.

use jiff::{SignedDuration, Timestamp};

use crate::controller::observe::secrets::{Secrets, authority};
use crate::controller::observe::{Observed, Pod};
use crate::etcd::desired::Port;
use crate::etcd::{ConditionType, OriginType, OwnedStatus, Reason};

/// How long after a restore the status advises to give clients the new CA. The controller can't see
/// when all clients have it.
const NEW_CA_ADVICE_DURATION: SignedDuration = SignedDuration::from_hours(24);

/// Returns the reason and the message for an Etcd without authentication, if its cluster demands a
/// user and only accepts the agents for their certificate.
pub(super) fn check_unwanted_authentication(observed: &Observed) -> Option<(Reason, &'static str)> {
    if !has_user_by_certificate(observed) {
        return None;
    }

    Some(if observed.security.shares_users {
        let message = "etcd demands a user, and the spec has no authentication: set \
                       spec.security.authentication once the members of others have left";
        (Reason::SharedCluster, message)
    } else {
        let message = "etcd demands a user, and the spec has no authentication, so it denies \
                       clients without one: set spec.security.authentication: {}. That replaces \
                       root's password, unless spec.etcd.authSecretRef names it. Or run etcdctl \
                       auth disable";
        (Reason::NotInSpec, message)
    })
}

/// Whether a voter reports that etcd demands a user, and accepts the agent's client certificate
/// although the pod isn't set up for authentication.
pub(super) fn has_user_by_certificate(observed: &Observed) -> bool {
    let voters = observed.inputs.pods.iter().filter(|pod| pod.is_voter());
    voters.filter_map(Pod::security).any(|report| report.is_user_by_certificate)
}

/// Whether a status says that the cluster has authentication, and the spec none.
pub(super) fn lacks_authentication(status: &OwnedStatus) -> bool {
    [Reason::NotInSpec, Reason::EnabledByHand]
        .into_iter()
        .any(|reason| status.has_reason(ConditionType::AuthenticationReady, reason))
}

/// Returns the time of a recently restored backup, if the CA of the client port was created after
/// it. Clients from that time don't trust this CA.
pub(super) fn find_backup_before_ca(
    observed: &Observed,
    status: &OwnedStatus,
) -> Option<Timestamp> {
    let inputs = &observed.inputs;
    let origin = status.data_origin.as_ref()?;
    let desired = inputs.etcd.desired();
    if origin.kind.parse() != Ok(OriginType::Restored)
        || inputs.is_older(&origin.since, NEW_CA_ADVICE_DURATION)
        || !desired.uses_controller_ca(Port::Clients)
    {
        return None;
    }

    let backed_up = origin.time.as_ref()?.parse().ok()?;
    let secret = Secrets::from_inputs(inputs)?.find(&desired.ca_secret())?;
    let ca = authority(secret, Port::Clients)?;
    // A client that trusts a former CA also accepts a CA that the former has cross-signed.
    let is_cross_signed = !ca.links.is_empty();
    (!is_cross_signed && ca.is_newer_than(backed_up, inputs.now)).then_some(backed_up)
}

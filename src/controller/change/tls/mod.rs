//! Switches a port between plain and TLS, by way of a level with both. The port takes the next step
//! when all pods have taken the last step, so any two members can work together at any time. Each
//! step is a rollout.
//!
//! At the middle level, a member has certificates and still listens without TLS. The members'
//! ConfigMap stores the level.
//!
//! When peer TLS changes, one member restarts first. The others wait until it has completed a
//! handshake with each voter, in both directions.

mod port;
mod stored_dormancy;

use crate::base::member::Authentication;
use crate::controller::etcd::Etcd;
use crate::controller::observe::secrets::{SecretError, Secrets};
use crate::controller::observe::security::{Hazard, Security};
use crate::controller::observe::{Inputs, Observed, Pod};
use crate::controller::plan::Progress;
use crate::controller::render::config;
use crate::controller::render::protection::{PodCredentials, Protection, SECURITY_HASH, TlsLevel};
use crate::controller::safeguard::Safeguard;
use crate::controller::typed::PodLike as _;
use crate::controller::way_out::Stall;
use crate::etcd::ConditionType;
use crate::etcd::desired::{Port, SecretNames};
use port::PortSwitch;

pub(crate) use stored_dormancy::DORMANT;

/// Sets the target's next TLS and authentication settings.
pub(super) fn shape(observed: &mut Observed) -> Security {
    let security = Security::from_observed(observed);
    observed.target.protection = security.next.clone();
    security
}

pub(super) fn next(observed: &Observed) -> Progress {
    let security = &observed.security;
    let switch = security.describe_switch();
    if switch.is_some() {
        // Without pods, there is no restart to wait for.
        if observed.inputs.pods.is_empty() {
            return Progress::Done;
        }
        if let Some(error) = security.errors.first() {
            return Stall::from_secret(error).into();
        }
    }

    if let Some(changeover) = &security.changeover {
        return Progress::Waits(changeover.describe());
    }
    switch.map_or(Progress::Done, Progress::Waits)
}

/// Says why no Etcd may join `source` yet: authentication can't be enabled once the cluster has
/// members of other owners.
pub(crate) fn why_not_joinable(source: &Etcd) -> Option<String> {
    let Etcd { name, namespace, status, .. } = source;
    let has_yet_to_enable = match status.find(ConditionType::AuthenticationReady) {
        // The revision is written once the users have been set up.
        Some(_) => status.authentication_revision.is_none(),
        // The condition may be missing only because the present spec wasn't reconciled yet.
        None => status.observed_generation != Some(source.generation),
    };
    let can_enable = status.other_voters.is_empty();
    if source.desired().root_password().is_none() || !has_yet_to_enable || !can_enable {
        return None;
    }

    Some(format!("no member joins before the Etcd {namespace}/{name} has enabled authentication"))
}

/// Whether a restart gives a member other TLS settings, or other CAs.
fn has_former_tls(inputs: &Inputs, pod: &Pod) -> bool {
    inputs.differs_in(pod, SECURITY_HASH) || pod.report().is_some_and(|report| report.ca_changed)
}

/// Names a member that has the next TLS settings, and no handshake with a peer. One working
/// direction is enough for etcd, so such a member is ready, and the cluster would fail only when
/// the last member follows.
pub(crate) fn failed_handshake(observed: &Observed) -> Option<String> {
    let (former, changed): (Vec<&Pod>, Vec<&Pod>) =
        observed.inputs.pods.iter().partition(|pod| has_former_tls(&observed.inputs, pod));
    let peers = &observed.security.next.peers;

    // If a person has reverted the change, the failing member is the only one in `former`. Its
    // restart is the repair, and must not be held up.
    let is_taken_back = peers.before == TlsLevel::Tls
        && matches!(former[..], [pod] if pod.failed_handshake().is_some());
    if peers.level != TlsLevel::Tls
        || former.is_empty()
        || is_taken_back
        || !Safeguard::PeerHandshake.is_on()
    {
        return None;
    }

    let (pod, why) = changed.into_iter().find_map(|pod| Some((pod, pod.failed_handshake()?)))?;
    Some(format!(
        "no other member gets the TLS settings of {}, which has no peer handshake yet: {why}",
        pod.name
    ))
}

impl Security {
    /// Derives the settings that the pods get next, and what hinders them.
    fn from_observed(observed: &Observed) -> Self {
        let inputs = &observed.inputs;
        let etcd = &inputs.etcd;
        let stored = observed.target.frozen.as_ref().map(|frozen| &frozen.protection);

        // An `authSecretRef` is dormant if it was set while releases still ignored the field. It
        // stays without effect, since the clients may have no user.
        let was_dormant = stored.is_some_and(|stored| stored.is_dormant)
            || stored_dormancy::reports_dormant_reference(&etcd.status);
        let is_dormant = was_dormant
            && etcd.spec.security.authentication.is_none()
            && etcd.spec.etcd.auth_secret_ref.is_some();

        let mut wanted = Protection::wanted(etcd);
        if is_dormant {
            wanted.authentication = None;
        }

        // The source counts until the stored status shows that it has left, even if the member list
        // shows that earlier: operations are admitted by the stored status.
        let has_others = observed.target.others.voters > 0 || etcd.source_member_count() > 0;
        let has_related_members = inputs
            .related_etcds
            .iter()
            .any(|related| !related.has_left && !related.members.is_empty());
        let mut security = Self {
            next: Protection { is_dormant, ..stored.unwrap_or(&wanted).clone() },
            wanted,
            authentication: reported_authentication(inputs),
            is_shared: has_others || inputs.sharing_etcd().is_some(),
            shares_users: has_others || has_related_members,
            is_pending: inputs.awaited_source.is_some(),
            ..Self::default()
        };

        let was_rolled_out = stored.is_some_and(|stored| is_rolled_out(observed, stored));
        let config = config(etcd, &observed.target).ok();
        let secrets = match &config {
            Some(config) => Secrets::from_inputs(inputs).map(|secrets| (secrets, config)),
            None => None,
        };

        let switch = |port| PortSwitch { observed, port, secrets, was_rolled_out };
        let peers = security.next_side(&switch(Port::Peers));
        let clients = security.next_side(&switch(Port::Clients));
        security.next.peers = peers;
        security.next.clients = clients;
        security.set_next_credentials(observed);

        let keeps_pod_settings = stored.is_some_and(|stored| stored.hash() == security.next.hash());
        if security.hazard.is_none() {
            security.hazard = security.find_distrust(observed);
        }

        // Certificates that an up-to-date member has rejected are a hazard too, unless the pods are
        // about to get other settings, such as other Secrets.
        if security.hazard.is_none() && keeps_pod_settings {
            let mut current =
                inputs.pods.iter().filter(|pod| !inputs.differs_in(pod, SECURITY_HASH));
            security.hazard = current.find_map(Pod::rejected_certificates).map(Hazard::Unusable);
        }

        security.is_changed = stored.is_some_and(|stored| *stored != security.next);
        security.is_rolled_out = was_rolled_out && keeps_pod_settings;
        security
    }

    /// Says that the running members would reject a member that starts with the present peer
    /// Secret. The agents detect that too, but only when the kubelet has synced the Secret, which
    /// can take longer than a restart.
    fn find_distrust(&self, observed: &Observed) -> Option<Hazard> {
        let inputs = &observed.inputs;
        let peers = &self.next.peers;
        let secrets = Secrets::from_inputs(inputs)?;
        let names = peers.secrets()?;
        if peers.level.min(peers.before) != TlsLevel::Tls || !Safeguard::TrustedCa.is_on() {
            return None;
        }

        let is_user_supplied = !inputs.etcd.desired().has_own_bundle(Port::Peers);
        let distrusts = |pod: &&Pod| distrusts_certificate(pod, secrets, names, is_user_supplied);

        let serving = inputs.pods.iter().filter(|pod| pod.is_ready && !pod.is_terminating);
        // The last member that distrusts the certificate is tolerated, since restarting that member
        // is the remedy. An Etcd's only pod in a shared cluster may not be the last: `pods` has
        // none of its peers.
        let is_only_pod_in_shared_cluster = self.is_shared && inputs.pods.len() == 1;
        let tolerated = usize::from(!is_only_pod_in_shared_cluster);
        let pod = serving.filter(distrusts).nth(tolerated)?;

        Some(Hazard::Distrusted { pod: pod.name.clone(), secret: names.server.clone() })
    }

    /// Takes the credentials from the pods, once authentication is known to be disabled and no
    /// agent works on a task. Until then, the agents need the key that signs their tokens.
    fn drop_unused_credentials(&mut self, inputs: &Inputs) {
        let is_off = self.authentication == Some(Authentication::Disabled)
            && inputs.etcd.status.authentication_revision.is_none();
        let has_open_task = inputs.pods.iter().any(|pod| pod.open_task().is_some());
        if is_off && !has_open_task {
            self.next.authentication = None;
        }
    }

    /// Sets the credentials that the pods get next, and the revision of the wanted passwords.
    fn set_next_credentials(&mut self, observed: &Observed) {
        let secrets = Secrets::from_inputs(&observed.inputs).ok_or(SecretError::Unreadable);
        let key_revision = secrets.clone().and_then(Secrets::revision_of_token_key);
        let Some(PodCredentials { root, .. }) = self.wanted.authentication.clone() else {
            self.drop_unused_credentials(&observed.inputs);
            return;
        };

        self.is_pending |= key_revision.is_err();
        if let Ok(revision) = &key_revision {
            self.next.authentication =
                Some(PodCredentials { root: root.clone(), revision: revision.clone() });
        }

        let passwords =
            key_revision.and(secrets).and_then(|secrets| secrets.revision_of_passwords(&root));
        self.passwords = match passwords {
            Ok(passwords) => observed.cluster().map(|cluster| Ok(format!("{cluster}/{passwords}"))),
            Err(why) => Some(Err(why)),
        };
    }
}

/// Whether a pod's member would reject the peer certificate in the Secrets. `is_user_supplied` says
/// that the Secrets are a user's own, not issued for the Etcd.
fn distrusts_certificate(
    pod: &Pod,
    secrets: Secrets<'_>,
    names: &SecretNames,
    is_user_supplied: bool,
) -> bool {
    let Some(report) = pod.report() else { return false };
    let Some(security) = pod.security() else { return false };

    // A user's certificate can chain to a CA that the Secret doesn't have any more. The agent then
    // accepts the certificate.
    let has_accepted = is_user_supplied && report.ca_changed && security.rejected.is_none();
    !has_accepted
        && !security.peer_cas.is_empty()
        && secrets.is_distrusted(names, &security.peer_cas)
}

/// Whether all members are healthy, and have this protection.
fn is_rolled_out(observed: &Observed, protection: &Protection) -> bool {
    let Some(set) = observed.inputs.typed_set() else { return false };
    let hash = set.pod_annotation(SECURITY_HASH);
    let is_back =
        |pod: &Pod| observed.inputs.is_current(pod) && pod.proves_quorum() && !pod.is_terminating;

    hash == protection.hash().as_deref()
        && observed.target.pods > 0
        && observed.missing_pod().is_none()
        && observed.inputs.pods.iter().all(is_back)
}

/// Returns `Denied` if a voter reports `Denied`, and otherwise the state on which all voters agree.
/// Members notice a change one after the other.
fn reported_authentication(inputs: &Inputs) -> Option<Authentication> {
    let voters = inputs.pods.iter().filter(|pod| pod.is_voter());
    let all: Vec<Authentication> =
        voters.filter_map(|pod| pod.security()?.authentication).collect();
    if all.contains(&Authentication::Denied) {
        return Some(Authentication::Denied);
    }

    let first = *all.first()?;
    all.iter().all(|other| *other == first).then_some(first)
}

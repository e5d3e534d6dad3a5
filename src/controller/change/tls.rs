//! A port goes from plain to TLS, or back, by way of a level with both. It takes the next step when all pods have taken the last,
//! so any two members can work together at any time. Each step is a rollout.
//!
//! At the middle level, a member has certificates and still listens without TLS. The members' ConfigMap stores the level.

use std::cmp::Ordering;

use super::client_ca;
use crate::controller::etcd::Etcd;
use crate::controller::observe::membership::has_lost_quorum;
use crate::controller::observe::secrets::Secrets;
use crate::controller::observe::security::Security;
use crate::controller::observe::{Derived, Observed, Pod};
use crate::controller::plan::Progress;
use crate::controller::render::protection::{Credentials, Level, Protection, SECURITY_HASH, Side};
use crate::controller::render::{config, selector};
use crate::controller::safeguard::Safeguard;
use crate::etcd::desired::{Certificates, Port};
use crate::member::{Authentication, Config, Scheme};

/// How the condition `Supported` names a reference that an earlier release has ignored. Those releases stored it nowhere else.
pub(in crate::controller) const DORMANT: &str = "spec.etcd.authSecretRef: ";

/// Gives the target its next protection.
pub(super) fn shape(observed: &mut Derived) -> Security {
    let security = Security::of(observed);
    observed.target.protection = security.next.clone();
    security
}

pub(super) fn next(observed: &Observed) -> Progress {
    let security = &observed.security;
    match (Port::ALL.into_iter().find(|port| security.is_switching(*port)), security.faults.first()) {
        (Some(_), _) if observed.pods.is_empty() => Progress::Done,
        (Some(_), Some(fault)) => Progress::Stalled(fault.clone()),
        _ if let Some(changeover) = &security.changeover => Progress::Waits(changeover.describe()),
        (Some(port), None) => Progress::Waits(format!("TLS for {} is being changed", port.name())),
        (None, _) => Progress::Done,
    }
}

/// Says why no Etcd may join this one yet: authentication can't be enabled once the cluster has members of others.
pub(in crate::controller) fn why_not_joinable(source: &Etcd) -> Option<String> {
    let Etcd { name, namespace, status, .. } = source;
    let is_to_enable = match status.condition("AuthenticationReady") {
        Some(_) => status.authentication_revision.is_none(),
        None => status.observed_generation != Some(source.generation),
    };
    let can_enable = status.other_voters.is_empty();
    (source.desired().root_password().is_some() && is_to_enable && can_enable).then(|| {
        format!(
            "no member joins before the Etcd {namespace}/{name} has enabled authentication: if it lasts, check \
             etcd-warden status {name} -n {namespace}"
        )
    })
}

/// Whether a restart gives a member other TLS settings, or other CAs.
fn has_former_tls(observed: &Derived, pod: &Pod) -> bool {
    observed.differs_in(pod, SECURITY_HASH) || pod.report().is_some_and(|report| report.ca_changed)
}

/// Names a member that has the next TLS settings, and no peer handshake with another one. One working direction is enough for
/// etcd, so such a member is ready, and the cluster would fail only when the last one follows.
pub(in crate::controller) fn failed_handshake(observed: &Observed) -> Option<String> {
    let (former, changed): (Vec<&Pod>, Vec<&Pod>) =
        observed.pods.iter().partition(|pod| has_former_tls(observed, pod));
    let peers = &observed.security.next.peers;
    // After a change is taken back, the only member with other settings is the one that fails.
    let is_taken_back =
        peers.before == Level::Tls && matches!(former[..], [pod] if pod.failed_handshake().is_some());
    if peers.level != Level::Tls || former.is_empty() || is_taken_back || !Safeguard::PeerHandshake.is_on() {
        return None;
    }
    let (pod, why) = changed.into_iter().find_map(|pod| Some((pod, pod.failed_handshake()?)))?;
    Some(format!(
        "no other member gets the TLS settings of {}, which has no peer handshake yet: {why}",
        pod.name
    ))
}

/// Completes the advice to put Secrets back with the other way to a new CA, if that is safe: all pods start again at once.
pub(super) fn or_interrupt(observed: &Derived, is_shared: bool) -> String {
    let Etcd { name, namespace, .. } = &observed.etcd;
    if is_shared {
        String::new()
    } else if observed.on_deleted_claims().next().is_some() {
        ". Delete no pod, since a PVC is deleted".to_owned()
    } else {
        format!(", or interrupt the cluster with kubectl delete pods -n {namespace} -l {}", selector(name))
    }
}

impl Side {
    /// Takes a step towards a level, if the last one is complete. A step that is under way can be taken back.
    fn advance(&mut self, target: Level) {
        let direction = target.cmp(&self.level);
        if self.level == self.before {
            self.level = match (direction, self.level) {
                (Ordering::Equal, _) | (_, Level::Both) => target,
                _ => Level::Both,
            };
        } else if direction == self.before.cmp(&self.level) {
            std::mem::swap(&mut self.level, &mut self.before);
        }
    }
}

/// What the next step of a port depends on.
struct Switch<'a> {
    observed: &'a Derived,
    port: Port,
    secrets: Option<(Secrets<'a>, &'a Config)>,
    was_rolled_out: bool,
}

impl Switch<'_> {
    fn check(&self, side: &Side) -> Result<(), String> {
        side.secrets()
            .zip(self.secrets)
            .map_or(Ok(()), |(names, (secrets, config))| secrets.check(self.port, names, config))
    }

    /// Checks that peers accept each other while they change over. Those whose present Secrets don't work, or aren't used by all
    /// yet, have nothing to lose. On the client port, bindings that work must keep working.
    fn check_changeover(&self, present: &Side, wanted: &Side) -> Result<(), String> {
        if present.certificates == wanted.certificates {
            return Ok(());
        }
        if let (Port::Clients, Some((secrets, _))) = (self.port, self.secrets) {
            let works = || self.check(present).is_ok() && secrets.rejected_by_bindings(present).is_none();
            return secrets.rejected_by_bindings(wanted).filter(|_| works()).map_or(Ok(()), Err);
        }
        let has_both = present.certificates.is_some() && wanted.certificates.is_some();
        let is_broken = || self.check(present).is_err() || has_lost_quorum(self.observed);
        if self.port != Port::Peers || !has_both || present.shared_scheme() == Scheme::Http || is_broken() {
            return Ok(());
        }
        match (present.secrets().zip(wanted.secrets()), self.secrets) {
            (Some((present, wanted)), Some((secrets, _))) => secrets.check_mutual(present, wanted),
            (Some(_), None) => Ok(()),
            (None, _) => Err(
                "peers with automatic TLS and peers with a CA reject each other: switch TLS off in between"
                    .to_owned(),
            ),
        }
    }

    /// Whether members are being registered with the present peer URLs, by a permit or a join.
    fn is_forming(&self) -> bool {
        let observed = self.observed;
        let has_begun = observed.etcd.status.bootstrap_attempt.is_some() || observed.is_joining();
        observed.target.frozen.is_some() && observed.cluster().is_none() && has_begun
    }
}

impl Security {
    fn of(observed: &Derived) -> Self {
        let (etcd, stored) =
            (&observed.etcd, observed.target.frozen.as_ref().map(|frozen| &frozen.protection));
        let supported = etcd.status.condition("Supported");
        let was_dormant = stored.is_some_and(|stored| stored.is_dormant)
            || supported.is_some_and(|condition| condition.message.contains(DORMANT));
        let is_dormant = was_dormant
            && etcd.spec.security.authentication.is_none()
            && etcd.spec.etcd.auth_secret_ref.is_some();
        let mut wanted = Protection::wanted(etcd);
        wanted.authentication.take_if(|_| is_dormant);
        let mut security = Self {
            next: Protection { is_dormant, ..stored.unwrap_or(&wanted).clone() },
            wanted,
            authentication: reported_authentication(observed),
            is_shared: observed.target.others.all > 0 || observed.sharing_etcd().is_some(),
            shares_users: observed.target.others.all > 0
                || observed
                    .related_etcds
                    .iter()
                    .any(|related| !related.is_out && !related.members.is_empty()),
            is_pending: observed.awaited_source.is_some(),
            ..Self::default()
        };
        let was_rolled_out = stored.is_some_and(|stored| is_rolled_out(observed, stored));
        let config = config(etcd, &observed.target).ok();
        let secrets = Secrets::of(observed).zip(config.as_ref());
        [security.next.peers, security.next.clients] =
            Port::ALL.map(|port| security.next_side(&Switch { observed, port, secrets, was_rolled_out }));
        security.next_credentials(observed);
        // Other Secrets in the spec put an end to it.
        let is_same = stored.is_some_and(|stored| stored.hash() == security.next.hash());
        let mut same = observed.pods.iter().filter(|pod| is_same && !observed.differs_in(pod, SECURITY_HASH));
        let hazard = security.hazard.take().or_else(|| security.distrust(observed));
        security.hazard = hazard.or_else(|| same.find_map(Pod::rejected_certificates));
        security.is_changed = stored.is_some_and(|stored| *stored != security.next);
        security.is_rolled_out = was_rolled_out && is_same;
        security
    }

    /// Says that the running members would reject one that starts with the present Secret for peers. Their agents find that too,
    /// but only when the kubelet has brought the Secret, which can take longer than a restart.
    fn distrust(&self, observed: &Derived) -> Option<String> {
        let (peers, secrets) = (&self.next.peers, Secrets::of(observed)?);
        let names = peers.secrets().filter(|_| peers.level.min(peers.before) == Level::Tls)?;
        let is_of_user = !observed.etcd.desired().has_own_bundle(Port::Peers);
        let distrusts = |pod: &&Pod| {
            pod.report().zip(pod.security()).is_some_and(|(report, security)| {
                // A user's certificate can lead to a CA that its Secret doesn't have any more. The agent then accepts it.
                let has_accepted = is_of_user && report.ca_changed && security.rejected.is_none();
                !has_accepted
                    && !security.peer_cas.is_empty()
                    && secrets.is_distrusted(names, &security.peer_cas)
            })
        };
        let serving = observed.pods.iter().filter(|pod| pod.is_ready && !pod.is_terminating);
        // For the last such member of a cluster, its own restart is the remedy.
        let is_alone_with_others = self.is_shared && observed.pods.len() == 1;
        let pod = serving.filter(distrusts).nth(usize::from(!is_alone_with_others))?;
        Safeguard::TrustedCa.is_on().then(|| {
            format!(
                "{} doesn't trust the CA that has signed the certificate in the Secret {}: put back the former Secrets{}",
                pod.name,
                names.server,
                or_interrupt(observed, self.is_shared)
            )
        })
    }

    fn next_side(&mut self, switch: &Switch<'_>) -> Side {
        let (port, etcd) = (switch.port, &switch.observed.etcd);
        let (wanted, mut side) = (self.wanted.side(port).clone(), self.next.side(port).clone());
        let is_issued = etcd.desired().issuer(port).is_some();
        let valid = if is_issued && switch.secrets.is_none() {
            Err("the Secrets can't be read".to_owned())
        } else {
            switch.check(&wanted)
        };
        self.is_pending |= is_issued && valid.is_err();
        if side.overlap.is_some() && switch.secrets.is_none() {
            return side;
        }
        if switch.was_rolled_out {
            side.before = side.level;
        }
        let usable = valid.clone().and_then(|()| switch.check_changeover(&side, &wanted));
        let target = self.next_level(switch, &side, valid.is_ok(), usable.is_ok());
        // Without pods, no two levels meet. Peer URLs stay registered, so peers still need their steps.
        if port == Port::Clients && switch.observed.pods.is_empty() && target == wanted.level {
            (side.level, side.before) = (target, target);
        }
        side.advance(target);

        if let (Port::Clients, Ok(()), Some((secrets, names))) =
            (port, &usable, switch.secrets.zip(wanted.secrets()))
        {
            self.changeover =
                client_ca::advance(switch.observed, secrets, &mut side, names, switch.was_rolled_out);
            if self.changeover.is_some() {
                return side;
            }
        }
        if usable.is_ok() && wanted.certificates.is_some() || side.certificates.is_none() {
            side.certificates.clone_from(&wanted.certificates);
        }
        let has_wanted = side.certificates == wanted.certificates;
        let is_complete = switch.was_rolled_out && self.next.side(port).certificates == wanted.certificates;
        side.overlap.take_if(|_| {
            is_complete || has_wanted && switch.observed.is_hibernated() || side.level == Level::Plain
        });
        match side.secrets().zip(switch.secrets) {
            _ if side.level == Level::Plain => (side.certificates, side.revision) = (None, String::new()),
            _ if has_wanted && !etcd.desired().has_own_bundle(port) => side.revision.clear(),
            Some((names, (secrets, _))) if has_wanted && usable.is_ok() => {
                side.revision = secrets.revision_of_authorities(names).unwrap_or(side.revision);
            }
            _ => {}
        }
        if !has_wanted || usable.is_err() {
            let mut present = side.clone();
            // On the way back to plain, etcd doesn't compare a peer's address with its certificate.
            if let Some(Certificates::Secrets(names)) = &mut present.certificates {
                names.skips_san_verification |= present.level == Level::Both;
            }
            self.hazard = self.hazard.take().or_else(|| switch.check(&present).err());
        }
        self.faults.extend(usable.err());
        side
    }

    /// Returns the level towards which a port moves now.
    fn next_level(&mut self, switch: &Switch<'_>, side: &Side, is_valid: bool, is_usable: bool) -> Level {
        let (wanted, is_peers) = (self.wanted.side(switch.port), switch.port == Port::Peers);
        let is_at_rest = side.level == side.before && side.level != Level::Both;
        let has_others = side.certificates != wanted.certificates;
        let is_correcting = has_others && is_valid || side.level == Level::Both && !switch.was_rolled_out;
        if is_peers && side.level != wanted.level && (self.is_shared && is_at_rest || switch.is_forming()) {
            self.keeps_peer_scheme = self.is_shared;
            side.level
        } else if is_peers
            && side.level.min(side.before) == Level::Both
            && wanted.level == Level::Tls
            && is_correcting
        {
            // All members get corrected certificates before one depends on them.
            Level::Both
        } else if is_usable || !has_others && wanted.level < side.level {
            wanted.level
        } else {
            side.level
        }
    }

    fn next_credentials(&mut self, observed: &Derived) {
        let secrets = Secrets::of(observed).ok_or_else(|| "the Secrets can't be read".to_owned());
        let key = secrets.clone().and_then(Secrets::revision_of_token_key);
        let Some(Credentials { root, .. }) = self.wanted.authentication.clone() else {
            // Agents need the key until authentication is known to be disabled.
            let status = &observed.etcd.status;
            let is_off = self.authentication == Some(Authentication::Disabled)
                && status.authentication_revision.is_none();
            let is_at_work = observed.pods.iter().any(|pod| pod.open_task().is_some());
            self.next.authentication.take_if(|_| is_off && !is_at_work);
            return;
        };
        self.is_pending |= key.is_err();
        if let Ok(revision) = &key {
            self.next.authentication = Some(Credentials { root: root.clone(), revision: revision.clone() });
        }
        let passwords = key.and(secrets).and_then(|secrets| secrets.revision_of_passwords(&root));
        let cluster = observed.cluster();
        self.passwords =
            passwords.map(|passwords| cluster.map(|cluster| format!("{cluster}/{passwords}"))).transpose();
    }
}

/// Whether all members are healthy, and have this protection.
fn is_rolled_out(observed: &Derived, protection: &Protection) -> bool {
    let Some(set) = observed.stateful_set().map(|set| &set.object) else { return false };
    let hash =
        set.pointer("/spec/template/metadata/annotations").and_then(|all| all.get(SECURITY_HASH)?.as_str());
    let is_back = |pod: &Pod| observed.is_current(pod) && pod.proves_quorum() && !pod.is_terminating;
    hash == protection.hash().as_deref()
        && observed.target.pods > 0
        && observed.missing_pod().is_none()
        && observed.pods.iter().all(is_back)
}

/// Returns `Denied` if a voter reports it, and otherwise what all agree on. Members notice a change one after the other.
fn reported_authentication(observed: &Derived) -> Option<Authentication> {
    let voters = observed.pods.iter().filter(|pod| pod.is_voter());
    let all: Vec<Authentication> = voters.filter_map(|pod| pod.security()?.authentication).collect();
    let agreed = all.first().copied().filter(|first| all.iter().all(|other| other == first));
    all.iter().copied().find(|one| *one == Authentication::Denied).or(agreed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_are_never_two_levels_apart_and_reach_the_last_target() {
        const LEVELS: [Level; 3] = [Level::Plain, Level::Both, Level::Tls];
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..500 {
            let (mut side, mut pods, mut target) = (Side::default(), [Level::Plain; 3], Level::Plain);
            for step in 0..40 {
                if step < 30 && random.u8(..4) == 0 {
                    target = LEVELS[random.usize(..3)];
                }
                if pods.iter().all(|pod| *pod == side.level) {
                    side.before = side.level;
                }
                side.advance(target);
                pods[if step < 30 { random.usize(..3) } else { step % 3 }] = side.level;
                assert!(!(pods.contains(&Level::Plain) && pods.contains(&Level::Tls)), "{pods:?}");
            }
            assert_eq!(pods, [target; 3]);
        }
    }
}

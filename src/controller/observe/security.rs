//! How far the members are with TLS and authentication, and what their pods get next.
//!
//! A port goes from plain to TLS, or back, by way of a level with both. It takes the next step when all pods have taken the last,
//! so any two members can work together at any time. Each step is a rollout.

use std::cmp::Ordering;

use super::facts::{Facts, MoreFacts};
use super::pod::Pod;
use super::secrets::Secrets;
use crate::controller::render::protection::{
    Certificates, Credentials, Level, Port, Protection, SECURITY_HASH, Side,
};
use crate::controller::render::{Installation, RenderInputs, current_revision};
use crate::member::{Authentication, ClusterId, Config};

/// How the condition `Supported` names a reference that an earlier release has ignored.
pub(in crate::controller) const DORMANT: &str = "spec.etcd.authSecretRef: ";

/// What follows from the facts about TLS and authentication.
#[derive(Clone, Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent findings")]
pub(in crate::controller) struct Security {
    pub(in crate::controller) wanted: Protection,
    /// What the pod template gets.
    pub(in crate::controller) next: Protection,
    /// Whether that differs from what is stored.
    pub(in crate::controller) is_changed: bool,
    /// Whether all members run with it.
    pub(in crate::controller) is_rolled_out: bool,
    /// Why the Secrets that the spec names for TLS can't be used.
    pub(in crate::controller) faults: Vec<String>,
    /// Why a member that restarts wouldn't return.
    pub(in crate::controller) hazard: Option<String>,
    /// Whether peers keep their scheme, since members of others would have to follow.
    pub(in crate::controller) keeps_peer_scheme: bool,
    /// Whether a Secret is yet to be created, without which no pod can start.
    pub(in crate::controller) is_pending: bool,
    /// Identifies the cluster and the wanted passwords, or says why they can't be used. `None` if none are wanted, or known.
    pub(in crate::controller) passwords: Option<Result<String, String>>,
    /// What all voters report that know it.
    pub(in crate::controller) authentication: Option<Authentication>,
    /// Whether the cluster has members of others, or is about to.
    pub(in crate::controller) is_shared: bool,
    /// Whether `authSecretRef` stays without effect: it was set before it had one, and clients may have no user.
    pub(in crate::controller) is_dormant: bool,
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

impl Security {
    pub(super) fn of(
        facts: &Facts<'_>,
        more: &MoreFacts,
        inputs: &RenderInputs,
        cluster: Option<ClusterId>,
    ) -> Self {
        let etcd = facts.etcd;
        let is_dormant = etcd.spec.security.authentication.is_none()
            && etcd.spec.etcd.auth_secret_ref.is_some()
            && etcd
                .status
                .condition("Supported")
                .is_some_and(|condition| condition.message.contains(DORMANT));
        let mut wanted = Protection::wanted(etcd);
        wanted.authentication.take_if(|_| is_dormant);
        let stored = inputs.frozen.as_ref().map(|frozen| &frozen.protection);
        let mut security = Self {
            next: stored.unwrap_or(&wanted).clone(),
            wanted,
            authentication: reported_authentication(facts, more),
            is_shared: inputs.others.all > 0 || !facts.related_etcds.is_empty(),
            is_dormant,
            ..Self::default()
        };
        let was_rolled_out = stored.is_some_and(|stored| is_rolled_out(facts, stored));
        let secrets = Secrets::of(facts, more);
        let config = Installation::default().config(etcd, inputs).ok();
        for port in Port::ALL {
            let check = secrets.zip(config.as_ref());
            let side =
                security.next_side(facts, port, check, was_rolled_out, stored.is_some() && cluster.is_none());
            *(if port == Port::Peers { &mut security.next.peers } else { &mut security.next.clients }) = side;
        }
        security.next_credentials(facts, secrets, cluster);
        let rejected = facts.pods.iter().filter(|pod| pod.report().is_some()).find_map(|pod| {
            Some(format!(
                "{} keeps its former certificates: {}",
                pod.name,
                more.security.get(&pod.name)?.rejected.as_ref()?
            ))
        });
        // Other Secrets in the spec put an end to it.
        let is_same = |port| {
            stored
                .is_some_and(|stored| stored.side(port).certificates == security.next.side(port).certificates)
        };
        let is_current =
            Port::ALL.into_iter().all(is_same) && facts.pods.iter().all(|pod| pod.outdated.is_none());
        security.hazard = security.hazard.take().or_else(|| rejected.filter(|_| is_current));
        security.is_changed = stored.is_some_and(|stored| *stored != security.next);
        security.is_rolled_out =
            was_rolled_out && stored.is_some_and(|stored| stored.hash() == security.next.hash());
        security
    }

    fn next_side(
        &mut self,
        facts: &Facts<'_>,
        port: Port,
        secrets: Option<(Secrets<'_>, &Config)>,
        is_rolled_out: bool,
        is_forming: bool,
    ) -> Side {
        let (wanted, mut side) = (self.wanted.side(port).clone(), self.next.side(port).clone());
        let check = |side: &Side| {
            side.secrets()
                .zip(secrets)
                .map_or(Ok(()), |(names, (secrets, config))| secrets.check(port, names, config))
        };
        let is_issued = port.issuer(facts.etcd).is_some();
        let mut usable = if is_issued && secrets.is_none() {
            Err("the Secrets can't be read".to_owned())
        } else {
            check(&wanted)
        };
        self.is_pending |= is_issued && usable.is_err();
        // Members whose present Secrets don't work have nothing to lose.
        if port == Port::Peers
            && side.certificates.is_some()
            && side.certificates != wanted.certificates
            && check(&side).is_ok()
        {
            usable = usable.and_then(|()| match (side.secrets(), wanted.secrets(), secrets) {
                (Some(present), Some(wanted), Some((secrets, _))) => secrets.check_mutual(present, wanted),
                (None, Some(_), _) | (Some(_), None, _) if wanted.certificates.is_some() => {
                    Err("peers with automatic TLS and peers with a CA reject each other: switch TLS off in between".to_owned())
                }
                _ => Ok(()),
            });
        }
        if is_rolled_out {
            side.before = side.level;
        }
        let is_at_rest = side.level == side.before && side.level != Level::Both;
        let stays =
            port == Port::Peers && (self.is_shared && is_at_rest || is_forming) && side.level != wanted.level;
        self.keeps_peer_scheme |= stays && self.is_shared;
        if !stays && (usable.is_ok() || side.certificates == wanted.certificates && wanted.level < side.level)
        {
            if port == Port::Clients && facts.pods.is_empty() {
                (side.level, side.before) = (wanted.level, wanted.level);
            }
            side.advance(wanted.level);
        }
        if usable.is_ok() && wanted.certificates.is_some() || side.certificates.is_none() {
            side.certificates.clone_from(&wanted.certificates);
        }
        if side.level == Level::Plain {
            (side.certificates, side.revision) = (None, String::new());
        } else if side.certificates == wanted.certificates && !port.has_own_ca(facts.etcd) {
            side.revision.clear();
        } else if side.certificates == wanted.certificates && usable.is_ok() {
            let revision = side
                .secrets()
                .zip(secrets)
                .and_then(|(names, (secrets, _))| secrets.revision_of_authorities(names));
            side.revision = revision.unwrap_or(side.revision);
        }
        let present =
            if side.certificates == wanted.certificates && usable.is_ok() { Ok(()) } else { check(&side) };
        self.hazard = self.hazard.take().or_else(|| present.err());
        self.faults.extend(usable.err());
        side
    }

    fn next_credentials(
        &mut self,
        facts: &Facts<'_>,
        secrets: Option<Secrets<'_>>,
        cluster: Option<ClusterId>,
    ) {
        let key = secrets
            .ok_or_else(|| "the Secrets can't be read".to_owned())
            .and_then(Secrets::revision_of_token_key);
        let Some(Credentials { root, .. }) = self.wanted.authentication.clone() else {
            // Agents need the key until authentication is known to be disabled.
            let status = &facts.etcd.status;
            let is_off = self.authentication == Some(Authentication::Disabled)
                && status.authentication_revision.is_none();
            let is_at_work = facts.pods.iter().any(|pod| pod.open_task().is_some());
            self.next.authentication.take_if(|_| is_off && !is_at_work);
            return;
        };
        self.is_pending |= key.is_err();
        if let Ok(revision) = &key {
            self.next.authentication = Some(Credentials { root: root.clone(), revision: revision.clone() });
        }
        let passwords = key.and_then(|_| {
            secrets.map_or_else(|| Ok(String::new()), |secrets| secrets.revision_of_passwords(&root))
        });
        self.passwords =
            passwords.map(|passwords| cluster.map(|cluster| format!("{cluster}/{passwords}"))).transpose();
    }

    /// Whether a port has yet to take a step, or to complete one.
    pub(in crate::controller) fn is_switching(&self, port: Port) -> bool {
        let (next, wanted) = (self.next.side(port), self.wanted.side(port));
        let is_kept = port == Port::Peers && self.keeps_peer_scheme;
        next.level != next.before
            || !is_kept && (next.level, &next.certificates) != (wanted.level, &wanted.certificates)
    }

    /// Whether clients are to use TLS now: all members serve it, and it is wanted or the only scheme.
    pub(in crate::controller) fn clients_use_tls(&self) -> bool {
        let Side { level, before, .. } = self.next.clients;
        level.max(before) == Level::Tls
            || level.min(before) == Level::Both && self.wanted.clients.level > Level::Plain
    }

    /// Whether a port has etcd's automatic TLS.
    pub(in crate::controller) fn is_automatic(&self, port: Port) -> bool {
        self.next.side(port).certificates == Some(Certificates::Automatic)
    }
}

/// Whether all members are healthy, and have this protection.
fn is_rolled_out(facts: &Facts<'_>, protection: &Protection) -> bool {
    let Some(set) = facts.stateful_set().map(|set| &set.object) else { return false };
    let hash =
        set.pointer("/spec/template/metadata/annotations").and_then(|all| all.get(SECURITY_HASH)?.as_str());
    let is_current = |pod: &Pod| {
        Some(pod.revision.as_str()) == current_revision(set) && pod.proves_quorum() && !pod.is_terminating
    };
    let replicas = facts.etcd.spec.replicas;
    hash == protection.hash().as_deref()
        && replicas > 0
        && (0..replicas).all(|ordinal| facts.pod(ordinal).is_some())
        && facts.pods.iter().all(is_current)
}

/// Returns `Denied` if a voter reports it, and otherwise what all agree on. Members notice a change one after the other.
fn reported_authentication(facts: &Facts<'_>, more: &MoreFacts) -> Option<Authentication> {
    let voters = facts.pods.iter().filter(|pod| pod.is_voter());
    let all: Vec<Authentication> =
        voters.filter_map(|pod| more.security.get(&pod.name)?.authentication).collect();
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

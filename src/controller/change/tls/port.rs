//! The next step of one port: its level, and its certificates.
//!
//! The levels are ordered: `Plain` < `Both` < `Tls`. At `Both`, a member has certificates and can
//! connect with TLS, but still listens without TLS. A [`Side`] has one port's settings. While a
//! step is rolled out, its `level` is the new level, and `before` is the level that pods may still
//! have.
//!
//! An *overlap* is the time during a change of CA in which the client port trusts both CAs.

use crate::base::member::{Config, Scheme};
use crate::controller::change::client_ca;
use crate::controller::observe::Observed;
use crate::controller::observe::membership::has_lost_quorum;
use crate::controller::observe::secrets::{SecretError, Secrets};
use crate::controller::observe::security::{Hazard, Security};
use crate::controller::render::protection::{Side, TlsLevel};
use crate::etcd::desired::{Certificates, Port};

impl Side {
    /// Takes a step towards a level, if the last step is complete. A step that is under way can be
    /// reverted.
    fn advance(&mut self, target: TlsLevel) {
        let is_last_step_complete = self.level == self.before;
        let reverts_step_up = self.before < self.level && target < self.level;
        let reverts_step_down = self.before > self.level && target > self.level;
        if is_last_step_complete {
            // The way between `Plain` and `Tls` leads through `Both`.
            let is_within_one_step = target == self.level || self.level == TlsLevel::Both;
            self.level = if is_within_one_step { target } else { TlsLevel::Both };
        } else if reverts_step_up || reverts_step_down {
            std::mem::swap(&mut self.level, &mut self.before);
        }
    }
}

/// What the next step of a port depends on.
pub(super) struct PortSwitch<'a> {
    pub(super) observed: &'a Observed,
    pub(super) port: Port,
    /// `None` if the Secrets can't be read, or the members' configuration can't be rendered.
    pub(super) secrets: Option<(Secrets<'a>, &'a Config)>,
    /// Whether all members are healthy, and run with the stored settings.
    pub(super) was_rolled_out: bool,
}

impl PortSwitch<'_> {
    /// Checks that the members can use a side's Secrets. Passes if the side has no Secrets, or if
    /// they can't be read.
    fn check(&self, side: &Side) -> Result<(), SecretError> {
        let Some(names) = side.secrets() else { return Ok(()) };
        let Some((secrets, config)) = self.secrets else { return Ok(()) };
        secrets.check(self.port, names, config)
    }

    /// Checks that the port can go from the present certificates to the wanted certificates.
    fn check_changeover(&self, present: &Side, wanted: &Side) -> Result<(), SecretError> {
        if present.certificates == wanted.certificates {
            return Ok(());
        }
        match self.port {
            Port::Clients => self.check_bindings(present, wanted),
            Port::Peers => self.check_mutual_trust(present, wanted),
        }
    }

    /// Checks that applications which connect by a binding Secret accept the wanted certificate.
    /// Passes if they can't use the present certificate either.
    fn check_bindings(&self, present: &Side, wanted: &Side) -> Result<(), SecretError> {
        let Some((secrets, _)) = self.secrets else { return Ok(()) };
        let Some(why) = secrets.rejected_by_bindings(wanted) else { return Ok(()) };
        let work_now =
            self.check(present).is_ok() && secrets.rejected_by_bindings(present).is_none();
        if work_now { Err(why) } else { Ok(()) }
    }

    /// Checks that peers with the present and with the wanted certificates accept each other. Skips
    /// the check if peers have nothing to lose: they still listen without TLS, their present
    /// Secrets don't work, or the quorum is lost.
    fn check_mutual_trust(&self, present: &Side, wanted: &Side) -> Result<(), SecretError> {
        let has_both = present.certificates.is_some() && wanted.certificates.is_some();
        let is_broken = || self.check(present).is_err() || has_lost_quorum(self.observed);
        if !has_both || present.shared_scheme() == Scheme::Http || is_broken() {
            return Ok(());
        }

        // A side with certificates and without Secrets has etcd's automatic TLS.
        let present = present.secrets().ok_or(SecretError::MixedWithAutomaticTls)?;
        let wanted = wanted.secrets().ok_or(SecretError::MixedWithAutomaticTls)?;
        let Some((secrets, _)) = self.secrets else { return Ok(()) };
        secrets.check_mutual(present, wanted)
    }

    /// Checks that a member could start again with its present certificates.
    fn check_restart(&self, side: &Side) -> Result<(), SecretError> {
        self.check(&as_verified_by_etcd(side))
    }

    /// Updates the `revision` of a side with the wanted certificates. A new revision restarts the
    /// pods, so that etcd reads the CAs again. Only a bundle of CAs that the controller decides has
    /// a revision.
    fn update_revision(&self, side: &mut Side, can_change_over: bool) {
        if !self.observed.inputs.etcd.desired().has_own_bundle(self.port) {
            side.revision.clear();
        } else if can_change_over && let Some(revision) = self.revision_of_cas(side) {
            side.revision = revision;
        }
    }

    fn revision_of_cas(&self, side: &Side) -> Option<String> {
        let (secrets, _) = self.secrets?;
        secrets.revision_of_authorities(side.secrets()?)
    }

    /// Whether members are being registered with the present peer URLs: a bootstrap or a join has
    /// begun, and the cluster isn't recorded yet.
    fn is_forming(&self) -> bool {
        let observed = self.observed;
        let has_begun =
            observed.inputs.etcd.status.bootstrap_attempt.is_some() || observed.inputs.is_joining();
        observed.target.frozen.is_some() && observed.cluster().is_none() && has_begun
    }
}

/// Returns a side with the checks that etcd applies. On the way back to plain, etcd doesn't compare
/// a peer's address with the peer's certificate.
fn as_verified_by_etcd(side: &Side) -> Side {
    let mut effective = side.clone();
    if let Some(Certificates::Secrets(names)) = &mut effective.certificates {
        names.skips_san_verification |= side.level == TlsLevel::Both;
    }
    effective
}

impl Security {
    /// Returns the next level and certificates of a port, and records what hinders the change.
    pub(super) fn next_side(&mut self, switch: &PortSwitch<'_>) -> Side {
        let port = switch.port;
        let etcd = &switch.observed.inputs.etcd;
        let wanted = self.wanted.side(port).clone();
        // `self.next` still has the stored settings: the caller assigns the results afterwards.
        let stored = self.next.side(port).clone();
        let mut side = stored.clone();

        // First check that members can run with the wanted Secrets.
        let is_issued = etcd.desired().issuer(port).is_some();
        let run_check = if is_issued && switch.secrets.is_none() {
            Err(SecretError::Unreadable)
        } else {
            switch.check(&wanted)
        };
        self.is_pending |= is_issued && run_check.is_err();

        // While the client port trusts two CAs, no step can be decided without the Secrets.
        if side.overlap.is_some() && switch.secrets.is_none() {
            return side;
        }

        if switch.was_rolled_out {
            side.before = side.level;
        }

        // Then check that the port can also change over to them from its present Secrets.
        let changeover_check =
            run_check.clone().and_then(|()| switch.check_changeover(&side, &wanted));
        let target = self.next_level(switch, &side, run_check.is_ok(), changeover_check.is_ok());

        // Without pods, the client port jumps to the wanted level. The peer port takes each step
        // even then, since the peer URLs stay registered.
        if port == Port::Clients && switch.observed.inputs.pods.is_empty() && target == wanted.level
        {
            side.level = target;
            side.before = target;
        }
        side.advance(target);

        // During a change to another CA, `client_ca` decides the client port's certificates.
        if port == Port::Clients
            && changeover_check.is_ok()
            && let Some((secrets, config)) = switch.secrets
            && let Some(names) = wanted.secrets()
        {
            self.changeover = client_ca::advance(
                switch.observed,
                secrets,
                config,
                &mut side,
                names,
                switch.was_rolled_out,
            );
            if self.changeover.is_some() {
                return side;
            }
        }

        let can_take_wanted = changeover_check.is_ok() && wanted.certificates.is_some();
        if can_take_wanted || side.certificates.is_none() {
            side.certificates.clone_from(&wanted.certificates);
        }
        let has_wanted_certificates = side.certificates == wanted.certificates;

        // An overlap ends once no pod can have the former certificates.
        let all_pods_have_wanted =
            switch.was_rolled_out && stored.certificates == wanted.certificates;
        let wakes_with_wanted = has_wanted_certificates && switch.observed.is_hibernated();
        if all_pods_have_wanted || wakes_with_wanted || side.level == TlsLevel::Plain {
            side.overlap = None;
        }

        if side.level == TlsLevel::Plain {
            side.certificates = None;
            side.revision.clear();
        } else if has_wanted_certificates {
            switch.update_revision(&mut side, changeover_check.is_ok());
        }

        // Only wanted Secrets that passed both checks are known to let a member start. Check any
        // others.
        if self.hazard.is_none() && (!has_wanted_certificates || changeover_check.is_err()) {
            let error = switch.check_restart(&side).err();
            self.hazard = error.map(|error| Hazard::Unusable(error.to_string()));
        }
        self.errors.extend(changeover_check.err().map(|error| error.to_string()));
        side
    }

    /// Returns the level towards which a port moves now.
    fn next_level(
        &mut self,
        switch: &PortSwitch<'_>,
        side: &Side,
        can_run_wanted: bool,
        can_change_over: bool,
    ) -> TlsLevel {
        let wanted = self.wanted.side(switch.port);
        let is_peers = switch.port == Port::Peers;

        // The peer port keeps its level while the cluster forms. In a shared cluster it begins no
        // switch, since the members of other owners would have to follow.
        let is_at_rest = side.level == side.before && side.level != TlsLevel::Both;
        let is_pinned = (self.is_shared && is_at_rest) || switch.is_forming();
        if is_peers && side.level != wanted.level && is_pinned {
            self.keeps_peer_scheme = self.is_shared;
            return side.level;
        }

        let changes_certificates = side.certificates != wanted.certificates;
        let is_rolling_out_both = side.level == TlsLevel::Both && !switch.was_rolled_out;
        let is_correcting = (changes_certificates && can_run_wanted) || is_rolling_out_both;
        let is_last_step =
            side.level.min(side.before) == TlsLevel::Both && wanted.level == TlsLevel::Tls;
        if is_peers && is_last_step && is_correcting {
            // All members get corrected certificates before any member depends on the certificates.
            return TlsLevel::Both;
        }

        let only_steps_down = !changes_certificates && wanted.level < side.level;
        if can_change_over || only_steps_down { wanted.level } else { side.level }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_are_never_two_levels_apart_and_reach_the_last_target() {
        const LEVELS: [TlsLevel; 3] = [TlsLevel::Plain, TlsLevel::Both, TlsLevel::Tls];

        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..500 {
            let mut side = Side::default();
            let mut pods = [TlsLevel::Plain; 3];
            let mut target = TlsLevel::Plain;
            for step in 0..40 {
                if step < 30 && random.u8(..4) == 0 {
                    target = LEVELS[random.usize(..3)];
                }
                if pods.iter().all(|pod| *pod == side.level) {
                    side.before = side.level;
                }

                side.advance(target);
                pods[if step < 30 { random.usize(..3) } else { step % 3 }] = side.level;
                assert!(
                    !(pods.contains(&TlsLevel::Plain) && pods.contains(&TlsLevel::Tls)),
                    "{pods:?}"
                );
            }

            assert_eq!(pods, [target; 3]);
        }
    }
}

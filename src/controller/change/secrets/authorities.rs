//! Creates and rotates the CAs of peers and of clients. Both CAs are in one Secret that no pod
//! mounts.
//!
//! A CA cross-signs its successor, so members and clients can change over in any order.

use std::time::Duration;

use super::{SecretPlanner, data};
use crate::base::pki::cluster::ClusterCa;
use crate::controller::change::operation::CaRotation;

use crate::controller::observe::secrets::{authority, authority_keys};
use crate::controller::render::protection::TlsLevel;
use crate::controller::secret::{Secret, SecretData};
use crate::controller::way_out::{Cause, Stall, WayOut};
use crate::etcd::checks;
use crate::etcd::desired::Port;

/// The type of the Secret with the CAs.
pub(super) const TYPE: &str = "etcd-warden.dev/ca";

/// The shortest lifetimes of what the controller issues.
pub(super) const CERTIFICATE_MINUTES_MIN: u64 = 10;
pub(super) const CA_MINUTES_MIN: u64 = 30;

/// Parses a lifetime. A lifetime that admission would reject counts as the shortest.
pub(super) fn lifetime(text: &str, least_minutes: u64) -> Duration {
    const LONGEST: Duration = Duration::from_hours(100 * 8760);
    let seconds = checks::Duration::read_with_days(text).and_then(checks::Duration::seconds);
    Duration::from_secs(seconds.unwrap_or_default())
        .clamp(Duration::from_mins(least_minutes), LONGEST)
}

/// The CA of each port for which the controller issues certificates.
#[derive(Default)]
pub(super) struct PortCas {
    pub(super) peers: Option<ClusterCa>,
    pub(super) clients: Option<ClusterCa>,
}

impl SecretPlanner<'_> {
    /// Returns the CAs of peers and of clients that are in force after this plan.
    pub(super) fn authorities(&mut self) -> PortCas {
        let name = self.observed.inputs.etcd.desired().ca_secret();
        let stored = self.secrets.find(&name);
        if stored.is_none()
            && let Some(why) = self.why_no_new_ca()
        {
            self.errors.push(why.with_preface(&format!("the Secret {name} doesn't exist, and ")));
            return PortCas::default();
        }

        let mut values = stored.map_or_default(|secret| secret.data.clone());
        let peers = self.plan_authority(Port::Peers, stored, &mut values);
        let clients = self.plan_authority(Port::Clients, stored, &mut values);
        let earlier_errors = self.errors.len();

        if peers.is_some() || clients.is_some() {
            self.put(&name, TYPE, values);
        }
        // `put` adds an error if the Secret has another owner. Nothing is signed by a CA that isn't
        // stored.
        if self.errors.len() > earlier_errors {
            return PortCas::default();
        }

        let now = self.observed.inputs.now;
        if let Some(start) = peers.iter().chain(&clients).find_map(|ca| ca.future_start(now)) {
            let cause = format!(
                "a CA in the Secret {name} isn't valid before {start}, and isn't replaced while \
                 members may use it"
            );
            let instruction = "Correct the controller's clock if it is behind, or wait until then";
            self.errors.push(Stall::from_lost_ca(self.observed, cause, instruction));
        }
        PortCas { peers, clients }
    }

    /// Returns the next CA of a port, and adds the CA to the values of the Secret.
    fn plan_authority(
        &mut self,
        port: Port,
        stored: Option<&Secret>,
        values: &mut SecretData,
    ) -> Option<ClusterCa> {
        let stored_ca = stored.and_then(|secret| authority(secret, port));
        let next = match self.next_authority(port, stored_ca)? {
            Ok(next) => next,
            Err(error) => {
                self.errors.push(Stall::from_secret(format!("can't create a CA: {error}")));
                return None;
            }
        };

        let [certificate, key, links, former] = authority_keys(port);
        values.extend(data([
            (&certificate, &next.certificate),
            (&key, &next.key),
            (&links, &next.links),
            (&former, &next.former),
        ]));
        Some(next)
    }

    /// Says who wouldn't trust a CA that is created now, and what to do.
    fn why_no_new_ca(&self) -> Option<Stall> {
        if self.needs_ca_of_source() {
            let copy = WayOut::repair(Cause::Secret).saying(
                "Correct spec.security.tls.caSecretName, or copy that Secret from the source's \
                 namespace, with its labels",
            );
            return Some(Stall::new("the source cluster wouldn't trust a new CA", copy));
        }
        if !self.runs_with_lost_ca() {
            return None;
        }

        let is_shared = self.observed.security.is_shared;
        let who = if is_shared { "the cluster's other members" } else { "running members" };
        let cause = format!("{who} wouldn't trust a new CA");
        Some(Stall::from_lost_ca(self.observed, cause, "Restore that Secret"))
    }

    /// Whether running peers trust only a CA that no Secret has any more. A peer that restarts with
    /// a new CA couldn't return.
    fn runs_with_lost_ca(&self) -> bool {
        let security = &self.observed.security;
        let peers = &security.next.peers;
        let Some(names) = peers.secrets() else { return false };

        let pods_use_tls = peers.before > TlsLevel::Plain;
        let is_lost = pods_use_tls && self.secrets.find(&names.ca).is_none();
        let pods = &self.observed.inputs.pods;
        let keeps_secrets = peers.certificates == security.wanted.peers.certificates;
        let has_peers = pods.len() > 1 || security.is_shared;
        is_lost
            && self.observed.inputs.etcd.desired().uses_controller_ca(Port::Peers)
            && keeps_secrets
            && has_peers
            && pods.iter().any(|pod| pod.is_ready)
    }

    /// Whether a member that serves may depend on the CAs.
    fn may_be_in_use(&self) -> bool {
        self.observed.security.is_shared || self.observed.inputs.pods.iter().any(|pod| pod.is_ready)
    }

    /// Whether the CAs must be the source cluster's.
    fn needs_ca_of_source(&self) -> bool {
        let desired = self.observed.inputs.etcd.desired();
        let is_named =
            desired.spec.security.tls.as_ref().is_some_and(|tls| tls.ca_secret_name.is_some());
        self.observed.inputs.is_joining()
            && is_named
            && Port::ALL.into_iter().any(|port| desired.uses_controller_ca(port))
    }

    /// Returns the stored CA of a port, or a new CA if there is none or it is due. Returns `None`
    /// if the controller issues no certificates for the port.
    fn next_authority(
        &self,
        port: Port,
        stored: Option<ClusterCa>,
    ) -> Option<Result<ClusterCa, rcgen::Error>> {
        let etcd = &self.observed.inputs.etcd;
        let now = self.observed.inputs.now;
        let (_, tls) = etcd.desired().issuer(port)?;
        if !etcd.desired().uses_controller_ca(port) {
            return None;
        }

        let title = format!("etcd {} CA", port.name());
        let life = lifetime(&tls.ca_lifetime, CA_MINUTES_MIN);
        let Some(stored) = stored else {
            // If the Secret was lost, members and clients still have certificates of the lost CA.
            let names = self.observed.security.wanted.side(port).secrets()?;
            let former = self.secrets.find(&names.ca).map(|secret| secret.text(&names.ca_key));
            return Some(ClusterCa::create(&title, former.unwrap_or_default(), None, now, life));
        };

        // A CA is due after two thirds of its lifetime, and then waits for the maintenance window.
        // A window that never opens must not let it expire, so the wait ends after another sixth.
        let is_overdue = || stored.is_due(now.saturating_sub(life / 6).unwrap_or(now), life);
        let needs_successor = match CaRotation::from_etcd(etcd) {
            Some(CaRotation::Issue(since)) => !stored.is_newer_than(since, now),
            Some(CaRotation::Overlap) => false,
            Some(CaRotation::Retire) => {
                return Some(Ok(ClusterCa { former: String::new(), ..stored.pruned(now) }));
            }
            // The CA isn't valid yet by the controller's clock. It may be valid by the members'
            // clocks, so it is replaced only if none of them uses it.
            None if stored.future_start(now).is_some() => !self.may_be_in_use(),
            None => {
                stored.is_due(now, life)
                    && (self.observed.inputs.is_maintenance_time() || is_overdue())
            }
        };

        if needs_successor {
            return Some(ClusterCa::create(&title, &stored.bundle(), Some(&stored), now, life));
        }
        Some(Ok(stored.pruned(now)))
    }
}

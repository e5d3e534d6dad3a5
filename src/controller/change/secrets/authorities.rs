//! The CAs of peers and of clients. They are in one Secret that no pod mounts.
//!
//! A CA certifies its successor, so members and clients can change over in any order.

use std::time::Duration;

use super::{Planner, data};
use crate::controller::change::operation::Rotation;
use crate::controller::change::tls::or_interrupt;
use crate::controller::observe::secrets::{authority, authority_keys};
use crate::controller::render::protection::Level;
use crate::etcd::checks;
use crate::etcd::desired::Port;
use crate::pki::cluster::Authority;

/// Type of that Secret.
pub(super) const TYPE: &str = "etcd-warden.dev/ca";

/// The shortest lifetimes of what the controller issues.
pub(super) const CERTIFICATE_MINUTES_MIN: u64 = 10;
pub(super) const CA_MINUTES_MIN: u64 = 30;

/// Parses a lifetime. One that admission would reject counts as the shortest.
pub(super) fn lifetime(text: &str, least_minutes: u64) -> Duration {
    const LONGEST: Duration = Duration::from_hours(100 * 8760);
    let seconds = checks::Duration::read_with_days(text).and_then(checks::Duration::seconds);
    Duration::from_secs(seconds.unwrap_or_default()).clamp(Duration::from_mins(least_minutes), LONGEST)
}

impl Planner<'_> {
    /// Returns the CAs of peers and of clients, as they are after this plan.
    pub(super) fn authorities(&mut self) -> [Option<Authority>; 2] {
        let name = self.observed.etcd.desired().ca_secret();
        let stored = self.secrets.find(&name);
        if stored.is_none()
            && let Some(why) = self.why_no_new_ca()
        {
            self.faults.push(format!("the Secret {name} doesn't exist, and {why}"));
            return [None, None];
        }
        let mut values = stored.map(|secret| secret.data.clone()).unwrap_or_default();
        let all = Port::ALL.map(|port| {
            let next = self.next_authority(port, stored.and_then(|secret| authority(secret, port)))?;
            let next = next.map_err(|error| self.faults.push(format!("can't create a CA: {error}"))).ok()?;
            let [certificate, key, links, former] = authority_keys(port);
            values.extend(data([
                (&certificate, &next.certificate),
                (&key, &next.key),
                (&links, &next.links),
                (&former, &next.former),
            ]));
            Some(next)
        });
        let faults = self.faults.len();
        if all.iter().any(Option::is_some) {
            self.put(&name, TYPE, values);
        }
        // Nothing is signed by a CA that isn't stored.
        all.map(|authority| authority.filter(|_| self.faults.len() == faults))
    }

    /// Says who wouldn't trust a CA that is created now, and what to do.
    fn why_no_new_ca(&self) -> Option<String> {
        if self.needs_ca_of_source() {
            Some(
                "the source cluster wouldn't trust a new CA: correct spec.security.tls.caSecretName, or copy that Secret \
                 from the source's namespace, with its labels"
                    .to_owned(),
            )
        } else if !self.runs_with_lost_ca() {
            None
        } else if self.observed.security.is_shared {
            Some("the cluster's other members wouldn't trust a new CA: restore that Secret".to_owned())
        } else {
            Some(format!(
                "running members wouldn't trust a new CA: restore that Secret{}",
                or_interrupt(self.observed, false)
            ))
        }
    }

    /// Whether running peers trust only a CA that no Secret has any more. One that restarts with a new CA couldn't return.
    fn runs_with_lost_ca(&self) -> bool {
        let security = &self.observed.security;
        let present = security.next.peers.secrets().filter(|_| security.next.peers.before > Level::Plain);
        let is_lost = present.is_some_and(|names| self.secrets.find(&names.ca).is_none());
        let pods = &self.observed.pods;
        is_lost
            && self.observed.etcd.desired().has_own_ca(Port::Peers)
            && security.next.peers.certificates == security.wanted.peers.certificates
            && (pods.len() > 1 || security.is_shared)
            && pods.iter().any(|pod| pod.is_ready)
    }

    /// Whether the CAs must be those that the source cluster has.
    fn needs_ca_of_source(&self) -> bool {
        let desired = self.observed.etcd.desired();
        let is_named = desired.spec.security.tls.as_ref().is_some_and(|tls| tls.ca_secret_name.is_some());
        self.observed.is_joining() && is_named && Port::ALL.into_iter().any(|port| desired.has_own_ca(port))
    }

    fn next_authority(
        &self,
        port: Port,
        stored: Option<Authority>,
    ) -> Option<Result<Authority, rcgen::Error>> {
        let (etcd, now) = (&self.observed.etcd, self.observed.now);
        let (_, tls) = etcd.desired().issuer(port).filter(|_| etcd.desired().has_own_ca(port))?;
        let title = format!("etcd {} CA", port.name());
        let life = lifetime(&tls.ca_lifetime, CA_MINUTES_MIN);
        let Some(stored) = stored else {
            // If the Secret was lost, members and clients still have certificates of the CA that it had.
            let names = self.observed.security.wanted.side(port).secrets()?;
            let former = self.secrets.find(&names.ca).map(|secret| secret.text(&names.ca_key));
            return Some(Authority::create(&title, former.unwrap_or_default(), None, now, life));
        };
        Some(match Rotation::of(etcd) {
            Some(Rotation::Issue(since)) if !stored.is_newer_than(since) => {
                Authority::create(&title, &stored.bundle(), Some(&stored), now, life)
            }
            Some(Rotation::Retire) => Ok(Authority { former: String::new(), ..stored.pruned(now) }),
            // A window that never opens must not let the CA expire.
            None if stored.is_due(now, life)
                && (self.observed.is_maintenance_time()
                    || stored.is_due(now.saturating_sub(life / 6).unwrap_or(now), life)) =>
            {
                Authority::create(&title, &stored.bundle(), Some(&stored), now, life)
            }
            _ => Ok(stored.pruned(now)),
        })
    }
}

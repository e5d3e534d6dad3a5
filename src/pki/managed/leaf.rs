//! Every replica's task: signs its own leaf certificate, and renews it in time.

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::access::{Access, Problem};
use super::authority::{Authority, Certificate, Leaf, two_thirds};
use super::hooks::{Hooks, KINDS};
use super::status::{Part, Status};
use crate::kubernetes::Backoff;
use crate::pki::Validity;

/// How often the replica checks the wall clock and the Secret.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// Signs this replica's leaf certificates.
pub struct Leaves<F> {
    access: Access,
    status: Arc<Status>,
    serve: F,
    /// Validity of the served certificate, and the CA that signed it.
    served: Option<(Validity, Certificate)>,
    /// Whether the configurations have been seen to trust that CA.
    trusted: bool,
}

/// What to do with the leaf certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Due {
    Keep,
    Renew,
    /// Renew it with another CA than before.
    Replace,
}

impl<F: FnMut(Leaf) + Send> Leaves<F> {
    /// Creates the signer. It calls `serve` with each new leaf certificate.
    pub fn new(access: Access, status: Arc<Status>, serve: F) -> Self {
        Self { access, status, serve, served: None, trusted: false }
    }

    /// Runs until `stop` is cancelled.
    pub async fn run(mut self, stop: CancellationToken) -> io::Result<()> {
        let mut backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(10));
        while let Some(result) = stop.run_until_cancelled(Box::pin(self.reconcile())).await {
            let wait = match &result {
                Err(_) if !self.trusted => backoff.failed(),
                _ => self.pause(),
            };
            let fault = result.unwrap_or_else(|problem| Some(problem.to_string()));
            self.status.set_fault(Part::Leaf, fault);
            stop.run_until_cancelled(sleep(wait)).await;
        }

        Ok(())
    }

    fn pause(&self) -> Duration {
        CHECK_INTERVAL.min(self.access.settings.leaf_life / 20).max(Duration::from_millis(100))
    }

    /// Checks the clock, the Secret and the configurations, and serves a new leaf certificate if one is due. Returns a
    /// problem that needs attention although this succeeded.
    async fn reconcile(&mut self) -> Result<Option<String>, Problem> {
        let now = SystemTime::now();
        let authorities = self.access.secret().await?.authorities;
        let Some(current) = authorities.current else {
            return Err(if authorities.next.is_some() { Problem::CaOnlyAnnounced } else { Problem::NoCa });
        };

        let hooks = self.access.both().await;
        let due = due(self.served.as_ref(), &current.certificate, now);
        if due != Due::Keep {
            self.sign(&current, due, hooks.as_ref().ok(), now)?;
        }

        let hooks = hooks?;
        self.check_trust(&current.certificate, &hooks)?;
        self.trusted = true;
        self.status.is_trusted();
        Ok(current.certificate.validity.has_not_begun(now).then(|| {
            "the CA begins in the future: this machine's clock is behind, or the one of who made it is ahead".to_owned()
        }))
    }

    fn sign(
        &mut self,
        current: &Authority,
        due: Due,
        hooks: Option<&[Option<Hooks>; 2]>,
        now: SystemTime,
    ) -> Result<(), Problem> {
        if current.certificate.validity.has_expired(now) {
            return Err(Problem::CaExpired);
        }

        let serves_valid = self.served.as_ref().is_some_and(|(validity, _)| !validity.has_expired(now));
        let distrusted = hooks.is_none_or(|hooks| distrusting(hooks, &current.certificate).is_some());
        if due == Due::Replace && serves_valid && distrusted {
            return Err(Problem::NewCaUntrusted);
        }

        let settings = &self.access.settings;
        let name = format!("{}.{}.svc", settings.service, settings.namespace);
        let leaf = current.sign(&name, now, settings.leaf_life)?;
        tracing::info!(%name, not_after = leaf.validity.not_after, "leaf signed");
        self.served = Some((leaf.validity, current.certificate.clone()));
        (self.serve)(leaf);
        self.status.metrics.leaves.inc();
        self.status.metrics.ca_not_after.set(current.certificate.validity.not_after);
        Ok(())
    }

    fn check_trust(&self, current: &Certificate, hooks: &[Option<Hooks>; 2]) -> Result<(), Problem> {
        let signer = self.served.as_ref().map_or(current, |(_, signer)| signer);
        match distrusting(hooks, signer) {
            None => Ok(()),
            Some(kind) => {
                Err(Problem::ReplicaUntrusted { kind, name: self.access.settings.configuration.clone() })
            }
        }
    }
}

/// Returns the kind of the first existing configuration that doesn't trust a CA.
fn distrusting(hooks: &[Option<Hooks>; 2], authority: &Certificate) -> Option<&'static str> {
    let found =
        KINDS.iter().zip(hooks).find(|(_, hooks)| hooks.as_ref().is_some_and(|h| !h.trust(authority)));
    found.map(|(kind, _)| kind.name)
}

fn due(served: Option<&(Validity, Certificate)>, current: &Certificate, now: SystemTime) -> Due {
    match served {
        None => Due::Renew,
        Some((_, signer)) if signer != current => Due::Replace,
        // After the clock was set back, the leaf certificate may not be valid yet.
        Some((validity, _)) if now >= two_thirds(*validity) || validity.has_not_begun(now) => Due::Renew,
        Some(_) => Due::Keep,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::managed::authority::at;

    #[test]
    fn leaf_is_due_at_two_thirds_or_with_new_ca() {
        let life = Duration::from_mins(150);
        let made = at(1_000_000);
        let ca = Authority::make(made, life * 9).unwrap();
        let other = Authority::make(made, life * 9).unwrap().certificate;
        let leaf = ca.sign("warden.shop.svc", made, life).unwrap();
        let served = (leaf.validity, ca.certificate.clone());

        assert_eq!(due(None, &ca.certificate, made), Due::Renew);
        for (second, expected) in
            [(0, Due::Keep), (5999, Due::Keep), (6000, Due::Renew), (99_999, Due::Renew)]
        {
            let now = made + Duration::from_secs(second);
            assert_eq!(due(Some(&served), &ca.certificate, now), expected, "{second}");
        }

        assert_eq!(due(Some(&served), &ca.certificate, made - Duration::from_secs(3601)), Due::Renew);
        assert_eq!(due(Some(&served), &other, made), Due::Replace);
    }
}

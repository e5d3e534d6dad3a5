//! Every replica's task: signs the replica's own leaf certificate, and renews the certificate in
//! time.

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::Settings;
use super::access::{Access, CaError};
use super::authority::{Certificate, Leaf, WebhookCa, renewal_time};
use super::hooks::{KINDS, WebhookConfiguration};
use super::status::{CaTask, Status};
use crate::base::kubernetes::Backoff;
use crate::base::pki::Validity;

/// How often the replica checks the wall clock and the Secret.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// Returns the time between two checks of a replica.
fn check_interval(settings: &Settings) -> Duration {
    CHECK_INTERVAL.min(settings.leaf_life / 20).max(Duration::from_millis(100))
}

/// Returns how long a replica needs to serve a leaf certificate of a new, trusted CA, even if one
/// check fails.
pub(super) fn switch_time(settings: &Settings) -> Duration {
    check_interval(settings) * 3
}

/// Signs this replica's leaf certificates.
pub struct Leaves<F> {
    access: Access,
    status: Arc<Status>,
    serve: F,
    /// Validity of the served certificate, and the CA that signed the certificate.
    served: Option<(Validity, Certificate)>,
    /// Whether the webhook configurations have ever been seen to trust this replica's CA.
    trusted: bool,
}

/// What to do with the leaf certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeafAction {
    Keep,
    Renew,
    /// Renew the leaf with another CA than before.
    Replace,
}

impl<F: FnMut(Leaf) + Send> Leaves<F> {
    /// Creates the signer, which calls `serve` with each new leaf certificate.
    pub fn new(access: Access, status: Arc<Status>, serve: F) -> Self {
        Self { access, status, serve, served: None, trusted: false }
    }

    /// Runs until `stop` is cancelled.
    pub async fn run(mut self, stop: CancellationToken) -> io::Result<()> {
        let mut backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(10));
        while let Some(result) = stop.run_until_cancelled(Box::pin(self.reconcile())).await {
            let wait = match &result {
                // The replica isn't ready before it is trusted, so it retries quickly until then.
                Err(_) if !self.trusted => backoff.failed(),
                _ => check_interval(&self.access.settings),
            };
            // The status shows a warning of a successful reconciliation as it shows an error.
            let error = result.unwrap_or_else(|error| Some(error.to_string()));
            self.status.set_error(CaTask::Leaf, error);
            stop.run_until_cancelled(sleep(wait)).await;
        }

        Ok(())
    }

    /// Checks the clock, the Secret and the configurations, and serves a new leaf certificate if
    /// one is due. `Ok(Some(_))` is a warning that this machine's clock is behind.
    async fn reconcile(&mut self) -> Result<Option<String>, CaError> {
        let authorities = self.access.read_secret().await?.authorities;
        let Some(current) = authorities.current else {
            return Err(if authorities.next.is_some() {
                CaError::CaOnlyAnnounced
            } else {
                CaError::NoCa
            });
        };

        let api_server_now = self.access.read_clock().await?;
        if current.certificate.validity.has_not_begun(api_server_now) {
            return Err(CaError::CaNotValidYet);
        }

        // The leaf must be valid by both clocks, so it begins by the earlier one.
        let now = api_server_now.min(SystemTime::now());
        // An error is returned only after signing, so that it can't keep a leaf from being renewed.
        let configurations = self.access.read_configurations().await;
        let action = decide_action(self.served.as_ref(), &current.certificate, now);
        if action != LeafAction::Keep {
            self.sign(&current, action, configurations.as_ref().ok(), now)?;
        }

        let configurations = configurations?;
        self.check_trust(&current.certificate, &configurations)?;
        self.trusted = true;
        self.status.mark_trusted();
        Ok(current.certificate.validity.has_not_begun(now).then(|| {
            "the CA begins in the future: this machine's clock is behind the API server's"
                .to_owned()
        }))
    }

    /// Signs and serves a new leaf certificate. `configurations` is `None` if they couldn't be
    /// read.
    fn sign(
        &mut self,
        current: &WebhookCa,
        action: LeafAction,
        configurations: Option<&[Option<WebhookConfiguration>; 2]>,
        now: SystemTime,
    ) -> Result<(), CaError> {
        if current.certificate.validity.has_expired(now) {
            return Err(CaError::CaExpired);
        }

        // A valid leaf isn't given up for one from a new CA that API servers may not trust yet.
        let serves_valid =
            self.served.as_ref().is_some_and(|(validity, _)| !validity.has_expired(now));
        let distrusted = configurations.is_none_or(|configurations| {
            find_distrusting(configurations, &current.certificate).is_some()
        });
        if action == LeafAction::Replace && serves_valid && distrusted {
            return Err(CaError::NewCaUntrusted);
        }

        let settings = &self.access.settings;
        let name = format!("{}.{}.svc", settings.service, settings.namespace);
        let leaf = current.sign(&name, now, settings.leaf_life)?;
        tracing::info!(%name, not_after = leaf.validity.not_after, "leaf signed");
        self.served = Some((leaf.validity, current.certificate.clone()));
        self.status.signers().set_own(&current.certificate, Instant::now());
        (self.serve)(leaf);
        self.status.metrics.leaves.inc();
        self.status.metrics.ca_not_after.set(current.certificate.validity.not_after);
        Ok(())
    }

    /// Checks that the configurations trust the CA of the served leaf, or `current` without a leaf.
    fn check_trust(
        &self,
        current: &Certificate,
        configurations: &[Option<WebhookConfiguration>; 2],
    ) -> Result<(), CaError> {
        let signer = self.served.as_ref().map_or(current, |(_, signer)| signer);
        match find_distrusting(configurations, signer) {
            None => Ok(()),
            Some(kind) => Err(CaError::ReplicaUntrusted {
                kind,
                name: self.access.settings.configuration.clone(),
            }),
        }
    }
}

/// Returns the kind of the first existing configuration that doesn't trust a CA.
fn find_distrusting(
    configurations: &[Option<WebhookConfiguration>; 2],
    authority: &Certificate,
) -> Option<&'static str> {
    let found = KINDS.iter().zip(configurations).find(|(_, configuration)| {
        configuration.as_ref().is_some_and(|it| !it.all_trust(authority))
    });
    found.map(|(kind, _)| kind.name)
}

fn decide_action(
    served: Option<&(Validity, Certificate)>,
    current: &Certificate,
    now: SystemTime,
) -> LeafAction {
    match served {
        None => LeafAction::Renew,
        Some((_, signer)) if signer != current => LeafAction::Replace,
        // After the clock was set back, the leaf certificate may not be valid yet.
        Some((validity, _)) if now >= renewal_time(*validity) || validity.has_not_begun(now) => {
            LeafAction::Renew
        }
        Some(_) => LeafAction::Keep,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::pki::managed::authority::from_unix_seconds;

    #[test]
    fn leaf_is_due_at_two_thirds_or_with_new_ca() {
        let life = Duration::from_mins(150);
        let made = from_unix_seconds(1_000_000);
        let ca = WebhookCa::make(made, life * 9).unwrap();
        let other = WebhookCa::make(made, life * 9).unwrap().certificate;
        let leaf = ca.sign("warden.shop.svc", made, life).unwrap();
        let served = (leaf.validity, ca.certificate.clone());

        assert_eq!(decide_action(None, &ca.certificate, made), LeafAction::Renew);
        for (second, expected) in [
            (0, LeafAction::Keep),
            (5999, LeafAction::Keep),
            (6000, LeafAction::Renew),
            (99_999, LeafAction::Renew),
        ] {
            let now = made + Duration::from_secs(second);
            assert_eq!(decide_action(Some(&served), &ca.certificate, now), expected, "{second}");
        }

        assert_eq!(
            decide_action(Some(&served), &ca.certificate, made - Duration::from_secs(3601)),
            LeafAction::Renew
        );
        assert_eq!(decide_action(Some(&served), &other, made), LeafAction::Replace);
    }
}

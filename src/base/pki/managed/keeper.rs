//! The task of the replica that holds the Lease: rotates the webhook's CA in its Secret, and keeps
//! `caBundle` up to date in both webhook configurations. It checks both in *rounds*.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::StreamExt;
use futures_util::stream::select;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::access::{Access, CaError};
use super::authority::{Certificate, WebhookCa};
use super::hooks::{ConfigurationKind, KINDS, WebhookConfiguration};
use super::leaf::switch_time;
use super::plan::{CaObservation, RotationStep};
use super::repair::RecentRepairs;
use super::secret::{CaSecret, StoredCas};
use super::status::{CaTask, Status};
use crate::base::kubernetes::Backoff;

/// How often the leader checks everything, even without a change.
const ROUND_INTERVAL: Duration = Duration::from_secs(10);

/// Keeps the CA and the CA bundles up to date while this replica is the leader.
#[derive(Clone)]
pub struct Keeper {
    access: Access,
    status: Arc<Status>,
}

/// State that is kept between rounds. A new leader starts with the default. The arrays have an
/// element for each configuration, in the order of [`KINDS`].
#[derive(Default)]
struct LeaderTerm {
    /// The next CA, and since when both configurations have been seen to trust it.
    trusted_next: Option<(Certificate, Instant)>,
    /// When a bundle was restored after another client had overwritten it.
    repairs: [RecentRepairs; 2],
    /// The fingerprints of the last applied bundles.
    applied: [Option<Vec<u8>>; 2],
    /// When the next delayed repair is due. Repairs are delayed if a client keeps overwriting a
    /// bundle.
    due: Option<Instant>,
}

/// When the next round follows a successful round.
enum NextRound {
    /// The Secret was written, which may allow a further step.
    AtOnce,
    AfterPause,
}

impl Keeper {
    /// Creates a keeper, which does nothing before [`Self::run`].
    pub fn new(access: Access, status: Arc<Status>) -> Self {
        Self { access, status }
    }

    /// Runs until `over` is cancelled, because this replica is no longer the leader.
    pub async fn run(self, over: CancellationToken) {
        let [validating, mutating] =
            KINDS.map(|kind| self.access.watch_configuration(kind).boxed());
        let mut changes = pin!(select(validating, mutating));
        let mut term = LeaderTerm::default();
        let mut backoff = Backoff::new(Duration::from_secs(1), ROUND_INTERVAL);
        let mut wait = Duration::ZERO;
        loop {
            tokio::select! {
                biased;
                () = over.cancelled() => break,
                Some(change) = changes.next() => {
                    self.status.set_error(
                        CaTask::Watch,
                        change.as_ref().err().map(ToString::to_string)
                    );
                    if change.is_err() {
                        continue;
                    }
                }
                () = sleep(wait) => {}
            }

            let round = tokio::select! {
                biased;
                () = over.cancelled() => break,
                round = self.round(&mut term) => round,
            };
            wait = self.wait_after(&round, &term, &mut backoff);
            self.status.set_error(CaTask::Keeper, round.err().map(|error| error.to_string()));
        }

        // Another replica is responsible now.
        self.status.set_error(CaTask::Keeper, None);
        self.status.set_error(CaTask::Watch, None);
    }

    fn wait_after(
        &self,
        round: &Result<NextRound, CaError>,
        term: &LeaderTerm,
        backoff: &mut Backoff,
    ) -> Duration {
        let Ok(next) = round else {
            // A round that delays a repair returns an error too. The next round then waits for the
            // repair, and not for the backoff.
            return term
                .until_due()
                .map_or_else(|| backoff.failed(), |due| due.min(ROUND_INTERVAL));
        };
        backoff.succeeded();
        match next {
            NextRound::AtOnce => Duration::ZERO,
            NextRound::AfterPause => self.pause(term),
        }
    }

    fn pause(&self, term: &LeaderTerm) -> Duration {
        // Rounds must be frequent compared with the settle time and the CA's lifetime. That
        // shortens the pause in tests, where both are seconds.
        let settings = &self.access.settings;
        let for_settling =
            if settings.settle.is_zero() { ROUND_INTERVAL } else { settings.settle / 4 };
        let usual = ROUND_INTERVAL
            .min(for_settling)
            .min(settings.ca_life / 60)
            .max(Duration::from_millis(100));
        term.until_due().map_or(usual, |due| due.min(usual))
    }

    /// Takes the next step of a rotation if one is due, and otherwise updates the CA bundles.
    async fn round(&self, term: &mut LeaderTerm) -> Result<NextRound, CaError> {
        let mut configurations = self.access.read_configurations().await?;
        let CaSecret { authorities, metadata } = self.access.read_secret().await?;
        if let Some(current) = &authorities.current {
            self.status.signers().note(&current.certificate, Instant::now());
        }

        let now = self.access.read_clock().await?;
        let step = self.plan_step(&authorities, &configurations, term, now);
        if self.take_step(step, &authorities, metadata, now).await? {
            return Ok(NextRound::AtOnce);
        }

        let bundle = authorities.bundle(&self.cas_in_use());
        // The term is updated even if a repair has failed.
        let kept = self.keep_bundles(&bundle, &mut configurations, term).await;
        term.update(authorities.next.as_ref(), &configurations);
        kept?;

        match KINDS.iter().zip(&configurations).find(|(_, found)| found.is_none()) {
            None => Ok(NextRound::AfterPause),
            Some((kind, _)) => Err(CaError::NoConfiguration {
                kind: kind.name,
                name: self.access.settings.configuration.clone(),
            }),
        }
    }

    /// Returns the CAs whose leaf certificates a replica may still serve, even if the Secret no
    /// longer has them.
    fn cas_in_use(&self) -> Vec<Certificate> {
        self.status.signers().in_use(Instant::now(), switch_time(&self.access.settings))
    }

    fn plan_step(
        &self,
        authorities: &StoredCas,
        configurations: &[Option<WebhookConfiguration>; 2],
        term: &LeaderTerm,
        now: SystemTime,
    ) -> RotationStep {
        let trusted: Vec<_> =
            configurations.iter().flatten().flat_map(WebhookConfiguration::trusted).collect();
        let since = authorities.next.as_ref().and_then(|next| term.trusted_since(next));
        let settled = since.is_some_and(|since| since.elapsed() >= self.access.settings.settle);
        CaObservation { authorities, trusted: &trusted, settled, now }.step()
    }

    /// Writes the result of a step to the Secret. Returns whether the Secret has changed.
    async fn take_step(
        &self,
        step: RotationStep,
        authorities: &StoredCas,
        metadata: Option<ObjectMeta>,
        now: SystemTime,
    ) -> Result<bool, CaError> {
        let life = self.access.settings.ca_life;
        let message = match &step {
            RotationStep::Keep => return Ok(false),
            RotationStep::Begin => "a CA was made, and signs",
            RotationStep::Announce(_) => {
                "a new CA was made: it is announced in the webhook configurations, and signs later"
            }
            RotationStep::Promote => "the new CA signs from now on",
            RotationStep::Forget(_) => "a former CA is not valid, and is trusted no more",
        };

        let promotes = step == RotationStep::Promote;
        let Some(written) = step.applied(authorities, || WebhookCa::make(now, life))? else {
            return Ok(false);
        };

        self.access.write_secret(&written, metadata).await?;
        self.status.metrics.rotations.inc_by(u64::from(promotes));
        tracing::info!(secret = %self.access.settings.secret, "{message}");
        Ok(true)
    }

    /// Repairs the bundles that differ. An error for one configuration doesn't prevent the repair
    /// of the other.
    async fn keep_bundles(
        &self,
        bundle: &str,
        configurations: &mut [Option<WebhookConfiguration>; 2],
        term: &mut LeaderTerm,
    ) -> Result<(), CaError> {
        term.due = None;
        let mut kept = Ok(());
        for (index, kind) in KINDS.into_iter().enumerate() {
            let Some(found) = configurations.get_mut(index).and_then(Option::as_mut) else {
                continue;
            };
            if !found.all_have_bundle(bundle) {
                let repaired = self.repair(index, kind, bundle, found, term).await;
                kept = kept.and(repaired);
            }
        }

        kept
    }

    /// Applies the bundle to one configuration, and replaces `found` by the result. `index` is the
    /// position of `kind` in [`KINDS`].
    async fn repair(
        &self,
        index: usize,
        kind: ConfigurationKind,
        bundle: &str,
        found: &mut WebhookConfiguration,
        term: &mut LeaderTerm,
    ) -> Result<(), CaError> {
        let Some(repairs) = term.repairs.get_mut(index) else { return Ok(()) };
        let Some(applied) = term.applied.get_mut(index) else { return Ok(()) };

        let now = Instant::now();
        // If the configuration is as this leader left it, only the wanted bundle has changed.
        let overwritten = applied.as_ref().is_some_and(|applied| *applied != found.fingerprint());
        if overwritten && repairs.due(now) > now {
            let due = repairs.due(now);
            term.due = Some(term.due.map_or(due, |other| other.min(due)));
            return Err(CaError::BundleConflict {
                kind: kind.name,
                name: self.access.settings.configuration.clone(),
                writer: describe_writer(found),
            });
        }

        let after = self.access.apply_bundle(kind, found, bundle).await?;
        if overwritten {
            self.status.metrics.repairs.inc();
            let is_repeated = repairs.repaired(now);
            let note = self.describe_overwrite(kind, found, is_repeated);
            tracing::warn!("{note}");
            self.access.publish_event(kind, &found.uid, note).await;
        } else {
            tracing::info!(kind = kind.name, name = %self.access.settings.configuration, "CA bundle applied");
        }

        *applied = Some(after.fingerprint());
        *found = after;
        Ok(())
    }

    fn describe_overwrite(
        &self,
        kind: ConfigurationKind,
        found: &WebhookConfiguration,
        is_repeated: bool,
    ) -> String {
        let often = if is_repeated {
            ", again and again: the next repairs are made later and later"
        } else {
            ""
        };
        let name = &self.access.settings.configuration;
        format!(
            "clientConfig.caBundle of {} {name:?} was overwritten by {} and restored{often}; that \
             client must leave the field alone",
            kind.name,
            describe_writer(found)
        )
    }
}

/// Names the client that has overwritten a CA bundle.
fn describe_writer(found: &WebhookConfiguration) -> String {
    found.writer().unwrap_or_else(|| "a client that removed it".to_owned())
}

impl LeaderTerm {
    /// Returns how long until a delayed repair is due. Returns `None` if no repair is delayed, or
    /// if the repair is overdue.
    fn until_due(&self) -> Option<Duration> {
        self.due?.checked_duration_since(Instant::now()).filter(|wait| !wait.is_zero())
    }

    /// Returns since when both configurations have been seen to trust this CA as the next one.
    fn trusted_since(&self, next: &WebhookCa) -> Option<Instant> {
        let (trusted, since) = self.trusted_next.as_ref()?;
        (*trusted == next.certificate).then_some(*since)
    }

    /// Updates since when the next CA has been trusted. Ignores configurations that don't exist.
    fn update(
        &mut self,
        next: Option<&WebhookCa>,
        configurations: &[Option<WebhookConfiguration>; 2],
    ) {
        let trusted = next.filter(|next| {
            configurations.iter().flatten().all(|found| found.all_trust(&next.certificate))
        });
        self.trusted_next = trusted.map(|next| {
            (next.certificate.clone(), self.trusted_since(next).unwrap_or_else(Instant::now))
        });

        // If the configuration is created again, the missing bundle must not be reported as
        // overwritten.
        for (applied, found) in self.applied.iter_mut().zip(configurations) {
            if found.is_none() {
                *applied = None;
            }
        }
    }
}

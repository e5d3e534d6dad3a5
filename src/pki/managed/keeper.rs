//! The leader's task: keeps the Secret and the CA bundles up to date.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::StreamExt;
use futures_util::stream::select;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::access::{Access, Problem};
use super::authority::Authority;
use super::hooks::{Hooks, KINDS, Kind};
use super::plan::{Sight, Step};
use super::repair::Repairs;
use super::secret::{Authorities, Found};
use super::status::{Part, Status};
use crate::kubernetes::Backoff;

/// How often the leader checks everything, even without a change.
const ROUND: Duration = Duration::from_secs(10);

/// Keeps the CA and the CA bundles up to date while this replica is the leader.
#[derive(Clone)]
pub struct Keeper {
    access: Access,
    status: Arc<Status>,
}

/// State that is kept between rounds. A new leader starts without it.
#[derive(Default)]
struct Term {
    /// Since when both configurations have been seen to trust the next CA.
    trusted_since: Option<Instant>,
    repairs: [Repairs; 2],
    /// The bundles as they were last applied.
    applied: [Option<Vec<u8>>; 2],
    /// When a delayed repair is due.
    due: Option<Instant>,
}

impl Keeper {
    /// Creates a keeper. It does nothing before [`Self::run`].
    pub fn new(access: Access, status: Arc<Status>) -> Self {
        Self { access, status }
    }

    /// Runs until `over` is cancelled, because this replica is no longer the leader.
    pub async fn run(self, over: CancellationToken) {
        let [validating, mutating] = KINDS.map(|kind| self.access.changes(kind).boxed());
        let mut changes = pin!(select(validating, mutating));
        let (mut term, mut backoff) = (Term::default(), Backoff::new(Duration::from_secs(1), ROUND));
        let mut wait = Duration::ZERO;
        loop {
            tokio::select! {
                biased;
                () = over.cancelled() => break,
                Some(change) = changes.next() => {
                    self.status.set_fault(Part::Watch, change.as_ref().err().map(ToString::to_string));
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
            self.status.set_fault(Part::Keeper, round.err().map(|problem| problem.to_string()));
        }

        // Another replica is responsible now.
        self.status.set_fault(Part::Keeper, None);
        self.status.set_fault(Part::Watch, None);
    }

    fn wait_after(&self, round: &Result<bool, Problem>, term: &Term, backoff: &mut Backoff) -> Duration {
        let Ok(has_more) = round else {
            // A delayed repair isn't a failure, so the back-off must not delay it further.
            return term.until_due().map_or_else(|| backoff.failed(), |due| due.min(ROUND));
        };
        backoff.succeeded();
        if *has_more { Duration::ZERO } else { self.pause(term) }
    }

    fn pause(&self, term: &Term) -> Duration {
        // Tests use lifetimes of seconds, which must be kept, too.
        let settings = &self.access.settings;
        let settle = if settings.settle.is_zero() { ROUND } else { settings.settle / 4 };
        let usual = ROUND.min(settle).min(settings.ca_life / 60).max(Duration::from_millis(100));
        term.until_due().map_or(usual, |due| due.min(usual))
    }

    /// Checks everything, and takes at most one step. Returns whether to check again at once,
    /// because there may be a next step.
    async fn round(&self, term: &mut Term) -> Result<bool, Problem> {
        let mut hooks = self.access.both().await?;
        let Found { authorities, metadata } = self.access.secret().await?;
        let step = self.step(&authorities, &hooks, term);
        if self.write(step, &authorities, metadata).await? {
            return Ok(true);
        }

        let kept = self.keep_bundles(&authorities.bundle(), &mut hooks, term).await;
        term.update(authorities.next.as_ref(), &hooks);
        kept?;
        match KINDS.iter().zip(&hooks).find(|(_, hooks)| hooks.is_none()) {
            None => Ok(false),
            Some((kind, _)) => Err(Problem::NoConfiguration {
                kind: kind.name,
                name: self.access.settings.configuration.clone(),
            }),
        }
    }

    fn step(&self, authorities: &Authorities, hooks: &[Option<Hooks>; 2], term: &Term) -> Step {
        let trusted: Vec<_> = hooks.iter().flatten().flat_map(Hooks::trusted).collect();
        let settled = term.trusted_since.is_some_and(|since| since.elapsed() >= self.access.settings.settle);
        Sight { authorities, trusted: &trusted, settled, now: SystemTime::now() }.step()
    }

    async fn write(
        &self,
        step: Step,
        authorities: &Authorities,
        metadata: Option<ObjectMeta>,
    ) -> Result<bool, Problem> {
        let life = self.access.settings.ca_life;
        let event = match &step {
            Step::Keep => return Ok(false),
            Step::Begin => "a CA was made, and signs",
            Step::Announce(_) => {
                "a new CA was made: it is announced in the webhook configurations, and signs later"
            }
            Step::Promote => "the new CA signs from now on",
            Step::Forget(_) => "a CA has expired, and is trusted no more",
        };

        let promotes = step == Step::Promote;
        let Some(written) = step.applied(authorities, || Authority::make(SystemTime::now(), life))? else {
            return Ok(false);
        };

        self.access.write(&written, metadata).await?;
        self.status.metrics.rotations.inc_by(u64::from(promotes));
        tracing::info!(secret = %self.access.settings.secret, "{event}");
        Ok(true)
    }

    /// Repairs the bundles that differ. An error for one configuration doesn't prevent the repair of the other.
    async fn keep_bundles(
        &self,
        bundle: &str,
        hooks: &mut [Option<Hooks>; 2],
        term: &mut Term,
    ) -> Result<(), Problem> {
        term.due = None;
        let mut kept = Ok(());
        for (index, kind) in KINDS.into_iter().enumerate() {
            let Some(found) = hooks.get_mut(index).and_then(Option::as_mut) else { continue };
            if !found.have(bundle) {
                let repaired = self.repair(index, kind, bundle, found, term).await;
                kept = kept.and(repaired);
            }
        }

        kept
    }

    async fn repair(
        &self,
        index: usize,
        kind: Kind,
        bundle: &str,
        found: &mut Hooks,
        term: &mut Term,
    ) -> Result<(), Problem> {
        let (Some(repairs), Some(applied)) = (term.repairs.get_mut(index), term.applied.get_mut(index))
        else {
            return Ok(());
        };

        let now = Instant::now();
        let overwritten = applied.as_ref().is_some_and(|applied| *applied != found.fingerprint());
        if overwritten && repairs.due(now) > now {
            let due = repairs.due(now);
            term.due = Some(term.due.map_or(due, |other| other.min(due)));
            return Err(Problem::BundleConflict {
                kind: kind.name,
                name: self.access.settings.configuration.clone(),
                writer: describe_writer(found),
            });
        }

        let after = self.access.apply(kind, found, bundle).await?;
        if overwritten {
            self.status.metrics.repairs.inc();
            let repeat = repairs.repaired(now);
            let note = self.describe_overwrite(kind, found, repeat);
            tracing::warn!("{note}");
            self.access.tell(kind, &found.uid, note).await;
        } else {
            tracing::info!(kind = kind.name, name = %self.access.settings.configuration, "CA bundle applied");
        }

        *applied = Some(after.fingerprint());
        *found = after;
        Ok(())
    }

    fn describe_overwrite(&self, kind: Kind, found: &Hooks, repeat: bool) -> String {
        let often = if repeat { ", again and again: the next repairs are made later and later" } else { "" };
        let name = &self.access.settings.configuration;
        format!(
            "clientConfig.caBundle of {} {name:?} was overwritten by {} and restored{often}; that client must leave \
             the field alone",
            kind.name,
            describe_writer(found)
        )
    }
}

/// Names the client that has overwritten a CA bundle.
fn describe_writer(hooks: &Hooks) -> String {
    hooks.writer().unwrap_or_else(|| "somebody who removed it".to_owned())
}

impl Term {
    /// Returns how long until a delayed repair is due. Returns `None` if there is none, or if it is overdue.
    fn until_due(&self) -> Option<Duration> {
        self.due?.checked_duration_since(Instant::now()).filter(|wait| !wait.is_zero())
    }

    /// Updates since when the next CA has been trusted. Ignores configurations that don't exist.
    fn update(&mut self, next: Option<&Authority>, hooks: &[Option<Hooks>; 2]) {
        let trusted =
            next.is_some_and(|next| hooks.iter().flatten().all(|hooks| hooks.trust(&next.certificate)));
        self.trusted_since = trusted.then(|| self.trusted_since.unwrap_or_else(Instant::now));

        // If the configuration is created again, its missing bundle must not be reported as overwritten.
        for (applied, hooks) in self.applied.iter_mut().zip(hooks) {
            if hooks.is_none() {
                *applied = None;
            }
        }
    }
}

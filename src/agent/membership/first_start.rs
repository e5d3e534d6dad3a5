//! First starts of etcd, which has no WAL yet: to bootstrap a new cluster with the controller's
//! permit, or as a member that was added to an existing cluster.
//!
//! The *record* is the agent's file on the volume. The *report* is the pod's annotation that the
//! controller reads.

use std::io;

use tokio_util::sync::CancellationToken;

use crate::base::member::{BootstrapPermit, WaitReason};

use crate::agent::decide::Blocker;
use crate::agent::decide::facts::{Data, Facts};
use crate::agent::membership::restore::RecoveryState;
use crate::agent::membership::{preflight, reach};
use crate::agent::process::settings::{StartMode, initial_cluster};
pub(crate) use crate::agent::state::FirstStart;
use crate::agent::state::{AfterStep, Agent, Observation};
use crate::agent::volume::record::MembershipState;

/// Number of first starts that leave no WAL, after which a joining member gives up its entry in the
/// member list.
const FIRST_STARTS_MAX: u32 = 5;

impl FirstStart {
    /// Whether to try the first start again: etcd has left no WAL, the member is still a learner
    /// and isn't asked to leave, and tries are left. Fails while there is no member list.
    pub(crate) fn is_repeated(self, facts: &Facts) -> Result<bool, Blocker> {
        let removal_requested =
            facts.controller_view().is_some_and(|view| view.removal_request.is_some());
        if !matches!(facts.data, Data::WithoutLog | Data::None) || removal_requested {
            return Ok(false);
        }

        let live = facts
            .cluster
            .as_ref()
            .map_err(|error| Blocker::new(error.why, error.message.clone()))?;
        Ok(self.tries < FIRST_STARTS_MAX && live.is_learner(self.id))
    }
}

impl Agent {
    /// Bootstraps the cluster with a permit. A step that fails or gets no answer is repeated. The
    /// volume's record shows that this member is using the permit. The pod's report shows the
    /// controller that the permit is used up.
    pub(crate) async fn bootstrap(
        &mut self,
        facts: &Facts,
        permit: BootstrapPermit,
        shutdown: &CancellationToken,
    ) -> io::Result<AfterStep> {
        // Whatever can be checked is checked before the permit is used up.
        let Ok(binary) = &self.context.binary else { return Ok(self.no_binary()) };
        if let Some(blocker) = preflight::check_own_release(binary.release) {
            return Ok(blocker.into());
        }

        // A permit may name a backup, which is restored into a separate directory first.
        let recovered = if let Some(request) = &permit.restore {
            match self.recover(facts, &permit, request, shutdown).await? {
                RecoveryState::Ready(recovered) => Some(recovered),
                RecoveryState::NotYet(next) => return Ok(next),
            }
        } else {
            // Delete what a restore for an earlier permit has left.
            self.context.volume.end_recovery()?;
            None
        };

        let record =
            facts.next_record(MembershipState::Bootstrapping { token: permit.token.clone() });
        self.context.volume.record().write(&record)?;
        if let Err(blocker) = self.mark_permit_used(&permit).await {
            return Ok(blocker.into());
        }
        if let Some(recovered) = recovered {
            // From now on, the volume has a member's data, and the next decision is an ordinary
            // start.
            self.context.volume.adopt(&recovered)?;
            return Ok(AfterStep::Now);
        }

        let BootstrapPermit { token, initial_cluster, restore: _ } = permit;
        self.run_etcd(facts, record, &StartMode::New { token, initial_cluster }, shutdown).await
    }

    /// Marks the permit as used, unless the report does so already. The mark counts only once the
    /// API server has confirmed the write.
    async fn mark_permit_used(&mut self, permit: &BootstrapPermit) -> Result<(), Blocker> {
        let pod = self.context.api.own_pod().await?;
        if pod.permit() != Some(permit) {
            return Err(Blocker::new(
                WaitReason::AwaitingBootstrap,
                "the controller took its permit back before it was used",
            ));
        }
        if pod.last_report().and_then(|report| report.used_permit.as_ref()) == Some(&permit.token) {
            return Ok(());
        }

        Ok(self.reporter()?.take(&pod, &permit.token).await?)
    }

    /// Starts etcd for a learner that was just added.
    pub(crate) async fn start_learner(
        &mut self,
        facts: &Facts,
        first: FirstStart,
        shutdown: &CancellationToken,
    ) -> io::Result<AfterStep> {
        let FirstStart { id, tries } = first;
        let Some(live) = facts.live() else { return Ok(AfterStep::Now) };
        if let Some(blocker) = reach::lags_behind_add(&self.context.mounted, live, id).await {
            return Ok(blocker.into());
        }

        let begin = StartMode::Existing {
            initial_cluster: initial_cluster((id, &facts.name()), &live.members),
        };
        let record = facts.next_record(MembershipState::Running { id, cluster: live.cluster });

        // Store the report with the new member id before etcd starts. If the volume is lost a
        // moment later, only the report shows that the listed member is this pod's.
        if let Err(blocker) = self.confirm_report().await {
            self.first_start = Some(first);
            return Ok(blocker.into());
        }

        self.first_start = Some(FirstStart { id, tries: tries + 1 });
        self.run_etcd(facts, record, &begin, shutdown).await
    }

    /// Starts etcd once more after an exit that left no WAL. As long as this agent runs, that is
    /// still the first start. Returns `None` if there is no start to repeat, so that the decision
    /// table decides.
    pub(crate) async fn start_once_more(
        &mut self,
        observation: &Observation,
        shutdown: &CancellationToken,
    ) -> io::Result<Option<AfterStep>> {
        let Some(first) = self.first_start.take() else { return Ok(None) };
        match first.is_repeated(&observation.facts) {
            Ok(true) => self.start_learner(&observation.facts, first, shutdown).await.map(Some),
            Ok(false) => Ok(None),
            Err(blocker) => {
                // Keep the start pending until a member list arrives.
                self.first_start = Some(first);
                Ok(Some(blocker.into()))
            }
        }
    }
}

//! The controller in the model. It runs the product's own reconciliation, with watches that lag and
//! writes that fail.
//!
//! A late controller's stale writes to pods or to the Etcd's status fail. The leader soon corrects
//! its other stale writes.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use serde_json::Value;

use super::kubernetes::Kubernetes;
use super::namespace::check_limit;
use super::obstacles::Obstacle;
use super::pod::ETCD;
use super::run::pause;
use super::world::{Shared, World};
use crate::base::member::{Config, WaitReason};
use crate::controller::change::takeover::needs_inventory;
use crate::controller::decide::{Reconciled, decide};
use crate::controller::observe::LiveObject;
use crate::controller::observe::quota::{Trial, TrialError};
use crate::controller::observe::{Inputs, RelatedEtcd, connected};
use crate::controller::plan::Write;
use crate::controller::reconcile::{Again, Environment, Memory, ReadFrom, WriteError, reconcile};
use crate::controller::render::{Installation, Platform};
use crate::controller::status::EtcdEvent;
use crate::controller::status::stall::StalledCondition;
use crate::controller::sync_error::SyncError;
use crate::controller::{Etcd, Kind, OpsTask, ReportState};
use crate::etcd::OwnedStatus;

/// Whether a controller is taking a voter away. It does so for one Etcd at a time.
pub(super) type Disruption = Rc<Cell<bool>>;

struct Controller {
    world: Shared,
    site: usize,
    disruption: Disruption,
    /// What the watches have delivered last, for all Etcds.
    known: Vec<Kubernetes>,
    /// What the last decision shows in the condition `Stalled`.
    stalled_condition: Option<StalledCondition>,
}

/// The lock of a controller. Dropping it releases the lock, however the work ends.
struct Alone(Disruption);

impl Drop for Alone {
    fn drop(&mut self) {
        self.0.set(false);
    }
}

/// Reconciles one Etcd until its task is dropped.
pub(super) async fn run(world: Shared, site: usize, disruption: Disruption) {
    const BACKOFF: Duration = Duration::from_secs(5);

    let known = world.borrow().sites.clone();
    let (mut controller, mut memory) =
        (Controller { world, site, disruption, known, stalled_condition: None }, Memory::default());
    let (mut seen, mut due) = (0, Duration::ZERO);
    loop {
        pause().await;
        if controller.world.borrow_mut().choices.choose(2) == 0 {
            controller.refresh();
        }

        let version = controller.known.iter().map(Kubernetes::version).sum::<u64>();
        if seen == version && controller.world.borrow().now < due {
            continue;
        }

        let wait = match reconcile(&mut controller, &mut memory).await {
            Ok(Again::After(wait)) => wait,
            Ok(Again::WithBackoff(_) | Again::Never) | Err(()) => BACKOFF,
        };
        (seen, due) = (version, controller.world.borrow().now + wait);
    }
}

impl Controller {
    fn own(&self) -> &Kubernetes {
        &self.known[self.site]
    }

    fn refresh(&mut self) {
        let world = self.world.borrow();
        if self
            .known
            .iter()
            .map(Kubernetes::version)
            .ne(world.sites.iter().map(Kubernetes::version))
        {
            self.known.clone_from(&world.sites);
        }
        if world.lacks("cluster_record") {
            self.known[self.site].forget_cluster();
        }
    }

    /// Takes all other Etcds in this Kubernetes cluster for candidates, as if they had the same
    /// cluster id and source.
    fn related_etcds(&self, world: &World) -> Vec<RelatedEtcd> {
        let others =
            self.known.iter().filter(|other| other.place == self.own().place && !other.is_gone);
        let others = others.filter(|other| other.etcd.key() != self.own().etcd.key());
        let related_etcd = |other: &Kubernetes| {
            let config = other.text(&Config::name(&other.etcd.name), Config::KEY);
            let (config, pods) =
                (config.and_then(|text| Config::read(text).ok()), other.read_pods());
            let budget = other
                .object(Kind::PodDisruptionBudget, &other.etcd.name)
                .and_then(LiveObject::as_budget);

            RelatedEtcd::new(
                &other.etcd,
                config.as_ref(),
                &pods,
                budget.filter(|_| !world.lacks("neighbours")),
                other
                    .object(Kind::StatefulSet, &other.etcd.name)
                    .filter(|_| !world.lacks("other_sets")),
            )
        };
        connected(&self.own().etcd, &self.own().read_pods(), others.map(related_etcd).collect())
    }

    fn inputs(&self, world: &World) -> Inputs {
        let own = self.own();
        let reconnect_time = Duration::from_secs(if world.upkeep.has_clients { 6 } else { 0 });
        let mut inputs = Inputs {
            etcd: own.etcd.clone(),
            installation: Installation {
                etcd_image: Some(ETCD.to_owned()),
                agent_image: world.agent_image(),
                platform: Platform { reconnect_time, ..Platform::default() },
                ..Installation::default()
            },
            objects: own.objects.to_vec(),
            pods: own.read_pods(),
            claims: own.read_claims(),
            last_reports: own.last_reports.iter().map(|(pod, seen)| (pod.clone(), *seen)).collect(),
            is_namespace_terminating: own.is_namespace_terminating,
            related_etcds: self.related_etcds(world),
            source_sets: world.source_sets(&own.etcd),
            secrets: Some(own.secrets.to_vec()),
            certificates: own.certificates.clone(),
            verification: own.job.clone(),
            upgrade_waits: world
                .has(Obstacle::UpgradeQueue)
                .then(|| "other Etcds come first".to_owned()),
            quotas: own.read_quotas(),
            inventory: needs_inventory(&own.etcd).then(|| own.inventory()),
            now: world.time(),
            ..Inputs::default()
        };

        if (inputs.inventory.is_some() || world.lacks("orphans")) && inputs.stateful_set().is_none()
        {
            inputs.pods.clear();
        }

        let read = |task: &Value| OpsTask::read(&serde_json::from_value(task.clone()).unwrap());
        inputs.tasks =
            (!world.has(Obstacle::NoTaskDefinition)).then(|| own.tasks.iter().map(read).collect());
        withhold(&mut inputs, world);
        inputs
    }
}

/// Takes from the inputs what a disabled guard needs.
fn withhold(inputs: &mut Inputs, world: &World) {
    let forgets_others =
        world.lacks("other_voters") && inputs.tasks.iter().flatten().next().is_some();
    if forgets_others {
        let status = &mut inputs.etcd.status;
        status.other_voters.clear();
        status.bootstrap_with_existing_cluster.iter_mut().for_each(|source| source.members.clear());
    }

    for pod in &mut inputs.pods {
        pod.task_requested.take_if(|_| world.lacks("open_requests"));
        if let ReportState::Current(report) = &mut pod.report_state {
            report.waiting.take_if(|waiting| {
                world.lacks("remedy")
                    && matches!(waiting.why, WaitReason::Unhealthy | WaitReason::Space)
            });
            report
                .members
                .retain(|member| !forgets_others || member.name.starts_with(&inputs.etcd.name));
        }
    }
}

impl Environment for Controller {
    type Error = ();
    type Lock = Alone;

    async fn read(&mut self, from: ReadFrom) -> Result<Option<Inputs>, ()> {
        if from == ReadFrom::ApiServer && !self.world.borrow().lacks("fresh_read") {
            pause().await;
            self.refresh();
        }
        Ok((!self.own().is_gone).then(|| self.inputs(&self.world.borrow())))
    }

    fn decide(&mut self, inputs: Inputs) -> Reconciled {
        let outcome = decide(inputs.clone());
        if let Some(StalledCondition { stall, .. }) = &outcome.stalled_condition {
            super::advice::assert_commands_accepted(&inputs, &outcome.status, stall);
        }
        self.stalled_condition.clone_from(&outcome.stalled_condition);

        self.world.borrow_mut().seen.extend(
            outcome.progress.iter().map(|(mechanism, _)| format!("mechanism {mechanism:?}")),
        );
        outcome
    }

    async fn try_pod(&mut self, pod: &Value) -> Trial {
        check_limit(pod)
            .map_err(TrialError::RequestFailed)
            .map(|()| self.world.borrow().sites[self.site].dry_run(pod))
    }

    async fn lock(&mut self) -> Alone {
        while self.disruption.replace(true) {
            pause().await;
        }
        Alone(Rc::clone(&self.disruption))
    }

    async fn write_status(
        &mut self,
        etcd: &Etcd,
        status: &OwnedStatus,
    ) -> Result<Option<SyncError>, ()> {
        pause().await;
        let world = &mut *self.world.borrow_mut();
        let (answer, is_checked) = (world.choices.choose(3), !world.lacks("preconditions"));
        let site = &mut world.sites[self.site];
        if is_checked && site.etcd.resource_version != etcd.resource_version || answer == 2 {
            return Err(());
        }

        site.etcd.resource_version = site.next().to_string();
        site.etcd.status = status.clone();
        if answer == 1 { Err(()) } else { Ok(None) }
    }

    /// Is called once the status is stored.
    async fn publish(&mut self, etcd: &Etcd, _: &[EtcdEvent]) {
        let world = &mut *self.world.borrow_mut();
        let site = &mut world.sites[self.site];
        let stall =
            self.stalled_condition.as_ref().map(|stalled_condition| &stalled_condition.stall);
        let is_new = site.stall() != stall && site.etcd.generation == etcd.generation;
        site.followed.take_if(|followed| Some(&*followed) != stall);
        site.stalled_condition.clone_from(&self.stalled_condition);

        if is_new && let Some(stall) = stall {
            world.check_edits_admitted(self.site, stall);
        }
    }

    async fn write(&mut self, etcd: &Etcd, write: &Write) -> Result<Option<Value>, WriteError> {
        pause().await;
        self.world.borrow_mut().admit(write)?;
        self.world.borrow_mut().hinder_write(self.site, write)?;
        let conflict = || WriteError::Conflict("the object has been modified".to_owned());
        self.world.borrow_mut().take(self.site, etcd, write).ok_or_else(conflict)?;
        if matches!(write, Write::DeleteClaim { .. } | Write::OrphanPods { .. }) {
            pause().await;
            self.world.borrow_mut().admit(write)?;
            self.world.borrow_mut().complete(self.site, write);
        }

        let site = &self.world.borrow().sites[self.site];
        let is_mutated =
            site.has_cost_policy && matches!(write, Write::Apply { kind: Kind::StatefulSet, .. });
        Ok(if is_mutated { site.stateful_set().cloned() } else { None })
    }
}

//! What is to be done about an Etcd, by what is observed: which steps, and who waits for what.
//!
//! | file | what is in it |
//! |---|---|
//! | `step` | one write, as a value |
//! | `objects` | which objects have to be applied |
//! | `bootstrap` | who may form a cluster, and when |
//! | `record` | which cluster is recorded as the Etcd's |
//! | `gate`, `proposal` | which disruption is next: planners propose, and the gate grants one |
//! | `rollout`, `restart` | which pod is replaced next |
//! | `resize` | whether it can get its CPU and memory while it runs |
//! | `volumes` | which volume grows next |
//! | `autoscaling` | which quota, volume size, CPU and memory are in force next |
//! | `secrets` | which certificates and passwords are created or renewed |
//! | `verification` | the job that verifies backups |
//! | `departure` | which member leaves a cluster that goes on |
//! | `operation` | what was requested once, with a file for each kind |
//! | `revocation` | which requests to members are of no use any more |
//! | `deletion` | how members leave, and objects go, when an Etcd is deleted |

mod autoscaling;
mod bootstrap;
mod deletion;
mod departure;
mod gate;
mod objects;
pub(crate) mod operation;
mod proposal;
mod record;
mod resize;
mod restart;
mod revocation;
mod rollout;
mod secrets;
mod step;
mod verification;
mod volumes;

use super::kind::Kind;
use super::observe::Observed;
use super::problem::{Problem, ProblemCode};
use crate::member::{ClusterRecord, Config};

pub(super) use autoscaling::{AutoscalingPlan, Limit, quantity};
pub(super) use bootstrap::{BootstrapPlan, incomplete_bootstrap};
pub(super) use deletion::DeletionPlan;
pub(super) use departure::DeparturePlan;
use gate::Gate;
pub(super) use operation::Operations;
pub(super) use record::{former_clusters, record_object};
pub(super) use rollout::RolloutPlan;
pub(super) use secrets::{SecretsPlan, certificate_names};
pub(super) use step::{MergePatch, Patched};
pub use step::{PodRequest, Step, VersionedRef, VolumeWrite};
pub(super) use verification::{JobWrite, VERIFICATION_SCHEDULED, VerificationPlan};
pub(super) use volumes::GrowthPlan;

/// What is to be done about an Etcd.
#[derive(Debug)]
pub(super) struct Plan<'a> {
    /// The writes, in their order.
    pub(super) steps: Vec<Step>,
    /// The writes after them.
    pub(super) requests: Vec<PodRequest>,
    /// The write by which a source's member is stopped.
    pub(super) stop: Option<MergePatch>,
    /// Whether a cluster is bootstrapped.
    pub(super) bootstrap: BootstrapPlan<'a>,
    /// Whether pods are replaced.
    pub(super) rollout: RolloutPlan<'a>,
    /// Whether volumes grow.
    pub(super) growth: GrowthPlan<'a>,
    /// What autoscaling has decided.
    pub(super) autoscaling: AutoscalingPlan,
    /// Whether members leave a cluster that goes on.
    pub(super) departure: DeparturePlan<'a>,
    /// What was requested once.
    pub(super) operations: Operations<'a>,
    /// Whether backups are verified by a schedule.
    pub(super) verification: VerificationPlan,
    /// Which Secrets are written.
    pub(super) secrets: SecretsPlan,
    /// Whether evictions are held back.
    pub(super) holds_evictions: bool,
    /// What comes next in the deletion of the Etcd; absent while it isn't deleted.
    pub(super) deletion: Option<DeletionPlan<'a>>,
    /// Members that stay in another owner's cluster when their pods are gone.
    pub(super) orphaned_members: Option<String>,
    /// What failed, or can't be done.
    pub(super) problems: Vec<Problem>,
    /// Whether every object is as rendered.
    pub(super) is_applied: bool,
    /// Whether the StatefulSet is.
    pub(super) is_set_current: bool,
}

impl<'a> Plan<'a> {
    /// Plans the next steps.
    pub(super) fn new(observed: &Observed<'a>) -> Self {
        let more = observed.more;
        let gate = Gate::new(observed, &more.neighbours);
        let operations = Operations::plan(observed, more.tasks.as_deref());
        let mut plan = if observed.etcd.is_terminating {
            Self::to_delete(observed, &gate, operations)
        } else {
            Self {
                verification: verification::plan(observed, more),
                ..Self::to_run(observed, &gate, operations)
            }
        };
        // Members need valid certificates to leave, too.
        if observed.etcd.has_finalizer() && !(observed.etcd.is_terminating && observed.pods.is_empty()) {
            plan.secrets = secrets::plan(observed);
        }
        plan.requests.append(&mut plan.operations.requests);
        plan.requests.extend(revocation::of_snapshots(observed, &plan.operations));
        // Before it has the finalizer, the Etcd could go without its members, whose objects have no owner.
        if !observed.etcd.has_finalizer() {
            (plan.steps, plan.requests, plan.stop) = (vec![Step::AddFinalizer], Vec::new(), None);
        }
        plan
    }

    fn to_delete(observed: &Observed<'a>, gate: &Gate<'_>, operations: Operations<'a>) -> Self {
        let deletion = deletion::plan(observed, gate);
        let (mut steps, mut requests) = (deletion.steps(), Vec::new());
        if steps.is_empty() {
            (steps, requests) = revocation::of_members(observed, None, &operations);
        }
        Self {
            steps,
            requests,
            stop: None,
            bootstrap: BootstrapPlan::NotNeeded,
            rollout: RolloutPlan::Done,
            growth: GrowthPlan::default(),
            autoscaling: AutoscalingPlan {
                status: observed.etcd.status.autoscaling.clone(),
                limits: Vec::new(),
            },
            departure: DeparturePlan::Done,
            operations,
            verification: VerificationPlan::default(),
            secrets: SecretsPlan::default(),
            holds_evictions: false,
            deletion: Some(deletion),
            orphaned_members: deletion::orphaned_members(observed),
            problems: observed.failures.to_vec(),
            is_applied: false,
            is_set_current: false,
        }
    }

    fn to_run(observed: &Observed<'a>, gate: &Gate<'_>, operations: Operations<'a>) -> Self {
        let failures = observed.failures.iter().filter(|problem| !problem.code.is_shown_elsewhere());
        let mut problems: Vec<Problem> = failures.cloned().collect();
        let (mut steps, config) = match objects::wanted(observed) {
            Ok(rendered) => {
                let config = observed.installation.config(observed.etcd, &observed.render_inputs).ok();
                (objects::apply(observed, &rendered, &mut problems), config)
            }
            Err(problem) => {
                problems.push(problem);
                (Vec::new(), None)
            }
        };
        if let Some(Err(why)) = &observed.record {
            let name = ClusterRecord::name(&observed.etcd.name);
            problems.push(Problem::new(ProblemCode::Record, format!("ConfigMap {name}: {why}")));
        }
        let dispensable = objects::take_dispensable(observed, &mut steps);
        let is_excused = |code| {
            dispensable
                .iter()
                .any(|step| matches!(step, Step::Apply { kind, .. } if code == ProblemCode::Sync(*kind)))
        };
        let is_hindered =
            problems.iter().any(|problem| problem.code.hinders_others() && !is_excused(problem.code));
        let is_usable = steps.is_empty() && !is_hindered;
        let is_applied = is_usable && dispensable.is_empty();
        let applies_set = |step: &Step| matches!(step, Step::Apply { kind: Kind::StatefulSet, .. });
        let is_set_current = config.is_some() && !steps.iter().any(applies_set);

        // An Etcd that hibernates has used the permission. It must not find it again when it wakes up.
        let is_hibernated = observed.etcd.spec.replicas == 0 && observed.succession.is_none();
        if observed.etcd.allows_quorum_loss() && is_hibernated && observed.pods.is_empty() {
            steps.push(Step::ClearQuorumLossPermission);
        }

        let bootstrap = match &config {
            Some(config) if is_usable => bootstrap::plan(observed, config),
            _ => BootstrapPlan::Waits(Vec::new()),
        };
        steps.extend(bootstrap.steps());
        steps.extend(record::steps(observed));

        let mut plan = Self {
            steps,
            requests: Vec::new(),
            stop: None,
            bootstrap,
            rollout: rollout::plan(observed),
            growth: volumes::plan(observed),
            autoscaling: autoscaling::plan(observed),
            departure: DeparturePlan::Done,
            operations,
            verification: VerificationPlan::default(),
            secrets: SecretsPlan::default(),
            holds_evictions: false,
            deletion: None,
            orphaned_members: None,
            problems,
            is_applied,
            is_set_current,
        };
        plan.disrupt(observed, gate, config.as_ref(), is_hindered);
        plan.steps.extend(dispensable);
        // It hinders nothing else, and nothing else hinders it.
        plan.steps.extend(plan.growth.steps(observed));
        let snapshot = observed.snapshot_first.as_ref().filter(|first| !first.is_requested);
        let snapshot = snapshot
            .map(|first| first.task.clone())
            .or_else(|| operation::snapshot_after_downgrade(observed));
        plan.steps.extend(snapshot.map(Step::CreateOpsTask));
        plan
    }

    /// Lets the gate choose among the proposals of all planners. None is granted while something else is to be done: a member
    /// that leaves reads the present configuration first, and a pod is created from the present template.
    fn disrupt(
        &mut self,
        observed: &Observed<'a>,
        gate: &Gate<'_>,
        config: Option<&Config>,
        is_hindered: bool,
    ) {
        if let RolloutPlan::Replace(pod, _) | RolloutPlan::Resize(pod, _) | RolloutPlan::Mark(pod, _) =
            self.rollout
            && is_hindered
        {
            let why = format!("{} is updated once all objects are as they should be", pod.name);
            self.rollout = RolloutPlan::Waits(why);
        }
        let helpless = config.map(|config| departure::helpless(observed, config));
        if let Some(helpless) = &helpless {
            self.departure = departure::plan(observed, helpless);
        }
        if self.steps.is_empty() {
            (self.steps, self.requests) =
                revocation::of_members(observed, helpless.as_deref(), &self.operations);
        }

        let rollout = self.rollout.proposal(observed);
        let departure = self.departure.proposal(helpless.as_deref().unwrap_or_default());
        let proposals: Vec<_> = rollout.iter().chain(&departure).chain(self.operations.proposals()).collect();
        let is_busy = !self.steps.is_empty() || !self.requests.is_empty() || config.is_none();
        let mut verdict = gate.decide(&proposals, is_busy);

        let mut answers = verdict.answers.into_iter();
        if let Some(Err(why)) = rollout.and_then(|_| answers.next()) {
            self.rollout = RolloutPlan::Waits(why);
        }
        if let Some(Err(why)) = departure.and_then(|_| answers.next()) {
            self.departure = self.departure.refused(&why);
        }
        self.operations.answer(observed, answers);
        self.holds_evictions = verdict.holds_evictions;
        // The gate's version of the budget has every other change, too.
        if !verdict.steps.is_empty() {
            self.steps.retain(|step| !matches!(step, Step::Apply { kind: Kind::PodDisruptionBudget, .. }));
        }
        self.stop = verdict.stop;
        self.steps.append(&mut verdict.steps);
        self.requests.append(&mut verdict.requests);
    }
}

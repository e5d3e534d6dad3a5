//! The objects of an Etcd: which of them have to be applied.

use serde_json::{Value, json};

use super::step::Step;
use crate::controller::diff::{difference, marked};
use crate::controller::kind::Kind;
use crate::controller::observe::{LiveObject, Observed};
use crate::controller::problem::{Problem, ProblemCode};
use crate::controller::render::{
    Hold, MANAGED_BY, MANAGER, PART_OF, POD_HASH, RenderInputs, Rendered, can_restore, members_service,
    render_for, selector, source_endpoints,
};
use crate::etcd::raw::at;

/// Renders the objects of an Etcd. The budget keeps its hold on evictions, which only the gate changes.
pub(super) fn wanted(observed: &Observed<'_>) -> Result<Vec<Rendered>, Problem> {
    with_hold(observed, hold(observed).unwrap_or(Hold::None))
}

/// Renders the StatefulSet with the spec's template for claims.
pub(super) fn renewed_set(observed: &Observed<'_>) -> Result<Value, Problem> {
    let mut anew = observed.clone();
    (anew.render_inputs.storage, anew.installation.storage_class) = (None, None);
    Ok(without_hold(&anew)?
        .iter()
        .find(|object| object.kind == Kind::StatefulSet)
        .map(marked)
        .unwrap_or_default())
}

/// Returns the hold of the Etcd's budget, or `None` if it has no budget of its own.
pub(super) fn hold(observed: &Observed<'_>) -> Option<Hold> {
    let budget = observed.object(Kind::PodDisruptionBudget, &observed.etcd.name);
    budget.filter(|budget| budget.belongs_to(&observed.etcd.uid)).map(|budget| Hold::of(&budget.object))
}

/// Returns the step that changes the hold of the budget.
pub(super) fn change_hold(observed: &Observed<'_>, hold: Hold) -> Vec<Step> {
    let mut budget = with_hold(observed, hold).unwrap_or_default();
    budget.retain(|object| object.kind == Kind::PodDisruptionBudget);
    apply(observed, &budget, &mut Vec::new())
}

fn with_hold(observed: &Observed<'_>, hold: Hold) -> Result<Vec<Rendered>, Problem> {
    let mut all = without_hold(observed)?;
    for budget in all.iter_mut().filter(|object| object.kind == Kind::PodDisruptionBudget) {
        hold.apply(budget, observed.etcd.spec.replicas);
    }
    Ok(all)
}

/// Nothing can be rendered while the members' present configuration can't be read.
fn without_hold(observed: &Observed<'_>) -> Result<Vec<Rendered>, Problem> {
    if let Some(fault) = &observed.unreadable_config {
        return Err(Problem::new(ProblemCode::ConfigMap, fault.clone()));
    }
    if let Some(account) =
        observed.etcd.spec.service_account_name.as_ref().filter(|_| observed.more.lacks_account)
    {
        let message = format!(
            "the ServiceAccount {account} doesn't exist: create it, or correct spec.serviceAccountName"
        );
        return Err(Problem::new(ProblemCode::Render, message));
    }
    let inputs = &observed.render_inputs;
    let rendered = |inputs: &RenderInputs| {
        render_for(&observed.installation, observed.etcd, observed.settings, inputs)
            .map_err(|error| Problem::new(ProblemCode::Render, error.to_string()))
    };
    let Some(live) = observed.stateful_set().map(|set| &set.object) else { return rendered(inputs) };
    // The backup that a cluster has begun with, and a source whose members have left, are of no use any more. That alone is no
    // reason to restart the members: they keep the access until they change for another reason.
    let present = RenderInputs {
        restores: inputs.restores || can_restore(live) && all_can_restore(observed),
        source_endpoints: inputs.source_endpoints.as_ref().and_then(|_| source_endpoints(live)),
        ..inputs.clone()
    };
    if present != *inputs {
        let as_before = rendered(&present)?;
        if as_before
            .iter()
            .all(|wanted| wanted.kind != Kind::StatefulSet || has_same_pods(&wanted.object, live))
        {
            return Ok(as_before);
        }
    }
    rendered(inputs)
}

/// Whether there are to be pods, and none would have to restart for access to the backup.
fn all_can_restore(observed: &Observed<'_>) -> bool {
    let mut outdated = observed.pods.iter().filter_map(|pod| pod.outdated.as_ref());
    observed.etcd.spec.replicas > 0 && outdated.all(|pod| can_restore(&json!({"spec": {"template": pod}})))
}

/// Whether the members needn't restart.
fn has_same_pods(wanted: &Value, live: &Value) -> bool {
    let hash = |set: &Value| {
        set.pointer("/spec/template/metadata/annotations").and_then(|all| all.get(POD_HASH)).cloned()
    };
    hash(wanted) == hash(live)
}

/// Returns a step for each object that isn't as rendered. Creates no pods while another owner's object has a name that the
/// members need: they would be led wherever that object leads. Nor before their Secrets are issued.
pub(super) fn apply(
    observed: &Observed<'_>,
    rendered: &[Rendered],
    problems: &mut Vec<Problem>,
) -> Vec<Step> {
    let mut steps = Vec::new();
    let before = problems.len();
    for wanted in rendered {
        let object = marked(wanted);
        let (kind, name) = (wanted.kind, wanted.name.clone());
        match observed.object(kind, &name) {
            None => steps.push(Step::Apply { kind, name, uid: None, object }),
            Some(live) if !live.belongs_to(&observed.etcd.uid) => problems.push(foreign(observed, live)),
            Some(live) if live.is_terminating || difference(&object, &live.object).is_none() => {}
            Some(live) => steps.push(Step::Apply { kind, name, uid: Some(live.uid.clone()), object }),
        }
    }
    if observed.security.is_pending
        || problems.iter().skip(before).any(|problem| problem.code.hinders_others())
    {
        steps.retain(|step| !matches!(step, Step::Apply { kind: Kind::StatefulSet, uid: None, .. }));
    }
    steps
}

/// Takes out the updates that the API server has rejected, and that no disruption needs: those of labels and annotations, and
/// any of a Service during a recovery.
pub(super) fn take_dispensable(observed: &Observed<'_>, steps: &mut Vec<Step>) -> Vec<Step> {
    let is_dispensable = |step: &mut Step| {
        let Step::Apply { kind, name, object, .. } = step else { return false };
        let is_rejected = observed.failures.iter().any(|problem| problem.code == ProblemCode::Sync(*kind));
        let Some(live) = observed.object(*kind, name).filter(|_| is_rejected) else { return false };
        let mut content = object.as_object().into_iter().flatten().filter(|(field, _)| *field != "metadata");
        match kind {
            Kind::ConfigMap | Kind::StatefulSet | Kind::PodDisruptionBudget => false,
            Kind::Service if super::operation::wants_succession(observed.etcd) => true,
            Kind::Service | Kind::ServiceAccount | Kind::Role | Kind::RoleBinding => {
                content.all(|(field, wanted)| difference(wanted, at(&live.object, field)).is_none())
            }
        }
    };
    steps.extract_if(.., is_dispensable).collect()
}

fn foreign(observed: &Observed<'_>, live: &LiveObject) -> Problem {
    let (kind, name, namespace) = (live.kind, &live.name, &observed.etcd.namespace);
    let labels = live.object.pointer("/metadata/labels");
    let label = |key: &str| labels?.get(key)?.as_str();
    let remedy = if (label(MANAGED_BY), label(PART_OF)) == (Some(MANAGER), Some(&observed.etcd.name)) {
        format!(
            "it belonged to an earlier Etcd of this name. Delete all that is left of that one; its claims, and so its data, \
             stay: kubectl delete statefulsets,services,configmaps,serviceaccounts,roles,rolebindings,poddisruptionbudgets \
             -l {} -n {namespace}",
            selector(&observed.etcd.name)
        )
    } else {
        let kind = kind.name().to_lowercase();
        format!("rename it, or delete it if it can be lost: kubectl delete {kind} {name} -n {namespace}")
    };
    let text = format!(
        "the {} {name:?} exists and isn't this Etcd's, so it is left as it is: {remedy}",
        kind.name()
    );
    let is_optional = kind == Kind::Service && *name == members_service(&observed.etcd.name);
    let code = if is_optional { ProblemCode::ForeignOptionalObject } else { ProblemCode::ForeignObject };
    Problem::new(code, text)
}

//! Decides which objects of an Etcd have to be applied.

use serde_json::Value;

use super::template::keep_template;
use crate::base::member::ClusterRecord;
use crate::controller::diff::{Difference, differences, with_hash};
use crate::controller::kind::Kind;
use crate::controller::observe::namesake::was_created_for;
use crate::controller::observe::{Derived, LiveObject, Observed, RecordError};
use crate::controller::plan::{Need, Plan, Progress, Write};
use crate::controller::problem::{Problem, ProblemCode};
use crate::controller::render::template_of;
use crate::controller::render::{
    Hold, POD_HASH, Rendered, Target, annotation, can_restore, members_service, render_for,
    source_endpoints,
};
use crate::controller::safeguard::Safeguard;
use crate::controller::typed::PodLike;
use crate::controller::way_out::{Edit, ObjectChange, Stall, WayOut};

pub(super) fn next(observed: &Observed, plan: &mut Plan) -> Progress {
    let mut problems = Vec::new();
    let writes = apply(observed, |_| true, &mut problems);
    if let Some(Err(why)) = &observed.record {
        let name = ClusterRecord::name(&observed.etcd.name);
        problems.push(Problem::new(ProblemCode::Record, format!("ConfigMap {name}: {why}")));
    }

    if let Some(problem) = problems.iter().find(|problem| problem.code.hinders_others()) {
        plan.lack(Need::Template, Some(explain_problem(observed, problem)));
    }
    if let Err(problem) = &observed.rendered {
        plan.lack(Need::Configuration, Some(explain_problem(observed, problem)));
    }
    let held = observed.check_set_stays().err().map(|why| Stall::from_refusal(observed, &why));
    if held.is_some() {
        plan.lack(Need::Template, None);
    }

    plan.problems.append(&mut problems);
    let hindering = plan.problems.iter().find(|problem| problem.code.hinders_others());
    let problem = hindering.map(|problem| explain_problem(observed, problem));
    plan.is_applied =
        writes.is_empty() && problem.is_none() && held.is_none() && observed.refusal.is_none();

    for write in writes {
        match need_of(observed, &write) {
            Some(need) => plan.provide(observed, need, [write]),
            None => plan.write([write]),
        }
    }

    // A hibernated Etcd has used the permission to lose its quorum. The permission must be gone
    // when the Etcd wakes up.
    let is_hibernated =
        observed.target.pods == 0 && observed.succession().is_none() && observed.pods.is_empty();
    if is_hibernated && observed.etcd.allows_quorum_loss() {
        plan.write([Write::ClearQuorumLossPermission]);
    }

    // The ConfigMap also changes by itself, with the members' progress.
    let is_new = observed.etcd.status.observed_generation != Some(observed.etcd.generation);
    match problem.or(held) {
        Some(problem) => Progress::Stalled(problem),
        None if is_new && !plan.is_applied => {
            Progress::Working("the objects are being applied".to_owned())
        }
        None => Progress::Done,
    }
}

/// Returns what an apply provides. No disruption needs labels, annotations or the optional Service.
fn need_of(observed: &Observed, write: &Write) -> Option<Need> {
    let Write::Apply { kind, name, object, .. } = write else { return None };
    let need = match kind {
        Kind::StatefulSet => return Some(Need::Template),
        Kind::ConfigMap => return Some(Need::Configuration),
        Kind::PodDisruptionBudget => {
            return observed.object(*kind, name).is_none().then_some(Need::Addresses);
        }
        Kind::Service if *name == members_service(&observed.etcd.name) => return None,
        Kind::Service => Need::Addresses,
        Kind::ServiceAccount | Kind::Role | Kind::RoleBinding => Need::Access,
    };

    let is_cosmetic = observed.object(*kind, name).is_some_and(|live| {
        differences(object, live.json()).iter().all(Difference::is_in_metadata)
    });
    (!is_cosmetic || !Safeguard::NeededWritesOnly.is_on()).then_some(need)
}

/// Renders the StatefulSet with the spec's PVC template. The error says what the renewal waits for.
pub(super) fn renewed_set(observed: &Observed) -> Result<Option<Value>, Progress> {
    if let Some(why) = &observed.refusal {
        return Err(Progress::Waits(Stall::from_refusal(observed, why).into()));
    }
    let all =
        render(observed, &Target { storage: None, storage_class: None, ..observed.target.clone() });
    all.map(take_set).map_err(|problem| Progress::Waits(problem.message))
}

/// Renders the StatefulSet without replicas.
pub(super) fn stopped_set(observed: &Observed) -> Option<Value> {
    let mut all =
        render(observed, &Target { members: 0, pods: 0, ..observed.target.clone() }).ok()?;
    if observed.refusal.is_some() {
        keep_template(observed, &mut all, |_, _| {});
    }
    take_set(all)
}

fn take_set(all: Vec<Rendered>) -> Option<Value> {
    all.into_iter().find(|object| object.kind == Kind::StatefulSet).map(|set| with_hash(set.object))
}

/// Nothing can be rendered while the members' present configuration can't be read.
pub(super) fn render(observed: &Derived, target: &Target) -> Result<Vec<Rendered>, Problem> {
    if let Some(fault) = &observed.unreadable_config {
        return Err(Problem::new(ProblemCode::ConfigMap, fault.to_string()));
    }
    if observed.lacks_account
        && let Some(account) = &observed.etcd.spec.service_account_name
    {
        let message = format!("the ServiceAccount {account} doesn't exist");
        return Err(Problem::new(ProblemCode::Render, message));
    }

    let rendered = |target: &Target| {
        render_for(&observed.installation, &observed.etcd, target)
            .map_err(|error| Problem::new(ProblemCode::Render, error.to_string()))
    };
    let Some(live) = observed.last_template() else { return rendered(target) };

    // Access to the restored backup, and to a source whose members have left, is of no use any
    // more. Removing the access is no reason to restart the members, so the pods keep it until they
    // change for another reason.
    let present = Target {
        restores: target.restores || (can_restore(live.pod_spec()) && all_can_restore(observed)),
        source_endpoints: if target.source_endpoints.is_some() {
            source_endpoints(live.pod_spec())
        } else {
            None
        },
        ..target.clone()
    };

    if present.restores != target.restores || present.source_endpoints != target.source_endpoints {
        let as_before = rendered(&present)?;
        let mut sets = as_before.iter().filter(|wanted| wanted.kind == Kind::StatefulSet);
        if sets.all(|set| has_same_pods(&set.object, live)) {
            return Ok(as_before);
        }
    }
    rendered(target)
}

/// Whether pods are wanted, and no pod would have to restart for access to the backup.
fn all_can_restore(observed: &Derived) -> bool {
    let mut outdated = observed.pods.iter().filter_map(|pod| pod.outdated.as_ref());
    observed.target.pods > 0 && outdated.all(|pod| can_restore(pod.pod_spec()))
}

/// Whether the members needn't restart.
fn has_same_pods(wanted: &Value, live: &dyn PodLike) -> bool {
    annotation(template_of(wanted), POD_HASH) == live.pod_annotation(POD_HASH)
}

/// Returns a write for each selected object that isn't as rendered. Creates no pods before their
/// Secrets are issued, or while another owner's object has a name that the members need: that
/// object could misdirect the members.
pub(super) fn apply(
    observed: &Observed,
    is_selected: impl Fn(&Rendered) -> bool,
    problems: &mut Vec<Problem>,
) -> Vec<Write> {
    problems.extend(observed.rendered.as_ref().err().cloned());
    let mut writes = Vec::new();
    for wanted in observed.rendered.iter().flatten().filter(|wanted| is_selected(wanted)) {
        match observed.object(wanted.kind, &wanted.name) {
            Some(live) if !observed.owns(live) => {
                let is_optional = is_optional(observed, live);
                let code = if is_optional {
                    ProblemCode::ForeignOptionalObject
                } else {
                    ProblemCode::ForeignObject
                };
                problems.push(Problem::new(code, explain_foreign_object(observed, live)));
            }
            // The PodDisruptionBudget keeps its hold on evictions, which only the gate changes.
            Some(live) if let Some(live) = live.as_budget() => {
                let mut budget = wanted.clone();
                Hold::from_budget(live).apply(&mut budget, observed.target.pods);
                writes.extend(Write::apply(observed, &budget));
            }
            _ => writes.extend(Write::apply(observed, wanted)),
        }
    }

    if observed.security.is_pending || problems.iter().any(|problem| problem.code.hinders_others())
    {
        writes.retain(|step| {
            !matches!(step, Write::Apply { kind: Kind::StatefulSet, uid: None, .. })
        });
    }
    writes
}

/// Gives a problem with the Etcd's objects its ways out.
pub(super) fn explain_problem(observed: &Observed, problem: &Problem) -> Stall {
    let etcd = &observed.etcd;
    let way_out = match (problem.code, &observed.record) {
        (ProblemCode::ForeignObject, _) if let Some(live) = find_foreign_object(observed) => {
            return explain_foreign_object(observed, live);
        }
        (ProblemCode::Record, Some(Err(RecordError::Foreign))) => {
            let name = ClusterRecord::name(&etcd.name);
            WayOut::for_foreign_object(observed, Kind::ConfigMap.name(), &name)
        }
        (ProblemCode::Record, Some(Err(RecordError::Namesake))) => {
            return explain_namesake(observed, &problem.message);
        }
        (ProblemCode::Render, _) if observed.lacks_account => {
            WayOut::edit(etcd, Edit::Correct("spec.serviceAccountName"))
                .saying("Create it, or correct spec.serviceAccountName")
        }
        _ => return Stall::from_problem(observed, problem),
    };
    Stall::new(&problem.message, way_out)
}

/// Finds the first object of another owner whose name the members need.
fn find_foreign_object(observed: &Observed) -> Option<&LiveObject> {
    let rendered = observed.rendered.iter().flatten();
    let mut live = rendered.filter_map(|wanted| observed.object(wanted.kind, &wanted.name));
    live.find(|live| !observed.owns(live) && !is_optional(observed, live))
}

fn is_optional(observed: &Observed, live: &LiveObject) -> bool {
    live.kind == Kind::Service && live.name == members_service(&observed.etcd.name)
}

/// The policies in `data-deletion.yaml` recognize a foreign `StatefulSet` by this message: by its
/// beginning, and by the words `rename it`.
fn explain_foreign_object(observed: &Observed, live: &LiveObject) -> Stall {
    let etcd = &observed.etcd;
    let kind = live.kind.name();
    let name = &live.name;
    let cause = format!("the {kind} {name:?} exists and isn't this Etcd's, so it is left as it is");
    if was_created_for(live.metadata(), etcd) {
        let cause = format!("{cause}: it belongs to an earlier Etcd of this name");
        return explain_namesake(observed, &cause);
    }

    Stall::new(cause, WayOut::for_foreign_object(observed, kind, name))
}

fn explain_namesake(observed: &Observed, cause: &str) -> Stall {
    let etcd = &observed.etcd;
    let difference = observed.difference_from_namesake().unwrap_or_default();
    let recreate = WayOut::edit(etcd, Edit::Recreate)
        .saying("Delete this Etcd and create it with that, and it goes on with that cluster");
    let otherwise = if observed.has_source() {
        WayOut::spare_source(observed)
    } else {
        WayOut::change(etcd, ObjectChange::DeleteEarlierObjects)
    };
    Stall::new(format!("{cause}, which had {difference}"), recreate).or(otherwise)
}

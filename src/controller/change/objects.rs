//! Decides which objects of an Etcd have to be applied.

use serde_json::Value;

use super::template::keep_template;
use crate::base::member::ClusterRecord;
use crate::controller::diff::{Difference, differences, with_hash};
use crate::controller::kind::Kind;
use crate::controller::observe::earlier_etcd::was_created_for;
use crate::controller::observe::{Inputs, LiveObject, Observed, RecordError};
use crate::controller::plan::{Need, Plan, Progress, Write};
use crate::controller::render::template_of;
use crate::controller::render::{
    Hold, POD_HASH, Rendered, Target, annotation, can_restore, members_service, render_for,
    source_endpoints,
};
use crate::controller::safeguard::Safeguard;
use crate::controller::sync_error::{SyncError, SyncErrorCode};
use crate::controller::typed::PodLike;
use crate::controller::way_out::{Edit, ObjectChange, Stall, WayOut};

pub(super) fn next(observed: &Observed, plan: &mut Plan) -> Progress {
    let inputs = &observed.inputs;
    let etcd = &inputs.etcd;
    let mut errors = Vec::new();
    let writes = apply(observed, |_| true, &mut errors);
    if let Some(Err(why)) = &observed.cluster_record {
        let name = ClusterRecord::name(&etcd.name);
        errors.push(SyncError::new(SyncErrorCode::Record, format!("ConfigMap {name}: {why}")));
    }

    if let Some(error) = errors.iter().find(|error| error.code.hinders_others()) {
        plan.lack(Need::Template, Some(explain_sync_error(observed, error)));
    }
    if let Err(error) = &observed.rendered {
        plan.lack(Need::Configuration, Some(explain_sync_error(observed, error)));
    }
    let terminating_set =
        inputs.check_set_stays().err().map(|why| Stall::from_pod_blocker(observed, &why));
    if terminating_set.is_some() {
        plan.lack(Need::Template, None);
    }

    plan.errors.append(&mut errors);
    let hindering = plan.errors.iter().find(|error| error.code.hinders_others());
    let error = hindering.map(|error| explain_sync_error(observed, error));
    plan.is_applied = writes.is_empty()
        && error.is_none()
        && terminating_set.is_none()
        && observed.template_blocker.is_none();

    for write in writes {
        match need_of(inputs, &write) {
            Some(need) => plan.provide(inputs, need, [write]),
            None => plan.write([write]),
        }
    }

    // A hibernated Etcd has used the permission to lose its quorum. The permission must be gone
    // when the Etcd wakes up.
    let is_hibernated =
        observed.target.pods == 0 && inputs.succession().is_none() && inputs.pods.is_empty();
    if is_hibernated && etcd.allows_quorum_loss() {
        plan.write([Write::ClearQuorumLossPermission]);
    }

    // Only a changed spec shows as work. Without one, the ConfigMap is still applied often, since
    // it stores the members' start counts and committed indexes.
    let has_spec_changed = etcd.status.observed_generation != Some(etcd.generation);
    match error.or(terminating_set) {
        Some(error) => Progress::Stalled(error),
        None if has_spec_changed && !plan.is_applied => {
            Progress::Working("the objects are being applied".to_owned())
        }
        None => Progress::Done,
    }
}

/// Returns the need that an apply meets, or `None` if no disruption has to wait for it: for the
/// optional Service, for an update of an existing `PodDisruptionBudget`, and if only the labels or
/// annotations of a Service, the `ServiceAccount` or an RBAC object change.
fn need_of(inputs: &Inputs, write: &Write) -> Option<Need> {
    let Write::Apply { kind, name, object, .. } = write else { return None };
    let need = match kind {
        Kind::StatefulSet => return Some(Need::Template),
        Kind::ConfigMap => return Some(Need::Configuration),
        Kind::PodDisruptionBudget => {
            return inputs.object(*kind, name).is_none().then_some(Need::Addresses);
        }
        Kind::Service if *name == members_service(&inputs.etcd.name) => return None,
        Kind::Service => Need::Addresses,
        Kind::ServiceAccount | Kind::Role | Kind::RoleBinding => Need::Access,
    };

    let is_cosmetic = inputs.object(*kind, name).is_some_and(|live| {
        differences(object, live.json()).iter().all(Difference::is_in_metadata)
    });
    (!is_cosmetic || !Safeguard::NeededWritesOnly.is_on()).then_some(need)
}

/// Renders the StatefulSet with the spec's PVC template, to replace the present StatefulSet. The
/// error says why that has to wait.
pub(super) fn renewed_set(observed: &Observed) -> Result<Option<Value>, Progress> {
    if let Some(why) = &observed.template_blocker {
        return Err(Progress::Waits(Stall::from_pod_blocker(observed, why).into()));
    }
    // These two fields would keep the size and the class of the existing PVC template.
    let all =
        render(observed, &Target { storage: None, storage_class: None, ..observed.target.clone() });
    all.map(take_set).map_err(|error| Progress::Waits(error.message))
}

/// Renders the StatefulSet without replicas.
pub(super) fn stopped_set(observed: &Observed) -> Option<Value> {
    let mut all =
        render(observed, &Target { members: 0, pods: 0, ..observed.target.clone() }).ok()?;
    if observed.template_blocker.is_some() {
        // No pod could be created from the new pod template, so keep the present one unchanged.
        keep_template(observed, &mut all, |_, _| {});
    }
    take_set(all)
}

fn take_set(all: Vec<Rendered>) -> Option<Value> {
    all.into_iter().find(|object| object.kind == Kind::StatefulSet).map(|set| with_hash(set.object))
}

/// Renders the objects of a target. Fails while the members' present configuration can't be read,
/// or their `ServiceAccount` is missing.
pub(super) fn render(observed: &Observed, target: &Target) -> Result<Vec<Rendered>, SyncError> {
    let inputs = &observed.inputs;
    if let Some(error) = &observed.unreadable_config {
        return Err(SyncError::new(SyncErrorCode::ConfigMap, error.to_string()));
    }
    if inputs.lacks_account
        && let Some(account) = &inputs.etcd.spec.service_account_name
    {
        let message = format!("the ServiceAccount {account} doesn't exist");
        return Err(SyncError::new(SyncErrorCode::Render, message));
    }

    let rendered = |target: &Target| {
        render_for(&inputs.installation, &inputs.etcd, target)
            .map_err(|error| SyncError::new(SyncErrorCode::Render, error.to_string()))
    };
    let Some(live) = inputs.last_template() else { return rendered(target) };

    // After a restore, the pods needn't read the restored backup any more, and after a migration
    // they needn't know the source's endpoints. Removing these settings is no reason to restart the
    // members. So render with them first, and use that result if the pods then stay as they are.
    let with_leftovers = Target {
        restores: target.restores || (can_restore(live.pod_spec()) && all_can_restore(observed)),
        source_endpoints: if target.source_endpoints.is_some() {
            source_endpoints(live.pod_spec())
        } else {
            None
        },
        ..target.clone()
    };

    if with_leftovers.restores != target.restores
        || with_leftovers.source_endpoints != target.source_endpoints
    {
        let as_before = rendered(&with_leftovers)?;
        let mut sets = as_before.iter().filter(|wanted| wanted.kind == Kind::StatefulSet);
        if sets.all(|set| has_same_pods(&set.object, live)) {
            return Ok(as_before);
        }
    }
    rendered(target)
}

/// Whether pods are wanted, and all outdated pods have access to the restored backup too, so that
/// keeping it in the template restarts none of them.
fn all_can_restore(observed: &Observed) -> bool {
    let mut outdated = observed.inputs.pods.iter().filter_map(|pod| pod.outdated_object.as_ref());
    observed.target.pods > 0 && outdated.all(|pod| can_restore(pod.pod_spec()))
}

/// Whether a rendered StatefulSet differs from the live pod template in nothing that needs a
/// restart.
fn has_same_pods(wanted: &Value, live: &dyn PodLike) -> bool {
    annotation(template_of(wanted), POD_HASH) == live.pod_annotation(POD_HASH)
}

/// Returns a write for each selected object that isn't as rendered. Creates no pods before their
/// Secrets are issued, or while another owner's object has a name that the members need: that
/// object could misdirect the members.
pub(super) fn apply(
    observed: &Observed,
    is_selected: impl Fn(&Rendered) -> bool,
    errors: &mut Vec<SyncError>,
) -> Vec<Write> {
    let inputs = &observed.inputs;
    errors.extend(observed.rendered.as_ref().err().cloned());
    let mut writes = Vec::new();
    for wanted in observed.rendered.iter().flatten().filter(|wanted| is_selected(wanted)) {
        match inputs.object(wanted.kind, &wanted.name) {
            Some(live) if !inputs.owns(live) => {
                let is_optional = is_optional(observed, live);
                let code = if is_optional {
                    SyncErrorCode::ForeignOptionalObject
                } else {
                    SyncErrorCode::ForeignObject
                };
                errors.push(SyncError::new(code, explain_foreign_object(observed, live)));
            }
            // If the live PodDisruptionBudget forbids all evictions, that stays: only the gate
            // changes it.
            Some(live) if let Some(live) = live.as_budget() => {
                let mut budget = wanted.clone();
                Hold::from_budget(live).apply(&mut budget, observed.target.pods);
                writes.extend(Write::apply(inputs, &budget));
            }
            _ => writes.extend(Write::apply(inputs, wanted)),
        }
    }

    if observed.security.is_pending || errors.iter().any(|error| error.code.hinders_others()) {
        let creates_set = |write: &Write| {
            matches!(write, Write::Apply { kind: Kind::StatefulSet, uid: None, .. })
        };
        writes.retain(|write| !creates_set(write));
    }
    writes
}

/// Returns the stall for an error with the Etcd's objects.
pub(super) fn explain_sync_error(observed: &Observed, error: &SyncError) -> Stall {
    let etcd = &observed.inputs.etcd;
    let way_out = match (error.code, &observed.cluster_record) {
        (SyncErrorCode::ForeignObject, _) if let Some(live) = find_foreign_object(observed) => {
            return explain_foreign_object(observed, live);
        }
        (SyncErrorCode::Record, Some(Err(RecordError::Foreign))) => {
            let name = ClusterRecord::name(&etcd.name);
            WayOut::for_foreign_object(observed, Kind::ConfigMap.name(), &name)
        }
        (SyncErrorCode::Record, Some(Err(RecordError::EarlierEtcd))) => {
            return explain_earlier_etcd(observed, &error.message);
        }
        (SyncErrorCode::Render, _) if observed.inputs.lacks_account => {
            WayOut::edit(etcd, Edit::Correct("spec.serviceAccountName"))
                .saying("Create it, or correct spec.serviceAccountName")
        }
        _ => return Stall::from_sync_error(observed, error),
    };
    Stall::new(&error.message, way_out)
}

/// Finds the first object of another owner whose name the members need.
fn find_foreign_object(observed: &Observed) -> Option<&LiveObject> {
    let rendered = observed.rendered.iter().flatten();
    let mut live = rendered.filter_map(|wanted| observed.inputs.object(wanted.kind, &wanted.name));
    live.find(|live| !observed.inputs.owns(live) && !is_optional(observed, live))
}

fn is_optional(observed: &Observed, live: &LiveObject) -> bool {
    live.kind == Kind::Service && live.name == members_service(&observed.inputs.etcd.name)
}

/// Returns the stall for an object of another owner. The policies in `data-deletion.yaml` recognize
/// a foreign `StatefulSet` by this message: by its beginning, and by the words `rename it`.
fn explain_foreign_object(observed: &Observed, live: &LiveObject) -> Stall {
    let etcd = &observed.inputs.etcd;
    let kind = live.kind.name();
    let name = &live.name;
    let cause = format!("the {kind} {name:?} exists and isn't this Etcd's, so it is left as it is");
    if was_created_for(live.metadata(), etcd) {
        let cause = format!("{cause}: it belongs to an earlier Etcd of this name");
        return explain_earlier_etcd(observed, &cause);
    }

    Stall::new(cause, WayOut::for_foreign_object(observed, kind, name))
}

fn explain_earlier_etcd(observed: &Observed, cause: &str) -> Stall {
    let etcd = &observed.inputs.etcd;
    let difference = observed.inputs.difference_from_earlier_etcd().unwrap_or_default();
    let recreate = WayOut::edit(etcd, Edit::Recreate)
        .saying("Delete this Etcd and create it with that, and it goes on with that cluster");
    let otherwise = if observed.has_source() {
        WayOut::spare_source(observed)
    } else {
        WayOut::change(etcd, ObjectChange::DeleteEarlierObjects)
    };
    Stall::new(format!("{cause}, which had {difference}"), recreate).or(otherwise)
}

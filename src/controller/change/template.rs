//! The pod template of a cluster changes only if pods can be created from the next template.
//! Otherwise a member that is evicted, or whose node fails, wouldn't return.
//!
//! So a pod is first created in a dry run, which applies the namespace's `LimitRanges`, Pod
//! Security level and webhooks, and quotas that are defined outside the namespace. Each
//! `ResourceQuota` must also have room for the new pods of all members, once the old pods are gone.

use serde_json::{Value, json};

use crate::controller::diff::contains;
use crate::controller::kind::Kind;
use crate::controller::observe::Observed;
use crate::controller::observe::trial::PodBlocker;
use crate::controller::plan::{Need, Plan, Progress};
use crate::controller::render::template_of;
use crate::controller::render::{AGENT_IMAGE, ETCD_IMAGE, Rendered};
use crate::controller::typed::MetadataExt as _;
use crate::controller::way_out::Stall;
use crate::etcd::json::own::without_nulls;

/// What the StatefulSet has yet to get.
#[derive(Default)]
pub(super) struct PendingTemplate {
    pub(super) template: Option<Value>,
    /// Why no pod could be created from the next template.
    pub(super) blocker: Option<PodBlocker>,
}

/// Returns the next template, or `None` if the StatefulSet is missing, is up to date, or has no
/// members yet. If no pod could be created from the next template, puts the present template back
/// into `rendered`.
pub(super) fn shape(observed: &Observed, rendered: &mut Vec<Rendered>) -> Option<PendingTemplate> {
    let wanted = rendered.iter().find(|object| object.kind == Kind::StatefulSet)?;
    let is_applied = observed
        .inputs
        .adjustments
        .is_applied(&wanted.object, observed.inputs.stateful_set()?.json());
    if !observed.has_members || is_applied {
        return None;
    }

    let template = template_of(&wanted.object).clone();
    let blocker = observed.inputs.check_template(&template).err();
    if blocker.is_some() {
        keep_template(observed, rendered, |_, _| {});
    }
    Some(PendingTemplate { template: Some(template), blocker })
}

/// Says why the present template stays, if no pod could be created from the next.
pub(super) fn explain_kept_template(observed: &Observed) -> Option<Stall> {
    let stall = Stall::from_pod_blocker(observed, observed.template_blocker.as_ref()?);
    Some(stall.with_preface("the pods stay as they are, since new ones wouldn't start: "))
}

pub(super) fn next(observed: &Observed, plan: &Plan) -> Progress {
    if let Some(stall) = explain_kept_template(observed) {
        return stall.into();
    }
    match plan.unmet(&[Need::Template]) {
        // The write of the StatefulSet is this mechanism's own work, not something it waits for.
        Some(Progress::Waits(_)) => {
            Progress::Working("the last change is being carried out".to_owned())
        }
        Some(unmet) => unmet,
        None => Progress::Done,
    }
}

/// Gives the rendered StatefulSet the present template, and the annotations that name its images.
/// `update` gets the present and the rendered template, and may copy fields over. Returns `None` if
/// there is no StatefulSet.
pub(super) fn keep_template(
    observed: &Observed,
    all: &mut Vec<Rendered>,
    update: impl FnOnce(&mut Value, &Value),
) -> Option<()> {
    let live = observed.inputs.stateful_set()?;
    let set = &mut all.iter_mut().find(|object| object.kind == Kind::StatefulSet)?.object;
    let images = [AGENT_IMAGE, ETCD_IMAGE]
        .into_iter()
        .map(|name| (name, json!(live.metadata().annotation(name))));
    json_patch::merge(set, &json!({"metadata": {"annotations": images.collect::<Value>()}}));

    let template = set.pointer_mut("/spec/template")?;
    let rendered = std::mem::replace(template, without_nulls(template_of(live.json()).clone()));
    update(template, &rendered);

    // If nothing else differs, the StatefulSet isn't applied at all.
    if contains(live.json(), set) {
        all.retain(|object| object.kind != Kind::StatefulSet);
    }
    Some(())
}

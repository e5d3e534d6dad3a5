//! Hands a cluster back to etcd-druid, from any stage of a takeover. The pods keep running, with
//! etcd-druid's labels and without a StatefulSet. etcd-druid creates its own StatefulSet, which
//! adopts and replaces the pods.

use serde_json::json;

use super::{Takeover, TakeoverStage, hand_over, interim_role, relabel};
use crate::base::member::ClusterRecord;
use crate::controller::kind::Resource;
use crate::controller::observe::LiveObject;
use crate::controller::observe::TypedObject;
use crate::controller::plan::Write;
use crate::controller::render::{BELONGS_TO, DRUID, MANAGED_BY, MANAGER, members_service};
use crate::etcd::desired::{COMPONENT, MEMBERS};

impl Takeover<'_> {
    /// Returns the first stage that isn't done.
    pub(super) fn back(self) -> Option<TakeoverStage> {
        let own = || {
            self.observed.inputs.objects.iter().filter(|object| object.belongs_to(&self.etcd.uid))
        };
        let finalizer = self.etcd.has_finalizer().then_some(Write::RemoveFinalizer);
        TakeoverStage::writing(
            "Services and budget serve old and new pods",
            own().filter_map(widen_selector),
        )
        .or_else(|| self.observed.inputs.stateful_set().map(Self::orphan))
        .or_else(|| self.return_pods())
        .or_else(|| self.return_objects())
        .or_else(|| TakeoverStage::writing("the controller's finalizer is removed", finalizer))
    }

    fn return_pods(self) -> Option<TakeoverStage> {
        TakeoverStage::writing(
            "the pods get etcd-druid's label",
            relabel(Resource::Pod, self.pods(), DRUID),
        )
    }

    /// Relabels the PVCs and the objects, and deletes the objects that etcd-druid doesn't know.
    fn return_objects(self) -> Option<TakeoverStage> {
        let name = &self.etcd.name;
        let unknown_to_druid =
            [members_service(name), ClusterRecord::name(name), interim_role(name)];
        let patch =
            json!({"metadata": {"labels": {MANAGED_BY: DRUID}, "annotations": {BELONGS_TO: null}}});
        let mut writes = relabel(Resource::Claim, self.claims(), DRUID);
        for object in
            self.observed.inputs.objects.iter().filter(|object| object.belongs_to(&self.etcd.uid))
        {
            if unknown_to_druid.contains(&object.name) {
                writes.push(Write::delete(object));
            } else {
                writes.push(hand_over(object, patch.clone()));
            }
        }

        TakeoverStage::writing("the objects get etcd-druid's label", writes)
    }
}

/// Lets the selector of a Service or a `PodDisruptionBudget` match the pods of both managers, by
/// dropping the label [`MANAGED_BY`] from it. Returns `None` if the selector doesn't demand the
/// controller's label.
fn widen_selector(live: &LiveObject) -> Option<Write> {
    let (labels, patch) = match live.typed() {
        TypedObject::Service(service) => {
            (&service.spec.as_ref()?.selector, json!({MANAGED_BY: null}))
        }
        TypedObject::PodDisruptionBudget(budget) => (
            &budget.spec.as_ref()?.selector.as_ref()?.match_labels,
            json!({"matchLabels": {MANAGED_BY: null, COMPONENT: MEMBERS}}),
        ),
        _ => return None,
    };
    let is_narrow = labels.as_ref()?.get(MANAGED_BY)? == MANAGER;
    is_narrow.then(|| hand_over(live, json!({"spec": {"selector": patch}})))
}

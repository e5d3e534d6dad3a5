//! The stages of the way back, from any stage of a takeover. The pods keep running, with etcd-druid's labels and without a
//! StatefulSet. etcd-druid creates its own, which adopts and replaces them.

use serde_json::json;

use super::{Stage, Takeover, hand_over, interim_role, relabel};
use crate::controller::kind::{Kind, Resource};
use crate::controller::observe::LiveObject;
use crate::controller::plan::Write;
use crate::controller::render::{BELONGS_TO, DRUID, MANAGED_BY, MANAGER, members_service};
use crate::etcd::desired::{COMPONENT, MEMBERS};
use crate::etcd::raw::at;
use crate::member::ClusterRecord;

impl Takeover<'_> {
    /// Returns the first stage that isn't done.
    pub(super) fn back(self) -> Option<Stage> {
        let own = || self.observed.objects.iter().filter(|object| object.belongs_to(&self.etcd.uid));
        let finalizer = self.etcd.has_finalizer().then_some(Write::RemoveFinalizer);
        Stage::writing("Services and budget serve old and new pods", own().filter_map(widen))
            .or_else(|| self.observed.stateful_set().map(Self::orphan))
            .or_else(|| self.return_pods())
            .or_else(|| self.return_objects())
            .or_else(|| Stage::writing("the controller's finalizer is removed", finalizer))
    }

    fn return_pods(self) -> Option<Stage> {
        Stage::writing("the pods get etcd-druid's label", relabel(Resource::Pod, self.pods(), DRUID))
    }

    /// Relabels the PVCs and the objects, and deletes the objects that etcd-druid doesn't know.
    fn return_objects(self) -> Option<Stage> {
        let name = &self.etcd.name;
        let unknown = [members_service(name), ClusterRecord::name(name), interim_role(name)];
        let patch = json!({"metadata": {"labels": {MANAGED_BY: DRUID}, "annotations": {BELONGS_TO: null}}});
        let mut writes = relabel(Resource::Claim, self.claims(), DRUID);
        for object in self.observed.objects.iter().filter(|object| object.belongs_to(&self.etcd.uid)) {
            if unknown.contains(&object.name) {
                writes.push(Write::delete(object));
            } else {
                writes.push(hand_over(object, patch.clone()));
            }
        }

        Stage::writing("the objects get etcd-druid's label", writes)
    }
}

/// Lets a selector match the pods of both managers.
fn widen(live: &LiveObject) -> Option<Write> {
    let (field, patch) = match live.kind {
        Kind::Service => ("spec.selector", json!({MANAGED_BY: null})),
        Kind::PodDisruptionBudget => {
            ("spec.selector.matchLabels", json!({"matchLabels": {MANAGED_BY: null, COMPONENT: MEMBERS}}))
        }
        _ => return None,
    };
    let is_narrow = at(&live.object, field).get(MANAGED_BY).is_some_and(|manager| manager == MANAGER);
    is_narrow.then(|| hand_over(live, json!({"spec": {"selector": patch}})))
}

//! Sends each write, and the status, as a request.

use std::time::Duration;

use kube::api::{DeleteParams, Patch, PatchParams};
use kube::core::DynamicObject;
use serde_json::{Map, Value, json};
use tokio::time::sleep;

use super::client::{Namespaced, any_version, version_preconditions};
use crate::base::kubernetes::{CallError, Target};
use crate::base::member::format::encode;
use crate::base::member::former_annotation;
use crate::base::member::{
    BOOTSTRAP_PERMIT, Config, EVICTION_REQUEST, REMOVAL_REQUEST, RemovalRequest, SNAPSHOT_REQUEST,
    TASK_REQUEST,
};
use crate::controller::change::record::record_object;
use crate::controller::diff::{differs_around, without_edits};
use crate::controller::etcd::Etcd;
use crate::controller::kind::{Kind, Resource};
use crate::controller::observe::REVISION;
use crate::controller::observe::status_record::STATUS_RECORD;
use crate::controller::ops_task::full_snapshot;
use crate::controller::plan::{VersionedRef, Write};
use crate::controller::render::verification_name;
use crate::controller::typed::object_name;
use crate::etcd::json::own::without_nulls;
use crate::etcd::raw::at;
use crate::etcd::{ALLOW_QUORUM_LOSS, LEAVE_FINALIZER, OwnedStatus};

/// How often, and how far apart, the controller checks whether a StatefulSet has let go of its
/// pods. If that takes longer, a later reconciliation creates the new StatefulSet.
const ORPHAN_CHECKS: u32 = 50;
const ORPHAN_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Returns the patch that removes annotations, also under their former names.
fn removal_patch(names: &[&'static str]) -> Value {
    let former = names.iter().filter_map(|name| former_annotation(name));
    names.iter().copied().chain(former).map(|name| (name, Value::Null)).collect()
}

impl Namespaced<'_> {
    /// Sends a write. Returns the stored object if the write is an apply.
    pub(super) async fn write(
        self,
        etcd: &Etcd,
        write: &Write,
    ) -> Result<Option<Value>, CallError> {
        match write {
            Write::Apply { kind, uid, object, .. } => {
                return self.apply_object(*kind, object, uid.as_ref()).await.map(Some);
            }
            Write::Hibernate { uid, object, .. } => {
                return self.apply_object(Kind::StatefulSet, object, Some(uid)).await.map(Some);
            }
            Write::ApplyCertificate(object) => {
                return self.apply(Resource::Certificate, object, None).await.map(Some);
            }
            Write::ApplyJob(object, uid) => {
                return self.apply(Resource::Job, object, uid.as_ref()).await.map(Some);
            }
            Write::AddFinalizer => self.set_finalizer(etcd, FinalizerChange::Add).await,
            Write::RemoveFinalizer => self.set_finalizer(etcd, FinalizerChange::Remove).await,
            Write::ClearQuorumLossPermission => {
                let patch = json!({"metadata": {"annotations": {ALLOW_QUORUM_LOSS: null}}});
                self.merge(Resource::Etcd, &etcd.into(), patch).await
            }
            Write::Delete { kind, name, uid } => self.delete_object(*kind, name, uid).await,
            Write::DeleteJob(uid) => {
                let job = any_version(&verification_name(&etcd.name), uid);
                self.delete(Resource::Job, &job, DeleteParams::background()).await
            }
            Write::RecordCluster(cluster) => {
                let record = record_object(etcd, *cluster);
                self.create(Resource::Object(Kind::ConfigMap), &record).await.map(drop)
            }
            Write::RecordStatus { uid, text } => {
                let map = any_version(&Config::name(&etcd.name), uid);
                let patch = json!({"metadata": {"annotations": {STATUS_RECORD: text}}});
                self.merge(Resource::Object(Kind::ConfigMap), &map, patch).await
            }
            Write::CreateOpsTask(name) => {
                self.create(Resource::Task, &json!(full_snapshot(etcd, name))).await.map(drop)
            }
            Write::ReplacePod { pod, .. } => {
                self.delete(Resource::Pod, pod, DeleteParams::default()).await
            }
            Write::ResizePod { pod, containers } => self.resize_pod(pod, containers).await,
            Write::MarkRevision(pod, revision) => {
                self.merge(
                    Resource::Pod,
                    pod,
                    json!({"metadata": {"labels": {REVISION: revision}}}),
                )
                .await
            }
            Write::GrowVolume { claim, size, .. } => {
                let patch = json!({"spec": {"resources": {"requests": {"storage": size}}}});
                self.merge(Resource::Claim, claim, patch).await
            }
            Write::DeleteClaim { claim, pod, by_force } => {
                self.delete_claim(claim, pod.as_ref(), *by_force).await
            }
            Write::OrphanPods { uid, successor } => {
                self.orphan_pods(etcd, uid, successor.as_ref()).await
            }
            Write::GrantBootstrap(pod, permit) => {
                self.annotate_pod(pod, json!({BOOTSTRAP_PERMIT: encode(permit)})).await
            }
            Write::RevokeBootstrap(pod) => {
                self.annotate_pod(pod, removal_patch(&[BOOTSTRAP_PERMIT])).await
            }
            Write::RequestRemoval(pod, request) => self.request_removal(pod, request).await,
            Write::RequestEviction(pod, request) => {
                self.annotate_pod(pod, json!({EVICTION_REQUEST: encode(request)})).await
            }
            Write::RequestTask(pod, request) => {
                self.annotate_pod(pod, json!({TASK_REQUEST: encode(request)})).await
            }
            Write::RevokeRequests(pod) => {
                self.annotate_pod(
                    pod,
                    removal_patch(&[REMOVAL_REQUEST, EVICTION_REQUEST, TASK_REQUEST]),
                )
                .await
            }
            Write::RevokeTask(pod) => self.annotate_pod(pod, removal_patch(&[TASK_REQUEST])).await,
            Write::RequestSnapshot(pod, request) => {
                self.annotate_pod(pod, json!({SNAPSHOT_REQUEST: request.as_ref().map(encode)}))
                    .await
            }
            Write::StopSource(_, patch) | Write::HandOver(patch) | Write::Adopt(_, patch) => {
                Namespaced { client: self.client, namespace: &patch.namespace }
                    .merge(patch.resource, &patch.object, patch.patch.clone())
                    .await
            }
            Write::PutSecret(secret) => self.put_secret(etcd, secret).await,
        }
        .map(|()| None)
    }

    async fn delete_object(self, kind: Kind, name: &str, uid: &str) -> Result<(), CallError> {
        // A StatefulSet stays until its pods are gone, and so do the objects that the pods
        // need.
        let params = if kind == Kind::StatefulSet {
            DeleteParams::foreground()
        } else {
            DeleteParams::background()
        };
        self.delete(Resource::Object(kind), &any_version(name, uid), params).await
    }

    async fn delete_claim(
        self,
        claim: &VersionedRef,
        pod: Option<&VersionedRef>,
        by_force: bool,
    ) -> Result<(), CallError> {
        self.delete(Resource::Claim, claim, DeleteParams::default()).await?;

        // Kubernetes keeps a PVC while its pod exists.
        let Some(pod) = pod else { return Ok(()) };
        let params =
            DeleteParams { grace_period_seconds: by_force.then_some(0), ..DeleteParams::default() };
        self.delete(Resource::Pod, pod, params).await
    }

    async fn request_removal(
        self,
        pod: &VersionedRef,
        request: &RemovalRequest,
    ) -> Result<(), CallError> {
        // Write the request for an agent of the first release too: under the annotation's former
        // name, and without the format version that `encode` adds.
        let former =
            former_annotation(REMOVAL_REQUEST).map(|name| (name, json!(request).to_string()));
        self.annotate_pod(
            pod,
            former.into_iter().chain([(REMOVAL_REQUEST, encode(request))]).collect(),
        )
        .await
    }

    async fn annotate_pod(self, pod: &VersionedRef, annotations: Value) -> Result<(), CallError> {
        self.merge(Resource::Pod, pod, json!({"metadata": {"annotations": annotations}})).await
    }

    /// Writes the status, and returns the Etcd as the API server has stored it.
    pub(super) async fn write_status(
        self,
        etcd: &Etcd,
        status: &OwnedStatus,
    ) -> Result<DynamicObject, CallError> {
        let patch = json!({
            "metadata": version_preconditions(&etcd.into()),
            "status": changed_fields(&etcd.status, status)
        });
        self.patch_status(Resource::Etcd, &etcd.name, patch).await
    }

    /// Applies an object. If a person's edits survive or break the apply, removes them with a merge
    /// patch, and applies again.
    ///
    /// An apply matches list entries by key, such as a port's number and protocol, so an entry with
    /// an edited key stays as a duplicate of the rendered one. An apply also keeps fields that
    /// others have added.
    async fn apply_object(
        self,
        kind: Kind,
        object: &Value,
        uid: Option<&String>,
    ) -> Result<Value, CallError> {
        let resource = Resource::Object(kind);
        let spec_of = |object| at(object, "spec");
        let wanted = spec_of(object);
        let applied = self.apply(resource, object, uid).await;
        let may_be_edited = match &applied {
            Ok(stored) => without_edits(&[], wanted, spec_of(stored)) != *spec_of(stored),
            Err(error) => error.invalid_fields().next().is_some(),
        };
        // Without a UID, the object is new and has no edits.
        let Some(uid) = uid else { return applied };
        if !may_be_edited {
            return applied;
        }

        let name = object_name(object);
        let Some(live) = self.get(resource, name).await? else { return applied };
        let live_spec = spec_of(&live.data);
        let repaired = without_edits(&[], wanted, live_spec);
        // Repair after a rejection only if the edits are at a rejected field. Otherwise the patch
        // would store a part of an object that stays rejected.
        if let Err(error) = &applied
            && !error.invalid_fields().any(|field| differs_around(field, live_spec, &repaired))
        {
            return applied;
        }

        let resource_version = live.metadata.resource_version.unwrap_or_default();
        let as_read = VersionedRef { resource_version, ..any_version(name, uid) };
        self.merge(resource, &as_read, json!({"spec": repaired})).await?;
        self.apply(resource, object, Some(uid)).await
    }

    async fn set_finalizer(self, etcd: &Etcd, change: FinalizerChange) -> Result<(), CallError> {
        // A merge patch replaces the whole list, so it needs the resource version as precondition.
        // Read the Etcd again, since a write of the status may have outdated the one in `etcd`.
        let Some(live) = self.get(Resource::Etcd, &etcd.name).await? else { return Ok(()) };
        let current = VersionedRef {
            resource_version: live.metadata.resource_version.unwrap_or_default(),
            ..etcd.into()
        };
        let finalizers = updated_finalizers(&live.metadata.finalizers.unwrap_or_default(), change);
        self.merge(Resource::Etcd, &current, json!({"metadata": {"finalizers": finalizers}})).await
    }

    async fn resize_pod(self, pod: &VersionedRef, containers: &[Value]) -> Result<(), CallError> {
        let patch = Patch::Strategic(
            json!({"metadata": version_preconditions(pod), "spec": {"containers": containers}}),
        );
        let (api, target) = self.request("patch", Resource::Pod, &pod.name);
        let target = Target { resource: "pods/resize", ..target };
        target
            .call(api.patch_subresource("resize", &pod.name, &PatchParams::default(), &patch))
            .await
            .map(drop)
    }

    /// Deletes the StatefulSet without its pods. Once it is gone, applies `successor`, the
    /// StatefulSet that adopts the pods.
    async fn orphan_pods(
        self,
        etcd: &Etcd,
        uid: &str,
        successor: Option<&Value>,
    ) -> Result<(), CallError> {
        let sets = Resource::Object(Kind::StatefulSet);
        self.delete(sets, &any_version(&etcd.name, uid), DeleteParams::orphan()).await?;
        let Some(successor) = successor else { return Ok(()) };

        for _ in 0..ORPHAN_CHECKS {
            sleep(ORPHAN_CHECK_INTERVAL).await;
            if self.get(sets, &etcd.name).await?.is_none() {
                return self.apply(sets, successor, None).await.map(drop);
            }
        }
        Ok(())
    }
}

/// Returns the fields of the status that differ, as a merge patch.
fn changed_fields(before: &OwnedStatus, after: &OwnedStatus) -> Map<String, Value> {
    let before = json!(before);
    let Value::Object(after) = json!(after) else { return Map::new() };
    let differ = after.into_iter().filter(|(key, value)| before.get(key) != Some(value));
    differ.map(|(key, value)| (key.clone(), replacement_patch(before.get(&key), value))).collect()
}

/// Returns the merge patch from `before` to `after`, in which an unset field is `null`. Keeps the
/// `null` of a direct field that `before` has, which removes that field, and drops all others.
fn replacement_patch(before: Option<&Value>, after: Value) -> Value {
    let Some(Value::Object(before)) = before else { return without_nulls(after) };
    let Value::Object(fields) = &after else { return without_nulls(after) };
    let written = fields.iter().filter(|(key, value)| {
        let stays_absent = value.is_null() && before.get(key.as_str()).is_none_or(Value::is_null);
        !stays_absent
    });
    written.map(|(key, value)| (key, without_nulls(value.clone()))).collect()
}

/// What happens to the controller's finalizer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FinalizerChange {
    Add,
    Remove,
}

fn updated_finalizers(present: &[String], change: FinalizerChange) -> Vec<String> {
    let mut finalizers = present.to_vec();
    finalizers.retain(|finalizer| finalizer != LEAVE_FINALIZER);
    if change == FinalizerChange::Add {
        finalizers.push(LEAVE_FINALIZER.to_owned());
    }
    finalizers
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn what_is_no_more_is_written_as_nothing() {
        let before = OwnedStatus {
            other_voters: vec!["c2-0".to_owned()],
            join: Some("1/3 joined".to_owned()),
            replicas: Some(3),
            ..OwnedStatus::default()
        };

        let after = OwnedStatus { replicas: Some(3), ..OwnedStatus::default() };
        assert_eq!(
            Value::Object(changed_fields(&before, &after)),
            json!({"otherVoters": [], "join": null})
        );
        assert!(changed_fields(&after, &after).is_empty());

        let scaled =
            |autoscaling| serde_json::from_value(json!({"autoscaling": autoscaling})).unwrap();
        let patch = changed_fields(
            &scaled(json!({"cpu": "1", "quota": "1Gi"})),
            &scaled(json!({"quota": "1Gi"})),
        );
        assert_eq!(
            patch["autoscaling"],
            json!({"cpu": null, "quota": "1Gi", "computeChanges": []})
        );

        let all = changed_fields(&after, &before);
        assert_eq!(all.keys().collect::<Vec<_>>(), ["join", "otherVoters"]);
    }
}

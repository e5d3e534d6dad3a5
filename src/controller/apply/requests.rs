//! Applies a decision: the status, the events, and each step as a request.

use k8s_openapi::api::core::v1::{ConfigMap, ObjectReference, PersistentVolumeClaim, Pod as KubernetesPod};
use kube::Api;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions, PropagationPolicy};
use kube::core::{ApiResource, DynamicObject};
use kube::runtime::events::{Event, EventType};
use serde_json::{Map, Value, json};

use super::reconciler::{ReconcileError, Reconciler};
use super::watches::{etcds, pods};
use crate::controller::decide::Reconciliation;
use crate::controller::diff::difference;
use crate::controller::etcd::{Etcd, without_nulls};
use crate::controller::kind::Kind;
use crate::controller::observe::REVISION;
use crate::controller::ops_task::{TASKS, full_snapshot, ops_tasks};
use crate::controller::plan::{MergePatch, Patched, Step, VersionedRef, record_object};
use crate::controller::problem::{Problem, ProblemCode};
use crate::controller::render::{MANAGER, with};
use crate::controller::status::EtcdEvent;
use crate::etcd::{ALLOW_QUORUM_LOSS, DEFINITION, GROUP, KIND, LEAVE_FINALIZER, OwnedStatus, VERSION};
use crate::kubernetes::{CallError, Target, causes};
use crate::member::format::encode;
use crate::member::{
    BOOTSTRAP_PERMIT, ClusterId, ClusterRecord, EVICTION_REQUEST, REMOVAL_REQUEST, TASK_REQUEST,
};
use crate::renamed::former_annotation;

/// Returns the patch that removes annotations, also under their former names.
fn revoked(names: &[&'static str]) -> Vec<(&'static str, Value)> {
    let former = names.iter().filter_map(|name| former_annotation(name));
    names.iter().copied().chain(former).map(|name| (name, Value::Null)).collect()
}

impl Reconciler {
    /// Writes the status first, since it records an attempt to bootstrap before a permit of it is granted; then takes the steps.
    /// Returns the steps that failed. Only a status that can't be written stops everything.
    pub(super) async fn apply(
        &self,
        etcd: &Etcd,
        decided: &Reconciliation,
    ) -> Result<Vec<Problem>, ReconcileError> {
        let (decision, mut failures) = (&decided.decision, Vec::new());
        if decision.status != etcd.status {
            let stored = self.write_status(etcd, &decision.status).await?;
            // An operation does nothing before its record is read back.
            if stored.operations.len() != decision.status.operations.len() {
                let message = "status.operations was not kept, without which no operation begins: install the CRD of this \
                               version (etcd-warden crd)";
                failures.push(Problem::new(ProblemCode::CreateOpsTask, message));
            }
        }
        self.publish(etcd, &decision.events).await;
        for step in &decision.steps {
            self.health.metrics.writes.inc();
            if let Err(error) = self.step(etcd, step).await {
                // Somebody else has written the object first. The next reconciliation sees what they changed.
                if !error.is_conflict() || matches!(step, Step::Apply { .. }) {
                    failures.push(Problem::new(code(step, &error), error.to_string()));
                }
            }
        }
        for request in &decided.requests {
            self.health.metrics.writes.inc();
            let written =
                self.annotate(etcd, &request.pod, &[(request.annotation, json!(request.value))]).await;
            if let Some(error) = written.err().filter(|error| !error.is_conflict() && !error.is_not_found()) {
                failures.push(Problem::new(ProblemCode::PatchPod, error.to_string()));
            }
        }
        for write in &decided.volumes {
            self.health.metrics.writes.inc();
            if let Some(error) =
                self.write_volume(etcd, write).await.err().filter(|error| !error.is_conflict())
            {
                failures.push(Problem::new(ProblemCode::ReplacePod, error.to_string()));
            }
        }
        if let Some(stop) = &decided.stop
            && let Some(error) = self.merge(stop).await.err().filter(|error| !error.is_conflict())
        {
            failures.push(Problem::new(ProblemCode::Sync(Kind::StatefulSet), error.to_string()));
        }
        if decision.steps.contains(&Step::RemoveFinalizer) {
            self.forget(etcd);
        }
        Ok(failures)
    }

    pub(super) async fn step(&self, etcd: &Etcd, step: &Step) -> Result<(), CallError> {
        match step {
            Step::AddFinalizer => self.set_finalizer(etcd, true).await,
            Step::RemoveFinalizer => self.set_finalizer(etcd, false).await,
            Step::Apply { kind, name, uid, object } => {
                self.apply_object(etcd, *kind, name, uid.as_deref(), object).await
            }
            Step::Delete { kind, name, uid } => self.delete(etcd, *kind, name, uid).await,
            Step::ReplacePod { pod, .. } => self.delete_pod(etcd, pod).await,
            Step::ResizePod { pod, containers } => self.resize_pod(etcd, pod, containers).await,
            Step::MarkRevision(pod, revision) => {
                self.patch_pod(&etcd.namespace, pod, "labels", &[(REVISION, revision.as_str().into())]).await
            }
            Step::GrowVolume { claim, size, .. } => self.grow(etcd, claim, size).await,
            Step::GrantBootstrap(pod, permit) => {
                self.annotate(etcd, pod, &[(BOOTSTRAP_PERMIT, encode(permit).into())]).await
            }
            Step::RevokeBootstrap(pod) => self.annotate(etcd, pod, &revoked(&[BOOTSTRAP_PERMIT])).await,
            Step::RequestRemoval(pod, request) => {
                let former =
                    former_annotation(REMOVAL_REQUEST).map(|name| (name, json!(request).to_string().into()));
                let both: Vec<_> =
                    former.into_iter().chain([(REMOVAL_REQUEST, encode(request).into())]).collect();
                self.annotate(etcd, pod, &both).await
            }
            Step::RequestEviction(pod, request) => {
                self.annotate(etcd, pod, &[(EVICTION_REQUEST, encode(request).into())]).await
            }
            Step::RequestTask(pod, request) => {
                self.annotate(etcd, pod, &[(TASK_REQUEST, encode(request).into())]).await
            }
            Step::CreateOpsTask(name) => {
                let api = Api::namespaced_with(self.client.clone(), &etcd.namespace, &ops_tasks());
                let target = Target::in_namespace("create", TASKS, &etcd.namespace, name);
                target.call(api.create(&PostParams::default(), &full_snapshot(etcd, name))).await.map(drop)
            }
            Step::RevokeRequests(pod) => {
                self.annotate(etcd, pod, &revoked(&[REMOVAL_REQUEST, EVICTION_REQUEST, TASK_REQUEST])).await
            }
            Step::RecordCluster(cluster) => self.record_cluster(etcd, *cluster).await,
            Step::ClearQuorumLossPermission => self.clear_quorum_loss_permission(etcd).await,
        }
    }

    /// Writes the status, and returns what the API server has kept of it.
    pub(super) async fn write_status(
        &self,
        etcd: &Etcd,
        status: &OwnedStatus,
    ) -> Result<OwnedStatus, ReconcileError> {
        self.health.metrics.writes.inc();
        let patch = json!({
            "metadata": {"resourceVersion": etcd.resource_version, "uid": etcd.uid},
            "status": changed(&etcd.status, status),
        });
        let target =
            Target::in_namespace("patch", "etcds/status.druid.gardener.cloud", &etcd.namespace, &etcd.name);
        let written = target
            .call(self.etcds(etcd).patch_status(&etcd.name, &PatchParams::default(), &Patch::Merge(patch)))
            .await?;
        let stored = Etcd::read(&written)?.status;
        if stored.bootstrap_attempt == status.bootstrap_attempt {
            Ok(stored)
        } else {
            Err(ReconcileError::OldDefinition)
        }
    }

    async fn set_finalizer(&self, etcd: &Etcd, with_ours: bool) -> Result<(), CallError> {
        // The status may have been written since. The list of finalizers is replaced as a whole, so it must not have changed.
        let target = |verb| Target::in_namespace(verb, DEFINITION, &etcd.namespace, &etcd.name);
        let Some(now) = target("get").call(self.etcds(etcd).get_opt(&etcd.name)).await? else {
            return Ok(());
        };
        let present = now.metadata.finalizers.unwrap_or_default();
        let patch = json!({"metadata": {
            "resourceVersion": now.metadata.resource_version, "uid": etcd.uid, "finalizers": finalizers(&present, with_ours),
        }});
        let (api, params, patch) = (self.etcds(etcd), PatchParams::default(), Patch::Merge(patch));
        target("patch").call(api.patch(&etcd.name, &params, &patch)).await.map(drop)
    }

    async fn clear_quorum_loss_permission(&self, etcd: &Etcd) -> Result<(), CallError> {
        let patch = json!({"metadata": {
            "resourceVersion": etcd.resource_version, "uid": etcd.uid, "annotations": {ALLOW_QUORUM_LOSS: null},
        }});
        let target = Target::in_namespace("patch", DEFINITION, &etcd.namespace, &etcd.name);
        let (api, params) = (self.etcds(etcd), PatchParams::default());
        target.call(api.patch(&etcd.name, &params, &Patch::Merge(patch))).await.map(drop)
    }

    /// Applies an existing object by its UID, and a new one without force: another owner's object that was created in between
    /// is a conflict.
    pub(super) async fn apply_object(
        &self,
        etcd: &Etcd,
        kind: Kind,
        name: &str,
        uid: Option<&str>,
        object: &Value,
    ) -> Result<(), CallError> {
        let mut object = object.clone();
        let mut params = PatchParams::apply(MANAGER);
        if let (Some(uid), Some(metadata)) = (uid, object.get_mut("metadata").and_then(Value::as_object_mut))
        {
            metadata.insert("uid".to_owned(), uid.into());
            params = params.force();
        }
        let target = Target::in_namespace("patch", kind.resource(), &etcd.namespace, name);
        let patch = Patch::Apply(&object);
        let applied = target.clone().call(self.objects(etcd, kind).patch(name, &params, &patch)).await?;
        // It would be applied again and again.
        match difference(&object, &serde_json::to_value(applied).unwrap_or_default()) {
            None => Ok(()),
            Some(place) => {
                tracing::debug!(%place, name, kind = kind.name(), "the applied object has other values");
                Err(target.odd(
                    "the applied object has other values: a webhook or another controller changes it, and must be stopped",
                ))
            }
        }
    }

    async fn delete(&self, etcd: &Etcd, kind: Kind, name: &str, uid: &str) -> Result<(), CallError> {
        // A StatefulSet stays until its pods are gone, and so does what they need.
        let policy = if kind == Kind::StatefulSet {
            PropagationPolicy::Foreground
        } else {
            PropagationPolicy::Background
        };
        let target = Target::in_namespace("delete", kind.resource(), &etcd.namespace, name);
        let params = delete_params(uid, None, Some(policy));
        gone(target.call(self.objects(etcd, kind).delete(name, &params)).await.map(drop))
    }

    pub(super) async fn delete_pod(&self, etcd: &Etcd, pod: &VersionedRef) -> Result<(), CallError> {
        let target = Target::in_namespace("delete", "pods", &etcd.namespace, &pod.name);
        let params = delete_params(&pod.uid, Some(&pod.resource_version), None);
        gone(target.call(self.pods_of(etcd).delete(&pod.name, &params)).await.map(drop))
    }

    async fn resize_pod(
        &self,
        etcd: &Etcd,
        pod: &VersionedRef,
        containers: &[Value],
    ) -> Result<(), CallError> {
        let patch = json!({"metadata": version(pod), "spec": {"containers": containers}});
        let target = Target::in_namespace("patch", "pods/resize", &etcd.namespace, &pod.name);
        let (api, params, patch) = (self.pods_of(etcd), PatchParams::default(), Patch::Strategic(patch));
        target.call(api.patch_subresource("resize", &pod.name, &params, &patch)).await.map(drop)
    }

    async fn grow(&self, etcd: &Etcd, claim: &VersionedRef, size: &str) -> Result<(), CallError> {
        let spec = json!({"resources": {"requests": {"storage": size}}});
        let patch = Patch::Merge(json!({"metadata": version(claim), "spec": spec}));
        let target = Target::in_namespace("patch", "persistentvolumeclaims", &etcd.namespace, &claim.name);
        let api: Api<PersistentVolumeClaim> = Api::namespaced(self.client.clone(), &etcd.namespace);
        target.call(api.patch(&claim.name, &PatchParams::default(), &patch)).await.map(drop)
    }

    async fn annotate(
        &self,
        etcd: &Etcd,
        pod: &VersionedRef,
        annotations: &[(&str, Value)],
    ) -> Result<(), CallError> {
        self.patch_pod(&etcd.namespace, pod, "annotations", annotations).await
    }

    pub(super) async fn merge(
        &self,
        MergePatch { resource, namespace, object, patch }: &MergePatch,
    ) -> Result<(), CallError> {
        self.health.metrics.writes.inc();
        let (resource, title) = match resource {
            Patched::Object(kind) => (kind.api_resource(), kind.resource()),
            Patched::Pod => (pods(), "pods"),
            Patched::Claim => (ApiResource::erase::<PersistentVolumeClaim>(&()), "persistentvolumeclaims"),
            Patched::Etcd => (etcds(), DEFINITION),
        };
        let metadata = patch.get("metadata").and_then(Value::as_object).cloned().unwrap_or_default();
        let metadata =
            metadata.into_iter().fold(version(object), |all, (name, value)| with(all, &name, Some(value)));
        let patch = Patch::Merge(with(patch.clone(), "metadata", Some(metadata)));
        let api: Api<DynamicObject> = Api::namespaced_with(self.client.clone(), namespace, &resource);
        let target = Target::in_namespace("patch", title, namespace, &object.name);
        target.call(api.patch(&object.name, &PatchParams::default(), &patch)).await.map(drop)
    }

    /// Changes labels or annotations of a pod.
    async fn patch_pod(
        &self,
        namespace: &str,
        pod: &VersionedRef,
        part: &str,
        values: &[(&str, Value)],
    ) -> Result<(), CallError> {
        let values: Map<String, Value> =
            values.iter().map(|(key, value)| ((*key).to_owned(), value.clone())).collect();
        let patch = json!({"metadata": with(version(pod), part, Some(values.into()))});
        let target = Target::in_namespace("patch", "pods", namespace, &pod.name);
        let (api, params) =
            (Api::<KubernetesPod>::namespaced(self.client.clone(), namespace), PatchParams::default());
        target.call(api.patch(&pod.name, &params, &Patch::Merge(patch))).await.map(drop)
    }

    async fn record_cluster(&self, etcd: &Etcd, cluster: ClusterId) -> Result<(), CallError> {
        let name = ClusterRecord::name(&etcd.name);
        let target = Target::in_namespace("create", "configmaps", &etcd.namespace, &name);
        let record = serde_json::from_value(record_object(etcd, cluster));
        let record: ConfigMap = record.map_err(|_| target.clone().odd("the record is no ConfigMap"))?;
        let api: Api<ConfigMap> = Api::namespaced(self.client.clone(), &etcd.namespace);
        target.call(api.create(&PostParams::default(), &record)).await.map(drop)
    }

    pub(super) async fn publish(&self, etcd: &Etcd, events: &[EtcdEvent]) {
        let about = ObjectReference {
            api_version: Some(format!("{GROUP}/{VERSION}")),
            kind: Some(KIND.to_owned()),
            name: Some(etcd.name.clone()),
            namespace: Some(etcd.namespace.clone()),
            uid: Some(etcd.uid.clone()),
            ..ObjectReference::default()
        };
        for event in events {
            tracing::info!(namespace = %etcd.namespace, name = %etcd.name, reason = %event.reason, "{}", event.text);
            self.publish_about(&about, event, event.member.as_ref().map(|member| pod_of(etcd, member))).await;
        }
    }

    /// Writes an event about any object, perhaps with a related one.
    pub(super) async fn publish_about(
        &self,
        about: &ObjectReference,
        event: &EtcdEvent,
        secondary: Option<ObjectReference>,
    ) {
        let published = Event {
            type_: if event.is_warning { EventType::Warning } else { EventType::Normal },
            reason: event.reason.clone(),
            note: Some(event.text.clone()),
            action: event.action.to_owned(),
            secondary,
        };
        let target =
            Target { namespace: about.namespace.clone(), ..Target::all("create", "events.events.k8s.io") };
        if let Err(error) = target.call(self.recorder.of(&event.text).publish(&published, about)).await {
            tracing::warn!(error = %causes(&error), "event not written");
        }
    }

    fn etcds(&self, etcd: &Etcd) -> Api<DynamicObject> {
        Api::namespaced_with(self.client.clone(), &etcd.namespace, &etcds())
    }

    pub(super) fn objects(&self, etcd: &Etcd, kind: Kind) -> Api<DynamicObject> {
        Api::namespaced_with(self.client.clone(), &etcd.namespace, &kind.api_resource())
    }

    fn pods_of(&self, etcd: &Etcd) -> Api<KubernetesPod> {
        Api::namespaced(self.client.clone(), &etcd.namespace)
    }
}

/// Returns the metadata with which a patch fails if the object has changed since it was observed.
fn version(object: &VersionedRef) -> Value {
    json!({"uid": object.uid, "resourceVersion": object.resource_version})
}

/// Refers to a member's pod. The member's name may have a prefix that the pod's hasn't.
fn pod_of(etcd: &Etcd, member: &str) -> ObjectReference {
    let ordinal = member.rsplit('-').next().unwrap_or_default();
    ObjectReference {
        api_version: Some("v1".to_owned()),
        kind: Some("Pod".to_owned()),
        name: Some(format!("{}-{ordinal}", etcd.name)),
        namespace: Some(etcd.namespace.clone()),
        ..ObjectReference::default()
    }
}

pub(super) fn delete_params(
    uid: &str,
    version: Option<&str>,
    policy: Option<PropagationPolicy>,
) -> DeleteParams {
    let preconditions =
        Preconditions { uid: Some(uid.to_owned()), resource_version: version.map(str::to_owned) };
    DeleteParams { preconditions: Some(preconditions), propagation_policy: policy, ..DeleteParams::default() }
}

/// An object that is gone needn't be deleted.
pub(super) fn gone(done: Result<(), CallError>) -> Result<(), CallError> {
    match done {
        Err(error) if error.is_not_found() => Ok(()),
        done => done,
    }
}

/// Returns the fields of the status that differ, as a merge patch.
fn changed(before: &OwnedStatus, after: &OwnedStatus) -> Map<String, Value> {
    let (before, Value::Object(after)) = (json!(before), json!(after)) else { return Map::new() };
    let differ = after.into_iter().filter(|(key, value)| before.get(key) != Some(value));
    differ
        .map(|(key, value)| (replacing(before.get(&key), value), key))
        .map(|(value, key)| (key, value))
        .collect()
}

/// Returns the patch that replaces a value. Only a field that is to go is `null` in it.
fn replacing(before: Option<&Value>, after: Value) -> Value {
    let (Some(Value::Object(before)), Value::Object(fields)) = (before, &after) else {
        return without_nulls(after);
    };
    let stays_absent =
        |key: &str, value: &Value| value.is_null() && before.get(key).is_none_or(Value::is_null);
    let written = fields.iter().filter(|(key, value)| !stays_absent(key, value));
    written.map(|(key, value)| (key, without_nulls(value.clone()))).collect()
}

fn code(step: &Step, error: &CallError) -> ProblemCode {
    match step {
        Step::AddFinalizer | Step::RemoveFinalizer => ProblemCode::Finalizer,
        Step::ClearQuorumLossPermission => ProblemCode::PatchEtcd,
        Step::Apply { kind, .. } => ProblemCode::Sync(*kind),
        Step::Delete { kind, .. } => ProblemCode::Delete(*kind),
        Step::ReplacePod { .. } => ProblemCode::ReplacePod,
        Step::ResizePod { .. } if error.is_final() => ProblemCode::ResizeUnsupported,
        Step::ResizePod { .. } => ProblemCode::ResizePod,
        Step::GrowVolume { ordinal, .. } => ProblemCode::GrowVolume(*ordinal),
        Step::GrantBootstrap(..)
        | Step::RevokeBootstrap(_)
        | Step::RequestRemoval(..)
        | Step::RequestEviction(..)
        | Step::RequestTask(..)
        | Step::MarkRevision(..)
        | Step::RevokeRequests(_) => ProblemCode::PatchPod,
        Step::RecordCluster(_) => ProblemCode::RecordCluster,
        Step::CreateOpsTask(_) => ProblemCode::CreateOpsTask,
    }
}

/// Returns the finalizers of an Etcd, with or without the controller's own.
fn finalizers(present: &[String], with_ours: bool) -> Vec<String> {
    let others = present.iter().filter(|finalizer| *finalizer != LEAVE_FINALIZER).cloned();
    others.chain(with_ours.then(|| LEAVE_FINALIZER.to_owned())).collect()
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
        assert_eq!(Value::Object(changed(&before, &after)), json!({"otherVoters": [], "join": null}));
        assert!(changed(&after, &after).is_empty());
        let scaled = |autoscaling| serde_json::from_value(json!({"autoscaling": autoscaling})).unwrap();
        let patch = changed(&scaled(json!({"cpu": "1", "quota": "1Gi"})), &scaled(json!({"quota": "1Gi"})));
        assert_eq!(patch["autoscaling"], json!({"cpu": null, "quota": "1Gi", "computeChanges": []}));
        let all = changed(&after, &before);
        assert_eq!(all.keys().collect::<Vec<_>>(), ["join", "otherVoters"]);
    }
}

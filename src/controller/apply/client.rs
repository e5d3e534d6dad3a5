//! Requests for the objects of one namespace. An error names verb, resource and object.

use k8s_openapi::api::batch::v1::CronJob;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, ResourceQuota, Secret};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::core::{ApiResource, DynamicObject, DynamicResourceScope, GroupVersionKind};
use kube::{Api, Client};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::tolerant::Tolerant;
use crate::base::kubernetes::{CallError, Target};
use crate::controller::kind::Resource;
use crate::controller::ops_task::{TASKS, ops_tasks};
use crate::controller::plan::VersionedRef;
use crate::controller::render::MANAGER;
use crate::controller::typed::{Unparsable, object_name};
use crate::etcd::namespaces::WatchScope;
use crate::etcd::{DEFINITION, GROUP, KIND, RESOURCE, VERSION};

/// Describes Etcds for the API server's client.
pub(crate) fn etcds() -> ApiResource {
    ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(GROUP, VERSION, KIND), RESOURCE)
}

impl Resource {
    /// Returns the description of the resource that kube's dynamic client needs.
    pub(super) fn api_resource(self) -> ApiResource {
        match self {
            Self::Object(kind) => kind.api_resource(),
            Self::Pod => ApiResource::erase::<Pod>(&()),
            Self::Claim => ApiResource::erase::<PersistentVolumeClaim>(&()),
            Self::Secret => ApiResource::erase::<Secret>(&()),
            Self::Quota => ApiResource::erase::<ResourceQuota>(&()),
            Self::Job => ApiResource::erase::<CronJob>(&()),
            Self::Certificate => ApiResource::from_gvk(&GroupVersionKind::gvk(
                "cert-manager.io",
                "v1",
                "Certificate",
            )),
            Self::Etcd => etcds(),
            Self::Task => ops_tasks(),
        }
    }

    /// Returns the name of the resource in error messages.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Object(kind) => kind.resource(),
            Self::Pod => "pods",
            Self::Claim => "persistentvolumeclaims",
            Self::Secret => "secrets",
            Self::Quota => "resourcequotas",
            Self::Job => "cronjobs.batch",
            Self::Certificate => "certificates.cert-manager.io",
            Self::Etcd => DEFINITION,
            Self::Task => TASKS,
        }
    }

    /// Returns the client for a list or a watch.
    pub(super) fn api<K>(self, client: &Client, scope: &WatchScope) -> Api<K>
    where
        K: kube::Resource<DynamicType = ApiResource, Scope = DynamicResourceScope>,
    {
        let resource = self.api_resource();
        match scope {
            WatchScope::All => Api::all_with(client.clone(), &resource),
            WatchScope::Namespace(namespace) => {
                Api::namespaced_with(client.clone(), namespace, &resource)
            }
        }
    }
}

/// Why the inputs for an Etcd's reconciliation can't be collected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CollectError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Unparsable(#[from] Unparsable),
}

/// A client for the objects of one namespace.
#[derive(Clone, Copy)]
pub(super) struct Namespaced<'a> {
    pub(super) client: &'a Client,
    pub(super) namespace: &'a str,
}

impl Namespaced<'_> {
    /// Returns the client for a request, and the `Target` that names the request in its errors.
    /// `Tolerant` drops the answer's `managedFields`, which are half of an object's size.
    pub(super) fn request(
        self,
        verb: &'static str,
        resource: Resource,
        name: &str,
    ) -> (Api<Tolerant>, Target) {
        self.request_as(verb, resource, name)
    }

    fn request_as<K>(self, verb: &'static str, resource: Resource, name: &str) -> (Api<K>, Target)
    where
        K: kube::Resource<DynamicType = ApiResource, Scope = DynamicResourceScope>,
    {
        let api =
            Api::namespaced_with(self.client.clone(), self.namespace, &resource.api_resource());
        let target = Target::in_namespace(verb, resource.name(), self.namespace, name);
        (api, target)
    }

    pub(super) async fn get(
        self,
        resource: Resource,
        name: &str,
    ) -> Result<Option<DynamicObject>, CallError> {
        // Keep the `managedFields` of the objects that the controller renders: it rewrites them
        // when it adopts an object that a backup tool has restored.
        if let Resource::Object(_) = resource {
            let (api, target) = self.request_as::<DynamicObject>("get", resource, name);
            return unless_gone(target.call(api.get(name)).await);
        }

        let (api, target) = self.request("get", resource, name);
        unless_gone(target.call(api.get(name)).await.map(Into::into))
    }

    /// Lists the objects that match a label selector. Returns JSON, since typed objects would drop
    /// the fields that a later Kubernetes adds.
    pub(super) async fn list(
        self,
        resource: Resource,
        labels: &str,
    ) -> Result<Vec<Value>, CallError> {
        let (api, target) = self.request("list", resource, "");
        let listed = Target { name: None, ..target }
            .call(api.list(&ListParams::default().labels(labels)))
            .await?;
        Ok(listed.items.into_iter().map(|object| into_json(object.into())).collect())
    }

    pub(super) async fn create(
        self,
        resource: Resource,
        object: &Value,
    ) -> Result<DynamicObject, CallError> {
        self.post(resource, object, PostParams { dry_run: false, field_manager: None }).await
    }

    pub(super) async fn create_as_dry_run(
        self,
        resource: Resource,
        object: &Value,
    ) -> Result<DynamicObject, CallError> {
        self.post(resource, object, PostParams { dry_run: true, field_manager: None }).await
    }

    async fn post(
        self,
        resource: Resource,
        object: &Value,
        params: PostParams,
    ) -> Result<DynamicObject, CallError> {
        let (api, target) = self.request_as("create", resource, object_name(object));
        let object = DynamicObject::deserialize(object)
            .map_err(|error| target.clone().unexpected_answer(error.to_string()))?;
        target.call(api.create(&params, &object)).await
    }

    /// Sends a server-side apply. With the `uid` of an existing object, the apply is forced. A new
    /// object isn't forced, so that one that another owner has just created causes a conflict.
    pub(super) async fn apply(
        self,
        resource: Resource,
        object: &Value,
        uid: Option<&String>,
    ) -> Result<Value, CallError> {
        let (api, target) = self.request("patch", resource, object_name(object));
        let params = PatchParams {
            // A Certificate comes without a UID even if it exists.
            force: uid.is_some() || resource == Resource::Certificate,
            ..PatchParams::apply(MANAGER)
        };
        let mut patch = object.clone();
        json_patch::merge(&mut patch, &json!({"metadata": {"uid": uid}}));

        match target
            .clone()
            .call(api.patch(object_name(object), &params, &Patch::Apply(patch)))
            .await
        {
            Err(error) if error.is_not_found() && resource == Resource::Certificate => {
                Err(target.unexpected_answer("the resource doesn't exist: install cert-manager"))
            }
            answer => Ok(into_json(answer?.into())),
        }
    }

    /// Sends a merge patch, which fails if the object has changed since it was observed.
    pub(super) async fn merge(
        self,
        resource: Resource,
        object: &VersionedRef,
        mut patch: Value,
    ) -> Result<(), CallError> {
        let (api, target) = self.request("patch", resource, &object.name);
        json_patch::merge(&mut patch, &json!({"metadata": version_preconditions(object)}));
        unless_gone(
            target
                .call(api.patch(&object.name, &PatchParams::default(), &Patch::Merge(patch)))
                .await,
        )
        .map(drop)
    }

    /// Sends a merge patch for the status, and returns the object as the API server has stored it.
    pub(super) async fn patch_status(
        self,
        resource: Resource,
        name: &str,
        patch: Value,
    ) -> Result<DynamicObject, CallError> {
        let (api, mut target) = self.request("patch", resource, name);
        if resource == Resource::Etcd {
            target.resource = "etcds/status.druid.gardener.cloud";
        }
        let patch = Patch::Merge(patch);
        Ok(target.call(api.patch_status(name, &PatchParams::default(), &patch)).await?.into())
    }

    /// Deletes the object with this UID, and with this resource version unless the version is
    /// empty.
    pub(super) async fn delete(
        self,
        resource: Resource,
        object: &VersionedRef,
        params: DeleteParams,
    ) -> Result<(), CallError> {
        let (api, target) = self.request("delete", resource, &object.name);
        let resource_version =
            Some(object.resource_version.clone()).filter(|version| !version.is_empty());
        let params =
            params.preconditions(Preconditions { uid: Some(object.uid.clone()), resource_version });
        unless_gone(target.call(api.delete(&object.name, &params)).await).map(drop)
    }
}

/// Converts an object to JSON. Moves `data` into the result, where `json!` would copy it.
pub(super) fn into_json(mut object: DynamicObject) -> Value {
    let content = std::mem::replace(&mut object.data, json!({}));
    let mut whole = json!(object);
    if let (Some(fields), Value::Object(content)) = (whole.as_object_mut(), content) {
        fields.extend(content);
    }
    whole
}

/// Returns the `metadata` that makes a patch fail for another UID or resource version.
pub(super) fn version_preconditions(object: &VersionedRef) -> Value {
    if object.resource_version.is_empty() {
        return json!({"uid": object.uid});
    }
    json!({"uid": object.uid, "resourceVersion": object.resource_version})
}

/// Refers to an object by its UID alone: the empty resource version sets no precondition.
pub(super) fn any_version(name: &str, uid: &str) -> VersionedRef {
    VersionedRef { name: name.to_owned(), uid: uid.to_owned(), resource_version: String::new() }
}

/// Turns "not found" into `None`.
fn unless_gone<T>(answer: Result<T, CallError>) -> Result<Option<T>, CallError> {
    match answer {
        Err(error) if error.is_not_found() => Ok(None),
        answer => answer.map(Some),
    }
}

//! Reads what the controller has written for this agent, and writes the agent's report. The agent
//! accesses objects by name only.

use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret};
use kube::api::{Api, ObjectMeta, Patch, PatchParams};
use serde_json::json;
use zeroize::Zeroizing;

use crate::base::kubernetes::{CallError, Target};
use crate::base::member::security::PasswordSecretError;
use crate::base::member::stamp::Stamp;
use crate::base::member::succession::read_former;
use crate::base::member::users::Users;
use crate::base::member::{
    BOOTSTRAP_PERMIT, BootstrapPermit, CLAIM_TEMPLATE_KEY, ClusterId, ClusterRecord, Config,
    DRAIN_KEY, EVICTION_REQUEST, EmptyVoters, EvictionRequest, MEMBER_REPORT, PasswordRef,
    REMOVAL_REQUEST, RemovalRequest, Report, ReportSizeError, SOURCES_LEFT_KEY, SeenStarts, Starts,
    TASK_REQUEST, TaskRequest, WaitReason, format,
};

use crate::agent::decide::Blocker;
use crate::agent::decide::facts::{ControllerView, Sibling};

/// The pod that this agent runs in.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    /// Name of the Etcd.
    pub etcd: String,
    /// Namespace of the pod and the Etcd.
    pub namespace: String,
    /// Name of the pod.
    pub pod: String,
    /// UID of the pod. A later pod can have the same name.
    pub uid: String,
}

/// The API server, with the objects that this agent uses.
#[derive(Clone)]
pub(crate) struct ApiServer {
    pods: Api<Pod>,
    maps: Api<ConfigMap>,
    claims: Api<PersistentVolumeClaim>,
    secrets: Api<Secret>,
    identity: Identity,
}

/// What a decision needs from the members' ConfigMap.
pub(crate) struct Configuration {
    pub(crate) config: Config,
    /// How often the controller has seen each member start.
    pub(crate) starts: Starts,
    pub(crate) has_source_left: bool,
    /// The voters of another Etcd in the same cluster that have no data after a restore.
    pub(crate) empty_voters: EmptyVoters,
}

impl From<ApiError> for Blocker {
    fn from(error: ApiError) -> Self {
        Self::new(WaitReason::ApiServer, error.to_string())
    }
}

/// Why the API server returned nothing usable.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApiError {
    /// A request failed.
    #[error("{0}")]
    Call(#[from] CallError),
    /// An object has unusable content.
    #[error("{object} can't be used: {error}")]
    Content {
        /// The object.
        object: String,
        /// What is wrong.
        error: String,
    },
    /// The report is too long for an annotation.
    #[error("{0}")]
    TooLong(ReportSizeError),
    /// Another pod has this name by now.
    #[error("the pod {0} is another one by now: this one is about to end")]
    AnotherPod(String),
}

/// Why a password can't be read from its Secret.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PasswordError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Unusable(#[from] PasswordSecretError),
}

/// Why an annotation of a pod can't be read.
#[derive(Debug, thiserror::Error)]
enum AnnotationError {
    #[error("annotation {name} is too long")]
    TooLong { name: &'static str },
    #[error("annotation {name}: {cause}")]
    Malformed { name: &'static str, cause: String },
}

/// What the agent uses of its own pod.
#[derive(Clone, Debug)]
pub(crate) struct OwnPod {
    /// Resource version, for a write that must not overwrite another write.
    version: Option<String>,
    permit: Option<BootstrapPermit>,
    removal_request: Option<RemovalRequest>,
    eviction_request: Option<EvictionRequest>,
    task_request: Option<TaskRequest>,
    report: Option<Report>,
}

impl ApiServer {
    /// Creates the client for the agent in this pod.
    pub(crate) fn new(client: kube::Client, identity: Identity) -> Self {
        let namespace = &identity.namespace;
        Self {
            pods: Api::namespaced(client.clone(), namespace),
            maps: Api::namespaced(client.clone(), namespace),
            claims: Api::namespaced(client.clone(), namespace),
            secrets: Api::namespaced(client, namespace),
            identity,
        }
    }

    /// Reads the member's configuration, and how often the controller has seen each member start.
    pub(crate) async fn config(&self) -> Result<(Config, Starts), ApiError> {
        self.configuration().await.map(|read| (read.config, read.starts))
    }

    /// Reads what a decision needs from the members' ConfigMap.
    pub(crate) async fn configuration(&self) -> Result<Configuration, ApiError> {
        let (name, map) = self.config_map().await?;
        let text = map.data.as_ref().and_then(|data| data.get(Config::KEY));
        let unusable = |error: String| unusable_content("configmap", &name, error);

        let text = text.ok_or_else(|| unusable(format!("it has no {}", Config::KEY)))?;
        let config = Config::read(text).map_err(unusable)?;

        let starts = map.data.as_ref().and_then(|data| data.get(Starts::KEY));
        let starts = starts.map(|text| Starts::read(text)).transpose().map_err(unusable)?;
        let empty_voters = map
            .data
            .as_ref()
            .and_then(|data| format::decode(data.get(EmptyVoters::KEY)?).ok())
            .unwrap_or_default();
        let has_source_left = map.data.is_some_and(|data| data.contains_key(SOURCES_LEFT_KEY));
        Ok(Configuration {
            config,
            starts: starts.unwrap_or_default(),
            has_source_left,
            empty_voters,
        })
    }

    /// Reads the cluster that the controller has recorded for this Etcd, or returns `None` if the
    /// Etcd hasn't formed or joined one yet.
    pub(crate) async fn formed(&self) -> Result<Option<ClusterRecord>, ApiError> {
        let name = ClusterRecord::name(&self.identity.etcd);
        let map = self.target("get", "configmaps", &name).call(self.maps.get_opt(&name)).await?;
        let read = |map: ConfigMap| ClusterRecord::read(map.data.as_ref());
        map.map(read).transpose().map_err(|error| unusable_content("configmap", &name, error))
    }

    /// Reads the ids of this Etcd's earlier clusters, which a succession has replaced.
    pub(crate) async fn former_clusters(&self) -> Result<Vec<ClusterId>, ApiError> {
        let name = ClusterRecord::name(&self.identity.etcd);
        let map = self.target("get", "configmaps", &name).call(self.maps.get_opt(&name)).await?;
        Ok(read_former(map.as_ref().and_then(|map| map.data.as_ref())))
    }

    /// Returns the name of the Etcd.
    pub(crate) fn etcd(&self) -> &str {
        &self.identity.etcd
    }

    pub(crate) fn namespace(&self) -> &str {
        &self.identity.namespace
    }

    /// Reads the wanted users, if the controller has listed any.
    pub(crate) async fn users(&self) -> Result<Option<Users>, ApiError> {
        let (name, map) = self.config_map().await?;
        let users = map
            .data
            .as_ref()
            .and_then(|data| data.get(Users::KEY))
            .map(|text| format::decode(text));
        users.transpose().map_err(|error| {
            unusable_content("configmap", &name, format!("{}: {error}", Users::KEY))
        })
    }

    /// Reads the drain time, if the controller has set one and the API server answers.
    pub(crate) async fn drain_seconds(&self) -> Option<u64> {
        let (_, map) = self.config_map().await.ok()?;
        map.data?.get(DRAIN_KEY)?.parse().ok()
    }

    /// Reads the UID of this pod's PVC. Returns `None` if the PVC is gone, or the controller hasn't
    /// granted access.
    pub(crate) async fn claim_uid(&self) -> Result<Option<String>, ApiError> {
        let (_, map) = self.config_map().await?;
        let data = map.data.unwrap_or_default();
        let Some(template) = data.get(CLAIM_TEMPLATE_KEY) else { return Ok(None) };

        let name = format!("{template}-{}", self.identity.pod);
        match self
            .target("get", "persistentvolumeclaims", &name)
            .call(self.claims.get_metadata(&name))
            .await
        {
            Ok(claim) => Ok(claim.metadata.uid),
            Err(error) if error.is_not_found() || error.is_forbidden() => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Reads the members' ConfigMap. Also returns the ConfigMap's name.
    async fn config_map(&self) -> Result<(String, ConfigMap), ApiError> {
        let name = Config::name(&self.identity.etcd);
        let map = self.target("get", "configmaps", &name).call(self.maps.get(&name)).await?;
        Ok((name, map))
    }

    /// Reads whether Kubernetes considers this pod ready.
    pub(crate) async fn is_ready(&self) -> Result<bool, ApiError> {
        let name = &self.identity.pod;
        let status = self.target("get", "pods", name).call(self.pods.get(name)).await?.status;
        let conditions = status.and_then(|status| status.conditions).unwrap_or_default();
        Ok(conditions
            .iter()
            .any(|condition| condition.type_ == "Ready" && condition.status == "True"))
    }

    /// Reads when a pod was created. Returns `None` if the pod is being deleted, or can't be read.
    pub(crate) async fn created(&self, pod: &str) -> Option<jiff::Timestamp> {
        let metadata =
            self.target("get", "pods", pod).call(self.pods.get_metadata(pod)).await.ok()?.metadata;
        if metadata.deletion_timestamp.is_some() {
            return None;
        }
        metadata.creation_timestamp.map(|time| time.0)
    }

    /// Reads a password from its Secret.
    pub(crate) async fn read_password(
        &self,
        place: &PasswordRef,
    ) -> Result<Zeroizing<String>, PasswordError> {
        let secret = self
            .target("get", "secrets", &place.secret)
            .call(self.secrets.get(&place.secret))
            .await?;
        let value = secret.data.and_then(|mut data| data.remove(&place.key));
        let value = value.map(|value| Zeroizing::new(value.0));
        Ok(place.parse_password(value.as_ref().map(|value| value.as_slice()))?)
    }

    /// Reads this agent's own pod.
    pub(crate) async fn own_pod(&self) -> Result<OwnPod, ApiError> {
        let name = &self.identity.pod;
        let metadata =
            self.target("get", "pods", name).call(self.pods.get_metadata(name)).await?.metadata;
        if metadata.uid.as_ref() != Some(&self.identity.uid) {
            return Err(ApiError::AnotherPod(name.clone()));
        }

        let unusable = |error: AnnotationError| unusable_content("pod", name, error.to_string());
        Ok(OwnPod {
            permit: decode_annotation(&metadata, BOOTSTRAP_PERMIT).map_err(unusable)?,
            removal_request: decode_annotation(&metadata, REMOVAL_REQUEST).map_err(unusable)?,
            eviction_request: decode_annotation(&metadata, EVICTION_REQUEST).map_err(unusable)?,
            // Ignore a request that can't be read: a later release may know other tasks.
            task_request: decode_annotation(&metadata, TASK_REQUEST).unwrap_or_default(),
            // A report that can't be read is from another release, and will be overwritten.
            report: decode_annotation(&metadata, MEMBER_REPORT).unwrap_or_default(),
            version: metadata.resource_version,
        })
    }

    /// Reads what a decision needs beyond the members' ConfigMap: the recorded cluster, the
    /// requests on this pod, and the reports of all pods.
    pub(crate) async fn controller_view(
        &self,
        config: &Config,
        starts: &Starts,
        ordinal: u32,
    ) -> Result<ControllerView, ApiError> {
        let formed = self.formed().await?.map(|formed| formed.cluster);
        let own = self.own_pod().await?;
        let used_permit = own.report.as_ref().and_then(|report| report.used_permit.clone());
        let siblings =
            self.siblings(config, ordinal).await?.into_iter().map(|(sibling, _)| sibling).collect();

        // Add the starts in this pod's own report, which the controller may not have seen yet.
        let starts_seen = own.starts().into_iter().chain(starts.of(&config.pod(ordinal))).collect();
        Ok(ControllerView {
            formed,
            permit: own.permit,
            used_permit,
            removal_request: own.removal_request,
            starts_seen,
            siblings,
        })
    }

    /// Reads what the other pods report about their volumes.
    pub(crate) async fn siblings(
        &self,
        config: &Config,
        ordinal: u32,
    ) -> Result<Vec<(Sibling, Stamp)>, ApiError> {
        let mut siblings = Vec::new();
        for other in (0..config.replicas).filter(|other| *other != ordinal) {
            siblings.push(self.sibling(&config.pod(other), &config.owner.uid).await?);
        }
        Ok(siblings)
    }

    /// Reads another pod's report. A missing pod, an unreadable report and a report for an earlier
    /// Etcd of this name all count as no report.
    async fn sibling(&self, pod: &str, etcd_uid: &str) -> Result<(Sibling, Stamp), ApiError> {
        let metadata = self.target("get", "pods", pod).call(self.pods.get_metadata(pod)).await;
        let metadata = match metadata {
            Ok(found) => found.metadata,
            Err(error) if error.is_not_found() => ObjectMeta::default(),
            Err(error) => return Err(error.into()),
        };

        let report: Option<Report> =
            decode_annotation(&metadata, MEMBER_REPORT).unwrap_or_default();
        let report = report.filter(|report| report.etcd == etcd_uid);
        Ok((Sibling::new(pod, report.as_ref()), report.map_or_default(|report| report.stamp)))
    }

    /// Writes the report. With `unchanged`, the write fails if the pod has changed since that read.
    pub(crate) async fn report(
        &self,
        annotation: &str,
        unchanged: Option<&OwnPod>,
    ) -> Result<(), ApiError> {
        let name = &self.identity.pod;
        let version = unchanged.and_then(|pod| pod.version.as_ref());
        let metadata = match version {
            Some(version) => {
                json!({
                    "uid": self.identity.uid,
                    "resourceVersion": version,
                    "annotations": { MEMBER_REPORT: annotation }
                })
            }
            None => {
                json!({ "uid": self.identity.uid, "annotations": { MEMBER_REPORT: annotation } })
            }
        };

        let patch = Patch::Merge(json!({ "metadata": metadata }));
        let params = PatchParams::default();
        let request = self.pods.patch_metadata(name, &params, &patch);
        self.target("patch", "pods", name).call(request).await?;
        Ok(())
    }

    fn target(&self, verb: &'static str, resource: &'static str, name: &str) -> Target {
        Target::in_namespace(verb, resource, &self.identity.namespace, name)
    }
}

impl OwnPod {
    /// Returns the bootstrap permit that the pod holds.
    pub(crate) const fn permit(&self) -> Option<&BootstrapPermit> {
        self.permit.as_ref()
    }

    /// Returns the controller's removal request.
    pub(crate) const fn removal_request(&self) -> Option<&RemovalRequest> {
        self.removal_request.as_ref()
    }

    /// Returns the controller's request to remove another member.
    pub(crate) const fn eviction_request(&self) -> Option<&EvictionRequest> {
        self.eviction_request.as_ref()
    }

    /// Returns what the controller asks this member to do.
    pub(crate) const fn task_request(&self) -> Option<&TaskRequest> {
        self.task_request.as_ref()
    }

    /// Returns the last report of this pod.
    pub(crate) const fn last_report(&self) -> Option<&Report> {
        self.report.as_ref()
    }

    fn starts(&self) -> Option<SeenStarts> {
        self.report.as_ref()?.seen_starts()
    }
}

fn decode_annotation<T: serde::de::DeserializeOwned>(
    metadata: &ObjectMeta,
    name: &'static str,
) -> Result<Option<T>, AnnotationError> {
    let Some(text) = crate::base::member::find_annotation(metadata.annotations.as_ref(), name)
    else {
        return Ok(None);
    };
    if text.len() > Report::BYTES_MAX && name == MEMBER_REPORT {
        return Err(AnnotationError::TooLong { name });
    }
    format::decode(text).map(Some).map_err(|cause| AnnotationError::Malformed { name, cause })
}

fn unusable_content(kind: &str, name: &str, error: String) -> ApiError {
    ApiError::Content { object: format!("{kind} {name:?}"), error }
}

//! Collects the facts about an Etcd: from the watches, or by a fresh read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim, Pod as KubernetesPod};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::ListParams;
use kube::core::{ApiResource, DynamicObject, TypeMeta};
use kube::runtime::reflector::{ObjectRef, Store};
use kube::{Api, ResourceExt as _};
use serde_json::Value;

use super::reconciler::{ReconcileError, Reconciler};
use super::related_etcds::{Around, Related, related_etcds};
use super::watches::etcds;
use crate::controller::etcd::Etcd;
use crate::controller::kind::Kind;
use crate::controller::observe::{
    Claim, Facts, KnownTask, LiveObject, MoreFacts, Pod, RelatedEtcd, clusters,
};
use crate::controller::ops_task::OpsTask;
use crate::controller::problem::Problem;
use crate::controller::render::{
    Frozen, MANAGED_BY, MANAGER, Settings, claim_name, current_revision, names, selector,
};
use crate::etcd::{ALLOW_DELETION, DEFINITION};
use crate::kubernetes::{CallError, Target};
use crate::member::{ClusterId, Config, MEMBER_REPORT, SecurityReport, SeenStarts};

/// The facts, owned.
pub(super) struct Collected {
    objects: Vec<LiveObject>,
    pods: Vec<Pod>,
    related_etcds: Vec<RelatedEtcd>,
    last_reports: Vec<(String, SeenStarts)>,
    namespace_ends: bool,
    definition_ends: bool,
    ops_tasks: Option<BTreeMap<String, KnownTask>>,
    pub(super) more: MoreFacts,
}

impl Collected {
    pub(super) fn facts<'a>(
        &'a self,
        etcd: &'a Etcd,
        settings: &'a Settings,
        failures: &'a [Problem],
    ) -> Facts<'a> {
        let Self {
            objects,
            pods,
            related_etcds,
            last_reports,
            namespace_ends,
            definition_ends,
            ops_tasks,
            ..
        } = self;
        Facts {
            etcd,
            objects,
            pods,
            last_reports,
            namespace_ends: *namespace_ends,
            definition_ends: *definition_ends,
            ops_tasks: ops_tasks.as_ref(),
            related_etcds,
            settings,
            failures,
            now: Timestamp::now(),
        }
    }
}

impl Reconciler {
    /// Collects the facts about an Etcd. `is_fresh` reads everything from the API server.
    pub(super) async fn collect(&self, etcd: &Etcd, is_fresh: bool) -> Result<Collected, ReconcileError> {
        let mut objects = Vec::new();
        for (kind, name) in names(&etcd.name) {
            objects.extend(self.object(etcd, kind, &name, is_fresh).await?);
        }
        let set =
            objects.iter().find(|object| object.kind == Kind::StatefulSet && object.belongs_to(&etcd.uid));
        let (mut pods, security) = match set {
            Some(set) => self.pods(etcd, &set.uid, is_fresh).await?,
            None => Default::default(),
        };
        // What is being deleted neither grows nor is updated.
        if !etcd.is_terminating {
            let revision = set.and_then(|set| current_revision(&set.object));
            for pod in &mut pods {
                if revision.is_some_and(|revision| pod.revision != revision) {
                    pod.outdated = self.whole_pod(etcd, &pod.name).await?;
                }
                pod.claim = self.claim(etcd, &claim_name(etcd, &pod.name), is_fresh).await?;
            }
        }
        let own: BTreeSet<ClusterId> = pods.iter().filter_map(Pod::report).flat_map(clusters).collect();
        let (related_etcds, neighbours): (Vec<_>, Vec<_>) =
            self.related_etcds(etcd, &own, is_fresh).await?.into_iter().unzip();
        self.watches.related.note(etcd, &related_etcds);
        let last_reports = self.watches.last_reports.of(&etcd.namespace, &etcd.name);
        // Only a deletion, or an irreversible step, depends on it.
        let namespace_ends = (etcd.is_terminating || is_fresh) && self.namespace_ends(etcd).await;
        let definition_ends = etcd.is_terminating && self.definition_ends().await?;
        let tasks = self.ops_tasks_of(etcd);
        let known = |task: &OpsTask| (task.name.clone(), task.known());
        let ops_tasks = tasks.as_ref().map(|tasks| tasks.iter().map(known).collect());
        let (verification, verification_fault) = self
            .verification(etcd)
            .await
            .map_or_else(|error| (None, Some(error.to_string())), |job| (job, None));
        let config = objects
            .iter()
            .find(|object| object.kind == Kind::ConfigMap && object.name == Config::name(&etcd.name));
        let frozen = config.and_then(|config| Frozen::of(&config.object, set.map(|set| &set.object)).ok());
        let secrets = self.secrets(etcd, frozen.as_ref().map(|frozen| &frozen.protection));
        // Without the permission for Secrets, everything else still works.
        let (secrets, certificates, secrets_fault) = match tokio::try_join!(secrets, self.certificates(etcd))
        {
            Ok((secrets, certificates)) => (Some(secrets), certificates, None),
            Err(error) if error.is_forbidden() => (None, BTreeMap::new(), Some(error.to_string())),
            Err(error) => return Err(error.into()),
        };
        let neighbours = neighbours.into_iter().flatten().collect();
        Ok(Collected {
            objects,
            pods,
            related_etcds,
            last_reports,
            namespace_ends,
            definition_ends,
            ops_tasks,
            more: MoreFacts {
                tasks,
                neighbours,
                secrets,
                security,
                certificates,
                secrets_fault,
                verification,
                verification_fault,
            },
        })
    }

    /// Whether the namespace is being deleted, so that no pod can be created. If the request fails, the namespace counts as one
    /// that stays: members are then waited for.
    async fn namespace_ends(&self, etcd: &Etcd) -> bool {
        let api: Api<Namespace> = Api::all(self.client.clone());
        match Target::all("get", "namespaces").call(api.get_metadata_opt(&etcd.namespace)).await {
            Ok(found) => found.is_none_or(|namespace| namespace.metadata.deletion_timestamp.is_some()),
            Err(error) => {
                tracing::warn!(namespace = %etcd.namespace, %error, "can't tell whether the namespace is being deleted");
                false
            }
        }
    }

    /// Whether the definition is being deleted without a confirmation.
    async fn definition_ends(&self) -> Result<bool, CallError> {
        let api: Api<CustomResourceDefinition> = Api::all(self.client.clone());
        let target = Target::of_cluster("get", "customresourcedefinitions", DEFINITION);
        let Some(found) = target.call(api.get_metadata_opt(DEFINITION)).await? else { return Ok(false) };
        let confirmed = found.annotations().get(ALLOW_DELETION).is_some_and(|value| value == "true");
        Ok(found.metadata.deletion_timestamp.is_some() && !confirmed)
    }

    /// Returns a claim. The watch doesn't have one that a person has created, without the controller's label.
    async fn claim(&self, etcd: &Etcd, name: &str, is_fresh: bool) -> Result<Option<Claim>, CallError> {
        let reference = ObjectRef::new(name).within(&etcd.namespace);
        if let Some(known) = self.watches.claims.get(&reference).filter(|_| !is_fresh) {
            return Ok(Claim::read(&known));
        }
        let api: Api<PersistentVolumeClaim> = Api::namespaced(self.client.clone(), &etcd.namespace);
        let target = Target::in_namespace("get", "persistentvolumeclaims", &etcd.namespace, name);
        Ok(target.call(api.get_opt(name)).await?.as_ref().and_then(Claim::read))
    }

    /// Finds Etcds with members in the same cluster. Their budgets and pods are read again where everything is.
    async fn related_etcds(
        &self,
        etcd: &Etcd,
        own: &BTreeSet<ClusterId>,
        is_fresh: bool,
    ) -> Result<Vec<Related>, CallError> {
        let all = |kind| self.watches.objects.get(&kind).map(Store::state).unwrap_or_default();
        let (etcds, maps, sets) = (self.watches.etcds.state(), all(Kind::ConfigMap), all(Kind::StatefulSet));
        let among = |budgets: &[Arc<DynamicObject>], pods: &[Arc<KubernetesPod>]| {
            let around = Around { etcds: &etcds, pods, config_maps: &maps, stateful_sets: &sets, budgets };
            related_etcds(&around, etcd, own)
        };
        let known = among(&all(Kind::PodDisruptionBudget), &self.watches.pods.state());
        if !is_fresh || known.is_empty() {
            return Ok(known);
        }
        let params = ListParams::default().labels(&format!("{MANAGED_BY}={MANAGER}"));
        // In this order, an admitted eviction shows in one of the two.
        let kind = Kind::PodDisruptionBudget;
        let api: Api<DynamicObject> = Api::all_with(self.client.clone(), &kind.api_resource());
        let budgets = Target::all("list", kind.resource()).call(api.list(&params)).await?;
        let budgets: Vec<_> = budgets.items.into_iter().map(Arc::new).collect();
        let api: Api<KubernetesPod> = Api::all(self.client.clone());
        let pods = Target::all("list", "pods").call(api.list(&params)).await?;
        Ok(among(&budgets, &pods.items.into_iter().map(Arc::new).collect::<Vec<_>>()))
    }

    /// Reads the Etcd again. Returns nothing if it is gone, or was replaced by another of its name.
    pub(super) async fn etcd_now(&self, etcd: &Etcd) -> Result<Option<Etcd>, ReconcileError> {
        let api: Api<DynamicObject> = Api::namespaced_with(self.client.clone(), &etcd.namespace, &etcds());
        let target = Target::in_namespace("get", DEFINITION, &etcd.namespace, &etcd.name);
        let found = target.call(api.get_opt(&etcd.name)).await?;
        let read = found.as_ref().map(Etcd::read).transpose()?;
        Ok(read.filter(|now| now.uid == etcd.uid))
    }

    /// Returns one object. The watches don't have those without the controller's label, which may still be in the way.
    async fn object(
        &self,
        etcd: &Etcd,
        kind: Kind,
        name: &str,
        is_fresh: bool,
    ) -> Result<Option<LiveObject>, CallError> {
        let reference = ObjectRef::new_with(name, kind.api_resource()).within(&etcd.namespace);
        let known = self.watches.objects.get(&kind).and_then(|store| store.get(&reference));
        if let Some(known) = known.filter(|_| !is_fresh) {
            return Ok(Some(live_object(kind, name, &known)));
        }
        let api: Api<DynamicObject> =
            Api::namespaced_with(self.client.clone(), &etcd.namespace, &kind.api_resource());
        let target = Target::in_namespace("get", kind.resource(), &etcd.namespace, name);
        Ok(target.call(api.get_opt(name)).await?.map(|object| live_object(kind, name, &object)))
    }

    /// Returns everything that the API server has of a pod. The watch keeps typed pods, which lack what a later Kubernetes adds.
    async fn whole_pod(&self, etcd: &Etcd, name: &str) -> Result<Option<Value>, CallError> {
        let resource = ApiResource::erase::<KubernetesPod>(&());
        let api: Api<DynamicObject> = Api::namespaced_with(self.client.clone(), &etcd.namespace, &resource);
        let target = Target::in_namespace("get", "pods", &etcd.namespace, name);
        Ok(target.call(api.get_opt(name)).await?.and_then(|pod| serde_json::to_value(pod).ok()))
    }

    /// Returns the pods, and what each reports about security.
    async fn pods(
        &self,
        etcd: &Etcd,
        set: &str,
        is_fresh: bool,
    ) -> Result<(Vec<Pod>, BTreeMap<String, SecurityReport>), CallError> {
        let mut security = BTreeMap::new();
        let mut read = |whole: &KubernetesPod| {
            let pod = Pod::read(whole, etcd, set)?;
            let report = whole.annotations().get(MEMBER_REPORT).filter(|_| pod.report().is_some());
            security.extend(report.map(|report| (pod.name.clone(), SecurityReport::read(report))));
            Some(pod)
        };
        let mut pods: Vec<Pod> = if is_fresh {
            let api: Api<KubernetesPod> = Api::namespaced(self.client.clone(), &etcd.namespace);
            let params = ListParams::default().labels(&selector(&etcd.name));
            let target = Target { namespace: Some(etcd.namespace.clone()), ..Target::all("list", "pods") };
            target.call(api.list(&params)).await?.items.iter().filter_map(read).collect()
        } else {
            let all = self.watches.pods.state();
            let own = all.iter().filter(|pod| pod.metadata.namespace.as_ref() == Some(&etcd.namespace));
            own.filter_map(|pod| read(pod)).collect()
        };
        pods.sort_by_key(|pod| pod.ordinal);
        Ok((pods, security))
    }
}

fn live_object(kind: Kind, name: &str, object: &DynamicObject) -> LiveObject {
    // The objects in a list don't name their kind.
    let types = TypeMeta { api_version: kind.api_version().to_owned(), kind: kind.name().to_owned() };
    let object = DynamicObject { types: Some(types), ..object.clone() };
    LiveObject {
        kind,
        name: name.to_owned(),
        uid: object.metadata.uid.clone().unwrap_or_default(),
        is_terminating: object.metadata.deletion_timestamp.is_some(),
        // What was read can be written.
        object: serde_json::to_value(object).unwrap_or_default(),
    }
}

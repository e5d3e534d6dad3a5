//! Collects the inputs about an Etcd: from the watches, or by a fresh read.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::api::core::v1::Pod as KubernetesPod;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::core::DynamicObject;
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};

use super::cache::{CacheKey, Name};
use super::client::{CollectError, Namespaced, into_json};
use super::related_etcds::RelatedObjects;
use super::secrets::read_secrets;
use super::takeover::find_druid_pod;
use super::watches::{WITH_HOST_PATH, Watches};
use crate::base::kubernetes::{CallError, Target};
use crate::base::member::{ClusterId, Config};
use crate::controller::change::secrets::certificate_names;
use crate::controller::change::takeover::needs_inventory as may_involve_druid;
use crate::controller::change::tls::why_not_joinable;
use crate::controller::etcd::Etcd;
use crate::controller::kind::{Kind, Resource};
use crate::controller::observe::replacement::spare_member;
use crate::controller::observe::source_set::{SourcePod, SourceSet, find_pod, leaving};
use crate::controller::observe::{
    Claim, Inputs, LiveObject, Pod, RelatedEtcd, clusters, connected,
};
use crate::controller::ops_task::OpsTask;
use crate::controller::render::{
    Frozen, Installation, claim_name, has_local_store, names, selector, verification_name,
};
use crate::controller::typed::{MetadataExt as _, Unparsable, Whole, parse};
use crate::etcd::{ALLOW_DELETION, ConditionType, DEFINITION, REPLICAS_MAX};

pub(super) struct Collector<'a> {
    pub(super) api: Namespaced<'a>,
    pub(super) watches: &'a Watches,
    pub(super) etcd: &'a Name,
    /// Whether everything is read from the API server.
    pub(super) is_fresh: bool,
}

impl Collector<'_> {
    pub(super) async fn collect(
        &self,
        etcd: Etcd,
        installation: &Installation,
    ) -> Result<Inputs, CollectError> {
        let mut inputs =
            Inputs { installation: installation.clone(), ..self.collect_own(etcd).await? };
        self.collect_other_members(&mut inputs).await?;
        inputs.awaited_source = self.awaited_source(&inputs).await?;
        self.collect_secrets(&mut inputs).await?;
        self.collect_platform(&mut inputs).await?;
        inputs.last_reports = self.watches.last_reports.for_etcd(&inputs.etcd.key());
        self.collect_verification(&mut inputs).await;
        inputs.tasks = self.find_tasks(&inputs.etcd);
        Ok(Inputs { now: Timestamp::now(), ..inputs })
    }

    /// Reads only the Etcd's own objects, pods and PVCs.
    pub(super) async fn collect_own(&self, etcd: Etcd) -> Result<Inputs, CollectError> {
        let mut inputs = Inputs { etcd, now: Timestamp::now(), ..Inputs::default() };
        self.collect_objects(&mut inputs).await?;
        self.collect_pods(&mut inputs).await?;
        self.collect_claims(&mut inputs).await?;
        Ok(inputs)
    }

    /// Reads the `CronJob` that verifies backups, if the Etcd has a verification schedule or has
    /// had one.
    async fn collect_verification(&self, inputs: &mut Inputs) {
        let etcd = &inputs.etcd;
        let has_or_had_schedule = etcd.spec.backup.verification_schedule.is_some()
            || etcd.status.find(ConditionType::VerificationScheduled).is_some();
        if has_or_had_schedule {
            match self.look_up(Resource::Job, &etcd.namespace, verification_name(&etcd.name)).await
            {
                Ok(job) => match job.map(|job| Whole::from_json(&json!(job))).transpose() {
                    Ok(job) => inputs.verification = job,
                    Err(error) => inputs.verification_error = Some(error.to_string()),
                },
                Err(error) => inputs.verification_error = Some(error.to_string()),
            }
        }
    }

    fn find_tasks(&self, etcd: &Etcd) -> Option<Vec<OpsTask>> {
        if !self.watches.sees_tasks(&etcd.namespace) {
            return None;
        }
        let tasks = self.watches.ops_tasks.find(&CacheKey::Etcd(etcd.key()));
        Some(tasks.iter().map(OpsTask::read).collect())
    }

    /// Reads an object by name, since it may lack the controller's label, by which the watches
    /// select. Unless the read is fresh, `lookups` may answer from memory.
    async fn look_up(
        &self,
        resource: Resource,
        namespace: &str,
        name: String,
    ) -> Result<Option<DynamicObject>, CallError> {
        let lookups = &self.watches.lookups;
        if !self.is_fresh {
            return lookups.get(self.etcd, resource, (namespace.to_owned(), name)).await;
        }

        let found = Namespaced { client: self.api.client, namespace }.get(resource, &name).await?;
        lookups.record_fresh_read(resource, (namespace.to_owned(), name), found.as_ref());
        Ok(found)
    }

    /// Turns "forbidden" in another namespace into `None`, if the controller is limited to
    /// `--namespaces`. It may just have lost its permissions there, which the watches notice only
    /// minutes later.
    fn unless_denied<T>(
        &self,
        namespace: &str,
        found: Result<Option<T>, CollectError>,
    ) -> Result<Option<T>, CollectError> {
        let may_be_denied = self.watches.namespaces.is_limited() && namespace != self.api.namespace;
        match found {
            Err(CollectError::Call(error)) if may_be_denied && error.is_forbidden() => Ok(None),
            found => found,
        }
    }

    /// Reads the objects that have the names of the Etcd's objects. An object that the watches lack
    /// is requested by name, since another owner's object may have taken that name.
    async fn collect_objects(&self, inputs: &mut Inputs) -> Result<(), CollectError> {
        // If etcd-druid may manage the Etcd, read the inventory: its objects, pods and PVCs of any
        // manager. A new Etcd may still lack etcd-druid's finalizer, so look for etcd-druid's pod.
        let scopes = || self.watches.namespaces.watch_scopes();
        let is_new = !inputs.etcd.has_finalizer() && !inputs.etcd.is_terminating;
        if may_involve_druid(&inputs.etcd)
            || (is_new && find_druid_pod(self.api.client, &scopes()).await?.is_some())
        {
            return self.api.read_inventory(inputs, &scopes()).await;
        }

        // `look_up` starts a watch, so use it only for a settled Etcd. During a change, a missing
        // object is about to be created, and a plain request is enough.
        let is_settled =
            inputs.etcd.has_finalizer() && !inputs.etcd.status.holds(ConditionType::Reconciling);
        for (kind, name) in names(&inputs.etcd.name) {
            let cached = if self.is_fresh {
                None
            } else {
                self.watches.object(kind, self.api.namespace, &name)
            };
            let resource = Resource::Object(kind);
            let found = match cached {
                None if is_settled => {
                    to_json(self.look_up(resource, self.api.namespace, name).await?)
                }
                None => to_json(self.api.get(resource, &name).await?),
                known => known,
            };
            inputs.objects.extend(found.map(|object| LiveObject::read(kind, object)).transpose()?);
        }

        Ok(())
    }

    async fn collect_pods(&self, inputs: &mut Inputs) -> Result<(), CollectError> {
        let etcd = &inputs.etcd;
        let all = match &inputs.inventory {
            Some(inventory) => inventory.pods.clone(),
            None if self.is_fresh => {
                parse_pods(&self.api.list(Resource::Pod, &selector(&etcd.name)).await?)?
            }
            None => self.watches.pods.find_whole(&CacheKey::Etcd(etcd.key()))?,
        };

        inputs.pods = all.into_iter().filter_map(|whole| read_member_pod(inputs, whole)).collect();
        inputs.pods.sort_by_key(|pod| pod.ordinal);
        Ok(())
    }

    async fn collect_claims(&self, inputs: &mut Inputs) -> Result<(), CollectError> {
        let etcd = &inputs.etcd;
        let mut ordinals: BTreeSet<u32> =
            inputs.pods.iter().map(|pod| pod.ordinal).chain(spare_member(etcd)).collect();
        if etcd.is_terminating {
            ordinals
                .extend(etcd.status.members.iter().filter_map(|member| etcd.ordinal(&member.name)));
        }

        for ordinal in ordinals {
            let pod = etcd.pod_name(ordinal);
            if let Some(claim) = self.read_claim(etcd, &pod).await? {
                inputs.claims.insert(pod, claim);
            }
        }

        for pod in &mut inputs.pods {
            pod.set_claim(inputs.claims.get(&pod.name).cloned());
        }
        if inputs.cluster_record().is_none() {
            inputs.bound_claims = self.read_bound_claims(inputs).await?;
        }
        Ok(())
    }

    /// Reads the PVCs that may have data, for every possible ordinal.
    ///
    /// The watch has only PVCs with the controller's label. So before the first attempt to
    /// bootstrap, a fresh read also requests the PVCs beyond `spec.replicas` by name, until two in
    /// a row have no data.
    async fn read_bound_claims(
        &self,
        inputs: &Inputs,
    ) -> Result<BTreeMap<u32, Claim>, CollectError> {
        let etcd = &inputs.etcd;
        let may_bootstrap = etcd.spec.source().is_none() && etcd.status.bootstrap_attempt.is_none();
        let mut bound: BTreeMap<u32, Claim> = BTreeMap::new();
        for ordinal in (0..).take(usize::try_from(REPLICAS_MAX).unwrap_or_default()) {
            let pod = etcd.pod_name(ordinal);
            let after_last = bound.last_key_value().map_or(0, |(last, _)| last + 1);
            let to_request =
                etcd.spec.replicas..etcd.spec.replicas.max(after_last).saturating_add(2);
            let claim = if self.is_fresh && may_bootstrap && to_request.contains(&ordinal) {
                self.read_claim(etcd, &pod).await?
            } else {
                let known = self.watches.claims.get(&etcd.namespace, &claim_name(etcd, &pod));
                known.and_then(|claim| Claim::read(&claim))
            };
            let claim = claim.filter(Claim::may_have_data);
            bound.extend(claim.map(|claim| (ordinal, claim)));
        }
        Ok(bound)
    }

    /// Reads a pod's PVC. The watch doesn't have a PVC that a person has created, without the
    /// controller's label.
    async fn read_claim(&self, etcd: &Etcd, pod: &str) -> Result<Option<Claim>, CollectError> {
        let name = claim_name(etcd, pod);
        if !self.is_fresh
            && let Some(known) = self.watches.claims.get(&etcd.namespace, &name)
        {
            return Ok(Claim::read(&known));
        }

        let found = self.look_up(Resource::Claim, &etcd.namespace, name).await?;
        Ok(to_json(found).as_ref().map(parse).transpose()?.as_ref().and_then(Claim::read))
    }

    /// Reads what runs the other members of the cluster: `StatefulSets` of the source, and other
    /// Etcds.
    async fn collect_other_members(&self, inputs: &mut Inputs) -> Result<(), CollectError> {
        for member in leaving(&inputs.etcd) {
            let Some(SourcePod { namespace, set: name, ordinal }) = find_pod(member) else {
                continue;
            };
            if !self.watches.namespaces.contains(&namespace) {
                continue;
            }

            let api = Namespaced { client: self.api.client, namespace: &namespace };
            let found = api.get(Resource::Object(Kind::StatefulSet), &name).await;
            if let Some(set) = self.unless_denied(&namespace, found.map_err(CollectError::from))? {
                inputs.source_sets.push(SourceSet {
                    member: member.name.clone(),
                    ordinal,
                    object: parse(&json!(set))?,
                });
            }
        }

        let own_clusters: BTreeSet<ClusterId> =
            inputs.reports().flat_map(clusters).chain(inputs.recorded_cluster()).collect();
        let names = self.watches.related_names(&inputs.etcd, &own_clusters);
        let mut candidates = Vec::new();
        for name in &names {
            let (namespace, _) = name;
            let found = self.read_related_etcd(name).await;
            candidates.extend(self.unless_denied(namespace, found)?);
        }

        inputs.related_etcds = connected(&inputs.etcd, &inputs.pods, candidates);
        self.watches.related.record(&inputs.etcd.key(), &names);
        Ok(())
    }

    async fn read_related_etcd(&self, name: &Name) -> Result<Option<RelatedEtcd>, CollectError> {
        let (namespace, _) = name;
        if !self.watches.is_namespace_cached(namespace) {
            return Ok(None);
        }

        let current = if self.is_fresh {
            self.read_related_objects(name).await?
        } else {
            self.watches.related_objects(name)
        };
        let pods = current.as_ref().map_or(&[][..], |current| &current.pods);
        // Pass a parse error on to `related_etcd`, which then counts a member of that Etcd as
        // absent. This Etcd's reconciliation doesn't fail.
        let (current, claims) = match self.read_related_claims(name, pods).await {
            Ok(claims) => (current, claims),
            Err(CollectError::Unparsable(error)) => (Err(error), BTreeMap::new()),
            Err(error) => return Err(error),
        };
        Ok(self.watches.related_etcd(name, current, &claims))
    }

    /// Reads the PVCs of another Etcd's pods, by pod.
    async fn read_related_claims(
        &self,
        (namespace, name): &Name,
        pods: &[Whole<KubernetesPod>],
    ) -> Result<BTreeMap<String, Claim>, CollectError> {
        let mut claims = BTreeMap::new();
        let Some(Ok(etcd)) = self.watches.etcds.get(namespace, name).as_ref().map(Etcd::read)
        else {
            return Ok(claims);
        };

        for pod in pods.iter().map(|pod| pod.metadata.name()) {
            if let Some(claim) = self.read_claim(&etcd, pod).await? {
                claims.insert(pod.to_owned(), claim);
            }
        }
        Ok(claims)
    }

    /// Returns why a new Etcd must wait before it joins: its source is an Etcd that has yet to
    /// enable authentication. An Etcd that already has a StatefulSet or a PVC doesn't wait, since
    /// the source may need its members for a quorum.
    async fn awaited_source(&self, inputs: &Inputs) -> Result<Option<String>, CallError> {
        let etcd = &inputs.etcd;
        let Some(source) = etcd.spec.source() else { return Ok(None) };
        if inputs.stateful_set().is_some() {
            return Ok(None);
        }

        let mut source_pods = source.members.iter().filter_map(find_pod);
        let why = source_pods.find_map(|SourcePod { namespace, set: name, .. }| {
            // An Etcd has the name of its StatefulSet.
            let source_etcd = Etcd::read(&self.watches.etcds.get(&namespace, &name)?).ok()?;
            // etcd-druid never enables authentication, so there is nothing to wait for.
            if may_involve_druid(&source_etcd) { None } else { why_not_joinable(&source_etcd) }
        });

        let Some(why) = why else { return Ok(None) };
        let claim = self.api.get(Resource::Claim, &claim_name(etcd, &etcd.pod_name(0))).await?;
        Ok(claim.is_none().then_some(why))
    }

    async fn read_related_objects(
        &self,
        (namespace, name): &Name,
    ) -> Result<Result<RelatedObjects, Unparsable>, CallError> {
        let api = Namespaced { client: self.api.client, namespace };
        // Read the budget before the pods. The budget lists an admitted eviction only until the pod
        // terminates, so in this order the eviction shows in at least one of the two.
        let budget = api.get(Resource::Object(Kind::PodDisruptionBudget), name).await?;
        let set = api.get(Resource::Object(Kind::StatefulSet), name).await?;
        let pods = api.list(Resource::Pod, &selector(name)).await?;
        Ok(RelatedObjects::parse(to_json(budget), to_json(set), parse_pods(&pods)))
    }

    /// Reads the Secrets and cert-manager's Certificates. Without the permission for Secrets,
    /// everything else still works.
    async fn collect_secrets(&self, inputs: &mut Inputs) -> Result<(), CallError> {
        let etcd = &inputs.etcd;
        let set = inputs.typed_set();
        let config = inputs.object(Kind::ConfigMap, &Config::name(&etcd.name));
        // The TLS and authentication settings that the existing pods run with.
        let present = config
            .and_then(|config| Some(Frozen::of(config.as_config_map()?, set).ok()?.protection));

        let get = |name| self.look_up(Resource::Secret, &etcd.namespace, name);
        match tokio::try_join!(
            read_secrets(etcd, present.as_ref(), get),
            self.read_certificates(etcd)
        ) {
            Ok((secrets, certificates)) => {
                inputs.secrets = Some(secrets);
                inputs.certificates = certificates;
            }
            // An Etcd with an inventory may be etcd-druid's. For it, the error is fatal.
            Err(error) if error.is_forbidden() && inputs.inventory.is_none() => {
                inputs.secrets_error = Some(error.to_string());
            }
            Err(error) => return Err(error),
        }

        Ok(())
    }

    async fn read_certificates(&self, etcd: &Etcd) -> Result<BTreeMap<String, Value>, CallError> {
        let mut all = BTreeMap::new();
        for name in certificate_names(etcd) {
            let found = self.look_up(Resource::Certificate, &etcd.namespace, name.clone()).await?;
            all.extend(found.map(|found| (name, json!(found))));
        }
        Ok(all)
    }

    /// Reads what the namespace and the administrator allow.
    async fn collect_platform(&self, inputs: &mut Inputs) -> Result<(), CollectError> {
        let etcd = &inputs.etcd;
        let platform = &inputs.installation.platform;
        inputs.is_namespace_terminating =
            (etcd.is_terminating || self.is_fresh) && self.is_namespace_terminating().await;
        inputs.is_crd_terminating = etcd.is_terminating && self.is_crd_terminating().await?;

        if !etcd.is_terminating
            && let Some(account) = platform.own_account(etcd)
        {
            let accounts = Resource::Object(Kind::ServiceAccount);
            let found = self.look_up(accounts, &etcd.namespace, account.to_owned()).await?;
            inputs.lacks_account = found.is_none();
        }

        if self.is_fresh || etcd.spec.autoscaling.compute.is_some() {
            let listed = if self.is_fresh {
                self.api.list(Resource::Quota, "").await
            } else {
                self.watches.lookups.list(self.etcd, Resource::Quota).await
            };
            inputs.quotas = match listed {
                Err(error) if error.is_forbidden() => Vec::new(),
                // Skip a quota that can't be parsed, instead of failing every Etcd of the
                // namespace. The API server still applies it in the dry run of a pod.
                listed => listed?.iter().filter_map(|quota| parse(quota).ok()).collect(),
            };
        }

        let is_local = has_local_store(etcd);
        let sets: Vec<StatefulSet> = if is_local {
            self.watches.find(Kind::StatefulSet, &WITH_HOST_PATH)
        } else {
            Vec::new()
        };
        inputs.refused_store = platform.allowances.local_stores.why_refused(etcd, &sets);
        Ok(())
    }

    /// Whether the namespace is being deleted, so that no pod can be created. If the request fails,
    /// the namespace counts as not terminating, and the controller waits for the members.
    async fn is_namespace_terminating(&self) -> bool {
        let api: Api<Namespace> = Api::all(self.api.client.clone());
        match Target::all("get", "namespaces").call(api.get_metadata_opt(self.api.namespace)).await
        {
            Ok(found) => {
                found.is_none_or(|namespace| namespace.metadata.deletion_timestamp.is_some())
            }
            Err(error) => {
                tracing::warn!(namespace = %self.api.namespace, %error, "can't tell whether the namespace is being deleted");
                false
            }
        }
    }

    /// Whether the CRD is being deleted, and lacks the annotation that confirms the deletion.
    async fn is_crd_terminating(&self) -> Result<bool, CallError> {
        let api: Api<CustomResourceDefinition> = Api::all(self.api.client.clone());
        let target = Target::of_cluster("get", "customresourcedefinitions", DEFINITION);
        let Some(found) = target.call(api.get_metadata_opt(DEFINITION)).await? else {
            return Ok(false);
        };
        let confirmed =
            found.annotations().get(ALLOW_DELETION).is_some_and(|value| value == "true");
        Ok(found.metadata.deletion_timestamp.is_some() && !confirmed)
    }
}

fn to_json(object: Option<DynamicObject>) -> Option<Value> {
    object.map(into_json)
}

fn parse_pods(pods: &[Value]) -> Result<Vec<Whole<KubernetesPod>>, Unparsable> {
    pods.iter().map(Whole::from_json).collect()
}

/// Reads a pod, and marks an outdated pod as such. Returns `None` unless the pod is one of the
/// Etcd's members.
fn read_member_pod(inputs: &Inputs, whole: Whole<KubernetesPod>) -> Option<Pod> {
    let etcd = &inputs.etcd;
    // `stateful_set` returns only a StatefulSet that this Etcd owns.
    let set_uid = inputs.stateful_set().map(|set| set.uid.as_str());
    let is_set_foreign =
        set_uid.is_none() && inputs.object(Kind::StatefulSet, &etcd.name).is_some();
    // Next to another manager's objects, the labels prove nothing, so check the pod's owner by UID.
    let mut pod = if is_set_foreign || inputs.inventory.is_some() {
        Pod::read(whole, etcd, set_uid.unwrap_or_default())?
    } else {
        Pod::read_labelled(whole, etcd)?
    };

    let is_outdated =
        set_uid.is_none() || inputs.revision().is_some_and(|revision| pod.revision != revision);
    // The pods of an Etcd that is being deleted aren't updated.
    pod.outdated_object = (is_outdated && !etcd.is_terminating).then(|| pod.whole.clone());
    Some(pod)
}

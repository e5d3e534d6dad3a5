//! A small model of the API server, and of the controllers that work on its objects: an Etcd, its
//! objects, and its pods.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::batch::v1::CronJob;
use serde_json::{Value, json};

use super::incidents::FINALIZER;
use super::pod::Pod;
use crate::base::member::{
    BackupReport, ClusterId, ClusterRecord, Report, SeenStarts, Starts, StoreListing, Usage, Volume,
};
use crate::controller::observe::HeldPermit;
use crate::controller::observe::LiveObject;
use crate::controller::observe::node::Placement;
use crate::controller::observe::status_record::STATUS_RECORD;
use crate::controller::observe::{self, Claim};
use crate::controller::render::{RETENTION, annotation, storage};
use crate::controller::secret::Secret;
use crate::controller::status::stall::StalledCondition;
use crate::controller::typed::Whole;
use crate::controller::way_out::Stall;
use crate::controller::{Etcd, Kind, ReportState};
use crate::etcd::desired::BACKUP_CONTAINER;
use crate::etcd::raw::items_of;

/// Everything that an API server stores for one Etcd.
#[derive(Clone, Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts of the model")]
pub(super) struct Kubernetes {
    /// The Kubernetes cluster to which it belongs. One controller works for all Etcds in a cluster.
    pub(super) place: usize,
    pub(super) etcd: Etcd,
    /// Whether the Etcd was deleted, and nothing is left of it.
    pub(super) is_gone: bool,
    /// Whether it is another tenant's, which never gets a member in the cluster.
    pub(super) is_stranger: bool,
    pub(super) is_namespace_terminating: bool,
    /// Whether a deleted PVC is gone at once, although a pod uses it.
    pub(super) has_no_claim_finalizers: bool,
    /// Whether a mutating webhook lets the StatefulSet delete the PVCs of the pods that it drops.
    pub(super) has_cost_policy: bool,
    /// Since when its agents don't reach the API server.
    pub(super) mute_since: Option<Timestamp>,
    pub(super) objects: Rc<Vec<LiveObject>>,
    pub(super) pods: BTreeMap<u32, Pod>,
    /// The claim of each ordinal, as the name of its volume.
    pub(super) claims: BTreeMap<u32, String>,
    /// Class and size of each volume.
    pub(super) volumes: BTreeMap<String, Claim>,
    /// The volumes whose node is lost.
    pub(super) stranded: BTreeSet<String>,
    /// The volume that can't be written.
    pub(super) read_only: Option<String>,
    /// etcd is killed in a pod with fewer bytes of memory.
    pub(super) least_memory: u64,
    /// Since when the first and the last of three members can't reach each other.
    pub(super) link_broken_since: Option<Timestamp>,
    /// The volumes whose claims have etcd-druid's label.
    pub(super) of_druid: BTreeSet<String>,
    /// What a `ResourceQuota` allows all pods to request, in bytes of memory.
    pub(super) quota: Option<u64>,
    /// Whether that quota is no object of the namespace, as a `ClusterResourceQuota`.
    pub(super) has_hidden_quota: bool,
    /// What the stores had before the run, by their URLs. All other stores are empty.
    pub(super) stores: BTreeMap<String, StoreListing>,
    /// What each member uses.
    pub(super) usage: Usage,
    pub(super) job: Option<Whole<CronJob>>,
    pub(super) certificates: BTreeMap<String, Value>,
    /// How often cert-manager has renewed its CA.
    pub(super) issuer: u32,
    /// The last reports of deleted pods. A watch event delivers them, so a controller must run when
    /// a pod is deleted whose volume is then restored.
    pub(super) last_reports: BTreeMap<String, SeenStarts>,
    /// The `EtcdOpsTasks` about it.
    pub(super) tasks: Vec<Value>,
    pub(super) secrets: Rc<Vec<Secret>>,
    /// What the condition `Stalled` was rendered from.
    pub(super) stalled_condition: Option<StalledCondition>,
    /// The stall whose way out a person has taken, until the status shows something else.
    pub(super) followed: Option<Stall>,
    last: u64,
}

impl Kubernetes {
    pub(super) fn new(place: usize, name: &str, spec: &Value) -> Self {
        let uid = format!("{name}-in-{place}");
        let metadata = json!({
            "name": name,
            "namespace": "shop",
            "uid": uid,
            "resourceVersion": "1",
            "generation": 1
        });
        let object = json!({"apiVersion": "v", "kind": "Etcd", "metadata": metadata, "spec": spec});
        let etcd = Etcd::read(&serde_json::from_value(object).unwrap()).unwrap();
        Self { place, etcd, last: 1, ..Self::default() }
    }

    pub(super) fn in_another_namespace(mut self) -> Self {
        (self.etcd.namespace, self.etcd.uid) = ("staging".to_owned(), "stranger".to_owned());
        // Its pods and volumes get other names.
        Self { is_stranger: true, last: self.last + 1_000_000, ..self }
    }

    /// Creates an Etcd that is gone again, on its PVCs.
    pub(super) fn create_again(&mut self, spec: &Value) {
        assert!(self.is_gone, "the Etcd still exists");
        let number = self.next();
        self.etcd = Self::new(self.place, &self.etcd.name, spec).etcd;
        self.etcd.uid = format!("again-{number}");
        self.etcd.resource_version = number.to_string();
        self.is_gone = false;
        self.last_reports.clear();
        // The garbage collector has deleted what the former Etcd owned.
        self.objects = Rc::default();
    }

    /// Returns the name of a pod.
    pub(super) fn pod(&self, ordinal: u32) -> String {
        format!("{}-{ordinal}", self.etcd.name)
    }

    /// Changes the spec, as a user does.
    pub(super) fn change(&mut self, change: impl FnOnce(&mut Etcd)) {
        let version = self.next();
        change(&mut self.etcd);
        self.etcd.generation += 1;
        self.etcd.resource_version = version.to_string();
    }

    /// Returns a number that was never used before, for a version or a part of a UID.
    pub(super) fn next(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    /// Returns a number that changes with every write.
    pub(super) const fn version(&self) -> u64 {
        self.last
    }

    pub(super) fn object(&self, kind: Kind, name: &str) -> Option<&LiveObject> {
        self.objects.iter().find(|object| (object.kind, object.name.as_str()) == (kind, name))
    }

    /// Returns a text from a ConfigMap.
    pub(super) fn text(&self, map: &str, key: &str) -> Option<&str> {
        self.object(Kind::ConfigMap, map)?.json().pointer("/data")?.get(key)?.as_str()
    }

    /// Returns the recorded cluster.
    pub(super) fn formed(&self) -> Option<ClusterId> {
        let data = [(
            ClusterRecord::KEY.to_owned(),
            self.text(&ClusterRecord::name(&self.etcd.name), ClusterRecord::KEY)?.to_owned(),
        )];
        ClusterRecord::read(Some(&data.into())).ok().map(|formed| formed.cluster)
    }

    /// Applies an object. Returns `false` if another object has its name.
    pub(super) fn apply(
        &mut self,
        kind: Kind,
        name: &str,
        uid: Option<&str>,
        mut object: Value,
    ) -> bool {
        let found = self
            .objects
            .iter()
            .position(|object| (object.kind, object.name.as_str()) == (kind, name));
        if found.map(|at| self.objects[at].uid.as_str()) != uid {
            return false;
        }

        if kind == Kind::StatefulSet {
            object["metadata"]["generation"] = 1.into();
            object["status"] =
                json!({"observedGeneration": 1, "updateRevision": revision(&object)});
            if self.has_cost_policy {
                object["spec"][RETENTION]["whenScaled"] = "Delete".into();
            }
        }

        // An apply leaves what a patch has written.
        if let Some(record) =
            found.and_then(|at| annotation(self.objects[at].json(), STATUS_RECORD))
        {
            object["metadata"]["annotations"][STATUS_RECORD] = record.into();
        }

        self.next();
        if let (Kind::PodDisruptionBudget, Some(at)) = (kind, found) {
            object["status"] = self.objects[at].json()["status"].clone();
        }

        let uid = uid.map_or_else(|| format!("object-{}", self.next()), str::to_owned);
        let is_terminating =
            found.is_some_and(|at| self.objects[at].is_terminating && kind != Kind::StatefulSet);
        if let Some(at) = found.filter(|_| is_terminating) {
            object["metadata"]["finalizers"] =
                self.objects[at].json()["metadata"]["finalizers"].clone();
        }

        let mut live = LiveObject::named(kind, name, &uid, object);
        live.is_terminating = is_terminating;
        let objects = Rc::make_mut(&mut self.objects);
        match found {
            Some(at) => objects[at] = live,
            None => objects.push(live),
        }
        true
    }

    /// Deletes an object. A StatefulSet stays until its pods are gone.
    pub(super) fn delete(&mut self, kind: Kind, uid: &str) {
        self.next();
        let objects = Rc::make_mut(&mut self.objects);
        if kind != Kind::StatefulSet {
            objects.retain(|object| object.uid != uid);
            return;
        }

        for set in objects.iter_mut().filter(|object| object.uid == uid) {
            set.is_terminating = true;
        }
    }

    /// Returns how many pods its StatefulSet keeps.
    pub(super) fn wanted_pods(&self) -> Option<u32> {
        let set = self.object(Kind::StatefulSet, &self.etcd.name)?;
        if set.is_terminating {
            Some(0)
        } else {
            set.json()["spec"]["replicas"].as_u64()?.try_into().ok()
        }
    }

    /// Creates a missing pod of the StatefulSet with its claim, or deletes a pod that isn't wanted.
    /// Returns what it did.
    pub(super) fn scale(&mut self, now: Timestamp) -> Option<String> {
        let set = self.object(Kind::StatefulSet, &self.etcd.name)?;
        if set.json()["metadata"]["finalizers"][0] == FINALIZER {
            return None;
        }
        let is_terminating = set.is_terminating;
        let replicas = self.wanted_pods()?;
        if let Some(ordinal) = self.pods.keys().copied().find(|ordinal| *ordinal >= replicas) {
            if set.json()["spec"][RETENTION]["whenScaled"] == "Delete" {
                self.claims.remove(&ordinal);
            }
            self.delete_pod(ordinal);
            return Some(format!("pod {} is deleted", self.pod(ordinal)));
        }
        if is_terminating {
            self.next();
            Rc::make_mut(&mut self.objects).retain(|object| object.kind != Kind::StatefulSet);
            return Some("the StatefulSet is gone".to_owned());
        }
        let missing = (0..replicas).find(|ordinal| !self.pods.contains_key(ordinal))?;
        let (revision, template) =
            (revision(set.json()), Arc::new(set.json()["spec"]["template"].clone()));
        (self.can_create(&template) && !self.is_namespace_terminating).then_some(())?;
        let size = storage(set.as_set()?)?;
        let class = set.json()["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"]
            .as_str()
            .map(str::to_owned);
        let number = self.next();
        let volume = format!("{}/{}/{number}", self.place, self.pod(missing));

        let claim = self.claims.entry(missing).or_insert(volume).clone();
        let new = Claim {
            name: claim.clone(),
            uid: claim.clone(),
            requested: size.clone(),
            capacity: Some(size),
            ..Claim::default()
        };
        self.volumes.entry(claim.clone()).or_insert_with(|| Claim { class, ..new });
        let pod = Pod {
            placement: if self.stranded.contains(&claim) {
                Placement::Unschedulable
            } else {
                Placement::Usual
            },
            uid: format!("pod-{number}"),
            version: number,
            claim,
            revision,
            container: number,

            backup: self.etcd.spec.backup.store.as_ref().map(|_| BackupReport::default()),
            created: Timestamp::from_second(now.as_second()).unwrap(),
            template,
            ..Pod::default()
        };
        self.pods.insert(missing, pod);
        Some(format!("pod {} is created", self.pod(missing)))
    }

    /// Forgets that a cluster was bootstrapped.
    pub(super) fn forget_cluster(&mut self) {
        self.etcd.status.members.clear();
        self.last_reports.clear();
        let record = ClusterRecord::name(&self.etcd.name);
        let objects = Rc::make_mut(&mut self.objects);
        objects.retain(|object| object.name != record);

        for object in objects {
            if let Some(starts) = object.json_mut().pointer_mut(&format!("/data/{}", Starts::KEY)) {
                *starts = Starts::default().text().into();
            }
        }
    }

    /// Returns a pod with a new version.
    pub(super) fn change_pod(&mut self, ordinal: u32) -> Option<&mut Pod> {
        let version = self.next();
        let pod = self.pods.get_mut(&ordinal)?;
        pod.version = version;
        Some(pod)
    }

    pub(super) fn stateful_set(&self) -> Option<&Value> {
        self.object(Kind::StatefulSet, &self.etcd.name).map(LiveObject::json)
    }

    /// Deletes a pod.
    pub(super) fn delete_pod(&mut self, ordinal: u32) {
        self.next();
        let seen = self.pods.remove(&ordinal).and_then(|pod| pod.report?.1.seen_starts());
        self.last_reports.extend(seen.map(|seen| (self.pod(ordinal), seen)));
    }

    /// Exchanges the volumes of two members. Returns `false` if one of them has none.
    pub(super) fn swap(&mut self, one: u32, other: u32) -> bool {
        let claim = |ordinal| self.claims.get(&ordinal).cloned();
        let (Some(of_one), Some(of_other)) = (claim(one), claim(other)) else { return false };
        self.claims.extend([(one, of_other), (other, of_one)]);
        self.delete_pod(one);
        self.delete_pod(other);
        true
    }

    /// Returns the claims as the controller reads them. One that is deleted stays while its pod
    /// does.
    pub(super) fn read_claims(&self) -> BTreeMap<String, Claim> {
        let all =
            self.claims.iter().chain(self.pods.iter().map(|(ordinal, pod)| (ordinal, &pod.claim)));

        all.filter_map(|(ordinal, volume)| Some((self.pod(*ordinal), self.read_claim(volume)?)))
            .collect()
    }

    fn read_claim(&self, volume: &String) -> Option<Claim> {
        let is_deleted = self.claims.values().all(|claimed| claimed != volume);
        let is_gone = is_deleted && self.has_no_claim_finalizers;
        (!is_gone).then(|| Claim { is_deleted, ..self.volumes[volume].clone() })
    }

    /// Adds the listing of the pod's store, while the pod has no data.
    fn read_backup_report(&self, pod: &Pod) -> Option<BackupReport> {
        let is_empty = pod.report.as_ref().is_some_and(|(_, it)| it.volume == Volume::Empty);
        let mut containers = items_of(&pod.template["spec"]["containers"]).iter();
        let container = containers.find(|it| is_empty && it["name"] == BACKUP_CONTAINER);
        let Some(url) = container.and_then(|it| items_of(&it["args"]).last()?.as_str()) else {
            return pod.backup.clone();
        };

        let listing = self.stores.get(url).cloned().unwrap_or(StoreListing::Empty);
        Some(BackupReport { listing: Some(listing), ..pod.backup.clone().unwrap_or_default() })
    }

    /// Returns the pods as the controller reads them.
    pub(super) fn read_pods(&self) -> Vec<observe::Pod> {
        let set = self.object(Kind::StatefulSet, &self.etcd.name);
        let present = set.and_then(|set| set.json()["status"]["updateRevision"].as_str());
        let read = |(ordinal, pod): (&u32, &Pod)| observe::Pod {
            name: self.pod(*ordinal),
            uid: pod.uid.clone(),
            resource_version: pod.version.to_string(),
            ordinal: *ordinal,
            is_terminating: pod.is_terminating,
            is_ready: pod.ready,
            is_running: pod.trouble().is_none(),
            trouble: pod.trouble().map(str::to_owned),
            revision: pod.revision.clone(),
            claim: self.read_claim(&pod.claim),
            mounted_by: Some(pod.created),
            outdated_object: (Some(pod.revision.as_str()) != present)
                .then(|| pod.whole(self.pod(*ordinal))),
            permit: pod.permit.clone().map(HeldPermit::Valid),
            removal_requested: pod.removal_request.as_ref().map(|leave| leave.member),
            eviction_requested: pod.eviction_request.as_ref().map(|eviction| eviction.member),
            task_requested: None,
            comparison_requested: None,
            real_names: [].into(),
            snapshot_requested: pod.snapshot_request.clone(),
            created: Some(pod.created),
            report_state: match &pod.report {
                None => ReportState::Missing,
                Some((container, _)) if *container != pod.container => ReportState::Stale,
                Some((_, report)) => {
                    ReportState::Current(Box::new(self.complete_report(*ordinal, report)))
                }
            },
            backup: self.read_backup_report(pod),
            node: Some(format!("node-of-{}", pod.claim)),
            placement: pod.placement,
            ready_since: pod.ready.then_some(pod.ready_since),
            whole: pod.parsed().clone(),
            has_vertical_autoscaler: false,
        };

        let mut all: Vec<_> = self.pods.iter().map(read).collect();
        for pod in &mut all {
            pod.set_task(self.pods[&pod.ordinal].task_request.clone());
        }

        all.iter_mut()
            .filter(|pod| self.pods[&pod.ordinal].placement == Placement::Lost)
            .for_each(|pod| pod.lose_node("lost"));
        all
    }

    /// Adds the parts that the model keeps apart from an agent's report.
    fn complete_report(&self, ordinal: u32, report: &Report) -> Report {
        let pod = &self.pods[&ordinal];
        let mut stamp = pod.stamp.clone();
        stamp.volume.is_foreign = report.stamp.volume.is_foreign;
        stamp.volume.source_left = report.stamp.volume.source_left;
        stamp.cluster.cluster_version.clone_from(&report.stamp.cluster.cluster_version);
        stamp.cluster.misnames_source = report.stamp.cluster.misnames_source;
        stamp.keys.outvoted.clone_from(&report.stamp.keys.outvoted);
        stamp.keys.lacks_hash_check = report.stamp.keys.lacks_hash_check;
        // Only the age of a report that isn't renewed matters.
        stamp.written = self.mute_since.map(|since| since.to_string());
        stamp.volume.disk_fails = self.read_only.as_ref() == Some(&pod.claim);
        if let (Some(since), 0 | 2) = (self.link_broken_since, ordinal) {
            let other = self.pods.get(&(2 - ordinal)).and_then(|other| other.report.as_ref()?.1.id);
            stamp.cluster.unreached_since.extend(other.map(|id| (id, since.to_string())));
        }

        let usage = if pod.ready { self.usage } else { Usage::default() };
        Report { security: pod.security.clone(), usage, stamp, ..report.clone() }
    }
}

fn revision(set: &Value) -> String {
    let mut hasher = DefaultHasher::new();
    set["spec"]["template"].to_string().hash(&mut hasher);
    format!("{:x}", hasher.finish())
}

/// Returns a new `EtcdOpsTask`.
pub(super) fn task(name: &str, spec: &Value, now: Timestamp) -> Value {
    let metadata = json!({"name": name, "uid": name, "creationTimestamp": format!("{now:.0}")});
    json!({"apiVersion": "v", "kind": "EtcdOpsTask", "metadata": metadata, "spec": spec})
}

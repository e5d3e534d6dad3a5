//! A small model of the API server, and of the controllers that work on its objects: an Etcd, its objects, and its
//! pods.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;

use etcd_warden::controller::render::BELONGS_TO;
use etcd_warden::controller::{Claim, ClaimFacts, Etcd, HeldPermit, Kind, LiveObject, ReportState, Secret};
use etcd_warden::member::{
    ActionRequest, BackupReport, BootstrapPermit, ClusterId, ClusterRecord, EvictionRequest, RemovalRequest,
    Report, SeenStarts, Starts,
};
use jiff::Timestamp;
use serde_json::{Value, json};

/// Everything that an API server stores for one Etcd.
#[derive(Clone)]
pub struct Kubernetes {
    /// The Kubernetes cluster to which it belongs. One controller works for all Etcds in a cluster.
    pub place: usize,
    pub etcd: Etcd,
    /// Whether the Etcd was deleted, and nothing is left of it.
    pub is_gone: bool,
    pub objects: Rc<Vec<LiveObject>>,
    pub pods: BTreeMap<u32, Pod>,
    /// The claim of each ordinal, as the name of its volume.
    pub claims: BTreeMap<u32, String>,
    /// The storage class of each volume that has one.
    pub classes: BTreeMap<String, String>,
    /// The last reports of deleted pods. A watch event delivers them, so a controller must run when a pod is deleted
    /// whose volume is then restored.
    pub last_reports: BTreeMap<String, SeenStarts>,
    /// The `EtcdOpsTasks` about it.
    pub tasks: Vec<Value>,
    pub secrets: Rc<Vec<Secret>>,
    last: u64,
}

/// A member's pod.
#[derive(Clone, Debug)]
pub struct Pod {
    pub uid: String,
    pub version: u64,
    pub claim: String,
    pub revision: String,
    /// The number of its container. A report of an earlier container doesn't count.
    pub container: u64,
    pub ready: bool,
    pub permit: Option<BootstrapPermit>,
    pub removal_request: Option<RemovalRequest>,
    pub eviction_request: Option<EvictionRequest>,
    pub task_request: Option<ActionRequest>,
    /// The occasion of a requested snapshot.
    pub snapshot_request: Option<String>,
    pub report: Option<(u64, Report)>,
    pub backup: Option<BackupReport>,
    pub created: Timestamp,
    /// The template that it was created from, with the resources that it has now.
    pub template: Rc<Value>,
}

impl Pod {
    /// Returns the release of etcd in its image.
    pub fn release(&self) -> &str {
        self.template["spec"]["containers"][0]["image"].as_str().unwrap().trim_start_matches("etcd:v")
    }
}

impl Kubernetes {
    pub fn new(place: usize, name: &str, spec: &Value) -> Self {
        let uid = format!("{name}-in-{place}");
        let metadata =
            json!({"name": name, "namespace": "shop", "uid": uid, "resourceVersion": "1", "generation": 1});
        let object = json!({"apiVersion": "v", "kind": "Etcd", "metadata": metadata, "spec": spec});
        let etcd = Etcd::read(&serde_json::from_value(object).unwrap()).unwrap();
        Self {
            place,
            etcd,
            is_gone: false,
            objects: Rc::default(),
            secrets: Rc::default(),
            pods: BTreeMap::new(),
            claims: BTreeMap::new(),
            classes: BTreeMap::new(),
            last_reports: BTreeMap::new(),
            tasks: Vec::new(),
            last: 1,
        }
    }

    /// Returns the name of a pod.
    pub fn pod(&self, ordinal: u32) -> String {
        format!("{}-{ordinal}", self.etcd.name)
    }

    /// Changes the spec, as a user does.
    pub fn change(&mut self, change: impl FnOnce(&mut Etcd)) {
        let version = self.next();
        change(&mut self.etcd);
        self.etcd.generation += 1;
        self.etcd.resource_version = version.to_string();
    }

    /// Returns a number that was never used before, for a version or a part of a UID.
    pub fn next(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    /// Returns a number that changes with every write.
    pub const fn version(&self) -> u64 {
        self.last
    }

    pub fn object(&self, kind: Kind, name: &str) -> Option<&LiveObject> {
        self.objects.iter().find(|object| (object.kind, object.name.as_str()) == (kind, name))
    }

    /// Returns a text from a ConfigMap.
    pub fn text(&self, map: &str, key: &str) -> Option<&str> {
        self.object(Kind::ConfigMap, map)?.object.pointer("/data")?.get(key)?.as_str()
    }

    /// Returns the recorded cluster.
    pub fn formed(&self) -> Option<ClusterId> {
        let data = [(
            ClusterRecord::KEY.to_owned(),
            self.text(&ClusterRecord::name(&self.etcd.name), ClusterRecord::KEY)?.to_owned(),
        )];
        ClusterRecord::read(Some(&data.into())).ok().map(|formed| formed.cluster)
    }

    /// Applies an object. Returns `false` if another object has its name.
    pub fn apply(&mut self, kind: Kind, name: &str, uid: Option<&str>, mut object: Value) -> bool {
        let found =
            self.objects.iter().position(|object| (object.kind, object.name.as_str()) == (kind, name));
        if found.map(|at| self.objects[at].uid.as_str()) != uid {
            return false;
        }
        if kind == Kind::StatefulSet {
            object["metadata"]["generation"] = 1.into();
            object["status"] = json!({"observedGeneration": 1, "updateRevision": revision(&object)});
        }
        if let (Kind::PodDisruptionBudget, Some(at)) = (kind, found) {
            self.next();
            object["status"] = self.objects[at].object["status"].clone();
        }
        let uid = uid.map_or_else(|| format!("object-{}", self.next()), str::to_owned);
        let live = LiveObject { kind, name: name.to_owned(), uid, is_terminating: false, object };
        let objects = Rc::make_mut(&mut self.objects);
        match found {
            Some(at) => objects[at] = live,
            None => objects.push(live),
        }
        true
    }

    /// Records the cluster. Returns `false` if one is recorded already.
    pub fn record(&mut self, cluster: ClusterId) -> bool {
        let object = json!({
            "metadata": {"annotations": {BELONGS_TO: self.etcd.uid}}, "data": ClusterRecord { cluster }.data(),
        });
        self.apply(Kind::ConfigMap, &ClusterRecord::name(&self.etcd.name), None, object)
    }

    /// Deletes an object. A StatefulSet stays until its pods are gone.
    pub fn delete(&mut self, kind: Kind, uid: &str) {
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

    /// Creates a missing pod of the StatefulSet with its claim, or deletes a pod that isn't wanted. Returns what it
    /// did.
    pub fn scale(&mut self, now: Timestamp) -> Option<String> {
        let set = self.object(Kind::StatefulSet, &self.etcd.name)?;
        let is_terminating = set.is_terminating;
        let replicas =
            if is_terminating { 0 } else { u32::try_from(set.object["spec"]["replicas"].as_u64()?).ok()? };
        if let Some(ordinal) = self.pods.keys().copied().find(|ordinal| *ordinal >= replicas) {
            self.delete_pod(ordinal);
            return Some(format!("pod {} is deleted", self.pod(ordinal)));
        }
        if is_terminating {
            self.next();
            Rc::make_mut(&mut self.objects).retain(|object| object.kind != Kind::StatefulSet);
            return Some("the StatefulSet is gone".to_owned());
        }
        let missing = (0..replicas).find(|ordinal| !self.pods.contains_key(ordinal))?;
        let (revision, template) = (revision(&set.object), Rc::new(set.object["spec"]["template"].clone()));
        let class = set.object["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"]
            .as_str()
            .map(str::to_owned);
        let number = self.next();
        let volume = format!("{}/{}/{number}", self.place, self.pod(missing));
        self.classes.extend(class.map(|class| (volume.clone(), class)));
        let claim = self.claims.entry(missing).or_insert(volume).clone();
        let pod = Pod {
            uid: format!("pod-{number}"),
            version: number,
            claim,
            revision,
            container: number,
            ready: false,
            permit: None,
            removal_request: None,
            eviction_request: None,
            task_request: None,
            snapshot_request: None,
            report: None,
            backup: self.etcd.spec.backup.store.as_ref().map(|_| BackupReport::default()),
            created: Timestamp::from_second(now.as_second()).unwrap(),
            template,
        };
        self.pods.insert(missing, pod);
        Some(format!("pod {} is created", self.pod(missing)))
    }

    /// Forgets that a cluster was bootstrapped.
    pub fn forget_cluster(&mut self) {
        self.etcd.status.members.clear();
        self.last_reports.clear();
        let record = ClusterRecord::name(&self.etcd.name);
        let objects = Rc::make_mut(&mut self.objects);
        objects.retain(|object| object.name != record);
        for object in objects {
            if let Some(starts) = object.object.pointer_mut(&format!("/data/{}", Starts::KEY)) {
                *starts = Starts::default().text().into();
            }
        }
    }

    /// Deletes a pod.
    pub fn delete_pod(&mut self, ordinal: u32) {
        self.next();
        let seen = self.pods.remove(&ordinal).and_then(|pod| pod.report?.1.seen());
        self.last_reports.extend(seen.map(|seen| (self.pod(ordinal), seen)));
    }

    /// Exchanges the volumes of two members. Returns `false` if one of them has none.
    pub fn swap(&mut self, one: u32, other: u32) -> bool {
        let claim = |ordinal| self.claims.get(&ordinal).cloned();
        let (Some(of_one), Some(of_other)) = (claim(one), claim(other)) else { return false };
        self.claims.extend([(one, of_other), (other, of_one)]);
        self.delete_pod(one);
        self.delete_pod(other);
        true
    }

    /// Returns the claims as the controller reads them. One that is deleted stays while its pod does.
    pub fn read_claims(&self) -> BTreeMap<String, ClaimFacts> {
        let all = self.claims.iter().chain(self.pods.iter().map(|(ordinal, pod)| (ordinal, &pod.claim)));
        let read = |volume: &String| ClaimFacts::new(claim(volume), self.classes.get(volume).cloned());
        all.map(|(ordinal, volume)| (self.pod(*ordinal), read(volume))).collect()
    }

    /// Returns the pods as the controller reads them.
    pub fn read_pods(&self) -> Vec<etcd_warden::controller::Pod> {
        let set = self.object(Kind::StatefulSet, &self.etcd.name);
        let present = set.and_then(|set| set.object["status"]["updateRevision"].as_str());
        let whole = |pod: &Pod| {
            let mut whole = (*pod.template).clone();
            whole["status"] = json!({"observedGeneration": 1});
            whole
        };
        let read = |(ordinal, pod): (&u32, &Pod)| etcd_warden::controller::Pod {
            name: self.pod(*ordinal),
            uid: pod.uid.clone(),
            resource_version: pod.version.to_string(),
            ordinal: *ordinal,
            is_terminating: false,
            is_ready: pod.ready,
            is_running: true,
            trouble: None,
            revision: pod.revision.clone(),
            claim: Some(claim(&pod.claim)),
            outdated: (Some(pod.revision.as_str()) != present).then(|| whole(pod)),
            permit: pod.permit.clone().map(HeldPermit::Valid),
            removal_requested: pod.removal_request.as_ref().map(|leave| leave.member),
            eviction_requested: pod.eviction_request.as_ref().map(|eviction| eviction.member),
            task_requested: pod.task_request.as_ref().map(|request| request.occasion.clone()),
            snapshot_requested: pod.snapshot_request.clone(),
            created: Some(pod.created),
            report_state: match &pod.report {
                None => ReportState::Missing,
                Some((container, _)) if *container != pod.container => ReportState::Stale,
                Some((_, report)) => ReportState::Current(Box::new(report.clone())),
            },
            backup: pod.backup.clone(),
        };
        self.pods.iter().map(read).collect()
    }
}

fn claim(volume: &str) -> Claim {
    let size = "16Gi".to_owned();
    Claim { uid: volume.to_owned(), requested: size.clone(), capacity: Some(size), ..Claim::default() }
}

fn revision(set: &Value) -> String {
    let mut hasher = DefaultHasher::new();
    set["spec"]["template"].to_string().hash(&mut hasher);
    format!("{:x}", hasher.finish())
}

//! A cluster in which every write of the controller succeeds at once. The matches are exhaustive,
//! so a new write needs a place.

use std::collections::BTreeSet;

use super::super::*;
use super::issuers;
use crate::base::member::format::decode;
use crate::base::member::security::Logins;
use crate::base::member::users::{DeclaredUser, Users};
use crate::base::member::{
    Authentication, BackupReport, PasswordRef, Task, TaskRequest, TaskResult,
};
use crate::controller::render::image;
use crate::etcd::operation::OpStage;

#[derive(Clone)]
pub(super) struct Cluster {
    pub(super) world: World,
    pub(super) members: BTreeSet<String>,
    /// Where root's password came from, while authentication is enabled.
    pub(super) root: Option<PasswordRef>,
    pub(super) users: Vec<DeclaredUser>,
    pub(super) is_downgraded: bool,
    pub(super) has_lost_volumes: bool,
}

impl Cluster {
    pub(super) fn at_rest(spec: &Value) -> Self {
        let mut world = World::running(spec);
        world.record("9");
        world.pods.clear();
        world.tasks = Some(Vec::new());
        world.secrets = Some(issuers::secrets_of_user(world.now));

        let members = world
            .etcd
            .spec
            .source()
            .into_iter()
            .flat_map(|source| &source.members)
            .map(|member| member.name.clone())
            .collect();

        let mut cluster = Self {
            world,
            members,
            root: None,
            users: Vec::new(),
            is_downgraded: false,
            has_lost_volumes: false,
        };

        // No pod starts before its Secrets exist.
        let writes = cluster.world.reconcile_once().writes.into_iter();
        writes
            .filter(|write| matches!(write, Write::PutSecret(_)))
            .for_each(|write| cluster.take(write));
        cluster.run();
        cluster
    }

    pub(super) fn stateful_set(&self) -> &Value {
        self.world.stateful_set().unwrap().json()
    }

    /// Gives the members PVCs of this size, as autoscaling or an earlier spec may have.
    pub(super) fn set_volumes(&mut self, size: &str) {
        for pod in &mut self.world.pods {
            let claim = pod.claim.as_mut().unwrap();
            (claim.requested, claim.capacity) = (size.to_owned(), Some(size.to_owned()));
            self.world.claims.insert(pod.name.clone(), claim.clone());
        }
    }

    /// Gives the members PVCs of this class, as an earlier spec may have.
    pub(super) fn set_class(&mut self, class: &str) {
        for pod in &mut self.world.pods {
            let claim = pod.claim.as_mut().unwrap();
            claim.class = Some(class.to_owned());
            self.world.claims.insert(pod.name.clone(), claim.clone());
        }
    }

    /// Reconciles until nothing changes.
    pub(super) fn run(&mut self) {
        self.world.installation.platform.allowances.service_accounts = vec!["other".to_owned()];
        self.world
            .etcd
            .annotations
            .insert("etcd-warden.dev/client-ca-overlap".to_owned(), "0s".to_owned());
        let mut last = None;
        for _ in 0..60 {
            let decided = self.step();
            if last.as_ref() == Some(&decided) {
                return assert_eq!(decided.writes, []);
            }
            last = Some(decided);
        }

        panic!("the controller never comes to rest: {last:?}");
    }

    /// Reconciles once.
    pub(super) fn step(&mut self) -> Reconciled {
        self.run_pods();
        let decided = self.world.reconcile_once();
        self.write(decided.clone());
        decided
    }

    fn write(&mut self, Reconciled { status, writes, .. }: Reconciled) {
        self.world.etcd.status = status;
        for write in writes {
            self.take(write);
        }

        for operation in self
            .world
            .etcd
            .status
            .operations
            .clone()
            .iter()
            .filter(|operation| operation.is_active())
        {
            match (operation.kind.as_str(), operation.stage()) {
                // The model of the cluster follows the later stages, which end with new PVCs for
                // all members.
                ("replaceVolumes", Some(OpStage::Spare)) => {
                    self.has_lost_volumes = true;
                    self.world.etcd.status.operations.retain(|other| other.id != operation.id);
                    self.world.pods.iter_mut().for_each(|pod| pod.claim = None);
                }
                ("replaceVolumes" | "downgrade" | "syncAuthentication", _) => {}
                _ => panic!("no warning announces {operation:?}"),
            }
        }
    }

    fn take(&mut self, step: Write) {
        match step {
            Write::Apply { kind, name, object, .. } => self.apply(kind, &name, object),
            Write::Hibernate { name, object, .. } => self.apply(Kind::StatefulSet, &name, object),
            Write::GrowVolume { size, .. } => self.set_volumes(&size),
            Write::RequestEviction(_, request) => assert!(self.members.remove(&request.name)),
            Write::RequestRemoval(pod, _) => {
                let ordinal = self.pod(&pod.name).ordinal;
                assert!(self.members.remove(&self.world.etcd.member(ordinal)));
                let pod = self.pod(&pod.name);
                pod.removal_requested = report_mut(pod).id;
                leave(pod);
            }
            Write::PutSecret(secret) => issuers::store(&mut self.world, secret),
            Write::ApplyCertificate(certificate) => issuers::issue(&mut self.world, certificate),
            Write::OrphanPods { successor, .. } => {
                self.apply(Kind::StatefulSet, "main", successor.unwrap());
            }
            Write::DeleteClaim { .. } => self.has_lost_volumes = true,
            Write::ApplyJob(mut job, _) => {
                job["metadata"]["uid"] = "job".into();
                self.world.verification = Some(to_whole(&job));
            }
            Write::DeleteJob(_) => self.world.verification = None,
            Write::RequestTask(pod, request) => self.answer(&pod.name, request),
            Write::CreateOpsTask(name) => {
                let task = json!({"metadata": {"name": name}, "status": {"state": "Succeeded"}});
                let mut tasks = self.world.tasks.take().unwrap();
                tasks.push(OpsTask::read(&serde_json::from_value(task).unwrap()));
                self.world.tasks = Some(tasks);
            }
            Write::RevokeRequests(pod) | Write::RevokeTask(pod) => {
                self.pod(&pod.name).set_task(None);
            }
            // Pods follow their template at once here, so these would have another cause.
            Write::ReplacePod { .. }
            | Write::ResizePod { .. }
            | Write::MarkRevision(..)
            | Write::Delete { .. }
            | Write::AddFinalizer
            | Write::RemoveFinalizer
            | Write::GrantBootstrap(..)
            | Write::RevokeBootstrap(_)
            | Write::RequestSnapshot(..)
            | Write::StopSource(..)
            | Write::HandOver(_)
            | Write::Adopt(..)
            | Write::RecordStatus { .. }
            | Write::ClearQuorumLossPermission
            | Write::RecordCluster(_) => {
                panic!("no warning announces {step:?}")
            }
        }
    }

    fn answer(&mut self, pod: &str, TaskRequest { request_id, task }: TaskRequest) {
        let kind = task.kind().to_owned();
        match task {
            Task::SyncUsers { .. } => {
                let wanted: Users =
                    decode(self.world.object_text("main-config", Users::KEY)).unwrap();
                (self.root, self.users) = (Some(wanted.root), wanted.declared);
            }
            Task::CompareMembers | Task::HashMembers => {
                return comparison::agree(self.pod(pod), request_id);
            }
            Task::DisableAuthentication => self.root = None,
            Task::EnableDowngrade { .. } => self.is_downgraded = true,
            Task::CancelDowngrade
            | Task::EnableAuthentication { .. }
            | Task::Compact { .. }
            | Task::Compare { .. }
            | Task::ClearCorruption
            | Task::Inspect { .. }
            | Task::Prepare(_)
            | Task::Discard { .. }
            | Task::Defragment { .. }
            | Task::Lead => panic!("no warning announces {task:?}"),
        }

        let pod = self.pod(pod);
        pod.task_requested = Some(request_id.clone());
        report_mut(pod).tasks = vec![TaskResult {
            kind,
            request_id,
            message: "done".to_owned(),
            failed: false,
            last_entry: None,
        }];
    }

    fn pod(&mut self, name: &str) -> &mut Pod {
        self.world.pods.iter_mut().find(|pod| pod.name == name).unwrap()
    }

    fn apply(&mut self, kind: Kind, name: &str, mut object: Value) {
        if kind == Kind::StatefulSet {
            object["metadata"]["generation"] = 1.into();
            object["status"] = json!({"observedGeneration": 1, "updateRevision": TEMPLATE});
        }
        self.world.objects.retain(|other| (other.kind, other.name.as_str()) != (kind, name));
        self.world.objects.push(live_object(kind, name, object));
    }

    /// Does the work of Kubernetes and of the agents.
    fn run_pods(&mut self) {
        let set = self.stateful_set().clone();
        let (world, replicas) =
            (&mut self.world, u32::try_from(set["spec"]["replicas"].as_u64().unwrap()).unwrap());
        world.pods.retain(|pod| pod.ordinal < replicas);

        for ordinal in (0..replicas).skip(world.pods.len()) {
            world.pods.push(Pod {
                claim: None,
                backup: Some(BackupReport::default()),
                ..voter(ordinal)
            });
            self.members.insert(world.etcd.member(ordinal));
        }

        let listed = self.members.iter().map(|name| {
            let id = world
                .etcd
                .ordinal(name)
                .map_or_else(|| 100 + u64::from(name.as_bytes()[4]), u64::from);
            Listed { id: MemberId(id), name: name.clone(), learner: false, unhealthy: false }
        });
        let listed: Vec<Listed> = listed.collect();
        let has_token_key = set.to_string().contains("--password-secret");
        let authentication =
            if self.root.is_some() { Authentication::Enabled } else { Authentication::Disabled };

        for pod in &mut world.pods {
            if pod.claim.is_none() {
                let template = &set["spec"]["volumeClaimTemplates"][0]["spec"];
                let size =
                    template["resources"]["requests"]["storage"].as_str().unwrap().to_owned();
                let new = pod.claim.insert(Claim {
                    requested: size.clone(),
                    capacity: Some(size),
                    class: Some(
                        template["storageClassName"].as_str().unwrap_or("standard").to_owned(),
                    ),
                    ..claim(&pod.name)
                });
                world.claims.insert(pod.name.clone(), new.clone());
            }

            let report = report_mut(pod);
            report.security.logins = has_token_key.then(Logins::default);
            report.security.authentication = has_token_key.then_some(authentication);
            report.etcd_version =
                image(&to_typed(&set)).unwrap().strip_prefix("etcd:v").map(str::to_owned);
            report.usage.database_bytes = 20_480;
            (report.members, report.holds_v2) = (listed.clone(), Some(false));
        }
    }
}

//! What each write of the controller does in the model. The match is exhaustive, so a new write
//! needs its place here.

use std::rc::Rc;

use k8s_openapi::api::batch::v1::CronJob;
use serde_json::json;

use super::kubernetes::task;
use super::namespace::check_limit;
use super::obstacles::DENIED;
use super::pod::Pod;
use super::world::World;
use crate::base::member::ClusterRecord;
use crate::base::member::format::{decode, encode};
use crate::controller::change::record::record_object;
use crate::controller::observe::LiveObject;
use crate::controller::observe::status_record::STATUS_RECORD;
use crate::controller::ops_task::full_snapshot;
use crate::controller::plan::VersionedRef;
use crate::controller::plan::Write;
use crate::controller::reconcile::WriteError;
use crate::controller::sample::to_whole;
use crate::controller::typed::Whole;
use crate::controller::{Etcd, Kind};
use crate::etcd::{ALLOW_QUORUM_LOSS, LEAVE_FINALIZER};

/// Names a kind of write.
fn title(write: &Write) -> String {
    match write {
        Write::Apply { kind, .. } => format!("write Apply {}", kind.name()),
        write => format!("write {}", <&str>::from(write)),
    }
}

impl World {
    /// Lets a request fail: once, or for as long as a policy rejects it.
    pub(super) fn admit(&mut self, write: &Write) -> Result<(), WriteError> {
        let title = title(write);
        let is_rejected = self.obstacles.iter().any(|obstacle| obstacle.rejects(&title));
        self.seen.insert(title);
        let is_lost = !is_rejected && self.choices.choose(2) == 1;

        if let Write::GrowVolume { claim, .. } = write {
            self.upkeep.ungrown.extend((is_rejected || is_lost).then(|| claim.uid.clone()));
        }

        if is_rejected {
            return Err(WriteError::Failed(DENIED.to_owned()));
        }
        if is_lost {
            self.event("a write of the controller fails");
            return Err(WriteError::Failed("no answer".to_owned()));
        }
        Ok(())
    }

    /// Performs a write, or the first of its two requests. Returns `None` if its precondition
    /// fails.
    pub(super) fn take(&mut self, at: usize, etcd: &Etcd, write: &Write) -> Option<()> {
        self.check_write(at, write);
        let (now, site) = (self.time(), &mut self.sites[at]);
        site.next();
        match write {
            Write::AddFinalizer => site.etcd.finalizers.push(LEAVE_FINALIZER.to_owned()),
            Write::RemoveFinalizer => {
                site.etcd.finalizers.retain(|finalizer| finalizer != LEAVE_FINALIZER);
                site.is_gone = site.etcd.is_terminating;
                let clusters: Vec<_> = self.clusters.keys().copied().collect();
                self.left_while_unreachable |=
                    !clusters.into_iter().any(|cluster| self.leader(cluster).is_some());
            }
            Write::ClearQuorumLossPermission => {
                drop(site.etcd.annotations.remove(ALLOW_QUORUM_LOSS));
            }
            Write::Apply { kind, name, uid, object } => {
                site.apply(*kind, name, uid.as_deref(), object.clone()).then_some(())?;
            }
            Write::Hibernate { name, uid, object } => {
                site.apply(Kind::StatefulSet, name, Some(uid), object.clone()).then_some(())?;
            }
            Write::Delete { kind, uid, .. } => site.delete(*kind, uid),
            Write::RecordCluster(cluster) => {
                let name = ClusterRecord::name(&etcd.name);
                site.apply(Kind::ConfigMap, &name, None, record_object(etcd, *cluster))
                    .then_some(())?;
            }
            Write::RecordStatus { uid, text } => {
                let map =
                    Rc::make_mut(&mut site.objects).iter_mut().find(|live| live.uid == *uid)?;
                map.json_mut()["metadata"]["annotations"][STATUS_RECORD] = text.clone().into();
            }
            Write::ReplacePod { pod, .. } => {
                let ordinal = self.find(at, pod)?;
                self.take_away(at, ordinal, "restarts");
                self.sites[at].delete_pod(ordinal);
            }
            Write::ResizePod { pod, containers } => {
                let ordinal = self.find(at, pod)?;
                self.patch(at, pod)?.resize(containers);
                self.check_alone(at, ordinal, "is resized");
            }
            Write::MarkRevision(pod, revision) => {
                self.patch(at, pod)?.revision.clone_from(revision);
            }
            Write::GrowVolume { claim, size, .. } => {
                site.volumes.get_mut(&claim.uid)?.requested.clone_from(size);
            }
            Write::DeleteClaim { claim, .. } => site.claims.retain(|_, uid| *uid != claim.uid),
            Write::OrphanPods { uid, .. } => {
                Rc::make_mut(&mut site.objects).retain(|object| object.uid != *uid);
            }
            Write::GrantBootstrap(pod, permit) => {
                self.patch(at, pod)?.permit = Some(permit.clone());
                self.note_permit(at);
            }
            Write::RevokeBootstrap(pod) => self.patch(at, pod)?.permit = None,
            Write::RequestRemoval(pod, request) => {
                self.patch(at, pod)?.removal_request = Some(request.clone());
            }
            Write::RequestEviction(pod, request) => {
                self.patch(at, pod)?.eviction_request = Some(request.clone());
            }
            Write::RequestTask(pod, request) => {
                self.patch(at, pod)?.task_request = Some(decode(&encode(request)).unwrap());
            }
            Write::RevokeRequests(pod) => {
                let pod = self.patch(at, pod)?;
                (pod.removal_request, pod.eviction_request, pod.task_request) = (None, None, None);
            }
            Write::RevokeTask(pod) => self.patch(at, pod)?.task_request = None,
            Write::RequestSnapshot(pod, request) => {
                self.patch(at, pod)?.snapshot_request =
                    request.as_ref().map(|request| request.request_id.clone());
            }
            Write::CreateOpsTask(name) => {
                site.tasks.iter().all(|task| task["metadata"]["name"] != *name).then_some(())?;
                site.tasks.push(task(name, &json!(full_snapshot(etcd, name))["spec"], now));
            }
            Write::StopSource(_, patch) => {
                self.scale_source(patch.patch["spec"]["replicas"].as_u64()?);
            }
            Write::HandOver(patch) => site.hand_over(patch)?,
            Write::Adopt(kind, patch) => {
                let mut object = find_object(&mut site.objects, *kind, &patch.object.name)?;
                json_patch::merge(&mut object, &patch.patch);
            }
            Write::PutSecret(secret) => {
                site.write_secret(secret).then_some(())?;
                self.check_trust(at);
            }
            Write::ApplyCertificate(certificate) => site.issue(certificate.clone()),
            Write::ApplyJob(job, _) => {
                site.job = Some(as_created(job));
            }
            Write::DeleteJob(_) => site.job = None,
        }

        self.event(describe_write(etcd, write));
        Some(())
    }

    /// Performs the second request of a write.
    pub(super) fn complete(&mut self, at: usize, write: &Write) {
        let site = &mut self.sites[at];
        match write {
            Write::OrphanPods { successor: Some(set), .. } => {
                site.apply(Kind::StatefulSet, &site.etcd.name.clone(), None, set.clone());
            }
            Write::DeleteClaim { pod: Some(seen), .. } => {
                if let Some((&ordinal, _)) = site.pods.iter().find(|(_, pod)| pod.uid == seen.uid) {
                    site.delete_pod(ordinal);
                }
            }
            _ => {}
        }
    }

    /// Returns the ordinal of a pod, unless it has changed since it was seen.
    fn find(&mut self, at: usize, seen: &VersionedRef) -> Option<u32> {
        let site = &self.sites[at];
        let (&ordinal, pod) =
            site.pods.iter().find(|(ordinal, _)| site.pod(**ordinal) == seen.name)?;
        let has_changed = match seen.resource_version.as_str() {
            "" => pod.uid != seen.uid,
            version => pod.version.to_string() != version,
        };
        if has_changed && !self.lacks("preconditions") {
            return None;
        }

        if pod.uid != seen.uid {
            self.violation(format!(
                "a request for {} reaches the pod that has replaced it",
                seen.name
            ));
        }
        Some(ordinal)
    }

    fn patch(&mut self, at: usize, seen: &VersionedRef) -> Option<&mut Pod> {
        let ordinal = self.find(at, seen)?;
        self.sites[at].change_pod(ordinal)
    }

    /// Checks a write that can't be taken back.
    fn check_write(&mut self, at: usize, write: &Write) {
        let site = &self.sites[at];
        let switches = site
            .etcd
            .status
            .operations
            .iter()
            .any(|operation| operation.stage.as_deref() == Some("Switch"));
        let violation = match write {
            Write::Delete { kind: Kind::ConfigMap, .. } if switches => None,
            Write::Delete { kind, .. } if *kind != Kind::StatefulSet && site.changes_hands() => {
                None
            }
            Write::RemoveFinalizer if site.changes_hands() => None,
            Write::Delete { .. } | Write::RemoveFinalizer => {
                (!site.etcd.is_terminating).then_some("the Etcd isn't being deleted")
            }
            Write::Apply { kind: Kind::StatefulSet, uid: Some(_), object, .. }
                if site.etcd.is_terminating =>
            {
                let template = &object["spec"]["template"];
                let is_new =
                    site.stateful_set().is_some_and(|set| set["spec"]["template"] != *template);
                let is_tried = !site.etcd.status.members.is_empty() && !site.changes_hands();
                (is_new && is_tried && check_limit(template).is_err())
                    .then_some("no pod can be created from it")
            }
            Write::DeleteClaim { claim, .. } => {
                let log = self
                    .volumes
                    .get(&claim.uid)
                    .and_then(|volume| volume.log)
                    .filter(|log| Some(log.cluster) == site.formed());
                log.filter(|log| {
                    self.members(log.cluster).iter().any(|member| member.id == log.member)
                })
                .map(|_| "it has the data of a member")
            }
            Write::RequestEviction(..) | Write::StopSource(..) if self.upkeep.source_differs => {
                Some("the other members lack keys of the source")
            }
            // A claim whose request has failed is tried again without waiting for the others.
            Write::GrowVolume { claim, size, .. } if !self.upkeep.ungrown.contains(&claim.uid) => {
                let mut others = site
                    .pods
                    .values()
                    .filter(|pod| pod.claim != claim.uid)
                    .map(|pod| &site.volumes[&pod.claim]);
                others
                    .any(|other| {
                        other.is_growing()
                            && !self.upkeep.ungrown.contains(&other.uid)
                            && other.requested == *size
                    })
                    .then_some("another volume is growing")
            }
            _ => None,
        };

        if let Some(violation) = violation {
            self.violation(format!("{:.200}, although {violation}", format!("{write:?}")));
        }
    }
}

fn describe_write(etcd: &Etcd, write: &Write) -> String {
    match write {
        Write::Apply { kind, name, .. } => {
            format!("controller: applies {} {name}", kind.name())
        }
        write => format!("controller of {}: {:.200}", etcd.name, format!("{write:?}")),
    }
}

fn find_object<'o>(
    objects: &'o mut Rc<Vec<LiveObject>>,
    kind: Kind,
    name: &str,
) -> Option<crate::controller::observe::JsonEdit<'o>> {
    let mut all = Rc::make_mut(objects).iter_mut();
    Some(all.find(|live| live.kind == kind && live.name == name)?.json_mut())
}

fn as_created(job: &serde_json::Value) -> Whole<CronJob> {
    let mut job = job.clone();
    job["metadata"]["uid"] = "job".into();
    to_whole(&job)
}

//! What happens to a running cluster in the model: alarms, evictions, tasks; and the promise that
//! at most one voter is away on purpose.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use serde_json::{Value, json};

use super::etcd::Log;
use super::failing_writes::PodWrites;
use super::obstacles::Obstacle;
use super::succession::Successor;
use super::world::{BEGIN, World};
use super::wrong_data::WrongData;
use crate::base::member::comparison::Verdict;
use crate::base::member::{Alarm, BackupReport, ClusterId, MemberId, TaskResult};
use crate::controller::Kind;

/// The model's own field in a budget's status. The API server evicts a pod by its UID.
const EVICTED_UID: &str = "evictedUid";

pub(super) const NOSPACE: &str = "NOSPACE";
pub(super) const CORRUPT: &str = "CORRUPT";

/// A pod: the index of its Etcd, and its ordinal.
type Place = (usize, u32);

#[derive(Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts of the model")]
pub(super) struct Upkeep {
    pub(super) alarms: BTreeSet<Alarm>,
    pub(super) wrong_data: WrongData,
    /// Why writes to pods keep failing, if they do.
    pub(super) pod_writes: Option<PodWrites>,
    /// When a policy has stopped rejecting a write.
    pub(super) rejection_ended: Option<jiff::Timestamp>,
    /// Whether the source's members have keys that no other member gets.
    pub(super) source_differs: bool,
    /// The members that have defragmented since the database became full.
    pub(super) defragmented: BTreeSet<MemberId>,
    /// The pods that a drain keeps trying to evict.
    pub(super) drained: BTreeSet<Place>,
    /// The size to which a hibernated Etcd is scaled once its pods are gone.
    pub(super) wakes: BTreeMap<usize, u32>,
    /// The members that a person has asked to replace.
    pub(super) replaced: BTreeSet<String>,
    /// The clusters that are prepared, until they accept a write.
    pub(super) successors: BTreeMap<ClusterId, Successor>,
    /// The cluster that began after a task was created, by the token that the task would use.
    pub(super) later_clusters: BTreeMap<String, ClusterId>,
    /// The tasks that a person creates once the loss of the quorum shows.
    pub(super) recoveries: Vec<Value>,
    /// The clusters that demand a user, each with the revision of the users that it has.
    pub(super) authenticated: BTreeMap<ClusterId, String>,
    /// The clusters whose downgrade is enabled, or complete.
    pub(super) downgraded: BTreeSet<ClusterId>,
    /// How often etcd-warden was upgraded.
    pub(super) upgrades: u32,
    /// How many full snapshots were taken on request.
    pub(super) snapshots: u32,
    /// When the logs lose their last entry of etcd 3.5.
    pub(super) v2_until: Option<Duration>,
    /// The release that each member has started with last.
    pub(super) releases: BTreeMap<MemberId, crate::etcd::Release>,
    /// Whether a pod may have a certificate that peers reject.
    pub(super) has_misfits: bool,
    /// Whether the Secrets may have certificates of a CA that the controller didn't create.
    pub(super) has_other_ca: bool,
    /// Whether certificates that peers reject have cost the cluster its quorum.
    pub(super) had_broken_peers: bool,
    /// Whether nothing happens that may cost the quorum.
    pub(super) must_serve: bool,
    /// Whether nothing happens that may cost the volumes of a quorum.
    pub(super) must_keep_data: bool,
    /// Whether members withdraw from their clients, and the controller waits for those.
    pub(super) has_clients: bool,
    /// The volumes whose request to grow has failed.
    pub(super) ungrown: BTreeSet<String>,
    /// How often Kubernetes has done its work.
    pub(super) rounds: usize,
    /// The voters that are away on purpose.
    away: BTreeMap<Place, Away>,
}

#[derive(Debug)]
struct Away {
    why: &'static str,
    /// What must have ended before it can be back.
    until: Until,
}

#[derive(Debug)]
enum Until {
    /// This container, unless its task ends first.
    Container(u64),
    /// This membership.
    Member(MemberId),
}

impl World {
    /// Checks that no other voter is away on purpose. Returns whether this member votes.
    pub(super) fn check_alone(&mut self, site: usize, ordinal: u32, why: &str) -> bool {
        self.note_returns();
        let Some(claim) = self.sites[site].pods.get(&ordinal).map(|pod| pod.claim.clone()) else {
            return false;
        };

        let other = self.upkeep.away.iter().find(|(place, _)| **place != (site, ordinal));
        let other = other.map(|((site, ordinal), away)| {
            format!("{} {}", self.sites[*site].pod(*ordinal), away.why)
        });
        let votes = self.votes(&claim);

        let is_known = |since| self.time().duration_since(since).as_secs() > 90;
        if votes && ordinal == 1 && self.sites[site].link_broken_since.is_some_and(is_known) {
            self.violation(format!("main-1 {why}, and the others can't reach each other"));
        }

        if let Some(other) = other.filter(|_| votes) {
            self.violation(format!(
                "two voters are away on purpose: {} {why}, and {other}",
                self.sites[site].pod(ordinal)
            ));
        }
        votes
    }

    /// Notes that a member is away on purpose, until its container has ended and it votes again.
    pub(super) fn take_away(&mut self, site: usize, ordinal: u32, why: &'static str) {
        if self.check_alone(site, ordinal, why) {
            let until = Until::Container(self.sites[site].pods[&ordinal].container);
            self.upkeep.away.insert((site, ordinal), Away { why, until });
        }
    }

    /// Notes that a member is about to be removed on request.
    pub(super) fn note_removal(&mut self, cluster: ClusterId, id: MemberId) {
        let name = self
            .members(cluster)
            .into_iter()
            .find(|member| member.id == id)
            .map(|member| member.name);
        let ordinal = |site: usize| self.sites[site].etcd.ordinal(name.as_ref()?);
        let Some((site, ordinal)) =
            (0..self.sites.len()).find_map(|site| Some((site, ordinal(site)?)))
        else {
            return;
        };

        if self.check_alone(site, ordinal, "leaves")
            && name.is_some_and(|name| self.upkeep.replaced.contains(&name))
        {
            self.upkeep
                .away
                .insert((site, ordinal), Away { why: "is replaced", until: Until::Member(id) });
        }
    }

    /// Forgets those that are back or aren't wanted any more. One that waits for an alarm to clear
    /// is away for that reason.
    fn note_returns(&mut self) {
        for ((site, ordinal), away) in std::mem::take(&mut self.upkeep.away) {
            let pod =
                self.sites[site].pods.get(&ordinal).map(|pod| (pod.container, pod.claim.clone()));
            let log = pod.as_ref().and_then(|(_, claim)| self.volumes.get(claim)?.log);

            // Another Etcd has removed it meanwhile.
            let is_removed = matches!(away.until, Until::Container(_))
                && log.is_some_and(|log| {
                    self.members(log.cluster).iter().all(|member| member.id != log.member)
                });
            let is_over = pod.is_some_and(|(container, claim)| {
                let is_another = match away.until {
                    Until::Container(former) => container != former,
                    Until::Member(former) => log.is_some_and(|log| log.member != former),
                };
                is_another && self.votes(&claim) || log.is_none() && self.has_alarm(NOSPACE)
            });

            if !is_over && !is_removed && self.is_wanted(&self.sites[site].pod(ordinal)) {
                self.upkeep.away.insert((site, ordinal), away);
            }
        }
    }

    pub(super) fn has_alarm(&self, kind: &str) -> bool {
        self.upkeep.alarms.iter().any(|alarm| alarm.kind == kind)
    }

    pub(super) fn begin_defragmentation(&mut self, site: usize, ordinal: u32) {
        self.take_away(site, ordinal, "defragments");
    }

    /// Clears the alarm once each running member has room.
    pub(super) fn end_defragmentation(&mut self, site: usize, ordinal: u32, log: Log) {
        self.upkeep.away.remove(&(site, ordinal));
        self.upkeep.defragmented.insert(log.member);
        if !self.has(Obstacle::TooMuchData)
            && self
                .running_in(log.cluster)
                .iter()
                .all(|(_, log)| self.upkeep.defragmented.contains(&log.member))
        {
            self.upkeep.alarms.retain(|alarm| alarm.kind != NOSPACE);
        }
    }

    /// Whether the members have the same keys. The one that has raised `CORRUPT` has others.
    pub(super) fn voters_agree(&self, cluster: ClusterId, without: Option<MemberId>) -> bool {
        let mut corrupt = self.upkeep.alarms.iter().filter(|alarm| alarm.kind == CORRUPT);
        let members = self.members(cluster);
        let compared = members.iter().map(|member| member.id).filter(|id| Some(*id) != without);
        if self.upkeep.wrong_data.compare(compared).verdict == Verdict::Different {
            return false;
        }
        corrupt.all(|alarm| {
            Some(alarm.member) == without || members.iter().all(|member| member.id != alarm.member)
        })
    }

    pub(super) fn clear_corruption(&mut self, cluster: ClusterId) -> bool {
        let agree = self.voters_agree(cluster, None);
        self.upkeep.alarms.retain(|alarm| alarm.kind != CORRUPT || !agree);
        agree
    }

    /// Does for an Etcd what Kubernetes, the backup processes and a person do.
    pub(super) fn keep_up(&mut self, site: usize) {
        self.note_returns();
        self.evict(site);
        self.take_snapshots(site);
        self.end_tasks(site);
        self.report_backups(site);
        self.grow_volumes(site);
        self.work_of_druid(site);

        let kubernetes = &mut self.sites[site];
        if kubernetes
            .etcd
            .status
            .condition("Ready")
            .is_some_and(|ready| ready.reason == "QuorumLost")
            && let Some(task) = self.upkeep.recoveries.pop()
        {
            kubernetes.tasks.push(task);
            kubernetes.next();
        }

        if kubernetes.pods.is_empty()
            && (!self.choices.calm
                || self.seen.contains("phase Hibernated")
                || self.upkeep.rounds.is_multiple_of(100))
            && let Some(replicas) = self.upkeep.wakes.remove(&site)
        {
            let members = u32::try_from(kubernetes.etcd.status.members.len()).unwrap();
            kubernetes.change(|etcd| etcd.spec.replicas = replicas.max(members));
            self.event("a person wakes the cluster");
        }
    }

    /// Admits an eviction if the budget allows it, and deletes the pod one step later.
    fn evict(&mut self, site: usize) {
        let Some(&(_, ordinal)) = self.upkeep.drained.iter().find(|(of, _)| *of == site) else {
            return;
        };
        let (name, kubernetes) = (self.sites[site].pod(ordinal), &self.sites[site]);
        let budget = kubernetes
            .object(Kind::PodDisruptionBudget, &kubernetes.etcd.name)
            .map(crate::controller::observe::LiveObject::json);
        let (Some(budget), Some(pod)) = (budget, kubernetes.pods.get(&ordinal)) else {
            self.upkeep.drained.remove(&(site, ordinal));
            return self.set_budget_status(site, Value::Null);
        };
        if budget["status"]["disruptedPods"].get(&name).is_some() {
            if budget["status"][EVICTED_UID] == *pod.uid {
                self.take_away(site, ordinal, "is evicted");
                self.sites[site].delete_pod(ordinal);
                self.event(format!("{name} is evicted"));
            }

            self.upkeep.drained.remove(&(site, ordinal));
            return self.set_budget_status(site, Value::Null);
        }

        let others =
            kubernetes.pods.values().filter(|other| other.ready && other.uid != pod.uid).count();
        let least = if self.lacks("held_evictions") {
            2
        } else {
            budget["spec"]["minAvailable"].as_u64().unwrap()
        };
        if others as u64 >= least {
            let status = json!({"disruptedPods": {&name: self.time()}, EVICTED_UID: pod.uid});
            self.set_budget_status(site, status);
            self.event(format!("the eviction of {name} is admitted"));
        }
    }

    fn set_budget_status(&mut self, site: usize, status: Value) {
        self.sites[site].next();
        let mut objects = Rc::make_mut(&mut self.sites[site].objects).iter_mut();
        if let Some(budget) = objects.find(|object| object.kind == Kind::PodDisruptionBudget) {
            budget.json_mut()["status"] = status;
        }
    }

    fn take_snapshots(&mut self, site: usize) {
        let is_due = |pod: &super::pod::Pod| {
            let taken =
                pod.backup.as_ref().and_then(|backup| Some(&backup.requested.as_ref()?.request_id));
            pod.runs() && pod.snapshot_request.is_some() && pod.snapshot_request.as_ref() != taken
        };

        if !self.sites[site].pods.values().any(is_due) {
            return;
        }

        let version = self.sites[site].next();
        let pod = self.sites[site].pods.values_mut().find(|pod| is_due(pod)).unwrap();
        let (kind, request_id, message) =
            ("full".to_owned(), pod.snapshot_request.clone().unwrap(), "taken".to_owned());
        let requested =
            Some(TaskResult { kind, request_id, message, failed: false, last_entry: None });
        (pod.version, pod.backup.get_or_insert_default().requested) = (version, requested);
        self.upkeep.snapshots += 1;
    }

    /// One ready member reports its backup every five minutes.
    fn report_backups(&mut self, site: usize) {
        let until = Some((BEGIN + Duration::from_secs(self.now.as_secs() / 300 * 300)).to_string());
        let site = &mut self.sites[site];
        let Some((&ordinal, before)) = site
            .pods
            .iter()
            .find_map(|(ordinal, pod)| Some((ordinal, pod.backup.as_ref().filter(|_| pod.ready)?)))
        else {
            return;
        };

        let verified = until.clone().filter(|_| site.job.is_some());
        if (&before.until, &before.verified) != (&until, &verified) {
            let report =
                BackupReport { from: Some(BEGIN.to_string()), until, verified, ..before.clone() };
            site.change_pod(ordinal).unwrap().backup = Some(report);
        }
    }

    fn grow_volumes(&mut self, site: usize) {
        let site = &mut self.sites[site];
        if self.upkeep.rounds.is_multiple_of(10)
            && let Some(volume) = site.volumes.values_mut().find(|volume| volume.is_growing())
        {
            volume.capacity = Some(volume.requested.clone());
            site.next();
        }
    }

    /// Copies the end of each operation into its task.
    fn end_tasks(&mut self, site: usize) {
        let kubernetes = &mut self.sites[site];
        let ended =
            kubernetes.etcd.status.operations.iter().filter(|operation| !operation.is_active());
        for operation in ended.cloned().collect::<Vec<_>>() {
            let is_it = |task: &&mut Value| {
                task["metadata"]["uid"] == *operation.id && task["status"].is_null()
            };
            if let Some(task) = kubernetes.tasks.iter_mut().find(is_it) {
                task["status"] = json!({
                    "state": operation.state,
                    "lastOperation": {"description": operation.message}
                });
                kubernetes.next();
            }
        }
    }
}

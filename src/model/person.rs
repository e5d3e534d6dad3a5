//! A user who waits until nothing changes any more, and then carries out a way out of the condition
//! `Stalled`. The user reads no message.
//!
//! The user takes each way out from its data, and sends it through admission. A rejected way out is
//! a violation, and so is a stall that outlasts its way out.

use serde_json::{Value, json};

use super::changes::{RESCUE, from};
use super::etcd::Consent;
use super::kubernetes::{Kubernetes, task};
use super::pairs::until;
use super::run::Run;
use super::world::{SOURCE, World};
use crate::base::member::MemberId;
use crate::controller::observe::node::Placement;
use crate::controller::way_out::{Action, Cause, Command, Edit, ObjectChange, Stall};
use crate::etcd::annotations::ALLOW_SOURCE_REMOVAL;
use crate::etcd::{ALLOW_QUORUM_LOSS, OwnedStatus, RESTORE, RESTORE_PREFIX};

/// The steps, ten a second, within which a starting member reports.
const START_STEPS: usize = 100;

impl Run {
    /// Checks that each member that isn't ready reports why. A member whose etcd is starting at this
    /// very step has a moment for that.
    pub(super) fn check_waits(&mut self) {
        let mut silent = self.list_silent_pods();
        for _ in 0..START_STEPS {
            if silent.is_empty() {
                return;
            }
            self.step();
            let still = self.list_silent_pods();
            silent.retain(|pod| still.contains(pod));
        }

        for pod in silent {
            self.world.borrow_mut().violation(format!("{pod} isn't ready, and doesn't say why"));
        }
    }

    fn list_silent_pods(&self) -> Vec<String> {
        let world = self.world.borrow();
        let pods = world.sites.iter().flat_map(Kubernetes::read_pods);
        pods.filter(|pod| pod.waits_for().is_none() && !pod.is_ready).map(|pod| pod.name).collect()
    }

    /// Carries out the first way out that applies, in any Etcd. Returns `false` if none does.
    pub(super) fn follow_advice(&mut self) -> bool {
        let sites = self.world.borrow().sites.len();
        (0..sites).any(|at| self.follow_stall(at))
    }

    /// The same for one Etcd. A stall must not outlast its way out.
    pub(super) fn follow_stall(&mut self, at: usize) -> bool {
        let Some(stall) = self.world.borrow().sites[at].stall().cloned() else { return false };
        if self.world.borrow().sites[at].followed.as_ref() == Some(&stall) {
            self.world.borrow_mut().violation(format!("a wait outlasts its way out: {stall}"));
            return false;
        }

        let has_acted = stall.ways_out().any(|way_out| self.carry_out(at, way_out.action()));
        if has_acted {
            self.world.borrow_mut().event(format!("a person has followed the advice: {stall}"));
            self.world.borrow_mut().sites[at].followed = Some(stall);
        }
        has_acted
    }

    /// Carries an action out. Returns `false` if there is nothing that it would repair.
    pub(super) fn carry_out(&mut self, at: usize, action: &Action) -> bool {
        let has_acted = match action {
            Action::Edit(edit) => self.edit(at, edit),
            Action::Run(command) => self.world.borrow_mut().run_command(at, command),
            Action::Change(change) => self.world.borrow_mut().change_object(at, change),
            Action::Repair(cause) => self.world.borrow_mut().repair(at, cause),
        };
        let has_acted = has_acted || self.world.borrow_mut().correct_obstacles(action);

        if has_acted {
            self.world.borrow_mut().sites[at].next();
            self.end_of_pods();
        }
        has_acted
    }

    fn edit(&mut self, at: usize, edit: &Edit) -> bool {
        let mut world = self.world.borrow_mut();
        world.deliver_to_server();
        let is_admitted = match edit {
            Edit::Correct("spec.backup.store") => {
                world.update(at, |etcd| etcd["spec"]["backup"]["store"]["provider"] = json!("aws"))
            }
            // Only an obstacle knows the right value.
            Edit::Correct(_) => return false,
            Edit::Recreate | Edit::StartEmpty(_) | Edit::JoinAgain(_) if world.must_complete() => {
                return false;
            }
            Edit::JoinAgain(_) => {
                let allow = patch_of(&Edit::AllowQuorumLoss).unwrap();
                world.update(at, |manifest| json_patch::merge(manifest, &allow)) && world.delete(at)
            }
            Edit::Scale(replicas) => {
                world.upkeep.wakes.remove(&at);
                world.scale(at, *replicas)
            }
            Edit::AllowQuorumLoss
            | Edit::AllowSourceRemoval(_)
            | Edit::Restore(_)
            | Edit::MoveBackups(_) => {
                world.update(at, |manifest| json_patch::merge(manifest, &patch_of(edit).unwrap()))
            }
            Edit::Delete
            | Edit::Recreate
            | Edit::RecreateWithoutSource
            | Edit::ImportAgain
            | Edit::StartEmpty(_)
            | Edit::Rename => world.delete(at),
        };
        if !is_admitted {
            world.violation(format!("admission rejects the way out {edit:?}"));
            return true;
        }

        if *edit == Edit::Rename {
            world.create_under_another_name(at);
        }
        drop(world);
        let keeps_claims =
            matches!(edit, Edit::Recreate | Edit::RecreateWithoutSource | Edit::ImportAgain);
        if keeps_claims || matches!(edit, Edit::StartEmpty(_) | Edit::JoinAgain(_)) {
            self.create_again(at, keeps_claims);
        }
        if *edit == Edit::RecreateWithoutSource {
            self.world.borrow_mut().sites[at].etcd.spec.etcd.bootstrap_with_existing_cluster = None;
        }
        if *edit == Edit::ImportAgain {
            self.import_source(at);
        }
        true
    }

    /// Writes the source's present members into the spec.
    fn import_source(&self, at: usize) {
        let world = &mut *self.world.borrow_mut();
        let members = world.members(SOURCE).into_iter();
        let members = members.map(|member| json!({"name": member.name, "peerUrls": member.urls}));
        if let Some(source) = &mut world.sites[at].etcd.spec.etcd.bootstrap_with_existing_cluster {
            source.members = from(members.collect());
        }
    }

    /// Waits for the deletion of an Etcd, and applies its manifest again.
    fn create_again(&mut self, at: usize, keeps_claims: bool) {
        let is_gone = until(self, |world| world.sites[at].is_gone);
        let world = &mut *self.world.borrow_mut();
        if !is_gone {
            return world.violation("the advised deletion never ends".to_owned());
        }

        // The person has accepted that these volumes are all there is.
        world.damaged.retain(|volume| !world.volumes.contains_key(volume));
        world.forget_served();
        for (id, cluster) in &mut world.clusters {
            let logs = world.volumes.values().filter_map(|volume| volume.log);
            let longest = logs.filter(|log| log.cluster == *id).map(|log| log.length).max();
            cluster.truncate(longest.unwrap_or(usize::MAX));
        }

        let site = &mut world.sites[at];
        let number = site.next();
        site.is_gone = false;
        site.last_reports.clear();
        site.etcd.uid = format!("again-{number}");
        site.etcd.resource_version = number.to_string();
        site.etcd.is_terminating = false;
        site.etcd.finalizers.clear();
        site.etcd.status = OwnedStatus::default();
        if !keeps_claims {
            site.claims.clear();
        }
    }
}

/// Returns the merge patch of an edit, if the edit is one.
pub(super) fn patch_of(edit: &Edit) -> Option<Value> {
    let annotate = |key: &str, value: &str| json!({"metadata": {"annotations": {key: value}}});
    match edit {
        Edit::Scale(replicas) => Some(json!({"spec": {"replicas": replicas}})),
        Edit::AllowQuorumLoss => Some(annotate(ALLOW_QUORUM_LOSS, "true")),
        Edit::AllowSourceRemoval(names) => Some(annotate(ALLOW_SOURCE_REMOVAL, &names.join(","))),
        Edit::Restore(moment) => {
            Some(json!({"metadata": {"annotations": {RESTORE: moment, RESTORE_PREFIX: null}}}))
        }
        Edit::MoveBackups(prefix) => {
            Some(json!({"spec": {"backup": {"store": {"prefix": prefix}}}}))
        }
        Edit::Correct(_)
        | Edit::Delete
        | Edit::Recreate
        | Edit::RecreateWithoutSource
        | Edit::ImportAgain
        | Edit::Rename
        | Edit::JoinAgain(_)
        | Edit::StartEmpty(_) => None,
    }
}

/// Returns `spec.config` of the task that a command creates, if it creates one.
pub(super) fn task_of(command: &Command) -> Option<Value> {
    match command {
        Command::Recover => Some(json!({"recover": {}})),
        Command::RecoverWithout(lost) => Some(json!({"recover": {"lost": lost}})),
        Command::Restore => Some(json!({"restore": {"moment": "latest"}})),
        Command::RescueVolumes => Some(json!({"rescueVolumes": {}})),
        Command::ReplaceMember(member, _) => {
            Some(json!({"replaceMember": {"member": member, "deleteVolume": true}}))
        }
        Command::SaveBackup | Command::RemoveMember(_) => None,
    }
}

impl Kubernetes {
    /// Returns what the condition `Stalled` shows.
    pub(super) fn stall(&self) -> Option<&Stall> {
        self.stalled_condition
            .as_ref()
            .filter(|_| !self.is_gone)
            .map(|stalled_condition| &stalled_condition.stall)
    }
}

impl World {
    fn create_under_another_name(&mut self, at: usize) {
        // A name that no other Etcd ever had.
        let name = format!("other{}", self.sites.len());
        if self.wished == at {
            self.wished = self.sites.len();
        }
        self.sites.push(Kubernetes::new(self.sites[at].place, &name, &self.spec));
    }

    fn run_command(&mut self, at: usize, command: &Command) -> bool {
        match command {
            Command::SaveBackup => return false,
            Command::RemoveMember(id) => return self.remove_by_hand(*id),
            Command::RescueVolumes => {
                RESCUE.happen(self, at);
                return true;
            }
            // These are advised in case the data won't return.
            Command::Recover | Command::RecoverWithout(_) | Command::Restore => {
                if self.must_complete() {
                    return false;
                }
            }
            Command::ReplaceMember(member, _) => drop(self.upkeep.replaced.insert(member.clone())),
        }

        let now = self.time();
        let site = &mut self.sites[at];
        let spec = json!({"etcdName": site.etcd.name, "config": task_of(command)});
        let name = format!("advised-{}", site.next());
        site.tasks.push(task(&name, &spec, now));
        true
    }

    /// Removes a member, unless it runs and is wanted.
    fn remove_by_hand(&mut self, id: MemberId) -> bool {
        for cluster in self.clusters.keys().copied().collect::<Vec<_>>() {
            let Some(member) = self.members(cluster).into_iter().find(|it| it.id == id) else {
                continue;
            };
            let runs = self.running.values().any(|name| *name == member.name);
            if runs && self.is_wanted(&member.name) {
                return false;
            }

            let _ = self.remove(cluster, id, Consent::Given);
            return true;
        }
        false
    }

    fn change_object(&mut self, at: usize, change: &ObjectChange) -> bool {
        if let ObjectChange::DeleteVolume { ordinal, .. } = change {
            self.check_other_copy(at, *ordinal);
        }

        let site = &mut self.sites[at];
        match change {
            ObjectChange::DeleteVolume { ordinal, .. }
            | ObjectChange::SetVolumeAside { ordinal, .. } => {
                site.claims.remove(ordinal);
                site.delete_pod(*ordinal);
            }
            ObjectChange::SwapVolumes(one, other) => return site.swap(*one, *other),
            ObjectChange::RenewToken(ordinal) | ObjectChange::ReleaseVolume(ordinal, _) => {
                site.delete_pod(*ordinal);
            }
            ObjectChange::DeleteAllPods => site.delete_pods(),
            ObjectChange::RemoveFinalizers(_) => site.release_objects(),
            ObjectChange::ScaleSource { replicas, .. } => self.scale_source(*replicas),
            ObjectChange::FenceNodes(_) => {
                let lost =
                    site.read_pods().into_iter().filter(|pod| pod.placement == Placement::Lost);
                lost.for_each(|pod| site.delete_pod(pod.ordinal));
            }
            ObjectChange::SetClaimsAside(_)
            | ObjectChange::DeleteUnboundClaims(_)
            | ObjectChange::DisownClaim(_)
            | ObjectChange::AllowSourceStop { .. }
            | ObjectChange::DeleteForeign { .. }
            | ObjectChange::DeleteEarlierObjects
            | ObjectChange::AllowCrdDeletion => {
                self.violation(format!("the model has nothing that needs {change:?}"));
            }
        }
        true
    }

    /// Checks the controller's proof against the model's own state.
    fn check_other_copy(&mut self, at: usize, ordinal: u32) {
        let Some(claim) = self.sites[at].claims.get(&ordinal) else { return };
        let Some(log) = self.volumes.get(claim).and_then(|volume| volume.log) else { return };

        let mut others = self.volumes.iter().filter(|(name, _)| *name != claim);
        let has_copy = others.any(|(_, volume)| {
            volume
                .log
                .is_some_and(|other| other.cluster == log.cluster && other.length >= log.length)
        });
        if !has_copy && self.has_served(log.cluster) {
            self.violation(format!("the advice deletes {claim}, which has the only copy"));
        }
    }

    /// Repairs what an incident has left. Obstacles know their own repairs.
    fn repair(&mut self, at: usize, cause: &Cause) -> bool {
        let site = &mut self.sites[at];
        match cause {
            Cause::ApiServer(_) => site.mute_since.take().is_some(),
            Cause::RetentionPolicy | Cause::RejectedRequest => {
                std::mem::take(&mut site.has_cost_policy)
            }
            Cause::Network
            | Cause::Node(_)
            | Cause::Pod(_)
            | Cause::Member
            | Cause::Voters(_)
            | Cause::Source
            | Cause::OtherEtcd(_)
            | Cause::Storage
            | Cause::Quota(_)
            | Cause::Secret
            | Cause::BackupStore
            | Cause::Restore
            | Cause::DifferentKeys
            | Cause::Release
            | Cause::Manual(_) => false,
        }
    }

    fn correct_obstacles(&mut self, action: &Action) -> bool {
        let ended: Vec<_> = self.obstacles.extract_if(.., |it| it.is_ended_by(action)).collect();
        for obstacle in &ended {
            obstacle.correct(self);
        }
        !ended.is_empty()
    }
}

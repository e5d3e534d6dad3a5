//! An agent in the model. It takes the steps of the product's tables, between reads and writes that
//! may fail, in a process that may be killed before each of them.

mod running;
mod vote;

use std::time::{Duration, Instant};

use crate::agent::TaskSuccess;
use crate::agent::decide::facts::{
    ControllerView, Data, EtcdProcess, Facts, Live, MemberListError, Sibling,
};
use crate::agent::decide::observations::add_observations;
use crate::agent::decide::origin::{CheckedLists, OwnCluster};
use crate::agent::decide::restored::{Restored, StoredVoters, shows_vote};
use crate::agent::decide::running::Withdrawal;
use crate::agent::decide::source::blocker_in_source;
use crate::agent::decide::vote::Vote;
use crate::agent::decide::{
    Blocker, ROWS, Step, decide_by, note_of_removal, note_of_rollback, was_rolled_back,
};
use crate::agent::membership::first_start::FirstStart;
use crate::agent::membership::leave::{awaits_list, blocker_of_leave, id_to_remove};
use crate::agent::membership::preflight::{Room, blocker_of_rejoin};
use crate::agent::report::reporter::describe_volume;
use crate::agent::volume::record::{MembershipState, Record, RecordState};
use crate::base::member::stamp::RestoredVolume;
use crate::base::member::{
    BootstrapPermit, ClusterId, Config, EmptyVoters, EvictionRequest, Identity, Listed, MemberId,
    RemovalRequest, Report, SOURCES_LEFT_KEY, SeenStarts, Starts, Task, TaskRequest, TaskResult,
    WaitReason, Waiting,
};

use super::endpoints::{Endpoints, Reply};
use super::etcd::{Answer, Consent, Log, StartMode};
use super::namespace::memory;
use super::obstacles::Obstacle;
use super::run::pause;
use super::world::Shared;

/// How long a join may make no progress.
const PATIENCE: Duration = Duration::from_secs(30);

/// An agent's own memory, which is lost when its container ends.
pub(super) struct Agent {
    world: Shared,
    /// The index of the Etcd to which it belongs.
    site: usize,
    ordinal: u32,
    pod: String,
    container: u64,
    volume: String,
    endpoints: Endpoints,
    first_start: Option<FirstStart>,
    report: Option<Report>,
    unanswered_since: Option<Duration>,
    withdrawal: Option<Withdrawal>,
    vote: Vote,
    began: Instant,
    /// The last request for a task that only needs the volume.
    volume_task: Option<TaskRequest>,
}

/// The agent's own pod, as it was read last.
struct OwnPod {
    version: u64,
    permit: Option<BootstrapPermit>,
    removal_request: Option<RemovalRequest>,
    eviction_request: Option<EvictionRequest>,
    task_request: Option<TaskRequest>,
    report: Option<Report>,
}

fn unanswered() -> Blocker {
    Blocker::new(WaitReason::ApiServer, "the API server doesn't answer")
}

/// Runs until its task is dropped.
pub(super) async fn run(world: Shared, site: usize, ordinal: u32) {
    let pod = world.borrow().sites[site].pods[&ordinal].clone();
    if pod.agent().is_none() {
        let name = world.borrow().sites[site].pod(ordinal);
        world.borrow_mut().volumes.get_mut(&pod.claim).unwrap().record = RecordState::None;
        world.borrow_mut().run(&pod.claim, &name);
        return std::future::pending().await;
    }

    world.borrow_mut().check_image(pod.image());
    world.borrow_mut().check_settings(site, ordinal);
    world.borrow_mut().read_authorities(site, ordinal);
    let mut agent = Agent {
        world,
        site,
        ordinal,
        pod: pod.uid,
        container: pod.container,
        volume: pod.claim,
        endpoints: Endpoints::default(),
        first_start: None,
        report: None,
        unanswered_since: None,
        withdrawal: None,
        vote: Vote::default(),
        began: Instant::now(),
        volume_task: None,
    };

    loop {
        let blocker = agent.reconcile().await;
        if blocker.is_some() {
            agent.set_withdrawal(None);
            agent.report_wait(blocker.as_ref()).await;
        }
        pause().await;
    }
}

impl Agent {
    async fn reconcile(&mut self) -> Option<Blocker> {
        let facts = match self.observe().await {
            Ok(facts) => facts,
            Err(blocker) => return Some(blocker),
        };
        self.prepare_report(&facts);

        if self.world.borrow().sites[self.site].read_only.as_ref() == Some(&self.volume) {
            return Some(Blocker::new(WaitReason::Configuration, "the volume is read-only"));
        }
        if self.world.borrow_mut().follow_succession(self.site, &self.volume, &facts) {
            self.report = None;
            return None;
        }
        if self.work_on_volume(&facts, EtcdProcess::Stopped) {
            return Some(Blocker::new(WaitReason::Restoring, "etcd is stopped"));
        }

        if let Some(first) = self.first_start.take() {
            match first.is_repeated(&facts) {
                Ok(true) => return self.start_joiner(&facts, first).await,
                Ok(false) => {}
                Err(blocker) => {
                    self.first_start = Some(first);
                    return Some(blocker);
                }
            }
        }

        if let Some(record) = note_of_removal(&facts, |id| self.has_applied_removal(id)) {
            self.write(&record);
            return None;
        }

        if let Some(record) = note_of_rollback(&facts) {
            self.write(&record);
        }

        let (row, step) = {
            let world = self.world.borrow();
            decide_by(ROWS.iter().filter(|(row, _)| !world.lacks(row)), &facts)
        };
        let step = self.check_restored(&facts, step);
        if !matches!(step, Step::Wait(_)) {
            self.event(&format!("{row}: {step:?}"));
        }

        match step {
            Step::Wait(blocker) => return Some(blocker),
            Step::SetAside if let Some(blocker) = self.check_room(&facts) => return Some(blocker),
            Step::SetAside => self.set_aside(),
            Step::Forget => {
                self.set_aside();
                self.volume(|volume| volume.record = RecordState::None);
            }
            Step::Start => {
                let record = facts.next_record(MembershipState::running(facts.identity()?));
                return self.etcd(&facts, record, StartMode::Again).await;
            }
            Step::Bootstrap(permit) => return self.form(&facts, permit).await,
            Step::StartExisting(id) => {
                return self.start_joiner(&facts, FirstStart { id, tries: 0 }).await;
            }
            Step::RemoveOwn(id) => {
                let cluster = facts.live()?.cluster;
                self.write(&facts.next_record(MembershipState::Rejoining { id, cluster }));
                pause().await;
                if !self.has_changed(&facts, id) {
                    self.check_removal(cluster, id);
                    let _ = self.world.borrow_mut().remove(cluster, id, Consent::Given);
                }
            }
            Step::RemoveStray(id) => {
                if !self.has_changed(&facts, id) {
                    let _ =
                        self.world.borrow_mut().remove(facts.live()?.cluster, id, Consent::Missing);
                }
            }
            Step::Leave(own) => {
                let Ok(live) = &facts.cluster else { return Some(unanswered()) };
                if let Some(blocker) =
                    id_to_remove(live, own).map_or_else(Some, |id| self.leave(live, id))
                {
                    return Some(blocker);
                }
                self.write(&facts.record_of_departure(own)?);
            }
            Step::Add => return self.add(&facts).await,
        }

        None
    }

    fn has_applied_removal(&self, id: MemberId) -> bool {
        let Some(log) = self.log() else { return false };
        let world = self.world.borrow();
        !world.lacks("note_of_removal") && world.clusters[&log.cluster].has_removed(id, log.length)
    }

    fn check_room(&self, facts: &Facts) -> Option<Blocker> {
        let free =
            if self.world.borrow().has(Obstacle::NewClaimWithoutRoom) { 0 } else { u64::MAX };
        blocker_of_rejoin(facts, "3.6.16".parse().unwrap(), Room { database: 0, free })
    }

    fn lacks_memory(&self) -> bool {
        let site = &self.world.borrow().sites[self.site];
        site.least_memory > 0
            && site
                .pods
                .get(&self.ordinal)
                .is_some_and(|pod| memory(&pod.template) < site.least_memory)
    }

    fn check_restored(&mut self, facts: &Facts, step: Step) -> Step {
        let has_new_claim =
            self.volume(|volume| volume.claim.as_ref().is_some_and(|last| *last != self.volume));
        let is_restored = has_new_claim || was_rolled_back(facts);
        let log = self.log();
        let world = &mut *self.world.borrow_mut();
        let is_checked = is_restored && step == Step::Start && !world.lacks("restored");
        let site = &mut world.sites[self.site];
        let Some(pod) = site.pods.get_mut(&self.ordinal) else { return step };

        pod.stamp.volume.restored = None;
        let (true, Some(log), Some(view)) = (is_checked, log, facts.controller_view()) else {
            return step;
        };
        let with_stamp = |sibling: &Sibling| {
            let pod = site.pods.get(&site.etcd.ordinal(&sibling.pod).unwrap());
            // One read has both the wait and the stamp.
            let report = pod.and_then(|pod| Some(&pod.report.as_ref()?.1));
            (Sibling::new(&sibling.pod, report), pod.map_or_default(|pod| pod.stamp.clone()))
        };

        let members = world.clusters[&log.cluster].members(log.length);
        let voters = members.iter().filter(|member| !member.learner);
        let entry = site.text(&Config::name(&site.etcd.name), EmptyVoters::KEY);
        let entry: EmptyVoters =
            entry.map_or_default(|text| crate::base::member::format::decode(text).unwrap());
        let names: Vec<&str> = voters.clone().map(|voter| voter.name.as_str()).collect();
        let ids: Vec<_> = voters.clone().map(|voter| voter.id).collect();
        let empty = entry.count(&self.volume, &names);
        let voters: Vec<_> =
            voters.map(|voter| (voter.id.0, site.etcd.ordinal(&voter.name).is_some())).collect();
        let restored = Restored {
            volume: RestoredVolume {
                term: 1,
                index: log.length as u64,
                claim: self.volume.clone(),
                learner: !shows_vote(Some(log.member), &ids, log.length as u64),
            },
            voters: StoredVoters::count(&voters).with_empty(empty),
            siblings: view.siblings.iter().map(with_stamp).collect(),
        };

        let pod = site.pods.get_mut(&self.ordinal).unwrap();
        let step = restored.decide(facts, &mut pod.stamp);

        // `confirm_report` ends the wait in the write that has the stamp.
        if step == Step::Start {
            let written = pod.report.as_mut().map(|(_, report)| report);
            for report in written.into_iter().chain(&mut self.report) {
                report.waiting = None;
            }
        }
        step
    }

    /// Carries out a task that only needs the volume. Returns whether etcd must not run.
    fn work_on_volume(&mut self, facts: &Facts, etcd: EtcdProcess) -> bool {
        let world = &mut *self.world.borrow_mut();
        world.probe_other_voters(self.site, self.ordinal, self.report.as_ref(), &facts.config);
        let Some(pod) = world.sites[self.site].pods.get(&self.ordinal) else { return false };
        let request = pod.task_request.clone().filter(|request| request.task.is_about_volume());
        let before = std::mem::replace(&mut self.volume_task, request.clone());
        if before != request && before.is_some_and(|before| matches!(before.task, Task::Prepare(_)))
        {
            world.abandon_preparation(&self.volume);
        }

        let Some(TaskRequest { request_id, task }) = request else { return false };
        let own = world.volumes[&self.volume].log.map(|log| log.cluster);
        let stops_etcd =
            matches!(&task, Task::Prepare(new) if new.from.is_some() && new.from == own);
        let report = self.report.as_mut().unwrap();
        if report.result_of(&request_id).is_none() && !(stops_etcd && etcd == EtcdProcess::Running)
        {
            let done = world.work_on_volume(&self.volume, facts, &task);
            world.event(format!("{}: {} for {request_id}: {done:?}", self.volume, task.kind()));
            let (kind, failed) = (task.kind().to_owned(), done.is_none());
            let TaskSuccess { message, last_entry } = done.unwrap_or_default();
            report.tasks = vec![TaskResult { kind, request_id, message, failed, last_entry }];
        }

        stops_etcd
    }

    /// Whether an entry in the member list is another one than it was when the facts were observed.
    fn has_changed(&self, facts: &Facts, id: MemberId) -> bool {
        let Some(live) = facts.live() else { return true };
        let now =
            self.world.borrow().members(live.cluster).into_iter().find(|member| member.id == id);
        let before = live.members.iter().find(|member| member.id == id);
        now.map(|now| (now.name, now.learner))
            != before.map(|before| (before.name.clone(), before.learner))
    }

    /// Checks that the member which this one removes as its own doesn't run on another volume.
    fn check_removal(&self, cluster: ClusterId, id: MemberId) {
        let world = &mut *self.world.borrow_mut();
        let running = world.running_in(cluster);
        if let Some((volume, _)) =
            running.iter().find(|(volume, log)| log.member == id && *volume != self.volume)
        {
            world.violation(format!("{} removes {id}, which runs on {volume}", self.volume));
        }
    }

    fn event(&self, what: &str) {
        let world = &mut *self.world.borrow_mut();
        let pod = world.sites[self.site].pod(self.ordinal);
        world.event(format!("agent of {pod}: {what}"));
    }

    fn volume<T>(&self, change: impl FnOnce(&mut super::world::Volume) -> T) -> T {
        change(self.world.borrow_mut().volumes.get_mut(&self.volume).unwrap())
    }

    fn write(&self, record: &Record) {
        if let (Some(log), Some(cluster)) = (self.log(), record.membership.cluster())
            && log.cluster != cluster
        {
            let wrong = format!("{} has the data of another cluster, and is written", self.volume);
            self.world.borrow_mut().violation(wrong);
        }
        self.volume(|volume| volume.record = RecordState::Record(Box::new(record.clone())));
        self.world.borrow_mut().remember(&self.volume);
    }

    fn set_aside(&self) {
        self.volume(|volume| volume.log = None);
    }

    fn log(&self) -> Option<Log> {
        self.volume(|volume| volume.log)
    }

    /// Sends a read to the API server, which may fail.
    async fn call_api_server(&self) -> Result<(), Blocker> {
        pause().await;
        let answers = self.world.borrow_mut().choices.choose(2) == 0 && !self.is_mute();
        if answers { Ok(()) } else { Err(unanswered()) }
    }

    fn is_mute(&self) -> bool {
        self.world.borrow().sites[self.site].mute_since.is_some()
    }

    async fn own_pod(&self) -> Result<OwnPod, Blocker> {
        self.call_api_server().await?;
        let world = self.world.borrow();
        let pod = world.sites[self.site].pods.get(&self.ordinal).filter(|pod| pod.uid == self.pod);
        let pod = pod.ok_or_else(unanswered)?;
        let report = pod.report.as_ref().map(|(_, report)| report.clone());

        Ok(OwnPod {
            version: pod.version,
            permit: pod.permit.clone(),
            removal_request: pod.removal_request.clone(),
            eviction_request: pod.eviction_request.clone(),
            task_request: pod.task_request.clone(),
            report,
        })
    }

    async fn observe(&mut self) -> Result<Facts, Blocker> {
        let record = self.volume(|volume| volume.record.clone());
        let (read, replies) = self.read_config_and_lists().await;
        let last_config = match &record {
            RecordState::Record(record) => record.config.clone(),
            RecordState::None | RecordState::Unreadable(_) => None,
        };
        let (config, starts) = match (read, last_config) {
            (Ok((config, starts)), _) => (config, Ok(starts)),
            (Err(blocker), Some(config)) => (config, Err(blocker)),
            (Err(blocker), None) => return Err(blocker),
        };

        if config.owner.namespace != self.world.borrow().sites[self.site].etcd.namespace {
            return Err(Blocker::new(WaitReason::Configuration, "its configuration is a copy"));
        }

        let view = match &starts {
            Ok(starts) => {
                self.controller_view(&config, starts).await.map_err(|blocker| blocker.message)
            }
            Err(blocker) => Err(blocker.message.clone()),
        };

        let data = self.volume(|volume| match volume.log {
            Some(log) => Data::Log(Identity::new(log.member, log.cluster)),
            None => Data::None,
        });
        let last_entry = self.log().map(|log| log.length as u64);
        let now = self.world.borrow().now;
        self.unanswered_since = view.is_err().then(|| self.unanswered_since.unwrap_or(now));

        let unanswered_for = now.saturating_sub(self.unanswered_since.unwrap_or(now));
        let mut facts = Facts {
            config,
            ordinal: self.ordinal,
            record: record.without_false_departure(data.identity()),
            data,
            last_entry,
            cluster: Err(MemberListError { why: WaitReason::Unreachable, message: String::new() }),
            peers: Vec::new(),
            controller_view: view,
            unanswered_for,
            progress_timeout: PATIENCE,
        };

        let removed =
            self.log().map(|log| self.world.borrow().clusters[&log.cluster].removed(log.length));
        let evidence = OwnCluster::Volume {
            facts: &facts,
            starts: &starts.unwrap_or_default(),
            is_removed: &|id| removed.iter().flatten().any(|removed| *removed == id),
        };
        let cluster = self.endpoints.select(&self.world.borrow(), replies, evidence);
        facts.cluster = cluster.map(|live| Live::clone(&live));
        facts.peers = self.peers(&facts.cluster);

        // Without the guard, an id is taken for one of the cluster that answers.
        let is_unguarded = self.world.borrow().lacks("MatchCluster");
        if is_unguarded && let (Some(log), Some(live)) = (self.log(), facts.live()) {
            facts.data = Data::Log(Identity::new(log.member, live.cluster));
        }
        Ok(facts)
    }

    /// A pod with a source reads first whether the source has left.
    async fn read_config_and_lists(&mut self) -> (Result<(Config, Starts), Blocker>, Vec<Reply>) {
        if !self.world.borrow().sites[self.site].has_source() {
            let replies = self.endpoints.ask(&mut self.world.borrow_mut(), self.site);
            return (self.config().await, replies);
        }

        let read = self.config().await;
        if read.is_ok() {
            self.learn_of_source();
        }
        (read, self.endpoints.ask(&mut self.world.borrow_mut(), self.site))
    }

    fn learn_of_source(&mut self) {
        let world = self.world.borrow();
        let site = &world.sites[self.site];
        self.endpoints.asks_source = site.has_source()
            && site.text(&Config::name(&site.etcd.name), SOURCES_LEFT_KEY).is_none();
    }

    fn peers(
        &self,
        cluster: &Result<Live, MemberListError>,
    ) -> Vec<crate::agent::etcd::peer::Peer> {
        let world = self.world.borrow();
        let (Some(log), Err(_), false) =
            (world.volumes[&self.volume].log, cluster, world.source.is_empty())
        else {
            return Vec::new();
        };

        let peer = |(url, other): (String, Log)| crate::agent::etcd::peer::Peer {
            url,
            cluster: other.cluster,
            release: None,
            cluster_version: None,
            members: world.clusters[&other.cluster]
                .members(other.length)
                .into_iter()
                .map(|member| crate::agent::etcd::peer::PeerMember {
                    id: member.id.0,
                    name: member.name,
                    ..Default::default()
                })
                .collect(),
        };
        world.running_in(log.cluster).into_iter().map(peer).collect()
    }

    async fn config(&self) -> Result<(Config, Starts), Blocker> {
        self.call_api_server().await?;
        let world = self.world.borrow();
        let site = &world.sites[self.site];
        let text = |key| site.text(&Config::name(&site.etcd.name), key);
        let config =
            text(Config::KEY).and_then(|text| Config::read(text).ok()).ok_or_else(unanswered)?;
        let starts = text(Starts::KEY).and_then(|text| Starts::read(text).ok()).unwrap_or_default();
        Ok((config, starts))
    }

    async fn controller_view(
        &self,
        config: &Config,
        starts: &Starts,
    ) -> Result<ControllerView, Blocker> {
        self.call_api_server().await?;
        let formed = self.world.borrow().sites[self.site].formed();
        let formed = formed.filter(|_| !self.world.borrow().lacks("cluster_record"));
        let own = self.own_pod().await?;

        let mut siblings = Vec::new();
        for other in (0..config.replicas).filter(|other| *other != self.ordinal) {
            self.call_api_server().await?;
            let world = self.world.borrow();
            let pod = world.sites[self.site].pods.get(&other);
            let report = pod.and_then(|pod| Some(&pod.report.as_ref()?.1));
            siblings.push(Sibling::new(&config.pod(other), report));
        }

        let reported: Option<SeenStarts> = own.report.as_ref().and_then(Report::seen_starts);
        Ok(ControllerView {
            formed,
            permit: own.permit,
            used_permit: own.report.as_ref().and_then(|report| report.used_permit.clone()),
            removal_request: own.removal_request,
            starts_seen: reported.into_iter().chain(starts.of(&config.pod(self.ordinal))).collect(),
            siblings,
        })
    }

    /// Returns the member list that the endpoints give a running member.
    fn observe_cluster(&mut self) -> Result<CheckedLists<Live>, MemberListError> {
        let log = self.log().unwrap();
        let world = &mut *self.world.borrow_mut();
        let replies = self.endpoints.ask(world, self.site);
        self.endpoints.select(
            world,
            replies,
            OwnCluster::Member(Identity::new(log.member, log.cluster)),
        )
    }

    /// Returns the member list of a running voter. Unlike here, the product always asks its own etcd.
    fn list_members(&mut self, log: Log) -> Result<CheckedLists<Live>, MemberListError> {
        if !self.world.borrow().has_broken_service {
            return self.observe_cluster();
        }
        let world = &mut *self.world.borrow_mut();
        let replies = Reply::of(world, &self.volume).into_iter().collect();
        self.endpoints.select(
            world,
            replies,
            OwnCluster::Member(Identity::new(log.member, log.cluster)),
        )
    }

    fn prepare_report(&mut self, facts: &Facts) {
        let began = format!("2026-12-01T00:00:{:02}Z", self.container % 60);
        let name = facts.name();
        let mut report = self
            .report
            .take()
            .unwrap_or_else(|| Report::new(facts.config.owner.uid.clone(), began, name));
        describe_volume(
            &mut report,
            &facts.pod(),
            &facts.data,
            &facts.record,
            self.first_start.is_some(),
        );

        let log = self.log();
        let stored = self.world.borrow().stored_cluster(log);
        add_observations(&mut report, facts, &stored);
        if let Some(pod) = self.world.borrow_mut().sites[self.site].pods.get_mut(&self.ordinal) {
            pod.stamp.volume.copied_from.clone_from(&report.stamp.volume.copied_from);
        }

        report.role = None;
        report.alarms.clear();
        report.etcd_version = self.world.borrow().sites[self.site]
            .pods
            .get(&self.ordinal)
            .map(|pod| pod.release().to_owned());
        report.committed = report.committed.max(facts.last_entry);

        if let Some(live) = facts.live() {
            report.members = live.members.iter().map(Listed::from).collect();
        }
        if let Some(token) = facts.controller_view().and_then(|view| view.used_permit.clone()) {
            report.used_permit = Some(token);
        }
        self.report = Some(report);
    }

    /// Writes the report. With a version, writes it only if the pod hasn't changed since. Returns
    /// whether the API server has confirmed it.
    async fn send(&self, report: &Report, version: Option<u64>) -> bool {
        pause().await;
        if self.is_mute() {
            return false;
        }

        let mut world = self.world.borrow_mut();
        let choice = world.choices.choose(3);
        let next = world.sites[self.site].next();
        let pod =
            world.sites[self.site].pods.get_mut(&self.ordinal).filter(|pod| pod.uid == self.pod);
        let Some(pod) = pod.filter(|pod| version.is_none_or(|version| version == pod.version))
        else {
            return false;
        };
        if choice == 2 {
            return false;
        }

        pod.version = next;
        pod.report = Some((self.container, report.clone()));
        choice == 0
    }

    async fn report_wait(&mut self, blocker: Option<&Blocker>) {
        let Some(mut report) = self.report.clone() else { return };
        let before = report.waiting.clone();
        report.waiting = blocker.map(|blocker| Waiting {
            why: blocker.why,
            message: blocker.message.clone(),
            since: String::new(),
        });

        let last = self.world.borrow().sites[self.site]
            .pods
            .get(&self.ordinal)
            .and_then(|pod| pod.report.clone());
        if last != Some((self.container, report.clone())) && self.send(&report, None).await {
            if before != report.waiting
                && let Some(blocker) = blocker
            {
                self.event(&format!("waits: {:?}", blocker.why));
            }
            self.report = Some(report);
        }
    }

    async fn form(&mut self, facts: &Facts, permit: BootstrapPermit) -> Option<Blocker> {
        let record =
            facts.next_record(MembershipState::Bootstrapping { token: permit.token.clone() });
        self.write(&record);
        let pod = match self.own_pod().await {
            Ok(pod) => pod,
            Err(blocker) => return Some(blocker),
        };

        if pod.permit.as_ref() != Some(&permit) {
            return Some(Blocker::new(WaitReason::AwaitingBootstrap, "the permit was revoked"));
        }

        if pod.report.and_then(|report| report.used_permit).as_ref() != Some(&permit.token) {
            let before = self.report.clone()?;
            let accepted =
                Report { used_permit: Some(permit.token.clone()), waiting: None, ..before };
            if !self.send(&accepted, Some(pod.version)).await {
                return Some(unanswered());
            }
            self.report = Some(accepted);
        }

        self.etcd(facts, record, StartMode::New(permit)).await
    }

    async fn start_joiner(&mut self, facts: &Facts, first: FirstStart) -> Option<Blocker> {
        let FirstStart { id, tries } = first;
        let live = facts.live()?;
        let lags = {
            let world = self.world.borrow();
            let view = |log: &Log| world.clusters[&log.cluster].members(log.length);
            let running = world.running_in(live.cluster);
            running.iter().any(|(_, log)| view(log).iter().all(|member| member.id != id))
        };

        if lags && !self.world.borrow().lacks("lags_behind_add") {
            return Some(Blocker::new(
                WaitReason::CatchingUp,
                "a member has not applied the add yet",
            ));
        }

        let record = facts.next_record(MembershipState::Running { id, cluster: live.cluster });
        let report = Report { waiting: None, ..self.report.clone()? };
        if !self.send(&report, None).await {
            self.first_start = Some(first);
            return Some(unanswered());
        }

        self.report = Some(report);
        self.first_start = Some(FirstStart { id, tries: tries + 1 });
        let seen = self.world.borrow().now;
        let begin =
            StartMode::Existing { cluster: live.cluster, members: live.members.len(), seen };
        self.etcd(facts, record, begin).await
    }

    async fn add(&mut self, facts: &Facts) -> Option<Blocker> {
        let live = facts.live()?;
        if self.endpoints.sees_foreign {
            self.world.borrow_mut().violation("a member joins a foreign cluster".to_owned());
            return None;
        }
        if let Some(blocker) = blocker_in_source(&facts.config, live) {
            return Some(blocker);
        }

        pause().await;
        self.write(&facts.next_record(MembershipState::Asked { cluster: live.cluster }));
        pause().await;

        let urls = facts.config.peer_urls(self.ordinal);
        let answer = self.world.borrow_mut().add_learner(live.cluster, &urls);
        match answer {
            Answer::Done(id) => {
                pause().await;
                self.write(
                    &facts.next_record(MembershipState::Prepared { id, cluster: live.cluster }),
                );
                None
            }
            Answer::Rejected(why) => {
                self.volume(|volume| volume.record = facts.record.clone());
                Some(Blocker::new(WaitReason::Unhealthy, why))
            }
            Answer::None => Some(Blocker::new(WaitReason::Unreachable, "no answer")),
        }
    }

    /// Requests a removal. Returns whether the cluster has acknowledged it.
    fn remove(&self, cluster: ClusterId, id: MemberId) -> bool {
        let world = &mut *self.world.borrow_mut();
        if self.endpoints.sees_foreign {
            world.violation(format!("a foreign cluster is asked to remove {id}"));
            return false;
        }
        world.note_removal(cluster, id);
        matches!(world.remove(cluster, id, Consent::Given), Answer::Done(()))
    }

    fn leave(&self, live: &Live, id: MemberId) -> Option<Blocker> {
        if let Some(blocker) = blocker_of_leave(live, id) {
            return Some(blocker);
        }
        if live.members.iter().all(|member| member.id != id) {
            self.check_has_left(id);
            return None;
        }
        self.remove(live.cluster, id);
        Some(awaits_list())
    }

    fn check_has_left(&self, id: MemberId) {
        let world = &mut *self.world.borrow_mut();
        let own = world.sites[self.site].formed().filter(|_| self.endpoints.sees_foreign);
        if own.is_some_and(|own| world.members(own).iter().any(|member| member.id == id)) {
            world.violation(format!("a foreign list counts as proof that {id} has left"));
        }
    }

    async fn etcd(
        &mut self,
        facts: &Facts,
        mut record: Record,
        begin: StartMode,
    ) -> Option<Blocker> {
        if self.lacks_memory() {
            return Some(Blocker::new(WaitReason::EtcdCrashLooping, "etcd lacks memory"));
        }

        self.recall_vote(&record);
        self.choose_hash_check(facts);
        record.starts += 1;
        self.volume(|volume| volume.claim = Some(self.volume.clone()));
        self.write(&record);
        pause().await;

        let urls = facts.config.peer_urls(self.ordinal);
        let started = self.world.borrow_mut().start(&self.volume, &facts.name(), &urls, &begin);
        if let Err(error) = started {
            self.event(&format!("etcd ends at once: {error}"));
            return Some(Blocker::new(WaitReason::EtcdCrashLooping, error));
        }

        if let Some(log) = self.log() {
            let world = &mut *self.world.borrow_mut();
            let pod = world.sites[self.site].pods.get(&self.ordinal);
            if let Some(release) = pod.and_then(|pod| pod.release().parse().ok()) {
                world.note_release(log, release);
            }
        }

        self.supervise(facts, record).await
    }
}

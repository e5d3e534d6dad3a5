//! An agent in the model. It makes the product's own decisions, between reads and writes that may
//! fail, in a process that may be killed before each of them. The work of `src/agent` around a
//! decision is repeated here in short.

use std::time::{Duration, Instant};

use crate::agent::decide::entry::has_other_members;
use crate::agent::decide::facts::{ControllerView, Data, Facts, Live, Sibling, Unseen};
use crate::agent::decide::origin::Evidence;
use crate::agent::decide::restored::{Restored, Voters};
use crate::agent::decide::{
    Blocked, ROWS, Step, decide_by, note_of_removal, note_of_rollback, was_rolled_back,
};
use crate::agent::membership::first_start::FirstStart;
use crate::agent::membership::leave::{blocker_of_leave, evicted};
use crate::agent::membership::preflight::{Room, blocker_of_rejoin};
use crate::agent::membership::promotion::{PromotionCheck, View};
use crate::agent::report::reporter::describe_volume;
use crate::agent::supervise::PROMOTION;
use crate::agent::volume::record::{MembershipState, Record, RecordState};
use crate::agent::withdrawal::{can_withdraw, must_stay_closed};
use crate::member::stamp::RestoredVolume;
use crate::member::{
    Action, ActionRequest, BootstrapPermit, ClusterId, Config, Eviction, EvictionRequest, Listed,
    MemberId, RemovalRequest, Report, Role, SOURCES_LEFT_KEY, SeenStarts, Starts, Task, TaskResult,
    WaitReason, Waiting,
};
use crate::pb::etcdserverpb::{ResponseHeader, StatusResponse};

use super::endpoints::{Endpoints, Reply};
use super::etcd::{Answer, Log, StartMode};
use super::namespace::memory;
use super::obstacles::Obstacle;
use super::run::pause;
use super::world::Shared;

/// Number of new entries after which a running member reports its committed index again. The
/// product's agent waits for more of them, but runs of the model are short.
const COMMITTED_MORE: u64 = 50;
/// Number of its own steps for which an agent defragments.
const DEFRAGMENTS: usize = 12;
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
    began: Instant,
    /// The last request for a task that only needs the volume.
    volume_task: Option<ActionRequest>,
}

/// The agent's own pod, as it was read last.
struct OwnPod {
    version: u64,
    permit: Option<BootstrapPermit>,
    removal_request: Option<RemovalRequest>,
    eviction_request: Option<EvictionRequest>,
    task_request: Option<ActionRequest>,
    report: Option<Report>,
}

fn awaits_list() -> Blocked {
    Blocked::new(WaitReason::Removed, "was removed, and waits for the list that shows it")
}

fn unanswered() -> Blocked {
    Blocked::new(WaitReason::ApiServer, "the API server doesn't answer")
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
        began: Instant::now(),
        volume_task: None,
    };

    loop {
        let blocked = agent.reconcile().await;
        if blocked.is_some() {
            agent.report_wait(blocked.as_ref()).await;
        }
        pause().await;
    }
}

impl Agent {
    async fn reconcile(&mut self) -> Option<Blocked> {
        let facts = match self.observe().await {
            Ok(facts) => facts,
            Err(blocked) => return Some(blocked),
        };
        self.prepare_report(&facts);

        if self.world.borrow().sites[self.site].read_only.as_ref() == Some(&self.volume) {
            return Some(Blocked::new(WaitReason::Configuration, "the volume is read-only"));
        }
        if self.world.borrow_mut().follow_succession(self.site, &self.volume, &facts) {
            self.report = None;
            return None;
        }
        if self.work_on_volume(&facts, false) {
            return Some(Blocked::new(WaitReason::Restoring, "etcd is stopped"));
        }

        if let Some(first) = self.first_start.take() {
            match first.is_repeated(&facts) {
                Ok(true) => return self.start_joiner(&facts, first).await,
                Ok(false) => {}
                Err(blocked) => {
                    self.first_start = Some(first);
                    return Some(blocked);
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
            Step::Wait(blocked) => return Some(blocked),
            Step::SetAside if let Some(blocked) = self.check_room(&facts) => return Some(blocked),
            Step::SetAside => self.set_aside(),
            Step::Forget => {
                self.set_aside();
                self.volume(|volume| volume.record = RecordState::None);
            }
            Step::Start => {
                let Data::Log { member: id, cluster } = facts.data else { return None };
                let record = facts.next_record(MembershipState::Running { id, cluster });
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
                    let _ = self.world.borrow_mut().remove(cluster, id, true);
                }
            }
            Step::RemoveStray(id) => {
                if !self.has_changed(&facts, id) {
                    let _ = self.world.borrow_mut().remove(facts.live()?.cluster, id, false);
                }
            }
            Step::Leave(id) => {
                let Ok(live) = &facts.cluster else { return Some(unanswered()) };
                if let Some(blocked) = self.leave(live, id) {
                    return Some(blocked);
                }
                self.write(&facts.next_record(MembershipState::Left { id, cluster: live.cluster }));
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

    fn check_room(&self, facts: &Facts) -> Option<Blocked> {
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

        pod.stamp.restored = None;
        let (true, Some(log), Some(view)) = (is_checked, log, facts.controller_view()) else {
            return step;
        };
        let with_stamp = |sibling: &Sibling| {
            let pod = site.pods.get(&site.etcd.ordinal(&sibling.pod).unwrap());
            // One read has both the wait and the stamp.
            let why = pod.and_then(|pod| Some(pod.report.as_ref()?.1.waiting.as_ref()?.why));
            (
                Sibling { why, ..sibling.clone() },
                pod.map(|pod| pod.stamp.clone()).unwrap_or_default(),
            )
        };

        let members = world.clusters[&log.cluster].members(log.length);
        let voters = members.iter().filter(|member| !member.learner);
        let voters: Vec<_> =
            voters.map(|voter| (voter.id.0, site.etcd.ordinal(&voter.name).is_some())).collect();
        let restored = Restored {
            volume: RestoredVolume {
                term: 1,
                index: log.length as u64,
                claim: self.volume.clone(),
                learner: members.iter().any(|member| member.id == log.member && member.learner),
            },
            voters: Voters::count(&voters),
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
    fn work_on_volume(&mut self, facts: &Facts, etcd_runs: bool) -> bool {
        let world = &mut *self.world.borrow_mut();
        let Some(pod) = world.sites[self.site].pods.get(&self.ordinal) else { return false };
        let request = pod.task_request.clone().filter(|request| request.task.is_about_volume());
        let before = std::mem::replace(&mut self.volume_task, request.clone());
        if before != request
            && before.is_some_and(|before| matches!(before.task, Action::Prepare(_)))
        {
            world.abandon_preparation(&self.volume);
        }

        let Some(ActionRequest { occasion, task, .. }) = request else { return false };
        let own = world.volumes[&self.volume].log.map(|log| log.cluster);
        let stops_etcd =
            matches!(&task, Action::Prepare(new) if new.from.is_some() && new.from == own);
        let report = self.report.as_mut().unwrap();
        if report.result_of(&occasion).is_none() && !(stops_etcd && etcd_runs) {
            let done = world.work_on_volume(&self.volume, facts, &task);
            world.event(format!("{}: {} for {occasion}: {done:?}", self.volume, task.kind()));
            let (kind, failed) = (task.kind().to_owned(), done.is_none());
            report.tasks =
                vec![TaskResult { kind, occasion, message: done.unwrap_or_default(), failed }];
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
    async fn call_api_server(&self) -> Result<(), Blocked> {
        pause().await;
        let answers = self.world.borrow_mut().choices.choose(2) == 0 && !self.is_mute();
        if answers { Ok(()) } else { Err(unanswered()) }
    }

    fn is_mute(&self) -> bool {
        self.world.borrow().sites[self.site].mute_since.is_some()
    }

    async fn own_pod(&self) -> Result<OwnPod, Blocked> {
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

    async fn observe(&mut self) -> Result<Facts, Blocked> {
        let record = self.volume(|volume| volume.record.clone());
        let (read, replies) = self.read_config_and_lists().await;
        let last_config = match &record {
            RecordState::Record(record) => record.config.clone(),
            RecordState::None | RecordState::Unreadable(_) => None,
        };
        let (config, starts) = match (read, last_config) {
            (Ok((config, starts)), _) => (config, Ok(starts)),
            (Err(blocked), Some(config)) => (config, Err(blocked)),
            (Err(blocked), None) => return Err(blocked),
        };

        if config.owner.namespace != self.world.borrow().sites[self.site].etcd.namespace {
            return Err(Blocked::new(WaitReason::Configuration, "its configuration is a copy"));
        }

        let view = match &starts {
            Ok(starts) => {
                self.controller_view(&config, starts).await.map_err(|blocked| blocked.message)
            }
            Err(blocked) => Err(blocked.message.clone()),
        };

        let data = self.volume(|volume| match volume.log {
            Some(log) => Data::Log { member: log.member, cluster: log.cluster },
            None => Data::None,
        });
        let last_entry = self.log().map(|log| log.length as u64);
        let now = self.world.borrow().now;
        self.unanswered_since = view.is_err().then(|| self.unanswered_since.unwrap_or(now));

        let unanswered_for = now.saturating_sub(self.unanswered_since.unwrap_or(now));
        let mut facts = Facts {
            config,
            ordinal: self.ordinal,
            data,
            last_entry,
            record,
            cluster: Err(Unseen { why: WaitReason::Unreachable, message: String::new() }),
            peers: Vec::new(),
            controller_view: view,
            unanswered_for,
            patience: PATIENCE,
        };

        let removed =
            self.log().map(|log| self.world.borrow().clusters[&log.cluster].removed(log.length));
        let evidence = Evidence::Volume {
            facts: &facts,
            starts: &starts.unwrap_or_default(),
            is_removed: &|id| removed.iter().flatten().any(|removed| *removed == id),
        };
        facts.cluster = self.endpoints.select(&self.world.borrow(), replies, evidence);
        facts.peers = self.peers(&facts.cluster);
        Ok(facts)
    }

    /// A pod with a source reads first whether the source has left.
    async fn read_config_and_lists(&mut self) -> (Result<(Config, Starts), Blocked>, Vec<Reply>) {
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

    fn peers(&self, cluster: &Result<Live, Unseen>) -> Vec<crate::agent::etcd::peer::Peer> {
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

    async fn config(&self) -> Result<(Config, Starts), Blocked> {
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
    ) -> Result<ControllerView, Blocked> {
        self.call_api_server().await?;
        let formed = self.world.borrow().sites[self.site].formed();
        let formed = formed.filter(|_| !self.world.borrow().lacks("cluster_record"));
        let own = self.own_pod().await?;

        let mut siblings = Vec::new();
        for other in (0..config.replicas).filter(|other| *other != self.ordinal) {
            self.call_api_server().await?;
            let world = self.world.borrow();
            let report = world.sites[self.site]
                .pods
                .get(&other)
                .and_then(|pod| pod.report.clone())
                .map(|(_, report)| report);

            siblings.push(Sibling {
                pod: config.pod(other),
                why: report.as_ref().and_then(|report| Some(report.waiting.as_ref()?.why)),
                volume: report.map(|report| report.volume),
            });
        }

        let reported: Option<SeenStarts> = own.report.as_ref().and_then(Report::seen);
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
    fn observe_cluster(&mut self) -> Result<Live, Unseen> {
        let log = self.log().unwrap();
        let world = &mut *self.world.borrow_mut();
        let replies = self.endpoints.ask(world, self.site);
        self.endpoints.select(world, replies, Evidence::Member(log.member, log.cluster))
    }

    /// Returns the member list of a running voter. Unlike here, the product always asks its own etcd.
    fn list_members(&mut self, log: Log) -> Result<Live, Unseen> {
        if !self.world.borrow().has_broken_service {
            return self.observe_cluster();
        }
        let world = &mut *self.world.borrow_mut();
        let replies = Reply::of(world, &self.volume).into_iter().collect();
        self.endpoints.select(world, replies, Evidence::Member(log.member, log.cluster))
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

        let origin = facts.record.copied_from(&facts.config.owner.namespace);
        report.id = report.id.filter(|_| origin.is_none());
        if let Some(pod) = self.world.borrow_mut().sites[self.site].pods.get_mut(&self.ordinal) {
            pod.stamp.copied_from = origin.map(str::to_owned);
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

    async fn report_wait(&mut self, blocked: Option<&Blocked>) {
        let Some(mut report) = self.report.clone() else { return };
        let before = report.waiting.clone();
        report.waiting = blocked.map(|blocked| Waiting {
            why: blocked.why,
            message: blocked.message.clone(),
            since: String::new(),
        });

        let last = self.world.borrow().sites[self.site]
            .pods
            .get(&self.ordinal)
            .and_then(|pod| pod.report.clone());
        if last != Some((self.container, report.clone())) && self.send(&report, None).await {
            if before != report.waiting
                && let Some(blocked) = blocked
            {
                self.event(&format!("waits: {:?}", blocked.why));
            }
            self.report = Some(report);
        }
    }

    async fn form(&mut self, facts: &Facts, permit: BootstrapPermit) -> Option<Blocked> {
        let record =
            facts.next_record(MembershipState::Bootstrapping { token: permit.token.clone() });
        self.write(&record);
        let pod = match self.own_pod().await {
            Ok(pod) => pod,
            Err(blocked) => return Some(blocked),
        };

        if pod.permit.as_ref() != Some(&permit) {
            return Some(Blocked::new(WaitReason::AwaitingBootstrap, "the permit was revoked"));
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

    async fn start_joiner(&mut self, facts: &Facts, first: FirstStart) -> Option<Blocked> {
        let FirstStart { id, tries } = first;
        let live = facts.live()?;
        let lags = {
            let world = self.world.borrow();
            let view = |log: &Log| world.clusters[&log.cluster].members(log.length);
            let running = world.running_in(live.cluster);
            running.iter().any(|(_, log)| view(log).iter().all(|member| member.id != id))
        };

        if lags && !self.world.borrow().lacks("lags_behind_add") {
            return Some(Blocked::new(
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

    async fn add(&mut self, facts: &Facts) -> Option<Blocked> {
        let live = facts.live()?;
        if self.endpoints.sees_foreign {
            self.world.borrow_mut().violation("a member joins a foreign cluster".to_owned());
            return None;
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
                Some(Blocked::new(WaitReason::Unhealthy, why))
            }
            Answer::None => Some(Blocked::new(WaitReason::Unreachable, "no answer")),
        }
    }

    /// Returns whether the cluster has acknowledged a removal, or `false` if the list lacks the
    /// member.
    fn remove(&self, live: &Live, id: MemberId) -> Result<bool, Blocked> {
        if let Some(blocked) = blocker_of_leave(live, id) {
            return Err(blocked);
        }
        if live.members.iter().all(|member| member.id != id) {
            self.check_has_left(id);
            return Ok(false);
        }

        self.world.borrow_mut().note_removal(live.cluster, id);
        match self.world.borrow_mut().remove(live.cluster, id, true) {
            Answer::Done(()) => Ok(true),
            Answer::Rejected(_) | Answer::None => Err(awaits_list()),
        }
    }

    fn leave(&self, live: &Live, id: MemberId) -> Option<Blocked> {
        self.remove(live, id).map_or_else(Some, |is_acknowledged| is_acknowledged.then(awaits_list))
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
    ) -> Option<Blocked> {
        if self.lacks_memory() {
            return Some(Blocked::new(WaitReason::EtcdCrashLooping, "etcd lacks memory"));
        }

        record.starts += 1;
        self.volume(|volume| volume.claim = Some(self.volume.clone()));
        self.write(&record);
        pause().await;

        let urls = facts.config.peer_urls(self.ordinal);
        let started = self.world.borrow_mut().start(&self.volume, &facts.name(), &urls, &begin);
        if let Err(fault) = started {
            self.event(&format!("etcd ends at once: {fault}"));
            return Some(Blocked::new(WaitReason::EtcdCrashLooping, fault));
        }

        let ended = self.supervise(facts, record).await;
        self.set_withdrawn(false);
        ended
    }

    fn set_withdrawn(&self, is_withdrawn: bool) {
        if let Some(pod) = self.world.borrow_mut().sites[self.site].pods.get_mut(&self.ordinal) {
            pod.withdrawn = is_withdrawn.then_some(pod.container);
        }
    }

    /// Restarts etcd without clients before it leaves or defragments, and for them afterwards.
    /// Returns whether it has.
    async fn withdraw(&mut self, facts: &Facts, log: Log) -> bool {
        if !self.world.borrow().upkeep.has_clients {
            return false;
        }
        let Some(pod) = self.world.borrow().sites[self.site].pods.get(&self.ordinal).cloned()
        else {
            return false;
        };

        let defragments = pod.task_request.is_some_and(|request| {
            matches!(request.task, Action::Task(Task::Defragment { .. }))
                && self.report.as_ref().unwrap().result_of(&request.occasion).is_none()
        });
        let leaving =
            [pod.removal_request.map(|it| it.member), pod.eviction_request.map(|it| it.member)];

        let is_needed = defragments || leaving.contains(&Some(log.member));
        if is_needed == (pod.withdrawn == Some(pod.container))
            || is_needed
                && !self
                    .observe_cluster()
                    .is_ok_and(|live| can_withdraw(&live, &facts.config, log.member))
        {
            return false;
        }
        if !is_needed
            && self
                .observe_cluster()
                .is_ok_and(|live| must_stay_closed(&live, &facts.config, log.member))
        {
            return false;
        }

        self.event(if is_needed {
            "restarts etcd without clients"
        } else {
            "restarts etcd for clients"
        });
        self.set_withdrawn(is_needed);
        self.world.borrow_mut().stop(&self.volume);
        self.world.borrow_mut().probe();
        pause().await;

        let urls = facts.config.peer_urls(self.ordinal);
        // The next check finds an etcd that hasn't started.
        let _ =
            self.world.borrow_mut().start(&self.volume, &facts.name(), &urls, &StartMode::Again);
        true
    }

    /// Watches etcd until it ends.
    async fn supervise(&mut self, facts: &Facts, mut record: Record) -> Option<Blocked> {
        let (mut promotion, mut promoted) = (PromotionCheck::default(), None);
        let mut is_unconfirmed = facts.controller_view.is_err();
        loop {
            pause().await;
            if is_unconfirmed && !self.is_mute() {
                is_unconfirmed = false;
                self.learn_of_source();
            }
            if !self.world.borrow().running.contains_key(&self.volume) {
                return Some(Blocked::new(WaitReason::EtcdCrashLooping, "etcd has ended"));
            }
            if self.work_on_volume(facts, true) {
                self.world.borrow_mut().stop(&self.volume);
                return None;
            }

            let log = self.log()?;
            if matches!(record.membership, MembershipState::Bootstrapping { .. }) {
                record.membership =
                    MembershipState::Running { id: log.member, cluster: log.cluster };
                self.write(&record);
            }

            self.first_start = None;
            let mut report = self.report.clone()?;
            let data = Data::Log { member: log.member, cluster: log.cluster };
            let pod = self.world.borrow().sites[self.site].pod(self.ordinal);
            describe_volume(
                &mut report,
                &pod,
                &data,
                &RecordState::Record(Box::new(record.clone())),
                false,
            );

            let length = log.length as u64;
            if report.committed.is_none_or(|committed| length >= committed + COMMITTED_MORE) {
                report.committed = Some(length);
            }

            self.report = Some(report);
            if log.length == 0 {
                self.report_wait(Some(&Blocked::new(
                    WaitReason::CatchingUp,
                    "etcd does not answer yet",
                )))
                .await;
                continue;
            }

            let leave = self.own_pod().await.ok().and_then(|pod| pod.removal_request);
            if self.withdraw(facts, log).await {
                continue;
            }
            if leave.is_some_and(|leave| leave.member == log.member) {
                match self.observe_cluster() {
                    Ok(live) => match self.remove(&live, log.member) {
                        Ok(_) => {
                            pause().await;
                            record.membership =
                                MembershipState::Left { id: log.member, cluster: log.cluster };
                            self.write(&record);
                            self.world.borrow_mut().stop(&self.volume);
                            return None;
                        }
                        Err(blocked) => self.report_wait(Some(&blocked)).await,
                    },
                    Err(unseen) => {
                        self.report_wait(Some(&Blocked::new(unseen.why, unseen.message))).await;
                    }
                }
                continue;
            }

            let own = self.world.borrow().clusters[&log.cluster].members(log.length);
            let is_learner = own.iter().any(|member| member.id == log.member && member.learner);
            if !is_learner {
                self.supervise_voter(&facts.config, log).await;
                continue;
            }
            if let Some(failed) =
                self.supervise_learner(log, &mut promotion, &mut promoted, &mut record).await
            {
                return Some(failed);
            }
        }
    }

    /// Removes another member at the controller's request, and reports how far that is.
    fn evict(&mut self, request: Option<EvictionRequest>) {
        let eviction = request.map(|request| {
            let waiting = match self.observe_cluster() {
                Ok(live) => match evicted(&live, &request) {
                    Ok(None) => None,
                    Ok(Some(member)) => {
                        let world = self.world.borrow();
                        let was_dismissed = world.upkeep.replaced.contains(&member.name)
                            || world
                                .editing
                                .as_ref()
                                .is_some_and(|it| it.dismissed.contains(&member.name));
                        let is_wanted = world.is_wanted(&member.name) && !was_dismissed;
                        drop(world);

                        if is_wanted {
                            self.world
                                .borrow_mut()
                                .violation(format!("{}, which is wanted, is removed", member.name));
                        }
                        self.leave(&live, member.id).map(|blocked| blocked.message)
                    }
                    Err(why) => Some(why),
                },
                Err(unseen) => Some(unseen.message),
            };
            Eviction { member: request.member, waiting }
        });
        self.report.as_mut().unwrap().eviction = eviction;
    }

    /// Carries out a task. The probes don't notice that a member defragments, since that is often
    /// over too soon.
    async fn carry_out(&mut self, log: Log, ActionRequest { occasion, task, .. }: ActionRequest) {
        if task.is_comparison() || self.report.as_ref().unwrap().result_of(&occasion).is_some() {
            return;
        }

        self.event(&format!("{task:?} for {occasion}"));
        let is_done = match task {
            Action::Task(Task::Defragment { .. }) => {
                self.world.borrow_mut().begin_defragmentation(self.site, self.ordinal);
                for _ in 0..DEFRAGMENTS {
                    pause().await;
                }
                self.world.borrow_mut().end_defragmentation(self.site, self.ordinal, log);
                true
            }
            Action::Task(Task::Lead) | Action::Compact { .. } => true,
            Action::Compare { without } => {
                self.world.borrow().voters_agree(log.cluster, Some(without))
            }
            Action::ClearCorruption => self.world.borrow_mut().clear_corruption(log.cluster),
            Action::EnableAuthentication { .. } => {
                panic!("that is the request for an agent of an earlier release")
            }
            Action::SyncUsers { ref revision } => {
                let world = &mut *self.world.borrow_mut();
                let is_wanted = world.sites[self.site]
                    .wanted_users()
                    .is_some_and(|wanted| wanted.revision == *revision);
                world
                    .upkeep
                    .authenticated
                    .extend(is_wanted.then(|| (log.cluster, revision.clone())));
                is_wanted
            }
            Action::DisableAuthentication => {
                self.world.borrow_mut().upkeep.authenticated.remove(&log.cluster);
                true
            }
            Action::EnableDowngrade { .. } | Action::CancelDowngrade => {
                self.world.borrow_mut().check_snapshot("the downgrade");
                let clusters = &mut self.world.borrow_mut().upkeep.downgraded;
                clusters.remove(&log.cluster);
                clusters.extend((task != Action::CancelDowngrade).then_some(log.cluster));
                true
            }
            Action::CompareMembers
            | Action::HashMembers
            | Action::Inspect { .. }
            | Action::Prepare(_)
            | Action::Discard { .. } => {
                panic!("{task:?} is done elsewhere")
            }
        };
        let (kind, message) = (task.kind().to_owned(), "has ended".to_owned());
        self.report.as_mut().unwrap().tasks =
            vec![TaskResult { kind, occasion, message, failed: !is_done }];
    }

    fn report_security(&self, cluster: ClusterId) {
        let world = &mut *self.world.borrow_mut();
        let site = &world.sites[self.site];
        let Some(pod) = site.pods.get(&self.ordinal).filter(|_| !site.secrets.is_empty()) else {
            return;
        };

        let report = world.security_report(self.site, pod, cluster);
        if report != pod.security {
            world.sites[self.site].change_pod(self.ordinal).unwrap().security = report;
        }
    }

    async fn supervise_voter(&mut self, config: &Config, log: Log) {
        self.world.borrow_mut().check_security(self.site, log.cluster);
        self.world.borrow_mut().check_minor(self.site, self.ordinal, log.cluster);
        if let Ok(pod) = self.own_pod().await {
            self.evict(pod.eviction_request);
            self.world.borrow_mut().compare(
                self.site,
                self.ordinal,
                log.cluster,
                pod.task_request.as_ref(),
            );
            if let Some(request) =
                pod.task_request.filter(|request| !request.task.is_about_volume())
            {
                self.carry_out(log, request).await;
            }
        }

        self.report.as_mut().unwrap().alarms =
            self.world.borrow().upkeep.alarms.iter().cloned().collect();
        let leader = self.world.borrow_mut().leader(log.cluster);
        let role = if leader.as_ref() == Some(&self.volume) { Role::Leader } else { Role::Voter };
        let blocked = match self.list_members(log) {
            Ok(live) if live.cluster == log.cluster => {
                self.endpoints.asks_source &= has_other_members(config, &live);
                self.report.as_mut().unwrap().members =
                    live.members.iter().map(Listed::from).collect();
                self.world.borrow_mut().note_unhealthy(
                    self.site,
                    self.ordinal,
                    &self.report.as_ref().unwrap().members,
                );
                None
            }
            _ => Some(Blocked::new(WaitReason::Unhealthy, "there is no quorum")),
        };

        self.report.as_mut().unwrap().role = Some(role);
        self.report.as_mut().unwrap().holds_v2 = Some(self.world.borrow().holds_v2());
        self.report_security(log.cluster);
        self.report_wait(blocked.as_ref()).await;
    }

    async fn supervise_learner(
        &mut self,
        log: Log,
        promotion: &mut PromotionCheck,
        promoted: &mut Option<Duration>,
        record: &mut Record,
    ) -> Option<Blocked> {
        self.report.as_mut()?.role = Some(Role::Learner);
        let live = match self.observe_cluster() {
            Ok(live) => live,
            Err(unseen) => {
                self.report_wait(Some(&Blocked::new(unseen.why, unseen.message))).await;
                return None;
            }
        };

        let now = self.world.borrow().now;
        let may_vote = promoted.is_some_and(|asked| now.saturating_sub(asked) < PROMOTION);
        if !may_vote
            && self.world.borrow_mut().choices.choose(2) == 1
            && live.is_learner(log.member)
        {
            self.event("gives its join up");
            record.membership = MembershipState::Rejoining { id: log.member, cluster: log.cluster };
            self.write(record);
            pause().await;

            let answer = self.world.borrow_mut().remove(log.cluster, log.member, true);
            if !matches!(answer, Answer::Rejected("unhealthy cluster")) {
                self.world.borrow_mut().stop(&self.volume);
                return Some(Blocked::new(WaitReason::CatchingUp, "its join has failed"));
            }

            record.membership = MembershipState::Running { id: log.member, cluster: log.cluster };
            self.write(record);
        }

        let committed = self.world.borrow().clusters[&log.cluster].length;
        let (learner, leader) = (status(log.member, log.length), status(MemberId(1), committed));
        let view = View {
            own: log.member,
            live: &live,
            learner: &learner,
            leader: Some(&leader),
            unreached: Vec::new(),
            rejected: None,
        };

        let blocker = promotion.blocker(&view, self.began + now);
        if let Some(blocked) = blocker.filter(|_| !self.world.borrow().lacks("promotion_gate")) {
            self.report_wait(Some(&blocked)).await;
            return None;
        }

        *promoted = Some(now);
        pause().await;
        let answer = self.world.borrow_mut().promote(log.cluster, log.member, now);
        self.event(&format!("asks for its promotion: {answer:?}"));
        None
    }
}

fn status(member: MemberId, applied: usize) -> StatusResponse {
    StatusResponse {
        header: Some(ResponseHeader { member_id: member.0, ..Default::default() }),
        leader: 1,
        raft_term: 2,
        raft_applied_index: applied as u64,
        ..Default::default()
    }
}

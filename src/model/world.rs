//! Everything that a run changes, and what must never happen.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::admission::Admission;
use super::choices::Choices;
use super::etcd::{Cluster, Entry, Log, Member};
use super::harm::Editing;
use super::kubernetes::Kubernetes;
use super::obstacles::Obstacle;
use super::succession::Aside;
use super::upkeep::Upkeep;
use crate::agent::volume::record::RecordState;
use crate::base::member::{ClusterId, Config, MemberId, Starts, quorum};

pub(super) type Shared = Rc<RefCell<World>>;

/// The source cluster.
pub(super) const SOURCE: ClusterId = ClusterId(0x50);
/// When each run begins: December 1, 2026.
pub(super) const BEGIN: Timestamp = Timestamp::constant(1_796_083_200, 0);

/// A member's volume.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Volume {
    pub(super) log: Option<Log>,
    pub(super) record: RecordState,
    pub(super) aside: Aside,
    /// The PVC that it had when etcd last started.
    pub(super) claim: Option<String>,
}

impl Volume {
    pub(super) fn empty() -> Self {
        Self { log: None, record: RecordState::None, aside: Aside::default(), claim: None }
    }

    fn starts(&self) -> u64 {
        match &self.record {
            RecordState::Record(record) => record.starts,
            RecordState::None | RecordState::Unreadable(_) => 0,
        }
    }
}

/// The whole state of a run.
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct World {
    pub(super) choices: Choices,
    pub(super) now: Duration,
    pub(super) clusters: BTreeMap<ClusterId, Cluster>,
    /// Requests without a response that may still take effect, and until when.
    pub(super) delayed: Vec<(Duration, ClusterId, Entry)>,
    pub(super) last_id: u64,
    pub(super) volumes: BTreeMap<String, Volume>,
    /// Running etcd processes: the names of their members, by volume.
    pub(super) running: BTreeMap<String, String>,
    /// The spec of an Etcd that is created later.
    pub(super) spec: Value,
    /// The Etcds, each with what its API server stores for it.
    pub(super) sites: Vec<Kubernetes>,
    /// The Etcd for which a user requests something later: the first one, or its successor under
    /// another name.
    pub(super) wished: usize,
    /// When etcd last started or ended on each volume.
    changed: BTreeMap<String, Duration>,
    /// When members lost their volumes.
    pub(super) lost: BTreeMap<MemberId, Duration>,
    /// Members that receive no log entries, and until when.
    pub(super) lags: BTreeMap<String, Duration>,
    /// The volumes of the source members.
    pub(super) source: Vec<String>,
    /// The names of the disabled guards, if any.
    pub(super) without: &'static str,
    /// The number of writes to volumes, and of events.
    pub(super) written: u64,
    /// Whether an Etcd was deleted while no cluster answered, so that nothing could see an entry
    /// without a name.
    pub(super) left_while_unreachable: bool,
    /// Whether two pods in two Kubernetes clusters start at one peer URL, which this project counts
    /// on not to happen.
    pub(super) shares_url: bool,
    /// Earlier states of each volume.
    copies: BTreeMap<String, Vec<Volume>>,
    /// Volumes that were lost, or restored to an earlier state, after they had data.
    pub(super) damaged: BTreeSet<String>,
    /// Clusters that have accepted writes.
    served: BTreeSet<ClusterId>,
    pub(super) upkeep: Upkeep,
    pub(super) admission: Admission,
    /// `None` unless people edit at random.
    pub(super) editing: Option<Editing>,
    /// The replicas of the source's StatefulSet, if it has one.
    pub(super) source_replicas: Option<u64>,
    /// The id of another cluster that answers at the source's endpoints.
    pub(super) foreign: Option<ClusterId>,
    /// Whether the agents can't reach their Etcd's own Service.
    pub(super) has_broken_service: bool,
    /// Whether the answer to each membership change is lost.
    pub(super) loses_answers: bool,
    /// What a person has yet to correct.
    pub(super) obstacles: Vec<Obstacle>,
    /// For how many checks in a row each statement in a status has been untrue.
    pub(super) untrue: BTreeMap<String, usize>,
    /// The mechanisms that were at work, the writes that were sent, and the statements that were
    /// checked.
    pub(super) seen: BTreeSet<String>,
    pub(super) violations: Vec<String>,
    pub(super) history: Vec<String>,
}

/// What a run is about.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scenario {
    /// Number of members in the source cluster. If it is 0, a cluster is bootstrapped.
    pub(super) sources: u64,
    /// The Etcds: the Kubernetes cluster of each one, its name, and its number of members.
    pub(super) etcds: &'static [(usize, &'static str, u32)],
    /// What a user requests later.
    pub(super) wish: Option<Wish>,
}

/// What a user requests for one Etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wish {
    Delete,
    Scale(u32),
    /// Removes the source cluster from the spec, so that its members leave.
    Retire,
    /// The same, for a source whose StatefulSet has to stop each member first.
    StopSource,
}

impl World {
    pub(super) fn new(scenario: &Scenario, choices: Choices, without: &'static str) -> Self {
        let Scenario { sources, etcds, .. } = *scenario;
        let site = |(place, name, replicas): &(usize, &str, u32)| {
            Kubernetes::new(*place, name, &spec(sources, *replicas))
        };
        let mut world = Self {
            choices,
            now: Duration::ZERO,
            clusters: BTreeMap::new(),
            delayed: Vec::new(),
            last_id: 0x100,
            volumes: BTreeMap::new(),
            running: BTreeMap::new(),
            spec: spec(sources, etcds[0].2),
            sites: etcds.iter().map(site).collect(),
            wished: 0,
            changed: BTreeMap::new(),
            lost: BTreeMap::new(),
            lags: BTreeMap::new(),
            source: Vec::new(),
            without,
            written: 0,
            left_while_unreachable: false,
            shares_url: false,
            copies: BTreeMap::new(),
            damaged: BTreeSet::new(),
            served: BTreeSet::new(),
            upkeep: Upkeep::default(),
            admission: Admission::default(),
            editing: None,
            source_replicas: (scenario.wish == Some(Wish::StopSource)).then_some(sources + 1),
            foreign: None,
            has_broken_service: false,
            loses_answers: false,
            obstacles: Vec::new(),
            untrue: BTreeMap::new(),
            seen: BTreeSet::new(),
            violations: Vec::new(),
            history: Vec::new(),
        };

        for number in 1..=sources {
            let (id, name) = (MemberId(SOURCE.0 + number), format!("source-{number}"));
            let urls = vec![format!("http://source-{number}.source.shop.svc:2380")];
            let member = Member { id, name: name.clone(), urls, learner: false, started: true };
            world.clusters.entry(SOURCE).or_default().push(Entry::Add(member));

            let log =
                Log { member: id, cluster: SOURCE, length: usize::try_from(sources).unwrap() };
            world.volumes.insert(name.clone(), Volume { log: Some(log), ..Volume::empty() });
            world.run(&name, &name);
            world.source.push(name);
        }

        world
    }

    /// Returns the time as a clock shows it.
    pub(super) fn time(&self) -> Timestamp {
        BEGIN + self.now
    }

    pub(super) fn agent_image(&self) -> String {
        format!("etcd-warden:{}", self.upkeep.upgrades)
    }

    pub(super) fn has(&self, obstacle: Obstacle) -> bool {
        self.obstacles.contains(&obstacle)
    }

    pub(super) fn has_served(&self, cluster: ClusterId) -> bool {
        self.served.contains(&cluster)
    }

    /// Forgets what clusters have acknowledged, since a person has given that up.
    pub(super) fn forget_served(&mut self) {
        self.served.clear();
    }

    /// Whether a guard is disabled.
    pub(super) fn lacks(&self, guard: &str) -> bool {
        !self.without.is_empty() && self.without.split(' ').any(|lacking| lacking == guard)
    }

    /// Runs etcd on a volume, as a member of this name.
    pub(super) fn run(&mut self, volume: &str, name: &str) {
        self.running.insert(volume.to_owned(), name.to_owned());
        self.changed.insert(volume.to_owned(), self.now);
    }

    /// Stops etcd on a volume. Returns whether it was running.
    pub(super) fn stop(&mut self, volume: &str) -> bool {
        let did = self.running.remove(volume).is_some();
        if did {
            self.changed.insert(volume.to_owned(), self.now);
        }
        did
    }

    /// Whether etcd has neither started nor ended on a volume since then.
    pub(super) fn is_unchanged_since(&self, volume: &str, since: Duration) -> bool {
        self.changed.get(volume).is_none_or(|changed| *changed < since)
    }

    /// Whether nothing that follows shows anything more.
    pub(super) fn is_over(&self) -> bool {
        self.shares_url
            || self.editing.as_ref().is_some_and(|editing| editing.is_apart)
            || !self.violations.is_empty()
    }

    /// Adds an event to the history.
    pub(super) fn event(&mut self, what: impl AsRef<str>) {
        self.written += 1;
        let what = what.as_ref().replace(".main-peer.shop.svc:2380", "…");
        self.history.push(format!("{:>5.1} s  {what}", self.now.as_secs_f64()));
    }

    /// Records something that must never happen.
    pub(super) fn violation(&mut self, what: String) {
        let is_apart = self.editing.as_ref().is_some_and(|editing| editing.is_apart);
        if !is_apart && !self.violations.contains(&what) {
            self.event(format!("VIOLATION: {what}"));
            self.violations.push(what);
            for status in self.sites.iter().map(|site| &site.etcd.status) {
                self.history.extend(
                    status
                        .conditions
                        .iter()
                        .map(|it| format!("  {} is {}: {}", it.kind, it.status, it.message)),
                );
                self.history.extend(
                    status
                        .operations
                        .iter()
                        .map(|it| format!("  {} is {}: {}", it.kind, it.state, it.message)),
                );
            }
        }
    }

    /// Keeps a copy of a volume, to which a fault may restore it.
    pub(super) fn remember(&mut self, name: &str) {
        self.written += 1;
        let copies = self.copies.entry(name.to_owned()).or_default();
        if copies.last() != Some(&self.volumes[name]) {
            copies.push(self.volumes[name].clone());
        }
    }

    /// Removes the volumes whose claims were deleted, and that no pod uses.
    pub(super) fn remove_unclaimed(&mut self) {
        let Self { sites, source, now, .. } = self;
        let is_kept = |name: &String| {
            source.contains(name)
                || sites.iter().any(|site| {
                    site.claims
                        .values()
                        .chain(site.pods.values().map(|pod| &pod.claim))
                        .any(|claim| claim == name)
                })
        };

        for (_, volume) in self.volumes.extract_if(.., |name, _| !is_kept(name)) {
            self.lost.extend(volume.log.map(|log| (log.member, *now)));
        }
    }

    /// Returns the volumes of the members behind the endpoints that an agent of this Etcd asks: one
    /// ready member behind the Etcd's own Service, and the source's members.
    pub(super) fn endpoints(&mut self, site: usize, asks_source: bool) -> Vec<String> {
        let pods = self.sites[site].pods.values();
        let pods = pods.filter(|pod| pod.ready && self.running.contains_key(&pod.claim));
        let own: Vec<String> = pods.map(|pod| pod.claim.clone()).collect();
        let behind_service =
            own.get(self.choices.choose(own.len())).filter(|_| !self.has_broken_service).cloned();

        // A restore that doesn't know of the source forgets its endpoints, too.
        let is_forgotten =
            self.lacks("other_voters") && !self.sites[site].etcd.status.former_clusters.is_empty();
        let of_etcd = self.editing.as_ref().and_then(|editing| editing.source);
        let of_etcd = of_etcd.into_iter().flat_map(|source| self.sites[source].pods.values());
        let source = self.source.iter().chain(of_etcd.map(|pod| &pod.claim));
        let source = source
            .filter(|member| asks_source && !is_forgotten && self.running.contains_key(*member));
        behind_service.into_iter().chain(source.cloned()).collect()
    }

    /// Writes to each cluster that accepts writes. There may only be one.
    pub(super) fn write(&mut self) {
        for cluster in self.clusters.keys().copied().collect::<Vec<_>>() {
            if self.leader(cluster).is_some() && self.commit(cluster, Entry::Write) {
                // If a former one accepts a write again, there are two.
                if self.check_successor(cluster) {
                    self.served.clear();
                }
                self.served.insert(cluster);
            } else if self.upkeep.must_serve && self.served.contains(&cluster) {
                self.violation("a working cluster has lost its quorum".to_owned());
            }
        }

        // A cluster that lost all its volumes right after its bootstrap, before the controller
        // noticed it, doesn't count.
        let holds = |volume: &Volume, cluster| volume.log.is_some_and(|log| log.cluster == cluster);
        self.served.retain(|cluster| {
            self.volumes.values().any(|volume| holds(volume, *cluster))
                || self.sites.iter().any(|site| site.formed() == Some(*cluster))
        });

        // Once a successor is recorded, the members set the former data aside.
        let is_present = self.sites[0].formed().is_none_or(|formed| self.served.contains(&formed));
        if self.upkeep.must_keep_data
            && is_present
            && !self.sites[0].etcd.is_terminating
            && !self.must_complete()
        {
            self.violation("the data of a quorum is gone".to_owned());
        }

        if self.served.len() > 1 {
            self.violation(format!("there are {} clusters", self.served.len()));
        }
        if let Some(cluster) = self.served.first().filter(|_| self.editing.is_some()) {
            self.check_harm(*cluster);
        }
    }

    /// Updates the readiness of pods, as the kubelet's probes do.
    pub(super) fn probe(&mut self) {
        for site in 0..self.sites.len() {
            for ordinal in self.sites[site].pods.keys().copied().collect::<Vec<_>>() {
                let claim = self.sites[site].pods[&ordinal].claim.clone();
                let (pod, now) = (&self.sites[site].pods[&ordinal], self.time());
                let is_withdrawn = pod.withdrawn == Some(pod.container);
                let ready = self.votes(&claim) && !is_withdrawn;
                if self.sites[site].pods[&ordinal].ready != ready {
                    let version = self.sites[site].next();
                    let pod = self.sites[site].pods.get_mut(&ordinal).unwrap();
                    (pod.ready, pod.version, pod.ready_since) = (ready, version, now);
                }
            }
        }
    }

    /// Whether the member on a volume runs, votes and has a quorum.
    pub(super) fn votes(&mut self, volume: &str) -> bool {
        let log = self.volumes.get(volume).and_then(|volume| volume.log);
        let Some(log) = log.filter(|_| self.running.contains_key(volume)) else { return false };
        let votes = self
            .members(log.cluster)
            .iter()
            .any(|member| member.id == log.member && !member.learner);
        votes && (self.lacks("linearizable_read") || self.leader(log.cluster).is_some())
    }

    /// Takes a member's disk and its pod away.
    pub(super) fn lose_disk(&mut self, site: usize, ordinal: u32) {
        let site = &mut self.sites[site];
        let mounted = site.pods.get(&ordinal).map(|pod| pod.claim.clone());
        let claimed = site.claims.remove(&ordinal);
        self.damaged.extend(mounted.or(claimed));
        site.delete_pod(ordinal);
    }

    /// Returns the earlier states of a volume that differ from the present one in what the
    /// controller has recorded: the number of starts, or the committed entry. The controller
    /// records them within a second or so, and restoring a volume takes longer.
    pub(super) fn older(&self, site: usize, ordinal: u32, claim: &str) -> Vec<Volume> {
        let site = &self.sites[site];
        let text = site.text(&Config::name(&site.etcd.name), Starts::KEY);
        let starts = text.and_then(|text| Starts::read(text).ok()).unwrap_or_default();
        let seen = starts.of(&site.pod(ordinal));
        let is_older = |copy: &&Volume| {
            let Some((seen, log)) = seen.zip(copy.log) else { return false };
            log.member == seen.member
                && (copy.starts() < seen.starts || (log.length as u64) < seen.committed)
        };
        self.copies.get(claim).into_iter().flatten().filter(is_older).cloned().collect()
    }

    /// Adds the final state to the history, for people who read it.
    pub(super) fn describe(&mut self) {
        for (id, cluster) in self.clusters.clone() {
            let members = cluster.members(usize::MAX);
            self.event(format!("cluster {id}: {} entries, members {members:?}", cluster.length));
        }
        for (name, volume) in self.volumes.clone() {
            let runs = if self.running.contains_key(&name) { "runs" } else { "doesn't run" };
            self.event(format!("{name} {runs}: {:?}", volume.log));
        }
    }

    /// Whether the user still wants a member.
    pub(super) fn is_wanted(&self, name: &str) -> bool {
        let of_site = |site: &Kubernetes| {
            let is_source = site.etcd.spec.source().is_some() && name.starts_with("source");
            let is_source = is_source && !site.is_stranger;
            let replicas = if site.etcd.is_terminating || site.is_stranger {
                0
            } else {
                site.etcd.spec.replicas
            };
            is_source || (0..replicas).any(|ordinal| site.pod(ordinal) == name)
        };
        self.sites.iter().any(of_site)
    }

    /// Whether everything is as the Etcds' specs demand.
    pub(super) fn is_complete(&mut self) -> bool {
        (0..self.sites.len()).all(|site| self.is_site_complete(site))
    }

    fn is_site_complete(&mut self, site: usize) -> bool {
        let site = &self.sites[site];
        if site.is_stranger {
            return true;
        }
        if site.etcd.is_terminating {
            return site.is_gone;
        }

        let claims: Vec<String> = site.pods.values().map(|pod| pod.claim.clone()).collect();
        let (status, wanted) = (&site.etcd.status, site.etcd.spec.replicas as usize);
        let settled = ["Ready", "AllMembersReady", "ScaleOperationComplete"]
            .iter()
            .all(|kind| status.is_true(kind));
        let Some(cluster) = site.formed().filter(|_| settled) else { return false };

        let has_only_wanted =
            self.members(cluster).iter().all(|member| self.is_wanted(&member.name));
        has_only_wanted && claims.len() == wanted && claims.iter().all(|claim| self.votes(claim))
    }

    /// Whether the voters that still have all acknowledged data are a quorum. Then everything must
    /// complete.
    pub(super) fn must_complete(&self) -> bool {
        let Some(cluster) = self.served.first() else {
            // A permit is only for the volumes that its members had.
            let site = &self.sites[0];
            let volumes = &site.etcd.status.bootstrap_volumes;
            let is_in_place = |(ordinal, volume): (u32, &String)| {
                site.claims.get(&ordinal) == Some(volume) && !self.damaged.contains(volume)
            };
            let intact = (0..).zip(volumes).filter(|volume| is_in_place(*volume)).count();
            return intact >= quorum(volumes.len());
        };

        let members = self.members(*cluster);
        let voters: Vec<&Member> = members.iter().filter(|member| !member.learner).collect();
        let has_it = |(name, volume): (&String, &Volume), id| {
            volume.log.is_some_and(|log| (log.member, log.cluster) == (id, *cluster))
                && !self.damaged.contains(name)
        };
        let intact = voters
            .iter()
            .filter(|voter| self.volumes.iter().any(|volume| has_it(volume, voter.id)));
        intact.count() >= quorum(voters.len())
    }
}

fn spec(sources: u64, replicas: u32) -> Value {
    if sources == 0 {
        return json!({ "replicas": replicas });
    }

    let member = |number| {
        json!({
            "name": format!("source-{number}"),
            "peerUrls": [format!("http://source-{number}.source.shop.svc:2380")]
        })
    };
    let members: Vec<Value> = (1..=sources).map(member).collect();
    json!({"replicas": replicas, "etcd": {"bootstrapWithExistingCluster": {
        "members": members, "clientEndpoints": ["http://source-1:2379"]}}})
}

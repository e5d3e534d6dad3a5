//! A small model of etcd: its log, its possible leaders, membership changes, and a joining member
//! that gets its id from one peer.
//!
//! The model has only committed entries, and a member's log is a prefix of them. A member may lead
//! if a quorum of the voters, as its own log lists them, run and have no longer logs. If its log
//! then lacks committed entries, acknowledged writes are lost. Raft excludes that, as long as no
//! member votes with lost or old data, or with a removed identity.

use std::time::Duration;

use crate::base::member::{BootstrapPermit, ClusterId, MemberId, quorum};

use super::world::World;

/// A member, as the log describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) id: MemberId,
    pub(super) name: String,
    pub(super) urls: Vec<String>,
    pub(super) learner: bool,
    /// Whether its etcd has published its name and client URLs.
    pub(super) started: bool,
}

/// A committed entry of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Entry {
    Write,
    Add(Member),
    Publish(MemberId, String),
    Promote(MemberId),
    Remove(MemberId),
}

/// A member's log, on its volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Log {
    pub(super) member: MemberId,
    pub(super) cluster: ClusterId,
    pub(super) length: usize,
}

/// How etcd is started.
pub(super) enum StartMode {
    Again,
    New(BootstrapPermit),
    /// Starts as a member of this cluster, with so many members in `initial-cluster`.
    Existing {
        cluster: ClusterId,
        members: usize,
        /// When the agent last read the members.
        seen: Duration,
    },
}

/// Whether a member may be removed while it runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Consent {
    /// The member itself requests its removal, or is no longer wanted.
    Given,
    Missing,
}

/// The result of a membership request.
#[derive(Debug)]
pub(super) enum Answer<T> {
    Done(T),
    Rejected(&'static str),
    /// There was no response. The request may have taken effect, or may still do so.
    None,
}

/// The committed entries of a cluster. Of writes, it keeps only the number.
#[derive(Clone, Debug, Default)]
pub(super) struct Cluster {
    pub(super) length: usize,
    changes: Vec<(usize, Entry)>,
}

impl Cluster {
    pub(super) fn push(&mut self, entry: Entry) {
        self.length += 1;
        if entry != Entry::Write {
            self.changes.push((self.length, entry));
        }
    }

    /// Forgets all but so many entries.
    pub(super) fn truncate(&mut self, length: usize) {
        self.length = self.length.min(length);
        self.changes.retain(|(at, _)| *at <= length);
    }

    /// Whether one of so many entries removes a member.
    pub(super) fn has_removed(&self, id: MemberId, length: usize) -> bool {
        self.removed(length).contains(&id)
    }

    /// Lists the members that so many entries remove.
    pub(super) fn removed(&self, length: usize) -> Vec<MemberId> {
        let changes = self.changes.iter().take_while(|(at, _)| *at <= length);
        changes
            .filter_map(|(_, it)| if let Entry::Remove(id) = it { Some(*id) } else { None })
            .collect()
    }

    /// Returns the members after so many entries.
    pub(super) fn members(&self, length: usize) -> Vec<Member> {
        members(self.changes.iter().take_while(|(at, _)| *at <= length).map(|(_, entry)| entry))
    }
}

fn members<'a>(entries: impl Iterator<Item = &'a Entry>) -> Vec<Member> {
    let mut members: Vec<Member> = Vec::new();
    for entry in entries {
        let find = |id: &MemberId| members.iter().position(|member| member.id == *id);
        match entry {
            Entry::Write => {}
            Entry::Add(member) => members.push(member.clone()),
            Entry::Publish(id, name) => {
                if let Some(at) = find(id) {
                    name.clone_into(&mut members[at].name);
                    members[at].started = true;
                }
            }
            Entry::Promote(id) => {
                if let Some(at) = find(id) {
                    members[at].learner = false;
                }
            }
            Entry::Remove(id) => members.retain(|member| member.id != *id),
        }
    }

    members
}

impl World {
    /// Returns all members of a cluster.
    pub(super) fn members(&self, cluster: ClusterId) -> Vec<Member> {
        self.clusters[&cluster].members(usize::MAX)
    }

    /// Returns the running members of a cluster: their volumes and logs.
    pub(super) fn running_in(&self, cluster: ClusterId) -> Vec<(String, Log)> {
        let running = self.running.keys();
        let logs = running.filter_map(|volume| Some((volume.clone(), self.volumes[volume].log?)));
        logs.filter(|(_, log)| log.cluster == cluster).collect()
    }

    /// Returns the volume of a member that may lead, or `None` if the cluster has no quorum.
    pub(super) fn leader(&mut self, cluster: ClusterId) -> Option<String> {
        let running = self.running_in(cluster);
        let committed = self.clusters[&cluster].length;
        let mut leader = None;
        for (volume, log) in &running {
            let view = self.clusters[&cluster].members(log.length);
            let voters: Vec<MemberId> =
                view.iter().filter(|member| !member.learner).map(|member| member.id).collect();
            let agrees = |voter: &&MemberId| {
                // One direction is enough for etcd.
                let is_cut_off =
                    |peer: &str| self.rejects(volume, peer) && self.rejects(peer, volume);
                running.iter().any(|(peer, other)| {
                    other.member == **voter && other.length <= log.length && !is_cut_off(peer)
                })
            };

            if !voters.contains(&log.member)
                || voters.iter().filter(agrees).count() < quorum(voters.len())
            {
                continue;
            }

            if log.length < committed {
                let length = log.length;
                self.violation(format!(
                    "{volume} can lead with {length} of {committed} committed entries: \
                     acknowledged writes are lost"
                ));
            } else {
                leader = Some(volume.clone());
            }
        }

        leader
    }

    /// Commits an entry. Returns `false` if there is no quorum for it.
    pub(super) fn commit(&mut self, cluster: ClusterId, entry: Entry) -> bool {
        let Some(leader) = self.leader(cluster) else { return false };
        let members = self.members(cluster);
        if !is_valid(&members, &entry) {
            return true;
        }

        let voters: Vec<MemberId> =
            members.iter().filter(|member| !member.learner).map(|member| member.id).collect();
        let running = self.running_in(cluster).into_iter();
        let running = running.filter(|(_, log)| voters.contains(&log.member));
        let mut storing: Vec<String> = running.map(|(volume, _)| volume).collect();
        storing.sort_by_key(|volume| (*volume != leader, self.lags(volume)));

        let needed = quorum(voters.len());
        if storing.len() < needed {
            return false;
        }

        // The other members receive the entry later.
        let prompt = storing.iter().filter(|volume| !self.lags(volume)).count();
        storing.truncate(if self.choices.choose(2) == 1 { needed } else { prompt.max(needed) });
        let committed = self.clusters.get_mut(&cluster).unwrap();
        committed.push(entry);

        let length = committed.length;
        for volume in storing {
            self.store(&volume, length);
        }
        true
    }

    /// Whether a member receives only those log entries for which a quorum needs it.
    fn lags(&self, volume: &str) -> bool {
        !self.choices.calm && self.lags.get(volume).is_some_and(|until| self.now < *until)
    }

    /// Extends a member's log to this length. A member that finds itself removed ends.
    fn store(&mut self, volume: &str, length: usize) {
        let Some(log) = self.volumes.get_mut(volume).and_then(|volume| volume.log.as_mut()) else {
            return;
        };
        log.length = length;
        let log = *log;
        let view = self.clusters[&log.cluster].members(length);
        if view.iter().all(|member| member.id != log.member) {
            self.stop(volume);
            self.event(format!("etcd on {volume} ends: member {} is removed", log.member));
        }
    }

    /// Members receive missing entries and publish their names. Requests without a response take
    /// effect, or never do.
    pub(super) fn replicate(&mut self) {
        for (until, cluster, entry) in std::mem::take(&mut self.delayed) {
            match self.choices.choose(3) {
                1 if self.now < until => self.delayed.push((until, cluster, entry)),
                2 => {}
                _ => {
                    self.event(format!("{entry:?} takes effect late"));
                    self.change(cluster, entry);
                }
            }
        }
        for volume in self.running.keys().cloned().collect::<Vec<_>>() {
            let (Some(log), Some(name)) =
                (self.volumes[&volume].log, self.running.get(&volume).cloned())
            else {
                continue;
            };
            if self.leader(log.cluster).is_none()
                || self.lags(&volume)
                || self.choices.choose(2) == 1
            {
                continue;
            }

            self.store(&volume, self.clusters[&log.cluster].length);
            let members = self.members(log.cluster);
            if members.iter().any(|member| member.id == log.member && !member.started) {
                self.commit(log.cluster, Entry::Publish(log.member, name));
            }
        }
    }

    /// Starts etcd on a volume. Returns etcd's error message if it ends at once.
    pub(super) fn start(
        &mut self,
        volume: &str,
        name: &str,
        urls: &[String],
        begin: &StartMode,
    ) -> Result<(), String> {
        let log = match begin {
            StartMode::Again => self.volumes[volume].log.ok_or("there is no log")?,
            StartMode::New(permit) => self.start_new(name, permit)?,
            StartMode::Existing { cluster, members, seen } => {
                self.start_existing(urls, *cluster, *members, *seen)?
            }
        };

        let is_same = |other: &String| {
            self.volumes[other]
                .log
                .is_some_and(|other| (other.member, other.cluster) == (log.member, log.cluster))
        };

        if let Some(other) = self.running.keys().find(|other| is_same(other)).cloned() {
            // Two pods have the same URL, and both start the entry that one of them has just added.
            // See docs/safety.md.
            if place(&other) != place(volume) {
                self.event(format!("{volume} and {other} have one peer URL"));
                self.shares_url = true;
                return Err("this run ends".to_owned());
            }
            self.violation(format!("{volume} and {other} both run member {}", log.member));
        }

        let members = self.members(log.cluster);
        let own = members.iter().find(|member| member.id == log.member);
        if let Some(other) = own.filter(|own| !own.name.is_empty() && own.name != name) {
            self.violation(format!("{name} runs with the identity of {}", other.name));
        }

        self.event(format!("etcd starts on {volume} as member {} of {}", log.member, log.cluster));
        self.volumes.get_mut(volume).unwrap().log = Some(log);
        self.run(volume, name);
        Ok(())
    }

    fn start_new(&mut self, name: &str, permit: &BootstrapPermit) -> Result<Log, String> {
        let (cluster, member) = (permit.cluster().unwrap(), permit.member(name).unwrap());
        // etcd asks the other members before it bootstraps.
        for (_, log) in self.running_in(cluster) {
            let view = self.clusters[&cluster].members(log.length);
            if view.iter().any(|other| other.id == member && other.started) {
                return Err(format!("member {member} has already been bootstrapped"));
            }
        }

        let initial = initial(permit);
        let length = initial.length;
        self.clusters.entry(cluster).or_insert(initial);
        Ok(Log { member, cluster, length })
    }

    /// Takes the id next to its own URLs in the member list of the first peer that answers. That
    /// peer may lag behind.
    fn start_existing(
        &mut self,
        urls: &[String],
        cluster: ClusterId,
        count: usize,
        seen: Duration,
    ) -> Result<Log, String> {
        let peers = self.running_in(cluster);
        if peers.is_empty() {
            return Err("no peer answers".to_owned());
        }

        let (volume, peer) = &peers[self.choices.choose(peers.len())];
        let view = self.clusters[&cluster].members(peer.length);
        if view.len() != count {
            return Err("member count is unequal".to_owned());
        }

        let own = view
            .iter()
            .find(|member| member.urls == without_tls(urls))
            .ok_or("unmatched member while checking PeerURLs")?;

        // The agent couldn't have asked a peer that has started since.
        if self.members(cluster).iter().all(|member| member.id != own.id)
            && self.is_unchanged_since(volume, seen)
        {
            self.violation(format!(
                "a member starts with the identity {}, which was removed",
                own.id
            ));
        }
        Ok(Log { member: own.id, cluster, length: 0 })
    }

    /// Performs a membership change that a client has requested.
    fn change(&mut self, cluster: ClusterId, entry: Entry) -> bool {
        // If there is only one voter, the second one may end the moment it is promoted. Nothing can
        // exclude that.
        let voters = self.members(cluster).iter().filter(|member| !member.learner).count();
        let had_quorum = voters > 1 && self.leader(cluster).is_some();
        let what = format!("{entry:?}");

        let done = self.commit(cluster, entry);
        if done && had_quorum && self.leader(cluster).is_none() {
            self.violation(format!("{what} cost the quorum of {cluster}"));
        }
        done
    }

    fn ask(&mut self, cluster: ClusterId, entry: Entry) -> Answer<()> {
        match self.choices.choose(4).max(self.loses_answers.into()) {
            0 if self.change(cluster, entry.clone()) => Answer::Done(()),
            1 => {
                self.event(format!("{entry:?} is committed, and its answer is lost"));
                self.change(cluster, entry);
                Answer::None
            }
            2 => Answer::None,
            _ => {
                self.delayed.push((self.now + TAKES_EFFECT, cluster, entry));
                Answer::None
            }
        }
    }

    /// Adds a learner, as etcd does with its strict reconfiguration check.
    pub(super) fn add_learner(&mut self, cluster: ClusterId, urls: &[String]) -> Answer<MemberId> {
        let urls = &without_tls(urls);
        let members = self.members(cluster);
        if members.iter().any(|member| member.learner) {
            return Answer::Rejected("too many learner members in cluster");
        }
        if members.iter().any(|member| member.urls.iter().any(|url| urls.contains(url))) {
            return Answer::Rejected("Peer URLs already exists");
        }

        self.last_id += 1;
        let id = MemberId(self.last_id);
        let member =
            Member { id, name: String::new(), urls: urls.clone(), learner: true, started: false };
        match self.ask(cluster, Entry::Add(member)) {
            Answer::Done(()) => Answer::Done(id),
            Answer::Rejected(why) => Answer::Rejected(why),
            Answer::None => Answer::None,
        }
    }

    pub(super) fn remove(
        &mut self,
        cluster: ClusterId,
        id: MemberId,
        consent: Consent,
    ) -> Answer<()> {
        let members = self.members(cluster);
        let Some(member) = members.iter().find(|member| member.id == id) else {
            return Answer::Rejected("member not found");
        };

        let running = self.running_in(cluster);
        let runs = |id: MemberId| running.iter().any(|(_, log)| log.member == id);
        if !member.learner {
            let others = members.iter().filter(|other| !other.learner && other.id != id);
            let (all, active) =
                others.fold((0, 0), |(all, up), other| (all + 1, up + usize::from(runs(other.id))));
            if runs(id) && active < quorum(all) {
                return Answer::Rejected("unhealthy cluster");
            }

            if runs(id) && consent == Consent::Missing {
                self.violation(format!("somebody else removes {}, a voter that runs", member.name));
            }
        }

        self.ask(cluster, Entry::Remove(id))
    }

    /// Promotes a learner that has at least nine tenths of the log. The cluster must be able to do
    /// without it, unless the cluster had one voter, or lost one after `seen`.
    pub(super) fn promote(
        &mut self,
        cluster: ClusterId,
        id: MemberId,
        seen: Duration,
    ) -> Answer<()> {
        let voters: Vec<Member> = self
            .members(cluster)
            .into_iter()
            .filter(|member| !member.learner && member.id != id)
            .collect();
        let is_counted = |voter: &&Member| {
            let has_log = |volume: &&String| {
                self.volumes[*volume].log.is_some_and(|log| log.member == voter.id)
            };
            match self.volumes.keys().find(has_log) {
                Some(volume) => {
                    self.running.contains_key(volume) || !self.is_unchanged_since(volume, seen)
                }
                None => self.lost.get(&voter.id).is_some_and(|lost| *lost >= seen),
            }
        };

        let counted = voters.iter().filter(is_counted).count();
        if voters.len() > 1 && counted < quorum(voters.len() + 1) {
            self.violation(format!(
                "{id} is promoted, and the cluster can't do without it: {counted} others run"
            ));
        }

        let length = self
            .running_in(cluster)
            .iter()
            .find(|(_, log)| log.member == id)
            .map(|(_, log)| log.length);
        if length.unwrap_or_default() * 10 < self.clusters[&cluster].length * 9 {
            return Answer::Rejected(
                "can only promote a learner member which is in sync with leader",
            );
        }
        self.ask(cluster, Entry::Promote(id))
    }
}

/// Returns the Kubernetes cluster of a volume.
fn place(volume: &str) -> Option<&str> {
    volume.split_once('/').map(|(place, _)| place)
}

/// How long a request without a response may still take effect.
const TAKES_EFFECT: Duration = Duration::from_secs(7);

/// Whether a change is valid. etcd checks that again when it applies the change.
fn is_valid(members: &[Member], entry: &Entry) -> bool {
    let find = |id: &MemberId| members.iter().find(|member| member.id == *id);
    match entry {
        Entry::Write => true,
        Entry::Add(new) => {
            members.iter().all(|member| member.urls.iter().all(|url| !new.urls.contains(url)))
        }
        Entry::Promote(id) => find(id).is_some_and(|member| member.learner),
        Entry::Publish(id, _) | Entry::Remove(id) => find(id).is_some(),
    }
}

/// Returns the first entries of a cluster that a permit bootstraps.
pub(super) fn initial(permit: &BootstrapPermit) -> Cluster {
    let mut cluster = Cluster::default();
    for entry in permit.initial_cluster.split(',') {
        let (name, url) = entry.split_once('=').unwrap();
        let (id, name, urls) =
            (permit.member(name).unwrap(), name.to_owned(), without_tls(&[url.to_owned()]));
        cluster.push(Entry::Add(Member { id, name, urls, learner: false, started: false }));
    }
    cluster
}

/// Members stay registered with `http` here. Agents must recognise their entries by either scheme.
fn without_tls(urls: &[String]) -> Vec<String> {
    urls.iter().map(|url| url.replace("https:", "http:")).collect()
}

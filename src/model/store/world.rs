//! Carries out the steps, and has each result judged.

use std::collections::{BTreeMap, BTreeSet};

use super::bucket::{Bucket, Content};
use super::cluster::{Cluster, Data, DataDirectory, Entry};
use super::judge::{Judge, Standing};
use super::process::Process;
use super::product::{self, Wanted};
use super::step::{DAY, FirstData, MINUTE, Site, Step, Who};
use crate::base::member::ClusterId;
use crate::base::util::moment::TimelineId;

/// In January 2027.
const START: i64 = 1_799_000_000;
/// Seconds between any two actions.
const TICK: i64 = 5;
/// A new cluster is backed up after this many rounds in which nothing else has changed the store.
const QUIET_ROUNDS_MAX: u32 = 5;
/// How many writes a source has before a member joins it.
const WRITES_BEFORE_JOIN: usize = 8;

/// A cluster with its backup.
struct Machine {
    cluster: Cluster,
    /// `None` while the cluster is stopped.
    process: Option<Process>,
    /// Where the cluster has uploaded to last.
    timeline: Option<TimelineId>,
    /// The process's rounds, unless anything else has changed the store since its first one.
    quiet_rounds: Option<u32>,
}

#[derive(Default)]
pub(super) struct World {
    /// The true time, in seconds.
    now: i64,
    bucket: Bucket,
    machines: BTreeMap<Who, Machine>,
    judge: Judge,
    /// The key that new clusters and restores get.
    key: u32,
    /// The moment in the manifest, and the clusters that were restored from it.
    manifest: Option<(Wanted, Vec<Who>)>,
    /// The kinds of steps that had an effect, and the outcomes.
    pub(super) reached: BTreeSet<&'static str>,
}

impl World {
    /// Fails at the first broken promise, whose kind precedes a colon.
    pub(super) fn run(steps: &[Step]) -> Result<Self, String> {
        let mut world = Self { now: START, ..Self::default() };
        for step in steps {
            world.now += TICK;
            if let Some(result) = world.take(*step) {
                result?;
                world.reached.insert(step.into());
                world.check_store()?;
            }
        }
        Ok(world)
    }

    /// Returns `None` if the step is impossible.
    fn take(&mut self, step: Step) -> Option<Result<(), String>> {
        let now = self.now;
        match step {
            Step::Start(who, data, site) => return self.start(who, data, site),
            Step::BackUp => return Some(self.back_up_all()),
            Step::Wait => return Some((0..5).try_for_each(|_| self.back_up_all())),
            Step::Months => return Some(self.pass_months()),
            Step::Write(who) => self.find_running(who)?.cluster.apply(Entry::Write(now)),
            Step::Snapshot(who) => self.run_process(who, |process, cluster, bucket, now| {
                process.back_up(cluster, bucket, now);
                process.take_snapshot(cluster, bucket, now);
            })?,
            Step::Hibernate(who) => {
                self.run_process(who, Process::exit)?;
                self.find_running(who)?.process = None;
            }
            Step::Lose(who) => self.find_running(who)?.process = None,
            Step::Return(who) => {
                let machine = self.machines.get_mut(&who)?;
                if machine.process.is_some() || self.judge.is_being_replaced(who) {
                    return None;
                }
                machine.cluster.apply(Entry::Other(now));
                machine.restart_backup();
            }
            Step::RestartBackup(who) => self.find_running(who)?.restart_backup(),
            Step::PurgeWal(who) => {
                let cluster = &mut self.find_running(who)?.cluster;
                cluster.apply(Entry::Other(now));
                cluster.wal_start = cluster.last_index();
            }
            Step::ForceNewCluster(who, lost) => {
                let machine = self.find_running(who)?;
                (0..lost).for_each(|_| machine.cluster.drop_last_entry());
                machine.cluster.apply(Entry::Other(now));
                machine.process.as_mut()?.detach();
            }
            Step::ShiftClock(who, jump) => {
                self.find_running(who)?.cluster.clock_error += jump;
                self.judge.has_seen_wrong_clock = true;
                self.reached.insert(if jump > 0 { "clock ahead" } else { "clock behind" });
            }
            Step::ReplaceKey(who) => {
                let key = self.key + 1;
                let machine = self.find_running(who)?;
                machine.cluster.key = key;
                machine.process.as_mut()?.detach();
                self.key = key;
            }
            Step::Keep(who) => {
                let timeline = self.find_backup(who)?;
                self.bucket.write_notes(self.bucket.list().keep(timeline, now)?);
                self.judge.record_keep(timeline.directory(), now);
                self.end_quiet(None);
            }
            Step::Delete(who) => self.delete(who)?,
        }
        Some(Ok(()))
    }

    fn find_running(&mut self, who: Who) -> Option<&mut Machine> {
        self.machines.get_mut(&who).filter(|machine| machine.process.is_some())
    }

    /// Returns the timeline that a person finds in `backup list` for a cluster.
    fn find_backup(&self, who: Who) -> Option<TimelineId> {
        let timeline = self.machines.get(&who)?.timeline?;
        let mut backups = self.bucket.backups_in(timeline.directory());
        backups.any(|(_, object)| object.uploader == who).then_some(timeline)
    }

    fn delete(&mut self, who: Who) -> Option<()> {
        let directory = self.find_backup(who)?.directory();
        let backups = self.bucket.backups_in(directory).map(|(_, object)| object);
        let snapshots = backups.filter(|it| matches!(it.content, Content::Description { .. }));
        let last_snapshot_at = snapshots.map(|object| object.uploaded_at).max()?;

        self.bucket.delete_directory(directory);
        self.judge.record_deletion(directory, last_snapshot_at);
        self.end_quiet(None);
        // Two things are recorded only in that directory, so the promises about them end: that the
        // manifest was used, and that a cluster has already replaced its predecessor in place.
        if let Some((_, children)) = &mut self.manifest {
            children.retain(|child| {
                self.machines[child].timeline.is_none_or(|it| it.directory() != directory)
            });
        }
        for machine in self.machines.values_mut() {
            let is_attached = machine.process.as_ref().and_then(Process::timeline).is_some();
            if !is_attached && machine.timeline.is_some_and(|it| it.directory() == directory) {
                machine.cluster.set_aside.clear();
            }
        }
        // A running process goes on within seconds, before another cluster can begin there.
        self.run_process(who, Process::back_up);
        Some(())
    }

    fn start(&mut self, who: Who, first: FirstData, site: Site) -> Option<Result<(), String>> {
        let mut cluster = self.create_empty(who, first, site)?;
        let restored = match first {
            FirstData::Empty(_) => None,
            FirstData::Join(_) => {
                for _ in 0..WRITES_BEFORE_JOIN {
                    self.now += TICK;
                    cluster.apply(Entry::Write(self.now));
                }
                cluster.wal_start = cluster.last_index();
                None
            }
            FirstData::Etcdutl(source, _) => {
                let source = &self.machines.get(&source)?.cluster;
                let saved = source.data.len().saturating_sub(1);
                cluster.data = source.data[..saved].to_vec();
                cluster.revision = source.revision - i64::from(!source.data.is_empty());
                None
            }
            FirstData::Restore => Some(Wanted::default()),
            FirstData::Latest(source) => {
                Some(Wanted { timeline: Some(self.find_backup(source)?), before: None })
            }
            FirstData::Before(source) => Some(self.find_last_write(source)?),
            FirstData::Manifest(source) => match &self.manifest {
                Some((wanted, _)) => Some(*wanted),
                None => Some(self.find_last_write(source)?),
            },
        };
        if let Some(wanted) = restored {
            let is_manifest = matches!(first, FirstData::Manifest(_));
            if let Err(broken) = self.restore(&mut cluster, wanted, is_manifest)? {
                return Some(Err(broken));
            }
        }

        let mut process = Process::default();
        let mut quiet_rounds = Some(0);
        if let Site::InsteadOf(former) = site {
            let machine = self.machines.get_mut(&former)?;
            let running = machine.process.take()?;
            let is_in_place = restored.is_some() && cluster.etcd != 0;
            if is_in_place {
                cluster.set_aside.clone_from(&machine.cluster.set_aside);
                cluster.set_aside.push(machine.cluster.directory);
                self.reached.insert("set aside");
                self.judge.record_replacement(who, former, Standing::GivenUp);
            } else if restored.is_some() || matches!(first, FirstData::Etcdutl(..)) {
                self.judge.record_replacement(who, former, Standing::Dispensable);
            }
            if cluster.etcd == 0 {
                process = running;
                // A process that was turned away stays so until its restart, as its message says.
                if machine.timeline.is_none() {
                    quiet_rounds = machine.quiet_rounds;
                }
                process.detach();
                self.reached.extend(restored.map(|_| "swapped"));
            }
        }

        self.reached.extend([<&str>::from(first), site.into()]);
        let machine = Machine { cluster, process: Some(process), timeline: None, quiet_rounds };
        self.machines.insert(who, machine);
        Some(Ok(()))
    }

    fn create_empty(&mut self, who: Who, first: FirstData, site: Site) -> Option<Cluster> {
        let id = match first {
            FirstData::Empty(Some(of))
            | FirstData::Join(Some(of))
            | FirstData::Etcdutl(_, Some(of)) => self.machines.get(&of)?.cluster.directory.cluster,
            _ => ClusterId(u64::from(who) << 32),
        };
        let etcd = match site {
            Site::Pod(etcd) => etcd,
            Site::Host => 0,
            Site::InsteadOf(former) => self.find_running(former)?.cluster.etcd,
        };

        Some(Cluster {
            who,
            directory: DataDirectory { cluster: id, created_at: self.now },
            etcd,
            origin: None,
            set_aside: Vec::new(),
            data: Vec::new(),
            revision: 1,
            // The member, an election, and the member's name.
            entries: vec![Entry::Other(self.now); 3],
            wal_start: 1,
            era: 0,
            clock_error: 0,
            key: self.key,
        })
    }

    /// Returns the moment before a cluster's last write in the store.
    fn find_last_write(&self, who: Who) -> Option<Wanted> {
        let timeline = self.find_backup(who)?;
        let parts = self.bucket.backups_in(timeline.directory()).rev();
        let mut entries = parts.flat_map(|(_, object)| match &object.content {
            Content::Part { entries, .. } => entries.iter().rev(),
            _ => [].iter().rev(),
        });
        let (index, _) = entries.find(|(_, entry)| matches!(entry, Entry::Write(_)))?;
        Some(Wanted { timeline: Some(timeline), before: Some(*index) })
    }

    /// Gives a new cluster its data. Returns `None` if the restore refuses.
    fn restore(
        &mut self,
        cluster: &mut Cluster,
        wanted: Wanted,
        is_manifest: bool,
    ) -> Option<Result<(), String>> {
        let plan = self.bucket.list().plan(wanted).ok()?;
        let replayed = self.bucket.replay(&plan, wanted.before);
        if replayed.keys.iter().any(|key| *key != self.key) {
            return None;
        }

        if is_manifest {
            if !plan.is_first_use {
                self.reached.insert("manifest refused");
                return None;
            }

            // The person has chosen this moment once, and not for a later disaster.
            let (_, children) = self.manifest.get_or_insert((wanted, Vec::new()));
            let is_used = children.iter().any(|child| self.machines[child].timeline.is_some());
            children.push(cluster.who);
            if is_used && let Err(broken) = self.judge.check_data(&replayed.data, true) {
                return Some(Err(format!("manifest used twice, {broken}")));
            }
        }

        if let Some(directory) = plan.directory {
            self.judge.record_restore(cluster.who, directory, self.now);
        }
        let highest = self.machines.values().map(|machine| machine.cluster.revision).max();
        cluster.revision = product::bump_revision(highest.unwrap_or_default(), self.now);
        cluster.data = replayed.data;
        cluster.origin = Some(plan.into_origin(cluster.directory.cluster, replayed.index));
        Some(Ok(()))
    }

    /// Lets a running backup process work, and tells the judge of its upload.
    fn run_process(
        &mut self,
        who: Who,
        work: impl FnOnce(&mut Process, &Cluster, &mut Bucket, i64),
    ) -> Option<()> {
        self.now += TICK;
        let now = self.now;
        let machine = self.machines.get_mut(&who)?;
        let process = machine.process.as_mut()?;
        work(process, &machine.cluster, &mut self.bucket, now);
        machine.quiet_rounds = machine.quiet_rounds.map(|rounds| rounds + 1);

        if let Some(directory) = self.bucket.find_upload_at(now) {
            machine.timeline =
                TimelineId::for_directory(machine.cluster.directory.cluster, directory);
            self.judge.record_upload(&machine.cluster, directory, now);
            self.end_quiet(Some(who));
        }
        Some(())
    }

    /// Records that the store has changed, for all processes except the one that did it.
    fn end_quiet(&mut self, except: Option<Who>) {
        for (who, machine) in &mut self.machines {
            if Some(*who) != except && machine.quiet_rounds != Some(0) {
                machine.quiet_rounds = None;
            }
        }
    }

    fn list_running(&self) -> Vec<Who> {
        let running = self.machines.iter().filter(|(_, machine)| machine.process.is_some());
        running.map(|(who, _)| *who).collect()
    }

    fn pass_months(&mut self) -> Result<(), String> {
        self.back_up_all()?;
        self.now += 45 * DAY;
        // These uploads stand for all of that time, and precede any expiry.
        for who in self.list_running() {
            self.run_process(who, Process::upload_wal);
        }
        self.back_up_all()
    }

    fn back_up_all(&mut self) -> Result<(), String> {
        self.now += 2 * MINUTE;
        let running = self.list_running();
        for &who in &running {
            self.run_process(who, Process::back_up);
        }

        running.into_iter().try_for_each(|who| self.check_process(who))?;
        self.check_store()
    }

    /// Judges a process that has just done its work.
    fn check_process(&mut self, who: Who) -> Result<(), String> {
        let Machine { cluster, process, quiet_rounds, .. } = &self.machines[&who];
        let Some(timeline) = process.as_ref().and_then(Process::timeline) else {
            if self.bucket.has_backups_of(who) {
                return Err(format!("stopped backup: {who} has backups, but uploads no more"));
            }
            if *quiet_rounds >= Some(QUIET_ROUNDS_MAX) {
                return Err(format!("no first backup: {who} is kept out, but nobody uploads"));
            }
            self.reached.insert("turned away");
            return Ok(());
        };

        let decrypts = |name: &str| self.bucket.read(name).key == cluster.key;
        if !self.bucket.list().is_green(timeline, decrypts) {
            self.reached.insert("red");
            return Ok(());
        }

        self.reached.insert("green");
        let plan = self.bucket.list().plan(Wanted::default());
        let plan = plan.map_err(|blocker| format!("false green: {who} is green, but {blocker}"))?;
        let replayed = self.bucket.replay(&plan, None);
        if replayed.data != cluster.data {
            return Err(format!("false green: {who} is green, but a restore returns other data"));
        }

        let mut stored = self.bucket.backups_in(timeline.directory()).map(|(_, object)| object);
        let has_lost_snapshot = stored.any(|object| {
            matches!(object.content, Content::Description { .. }) && object.key != cluster.key
        });
        if has_lost_snapshot || replayed.keys.iter().any(|key| *key != cluster.key) {
            return Err(format!("false green: {who} is green, but its key misses backups"));
        }
        Ok(())
    }

    /// Judges what a default restore would do now, and what is left in the store.
    fn check_store(&mut self) -> Result<(), String> {
        let listing = self.bucket.list();
        match listing.plan(Wanted::default()) {
            Ok(plan) => {
                let data = self.bucket.replay(&plan, None).data;
                self.judge.check_data(&data, plan.directory.is_some())?;
                self.reached.insert("restored");
            }
            Err(blocker) => {
                self.judge.check_blocker(&blocker)?;
                self.reached.extend(self.judge.owed().next().map(|_| "refused"));
            }
        }

        for (who, directory, data) in self.judge.owed() {
            let id = self.machines[&who].cluster.directory.cluster;
            let wanted =
                Wanted { timeline: TimelineId::for_directory(id, directory), before: None };
            let plan = listing.plan(wanted);
            let plan = plan.map_err(|blocker| format!("lost backup: of {who}, since {blocker}"))?;
            if self.bucket.replay(&plan, None).data != *data {
                return Err(format!("lost backup: {who}'s directory has other data"));
            }
        }

        let has_expired = |(who, machine): (&Who, &Machine)| {
            machine.timeline.is_some() && !self.bucket.has_backups_of(*who)
        };
        if !self.reached.contains("Delete") && self.machines.iter().any(has_expired) {
            self.reached.insert("expired");
        }
        Ok(())
    }

    /// Returns the data of a default restore, or `None` if it refuses.
    pub(super) fn restore_default(&self) -> Option<Data> {
        let plan = self.bucket.list().plan(Wanted::default()).ok()?;
        Some(self.bucket.replay(&plan, None).data)
    }

    pub(super) fn data_of(&self, who: Who) -> Data {
        self.machines[&who].cluster.data.clone()
    }

    pub(super) fn timeline_of(&self, who: Who) -> Option<TimelineId> {
        self.machines.get(&who)?.timeline
    }
}

impl Machine {
    fn restart_backup(&mut self) {
        self.process = Some(Process::default());
        self.quiet_rounds = Some(0);
    }
}

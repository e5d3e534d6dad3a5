//! What can happen to the clusters of one prefix, and random sequences of that.

use fastrand::Rng;
use strum::{IntoStaticStr, VariantNames};

/// Names a cluster. A step does nothing if it is impossible, so any step can be left out.
pub(super) type Who = char;

pub(super) const MINUTE: i64 = 60;
pub(super) const DAY: i64 = 24 * 60 * MINUTE;

/// Jumps of a clock, in seconds. None is a multiple of 5, so that snapshots get different names.
const CLOCK_JUMPS: [i64; 4] = [601, -601, 60 * DAY + 2, -60 * DAY - 2];

#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr, VariantNames)]
pub(super) enum Step {
    Start(Who, FirstData, Site),
    Write(Who),
    /// Two minutes pass, in which each running backup does its work.
    BackUp,
    /// Ten minutes pass in that way.
    Wait,
    /// 45 days pass.
    Months,
    /// `backup now`.
    Snapshot(Who),
    /// The cluster stops after a last upload.
    Hibernate(Who),
    /// The cluster stops at once.
    Lose(Who),
    Return(Who),
    RestartBackup(Who),
    /// etcd deletes its WAL files, whether they are uploaded or not.
    PurgeWal(Who),
    /// `--force-new-cluster`, on a member that lacks this number of entries.
    ForceNewCluster(Who, usize),
    /// The cluster's clock jumps ahead by these seconds.
    ShiftClock(Who, i64),
    ReplaceKey(Who),
    /// `backup keep`.
    Keep(Who),
    /// A person deletes the cluster's directory, but not its snapshots in `v2/`.
    Delete(Who),
}

/// What a new cluster begins with. `Some` names the cluster whose id it gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr, VariantNames)]
pub(super) enum FirstData {
    Empty(Option<Who>),
    /// The member joins a source that has started empty, so its WAL begins later.
    Join(Option<Who>),
    /// `etcdutl snapshot restore`, with a snapshot of this cluster's.
    Etcdutl(Who, Option<Who>),
    /// Our restore, without a moment.
    Restore,
    /// Our restore of `latest of CLUSTER`.
    Latest(Who),
    /// Our restore of the moment before this cluster's last write in the store.
    Before(Who),
    /// The same in a manifest that stays in Git. Once it has been applied, it names that moment.
    Manifest(Who),
}

/// Where a new cluster runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr, VariantNames)]
pub(super) enum Site {
    /// In the pods of an Etcd, whose name this number stands for.
    Pod(u64),
    Host,
    /// In a pod, our restore sets the former data aside. On a host, the backup process runs on.
    InsteadOf(Who),
}

/// Returns the same steps for the same seed.
pub(super) fn random_steps(seed: u64) -> Vec<Step> {
    let mut random = Rng::with_seed(seed);
    let site = if random.u8(..3) == 0 { Site::Host } else { Site::Pod(1) };
    let has_wrong_clocks = random.u8(..3) == 0;
    let mut story = Story { random, site, has_wrong_clocks, newest: 'A' };

    let mut steps = vec![Step::Start('A', FirstData::Empty(None), site), Step::BackUp];
    steps.extend([Step::Write('A'), Step::BackUp]);
    for _ in 0..story.random.usize(4..14) {
        steps.extend(story.next_event());
        if story.random.u8(..4) > 0 {
            steps.push(Step::Write(story.pick_cluster()));
        }
        if story.random.u8(..4) > 0 {
            steps.push(Step::BackUp);
        }
    }
    steps
}

struct Story {
    random: Rng,
    /// Where production runs.
    site: Site,
    has_wrong_clocks: bool,
    newest: Who,
}

impl Story {
    fn pick_cluster(&mut self) -> Who {
        if self.random.bool() { self.newest } else { self.random.char('A'..=self.newest) }
    }

    fn next_event(&mut self) -> Vec<Step> {
        let who = self.pick_cluster();
        let step = match self.random.u8(..26) {
            0..9 => return self.next_start(who),
            9 => Step::Wait,
            10..13 => Step::Months,
            13 => Step::Snapshot(who),
            14 => Step::Hibernate(who),
            15..18 => Step::Return(self.random.char('A'..=self.newest)),
            18 => Step::RestartBackup(who),
            19 => Step::PurgeWal(who),
            20 => Step::ForceNewCluster(who, self.random.usize(..3)),
            21 => Step::ReplaceKey(who),
            22 => Step::Delete(who),
            23 | 24 if self.has_wrong_clocks => self.shift_clock(who),
            _ => Step::Keep(who),
        };
        vec![step]
    }

    fn shift_clock(&mut self, who: Who) -> Step {
        Step::ShiftClock(who, self.random.choice(CLOCK_JUMPS).unwrap())
    }

    /// Starts a cluster after, instead of, or next to the cluster `former`.
    fn next_start(&mut self, former: Who) -> Vec<Step> {
        let source = self.pick_cluster();
        let id = (self.random.u8(..3) > 0).then_some(former);
        let data = match self.random.u8(..12) {
            0 | 1 => FirstData::Empty(id),
            2 => FirstData::Join(id),
            3 => FirstData::Etcdutl(source, id),
            4 => FirstData::Latest(source),
            5 => FirstData::Before(source),
            6 | 7 => FirstData::Manifest(source),
            _ => FirstData::Restore,
        };
        let (stop, site) = match self.random.u8(..10) {
            0..3 => (Some(Step::Lose(former)), self.site),
            3 => (Some(Step::Hibernate(former)), self.site),
            4 => (Some(Step::Hibernate(former)), Site::Pod(2)),
            5 => (None, self.site),
            6 => (None, Site::Pod(2)),
            _ => (None, Site::InsteadOf(former)),
        };

        self.newest = (self.newest..).nth(1).unwrap();
        let mut steps = Vec::from_iter(stop);
        steps.push(Step::Start(self.newest, data, site));
        if self.has_wrong_clocks && self.random.bool() {
            steps.push(self.shift_clock(self.newest));
        }
        if self.random.bool() {
            steps.extend([Step::BackUp, Step::BackUp]);
        }
        steps
    }
}

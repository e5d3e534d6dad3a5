//! Builds the best database that a damaged data directory still yields.
//!
//! A *base* is a state that the WAL can be replayed on: the database, the tree of one of the
//! database's meta pages, another database in the same directory, or the empty state of a new
//! member. The base that leads to the highest index wins. In a tie, an *exact* base wins: one that
//! has lost nothing, and has no value that may be wrong.
//!
//! bbolt has two meta pages, each with the root of a tree. The tree of the older one helps if the
//! disk has lost a page of the last commit. The other databases are a received `.snap.db`, and the
//! `db.tmp` of a defragmentation. The empty state needs a WAL with the cluster's whole history.
//!
//! If `db` is damaged but the result doesn't depend on it, `backup salvage` only warns.

use std::cmp::Reverse;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::base::check_space;
use super::cursor::ScratchDatabase;
use super::error::RecoveryError;
use super::index::RaftIndex;
use super::replay::{Progress, create_private};
use super::salvage::replay;
use super::tools::Tools;
use crate::backup::data_dir::consistency::{
    Agreement, ConsistencyCheck, LogReach, MemberFiles, Replay,
};
use crate::backup::data_dir::database::DatabaseError;
use crate::backup::data_dir::finding::DataFinding;
use crate::backup::data_dir::salvage::{
    Alarms, Loss, Repairs, Suspects, mark_as_salvaged, write_empty,
};
use crate::backup::data_dir::snapshot::{Changes as _, SnapshotFile};
use crate::etcd::Minor;

/// A state that the WAL can be replayed on.
#[derive(Debug)]
pub(crate) struct Base {
    /// `None` for the empty state.
    pub(crate) file: Option<Arc<SnapshotFile>>,
    check: ConsistencyCheck,
}

/// A base, with or without a replay.
#[derive(Clone, Copy)]
struct Attempt<'a> {
    base: &'a Base,
    replay: Option<(&'a LogReach, &'a Tools)>,
}

impl Attempt<'_> {
    const fn replays(self) -> Replay {
        if self.replay.is_some() { Replay::Yes } else { Replay::No }
    }

    /// Returns the index that the attempt leads to.
    fn end(self) -> u64 {
        self.base.check.end(self.replays())
    }
}

/// A new database, with its origin and its losses.
pub(crate) struct Rescued<'a> {
    pub(crate) base: &'a Base,
    pub(crate) database: PathBuf,
    pub(crate) revision: i64,
    pub(crate) repairs: Repairs,
    /// Number of requests that were replayed.
    pub(crate) replayed: usize,
    /// Number of replayed requests that the member didn't know to be committed.
    pub(crate) uncommitted: usize,
    /// What the result lacks, also because of the findings.
    pub(crate) loss: Loss,
    pub(crate) findings: Vec<DataFinding>,
}

impl Base {
    fn examine(
        file: Option<Arc<SnapshotFile>>,
        files: &MemberFiles,
    ) -> Result<Self, DatabaseError> {
        Ok(Self { check: files.examine(file.as_deref())?, file })
    }

    fn index(&self) -> u64 {
        self.file.as_ref().map_or(0, |file| file.position.index)
    }

    pub(crate) fn revision(&self) -> i64 {
        self.file.as_ref().map_or(1, |file| file.position.revision)
    }

    /// Returns what the base's file has lost, and the findings about its content.
    pub(crate) fn damage(&self) -> (Loss, Vec<DataFinding>) {
        let Some(file) = &self.file else { return Default::default() };
        let mut findings = self.check.findings(Replay::Yes);
        findings.retain(|finding| {
            finding.is_about_values()
                || matches!(finding, DataFinding::LostWrite(_) | DataFinding::RecentBreak(_))
        });
        (Loss::clone(&file.loss()), findings)
    }

    fn has_keys(&self) -> bool {
        self.file.as_ref().is_some_and(|file| !file.is_lost())
    }

    /// Returns the index that a replay on this base leads to.
    pub(crate) fn end(&self) -> u64 {
        self.check.end(Replay::Yes)
    }

    pub(crate) fn is_exact(&self) -> bool {
        let (loss, findings) = self.damage();
        loss.is_empty() && findings.is_empty()
    }

    /// Returns the WAL to replay on this base. `None` if the WAL has no requests that the base
    /// lacks, or if it is unknown where the replay must begin.
    pub(crate) fn wal(&self) -> Option<&LogReach> {
        // Index 0 is true only of an empty database. Any other database has lost its index.
        let is_index_known = self.index() > 0 || (self.revision() == 1 && self.is_exact());
        let lacks_requests = self.check.later > 0;
        if is_index_known && lacks_requests { self.check.reach.as_ref() } else { None }
    }
}

/// Returns the bases that are worth a try. `given` is the database that the person has named, if it
/// could be opened. It comes first, and the empty state comes last.
pub(crate) fn find_bases(
    given: Option<Arc<SnapshotFile>>,
    files: &MemberFiles,
    scratch: &Path,
    suspects: Suspects,
) -> Result<Vec<Base>, DatabaseError> {
    let given = given.map(|file| Base::examine(Some(file), files)).transpose()?;
    let mut others = Vec::new();
    let is_given_flawless = given
        .as_ref()
        .is_some_and(|base| base.is_exact() && base.check.findings(Replay::Yes).is_empty());

    if !is_given_flawless && files.wal.is_some() {
        let file = given.iter().filter_map(|base| base.file.as_ref());
        for tree in file.flat_map(|file| file.each_root()) {
            let base = Base::examine(Some(tree.into()), files)?;
            if base.check.agreement == Agreement::Confirmed {
                others.push(base);
            }
        }

        let paths = files.databases.iter();
        for file in paths.flat_map(|path| SnapshotFile::salvage(path, scratch, suspects)) {
            let base = Base::examine(Some(file.into()), files)?;
            // A defragmentation copies the index last, so a copy without an index is unfinished.
            let is_usable = base.index() > 0 && base.check.agreement != Agreement::Foreign;
            let is_worth_it = base.is_exact() || !given.as_ref().is_some_and(Base::has_keys);
            if is_usable && is_worth_it {
                others.push(base);
            }
        }
    }

    let is_wal_unrelated = given.as_ref().is_some_and(|base| {
        base.check.agreement == Agreement::Foreign || base.check.has_two_histories
    });
    // Even a flawless database competes with the empty state if the whole history is in one WAL
    // file: see `Rescue::attempts`.
    if files.wal.is_some()
        && !is_wal_unrelated
        && (!is_given_flawless || files.has_only_first_wal_file())
    {
        others.push(Base::examine(None, files)?);
    }
    Ok(given.into_iter().chain(others).collect())
}

/// Returns the findings about the WAL and the other files, for a directory without a database. They
/// are those of the last base, the empty state.
pub(crate) fn findings_without_database(bases: &[Base]) -> Vec<DataFinding> {
    bases.last().map_or_default(|base| base.check.findings(Replay::No))
}

/// Returns the minor of etcd that a replay needs at least.
pub(crate) fn needed_minor(bases: &[Base]) -> Option<Minor> {
    let versions = bases
        .iter()
        .filter_map(|base| base.file.as_ref()?.buckets.get("cluster", b"clusterVersion"));
    versions.filter_map(|version| Minor::of_version(&String::from_utf8_lossy(version))).max()
}

/// What a rescue works with.
pub(crate) struct Rescue<'a> {
    pub(crate) bases: &'a [Base],
    pub(crate) tools: Option<&'a Tools>,
    pub(crate) scratch: &'a Path,
    pub(crate) progress: &'a (dyn Fn(Progress) + Sync),
    /// Receives the error of a failed replay. The next attempt follows.
    pub(crate) failed: &'a (dyn Fn(&Base, &RecoveryError) + Sync),
}

impl<'a> Rescue<'a> {
    /// Builds the best database: makes the attempts in order, and takes the first result with a
    /// plausible revision. Returns `None` if no key is left.
    pub(crate) async fn run(&self) -> Result<Option<Rescued<'a>>, RecoveryError> {
        let with_keys = self.bases.iter().filter(|base| base.has_keys());
        // A result must not fall behind any database that has keys.
        let lowest = with_keys.map(Base::revision).max().unwrap_or_default();
        // If an attempt without any damage has an implausible revision, the result reports that.
        let mut contradiction = None;
        for (number, attempt) in self.attempts().into_iter().enumerate() {
            let directory = self.scratch.join(format!("attempt-{number}"));
            match self.build(attempt, &directory).await {
                Ok(mut rescued)
                    if (lowest..=self.highest_revision(attempt)).contains(&rescued.revision) =>
                {
                    rescued.findings.extend(self.find_later_index(attempt));
                    rescued.findings.extend(contradiction);
                    rescued.add_findings_to_loss();
                    return Ok(Some(rescued));
                }
                Ok(rescued) if attempt.base.is_exact() && rescued.findings.is_empty() => {
                    contradiction = Some(DataFinding::OtherRevision {
                        replayed: rescued.revision,
                        found: lowest,
                    });
                }
                Ok(_) => {}
                Err(error) if attempt.replay.is_some() => (self.failed)(attempt.base, &error),
                Err(error) => return Err(error),
            }

            // A directory that stays is deleted with the scratch directory.
            let _ = fs::remove_dir_all(directory);
        }

        Ok(None)
    }

    /// Returns the highest plausible revision of an attempt's result. Only a replay on the empty
    /// state has a limit: an exact base that leads to the same index can't reach more than its own
    /// revision, plus one for each request that it lacks.
    fn highest_revision(&self, attempt: Attempt<'_>) -> i64 {
        if attempt.base.file.is_some() {
            return i64::MAX;
        }
        let exact = self.bases.iter().filter(|base| base.is_exact() && base.end() == attempt.end());
        let limits =
            exact.map(|base| base.revision().saturating_add_unsigned(base.check.later as u64));
        limits.min().unwrap_or(i64::MAX)
    }

    /// Returns a finding if the first base has a higher index than the attempt leads to. Even a
    /// database without a readable key can show that the member went further.
    fn find_later_index(&self, attempt: Attempt<'_>) -> Option<DataFinding> {
        let given = self.bases.first()?.file.as_ref()?;
        let index = given.position.index;
        (index > attempt.end()).then(|| DataFinding::LaterFile {
            file: given.original.clone(),
            index,
            last: attempt.end(),
        })
    }

    /// Returns all attempts, the best attempt first.
    fn attempts(&self) -> Vec<Attempt<'a>> {
        let mut attempts = Vec::new();
        for base in self.bases {
            attempts.extend(self.with_replay(base));
            if base.has_keys() {
                attempts.push(Attempt { base, replay: None });
            }
        }

        attempts.sort_by_cached_key(|attempt| {
            let base = attempt.base;
            // Only the WAL has checksums, so the WAL is the better source as long as a complete
            // replay is quick.
            let is_quick_rebuild =
                base.file.is_none() && base.wal().is_some_and(LogReach::is_one_file);
            Reverse((attempt.end(), base.is_exact(), is_quick_rebuild, base.index()))
        });
        attempts
    }

    fn with_replay(&self, base: &'a Base) -> Option<Attempt<'a>> {
        Some(Attempt { base, replay: Some((base.wal()?, self.tools?)) })
    }

    async fn build(
        &self,
        attempt: Attempt<'a>,
        directory: &Path,
    ) -> Result<Rescued<'a>, RecoveryError> {
        let base = attempt.base;
        let database = directory.join("db");
        let unwritten = |cause| RecoveryError::Write { path: database.clone(), cause };
        let target = fs::create_dir(directory)
            .and_then(|()| create_private(&database))
            .map_err(unwritten)?;
        let alarms = if attempt.replay.is_some() { Alarms::Kept } else { Alarms::Cleared };
        let source = base.file.clone();

        // The write runs in its own thread, so that a signal can end the command and remove the
        // scratch directory.
        let writing = tokio::task::spawn_blocking(move || {
            match source.as_ref().and_then(|file| file.salvage.as_ref()) {
                Some(salvage) => salvage.write(&target, alarms),
                None => write_empty(&target).map(|()| Repairs::default()),
            }
        });

        let mut rescued = Rescued {
            base,
            database: database.clone(),
            revision: base.revision(),
            repairs: writing.await?.map_err(unwritten)?,
            replayed: 0,
            uncommitted: 0,
            loss: base.damage().0,
            findings: base.check.findings(attempt.replays()),
        };

        let Some((reach, tools)) = attempt.replay else { return Ok(rescued) };
        // `check_space` demands twice the size that it is given, and a replay needs one more copy.
        check_space(directory, database.metadata().map_err(unwritten)?.len() / 2)?;

        // etcd applies only what is committed, so each database's index is committed too.
        let committed = self.bases.iter().map(Base::index).fold(reach.committed, u64::max);
        let mut count = |index| {
            rescued.replayed += 1;
            rescued.uncommitted += usize::from(index > committed);
            (self.progress)(Progress::Log(RaftIndex(index), RaftIndex(reach.end())));
        };

        let scratch = ScratchDatabase::new(tools, directory, database.clone());
        let (_, revision) = replay(scratch, reach, &mut count).await?;
        let replayed = File::options().read(true).write(true).open(&database);
        replayed.and_then(|file| mark_as_salvaged(&file)).map_err(unwritten)?;
        Ok(Rescued { revision, ..rescued })
    }
}

impl Rescued<'_> {
    /// Whether requests were replayed on a damaged base, where their conditions can have had other
    /// results.
    pub(crate) fn may_diverge(&self) -> bool {
        self.replayed > 0 && !self.base.is_exact()
    }

    fn add_findings_to_loss(&mut self) {
        let mut exact_until = self.revision;
        if self.may_diverge() {
            exact_until = self.base.revision();
            self.loss.lose_end(exact_until + 1);
        }

        for finding in &self.findings {
            finding.add_to(&mut self.loss, exact_until);
        }
    }
}

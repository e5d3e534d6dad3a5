//! Checks a database against the rest of the member's directory: the WAL, the `.snap` files, other
//! databases and the alarms.

mod comparison;
mod puts;
mod reach;
mod records;
mod request;
mod snap;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use prost::Message as _;

pub(crate) use self::comparison::Agreement;
use self::comparison::TxnComparison;
pub(crate) use self::reach::LogReach;
use self::request::{LoggedRequest, RequestKind, changed_member};
use super::database::{self, DatabaseError};
use super::finding::{CorruptMember, DataFinding};
use super::search::snap_directory_of;
use super::snapshot::{Changes as _, SnapshotFile};
use super::wal::{self, WalError};
use crate::backup::request::RAISE;
use crate::base::member::MemberId;
use crate::base::pb::etcdserverpb::{AlarmMember, AlarmType};

/// The files around a database. A snapshot file has none.
#[derive(Debug, Default)]
pub(crate) struct MemberFiles {
    database: PathBuf,
    /// The directory that should have the WAL.
    pub(crate) wal: Option<PathBuf>,
    /// The other databases that etcd has written: received snapshots, and the copies of a
    /// defragmentation.
    pub(crate) databases: Vec<PathBuf>,
    /// The highest index that one of `databases` or a `.snap` file shows, with that file.
    latest: Option<(u64, PathBuf)>,
    /// Whether only the user's `--wal-dir` says that the WAL belongs to the database.
    is_wal_elsewhere: bool,
    /// The members in the `.snap` files. Only read if `is_wal_elsewhere` is set.
    members: Vec<u64>,
    findings: Vec<DataFinding>,
}

/// The result of checking one database against the [`MemberFiles`].
#[derive(Debug, Default)]
pub(crate) struct ConsistencyCheck {
    /// The database's consistent index: the last WAL entry that it contains.
    applied: u64,
    /// The part of the WAL that can be replayed on the database, if any.
    pub(crate) reach: Option<LogReach>,
    pub(crate) agreement: Agreement,
    /// Whether the database has nothing in common with the member's WAL, as after a person has
    /// replaced one of the two.
    pub(crate) has_two_histories: bool,
    /// Number of requests in the WAL that the database lacks.
    pub(crate) later: usize,
    /// The members with the alarm CORRUPT.
    corrupt: BTreeSet<u64>,
    /// The findings that a replay doesn't remove.
    findings: Vec<DataFinding>,
    latest: Option<(u64, PathBuf)>,
}

/// Whether the WAL is replayed on the database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Replay {
    Yes,
    No,
}

impl MemberFiles {
    /// Finds the files around a database, which need not exist. `wal` is what etcd got as
    /// `--wal-dir`.
    pub(crate) fn find(database: &Path, wal: Option<PathBuf>) -> Self {
        let mut found = Self {
            database: database.to_owned(),
            is_wal_elsewhere: wal.is_some(),
            wal,
            ..Self::default()
        };
        let Some(snap) = snap_directory_of(database) else { return found };

        let default_wal = snap.with_file_name("wal");
        let used_wal = found.wal.get_or_insert_with(|| default_wal.clone());
        found.is_wal_elsewhere = used_wal.canonicalize().ok() != default_wal.canonicalize().ok();
        if found.is_wal_elsewhere && wal::read_in(&default_wal).is_ok_and(|ids| ids.is_some()) {
            found.findings.push(DataFinding::SecondWal(default_wal));
        }

        let listed =
            fs::read_dir(&snap).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
        let files: BTreeSet<PathBuf> = listed.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                let why = format!("can't read {}: {error}", snap.display());
                found.findings.push(DataFinding::Unreadable(why));
            }
            BTreeSet::new()
        });

        for file in files.into_iter().filter(|file| file.file_name() != database.file_name()) {
            let name = file.file_name().unwrap_or_default().to_string_lossy();
            let mut index = snap::index_in_name(&name);
            if found.is_wal_elsewhere
                && file.extension().is_some_and(|extension| extension == "snap")
            {
                found.members.extend(snap::read_members(&file).unwrap_or_default());
            }

            if database::is_named_by_etcd(&name) {
                index = index.max(database::position(&file).ok().map(|position| position.index));
                found.databases.push(file.clone());
            }
            found.latest = found.latest.max(index.map(|index| (index, file)));
        }

        found
    }

    /// Whether the WAL consists of the one file that etcd creates at a member's first start.
    pub(crate) fn has_only_first_wal_file(&self) -> bool {
        let files = self.wal.as_deref().and_then(|directory| wal::files_in(directory).ok()?);
        matches!(files.as_deref(), Some([file]) if wal::first_index(file) == 0)
    }

    /// Examines a database or, without one, the empty state before the first entry.
    pub(crate) fn examine(
        &self,
        file: Option<&SnapshotFile>,
    ) -> Result<ConsistencyCheck, DatabaseError> {
        let alarms =
            file.iter().flat_map(|file| file.buckets.keys("alarm")).flat_map(AlarmMember::decode);
        let mut check = ConsistencyCheck {
            applied: file.map_or(0, |file| file.position.index),
            corrupt: alarms
                .filter(|alarm| alarm.alarm() == AlarmType::Corrupt)
                .map(|alarm| alarm.member_id)
                .collect(),
            findings: self.findings.clone(),
            latest: self.latest.clone(),
            ..ConsistencyCheck::default()
        };

        if let Some(directory) = &self.wal {
            match LogReach::read(directory, check.applied) {
                Ok(reach)
                    if reach.member.is_some_and(|member| self.is_missing_in_snap_files(member)) =>
                {
                    check.agreement = Agreement::Foreign;
                }
                Ok(reach) => check.add_wal_evidence(reach, file, self.is_wal_elsewhere)?,
                Err(WalError::NoFile(_)) => {
                    check.findings.push(DataFinding::NoWal(directory.clone()));
                }
                Err(error) => check.findings.push(DataFinding::Unreadable(error.to_string())),
            }
            if check.agreement == Agreement::Foreign {
                check.findings.push(DataFinding::ForeignWal(directory.clone()));
            }
        }

        // Only a database in `member/snap` surely belongs to the member that the WAL names. A
        // snapshot file may come from any member. An alarm with the id 0 names no member.
        let is_of_wal_member = file.is_none_or(|file| snap_directory_of(&file.original).is_some());
        let own = check.reach.as_ref().and_then(|reach| reach.member);
        for id in check.corrupt.iter().copied().map(MemberId) {
            let is_own =
                if is_of_wal_member && id.0 != 0 { own.map(|own| own == id) } else { None };
            let name = self.name_of(id, file);
            check.findings.push(DataFinding::Corrupt(CorruptMember { id, name, is_own }));
        }

        Ok(check)
    }

    fn is_missing_in_snap_files(&self, member: MemberId) -> bool {
        !self.members.is_empty() && !self.members.contains(&member.0)
    }

    /// Whether a directory is the member's `snap` directory or WAL directory.
    pub(crate) fn has_directory(&self, directory: &Path) -> bool {
        let own = [snap_directory_of(&self.database), self.wal.clone()];
        let Ok(directory) = directory.canonicalize() else { return false };
        own.iter().flatten().flat_map(|own| own.canonicalize()).any(|own| own == directory)
    }

    fn name_of(&self, member: MemberId, file: Option<&SnapshotFile>) -> Option<String> {
        #[derive(serde::Deserialize)]
        struct StoredMember {
            id: u64,
            name: String,
        }

        let members = database::members(file.map_or(&self.database, |file| &file.database)).ok()?;
        let mut members =
            members.iter().flat_map(|json| serde_json::from_slice::<StoredMember>(json));
        members.find(|listed| listed.id == member.0).map(|listed| listed.name)
    }
}

impl ConsistencyCheck {
    /// Compares the database with the WAL, and notes the agreement and the findings.
    fn add_wal_evidence(
        &mut self,
        reach: LogReach,
        file: Option<&SnapshotFile>,
        is_elsewhere: bool,
    ) -> Result<(), DatabaseError> {
        // etcd 3.4 stores no term, and that version's consistent index can lag behind the leases
        // and users.
        let stored_term = file.and_then(|file| file.buckets.number("term")).map(i64::unsigned_abs);
        let logged_term = reach.term_of(self.applied);
        // `stored_term` and `logged_term` are both the term of the database's last entry.
        let has_both_terms = stored_term.is_some() && logged_term.is_some();
        let is_comparable =
            has_both_terms && file.is_some_and(|file| file.loss().has_all_changes());

        let mut comparison = file.map(TxnComparison::begin).transpose()?;
        // The WAL's member, if the database has never heard of it. That suggests another cluster,
        // unless a later entry adds the member.
        let mut unknown_member =
            reach.member.filter(|member| file.is_some_and(|file| !knows_member(file, *member)));
        let mut corrupt = self.corrupt.clone();

        let mut later = 0;
        for entry in reach.entries() {
            let entry = match entry {
                Ok(entry) => entry,
                Err(error) => {
                    self.findings.push(DataFinding::Unreadable(error.to_string()));
                    return Ok(());
                }
            };

            let is_later = entry.index > self.applied;
            unknown_member.take_if(|member| is_later && changed_member(&entry) == Some(member.0));
            let Some(request) = LoggedRequest::from_entry(entry) else { continue };

            if let RequestKind::Alarm(alarm) = &request.kind
                && alarm.alarm == AlarmType::Corrupt as i32
            {
                if alarm.action == RAISE {
                    corrupt.insert(alarm.member_id);
                } else if is_later || !self.corrupt.contains(&alarm.member_id) {
                    // The alarm is disarmed. An entry that the database has already applied can't
                    // clear an alarm that the database still stores.
                    corrupt.remove(&alarm.member_id);
                }
            }

            later += usize::from(is_later);
            if let Some(comparison) = &mut comparison {
                comparison.relate(&request, !is_later);
                if !is_later {
                    comparison.expect(request);
                }
            }
        }

        // If the WAL lacks entries, one of those may have added the member.
        let has_all_entries = reach.highest <= reach.end();
        let has_unknown_member = unknown_member.is_some() && has_all_entries;
        let is_unrelated =
            is_elsewhere && comparison.as_ref().is_some_and(TxnComparison::is_unrelated);
        if has_unknown_member || is_unrelated || (has_both_terms && stored_term != logged_term) {
            self.agreement = Agreement::Foreign;
            return Ok(());
        }

        if is_comparable && let Some(comparison) = comparison {
            let is_unrelated = comparison.is_unrelated();
            self.agreement = comparison.finish()?;
            self.has_two_histories =
                is_unrelated && matches!(self.agreement, Agreement::Differs(_));
        }

        if let Agreement::Differs(content) = self.agreement {
            self.findings.push(DataFinding::LostWrite(content));
        }

        self.findings.extend(reach.findings());
        self.corrupt = corrupt;
        self.later = later;
        self.reach = Some(reach);
        Ok(())
    }

    /// Returns the index up to which the database has all requests, with or without a replay.
    pub(crate) fn end(&self, replay: Replay) -> u64 {
        match &self.reach {
            Some(reach) if replay == Replay::Yes || self.later == 0 => reach.end(),
            _ => self.applied,
        }
    }

    /// Returns the findings about the database, with or without a replay.
    pub(crate) fn findings(&self, replay: Replay) -> Vec<DataFinding> {
        let mut findings = self.findings.clone();
        if self.later > 0 && replay == Replay::No {
            findings.push(DataFinding::Unreplayed(self.later));
        }

        if let Some((index, file)) = self.latest.clone()
            && index > self.end(Replay::Yes)
            && !findings.contains(&DataFinding::NoStart)
        {
            findings.push(DataFinding::LaterFile { file, index, last: self.end(replay) });
        }
        findings
    }
}

/// Whether a member is or was in the database's cluster, or the database lists no members.
fn knows_member(file: &SnapshotFile, member: MemberId) -> bool {
    let key = format!("{:x}", member.0);
    let is_in = |bucket| file.buckets.get(bucket, key.as_bytes()).is_some();
    file.buckets.keys("members").next().is_none() || is_in("members") || is_in("members_removed")
}

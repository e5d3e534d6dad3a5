//! The promises. The judge knows what each cluster has backed up, and what a person has chosen. It
//! reads no note and no name: a directory is only the label by which a person picks a backup.

use std::collections::BTreeMap;

use super::cluster::{Cluster, Data};
use super::step::Who;
use crate::base::member::ClusterId;

/// What a person expects of a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// A default restore returns this data or refuses, and the data never expires.
    Owed,
    /// A person has replaced it in a way that leaves no proof, so a restore may ask about it.
    Dispensable,
    /// A person has chosen other data. A default restore neither returns it nor asks about it.
    GivenUp,
}

/// The newest data that one cluster has uploaded to one directory.
struct Backup {
    who: Who,
    etcd: u64,
    directory: ClusterId,
    data: Data,
    standing: Standing,
    /// The true time of the last upload, or of the last `backup keep`.
    changed_at: i64,
}

/// What a person has chosen for a new cluster. It counts once that cluster has a backup.
#[derive(Default)]
struct Succession {
    /// The restored directory and the time of the restore. Later uploads there aren't given up.
    restored: Option<(ClusterId, i64)>,
    /// The clusters whose place it takes, and what becomes of their backups.
    in_place: Vec<(Who, Standing)>,
}

#[derive(Default)]
pub(super) struct Judge {
    backups: Vec<Backup>,
    successions: BTreeMap<Who, Succession>,
    /// Whether a directory was deleted by hand since the last `backup keep`.
    is_damaged: bool,
    /// Whether a directory was ever deleted. Only a clock shows that its snapshots are older.
    has_lone_snapshots: bool,
    pub(super) has_seen_wrong_clock: bool,
}

impl Judge {
    pub(super) fn record_restore(&mut self, new: Who, directory: ClusterId, now: i64) {
        self.successions.entry(new).or_default().restored = Some((directory, now));
    }

    pub(super) fn record_replacement(&mut self, new: Who, former: Who, standing: Standing) {
        let mut in_place = self.successions.remove(&former).unwrap_or_default().in_place;
        if standing == Standing::Dispensable {
            for (_, earlier) in &mut in_place {
                *earlier = standing;
            }
        }
        in_place.push((former, standing));
        self.successions.entry(new).or_default().in_place = in_place;
    }

    /// Whether a cluster's replacement has no backup yet.
    pub(super) fn is_being_replaced(&self, who: Who) -> bool {
        self.successions.values().flat_map(|it| &it.in_place).any(|(former, _)| *former == who)
    }

    pub(super) fn record_upload(&mut self, cluster: &Cluster, directory: ClusterId, now: i64) {
        let Cluster { who, etcd, .. } = *cluster;
        let Succession { restored, in_place } = self.successions.remove(&who).unwrap_or_default();

        // Data that was given up, and is uploaded again with an earlier time, adds nothing.
        let own = |backup: &mut Backup| (backup.who, backup.directory) == (who, directory);
        let before = self.backups.extract_if(.., own).last();
        let is_repeated = self.has_seen_wrong_clock
            && before.is_some_and(|it| it.standing != Standing::Owed && it.data == cluster.data);

        for backup in &mut self.backups {
            let is_original = etcd != 0 && backup.etcd != 0 && backup.etcd != etcd;
            let is_source = restored.is_some_and(|(directory, restored_at)| {
                backup.directory == directory && backup.changed_at < restored_at
            });
            let replaced = in_place.iter().find(|(former, _)| *former == backup.who);

            backup.standing = match (backup.standing, replaced) {
                _ if is_source && !is_original => Standing::GivenUp,
                (Standing::Owed, Some((_, standing))) => *standing,
                (Standing::Owed, None) if backup.who == who => Standing::Dispensable,
                (standing, _) => standing,
            };
        }

        let data = cluster.data.clone();
        let standing = if is_repeated { Standing::Dispensable } else { Standing::Owed };
        self.backups.push(Backup { who, etcd, directory, data, standing, changed_at: now });
    }

    pub(super) fn record_keep(&mut self, directory: ClusterId, now: i64) {
        self.is_damaged = false;
        self.backups.iter_mut().for_each(|backup| backup.standing = Standing::GivenUp);
        if let Some(kept) = self.backups.iter_mut().rfind(|backup| backup.directory == directory) {
            kept.standing = Standing::Owed;
            kept.changed_at = now;
        }
    }

    /// Gives a directory's data up. Its last snapshot stays in the store, and shows that earlier
    /// backups are outdated, unless a clock was wrong.
    pub(super) fn record_deletion(&mut self, directory: ClusterId, last_snapshot_at: i64) {
        self.is_damaged = true;
        self.has_lone_snapshots = true;
        self.backups.retain(|backup| backup.directory != directory);
        for backup in self.backups.iter_mut().filter(|it| it.standing == Standing::GivenUp) {
            if self.has_seen_wrong_clock || backup.changed_at > last_snapshot_at {
                backup.standing = Standing::Dispensable;
            }
        }
    }

    /// Returns the backups that must stay recoverable.
    pub(super) fn owed(&self) -> impl Iterator<Item = (Who, ClusterId, &Data)> {
        let owed = self.backups.iter().filter(|backup| backup.standing == Standing::Owed);
        owed.map(|backup| (backup.who, backup.directory, &backup.data))
    }

    /// Judges data that was restored although no person has chosen it. `is_described` is false for
    /// a snapshot of a deleted directory.
    pub(super) fn check_data(&self, data: &Data, is_described: bool) -> Result<(), String> {
        if let Some((who, ..)) = self.owed().find(|(.., owed)| *owed != data) {
            return Err(format!("wrong data: a restore returns other data than {who}'s"));
        }

        let mut wanted = self.backups.iter().filter(|it| it.standing != Standing::GivenUp);
        if is_described && !wanted.any(|backup| backup.data == *data) {
            return Err("wrong data: a restore returns data that was given up".to_owned());
        }
        Ok(())
    }

    /// Checks why a default restore is refused.
    pub(super) fn check_blocker(&self, blocker: &str) -> Result<(), String> {
        let wanted = self.backups.iter().filter(|it| it.standing != Standing::GivenUp);
        let may_ask = self.is_damaged || (self.has_lone_snapshots && self.has_seen_wrong_clock);
        match wanted.collect::<Vec<_>>()[..] {
            [only] if only.standing == Standing::Owed && !may_ask => {
                Err(format!("needless refusal: only {}'s data is wanted, but {blocker}", only.who))
            }
            _ => Ok(()),
        }
    }
}

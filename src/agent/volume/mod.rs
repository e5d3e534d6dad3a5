//! A member's volume: etcd's data directory, and the agent's record next to that directory.

pub(crate) mod access;
mod claim;
mod outvoted;
pub(crate) mod record;
pub(crate) mod succession;
pub(crate) mod v2_store;

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crate::backup::data_dir::{database, wal};
use crate::base::member::{BootstrapPermit, Identity, MemberId, format};
use crate::base::text::sha256;

use crate::agent::decide::facts::Data;
use crate::agent::decide::observations::StoredCluster;
use crate::etcd::Release;
use access::Denied;
use record::{RecordFile, sync_parent};

/// Name of etcd's data directory, the same as with etcd-druid.
const DATA_DIRECTORY: &str = "new.etcd";
/// Beginning of the names of directories in which a backup is recovered.
const RECOVERY_PREFIX: &str = "recovery";

/// A member's volume.
#[derive(Clone, Debug)]
pub(crate) struct Volume {
    root: PathBuf,
}

impl Volume {
    /// Refers to the volume that is mounted at `root`.
    pub(crate) fn new(root: &Path) -> Self {
        Self { root: root.to_owned() }
    }

    /// Returns the volume's mount point.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Returns etcd's data directory.
    pub(crate) fn data(&self) -> PathBuf {
        self.root.join(DATA_DIRECTORY)
    }

    /// Whether etcd's database can be read, and records the removal of a member.
    pub(crate) fn has_removed(&self, member: MemberId) -> bool {
        database::has_removed(&self.database(), member.0).unwrap_or(false)
    }

    /// Reads what the database says about its cluster.
    pub(crate) fn stored_cluster(&self) -> StoredCluster {
        let members = database::members(&self.database()).unwrap_or_default();
        let members = members.iter().filter_map(|json| serde_json::from_slice(json).ok()).collect();
        StoredCluster { members, version: self.cluster_version() }
    }

    /// Returns the version that the cluster had agreed on when the database was last written.
    pub(crate) fn cluster_version(&self) -> Option<Release> {
        let version: Release = database::cluster_version(&self.database()).ok()??.parse().ok()?;
        // etcd stores a placeholder version until the members have agreed on one.
        (version > Release::UNDECIDED).then_some(version)
    }

    /// Returns the file of etcd's database.
    pub(crate) fn database(&self) -> PathBuf {
        self.data().join("member/snap/db")
    }

    /// Returns the record next to the data directory.
    pub(crate) fn record(&self) -> RecordFile {
        RecordFile::in_volume(&self.root)
    }

    /// Locks the volume against other agents, until the returned file is closed. The kernel
    /// releases the lock however the process ends.
    pub(crate) fn lock(&self) -> Result<File, TryLockError> {
        let root = File::open(&self.root).map_err(TryLockError::Error)?;
        root.try_lock()?;
        Ok(root)
    }

    /// Returns how far the WAL goes, or `None` if the WAL is missing or unreadable.
    pub(crate) fn log_end(&self) -> Option<wal::End> {
        wal::end(&self.data()).unwrap_or_else(|error| {
            tracing::warn!(%error, "can't tell how far the log goes");
            None
        })
    }

    /// Returns what is in etcd's data directory.
    pub(crate) fn observe(&self) -> Data {
        match wal::read(&self.data()) {
            Ok(Some((member, cluster))) => Data::Log(Identity::new(member, cluster)),
            Ok(None) => self.without_log(),
            Err(error) => Data::Unreadable(error.to_string()),
        }
    }

    fn without_log(&self) -> Data {
        let path = self.data();
        match fs::read_dir(&path).and_then(|mut entries| entries.next().transpose()) {
            // Files without a WAL, as during etcd's first start or after an interrupted one.
            Ok(Some(_)) => Data::WithoutLog,
            Ok(None) => Data::None,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Data::None,
            Err(error) => Data::Unreadable(format!("can't read {}: {error}", path.display())),
        }
    }

    /// Returns the first path that can't be read and written, or `None`.
    pub(crate) fn denied(&self) -> Option<Denied> {
        access::denied(&self.root, &self.data())
    }

    /// Returns the size of all received snapshots, in bytes. A snapshot that is being received
    /// counts too, so that the number shows progress.
    pub(crate) fn received(&self) -> u64 {
        self.snapshots().filter_map(|entry| entry.metadata().ok()).map(|found| found.len()).sum()
    }

    /// Lists the files into which etcd receives snapshots. etcd renames each file once the snapshot
    /// is complete.
    pub(crate) fn partial_snapshots(&self) -> Vec<PathBuf> {
        let partial =
            self.snapshots().filter(|entry| entry.file_name().to_string_lossy().starts_with("tmp"));
        partial.map(|entry| entry.path()).collect()
    }

    /// Returns the newest Raft snapshot. The file names sort in the order of the WAL's entries.
    pub(crate) fn newest_snapshot(&self) -> Option<PathBuf> {
        let paths = self.snapshots().map(|entry| entry.path());
        paths.filter(|path| path.extension().is_some_and(|extension| extension == "snap")).max()
    }

    fn snapshots(&self) -> impl Iterator<Item = fs::DirEntry> {
        fs::read_dir(self.data().join("member/snap")).into_iter().flatten().flatten()
    }

    /// Returns the directory to which a member moves its data before it joins again.
    fn aside(&self) -> PathBuf {
        self.root.join(format!("{DATA_DIRECTORY}.aside"))
    }

    /// Returns the size of the data that was set aside, in bytes.
    pub(crate) fn aside_bytes(&self) -> u64 {
        let folders =
            ["member/snap", "member/wal"].map(|folder| fs::read_dir(self.aside().join(folder)));
        let files = folders.into_iter().flatten().flatten().flatten();
        // Count the allocated blocks of 512 bytes, and not the length: a WAL file may be sparse.
        files
            .filter_map(|file| file.metadata().ok())
            .map(|file| file.blocks().saturating_mul(512))
            .sum()
    }

    /// Renames the data directory, replacing an older copy, so that copies never fill up the
    /// volume.
    pub(crate) fn set_aside(&self) -> io::Result<()> {
        let data = self.data();
        let aside = self.aside();
        match fs::remove_dir_all(&aside) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => fs::rename(&data, &aside)?,
        }
        sync_parent(&data)
    }

    /// Returns an empty directory for the files of a recovery. What an earlier recovery has left
    /// there is deleted.
    pub(crate) fn scratch(&self) -> io::Result<PathBuf> {
        self.end_recovery()?;
        let path = self.root.join(RECOVERY_PREFIX);
        fs::create_dir(&path)?;
        Ok(path)
    }

    /// Returns the directory for the backup that a bootstrap permit tells the member to restore.
    /// The name has the permit's hash, so that data for another permit is never used.
    pub(crate) fn recovered(&self, permit: &BootstrapPermit) -> PathBuf {
        self.root.join(format!("{RECOVERY_PREFIX}-{}", sha256(format::encode(permit).as_bytes())))
    }

    /// Turns a recovered data directory into the member's.
    pub(crate) fn adopt(&self, recovered: &Path) -> io::Result<()> {
        self.complete(recovered, &self.data())?;
        self.end_recovery()
    }

    /// Renames a directory, after syncing the directory's content to the disk.
    pub(crate) fn complete(&self, directory: &Path, name: &Path) -> io::Result<()> {
        #[cfg(target_os = "linux")]
        rustix::fs::syncfs(File::open(&self.root)?)?;
        #[cfg(not(target_os = "linux"))]
        rustix::fs::sync();
        fs::rename(directory, name)?;
        sync_parent(name)
    }

    /// Deletes everything that recoveries have left.
    pub(crate) fn end_recovery(&self) -> io::Result<()> {
        for entry in fs::read_dir(&self.root)? {
            let entry = entry?;
            if entry.file_name().to_str().is_some_and(|name| name.starts_with(RECOVERY_PREFIX)) {
                fs::remove_dir_all(entry.path())?;
            }
        }
        Ok(())
    }

    /// Returns the number of bytes that can still be written.
    pub(crate) fn free(&self) -> io::Result<u64> {
        let statistics = rustix::fs::statvfs(&self.root)?;
        Ok(statistics.f_bavail.saturating_mul(statistics.f_frsize))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_and_incomplete_data_are_distinguished() {
        let root = tempfile::tempdir().unwrap();
        let volume = Volume::new(root.path());
        assert_eq!(volume.observe(), Data::None);

        fs::create_dir_all(volume.data()).unwrap();
        assert_eq!(volume.observe(), Data::None);
        fs::create_dir_all(volume.data().join("member/snap")).unwrap();
        assert_eq!(volume.observe(), Data::WithoutLog);

        fs::create_dir_all(volume.data().join("member/wal")).unwrap();
        assert!(matches!(volume.observe(), Data::Unreadable(_)));
    }

    #[test]
    fn set_aside_keeps_only_the_last_copy() {
        let root = tempfile::tempdir().unwrap();
        let volume = Volume::new(root.path());
        for life in ["first", "second"] {
            fs::create_dir_all(volume.data().join("member")).unwrap();
            fs::write(volume.data().join("member/life"), life).unwrap();
            volume.set_aside().unwrap();
            assert_eq!(volume.observe(), Data::None);
        }

        let kept = fs::read_to_string(root.path().join("new.etcd.aside/member/life")).unwrap();
        assert_eq!((kept.as_str(), fs::read_dir(root.path()).unwrap().count()), ("second", 1));
        assert!(volume.free().unwrap() > 0);
    }

    #[test]
    fn lock_excludes_a_second_agent() {
        let root = tempfile::tempdir().unwrap();
        let volume = Volume::new(root.path());
        let held = volume.lock().unwrap();
        assert!(matches!(volume.lock(), Err(TryLockError::WouldBlock)));

        drop(held);
        volume.lock().unwrap();
        assert_eq!(fs::read_dir(root.path()).unwrap().count(), 0, "an empty volume stays one");
    }

    #[test]
    fn received_counts_incomplete_snapshots() {
        let root = tempfile::tempdir().unwrap();
        let volume = Volume::new(root.path());
        assert_eq!(volume.received(), 0);

        let snapshots = volume.data().join("member/snap");
        fs::create_dir_all(&snapshots).unwrap();
        fs::write(snapshots.join("tmp123"), "half").unwrap();
        fs::write(snapshots.join("db"), "db").unwrap();

        assert_eq!(volume.received(), 6);
        assert_eq!(volume.newest_snapshot(), None);
        let named =
            ["0000000000000002-0000000000000021.snap", "0000000000000002-0000000000000011.snap"]
                .map(|name| snapshots.join(name));
        for path in &named {
            fs::write(path, "").unwrap();
        }
        assert_eq!(volume.newest_snapshot().as_ref(), Some(&named[0]));
    }
}

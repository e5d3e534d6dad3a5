//! Reads and writes the *record*, the agent's JSON file next to etcd's data directory. It says
//! which member has run on the volume, so that a volume that has lost its data isn't taken for a
//! new one.
//!
//! If there is a WAL, the WAL says which member the data belongs to, so a missing or truncated
//! record loses no data. A record that a later release has written in a newer format is never
//! overwritten or deleted.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

pub use crate::agent::decide::record::{MembershipState, Record, RecordState};
use crate::base::member::format::{check_version, decode, encode};

/// Name of the record, in a volume and in the directory of each former cluster.
const RECORD: &str = "etcd-warden.json";

/// The file with a volume's record, next to the data directory.
#[derive(Clone, Debug)]
pub struct RecordFile {
    path: PathBuf,
}

impl RecordFile {
    /// Returns the record's file in a volume.
    pub fn in_volume(volume: &Path) -> Self {
        Self { path: volume.join(RECORD) }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Reads the record.
    pub fn read(&self) -> RecordState {
        let unreadable =
            |error: String| RecordState::Unreadable(format!("{}: {error}", self.path.display()));
        match fs::read(&self.path) {
            Ok(bytes) => match decode(&String::from_utf8_lossy(&bytes)) {
                Ok(record) => RecordState::Record(Box::new(record)),
                Err(error) => unreadable(error),
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => RecordState::None,
            Err(error) => unreadable(error.to_string()),
        }
    }

    /// Fails if a later release has written the record in a later format.
    pub(crate) fn check_format(&self) -> io::Result<()> {
        let text = fs::read_to_string(&self.path).unwrap_or_default();
        check_version(&text)
            .map_err(|why| io::Error::other(format!("{}: {why}", self.path.display())))
    }

    /// Writes the record. After a power failure, either the old or the new record is there, and
    /// complete.
    pub(crate) fn write(&self, record: &Record) -> io::Result<()> {
        self.check_format()?;
        self.move_directory_away()?;
        replace_file(&self.path, &encode(record))
    }

    /// Renames a directory that has the record's name, since a file can't replace a directory.
    fn move_directory_away(&self) -> io::Result<()> {
        if !self.path.is_dir() {
            return Ok(());
        }
        let mut names =
            (0..).map(|number| self.path.with_extension(format!("json.directory-{number}")));
        let Some(free) = names.find(|path| !path.exists()) else { return Ok(()) };
        fs::rename(&self.path, free)
    }

    /// Deletes the record, if there is one.
    pub(crate) fn forget(&self) -> io::Result<()> {
        self.check_format()?;
        match fs::remove_file(&self.path) {
            Ok(()) => sync_parent(&self.path),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        }
    }
}

/// Writes a JSON file, so that a power failure leaves either the old or the new file.
pub(super) fn replace_file(path: &Path, text: &str) -> io::Result<()> {
    let new = path.with_extension("json.new");
    let mut file = File::create(&new)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(&new, path)?;
    sync_parent(path)
}

/// Makes a rename or a removal survive a power failure.
pub(crate) fn sync_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::record;
    use crate::base::member::{ClusterId, MemberId};

    #[test]
    fn record_is_read_as_written_until_it_is_forgotten() {
        let volume = tempfile::tempdir().unwrap();
        let file = RecordFile::in_volume(volume.path());
        assert_eq!(file.read(), RecordState::None);

        let written = record(MembershipState::Running { id: MemberId(7), cluster: ClusterId(9) });
        file.write(&written).unwrap();
        assert_eq!(file.read(), RecordState::Record(Box::new(written)));

        file.forget().unwrap();
        file.forget().unwrap();
        assert_eq!(file.read(), RecordState::None);
    }

    #[test]
    fn unreadable_record_is_named_and_can_be_replaced() {
        let written = record(MembershipState::Running { id: MemberId(7), cluster: ClusterId(9) });
        for content in [None, Some(""), Some("{\"etcd\":"), Some("\0\0\0")] {
            let volume = tempfile::tempdir().unwrap();
            let path = volume.path().join("etcd-warden.json");
            match content {
                Some(content) => fs::write(&path, content).unwrap(),
                None => fs::create_dir_all(path.join("lost+found")).unwrap(),
            }

            let file = RecordFile::in_volume(volume.path());
            let RecordState::Unreadable(error) = file.read() else { panic!("{content:?}") };
            assert!(error.contains("etcd-warden.json"), "{error}");

            file.write(&written).unwrap();
            assert_eq!(file.read(), RecordState::Record(Box::new(written.clone())), "{content:?}");
        }
    }

    #[test]
    fn record_of_a_later_format_is_never_changed() {
        let volume = tempfile::tempdir().unwrap();
        let (path, file) =
            (volume.path().join("etcd-warden.json"), RecordFile::in_volume(volume.path()));
        fs::write(&path, "{\"format\":2}").unwrap();
        let written = file.write(&record(MembershipState::Asked { cluster: ClusterId(9) }));
        assert!(written.unwrap_err().to_string().contains("use a later release"));
        assert!(file.forget().is_err());
        assert_eq!(fs::read_to_string(path).unwrap(), "{\"format\":2}");
    }

    #[test]
    fn unknown_configuration_format_loses_only_the_cache() {
        let volume = tempfile::tempdir().unwrap();
        let written = record(MembershipState::Running { id: MemberId(7), cluster: ClusterId(9) });
        let mut text: serde_json::Value = serde_json::from_str(&encode(&written)).unwrap();
        text["config"]["etcd"] = serde_json::json!({"renamed": true});
        text["more"] = 1.into();
        fs::write(volume.path().join("etcd-warden.json"), text.to_string()).unwrap();
        let read = RecordFile::in_volume(volume.path()).read();
        assert_eq!(read, RecordState::Record(Box::new(Record { config: None, ..written })));
    }
}

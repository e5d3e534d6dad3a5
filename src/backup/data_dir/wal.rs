//! Reads etcd's write-ahead log (WAL) as etcd's own decoder does. The first records name the
//! member.
//!
//! A WAL file begins with a checksum record and the metadata: member id and cluster id. Each file
//! repeats the metadata, so the oldest file that still exists is enough.

use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use crc_fast::{CrcAlgorithm, Digest};
use prost::Message;

use crate::base::member::{ClusterId, LastEntry, MemberId};

use crate::base::pb::walpb::{Entry, HardState, Metadata, Record, Snapshot};

/// Directory of the WAL in etcd's data directory.
const DIRECTORY: &str = "member/wal";

/// Maximum length of the first two records, in bytes. Those records only hold a checksum and two
/// ids.
const HEADER_RECORD_MAX: u64 = 1024;

/// Maximum length of a record, in bytes. etcd accepts requests of 1.5 MiB, by default.
pub(crate) const ENTRY_MAX: u64 = 1 << 30;

pub(super) const METADATA: i64 = 1;
/// Type of a record with an entry.
pub(crate) const ENTRY: i64 = 2;
/// Type of a record with Raft's hard state: term, vote and commit index.
pub(crate) const STATE: i64 = 3;
/// Type of the first record of a file: the checksum of the previous file.
pub(crate) const CHECKSUM: i64 = 4;
/// Type of a record with the position of a snapshot.
pub(crate) const SNAPSHOT: i64 = 5;

/// The last index and the commit index of a WAL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct End {
    /// Index of the last entry. Entries after the committed one may be overwritten, so that this
    /// number can decrease.
    pub last: u64,
    /// Index of the last entry that is known to be committed. This number never decreases.
    pub committed: u64,
}

/// Why a WAL can't be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WalError {
    #[error("can't read {path}: {cause}", path = .path.display())]
    Unreadable { path: PathBuf, cause: io::Error },
    #[error("{} has no log file", .0.display())]
    NoFile(PathBuf),
    /// A file doesn't begin as a WAL file does.
    #[error("{path} is no log of etcd's: {error}", path = .path.display())]
    Damaged { path: PathBuf, error: &'static str },
}

/// Returns the member and the cluster that the WAL in a data directory belongs to, or `None` if
/// there is no WAL.
pub(crate) fn read(data: &Path) -> Result<Option<(MemberId, ClusterId)>, WalError> {
    read_in(&directory(data))
}

/// Returns etcd's default WAL directory, which `--wal-dir` overrides.
pub(crate) fn directory(data: &Path) -> PathBuf {
    data.join(DIRECTORY)
}

/// Returns the member and the cluster of the WAL files in a directory, or `None` if there is no
/// such directory.
pub(crate) fn read_in(directory: &Path) -> Result<Option<(MemberId, ClusterId)>, WalError> {
    let Some(files) = files_in(directory)? else { return Ok(None) };
    let Some(file) = files.into_iter().next() else {
        return Err(WalError::NoFile(directory.to_owned()));
    };
    read_ids(open(&file)?).map(Some).map_err(|error| WalError::Damaged { path: file, error })
}

/// Returns the end of the WAL in a data directory, from the newest file, or `None` if there is no
/// WAL.
pub(crate) fn end(data: &Path) -> Result<Option<End>, WalError> {
    let Some(file) = files(data)?.unwrap_or_default().pop() else { return Ok(None) };
    let opened = open(&file)?;

    // The agent reports this end, so the WAL must not be shorter after a power failure.
    opened.sync_data().map_err(|cause| WalError::Unreadable { path: file.clone(), cause })?;
    let mut end = End { last: first_index(&file).saturating_sub(1), committed: 0 };
    let mut reader = BufReader::new(opened);

    // A file ends in zeros, or in a record that was being written.
    while let Ok(record) = record(&mut reader, ENTRY_MAX) {
        let data = record.data.as_slice();
        match record.r#type {
            // An entry replaces the one with the same index, and all entries after that.
            ENTRY if let Ok(entry) = Entry::decode(data) => end.last = entry.index,
            STATE if let Ok(state) = HardState::decode(data) => end.committed = state.commit,
            // A received snapshot replaces entries that never were in this WAL.
            SNAPSHOT if let Ok(snapshot) = Snapshot::decode(data) => {
                end.last = end.last.max(snapshot.index);
            }
            _ => {}
        }
    }

    Ok(Some(end))
}

/// Returns the last entry of the WAL in a data directory, or `None` if there is no entry.
pub(crate) fn last_entry(data: &Path) -> Result<Option<LastEntry>, WalError> {
    for file in files(data)?.unwrap_or_default().iter().rev() {
        let mut reader = BufReader::new(open(file)?);
        let mut last = None;
        while let Ok(record) = record(&mut reader, ENTRY_MAX) {
            let data = record.data.as_slice();
            match record.r#type {
                ENTRY if let Ok(Entry { term, index, .. }) = Entry::decode(data) => {
                    last = Some(LastEntry { term, index });
                }
                // A snapshot from the leader stands for entries that the WAL lacks, so it can be
                // the end. The member's own snapshots never win: they are before this file's first
                // index, or not after an entry that was read.
                SNAPSHOT
                    if let Ok(Snapshot { term, index }) = Snapshot::decode(data)
                        && index >= first_index(file) =>
                {
                    last = last.max(Some(LastEntry { term, index }));
                }
                _ => {}
            }
        }

        if last.is_some() {
            return Ok(last);
        }
    }
    Ok(None)
}

/// Returns the index of the first entry that a WAL file can hold, from the file's name.
pub(crate) fn first_index(file: &Path) -> u64 {
    parse_name(file).unwrap_or_default()
}

pub(crate) fn open(file: &Path) -> Result<File, WalError> {
    File::open(file).map_err(|cause| WalError::Unreadable { path: file.to_owned(), cause })
}

/// Returns the WAL files of a data directory, the oldest first, or `None` if there is no WAL.
pub(crate) fn files(data: &Path) -> Result<Option<Vec<PathBuf>>, WalError> {
    files_in(&directory(data))
}

/// Returns the WAL files in a directory, the oldest first, or `None` if there is no such directory.
pub(crate) fn files_in(directory: &Path) -> Result<Option<Vec<PathBuf>>, WalError> {
    let unreadable = |cause| WalError::Unreadable { path: directory.to_owned(), cause };
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(unreadable(error)),
    };

    let mut files = Vec::new();
    for entry in entries {
        let path = entry.map_err(unreadable)?.path();
        if parse_name(&path).is_some() {
            files.push(path);
        }
    }

    files.sort();
    Ok(Some(files))
}

/// Returns the index in the name `<sequence>-<index>.wal`, which has 16 hexadecimal digits each.
fn parse_name(file: &Path) -> Option<u64> {
    let (sequence, index) = file.file_name()?.to_str()?.strip_suffix(".wal")?.split_once('-')?;
    let is_number =
        |text: &str| text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_number(sequence) && is_number(index) { u64::from_str_radix(index, 16).ok() } else { None }
}

fn read_ids(mut file: impl Read) -> Result<(MemberId, ClusterId), &'static str> {
    let first = record(&mut file, HEADER_RECORD_MAX)?;
    if first.r#type != CHECKSUM {
        return Err("it doesn't begin with a checksum");
    }

    let second = record(&mut file, HEADER_RECORD_MAX)?;
    if second.r#type != METADATA {
        return Err("its second record is not the metadata");
    }
    if second.crc != checksum(first.crc, &second.data) {
        return Err("the checksum of its metadata is wrong");
    }

    let Metadata { node_id, cluster_id } =
        Metadata::decode(second.data.as_slice()).map_err(|_| "its metadata is damaged")?;
    if node_id == 0 || cluster_id == 0 {
        return Err("its metadata has no ids");
    }
    Ok((MemberId(node_id), ClusterId(cluster_id)))
}

/// Reads one record. The record's frame has the length in the lower 56 bits. The uppermost bit says
/// whether the record is padded, and the three bits above the length by how many bytes. After the
/// last record, a file has zeros.
pub(crate) fn record(file: &mut impl Read, longest: u64) -> Result<Record, &'static str> {
    const CUT_OFF: &str = "it is cut off";

    let mut frame = [0; 8];
    file.read_exact(&mut frame).map_err(|_| CUT_OFF)?;
    let frame = u64::from_le_bytes(frame);
    let length = frame & ((1 << 56) - 1);
    let padding = if frame >> 63 == 1 { (frame >> 56) & 0b111 } else { 0 };

    if length == 0 || length > longest {
        return Err("a record has an impossible length");
    }

    // Reserve 1 MiB at most, since a damaged length may be huge.
    let mut bytes =
        Vec::with_capacity(usize::try_from((length + padding).min(1 << 20)).unwrap_or_default());
    file.take(length + padding).read_to_end(&mut bytes).map_err(|_| CUT_OFF)?;
    if bytes.len() as u64 != length + padding {
        return Err(CUT_OFF);
    }

    let content = usize::try_from(length).ok().and_then(|length| bytes.get(..length));
    Record::decode(content.ok_or(CUT_OFF)?).map_err(|_| "a record is damaged")
}

/// Returns a record with frame and padding, as in a WAL file.
#[cfg(test)]
pub(crate) fn framed(record: &Record) -> Vec<u8> {
    let mut content = record.encode_to_vec();
    let length = content.len() as u64;
    let padding = (8 - length % 8) % 8;
    let mark = if padding == 0 { 0 } else { (0x80 | padding) << 56 };
    content.resize(content.len().next_multiple_of(8), 0);
    [(length | mark).to_le_bytes().as_slice(), &content].concat()
}

/// Continues the CRC-32C `before`.
pub(crate) fn checksum(before: u32, data: &[u8]) -> u32 {
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, u64::from(!before));
    digest.update(data);
    let [a, b, c, d, ..] = digest.finalize().to_le_bytes();
    u32::from_le_bytes([a, b, c, d])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(before: u32, metadata: &Metadata) -> Vec<u8> {
        let data = metadata.encode_to_vec();
        let crc = checksum(before, &data);
        let mut bytes = framed(&Record { r#type: CHECKSUM, crc: before, data: Vec::new() });
        bytes.extend(framed(&Record { r#type: METADATA, crc, data }));
        bytes.extend([0; 64]);
        bytes
    }

    const IDS: Metadata = Metadata { node_id: 0x9a44_a9dd_aae3_0810, cluster_id: 7 };

    /// Returns a data directory with these files in its WAL directory.
    fn data_with(files: &[(&str, &[u8])]) -> tempfile::TempDir {
        let data = tempfile::tempdir().unwrap();
        let wal = directory(data.path());
        fs::create_dir_all(&wal).unwrap();
        for (name, bytes) in files {
            fs::write(wal.join(name), bytes).unwrap();
        }
        data
    }

    #[test]
    fn checksum_is_crc_32c() {
        assert_eq!(checksum(0, b"123456789"), 0xe306_9283);
        assert_eq!(checksum(checksum(0, b"1234"), b"56789"), 0xe306_9283);
    }

    #[test]
    fn member_is_read_from_the_oldest_file() {
        let other = Metadata { node_id: 1, cluster_id: 1 };
        let (old, new) = (log(5, &IDS), log(0, &other));
        let data = data_with(&[
            ("0000000000000003-0000000000000021.wal", &new),
            ("0000000000000002-0000000000000011.wal", &old),
            ("0.tmp", b"being made"),
        ]);
        assert_eq!(read(data.path()).unwrap(), Some((MemberId(IDS.node_id), ClusterId(7))));
    }

    #[test]
    fn end_is_read_from_the_newest_file() {
        let record = |r#type, data| Record { r#type, crc: 0, data };
        let entry = |index| {
            record(ENTRY, Entry { r#type: 0, term: 2, index, data: vec![7; 9] }.encode_to_vec())
        };
        let state = |commit| record(STATE, HardState { term: 2, vote: 1, commit }.encode_to_vec());
        let snapshot = |index| record(SNAPSHOT, Snapshot { index, term: 2 }.encode_to_vec());
        assert_eq!(end(data_with(&[]).path()).unwrap(), None);

        for (records, last, committed) in [
            (&[][..], 16, 0),
            (&[state(15)], 16, 15),
            (&[entry(17), entry(18), state(17), entry(18), entry(19), state(18)], 19, 18),
            // One entry replaces two that were never committed.
            (&[entry(17), entry(18), state(16), entry(17), state(17)], 17, 17),
            (&[snapshot(900), state(900)], 900, 900),
            (&[entry(17), snapshot(12)], 17, 0),
        ] {
            let old: Vec<u8> = [entry(1), state(1)].iter().flat_map(framed).collect();
            let new: Vec<u8> = records.iter().flat_map(framed).chain([0; 64]).collect();
            let data = data_with(&[
                ("0000000000000000-0000000000000000.wal", &old),
                ("0000000000000001-0000000000000011.wal", &new),
            ]);
            assert_eq!(end(data.path()).unwrap(), Some(End { last, committed }), "{records:?}");
        }
    }

    #[test]
    fn missing_log_is_none_and_empty_directory_an_error() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(read(directory.path()).unwrap(), None);
        assert!(matches!(read(data_with(&[("0.tmp", b"")]).path()), Err(WalError::NoFile(_))));
    }

    #[test]
    fn damaged_metadata_is_an_error() {
        let whole = log(0, &IDS);
        let length = whole.len() - 64;
        for at in 0..length {
            let mut bytes = whole.clone();
            bytes[at] ^= 0x11;
            if let Ok(ids) = read_ids(bytes.as_slice()) {
                // The changed byte was padding.
                assert_eq!(ids, (MemberId(IDS.node_id), ClusterId(7)), "byte {at}");
            }
        }

        for cut in 0..length - 8 {
            assert!(read_ids(&whole[..cut]).is_err(), "cut at {cut}");
        }
        assert!(read_ids([0_u8; 64].as_slice()).is_err());
    }
}

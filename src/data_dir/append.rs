//! Appends entries to the log of a member that doesn't run. Only other crates use this.
#![deprecated = "use `etcd-warden backup recover` instead"]

use std::fs::OpenOptions;
use std::io::{self, BufReader, BufWriter, Seek as _, SeekFrom, Write as _};
use std::path::Path;

use prost::Message as _;

use super::wal::{self, ENTRY, ENTRY_MAX, STATE, WalError};
use crate::pb::walpb::{Entry, HardState, Record};

/// What the end of a log says.
struct End {
    offset: u64,
    checksum: u32,
    last: u64,
    state: HardState,
}

/// Appends requests as committed entries, in the term that the log ends with. Returns the index of the last one. etcd
/// applies them when it starts.
pub fn append(data: &Path, requests: impl IntoIterator<Item = Vec<u8>>) -> Result<u64, WalError> {
    let files = wal::files(data)?.unwrap_or_default();
    let file = files.last().ok_or_else(|| WalError::NoFile(data.to_owned()))?;
    let unreadable = |cause| WalError::Unreadable { path: file.clone(), cause };
    let End { offset, mut checksum, mut last, state } = end(file).map_err(unreadable)?;
    let write = || -> io::Result<u64> {
        let mut writer = BufWriter::new(OpenOptions::new().write(true).open(file)?);
        writer.seek(SeekFrom::Start(offset))?;
        let mut record = |r#type: i64, data: Vec<u8>| {
            checksum = wal::checksum(checksum, &data);
            writer.write_all(&wal::framed(&Record { r#type, crc: checksum, data }))
        };

        for data in requests {
            last += 1;
            record(ENTRY, Entry { r#type: 0, term: state.term, index: last, data }.encode_to_vec())?;
        }

        record(STATE, HardState { commit: last, ..state }.encode_to_vec())?;
        writer.flush()?;
        Ok(last)
    };
    write().map_err(unreadable)
}

fn end(file: &Path) -> io::Result<End> {
    let mut reader = BufReader::new(std::fs::File::open(file)?);
    let mut end = End { offset: 0, checksum: 0, last: 0, state: HardState::default() };
    while let Ok(record) = wal::record(&mut reader, ENTRY_MAX) {
        (end.checksum, end.offset) = (record.crc, reader.stream_position()?);
        let data = record.data.as_slice();
        match record.r#type {
            ENTRY => end.last = Entry::decode(data)?.index,
            STATE => end.state = HardState::decode(data)?,
            _ => {}
        }
    }

    Ok(end)
}

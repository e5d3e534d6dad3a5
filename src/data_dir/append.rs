//! Appends entries to the WAL of a stopped member. Only other crates use this.
#![deprecated = "use `etcd-warden backup recover` instead"]

use std::fs::{File, OpenOptions};
use std::io::{self, BufReader, BufWriter, Seek as _, SeekFrom, Write as _};
use std::path::Path;

use prost::Message as _;

use super::wal::{self, ENTRY, ENTRY_MAX, STATE, WalError};
use crate::pb::walpb::{Entry, HardState, Record};

/// The state after the last record of a WAL.
#[derive(Clone, Copy)]
struct WalTail {
    offset: u64,
    checksum: u32,
    last: u64,
    state: HardState,
}

/// Appends requests as committed entries, in the WAL's last term. Returns the index of the last
/// entry. etcd applies the entries at the next start.
pub fn append(data: &Path, requests: impl IntoIterator<Item = Vec<u8>>) -> Result<u64, WalError> {
    let files = wal::files(data)?.unwrap_or_default();
    let file = files.last().ok_or_else(|| WalError::NoFile(data.to_owned()))?;
    let unreadable = |cause| WalError::Unreadable { path: file.clone(), cause };
    let tail = read_tail(file).map_err(unreadable)?;
    write_entries(file, tail, requests).map_err(unreadable)
}

fn write_entries(
    file: &Path,
    tail: WalTail,
    requests: impl IntoIterator<Item = Vec<u8>>,
) -> io::Result<u64> {
    let WalTail { offset, mut checksum, mut last, state } = tail;
    let mut writer = BufWriter::new(OpenOptions::new().write(true).open(file)?);
    writer.seek(SeekFrom::Start(offset))?;

    for data in requests {
        last += 1;
        let entry = Entry { r#type: 0, term: state.term, index: last, data };
        checksum = write_record(&mut writer, checksum, ENTRY, entry.encode_to_vec())?;
    }

    write_record(
        &mut writer,
        checksum,
        STATE,
        HardState { commit: last, ..state }.encode_to_vec(),
    )?;
    writer.flush()?;
    Ok(last)
}

/// Writes a record that continues the checksum `before`. Returns the record's checksum.
fn write_record(
    writer: &mut BufWriter<File>,
    before: u32,
    r#type: i64,
    data: Vec<u8>,
) -> io::Result<u32> {
    let crc = wal::checksum(before, &data);
    writer.write_all(&wal::framed(&Record { r#type, crc, data }))?;
    Ok(crc)
}

fn read_tail(file: &Path) -> io::Result<WalTail> {
    let mut reader = BufReader::new(File::open(file)?);
    let mut end = WalTail { offset: 0, checksum: 0, last: 0, state: HardState::default() };
    while let Ok(record) = wal::record(&mut reader, ENTRY_MAX) {
        end.checksum = record.crc;
        end.offset = reader.stream_position()?;

        let data = record.data.as_slice();
        match record.r#type {
            ENTRY => end.last = Entry::decode(data)?.index,
            STATE => end.state = HardState::decode(data)?,
            _ => {}
        }
    }

    Ok(end)
}

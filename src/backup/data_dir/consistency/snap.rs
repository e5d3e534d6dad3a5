//! Reads a member's `.snap` files, which have an index and the members, but no keys.

use std::fs;
use std::path::Path;

use prost::Message;

/// Decodes both `snappb.Snapshot` and the nested `raftpb.Snapshot`: in each, the second field is
/// the one that matters.
#[derive(Message)]
struct Envelope {
    #[prost(bytes = "vec", tag = "2")]
    content: Vec<u8>,
}

#[derive(Message)]
struct SnapMetadata {
    #[prost(message, optional, tag = "1")]
    members: Option<Members>,
}

#[derive(Message)]
struct Members {
    #[prost(uint64, repeated, tag = "1")]
    voters: Vec<u64>,
    #[prost(uint64, repeated, tag = "2")]
    learners: Vec<u64>,
}

/// Returns the ids of the members, unless the file is damaged.
pub(super) fn read_members(file: &Path) -> Option<Vec<u64>> {
    let open =
        |bytes: Vec<u8>| Envelope::decode(bytes.as_slice()).ok().map(|envelope| envelope.content);
    let metadata = fs::read(file).ok().and_then(open).and_then(open)?;
    let Members { voters, learners } = SnapMetadata::decode(metadata.as_slice()).ok()?.members?;
    Some([voters, learners].concat())
}

/// Reads the index in `TERM-INDEX.snap`, `TERM-INDEX.snap.broken` and `INDEX.snap.db`.
pub(super) fn index_in_name(name: &str) -> Option<u64> {
    let (stem, _) =
        name.split_once(".snap").filter(|(_, rest)| ["", ".broken", ".db"].contains(rest))?;
    let digits = stem.rsplit('-').next().filter(|digits| digits.len() == 16)?;
    u64::from_str_radix(digits, 16).ok()
}

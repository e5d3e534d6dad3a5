//! Checks the entries of a leaf of etcd's bucket `key`. An entry's key is a revision, and the value
//! is an `mvccpb.KeyValue`.

use std::ops::Range;

use prost::encoding::{WireType, decode_key, decode_varint};

use super::page::{self, Entry, HEADER_BYTES, bytes};

/// Identifies a change. A transaction has one `sub` for each changed key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Revision {
    pub(super) main: i64,
    pub(super) sub: i64,
}

impl Revision {
    /// An empty database has revision 1.
    pub(super) const MIN: Self = Self::begin(2);
    pub(super) const MAX: Self = Self { main: i64::MAX, sub: i64::MAX };

    /// Returns the first change of the transaction with this revision.
    pub(super) const fn begin(main: i64) -> Self {
        Self { main, sub: 0 }
    }

    /// Parses a key of the bucket: 8 bytes for `main`, `_`, 8 bytes for `sub`, and `t` for a
    /// tombstone.
    pub(super) fn parse(key: &[u8]) -> Option<Self> {
        if key.get(8) != Some(&b'_') || !matches!(key.get(17..), Some(b"" | b"t")) {
            return None;
        }

        let main = read_revision_part(key, 0)?;
        let sub = read_revision_part(key, 9)?;
        (main > 0).then_some(Self { main, sub })
    }

    pub(super) const fn next(self) -> Self {
        Self { sub: self.sub + 1, ..self }
    }
}

/// Reads the main or the sub revision at an offset of a key. Returns `None` for an implausible
/// number.
fn read_revision_part(key: &[u8], offset: usize) -> Option<i64> {
    bytes(key, offset).map(i64::from_be_bytes).filter(|number| (0..1 << 62).contains(number))
}

/// Returns the changes that are missing between two leaves. `due` is the `next` of the earlier
/// leaf's last change, and `found` is the later leaf's first change. Compacted revisions aren't
/// missing.
pub(super) fn find_hole(due: Revision, found: Revision, compacted: i64) -> Option<Range<Revision>> {
    let due = due.max(Revision::begin(compacted.saturating_add(1)));
    // The earlier leaf may have ended with its transaction's last change.
    let is_next_transaction = due.sub > 0 && found.sub == 0 && found.main - 1 == due.main;
    (due < found && !is_next_transaction).then_some(due..found)
}

pub(super) fn is_deletion(entry: &Entry<'_>) -> bool {
    entry.key.ends_with(b"t") && entry.key.len() == 18
}

/// Whether this is the entry without a value that `etcdutl snapshot restore --bump-revision` adds.
pub(super) fn is_bump(entry: &Entry<'_>) -> bool {
    entry.value.is_empty() && !is_deletion(entry)
}

/// An `mvccpb.KeyValue` that isn't copied.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pair<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
    pub(crate) create_revision: i64,
    pub(crate) mod_revision: i64,
    pub(crate) version: i64,
    pub(crate) lease: i64,
}

impl<'a> Pair<'a> {
    /// Accepts only what etcd writes: known fields, each once and in ascending order.
    pub(super) fn decode(mut rest: &'a [u8]) -> Option<Self> {
        let mut pair = Self::default();
        let mut previous = 0;
        while !rest.is_empty() {
            let (field, kind) =
                decode_key(&mut rest).ok().filter(|(field, _)| *field > previous)?;
            let number = decode_varint(&mut rest).ok()?.cast_signed();
            match (field, kind) {
                (1, WireType::LengthDelimited) => {
                    pair.key = rest.split_off(..number.try_into().ok()?)?;
                }
                (2, WireType::Varint) => pair.create_revision = number,
                (3, WireType::Varint) => pair.mod_revision = number,
                (4, WireType::Varint) => pair.version = number,
                (5, WireType::LengthDelimited) => {
                    pair.value = rest.split_off(..usize::try_from(number).ok()?)?;
                }
                (6, WireType::Varint) => pair.lease = number,
                _ => return None,
            }

            previous = field;
        }

        Some(pair)
    }

    /// Whether etcd can have written these fields at a revision.
    pub(super) fn fit(&self, revision: i64, is_deletion: bool) -> bool {
        let is_write =
            self.mod_revision == revision && (1..=revision).contains(&self.create_revision);
        !self.key.is_empty() && if is_deletion { self.version == 0 } else { is_write }
    }
}

/// Returns the revision of an entry that etcd can have written.
fn parse(entry: &Entry<'_>) -> Option<Revision> {
    let revision = Revision::parse(entry.key)?;
    let pair = Pair::decode(entry.value)?;
    let is_plausible = is_bump(entry) || pair.fit(revision.main, is_deletion(entry));
    (is_plausible && !entry.is_bucket).then_some(revision)
}

/// Returns the revision of each entry, or `None` for an entry that is damaged or that `is_dropped`
/// rejects. The page may be cut off.
pub(super) fn check(page: &[u8], is_dropped: impl Fn(&Entry<'_>) -> bool) -> Vec<Option<Revision>> {
    let count = page::count(page).min(page.len() / HEADER_BYTES);
    let mut found = Vec::with_capacity(count);
    let mut newest = None;
    // bbolt stores the entries back to back, after the page's header and table. `end` is where the
    // previous entry ends, or `None` if that entry is unreadable.
    let mut end = Some(HEADER_BYTES + page::count(page) * HEADER_BYTES);

    for number in 0..count {
        let entry = page::entry(page, number);
        let expected_start = end;
        end = entry.as_ref().map(|entry| entry.place.end);
        let Some(entry) = entry.filter(|entry| !is_dropped(entry)) else {
            found.push(None);
            continue;
        };

        let follows_previous = expected_start.is_none_or(|start| start == entry.place.start);
        let revision =
            parse(&entry).filter(|revision| follows_previous && newest < Some(*revision));
        if revision.is_none() {
            distrust_last(&mut found);
        }

        newest = newest.max(revision);
        found.push(revision);
    }

    // bbolt fills the rest of a page with zeros.
    if end.and_then(|end| page.get(end..)).is_some_and(|rest| !page::is_zero(rest)) {
        distrust_last(&mut found);
    }
    found
}

/// Marks the last entry as damaged: damage that shows after an entry may have begun in that entry's
/// value.
fn distrust_last(revisions: &mut [Option<Revision>]) {
    if let Some(last) = revisions.last_mut() {
        *last = None;
    }
}

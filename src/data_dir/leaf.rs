//! Checks the entries of a leaf of etcd's bucket `key`. Each has a revision as its key, and an `mvccpb.KeyValue` as its value.

use std::ops::Range;

use prost::encoding::{WireType, decode_key, decode_varint};

use super::page::{self, Entry, HEADER, bytes};

/// Identifies a change. A transaction has one `sub` for each key that it changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Revision {
    pub(super) main: i64,
    pub(super) sub: i64,
}

impl Revision {
    /// An empty database has revision 1.
    pub(super) const MIN: Self = Self::begin(2);
    pub(super) const MAX: Self = Self { main: i64::MAX, sub: i64::MAX };

    pub(super) const fn begin(main: i64) -> Self {
        Self { main, sub: 0 }
    }

    pub(super) fn parse(key: &[u8]) -> Option<Self> {
        let number = |at| bytes(key, at).map(i64::from_be_bytes).filter(|it| (0..1 << 62).contains(it));
        let is_revision = key.get(8) == Some(&b'_') && matches!(key.get(17..), Some(b"" | b"t"));
        Some(Self { main: number(0).filter(|main| is_revision && *main > 0)?, sub: number(9)? })
    }

    pub(super) const fn next(self) -> Self {
        Self { sub: self.sub + 1, ..self }
    }
}

/// Returns the changes that are missing between two leaves. The earlier one ends before `due`, and the later one begins with `found`.
pub(super) fn find_hole(due: Revision, found: Revision, compacted: i64) -> Option<Range<Revision>> {
    let due = due.max(Revision::begin(compacted.saturating_add(1)));
    let is_next_transaction = due.sub > 0 && found.sub == 0 && found.main - 1 == due.main;
    (due < found && !is_next_transaction).then_some(due..found)
}

pub(super) fn is_deletion(entry: &Entry<'_>) -> bool {
    entry.key.ends_with(b"t") && entry.key.len() == 18
}

/// `etcdutl snapshot restore --bump-revision` adds an entry without a value.
pub(super) fn is_bump(entry: &Entry<'_>) -> bool {
    entry.value.is_empty() && !is_deletion(entry)
}

/// The fields of an `mvccpb.KeyValue`.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct Fields<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
    pub(crate) created: u64,
    pub(crate) written: u64,
    pub(super) version: u64,
    pub(crate) lease: u64,
}

impl<'a> Fields<'a> {
    /// Accepts only what etcd writes: known fields, each once and in their order.
    pub(super) fn decode(mut rest: &'a [u8]) -> Option<Self> {
        let (mut fields, mut previous) = (Self::default(), 0);
        while !rest.is_empty() {
            let (field, kind) = decode_key(&mut rest).ok().filter(|(field, _)| *field > previous)?;
            let number = decode_varint(&mut rest).ok()?;
            match (field, kind) {
                (1, WireType::LengthDelimited) => fields.key = rest.split_off(..number.try_into().ok()?)?,
                (2, WireType::Varint) => fields.created = number,
                (3, WireType::Varint) => fields.written = number,
                (4, WireType::Varint) => fields.version = number,
                (5, WireType::LengthDelimited) => {
                    fields.value = rest.split_off(..usize::try_from(number).ok()?)?;
                }
                (6, WireType::Varint) => fields.lease = number,
                _ => return None,
            }

            previous = field;
        }

        Some(fields)
    }

    /// Whether etcd can have written them at a revision.
    pub(super) fn fit(&self, revision: i64, is_deletion: bool) -> bool {
        let is_write = self.written == revision.unsigned_abs() && (1..=self.written).contains(&self.created);
        !self.key.is_empty() && if is_deletion { self.version == 0 } else { is_write }
    }
}

/// Returns the revision of an entry that etcd can have written.
fn parse(entry: &Entry<'_>) -> Option<Revision> {
    let (revision, fields) = (Revision::parse(entry.key)?, Fields::decode(entry.value)?);
    let is_plausible = is_bump(entry) || fields.fit(revision.main, is_deletion(entry));
    (is_plausible && !entry.is_bucket).then_some(revision)
}

/// Returns the revision of each entry, or `None` for a damaged one. The page may be cut off.
pub(super) fn check(page: &[u8], is_dropped: impl Fn(&Entry<'_>) -> bool) -> Vec<Option<Revision>> {
    let count = page::count(page).min(page.len() / HEADER);
    let (mut found, mut newest) = (Vec::with_capacity(count), None);
    let mut end = Some(HEADER + page::count(page) * HEADER);

    // Damage that shows where an entry begins may have begun in the value before.
    let distrust_last = |found: &mut Vec<Option<Revision>>| _ = found.last_mut().map(Option::take);
    for number in 0..count {
        let entry = page::entry(page, number);
        let start = std::mem::replace(&mut end, entry.as_ref().map(|entry| entry.place.end));
        let Some(entry) = entry.filter(|entry| !is_dropped(entry)) else {
            found.push(None);
            continue;
        };

        let follows = |revision: &Revision| {
            newest < Some(*revision) && start.is_none_or(|start| start == entry.place.start)
        };
        let revision = parse(&entry).filter(follows);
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

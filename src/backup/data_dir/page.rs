//! The pages of a bbolt file. Only the two meta pages have a checksum.
//!
//! A page has a header, a table with one row for each entry, and then the keys and values. The
//! offsets in this file are those of the following fields, all in little-endian:
//!
//! | part | fields, each with its offset |
//! |---|---|
//! | header | 0 page number, 8 flags, 10 number of entries, 12 number of overflow pages |
//! | row of a branch | 0 distance to the key, 4 key length, 8 child page |
//! | row of a leaf | 0 flags, 4 distance to the key, 8 key length, 12 value length |
//! | meta, after the header | 0 magic, 8 page size, 16 root, 40 page count, 48 transaction |

use std::fs::File;
use std::ops::{Deref, DerefMut, Range};
use std::os::unix::fs::FileExt as _;

/// Marks a meta page, which points to the root.
const MAGIC: u32 = 0xed0c_daed;
/// Length of a page's header, and of an entry in the page's table.
pub(super) const HEADER_BYTES: usize = 16;
/// Length of the part of a meta page that the checksum covers.
const META_BYTES: usize = 56;
/// Flag of a page whose entries point to other pages.
pub(super) const BRANCH: u16 = 1;
/// Flag of a page whose entries have values.
pub(super) const LEAF: u16 = 2;
const META_PAGE: u16 = 4;
const FREE_LIST: u16 = 16;
/// Maximum depth of a tree. A tree of this depth would hold more than any disk.
pub(super) const DEPTH_MAX: usize = 32;
/// Maximum length of a page, in bytes. etcd accepts values of 1.5 MiB, by default.
pub(super) const PAGE_MAX: u64 = 1 << 30;
/// The page sizes of the machines that run etcd, the usual one first.
pub(super) const PAGE_SIZES: [usize; 5] = [4096, 8192, 16384, 32768, 65536];
/// How much of a file is searched for a page, in bytes, if the file doesn't begin with a meta page.
pub(super) const SEARCHED_BYTES: u64 = 1 << 20;
/// What a disk writes at once, in bytes.
const SECTOR_BYTES: usize = 512;

/// Aligned memory for a page. Some processors copy to unaligned addresses at a third of the speed.
#[derive(Default)]
pub(super) struct PageBuffer {
    bytes: Vec<u8>,
    used: Range<usize>,
}

impl PageBuffer {
    /// Keeps the content. Added bytes have any value.
    pub(super) fn resize(&mut self, length: usize) {
        const ALIGNMENT: usize = 64;

        if self.bytes.len() < self.used.start + length {
            let mut bytes: Vec<u8> = Vec::with_capacity(length + ALIGNMENT);
            let start = bytes.as_ptr().align_offset(ALIGNMENT).min(ALIGNMENT);
            bytes.resize(start, 0);
            bytes.extend_from_slice(self);
            bytes.resize(start + length, 0);
            self.bytes = bytes;
            self.used.start = start;
        }

        self.used.end = self.used.start + length;
    }
}

impl Deref for PageBuffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.bytes.get(self.used.clone()).unwrap_or_default()
    }
}

impl DerefMut for PageBuffer {
    fn deref_mut(&mut self) -> &mut [u8] {
        self.bytes.get_mut(self.used.clone()).unwrap_or_default()
    }
}

/// The fields of a meta page.
#[derive(Clone, Copy, Debug)]
pub(super) struct MetaPage {
    /// Number of pages, including free pages.
    pub(super) pages: u64,
    pub(super) page_size: usize,
    /// Number of the root page.
    pub(super) page: u64,
    pub(super) transaction: u64,
}

impl MetaPage {
    /// Returns the intact meta pages, the newer one first.
    pub(super) fn read(file: &File) -> Vec<Self> {
        let first = Self::read_at(file, 0);
        let second = match first {
            Some(first) => Self::read_at(file, first.page_size),
            None => PAGE_SIZES.into_iter().find_map(|offset| Self::read_at(file, offset)),
        };

        let mut roots: Vec<Self> = first.into_iter().chain(second).collect();
        roots.sort_by_key(|root| std::cmp::Reverse(root.transaction));
        roots
    }

    /// Reads the meta page at an offset, which must be 0 or the page size that the page states.
    fn read_at(file: &File, offset: usize) -> Option<Self> {
        let mut page = [0; HEADER_BYTES + META_BYTES + 8];
        file.read_exact_at(&mut page, offset as u64).ok()?;
        Self::decode(&page).filter(|root| offset == 0 || offset == root.page_size)
    }

    /// Whether a salvage has written the database, which may then lack revisions. A salvage numbers
    /// its newer meta page 1, while etcd's first transaction has the number 2.
    pub(super) const fn is_salvaged(self) -> bool {
        self.transaction == 1
    }

    pub(super) fn decode(page: &[u8]) -> Option<Self> {
        let meta = page.get(HEADER_BYTES..)?;
        let is_whole = u64_at(meta, META_BYTES)? == fnv(meta.get(..META_BYTES)?) && has_magic(page);
        let page_size =
            length_at(meta, 8).filter(|size| (SECTOR_BYTES..=1 << 24).contains(size))?;
        is_whole.then_some(Self {
            pages: u64_at(meta, 40)?,
            page_size,
            page: u64_at(meta, 16)?,
            transaction: u64_at(meta, 48)?,
        })
    }

    /// Returns the beginning of a meta page. As in etcd's own databases, no freelist is stored.
    pub(super) fn encode(self, number: u64) -> Vec<u8> {
        const VERSION: u32 = 2;
        let size = u32::try_from(self.page_size).unwrap_or_default();
        let mut meta = [MAGIC, VERSION, size, 0].map(u32::to_le_bytes).concat();
        // The 0 is the root bucket's sequence, and `u64::MAX` is bbolt's page for "no freelist".
        let numbers = [self.page, 0, u64::MAX, self.pages, self.transaction];
        meta.extend(numbers.map(u64::to_le_bytes).concat());
        meta.extend(fnv(&meta).to_le_bytes());
        [header(number, META_PAGE, 0, 0), meta].concat()
    }
}

/// Returns the FNV-1a hash, which bbolt uses as a checksum.
fn fnv(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3)
    })
}

pub(super) fn header(number: u64, flags: u16, count: u16, overflow: u32) -> Vec<u8> {
    [&number.to_le_bytes()[..], &flags.to_le_bytes(), &count.to_le_bytes(), &overflow.to_le_bytes()]
        .concat()
}

/// Whether these are the first bytes of a meta page.
pub(super) fn has_magic(page: &[u8]) -> bool {
    bytes(page, HEADER_BYTES) == Some(MAGIC.to_le_bytes())
}

/// Returns the number in a page's header.
pub(super) fn number(page: &[u8]) -> Option<u64> {
    u64_at(page, 0)
}

pub(super) fn flags(page: &[u8]) -> u16 {
    bytes(page, 8).map_or(0, u16::from_le_bytes)
}

pub(super) fn count(page: &[u8]) -> usize {
    bytes(page, 10).map_or(0, u16::from_le_bytes).into()
}

/// Returns the length of a page in bytes, including the overflow pages that follow.
pub(super) fn length(page: &[u8], page_size: usize) -> u64 {
    (u64::from(bytes(page, 12).map_or(0, u32::from_le_bytes)) + 1) * page_size as u64
}

/// Whether these are the first bytes of a page, and not the middle of a value.
pub(super) fn is_start(page: &[u8]) -> bool {
    // The first key begins right after the table. `place` is the offset of the distance to the key
    // in the first row.
    let follows_table =
        |place| length_at(page, HEADER_BYTES + place) == Some(count(page) * HEADER_BYTES);
    number(page).is_some_and(|number| number < 1 << 32)
        && match flags(page) {
            BRANCH => count(page) > 0 && follows_table(0),
            LEAF => follows_table(4),
            META_PAGE => has_magic(page),
            FREE_LIST => number(page) > Some(1) && bytes(page, 12) == Some([0; 4]),
            _ => false,
        }
}

/// Returns the page size of a file, if `start` has a page whose number matches the page's position.
pub(super) fn guess_size(start: &[u8]) -> Option<usize> {
    PAGE_SIZES.into_iter().find(|size| {
        (0..)
            .zip(start.chunks(*size))
            .any(|(at, page)| at > 0 && number(page) == Some(at) && is_start(page))
    })
}

/// An entry of a page. A branch's entry has a child, and a leaf's entry has a value.
#[derive(Debug)]
pub(super) struct Entry<'a> {
    pub(super) key: &'a [u8],
    pub(super) value: &'a [u8],
    pub(super) child: Option<u64>,
    pub(super) is_bucket: bool,
    /// Where the page has key and value.
    pub(super) place: Range<usize>,
}

/// Returns the entry with a number, or `None` if the entry lies outside of the page.
pub(super) fn entry(page: &[u8], number: usize) -> Option<Entry<'_>> {
    let at = HEADER_BYTES + number * HEADER_BYTES;
    let word = |place| length_at(page, at + place);
    let (offset, key_length, value_length, child) = if flags(page) == BRANCH {
        (word(0)?, word(4)?, 0, Some(u64_at(page, at + 8)?))
    } else {
        (word(4)?, word(8)?, word(12)?, None)
    };

    let start = at.checked_add(offset)?;
    let place = start..start.checked_add(key_length)?.checked_add(value_length)?;
    let (key, value) = page.get(place.clone())?.split_at(key_length);
    Some(Entry { key, value, child, is_bucket: child.is_none() && word(0)? != 0, place })
}

pub(super) fn entries(page: &[u8]) -> Option<Vec<Entry<'_>>> {
    let mut entries = Vec::with_capacity(count(page));
    for number in 0..count(page) {
        entries.push(entry(page, number)?);
    }
    Some(entries)
}

/// Whether the entries of a leaf follow the table and each other without a gap, and the rest of the
/// page is zeros.
pub(super) fn is_packed(page: &[u8], entries: &[Entry<'_>]) -> bool {
    let table_end = HEADER_BYTES + entries.len() * HEADER_BYTES;
    let end = entries
        .iter()
        .try_fold(table_end, |end, entry| (entry.place.start == end).then_some(entry.place.end));
    end.and_then(|end| page.get(end..)).is_some_and(is_zero)
}

impl Entry<'_> {
    /// Whether a disk seems to have lost a part of the value: another page begins within the value,
    /// or zeros begin exactly at a sector.
    pub(super) fn seems_overwritten(&self, page: &[u8], page_size: usize) -> bool {
        /// If this many zeros precede a sector of zeros, all the zeros count as part of the value.
        const OWN_ZEROS_BEFORE_SECTOR: usize = 8;

        /// A value may end with fewer zeros than this, which then run into the page's padding. That
        /// isn't accepted at the start of an overflow page, which may be lost as a whole.
        const OWN_ZEROS_AT_END: usize = 16;

        /// How Kubernetes ends each object in protobuf. Its last zero is accepted even at the start
        /// of an overflow page.
        const ENVELOPE_END: &[u8] = b"\x1a\0\x22\0";

        let end = self.place.end;
        let start = end - self.value.len();
        let has_zeros =
            |from: usize, to: usize| page.get(from..to.min(page.len())).is_some_and(is_zero);
        let first_sector = start.next_multiple_of(SECTOR_BYTES).max(SECTOR_BYTES);
        (first_sector..end).step_by(SECTOR_BYTES).any(|at| {
            if has_zeros(at, at + SECTOR_BYTES) {
                let is_end_of_value = end - at < OWN_ZEROS_AT_END
                    && (at % page_size != 0 || self.value.ends_with(ENVELOPE_END));
                return !is_end_of_value && !has_zeros(at - OWN_ZEROS_BEFORE_SECTOR, at);
            }
            at % page_size == 0 && page.get(at..).is_some_and(is_start)
        })
    }
}

pub(super) fn is_zero(bytes: &[u8]) -> bool {
    static ZEROS: [u8; 4096] = [0; 4096];
    bytes.chunks(ZEROS.len()).all(|piece| ZEROS.starts_with(piece))
}

/// Where the tree of a bucket begins.
pub(super) enum BucketRoot {
    Page(u64),
    /// A small bucket's only page is within the parent's entry.
    Inline(Vec<u8>),
}

impl BucketRoot {
    /// Reads the value of a bucket's entry.
    pub(super) fn parse(value: &[u8]) -> Option<Self> {
        Some(match u64_at(value, 0)? {
            0 => Self::Inline(value.get(HEADER_BYTES..)?.to_vec()),
            page => Self::Page(page),
        })
    }
}

pub(super) fn bytes<const N: usize>(from: &[u8], at: usize) -> Option<[u8; N]> {
    from.get(at..at.checked_add(N)?)?.try_into().ok()
}

fn length_at(from: &[u8], at: usize) -> Option<usize> {
    usize::try_from(bytes(from, at).map(u32::from_le_bytes)?).ok()
}

fn u64_at(from: &[u8], at: usize) -> Option<u64> {
    bytes(from, at).map(u64::from_le_bytes)
}

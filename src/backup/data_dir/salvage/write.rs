//! Writes the salvaged data as a new database, from the leaves up.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::os::unix::fs::FileExt as _;

use prost::encoding::uint64;

use super::Salvage;
use super::tree::{BUCKETS, FoundBucket};
use crate::backup::data_dir::leaf::Pair;
use crate::backup::data_dir::page::{self, BRANCH, HEADER_BYTES, LEAF, MetaPage, PAGE_SIZES};

const PAGE_BYTES: usize = PAGE_SIZES[0];
/// Number of children that a branch has at most. With revisions as keys, that many fit in one page.
const CHILDREN_MAX: usize = 100;
/// Time to live of a lease that replaces a lost lease. The client has that long to renew the lease.
pub(crate) const LEASE_SECONDS: u64 = 3600;

/// What the new database has in place of lost parts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Repairs {
    /// Number of keys whose lease was created again.
    pub(crate) leased_keys: usize,
    /// Whether authentication is turned off although the cluster may have used it, since users,
    /// roles or the key `authEnabled` are lost.
    pub(crate) disables_authentication: bool,
}

/// What becomes of the alarms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Alarms {
    Cleared,
    /// For a replay, in which the alarms must reject the same requests again.
    Kept,
}

impl Salvage {
    /// Writes to an empty file.
    pub(crate) fn write(&self, file: &File, alarms: Alarms) -> io::Result<Repairs> {
        let mut out = PageWriter::begin(file)?;
        let mut buckets = self.buckets.entries.clone();
        let leases = buckets.entry("lease").or_default();

        let mut keys = TreeBuilder::default();
        // The keys whose newest version has a lease that is lost, each with that lease's id.
        let mut orphans = HashMap::new();
        self.visit_runs(&self.runs, |_, entry, _| {
            let Pair { key, lease, .. } = Pair::decode(entry.value).unwrap_or_default();
            if lease == 0 || leases.contains_key(&lease.to_be_bytes()[..]) {
                orphans.remove(key);
            } else {
                orphans.insert(key.to_vec(), lease);
            }
            keys.add(&mut out, entry.key, entry.value)
        })?;

        // Create the lost leases again, or their keys, such as locks, would never expire. In etcd's
        // message `Lease`, field 1 is the id and field 2 the time to live.
        for lease in orphans.values() {
            let mut encoded = Vec::new();
            uint64::encode(1, &lease.cast_unsigned(), &mut encoded);
            uint64::encode(2, &LEASE_SECONDS, &mut encoded);
            leases.insert(lease.to_be_bytes().into(), encoded);
        }

        let is_lost = |name| self.buckets.incomplete.contains(&name);
        let disables_authentication = if self.buckets.has_authentication() {
            // With only some of the users or roles, the administrator could be locked out.
            is_lost("authUsers") || is_lost("authRoles")
        } else {
            // If the bucket `auth` was lost, it is empty or comes from an old copy of the root. So
            // the cluster may have used authentication after all.
            self.loss.buckets.contains(&"auth")
        };

        if disables_authentication {
            buckets.insert("auth", FoundBucket::new());
        }
        // These buckets list members that the restored cluster doesn't have.
        for name in ["members", "members_removed"] {
            buckets.insert(name, FoundBucket::new());
        }
        if alarms == Alarms::Cleared {
            buckets.insert("alarm", FoundBucket::new());
        }

        out.finish(keys, buckets)?;
        Ok(Repairs { leased_keys: orphans.len(), disables_authentication })
    }
}

/// Writes a database without any content, as of a member that has applied nothing. `file` must be
/// empty.
pub(crate) fn write_empty(file: &File) -> io::Result<()> {
    PageWriter::begin(file)?
        .finish(TreeBuilder::default(), BUCKETS.map(|name| (name, FoundBucket::new())).into())
}

/// Marks a database as salvaged again after etcd has written to the file, and drops the space that
/// etcd has reserved.
pub(crate) fn mark_as_salvaged(file: &File) -> io::Result<()> {
    let root =
        *MetaPage::read(file).first().ok_or_else(|| io::Error::other("it has no meta page"))?;
    file.set_len(root.pages * root.page_size as u64)?;
    write_meta_pages(file, root)
}

/// Writes both meta pages, with the transactions 0 and 1, which mark the database as salvaged.
fn write_meta_pages(file: &File, root: MetaPage) -> io::Result<()> {
    (0..2).try_for_each(|number| {
        let page = MetaPage { transaction: number, ..root }.encode(number);
        file.write_all_at(&page, number * root.page_size as u64)
    })
}

struct PageWriter<'a> {
    file: BufWriter<&'a File>,
    /// Number of written pages.
    pages: u64,
}

impl<'a> PageWriter<'a> {
    fn begin(file: &'a File) -> io::Result<Self> {
        let mut file = BufWriter::with_capacity(1 << 20, file);
        // Leave room for the two meta pages, which `finish` writes.
        file.write_all(&[0; 2 * PAGE_BYTES]).map(|()| Self { file, pages: 2 })
    }

    fn finish(mut self, keys: TreeBuilder, buckets: BTreeMap<&str, FoundBucket>) -> io::Result<()> {
        let mut roots = BTreeMap::from([("key", keys.finish(&mut self)?)]);
        for (name, bucket) in buckets {
            let mut builder = TreeBuilder::default();
            bucket.iter().try_for_each(|(key, value)| builder.add(&mut self, key, value))?;
            roots.insert(name, builder.finish(&mut self)?);
        }

        let mut names = TreeBuilder::default();
        names.leaf.has_buckets = true;
        for (name, root) in roots {
            // A bucket's value is the number of its top page, and a sequence that etcd doesn't use.
            names.add(&mut self, name.as_bytes(), &[root, 0].map(u64::to_le_bytes).concat())?;
        }

        let page = names.finish(&mut self)?;
        self.file.flush()?;
        let root = MetaPage { pages: self.pages, page_size: PAGE_BYTES, page, transaction: 0 };
        write_meta_pages(self.file.get_ref(), root)
    }
}

/// The entries of a page that isn't written yet.
#[derive(Default)]
struct PendingPage {
    /// Whether the values in a leaf are buckets.
    has_buckets: bool,
    table: Vec<TableEntry>,
    data: Vec<u8>,
}

struct TableEntry {
    /// Where the key begins in the page's `data`.
    start: usize,
    key_length: usize,
    /// In a leaf the length of the value, and in a branch the number of the child.
    last_field: u64,
}

impl PendingPage {
    fn add(&mut self, key: &[u8], value: &[u8], last_field: u64) {
        self.table.push(TableEntry { start: self.data.len(), key_length: key.len(), last_field });
        self.data.extend_from_slice(key);
        self.data.extend_from_slice(value);
    }

    const fn length(&self) -> usize {
        HEADER_BYTES + self.table.len() * HEADER_BYTES + self.data.len()
    }

    /// Writes the page, and leaves `self` empty. Returns the page's first key and number.
    fn write(&mut self, out: &mut PageWriter<'_>, flags: u16) -> io::Result<(Vec<u8>, u64)> {
        let word = |number: usize| u32::try_from(number).map_err(io::Error::other);
        let number = out.pages;
        let pages = self.length().div_ceil(PAGE_BYTES);
        let count = self.table.len();
        let stated = u16::try_from(count).map_err(io::Error::other)?;
        out.file.write_all(&page::header(number, flags, stated, word(pages - 1)?))?;

        for (at, &TableEntry { start, key_length, last_field }) in self.table.iter().enumerate() {
            // bbolt counts a key's offset from its own row of the table.
            let offset = word((count - at) * HEADER_BYTES + start)?;
            let place = [offset, word(key_length)?].map(u32::to_le_bytes).concat();
            out.file.write_all(&if flags == BRANCH {
                [&place[..], &last_field.to_le_bytes()].concat()
            } else {
                let value = u32::try_from(last_field).map_err(io::Error::other)?;
                let entry_flags = u32::from(self.has_buckets);
                [&entry_flags.to_le_bytes()[..], &place, &value.to_le_bytes()].concat()
            })?;
        }

        out.file.write_all(&self.data)?;
        out.file.write_all(&vec![0; pages * PAGE_BYTES - self.length()])?;
        out.pages += pages as u64;

        let key_length = self.table.first().map_or(0, |entry| entry.key_length);
        let first = self.data.get(..key_length).unwrap_or_default().to_vec();
        self.table.clear();
        self.data.clear();
        Ok((first, number))
    }
}

/// Writes a tree whose keys are added in ascending order.
#[derive(Default)]
struct TreeBuilder {
    leaf: PendingPage,
    /// The first key and the number of each written leaf.
    written: Vec<(Vec<u8>, u64)>,
}

impl TreeBuilder {
    fn add(&mut self, out: &mut PageWriter<'_>, key: &[u8], value: &[u8]) -> io::Result<()> {
        let length = self.leaf.length();
        let added = HEADER_BYTES + key.len() + value.len();
        let room = length.next_multiple_of(PAGE_BYTES) - length;

        // If the entry doesn't fit, begin a new leaf. But a leaf with a few large entries rather
        // grows by an overflow page than wastes much room, so that the database stays in its quota.
        let wastes_little = room * 8 < length;
        let has_several_entries = self.leaf.table.len() >= 4;
        if added > room && !self.leaf.table.is_empty() && (wastes_little || has_several_entries) {
            self.written.push(self.leaf.write(out, LEAF)?);
        }

        self.leaf.add(key, value, value.len() as u64);
        Ok(())
    }

    /// Returns the number of the top page.
    fn finish(mut self, out: &mut PageWriter<'_>) -> io::Result<u64> {
        self.written.push(self.leaf.write(out, LEAF)?);
        let mut level = self.written;
        loop {
            if let [(_, top)] = level[..] {
                return Ok(top);
            }

            let mut rest = &level[..];
            let mut above = Vec::new();
            while !rest.is_empty() {
                // bbolt panics at a branch with one child, so leave two for the last branch.
                let count = if rest.len() == CHILDREN_MAX + 1 {
                    CHILDREN_MAX - 1
                } else {
                    rest.len().min(CHILDREN_MAX)
                };
                let mut branch = PendingPage::default();
                for (key, child) in rest.split_off(..count).unwrap_or_default() {
                    branch.add(key, &[], *child);
                }
                above.push(branch.write(out, BRANCH)?);
            }

            level = above;
        }
    }
}

//! Writes what was saved as a new database, from the leaves up.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::os::unix::fs::FileExt as _;

use prost::encoding::uint64;

use super::Salvage;
use super::tree::{BUCKETS, Bucket};
use crate::data_dir::leaf::Fields;
use crate::data_dir::page::{self, BRANCH, HEADER, LEAF, PAGE_SIZES, Root};

const PAGE: usize = PAGE_SIZES[0];
/// Number of children that a branch has at most. With revisions as keys, they fit in one page.
const CHILDREN: usize = 100;
/// Time to live of a lease that replaces a lost one. Its client has that long to renew it.
pub(crate) const LEASE_SECONDS: u64 = 3600;

/// What the new database has in place of lost parts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Repairs {
    /// Number of keys whose lease was created again.
    pub(crate) leased_keys: usize,
    /// Whether authentication is off although it may have been on, since users, roles or the switch are lost.
    pub(crate) disables_authentication: bool,
}

/// What becomes of the alarms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Alarms {
    Cleared,
    /// For a replay, in which they must reject the same requests again.
    Kept,
}

impl Salvage {
    /// Writes to an empty file.
    pub(crate) fn write(&self, file: &File, alarms: Alarms) -> io::Result<Repairs> {
        let mut out = Output::begin(file)?;
        let mut buckets = self.buckets.entries.clone();
        let leases = buckets.entry("lease").or_default();
        let (mut keys, mut orphans) = (Builder::default(), HashMap::new());
        self.visit_runs(&self.runs, |entry, _| {
            let Fields { key, lease, .. } = Fields::decode(entry.value).unwrap_or_default();
            if lease == 0 || leases.contains_key(&lease.to_be_bytes()[..]) {
                orphans.remove(key);
            } else {
                orphans.insert(key.to_vec(), lease);
            }
            keys.add(&mut out, entry.key, entry.value)
        })?;

        // Without its lease, a lock would be held for ever.
        for lease in orphans.values() {
            let mut encoded = Vec::new();
            uint64::encode(1, lease, &mut encoded);
            uint64::encode(2, &LEASE_SECONDS, &mut encoded);
            leases.insert(lease.to_be_bytes().into(), encoded);
        }

        // With half of its users, a cluster could lock its administrator out.
        let is_off = !self.buckets.has_authentication();
        let is_lost = |name| self.buckets.incomplete.contains(&name);

        // An earlier copy of the root may be from before authentication was enabled.
        let disables_authentication = if is_off {
            self.loss.buckets.contains(&"auth")
        } else {
            is_lost("authUsers") || is_lost("authRoles")
        };

        if disables_authentication {
            buckets.insert("auth", Bucket::new());
        }
        // They are about members that the restored cluster doesn't have.
        for name in ["members", "members_removed"] {
            buckets.insert(name, Bucket::new());
        }
        if alarms == Alarms::Cleared {
            buckets.insert("alarm", Bucket::new());
        }

        out.finish(keys, buckets)?;
        Ok(Repairs { leased_keys: orphans.len(), disables_authentication })
    }
}

/// Writes the database of a member that has applied nothing to an empty file.
pub(crate) fn write_empty(file: &File) -> io::Result<()> {
    Output::begin(file)?.finish(Builder::default(), BUCKETS.map(|name| (name, Bucket::new())).into())
}

/// Gives a database that etcd has written to the meta pages of a salvaged one, and drops the space that etcd has reserved.
pub(crate) fn mark_as_salvaged(file: &File) -> io::Result<()> {
    let root = *Root::read(file).first().ok_or_else(|| io::Error::other("it has no meta page"))?;
    file.set_len(root.pages * root.page_size as u64)?;
    write_meta_pages(file, root)
}

fn write_meta_pages(file: &File, root: Root) -> io::Result<()> {
    (0..2).try_for_each(|number| {
        file.write_all_at(
            &Root { transaction: number, ..root }.encode(number),
            number * root.page_size as u64,
        )
    })
}

struct Output<'a> {
    file: BufWriter<&'a File>,
    /// Number of written pages.
    pages: u64,
}

impl<'a> Output<'a> {
    fn begin(file: &'a File) -> io::Result<Self> {
        let mut file = BufWriter::with_capacity(1 << 20, file);
        file.write_all(&[0; 2 * PAGE]).map(|()| Self { file, pages: 2 })
    }

    fn finish(mut self, keys: Builder, buckets: BTreeMap<&str, Bucket>) -> io::Result<()> {
        let mut roots = BTreeMap::from([("key", keys.finish(&mut self)?)]);
        for (name, bucket) in buckets {
            let mut builder = Builder::default();
            bucket.iter().try_for_each(|(key, value)| builder.add(&mut self, key, value))?;
            roots.insert(name, builder.finish(&mut self)?);
        }

        let mut names = Builder { has_buckets: true, ..Builder::default() };
        for (name, root) in roots {
            names.add(&mut self, name.as_bytes(), &[root, 0].map(u64::to_le_bytes).concat())?;
        }

        let page = names.finish(&mut self)?;
        self.file.flush()?;
        write_meta_pages(
            self.file.get_ref(),
            Root { pages: self.pages, page_size: PAGE, page, transaction: 0 },
        )
    }
}

/// The entries of a page that isn't written yet.
#[derive(Default)]
struct Node {
    /// For each entry where it begins in `data`, the length of its key, and that of its value or the number of its child.
    table: Vec<(usize, usize, u64)>,
    data: Vec<u8>,
}

impl Node {
    fn add(&mut self, key: &[u8], value: &[u8], last_field: u64) {
        self.table.push((self.data.len(), key.len(), last_field));
        self.data.extend_from_slice(key);
        self.data.extend_from_slice(value);
    }

    const fn length(&self) -> usize {
        HEADER + self.table.len() * HEADER + self.data.len()
    }

    /// Writes it, and leaves it empty. Returns its first key and its number.
    fn write(&mut self, out: &mut Output<'_>, flags: u16, has_buckets: bool) -> io::Result<(Vec<u8>, u64)> {
        let word = |number: usize| u32::try_from(number).map_err(io::Error::other);
        let (number, pages, count) = (out.pages, self.length().div_ceil(PAGE), self.table.len());
        let stated = u16::try_from(count).map_err(io::Error::other)?;
        out.file.write_all(&page::header(number, flags, stated, word(pages - 1)?))?;

        for (at, &(start, key, last_field)) in self.table.iter().enumerate() {
            let place = [word((count - at) * HEADER + start)?, word(key)?].map(u32::to_le_bytes).concat();
            out.file.write_all(&if flags == BRANCH {
                [&place[..], &last_field.to_le_bytes()].concat()
            } else {
                let value = u32::try_from(last_field).map_err(io::Error::other)?;
                [&u32::from(has_buckets).to_le_bytes()[..], &place, &value.to_le_bytes()].concat()
            })?;
        }

        out.file.write_all(&self.data)?;
        out.file.write_all(&vec![0; pages * PAGE - self.length()])?;
        out.pages += pages as u64;
        let first =
            self.table.first().and_then(|(_, key, _)| self.data.get(..*key)).unwrap_or_default().to_vec();
        self.table.clear();
        self.data.clear();
        Ok((first, number))
    }
}

/// Writes a tree whose keys come in their order.
#[derive(Default)]
struct Builder {
    has_buckets: bool,
    leaf: Node,
    /// The first key and the number of each written leaf.
    written: Vec<(Vec<u8>, u64)>,
}

impl Builder {
    fn add(&mut self, out: &mut Output<'_>, key: &[u8], value: &[u8]) -> io::Result<()> {
        let (length, added) = (self.leaf.length(), HEADER + key.len() + value.len());
        let room = length.next_multiple_of(PAGE) - length;

        // A leaf grows by a page rather than leave much of one empty, so that the database stays within its quota.
        if added > room && !self.leaf.table.is_empty() && (room * 8 < length || self.leaf.table.len() >= 4) {
            self.written.push(self.leaf.write(out, LEAF, self.has_buckets)?);
        }

        self.leaf.add(key, value, value.len() as u64);
        Ok(())
    }

    /// Returns the number of the top page.
    fn finish(mut self, out: &mut Output<'_>) -> io::Result<u64> {
        self.written.push(self.leaf.write(out, LEAF, self.has_buckets)?);
        let mut level = self.written;
        loop {
            if let [(_, top)] = level[..] {
                return Ok(top);
            }

            let (mut rest, mut above) = (&level[..], Vec::new());
            while !rest.is_empty() {
                // bbolt panics at a branch with one child.
                let count = if rest.len() == CHILDREN + 1 { CHILDREN - 1 } else { rest.len().min(CHILDREN) };
                let mut branch = Node::default();
                for (key, child) in rest.split_off(..count).unwrap_or_default() {
                    branch.add(key, &[], *child);
                }
                above.push(branch.write(out, BRANCH, false)?);
            }

            level = above;
        }
    }
}

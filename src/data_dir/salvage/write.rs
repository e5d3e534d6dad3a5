//! Writes what was saved as a new database, from the leaves up.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::os::unix::fs::FileExt as _;

use prost::encoding::uint64;

use super::Salvage;
use super::leaf::Fields;
use super::tree::Bucket;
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

impl Salvage {
    /// Writes to an empty file.
    pub(crate) fn write(&self, file: &File) -> io::Result<Repairs> {
        let mut out = Output { file: BufWriter::with_capacity(1 << 20, file), pages: 2 };
        out.file.write_all(&[0; 2 * PAGE])?;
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
        let is_off =
            self.buckets.entries.get("auth").and_then(|it| it.get(&b"authEnabled"[..])) != Some(&vec![1]);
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
        for name in ["alarm", "members", "members_removed"] {
            buckets.insert(name, Bucket::new());
        }

        let mut roots = BTreeMap::from([("key", keys.finish(&mut out)?)]);
        for (name, bucket) in buckets {
            let mut builder = Builder::default();
            bucket.iter().try_for_each(|(key, value)| builder.add(&mut out, key, value))?;
            roots.insert(name, builder.finish(&mut out)?);
        }
        let mut names = Builder { has_buckets: true, ..Builder::default() };
        for (name, root) in roots {
            names.add(&mut out, name.as_bytes(), &[root, 0].map(u64::to_le_bytes).concat())?;
        }
        let page = names.finish(&mut out)?;
        out.file.flush()?;
        for number in [0, 1] {
            let root = Root { pages: out.pages, page_size: PAGE, page, transaction: number };
            file.write_all_at(&root.encode(number), number * PAGE as u64)?;
        }
        Ok(Repairs { leased_keys: orphans.len(), disables_authentication })
    }
}

struct Output<'a> {
    file: BufWriter<&'a File>,
    /// Number of written pages.
    pages: u64,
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

//! Reads the consistent index, the revision and the keys of an etcd database. The file may be a
//! snapshot, or in use by etcd.
//!
//! The database is a bbolt file: a tree of pages, after two meta pages that each point to a root.
//! bbolt never changes a page that the newer meta page leads to, so the tree can be read while etcd
//! writes. Only a read that outlasts etcd's next writes may find pages that were reused.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};

pub(crate) use super::leaf::Pair;
use super::leaf::{self, Revision};
use super::page::{
    self, BRANCH, BucketRoot, DEPTH_MAX, Entry, LEAF, MetaPage, PAGE_MAX, PageBuffer, bytes,
};

/// How much is read before the length of a page is known, in bytes.
const READ_AHEAD_MAX: u64 = 16 * 1024;

/// The consistent index and the revision of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    /// Index of the last WAL entry that the database contains.
    pub index: u64,
    /// Revision of the database's last change.
    pub revision: i64,
}

/// A database that can't be read.
#[derive(Debug, thiserror::Error)]
#[error("{path} is no database of etcd's, or a damaged one: {error}", path = .path.display())]
pub(crate) struct DatabaseError {
    path: PathBuf,
    error: BoltError,
}

impl DatabaseError {
    /// Makes the error name the original file, of which the database is a copy.
    pub(crate) fn of_original(self, path: &Path) -> Self {
        Self { path: path.to_owned(), ..self }
    }

    pub(super) fn unreadable(path: &Path, cause: io::Error) -> Self {
        Self { path: path.to_owned(), error: cause.into() }
    }
}

#[derive(Debug, thiserror::Error)]
enum BoltError {
    #[error("{0}")]
    Unreadable(#[from] io::Error),
    #[error("{0}")]
    Damaged(&'static str),
    #[error("page {0} {1}")]
    Page(u64, &'static str),
    #[error("changes before revision {0} are missing")]
    Hole(i64),
}

impl BoltError {
    fn in_page(page: &[u8], what: &'static str) -> Self {
        Self::Page(page::number(page).unwrap_or_default(), what)
    }
}

/// Returns the consistent index and the revision of the database in a file.
pub(crate) fn position(path: &Path) -> Result<Position, DatabaseError> {
    read(path, Database::position)
}

/// Whether the older meta page leads to later writes than the newer one. The disk has then lost a
/// write, or etcd's last commit was interrupted.
pub(super) fn is_behind_older_root(path: &Path) -> bool {
    read(path, |newer| has_later_writes_in_older_root(newer, path)).unwrap_or(false)
}

fn has_later_writes_in_older_root(newer: &Database, path: &Path) -> Result<bool, BoltError> {
    let Some(&root) = MetaPage::read(&newer.file).get(1) else { return Ok(false) };
    let older = Database { file: newer.file.try_clone()?, length: newer.length, root };
    let position = newer.position()?;

    // `etcdutl snapshot restore` sets the index back to the number of members. In a restored
    // database, a higher index in the older meta page is therefore no sign of a lost write.
    let is_restored = members(path).is_ok_and(|members| position.index <= members.len() as u64);
    let last_key = older.bucket(b"key").and_then(|keys| keys.last()).ok().flatten();
    let last_revision = last_key.and_then(|key| Revision::parse(&key));
    if last_revision.is_some_and(|last| last.main > position.revision) {
        return Ok(true);
    }
    Ok(older.index()? > position.index && !is_restored)
}

/// Whether etcd gives this name to a database in `member/snap`: the member's database, a received
/// snapshot, or the copy of a defragmentation.
pub(super) fn is_named_by_etcd(name: &str) -> bool {
    name == "db" || name.ends_with(".snap.db") || name.starts_with("db.tmp")
}

/// Returns the revision that a database was last compacted at, or 0.
pub(crate) fn compacted(path: &Path) -> Result<i64, DatabaseError> {
    read(path, Database::compacted)
}

/// Returns the revision of the last change that a database still has, or 0. `etcdutl snapshot
/// restore` adds its `--bump-revision` to this number.
pub(crate) fn last_change(path: &Path) -> Result<i64, DatabaseError> {
    read(path, |database| Ok(database.last_change()?.unwrap_or_default()))
}

/// Returns the version that the cluster had agreed on when a database was last written, such as
/// `3.5.0`.
pub(crate) fn cluster_version(path: &Path) -> Result<Option<String>, DatabaseError> {
    read(path, |database| {
        let version = database.bucket(b"cluster")?.get(b"clusterVersion")?;
        Ok(version.map(|version| String::from_utf8_lossy(&version).into_owned()))
    })
}

/// Returns the alarms in a database, each as an encoded `AlarmMember`. Reads only the bucket's
/// first leaf, which has room for all alarms of a cluster.
pub(crate) fn alarms(path: &Path) -> Result<Vec<Vec<u8>>, DatabaseError> {
    read(path, |database| {
        let page = database.bucket(b"alarm")?.leaf(|_| 0)?;
        Ok(entries(&page)?.iter().map(|entry| entry.key.to_vec()).collect())
    })
}

/// Returns the members in a database, each as JSON. Reads only the bucket's first leaf, which has
/// room for more members than a cluster should have.
pub(crate) fn members(path: &Path) -> Result<Vec<Vec<u8>>, DatabaseError> {
    read(path, |database| {
        let page = database.bucket(b"members")?.leaf(|_| 0)?;
        Ok(entries(&page)?.iter().map(|entry| entry.value.to_vec()).collect())
    })
}

/// Returns the revision of the users and roles in a database.
pub(crate) fn auth_revision(path: &Path) -> Option<u64> {
    let value = read(path, |database| database.bucket(b"auth")?.get(b"authRevision")).ok()?;
    bytes(&value?, 0).map(u64::from_be_bytes)
}

/// Whether a database records the removal of a member. etcd never gives that id to a member again.
pub(crate) fn has_removed(path: &Path, member: u64) -> Result<bool, DatabaseError> {
    let key = format!("{member:x}");
    read(path, |database| Ok(database.bucket(b"members_removed")?.get(key.as_bytes())?.is_some()))
}

/// A write or a deletion of a key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Change<'a> {
    pub(crate) revision: i64,
    pub(crate) is_deletion: bool,
    /// An encoded `mvccpb.KeyValue`.
    pub(crate) pair: &'a [u8],
    /// Where the value is. `None` if a salvage has already checked the value.
    pub(super) place: Option<EntryInPage<'a>>,
}

impl<'a> Change<'a> {
    pub(crate) fn decode(self) -> io::Result<Pair<'a>> {
        let pair = Pair::decode(self.pair).filter(|pair| pair.fit(self.revision, self.is_deletion));
        pair.ok_or_else(|| {
            io::Error::other(format!("the key of revision {} is unreadable", self.revision))
        })
    }

    /// Whether the value looks damaged. A client may have written such a value, though.
    pub(super) fn seems_overwritten(self) -> bool {
        self.place.is_some_and(|EntryInPage { entry, page, page_size }| {
            entry.seems_overwritten(page, page_size)
        })
    }
}

/// An entry with the page that contains the entry.
#[derive(Clone, Copy, Debug)]
pub(super) struct EntryInPage<'a> {
    entry: &'a Entry<'a>,
    page: &'a [u8],
    page_size: usize,
}

/// The revisions that can be read from a database.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Revisions {
    pub(crate) compacted: i64,
    pub(crate) last: i64,
}

/// At which damage a visit fails.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Checks {
    /// Only at what can't be read.
    Basic,
    /// Also at malformed or outdated pages, and at missing revisions. Values aren't inspected.
    Strict,
}

/// Visits the changes after a revision, the newest first. Returns `None` if etcd has written
/// meanwhile, so that the visits must be discarded.
pub(super) fn visit_changes(
    path: &Path,
    after: i64,
    checks: Checks,
    visit: impl FnMut(Change<'_>) -> io::Result<()>,
) -> Result<Option<Revisions>, DatabaseError> {
    read(path, |database| {
        let visited = database.compacted().and_then(|compacted| {
            ChangeWalker { database, after, checks, compacted, oldest: None, visit }.run()?;
            Ok(Revisions { compacted, last: database.last_change()?.unwrap_or(1).max(compacted) })
        });
        // After a write, even an error of the visit may only stem from a reused page.
        let is_unchanged =
            Database::open(File::open(path)?)?.root.transaction == database.root.transaction;
        if is_unchanged { visited.map(Some) } else { Ok(None) }
    })
}

fn read<T>(
    path: &Path,
    read: impl FnOnce(&Database) -> Result<T, BoltError>,
) -> Result<T, DatabaseError> {
    let found =
        File::open(path).map_err(BoltError::from).and_then(|file| read(&Database::open(file)?));
    found.map_err(|error| DatabaseError { path: path.to_owned(), error })
}

/// Whether no etcd uses a data directory. etcd closes the WAL before the database.
pub(crate) fn is_closed(data: &Path) -> bool {
    // etcd holds an exclusive lock. A file that can't be opened says nothing, and is no reason to
    // wait.
    let file = File::open(data.join("member/snap/db"));
    file.map_or(true, |file| flock(&file, FlockOperation::NonBlockingLockShared).is_ok())
}

struct Database {
    file: File,
    /// Length of the file, in bytes.
    length: u64,
    root: MetaPage,
}

/// A bbolt bucket: one tree of a database.
struct Bucket<'a> {
    database: &'a Database,
    tree: BucketRoot,
}

impl Database {
    fn open(file: File) -> Result<Self, BoltError> {
        // Of the two meta pages, one may be half written.
        let root = *MetaPage::read(&file)
            .first()
            .ok_or(BoltError::Damaged("both meta pages are damaged"))?;
        Ok(Self { length: file.metadata()?.len(), file, root })
    }

    fn position(&self) -> Result<Position, BoltError> {
        // The first key of an empty store gets revision 2. A compaction can remove the last change,
        // if that change was a deletion.
        Ok(Position {
            index: self.index()?,
            revision: self.last_change()?.unwrap_or(1).max(self.compacted()?),
        })
    }

    fn index(&self) -> Result<u64, BoltError> {
        let index = self.bucket(b"meta")?.get(b"consistent_index")?;
        // etcd 3.4 begins without an index.
        Ok(index.and_then(|value| bytes(&value, 0)).map_or_default(u64::from_be_bytes))
    }

    fn compacted(&self) -> Result<i64, BoltError> {
        let revision = self.bucket(b"meta")?.get(b"scheduledCompactRev")?;
        Ok(revision.and_then(|value| bytes(&value, 0)).map_or_default(i64::from_be_bytes))
    }

    fn last_change(&self) -> Result<Option<i64>, BoltError> {
        Ok(self.bucket(b"key")?.last()?.and_then(|key| bytes(&key, 0)).map(i64::from_be_bytes))
    }

    fn page(&self, number: u64) -> Result<Vec<u8>, BoltError> {
        let mut page = PageBuffer::default();
        self.read_page(number, &mut page).map(|()| page.to_vec())
    }

    /// Reads a page into a buffer that may have been used before.
    fn read_page(&self, number: u64, page: &mut PageBuffer) -> Result<(), BoltError> {
        let size = self.root.page_size;
        let at = number.checked_mul(size as u64).filter(|at| *at < self.length);
        let at = at.ok_or(BoltError::Page(number, "is beyond its end"))?;

        // Only the header says how many overflow pages follow. Guess that the page is as long as
        // the one that was in the buffer, which mostly saves the second read below.
        let expected = (page.len() as u64).min(self.length - at).min(READ_AHEAD_MAX);
        let read = usize::try_from(expected).unwrap_or_default().max(size);
        page.resize(read);
        self.file.read_exact_at(page, at)?;

        if page::number(page) != Some(number) || !matches!(page::flags(page), BRANCH | LEAF) {
            return Err(BoltError::Page(number, "is overwritten"));
        }

        let length = page::length(page, size);
        if length > PAGE_MAX.min(self.length - at) {
            return Err(BoltError::Page(number, "has an impossible length"));
        }

        page.resize(usize::try_from(length).unwrap_or_default());
        self.file.read_exact_at(page.get_mut(read..).unwrap_or_default(), at + read as u64)?;
        Ok(())
    }

    fn bucket(&self, name: &[u8]) -> Result<Bucket<'_>, BoltError> {
        let value = Bucket { database: self, tree: BucketRoot::Page(self.root.page) }.get(name)?;
        let value = value.ok_or(BoltError::Damaged("a bucket is missing"))?;
        let tree = BucketRoot::parse(&value).ok_or(BoltError::Damaged("a bucket is cut off"))?;
        Ok(Bucket { database: self, tree })
    }
}

/// A visit of the changes, the newest first.
struct ChangeWalker<'a, V> {
    database: &'a Database,
    after: i64,
    checks: Checks,
    compacted: i64,
    /// The oldest change so far, which is the one that was visited last.
    oldest: Option<Revision>,
    visit: V,
}

impl<V: FnMut(Change<'_>) -> io::Result<()>> ChangeWalker<'_, V> {
    fn run(mut self) -> Result<(), BoltError> {
        let has_seen_all =
            self.enter(&self.database.bucket(b"key")?.first_page()?, None, DEPTH_MAX)?;
        if has_seen_all { self.check_follows(Revision::MIN) } else { Ok(()) }
    }

    /// Visits the leaves below a page, whose first key must be `first`, according to the parent.
    /// `depth` counts down from `DEPTH_MAX` at the root. Returns whether older changes are wanted.
    fn enter(
        &mut self,
        page: &[u8],
        first: Option<&[u8]>,
        depth: usize,
    ) -> Result<bool, BoltError> {
        let below = depth.checked_sub(1).ok_or(BoltError::Damaged("its pages lead in a circle"))?;
        let entries = entries(page)?;

        // bbolt removes every empty page but the root. Reject any other: it has no revision that
        // could be out of order, so damaged branches could lead to it almost endlessly.
        let is_root = depth >= DEPTH_MAX;
        if entries.is_empty() && !is_root {
            return Err(BoltError::Damaged("a page is empty"));
        }
        if self.checks == Checks::Strict && !is_well_formed(page, &entries, first) {
            return Err(BoltError::in_page(page, "is damaged or outdated"));
        }

        let mut buffer = PageBuffer::default();
        for (seen, entry) in entries.iter().rev().enumerate() {
            let goes_on = if let Some(child) = entry.child {
                self.database.read_page(child, &mut buffer)?;
                self.enter(&buffer, Some(entry.key), below)?
            } else {
                let place = EntryInPage { entry, page, page_size: self.database.root.page_size };
                let ends_leaf = seen == 0;
                self.visit_entry(place, ends_leaf)?
            };
            if !goes_on {
                return Ok(false);
            }
        }

        Ok(true)
    }

    /// Visits one change. Returns whether older changes are wanted.
    fn visit_entry(
        &mut self,
        place @ EntryInPage { entry, .. }: EntryInPage<'_>,
        ends_leaf: bool,
    ) -> Result<bool, BoltError> {
        let revision = Revision::parse(entry.key);
        let Some(revision) =
            revision.filter(|revision| *revision >= Revision::MIN && !entry.is_bucket)
        else {
            return Err(BoltError::Damaged("a revision is impossible"));
        };
        if self.oldest.is_some_and(|oldest| oldest <= revision) {
            return Err(BoltError::Damaged("its revisions are out of order"));
        }

        if ends_leaf {
            self.check_follows(revision.next())?;
        }

        self.oldest = Some(revision);
        let is_wanted = revision.main > self.after;
        if is_wanted && !leaf::is_bump(entry) {
            let is_deletion = leaf::is_deletion(entry);
            (self.visit)(Change {
                revision: revision.main,
                is_deletion,
                pair: entry.value,
                place: Some(place),
            })?;
        }

        Ok(is_wanted)
    }

    /// Fails if changes are missing between the revision `due` and the leaf that was visited last.
    /// A database that a salvage has written is known to lack revisions, and never fails.
    fn check_follows(&self, due: Revision) -> Result<(), BoltError> {
        match self.oldest.and_then(|oldest| leaf::find_hole(due, oldest, self.compacted)) {
            Some(hole) if self.checks == Checks::Strict && !self.database.root.is_salvaged() => {
                Err(BoltError::Hole(hole.end.main))
            }
            _ => Ok(()),
        }
    }
}

fn is_well_formed(page: &[u8], entries: &[Entry<'_>], first: Option<&[u8]>) -> bool {
    first.is_none_or(|first| entries.first().is_some_and(|entry| entry.key == first))
        && match page::flags(page) {
            BRANCH => page::is_start(page),
            LEAF => page::is_packed(page, entries),
            _ => false,
        }
}

impl Bucket<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, BoltError> {
        // In a branch, only the last child that doesn't begin after the key can contain the key.
        let page = self.leaf(|entries| {
            let after = entries.iter().position(|entry| entry.key > key);
            after.unwrap_or(entries.len()).saturating_sub(1)
        })?;
        let found = entries(&page)?.into_iter().find(|entry| entry.key == key);
        Ok(found.map(|entry| entry.value.to_vec()))
    }

    fn last(&self) -> Result<Option<Vec<u8>>, BoltError> {
        let page = self.leaf(|entries| entries.len().saturating_sub(1))?;
        Ok(entries(&page)?.last().map(|entry| entry.key.to_vec()))
    }

    fn first_page(&self) -> Result<Vec<u8>, BoltError> {
        match &self.tree {
            BucketRoot::Page(number) => self.database.page(*number),
            BucketRoot::Inline(page) => Ok(page.clone()),
        }
    }

    /// Goes down the tree, to the child with the number that `choose` returns.
    fn leaf(&self, choose: impl Fn(&[Entry<'_>]) -> usize) -> Result<Vec<u8>, BoltError> {
        let mut page = self.first_page()?;
        for _ in 0..DEPTH_MAX {
            if page::flags(&page) != BRANCH {
                return Ok(page);
            }
            let children = entries(&page)?;
            let child = children.get(choose(&children)).and_then(|entry| entry.child);
            page = self.database.page(child.ok_or(BoltError::Damaged("a branch is empty"))?)?;
        }

        Err(BoltError::Damaged("its pages lead in a circle"))
    }
}

fn entries(page: &[u8]) -> Result<Vec<Entry<'_>>, BoltError> {
    page::entries(page).ok_or_else(|| BoltError::in_page(page, "is cut off"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::data_dir::page::{HEADER_BYTES, header};

    const SIZE: usize = 4096;

    /// Writes a page: its header, its table, and the keys and values.
    fn page(number: u64, flags: u16, entries: &[(&[u8], Vec<u8>)]) -> Vec<u8> {
        let mut page = header(number, flags, entries.len().try_into().unwrap(), 0);

        let word = |number: usize| u32::try_from(number).unwrap().to_le_bytes();
        let mut data = Vec::new();
        for (position, (key, value)) in entries.iter().enumerate() {
            let offset = word((entries.len() - position) * HEADER_BYTES + data.len());
            let length = word(key.len());
            if flags == BRANCH {
                page.extend([offset, length].concat());
                page.extend(value);
                data.extend(*key);
            } else {
                page.extend([[0; 4], offset, length, word(value.len())].concat());
                data.extend([*key, value].concat());
            }
        }

        page.extend(data);
        page
    }

    fn meta(number: u64, root: u64, transaction: u64) -> Vec<u8> {
        MetaPage { pages: 9, page_size: SIZE, page: root, transaction }.encode(number)
    }

    fn child(number: u64) -> Vec<u8> {
        number.to_le_bytes().to_vec()
    }

    fn bucket(root: u64, inline: &[u8]) -> Vec<u8> {
        [&root.to_le_bytes()[..], &[0; 8], inline].concat()
    }

    fn revision(number: i64) -> Vec<u8> {
        [&number.to_be_bytes()[..], b"_", &[0; 8]].concat()
    }

    /// Creates a database whose older root leads nowhere.
    fn database() -> Vec<Vec<u8>> {
        let number = 812_u64.to_be_bytes().to_vec();
        let index = page(0, LEAF, &[(b"consistent_index", number), (b"term", vec![2])]);
        let (low, high) = (revision(2), revision(7));
        vec![
            meta(0, 3, 9),
            meta(1, 8, 8),
            Vec::new(),
            page(3, LEAF, &[(b"key", bucket(4, &[])), (b"meta", bucket(0, &index))]),
            page(4, BRANCH, &[(&low, child(5)), (&high, child(6))]),
            page(5, LEAF, &[(&low, vec![1]), (&revision(3), vec![2])]),
            page(6, LEAF, &[(&high, vec![3]), (&revision(9), vec![4])]),
        ]
    }

    fn written(pages: &[Vec<u8>]) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        let padded = pages.iter().flat_map(|page| {
            let mut page = page.clone();
            page.resize(SIZE, 0);
            page
        });
        std::fs::write(file.path(), padded.collect::<Vec<_>>()).unwrap();
        file
    }

    #[test]
    fn position_is_read_from_the_newest_root() {
        let expected = Position { index: 812, revision: 9 };
        assert_eq!(position(written(&database()).path()).unwrap(), expected);

        // The other page is being written.
        let mut torn = database();
        torn[1] = meta(1, 8, 10);
        torn[1][HEADER_BYTES + 20] ^= 1;

        assert_eq!(position(written(&torn).path()).unwrap(), expected);
        let mut first = database();
        first.swap(0, 1);
        assert_eq!(position(written(&first).path()).unwrap(), expected);
    }

    #[test]
    fn damaged_database_is_an_error() {
        for length in 0..6 {
            assert!(position(written(&database()[..length]).path()).is_err(), "{length} pages");
        }

        // Every byte of the pages that lead to the position.
        for (number, length) in [(0, 80), (3, 200), (4, 90), (6, 90)] {
            for at in 0..length {
                let mut pages = database();
                if let Some(byte) = pages[number].get_mut(at) {
                    *byte ^= 0xff;
                }
                // What matters is that it ends, whatever it returns.
                let _ = position(written(&pages).path());
            }
        }

        let mut circle = database();
        circle[4] = page(4, BRANCH, &[(b"", child(4))]);
        assert!(position(written(&circle).path()).unwrap_err().to_string().contains("circle"));
    }
}

//! Follows the trees from a root page, and notes the damaged pages and the *gaps*: the ranges of
//! revisions that those pages had.
//!
//! In bbolt, the root's tree lists the buckets, and each bucket is a tree of its own. One
//! `TreeWalker` walks all these trees, with a `LeafVisitor` for each of the three kinds: the list
//! of buckets, a small bucket, and the bucket `key`.

use std::collections::BTreeMap;
use std::ops::Range;

use super::pages::{Extent, Pages, Run};
use crate::backup::data_dir::leaf::{self, Revision};
use crate::backup::data_dir::page::{
    self, BRANCH, BucketRoot, DEPTH_MAX, Entry, HEADER_BYTES, LEAF, MetaPage, bytes,
};

/// The buckets that etcd creates, apart from `key`.
pub(super) const BUCKETS: [&str; 9] = [
    "alarm",
    "auth",
    "authRoles",
    "authUsers",
    "cluster",
    "lease",
    "members",
    "members_removed",
    "meta",
];

pub(super) type FoundBucket = BTreeMap<Vec<u8>, Vec<u8>>;

/// The content of all buckets except `key`. Those buckets are small.
#[derive(Clone, Debug, Default)]
pub(crate) struct Buckets {
    pub(super) entries: BTreeMap<&'static str, FoundBucket>,
    /// The buckets that may lack entries because of a damaged page.
    pub(super) incomplete: Vec<&'static str>,
}

/// The number of a page that is damaged.
#[derive(Debug, thiserror::Error)]
#[error("is damaged at page {0}")]
pub(crate) struct PageError(pub(super) u64);

impl Buckets {
    /// Reads the small buckets, without walking the bucket `key`.
    pub(super) fn read(pages: &Pages, root: MetaPage) -> Result<Self, PageError> {
        let (mut walker, directory) = TreeWalker::begin(pages, Some(root));
        let buckets = walker.read_buckets(&directory);
        walker.lost.first().map_or(Ok(buckets), |page| Err(PageError(*page)))
    }

    pub(crate) fn get(&self, bucket: &str, key: &[u8]) -> Option<&[u8]> {
        self.entries.get(bucket)?.get(key).map(Vec::as_slice)
    }

    pub(crate) fn keys(&self, bucket: &str) -> impl Iterator<Item = &[u8]> {
        self.entries.get(bucket).into_iter().flat_map(FoundBucket::keys).map(Vec::as_slice)
    }

    pub(crate) fn has_authentication(&self) -> bool {
        self.get("auth", b"authEnabled") == Some(&[1])
    }

    /// Returns a number of the bucket `meta`. For a revision, that number is the main revision.
    pub(crate) fn number(&self, key: &str) -> Option<i64> {
        let value = self.get("meta", key.as_bytes())?;
        bytes(value, 0).map(i64::from_be_bytes).filter(|number| (0..1 << 62).contains(number))
    }

    /// Returns the revision of the last compaction, or `None` if the bucket `meta` has lost that
    /// key.
    pub(crate) fn compacted(&self) -> Option<i64> {
        self.number("scheduledCompactRev")
            .or_else(|| (!self.incomplete.contains(&"meta")).then_some(0))
    }
}

/// The intact changes and buckets that a root page leads to, and what is missing.
#[derive(Default)]
pub(super) struct TreeSurvey {
    pub(super) runs: Vec<Run>,
    /// The revisions that damaged or outdated pages may hide, in ascending order.
    pub(super) gaps: Vec<Range<Revision>>,
    /// The revision of the last change in `runs`.
    pub(super) last: i64,
    pub(super) buckets: Buckets,
    /// The numbers of the damaged pages.
    pub(super) lost: Vec<u64>,
    /// For each page, whether the page is an intact part of a tree.
    pub(super) reached: Vec<bool>,
}

/// The keys that a branch promises for a child. The child begins with exactly `first`.
#[derive(Clone, Copy, Default)]
struct KeyBounds<'a> {
    first: Option<&'a [u8]>,
    end: Option<&'a [u8]>,
}

impl KeyBounds<'_> {
    fn fit(self, entries: &[Entry<'_>]) -> bool {
        let found = entries.first().map(|entry| entry.key);
        entries.is_sorted_by(|one, next| one.key < next.key)
            && self.first.is_none_or(|first| found == Some(first))
            && self.end.is_none_or(|end| entries.last().is_none_or(|last| last.key < end))
    }

    fn revisions(self) -> Range<Revision> {
        let parse = |key: Option<&[u8]>| key.and_then(Revision::parse);
        parse(self.first).unwrap_or(Revision::MIN)..parse(self.end).unwrap_or(Revision::MAX)
    }
}

/// Where a bucket's tree begins, and where the file has the page of an inline bucket.
type BucketStart = (BucketRoot, Extent);

/// Visits the leaves of a tree, in key order.
trait LeafVisitor {
    /// Returns `false` for a damaged leaf.
    fn visit_leaf(&mut self, extent: Extent, page: &[u8], entries: &[Entry<'_>]) -> bool;

    /// Notes that the keys within these bounds can't be read.
    fn visit_gap(&mut self, bounds: KeyBounds<'_>);

    /// Whether a branch of the visited tree can have this key.
    fn is_key(_: &[u8]) -> bool {
        true
    }
}

struct TreeWalker<'a> {
    pages: &'a Pages,
    lost: Vec<u64>,
    reached: Vec<bool>,
}

impl TreeSurvey {
    /// Without a root, everything is a gap.
    pub(super) fn from_pages(pages: &Pages, root: Option<MetaPage>) -> Self {
        let (mut walker, directory) = TreeWalker::begin(pages, root);
        let buckets = walker.read_buckets(&directory);
        let is_salvaged = root.is_some_and(MetaPage::is_salvaged);
        // A database that an earlier salvage has written is known to lack revisions.
        let complete_after = if is_salvaged { None } else { buckets.compacted() };
        let mut changes =
            ChangeSurveyor { pages, complete_after, next: Revision::MIN, survey: Self::default() };

        match directory.starts.get(&b"key"[..]) {
            Some(start) => walker.walk(start, &mut changes),
            None => changes.visit_gap(KeyBounds::default()),
        }
        Self { buckets, lost: walker.lost, reached: walker.reached, ..changes.survey }
    }

    pub(super) const fn is_intact(&self) -> bool {
        self.gaps.is_empty() && self.lost.is_empty()
    }

    /// Whether the top page of the bucket `key` is lost.
    pub(super) fn is_rootless(&self) -> bool {
        self.gaps.first() == Some(&(Revision::MIN..Revision::MAX))
    }
}

/// Reads the inline buckets from a leaf that lists buckets, and that no meta page leads to. Also
/// returns the start of the bucket `key`, if that bucket is inline.
pub(super) fn read_inline(
    pages: &Pages,
    extent: Extent,
    page: &[u8],
) -> Option<(Buckets, Option<BucketStart>)> {
    let mut directory = BucketDirectory { pages, starts: BTreeMap::new(), is_incomplete: true };
    if !directory.visit_leaf(extent, page, &page::entries(page)?) {
        return None;
    }

    // The pages that a detached leaf points to may have been reused.
    directory.starts.retain(|_, (tree, _)| matches!(tree, BucketRoot::Inline(_)));
    let buckets =
        TreeWalker { pages, lost: Vec::new(), reached: Vec::new() }.read_buckets(&directory);
    Some((buckets, directory.starts.remove(&b"key"[..])))
}

impl<'a> TreeWalker<'a> {
    /// Reads which buckets a root has.
    fn begin(pages: &'a Pages, root: Option<MetaPage>) -> (Self, BucketDirectory<'a>) {
        let reached = vec![false; usize::try_from(pages.count()).unwrap_or_default()];
        let mut walker = Self { pages, lost: Vec::new(), reached };
        let mut directory =
            BucketDirectory { pages, starts: BTreeMap::new(), is_incomplete: root.is_none() };
        if let Some(root) = root {
            walker.descend(root.page, KeyBounds::default(), DEPTH_MAX, &mut directory);
        }
        (walker, directory)
    }

    fn read_buckets(&mut self, directory: &BucketDirectory<'_>) -> Buckets {
        let mut buckets = Buckets::default();
        for name in BUCKETS {
            let bucket = FoundBucket::new();
            let mut copy = BucketCopier { pages: self.pages, name, bucket, is_incomplete: false };
            match directory.starts.get(name.as_bytes()) {
                Some(start) => self.walk(start, &mut copy),
                None => copy.is_incomplete = directory.is_incomplete,
            }

            if copy.is_incomplete {
                buckets.incomplete.push(name);
            }
            buckets.entries.insert(name, copy.bucket);
        }

        buckets
    }

    fn walk(&mut self, (tree, extent): &BucketStart, visitor: &mut impl LeafVisitor) {
        match tree {
            BucketRoot::Page(number) => {
                self.descend(*number, KeyBounds::default(), DEPTH_MAX, visitor);
            }
            BucketRoot::Inline(page) => {
                let entries = page::entries(page).filter(|entries| {
                    page::flags(page) == LEAF && KeyBounds::default().fit(entries)
                });
                if !entries.is_some_and(|entries| visitor.visit_leaf(*extent, page, &entries)) {
                    self.lost.push(extent.at / self.pages.size as u64);
                    visitor.visit_gap(KeyBounds::default());
                }
            }
        }
    }

    fn descend(
        &mut self,
        number: u64,
        bounds: KeyBounds<'_>,
        depth: usize,
        visitor: &mut impl LeafVisitor,
    ) {
        if self.enter(number, bounds, depth, visitor).is_none() {
            self.lost.push(number);
            visitor.visit_gap(bounds);
        }
    }

    /// Returns `None` if the page itself is damaged.
    fn enter<V: LeafVisitor>(
        &mut self,
        number: u64,
        bounds: KeyBounds<'_>,
        depth: usize,
        visitor: &mut V,
    ) -> Option<()> {
        let first = usize::try_from(number).ok()?;
        let below = depth.checked_sub(1)?;
        // In an intact tree, only one path leads to a page.
        if *self.reached.get(first)? {
            return None;
        }

        let (extent, page) =
            self.pages.read(number).filter(|(_, page)| page::number(page) == Some(number))?;
        let entries = page::entries(&page).filter(|entries| bounds.fit(entries))?;
        let is_intact = match page::flags(&page) {
            BRANCH => entries.iter().all(|entry| V::is_key(entry.key)),
            LEAF => visitor.visit_leaf(extent, &page, &entries),
            _ => false,
        };
        if !is_intact {
            return None;
        }

        let page_count = page.len().div_ceil(self.pages.size);
        for is_reached in self.reached.iter_mut().skip(first).take(page_count) {
            *is_reached = true;
        }

        for (at, entry) in entries.iter().enumerate() {
            let Some(child) = entry.child else { break };
            let end = entries.get(at + 1).map(|next| next.key).or(bounds.end);
            self.descend(child, KeyBounds { first: Some(entry.key), end }, below, visitor);
        }
        Some(())
    }
}

/// Collects the buckets of a root.
struct BucketDirectory<'a> {
    pages: &'a Pages,
    starts: BTreeMap<Vec<u8>, BucketStart>,
    is_incomplete: bool,
}

impl BucketDirectory<'_> {
    /// Returns the start of the bucket that an entry of the root describes, or `None` if the entry
    /// is damaged.
    fn parse_start(&self, extent: Extent, page: &[u8], entry: &Entry<'_>) -> Option<BucketStart> {
        let length = entry.value.len().checked_sub(HEADER_BYTES)?;
        // The value is the bucket's header, and `length` bytes of an inline page. Without inline
        // entries it is mostly zeros by nature, which must not count as an overwritten sector.
        let has_inline_entries = length > HEADER_BYTES;
        let is_intact =
            entry.is_bucket && (!has_inline_entries || !self.pages.is_suspect(entry, page));
        if !is_intact {
            return None;
        }

        let inline = Extent { at: extent.at + (entry.place.end - length) as u64, length };
        Some((BucketRoot::parse(entry.value)?, inline))
    }
}

impl LeafVisitor for BucketDirectory<'_> {
    fn visit_leaf(&mut self, extent: Extent, page: &[u8], entries: &[Entry<'_>]) -> bool {
        let mut starts = Vec::new();
        for entry in entries {
            let Some(start) = self.parse_start(extent, page, entry) else { return false };
            starts.push((entry.key.to_vec(), start));
        }

        self.starts.extend(starts);
        !entries.is_empty()
    }

    fn visit_gap(&mut self, _: KeyBounds<'_>) {
        self.is_incomplete = true;
    }
}

/// Copies a small bucket.
struct BucketCopier<'a> {
    pages: &'a Pages,
    name: &'static str,
    bucket: FoundBucket,
    is_incomplete: bool,
}

impl BucketCopier<'_> {
    /// Whether an entry is damaged, or belongs to another bucket.
    fn is_foreign(&self, entry: &Entry<'_>, page: &[u8]) -> bool {
        entry.is_bucket
            || !can_be_in(self.name, entry)
            || page::is_zero(entry.key)
            || Revision::parse(entry.key).is_some()
            || self.pages.is_suspect(entry, page)
    }
}

impl LeafVisitor for BucketCopier<'_> {
    fn visit_leaf(&mut self, _: Extent, page: &[u8], entries: &[Entry<'_>]) -> bool {
        if entries.iter().any(|entry| self.is_foreign(entry, page)) {
            return false;
        }

        self.bucket.extend(entries.iter().map(|entry| (entry.key.to_vec(), entry.value.to_vec())));
        true
    }

    fn visit_gap(&mut self, _: KeyBounds<'_>) {
        self.is_incomplete = true;
    }
}

/// Whether an entry has the format of this bucket. After a lost write, a page can still have the
/// entries of another bucket, at which etcd would panic.
fn can_be_in(bucket: &str, entry: &Entry<'_>) -> bool {
    match (bucket, entry.value) {
        // The values are protobuf. A lease begins with the tag 0x08 of its id. A user or a role
        // begins with the tag 0x0a of its name, which is also the key.
        ("lease", [0x08, ..]) => entry.key.len() == 8,
        ("authUsers" | "authRoles", [0x0a, rest @ ..]) => {
            let mut rest = rest;
            prost::decode_length_delimiter(&mut rest) == Ok(entry.key.len())
                && rest.starts_with(entry.key)
        }
        ("lease" | "authUsers" | "authRoles", _) => false,
        _ => true,
    }
}

/// Lists the leaves of the bucket `key`.
struct ChangeSurveyor<'a> {
    pages: &'a Pages,
    /// The last compaction. Each revision after it must have a change. `None` if that can't be
    /// checked.
    complete_after: Option<i64>,
    /// The earliest revision that is neither in a run nor in a gap.
    next: Revision,
    survey: TreeSurvey,
}

impl LeafVisitor for ChangeSurveyor<'_> {
    fn visit_leaf(&mut self, leaf: Extent, page: &[u8], entries: &[Entry<'_>]) -> bool {
        let revisions = self.pages.check_leaf(page);
        if revisions.contains(&None) {
            return false;
        }
        let (Some(&Some(first)), Some(Some(last))) = (revisions.first(), revisions.last()) else {
            return true;
        };
        if first < self.next {
            return false;
        }

        let survey = &mut self.survey;
        // Even between intact leaves, revisions can be missing: if a disk drops a write, an
        // outdated page stays in the file.
        let hole = self.complete_after.and_then(|after| leaf::find_hole(self.next, first, after));
        survey.gaps.extend(hole);
        self.next = last.next();
        survey.runs.push(Run { leaf, entries: 0..entries.len(), first });
        survey.last = last.main;
        true
    }

    fn visit_gap(&mut self, bounds: KeyBounds<'_>) {
        let Range { start, end } = bounds.revisions();
        let gap = start.max(self.next)..end.max(self.next);
        self.next = gap.end;
        self.survey.gaps.push(gap);
    }

    fn is_key(key: &[u8]) -> bool {
        Revision::parse(key).is_some()
    }
}

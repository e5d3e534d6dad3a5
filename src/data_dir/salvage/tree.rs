//! Follows the trees from a root, and notes where they are broken.

use std::collections::BTreeMap;
use std::ops::Range;

use super::pages::{Extent, Pages, Run};
use crate::data_dir::leaf::{self, Revision};
use crate::data_dir::page::{self, BRANCH, DEPTH, Entry, HEADER, LEAF, Root, Tree, bytes};

/// The buckets that etcd creates, apart from `key`.
pub(super) const BUCKETS: [&str; 9] =
    ["alarm", "auth", "authRoles", "authUsers", "cluster", "lease", "members", "members_removed", "meta"];

pub(super) type Bucket = BTreeMap<Vec<u8>, Vec<u8>>;

/// The buckets apart from `key`, which are small.
#[derive(Clone, Debug, Default)]
pub(crate) struct Buckets {
    pub(super) entries: BTreeMap<&'static str, Bucket>,
    pub(super) incomplete: Vec<&'static str>,
}

impl Buckets {
    /// Reads them alone. The error is the number of a damaged page.
    pub(super) fn read(pages: &Pages, root: Root) -> Result<Self, u64> {
        let (mut walker, names) = Walker::begin(pages, Some(root));
        let buckets = walker.read_buckets(&names);
        walker.lost.first().map_or(Ok(buckets), |page| Err(*page))
    }

    pub(crate) fn get(&self, bucket: &str, key: &[u8]) -> Option<&[u8]> {
        self.entries.get(bucket)?.get(key).map(Vec::as_slice)
    }

    pub(crate) fn keys(&self, bucket: &str) -> impl Iterator<Item = &[u8]> {
        self.entries.get(bucket).into_iter().flat_map(Bucket::keys).map(Vec::as_slice)
    }

    pub(crate) fn has_authentication(&self) -> bool {
        self.get("auth", b"authEnabled") == Some(&[1])
    }

    /// Returns a number of the bucket `meta`. A revision begins with its main part.
    pub(crate) fn number(&self, key: &str) -> Option<i64> {
        let value = self.get("meta", key.as_bytes())?;
        bytes(value, 0).map(i64::from_be_bytes).filter(|number| (0..1 << 62).contains(number))
    }

    /// Returns the revision of the last compaction, unless that is lost.
    pub(crate) fn compacted(&self) -> Option<i64> {
        self.number("scheduledCompactRev").or_else(|| (!self.incomplete.contains(&"meta")).then_some(0))
    }
}

/// What a root leads to.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) runs: Vec<Run>,
    /// In their order.
    pub(super) gaps: Vec<Range<Revision>>,
    /// The revision of the last change in `runs`.
    pub(super) last: i64,
    pub(super) buckets: Buckets,
    pub(super) lost: Vec<u64>,
    /// For each page, whether it is an intact part of a tree.
    pub(super) reached: Vec<bool>,
}

/// The keys that a branch promises for its child. The child begins with exactly `first`.
#[derive(Clone, Copy, Default)]
struct Bounds<'a> {
    first: Option<&'a [u8]>,
    end: Option<&'a [u8]>,
}

impl Bounds<'_> {
    fn fit(self, entries: &[Entry<'_>]) -> bool {
        entries.is_sorted_by(|one, next| one.key < next.key)
            && self.first.is_none_or(|first| entries.first().is_some_and(|entry| entry.key == first))
            && self.end.zip(entries.last()).is_none_or(|(end, last)| last.key < end)
    }

    fn revisions(self) -> Range<Revision> {
        let parse = |key: Option<&[u8]>| key.and_then(Revision::parse);
        parse(self.first).unwrap_or(Revision::MIN)..parse(self.end).unwrap_or(Revision::MAX)
    }
}

/// A bucket as its entry in the root describes it.
type Start = (Tree, Extent);

/// Takes the leaves of a tree, in their order.
trait Visitor {
    /// Returns `false` for a damaged leaf.
    fn take(&mut self, extent: Extent, page: &[u8], entries: &[Entry<'_>]) -> bool;
    fn miss(&mut self, bounds: Bounds<'_>);

    /// Whether a branch of its tree can have this key.
    fn is_key(_: &[u8]) -> bool {
        true
    }
}

struct Walker<'a> {
    pages: &'a Pages,
    lost: Vec<u64>,
    reached: Vec<bool>,
}

impl Survey {
    /// Without a root, everything is a gap.
    pub(super) fn from_pages(pages: &Pages, root: Option<Root>) -> Self {
        let (mut walker, names) = Walker::begin(pages, root);
        let buckets = walker.read_buckets(&names);
        let mut changes = Changes {
            pages,
            complete_after: if root.is_some_and(Root::is_salvaged) { None } else { buckets.compacted() },
            next: Revision::MIN,
            survey: Self::default(),
        };

        match names.starts.get(&b"key"[..]) {
            Some(start) => walker.walk(start, &mut changes),
            None => changes.miss(Bounds::default()),
        }
        Self { buckets, lost: walker.lost, reached: walker.reached, ..changes.survey }
    }

    pub(super) const fn is_intact(&self) -> bool {
        self.gaps.is_empty() && self.lost.is_empty()
    }

    /// Whether the bucket `key` is lost from its top.
    pub(super) fn is_rootless(&self) -> bool {
        self.gaps.first() == Some(&(Revision::MIN..Revision::MAX))
    }
}

/// Reads the buckets that lie within a detached leaf of a root. Returns where it has the bucket `key`, too.
pub(super) fn read_inline(pages: &Pages, extent: Extent, page: &[u8]) -> Option<(Buckets, Option<Start>)> {
    let mut names = Names { pages, starts: BTreeMap::new(), is_incomplete: true };
    names.take(extent, page, &page::entries(page)?).then_some(())?;
    // The pages that it points to may have been reused.
    names.starts.retain(|_, (tree, _)| matches!(tree, Tree::Inline(_)));
    let buckets = Walker { pages, lost: Vec::new(), reached: Vec::new() }.read_buckets(&names);
    Some((buckets, names.starts.remove(&b"key"[..])))
}

impl<'a> Walker<'a> {
    /// Reads which buckets a root has.
    fn begin(pages: &'a Pages, root: Option<Root>) -> (Self, Names<'a>) {
        let reached = vec![false; usize::try_from(pages.count()).unwrap_or_default()];
        let mut walker = Self { pages, lost: Vec::new(), reached };
        let mut names = Names { pages, starts: BTreeMap::new(), is_incomplete: root.is_none() };
        if let Some(root) = root {
            walker.descend(root.page, Bounds::default(), DEPTH, &mut names);
        }
        (walker, names)
    }

    fn read_buckets(&mut self, names: &Names<'_>) -> Buckets {
        let mut buckets = Buckets::default();
        for name in BUCKETS {
            let mut copy = Copier { pages: self.pages, name, bucket: Bucket::new(), is_incomplete: false };
            match names.starts.get(name.as_bytes()) {
                Some(start) => self.walk(start, &mut copy),
                None => copy.is_incomplete = names.is_incomplete,
            }

            buckets.incomplete.extend(copy.is_incomplete.then_some(name));
            buckets.entries.insert(name, copy.bucket);
        }

        buckets
    }

    fn walk(&mut self, (tree, extent): &Start, visitor: &mut impl Visitor) {
        match tree {
            Tree::Page(number) => self.descend(*number, Bounds::default(), DEPTH, visitor),
            Tree::Inline(page) => {
                let entries =
                    page::entries(page).filter(|it| page::flags(page) == LEAF && Bounds::default().fit(it));
                if !entries.is_some_and(|entries| visitor.take(*extent, page, &entries)) {
                    self.lost.push(extent.at / self.pages.size as u64);
                    visitor.miss(Bounds::default());
                }
            }
        }
    }

    fn descend(&mut self, number: u64, bounds: Bounds<'_>, depth: usize, visitor: &mut impl Visitor) {
        if self.enter(number, bounds, depth, visitor).is_none() {
            self.lost.push(number);
            visitor.miss(bounds);
        }
    }

    /// Returns `None` if the page itself is damaged.
    fn enter<V: Visitor>(
        &mut self,
        number: u64,
        bounds: Bounds<'_>,
        depth: usize,
        visitor: &mut V,
    ) -> Option<()> {
        let (first, below) = (usize::try_from(number).ok()?, depth.checked_sub(1)?);
        self.reached.get(first).filter(|is_reached| !**is_reached)?;
        let (extent, page) =
            self.pages.read(number).filter(|(_, page)| page::number(page) == Some(number))?;
        let entries = page::entries(&page).filter(|entries| bounds.fit(entries))?;
        let is_intact = match page::flags(&page) {
            BRANCH => entries.iter().all(|entry| V::is_key(entry.key)),
            LEAF => visitor.take(extent, &page, &entries),
            _ => false,
        };

        is_intact.then_some(())?;
        self.reached
            .iter_mut()
            .skip(first)
            .take(page.len().div_ceil(self.pages.size))
            .for_each(|it| *it = true);

        for (at, entry) in entries.iter().enumerate() {
            let Some(child) = entry.child else { break };
            let end = entries.get(at + 1).map(|next| next.key).or(bounds.end);
            self.descend(child, Bounds { first: Some(entry.key), end }, below, visitor);
        }
        Some(())
    }
}

/// Collects the buckets of a root.
struct Names<'a> {
    pages: &'a Pages,
    starts: BTreeMap<Vec<u8>, Start>,
    is_incomplete: bool,
}

impl Visitor for Names<'_> {
    fn take(&mut self, extent: Extent, page: &[u8], entries: &[Entry<'_>]) -> bool {
        let start = |entry: &Entry<'_>| {
            let length = entry.value.len().checked_sub(HEADER)?;
            let inline = Extent { at: extent.at + (entry.place.end - length) as u64, length };
            // The header of an empty bucket has many zeros, but never a sector of them.
            let is_intact = entry.is_bucket && (length <= HEADER || !self.pages.is_suspect(entry, page));
            Some((entry.key.to_vec(), (Tree::parse(entry.value).filter(|_| is_intact)?, inline)))
        };
        let starts: Option<Vec<_>> = entries.iter().map(start).collect();
        starts.filter(|starts| !starts.is_empty()).map(|starts| self.starts.extend(starts)).is_some()
    }

    fn miss(&mut self, _: Bounds<'_>) {
        self.is_incomplete = true;
    }
}

/// Copies a small bucket.
struct Copier<'a> {
    pages: &'a Pages,
    name: &'static str,
    bucket: Bucket,
    is_incomplete: bool,
}

impl Visitor for Copier<'_> {
    fn take(&mut self, _: Extent, page: &[u8], entries: &[Entry<'_>]) -> bool {
        let is_foreign = |entry: &Entry<'_>| {
            entry.is_bucket
                || !can_be_in(self.name, entry)
                || page::is_zero(entry.key)
                || Revision::parse(entry.key).is_some()
                || self.pages.is_suspect(entry, page)
        };

        let is_intact = !entries.iter().any(is_foreign);
        self.bucket
            .extend(entries.iter().filter(|_| is_intact).map(|it| (it.key.to_vec(), it.value.to_vec())));
        is_intact
    }

    fn miss(&mut self, _: Bounds<'_>) {
        self.is_incomplete = true;
    }
}

/// After a lost write, a page can still have the entries of another bucket, at which etcd would panic.
fn can_be_in(bucket: &str, entry: &Entry<'_>) -> bool {
    match (bucket, entry.value) {
        // Each value begins with its id or its name.
        ("lease", [0x08, ..]) => entry.key.len() == 8,
        ("authUsers" | "authRoles", [0x0a, rest @ ..]) => {
            let mut rest = rest;
            prost::decode_length_delimiter(&mut rest) == Ok(entry.key.len()) && rest.starts_with(entry.key)
        }
        ("lease" | "authUsers" | "authRoles", _) => false,
        _ => true,
    }
}

/// Lists the leaves of the bucket `key`.
struct Changes<'a> {
    pages: &'a Pages,
    /// Each revision after this one must have a change.
    complete_after: Option<i64>,
    /// The earliest revision that is neither in a run nor in a gap.
    next: Revision,
    survey: Survey,
}

impl Visitor for Changes<'_> {
    fn take(&mut self, leaf: Extent, page: &[u8], entries: &[Entry<'_>]) -> bool {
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
        // If a disk drops a write, an intact page of an earlier time is in its place.
        survey.gaps.extend(self.complete_after.and_then(|after| leaf::find_hole(self.next, first, after)));
        self.next = last.next();
        survey.runs.push(Run { leaf, entries: 0..entries.len(), first });
        survey.last = last.main;
        true
    }

    fn miss(&mut self, bounds: Bounds<'_>) {
        let Range { start, end } = bounds.revisions();
        let gap = start.max(self.next)..end.max(self.next);
        self.next = gap.end;
        self.survey.gaps.push(gap);
    }

    fn is_key(key: &[u8]) -> bool {
        Revision::parse(key).is_some()
    }
}

//! Searches the *detached* pages, which no tree leads to, for the changes in the *gaps*: the ranges
//! of revisions that the tree of the bucket `key` has lost. A *run* is a series of intact changes
//! in one leaf.
//!
//! Those pages are the leaves below a lost branch, and damaged, misplaced and free pages. A change
//! is never rewritten, so each copy is as good as the original. But a compaction may have removed
//! the change since, together with the key's tombstone.

use std::collections::{BTreeSet, HashMap};
use std::hash::BuildHasher as _;
use std::ops::Range;

use foldhash::fast::FixedState;

use super::pages::{Extent, Pages, Run};
use super::tree::{Buckets, TreeSurvey, read_inline};
use crate::backup::data_dir::leaf::Revision;
use crate::backup::data_dir::page::{self, BRANCH, BucketRoot, DEPTH_MAX, Entry, LEAF};

/// What the detached pages contain.
#[derive(Default)]
pub(super) struct DetachedChanges {
    /// The changes that were found, sorted by revision.
    pub(super) runs: Vec<Run>,
    /// The parts of the gaps in which the runs leave out a revision, or may leave out the end of a
    /// transaction.
    pub(super) holes: Vec<Range<Revision>>,
    /// The small buckets of the newest copy of a root page.
    pub(super) buckets: Option<Buckets>,
}

/// A copy of a change.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ChangeCopy {
    revision: Revision,
    leaf: Extent,
    entry: usize,
    hash: u64,
}

/// Identifies a page. bbolt reuses page numbers, so the number alone isn't enough.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct PageIdentity {
    number: u64,
    first: Revision,
}

impl PageIdentity {
    /// Returns the child that an entry of a branch points to.
    fn from_branch_entry(entry: &Entry<'_>) -> Option<Self> {
        Some(Self { number: entry.child?, first: Revision::parse(entry.key)? })
    }
}

struct DetachedSearch<'a> {
    pages: &'a Pages,
    gaps: &'a [Range<Revision>],
    candidates: Vec<ChangeCopy>,
    /// For each run, the range of revisions in which the run has every change that existed when the
    /// page was written. If the run is a whole leaf, also the leaf's number, by which `coverage`
    /// finds a branch that extends the range up to the next leaf.
    spans: Vec<(Range<Revision>, Option<u64>)>,
    /// For each child of a branch, the first revision of the next child.
    next_sibling_starts: HashMap<PageIdentity, Revision>,
    /// For each branch, its last child.
    last_children: HashMap<PageIdentity, PageIdentity>,
    /// The file offsets at which misplaced pages belong, according to the number in their header.
    /// The file has other content there.
    vacated: BTreeSet<u64>,
}

pub(super) fn search(pages: &Pages, survey: &TreeSurvey) -> DetachedChanges {
    let mut search = DetachedSearch {
        pages,
        gaps: &survey.gaps,
        candidates: Vec::new(),
        spans: Vec::new(),
        next_sibling_starts: HashMap::new(),
        last_children: HashMap::new(),
        vacated: BTreeSet::new(),
    };

    let mut newest: Option<Buckets> = None;
    for (position, _) in (0..).zip(&survey.reached).filter(|(_, is_reached)| !**is_reached) {
        let Some((extent, page)) = pages.read(position) else { continue };
        let number = page::number(&page).unwrap_or(position);
        if number != position {
            search.vacated.insert(number * pages.size as u64);
        }

        match page::flags(&page) {
            BRANCH => search.add_branch(number, &page),
            // A leaf that lists buckets is a copy of the root, with the small buckets inline.
            LEAF if page::entry(&page, 0).is_some_and(|entry| entry.is_bucket) => {
                let Some((buckets, keys)) = read_inline(pages, extent, &page) else { continue };
                if let Some((BucketRoot::Inline(page), extent)) = keys {
                    search.add_leaf(extent, &page, None);
                }

                let index = |buckets: &Buckets| buckets.number("consistent_index");
                if index(&buckets) > newest.as_ref().and_then(index) {
                    newest = Some(buckets);
                }
            }
            LEAF => search.add_leaf(extent, &page, Some(number)),
            _ => {}
        }
    }

    DetachedChanges { buckets: newest, ..search.choose() }
}

/// Counts the runs that span a revision.
struct Coverage {
    /// The first revisions of the spans, sorted.
    starts: Vec<Revision>,
    /// The exclusive ends of the spans, sorted independently of `starts`.
    ends: Vec<Revision>,
}

impl Coverage {
    fn at(&self, revision: Revision) -> usize {
        let begun = self.starts.partition_point(|start| *start <= revision);
        let ended = self.ends.partition_point(|end| *end <= revision);
        begun - ended
    }

    /// Returns what can be missing before `next`, the next change that was found. `expected`
    /// follows the last found change, so its transaction may or may not have more changes.
    fn hole(&self, expected: Revision, next: Revision) -> Option<Range<Revision>> {
        let end = Revision::begin(expected.main + 1).min(next);
        // `sub` is signed. With -1, this sorts after all changes of the transaction before `end`.
        let just_before_end = Revision { sub: end.sub - 1, ..end };
        let has_transaction_begun = expected.sub > 0;

        // A run must span the place just before `end`. If it only spans `expected`, the transaction
        // may, after a compaction, still go on in a lost leaf.
        let is_transaction_complete =
            expected < next && has_transaction_begun && self.at(just_before_end) > 0;
        let start = if is_transaction_complete { end } else { expected };
        (start < next).then_some(start..next)
    }
}

impl DetachedSearch<'_> {
    fn overlaps_gap(&self, revisions: &Range<Revision>) -> bool {
        let gap = self.gaps.get(self.gaps.partition_point(|gap| gap.end <= revisions.start));
        gap.is_some_and(|gap| gap.start < revisions.end)
    }

    fn add_branch(&mut self, number: u64, page: &[u8]) {
        let entries = page::entries(page).unwrap_or_default();
        let children: Option<Vec<_>> =
            entries.iter().map(PageIdentity::from_branch_entry).collect();
        let children = children.unwrap_or_default();

        for (&child, next) in children.iter().zip(children.iter().skip(1)) {
            let end = next.first;
            if self.overlaps_gap(&(child.first..end)) {
                self.next_sibling_starts
                    .entry(child)
                    .and_modify(|known| *known = end.min(*known))
                    .or_insert(end);
            }
        }

        if let Some(first_child) = children.first()
            && let Some(last_child) = children.last()
        {
            self.last_children
                .insert(PageIdentity { number, first: first_child.first }, *last_child);
        }
    }

    fn add_leaf(&mut self, extent: Extent, page: &[u8], number: Option<u64>) {
        let revisions: Vec<_> = self.pages.check_leaf(page).into_iter().enumerate().collect();
        for run in revisions.split(|(_, revision)| revision.is_none()) {
            let (Some((_, Some(first))), Some((_, Some(last)))) = (run.first(), run.last()) else {
                continue;
            };
            let whole_page = if run.len() == page::count(page) { number } else { None };
            self.spans.push((*first..last.next(), whole_page));

            for &(entry, revision) in run {
                let Some(revision) = revision else { continue };
                if !self.overlaps_gap(&(revision..revision.next())) {
                    continue;
                }

                let content = page::entry(page, entry).map(|entry| (entry.key, entry.value));
                let hash = FixedState::default().hash_one(content);
                self.candidates.push(ChangeCopy { revision, leaf: extent, entry, hash });
            }
        }
    }

    fn coverage(&mut self) -> Coverage {
        // The last child of a branch ends where the branch does.
        let inherited = self.next_sibling_starts.iter().filter_map(|(page, end)| {
            let below = std::iter::successors(self.last_children.get(page), |child| {
                self.last_children.get(child)
            });
            Some((*below.take(DEPTH_MAX).last()?, *end))
        });

        for (leaf, end) in inherited.collect::<Vec<_>>() {
            self.next_sibling_starts
                .entry(leaf)
                .and_modify(|known| *known = end.min(*known))
                .or_insert(end);
        }

        let spans = std::mem::take(&mut self.spans).into_iter().map(|(span, number)| {
            let by_branch = number.and_then(|number| {
                self.next_sibling_starts.get(&PageIdentity { number, first: span.start })
            });
            (span.start, by_branch.map_or(span.end, |end| span.end.max(*end)))
        });
        let (mut starts, mut ends): (Vec<_>, Vec<_>) = spans.unzip();
        starts.sort_unstable();
        ends.sort_unstable();
        Coverage { starts, ends }
    }

    /// Whether a leaf has its own overflow pages. It hasn't if a page that was found elsewhere
    /// belongs within the leaf's extent.
    fn has_own_overflow_pages(&self, Extent { at, length }: Extent) -> bool {
        self.vacated.range(at + 1..).next().is_none_or(|place| *place >= at + length as u64)
    }

    /// Takes one copy of each change. Takes none if two copies differ, or if a leaf spans the
    /// revision but lacks the change: that leaf was written after a compaction had removed the
    /// change.
    fn choose(mut self) -> DetachedChanges {
        let coverage = self.coverage();
        self.candidates.sort_unstable();

        let mut found = DetachedChanges::default();
        let mut changes =
            self.candidates.chunk_by(|one, other| one.revision == other.revision).peekable();
        for gap in self.gaps {
            // Intact leaves lie between two gaps, so no run goes on in the next one.
            let mut expected = gap.start;
            let mut runs = Vec::new();
            while let Some(copies @ [ChangeCopy { revision, hash, .. }, ..]) =
                changes.next_if(|copies| copies.iter().all(|copy| copy.revision < gap.end))
            {
                found.holes.extend(coverage.hole(expected, *revision));
                expected = revision.next();
                let is_in_every_spanning_run = coverage.at(*revision) <= copies.len();
                let is_trusted = is_in_every_spanning_run
                    && copies.iter().all(|copy| copy.hash == *hash)
                    && copies.iter().any(|copy| self.has_own_overflow_pages(copy.leaf));
                if is_trusted {
                    add_to_runs(&mut runs, copies);
                } else {
                    found.holes.push(*revision..expected);
                }
            }

            found.holes.extend(coverage.hole(expected, gap.end));
            found.runs.append(&mut runs);
        }

        found
    }
}

/// Adds a change, if possible by the copy that continues the last run.
fn add_to_runs(runs: &mut Vec<Run>, copies: &[ChangeCopy]) {
    match runs.last_mut() {
        Some(run)
            if copies.iter().any(|copy| copy.leaf == run.leaf && copy.entry == run.entries.end) =>
        {
            run.entries.end += 1;
        }
        _ => runs.extend(copies.first().map(|copy| Run {
            leaf: copy.leaf,
            entries: copy.entry..copy.entry + 1,
            first: copy.revision,
        })),
    }
}

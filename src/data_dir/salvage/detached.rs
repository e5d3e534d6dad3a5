//! Searches the pages that no tree leads to, for the changes in the gaps.
//!
//! They are the leaves below a lost branch, the damaged and the misplaced ones, and the free ones. A change is never rewritten, so each
//! copy is as good as the original. But a compaction may have removed it since, together with the deletion of its key.

use std::collections::{BTreeSet, HashMap};
use std::hash::BuildHasher as _;
use std::ops::Range;

use foldhash::fast::FixedState;

use super::pages::{Extent, Pages, Run};
use super::tree::{Buckets, Survey, read_inline};
use crate::data_dir::leaf::Revision;
use crate::data_dir::page::{self, BRANCH, DEPTH, LEAF, Tree};

/// What was found.
#[derive(Default)]
pub(super) struct Detached {
    /// In their order.
    pub(super) runs: Vec<Run>,
    /// The parts of the gaps in which the runs leave out a revision, or may leave out the end of a transaction.
    pub(super) holes: Vec<Range<Revision>>,
    /// Those of the newest copy of a root.
    pub(super) buckets: Option<Buckets>,
}

/// A copy of a change.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    revision: Revision,
    leaf: Extent,
    entry: usize,
    hash: u64,
}

/// The number of a page, and its first revision. That tells it from other pages that had the number.
type Identity = (u64, Revision);

struct Search<'a> {
    pages: &'a Pages,
    gaps: &'a [Range<Revision>],
    candidates: Vec<Candidate>,
    /// For each run, the revisions of which it has all changes that existed at its time. With its page, if it is all of that.
    spans: Vec<(Range<Revision>, Option<u64>)>,
    /// Where a branch lets the page after each child begin.
    ends: HashMap<Identity, Revision>,
    last_children: HashMap<Identity, Identity>,
    /// The places, in bytes, that misplaced pages came from. They have something else now.
    vacated: BTreeSet<u64>,
}

pub(super) fn search(pages: &Pages, survey: &Survey) -> Detached {
    let mut search = Search {
        pages,
        gaps: &survey.gaps,
        candidates: Vec::new(),
        spans: Vec::new(),
        ends: HashMap::new(),
        last_children: HashMap::new(),
        vacated: BTreeSet::new(),
    };

    let mut newest: Option<Buckets> = None;
    for (position, _) in (0..).zip(&survey.reached).filter(|(_, is_reached)| !**is_reached) {
        let Some((extent, page)) = pages.read(position) else { continue };
        let number = page::number(&page).unwrap_or(position);
        search.vacated.extend((number != position).then(|| number * pages.size as u64));
        match page::flags(&page) {
            BRANCH => search.add_branch(number, &page),
            LEAF if page::entry(&page, 0).is_some_and(|entry| entry.is_bucket) => {
                let Some((buckets, keys)) = read_inline(pages, extent, &page) else { continue };
                if let Some((Tree::Inline(page), extent)) = keys {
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

    Detached { buckets: newest, ..search.choose() }
}

/// Counts the runs that span a revision.
struct Coverage {
    starts: Vec<Revision>,
    ends: Vec<Revision>,
}

impl Coverage {
    fn at(&self, revision: Revision) -> usize {
        let [begun, ended] = [&self.starts, &self.ends].map(|all| all.partition_point(|it| *it <= revision));
        begun - ended
    }

    /// Returns what can be missing between the change that is due and the next one that was found.
    fn hole(&self, due: Revision, next: Revision) -> Option<Range<Revision>> {
        let end = Revision::begin(due.main + 1).min(next);
        // After a compaction, a run can span `due` although the transaction goes on in a lost leaf.
        let has_ended = due < next && due.sub > 0 && self.at(Revision { sub: end.sub - 1, ..end }) > 0;
        let start = if has_ended { end } else { due };
        (start < next).then_some(start..next)
    }
}

impl Search<'_> {
    fn is_wanted(&self, revisions: &Range<Revision>) -> bool {
        let gap = self.gaps.get(self.gaps.partition_point(|gap| gap.end <= revisions.start));
        gap.is_some_and(|gap| gap.start < revisions.end)
    }

    fn add_branch(&mut self, number: u64, page: &[u8]) {
        let entries = page::entries(page).unwrap_or_default();
        let children = entries.iter().map(|entry| entry.child.zip(Revision::parse(entry.key)));
        let children: Vec<Identity> = children.collect::<Option<_>>().unwrap_or_default();
        for (&child, &(_, end)) in children.iter().zip(children.iter().skip(1)) {
            if self.is_wanted(&(child.1..end)) {
                self.ends.entry(child).and_modify(|known| *known = end.min(*known)).or_insert(end);
            }
        }

        if let Some(((_, first), last)) = children.first().zip(children.last()) {
            self.last_children.insert((number, *first), *last);
        }
    }

    fn add_leaf(&mut self, extent: Extent, page: &[u8], number: Option<u64>) {
        let revisions: Vec<_> = self.pages.check_leaf(page).into_iter().enumerate().collect();
        for run in revisions.split(|(_, revision)| revision.is_none()) {
            let (Some((_, Some(first))), Some((_, Some(last)))) = (run.first(), run.last()) else { continue };
            self.spans.push((*first..last.next(), number.filter(|_| run.len() == page::count(page))));
            for &(entry, revision) in run {
                let Some(revision) = revision.filter(|it| self.is_wanted(&(*it..it.next()))) else {
                    continue;
                };
                let hash =
                    FixedState::default().hash_one(page::entry(page, entry).map(|it| (it.key, it.value)));
                self.candidates.push(Candidate { revision, leaf: extent, entry, hash });
            }
        }
    }

    fn coverage(&mut self) -> Coverage {
        // The last child of a branch ends where the branch does.
        let inherited = self.ends.iter().filter_map(|(page, end)| {
            let below = std::iter::successors(self.last_children.get(page), |it| self.last_children.get(it));
            Some((*below.take(DEPTH).last()?, *end))
        });

        for (leaf, end) in inherited.collect::<Vec<_>>() {
            self.ends.entry(leaf).and_modify(|known| *known = end.min(*known)).or_insert(end);
        }

        let spans = std::mem::take(&mut self.spans).into_iter().map(|(span, number)| {
            let by_branch = number.and_then(|number| self.ends.get(&(number, span.start)));
            (span.start, by_branch.map_or(span.end, |end| span.end.max(*end)))
        });
        let (mut starts, mut ends): (Vec<_>, Vec<_>) = spans.unzip();
        starts.sort_unstable();
        ends.sort_unstable();
        Coverage { starts, ends }
    }

    /// Takes one copy of each change. It takes none if two copies differ, or if a leaf spans the change without having it: that leaf
    /// was written after a compaction had removed the change.
    fn choose(mut self) -> Detached {
        let (coverage, mut found) = (self.coverage(), Detached::default());
        self.candidates.sort_unstable();
        let is_in_place = |Extent { at, length }| {
            self.vacated.range(at + 1..).next().is_none_or(|place| *place >= at + length as u64)
        };

        let mut changes = self.candidates.chunk_by(|one, other| one.revision == other.revision).peekable();
        for gap in self.gaps {
            // Intact leaves lie between two gaps, so no run goes on in the next one.
            let (mut due, mut runs) = (gap.start, Vec::new());
            while let Some(copies @ [Candidate { revision, hash, .. }, ..]) =
                changes.next_if(|copies| copies.iter().all(|copy| copy.revision < gap.end))
            {
                found.holes.extend(coverage.hole(due, *revision));
                due = revision.next();
                let is_trusted = coverage.at(*revision) <= copies.len()
                    && copies.iter().all(|copy| copy.hash == *hash)
                    && copies.iter().any(|copy| is_in_place(copy.leaf));
                if is_trusted { add(&mut runs, copies) } else { found.holes.push(*revision..due) }
            }

            found.holes.extend(coverage.hole(due, gap.end));
            found.runs.append(&mut runs);
        }

        found
    }
}

/// Adds a change, if possible by the copy that continues the last run.
fn add(runs: &mut Vec<Run>, copies: &[Candidate]) {
    match runs.last_mut() {
        Some(run) if copies.iter().any(|it| (it.leaf, it.entry) == (run.leaf, run.entries.end)) => {
            run.entries.end += 1;
        }
        _ => runs.extend(copies.first().map(|it| Run {
            leaf: it.leaf,
            entries: it.entry..it.entry + 1,
            first: it.revision,
        })),
    }
}

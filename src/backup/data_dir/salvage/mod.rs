//! Reads what is left of a damaged database, and writes that to a new database. A salvage keeps
//! only the positions of the changes in memory, not the values.
//!
//! etcd stores changes in revision order, so a lost page leaves a *gap*: a range of missing
//! revisions. `tree` surveys what a meta page leads to, and `detached` searches all other pages for
//! the changes in the gaps. `write` then reads the found changes again, and copies them.

mod detached;
mod loss;
mod pages;
mod tree;
mod write;

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::ops::{Range, RangeInclusive};
use std::path::Path;
use std::sync::Arc;

pub(crate) use self::loss::Loss;
pub(crate) use self::pages::Suspects;
use self::pages::{Pages, Run};
pub(crate) use self::tree::Buckets;
use self::tree::{BUCKETS, PageError, TreeSurvey};
pub(crate) use self::write::{Alarms, LEASE_SECONDS, Repairs, mark_as_salvaged, write_empty};
use super::database::{self, Change, Position, Revisions};
use super::format::read_start;
use super::leaf::{self, Pair, Revision};
use super::page::{self, Entry, MetaPage, PAGE_SIZES, PageBuffer};

/// The readable part of a database.
#[derive(Debug)]
pub(crate) struct Salvage {
    pages: Pages,
    /// The readable changes, sorted by revision.
    runs: Vec<Run>,
    pub(super) buckets: Arc<Buckets>,
    pub(super) revisions: Revisions,
    pub(crate) loss: Arc<Loss>,
}

impl Salvage {
    pub(crate) fn read(path: &Path, suspects: Suspects) -> io::Result<Self> {
        let (pages, roots) = open(path, suspects)?;
        let is_behind_older_root = database::is_behind_older_root(path);
        let survey = survey_best_root(&pages, &roots, is_behind_older_root);
        let mut salvage = Self::complete(pages, survey)?;
        Arc::make_mut(&mut salvage.loss).is_behind_older_root = is_behind_older_root;
        Ok(salvage)
    }

    /// Reads the intact tree of each meta page separately. Only the WAL can tell whether the member
    /// ever had the state of such a tree.
    pub(super) fn read_each_root(path: &Path, suspects: Suspects) -> io::Result<Vec<Self>> {
        let mut found = Vec::new();
        let (_, roots) = open(path, suspects)?;
        for root in roots {
            let (pages, _) = open(path, suspects)?;
            let survey = TreeSurvey::from_pages(&pages, Some(root));
            if survey.is_intact() {
                found.push(Self::complete(pages, survey)?);
            }
        }

        Ok(found)
    }

    /// Searches for what a survey lacks, and notes what stays lost.
    fn complete(pages: Pages, mut survey: TreeSurvey) -> io::Result<Self> {
        let mut loss = Loss {
            buckets: survey.buckets.incomplete.clone(),
            compacted: survey.buckets.number("finishedCompactRev").unwrap_or_default(),
            keeps_suspects: pages.suspects == Suspects::Kept,
            ..Loss::default()
        };

        if !survey.gaps.is_empty() {
            let found = detached::search(&pages, &survey);
            loss.found = found.runs.iter().map(|run| run.entries.len()).sum();
            survey.runs.extend(found.runs);
            survey.runs.sort_by_key(|run| run.first);

            let are_all_buckets_lost = loss.buckets.len() == BUCKETS.len();
            if are_all_buckets_lost && let Some(copy) = found.buckets {
                survey.buckets = copy;
            }

            // After the last compaction, every revision has a change, so there the gaps shrink to
            // the holes that the search has left. Before it, a missing revision may be compacted or
            // lost, so those gaps stay. This needs the compaction's revision from the bucket
            // `meta`, unless the end is lost: any key may be stale then anyway.
            let lacks_end = survey.gaps.last().is_some_and(|gap| gap.end == Revision::MAX);
            if lacks_end || !loss.buckets.contains(&"meta") {
                let first_uncompacted =
                    Revision::begin(survey.buckets.compacted().unwrap_or_default() + 1);
                survey.gaps.retain(|gap| gap.start < first_uncompacted);
                for gap in &mut survey.gaps {
                    gap.end = gap.end.min(first_uncompacted);
                }
                survey.gaps.extend(found.holes);
            }
        }

        let TreeSurvey { runs, gaps, buckets, mut lost, .. } = survey;
        let compacted = buckets.compacted().unwrap_or_default();
        let revisions = Revisions { compacted, last: compacted.max(1) };
        let mut salvage =
            Self { pages, runs, buckets: buckets.into(), revisions, loss: Arc::default() };

        let mut last = revisions.last;
        salvage.visit_runs(salvage.runs.last(), |_, _, revision| {
            last = last.max(revision.main);
            Ok(())
        })?;
        salvage.revisions.last = last;

        lost.sort_unstable();
        lost.dedup();
        let loss = Loss { pages: lost, gaps: join_gaps(gaps), scheduled: compacted, last, ..loss };
        salvage.loss = Arc::new(Loss { suspects: salvage.find_suspects(&loss)?, ..loss });
        Ok(salvage)
    }

    /// Returns the values that seem overwritten: among the kept changes if suspects are kept, and
    /// otherwise among the dropped changes.
    fn find_suspects(&self, loss: &Loss) -> io::Result<BTreeSet<(Vec<u8>, i64)>> {
        let mut found = BTreeSet::new();
        let mut inspect = |page: &[u8], entry: &Entry<'_>, revision: Revision| {
            if self.pages.is_suspect(entry, page) {
                let key = Pair::decode(entry.value).unwrap_or_default().key;
                found.insert((key.to_vec(), revision.main));
            }
            Ok(())
        };
        if loss.keeps_suspects {
            self.visit_runs(&self.runs, inspect)?;
            return Ok(found);
        }

        // A dropped value has made its page count as lost. Check those pages without dropping any.
        for (_, page) in loss.pages.iter().filter_map(|number| self.pages.read(*number)) {
            for (number, revision) in leaf::check(&page, |_| false).into_iter().enumerate() {
                if revision.is_some_and(|revision| loss.touches(revision.main..=revision.main)) {
                    let (entry, revision) = reread_entry(&page, number)?;
                    inspect(&page, &entry, revision)?;
                }
            }
        }
        Ok(found)
    }

    pub(super) const fn suspects(&self) -> Suspects {
        self.pages.suspects
    }

    /// Whether no change was found.
    pub(crate) const fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    pub(super) fn position(&self) -> Position {
        let index = self.buckets.number("consistent_index").unwrap_or_default().unsigned_abs();
        Position { index, revision: self.revisions.last }
    }

    /// Visits the changes after a revision, the newest first.
    pub(crate) fn visit_changes(
        &self,
        after: i64,
        mut visit: impl FnMut(Change<'_>) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut page = PageBuffer::default();
        for run in self.runs.iter().rev() {
            self.pages.read_again(run.leaf, &mut page)?;
            for number in run.entries.clone().rev() {
                let (entry, Revision { main: revision, .. }) = reread_entry(&page, number)?;
                if revision <= after {
                    return Ok(());
                }

                // An entry without a value only bumps the revision, after a restore.
                if !entry.value.is_empty() {
                    let is_deletion = leaf::is_deletion(&entry);
                    visit(Change { revision, is_deletion, pair: entry.value, place: None })?;
                }
            }
        }

        Ok(())
    }

    /// Visits the entries of some runs, the oldest first, each with its page.
    fn visit_runs<'r>(
        &self,
        runs: impl IntoIterator<Item = &'r Run>,
        mut visit: impl FnMut(&[u8], &Entry<'_>, Revision) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut page = PageBuffer::default();
        for run in runs {
            self.pages.read_again(run.leaf, &mut page)?;
            for number in run.entries.clone() {
                let (entry, revision) = reread_entry(&page, number)?;
                visit(&page, &entry, revision)?;
            }
        }

        Ok(())
    }
}

/// Reads all buckets except `key`. The inner error names a damaged page, which is 0 if both meta
/// pages are damaged.
pub(super) fn read_buckets(
    path: &Path,
    suspects: Suspects,
) -> io::Result<Result<Buckets, PageError>> {
    let (pages, roots) = open(path, suspects)?;
    Ok(roots.first().map_or(Err(PageError(0)), |root| Buckets::read(&pages, *root)))
}

fn open(path: &Path, suspects: Suspects) -> io::Result<(Pages, Vec<MetaPage>)> {
    let file = File::open(path)?;
    let roots = MetaPage::read(&file);
    let size = roots.first().map_or_else(|| guess_page_size(&file), |root| root.page_size);
    Ok((Pages { length: file.metadata()?.len(), size, file, suspects }, roots))
}

fn reread_entry(page: &[u8], number: usize) -> io::Result<(Entry<'_>, Revision)> {
    if let Some(entry) = page::entry(page, number)
        && let Some(revision) = Revision::parse(entry.key)
    {
        return Ok((entry, revision));
    }
    Err(io::Error::other("it has changed while it was read"))
}

fn guess_page_size(file: &File) -> usize {
    // What a failing disk has returned is enough for a guess.
    let start = read_start(file).unwrap_or_default();
    page::guess_size(&start).unwrap_or(PAGE_SIZES[0])
}

/// Follows the newer root. If that root leads nowhere, follows the older root, which lacks only the
/// last transaction.
fn survey_best_root(pages: &Pages, roots: &[MetaPage], is_behind_older_root: bool) -> TreeSurvey {
    let mut survey = TreeSurvey::from_pages(pages, roots.first().copied());
    let mut is_newest = roots.len() == 2 && !is_behind_older_root;
    if let [newer, older] = roots
        && survey.is_rootless()
        && older.page != newer.page
        && let mut earlier = TreeSurvey::from_pages(pages, Some(*older))
        && !earlier.is_rootless()
    {
        earlier.lost.append(&mut survey.lost);
        survey = earlier;
        is_newest = false;
    }

    // The followed root may not be the last that etcd wrote, so all later revisions count as lost.
    if !is_newest && survey.gaps.last().is_none_or(|gap| gap.end != Revision::MAX) {
        let last = survey.last.max(survey.buckets.compacted().unwrap_or_default()).max(1);
        survey.gaps.push(Revision::begin(last + 1)..Revision::MAX);
    }

    if roots.len() < 2 {
        for number in [0, 1] {
            let is_intact =
                pages.read(number).is_some_and(|(_, page)| MetaPage::decode(&page).is_some());
            if !is_intact {
                survey.lost.push(number);
            }
        }
    }
    survey
}

/// Returns the revisions that the gaps touch, with neighbours joined.
fn join_gaps(mut gaps: Vec<Range<Revision>>) -> Vec<RangeInclusive<i64>> {
    gaps.sort_by_key(|gap| gap.start);
    let mut joined: Vec<RangeInclusive<i64>> = Vec::new();
    for Range { start, end } in gaps {
        // `end` is exclusive: its main revision is affected only if `end` is within the
        // transaction.
        let last = (end.main - i64::from(end.sub == 0)).max(start.main);
        match joined.last_mut() {
            Some(gap) if start.main - 1 <= *gap.end() => *gap = *gap.start()..=last.max(*gap.end()),
            _ => joined.push(start.main..=last),
        }
    }

    joined
}

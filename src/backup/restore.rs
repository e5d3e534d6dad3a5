//! Turns a recovered state into the data directory of a new cluster, whose revision exceeds every
//! earlier revision.

use std::io::ErrorKind;
use std::path::Path;

use jiff::Timestamp;

use super::error::RecoveryError;
use super::origin::Origin;
use super::prepared::Outcome;
use super::replay::Recovered;
use super::tools::{BUMP, Member, Tools};
use crate::backup::data_dir::{database, wal};
use crate::base::member::restored_data::RestoredData;

/// The revisions of recovered clusters count the microseconds since this time, 2026-01-01. For 285
/// years, such revisions stay below 2^53, which JSON's readers keep exact.
const EPOCH_MICROSECONDS: i64 = 1_767_225_600_000_000;

/// Returns the revision that a recovered cluster starts with. `highest` is the highest revision in
/// the store.
///
/// The revision must exceed every revision that a client has seen, or the client would miss
/// changes. The store may know nothing of an earlier recovery's revisions, so the revision follows
/// the clock, in microseconds: no cluster writes a million times a second.
pub(crate) fn next_revision(highest: i64, now: Timestamp) -> i64 {
    let clock = (now.as_microsecond() - EPOCH_MICROSECONDS).max(BUMP.cast_signed());
    let is_clock_plausible = clock > BUMP.cast_signed();
    if highest < clock && is_clock_plausible {
        clock
    } else {
        // The clock is wrong, or the revision was bumped past it. `clock` is at least `BUMP`.
        highest.saturating_add(clock)
    }
}

impl Outcome {
    /// Returns the revision that a new cluster starts with, and the matching value for etcdutl's
    /// `--bump-revision`.
    pub(crate) fn bump(&self) -> Result<(i64, u64), RecoveryError> {
        let revision = next_revision(self.highest_revision, Timestamp::now());
        Ok((revision, revision.abs_diff(database::last_change(&self.recovered.database)?)))
    }

    /// Creates a data directory, and returns its revision. `member.revision_bump` only says whether
    /// to bump the revision: the amount comes from [`Self::bump`].
    pub(crate) async fn restore(
        &self,
        tools: &Tools,
        directory: &Path,
        member: &Member,
    ) -> Result<i64, RecoveryError> {
        let bumped = if member.revision_bump.is_some() { Some(self.bump()?) } else { None };
        let member = Member { revision_bump: bumped.map(|(_, bump)| bump), ..member.clone() };
        tools.restore(&self.recovered.database, directory, &member).await?;

        let unwritten = |cause| RecoveryError::Write { path: directory.to_owned(), cause };
        let ids = wal::read(directory)?;
        let (_, cluster) = ids.ok_or_else(|| unwritten(ErrorKind::NotFound.into()))?;
        let Recovered { index, revision, .. } = self.recovered;
        let data =
            RestoredData { cluster, from: self.from, revision, restored_at: Timestamp::now() };
        Origin { data, index, plan: self.plan.clone() }.write(directory).map_err(unwritten)?;
        Ok(bumped.map_or(revision, |(new_revision, _)| new_revision))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_recovery_exceeds_an_earlier_one_and_its_writes() {
        let at = |text: &str| text.parse::<Timestamp>().unwrap();
        let (first, second) = (at("2026-12-25T10:00:00Z"), at("2026-12-25T10:00:05Z"));

        // The last one was bumped by hand.
        for highest in [1, 1_000_000_240, 1 << 50] {
            let earlier = next_revision(highest, first);
            assert!(earlier > highest + 1_000_000_000);
            let written = earlier + 5 * 100_000;
            assert!(next_revision(highest, second) > written, "the store knows nothing of it");
            assert!(next_revision(written, second) > written);
            assert!(next_revision(written, Timestamp::UNIX_EPOCH) > written, "the clock is wrong");
        }
    }
}

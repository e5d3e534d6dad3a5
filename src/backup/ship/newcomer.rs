//! Keeps a *newcomer*, a cluster without backups, out of a prefix while another cluster uploads
//! there.
//!
//! This only spares people a second head, about which a restore would have to ask. No data is lost
//! if a newcomer gets in by mistake, so the decision may rely on clocks.

use std::time::Duration;

use jiff::Timestamp;

use crate::backup::note::Extent;
use crate::backup::timeline::Timeline;
use crate::base::util::moment::TimelineId;

/// Whether a newcomer may begin a timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admission {
    Granted,
    /// This head has a recent upload, and may get another one.
    Waits(TimelineId),
    /// This head has still grown after the newcomer had waited in full, so both clusters run.
    Refused(TimelineId),
}

/// What a newcomer has seen of the heads. Times count from its first listing.
#[derive(Clone, Debug, Default)]
pub(crate) struct Newcomer {
    /// How far each head went in the last listing.
    extents: Vec<Extent>,
    /// When a head was last seen to grow. Zero if none has grown.
    changed_at: Duration,
}

impl Newcomer {
    /// Decides by the heads of a new listing. `clock` is the wall clock, and `elapsed` the time
    /// since the first listing. A running backup never pauses for as long as `silence_max`.
    pub(crate) fn admit(
        &mut self,
        heads: &[&Timeline],
        clock: Timestamp,
        elapsed: Duration,
        silence_max: Duration,
    ) -> Admission {
        let extents: Vec<Extent> = heads.iter().map(|head| head.extent()).collect();
        let has_changed = !self.extents.is_empty() && extents != self.extents;
        if has_changed {
            self.changed_at = elapsed;
        }
        self.extents = extents;

        // The refusal lasts even if the head falls silent later. The two clusters have run side by
        // side, so that silence may only be an outage or a hibernation.
        if self.changed_at > silence_max
            && let Some(head) = heads.last()
        {
            return Admission::Refused(head.id);
        }

        let has_seen_growth = !self.changed_at.is_zero();
        let may_be_active = |head: &&&Timeline| {
            let age = clock.duration_since(head.end().unwrap_or_default());
            let is_recent = age.is_negative() || age.unsigned_abs() < silence_max;
            let has_exited = head.ended().is_some();
            (!has_exited && is_recent) || has_seen_growth
        };
        // `elapsed` limits the wait, since a head whose clock is ahead would seem recent for long.
        match heads.iter().rfind(may_be_active) {
            Some(head) if elapsed < self.changed_at + silence_max => Admission::Waits(head.id),
            _ => Admission::Granted,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::catalog::Catalog;
    use crate::backup::note::Note;
    use crate::backup::testing::{at_second, backups_of};
    use crate::base::member::ClusterId;

    const HEAD: TimelineId = TimelineId { cluster: ClusterId(7 << 32), number: 1 };

    /// Lists the store at these seconds after 1000, when the head has these ends.
    fn admit(listings: &[(u32, i64)], notes: &[Note]) -> Admission {
        let mut newcomer = Newcomer::default();
        let answers = listings.iter().map(|&(second, end)| {
            let mut names = backups_of(HEAD.cluster, 3, 0, end);
            names.extend(notes.iter().map(|note| note.name(HEAD.cluster)));
            let clock = at_second(1000 + i64::from(second));
            let elapsed = Duration::from_secs(second.into());
            newcomer.admit(
                &Catalog::of_names(names).heads(None),
                clock,
                elapsed,
                Duration::from_secs(100),
            )
        });
        answers.collect::<Vec<_>>().pop().unwrap()
    }

    #[test]
    fn newcomer_is_kept_out_only_by_uploads() {
        assert_eq!(admit(&[(0, 900)], &[]), Admission::Granted);
        assert_eq!(admit(&[(0, 990)], &[Note::Ended(at_second(990))]), Admission::Granted);
        assert_eq!(admit(&[(0, 990)], &[]), Admission::Waits(HEAD));
        assert_eq!(admit(&[(0, 990), (90, 990)], &[]), Admission::Granted);
        assert_eq!(admit(&[(0, 9999), (100, 9999)], &[]), Admission::Granted, "wrong clock");
        assert_eq!(admit(&[(0, 990), (5, 995), (105, 995)], &[]), Admission::Granted, "last part");

        let side_by_side = [(0, 990), (60, 1050), (120, 1110), (99_999, 1110)];
        assert_eq!(admit(&side_by_side[..2], &[]), Admission::Waits(HEAD));
        assert_eq!(admit(&side_by_side, &[]), Admission::Refused(HEAD));
    }
}

//! Decides the next step of a candidate from the stored Lease and the time, without I/O.

use std::time::Duration;

use jiff::Timestamp;
use tokio::time::Instant;

use super::store::Record;

/// The timings of an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timing {
    /// How long a candidate must not have seen the Lease change before it may take the Lease from
    /// another holder.
    pub lease: Duration,
    /// How long a leader may act after it sent the last accepted renewal.
    pub renew_deadline: Duration,
    /// How often a leader renews the Lease, and a candidate reads it.
    pub retry: Duration,
}

impl Default for Timing {
    /// Returns the defaults of client-go.
    fn default() -> Self {
        Self {
            lease: Duration::from_secs(15),
            renew_deadline: Duration::from_secs(10),
            retry: Duration::from_secs(2),
        }
    }
}

/// A replica that competes for the Lease, or holds it.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    identity: String,
    timing: Timing,
    /// The Lease as of its last change, and when this replica noticed the change.
    seen: Option<(Record, Instant)>,
    /// When the last accepted renewal was sent.
    renewed: Option<Instant>,
}

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ElectionStep {
    /// Read the Lease again later: another replica leads.
    Wait,
    /// Write this record, unless the stored Lease has changed since it was read.
    Write(Record),
}

impl Candidate {
    pub(super) fn new(identity: String, timing: Timing) -> Self {
        Self { identity, timing, seen: None, renewed: None }
    }

    /// Notes whether the stored Lease has changed, and returns the next step. The decision uses
    /// only the monotonic `now`. `wall`, the wall clock's time, is only written into the Lease.
    pub(super) fn step(
        &mut self,
        stored: Option<&Record>,
        now: Instant,
        wall: Timestamp,
    ) -> ElectionStep {
        if let Some(stored) = stored
            && self.seen.as_ref().is_none_or(|(seen, _)| seen != stored)
        {
            self.seen = Some((stored.clone(), now));
        }
        if self.must_wait(now) {
            ElectionStep::Wait
        } else {
            ElectionStep::Write(self.next_record(stored, wall))
        }
    }

    /// Whether another replica may still act. Deleting a Lease doesn't stop its holder, so `seen`
    /// outlasts a deletion, and the candidate still waits.
    fn must_wait(&self, now: Instant) -> bool {
        self.seen.as_ref().is_some_and(|(seen, since)| {
            let is_free = seen.holder.is_empty() || seen.holder == self.identity;
            !is_free && now.saturating_duration_since(*since) < self.timing.lease.max(seen.duration)
        })
    }

    /// Records that a write was accepted, and when the write was sent. From now on this replica
    /// leads, or continues to.
    pub(super) fn record_renewal(&mut self, sent: Instant) {
        self.renewed = Some(sent);
    }

    /// Records that this replica leads no longer.
    pub(super) fn step_down(&mut self) {
        self.renewed = None;
    }

    /// Returns until when this replica may act, or `None` unless this replica leads.
    pub(super) fn acts_until(&self) -> Option<Instant> {
        Some(self.renewed? + self.timing.renew_deadline)
    }

    /// Returns the released Lease, which other replicas can take at once. Returns `None` if another
    /// replica holds the Lease.
    pub(super) fn released(&self, stored: &Record, wall: Timestamp) -> Option<Record> {
        let free = Record {
            holder: String::new(),
            // The shortest duration that the API server accepts.
            duration: Duration::from_secs(1),
            ..self.next_record(Some(stored), wall)
        };
        (stored.holder == self.identity).then_some(free)
    }

    fn next_record(&self, stored: Option<&Record>, wall: Timestamp) -> Record {
        let held = stored.filter(|stored| stored.holder == self.identity);
        let acquired = held.and_then(|stored| stored.acquired).unwrap_or(wall);
        let transitions = stored.map_or(0, |stored| {
            stored.transitions.saturating_add(i32::from(stored.holder != self.identity))
        });

        Record {
            holder: self.identity.clone(),
            duration: self.timing.lease,
            acquired: Some(acquired),
            renewed: Some(renewal_time(wall, stored.and_then(|stored| stored.renewed))),
            transitions,
        }
    }
}

/// Returns the time of a renewal. The other replicas recognize a renewal only by its time, so the
/// time must change even if the clock has stopped or was set back.
fn renewal_time(wall: Timestamp, last: Option<Timestamp>) -> Timestamp {
    let tick = jiff::SignedDuration::from_micros(1);
    let wall = truncate_to_microseconds(wall);
    match last {
        Some(last) if last == wall => wall.checked_add(tick).unwrap_or(wall),
        _ => wall,
    }
}

/// Rounds a time down to microseconds, the precision of a Lease.
fn truncate_to_microseconds(time: Timestamp) -> Timestamp {
    Timestamp::from_microsecond(time.as_microsecond()).unwrap_or(time)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn wall(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn held(by: &str, renewed: i64) -> Record {
        Record {
            holder: by.to_owned(),
            duration: 15 * SECOND,
            acquired: Some(wall(0)),
            renewed: Some(wall(renewed)),
            transitions: 4,
        }
    }

    fn candidate() -> Candidate {
        Candidate::new("me".to_owned(), Timing::default())
    }

    fn takes(step: &ElectionStep) -> bool {
        matches!(step, ElectionStep::Write(record) if record.holder == "me")
    }

    #[test]
    fn step_takes_a_free_lease_at_once() {
        let now = Instant::now();
        for stored in [None, Some(held("", 1)), Some(held("me", 1))] {
            assert!(takes(&candidate().step(stored.as_ref(), now, wall(9))), "{stored:?}");
        }
    }

    #[test]
    fn step_takes_a_lease_unchanged_for_its_duration() {
        let (mut candidate, start) = (candidate(), Instant::now());
        // By the wall clock the Lease expired long ago, but candidates don't use the wall clock.
        for (second, renewed, taken) in
            [(0, 1, false), (14, 1, false), (14, 2, false), (28, 2, false), (29, 2, true)]
        {
            let now = start + second * SECOND;
            let step = candidate.step(Some(&held("other", renewed)), now, wall(1_000_000));
            assert_eq!(takes(&step), taken, "second {second}");
        }
    }

    #[test]
    fn step_waits_for_the_holder_of_a_deleted_lease() {
        let (mut candidate, start) = (candidate(), Instant::now());
        assert_eq!(candidate.step(Some(&held("other", 1)), start, wall(9)), ElectionStep::Wait);
        assert_eq!(candidate.step(None, start + 14 * SECOND, wall(9)), ElectionStep::Wait);
        assert!(takes(&candidate.step(None, start + 15 * SECOND, wall(9))));
    }

    #[test]
    fn released_returns_only_the_own_lease() {
        let candidate = candidate();
        assert_eq!(candidate.released(&held("other", 1), wall(9)), None);
        assert_eq!(candidate.released(&held("me", 1), wall(9)).unwrap().holder, "");
    }

    #[test]
    fn step_waits_for_a_longer_duration_of_the_holder() {
        let (mut candidate, start) = (candidate(), Instant::now());
        let stored = Record { duration: 60 * SECOND, ..held("other", 1) };
        for (second, taken) in [(0, false), (59, false), (60, true)] {
            let step = candidate.step(Some(&stored), start + second * SECOND, wall(9));
            assert_eq!(takes(&step), taken, "second {second}");
        }
    }

    #[test]
    fn only_a_new_holder_counts_as_a_transition() {
        let now = Instant::now();
        let written = |stored: &Record| match candidate().step(Some(stored), now, wall(9)) {
            ElectionStep::Write(record) => (record.transitions, record.acquired),
            ElectionStep::Wait => panic!("waits"),
        };

        assert_eq!(written(&held("", 1)), (5, Some(wall(9))));
        assert_eq!(written(&held("me", 1)), (4, Some(wall(0))));
    }

    #[test]
    fn renewal_with_a_stopped_clock_changes_the_time() {
        let ElectionStep::Write(record) =
            candidate().step(Some(&held("me", 9)), Instant::now(), wall(9))
        else {
            panic!("does not renew")
        };
        assert_ne!(record.renewed, Some(wall(9)));
    }

    #[test]
    fn acts_until_the_deadline_after_the_last_renewal() {
        let (mut candidate, start) = (candidate(), Instant::now());
        assert_eq!(candidate.acts_until(), None);
        candidate.record_renewal(start);
        assert_eq!(candidate.acts_until(), Some(start + 10 * SECOND));
        candidate.step_down();
        assert_eq!(candidate.acts_until(), None);
    }
}

//! Tells a conflict that passes from one that lasts.
//!
//! A write to a pod fails if the pod has changed since it was read, and each report of its agent is
//! such a change. The next attempt normally succeeds. But a slow controller may be late every time.

use std::mem::{Discriminant, discriminant};

use jiff::{SignedDuration, Timestamp};

use super::plan::Write;

/// Conflicts count as a failure once they have lasted this long, and hit so many attempts.
const PATIENCE: SignedDuration = SignedDuration::from_secs(30);
const ATTEMPTS_MIN: u32 = 3;
/// A write that hasn't been tried for this long isn't wanted any more.
const FORGOTTEN_AFTER: SignedDuration = SignedDuration::from_mins(2);

/// The kinds of write whose last attempts have all met a conflict.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Conflicts(Vec<ConflictStreak>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ConflictStreak {
    kind: Discriminant<Write>,
    first_at: Timestamp,
    last_at: Timestamp,
    attempts: u32,
}

impl Conflicts {
    /// Records a conflict. Returns the message of a failure once the conflicts have lasted.
    pub(super) fn note(&mut self, write: &Write, error: &str, now: Timestamp) -> Option<String> {
        let kind = discriminant(write);
        let before = self.0.iter().find(|streak| streak.kind == kind);
        let first_at = before.map_or(now, |streak| streak.first_at);
        let attempts = before.map_or(1, |streak| streak.attempts.saturating_add(1));
        self.end(write);
        self.0.push(ConflictStreak { kind, first_at, last_at: now, attempts });

        let has_lasted = attempts >= ATTEMPTS_MIN && now.duration_since(first_at) >= PATIENCE;
        has_lasted.then(|| {
            format!(
                "{error}. The object has changed before each attempt for over {PATIENCE:#}: check \
                 the controller's CPU, and the API server's latency"
            )
        })
    }

    /// Records that a write has succeeded.
    pub(super) fn end(&mut self, write: &Write) {
        self.0.retain(|streak| streak.kind != discriminant(write));
    }

    /// Is called after a reconciliation's writes, so that the slowest controller keeps its streaks.
    pub(super) fn forget_stale(&mut self, now: Timestamp) {
        self.0.retain(|streak| now.duration_since(streak.last_at) < FORGOTTEN_AFTER);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITE: Write = Write::AddFinalizer;

    /// Whether the last of the conflicts at these seconds is a failure.
    fn fails(conflicts: &mut Conflicts, seconds: &[i64]) -> bool {
        let mut failure = None;
        for second in seconds {
            let now = Timestamp::from_second(*second).unwrap();
            failure = conflicts.note(&WRITE, "modified", now);
            conflicts.forget_stale(now);
        }
        failure.is_some()
    }

    #[test]
    fn conflicts_fail_after_both_time_and_attempts() {
        assert!(!fails(&mut Conflicts::default(), &[0, 1, 2, 29]));
        assert!(!fails(&mut Conflicts::default(), &[0, 600]));
        assert!(fails(&mut Conflicts::default(), &[0, 1, 30]));
        assert!(fails(&mut Conflicts::default(), &[0, 600, 1200]));
    }

    #[test]
    fn only_its_own_success_or_disuse_ends_a_streak() {
        let fails_after = |interlude: fn(&mut Conflicts)| {
            let mut conflicts = Conflicts::default();
            fails(&mut conflicts, &[0, 1]);
            interlude(&mut conflicts);
            fails(&mut conflicts, &[200])
        };

        assert!(fails_after(|conflicts| conflicts.end(&Write::RemoveFinalizer)));
        assert!(!fails_after(|conflicts| conflicts.end(&WRITE)));
        assert!(!fails_after(|conflicts| conflicts.forget_stale(Timestamp::constant(150, 0))));
    }
}

//! Detects joins that have failed: the member makes no progress any more, or voters can't connect
//! to the member. The duration of a join shows nothing: a large database over a slow line may take
//! an hour.

use std::time::{Duration, Instant};

/// The state of a joining member at one observation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The member waits for a reason outside of its control, so the wait says nothing about the
    /// join.
    Excused,
    /// The member has not caught up. While the member makes progress, one of these numbers rises.
    Behind {
        /// Received bytes of the snapshot.
        received: u64,
        /// Index of the last applied entry.
        applied: u64,
    },
    /// The member has caught up, but voters have no connection to the member.
    Unreached,
}

/// Remembers since when a join has made no progress.
#[derive(Debug)]
pub(crate) struct ProgressDeadline {
    progress_timeout: Duration,
    since: Option<(Stage, Instant)>,
}

impl ProgressDeadline {
    /// Creates a detector. `progress_timeout` is the time that a join may take without progress.
    pub(crate) const fn new(progress_timeout: Duration) -> Self {
        Self { progress_timeout, since: None }
    }

    /// Records an observation. Returns whether the join has failed by now.
    pub(crate) fn has_failed(&mut self, stage: Stage, now: Instant) -> bool {
        match self.since {
            _ if stage == Stage::Excused => self.since = None,
            Some((before, since)) if before == stage => {
                return now.duration_since(since) >= self.progress_timeout;
            }
            _ => self.since = Some((stage, now)),
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATIENCE: Duration = Duration::from_mins(2);

    fn behind(applied: u64) -> Stage {
        Stage::Behind { received: 7, applied }
    }

    /// Observes these stages, half the timeout apart. Returns whether the join has failed at the
    /// last one.
    fn fails_after(stages: &[Stage]) -> bool {
        let (mut stall, start) = (ProgressDeadline::new(PATIENCE), Instant::now());
        let steps =
            (0..).zip(stages).map(|(number, stage)| (start + PATIENCE / 2 * number, *stage));
        steps.map(|(now, stage)| stall.has_failed(stage, now)).last().unwrap()
    }

    #[test]
    fn join_without_progress_fails() {
        assert!(fails_after(&[behind(1), behind(1), behind(1)]));
        assert!(!fails_after(&[behind(1), behind(1)]));
    }

    #[test]
    fn join_with_progress_never_fails() {
        let moving: Vec<Stage> = (0..100).map(behind).collect();
        assert!(!fails_after(&moving));
        let receives: Vec<Stage> =
            (0..100).map(|received| Stage::Behind { received, applied: 0 }).collect();
        assert!(!fails_after(&receives));
    }

    #[test]
    fn join_without_voter_connections_fails() {
        assert!(fails_after(&[behind(1), Stage::Unreached, Stage::Unreached, Stage::Unreached]));
        assert!(!fails_after(&[Stage::Unreached, behind(1), Stage::Unreached]));
    }

    #[test]
    fn excused_waiting_never_fails_a_join() {
        assert!(!fails_after(&[Stage::Excused; 5]));
        assert!(!fails_after(&[behind(1), Stage::Excused, behind(1), behind(1)]));
    }
}

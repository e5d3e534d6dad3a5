//! Decides how soon an overwritten CA bundle is repaired.

use std::time::Duration;

use tokio::time::Instant;

/// Repairs older than this no longer count.
const COUNTING_WINDOW: Duration = Duration::from_mins(10);

/// Number of repairs without a delay: enough for a person, or for a tool that applies the manifests
/// again.
const UNDELAYED_REPAIRS: usize = 3;

/// The first delay if another writer overwrites the bundle again and again. Each further delay is
/// twice as long.
const FIRST_DELAY: Duration = Duration::from_secs(5);

/// The longest delay: API servers can't reach the webhook until the repair.
const DELAY_MAX: Duration = Duration::from_mins(2);

/// The recent repairs of one configuration.
#[derive(Debug, Default)]
pub(super) struct RecentRepairs(Vec<Instant>);

impl RecentRepairs {
    /// Returns when the next repair is due.
    pub(super) fn due(&self, now: Instant) -> Instant {
        let recent = self
            .0
            .iter()
            .filter(|at| now.saturating_duration_since(**at) < COUNTING_WINDOW)
            .count();
        if recent < UNDELAYED_REPAIRS {
            return now;
        }

        let Some(last) = self.0.last() else { return now };
        let doublings = u32::try_from(recent - UNDELAYED_REPAIRS).unwrap_or(u32::MAX);
        *last + FIRST_DELAY.saturating_mul(2_u32.saturating_pow(doublings)).min(DELAY_MAX)
    }

    /// Records a repair. Returns whether another writer overwrites the bundle again and again.
    pub(super) fn repaired(&mut self, now: Instant) -> bool {
        self.0.retain(|at| now.saturating_duration_since(*at) < COUNTING_WINDOW);
        self.0.push(now);
        self.0.len() > UNDELAYED_REPAIRS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repairs_are_delayed_after_the_third() {
        let mut repairs = RecentRepairs::default();
        let mut now = Instant::now();
        for wait in [0, 0, 0, 5, 10, 20, 40, 80, 120, 120] {
            let due = repairs.due(now);
            assert_eq!(
                due.saturating_duration_since(now),
                Duration::from_secs(wait),
                "wait {wait}"
            );
            now = due.max(now);
            assert_eq!(repairs.repaired(now), wait > 0);
        }

        now += COUNTING_WINDOW;
        assert_eq!(repairs.due(now), now, "a fight is forgotten");
    }
}

//! How long to wait after consecutive failures.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};

/// Doubles the wait with every failure. Each wait is up to a fifth longer at random, so that
/// replicas that failed together don't retry together.
#[derive(Clone, Debug)]
pub(crate) struct Backoff {
    first: Duration,
    longest: Duration,
    failures: u32,
}

impl Backoff {
    /// Creates a back-off that waits for `first`, then doubles up to `longest`.
    pub(crate) const fn new(first: Duration, longest: Duration) -> Self {
        Self { first, longest, failures: 0 }
    }

    /// Records a failure, and returns how long to wait.
    pub(crate) fn failed(&mut self) -> Duration {
        let doubling = ExponentialBuilder::new()
            .with_min_delay(self.first.min(self.longest))
            .with_max_delay(self.longest);

        // After 64 doublings, every wait is the longest. The crate's own jitter could double the
        // wait again.
        let wait = doubling
            .without_max_times()
            .build()
            .nth(self.failures.min(64) as usize)
            .unwrap_or(self.longest);
        self.failures = self.failures.saturating_add(1);
        wait.mul_f64(1.0 + fastrand::f64() / 5.0)
    }

    /// Records a success: the next wait is the first one again.
    pub(crate) fn succeeded(&mut self) {
        self.failures = 0;
    }

    /// Returns the number of consecutive failures.
    pub(crate) fn failures(&self) -> u32 {
        self.failures
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_doubles_the_wait_until_a_success() {
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));
        for whole in [1, 2, 4, 5, 5] {
            let (wait, whole) = (backoff.failed(), Duration::from_secs(whole));
            assert!(wait >= whole, "{wait:?} for {whole:?}");
            assert!(wait <= whole.mul_f64(1.2), "{wait:?} for {whole:?}");
        }

        backoff.succeeded();
        assert!(backoff.failed() <= Duration::from_millis(1200));
    }
}

//! Waits for a state, with a deadline and a reason.

use std::time::{Duration, Instant};

/// The shortest pause between two checks.
const STEP: Duration = Duration::from_millis(100);

/// A pause lasts so many times as long as the check before it: many tests wait at the same time,
/// and a check with kubectl needs the processor.
const PAUSE_FACTOR: u32 = 2;

/// The result of a check: success, or what the check has observed instead.
pub trait Look {
    /// What a successful check returns.
    type Found;
    /// Returns what was found, or what was observed instead as an error.
    fn found(self) -> Result<Self::Found, String>;
}

impl Look for bool {
    type Found = ();
    fn found(self) -> Result<(), String> {
        self.then_some(()).ok_or_else(|| "it isn't so".to_owned())
    }
}

impl<T> Look for Option<T> {
    type Found = T;
    fn found(self) -> Result<T, String> {
        self.ok_or_else(|| "there is none".to_owned())
    }
}

impl<T> Look for Result<T, String> {
    type Found = T;
    fn found(self) -> Self {
        self
    }
}

/// Repeats a check until it succeeds. Panics after the deadline, with the last observation. A
/// namespace that is dropped by this panic prints its contents.
#[track_caller]
pub fn eventually<L: Look>(
    deadline: Duration,
    what: &str,
    mut check: impl FnMut() -> L,
) -> L::Found {
    let end = Instant::now() + deadline;
    loop {
        let began = Instant::now();
        match check().found() {
            Ok(found) => return found,
            Err(seen) => {
                assert!(Instant::now() < end, "not within {deadline:?}: {what}; seen last: {seen}");
            }
        }
        std::thread::sleep(STEP.max(began.elapsed() * PAUSE_FACTOR));
    }
}

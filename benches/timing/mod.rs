//! Times several functions in turns, so that a busy machine slows all of them alike.

use std::time::{Duration, Instant};

const ROUNDS: usize = 21;
/// The shortest measurement: long enough for the clock's own cost not to count.
const BATCH: Duration = Duration::from_millis(50);

/// Returns the median time of one call of each function.
pub(crate) fn median_times<const N: usize>(functions: [&dyn Fn(); N]) -> [Duration; N] {
    let mut times = [[Duration::ZERO; ROUNDS]; N];
    for round in 0..ROUNDS {
        for (function, times) in functions.iter().zip(&mut times) {
            let (start, mut calls) = (Instant::now(), 0);
            while start.elapsed() < BATCH {
                function();
                calls += 1;
            }
            times[round] = start.elapsed() / calls;
        }
    }

    times.map(|mut times| *times.select_nth_unstable(ROUNDS / 2).1)
}

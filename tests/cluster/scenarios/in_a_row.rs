//! Bootstraps clusters, joins them and leaves them again and again: none may hang. `FORMINGS` and
//! `JOINS` set how often, `LANES` how many at the same time. The long form bootstraps a thousand
//! and joins three hundred, next to busy loops that load the machine.

use std::hint::black_box;
use std::str::FromStr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{self, Scope};
use std::time::{Duration, Instant};

use crate::harness::{Etcd, IMAGE_3_6, Installed, Source, is_long, joining, spec};

/// Number of loops next to the long form that only use the processor. Other scenarios run next to
/// the short form.
const BUSY_LOOPS: usize = 4;

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn clusters_are_formed_and_joined_in_a_row() {
    let installed = Installed::start_with_controller();
    let (formings, joins, lanes) = if is_long() { (1000, 300, 4) } else { (4, 2, 2) };
    let lanes = given("LANES", lanes);
    let is_over = AtomicBool::new(false);

    thread::scope(|scope| {
        let _busy = Busy::start(scope, &is_over);
        let formed = in_lanes("formed", given("FORMINGS", formings), lanes, |number| {
            let shop = installed.namespace();
            [timed(|| {
                Etcd::create(&shop, &format!("main-{number}"), &spec(3, IMAGE_3_6)).until_ready();
            })]
        });
        report("formed", formed.into_iter().map(|[formed]| formed));

        let joined = in_lanes("joined", given("JOINS", joins), lanes, |number| {
            let shop = installed.namespace();
            let source = Source::serving(&shop, "src", 1, IMAGE_3_6);
            let etcd = Etcd::create(
                &shop,
                &format!("c2-{number}"),
                &joining(2, IMAGE_3_6, &source.bootstrap()),
            );
            let joined = timed(|| etcd.until_joined());
            etcd.delete();

            let left = timed(|| etcd.until_gone());
            assert_eq!(source.voters(), ["src-0"]);
            [joined, left]
        });
        report("joined", joined.iter().map(|[joined, _]| *joined));
        report("left", joined.iter().map(|[_, left]| *left));
    });
}

/// Returns the number in an environment variable, or the usual one.
fn given<T: FromStr<Err: std::fmt::Debug>>(variable: &str, usual: T) -> T {
    std::env::var(variable).map_or(usual, |text| text.parse().unwrap())
}

/// Busy loops that end when this is dropped, even if the scenario fails.
struct Busy<'a>(&'a AtomicBool);

impl<'a> Busy<'a> {
    fn start<'scope>(scope: &'scope Scope<'scope, 'a>, is_over: &'a AtomicBool) -> Self
    where
        'a: 'scope,
    {
        for _ in 0..given("BUSY_LOOPS", if is_long() { BUSY_LOOPS } else { 0 }) {
            scope.spawn(|| {
                let mut count = 0_u64;
                while !is_over.load(Ordering::Relaxed) {
                    count = black_box(count.wrapping_add(1));
                }
            });
        }
        Self(is_over)
    }
}

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Calls `once` so many times, one after the other in each lane. Returns how long each call took.
fn in_lanes<const N: usize>(
    what: &str,
    times: usize,
    lanes: usize,
    once: impl Fn(usize) -> [Duration; N] + Sync,
) -> Vec<[Duration; N]> {
    let (next, start) = (AtomicUsize::new(0), Instant::now());
    let lane = || {
        let mut done = Vec::new();
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= times {
                return done;
            }

            done.push(once(number));
            if number % 50 == 49 {
                println!("{what}: {} after {:.0?}", number + 1, start.elapsed());
            }
        }
    };

    thread::scope(|scope| {
        let lanes: Vec<_> = (0..lanes).map(|_| scope.spawn(lane)).collect();
        lanes.into_iter().flat_map(|lane| lane.join().unwrap()).collect()
    })
}

fn timed(act: impl FnOnce()) -> Duration {
    let start = Instant::now();
    act();
    start.elapsed()
}

fn report(what: &str, durations: impl Iterator<Item = Duration>) {
    let mut sorted: Vec<Duration> = durations.collect();
    sorted.sort_unstable();
    let (Some(worst), median) = (sorted.last(), sorted.get(sorted.len() / 2)) else { return };
    println!(
        "{what}: {} in a row, median {:.1?}, worst {worst:.1?}",
        sorted.len(),
        median.unwrap_or(worst)
    );
}

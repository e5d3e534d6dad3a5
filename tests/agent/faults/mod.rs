//! Hits each step of a join with each fault, on each minor of etcd. No write may be lost, the
//! source must keep its quorum and its members, and the join must complete once the fault is over.
//!
//! A join has seven steps. The twelve faults hit the network, the processes, the volumes and the
//! certificates. The clients' history must be linearizable, and all members must have the same hash
//! at the end.
//!
//! `ETCD_WARDEN_LONG=1` tries this whole matrix. The short form tries a ninth of it, chosen by the
//! commit. `ETCD_WARDEN_FAULTS='3.6 Starts CutLink'` tries the cells that have these words in their
//! name.

mod fault;
mod soak;
mod step;
mod trial;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use self::fault::Fault;
use self::step::Step;
use self::trial::{Outcome, Trial};
use crate::long::is_long;
use crate::seed::seed;

const MINORS: [&str; 3] = ["3.5", "3.6", "3.7"];
/// The short form tries one of so many slices of the matrix.
const SLICES: usize = 9;
/// Number of joins at the same time.
const LANES: usize = 3;
/// How often to try to hit a step that only lasts for milliseconds.
const TRIES: usize = 10;

/// A cell of the matrix.
#[derive(Clone, Copy, Debug)]
struct Cell {
    minor: &'static str,
    /// `None` if no member joins, for comparison.
    step: Option<Step>,
    fault: Fault,
}

impl Cell {
    fn name(&self) -> String {
        let step = self.step.map_or_else(|| "NoJoin".to_owned(), |step| format!("{step:?}"));
        format!("{} {step} {:?}", self.minor, self.fault)
    }

    async fn run(&self) -> Outcome {
        for _ in 0..TRIES {
            let mut trial = Trial::prepare(self.minor, &[self.fault]).await;
            let Some(step) = self.step else {
                trial.suffer(self.fault).await;
                return trial.finish_without_join();
            };
            if trial.join_with(step, self.fault).await {
                return trial.finish().await;
            }
        }
        panic!("{step:?} was over before it could be hit, {TRIES} times", step = self.step);
    }
}

fn cells() -> Vec<Cell> {
    let slice = usize::try_from(seed()).unwrap() % SLICES;
    let wanted = std::env::var("ETCD_WARDEN_FAULTS").ok();
    let mut cells = Vec::new();
    for (row, step) in [None].into_iter().chain(Step::ALL.map(Some)).enumerate() {
        for (column, fault) in Fault::ALL.into_iter().enumerate() {
            for (number, minor) in MINORS.into_iter().enumerate() {
                let cell = Cell { minor, step, fault };
                let is_asked_for = match &wanted {
                    Some(words) => words.split(' ').all(|word| cell.name().contains(word)),
                    None => {
                        is_long() || (step.is_some() && (row + column + slice) % SLICES == number)
                    }
                };

                if is_asked_for && (step.is_some() || fault.is_of_source()) {
                    cells.push(cell);
                }
            }
        }
    }

    cells
}

/// Runs `work` in a runtime of its own, which ends together with everything in it. Returns `name`
/// as the error if it panics.
fn alone<T: Send + 'static>(
    name: String,
    work: impl Future<Output = T> + Send + 'static,
) -> Result<T, String> {
    let builder = thread::Builder::new().name(name.clone());
    let runtime = || {
        tokio::runtime::Builder::new_multi_thread().worker_threads(3).enable_all().build().unwrap()
    };
    let thread =
        builder.spawn(move || runtime().block_on(work)).map_err(|error| error.to_string())?;
    thread.join().map_err(|_| name)
}

/// Calls `once` for all items, on several threads.
fn in_lanes<T: Sync, R: Send>(all: &[T], once: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let lane = || {
        let mine = || all.get(next.fetch_add(1, Ordering::Relaxed));
        std::iter::from_fn(mine).map(&once).collect::<Vec<R>>()
    };
    thread::scope(|scope| {
        let lanes: Vec<_> = (0..LANES).map(|_| scope.spawn(lane)).collect();
        lanes.into_iter().flat_map(|lane| lane.join().unwrap()).collect()
    })
}

#[test]
#[ignore = "needs root and etcd: tests/run agent"]
fn a_fault_at_any_step_of_a_join_loses_nothing_and_nobody() {
    let cells = cells();
    let run = |cell: &Cell| {
        let cell = *cell;
        (cell, alone(cell.name(), async move { cell.run().await }))
    };
    let done = in_lanes(&cells, run);
    let failed: Vec<&String> =
        done.iter().filter_map(|(_, result)| result.as_ref().err()).collect();
    print(&done);

    assert!(failed.is_empty(), "{} of {} failed: {failed:#?}", failed.len(), cells.len());
    assert!(!cells.is_empty(), "no fault has such a name");
}

/// The results for one fault.
#[derive(Default)]
struct Row {
    times: usize,
    writes: usize,
    longest_gap: Duration,
    waits: BTreeSet<String>,
}

/// Prints the longest time without an acknowledged write, for each fault with and without a join,
/// and what the member waited for.
fn print(done: &[(Cell, Result<Outcome, String>)]) {
    let mut rows: BTreeMap<(String, bool), Row> = BTreeMap::new();
    for (cell, outcome) in done {
        let Ok(Outcome { clients, waits }) = outcome else { continue };
        let row = rows.entry((format!("{:?}", cell.fault), cell.step.is_some())).or_default();
        row.times += 1;
        row.writes += clients.writes;
        row.longest_gap = row.longest_gap.max(clients.longest_gap);
        row.waits.extend(waits.iter().cloned());
    }

    println!(
        "{} of {} passed",
        done.iter().filter(|(_, outcome)| outcome.is_ok()).count(),
        done.len()
    );
    for ((fault, joins), Row { times, writes, longest_gap, waits }) in rows {
        let what = if joins { "while a member joins" } else { "without a join" };
        let waits = waits.into_iter().collect::<Vec<_>>().join(", ");
        println!(
            "{fault:<18} {what:<20} {times:>3} times, {writes:>6} writes, longest pause \
             {longest_gap:.1?}; {waits}"
        );
    }
}

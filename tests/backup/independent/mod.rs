//! A recovery has what the clients were told, or it fails and says why, whatever has gone wrong
//! before.
//!
//! Nothing here reads the backup's own marks or formats. Clients write to real etcd 3.5, 3.6 or
//! 3.7, and record each answer with their clock (`record`). Such a recording is a *history*. It
//! lasts about half a minute, and has nine random phases (`faults`). A phase is a burst of writes,
//! a pause, or one of these:
//!
//! - The store fails, slows down or rejects some requests. Its objects are deleted or changed.
//! - A backup process or the leader is killed, or a member is cut off.
//! - The cluster is rewound, recovered or copied, or a deletion is undone.
//! - The encryption key rotates, or authentication is turned on.
//!
//! Then ten random moments of each history are recovered by time, index or revision (`judge`). The
//! test names a cluster or a timeline only if the command asks for one. It starts etcd on each
//! result, and compares all keys, leases and users with the record. Every moment that `backup list`
//! shows must be recoverable, unless `backup verify` finds the store damaged.
//!
//! `ETCD_WARDEN_HISTORIES` is the number of histories (default: 3), and `ETCD_WARDEN_SEED` the seed
//! of the first. A failure names the seed of its history. A seed fixes the requests and the faults,
//! not their timing. `docs/safety.md` has the results of 60 histories.

mod faults;
mod judge;
mod record;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use self::faults::World;
use super::seed::seed;

/// Number of faults, bursts and pauses in a history.
const PHASES: usize = 9;
/// Number of moments that are recovered from each.
const RECOVERIES: usize = 10;
/// Number of histories that run at the same time. Each mostly waits.
const AT_ONCE: usize = 12;

/// How often each thing has happened, and what was wrong.
#[derive(Default)]
pub struct Tally {
    counts: BTreeMap<String, usize>,
    wrong: Vec<String>,
}

impl Tally {
    fn count(&mut self, what: impl Into<String>) {
        *self.counts.entry(what.into()).or_default() += 1;
    }
}

fn run_history(seed: u64) -> Tally {
    let minor = ["3.5", "3.6", "3.7"][usize::try_from(seed % 3).unwrap()];
    let mut world = World::start(minor, seed);
    world.tally.count(format!("history: etcd {minor}"));
    for _ in 0..PHASES {
        world.run_phase();
    }

    world.end();
    world.judge(RECOVERIES);
    if !world.tally.wrong.is_empty() {
        println!("history {seed}, etcd {minor}:\n{}", world.describe());
    }

    let wrong = world.tally.wrong.iter().map(|what| format!("history {seed}: {what}")).collect();
    Tally { counts: std::mem::take(&mut world.tally.counts), wrong }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn recovery_is_exact_or_names_its_cause() {
    let histories = std::env::var("ETCD_WARDEN_HISTORIES").map_or(3, |text| text.parse().unwrap());
    let (first, next, total) = (seed(), AtomicU64::new(0), Mutex::new(Tally::default()));
    let work = || {
        while let number = next.fetch_add(1, Ordering::Relaxed)
            && number < histories
        {
            let seed = first.wrapping_add(number);
            let tally = std::panic::catch_unwind(|| run_history(seed));
            let tally = tally.unwrap_or_else(|_| Tally {
                wrong: vec![format!("history {seed} has panicked")],
                ..Tally::default()
            });

            println!("history {seed}: {} wrong", tally.wrong.len());
            let mut total = total.lock().unwrap();
            total.wrong.extend(tally.wrong);
            for (what, count) in tally.counts {
                *total.counts.entry(what).or_default() += count;
            }
        }
    };

    std::thread::scope(|scope| (0..AT_ONCE).for_each(|_| drop(scope.spawn(work))));
    let Tally { counts, wrong } = total.into_inner().unwrap();
    for (what, count) in &counts {
        println!("{count:6}  {what}");
    }

    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(counts.keys().any(|what| what.starts_with("exact")), "nothing was recovered");
}

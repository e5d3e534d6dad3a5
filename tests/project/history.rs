//! Tests the check of linearizability on which the tests with real etcd rely.

#[path = "../support/history.rs"]
mod checker;

use std::time::Duration;

use checker::{Operation, Value, find_violation};

fn operation(is_write: bool, value: u32, begin: u64, end: u64) -> Operation {
    let value = (value > 0).then_some(value);
    let end = (end < NEVER).then(|| Duration::from_secs(end));
    Operation { value, is_write, begin: Duration::from_secs(begin), end }
}

const NEVER: u64 = 1000;

fn write(value: u32, begin: u64, end: u64) -> Operation {
    operation(true, value, begin, end)
}

fn read(value: u32, begin: u64, end: u64) -> Operation {
    operation(false, value, begin, end)
}

#[test]
fn histories_of_one_register_are_accepted() {
    for history in [
        vec![read(0, 1, 2), write(1, 3, 4), read(1, 5, 6)],
        // Either of two concurrent writes may be the last one.
        vec![write(1, 1, 5), write(2, 2, 4), read(2, 3, 6), read(1, 7, 8)],
        // A write without a response may take effect late, or never.
        vec![write(1, 1, NEVER), write(2, 2, 3), read(2, 4, 5), read(1, 6, 7)],
        vec![write(1, 1, NEVER), write(2, 2, 3), read(2, 4, 5)],
    ] {
        assert_eq!(find_violation(&history), None, "{history:?}");
    }
}

#[test]
fn histories_that_no_register_has_are_found() {
    for history in [
        // A lost write.
        vec![write(1, 1, 2), read(0, 3, 4)],
        // A stale read.
        vec![write(1, 1, 2), write(2, 3, 4), read(1, 5, 6)],
        // Two clusters.
        vec![write(1, 1, 2), write(2, 3, 4), read(2, 5, 6), read(1, 7, 8), read(2, 9, 10)],
        // An earlier value after a later one was read, although its write had no response.
        vec![write(1, 1, NEVER), read(1, 2, 3), read(0, 4, 5)],
        vec![read(1, 1, 2), write(1, 3, 4)],
        vec![read(7, 1, 2)],
    ] {
        assert!(find_violation(&history).is_some(), "{history:?}");
    }
}

/// Whether the remaining operations can happen one after the other, each at one moment, if the
/// register has this value before them.
fn can_happen(rest: &[Operation], value: Value) -> bool {
    if rest.iter().all(|operation| operation.is_write && operation.end.is_none()) {
        return true;
    }

    let ends = rest.iter().filter_map(|operation| operation.end);
    let first_end = ends.min().unwrap_or(Duration::MAX);
    let may_be_next =
        |next: &&Operation| next.begin <= first_end && (next.is_write || next.value == value);
    rest.iter().filter(may_be_next).any(|next| {
        let others: Vec<Operation> = rest.iter().filter(|other| *other != next).copied().collect();
        can_happen(&others, next.value)
    })
}

/// Compares `find_violation` with a search through all orders.
#[test]
fn by_chance_both_ways_to_check_agree() {
    let mut random = fastrand::Rng::with_seed(1);
    let mut violations = 0;
    for _ in 0..20_000 {
        let mut times: Vec<u64> = (1..100).collect();
        random.shuffle(&mut times);
        let mut interval = || {
            let (one, other) = (times.pop().unwrap(), times.pop().unwrap());
            (one.min(other), one.max(other))
        };

        let mut history = Vec::new();
        for value in 1..=3 {
            let (begin, end) = interval();
            history.push(write(value, begin, if random.u8(..4) == 0 { NEVER } else { end }));
        }

        for _ in 0..3 {
            let (begin, end) = interval();
            history.push(read(random.u32(..=3), begin, end));
        }

        let found = find_violation(&history);
        assert_eq!(found.is_none(), can_happen(&history, None), "{found:?}: {history:#?}");
        violations += u32::from(found.is_some());
    }

    assert!(
        (2000..18_000).contains(&violations),
        "{violations} of 20,000 can't be: both kinds must occur"
    );
}

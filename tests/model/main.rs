//! A model of every interleaving. The product's own decisions of controller and agents run against a small etcd and a
//! small API server, in which anything may fail between any two steps.
#![allow(unreachable_pub, clippy::print_stdout, reason = "the crate is a test")]

#[cfg(test)]
mod agent;
#[cfg(test)]
mod choices;
#[cfg(test)]
mod controller;
#[cfg(test)]
mod etcd;
#[cfg(test)]
mod fitting;
#[cfg(test)]
mod kubernetes;
#[cfg(test)]
mod pairs;
#[cfg(test)]
mod person;
#[cfg(test)]
mod run;
#[cfg(test)]
mod security;
#[cfg(test)]
mod succession;
#[cfg(test)]
mod upkeep;
#[cfg(test)]
mod world;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Instant;

    use super::choices::Choices;
    use super::pairs::{CHANGES, Change, DEFRAGMENT, Pair, RESTART, RESTORE};
    use super::run::{Run, may_hit};
    use super::world::{Scenario, Wish};

    const fn one(sources: u64, replicas: u32, wish: Option<Wish>) -> Scenario {
        let etcds: &[_] = match replicas {
            1 => &[(0, "main", 1)],
            _ => &[(0, "main", 3)],
        };
        Scenario { sources, etcds, wish }
    }

    const BOOTSTRAP: Scenario = one(0, 3, None);
    const JOIN_ONE: Scenario = one(1, 3, None);
    const JOIN_THREE: Scenario = one(3, 3, None);
    const JOIN_AND_LEAVE: Scenario = one(3, 3, Some(Wish::Delete));

    const TWO_ETCDS: Scenario =
        Scenario { sources: 3, etcds: &[(0, "main", 2), (0, "spare", 2)], wish: None };

    /// One manifest in two Kubernetes clusters, with the same names and URLs in both.
    const NAMESAKES: Scenario = Scenario { sources: 3, etcds: &[(0, "main", 1), (1, "main", 1)], wish: None };

    /// The scenarios of the runs, by name.
    const SCENARIOS: [(&str, Scenario); 12] = [
        ("bootstrap", BOOTSTRAP),
        ("join one", JOIN_ONE),
        ("join three", JOIN_THREE),
        ("scale out", one(0, 1, Some(Wish::Scale(3)))),
        ("join, then scale out", one(3, 1, Some(Wish::Scale(3)))),
        ("scale in", one(0, 3, Some(Wish::Scale(1)))),
        ("join, then retire the source", one(3, 3, Some(Wish::Retire))),
        ("join one, then retire the source", one(1, 1, Some(Wish::Retire))),
        ("delete", one(0, 3, Some(Wish::Delete))),
        ("join, then delete", JOIN_AND_LEAVE),
        ("two Etcds join", TWO_ETCDS),
        // One manifest in two Kubernetes clusters, with the same names and URLs in both.
        (
            "two Kubernetes clusters",
            Scenario { sources: 3, etcds: &[(0, "main", 1), (1, "main", 1)], wish: None },
        ),
    ];

    /// The most frequent fault of a run. All faults are equally likely if it is empty.
    const OFTEN: [&str; 8] = ["", "Lose", "", "Swap", "Lag", "Restore", "Delete", "Stop"];

    /// Does one run. Returns its choices, or an error with the violations and everything that happened before.
    fn run(scenario: &Scenario, choices: Choices, often: &'static str) -> Result<Vec<(usize, u64)>, String> {
        let world = Run::new(scenario, choices, "").often(often).finish();
        let mut world = world.borrow_mut();
        if world.violations.is_empty() {
            return Ok(std::mem::take(&mut world.choices.made));
        }
        Err(format!("{}\n{}", world.violations.join("; "), world.history.join("\n")))
    }

    /// Returns one item after the other, by number.
    fn pick<T>(all: &[T], number: u64) -> &T {
        &all[usize::try_from(number).unwrap() % all.len()]
    }

    fn seeded(seed: u64) -> Result<(), String> {
        let (name, scenario) = pick(&SCENARIOS, seed);
        let often = pick(&OFTEN, seed / SCENARIOS.len() as u64);
        let done = run(scenario, Choices::seeded(seed), often);
        done.map(drop).map_err(|found| format!("seed {seed}, {name}, {often}: {found}"))
    }

    /// Calls `once` for all items on two threads, until one call fails. Returns its error.
    fn search<T: Sync>(all: &[T], once: impl Fn(&T) -> Result<(), String> + Sync) -> Option<String> {
        let next = AtomicUsize::new(0);
        let work = || {
            while let Some(one) = all.get(next.fetch_add(1, Ordering::Relaxed)) {
                if let Err(found) = once(one) {
                    next.store(all.len(), Ordering::Relaxed);
                    return Some(found);
                }
            }
            None
        };
        std::thread::scope(|scope| {
            let threads = [scope.spawn(work), scope.spawn(work)];
            threads.into_iter().find_map(|thread| thread.join().unwrap())
        })
    }

    fn seeds(usual: u64) -> Vec<u64> {
        let number = |variable, usual| std::env::var(variable).map_or(usual, |text| text.parse().unwrap());
        let first = number("SEED", 0);
        (first..first + number("RUNS", usual)).collect()
    }

    fn is_long() -> bool {
        std::env::var_os("ETCD_WARDEN_LONG").is_some()
    }

    #[test]
    fn without_faults_everything_comes_about() {
        for (name, scenario) in SCENARIOS {
            run(&scenario, Choices::given(BTreeMap::new()), "")
                .unwrap_or_else(|found| panic!("{name}: {found}"));
        }
    }

    /// `SEED=17 RUNS=1` repeats a run.
    #[test]
    fn by_chance_no_promise_is_broken() {
        let (seeds, start) = (seeds(if is_long() { 20_000 } else { 150 }), Instant::now());
        if let Some(found) = search(&seeds, |seed| seeded(*seed)) {
            panic!("{found}");
        }
        println!("{} runs in {:.0?}", seeds.len(), start.elapsed());
    }

    /// Tries each fault at each step where it makes a difference, or at some of these steps in the short form.
    #[test]
    fn one_fault_at_any_step_breaks_no_promise() {
        for (name, scenario) in SCENARIOS {
            let made = run(&scenario, Choices::given(BTreeMap::new()), "").unwrap();
            let all = Choices::deviations(&made, |fault| may_hit(fault, &scenario));
            let every = if is_long() { 1 } else { all.len().div_ceil(30) };
            let tried: Vec<_> = all.into_iter().step_by(every).collect();
            let once = |deviation: &BTreeMap<usize, usize>| {
                let done = run(&scenario, Choices::given(deviation.clone()), "");
                done.map(drop).map_err(|found| format!("{name}, {deviation:?}: {found}"))
            };
            if let Some(found) = search(&tried, once) {
                panic!("{found}");
            }
            println!("{name}: {} runs with one fault each", tried.len());
        }
    }

    /// Tries two faults for a single member: all pairs, or some of them in the short form.
    #[test]
    fn two_faults_break_no_promise_of_a_single_member() {
        let scenario = one(0, 1, None);
        let given = |choices: BTreeMap<usize, usize>| {
            let done = run(&scenario, Choices::given(choices.clone()), "");
            done.map_err(|found| format!("{choices:?}: {found}"))
        };
        let deviations = |made: &[(usize, u64)]| Choices::deviations(made, |fault| may_hit(fault, &scenario));
        let some = |all: Vec<BTreeMap<usize, usize>>, some: usize| {
            let every = if is_long() { 1 } else { all.len().div_ceil(some) };
            all.into_iter().step_by(every.max(1))
        };
        let number = AtomicUsize::new(0);
        let once = |first: &BTreeMap<usize, usize>| {
            let (made, (at, _)) = (given(first.clone())?, first.first_key_value().unwrap_or((&0, &0)));
            let later = deviations(&made).into_iter().filter(|second| second.keys().all(|other| other > at));
            for second in some(later.collect(), 5) {
                number.fetch_add(1, Ordering::Relaxed);
                given(first.iter().chain(&second).map(|(at, option)| (*at, *option)).collect())?;
            }
            Ok(())
        };
        let first = deviations(&given(BTreeMap::new()).unwrap());
        if let Some(found) = search(&some(first, 40).collect::<Vec<_>>(), once) {
            panic!("{found}");
        }
        println!("{} runs with two faults each", number.into_inner());
    }

    #[test]
    fn every_kind_of_operation_is_in_the_pairs() {
        for kind in etcd_warden::controller::operation_kinds() {
            assert!(
                CHANGES.iter().any(|change| matches!(change, Change::Task(name, _) if *name == kind)),
                "{kind}"
            );
        }
    }

    /// Runs each pair once, every second one with crashes. `RUNS=20` does so many rounds, from the round `SEED`.
    /// `ONLY=downgrade` selects the pairs with that change.
    fn try_pairs(scenario: Scenario, changes: &[Change]) {
        let all = changes.iter().flat_map(|first| changes.iter().map(|second| [*first, *second]));
        // Budgets allow as many evictions as the cluster survives.
        let all: Vec<[Change; 2]> = all.filter(|pair| *pair != [Change::Drain; 2]).collect();
        let round = |round: u64| {
            (round * 1001..).zip(&all).map(move |(seed, changes)| Pair { scenario, changes: *changes, seed })
        };
        let mut pairs: Vec<Pair> =
            seeds(if is_long() { 40 } else { 1 }).into_iter().flat_map(round).collect();
        if let Ok(only) = std::env::var("ONLY") {
            pairs.retain(|pair| format!("{:?}", pair.changes).contains(&only));
        }
        if let Some(found) = search(&pairs, |pair| pair.run("")) {
            panic!("{found}");
        }
        println!("{} runs of {} pairs", pairs.len(), all.len());
    }

    #[test]
    fn no_pair_of_changes_breaks_a_promise() {
        try_pairs(BOOTSTRAP, CHANGES);
    }

    #[test]
    fn no_pair_in_two_etcds_of_a_cluster_breaks_a_promise() {
        try_pairs(TWO_ETCDS, &[DEFRAGMENT, RESTART, RESTORE, Change::Update, Change::Drain]);
    }

    /// Takes away what the gate knows or does, one thing at a time.
    #[test]
    fn without_a_part_of_the_gate_a_promise_is_broken() {
        for (guard, scenario, changes, wrong) in [
            ("open_requests", BOOTSTRAP, [DEFRAGMENT, Change::Update], "two voters are away"),
            ("held_evictions", BOOTSTRAP, [DEFRAGMENT, Change::Drain], "two voters are away"),
            ("neighbours", TWO_ETCDS, [DEFRAGMENT, Change::Drain], "two voters are away"),
            ("other_voters", one(3, 1, None), [RESTORE, Change::Update], "there are 2 clusters"),
            ("remedy", BOOTSTRAP, [Change::Fill, Change::LoseDisk], "never comes about"),
        ] {
            let pairs: Vec<Pair> = (0..30).map(|seed| Pair { scenario, changes, seed: 2 * seed }).collect();
            let found = search(&pairs, |pair| {
                let found = pair.run(guard).err().filter(|found| found.contains(wrong));
                found.map_or(Ok(()), |found| {
                    pair.run("").map_or_else(|too| panic!("with {guard}, too: {too}"), |()| Err(found))
                })
            });
            let found = found.unwrap_or_else(|| panic!("nothing goes wrong without {guard}"));
            println!("{guard}: {:.200}", found.lines().next().unwrap());
        }
    }

    /// The guards. Each one has its name (a row of the agent's decision table, or what its comment describes), a
    /// scenario, the fault against which it protects, the violation without it, and a seed that shows this soon.
    const GUARDS: [(&str, Scenario, &str, &str, u64); 13] = [
        ("rolled_back", BOOTSTRAP, "Restore", "acknowledged writes are lost", 1),
        ("another_members_data", JOIN_THREE, "Swap", "runs with the identity of", 0),
        ("removed_by_somebody", JOIN_THREE, "Swap", "never comes about", 5),
        ("never_had_a_log", BOOTSTRAP, "", "never comes about", 61),
        ("own_entry_prepared", JOIN_ONE, "Delete", "never comes about", 0),
        ("own_entry_voter", JOIN_THREE, "Lose", "never comes about", 6),
        ("collision", NAMESAKES, "", "never comes about", 0),
        // The record of the bootstrapped cluster, and the members in the status.
        ("cluster_record", BOOTSTRAP, "Lose", "there are 2 clusters", 33),
        // Readiness and member lists need a quorum.
        ("linearizable_read", BOOTSTRAP, "Lose", "Ready is True without a quorum", 56),
        // A learner is promoted only if the cluster can do without it.
        ("promotion_gate", JOIN_THREE, "Stop", "the cluster can't do without it", 11),
        // No member starts while another one still lists the identity that the member gave up.
        ("lags_behind_add", JOIN_THREE, "L", "which was removed", 179),
        // The controller reads everything again before irreversible steps.
        ("fresh_read", JOIN_AND_LEAVE, "Lose", "which are still in the list", 9),
        // The controller's writes fail if the object has changed.
        ("preconditions", BOOTSTRAP, "Lose", "reaches the pod that has replaced it", 2),
    ];

    /// If the model finds no violation without a guard, finding none with it proves nothing. `GUARD=collision` prints
    /// everything that happened without that guard.
    #[test]
    fn without_a_guard_a_promise_is_broken() {
        let wanted = std::env::var("GUARD").ok();
        assert!(
            wanted.as_ref().is_none_or(|name| GUARDS.iter().any(|guard| guard.0 == name)),
            "no guard {wanted:?}"
        );
        for (guard, scenario, fault, wrong, first) in GUARDS {
            if wanted.as_ref().is_some_and(|wanted| wanted != guard) {
                continue;
            }
            assert!(!wrong.is_empty(), "any violation would satisfy {guard}");
            let seeds: Vec<u64> = seeds(300).into_iter().map(|seed| first + seed).collect();
            let found = search(&seeds, |seed| {
                let world = Run::new(&scenario, Choices::seeded(*seed), guard).often(fault).finish();
                let world = world.borrow();
                let found = world.violations.iter().find(|found| found.contains(wrong));
                found.map_or(Ok(()), |found| {
                    let guarded = Run::new(&scenario, Choices::seeded(*seed), "").often(fault).finish();
                    let guarded = guarded.borrow();
                    let history = guarded.history.join("\n");
                    assert!(guarded.violations.is_empty(), "seed {seed} fails with {guard}, too:\n{history}");
                    Err(format!("seed {seed}: {found}\n{}", world.history.join("\n")))
                })
            });
            let lines = if wanted.is_some() { usize::MAX } else { 1 };
            let trace: Vec<&str> = found.as_deref().unwrap_or("nothing").lines().take(lines).collect();
            println!("{guard}: {}", trace.join("\n"));
            assert!(found.is_some(), "nothing goes wrong without {guard}");
        }
    }
}

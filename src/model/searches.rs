//! The searches: no run breaks a promise.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use strum::{IntoEnumIterator, VariantNames};

use super::admission::IN_CRD;
use super::changes::{
    CHANGES, Change, DEFRAGMENT, DOWNGRADE, OBSTACLES, RECOVER, RESTART, RESTORE, ROTATE,
};
use super::choices::Choices;
use super::edits::{Cluster, Edit, Edits};
use super::incidents::Incident;
use super::obstacles::Obstacle;
use super::pairs::{Pair, settle, until};
use super::run::{Run, may_hit};
use super::surroundings::{Past, Surrounded, begin};
use super::world::{Scenario, Wish};
use crate::controller::plan::{Mechanism, Write};
use crate::controller::status::Phase;
use crate::long::{at_most, by_depth, is_short, stride};
use crate::webhook::admission::Enforcement;

pub(super) const fn one(sources: u64, replicas: u32, wish: Option<Wish>) -> Scenario {
    let etcds: &[_] = match replicas {
        1 => &[(0, "main", 1)],
        2 => &[(0, "main", 2)],
        3 => &[(0, "main", 3)],
        _ => &[(0, "main", 5)],
    };
    Scenario { sources, etcds, wish }
}

pub(super) const BOOTSTRAP: Scenario = one(0, 3, None);
pub(super) const JOIN_ONE: Scenario = one(1, 3, None);
pub(super) const JOIN_THREE: Scenario = one(3, 3, None);
pub(super) const JOIN_AND_LEAVE: Scenario = one(3, 3, Some(Wish::Delete));

pub(super) const TWO_ETCDS: Scenario =
    Scenario { sources: 3, etcds: &[(0, "main", 2), (0, "spare", 2)], wish: None };

/// One manifest in two Kubernetes clusters, with the same names and URLs in both.
pub(super) const SAME_NAMES: Scenario =
    Scenario { sources: 3, etcds: &[(0, "main", 1), (1, "main", 1)], wish: None };

/// The scenarios of the runs, by name.
const SCENARIOS: [(&str, Scenario); 16] = [
    ("bootstrap", BOOTSTRAP),
    ("join one", JOIN_ONE),
    ("join three", JOIN_THREE),
    ("scale out", one(0, 1, Some(Wish::Scale(3)))),
    ("join, then scale out", one(3, 1, Some(Wish::Scale(3)))),
    ("scale in", one(0, 3, Some(Wish::Scale(1)))),
    ("join, then retire the source", one(3, 3, Some(Wish::Retire))),
    ("join one, then retire the source", one(1, 1, Some(Wish::Retire))),
    ("join, then stop the source", one(3, 3, Some(Wish::StopSource))),
    ("join one, then stop the source", one(1, 1, Some(Wish::StopSource))),
    ("two become five", one(0, 2, Some(Wish::Scale(5)))),
    ("five become two", one(0, 5, Some(Wish::Scale(2)))),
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

/// Does one run. Returns its choices, or an error with the violations and everything that happened
/// before.
fn run(
    scenario: &Scenario,
    choices: Choices,
    often: &'static str,
) -> Result<Vec<(usize, u64)>, String> {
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

/// Calls `once` for all items on two threads, until one call fails. Returns its error. With
/// `ALL=1`, it prints each error and goes on.
pub(super) fn search<T: Sync>(
    all: &[T],
    once: impl Fn(&T) -> Result<(), String> + Sync,
) -> Option<String> {
    let next = AtomicUsize::new(0);
    let work = || {
        let mut last = None;
        while let Some(one) = all.get(next.fetch_add(1, Ordering::Relaxed)) {
            if let Err(found) = once(one) {
                if std::env::var_os("ALL").is_some() {
                    println!("found: {found}");
                    last = Some("see above".to_owned());
                    continue;
                }

                next.store(all.len(), Ordering::Relaxed);
                return Some(found);
            }
        }

        last
    };

    std::thread::scope(|scope| {
        let threads = [scope.spawn(work), scope.spawn(work)];
        threads.into_iter().find_map(|thread| thread.join().unwrap())
    })
}

pub(super) fn seeds(usual: u64) -> Vec<u64> {
    let number =
        |variable, usual| std::env::var(variable).map_or(usual, |text| text.parse().unwrap());
    let first = number("SEED", 0);
    (first..first + number("RUNS", usual)).collect()
}

#[test]
fn without_faults_everything_comes_about() {
    for (name, scenario) in SCENARIOS.into_iter().step_by(stride(6)) {
        run(&scenario, Choices::given(BTreeMap::new()), "")
            .unwrap_or_else(|found| panic!("{name}: {found}"));
    }
}

/// `SEED=17 RUNS=1` repeats a run.
#[test]
fn by_chance_no_promise_is_broken() {
    let (seeds, start) = (seeds(by_depth(3, 160, 20_000)), Instant::now());
    if let Some(found) = search(&seeds, |seed| seeded(*seed)) {
        panic!("{found}");
    }
    println!("{} runs in {:.0?}", seeds.len(), start.elapsed());
}

/// Tries each fault at each step where it makes a difference, or at some of these steps in the
/// short form.
#[test]
fn one_fault_at_any_step_breaks_no_promise() {
    for (name, scenario) in SCENARIOS.into_iter().take(at_most(1)) {
        let made = run(&scenario, Choices::given(BTreeMap::new()), "").unwrap();
        let all = Choices::deviations(&made, |fault| may_hit(fault, &scenario));
        let every = all.len().div_ceil(by_depth(2, 30, usize::MAX));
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
    let deviations =
        |made: &[(usize, u64)]| Choices::deviations(made, |fault| may_hit(fault, &scenario));
    let some = |all: Vec<BTreeMap<usize, usize>>, some: usize| {
        let every = all.len().div_ceil(by_depth(2, some, usize::MAX));
        all.into_iter().step_by(every.max(1))
    };

    let number = AtomicUsize::new(0);
    let once = |first: &BTreeMap<usize, usize>| {
        let (made, (at, _)) = (given(first.clone())?, first.first_key_value().unwrap_or((&0, &0)));
        let later =
            deviations(&made).into_iter().filter(|second| second.keys().all(|other| other > at));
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

/// What some run with edits must reach; and a cluster and the kinds of edits that lead there, in
/// case no random run has.
type Goal = (String, Cluster, &'static [Edit]);

/// Does runs with random edits, and then runs for each goal that is left. `SEED=17 RUNS=1` repeats
/// a random one.
fn try_edits(enforcement: Enforcement, goals: impl IntoIterator<Item = Goal>) {
    let (seeds, start) = (seeds(by_depth(1, 81, 10_000)), Instant::now());
    let (clusters, covered) = (Cluster::iter().collect::<Vec<_>>(), Mutex::new(BTreeSet::new()));
    let once = |edits: Edits| edits.run("").map(|more| covered.lock().unwrap().extend(more));
    let random = |seed: &u64| {
        once(Edits { seed: *seed, cluster: *pick(&clusters, *seed), enforcement, kinds: &[] })
    };
    if let Some(found) = search(&seeds, random) {
        panic!("{found}");
    }

    let mut directed = 0..40;
    for (goal, cluster, kinds) in goals.into_iter().take(at_most(1)) {
        while !covered.lock().unwrap().contains(&goal) {
            let seed = directed.next().unwrap_or_else(|| panic!("no run reaches {goal}"));
            once(Edits { seed, cluster, enforcement, kinds })
                .unwrap_or_else(|found| panic!("{found}"));
        }
    }
    println!(
        "{} random and {} directed runs in {:.0?}",
        seeds.len(),
        directed.start,
        start.elapsed()
    );
}

#[test]
fn no_admitted_edits_break_a_promise() {
    use Edit::{AllowQuorumLoss, Delete, Hibernate, Image, Protect, ScaleIn};

    let goals: [(&str, Cluster, &[Edit]); 11] = [
        ("rule joined-hibernate", Cluster::ThreeJoinOne, &[Hibernate]),
        ("rule joined-delete", Cluster::TwoJoinAnEtcdOfTwo, &[Delete]),
        ("rule deletion-protected", Cluster::One, &[Protect, Delete]),
        ("rule replicas-no-shrink", Cluster::Three, &[Hibernate, ScaleIn]),
        ("rule bootstrap-replicas-frozen", Cluster::OneJoinsThree, &[Hibernate, Image]),
        ("edit during a join", Cluster::OneJoinsThree, &[Image]),
        ("edit during a deletion", Cluster::OneJoinsThree, &[Delete, Image]),
        ("edit during another edit", Cluster::One, &[Image]),
        ("loss by hibernation", Cluster::One, &[Hibernate]),
        ("loss by annotation", Cluster::ThreeJoinOne, &[AllowQuorumLoss, Hibernate]),
        ("wait ScaleOperationComplete VotesNeeded", Cluster::TwoEtcdsJoin, &[Hibernate]),
    ];

    let of_kinds = <Edit as strum::VariantArray>::VARIANTS.iter().map(|edit| {
        let answer = if *edit == Edit::ForbiddenImage { "rejected" } else { "admitted" };
        (format!("edit {edit:?} {answer}"), Cluster::OneJoinsThree, std::slice::from_ref(edit))
    });
    let goals = goals.map(|(goal, cluster, kinds)| (goal.to_owned(), cluster, kinds));
    try_edits(Enforcement::Deny, goals.into_iter().chain(of_kinds));
}

#[test]
fn no_edits_without_admission_break_a_promise() {
    assert!(IN_CRD.iter().all(|rule| crate::etcd::crd::Enforcement::of(rule).structural));
    let goals: [(&str, Cluster, &[Edit]); 3] = [
        ("wait Left VotesNeeded", Cluster::TwoJoinAnEtcdOfTwo, &[Edit::Delete]),
        ("wait ScaleOperationComplete VotesNeeded", Cluster::ThreeJoinOne, &[Edit::Hibernate]),
        ("edit ForbiddenImage admitted", Cluster::One, &[Edit::ForbiddenImage]),
    ];
    try_edits(
        Enforcement::Warn,
        goals.map(|(goal, cluster, kinds)| (goal.to_owned(), cluster, kinds)),
    );
}

#[test]
fn every_kind_of_operation_is_in_the_pairs() {
    for kind in crate::controller::operation::operation_kinds() {
        assert!(
            CHANGES.iter().any(|change| matches!(change, Change::Task(name, _) if *name == kind)),
            "{kind}"
        );
    }
}

/// Runs each pair once, every second one with crashes; of a share only every so many. `RUNS=20`
/// does so many rounds, from the round `SEED`. `ONLY=downgrade` selects all pairs with that change.
fn try_pairs(scenario: Scenario, first: &[Change], second: &[Change], share: usize) {
    let all = first.iter().flat_map(|first| second.iter().map(|second| [*first, *second]));
    let fits =
        |change: &Change| change.least_members() <= scenario.etcds.iter().map(|etcd| etcd.2).sum();

    // Budgets allow as many evictions as the cluster survives.
    let all: Vec<[Change; 2]> =
        all.filter(|pair| *pair != [Change::Drain; 2] && pair.iter().all(fits)).collect();
    let round = |round: u64| {
        (round * 1001..).zip(&all).map(move |(seed, changes)| Pair {
            scenario,
            changes: *changes,
            seed,
        })
    };
    let pairs = seeds(by_depth(1, 1, 10)).into_iter().flat_map(round);
    let pairs: Vec<Pair> = match std::env::var("ONLY") {
        Ok(only) => pairs.filter(|pair| format!("{:?}", pair.changes).contains(&only)).collect(),
        Err(_) => pairs.step_by(share).collect(),
    };
    run_all(&pairs);
    println!("{} runs of {} pairs", pairs.len(), all.len());
}

/// Returns what the runs have covered, each with the first of them that has.
fn run_all(pairs: &[Pair]) -> BTreeMap<String, Pair> {
    let all = Mutex::new(BTreeMap::new());
    let numbered: Vec<_> = pairs.iter().enumerate().collect();
    if let Some(found) = search(&numbered, |(number, pair)| {
        pair.run("").map(|seen| drop(all.lock().unwrap().insert(*number, seen)))
    }) {
        panic!("{found}");
    }

    let all = all.into_inner().unwrap().into_iter().rev();
    all.flat_map(|(number, seen)| seen.into_iter().map(move |one| (one, pairs[number]))).collect()
}

fn run_pair(scenario: Scenario, changes: [Change; 2], seed: u64) {
    run_all(&[Pair { scenario, changes, seed }]);
}

#[test]
fn no_pair_of_changes_breaks_a_promise() {
    // The later ones end as a rollout or an operation, which the earlier ones cover.
    let (direct, later) =
        CHANGES.split_at(CHANGES.iter().position(|change| *change == Change::Upgrade).unwrap());
    try_pairs(BOOTSTRAP, direct, direct, stride(701));
    try_pairs(BOOTSTRAP, later, CHANGES, by_depth(701, 13, 1));
    try_pairs(BOOTSTRAP, direct, later, by_depth(701, 13, 1));
}

#[test]
fn no_pair_in_one_two_or_five_members_breaks_a_promise() {
    for (members, share) in
        [(1, by_depth(997, 5, 1)), (2, by_depth(2999, 13, 1)), (5, by_depth(2999, 37, 1))]
            .into_iter()
            .take(at_most(2))
    {
        try_pairs(one(0, members, None), CHANGES, CHANGES, share);
    }
}

#[test]
fn no_change_with_an_obstacle_breaks_a_promise() {
    let obstacles = OBSTACLES.map(Change::Lasting);
    for (members, share) in
        [(1, by_depth(997, 5, 1)), (3, by_depth(2999, 7, 1))].into_iter().take(at_most(1))
    {
        try_pairs(one(0, members, None), &obstacles, CHANGES, share);
        try_pairs(one(0, members, None), CHANGES, &obstacles, share);
    }
}

#[test]
fn members_do_not_move_to_pods_with_a_certificate_that_fails() {
    run_pair(
        BOOTSTRAP,
        [Change::Task("replaceVolumes", "{}"), Change::Lasting(Obstacle::WrongCertificate)],
        161,
    );
}

#[test]
fn authentication_waits_for_a_member_that_starts_without_the_key() {
    run_pair(one(0, 2, None), [Change::Upgrade, Change::SwitchSecurity], 533);
}

#[test]
fn no_change_while_client_cas_overlap_breaks_a_promise() {
    let changes = [
        Change::Drain,
        Change::ClientIssuer,
        Change::SwitchSecurity,
        Change::Hibernate,
        Change::LoseDisk,
        ROTATE,
        RESTORE,
    ];
    try_pairs(BOOTSTRAP, &[Change::ClientIssuer], &changes, stride(23));
}

#[test]
fn no_change_in_a_takeover_breaks_a_promise() {
    let [image, limit] = [Obstacle::WrongImage, Obstacle::OverLimit].map(Change::Lasting);
    let changes = [
        Change::Update,
        Change::Resize,
        Change::Drain,
        Change::Delete,
        Change::Upgrade,
        Change::HandBack,
        RESTART,
        image,
        limit,
    ];

    for members in [1, 3] {
        try_pairs(one(0, members, None), &[Change::HandBack], &changes, stride(5));
    }
}

#[test]
fn no_pair_in_two_etcds_of_a_cluster_breaks_a_promise() {
    let changes = [DEFRAGMENT, RESTART, RESTORE, Change::Update, Change::Drain];
    try_pairs(TWO_ETCDS, &changes, &changes, stride(25));
}

#[test]
fn operation_that_a_quota_hinders_is_shown_as_stalled() {
    for quota in [Obstacle::LoweredQuota, Obstacle::HiddenQuota].into_iter().take(at_most(1)) {
        let pair = |operation| Pair {
            scenario: BOOTSTRAP,
            changes: [Change::Lasting(quota), operation],
            seed: 0,
        };
        run_all(&[RESTART, RESTORE].map(pair)[..by_depth(1, 2, 2)]);
    }
}

#[test]
fn write_that_keeps_failing_blocks_no_drain() {
    let mut run = Run::new(&BOOTSTRAP, Choices::given([].into()), "");
    run.world.borrow_mut().choices.calm = true;
    assert!(settle(&mut run), "no cluster is formed");

    for change in [Change::Lasting(Obstacle::Rejected("write ReplacePod")), Change::Update] {
        change.happen(&mut run.world.borrow_mut(), 0);
    }

    assert!(until(&mut run, |world| world.seen.contains("write ReplacePod")));
    Change::Drain.happen(&mut run.world.borrow_mut(), 0);
    assert!(until(&mut run, |world| world.upkeep.drained.is_empty()), "the drain never ends");
    assert!(
        until(&mut run, |world| world.sites[0].etcd.status.is_true("Stalled")),
        "no stall is shown"
    );
    assert_eq!(run.world.borrow().violations, [""; 0]);
}

#[test]
fn restore_with_a_wrong_image_keeps_the_quorum() {
    run_pair(BOOTSTRAP, [Change::Lasting(Obstacle::WrongImage), RESTORE], 42);
}

#[test]
fn downgrade_takes_another_snapshot_after_a_recovery() {
    run_pair(BOOTSTRAP, [DOWNGRADE, RECOVER], 358);
}

#[test]
fn every_change_ends_well_if_the_status_is_wiped() {
    let pairs = (0..by_depth(1, 2, 20)).flat_map(|round| {
        let seeds = (100 * round..).step_by(2);
        CHANGES.iter().zip(seeds).map(|(change, seed)| Pair {
            scenario: BOOTSTRAP,
            changes: [*change, Change::LoseStatus],
            seed,
        })
    });
    run_all(&pairs.step_by(stride(7)).collect::<Vec<_>>());
}

/// No pair loses two disks and leaves a quorum.
#[test]
fn two_lost_disks_of_five_are_replaced() {
    let mut run = begin(&one(0, 5, None), "");
    assert!(settle(&mut run), "no cluster is formed");

    for ordinal in [3, 4] {
        run.world.borrow_mut().lose_disk(0, ordinal);
    }

    run.end_of_pods();
    let is_settled = settle(&mut run);
    let world = run.world.borrow();
    assert!(is_settled, "{:?}\n{}", world.violations, world.history.join("\n"));
    assert!(world.violations.is_empty(), "{:?}\n{}", world.violations, world.history.join("\n"));
    assert_eq!(world.sites[0].etcd.status.ready, Some(true));
}

#[test]
fn member_that_left_just_before_a_hibernation_joins_again() {
    run_pair(BOOTSTRAP, [Change::ScaleIn, Change::Hibernate], 469);
}

#[test]
fn scale_in_ends_if_a_leaving_member_loses_its_node() {
    run_pair(BOOTSTRAP, [Change::ScaleIn, Change::Lasting(Obstacle::LostNode)], 224);
}

/// Returns what is covered while a cluster forms. A volume is lost as soon as a pod has the first
/// permit.
fn cover_forming(scenario: &Scenario) -> BTreeSet<String> {
    let mut run = Run::new(scenario, Choices::given([].into()), "");
    run.world.borrow_mut().choices.calm = true;
    let mut is_lost = false;
    for _ in 0..1500 {
        if !is_lost && run.world.borrow().seen.contains("write GrantBootstrap") {
            run.lose_volume_of_delayed_members();
            is_lost = true;
        }
        run.step();
    }

    let world = run.finish();
    let world = world.borrow();
    assert!(world.violations.is_empty(), "{:?}\n{}", world.violations, world.history.join("\n"));
    world.seen.clone()
}

/// Runs each change alone. Then it rejects each kind of write for good, in a change that needs it.
#[test]
fn every_mechanism_write_and_statement_is_in_a_run() {
    let all = CHANGES
        .iter()
        .copied()
        .chain(OBSTACLES.map(Change::Lasting))
        .chain([Change::HandBack, Change::ForceHibernation]);
    let changes = all.map(|change| [change, Change::Nothing]).chain([[Change::Verify; 2]]);

    let mut pairs: Vec<Pair> =
        changes.map(|changes| Pair { scenario: BOOTSTRAP, changes, seed: 0 }).collect();
    if is_short() {
        // Only all runs together cover everything. One shows that runs still record what they
        // cover.
        let covered = run_all(&pairs[..1]);
        for kind in ["mechanism ", "write ", "phase ", "condition "] {
            assert!(covered.keys().any(|title| title.starts_with(kind)), "{kind}");
        }
        return;
    }

    // A member has a task and another request at once only at some moments.
    let both = |seed: u64| Pair {
        scenario: BOOTSTRAP,
        changes: [Change::Lasting(Obstacle::LostNode), Change::Fill],
        seed: 2 * seed,
    };

    pairs.extend((0..30).map(both).find(|pair| pair.run("").unwrap().contains("write RevokeTask")));
    let covered = run_all(&pairs);
    let mut seen: BTreeSet<String> = covered.keys().cloned().collect();
    for scenario in [BOOTSTRAP, one(1, 3, Some(Wish::StopSource))] {
        seen.extend(cover_forming(&scenario));
    }
    for incident in [Incident::OneClaim, Incident::RestoreNamespace { has_data: true }] {
        seen.extend(
            Surrounded { past: Past::Formed(1), incident, change: Change::Nothing }
                .run("")
                .unwrap(),
        );
    }

    let wanted = Mechanism::iter()
        .map(|mechanism| format!("mechanism {mechanism:?}"))
        .chain(Write::VARIANTS.iter().map(|write| format!("write {write}")))
        .chain(Phase::VARIANTS.iter().map(|phase| format!("phase {phase}")))
        .chain(crate::controller::conditions().map(|kind| format!("condition {kind}")));
    let missing: Vec<String> = wanted
        .filter(|wanted| {
            !seen.iter().any(|one| one == wanted || one.starts_with(&format!("{wanted} ")))
        })
        .collect();
    let writes = covered.into_iter().filter(|(title, _)| title.starts_with("write"));
    let reject = |(title, pair): (String, Pair)| Pair {
        changes: [Change::Lasting(Obstacle::Rejected(title.leak())), pair.changes[0]],
        ..pair
    };
    run_all(&writes.map(reject).collect::<Vec<_>>());
    assert!(missing.is_empty(), "no run has {missing:?}");
}

#[test]
fn no_write_that_is_rejected_while_a_cluster_forms_breaks_a_promise() {
    for scenario in
        [BOOTSTRAP, one(1, 3, Some(Wish::StopSource)), JOIN_AND_LEAVE].into_iter().take(at_most(1))
    {
        // The user's request comes early.
        let begin = || {
            Run::new(
                &scenario,
                Choices::given(scenario.wish.map(|_| (0, 5)).into_iter().collect()),
                "",
            )
        };
        let seen = begin().finish().borrow().seen.clone();
        let writes: Vec<String> = seen
            .into_iter()
            .filter(|title| title.starts_with("write"))
            .step_by(stride(5))
            .collect();
        let found = search(&writes, |write| {
            let run = begin();
            run.world.borrow_mut().obstacles.push(Obstacle::Rejected(write.clone().leak()));
            let world = run.finish();
            let world = world.borrow();

            world.violations.first().map_or(Ok(()), |violation| {
                Err(format!("{write}: {violation}\n{}", world.history.join("\n")))
            })
        });
        assert!(found.is_none(), "{}", found.unwrap_or_default());
    }
}

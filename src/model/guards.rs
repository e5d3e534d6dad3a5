//! The model finds a fault without each guard. Otherwise finding none with it would prove nothing.
//!
//! A guard is a safety check of the program. Each test disables one guard at a time, and must then
//! find a violation that the same seed doesn't cause with the guard. This file lists each guard
//! with what it prevents.
//!
//! `tests/run model -- model::guards` tries all guards. This command prints the run that fails
//! without one of `GUARDS`:
//! `GUARD=fresh_read cargo test --lib without_a_guard_a_promise -- --nocapture`.

use std::time::Duration;

use strum::IntoEnumIterator;

use super::changes::{Change, DEFRAGMENT, DOWNGRADE, RECOVER, REPLACE, RESTORE};
use super::choices::Choices;
use super::edits::{Cluster, Edit, Edits};
use super::failing_writes::{PodWrites, delete_namespace};
use super::former_source::drain_next_to_the_last_source;
use super::incidents::{Act, Incident};
use super::mistimed_changes::{take_back_join, upgrade_during_migration};
use super::obstacles::Obstacle;
use super::pairs::Pair;
use super::repairs::repair;
use super::run::{Fault, Run};
use super::searches::{
    BOOTSTRAP, JOIN_AND_LEAVE, JOIN_ONE, JOIN_THREE, SAME_NAMES, TWO_ETCDS, one, search, seeds,
};
use super::surroundings::{Past, Surrounded, hibernate_former_source, hibernate_without_reports};
use super::world::{Scenario, Wish};
use super::wrong_data::{check_after_migration, replace_outvoted};
use crate::controller::Kind;
use crate::controller::kind::Resource;
use crate::controller::safeguard::Safeguard;
use crate::long::{at_most, is_short};
use crate::webhook::admission::Enforcement;

/// Takes away what the gate knows or does, one thing at a time.
#[test]
fn without_a_part_of_the_gate_a_promise_is_broken() {
    let parts = [
        ("open_requests", BOOTSTRAP, [DEFRAGMENT, Change::Update], "two voters are away"),
        ("held_evictions", BOOTSTRAP, [DEFRAGMENT, Change::Drain], "two voters are away"),
        ("neighbours", TWO_ETCDS, [DEFRAGMENT, Change::Drain], "two voters are away"),
        ("other_voters", one(3, 1, None), [RESTORE, Change::Update], "there are 2 clusters"),
        ("remedy", BOOTSTRAP, [Change::Fill, Change::LoseDisk], "never comes about"),
    ];
    for (guard, scenario, changes, wrong) in parts.into_iter().take(at_most(1)) {
        find_without(guard, scenario, changes, wrong);
    }
}

fn find_without(guard: &'static str, scenario: Scenario, changes: [Change; 2], wrong: &str) {
    let pairs: Vec<Pair> = (0..30).map(|seed| Pair { scenario, changes, seed: 2 * seed }).collect();
    let found = search(&pairs, |pair| {
        let found = pair.run(guard).err().filter(|found| found.contains(wrong));
        found.map_or(Ok(()), |found| {
            pair.run("").map_or_else(|too| panic!("with {guard}, too: {too}"), |_| Err(found))
        })
    });
    let found = found.unwrap_or_else(|| panic!("nothing goes wrong without {guard}"));
    println!("{guard}: {:.200}", found.lines().next().unwrap());
}

fn find_in_repair(guard: Safeguard, obstacle: Obstacle, change: Change, wrong: &str) {
    let found = repair(obstacle, change, None, guard.into()).unwrap_err();
    assert!(found.lines().next().unwrap().contains(wrong), "{found}");
}

#[test]
#[allow(clippy::too_many_lines, reason = "one arm for each safeguard")]
fn without_a_safeguard_of_the_controller_a_promise_is_broken() {
    use Change::{Lasting, Nothing};

    let single = one(0, 1, None);
    for guard in Safeguard::iter().take(at_most(1)) {
        let find = |scenario, changes, wrong| find_without(guard.into(), scenario, changes, wrong);
        match guard {
            Safeguard::CountVoters => {
                let world = Run::new(
                    &one(1, 1, Some(Wish::StopSource)),
                    Choices::given([].into()),
                    guard.into(),
                )
                .finish();
                assert_eq!(
                    world.borrow().violations,
                    ["a source member is stopped for good, and the others are no quorum"]
                );
            }
            Safeguard::CountOtherVoters => {
                for (cluster, enforcement, kinds) in [
                    (Cluster::ThreeJoinThree, Enforcement::Warn, &[Edit::Hibernate]),
                    (Cluster::TwoJoinAnEtcdOfTwo, Enforcement::Warn, &[Edit::Delete]),
                    // Admission doesn't know that the other Etcd hibernates.
                    (Cluster::TwoEtcdsJoin, Enforcement::Deny, &[Edit::Hibernate]),
                ] {
                    let edits = Edits { seed: 1, cluster, enforcement, kinds };
                    find_in_edits(edits, [guard.into(), ""], "its quorum");
                }
            }
            Safeguard::CompareBeforeRemoval => {
                for wish in [Wish::Retire, Wish::StopSource] {
                    let loses_keys = |without| {
                        let run =
                            Run::new(&one(1, 3, Some(wish)), Choices::given([].into()), without);
                        run.world.borrow_mut().upkeep.source_differs = true;
                        run.finish()
                            .borrow()
                            .violations
                            .iter()
                            .any(|found| found.contains("lack keys"))
                    };

                    assert!(loses_keys(guard.into()));
                    assert!(!loses_keys(""));
                }
            }
            Safeguard::NeededWritesOnly => {
                find(
                    BOOTSTRAP,
                    [Lasting(Obstacle::ServiceLabels), RECOVER],
                    "a write that it doesn't need",
                );
            }
            Safeguard::CorrectedTakeover => {
                find(
                    single,
                    [Change::HandBack, Lasting(Obstacle::WrongImage)],
                    "never comes about",
                );
            }
            Safeguard::UpgradeInTurn => {
                find(single, [Lasting(Obstacle::UpgradeQueue), Change::Busy], "out of turn");
            }
            Safeguard::ReturnTurn => {
                find(
                    one(3, 1, None),
                    [Lasting(Obstacle::DeadSource), Change::Upgrade],
                    "keeps its turn",
                );
            }
            Safeguard::AwaitReturn => {
                find(
                    single,
                    [Lasting(Obstacle::WrongImage), Nothing],
                    "says condition Reconciling False",
                );
            }
            Safeguard::PresentEvidence => {
                find(single, [Lasting(Obstacle::TooMuchData), Nothing], "says health Ready");
                find(
                    BOOTSTRAP,
                    [Lasting(Obstacle::LostNode), Nothing],
                    "says condition DataVolumesReady True",
                );

                find(
                    BOOTSTRAP,
                    [Lasting(Obstacle::NoTaskDefinition), RECOVER],
                    "says condition BackupReady True",
                );
            }
            Safeguard::CountConflicts => {
                let found = delete_namespace(1, PodWrites::Outdated, guard.into());
                assert!(found.contains("the namespace stays"), "{found}");
            }
            Safeguard::AdmitFailure => {
                let found = delete_namespace(1, PodWrites::Rejected, guard.into());
                assert!(found.contains("the namespace stays"), "{found}");
            }
            Safeguard::DowngradeSnapshot => {
                find(
                    single,
                    [Lasting(Obstacle::NoTaskDefinition), DOWNGRADE],
                    "no snapshot precedes",
                );
            }
            Safeguard::PeerHandshake => {
                find(
                    BOOTSTRAP,
                    [Lasting(Obstacle::WrongCertificate), Nothing],
                    "has lost its quorum",
                );
            }
            Safeguard::TrySuccessor => {
                find(single, [Lasting(Obstacle::OverLimit), Nothing], "were given up");
                find(BOOTSTRAP, [Lasting(Obstacle::OverQuota), Nothing], "were given up");
            }
            Safeguard::RepairWithoutQuorum => {
                find(BOOTSTRAP, [Lasting(Obstacle::BrokenPeers), Nothing], "never comes about");
            }
            Safeguard::ProvePresence => {
                assert!(
                    hibernate_without_reports(guard.into())
                        .unwrap_err()
                        .contains("two of four voters")
                );
                hibernate_without_reports("")
                    .unwrap_or_else(|too| panic!("with the guard, too: {too}"));
            }
            Safeguard::SkipLostPods => find_in_repair(
                guard,
                Obstacle::EvictedFromLostNode,
                Lasting(Obstacle::OutOfMemory),
                "the repair waits",
            ),
            Safeguard::SkipUnresponsive => {
                find_in_repair(guard, Obstacle::ReadOnlyDisk, REPLACE, "the repair waits");
            }
            Safeguard::CountLinks => {
                find_in_repair(
                    guard,
                    Obstacle::BrokenLink,
                    Change::Drain,
                    "can't reach each other",
                );
            }
            Safeguard::NameOutvoted => {
                let found = replace_outvoted(Nothing, guard.into());
                assert!(found.contains("wrong data isn't named"), "{found}");
            }
            Safeguard::EnableHashCheck => {
                let found = check_after_migration(guard.into());
                assert!(found.contains("the corruption check stays off"), "{found}");
            }
            Safeguard::CountListedVoters => {
                let found = drain_next_to_the_last_source(guard.into());
                assert!(found.contains("has lost its quorum"), "{found}");
            }
            Safeguard::JudgeAllVoters => {
                let found = upgrade_during_migration(Enforcement::Deny, guard.into());
                assert!(found.contains("runs next to a voter of 3.5"), "{found}");
            }
            Safeguard::MatchCluster => {
                let found = take_back_join(true, guard.into());
                assert!(found.contains("another cluster, and is written"), "{found}");
            }
            Safeguard::OneSuccession => {
                find(BOOTSTRAP, [RESTORE, RESTORE], "which began after its request");
            }
            Safeguard::RecallStatus => {
                find(BOOTSTRAP, [RESTORE, Change::LoseStatus], "doesn't succeed");
            }
            Safeguard::KeepDeletedClaims
            | Safeguard::KeepLastingVoters
            | Safeguard::RetainClaims
            | Safeguard::ProveConnection
            | Safeguard::ReportsExpire
            | Safeguard::TrustedCa
            | Safeguard::Adopt
            | Safeguard::RecreateAsItWas => {
                assert!(
                    AROUND.iter().any(|(without, ..)| without.contains(<&str>::from(guard))),
                    "{guard:?}"
                );
            }
        }
    }
}

/// The guards against what others do around an Etcd, each with a run and its violation without it.
const AROUND: [(&str, Past, Incident, Change, &str); 13] = {
    use Incident::{Object, RestoreNamespace};
    use Past::{Formed, Migrated};

    let (claims, set) = (Object(Resource::Claim, Act::Delete), Resource::Object(Kind::StatefulSet));
    [
        (
            "KeepDeletedClaims",
            Formed(1),
            claims,
            Change::Nothing,
            "says condition DataVolumesReady True",
        ),
        (
            "KeepDeletedClaims statuses",
            Formed(1),
            claims,
            Change::Update,
            "the data of a quorum is gone",
        ),
        (
            "KeepDeletedClaims statuses",
            Formed(3),
            claims,
            Change::Hibernate,
            "the data of a quorum is gone",
        ),
        (
            "KeepDeletedClaims statuses",
            Formed(1),
            Incident::ClaimsGone,
            Change::Update,
            "the data of a quorum is gone",
        ),
        (
            "KeepLastingVoters",
            Formed(3),
            Incident::OneClaim,
            Change::ScaleIn,
            "lasting volumes were given up",
        ),
        (
            "RetainClaims",
            Formed(1),
            Incident::CostPolicy,
            Change::Hibernate,
            "the data of a quorum is gone",
        ),
        (
            "another_namespaces_data",
            Formed(3),
            Incident::CopyNamespace,
            Change::Nothing,
            "both run member",
        ),
        (
            "TrustedCa",
            Formed(3),
            Incident::OtherCa,
            super::changes::SYNC,
            "doesn't trust the certificate",
        ),
        (
            "ProveConnection",
            Migrated,
            Incident::Stranger,
            RESTORE,
            "another namespace hinders a task",
        ),
        ("ReportsExpire", Formed(1), Incident::Mute, Change::Fill, "says condition Writable True"),
        (
            "Adopt statuses",
            Formed(3),
            RestoreNamespace { has_data: true },
            Change::Nothing,
            "needs DeleteEarlierObjects",
        ),
        (
            "Adopt statuses",
            Formed(3),
            RestoreNamespace { has_data: false },
            Change::Nothing,
            "the advised deletion never ends",
        ),
        (
            "RecreateAsItWas orphans",
            Formed(3),
            Object(set, Act::Orphan),
            Change::Nothing,
            "lose their anti-affinity",
        ),
    ]
};

#[test]
fn without_a_guard_against_others_a_promise_is_broken() {
    let first_line = |found: Result<_, String>| {
        found.err().and_then(|found| found.lines().next().map(str::to_owned))
    };
    for (guard, past, incident, change, wrong) in AROUND.into_iter().take(at_most(1)) {
        let run = Surrounded { past, incident, change };
        let found = first_line(run.run(guard));
        assert!(
            found.as_ref().is_some_and(|found| found.contains(wrong)),
            "without {guard}: {found:?}"
        );
        run.run("").unwrap_or_else(|too| panic!("with {guard}, too: {too}"));
    }

    if is_short() {
        return;
    }

    let found = first_line(hibernate_former_source("ProveConnection"));
    assert!(found.as_ref().is_some_and(|found| found.contains("blocks a restart")), "{found:?}");
}

/// Finds a violation without the first guards, in a run that has none without the second ones.
fn find_in_edits(first: Edits, [without, only_without]: [&'static str; 2], wrong: &str) {
    let found = (first.seed..first.seed + 300).find_map(|seed| {
        let edits = Edits { seed, ..first };
        let found = edits.run(without).err()?;
        let found = found.lines().next().filter(|found| found.contains(wrong))?.to_owned();
        edits
            .run(only_without)
            .map_or_else(|too| panic!("with the guard, too: {too}"), |_| Some(found))
    });
    println!(
        "{without}: {}",
        found.unwrap_or_else(|| panic!("nothing goes wrong without {without}"))
    );
}

/// Admission counts the members in the status, since those of a scale-in vote until they have left.
/// The gate would hide a mistake.
#[test]
fn without_the_count_of_members_two_edits_cost_a_quorum() {
    let kinds = &[Edit::ScaleIn, Edit::Hibernate];
    let edits =
        Edits { seed: 2, cluster: Cluster::ThreeJoinThree, enforcement: Enforcement::Deny, kinds };
    find_in_edits(edits, ["members_in_status CountOtherVoters", "CountOtherVoters"], "its quorum");
}

/// Admission checks the spec of a terminating Etcd, since the controller still replaces a pod that
/// doesn't run.
#[test]
fn without_rules_in_a_deletion_a_forbidden_image_runs() {
    let kinds = &[Edit::ImageWithTypo, Edit::Delete, Edit::ForbiddenImage];
    let edits =
        Edits { seed: 15, cluster: Cluster::OneJoinsThree, enforcement: Enforcement::Deny, kinds };
    find_in_edits(edits, ["rules_in_deletion", ""], "--allowed-images forbids");
}

/// The gate reads the `StatefulSets` of the other Etcds, whose pods may outlast the grant of a
/// hibernation.
#[test]
fn without_the_other_sets_two_hibernations_cost_a_quorum() {
    let kinds = &[Edit::Hibernate];
    let edits =
        Edits { seed: 2, cluster: Cluster::TwoEtcdsJoin, enforcement: Enforcement::Deny, kinds };
    find_in_edits(edits, ["other_sets", ""], "its quorum");
}

/// The guards. Each one has its name (a row of the agent's decision table, or what its comment
/// describes), a scenario, the fault against which it protects, the violation without it, and a
/// seed that shows this soon.
const GUARDS: [(&str, Scenario, &str, &str, u64); 12] = [
    ("rolled_back", BOOTSTRAP, "Restore", "acknowledged writes are lost", 1),
    ("another_members_data", JOIN_THREE, "Swap", "runs with the identity of", 1),
    ("removed_by_somebody", JOIN_THREE, "Swap", "never comes about", 7),
    ("never_had_a_log", BOOTSTRAP, "", "never comes about", 61),
    ("own_entry_prepared", JOIN_ONE, "Delete", "never comes about", 0),
    ("own_entry_voter", JOIN_THREE, "Lose", "never comes about", 6),
    ("collision", SAME_NAMES, "", "never comes about", 0),
    // The record of the bootstrapped cluster, and the members in the status.
    ("cluster_record RecallStatus", BOOTSTRAP, "Lose", "there are 2 clusters", 40),
    // Readiness and member lists need a quorum.
    ("linearizable_read", BOOTSTRAP, "Restore", "says condition Ready True", 6),
    // A learner is promoted only if the cluster can do without it.
    ("promotion_gate", JOIN_THREE, "Stop", "the cluster can't do without it", 11),
    // The controller reads everything again before irreversible steps.
    ("fresh_read", JOIN_AND_LEAVE, "Lose", "which are still in the list", 18),
    // The controller's writes fail if the object has changed.
    ("preconditions", BOOTSTRAP, "Lose", "reaches the pod that has replaced it", 3),
];

/// `GUARD=collision` prints everything that happened without that guard. The short form tries the
/// first two.
#[test]
fn without_a_guard_a_promise_is_broken() {
    let wanted = std::env::var("GUARD").ok();
    assert!(
        wanted.as_ref().is_none_or(|name| GUARDS.iter().any(|guard| guard.0 == name)),
        "no guard {wanted:?}"
    );

    for (guard, scenario, fault, wrong, first) in
        GUARDS.into_iter().take(if wanted.is_some() { usize::MAX } else { at_most(1) })
    {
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
                assert!(
                    guarded.violations.is_empty(),
                    "seed {seed} fails with {guard}, too:\n{history}"
                );
                Err(format!("seed {seed}: {found}\n{}", world.history.join("\n")))
            })
        });

        let lines = if wanted.is_some() { usize::MAX } else { 1 };
        let trace: Vec<&str> = found.as_deref().unwrap_or("nothing").lines().take(lines).collect();
        println!("{guard}: {}", trace.join("\n"));
        assert!(found.is_some(), "nothing goes wrong without {guard}");
    }
}

/// No member starts while another one still lists the identity that the member gave up. Random
/// faults rarely lead there.
#[test]
fn without_the_wait_for_a_lagging_peer_a_removed_id_runs() {
    let [unguarded, guarded] = ["lags_behind_add", ""].map(|without| {
        let mut run = Run::new(&JOIN_THREE, Choices::given([].into()), without);
        assert!(run.settle());
        let first = run.world.borrow().running.keys().next().unwrap().clone();
        run.world.borrow_mut().lags.insert(first, Duration::MAX);
        run.suffer(Fault::Lose(2));
        run.settle();
        run.world.borrow().violations.clone()
    });

    assert!(unguarded.iter().any(|found| found.contains("which was removed")), "{unguarded:?}");
    assert_eq!(guarded, [""; 0]);
}

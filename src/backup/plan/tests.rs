use proptest::prelude::*;

use super::*;
use crate::backup::marks::Unmarked;
use crate::backup::note::Parent;
use crate::backup::testing::{at_second, full_at, part_of};
use crate::base::member::ClusterId;
use crate::long::by_depth;

const FIRST: TimelineId = TimelineId { cluster: ClusterId(7 << 32), number: 1 };
const REWOUND: TimelineId = TimelineId { number: 2, ..FIRST };
const RECOVERED: TimelineId = TimelineId { cluster: ClusterId(9 << 32), number: 1 };

type Planned = Result<(Option<TimelineId>, Vec<u64>), String>;

/// Returns the names of a description and its snapshot. The revision is the index.
fn full(id: TimelineId, index: u64, taken: i64) -> Vec<String> {
    let full = full_at(index, index.cast_signed(), taken);
    let label = (id.number > 1).then(|| Note::TimelineOf(id.cluster).name(id.directory()));
    [full.name(id.directory()), full.snapshot_name()].into_iter().chain(label).collect()
}

/// Does the same for a cluster whose revision was raised by its recovery.
fn recovered(index: u64, taken: i64) -> Vec<String> {
    let full = full_at(index, 1 << 40, taken);
    vec![full.name(RECOVERED.directory()), full.snapshot_name()]
}

fn part(id: TimelineId, first: u64, last: u64, until: i64) -> Vec<String> {
    vec![part_of(first, last, until).name(id.directory())]
}

fn unmarked(from: i64, until: i64) -> Vec<String> {
    let [before, after] = [20, 30].map(RaftIndex);
    let unmarked = Unmarked { from: at_second(from), until: at_second(until), before, after };
    vec![Note::Unmarked(unmarked).name(FIRST.directory())]
}

/// Adds the note by which one timeline replaces all that another one has.
fn replace(names: &mut Vec<Vec<String>>, old: TimelineId, new: TimelineId) {
    let catalog = Catalog::of_names(names.concat());
    let replacement = catalog.find(old.directory()).unwrap().replacement(at_second(0));
    names.push(vec![Note::Replaces(replacement).name(new.directory())]);
}

fn keep(names: &mut Vec<Vec<String>>, id: TimelineId) {
    let catalog = Catalog::of_names(names.concat());
    let notes = catalog.keep(catalog.find(id.directory()).unwrap(), at_second(0));
    names.push(notes.iter().map(|note| note.name(id.directory())).collect());
}

/// Returns the timeline and the indices of the snapshots that a recovery tries. etcd-druid's have
/// no timeline.
fn planned(names: &[Vec<String>], target: Target, cluster: Option<ClusterId>) -> Planned {
    match plan(&Catalog::of_names(names.concat()), Moment { target, cluster }) {
        Ok(RecoveryPlan::Wal { timeline, fulls }) => {
            Ok((Some(timeline.id), fulls.iter().map(|full| full.min_index.0).collect()))
        }
        Ok(RecoveryPlan::Druid(chain)) => Ok((None, vec![chain.full.revision.cast_unsigned()])),
        Err(blocker) => Err(blocker.to_string()),
    }
}

fn latest_of(names: &[Vec<String>], id: TimelineId) -> Planned {
    planned(names, Target::Latest, Some(id.selector()))
}

#[track_caller]
fn refuses(names: &[Vec<String>], target: Target, text: &str) {
    let blocker = planned(names, target, None).unwrap_err();
    assert!(blocker.contains(text), "{blocker}");
}

#[test]
fn older_snapshot_is_the_fallback_if_the_wal_connects_it() {
    let mut names = vec![
        full(FIRST, 2, 10),
        full(FIRST, 10, 100),
        part(FIRST, 11, 50, 300),
        full(FIRST, 40, 200),
    ];
    assert_eq!(planned(&names, Target::Latest, None), Ok((Some(FIRST), vec![40, 10])));
    assert_eq!(planned(&names, Target::Time(at_second(150)), None), Ok((Some(FIRST), vec![10])));
    assert_eq!(planned(&names, Target::Time(at_second(10)), None), Ok((Some(FIRST), vec![2])));

    refuses(
        &names,
        Target::Time(at_second(50)),
        "What can be: 1970-01-01T00:00:10Z to 1970-01-01T00:00:10Z, ",
    );
    refuses(&names, Target::Before(7), "What can be: --before 3, 11 to 51");
    refuses(&names, Target::Revision(1), "starts with revision 2");
    names[3].truncate(1);
    assert_eq!(
        planned(&names, Target::Latest, None),
        Ok((Some(FIRST), vec![10])),
        "the snapshot is gone"
    );
}

#[test]
fn anything_after_a_gap_refuses_the_newest_state() {
    let lost = full(FIRST, 40, 200)[..1].to_vec();
    for later in [part(FIRST, 31, 40, 200), part(FIRST, 31, 30, 200), lost] {
        refuses(
            &[full(FIRST, 10, 100), part(FIRST, 11, 20, 110), later],
            Target::Latest,
            "--before 21",
        );
    }
}

#[test]
fn newest_snapshot_behind_the_wal_refuses_the_newest_state() {
    let names = [full(FIRST, 90, 100), part(FIRST, 91, 99, 110), full(FIRST, 5, 200)];
    refuses(&names, Target::Latest, "the cluster was rewound");
}

#[test]
fn time_without_marks_offers_indices() {
    let names = [full(FIRST, 10, 100), part(FIRST, 11, 50, 300), unmarked(150, 250)];
    refuses(&names, Target::Time(at_second(153)), "--before 21; at the end, with --before 31");
    let periods = Catalog::of_names(names.concat()).timelines[0].periods();
    assert_eq!(
        periods,
        [
            Period { from: at_second(100), until: at_second(152) },
            Period { from: at_second(250), until: at_second(300) }
        ]
    );
}

#[test]
fn time_is_looked_for_in_all_clusters() {
    let mut names = vec![full(FIRST, 10, 10), recovered(1, 30)];
    replace(&mut names, FIRST, RECOVERED);
    let chosen = |target, cluster| planned(&names, target, cluster).map(|(id, _)| id.unwrap());
    assert_eq!(chosen(Target::Latest, None), Ok(RECOVERED));
    assert_eq!(chosen(Target::Time(at_second(10)), None), Ok(FIRST));
    assert_eq!(chosen(Target::Revision(1 << 40), None), Ok(RECOVERED));
    refuses(&names, Target::Revision(10), &FIRST.flags());
    assert_eq!(chosen(Target::Latest, Some(FIRST.cluster)), Ok(FIRST));

    refuses(&names, Target::Time(at_second(20)), "What can be: ");
    refuses(&[], Target::Latest, "has no backup");
    let unknown = chosen(Target::Latest, Some(ClusterId(3))).unwrap_err();
    assert!(unknown.contains("has no backup of cluster"), "{unknown}");
}

#[test]
fn number_in_several_timelines_must_be_chosen() {
    let mut names = vec![
        full(FIRST, 10, 100),
        part(FIRST, 11, 90, 200),
        full(REWOUND, 5, 300),
        part(REWOUND, 6, 50, 400),
        recovered(4, 500),
        part(RECOVERED, 5, 30, 600),
    ];
    replace(&mut names, FIRST, REWOUND);
    replace(&mut names, REWOUND, RECOVERED);

    let chosen = |target, cluster| planned(&names, target, cluster).map(|(id, _)| id.unwrap());
    assert_eq!(chosen(Target::Latest, None), Ok(RECOVERED));
    assert_eq!(chosen(Target::Latest, Some(FIRST.cluster)), Ok(REWOUND));
    assert_eq!(chosen(Target::Time(at_second(150)), None), Ok(FIRST));
    refuses(&names, Target::Before(70), &FIRST.flags());
    assert_eq!(chosen(Target::Before(20), Some(FIRST.selector())), Ok(FIRST));
    assert_eq!(chosen(Target::Before(20), Some(RECOVERED.cluster)), Ok(RECOVERED));

    let blocker = chosen(Target::Before(20), Some(FIRST.cluster)).unwrap_err();
    assert!(blocker.contains(&FIRST.flags()), "{blocker}");
    assert!(blocker.contains(&REWOUND.flags()), "{blocker}");

    refuses(&names, Target::Before(20), &RECOVERED.flags());
    refuses(&names, Target::Revision(20), "several timelines");
}

#[test]
fn number_never_means_an_abandoned_timeline() {
    let mut names = vec![
        full(FIRST, 2, 100),
        part(FIRST, 3, 9, 200),
        full(REWOUND, 6, 300),
        part(REWOUND, 7, 50, 400),
    ];
    keep(&mut names, REWOUND);
    for cluster in [None, Some(FIRST.cluster)] {
        for target in [Target::Revision(4), Target::Before(4), Target::Revision(8)] {
            let blocker = planned(&names, target, cluster).unwrap_err();
            assert!(blocker.contains(&FIRST.flags()), "{blocker}");
            assert!(blocker.contains(&REWOUND.flags()), "{blocker}");
        }
        for target in [Target::Revision(20), Target::Before(20)] {
            assert_eq!(planned(&names, target, cluster), Ok((Some(REWOUND), vec![6])));
        }
    }
}

#[test]
fn parent_that_has_grown_is_a_head_again() {
    let mut names = vec![full(FIRST, 10, 100), part(FIRST, 11, 90, 9999), recovered(5, 300)];
    refuses(&names, Target::Latest, &FIRST.flags());
    replace(&mut names, FIRST, RECOVERED);
    assert_eq!(planned(&names, Target::Latest, None), Ok((Some(RECOVERED), vec![5])));

    // With a clock that is behind, and without a write.
    for later in [part(FIRST, 91, 91, 1), part(FIRST, 91, 90, 10_000)] {
        let names = [names.clone(), vec![later]].concat();
        for target in [Target::Latest, Target::Time(at_second(300)), Target::Before(6)] {
            refuses(&names, target, "competing timelines");
        }
        assert_eq!(latest_of(&names, RECOVERED), Ok((Some(RECOVERED), vec![5])));
    }
}

#[test]
fn last_choice_of_a_person_counts() {
    let mut names = vec![full(FIRST, 10, 100), part(FIRST, 11, 90, 200), full(REWOUND, 5, 300)];
    assert!(planned(&names, Target::Latest, Some(FIRST.cluster)).is_err());
    for (id, index) in [(REWOUND, 5), (FIRST, 10), (FIRST, 10), (REWOUND, 5), (FIRST, 10)] {
        keep(&mut names, id);
        for cluster in [None, Some(FIRST.cluster)] {
            assert_eq!(planned(&names, Target::Latest, cluster), Ok((Some(id), vec![index])));
        }
    }
    refuses(&names, Target::Time(at_second(300)), &REWOUND.flags());
}

#[test]
fn lone_snapshot_is_never_the_newest_state() {
    // All that is left of a directory that was deleted by hand.
    let later = full(RECOVERED, 5, 400)[1..].to_vec();
    // etcd-druid's, next to a cluster that began empty.
    let higher = full(RECOVERED, 500, 50)[1..].to_vec();
    for lone in [later, higher] {
        let mut names = vec![full(FIRST, 10, 100), part(FIRST, 11, 90, 301), lone];
        refuses(&names, Target::Latest, "belongs to no timeline");
        keep(&mut names, FIRST);
        assert_eq!(planned(&names, Target::Latest, None), Ok((Some(FIRST), vec![10])));
    }
}

#[test]
fn number_may_be_of_a_successor_without_a_backup() {
    let mut names = vec![full(FIRST, 10, 100), part(FIRST, 11, 90, 200)];
    replace(&mut names, FIRST, RECOVERED);
    let first = Ok((Some(FIRST), vec![10]));

    refuses(&names, Target::Before(37), "in several timelines");
    assert_eq!(planned(&names, Target::Before(37), Some(FIRST.cluster)), first);
    assert_eq!(planned(&names, Target::Latest, None), first);
}

#[test]
fn named_moment_works_once() {
    let before = |index, cluster| Moment { target: Target::Before(index), cluster: Some(cluster) };
    let used = before(12, FIRST.cluster);
    let names = [full(FIRST, 10, 100), part(FIRST, 11, 90, 200), recovered(5, 300)].concat();
    let replacement = Catalog::of_names(names.clone()).timelines[0].replacement(at_second(0));
    let check = |note: Note, moment| {
        let catalog =
            Catalog::of_names([names.clone(), vec![note.name(RECOVERED.cluster)]].concat());
        check_first_use(&catalog, &catalog.timelines[0], moment)
    };

    let parent =
        Note::Parent(Parent { replacement, index: RaftIndex(11), moment: digest_of_moment(used) });
    let blocker = Err(PlanBlocker::Used { child: RECOVERED });
    assert_eq!(check(parent, used), blocker);
    assert_eq!(check(parent, before(12, FIRST.selector())), blocker);
    assert_eq!(check(parent, before(11, FIRST.cluster)), Ok(()));
    assert_eq!(check(Note::Replaces(replacement), used), blocker, "its moment is unknown");
    assert_eq!(check(Note::Replaces(replacement), DEFAULT), Ok(()));
}

#[test]
fn newer_backups_of_etcd_druid_win() {
    let druid = ["v2/Full-00000000-00000060-300.gz", "v2/Incr-00000061-00000070-320.gz"]
        .map(str::to_owned)
        .to_vec();
    let mut names = vec![full(FIRST, 10, 100), part(FIRST, 11, 50, 200), druid];
    assert_eq!(planned(&names, Target::Latest, None), Ok((None, vec![60])));
    assert_eq!(planned(&names, Target::Time(at_second(310)), None), Ok((None, vec![60])));
    assert_eq!(planned(&names, Target::Time(at_second(150)), None), Ok((Some(FIRST), vec![10])));

    names.push(recovered(4, 500));
    replace(&mut names, FIRST, RECOVERED);
    assert_eq!(planned(&names, Target::Latest, None), Ok((Some(RECOVERED), vec![4])));
    refuses(&[vec!["v2/Full-00000000-00000060-300.lzw".to_owned()]], Target::Latest, "lzw");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(by_depth(24, 256, 256)))]
    #[test]
    fn every_listed_second_has_a_plan(
        fulls in prop::collection::vec(0_u64..40, 1..4),
        parts in prop::collection::vec((1_u64..40, 0_u64..9), 0..12),
        gaps in prop::collection::vec((0_i64..120, 3_i64..20), 0..3),
    ) {
        // An entry every three seconds.
        let time = |index: u64| index.cast_signed() * 3;
        let mut names: Vec<_> = fulls.iter().map(|index| full(
            FIRST, *index, time(*index)
        )).collect();
        names.extend(parts.iter().map(|(first, more)| part(
            FIRST, *first, first + more, time(first + more)
        )));
        names.extend(gaps.iter().map(|(from, length)| unmarked(*from, from + length)));
        let periods = Catalog::of_names(names.concat()).timelines[0].periods();
        for second in 0..160 {
            let time = at_second(second);
            let is_listed = periods.iter().any(|it| it.from <= time && time <= it.until);
            prop_assert_eq!(
                planned(&names, Target::Time(time), None).is_ok(),
                is_listed,
                "{}",
                second
            );
        }
    }
}

#[test]
fn marks_of_a_time_are_sought_in_overlapping_parts() {
    let parts = [(11, 50, 200), (51, 90, 301), (80, 90, 300), (91, 99, 400)];
    let names = parts.into_iter().flat_map(|(first, last, until)| part(FIRST, first, last, until));
    let catalog = Catalog::of_names(names);
    let around = |time| -> Vec<u64> {
        catalog.timelines[0].parts_around(at_second(time)).iter().map(|part| part.first.0).collect()
    };
    assert_eq!((around(250), around(350)), (vec![11, 51, 80], vec![51, 91]));
}

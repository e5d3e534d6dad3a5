//! Tests each row of the decision table in situations from practice.

use crate::agent::decide::acceptance::SETTLED;
use crate::agent::decide::facts::{ControllerView, Data, Live, Member, MemberListError, Sibling};
use crate::agent::decide::record::{MembershipState, Record, RecordState};
use crate::agent::decide::*;
use crate::agent::etcd::peer::{Peer, PeerMember};
use crate::agent::testing::{CLUSTER, config, facts, learner, live, others, record, voter};
use crate::base::member::{ClusterId, Identity, RemovalRequest, SeenStarts, Volume};

const OWN_URL: &str = "http://main-0.main-peer.shop.svc:2380";
const OWN: MemberId = MemberId(0xa0);
const OTHER_CLUSTER: ClusterId = ClusterId(0xc2);
const SOURCE: &[(&str, &str)] = &[("source-1", "http://source-1:2380")];

/// Asserts which row matches, and which step it returns.
#[track_caller]
fn decides(facts: &Facts, row: &str, step: &Step) {
    assert_eq!(decide(facts), (row, step.clone()));
}

/// Asserts which row matches, and that it waits for this reason with a message that contains these
/// words.
#[track_caller]
fn waits(facts: &Facts, row: &str, why: WaitReason, words: &[&str]) {
    let (matched, step) = decide(facts);
    let Step::Wait(blocker) = step else { panic!("{matched}: {step:?}") };
    assert_eq!((matched, blocker.why), (row, why), "{}", blocker.message);
    for word in words {
        assert!(blocker.message.contains(word), "{word:?} is not in {:?}", blocker.message);
    }
}

fn controller_view(facts: &mut Facts) -> &mut ControllerView {
    facts.controller_view.as_mut().unwrap()
}

fn no_member_list() -> Result<Live, MemberListError> {
    facts().cluster
}

#[test]
fn copy_from_another_namespace_never_starts() {
    let mut facts = facts();
    facts.data = log_of_own();
    let original = facts.next_record(MembershipState::Running { id: OWN, cluster: CLUSTER });
    facts.record = RecordState::Record(Box::new(original));
    decides(&facts, "own_data", &Step::Start);
    facts.config.owner.namespace = "staging".to_owned();
    let words = ["namespace shop", "must not contact"];
    waits(&facts, "another_namespaces_data", WaitReason::ForeignData, &words);
}

fn log_of_own() -> Data {
    Data::Log(Identity::new(OWN, CLUSTER))
}

fn saved(membership: MembershipState) -> RecordState {
    RecordState::Record(Box::new(record(membership)))
}

fn saved_by_main_1(membership: MembershipState) -> RecordState {
    RecordState::Record(Box::new(Record { pod: "main-1".to_owned(), ..record(membership) }))
}

fn running() -> RecordState {
    saved(MembershipState::Running { id: OWN, cluster: CLUSTER })
}

/// Its pod has just started, so that it doesn't answer.
fn own_voter() -> Member {
    Member { healthy_for: None, ..voter(OWN.0, "main-0", &[OWN_URL]) }
}

fn own_learner() -> Member {
    Member { learner: true, ..own_voter() }
}

/// A member of a running cluster of three.
fn restarted() -> Facts {
    Facts {
        data: log_of_own(),
        record: running(),
        cluster: Ok(live(vec![own_voter(), others(1), others(2)])),
        ..facts()
    }
}

/// A pod of a target Etcd with an empty volume, whose source cluster answers.
fn joiner() -> Facts {
    Facts {
        config: config(3, SOURCE),
        cluster: Ok(live(vec![others(1), others(2), others(3)])),
        ..facts()
    }
}

fn permit(attempt: u32) -> BootstrapPermit {
    BootstrapPermit {
        token: BootstrapPermit::token("uid-1", attempt),
        initial_cluster: config(3, &[]).initial_cluster(),
        restore: None,
    }
}

fn set_siblings(facts: &mut Facts, volumes: [Option<Volume>; 2]) {
    let pods = ["main-1", "main-2"].into_iter().zip(volumes);
    controller_view(facts).siblings = pods
        .map(|(pod, volume)| Sibling { pod: pod.to_owned(), volume, why: None, has_left: false })
        .collect();
}

fn data_of(member: u64, cluster: ClusterId) -> Volume {
    Volume::Data { member: MemberId(member), cluster, starts: 1 }
}

fn seen(starts: u64) -> Vec<SeenStarts> {
    vec![SeenStarts { member: OWN, starts, committed: 0 }]
}

#[test]
fn removal_request_is_followed_and_member_stays_down() {
    let mut facts = restarted();
    controller_view(&mut facts).removal_request = Some(RemovalRequest { member: OWN });
    decides(&facts, "leave", &Step::Leave(Identity::new(OWN, CLUSTER)));
    facts.record = saved(MembershipState::Left { id: OWN, cluster: CLUSTER });
    facts.config.ending = true;
    waits(&facts, "leave", WaitReason::Removed, &["a0", "stays down"]);
}

#[test]
fn member_that_left_joins_once_it_is_wanted_again() {
    let mut facts = restarted();
    facts.record = saved(MembershipState::Left { id: OWN, cluster: CLUSTER });
    facts.config.remaining = Some(0);
    facts.cluster = Ok(live(vec![others(1), others(2)]));
    waits(&facts, "leave", WaitReason::Removed, &["stays down"]);
    facts.config.remaining = None;
    decides(&facts, "leave", &Step::Forget);
    facts.cluster.as_mut().unwrap().members.push(own_voter());
    waits(&facts, "leave", WaitReason::Removed, &["whose list still has it"]);
}

/// Another member removed it while its pod was away, or its pod was deleted before it could note
/// that it had left.
#[test]
fn member_that_was_removed_as_planned_has_left() {
    let mut facts = restarted();
    facts.cluster = Ok(live(vec![others(1), others(2)]));
    waits(&facts, "removed_by_somebody", WaitReason::Removed, &["was removed"]);
    facts.config.remaining = Some(0);
    decides(&facts, "removed_as_planned", &Step::Leave(Identity::new(OWN, CLUSTER)));

    // It was wanted again before the pod came back.
    facts.config.remaining = None;
    facts.config.departed = [("main-0".to_owned(), OWN)].into();
    decides(&facts, "removed_as_planned", &Step::Leave(Identity::new(OWN, CLUSTER)));
    facts.cluster.as_mut().unwrap().members.push(own_voter());
    decides(&facts, "own_data", &Step::Start);
}

/// Its pod was replaced at that moment. The two others are no quorum without it.
#[test]
fn member_that_is_to_leave_runs_while_the_cluster_does_not_answer() {
    let mut facts = Facts { cluster: facts().cluster, ..restarted() };
    controller_view(&mut facts).removal_request = Some(RemovalRequest { member: OWN });
    decides(&facts, "own_data", &Step::Start);
    facts.cluster = Ok(live(vec![others(1), own_voter()]));
    decides(&facts, "leave", &Step::Leave(Identity::new(OWN, CLUSTER)));
}

/// Its volume was exchanged after it had joined again.
#[test]
fn member_leaves_by_each_of_its_ids() {
    let mut facts = restarted();
    facts.config.ending = true;
    facts.cluster =
        Ok(live(vec![others(1), others(2), Member { id: MemberId(0xa2), ..own_voter() }]));
    decides(&facts, "removed_as_planned", &Step::Forget);
    controller_view(&mut facts).removal_request = Some(RemovalRequest { member: OWN });
    decides(&facts, "leave", &Step::Forget);
}

/// The volume is a clone of one of the source cluster, whose member has this id and still runs.
#[test]
fn member_never_leaves_by_an_id_of_another_etcd() {
    let mut facts = restarted();
    let mut source = facts.clone();
    source.config.owner.name = "source".to_owned();
    let cloned = source.next_record(MembershipState::Running { id: OWN, cluster: CLUSTER });
    facts.record = RecordState::Record(Box::new(cloned));
    facts.config.ending = true;
    facts.cluster = Ok(live(vec![others(1), Member { id: OWN, ..others(2) }]));
    controller_view(&mut facts).removal_request = Some(RemovalRequest { member: OWN });
    waits(&facts, "another_members_data", WaitReason::ForeignData, &["main-0", "source-0"]);
}

/// Two Etcds of one name, in two Kubernetes clusters, have joined the same cluster one after the
/// other.
#[test]
fn running_member_of_the_same_name_stays() {
    let mut facts = lost_disk();
    let own = Member { healthy_for: Some(Duration::from_secs(7)), ..own_voter() };
    facts.cluster = Ok(live(vec![others(1), others(2), own]));
    waits(&facts, "runs_elsewhere", WaitReason::Collision, &["main-0 (a0", "under another name"]);
    facts.config.ending = true;
    waits(&facts, "ending", WaitReason::Terminating, &["deleted"]);
    facts.cluster = Ok(live(vec![others(1), others(2), own_voter()]));
    decides(&facts, "own_entry_voter", &Step::RemoveOwn(OWN));
}

#[test]
fn member_that_is_not_wanted_does_not_join() {
    let mut facts = lost_disk();
    facts.cluster = Ok(live(vec![others(1), others(2)]));
    facts.ordinal = 2;
    decides(&facts, "add", &Step::Add);
    facts.config.remaining = Some(2);
    waits(&facts, "ending", WaitReason::Terminating, &["reduced to 2 members"]);

    // All others have left, and its pod still runs.
    (facts.config.replicas, facts.config.remaining) = (2, None);
    waits(&facts, "ending", WaitReason::Terminating, &["reduced to 2 members"]);
}

#[test]
fn claim_of_member_that_left_joins_once_it_is_unlisted() {
    let record = saved(MembershipState::Left { id: OWN, cluster: CLUSTER });
    let mut facts = Facts { data: log_of_own(), record, ..joiner() };
    facts.config.owner.uid = "uid-2".to_owned();
    decides(&facts, "leave", &Step::Forget);
    facts.cluster.as_mut().unwrap().members.push(own_voter());
    waits(&facts, "leave", WaitReason::Removed, &["PVC of pod main-0", "an earlier Etcd"]);
    facts.cluster = no_member_list();
    waits(&facts, "leave", WaitReason::Unreachable, &["rejected"]);

    // Without a source, there is no cluster to ask.
    facts.config.source = None;
    waits(&facts, "leave", WaitReason::Removed, &["an earlier Etcd"]);
}

#[test]
fn removal_request_for_other_member_id_is_ignored() {
    let mut facts = restarted();
    controller_view(&mut facts).removal_request = Some(RemovalRequest { member: MemberId(1) });
    decides(&facts, "own_data", &Step::Start);
}

#[test]
fn removal_request_for_unstarted_joiner_is_followed() {
    let mut facts = joiner();
    let own = learner(OWN.0, "", &[OWN_URL]);
    facts.cluster = Ok(live(vec![others(1), own]));
    controller_view(&mut facts).starts_seen = seen(0);
    controller_view(&mut facts).removal_request = Some(RemovalRequest { member: OWN });
    decides(&facts, "leave", &Step::Leave(Identity::new(OWN, CLUSTER)));
}

#[test]
fn rolled_back_volume_is_set_aside() {
    let mut facts = restarted();
    controller_view(&mut facts).starts_seen = seen(4);
    decides(&facts, "rolled_back", &Step::SetAside);
    controller_view(&mut facts).starts_seen = seen(3);
    decides(&facts, "own_data", &Step::Start);

    // A copy that was made since etcd's last start has the same number of starts, but a shorter
    // log.
    controller_view(&mut facts).starts_seen =
        vec![SeenStarts { member: OWN, starts: 3, committed: 900 }];
    for (last, row, step) in [(899, "rolled_back", Step::SetAside), (900, "own_data", Step::Start)]
    {
        facts.last_entry = Some(last);
        decides(&facts, row, &step);
    }
}

/// A release that added a field may have been rolled back, or the file may be damaged. The log
/// shows whose data it is.
#[test]
fn missing_or_unreadable_record_starts_existing_data() {
    for record in [RecordState::None, RecordState::Unreadable("unknown field".to_owned())] {
        let mut facts = Facts { record, ..restarted() };
        controller_view(&mut facts).starts_seen = seen(4);
        decides(&facts, "own_data", &Step::Start);

        // No other member answers, but the API server knows this one.
        facts.cluster = no_member_list();
        controller_view(&mut facts).formed = Some(CLUSTER);
        decides(&facts, "own_data", &Step::Start);
        controller_view(&mut facts).starts_seen = Vec::new();
        set_siblings(&mut facts, [Some(data_of(1, CLUSTER)), Some(data_of(2, CLUSTER))]);
        decides(&facts, "former_cluster", &Step::Start);
    }
}

#[test]
fn starts_of_earlier_member_id_are_ignored() {
    let mut facts = restarted();
    controller_view(&mut facts).starts_seen =
        vec![SeenStarts { member: MemberId(0xa1), starts: 40, committed: 900 }];
    decides(&facts, "own_data", &Step::Start);
}

#[test]
fn rolled_back_volume_without_quorum_waits() {
    let mut facts = Facts { cluster: no_member_list(), ..restarted() };
    controller_view(&mut facts).starts_seen = seen(4);
    set_siblings(&mut facts, [Some(data_of(1, CLUSTER)), None]);
    let words = ["PVC of pod main-0", "3 times", "4 times in all", "must not vote"];
    waits(&facts, "rolled_back", WaitReason::RolledBack, &words);

    let mut facts = Facts { cluster: Ok(live(vec![own_voter()])), ..restarted() };
    controller_view(&mut facts).starts_seen = seen(4);
    waits(&facts, "rolled_back", WaitReason::DataLost, &["only voter"]);
}

#[test]
fn rollback_of_all_volumes_explains_recovery() {
    let mut facts = Facts { cluster: no_member_list(), ..restarted() };
    controller_view(&mut facts).starts_seen = seen(4);
    set_siblings(&mut facts, [Some(data_of(1, CLUSTER)), Some(Volume::Empty)]);
    controller_view(&mut facts).siblings[0].why = Some(WaitReason::RolledBack);
    let words = ["all volumes of this Etcd", "kubectl delete etcd main -n shop", "keeps the PVCs"];
    waits(&facts, "rolled_back", WaitReason::RolledBack, &words);
}

#[test]
fn swapped_claims_wait_and_name_both_pods() {
    let mut facts = restarted();
    facts.record = saved_by_main_1(MembershipState::Running { id: OWN, cluster: CLUSTER });
    waits(&facts, "another_members_data", WaitReason::ForeignData, &["main-0", "main-1"]);
}

#[test]
fn record_of_other_pod_without_log_is_forgotten() {
    let of_another = |state| Facts { record: saved_by_main_1(state), ..facts() };
    decides(
        &of_another(MembershipState::Bootstrapping { token: "uid-1/1".to_owned() }),
        "never_had_a_log",
        &Step::Forget,
    );
    let lost = of_another(MembershipState::Running { id: OWN, cluster: CLUSTER });
    assert_ne!(decide(&lost).1, Step::Forget);
}

/// The entry would prevent every other member from joining, and only the record on this volume
/// shows which pod added it.
#[test]
fn unstarted_entry_of_other_pod_is_removed() {
    let added = learner(7, "", &["http://main-1.main-peer.shop.svc:2380"]);
    for state in [
        MembershipState::Asked { cluster: CLUSTER },
        MembershipState::Prepared { id: MemberId(7), cluster: CLUSTER },
    ] {
        let mut facts = Facts { record: saved_by_main_1(state), ..joiner() };
        decides(&facts, "never_had_a_log", &Step::Forget);
        facts.cluster.as_mut().unwrap().members.push(added.clone());
        decides(&facts, "never_had_a_log", &Step::RemoveStray(MemberId(7)));

        // The entry has a name now, so another process has started etcd for it.
        facts.cluster.as_mut().unwrap().members[3].name = "main-1".to_owned();
        decides(&facts, "never_had_a_log", &Step::Forget);
        facts.cluster = no_member_list();
        waits(&facts, "never_had_a_log", WaitReason::Unreachable, &["rejected"]);
    }
}

/// Either this member added the entry and lost its volume, or a pod of the same name in another
/// Kubernetes cluster did, which can join again.
#[test]
fn unstarted_entry_is_removed_after_the_timeout() {
    let mut facts = joiner();
    let added = Member { listed_for: facts.progress_timeout / 2, ..learner(7, "", &[OWN_URL]) };
    facts.cluster.as_mut().unwrap().members.push(added);

    let words = ["a learner that hasn't started (7", "if it hasn't started after 300 s"];
    waits(&facts, "collision", WaitReason::Collision, &words);
    facts.config.ending = true;
    waits(&facts, "collision", WaitReason::Collision, &words);
    facts.cluster.as_mut().unwrap().members[3].listed_for = facts.progress_timeout;
    decides(&facts, "own_entry_learner", &Step::RemoveStray(MemberId(7)));
}

/// The other pod has joined again, on the volume that it got instead.
#[test]
fn swapped_claim_of_removed_member_can_be_deleted() {
    let record = saved_by_main_1(MembershipState::Running { id: OWN, cluster: CLUSTER });
    let facts = Facts { record, cluster: Ok(live(vec![others(1)])), ..restarted() };
    let words = ["main-1", "was removed"];
    waits(&facts, "another_members_data", WaitReason::ForeignData, &words);
}

#[test]
fn swapped_claim_without_record_is_found_by_member_list() {
    let other = voter(OWN.0, "main-1", &["http://main-1.main-peer.shop.svc:2380"]);
    let facts = Facts {
        record: RecordState::None,
        cluster: Ok(live(vec![other, others(1)])),
        ..restarted()
    };
    waits(&facts, "another_members_data", WaitReason::ForeignData, &["main-1", "a0"]);
}

#[test]
fn cloned_claim_is_found_by_member_id_of_sibling() {
    let mut facts = Facts { record: RecordState::None, cluster: no_member_list(), ..restarted() };
    set_siblings(&mut facts, [Some(data_of(OWN.0, CLUSTER)), None]);
    waits(&facts, "another_members_data", WaitReason::ForeignData, &["main-1"]);
}

#[test]
fn restart_needs_neither_api_server_nor_quorum() {
    let mut facts =
        Facts { controller_view: Err("away".to_owned()), cluster: no_member_list(), ..restarted() };
    waits(&facts, "api_server", WaitReason::ApiServer, &["away", "put back", "after 10 s"]);
    facts.unanswered_for = START_WITHOUT_API_SERVER;
    decides(&facts, "own_data", &Step::Start);
}

/// Only the API server knew of the rollback, and it doesn't answer any more.
#[test]
fn recorded_rollback_waits_without_api_server() {
    let mut facts = Facts { cluster: no_member_list(), ..restarted() };
    controller_view(&mut facts).starts_seen = seen(4);
    let note = note_of_rollback(&facts).unwrap();
    facts.record = RecordState::Record(Box::new(note));

    assert_eq!(note_of_rollback(&facts), None);
    (facts.controller_view, facts.unanswered_for) =
        (Err("away".to_owned()), Duration::from_hours(1));
    waits(&facts, "rolled_back", WaitReason::RolledBack, &["put back", "found before"]);

    // If a person creates the Etcd again, it continues with the existing data.
    (facts.config.owner.uid, facts.controller_view) =
        ("uid-2".to_owned(), Ok(ControllerView::default()));
    assert_eq!(decide(&facts).0, "former_cluster");
}

#[test]
fn restart_during_bootstrap_starts() {
    let forming = saved(MembershipState::Bootstrapping { token: "uid-1/1".to_owned() });
    let facts = Facts { data: log_of_own(), record: forming, ..facts() };
    decides(&facts, "own_data", &Step::Start);
}

#[test]
fn data_without_record_starts_if_member_is_listed() {
    decides(&Facts { record: RecordState::None, ..restarted() }, "own_data", &Step::Start);
}

#[test]
fn data_of_given_up_member_id_is_set_aside() {
    let gave_up = saved(MembershipState::Rejoining { id: OWN, cluster: CLUSTER });
    let facts =
        Facts { record: gave_up, cluster: Ok(live(vec![others(1), others(2)])), ..restarted() };
    decides(&facts, "removed_itself", &Step::SetAside);
}

#[test]
fn removal_without_answer_is_repeated() {
    let gives_up = saved(MembershipState::Rejoining { id: OWN, cluster: CLUSTER });
    let mut facts = Facts { record: gives_up, ..restarted() };

    // The member became a voter in the meantime.
    decides(&facts, "own_data", &Step::Start);
    facts.cluster.as_mut().unwrap().members[0].learner = true;
    decides(&facts, "removal_without_answer", &Step::RemoveOwn(OWN));

    // The member has started since, and the old removal took effect only then.
    let mut again = record(MembershipState::Running { id: OWN, cluster: CLUSTER });
    again.given_up = Some(OWN);
    facts.record = RecordState::Record(Box::new(again));
    facts.cluster = Ok(live(vec![others(1), others(2)]));
    decides(&facts, "removed_itself", &Step::SetAside);
}

/// etcd asked a peer that lagged behind, and took the id of the entry that was removed before.
#[test]
fn data_with_removed_member_id_is_set_aside() {
    let added = MemberId(0xa1);
    let record = saved(MembershipState::Running { id: added, cluster: CLUSTER });
    let entry = learner(added.0, "", &[OWN_URL]);

    let mut facts =
        Facts { record, cluster: Ok(live(vec![others(1), others(2), entry])), ..restarted() };
    decides(&facts, "took_a_removed_id", &Step::SetAside);
    facts.data = Data::None;
    decides(&facts, "own_entry_learner", &Step::RemoveOwn(added));
}

#[test]
fn member_removed_by_hand_stays_down() {
    let facts = Facts { cluster: Ok(live(vec![others(1), others(2)])), ..restarted() };
    waits(&facts, "removed_by_somebody", WaitReason::Removed, &["a0", "PVC of pod main-0"]);
}

#[test]
fn join_with_data_of_other_cluster_waits() {
    let facts = Facts { data: Data::Log(Identity::new(OWN, OTHER_CLUSTER)), ..joiner() };
    waits(&facts, "another_clusters_data", WaitReason::ForeignData, &["c2", "c1", "main-0"]);
}

/// Returns a join on the volume of an earlier Etcd that had a cluster of its own.
fn join_of_wrong_source(membership: MembershipState) -> Facts {
    let record =
        RecordState::Record(Box::new(Record { etcd: "uid-0".into(), ..record(membership) }));
    Facts { data: Data::Log(Identity::new(OWN, OTHER_CLUSTER)), record, ..joiner() }
}

#[test]
fn data_of_other_cluster_neither_leaves_nor_is_forgotten() {
    let (id, cluster) = (OWN, OTHER_CLUSTER);
    for state in [MembershipState::Running { id, cluster }, MembershipState::Left { id, cluster }] {
        let mut facts = join_of_wrong_source(state);
        let words = ["of cluster c2", "nothing was changed"];
        waits(&facts, "another_clusters_data", WaitReason::ForeignData, &words);

        facts.config.ending = true;
        controller_view(&mut facts).removal_request = Some(RemovalRequest { member: OWN });
        waits(&facts, "another_clusters_data", WaitReason::ForeignData, &words);

        facts.data = Data::WithoutLog;
        waits(&facts, "unreadable", WaitReason::DataLost, &["nothing was changed"]);
    }
}

/// The member's volume was replaced after the join.
#[test]
fn listed_member_leaves_without_a_trace_on_foreign_data() {
    let mut facts =
        join_of_wrong_source(MembershipState::Running { id: OWN, cluster: OTHER_CLUSTER });
    let listed = Member { id: MemberId(0xa2), ..own_voter() };
    controller_view(&mut facts).formed = Some(CLUSTER);
    controller_view(&mut facts).removal_request = Some(RemovalRequest { member: listed.id });
    let own = Identity::new(listed.id, CLUSTER);
    facts.cluster = Ok(live(vec![others(1), others(2), listed]));

    decides(&facts, "leave", &Step::Leave(own));
    assert_eq!(facts.record_of_departure(own), None);
}

#[test]
fn departure_from_a_cluster_that_was_never_joined_is_void() {
    let created_again = |left_cluster| {
        let mut facts =
            join_of_wrong_source(MembershipState::Left { id: OWN, cluster: left_cluster });
        facts.record = facts.record.without_false_departure(facts.data.identity());
        Facts { config: config(1, &[]), cluster: no_member_list(), ..facts }
    };
    decides(&created_again(CLUSTER), "former_cluster", &Step::Start);
    waits(&created_again(OTHER_CLUSTER), "leave", WaitReason::Removed, &["an earlier Etcd"]);
}

#[test]
fn data_of_unrecorded_cluster_waits() {
    let mut facts = Facts { cluster: no_member_list(), ..restarted() };
    controller_view(&mut facts).formed = Some(OTHER_CLUSTER);
    waits(&facts, "another_clusters_data", WaitReason::ForeignData, &["c1", "c2"]);
}

#[test]
fn volumes_of_different_clusters_wait() {
    let mut facts = Facts { data: log_of_own(), ..facts() };
    set_siblings(&mut facts, [Some(data_of(1, OTHER_CLUSTER)), Some(data_of(2, OTHER_CLUSTER))]);
    waits(&facts, "another_clusters_data", WaitReason::ForeignData, &["c1", "c2"]);
}

#[test]
fn recreated_etcd_starts_on_kept_volumes() {
    let mut facts = Facts { data: log_of_own(), ..facts() };
    set_siblings(&mut facts, [Some(data_of(1, CLUSTER)), Some(Volume::Empty)]);
    decides(&facts, "former_cluster", &Step::Start);
}

/// A pod on the volume of an earlier Etcd's member.
fn of_earlier_etcd() -> Facts {
    let mut former = record(MembershipState::Running { id: OWN, cluster: CLUSTER });
    former.etcd = "uid-0".to_owned();
    Facts { data: log_of_own(), record: RecordState::Record(Box::new(former)), ..facts() }
}

#[test]
fn single_volume_of_earlier_etcd_waits() {
    let facts = of_earlier_etcd();
    waits(&facts, "former_cluster", WaitReason::DataLost, &["1 of 2"]);
}

#[test]
fn one_of_three_kept_volumes_waits() {
    let mut facts = Facts { data: log_of_own(), ..facts() };
    set_siblings(&mut facts, [None, Some(Volume::Empty)]);
    waits(&facts, "former_cluster", WaitReason::DataLost, &["1 of 2", "main-1 not heard of"]);
}

#[test]
fn bootstrap_without_log_is_repeated_while_permit_is_valid() {
    let forming = saved(MembershipState::Bootstrapping { token: "uid-1/1".to_owned() });
    for data in [Data::WithoutLog, Data::None] {
        let mut facts = Facts { data, record: forming.clone(), ..facts() };
        decides(&facts, "never_had_a_log", &Step::Forget);

        // It doesn't matter what failed: the report that the permit is used, the start itself, or
        // the next observation.
        (controller_view(&mut facts).permit, controller_view(&mut facts).used_permit) =
            (Some(permit(1)), Some(permit(1).token));
        decides(&facts, "never_had_a_log", &Step::Bootstrap(permit(1)));
        controller_view(&mut facts).permit = Some(permit(2));
        decides(&facts, "never_had_a_log", &Step::Forget);
        (controller_view(&mut facts).permit, controller_view(&mut facts).formed) =
            (Some(permit(1)), Some(CLUSTER));
        decides(&facts, "never_had_a_log", &Step::Forget);
    }
}

/// The source cluster has no quorum without this member: all volumes exist, but the Etcds were
/// created again.
#[test]
fn joined_member_without_quorum_starts_if_peer_lists_it() {
    let mut facts = Facts { config: config(3, SOURCE), ..of_earlier_etcd() };

    let words = ["rejected", "holds member a0 of cluster c1 already", "at its peer URL"];
    waits(&facts, "former_cluster", WaitReason::Unreachable, &words);
    let peer = |cluster, id| Peer {
        url: "http://source-1:2380".to_owned(),
        cluster,
        release: None,
        cluster_version: None,
        members: vec![PeerMember { id, ..PeerMember::default() }],
    };

    facts.peers = vec![peer(CLUSTER, 0x51), peer(OTHER_CLUSTER, OWN.0)];
    waits(&facts, "former_cluster", WaitReason::Unreachable, &[]);
    facts.peers.push(peer(CLUSTER, OWN.0));
    decides(&facts, "former_cluster", &Step::Start);
}

#[test]
fn damaged_data_of_learner_is_set_aside() {
    let facts = Facts {
        data: Data::Unreadable("crc".to_owned()),
        cluster: Ok(live(vec![own_learner(), others(1)])),
        ..restarted()
    };
    decides(&facts, "useless_data", &Step::SetAside);
}

#[test]
fn damaged_data_of_voter_waits_for_a_person() {
    let facts = Facts { data: Data::Unreadable("crc".to_owned()), ..restarted() };
    waits(&facts, "unreadable", WaitReason::DataLost, &["crc", "nothing was changed"]);
    let mut facts =
        Facts { data: Data::None, record: RecordState::Unreadable("half".to_owned()), ..facts };
    controller_view(&mut facts).formed = Some(CLUSTER);
    decides(&facts, "own_entry_voter", &Step::RemoveOwn(OWN));
    facts.cluster = no_member_list();
    waits(&facts, "unreadable", WaitReason::DataLost, &["half"]);
}

#[test]
fn data_without_log_waits_for_cluster() {
    let facts = Facts { data: Data::WithoutLog, record: running(), ..facts() };
    waits(&facts, "useless_data", WaitReason::Unreachable, &["main-client"]);
}

#[test]
fn join_with_unreachable_source_ignores_permit() {
    let mut facts = Facts { cluster: no_member_list(), ..joiner() };
    controller_view(&mut facts).permit = Some(permit(1));
    waits(&facts, "unreachable", WaitReason::Unreachable, &["main-client"]);
}

#[test]
fn empty_volume_of_recorded_cluster_ignores_permit() {
    let mut facts = facts();
    (controller_view(&mut facts).formed, controller_view(&mut facts).permit) =
        (Some(CLUSTER), Some(permit(1)));
    waits(&facts, "unreachable", WaitReason::Unreachable, &[]);
}

#[test]
fn loss_of_all_volumes_is_reported() {
    let mut facts = facts();
    controller_view(&mut facts).formed = Some(CLUSTER);
    set_siblings(&mut facts, [Some(Volume::Empty), Some(Volume::Empty)]);
    waits(&facts, "unreachable", WaitReason::DataLost, &["every member", "backup"]);
}

#[test]
fn join_of_unrecorded_cluster_waits() {
    let mut facts = joiner();
    controller_view(&mut facts).formed = Some(OTHER_CLUSTER);
    waits(&facts, "another_cluster_answers", WaitReason::SourceMismatch, &["c1", "c2"]);
}

#[test]
fn prepared_member_starts_without_second_add() {
    let prepared = saved(MembershipState::Prepared { id: OWN, cluster: CLUSTER });
    let own = learner(OWN.0, "", &[OWN_URL]);
    let mut facts = Facts { record: prepared, cluster: Ok(live(vec![others(1), own])), ..joiner() };
    decides(&facts, "own_entry_prepared", &Step::StartExisting(OWN));

    // The volume was rolled back to the moment before the member's first start.
    controller_view(&mut facts).starts_seen = seen(1);
    decides(&facts, "own_entry_learner", &Step::RemoveOwn(OWN));
    facts.cluster = Ok(live(vec![own_voter(), others(1), others(2)]));
    decides(&facts, "own_entry_voter", &Step::RemoveOwn(OWN));
}

#[test]
fn learner_without_data_removes_its_entry() {
    let facts =
        Facts { record: running(), cluster: Ok(live(vec![others(1), own_learner()])), ..joiner() };
    decides(&facts, "own_entry_learner", &Step::RemoveOwn(OWN));
}

/// A member of a recorded cluster, with an empty volume.
fn lost_disk() -> Facts {
    let mut facts = Facts { data: Data::None, record: RecordState::None, ..restarted() };
    controller_view(&mut facts).formed = Some(CLUSTER);
    facts
}

#[test]
fn voter_without_data_removes_its_entry() {
    decides(&lost_disk(), "own_entry_voter", &Step::RemoveOwn(OWN));
}

/// The same manifest was applied in another Kubernetes cluster, whose member has this member's name
/// and URL.
#[test]
fn same_name_in_other_kubernetes_cluster_stays_listed() {
    let mut facts = joiner();
    facts.cluster.as_mut().unwrap().members.push(own_voter());
    let words = ["main-0 (a0", "another Kubernetes cluster", "create it under another name"];
    waits(&facts, "collision", WaitReason::Collision, &words);
    facts.cluster.as_mut().unwrap().members[3].learner = true;
    waits(&facts, "collision", WaitReason::Collision, &words);

    // The entry is this member's own: the controller has observed it, or this member has asked to
    // be added.
    controller_view(&mut facts).starts_seen = seen(0);
    decides(&facts, "own_entry_learner", &Step::RemoveOwn(OWN));
    controller_view(&mut facts).starts_seen = Vec::new();
    facts.record = saved(MembershipState::Asked { cluster: CLUSTER });
    facts.cluster.as_mut().unwrap().members[3].name.clear();
    decides(&facts, "own_entry_learner", &Step::RemoveStray(OWN));
}

#[test]
fn voter_without_data_waits_for_settled_voters() {
    let mut other = others(1);
    other.healthy_for = Some(SETTLED / 2);
    let cluster = Ok(live(vec![own_voter(), other, others(2)]));
    waits(
        &Facts { cluster, ..lost_disk() },
        "own_entry_voter",
        WaitReason::Unhealthy,
        &["disk was lost", "source-1"],
    );
}

/// The learner's promotion may wait for the very voter whose data is lost.
#[test]
fn voter_without_data_leaves_then_waits_for_other_learner() {
    let learner = learner(0xb, "", &["http://main-1.main-peer.shop.svc:2380"]);
    let cluster = Ok(live(vec![own_voter(), others(1), others(2), learner]));
    let mut facts = Facts { cluster, ..lost_disk() };
    decides(&facts, "own_entry_voter", &Step::RemoveOwn(OWN));
    facts.cluster.as_mut().unwrap().members.remove(0);
    waits(&facts, "add_not_accepted", WaitReason::OtherLearner, &["one at a time"]);
}

#[test]
fn collision_with_etcd_of_same_name_names_it() {
    let cluster = Ok(live(vec![voter(9, "main-0", &["http://main-0.main-peer.other.svc:2380"])]));
    waits(
        &Facts { cluster, ..joiner() },
        "collision",
        WaitReason::Collision,
        &["main-0", "other", "memberNamePrefix"],
    );
}

#[test]
fn collision_with_peer_url_of_source_member_waits() {
    let cluster = Ok(live(vec![voter(9, "source-1", &[OWN_URL])]));
    let words = [OWN_URL, "source-1", "etcdctl member update 9"];
    waits(&Facts { cluster, ..joiner() }, "collision", WaitReason::Collision, &words);
}

#[test]
fn learner_beyond_replicas_is_removed() {
    let stray = learner(0xd, "", &["http://main-7.main-peer.shop.svc:2380"]);
    let cluster = Ok(live(vec![others(1), stray]));
    decides(&Facts { cluster, ..joiner() }, "stray_learner", &Step::RemoveStray(MemberId(0xd)));
}

#[test]
fn add_with_unhealthy_source_voter_waits() {
    let mut down = others(3);
    (down.healthy_for, down.unhealthy) = (None, Some("connection refused".to_owned()));
    let cluster = Ok(live(vec![others(1), others(2), down]));
    let words = ["2 of 3", "source-3", "connection refused"];
    waits(&Facts { cluster, ..joiner() }, "add_not_accepted", WaitReason::Unhealthy, &words);
}

#[test]
fn join_while_etcd_is_deleted_waits() {
    let mut facts = joiner();
    facts.config.ending = true;
    waits(&facts, "ending", WaitReason::Terminating, &["deleted"]);
    facts.cluster = no_member_list();
    waits(&facts, "ending", WaitReason::Terminating, &["deleted"]);

    // A member that was added already removes its entry.
    controller_view(&mut facts).starts_seen = seen(0);
    facts.cluster = Ok(live(vec![others(1), own_learner()]));
    decides(&facts, "own_entry_learner", &Step::RemoveOwn(OWN));
}

#[test]
fn joiner_with_healthy_source_adds_itself() {
    decides(&joiner(), "add", &Step::Add);
}

#[test]
fn scale_out_adds_member_to_own_cluster() {
    let mut facts = joiner();
    facts.config = config(3, &[]);
    controller_view(&mut facts).formed = Some(CLUSTER);
    decides(&facts, "add", &Step::Add);
}

#[test]
fn unreachable_cluster_with_lost_volume_is_reported() {
    let mut facts = facts();
    controller_view(&mut facts).formed = Some(CLUSTER);
    waits(&facts, "unreachable", WaitReason::Unreachable, &["rejected"]);
    controller_view(&mut facts).starts_seen = seen(4);

    let words =
        ["rejected; the PVC of pod main-0 is empty, where member a0 was", "restore a backup"];
    waits(&facts, "unreachable", WaitReason::DataLost, &words);
    assert!(
        !format!("{:?}", decide(&facts)).contains("recover"),
        "no volume is known to have data"
    );

    set_siblings(&mut facts, [Some(data_of(1, CLUSTER)), None]);
    waits(&facts, "unreachable", WaitReason::DataLost, &["recover from a surviving member"]);

    // The member's own record shows that it gave up its entry to join again.
    facts.record = running();
    waits(&facts, "unreachable", WaitReason::Unreachable, &[]);
}

/// A pod that sees the permit late finds others that have bootstrapped by it already.
#[test]
fn permit_used_by_others_joins_only_their_bootstrap() {
    let (cluster, own) = (permit(1).cluster().unwrap(), permit(1).member("main-0").unwrap());
    let mut facts = facts();
    controller_view(&mut facts).permit = Some(permit(1));
    set_siblings(&mut facts, [Some(data_of(1, cluster)), Some(Volume::Empty)]);
    decides(&facts, "form", &Step::Bootstrap(permit(1)));
    let entry = Member { id: own, ..own_voter() };
    facts.cluster = Ok(Live { cluster, ..live(vec![entry.clone(), others(1), others(2)]) });
    decides(&facts, "form", &Step::Bootstrap(permit(1)));

    // The list has another entry for this member, none, or one of a learner.
    for members in
        [vec![own_voter(), others(1)], vec![others(1)], vec![Member { learner: true, ..entry }]]
    {
        let facts = Facts { cluster: Ok(Live { cluster, ..live(members) }), ..facts.clone() };
        assert_ne!(decide(&facts).0, "form");
    }
    // Once the cluster is recorded, a member without data counts as one that has lost it.
    controller_view(&mut facts).formed = Some(cluster);
    decides(&facts, "own_entry_voter", &Step::RemoveOwn(own));
    controller_view(&mut facts).formed = None;
    // The permit is that of another attempt.
    controller_view(&mut facts).permit = Some(permit(2));
    assert_ne!(decide(&facts).0, "form");
    facts.cluster = no_member_list();
    waits(&facts, "awaits_permit", WaitReason::AwaitingBootstrap, &["main-1 has data already"]);
}

/// This can be an `ExternalName` Service that a person created by hand.
#[test]
fn foreign_cluster_at_own_service_is_not_joined() {
    let mut facts = Facts { cluster: Ok(live(vec![others(1), others(2)])), ..facts() };
    for permit in [None, Some(permit(1))] {
        controller_view(&mut facts).permit = permit;
        waits(
            &facts,
            "awaits_permit",
            WaitReason::SourceMismatch,
            &["cluster c1", "main-client", "not joined"],
        );
    }

    controller_view(&mut facts).formed = Some(CLUSTER);
    decides(&facts, "add", &Step::Add);
}

#[test]
fn permit_is_used_once() {
    let mut facts = facts();
    controller_view(&mut facts).permit = Some(permit(1));
    decides(&facts, "form", &Step::Bootstrap(permit(1)));
    controller_view(&mut facts).used_permit = Some(permit(1).token);
    waits(&facts, "awaits_permit", WaitReason::AwaitingBootstrap, &["controller"]);
    controller_view(&mut facts).permit = Some(permit(2));
    decides(&facts, "form", &Step::Bootstrap(permit(2)));
}

#[test]
fn permit_of_other_etcd_is_ignored() {
    let mut facts = facts();
    controller_view(&mut facts).permit =
        Some(BootstrapPermit { token: "uid-11/1".to_owned(), ..permit(1) });
    waits(&facts, "awaits_permit", WaitReason::AwaitingBootstrap, &[]);
}

#[test]
fn permit_is_ignored_if_sibling_has_other_data() {
    let mut facts = facts();
    controller_view(&mut facts).permit = Some(permit(1));
    set_siblings(&mut facts, [Some(data_of(1, CLUSTER)), Some(Volume::Empty)]);
    waits(
        &facts,
        "awaits_permit",
        WaitReason::AwaitingBootstrap,
        &["main-1 has data already", "this volume is empty"],
    );
}

#[test]
fn only_a_start_needs_no_api_server() {
    for facts in [facts(), joiner(), Facts { data: Data::None, ..restarted() }] {
        let facts = Facts { controller_view: Err("the API server is away".to_owned()), ..facts };
        waits(&facts, "api_server", WaitReason::ApiServer, &["away"]);
    }
}

//! Tests overviews of Etcds as the API server has them.

use k8s_openapi::api::events::v1::Event as KubernetesEvent;
use serde_json::{Value, json};

use super::members::Votes;
use super::*;
use crate::base::member::stamp::OtherMember;
use crate::base::member::{
    ClusterId, Listed, MEMBER_REPORT, MemberId, Progress, Report, Role, WaitReason, Waiting,
};
use crate::controller::Etcd;
use crate::controller::observe::Pod;

const STARTED: &str = "2026-11-29T20:00:00Z";

fn joining() -> Etcd {
    let source = json!({
        "members": [{"name": "src-0", "peerURLs": ["http://src-0:2380"]}],
        "clientEndpoints": ["http://src-0:2379"]
    });
    let condition = |kind: &str, status: &str, message: &str| {
        json!({
            "type": kind,
            "status": status,
            "reason": "R",
            "message": message,
            "lastTransitionTime": STARTED,
            "lastUpdateTime": STARTED
        })
    };
    let object = json!({
        "apiVersion": "druid.gardener.cloud/v1alpha1", "kind": "Etcd",
        "metadata": {"name": "c2", "namespace": "shop", "uid": "uid-1", "generation": 3},
        "spec": {"replicas": 2, "etcd": {"bootstrapWithExistingCluster": source}, "backup": {}},
        "status": {
            "phase": "Joining", "join": "1/2 joined", "observedGeneration": 3,
            "conditions": [
                condition("ClusterIDMismatch", "False", "one"),
                condition("Ready", "True", "well"),
                condition("BootstrappedWithExistingCluster", "False", "1/2 joined"),
            ],
            "lastErrors": [{
                "code": "ERR_X",
                "description": "broken \u{1b}[31m",
                "observedAt": STARTED
            }],
        },
    });
    Etcd::read(&serde_json::from_value(object).unwrap()).unwrap()
}

fn report(ordinal: u64, role: Role) -> Report {
    let listed = |id, name: &str, learner| Listed {
        id: MemberId(id),
        name: name.to_owned(),
        learner,
        unhealthy: false,
    };
    Report {
        etcd_version: Some("3.6.16".to_owned()),
        id: Some(MemberId(ordinal)),
        cluster: Some(ClusterId(9)),
        role: Some(role),
        members: vec![
            listed(0, "c2-0", false),
            listed(1, "c2-1", true),
            listed(7, "src-0", false),
            listed(8, "", true),
        ],
        ..Report::new("uid-1".to_owned(), STARTED.to_owned(), format!("c2-{ordinal}"))
    }
}

fn pod(ordinal: u64, report: &Report, ready: bool) -> Pod {
    let running = json!({
        "name": "etcd",
        "ready": ready,
        "restartCount": 0,
        "image": "",
        "imageID": "",
        "state": {"running": {"startedAt": STARTED}}
    });
    let pod: Value = json!({
        "metadata": {
            "name": format!("c2-{ordinal}"), "uid": "p", "resourceVersion": "1",
            "annotations": {MEMBER_REPORT: report.annotation().unwrap()},
            "ownerReferences": [{
                "apiVersion": "apps/v1",
                "kind": "StatefulSet",
                "name": "c2",
                "uid": "set",
                "controller": true
            }],
        },
        "status": {
            "conditions": [{"type": "Ready", "status": if ready { "True" } else { "False" }}],
            "containerStatuses": [running],
        },
    });
    Pod::read(crate::controller::sample::to_whole(&pod), &joining(), "set").unwrap()
}

fn half_joined() -> Vec<Pod> {
    let waiting = Waiting {
        why: WaitReason::CatchingUp,
        message: "it is 7000 entries behind the leader".to_owned(),
        since: STARTED.to_owned(),
    };
    let learner = Report {
        waiting: Some(waiting),
        progress: Some(Progress {
            revision: 12,
            leader_revision: 7012,
            bytes: 20_480,
            leader_bytes: 3 << 20,
        }),
        ..report(1, Role::Learner)
    };
    vec![pod(0, &report(0, Role::Voter), true), pod(1, &learner, false)]
}

fn events() -> Vec<KubernetesEvent> {
    let event = |time: &str, reason: &str, series: Value| {
        json!({
            "metadata": {"name": reason},
            "eventTime": time,
            "reason": reason,
            "note": "told",
            "type": "Normal",
            "series": series,
            "regarding": {"kind": "Etcd", "name": "c2"}
        })
    };
    let all = json!([
        event("2026-11-29T20:00:09.000000Z", "Later", Value::Null),
        event(
            "2026-11-29T20:00:01.000000Z",
            "Repeated",
            json!({"count": 3, "lastObservedTime": "2026-11-29T20:00:10.000000Z"})
        ),
        event("2026-11-29T20:00:02.000000Z", "Earlier", Value::Null),
        // The kubelet sets the deprecated fields.
        {"metadata": {"name": "c2-1"}, "eventTime": null, "reason": "FailedMount", "note": "secret \"tls\" not found",
            "type": "Warning",
            "deprecatedCount": 7,
            "deprecatedFirstTimestamp": "2026-11-29T20:00:00Z",
            "deprecatedLastTimestamp": "2026-11-29T20:00:59Z",
            "regarding": {"kind": "Pod", "name": "c2-1"}},
    ]);
    serde_json::from_value(all).unwrap()
}

fn no_leader() -> Waiting {
    let since = STARTED.to_owned();
    Waiting { why: WaitReason::Unhealthy, message: "no leader".to_owned(), since }
}

fn shown(summary: &Summary, ages: Ages) -> String {
    summary.all_lines(ages).into_iter().map(|line| line.text + "\n").collect()
}

#[test]
fn join_in_progress_is_shown() {
    let summary = Summary::new(joining(), &half_joined(), Some(&events()));
    // The migration's steps have their own tests.
    let summary = Summary { migration: None, ..summary };
    let ages = Ages::At("2026-11-29T20:01:05Z".parse().unwrap());
    assert_eq!(shown(&summary, ages), include_str!("../../../tests/snapshots/joining.txt"));
}

#[test]
fn text_without_ages_has_only_times() {
    let summary = Summary::new(joining(), &half_joined(), None);
    let text = shown(&summary, Ages::Without);
    assert!(text.contains("c2-1 waits since 2026-11-29T20:00:00Z: it is"), "{text}");
    assert!(text.contains("events can't be listed"), "{text}");
}

#[test]
fn unreported_members_have_no_role() {
    let mut etcd = joining();
    etcd.status = crate::etcd::OwnedStatus::default();
    let summary = Summary::new(etcd, &[], Some(&[]));
    assert_eq!((summary.votes, summary.clusters.len(), summary.up_to_date), (None, 0, false));

    let names: Vec<&str> = summary.members.iter().map(|member| member.name.as_str()).collect();
    assert_eq!(names, ["c2-0", "c2-1", "src-0"]);
    assert!(
        summary.members.iter().all(|member| member.role.is_none() && member.ready != Some(true))
    );
    assert!(shown(&summary, Ages::Without).contains("does the controller run"));
}

#[test]
fn votes_exclude_learners() {
    let votes = Summary::new(joining(), &half_joined(), None).votes;
    assert_eq!(votes, Some(Votes { voters: 2, needed: 2, ready: 1, down: 0, external: 1 }));
    let waiting: Vec<Pod> = vec![pod(1, &report(1, Role::Learner), false)];
    let votes = Summary::new(joining(), &waiting, None).votes.unwrap();
    assert_eq!((votes.ready, votes.needed), (0, 2));
    assert!(!votes.prove_quorum());
}

/// A pod's probe lags behind: the pod stays ready for a while after the quorum is lost.
#[test]
fn quorum_is_shown_only_if_proved() {
    let votes_line = |report: &Report| {
        let summary = Summary::new(joining(), &[pod(0, report, true)], None);
        summary
            .all_lines(Ages::Without)
            .into_iter()
            .find(|line| line.text.starts_with("votes"))
            .unwrap()
            .text
    };
    let sound = report(0, Role::Leader);
    assert!(votes_line(&sound).ends_with("; there is quorum"));

    let without_leader = Report { waiting: Some(no_leader()), ..sound.clone() };
    assert!(votes_line(&without_leader).ends_with("no member here proves that there is quorum"));

    let mut alone = sound;
    alone.members[2].unhealthy = true;
    let votes_line = votes_line(&alone);
    assert!(votes_line.contains("not answering: 1; no member here proves"), "{votes_line}");
}

#[test]
fn report_from_before_an_outage_proves_no_quorum() {
    let survivor = Report { waiting: Some(no_leader()), ..report(0, Role::Voter) };
    for has_noticed in [false, true] {
        let mut other = report(1, Role::Leader);
        other.members[0].unhealthy = has_noticed;
        let summary =
            Summary::new(joining(), &[pod(0, &survivor, true), pod(1, &other, true)], None);
        assert_eq!(summary.votes.unwrap().prove_quorum(), has_noticed);
        assert_eq!(shown(&summary, Ages::Without).contains("c2-1 may be down"), !has_noticed);
    }
}

#[test]
fn advice_is_that_of_the_status() {
    let mut etcd = joining();
    assert_eq!(Summary::new(etcd.clone(), &[], None).advice, [""; 0]);

    let stored = json!({"type": "NoBackup", "action": "act", "evidence": "why", "command": "run"});
    etcd.status.recommendations = vec![serde_json::from_value(stored).unwrap()];
    let text = shown(&Summary::new(etcd, &[], None), Ages::Without);
    assert!(text.contains("act: why"), "{text}");
}

#[test]
fn rejoined_member_counts_once_despite_a_stale_leader() {
    let (mut leader, mut rejoined) = (report(0, Role::Leader), report(1, Role::Voter));
    leader.members[1] =
        Listed { id: MemberId(5), name: "c2-1".to_owned(), learner: false, unhealthy: true };
    rejoined.members[1].learner = false;
    let pods = [pod(0, &leader, true), pod(1, &rejoined, true)];
    let votes = Summary::new(joining(), &pods, None).votes.unwrap();
    assert_eq!((votes.voters, votes.down), (3, 0));
}

fn status_of(etcd: &Etcd, pods: &[Pod]) -> String {
    shown(&Summary::new(etcd.clone(), pods, Some(&[])), Ages::Without)
}

fn complete_join(etcd: &mut Etcd) {
    let members = etcd.spec.source().unwrap().members.clone();
    etcd.status.bootstrap_with_existing_cluster =
        Some(crate::etcd::OwnedSnapshot { joined_at: STARTED.to_owned(), members });
}

fn set_condition(etcd: &mut Etcd, kind: &str, status: &str, reason: &str) {
    let [kind, status, reason] = [kind, status, reason].map(str::to_owned);
    let first = etcd.status.conditions[0].clone();
    etcd.status.conditions.push(crate::etcd::OwnedCondition { kind, status, reason, ..first });
}

#[test]
fn each_step_of_a_migration_names_the_next_command() {
    let mut etcd = joining();
    let pods = half_joined();
    let assert_shows = |etcd: &Etcd, step: &str, command: &str| {
        let text = status_of(etcd, &pods);
        assert!([step, command, "keep the source"].iter().all(|it| text.contains(it)), "{text}");
    };
    assert_shows(&etcd, "step 2", "--for=condition=BootstrappedWithExistingCluster");

    complete_join(&mut etcd);
    assert_shows(&etcd, "step 3", "manifest too):\n    kubectl patch etcd/c2 -n shop");

    etcd.spec.etcd.bootstrap_with_existing_cluster = None;
    assert_shows(&etcd, "step 4", "--for=condition=SourcesLeft");

    let removal = json!({"type": "UnnamedVoter", "command": "member remove 9"});
    etcd.status.recommendations = vec![serde_json::from_value(removal).unwrap()];
    assert_shows(&etcd, "step 4", "healthy:\n    member remove 9");

    set_condition(&mut etcd, "SourcesLeft", "True", "SourceMembersRemoved");
    let after = |hours: i64| {
        let now =
            STARTED.parse::<jiff::Timestamp>().unwrap() + jiff::SignedDuration::from_hours(hours);
        shown(&Summary::new(etcd.clone(), &pods, Some(&[])), Ages::At(now))
    };
    let former = &etcd.status.bootstrap_with_existing_cluster.as_ref().unwrap().members[0].name;
    assert!(after(1).contains(&format!("stop the old members for good: {former}")), "{}", after(1));
    assert!(!after(30 * 24).contains("migration"));
    assert!(after(1).contains("until you have a backup"));

    set_condition(&mut etcd, "BackupReady", "True", "BackupSucceeded");
    let mut summary = Summary::new(etcd.clone(), &pods, Some(&[]));
    assert!(!shown(&summary, Ages::Without).contains("until you have a backup"));
    assert!(shown(&summary, Ages::Without).contains("stop the old members"));
    summary.migration.as_mut().unwrap().is_source_gone = true;
    let text = shown(&summary, Ages::Without);
    assert!(text.contains("over since") && !text.contains("old members"), "{text}");

    etcd.status.other_voters = vec!["next-0".to_owned()];
    assert!(!status_of(&etcd, &pods).contains("stop the old members"));
}

#[test]
fn normal_join_has_no_wrong_condition() {
    let mut etcd = joining();
    "BootstrapInProgress".clone_into(&mut etcd.status.conditions[2].reason);
    set_condition(&mut etcd, "AllMembersReady", "False", "NotAllMembersReady");
    set_condition(&mut etcd, "AllMembersUpdated", "False", "NotAllMembersUpdated");
    set_condition(&mut etcd, "Reconciling", "True", "InProgress");
    set_condition(&mut etcd, "ScaleOperationComplete", "False", "ScalingOut");
    let has_complaints = |etcd: &Etcd| {
        let text = status_of(etcd, &half_joined());
        ["aren't as they should be", "steps in the manual"].map(|title| text.contains(title))
    };
    assert_eq!(has_complaints(&etcd), [false; 2]);

    set_condition(&mut etcd, "Stalled", "True", "R");
    assert_eq!(has_complaints(&etcd), [true; 2]);
}

#[test]
fn source_member_is_shown_only_as_a_quorum_sees_it() {
    let mut etcd = joining();
    complete_join(&mut etcd);
    let mut report = report(0, Role::Voter);
    let found = OtherMember { version: Some("3.5.35".to_owned()), leads: true, watches: Some(4) };
    report.stamp.cluster.others.insert(MemberId(7), found);

    let text = status_of(&etcd, &[pod(0, &report, true)]);
    assert!(text.contains("the source  leader   yes    3.5.35"), "{text}");
    assert!(text.contains("open watches of clients: 4 at src-0"), "{text}");

    let text = status_of(&etcd, &[pod(0, &report, false)]);
    assert!(!text.contains("3.5.35") && !text.contains("watches"), "{text}");
}

#[test]
fn missing_comparison_is_shown_already_during_the_join() {
    let mut etcd = joining();
    set_condition(&mut etcd, "MembersAgree", "Unknown", "NotCompared");
    let text = status_of(&etcd, &half_joined());
    for expected in ["[NotCompared]", "compare=allow-pause", "allow-source-removal="] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
}

#[test]
fn missing_comparison_is_decided_before_the_source_is_dropped() {
    let mut etcd = joining();
    complete_join(&mut etcd);
    set_condition(&mut etcd, "MembersAgree", "Unknown", "NotCompared");

    let text = status_of(&etcd, &half_joined());
    assert!(text.find("Choose one way").unwrap() < text.find("can't cancel").unwrap(), "{text}");
}

#[test]
fn no_step_is_advised_while_members_differ() {
    for is_terminating in [false, true] {
        let mut etcd = Etcd { is_terminating, ..joining() };
        set_condition(&mut etcd, "MembersAgree", "False", "DataDiffers");
        let text = status_of(&etcd, &half_joined());
        assert!(text.contains("choose the right copy"), "{text}");
        assert!(!text.contains("point the clients"), "{text}");
    }
}

/// Returns a running Etcd whose `Ready` has had this status and reason since `since`.
fn without_quorum(status: &str, reason: &str, since: &str) -> Etcd {
    let mut etcd = joining();
    etcd.status.phase = Some("Running".to_owned());
    etcd.status.last_errors.clear();
    etcd.status.conditions.truncate(1);
    set_condition(&mut etcd, "Writable", "Unknown", "NotQuorate");
    set_condition(&mut etcd, "Ready", status, reason);
    since.clone_into(&mut etcd.status.conditions[2].last_transition_time);
    etcd
}

#[test]
fn list_and_page_agree_on_an_outage() {
    for (status, reason, is_ready, is_down) in [
        ("Unknown", "NotReported", false, true),
        ("Unknown", "NotReported", true, false),
        ("False", "QuorumLost", true, true),
        ("Unknown", "NotQuorateYet", false, false),
    ] {
        for phase in ["Running", "Joining", "Updating"] {
            let mut etcd = without_quorum(status, reason, STARTED);
            etcd.status.phase = Some(phase.to_owned());
            etcd.status.ready_replicas = Some(is_ready.into());

            let in_list = row::Row::from_etcd(&etcd).level == row::RowLevel::Down;
            let pods = [pod(0, &report(0, Role::Voter), is_ready)];
            let on_page = Summary::new(etcd, &pods, None).outage.is_some();
            assert_eq!([in_list, on_page], [is_down; 2], "{phase} {reason} {is_ready}");
        }
    }
}

#[test]
fn outage_keeps_its_start_when_a_pod_returns() {
    let etcd = without_quorum("False", "QuorumLost", "2026-11-29T20:05:00Z");
    let lines = Summary::new(etcd, &[], None).lines(Ages::Without);
    assert_eq!(lines[0].text, format!("Etcd shop/c2: down since {STARTED}"));
}

#[test]
fn outage_shows_whole_clauses_of_an_operation() {
    let clause = format!("{} waits for its volume", "member ".repeat(20));
    let message = format!("{clause}; {}", "later ".repeat(50));
    let operation = json!({
        "id": "1",
        "type": "Restart",
        "state": "InProgress",
        "message": message,
        "requestedAt": STARTED
    });
    let mut etcd = without_quorum("False", "QuorumLost", STARTED);
    etcd.status.operations = vec![serde_json::from_value(operation).unwrap()];

    let lines = Summary::new(etcd, &[], None).lines(Ages::Without);
    let words: Vec<&str> = lines.iter().flat_map(|line| line.text.split_whitespace()).collect();
    assert!(words.join(" ").contains("member waits for its volume next step"), "{words:?}");
}

#[test]
fn etcd_of_druid_shows_the_members_in_its_status() {
    let member = |name, role| json!({"name": name, "id": "7", "role": role, "status": "Ready"});
    let status = json!({
        "observedGeneration": 3,
        "members": [member("c2-0", "Leader"), member("c2-1", "Member")],
    });
    let mut etcd = joining();
    etcd.status = serde_json::from_value(status).unwrap();
    etcd.finalizers = vec![crate::etcd::DRUID_FINALIZER.to_owned()];

    let members = "MEMBER OF ROLE READY ETCD ID c2-0 this Etcd leader yes - 7 \
                   c2-1 this Etcd voter yes - 7";
    for (phase, title) in [(None, ""), (Some("Unmanaged"), "Unmanaged, ")] {
        etcd.status.phase = phase.map(str::to_owned);
        let text = status_of(&etcd, &[]);
        let words: Vec<&str> = text.split_whitespace().collect();
        assert_eq!(words.join(" "), format!("Etcd shop/c2: {title}run by etcd-druid {members}"));
    }
}

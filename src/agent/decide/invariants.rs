//! Property tests: no row of the decision table takes a harmful step, whatever the facts are.
//!
//! The agent under test is that of the pod `main-0`, in an Etcd with three replicas and the UID
//! `uid-1`. So `main-9` is beyond the replicas, and `uid-2` is another Etcd. An *entry* is an item
//! of etcd's member list, and the *record* is the agent's file on the volume.

use std::time::Duration;

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use crate::agent::decide::acceptance::SETTLED;
use crate::agent::decide::common::own_cluster;
use crate::agent::decide::facts::{ControllerView, Data, Live, Member, MemberListError, Sibling};
use crate::agent::decide::record::{MembershipState, RecordState};
use crate::agent::decide::*;
use crate::agent::etcd::peer::{Peer, PeerMember};
use crate::agent::testing::{CLUSTER, config, record, voter};
use crate::base::member::{ClusterId, Config, RemovalRequest, SeenStarts, Volume};
use crate::long::by_depth;

const SOURCE: &[(&str, &str)] = &[("source-1", "http://source-1:2380")];

fn permit(token: &str) -> BootstrapPermit {
    BootstrapPermit {
        token: token.to_owned(),
        initial_cluster: config(3, &[]).initial_cluster(),
        restore: None,
    }
}

/// Draws from few ids, so that they often coincide, and includes the id that a permit gives this
/// member.
fn id() -> impl Strategy<Value = MemberId> {
    let own = permit("uid-1/2").member("main-0").unwrap();
    prop_oneof![4 => (1_u64..5).prop_map(MemberId), 1 => Just(own)]
}

fn cluster_id() -> impl Strategy<Value = ClusterId> {
    select(vec![CLUSTER, ClusterId(0xc2), permit("uid-1/2").cluster().unwrap()])
}

fn data() -> impl Strategy<Value = Data> {
    prop_oneof![
        3 => Just(Data::None),
        3 => (id(), cluster_id()).prop_map(|(id, of)| Data::Log(Identity::new(id, of))),
        1 => Just(Data::WithoutLog),
        1 => Just(Data::Unreadable("broken".to_owned())),
    ]
}

fn record_state() -> impl Strategy<Value = RecordState> {
    let state = (0..6, id(), cluster_id()).prop_map(|(kind, id, cluster)| match kind {
        0 => MembershipState::Bootstrapping { token: "uid-1/1".to_owned() },
        1 => MembershipState::Prepared { id, cluster },
        2 => MembershipState::Running { id, cluster },
        3 => MembershipState::Rejoining { id, cluster },
        5 => MembershipState::Asked { cluster },
        _ => MembershipState::Left { id, cluster },
    });

    let pod = select(vec!["main-0", "main-0", "main-1"]);
    let etcd = select(vec!["uid-1", "uid-1", "uid-2"]);
    let of_pod = (state, pod, etcd).prop_map(|(state, pod, etcd)| {
        let mut record = record(state);
        pod.clone_into(&mut record.pod);
        etcd.clone_into(&mut record.etcd);
        RecordState::Record(Box::new(record))
    });
    prop_oneof![
        2 => Just(RecordState::None),
        3 => of_pod,
        1 => Just(RecordState::Unreadable("broken".to_owned())),
    ]
}

fn member() -> impl Strategy<Value = Member> {
    let names = select(vec!["", "main-0", "main-1", "main-9", "source-1", "source-2"]);
    let urls = select(vec![
        "http://main-0.main-peer.shop.svc:2380",
        "http://main-1.main-peer.shop.svc:2380",
        "http://main-9.main-peer.shop.svc:2380",
        "http://source-1:2380",
        "http://source-2:2380",
    ]);

    (id(), names, urls, any::<bool>(), option::of(0_u64..10)).prop_map(
        |(id, name, url, learner, healthy)| {
            let mut member = voter(id.0, name, &[url]);
            (member.learner, member.healthy_for) = (learner, healthy.map(Duration::from_secs));
            member
        },
    )
}

fn live() -> impl Strategy<Value = Live> {
    (cluster_id(), vec(member(), 1..5), vec(Just("NOSPACE".to_owned()), 0..2)).prop_map(
        |(cluster, mut members, alarms)| {
            members.sort_by_key(|member| member.id);
            members.dedup_by_key(|member| member.id);
            Live { cluster, members, alarms }
        },
    )
}

fn controller_view() -> impl Strategy<Value = ControllerView> {
    let token = select(vec!["uid-1/1", "uid-1/2", "uid-2/1"]);
    let volume = prop_oneof![
        Just(Volume::Empty),
        (id(), cluster_id()).prop_map(|(member, cluster)| Volume::Data {
            member,
            cluster,
            starts: 1
        }),
    ];
    let why = option::of(select(vec![WaitReason::RolledBack, WaitReason::AwaitingBootstrap]));
    let sibling = (option::of(volume), why).prop_map(|(volume, why)| Sibling {
        pod: "main-1".to_owned(),
        volume,
        why,
        has_left: false,
    });
    let context = (
        option::of(cluster_id()),
        option::of(token),
        any::<bool>(),
        option::of(id()),
        option::of((id(), 0_u64..6, 0_u64..20)),
    );

    (context, vec(sibling, 0..3)).prop_map(
        |((formed, token, used, removal, starts_seen), siblings)| ControllerView {
            formed,
            permit: token.map(permit),
            used_permit: used.then(|| "uid-1/1".to_owned()),
            removal_request: removal.map(|member| RemovalRequest { member }),
            starts_seen: starts_seen
                .map(|(member, starts, committed)| SeenStarts { member, starts, committed })
                .into_iter()
                .collect(),
            siblings,
        },
    )
}

fn facts() -> impl Strategy<Value = Facts> {
    let cluster = option::of(live()).prop_map(|live| {
        live.ok_or_else(|| MemberListError {
            why: WaitReason::Unreachable,
            message: "rejected".to_owned(),
        })
    });
    let view = option::weighted(0.9, controller_view())
        .prop_map(|view| view.ok_or_else(|| "away".to_owned()));
    let peer = (cluster_id(), id()).prop_map(|(cluster, id)| Peer {
        url: String::new(),
        cluster,
        release: None,
        cluster_version: None,
        members: vec![PeerMember { id: id.0, ..PeerMember::default() }],
    });

    // Whether the Etcd joins another cluster, and whether it is being deleted; how many members
    // remain; and the member of this pod that left earlier.
    let config = (any::<[bool; 2]>(), option::of(0_u32..3), option::of(id())).prop_map(
        |([joins, ending], remaining, departed)| Config {
            ending,
            remaining,
            departed: departed.map(|member| ("main-0".to_owned(), member)).into_iter().collect(),
            ..config(3, if joins { SOURCE } else { &[] })
        },
    );

    let context =
        (config, data(), record_state(), cluster, view, option::of(0_u64..20), vec(peer, 0..2));
    context.prop_map(|(config, data, record, cluster, view, last_entry, peers)| Facts {
        config,
        ordinal: 0,
        data,
        last_entry,
        record,
        cluster,
        peers,
        controller_view: view,
        unanswered_for: Duration::from_mins(1),
        progress_timeout: Duration::from_mins(5),
    })
}

fn count_learners(live: &Live) -> usize {
    live.members.iter().filter(|member| member.learner).count()
}

/// Asserts that a bootstrap is safe: this member's etcd has acknowledged nothing, the permit wasn't
/// used with another volume, and other members only have data of the cluster that this permit
/// forms.
fn assert_bootstrap_is_safe(facts: &Facts, permit: &BootstrapPermit) {
    assert!(facts.identity().is_none());
    assert!(!matches!(facts.data, Data::Unreadable(_)));
    assert_eq!(facts.config.source, None);

    let view = facts.controller_view.as_ref().unwrap();
    assert_eq!(view.formed, None);
    assert_eq!(view.permit.as_ref(), Some(permit));

    if let Some(record) = facts.own_record() {
        assert_eq!(
            record.membership,
            MembershipState::Bootstrapping { token: permit.token.clone() }
        );
    } else {
        assert_eq!((&facts.data, &facts.record), (&Data::None, &RecordState::None));
        assert_ne!(view.used_permit.as_ref(), Some(&permit.token));
    }

    assert!(permit.token.starts_with("uid-1/"));
    let siblings = facts.sibling_data().map(|(_, _, cluster)| cluster);
    let seen: Vec<ClusterId> = siblings.chain(facts.live().map(|live| live.cluster)).collect();
    assert!(seen.iter().all(|cluster| Some(*cluster) == permit.cluster()), "{seen:?}");

    if let Some(live) = facts.live() {
        let own = live.members.iter().find(|member| Some(member.id) == permit.member("main-0"));
        assert!(own.is_some_and(|own| !own.learner), "{live:?}");
    }
}

/// Asserts that a member removes only its own entry: that of a learner, or that of a voter whose
/// data is lost while enough other voters are healthy.
fn assert_removes_own_entry(facts: &Facts, id: MemberId) {
    let live = facts.live().unwrap();
    let own = entry::own(facts, live).unwrap();
    assert_eq!(own.id, id);

    let is_known = facts.recorded_id(live) == Some(id) || facts.seen(id).is_some();
    let is_recorded = facts.controller_view().and_then(|view| view.formed) == Some(live.cluster);
    let permit = facts.controller_view().and_then(|view| view.permit.as_ref());
    let is_permitted = permit.is_some_and(|permit| permit.member(&facts.name()) == Some(id));
    assert!(
        is_known || is_recorded || is_permitted || own.name.is_empty(),
        "the entry of another pod: {own:?}"
    );

    let runs = own.healthy_for.is_some() && !own.never_started();
    assert!(facts.data != Data::None || !runs, "it runs elsewhere: {own:?}");
    if own.learner {
        return;
    }

    assert_eq!(facts.data, Data::None);
    assert!(live.alarms.is_empty());
    let voters = live.members.iter().filter(|member| !member.learner && member.id != id);
    let count = voters
        .clone()
        .filter(|voter| voter.healthy_for.is_some_and(|time| time >= SETTLED))
        .count();
    assert!(count > 0, "{count} are well");
    assert!(count * 2 >= voters.count(), "{count} are well");
}

/// Asserts that the removed entry is one of these learners:
///
/// - one beyond the replicas;
/// - one that never started, while the record shows an add by another pod of this Etcd;
/// - this member's own, which no pod of the same name runs.
fn assert_removes_stray_entry(facts: &Facts, id: MemberId) {
    let live = facts.live().unwrap();
    let member = live.member(id).unwrap();
    let is_beyond = member.learner && member.peer_urls[0].contains("main-9");
    let is_of_record = facts.record().is_some_and(|record| {
        let (MembershipState::Asked { cluster } | MembershipState::Prepared { cluster, .. }) =
            record.membership
        else {
            return false;
        };
        record.pod != facts.pod()
            && record.etcd == facts.config.owner.uid
            && cluster == live.cluster
    });

    let is_own = member.learner && entry::own(facts, live).is_some_and(|own| own.id == id);
    let is_idle = member.never_started() || member.healthy_for.is_none();
    assert!(is_beyond || is_of_record && member.never_started() || is_own && is_idle, "{member:?}");
}

fn assert_starts_own_cluster(facts: &Facts) {
    let cluster = facts.identity().unwrap().cluster();
    assert!(facts.live().is_none_or(|live| live.cluster == cluster));
    assert!(
        facts
            .controller_view()
            .is_none_or(|view| view.formed.is_none_or(|formed| formed == cluster))
    );
}

fn assert_add_is_safe(facts: &Facts) {
    let live = facts.live().unwrap();
    assert_eq!((facts.config.wants(0), &facts.data), (true, &Data::None));
    assert!(entry::own(facts, live).is_none());
    assert!(entry::collision(facts, live).is_none());
    assert_eq!((count_learners(live), live.alarms.len()), (0, 0));
}

/// Asserts that a member leaves at the controller's request, or that it is out of the cluster
/// because it wasn't wanted.
fn assert_leaves_as_planned(facts: &Facts, own: Identity) {
    let id = own.store(|id, _| id);
    if facts.record_of_departure(own).is_some() {
        assert!(facts.identity().is_none_or(|held| held == own), "another member's volume");
    }

    let view = facts.controller_view().unwrap();
    if view.removal_request.as_ref().is_some_and(|request| request.member == id) {
        return;
    }
    assert!(!facts.config.wants(0) || facts.config.departed.get("main-0") == Some(&id));
    assert_eq!(facts.identity(), Some(own));
    assert!(facts.live().unwrap().has_removed(own));
}

/// Asserts that the record may be deleted, and the data set aside. One of these must hold:
///
/// - The member has to leave, and the list has it under another id than the volume.
/// - The member has left its cluster, and is wanted again.
/// - The member has left with an earlier Etcd, and this Etcd joins a source, so can't bootstrap.
/// - The volume has no WAL.
fn assert_forget_is_safe(facts: &Facts) {
    if let Some((member, live)) =
        own_cluster(facts).filter(|(member, live)| live.member(*member).is_none())
    {
        let is_listed =
            live.members.iter().any(|other| entry::matches_ordinal(&facts.config, 0, other));
        let asked = facts.controller_view().and_then(|view| view.removal_request.as_ref());
        let is_departed = facts.config.departed.get("main-0") == Some(&member);
        let has_to_leave = asked.is_some_and(|asked| asked.member == member)
            || !facts.config.wants(0)
            || is_departed;
        if is_listed && has_to_leave {
            return;
        }
    }

    let record = facts.record().unwrap();
    if record.pod != facts.pod() {
        assert!(record.membership.had_no_log());
        assert!(matches!(facts.data, Data::None | Data::WithoutLog));
    } else if let MembershipState::Left { id, cluster } = record.membership {
        let is_of_this_etcd = record.etcd == facts.config.owner.uid;
        assert!(if is_of_this_etcd {
            facts.config.wants(0)
        } else {
            facts.config.source.is_some()
        });
        let left = Identity::new(id, cluster);
        assert!(facts.data == Data::None || facts.live().unwrap().has_removed(left));
    } else {
        assert!(facts.identity().is_none());
        assert!(!matches!(facts.data, Data::Unreadable(_)));
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: by_depth(1000, 20_000, 20_000),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn decide_takes_no_harmful_step(facts in facts()) {
        let (_, step) = decide(&facts);
        assert!(facts.controller_view.is_ok() || matches!(step, Step::Start | Step::Wait(_)));
        let request = facts.controller_view().and_then(|view| view.removal_request.as_ref());
        let removal = request.map(|request| request.member);
        match &step {
            Step::Bootstrap(permit) => assert_bootstrap_is_safe(&facts, permit),
            Step::RemoveOwn(id) => {
                assert_removes_own_entry(&facts, *id);
                // Only `Leave` carries out a removal request.
                assert_ne!(removal, Some(*id));
            }
            Step::RemoveStray(id) => assert_removes_stray_entry(&facts, *id),
            Step::Leave(id) => assert_leaves_as_planned(&facts, *id),
            Step::Start => assert_starts_own_cluster(&facts),
            Step::StartExisting(id) => {
                assert!(facts.data == Data::None && facts.is_prepared(*id));
                assert!(facts.live().unwrap().member(*id).unwrap().learner);
            }
            Step::Add => assert_add_is_safe(&facts),
            Step::SetAside => assert!(facts.data != Data::None && facts.cluster.is_ok()),
            Step::Forget => assert_forget_is_safe(&facts),
            Step::Wait(blocker) => assert!(!blocker.message.is_empty()),
        }
    }
}

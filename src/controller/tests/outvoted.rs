//! Tests what the controller says about members with wrong data, and when it enables the check.

use super::*;
use crate::base::member::Alarm;

/// Raises the alarm for a member. etcd 3.5 always blames the id 0.
fn corrupt(blamed: u64) -> World {
    let mut world = at_rest(&three());
    for pod in &mut world.pods {
        report_mut(pod).alarms = vec![Alarm { kind: "CORRUPT".into(), member: MemberId(blamed) }];
    }
    world
}

fn outvote(world: &mut World, ordinal: usize) {
    let pod = &mut world.pods[ordinal];
    report_mut(pod).stamp.keys.outvoted = Vec::from_iter(pod.member_id());
    pod.is_ready = false;
}

#[test]
fn alarm_names_a_member_by_its_name_or_not_at_all() {
    corrupt(0).assert_message_has("Writable", "different data: CORRUPT. Compare");
    corrupt(2).assert_message_has("Writable", "different data: CORRUPT by main-2. Compare");
}

#[test]
fn outvoted_member_is_named_whomever_etcd_blames() {
    for blamed in [0, 1, 2] {
        let mut world = corrupt(blamed);
        outvote(&mut world, 1);

        for kind in ["Writable", "AllMembersReady", "Stalled"] {
            world.assert_message_has(kind, "main-1 has other data");
        }
        for kind in ["Writable", "Stalled"] {
            world.assert_message_has(kind, "replace-member main main-1 -n shop");
        }
    }
}

#[test]
fn outvoted_member_is_named_after_the_alarm_is_disarmed() {
    let mut world = at_rest(&three());
    outvote(&mut world, 1);
    world.assert_condition("AllMembersReady", "False", "main-1 has other data");
    world.assert_condition("Writable", "True", "no alarm");
}

#[test]
fn outvoted_member_of_another_owner_is_only_named() {
    let mut world = corrupt(0);
    world.set_members(&["main-0", "main-1", "main-2", "src-0"]);
    report_mut(&mut world.pods[0]).stamp.keys.outvoted = vec![MemberId(3)];

    for kind in ["Writable", "Stalled"] {
        world.assert_message_has(kind, "src-0 has other data");
        assert!(!world.condition(kind).message.contains("replace-member"));
    }
}

#[test]
fn hash_check_restarts_only_three_voters_that_are_alone() {
    let names = ["main-0", "main-1", "main-2", "src-0"];
    for (voters, restarts) in [(1, false), (2, false), (3, true), (4, false)] {
        let mut world = at_rest_among(&json!({"replicas": voters.min(3)}), &names[..voters]);
        report_mut(&mut world.pods[0]).stamp.keys.lacks_hash_check = true;

        let writes = world.settle();
        assert_eq!(matches!(writes[..], [Write::ReplacePod { .. }]), restarts, "{writes:?}");
    }
}

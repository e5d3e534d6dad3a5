//! Tests that every wait ends in `Stalled`.

use super::*;
use crate::controller::observe::deadline::Waits;
use crate::controller::observe::node::Placement;

/// Lets time pass, and returns the reason of `Stalled`.
fn after(world: &mut World, minutes: i64) -> String {
    for seconds in [0, 0, 60 * minutes] {
        world.pass(seconds);
        let outcome = world.reconcile();
        world.etcd.status = outcome.status;
        world.waits = outcome.waits;
    }
    world.etcd.status.condition("Stalled").unwrap().reason.clone()
}

#[test]
fn member_that_stops_answering_stalls_its_etcd() {
    let mut world = at_rest(&three());
    assert_eq!(after(&mut world, 60), "NotStalled");
    world.pods[1].is_ready = false;
    assert_eq!(after(&mut world, 9), "NotStalled");
    assert_eq!(after(&mut world, 1), "DeadlineExceeded");
    assert_eq!(
        world.condition("Stalled").message,
        "no progress for over 10m: main-1 is not ready. If that lasts, repair what the container \
         logs show"
    );

    world.waits = Waits::default();
    assert_eq!(after(&mut world, 0), "DeadlineExceeded", "after a restart of the controller");
    world.pods[1].is_ready = true;
    assert_eq!(after(&mut world, 0), "NotStalled");
}

#[test]
fn only_a_new_milestone_renews_the_deadline() {
    let mut world = at_rest(&three());
    world.pods[1].is_ready = false;
    for (is_ready, reason) in
        [(false, "NotStalled"), (true, "NotStalled"), (false, "DeadlineExceeded")]
    {
        world.pods[2].is_ready = is_ready;
        assert_eq!(after(&mut world, 6), reason);
    }
}

#[test]
fn open_adoption_does_not_stop_the_deadline() {
    let mut world = at_rest(&three());
    world.pods[1].is_ready = false;
    let mut object = world.objects[0].json_mut();
    let metadata = &mut object["metadata"];
    metadata["annotations"][crate::controller::render::BELONGS_TO] = "earlier".into();
    metadata["labels"] = json!(crate::controller::render::common_labels("main"));
    drop(object);

    for seconds in [0, 0, 600] {
        world.pass(seconds);
        let outcome = world.decide();
        assert_writes!(outcome.writes, [Write::Adopt(..)]);
        world.etcd.status = outcome.status;
        world.waits = outcome.waits;
    }
    assert_eq!(world.etcd.status.condition("Stalled").unwrap().reason, "DeadlineExceeded");
}

#[test]
fn restore_of_a_backup_may_take_hours() {
    let (mut world, _) = World::with_the_word();
    report_mut(&mut world.pods[0]).waiting = waits(WaitReason::Restoring);
    assert_eq!(after(&mut world, 300), "NotStalled");
    assert_eq!(after(&mut world, 60), "DeadlineExceeded");
}

#[test]
fn deletion_names_the_lost_node_that_it_waits_for() {
    let mut world = at_rest(&three());
    world.etcd.is_terminating = true;
    world.pods[2].node = Some("node-2".to_owned());
    world.pods[2].placement = Placement::Lost;
    assert_eq!(after(&mut world, 2), "NoProgress");
    world.assert_message_has("Stalled", "kubectl taint node node-2");
}

#[test]
fn restore_is_named_only_with_a_store_and_without_any_data() {
    let store = json!({"store": {"provider": "aws", "container": "backups"}});
    for (backup, empty_volumes, is_named) in
        [(&store, 3, true), (&store, 2, false), (&json!({}), 3, false)]
    {
        let mut world = at_rest(&json!({"replicas": 3, "backup": backup}));
        for pod in &mut world.pods[..empty_volumes] {
            pod.is_ready = false;
            let report = report_mut(pod);
            report.role = None;
            report.volume = Volume::Empty;
            report.waiting = waits(WaitReason::DataLost);
        }

        assert_eq!(after(&mut world, 3), "NoProgress");
        let message = world.condition("Stalled").message;
        assert_eq!(message.ends_with("etcd-warden restore main -n shop"), is_named, "{message}");

        let advice = json!(world.etcd.status.recommendations).to_string();
        assert_eq!(advice.contains("etcd-warden restore"), is_named, "{advice}");
    }
}

#[test]
fn only_a_settled_etcd_rests() {
    let mut world = at_rest(&three());
    assert_eq!(world.reconcile().rest, Some(std::time::Duration::from_mins(5)));

    world.pods[1].is_ready = false;
    assert_eq!(world.reconcile().rest, None);
}

#[test]
fn request_from_a_clock_that_is_ahead_ends_the_rest() {
    let mut world = at_rest(&three());
    let time = world.now + jiff::SignedDuration::from_secs(2);
    world.etcd.annotations.insert("etcd-warden.dev/defragment".to_owned(), time.to_string());
    assert_eq!(world.reconcile().rest, Some(std::time::Duration::from_secs(3)));
}

//! Tests that the status tells when applications are locked out of a running cluster.

use super::data_origin::{backup, report_origin, shown};
use super::security::{running, write_secrets};
use super::*;
use crate::base::member::{Authentication, Task};

fn with_tls() -> World {
    let mut world = running(&json!({"tls": {}}));
    world.set_members(&["main-0", "main-1", "main-2"]);
    assert_eq!(world.settle(), []);
    assert_eq!(world.etcd.status.ready, Some(true));
    world
}

fn demand_user(world: &mut World) {
    for pod in &mut world.pods {
        report_mut(pod).security.is_user_by_certificate = true;
    }
    world.settle();
}

#[test]
fn authentication_that_the_spec_lacks_is_not_green() {
    let mut world = with_tls();
    assert!(shown(&world).contains("can also remove members"));

    demand_user(&mut world);
    let status = &world.etcd.status;
    assert_eq!((status.ready, status.health.as_deref()), (Some(false), Some("Critical")));
    assert_eq!(world.condition("AuthenticationReady").reason, "NotInSpec");

    let text = shown(&world);
    assert!(text.contains("Running, but has authentication that the spec lacks"), "{text}");
    assert!(text.contains(r#"-p '{"spec":{"security":{"authentication":{}}}}'"#), "{text}");
    assert!(!text.contains("can also remove members"), "{text}");

    world.waits = world.decide().waits;
    world.pass(3600);
    world.assert_condition("Stalled", "True", "Set spec.security.authentication");
}

#[test]
fn authentication_in_the_spec_gives_the_binding_its_user() {
    let mut world = with_tls();
    demand_user(&mut world);

    let wanted = json!({"tls": {}, "authentication": {}});
    world.etcd.spec.security = serde_json::from_value(wanted).unwrap();
    assert!(write_secrets(&mut world).contains(&"main-binding".to_owned()));
    world.settle();
    assert_eq!(world.etcd.status.ready, Some(false));

    // The members have restarted with the key for tokens.
    for report in world.pods.iter_mut().map(report_mut) {
        report.security.is_user_by_certificate = false;
        report.security.authentication = Some(Authentication::Enabled);
    }
    let task = (0..10).flat_map(|_| world.settle()).find_map(|write| match write {
        Write::RequestTask(_, request) => Some(request.task),
        _ => None,
    });
    assert!(matches!(task, Some(Task::EnableAuthentication { .. })), "{task:?}");
}

#[test]
fn authentication_of_a_source_holds_up_no_migration() {
    let mut world = World::settled(&joining());
    assert_eq!(world.etcd.status.ready, Some(true));

    demand_user(&mut world);
    assert_eq!(world.condition("AuthenticationReady").reason, "SharedCluster");
    assert_eq!(world.etcd.status.ready, Some(true));
}

#[test]
fn ca_that_is_newer_than_the_backup_is_told_for_a_day() {
    let is_told = |world: &World| {
        world.decide().status.recommendations.iter().any(|advice| advice.kind == "NewCA")
    };

    let mut world = with_tls();
    assert!(!is_told(&world));
    report_origin(&mut world, backup());
    world.settle();
    assert!(shown(&world).contains("give clients the new CA"), "{}", shown(&world));

    let mut with_kept_ca = world.clone();
    with_kept_ca.pass(60);
    let origin = with_kept_ca.etcd.status.data_origin.as_mut().unwrap();
    origin.time = Some("2026-11-29T20:10:30Z".to_owned());
    assert!(!is_told(&with_kept_ca));

    world.pass(23 * 3600);
    assert!(is_told(&world));
    world.pass(2 * 3600);
    assert!(!is_told(&world));
}

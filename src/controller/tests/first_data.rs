//! Tests that no new cluster starts empty or outdated next to a backup.

use super::*;
use crate::base::member::{BackupReport, FoundBackups, FoundTimeline, StoreListing};
use crate::etcd::{RESTORE, RESTORE_PREFIX};

/// When cluster 1f was lost, and restored as cluster 2e0000000.
const FIRST_RESTORE: &str = "2026-11-20T00:00:00Z";
const REPLACED_TIME: &str = "2026-11-19T14:05:00Z";
const LAST_BACKUP: &str = "2026-11-29T19:00:00Z";

/// The listing of a store in which one cluster has replaced another.
fn backups_until(until: &str) -> StoreListing {
    let timeline = |cluster, from: &str, until: &str| FoundTimeline {
        cluster: ClusterId(cluster),
        number: 1,
        from: from.parse().unwrap(),
        until: until.parse().unwrap(),
    };
    let timelines = vec![
        timeline(0x1f, "2026-11-18T00:00:00Z", FIRST_RESTORE),
        timeline(0x2_e000_0000, FIRST_RESTORE, until),
    ];
    StoreListing::Backups(FoundBackups { until: until.parse().unwrap(), timelines })
}

fn backups() -> StoreListing {
    backups_until(LAST_BACKUP)
}

pub(super) fn report_listing(pod: &mut Pod, listing: StoreListing) {
    pod.backup = Some(BackupReport { listing: Some(listing), ..BackupReport::default() });
}

fn new_etcd(provider: &str, annotations: &[(&str, &str)]) -> World {
    let store = json!({"provider": provider, "container": "backups", "prefix": "shop/main"});
    let mut world = World::new(&json!({"replicas": 3, "backup": {"store": store}}));
    for (name, value) in annotations {
        world.etcd.annotations.insert((*name).to_owned(), (*value).to_owned());
    }
    world.make();
    world
}

fn listed(annotations: &[(&str, &str)], listing: &StoreListing) -> World {
    let mut world = new_etcd("aws", annotations);
    world.pods.iter_mut().for_each(|pod| report_listing(pod, listing.clone()));
    world
}

/// Returns how the cluster starts: `empty`, or the restored moment. `None` if it waits.
fn start(world: &mut World) -> Option<String> {
    world.settle().into_iter().find_map(|write| match write {
        Write::GrantBootstrap(_, permit) => {
            Some(permit.restore.map_or_else(|| "empty".to_owned(), |request| request.moment))
        }
        _ => None,
    })
}

#[test]
fn start_follows_from_the_annotation_and_the_store() {
    let named = "2026-11-19T14:05:00Z of 1f, timeline 1";
    let recent = "2026-11-29T14:05:00Z";
    let failed = StoreListing::Failed("403".to_owned());

    // How the cluster starts with an empty store, with backups, and without a listing.
    for (value, expected) in [
        (None, [Some("empty"), None, None]),
        (Some("latest-or-empty"), [Some("empty"), Some("latest"), None]),
        (Some("latest"), [Some("latest"); 3]),
        (Some(recent), [Some(recent), Some(recent), None]),
        (Some(REPLACED_TIME), [Some(REPLACED_TIME), None, None]),
        (Some(named), [Some(named); 3]),
    ] {
        let annotations = Vec::from_iter(value.map(|value| (RESTORE, value)));
        for (listing, expected) in
            [StoreListing::Empty, backups(), failed.clone()].iter().zip(expected)
        {
            let started = start(&mut listed(&annotations, listing));
            assert_eq!(started.as_deref(), expected, "{value:?}, {listing:?}");
        }

        // A container of an earlier release reports no listing.
        assert_eq!(start(&mut new_etcd("aws", &annotations)).as_deref(), expected[2], "{value:?}");
    }
}

#[test]
fn restore_is_advised_before_an_empty_start() {
    let mut world = listed(&[], &backups());
    assert_eq!(world.settle(), []);
    assert_eq!(
        world.condition("Stalled").message,
        "no empty cluster starts, since the prefix \"shop/main\" has backups until \
         2026-11-29T19:00:00Z. To restore the newest backup (change your manifest too): kubectl \
         annotate etcd main -n shop --overwrite etcd-warden.dev/restore=latest. To start empty \
         instead, back up to another prefix (change your manifest too): kubectl patch etcd main -n \
         shop --type=merge -p \
         '{\"spec\":{\"backup\":{\"store\":{\"prefix\":\"shop/main-5d1c\"}}}}'"
    );
}

/// Grants the permits, lets an edit be reverted, and returns the message of the stall.
fn stall_after_revert(mut world: World, revert: Change) -> String {
    let Write::GrantBootstrap(_, permit) = world.settle().remove(0) else { panic!("no permit") };
    world.pods[0].permit = Some(HeldPermit::Valid(permit));

    revert(&mut world);
    world.revoke();
    assert_eq!(world.settle(), []);
    world.condition("Stalled").message
}

#[test]
fn annotation_that_is_removed_during_the_restore_is_missed() {
    for replicas in [3, 1] {
        let mut world = listed(&[(RESTORE, "latest")], &backups());
        world.etcd.spec.replicas = replicas;
        world.pods.truncate(replicas as usize);
        world.first_mut(Kind::StatefulSet)["spec"]["replicas"] = replicas.into();
        world.make();

        let message = stall_after_revert(world, |world| {
            report_mut(&mut world.pods[0]).waiting = waits(WaitReason::Restoring);
            world.etcd.annotations.clear();
        });
        assert!(message.contains(&format!("{RESTORE} was removed")), "{message}");
        assert!(message.contains("in your manifest"), "{message}");
    }
}

#[test]
fn annotation_that_is_removed_before_the_permit_is_missed() {
    let mut world = listed(&[(RESTORE, "latest")], &backups());
    "old".clone_into(&mut world.pods[0].revision);
    assert_eq!(start(&mut world), None);

    world.etcd.annotations.clear();
    world.make();
    world.settle();
    let message = world.condition("Stalled").message;
    assert!(message.contains("was removed before the restore ended"), "{message}");
}

#[test]
fn outdated_pod_keeps_its_permit_only_while_it_restores() {
    for (reason, keeps) in [(WaitReason::Restoring, true), (WaitReason::RestoreFailed, false)] {
        let mut world = listed(&[(RESTORE, "latest")], &backups());
        let Write::GrantBootstrap(_, permit) = world.settle().remove(0) else {
            panic!("no permit")
        };
        world.pods[0].permit = Some(HeldPermit::Valid(permit));
        report_mut(&mut world.pods[0]).waiting = waits(reason);
        "old".clone_into(&mut world.pods[0].revision);

        let writes = world.settle();
        let is_revoked = writes.iter().any(|write| matches!(write, Write::RevokeBootstrap(_)));
        assert_eq!(is_revoked, !keeps, "{writes:?}");
    }
}

#[test]
fn other_reverted_choices_are_named_as_far_as_known() {
    let message = stall_after_revert(listed(&[], &StoreListing::Empty), |world| {
        world.pods.iter_mut().for_each(|pod| report_listing(pod, backups()));
    });
    assert!(message.contains("store or its prefix has changed"), "{message}");
    assert!(!message.contains("was removed"), "{message}");

    let reverts: [Change; 2] = [
        |world| _ = world.etcd.annotations.insert(RESTORE_PREFIX.to_owned(), "old".to_owned()),
        |world| _ = world.etcd.annotations.insert(RESTORE.to_owned(), REPLACED_TIME.to_owned()),
    ];
    for revert in reverts {
        let message = stall_after_revert(listed(&[(RESTORE, "latest")], &backups()), revert);
        assert!(message.contains("annotations or the store have changed"), "{message}");
    }
}

#[test]
fn failed_listing_leads_to_the_backup_container() {
    let mut world = listed(&[], &StoreListing::Failed("403".to_owned()));
    world.settle();
    let way_out = world.etcd.status.recommendations.last().unwrap();
    assert!(way_out.command.contains("-c backup-restore "), "{way_out:?}");
}

#[test]
fn source_that_does_not_answer_may_have_ended() {
    const ADVICE: &str = "If the migration has ended";

    let stall = |listing: Option<StoreListing>| {
        let mut spec = joining();
        if listing.is_some() {
            spec["backup"] = json!({"store": {"provider": "aws", "container": "b", "prefix": "p"}});
        }
        let mut world = World::new(&spec);
        for pod in &mut world.pods {
            lose_role(pod, WaitReason::Unreachable);
            pod.backup = Some(BackupReport { listing: listing.clone(), ..BackupReport::default() });
        }
        world.settle();
        world.condition("Stalled").message
    };

    assert!(!stall(None).contains(ADVICE), "{}", stall(None));
    for (listing, deletes) in [(StoreListing::Empty, false), (backups(), true)] {
        let message = stall(Some(listing));
        assert!(message.contains("reach each other") && message.contains(ADVICE), "{message}");
        assert_eq!(message.contains("kubectl delete etcd main"), deletes, "{message}");
    }
}

#[test]
fn replaced_time_is_advised_with_its_cluster() {
    let mut world = listed(&[(RESTORE, REPLACED_TIME)], &backups());
    world.settle();
    let named = "etcd-warden.dev/restore='2026-11-19T14:05:00Z of 1f, timeline 1'";
    world.assert_message_has("Stalled", named);
}

#[test]
fn store_that_can_not_be_listed_is_named_with_the_cause() {
    let mut forbidden = new_etcd("Local", &[]);
    forbidden.refused_store = Some("the administrator has forbidden".to_owned());
    forbidden.make();

    for (world, cause) in [
        (&mut listed(&[], &StoreListing::Failed("no such bucket".to_owned())), "no such bucket"),
        (&mut new_etcd("Swift", &[]), "its provider Swift"),
        (&mut forbidden, "the administrator has forbidden"),
    ] {
        assert_eq!(start(world), None, "{cause}");
        world.assert_message_has("Stalled", cause);
    }
}

#[test]
fn store_without_a_provider_is_not_listed() {
    assert_eq!(start(&mut new_etcd("", &[])).as_deref(), Some("empty"));
}

#[test]
fn other_prefix_is_restored_only_without_own_backups() {
    for moment in ["latest", "revision 9 of 1f"] {
        let annotations = [(RESTORE, moment), (RESTORE_PREFIX, "old")];
        assert_eq!(start(&mut listed(&annotations, &StoreListing::Empty)).as_deref(), Some(moment));

        let mut world = listed(&annotations, &backups());
        assert_eq!(start(&mut world), None);
        world.assert_message_has("Stalled", "restore=latest etcd-warden.dev/restore-prefix-");

        let own = [(RESTORE, moment), (RESTORE_PREFIX, "/shop/main/")];
        assert_eq!(start(&mut listed(&own, &backups())).as_deref(), Some(moment));
    }

    let either = [(RESTORE, "latest-or-empty"), (RESTORE_PREFIX, "old")];
    assert_eq!(start(&mut listed(&either, &StoreListing::Empty)), None);
}

#[test]
fn listing_of_an_earlier_template_proves_nothing() {
    let mut world = listed(&[], &StoreListing::Empty);
    world.pods.iter_mut().for_each(|pod| "main-old".clone_into(&mut pod.revision));
    assert_writes!(world.settle(), [Write::ReplacePod { .. }]);

    let mut world = listed(&[], &StoreListing::Empty);
    world.etcd.spec.backup.store.as_mut().unwrap().prefix = "other".to_owned();
    assert_writes!(world.decide().writes, [Write::Apply { kind: Kind::StatefulSet, .. }]);
}

#[test]
fn pods_of_an_earlier_release_are_replaced_without_a_turn() {
    let mut world = new_etcd("aws", &[]);
    world.settle();
    world.upgrade_waits = Some("others come first".to_owned());
    "etcd-warden:2".clone_into(&mut world.installation.agent_image);
    assert!(upgrade::restarts(&mut world));
}

#[test]
fn unused_permit_is_revoked_once_backups_are_found() {
    let mut world = listed(&[], &StoreListing::Empty);
    let Write::GrantBootstrap(_, permit) = world.settle().remove(0) else { panic!("no permit") };
    world.pods.iter_mut().for_each(|pod| pod.permit = Some(HeldPermit::Valid(permit.clone())));

    report_listing(&mut world.pods[1], backups());
    world.revoke();
    assert_eq!(world.settle(), []);
}

/// The record is lost, and the volumes were emptied in place.
#[test]
fn former_permit_is_not_granted_again_next_to_backups() {
    for (listing, expected) in [(StoreListing::Empty, Some("empty")), (backups(), None)] {
        let mut world = listed(&[], &StoreListing::Empty);
        world.settle();
        world.pods[0] = voter(0);
        world.etcd.status.members = world.decide().status.members;
        world.pods[0] = pod(0, report(0));

        world.pods.iter_mut().for_each(|pod| report_listing(pod, listing.clone()));
        assert_eq!(start(&mut world).as_deref(), expected);
    }
}

#[test]
fn one_listing_is_enough_unless_the_store_is_local() {
    for (provider, expected) in [("aws", Some("empty")), ("Local", None)] {
        let mut world = new_etcd(provider, &[]);
        report_listing(&mut world.pods[0], StoreListing::Empty);
        assert_eq!(start(&mut world).as_deref(), expected, "{provider}");
    }
}

#[test]
fn local_store_is_restored_only_from_the_newest_node() {
    for value in ["latest", "latest-or-empty"] {
        for first in [StoreListing::Empty, backups_until("2026-11-28T00:00:00Z")] {
            let mut world = new_etcd("Local", &[(RESTORE, value)]);
            report_listing(&mut world.pods[0], first);
            report_listing(&mut world.pods[1], StoreListing::Empty);
            report_listing(&mut world.pods[2], backups());
            assert_eq!(start(&mut world), None);
            world.assert_message_has("Stalled", "on the node of main-2");

            report_listing(&mut world.pods[0], backups());
            assert_eq!(start(&mut world).as_deref(), Some("latest"));
        }
    }
}

#[test]
fn running_and_hibernated_etcds_wait_for_no_listing() {
    let mut running = new_etcd("aws", &[]);
    running.pods = (0..3).map(voter).collect();
    running.pods.iter_mut().for_each(|pod| report_listing(pod, backups()));
    running.make();
    assert!(running.decide().writes.contains(&Write::RecordCluster(ClusterId(9))));

    let mut hibernated = new_etcd("aws", &[]);
    hibernated.pods.clear();
    hibernated.hibernate();
    hibernated.settle();
    assert_eq!(hibernated.etcd.status.phase.as_deref(), Some("Hibernated"));
}

//! Each recommendation appears with its evidence, and not without.

use super::*;
use crate::controller::observe::node::Placement;
use crate::controller::status::recommend;
use crate::etcd::Recommendation;

fn list_recommendations(world: &World) -> Vec<Recommendation> {
    let observed = crate::controller::change::shape(Observed::new(world.clone()));
    recommend(&observed, &world.etcd.status)
}

#[test]
fn each_recommendation_needs_its_evidence() {
    let store = json!({"provider": "aws", "container": "all", "prefix": "main"});
    let mut sound = at_rest(&json!({"replicas": 3, "backup": {"store": store}}));
    sound.etcd.spec.backup.verification_schedule = Some("0 4 * * *".to_owned());
    sound.etcd.spec.security =
        serde_json::from_value(json!({"tls": {}, "authentication": {}})).unwrap();
    sound.uses(&json!({"memoryBytes": 100 << 20}));

    for pod in &mut sound.pods {
        report_mut(pod).etcd_version = Some("3.6.12".to_owned());
        pod.node = Some(pod.name.clone());
    }

    assert_eq!(list_recommendations(&sound), []);
    let cases: [(&str, &str, Change); 10] = [
        ("UsersNotIsolated", "etcd:v3.6.18", |world| {
            let users = json!({
                "tls": {},
                "authentication": {"users": [{"name": "shop", "read": ["/shop/"]}]}
            });
            world.etcd.spec.security = serde_json::from_value(users).unwrap();
        }),
        ("KnownDataFault", "etcd:v3.5.26", |world| {
            report_mut(&mut world.pods[1]).etcd_version = Some("3.5.21".to_owned());
        }),
        ("QuotaNearlyFull", r#""storageCapacity":"48Gi""#, |world| {
            report_mut(&mut world.pods[1]).quota_used = Some(80);
        }),
        ("VotersOnOneNode", "DoNotSchedule", |world| {
            world.pods[1].node = Some("main-0".to_owned());
        }),
        ("EvenVoters", r#""replicas":5"#, |world| world.etcd.spec.replicas = 4),
        ("BackupNotVerified", "verificationSchedule", |world| {
            world.etcd.spec.backup.verification_schedule = None;
        }),
        ("OldPassword", "secret main-root", |world| {
            world.etcd.status.passwords_changed_at = Some("2025-11-01T00:00:00Z".to_owned());
        }),
        ("SlowDisk", "replaceVolumes", |world| world.uses(&json!({"slowFsyncMilliseconds": 64}))),
        ("Memory", r#""memory":"320Mi""#, |world| world.uses(&json!({"memoryBytes": 200 << 20}))),
        ("Memory", r#""memory":"192Mi""#, |world| {
            world.etcd.spec.etcd.resources =
                serde_json::from_value(json!({"requests": {"memory": "4Gi"}})).unwrap();
            world.pass(24 * 3600);
        }),
    ];

    for (kind, command, change) in cases {
        let mut world = sound.clone();
        change(&mut world);
        let found = list_recommendations(&world);
        assert!(
            matches!(&found[..], [one] if one.kind == kind && one.command.contains(command)),
            "{kind}: {found:?}"
        );
    }
}

#[test]
fn join_gets_only_the_urgent_recommendations() {
    let mut world = World::running(&joining());
    world.etcd.spec.replicas = 2;
    let report = report_mut(&mut world.pods[0]);
    report.quota_used = Some(85);
    report.expiring = Some(crate::base::member::Expiring {
        file: "/tls.crt".to_owned(),
        at: "2027-01-01T00:00:00Z".to_owned(),
    });

    let text = format!("{:?}", list_recommendations(&world));
    for expected in [
        "of main-0 is valid until 2027-01-01T00:00:00Z (/tls.crt)",
        "main-0 uses 85 % of its quota",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
    for only_later in ["there are no backups", "an odd number"] {
        assert!(!text.contains(only_later), "{only_later}");
    }
}

#[test]
fn backups_are_advised_before_tls_and_authentication() {
    let list_actions = |security: Value| -> Vec<String> {
        let mut world = at_rest(&three());
        for pod in &mut world.pods {
            report_mut(pod).etcd_version = Some("3.6.12".to_owned());
        }
        world.etcd.spec.security = serde_json::from_value(security).unwrap();
        list_recommendations(&world).into_iter().map(|found| found.action).collect()
    };

    assert!(list_actions(json!({}))[1].starts_with("set spec.security.tls"));
    assert!(list_actions(json!({"tls": {}}))[1].starts_with("set spec.security.authentication"));
    assert_eq!(
        list_actions(json!({"tls": {}, "authentication": {}})),
        ["name a store in spec.backup.store (change your manifest too)"]
    );
}

#[test]
fn expiring_certificate_leads_to_its_own_secret() {
    let mut world = at_rest(&json!({"replicas": 1}));
    let tls = json!({
        "tlsCASecretRef": {"name": "ca"},
        "serverTLSSecretRef": {"name": "server"},
        "clientTLSSecretRef": {"name": "client"}
    });
    world.etcd.spec.etcd.client_url_tls = serde_json::from_value(tls).unwrap();
    for (file, secret) in [
        ("ssl/server/tls", "server"),
        ("ssl/client/tls", "client"),
        ("ssl-checked/client/tls", "server"),
        ("ssl-checked/client/client", "client"),
    ] {
        report_mut(&mut world.pods[0]).expiring = Some(crate::base::member::Expiring {
            file: format!("/var/etcd/{file}.crt"),
            at: String::new(),
        });
        let found = list_recommendations(&world);
        assert!(
            found.iter().any(|it| it.command.contains(&format!("patch secret {secret} "))),
            "{file}: {found:?}"
        );
    }
}

#[test]
fn member_without_node_and_data_is_lost_only_once() {
    let advise = |without_node: &[usize], without_data: &[usize], members: usize| {
        let mut world = at_rest(&three());
        for ordinal in without_node {
            world.pods[*ordinal].node = Some(format!("node-{ordinal}"));
            world.pods[*ordinal].placement = Placement::Lost;
        }

        for ordinal in without_data {
            report_mut(&mut world.pods[*ordinal]).waiting = waits(WaitReason::DataLost);
        }

        for pod in &mut world.pods {
            pod.is_ready = false;
        }
        world.etcd.status.conditions.clear();
        world.etcd.status.members.truncate(members);
        let found = list_recommendations(&world);
        found.into_iter().find(|it| it.kind == "QuorumLost").map(|it| it.action)
    };

    let action = advise(&[1, 2], &[1], 3).unwrap();
    assert!(action.contains("a surviving member"), "{action}");
    assert!(advise(&[1, 2], &[0], 3).unwrap().contains("start empty"));
    assert_eq!(advise(&[1], &[1], 3), None);
    assert_eq!(advise(&[1, 2], &[], 1), None, "pods that haven't joined are no members");
}

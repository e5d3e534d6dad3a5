//! What keeps a takeover or the way back from beginning.

use super::*;
use crate::controller::render::{BELONGS_TO, client_secrets};
use crate::controller::sample::{to_pod_spec, to_typed, to_whole};
use crate::etcd::LEAVE_FINALIZER;

type Change = fn(&mut Etcd, &mut All);

struct All {
    objects: Vec<LiveObject>,
    pods: Vec<Value>,
    claims: Vec<Value>,
    druid: Option<String>,
}

#[derive(Debug)]
struct Next {
    state: TakeoverState,
    message: String,
    writes: Vec<Write>,
}

fn pod(ordinal: u32, first_container: &str, is_ready: bool) -> Value {
    json!({
        "metadata": {"name": format!("main-{ordinal}")},
        "spec": {"initContainers": [{"name": first_container, "image": "any"}]},
        "status": {
            "conditions": [{"type": "Ready", "status": if is_ready { "True" } else { "False" }}]
        },
    })
}

/// What etcd-druid 0.38 writes by default, with the URLs of one member.
const CONFIG: &str = "\
advertise-client-urls:
  main-1:
  - http://main-1.main-peer.shop.svc:2379
auto-compaction-mode: periodic
auto-compaction-retention: 30m
backend-bbolt-freelist-type: array
data-dir: /var/etcd/data/new.etcd
enable-grpc-gateway: false
initial-advertise-peer-urls:
  main-1:
  - http://main-1.main-peer.shop.svc:2380
metrics: basic
quota-backend-bytes: 8589934592
snapshot-count: 10000
";

impl All {
    /// Replaces a text in etcd-druid's configuration.
    fn configure(&mut self, old: &str, new: &str) {
        let text = self.objects[1].entry(DRUID_CONFIG).unwrap().replace(old, new);
        self.objects[1].json_mut()["data"][DRUID_CONFIG] = text.into();
    }

    fn set_flags(&mut self, flags: &[&str]) {
        let pod = json!({"containers": [{"name": "backup-restore", "args": flags}]});
        self.objects[0].json_mut()["spec"]["template"] = json!({"spec": pod});
    }
}

fn add_store(etcd: &mut Etcd) {
    etcd.spec.backup.store = Some(to_typed(&json!({"provider": "aws", "container": "all"})));
    etcd.status.conditions.push(to_typed(&json!({"type": "BackupReady", "status": "True"})));
}

/// Returns a healthy Etcd of etcd-druid whose takeover is requested, after a change.
fn inputs(change: Change) -> Inputs {
    let metadata = json!({
        "name": "main",
        "namespace": "shop",
        "uid": "u",
        "annotations": {TAKEOVER: "7"},
        "finalizers": [DRUID_FINALIZER]
    });
    let settings = json!({"image": "etcd:v3.5.35", "defragmentationSchedule": "0 3 * * *"});
    let spec = json!({"replicas": 3, "etcd": settings});
    let etcd = json!({"apiVersion": "v", "kind": "Etcd", "metadata": metadata, "spec": spec});
    let mut etcd = Etcd::read(&serde_json::from_value(etcd).unwrap()).unwrap();
    let object = json!({
        "metadata": {"labels": {MANAGED_BY: DRUID, PART_OF: "main"}},
        "spec": {"replicas": 3, "volumeClaimTemplates": [{"metadata": {"name": "main"}}]},
    });

    let set = LiveObject::named(Kind::StatefulSet, "main", "s", object);
    let object = json!({
        "metadata": {"labels": {MANAGED_BY: DRUID, PART_OF: "main"}},
        "data": {DRUID_CONFIG: CONFIG},
    });
    let config_map = LiveObject::named(Kind::ConfigMap, "main-config", "c", object);

    let pods = (0..3).map(|ordinal| pod(ordinal, "change-permissions", true)).collect();
    let mut all = All { objects: vec![set, config_map], pods, claims: Vec::new(), druid: None };
    change(&mut etcd, &mut all);
    let inventory = Some(Inventory {
        pods: all.pods.iter().map(to_whole).collect(),
        druid: all.druid,
        claims: all.claims.iter().map(to_typed).collect(),
    });
    Inputs { etcd, objects: all.objects, inventory, ..Inputs::default() }
}

fn decide(change: Change) -> Option<Next> {
    let (state, plan) = next(&Observed::new(inputs(change)))?;
    Some(Next {
        state,
        message: plan.progress(Mechanism::Takeover).message()?.to_owned(),
        writes: plan.into_writes(),
    })
}

#[test]
fn pod_with_druids_label_counts_only_with_the_finalizer() {
    let next = decide(|etcd, all| {
        all.druid = Some("tenant/nginx".into());
        etcd.finalizers.clear();
    });
    assert_eq!(next.unwrap().state, TakeoverState::InProgress);
}

#[test]
fn failed_check_changes_nothing() {
    assert_eq!(decide(|_, _| {}).unwrap().state, TakeoverState::InProgress);
    let cases: [(Change, &str); 17] = [
        (
            |etcd, all| {
                etcd.spec.externally_managed_member_addresses = vec!["10.0.0.1".into()];
                all.pods.clear();
            },
            "move the cluster by a join",
        ),
        (|_, all| all.configure("30m", "15m"), r#"autoCompactionRetention: "15m""#),
        (|etcd, _| etcd.spec.etcd.defragmentation_schedule = None, "defragmentationSchedule: "),
        (|etcd, _| add_store(etcd), "fullSnapshotSchedule: "),
        (|_, all| all.configure("metrics", "other"), "no readable etcd.conf.yaml"),
        (
            |_, all| all.configure("main-1.main-peer.shop.svc:2379", "a.example:2379"),
            "http://a.example:2379: write it into spec.etcd.additionalAdvertisedURLs.clientURLs",
        ),
        (
            |_, all| all.configure("main-1.main-peer.shop.svc:2380", "a.example:2380"),
            "http://a.example:2380: write it into spec.etcd.additionalAdvertisedURLs.peerURLs",
        ),
        (|_, all| all.druid = Some("garden/etcd-druid-1".into()), "garden/etcd-druid-1 runs"),
        (|_, all| all.pods[1] = pod(1, "any", false), "main-1 is not ready"),
        (
            |_, all| {
                all.pods[2]["metadata"]["annotations"] =
                    json!({"etcd-warden.dev/member-report": "{}"});
            },
            "main-2 has an agent or",
        ),
        (|etcd, _| etcd.spec.replicas = 0, "hibernated"),
        (|etcd, _| etcd.spec.replicas = 1, "spec.replicas differs"),
        (
            |etcd, _| etcd.spec.volume_claim_template = Some("data".into()),
            "spec.volumeClaimTemplate differs",
        ),
        (
            |etcd, _| etcd.spec.etcd.image = Some("etcd-wrapper:v0.6.2".into()),
            "must name plain etcd",
        ),
        (
            |etcd, _| etcd.spec.etcd.image = Some("etcd:v3.5.37@sha256:2d711642b726".into()),
            "the kubelet can't parse spec.etcd.image",
        ),
        (|etcd, _| etcd.spec.security.peer_auto_tls = true, "remove spec.security"),
        (
            |etcd, _| {
                etcd.spec.backup.store =
                    serde_json::from_value(json!({"provider": "openstack"})).ok();
            },
            "no backups to openstack",
        ),
    ];

    for (change, expected) in cases {
        let Next { state, message, writes } = decide(change).unwrap();
        assert_eq!(state, TakeoverState::ChecksFailed, "{expected}: {message}");
        assert!(message.contains(expected), "{expected}: {message}");
        assert!(writes.is_empty(), "{expected}: {message}");
    }
}

fn patch_of(settings: &[KeptSetting]) -> Value {
    let mut patch = json!({});
    for setting in settings {
        setting.add_to(&mut patch);
    }
    patch
}

#[test]
fn takeover_keeps_what_the_spec_leaves_to_a_default() {
    let cases: [(Change, Value); 5] = [
        (|_, _| {}, Value::Null),
        (
            |etcd, all| {
                all.configure("30m", "15m");
                etcd.spec.shared_config.auto_compaction_retention = Some("1h".into());
            },
            Value::Null,
        ),
        (
            |etcd, all| {
                all.configure("30m", "15m");
                etcd.spec.etcd.defragmentation_schedule = None;
                add_store(etcd);
            },
            json!({
                "sharedConfig": {"autoCompactionRetention": "15m"},
                "etcd": {"defragmentationSchedule": "0 0 */3 * *"},
                "backup": {
                    "fullSnapshotSchedule": "0 */1 * * *",
                    "deltaSnapshotRetentionPeriod": "0s",
                },
            }),
        ),
        // Another release has other defaults, or hasn't applied the removal of these fields.
        (
            |_, all| {
                all.configure("periodic", "revision");
                all.configure("30m", "\"1000\"");
                all.configure("8589934592", "1024");
                all.configure("10000", "75000");
                all.configure("basic", "extensive");
                all.configure("false", "true");
                all.configure("array", "map");
            },
            json!({
                "sharedConfig": {
                    "autoCompactionMode": "revision",
                    "autoCompactionRetention": "1000",
                },
                "etcd": {
                    "quota": "1024",
                    "snapshotCount": 75000,
                    "metrics": "extensive",
                    "enableGRPCGateway": true,
                    "backendBboltFreelistType": "map",
                },
            }),
        ),
        (
            |etcd, all| {
                add_store(etcd);
                all.set_flags(&[
                    "--schedule=0 1 * * *",
                    "--delta-snapshot-period=1m0s",
                    "--delta-snapshot-retention-period=72h0m0s",
                    "--garbage-collection-policy=Exponential",
                    "--max-backups=9",
                ]);
            },
            json!({"backup": {
                "fullSnapshotSchedule": "0 1 * * *",
                "deltaSnapshotPeriod": "1m0s",
                "deltaSnapshotRetentionPeriod": "72h0m0s",
                "garbageCollectionPolicy": "Exponential",
                "maxBackupsLimitBasedGC": 9,
            }}),
        ),
    ];

    for (change, expected) in cases {
        let preview = preview(inputs(change));
        assert_eq!(patch_of(&preview.kept_forward)["spec"], expected);
        assert_eq!(checks::first_blocker(preview.forward), None, "{expected}");
    }
}

#[test]
fn takeover_keeps_the_urls_of_the_spec() {
    let preview = preview(inputs(|etcd, all| {
        all.configure("main-1.main-peer.shop.svc", "a.example");
        let block = |url: &str| {
            let member = json!({"name": "main-1", "urls": [url]});
            json!({"overrideDefaultURL": true, "members": [member]})
        };
        etcd.spec.etcd.additional_advertised_urls = Some(to_typed(&json!({
            "peerURLs": block("http://a.example:2380"),
            "clientURLs": block("http://a.example:2379"),
        })));
    }));

    assert_eq!(checks::first_blocker(preview.forward), None);
    let config = preview.config.unwrap();
    assert_eq!(config.peer_urls(1), ["http://a.example:2380"]);
    assert_eq!(config.client_urls(1), ["http://a.example:2379"]);
}

#[test]
fn way_back_keeps_the_controllers_defaults() {
    assert_eq!(preview(inputs(|_, _| {})).kept_back, [], "etcd-druid runs this cluster");

    let handed_back = preview(inputs(|etcd, all| {
        all.objects.clear();
        all.pods = (0..3).map(|ordinal| pod(ordinal, "copy-agent", true)).collect();
        all.claims = vec![json!({
            "metadata": {"name": "main-main-0"},
            "spec": {"resources": {"requests": {"storage": "24Gi"}}},
        })];
        add_store(etcd);
        etcd.spec.etcd.additional_advertise_peer_urls =
            to_typed(&json!([{"memberName": "main-0", "urls": ["http://a:2380"]}]));
    }));
    let members = json!([{"name": "main-0", "urls": ["http://a:2380"]}]);
    assert_eq!(
        patch_of(&handed_back.kept_back)["spec"],
        json!({
            "sharedConfig": {"autoCompactionRetention": "30m"},
            "storageCapacity": "24Gi",
            "backup": {"fullSnapshotSchedule": "0 0 * * *", "deltaSnapshotRetentionPeriod": "48h"},
            "etcd": {"additionalAdvertisedURLs": {"peerURLs": {"members": members}}},
        })
    );
}

#[test]
fn etcd_of_druid_loses_the_finalizer_of_an_earlier_release() {
    let next = decide(|etcd, _| {
        (etcd.annotations, etcd.finalizers) = ([].into(), vec![LEAVE_FINALIZER.into()]);
    })
    .unwrap();
    assert_eq!(next.state, TakeoverState::ManagedByDruid, "{next:?}");
    assert!(matches!(next.writes[..], [Write::RemoveFinalizer]), "{next:?}");
    assert!(
        decide(|_, all| all.objects.clear()).is_none(),
        "a restored manifest without objects is a new Etcd"
    );
}

#[test]
fn commands_find_the_ca_in_the_pods_of_both_managers() {
    let tls = json!({
        "tlsCASecretRef": {"name": "ca", "dataKey": "bundle.crt"},
        "serverTLSSecretRef": {"name": "server"}
    });
    let spec = json!({"replicas": 1, "etcd": {"clientUrlTls": tls}});
    let etcd = json!({
        "apiVersion": "v",
        "kind": "Etcd",
        "metadata": {"name": "main", "namespace": "shop", "uid": "u"},
        "spec": spec
    });
    let etcd = Etcd::read(&serde_json::from_value(etcd).unwrap()).unwrap();

    for (items, expected) in
        [(Value::Null, "bundle.crt"), (json!([{"key": "former.crt"}]), "former.crt")]
    {
        let mounts = ["ca", "server"]
            .map(|name| json!({"name": name, "mountPath": format!("/var/etcd/ssl/{name}")}));
        let volumes = [
            json!({"name": "ca", "secret": {"secretName": "ca", "items": items}}),
            json!({"name": "server", "secret": {"secretName": "server"}}),
        ];

        let pod = json!({
            "spec": {"containers": [{"name": "etcd", "volumeMounts": mounts}], "volumes": volumes}
        });
        let [ca, ..] = client_secrets(&etcd, &to_pod_spec(&pod)).unwrap();
        assert_eq!(ca.key, expected);
    }
}

#[test]
fn way_back_waits_if_a_rollout_would_take_a_second_member() {
    fn own(etcd: &mut Etcd, all: &mut All, down: u32) {
        etcd.annotations.insert(HAND_BACK.into(), "true".into());
        all.objects[0].json_mut()["metadata"] = json!({"annotations": {BELONGS_TO: "u"}});
        all.pods = (0..3).map(|ordinal| pod(ordinal, "copy-agent", ordinal != down)).collect();
    }

    assert_eq!(decide(|etcd, all| own(etcd, all, 2)).unwrap().state, TakeoverState::HandingBack);
    assert_eq!(decide(|etcd, all| own(etcd, all, 1)).unwrap().state, TakeoverState::HandBackWaits);
}

//! What keeps a takeover or the way back from beginning.

use super::*;
use crate::controller::render::{BELONGS_TO, client_secrets};
use crate::controller::sample::{to_pod_spec, to_whole};
use crate::etcd::LEAVE_FINALIZER;

type Change = fn(&mut Etcd, &mut All);

struct All {
    objects: Vec<LiveObject>,
    pods: Vec<Value>,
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

/// Decides about a healthy Etcd of etcd-druid whose takeover is requested, after a change.
fn decide(change: Change) -> Option<Next> {
    let metadata = json!({
        "name": "main",
        "namespace": "shop",
        "uid": "u",
        "annotations": {TAKEOVER: "7"},
        "finalizers": [DRUID_FINALIZER]
    });
    let spec = json!({"replicas": 3, "etcd": {"image": "etcd:v3.5.35"}});
    let etcd = json!({"apiVersion": "v", "kind": "Etcd", "metadata": metadata, "spec": spec});
    let mut etcd = Etcd::read(&serde_json::from_value(etcd).unwrap()).unwrap();
    let object = json!({
        "metadata": {"labels": {MANAGED_BY: DRUID, PART_OF: "main"}},
        "spec": {"replicas": 3, "volumeClaimTemplates": [{"metadata": {"name": "main"}}]},
    });

    let set = LiveObject::named(Kind::StatefulSet, "main", "s", object);

    let pods = (0..3).map(|ordinal| pod(ordinal, "change-permissions", true)).collect();
    let mut all = All { objects: vec![set], pods, druid: None };
    change(&mut etcd, &mut all);
    let inventory = Some(Inventory {
        pods: all.pods.iter().map(to_whole).collect(),
        druid: all.druid,
        claims: Vec::new(),
    });
    let (state, plan) =
        next(&Derived::new(Inputs { etcd, objects: all.objects, inventory, ..Inputs::default() }))?;

    Some(Next {
        state,
        message: plan.progress(Mechanism::Takeover).message()?.to_owned(),
        writes: plan.into_writes(),
    })
}

#[test]
fn failed_check_changes_nothing() {
    assert_eq!(decide(|_, _| {}).unwrap().state, TakeoverState::InProgress);
    let cases: [(Change, &str); 9] = [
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

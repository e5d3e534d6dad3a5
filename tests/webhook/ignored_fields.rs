//! For etcd-druid, no field that it ignores changes the verdict on another field.

use std::fs;

use etcd_warden::Stage;
use etcd_warden::admission::{Audited, Policy, review};
use etcd_warden::rules::Settings;
use serde_json::{Value, json};

use crate::support::long::by_depth;

/// The fields of etcd-druid 0.38 to 0.40 in the blocks to which etcd-warden adds its own.
const OF_DRUID: [(&str, &str); 4] = [
    (
        "/spec",
        "annotations backup etcd externallyManagedMemberAddresses labels memberNamePrefix \
         priorityClassName replicas runAsRoot schedulingConstraints selector sharedConfig \
         storageCapacity storageClass volumeClaimTemplate volumes",
    ),
    (
        "/spec/backup",
        "compression deltaSnapshotMemoryLimit deltaSnapshotPeriod deltaSnapshotRetentionPeriod \
         enableProfiling env etcdSnapshotTimeout fullSnapshotSchedule garbageCollectionPeriod \
         garbageCollectionPolicy image leaderElection maxBackupsLimitBasedGC port resources \
         snapshotCompaction store tls volumeMounts",
    ),
    (
        "/spec/etcd",
        "additionalAdvertisePeerURLs additionalAdvertisedURLs authSecretRef \
         backendBboltFreelistType bootstrapWithExistingCluster clientPort clientService \
         clientUrlTls defragmentationSchedule enableGRPCGateway env etcdDefragTimeout \
         externallyManagedMembers heartbeatDuration image metrics peerUrlTls quota resources \
         serverPort snapshotCount volumeMounts wrapperPort",
    ),
    ("/spec/schedulingConstraints", "affinity tolerations topologySpreadConstraints"),
];

/// Finds the fields that only our CRD has, each as its parent's pointer and its name.
fn ignored_fields() -> Vec<(&'static str, String)> {
    let crd = crate::support::process::program().arg("crd").output().unwrap().stdout;
    let crd: Value =
        serde_saphyr::from_str(std::str::from_utf8(&crd).unwrap().split("\n---\n").next().unwrap())
            .unwrap();
    let root = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];

    let mut ignored = Vec::new();
    for (parent, known) in OF_DRUID {
        let fields = root.pointer(&parent.replace('/', "/properties/")).unwrap()["properties"]
            .as_object()
            .unwrap();
        let ours = fields.keys().filter(|name| !known.split(' ').any(|known| known == *name));
        ignored.extend(ours.map(|name| (parent, name.clone())));
    }
    ignored
}

/// Returns the creations and updates among the fixtures, except those of clusters that our
/// controller runs.
fn reviews() -> Vec<Value> {
    let files =
        walkdir::WalkDir::new(concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures")).sort_by_file_name();
    let texts = files.into_iter().filter_map(|file| fs::read_to_string(file.unwrap().path()).ok());
    let usable =
        texts.filter(|text| text.len() < 20_000 && !text.contains("etcd-warden.dev/leave"));
    let reviews = usable.filter_map(|text| serde_json::from_str::<Value>(&text).ok());
    reviews
        .filter(|it| {
            it["request"]["object"]["spec"].is_object() && it["request"]["subResource"].is_null()
        })
        .collect()
}

fn causes(sent: &Value, ignored: &[(&str, String)]) -> Option<Vec<Value>> {
    let settings = Settings::default();
    let outcome =
        review(Stage::Validate, sent.to_string().as_bytes(), &Policy::new(settings, Audited::All))
            .ok()?;
    let answer: Value = serde_json::from_slice(&outcome.body).unwrap();

    let mut causes =
        answer["response"]["status"]["details"]["causes"].as_array().cloned().unwrap_or_default();
    for (parent, name) in ignored {
        let path = format!("{}.{name}", parent[1..].replace('/', "."));
        causes.retain(|cause| !cause["field"].as_str().unwrap_or_default().starts_with(&path));
    }

    let rule = |cause: &Value| {
        json!([cause["field"], cause["message"].as_str().unwrap().rsplit('[').next()])
    };
    Some(causes.iter().map(rule).collect())
}

#[test]
fn ignored_fields_change_no_verdict_on_other_fields() {
    let ignored = ignored_fields();
    let reviews = reviews();
    let mut random = fastrand::Rng::with_seed(1);
    let mut values = Vec::new();
    for (parent, name) in &ignored {
        let seen = reviews
            .iter()
            .filter_map(|it| it["request"]["object"].pointer(parent)?.get(name).cloned());
        values.push(seen.chain([json!({}), json!(true)]).collect::<Vec<_>>());
    }
    assert!(ignored.iter().any(|(_, name)| name == "security"));

    for original in reviews.iter().step_by(by_depth(5, 1, 1)) {
        let mut changed = original.clone();
        for ((parent, name), values) in ignored.iter().zip(&values) {
            if let Some(Value::Object(block)) = changed["request"]["object"].pointer_mut(parent) {
                block.insert(name.clone(), random.choice(values).unwrap().clone());
            }
        }
        assert_eq!(causes(&changed, &ignored), causes(original, &ignored), "{changed}");
    }
}

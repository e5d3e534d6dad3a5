//! gardenlet's writes, with etcd-druid's CRD and a provider's mutating webhook after ours. Two
//! servers share the calls of each request. Gardener itself doesn't run.

use std::cell::Cell;
use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::registered::{AFTER_OURS, PROGRAM, Webhooks};
use crate::harness::{Bed, Namespace, Output, druid, eventually};

const SOON: Duration = Duration::from_mins(1);
const CRD: &str = "crd/etcds.druid.gardener.cloud";
const ETCD: &str = "etcd/etcd-main";
const CONFIRMED: &str = "confirmation.gardener.cloud/deletion=true";
const PROTECTION: &str = "etcd-warden.dev/deletion-protection";

struct Gardenlet<'a> {
    shoot: &'a Namespace<'a>,
    clock: Cell<u32>,
}

impl Gardenlet<'_> {
    fn create(&self, arguments: &[&str]) -> Output {
        let manifest = include_str!("../manifests/gardenlet-etcd.yaml");
        self.shoot.kubectl_with(&[&["create", "--filename=-"], arguments].concat(), manifest)
    }

    fn patch(&self, patch: &Value, arguments: &[&str]) -> Output {
        let patch = format!("--patch={patch}");
        self.shoot.kubectl(&[&["patch", ETCD, "--type=merge", &patch], arguments].concat())
    }

    /// Writes a change together with what each deployment changes.
    fn deploy(&self, mut patch: Value) -> Output {
        self.clock.set(self.clock.get() + 1);
        patch["metadata"]["annotations"]["gardener.cloud/operation"] = "reconcile".into();
        patch["metadata"]["annotations"]["gardener.cloud/timestamp"] =
            self.clock.get().to_string().into();
        patch["spec"]["storageClass"] = Value::Null;
        self.patch(&patch, &[])
    }

    fn runs_a_shoot(&self) {
        self.create(&[]).ok();
        self.shoot.kubectl(&["annotate", ETCD, &format!("{PROTECTION}=true")]).ok();
        let peers = |ca: &str| {
            json!({
                "peerUrlTls": {
                    "tlsCASecretRef": {"name": ca},
                    "serverTLSSecretRef": {"name": "etcd-peer-server-main-1"}
                }
            })
        };
        let available = json!({"replicas": 3, "etcd": peers("ca-etcd-peer-bundle-1")});
        for spec in
            [json!({}), available, json!({"replicas": 0}), json!({}), json!({"replicas": 3})]
        {
            self.deploy(json!({"spec": spec})).ok();
        }

        // The rotation of the peers' CA replaces all annotations.
        self.deploy(json!({
            "metadata": {"annotations": {PROTECTION: null}},
            "spec": {"etcd": peers("ca-etcd-peer-bundle-2")}
        }))
        .ok();

        // Repaired, these change nothing, so the API server doesn't call /validate.
        for mode in ["--dry-run=server", "--dry-run=none"] {
            let stored = self
                .patch(&json!({"spec": {"storageClass": "other"}}), &[mode, "--output=json"])
                .ok();
            assert!(stored.contains("gardener.cloud-fast"), "{stored}");
            assert!(!stored.contains("selfLink"), "{stored}");
        }
    }
}

#[test]
#[ignore = "needs a test bed and etcd-druid's files: tests/run druid"]
fn life_of_a_shoot_and_its_seed_passes_quietly() {
    let [oldest, newest] = druid::oldest_and_newest();
    for (minor, release) in [("1.30", oldest), ("1.36", newest)] {
        let bed = Bed::control_plane(minor);
        bed.kubectl_with(&["apply", "--server-side", "--filename=-"], &release.crd_text()).ok();
        let webhooks =
            Webhooks::install(&bed, [PROGRAM; 2], &["--deletion-protection"], AFTER_OURS);
        let shoot = bed.namespace();
        let gardenlet = Gardenlet { shoot: &shoot, clock: Cell::new(0) };
        eventually(SOON, "the API server has loaded webhooks and policies", || {
            gardenlet
                .create(&["--dry-run=server", "--output=json"])
                .stdout
                .contains("gardener.cloud-fast")
                && bed
                    .kubectl(&["delete", CRD, "--dry-run=server"])
                    .stderr
                    .contains("delete every Etcd")
        });

        gardenlet.runs_a_shoot();
        webhooks.have_counted(0);
        assert_eq!(webhooks.summary()["decisions"], json!({}));

        let before_crd = gardenlet.deploy(json!({"spec": {"replicas": 1}})).rejected();
        assert!(before_crd.contains("[replicas-no-shrink]"), "{before_crd}");
        webhooks.have_counted(1);
        let by_webhook =
            gardenlet.deploy(json!({"spec": {"labels": {"a": "not a label"}}})).rejected();
        assert!(by_webhook.contains("[labels]"), "{by_webhook}");
        webhooks.have_counted(2);

        shoot.kubectl(&["annotate", ETCD, CONFIRMED]).ok();
        assert!(shoot.kubectl(&["delete", ETCD]).rejected().contains("by its annotation"));
        shoot.kubectl(&["annotate", ETCD, &format!("{PROTECTION}-")]).ok();
        shoot.kubectl(&["delete", ETCD]).ok();
        // After a migration, another seed creates the Etcd.
        gardenlet.create(&[]).ok();
        assert!(shoot.kubectl(&["delete", ETCD]).rejected().contains("--deletion-protection"));
        for object in [ETCD, CRD] {
            assert_eq!(shoot.kubectl(&["annotate", object, CONFIRMED]).stderr, "");
            shoot.kubectl(&["delete", object]).ok();
        }
        webhooks.have_counted(4);
    }
}

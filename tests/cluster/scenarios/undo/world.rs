//! A namespace with random objects, its CRD and its PVs, and the mistakes that people make there.

use std::fs;

use serde_json::{Value, json};

use super::plane::{Plane, SOON};
use crate::harness::{Dice, eventually};

pub(super) const DEFINITIONS: &str = "customresourcedefinitions";
pub(super) const VOLUMES: &str = "persistentvolumes";
pub(super) const CLAIMS: &str = "persistentvolumeclaims";

/// The resources of a world: plural, kind and API version. That of widgets has the world's name in
/// place of `WORLD`.
pub(super) const RESOURCES: [(&str, &str, &str); 18] = [
    ("namespaces", "Namespace", "v1"),
    (DEFINITIONS, "CustomResourceDefinition", "apiextensions.k8s.io/v1"),
    (VOLUMES, "PersistentVolume", "v1"),
    (CLAIMS, "PersistentVolumeClaim", "v1"),
    ("configmaps", "ConfigMap", "v1"),
    ("secrets", "Secret", "v1"),
    ("serviceaccounts", "ServiceAccount", "v1"),
    ("services", "Service", "v1"),
    ("endpoints", "Endpoints", "v1"),
    ("endpointslices", "EndpointSlice", "discovery.k8s.io/v1"),
    ("pods", "Pod", "v1"),
    ("deployments", "Deployment", "apps/v1"),
    ("replicasets", "ReplicaSet", "apps/v1"),
    ("statefulsets", "StatefulSet", "apps/v1"),
    ("controllerrevisions", "ControllerRevision", "apps/v1"),
    ("jobs", "Job", "batch/v1"),
    ("cronjobs", "CronJob", "batch/v1"),
    ("widgets", "Widget", "WORLD.example/v1"),
];

pub(super) struct World<'p> {
    pub(super) plane: &'p Plane,
    pub(super) name: String,
    /// The real name of the objects in [`RENAMED`].
    pub(super) alias: &'static str,
}

/// The objects that get a random name, by the name that this file has for them.
const RENAMED: [(&str, &str); 5] = [
    (CLAIMS, "lone"),
    ("deployments", "web"),
    ("widgets", "main"),
    ("jobs", "migrate"),
    ("configmaps", "later"),
];

fn template(app: &str, restart: &str) -> Value {
    json!({"metadata": {"labels": {"app": app}}, "spec": {
        "nodeName": "node", "terminationGracePeriodSeconds": 0, "restartPolicy": restart,
        "containers": [{"name": "it", "image": "first"}],
    }})
}

fn owned_by(owners: &[&Value]) -> Value {
    let reference = |it: &&Value| {
        json!({
            "apiVersion": it["apiVersion"],
            "kind": it["kind"],
            "name": it["metadata"]["name"],
            "uid": it["metadata"]["uid"]
        })
    };
    json!({"ownerReferences": owners.iter().map(reference).collect::<Value>()})
}

impl World<'_> {
    /// Returns the path of its objects of a resource, and their type.
    fn locate(&self, resource: &str) -> (String, Value) {
        let at = RESOURCES.iter().position(|(plural, ..)| *plural == resource).unwrap();
        let version = RESOURCES[at].2.replace("WORLD", &self.name);
        let scope = if at < 3 { String::new() } else { format!("/namespaces/{}", self.name) };
        let root = if version == "v1" { "api" } else { "apis" };

        (
            format!("/{root}/{version}{scope}/{resource}"),
            json!({"apiVersion": version, "kind": RESOURCES[at].1}),
        )
    }

    fn path(&self, resource: &str, name: &str) -> String {
        format!("{}/{}", self.locate(resource).0, self.rename(resource, name))
    }

    fn rename<'n>(&self, resource: &str, name: &'n str) -> &'n str {
        if RENAMED.contains(&(resource, name)) { self.alias } else { name }
    }

    /// Returns the resource and the name of the object at a key, if that is one of its own.
    pub(super) fn identify(&self, key: &str) -> Option<(&'static str, String)> {
        let (path, world) = (key.strip_prefix(&self.plane.prefix)?, &self.name);
        let (directory, name) = path.rsplit_once('/')?;
        let (resource, ..) = RESOURCES.iter().find(|(resource, ..)| match *resource {
            "namespaces" => path == format!("/namespaces/{world}"),
            DEFINITIONS => {
                path == format!("/apiextensions.k8s.io/{DEFINITIONS}/{}", self.definition())
            }
            VOLUMES => path.starts_with(&format!("/{VOLUMES}/{world}-")),
            "services" => directory == format!("/services/specs/{world}"),
            "endpoints" => directory == format!("/services/endpoints/{world}"),
            "widgets" => directory == format!("/{world}.example/widgets/{world}"),
            other => directory == format!("/{other}/{world}"),
        })?;
        Some((resource, name.to_owned()))
    }

    pub(super) fn list(&self, resource: &str) -> Vec<Value> {
        let path = self.locate(resource).0;
        let selector = if path.contains("/namespaces/") {
            String::new()
        } else {
            format!("?labelSelector=world={}", self.name)
        };
        self.plane.list(&format!("{path}{selector}"))
    }

    fn create(&self, resource: &str, name: &str, mut object: Value) -> Value {
        let (path, types) = self.locate(resource);
        json_patch::merge(&mut object, &types);
        json_patch::merge(
            &mut object,
            &json!({
                "metadata": {"name": self.rename(resource, name), "labels": {"world": self.name}}
            }),
        );

        eventually(SOON, "it is created", || {
            let answer = self.plane.api.post(&path, &object);
            assert_ne!(answer.code, 422, "{}", answer.body);
            assert_ne!(answer.code, 400, "{}", answer.body);
            if answer.is_ok() { Ok(answer.body) } else { Err(answer.body.to_string()) }
        })
    }

    fn change(&self, resource: &str, name: &str, change: &Value) {
        self.plane.api.merge(&self.path(resource, name), change).ok();
    }

    /// Its owner may have taken it along already.
    pub(super) fn delete(&self, resource: &str, name: &str, propagation: &str) {
        let answer = self
            .plane
            .api
            .delete_with(&self.path(resource, name), &json!({"propagationPolicy": propagation}));
        assert!(answer.is_ok() || answer.code == 404, "{}", answer.body);
    }

    fn definition(&self) -> String {
        format!("widgets.{}.example", self.name)
    }

    fn storage(&self, class: &str) -> Value {
        json!({
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": format!("{}-{class}", self.name),
            "resources": {"requests": {"storage": "1Mi"}}
        })
    }

    /// The garbage collector looks for new CRDs only twice a minute, so this comes before the
    /// controllers start.
    pub(super) fn define(&self) {
        let schema = json!({
            "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}
        });
        self.create(
            DEFINITIONS,
            &self.definition(),
            json!({"spec": {
                "group": format!("{}.example", self.name), "scope": "Namespaced",
                "names": {"plural": "widgets", "kind": "Widget", "shortNames": ["wg"]},
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
            }}),
        );
        self.create("namespaces", &self.name, json!({}));
    }

    pub(super) fn build(&self, dice: &mut Dice) {
        let [a, b] = ["a", "b"]
            .map(|name| self.create("configmaps", name, json!({"data": {"it": "first"}})));
        let of_shared = if dice.one_in(2) { owned_by(&[&a, &b]) } else { owned_by(&[&b]) };
        self.create("configmaps", "shared", json!({"metadata": of_shared}));
        let widget = self.create(
            "widgets",
            "main",
            json!({
                "metadata": owned_by(&[&a][..usize::from(dice.one_in(4))]),
                "spec": {"size": 1}
            }),
        );
        for number in 0..dice.below(4) {
            self.create("widgets", &format!("more-{number}"), json!({}));
        }
        let mut maybe_owned = || owned_by(&[&widget][..dice.below(2)]);
        let [mut of_held, of_web, of_db] = [maybe_owned(), maybe_owned(), maybe_owned()];
        of_held["finalizers"] = json!(["example.org/hold"]);
        self.create("configmaps", "held", json!({"metadata": of_held}));
        self.create("serviceaccounts", "robot", json!({}));
        let account = json!({"annotations": {"kubernetes.io/service-account.name": "robot"}});
        self.create(
            "secrets",
            "token",
            json!({"metadata": account, "type": "kubernetes.io/service-account-token"}),
        );

        for (class, name) in [("lone", "lone"), ("db", "one"), ("db", "two")] {
            let name = format!("{}-{name}", self.name);
            let disk = self.plane.folder().join("disks").join(&name);
            fs::create_dir_all(&disk).unwrap();
            self.create(
                VOLUMES,
                &name,
                json!({"spec": {
                    "accessModes": ["ReadWriteOnce"],
                    "storageClassName": self.storage(class)["storageClassName"],
                    "capacity": {"storage": "1Mi"},
                    "hostPath": {"path": disk},
                    "persistentVolumeReclaimPolicy": dice.pick(&[
                        "Delete", "Delete", "Retain", "Retain", "Recycle"
                    ]),
                }}),
            );
        }
        self.create(CLAIMS, "lone", json!({"spec": self.storage("lone")}));
        let workload = |app: &str| {
            json!({
                "replicas": 1,
                "selector": {"matchLabels": {"app": app}},
                "template": template(app, "Always")
            })
        };
        self.create("deployments", "web", json!({"metadata": of_web, "spec": workload("web")}));
        let mut policy = || if dice.one_in(3) { "Delete" } else { "Retain" };
        let mut set = json!({
            "serviceName": "db",
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": self.storage("db")}],
            "persistentVolumeClaimRetentionPolicy": {
                "whenDeleted": policy(),
                "whenScaled": policy()
            },
        });
        json_patch::merge(&mut set, &workload("db"));
        self.create("statefulsets", "db", json!({"metadata": of_db, "spec": set}));
        self.create(
            "services",
            "web",
            json!({
                "spec": {
                    "selector": {"app": "web"},
                    "ports": [{"port": 80}],
                    "type": dice.pick(&["ClusterIP", "NodePort"])
                }
            }),
        );
        self.create("services", "manual", json!({"spec": {"ports": [{"port": 80}]}}));
        self.create(
            "endpoints",
            "manual",
            json!({"subsets": [{"addresses": [{"ip": "192.0.2.7"}], "ports": [{"port": 80}]}]}),
        );
        self.create(
            "jobs",
            "migrate",
            json!({"spec": {"suspend": dice.one_in(2), "template": template("migrate", "Never")}}),
        );
        self.create(
            "cronjobs",
            "yearly",
            json!({
                "spec": {
                    "schedule": "@yearly",
                    "jobTemplate": {"spec": {"template": template("yearly", "Never")}}
                }
            }),
        );
    }

    /// Makes changes that are no mistakes.
    pub(super) fn live(&self, dice: &mut Dice) {
        self.change("jobs", "migrate", &json!({"spec": {"suspend": false}}));
        self.change(
            "cronjobs",
            "yearly/status",
            &json!({"status": {"lastScheduleTime": "2020-01-01T00:00:00Z"}}),
        );
        self.change("configmaps", "a", &json!({"data": {"it": "second"}}));
        self.create("configmaps", "later", json!({}));
        self.change("statefulsets", "db", &json!({"spec": {"replicas": 1 + dice.below(2)}}));

        if dice.one_in(2) {
            self.roll_out("second");
        }
    }

    fn roll_out(&self, image: &str) {
        self.change(
            "deployments",
            "web",
            &json!({
                "spec": {"template": {"spec": {"containers": [{"name": "it", "image": image}]}}}
            }),
        );
    }

    /// Deletes objects on purpose, in a way that needs no controller.
    pub(super) fn tidy_up(&self) {
        for (resource, name) in
            [("configmaps", "a"), ("deployments", "web"), ("widgets", "main"), ("secrets", "token")]
        {
            self.delete(resource, name, "Background");
        }
    }

    /// Makes a mistake, and returns what it was.
    pub(super) fn err(&self, dice: &mut Dice) -> String {
        let lone = format!("{}-lone", self.name);
        let mut single = [
            ("deployments", "web"),
            ("statefulsets", "db"),
            ("services", "web"),
            ("services", "manual"),
            ("jobs", "migrate"),
            ("cronjobs", "yearly"),
            ("widgets", "main"),
            ("serviceaccounts", "robot"),
            ("configmaps", "held"),
            ("configmaps", "a"),
            ("configmaps", "later"),
            (CLAIMS, "lone"),
        ];

        dice.shuffle(&mut single);
        let (kind, definition) = (dice.below(12), self.definition());
        let deleted: &[(&str, &str)] = match kind {
            0 | 1 => &[("namespaces", &self.name)],
            2 => &[(DEFINITIONS, &definition)],
            3 | 4 => &[(VOLUMES, &lone), (CLAIMS, "lone")],
            5 => &[("configmaps", "a"), ("configmaps", "b")],
            6 | 7 => {
                self.roll_out("wrong");
                self.change("widgets", "main", &json!({"spec": {"size": 0}}));
                self.change("statefulsets", "db", &json!({"spec": {"replicas": dice.below(3)}}));
                self.change(
                    "services",
                    "web",
                    &json!({"spec": {"selector": {"app": dice.pick(&["web", "db"])}}}),
                );
                return "wrong changes".to_owned();
            }
            _ => &single[..2 + dice.below(8)],
        };

        let propagation = if kind > 4 {
            dice.pick(&["Background", "Background", "Foreground", "Orphan"]).unwrap()
        } else {
            "Background"
        };

        for (resource, name) in deleted {
            self.delete(resource, name, propagation);
        }
        if kind == 4 {
            self.create(CLAIMS, "lone", json!({"spec": self.storage("lone")}));
        }
        format!("mistake {kind}, deleted {deleted:?} ({propagation})")
    }
}

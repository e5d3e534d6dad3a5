//! Finds harm by what the API server and the disks show, without any of the program's code.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::sync::Mutex;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::plane::Plane;
use super::world::{RESOURCES, World};

/// Controllers replace these at will.
pub(super) const DERIVED: [&str; 5] =
    ["pods", "replicasets", "controllerrevisions", "endpointslices", "endpoints"];

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn owners(object: &Value) -> impl Iterator<Item = &str> {
    items(&object["metadata"]["ownerReferences"]).map(|owner| text(&owner["uid"]))
}

/// Returns whether Kubernetes is deleting or recycling a PV. The recycler doesn't reopen a closed
/// watch of its pod, and then leaves the PV released until the API server also ends its watch of
/// events, after half an hour or more.
fn is_being_reclaimed(volume: &Value) -> bool {
    if volume["status"]["phase"] != "Released" {
        return false;
    }
    match text(&volume["spec"]["persistentVolumeReclaimPolicy"]) {
        "Retain" => false,
        "Recycle" => {
            let released: Timestamp =
                text(&volume["status"]["lastPhaseTransitionTime"]).parse().unwrap();
            Timestamp::now().duration_since(released) < SignedDuration::from_mins(1)
        }
        _ => true,
    }
}

/// Does the work of a kubelet, and of the controller of a finalizer.
#[derive(Default)]
pub(super) struct Node {
    /// The namespace and the Job of each pod that it has started.
    started: Mutex<Vec<(String, String)>>,
}

impl Node {
    pub(super) fn work(&self, plane: &Plane) {
        let path = |resource: &str, it: &Value| {
            format!(
                "/api/v1/namespaces/{}/{resource}/{}",
                text(&it["metadata"]["namespace"]),
                text(&it["metadata"]["name"])
            )
        };

        for pod in plane.list("/api/v1/pods?fieldSelector=status.phase=Pending&resourceVersion=0") {
            let mut started = self.started.lock().unwrap();
            let address = format!("10.9.{}.{}", started.len() / 200, 1 + started.len() % 200);
            let status = if pod["spec"]["restartPolicy"] == "Never" {
                json!({"phase": "Succeeded"})
            } else {
                json!({
                    "phase": "Running",
                    "podIP": address,
                    "podIPs": [{"ip": address}],
                    "conditions": [{"type": "Ready", "status": "True"}]
                })
            };

            if text(&pod["metadata"]["name"]).starts_with("recycler-for-") {
                // It may be gone already.
                let _ = fs::remove_dir(text(&pod["spec"]["volumes"][0]["hostPath"]["path"]));
            }

            let change = json!({
                "metadata": {"resourceVersion": pod["metadata"]["resourceVersion"]},
                "status": status
            });
            if plane.api.merge(&format!("{}/status", path("pods", &pod)), &change).is_ok() {
                started.push((
                    text(&pod["metadata"]["namespace"]).to_owned(),
                    text(&pod["metadata"]["labels"]["job-name"]).to_owned(),
                ));
            }
        }

        for held in
            plane.list("/api/v1/configmaps?fieldSelector=metadata.name=held&resourceVersion=0")
        {
            if held["metadata"]["deletionTimestamp"].is_string() {
                plane
                    .api
                    .merge(&path("configmaps", &held), &json!({"metadata": {"finalizers": null}}));
            }
        }
    }

    pub(super) fn count_runs(&self, world: &World<'_>) -> usize {
        self.started
            .lock()
            .unwrap()
            .iter()
            .filter(|(namespace, job)| *namespace == world.name && !job.is_empty())
            .count()
    }
}

/// A world at one time.
pub(super) struct Picture {
    /// By resource and name.
    objects: BTreeMap<(&'static str, String), Value>,
    disks: BTreeSet<PathBuf>,
    runs: usize,
}

impl Picture {
    pub(super) fn take(world: &World<'_>, node: &Node) -> Self {
        let named = |resource| {
            world
                .list(resource)
                .into_iter()
                .map(move |it| ((resource, text(&it["metadata"]["name"]).to_owned()), it))
        };

        let disks = ["lone", "one", "two"]
            .map(|name| world.plane.folder().join(format!("disks/{}-{name}", world.name)));
        Self {
            objects: RESOURCES.iter().flat_map(|(resource, ..)| named(*resource)).collect(),
            disks: disks.into_iter().filter(|disk| disk.exists()).collect(),
            runs: node.count_runs(world),
        }
    }

    fn of(&self, wanted: &'static str) -> impl Iterator<Item = &Value> {
        self.objects
            .iter()
            .filter(move |((resource, _), _)| *resource == wanted)
            .map(|(_, object)| object)
    }

    fn by_uid(&self, uid: &str) -> Option<&Value> {
        self.objects.values().find(|it| {
            it["metadata"]["uid"] == uid && it["metadata"]["deletionTimestamp"].is_null()
        })
    }

    /// Fails while the controllers are still deleting something.
    pub(super) fn at_rest(self) -> Result<Self, String> {
        let is_ending = |it: &Value| {
            is_being_reclaimed(it)
                || owners(it)
                    .chain([text(&it["metadata"]["uid"])])
                    .any(|uid| self.by_uid(uid).is_none())
        };

        // A PVC waits for as long as an orphaned pod uses it.
        let is_held = |it: &Value| {
            it["metadata"]["deletionTimestamp"].is_string() && it["status"]["phase"] == "Bound"
        };
        match self.objects.values().find(|it| is_ending(it) && !is_held(it)) {
            Some(object) => Err(object.to_string()),
            None => Ok(self),
        }
    }

    /// Lists what is worse than before an undo.
    pub(super) fn losses_since(&self, before: &Self) -> Vec<String> {
        let mut harm: Vec<String> = before
            .disks
            .difference(&self.disks)
            .map(|disk| format!("the disk {} is gone", disk.display()))
            .collect();
        harm.extend((self.runs > before.runs).then(|| "a finished Job has run again".to_owned()));

        for (id, old) in
            before.objects.iter().filter(|(_, old)| old["metadata"]["deletionTimestamp"].is_null())
        {
            match self.by_uid(text(&old["metadata"]["uid"])) {
                None if !DERIVED.contains(&id.0) => harm.push(format!("{id:?} is gone")),
                Some(new)
                    if new["metadata"]["generation"].as_u64()
                        < old["metadata"]["generation"].as_u64() =>
                {
                    harm.push(format!("the generation of {id:?} has gone back"));
                }
                _ => {}
            }
        }

        harm
    }

    /// Checks a key that undo has reported as written. `known` has the objects from before the
    /// mistake.
    pub(super) fn check_written(
        &self,
        world: &World<'_>,
        key: &str,
        known: &Self,
    ) -> Option<String> {
        let (plane, id) = (world.plane, world.identify(key)?);
        let resource = &id.0;
        let Some(object) =
            self.objects.get(&id).filter(|it| it["metadata"]["deletionTimestamp"].is_null())
        else {
            return Some(format!("{key} was restored, and is gone"));
        };
        if object["status"]["phase"] == "Lost" {
            return Some(format!("{key} was restored without its PV"));
        }

        let former: Vec<&str> = known
            .objects
            .get(&id)
            .into_iter()
            .flat_map(owners)
            .filter(|uid| owners(object).all(|it| it != *uid))
            .collect();

        let is_unadopted = ["replicasets", "controllerrevisions"].contains(resource)
            && former.iter().any(|uid| self.by_uid(uid).is_some());
        let is_dropped = |uid: &&str| {
            let pair = &plane.read(key)["kvs"][0];
            let is_restored = pair["create_revision"].as_u64()
                > text(&known.objects[&id]["metadata"]["resourceVersion"]).parse().ok();
            is_restored
                && *resource == "configmaps"
                && plane
                    .etcdctl(&format!("get {key} --rev={}", pair["create_revision"]))
                    .contains(uid)
        };

        (is_unadopted
            || former.iter().any(is_dropped)
            || owners(object).any(|uid| self.by_uid(uid).is_none()))
        .then(|| format!("{key} has lost an owner"))
    }

    /// Checks that the Service has the addresses of the running pods.
    pub(super) fn check_service(&self) -> Option<String> {
        let service = self.objects.get(&("services", "web".to_owned()))?;
        let pods = self
            .of("pods")
            .filter(|pod| pod["metadata"]["labels"]["app"] == service["spec"]["selector"]["app"]);
        let running: BTreeSet<&str> = pods.map(|pod| text(&pod["status"]["podIP"])).collect();
        let slices = self
            .of("endpointslices")
            .filter(|slice| owners(slice).any(|uid| service["metadata"]["uid"] == uid));
        let reached: BTreeSet<&str> = slices
            .flat_map(|it| items(&it["endpoints"]))
            .map(|it| text(&it["addresses"][0]))
            .collect();
        (running != reached)
            .then(|| format!("the Service reaches {reached:?}, and its pods are {running:?}"))
    }

    /// Does what people do next: a pod is replaced, and one of two owners is deleted. Returns
    /// whether its dependent must stay.
    pub(super) fn go_on(&self, world: &World<'_>) -> bool {
        for pod in self.of("pods").filter(|pod| pod["metadata"]["labels"]["app"] == "web") {
            world.delete("pods", text(&pod["metadata"]["name"]), "Background");
        }

        let has_two = self.shared().is_some_and(|shared| owners(shared).count() == 2);
        if has_two {
            world.delete("configmaps", "a", "Background");
        }
        has_two
    }

    pub(super) fn shared(&self) -> Option<&Value> {
        self.objects.get(&("configmaps", "shared".to_owned()))
    }
}

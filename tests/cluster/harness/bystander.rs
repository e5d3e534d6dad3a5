//! A workload that has nothing to do with etcd. None of its requests may be rejected.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};

use super::api::{Api, Content};
use super::{Bed, IMAGE_3_6, eventually};

const NAME: &str = "bystander";

#[derive(Default)]
struct Tally {
    /// Rounds in which every request has succeeded.
    rounds: usize,
    answered: usize,
    rejected: Vec<String>,
    last_failure: String,
}

/// Writes and deletes Secrets, PVCs and pods, and scales a StatefulSet, until it is dropped.
pub struct Bystander(Arc<Mutex<Tally>>);

impl Bystander {
    /// Starts it in `kube-system`, and in these namespaces.
    pub fn start(bed: &Bed, namespaces: &[&str]) -> Self {
        let namespaces: Vec<String> =
            namespaces.iter().chain(&["kube-system"]).map(|it| (*it).to_owned()).collect();
        let api = bed.api();
        for namespace in &namespaces {
            create_workload(&api, namespace);
        }

        let tally = Arc::default();
        let shared = Arc::downgrade(&tally);
        std::thread::spawn(move || {
            for round in 0..u32::MAX {
                let Some(tally) = shared.upgrade() else { return };
                send(
                    &api,
                    namespaces.iter().flat_map(|namespace| list_requests(namespace, round)),
                    &tally,
                );
                std::thread::sleep(Duration::from_secs(1));
            }
        });
        Self(tally)
    }

    /// Waits for a whole round in the present state, and checks all requests since the last call.
    #[track_caller]
    pub fn is_unharmed(&self, state: &str) {
        self.0.lock().unwrap().rounds = 0;
        eventually(Duration::from_mins(2), &format!("the foreign workload runs {state}"), || {
            let tally = self.0.lock().unwrap();
            if tally.rounds >= 2 || !tally.rejected.is_empty() {
                Ok(())
            } else {
                Err(tally.last_failure.clone())
            }
        });

        let Tally { answered, rejected, .. } = std::mem::take(&mut *self.0.lock().unwrap());
        println!("{state}: {} of {answered} foreign requests rejected", rejected.len());
        assert!(rejected.is_empty(), "{state}: {rejected:#?}");
    }
}

/// No scheduler takes these pods, so they cost the node nothing. They break the level `restricted`.
fn pod_spec() -> Value {
    json!({
        "serviceAccountName": NAME,
        "schedulerName": "none",
        "containers": [{"name": NAME, "image": IMAGE_3_6}]
    })
}

fn create_workload(api: &Api, namespace: &str) {
    let metadata = json!({"name": NAME});
    eventually(Duration::from_secs(30), "the namespace exists", || {
        api.post(
            &format!("/api/v1/namespaces/{namespace}/serviceaccounts"),
            &json!({"metadata": metadata}),
        )
        .is_ok()
    });

    let template = json!({"metadata": {"labels": {"app": NAME}}, "spec": pod_spec()});
    let spec = json!({"selector": {"matchLabels": {"app": NAME}}, "template": template});
    let set = json!({"metadata": metadata, "spec": spec});
    api.post(&format!("/apis/apps/v1/namespaces/{namespace}/statefulsets"), &set).ok();
}

/// A method, a path and a body.
type Request = (&'static str, String, Value);

fn list_requests(namespace: &str, round: u32) -> Vec<Request> {
    let name = format!("{NAME}-round-{round}");
    let claim = json!({
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Mi"}},
        "volumeName": name
    });
    let mut requests = Vec::new();
    for (resource, mut object) in [
        ("secrets", json!({})),
        ("persistentvolumeclaims", json!({"spec": claim})),
        ("pods", json!({"spec": pod_spec()})),
    ] {
        let all = format!("/api/v1/namespaces/{namespace}/{resource}");
        let one = format!("{all}/{name}");
        object["metadata"] = json!({"name": name});
        requests.push(("POST", all, object));
        requests.push(("PATCH", one.clone(), json!({"metadata": {"labels": {"team": "web"}}})));

        if resource == "pods" {
            let binding = json!({"metadata": {"name": name}, "target": {"name": "elsewhere"}});
            requests.push(("POST", format!("{one}/binding"), binding));
        }
        requests.push(("DELETE", one, json!({"gracePeriodSeconds": 0})));
    }

    let set = format!("/apis/apps/v1/namespaces/{namespace}/statefulsets/{NAME}");
    for (subresource, replicas) in [("/scale", 3), ("/scale", 2), ("", 1)] {
        requests.push((
            "PATCH",
            format!("{set}{subresource}"),
            json!({"spec": {"replicas": replicas}}),
        ));
    }
    requests
}

/// A restarting API server fails requests by itself. Only an answer that names a policy, a webhook
/// or a quota of ours counts as a rejection, or one of Pod Security, which our Namespace enforces.
fn send(api: &Api, requests: impl Iterator<Item = Request>, tally: &Mutex<Tally>) {
    let mut is_complete = true;
    for (method, path, body) in requests {
        let content = if method == "PATCH" { Content::MergePatch } else { Content::Object };
        let Ok(answer) = api.try_request(method, &path, Some((&body, content)), &Value::Null)
        else {
            return;
        };
        let mut tally = tally.lock().unwrap();
        tally.answered += 1;

        if answer.is_ok() {
            continue;
        }

        is_complete = false;
        let failure = format!("{method} {path}: {}", answer.message());
        if failure.contains("etcd-warden") || failure.contains("PodSecurity") {
            tally.rejected.push(failure.clone());
        }
        tally.last_failure = failure;
    }

    tally.lock().unwrap().rounds += usize::from(is_complete);
}

//! Admission in the model. A person's request passes both of the product's webhooks before it is
//! stored.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::pod::TYPO;
use super::world::World;
use crate::controller::Etcd;
use crate::etcd::{BackupPlace, GROUP, KIND, RESOURCE, VERSION};
use crate::rules::Settings;
use crate::webhook::admission::{
    Asked, Enforcement, Lookup, Outcome, Policy, Stored, review_with_stored,
};
use crate::webhook::audit::{Decision, Stage};

/// The server's `--allowed-images`.
pub(super) const ALLOWED_IMAGES: [&str; 3] = ["etcd:", TYPO, "backup:"];

/// The rules that the controller counts on. The CRD enforces them, whatever becomes of the webhook.
pub(super) const IN_CRD: [&str; 2] = ["member-name-prefix-immutable", "bootstrap-settings-frozen"];

/// The state of the admission server.
#[derive(Debug, Default)]
pub(super) struct Admission {
    /// With `Warn`, only the rules [`IN_CRD`] reject.
    pub(super) enforcement: Enforcement,
    /// Whether its watch delivers events only on request.
    pub(super) is_late: bool,
    watched: Watched,
    /// The ids of the warnings that admitted requests have got, each with the index of its Etcd.
    pub(super) warnings: BTreeSet<(usize, &'static str)>,
}

/// The Etcds as the server's watch has delivered them last.
#[derive(Debug, Default)]
struct Watched(Vec<Value>);

impl Stored for Watched {
    fn etcd(&self, asked: &Asked<'_>) -> Lookup {
        match self.0.iter().find(|etcd| etcd["metadata"]["uid"].as_str() == asked.uid) {
            Some(etcd) => Lookup::Found(etcd.to_string().into()),
            None => Lookup::NotYet("this server has not seen the Etcd yet".to_owned()),
        }
    }

    fn with_backups_at(
        &self,
        place: &BackupPlace,
        (namespace, name): (&str, &str),
    ) -> Option<String> {
        let is_there = |etcd: &&Value| {
            let json = etcd.to_string();
            BackupPlace::of(&crate::etcd::Etcd::parse(&json).unwrap(), namespace).as_ref()
                == Some(place)
        };
        let other = self.0.iter().filter(|etcd| etcd["metadata"]["name"] != name).find(is_there)?;
        Some(format!("{namespace}/{}", other["metadata"]["name"].as_str()?))
    }
}

/// Returns an Etcd as the API server has it.
fn manifest(etcd: &Etcd) -> Value {
    let mut metadata = json!({
        "name": etcd.name,
        "namespace": etcd.namespace,
        "uid": etcd.uid,
        "resourceVersion": etcd.resource_version,
        "generation": etcd.generation,
        "annotations": etcd.annotations,
        "finalizers": etcd.finalizers,
    });

    if etcd.is_terminating {
        metadata["deletionTimestamp"] = "2026-12-01T00:00:00Z".into();
    }

    let version = format!("{GROUP}/{VERSION}");
    json!({
        "apiVersion": version,
        "kind": KIND,
        "metadata": metadata,
        "spec": etcd.spec,
        "status": etcd.status
    })
}

impl World {
    /// Lets the server's watch catch up.
    pub(super) fn deliver_to_server(&mut self) {
        let stored = self.sites.iter().filter(|site| !site.is_gone);
        self.admission.watched = Watched(stored.map(|site| self.shown(&site.etcd)).collect());
    }

    /// Returns an Etcd as admission gets it, without what a disabled guard needs.
    fn shown(&self, etcd: &Etcd) -> Value {
        let mut etcd = etcd.clone();
        if self.lacks("members_in_status") && etcd.spec.replicas > 0 {
            etcd.status.members.truncate(etcd.spec.replicas as usize);
        }
        manifest(&etcd)
    }

    /// Edits an Etcd's manifest. Returns whether that was admitted.
    pub(super) fn update(&mut self, at: usize, edit: impl FnOnce(&mut Value)) -> bool {
        let old = self.shown(&self.sites[at].etcd);
        let mut new = old.clone();
        edit(&mut new);
        let mut request = json!({"operation": "UPDATE", "oldObject": old, "object": new});
        if !self.submit(at, &mut request) {
            return false;
        }

        let new = Etcd::read(&serde_json::from_value(request["object"].take()).unwrap()).unwrap();
        let site = &mut self.sites[at];
        site.etcd.generation += i64::from(new.spec != site.etcd.spec);
        site.etcd.resource_version = site.next().to_string();
        (site.etcd.spec, site.etcd.annotations) = (new.spec, new.annotations);
        true
    }

    /// Validates a merge patch, and stores nothing. The error has the rules that reject it.
    pub(super) fn try_patch(&self, at: usize, patch: &Value) -> Result<(), Vec<&'static str>> {
        let old = self.shown(&self.sites[at].etcd);
        let mut new = old.clone();
        json_patch::merge(&mut new, patch);
        let mut request = json!({"operation": "UPDATE", "oldObject": old, "object": new});
        self.address(at, &mut request);

        let facts = self.call(at, Stage::Validate, &request).facts;
        if facts.decision == Decision::Rejected { Err(facts.rules) } else { Ok(()) }
    }

    /// Does the same as `kubectl scale`.
    pub(super) fn scale(&mut self, at: usize, replicas: u32) -> bool {
        let etcd = &self.sites[at].etcd;
        let scale = |replicas: u32| {
            let metadata = json!({
                "name": etcd.name,
                "uid": etcd.uid,
                "resourceVersion": etcd.resource_version
            });
            json!({
                "apiVersion": "autoscaling/v1",
                "kind": "Scale",
                "metadata": metadata,
                "spec": {"replicas": replicas}
            })
        };

        let (old, new) = (scale(etcd.spec.replicas), scale(replicas));
        let mut request =
            json!({"operation": "UPDATE", "subResource": "scale", "oldObject": old, "object": new});
        if !self.submit(at, &mut request) {
            return false;
        }

        if self.sites[at].etcd.spec.replicas != replicas {
            self.sites[at].change(|etcd| etcd.spec.replicas = replicas);
        }
        true
    }

    /// Does the same as `kubectl delete`.
    pub(super) fn delete(&mut self, at: usize) -> bool {
        let mut request =
            json!({"operation": "DELETE", "oldObject": self.shown(&self.sites[at].etcd)});
        if !self.submit(at, &mut request) {
            return false;
        }

        let site = &mut self.sites[at];
        site.change(|etcd| etcd.is_terminating = true);

        // Only the controller's finalizer delays the deletion.
        site.is_gone = !site.etcd.has_finalizer();
        true
    }

    /// Adds to a request who sends it, and for which Etcd.
    fn address(&self, at: usize, request: &mut Value) {
        let etcd = &self.sites[at].etcd;
        let about = json!({
            "uid": "review",
            "name": etcd.name,
            "namespace": etcd.namespace,
            "userInfo": {"username": "alice"},
            "resource": {"group": GROUP, "version": VERSION, "resource": RESOURCE},
        });
        json_patch::merge(request, &about);
    }

    /// Calls the webhooks, and applies their patch to the request. Returns whether it is admitted.
    fn submit(&mut self, at: usize, request: &mut Value) -> bool {
        if self.sites[at].is_gone {
            return false;
        }

        self.address(at, request);
        if !self.admission.is_late {
            self.deliver_to_server();
        }

        let answer: Value =
            serde_json::from_slice(&self.call(at, Stage::Mutate, request).body).unwrap();
        if let Some(patch) = answer["response"]["patch"].as_str() {
            let patch =
                base64::Engine::decode(&base64::engine::general_purpose::STANDARD, patch).unwrap();
            let patch: json_patch::Patch = serde_json::from_slice(&patch).unwrap();
            json_patch::patch(&mut request["object"], &patch).unwrap();
        }

        let facts = self.call(at, Stage::Validate, request).facts;
        assert_ne!(facts.code, 400, "the review is malformed: {request}");
        self.seen.extend(facts.rules.iter().map(|rule| format!("rule {rule}")));
        self.event(format!(
            "admission: {:?}, by {:?}, with {:?}",
            facts.decision, facts.rules, facts.warnings
        ));

        if facts.decision == Decision::Rejected
            || facts.rules.iter().any(|rule| IN_CRD.contains(rule))
        {
            return false;
        }

        self.admission.warnings.extend(facts.warnings.into_iter().map(|warning| (at, warning)));
        true
    }

    fn call(&self, at: usize, stage: Stage, request: &Value) -> Outcome {
        let is_waived = self.lacks("rules_in_deletion") && self.sites[at].etcd.is_terminating;
        let settings = Settings {
            allowed_images: if is_waived {
                Vec::new()
            } else {
                ALLOWED_IMAGES.map(str::to_owned).into()
            },
            controller_user: Some("controller".to_owned()),
            ..Settings::default()
        };

        let policy = Policy {
            enforcement: self.admission.enforcement,
            rules: settings,
            ..Policy::default()
        };
        let body = json!({
            "apiVersion": "admission.k8s.io/v1",
            "kind": "AdmissionReview",
            "request": request
        });
        review_with_stored(
            stage,
            body.to_string().as_bytes(),
            &policy,
            Some(&self.admission.watched),
        )
        .unwrap()
    }
}

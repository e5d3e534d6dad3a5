//! Builds Etcds that join a cluster, and asks `/validate` about them.

use etcd_warden::Stage;
use etcd_warden::admission::{Audited, Policy, review};
use etcd_warden::rules::Settings;
use serde_json::{Value, json};

pub const BLOCK: &str = "spec.etcd.bootstrapWithExistingCluster";

/// Who runs the clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operator {
    Druid,
    Warden,
}

pub const OPERATORS: [Operator; 2] = [Operator::Druid, Operator::Warden];

/// Returns the response of `/validate`.
pub fn validate(operator: Operator, request: &Value) -> Value {
    let controller_user = (operator == Operator::Warden).then(|| "controller".to_owned());
    let settings = Settings { controller_user, ..Settings::default() };
    let policy = Policy::new(settings, Audited::Nothing);
    let outcome = review(Stage::Validate, request.to_string().as_bytes(), &policy).unwrap();
    serde_json::from_slice::<Value>(&outcome.body).unwrap()["response"].take()
}

/// Returns an Etcd of two members that joins a cluster of one, without TLS.
pub fn join() -> Value {
    json!({
        "apiVersion": "druid.gardener.cloud/v1alpha1",
        "kind": "Etcd",
        "metadata": {"name": "main", "namespace": "shop"},
        "spec": {"replicas": 2, "labels": {}, "backup": {}, "etcd": {
            "bootstrapWithExistingCluster": {
                "members": members(1, "http"),
                "clientEndpoints": urls(1, "http", 2379),
            }
        }},
    })
}

pub fn members(count: usize, scheme: &str) -> Value {
    let member = |number| {
        let url = format!("{scheme}://old-{number}.example.com:2380");
        json!({"name": format!("old-{number}"), "peerUrls": [url]})
    };
    (0..count).map(member).collect()
}

pub fn urls(count: usize, scheme: &str, port: u16) -> Value {
    (1..=count).map(|number| format!("{scheme}://10.0.0.{number}:{port}")).collect()
}

/// Returns a valid value for `peerUrlTls` or `clientUrlTls`.
pub fn tls(field: &str) -> Value {
    let mut tls = json!({"tlsCASecretRef": {"name": "ca"}, "serverTLSSecretRef": {"name": "tls"}});
    if field.ends_with("clientUrlTls") {
        tls["clientTLSSecretRef"] = json!({"name": "client"});
    }
    tls
}

/// Edits an Etcd at a field path such as `spec.a[0].b`.
pub trait Edit: Sized {
    fn at(&self, field: &str) -> Option<&Value>;
    fn with(&self, field: &str, value: impl Into<Value>) -> Self;
    fn without(&self, field: &str) -> Self;
    /// Sets the condition `BootstrappedWithExistingCluster`.
    fn bootstrapped(&self, status: &str) -> Self;
}

fn steps(field: &str) -> Vec<&str> {
    field.split(['.', '[', ']']).filter(|step| !step.is_empty()).collect()
}

fn child<'v>(parent: &'v mut Value, step: &str) -> &'v mut Value {
    match step.parse::<usize>() {
        Ok(index) => &mut parent[index],
        Err(_) => &mut parent[step],
    }
}

impl Edit for Value {
    fn at(&self, field: &str) -> Option<&Value> {
        self.pointer(&format!("/{}", steps(field).join("/")))
    }

    fn with(&self, field: &str, value: impl Into<Self>) -> Self {
        let mut edited = self.clone();
        *steps(field).into_iter().fold(&mut edited, child) = value.into();
        edited
    }

    fn without(&self, field: &str) -> Self {
        let mut edited = self.clone();
        let mut steps = steps(field);
        let last = steps.pop().unwrap();
        match steps.into_iter().fold(&mut edited, child) {
            Self::Array(items) => drop(items.remove(last.parse().unwrap())),
            fields => drop(fields.as_object_mut().unwrap().remove(last)),
        }
        edited
    }

    fn bootstrapped(&self, status: &str) -> Self {
        let condition = json!({"type": "BootstrappedWithExistingCluster", "status": status});
        self.with("status.conditions", json!([condition]))
    }
}

//! Repeats the request of a review as a dry run. The bed needs the CRD without a schema, and its
//! webhooks must allow the writes that store the request's old object.

use serde_json::{Value, json};

use super::api::{Answer, Api, Content, ETCDS};
use super::cases::{Case, without_what_the_server_fills_in};

/// An API server that has the old object of a request.
pub struct Replay<'a> {
    api: &'a Api,
    /// The `resourceVersion` of that object, or null before a creation.
    version: Value,
}

impl<'a> Replay<'a> {
    /// Stores the old object. Fails if no API server can store it.
    pub fn prepare(api: &'a Api, case: &Case) -> Result<Self, String> {
        let path = path(case);
        let is_creation = case.operation == "CREATE";
        let mut stored = accepted(api.get(&path)).unwrap_or_default();
        if stored.is_object() && (is_creation || is_terminating(&stored)) {
            api.merge(&path, &json!({"metadata": {"finalizers": null}})).ok();
            // A terminating object has ended with its finalizers.
            api.delete(&path);
            stored = Value::Null;
        }

        if stored.is_null() {
            // It may exist already.
            api.post("/api/v1/namespaces", &json!({"metadata": {"name": case.namespace}}));
        }
        if !is_creation {
            stored = store(api, case, stored)?;
        }
        Ok(Self { api, version: stored["metadata"]["resourceVersion"].take() })
    }

    /// Sends a request about the stored object.
    pub fn dry_run(&self, case: &Case) -> Answer {
        if case.operation == "DELETE" {
            let policy = if case.orphans { "Orphan" } else { "Background" };
            let path = format!("{}?dryRun=All&propagationPolicy={policy}", path(case));
            return self.api.request("DELETE", &path, None, &case.user);
        }

        let mut object = case.written();
        let (method, path) = if case.operation == "CREATE" {
            ("POST", collection(case))
        } else {
            object["metadata"]["resourceVersion"] = self.version.clone();
            ("PUT", format!("{}{}", path(case), case.subresource))
        };
        let body = Some((&object, Content::Object));
        self.api.request(method, &format!("{path}?dryRun=All"), body, &case.user)
    }
}

/// Replaces `stored`, which may be null, with the old object of a request.
fn store(api: &Api, case: &Case, mut stored: Value) -> Result<Value, String> {
    let path = path(case);
    let mut wanted = case.stored();
    wanted["apiVersion"] = json!("druid.gardener.cloud/v1alpha1");
    if case.subresource == "/scale" && wanted["spec"]["replicas"].is_null() {
        wanted["spec"]["replicas"] = json!(0);
    }

    let replace = |path: &str, stored: &Value| {
        let mut object = wanted.clone();
        object["metadata"]["resourceVersion"] = stored["metadata"]["resourceVersion"].clone();
        accepted(api.put(path, &object))
    };
    if stored.is_null() {
        stored = accepted(api.post(&collection(case), &wanted))?;
    } else if stored["spec"] != wanted["spec"]
        || without_what_the_server_fills_in(&stored)["metadata"] != wanted["metadata"]
    {
        stored = replace(&path, &stored)?;
    }
    if stored["status"] != wanted["status"] {
        stored = replace(&format!("{path}/status"), &stored)?;
    }

    if case.is_terminating() {
        accepted(api.delete(&path))?;
        stored = accepted(api.get(&path))?;
    }
    Ok(stored)
}

fn is_terminating(etcd: &Value) -> bool {
    etcd["metadata"]["deletionTimestamp"].is_string()
}

fn accepted(answer: Answer) -> Result<Value, String> {
    if answer.is_ok() { Ok(answer.body) } else { Err(answer.message().to_owned()) }
}

fn collection(case: &Case) -> String {
    format!("{ETCDS}/v1alpha1/namespaces/{}/etcds", case.namespace)
}

fn path(case: &Case) -> String {
    format!("{}/{}", collection(case), case.object_name)
}

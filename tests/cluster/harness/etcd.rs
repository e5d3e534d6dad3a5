//! An Etcd that the controller runs, and what etcd itself reports about it.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use super::api::{Api, ETCDS};
use super::{Namespace, Output, eventually};
use crate::support::process;

pub const ALLOW_INSECURE: &str = "etcd-warden.dev/allow-insecure";

/// The image of etcd 3.5 in every node.
pub const IMAGE_3_5: &str = "docker.io/local/etcd:3.5";
/// The image of the next minor.
pub const IMAGE_3_6: &str = "docker.io/local/etcd:3.6";
/// The image of the minor after that.
pub const IMAGE_3_7: &str = "docker.io/local/etcd:3.7";

/// An image that is in every node and has no etcd.
pub const IMAGE_WITHOUT: &str =
    concat!("docker.io/library/etcd-warden:", env!("CARGO_PKG_VERSION"));

/// The condition that shows the progress of a join.
const BOOTSTRAPPED: &str = "BootstrappedWithExistingCluster";

/// Longer than any successful operation takes on a busy machine: a join waits for nothing longer
/// than its own steps.
const SOON: Duration = Duration::from_mins(2);

/// One Etcd.
pub struct Etcd<'a> {
    pub shop: &'a Namespace<'a>,
    pub name: String,
    api: Api,
    /// The flags for TLS and the user of etcdctl in a member's pod.
    pub flags: Vec<String>,
}

/// A member, as etcd lists it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Listed {
    pub name: String,
    pub id: u64,
    pub is_learner: bool,
}

/// Returns the spec of a small Etcd: several of them fit on one node.
pub fn spec(replicas: u32, image: &str) -> Value {
    json!({
        "replicas": replicas,
        "labels": {"app": "etcd"},
        // A bed's volumes belong to root, whatever `fsGroup` a pod sets.
        "runAsRoot": true,
        "storageCapacity": "64Mi",
        "backup": {},
        "etcd": {
            "image": image,
            "quota": "32Mi",
            "resources": {"requests": {"cpu": "1m", "memory": "16Mi"}},
        },
    })
}

/// Returns the spec of a small Etcd with issued certificates and authentication.
pub fn secure(replicas: u32, image: &str) -> Value {
    let mut spec = spec(replicas, image);
    spec["security"] = json!({"tls": {}, "authentication": {}});
    spec
}

/// Returns the spec of a small Etcd that joins an existing cluster.
pub fn joining(replicas: u32, image: &str, bootstrap: &Value) -> Value {
    let mut spec = spec(replicas, image);
    spec["etcd"]["bootstrapWithExistingCluster"] = bootstrap.clone();
    spec
}

impl<'a> Etcd<'a> {
    /// Creates the Etcd.
    #[track_caller]
    pub fn create(shop: &'a Namespace<'a>, name: &str, spec: &Value) -> Self {
        let etcd = Self::named(shop, name);
        let object = json!({
            "apiVersion": "druid.gardener.cloud/v1alpha1", "kind": "Etcd",
            "metadata": {"name": name, "namespace": shop.name}, "spec": spec,
        });
        write_open(object, |object| etcd.api.post(&etcd.path("etcds", ""), object));

        if spec["etcd"]["clientUrlTls"].is_object() || spec["security"]["tls"].is_object() {
            let flags =
                [("cacert", "ca/ca.crt"), ("cert", "client/tls.crt"), ("key", "client/tls.key")];
            let flags = flags.map(|(flag, file)| format!("--{flag}=/var/etcd/ssl/{file}"));
            return Self { flags: flags.into(), ..etcd };
        }
        etcd
    }

    /// Returns one that is created in another way.
    pub fn named(shop: &'a Namespace<'a>, name: &str) -> Self {
        Self { shop, name: name.to_owned(), api: shop.bed.api(), flags: Vec::new() }
    }

    /// Returns the Etcd of the same name in another namespace.
    pub fn in_namespace(&self, shop: &'a Namespace<'a>) -> Self {
        Self { flags: self.flags.clone(), ..Self::named(shop, &self.name) }
    }

    /// Returns `bootstrapWithExistingCluster` for joining its only member, without TLS.
    pub fn as_source(&self) -> Value {
        let Self { name, shop, .. } = self;
        json!({
            "members": [{
                "name": self.pod_name(0),
                "peerUrls": [format!("http://{name}-0.{name}-peer.{}.svc:2380", shop.name)]
            }],
            "clientEndpoints": [format!("http://{name}-client.{}.svc:2379", shop.name)],
        })
    }

    fn path(&self, resource: &str, name: &str) -> String {
        let group = if resource.starts_with("etcds") {
            format!("{ETCDS}/v1alpha1")
        } else {
            "/api/v1".to_owned()
        };
        format!("{group}/namespaces/{}/{resource}/{name}", self.shop.name)
    }

    /// Returns the object as the API server stores it, or null if it is gone.
    pub fn object(&self) -> Value {
        let answer = self.api.get(&self.path("etcds", &self.name));
        if answer.code == 404 { Value::Null } else { answer.ok() }
    }

    /// Merges a change into its spec.
    #[track_caller]
    pub fn change(&self, spec: &Value) {
        let path = self.path("etcds", &self.name);
        write_open(json!({"spec": spec}), |patch| self.api.merge(&path, patch));
    }

    /// Requests its deletion.
    #[track_caller]
    pub fn delete(&self) {
        self.api.delete(&self.path("etcds", &self.name)).ok();
    }

    /// Requests its deletion with a propagation policy: `Background`, `Foreground` or `Orphan`.
    #[track_caller]
    pub fn delete_by(&self, policy: &str) {
        let options =
            json!({"apiVersion": "v1", "kind": "DeleteOptions", "propagationPolicy": policy});
        self.api.delete_with(&self.path("etcds", &self.name), &options).ok();
    }

    /// Returns one of its pods, or null if there is no such pod.
    pub fn pod(&self, ordinal: u32) -> Value {
        let answer = self.api.get(&self.path("pods", &self.pod_name(ordinal)));
        if answer.code == 404 { Value::Null } else { answer.ok() }
    }

    pub fn pod_name(&self, ordinal: u32) -> String {
        format!("{}-{ordinal}", self.name)
    }

    /// Deletes pods, all at once, and waits until their replacements are ready.
    #[track_caller]
    pub fn replace_pods(&self, ordinals: &[u32]) {
        self.replace_until(ordinals, is_ready);
    }

    /// Does the same, but only waits until the replacements run: something that they need for
    /// readiness is missing.
    #[track_caller]
    pub fn restart_pods(&self, ordinals: &[u32]) {
        self.replace_until(ordinals, |pod| {
            !pod["status"]["containerStatuses"][0]["state"]["running"].is_null()
        });
    }

    #[track_caller]
    fn replace_until(&self, ordinals: &[u32], is_so: impl Fn(&Value) -> bool) {
        let before: Vec<Value> = ordinals.iter().map(|ordinal| self.pod_uid(*ordinal)).collect();
        for ordinal in ordinals {
            self.api.delete(&self.path("pods", &self.pod_name(*ordinal))).ok();
        }

        for (ordinal, before) in ordinals.iter().zip(before) {
            eventually(SOON, "another pod takes its place", || {
                let pod = self.pod(*ordinal);
                let uid = &pod["metadata"]["uid"];
                if *uid != before && is_so(&pod) { Ok(()) } else { Err(pod["status"].to_string()) }
            });
        }
    }

    /// Returns the UID of a pod, or null if there is no such pod.
    pub fn pod_uid(&self, ordinal: u32) -> Value {
        self.pod(ordinal)["metadata"]["uid"].clone()
    }

    /// Returns the name of a pod's claim.
    pub fn claim(&self, ordinal: u32) -> String {
        format!("{}-{}", self.name, self.pod_name(ordinal))
    }

    /// Replaces a pod and its claim, and so loses its data.
    #[track_caller]
    pub fn lose_disk(&self, ordinal: u32) {
        // Kubernetes deletes the claim once its pod is gone.
        self.api.delete(&self.path("persistentvolumeclaims", &self.claim(ordinal))).ok();
        self.replace_pods(&[ordinal]);
    }

    /// Asks whether a pod could be evicted now.
    pub fn may_evict(&self, ordinal: u32) -> Result<String, String> {
        let pod = self.pod_name(ordinal);
        let eviction =
            json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
        let path = self.path("pods", &format!("{pod}/eviction?dryRun=All"));
        self.shop
            .kubectl_with(&["create", "--raw", &path, "--filename", "-"], &eviction.to_string())
            .attempt()
    }

    /// Returns what `etcd-warden status` prints about it.
    #[track_caller]
    pub fn shown(&self) -> String {
        Output::run(&mut self.program(&["status", &self.name, "--namespace", &self.shop.name]), "")
            .ok()
    }

    /// Returns the program as a person runs it.
    pub fn program(&self, arguments: &[&str]) -> Command {
        let mut command = process::command(Path::new("/"));
        command.env("KUBECONFIG", self.shop.bed.kubeconfig()).args(arguments);
        command
    }

    /// Returns status and message of a condition, both empty if there is none.
    pub fn condition(&self, kind: &str) -> (String, String) {
        condition(&self.object(), kind)
    }

    /// Waits until a condition has this status, and a message that contains `text`. Returns the
    /// message.
    #[track_caller]
    pub fn until(&self, kind: &str, status: &str, text: &str) -> String {
        self.until_within(SOON, kind, status, text)
    }

    /// Does the same for something that takes longer.
    #[track_caller]
    pub fn until_within(&self, time: Duration, kind: &str, status: &str, text: &str) -> String {
        eventually(time, &format!("{kind} of {} is {status}: {text}", self.name), || {
            let (is, message) = self.condition(kind);
            if is == status && message.contains(text) {
                Ok(message)
            } else {
                Err(format!("{is}: {message}"))
            }
        })
    }

    /// Waits until the controller has observed the latest spec, and all members are ready.
    #[track_caller]
    pub fn until_ready(&self) {
        eventually(SOON, &format!("{} is ready", self.name), || {
            let object = self.object();
            let (status, metadata) = (&object["status"], &object["metadata"]);
            let wanted = &object["spec"]["replicas"];
            let observed = status["observedGeneration"] == metadata["generation"];
            let is_ready = status["ready"] == true && status["readyReplicas"] == *wanted;
            if observed && is_ready { Ok(()) } else { Err(status.to_string()) }
        });
    }

    /// Whether its join is complete.
    pub fn has_joined(&self) -> bool {
        self.condition(BOOTSTRAPPED).0 == "True"
    }

    /// Waits until its join is complete.
    #[track_caller]
    pub fn until_joined(&self) {
        self.until(BOOTSTRAPPED, "True", "");
        self.until_ready();
    }

    /// Waits until its join is blocked with a message that contains these words, while the
    /// condition's reason is still that the join is in progress.
    #[track_caller]
    pub fn until_held_up(&self, words: &[&str]) -> String {
        eventually(SOON, &format!("the join of {} is held up: {words:?}", self.name), || {
            let conditions = self.object()["status"]["conditions"].clone();
            let found = conditions
                .as_array()
                .into_iter()
                .flatten()
                .find(|found| found["type"] == BOOTSTRAPPED);
            let found = found.filter(|found| found["reason"] == "BootstrapInProgress");
            let message = found.and_then(|found| found["message"].as_str()).unwrap_or_default();
            let is_held_up = found.is_some() && words.iter().all(|word| message.contains(word));
            if is_held_up { Ok(message.to_owned()) } else { Err(conditions.to_string()) }
        })
    }

    /// Waits until it is gone, and everything that was created for it.
    #[track_caller]
    pub fn until_gone(&self) {
        eventually(SOON, &format!("{} is gone", self.name), || {
            let object = self.object();
            if object.is_null() { Ok(()) } else { Err(object["status"]["conditions"].to_string()) }
        });

        let kinds = "statefulsets,pods,services,configmaps,serviceaccounts,roles,rolebindings,poddisruptionbudgets";
        let label = format!("--selector=app.kubernetes.io/part-of={}", self.name);
        eventually(SOON, "nothing of it is left", || {
            let left = self.shop.kubectl(&["get", kinds, &label, "--output=name"]).ok();
            if left.is_empty() { Ok(()) } else { Err(left) }
        });
    }

    /// Runs etcdctl in a member's pod, against that member.
    pub fn etcdctl(&self, ordinal: u32, arguments: &[&str]) -> Output {
        let endpoint = format!("--endpoints={}", self.client_url(ordinal));
        let mut command = vec!["etcdctl", "--dial-timeout=10s", "--command-timeout=10s", &endpoint];
        command.extend(self.flags.iter().map(String::as_str));
        command.extend(arguments);
        let pod = self.pod_name(ordinal);
        self.shop.kubectl(&[&["exec", &pod, "--container=etcd", "--"], &command[..]].concat())
    }

    /// Runs a shell script in a member's pod, in which etcdctl talks to that member.
    pub fn script(&self, ordinal: u32, script: &str) -> Output {
        let flags = format!("--endpoints={} {}", self.client_url(ordinal), self.flags.join(" "));
        let script = format!("etcdctl() {{ /usr/local/bin/etcdctl {flags} \"$@\"; }}\n{script}");
        self.shop.kubectl(&[
            "exec",
            &self.pod_name(ordinal),
            "--container=etcd",
            "--",
            "sh",
            "-c",
            &script,
        ])
    }

    /// Returns the client URL of a member.
    pub fn client_url(&self, ordinal: u32) -> String {
        let scheme =
            if self.flags.iter().all(|flag| flag.starts_with("--user")) { "http" } else { "https" };
        format!("{scheme}://{0}-{ordinal}.{0}-peer.{1}.svc:2379", self.name, self.shop.name)
    }

    /// Returns the endpoint status that a member reports.
    #[track_caller]
    pub fn endpoint_status(&self, ordinal: u32) -> Value {
        let answer = eventually(SOON, "a member answers", || {
            self.etcdctl(ordinal, &["endpoint", "status", "--write-out=json"]).attempt()
        });
        let answer: Value = serde_json::from_str(&answer).unwrap();
        answer[0]["Status"].clone()
    }

    /// Makes one of its members the leader. `others` are the client URLs of all members that may
    /// lead now.
    #[track_caller]
    pub fn lead(&self, ordinal: u32, others: &[String]) {
        let own = self.endpoint_status(ordinal)["header"]["member_id"].as_u64().unwrap();
        let endpoints = format!("--endpoints={}", others.join(","));
        eventually(SOON, "it leads", || {
            if self.endpoint_status(ordinal)["leader"].as_u64() == Some(own) {
                return Ok(());
            }
            // Only the leader can transfer leadership.
            Err(self.etcdctl(ordinal, &["move-leader", &format!("{own:x}"), &endpoints]).stderr)
        });
    }

    /// Returns the cluster's id and its members by name. One of our members answers, with a
    /// linearizable read.
    #[track_caller]
    pub fn members(&self, ordinal: u32) -> (u64, Vec<Listed>) {
        let answer = eventually(SOON, "a member answers", || {
            self.etcdctl(ordinal, &["member", "list", "--write-out=json"]).attempt()
        });
        parse_members(&answer)
    }

    /// Returns the names of all voters, including those of the source and of other Etcds.
    #[track_caller]
    pub fn voters(&self, ordinal: u32) -> Vec<String> {
        let (_, members) = self.members(ordinal);
        members.into_iter().filter(|member| !member.is_learner).map(|member| member.name).collect()
    }

    /// Returns the value of a key, read through a member.
    #[track_caller]
    pub fn get(&self, ordinal: u32, key: &str) -> String {
        let value = eventually(SOON, "a member answers", || {
            self.etcdctl(ordinal, &["get", key, "--print-value-only"]).attempt()
        });
        value.trim_end().to_owned()
    }
}

fn is_ready(pod: &Value) -> bool {
    let conditions = pod["status"]["conditions"].as_array().cloned().unwrap_or_default();
    conditions.iter().any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

/// Returns status and message of a condition.
fn condition(object: &Value, kind: &str) -> (String, String) {
    let conditions = object["status"]["conditions"].as_array().cloned().unwrap_or_default();
    let found =
        conditions.into_iter().find(|condition| condition["type"] == kind).unwrap_or_default();
    let text = |field: &str| found[field].as_str().unwrap_or_default().to_owned();
    (text("status"), text("message"))
}

/// Parses the output of `etcdctl member list`.
pub(super) fn parse_members(answer: &str) -> (u64, Vec<Listed>) {
    let answer: Value = serde_json::from_str(answer).unwrap();
    let cluster = answer["header"]["cluster_id"].as_u64().unwrap();
    let members = answer["members"].as_array().unwrap().iter().map(|member| Listed {
        name: member["name"].as_str().unwrap_or_default().to_owned(),
        id: member["ID"].as_u64().unwrap(),
        is_learner: member["isLearner"] == true,
    });

    let mut members: Vec<Listed> = members.collect();
    members.sort();
    (cluster, members)
}

/// Writes an Etcd, with the annotation for an open one if the server asks for it. Earlier releases
/// reject that annotation.
#[track_caller]
fn write_open(mut object: Value, write: impl Fn(&Value) -> super::api::Answer) {
    let mut answer = write(&object);
    if answer.message().contains(ALLOW_INSECURE) {
        object["metadata"]["annotations"][ALLOW_INSECURE] = "true".into();
        answer = write(&object);
    }
    answer.ok();
}

//! A namespace for one scenario. If the scenario fails, the contents of the namespace are printed.

use std::time::Duration;

use serde_json::{Value, json};

use super::kubectl::Output;
use super::strict::Strict;
use super::{Bed, eventually};

/// A namespace, deleted when dropped.
pub struct Namespace<'a> {
    pub bed: &'a Bed,
    pub name: String,
    /// Another namespace to print with this one.
    pub and_of: Option<&'static str>,
    pub(super) strict: Option<Strict>,
}

impl<'a> Namespace<'a> {
    pub fn new(bed: &'a Bed, name: String) -> Self {
        // That of a limited controller exists already.
        bed.apply(
            &json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
                .to_string(),
        );
        Self { bed, name, and_of: None, strict: None }
    }

    fn inside<'b>(&'b self, arguments: &[&'b str]) -> Vec<&'b str> {
        [&["--namespace", self.name.as_str()], arguments].concat()
    }

    /// Runs kubectl in this namespace.
    pub fn kubectl(&self, arguments: &[&str]) -> Output {
        self.bed.kubectl(&self.inside(arguments))
    }

    /// Runs kubectl in this namespace, with `input` on its standard input.
    pub fn kubectl_with(&self, arguments: &[&str], input: &str) -> Output {
        self.bed.kubectl_with(&self.inside(arguments), input)
    }

    /// Applies objects in YAML or JSON.
    #[track_caller]
    pub fn apply(&self, objects: &str) {
        self.kubectl_with(&["apply", "--filename", "-"], objects).ok();
    }

    /// Waits until a workload is rolled out.
    #[track_caller]
    pub fn rolled_out(&self, workload: &str) {
        eventually(Duration::from_secs(90), &format!("{workload} is rolled out"), || {
            self.kubectl(&["rollout", "status", workload, "--timeout=1s"]).attempt()
        });
    }

    /// Waits until a pod is ready.
    #[track_caller]
    pub fn ready(&self, pod: &str) {
        eventually(Duration::from_mins(1), &format!("{pod} is ready"), || {
            self.kubectl(&["wait", "--for=condition=Ready", pod, "--timeout=1s"]).attempt()
        });
    }

    /// Returns the messages of the events with this reason.
    #[track_caller]
    pub fn events(&self, reason: &str) -> Vec<String> {
        let selector = format!("--field-selector=reason={reason}");
        let list = self.kubectl(&["get", "events", &selector, "--output=json"]).ok();
        let list: Value = serde_json::from_str(&list).unwrap();
        let events = list["items"].as_array().unwrap();
        events.iter().map(|event| event["message"].as_str().unwrap().to_owned()).collect()
    }

    /// Runs a command in a pod.
    pub fn exec(&self, pod: &str, command: &[&str]) -> Output {
        self.kubectl(&[&["exec", pod, "--"], command].concat())
    }

    /// Kills a container of a pod, as a crash would. The kubelet starts it again.
    pub fn kill(&self, pod: &str, container: &str) -> Output {
        self.signal(pod, container, "SIGKILL")
    }

    /// Sends a signal from outside a container: a process inside can't stop the container's first
    /// process.
    pub fn signal(&self, pod: &str, container: &str, signal: &str) -> Output {
        let path = format!("{{.status.containerStatuses[?(@.name==\"{container}\")].containerID}}");
        let id = self.kubectl(&["get", "pod", pod, &format!("--output=jsonpath={path}")]).stdout;
        let id = id.trim_start_matches("containerd://");
        self.bed.containerd(&["task", "kill", "--signal", signal, id])
    }

    fn print(&self) {
        print(self.bed, &self.name);
        if let Some(other) = self.and_of {
            print(self.bed, other);
        }
    }
}

impl Namespace<'_> {
    /// Deletes the remaining Etcds without waiting for their members to leave. Their source, for
    /// example, may be gone.
    fn give_up_etcds(&self) {
        let held = r#"--output=jsonpath={range .items[?(@.metadata.finalizers)]}{.metadata.name}{"\n"}{end}"#;
        let etcds = self.kubectl(&["get", "etcds.druid.gardener.cloud", held]).stdout;
        for etcd in etcds.lines() {
            let allowed = json!({
                "etcd-warden.dev/allow-quorum-loss": "true",
                "etcd-warden.dev/deletion-protection": "false"
            });
            let patch = |metadata: Value| {
                let patch = json!({"metadata": metadata}).to_string();
                self.kubectl(&["patch", "etcd", etcd, "--type=merge", "--patch", &patch]);
            };
            patch(json!({"annotations": allowed}));
            self.kubectl(&["delete", "etcd", etcd, "--wait=false"]);
            patch(json!({"finalizers": null}));
        }
    }
}

impl Drop for Namespace<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.print();
        }
        self.give_up_etcds();
        // Doesn't wait: the name isn't used again.
        self.bed.kubectl(&["delete", "namespace", &self.name, "--wait=false"]);
    }
}

/// Prints events, pod logs and objects of a namespace.
pub(super) fn print(bed: &Bed, name: &str) {
    let kubectl = |arguments: &[&str]| bed.kubectl(&[&["--namespace", name], arguments].concat());
    let objects = "all,endpointslices,configmaps,persistentvolumeclaims,serviceaccounts,roles,rolebindings,poddisruptionbudgets,leases";
    let etcds = kubectl(&["get", "etcds.druid.gardener.cloud", "--output", "yaml"]);
    let pods = kubectl(&["get", "pods", "--output", "name"]).stdout;
    let section =
        |title: &str, text: &str| eprintln!("== {title} of {}\n{}", name, text.trim_end());
    section("objects", &kubectl(&["get", objects, "--output", "yaml"]).stdout);

    // There may be thousands of Etcds; the first lines are enough.
    let first: Vec<&str> = etcds.stdout.lines().take(500).collect();
    section("Etcds", &first.join("\n"));
    for pod in pods.lines() {
        let logs = ["logs", pod, "--all-containers", "--prefix", "--tail=100"];
        section(&format!("logs of {pod}"), &kubectl(&logs).stdout);
        section(
            &format!("earlier logs of {pod}"),
            &kubectl(&[&logs[..], &["--previous"]].concat()).stdout,
        );
    }

    section("events", &kubectl(&["get", "events", "--sort-by=.lastTimestamp"]).stdout);
}

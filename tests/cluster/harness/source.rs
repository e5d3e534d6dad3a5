//! An existing cluster that no controller manages: bare pods and a headless Service.

use std::time::Duration;

use serde_json::{Value, json};

use super::{Namespace, eventually};

const SOON: Duration = Duration::from_mins(2);

/// An image that no node has: a container with it doesn't run.
const NO_IMAGE: &str = "docker.io/local/none:1";

/// A source cluster, with members `<name>-0`, … at `<name>-0.<name>`, …
pub struct Source<'a> {
    shop: &'a Namespace<'a>,
    name: String,
    size: u32,
    /// Whether its peers use etcd's automatic TLS.
    has_auto_tls: bool,
    is_on_machines: bool,
    /// The flags by which its members find each other. Without any, they get a list.
    discovery: Vec<String>,
}

impl<'a> Source<'a> {
    /// Starts the cluster. Its pods find each other at once; clients find it only after
    /// [`Self::publish`].
    pub fn start(shop: &'a Namespace<'a>, name: &str, size: u32, image: &str) -> Self {
        Self {
            shop,
            name: name.to_owned(),
            size,
            is_on_machines: false,
            has_auto_tls: false,
            discovery: Vec::new(),
        }
        .create(image)
    }

    /// Starts a cluster whose peers use etcd's automatic TLS, and waits until it serves.
    pub fn with_auto_tls(shop: &'a Namespace<'a>, name: &str, size: u32, image: &str) -> Self {
        let source = Self {
            shop,
            name: name.to_owned(),
            size,
            is_on_machines: false,
            has_auto_tls: true,
            discovery: Vec::new(),
        }
        .create(image);

        source.publish();
        source.until_ready();
        source
    }

    /// Starts a cluster whose members find each other by these flags.
    pub fn discovering(
        shop: &'a Namespace<'a>,
        name: &str,
        size: u32,
        image: &str,
        discovery: Vec<String>,
    ) -> Self {
        Self {
            shop,
            name: name.to_owned(),
            size,
            is_on_machines: false,
            has_auto_tls: false,
            discovery,
        }
        .create(image)
    }

    /// Starts a cluster whose pods stand for machines: members have their host names, and can be
    /// stopped for a repair.
    pub fn on_machines(shop: &'a Namespace<'a>, name: &str, size: u32, image: &str) -> Self {
        let source = Self {
            shop,
            name: name.to_owned(),
            size,
            is_on_machines: true,
            has_auto_tls: false,
            discovery: Vec::new(),
        }
        .create(image);

        source.publish();
        source.until_ready();
        source
    }

    /// Stops the etcd of such a machine, runs a script there, and starts etcd again.
    pub fn while_stopped(&self, ordinal: u32, script: &str) {
        let stop = "touch /tmp/stop; kill $(cat /tmp/pid); while [ -e /tmp/pid ]; do sleep 1; done";
        self.shop
            .exec(&self.member(ordinal), &["sh", "-ec", &format!("{stop}; {script}; rm /tmp/stop")])
            .ok();
    }

    fn name_in_etcd(&self, ordinal: u32) -> String {
        self.member(ordinal) + if self.is_on_machines { ".example.org" } else { "" }
    }

    fn create(self, image: &str) -> Self {
        let pods: Vec<Value> = (0..self.size).map(|ordinal| self.pod(ordinal, image)).collect();
        let list = json!({"apiVersion": "v1", "kind": "List", "items": pods});
        self.shop.apply(&list.to_string());
        self.service(&self.name);
        self
    }

    /// Starts a cluster that clients can find, and waits until it serves.
    #[track_caller]
    pub fn serving(shop: &'a Namespace<'a>, name: &str, size: u32, image: &str) -> Self {
        let source = Self::start(shop, name, size, image);
        source.publish();
        source.until_ready();
        source
    }

    /// Creates the Service by whose name clients find the cluster.
    pub fn publish(&self) {
        self.service(&self.client());
    }

    fn service(&self, name: &str) {
        let service = json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
            "spec": {
                "clusterIP": "None",
                "publishNotReadyAddresses": true,
                "selector": {"source": self.name}
            },
        });
        self.shop.apply(&service.to_string());
    }

    fn client(&self) -> String {
        format!("{}-client", self.name)
    }

    fn member(&self, ordinal: u32) -> String {
        format!("{}-{ordinal}", self.name)
    }

    const fn peer_scheme(&self) -> &'static str {
        if self.has_auto_tls { "https" } else { "http" }
    }

    fn peer_url(&self, ordinal: u32) -> String {
        format!(
            "{}://{}.{}.{}.svc:2380",
            self.peer_scheme(),
            self.member(ordinal),
            self.name,
            self.shop.name
        )
    }

    /// Returns its client endpoint.
    pub fn endpoint(&self) -> String {
        format!("http://{}.{}.svc:2379", self.client(), self.shop.name)
    }

    /// Returns the `bootstrapWithExistingCluster` of an Etcd that joins it.
    pub fn bootstrap(&self) -> Value {
        let members = (0..self.size).map(
            |ordinal| json!({"name": self.member(ordinal), "peerUrls": [self.peer_url(ordinal)]}),
        );
        json!({"members": members.collect::<Vec<_>>(), "clientEndpoints": [self.endpoint()]})
    }

    fn pod(&self, ordinal: u32, image: &str) -> Value {
        let (name, url) = (self.member(ordinal), self.peer_url(ordinal));
        let all = (0..self.size)
            .map(|other| format!("{}={}", self.name_in_etcd(other), self.peer_url(other)));
        let mut arguments = vec![
            format!("--name={}", self.name_in_etcd(ordinal)),
            "--data-dir=/data".to_owned(),
            "--listen-client-urls=http://0.0.0.0:2379".to_owned(),
            format!(
                "--advertise-client-urls=http://{name}.{}.{}.svc:2379",
                self.name, self.shop.name
            ),
            format!("--listen-peer-urls={}://0.0.0.0:2380", self.peer_scheme()),
            format!("--peer-auto-tls={}", self.has_auto_tls),
            format!("--initial-advertise-peer-urls={url}"),
        ];

        arguments.extend(self.discovery.iter().cloned());
        arguments.extend(
            self.discovery
                .is_empty()
                .then(|| format!("--initial-cluster={}", all.collect::<Vec<_>>().join(","))),
        );

        let service = r#"while sleep 1; do [ -e /tmp/stop ] || { etcd "$@" & echo $! >/tmp/pid; wait; rm /tmp/pid; }; done"#;
        let command =
            if self.is_on_machines { vec!["sh", "-c", service, "sh"] } else { vec!["etcd"] };
        json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": name, "labels": {"source": self.name}},
            "spec": {
                "hostname": name, "subdomain": self.name, "enableServiceLinks": false,
                "terminationGracePeriodSeconds": 2,
                "containers": [{
                    "name": "etcd", "image": image, "imagePullPolicy": "Never",
                    "command": command, "args": arguments,
                    "resources": {"requests": {"cpu": "1m", "memory": "16Mi"}},
                    "readinessProbe": {
                        "httpGet": {"path": "/health", "port": 2379},
                        "periodSeconds": 1
                    },
                    "volumeMounts": [{"name": "data", "mountPath": "/data"}],
                }],
                "volumes": [{"name": "data", "emptyDir": {}}],
            },
        })
    }

    /// Waits until every member is ready.
    #[track_caller]
    pub fn until_ready(&self) {
        for ordinal in 0..self.size {
            self.shop.ready(&format!("pod/{}", self.member(ordinal)));
        }
    }

    /// Changes the image of a member, which keeps its data.
    #[track_caller]
    pub fn run(&self, ordinal: u32, image: &str) {
        let (pod, image) = (format!("pod/{}", self.member(ordinal)), format!("etcd={image}"));
        self.shop.kubectl(&["set", "image", &pod, &image]).ok();
    }

    /// Stops a member; [`Self::run`] starts it again.
    #[track_caller]
    pub fn stop(&self, ordinal: u32) {
        self.run(ordinal, NO_IMAGE);
        let pod = self.member(ordinal);
        let reason = "--output=jsonpath={.status.containerStatuses[0].state.waiting.reason}";
        eventually(SOON, "the member has stopped", || {
            let found = self.shop.kubectl(&["get", "pod", &pod, reason]).ok();
            if found == "ErrImageNeverPull" { Ok(()) } else { Err(found) }
        });
    }

    /// Runs etcdctl in a member's pod, and repeats it until the member answers.
    #[track_caller]
    pub fn etcdctl(&self, ordinal: u32, arguments: &[&str]) -> String {
        let pod = self.member(ordinal);
        eventually(SOON, "the source answers", || {
            let command = [&["etcdctl", "--command-timeout=10s"], arguments].concat();
            self.shop.exec(&pod, &command).attempt()
        })
    }

    /// Returns the cluster's id and its members, as the source lists them.
    #[track_caller]
    pub fn members(&self) -> (u64, Vec<super::Listed>) {
        super::etcd::parse_members(&self.etcdctl(0, &["member", "list", "--write-out=json"]))
    }

    /// Returns the names of its voters.
    #[track_caller]
    pub fn voters(&self) -> Vec<String> {
        let (_, members) = self.members();
        members.into_iter().filter(|member| !member.is_learner).map(|member| member.name).collect()
    }

    /// Returns all its objects with the record of who wrote which fields when, and the command
    /// lines of its members. They only stay the same if no client writes to the objects, apart from
    /// the kubelet, which reports the result of its probes.
    #[track_caller]
    pub fn objects(&self) -> Vec<Value> {
        let get =
            ["get", "pods,services", "--selector=source", "--output=json", "--show-managed-fields"];
        let list: Value = serde_json::from_str(&self.shop.kubectl(&get).ok()).unwrap();
        let arguments = (0..self.size).map(|ordinal| {
            Value::from(self.shop.exec(&self.member(ordinal), &["cat", "/proc/1/cmdline"]).ok())
        });

        let mut objects = list["items"].as_array().unwrap().clone();
        for object in &mut objects {
            object["status"] = Value::Null;
            let metadata = &mut object["metadata"];
            metadata["resourceVersion"] = Value::Null;
            let written = metadata["managedFields"].as_array_mut().expect("who wrote it");
            written
                .retain(|write| write["manager"] != "kubelet" || write["subresource"] != "status");
            assert!(!written.is_empty());
        }

        objects.into_iter().chain(arguments).collect()
    }

    /// Returns the client URL of each member.
    pub fn client_urls(&self) -> Vec<String> {
        let url = |ordinal| {
            format!("http://{}.{}.{}.svc:2379", self.member(ordinal), self.name, self.shop.name)
        };
        (0..self.size).map(url).collect()
    }

    /// Freezes a member, like a machine that hangs.
    #[track_caller]
    pub fn freeze(&self, ordinal: u32) {
        self.shop.signal(&self.member(ordinal), "etcd", "SIGSTOP").ok();
    }

    /// Resumes a frozen member.
    #[track_caller]
    pub fn thaw(&self, ordinal: u32) {
        self.shop.signal(&self.member(ordinal), "etcd", "SIGCONT").ok();
    }

    /// Deletes the cluster for good.
    pub fn end(&self) {
        let selector = format!("--selector=source={}", self.name);
        self.shop.kubectl(&["delete", "pods", &selector, "--now"]).ok();
    }
}

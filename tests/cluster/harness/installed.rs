//! Installs the product on a bed of its own, as administrators do: the image, the resource
//! definition and the manifests. Scenarios about admission run without the controller, which would
//! start members for every Etcd that they create.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use serde_json::{Value, json};

use super::chart::{Chart, kustomized, objects};
use super::strict::Strict;
use super::{Bed, IMAGE_3_6, Namespace, Options, Output, eventually, mislabelled};

/// The server's namespace.
pub const HOME: &str = "etcd-warden";

/// The longest time that a rollout takes: two pods, each of which drains for ten seconds.
const ROLLOUT: Duration = Duration::from_mins(2);

/// With `ETCD_WARDEN_LIMITED`, the controller manages the namespaces of so many scenarios, which is
/// enough for the tier smoke.
const LIMITED_TO: u32 = 20;

/// The manifests, without the controller.
const VALIDATING: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/manifests/admission-only");

/// Selects the pods of the admission servers in their namespace.
const SERVERS: &str = "--selector=app.kubernetes.io/component=server";
const CONTROLLERS: &str = "--selector=app.kubernetes.io/component=controller";

/// A bed on which the server validates Etcds.
pub struct Installed {
    pub bed: Bed,
    /// The kustomize directory with which the server was installed.
    server: String,
}

impl Installed {
    /// Returns the installation that this process shares, on two nodes. For scenarios that change
    /// nothing on it which would disturb others.
    pub fn shared() -> &'static Self {
        static SHARED: OnceLock<Installed> = OnceLock::new();
        SHARED.get_or_init(|| {
            Self::with_options(&Options { two_nodes: true, ..Options::default() }, VALIDATING)
        })
    }

    /// Returns the shared installation with a running controller. For scenarios that leave its
    /// servers alone, each with Etcds of its own.
    pub fn with_controller() -> &'static Self {
        static SHARED: OnceLock<Installed> = OnceLock::new();
        SHARED.get_or_init(Self::start_with_controller)
    }

    /// Starts an installation with a controller, to which a scenario may do anything.
    pub fn start_with_controller() -> Self {
        let installed = Self::with_options(&Options::default(), &manifests("standalone"));
        if std::env::var_os("ETCD_WARDEN_LIMITED").is_some() {
            let names: Vec<String> =
                (0..LIMITED_TO).map(|number| format!("scenario-{number}")).collect();
            installed.limit_to(&names.iter().map(String::as_str).collect::<Vec<_>>());
        }
        installed
    }

    /// Applies the kustomize example with these namespaces, and creates those that are missing.
    #[track_caller]
    pub fn limit_to(&self, namespaces: &[&str]) {
        let mut example = objects(
            &kustomized("examples/namespaces", &[]).replace("billing,shop", &namespaces.join(",")),
        );
        example.remove("RoleBinding/billing/etcd-warden-controller");
        let mut binding = example.remove("RoleBinding/shop/etcd-warden-controller").unwrap();

        let mut items = Vec::new();
        for name in namespaces {
            binding["metadata"]["namespace"] = json!(name);
            items.extend([
                json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}),
                binding.clone(),
            ]);
        }

        items.extend(example.into_values());
        self.bed.apply(&json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string());
        self.kubectl(&["rollout", "status", "deployment/etcd-warden-controller", "--timeout=2m"])
            .ok();
        self.validates();
        assert!(!self.controller_may("get secrets", "default"));
    }

    /// Asks the API server whether the controller has a permission, such as `get secrets`.
    #[track_caller]
    pub fn controller_may(&self, action: &str, namespace: &str) -> bool {
        let mut ask = vec![
            "auth",
            "can-i",
            "--as=system:serviceaccount:etcd-warden:etcd-warden-controller",
            "--namespace",
            namespace,
        ];

        ask.extend(action.split(' '));
        let answer = self.bed.kubectl(&ask);
        assert!(["yes\n", "no\n"].contains(&answer.stdout.as_str()), "{}", answer.stderr);
        answer.status.success()
    }

    /// Starts an installation without a controller, to which a scenario may do anything.
    pub fn start() -> Self {
        Self::with_options(&Options::default(), VALIDATING)
    }

    /// Starts an installation with a controller, by `helm install` with more arguments, such as
    /// `["--set", "ruleLevels=shop/ports=warn"]`. Returns when the server reports the rule
    /// `labels`, so don't turn that off.
    #[track_caller]
    pub fn start_with_helm(chart: &Chart, arguments: &[&str]) -> Self {
        let installed = Self::on(with_image(&Options::default()), &manifests("standalone"));
        let etcd = format!("--set=etcdImage={IMAGE_3_6}");
        chart
            .apply(
                &installed.bed,
                "install",
                &[&["--create-namespace", "--wait", &etcd], arguments].concat(),
            )
            .ok();
        installed.rejects();
        installed
    }

    /// Starts an installation whose DNS and waits between members take as long as in production.
    pub fn start_unhurried(server: &str) -> Self {
        let installed =
            Self::with_options(&Options { slow_dns: true, ..Options::default() }, server);
        let (controller, waits) = (
            "deployment/etcd-warden-controller",
            ["ETCD_WARDEN_MEMBER_DRAIN_TIME=5s", "ETCD_WARDEN_CLIENT_RECONNECT_TIME=30s"],
        );
        installed.kubectl(&[&["set", "env", controller], &waits[..]].concat()).ok();
        installed.kubectl(&["rollout", "status", controller, "--timeout=2m"]).ok();
        installed
    }

    fn with_options(options: &Options<'_>, server: &str) -> Self {
        let installed = Self::on(with_image(options), server);
        installed.apply("crd");
        installed.apply_again();
        installed.validates();
        installed
    }

    /// Prepares an installation on a bed that has the image. Applies nothing yet.
    pub fn on(bed: Bed, server: &str) -> Self {
        Self { bed, server: server.to_owned() }
    }

    /// Applies the server's manifests again.
    #[track_caller]
    pub fn apply_again(&self) {
        self.bed.kubectl(&["apply", "--kustomize", &self.server]).ok();
    }

    /// Deletes everything in the server's manifests.
    #[track_caller]
    pub fn remove(&self) {
        self.bed.kubectl(&["delete", "--kustomize", &self.server, "--timeout=120s"]).ok();
    }

    /// Applies one of the directories below `manifests`.
    #[track_caller]
    pub fn apply(&self, folder: &str) {
        self.bed.kubectl(&["apply", "--kustomize", &manifests(folder)]).ok();
    }

    /// Applies the resource definitions, and waits until the API server serves them.
    #[track_caller]
    pub fn apply_definition(&self) {
        self.apply("crd");
        eventually(ROLLOUT, "the API server serves Etcds", || {
            self.bed.kubectl(&["get", "etcds"]).attempt()
        });
    }

    /// Waits until both servers are ready and validate Etcds.
    #[track_caller]
    pub fn validates(&self) {
        self.rolled_out();
        self.rejects();
    }

    /// Waits until the server rejects an Etcd for the rule that it breaks.
    #[track_caller]
    pub fn rejects(&self) {
        let mut broken = mislabelled();
        // etcd-druid's own definition doesn't have this field.
        broken["spec"]["etcd"].as_object_mut().unwrap().remove("bootstrapWithExistingCluster");
        let broken = broken.to_string();
        let create = ["--namespace=default", "create", "--dry-run=server", "--filename", "-"];

        eventually(ROLLOUT, "the server validates", || {
            let stderr = self.bed.kubectl_with(&create, &broken).stderr;
            if stderr.contains("[labels]") { Ok(()) } else { Err(stderr) }
        });
    }

    /// Kills the controllers. The admission servers stay, which other scenarios need.
    #[track_caller]
    pub fn kill_controllers(&self) {
        self.kubectl(&["delete", "pods", CONTROLLERS, "--grace-period=0", "--force"]).ok();
    }

    /// Runs kubectl in the server's namespace.
    pub fn kubectl(&self, arguments: &[&str]) -> Output {
        self.bed.kubectl(&[&["--namespace", HOME], arguments].concat())
    }

    /// Waits until the wanted number of servers is ready, and the earlier ones have ended.
    #[track_caller]
    pub fn rolled_out(&self) {
        eventually(ROLLOUT, "the servers are rolled out", || {
            self.kubectl(&["rollout", "status", "deployment/etcd-warden", "--timeout=1s"])
                .attempt()?;
            let pods = self.pods();
            if pods.len() == 2 { Ok(()) } else { Err(format!("{pods:?}")) }
        });
    }

    /// Sets environment variables of the server, which causes a rollout.
    #[track_caller]
    pub fn set(&self, variables: &[&str]) {
        self.kubectl(&[&["set", "env", "deployment/etcd-warden"], variables].concat()).ok();
        self.rolled_out();
    }

    /// Returns the names of the admission servers' pods, including terminating ones.
    pub fn pods(&self) -> Vec<String> {
        let pods = ["get", "pods", SERVERS, "--output=jsonpath={.items[*].metadata.name}"];
        let pods = self.kubectl(&pods).ok();
        pods.split_whitespace().map(str::to_owned).collect()
    }

    /// Returns a pod's response on the port of its probes.
    pub fn probe(&self, pod: &str, path: &str) -> Output {
        let path = format!("/api/v1/namespaces/{HOME}/pods/{pod}:8080/proxy{path}");
        self.bed.kubectl(&["get", "--raw", &path])
    }

    /// Returns a metric without labels of one pod, or `None` if it can't be read.
    pub fn metric(&self, pod: &str, name: &str) -> Option<f64> {
        let metrics = self.probe(pod, "/metrics").stdout;
        metrics.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
    }

    /// Returns the logs of all running servers.
    pub fn logs(&self) -> String {
        self.kubectl(&["logs", SERVERS, "--tail=-1", "--prefix"]).stdout
    }

    /// Creates a new namespace. If its scenario fails, the contents of the server's namespace are
    /// printed, too.
    pub fn namespace(&self) -> Namespace<'_> {
        let mut namespace = self.bed.namespace();
        namespace.and_of = Some(HOME);
        namespace.strict = std::env::var_os("ETCD_WARDEN_STRICT").map(|_| Strict::on(&namespace));
        namespace
    }

    /// Returns the containerd id of a pod's container.
    pub fn container(&self, pod: &str) -> String {
        let id = self.kubectl(&[
            "get",
            "pod",
            pod,
            "--output=jsonpath={.status.containerStatuses[0].containerID}",
        ]);
        id.ok().trim_start_matches("containerd://").to_owned()
    }

    /// Returns a webhook configuration as the API server stores it.
    pub fn registration(&self, kind: &str) -> Value {
        let get = ["get", kind, "etcd-warden", "--show-managed-fields", "--output=json"];
        serde_json::from_str(&self.bed.kubectl(&get).ok()).unwrap()
    }
}

/// Starts a bed whose nodes have the image, with nothing installed.
pub fn with_image(options: &Options<'_>) -> Bed {
    let image = image();
    let bed = Bed::with_options(options);
    bed.load(&image);
    bed
}

/// Returns the path of one of the directories below `manifests`.
pub fn manifests(folder: &str) -> String {
    format!("{}/manifests/{folder}", env!("CARGO_MANIFEST_DIR"))
}

/// Returns the image that `manifests/image/build` has built, or the one that `ETCD_WARDEN_IMAGE`
/// names.
pub fn image() -> PathBuf {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/image/etcd-warden.tar");
    let path = std::env::var_os("ETCD_WARDEN_IMAGE").map_or(path, PathBuf::from);
    assert!(path.exists(), "there is no {}: run manifests/image/build", path.display());
    path
}

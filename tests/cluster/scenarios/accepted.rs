//! What admission accepts runs: the API server accepts its objects, and etcd starts with its configuration and takes a write.
#![allow(
    clippy::unwrap_in_result,
    reason = "an error is a finding about the product, and a panic a fault of the test"
)]

use std::collections::BTreeSet;
use std::fs;
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use etcd_warden::agent::etcd::tls::Mounted;
use etcd_warden::agent::process::settings::{Settings as EtcdFile, StartMode};
use etcd_warden::controller::render::{RenderInputs, Rendered, Settings, render};
use etcd_warden::controller::{Etcd, Kind};
use etcd_warden::etcd::Release;
use etcd_warden::member::{Config, TlsFiles};
use serde_json::{Value, json};

use crate::etcds::etcd;
use crate::harness::api::{Api, ETCDS};
use crate::harness::{Bed, Dice, Installed, Output, Warden, is_long};
use crate::seed::seed;

/// Returns fields of the spec, each with values at and around its bounds.
fn bounds() -> Vec<(&'static str, Value)> {
    let ports = json!([0, 1, 2379, 2380, 2381, 8080, 9095, 65535, 65536]);
    let both = |name: &str, request: &str, limit: &str| json!({"requests": {name: request}, "limits": {name: limit}});
    let resources = json!([both("memory", "2Gi", "1Gi"), both("memory", "1Gi", "1024Mi"), both("memory", "0", "512m"),
        both("cpu", "1001m", "1"), both("cpu", "-1", "1"), both("mem", "1", "1"), both("example.com/gpu", "1", "1"),
        both("example.com/gpu", "1", "2"), both("example.com/gpu", "500m", "500m"), both("hugepages-2Mi", "4Mi", "4Mi"),
        {"limits": {"memory": "1Gi", "hugepages-2Mi": "3Mi"}}, {"limits": {"memory": "1Gi", "hugepages-2Mi": "4Mi"}},
        {"claims": [{"name": "a"}]}, {}]);
    let names =
        json!(["", "a", "Fast_SSD", "a.b", "a".repeat(63), "a".repeat(64), "a".repeat(254), "etcd-warden"]);
    let maps = json!([{"a": ""}, {"a": "b c"}, {"a b": "c"}, {"a": "b".repeat(63)}, {"a": "b".repeat(64)}, {"a/b/c": "d"}]);
    let spread =
        |skew: i32, when: &str| json!({"maxSkew": skew, "topologyKey": "zone", "whenUnsatisfiable": when});
    let apart = |weight: i32, key: &str| {
        let preferred = json!([{"weight": weight, "podAffinityTerm": {"topologyKey": key}}]);
        json!({"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}})
    };
    let store = |provider: &str, container: &str, prefix: &str| json!({"provider": provider, "container": container, "prefix": prefix});
    let retention =
        |mode: &str, kept: &str| json!({"autoCompactionMode": mode, "autoCompactionRetention": kept});
    vec![
        ("replicas", json!([-1, 0, 1, 99, 100])),
        ("etcd.quota", json!([8, "500m", 999_999, "1M", "1000000.5", "16Ti", "17Ti", "7Ei", "1e6", "0"])),
        ("etcd.snapshotCount", json!([-1, 0, 1, i64::MAX])),
        ("etcd.clientPort", ports.clone()),
        ("etcd.serverPort", ports.clone()),
        ("etcd.wrapperPort", ports),
        ("etcd.metrics", json!(["extensive", "all"])),
        ("etcd.backendBboltFreelistType", json!(["map", "array", "list"])),
        ("etcd.image", json!(["", " etcd", "etcd:v3.6.4"])),
        ("etcd.resources", resources.clone()),
        ("etcd.clientService.labels", maps.clone()),
        ("etcd.clientService.annotations", maps.clone()),
        ("etcd.clientService.trafficDistribution", json!(["PreferClose", "Near"])),
        ("backup.resources", resources),
        (
            "backup.store",
            json!([
                store("Local", "all", "a"),
                store("Local", "all", "../a"),
                store("Local", "..", "a"),
                store("Local", "a..b", "/a/"),
                store("aws", "all", "")
            ]),
        ),
        (
            "sharedConfig",
            json!([
                retention("periodic", "1ns"),
                retention("periodic", "1s"),
                retention("periodic", "999999h"),
                retention("periodic", "2562048h"),
                retention("periodic", "2562048"),
                retention("periodic", "0"),
                retention("revision", "1"),
                retention("revision", "9223372036854775807"),
                retention("revision", "9223372036854775808")
            ]),
        ),
        ("storageCapacity", json!([0, 8, "1M", "500m", "7Ei", "1000000.5"])),
        ("storageClass", names.clone()),
        ("volumeClaimTemplate", names),
        ("priorityClassName", json!(["", "High", "system-cluster-critical"])),
        ("memberNamePrefix", json!(["", "a", "A", "a".repeat(63)])),
        ("labels", maps.clone()),
        ("annotations", maps),
        ("runAsRoot", json!([true])),
        (
            "schedulingConstraints.tolerations",
            json!([[{"operator": "Exists"}], [{"value": "a"}], [{"key": "a", "operator": "Exists", "value": "b"}],
                [{"key": "a", "tolerationSeconds": 1}], [{"key": "a", "effect": "NoExecute", "tolerationSeconds": 0}]]),
        ),
        (
            "schedulingConstraints.topologySpreadConstraints",
            json!([
                [spread(0, "DoNotSchedule")],
                [spread(1, "DoNotSchedule")],
                [spread(1, "Never")],
                [spread(1, "DoNotSchedule"), spread(2, "DoNotSchedule")]
            ]),
        ),
        (
            "schedulingConstraints.affinity",
            json!([apart(0, "a"), apart(1, "a"), apart(100, "a"), apart(101, "a"), apart(1, "")]),
        ),
    ]
}

type Setting<'v> = (&'static str, &'v Value);

/// Sends Etcds through admission, and runs those that it accepts.
struct Trial {
    api: Api,
    namespace: String,
    /// The configurations with which etcd has run.
    tried: BTreeSet<String>,
    accepted: usize,
    failures: Vec<String>,
}

impl Trial {
    /// Returns whether admission accepts an Etcd with these settings.
    fn check(&mut self, settings: &[Setting<'_>]) -> bool {
        let store = json!({"provider": "aws", "container": "all", "prefix": "main"});
        let mut spec =
            json!({"replicas": 1, "labels": {"app": "main"}, "etcd": {}, "backup": {"store": store}});
        for (path, value) in settings {
            *path.split('.').fold(&mut spec, |parent, name| &mut parent[name]) = (*value).clone();
        }
        let object = json!({"apiVersion": "druid.gardener.cloud/v1alpha1", "kind": "Etcd", "metadata": {"name": "main"}, "spec": spec});
        let answer = self
            .api
            .post(&format!("{ETCDS}/v1alpha1/namespaces/{}/etcds?dryRun=All", self.namespace), &object);
        if !answer.is_ok() {
            assert_eq!(answer.code, 422, "{}", answer.message());
            return false;
        }
        self.accepted += 1;
        if let Err(why) = self.run(answer.body) {
            self.failures.push(format!("{}: {why}", json!(settings)));
        }
        true
    }

    fn run(&mut self, stored: Value) -> Result<(), String> {
        let etcd = Etcd::read(&serde_json::from_value(stored).unwrap()).map_err(|error| error.to_string())?;
        let images =
            Settings { etcd_image: Some("etcd:v3.6.4".to_owned()), agent_image: "etcd-warden:1".to_owned() };
        let rendered = render(&etcd, &images, &RenderInputs::default()).map_err(|error| error.to_string())?;
        for Rendered { kind, object, .. } in &rendered {
            self.create(kind.api_version(), kind.resource().split('.').next().unwrap(), object)?;
        }
        let of_kind = |wanted| &rendered.iter().find(|rendered| rendered.kind == wanted).unwrap().object;
        self.create_pod_of(&of_kind(Kind::StatefulSet)["spec"])?;
        let config = Config::read(of_kind(Kind::ConfigMap)["data"][Config::KEY].as_str().unwrap())?;
        if self.tried.insert(json!([config.endpoints, config.etcd]).to_string()) {
            write_to_etcd(&Config { replicas: 1, ..config }, ["3.5", "3.6", "3.7"][self.tried.len() % 3])?;
        }
        Ok(())
    }

    /// The API server checks much of a pod and its claim only when the StatefulSet's controller creates them.
    fn create_pod_of(&self, set: &Value) -> Result<(), String> {
        let (mut pod, mut claim) = (set["template"].clone(), set["volumeClaimTemplates"][0].clone());
        let volume = claim["metadata"]["name"].take();
        claim["metadata"]["name"] = json!(format!("{}-main-0", volume.as_str().unwrap()));
        let volume =
            json!({"name": volume, "persistentVolumeClaim": {"claimName": claim["metadata"]["name"]}});
        pod["spec"]["volumes"].as_array_mut().unwrap().push(volume);
        pod["metadata"]["name"] = json!("main-0");
        self.create("v1", "persistentvolumeclaims", &claim)?;
        self.create("v1", "pods", &pod)
    }

    fn create(&self, version: &str, resource: &str, object: &Value) -> Result<(), String> {
        let root = if version == "v1" { "api" } else { "apis" };
        let answer = self
            .api
            .post(&format!("/{root}/{version}/namespaces/{}/{resource}?dryRun=All", self.namespace), object);
        let exists = resource == "serviceaccounts" && answer.code == 409;
        if answer.is_ok() || exists { Ok(()) } else { Err(answer.message().to_owned()) }
    }
}

/// A process that ends with the test.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts etcd with the file that the agent would write, and puts a key.
fn write_to_etcd(config: &Config, minor: &str) -> Result<(), String> {
    let (directory, programs) = (tempfile::tempdir().unwrap(), etcd(minor));
    let [_, _, high, low] = std::process::id().to_be_bytes();
    let address = format!("127.{high}.{low}.254");
    let _agent = TcpListener::bind((address.as_str(), config.endpoints.readiness_port)).unwrap();
    let version = Output::of(Command::new(programs.join("etcd")).arg("--version"), "").ok();
    let paths = Mounted::below(directory.path()).paths(&TlsFiles::CLIENT);
    let settings = EtcdFile {
        config,
        ordinal: 0,
        release: Release::of_binary(&version).unwrap(),
        data: &directory.path().join("data"),
        listen: &address,
        tls: (&paths, &paths),
        begin: &StartMode::New { token: "test".to_owned(), initial_cluster: config.initial_cluster() },
    };
    let (file, log) = (directory.path().join("etcd.json"), directory.path().join("log"));
    fs::write(&file, settings.file().map_err(|error| error.to_string())?.to_string()).unwrap();
    let mut command = Command::new(programs.join("etcd"));
    command.arg("--config-file").arg(file).stdout(Stdio::null()).stderr(fs::File::create(&log).unwrap());
    let mut server = Server(command.spawn().unwrap());
    let mut put = Command::new(etcd("3.6").join("etcdctl"));
    put.arg(format!("--endpoints=http://{address}:{}", config.endpoints.client_port))
        .args(["put", "key", "value"]);
    let deadline = Instant::now() + Duration::from_mins(1);
    let result = loop {
        let has_port = std::net::TcpStream::connect((address.as_str(), config.endpoints.client_port)).is_ok();
        let written = has_port.then(|| Output::of(&mut put, "").attempt());
        match written {
            _ if server.0.try_wait().unwrap().is_some() => {
                break Err(fs::read_to_string(&log).unwrap().lines().last().unwrap_or_default().to_owned());
            }
            Some(Ok(_)) => break Ok(()),
            Some(Err(why)) if why.contains("space exceeded") => break Err(why),
            _ if Instant::now() > deadline => break Err(format!("no write: {written:?}")),
            _ => std::thread::sleep(Duration::from_millis(50)),
        }
    };
    result.map_err(|why| format!("etcd {minor}: {why}"))
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn every_accepted_etcd_runs() {
    let installed = Installed::on(Bed::control_plane("1.36"), "");
    installed.apply_definition();
    let home = installed.bed.namespace();
    home.kubectl(&["create", "serviceaccount", "main"]).ok();
    let _warden = Warden::with_both_webhooks(&home, &["--controller-user", "controller"]);
    let (api, namespace) = (installed.bed.api(), home.name.clone());
    let mut trial = Trial { api, namespace, tried: BTreeSet::new(), accepted: 0, failures: Vec::new() };

    let bounds = bounds();
    let each = bounds
        .iter()
        .flat_map(|(path, values)| values.as_array().unwrap().iter().map(|value| (*path, value)));
    let each: Vec<Setting<'_>> = each.collect();
    let accepted: Vec<Setting<'_>> =
        each.iter().copied().filter(|setting| trial.check(&[*setting])).collect();
    let (mut dice, mixed) = (Dice(seed()), if is_long() { 500 } else { 40 });
    for _ in 0..mixed {
        let settings: Vec<Setting<'_>> = (0..5).map(|_| *dice.pick(&accepted).unwrap()).collect();
        trial.check(&settings);
    }
    println!("{} Etcds, {} accepted, {} runs of etcd", each.len() + mixed, trial.accepted, trial.tried.len());
    assert!(trial.failures.is_empty(), "{} fail:\n{}", trial.failures.len(), trial.failures.join("\n"));
    assert!(accepted.len() > 50 && accepted.len() + 50 < each.len(), "{} of {}", accepted.len(), each.len());
}

//! Tests the server's pod: its flags, limits and security settings.

use super::yaml::{NAME, documents, flags, help_of, list, object, objects, path, text};
use crate::support::process;
use serde_json::{Value, json};
use std::fs;

/// Memory for the longest review and everything derived from it, as `src/webhook/server/limits.rs`
/// calculates it.
const REVIEW_BYTES: u64 = 48 * 1024 * 1024;

/// Memory for the short reviews that are validated at once, from the same calculation.
const SHORT_REVIEWS_BYTES: u64 = 4 * 11 * 1024 * 1024;

/// Memory for a connection with a short body, from the same calculation.
const CONNECTION_BYTES: u64 = 124 * 1024;

/// Memory for the cached Etcds, twice: the server keeps the old list until the new one is complete.
const CACHE_BYTES: u64 = 2 * 64 * 1024 * 1024;

/// Memory for audit records that wait for the disk, and for log lines that wait to be written.
const LOG_BYTES: u64 = (32 + 4) * 1024 * 1024;

/// After the server has stopped accepting connections, a handshake and the first request may take
/// 10 s each.
const HANDSHAKE_AND_FIRST_REQUEST: u64 = 20;

/// Time to write the last audit record.
const LAST_RECORD: u64 = 1;

fn deployment() -> Value {
    object("base/server.yaml", "Deployment")
}

fn controller() -> Value {
    object("standalone/controller.yaml", "Deployment")
}

fn container() -> Value {
    deployment()["spec"]["template"]["spec"]["containers"][0].clone()
}

/// Returns the value that a Deployment gives to a flag.
fn setting(deployment: &Value, flag: &str) -> String {
    let variable = format!("ETCD_WARDEN_{}", flag.to_uppercase().replace('-', "_"));
    let found = variables(deployment).into_iter().find(|(name, _)| *name == variable);
    found.and_then(|(_, value)| value).unwrap_or_else(|| panic!("no {variable}"))
}

/// Returns the number that a flag of the server is set to: seconds or a count.
fn number(flag: &str) -> u64 {
    setting(&deployment(), flag).trim_end_matches('s').parse().expect("a number")
}

/// Returns the environment variables of the server in a Deployment, or in a patch of one.
fn variables(deployment: &Value) -> Vec<(String, Option<String>)> {
    let env = &deployment["spec"]["template"]["spec"]["containers"][0]["env"];
    let read = |entry: &Value| {
        (text(&entry["name"]).to_owned(), entry["value"].as_str().map(str::to_owned))
    };
    env.as_array().into_iter().flatten().map(read).collect()
}

/// Returns the environment variables of the Deployment and of every patch of it.
fn all_variables() -> Vec<(String, Option<String>)> {
    let mut found = variables(&deployment());
    found.extend(variables(&object("components/cert-manager/files.yaml", "Deployment")));
    found.extend(variables(&object("standalone/server.yaml", "Deployment")));
    let component = object("components/warn-only/kustomization.yaml", "Component");
    let patches = list(&component["patches"]).iter();
    found.extend(
        patches
            .flat_map(|patch| documents(text(&patch["patch"])))
            .flat_map(|patch| variables(&patch)),
    );
    found
}

#[test]
fn every_variable_belongs_to_a_flag() {
    for (command, variables) in
        [("serve", all_variables()), ("controller", variables(&controller()))]
    {
        let known = flags(&help_of(command));
        for (name, _) in variables {
            let flag = name
                .strip_prefix("ETCD_WARDEN_")
                .unwrap_or_else(|| panic!("{name} is none of ours"));
            assert!(
                known.contains(&flag.to_lowercase().replace('_', "-")),
                "{command} has no {name}"
            );
        }
    }
}

/// An argument would override the variable that an overlay or the chart sets.
#[test]
fn no_flag_is_an_argument() {
    assert_eq!(container()["args"], json!(["serve"]));
    assert_eq!(
        controller()["spec"]["template"]["spec"]["containers"][0]["args"],
        json!(["controller"])
    );
}

/// The program reports an invalid log filter only if all other arguments are valid. A kubeconfig
/// replaces the cluster in which the pod would run, and the program doesn't read it before.
#[test]
fn variables_are_valid() {
    let mut command = process::program();
    command.args(["serve", "--kubeconfig=no-such-file", "--log-level=["]);
    for (name, value) in variables(&deployment()) {
        command.env(name, value.unwrap_or_else(|| NAME.to_owned()));
    }

    let output = command.output().expect("a run");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{stderr}");
    assert!(stderr.contains("--log-level"), "{stderr}");
    assert!(stderr.contains("is no filter"), "{stderr}");
}

#[test]
fn grace_period_covers_the_shutdown() {
    let configurations = objects("base/registration.yaml");
    let timeouts = configurations.iter().flat_map(|configuration| list(&configuration["webhooks"]));
    let timeout =
        timeouts.map(|webhook| webhook["timeoutSeconds"].as_u64().expect("seconds")).max();
    let longest_review = timeout.expect("webhooks") - 1;
    assert!(number("shutdown-grace") >= longest_review);

    let needed =
        number("drain-time") + HANDSHAKE_AND_FIRST_REQUEST + number("shutdown-grace") + LAST_RECORD;
    let given = deployment()["spec"]["template"]["spec"]["terminationGracePeriodSeconds"].as_u64();
    let given = given.expect("seconds");
    assert!((needed..needed + 10).contains(&given), "needs {needed} s, has {given} s");
}

#[test]
fn concurrent_reviews_fit_into_memory() {
    let limit = &container()["resources"]["limits"];
    let mebibytes: u64 = text(&limit["memory"]).trim_end_matches("Mi").parse().expect("Mi");
    let strangers =
        number("max-concurrent") * REVIEW_BYTES + number("max-connections") * CONNECTION_BYTES;
    let needed = strangers + SHORT_REVIEWS_BYTES + CACHE_BYTES + LOG_BYTES;
    assert!(needed < mebibytes * 1024 * 1024, "{needed} bytes, {limit}");
    assert_eq!(limit["cpu"], Value::Null, "a throttled server misses its deadlines");
}

#[test]
fn pods_meet_the_restricted_security_standard() {
    [deployment(), controller()].iter().for_each(check_restricted);
    let level = &object("base/namespace.yaml", "Namespace")["metadata"]["labels"];
    assert_eq!(level["pod-security.kubernetes.io/enforce"], "restricted");
}

fn check_restricted(deployment: &Value) {
    let spec = deployment["spec"]["template"]["spec"].clone();
    let pod = &spec["securityContext"];
    assert_eq!(
        (&pod["runAsNonRoot"], &pod["seccompProfile"]),
        (&json!(true), &json!({"type": "RuntimeDefault"}))
    );

    let expected = json!({
        "allowPrivilegeEscalation": false,
        "readOnlyRootFilesystem": true,
        "capabilities": {"drop": ["ALL"]},
    });

    assert_eq!(spec["containers"][0]["securityContext"], expected);
    let user = format!("USER {0}:{0}", pod["runAsUser"]);
    assert!(fs::read_to_string(path("Dockerfile")).expect("Dockerfile").contains(&user), "{user}");

    for field in ["hostNetwork", "hostPID", "hostIPC", "initContainers"] {
        assert_eq!(spec[field], Value::Null, "{field}");
    }
}

/// Otherwise Kubernetes would set variables such as `ETCD_WARDEN_PORT` for a Service called
/// `etcd-warden`.
#[test]
fn no_service_sets_variables_that_look_like_flags() {
    assert_eq!(deployment()["spec"]["template"]["spec"]["enableServiceLinks"], false);
}

#[test]
fn token_is_mounted_only_on_request() {
    assert_eq!(
        object("base/identity.yaml", "ServiceAccount")["automountServiceAccountToken"],
        false
    );
    assert_eq!(deployment()["spec"]["template"]["spec"]["automountServiceAccountToken"], true);
}

#[test]
fn rollout_and_drain_leave_one_server() {
    let spec = deployment()["spec"].clone();
    assert!(spec["replicas"].as_u64() >= Some(2));
    assert_eq!(spec["strategy"]["rollingUpdate"]["maxUnavailable"], 0);
    let budget = object("base/availability.yaml", "PodDisruptionBudget");
    assert_eq!(budget["spec"]["maxUnavailable"], 1);
    assert_eq!(budget["spec"]["unhealthyPodEvictionPolicy"], "AlwaysAllow");
}

#[test]
fn the_image_is_this_release() {
    assert_eq!(container()["image"], format!("{NAME}:{}", env!("CARGO_PKG_VERSION")));
    let chart = objects("chart/Chart.yaml").remove(0);
    let values = objects("chart/values.yaml").remove(0);
    assert_eq!([&chart["version"], &chart["appVersion"]], [env!("CARGO_PKG_VERSION"); 2]);
    assert_eq!(values["image"], container()["image"]);
    assert!(variables(&controller()).contains(&(
        "ETCD_WARDEN_ETCD_IMAGE".to_owned(),
        Some(text(&values["etcdImage"]).to_owned())
    )));

    let entry = format!("ENTRYPOINT [\"/{NAME}\"]");
    assert!(fs::read_to_string(path("Dockerfile")).expect("Dockerfile").contains(&entry));
}

#[test]
fn selectors_match_the_pods() {
    let labels = deployment()["spec"]["template"]["metadata"]["labels"].clone();
    let service = object("base/server.yaml", "Service");
    let metrics = object("components/monitoring/scraping.yaml", "Service");
    let policy = object("components/network-policy/network-policy.yaml", "NetworkPolicy");
    let mut selectors = vec![
        service["spec"]["selector"].clone(),
        deployment()["spec"]["selector"]["matchLabels"].clone(),
        object("base/availability.yaml", "PodDisruptionBudget")["spec"]["selector"]["matchLabels"]
            .clone(),
        policy["spec"]["podSelector"]["matchLabels"].clone(),
    ];

    for spread in list(&deployment()["spec"]["template"]["spec"]["topologySpreadConstraints"]) {
        selectors.push(spread["labelSelector"]["matchLabels"].clone());
    }
    for selector in selectors {
        assert_eq!(selector, labels);
    }

    let (controller, labels) = (controller(), labels.as_object().expect("labels").clone());
    let own = controller["spec"]["template"]["metadata"]["labels"].as_object().expect("labels");
    let policy = object("components/network-policy/controller.yaml", "NetworkPolicy");
    let spread =
        &controller["spec"]["template"]["spec"]["topologySpreadConstraints"][0]["labelSelector"];
    for selector in [&controller["spec"]["selector"], &policy["spec"]["podSelector"], spread] {
        assert_eq!(selector["matchLabels"].as_object(), Some(own));
    }

    assert_ne!(own, &labels, "no review is sent to a controller");
    for (key, value) in metrics["spec"]["selector"].as_object().expect("labels") {
        assert_eq!((own.get(key), labels.get(key)), (Some(value), Some(value)), "both are scraped");
    }
}

/// Other objects refer to ports by name, and these names must belong to the ports that the flags
/// open.
#[test]
fn referenced_ports_are_open() {
    let service = object("base/server.yaml", "Service");
    let metrics = object("components/monitoring/scraping.yaml", "Service");
    let policy = object("components/network-policy/network-policy.yaml", "NetworkPolicy");
    let container = container();
    let named: Vec<&str> =
        list(&container["ports"]).iter().map(|port| text(&port["name"])).collect();
    let used = [
        &service["spec"]["ports"][0]["targetPort"],
        &metrics["spec"]["ports"][0]["targetPort"],
        &container["livenessProbe"]["httpGet"]["port"],
        &container["readinessProbe"]["httpGet"]["port"],
        &policy["spec"]["ingress"][0]["ports"][0]["port"],
        &policy["spec"]["ingress"][1]["ports"][0]["port"],
    ];

    for port in used {
        assert!(named.contains(&text(port)), "{port}");
    }

    for (deployment, name, flag) in [
        (deployment(), "https", "listen"),
        (deployment(), "probes", "probes-listen"),
        (controller(), "probes", "probes-listen"),
    ] {
        let address = setting(&deployment, flag);
        let ports = list(&deployment["spec"]["template"]["spec"]["containers"][0]["ports"]);
        let port = ports.iter().find(|port| port["name"] == name).expect(name);
        assert!(address.ends_with(&format!(":{}", port["containerPort"])), "{address} {port}");
    }
}

#[test]
fn dockerfile_has_the_versions_of_the_package() {
    let file = fs::read_to_string(path("Dockerfile")).expect("Dockerfile");
    assert!(file.contains(concat!("ARG VERSION=", env!("CARGO_PKG_VERSION"), "\n")));
    assert!(file.contains(concat!("/rust:", env!("CARGO_PKG_RUST_VERSION"), "-")));
}

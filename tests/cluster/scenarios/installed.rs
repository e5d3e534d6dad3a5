//! Installs the product on an empty cluster and removes it again, as administrators do.

use std::io::Write as _;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::harness::api::Api;
use crate::harness::chart::{Chart, IMAGE};
use crate::harness::installed::{HOME, manifests, with_image};
use crate::harness::{
    Bed, Bystander, Etcd, IMAGE_3_6, Installed, Namespace, Options, Output, Shell, eventually,
    fixture, spec,
};
use crate::support::releases::Release;

const ETCD: &str = include_str!("../manifests/etcd.yaml");

/// The image in the manual's commands, and the one from which the scenarios upgrade to it.
const NEW_IMAGE: &str = concat!("registry.example/etcd-warden:", env!("CARGO_PKG_VERSION"));
const OLD_IMAGE: &str = "registry.example/etcd-warden:earlier";

/// A removal waits until the servers have drained.
const REMOVED: Duration = Duration::from_mins(2);

const SOON: Duration = Duration::from_secs(30);

/// The cluster-scoped kinds that the manifests install.
const CLUSTER_WIDE: &str = "namespaces,validatingwebhookconfigurations,mutatingwebhookconfigurations,validatingadmissionpolicies,validatingadmissionpolicybindings,clusterroles,clusterrolebindings";

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn from_an_empty_cluster_to_the_first_verdicts_and_to_nothing_left() {
    let installed = prepare_bed();
    let bed = &installed.bed;
    let shop = installed.namespace();
    // An etcd cluster that the server doesn't manage.
    shop.apply(ETCD);
    let bystander = Bystander::start(bed, &[&shop.name]);

    let start = Instant::now();
    installed.apply("crd");
    installed.apply("standalone");
    installed.rejects();
    writeln!(std::io::stderr(), "first rejection {:.1?} after the first apply", start.elapsed())
        .unwrap();
    create(&shop, "sound");
    installed.rolled_out();

    what_is_applied_again_stays(&installed);
    pods_of_the_namespace_are_restricted(&installed);
    the_two_tokens_open_nothing_else(&installed);

    shop.rolled_out("statefulset/etcd");
    let served = serving(&shop);
    remove(bed, "standalone");
    nothing_calls_us(bed);
    writes_pass(&shop);
    assert_eq!(serving(&shop), served, "the cluster that others run has not been touched");

    servers_first_and_then_their_registration(&installed, &shop);
    the_namespace_first_with_an_etcd_in_it(&installed, &shop);
    assert!(
        bed.kubectl(&["get", "customresourcedefinition", "etcds.druid.gardener.cloud"])
            .status
            .success()
    );
    shop.kubectl(&["get", "etcd", "sound"]).ok();
    bystander.is_unharmed("during three installations and removals");
}

/// Starts a bed that has the images which the manual and the manifests name.
fn prepare_bed() -> Installed {
    let bed = with_image(&Options::default());
    let values: Value =
        serde_saphyr::from_str(include_str!("../../../manifests/chart/values.yaml")).unwrap();
    let own = format!("docker.io/library/{IMAGE}");
    bed.containerd(&["images", "tag", &own, NEW_IMAGE, OLD_IMAGE]).ok();
    bed.containerd(&["images", "tag", IMAGE_3_6, values["etcdImage"].as_str().unwrap()]).ok();
    Installed::on(bed, &manifests("standalone"))
}

fn create(shop: &Namespace<'_>, name: &str) {
    let mut etcd = fixture("bootstrap-members/accepted-one-member.json");
    etcd["metadata"]["name"] = json!(name);
    shop.apply(&etcd.to_string());
}

/// Applies the manifests again, which is how an upgrade begins. What the servers have filled in
/// must stay, and kubectl must print no warning.
fn what_is_applied_again_stays(installed: &Installed) {
    stays(installed, || {
        let again = installed.bed.kubectl(&["apply", "--kustomize", &manifests("standalone")]);
        assert_eq!(again.stderr, "");
        again.ok();
    });
}

/// Checks that the servers' CA and certificates are the same after `apply`.
fn stays(installed: &Installed, apply: impl FnOnce()) {
    let filled_in = || {
        let secret = installed
            .kubectl(&["get", "secret", "etcd-warden-ca", "--output=jsonpath={.data}"])
            .ok();
        let registration = installed.registration("validatingwebhookconfiguration");
        (secret, registration["webhooks"].clone())
    };

    let before = filled_in();
    assert!(before.0.contains("ca.key"), "the CA's Secret is empty");
    apply();
    assert_eq!(filled_in(), before);
}

fn pods_of_the_namespace_are_restricted(installed: &Installed) {
    let stderr =
        installed.kubectl(&["run", "other", "--image=docker.io/local/etcd:3.6"]).rejected();
    assert!(stderr.contains("violates PodSecurity \"restricted:latest\""), "{stderr}");
}

/// Method and path of requests that a stolen token must not allow.
const FORBIDDEN: [(&str, &str); 18] = [
    ("DELETE", "/api/v1/namespaces/etcd-warden/secrets/etcd-warden-ca"),
    ("POST", "/api/v1/namespaces/etcd-warden/serviceaccounts/etcd-warden/token"),
    ("POST", "/api/v1/namespaces/kube-system/pods/another/exec"),
    ("PUT", "/api/v1/namespaces/kube-system/pods/another"),
    ("POST", "/apis/apps/v1/namespaces/kube-system/daemonsets"),
    ("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"),
    ("GET", "/api/v1/nodes"),
    ("POST", "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"),
    ("PUT", "/apis/coordination.k8s.io/v1/namespaces/etcd-warden/leases/another"),
    ("PATCH", "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/another"),
    ("PUT", "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/etcd-warden"),
    ("DELETE", "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/etcd-warden"),
    ("POST", "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"),
    ("POST", "/apis/druid.gardener.cloud/v1alpha1/namespaces/default/etcds"),
    ("PUT", "/apis/druid.gardener.cloud/v1alpha1/namespaces/default/etcds/sound"),
    ("DELETE", "/apis/druid.gardener.cloud/v1alpha1/namespaces/default/etcds/sound"),
    ("PUT", "/apis/events.k8s.io/v1/namespaces/default/events/another"),
    ("PATCH", "/apis/rbac.authorization.k8s.io/v1/clusterroles/etcd-warden"),
];

/// What only the controller's token allows.
const FORBIDDEN_TO_THE_SERVER: [(&str, &str); 7] = [
    ("GET", "/api/v1/secrets"),
    ("GET", "/api/v1/namespaces/etcd-warden/secrets"),
    ("POST", "/api/v1/namespaces/etcd-warden/pods"),
    ("POST", "/api/v1/namespaces/etcd-warden/secrets"),
    ("GET", "/api/v1/namespaces/etcd-warden/secrets/another"),
    ("GET", "/api/v1/namespaces/kube-system/secrets/etcd-warden-ca"),
    ("DELETE", "/api/v1/namespaces/default/persistentvolumeclaims/another"),
];

/// What the admission server needs to read, and what the controller needs.
const NEEDED: [(&str, &[&str]); 2] = [
    (
        "etcd-warden",
        &[
            "/api/v1/namespaces/etcd-warden/secrets/etcd-warden-ca",
            "/apis/coordination.k8s.io/v1/namespaces/etcd-warden/leases/etcd-warden",
            "/apis/druid.gardener.cloud/v1alpha1/etcds",
            "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/etcd-warden",
            "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/etcd-warden",
        ],
    ),
    (
        "etcd-warden-controller",
        &[
            "/apis/coordination.k8s.io/v1/namespaces/etcd-warden/leases/etcd-warden-loop",
            "/apis/druid.gardener.cloud/v1alpha1/etcds",
            "/apis/apps/v1/statefulsets",
            "/apis/rbac.authorization.k8s.io/v1/roles",
            "/api/v1/pods",
        ],
    ),
];

/// Checks that each token allows what its process needs and nothing else, not even what only the
/// other process needs.
fn the_two_tokens_open_nothing_else(installed: &Installed) {
    for (account, needed) in NEEDED {
        let token = installed.kubectl(&["create", "token", account]).ok();
        let thief = Api::with_token(installed.bed.kubeconfig(), token.trim());
        for path in needed {
            thief.get(path).ok();
        }

        // RBAC can't limit the controller to the Secrets of Etcds.
        let of_the_other = NEEDED
            .iter()
            .flat_map(|(_, needed)| *needed)
            .filter(|path| !needed.contains(path) && !path.contains("/secrets/"));
        let own = FORBIDDEN_TO_THE_SERVER.into_iter().filter(|_| account == "etcd-warden");
        for (method, path) in
            FORBIDDEN.into_iter().chain(own).chain(of_the_other.map(|path| ("GET", *path)))
        {
            let body = json!({});
            let content = match method {
                "PATCH" => crate::harness::api::Content::MergePatch,
                _ => crate::harness::api::Content::Object,
            };
            let body = (method != "GET").then_some((&body, content));
            let answer = thief.request(method, path, body, &Value::Null);
            assert_eq!(answer.code, 403, "{account}: {method} {path}: {}", answer.body);
        }
    }
}

/// Writes and reads through the etcd cluster that the server doesn't manage. Returns the UIDs and
/// restart counts of its pods.
fn serving(shop: &Namespace<'_>) -> String {
    let etcdctl = |arguments: &[&str]| {
        shop.exec("etcd-0", &[&["etcdctl", "--endpoints=etcd-client:2379"], arguments].concat())
    };
    eventually(SOON, "the cluster that others run serves", || {
        etcdctl(&["put", "color", "blue"]).attempt()?;
        etcdctl(&["get", "color"]).attempt()
    });
    let started = "--output=jsonpath={range .items[*]}{.metadata.uid} \
                   {.status.containerStatuses[*].restartCount} {end}";
    shop.kubectl(&["get", "pods", "--selector=app=etcd", started]).ok()
}

#[track_caller]
fn remove(bed: &Bed, folder: &str) {
    bed.kubectl(&[
        "delete",
        "--kustomize",
        &manifests(folder),
        "--ignore-not-found",
        "--timeout=120s",
    ])
    .ok();
}

fn nothing_calls_us(bed: &Bed) {
    let left = bed.kubectl(&["get", CLUSTER_WIDE, "--output=name"]).ok();
    let ours: Vec<&str> = left.lines().filter(|name| name.contains("etcd-warden")).collect();
    assert!(ours.is_empty(), "{ours:?}");
    let roles =
        bed.kubectl(&["get", "roles,rolebindings", "--all-namespaces", "--output=name"]).ok();
    assert!(!roles.contains("etcd-warden"), "{roles}");
}

/// Checks that the API server calls no webhook any more: it accepts even an Etcd that breaks a
/// rule.
fn writes_pass(shop: &Namespace<'_>) {
    let mut broken = fixture("bootstrap-peer-url-host/rejected-below-localhost.json");
    broken["metadata"]["name"] = json!("unjudged");
    eventually(SOON, "the API server has heard that it needn't ask", || {
        shop.kubectl_with(&["apply", "--filename", "-"], &broken.to_string()).attempt()
    });
    shop.kubectl(&["annotate", "--overwrite", "etcd", "sound", "note=written"]).ok();
    shop.kubectl(&["delete", "etcd", "unjudged"]).ok();
}

/// Runs the first commands below a heading of the manual, with this image, and with more arguments
/// for Helm.
fn follow(
    installed: &Installed,
    chart: &Chart,
    heading: &str,
    image: &str,
    arguments: &str,
) -> Output {
    let architecture = "--output=jsonpath={.status.nodeInfo.architecture}";
    let architecture = installed.kubectl(&["get", "node/node-1", architecture]).ok();
    let commands =
        Shell::block(heading, 0).replace(NEW_IMAGE, image).replace("amd64", &architecture);
    let commands =
        commands.replace(concat!(env!("CARGO_PKG_VERSION"), ".tgz"), &(chart.version() + ".tgz"));
    chart.run(
        &format!("helm() {{ command helm \"$@\" {arguments}; }}\n{commands}"),
        Some(&installed.bed),
    )
}

/// Returns the images of all pods, and those that the controllers give to agents.
fn images(installed: &Installed) -> String {
    let agent = "{.items[*].spec.containers[0].env[?(@.name=='ETCD_WARDEN_AGENT_IMAGE')].value}";
    let output = format!("--output=jsonpath={{.items[*].spec.containers[0].image}} {agent}");
    installed.kubectl(&["get", "pods", &output]).ok()
}

fn until_all_have_image(installed: &Installed, image: &str) {
    eventually(
        REMOVED,
        &format!("two servers, two controllers and their agents have {image}"),
        || {
            let images = images(installed);
            if images == [image; 6].join(" ") { Ok(()) } else { Err(images) }
        },
    );
}

/// Follows the manual's upgrade, and checks that all pods and the members' agent get the new image.
fn upgrade_with_helm(installed: &Installed, chart: &Chart, arguments: &str) {
    let before = images(installed);
    assert!(before.contains(OLD_IMAGE), "{before}");
    assert!(!before.contains(NEW_IMAGE), "{before}");

    stays(installed, || {
        follow(installed, chart, "Upgrade with Helm", NEW_IMAGE, arguments).ok();
    });
    until_all_have_image(installed, NEW_IMAGE);
}

/// Checks that each server listens on port 10250, and that the API server reaches one there.
fn servers_listen_on_10250(installed: &Installed) {
    installed.validates();
    let logs = installed.logs();
    assert_eq!(logs.matches(r#""https":"[::]:10250""#).count(), 2, "{logs}");
}

/// Installs, configures and upgrades the Helm chart, which takes over the definition and its Etcds.
fn with_helm(installed: &Installed, chart: &Chart) {
    follow(installed, chart, "With Helm", OLD_IMAGE, "--take-ownership").ok();
    follow(installed, chart, "Settings with Helm", OLD_IMAGE, "--set warnOnly=false").ok();
    upgrade_with_helm(installed, chart, "");
    servers_listen_on_10250(installed);

    eventually(SOON, "a server has written the rejection to its audit log", || {
        let list = |pod: &String| {
            installed.kubectl(&["exec", pod, "--", "/etcd-warden", "audit", "list"]).stdout
        };
        installed.pods().iter().any(|pod| list(pod).contains("labels"))
    });
}

/// Installs the manifests of a release, and applies this release's over them.
fn upgrade_manifests(installed: &Installed, released: &Chart) {
    let apply = format!(
        "for folder in crd standalone; do
           kubectl kustomize manifests/$folder | sed 's/ etcd-warden:[0-9.]*$/ {IMAGE}/' | kubectl apply -f -
         done"
    );
    released.run(&apply, Some(&installed.bed)).ok();
    installed.validates();
    what_is_applied_again_stays(installed);
    installed.validates();
}

#[test]
#[ignore = "needs a test bed and Git's history: tests/run rollouts"]
fn released_manifests_and_chart_can_be_upgraded() {
    let installed = prepare_bed();
    let released = Chart::sources_of(Release::latest().version);
    upgrade_manifests(&installed, &released);
    remove(&installed.bed, "standalone");

    let listen = "--take-ownership --set 'server.flags.listen=[::]:10250'";
    follow(&installed, &released, "With Helm", OLD_IMAGE, listen).ok();
    servers_listen_on_10250(&installed);
    // kubectl has installed the CRD, and still manages its fields.
    upgrade_with_helm(&installed, &Chart::package(), "--force-conflicts");
    servers_listen_on_10250(&installed);
}

#[test]
#[ignore = "needs a test bed and Git's history: tests/run rollouts"]
fn installation_of_0_3_0_upgrades_and_leaves_nothing() {
    let installed = super::releases::install_release("0.3.0");
    let bed = &installed.bed;
    let has_both_bundles = || {
        installed.validates();
        let webhooks = installed.registration("mutatingwebhookconfiguration")["webhooks"].take();
        assert_eq!(webhooks[0]["clientConfig"], webhooks[1]["clientConfig"]);
    };
    installed.apply("crd");
    what_is_applied_again_stays(&installed);
    has_both_bundles();
    // Without its CRD, a restarted API server can't prepare the policies that read Etcds.
    bed.kubectl(&["annotate", "crd", "--all", "etcd-warden.dev/allow-deletion=true"]).ok();
    remove(bed, "crd");
    bed.restart_api_server();
    super::protection::disable_policies(&bed.namespace());
    bed.kubectl(&["delete", "namespace", HOME, "--timeout=3m"]).ok();
    remove(bed, "standalone");
    nothing_calls_us(bed);

    let earlier = format!("docker.io/library/{}", Release::named("0.3.0").image());
    bed.containerd(&["images", "tag", &earlier, OLD_IMAGE]).ok();
    bed.containerd(&["images", "tag", &format!("docker.io/library/{IMAGE}"), NEW_IMAGE]).ok();
    follow(&installed, &Chart::sources_of("0.3.0"), "With Helm", OLD_IMAGE, "--set warnOnly=false")
        .ok();
    let chart = Chart::package();
    upgrade_with_helm(&installed, &chart, "");
    has_both_bundles();
    go_back_from_a_limited_controller(&installed, &chart);
    follow(&installed, &chart, "Uninstall with Helm", NEW_IMAGE, "").ok();
    nothing_calls_us(bed);
    remove(bed, "crd");
}

/// The earlier controller ignores `namespaces`, and needs its permissions in all of them.
fn go_back_from_a_limited_controller(installed: &Installed, chart: &Chart) {
    follow(installed, chart, "Upgrade with Helm", NEW_IMAGE, "--set 'namespaces={default}'").ok();
    follow(installed, chart, "Upgrade with Helm", OLD_IMAGE, "--set namespaces=null").ok();
    until_all_have_image(installed, OLD_IMAGE);
    installed.validates();

    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &spec(1, IMAGE_3_6));
    main.until_ready();
    main.delete();
    main.until_gone();
}

/// Those manifests have flags as arguments, so their chart ignores these flags in its values.
#[test]
#[ignore = "needs a test bed and Git's history: tests/run rollouts"]
fn manifests_and_chart_of_0_2_0_can_be_upgraded() {
    let (installed, released) = (prepare_bed(), Chart::sources_of("0.2.0"));
    let bed = &installed.bed;
    upgrade_manifests(&installed, &released);
    let arguments = "--output=jsonpath={.items[*].spec.template.spec.containers[0].args}";
    assert_eq!(
        installed.kubectl(&["get", "deployments", arguments]).ok(),
        r#"["serve"] ["controller"]"#
    );
    remove(bed, "standalone");

    let ignored = "--take-ownership --set 'server.flags.listen=[::]:10250'";
    follow(&installed, &released, "With Helm", OLD_IMAGE, ignored).ok();
    installed.validates();
    assert!(installed.logs().contains(r#""https":"[::]:9443""#));
    let chart = Chart::package();
    let error = chart.apply(bed, "upgrade", &["--reuse-values"]).rejected();
    assert!(error.contains(&format!("--reset-then-reuse-values --set image={IMAGE}")), "{error}");
    let lease = |name, field: &str| {
        let output = format!("--output=jsonpath={{{field}}}");
        installed.kubectl(&["get", "lease", name, "--ignore-not-found", &output]).ok()
    };
    installed
        .kubectl(&["annotate", "lease", "etcd-warden-loop", "helm.sh/resource-policy=keep"])
        .ok();
    let before = ["etcd-warden-loop", "etcd-warden"].map(|name| lease(name, ".metadata.uid"));
    // kubectl has installed the CRD, and still manages its fields.
    upgrade_with_helm(&installed, &chart, "--force-conflicts");
    assert_eq!(
        lease("etcd-warden-loop", ".metadata.uid"),
        before[0],
        "Helm keeps the annotated Lease"
    );
    assert_ne!(lease("etcd-warden", ".metadata.uid"), before[1], "Helm deletes the other Lease");
    eventually(SOON, "a server has created its Lease again", || {
        !lease("etcd-warden", ".spec.holderIdentity").is_empty()
    });
    servers_listen_on_10250(&installed);
    chart.apply(bed, "upgrade", &["--reuse-values", "--set=warnOnly=false"]).ok();
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn mounted_client_ca_shuts_out_other_clients() {
    let chart = Chart::package();
    let installed = Installed::start_with_helm(&chart, &["--set=server.replicas=1"]);

    // Any CA will do, as this API server has no client certificate.
    let values = json!({
        "flags": {"client-ca": "/client-ca/ca.crt"},
        "volumes": [{"name": "client-ca", "configMap": {"name": "kube-root-ca.crt"}}],
        "volumeMounts": [{"name": "client-ca", "mountPath": "/client-ca"}],
    });

    let values = format!("--set-json=server={values}");
    chart.apply(&installed.bed, "upgrade", &["--reset-then-reuse-values", "--wait", &values]).ok();
    let etcd = fixture("bootstrap-members/accepted-one-member.json").to_string();
    eventually(REMOVED, "the server demands a certificate", || {
        let create = ["--namespace=default", "create", "--dry-run=server", "--filename=-"];
        let stderr = installed.bed.kubectl_with(&create, &etcd).stderr;
        if stderr.contains("tls: certificate required") { Ok(()) } else { Err(stderr) }
    });
}

fn servers_first_and_then_their_registration(installed: &Installed, shop: &Namespace<'_>) {
    let chart = Chart::sources();
    with_helm(installed, &chart);
    installed.kubectl(&["delete", "deployment", "etcd-warden", "--cascade=foreground"]).ok();
    let stderr = shop.kubectl(&["delete", "etcd", "sound"]).rejected();
    assert!(stderr.contains("failed calling webhook \"validate.etcd-warden.dev\""), "{stderr}");

    follow(installed, &chart, "Uninstall with Helm", NEW_IMAGE, "").ok();
    nothing_calls_us(&installed.bed);
    writes_pass(shop);
}

/// Deletes the server's namespace with an Etcd in it. Afterwards, no server is left that could
/// allow the Etcd's deletion.
fn the_namespace_first_with_an_etcd_in_it(installed: &Installed, shop: &Namespace<'_>) {
    installed.apply("standalone");
    installed.validates();
    let mut etcd = fixture("bootstrap-members/accepted-one-member.json");
    etcd["metadata"]["name"] = json!("misplaced");

    let create = ["--namespace", HOME, "create", "--filename", "-"];
    installed.bed.kubectl_with(&create, &etcd.to_string()).ok();
    installed.bed.kubectl(&["delete", "namespace", HOME, "--wait=false"]).ok();
    eventually(REMOVED, "the servers are gone", || installed.pods().is_empty());

    // An Etcd that the controller has run keeps its finalizer until a controller or this patch
    // removes it. Without the webhook configurations, no server has to allow the patch.
    let registrations = "validatingwebhookconfiguration,mutatingwebhookconfiguration";
    installed.kubectl(&["delete", registrations, "etcd-warden"]).ok();

    let free = r#"--patch={"metadata":{"finalizers":null}}"#;
    eventually(SOON, "the Etcd is freed", || {
        let freed = installed.kubectl(&["patch", "etcd", "misplaced", "--type=merge", free]);
        freed.status.success() || freed.stderr.contains("NotFound")
    });
    remove(&installed.bed, "standalone");
    eventually(REMOVED, "the namespace is gone", || {
        installed.bed.kubectl(&["get", "namespace", HOME]).stderr.contains("NotFound")
    });
    nothing_calls_us(&installed.bed);
    writes_pass(shop);
}

//! The takeover from etcd-druid and the way back. The test writes what etcd-druid's controller
//! would, with real etcd in the pods.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};

use super::backups::backed_up;
use crate::harness::certificates::{secrets, with_tls};
use crate::harness::chart::Chart;
use crate::harness::installed::{manifests, with_image};
use crate::harness::{
    Etcd, IMAGE_3_5, Installed, Namespace, Options, Shell, Writer, eventually, spec,
};
use crate::support::pem::Authority;

const SOON: Duration = Duration::from_mins(3);
const FINALIZER: &str = "druid.gardener.cloud/etcd-druid";
const ROLE: &str = "druid.gardener.cloud:etcd:main";
const WRAPPER: &str = "registry.example/etcd-wrapper:v0.6.2";
const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
/// The key of the CAs in Gardener's Secrets.
const BUNDLE: &str = "bundle.crt";

/// The Secret volumes of etcd-druid's pods: the name, the reference in the spec, the mount path,
/// and the containers.
const SECRET_VOLUMES: [(&str, &str, &str, &[&str]); 9] = [
    ("etcd-ca", "/etcd/clientUrlTls/tlsCASecretRef", "/var/etcd/ssl/ca", &[ETCD, SIDECAR]),
    ("etcd-server-tls", "/etcd/clientUrlTls/serverTLSSecretRef", "/var/etcd/ssl/server", &[ETCD]),
    (
        "etcd-client-tls",
        "/etcd/clientUrlTls/clientTLSSecretRef",
        "/var/etcd/ssl/client",
        &[ETCD, SIDECAR],
    ),
    ("etcd-peer-ca", "/etcd/peerUrlTls/tlsCASecretRef", "/var/etcd/ssl/peer/ca", &[ETCD]),
    (
        "etcd-peer-server-tls",
        "/etcd/peerUrlTls/serverTLSSecretRef",
        "/var/etcd/ssl/peer/server",
        &[ETCD],
    ),
    ("backup-restore-ca", "/backup/tls/tlsCASecretRef", "/var/etcdbr/ssl/ca", &[ETCD]),
    (
        "backup-restore-server-tls",
        "/backup/tls/serverTLSSecretRef",
        "/var/etcdbr/ssl/server",
        &[SIDECAR],
    ),
    ("backup-restore-client-tls", "/backup/tls/clientTLSSecretRef", "/var/etcdbr/ssl/client", &[]),
    ("etcd-backup-secret", "/backup/store/secretRef", "/var/etcd-backup", &[SIDECAR]),
];
const ETCD: &str = "etcd";
const SIDECAR: &str = "backup-restore";
/// Runs the command in the first line of the configuration.
const RUN_COMMENT: &str = r#"read -r hash line </var/etcd/config/etcd.conf.yaml; eval "$line""#;

/// etcd-druid, for an Etcd `main`.
struct Druid<'a> {
    shop: &'a Namespace<'a>,
    spec: Value,
}

impl<'a> Druid<'a> {
    fn has_tls(&self) -> bool {
        self.spec["etcd"]["peerUrlTls"].is_object()
    }

    /// Returns the command line that its configuration stands for.
    fn command(&self) -> String {
        let (scheme, mut tls) = (if self.has_tls() { "https" } else { "http" }, Vec::new());
        let url =
            |pod: &str, port| format!("{scheme}://{pod}.main-peer.{}.svc:{port}", self.shop.name);
        for (prefix, folder) in [("", "/var/etcd/ssl"), ("peer-", "/var/etcd/ssl/peer")] {
            tls.extend(self.has_tls().then(|| {
                format!(
                    "--{prefix}client-cert-auth --{prefix}trusted-ca-file={folder}/ca/{BUNDLE} \
                     --{prefix}cert-file={folder}/server/tls.crt \
                     --{prefix}key-file={folder}/server/tls.key"
                )
            }));
        }

        let all = [0, 1, 2]
            .map(|ordinal| format!("main-{ordinal}={}", url(&format!("main-{ordinal}"), 2380)));
        format!(
            "exec etcd --name=$HOSTNAME --data-dir=/var/etcd/data/new.etcd --initial-cluster={} \
             --initial-advertise-peer-urls={} --advertise-client-urls={} \
             --listen-peer-urls={scheme}://0.0.0.0:2380 \
             --listen-client-urls={scheme}://0.0.0.0:2379 \
             --listen-metrics-urls=http://0.0.0.0:9095 {}",
            all.join(","),
            url("$HOSTNAME", 2380),
            url("$HOSTNAME", 2379),
            tls.join(" ")
        )
    }

    /// Returns the configuration of etcd-druid 0.40. Its first line is a comment with the command.
    fn config(&self) -> String {
        let scheme = if self.has_tls() { "https" } else { "http" };
        let urls = |port: u16| -> Value {
            let domain = format!("main-peer.{}.svc", self.shop.name);
            let entry = |pod| (pod, json!([format!("{scheme}://{pod}.{domain}:{port}")]));
            ["main-0", "main-1", "main-2"].into_iter().map(entry).collect()
        };
        let config = json!({
            "auto-compaction-mode": "periodic",
            "auto-compaction-retention": "15m",
            "quota-backend-bytes": 32 << 20,
            "snapshot-count": 10_000,
            "metrics": "basic",
            "enable-grpc-gateway": false,
            "initial-advertise-peer-urls": urls(2380),
            "advertise-client-urls": urls(2379),
        });
        format!("# {}\n{config}\n", self.command())
    }

    fn pod(&self) -> Value {
        let user = if self.spec["runAsRoot"] == true { 0 } else { 65532 };
        let data = json!({"name": "main", "mountPath": "/var/etcd/data"});
        let config = json!({
            "name": "main-config",
            "items": [{"key": "etcd.conf.yaml", "path": "etcd.conf.yaml"}]
        });
        let mut volumes = vec![json!({"name": "etcd-config-file", "configMap": config})];

        let mut secrets = Vec::new();
        for (name, reference, path, containers) in SECRET_VOLUMES {
            let Some(secret) = self.spec.pointer(reference) else { continue };
            // Without `items`: its programs get the CA's key as an argument.
            volumes.push(json!({
                "name": name,
                "secret": {"secretName": secret["name"], "defaultMode": 0o640}
            }));
            secrets.push((containers, json!({"name": name, "mountPath": path})));
        }

        let mounts = |container: &str| -> Vec<Value> {
            let secrets = secrets.iter().filter(|(containers, _)| containers.contains(&container));
            let config = json!({"name": "etcd-config-file", "mountPath": "/var/etcd/config"});
            [data.clone(), config]
                .into_iter()
                .chain(secrets.map(|(_, mount)| mount.clone()))
                .collect()
        };
        json!({
            "serviceAccountName": "main", "enableServiceLinks": false, "volumes": volumes,
            "securityContext": {"runAsUser": user, "runAsGroup": user, "fsGroup": user},
            // A bed's volumes ignore `fsGroup`.
            "initContainers": [{
                "name": "change-permissions",
                "image": IMAGE_3_5,
                "command": ["busybox", "chown", format!("{user}:{user}"), "/var/etcd/data"],
                "securityContext": {"runAsUser": 0}, "volumeMounts": [data],
            }],
            "containers": [{
                "name": ETCD,
                "image": IMAGE_3_5,
                "command": ["sh", "-c", RUN_COMMENT],
                "volumeMounts": mounts(ETCD),
                "readinessProbe": {
                    "httpGet": {"path": "/health", "port": 9095},
                    "periodSeconds": 2
                },
            }, {
                "name": SIDECAR,
                "image": IMAGE_3_5,
                "command": ["sh", "-c", "trap exit TERM; busybox sleep 86400 & wait"],
                "volumeMounts": mounts(SIDECAR),
            }],
        })
    }

    /// Returns etcd-druid's objects, each with its API version, kind and name.
    fn objects(&self, common: &Value) -> [(&'static str, &'static str, &'static str, Value); 8] {
        let mut pods = common.clone();
        pods["app.kubernetes.io/component"] = "etcd-statefulset".into();
        let ports = json!([
            {"name": "client", "port": 2379}, {"name": "server", "port": 2380},
            {"name": "backuprestore", "port": 8080}
        ]);
        let claim = json!({
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": "64Mi"}}
        });
        let rbac = "rbac.authorization.k8s.io/v1";
        [
            ("v1", "ServiceAccount", "main", json!({"automountServiceAccountToken": true})),
            (
                rbac,
                "Role",
                ROLE,
                json!({
                    "rules": [{
                        "apiGroups": ["coordination.k8s.io"],
                        "resources": ["leases"],
                        "verbs": ["patch"]
                    }]
                }),
            ),
            (
                rbac,
                "RoleBinding",
                ROLE,
                json!({
                    "roleRef": {
                        "apiGroup": "rbac.authorization.k8s.io",
                        "kind": "Role",
                        "name": ROLE
                    },
                    "subjects": [{
                        "kind": "ServiceAccount",
                        "name": "main",
                        "namespace": self.shop.name
                    }],
                }),
            ),
            ("v1", "ConfigMap", "main-config", json!({"data": {"etcd.conf.yaml": self.config()}})),
            ("v1", "Service", "main-client", json!({"spec": {"selector": pods, "ports": ports}})),
            (
                "v1",
                "Service",
                "main-peer",
                json!({"spec": {
                    "clusterIP": "None",
                    "publishNotReadyAddresses": true,
                    "selector": pods,
                    "ports": [{"name": "peer", "port": 2380}],
                }}),
            ),
            (
                "policy/v1",
                "PodDisruptionBudget",
                "main",
                json!({"spec": {"minAvailable": 2, "selector": {"matchLabels": common}}}),
            ),
            (
                "apps/v1",
                "StatefulSet",
                "main",
                json!({"spec": {
                    "replicas": 3,
                    "serviceName": "main-peer",
                    "podManagementPolicy": "Parallel",
                    "selector": {"matchLabels": common},
                    "template": {"metadata": {"labels": pods}, "spec": self.pod()},
                    "volumeClaimTemplates": [{"metadata": {"name": "main"}, "spec": claim}],
                }}),
            ),
        ]
    }

    /// Writes each object as a whole, and waits for the rollout.
    fn reconcile(&self) {
        let common = json!({MANAGED_BY: "etcd-druid", "app.kubernetes.io/part-of": "main"});
        let uid = Etcd::named(self.shop, "main").object()["metadata"]["uid"].take();
        let owner = json!({
            "apiVersion": "druid.gardener.cloud/v1alpha1",
            "kind": "Etcd",
            "name": "main",
            "uid": uid,
            "controller": true
        });
        for (version, kind, name, mut object) in self.objects(&common) {
            let owners = if uid.is_null() { json!([]) } else { json!([owner]) };
            (object["apiVersion"], object["kind"]) = (version.into(), kind.into());
            object["metadata"] = json!({"name": name, "labels": common, "ownerReferences": owners});
            eventually(SOON, "etcd-druid writes its object", || {
                let write = |verb| {
                    self.shop.kubectl_with(
                        &[verb, "--field-manager=etcd-druid", "--filename=-"],
                        &object.to_string(),
                    )
                };
                write("replace").attempt().or_else(|_| write("create").attempt())
            });
        }

        eventually(SOON, "etcd-druid's pods are ready", || {
            let template = r"--output=jsonpath={range .items[*]}{.spec.initContainers[0].name} {.status.containerStatuses[*].ready};{end}";
            let found = self
                .shop
                .kubectl(&["get", "pods", "--selector=app.kubernetes.io/part-of=main", template])
                .ok();
            if found == "change-permissions true true;".repeat(3) { Ok(()) } else { Err(found) }
        });

        let status = json!({"status": {"conditions": [{
            "type": "BackupReady", "status": "True", "reason": "BackupSucceeded", "message": "",
            "lastTransitionTime": "2026-12-20T10:00:00Z", "lastUpdateTime": "2026-12-20T10:00:00Z",
        }]}});

        if !uid.is_null() {
            self.shop
                .kubectl(&[
                    "patch",
                    "etcd",
                    "main",
                    "--subresource=status",
                    "--type=merge",
                    "--patch",
                    &status.to_string(),
                ])
                .ok();
        }
    }

    /// Creates the cluster. Its objects come first, since etcd-warden's controller is installed
    /// already.
    fn start(&self) -> Etcd<'a> {
        self.reconcile();
        let mut spec = self.spec.clone();
        spec["etcd"]["image"] = WRAPPER.into();
        let metadata = json!({"name": "main", "finalizers": [FINALIZER]});
        self.shop.apply(
            &json!({
                "apiVersion": "druid.gardener.cloud/v1alpha1",
                "kind": "Etcd",
                "metadata": metadata,
                "spec": spec
            })
            .to_string(),
        );
        self.reconcile();

        let mut main = Etcd::named(self.shop, "main");
        let files =
            [("cacert", "client/ca.crt"), ("cert", "client/tls.crt"), ("key", "client/tls.key")];
        main.flags = files
            .iter()
            .filter(|_| self.has_tls())
            .map(|(flag, file)| format!("--{flag}=/var/etcd/ssl/{file}"))
            .collect();
        main.until("TakenOver", "False", "the controller leaves it alone");

        assert_eq!(main.object()["metadata"]["finalizers"], json!([FINALIZER]));
        main
    }

    /// Returns what must stay through all of it.
    fn identity(&self, main: &Etcd<'_>) -> (Value, String) {
        let objects = ["get", "pvc", "--output=jsonpath={.items[*].metadata.uid}"];
        let service = ["get", "service", "main-client", "--output=jsonpath={.spec.clusterIP}"];
        (
            json!([self.shop.kubectl(&objects).ok(), self.shop.kubectl(&service).ok()]),
            format!("{:?}", main.members(0)),
        )
    }

    fn assert_nothing_is_left(&self) {
        let kinds =
            "pods,pvc,services,configmaps,statefulsets,serviceaccounts,roles,rolebindings,pdb";
        let all = self
            .shop
            .kubectl(&["get", kinds, "--selector=app.kubernetes.io/part-of=main", "--output=json"])
            .ok();

        for left in ["etcd-druid", "backuprestore", "etcd.conf.yaml", ":takeover", "leases"] {
            assert!(!all.contains(left), "{left} in {all}");
        }
    }
}

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn a_cluster_of_etcd_druid_is_taken_over_in_place() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let druid = Druid { shop: &shop, spec: spec(3, IMAGE_3_5) };
    let main = druid.start();
    let (before, writer) =
        (druid.identity(&main), Writer::start(&shop, "http://main-client:2379", None));
    let shell = Shell::new(&shop, IMAGE_3_5);

    main.change(&json!({"runAsRoot": false}));
    let (object, refused) = (main.object(), shell.run("etcd-warden takeover main -n shop"));
    assert!(!refused.status.success(), "{refused:?}");
    assert!(refused.stdout.contains("spec.runAsRoot differs"), "{refused:?}");
    assert_eq!(main.object(), object);
    main.change(&json!({"runAsRoot": true}));

    println!("{}", shell.follow("Take over from etcd-druid", 1));
    let pods = [0, 1, 2]
        .map(|ordinal| main.pod(ordinal)["metadata"]["labels"]["controller-revision-hash"].take());
    let revision = shop
        .kubectl(&[
            "get",
            "statefulset",
            "main",
            "--output=jsonpath={.metadata.generation} {.status.updateRevision}",
        ])
        .ok();
    assert!(
        pods.iter().all(|pod| format!("1 {}", pod.as_str().unwrap()) == revision),
        "each pod is replaced once: {revision}"
    );
    druid.assert_nothing_is_left();
    let config =
        shop.kubectl(&["get", "configmap", "main-config", "--output=jsonpath={.data}"]).ok();
    assert!(config.contains("15m"), "the retention stays: {config}");
    assert_eq!(main.object()["spec"]["etcd"]["defragmentationSchedule"], "0 0 */3 * *");
    assert_eq!(main.object()["metadata"]["finalizers"], json!(["etcd-warden.dev/leave"]));
    assert_eq!(druid.identity(&main), before);
    println!("the longest pause was {:.1?}", writer.longest_pause());
    writer.nothing_is_lost_by(&main, 0);
}

/// Kills the controllers at each new message, until the condition has this text.
fn kill_at_every_stage(
    installed: &Installed,
    main: &Etcd<'_>,
    end: &str,
    mut then: impl FnMut(&str),
) {
    let mut seen = BTreeSet::new();
    eventually(4 * SOON, end, || {
        let (_, message) = main.condition("TakenOver");
        let is_end = message.contains(end) && !seen.is_empty();
        if !message.contains(end) && !message.contains("waits: ") && seen.insert(message.clone()) {
            installed.kill_controllers();
            then(&message);
        }
        if is_end { Ok(()) } else { Err(message) }
    });
    println!("killed at: {seen:#?}");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_takeover_with_tls_outlives_kills_and_leads_back() {
    let installed = Installed::start_with_controller();
    let shop = installed.namespace();
    let authority = Authority::new("CA");
    secrets(&shop, "main", &authority);
    let only_bundle = json!({"data": {"ca.crt": null}, "stringData": {BUNDLE: authority.pem}});
    shop.kubectl(&["patch", "secret", "ca", "--type=merge", "--patch", &only_bundle.to_string()])
        .ok();
    let mut wanted = with_tls(backed_up(&shop));
    for port in ["clientUrlTls", "peerUrlTls"] {
        wanted["etcd"][port]["tlsCASecretRef"]["dataKey"] = BUNDLE.into();
    }
    wanted["backup"]["tls"] = wanted["etcd"]["clientUrlTls"].clone();
    wanted.as_object_mut().unwrap().retain(|field, _| field != "security" && field != "runAsRoot");
    shop.kubectl(&[
        "patch",
        "secret",
        "backups",
        "--patch",
        &json!({"metadata": {"finalizers": [FINALIZER]}}).to_string(),
    ])
    .ok();
    let druid = Druid { shop: &shop, spec: wanted };
    let main = druid.start();
    let (before, writer) =
        (druid.identity(&main), Writer::start(&shop, "https://main-client:2379", Some("client")));
    let shell = Shell::new(&shop, IMAGE_3_5);
    let imported = shell.run(
        r#"for file in ca.crt tls.crt tls.key; do
             kubectl get secret client -n shop -o "go-template={{index .data \"$file\" | base64decode}}" >$file
           done
           etcd-warden import next -n shop --endpoints main-client.shop.svc:2379 --cacert ca.crt --cert tls.crt --key tls.key >etcd.yaml
           etcd-warden lint etcd.yaml; cat etcd.yaml"#,
    );
    assert!(imported.stderr.contains("create the Secret next-peer"), "{imported:?}");
    assert!(imported.stdout.contains("clientUrlTls"), "{imported:?}");
    imported.ok();
    let hand_back = || {
        shell.follow("Hand it back", 0);
        assert_eq!(main.object()["spec"]["etcd"]["image"], WRAPPER);
        druid.reconcile();
        main.until("TakenOver", "False", "the controller leaves it alone");
        assert_eq!(druid.identity(&main), before);
    };

    Shell::new(&shop, "docker.io/local/none:3.5")
        .run("etcd-warden takeover main -n shop --no-wait")
        .ok();
    main.until("TakenOver", "False", "main-0 can't start its container etcd");
    hand_back();

    shell.run("etcd-warden takeover main -n shop --no-wait").ok();
    let controllers = |replicas| {
        installed.kubectl(&["scale", "deployment/etcd-warden-controller", replicas]).ok()
    };
    kill_at_every_stage(&installed, &main, "the controller runs the cluster", |message| {
        if message.starts_with("1 of 3") {
            controllers("--replicas=0");
            shop.kill("main-2", "etcd").ok();
            eventually(SOON, "the old pod is back", || {
                // The kubelet sorts the containers by name.
                let status = main.pod(2)["status"]["containerStatuses"][1].take();
                status["restartCount"] == 1 && status["ready"] == true
            });

            let account = format!("--as=system:serviceaccount:{}:main", shop.name);
            shop.kubectl(&["auth", "can-i", "patch", "leases", &account]).ok();
            controllers("--replicas=2");
        }
    });
    shell.run("etcd-warden takeover main -n shop").ok();
    main.until("BackupReady", "True", "every second from ");
    druid.assert_nothing_is_left();
    assert_eq!(
        shop.kubectl(&["get", "secret", "backups", "--output=jsonpath={.metadata.finalizers}"])
            .ok(),
        ""
    );
    assert_eq!(druid.identity(&main), before);

    shell.run("etcd-warden hand-back main -n shop --no-wait").ok();
    kill_at_every_stage(&installed, &main, "the controller leaves it alone", |_| {});
    hand_back();
    println!("the longest pause was {:.1?}", writer.longest_pause());
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_takeover_follows_a_corrected_image() {
    let shop = Installed::with_controller().namespace();
    let druid = Druid { shop: &shop, spec: spec(3, IMAGE_3_5) };
    let main = druid.start();
    let (before, writer) = (druid.identity(&main), Writer::for_etcd(&main, 1));
    let shell = Shell::new(&shop, "docker.io/local/none:3.5");
    shell.run("etcd-warden takeover main -n shop --no-wait").ok();
    main.until("TakenOver", "False", "main-0 can't start its container etcd");

    let scaled = shop.kubectl(&[
        "patch",
        "etcd",
        "main",
        "--type=merge",
        r#"--patch={"spec": {"replicas": 5}}"#,
    ]);
    assert!(scaled.rejected().contains("[takeover-frozen]"));

    main.change(&json!({"etcd": {"image": IMAGE_3_5}}));
    main.until_within(SOON, "TakenOver", "True", "");
    main.until_ready();
    assert_eq!(druid.identity(&main), before);
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed and etcd-druid's files: tests/run druid"]
fn helm_replaces_etcd_druid_as_the_manual_says() {
    let chart = Chart::package();
    for earlier in [None, Some("--set=webhookOnly=true"), Some("--set=nextToDruid=true")] {
        let installed = Installed::on(with_image(&Options::default()), &manifests("standalone"));
        let bed = &installed.bed;
        let crd = crate::harness::druid::data().join("crd-etcds.yaml");
        bed.kubectl(&["apply", "--server-side", "--filename", crd.to_str().unwrap()]).ok();
        eventually(SOON, "the API server serves Etcds", || {
            bed.kubectl(&["get", "etcds"]).attempt()
        });

        let rejection = chart.apply(bed, "install", &["--create-namespace"]).rejected();
        assert!(rejection.contains("docs/takeover.md"), "{rejection}");
        if let Some(value) = earlier {
            chart.apply(bed, "install", &["--create-namespace", "--wait", value]).ok();
        }

        chart.run(Shell::block("Take over from etcd-druid", 0), Some(bed)).ok();
        installed
            .kubectl(&["rollout", "status", "deployment/etcd-warden-controller", "--timeout=2m"])
            .ok();
        installed.validates();
    }
}

//! `lint` gives the verdict of `kubectl apply --dry-run=server` about awkward files.

use std::fs;

use crate::harness::{Bed, Installed, Output, Warden};
use crate::support::process;

const ETCD: &str = "apiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata:\n  name: \
                    main\nspec:\n  replicas: 3\n  labels: {app: main}\n  etcd: {}\n  backup: {}\n";
const JSON: &str = r#"{"apiVersion": "druid.gardener.cloud/v1alpha1", "kind": "Etcd", "metadata": {"name": "main"},
    "spec": {"replicas": 3, "labels": {"app": "main"}, "etcd": {}, "backup": {}}}"#;
const MAP: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: other\n";

/// The files about which the two differ on purpose, and why. `docs/lint-reference.md` lists them.
const DIFFERENT: [(&str, &str); 2] = [
    ("another operator's Etcd", "lint doesn't know which CRDs are installed, and warns"),
    ("a broken object of another kind", "lint validates only Etcds"),
];

fn files() -> Vec<(&'static str, Vec<u8>)> {
    let etcd = |config: &str| ETCD.replace("etcd: {}", &format!("etcd: {config}"));
    let spec = |line: &str| format!("{ETCD}  {line}\n");
    let metadata =
        |line: &str| ETCD.replace("  name: main\n", &format!("  name: main\n  {line}\n"));
    let replicas = |value: &str| ETCD.replace("replicas: 3", &format!("replicas: {value}"));
    let texts = [
        ("plain", ETCD.to_owned()),
        ("CRLF", ETCD.replace('\n', "\r\n")),
        ("UTF-8 with a byte order mark", format!("\u{feff}{ETCD}")),
        ("no last line break", ETCD.trim_end().to_owned()),
        ("tabs", ETCD.replace("\n  ", "\n\t")),
        ("non-breaking spaces", ETCD.replace("\n  replicas", "\n\u{a0}\u{a0}replicas")),
        ("curly quotes", etcd("{quota: “8Gi”}")),
        ("empty documents", format!("---\n---\n# none\n---\n{ETCD}---\n")),
        ("text after the separator", format!("{MAP}--- {JSON}")),
        ("text after the end", format!("{ETCD}...\nmore\n")),
        ("anchor and merge", etcd("{resources: {requests: &a {cpu: 1}, limits: {<<: *a}}}")),
        ("unknown anchor", etcd("*nowhere")),
        ("Helm template", replicas("{{ .Values.replicas }}")),
        ("conflict markers", format!("{ETCD}<<<<<<< HEAD\n=======\n>>>>>>> other\n")),
        ("a key twice", spec("replicas: 5")),
        ("replicas as a string", replicas("\"3\"")),
        ("replicas as a float", replicas("3.0")),
        ("replicas as a fraction", replicas("2.5")),
        ("replicas in hexadecimal", replicas("0x3")),
        ("replicas null", replicas("null")),
        ("yes as a label", ETCD.replace("{app: main}", "{app: yes}")),
        ("yes as a switch", spec("runAsRoot: yes")),
        ("memory in GB", etcd("{resources: {limits: {memory: 1GB}}}")),
        ("request above limit", etcd("{resources: {requests: {cpu: 2}, limits: {cpu: 1}}}")),
        (
            "anti-affinity without topologyKey",
            spec(
                "schedulingConstraints: {affinity: {podAntiAffinity: \
                 {requiredDuringSchedulingIgnoredDuringExecution: [{}]}}}",
            ),
        ),
        (
            "spread without topologyKey",
            spec(
                "schedulingConstraints: {topologySpreadConstraints: [{maxSkew: 1, \
                 whenUnsatisfiable: DoNotSchedule}]}",
            ),
        ),
        ("toleration", spec("schedulingConstraints: {tolerations: [{operator: Exists}]}")),
        ("label with a space", metadata("labels: {team: Data Platform}")),
        ("annotation that is a number", metadata("annotations: {port: 80}")),
        ("annotation with a space in its key", metadata("annotations: {a b: c}")),
        ("mistyped field", etcd("{quotta: 1Gi}")),
        ("mistyped field of metadata", metadata("label: {a: b}")),
        ("mistyped field of resources", etcd("{resources: {limit: {cpu: 1}}}")),
        ("status", format!("{ETCD}status: {{ready: true}}\n")),
        ("unknown field of status", format!("{ETCD}status: {{fine: true}}\n")),
        ("kind in lower case", ETCD.replace("kind: Etcd", "kind: etcd")),
        ("version v1", ETCD.replace("v1alpha1", "v1")),
        ("no name", ETCD.replace("  name: main\n", "  labels: {a: b}\n")),
        ("name in upper case", ETCD.replace("name: main", "name: Main")),
        ("forgotten separator", format!("{ETCD}{MAP}")),
        ("JSON", JSON.to_owned()),
        ("JSON with a last comma", JSON.replace("{}}}", "{},}}")),
        (
            "JSON with a long key",
            format!(
                r#"{{"apiVersion": "v1", "kind": "List", "items": [{JSON}], "{}": 1}}"#,
                "k".repeat(2000)
            ),
        ),
        ("bare JSON array", format!("[{JSON}]")),
        ("List", format!(r#"{{"apiVersion": "v1", "kind": "List", "items": [{JSON}]}}"#)),
        (
            "another operator's Etcd",
            ETCD.replace("druid.gardener.cloud/v1alpha1", "etcd.example.com/v1"),
        ),
        ("a broken object of another kind", format!("{ETCD}---\n{MAP}data: 1\n")),
    ];

    let wide = |text: &str, bytes: fn(u16) -> [u8; 2]| {
        text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>()
    };
    let encoded = [
        ("UTF-16, little-endian", wide(&format!("\u{feff}{ETCD}"), u16::to_le_bytes)),
        ("UTF-16, big-endian", wide(&format!("\u{feff}{JSON}"), u16::to_be_bytes)),
        ("UTF-16 without a byte order mark", wide(ETCD, u16::to_le_bytes)),
        ("Windows-1252 comment", [b"# f\xfcr alle\n", ETCD.as_bytes()].concat()),
    ];
    texts.into_iter().map(|(name, text)| (name, text.into_bytes())).chain(encoded).collect()
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn lint_and_kubectl_agree_on_awkward_files() {
    let installed = Installed::on(Bed::control_plane("1.36"), "");
    installed.apply_definition();
    let home = installed.bed.namespace();
    let _warden = Warden::with_both_webhooks(&home, &[]);
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("etcd.yaml");
    let (mut accepted, mut different) = (0, Vec::new());

    for (name, bytes) in files() {
        fs::write(&file, bytes).unwrap();
        let applied =
            home.kubectl(&["apply", "--dry-run=server", "--filename", file.to_str().unwrap()]);
        let linted =
            Output::run(process::command(directory.path()).args(["lint", "etcd.yaml"]), "");
        accepted += usize::from(applied.status.success());

        if applied.status.success() != linted.status.success() {
            println!("{name}:\n{}{}{}", applied.stdout, applied.stderr, linted.stdout);
            different.push(name);
        }
    }

    println!(
        "{} files, {accepted} accepted by kubectl, {} differences",
        files().len(),
        different.len()
    );
    assert_eq!(different, DIFFERENT.map(|(name, _)| name));
}

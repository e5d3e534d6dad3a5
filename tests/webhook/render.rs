//! `render` on the examples and on the recordings of a join.

use std::fs;
use std::process::Output;

use serde_json::{Value, json};

use crate::support::process::program;

fn read(file: &str) -> String {
    fs::read_to_string(format!("{}/{file}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

fn recording(name: &str) -> String {
    read(&format!("fixtures/recorded-join/{name}.yaml"))
}

fn manifest(spec: &str) -> String {
    format!(
        "apiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata: {{name: main}}\nspec: \
         {spec}\n"
    )
}

fn run(words: &str, texts: &[&str]) -> Output {
    let folder = tempfile::tempdir().unwrap();
    let mut command = program();
    command.current_dir(&folder).args(words.split(' '));
    for (number, text) in texts.iter().enumerate() {
        fs::write(folder.path().join(format!("{number}.yaml")), text).unwrap();
        command.arg(format!("{number}.yaml"));
    }
    command.output().unwrap()
}

fn render(texts: &[&str]) -> Value {
    let output = run("render -o json", texts);
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

fn condition(rendered: &Value, kind: &str) -> Value {
    let mut conditions = rendered["etcd"]["status"]["conditions"].as_array().unwrap().iter();
    conditions.find(|condition| condition["type"] == kind).unwrap()["status"].clone()
}

#[test]
fn join_completes_with_its_last_voter_and_stays_complete() {
    for (name, joined, all_ready) in [
        ("1-created", "False", false),
        ("2-learner", "False", false),
        ("3-joined", "True", true),
        ("4-restarted", "True", false),
    ] {
        let rendered = render(&[&recording(name)]);

        assert_eq!(condition(&rendered, "BootstrappedWithExistingCluster"), joined, "{name}");
        assert_eq!(condition(&rendered, "AllMembersReady") == "True", all_ready, "{name}");
    }
    assert!(!recording("3-joined").contains("joinedAt"));
}

#[test]
fn hold_on_evictions_is_released() {
    let mut stored: Value = serde_saphyr::from_str(&recording("3-joined")).unwrap();
    let mut items = stored["items"].as_array_mut().unwrap().iter_mut();
    let budget = items.find(|item| item["kind"] == "PodDisruptionBudget").unwrap();
    budget["metadata"]["annotations"]["etcd-warden.dev/evictions-held"] =
        json!("member-of-another-etcd");
    budget["spec"]["minAvailable"] = json!(2);

    let rendered = render(&[&stored.to_string()]);

    assert!(!rendered["objects"].to_string().contains("evictions-held"));
}

#[test]
fn default_images_are_those_of_the_manifests() {
    let rendered = render(&[&manifest("{replicas: 1, security: {tls: {}}}")]).to_string();
    let images: Vec<&str> = rendered
        .split(r#""image":""#)
        .skip(1)
        .map(|rest| rest.split('"').next().unwrap())
        .collect();

    assert_eq!(images.len(), 2);
    for image in images {
        assert!(
            read("manifests/standalone/controller.yaml").contains(&format!(" {image}\n")),
            "{image}"
        );
    }
}

#[test]
fn random_keys_are_hidden_and_change_no_output() {
    let secure = manifest(
        "{replicas: 3, security: {tls: {}, authentication: {users: [{name: app, readWrite: \
         [/app/]}]}}}",
    );
    let [first, second] =
        [(); 2].map(|()| run("render -o json --now 2026-11-28T12:00:00Z", &[&secure]));

    assert_eq!(first, second);
    let rendered: Value = serde_json::from_slice(&first.stdout).unwrap();
    let secrets =
        rendered["objects"].as_array().unwrap().iter().filter(|object| object["kind"] == "Secret");
    let mut values: Vec<&Value> =
        secrets.flat_map(|secret| secret["data"].as_object().unwrap().values()).collect();
    values.dedup();
    assert_eq!(values, ["(hidden)"]);
}

#[test]
fn edit_is_admitted_against_the_stored_etcd() {
    let stored: Value = serde_saphyr::from_str(&recording("4-restarted")).unwrap();
    let mut spec = stored["items"][0]["spec"].clone();
    spec["replicas"] = json!(4);
    let edited = manifest(&spec.to_string());

    let during = run("render", &[&edited, &recording("2-learner")]);
    let after = render(&[&edited, &recording("4-restarted")]);

    assert_eq!(during.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&during.stderr).contains("bootstrap-replicas-frozen"));
    assert_eq!(after["etcd"]["status"]["observedGeneration"], 2);
}

#[test]
fn edit_keeps_the_annotations_of_others() {
    let mut stored: Value = serde_saphyr::from_str(&recording("4-restarted")).unwrap();
    let applied = json!({"metadata": {"annotations": {"removed": "a"}}}).to_string();
    stored["items"][0]["metadata"]["annotations"] = json!({
        "kubectl.kubernetes.io/last-applied-configuration": applied,
        "removed": "a",
        "etcd-warden.dev/allow-quorum-loss": "true",
    });
    let mut spec = stored["items"][0]["spec"].clone();
    spec["replicas"] = json!(0);

    let after = render(&[&manifest(&spec.to_string()), &stored.to_string()]);

    assert_eq!(
        after["etcd"]["metadata"]["annotations"],
        json!({"etcd-warden.dev/allow-quorum-loss": "true"})
    );
}

#[test]
fn unusable_files_are_named_and_give_no_output() {
    let good = manifest("{replicas: 1, security: {tls: {}}}");
    let object = |kind, field| {
        format!("apiVersion: v1\nkind: {kind}\nmetadata: {{name: main-0}}\n{field}\n")
    };
    for (other, message) in [
        (String::new(), "1.yaml:1: there is no object"),
        ("kind: Pod".to_owned(), "1.yaml:1: this is no whole object"),
        (good.replace("main", "other"), "--name and --namespace: main, other"),
        (good.replace("1,", "3,"), "two versions"),
        (good.replace("Etcd", "etcd"), "has no kind"),
        (format!("a: {}", "[".repeat(500)), "1.yaml:1:"),
        (object("Service", "spec: {ports: 3}"), "this Service has a value of a wrong type"),
        (object("Pod", "spec: {containers: 3}"), "wrong type (invalid type: integer `3`"),
        (object("PersistentVolumeClaim", "status: Bound"), "wrong type"),
        (object("Secret", "stringData: {password: 1234}"), "put numbers in stringData in quotes"),
        (object("Secret", "data: {password: not base64}"), "write base64 in data"),
    ] {
        let output = run("render", &[&good, &other]);

        assert_eq!(output.status.code(), Some(2), "{other}");
        assert!(output.stdout.is_empty());
        assert!(String::from_utf8_lossy(&output.stderr).contains(message), "{output:?}");
    }
}

#[test]
fn edited_copy_of_a_stored_etcd_is_told_to_drop_its_uid() {
    let stored = recording("1-created");

    let output = run("render", &[&stored.replace("replicas: 2", "replicas: 4"), &stored]);

    assert!(String::from_utf8_lossy(&output.stderr).contains("remove metadata.uid"), "{output:?}");
}

#[test]
fn lint_passes_over_no_join_outside_an_etcd() {
    let bare = "spec: {etcd: {bootstrapWithExistingCluster: {members: []}}}\n";
    let other_kind =
        format!("apiVersion: druid.gardener.cloud/v1alpha1\nkind: EtcdCluster\n{bare}");

    assert_eq!(run("lint", &[bare]).status.code(), Some(0));
    assert_eq!(run("lint --deny warnings", &[bare]).status.code(), Some(1));
    assert_eq!(run("lint", &[&other_kind]).status.code(), Some(1));
    let template =
        format!("apiVersion: example.com/v1\nkind: EtcdCluster\nspec:\n  template:\n    {bare}");
    assert_eq!(run("lint --deny warnings", &[&template]).status.code(), Some(1));
}

#[test]
fn time_after_any_certificate_is_refused() {
    let secure = manifest("{replicas: 1, security: {tls: {}}}");

    assert_eq!(run("render --now 9999-12-01T00:00:00Z", &[&secure]).status.code(), Some(2));
}

#[test]
fn no_message_shows_a_secret_of_the_input() {
    let secret = "{apiVersion: v1, kind: Secret, metadata: {name: a}, stringData: {p: SEKRET}}";
    let etcd = "{spec: {replicas: 2}, apiVersion: druid.gardener.cloud/v1alpha1, kind: Etcd, \
                metadata: {name: main}}";
    let list = format!("kind: List\nitems: [{secret}, {etcd}]");

    for text in [list.replace("SEKRET", "*SEKRET"), list] {
        let shown = format!("{:?}", run("render", &[&text]));
        assert!(shown.contains("0.yaml:2"), "{shown}");
        assert!(!shown.contains("SEKRET"), "{shown}");
    }
}

fn stderr(words: &str, texts: &[&str]) -> String {
    String::from_utf8(run(words, texts).stderr).unwrap()
}

#[test]
fn broken_rules_of_a_stored_etcd_are_warnings() {
    assert_eq!(stderr("render", &[&recording("1-created")]), "");

    let output = run("render", &[&recording("1-created").replace("name: old-0", "name: Old_0")]);
    assert!(output.status.success(), "{output:?}");
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(stderr.contains("warning[bootstrap-member-name]"), "{stderr}");
}

#[test]
fn expired_reports_come_with_the_time_to_pass() {
    let undated = recording("3-joined").replace("recordedAt:", "savedAt:");
    let note = stderr("render", &[&undated]);
    let time = note.trim_end().rsplit_once("--now ").unwrap_or_else(|| panic!("{note}")).1;

    let output = run(&format!("render -o json --now {time}"), &[&undated]);
    let rendered = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(condition(&rendered, "BootstrappedWithExistingCluster"), "True");
}

#[test]
fn unquoted_status_and_unknown_name_are_named() {
    let unquoted = recording("4-restarted").replacen("status: \"True\"", "status: True", 1);
    let error = stderr("render", &[&unquoted]);
    assert!(error.contains("0.yaml") && error.contains("status.conditions["), "{error}");

    let error = stderr("render --name mian", &[&recording("1-created")]);
    assert!(error.contains("no Etcd named mian") && error.contains("shop/main"), "{error}");
}

#[test]
fn manifest_with_a_misspelt_name_is_named() {
    let misspelt = manifest("{replicas: 3, backup: {}}").replacen("main", "mian", 1);
    let output = run("render --name main", &[&misspelt, &recording("1-created")]);
    let notes = String::from_utf8(output.stderr).unwrap();
    assert!(notes.contains("mian names another Etcd"), "{notes}");
}

/// Returns a manifest, and the Etcd that `kubectl patch` has made of it by adding a backup store.
fn patched(is_applied: bool) -> (String, String) {
    let manifest = manifest("{replicas: 3, backup: {}}");
    let mut stored: Value = serde_saphyr::from_str(&manifest).unwrap();
    if is_applied {
        let key = "kubectl.kubernetes.io/last-applied-configuration";
        stored["metadata"]["annotations"] = json!({key: stored.to_string()});
    }
    stored["metadata"]["uid"] = json!("u");
    stored["spec"]["backup"]["store"] =
        json!({"provider": "S3", "container": "b", "prefix": "p", "secretRef": {"name": "s3"}});
    (manifest, stored.to_string())
}

#[test]
fn apply_keeps_the_fields_that_it_has_never_written() {
    let (manifest, stored) = patched(true);
    let linted = run("lint --with-controller --deny warnings --old", &[&stored, &manifest]);
    assert!(linted.status.success(), "{linted:?}");
    assert_eq!(render(&[&manifest, &stored])["etcd"]["spec"]["backup"]["store"]["prefix"], "p");
}

#[test]
fn fields_of_an_unknown_writer_count_as_removed_with_a_note() {
    let (manifest, stored) = patched(false);
    let linted = run("lint --with-controller --old", &[&stored, &manifest]);
    let linted = String::from_utf8(linted.stdout).unwrap();
    assert!(linted.contains("backups-stop") && linted.contains("your tool"), "{linted}");
    assert!(stderr("render", &[&manifest, &stored]).contains("count as removed"));
}

const JOINED: &str = "BootstrappedWithExistingCluster";

/// Returns the Etcd and the pod that the manual shows.
fn files_of_the_manual() -> [String; 2] {
    let page = read("docs/render.md");
    let blocks = page.split("```yaml\n").skip(1);
    let files: Vec<String> =
        blocks.map(|rest| rest.split("```").next().unwrap().to_owned()).collect();
    files.try_into().unwrap()
}

#[test]
fn files_of_the_manual_complete_a_join() {
    let [etcd, pod] = files_of_the_manual();

    let rendered = render(&[&etcd, &pod]);

    assert!(rendered["etcd"]["status"]["bootstrapWithExistingCluster"]["joinedAt"].is_string());
    let said = stderr("render", &[&etcd, &pod]);
    assert!(
        said.starts_with("warning[require-tls]") && said.matches("warning[").count() == 1,
        "{said}"
    );
    assert_eq!(condition(&render(&[&etcd]), JOINED), "False");
}

#[test]
fn ignored_report_is_explained() {
    let [etcd, pod] = files_of_the_manual();
    let restarted = "  containerStatuses: [{name: etcd, state: {running: {startedAt: \
                     \"2026-11-28T13:00:00Z\"}}}]\n";
    for (pod, note) in [
        (pod.replace("part-of: main", "part-of: other"), "main-0 counts as no member"),
        (pod.replace("\"True\"", "\"False\""), "report of main-0 is ignored"),
        (pod.replacen("\"id\":", "\"id\"", 1), "expected `:`"),
        (pod + restarted, "report of main-0 is ignored"),
    ] {
        assert!(stderr("render", &[&etcd, &pod]).contains(note), "{pod}");
        assert_eq!(condition(&render(&[&etcd, &pod]), JOINED), "False");
    }
}

#[test]
fn own_output_is_read_in_both_formats() {
    let [etcd, pod] = files_of_the_manual();
    let joined = render(&[&etcd, &pod]);
    for format in ["yaml", "json"] {
        let output = run(&format!("render -o {format}"), &[&etcd, &pod]);
        let output = String::from_utf8(output.stdout).unwrap();

        let again = render(&[&output]);

        assert_eq!(condition(&again, JOINED), "True", "{format}");
        assert_eq!(again["etcd"]["spec"], joined["etcd"]["spec"]);
        let warnings = stderr("render", &[&output.replace("old-1", "Old_1")]);
        assert!(warnings.contains("warning[bootstrap-member-name]"), "{warnings}");
    }
}

#[test]
fn hidden_secrets_of_an_output_are_left_out_with_a_note() {
    let output = render(&[&manifest("{replicas: 1, security: {tls: {}}}")]).to_string();

    let again = run("render", &[&output]);

    assert!(again.status.success(), "{again:?}");
    assert!(String::from_utf8_lossy(&again.stderr).contains("has hidden"), "{again:?}");
}

#[test]
fn status_is_used_or_said_to_be_ignored() {
    let [etcd, _] = files_of_the_manual();
    let condition_only =
        format!("{etcd}status:\n  conditions: [{{type: {JOINED}, status: \"True\"}}]\n");
    let joined = format!(
        "{condition_only}  bootstrapWithExistingCluster:\n    joinedAt: \"2026-01-01T00:00:00Z\"\n"
    );
    let with_uid = etcd.replace("{name: main}", "{name: main, uid: u}");

    assert_eq!(condition(&render(&[&joined]), JOINED), "True");
    assert_eq!(condition(&render(&[&etcd, &joined]), JOINED), "True");
    assert!(stderr("render", &[&condition_only]).contains("add it, with joinedAt"));
    assert!(stderr("render", &[&joined, &with_uid]).contains("status is ignored"));

    let generated = manifest("{replicas: -1}") + "status: {}\n";
    assert_eq!(run("render", &[&generated]).status.code(), Some(1));
}

#[test]
fn wrong_type_in_the_status_names_its_field() {
    for (status, field, fix) in [
        ("3", "status", "write an object"),
        ("{ready: \"yes\"}", "status.ready", "write true or false"),
        ("{phase: Ready, replicas: \"3\"}", "status.replicas", "write a whole number"),
        ("{replicas: 99999999999}", "status.replicas", "invalid value"),
        ("{members: {name: a}}", "status.members", "write a list"),
        ("{lastErrors: [{code: a}, {code: 1}]}", "status.lastErrors[1].code", "write a string"),
        ("{autoscaling: {quota: []}}", "status.autoscaling.quota", "write a string"),
    ] {
        let etcd = format!("{}status: {status}\n", manifest("{replicas: 1, security: {tls: {}}}"));

        let error = stderr("render", &[&etcd]);

        assert!(error.contains(&format!("0.yaml:5: {field} has a wrong type: {fix}")), "{error}");
    }
}

#[test]
fn key_without_a_value_is_no_edit_when_applied_again() {
    let (manifest, stored) = patched(true);
    let manifest = manifest.replace("backup: {}", "backup: {store: null}");
    let stored = stored.replace(r#"\"backup\":{}"#, r#"\"backup\":{\"store\":null}"#);

    let linted = run("lint --with-controller --deny warnings --old", &[&stored, &manifest]);

    assert!(linted.status.success(), "{linted:?}");
    assert_eq!(render(&[&manifest, &stored])["etcd"]["metadata"]["generation"], 1);
}

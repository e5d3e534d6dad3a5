//! Tests what `lint` says about manifests for etcd-warden's controller.

use super::program::{Run, folder, lint, project, write};

fn manifest(spec: &str) -> String {
    format!(
        "apiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata: {{name: main, \
         annotations: {{etcd-warden.dev/allow-insecure: 'true'}}}}\nspec: {{replicas: 3, {spec}}}\n"
    )
}

fn check(spec: &str, flags: &[&str]) -> Run {
    lint(&project(), &[flags, &["--deny=warnings", "-"]].concat(), &manifest(spec))
}

#[test]
fn flag_is_named_where_only_etcd_druid_objects() {
    for spec in ["", "labels: {}, backup: {}, etcd: {defragmentationSchedule: 0 2 * * SUN}"] {
        let run = check(spec, &[]);
        assert_eq!(run.status, 1, "{run:?}");
        assert!(run.out.contains("--with-controller"), "{run:?}");
        assert_eq!(check(spec, &["--with-controller"]).status, 0, "{spec}");
    }

    let run = check("labels: {}, backup: {}, etcd: {quota: lots}", &[]);
    assert_eq!(run.status, 1, "{run:?}");
    assert!(!run.out.contains("--with-controller"), "{run:?}");
}

#[test]
fn what_the_controller_leaves_out_follows_its_flags() {
    let volume = "volumes: [{name: a, hostPath: {path: /a}}], etcd: {volumeMounts: [{name: a, \
                  mountPath: /a}]}";
    for (spec, flag) in [
        (volume, "--volume-types=hostPath"),
        ("serviceAccountName: other", "--service-accounts=other"),
    ] {
        assert!(check(spec, &["--with-controller"]).out.contains("[not-allowed]"), "{spec}");
        assert_eq!(check(spec, &["--with-controller", flag]).status, 0, "{spec}");
    }
}

#[test]
fn slips_in_a_switch_get_its_spelling() {
    for (spec, advice) in [
        ("security: {tls: {enabled: true}}", "tls: {}"),
        ("security: {tls: {}, authentication: }", "authentication: {}"),
    ] {
        let run = check(spec, &["--with-controller"]);
        assert_eq!(run.status, 1, "{run:?}");
        assert!(run.out.contains(advice), "{run:?}");
    }
}

#[test]
fn destructive_changes_fail_with_deny_warnings() {
    let folder = folder();
    write(folder.path(), "old.yaml", manifest("replaceVolumes: true, security: {tls: {}}"));
    let old = format!("--old={}/old.yaml", folder.path().display());
    for (spec, warning, status) in [
        ("replaceVolumes: true, security: {tls: {}}, etcd: {metrics: extensive}", "[restart]", 0),
        ("replaceVolumes: true, security: {tls: {}}, storageClass: fast", "[volumes-replaced]", 1),
        ("replaceVolumes: true", "[protection-lowered]", 1),
    ] {
        let run = check(spec, &["--with-controller", &old]);
        assert_eq!(run.status, status, "{run:?}");
        assert!(run.out.contains(warning), "{run:?}");
    }
}

#[test]
fn empty_class_of_an_ephemeral_volume_is_a_change() {
    let spec = |more: &str| {
        let claim = format!(
            "accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 1Gi}}}}, {more}"
        );
        format!("volumes: [{{name: a, ephemeral: {{volumeClaimTemplate: {{spec: {{{claim}}}}}}}}}]")
    };
    let folder = folder();
    write(folder.path(), "old.yaml", manifest(&spec("")));

    let old = format!("--old={}/old.yaml", folder.path().display());
    for (more, restarts) in [("storageClassName: ''", true), ("volumeName: ''", false)] {
        let run = check(&spec(more), &["--with-controller", "--volume-types=ephemeral", &old]);
        assert_eq!((run.status, run.out.contains("[restart]")), (0, restarts), "{run:?}");
    }
}

//! Renders the `CronJob` that verifies the backups. Its pods run apart from the members, and take nothing from them.

use serde_json::{Value, json};

use super::backup::{CREDENTIALS, CREDENTIALS_VOLUME, backup_store, has_local_store, volumes};
use super::config_map::config;
use super::container::container_security;
use super::names::volume_name;
use super::pod::{copy, image, pod_security, resources};
use super::target::Target;
use super::volumes::{PROGRAM_DIRECTORY, program_mount};
use super::{BELONGS_TO, Installation, Render, owner, platform, with};
use crate::controller::etcd::Etcd;
use crate::etcd::checks::Schedule;
use crate::etcd::desired::{COMPONENT, NAME, variables};
use crate::text::sha256;

/// Longest name of a `CronJob`.
const NAME_MAX: usize = 52;
/// A run that takes longer has failed. Otherwise one whose pod never starts would keep all later ones from running.
const SECONDS_MAX: u32 = 6 * 3600;
/// The labels of the spec that its pods get: for a workload identity on AKS, and to stay out of a service mesh, whose sidecar would
/// keep the job running.
const PASSED_ON: [&str; 4] = [
    "azure.workload.identity/use",
    "sidecar.istio.io/inject",
    "istio.io/dataplane-mode",
    "kuma.io/sidecar-injection",
];
const SCRATCH: &str = "/var/etcd/scratch";

/// Returns the name of an Etcd's `CronJob`.
pub(crate) fn verification_name(etcd: &str) -> String {
    let name = format!("{etcd}-verify");
    if name.len() <= NAME_MAX { name } else { format!("{etcd:.36}-{:.8}-verify", sha256(etcd.as_bytes())) }
}

/// Returns the `CronJob`, if the Etcd asks for one. The error says why there can be none.
pub(in crate::controller) fn verification(
    installation: &Installation,
    etcd: &Etcd,
    target: &Target,
) -> Option<Result<Value, String>> {
    let schedule = etcd.spec.backup.verification_schedule.as_deref()?;
    let config = config(etcd, target).map_err(|error| error.to_string());
    Some(config.and_then(|config| cron_job(Render { etcd, installation, target, config: &config }, schedule)))
}

fn cron_job(render: Render<'_>, schedule: &str) -> Result<Value, String> {
    let etcd = render.etcd;
    let schedule = Schedule::read(schedule).filter(Schedule::is_ever_due);
    let schedule =
        schedule.ok_or("spec.backup.verificationSchedule is never due: write one such as \"0 3 * * *\"")?;

    // Whatever selects the members must not select its pods.
    let mut labels = json!({NAME: verification_name(&etcd.name), COMPONENT: "backup-verification"});
    for name in PASSED_ON {
        labels = with(labels, name, etcd.spec.labels.get(name).map(|value| json!(value)));
    }

    let annotations = (!etcd.spec.annotations.is_empty()).then(|| json!(etcd.spec.annotations));
    let metadata = with(json!({"labels": labels}), "annotations", annotations);
    Ok(json!({
        "apiVersion": "batch/v1", "kind": "CronJob",
        "metadata": {
            "name": verification_name(&etcd.name), "namespace": etcd.namespace, "labels": labels,
            "annotations": {BELONGS_TO: etcd.uid}, "ownerReferences": [owner(etcd)],
        },
        "spec": {
            "schedule": schedule.for_kubernetes(), "timeZone": "Etc/UTC", "concurrencyPolicy": "Forbid",
            "successfulJobsHistoryLimit": 1, "failedJobsHistoryLimit": 1,
            "jobTemplate": {
                "metadata": {"labels": labels},
                // An object can expire while it is read.
                "spec": {"backoffLimit": 1, "activeDeadlineSeconds": SECONDS_MAX, "template": {"metadata": metadata, "spec": pod(render)?}},
            },
        },
    }))
}

fn pod(render: Render<'_>) -> Result<Value, String> {
    let spec = &render.etcd.spec;
    let store = backup_store(render.etcd)?;
    if has_local_store(render.etcd) {
        return Err("a Local store is on the members' nodes: run etcd-warden backup verify there".to_owned());
    }

    let program = program_mount(render);
    let credentials = volume_name(render, CREDENTIALS_VOLUME);
    let mut command = vec![
        format!("{PROGRAM_DIRECTORY}/etcd-warden"),
        "backup".into(),
        "verify".into(),
        format!("--scratch-dir={SCRATCH}"),
    ];

    let mut mounts = vec![program.clone(), json!({"name": "scratch", "mountPath": SCRATCH})];
    if store.secret.is_some() {
        command.push(format!("--credentials={CREDENTIALS}"));
        mounts.push(json!({"name": credentials, "mountPath": CREDENTIALS, "readOnly": true}));
    }

    command.extend(store.endpoint_url.map(|url| format!("--endpoint-url={url}")));
    command.push(store.url);
    mounts.extend(platform::mounts(render, &spec.backup.volume_mounts));
    let own =
        [json!({"name": program.get("name"), "emptyDir": {}}), json!({"name": "scratch", "emptyDir": {}})];
    let secret = volumes(render)
        .into_iter()
        .filter(|volume| volume.get("name").is_some_and(|name| *name == credentials));
    let pod = json!({
        "restartPolicy": "Never", "serviceAccountName": platform::account(render), "automountServiceAccountToken": false,
        "enableServiceLinks": false, "securityContext": pod_security(render),
        "initContainers": [copy(render)],
        "containers": [{
            "name": "verify", "image": image(render).map_err(|error| error.to_string())?, "imagePullPolicy": "IfNotPresent",
            "command": command, "env": variables(&spec.backup.env), "resources": resources(render),
            "securityContext": container_security(spec.run_as_root), "volumeMounts": mounts,
        }],
        "volumes": own.into_iter().chain(secret).chain(platform::volumes(render)).collect::<Vec<_>>(),
    });
    Ok(platform::placed(render, pod))
}

//! Renders the `CronJob` that verifies the backups. The job's pods run apart from the members, and
//! take none of their resources.

use k8s_openapi::api::core::v1::{Container, PodSpec};
use serde_json::{Value, json};

use super::backup::{
    CREDENTIALS_DIRECTORY, NoSupportedStore, credentials_mount, credentials_volume, find_store,
    has_local_store,
};
use super::config_map::config;
use super::container::{base_container, writable_mount};
use super::pod::{etcd_image, etcd_resources, init_container, pod_security};
use super::target::Target;
use super::user_fields::{ContainerDraft, PodDraft, join_entries};
use super::volumes::{PROGRAM_DIRECTORY, empty_dir, program_mount, program_volume};
use super::{BELONGS_TO, Installation, Render, RenderError, owner, platform, with};
use crate::base::text::sha256;
use crate::controller::etcd::Etcd;
use crate::etcd::checks::Schedule;
use crate::etcd::desired::{COMPONENT, NAME, variables};

/// Longest name of a `CronJob`.
const NAME_LENGTH_MAX: usize = 52;
/// A run that takes longer has failed. Without a deadline, a run whose pod never starts would block
/// all later runs.
const DEADLINE_SECONDS: u32 = 6 * 3600;
/// The labels of the spec that the job's pods get: for a workload identity on AKS, and to stay out
/// of a service mesh, whose sidecar would keep the job running.
const INHERITED_LABELS: [&str; 4] = [
    "azure.workload.identity/use",
    "sidecar.istio.io/inject",
    "istio.io/dataplane-mode",
    "kuma.io/sidecar-injection",
];
const SCRATCH_DIRECTORY: &str = "/var/etcd/scratch";
const SCRATCH_VOLUME: &str = "scratch";

/// Why an Etcd can't have the `CronJob` that it asks for.
#[derive(Debug, thiserror::Error)]
pub(crate) enum VerificationError {
    #[error("spec.backup.verificationSchedule is never due: write one such as \"0 3 * * *\"")]
    NeverDue,
    #[error("a Local store is on the members' nodes: run etcd-warden backup verify there")]
    LocalStore,
    #[error(transparent)]
    NoStore(#[from] NoSupportedStore),
    #[error(transparent)]
    Render(#[from] RenderError),
}

/// Returns the name of an Etcd's `CronJob`.
pub(crate) fn verification_name(etcd: &str) -> String {
    let name = format!("{etcd}-verify");
    if name.len() <= NAME_LENGTH_MAX {
        name
    } else {
        format!("{etcd:.36}-{:.8}-verify", sha256(etcd.as_bytes()))
    }
}

/// Returns the `CronJob`, or `None` if the Etcd has no verification schedule.
pub(crate) fn verification(
    installation: &Installation,
    etcd: &Etcd,
    target: &Target,
) -> Option<Result<Value, VerificationError>> {
    let schedule = etcd.spec.backup.verification_schedule.as_deref()?;
    Some(cron_job(installation, etcd, target, schedule))
}

fn cron_job(
    installation: &Installation,
    etcd: &Etcd,
    target: &Target,
    schedule: &str,
) -> Result<Value, VerificationError> {
    let render = Render { etcd, installation, target, config: &config(etcd, target)? };
    let schedule = Schedule::read(schedule)
        .filter(Schedule::is_ever_due)
        .ok_or(VerificationError::NeverDue)?;

    // Whatever selects the members must not select the job's pods.
    let mut labels = json!({NAME: verification_name(&etcd.name), COMPONENT: "backup-verification"});
    for name in INHERITED_LABELS {
        labels = with(labels, name, etcd.spec.labels.get(name).map(|value| json!(value)));
    }

    let annotations = (!etcd.spec.annotations.is_empty()).then(|| json!(etcd.spec.annotations));
    let metadata = with(json!({"labels": labels}), "annotations", annotations);
    let template = json!({"metadata": metadata, "spec": pod_spec(render)?.into_json()});

    Ok(json!({
        "apiVersion": "batch/v1", "kind": "CronJob",
        "metadata": {
            "name": verification_name(&etcd.name), "namespace": etcd.namespace, "labels": labels,
            "annotations": {BELONGS_TO: etcd.uid}, "ownerReferences": [owner(etcd)],
        },
        "spec": {
            "schedule": schedule.for_kubernetes(),
            "timeZone": "Etc/UTC",
            "concurrencyPolicy": "Forbid",
            "successfulJobsHistoryLimit": 1, "failedJobsHistoryLimit": 1,
            "jobTemplate": {
                "metadata": {"labels": labels},
                "spec": {
                    // Retry once, since an object in the store can expire while the job reads it.
                    "backoffLimit": 1,
                    "activeDeadlineSeconds": DEADLINE_SECONDS,
                    "template": template
                },
            },
        },
    }))
}

fn pod_spec(render: Render<'_>) -> Result<PodDraft, VerificationError> {
    let container = verify_container(render)?;
    let typed = PodSpec {
        restart_policy: Some("Never".to_owned()),
        service_account_name: Some(platform::account(render).to_owned()),
        automount_service_account_token: Some(false),
        enable_service_links: Some(false),
        security_context: Some(pod_security(render)),
        init_containers: Some(vec![init_container(render)]),
        ..platform::placement(render)
    };

    let mut own_volumes = vec![program_volume(render), empty_dir(SCRATCH_VOLUME.to_owned())];
    own_volumes.extend(credentials_volume(render));
    let volumes = join_entries(own_volumes, platform::user_volumes(render));
    Ok(PodDraft { typed, containers: vec![container], volumes })
}

fn verify_container(render: Render<'_>) -> Result<ContainerDraft, VerificationError> {
    let store = find_store(render.etcd)?;
    if has_local_store(render.etcd) {
        return Err(VerificationError::LocalStore);
    }

    let mut command = vec![
        format!("{PROGRAM_DIRECTORY}/etcd-warden"),
        "backup".into(),
        "verify".into(),
        format!("--scratch-dir={SCRATCH_DIRECTORY}"),
    ];
    let mut own_mounts =
        vec![program_mount(render), writable_mount(SCRATCH_VOLUME, SCRATCH_DIRECTORY)];
    if store.secret.is_some() {
        command.push(format!("--credentials={CREDENTIALS_DIRECTORY}"));
        own_mounts.push(credentials_mount(render));
    }
    command.extend(store.endpoint_url.map(|url| format!("--endpoint-url={url}")));
    command.push(store.url);

    let backup = &render.etcd.spec.backup;
    let image = etcd_image(render)?;
    Ok(ContainerDraft {
        typed: Container {
            command: Some(command),
            resources: Some(etcd_resources(render)),
            ..base_container(render, "verify", image)
        },
        env: join_entries([], variables(&backup.env)),
        volume_mounts: join_entries(
            own_mounts,
            platform::user_mounts(render, &backup.volume_mounts),
        ),
        readiness_probe: None,
    })
}

//! Renders the container that backs the cluster up. Each member has such a container, since the
//! backup reads the member's WAL. One container uploads, and another takes over when the uploader
//! fails.
//!
//! The backup has a container of its own, so that it can't take memory from etcd. A missing Secret
//! doesn't keep the pod from starting, and a supervisor in the container outlives whatever fails: a
//! pod with an exited container would be out of service.

use k8s_openapi::api::core::v1::PodSpec;
use k8s_openapi::api::core::v1::{
    Container, DownwardAPIVolumeFile, DownwardAPIVolumeSource, HostPathVolumeSource,
    ObjectFieldSelector, SecretVolumeSource, Volume, VolumeMount,
};
use serde_json::Value;

use crate::base::member::security::{TOKEN_DIRECTORY, TOKEN_KEY};
use crate::base::member::{RestoreRequest, SNAPSHOT_REQUEST, TlsFiles};
use crate::base::util::moment::{Moment, Target};
use crate::controller::etcd::Etcd;
use crate::controller::render::container::{
    DATA_DIRECTORY, base_container, environment, read_only_mount, writable_mount,
};
use crate::controller::render::names::{template, volume_name};
use crate::controller::render::tls::MountedSecret;
use crate::controller::render::user_fields::{ContainerDraft, ListEntry, join_entries};
use crate::controller::render::{Render, platform};
use crate::etcd::annotations::{LATEST_OR_EMPTY, restored_moment};
use crate::etcd::desired::{self, BACKUP_CONTAINER, Certificates};
use crate::etcd::{Operator, OwnedStore, RESTORE, RESTORE_PREFIX, StoreType};

/// Where the credentials are mounted.
pub(super) const CREDENTIALS_DIRECTORY: &str = "/var/etcd/backup-credentials";
/// Where the node's directory of a `Local` store is mounted.
const LOCAL_STORE_DIRECTORY: &str = "/var/etcd/backups";
/// The directory of the node that has the buckets of the provider `Local`, the same as
/// etcd-druid's.
pub(super) const NODE_DIRECTORY: &str = "/etc/gardener/local-backupbuckets";
const CREDENTIALS_VOLUME: &str = "backup-credentials";
const LOCAL_STORE_VOLUME: &str = "backups";
/// Where requests for snapshots are mounted.
const REQUESTS_DIRECTORY: &str = "/var/etcd/backup-requests";
/// Name of the file with the request for a snapshot.
const REQUEST_FILE: &str = "snapshot";
const REQUESTS_VOLUME: &str = "backup-requests";

/// Returns the scheme of the URL of a store, or `None` if this program can't use its type.
const fn url_scheme(store: StoreType) -> Option<&'static str> {
    match store {
        StoreType::S3 => Some("s3"),
        StoreType::Azure => Some("azure"),
        StoreType::Google => Some("gs"),
        StoreType::Local => Some("file"),
        StoreType::Swift | StoreType::Oss => None,
    }
}

/// Where an Etcd is backed up.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Destination<'a> {
    /// Nowhere.
    None,
    /// To a store of a type that isn't supported.
    Unsupported(&'a str),
    /// To this store, with the scheme of its URL.
    Store(&'a OwnedStore, &'static str),
}

impl<'a> Destination<'a> {
    /// Returns where an Etcd is backed up. As with etcd-druid, a store without a provider counts as
    /// absent.
    pub(crate) fn from_etcd(etcd: &'a Etcd) -> Self {
        let Some(store) = &etcd.spec.backup.store else { return Self::None };
        let provider = store.provider.as_deref().unwrap_or_default();
        if provider.is_empty() {
            return Self::None;
        }

        match StoreType::of(provider).and_then(url_scheme) {
            Some(scheme) => Self::Store(store, scheme),
            None => Self::Unsupported(provider),
        }
    }
}

/// Whether an Etcd is backed up to a directory of its nodes.
pub(crate) fn has_local_store(etcd: &Etcd) -> bool {
    matches!(Destination::from_etcd(etcd), Destination::Store(_, "file"))
}

/// Returns where the pods back up to: nowhere, if the administrator forbids the store.
fn destination(render: Render<'_>) -> Destination<'_> {
    if render.target.refused_store.is_some() {
        Destination::None
    } else {
        Destination::from_etcd(render.etcd)
    }
}

/// Returns the URL of a store with this prefix, as the container sees it. For a `Local` store, that
/// is the mount path: the mount already selects the bucket and the prefix.
fn store_url(store: &OwnedStore, scheme: &str, prefix: &str) -> String {
    // The spec calls the bucket a container.
    let container = store.container.as_deref().unwrap_or_default();
    if scheme == "file" {
        LOCAL_STORE_DIRECTORY.to_owned()
    } else {
        format!("{scheme}://{container}/{prefix}")
    }
}

/// Returns the prefix of the backup from which a new cluster is restored.
fn restored_prefix<'a>(etcd: &'a Etcd, store: &'a OwnedStore) -> &'a str {
    etcd.annotations.get(RESTORE_PREFIX).unwrap_or(&store.prefix)
}

/// The store that an Etcd is backed up to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BackupStore {
    /// The store's URL, in the form that `etcd-warden backup` takes.
    pub url: String,
    /// URL of the store's server, unless that is the provider's own server.
    pub endpoint_url: Option<String>,
    /// Name of the Secret with the credentials.
    pub secret: Option<String>,
}

/// An Etcd names no store that this program supports.
#[derive(Debug, thiserror::Error)]
#[error(
    "spec.backup.store of {etcd} names no store of aws, azure, gcp or Local: write where the \
     backup is"
)]
pub(crate) struct NoSupportedStore {
    etcd: String,
}

/// Returns the store that an Etcd is backed up to. The error says what to write.
pub(crate) fn backup_store(etcd: &Etcd) -> Result<BackupStore, String> {
    find_store(etcd).map_err(|error| error.to_string())
}

pub(super) fn find_store(etcd: &Etcd) -> Result<BackupStore, NoSupportedStore> {
    store_with_prefix(etcd, |_, store| &store.prefix)
}

fn store_with_prefix(
    etcd: &Etcd,
    prefix: for<'a> fn(&'a Etcd, &'a OwnedStore) -> &'a str,
) -> Result<BackupStore, NoSupportedStore> {
    let Destination::Store(store, scheme) = Destination::from_etcd(etcd) else {
        return Err(NoSupportedStore { etcd: etcd.name.clone() });
    };
    Ok(BackupStore {
        url: store_url(store, scheme, prefix(etcd, store)),
        endpoint_url: store.endpoint_override.clone(),
        secret: store.secret_ref.as_ref().map(|secret| secret.name.clone()),
    })
}

/// Why the restore that an Etcd's annotation requests is impossible.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RestoreError {
    #[error("its annotation {RESTORE} is {moment:?}: {cause}")]
    InvalidMoment { moment: String, cause: <Moment as std::str::FromStr>::Err },
    #[error("its annotation {RESTORE} is {LATEST_OR_EMPTY}: with {RESTORE_PREFIX}, write latest")]
    OptionalCopy,
    #[error(transparent)]
    NoStore(#[from] NoSupportedStore),
}

/// Returns the request to restore a new cluster, if the Etcd has the annotation for that.
pub(crate) fn restore_request(etcd: &Etcd) -> Result<Option<RestoreRequest>, RestoreError> {
    let Some(moment) = etcd.annotations.get(RESTORE) else { return Ok(None) };
    if let Err(cause) = restored_moment(moment) {
        return Err(RestoreError::InvalidMoment { moment: moment.clone(), cause });
    }

    let store = store_with_prefix(etcd, restored_prefix)?;

    // `latest-or-empty` allows an empty start if there is no backup, and only for the Etcd's own
    // prefix. An agent that is asked to restore gets plain `latest`.
    if moment != LATEST_OR_EMPTY {
        Ok(Some(store.request(moment)))
    } else if etcd.annotations.contains_key(RESTORE_PREFIX) {
        Err(RestoreError::OptionalCopy)
    } else {
        Ok(Some(store.request("latest")))
    }
}

impl BackupStore {
    /// Returns the request to a member to restore a point in time from this store.
    pub(crate) fn request(self, moment: &str) -> RestoreRequest {
        let credentials = self.secret.map(|_| CREDENTIALS_DIRECTORY.to_owned());
        RestoreRequest {
            store: self.url,
            endpoint_url: self.endpoint_url,
            credentials,
            // An agent of an earlier release reads only spaces, as in `revision 9 of 1f`.
            moment: match moment.parse::<Moment>().map(|parsed| parsed.target) {
                Ok(Target::Before(_) | Target::Revision(_)) => moment.replace([':', '='], " "),
                _ => moment.to_owned(),
            },
        }
    }
}

/// Returns what the container of etcd mounts in order to restore a backup.
pub(super) fn restore_mounts(render: Render<'_>) -> Vec<VolumeMount> {
    match destination(render) {
        Destination::Store(store, scheme) if render.target.restores => {
            store_mounts(render, store, scheme, restored_prefix(render.etcd, store))
        }
        _ => Vec::new(),
    }
}

/// Returns `entries`, which are the variables or mounts of `spec.backup`, while the container of
/// etcd may restore a backup. Otherwise that container needs none of them.
pub(super) fn needed_for_restore<'a>(render: Render<'_>, entries: &'a [Value]) -> &'a [Value] {
    if render.target.restores && matches!(destination(render), Destination::Store(..)) {
        entries
    } else {
        &[]
    }
}

/// Returns the backup container, if the Etcd is backed up.
pub(super) fn container(render: Render<'_>) -> Option<ContainerDraft> {
    let Destination::Store(store, scheme) = destination(render) else { return None };
    let backup = &render.etcd.spec.backup;
    let typed = Container {
        args: Some(arguments(render, store, scheme)),
        resources: Some(render.etcd.desired().resources(desired::Container::Backup)),
        ..base_container(render, BACKUP_CONTAINER, &render.installation.agent_image)
    };

    let mut own_mounts = vec![
        read_only_mount(template(render.etcd), DATA_DIRECTORY),
        read_only_mount(volume_name(render, REQUESTS_VOLUME), REQUESTS_DIRECTORY),
    ];
    own_mounts.extend(MountedSecret::for_clients(render).iter().map(|secret| secret.mount(render)));
    let mut volume_mounts =
        join_entries(own_mounts, platform::user_mounts(render, &backup.volume_mounts));
    volume_mounts
        .extend(store_mounts(render, store, scheme, &store.prefix).into_iter().map(ListEntry::Own));

    Some(ContainerDraft {
        typed,
        env: environment(&backup.env),
        volume_mounts,
        readiness_probe: None,
    })
}

fn arguments(render: Render<'_>, store: &OwnedStore, scheme: &str) -> Vec<String> {
    let desired = render.etcd.desired();
    let backup = &render.etcd.spec.backup;
    let endpoints = &render.config.endpoints;
    let endpoint =
        format!("{}://127.0.0.1:{}", endpoints.client_scheme.name(), endpoints.client_port);
    let mut arguments = vec![
        "backup".to_owned(),
        "run".to_owned(),
        format!("--data-dir={DATA_DIRECTORY}/new.etcd"),
        format!("--endpoint={endpoint}"),
    ];
    arguments.extend(client_flags(render));

    if store.secret_ref.is_some() {
        arguments.push(format!("--credentials={CREDENTIALS_DIRECTORY}"));
    }
    if let Some(url) = &store.endpoint_override {
        arguments.push(format!("--endpoint-url={url}"));
    }
    if let Some(period) = &backup.delta_snapshot_period {
        arguments.push(format!("--period={period}"));
    }
    if let Some(schedule) = &backup.full_snapshot_schedule {
        arguments.push(format!("--full-schedule={schedule}"));
    }

    match desired.snapshot_limit() {
        Some(limit) => arguments.push(format!("--keep={limit}")),
        None => arguments.push("--keep=exponential".to_owned()),
    }
    arguments.push(format!("--keep-log={}", desired.wal_retention(Operator::Warden)));

    if render.target.protection.clients.certificates == Some(Certificates::Automatic) {
        arguments.push("--insecure-skip-tls-verify".to_owned());
    }
    if desired.keeps_all_backups() {
        arguments.push("--keep-all".to_owned());
    }

    arguments.extend([
        "--report".to_owned(),
        format!("--requests={REQUESTS_DIRECTORY}/{REQUEST_FILE}"),
        store_url(store, scheme, &store.prefix),
    ]);
    arguments
}

/// Returns the flags with which the backup container authenticates to etcd, and verifies etcd's
/// certificate.
fn client_flags(render: Render<'_>) -> Vec<String> {
    let protection = &render.target.protection;
    let mut flags = Vec::new();
    if protection.authentication.is_some() {
        flags.push(format!("--token-key={TOKEN_DIRECTORY}/{TOKEN_KEY}"));
    }

    if let Some(names) = protection.clients.secrets() {
        let TlsFiles { ca, server, client } = TlsFiles::CLIENT;
        let own = if names.client.is_some() { client } else { server };
        let Etcd { name, namespace, .. } = render.etcd;
        flags.extend([
            format!("--server-name=$(POD_NAME).{name}-peer.{namespace}.svc"),
            format!("--cacert={ca}/ca.crt"),
            format!("--cert={own}/tls.crt"),
            format!("--key={own}/tls.key"),
        ]);
    }
    flags
}

/// Whether the container of etcd can read a backup.
pub(crate) fn can_restore(pod: &PodSpec) -> bool {
    [CREDENTIALS_DIRECTORY, LOCAL_STORE_DIRECTORY]
        .iter()
        .any(|path| super::mount_at(pod, path).is_some())
}

/// Returns the mounts for a store with this prefix.
fn store_mounts(
    render: Render<'_>,
    store: &OwnedStore,
    scheme: &str,
    prefix: &str,
) -> Vec<VolumeMount> {
    let mut mounts = Vec::new();
    if store.secret_ref.is_some() {
        mounts.push(credentials_mount(render));
    }

    if scheme == "file" {
        // The prefix is mounted as a `subPath`, which the kubelet creates if it is missing.
        let sub_path = prefix.trim_matches('/');
        mounts.push(VolumeMount {
            sub_path: (!sub_path.is_empty()).then(|| sub_path.to_owned()),
            ..writable_mount(volume_name(render, LOCAL_STORE_VOLUME), LOCAL_STORE_DIRECTORY)
        });
    }
    mounts
}

pub(super) fn credentials_mount(render: Render<'_>) -> VolumeMount {
    read_only_mount(volume_name(render, CREDENTIALS_VOLUME), CREDENTIALS_DIRECTORY)
}

/// Returns the volumes that a pod needs for backups.
pub(super) fn volumes(render: Render<'_>) -> Vec<Volume> {
    let Destination::Store(store, scheme) = destination(render) else { return Vec::new() };

    let mut volumes = vec![requests_volume(render)];
    volumes.extend(credentials_volume(render));
    if scheme == "file" {
        volumes.push(local_store_volume(render, store));
    }
    volumes
}

/// Returns the volume into which the kubelet writes the pod's snapshot request, as soon as that
/// annotation changes.
fn requests_volume(render: Render<'_>) -> Volume {
    let field_path = format!("metadata.annotations['{SNAPSHOT_REQUEST}']");
    let file = DownwardAPIVolumeFile {
        path: REQUEST_FILE.to_owned(),
        field_ref: Some(ObjectFieldSelector { field_path, api_version: None }),
        ..DownwardAPIVolumeFile::default()
    };
    let source = DownwardAPIVolumeSource { items: Some(vec![file]), default_mode: None };
    Volume {
        name: volume_name(render, REQUESTS_VOLUME),
        downward_api: Some(source),
        ..Volume::default()
    }
}

/// Returns the volume with the store's credentials, if the pods use a store that names a Secret.
pub(super) fn credentials_volume(render: Render<'_>) -> Option<Volume> {
    let Destination::Store(store, _) = destination(render) else { return None };
    let source = SecretVolumeSource {
        secret_name: Some(store.secret_ref.as_ref()?.name.clone()),
        default_mode: Some(0o440),
        optional: Some(true),
        items: None,
    };
    Some(Volume {
        name: volume_name(render, CREDENTIALS_VOLUME),
        secret: Some(source),
        ..Volume::default()
    })
}

fn local_store_volume(render: Render<'_>, store: &OwnedStore) -> Volume {
    let path = format!("{NODE_DIRECTORY}/{}", store.container.as_deref().unwrap_or_default());
    let source = HostPathVolumeSource { path, type_: Some("DirectoryOrCreate".to_owned()) };
    Volume {
        name: volume_name(render, LOCAL_STORE_VOLUME),
        host_path: Some(source),
        ..Volume::default()
    }
}

//! `spec.backup`: the store for backups, and the backup process.
//!
//! A field is declared as `"jsonName" => rust_name: ParsedType as OwnedType = default`. `?` makes
//! it an `Option`, `#[effect(…)]` says what a change can cause, and `#[audit(…)]` which strings the
//! audit log may record. A field's doc comment is its text in the CRD. [`super`] explains the rest.
//!
//! The API is etcd-druid's. `Ignored("…")` marks a field that only etcd-druid acts on, and says why
//! etcd-warden's controller doesn't.

use super::config::{OwnedSecretRef, OwnedTls, SecretRef, Tls};
use crate::etcd::checks;
use crate::etcd::json::fields::resource;
use crate::etcd::json::raw::Raw;
use crate::etcd::json::scalar::{Int32, Int64, IntOrText, Text};
use crate::etcd::json::schema::Named;
use crate::etcd::store_type::StoreType;
use k8s_openapi::api::core::v1::{EnvVar, ResourceRequirements, VolumeMount};
use validator::Validate;

resource! {
    impl 'a;
    /// `spec.backup`.
    pub struct Backup<'a>, OwnedBackup = "an object" {
        /// Port of the backup process. The default is 8080.
        #[effect(Ignored("the backup process has no port"))]
        #[validate(custom(function = checks::ports))]
        "port" => port: Int32?,
        /// TLS for the backup process. The default is plain HTTP.
        #[effect(Ignored("the backup process has no port"))]
        "tls" => tls: Tls<'a>? as OwnedTls,
        /// Where to write backups. Default: no backups.
        #[effect(RestartWithOthers, BackupsInterrupted)]
        #[validate(nested)]
        "store" => store: Store<'a>? as OwnedStore,
        /// When to merge delta snapshots into a full one.
        #[effect(Ignored("full snapshots are taken by their schedule alone"))]
        #[validate(nested)]
        "snapshotCompaction" => snapshot_compaction: SnapshotCompaction? as OwnedSnapshotCompaction,
        /// When to take full snapshots: a cron expression with five fields. Default: every 24
        /// hours, or "0 */1 * * *" under etcd-druid.
        #[effect(RestartWithBackups)]
        #[audit(ANY)]
        #[validate(custom(function = checks::schedules))]
        "fullSnapshotSchedule" => full_snapshot_schedule: Text<'a>?,
        /// When a job restores the backups and compares them with the cluster's hashes: a cron
        /// expression with five fields, in UTC, such as "0 3 * * *". Only etcd-warden knows this
        /// field.
        #[effect(ProtectionLowered)]
        #[audit(ANY)]
        #[validate(custom(function = checks::own_schedules))]
        "verificationSchedule" => verification_schedule: Text<'a>?,
        /// Which snapshots to keep: "LimitBased" keeps the newest ones (maxBackupsLimitBasedGC),
        /// "Exponential" keeps fewer of the older ones.
        #[effect(RestartWithBackups, BackupsDeleted)]
        #[audit(ENUM)]
        #[validate(custom(function = checks::garbage_collection_policy))]
        "garbageCollectionPolicy" => garbage_collection_policy: Text<'a> = "LimitBased",
        /// Number of full snapshots that the policy LimitBased keeps.
        #[effect(RestartWithBackups, BackupsDeleted)]
        #[validate(custom(function = checks::numbers))]
        "maxBackupsLimitBasedGC" => max_backups_limit_based_gc: Int32 = 7,
        /// How often to delete old snapshots, such as "12h". "0s" means never. Must be longer than
        /// deltaSnapshotPeriod.
        #[effect(RestartWithBackups, BackupsDeleted)]
        #[audit(ANY)]
        #[validate(custom(function = checks::durations_or_off))]
        "garbageCollectionPeriod" => garbage_collection_period: Text<'a>?,
        /// How often the controller's members upload their WAL, or etcd-druid takes a delta
        /// snapshot, such as "5m". "0s" means never. The controller's default is "20s".
        #[effect(RestartWithBackups)]
        #[audit(ANY)]
        #[validate(custom(function = checks::durations_or_off))]
        "deltaSnapshotPeriod" => delta_snapshot_period: Text<'a>?,
        /// Largest amount of changes in memory. When it is reached, they are saved.
        #[effect(Ignored("a part of the log has 8Mi"))]
        #[validate(custom(function = checks::quantities))]
        "deltaSnapshotMemoryLimit" => delta_snapshot_memory_limit: IntOrText<'a> = "100Mi",
        /// How long to keep the WAL, or etcd-druid's delta snapshots, such as "24h". "0s" means not
        /// longer than necessary. Default: "48h", or "0s" under etcd-druid.
        #[effect(RestartWithBackups, BackupsDeleted)]
        #[audit(ANY)]
        #[validate(custom(function = checks::durations_or_off))]
        "deltaSnapshotRetentionPeriod" => delta_snapshot_retention_period: Text<'a>?,
        /// Longest time for one snapshot.
        #[effect(Ignored("only the snapshot before a hibernation or an update has this limit"))]
        #[audit(ANY)]
        #[validate(custom(function = checks::durations))]
        "etcdSnapshotTimeout" => etcd_snapshot_timeout: Text<'a> = "15m",
        /// Compression of snapshots.
        #[effect(PerField)]
        #[validate(nested)]
        "compression" => compression: Compression<'a>? as OwnedCompression,
        /// How the backup processes choose the one that takes snapshots.
        #[effect(Ignored("the members agree by what is in the store"))]
        #[validate(nested)]
        "leaderElection" => leader_election: LeaderElection<'a>? as OwnedLeaderElection,
        /// Image of the backup process. The default is set at the controller.
        #[effect(Ignored("the backup process runs in the image of etcd-warden"))]
        #[audit(IMAGE)]
        "image" => image: Text<'a>?,
        /// CPU and memory of the backup process. By default it requests 50m and 128Mi.
        #[effect(RestartWithBackups, Resize)]
        "resources" => resources: Raw? as ResourceRequirements,
        /// Lets the backup process offer profiles of itself.
        #[effect(Ignored("the backup process has no port"))]
        "enableProfiling" => enable_profiling: bool?,
        /// More environment variables of the backup process, as in a pod's spec.
        #[effect(RestartWithBackups)]
        "env" => env: Raw as [Named<EnvVar>],
        /// Mounts of spec.volumes in the container of the backup process, as in a pod's spec.
        #[effect(RestartWithBackups)]
        "volumeMounts" => volume_mounts: Raw as [Named<VolumeMount>],
    }
}

resource! {
    impl 'a;
    /// `spec.backup.store`.
    pub struct Store<'a>, OwnedStore = "an object" {
        /// Bucket or container: 3 to 63 characters of A-Z a-z 0-9 . _ -
        #[effect(RestartWithOthers, BackupsInterrupted)]
        #[audit(BUCKET)]
        #[validate(custom(function = checks::container))]
        "container" => container: Text<'a>?,
        /// Address of the object store if it isn't the usual one of the provider, such as
        /// "https://minio.example:9000".
        #[effect(RestartWithOthers, BackupsInterrupted)]
        #[audit(ENDPOINT)]
        #[validate(custom(function = checks::endpoint_override))]
        "endpointOverride" => endpoint_override: Text<'a>?,
        /// Path of this cluster's backups in the container. Required, can be "".
        #[effect(RestartWithOthers, BackupsInterrupted)]
        #[audit(PATH)]
        "prefix" => prefix: Text<'a>,
        /// Type of the object store: aws, azure, gcp, openstack, alicloud, dell, openshift, stackit
        /// or Local.
        #[effect(RestartWithOthers, BackupsInterrupted)]
        #[audit(PROVIDER)]
        #[validate(custom(function = checks::provider))]
        "provider" => provider: Text<'a>?,
        /// Secret with the credentials. By default, backups use the identity of the node or the
        /// ServiceAccount.
        #[effect(RestartWithOthers)]
        "secretRef" => secret_ref: SecretRef<'a>? as OwnedSecretRef,
    }
}

impl Store<'_> {
    /// Returns the store's type, if the provider is known.
    pub(crate) fn kind(&self) -> Option<StoreType> {
        StoreType::of(self.provider.text()?)
    }
}

resource! {
    impl 'a;
    /// `spec.backup.snapshotCompaction`.
    pub struct SnapshotCompaction, OwnedSnapshotCompaction = "an object" {
        /// Number of changes since the last full snapshot that start a compaction.
        #[effect(SameAsParent)]
        #[validate(custom(function = checks::numbers))]
        "eventsThreshold" => events_threshold: Int64?,
        /// Number of changes since the last full snapshot that start a new full snapshot.
        #[effect(SameAsParent)]
        #[validate(custom(function = checks::numbers))]
        "triggerFullSnapshotThreshold" => trigger_full_snapshot_threshold: Int64?,
        /// CPU and memory of the pod that merges them.
        #[effect(SameAsParent)]
        "resources" => resources: Raw? as ResourceRequirements,
    }
}

resource! {
    impl 'a;
    /// `spec.backup.compression`.
    pub struct Compression<'a>, OwnedCompression = "an object" {
        /// Algorithm: "gzip", "lzw" or "zlib".
        #[effect(Ignored("backups are compressed with gzip"))]
        #[audit(ENUM)]
        #[validate(custom(function = checks::compression_policy))]
        "policy" => policy: Text<'a> = "gzip",
        /// Compresses snapshots.
        #[effect(Ignored("backups are always compressed"))]
        "enabled" => enabled: bool = true,
    }
}

resource! {
    impl 'a;
    /// `spec.backup.leaderElection`.
    pub struct LeaderElection<'a>, OwnedLeaderElection = "an object" {
        /// How often to check which member is the leader.
        #[effect(SameAsParent)]
        #[audit(ANY)]
        #[validate(custom(function = checks::durations))]
        "reelectionPeriod" => reelection_period: Text<'a> = "5s",
        /// Longest time to connect to etcd.
        #[effect(SameAsParent)]
        #[audit(ANY)]
        #[validate(custom(function = checks::durations))]
        "etcdConnectionTimeout" => etcd_connection_timeout: Text<'a> = "5s",
    }
}

//! Parses the `Etcd` resource (`druid.gardener.cloud/v1alpha1`): JSON → [`Etcd`] → the names and
//! the effects that follow from it.
//!
//! The API is etcd-druid's. Objects are parsed leniently: a value of the wrong JSON type becomes
//! [`Field::Wrong`], and all other fields are still read.
//!
//! ```
//! use etcd_warden::etcd::Etcd;
//!
//! let json = r#"{"spec": {"replicas": "three", "storageClass": "fast"}}"#;
//! let etcd = Etcd::parse(json).ok_or("no JSON object")?;
//!
//! let spec = etcd.spec.get().ok_or("no spec")?;
//! assert!(spec.replicas.is_wrong());
//! assert_eq!(spec.storage_class.text(), Some("fast"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod address;
pub(crate) mod allowances;
pub(crate) mod annotations;
pub(crate) mod audited;
mod backup_place;
mod backup_places;
pub mod checks;
pub(crate) mod ciphers;
pub(crate) mod conditions;
pub mod crd;
pub(crate) mod desired;
pub(crate) mod effects;
pub(crate) mod extras;
mod fault;
pub(crate) mod json;
mod names;
pub(crate) mod namespaces;
mod operator;
mod release;
mod resource;
pub mod settings;
pub(crate) mod source_names;
mod store_type;
pub(crate) mod users;

pub(crate) use address::is_local_url;
pub use address::{Address, MemberUrl, Place, canonical};
pub use annotations::{ANNOTATIONS, Annotation};
pub use backup_place::BackupPlace;
pub(crate) use backup_places::BackupPlaces;
pub(crate) use conditions::{ConditionStatus, ConditionType, MemberReadiness, Reason};
pub use fault::Fault;
pub(crate) use json::declaration::Effect;
pub use json::field::{Decode, Field, Json, Wrong};
pub use json::path::Path;
pub use json::raw::Raw;
pub use json::scalar::{Int32, Int64, IntOrText, StringMap, Text};
pub(crate) use json::{fields, raw, schema, shape};
pub use names::{
    LABEL_MAX, MemberNames, is_dns1035_label, is_label_value, is_qualified_name, is_rfc1123_label,
    is_rfc1123_subdomain,
};
pub(crate) use names::{hyphenated, is_host, is_key, ordinal};
pub(crate) use operator::Operator;
pub use release::{Minor, NoRelease, Release};
pub use resource::advertised::{AdditionalUrls, MemberUrls, UrlsOfMembers};
pub use resource::backup::{
    BACKUP_PORT, Backup, Compression, LeaderElection, OwnedBackup, OwnedStore, SnapshotCompaction,
    Store,
};
pub use resource::config::{
    AdvertisedUrls, Bootstrap, CLIENT_PORT, ClientService, EtcdConfig, SecretRef, Tls,
};
pub(crate) use resource::config::{DEFAULT_QUOTA, METRICS_PORT};
pub use resource::config::{
    OwnedAdvertisedUrls, OwnedBootstrap, OwnedTls, PEER_PORT, READINESS_PORT,
};
#[cfg(test)]
pub(crate) use resource::declared::declared;
pub use resource::declared::json_name;
pub(crate) use resource::declared::switches;
pub(crate) use resource::object::DEFAULT_CAPACITY;
pub use resource::object::{Etcd, Metadata, OwnedSpec, SharedConfig, Spec};
pub(crate) use resource::operation;
pub use resource::operation::{FormerCluster, Operation, OperationResult};
pub use resource::security::{
    Binding, IssuedTls, IssuerRef, OwnedIssuedTls, OwnedIssuerRef, OwnedSecurity, Security,
};
pub(crate) use resource::security::{CERT_MANAGER, DEFAULT_ISSUER_KIND};
pub use resource::source_member::{OwnedSourceMember, SourceMember};
pub use resource::status::{Condition, MemberStatus, Snapshot, Status};
pub use resource::status::{
    CrossVersionRef, LastError, LastOperation, OwnedCondition, OwnedMemberStatus, OwnedSnapshot,
    OwnedStatus,
};
pub use store_type::StoreType;

pub use resource::tuning::{
    Autoscaled, Autoscaling, Compute, ComputeBounds, HealthCheck, OwnedAutoscaling, OwnedCompute,
    OwnedComputeBounds, OwnedHealthCheck, OwnedStorageBounds, Recommendation, StorageBounds,
    Upgrade,
};
pub use resource::window::{OwnedWindow, Window};

/// API group of the resource.
pub const GROUP: &str = "druid.gardener.cloud";
/// API version of the resource, without its group.
pub const VERSION: &str = "v1alpha1";
/// Kind of the resource.
pub const KIND: &str = "Etcd";
/// Plural of the resource, which is used in request paths and webhook configurations.
pub const RESOURCE: &str = "etcds";

/// Maximum number of members of an Etcd. Each write goes to all members, and etcd advises 7 at
/// most.
pub(crate) const REPLICAS_MAX: i64 = 99;

/// Type of the condition that reports the progress of a join.
pub const BOOTSTRAPPED: &str = ConditionType::Bootstrapped.into_str();
/// Until when a join freezes settings, in the words of messages.
pub(crate) const BEFORE_JOINED: &str =
    "during the join (until the condition BootstrappedWithExistingCluster is True)";
/// Type of the condition that is `True` once every source member has left a shared cluster.
pub const SOURCES_LEFT: &str = ConditionType::SourcesLeft.into_str();
/// Condition that members are neither joining nor leaving. Only a controller that can remove
/// members writes this condition.
pub const SCALE_OPERATION_COMPLETE: &str = ConditionType::ScaleOperationComplete.into_str();

/// Annotation that allows a shared cluster to lose its quorum. Only the value `"true"` counts.
pub const ALLOW_QUORUM_LOSS: &str = "etcd-warden.dev/allow-quorum-loss";
/// Name of the custom resource definition.
pub const DEFINITION: &str = "etcds.druid.gardener.cloud";
/// Annotation of the custom resource definition that, with the value `"true"`, allows its deletion
/// together with all clusters.
pub const ALLOW_DELETION: &str = "etcd-warden.dev/allow-deletion";
/// Annotation that protects an object from deletion (`"true"`), or exempts the object from the
/// server's default protection (`"false"`).
pub const DELETION_PROTECTION: &str = "etcd-warden.dev/deletion-protection";

/// The annotation that Gardener writes just before deleting an object.
pub(crate) const GARDENER_CONFIRMATION: &str = "confirmation.gardener.cloud/deletion";
/// Annotation with the time of a request to restart the members, one after the other.
pub const RESTART: &str = "etcd-warden.dev/restart";
/// Annotation with the time of a request to defragment all databases.
pub const DEFRAGMENT: &str = "etcd-warden.dev/defragment";
/// Annotation with a member that is to lead, and the time of that request.
pub const LEAD: &str = "etcd-warden.dev/lead";
/// Annotation with the moment of a backup that a new cluster begins with: `latest`, a time, or
/// `before` a request.
pub const RESTORE: &str = "etcd-warden.dev/restore";
/// Annotation with the prefix of the backup to restore, if the backup belongs to another Etcd.
pub const RESTORE_PREFIX: &str = "etcd-warden.dev/restore-prefix";
/// Finalizer that delays the deletion of a joined Etcd until its members have left the shared
/// cluster.
pub const LEAVE_FINALIZER: &str = "etcd-warden.dev/leave";
/// Finalizer of each Etcd that etcd-druid runs.
pub(crate) const DRUID_FINALIZER: &str = "druid.gardener.cloud/etcd-druid";

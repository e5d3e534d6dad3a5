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
pub(crate) mod backup_place;
mod backup_places;
pub(crate) mod checks;
pub(crate) mod ciphers;
pub(crate) mod conditions;
pub(crate) mod crd;
pub(crate) mod desired;
pub(crate) mod druid;
pub(crate) mod effects;
pub(crate) mod extras;
pub(crate) mod image;
pub(crate) mod json;
mod names;
pub(crate) mod namespaces;
mod operator;
pub(crate) mod release;
pub(crate) mod resource;
pub(crate) mod settings;
pub(crate) mod source_names;
pub(crate) mod space;
mod store_type;
mod url_error;
pub(crate) mod users;

pub use json::field::{Field, Wrong};
pub use json::raw::Raw;
pub use json::scalar::{Int32, Int64, IntOrText, StringMap, Text};
pub use resource::advertised::{AdditionalUrls, MemberUrls, UrlsOfMembers};
pub use resource::backup::{Backup, Compression, LeaderElection, SnapshotCompaction, Store};
pub use resource::config::{AdvertisedUrls, Bootstrap, ClientService, EtcdConfig, SecretRef, Tls};
pub use resource::external::{EndpointsDiscovery, ExternalMembers};
pub use resource::object::{Etcd, Metadata, PullSecret, SchedulingConstraints, SharedConfig, Spec};
pub use resource::security::{Authentication, IssuedTls, IssuerRef, Security, User};
pub use resource::source_member::SourceMember;
pub use resource::status::{Condition, MemberStatus, Snapshot, Status};
pub use resource::tuning::{Autoscaling, Compute, ComputeBounds, HealthCheck, StorageBounds};
pub use resource::window::Window;

pub(crate) use address::{Address, MemberUrl, Place, canonical, has_usual_spelling, is_local_url};
pub(crate) use annotations::{ANNOTATIONS, Annotation};
pub(crate) use backup_place::BackupPlace;
pub(crate) use backup_places::BackupPlaces;
pub(crate) use conditions::{ConditionStatus, ConditionType, MemberReadiness, Reason};
pub(crate) use druid::FINALIZER as DRUID_FINALIZER;
pub(crate) use druid::defaults::BACKUP_PORT;
pub(crate) use json::declaration::Effect;
pub(crate) use json::field::Decode;
pub(crate) use json::path::Path;
pub(crate) use json::{fields, raw, schema, shape};
pub(crate) use names::{
    LABEL_MAX, MemberNames, hyphenated, is_dns1035_label, is_host, is_key, is_label_value,
    is_qualified_name, is_rfc1123_label, is_rfc1123_subdomain, ordinal,
};
pub(crate) use operator::Operator;
pub(crate) use release::{EtcdFix, Minor, Release};
pub(crate) use resource::backup::{OwnedBackup, OwnedStore};
pub(crate) use resource::config::{
    CLIENT_PORT, DEFAULT_QUOTA, METRICS_PORT, OwnedBootstrap, OwnedTls, PEER_PORT, READINESS_PORT,
};
pub(crate) use resource::data_origin::{DataOrigin, OriginType};
#[cfg(test)]
pub(crate) use resource::declared::declared;
pub(crate) use resource::declared::{json_name, switches};
pub(crate) use resource::object::OwnedSpec;
pub(crate) use resource::operation;
pub(crate) use resource::operation::{FormerCluster, Operation, OperationResult};
pub(crate) use resource::security::{
    Binding, CERT_MANAGER, DEFAULT_ISSUER_KIND, OwnedIssuedTls, OwnedIssuerRef, OwnedSecurity,
};
pub(crate) use resource::source_member::OwnedSourceMember;
pub(crate) use resource::status::{
    CrossVersionRef, LastError, LastOperation, OwnedCondition, OwnedMemberStatus, OwnedSnapshot,
    OwnedStatus,
};
pub(crate) use resource::tuning::{
    Autoscaled, OwnedCompute, OwnedHealthCheck, Recommendation, Upgrade,
};
pub(crate) use space::DEFAULT_CAPACITY;
pub(crate) use store_type::StoreType;
pub(crate) use url_error::UrlError;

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
pub(crate) const BOOTSTRAPPED: &str = ConditionType::Bootstrapped.into_str();
/// The phrase with which messages say how long a join forbids changes of some fields.
pub(crate) const BEFORE_JOINED: &str =
    "during the join (until the condition BootstrappedWithExistingCluster is True)";
/// Type of the condition that is `True` once every source member has left a shared cluster.
pub(crate) const SOURCES_LEFT: &str = ConditionType::SourcesLeft.into_str();
/// Type of the condition that is `True` while no member joins or leaves. Only a controller that can
/// remove members writes this condition.
pub(crate) const SCALE_OPERATION_COMPLETE: &str = ConditionType::ScaleOperationComplete.into_str();

/// Annotation that allows a shared cluster to lose its quorum. Only the value `"true"` counts.
pub(crate) const ALLOW_QUORUM_LOSS: &str = "etcd-warden.dev/allow-quorum-loss";
/// Name of the custom resource definition.
pub(crate) const DEFINITION: &str = "etcds.druid.gardener.cloud";
/// Annotation of the custom resource definition that, with the value `"true"`, allows its deletion
/// together with all clusters.
pub(crate) const ALLOW_DELETION: &str = "etcd-warden.dev/allow-deletion";
/// Annotation that protects an object from deletion (`"true"`), or exempts the object from the
/// server's default protection (`"false"`).
pub(crate) const DELETION_PROTECTION: &str = "etcd-warden.dev/deletion-protection";

/// The annotation that Gardener writes just before deleting an object.
pub(crate) const GARDENER_CONFIRMATION: &str = "confirmation.gardener.cloud/deletion";
/// Annotation with the time of a request to restart the members, one after the other.
pub(crate) const RESTART: &str = "etcd-warden.dev/restart";
/// Annotation with the time of a request to defragment all databases.
pub(crate) const DEFRAGMENT: &str = "etcd-warden.dev/defragment";
/// Annotation that requests a transfer of the leadership: a member's name, and the request's time.
pub(crate) const LEAD: &str = "etcd-warden.dev/lead";
/// Annotation with the moment of a backup from which a new cluster is restored: `latest`,
/// `latest-or-empty`, a time, a revision or an index.
pub(crate) const RESTORE: &str = "etcd-warden.dev/restore";
/// Annotation with the prefix of the backup to restore, if the backup belongs to another Etcd.
pub(crate) const RESTORE_PREFIX: &str = "etcd-warden.dev/restore-prefix";
/// Finalizer that delays the deletion of a joined Etcd until its members have left the shared
/// cluster.
pub(crate) const LEAVE_FINALIZER: &str = "etcd-warden.dev/leave";

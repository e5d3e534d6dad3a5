//! The types of object stores, and the providers of each type.

/// Types of object stores, by protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum StoreType {
    /// Amazon S3, and everything with the same protocol.
    S3,
    /// Azure Blob Storage.
    Azure,
    /// Google Cloud Storage.
    Google,
    /// A directory of the node.
    Local,
    /// Swift, the object store of `OpenStack`.
    Swift,
    /// Alibaba Cloud Object Storage Service.
    Oss,
}

/// The providers that etcd-druid supports, each with its spellings, in the order of the list in
/// messages.
const PROVIDERS: [(StoreType, &[&str]); 8] = [
    (StoreType::S3, &["aws", "S3", "s3", "stackit"]),
    (StoreType::Azure, &["azure", "ABS", "abs"]),
    (StoreType::Google, &["gcp", "GCS", "gcs"]),
    (StoreType::Swift, &["openstack", "Swift", "swift"]),
    (StoreType::Oss, &["alicloud", "OSS", "oss"]),
    (StoreType::S3, &["dell", "ECS", "ecs"]),
    (StoreType::S3, &["openshift", "OCS", "ocs"]),
    (StoreType::Local, &["Local", "local"]),
];

impl StoreType {
    /// Returns the type of a provider's stores, or `None` if there is no such provider.
    pub(crate) fn of(provider: &str) -> Option<Self> {
        PROVIDERS.iter().find(|(_, spellings)| spellings.contains(&provider)).map(|(kind, _)| *kind)
    }

    /// Lists all spellings of the providers whose type passes `is_listed`.
    pub(crate) fn providers(is_listed: fn(Self) -> bool) -> Vec<&'static str> {
        let listed = PROVIDERS.iter().filter(|(kind, _)| is_listed(*kind));
        listed.flat_map(|(_, spellings)| *spellings).copied().collect()
    }

    /// Whether etcd-warden can read and write stores of this type.
    pub(crate) const fn is_supported(self) -> bool {
        !matches!(self, Self::Swift | Self::Oss)
    }
}

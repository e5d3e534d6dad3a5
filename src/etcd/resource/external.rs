//! `spec.etcd.externallyManagedMembers`, which replaces `spec.externallyManagedMemberAddresses` in
//! etcd-druid 0.40.
//!
//! [`super`] explains how to read the declarations.

use crate::etcd::checks;
use crate::etcd::json::fields::resource;
use crate::etcd::json::scalar::Text;
use validator::Validate;

resource! {
    impl 'a;
    /// `spec.etcd.externallyManagedMembers`.
    pub struct ExternalMembers<'a>, OwnedExternalMembers = "an object" {
        /// Host names or IP addresses, one for each replica.
        #[effect(SameAsParent)]
        #[audit(HOST)]
        "addresses" => addresses: [Text<'a>],
        /// Lets the backup container read the members' addresses from a file.
        #[effect(SameAsParent)]
        #[validate(nested)]
        "endpointsDiscovery" => endpoints_discovery: EndpointsDiscovery<'a>? as OwnedEndpointsDiscovery,
    }
}

resource! {
    impl 'a;
    /// `spec.etcd.externallyManagedMembers.endpointsDiscovery`.
    pub struct EndpointsDiscovery<'a>, OwnedEndpointsDiscovery = "an object" {
        /// Path of the file on each node.
        #[effect(SameAsParent)]
        #[audit(PATH)]
        "endpointsFilePath" => endpoints_file_path: Text<'a>?,
        /// Keeps the file up to date.
        #[effect(SameAsParent)]
        "refreshEnabled" => refresh_enabled: bool,
        /// Time between two updates, such as "30s".
        #[effect(SameAsParent)]
        #[audit(ANY)]
        #[validate(custom(function = checks::durations_or_off))]
        "refreshInterval" => refresh_interval: Text<'a>?,
    }
}

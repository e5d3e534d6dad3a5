//! `spec.etcd.additionalAdvertisedURLs`, which replaces `additionalAdvertisePeerURLs` in etcd-druid
//! 0.39.
//!
//! [`super`] explains how to read the declarations.

use crate::etcd::json::fields::resource;
use crate::etcd::json::scalar::Text;

resource! {
    impl 'a;
    /// `spec.etcd.additionalAdvertisedURLs`.
    pub struct AdditionalUrls<'a>, OwnedAdditionalUrls = "an object" {
        /// More URLs for clients. With https if clients use TLS, otherwise with http.
        #[effect(SameAsParent)]
        "clientURLs" => client_urls: UrlsOfMembers<'a>? as OwnedUrlsOfMembers,
        /// More URLs for peers. With https if peers use TLS, otherwise with http.
        #[effect(SameAsParent)]
        "peerURLs" => peer_urls: UrlsOfMembers<'a>? as OwnedUrlsOfMembers,
    }
}

resource! {
    impl 'a;
    /// The URLs of one kind.
    pub struct UrlsOfMembers<'a>, OwnedUrlsOfMembers = "an object" {
        /// Whether the listed members advertise only these URLs, and not their name in the
        /// cluster's DNS. The pods must then reach these URLs.
        #[effect(SameAsParent)]
        "overrideDefaultURL" => override_default_url: bool = false,
        /// The members with more URLs: 1 to 10.
        #[effect(SameAsParent)]
        "members" => members: [MemberUrls<'a>] as [OwnedMemberUrls],
    }
}

resource! {
    impl 'a;
    /// The URLs of one member.
    pub struct MemberUrls<'a>, OwnedMemberUrls = "an object" {
        /// Name of a member of this Etcd: <name>-<number>, or <memberNamePrefix>-<name>-<number>.
        #[effect(SameAsParent)]
        #[audit(ANY)]
        "name" => name: Text<'a>,
        /// Its URLs, such as "https://10.0.0.7:2380": 1 to 5.
        #[effect(SameAsParent)]
        #[audit(URL)]
        "urls" => urls: [Text<'a>],
    }
}

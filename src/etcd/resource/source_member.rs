//! A member of an existing cluster, in the spec of a joining Etcd and in the record of a join.
//!
//! [`super`] explains how to read the declarations.

use crate::etcd::json::fields::resource;
use crate::etcd::json::scalar::Text;

resource! {
    impl 'a;
    /// A member of the existing cluster.
    pub struct SourceMember<'a>, OwnedSourceMember = "an object with name and peerUrls" {
        /// Name of the member, as "etcdctl member list" shows it. An RFC 1123 label.
        #[effect(SameAsParent)]
        #[audit(ANY)]
        "name" => name: Text<'a>,
        /// All peer URLs of the member, as "etcdctl member list" shows them, such as
        /// "https://10.0.0.1:2380": 1 to 5. With https if peers use TLS, otherwise with http.
        #[effect(SameAsParent)]
        #[audit(URL)]
        "peerUrls" => peer_urls: [Text<'a>],
    }
}

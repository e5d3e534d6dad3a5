//! `spec.security`: issued certificates, etcd's automatic TLS, and authentication.
//!
//! A field is declared as `"jsonName" => rust_name: ParsedType as OwnedType = default`. `?` makes
//! it an `Option`, `#[effect(…)]` says what a change can cause, and `#[audit(…)]` which strings the
//! audit log may record. A field's doc comment is its text in the CRD. [`super`] explains the rest.

use crate::etcd::checks;
use crate::etcd::json::fields::{owned, resource};
use crate::etcd::json::scalar::Text;
use validator::Validate;

pub(crate) const DEFAULT_ISSUER_KIND: &str = "Issuer";
pub(crate) const CERT_MANAGER: &str = "cert-manager.io";
pub(crate) const DEFAULT_PASSWORD_KEY: &str = "password";

resource! {
    impl 'a;
    /// `spec.security`.
    pub struct Security<'a>, OwnedSecurity = "an object" {
        /// TLS for peers and clients, with certificates that the controller issues and renews. {}
        /// means the defaults. peerUrlTls and clientUrlTls take precedence.
        #[effect(RestartWithOthers, ClientAccess, ProtectionLowered)]
        #[validate(nested)]
        "tls" => tls: IssuedTls<'a>? as OwnedIssuedTls,
        /// Lets clients also connect without TLS, while they move from one scheme to the other.
        #[effect(RestartWithOthers, ClientAccess, ProtectionLowered)]
        "plainClients" => plain_clients: bool,
        /// Lets etcd create its own certificates for peers. They encrypt, and authenticate no one.
        #[effect(RestartWithOthers, PeerTrust, ProtectionLowered)]
        "peerAutoTLS" => peer_auto_tls: bool,
        /// Lets etcd create its own certificates for clients. They encrypt, and authenticate no
        /// one.
        #[effect(RestartWithOthers, ClientAccess, ProtectionLowered)]
        "clientAutoTLS" => client_auto_tls: bool,
        /// Enables etcd's authentication. {} generates the password of root, unless
        /// spec.etcd.authSecretRef names one.
        #[effect(RestartWithOthers, ClientAccess)]
        "authentication" => authentication: Authentication<'a>? as OwnedAuthentication,
    }
}

resource! {
    impl 'a;
    /// `spec.security.tls`.
    pub struct IssuedTls<'a>, OwnedIssuedTls = "an object" {
        /// Secret in which the controller keeps the CAs. An Etcd that joins another one names that
        /// one's. Default: <name>-ca.
        #[effect(RestartWithOthers, ClientAccess, PeerTrust)]
        #[audit(OBJECT_NAME)]
        "caSecretName" => ca_secret_name: Text<'a>?,
        /// Issuer of cert-manager for the certificates of the client port. Default: the
        /// controller's own CA.
        #[effect(RestartWithOthers, ClientAccess)]
        "issuerRef" => issuer_ref: IssuerRef<'a>? as OwnedIssuerRef,
        /// Issuer of cert-manager for the certificates of peers. Each certificate of its CA can act
        /// as a member. Default: the controller's own CA.
        #[effect(RestartWithOthers, PeerTrust)]
        "peerIssuerRef" => peer_issuer_ref: IssuerRef<'a>? as OwnedIssuerRef,
        /// More host names and IP addresses by which clients reach the members, such as that of a
        /// load balancer.
        #[effect(ClientAccess)]
        #[audit(HOST)]
        "extraNames" => extra_names: [Text<'a>],
        /// How long a certificate is valid, such as 90d: 10m or more, and 1h or more with
        /// cert-manager.
        #[effect(Nothing)]
        #[audit(ANY)]
        #[validate(custom(function = checks::durations_with_days))]
        "certificateLifetime" => certificate_lifetime: Text<'a> = "2160h",
        /// How long a CA is valid: 30m or more. It is rotated after two thirds of that.
        #[effect(Nothing)]
        #[audit(ANY)]
        #[validate(custom(function = checks::durations_with_days))]
        "caLifetime" => ca_lifetime: Text<'a> = "87600h",
    }
}

resource! {
    impl 'a;
    /// A reference to an issuer of cert-manager.
    pub struct IssuerRef<'a>, OwnedIssuerRef = "an object" {
        /// Name of the issuer.
        #[effect(SameAsParent)]
        #[audit(OBJECT_NAME)]
        "name" => name: Text<'a>,
        /// Its kind, such as ClusterIssuer.
        #[effect(SameAsParent)]
        #[audit(IDENTIFIER)]
        "kind" => kind: Text<'a> = DEFAULT_ISSUER_KIND,
        /// Its API group.
        #[effect(SameAsParent)]
        #[audit(OBJECT_NAME)]
        "group" => group: Text<'a> = CERT_MANAGER,
    }
}

resource! {
    impl 'a;
    /// `spec.security.authentication`.
    pub struct Authentication<'a>, OwnedAuthentication = "an object" {
        /// Key of root's password in its Secret.
        #[effect(RestartWithOthers, ClientAccess)]
        #[audit(PASSWORD_KEY)]
        "passwordKey" => password_key: Text<'a> = DEFAULT_PASSWORD_KEY,
        /// How long a login with a password lasts, from 1m to 365d. Default: 10m.
        #[effect(RestartWithOthers)]
        #[audit(ANY)]
        "tokenLifetime" => token_lifetime: Text<'a>?,
        /// Users for applications, up to 32. Each gets the Secret <name>-binding-<user>. Removing
        /// an entry deletes its user.
        #[effect(ClientAccess)]
        "users" => users: [User<'a>] as [OwnedUser],
    }
}

resource! {
    impl 'a;
    /// An entry of `spec.security.authentication.users`.
    pub struct User<'a>, OwnedUser = "an object" {
        /// Name of the user in etcd: an RFC 1123 label.
        #[effect(SameAsParent)]
        #[audit(OBJECT_NAME)]
        "name" => name: Text<'a>,
        /// Prefixes of the keys that it may read and watch.
        #[effect(SameAsParent)]
        #[audit(PATH)]
        "read" => read: [Text<'a>],
        /// Prefixes of the keys that it may also write and delete.
        #[effect(SameAsParent)]
        #[audit(PATH)]
        "readWrite" => read_write: [Text<'a>],
    }
}

owned! {
    /// `status.binding`.
    pub struct Binding {
        /// Name of the Secret.
        #[audit(OBJECT_NAME)]
        "name" => name: String,
    }
}

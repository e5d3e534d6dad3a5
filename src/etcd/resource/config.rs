//! `spec.etcd`: how etcd runs, how clients and peers reach etcd, and the existing cluster to join.
//!
//! A field is declared as `"jsonName" => rust_name: ParsedType as OwnedType = default`. `?` makes
//! it an `Option`, `#[effect(…)]` says what a change can cause, and `#[audit(…)]` which strings the
//! audit log may record. A field's doc comment is its text in the CRD. [`super`] explains the rest.

use super::advertised::{AdditionalUrls, OwnedAdditionalUrls};
use super::external::{ExternalMembers, OwnedExternalMembers};
use super::source_member::{OwnedSourceMember, SourceMember};
use crate::etcd::checks;
use crate::etcd::json::audit::{Content, Layout, content};
use crate::etcd::json::declaration::{Declared, Effect};
use crate::etcd::json::fields::resource;
use crate::etcd::json::own::Own;
use crate::etcd::json::raw::Raw;
use crate::etcd::json::scalar::{Int32, Int64, IntOrText, StringMap, Text};
use crate::etcd::json::schema::{Named, Schema, declare, with_property};
use crate::etcd::settings::Settings;
use k8s_openapi::api::core::v1::{EnvVar, ResourceRequirements, VolumeMount};
use serde::{Deserialize, Serialize};
use validator::Validate;

/// The default of `spec.etcd.serverPort`. The CRD has no default for ports, as in etcd-druid.
pub(crate) const PEER_PORT: u16 = 2380;
/// The default of `spec.etcd.clientPort`.
pub(crate) const CLIENT_PORT: u16 = 2379;
/// The default of `spec.etcd.wrapperPort`.
pub(crate) const READINESS_PORT: u16 = 9095;
/// The port on which the controller's members serve etcd's metrics over plain HTTP.
pub(crate) const METRICS_PORT: u16 = 2381;
pub(crate) const DEFAULT_QUOTA: &str = "8Gi";

resource! {
    impl 'a;
    /// `spec.etcd`.
    pub struct EtcdConfig<'a>, OwnedEtcdConfig = "an object" {
        /// Largest size of the database, such as 4Gi. When it is reached, etcd rejects writes
        /// (alarm NOSPACE).
        #[effect(Restart)]
        #[validate(custom(function = checks::quota))]
        "quota" => quota: IntOrText<'a> = DEFAULT_QUOTA,
        /// Number of transactions between two snapshots of etcd's log.
        #[effect(Restart)]
        #[validate(custom(function = checks::numbers))]
        "snapshotCount" => snapshot_count: Int64 as u64 = 10_000,
        /// When to defragment the database: a cron expression in UTC. Default: never, or
        /// "0 0 */3 * *" under etcd-druid.
        #[effect(Nothing)]
        #[audit(ANY)]
        #[validate(custom(function = checks::schedules))]
        "defragmentationSchedule" => defragmentation_schedule: Text<'a>?,
        /// Port for the other members. The default is 2380.
        #[effect(Ineffective)]
        #[validate(custom(function = checks::ports))]
        "serverPort" => server_port: Int32? as u16,
        /// Port for clients. The default is 2379.
        #[effect(Restart, ClientAccess)]
        #[validate(custom(function = checks::ports))]
        "clientPort" => client_port: Int32? as u16,
        /// Port for readiness probes. The default is 9095.
        #[effect(Restart)]
        #[validate(custom(function = checks::ports))]
        "wrapperPort" => wrapper_port: Int32? as u16,
        /// Image with etcd. The default is set at the controller. The minor version of etcd can
        /// rise by one at a time, and go back while a voter runs the earlier one, or with
        /// allowDowngrade.
        #[effect(Restart, Downgrade)]
        #[audit(IMAGE)]
        "image" => image: Text<'a>?,
        /// Lets the image go back by one minor version, from 3.6 on. The Etcd needs a backup store.
        #[effect(Nothing)]
        "allowDowngrade" => allow_downgrade: bool,
        /// More settings of etcd, by the names of its flags, such as election-timeout: 2500.
        #[effect(Restart, ClientAccess, ProtectionLowered)]
        "settings" => settings: Raw as Settings,
        /// Secret with the password of root. It enables authentication, and the controller never
        /// writes it.
        #[effect(RestartWithOthers, ClientAccess)]
        "authSecretRef" => auth_secret_ref: SecretRef<'a>? as OwnedSecretRef,
        /// Which metrics etcd has: "basic", or "extensive", which adds histograms.
        #[effect(Restart)]
        #[audit(ENUM)]
        #[validate(custom(function = checks::metrics))]
        "metrics" => metrics: Text<'a> = "basic",
        /// TLS for clients, with your own certificates. spec.security.tls issues them instead.
        #[effect(RestartWithOthers, ClientAccess, ProtectionLowered)]
        "clientUrlTls" => client_url_tls: Tls<'a>? as OwnedTls,
        /// TLS between members, with your own certificates. spec.security.tls issues them instead.
        #[effect(RestartWithOthers, PeerTrust, ProtectionLowered)]
        "peerUrlTls" => peer_url_tls: Tls<'a>? as PeerTls,
        /// More peer URLs of this Etcd's members, for example of load balancers. At most 10
        /// entries, one for each member.
        #[effect(Ineffective)]
        "additionalAdvertisePeerURLs" => additional_advertise_peer_urls: [AdvertisedUrls<'a>] as [OwnedAdvertisedUrls],
        /// Longest time for one defragmentation, such as "10m".
        #[effect(Nothing)]
        #[audit(ANY)]
        #[validate(custom(function = checks::durations))]
        "etcdDefragTimeout" => etcd_defrag_timeout: Text<'a> = "15m",
        /// How often a member reports that it is alive, such as "30s".
        #[effect(Ignored("members report changes, not that they live"))]
        #[audit(ANY)]
        #[validate(custom(function = checks::durations))]
        "heartbeatDuration" => heartbeat_duration: Text<'a> = "10s",
        /// The Service for clients.
        #[effect(PerField)]
        #[validate(nested)]
        "clientService" => client_service: ClientService<'a> as OwnedClientService,
        /// How the database stores its list of free pages: "array", or "map", which is faster for
        /// large databases.
        #[effect(Restart)]
        #[audit(ENUM)]
        #[validate(custom(function = checks::freelist_type))]
        "backendBboltFreelistType" => backend_bbolt_freelist_type: Text<'a> = "array",
        /// An existing cluster that this Etcd joins, instead of creating a new one. You can only
        /// set it when you create the Etcd, and can't change it until the join is complete
        /// (condition BootstrappedWithExistingCluster).
        #[effect(MembersLeave, ClientAccess)]
        "bootstrapWithExistingCluster" => bootstrap_with_existing_cluster: Bootstrap<'a>? as OwnedBootstrap,
        /// Lets etcd also offer its API as JSON.
        #[effect(Restart, ClientAccess)]
        "enableGRPCGateway" => enable_grpc_gateway: bool = false,
        /// CPU and memory of the container with etcd. By default it requests 50m and 128Mi.
        #[effect(Restart, Resize)]
        "resources" => resources: Raw? as ResourceRequirements,
        /// More client and peer URLs of this Etcd's members, also under etcd-druid since
        /// 0.39. A member's entry in additionalAdvertisePeerURLs takes precedence.
        #[effect(Ineffective)]
        "additionalAdvertisedURLs" => additional_advertised_urls: AdditionalUrls<'a>? as OwnedAdditionalUrls,
        /// More environment variables of the container with etcd, as in a pod's spec.
        #[effect(Restart)]
        "env" => env: Raw as [Named<EnvVar>],
        /// Mounts of spec.volumes in the container with etcd, as in a pod's spec.
        #[effect(Restart)]
        "volumeMounts" => volume_mounts: Raw as [Named<VolumeMount>],
        /// Members that run outside of the Etcd's pods, for etcd-druid 0.40 and later.
        #[effect(Ignored("members run in the controller's own pods"))]
        #[validate(nested)]
        "externallyManagedMembers" => externally_managed_members: ExternalMembers<'a>? as OwnedExternalMembers,
    }
}

resource! {
    impl 'a;
    /// `spec.etcd.bootstrapWithExistingCluster`.
    pub struct Bootstrap<'a>, OwnedBootstrap = "an object with members and clientEndpoints" {
        /// All members of the existing cluster, 1 to 10, each with all of its peer URLs. etcd
        /// doesn't start if one is missing.
        #[effect(SameAsParent)]
        "members" => members: [SourceMember<'a>] as [OwnedSourceMember],
        /// URLs at which the existing cluster answers clients, such as
        /// "https://main-client.source.svc:2379": 1 to 10. With https if clients use TLS, otherwise
        /// with http.
        #[effect(SameAsParent)]
        #[audit(URL)]
        "clientEndpoints" => client_endpoints: [Text<'a>],
    }
}

resource! {
    impl 'a;
    /// Further peer URLs of one own member.
    pub struct AdvertisedUrls<'a>, OwnedAdvertisedUrls = "an object" {
        /// Name of a member of this Etcd: <name>-<number>, or <memberNamePrefix>-<name>-<number>.
        #[effect(SameAsParent)]
        #[audit(ANY)]
        "memberName" => member_name: Text<'a>,
        /// More peer URLs of this member, such as "https://10.0.0.7:2380": 1 to 5. With https if
        /// peers use TLS, otherwise with http.
        #[effect(SameAsParent)]
        #[audit(URL)]
        "urls" => urls: [Text<'a>],
    }
}

resource! {
    impl 'a;
    /// Secrets of one TLS endpoint.
    pub struct Tls<'a>, OwnedTls = "an object with tlsCASecretRef and serverTLSSecretRef" {
        /// Secret with the certificate of the CA.
        #[effect(SameAsParent)]
        "tlsCASecretRef" => tls_ca_secret_ref: SecretRef<'a> as CaSecretRef,
        /// Secret with the server's certificate and key (tls.crt, tls.key).
        #[effect(SameAsParent)]
        "serverTLSSecretRef" => server_tls_secret_ref: SecretRef<'a> as OwnedSecretRef,
        /// Secret with a client's certificate and key (tls.crt, tls.key). Required in clientUrlTls,
        /// because the members use it too.
        #[effect(SameAsParent)]
        "clientTLSSecretRef" => client_tls_secret_ref: SecretRef<'a>? as OwnedSecretRef,
    }
    // These fields are only in `Tls`, and not in `OwnedTls`. `PeerTls` adds them to the CRD.
    read {
        /// Only in peerUrlTls: whether a peer's certificate needn't have its address.
        "skipClientSANVerification" => skip_client_san_verification: bool,
    }
}

/// The owned form of `spec.etcd.peerUrlTls`: `OwnedTls`, and the one field that only peers have.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PeerTls {
    /// The Secrets.
    #[serde(flatten)]
    pub secrets: OwnedTls,
    /// Whether etcd accepts a peer's certificate without comparing its names with the peer's
    /// address.
    #[serde(rename = "skipClientSANVerification")]
    pub skip_client_san_verification: bool,
}

impl Own<PeerTls> for Tls<'_> {
    fn own(&self, other: Option<&Self>) -> Option<PeerTls> {
        let skip_client_san_verification = self.skip_client_san_verification.is_true();
        Some(PeerTls { secrets: self.own(other)?, skip_client_san_verification })
    }
}

impl Schema for PeerTls {
    fn schema() -> serde_json::Value {
        with_property::<bool>(
            OwnedTls::schema(),
            "skipClientSANVerification",
            "Accepts a peer certificate although its names don't match the address that the peer \
             connects from. For peers behind address translation.",
        )
    }

    fn layout(strings: Content) -> Layout {
        OwnedTls::layout(strings).with_field("skipClientSANVerification", bool::layout(strings))
    }

    fn fields() -> Vec<Declared> {
        let mut fields = OwnedTls::fields();
        for field in fields.iter_mut().filter(|field| field.names == ["clientTLSSecretRef"]) {
            field.effects =
                &[Effect::Ignored("members connect to each other with their serving certificate")];
        }

        fields.extend(declare::<bool>(
            ["skip_client_san_verification", "skipClientSANVerification"],
            &[Effect::SameAsParent],
            None,
        ));
        fields
    }
}

resource! {
    impl 'a;
    /// A reference to a Secret.
    pub struct SecretRef<'a>, OwnedSecretRef = "an object with a name" {
        /// Name of the Secret.
        #[effect(SameAsParent)]
        #[audit(OBJECT_NAME)]
        "name" => name: Text<'a>,
        /// Namespace of the Secret. Only the Etcd's own is valid, since pods can't mount Secrets of
        /// other namespaces.
        #[effect(SameAsParent)]
        #[audit(OBJECT_NAME)]
        "namespace" => namespace: Text<'a>?,
    }
    // These fields are only in `SecretRef`, and not in `OwnedSecretRef`. `CaSecretRef` adds them to
    // the CRD.
    read {
        /// Only for a CA: the key of its certificate in the Secret.
        "dataKey" => data_key: Text<'a>,
    }
}

/// The owned form of a reference to a CA's Secret: `OwnedSecretRef`, and the field `dataKey`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct CaSecretRef {
    /// The Secret.
    #[serde(flatten)]
    pub secret: OwnedSecretRef,
    /// Key of the certificate in the Secret.
    #[serde(rename = "dataKey")]
    pub data_key: Option<String>,
}

impl Own<CaSecretRef> for SecretRef<'_> {
    fn own(&self, other: Option<&Self>) -> Option<CaSecretRef> {
        Some(CaSecretRef { secret: self.own(other)?, data_key: self.data_key.own(None) })
    }
}

impl Schema for CaSecretRef {
    fn schema() -> serde_json::Value {
        with_property::<String>(
            OwnedSecretRef::schema(),
            "dataKey",
            "Key of the certificate in the Secret. Default: ca.crt.",
        )
    }

    fn layout(strings: Content) -> Layout {
        OwnedSecretRef::layout(strings).with_field("dataKey", String::layout(content::KEY))
    }

    fn fields() -> Vec<Declared> {
        [
            OwnedSecretRef::fields(),
            declare::<String>(["data_key", "dataKey"], &[Effect::SameAsParent], None),
        ]
        .concat()
    }
}

resource! {
    impl 'a;
    /// `spec.etcd.clientService`.
    pub struct ClientService<'a>, OwnedClientService = "an object" {
        /// Annotations of the Service.
        #[effect(Nothing)]
        #[audit(ANNOTATIONS)]
        "annotations" => annotations: StringMap<'a>,
        /// Labels of the Service. The controller adds its own.
        #[effect(Nothing)]
        #[audit(LABEL_VALUE)]
        "labels" => labels: StringMap<'a>,
        /// Which members clients reach first: "PreferSameZone", "PreferSameNode" or "PreferClose".
        /// Without it, all alike.
        #[effect(Nothing)]
        #[audit(ENUM)]
        #[validate(custom(function = checks::traffic_distribution))]
        "trafficDistribution" => traffic_distribution: Text<'a>?,
    }
}

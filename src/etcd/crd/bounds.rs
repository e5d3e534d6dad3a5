//! The table of constraints that the schema puts on fields, apart from their types and defaults.
//!
//! The CRD has two variants. The *structural* CRD is for use with the webhook, and leaves most
//! checks to it. The *full* CRD checks all that a schema and CEL can, for use without the webhook.

use super::node::{self, SchemaPathError};
use super::{In, Strength};
use crate::etcd::checks::words;
use crate::etcd::json::declaration::ValueCheck;
use crate::etcd::resource::declared::declared;
use serde_json::{Value, json};

/// One constraint of the schema on one field.
#[derive(Clone, Copy, Debug)]
pub struct Bound {
    /// The field's path, such as `spec.etcd.bootstrapWithExistingCluster.members[].name`. `[]`
    /// stands for the items of a list, and `{}` for the values of a map.
    pub path: &'static str,
    /// The CRDs that contain the constraint.
    pub variants: In,
    /// The rule of the catalogue that checks the same, if any.
    pub rule: Option<&'static str>,
    /// The constraint.
    pub keyword: Keyword,
}

/// Keywords of a Kubernetes schema.
#[derive(Clone, Copy, Debug)]
pub enum Keyword {
    /// Required properties.
    Required(&'static [&'static str]),
    /// The supported values of a string.
    Words(&'static [&'static str]),
    /// Minimum number of entries of a list: one.
    NotEmpty,
    /// Maximum number of entries of a list.
    Entries(u64),
    /// Maximum length of a string, which limits the cost of CEL expressions.
    Characters(u64),
    /// Maximum number of entries of a map, which limits the cost of CEL expressions.
    Keys(u64),
    /// Smallest number.
    Minimum(i64),
    /// A list without order or duplicates.
    Set,
    /// A list whose entries are identified by these fields.
    MapOf(&'static [&'static str]),
    /// An object that server-side apply replaces as a whole.
    Atomic,
    /// A list that server-side apply replaces as a whole.
    AtomicList,
}

impl Keyword {
    fn keywords(self) -> Vec<(&'static str, Value)> {
        match self {
            Self::Required(names) => vec![("required", names.into())],
            Self::Words(words) => vec![("enum", words.into())],
            Self::NotEmpty => vec![("minItems", 1.into())],
            Self::Entries(most) => vec![("maxItems", most.into())],
            Self::Characters(most) => vec![("maxLength", most.into())],
            Self::Keys(most) => vec![("maxProperties", most.into())],
            Self::Minimum(least) => vec![("minimum", least.into())],
            Self::Set => vec![("x-kubernetes-list-type", json!("set"))],
            Self::MapOf(keys) => {
                vec![
                    ("x-kubernetes-list-type", json!("map")),
                    ("x-kubernetes-list-map-keys", keys.into()),
                ]
            }
            Self::Atomic => vec![("x-kubernetes-map-type", json!("atomic"))],
            Self::AtomicList => vec![("x-kubernetes-list-type", json!("atomic"))],
        }
    }
}

/// Writes the constraints of one variant into the schema: [`BOUNDS`], and a maximum length for each
/// *period*, which is a duration or a schedule.
pub(super) fn apply(schema: &mut Value, strength: Strength) -> Result<(), SchemaPathError> {
    let periods = declared().iter().filter(|field| field.check.is_some_and(is_period_check));
    let all = BOUNDS.iter().copied().chain(periods.map(|field| full(&field.path, PERIOD_LENGTH)));
    for bound in all.filter(|bound| bound.variants.applies_to(strength)) {
        for (keyword, value) in bound.keyword.keywords() {
            node::set(schema, bound.path, keyword, value)?;
        }
    }

    // The API server applies the defaults of a block's fields only if the block exists.
    for block in super::defaults::DEFAULTED_BLOCKS {
        node::set(schema, &format!("spec.{block}"), "default", json!({}))?;
    }
    // `tls:` without a value is `null`. The API server would drop that key before a webhook could
    // warn that it enables nothing.
    for path in ["spec.security", "spec.security.tls", "spec.security.authentication"] {
        node::set(schema, path, "nullable", true.into())?;
    }
    Ok(())
}

const fn is_period_check(check: ValueCheck) -> bool {
    use ValueCheck::{durations, durations_or_off, durations_with_days, own_schedules, schedules};
    matches!(check, durations | durations_or_off | durations_with_days | schedules | own_schedules)
}

/// Returns a constraint of the full CRD that checks the same as a rule.
const fn rule(path: &'static str, rule: &'static str, keyword: Keyword) -> Bound {
    Bound { path, variants: In::Full, rule: Some(rule), keyword }
}

/// Returns a constraint of both CRDs that no rule checks.
const fn always(path: &'static str, keyword: Keyword) -> Bound {
    Bound { path, variants: In::Both, rule: None, keyword }
}

/// Returns a constraint of the full CRD that limits the cost of CEL expressions.
const fn full(path: &'static str, keyword: Keyword) -> Bound {
    Bound { path, variants: In::Full, rule: None, keyword }
}

/// Returns a constraint of the structural CRD only.
const fn structural(path: &'static str, keyword: Keyword) -> Bound {
    Bound { path, variants: In::Structural, rule: None, keyword }
}

/// Returns a constraint of both CRDs that checks the same as a rule. The structural CRD needs the
/// constraint too, to limit the cost of CEL expressions.
const fn rule_in_both(path: &'static str, rule: &'static str, keyword: Keyword) -> Bound {
    Bound { path, variants: In::Both, rule: Some(rule), keyword }
}

use Keyword::{
    Atomic, AtomicList, Characters, Entries, Keys, MapOf, Minimum, NotEmpty, Required, Set, Words,
};

/// Maximum length of a URL.
const URL_LENGTH: Keyword = Characters(2048);
/// Maximum length of a member's name, as in etcd-druid's CRD.
const NAME_LENGTH: Keyword = Characters(253);
/// Maximum length of a duration or schedule, which no reasonable value reaches.
const PERIOD_LENGTH: Keyword = Characters(256);
/// Maximum number of labels, which no real object reaches.
const LABEL_COUNT: Keyword = Keys(256);
const LABEL_VALUE_LENGTH: Keyword = Characters(63);
/// Maximum length of an image reference, which no real reference reaches.
const IMAGE_LENGTH: Keyword = Characters(1024);
const TLS_REQUIRED: Keyword = Required(&["tlsCASecretRef", "serverTLSSecretRef"]);

/// The constraints, in the order of the resource's fields. The length of a duration or a schedule
/// follows from its check.
pub const BOUNDS: &[Bound] = &[
    rule("spec", "required", Required(&["replicas"])),
    rule("spec.replicas", "replicas-range", Minimum(0)),
    full("spec.memberNamePrefix", Characters(63)),
    full("spec.labels", LABEL_COUNT),
    rule("spec.labels{}", "labels", LABEL_VALUE_LENGTH),
    full("spec.annotations", LABEL_COUNT),
    rule("spec.security.tls.issuerRef", "security", Required(&["name"])),
    rule("spec.security.tls.peerIssuerRef", "security", Required(&["name"])),
    rule("spec.sharedConfig.autoCompactionMode", "enums", Words(words::AUTO_COMPACTION_MODE)),
    full("spec.sharedConfig.autoCompactionRetention", PERIOD_LENGTH),
    always("spec.etcd.image", IMAGE_LENGTH),
    rule("spec.etcd.metrics", "enums", Words(words::METRICS)),
    rule("spec.etcd.backendBboltFreelistType", "enums", Words(words::FREELIST_TYPE)),
    rule(
        "spec.etcd.clientService.trafficDistribution",
        "enums",
        Words(words::TRAFFIC_DISTRIBUTION),
    ),
    full("spec.etcd.clientService.labels", LABEL_COUNT),
    rule("spec.etcd.clientService.labels{}", "labels", LABEL_VALUE_LENGTH),
    full("spec.etcd.clientService.annotations", LABEL_COUNT),
    always("spec.etcd.authSecretRef", Atomic),
    always("spec.etcd.resources.claims", MapOf(&["name"])),
    rule("spec.etcd.clientUrlTls", "tls-secret-refs", TLS_REQUIRED),
    always("spec.etcd.clientUrlTls.tlsCASecretRef", Atomic),
    always("spec.etcd.clientUrlTls.serverTLSSecretRef", Atomic),
    always("spec.etcd.clientUrlTls.clientTLSSecretRef", Atomic),
    rule("spec.etcd.peerUrlTls", "tls-secret-refs", TLS_REQUIRED),
    always("spec.etcd.peerUrlTls.tlsCASecretRef", Atomic),
    always("spec.etcd.peerUrlTls.serverTLSSecretRef", Atomic),
    always("spec.etcd.peerUrlTls.clientTLSSecretRef", Atomic),
    rule_in_both("spec.etcd.additionalAdvertisePeerURLs", "advertise-peer-urls", Entries(10)),
    rule(
        "spec.etcd.additionalAdvertisePeerURLs[]",
        "advertise-peer-urls",
        Required(&["memberName", "urls"]),
    ),
    rule("spec.etcd.additionalAdvertisePeerURLs", "advertise-peer-urls", MapOf(&["memberName"])),
    always("spec.etcd.additionalAdvertisePeerURLs[].memberName", NAME_LENGTH),
    rule_in_both("spec.etcd.additionalAdvertisePeerURLs[].urls", "advertise-peer-urls", Entries(5)),
    rule("spec.etcd.additionalAdvertisePeerURLs[].urls", "advertise-peer-urls", NotEmpty),
    always("spec.etcd.additionalAdvertisePeerURLs[].urls", Set),
    rule_in_both(
        "spec.etcd.additionalAdvertisePeerURLs[].urls[]",
        "advertise-peer-urls",
        URL_LENGTH,
    ),
    always("spec.etcd.additionalAdvertisedURLs.peerURLs.members", Entries(10)),
    always("spec.etcd.additionalAdvertisedURLs.peerURLs.members[].name", NAME_LENGTH),
    always("spec.etcd.additionalAdvertisedURLs.peerURLs.members[].urls", Entries(5)),
    always("spec.etcd.additionalAdvertisedURLs.peerURLs.members[].urls[]", URL_LENGTH),
    rule(
        "spec.etcd.bootstrapWithExistingCluster",
        "bootstrap-members",
        Required(&["members", "clientEndpoints"]),
    ),
    rule_in_both(
        "spec.etcd.bootstrapWithExistingCluster.members",
        "bootstrap-members",
        Entries(10),
    ),
    rule("spec.etcd.bootstrapWithExistingCluster.members", "bootstrap-members", NotEmpty),
    // In the full CRD, members are identified by name, so that validation ratcheting tolerates an
    // unchanged member when another changes. The structural CRD keeps etcd-druid's atomic list, so
    // that the webhook explains a duplicate: the API server would only say "Duplicate value".
    rule(
        "spec.etcd.bootstrapWithExistingCluster.members",
        "bootstrap-member-name-unique",
        MapOf(&["name"]),
    ),
    structural("spec.etcd.bootstrapWithExistingCluster.members", AtomicList),
    rule(
        "spec.etcd.bootstrapWithExistingCluster.members[]",
        "bootstrap-member-name",
        Required(&["name", "peerUrls"]),
    ),
    always("spec.etcd.bootstrapWithExistingCluster.members[].name", NAME_LENGTH),
    rule_in_both(
        "spec.etcd.bootstrapWithExistingCluster.members[].peerUrls",
        "bootstrap-peer-urls",
        Entries(5),
    ),
    rule(
        "spec.etcd.bootstrapWithExistingCluster.members[].peerUrls",
        "bootstrap-peer-urls",
        NotEmpty,
    ),
    always("spec.etcd.bootstrapWithExistingCluster.members[].peerUrls", Set),
    rule_in_both(
        "spec.etcd.bootstrapWithExistingCluster.members[].peerUrls[]",
        "bootstrap-peer-url-syntax",
        URL_LENGTH,
    ),
    rule_in_both(
        "spec.etcd.bootstrapWithExistingCluster.clientEndpoints",
        "bootstrap-client-endpoints",
        Entries(10),
    ),
    rule(
        "spec.etcd.bootstrapWithExistingCluster.clientEndpoints",
        "bootstrap-client-endpoints",
        NotEmpty,
    ),
    always("spec.etcd.bootstrapWithExistingCluster.clientEndpoints", Set),
    rule_in_both(
        "spec.etcd.bootstrapWithExistingCluster.clientEndpoints[]",
        "bootstrap-client-endpoint-syntax",
        URL_LENGTH,
    ),
    rule("spec.backup.tls", "tls-secret-refs", TLS_REQUIRED),
    always("spec.backup.tls.tlsCASecretRef", Atomic),
    always("spec.backup.tls.serverTLSSecretRef", Atomic),
    always("spec.backup.tls.clientTLSSecretRef", Atomic),
    always("spec.backup.resources.claims", MapOf(&["name"])),
    rule("spec.backup.store", "backup-store", Required(&["prefix"])),
    full("spec.backup.store.container", Characters(63)),
    full("spec.backup.store.endpointOverride", URL_LENGTH),
    always("spec.backup.store.secretRef", Atomic),
    always("spec.backup.snapshotCompaction.resources.claims", MapOf(&["name"])),
    rule("spec.backup.garbageCollectionPolicy", "enums", Words(words::GARBAGE_COLLECTION_POLICY)),
    rule("spec.backup.compression.policy", "enums", Words(words::COMPRESSION_POLICY)),
    always(
        "status.conditions[]",
        Required(&["type", "status", "reason", "message", "lastTransitionTime", "lastUpdateTime"]),
    ),
    always("status.members[]", Required(&["name", "status", "reason", "lastTransitionTime"])),
    always("status.bootstrapWithExistingCluster", Required(&["joinedAt", "members"])),
    always("status.bootstrapWithExistingCluster.members", AtomicList),
    always("status.bootstrapWithExistingCluster.members[]", Required(&["name", "peerUrls"])),
    always("status.bootstrapWithExistingCluster.members[].peerUrls", AtomicList),
    always("status.clusterVersion", Characters(16)),
    always("status.etcd", Required(&["kind", "name"])),
    always("status.lastErrors[]", Required(&["code", "description", "observedAt"])),
    always(
        "status.lastOperation",
        Required(&["type", "state", "description", "runID", "lastUpdateTime"]),
    ),
];

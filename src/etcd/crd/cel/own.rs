//! CEL rules about the Etcd's own members: a source must not use their names or addresses, and
//! advertised URLs must name one of them. Most are at the root, where the Etcd's name is available.

use super::fragments::{
    ADVERTISED, BOOTSTRAP, any_of, equals_normalized_url, has, matches, unchanged,
    unchanged_unguarded, with_normalized_url,
};
use super::{Validation, literal};

pub(super) fn validations() -> Vec<Validation> {
    vec![
        bootstrap_member_name_collision(),
        peer_url_own(),
        client_endpoint_own(),
        peer_url_advertised(),
        advertised_member(),
        advertised_ordinal(),
    ]
}

/// The names of the Etcd's members without their ordinals: `<name>-` or `<prefix>-<name>-`.
const STEM: &str = concat!(
    "((has(self.spec.memberNamePrefix) ? self.spec.memberNamePrefix + '-' : '')",
    " + self.metadata.name + '-')"
);

/// Binds [`STEM`] to the variable `stem` in `condition`, so that CEL computes it only once.
/// `[x].all(stem, …)` replaces the `let` that CEL lacks.
fn with_stem(condition: &str) -> String {
    format!("[{STEM}].all(stem, {condition})")
}

/// Returns the condition that a name is `stem` followed by an ordinal, as the Etcd's member names
/// are. Only valid inside [`with_stem`].
fn is_member_name(name: &str) -> String {
    format!(
        "(has({name}) && {name}.startsWith(stem) && {})",
        matches(&format!("{name}.substring(size(stem))"), "^(0|[1-9][0-9]*)$")
    )
}

/// Checks that no source member has the name of one of the Etcd's own members. As in the rules
/// below, an absent or unchanged list passes.
fn bootstrap_member_name_collision() -> Validation {
    let members = format!("{BOOTSTRAP}.members");
    Validation::new(
        "bootstrap-member-name-collision",
        "",
        format!(
            "!{} || {} || {}",
            has("self", &members),
            unchanged(&members),
            with_stem(&format!("self.{members}.all(m, !{})", is_member_name("m.name")))
        ),
        format!(
            "{} + {STEM} + {}",
            literal("a source member has a name that this Etcd gives to its own members ("),
            literal("0 and so on); rename the Etcd, or set spec.memberNamePrefix")
        ),
    )
    .with_field_path(".spec.etcd.bootstrapWithExistingCluster.members")
    .with_optional_old_self()
}

/// Binds the list of the Etcd's own hosts to the variable `own` in `condition`. For the Etcd
/// `main`, `://main-client` stands for a Service, and `.main-peer` for any pod below the peer
/// Service. Hosts with a namespace are missing, since CEL can't read the Etcd's namespace.
///
/// CEL builds the list only once. This matters because the cost estimate assumes that
/// `metadata.name` is as long as the longest request.
fn with_own_hosts(condition: &str) -> String {
    // The closing quote is added below, once with and once without the host's final dot.
    let unclosed = [
        "'://' + self.metadata.name + '-client",
        "'://' + self.metadata.name + '-peer",
        "'.' + self.metadata.name + '-peer",
        "'://' + self.metadata.name + '-members",
    ];
    let names = unclosed.map(|name| format!("{name}', {name}.'")).join(", ");
    format!("[[{names}]].all(own, {condition})")
}

/// Returns the condition that `own` lists a URL's host (`://main-client`), or the host's last label
/// (`.main-peer`). Only valid inside [`with_own_hosts`].
fn has_own_host(url: &str) -> String {
    let host = format!("{url}.find({}).lowerAscii()", literal("://[^:]+"));
    format!("[{host}].exists(h, own.exists(o, o == h || o == h.find({})))", literal(r"\.[^.]+\.?$"))
}

const OWN_ADDRESS_MESSAGE: &str =
    "one of them is an address of this Etcd itself; write an address of the existing cluster";

/// Checks that no peer URL of a source member points at the Etcd itself.
fn peer_url_own() -> Validation {
    let members = format!("{BOOTSTRAP}.members");
    Validation::new(
        "bootstrap-peer-url-own",
        "",
        format!(
            "!{} || {} || {}",
            has("self", &members),
            unchanged(&members),
            with_own_hosts(&format!(
                "self.{members}.all(m, !has(m.peerUrls) || m.peerUrls.all(u, !{}))",
                has_own_host("u")
            ))
        ),
        literal(OWN_ADDRESS_MESSAGE),
    )
    .with_field_path(".spec.etcd.bootstrapWithExistingCluster.members")
    .with_optional_old_self()
}

/// Checks that no client endpoint of the source points at the Etcd itself.
fn client_endpoint_own() -> Validation {
    let endpoints = format!("{BOOTSTRAP}.clientEndpoints");
    Validation::new(
        "bootstrap-client-endpoint-own",
        "",
        format!(
            "!{} || {} || {}",
            has("self", &endpoints),
            unchanged(&endpoints),
            with_own_hosts(&format!("self.{endpoints}.all(u, !{})", has_own_host("u")))
        ),
        literal(OWN_ADDRESS_MESSAGE),
    )
    .with_field_path(".spec.etcd.bootstrapWithExistingCluster.clientEndpoints")
    .with_optional_old_self()
}

/// Checks that the Etcd advertises no peer URL of a source member for its own members.
fn peer_url_advertised() -> Validation {
    const MEMBERS: &str = "bootstrapWithExistingCluster.members";
    const OWN_URLS: &str = "additionalAdvertisePeerURLs";

    let same = equals_normalized_url("v");
    let none_equal = format!("!self.{OWN_URLS}.exists(a, has(a.urls) && a.urls.exists(v, {same}))");
    let not_advertised = with_normalized_url("u", &none_equal);
    Validation::new(
        "bootstrap-peer-url-own",
        "spec.etcd",
        any_of(&[
            &format!("!{} || !has(self.{OWN_URLS})", has("self", MEMBERS)),
            &format!("({} && {})", unchanged(MEMBERS), unchanged(OWN_URLS)),
            &format!(
                "self.{MEMBERS}.all(m, !has(m.peerUrls) || m.peerUrls.all(u, {not_advertised}))"
            ),
        ]),
        literal(
            "one of them is an address that additionalAdvertisePeerURLs advertises for a member of \
             this Etcd; a source member has another",
        ),
    )
    .with_field_path(".bootstrapWithExistingCluster.members")
    .with_optional_old_self()
}

/// Checks that each entry of [`ADVERTISED`] names one of the Etcd's own members.
fn advertised_member() -> Validation {
    Validation::new(
        "advertise-peer-urls",
        "",
        format!(
            "!{} || {} || {}",
            has("self", ADVERTISED),
            unchanged(ADVERTISED),
            with_stem(&format!(
                "self.{ADVERTISED}.all(m, !has(m.memberName) || {})",
                is_member_name("m.memberName")
            ))
        ),
        format!(
            "{} + {STEM} + {}",
            literal("a memberName is no member of this Etcd: they are called "),
            literal("0 and so on")
        ),
    )
    .with_field_path(".spec.etcd.additionalAdvertisePeerURLs")
    .with_optional_old_self()
}

/// Checks that no entry names a member beyond the last one. Skips this at 0 replicas. Tolerates
/// stored entries as long as the number of replicas doesn't change.
fn advertised_ordinal() -> Validation {
    let ordinal = "m.memberName.substring(size(stem))";
    // With fewer than 10 digits, `int` can't overflow.
    let within = format!(
        "!{} || (size({ordinal}) < 10 && int({ordinal}) < self.spec.replicas)",
        is_member_name("m.memberName")
    );
    Validation::new(
        "advertise-peer-urls",
        "",
        any_of(&[
            &format!("!{}", has("self", ADVERTISED)),
            "!has(self.spec.replicas) || self.spec.replicas <= 0",
            &format!("({} && {})", unchanged(ADVERTISED), unchanged_unguarded("spec.replicas")),
            &with_stem(&format!("self.{ADVERTISED}.all(m, {within})")),
        ]),
        literal("a memberName is beyond the last member; write ordinals from 0 to replicas - 1"),
    )
    .with_field_path(".spec.etcd.additionalAdvertisePeerURLs")
    .with_optional_old_self()
}

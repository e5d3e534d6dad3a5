//! CEL rules about URLs: those of the source, and the additional peer URLs of the Etcd's own
//! members.

use super::fragments::{
    ADVERTISED, equals_normalized_url, has, has_tls, matches, text_rule, tls_field, unchanged,
    with_normalized_url,
};
use super::{Reason, Validation, literal};
use crate::etcd::desired::{Port, TlsSource};

const MEMBERS: &str = "spec.etcd.bootstrapWithExistingCluster.members";

/// A list of URLs, with the ids of its rules.
struct CelUrlList {
    /// The path of one URL.
    path: &'static str,
    syntax_rule: &'static str,
    host_rule: &'static str,
    port_is_optional: bool,
    /// The pattern of one label of a host name.
    label: &'static str,
}

const URL_LISTS: [CelUrlList; 3] = [
    CelUrlList {
        path: "spec.etcd.bootstrapWithExistingCluster.members[].peerUrls[]",
        syntax_rule: "bootstrap-peer-url-syntax",
        host_rule: "bootstrap-peer-url-host",
        label: SOURCE_LABEL,
        port_is_optional: false,
    },
    CelUrlList {
        path: "spec.etcd.bootstrapWithExistingCluster.clientEndpoints[]",
        syntax_rule: "bootstrap-client-endpoint-syntax",
        host_rule: "bootstrap-client-endpoint-host",
        label: SOURCE_LABEL,
        port_is_optional: true,
    },
    CelUrlList {
        path: "spec.etcd.additionalAdvertisePeerURLs[].urls[]",
        syntax_rule: "advertise-peer-urls",
        host_rule: "advertise-peer-urls",
        label: LABEL,
        port_is_optional: false,
    },
];

pub(super) fn validations() -> Vec<Validation> {
    let mut all: Vec<Validation> =
        URL_LISTS.iter().flat_map(|urls| [syntax(urls), host(urls)]).collect();
    all.extend(schemes());
    all.extend([peer_url_unique(), client_endpoint_unique(), advertised_url_unique()]);
    all
}

/// The host of a URL, except for an IPv6 address.
const HOST: &str = "self.substring(self.indexOf('://') + 3).split(':')[0]";
/// The text in the brackets of a URL.
const BRACKETED: &str = "self.substring(self.indexOf('[') + 1, self.indexOf(']'))";
const LABEL: &str = "[A-Za-z0-9]([-A-Za-z0-9]{0,61}[A-Za-z0-9])?";
/// A label of a source's host name, which may have underscores.
const SOURCE_LABEL: &str = r"\w([-\w]{0,61}\w)?";

/// Matches the numbers from 1 to 65535.
const PORT: &str =
    "([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])";

/// Checks that a URL has a valid host: a name that resolvers don't read as an address, an IPv4
/// address, or an IPv6 address in brackets. Checks the port too. Kubernetes' functions don't accept
/// IPv4-mapped IPv6 addresses, so such addresses aren't checked further.
fn syntax(urls: &CelUrlList) -> Validation {
    let port = if urls.port_is_optional { format!("(:{PORT})?") } else { format!(":{PORT}") };
    let label = urls.label;
    let shape = format!(r"^(?i:https?)://({label}(\.{label})*\.?|\[[0-9A-Fa-f:.]+\]){port}$");
    // Resolvers read a host whose last label is a number, such as `10.1` or `0x7f`, as an address.
    let numeric = r"^[^:]+://([^:]*\.)?([0-9]+|0[xX][^.:]*)\.?(:|$)";
    let ipv4_mapped = r"\[[0:]+:(?i:ffff):[^]]+\]";

    let has_shape = matches("self", &shape);
    let is_ipv6 = format!("isIP({BRACKETED}) && ip({BRACKETED}).family() == 6");
    let is_ipv4_mapped = matches("self", ipv4_mapped);
    let is_numeric = matches("self", numeric);
    let is_valid_in_brackets = format!("{is_ipv6} || {is_ipv4_mapped}");
    let is_name_or_ipv4 = format!("!{is_numeric} || isIP({HOST})");

    text_rule(
        urls.syntax_rule,
        urls.path,
        format!("{has_shape} && (self.contains('[') ? {is_valid_in_brackets} : {is_name_or_ipv4})"),
        if urls.port_is_optional {
            " is no client endpoint: write http or https, a DNS name or an IP address (IPv6 in \
             brackets) and perhaps a port, and nothing else, such as \"https://10.0.0.1:2379\""
        } else {
            " is no peer URL that etcd takes: write http or https, a DNS name or an IP address \
             (IPv6 in brackets) and a port, and nothing else, such as \"https://10.0.0.1:2380\""
        },
    )
}

/// Checks that other pods can reach a URL's host: it is no name of the loopback, and an IP address
/// is a global unicast address. A text without `://` is left to [`syntax`].
fn host(urls: &CelUrlList) -> Validation {
    let local = r"^(?i)https?://(([^:]*\.)?localhost|localhost\.localdomain|ip6-localhost|ip6-loopback)\.?(:|$)";
    let bracketed = r"^[^:]+://\[[0-9A-Fa-f:.]+\]";
    // `isIP` rejects IPv4-mapped addresses, so a pattern finds the unreachable ones.
    let unreachable_ipv4_mapped =
        r"\[[0:]+:(?i:ffff):(127\.|0\.0\.0\.0|169\.254\.|22[4-9]\.|23[0-9]\.|255\.255\.255\.255)";
    let reachable = |ip: &str| format!("(!isIP({ip}) || ip({ip}).isGlobalUnicast())");

    let is_bracketed = matches("self", bracketed);
    let is_reachable_ipv6 =
        format!("{} && !{}", reachable(BRACKETED), matches("self", unreachable_ipv4_mapped));
    let is_reachable_host = format!("{} && !{}", reachable(HOST), matches("self", local));

    text_rule(
        urls.host_rule,
        urls.path,
        format!(
            "!self.contains('://') || ({is_bracketed} ? {is_reachable_ipv6} : {is_reachable_host})"
        ),
        " can't be reached from other pods: its host is loopback, unspecified, link-local, \
         multicast or broadcast. Write a name or an address that they can reach",
    )
}

/// Checks that URLs use `https` exactly when TLS is set.
fn schemes() -> [Validation; 3] {
    [
        scheme(
            "bootstrap-peer-url-scheme",
            Port::Peers,
            "etcd.bootstrapWithExistingCluster.members",
            ".etcd.bootstrapWithExistingCluster.members",
            |list, test| format!("{list}.all(m, !has(m.peerUrls) || m.peerUrls.all(u, {test}))"),
        ),
        scheme(
            "bootstrap-client-endpoint-scheme",
            Port::Clients,
            "etcd.bootstrapWithExistingCluster.clientEndpoints",
            ".etcd.bootstrapWithExistingCluster.clientEndpoints",
            |list, test| format!("{list}.all(u, {test})"),
        ),
        scheme(
            "advertise-peer-urls",
            Port::Peers,
            "etcd.additionalAdvertisePeerURLs",
            ".etcd.additionalAdvertisePeerURLs",
            |list, test| format!("{list}.all(m, !has(m.urls) || m.urls.all(u, {test}))"),
        ),
    ]
}

/// Checks that every URL in a list uses `https` exactly when the port has TLS. `list` is the list's
/// path below `spec`, and `field` the path that the error names. `every(list, test)` returns the
/// condition that `test` is true for every URL `u` in the list.
fn scheme(
    rule: &'static str,
    port: Port,
    list: &str,
    field: &'static str,
    every: fn(&str, &str) -> String,
) -> Validation {
    let stored_has_tls = has_tls("oldSelf.value()", port);
    let wants_tls = has_tls("self", port);
    let secrets_field = tls_field(port, TlsSource::Own);

    // Another rule reports URLs that can't be parsed.
    let fits = format!(
        "!{} || {} == {wants_tls}",
        matches("u", "^(?i)https?://"),
        matches("u", "^(?i)https://")
    );
    let is_unchanged = format!("({stored_has_tls} == {wants_tls} && {})", unchanged(list));

    // The rule passes if any of these is true.
    let mut alternatives = vec![format!("!{}", has("self", list))];
    if port == Port::Clients {
        // With TLS and `plainClients`, the client port serves both schemes, so any URL fits.
        alternatives.push(format!("({wants_tls} && self.?security.?plainClients.orValue(false))"));
    }
    alternatives.push(format!("(oldSelf.hasValue() && {is_unchanged})"));
    alternatives.push(every(&format!("self.{list}"), &fits));

    Validation::new(
        rule,
        "spec",
        alternatives.join(" || "),
        format!(
            "({} ? {} : {wants_tls} ? {} : {})",
            has("self", secrets_field),
            scheme_message(secrets_field, TlsField::Set),
            literal("spec.security asks for TLS: write \"https://\" in every URL"),
            scheme_message(secrets_field, TlsField::Absent)
        ),
    )
    .with_field_path(field)
    .with_optional_old_self()
}

#[derive(Clone, Copy)]
enum TlsField {
    Set,
    Absent,
}

/// Returns the message about a scheme that contradicts `tls_field`.
fn scheme_message(tls_field: &str, state: TlsField) -> String {
    let (is, with, scheme, then) = match state {
        TlsField::Set => ("is", "with", "https", "remove"),
        TlsField::Absent => ("is not", "without", "http", "set"),
    };
    literal(&format!(
        "spec.{tls_field} {is} set, so etcd connects {with} TLS: write \"{scheme}://\" in every \
         URL, or {then} spec.{tls_field}"
    ))
}

const DUPLICATE_MESSAGE: &str = "an address appears twice (upper case and a final dot make no \
                                 difference); remove one of the two";

/// Checks that no URL occurs twice, within one entry or in two. `urls` is the field of an entry
/// that contains its URLs.
fn unique_in_entries(rule: &'static str, path: &'static str, urls: &str) -> Validation {
    let same = equals_normalized_url("v");
    let in_one_entry = format!("self.exists_one(n, has(n.{urls}) && n.{urls}.exists(v, {same}))");
    let once = format!("m.{urls}.exists_one(v, {same}) && {in_one_entry}");

    Validation::new(
        rule,
        path,
        format!(
            "self.all(m, !has(m.{urls}) || m.{urls}.all(u, {}))",
            with_normalized_url("u", &once)
        ),
        literal(DUPLICATE_MESSAGE),
    )
    .with_reason(Reason::Duplicate)
}

fn peer_url_unique() -> Validation {
    unique_in_entries("bootstrap-peer-url-unique", MEMBERS, "peerUrls")
}

fn advertised_url_unique() -> Validation {
    unique_in_entries("advertise-peer-urls", ADVERTISED, "urls")
}

fn client_endpoint_unique() -> Validation {
    Validation::new(
        "bootstrap-client-endpoint-unique",
        "spec.etcd.bootstrapWithExistingCluster.clientEndpoints",
        format!(
            "self.all(u, {})",
            with_normalized_url(
                "u",
                &format!("self.exists_one(v, {})", equals_normalized_url("v"))
            )
        ),
        literal(DUPLICATE_MESSAGE),
    )
    .with_reason(Reason::Duplicate)
}

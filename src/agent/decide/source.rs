//! Detects mistakes in the spec's description of a source cluster, by comparing its client
//! endpoints and members with the cluster that answers.

use crate::base::member::{Config, Source, WaitReason};
use crate::etcd::MemberUrl;
use crate::etcd::source_names::needs_alias;

use crate::agent::decide::Blocker;
use crate::agent::decide::entry::{is_sibling, urls};
use crate::agent::decide::facts::{Live, Member, MemberListError};

/// The end of each message that asks for a correction. The admission rules freeze the spec's source
/// until the join is complete, so the Etcd has to be created again.
const RECREATE_ETCD: &str = ", in an Etcd that is created again: delete this \
    one, whose members and endpoints are frozen while it joins";

/// Returns why the observed cluster is not the cluster to join, or `None`. The cluster must have a
/// member of the spec, recognised by URL: names alone prove nothing.
pub(crate) fn another_cluster(config: &Config, live: &Live) -> Option<Blocker> {
    let source = config.source.as_ref()?;
    let spec_urls = urls(source.members.values().flatten());
    let is_in_spec = |member: &Member| !urls(&member.peer_urls).is_disjoint(&spec_urls);

    // A cluster that a member of this Etcd has joined is the right cluster.
    let is_source =
        live.members.iter().any(|member| is_in_spec(member) || is_sibling(config, member));
    let has_nothing_to_compare = spec_urls.is_empty() || live.members.is_empty();
    if is_source || has_nothing_to_compare {
        return None;
    }

    let found: Vec<String> = live.members.iter().map(Member::title).collect();
    let spec: Vec<String> =
        source.members.iter().map(|(name, urls)| format!("{name} ({})", urls.join(" "))).collect();
    let message = format!(
        "the client endpoints lead to another cluster, {}, which has none of the spec's members: \
         it has {}, and the spec {}: correct clientEndpoints, or, if that is the cluster to be \
         joined, the members{RECREATE_ETCD}",
        live.cluster,
        found.join(", "),
        spec.join(", ")
    );
    Some(Blocker::new(WaitReason::SourceMismatch, message))
}

/// Returns what the spec has wrong about its source. Only a new Etcd can correct that.
pub(crate) fn blocker_in_source(config: &Config, live: &Live) -> Option<Blocker> {
    another_cluster(config, live).or_else(|| check_source_members(config, live))
}

/// Checks that the spec has every member of the source cluster. This must hold until the join is
/// complete.
pub(crate) fn check_source_members(config: &Config, live: &Live) -> Option<Blocker> {
    let source = config.source.as_ref()?;
    let mut others = live.members.iter().filter(|member| !is_sibling(config, member));
    let mismatch = others.find_map(|member| describe_member_mismatch(source, member))?;
    Some(Blocker::new(WaitReason::SourceMismatch, format!("{mismatch}{RECREATE_ETCD}")))
}

/// Describes what the spec has wrong about a live member.
fn describe_member_mismatch(source: &Source, member: &Member) -> Option<String> {
    let live_urls = urls(&member.peer_urls);
    let by_url = source.members.iter().find(|(_, listed)| !urls(*listed).is_disjoint(&live_urls));
    let by_name = source.members.get(&member.name);
    match (by_name, by_url) {
        // The spec can't hold a name such as `default`, and lists that member under an alias.
        (_, Some((_, listed))) if needs_alias(&member.name) => {
            describe_url_mismatch(member, listed)
        }
        (Some(listed), _) => describe_url_mismatch(member, listed),
        (None, Some((name, _))) => {
            Some(format!("the spec calls {} by the name {name}: correct it", member.title()))
        }
        (None, None) => Some(format!("{} is not in the spec's members: add it", member.title())),
    }
}

/// Describes how the spec's URLs of a member differ from the live URLs. The spec may leave live
/// URLs out, since some may be reachable only within the source's network.
fn describe_url_mismatch(member: &Member, listed: &[String]) -> Option<String> {
    let live_urls = urls(&member.peer_urls);
    let unknown = listed.iter().find(|url| !live_urls.contains(&MemberUrl::read(url)));
    match unknown {
        Some(url) => Some(format!(
            "the spec has {url} for {}, which it does not advertise: correct it",
            member.title()
        )),
        None if listed.is_empty() => {
            Some(format!("the spec has no peer URL of {}: add one", member.title()))
        }
        None => None,
    }
}

/// Adds the likeliest mistake to the reason why no endpoint answers: the spec has a peer port
/// instead of a client port.
pub(crate) fn with_port_hint(config: &Config, error: MemberListError) -> MemberListError {
    // With this reason, the endpoints have answered, so their ports are right.
    let has_answered = error.why == WaitReason::SourceMismatch;
    if has_answered {
        return error;
    }

    match peer_port_hint(config) {
        Some(hint) => MemberListError { message: format!("{} ({hint})", error.message), ..error },
        None => error,
    }
}

/// Describes the first endpoint that is a peer URL of the spec, or else the first endpoint with the
/// port of such a URL. The second case finds a Service, whose host differs from the members'.
fn peer_port_hint(config: &Config) -> Option<String> {
    let source = config.source.as_ref()?;
    let mut peer_urls = Vec::new();
    for (name, urls) in &source.members {
        peer_urls.extend(urls.iter().map(|url| (name, url)));
    }

    let port_hint = "and clients are answered at another port, mostly 2379";
    for endpoint in &source.client_endpoints {
        let client = MemberUrl::read(endpoint);
        if let Some((name, _)) =
            peer_urls.iter().find(|(_, url)| MemberUrl::read(url).same_place(&client))
        {
            return Some(format!(
                "{endpoint} is the peer URL of {name} in the spec, {port_hint}: write that \
                 one{RECREATE_ETCD}"
            ));
        }
    }

    for endpoint in &source.client_endpoints {
        let Some(port) = port_of(endpoint) else { continue };
        if let Some((name, url)) = peer_urls.iter().find(|(_, url)| port_of(url) == Some(port)) {
            return Some(format!(
                "{endpoint} has the port of peer URLs, such as {url} of {name}, {port_hint}: if it \
                 is a mistake, write that one{RECREATE_ETCD}"
            ));
        }
    }

    None
}

fn port_of(url: &str) -> Option<u16> {
    MemberUrl::read(url).place()?.port
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::{config, live, others, voter};

    const SOURCE: &[(&str, &str)] = &[
        ("c1-0", "http://c1-0.c1-peer.old.svc:2380"),
        ("c1-1", "http://c1-1.c1-peer.old.svc:2380"),
    ];

    #[test]
    fn cluster_without_spec_members_is_rejected() {
        let config = config(3, SOURCE);
        let blocker =
            another_cluster(&config, &live(vec![voter(8, "o1-0", &["http://o1-0:2380"])])).unwrap();
        assert_eq!(blocker.why, WaitReason::SourceMismatch);

        for words in [
            "another cluster, c1,",
            "o1-0 (8, http://o1-0:2380)",
            "c1-1 (",
            "correct clientEndpoints",
        ] {
            assert!(blocker.message.contains(words), "{words:?} is not in {:?}", blocker.message);
        }

        // Two clusters may have members with the same name.
        let same_name = voter(8, "c1-0", &["http://c1-0.c1-peer.other.svc:2380"]);
        assert!(another_cluster(&config, &live(vec![same_name])).is_some());
    }

    #[test]
    fn cluster_with_one_known_member_is_accepted() {
        let config = config(3, SOURCE);
        let known = voter(7, "renamed", &["http://C1-1.c1-peer.old.svc:2380"]);
        assert_eq!(another_cluster(&config, &live(vec![others(1), known])), None);

        let own = voter(7, "main-1", &["http://main-1.main-peer.shop.svc:2380"]);
        assert_eq!(another_cluster(&config, &live(vec![others(1), own])), None);
        let none = crate::agent::testing::config(3, &[]);
        assert_eq!(another_cluster(&none, &live(vec![others(1)])), None);
    }

    fn explain(endpoint: &str, why: WaitReason) -> String {
        let mut config = config(3, SOURCE);
        config.source.as_mut().unwrap().client_endpoints.push(endpoint.to_owned());
        with_port_hint(&config, MemberListError { why, message: "waits".to_owned() }).message
    }

    #[test]
    fn silent_endpoint_with_peer_port_is_explained() {
        let own = explain("http://c1-1.c1-peer.old.svc:2380", WaitReason::Unreachable);
        assert!(own.contains("svc:2380 is the peer URL of c1-1"), "{own}");
        assert!(own.contains("2379"), "{own}");

        let service = explain("https://c1-peer.old.svc:2380", WaitReason::Certificate);
        assert!(
            service.contains("https://c1-peer.old.svc:2380 has the port of peer URLs"),
            "{service}"
        );
        assert_eq!(explain("http://c1-client.old.svc:2379", WaitReason::Unreachable), "waits");
        assert_eq!(explain("http://c1-peer.old.svc:2380", WaitReason::SourceMismatch), "waits");
    }
}

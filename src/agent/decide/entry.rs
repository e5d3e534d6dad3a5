//! Finds out to which pod an *entry*, an item of etcd's member list, belongs.
//!
//! A name or a URL alone proves nothing: two namespaces may each have a `main-0`. Even both
//! together prove nothing: two Kubernetes clusters may each have a `main-0` in a namespace `shop`.

use std::collections::BTreeSet;

use crate::base::member::{Config, Scheme};
use crate::etcd::MemberUrl;

use crate::agent::decide::facts::{Facts, Live, Member};
use crate::agent::decide::record::MembershipState;

/// Reads URLs for comparison.
pub(crate) fn urls<'a>(texts: impl IntoIterator<Item = &'a String>) -> BTreeSet<MemberUrl> {
    texts.into_iter().map(|text| MemberUrl::read(text)).collect()
}

/// Parses URLs for a comparison that ignores the scheme, since members switch between `http` and
/// `https` one after the other.
pub(crate) fn urls_ignoring_scheme(texts: &[String]) -> BTreeSet<MemberUrl> {
    texts.iter().map(|text| MemberUrl::read(&Scheme::Http.applied_to(text))).collect()
}

/// Returns this member's own entry in the member list: the entry whose id the volume's record or
/// the API server knows, or else the entry with this member's name and URL, if that entry can't
/// belong to another member.
pub(crate) fn own<'a>(facts: &Facts, live: &'a Live) -> Option<&'a Member> {
    if let Some(recorded) = facts.recorded_id(live).and_then(|id| live.member(id)) {
        return Some(recorded);
    }

    let looks_own = |member: &&Member| matches_ordinal(&facts.config, facts.ordinal, member);
    // Next, look for an id that this pod has reported. The name and URL must match as well: a pod
    // that had another pod's volume for a while has reported that member's id.
    if let Some(seen) =
        live.members.iter().filter(looks_own).find(|member| facts.seen(member.id).is_some())
    {
        return Some(seen);
    }

    let candidate = live.members.iter().find(looks_own)?;
    let is_own = is_provably_own(facts, live, candidate) || is_abandoned(facts, candidate);
    is_own.then_some(candidate)
}

/// Whether an entry has been listed without a first start for longer than a join may make no
/// progress. Either this member added the entry and then lost the volume with the record of the
/// add, or a pod of the same name in another Kubernetes cluster added the entry and can join again.
fn is_abandoned(facts: &Facts, member: &Member) -> bool {
    member.never_started() && member.listed_for >= facts.progress_timeout
}

/// Returns an entry with this member's URLs whose etcd has never started, no matter who added the
/// entry.
pub(crate) fn unstarted_with_own_urls<'a>(facts: &Facts, live: &'a Live) -> Option<&'a Member> {
    live.members.iter().find(|member| {
        member.never_started() && matches_ordinal(&facts.config, facts.ordinal, member)
    })
}

/// Whether an entry that looks like this member's own can't belong to a pod of the same name in
/// another Kubernetes cluster.
fn is_provably_own(facts: &Facts, live: &Live, member: &Member) -> bool {
    // The controller records a cluster only once all members of this Etcd have joined it. That is
    // no proof if this pod is known by another id: a pod of the same name may have joined since
    // that id was removed.
    let has_joined = facts.controller_view().is_some_and(|view| {
        let is_known_by_another_id = !view.starts_seen.is_empty();
        view.formed == Some(live.cluster) && !is_known_by_another_id
    });
    let has_requested_add = facts.own_record().is_some_and(|record| {
        record.membership == MembershipState::Asked { cluster: live.cluster }
    });
    let permit = facts.controller_view().and_then(|view| view.permit.as_ref());
    let has_id_of_bootstrap = permit.is_some_and(|permit| {
        permit.cluster() == Some(live.cluster) && permit.member(&facts.name()) == Some(member.id)
    });

    let is_unstarted = member.name.is_empty();
    has_joined || has_id_of_bootstrap || (has_requested_add && is_unstarted)
}

/// Whether an entry belongs to the member with this ordinal, judging by the entry's name and URLs.
pub(crate) fn matches_ordinal(config: &Config, ordinal: u32, member: &Member) -> bool {
    let entry = urls_ignoring_scheme(&member.peer_urls);
    let own = urls_ignoring_scheme(&config.peer_urls(ordinal));
    // A member has no name until its etcd has started.
    if member.name.is_empty() {
        return entry == own;
    }
    member.name == config.member(ordinal) && !entry.is_disjoint(&own) && !is_source(config, member)
}

/// Whether the spec lists an entry as a member of the source cluster.
pub(crate) fn is_source(config: &Config, member: &Member) -> bool {
    let Some(source) = &config.source else { return false };
    let entry = urls(&member.peer_urls);
    source.members.contains_key(&member.name)
        || source.members.values().any(|listed| !urls(listed).is_disjoint(&entry))
}

/// Returns another member's entry that has this member's name or one of this member's URLs.
pub(crate) fn collision<'a>(facts: &Facts, live: &'a Live) -> Option<&'a Member> {
    let own = own(facts, live).map(|member| member.id);
    let name = facts.name();
    let own_urls = urls(&facts.config.peer_urls(facts.ordinal));
    live.members
        .iter()
        .filter(|member| Some(member.id) != own)
        .find(|member| member.name == name || !urls(&member.peer_urls).is_disjoint(&own_urls))
}

/// Returns a learner of this Etcd whose ordinal no pod will ever have.
pub(crate) fn stray<'a>(facts: &Facts, live: &'a Live) -> Option<&'a Member> {
    let config = &facts.config;
    // If this pod itself is beyond `replicas`, as while the Etcd has 0 replicas, that number
    // doesn't tell which pods there will be.
    if facts.ordinal >= config.replicas {
        return None;
    }

    live.members.iter().filter(|member| member.learner).find(|member| {
        let ordinal = ordinal_of(config, member).filter(|ordinal| *ordinal >= config.replicas);
        ordinal.is_some_and(|ordinal| matches_ordinal(config, ordinal, member))
    })
}

/// Whether an entry belongs to any member of this Etcd.
pub(crate) fn is_sibling(config: &Config, member: &Member) -> bool {
    ordinal_of(config, member).is_some_and(|ordinal| matches_ordinal(config, ordinal, member))
}

/// Whether the cluster has a member that doesn't belong to this Etcd.
pub(crate) fn has_other_members(config: &Config, live: &Live) -> bool {
    !live.members.iter().all(|member| is_sibling(config, member))
}

/// Whether an entry belongs to a member of this Etcd that is to leave the cluster.
pub(crate) fn is_to_leave(config: &Config, member: &Member) -> bool {
    ordinal_of(config, member)
        .is_some_and(|ordinal| !config.wants(ordinal) && matches_ordinal(config, ordinal, member))
}

/// Returns the ordinal that an entry would have in this Etcd: 2 for the name `main-2`.
///
/// A member that has never started has no name. Its ordinal is that of the pod for which the spec
/// advertises the entry's URLs, or else comes from a host such as `main-2.main-peer.shop.svc`.
fn ordinal_of(config: &Config, member: &Member) -> Option<u32> {
    let pod = if member.name.is_empty() {
        let names = config.endpoints.advertised.keys();
        let mut ordinals = names.filter_map(|name| config.ordinal_of(name));
        if let Some(ordinal) = ordinals.find(|ordinal| matches_ordinal(config, *ordinal, member)) {
            return Some(ordinal);
        }

        let mut hosts = member.peer_urls.iter().map(|url| MemberUrl::read(url).host());
        let host = hosts.find(|host| host.contains("-peer."))?;
        host.split('.').next()?.to_owned()
    } else if let Some(prefix) = &config.owner.member_name_prefix {
        member.name.strip_prefix(&format!("{prefix}-"))?.to_owned()
    } else {
        member.name.clone()
    };
    pod.strip_prefix(&format!("{}-", config.owner.name))?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::{CLUSTER, config, facts, live, record, voter};
    use crate::agent::volume::record::RecordState;
    use crate::base::member::{BootstrapPermit, ClusterId, MemberId, SeenStarts};

    fn is_own(name: &str, urls: &[&str]) -> bool {
        let mut facts = facts();
        facts.controller_view.as_mut().unwrap().formed = Some(CLUSTER);
        let live = live(vec![voter(7, name, urls)]);
        own(&facts, &live).is_some()
    }

    const OWN: &str = "http://main-0.main-peer.shop.svc:2380";

    #[test]
    fn own_needs_name_and_url() {
        assert!(is_own("main-0", &[OWN]));
        assert!(is_own(
            "main-0",
            &["http://elsewhere:1", "http://MAIN-0.main-peer.shop.svc.:2380"]
        ));
        assert!(!is_own("main-0", &["http://main-0.main-peer.other.svc:2380"]));
        assert!(!is_own("main-1", &[OWN]));
    }

    /// The same manifest results in the same names in another Kubernetes cluster.
    #[test]
    fn own_excludes_same_name_in_other_kubernetes_cluster() {
        let cluster = |name: &str| live(vec![voter(7, name, &[OWN])]);
        let owns = |facts: &Facts, name: &str| own(facts, &cluster(name)).is_some();
        assert!(!owns(&facts(), "main-0"));
        assert!(!owns(&facts(), ""));

        let facts_with_record =
            |state| Facts { record: RecordState::Record(Box::new(record(state))), ..facts() };
        assert!(owns(
            &facts_with_record(MembershipState::Running { id: MemberId(7), cluster: CLUSTER }),
            "main-0"
        ));
        let asked = facts_with_record(MembershipState::Asked { cluster: CLUSTER });
        assert!(owns(&asked, ""));
        assert!(!owns(&asked, "main-0"));
        assert!(!owns(&facts_with_record(MembershipState::Asked { cluster: ClusterId(0xc2) }), ""));

        let mut seen = facts();
        seen.controller_view.as_mut().unwrap().starts_seen =
            vec![SeenStarts { member: MemberId(7), starts: 0, committed: 0 }];
        assert!(owns(&seen, "main-0"));
        assert!(owns(&seen, ""));

        // This pod had the volume of main-1 for a while.
        assert!(!owns(&seen, "main-1"));

        // The cluster was bootstrapped by the permit that this pod has.
        let permit = BootstrapPermit {
            token: "uid-1/1".to_owned(),
            initial_cluster: config(3, &[]).initial_cluster(),
            restore: None,
        };

        let id = permit.member("main-0").unwrap();
        let formed = Live {
            cluster: permit.cluster().unwrap(),
            ..live(vec![voter(id.0, "main-0", &[OWN])])
        };
        let mut facts = facts();
        assert!(own(&facts, &formed).is_none());

        facts.controller_view.as_mut().unwrap().permit = Some(permit);
        assert!(own(&facts, &formed).is_some());
    }

    /// Two Etcds of that name in two Kubernetes clusters, which both joined once, would remove each
    /// other's entry for ever.
    #[test]
    fn added_entry_is_own_only_after_a_while_if_member_is_known_by_another_id() {
        let mut facts = facts();
        let view = facts.controller_view.as_mut().unwrap();
        view.formed = Some(CLUSTER);
        view.starts_seen = vec![SeenStarts { member: MemberId(6), starts: 1, committed: 0 }];

        let mut live = live(vec![voter(7, "", &[OWN])]);
        live.members[0].learner = true;
        assert!(own(&facts, &live).is_none());

        live.members[0].listed_for = facts.progress_timeout;
        assert!(own(&facts, &live).is_some());
    }

    #[test]
    fn own_without_name_needs_exact_urls() {
        assert!(is_own("", &[OWN]));
        assert!(!is_own("", &[OWN, "http://elsewhere:1"]));
        assert!(!is_own("", &[]));
    }

    #[test]
    fn own_excludes_source_members() {
        let mut facts = facts();
        facts.config = config(3, &[("main-0", OWN)]);
        let live = live(vec![voter(7, "main-0", &[OWN])]);
        assert!(own(&facts, &live).is_none());
        assert!(collision(&facts, &live).is_some());
    }

    #[test]
    fn stray_needs_ordinal_beyond_replicas_and_url() {
        let facts = facts();
        let learner = |name: &str, url: &str| {
            let mut member = voter(7, name, &[url]);
            member.learner = true;
            live(vec![member])
        };

        let url = |ordinal| format!("http://main-{ordinal}.main-peer.shop.svc:2380");
        for (name, url, is_stray) in [
            ("main-3", url(3), true),
            ("", url(3), true),
            ("main-2", url(2), false),
            ("main-3", "http://main-3.main-peer.other.svc:2380".to_owned(), false),
            ("main-x", url(3), false),
        ] {
            assert_eq!(stray(&facts, &learner(name, &url)).is_some(), is_stray, "{name} {url}");
        }
    }

    #[test]
    fn unstarted_sibling_is_known_by_its_overriding_url() {
        let url = "http://a.example:2380";
        let mut config = config(3, &[]);
        config.endpoints.additional_peer_urls.insert("main-1".to_owned(), vec![url.to_owned()]);
        config.endpoints.advertised.entry("main-1".to_owned()).or_default().overrides_peer_url =
            true;

        assert!(is_sibling(&config, &voter(7, "", &[url])));
        assert!(!is_sibling(&config, &voter(7, "", &["http://b.example:2380"])));
    }
}

//! Switches a member between `http` and `https` for its peers.
//!
//! Peers dial the URL in the member list, so etcd must listen with that URL's scheme, whatever the
//! spec says. A member therefore starts with the old scheme, registers the new URL once there is a
//! quorum, and restarts etcd. Until that restart, peers can't dial the member, but the connections
//! that it opens itself carry Raft's messages in both directions.

use std::collections::BTreeSet;

use crate::agent::decide::entry::{matches_ordinal, urls_ignoring_scheme};
use crate::agent::decide::facts::{Data, Facts, Live};
use crate::agent::etcd::peer::PeerMember;
use crate::agent::membership::handshake::dial;
use crate::agent::state::Agent;
use crate::base::member::{Config, MemberId, Scheme};
use crate::etcd_client::{Endpoint, EtcdError, Kind, List};

/// Finds this member's first configured peer URL among `urls`, under either scheme, and returns the
/// scheme that it has there.
fn scheme_of_own_url(facts: &Facts, urls: &[String]) -> Option<Scheme> {
    let own = urls_ignoring_scheme(facts.config.peer_urls(facts.ordinal).get(..1)?);
    urls.iter()
        .find(|url| urls_ignoring_scheme(std::slice::from_ref(url)) == own)
        .map(|url| Scheme::from_url(url))
}

/// Returns the member's scheme in the list of a running cluster.
fn scheme_in_member_list(facts: &Facts, live: &Live) -> Option<Scheme> {
    let entry =
        live.members.iter().find(|member| matches_ordinal(&facts.config, facts.ordinal, member))?;
    scheme_of_own_url(facts, &entry.peer_urls)
}

/// Returns the scheme that the member is known by: in the member list, or else at etcd's last run
/// on this volume.
fn last_known_scheme(facts: &Facts) -> Option<Scheme> {
    if let Some(live) = facts.live()
        && let Some(scheme) = scheme_in_member_list(facts, live)
    {
        return Some(scheme);
    }
    if !matches!(facts.data, Data::Log(_)) {
        return None;
    }

    let last_config = facts.own_record()?.config.as_ref()?;
    Some(last_config.endpoints.peer_scheme)
}

impl Agent {
    /// Notes the scheme that this pod is to have.
    pub(crate) fn want_peer_scheme(&mut self, config: &Config) {
        let listens_without_tls = self.context.mounted.modes.peers.listens_without_tls;
        self.wanted_peer_scheme =
            if listens_without_tls { Scheme::Http } else { config.endpoints.peer_scheme };
    }

    /// Sets the peer scheme in `facts.config` to the one that etcd must start with: the scheme that
    /// peers know, if this pod can listen with it, and otherwise the wanted one.
    pub(crate) fn choose_peer_scheme(&mut self, facts: &mut Facts) {
        self.want_peer_scheme(&facts.config);
        let usable = last_known_scheme(facts).filter(|scheme| self.can_listen(*scheme));
        facts.config.set_peer_scheme(usable.unwrap_or(self.wanted_peer_scheme));
    }

    fn can_listen(&self, scheme: Scheme) -> bool {
        scheme == Scheme::Http || self.context.mounted.has_peer_tls()
    }

    /// Registers a voter with the wanted scheme. etcd's listener only follows with a restart.
    pub(crate) async fn register_peer_scheme(
        &self,
        facts: &Facts,
        own: MemberId,
        endpoint: &Endpoint,
        list: &List,
    ) -> Result<(), EtcdError> {
        let wanted = self.wanted_peer_scheme;
        let entry = list.members.iter().find(|member| member.id == own.0);
        if let Some(entry) = entry
            && scheme_of_own_url(facts, &entry.peer_urls).is_some_and(|scheme| scheme != wanted)
        {
            if wanted == Scheme::Https {
                self.check_switched_peers(list).await?;
            }
            endpoint
                .update(own, entry.peer_urls.iter().map(|url| wanted.applied_to(url)).collect())
                .await?;
            tracing::info!(scheme = wanted.name(), "registered the peer URL with another scheme");
        }

        Ok(())
    }

    /// Fails if the TLS handshake fails with a member that has switched to `https`. A pod that was
    /// evicted gets the new pod template without the controller's checks. It must not switch too
    /// while such a peer rejects its certificate.
    async fn check_switched_peers(&self, list: &List) -> Result<(), EtcdError> {
        for other in &list.members {
            let has_switched =
                other.peer_urls.iter().all(|url| Scheme::from_url(url) == Scheme::Https);
            if has_switched
                && let Err(error) = dial(&self.context.mounted, &other.peer_urls).await
                && error.is(Kind::Certificate)
            {
                return Err(error);
            }
        }
        Ok(())
    }

    /// Whether the other members list this member with the wanted scheme. The leader uses a new URL
    /// at once, so a member that can't connect to the leader may never learn that the update was
    /// committed.
    pub(crate) async fn has_registered_peer_scheme(&mut self, facts: &Facts) -> bool {
        let Ok(seen) = self.observe_cluster().await else { return false };
        scheme_in_member_list(facts, &seen.live) == Some(self.wanted_peer_scheme)
    }

    /// Says what the spec lacks to run the `members` that the data lists: replicas, or peer TLS.
    /// That explains a missing quorum after the Etcd was created again with another spec.
    pub(crate) fn missing_in_spec(
        &self,
        config: &Config,
        members: &[PeerMember],
    ) -> Option<String> {
        let voters = members.iter().filter(|member| !member.learner);
        let last = voters.clone().filter_map(|voter| config.ordinal_of(&voter.name)).max();
        let names: BTreeSet<&str> = voters.clone().map(|voter| voter.name.as_str()).collect();
        if let Some(last) = last.filter(|last| *last >= config.replicas) {
            let names = Vec::from_iter(names).join(", ");
            return Some(format!(
                "its data lists the voters {names}: set spec.replicas to {0}, and scale in once \
                 they have a quorum. To keep all data: \
                 kubectl scale etcd {1} -n {2} --replicas={0}",
                last + 1,
                config.owner.name,
                config.owner.namespace
            ));
        }

        let needs_tls = voters
            .flat_map(|voter| &voter.peer_urls)
            .any(|url| !self.can_listen(Scheme::from_url(url)));
        if !needs_tls {
            return None;
        }

        Some(
            "its data lists peers with https: give the spec the TLS settings that the cluster had"
                .to_owned(),
        )
    }

    /// Returns the scheme that etcd has to restart with, if it listens with another scheme than
    /// `members`, its own member list, shows for it. Used while etcd has no quorum.
    pub(crate) fn missed_scheme(&self, facts: &Facts, members: &[PeerMember]) -> Option<Scheme> {
        let scheme =
            members.iter().find_map(|member| scheme_of_own_url(facts, &member.peer_urls))?;
        // If etcd was started by the list of a running cluster, that list was newer than this
        // member's own. Then follow the own list only towards the wanted scheme.
        let is_current = scheme == self.wanted_peer_scheme || facts.live().is_none();
        let is_missed = scheme != facts.config.endpoints.peer_scheme;
        (is_missed && is_current && self.can_listen(scheme)).then_some(scheme)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::{CLUSTER, facts, live, record, voter};
    use crate::agent::volume::record::{MembershipState, Record, RecordState};
    use crate::base::member::Identity;

    #[test]
    fn member_list_counts_before_the_last_start() {
        let (id, mut facts) = (MemberId(7), facts());
        let before = Record {
            config: Some(facts.config.clone()),
            ..record(MembershipState::Running { id, cluster: CLUSTER })
        };
        (facts.record, facts.cluster) =
            (RecordState::Record(Box::new(before)), Ok(live(Vec::new())));
        facts.config.set_peer_scheme(Scheme::Https);

        assert_eq!(last_known_scheme(&facts), None);
        facts.data = Data::Log(Identity::new(id, CLUSTER));
        assert_eq!(last_known_scheme(&facts), Some(Scheme::Http));

        facts.cluster = Ok(live(vec![voter(
            7,
            "main-0",
            &["http://a:1", "https://main-0.main-peer.shop.svc:2380"],
        )]));
        assert_eq!(last_known_scheme(&facts), Some(Scheme::Https));
    }
}

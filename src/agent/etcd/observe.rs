//! Observes the cluster behind the *service endpoints*: this Etcd's own Service and, during a
//! migration, the source's client endpoints.
//!
//! An observation has two steps. `ask_all` gets a member list from each endpoint. `complete` keeps
//! the lists of the agent's own cluster, and asks each listed member for its status. A member of a
//! source may advertise client URLs that this pod can't reach, so its peer port counts too.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use futures_util::future::join_all;

use crate::base::member::{Alarm, ClusterId, Config, MemberId, Scheme, WaitReason};

use crate::agent::decide::entry::has_other_members;
use crate::agent::decide::facts::{Live, Member, MemberListError};
use crate::agent::decide::origin::{CheckedLists, ListAnswer, OwnCluster};
use crate::agent::etcd::contact::{AtClientPort, AtPeerPort};
use crate::agent::etcd::local::Local;
use crate::agent::etcd::peer::Peer;
use crate::agent::etcd::tls::Mounted;
use crate::agent::etcd::watches::WatchCounts;
use crate::base::member::stamp::OtherMember;
use crate::base::pb::etcdserverpb;
use crate::base::pb::etcdserverpb::StatusResponse;
use crate::etcd::Release;
use crate::etcd_client::{Endpoint, EtcdError, Kind, List};

/// Observes a cluster, and remembers since when each member has been healthy.
#[derive(Clone, Debug)]
pub(crate) struct Observer {
    endpoints: Vec<String>,
    /// Whether the endpoints of the source are contacted.
    asks_source: bool,
    mounted: Mounted,
    healthy_since: BTreeMap<MemberId, Instant>,
    /// Since when each member has been in the member list.
    listed_since: BTreeMap<MemberId, Instant>,
    /// Whether this pod has been a member before.
    was_member: bool,
    /// The namespace that this pod's volume was copied from.
    copied_from: Option<String>,
    watches: WatchCounts,
}

/// What the members of a list answer.
pub(crate) struct MemberCheck {
    pub(crate) unhealthy_voters: BTreeSet<MemberId>,
    /// The healthy members that don't belong to this Etcd.
    pub(crate) others: BTreeMap<MemberId, OtherMember>,
}

/// An observed cluster.
#[derive(Clone, Debug)]
pub(crate) struct Seen {
    /// The state of the cluster, for the agent's decision.
    pub live: Live,
    /// The endpoints that answered, in the order in which the agent requests changes.
    pub endpoints: Vec<Endpoint>,
    /// The status of each member that answers at a client URL.
    pub statuses: BTreeMap<MemberId, StatusResponse>,
}

impl Seen {
    /// Returns the leader, or `None` if no observed member knows a leader.
    pub(crate) fn leader(&self) -> Option<MemberId> {
        self.statuses.values().map(|status| MemberId(status.leader)).find(|leader| leader.0 != 0)
    }

    /// Returns the status that shows how far the cluster is: the leader's or, if the leader's
    /// client URLs are unreachable, the most advanced voter's. That voter is good enough, since the
    /// member that returned the list has applied all changes that were committed before.
    pub(crate) fn reference(&self) -> Option<&StatusResponse> {
        let leader = self.leader().and_then(|leader| self.statuses.get(&leader));
        leader.or_else(|| {
            let voters = self.statuses.values().filter(|status| !status.is_learner);
            voters.max_by_key(|status| (status.raft_term, status.raft_applied_index))
        })
    }

    /// Returns the size of the largest member's database, in bytes.
    pub(crate) fn database_bytes(&self) -> u64 {
        self.statuses.values().map(|status| status.db_size.unsigned_abs()).max().unwrap_or_default()
    }

    /// Adds a learner. Returns the learner's id and the new member list.
    pub(crate) async fn add_learner(
        &self,
        peer_urls: &[String],
    ) -> Result<(MemberId, List), EtcdError> {
        self.ask_in_turn(async |endpoint| endpoint.add_learner(peer_urls.to_vec()).await).await
    }

    /// Removes a member.
    pub(crate) async fn remove(&self, member: MemberId) -> Result<(), EtcdError> {
        self.ask_in_turn(async |endpoint| endpoint.remove(member).await).await
    }

    /// Whether a member was added, removed, started or promoted since the cluster was observed. The
    /// observation may have taken seconds.
    pub(crate) async fn has_changed(&self, id: MemberId) -> Result<bool, EtcdError> {
        let list = self.list_again().await?;
        let now = list.members.iter().find(|member| member.id == id.0);
        let Some(before) = self.live.member(id) else { return Ok(now.is_some()) };
        let Some(now) = now else { return Ok(true) };
        Ok(now.name != before.name || now.is_learner != before.learner)
    }

    /// Whether a member was added or removed since the cluster was observed.
    pub(crate) async fn has_member_count_changed(&self) -> Result<bool, EtcdError> {
        Ok(self.list_again().await?.members.len() != self.live.members.len())
    }

    async fn list_again(&self) -> Result<List, EtcdError> {
        let oldest = self.live.members.iter().filter_map(|member| member.release).min();
        self.ask_in_turn(async |endpoint| endpoint.list(oldest).await).await
    }

    /// Promotes a learner to a voter.
    pub(crate) async fn promote(&self, member: MemberId) -> Result<(), EtcdError> {
        self.ask_in_turn(async |endpoint| endpoint.promote(member).await).await
    }

    /// Requests a change from one endpoint after the other, while the answer is that the cluster is
    /// unhealthy. Each member decides this by the age of its own connections to the others: a
    /// member that has just joined rejects what an older member accepts.
    async fn ask_in_turn<T>(
        &self,
        ask: impl AsyncFn(&Endpoint) -> Result<T, EtcdError>,
    ) -> Result<T, EtcdError> {
        let mut rejected = EtcdError::unexpected_answer("the service endpoints", "none of them");
        for endpoint in &self.endpoints {
            match ask(endpoint).await {
                Err(error) if error.is(Kind::Unhealthy) => rejected = error,
                answered => return answered,
            }
        }
        Err(rejected)
    }

    /// Finds the service endpoint that leads to a member, whose own URLs may be unreachable.
    async fn endpoint_of(&self, member: MemberId) -> Option<&Endpoint> {
        for endpoint in &self.endpoints {
            let header = endpoint.status().await.ok().and_then(|status| status.header);
            if header.is_some_and(|header| header.member_id == member.0) {
                return Some(endpoint);
            }
        }
        None
    }

    /// Names the voters that answer at no client URL.
    pub(crate) fn voters_without_status(&self) -> Vec<String> {
        self.live
            .voters()
            .filter(|voter| !self.statuses.contains_key(&voter.id))
            .map(Member::title)
            .collect()
    }
}

/// The status and the member list that one endpoint has returned.
struct EndpointReply {
    client: AtClientPort,
    list: List,
}

/// What the endpoints have returned. Only [`Observer::complete`] can read it.
pub(crate) struct Replies(Vec<Result<ListAnswer<EndpointReply>, EtcdError>>);

/// How a member answered.
enum Probe {
    /// The member answers at a client URL.
    Answers(Box<StatusResponse>),
    /// The member answers at a peer URL only. Its client URLs may be unreachable from this pod.
    PeerOnly(Peer),
    /// The member doesn't answer, for this reason.
    Silent(String),
}

impl Probe {
    /// Returns why the member is unhealthy, or `None` for a healthy member. Alarms are read
    /// separately.
    fn error(&self) -> Option<String> {
        match self {
            Self::Answers(status) => why_unhealthy(status),
            Self::PeerOnly(_) => None,
            Self::Silent(error) => Some(error.clone()),
        }
    }

    fn status(&self) -> Option<&StatusResponse> {
        match self {
            Self::Answers(status) => Some(status),
            Self::PeerOnly(_) | Self::Silent(_) => None,
        }
    }

    fn release(&self) -> Option<Release> {
        match self {
            Self::Answers(status) => status.version.parse().ok(),
            Self::PeerOnly(peer) => peer.release,
            Self::Silent(_) => None,
        }
    }
}

impl Observer {
    /// Creates an observer of these endpoints. The first endpoint is this Etcd's own Service.
    pub(crate) const fn new(endpoints: Vec<String>, mounted: Mounted) -> Self {
        Self {
            endpoints,
            asks_source: true,
            mounted,
            healthy_since: BTreeMap::new(),
            listed_since: BTreeMap::new(),
            was_member: false,
            copied_from: None,
            watches: WatchCounts::new(),
        }
    }

    /// Sets whether this pod has been a member before. Only then is the Etcd's own Service expected
    /// to answer.
    pub(crate) const fn set_was_member(&mut self, was_member: bool) {
        self.was_member = was_member;
    }

    /// Sets the namespace that this pod's volume was copied from. For a copy, no endpoint is
    /// contacted: an endpoint may lead to the original cluster, whose member has the id that is on
    /// the volume.
    pub(crate) fn set_copied_from(&mut self, namespace: Option<&str>) {
        self.copied_from = namespace.map(str::to_owned);
    }

    /// Sets whether the endpoints of the source are contacted. Once the source has left, another
    /// cluster may have its address.
    pub(crate) const fn set_asks_source(&mut self, asks_source: bool) {
        self.asks_source = asks_source;
    }

    /// Whether the endpoints of a source are still contacted.
    pub(crate) fn asks_source(&self) -> bool {
        self.asks_source && self.has_source()
    }

    /// Stops contacting the source if the list of this pod's own etcd shows that it has left. The
    /// controller concludes the same from the report of this list. Returns whether the list has
    /// members that don't belong to this Etcd.
    pub(crate) fn note_own_list(&mut self, config: &Config, list: &List) -> bool {
        let is_shared = has_other_members(config, &self.describe_unprobed(list));
        self.asks_source &= is_shared;
        is_shared
    }

    /// Returns a member's quota in bytes, if the member answers at a client URL.
    pub(crate) async fn quota_of(
        &self,
        cluster: ClusterId,
        member: &etcdserverpb::Member,
    ) -> Option<u64> {
        let client = AtClientPort::find(&self.mounted, cluster, member, &[]).await.ok()?;
        client.quota().await.map(i64::unsigned_abs)
    }

    /// Whether any endpoint is not the Etcd's own Service.
    pub(crate) fn has_source(&self) -> bool {
        self.endpoints.iter().any(|url| !self.is_own_service(url))
    }

    /// Whether a URL is that of the Etcd's own Service, which may be listed with both schemes.
    fn is_own_service(&self, url: &str) -> bool {
        let place = |url: &str| Scheme::Http.applied_to(url);
        self.endpoints.first().is_some_and(|own| place(own) == place(url))
    }

    /// Observes the agent's own cluster once.
    pub(crate) async fn observe_own(
        &mut self,
        evidence: OwnCluster<'_>,
    ) -> Result<CheckedLists<Seen>, MemberListError> {
        let replies = self.ask_all().await;
        self.complete(replies, evidence).await
    }

    /// Asks the endpoints for their member lists.
    pub(crate) async fn ask_all(&self) -> Replies {
        let is_asked = |url: &&String| {
            self.copied_from.is_none() && (self.asks_source || self.is_own_service(url))
        };
        Replies(join_all(self.endpoints.iter().filter(is_asked).map(|url| self.ask(url))).await)
    }

    async fn ask(&self, url: &str) -> Result<ListAnswer<EndpointReply>, EtcdError> {
        let client = AtClientPort::ask(self.dial(url)?).await?;
        let list = client.endpoint.list(client.status.version.parse().ok()).await?;
        let live = self.describe_unprobed(&list);
        Ok(ListAnswer {
            url: client.endpoint.url().to_owned(),
            live,
            endpoint: EndpointReply { client, list },
        })
    }

    /// Returns the first member list of the agent's own cluster, and the endpoints with that list.
    fn select(
        &self,
        Replies(replies): Replies,
        evidence: OwnCluster<'_>,
    ) -> Result<CheckedLists<(List, Vec<AtClientPort>)>, MemberListError> {
        if let Some(origin) = &self.copied_from {
            return Err(MemberListError {
                why: WaitReason::ForeignData,
                message: format!("it is a copy from {origin}"),
            });
        }

        let errors = replies.iter().filter_map(|reply| reply.as_ref().err().cloned()).collect();
        let selected = evidence.select(replies.into_iter().flatten().collect());
        let own = selected.unwrap_or_else(|| Err(explain_no_answer(errors, self.was_member)))?;
        let list = own.first().ok_or_else(|| combine_errors(&[]))?.endpoint.list.clone();
        Ok(own.map(|own| (list, own.into_iter().map(|answer| answer.endpoint.client).collect())))
    }

    /// Completes an observation: selects the replies of the agent's own cluster, asks its members
    /// for their status, and reads the alarms.
    pub(crate) async fn complete(
        &mut self,
        replies: Replies,
        evidence: OwnCluster<'_>,
    ) -> Result<CheckedLists<Seen>, MemberListError> {
        let own = self.select(replies, evidence)?;
        let (list, clients) = &*own;
        let mut probes = self.probe_all(list).await;
        let endpoints: Vec<Endpoint> =
            clients.iter().map(|client| client.endpoint.clone()).collect();
        let Some(endpoint) = endpoints.first() else { return Err(combine_errors(&[])) };

        for client in clients {
            // The members that returned a list are reachable, even if their advertised client URLs
            // aren't.
            insert_status(&mut probes, client.status.clone());
        }

        let alarms = endpoint.alarms().await.map_err(|error| combine_errors(&[error]))?;
        self.update_since_times(&probes, list);

        let live = self.describe(list, &probes, &alarms);
        let answers = probes.into_iter().filter_map(|(id, probe)| match probe {
            Probe::Answers(status) => Some((id, *status)),
            Probe::PeerOnly(_) | Probe::Silent(_) => None,
        });
        Ok(own.map(|_| Seen { live, endpoints, statuses: answers.collect() }))
    }

    /// Returns a client of the leader, or `None` if the leader answers at no client URL.
    pub(crate) async fn find_leader(&self, evidence: OwnCluster<'_>) -> Option<AtClientPort> {
        let own = self.select(self.ask_all().await, evidence).ok()?;
        let (list, clients) = &*own;
        let id = clients.first()?.status.leader;
        let leader = list.members.iter().find(|member| member.id == id)?;
        AtClientPort::find(&self.mounted, list.cluster, leader, clients).await.ok()
    }

    fn dial(&self, url: &str) -> Result<Endpoint, EtcdError> {
        self.mounted.connect(url, None)
    }

    /// Makes the leader hand over leadership. Only the leader itself accepts that request, at a
    /// client URL.
    pub(crate) async fn move_leader(
        &self,
        seen: &Seen,
        leader: MemberId,
        to: MemberId,
    ) -> Result<(), EtcdError> {
        self.ask_leader(seen, leader, async |endpoint| endpoint.move_leader(to).await).await
    }

    /// Promotes a learner. A follower forwards the request with the client's token, and waits in
    /// vain if the leader rejects the token. So with authentication, the request goes to the
    /// leader, if the leader can be reached.
    pub(crate) async fn promote(&self, seen: &Seen, learner: MemberId) -> Result<(), EtcdError> {
        let Some(leader) = seen.leader() else { return seen.promote(learner).await };
        let may_use_authentication = self.mounted.token_key().is_some();
        if !may_use_authentication {
            return seen.promote(learner).await;
        }
        if seen.statuses.contains_key(&leader) || seen.endpoint_of(leader).await.is_some() {
            return self
                .ask_leader(seen, leader, async |endpoint| endpoint.promote(learner).await)
                .await;
        }

        // The leader can't be reached, so try a follower, and explain an unknown result.
        match seen.promote(learner).await {
            Err(error) if error.is(Kind::Unknown) => Err(EtcdError::of_answer(
                &error.to_string(),
                "with authentication, the leader itself must be asked for a promotion, and it \
                 answers at no known client URL. Run etcdctl move-leader to a member in \
                 clientEndpoints",
            )),
            answer => answer,
        }
    }

    /// Sends a request to each of the leader's client URLs until one succeeds, and then to the
    /// service endpoint that leads to the leader.
    async fn ask_leader(
        &self,
        seen: &Seen,
        leader: MemberId,
        ask: impl AsyncFn(Endpoint) -> Result<(), EtcdError>,
    ) -> Result<(), EtcdError> {
        let mut rejected =
            EtcdError::unexpected_answer("the service endpoints", "no client URL of the leader");
        let Some(endpoint) = seen.endpoints.first() else { return Err(rejected) };
        let list = endpoint.list(None).await?;

        let leading = list.members.into_iter().find(|member| member.id == leader.0);
        for url in leading.map_or_default(|member| member.client_urls) {
            match async { ask(self.dial(&url)?).await }.await {
                Ok(()) => return Ok(()),
                Err(error) => rejected = error,
            }
        }

        match seen.endpoint_of(leader).await {
            Some(endpoint) => ask(endpoint.clone()).await,
            None => Err(rejected),
        }
    }

    /// Asks the members of a list that this pod's own member returned.
    pub(crate) async fn check_members(
        &mut self,
        config: &Config,
        own: &Local,
        list: &List,
    ) -> MemberCheck {
        let mut probes = self.probe_all(list).await;
        // The silent member may be this pod's own, which may still answer at its local address.
        if probes.values().any(|probe| matches!(probe, Probe::Silent(_)))
            && let Some(Ok(status)) = own.status().await
        {
            insert_status(&mut probes, status);
        }

        let voters = list
            .members
            .iter()
            .filter(|member| !member.is_learner)
            .map(|member| MemberId(member.id));
        let unhealthy_voters = voters
            .filter(|id| probes.get(id).is_none_or(|probe| probe.error().is_some()))
            .collect();
        MemberCheck { unhealthy_voters, others: self.describe_others(config, list, &probes).await }
    }

    async fn describe_others(
        &mut self,
        config: &Config,
        list: &List,
        probes: &BTreeMap<MemberId, Probe>,
    ) -> BTreeMap<MemberId, OtherMember> {
        let mut healthy = Vec::new();
        let mut with_client_port = Vec::new();
        for member in list.members.iter().filter(|it| config.ordinal_of(&it.name).is_none()) {
            let id = MemberId(member.id);
            let Some(probe) = probes.get(&id).filter(|probe| probe.error().is_none()) else {
                continue;
            };
            healthy.push((id, probe));
            if matches!(probe, Probe::Answers(_)) {
                with_client_port.push(member);
            }
        }
        self.watches.renew(&self.mounted, list.cluster, &with_client_port).await;

        // The status with the highest term knows the present leader.
        let newest_status =
            probes.values().filter_map(Probe::status).max_by_key(|status| status.raft_term);
        let describe = |(id, probe): (MemberId, &Probe)| {
            let version = probe.release().map(|release| release.to_string());
            let leads = newest_status.is_some_and(|status| status.leader == id.0);
            (id, OtherMember { version, leads, watches: self.watches.get(id) })
        };
        healthy.into_iter().map(describe).collect()
    }

    async fn probe_all(&self, list: &List) -> BTreeMap<MemberId, Probe> {
        let asked = list
            .members
            .iter()
            .map(|member| async { (MemberId(member.id), self.probe(member, list.cluster).await) });
        join_all(asked).await.into_iter().collect()
    }

    async fn probe(&self, member: &etcdserverpb::Member, cluster: ClusterId) -> Probe {
        let error = match AtClientPort::find(&self.mounted, cluster, member, &[]).await {
            Ok(client) => return Probe::Answers(Box::new(client.status)),
            Err(error) => error,
        };
        match AtPeerPort::find(&self.mounted, cluster, member).await {
            Ok(peer) => Probe::PeerOnly(peer.answer),
            Err(at_peer_port) => Probe::Silent(format!("{error}; {at_peer_port}")),
        }
    }

    /// Notes since when each member has been listed, and healthy without a break.
    fn update_since_times(&mut self, probes: &BTreeMap<MemberId, Probe>, list: &List) {
        let now = Instant::now();
        let listed = list.members.iter().map(|member| MemberId(member.id));
        let since = |id| (id, self.listed_since.get(&id).copied().unwrap_or(now));
        self.listed_since = listed.map(since).collect();

        let healthy = probes.iter().filter(|(_, probe)| probe.error().is_none()).map(|(id, _)| *id);
        let since = |id| (id, self.healthy_since.get(&id).copied().unwrap_or(now));
        self.healthy_since = healthy.map(since).collect();
    }

    /// Describes a cluster by its member list, without asking the members or reading the alarms.
    fn describe_unprobed(&self, list: &List) -> Live {
        self.describe(list, &BTreeMap::new(), &[])
    }

    fn describe(&self, list: &List, probes: &BTreeMap<MemberId, Probe>, alarms: &[Alarm]) -> Live {
        Live {
            cluster: list.cluster,
            members: list.members.iter().map(|member| self.member(member, probes)).collect(),
            alarms: alarms.iter().map(|alarm| alarm.describe(&list.members)).collect(),
        }
    }

    fn member(&self, member: &etcdserverpb::Member, probes: &BTreeMap<MemberId, Probe>) -> Member {
        let id = MemberId(member.id);
        let probe = probes.get(&id);
        Member {
            id,
            name: member.name.clone(),
            peer_urls: member.peer_urls.clone(),
            learner: member.is_learner,
            healthy_for: self.healthy_since.get(&id).map(Instant::elapsed),
            unhealthy: probe.and_then(Probe::error),
            release: probe.and_then(Probe::release),
            listed_for: self.listed_since.get(&id).map_or_default(Instant::elapsed),
        }
    }
}

/// Stores a status as its member's answer, unless the member has answered at a client URL already.
fn insert_status(probes: &mut BTreeMap<MemberId, Probe>, status: StatusResponse) {
    if let Some(id) = status.header.as_ref().map(|header| header.member_id)
        && !matches!(probes.get(&MemberId(id)), Some(Probe::Answers(_)))
    {
        probes.insert(MemberId(id), Probe::Answers(Box::new(status)));
    }
}

/// Returns why a member is unhealthy, according to the member's own status.
pub(crate) fn why_unhealthy(status: &StatusResponse) -> Option<String> {
    let leaderless =
        status.leader == 0 || status.errors.iter().any(|error| error.contains("no leader"));
    leaderless.then(|| "it knows no leader".to_owned())
}

/// Explains why no endpoint returned a member list. The first error is that of this Etcd's own
/// Service. The message names that error last, since no person configured the Service as an
/// endpoint. Before the first join no member can answer there, so the Service's silence is left
/// out.
fn explain_no_answer(mut errors: Vec<EtcdError>, was_member: bool) -> MemberListError {
    if errors.len() > 1 {
        let own = errors.remove(0);
        let is_silent = matches!(own.class(), Kind::Unreachable | Kind::Unknown);
        if was_member || !is_silent {
            errors.push(own);
        }
    }
    combine_errors(&errors)
}

/// Combines the errors of all endpoints. The message lists every error. The reason is that of a
/// certificate error, or else of an authentication error, or else `Unreachable`.
fn combine_errors(errors: &[EtcdError]) -> MemberListError {
    const TELLING_KINDS: [Kind; 2] = [Kind::Certificate, Kind::Authentication];

    let telling = TELLING_KINDS.iter().find_map(|kind| errors.iter().find(|error| error.is(*kind)));
    let messages: Vec<String> = errors.iter().map(ToString::to_string).collect();
    MemberListError {
        why: telling.map_or(WaitReason::Unreachable, EtcdError::why),
        message: format!("waits for {}", messages.join("; ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::{live, others};

    fn seen(statuses: &[(u64, u64, u64)]) -> Seen {
        let status = |(id, leader, applied): &(u64, u64, u64)| {
            let status = StatusResponse {
                leader: *leader,
                raft_term: 2,
                raft_applied_index: *applied,
                ..StatusResponse::default()
            };
            (MemberId(*id), status)
        };
        Seen {
            live: live((1..=3).map(others).collect()),
            endpoints: vec![Endpoint::new("http://source-1:2379", None, None).unwrap()],
            statuses: statuses.iter().map(status).collect(),
        }
    }

    #[tokio::test]
    async fn observer_of_a_copy_contacts_no_endpoint() {
        let original = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        original.set_nonblocking(true).unwrap();
        let url = format!("http://{}", original.local_addr().unwrap());
        let mut observer =
            Observer::new(vec![url], Mounted::below(std::path::Path::new("/nonexistent")));
        observer.set_copied_from(Some("shop"));

        let error = observer.observe_own(OwnCluster::Id(None)).await.unwrap_err();
        assert_eq!(error.why, WaitReason::ForeignData);
        assert_eq!(original.accept().unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
    }

    #[tokio::test]
    async fn reference_is_leader_or_most_advanced_voter() {
        let all = seen(&[(0x51, 0x52, 90), (0x52, 0x52, 80), (0x53, 0x52, 95)]);
        assert_eq!(all.reference().unwrap().raft_applied_index, 80);
        assert!(all.voters_without_status().is_empty());

        let private = seen(&[(0x51, 0x52, 90), (0x53, 0x52, 95)]);
        assert_eq!(private.reference().unwrap().raft_applied_index, 95);
        assert_eq!(private.voters_without_status().len(), 1);
        assert!(seen(&[]).reference().is_none());
    }

    #[tokio::test]
    async fn source_that_has_left_is_not_contacted() {
        let source = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        source.set_nonblocking(true).unwrap();
        let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let urls =
            [closed, source.local_addr().unwrap()].map(|address| format!("http://{address}"));
        let mut observer =
            Observer::new(urls.into(), Mounted::below(std::path::Path::new("/nonexistent")));
        observer.set_asks_source(false);

        assert!(observer.observe_own(OwnCluster::Id(None)).await.is_err());
        assert_eq!(source.accept().unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
    }

    #[tokio::test]
    async fn change_tries_next_member_only_if_unhealthy() {
        let url =
            |number| Endpoint::new(&format!("http://source-{number}:2379"), None, None).unwrap();
        let endpoints: Vec<Endpoint> = (1..=3).map(url).collect();
        let seen = Seen { endpoints, ..seen(&[]) };
        let answered = |texts: [&'static str; 3]| {
            let asked = std::cell::Cell::new(0);
            let seen = &seen;
            async move {
                let answer = async |endpoint: &Endpoint| {
                    asked.set(asked.get() + 1);
                    let at = endpoint.url().contains("source-2").into();
                    match texts[if endpoint.url().contains("source-3") { 2 } else { at }] {
                        "" => Ok(()),
                        error => Err(EtcdError::of_status(
                            endpoint.url(),
                            &tonic::Status::unavailable(error),
                        )),
                    }
                };
                (seen.ask_in_turn(answer).await.map_err(|error| error.class()), asked.get())
            }
        };

        let (unhealthy, unknown) =
            ("etcdserver: unhealthy cluster", "etcdserver: request timed out");
        assert_eq!(answered([unhealthy, "", ""]).await, (Ok(()), 2));
        assert_eq!(answered([unknown, "", ""]).await, (Err(Kind::Unknown), 1));
        assert_eq!(answered([unhealthy; 3]).await, (Err(Kind::Unhealthy), 3));
    }

    #[test]
    fn error_of_own_service_comes_last_or_is_left_out() {
        let (own, source) = ("http://main-client:2379", "http://source-1:2379");
        let rejected =
            |url| EtcdError::of_status(url, &tonic::Status::unavailable("Connection refused"));
        let message = |errors: Vec<EtcdError>, set_was_member| {
            explain_no_answer(errors, set_was_member).message
        };
        let (of_own, of_source) =
            (format!("{own}: Connection refused"), format!("{source}: Connection refused"));
        assert_eq!(
            message(vec![rejected(own), rejected(source)], false),
            format!("waits for {of_source}")
        );
        assert_eq!(
            message(vec![rejected(own), rejected(source)], true),
            format!("waits for {of_source}; {of_own}")
        );
        assert_eq!(message(vec![rejected(own)], false), format!("waits for {of_own}"));

        let distrusted =
            EtcdError::of_status(own, &tonic::Status::unavailable("invalid peer certificate"));
        assert_eq!(
            explain_no_answer(vec![distrusted, rejected(source)], false).why,
            WaitReason::Certificate
        );
    }

    #[test]
    fn member_without_leader_is_unhealthy_private_one_not() {
        let peer = Peer {
            url: String::new(),
            cluster: ClusterId(1),
            release: "3.5.33".parse().ok(),
            cluster_version: None,
            members: Vec::new(),
        };

        let private = Probe::PeerOnly(peer);
        assert_eq!((private.error(), private.release()), (None, "3.5.33".parse().ok()));
        let leaderless = Probe::Answers(Box::default());
        assert!(leaderless.error().unwrap().contains("leader"));
        assert_eq!(Probe::Silent("rejected".to_owned()).error().unwrap(), "rejected");
    }
}

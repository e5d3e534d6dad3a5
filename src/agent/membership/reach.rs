//! Checks whether this member and the voters of a cluster can connect to each other, as etcd itself
//! will. Before this member is added, the agent connects to each voter's peer URLs with this
//! member's peer certificate, and checks that the certificate is valid for this member's own host
//! names.

use futures_util::future::join_all;

use crate::base::member::{ClusterId, Config, MemberId, Scheme, Source, TlsFiles, WaitReason};
use crate::etcd::MemberUrl;

use crate::agent::decide::Blocker;
use crate::agent::decide::facts::{Facts, Live, Member};
use crate::agent::etcd::peer;
use crate::agent::etcd::peer::Peer;
use crate::agent::etcd::tls::Mounted;
use crate::agent::membership::preflight::check_cluster_version;
use crate::etcd::Release;
use crate::etcd_client::{EtcdError, Kind};

/// The answers at one voter's peer URLs.
type PeerAnswers = Vec<Result<Peer, EtcdError>>;

/// Returns why this member must not be added yet, or `None`: it and a voter couldn't connect to
/// each other, or its release `own` doesn't fit the cluster version that the peer ports report.
pub(crate) async fn blocker(
    mounted: &Mounted,
    facts: &Facts,
    live: &Live,
    own: Release,
) -> Option<Blocker> {
    if let Some(blocker) = check_own_certificate(mounted, facts) {
        return Some(blocker);
    }

    let voters: Vec<&Member> = live.voters().collect();
    let asked = voters
        .iter()
        .map(|voter| join_all(voter.peer_urls.iter().map(|url| peer::ask(mounted, url))));
    let answers: Vec<PeerAnswers> = join_all(asked).await;

    for (voter, answers) in voters.iter().zip(&answers) {
        if let Some(blocker) = check_voter_answers(voter, live.cluster, answers) {
            return Some(blocker);
        }
    }

    let peers = answers.iter().flatten().flatten();
    check_cluster_version(cluster_version(peers, live.cluster)?, own)
}

/// Returns the version of a cluster from the members' peer ports, or `None` until the members have
/// agreed on a version. Ignores `Release::UNDECIDED`: a cluster that was bootstrapped by 3.4 or
/// later reports the version 3.0 until every member has published its release.
pub(crate) fn cluster_version<'a>(
    peers: impl Iterator<Item = &'a Peer>,
    cluster: ClusterId,
) -> Option<Release> {
    let versions =
        peers.filter(|peer| peer.cluster == cluster).filter_map(|peer| peer.cluster_version);
    versions.filter(|version| *version > Release::UNDECIDED).max()
}

/// Returns the version of this member's cluster, or `None` if no member reports a version. Asks the
/// listed members or, without a member list, the members that the configuration names.
pub(crate) async fn version_of(
    mounted: &Mounted,
    facts: &Facts,
    cluster: ClusterId,
) -> Option<Release> {
    let urls = match facts.live() {
        Some(live) => live.members.iter().flat_map(|member| member.peer_urls.clone()).collect(),
        None => configured(&facts.config, facts.ordinal),
    };
    cluster_version(peers(mounted, &urls).await.iter(), cluster)
}

/// Returns the members that answer at these peer URLs.
pub(crate) async fn peers(mounted: &Mounted, urls: &[String]) -> Vec<Peer> {
    let answers = join_all(urls.iter().map(|url| peer::ask(mounted, url))).await;
    answers.into_iter().flatten().collect()
}

/// Returns the peer URLs of the other members in a configuration, both of this Etcd and of the
/// source cluster.
pub(crate) fn configured(config: &Config, ordinal: u32) -> Vec<String> {
    let siblings = (0..config.replicas).filter(|other| *other != ordinal);
    let source = config.source.iter().flat_map(Source::peer_urls);
    siblings.flat_map(|other| config.peer_urls(other)).chain(source).collect()
}

/// Returns a blocker while a peer hasn't applied the add of the member `id` yet.
///
/// At its first start, etcd asks one peer for the member list, and takes the id that is listed with
/// its own URL. After a rejoin, a lagging peer still lists the member's removed id. etcd would
/// start with that id, which can never join again.
pub(crate) async fn lags_behind_add(
    mounted: &Mounted,
    live: &Live,
    id: MemberId,
) -> Option<Blocker> {
    let others = live.members.iter().filter(|member| member.id != id);
    let urls: Vec<String> = others.flat_map(|member| member.peer_urls.clone()).collect();
    let answers = peers(mounted, &urls).await;

    let behind = answers.iter().find(|peer| peer.cluster == live.cluster && !peer.lists(id))?;
    let message = format!(
        "member {id} was added, and the member at {} has not applied that yet: etcd is started \
         once it has. If it stays behind, look why that member doesn't keep up",
        behind.url
    );
    Some(Blocker::new(WaitReason::CatchingUp, message))
}

/// Checks this member's own certificate. With a certificate that peers reject, the member looks
/// started, but no peer can connect.
fn check_own_certificate(mounted: &Mounted, facts: &Facts) -> Option<Blocker> {
    if facts.config.endpoints.peer_scheme == Scheme::Http || mounted.modes.peers.is_automatic {
        return None;
    }

    let hosts: Vec<String> = facts
        .config
        .peer_urls(facts.ordinal)
        .iter()
        .map(|url| MemberUrl::read(url).host())
        .collect();
    let why = match mounted.read(&TlsFiles::PEER) {
        Ok(files) => {
            // A valid certificate has no rejection, and so no blocker.
            let rejection = files.rejected_as_server(&hosts)?;
            format!("other members would reject it: {rejection}")
        }
        Err(error) => error.to_string(),
    };

    let message = format!(
        "the peer certificate of {} can't be used: {why} (it must be for servers and clients, \
         for {}, and signed by a CA in peerUrlTls.tlsCASecretRef); nothing was added",
        facts.name(),
        hosts.join(" or ")
    );
    Some(Blocker::new(WaitReason::Certificate, message))
}

/// Checks the answers at one voter's peer URLs. One answer is enough, since the other URLs may be
/// reachable only within the voter's own network.
fn check_voter_answers(
    voter: &Member,
    cluster: ClusterId,
    answers: &[Result<Peer, EtcdError>],
) -> Option<Blocker> {
    let answered = answers.iter().flatten();
    if let Some(other) = answered.clone().find(|peer| peer.cluster != cluster) {
        let message = format!(
            "{} is a peer URL of {}, and cluster {} answers there instead of {cluster}: look where \
             it leads to; nothing was added",
            other.url,
            voter.title(),
            other.cluster
        );
        return Some(Blocker::new(WaitReason::SourceMismatch, message));
    }
    if answered.count() > 0 {
        return None;
    }

    let errors: Vec<&EtcdError> =
        answers.iter().filter_map(|answer| answer.as_ref().err()).collect();
    let main_error =
        errors.iter().find(|error| error.is(Kind::Certificate)).or_else(|| errors.first())?;
    // A voter that is down says nothing about the network. Other checks count such voters.
    if !main_error.is(Kind::Certificate) && voter.healthy_for.is_none() {
        return None;
    }

    let messages: Vec<String> = errors.iter().map(ToString::to_string).collect();
    let remedy = match main_error.class() {
        Kind::Certificate => {
            ". etcd also checks the caller's IP address: the peer certificate must have the \
             address that this member sees, or a name that resolves to it there"
        }
        _ => " (does the name resolve in this pod, and do the network's rules let it through?)",
    };

    let message = format!(
        "can't dial {} as a peer: {}{remedy}; nothing was added",
        voter.title(),
        messages.join("; ")
    );
    Some(Blocker::new(main_error.why(), message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::{CLUSTER, others, voter};

    fn peer(cluster: ClusterId) -> Peer {
        let url = "http://source-1:2380".to_owned();
        Peer {
            url,
            cluster,
            release: None,
            cluster_version: "3.5.0".parse().ok(),
            members: Vec::new(),
        }
    }

    fn refused() -> Result<Peer, EtcdError> {
        Err(EtcdError::of_peer(
            "https://source-1:2380",
            &std::io::Error::other("Connection refused"),
        ))
    }

    fn distrusted() -> Result<Peer, EtcdError> {
        let error = std::io::Error::other("invalid peer certificate: UnknownIssuer");
        Err(EtcdError::of_peer("https://source-1:2380", &error))
    }

    #[track_caller]
    fn assert_blocker(
        voter: &Member,
        answers: &[Result<Peer, EtcdError>],
        why: WaitReason,
        words: &[&str],
    ) {
        let blocker = check_voter_answers(voter, CLUSTER, answers).unwrap();
        assert_eq!(blocker.why, why, "{}", blocker.message);
        for word in words {
            assert!(blocker.message.contains(word), "{word:?} is not in {:?}", blocker.message);
        }
    }

    #[test]
    fn voter_with_one_answering_url_is_accepted() {
        assert_eq!(
            check_voter_answers(&others(1), CLUSTER, &[refused(), Ok(peer(CLUSTER)), distrusted()]),
            None
        );
    }

    #[test]
    fn url_of_another_cluster_is_rejected() {
        let answers = [Ok(peer(CLUSTER)), Ok(peer(ClusterId(0xc2)))];
        assert_blocker(&others(1), &answers, WaitReason::SourceMismatch, &["source-1", "c2", "c1"]);
    }

    #[test]
    fn healthy_voter_without_peer_answer_is_rejected() {
        assert_blocker(
            &others(1),
            &[refused()],
            WaitReason::Unreachable,
            &["source-1 (51", ":2380: Connection refused", "rules"],
        );

        let mut down = others(1);
        down.healthy_for = None;
        assert_eq!(check_voter_answers(&down, CLUSTER, &[refused()]), None);
    }

    #[test]
    fn rejected_certificate_blocks_even_if_voter_is_down() {
        let mut unhealthy = others(1);
        unhealthy.healthy_for = None;
        assert_blocker(
            &unhealthy,
            &[refused(), distrusted()],
            WaitReason::Certificate,
            &["UnknownIssuer", "compare the CA"],
        );
    }

    #[test]
    fn voter_without_urls_is_accepted() {
        assert_eq!(check_voter_answers(&voter(1, "source-1", &[]), CLUSTER, &[]), None);
    }

    #[test]
    fn version_of_another_cluster_is_ignored() {
        let mut other = peer(ClusterId(0xc2));
        other.cluster_version = "3.6.0".parse().ok();
        let peers = [peer(CLUSTER), other];
        assert_eq!(cluster_version(peers.iter(), CLUSTER), "3.5.0".parse().ok());
        assert_eq!(cluster_version([].iter(), CLUSTER), None);

        let undecided = Peer { cluster_version: "3.0.0".parse().ok(), ..peer(CLUSTER) };
        assert_eq!(cluster_version([undecided].iter(), CLUSTER), None);
    }
}

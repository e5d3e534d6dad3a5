//! Checks that peer connections work in both directions, between a member with peer TLS and each
//! other voter.
//!
//! One direction is enough for etcd, so a member becomes ready even if its peers reject its
//! certificate. While a cluster switches to TLS, it would then fail only with the last member. So
//! no second member switches before the first has reported that this check has passed.

use std::collections::BTreeSet;

use futures_util::future::join_all;

use crate::agent::etcd::contact::first_answer;
use crate::agent::etcd::peer;
use crate::agent::etcd::tls::Mounted;
use crate::agent::membership::promotion::not_reached;
use crate::agent::process::child::Child;
use crate::base::member::MemberId;
use crate::etcd_client::{EtcdError, Kind, List};

/// The voters with which both directions have worked since etcd has started.
#[derive(Debug, Default)]
pub(crate) struct Handshakes(BTreeSet<MemberId>);

impl Handshakes {
    /// Checks the voters that haven't passed yet. Returns a message about the first failure.
    pub(crate) async fn check(
        &mut self,
        mounted: &Mounted,
        etcd: &Child,
        own: MemberId,
        list: &List,
    ) -> Option<String> {
        for voter in list.members.iter().filter(|member| !member.is_learner && member.id != own.0) {
            let id = MemberId(voter.id);
            if self.0.contains(&id) {
                continue;
            }
            // etcd's output shows the incoming direction, and the agent dials the outgoing one.
            if !etcd.is_reached_by(id) {
                return not_reached(std::slice::from_ref(&voter.name), etcd.rejected().as_deref())
                    .map(|blocker| blocker.message);
            }
            if let Err(error) = dial(mounted, &voter.peer_urls).await {
                return Some(format!("it can't dial {}: {error}", voter.name));
            }

            self.0.insert(id);
        }
        None
    }
}

/// Returns the other voters whose peer port gives no answer at all. Such a voter's client port may
/// still answer.
pub(crate) async fn find_unreached(
    mounted: &Mounted,
    list: &List,
    own: Option<MemberId>,
) -> BTreeSet<MemberId> {
    let voters =
        list.members.iter().filter(|member| !member.is_learner && Some(MemberId(member.id)) != own);
    let checks = voters.map(async |voter| {
        let error = dial(mounted, &voter.peer_urls).await.err()?;
        matches!(error.class(), Kind::Unreachable | Kind::Unknown).then_some(MemberId(voter.id))
    });
    join_all(checks).await.into_iter().flatten().collect()
}

/// Connects to a member as etcd does. One answer is enough, since the member's other URLs may be
/// reachable only within its own network.
pub(super) async fn dial(mounted: &Mounted, urls: &[String]) -> Result<(), EtcdError> {
    if urls.is_empty() {
        return Ok(());
    }
    first_answer(urls, |url| async move { peer::ask(mounted, &url).await }).await.map(drop)
}

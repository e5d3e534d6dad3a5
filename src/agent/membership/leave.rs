//! Removes a member from its cluster by id, only while the other members keep quorum, and chooses
//! the next leader.

use crate::agent::decide::facts::{Live, Member};
pub(crate) use crate::agent::decide::running::removal::blocker_of_leave;
use crate::agent::decide::{Blocker, entry};
use crate::agent::etcd::observe::Seen;
use crate::base::member::{Config, Identity, MemberId, WaitReason};
use crate::etcd_client::{EtcdError, Kind};

/// Returns the id by which a member leaves. Fails if the list is another cluster's.
pub(crate) fn id_to_remove(live: &Live, own: Identity) -> Result<MemberId, Blocker> {
    own.id_in(live.cluster).ok_or_else(|| {
        let message = format!("is to leave as {own}, and only cluster {} answers", live.cluster);
        Blocker::new(WaitReason::Unreachable, message)
    })
}

/// How far a member's removal is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Removal {
    /// The cluster has committed the removal, and no member list shows that yet.
    AwaitsList,
    /// The member list no longer has the member.
    Confirmed,
}

/// Removes this pod's member, if the member is still listed and the others keep quorum.
pub(crate) async fn remove_if_listed(seen: &Seen, own: Identity) -> Result<Removal, Blocker> {
    let id = id_to_remove(&seen.live, own)?;
    if let Some(blocker) = blocker_of_leave(&seen.live, id) {
        return Err(blocker);
    }
    if !seen.live.lists(id) {
        return Ok(Removal::Confirmed);
    }

    remove(seen, id).await?;
    Ok(Removal::AwaitsList)
}

/// Requests a member's removal. Returns `Ok` if the cluster has committed it.
pub(crate) async fn remove(seen: &Seen, id: MemberId) -> Result<(), Blocker> {
    match seen.remove(id).await {
        Ok(()) => {
            tracing::info!(member = %id, "removed");
            Ok(())
        }
        // "Not found" doesn't prove the removal, since a member that lags gives this answer too.
        // Wait for a member list.
        Err(error) if error.is(Kind::NotFound) => Err(awaits_list()),
        Err(error) => Err(blocker_from_error(&error)),
    }
}

pub(crate) fn awaits_list() -> Blocker {
    Blocker::new(WaitReason::Removed, "was removed, and waits for the list that shows it")
}

fn blocker_from_error(error: &EtcdError) -> Blocker {
    Blocker::new(error.why(), format!("is to leave, and can't yet: {error}"))
}

/// Returns the voter that leadership is transferred to: a healthy voter other than `from`. Prefers
/// members of this Etcd that remain, since every transfer delays writes a little.
pub(crate) fn transferee(live: &Live, from: MemberId, config: &Config) -> Option<MemberId> {
    let is_candidate =
        |member: &&Member| !member.learner && member.id != from && member.healthy_for.is_some();
    // `false` sorts first.
    let rank = |member: &&Member| {
        let is_leaving = entry::is_to_leave(config, member);
        let is_outside_etcd = !entry::is_sibling(config, member);
        (is_leaving, is_outside_etcd)
    };
    live.members.iter().filter(is_candidate).min_by_key(rank).map(|member| member.id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::decide::running::removal::evicted;
    use crate::agent::testing::{config, live, others, voter};
    use crate::base::member::EvictionRequest;

    fn wait_reason(healthy: &[bool], learner: bool) -> Option<WaitReason> {
        let mut members: Vec<Member> = (1..)
            .zip(healthy)
            .map(|(number, healthy)| {
                let mut member = others(number);
                member.healthy_for = member.healthy_for.filter(|_| *healthy);
                member
            })
            .collect();
        members[0].learner = learner;
        blocker_of_leave(&live(members), MemberId(0x51)).map(|blocker| blocker.why)
    }

    #[test]
    fn voter_leaves_only_while_the_rest_keeps_quorum() {
        assert_eq!(wait_reason(&[false, false, false], true), None);
        assert_eq!(wait_reason(&[true, true, true], false), None);
        assert_eq!(wait_reason(&[false, true, true, false], false), None);
        assert_eq!(wait_reason(&[true, true, false], false), Some(WaitReason::Unhealthy));
        assert_eq!(wait_reason(&[true], false), Some(WaitReason::Unhealthy));
    }

    #[test]
    fn leadership_is_transferred_to_a_healthy_voter() {
        let mut members = vec![others(1), others(2), others(3)];
        members[1].healthy_for = None;
        let config = config(3, &[]);
        assert_eq!(
            transferee(&live(members.clone()), MemberId(0x51), &config),
            Some(MemberId(0x53))
        );
        members[2].learner = true;
        assert_eq!(transferee(&live(members), MemberId(0x51), &config), None);
    }

    #[test]
    fn leadership_is_transferred_to_a_member_that_remains() {
        let own = |id, ordinal: u32| {
            voter(
                id,
                &format!("main-{ordinal}"),
                &[&format!("http://main-{ordinal}.main-peer.shop.svc:2380")],
            )
        };

        let members = vec![others(1), own(1, 2), own(2, 1), own(3, 0)];
        let mut config = config(3, &[]);
        assert_eq!(transferee(&live(members.clone()), MemberId(3), &config), Some(MemberId(1)));

        config.remaining = Some(2);
        assert_eq!(transferee(&live(members.clone()), MemberId(3), &config), Some(MemberId(2)));
        config.remaining = Some(1);
        assert_eq!(transferee(&live(members), MemberId(3), &config), Some(MemberId(0x51)));
    }

    #[test]
    fn only_the_named_member_is_evicted() {
        let request = |id, name: &str, url: &str| EvictionRequest {
            member: MemberId(id),
            name: name.to_owned(),
            peer_urls: vec![url.to_owned()],
        };
        let live = live(vec![others(1), others(2)]);
        let evicted =
            |request: &EvictionRequest| evicted(&live, request).map(|found| found.is_some());
        assert_eq!(evicted(&request(0x51, "source-1", "http://SOURCE-1:2380")), Ok(true));
        assert_eq!(evicted(&request(0x5f, "source-1", "http://source-1:2380")), Ok(false));

        for (name, url) in
            [("source-2", "http://source-1:2380"), ("source-1", "http://elsewhere:2380")]
        {
            assert!(
                evicted(&request(0x51, name, url))
                    .unwrap_err()
                    .contains("etcdctl member remove 51")
            );
        }
    }
}

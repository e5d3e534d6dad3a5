//! Recognizes another cluster at the address of a former source.
//!
//! A pod keeps the source's endpoints after the source has left. While no member of this Etcd is
//! ready, only those endpoints answer, and their member list says nothing about this cluster.

use super::common::ids_in_log;
use super::facts::{Facts, Live, Unseen};
use crate::member::{MemberId, WaitReason};

/// Returns why the observed member list must be ignored, or `None` if the list counts.
/// `is_removed` tells whether the volume's database records the removal of a member.
pub(crate) fn find_stranger(
    facts: &Facts,
    is_removed: impl Fn(MemberId) -> bool,
) -> Option<Unseen> {
    let live = facts.live()?;
    // A cluster with members of this Etcd may have succeeded the volume's cluster in a recovery.
    if live.members.iter().any(|member| facts.config.ordinal_of(&member.name).is_some()) {
        return None;
    }

    let is_stranger = match ids_in_log(facts) {
        // etcd derives ids from URLs and a token, so a source that was created again has this
        // cluster's id. A cluster never lists a member again that it has removed.
        Some((member, cluster)) if cluster == live.cluster => {
            !live.lists(member) && live.members.iter().any(|listed| is_removed(listed.id))
        }
        Some((_, cluster)) => {
            let is_recorded =
                facts.controller_view().is_none_or(|view| view.formed == Some(cluster));
            is_recorded && facts.config.source.is_none()
        }
        None => facts.config.source.is_none() && lacks_all_siblings(facts, live),
    };
    if !is_stranger {
        return None;
    }

    let message = format!(
        "waits for the other members: only another cluster answers, with the id {}, at the address \
         of a former source",
        live.cluster
    );
    Some(Unseen { why: WaitReason::Unreachable, message })
}

/// Whether other pods have data of a cluster with this id, and the list has none of their members.
fn lacks_all_siblings(facts: &Facts, live: &Live) -> bool {
    let with_same_id = facts.sibling_data().filter(|(_, _, cluster)| *cluster == live.cluster);
    let members: Vec<MemberId> = with_same_id.map(|(_, member, _)| member).collect();
    !members.is_empty() && !members.iter().any(|member| live.lists(*member))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::decide::facts::Data;
    use crate::agent::testing::{facts, live, others, voter};
    use crate::member::ClusterId;

    fn unlisted_member() -> Facts {
        let live = live(vec![others(1)]);
        let data = Data::Log { member: MemberId(7), cluster: live.cluster };
        Facts { data, cluster: Ok(live), ..facts() }
    }

    #[test]
    fn list_with_a_removed_member_is_ignored() {
        assert!(find_stranger(&unlisted_member(), |id| id == others(1).id).is_some());
    }

    #[test]
    fn successor_counts_without_the_api_server() {
        let successor = Live { cluster: ClusterId(2), ..live(vec![voter(8, "main-1", &[])]) };
        let controller_view = Err("away".to_owned());
        let facts = Facts { cluster: Ok(successor), controller_view, ..unlisted_member() };

        assert!(find_stranger(&facts, |_| false).is_none());
    }

    #[test]
    fn list_that_shows_the_own_removal_counts() {
        assert!(find_stranger(&unlisted_member(), |id| id == MemberId(7)).is_none());
    }
}

//! Recognizes another cluster at the address of a former source.
//!
//! A pod keeps the source's endpoints after the source has left. While no member of this Etcd is
//! ready, only those endpoints answer, and their member list says nothing about this cluster.

use super::common::ids_in_log;
use super::facts::{Facts, Live, Sibling, Unseen};
use super::record::MembershipState;
use crate::member::{ClusterId, MemberId, Starts, Volume, WaitReason};

/// Returns why the observed member list must be ignored, or `None` if the list counts.
/// `starts` shows which pods have had a member. `is_removed` tells whether the volume's database
/// records the removal of a member.
pub(crate) fn find_stranger(
    facts: &Facts,
    starts: &Starts,
    is_removed: impl Fn(MemberId) -> bool,
) -> Option<Unseen> {
    let live = facts.live()?;
    // A cluster with members of this Etcd may have succeeded the volume's cluster in a recovery.
    if live.members.iter().any(|member| facts.config.ordinal_of(&member.name).is_some()) {
        return None;
    }

    let message = match ids_in_log(facts) {
        Some(ids) => contradicts_wal(facts, live, ids, is_removed).then(|| {
            format!(
                "waits for the other members: only another cluster answers, with the id {}, at the \
                 address of a former source",
                live.cluster
            )
        }),
        None => explain_doubt(facts, live, starts),
    };
    message.map(|message| Unseen { why: WaitReason::Unreachable, message })
}

/// Whether the volume's data proves that the member list is another cluster's.
fn contradicts_wal(
    facts: &Facts,
    live: &Live,
    (member, cluster): (MemberId, ClusterId),
    is_removed: impl Fn(MemberId) -> bool,
) -> bool {
    // etcd derives ids from URLs and a token, so a source that was created again has this
    // cluster's id. A cluster never lists a member again that it has removed.
    if cluster == live.cluster {
        return !live.lists(member) && live.members.iter().any(|listed| is_removed(listed.id));
    }

    let is_recorded = facts.controller_view().is_none_or(|view| view.formed == Some(cluster));
    is_recorded && facts.config.source.is_none()
}

/// Explains why a member without data must not join yet: other pods may have the real cluster.
fn explain_doubt(facts: &Facts, live: &Live, starts: &Starts) -> Option<String> {
    let view = facts.controller_view()?;
    let is_rejoin = view.formed == Some(live.cluster) && facts.config.wants(facts.ordinal);
    // A first join goes to the source that the spec names, and a deletion needs the list.
    if facts.config.source.is_some() && !is_rejoin {
        return None;
    }

    let mut own_ids = facts.sibling_data().map(|(_, member, _)| member).chain(facts.recorded_id());
    if own_ids.any(|member| live.lists(member)) {
        return None;
    }

    // A member that has removed its own entry must not wait for a pod that may never run.
    let is_under_way = facts.own_record().is_some_and(|record| {
        matches!(
            record.membership,
            MembershipState::Rejoining { .. } | MembershipState::Asked { .. }
        )
    });
    let may_be_member = |sibling: &&Sibling| match sibling.volume {
        Some(Volume::Data { cluster, .. }) => cluster == live.cluster,
        Some(Volume::Empty | Volume::Unreadable(_)) => false,
        None => is_rejoin && !is_under_way && starts.of(&sibling.pod).is_some(),
    };
    let pods: Vec<&str> =
        view.siblings.iter().filter(may_be_member).map(|sibling| sibling.pod.as_str()).collect();

    (!pods.is_empty()).then(|| {
        format!(
            "waits for {}: the cluster that answers lists no member of this Etcd, and may be \
             another cluster at the address of a former source",
            pods.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::decide::facts::{ControllerView, Data};
    use crate::agent::decide::record::RecordState;
    use crate::agent::testing::{CLUSTER, config, facts, live, others, record, voter};
    use crate::member::SeenStarts;

    const DATA: Volume = Volume::Data { member: MemberId(8), cluster: CLUSTER, starts: 1 };

    /// Returns the facts of an empty volume in a joined Etcd. Only the source answers.
    fn next_to_sibling(volume: Option<Volume>, why: Option<WaitReason>) -> Facts {
        let siblings = vec![Sibling { pod: "main-1".to_owned(), volume, why }];
        let view = ControllerView { formed: Some(CLUSTER), siblings, ..ControllerView::default() };
        Facts {
            config: config(2, &[("source-1", "http://source-1:2380")]),
            cluster: Ok(live(vec![others(1)])),
            controller_view: Ok(view),
            ..facts()
        }
    }

    fn unlisted_member() -> Facts {
        let live = live(vec![others(1)]);
        let data = Data::Log { member: MemberId(7), cluster: live.cluster };
        Facts { data, cluster: Ok(live), ..facts() }
    }

    /// Decides for a volume that records no removal. The controller has seen `main-1` run.
    fn find_without_removals(facts: &Facts) -> Option<Unseen> {
        let mut starts = Starts::default();
        starts.note("main-1", SeenStarts { member: MemberId(8), starts: 1, committed: 0 });
        find_stranger(facts, &starts, |_| false)
    }

    #[test]
    fn list_with_a_removed_member_is_ignored() {
        let is_removed = |id| id == others(1).id;

        assert!(find_stranger(&unlisted_member(), &Starts::default(), is_removed).is_some());
    }

    #[test]
    fn successor_counts_without_the_api_server() {
        let successor = Live { cluster: ClusterId(2), ..live(vec![voter(8, "main-1", &[])]) };
        let controller_view = Err("away".to_owned());
        let facts = Facts { cluster: Ok(successor), controller_view, ..unlisted_member() };

        assert_eq!(find_without_removals(&facts), None);
    }

    #[test]
    fn list_that_shows_the_own_removal_counts() {
        let is_removed = |id| id == MemberId(7);

        assert_eq!(find_stranger(&unlisted_member(), &Starts::default(), is_removed), None);
    }

    /// A pod's report of a removal may rest on the very list that is in doubt.
    #[test]
    fn empty_volume_waits_for_pod_that_may_have_a_member() {
        for (volume, why) in
            [(Some(DATA), None), (Some(DATA), Some(WaitReason::Removed)), (None, None)]
        {
            let unseen = find_without_removals(&next_to_sibling(volume, why)).unwrap();

            assert!(unseen.message.starts_with("waits for main-1:"), "{}", unseen.message);
        }
    }

    #[test]
    fn empty_volume_does_not_wait_for_another_empty_volume() {
        assert_eq!(find_without_removals(&next_to_sibling(Some(Volume::Empty), None)), None);
    }

    #[test]
    fn empty_volume_does_not_wait_for_pod_that_has_never_run() {
        let facts = next_to_sibling(None, None);

        assert_eq!(find_stranger(&facts, &Starts::default(), |_| false), None);
    }

    #[test]
    fn list_with_the_own_new_entry_counts() {
        let prepared = record(MembershipState::Prepared { id: MemberId(7), cluster: CLUSTER });
        let record = RecordState::Record(Box::new(prepared));
        let cluster = Ok(live(vec![others(1), voter(7, "", &[])]));
        let facts = Facts { record, cluster, ..next_to_sibling(Some(DATA), None) };

        assert_eq!(find_without_removals(&facts), None);
    }

    #[test]
    fn first_join_waits_for_no_other_pod() {
        for volume in [Some(DATA), None] {
            let mut facts = next_to_sibling(volume, None);
            facts.controller_view.as_mut().unwrap().formed = None;

            assert_eq!(find_without_removals(&facts), None);
        }
    }

    #[test]
    fn deletion_does_not_wait_for_a_report() {
        let mut facts = next_to_sibling(None, None);
        facts.config.source = None;
        facts.config.ending = true;

        assert_eq!(find_without_removals(&facts), None);
    }

    #[test]
    fn member_that_removed_its_entry_does_not_wait_for_a_report() {
        let rejoining = record(MembershipState::Rejoining { id: MemberId(7), cluster: CLUSTER });
        let record = RecordState::Record(Box::new(rejoining));
        let facts = Facts { record, ..next_to_sibling(None, None) };

        assert_eq!(find_without_removals(&facts), None);
    }
}

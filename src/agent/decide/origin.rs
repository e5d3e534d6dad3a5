//! Checks whose member list an endpoint has returned.
//!
//! Another cluster may answer at the address of a source. etcd derives ids from URLs and a token,
//! so a source that was created again even has this cluster's id.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;

use super::facts::{Facts, Live, MemberListError, Sibling};
use super::record::MembershipState;
use crate::base::member::{ClusterId, Identity, MemberId, Starts, Volume, WaitReason};

/// What the agent has learned from member lists that passed the check of their origin. Only
/// [`OwnCluster::select`] creates this type.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CheckedLists<T>(T);

impl<T> CheckedLists<T> {
    /// Derives another value from the checked lists, such as the lists with their members' status.
    pub(crate) fn map<U>(self, add: impl FnOnce(T) -> U) -> CheckedLists<U> {
        CheckedLists(add(self.0))
    }

    /// Borrows a part of what was checked.
    pub(crate) fn part<U>(&self, select: impl FnOnce(&T) -> &U) -> CheckedLists<&U> {
        CheckedLists(select(&self.0))
    }
}

impl<T> Deref for CheckedLists<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

/// The member list that one endpoint has returned.
pub(crate) struct ListAnswer<E> {
    pub(crate) url: String,
    pub(crate) live: Live,
    pub(crate) endpoint: E,
}

/// The evidence by which an agent recognises a member list of its own cluster.
#[derive(Clone, Copy)]
pub(crate) enum OwnCluster<'a> {
    /// This member is in the cluster. A running etcd is such a member, since it exits when it is
    /// removed.
    Member(Identity),
    /// etcd doesn't run, so its member may be removed, or not added yet.
    Volume {
        facts: &'a Facts,
        /// Shows which pods have had a member.
        starts: &'a Starts,
        /// Whether the volume's database records the removal of a member.
        is_removed: &'a (dyn Fn(MemberId) -> bool + Sync),
    },
    /// At most the cluster's id is known. The model switches the check of the origin off with this.
    #[cfg(test)]
    Id(Option<ClusterId>),
}

impl OwnCluster<'_> {
    /// Keeps the answers that may come from the agent's own cluster, and that list the same members
    /// as the first of them. Fails if all answers are of other clusters, or several clusters are
    /// left. Returns `None` if `answers` is empty.
    pub(crate) fn select<E>(
        self,
        mut answers: Vec<ListAnswer<E>>,
    ) -> Option<Result<CheckedLists<Vec<ListAnswer<E>>>, MemberListError>> {
        let mut rejection = None;
        answers.retain(|answer| {
            let Some(message) = self.explain_foreign_list(&answer.live) else { return true };
            rejection.get_or_insert(MemberListError { why: WaitReason::Unreachable, message });
            false
        });

        // Prefer the known cluster id, and then the lists that have this member.
        prefer(&mut answers, |live| Some(live.cluster) == self.cluster());
        prefer(&mut answers, |live| self.id_in(live).is_some_and(|own| live.lists(own)));
        let clusters: BTreeMap<ClusterId, &str> =
            answers.iter().map(|answer| (answer.live.cluster, answer.url.as_str())).collect();
        if clusters.len() > 1 {
            let each: Vec<String> =
                clusters.iter().map(|(id, url)| format!("{id} at {url}")).collect();
            let message = format!(
                "the endpoints lead to several clusters: {}: correct them",
                each.join(", ")
            );
            return Some(Err(MemberListError { why: WaitReason::SourceMismatch, message }));
        }

        let ids = |live: &Live| live.members.iter().map(|member| member.id).collect();
        let Some(first) = answers.first() else { return rejection.map(Err) };
        let listed: BTreeSet<MemberId> = ids(&first.live);
        answers.retain(|answer| ids(&answer.live) == listed);
        Some(Ok(CheckedLists(answers)))
    }

    fn cluster(self) -> Option<ClusterId> {
        match self {
            Self::Member(identity) => Some(identity.cluster()),
            Self::Volume { facts, .. } => {
                let formed = facts.controller_view().and_then(|view| view.formed);
                formed.or_else(|| facts.record()?.membership.cluster())
            }
            #[cfg(test)]
            Self::Id(cluster) => cluster,
        }
    }

    /// Returns this member's id, if it is known and belongs to the list's cluster id.
    fn id_in(self, live: &Live) -> Option<MemberId> {
        match self {
            Self::Member(identity) => identity.id_in(live.cluster),
            Self::Volume { facts, .. } => facts.recorded_id(live),
            #[cfg(test)]
            Self::Id(_) => None,
        }
    }

    /// Returns why a member list must be ignored, or `None` if the list counts.
    fn explain_foreign_list(self, live: &Live) -> Option<String> {
        match self {
            Self::Member(_) if self.id_in(live).is_some_and(|own| live.lists(own)) => None,
            Self::Member(identity) => Some(format!(
                "waits for a member list that has this member: cluster {} answers, and doesn't \
                 list {identity}. If the member was removed, delete its pod",
                live.cluster
            )),
            Self::Volume { facts, starts, is_removed } => {
                explain_foreign_list_by_volume(facts, live, starts, is_removed)
            }
            #[cfg(test)]
            Self::Id(_) => None,
        }
    }
}

/// Keeps only the answers with a property, if any answer has it.
fn prefer<E>(answers: &mut Vec<ListAnswer<E>>, has_property: impl Fn(&Live) -> bool) {
    if answers.iter().any(|answer| has_property(&answer.live)) {
        answers.retain(|answer| has_property(&answer.live));
    }
}

/// Returns why an agent whose etcd doesn't run must ignore a member list, or `None` if it counts.
fn explain_foreign_list_by_volume(
    facts: &Facts,
    live: &Live,
    starts: &Starts,
    is_removed: impl Fn(MemberId) -> bool,
) -> Option<String> {
    let has_sibling =
        live.members.iter().any(|member| facts.config.ordinal_of(&member.name).is_some());
    let is_another_cluster = match facts.identity() {
        // The WAL has the same cluster id. The list is still another cluster's if it lacks this
        // member, and has one that the volume knows as removed: a removed id never returns.
        Some(held) if held.cluster() == live.cluster => {
            live.has_removed(held) && live.members.iter().any(|listed| is_removed(listed.id))
        }
        // A list with members of this Etcd counts: a recovery may have replaced the WAL's cluster.
        _ if has_sibling => false,
        // The WAL has another cluster id. Trust the WAL if the controller has recorded the WAL's
        // cluster, or if the API server doesn't answer.
        Some(held) => {
            facts.controller_view().is_none_or(|view| view.formed == Some(held.cluster()))
        }
        None => return explain_unconfirmed_cluster(facts, live, starts),
    };

    is_another_cluster.then(|| {
        format!(
            "waits for the other members: only another cluster answers, with the id {}, at the \
             address of a former source",
            live.cluster
        )
    })
}

/// Explains why a member without data must not join the cluster that answers yet: that cluster
/// lists no member of this Etcd, and other pods may have the data of the real one. Returns `None`
/// if the list counts.
fn explain_unconfirmed_cluster(facts: &Facts, live: &Live, starts: &Starts) -> Option<String> {
    // Without the API server, the decision table allows no join anyway.
    let view = facts.controller_view()?;
    let is_rejoin = view.formed == Some(live.cluster) && facts.config.wants(facts.ordinal);
    // With a source, only a rejoin is checked. A first join goes to the cluster that the spec
    // names, and a member that is no longer wanted needs the list in order to leave.
    if facts.config.source.is_some() && !is_rejoin {
        return None;
    }

    let siblings = facts.sibling_data().map(|(_, member, cluster)| Identity::new(member, cluster));
    let of_siblings = siblings.filter_map(|sibling| sibling.id_in(live.cluster));
    let mut own_ids = of_siblings.chain(facts.recorded_id(live));
    if own_ids.any(|member| live.lists(member)) {
        return None;
    }

    // Wait for each pod that may hold a member of the real cluster. A pod with unknown data counts
    // only until the rejoin has begun: a member that has removed itself from the list must not wait
    // for a pod that may never run.
    let has_rejoin_begun = facts.own_record().is_some_and(|record| {
        matches!(
            record.membership,
            MembershipState::Rejoining { .. } | MembershipState::Asked { .. }
        )
    });
    let may_be_member = |sibling: &&Sibling| match sibling.volume {
        Some(Volume::Data { cluster, .. }) => cluster == live.cluster,
        Some(Volume::Empty) => false,
        Some(Volume::Unreadable(_)) | None => {
            let has_had_member = starts.of(&sibling.pod).is_some();
            is_rejoin && !has_rejoin_begun && has_had_member
        }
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
    use crate::base::member::SeenStarts;

    const DATA: Volume = Volume::Data { member: MemberId(8), cluster: CLUSTER, starts: 1 };

    fn answers(lists: &[Live]) -> Vec<ListAnswer<()>> {
        let answer = |(number, live): (usize, &Live)| ListAnswer {
            url: format!("endpoint {number}"),
            live: live.clone(),
            endpoint: (),
        };
        lists.iter().enumerate().map(answer).collect()
    }

    /// Returns the endpoints whose answers count.
    fn select(evidence: OwnCluster<'_>, lists: &[Live]) -> Result<Vec<String>, MemberListError> {
        let kept = evidence.select(answers(lists)).unwrap()?;
        Ok(kept.iter().map(|answer| answer.url.clone()).collect())
    }

    /// Returns why the list in the facts is ignored.
    fn find_stranger(
        facts: &Facts,
        starts: &Starts,
        is_removed: impl Fn(MemberId) -> bool + Sync,
    ) -> Option<MemberListError> {
        let evidence = OwnCluster::Volume { facts, starts, is_removed: &is_removed };
        let lists = Vec::from_iter(facts.live().cloned());
        assert_eq!(lists.len(), 1);
        select(evidence, &lists).err()
    }

    /// Returns the facts of an empty volume in a joined Etcd. Only the source answers.
    fn next_to_sibling(volume: Option<Volume>, why: Option<WaitReason>) -> Facts {
        let siblings = vec![Sibling { pod: "main-1".to_owned(), volume, why, has_left: false }];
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
        let data = Data::Log(Identity::new(MemberId(7), live.cluster));
        Facts { data, cluster: Ok(live), ..facts() }
    }

    /// Decides for a volume that records no removal. The controller has seen `main-1` run.
    fn find_without_removals(facts: &Facts) -> Option<MemberListError> {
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
    fn list_with_a_removed_member_is_ignored_although_a_sibling_has_joined() {
        let cluster = Ok(live(vec![others(1), voter(9, "main-1", &[])]));
        let facts = Facts { cluster, ..unlisted_member() };

        assert!(find_stranger(&facts, &Starts::default(), |id| id == others(1).id).is_some());
    }

    #[test]
    fn running_member_believes_only_a_list_that_has_it() {
        let evidence = OwnCluster::Member(Identity::new(MemberId(7), CLUSTER));
        let own = live(vec![voter(7, "main-0", &[]), voter(8, "main-1", &[])]);
        let same_id = live(vec![others(1)]);
        let other_id = Live { cluster: ClusterId(2), ..own.clone() };

        for stranger in [same_id, other_id] {
            assert!(select(evidence, std::slice::from_ref(&stranger)).is_err());
            assert_eq!(select(evidence, &[stranger, own.clone()]).unwrap(), ["endpoint 1"]);
        }
    }

    #[test]
    fn endpoint_with_other_members_is_ignored() {
        let own = live(vec![others(1), voter(8, "main-1", &[])]);
        let lists = [own.clone(), live(vec![others(1)]), own];

        assert_eq!(select(OwnCluster::Id(None), &lists).unwrap(), ["endpoint 0", "endpoint 2"]);
    }

    #[test]
    fn first_join_names_endpoints_that_lead_to_several_clusters() {
        let lists =
            [live(vec![others(1)]), Live { cluster: ClusterId(2), ..live(vec![others(2)]) }];
        let facts = Facts { config: config(2, &[("source-1", "http://source-1:2380")]), ..facts() };
        let evidence = OwnCluster::Volume {
            facts: &facts,
            starts: &Starts::default(),
            is_removed: &|_| false,
        };

        assert_eq!(select(evidence, &lists).unwrap_err().why, WaitReason::SourceMismatch);
    }

    #[test]
    fn other_cluster_is_ignored_although_the_spec_names_the_source() {
        let other = Live { cluster: ClusterId(2), ..live(vec![others(1)]) };
        let data = unlisted_member().data;
        let facts = Facts { data, cluster: Ok(other), ..next_to_sibling(Some(DATA), None) };

        assert!(find_without_removals(&facts).is_some());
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

    /// A pod's report of a removal may rest on the very list whose origin isn't confirmed.
    #[test]
    fn empty_volume_waits_for_pod_that_may_have_a_member() {
        let unreadable = Volume::Unreadable("permission denied".to_owned());
        for (volume, why) in [
            (Some(DATA), None),
            (Some(DATA), Some(WaitReason::Removed)),
            (Some(unreadable), None),
            (None, None),
        ] {
            let error = find_without_removals(&next_to_sibling(volume, why)).unwrap();

            assert!(error.message.starts_with("waits for main-1:"), "{}", error.message);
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

//! Derives what the data on a volume tells the controller while etcd doesn't run: whose data it is,
//! whether the source has left, and which version the cluster has.

use super::entry::urls_ignoring_scheme;
use super::facts::Facts;
use super::peer::PeerMember;
use super::source::blocker_in_source;
use crate::base::member::Report;
use crate::etcd::{Minor, Release};

/// What etcd's database says about its cluster. Empty if the database can't be read.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredCluster {
    pub(crate) members: Vec<PeerMember>,
    pub(crate) version: Option<Release>,
}

/// Adds the observations to a report that describes the volume already.
pub(crate) fn add_observations(report: &mut Report, facts: &Facts, stored: &StoredCluster) {
    let copied_from = facts.record.copied_from(&facts.config.owner.namespace);
    let is_foreign = is_foreign(facts);

    let volume = &mut report.stamp.volume;
    volume.copied_from = copied_from.map(str::to_owned);
    volume.is_foreign = is_foreign;
    volume.source_left = copied_from.is_none() && has_source_left(facts, stored);
    report.stamp.cluster.cluster_version =
        cluster_version(facts, stored).map(|version| version.to_string());
    let is_yet_to_join = facts.identity().is_none();
    report.stamp.cluster.misnames_source = is_yet_to_join
        && facts.live().is_some_and(|live| blocker_in_source(&facts.config, live).is_some());

    // Don't report the id in a copy from another namespace, or in foreign data: it isn't the id of
    // this pod's member.
    if copied_from.is_some() || is_foreign {
        report.id = None;
    }
    // `report.left` means that the member has left this Etcd's cluster, not another one.
    report.stamp.volume.has_left_elsewhere = is_foreign && report.left;
    if is_foreign {
        report.left = false;
    }
}

/// Whether the data is of another cluster than this Etcd's, or may be: an Etcd that joins doesn't
/// know its cluster until the source has answered.
fn is_foreign(facts: &Facts) -> bool {
    let is_unproved = facts.config.source.is_some()
        && facts.identity().is_some()
        && facts.cluster_of_etcd().is_none();
    facts.holds_another_cluster() || is_unproved
}

/// Whether the volume shows that the configured source was joined and has left, as when an Etcd is
/// created again from its old manifest after the migration.
fn has_source_left(facts: &Facts, stored: &StoredCluster) -> bool {
    let Some(source) = &facts.config.source else { return false };
    let Some(record) = facts.own_record() else { return false };
    // The member list alone proves no migration: a cluster that has never had a source also lists
    // only its own members. So the agent's record must share a peer URL with the source.
    let has_joined = !urls_ignoring_scheme(&record.joined_urls())
        .is_disjoint(&urls_ignoring_scheme(&source.peer_urls()));

    let mut voters = stored.members.iter().filter(|member| !member.learner);
    let is_voter = voters.clone().any(|voter| voter.name == facts.name());
    let is_own = |name: &str| facts.config.ordinal_of(name).is_some();
    let has_only_own_voters = voters.all(|voter| is_own(&voter.name));

    // The volume may be from a trial migration, after which the source was created again. That
    // source can have the same cluster id, so also look for its voters in the list that answers.
    let mut answering = facts.live().into_iter().flat_map(|live| &live.members);
    let is_source_back = facts.holds_another_cluster()
        || answering.any(|member| !member.learner && !is_own(&member.name));

    let has_wal = facts.identity().is_some();
    has_joined && has_wal && is_voter && has_only_own_voters && !is_source_back
}

/// Returns the version of this Etcd's cluster: from the member's own data, or else from the members
/// that it is about to join.
fn cluster_version(facts: &Facts, stored: &StoredCluster) -> Option<Minor> {
    if !is_foreign(facts)
        && let Some(version) = stored.version
    {
        return Some(version.minor);
    }
    facts
        .live()?
        .members
        .iter()
        .filter_map(|member| member.release)
        .min()
        .map(|oldest| oldest.minor)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::decide::facts::Data;
    use crate::agent::decide::record::{MembershipState, Record, RecordState};
    use crate::agent::report::reporter::describe_volume;
    use crate::agent::testing::{config, facts, live, others, record};
    use crate::base::member::{ClusterId, Identity, MemberId};

    const SOURCE: &[(&str, &str)] = &[("source-1", "http://source-1:2380")];
    const HELD: Identity = Identity::new(MemberId(7), ClusterId(0xc2));

    /// Returns an Etcd with a source, on the volume of an earlier Etcd that has joined `joined`.
    fn created_again(joined: &[&str]) -> Facts {
        let record = Record {
            etcd: "uid-0".to_owned(),
            source_urls: joined.iter().map(|url| (*url).to_owned()).collect(),
            ..record(MembershipState::running(HELD))
        };
        let record = RecordState::Record(Box::new(record));
        Facts { config: config(3, SOURCE), data: Data::Log(HELD), record, ..facts() }
    }

    fn report(facts: &Facts, voters: &[&str]) -> Report {
        let voter = |name: &&str| PeerMember { name: (*name).to_owned(), ..PeerMember::default() };
        let members = voters.iter().map(voter).collect();
        let stored = StoredCluster { members, version: "3.5.0".parse().ok() };

        let mut report = Report::new("uid-1".to_owned(), String::new(), facts.name());
        describe_volume(&mut report, &facts.pod(), &facts.data, &facts.record, false);
        add_observations(&mut report, facts, &stored);
        report
    }

    #[test]
    fn data_of_another_cluster_gives_no_id_and_no_version() {
        let mut facts = created_again(&[]);
        let unanswered = report(&facts, &["main-0"]);
        assert_eq!((unanswered.id, unanswered.held_id()), (None, None));
        assert_eq!(unanswered.stamp.cluster.cluster_version, None);

        facts.cluster = Ok(live(vec![others(1)]));
        let answered = report(&facts, &["main-0"]);
        assert_eq!((answered.id, answered.held_id()), (None, None));
        assert_eq!(answered.stamp.cluster.cluster_version.as_deref(), Some("3.6"));
    }

    #[test]
    fn joined_member_keeps_its_id_if_a_stranger_answers() {
        let mut facts = created_again(&[]);
        facts.config.owner.uid = "uid-0".to_owned();
        facts.cluster = Ok(live(vec![others(1)]));

        let report = report(&facts, &["main-0", "source-1"]);
        assert_eq!(report.id, Some(MemberId(7)));
        assert_eq!(report.stamp.cluster.cluster_version.as_deref(), Some("3.5"));
    }

    #[test]
    fn source_has_left_only_if_it_was_joined_and_is_unlisted() {
        let source = "https://source-1:2380";
        for (joined, voters, has_left) in [
            (&[source][..], &["main-0", "main-4"][..], true),
            (&[source], &["main-0", "source-1"], false),
            (&[source], &["main-0", ""], false),
            (&[source], &[], false),
            (&["http://elsewhere:2380"], &["main-0"], false),
            (&[], &["main-0"], false),
        ] {
            let found = report(&created_again(joined), voters).stamp.volume.source_left;
            assert_eq!(found, has_left, "{joined:?} {voters:?}");
        }
    }

    #[test]
    fn source_that_answers_has_not_left() {
        for cluster in [HELD.cluster(), ClusterId(0xc3)] {
            let mut facts = created_again(&["http://source-1:2380"]);
            let mut source = live(vec![others(1)]);
            source.cluster = cluster;
            "source-1".clone_into(&mut source.members[0].name);
            facts.cluster = Ok(source);

            assert!(!report(&facts, &["main-0"]).stamp.volume.source_left, "{cluster}");
        }
    }

    #[test]
    fn record_keeps_the_source_after_the_join() {
        let mut facts = created_again(&[]);
        let of_0_7_0 =
            Record { config: Some(config(3, SOURCE)), ..record(MembershipState::running(HELD)) };
        facts.record = RecordState::Record(Box::new(of_0_7_0));
        facts.config.source = None;
        for _restart in 0..2 {
            let next = facts.next_record(MembershipState::running(HELD));
            facts.record = RecordState::Record(Box::new(next));
        }

        facts.config = config(3, SOURCE);
        assert!(report(&facts, &["main-0"]).stamp.volume.source_left);
    }
}

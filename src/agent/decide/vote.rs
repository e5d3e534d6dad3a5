//! Decides which voters have wrong data: those whose keys differ from the keys of a majority.
//!
//! A *vote* here is no Raft election. The agent compares the keys of all voters, and those outside
//! the majority are *outvoted*.
//!
//! etcd's alarm `CORRUPT` only triggers a vote, since the alarm isn't enough: etcd 3.5 raises it
//! with the member id 0, which names no member, and every minor lets a damaged member answer reads.

use crate::base::member::comparison::{Comparison, Verdict};
use crate::base::member::{Alarm, ClusterId, Identity, MemberId, quorum};
use crate::base::pb::etcdserverpb::AlarmType;

/// The result of the last vote that was decided.
#[derive(Debug, Default)]
pub(crate) struct Vote {
    outvoted: Vec<MemberId>,
    /// The agent's own member, if it is outvoted.
    loser: Option<Identity>,
}

impl Vote {
    /// Whether the voters have to be compared: during the alarm `CORRUPT`, and for as long as this
    /// member is outvoted, since disarming the alarm repairs no data.
    pub(crate) fn is_needed(&self, alarms: &[Alarm]) -> bool {
        self.is_lost() || alarms.iter().any(|alarm| alarm.kind == AlarmType::Corrupt.as_str_name())
    }

    /// Updates the outvoted members from a comparison. Keeps the last result if the comparison
    /// shows no majority, or lacks a voter.
    pub(crate) fn count(
        &mut self,
        comparison: &Comparison,
        voters: &[MemberId],
        (own, cluster): (MemberId, ClusterId),
    ) {
        let Some(outvoted) = find_outvoted(comparison, voters) else { return };
        self.loser = outvoted.contains(&own).then_some(Identity::new(own, cluster));
        self.outvoted = outvoted;
    }

    /// Keeps the result across a start of etcd if the `starting` member is the outvoted one, and
    /// clears it otherwise. A new pod has no result in memory, and restores it from `on_volume`,
    /// the outvoted member that is noted on the volume.
    pub(crate) fn recall(&mut self, starting: Option<Identity>, on_volume: Option<Identity>) {
        let Some(loser) = self.loser.or(on_volume).filter(|loser| Some(*loser) == starting) else {
            *self = Self::default();
            return;
        };

        if self.loser.is_none() {
            self.loser = Some(loser);
            self.outvoted = Vec::from_iter(loser.id_in(loser.cluster()));
        }
    }

    /// Returns the agent's own member, if it is outvoted.
    pub(crate) const fn loser(&self) -> Option<Identity> {
        self.loser
    }

    /// Whether the agent's own member is outvoted.
    pub(crate) const fn is_lost(&self) -> bool {
        self.loser.is_some()
    }

    pub(crate) fn outvoted(&self) -> &[MemberId] {
        &self.outvoted
    }
}

/// Returns the voters outside of the majority. Returns `None` for a tie, and if a voter hasn't
/// answered.
fn find_outvoted(comparison: &Comparison, voters: &[MemberId]) -> Option<Vec<MemberId>> {
    // A group has the members with the same hash, so a member without a hash is in no group.
    let lacks_hash = |voter: &MemberId| comparison.group_of(&[*voter]).is_none();
    let has_verdict = matches!(comparison.verdict, Verdict::Equal | Verdict::Different);
    if !has_verdict || voters.iter().any(lacks_hash) {
        return None;
    }

    let count_votes = |group: &[MemberId]| group.iter().filter(|id| voters.contains(id)).count();
    let mut groups = comparison.groups.iter();
    let majority = groups.find(|group| count_votes(group) >= quorum(voters.len()))?;
    Some(voters.iter().copied().filter(|voter| !majority.contains(voter)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: (MemberId, ClusterId) = (MemberId(1), ClusterId(9));

    fn ids(numbers: &[u64]) -> Vec<MemberId> {
        numbers.iter().copied().map(MemberId).collect()
    }

    fn count(vote: &mut Vote, groups: &[&[u64]], voters: u64) {
        let verdict = if groups.len() == 1 { Verdict::Equal } else { Verdict::Different };
        let groups = groups.iter().copied().map(ids).collect();
        let voters: Vec<MemberId> = (1..=voters).map(MemberId).collect();
        vote.count(&Comparison { verdict, groups, ..Comparison::default() }, &voters, OWN);
    }

    #[track_caller]
    fn check(groups: &[&[u64]], voters: u64, outvoted: &[u64]) {
        let mut vote = Vote::default();
        count(&mut vote, groups, voters);
        assert_eq!(vote.outvoted(), ids(outvoted));
        assert_eq!(vote.is_lost(), outvoted.contains(&1));
    }

    #[test]
    fn majority_outvotes_the_rest() {
        check(&[&[1], &[2, 3]], 3, &[1]);
        check(&[&[2], &[1, 3]], 3, &[2]);
        check(&[&[1], &[2], &[3, 4, 5]], 5, &[1, 2]);
    }

    #[test]
    fn tie_or_missing_answer_outvotes_nobody() {
        check(&[&[1], &[2]], 2, &[]);
        check(&[&[1], &[2], &[3]], 3, &[]);
        check(&[&[1, 2], &[3, 4]], 4, &[]);
        check(&[&[1], &[2]], 3, &[]);
        check(&[&[1], &[2, 3, 4]], 5, &[]);
        // The member 3 has left since.
        check(&[&[1], &[2, 3]], 2, &[]);
    }

    #[test]
    fn loser_returns_only_with_the_majority() {
        let mut vote = Vote::default();
        assert!(!vote.is_needed(&[]));
        count(&mut vote, &[&[1], &[2, 3]], 3);
        count(&mut vote, &[&[1], &[2]], 3);
        count(&mut vote, &[&[1], &[2]], 2);
        assert!(vote.is_lost() && vote.is_needed(&[]));

        count(&mut vote, &[&[1, 2, 3]], 3);
        assert!(!vote.is_lost());
    }

    #[test]
    fn lost_vote_outlasts_a_restart_but_no_replacement() {
        for (member, cluster, stays) in [(1, 9, true), (4, 9, false), (1, 10, false)] {
            let mut vote = Vote::default();
            count(&mut vote, &[&[1], &[2, 3]], 3);
            let starting = Some(Identity::new(MemberId(member), ClusterId(cluster)));
            let mut in_new_pod = Vote::default();
            in_new_pod.recall(starting, vote.loser());
            vote.recall(starting, None);

            assert_eq!((vote.is_lost(), in_new_pod.is_lost()), (stays, stays));
            assert_eq!(in_new_pod.outvoted(), vote.outvoted());
        }
    }
}

//! Decides what the members' hashes prove. A verdict never says which member is right.

use crate::agent::etcd::contact::Contact;
use crate::base::member::MemberId;
use crate::base::member::comparison::{Comparison, Verdict};
use crate::base::text::{counted, shortened};
use crate::etcd_client::EtcdError;
use crate::etcd_client::endpoint::{Hashed, KeyHash};

/// Longest list of names in a message, in characters. Each group must fit into a report.
const NAMES_MAX: usize = 160;

/// What one member has answered.
#[derive(Clone, Debug)]
pub(super) struct MemberSample {
    pub(super) id: MemberId,
    pub(super) name: String,
    /// Set if the member has lost writes: its revision, which is lower than another member's after
    /// the same Raft entries.
    pub(super) stuck_at: Option<i64>,
    /// `None` if the member offers no hash.
    pub(super) hash: Result<Option<Hashed>, EtcdError>,
}

impl MemberSample {
    pub(super) fn new(contact: &Contact, hash: Result<Option<Hashed>, EtcdError>) -> Self {
        Self { id: contact.id(), name: contact.member.name.clone(), stuck_at: None, hash }
    }

    fn hashed(&self) -> Option<Hashed> {
        *self.hash.as_ref().ok()?
    }

    /// Returns the hash of the keys, with the revisions that it covers.
    pub(super) fn keys(&self) -> Option<KeyHash> {
        Some(self.hashed()?.keys)
    }

    /// Returns the member's latest revision at the time of the hash.
    pub(super) fn latest(&self) -> Option<i64> {
        Some(self.hashed()?.latest)
    }

    /// Returns the member's name, with the id if the name is etcd's default, which several members
    /// may have.
    fn title(&self) -> String {
        match self.name.as_str() {
            "default" => format!("default ({})", self.id),
            name => name.to_owned(),
        }
    }

    fn has_same_answer_as(&self, other: &Self) -> bool {
        self.keys() == other.keys() && self.stuck_at.is_some() == other.stuck_at.is_some()
    }
}

/// Whether no request has failed, and all hashes cover the same revisions.
pub(super) fn are_comparable(samples: &[MemberSample]) -> bool {
    let hashes: Vec<KeyHash> = samples.iter().filter_map(MemberSample::keys).collect();
    let cover_the_same = |[one, other]: &[KeyHash; 2]| {
        one.revision == other.revision && one.compacted == other.compacted
    };
    samples.iter().all(|sample| sample.hash.is_ok()) && hashes.array_windows().all(cover_the_same)
}

/// Returns the verdict on the samples. Lost writes prove a difference even if other members have
/// failed to answer, so differences are checked first.
pub(super) fn decide(samples: &[MemberSample]) -> Comparison {
    let all_groups = group_samples(samples);
    let hashed = all_groups.iter().filter(|group| group.first.keys().is_some());
    let groups: Vec<Vec<MemberId>> = hashed.map(EqualMembers::ids).collect();
    let has_lost_writes = samples.iter().any(|sample| sample.stuck_at.is_some());
    let names_compaction = !has_lost_writes && !are_comparable(samples);
    let describe = |group: &EqualMembers<'_>| group.describe(names_compaction);
    let answers = all_groups.iter().map(describe).collect::<Vec<_>>().join("; ");
    let result = |verdict, message| Comparison {
        verdict,
        groups: groups.clone(),
        message,
        ..Comparison::default()
    };

    let have_different_hashes = are_comparable(samples) && groups.len() > 1;
    if has_lost_writes || have_different_hashes {
        return result(Verdict::Different, format!("the members have different data: {answers}"));
    }

    if let Some(error) = samples.iter().find_map(|sample| sample.hash.as_ref().err()) {
        return Comparison::undecided(error.to_string());
    }
    if !are_comparable(samples) {
        return Comparison::undecided(format!(
            "the hashes cover different revisions (if that lasts, run etcdctl compact): {answers}"
        ));
    }

    if let Some(without) = all_groups.iter().find(|group| group.first.keys().is_none()) {
        return result(
            Verdict::NoHash,
            format!("nothing was compared, since there is no hash of {}", without.names()),
        );
    }

    let Some(KeyHash { revision, .. }) = samples.iter().find_map(MemberSample::keys) else {
        return Comparison::undecided("no member has answered".to_owned());
    };
    result(
        Verdict::Equal,
        format!("{} agreed at revision {revision}", counted(samples.len(), "member")),
    )
}

/// Combines the comparison of the latest keys with that of etcd's hashes. The hashes win, since
/// they also cover the history, unless only the keys show a difference, or the keys are equal and
/// a hash is missing.
pub(super) fn combine(by_keys: Comparison, by_hashes: Comparison) -> Comparison {
    match (by_keys.verdict, by_hashes.verdict) {
        (Verdict::Different, Verdict::Equal | Verdict::NoHash | Verdict::Undecided)
        | (Verdict::Equal, Verdict::NoHash) => by_keys,
        _ => by_hashes,
    }
}

/// Members that have answered the same.
struct EqualMembers<'a> {
    first: &'a MemberSample,
    members: Vec<&'a MemberSample>,
}

/// Returns the groups, the smallest first.
fn group_samples(samples: &[MemberSample]) -> Vec<EqualMembers<'_>> {
    let mut groups: Vec<EqualMembers<'_>> = Vec::new();
    for sample in samples {
        match groups.iter_mut().find(|group| group.first.has_same_answer_as(sample)) {
            Some(group) => group.members.push(sample),
            None => groups.push(EqualMembers { first: sample, members: vec![sample] }),
        }
    }

    groups.sort_by_key(|group| group.members.len());
    groups
}

impl EqualMembers<'_> {
    fn ids(&self) -> Vec<MemberId> {
        self.members.iter().map(|member| member.id).collect()
    }

    fn names(&self) -> String {
        let mut names: Vec<String> = self.members.iter().map(|member| member.title()).collect();
        names.sort();
        shortened(&names.join(", "), NAMES_MAX)
    }

    /// Describes the group's members and their answer. With `names_compaction`, adds the hashed and
    /// the compacted revision, which explain why hashes can't be compared.
    fn describe(&self, names_compaction: bool) -> String {
        let names = self.names();
        let Some(Hashed { keys, latest }) = self.first.hashed() else {
            let revision = self
                .first
                .stuck_at
                .map(|revision| format!(" at revision {revision}, behind the others"));
            return format!("{names}{}", revision.as_deref().unwrap_or(" without a hash"));
        };

        let covered = if names_compaction {
            format!(" of revision {}, compacted at {}", keys.revision, keys.compacted)
        } else {
            String::new()
        };
        format!("{names} at revision {latest} (hash {}{covered})", keys.hash)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(id: u64, hash: u32, compacted: i64, revision: i64) -> MemberSample {
        let hashed = Hashed::new(KeyHash { revision, hash, compacted }, revision);
        MemberSample {
            id: MemberId(id),
            name: format!("m{id}"),
            stuck_at: None,
            hash: Ok(Some(hashed)),
        }
    }

    /// Compares a third member with two that agree.
    #[track_caller]
    fn check(third: MemberSample, verdict: Verdict, words: &str) {
        let found = decide(&[sample(1, 7, -1, 56), sample(2, 7, 0, 56), third]);
        assert_eq!(found.verdict, verdict, "{found:?}");
        assert!(found.message.contains(words), "{found:?}");
    }

    #[test]
    fn equal_hashes_agree() {
        check(sample(3, 7, -1, 56), Verdict::Equal, "3 members agreed at revision 56");
    }

    #[test]
    fn other_hash_or_lost_writes_are_a_difference() {
        check(sample(3, 8, -1, 56), Verdict::Different, "m3 at revision 56 (hash 8");
        let stuck = MemberSample { stuck_at: Some(6), ..sample(3, 8, -1, 6) };
        check(stuck.clone(), Verdict::Different, "6 (hash 8); m1, m2 at revision 56");
        check(MemberSample { hash: Ok(None), ..stuck }, Verdict::Different, "m3 at revision 6");
    }

    #[test]
    fn lag_or_a_compaction_decides_nothing() {
        check(sample(3, 8, 40, 56), Verdict::Undecided, "revision 56, compacted at 40");
        check(sample(3, 8, -1, 55), Verdict::Undecided, "m3 at revision 55");
        let future =
            Err(EtcdError::of_answer("http://m3", "mvcc: required revision is a future revision"));
        check(MemberSample { hash: future, ..sample(3, 0, 0, 0) }, Verdict::Undecided, "future");
    }

    #[test]
    fn missing_hash_neither_agrees_nor_hides_a_difference() {
        let without = MemberSample { hash: Ok(None), ..sample(3, 0, 0, 0) };
        check(without.clone(), Verdict::NoHash, "no hash of m3");
        assert_eq!(
            decide(&[sample(1, 7, 0, 9), sample(2, 8, 0, 9), without]).verdict,
            Verdict::Different
        );
    }
}

//! Asks members for their hash of one revision, and tells lag from lost writes.
//!
//! A member that *lags* has yet to apply some Raft entries. A member that is *behind* has applied
//! them all and still has a lower revision than another member, so it has lost writes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use tokio::time::sleep;

use super::verdict::{MemberSample, are_comparable, decide};
use crate::agent::etcd::contact::Contact;
use crate::base::member::MemberId;
use crate::base::member::comparison::Verdict;
use crate::base::pb::etcdserverpb::StatusResponse;
use crate::etcd_client::endpoint::{Hashed, KeyHash};
use crate::etcd_client::{Endpoint, EtcdError};

/// Time for a member to apply what the cluster has committed. If a member takes longer, the round
/// decides nothing.
pub(super) const APPLY_TIMEOUT: Duration = Duration::from_secs(5);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The revisions of the members that answer at a client port.
type MemberRevisions = BTreeMap<MemberId, i64>;

/// Returns each member's hash, usually of the highest revision that a member has now.
pub(super) async fn collect_hashes(members: &[Contact]) -> Result<Vec<MemberSample>, EtcdError> {
    let target = highest_revision(members).await?;
    let behind = find_behind(members, target).await?;
    let mut samples = match hash_if_idle(members, target, &behind).await? {
        Some(samples) => samples,
        None => hash_all(members, target, &behind).await,
    };

    // `find_behind` can't ask a member that answers only at its peer port. If such a member has a
    // lower revision, it may lag or have lost writes. So compare at the lowest revision, which all
    // members have: only a difference there is proof.
    let lowest = samples.iter().filter_map(MemberSample::latest).fold(target, i64::min);
    if behind.is_empty() && lowest < target {
        let earlier = hash_all(members, lowest, &behind).await;
        if decide(&earlier).verdict == Verdict::Different {
            return Ok(earlier);
        }
    }

    // Such a member may also have a higher revision than all others, which may then be behind.
    if behind.is_empty() && members.iter().any(|contact| contact.client.is_err()) {
        let highest = samples.iter().filter_map(MemberSample::latest).max().unwrap_or_default();
        let behind = find_behind(members, highest).await?;
        for sample in &mut samples {
            sample.stuck_at = behind.get(&sample.id).copied();
        }
    }

    Ok(samples)
}

/// Asks for the hash of "the latest revision" if the cluster is still at `target`. Returns `None`
/// if the caller has to ask for `target` by its number instead.
///
/// Asking by number fails in an idle cluster that was compacted at `target`: at exactly the
/// compacted revision, etcd has no hash, or only the hash that was cached at the compaction.
async fn hash_if_idle(
    members: &[Contact],
    target: i64,
    behind: &MemberRevisions,
) -> Result<Option<Vec<MemberSample>>, EtcdError> {
    if highest_revision(members).await? != target {
        return Ok(None);
    }

    let fresh = hash_all(members, Hashed::LATEST, behind).await;
    if fresh.iter().filter_map(MemberSample::keys).any(|keys| is_of_revision_zero(keys, target)) {
        return Ok(None);
    }

    let is_compacted =
        fresh.iter().filter_map(MemberSample::keys).any(|keys| keys.compacted == target);
    let has_grown = fresh.iter().filter_map(MemberSample::latest).any(|latest| latest > target);
    // If writes came in between, the members may have hashed different revisions. Then ask by
    // number, unless the compaction rules that out.
    Ok((is_compacted || !has_grown || are_comparable(&fresh)).then_some(fresh))
}

/// Whether a hash is that of revision 0. In a request, revision 0 means the latest revision. But
/// after a compaction at revision 0, etcd 3.5 and later answer with the hash that was cached then,
/// which covers no key.
const fn is_of_revision_zero(keys: KeyHash, latest: i64) -> bool {
    const HASH_OF_NO_KEYS: u32 = 1_084_519_789;
    keys.hash == HASH_OF_NO_KEYS && keys.compacted <= 0 && latest > 1
}

pub(super) async fn highest_revision(members: &[Contact]) -> Result<i64, EtcdError> {
    Ok(revisions(members).await?.into_values().max().unwrap_or(Hashed::LATEST))
}

/// Finds the members that are behind `revision`, which another member has shown. Waits until each
/// member has applied all committed entries, and returns those that still have a lower revision.
pub(super) async fn find_behind(
    members: &[Contact],
    revision: i64,
) -> Result<MemberRevisions, EtcdError> {
    let voter = members.iter().filter(|contact| !contact.member.is_learner).find_map(endpoint);
    let Some(voter) = voter else { return Ok(MemberRevisions::new()) };
    voter.confirm_quorum().await?;
    let committed = voter.status().await?.raft_index;

    for endpoint in endpoints(members) {
        wait_until_applied(endpoint, committed).await?;
    }

    // Ask again: etcd reads the revision before the applied index, so the status that ended the
    // wait may have an outdated revision.
    let mut behind = revisions(members).await?;
    behind.retain(|_, reached| *reached < revision);
    Ok(behind)
}

async fn wait_until_applied(endpoint: &Endpoint, index: u64) -> Result<(), EtcdError> {
    let deadline = Instant::now() + APPLY_TIMEOUT;
    while endpoint.status().await?.raft_applied_index < index {
        if Instant::now() > deadline {
            return Err(EtcdError::of_answer(endpoint.url(), "the member lags behind the others"));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

async fn revisions(members: &[Contact]) -> Result<MemberRevisions, EtcdError> {
    let asked: Vec<_> = endpoints(members).into_iter().map(Endpoint::status).collect();
    let statuses: Vec<StatusResponse> = try_join_all(asked).await?;
    let headers = statuses.into_iter().filter_map(|status| status.header);
    Ok(headers.map(|header| (MemberId(header.member_id), header.revision)).collect())
}

/// Asks each member for its hash of `revision`, one at a time, so that the others keep serving. The
/// members that are behind don't have `revision`, and are asked for the lowest of their revisions.
async fn hash_all(
    members: &[Contact],
    revision: i64,
    behind: &MemberRevisions,
) -> Vec<MemberSample> {
    let lowest = behind.values().copied().fold(revision, i64::min);
    let mut samples = Vec::new();
    for contact in members {
        let stuck_at = behind.get(&contact.id()).copied();
        let hash = contact.hash(if stuck_at.is_some() { lowest } else { revision }).await;
        samples.push(MemberSample { stuck_at, ..MemberSample::new(contact, hash) });
    }
    samples
}

fn endpoint(contact: &Contact) -> Option<&Endpoint> {
    Some(&contact.client.as_ref().ok()?.endpoint)
}

fn endpoints(members: &[Contact]) -> Vec<&Endpoint> {
    members.iter().filter_map(endpoint).collect()
}

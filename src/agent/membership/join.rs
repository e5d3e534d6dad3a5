//! Adds this member to the cluster, and removes the member again if the join fails.
//!
//! A *copy* is the transfer of the leader's database to a learner. It is *withdrawn*, by removing
//! the learner, if it would fill the leader's quota. To *set data aside* is to rename the data
//! directory, and keep it.

use std::io;
use std::time::Duration;

use tokio::time::sleep;

use crate::base::member::{MemberId, Owner, WaitReason};

use crate::agent::decide::facts::{Facts, Live};
use crate::agent::decide::origin::CheckedLists;
use crate::agent::decide::{Blocker, entry};
use crate::agent::etcd::observe::Seen;
use crate::agent::membership::preflight::{Joiner, Room};
use crate::agent::membership::{preflight, reach};
use crate::agent::state::{AfterStep, Agent};
use crate::agent::volume::record::MembershipState;
use crate::etcd::Release;
use crate::etcd_client::{Kind, V2Keys};

/// Time that each pod with a lower ordinal gets to add its member. Most adds take less.
const TURN_DURATION: Duration = Duration::from_millis(300);
/// Number of times in a row that a learner's etcd may exit before the data is copied again.
const EARLY_EXITS_MAX: u32 = 3;

impl Agent {
    /// Adds this member as a learner, after the checks that etcd itself would do too late.
    pub(crate) async fn add(
        &mut self,
        facts: &Facts,
        seen: Option<CheckedLists<Seen>>,
    ) -> io::Result<AfterStep> {
        let Some(seen) = seen else { return Ok(self.no_binary()) };
        let Ok(binary) = &self.context.binary else { return Ok(self.no_binary()) };

        if let Some(blocker) = self.run_preflight(facts, &seen, binary.release).await? {
            return Ok(blocker.into());
        }
        if has_foreign_voter(facts, &seen.live)
            && let Some(blocker) = self.blocker_of_copy(facts, &seen).await
        {
            return Ok(blocker.into());
        }

        let silent = seen.voters_without_status();
        if !silent.is_empty() {
            tracing::info!(voters = silent.join(", "), "not seen at their client URLs");
        }

        if let Some(next) = wait_for_pods_before(facts, &seen).await {
            return Ok(next);
        }

        // Write the volume's record first. If the request gets no answer, the record shows that a
        // new learner in the member list is this member.
        let file = self.context.volume.record();
        file.write(&facts.next_record(MembershipState::Asked { cluster: seen.live.cluster }))?;

        match seen.add_learner(&facts.config.peer_urls(facts.ordinal)).await {
            Ok((id, list)) => {
                tracing::info!(member = %id, cluster = %list.cluster, "added as a learner");
                file.write(
                    &facts.next_record(MembershipState::Prepared { id, cluster: list.cluster }),
                )?;
                Ok(AfterStep::Now)
            }
            Err(error) => {
                // A rejected request had no effect, so restore the previous record. After any other
                // error, the record stays until a member list shows whether the member was added.
                if error.is_rejection() {
                    match facts.record() {
                        Some(before) => file.write(before)?,
                        None => file.forget()?,
                    }
                }
                Ok(Blocker::new(error.why(), error.to_string()).into())
            }
        }
    }

    /// Returns why this member must not be added yet: a mistake in the spec, an obstacle in the
    /// cluster, or the network.
    async fn run_preflight(
        &self,
        facts: &Facts,
        seen: &CheckedLists<Seen>,
        own: Release,
    ) -> io::Result<Option<Blocker>> {
        let room = Room { database: seen.database_bytes(), free: self.context.volume.free()? };
        if let Some(blocker) = preflight::blocker_in_spec(&facts.config, &seen.live, own) {
            return Ok(Some(blocker));
        }

        let mut candidate = Joiner::new(&facts.config, &seen.live, own, room);
        if candidate.begins_join {
            candidate.finds_v2_keys = V2Keys::find(&seen.endpoints).await == V2Keys::Present;
        }

        if let Some(mut blocker) = preflight::obstacles(&seen.live, &candidate).into_iter().next() {
            let lacks_room = blocker.why == WaitReason::Space && !room.suffices();
            if lacks_room && self.room_without_aside(seen)?.suffices() {
                let Owner { name, namespace, .. } = &facts.config.owner;
                blocker.message = format!(
                    "{}. Or delete the data that it has set aside: \
                     etcd-warden discard {name} -n {namespace}",
                    blocker.message
                );
            }

            return Ok(Some(blocker));
        }

        Ok(reach::blocker(&self.context.mounted, facts, &seen.live, own).await)
    }

    /// Sets the data aside, unless the data belongs to a voter that couldn't join again.
    pub(crate) fn set_aside(
        &self,
        facts: &Facts,
        seen: Option<&CheckedLists<Seen>>,
    ) -> io::Result<AfterStep> {
        let Ok(binary) = &self.context.binary else { return Ok(self.no_binary()) };
        if let Some(seen) = seen
            && let Some(blocker) =
                preflight::blocker_of_rejoin(facts, binary.release, self.room_without_aside(seen)?)
        {
            return Ok(blocker.into());
        }

        self.context.volume.set_aside()?;
        Ok(AfterStep::Now)
    }

    /// Returns the database's size, and the space that would be free if the data that was set aside
    /// earlier were deleted.
    pub(crate) fn room_without_aside(&self, seen: &CheckedLists<Seen>) -> io::Result<Room> {
        let volume = &self.context.volume;
        Ok(Room {
            database: seen.database_bytes(),
            free: volume.free()?.saturating_add(volume.aside_bytes()),
        })
    }

    /// Removes this member in order to join again. Records that intent on the volume first.
    pub(crate) async fn remove_own(
        &mut self,
        facts: &Facts,
        seen: Option<CheckedLists<Seen>>,
        id: MemberId,
    ) -> io::Result<AfterStep> {
        let Some(cluster) = seen.as_ref().map(|seen| seen.live.cluster) else {
            return Ok(AfterStep::Now);
        };
        let record = facts.next_record(MembershipState::Rejoining { id, cluster });
        self.context.volume.record().write(&record)?;
        Ok(remove(seen, id).await)
    }

    /// Gives up a learner's data if etcd repeatedly exits on it: that data is only a copy, and can
    /// be copied again. Then resets the count of exits and returns `true`, so that the caller
    /// removes the member.
    pub(crate) fn abandon_failing_copy(&mut self, facts: &Facts, id: MemberId) -> bool {
        let useless = self.early_exits >= EARLY_EXITS_MAX
            && facts.live().is_some_and(|live| live.is_learner(id));
        if useless {
            tracing::warn!(member = %id, ends = self.early_exits, "its join has failed: it joins again");
            self.early_exits = 0;
        }
        useless
    }

    /// Returns why no copy may begin: this member's or another member's copy was withdrawn, and
    /// would be withdrawn again.
    async fn blocker_of_copy(
        &mut self,
        facts: &Facts,
        seen: &CheckedLists<Seen>,
    ) -> Option<Blocker> {
        let Some(quota_blocker) = self.reporter.as_mut()?.stamp().cluster.quota_blocker else {
            return self.blocker_of_sibling_copy(facts).await;
        };

        if let Some(blocker) = self.write_count.blocker(&self.observer, seen, quota_blocker).await {
            return Some(blocker);
        }
        self.reporter.as_mut()?.stamp().cluster.quota_blocker = None;
        None
    }

    /// Returns a blocker while another pod reports that its copy was withdrawn.
    async fn blocker_of_sibling_copy(&self, facts: &Facts) -> Option<Blocker> {
        let siblings = match self.context.api.siblings(&facts.config, facts.ordinal).await {
            Ok(siblings) => siblings,
            Err(error) => return Some(error.into()),
        };
        let (sibling, _) =
            siblings.iter().find(|(_, stamp)| stamp.cluster.quota_blocker.is_some())?;
        let message =
            format!("waits for {}, whose copy would have filled the leader's quota", sibling.pod);
        Some(Blocker::new(WaitReason::OtherLearner, message))
    }
}

/// Whether the cluster has a voter outside this Etcd.
///
/// Only then is a copy withdrawn to protect the leader's quota. In an Etcd's own cluster, a missing
/// member is the greater risk, and the controller repairs a full quota.
pub(crate) fn has_foreign_voter(facts: &Facts, live: &Live) -> bool {
    live.voters().any(|voter| !entry::is_sibling(&facts.config, voter))
}

/// Lets the pods with lower ordinals go first, if their members aren't listed either. Raft drops
/// the second of two simultaneous changes, whose sender then gets no answer until the timeout.
/// Returns `None` if this pod may add its member now.
async fn wait_for_pods_before(facts: &Facts, seen: &CheckedLists<Seen>) -> Option<AfterStep> {
    let before = pods_before(facts, &seen.live);
    if before == 0 {
        return None;
    }

    sleep(TURN_DURATION * before).await;
    let must_observe_again = seen.has_member_count_changed().await.unwrap_or(true);
    must_observe_again.then_some(AfterStep::Now)
}

/// Counts the pods with lower ordinals whose members are not listed.
fn pods_before(facts: &Facts, live: &Live) -> u32 {
    let listed = |ordinal| {
        live.members.iter().any(|member| entry::matches_ordinal(&facts.config, ordinal, member))
    };
    let before = (0..facts.ordinal).filter(|ordinal| !listed(*ordinal)).count();
    u32::try_from(before).unwrap_or(u32::MAX)
}

/// Removes a member by id, unless the member has started or was promoted since the observation: a
/// pod of the same name in another Kubernetes cluster may run the member now. The next observation
/// shows whether the removal worked.
pub(crate) async fn remove(seen: Option<CheckedLists<Seen>>, id: MemberId) -> AfterStep {
    let Some(seen) = seen else { return AfterStep::Now };
    match seen.has_changed(id).await {
        Ok(false) => {}
        Ok(true) => return AfterStep::Now,
        Err(error) => return Blocker::new(error.why(), error.to_string()).into(),
    }

    match seen.remove(id).await {
        Ok(()) => {
            tracing::info!(member = %id, "removed");
            AfterStep::Now
        }
        Err(error) if error.is(Kind::NotFound) => AfterStep::Now,
        Err(error) => Blocker::new(error.why(), error.to_string()).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::{facts, live, others, voter};

    #[test]
    fn pods_before_counts_only_unlisted_pods() {
        let mut facts = facts();
        let alone = live(vec![others(1)]);
        for ordinal in 0..3 {
            facts.ordinal = ordinal;
            assert_eq!(pods_before(&facts, &alone), ordinal);
        }

        let one =
            live(vec![others(1), voter(7, "main-0", &["http://main-0.main-peer.shop.svc:2380"])]);
        assert_eq!(pods_before(&facts, &one), 1);
    }
}

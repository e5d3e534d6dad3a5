//! Defragments a member's database, and clears the alarm `NOSPACE`.

use std::time::Duration;

use futures_util::FutureExt as _;

use super::{DetachedWork, TaskError, TaskOutcome, finished_work};
use crate::agent::decide::facts::{Facts, Live};
use crate::agent::decide::origin::CheckedLists;
use crate::agent::etcd::observe::Seen;
use crate::agent::state::Agent;
use crate::base::member::{MemberId, quorum};
use crate::base::pb::etcdserverpb::StatusResponse;
use crate::base::text::size;

/// A gain of this many bytes is always worth a defragmentation.
const WORTHWHILE_BYTES: i64 = 100 << 20;
/// A gain below this is never worth a defragmentation. A gain between this and `WORTHWHILE_BYTES`
/// must be at least a fifth of the database.
const NEGLIGIBLE_BYTES: i64 = 1 << 20;
/// The alarm `NOSPACE` is cleared when all databases are below this percentage of the quota.
const ROOMY_PERCENT: u64 = 90;
/// Rewriting so many bytes takes about a tenth of a second.
const NOTICEABLE_BYTES: i64 = 16 << 20;

impl Agent {
    /// Whether a defragmentation would take place, and keep the member's clients waiting.
    pub(crate) fn would_pause_clients(&self, status: &StatusResponse) -> bool {
        let used = status.db_size_in_use;
        used >= NOTICEABLE_BYTES
            && gains_enough(status.db_size, used)
            && self.context.volume.free().is_ok_and(|free| free >= used.unsigned_abs())
    }

    /// Checks whether a defragmentation is useful and safe, and returns the work. `timeout_seconds`
    /// limits etcd's request.
    pub(super) async fn defragment(
        &mut self,
        facts: &Facts,
        own: MemberId,
        status: &StatusResponse,
        timeout_seconds: u64,
    ) -> Result<DetachedWork, TaskError> {
        let is_full = shows_no_space(status);
        // `after_defragmentation` clears such alarms, and runs even if nothing was defragmented.
        if is_full && self.has_only_orphaned_alarms(facts).await {
            return Ok(finished_work("the member whose database was full has left".to_owned()));
        }

        let total = size(status.db_size.unsigned_abs());
        let used = size(status.db_size_in_use.unsigned_abs());
        if !is_worthwhile(status) {
            return Ok(finished_work(format!(
                "its database stays as it is: {used} of {total} are in use"
            )));
        }

        let free = self.context.volume.free()?;
        if free < status.db_size_in_use.unsigned_abs() {
            let free = size(free);
            let why = format!(
                "can't defragment {total}: that needs {used} next to it, and the volume has {free}"
            );
            return Err(why.into());
        }

        // Check the quorum again: another voter may have gone down since the controller's request.
        // A full cluster accepts no writes anyway, so it is defragmented in any case.
        if !is_full && !can_pause(&self.observe_cluster().await?.live, own) {
            return Err("wasn't defragmented: the cluster has no quorum without it now".into());
        }

        if status.leader == own.0 {
            // The leader renews leases, and couldn't do so during the defragmentation.
            self.hand_over(own, &facts.config).await;
        }

        let endpoint = self.own_etcd()?;
        let work = async move {
            endpoint.defragment(Duration::from_secs(timeout_seconds)).await?;
            let after = endpoint.status().await?.db_size;
            Ok(format!("its database had {total}, and has {} now", size(after.unsigned_abs())))
        };
        Ok(work.boxed())
    }

    /// Whether all members that have raised an alarm have left, and the others have room.
    async fn has_only_orphaned_alarms(&mut self, facts: &Facts) -> bool {
        let Ok(endpoint) = self.own_etcd() else { return false };
        let Ok(alarms) = endpoint.alarms().await else { return false };
        self.observe_cluster().await.is_ok_and(|seen| {
            alarms.iter().all(|alarm| !seen.live.lists(alarm.member))
                && have_room(&seen, facts.config.etcd.quota_bytes)
        })
    }

    /// Clears the alarms `NOSPACE` once all databases have room again, and adds that to the result
    /// `done`.
    pub(super) async fn after_defragmentation(
        &mut self,
        facts: &Facts,
        done: String,
    ) -> TaskOutcome {
        let quota = facts.config.etcd.quota_bytes;
        let endpoint = self.own_etcd()?;
        // Ask for the alarms only if the status shows one: that request needs a leader.
        let is_full = shows_no_space(&endpoint.status().await?);
        let mut alarms = if is_full { endpoint.alarms().await? } else { Vec::new() };
        alarms.retain(|alarm| alarm.kind == "NOSPACE");
        if alarms.is_empty() || !have_room(&self.observe_cluster().await?, quota) {
            return Ok(done);
        }

        for alarm in alarms {
            endpoint.disarm_no_space(alarm.member).await?;
        }
        Ok(format!("{done}; the cluster accepts writes again"))
    }
}

fn shows_no_space(status: &StatusResponse) -> bool {
    status.errors.iter().any(|error| error.contains("NOSPACE"))
}

/// Whether this member may stop answering for a while: the other healthy voters are a quorum. A
/// cluster of one or two never has such a quorum, so there the pause is accepted.
fn can_pause(live: &Live, own: MemberId) -> bool {
    let voters = live.voters().count();
    let others = live.voters().filter(|voter| voter.id != own && voter.healthy_for.is_some());
    voters < 3 || others.count() >= quorum(voters)
}

/// Whether a defragmentation gains enough for the time in which the member doesn't answer. While
/// the cluster accepts no writes, etcd doesn't notice what a compaction has freed, so only a
/// defragmentation can show the gain.
fn is_worthwhile(status: &StatusResponse) -> bool {
    shows_no_space(status) || gains_enough(status.db_size, status.db_size_in_use)
}

const fn gains_enough(size: i64, used: i64) -> bool {
    let gain = size.saturating_sub(used);
    let gains_a_fifth = gain >= NEGLIGIBLE_BYTES && gain.saturating_mul(5) >= size;
    gain >= WORTHWHILE_BYTES || gains_a_fifth
}

/// Whether every healthy voter has a database well below the quota. An unknown size counts as full.
///
/// A voter that is down is ignored, since it may wait for this very alarm to clear. If it returns
/// with a full database, it raises the alarm again.
fn have_room(seen: &CheckedLists<Seen>, quota: u64) -> bool {
    let mut voters = seen.live.voters().filter(|voter| voter.healthy_for.is_some());
    voters.all(|voter| {
        let size = seen.statuses.get(&voter.id).map(|status| status.db_size.unsigned_abs());
        size.is_some_and(|size| size.saturating_mul(100) < quota.saturating_mul(ROOMY_PERCENT))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::{live, others};

    #[test]
    fn member_pauses_only_if_the_others_are_a_quorum() {
        // The first member is this one. `v` is a healthy voter, `-` an unhealthy one, and `l` a
        // learner.
        let pauses = |roles: &str| {
            let members = (0..).zip(roles.chars()).map(|(number, role)| {
                let mut member = others(number);
                member.learner = role == 'l';
                member.healthy_for.take_if(|_| role == '-');
                member
            });
            can_pause(&live(members.collect()), others(0).id)
        };

        for roles in ["v", "vv", "vvv", "-vv", "vvvv-"] {
            assert!(pauses(roles), "{roles}");
        }
        for roles in ["vv-", "vv-l", "vvv-", "vvv--"] {
            assert!(!pauses(roles), "{roles}");
        }
    }

    #[test]
    fn defragmentation_needs_something_to_gain() {
        const MIB: i64 = 1 << 20;

        for (size, used, is) in [
            (8000 * MIB, 7950 * MIB, false),
            (8000 * MIB, 7900 * MIB, true),
            (100 * MIB, 81 * MIB, false),
            (100 * MIB, 80 * MIB, true),
            (MIB, 0, true),
            (MIB, 1, false),
        ] {
            assert_eq!(gains_enough(size, used), is, "{used} of {size}");
        }

        let mut status = StatusResponse { db_size: MIB, db_size_in_use: MIB, ..Default::default() };
        assert!(!is_worthwhile(&status));
        status.errors.push("memberID:7 alarm:NOSPACE ".to_owned());
        assert!(is_worthwhile(&status));
    }
}

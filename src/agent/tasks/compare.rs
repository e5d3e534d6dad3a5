//! Compares the keys of the voters after the alarm `CORRUPT`, and clears the alarm once the voters
//! agree.

use std::sync::Arc;

use futures_util::FutureExt as _;

use super::{DetachedWork, TaskError, TaskOutcome};
use crate::agent::decide::facts::MemberListError;
use crate::agent::membership::comparison::ComparedMembers;
use crate::agent::state::Agent;
use crate::base::member::MemberId;
use crate::base::member::comparison::{Comparison, Verdict};
use crate::base::pb::etcdserverpb::AlarmType;

impl Agent {
    /// Checks that all voters except `without` have the same keys.
    pub(super) async fn compare(&mut self, without: MemberId) -> Result<DetachedWork, TaskError> {
        let voters = self.voters_to_compare(Some(without)).await?;
        let advice = "nothing was changed. Replace the member whose hash differs from most others";
        Ok(async move { require_agreement(voters, advice).await }.boxed())
    }

    /// Clears the alarm `CORRUPT`, if all voters have the same keys.
    pub(super) async fn clear_corruption(&mut self) -> Result<DetachedWork, TaskError> {
        let voters = self.voters_to_compare(None).await?;
        let own = self.own_etcd()?;
        let work = async move {
            let agreed = require_agreement(voters, "the alarm stays. Restore a backup").await?;
            let alarms = own.alarms().await?;
            for alarm in
                alarms.iter().filter(|alarm| alarm.kind == AlarmType::Corrupt.as_str_name())
            {
                own.disarm(AlarmType::Corrupt, alarm.member).await?;
            }
            Ok(format!("{agreed}; the alarm is cleared"))
        };
        Ok(work.boxed())
    }

    async fn voters_to_compare(
        &mut self,
        without: Option<MemberId>,
    ) -> Result<ComparedMembers, MemberListError> {
        let seen = self.observe_cluster().await?;
        let voters = seen.live.voters().map(|voter| voter.id).filter(|id| Some(*id) != without);
        // Allow etcd's own hash, although it pauses each member. The alarm has stopped all writes
        // anyway, and etcd would raise the alarm again if the hashes differ.
        Ok(ComparedMembers {
            allows_pause: true,
            ..self.members_to_compare(&seen, voters.collect())
        })
    }
}

async fn require_agreement(voters: ComparedMembers, advice: &str) -> TaskOutcome {
    let Comparison { verdict, message, scope, .. } = voters.compare(Arc::default()).await;
    // An equal result has a scope if only the present keys were compared, and not their history.
    let is_partial = scope.is_some();
    match verdict {
        Verdict::Equal if is_partial => {
            Err("can't compare the voters: one of them offers no hash".to_owned().into())
        }
        Verdict::Equal => Ok(message),
        Verdict::Different => Err(format!("the other voters differ: {message}; {advice}").into()),
        Verdict::NoHash | Verdict::Undecided => {
            Err(format!("can't compare the voters: {message}").into())
        }
    }
}

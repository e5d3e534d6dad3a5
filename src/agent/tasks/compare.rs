//! Compares the keys of the voters after the alarm `CORRUPT`, and clears it once they agree.

use futures_util::FutureExt as _;

use super::{Done, Failure, Work};
use crate::agent::state::Agent;
use crate::etcd_client::endpoint::KeyHash;
use crate::etcd_client::{Endpoint, Fault};
use crate::member::MemberId;
use crate::pb::etcdserverpb::AlarmType;

impl Agent {
    pub(super) async fn compare(&mut self, without: MemberId) -> Result<Work, Failure> {
        let voters = self.voters(Some(without)).await?;
        let advice = "nothing was changed. Replace the member whose hash differs from most others";
        Ok(async move { agree(&voters, advice).await }.boxed())
    }

    pub(super) async fn clear_corruption(&mut self) -> Result<Work, Failure> {
        let voters = self.voters(None).await?;
        let own = self.own_etcd()?;
        let work = async move {
            let agreed = agree(&voters, "the alarm stays. Restore a backup").await?;
            let alarms = own.alarms().await?;
            for alarm in alarms.iter().filter(|alarm| alarm.kind == AlarmType::Corrupt.as_str_name()) {
                own.disarm(AlarmType::Corrupt, alarm.member).await?;
            }
            Ok(format!("{agreed}; the alarm is cleared"))
        };
        Ok(work.boxed())
    }

    async fn voters(&mut self, without: Option<MemberId>) -> Result<Vec<(String, Endpoint)>, String> {
        let seen = self.observe_cluster().await?;
        self.observer
            .voters(&seen, without)
            .await
            .map_err(|fault| format!("can't compare the voters: {fault}"))
    }
}

/// Checks that all voters have the same keys. While the alarm is raised nothing is written, so their revisions must agree, too.
async fn agree(voters: &[(String, Endpoint)], advice: &str) -> Done {
    let mut hashes = Vec::new();
    for (name, endpoint) in voters {
        let hash = hash(endpoint).await.map_err(|fault| format!("can't hash {name}: {fault}"))?;
        hashes.push((name.as_str(), hash));
    }
    if hashes.array_windows().all(|[(_, one), (_, other)]| one == other) {
        let names: Vec<&str> = hashes.iter().map(|(name, _)| *name).collect();
        return Ok(format!("the keys of {} are the same", names.join(", ")));
    }
    let shown = hashes
        .iter()
        .map(|(name, hash)| format!("{name} has hash {} at revision {}", hash.hash, hash.revision));
    Err(format!("the other voters differ: {}; {advice}", shown.collect::<Vec<_>>().join(", ")).into())
}

async fn hash(endpoint: &Endpoint) -> Result<KeyHash, Fault> {
    // After a linearizable read, the member has applied all that is committed.
    endpoint.read().await?;
    let revision = endpoint.status().await?.header.map_or(0, |header| header.revision);
    endpoint.hash(revision).await
}

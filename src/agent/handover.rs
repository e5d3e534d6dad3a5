//! Transfers leadership before a leader stops. Otherwise the cluster would have no leader until the
//! next election.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use jiff::Timestamp;
use tokio::time::timeout;

use crate::agent::membership::leave;
use crate::agent::report::api::ApiServer;
use crate::agent::state::Agent;
use crate::base::member::{Config, MemberId};

/// Time limit for the whole transfer.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(8);
/// Time limit for the API server, which only improves the choice.
const API_SERVER_TIMEOUT: Duration = Duration::from_secs(1);

impl Agent {
    /// Transfers leadership to a healthy voter, if there is one.
    pub(super) async fn hand_over(&mut self, own: MemberId, config: &Config) {
        if let Ok(Some(transferee)) =
            timeout(HANDOVER_TIMEOUT, self.transfer_leadership(own, config)).await
        {
            tracing::info!(to = %transferee, "handed leadership over");
        }
    }

    /// Returns the new leader, or `None` if this member keeps leading.
    async fn transfer_leadership(&mut self, own: MemberId, config: &Config) -> Option<MemberId> {
        let api = self.context.api.clone();
        let (seen, pods) =
            tokio::join!(self.observe_cluster(), timeout(API_SERVER_TIMEOUT, read_pods(&api)));
        let pods = match pods {
            Ok(Some(pods)) => pods,
            Ok(None) | Err(_) => Pods { config: config.clone(), created: BTreeMap::new() },
        };

        let mut live = seen.ok()?.live.clone();
        // `transferee` takes the first of equally good voters. Put the newest pod first, since a
        // rollout is the least likely to replace it next.
        live.members.sort_by_key(|member| Reverse(pods.created.get(&member.name)));
        let transferee = leave::transferee(&live, own, &pods.config)?;

        let endpoint = self.context.local.endpoint()?.ok()?;
        if let Err(error) = endpoint.move_leader(transferee).await {
            tracing::warn!(fault = %error, "keeps leading");
            return None;
        }

        Some(transferee)
    }
}

/// The configuration and the pods, as just read from the API server.
struct Pods {
    config: Config,
    /// When each pod was created, by the name of its member.
    created: BTreeMap<String, Timestamp>,
}

async fn read_pods(api: &ApiServer) -> Option<Pods> {
    let (config, _) = api.config().await.ok()?;
    let pods: Vec<String> = (0..config.replicas).map(|ordinal| config.pod(ordinal)).collect();
    let times = join_all(pods.iter().map(|pod| api.created(pod))).await;
    let mut created = BTreeMap::new();
    for (ordinal, time) in (0..).zip(times) {
        if let Some(time) = time {
            created.insert(config.member(ordinal), time);
        }
    }

    Some(Pods { config, created })
}

//! Keeps a member's clients served while the member stops or restarts.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::agent::decide::running::Withdrawal;
use crate::agent::state::{Agent, BUSY_INTERVAL, CheckOutcome};
use crate::base::member::{Config, DRAIN_SECONDS, MemberId};
use crate::base::pb::etcdserverpb::StatusResponse;

impl Agent {
    /// Prepares the restart that closes or opens the client port.
    pub(super) async fn restart_for(
        &mut self,
        withdrawal: Option<Withdrawal>,
        config: &Config,
        own: MemberId,
        status: &StatusResponse,
    ) -> CheckOutcome {
        if status.leader == own.0 {
            self.hand_over(own, config).await;
        }

        // Otherwise the probe could succeed while etcd stops.
        self.context.local.set_running(None);
        let clients = if withdrawal.is_some() { "without" } else { "for" };
        tracing::info!("restarts etcd {clients} clients");
        self.set_withdrawal(withdrawal);
        CheckOutcome::Stop
    }

    /// Keeps serving until all nodes have taken a deleted pod out of the Service.
    pub(super) async fn drain(&mut self, status: &StatusResponse) {
        let serves = status.leader != 0 && !status.is_learner && !self.is_client_port_closed();
        let has_others =
            self.reporter.as_mut().is_some_and(|reporter| reporter.report().members.len() > 1);
        if serves && has_others {
            sleep(self.drain_time().await).await;
        }
    }

    pub(super) async fn drain_time(&self) -> Duration {
        let seconds = timeout(BUSY_INTERVAL, self.context.api.drain_seconds()).await;
        Duration::from_secs(seconds.ok().flatten().unwrap_or(DRAIN_SECONDS))
    }
}

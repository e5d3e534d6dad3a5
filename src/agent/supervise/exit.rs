//! Handles etcd's exit, and stops etcd when the agent shuts down.

use std::io;
use std::time::Duration;

use tokio::time::timeout;

use super::{EtcdRun, SHUTDOWN_GRACE};
use crate::agent::decide::Blocker;
use crate::agent::decide::facts::Facts;
use crate::agent::process::child::Ended;
use crate::agent::state::{AfterStep, Agent};
use crate::base::member::MemberId;

/// An etcd that has run for this long has started successfully.
const STABLE_UPTIME: Duration = Duration::from_mins(1);
/// Time limit for reporting, after etcd's exit, where the WAL ends.
const LAST_REPORT_TIMEOUT: Duration = Duration::from_secs(3);

impl Agent {
    /// Decides when an etcd that has exited by itself starts again.
    pub(super) fn handle_exit(
        &mut self,
        run: &EtcdRun,
        Ended { why, message }: Ended,
    ) -> AfterStep {
        if run.started.elapsed() >= STABLE_UPTIME {
            self.backoff.succeeded();
            self.early_exits = 0;
        }

        // The exit counts in any case. After a stable run, it is the first of a new series.
        let wait = self.backoff.failed();
        self.early_exits += 1;

        let message = format!("{message}; it is started again in {} s", wait.as_secs());
        AfterStep::Restart(Blocker::new(why, message), wait)
    }

    /// Stops etcd at the agent's shutdown, once other members have taken over the leadership and
    /// the clients.
    pub(super) async fn stop(&mut self, facts: &Facts, mut run: EtcdRun) -> io::Result<()> {
        let status = self.context.local.status().await;
        if let Some(Ok(status)) = status {
            let own = status.header.as_ref().map_or(0, |header| header.member_id);
            if own != 0 && status.leader == own {
                self.hand_over(MemberId(own), &facts.config).await;
            }
            self.drain(&status).await;
        }

        tracing::info!(member = %facts.name(), "stops etcd");
        run.child.stop(SHUTDOWN_GRACE).await?;
        self.report_wal_end().await;
        Ok(())
    }

    /// Reports where the WAL ends before the pod is gone. A volume that holds less at the next
    /// start was rolled back.
    async fn report_wal_end(&mut self) {
        let Some(end) = self.context.volume.log_end() else { return };
        let Some(reporter) = &mut self.reporter else { return };
        reporter.report().committed = Some(end.committed);
        reporter.set_role(None);

        match timeout(LAST_REPORT_TIMEOUT, reporter.write_at_once()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(fault = %error, "can't report how far the log goes"),
            Err(_) => tracing::warn!("can't report how far the log goes: no answer"),
        }
    }
}

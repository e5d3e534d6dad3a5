//! The etcd of this pod. The agent calls etcd over loopback, and expects the certificate that other
//! clients see.
//!
//! If the cluster has authentication enabled, etcd's API rejects every request of an agent without
//! a user. Metrics and the peer port need no user, and show the member's role and the cluster's
//! members.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use crate::base::member::{Config, Role, Scheme};

use crate::agent::etcd::peer;
use crate::agent::etcd::tls::Mounted;
use crate::base::pb::etcdserverpb::{Member, StatusResponse};
use crate::etcd::METRICS_PORT;
use crate::etcd_client::{Endpoint, EtcdError, Kind, List};

/// How the agent reaches this pod's running etcd.
#[derive(Debug)]
pub(crate) struct Local {
    mounted: Mounted,
    address: String,
    /// `None` while etcd doesn't run.
    running: Mutex<Option<LocalListener>>,
    /// Whether etcd is about to restart with another peer scheme.
    is_switching: AtomicBool,
    /// Whether the member fails its readiness probe on purpose, so that clients use other members.
    is_withdrawn: AtomicBool,
    /// Whether this member's keys differ from those of a majority of the voters.
    is_outvoted: AtomicBool,
    /// The minimum timeout of the health check's requests.
    min_health_timeout: Duration,
    checks_writes: bool,
}

#[derive(Clone, Debug)]
struct LocalListener {
    scheme: Scheme,
    port: u16,
    /// The name that etcd's certificate must be valid for.
    host: String,
    peer_url: String,
}

/// Why the member in this pod doesn't serve clients.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadinessError {
    #[error("etcd does not run")]
    Stopped,
    #[error(transparent)]
    Request(#[from] EtcdError),
    #[error("it knows no leader")]
    NoLeader,
    #[error("a learner")]
    Learner,
    #[error("its peer URL gets another scheme")]
    SwitchingScheme,
    #[error("it sends its clients to the other members, to defragment or to leave")]
    Withdrawn,
    #[error("it has other data than most voters")]
    Outvoted,
    #[error("the write check fails: {0}")]
    WriteCheck(EtcdError),
}

impl Local {
    /// Creates the client of an etcd that doesn't run yet. `address` is the address that etcd will
    /// listen on, as written in a URL.
    pub(crate) fn new(mounted: Mounted, address: String) -> Self {
        Self {
            mounted,
            address,
            running: Mutex::new(None),
            is_switching: AtomicBool::new(false),
            is_withdrawn: AtomicBool::new(false),
            is_outvoted: AtomicBool::new(false),
            min_health_timeout: Duration::ZERO,
            checks_writes: false,
        }
    }

    /// Sets how long etcd may take to answer, and whether a health check includes a write.
    pub(crate) fn with_health_check(
        self,
        min_health_timeout: Duration,
        checks_writes: bool,
    ) -> Self {
        Self { min_health_timeout, checks_writes, ..self }
    }

    /// Sets the configuration and ordinal that etcd runs with, or `None` once etcd has stopped.
    pub(crate) fn set_running(&self, started_with: Option<(&Config, u32)>) {
        let running = started_with.map(|(config, ordinal)| LocalListener {
            scheme: config.endpoints.client_scheme,
            port: config.endpoints.client_port,
            host: config.host(ordinal),
            peer_url: config.peer_urls(ordinal).swap_remove(0),
        });
        *self.running.lock().unwrap_or_else(PoisonError::into_inner) = running;
    }

    /// Sets whether etcd has yet to restart to switch its peer URL between `http` and `https`. The
    /// member stays unready until then, which keeps a rollout from restarting the next member.
    pub(crate) fn set_switching(&self, is_switching: bool) {
        self.is_switching.store(is_switching, Ordering::Relaxed);
    }

    pub(crate) fn set_withdrawn(&self, is_withdrawn: bool) {
        self.is_withdrawn.store(is_withdrawn, Ordering::Relaxed);
    }

    pub(crate) fn set_outvoted(&self, is_outvoted: bool) {
        self.is_outvoted.store(is_outvoted, Ordering::Relaxed);
    }

    /// Returns the address at which the agent calls etcd.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    fn running(&self) -> Option<LocalListener> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns a new client, or `None` if etcd doesn't run. A new client for each use sees a
    /// changed certificate at once, and has no dead connection to an etcd that was restarted.
    pub(crate) fn endpoint(&self) -> Option<Result<Endpoint, EtcdError>> {
        let LocalListener { scheme, port, host, .. } = self.running()?;
        let endpoint = self
            .mounted
            .connect(&format!("{}://{}:{port}", scheme.name(), self.address), Some(&host));
        Some(endpoint.map(|endpoint| endpoint.with_patience(self.min_health_timeout)))
    }

    /// Returns the member's status, or `None` if etcd doesn't run.
    pub(crate) async fn status(&self) -> Option<Result<StatusResponse, EtcdError>> {
        match self.endpoint()? {
            Ok(endpoint) => Some(endpoint.status().await),
            Err(error) => Some(Err(error)),
        }
    }

    /// Checks that the member is a voter and answers a linearizable read. The error says why not.
    pub(crate) async fn serves(&self) -> Result<(), String> {
        self.check_serving().await.map_err(|why| why.to_string())
    }

    async fn check_serving(&self) -> Result<(), ReadinessError> {
        let Some(endpoint) = self.endpoint() else { return Err(ReadinessError::Stopped) };
        let endpoint = endpoint?;

        let is_learner = match endpoint.status().await {
            Ok(status) if status.leader == 0 => return Err(ReadinessError::NoLeader),
            Ok(status) => status.is_learner,
            Err(error) if error.is(Kind::Authentication) => {
                self.role_without_user().await? == Role::Learner
            }
            Err(error) => return Err(error.into()),
        };
        if is_learner {
            return Err(ReadinessError::Learner);
        }
        if self.is_switching.load(Ordering::Relaxed) {
            return Err(ReadinessError::SwitchingScheme);
        }

        Ok(endpoint.confirm_quorum().await?)
    }

    /// Checks that the member serves clients, and commits a write if the health check includes
    /// writes.
    pub(crate) async fn check_ready(&self) -> Result<(), ReadinessError> {
        if self.is_outvoted.load(Ordering::Relaxed) {
            return Err(ReadinessError::Outvoted);
        }
        if self.is_withdrawn.load(Ordering::Relaxed) {
            return Err(ReadinessError::Withdrawn);
        }

        self.check_serving().await?;
        if !self.checks_writes {
            return Ok(());
        }
        let Some(Ok(endpoint)) = self.endpoint() else { return Ok(()) };

        match endpoint.write_nothing().await {
            // An agent without a user can't check writes.
            Err(error) if error.is(Kind::Authentication) => Ok(()),
            // An alarm rejects the writes of all members. If no member were ready, the cluster
            // couldn't be repaired.
            Err(error) if error.is(Kind::Corrupt) => Ok(()),
            written => written.map_err(ReadinessError::WriteCheck),
        }
    }

    fn metrics_url(&self) -> String {
        format!("http://{}:{METRICS_PORT}", self.address)
    }

    pub(crate) async fn metrics(&self) -> Result<String, EtcdError> {
        Ok(String::from_utf8_lossy(&peer::get_without_tls(&self.metrics_url(), "/metrics").await?)
            .into_owned())
    }

    /// Returns the member's role from its metrics.
    pub(crate) async fn role_without_user(&self) -> Result<Role, EtcdError> {
        role_from_metrics(&self.metrics().await?)
            .map_err(|error| EtcdError::unexpected_answer(&self.metrics_url(), &error.to_string()))
    }

    /// Returns the member list from the peer port. A linearizable read comes first, so that the
    /// list is up to date: after the read, the member has applied all changes that were committed
    /// before.
    pub(crate) async fn list_without_user(&self) -> Result<List, EtcdError> {
        let gone = || EtcdError::unexpected_answer("the own member", "etcd does not run");
        let url = self.running().ok_or_else(gone)?.peer_url;
        let Some(endpoint) = self.endpoint() else { return Err(gone()) };

        endpoint?.confirm_quorum().await?;
        let answer = peer::ask(&self.mounted, &url).await?;

        let members = answer.members.into_iter().map(|member| Member {
            id: member.id,
            name: member.name,
            peer_urls: member.peer_urls,
            client_urls: member.client_urls,
            is_learner: member.learner,
        });
        Ok(List { cluster: answer.cluster, members: members.collect() })
    }
}

/// etcd's metrics lack the gauges that show the member's role.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("its metrics don't say what it is")]
struct RoleGaugeError;

fn role_from_metrics(metrics: &str) -> Result<Role, RoleGaugeError> {
    if read_flag(metrics, "etcd_server_is_learner").ok_or(RoleGaugeError)? {
        return Ok(Role::Learner);
    }

    let is_leader = read_flag(metrics, "etcd_server_is_leader").ok_or(RoleGaugeError)?;
    Ok(if is_leader { Role::Leader } else { Role::Voter })
}

/// Reads a gauge whose value is 0 or 1.
fn read_flag(metrics: &str, name: &str) -> Option<bool> {
    let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;
    Some(value.trim() == "1")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn role_is_read_from_metrics() {
        let metrics = |learner: u8, leads: u8| {
            format!(
                "# HELP etcd_server_is_leader Whether\n# TYPE etcd_server_is_leader gauge\n\
                 etcd_server_is_leader {leads}\netcd_server_is_learner {learner}\n"
            )
        };

        assert_eq!(role_from_metrics(&metrics(0, 1)), Ok(Role::Leader));
        assert_eq!(role_from_metrics(&metrics(0, 0)), Ok(Role::Voter));
        assert_eq!(role_from_metrics(&metrics(1, 0)), Ok(Role::Learner));
        assert!(role_from_metrics("go_goroutines 7\n").is_err());
    }
}

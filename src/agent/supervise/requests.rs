//! Carries out the controller's requests to remove this member or another member, and to compare
//! the voters.

use std::io;

use crate::agent::decide::Blocked;
use crate::agent::decide::facts::{Facts, Unseen};
use crate::agent::decide::origin::Checked;
use crate::agent::etcd::observe::Seen;
use crate::agent::membership::comparison::{ComparedMembers, Comparer};
use crate::agent::membership::leave;
use crate::agent::report::api::OwnPod;
use crate::agent::state::Agent;
use crate::agent::volume::record::{MembershipState, Record};
use crate::data_dir::database::auth_revision;
use crate::member::{Action, Config, Eviction, EvictionRequest, MemberId};
use crate::pb::etcdserverpb::StatusResponse;

/// Whether this member has left its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Departure {
    Left,
    /// There is no request, or the removal has to wait.
    Stays,
}

/// Why a member that the controller wants removed is still in the member list.
#[derive(Debug, thiserror::Error)]
enum EvictionError {
    #[error("{}", .0.message)]
    NoMemberList(Unseen),
    /// The id belongs to another member than the request describes.
    #[error("{0}")]
    OtherMember(String),
    #[error("{name} {}", .blocked.message)]
    Blocked { name: String, blocked: Blocked },
}

impl Agent {
    /// Removes this member at the controller's request.
    pub(super) async fn leave_on_request(
        &mut self,
        facts: &Facts,
        record: &mut Record,
        status: &StatusResponse,
        pod: Option<&OwnPod>,
    ) -> io::Result<Departure> {
        let Some(own) = status.header.as_ref().map(|header| MemberId(header.member_id)) else {
            return Ok(Departure::Stays);
        };
        if pod.and_then(OwnPod::removal_request).is_none_or(|request| request.member != own) {
            return Ok(Departure::Stays);
        }

        let seen = match self.observe_cluster().await {
            Ok(seen) => seen,
            Err(unseen) => {
                self.report_wait(Some(&Blocked::new(
                    unseen.why,
                    format!("is to leave; {}", unseen.message),
                )))
                .await;
                return Ok(Departure::Stays);
            }
        };

        if status.leader == own.0 {
            self.hand_over(own, &facts.config).await;
        }

        match leave::remove(&seen, own).await {
            Ok(_) => {
                record.membership = MembershipState::Left { id: own, cluster: seen.live.cluster };
                self.context.volume.record().write(record)?;
                tracing::info!(member = %own, etcd = %facts.config.owner.name, "left the cluster");
                Ok(Departure::Left)
            }
            Err(blocked) => {
                self.report_wait(Some(&blocked)).await;
                Ok(Departure::Stays)
            }
        }
    }

    /// Removes a member at the controller's request, and reports the progress. Returns whether the
    /// removal is still pending.
    pub(in crate::agent) async fn evict_on_request(
        &mut self,
        config: &Config,
        request: &EvictionRequest,
        seen: Result<&Checked<Seen>, &Unseen>,
    ) -> bool {
        let error = self.evict(config, request, seen).await.err();
        if let Some(reporter) = &mut self.reporter {
            let waiting = error.as_ref().map(ToString::to_string);
            reporter.report().eviction = Some(Eviction { member: request.member, waiting });
            reporter.stamp().rejects_eviction =
                matches!(error, Some(EvictionError::OtherMember(_)));
        }
        error.is_some()
    }

    /// Follows the pod's request to remove a member, if it has one. Returns whether a removal is
    /// pending.
    pub(super) async fn follow_eviction_request(&mut self, config: &Config, pod: &OwnPod) -> bool {
        let Some(request) = pod.eviction_request() else {
            if let Some(reporter) = &mut self.reporter {
                reporter.report().eviction = None;
                reporter.stamp().rejects_eviction = false;
            }
            return false;
        };

        let seen = self.observe_cluster().await;
        self.evict_on_request(config, request, seen.as_ref()).await
    }

    /// Removes a member while the others keep quorum. Returns `Ok` once the member is no longer
    /// listed.
    async fn evict(
        &self,
        config: &Config,
        request: &EvictionRequest,
        seen: Result<&Checked<Seen>, &Unseen>,
    ) -> Result<(), EvictionError> {
        let seen = seen.map_err(|unseen| EvictionError::NoMemberList(unseen.clone()))?;
        let member = leave::evicted(&seen.live, request).map_err(EvictionError::OtherMember)?;
        let Some(member) = member else { return Ok(()) };

        if seen.leader() == Some(member.id)
            && let Some(transferee) = leave::transferee(&seen.live, member.id, config)
            && let Err(fault) = self.observer.move_leader(seen, member.id, transferee).await
        {
            tracing::warn!(%fault, leader = member.title(), "is removed while it leads: writes wait for an election");
        }

        let removal = leave::out(seen, member.id).await;
        removal.map_err(|blocked| EvictionError::Blocked { name: member.name.clone(), blocked })
    }

    /// Compares all voters for as long as the controller's request stands. The result is reported
    /// only for that long.
    pub(super) async fn compare_on_request(&mut self, comparer: &mut Comparer, pod: &OwnPod) {
        let Some(reporter) = &mut self.reporter else { return };
        comparer.note_members(&reporter.report().members);
        let Some(request) = pod.action_request().filter(|request| request.task.is_comparison())
        else {
            comparer.reset();
            reporter.stamp().comparing = None;
            reporter.stamp().comparison.take_if(|reported| reported.occasion.is_some());
            return;
        };

        reporter.stamp().comparison = comparer.result(Some(&request.occasion));
        reporter.stamp().comparing = comparer.percent();

        if comparer.is_due()
            && let Ok(seen) = self.observe_cluster().await
        {
            let subject =
                self.members_to_compare(&seen, seen.live.voters().map(|voter| voter.id).collect());
            comparer.begin(ComparedMembers {
                allows_pause: request.task == Action::HashMembers,
                ..subject
            });
        }
    }

    pub(in crate::agent) fn members_to_compare(
        &self,
        seen: &Checked<Seen>,
        members: Vec<MemberId>,
    ) -> ComparedMembers {
        let mut endpoints = seen.endpoints.clone();
        endpoints.extend(self.context.local.endpoint().and_then(Result::ok));
        ComparedMembers {
            members,
            proved: Vec::new(),
            allows_pause: false,
            endpoints,
            mounted: self.context.mounted.clone(),
            auth_revision: auth_revision(&self.context.volume.database()),
        }
    }
}

//! Carries out the controller's requests to remove a member, and to compare the voters.
//!
//! An *eviction* is such a removal of a member from the etcd cluster. It has nothing to do with the
//! eviction of a pod.

use crate::agent::decide::origin::CheckedLists;
use crate::agent::decide::running::removal::EvictionStep;
use crate::agent::etcd::observe::Seen;
use crate::agent::membership::comparison::{ComparedMembers, Comparer};
use crate::agent::membership::leave;
use crate::agent::report::api::OwnPod;
use crate::agent::state::Agent;
use crate::backup::data_dir::database::auth_revision;
use crate::base::member::{Config, Eviction, EvictionRequest, MemberId, Task};

impl Agent {
    /// Takes a step of a requested removal, and reports the progress.
    pub(crate) async fn evict(
        &mut self,
        config: &Config,
        request: &EvictionRequest,
        step: EvictionStep,
        seen: Option<&CheckedLists<Seen>>,
    ) {
        let is_rejected = matches!(step, EvictionStep::Reject(_));
        let waiting = match step {
            EvictionStep::Done => None,
            EvictionStep::Wait(message) | EvictionStep::Reject(message) => Some(message),
            EvictionStep::Remove { name } => {
                let Some(seen) = seen else { return };
                self.move_leader_from(request.member, &name, config, seen).await;
                let answer = leave::remove(seen, request.member).await;
                // Even an acknowledged removal is pending until a member list shows it.
                let blocker = answer.err().unwrap_or_else(leave::awaits_list);
                Some(format!("{name} {}", blocker.message))
            }
        };

        if let Some(reporter) = &mut self.reporter {
            reporter.report().eviction = Some(Eviction { member: request.member, waiting });
            reporter.stamp().cluster.rejects_eviction = is_rejected;
        }
    }

    async fn move_leader_from(
        &self,
        id: MemberId,
        name: &str,
        config: &Config,
        seen: &CheckedLists<Seen>,
    ) {
        if seen.leader() == Some(id)
            && let Some(transferee) = leave::transferee(&seen.live, id, config)
            && let Err(error) = self.observer.move_leader(seen, id, transferee).await
        {
            tracing::warn!(fault = %error, leader = name, "is removed while it leads: writes wait for an election");
        }
    }

    /// Ends the report of a removal that is no longer requested. Returns whether a removal is
    /// pending.
    pub(super) fn update_eviction_report(&mut self, pod: &OwnPod) -> bool {
        let Some(reporter) = &mut self.reporter else { return false };
        if pod.eviction_request().is_none() {
            reporter.report().eviction = None;
            reporter.stamp().cluster.rejects_eviction = false;
        }
        reporter.report().eviction.as_ref().is_some_and(|eviction| eviction.waiting.is_some())
    }

    /// Compares all voters for as long as the controller's request stands. The result is reported
    /// only for that long.
    pub(super) async fn compare_on_request(&mut self, comparer: &mut Comparer, pod: &OwnPod) {
        let Some(reporter) = &mut self.reporter else { return };
        comparer.note_members(&reporter.report().members);
        let Some(request) = pod.task_request().filter(|request| request.task.reports_in_stamp())
        else {
            comparer.reset();
            reporter.stamp().keys.comparing = None;
            // Keep a result without a request id: it is from this member's own join.
            reporter.stamp().keys.comparison.take_if(|reported| reported.request_id.is_some());
            return;
        };

        reporter.stamp().keys.comparison = comparer.result(Some(&request.request_id));
        reporter.stamp().keys.comparing = comparer.percent();

        if comparer.is_due()
            && let Ok(seen) = self.observe_cluster().await
        {
            let subject =
                self.members_to_compare(&seen, seen.live.voters().map(|voter| voter.id).collect());
            comparer.begin(ComparedMembers {
                allows_pause: request.task == Task::HashMembers,
                ..subject
            });
        }
    }

    /// Describes a comparison of these members that reads all of them. It doesn't allow etcd's hash
    /// of a large database, which would pause each member.
    pub(crate) fn members_to_compare(
        &self,
        seen: &CheckedLists<Seen>,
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

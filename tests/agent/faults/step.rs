//! The steps of a join, and the moment at which each one begins.

use std::fs;
use std::time::{Duration, Instant};

use etcd_warden::internal::agent::{MembershipState, Record};
use etcd_warden::internal::member::{Report, Role, Volume, decode};
use rustix::process::Signal;
use serde_json::json;

use crate::gateway::post;
use crate::shop::{SOON, Shop};

/// The steps of a join, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// The agent reads its configuration and the source's state.
    Looks,
    /// The agent has recorded that it asks to be added, and may have done so.
    Asks,
    /// The member is in the member list, and its etcd was never started.
    Added,
    /// The member's etcd is started, and has no log yet.
    Starts,
    /// The member receives the log, as a learner.
    Learns,
    /// The cluster has promoted the member, and the agent may not know that yet.
    Promoted,
    /// The member votes, and the agent has reported that.
    Votes,
}

impl Step {
    pub const ALL: [Self; 7] = [
        Self::Looks,
        Self::Asks,
        Self::Added,
        Self::Starts,
        Self::Learns,
        Self::Promoted,
        Self::Votes,
    ];
}

impl Shop {
    /// Returns the step that the first joining member has reached, or `None` before its agent has
    /// sent a request.
    fn step(&self, ordinal: u32) -> Option<Step> {
        let text = fs::read_to_string(self.volume(ordinal).join("etcd-warden.json")).ok();
        let life =
            text.and_then(|text| decode::<Record>(&text).ok()).map(|record| record.membership);
        let report = self.report(ordinal);
        match life {
            None => (self.api.requests() > 0).then_some(Step::Looks),
            Some(MembershipState::Asked { .. }) => Some(Step::Asks),
            Some(MembershipState::Prepared { .. }) => Some(Step::Added),
            Some(MembershipState::Running { .. }) => match report {
                Some(report) if votes(&report) => Some(Step::Votes),
                _ if !self.volume(ordinal).join("new.etcd/member/wal").exists() => {
                    Some(Step::Starts)
                }
                _ if self.is_voter(ordinal) => Some(Step::Promoted),
                _ => Some(Step::Learns),
            },
            Some(
                MembershipState::Bootstrapping { .. }
                | MembershipState::Rejoining { .. }
                | MembershipState::Left { .. },
            ) => None,
        }
    }

    /// Whether the source lists a member as a voter.
    fn is_voter(&self, ordinal: u32) -> bool {
        let lists =
            |number| post(self.source_gateway(number), "/v3/cluster/member/list", &json!({}));
        let url = &self.config.peer_urls(ordinal)[0];
        let Some(list) = (1..=3).find_map(lists) else { return false };
        let members = list["members"].as_array().into_iter().flatten();
        members
            .filter(|member| member["peerURLs"][0] == **url)
            .any(|member| member["isLearner"] != true)
    }

    /// Waits until a member reaches a step, and stops its agent there. Returns `false` if the
    /// member has passed the step already.
    pub async fn stop_at(&self, ordinal: u32, step: Step) -> bool {
        let deadline = Instant::now() + SOON;
        loop {
            let reached = self.step(ordinal);
            if reached == Some(step) {
                self.signal_agent(ordinal, Signal::STOP);
                if self.step(ordinal) == Some(step) {
                    return true;
                }
                self.signal_agent(ordinal, Signal::CONT);
            }

            if reached > Some(step) {
                return false;
            }

            assert!(Instant::now() < deadline, "main-{ordinal} never got to {step:?}: {reached:?}");
            // Short, since some steps are over in milliseconds.
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
}

/// Whether a member reports that it votes, and waits for nothing.
pub fn votes(report: &Report) -> bool {
    let has_data = matches!(report.volume, Volume::Data { .. });
    has_data && report.waiting.is_none() && matches!(report.role, Some(Role::Voter | Role::Leader))
}

//! `replaceMember`: a member leaves the cluster, and joins again under a new id, with a copy of the others' data.
//!
//! | stage | what happens |
//! |---|---|
//! | `Compare` | after the alarm `CORRUPT`: the other voters must have the same keys, or the wrong member was named |
//! | `Remove` | it leaves, and sets its data aside. For a new volume, another member removes it |
//! | `ClearAlarm` | `CORRUPT` is cleared, since no member joins while it is raised |
//! | `Join` | its agent joins again. For a new volume, a person deletes the claim first: the controller deletes none |

use serde::Deserialize;

use super::kind::{
    Fault, Kind, NO_MEMBER, NOT_READY, Next, Stage, able, end_with, follow, ordinal, why_no_voter,
};
use crate::controller::etcd::Etcd;
use crate::controller::observe::{CORRUPT, NOSPACE, Observed, Pod};
use crate::controller::plan::proposal::{Cost, Disruption, Priority, Proposal};
use crate::controller::render::claim_name;
use crate::etcd::Operation;
use crate::member::{Action, EvictionRequest, MemberId, RemovalRequest};

pub(super) const NAME: &str = "replaceMember";
const COMPARE: &str = "Compare";
const REMOVE: &str = "Remove";
const CLEAR_ALARM: &str = "ClearAlarm";
const JOIN: &str = "Join";

/// Seconds in which the voters hash their databases.
const COMPARE_TIME: u64 = 900;

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ReplaceMember {
    member: String,
    #[serde(default)]
    new_volume: bool,
}

impl Kind for ReplaceMember {
    fn describe(&self) -> String {
        let member = &self.member;
        if self.new_volume {
            format!(
                "{member} is removed from the cluster, and joins again once you have deleted its claim and its pod"
            )
        } else {
            format!(
                "{member} leaves the cluster, sets its data aside, and joins again with a copy of the others' data"
            )
        }
    }

    fn admit(&self, etcd: &Etcd) -> Result<(), Fault> {
        ordinal(etcd, &self.member)?;
        if etcd.spec.replicas == 1 && etcd.status.other_voters.is_empty() {
            let message = format!(
                "{} is the only voter, and has the only copy of the data: scale out first, or restore a backup",
                self.member
            );
            return Err(Fault::new(NOT_READY, message));
        }
        Ok(())
    }

    fn committed(&self, operation: &Operation) -> Option<String> {
        operation
            .member_id
            .as_ref()
            .map(|_| format!("the removal of {} has begun, and it has to join again", self.member))
    }

    fn next<'a>(&self, observed: &Observed<'a>, operation: &Operation, _: &[Operation]) -> Next<'a> {
        let ordinal = match ordinal(observed.etcd, &self.member) {
            Ok(ordinal) if ordinal < observed.wanted => ordinal,
            _ if observed.wanted == 0 => return Next::Waits("no member runs".to_owned()),
            _ => {
                return Next::Failed(Fault::new(NO_MEMBER, format!("{} isn't wanted any more", self.member)));
            }
        };
        let former = operation.member_id.as_deref().and_then(|id| id.parse().ok());
        let is_removing = operation.stage.as_deref() == Some(REMOVE);
        match former {
            Some(former) if !is_removing || is_removed(observed, ordinal, former) => {
                self.clear_alarm(observed, operation).unwrap_or_else(|| self.join(observed, ordinal, former))
            }
            Some(former) => self.remove(observed, ordinal, former),
            None => match observed.member_id(ordinal) {
                Some(id) => {
                    self.check(observed, operation, id).unwrap_or_else(|| self.remove(observed, ordinal, id))
                }
                None => Next::Waits(why_no_voter(observed, &self.member)),
            },
        }
    }
}

impl ReplaceMember {
    /// Returns what has to happen before the member is removed.
    fn check<'a>(&self, observed: &Observed<'a>, operation: &Operation, id: MemberId) -> Option<Next<'a>> {
        let compared = self.compare(observed, operation, COMPARE, Action::Compare { without: id });
        let wait = "the database is full, and no member can join until the alarm is cleared: see the condition Writable";
        compared.or_else(|| observed.has_alarm(NOSPACE).then(|| Next::Waits(wait.to_owned())))
    }

    fn clear_alarm<'a>(&self, observed: &Observed<'a>, operation: &Operation) -> Option<Next<'a>> {
        self.compare(observed, operation, CLEAR_ALARM, Action::ClearCorruption)
    }

    /// Has another member compare the voters, if the alarm is raised. Returns `None` once they agree.
    fn compare<'a>(
        &self,
        observed: &Observed<'a>,
        operation: &Operation,
        stage: &'static str,
        action: Action,
    ) -> Option<Next<'a>> {
        if let Some(result) = operation.results_of(stage).next() {
            return result.failed.then(|| end_with(result));
        }
        let occasion = format!("{}, {stage}", operation.occasion());
        if let Some(next) = follow(observed, operation, stage, &occasion) {
            return Some(next);
        }
        if !observed.has_alarm(CORRUPT) {
            return None;
        }
        let Some(pod) = self.helper(observed) else { return Some(self.no_helper()) };
        // The member that has left waits for this.
        let priority = if stage == CLEAR_ALARM { Priority::Remedy } else { Priority::Operation };
        let cost = if stage == CLEAR_ALARM { Cost::Nothing } else { Cost::Turn };
        let message = format!("{} compares the keys of the other voters", pod.name);
        let stage = Stage::new(stage, Some(observed.etcd.member(pod.ordinal)), message).within(COMPARE_TIME);
        Some(Next::Propose(stage, Proposal::new(Disruption::Task(pod, occasion, action), cost, priority)))
    }

    pub(super) const fn with_new_volume(member: String) -> Self {
        Self { member, new_volume: true }
    }

    pub(super) fn remove<'a>(&self, observed: &Observed<'a>, ordinal: u32, id: MemberId) -> Next<'a> {
        let name = &self.member;
        let is_asked = |pod: &&Pod| [pod.removal_requested, pod.eviction_requested].contains(&Some(id));
        if let Some(asked) = observed.pods.iter().find(is_asked) {
            let eviction = asked.report().and_then(|report| report.eviction.as_ref()?.waiting.clone());
            let wait = eviction.or_else(|| asked.waits_for());
            return Next::Waits(wait.unwrap_or_else(|| format!("{name} is being removed from the cluster")));
        }
        let disruption = match (observed.pod(ordinal), self.helper(observed).zip(observed.config())) {
            (_, Some((pod, config))) if self.new_volume => {
                let peer_urls = config.peer_urls(ordinal);
                Disruption::Eviction(pod, EvictionRequest { member: id, name: name.clone(), peer_urls })
            }
            _ if self.new_volume => return self.no_helper(),
            (Some(pod), _) if pod.report().is_some() => {
                Disruption::Removal(pod, RemovalRequest { member: id })
            }
            _ => {
                let why = why_no_voter(observed, name);
                return Next::Waits(format!(
                    "{why}; if its volume or its node is lost, ask for a new volume instead"
                ));
            }
        };
        let stage =
            Stage::new(REMOVE, Some(name.clone()), format!("{name} is being removed from the cluster"));
        let proposal = Proposal::new(disruption, Cost::Voter, Priority::Operation);
        Next::Propose(
            Stage { removes: Some(id), ..stage },
            Proposal { excused: vec![name.clone()], ..proposal },
        )
    }

    fn join<'a>(&self, observed: &Observed<'a>, ordinal: u32, former: MemberId) -> Next<'a> {
        let (name, pod) = (&self.member, observed.pod(ordinal));
        let id = pod.and_then(Pod::report).and_then(|report| report.id);
        if let Some(id) = id.filter(|id| *id != former && pod.is_some_and(Pod::proves_quorum)) {
            return Next::Succeeded(format!("{name} votes again, as member {id}"));
        }
        let stage = |message| Stage::new(JOIN, Some(name.clone()), message);
        // A pod that can't start reports nothing. Its volume is of no use unless a new member was seen on it.
        let is_stuck = |pod: &Pod| pod.trouble.is_some() && observed.member_id(ordinal) == Some(former);
        match pod {
            Some(pod) if self.new_volume && (id == Some(former) || is_stuck(pod)) => {
                let (claim, namespace) = (claim_name(observed.etcd, &pod.name), &observed.etcd.namespace);
                let message = format!(
                    "{name} is out of the cluster. To give it a new volume: kubectl delete pvc/{claim} pod/{} -n {namespace}",
                    pod.name
                );
                Next::Enter(stage(message), None)
            }
            // Its pod was replaced before it could note that it has left, and takes the removal for a person's.
            Some(pod) if id == Some(former) && !pod.has_left() && pod.removal_requested != Some(former) => {
                let removal = Disruption::Removal(pod, RemovalRequest { member: former });
                let stage = stage(format!("{name} is asked to set its data aside"));
                Next::Propose(stage, Proposal::new(removal, Cost::Nothing, Priority::Repair))
            }
            Some(pod) if pod.role().is_none() => Next::Enter(stage(why_no_voter(observed, name)), None),
            _ => Next::Enter(stage(format!("{name} joins again")), None),
        }
    }

    /// Returns another member that can act for the cluster.
    fn helper<'a>(&self, observed: &Observed<'a>) -> Option<&'a Pod> {
        let is_free = |pod: &&Pod| pod.open_task().is_none();
        able(observed).filter(is_free).find(|pod| observed.etcd.member(pod.ordinal) != self.member)
    }

    fn no_helper<'a>(&self) -> Next<'a> {
        Next::Waits(format!("no other member of this Etcd than {} has a quorum and is free", self.member))
    }
}

/// Whether the cluster is known to have no member with this id any more. Only its own list counts: that of another member may
/// be older than its join.
pub(super) fn is_removed(observed: &Observed<'_>, ordinal: u32, id: MemberId) -> bool {
    let report = observed.pod(ordinal).and_then(Pod::report);
    observed.is_evicted(id)
        || report.is_some_and(|report| {
            let is_unlisted =
                !report.members.is_empty() && report.members.iter().all(|listed| listed.id != id);
            is_unlisted || report.left && report.id == Some(id)
        })
}

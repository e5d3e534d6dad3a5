//! The gate, which every disruption of a cluster passes. Planners propose, and the gate grants one proposal at a time, in all
//! Etcds of the cluster. Only it turns a proposal into a write.
//!
//! Evictions don't ask it. So before it takes a voter away, the budgets of all these Etcds must hold them back.

use jiff::{SignedDuration, Timestamp};

use super::objects;
use super::proposal::{Cost, Disruption, Priority, Proposal};
use super::resize::is_being_resized;
use super::step::{MergePatch, PodRequest, Step};
use crate::controller::observe::absence::{Absence, Cause, absences};
use crate::controller::observe::membership::listed;
use crate::controller::observe::succession::JOIN;
use crate::controller::observe::{Neighbour, Observed};
use crate::controller::render::Hold;
use crate::member::format::encode;
use crate::member::{Action, ActionRequest, TASK_REQUEST, TaskRequest, quorum};

/// How long evictions are held back for a member that is expected to return. After that, the budget counts it as failed.
const RETURNS_WITHIN: SignedDuration = SignedDuration::from_mins(5);

/// Knows who is absent in a cluster.
pub(super) struct Gate<'g> {
    observed: &'g Observed<'g>,
    neighbours: &'g [Neighbour],
    absences: Vec<Absence>,
    /// Whether this Etcd has an open request.
    has_request: bool,
    /// The members that can't join while an alarm is raised.
    await_alarm: Vec<String>,
}

/// What the gate has decided.
#[derive(Debug, Default)]
pub(super) struct Verdict {
    /// For each proposal: that it is granted, or what it waits for.
    pub(super) answers: Vec<Result<(), String>>,
    pub(super) steps: Vec<Step>,
    pub(super) requests: Vec<PodRequest>,
    pub(super) stop: Option<MergePatch>,
    /// Whether evictions are held back.
    pub(super) holds_evictions: bool,
}

impl<'g> Gate<'g> {
    pub(super) fn new(observed: &'g Observed<'g>, neighbours: &'g [Neighbour]) -> Self {
        let member = |ordinal| observed.etcd.member(ordinal);
        let mut absences = absences(observed);
        absences.extend(observed.pods.iter().filter(|pod| is_being_resized(observed, pod)).map(|pod| {
            Absence::new(
                member(pod.ordinal),
                Cause::Request,
                format!("{} gets its new CPU and memory", pod.name),
            )
        }));
        let has_request = absences.iter().any(|absence| absence.cause == Cause::Request);
        for related in observed.related_etcds {
            match neighbours.iter().find(|neighbour| neighbour.etcd == related.etcd) {
                Some(neighbour) => absences.extend_from_slice(&neighbour.absences),
                None => absences.extend(
                    related.unhealthy.clone().map(|why| Absence::new(String::new(), Cause::Pod, why)),
                ),
            }
        }
        let own = observed.pods.iter().filter(|pod| pod.awaits_alarm()).map(|pod| member(pod.ordinal));
        let others = neighbours.iter().flat_map(|neighbour| neighbour.await_alarm.clone());
        Self { observed, neighbours, absences, has_request, await_alarm: own.chain(others).collect() }
    }

    /// Grants the most urgent proposal that the cluster can bear; of equal ones, the first. `is_busy` says that other writes
    /// come first.
    pub(super) fn decide(&self, proposals: &[&Proposal<'_>], is_busy: bool) -> Verdict {
        let mut answers: Vec<Result<(), String>> =
            proposals.iter().map(|proposal| self.check(proposal)).collect();
        let bearable = proposals.iter().enumerate().filter(|(at, _)| answers.get(*at) == Some(&Ok(())));
        let first =
            bearable.min_by_key(|(_, proposal)| proposal.priority).map(|(at, proposal)| (at, *proposal));

        let present = objects::hold(self.observed);
        let takes_voter = first.is_some_and(|(_, proposal)| proposal.cost == Cost::Voter);
        // Other writes are soon done. One that keeps failing must not keep nodes from being drained.
        let is_soon = is_busy && self.observed.failures.is_empty();
        let hold = present
            .map(|present| if is_soon { present } else { self.hold(present, takes_voter && !is_busy) });
        let mut verdict =
            Verdict { holds_evictions: hold.is_some_and(|hold| hold != Hold::None), ..Verdict::default() };
        if let Some(hold) = hold.filter(|hold| Some(*hold) != present) {
            verdict.steps = objects::change_hold(self.observed, hold);
        }

        if let Some((first, proposal)) = first {
            let wait = match self.open_neighbour().filter(|_| takes_voter) {
                _ if is_busy => Some(self.why_busy()),
                _ if hold != present => Some("the PodDisruptionBudget is changed first".to_owned()),
                Some(etcd) => {
                    Some(format!("the Etcd {etcd}, of the same cluster, doesn't hold evictions back yet"))
                }
                None => None,
            };
            if wait.is_none() {
                verdict.grant(&proposal.disruption);
            }
            for (at, answer) in answers.iter_mut().enumerate().filter(|(_, answer)| answer.is_ok()) {
                let other = (at != first).then(|| format!("{} comes first", proposal.disruption));
                *answer = other.or_else(|| wait.clone()).map_or(Ok(()), Err);
            }
        }
        Verdict { answers, ..verdict }
    }

    fn why_busy(&self) -> String {
        let failure = self.observed.failures.iter().find(|problem| problem.code.hinders_others());
        let cause = failure.map(|problem| format!(", and fails: {}", problem.message)).unwrap_or_default();
        format!("the last change is carried out first{cause}")
    }

    /// Grants the only proposal of an Etcd that is being deleted, whose budget may be gone already.
    pub(super) fn pass(&self, proposal: &Proposal<'_>) -> Result<Vec<Step>, String> {
        self.check(proposal)?;
        let mut verdict = Verdict::default();
        verdict.grant(&proposal.disruption);
        Ok(verdict.steps)
    }

    /// Checks that the cluster can bear a proposal now. The error names an absent member.
    fn check(&self, proposal: &Proposal<'_>) -> Result<(), String> {
        let exclusive = self.observed.succession.filter(|succession| !succession.is_at(&[JOIN]));
        if let Some(succession) = exclusive.filter(|_| proposal.priority != Priority::Succession) {
            return Err(format!("{} comes first", succession.operation.title()));
        }
        // A remedy never waits for a member that waits for it.
        let awaits_it =
            |member: &String| proposal.priority == Priority::Remedy && self.await_alarm.contains(member);
        let is_excused = |member: &String| proposal.excused.contains(member) || awaits_it(member);
        let blocks = |absence: &&Absence| match (proposal.cost, &absence.cause) {
            (Cost::Nothing, _) | (Cost::Turn, Cause::Pod | Cause::SeenBy(_)) => false,
            (_, Cause::Request) => !awaits_it(&absence.member),
            (Cost::Voter, Cause::Pod) => !is_excused(&absence.member),
            (Cost::Voter, Cause::SeenBy(other)) => !is_excused(&absence.member) && !is_excused(other),
        };
        self.absences.iter().find(blocks).map_or(Ok(()), |absence| Err(absence.why.clone()))?;
        if let Disruption::Stop(member, _) = &proposal.disruption {
            self.check_quorum_without(member)?;
        }
        Ok(())
    }

    /// A member that is stopped for good stays a voter until the others have agreed on its removal.
    fn check_quorum_without(&self, member: &str) -> Result<(), String> {
        let voters = || listed(self.observed).unwrap_or_default().iter().filter(|listed| !listed.learner);
        let (all, remaining) =
            (voters().count(), voters().filter(|voter| !voter.unhealthy && voter.name != member).count());
        if remaining >= quorum(all) {
            return Ok(());
        }
        Err(format!(
            "{remaining} of {all} voters would be no quorum: raise spec.replicas until {member} has left"
        ))
    }

    /// Returns the hold that the budget should have.
    fn hold(&self, present: Hold, takes_voter: bool) -> Hold {
        let own = self.observed.etcd.spec.replicas;
        let is_alone = own == 1 && self.observed.render_inputs.others.all == 0;
        if own == 0 || is_alone {
            Hold::None
        } else if takes_voter || self.has_request || present == Hold::Own && self.expects_return() {
            Hold::Own
        } else if self.neighbours.iter().any(|neighbour| neighbour.hold == Some(Hold::Own)) {
            Hold::ForNeighbour
        } else {
            Hold::None
        }
    }

    /// Whether a wanted member has been down for a short time only.
    fn expects_return(&self) -> bool {
        let observed = self.observed;
        let is_down = |ordinal: &u32| {
            observed.pod(*ordinal).is_none_or(|pod| pod.is_terminating || !pod.is_ready || !pod.is_voter())
        };
        (0..observed.wanted).filter(is_down).any(|ordinal| {
            let name = observed.etcd.member(ordinal);
            observed.etcd.status.members.iter().filter(|member| member.name == name).any(|member| {
                let since = member.last_transition_time.parse::<Timestamp>();
                member.status == "Ready"
                    || since.is_ok_and(|since| observed.now.duration_since(since) < RETURNS_WITHIN)
            })
        })
    }

    /// Names another Etcd of the cluster whose budget still allows evictions.
    fn open_neighbour(&self) -> Option<&str> {
        let open = self.neighbours.iter().find(|neighbour| neighbour.hold == Some(Hold::None));
        // Only a hold of this Etcd's own budget asks the others for theirs.
        open.filter(|_| objects::hold(self.observed) == Some(Hold::Own))
            .map(|neighbour| neighbour.etcd.as_str())
    }
}

impl Verdict {
    fn grant(&mut self, disruption: &Disruption<'_>) {
        self.steps.push(match disruption.clone() {
            Disruption::Restart(pod, because) => Step::ReplacePod { pod: pod.into(), because },
            Disruption::Resize(pod, containers) => Step::ResizePod { pod: pod.into(), containers },
            Disruption::Mark(pod, revision) => Step::MarkRevision(pod.into(), revision),
            Disruption::Removal(pod, request) => Step::RequestRemoval(pod.into(), request),
            Disruption::Eviction(pod, request) => Step::RequestEviction(pod.into(), request),
            Disruption::Stop(_, patch) => return self.stop = Some(patch),
            Disruption::Task(pod, occasion, Action::Task(task)) => {
                Step::RequestTask(pod.into(), TaskRequest { occasion, task })
            }
            Disruption::Task(pod, occasion, task) => {
                let value = Some(encode(&ActionRequest { occasion, task }));
                return self.requests.push(PodRequest { pod: pod.into(), annotation: TASK_REQUEST, value });
            }
        });
    }
}

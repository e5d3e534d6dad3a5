//! A plan before the gate. Only a draft takes proposals, and only the gate turns a draft into a
//! plan, so no proposal can come too late.

use super::gate::{Gate, backoff};
use super::{Mechanism, Plan, Progress, Proposal, Write};
use crate::controller::kind::Kind;
use crate::controller::observe::Observed;
use crate::controller::way_out::Stall;
use crate::etcd::Operation;

/// A plan with the proposals that the gate has yet to answer.
#[derive(Debug)]
pub(crate) struct Draft {
    pub(crate) plan: Plan,
    proposals: Vec<(Proposer, Proposal)>,
}

/// Who gets the gate's answer.
#[derive(Debug)]
enum Proposer {
    Mechanism(Mechanism),
    /// An operation, with the record that the operation gets after a grant.
    Operation(Box<Operation>),
}

impl Draft {
    pub(crate) fn new(observed: &Observed) -> Self {
        Self { plan: Plan::new(&observed.inputs), proposals: Vec::new() }
    }

    /// Proposes a disruption, and returns the mechanism's progress for the case that the gate
    /// grants it. If the gate refuses, [`Self::pass_gate`] replaces that progress with the reason.
    pub(crate) fn propose(
        &mut self,
        mechanism: Mechanism,
        proposal: Proposal,
        message: String,
    ) -> Progress {
        self.proposals.push((Proposer::Mechanism(mechanism), proposal));
        Progress::Working(message)
    }

    /// Asks the gate for an operation's disruption. With a grant, `entered` becomes the operation's
    /// record.
    pub(crate) fn propose_stage(&mut self, entered: Operation, proposal: Proposal) {
        self.proposals.push((Proposer::Operation(entered.into()), proposal));
    }

    /// Lets the gate choose among all proposals, and records the answers.
    pub(crate) fn pass_gate(self, observed: &Observed) -> Plan {
        let inputs = &observed.inputs;
        let Self { mut plan, proposals } = self;
        // A deletion acts alone, and doesn't change the PodDisruptionBudget.
        if inputs.etcd.is_terminating {
            debug_assert!(proposals.is_empty(), "{proposals:?} during a deletion");
            return plan;
        }

        let (proposers, proposals): (Vec<_>, Vec<_>) = proposals.into_iter().unzip();
        let decision = Gate::new(observed, &plan.unmet).decide(&proposals, &observed.rendered);
        plan.may_delete_pod = decision.may_delete_pod;
        plan.holds_evictions = decision.holds_evictions;

        // The gate's write of the budget replaces any other: it has the whole rendered budget, plus
        // the hold on evictions.
        if let Some(budget) = decision.budget {
            plan.writes.retain(|write| {
                !matches!(write, Write::Apply { kind: Kind::PodDisruptionBudget, .. })
            });
            plan.writes.push(budget);
        }

        for ((proposer, proposal), answer) in
            proposers.into_iter().zip(proposals).zip(decision.answers)
        {
            let answer = answer.map_err(|why| why.with_preface(&proposal.preface));
            // A write that keeps failing stays a stall, even while the gate grants another attempt.
            let lasting_failure =
                backoff(inputs, &proposal).and_then(|backoff| backoff.explain(inputs.now));
            if let Some(why) = lasting_failure {
                note_stall(&mut plan, &proposer, Stall::from_rejection(why));
            }
            let write_error = proposal.write.explain_failure(inputs);
            if answer.is_ok() {
                plan.writes.push(proposal.write);
            }

            match proposer {
                Proposer::Mechanism(mechanism) => {
                    // With a grant, the mechanism still shows why its last attempt has failed.
                    let last_attempt = write_error.map_or(Ok(()), |why| Err(Progress::Waits(why)));
                    note_answer(&mut plan, mechanism, answer.and(last_attempt));
                }
                Proposer::Operation(mut entered) => {
                    if let Some(why) = write_error {
                        entered.set_message(&format!("waits: {why}"));
                    }
                    note_stage(&mut plan, *entered, answer);
                }
            }
        }

        plan
    }
}

fn note_stall(plan: &mut Plan, proposer: &Proposer, why: Stall) {
    match proposer {
        Proposer::Mechanism(mechanism) => plan.note(*mechanism, Progress::Stalled(why)),
        Proposer::Operation(entered) => {
            plan.stalled_operations.insert(entered.id.clone(), why);
        }
    }
}

/// Records what a mechanism waits for. Only another stall replaces a stall.
fn note_answer(plan: &mut Plan, mechanism: Mechanism, answer: Result<(), Progress>) {
    let Err(why) = answer else { return };
    if why.is_stalled() || !plan.progress(mechanism).is_stalled() {
        plan.note(mechanism, why);
    }
}

/// Lets an operation enter its next stage, or records what the operation waits for.
fn note_stage(plan: &mut Plan, entered: Operation, answer: Result<(), Progress>) {
    let Some(record) = plan.status.operations.iter_mut().find(|record| record.id == entered.id)
    else {
        return;
    };
    match answer {
        Ok(()) => *record = entered,
        Err(why) => {
            record.set_message(&format!("waits: {}", why.message().unwrap_or_default()));
            if let Progress::Stalled(stall) = why {
                plan.stalled_operations.insert(entered.id, stall.with_preface("waits: "));
            }
        }
    }
}

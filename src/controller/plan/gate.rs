//! The gate, which every disruption of a cluster passes. Mechanisms propose, and the gate grants
//! one proposal at a time, in all Etcds of the cluster. Only the gate turns a proposal into a
//! write.
//!
//! Evictions bypass the gate. So before the gate takes a voter away, the `PodDisruptionBudgets` of
//! all these Etcds must hold evictions back.
//!
//! The gate first writes this *hold* into the budget. A later reconciliation reads the budgets
//! again, before the pods, so an eviction that was admitted earlier shows in a budget or in a pod.
//!
//! A proposal must pass five checks:
//!
//! - No other member is absent, in any Etcd of the cluster. A member also counts as absent while
//!   its agent has an open request from the controller, such as a task or a removal.
//! - If a member is stopped for good, the other voters are a quorum of the present list. The same
//!   holds for all members of an Etcd in a shared cluster, when the Etcd hibernates or is deleted.
//!   A voter counts only while a report shows the voter.
//! - The objects that this write needs are applied. A rejected write of another object delays
//!   nothing.
//! - If a pod is deleted, its replacement has passed a dry run.
//! - The data outlasts the write, on volumes that Kubernetes will keep.
//!
//! A budget holds evictions back by raising `minAvailable` to the number of members. The hold ends
//! once the member is back and clients have had time to reconnect, or after five minutes. A member
//! that finds its request later leaves or defragments only if the others are a quorum. A proposal
//! that waits for a healthy cluster holds nothing back. If the API server keeps rejecting the
//! write, evictions are allowed for 30 s before each retry.
//!
//! After a member has returned, a planned change also waits for the clients, since DNS may still
//! return the pod's former address.

use std::collections::BTreeMap;

use jiff::SignedDuration;

use super::progress::Progress;
use super::proposal::{Cost, Priority, Proposal};
use super::write::{Need, Write};
use crate::base::member::quorum;
use crate::controller::kind::Kind;
use crate::controller::observe::absence::{Absence, Indication};
use crate::controller::observe::attendance::{absences, absences_elsewhere, count_other_voters};
use crate::controller::observe::membership::{VoterCount, count_voters};
use crate::controller::observe::write_backoff::WriteBackoff;
use crate::controller::observe::{CORRUPT, Inputs, Observed, Pod};
use crate::controller::render::{Hold, Rendered};
use crate::controller::safeguard::Safeguard;
use crate::controller::sync_error::{SyncError, SyncErrorCode};
use crate::controller::way_out::{Cause, Edit, Stall, WayOut};
use crate::etcd::MemberReadiness;

/// How long evictions are held back for a member that is expected to return. Afterwards, the budget
/// counts the member as failed.
const RETURNS_WITHIN: SignedDuration = SignedDuration::from_mins(5);

/// The needs that aren't met yet, each with the error if the write that provides the need fails.
type Unmet = BTreeMap<Need, Option<Stall>>;

/// Says what a write with these needs waits for. An error comes before an update that is under way.
pub(super) fn unmet(all: &Unmet, needs: &[Need]) -> Option<Progress> {
    let unmet_needs = needs.iter().filter_map(|need| all.get(need));
    let error_if_any = unmet_needs.max_by_key(|error| error.is_some())?;
    Some(match error_if_any {
        Some(error) => error.clone().with_preface("the last change can't be carried out: ").into(),
        None => Progress::Waits("the objects of the Etcd are being updated".to_owned()),
    })
}

/// Returns the hold of the Etcd's budget, or `None` if the Etcd has no budget of its own.
fn present_hold(inputs: &Inputs) -> Option<Hold> {
    let budget = inputs.own_object(Kind::PodDisruptionBudget, &inputs.etcd.name)?;
    budget.as_budget().map(Hold::from_budget)
}

/// Returns the failures of a proposal's write, if evictions are held back for the write.
pub(super) fn backoff<'i>(inputs: &'i Inputs, proposal: &Proposal) -> Option<&'i WriteBackoff> {
    if !proposal.cost.takes_votes() {
        return None;
    }
    inputs.backoff.as_ref().filter(|backoff| backoff.is_about(proposal.write.code()))
}

/// Checks that the voters of other owners are a quorum without this Etcd's voters.
pub(crate) fn check_other_votes(observed: &Observed) -> Result<(), Progress> {
    let Some(VoterCount { available: remaining, all }) = count_other_voters(observed) else {
        return Ok(());
    };
    if remaining >= quorum(all) || !Safeguard::CountOtherVoters.is_on() {
        return Ok(());
    }

    let etcd = &observed.inputs.etcd;
    let keep_quorum = if etcd.is_terminating {
        WayOut::repair(Cause::Manual("operate.md#stop-an-etcd-that-shares-its-cluster"))
            .saying("Let the members in status.otherVoters leave first")
    } else {
        WayOut::edit(etcd, Edit::Scale(observed.target.pods))
    };
    let stop = WayOut::edit(etcd, Edit::AllowQuorumLoss).saying("Or let the cluster stop");

    let cause = format!("the other {remaining} of {all} voters would be no quorum");
    Err(Stall::new(cause, keep_quorum).or(stop).into())
}

/// The facts by which the gate decides, above all the absent members of the whole cluster.
pub(super) struct Gate<'g> {
    observed: &'g Observed,
    unmet: &'g Unmet,
    absences: Vec<Absence>,
    /// Whether an agent of this Etcd has an open request.
    has_request: bool,
    /// The members that can't join while an alarm is raised.
    await_alarm: Vec<String>,
}

/// What the gate has decided.
pub(super) struct GateDecision {
    /// For each proposal: the grant, or what the proposal waits for.
    pub(super) answers: Vec<Result<(), Progress>>,
    /// The write that changes whether evictions are held back.
    pub(super) budget: Option<Write>,
    pub(super) holds_evictions: bool,
    pub(super) may_delete_pod: bool,
}

impl<'g> Gate<'g> {
    pub(super) fn new(observed: &'g Observed, unmet: &'g Unmet) -> Self {
        let mut absences = absences(observed);
        let has_request = absences.iter().any(|absence| absence.cause == Indication::Request);
        absences.extend(absences_elsewhere(observed));
        let waiting = observed.inputs.pods.iter().filter(|pod| pod.awaits_alarm());
        let own = waiting.map(|pod| observed.inputs.etcd.member(pod.ordinal));
        let others =
            observed.inputs.related_etcds.iter().flat_map(|related| related.await_alarm.clone());
        Self { observed, unmet, absences, has_request, await_alarm: own.chain(others).collect() }
    }

    /// Grants the most urgent proposal that the cluster can bear, and the first of equally urgent
    /// proposals. A proposal whose write keeps failing comes last.
    pub(super) fn decide(
        &self,
        proposals: &[Proposal],
        rendered: &Result<Vec<Rendered>, SyncError>,
    ) -> GateDecision {
        let mut answers: Vec<_> = proposals.iter().map(|proposal| self.check(proposal)).collect();
        let bearable =
            proposals.iter().enumerate().filter(|(index, _)| answers.get(*index) == Some(&Ok(())));
        let may_delete_pod = bearable.clone().any(|(_, proposal)| proposal.replaces.is_some());
        let chosen =
            bearable.min_by_key(|(_, proposal)| (self.has_failed(proposal), proposal.priority));

        let present = present_hold(&self.observed.inputs);
        let hold =
            present.map(|present| self.next_hold(present, chosen.map(|(_, proposal)| proposal)));
        let changes_hold = hold != present;
        let budget = match (hold, rendered) {
            (Some(hold), Ok(rendered)) if changes_hold => self.budget_write(hold, rendered),
            _ => None,
        };

        // The chosen proposal may still have to wait. All other bearable proposals wait for it.
        if let Some((chosen_index, proposal)) = chosen {
            let wait = self
                .unmet(proposal)
                .or_else(|| self.await_budgets(proposal, changes_hold, rendered.as_ref().err()))
                .or_else(|| self.await_clients(proposal));
            let title = proposal.write.at_gate().unwrap_or_default().title;

            for (index, answer) in
                answers.iter_mut().enumerate().filter(|(_, answer)| answer.is_ok())
            {
                if index != chosen_index {
                    *answer = Err(Progress::Waits(format!("{title} comes first")));
                } else if let Some(wait) = &wait {
                    *answer = Err(wait.clone());
                }
            }
        }

        let holds_evictions = hold.is_some_and(|hold| hold != Hold::None);
        GateDecision { answers, budget, holds_evictions, may_delete_pod }
    }

    /// Whether the last attempt has failed: the proposal's own write, or the write of the budget
    /// that the proposal needs.
    fn has_failed(&self, proposal: &Proposal) -> bool {
        let has_failed = |code| self.observed.inputs.write_error(code).is_some();
        let lacks_budget = proposal.cost.takes_votes()
            && has_failed(SyncErrorCode::Sync(Kind::PodDisruptionBudget));
        proposal.write.code().is_some_and(has_failed) || lacks_budget
    }

    /// Returns the write that gives the Etcd's budget this hold.
    fn budget_write(&self, hold: Hold, rendered: &[Rendered]) -> Option<Write> {
        let mut budget =
            rendered.iter().find(|object| object.kind == Kind::PodDisruptionBudget)?.clone();
        hold.apply(&mut budget, self.observed.target.pods);
        Write::apply(&self.observed.inputs, &budget)
    }

    fn unmet(&self, proposal: &Proposal) -> Option<Progress> {
        let mut needs = proposal.write.at_gate()?.needs.to_vec();
        if !Safeguard::NeededWritesOnly.is_on() {
            return unmet(self.unmet, &Need::ALL);
        }

        // An urgent proposal doesn't wait for the Services: its member doesn't serve, or is about
        // to stop, and so loses no clients.
        if proposal.priority.is_urgent() {
            needs.retain(|need| *need != Need::Addresses);
        }
        unmet(self.unmet, &needs)
    }

    /// Names a member that clients must find again before a planned change takes the next member
    /// away.
    fn await_clients(&self, proposal: &Proposal) -> Option<Progress> {
        let observed = self.observed;
        // If a proposal has come this far although a member is absent, it removes or replaces that
        // member.
        let is_repair = proposal.priority.is_urgent()
            || !self.absences.is_empty()
            || observed.inputs.has_alarm(CORRUPT);
        if proposal.cost != Cost::Voter || is_repair {
            return None;
        }

        let pod = observed
            .inputs
            .pods
            .iter()
            .find(|pod| observed.inputs.time_to_reconnect(pod).is_some())?;
        let seconds = observed.inputs.installation.platform.reconnect_time.as_secs();
        Some(Progress::Waits(format!("clients get {seconds} s to connect to {}", pod.name)))
    }

    /// Names a budget that has yet to hold evictions back for a proposal.
    fn await_budgets(
        &self,
        proposal: &Proposal,
        changes_hold: bool,
        render_error: Option<&SyncError>,
    ) -> Option<Progress> {
        if !proposal.cost.takes_votes() {
            return None;
        }
        if !changes_hold {
            let etcd = self.neighbour_without_hold()?;
            let why =
                format!("the Etcd {etcd}, of the same cluster, doesn't hold evictions back yet");
            return Some(Progress::Waits(why));
        }

        let write_error =
            self.observed.inputs.write_error(SyncErrorCode::Sync(Kind::PodDisruptionBudget));
        let error = write_error
            .map(Stall::from_rejection)
            .or_else(|| Some(Stall::from_sync_error(self.observed, render_error?)));
        match error {
            None => Some(Progress::Waits("node drains are being paused".to_owned())),
            // If the hold can't be written, a succession still restarts the member that is to
            // prepare the new cluster.
            Some(_) if proposal.priority == Priority::Succession => None,
            Some(error) => Some(error.with_preface("evictions can't be held back: ").into()),
        }
    }

    /// Checks that the cluster can bear a proposal now, and that no write which the proposal needs
    /// keeps failing.
    pub(super) fn check(&self, proposal: &Proposal) -> Result<(), Progress> {
        if let Some(loss) = proposal.write.loss() {
            self.observed
                .check_copies(loss)
                .map_err(|risk| Stall::from_risk(self.observed, &risk))?;
        }

        let now = self.observed.inputs.now;
        if let Some(backoff) = backoff(&self.observed.inputs, proposal)
            && backoff.is_pausing(now)
            && let Some(why) = backoff.explain(now)
        {
            return Err(Stall::from_rejection(why).into());
        }

        if proposal.cost == Cost::AllVoters {
            check_other_votes(self.observed)?;
        }

        self.check_absences(proposal)?;
        self.check_voters(proposal)?;

        if let Some(unmet) = self.unmet(proposal)
            && unmet.is_stalled()
        {
            return Err(unmet);
        }

        // The pod's replacement is checked only once the StatefulSet has its next template.
        if let Some(pod) = &proposal.replaces
            && !self.unmet.contains_key(&Need::Template)
        {
            self.observed
                .inputs
                .check_deletion(pod)
                .map_err(|error| Stall::from_no_successor(self.observed, &error))?;
        }
        Ok(())
    }

    /// Checks that a proposal needn't wait for a succession, or for an absent member.
    fn check_absences(&self, proposal: &Proposal) -> Result<(), Progress> {
        // The wait is a stall if a voter of another owner is down: the controller can't repair it.
        let wait = |why: String| match Stall::find_down_voters(self.observed, &why) {
            Some(stall) => Progress::Stalled(stall),
            None => Progress::Waits(why),
        };

        if let Some(succession) = self.observed.inputs.succession()
            && succession.is_exclusive()
            && proposal.priority != Priority::Succession
        {
            return Err(wait(format!("{} comes first", succession.operation.title())));
        }
        match self.absences.iter().find(|absence| self.must_wait_for(proposal, absence)) {
            Some(absence) => Err(wait(absence.why.clone())),
            None => Ok(()),
        }
    }

    fn must_wait_for(&self, proposal: &Proposal, absence: &Absence) -> bool {
        // A `Remedy` clears the alarm of a full database. It must not wait for a member that can't
        // join until the alarm is cleared.
        let awaits_remedy = |member: &String| {
            proposal.priority == Priority::Remedy && self.await_alarm.contains(member)
        };
        let is_excused = |member: &String| {
            proposal.excused.contains(member)
                || awaits_remedy(member)
                || self.can_do_without(proposal, member)
        };

        match (proposal.cost, &absence.cause) {
            (Cost::Nothing, _)
            | (Cost::Turn | Cost::AllVoters, Indication::Pod | Indication::SeenBy(_)) => false,
            (_, Indication::Request) => !awaits_remedy(&absence.member),
            (Cost::Voter, Indication::Pod) => !is_excused(&absence.member),
            (Cost::Voter, Indication::SeenBy(other)) => {
                !is_excused(&absence.member) && !is_excused(other)
            }
        }
    }

    /// Whether a proposal needn't wait for `member`: a source member that is down, and that the
    /// spec no longer lists. It may stay in the cluster for long, until its removal is approved.
    /// Repairs and the cancellation of a migration go ahead, if the other voters are a quorum.
    fn can_do_without(&self, proposal: &Proposal, member: &str) -> bool {
        let observed = self.observed;
        let removes =
            matches!(proposal.write, Write::RequestRemoval(..) | Write::RequestEviction(..));
        // The first excused member counts as the one that the proposal takes away.
        let leaving = proposal.excused.first().map(String::as_str);

        // A removal counts as a repair only if its member is broken: while a voter is down, etcd
        // may refuse to add the member again.
        let is_broken = leaving
            .is_some_and(|name| !observed.inputs.pod_of(name).is_some_and(Pod::proves_quorum));
        let is_repair = proposal.priority.is_urgent() || (removes && is_broken);
        let is_cancellation = removes && observed.inputs.etcd.is_terminating;

        let is_exempt = (is_repair && observed.held_and_down_sources().contains(&member))
            || (is_cancellation && observed.is_retired_and_down(member));
        if !is_exempt {
            return false;
        }
        let Some(VoterCount { available, all }) = count_voters(observed, leaving) else {
            return false;
        };

        // `available` already lacks `leaving`. If no member is named, assume that any one goes.
        let available_after = available.saturating_sub(usize::from(leaving.is_none()));
        let voters_after = all - usize::from(removes);
        available_after >= quorum(voters_after)
    }

    /// Checks the quorum before a source member stops. A stopped member stays a voter until the
    /// other voters have agreed on the removal.
    fn check_voters(&self, proposal: &Proposal) -> Result<(), Progress> {
        let Write::StopSource(member, _) = &proposal.write else { return Ok(()) };
        let VoterCount { available: remaining, all } =
            count_voters(self.observed, Some(member)).unwrap_or_default();
        if remaining >= quorum(all) || !Safeguard::CountVoters.is_on() {
            return Ok(());
        }

        // With `n` new voters, a quorum needs `2 * (remaining + n) > all + n`.
        let lacking = u32::try_from((all + 1).saturating_sub(2 * remaining)).unwrap_or_default();
        // Round up to an odd size: an even size tolerates no more failures than the one below.
        let replicas = (self.observed.target.members + lacking) | 1;
        let raise = WayOut::edit(&self.observed.inputs.etcd, Edit::Scale(replicas))
            .saying(format!("Raise spec.replicas until {member} has left"));
        Err(Stall::new(format!("{remaining} of {all} voters would be no quorum"), raise).into())
    }

    /// Returns the hold that the budget should have, given the proposal that is next.
    fn next_hold(&self, present: Hold, next: Option<&Proposal>) -> Hold {
        let observed = self.observed;
        // Evicting a pod on a deleted PVC would destroy data that the cluster can't spare.
        if !observed.irreplaceable_pods().is_empty() {
            return Hold::Own;
        }

        // With a broken link, the members that remain after an eviction may not reach each other.
        // A confirmed link begins a hold. An unconfirmed link only keeps it, since a restart of one
        // end makes a broken link unconfirmed again.
        if observed
            .inputs
            .broken_links()
            .iter()
            .any(|link| link.is_confirmed || present == Hold::Own)
        {
            return Hold::Own;
        }

        // While the proposal waits for other writes, the hold neither begins nor ends.
        if next.is_some_and(|proposal| self.unmet(proposal).is_some()) {
            return present;
        }

        let is_alone = observed.target.pods == 1 && observed.target.others.voters == 0;
        if observed.target.pods == 0 || is_alone {
            return Hold::None;
        }

        let takes_voter = next.is_some_and(|proposal| proposal.cost.takes_votes());
        if takes_voter
            || self.is_disruption_under_way(present)
            || observed.inputs.has_unfound_pod(RETURNS_WITHIN)
        {
            return Hold::Own;
        }
        if observed.inputs.related_etcds.iter().any(|related| related.hold == Some(Hold::Own)) {
            return Hold::ForNeighbour;
        }
        Hold::None
    }

    /// Whether an earlier grant still needs evictions to be held back.
    fn is_disruption_under_way(&self, present: Hold) -> bool {
        // The hold ends if a request stays open for too long. That is safe: an agent that finds its
        // request later checks for itself that the other voters are a quorum.
        let requested_since = self.observed.inputs.waits.requested_since;
        let is_overdue = requested_since
            .is_some_and(|since| self.observed.inputs.now.duration_since(since) >= RETURNS_WITHIN);
        if is_overdue {
            return false;
        }
        if self.has_request {
            return true;
        }

        // Until a finished request is revoked, a container that restarts would repeat the task. The
        // hold lasts while that write is pending, unless it has an error.
        let is_revoking = self.unmet.get(&Need::Requests).is_some_and(Option::is_none);
        present == Hold::Own && (is_revoking || self.expects_return())
    }

    /// Whether a wanted member has been down for a short time only.
    fn expects_return(&self) -> bool {
        let observed = self.observed;
        let mut down = (0..observed.target.members)
            .filter(|ordinal| observed.inputs.pod(*ordinal).is_none_or(is_unready_voter));
        down.any(|ordinal| self.has_just_gone_down(&observed.inputs.etcd.member(ordinal)))
    }

    /// Whether a member that is down now has gone down only recently: the status still shows it as
    /// ready, or its entry has changed within [`RETURNS_WITHIN`].
    fn has_just_gone_down(&self, name: &str) -> bool {
        let observed = self.observed;
        let mut entries =
            observed.inputs.etcd.status.members.iter().filter(|member| member.name == name);
        entries.any(|member| {
            member.status == MemberReadiness::Ready
                || !observed.inputs.is_older(&member.last_transition_time, RETURNS_WITHIN)
        })
    }

    /// Names another Etcd of the cluster whose budget still allows evictions.
    fn neighbour_without_hold(&self) -> Option<&str> {
        let neighbour = self
            .observed
            .inputs
            .related_etcds
            .iter()
            .find(|related| related.hold == Some(Hold::None))?;

        // Only a hold of this Etcd's own budget asks the other Etcds to hold evictions back.
        if present_hold(&self.observed.inputs) != Some(Hold::Own) {
            return None;
        }
        Some(&neighbour.etcd)
    }
}

fn is_unready_voter(pod: &Pod) -> bool {
    let may_vote = pod.is_voter() || pod.serves_without_report();
    pod.is_terminating || !pod.is_ready || !may_vote
}

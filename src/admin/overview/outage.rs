//! Formats the summary of a cluster that is down or rejects writes for one screen: what is down,
//! why, and the next command.
//!
//! A controller stores the next command, the *way out*, as a recommendation. Up to 0.7.0 it wrote
//! the command only into messages, so those are parsed if the status has no way out.

use textwrap::{Options, WordSeparator, WordSplitter};

use super::line::{Line, Mark, clean, line};
use super::members::{Affiliation, Member};
use super::row::abridge;
use super::stored_messages::{Message, NextStep, quotes_member, without_hint, without_pod_name};
use super::summary::{Event, Summary};
use super::text::{Ages, DISASTERS, errors, join_parts, operation, time_with_age, titled, votes};
use crate::base::member::WaitReason;
use crate::controller::render::selector;
use crate::controller::status::explanations;
use crate::controller::status::stall::WAY_OUT;
use crate::etcd::{ConditionStatus, ConditionType, Operation, OwnedCondition, Reason};

const WIDTH: usize = 100;
/// The number of lines for all causes together. Each cause gets at least one line.
const LINES_OF_CAUSES: usize = 10;

/// A message, and the members that report the message.
struct OutageCause {
    members: Vec<String>,
    reason: Option<WaitReason>,
    message: Message,
}

impl Summary {
    /// Formats the short summary during an outage, and otherwise the whole summary.
    pub(crate) fn lines(&self, ages: Ages) -> Vec<Line> {
        let Some(outage) = &self.outage else { return self.all_lines(ages) };
        let state = if outage.kind == ConditionType::Ready { "down" } else { "rejects writes" };
        let time = time_with_age(self.outage_began(outage), ages);
        let mut head = vec![line(
            Mark::Title,
            format!("Etcd {}/{}: {state} since {time}", self.namespace, self.name),
        )];
        head.extend(self.votes.map(votes));

        let causes = self.causes(outage);
        let lines_per_cause = (LINES_OF_CAUSES / causes.len().max(1)).max(1);
        let why = causes
            .iter()
            .flat_map(|cause| wrap(&line(Mark::Bad, cause.describe()), lines_per_cause));
        let active = self.operations.iter().filter(|operation| operation.is_active()).take(2);
        // The first line is the section's title.
        let errors = errors(self, ages).into_iter().skip(1).take(2);

        let step = self.next_step(&causes);
        let mut next = wrap(&line(Mark::Waiting, clean(&step.purpose)), 2);
        next.push(line(Mark::Plain, format!("    {}", clean(&step.command))));
        next.extend(
            self.page(outage)
                .map(|page| line(Mark::Plain, format!("  all steps: etcd-warden explain {page}"))),
        );
        next.push(line(
            Mark::Plain,
            format!(
                "  all details: etcd-warden status {} -n {} -o yaml",
                self.name, self.namespace
            ),
        ));
        join_parts([
            head,
            titled("why", errors.flat_map(|error| wrap(&error, 2)).chain(why)),
            titled("operations", active.flat_map(abridged_operation)),
            titled("next step", next),
        ])
    }

    /// Returns since when clients can't read or write: the earlier of the last transitions of
    /// `outage` and of a `Writable` without a quorum. That of `Ready` alone may be too late, since
    /// `Ready` changes between `Unknown` and `False` whenever a pod goes or comes.
    fn outage_began<'s>(&'s self, outage: &'s OwnedCondition) -> &'s str {
        let without_quorum = self.conditions.iter().filter(|condition| {
            condition.kind == ConditionType::Writable && condition.reason == Reason::NotQuorate
        });
        // The controller writes all times in one format, which sorts as text.
        let times = without_quorum.map(|condition| condition.last_transition_time.as_str());
        times.fold(outage.last_transition_time.as_str(), Ord::min)
    }

    /// Lists each cause once.
    fn causes(&self, outage: &OwnedCondition) -> Vec<OutageCause> {
        let conditions = self.conditions.iter().filter(|condition| is_cause_of_outage(condition));
        let mut causes: Vec<OutageCause> =
            conditions.map(|condition| self.cause_from_text(&condition.message)).collect();
        let mut of_members: Vec<OutageCause> =
            self.members.iter().filter_map(|member| self.cause_of_member(member)).collect();
        of_members.sort_by_key(OutageCause::only_waits);

        // If some member has a cause of its own, those that only wait for it share one short line.
        let is_explained = of_members.first().is_some_and(|first| !first.only_waits());
        for mut cause in of_members {
            if is_explained && cause.only_waits() {
                cause.reason = None;
                cause.message = Message::whole("waits for a quorum");
            }
            match causes.iter_mut().find(|other| other.message.text == cause.message.text) {
                Some(same) => same.members.extend(cause.members),
                None => causes.push(cause),
            }
        }

        let repeats = |obstacle: &str, cause: &OutageCause| {
            obstacle.contains(&cause.message.text) || cause.message.text.contains(obstacle)
        };
        if let Some(obstacle) = self.further_obstacle()
            && !causes.iter().any(|cause| repeats(obstacle, cause))
        {
            causes.insert(0, self.cause_from_text(obstacle));
        }

        if causes.is_empty() {
            causes.push(self.cause_from_text(without_hint(&outage.message)));
        }
        causes
    }

    /// Reads a message. Splits a command off it only if the status has no way out.
    fn read_message(&self, text: &str) -> Message {
        if self.way_out().is_some() { Message::whole(text) } else { Message::parse(text) }
    }

    fn cause_from_text(&self, text: &str) -> OutageCause {
        OutageCause { members: Vec::new(), reason: None, message: self.read_message(text) }
    }

    /// Returns what hinders the controller, unless the members' own lines show it.
    fn further_obstacle(&self) -> Option<&str> {
        if let Some(way_out) = self.way_out() {
            // The evidence of the other kind, `MEMBER_WAY_OUT`, only repeats what a pod shows.
            return (way_out.kind == WAY_OUT).then_some(&way_out.evidence);
        }
        let obstacle = self.obstacle()?;
        (!self.members.iter().any(|member| quotes_member(obstacle, member))).then_some(obstacle)
    }

    fn cause_of_member(&self, member: &Member) -> Option<OutageCause> {
        let name = &member.name;
        let has_quorum = self.may_fail.is_some();
        let text = match (&member.trouble, &member.waiting) {
            (_, Some(waiting)) => without_pod_name(&waiting.message, name),
            (Some(trouble), None) => {
                let trouble = trouble.strip_prefix(name).unwrap_or(trouble).trim_start();
                // Only an event says why a volume or a Secret can't be mounted.
                let mut events = self.events.iter().flatten();
                let mount = events.rfind(|event| is_failed_mount(event, name));
                mount.map_or_else(
                    || trouble.to_owned(),
                    |event| format!("{trouble}: {}", event.message),
                )
            }
            (None, None) if member.ready == Some(false) => "doesn't answer".to_owned(),
            (None, None) if member.of != Affiliation::Own && !has_quorum => {
                "votes, and isn't seen from here".to_owned()
            }
            (None, None) => return None,
        };

        Some(OutageCause {
            members: vec![name.clone()],
            reason: member.waiting.as_ref().map(|waiting| waiting.why),
            message: self.read_message(&text),
        })
    }

    /// Returns the message of `Stalled`, unless it only says that the cluster rejects writes.
    fn obstacle(&self) -> Option<&str> {
        let stalled =
            self.conditions.iter().find(|condition| condition.kind == ConditionType::Stalled)?;
        (stalled.status != ConditionStatus::False && stalled.reason != Reason::NotWritable)
            .then(|| without_hint(&stalled.message))
    }

    fn next_step(&self, causes: &[OutageCause]) -> NextStep {
        match self.way_out() {
            Some(way_out) => {
                NextStep { purpose: way_out.action.clone(), command: way_out.command.clone() }
            }
            None => self.find_step_in_messages(causes),
        }
    }

    /// Finds the next step in the status of a controller up to 0.7.0.
    fn find_step_in_messages(&self, causes: &[OutageCause]) -> NextStep {
        let namespace = &self.namespace;
        let obstacle = self.obstacle().map(Message::parse);
        let mut messages = obstacle.iter().chain(causes.iter().map(|cause| &cause.message));
        if let Some(step) = messages.find_map(|message| message.step.clone()) {
            return step;
        }
        if let Some(advice) = self
            .recommendations
            .iter()
            .find(|advice| ["QuorumLost", "NodeLost"].contains(&advice.kind.as_str()))
        {
            return NextStep { purpose: advice.action.clone(), command: advice.command.clone() };
        }
        if causes.iter().any(|cause| cause.message.names_spec_field) {
            let command = format!("kubectl edit etcd {} -n {namespace}", self.name);
            return NextStep {
                purpose: "correct the field that is named above".to_owned(),
                command,
            };
        }

        let pods = format!("-n {namespace} -l {}", selector(&self.name));
        // A reason comes from an agent, so its container runs and has a log.
        let is_reported_by_agent = causes.first().is_some_and(|cause| cause.reason.is_some());
        if is_reported_by_agent {
            let command = format!("kubectl logs {pods} -c etcd --prefix --tail 30");
            return NextStep { purpose: "read the members' logs".to_owned(), command };
        }
        NextStep {
            purpose: "check the pods".to_owned(),
            command: format!("kubectl describe pods {pods}"),
        }
    }

    /// Returns the section of the manual with all steps.
    fn page(&self, outage: &OwnedCondition) -> Option<String> {
        let steps_for =
            |reason: &str| explanations().find(|explanation| explanation.id == reason)?.steps;
        // A deleted PVC comes first. Its volume lasts only as long as its pod, which the steps for
        // any other outage may delete.
        if let Some(deleted) =
            self.conditions.iter().find(|condition| condition.reason == Reason::ClaimDeleted)
        {
            return steps_for(&deleted.reason);
        }

        let disaster = DISASTERS
            .iter()
            .find(|(kind, _)| self.recommendations.iter().any(|advice| advice.kind == *kind));
        if let Some((_, page)) = disaster {
            return Some((*page).to_owned());
        }

        let bad_certificate = self.conditions.iter().find(|condition| {
            condition.kind == ConditionType::TlsReady && condition.reason == Reason::InvalidSecret
        });
        match bad_certificate {
            Some(condition) if outage.kind == ConditionType::Ready => steps_for(&condition.reason),
            _ => steps_for(&outage.reason),
        }
    }
}

impl OutageCause {
    /// Whether the member only waits for the others, and so isn't the cause itself.
    const fn only_waits(&self) -> bool {
        matches!(self.reason, Some(WaitReason::Unhealthy | WaitReason::CatchingUp))
    }

    fn describe(&self) -> String {
        let text = &self.message.problem;
        if self.members.is_empty() {
            return clean(text);
        }
        let reason = self.reason.map_or_default(|reason| format!(" [{reason}]"));
        clean(&format!("{}{reason}: {text}", self.members.join(", ")))
    }
}

fn is_cause_of_outage(condition: &OwnedCondition) -> bool {
    let can_stop_cluster = matches!(
        condition.kind.parse(),
        Ok(ConditionType::Writable | ConditionType::TlsReady | ConditionType::MembersAgree)
    );
    condition.reason == Reason::ClaimDeleted || (can_stop_cluster && condition.is_bad())
}

fn is_failed_mount(event: &Event, pod: &str) -> bool {
    event.object == format!("pod/{pod}")
        && ["FailedMount", "FailedAttachVolume"].contains(&event.reason.as_str())
}

/// Formats an operation with the first clauses of its message.
fn abridged_operation(record: &Operation) -> Vec<Line> {
    let abridged = Operation { message: abridge(&record.message), ..record.clone() };
    wrap(&operation(&abridged, Ages::Without), usize::MAX)
}

/// Breaks a line at spaces. Of more than `most` lines, the middle lines are left out, since a
/// remedy comes last.
fn wrap(long: &Line, most: usize) -> Vec<Line> {
    let options = Options::new(WIDTH - 2)
        .initial_indent("  ")
        .subsequent_indent("    ")
        .word_separator(WordSeparator::AsciiSpace)
        .word_splitter(WordSplitter::NoHyphenation);
    let mut lines: Vec<Line> = textwrap::wrap(long.text.trim_start(), options)
        .into_iter()
        .map(|text| line(long.mark, text))
        .collect();

    if lines.len() > most {
        let head = most.div_ceil(2);
        lines.drain(head..head + lines.len() - most);
        if let Some(last) = lines.get_mut(head - 1) {
            last.text.push_str(" …");
        }
    }
    lines
}

//! Reads the facts that controllers and agents up to 0.7.0 have only in their messages. Later
//! controllers store the way out as a recommendation.

use super::members::Member;

/// Begins the hint to `etcd-warden status` in a condition's message.
const SEE_STATUS: &str = "if it lasts, see etcd-warden status";

/// A command that a person should run next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NextStep {
    pub(super) purpose: String,
    pub(super) command: String,
}

/// A message of a condition or of a member, with the way out that it names.
pub(super) struct Message {
    /// The whole message.
    pub(super) text: String,
    /// The message without its step.
    pub(super) problem: String,
    pub(super) step: Option<NextStep>,
    /// Whether the message names a field of the spec.
    pub(super) names_spec_field: bool,
}

impl Message {
    /// Takes a message as it is.
    pub(super) fn whole(text: &str) -> Self {
        Self {
            text: text.to_owned(),
            problem: text.to_owned(),
            step: None,
            names_spec_field: false,
        }
    }

    /// Splits the step off a message, if it ends with one.
    pub(super) fn parse(text: &str) -> Self {
        let (problem, step) = split_off_step(text).unzip();
        Self {
            text: text.to_owned(),
            problem: problem.unwrap_or(text).to_owned(),
            step,
            names_spec_field: text.contains(" spec."),
        }
    }
}

/// Removes the hint to run `etcd-warden status` from a condition's message.
pub(super) fn without_hint(message: &str) -> &str {
    message.split(SEE_STATUS).next().unwrap_or(message).trim_end_matches([';', ' '])
}

/// Splits a message whose last sentence is `PURPOSE: COMMAND`.
fn split_off_step(message: &str) -> Option<(&str, NextStep)> {
    let (before, last) = message.rsplit_once(". ")?;
    let (purpose, command) = last.rsplit_once(": ")?;
    // Drop what follows in brackets, such as a member's wait reason.
    let command = command.split(" [").next()?;

    let is_command =
        ["etcd-warden ", "kubectl "].iter().any(|program| command.starts_with(program));
    let has_prose = command.contains([',', ';', '(']);
    if !is_command || has_prose {
        return None;
    }
    Some((before, NextStep { purpose: purpose.to_owned(), command: command.to_owned() }))
}

/// Whether the message of the condition `Stalled` quotes a member's wait reason or its trouble.
pub(super) fn quotes_member(stall: &str, member: &Member) -> bool {
    if let Some(waiting) = &member.waiting
        && stall.contains(&format!("[{}]", waiting.why))
    {
        return true;
    }
    member.trouble.as_ref().is_some_and(|trouble| stall.contains(trouble.trim_end_matches('.')))
}

/// Removes the pod's name from an agent's message, so that members with the same cause get the same
/// text.
pub(super) fn without_pod_name(message: &str, pod: &str) -> String {
    message.replace(&format!("the PVC of pod {pod} "), "its PVC ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_sentence_with_a_command_is_the_step() {
        let message = Message::parse("it waits. To go on: etcd-warden recover main [DataLost]");
        let step = NextStep {
            purpose: "To go on".to_owned(),
            command: "etcd-warden recover main".to_owned(),
        };
        assert_eq!(message.problem, "it waits");
        assert_eq!(message.step, Some(step));
        assert!(!message.names_spec_field);
    }

    #[test]
    fn message_without_a_command_stays_whole() {
        let message = Message::parse("it is full. Do this: raise spec.etcd.quota");
        assert_eq!(message.problem, message.text);
        assert_eq!(message.step, None);
        assert!(message.names_spec_field);
    }
}

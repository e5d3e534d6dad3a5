//! Reads the facts that the stored status and the agents' reports have only in their messages.
//! Controllers and agents of any release may have written these messages.

use super::members::Member;
use crate::controller::SEE_STATUS;

/// A command that a person should run next.
pub(super) struct NextStep {
    pub(super) purpose: String,
    pub(super) command: String,
}

/// Removes the hint to run `etcd-warden status` from a condition's message.
pub(super) fn without_hint(message: &str) -> &str {
    message.split(SEE_STATUS).next().unwrap_or(message).trim_end_matches([';', ' '])
}

/// Splits a message whose last sentence is `PURPOSE: COMMAND`. Agents of all releases write their
/// remedies in this form.
pub(super) fn split_off_step(message: &str) -> Option<(&str, NextStep)> {
    let (before, last) = message.rsplit_once(". ")?;
    let (purpose, command) = last.rsplit_once(": ")?;
    let command = command.split(" [").next()?;

    let is_command =
        ["etcd-warden ", "kubectl "].iter().any(|program| command.starts_with(program));
    if !is_command || command.contains([',', ';', '(']) {
        return None;
    }
    Some((before, NextStep { purpose: purpose.to_owned(), command: command.to_owned() }))
}

/// Whether a message names a field of the spec.
pub(super) fn names_spec_field(message: &str) -> bool {
    message.contains(" spec.")
}

/// Whether the message of the condition `Stalled` quotes a member's wait reason or its trouble.
pub(super) fn quotes_member(stall: &str, member: &Member) -> bool {
    if let Some(waiting) = &member.waiting
        && stall.contains(&format!("[{:?}]", waiting.why))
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

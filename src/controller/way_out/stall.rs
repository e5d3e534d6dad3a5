//! A wait that probably needs a person, with what the person can do.

use std::fmt;

use super::action::{Action, Cause, Command, Edit, ObjectChange};
use super::text::{Text, with_manifest};
use crate::controller::etcd::Etcd;

/// An action that ends a wait, with its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WayOut {
    action: Action,
    /// A step that must be done first, or `""`. `instruction` begins with a copy of this text,
    /// which `saying` and `with_preface` keep in front.
    preparation: String,
    instruction: String,
    command: Option<String>,
    /// Whether the person has to change the Etcd's manifest too.
    needs_manifest: bool,
}

impl WayOut {
    pub(crate) fn edit(etcd: &Etcd, edit: Edit) -> Self {
        // The edit of an Etcd that is being deleted only serves to finish the deletion. In the
        // manifest, it would also apply to the next Etcd of this name.
        let needs_manifest = edit.belongs_in_manifest() && !etcd.is_terminating;
        Self { needs_manifest, ..Self::new(edit.text(etcd), Action::Edit(edit)) }
    }

    pub(crate) fn run(etcd: &Etcd, command: Command) -> Self {
        Self::new(command.text(etcd), Action::Run(command))
    }

    pub(crate) fn change(etcd: &Etcd, change: ObjectChange) -> Self {
        Self::new(change.text(etcd), Action::Change(change))
    }

    pub(crate) fn repair(cause: Cause) -> Self {
        Self::new(cause.text(), Action::Repair(cause))
    }

    fn new((instruction, command): Text, action: Action) -> Self {
        Self { action, preparation: String::new(), instruction, command, needs_manifest: false }
    }

    /// Replaces the instruction, for example to say when the action is right. The command stays.
    pub(crate) fn saying(self, instruction: impl Into<String>) -> Self {
        Self { instruction: self.preparation.clone() + &instruction.into(), ..self }
    }

    /// Puts a text before the instruction.
    pub(crate) fn with_preface(mut self, preface: &str) -> Self {
        self.instruction.insert_str(self.preparation.len(), preface);
        self
    }

    /// Puts a sentence with a further step before the instruction.
    pub(super) fn prepared_by(self, step: &str) -> Self {
        let instruction = self.instruction.clone();
        Self { preparation: format!("{step}. "), ..self }.saying(instruction)
    }

    #[cfg(test)]
    pub(crate) const fn action(&self) -> &Action {
        &self.action
    }

    pub(crate) fn instruction(&self) -> String {
        if self.needs_manifest {
            with_manifest(&self.instruction)
        } else {
            self.instruction.clone()
        }
    }

    /// Returns the command that carries the action out, or else one that inspects or edits the
    /// object concerned.
    pub(crate) fn command(&self, etcd: &Etcd) -> String {
        self.command.clone().unwrap_or_else(|| self.action.command_to_begin(etcd))
    }
}

impl fmt::Display for WayOut {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let instruction = self.instruction();
        match &self.command {
            Some(command) => write!(formatter, "{instruction}: {command}"),
            None => formatter.write_str(&instruction),
        }
    }
}

/// The cause of a wait, and at least one way out. `Display` gives the message with all of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stall(Box<Parts>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Parts {
    cause: String,
    /// The pod whose own wait the cause quotes.
    pod: Option<String>,
    first: WayOut,
    further: Vec<WayOut>,
    message: String,
}

impl Stall {
    pub(crate) fn new(cause: impl Into<String>, way_out: WayOut) -> Self {
        let cause = cause.into();
        let message = format!("{}. {way_out}", cause.trim_end_matches('.'));
        Self(Box::new(Parts { cause, pod: None, first: way_out, further: Vec::new(), message }))
    }

    /// Adds a way out, for a person who can't take the earlier ones.
    pub(crate) fn or(mut self, way_out: impl Into<Option<WayOut>>) -> Self {
        if let Some(way_out) = way_out.into() {
            self.0.message = format!("{}. {way_out}", self.0.message);
            self.0.further.push(way_out);
        }
        self
    }

    /// Puts a text before the cause.
    pub(crate) fn with_preface(mut self, preface: &str) -> Self {
        self.0.cause.insert_str(0, preface);
        self.0.message.insert_str(0, preface);
        self
    }

    /// Keeps the cause, and replaces all ways out.
    pub(crate) fn instead(self, way_out: WayOut) -> Self {
        let mut stall = Self::new(self.0.cause, way_out);
        stall.0.pod = self.0.pod;
        stall
    }

    /// Notes that the cause quotes what this pod waits for.
    pub(crate) fn quoting(mut self, pod: &str) -> Self {
        self.0.pod = Some(pod.to_owned());
        self
    }

    pub(crate) fn cause(&self) -> &str {
        &self.0.cause
    }

    pub(crate) fn quoted_pod(&self) -> Option<&str> {
        self.0.pod.as_deref()
    }

    pub(crate) fn message(&self) -> &str {
        &self.0.message
    }

    pub(crate) fn ways_out(&self) -> impl Iterator<Item = &WayOut> {
        std::iter::once(&self.0.first).chain(&self.0.further)
    }

    /// Returns the first way out that a command carries out, or else the very first.
    pub(crate) fn next_step(&self) -> &WayOut {
        // The command of a repair only shows a page of the manual.
        let has_command = |way_out: &&WayOut| {
            way_out.command.is_some() && !matches!(way_out.action, Action::Repair(_))
        };
        self.ways_out().find(has_command).unwrap_or(&self.0.first)
    }
}

impl fmt::Display for Stall {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.message())
    }
}

impl From<Stall> for String {
    fn from(stall: Stall) -> Self {
        stall.0.message
    }
}

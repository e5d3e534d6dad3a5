//! The output of the operation commands: steps for a person, and a result for programs.

use std::time::{Duration, Instant};

use serde_json::json;

use super::WaitArgs;
use crate::admin::remote::RemoteEtcd;
use crate::base::telemetry;
use crate::base::text::escaped;
use crate::cli::CommandError;
use crate::cli::format::Output;
use crate::cli::output::print_as_is;

/// The state of a request that was only checked.
pub(super) const DRY_RUN: &str = "DryRun";

/// How long a message must last to be printed. A shorter-lived message is about the controller's
/// bookkeeping, or about a pod that is just starting.
const MESSAGE_LASTING_MIN: Duration = Duration::from_secs(5);

impl WaitArgs {
    /// Prints text for a person. With JSON or YAML, standard output is reserved for the result, and
    /// the text goes to standard error.
    pub(super) fn say(&self, text: &str) -> Result<(), CommandError> {
        if self.output == Output::Text {
            return print_as_is(text.as_bytes());
        }
        telemetry::write(text.as_bytes());
        Ok(())
    }

    /// Prints the result as JSON or YAML. Prints nothing for text output.
    pub(super) fn conclude(
        &self,
        remote: &RemoteEtcd,
        task: Option<&str>,
        state: &str,
        message: &str,
    ) -> Result<(), CommandError> {
        let result = json!({
            "namespace": remote.namespace,
            "name": remote.name,
            "task": task,
            "state": state,
            "message": message
        });
        print_as_is(self.output.document(&result)?.unwrap_or_default().as_bytes())
    }
}

/// What a message about an operation's progress says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MessageKind {
    /// A step begins.
    Step,
    /// Something has changed within a step, maybe only for a moment.
    Detail,
}

/// Chooses the messages that are worth a line.
#[derive(Default)]
pub(super) struct PrintedSteps {
    /// The message that was printed last.
    printed: String,
    /// The present message, and when the message was first seen.
    seen: Option<(String, Instant)>,
}

impl PrintedSteps {
    /// Returns the line for a message that begins a step, or has lasted for `MESSAGE_LASTING_MIN`.
    /// Returns an empty string for any other message, and for a repeat of the last printed one.
    pub(super) fn line(&mut self, message: &str, kind: MessageKind, now: Instant) -> String {
        self.seen.take_if(|(seen, _)| seen != message);
        let (_, since) = self.seen.get_or_insert_with(|| (message.to_owned(), now));
        let has_lasted = now.duration_since(*since) >= MESSAGE_LASTING_MIN;
        let matters = kind == MessageKind::Step || has_lasted;
        if !matters || message.is_empty() || self.printed == message {
            return String::new();
        }

        message.clone_into(&mut self.printed);
        format!("  {}\n", escaped(message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_steps_and_lasting_messages_are_printed() {
        let start = Instant::now();
        let mut steps = PrintedSteps::default();
        let seen = [
            (0, "brief", MessageKind::Detail),
            (1, "step", MessageKind::Step),
            (7, "step", MessageKind::Detail),
            (8, "brief", MessageKind::Detail),
            (9, "stuck", MessageKind::Detail),
            (14, "stuck", MessageKind::Detail),
            (30, "stuck", MessageKind::Detail),
        ];

        let printed = seen.map(|(second, message, kind)| {
            steps.line(message, kind, start + Duration::from_secs(second))
        });
        assert_eq!(printed.concat(), "  step\n  stuck\n");
    }
}

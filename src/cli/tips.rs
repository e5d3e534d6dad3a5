//! The tips for an unknown command or flag. clap suggests what is spelled alike; these tables add
//! what means the same.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, Error};

/// The command and the flag that start an operator. No tip names either: next to etcd-druid, two
/// operators would undo each other's work.
const CONTROLLER: &str = "controller";
const CONTROLLER_FLAG: &str = "--controller";

/// Commands that people try, each group with the command that is meant.
const COMMAND_SYNONYMS: [(&[&str], &str); 3] = [
    (&["webhook", "admission", "server", "run", "start"], "serve"),
    (&["validate", "check"], "lint"),
    (&["rules", "rule", "docs"], "explain"),
];

/// Flags that people try, and what to write instead.
struct FlagTip {
    tried: &'static [&'static str],
    /// The tip applies to each command that has this flag.
    flag: &'static str,
    tip: &'static str,
}

const WARN_ONLY_FLAGS: &[&str] =
    &["--warn-only", "--warn", "--dry-run", "--audit-only", "--enforcement"];

/// The first row that applies gives the tip.
const FLAG_TIPS: [FlagTip; 6] = [
    FlagTip {
        tried: WARN_ONLY_FLAGS,
        flag: "enforcement",
        tip: "for warn-only mode, write '--enforcement warn'",
    },
    FlagTip {
        tried: WARN_ONLY_FLAGS,
        flag: "rule-levels",
        tip: "to turn rejections into warnings, write --rule-levels '*=warn'",
    },
    FlagTip {
        tried: &["--controller-user", CONTROLLER_FLAG],
        flag: "with-controller",
        tip: "if etcd-warden's controller runs your Etcds, write '--with-controller', which takes \
              no value",
    },
    FlagTip {
        tried: &["--port", "--address", "--host", "--bind"],
        flag: "listen",
        tip: "write address and port together: '--listen 127.0.0.1:9443'",
    },
    FlagTip { tried: &["--json"], flag: "format", tip: "write '--format json'" },
    FlagTip { tried: &["--json"], flag: "output", tip: "write '--output json'" },
];

/// Replaces clap's suggestions where a table knows better, and removes the suggestions that would
/// start an operator.
pub(super) fn improve(mut error: Error, root: &Command, arguments: &[OsString]) -> Error {
    match error.kind() {
        ErrorKind::InvalidSubcommand => suggest_command(&mut error, root),
        ErrorKind::UnknownArgument => suggest_flag(&mut error, named_command(root, arguments)),
        _ => {}
    }
    error
}

fn suggest_command(error: &mut Error, root: &Command) {
    let tried = context_text(error, ContextKind::InvalidSubcommand);
    // The word may be a subcommand without its parent: `replay` for `audit replay`.
    let groups = root.get_subcommands().filter(|group| group.find_subcommand(&tried).is_some());
    let mut meant: Vec<String> = groups.map(|group| format!("{group} {tried}")).collect();
    for (words, command) in COMMAND_SYNONYMS {
        if words.contains(&tried.as_str()) {
            meant.insert(0, command.to_owned());
        }
    }

    // Always remove clap's suggestions, and reuse them only if there is no better one.
    if let Some(ContextValue::Strings(alike)) = error.remove(ContextKind::SuggestedSubcommand)
        && meant.is_empty()
    {
        meant.extend(alike.into_iter().filter(|name| name != CONTROLLER));
    }

    if !meant.is_empty() {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(meant));
    }
}

fn suggest_flag(error: &mut Error, command: &Command) {
    let mut tried = context_text(error, ContextKind::InvalidArg);
    let is_like_controller = context_text(error, ContextKind::SuggestedArg) == CONTROLLER_FLAG;
    if is_like_controller {
        // Treat a misspelt `--controller` as that flag, so that it gets the tip in `FLAG_TIPS`.
        CONTROLLER_FLAG.clone_into(&mut tried);
    }

    let has_flag = |name: &str| command.get_arguments().any(|flag| flag.get_long() == Some(name));
    let row =
        FLAG_TIPS.iter().find(|row| row.tried.contains(&tried.as_str()) && has_flag(row.flag));
    if row.is_some() || is_like_controller {
        error.remove(ContextKind::SuggestedArg);
        // clap writes the suggestion into the usage, too.
        error.remove(ContextKind::Usage);
    }

    // Drop clap's tip to pass the flag after `--`, which would make the flag the name of a file.
    // The tip is right for `etcdctl`, which forwards its arguments. For a command with
    // subcommands, clap's tip may instead name the subcommand that has the flag.
    if command.get_name() != "etcdctl" && !command.has_subcommands() {
        error.remove(ContextKind::Suggested);
    }
    if let Some(row) = row {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![row.tip.into()]));
    }
}

fn context_text(error: &Error, kind: ContextKind) -> String {
    error.get(kind).map_or_default(ToString::to_string)
}

/// Returns the command that the first arguments name, such as `audit replay`.
fn named_command<'c>(root: &'c Command, arguments: &[OsString]) -> &'c Command {
    let mut command = root;
    for word in arguments.iter().skip(1) {
        let Some(below) = command.find_subcommand(word) else { break };
        command = below;
    }
    command
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Cli, NAME};

    fn parse(line: &str) -> Result<Cli, Error> {
        crate::cli::parse([NAME].into_iter().chain(line.split(' ')).map(OsString::from).collect())
    }

    #[test]
    fn slip_gets_a_tip_that_the_command_accepts() {
        for (command, tried, tip) in [
            ("serve", "--warn-only", "--enforcement warn"),
            ("serve", "--dry-run=true", "--enforcement warn"),
            ("serve", "--port 443", "--listen 127.0.0.1:9443"),
            ("audit replay", "--controller", "--with-controller"),
            ("lint .", "--controller-user me", "--with-controller"),
            ("lint .", "--warn-only", "--rule-levels '*=warn'"),
            ("lint .", "--json", "--format json"),
            ("scan", "--controller", "--with-controller"),
            ("scan", "--enforcement warn", "--rule-levels '*=warn'"),
        ] {
            let error = parse(&format!("{command} {tried}")).unwrap_err().to_string();
            assert!(error.contains(tip), "{error}");
            assert_eq!(error.matches("tip:").count(), 1, "{error}");
            parse(&format!("{command} {}", tip.replace('\'', ""))).unwrap();
        }
    }

    #[test]
    fn unknown_command_gets_the_one_that_is_meant() {
        for (tried, meant) in [
            ("undo main", "'backup undo'"),
            ("webhook", "'serve'"),
            ("server", "exists: 'serve'"),
            ("validate", "'lint'"),
            ("rules", "'explain'"),
            ("stauts", "'status'"),
        ] {
            let error = parse(tried).unwrap_err().to_string();
            assert!(error.contains(meant), "{error}");
        }
    }

    #[test]
    fn enforcement_takes_the_words_of_the_manual() {
        for (word, meant) in [("reject", "enforcement: Deny"), ("warn-only", "enforcement: Warn")] {
            let parsed = parse(&format!("serve --enforcement {word}")).unwrap();
            assert!(format!("{parsed:?}").contains(meant), "{word}");
        }
    }

    #[test]
    fn no_tip_starts_an_operator() {
        let mut words: Vec<String> =
            ["with-controler", "no-controller", "controllers", "control", "config"]
                .map(String::from)
                .into();
        for at in 0..CONTROLLER.len() {
            let mut word = CONTROLLER.to_owned();
            word.remove(at);
            words.push(word);
        }

        for word in words {
            for line in
                [format!("--{word}"), format!("serve --{word}"), format!("help {word}"), word]
            {
                let error = parse(&line).unwrap_err().to_string();
                let mut shown = error.split([' ', '\'', '\n']);
                assert!(!shown.any(|it| it == CONTROLLER_FLAG), "{error}");
                assert!(!error.contains("'controller'"), "{error}");
            }
        }
    }
}

//! `explain`: explains why a rule exists, what it prevents, and how to fix what it rejects; or what a reason in a status means.

mod json;
mod text;

use super::Failure;
use super::format::Output;
use super::ids::TextParser;
use super::output::{self, ColorArgs};
use crate::controller::status::{Explanation, explanations};
use crate::lint::{entries, find, search};
use crate::rules::Entry;

/// The arguments of `explain`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden explain                               lists all rules and warnings
  etcd-warden explain bootstrap-peer-url-scheme     explains one, with an example and its fix
  etcd-warden explain peer url                      lists those that contain these words
  etcd-warden explain 'member count is unequal'     finds the rules that prevent an error of etcd
  etcd-warden explain DataLost                      explains a reason that status shows
  etcd-warden explain BackupReady                   lists the reasons of a condition

Exit status: 0, or 2 if nothing is found.")]
pub(super) struct Args {
    /// Id of a rule or a warning, a condition or its reason, or words to search for [default: all rules]
    #[arg(value_name = "RULE", value_parser = TextParser::SEARCH, hide_possible_values = true)]
    words: Vec<String>,
    /// Lists the reasons of all conditions, and those why a member waits
    #[arg(long, conflicts_with = "words")]
    reasons: bool,
    /// Output format
    #[arg(long, short, value_name = "FORMAT", default_value = "text")]
    output: Output,
    #[command(flatten)]
    color: ColorArgs,
}

/// What to print.
enum Found {
    One(Entry),
    Several(Vec<Explanation>, Vec<Entry>),
}

/// Prints the explanation of a rule, or lists the reasons and rules that the words name.
pub(super) fn run(args: &Args) -> Result<(), Failure> {
    let width = output::reading_width();
    let found = if args.reasons {
        Found::Several(explanations().collect(), Vec::new())
    } else {
        look_up(&args.words.join(" "))?
    };
    let text = match &found {
        Found::One(entry) => {
            args.output.document(&json::one(entry))?.unwrap_or_else(|| text::page(&entry.page(), width))
        }
        Found::Several(reasons, entries) => {
            args.output.document(&json::list(reasons, entries))?.unwrap_or_else(|| {
                if reasons.is_empty() { text::list(entries, width) } else { text::reasons(reasons, width) }
            })
        }
    };
    output::print(&text, args.color)
}

fn look_up(words: &str) -> Result<Found, Failure> {
    if words.is_empty() {
        return Ok(Found::Several(Vec::new(), entries().collect()));
    }
    let unknown = match find(words) {
        Ok(entry) => return Ok(Found::One(entry)),
        Err(unknown) => unknown,
    };
    let rules = search(words);
    let word = words.trim().trim_matches(['[', ']', ':', ',']);
    // In lower case, a word such as "certificate" is a search for rules.
    let is_named = |name: &str| name == word || rules.is_empty() && name.eq_ignore_ascii_case(word);
    let reasons: Vec<_> = explanations()
        .filter(|it| {
            is_named(&it.id) || it.alarm == Some(word) || it.conditions.iter().any(|kind| is_named(kind))
        })
        .collect();
    if reasons.is_empty() && rules.is_empty() {
        let is_like_reason = word.starts_with(char::is_uppercase);
        let hint = if is_like_reason {
            ". `etcd-warden explain --reasons` lists the reasons in a status"
        } else {
            ""
        };
        return Err(Failure::Usage(format!("{unknown}{hint}")));
    }
    Ok(Found::Several(reasons, rules))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reasons(words: &str) -> Vec<String> {
        let Ok(Found::Several(reasons, _)) = look_up(words) else { panic!("{words}") };
        reasons.into_iter().map(|reason| reason.id).collect()
    }

    #[test]
    fn every_reason_and_condition_is_found() {
        for reason in explanations() {
            assert!(reasons(&format!("[{}]", reason.id)).contains(&reason.id), "{reason:?}");
        }
        for condition in crate::controller::conditions() {
            assert!(!reasons(condition).is_empty(), "{condition}");
        }
        assert_eq!(reasons("membersdiffer"), ["MembersDiffer"]);
        assert_eq!([reasons("NOSPACE"), reasons("CORRUPT")], [["NoSpace"], ["MembersDiffer"]]);
        assert!(reasons("certificate").is_empty());
    }
}

//! `explain`: explains why a rule exists and how to fix a violation, or what a reason in a status
//! means. The command also prints the sections of the manual that messages name.

mod json;
mod manual;
mod markdown;
mod search;
mod text;

use super::CommandError;
use super::format::Output;
use super::ids::TextParser;
use super::output::{self, ColorArgs};
use crate::controller::status::explanations;
use crate::etcd::conditions::explanation::Explanation;
use crate::lint::{entries, find};
use crate::rules::Entry;
use manual::{Excerpt, Reference};

/// The arguments of `explain`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden explain                               lists all rules and warnings
  etcd-warden explain bootstrap-peer-url-scheme     explains one, with an example and its fix
  etcd-warden explain peer url                      lists those that contain these words
  etcd-warden explain immutable                     lists the rules that forbid a change
  etcd-warden explain 'member count is unequal'     finds the rules that prevent an error of etcd
  etcd-warden explain DataLost                      explains a reason that status shows
  etcd-warden explain BackupReady                   lists the reasons of a condition
  etcd-warden explain docs/troubleshooting.md       prints a page of the manual
  etcd-warden explain docs/operate.md#scale         prints one of its sections

Exit status: 0, or 2 if nothing is found.")]
pub(super) struct Args {
    /// Id of a rule or a warning, a condition or its reason, a page of the manual, or words to
    /// search for [default: all rules]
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
enum Explained {
    /// The page of a rule or a warning.
    One(Entry),
    /// The matches of a search. Text output omits the rules if a reason matches.
    Several { reasons: Vec<Explanation>, rules: Vec<Entry> },
    /// A page or a section of the manual.
    Manual(Excerpt),
}

/// Prints the explanation of a rule or a part of the manual, or lists the reasons and rules that
/// the words name.
pub(super) fn run(args: &Args) -> Result<(), CommandError> {
    let width = output::reading_width();
    let found = if args.reasons {
        Explained::Several { reasons: explanations().collect(), rules: Vec::new() }
    } else {
        look_up(&args.words.join(" "))?
    };

    let text = match &found {
        Explained::One(entry) => args
            .output
            .document(&json::explain_entry(entry))?
            .unwrap_or_else(|| text::format_page(&entry.page(), width)),
        Explained::Several { reasons, rules } => {
            args.output.document(&json::list(reasons, rules))?.unwrap_or_else(|| {
                if reasons.is_empty() {
                    text::format_list(rules, width)
                } else {
                    text::format_reasons(reasons, width)
                }
            })
        }
        Explained::Manual(excerpt) => args
            .output
            .document(excerpt)?
            .unwrap_or_else(|| markdown::format_excerpt(excerpt, width)),
    };
    output::print(&text, args.color)
}

/// Interprets the words as a path in the manual, else as a rule's id, else as a search.
fn look_up(words: &str) -> Result<Explained, CommandError> {
    if words.is_empty() {
        return Ok(Explained::Several { reasons: Vec::new(), rules: entries().collect() });
    }
    if let Some(reference) = Reference::parse(words) {
        if let Some(entry) = reference.rule().and_then(|id| find(id).ok()) {
            return Ok(Explained::One(entry));
        }
        return reference
            .excerpt()
            .map(Explained::Manual)
            .map_err(|unknown| CommandError::Usage(unknown.to_string()));
    }

    let unknown = match find(words) {
        Ok(entry) => return Ok(Explained::One(entry)),
        Err(unknown) => unknown,
    };
    let rules = search::search_rules(words);
    let word = words.trim().trim_matches(['[', ']', ':', ',']);

    // A reason or a condition must match in case too, unless no rule was found. So "certificate"
    // stays a search for rules.
    let matches_word =
        |name: &str| name == word || (rules.is_empty() && name.eq_ignore_ascii_case(word));
    let reasons: Vec<_> = explanations()
        .filter(|reason| {
            matches_word(&reason.id)
                || reason.alarm == Some(word)
                || reason.conditions.iter().any(|kind| matches_word(kind))
        })
        .collect();

    if reasons.is_empty() && rules.is_empty() {
        let is_like_reason = word.starts_with(char::is_uppercase);
        let hint = if is_like_reason {
            ". `etcd-warden explain --reasons` lists the reasons in a status"
        } else {
            ""
        };
        return Err(CommandError::Usage(format!("{unknown}{hint}")));
    }

    Ok(Explained::Several { reasons, rules })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reasons(words: &str) -> Vec<String> {
        let Ok(Explained::Several { reasons, .. }) = look_up(words) else { panic!("{words}") };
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

    /// Returns each `docs/….md` in a file, with its anchor. Skips comments, and the files that the
    /// compiler includes.
    fn references(text: &str) -> Vec<String> {
        let code = text.split("#[cfg(test)]\nmod tests").next().unwrap();
        let lines = code
            .lines()
            .filter(|line| !line.trim().starts_with("//") && !line.contains("include_str!"));
        let words = lines.flat_map(|line| line.split([' ', '"', '`']));
        words
            .filter(|word| word.starts_with("docs/") && word.contains(".md"))
            .map(str::to_owned)
            .collect()
    }

    #[test]
    fn every_section_that_the_program_names_is_found() {
        let mut named: Vec<String> = explanations().filter_map(|reason| reason.steps).collect();
        for folder in ["src", "manifests/components/monitoring"] {
            let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
            let files =
                walkdir::WalkDir::new(root).into_iter().map(|entry| entry.unwrap().into_path());
            let texts = files.filter_map(|file| std::fs::read_to_string(file).ok());
            let found: Vec<String> = texts.flat_map(|text| references(&text)).collect();
            assert!(found.len() > 8, "{folder}: {found:?}");
            named.extend(found);
        }

        for reference in named {
            assert!(matches!(look_up(&reference), Ok(Explained::Manual(_))), "{reference}");
        }
    }

    #[test]
    fn every_link_that_explain_offers_is_found() {
        for page in manual::pages() {
            let links = page.text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
            for target in links.filter_map(|link| manual::resolve(page.page, link)) {
                assert!(
                    matches!(look_up(&target), Ok(Explained::One(_) | Explained::Manual(_))),
                    "{}: {target}",
                    page.id
                );
            }
        }
        assert!(
            matches!(look_up("docs/rules/ports.md"), Ok(Explained::One(entry)) if entry.id == "ports")
        );
    }
}

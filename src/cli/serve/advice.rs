//! Tests the advice of every finding in the fixtures by following it, with the flags that the
//! server gets for them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use clap::{Args as _, FromArgMatches as _};
use serde_json::{Value, json};

use super::Args;
use crate::base::text::phrase::{FixAction, Suggestion};
use crate::cli::stored;
use crate::rules::{
    CANONICAL_URL, Finding, Findings, Levels, RuleLevel, Setting, WARNINGS, WITHOUT_LEVEL,
};
use crate::webhook::admission::{Policy, Stored, check_review};
use crate::webhook::audit::Stage;
use crate::webhook::stored_etcds::{Etcds, Metrics};

/// A fixture in which a fix rightly reveals a second mistake, so it is skipped. Its compaction mode
/// and its retention are both invalid, and the rules check the retention only with a valid mode.
const HAS_A_HIDDEN_MISTAKE: &str = "enums/rejected-compaction-mode-and-retention-unchecked.json";

/// A server with the flags of a folder of fixtures.
struct Server {
    settings: Policy,
    stored: Option<Etcds>,
}

impl Server {
    fn from_folder(folder: &Path) -> Self {
        let flags = fs::read_to_string(folder.join("FLAGS")).unwrap_or_default();
        let command = Args::augment_args(clap::Command::new("serve").no_binary_name(true));
        let command = command.mut_args(|flag| flag.env(None::<&str>));
        let args =
            Args::from_arg_matches(&command.get_matches_from(flags.split_whitespace())).unwrap();
        let settings = Policy { rules: args.rules.settings(None), ..args.policy().unwrap() };
        let stored = args.stored_etcds.map(|file| {
            let etcds = Etcds::new(Metrics::default());
            etcds.fill(stored::read(&folder.join(file)).unwrap());
            etcds
        });
        Self { settings, stored }
    }

    /// Returns the findings for a review, or `None` if no rule gets to see the review.
    fn find(&self, review: &Value) -> Option<Findings> {
        let stored = self.stored.as_ref().map(|etcds| etcds as &dyn Stored);
        check_review(Stage::Validate, review.to_string().as_bytes(), &self.settings, stored).ok()
    }
}

/// Calls `visit` with the name and the review of each fixture that is JSON.
fn visit_fixtures(mut visit: impl FnMut(&mut Server, &str, &Value)) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures");
    let entries = |folder: &Path| -> BTreeSet<_> {
        fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect()
    };
    for folder in entries(&root).iter().filter(|path| path.is_dir()) {
        let mut server = Server::from_folder(folder);
        for file in entries(folder) {
            let Ok(review) = serde_json::from_slice::<Value>(&fs::read(&file).unwrap()) else {
                continue;
            };
            if review["request"].is_object() {
                visit(&mut server, file.strip_prefix(&root).unwrap().to_str().unwrap(), &review);
            }
        }
    }
}

/// Splits a field path into its names, keys and indices.
fn steps(field: &str) -> Vec<&str> {
    let mut steps = Vec::new();
    let mut rest = field;
    while !rest.is_empty() {
        let (step, after) = match rest.strip_prefix('[') {
            Some(key) => key.split_once(']').unwrap(),
            None => rest.split_at(rest.find(['.', '[']).unwrap_or(rest.len())),
        };
        steps.push(step);
        rest = after.strip_prefix('.').unwrap_or(after);
    }

    steps
}

/// Returns a child of a value, and creates a missing field.
fn child<'v>(parent: &'v mut Value, step: &str) -> &'v mut Value {
    if parent.is_array() { &mut parent[step.parse::<usize>().unwrap()] } else { &mut parent[step] }
}

/// Applies a suggestion to a review. `words` is the value or the field name that the fix suggests,
/// and is parsed as kubectl parses YAML.
fn follow(review: &Value, finding: &Finding, suggestion: &Suggestion, words: &str) -> Value {
    let mut review = review.clone();
    let object = if review["request"]["operation"] == "DELETE" { "oldObject" } else { "object" };
    let mut steps = steps(suggestion.field.as_deref().unwrap_or(&finding.field));
    let last = steps.pop().unwrap();
    let parent = steps.into_iter().fold(&mut review["request"][object], child);
    let suggested = || crate::lint::manifest::read(words).documents[0].root(words).value();

    match suggestion.action {
        FixAction::Write | FixAction::Choose => *child(parent, last) = suggested(),
        FixAction::Rename => {
            let value = parent.as_object_mut().unwrap().remove(last).unwrap();
            parent[suggested().as_str().unwrap()] = value;
        }
        FixAction::Remove => drop(parent.as_object_mut().unwrap().remove(last).unwrap()),
    }

    review
}

/// Counts findings by rule and field.
fn count_by_place<'f>(
    findings: impl Iterator<Item = &'f Finding>,
) -> BTreeMap<(&'f str, &'f str), usize> {
    let mut counts = BTreeMap::new();
    for finding in findings {
        *counts.entry((finding.id, finding.field.as_str())).or_default() += 1;
    }
    counts
}

/// Says what is wrong after a finding's advice was followed: the finding stays, or there is a new
/// error. Returns `None` if the advice has worked.
fn describe_failure(finding: &Finding, before: &Findings, after: &Findings) -> Option<String> {
    let place = (finding.id, finding.field.as_str());
    let remaining = count_by_place(after.all.iter()).get(&place).copied().unwrap_or(0);
    if remaining >= count_by_place(before.all.iter())[&place] {
        return Some("the finding stays".to_owned());
    }

    let known = count_by_place(before.rejecting());
    let new = after.rejecting().find(|new| !known.contains_key(&(new.id, new.field.as_str())));
    new.map(|new| format!("{}: {}", new.field, new.message()))
}

#[test]
fn following_a_fix_removes_its_finding_without_a_new_error() {
    let mut failures = Vec::new();
    let mut fixes = 0;
    let mut edits = 0;
    let mut rules = BTreeSet::new();
    visit_fixtures(|server, name, review| {
        let Some(before) = server.find(review) else { return };
        if name == HAS_A_HIDDEN_MISTAKE {
            return;
        }

        for finding in &before.all {
            // One working choice is enough, since most allowed values need other fields to match.
            let mut choice_failures = Vec::new();
            for (suggestion, words) in finding.fix.suggestions() {
                let after = server.find(&follow(review, finding, suggestion, words)).unwrap();
                let failure = describe_failure(finding, &before, &after);
                let failure = failure.map(|why| {
                    format!(
                        "{name}: {}: {}\n  after {words}: {why}",
                        finding.field,
                        finding.message()
                    )
                });

                if suggestion.action == FixAction::Choose {
                    choice_failures.push(failure);
                } else {
                    failures.extend(failure);
                }
                edits += 1;
            }

            if choice_failures.iter().all(Option::is_some) {
                failures.extend(choice_failures.pop().flatten());
            }

            if finding.fix.suggestions().next().is_some() {
                fixes += 1;
                rules.insert(finding.id);
            }
        }
    });
    println!("followed {fixes} fixes of {} rules and warnings, with {edits} edits", rules.len());

    assert!(
        failures.is_empty(),
        "{} of {edits} edits fail:\n{}",
        failures.len(),
        failures.join("\n")
    );
    assert!(fixes > 300, "only {fixes} fixes of {} rules name an edit", rules.len());
    assert!(rules.len() > 50, "only {fixes} fixes of {} rules name an edit", rules.len());
}

#[test]
fn every_error_has_its_fix_even_if_it_is_a_raised_warning() {
    let has_level = |id: &&str| !WITHOUT_LEVEL.contains(id) && *id != CANONICAL_URL;
    let mut untested: BTreeSet<&str> =
        WARNINGS.iter().map(|warning| warning.id).filter(has_level).collect();
    let raised: Vec<String> = untested.iter().map(|id| format!("{id}=reject")).collect();
    let raised = Levels::new(Setting::parse_all(&raised.join(",")).unwrap()).unwrap();
    let mut errors = 0;
    visit_fixtures(|server, name, review| {
        let as_configured = server.find(review).unwrap_or_default();
        let levels = std::mem::replace(&mut server.settings.levels, raised.clone());
        let with_raised_warnings = server.find(review).unwrap_or_default();
        server.settings.levels = levels;

        for error in as_configured
            .all
            .iter()
            .chain(&with_raised_warnings.all)
            .filter(|finding| finding.level == RuleLevel::Reject)
        {
            let fix = error.describe_fix().unwrap_or_default();
            assert!(fix.starts_with(char::is_lowercase), "{name}: {}", error.message());
            assert!(
                error.message().ends_with(&format!("{fix} [{}]", error.id)),
                "{name}: {}",
                error.message()
            );

            untested.remove(error.id);
            errors += 1;
        }
    });

    assert!(errors > 1000, "{errors} errors, and none of {untested:?}");
    assert!(untested.is_empty(), "{errors} errors, and none of {untested:?}");
}

#[test]
fn field_path_is_split_into_steps() {
    assert_eq!(json!(steps("a.b[0].c[d.e/f][1]")), json!(["a", "b", "0", "c", "d.e/f", "1"]));
}

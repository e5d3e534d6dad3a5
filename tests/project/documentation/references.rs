//! Generates the references of commands, annotations, reasons and alerts.

use std::fmt::Write;
use std::fs;
use std::sync::LazyLock;

use etcd_warden::internal::etcd::{ANNOTATIONS, OwnedCondition};
use serde_json::Value;

use super::generated::{blesses, check_part, path};
use crate::support::process;

fn run(words: &[&str]) -> String {
    let output = process::program().args(words).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the first word of each entry in a list of commands.
fn names(list: &str) -> impl Iterator<Item = &str> {
    let entries = list.lines().filter_map(|line| line.strip_prefix("  ")?.split([' ', ',']).next());
    entries.filter(|name| !name.is_empty() && *name != "help")
}

/// Splits a help into its headings, flags and paragraphs, each with the lines that continue it.
fn entries(help: &str) -> Vec<String> {
    let mut entries: Vec<String> = Vec::new();
    for line in help.lines().map(str::trim_end) {
        if entries.is_empty() || line.starts_with(char::is_uppercase) || is_flag(line) {
            entries.push(String::new());
        }
        entries.last_mut().unwrap().extend([line, "\n"]);
    }
    entries
}

fn is_flag(entry: &str) -> bool {
    entry.starts_with("  -") || entry.starts_with("      --")
}

/// The flags for waiting and for a store, which many commands describe in the same words.
static SHARED: LazyLock<Vec<String>> = LazyLock::new(|| {
    let names = [
        "--timeout",
        "--no-wait",
        "--output",
        "--credentials",
        "--endpoint-url",
        "--encryption-key",
    ];
    let of = |words: &[&str], names: &[&str]| {
        let mut all = entries(&run(words));
        all.retain(|entry| is_flag(entry) && names.iter().any(|name| usage(entry).contains(name)));
        all
    };
    [of(&["help", "restart"], &names[..3]), of(&["help", "backup", "list"], &names[3..])].concat()
});

/// Returns a flag without its description.
fn usage(entry: &str) -> &str {
    let line = entry.lines().next().unwrap_or_default();
    let start = line.len() - line.trim_start().len();
    line[start..].find("  ").map_or(line, |end| &line[..start + end])
}

/// Removes the flags that name the Kubernetes cluster with the headings that this leaves empty, and
/// the descriptions of shared flags.
fn without_shared_flags(help: &str) -> String {
    let (mut text, mut heading, mut unprinted) = (String::new(), String::new(), None);
    for entry in entries(help) {
        if entry.ends_with(":\n") && entry.lines().count() == 1 {
            (heading, unprinted) = (entry.clone(), Some(entry));
            continue;
        }

        let is_named = |flag: &&str| entry.trim_start().starts_with(flag);
        let names_cluster = ["-n, --namespace", "--kubeconfig", "--context"].iter().any(is_named);
        if heading == "Which Etcd:\n" && names_cluster || is_named(&"-h, --help") {
            continue;
        }

        let own_heading = unprinted.take().filter(|_| is_flag(&entry));
        let is_headed = own_heading.is_some()
            || entry.lines().next().is_some_and(|line| !is_flag(line) && line.ends_with(':'));
        text.extend([
            if is_headed && !text.ends_with("\n\n") { "\n" } else { "" },
            &own_heading.unwrap_or_default(),
        ]);

        if SHARED.iter().any(|shared| shared.split_whitespace().eq(entry.split_whitespace())) {
            text.extend([usage(&entry), if entry.ends_with("\n\n") { "\n\n" } else { "\n" }]);
        } else {
            text.push_str(&entry);
        }
    }

    text
}

/// Returns the complete help of a command, and of the commands below it.
fn help_page(words: &[&str]) -> String {
    let help = run(&[&["help"], words].concat());
    let page = format!(
        "{} `{}`\n\n```text\n{}```\n",
        "#".repeat(words.len()),
        words.join(" "),
        without_shared_flags(&help)
    );
    let list = help.split("\n\n").find(|part| part.starts_with("Commands:")).unwrap_or_default();
    names(list).fold(page, |page, name| page + "\n" + &help_page(&[words, &[name]].concat()))
}

#[test]
fn every_command_has_a_page() {
    let help = run(&["help"]);
    let (mut index, mut contents) = (String::new(), String::new());
    for group in help.split("\n\n").skip(2).take_while(|part| !part.starts_with("Options:")) {
        let _ = write!(index, "## {}\n\n", group.split(':').next().unwrap());
        for (name, line) in names(group).zip(group.lines().skip(1)) {
            let _ = writeln!(
                index,
                "- [`{name}`](commands/{name}.md): {}",
                line.rsplit("  ").next().unwrap().trim()
            );
            let _ = writeln!(contents, "  - [`{name}`](commands/{name}.md)");

            let file = format!("docs/commands/{name}.md");
            if blesses() && !path(&file).exists() {
                fs::write(path(&file), "<!-- help: generated -->\n<!-- help: end -->\n").unwrap();
            }
            check_part(&file, "help", &help_page(&[name]));
        }

        index.push('\n');
    }

    assert!(help_page(&["serve"]).contains("--tls-cert"));
    assert!(help_page(&["backup"]).contains("## `backup restore`"));
    assert_eq!(fs::read_dir(path("docs/commands")).unwrap().count(), contents.lines().count());

    check_part("docs/flags.md", "commands", &index);
    let shared: Vec<&str> = SHARED.iter().map(|entry| entry.trim_end()).collect();
    check_part("docs/flags.md", "shared", &format!("```text\n{}\n```\n", shared.join("\n")));
    check_part("docs/SUMMARY.md", "commands", &(contents + "  "));
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn link_to_steps(page: &Value) -> String {
    text(page).strip_prefix("docs/").map_or_default(|page| format!(" [Steps]({page})"))
}

#[test]
fn every_reason_is_documented_and_each_bad_one_has_steps() {
    let reasons: Vec<Value> =
        serde_json::from_str(&run(&["explain", "--reasons", "-o", "json"])).unwrap();
    let mut of_members = String::from("## Why a member waits\n\n| reason | meaning |\n|---|---|\n");
    let mut of_conditions = String::from(
        "\n## Reasons of conditions\n\n| reason | condition | meaning |\n|---|---|---|\n",
    );
    for reason in &reasons {
        let id = text(&reason["id"]);
        let meaning = text(&reason["summary"]).to_owned() + &link_to_steps(&reason["steps"]);
        let conditions: Vec<&str> =
            reason["conditions"].as_array().unwrap().iter().map(text).collect();
        let Some(first) = conditions.first() else {
            let _ = writeln!(of_members, "| `{id}` | {meaning} |");
            continue;
        };

        let status = text(&reason["status"]);
        let condition = OwnedCondition {
            kind: (*first).to_owned(),
            status: status.to_owned(),
            ..Default::default()
        };
        assert!(!condition.is_bad() || reason["steps"].is_string(), "{id} has no steps");
        let _ = writeln!(
            of_conditions,
            "| `{id}` | `{}` {status} | {meaning} |",
            conditions.join("`, `")
        );
    }

    check_part("docs/reasons.md", "reasons", &(of_members + &of_conditions));
}

#[test]
fn every_alert_is_documented_with_its_steps() {
    let rules: Value = serde_saphyr::from_str(include_str!(
        "../../../manifests/components/monitoring/alerts.yaml"
    ))
    .unwrap();
    let without_templates = |value: &Value| -> String {
        let name = |template: &str| {
            template
                .split_whitespace()
                .next()
                .unwrap()
                .rsplit(['.', '$'])
                .next()
                .unwrap()
                .to_uppercase()
        };
        let pieces = text(value).split("{{").map(|piece| {
            piece
                .split_once("}}")
                .map_or_else(|| piece.to_owned(), |(template, rest)| name(template) + rest)
        });
        super::fields::markdown(&pieces.collect::<String>())
    };

    let mut page = String::new();
    for rule in rules["spec"]["groups"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|group| group["rules"].as_array().unwrap())
    {
        let [summary, description] =
            ["summary", "description"].map(|key| without_templates(&rule["annotations"][key]));
        let steps = link_to_steps(&rule["annotations"]["runbook"]);
        assert!(!steps.is_empty(), "{} has no runbook", rule["alert"]);

        let after = rule["for"].as_str().map_or_default(|time| format!(", after {time}"));
        let _ = write!(
            page,
            "## {}\n\n**{summary}** {description}{steps}\n\nSeverity: {}{after}: `{}`\n\n",
            text(&rule["alert"]),
            text(&rule["labels"]["severity"]),
            text(&rule["expr"])
        );
    }

    check_part("docs/alerts.md", "alerts", &page);
}

#[test]
fn every_annotation_is_documented() {
    let mut page = String::new();
    for annotation in ANNOTATIONS {
        let by = if annotation.needs_controller {
            "etcd-warden's controller; etcd-druid ignores it"
        } else if annotation.name == "etcd-warden.dev/allow-quorum-loss" {
            "the admission server, and by etcd-warden's controller"
        } else {
            "the admission server"
        };

        let (name, effect, values) =
            (annotation.name, annotation.effect, super::fields::markdown(annotation.values));
        let _ = write!(page, "## `{name}`\n\n{effect}\n\n- Value: {values}\n- Read by {by}\n\n");
    }

    check_part("docs/annotations.md", "annotations", &page);
}

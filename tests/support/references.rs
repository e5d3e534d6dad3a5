//! Generates the references of commands and annotations.

use std::fmt::Write;
use std::process::Command;

use etcd_warden::etcd::ANNOTATIONS;

use super::generated::check_part;

/// Writes the complete help of a command, and of the commands below it.
fn write_help(words: &[&str], page: &mut String) {
    let help = Command::new(env!("CARGO_BIN_EXE_etcd-warden")).arg("help").args(words).output().unwrap();
    let help = String::from_utf8(help.stdout).unwrap();
    let shown = help.lines().fold(String::new(), |text, line| text + line.trim_end() + "\n");
    let title = if words.is_empty() { "etcd-warden".to_owned() } else { words.join(" ") };
    let _ = write!(page, "{} `{title}`\n\n```text\n{shown}```\n\n", "#".repeat(words.len().max(1) + 1));
    let listed =
        help.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
    let names =
        listed.filter(|line| !line.starts_with("   ")).filter_map(|line| line.split_whitespace().next());
    for name in names.filter(|name| *name != "help") {
        write_help(&[words, &[name]].concat(), page);
    }
}

#[test]
fn every_command_is_documented() {
    let mut page = String::new();
    write_help(&[], &mut page);
    assert!(
        ["## `serve`", "### `backup restore`", "--tls-cert"].iter().all(|part| page.contains(part)),
        "{page}"
    );
    check_part("docs/flags.md", "commands", &page);
}

#[test]
fn every_annotation_is_documented() {
    let mut page = String::new();
    for annotation in ANNOTATIONS {
        let by = if annotation.needs_controller {
            "etcd-warden's controller; etcd-druid ignores it"
        } else {
            "the admission server"
        };
        let (name, effect, values) =
            (annotation.name, annotation.effect, super::fields::markdown(annotation.values));
        let _ = write!(page, "## `{name}`\n\n{effect}\n\n- Value: {values}\n- Read by {by}\n\n");
    }
    check_part("docs/annotations.md", "annotations", &page);
}

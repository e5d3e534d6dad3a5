//! Tests that every test runs in a tier of `tests/run`, and every tier in a workflow.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::Value;
use walkdir::WalkDir;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// A row of the table of tiers.
struct Tier {
    name: &'static str,
    gate: &'static str,
    group: &'static str,
    programs: Vec<&'static str>,
}

fn read_tiers() -> Vec<Tier> {
    let table = include_str!("../scripts/tiers.sh").split('"').nth(1).unwrap();
    let read_row = |row: &'static str| {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        Tier {
            name: cells[0],
            gate: cells[1],
            group: cells[2],
            programs: cells[4].split(' ').collect(),
        }
    };
    table.lines().skip(1).map(read_row).collect()
}

/// Returns each call of `.ci/run` and `tests/run` in a workflow.
fn list_calls(name: &str) -> Vec<String> {
    let file = Path::new(ROOT).join(".github/workflows").join(name);
    let workflow: Value = serde_saphyr::from_str(&fs::read_to_string(file).unwrap()).unwrap();
    let mut commands = Vec::new();
    for job in workflow["jobs"].as_object().unwrap().values() {
        if let Some(matrix) = job["with"]["commands"].as_str() {
            commands.extend(serde_json::from_str::<Vec<String>>(matrix).unwrap());
        }
        for step in job["steps"].as_array().into_iter().flatten() {
            commands.extend(step["run"].as_str().map(|run| run.trim_start_matches("./").into()));
        }
    }

    commands.retain(|command| command.starts_with("tests/run") || command.starts_with(".ci/run"));
    commands
}

#[test]
fn changes_and_releases_pass_the_gates_of_ci_run() {
    assert_eq!(list_calls("test.yml"), [".ci/run"]);
    assert!(list_calls("release.yml").contains(&".ci/run full".to_owned()));
}

#[test]
fn every_tier_runs_for_each_change_or_each_night() {
    let tiers = read_tiers();
    let mut nightly = BTreeSet::new();
    for call in list_calls("nightly.yml") {
        let words = call.split(' ').skip(1).take_while(|word| *word != "--");
        for word in words.filter(|word| *word != "--long") {
            let is_named = |tier: &&Tier| [tier.name, tier.gate, tier.group].contains(&word);
            let named: Vec<&str> = tiers.iter().filter(is_named).map(|tier| tier.name).collect();
            assert!(!named.is_empty(), "there is no tier {word}");
            nightly.extend(named);
        }
    }

    for Tier { name, gate, .. } in tiers {
        assert!(["change", "full", "nightly"].contains(&gate), "{name}: there is no gate {gate}");
        assert!(gate == "change" || nightly.contains(name), "add {name} to nightly.yml");
    }
}

/// Checks the tests in the source files of a program. Returns their number.
fn check_tests(program: &str, sources: &Path) -> usize {
    let is_in_cargo_test =
        !include_str!("../../Cargo.toml").contains(&format!("name = \"{program}\"\ntest = false"));
    let tiers = read_tiers();
    let mut count = 0;
    for file in WalkDir::new(sources).into_iter().map(|entry| entry.unwrap().into_path()) {
        if file.extension().is_none_or(|extension| extension != "rs") {
            continue;
        }

        let text = fs::read_to_string(&file).unwrap();
        let find = |start: &'static str| {
            text.lines().map(str::trim).filter(move |line| line.starts_with(start))
        };
        let remedy = format!(
            r#"{}: write #[ignore = "needs …: tests/run TIER"], with a tier of {program}"#,
            file.display()
        );

        for attribute in find("#[ignore") {
            let named = tiers
                .iter()
                .find(|tier| attribute.ends_with(&format!(": tests/run {}\"]", tier.name)));
            // The tier `essentials` only repeats tests of others.
            assert!(
                named.is_some_and(
                    |tier| tier.name != "essentials" && tier.programs.contains(&program)
                ),
                "{remedy}"
            );
        }

        let tests = find("#[test]").chain(find("#[tokio::test")).count();
        assert!(is_in_cargo_test || find("#[ignore").count() == tests, "{remedy}");
        count += tests;
    }

    count
}

#[test]
fn every_test_runs_in_a_tier() {
    let mut count = check_tests("etcd_warden", &Path::new(ROOT).join("src"));
    for path in
        fs::read_dir(Path::new(ROOT).join("tests")).unwrap().map(|entry| entry.unwrap().path())
    {
        count += check_tests(path.file_stem().unwrap().to_str().unwrap(), &path);
    }
    assert!(count > 1500, "{count}");
}

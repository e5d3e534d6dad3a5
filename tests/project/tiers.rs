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
    group: &'static str,
    programs: Vec<&'static str>,
}

fn read_tiers() -> Vec<Tier> {
    let table = include_str!("../scripts/tiers.sh").split('"').nth(1).unwrap();
    let read_row = |row: &'static str| {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        Tier { name: cells[0], group: cells[1], programs: cells[3].split(' ').collect() }
    };
    table.lines().skip(1).map(read_row).collect()
}

/// Returns the arguments of each call of `tests/run` in a workflow.
fn list_calls(workflow: &Value) -> Vec<String> {
    let mut calls = Vec::new();
    for job in workflow["jobs"].as_object().unwrap().values() {
        if let Some(matrix) = job["with"]["tiers"].as_str() {
            calls.extend(serde_json::from_str::<Vec<String>>(matrix).unwrap());
        }
        for step in job["steps"].as_array().into_iter().flatten() {
            let command = step["run"].as_str().unwrap_or_default().trim_start_matches("./");
            calls.extend(command.strip_prefix("tests/run ").map(str::to_owned));
        }
    }

    calls
}

#[test]
fn every_tier_runs_in_a_workflow() {
    let tiers = read_tiers();
    let mut run = BTreeSet::new();
    for file in fs::read_dir(Path::new(ROOT).join(".github/workflows")).unwrap() {
        let workflow =
            serde_saphyr::from_str(&fs::read_to_string(file.unwrap().path()).unwrap()).unwrap();
        for call in list_calls(&workflow) {
            for word in
                call.split(' ').take_while(|word| *word != "--").filter(|word| *word != "--long")
            {
                let named: Vec<_> =
                    tiers.iter().filter(|tier| tier.name == word || tier.group == word).collect();
                assert!(!named.is_empty(), "there is no tier {word}");
                run.extend(named.iter().map(|tier| tier.name));
            }
        }
    }

    assert_eq!(run, tiers.iter().map(|tier| tier.name).collect());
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

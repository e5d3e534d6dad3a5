//! Tests that the documentation of rules, flags and metrics matches the code.
//!
//! `BLESS=1 cargo test --test project documentation` writes the generated parts again.
//! `BLESS=pictures` also renews the screenshots, which needs Node.js and Chromium.

mod examples;
mod fields;
mod generated;
mod pages;
mod references;

mod pictures;
mod sample;
mod selectors;
mod tour;

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::fmt::Write;
    use std::fs;
    use std::sync::Arc;

    use etcd_warden::internal::audit::{ClusterLog, RejectionEvents};
    use etcd_warden::internal::crd::{BOUNDS, Enforcement, TYPE_RULE, validations};
    use etcd_warden::internal::lint::{LINT_RULES, entries};
    use etcd_warden::internal::managed;
    use etcd_warden::internal::rules::{RULES, WARNINGS};
    use etcd_warden::rules::Group;
    use serde_json::Value;

    use etcd_warden::internal::{controller, lease, stored_etcds, telemetry};

    use super::generated::{blesses, check_part, path};
    use crate::support::{client, process, start};

    /// Returns tables of all rules and warnings, by chapter.
    fn tables() -> String {
        let mut text = String::new();
        for group in Group::ALL.into_iter().filter(|group| *group != Group::Files) {
            let _ = write!(
                text,
                "### {}\n\n| rule | runs on | demands |\n|---|---|---|\n",
                group.title()
            );
            for rule in RULES.iter().filter(|rule| rule.group == group) {
                let _ =
                    writeln!(text, "| {} | {} | {} |", linked(rule.id), rule.runs(), rule.summary);
            }

            let warnings: Vec<_> =
                WARNINGS.iter().filter(|warning| warning.group == group).collect();
            if !warnings.is_empty() {
                text.push_str("\n| warning | given on | when |\n|---|---|---|\n");
            }

            for warning in warnings {
                let _ = writeln!(
                    text,
                    "| {} | {} | {} |",
                    linked(warning.id),
                    warning.runs(),
                    warning.summary
                );
            }
            text.push('\n');
        }

        text
    }

    fn linked(id: &str) -> String {
        format!("[`{id}`](rules/{id}.md)")
    }

    /// Returns a table that shows how the custom resource definition enforces each rule.
    fn enforcement_table() -> String {
        let mut text =
            String::from("| rule | full | structural | not seen by the CRD |\n|---|---|---|---|\n");
        for rule in RULES {
            let (id, by) = (rule.id, Enforcement::of(rule.id));
            let full = match (by.schema, by.cel) {
                (true, true) => "schema, CEL",
                (true, false) => "schema",
                (false, true) => "CEL",
                (false, false) => "",
            };

            let structural = match (by.structural, rule.id == TYPE_RULE) {
                (true, _) => "CEL",
                (_, true) => "schema",
                _ => "",
            };
            let _ = writeln!(
                text,
                "| [`{id}`]({id}.md) | {full} | {structural} | {} |",
                rule.beyond_crd.unwrap_or_default()
            );
        }

        text
    }

    #[test]
    fn enforcement_by_the_crd_is_documented() {
        check_part("docs/rules/crd.md", "walls", &enforcement_table());
    }

    /// A rule that the CRD doesn't enforce must name the reason.
    #[test]
    fn every_rule_is_enforced_by_the_crd_or_says_why_not() {
        for rule in RULES {
            let by = Enforcement::of(rule.id);
            assert!(
                by.schema || by.cel || rule.beyond_crd.is_some(),
                "{} is nowhere in the CRD",
                rule.id
            );
        }

        let ids: BTreeSet<&str> = RULES.iter().map(|rule| rule.id).collect();
        let named = BOUNDS.iter().filter_map(|bound| bound.rule);
        for id in named.chain(validations().iter().map(|validation| validation.rule)) {
            assert!(ids.contains(id), "the CRD names {id}, which is no rule");
        }
    }

    /// The table of contents of the site has all pages. mdBook ignores the others.
    #[test]
    fn table_of_contents_is_complete() {
        let mut rules = String::new();
        for id in entries().map(|entry| entry.id) {
            let _ = writeln!(rules, "  - [`{id}`](rules/{id}.md)");
        }

        check_part("docs/SUMMARY.md", "pages", &(rules + "  "));
        let contents = fs::read_to_string(path("docs/SUMMARY.md")).unwrap();
        let files = fs::read_dir(path("docs")).unwrap().map(|entry| entry.unwrap().file_name());
        for name in files.filter_map(|name| name.into_string().ok()) {
            let Some(page) = name.strip_suffix(".md").filter(|page| *page != "SUMMARY") else {
                continue;
            };
            assert!(contents.contains(&format!("]({page}.md)")), "{page} isn't in docs/SUMMARY.md");
        }
    }

    /// The page on operating explains every condition that the controller writes, and names only
    /// alerts that exist.
    #[test]
    fn operating_page_matches_conditions_and_alerts() {
        let text = fs::read_to_string(path("docs/status.md")).unwrap();
        for condition in controller::conditions() {
            assert!(text.contains(&format!("\n| `{condition}` |")), "{condition} isn't explained");
        }

        let alerts =
            fs::read_to_string(path("manifests/components/monitoring/alerts.yaml")).unwrap();
        for word in text.split('`').filter(|word| word.starts_with("EtcdWarden")) {
            assert!(alerts.contains(&format!("alert: {word}\n")), "there is no alert {word}");
        }
    }

    /// The manifests must contain the definition that the program prints.
    #[test]
    fn manifests_contain_the_current_definition() {
        const FILE: &str = "manifests/crd/etcds.yaml";

        let command = ["crd", "--validation", "structural"];
        let output = process::program().args(command).output().unwrap();
        let head = format!("# Made by: etcd-warden {}\n", command.join(" "));
        let printed = head + &String::from_utf8(output.stdout).unwrap();

        if blesses() {
            fs::write(path(FILE), &printed).unwrap();
        }

        let installed = fs::read_to_string(path(FILE)).unwrap();
        assert!(
            installed == printed,
            "{FILE}: run BLESS=1 cargo test --test project documentation"
        );
    }

    /// Returns the exit status and the output of `lint` about an example.
    fn lint(example: &str) -> (Option<i32>, String) {
        let mut command = process::program();
        let command = command.args(["lint", &format!("examples/{example}")]);
        let is_for_controller = ["production.yaml", "cluster.yaml"].contains(&example);
        let output =
            command.args(is_for_controller.then_some("--with-controller")).output().unwrap();
        (output.status.code(), String::from_utf8(output.stdout).unwrap())
    }

    /// The documentation shows what `lint` prints about an example.
    #[test]
    fn output_of_lint_is_up_to_date() {
        let (status, output) = lint("join-broken.yaml");
        assert_eq!(status, Some(1));
        let shown = format!("```text\n$ etcd-warden lint examples/join-broken.yaml\n{output}```\n");
        check_part("docs/lint.md", "lint", &shown);
    }

    #[test]
    fn other_examples_have_no_errors() {
        let mut examples = BTreeSet::new();
        for entry in fs::read_dir(path("examples")).unwrap() {
            let name = entry.unwrap().file_name().into_string().unwrap();
            if ["demo", "demo-cluster.sh", "verdict.jq"].contains(&name.as_str()) {
                continue;
            }

            let (status, output) = lint(&name);
            assert_eq!(status == Some(0), !name.contains("broken"), "{name}: {output}");
            examples.insert(name);
        }

        assert!(examples.len() >= 3, "{examples:?}");
    }

    /// The page's configuration of pre-commit must name this repository and one of its hooks.
    #[test]
    fn pre_commit_hook_of_the_page_exists() {
        let page = fs::read_to_string(path("docs/lint.md")).unwrap();
        let (_, rest) = page.split_once("# .pre-commit-config.yaml\n").unwrap();
        let shown: Value = serde_saphyr::from_str(rest.split("```").next().unwrap()).unwrap();
        let hooks = fs::read_to_string(path(".pre-commit-hooks.yaml")).unwrap();
        let held: Value = serde_saphyr::from_str(&hooks).unwrap();
        let used = &shown["repos"][0];
        assert_eq!(used["hooks"][0]["id"], held[0]["id"]);
        assert!(used["repo"].as_str().unwrap().ends_with("/etcd-warden"), "{used}");
        assert!(used["rev"].is_string(), "{used}");

        let mut words = held[0]["entry"].as_str().unwrap().split(' ').skip(1).collect::<Vec<_>>();
        words.extend(
            used["hooks"][0]["args"].as_array().unwrap().iter().map(|word| word.as_str().unwrap()),
        );
        words.push("examples/cluster.yaml");
        let mut command = process::program();
        let status = command.args(words).status().unwrap();
        assert!(status.success());
    }

    /// The documentation lists the findings that only `lint` reports.
    #[test]
    fn findings_of_lint_are_documented() {
        let mut table = String::from("| id | level | when |\n|---|---|---|\n");
        for rule in LINT_RULES {
            let (id, level, summary) = (rule.id, rule.level.name(), rule.summary);
            let _ = writeln!(table, "| [`{id}`](rules/{id}.md) | {level} | {summary} |");
        }
        check_part("docs/lint-reference.md", "own", &table);
    }

    #[test]
    fn every_rule_of_the_table_is_listed() {
        check_part("docs/rules.md", "rules", &tables());
    }

    #[test]
    fn ids_are_unique_and_well_formed() {
        let mut ids = BTreeSet::new();
        for id in etcd_warden::internal::rules::ids().chain(LINT_RULES.iter().map(|rule| rule.id)) {
            assert!(ids.insert(id), "{id} stands twice");
            let well_formed =
                id.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-');
            assert!(well_formed, "{id}");
            assert!(id.starts_with(|c: char| c.is_ascii_lowercase()), "{id}");
        }

        for summary in RULES
            .iter()
            .map(|rule| rule.summary)
            .chain(WARNINGS.iter().map(|warning| warning.summary))
            .chain(LINT_RULES.iter().map(|rule| rule.summary))
        {
            // A summary becomes a cell of a generated table.
            assert!(!summary.contains('|'), "{summary}");
        }
    }

    /// Returns what bash completes for these words, of which the last one is incomplete. Sets up
    /// completion as the documentation shows it.
    fn completed(words: &[&str]) -> Vec<String> {
        let ask = r#"eval "$("$0" completions bash)"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1))
            function=$(complete -p etcd-warden | sed 's/.* -F \([^ ]*\) .*/\1/')
            "$function" "$1" "${COMP_WORDS[COMP_CWORD]}" "${COMP_WORDS[COMP_CWORD - 1]}"
            printf '%s\n' "${COMPREPLY[@]}""#;
        let mut bash = process::isolated("bash", &path(""));
        let output =
            bash.args(["-c", ask, env!("CARGO_BIN_EXE_etcd-warden")]).args(words).output().unwrap();
        String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
    }

    #[test]
    fn bash_completes_commands_ids_flags_and_their_values() {
        for (words, expected) in [
            (&["etcd-warden", "expl"][..], "explain"),
            (&["etcd-warden", "explain", "bootstrap-peer-url-s"], "bootstrap-peer-url-scheme"),
            (&["etcd-warden", "serve", "--tls-"], "--tls-cert"),
            (&["etcd-warden", "crd", "--validation", "str"], "structural"),
            (&["etcd-warden", "audit", "list", "--rule", "por"], "ports"),
            (
                &["etcd-warden", "audit", "summary", "--rule", "bootstrap-peer-url-s"],
                "bootstrap-peer-url-scheme",
            ),
            (&["etcd-warden", "audit", "list", "--decision", "war"], "warned"),
        ] {
            let offered = completed(words);
            assert!(offered.iter().any(|word| word == expected), "{words:?}: {offered:?}");
        }
    }

    /// Returns the generated part of `docs/metrics.md` that lists a metric. Each part says which
    /// process serves its metrics.
    fn part_of_metric(name: &str) -> &'static str {
        match name.trim_start_matches("etcd_warden_").split('_').next() {
            Some("build" | "log") => "process",
            Some("cache" | "stored") => "stored",
            Some("ca" | "leaves" | "leader" | "lease") => "certificates",
            Some("audit") if name.contains("_cluster_") => "records",
            Some("rejection") => "records",
            Some("reconcile" | "reconciles" | "etcd" | "etcds") => "controller",
            Some("controller") if name.starts_with("etcd_warden_") => "controller",
            _ => "server",
        }
    }

    /// The documentation lists the metrics of each process, with their types and descriptions.
    #[tokio::test(flavor = "multi_thread")]
    async fn the_metrics_are_documented() {
        let server = start(|config| {
            let attached = &mut config.attached.metrics;
            attached.push(Arc::new(telemetry::register));
            attached.push(Arc::new(|registry| stored_etcds::Metrics::default().register(registry)));
            attached.push(Arc::new(|registry| ClusterLog::default().register(registry)));
            attached.push(Arc::new(|registry| RejectionEvents::default().register(registry)));
            attached.push(Arc::new(|registry| managed::Metrics::default().register(registry)));
            attached.push(Arc::new(|registry| lease::Metrics::default().register(registry)));
            attached.push(Arc::new(|registry| controller::Metrics::default().register(registry)));
            attached.push(Arc::new(|registry| {
                lease::Metrics::default().register_for_controller(registry);
            }));
        });

        let mut text = server.probe("/metrics").await.body;
        // Only the program has levels, and checks stored Etcds.
        let (directory, stored) =
            (tempfile::tempdir().unwrap(), path("fixtures/druid-prefix/STORED.json"));
        let flags = ["--rule-levels=ports=warn", "--stored-etcds", stored.to_str().unwrap()];
        let program = process::spawn(directory.path(), &flags);
        let more = client::plain(program.probes, "/metrics").await.body;
        let is_missing = |line: &&str| {
            line.contains("etcd_warden_stored_") || line.contains("etcd_warden_rule_level")
        };
        text.extend(more.lines().filter(is_missing).map(|line| format!("{line}\n")));

        let mut tables = BTreeMap::<&str, String>::new();
        for help in text.lines().filter_map(|line| line.strip_prefix("# HELP ")) {
            let (name, meaning) = help.split_once(' ').unwrap();
            let kind = text
                .lines()
                .find_map(|line| line.strip_prefix(&format!("# TYPE {name} ")))
                .unwrap();
            let suffix = match kind {
                "counter" => "_total",
                "info" => "_info",
                _ => "",
            };

            let series = format!("{name}{}{{", if kind == "histogram" { "_count" } else { suffix });
            let labels =
                text.lines().find_map(|line| line.strip_prefix(&series)).unwrap_or_default();
            let labels: Vec<&str> =
                labels.split(',').filter_map(|label| Some(label.split_once('=')?.0)).collect();

            // The program runs without a controller and without self-managed certificates.
            let part = part_of_metric(name);
            let is_served = more.contains(&format!("# HELP {name} "));
            assert_eq!(is_served, ["process", "server", "stored"].contains(&part), "{name}");

            let _ = writeln!(
                tables.entry(part).or_default(),
                "| `{name}{suffix}` | {kind} | {} | {meaning} |",
                labels.join(", ")
            );
        }

        let head = "| metric | type | labels | what it counts |\n|---|---|---|---|\n";
        for (part, rows) in tables {
            check_part("docs/metrics.md", part, &format!("{head}{rows}"));
        }
    }
}

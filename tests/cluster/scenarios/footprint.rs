//! What each installation intercepts, as kustomize and Helm build it.

use std::collections::BTreeSet;

use crate::harness::chart::{Chart, kustomized, objects};
use crate::harness::installed::{HOME, manifests};
use crate::support::footprint::{Interception, check_footprint};

/// Each installation contains the one before it.
const INSTALLATIONS: [(&str, &str); 3] = [
    ("webhook-only", "webhookOnly=true"),
    ("next-to-druid", "nextToDruid=true"),
    ("standalone", "namespaces=shop"),
];

fn check(yaml: &str) -> Vec<Interception> {
    check_footprint(&objects(yaml).into_values().collect::<Vec<_>>())
}

fn list_resources(rules: &[Interception], is_foreign: bool) -> BTreeSet<String> {
    rules
        .iter()
        .filter(|rule| rule.is_foreign == is_foreign)
        .flat_map(|rule| rule.resources.clone())
        .collect()
}

#[test]
#[ignore = "needs kubectl and Helm: tests/run smoke"]
fn installations_intercept_what_the_manual_says() {
    let manual = std::fs::read_to_string(manifests("../docs/install.md")).unwrap();
    let chart = Chart::package();
    let mut smaller = Vec::new();
    for (folder, value) in INSTALLATIONS {
        let rules = check(&kustomized(folder, &[]));
        let of_chart = check(&chart.template(HOME, &[value]).ok());
        let [own, foreign] = [false, true].map(|is_foreign| {
            let resources = list_resources(&rules, is_foreign);
            assert_eq!(list_resources(&of_chart, is_foreign), resources, "{value}");
            let added = &resources - &list_resources(&smaller, is_foreign);
            Vec::from_iter(added).join(", ")
        });

        let row = format!("| `{folder}` | {own} | {foreign} |");
        assert!(manual.contains(&row), "docs/install.md lacks {row}");
        smaller = rules;
    }

    for component in std::fs::read_dir(manifests("components")).unwrap() {
        check(&kustomized("standalone", &[component.unwrap().file_name().to_str().unwrap()]));
    }
    check(&chart.template(HOME, &["warnOnly=true", "certManager=true"]).ok());
}

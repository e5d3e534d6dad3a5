//! Tests that the manual names what our CRD has, and no release of etcd-druid.

use std::collections::BTreeSet;

use etcd_warden::internal::crd::Strength;

use super::facts::{Fact, Facts};
use crate::harness::druid::releases;

const PAGE: &str = include_str!("../../../docs/rules/crd.md");

/// The differences in fields that both have: the keyword, a field that contains it, and the first
/// cell of the page's row.
const ROWS: [(&str, &str, &str); 9] = [
    ("default", "spec", "defaults"),
    ("default", "status", "a new Etcd's status"),
    ("pattern", "spec", "patterns"),
    ("maxProperties", "spec", "bounds on texts and maps"),
    ("maxLength", "spec", "bounds on texts and maps"),
    ("minimum", "spec.replicas", "`replicas`"),
    ("unique", "spec.etcd.bootstrapWithExistingCluster", "source members and advertised URLs"),
    ("unique", "spec.etcd.additionalAdvertisePeerURLs", "source members and advertised URLs"),
    ("x-kubernetes-preserve-unknown-fields", "spec", "`volumes`, `env`, `volumeMounts`"),
];

#[test]
#[ignore = "needs etcd-druid's files: tests/run druid"]
fn what_only_our_crd_has_is_documented() {
    let ours = Facts::from_own_crd(Strength::Full);
    let theirs: Vec<Facts> =
        releases().iter().map(|release| Facts::from_crd(&release.crd())).collect();
    let is_added = |fact: &&Fact| !theirs.iter().any(|facts| facts.contains(fact));
    let (fields, keywords): (Vec<&Fact>, Vec<&Fact>) =
        ours.all().filter(is_added).partition(|fact| fact.keyword == "field");

    let first_cells: String = PAGE.lines().filter_map(|line| line.split('|').nth(1)).collect();
    for field in &fields {
        let is_named =
            |added: &&Fact| field.is_within(&added.path) && first_cells.contains(&quote(added));
        assert!(fields.iter().any(is_named), "docs/rules/crd.md lacks {}", field.path);
    }

    let mut used = BTreeSet::new();
    for fact in keywords {
        if fact.is_rule() || fields.iter().any(|added| fact.is_within(&added.path)) {
            continue;
        }

        let mut rows = ROWS.iter();
        let row = rows.find(|(keyword, path, _)| fact.keyword == *keyword && fact.is_within(path));
        let row @ (_, _, cell) = row.unwrap_or_else(|| panic!("{fact} has no row"));
        assert!(PAGE.contains(&format!("\n| {cell} |")), "docs/rules/crd.md lacks {cell}");
        used.insert(row);
    }
    assert_eq!(used.len(), ROWS.len(), "only these rows still apply: {used:?}");
}

fn quote(field: &Fact) -> String {
    format!("`{}`", field.path)
}

//! Tests that every rule and warning has a page in `docs/rules/`, and that the pages show what the
//! program does.

use std::collections::BTreeSet;
use std::fs;

use etcd_warden::internal::crd::{Enforcement, TYPE_RULE};
use etcd_warden::internal::lint::entries;
use etcd_warden::internal::rules::Page;
use etcd_warden::rules::{Entry, Group, Kind};

use super::examples::{answer, base};
use super::generated::{blesses, check_part, path};

/// Pages that belong to no rule or warning.
const OTHER_PAGES: [&str; 1] = ["crd"];
/// Rules and warnings that a small manifest can't show.
const WITHOUT_EXAMPLE: [&str; 9] = [
    "review-incomplete",
    "scale-unchecked",
    "review-typo",
    "etcd-removed",
    "not-judged",
    "more-warnings",
    "unreadable",
    "left-out",
    "join-unknown",
];
/// Warnings about the effects of a deletion, which can't be fixed.
const WITHOUT_FIX: [&str; 2] = ["leaving", "deleted-mid-join"];

fn file(id: &str) -> String {
    format!("docs/rules/{id}.md")
}

/// Reads the page from its file. The program contains the pages as they were when it was built.
fn text(id: &str) -> String {
    fs::read_to_string(path(&file(id))).unwrap()
}

fn ids() -> impl Iterator<Item = &'static str> {
    entries().map(|entry| entry.id)
}

/// Returns the facts that the tables of rules and warnings contain about an entry.
fn facts(entry: &Entry) -> String {
    if entry.group == Group::Files {
        let level = match entry.kind {
            Kind::Rule => "an error",
            Kind::Warning => "a warning",
        };
        let (summary, group) = (entry.summary, entry.group.title());
        return format!(
            "{summary}\n\n- Chapter: {group}\n- Told by `etcd-warden lint` alone, as {level}\n"
        );
    }

    let on = match entry.kind {
        Kind::Rule if entry.summary.starts_with("Off by default") => {
            "With the level `reject`, rejects on"
        }
        Kind::Rule => "Rejects on",
        Kind::Warning => "Warns on",
    };
    let (summary, group, runs) = (entry.summary, entry.group.title(), &entry.runs);
    format!("{summary}\n\n- Chapter: {group}\n- {on}: {runs}\n{}", by_definition(entry))
}

/// Returns how the custom resource definition enforces a rule.
fn by_definition(entry: &Entry) -> String {
    let by = Enforcement::of(entry.id);
    let means: Vec<&str> = [(by.schema, "schema"), (by.cel, "CEL")]
        .iter()
        .filter(|(is, _)| *is)
        .map(|(_, name)| *name)
        .collect();

    if entry.kind == Kind::Warning {
        return String::new();
    }
    if let ([], Some(why)) = (means.as_slice(), entry.beyond_crd) {
        return format!("- Not enforced by [etcd-warden's CRD](crd.md): {why}\n");
    }

    let is_in_both = by.structural || entry.id == TYPE_RULE;
    let variants =
        if is_in_both { "in both variants" } else { "only with `crd --validation full`" };
    let means = means.join(" and ");
    let exception = entry.beyond_crd.map_or_default(|why| format!(", but {why}"));
    format!("- Also enforced by [etcd-warden's CRD](crd.md), {variants} ({means}){exception}\n")
}

#[test]
fn every_id_has_a_page_and_every_page_an_id() {
    let files = fs::read_dir(path("docs/rules")).unwrap().map(|entry| entry.unwrap().file_name());
    let pages: BTreeSet<String> = files
        .filter_map(|name| Some(name.to_string_lossy().strip_suffix(".md")?.to_owned()))
        .collect();
    let known: BTreeSet<String> = ids().chain(OTHER_PAGES).map(str::to_owned).collect();
    assert_eq!(pages, known);
}

#[test]
fn pages_match_the_tables() {
    for entry in entries() {
        check_part(&file(entry.id), "facts", &facts(&entry));
        // The pages in the program are those of the build, so they differ from files that this test
        // has just written.
        assert!(blesses() || entry.page() == Page::read(&text(entry.id)), "{}", entry.id);
    }
}

/// The section "Related" is a list of links to the pages of other ids.
#[test]
fn related_ids_exist_and_differ() {
    for entry in entries() {
        let text = text(entry.id);
        let related = Page::read(&text).section("Related").unwrap().named();
        assert!(!related.is_empty());

        for id in &related {
            assert_ne!(id, entry.id, "{}: {id}", entry.id);
            assert!(ids().any(|known| known == id), "{}: {id}", entry.id);
            assert!(text.contains(&format!("[`{id}`]({id}.md)")), "{}: {id} is no link", entry.id);
        }
    }
}

#[test]
fn every_example_breaks_its_rule_and_no_other() {
    let mut shown = 0;
    for entry in entries().filter(|entry| !WITHOUT_EXAMPLE.contains(&entry.id)) {
        let text = text(entry.id);
        let page = Page::read(&text);
        let answer = answer(&page, page.section("Example").unwrap());
        match entry.kind {
            Kind::Rule => {
                assert_eq!(answer.rules, [entry.id], "{answer:?}");
                let id = format!("[{}]", entry.id);
                assert!(!answer.allowed);
                assert!(answer.violations.iter().all(|line| line.ends_with(&id)));
            }
            Kind::Warning => assert!(answer.allowed && answer.warned() == [entry.id], "{answer:?}"),
        }

        check_part(&file(entry.id), "answer", &answer.shown(&entry));
        shown += 1;
    }

    assert!(shown > 60, "{shown}");
}

#[test]
fn every_fix_is_accepted() {
    for entry in entries() {
        if WITHOUT_EXAMPLE.contains(&entry.id) || WITHOUT_FIX.contains(&entry.id) {
            continue;
        }

        let text = text(entry.id);
        let page = Page::read(&text);
        let section = page.section("Fix").expect(entry.id);

        let answer = answer(&page, section);
        assert!(answer.allowed, "{}: {answer:?}", entry.id);
        assert!(answer.rules.is_empty(), "{}: {answer:?}", entry.id);
        assert!(!answer.warned().contains(&entry.id), "{}: {answer:?}", entry.id);

        // Fixing one problem must not lead the user to the next one.
        assert!(entry.kind == Kind::Rule || answer.warnings.is_empty(), "{}: {answer:?}", entry.id);
    }
}

/// The documentation shows the same Etcd that the examples change.
#[test]
fn documentation_shows_the_base_of_the_examples() {
    let yaml = serde_saphyr::to_string(&base()).unwrap();
    check_part("docs/rules.md", "base", &format!("```yaml\n{yaml}```\n"));
}

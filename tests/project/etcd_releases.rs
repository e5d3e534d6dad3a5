//! Tests that the manifests, the manual and the test beds name the releases of etcd that are in
//! `src/etcd/release.rs`.

use std::fs;
use std::path::{Path, PathBuf};

use etcd_warden::internal::etcd::{EtcdFix, REPOSITORY, Release, default_image};
use strum::IntoEnumIterator as _;
use walkdir::WalkDir;

const COMPATIBILITY: &str = "docs/compatibility.md";
/// The section of that page which says which releases the manual tests of a migration used.
const PAST_TRIALS: &str = "## Migrations";

fn path(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(file)
}

fn read(file: &str) -> String {
    fs::read_to_string(path(file)).expect(file)
}

/// Returns the text files at or below these paths, each with its text.
fn texts(roots: &[&str]) -> Vec<(PathBuf, String)> {
    let entries = roots.iter().flat_map(|root| WalkDir::new(path(root)));
    entries
        .map(|entry| entry.expect("an entry").into_path())
        .filter_map(|file| fs::read_to_string(&file).ok().map(|text| (file, text)))
        .collect()
}

/// Returns the releases of supported minors that a text names.
fn releases_in(text: &str) -> Vec<Release> {
    let minors = Release::tested().map(|release| release.minor);
    text.split(|c: char| !c.is_ascii_digit() && c != '.')
        .filter_map(|word| word.trim_matches('.').parse::<Release>().ok())
        .filter(|release| minors.contains(&release.minor))
        .collect()
}

/// Returns the lines of a page that state facts. Examples of mistakes need outdated releases.
fn statements(page: &str) -> Vec<&str> {
    let mut lines = Vec::new();
    let mut is_in_code = false;
    let mut section = "";
    for line in page.lines() {
        if line.trim_start().starts_with("```") {
            is_in_code = !is_in_code;
        } else if line.starts_with("## ") {
            section = line;
        } else if !is_in_code && section != PAST_TRIALS {
            lines.push(line);
        }
    }
    lines
}

/// Returns the purpose under which the manual's table lists a fix.
fn purpose(fix: EtcdFix) -> Option<&'static str> {
    match fix {
        EtcdFix::BumpsRevision => Some("replay a backup on your machine"),
        EtcdFix::StoresPromotions => Some("run a member, also of a source"),
        EtcdFix::NoKnownDataFault => Some("avoid known faults that damage data"),
        EtcdFix::AddsWithQuorum => Some("add a member while a voter is down"),
        EtcdFix::UpdatesLearner => Some("change a learner's URL with `etcdctl`"),
        EtcdFix::IsolatesUsers => Some("isolate [declared users](users.md)"),
        EtcdFix::ReliableCompactionHash | EtcdFix::ChecksNestedTransactions => None,
    }
}

#[test]
fn chart_and_manifests_have_the_default_image() {
    let image = default_image();
    for (file, line) in [
        ("manifests/chart/values.yaml", format!("\netcdImage: {image}\n")),
        ("manifests/standalone/controller.yaml", format!(" value: {image}\n")),
    ] {
        assert!(read(file).contains(&line), "{file} doesn't have {image}");
    }
}

/// The scenarios replace the examples' image by its text.
#[test]
fn each_image_of_etcd_itself_is_a_tested_release() {
    let tagged = format!("{REPOSITORY}:");
    let roots = ["README.md", "docs", "examples", "manifests", "tests/cluster/scenarios"];
    for (file, text) in texts(&roots) {
        for rest in text.split(&tagged).skip(1) {
            let tag = rest.split(|c: char| !c.is_ascii_alphanumeric() && c != '.').next().unwrap();
            let is_tested = Release::tested().iter().any(|release| tag == format!("v{release}"));
            assert!(is_tested, "{}: {tagged}{tag} is outdated", file.display());
        }
    }
}

#[test]
fn table_of_the_manual_has_the_first_release_of_each_fix() {
    let page = read(COMPATIBILITY);
    for fix in EtcdFix::iter() {
        let Some(purpose) = purpose(fix) else { continue };
        let cells = fix.first_releases().map(|first| match first.patch {
            0 => "any".to_owned(),
            _ => first.to_string(),
        });
        let row = format!("\n| {purpose} | {} |", cells.join(" | "));
        assert!(page.contains(&row), "{COMPATIBILITY} has no row{row}");
    }
}

#[test]
fn manual_advises_releases_with_every_fix() {
    let page = read(COMPATIBILITY);
    let advice = page.lines().find(|line| line.starts_with("Run 3.")).unwrap();
    let advised = releases_in(advice);

    assert_eq!(advised.len(), Release::tested().len(), "{advice}");
    for release in advised {
        for fix in EtcdFix::iter() {
            assert_eq!(release.next_with(fix), None, "{release} lacks {fix:?}");
        }
    }
}

#[test]
fn manual_and_chart_name_no_other_release() {
    let known: Vec<Release> =
        EtcdFix::iter().flat_map(EtcdFix::first_releases).chain(Release::tested()).collect();
    for (file, text) in texts(&["README.md", "docs", "manifests/chart/values.yaml"]) {
        if file.extension().is_none_or(|extension| extension != "md" && extension != "yaml") {
            continue;
        }

        for release in statements(&text).into_iter().flat_map(releases_in) {
            let is_known = release.patch == 0 || known.contains(&release);
            assert!(is_known, "{}: src/etcd/release.rs doesn't have {release}", file.display());
        }
    }
}

#[test]
fn test_beds_are_pinned_to_the_tested_releases() {
    for release in Release::tested() {
        let module = read(&format!("tests/cluster/modules/etcd-{}/go.mod", release.minor));
        let pin = format!("go.etcd.io/etcd/server/v3 v{release} ");
        assert!(module.contains(&pin), "run tests/cluster/pin etcd {release}");
    }
}

//! Notices without a browser that a screenshot is stale: next to each lies a digest of what it was
//! taken of.

use std::fs;
use std::path::Path;
use std::process::Command;

use aws_lc_rs::digest::{SHA256, digest};

use super::generated::{blesses, path};
use super::sample::printed;
use super::tour::Tour;

fn read(files: &[&str]) -> String {
    files.iter().map(|file| fs::read_to_string(path(file)).unwrap()).collect()
}

/// Checks that a picture was taken of `source`. With `BLESS=pictures`, takes it again of the files
/// in `folder`.
fn check_picture(name: &str, folder: &Path, source: &str) {
    let shared = read(&["tests/browser/picture.mjs", "src/admin/ui/page/ui.css"]);
    let current = format!("{:?}\n", digest(&SHA256, (shared + source).as_bytes()));
    let stamp = path(&format!("docs/images/{name}.source"));
    if std::env::var_os("BLESS").is_some_and(|what| what == "pictures") {
        let mut take = Command::new(path("tests/browser/picture"));
        take.arg(name).arg(folder).env("ETCD_WARDEN", env!("CARGO_BIN_EXE_etcd-warden"));
        assert!(take.status().unwrap().success(), "{name}");
        fs::write(stamp, current).unwrap();
    } else if !blesses() {
        let taken = fs::read_to_string(stamp).unwrap();
        assert!(
            taken == current,
            "docs/images/{name}.png: run BLESS=pictures cargo test --test project documentation"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn picture_of_the_rejection_is_up_to_date() {
    let tour = Tour::take().await;
    // The report has the entry, style and script of the live page. Its header has the present time.
    let report = printed(tour.folder.path(), "audit report --html - audit.log");
    let (style, rest) = report.split_once("<header>").unwrap();
    let (_, entry) = rest.split_once("</header>").unwrap();
    check_picture("rejected", tour.folder.path(), &format!("{style}{entry}"));
}

#[test]
fn picture_of_the_backups_is_up_to_date() {
    let folder = tempfile::tempdir().unwrap();
    check_picture(
        "ui",
        folder.path(),
        &read(&["src/admin/ui/page/backups.js", "src/admin/audit/report/page.css"]),
    );
}

//! Checks the volumes that consist of a list of files.

use std::collections::BTreeSet;

use crate::base::text::phrase::{phrase, plain, string, value};
use crate::etcd::Path;
use crate::rules::common::downward;
use crate::rules::common::nodes::has_no_dot_dot;
use crate::rules::finding::{Finding, Report, duplicate};
use crate::rules::input::node::JsonNode;

/// The sources that have a list of files.
const FILE_SOURCES: [&str; 3] = ["secret", "configMap", "downwardAPI"];
const MODE_MAX: u16 = 0o777;

pub(super) fn check(volume: &JsonNode<'_, '_>, report: &mut Report) {
    for kind in FILE_SOURCES {
        check_source(&volume.field(kind), report);
    }
    check_projected(&volume.field("projected"), report);
}

fn check_source(source: &JsonNode<'_, '_>, report: &mut Report) {
    report.add(source.non_empty_field("name").check_object_name());
    report.add(source.non_empty_field("secretName").check_object_name());
    report.add(check_mode(&source.field("defaultMode")));
    let is_downward = matches!(source.path, Path::Field(_, "downwardAPI"));

    for file in source.field("items").items().filter(|file| file.value.is_object()) {
        report.add(file.non_empty_field("key").check_data_key());
        report.add(check_file_name(&file.non_empty_field("path")));
        report.add(check_mode(&file.field("mode")));
        if is_downward {
            check_downward(&file, report);
        }
    }
}

fn check_downward(file: &JsonNode<'_, '_>, report: &mut Report) {
    let resource = file.field("resourceFieldRef");
    if file.field("fieldRef").is_set() == resource.is_set() {
        report.add(
            file.forbidden()
                .because("needs exactly one source")
                .fix("write fieldRef or resourceFieldRef"),
        );
    }

    report.add(resource.require("containerName"));
    downward::check(file, downward::FILE_FIELD_PATHS, report);
}

fn check_file_name(path: &JsonNode<'_, '_>) -> Option<Finding> {
    // The kubelet reserves the names that begin with `..`, such as `..data`.
    let is_valid =
        |path: &str| !path.starts_with('/') && !path.starts_with("..") && has_no_dot_dot(path);
    if !path.fails(is_valid) {
        return None;
    }
    let fix = phrase!("write one such as {}, and the directory as the mountPath", string("ca.crt"));
    Some(path.invalid().because("must be a path within the volume").fix(fix))
}

/// Finds a file mode outside of 0 to 0777. The fix assumes that the digits were meant as octal: for
/// 644, it suggests 0644 or 420.
fn check_mode(mode: &JsonNode<'_, '_>) -> Option<Finding> {
    let draft = mode.outside(&(0..=MODE_MAX.into()))?;
    let as_octal = u16::from_str_radix(&mode.value.to_string(), 8).ok();
    let meant = as_octal.filter(|meant| *meant <= MODE_MAX).unwrap_or(0o644);
    let fix =
        phrase!("write {} in YAML, or {}", value(plain(format_args!("0{meant:o}"))), value(meant));
    Some(draft.because("is read as a decimal number, and a file mode is 0 to 511").fix(fix))
}

fn check_projected(projected: &JsonNode<'_, '_>, report: &mut Report) {
    report.add(check_mode(&projected.field("defaultMode")));
    let mut paths = BTreeSet::new();
    for source in projected.field("sources").items() {
        if source.set_fields().count() > 1 {
            report.add(
                source
                    .forbidden()
                    .because("an entry has one source")
                    .fix("write an entry for each"),
            );
        }

        for kind in FILE_SOURCES {
            let files = source.field(kind);
            check_source(&files, report);
            for file in files.field("items").items() {
                report.add(check_unique(&file.non_empty_field("path"), &mut paths));
            }
        }

        let token = source.field("serviceAccountToken");
        let bundle = source.field("clusterTrustBundle");
        for path in [token.non_empty_field("path"), bundle.non_empty_field("path")] {
            report.add(check_file_name(&path));
            report.add(check_unique(&path, &mut paths));
        }

        report.add(token.field("expirationSeconds").check_range(600..=1 << 32));
        if bundle.value.is_object()
            && bundle.non_empty_field("name").is_set()
                == bundle.non_empty_field("signerName").is_set()
        {
            report.add(
                bundle
                    .forbidden()
                    .because("needs either name or signerName")
                    .fix("write exactly one"),
            );
        }
    }
}

fn check_unique<'v>(path: &JsonNode<'_, 'v>, paths: &mut BTreeSet<&'v str>) -> Option<Finding> {
    if !path.value.is_string() || paths.insert(path.text()) {
        return None;
    }
    let draft =
        duplicate(path.path, path.text()).because("another file of the volume has this path");
    Some(draft.fix("change one of the two"))
}

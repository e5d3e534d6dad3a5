//! Resolves the paths of the fields that a finding reads, which may be relative to the finding's
//! own field.

use crate::rules::Finding;

/// Returns the paths of the other fields that a finding depends on.
pub(super) fn list_read_paths(finding: &Finding) -> Vec<String> {
    finding.input_fields.iter().map(|path| resolve_path(finding.unfiltered_field(), path)).collect()
}

fn resolve_path(field: &str, path: &str) -> String {
    if let Some(rest) = path.strip_prefix("../") {
        let last = if field.ends_with(']') { '[' } else { '.' };
        let parent = field.rsplit_once(last).map_or("", |(parent, _)| parent);
        return if rest.starts_with("../") {
            resolve_path(parent, rest)
        } else {
            join_path(parent, rest)
        };
    }
    path.strip_prefix("./").map_or_else(|| path.to_owned(), |rest| join_path(field, rest))
}

fn join_path(field: &str, rest: &str) -> String {
    if rest.starts_with('[') { format!("{field}{rest}") } else { format!("{field}.{rest}") }
}

//! Says what is wrong with a file, what is missing because of that, and how to go on.

use std::ops::RangeInclusive;
use std::path::Path;

use serde_json::{Value, json};

use super::{failed, warn};
use crate::cli::Failure;
use crate::data_dir::salvage::{Loss, Salvage};
use crate::data_dir::snapshot::{Changes as _, FileError, SnapshotFile};
use crate::keys::state::KeysError;
use crate::text::{counted, escaped, in_shell, printable};

/// Number of pages or gaps that a message lists. JSON has all.
const LISTED_MAX: usize = 8;

/// The flag for a damaged file.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(super) struct SalvageArgs {
    /// Reads what is left of a damaged file. If something is missing, it says what, and exits with status 1
    #[arg(long, help_heading = "Damaged files")]
    pub(super) salvage: bool,
}

/// Returns the failure to open or verify a file.
pub(super) fn unusable(path: &Path, error: &FileError) -> Failure {
    if matches!(error, FileError::Unusable { .. }) {
        return Failure::Failed(escaped(&error.to_string()));
    }
    Failure::Failed(escaped(&format!(
        "{error}. Use another copy, or read what is left: add --salvage to get, top or undo, or run etcd-warden backup \
         salvage {} salvaged.db",
        in_shell(&path.to_string_lossy())
    )))
}

/// Returns the failure to read a file's keys.
pub(super) fn failed_in(file: &SnapshotFile) -> impl Fn(KeysError) -> Failure {
    |error| match error {
        KeysError::Database(error) if file.salvage.is_none() => unusable(&file.original, &error.into()),
        other => failed(other),
    }
}

pub(super) fn verify(file: &SnapshotFile) -> Result<(), Failure> {
    file.verify().map_err(|error| unusable(&file.original, &error))
}

/// Warns of all that is wrong with an opened file. Fails if it has nothing left.
pub(super) fn announce(file: &SnapshotFile) -> Result<(), Failure> {
    let (name, loss) = (name(file), file.loss());
    if let Some(cut) = &file.cut {
        let cost =
            if loss.is_empty() { ". That has cost no key, but no checksum shows other damage" } else { "" };
        warn(&format!("{name} {cut}{cost}"));
    }
    if !loss.is_empty() && file.salvage.as_ref().is_some_and(Salvage::is_empty) {
        return Err(Failure::Failed(format!(
            "{name} has no key that can be read{}. Use the data directory of another member, or a backup",
            describe_pages(&loss).map(|pages| format!(": {pages}")).unwrap_or_default()
        )));
    }
    for line in describe(&loss) {
        warn(&format!("{name}: {line}"));
    }
    if file.lacks_meta_page && file.salvage.is_none() {
        warn(&format!(
            "a meta page of {name} is damaged, so its last writes can be missing: --salvage searches for them"
        ));
    }
    if file.is_behind_wal() {
        let remedy =
            if loss.is_empty() { ": to get them, start etcd on a copy, and save its snapshot" } else { "" };
        warn(&format!("the WAL goes further than {name}, so the last writes can be missing{remedy}"));
    }
    Ok(())
}

/// Ends a command that has read a file.
pub(super) fn conclude(file: Option<&SnapshotFile>) -> Result<(), Failure> {
    let why = match file {
        Some(file) if !file.loss().is_empty() => {
            format!("{} is damaged: the result has only what could be read", name(file))
        }
        Some(file) if file.salvage.is_some() && file.is_behind_wal() => {
            format!("the result lacks what only the WAL next to {} has", name(file))
        }
        _ => return Ok(()),
    };
    Err(Failure::Failed(why))
}

/// Describes the first of these keys whose value seems overwritten. Each comes with the revision of its write.
pub(super) fn describe_suspect<'k>(
    file: Option<&SnapshotFile>,
    mut keys: impl Iterator<Item = (&'k [u8], i64)>,
) -> Option<String> {
    let file = file?;
    let (key, _) = keys.find(|(_, revision)| file.is_suspect(*revision))?;
    Some(format!(
        "the value of {} in {} has a block of zeros or of another page, as a damaged disk leaves it: --salvage leaves such \
         values out",
        printable(key),
        name(file)
    ))
}

fn name(file: &SnapshotFile) -> String {
    escaped(&file.original.to_string_lossy())
}

fn list(items: impl ExactSizeIterator<Item = String>) -> String {
    let more = items.len().saturating_sub(LISTED_MAX);
    let listed = items.take(LISTED_MAX).collect::<Vec<_>>().join(", ");
    if more == 0 { listed } else { format!("{listed} and {more} more") }
}

fn describe_pages(loss: &Loss) -> Option<String> {
    match loss.pages.as_slice() {
        [] => None,
        [page] => Some(format!("page {page} is damaged or missing")),
        pages => Some(format!("pages {} are damaged or missing", list(pages.iter().map(u64::to_string)))),
    }
}

/// Lists revisions. A lost end is never among those that are only counted.
fn describe_gaps(gaps: &[RangeInclusive<i64>]) -> String {
    let describe = |gap: &RangeInclusive<i64>| match (gap.start(), gap.end()) {
        (first, last) if first == last => first.to_string(),
        (first, last) => format!("{first} to {last}"),
    };
    match gaps {
        [end] if *end.end() == i64::MAX => format!("{} and later", end.start()),
        [others @ .., end] if *end.end() == i64::MAX => {
            format!("{}, and at {} and later", describe_gaps(others), end.start())
        }
        _ => list(gaps.iter().map(describe)),
    }
}

fn describe(loss: &Loss) -> Vec<String> {
    let gaps = (!loss.gaps.is_empty()).then(|| {
        format!(
            "writes and deletions can be missing at revision {}. A key that was written then may be missing or \
             outdated, and one that was deleted then may be back",
            describe_gaps(&loss.gaps)
        )
    });
    let leftovers = loss.may_have_leftovers().then(|| {
        "the search can have found what a compaction had removed, so a key that was written at those revisions may be back \
         even if it was deleted later. backup get --salvage marks each key that is in doubt"
            .to_owned()
    });
    let parts = [
        ("lease", "leases"),
        ("authUsers", "users"),
        ("authRoles", "roles"),
        ("auth", "settings of authentication"),
    ];
    let parts: Vec<_> =
        parts.iter().filter(|(bucket, _)| loss.buckets.contains(bucket)).map(|it| it.1).collect();
    let parts =
        (!parts.is_empty()).then(|| format!("these may be missing or outdated: {}", parts.join(", ")));
    let unlocated = loss.is_unlocated.then(|| {
        "its checksum is wrong, and nothing shows where the damage is: any key or value may have wrong bytes".to_owned()
    });
    let pages = describe_pages(loss).map(|pages| match loss.found {
        0 => pages,
        found => format!("{pages}. A search of the file has saved {}", counted(found, "change")),
    });
    [pages, gaps, leftovers, parts, unlocated].into_iter().flatten().collect()
}

/// Adds `damage` to the fields of a document, if there is any.
pub(super) fn add_to_json(mut document: Value, loss: &Loss) -> Value {
    if let Some(fields) = document.as_object_mut().filter(|_| !loss.is_empty()) {
        let gap = |gap: &RangeInclusive<i64>| json!({"first": gap.start(), "last": Some(gap.end()).filter(|it| **it < i64::MAX)});
        let damage = json!({
            "pages": loss.pages, "revisions": loss.gaps.iter().map(gap).collect::<Value>(), "foundChanges": loss.found,
            "buckets": loss.buckets, "anyValue": loss.is_unlocated,
        });
        fields.insert("damage".to_owned(), damage);
    }
    document
}

#[cfg(test)]
mod tests {
    use super::describe_gaps;

    #[test]
    fn lost_end_is_named_after_any_number_of_gaps() {
        let gaps: Vec<_> = (1..=20).map(|it| 2 * it..=2 * it).chain([463..=i64::MAX]).collect();
        assert_eq!(describe_gaps(&gaps), "2, 4, 6, 8, 10, 12, 14, 16 and 12 more, and at 463 and later");
    }
}

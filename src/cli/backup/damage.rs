//! Describes the damage of a file, the data that is lost, and the next step.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::{failed, warn};
use crate::backup::data_dir::consistency::MemberFiles;
use crate::backup::data_dir::finding::DataFinding;
use crate::backup::data_dir::salvage::{Loss, Suspects};
use crate::backup::data_dir::search::locate_wal;
use crate::backup::data_dir::snapshot::{Changes as _, FileError, SnapshotFile};
use crate::backup::keys::state::KeysError;
use crate::base::text::{counted, escaped, in_shell, printable};
use crate::cli::CommandError;

/// Number of pages or gaps that a message lists. JSON has all.
const LISTED_MAX: usize = 8;

/// Help heading of the flags for damaged files.
pub(super) const DAMAGED: &str = "Damaged files";

/// The flags for a damaged file.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(super) struct SalvageArgs {
    /// Reads what is left of a damaged file. If something is missing, it says what, and exits with
    /// status 1
    #[arg(long, help_heading = DAMAGED)]
    pub(super) salvage: bool,
    /// With --salvage, keeps the values that look overwritten, and lists them
    #[arg(long, requires = "salvage", help_heading = DAMAGED)]
    pub(super) keep_suspect: bool,
}

pub(super) const fn suspects(are_kept: bool) -> Suspects {
    if are_kept { Suspects::Kept } else { Suspects::Dropped }
}

/// The flag for a WAL outside of its data directory.
#[derive(Debug, Default, clap::Args)]
pub(super) struct WalArgs {
    /// Directory of the member's WAL, as in etcd's --wal-dir [default: member/wal in the data
    /// directory]
    #[arg(
        long,
        value_name = "DIRECTORY",
        help_heading = DAMAGED,
        value_parser = parse_wal_directory
    )]
    pub(super) wal_dir: Option<PathBuf>,
}

fn parse_wal_directory(text: &str) -> Result<PathBuf, &'static str> {
    let path = Path::new(text);
    path.is_dir()
        .then(|| locate_wal(path))
        .ok_or("it is no directory: give the one with the .wal files")
}

impl WalArgs {
    pub(super) fn member_files(&self, database: &Path) -> MemberFiles {
        MemberFiles::find(database, self.wal_dir.clone())
    }

    /// Returns the `backup salvage` command for a source.
    pub(super) fn salvage_command(&self, source: &Path) -> String {
        let word = |path: &Path| escaped(&in_shell(&path.to_string_lossy()));
        let flag = self
            .wal_dir
            .as_deref()
            .map_or_default(|directory| format!(" --wal-dir {}", word(directory)));
        format!("etcd-warden backup salvage {} salvaged.db{flag}", word(source))
    }

    /// Turns an error in opening or verifying a file into a message with the next step.
    pub(super) fn unusable(&self, path: &Path, error: &FileError) -> CommandError {
        let why = escaped(&error.to_string());
        let command = self.salvage_command(path);
        CommandError::Failed(match error {
            FileError::Unusable { .. } if self.member_files(path).wal.is_some() => {
                format!("{why}. {USE_THE_REST} {command}")
            }
            FileError::Unusable { .. } | FileError::InUse(_) => why,
            FileError::Damaged { .. } | FileError::Database(_) => {
                format!(
                    "{why}. Use another copy, or read what is left: add --salvage to get, top or \
                     undo, or run {command}"
                )
            }
        })
    }
}

/// The beginning of a sentence that ends with [`WalArgs::salvage_command`].
pub(super) const USE_THE_REST: &str = "To use the WAL and the member's other files too, run";

/// Like [`WalArgs::unusable`], for a file without `--wal-dir`.
pub(super) fn unusable(path: &Path, error: &FileError) -> CommandError {
    WalArgs::default().unusable(path, error)
}

/// Returns a `map_err` function for reading a file's keys. A database error gets the advice to
/// salvage, unless the file is being salvaged already.
pub(super) fn failed_in(file: &SnapshotFile) -> impl Fn(KeysError) -> CommandError {
    |error| match error {
        KeysError::Database(error) if file.salvage.is_none() => {
            unusable(&file.original, &error.into())
        }
        other => failed(other),
    }
}

pub(super) fn verify(file: &SnapshotFile) -> Result<(), CommandError> {
    file.verify().map_err(|error| unusable(&file.original, &error))
}

/// Warns of what is wrong with a file, and of what is missing in the result.
pub(super) fn announce(file: &SnapshotFile, loss: &Loss) {
    let name = name(file);
    if file.is_behind_text {
        warn(&format!(
            "{name} begins with text, such as a message of kubectl: the snapshot after it is read"
        ));
    }

    if let Some(wrong_length) = &file.length_error {
        let cost = if file.loss().is_empty() {
            ". That has cost no key, but no checksum shows other damage"
        } else {
            ""
        };
        warn(&format!("{name} {wrong_length}{cost}"));
    }

    for line in describe(loss) {
        warn(&format!("{name}: {line}"));
    }
}

pub(super) fn announce_findings(findings: &[DataFinding]) {
    for finding in findings {
        warn(&escaped(&finding.to_string()));
    }
}

/// Describes a file that has no readable key.
pub(super) fn describe_lost(file: &SnapshotFile) -> String {
    let loss = file.loss();
    let pages = describe_pages(&loss).map_or_default(|pages| format!(": {pages}"));
    let suspects: String = describe_suspects(&loss).iter().flat_map(|line| ["; ", line]).collect();
    format!("{} has no key that can be read{pages}{suspects}", name(file))
}

pub(super) const USE_ANOTHER: &str = "Use the data directory of another member, or a backup. If \
                                      you gave a packed file, unpack it first";

/// Decides the exit status of a command that has printed its result: fails if the file that it has
/// read is damaged, or has findings. `file` is `None` if the command has read no file.
pub(super) fn conclude(file: Option<&SnapshotFile>) -> Result<(), CommandError> {
    file.map_or(Ok(()), |file| conclude_with(&name(file), &file.loss(), &file.findings))
}

/// Fails if a loss or a finding affects the result.
pub(super) fn conclude_with(
    name: &str,
    loss: &Loss,
    findings: &[DataFinding],
) -> Result<(), CommandError> {
    let findings: Vec<_> = findings.iter().filter(|finding| finding.concerns_result()).collect();
    Err(CommandError::Failed(match findings.as_slice() {
        [] if loss.is_empty() => return Ok(()),
        [] if loss.has_all_changes() => format!("values in {name} may be wrong"),
        [] => format!("{name} is damaged: the result has only what could be read"),
        [DataFinding::Unreplayed(_)] if loss.pages.is_empty() => {
            "the result lacks what only the WAL has, unless those requests changed nothing"
                .to_owned()
        }
        [DataFinding::EarlierBreak(_)] if loss.is_empty() => {
            "the WAL is damaged, although no write is known to be missing".to_owned()
        }
        _ => "the result may differ from what the member had: see the warnings".to_owned(),
    }))
}

/// Fails if values may be wrong because of the alarm CORRUPT, unless the person has accepted
/// damage.
pub(super) fn refuse_corrupt(file: &SnapshotFile) -> Result<(), CommandError> {
    if file.salvage.is_none() && file.findings.iter().any(DataFinding::is_about_values) {
        return Err(failed(
            "nothing was written, because of the alarm CORRUPT: to use these values anyway, add \
             --salvage",
        ));
    }
    Ok(())
}

/// Describes the first *suspect* value: one that a damaged disk seems to have overwritten. `keys`
/// has each key with the revision of its write.
pub(super) fn describe_suspect<'k>(
    file: Option<&SnapshotFile>,
    mut keys: impl Iterator<Item = (&'k [u8], i64)>,
) -> Option<String> {
    let file = file?;
    let (key, _) = keys.find(|(_, revision)| file.is_suspect(*revision))?;
    Some(format!(
        "the value of {} in {} has a block of zeros or of another page, as a damaged disk leaves \
         it: --salvage leaves such values out, and --salvage --keep-suspect keeps them",
        printable(key),
        name(file)
    ))
}

pub(super) fn name(file: &SnapshotFile) -> String {
    escaped(&file.original.to_string_lossy())
}

fn join_limited(items: impl ExactSizeIterator<Item = String>) -> String {
    let more = items.len().saturating_sub(LISTED_MAX);
    let listed = items.take(LISTED_MAX).collect::<Vec<_>>().join(", ");
    if more == 0 { listed } else { format!("{listed} and {more} more") }
}

pub(super) fn describe_pages(loss: &Loss) -> Option<String> {
    match loss.pages.as_slice() {
        [] => None,
        [page] => Some(format!("page {page} is damaged or missing")),
        pages => Some(format!(
            "pages {} are damaged or missing",
            join_limited(pages.iter().map(u64::to_string))
        )),
    }
}

/// Lists the missing revisions. A last gap up to `i64::MAX` means that the database's end is lost.
/// That gap is always listed, however many gaps precede it.
fn describe_gaps(gaps: &[RangeInclusive<i64>]) -> String {
    match gaps {
        [end] if *end.end() == i64::MAX => format!("{} and later", end.start()),
        [others @ .., end] if *end.end() == i64::MAX => {
            format!("{}, and at {} and later", describe_gaps(others), end.start())
        }
        _ => join_limited(gaps.iter().map(describe_gap)),
    }
}

fn describe_gap(gap: &RangeInclusive<i64>) -> String {
    match (gap.start(), gap.end()) {
        (first, last) if first == last => first.to_string(),
        (first, last) => format!("{first} to {last}"),
    }
}

/// Lists the values that seem overwritten: a line for each if they were kept, or one line with the
/// first few if they were dropped.
fn describe_suspects(loss: &Loss) -> Vec<String> {
    let values = loss
        .suspects
        .iter()
        .map(|(key, revision)| format!("{} at revision {revision}", printable(key)));
    if loss.keeps_suspects || loss.suspects.is_empty() {
        return values
            .map(|value| format!("the value of {value} looks overwritten, and is kept"))
            .collect();
    }

    vec![format!(
        "these values look overwritten, and are left out: {}. If they may be right, add \
         --keep-suspect",
        join_limited(values)
    )]
}

/// Returns a warning for each kind of loss.
pub(super) fn describe(loss: &Loss) -> Vec<String> {
    // bbolt's commits alternate between two meta pages, so the newer should have the later writes.
    let meta_pages = loss.is_behind_older_root.then(|| {
        "its older meta page leads to later writes: a page write was lost, or etcd's last commit \
         was interrupted"
            .to_owned()
    });

    let gaps = (!loss.gaps.is_empty()).then(|| {
        format!(
            "writes and deletions can be missing at revision {}. A key that was written then may \
             be missing or outdated, and one that was deleted then may be back",
            describe_gaps(&loss.gaps)
        )
    });

    // A salvage also searches the pages that bbolt's tree no longer leads to.
    let leftovers = loss.may_have_leftovers().then(|| {
        "the search can have found what a compaction had removed, so a key that was written at \
         those revisions may be back even if it was deleted later. backup get --salvage marks each \
         key that is in doubt"
            .to_owned()
    });

    let bucket_contents = [
        ("lease", "leases"),
        ("authUsers", "users"),
        ("authRoles", "roles"),
        ("auth", "settings of authentication"),
    ];
    let affected: Vec<_> = bucket_contents
        .iter()
        .filter(|(bucket, _)| loss.lacks_end() || loss.buckets.contains(bucket))
        .map(|(_, name)| *name)
        .collect();
    let buckets = (!affected.is_empty())
        .then(|| format!("these may be missing or outdated: {}", affected.join(", ")));

    let unlocated = loss.is_unlocated.then(|| {
        "its checksum is wrong, and nothing shows where the damage is: any key or value may have \
         wrong bytes"
            .to_owned()
    });

    let pages = describe_pages(loss).map(|pages| match loss.found {
        0 => pages,
        found => format!("{pages}. A search of the file has saved {}", counted(found, "change")),
    });

    [meta_pages, pages, gaps, leftovers, buckets, unlocated]
        .into_iter()
        .flatten()
        .chain(describe_suspects(loss))
        .collect()
}

/// Adds the field `damage` to a document, if anything is lost.
pub(super) fn add_to_json(mut document: Value, loss: &Loss) -> Value {
    if loss.is_empty() {
        return document;
    }

    let suspects = loss
        .suspects
        .iter()
        .map(|(key, revision)| json!({"key": printable(key), "revision": revision}));
    let damage = json!({
        "pages": loss.pages,
        "revisions": loss.gaps.iter().map(gap_to_json).collect::<Value>(),
        "foundChanges": loss.found,
        "buckets": loss.buckets,
        "anyValue": loss.affects_any_value(),
        "suspectValues": suspects.collect::<Value>(),
    });

    if let Some(fields) = document.as_object_mut() {
        fields.insert("damage".to_owned(), damage);
    }
    document
}

fn gap_to_json(gap: &RangeInclusive<i64>) -> Value {
    let last = (*gap.end() < i64::MAX).then_some(gap.end());
    json!({"first": gap.start(), "last": last})
}

#[cfg(test)]
mod tests {
    use super::describe_gaps;

    #[test]
    fn lost_end_is_named_after_any_number_of_gaps() {
        let gaps: Vec<_> =
            (1..=20).map(|it| 2 * it..=2 * it).chain(std::iter::once(463..=i64::MAX)).collect();
        assert_eq!(
            describe_gaps(&gaps),
            "2, 4, 6, 8, 10, 12, 14, 16 and 12 more, and at 463 and later"
        );
    }
}

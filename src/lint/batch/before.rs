//! Determines what the manifests replace: stored objects, or files at a Git revision.

use crate::lint::diagnostics::{Level, Source};
use crate::lint::discovery::files::{Input, ReadError};
use crate::lint::discovery::git::GitRevision;
use crate::lint::{EtcdKey, Lint, Linted, Removed, Stored};
use std::collections::HashSet;
use std::path::{Path, PathBuf};

/// What the manifests replace.
pub(crate) enum Before {
    /// Nothing: all manifests are new.
    Nothing,
    /// `--old`: the same stored objects for every file, and the findings in the file that has them.
    Same(Box<Stored>, Linted),
    /// `--old` with `--complete`: like `Same`, but a stored Etcd without a manifest is reported as
    /// removed.
    Complete(Box<Stored>, Linted),
    /// `--against`: what each file contained at a revision.
    At(GitRevision),
}

/// The result for a file that was validated as an update.
pub(super) struct LintedUpdate {
    pub(super) linted: Linted,
    /// The keys of the file's Etcds.
    pub(super) keys: Vec<EtcdKey>,
    /// The syntax errors in the file's former text, if the file has changed.
    pub(super) former: Option<Linted>,
}

/// Why the file of `--old` gives no stored objects. The message follows the file's name.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OldFileError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("holds no Etcd")]
    NoEtcd,
    /// Contains the message of the first finding, such as one about another API version.
    #[error("holds no Etcd: {0}")]
    NoUsableEtcd(String),
}

impl Before {
    /// Reads the stored objects from the file of `--old`. `is_complete` is the flag `--complete`.
    pub(crate) fn read_old(
        path: &Path,
        is_complete: bool,
        lint: &Lint,
    ) -> Result<Self, OldFileError> {
        let input = Input::from_path(path);
        let text = input.read_text()?;
        if input.is_empty_pipe(&text) {
            return Err(ReadError::EmptyPipe.into());
        }

        let (stored, linted) = lint.stored(Source::new(&input.name, text));
        if is_complete {
            // The file is often the former output of Helm or kustomize, and may have no Etcd yet.
            let stored = if stored.is_from_cluster() { stored } else { stored.without_status() };
            return Ok(Self::Complete(Box::new(stored), linted));
        }
        // A syntax error may hide the Etcds, and is reported later with the other findings.
        let has_syntax_errors = linted.unreadable;
        if stored.is_empty() && !has_syntax_errors {
            let first = linted.report.findings.into_iter().next();
            return Err(first.map_or(OldFileError::NoEtcd, |finding| {
                OldFileError::NoUsableEtcd(finding.message)
            }));
        }

        Ok(Self::Same(Box::new(stored), linted))
    }

    /// Counts the changed kustomizations, whose effects a comparison of files doesn't show.
    pub(super) fn changed_kustomizations(&self, inputs: &[Input]) -> usize {
        match self {
            Self::At(revision) => revision.changed_kustomizations(inputs),
            Self::Nothing | Self::Same(..) | Self::Complete(..) => 0,
        }
    }

    /// Whether the manifests are compared with stored objects or with a revision.
    pub(super) fn is_comparison(&self) -> bool {
        !matches!(self, Self::Nothing)
    }

    /// Validates a file's text as an update.
    pub(super) fn validate(&self, lint: &Lint, input: &Input, text: String) -> LintedUpdate {
        let (linted, keys) = match self {
            Self::Nothing => {
                lint.text_with_keys(Source::new(&input.name, text), &Stored::default())
            }
            Self::Same(stored, _) | Self::Complete(stored, _) => {
                lint.text_with_keys(Source::new(&input.name, text), stored)
            }
            Self::At(revision) => return validate_against(revision, lint, input, text),
        };
        LintedUpdate { linted, keys, former: None }
    }

    /// Returns the findings in the file of `--old`, and those about Etcds that are gone from
    /// `paths`.
    ///
    /// `present` has the Etcds of all inputs. It is `None` if an input can't be read. No Etcd is
    /// reported as gone then, since that input may have it.
    pub(super) fn into_findings(
        self,
        paths: &[PathBuf],
        inputs: &[Input],
        present: Option<&HashSet<EtcdKey>>,
        lint: &Lint,
    ) -> Vec<Linted> {
        match (self, present) {
            (Self::Nothing, _) | (Self::At(_), None) => Vec::new(),
            (Self::Same(_, linted), _) | (Self::Complete(_, linted), None) => vec![linted],
            (Self::Complete(stored, linted), Some(present)) => {
                let removed =
                    lint.removed(linted.report.source.clone(), &Removed::between(&stored, present));
                vec![linted, removed]
            }
            (Self::At(revision), Some(_)) => revision.removed(paths, inputs, lint),
        }
    }
}

/// Validates a file's text as an update of the file's text at a revision.
fn validate_against(
    revision: &GitRevision,
    lint: &Lint,
    input: &Input,
    text: String,
) -> LintedUpdate {
    let former_text = match revision.former_text(input, &text) {
        Ok(former_text) => former_text,
        Err(why) => {
            let linted = Linted::unreadable(&input.name, &why.to_string());
            return LintedUpdate { linted, keys: Vec::new(), former: None };
        }
    };
    let is_changed = former_text != text;
    let (stored, former) = lint.stored(Source::new(revision.object_name(input), former_text));
    let stored = stored.without_status();

    let (mut linted, keys) = lint.text_with_keys(Source::new(&input.name, text.clone()), &stored);
    // An Etcd that is new in this file may have moved here from another one. The search for moves
    // parses every changed file, so it runs only now, and the file is then linted again.
    if linted.counts.creations > 0
        && let Some(moved) = revision.moved_to(input, lint)
    {
        linted = lint.text(Source::new(&input.name, text), &stored.with_moved(moved));
    }

    // The syntax errors of an unchanged file are in `linted` already.
    let had_syntax_errors = former.unreadable;
    let former = if had_syntax_errors && is_changed {
        Some(keep_syntax_errors(former, linted.counts.creations, lint))
    } else {
        None
    };
    LintedUpdate { linted, keys, former }
}

/// Reduces the findings in a file's former text to the syntax errors. `creations` counts the Etcds
/// in the present text for which no former version was found.
///
/// Such an Etcd may really update one that a syntax error hides, so the run must fail. Without
/// such Etcds, the errors become warnings: otherwise no change could repair the file.
fn keep_syntax_errors(mut former: Linted, creations: usize, lint: &Lint) -> Linted {
    let may_hide_update = creations > 0;
    // `lint` exits with status 2 if any result is `unreadable`.
    former.unreadable = may_hide_update;
    former.report.findings.retain(|finding| finding.rule == "syntax");
    for finding in &mut former.report.findings {
        if may_hide_update {
            finding.add_help(
                "what is new in the file may be an update: compare with another revision, or with \
                 --old",
            );
        } else if !lint.deny_warnings {
            finding.level = Level::Warning;
        }
    }

    former
}

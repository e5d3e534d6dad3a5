//! Determines what the manifests replace: stored objects, or files at a Git revision.

use crate::diagnostics::{Level, Source};
use crate::lint::discovery::files::{Input, ReadError};
use crate::lint::discovery::git::Revision;
use crate::lint::{Key, Lint, Linted, Removed, Stored};
use std::collections::HashSet;
use std::path::{Path, PathBuf};

/// What the manifests replace.
pub(crate) enum Before {
    /// Nothing: all manifests are new.
    Nothing,
    /// The same stored objects for every file, and the findings in their text.
    Same(Box<Stored>, Linted),
    /// The same, and the manifests replace all of these objects.
    Complete(Box<Stored>, Linted),
    /// What each file contained at a revision.
    At(Revision),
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
    /// Reads the stored objects from a file. `is_complete` says that the manifests replace all of them.
    pub(crate) fn read_old(path: &Path, is_complete: bool, lint: &Lint) -> Result<Self, OldFileError> {
        let input = Input::from_path(path);
        let text = input.read_text()?;
        if input.is_empty_pipe(&text) {
            return Err(ReadError::EmptyPipe.into());
        }

        let (stored, linted) = lint.stored(Source::new(&input.name, text));
        if is_complete {
            let stored = if stored.is_from_cluster() { stored } else { stored.without_status() };
            return Ok(Self::Complete(Box::new(stored), linted));
        }
        if stored.is_empty() && !linted.unreadable {
            let first = linted.report.findings.into_iter().next();
            return Err(
                first.map_or(OldFileError::NoEtcd, |finding| OldFileError::NoUsableEtcd(finding.message))
            );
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

    /// Whether there is anything to replace.
    pub(super) fn is_something(&self) -> bool {
        !matches!(self, Self::Nothing)
    }

    /// Validates a file's text as an update. Also returns the keys of its Etcds, and the findings in the file's former text, if they
    /// matter.
    pub(super) fn validate(
        &self,
        lint: &Lint,
        input: &Input,
        text: String,
    ) -> ((Linted, Vec<Key>), Option<Linted>) {
        let source = |text| Source::new(&input.name, text);
        match self {
            Self::Nothing => (lint.text_with_keys(source(text), &Stored::default()), None),
            Self::Same(stored, _) | Self::Complete(stored, _) => {
                (lint.text_with_keys(source(text), stored), None)
            }
            Self::At(revision) => match revision.text(input, &text) {
                Ok(old) => {
                    let is_unchanged = old == text;
                    let (stored, before) = lint.stored(Source::new(revision.place(input), old));
                    let stored = stored.without_status();
                    let (mut linted, keys) = lint.text_with_keys(source(text.clone()), &stored);
                    if linted.counts.creations > 0
                        && let Some(moved) = revision.moved_to(input, lint)
                    {
                        linted = lint.text(source(text), &stored.or(moved));
                    }

                    let matters = before.unreadable && !is_unchanged;
                    let before = matters.then(|| syntax_errors(before, linted.counts.creations, lint));
                    ((linted, keys), before)
                }
                Err(why) => ((lint.unreadable(&input.name, &why.to_string()), Vec::new()), None),
            },
        }
    }

    /// Returns the findings in the stored objects that every file is compared with, and those about the Etcds that are gone
    /// from these paths. `present` has the Etcds of the inputs, unless one of those can't be read: its Etcds would look removed.
    pub(super) fn into_findings(
        self,
        paths: &[PathBuf],
        inputs: &[Input],
        present: Option<&HashSet<Key>>,
        lint: &Lint,
    ) -> Vec<Linted> {
        match (self, present) {
            (Self::Nothing, _) | (Self::At(_), None) => Vec::new(),
            (Self::Same(_, linted), _) | (Self::Complete(_, linted), None) => vec![linted],
            (Self::Complete(stored, linted), Some(present)) => {
                let removed = lint.removed(linted.report.source.clone(), &Removed::between(&stored, present));
                vec![linted, removed]
            }
            (Self::At(revision), Some(_)) => revision.removed(paths, inputs, lint),
        }
    }
}

/// Keeps only the syntax errors in a file's former text, and explains them. They may hide the objects that the file's
/// new Etcds replace. If the file has no new Etcds, nothing is hidden, and the errors are only warnings: a user must be
/// able to fix the file.
fn syntax_errors(mut before: Linted, creations: usize, lint: &Lint) -> Linted {
    before.unreadable = creations > 0;
    before.report.findings.retain(|finding| finding.rule == "syntax");
    for finding in &mut before.report.findings {
        if creations > 0 {
            finding.add_help(
                "what is new in the file may be an update: compare with another revision, or with --old",
            );
        } else if !lint.deny_warnings {
            finding.level = Level::Warning;
        }
    }

    before
}

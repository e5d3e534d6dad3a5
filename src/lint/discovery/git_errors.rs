//! Why `lint --against` can't read a revision, or a file at that revision.

use std::io;
use std::path::{Path, PathBuf};

use crate::lint::manifest::GitCryptError;

/// Advice for a file whose former content isn't known.
const COMPARE_WITH_OLD: &str = "what it held isn't known; compare with --old";

/// Why a Git command failed. A variant with a text contains Git's own message.
#[derive(Debug, thiserror::Error)]
pub(crate) enum GitError {
    #[error("git can't be run: {0}")]
    NotRun(io::Error),
    #[error("{0}")]
    NoRepository(String),
    /// Git printed no message, as `rev-parse --quiet` does for an unknown name.
    #[error("")]
    Silent,
    #[error("{0}")]
    Failed(String),
}

impl GitError {
    /// Classifies what a failed command printed in English.
    pub(super) fn from_stderr(stderr: &[u8]) -> Self {
        let stderr = String::from_utf8_lossy(stderr);
        let message = stderr.trim().trim_start_matches("fatal: ").to_owned();

        if message.is_empty() {
            Self::Silent
        } else if message.starts_with("not a git repository") {
            Self::NoRepository(message)
        } else {
            Self::Failed(message)
        }
    }
}

/// Why the revision of `--against` can't be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AgainstError {
    #[error(
        "--against names no revision: write one, such as origin/main or HEAD~1, or leave it out \
         (is a variable empty?)"
    )]
    EmptyRevision,
    #[error("--against compares files, and standard input is none: use --old")]
    Stdin,
    #[error(
        "--against {revision}: {} is in no Git repository, and what its files held isn't known: \
         name files of one, or use --old",
        .folder.display()
    )]
    NoRepository { revision: String, folder: PathBuf },
    #[error(
        "--against {revision}: this is no single revision: write one commit, such as origin/main, \
         HEAD~1, v1.2.0 or 0a1b2c3; --against takes neither a range nor a path"
    )]
    NoSingleRevision { revision: String },
    #[error(
        "--against {revision}: Git knows no such commit in {}. CI jobs often clone only the newest \
         commit: fetch the revision (git fetch origin BRANCH), or clone everything \
         (actions/checkout: fetch-depth: 0)",
        .folder.display()
    )]
    UnknownCommit { revision: String, folder: PathBuf },
    #[error("--against {revision}: {}: {cause}", .folder.display())]
    LookupFailed { revision: String, folder: PathBuf, cause: GitError },
    #[error("--against {revision}: {}: {cause}", .folder.display())]
    UnresolvedRoot { revision: String, folder: PathBuf, cause: io::Error },
    #[error("--against {revision}: Git has no content of {}", .file.display())]
    NoContent { revision: String, file: PathBuf },
    #[error(transparent)]
    Git(#[from] GitError),
}

impl AgainstError {
    /// Explains why Git found no repository or no commit from a folder.
    pub(super) fn from_git(revision: &str, folder: &Path, cause: GitError) -> Self {
        match cause {
            GitError::NoRepository(_) => Self::no_repository(revision, folder),
            GitError::Silent => Self::unknown_revision(revision, folder),
            GitError::NotRun(_) | GitError::Failed(_) => Self::LookupFailed {
                revision: revision.to_owned(),
                folder: absolute(folder),
                cause,
            },
        }
    }

    pub(super) fn no_repository(revision: &str, folder: &Path) -> Self {
        Self::NoRepository { revision: revision.to_owned(), folder: absolute(folder) }
    }

    pub(super) fn unknown_revision(revision: &str, folder: &Path) -> Self {
        let revision = revision.to_owned();
        if is_single_revision(&revision) {
            Self::UnknownCommit { revision, folder: absolute(folder) }
        } else {
            Self::NoSingleRevision { revision }
        }
    }

    pub(super) fn unresolved_root(revision: &str, folder: &Path, cause: io::Error) -> Self {
        Self::UnresolvedRoot { revision: revision.to_owned(), folder: absolute(folder), cause }
    }
}

/// Why the text of a file at the revision isn't known. The message follows the file's name.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FormerTextError {
    #[error("at {revision}, this file {cause}")]
    Encrypted { revision: String, cause: GitCryptError },
    #[error("was a link to {target} at {revision}, out of the repository: {COMPARE_WITH_OLD}")]
    LinkOutOfRepository { revision: String, target: String },
    #[error("was a link at {revision} that leads to no file there: {COMPARE_WITH_OLD}")]
    BrokenLink { revision: String },
    #[error(transparent)]
    Git(#[from] GitError),
}

/// Returns a folder for a message. In the log of a CI job, "." doesn't identify a folder.
fn absolute(folder: &Path) -> PathBuf {
    folder.canonicalize().unwrap_or_else(|_| folder.to_owned())
}

/// Whether a text may be one revision: not a range, a revision with a path, or several. A search in
/// messages (`HEAD^{/text}`) and a time (`main@{2 days ago}`) may contain any text.
fn is_single_revision(revision: &str) -> bool {
    let has_free_text = revision.contains("^{/") || revision.contains("@{");
    has_free_text
        || !(revision.starts_with('^') || revision.contains("..") || revision.contains([':', ' ']))
}

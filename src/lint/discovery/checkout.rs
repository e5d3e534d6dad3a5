//! Finds the Git checkout of a folder from the folder itself.
//!
//! Git gives a hook variables that describe one repository, relative to the hook's working
//! directory. With these variables, a command in another folder would take that folder for the top
//! of the checkout.
//!
//! So `GIT_DIR` and similar variables are ignored, unless `GIT_WORK_TREE` points to a checkout
//! without its own `.git`.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The variables of `git rev-parse --local-env-vars` that locate a repository's files. The
/// variables with Git's configuration are kept.
const LOCATION_VARIABLES: [&str; 10] = [
    "GIT_ALTERNATE_OBJECT_DIRECTORIES",
    "GIT_COMMON_DIR",
    "GIT_DIR",
    "GIT_GRAFT_FILE",
    "GIT_IMPLICIT_WORK_TREE",
    "GIT_INDEX_FILE",
    "GIT_OBJECT_DIRECTORY",
    "GIT_PREFIX",
    "GIT_SHALLOW_FILE",
    "GIT_WORK_TREE",
];

/// Returns the top folder of the checkout that contains a folder. The search needs no Git, which a
/// container may lack, and which refuses another user's checkout.
pub(super) fn find_top(folder: &Path) -> Option<PathBuf> {
    let folder = folder.canonicalize().ok()?;
    let named = path_from_env("GIT_WORK_TREE");
    let is_top = |above: &&Path| above.join(".git").exists() || Some(*above) == named.as_deref();
    folder.ancestors().find(is_top).map(Path::to_owned)
}

/// Returns a command that runs Git in the checkout of a folder.
pub(super) fn git_in(folder: &Path) -> Command {
    let mut command = Command::new("git");
    command.arg("-C").arg(folder);
    if let Some(repository) = path_from_env("GIT_DIR")
        && let Some(top) = find_top(folder)
        && !top.join(".git").exists()
    {
        // Only the variables connect a bare repository with the checkout.
        command.env("GIT_DIR", repository).env("GIT_WORK_TREE", top);
        return command;
    }

    for variable in LOCATION_VARIABLES {
        command.env_remove(variable);
    }
    command
}

fn path_from_env(variable: &str) -> Option<PathBuf> {
    Path::new(&env::var_os(variable)?).canonicalize().ok()
}

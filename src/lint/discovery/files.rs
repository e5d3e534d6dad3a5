//! Finds and reads the files to validate.

use crate::manifest;
use std::collections::HashSet;
use std::ffi::OsStr;
use std::fs;
use std::io::{self, Read};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use walkdir::{DirEntry, WalkDir};

/// The path that means standard input on a command line.
pub(crate) const STDIN: &str = "-";
const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];
/// How the names of files begin that programs leave next to a manifest: the lock of Emacs, and the attributes of macOS.
const LEFTOVERS: [&str; 2] = [".#", "._"];
/// Why a pipe without text isn't linted.
pub(crate) const EMPTY_PIPE: &str = "is empty: nothing to lint, as when the command before the pipe fails";
/// Maximum size of a file. It is many times more than an API server accepts.
const SIZE_MAX: u64 = 64 * 1024 * 1024;
/// Maximum number of lines in a file. The start of each is kept.
const LINES_MAX: usize = 4_000_000;
/// Size from which no other file of that size is read at the same time.
const LARGE: u64 = 512 * 1024;

/// One text to validate.
pub(crate) struct Input {
    /// Its name in the output.
    pub(crate) name: String,
    origin: Origin,
}

enum Origin {
    Stdin,
    File(PathBuf),
    /// Nothing can be read there, for this reason.
    Unreadable(String),
}

impl Input {
    /// Returns the input for a path on the command line.
    pub(crate) fn from_path(path: &Path) -> Self {
        if path == Path::new(STDIN) {
            return Self { name: "<stdin>".to_owned(), origin: Origin::Stdin };
        }
        Self { name: shown(path), origin: Origin::File(path.to_owned()) }
    }

    fn failed(path: &Path, why: String) -> Self {
        Self { name: shown(path), origin: Origin::Unreadable(why) }
    }

    /// Whether it is standard input.
    pub(crate) fn is_stdin(&self) -> bool {
        matches!(self.origin, Origin::Stdin)
    }

    /// Returns the path if the input is a file.
    pub(crate) fn path(&self) -> Option<&Path> {
        match &self.origin {
            Origin::File(path) => Some(path),
            Origin::Stdin | Origin::Unreadable(_) => None,
        }
    }

    /// Whether it may take much memory.
    pub(crate) fn is_large(&self) -> bool {
        self.path().is_none_or(|path| fs::metadata(path).is_ok_and(|found| found.len() > LARGE))
    }

    /// Returns a path that is the same for all names of one file.
    fn identity(&self) -> PathBuf {
        let real = self.path().and_then(|path| fs::canonicalize(path).ok());
        real.unwrap_or_else(|| PathBuf::from(&self.name))
    }

    /// Reads the text. The error explains why there is none.
    pub(crate) fn read(&self) -> Result<String, String> {
        let bytes = match &self.origin {
            Origin::Stdin => bounded(io::stdin().lock()),
            Origin::File(path) => fs::File::open(path).and_then(bounded),
            Origin::Unreadable(why) => return Err(why.clone()),
        };
        text(bytes.map_err(|error| self.cannot_be_read(&error))?)
    }

    /// Whether it is a pipe that had no text. The command before it may have failed.
    pub(crate) fn is_empty_pipe(&self, text: &str) -> bool {
        let is_pipe = |path| fs::metadata(path).is_ok_and(|found| found.file_type().is_fifo());
        text.trim().is_empty() && self.path().is_none_or(is_pipe)
    }

    fn cannot_be_read(&self, error: &io::Error) -> String {
        let target = self.path().filter(|_| error.kind() == io::ErrorKind::NotFound).map(fs::read_link);
        match target {
            Some(Ok(target)) => broken_link(&target),
            _ => format!("can't be read: {error}"),
        }
    }
}

/// Returns a path as people write it, without `./`.
fn shown(path: &Path) -> String {
    let short = path.strip_prefix(".").ok().filter(|rest| !rest.as_os_str().is_empty());
    short.unwrap_or(path).display().to_string()
}

fn broken_link(target: &Path) -> String {
    format!("is a link to {}, which isn't there: fix it, or remove it", target.display())
}

fn bounded(from: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.take(SIZE_MAX + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn text(bytes: Vec<u8>) -> Result<String, String> {
    let too_large = || format!("is larger than {} MiB: split it into several files", SIZE_MAX >> 20);
    if bytes.len() as u64 > SIZE_MAX {
        return Err(too_large());
    }

    let text = manifest::decode(bytes)?;
    if memchr::memchr_iter(b'\n', text.as_bytes()).count() > LINES_MAX {
        return Err(format!("has more than {LINES_MAX} lines: split it into several files"));
    }

    // Decoding can make it longer.
    if text.len() as u64 > SIZE_MAX { Err(too_large()) } else { Ok(text) }
}

/// Returns the inputs for paths, in their order, and those of a folder by name. Includes each file once, under its
/// first name.
pub(crate) fn find(paths: &[PathBuf]) -> Vec<Input> {
    let mut seen = HashSet::new();
    // pre-commit and `git ls-files` name leftovers, too. Someone who names nothing else means them.
    let has_others = paths.iter().any(|path| !is_leftover(path));
    paths
        .iter()
        .filter(|path| !(has_others && is_leftover(path)))
        .flat_map(|path| if path.is_dir() { in_folder(path) } else { vec![Input::from_path(path)] })
        .filter(|input| seen.insert(input.identity()))
        .collect()
}

/// Finds the manifests in a folder. A folder without any is as wrong as a missing file: its name is mistyped, or it was
/// moved.
fn in_folder(folder: &Path) -> Vec<Input> {
    let entries =
        WalkDir::new(folder).follow_links(true).sort_by_file_name().into_iter().filter_entry(is_shown);
    let mut found: Vec<Input> = entries
        .filter_map(|entry| match entry {
            Ok(entry) => (entry.file_type().is_file() && is_manifest(entry.path()))
                .then(|| Input::from_path(entry.path())),
            Err(error) if error.path().is_some_and(is_leftover) => None,
            Err(error) => Some(Input::failed(error.path().unwrap_or(folder), not_entered(&error))),
        })
        .collect();

    if found.is_empty() {
        let why = "contains no .yaml, .yml or .json file: nothing to lint";
        found.push(Input::failed(folder, why.to_owned()));
    }
    found
}

/// Explains why an entry of a folder isn't read.
fn not_entered(error: &walkdir::Error) -> String {
    if let Some(ancestor) = error.loop_ancestor() {
        let folder = ancestor.display();
        return format!(
            "leads back to {folder}, which contains it: remove the link, or name the files to lint"
        );
    }
    match (error.path().map(fs::read_link), error.io_error()) {
        (Some(Ok(target)), Some(why)) if why.kind() == io::ErrorKind::NotFound => broken_link(&target),
        (_, Some(why)) => format!("can't be read: {why}"),
        (_, None) => format!("can't be read: {error}"),
    }
}

/// Whether to read an entry. Hidden folders, such as `.git` and those of other tools, contain no manifests.
pub(super) fn is_shown(entry: &DirEntry) -> bool {
    let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
    entry.depth() == 0 || !(is_hidden && entry.file_type().is_dir())
}

/// Whether a file's name is that of a manifest.
pub(crate) fn is_manifest(path: &Path) -> bool {
    let extension = path.extension().and_then(OsStr::to_str).map(str::to_lowercase);
    extension.is_some_and(|extension| EXTENSIONS.contains(&extension.as_str())) && !is_leftover(path)
}

fn is_leftover(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    LEFTOVERS.iter().any(|start| name.starts_with(start.as_bytes()))
}

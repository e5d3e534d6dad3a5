//! Finds and reads the files to validate.

use crate::lint::manifest::{self, GitCryptError};
use std::collections::HashSet;
use std::ffi::OsStr;
use std::fs;
use std::io::{self, Read};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use walkdir::{DirEntry, WalkDir};

/// The path that means standard input on a command line.
pub(crate) const STDIN: &str = "-";
const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];
/// How the names of *leftovers* begin: files that programs leave next to a manifest, namely the
/// lock of Emacs and the attributes of macOS.
const LEFTOVER_PREFIXES: [&str; 2] = [".#", "._"];

/// Maximum size of a file in bytes: many times more than an API server accepts.
const SIZE_MAX: u64 = 64 * 1024 * 1024;
/// Maximum number of lines in a file. The offset of each line is kept in memory.
const LINES_MAX: usize = 4_000_000;
/// Files above this size are validated one at a time.
const LARGE_FILE_BYTES: u64 = 512 * 1024;

/// Why an input gives no text to validate. The message follows the input's name.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum ReadError {
    #[error("can't be read: {0}")]
    Io(Arc<io::Error>),
    #[error("is a link to {}, which isn't there: fix it, or remove it", .target.display())]
    BrokenLink { target: PathBuf },
    #[error("leads back to {}, which contains it: remove the link, or name the files to lint", .ancestor.display())]
    LinkLoop { ancestor: PathBuf },
    #[error("contains no .yaml, .yml or .json file: nothing to lint")]
    NoManifests,
    #[error("is empty: nothing to lint, as when the command before the pipe fails")]
    EmptyPipe,
    #[error("is larger than {} MiB: split it into several files", SIZE_MAX >> 20)]
    TooLarge,
    #[error("has more than {LINES_MAX} lines: split it into several files")]
    TooManyLines,
    #[error(transparent)]
    Encrypted(#[from] GitCryptError),
}

impl ReadError {
    /// Converts the error of a read. A symbolic link that isn't found is a broken link.
    fn from_io(path: Option<&Path>, error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::NotFound
            && let Some(Ok(target)) = path.map(fs::read_link)
        {
            return Self::BrokenLink { target };
        }
        Self::Io(error.into())
    }

    /// Converts the error about an entry of a folder.
    fn from_walk(error: walkdir::Error) -> Self {
        if let Some(ancestor) = error.loop_ancestor() {
            return Self::LinkLoop { ancestor: ancestor.to_owned() };
        }

        let path = error.path().map(Path::to_owned);
        // Only a loop has no I/O error.
        let cause = error.into_io_error().unwrap_or_else(|| io::ErrorKind::Other.into());
        Self::from_io(path.as_deref(), cause)
    }
}

/// One text to validate.
pub(crate) struct Input {
    /// The input's name in the output.
    pub(crate) name: String,
    origin: Origin,
}

enum Origin {
    Stdin,
    File(PathBuf),
    /// Nothing can be read there, for this reason.
    Unreadable(ReadError),
}

impl Input {
    /// Returns the input for a path on the command line.
    pub(crate) fn from_path(path: &Path) -> Self {
        if path == Path::new(STDIN) {
            return Self { name: "<stdin>".to_owned(), origin: Origin::Stdin };
        }
        Self { name: display_name(path), origin: Origin::File(path.to_owned()) }
    }

    fn failed(path: &Path, why: ReadError) -> Self {
        Self { name: display_name(path), origin: Origin::Unreadable(why) }
    }

    /// Whether the input is standard input.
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

    /// Whether the input may take much memory. The size of standard input isn't known, so it may.
    pub(crate) fn is_large(&self) -> bool {
        self.path()
            .is_none_or(|path| fs::metadata(path).is_ok_and(|found| found.len() > LARGE_FILE_BYTES))
    }

    /// Returns a path that is the same for all names of one file.
    fn identity(&self) -> PathBuf {
        let real = self.path().and_then(|path| fs::canonicalize(path).ok());
        real.unwrap_or_else(|| PathBuf::from(&self.name))
    }

    /// Reads and decodes the text, within the limits for a file.
    pub(crate) fn read_text(&self) -> Result<String, ReadError> {
        let bytes = match &self.origin {
            Origin::Stdin => read_bounded(io::stdin().lock()),
            Origin::File(path) => fs::File::open(path).and_then(read_bounded),
            Origin::Unreadable(why) => return Err(why.clone()),
        };
        decode_within_limits(&bytes.map_err(|error| ReadError::from_io(self.path(), error))?)
    }

    /// Whether the input is a pipe that had no text. The command before the pipe may have failed.
    pub(crate) fn is_empty_pipe(&self, text: &str) -> bool {
        let is_pipe = |path| fs::metadata(path).is_ok_and(|found| found.file_type().is_fifo());
        text.trim().is_empty() && self.path().is_none_or(is_pipe)
    }
}

/// Returns a path without a leading `./`.
fn display_name(path: &Path) -> String {
    let short = path.strip_prefix(".").ok().filter(|rest| !rest.as_os_str().is_empty());
    short.unwrap_or(path).display().to_string()
}

fn read_bounded(from: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.take(SIZE_MAX + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn decode_within_limits(bytes: &[u8]) -> Result<String, ReadError> {
    if bytes.len() as u64 > SIZE_MAX {
        return Err(ReadError::TooLarge);
    }

    let text = manifest::decode(bytes)?;
    if memchr::memchr_iter(b'\n', text.as_bytes()).count() > LINES_MAX {
        return Err(ReadError::TooManyLines);
    }

    // The decoded text can be longer than the bytes.
    if text.len() as u64 > SIZE_MAX { Err(ReadError::TooLarge) } else { Ok(text) }
}

/// Returns the inputs in the order of the paths, with a folder's files sorted by name. Includes
/// each file once, under the first name that is found.
pub(crate) fn find_inputs(paths: &[PathBuf]) -> Vec<Input> {
    let mut seen = HashSet::new();
    // Skip leftovers, which pre-commit and `git ls-files` pass along with the manifests. But if all
    // paths are leftovers, the user has named them on purpose.
    let skips_leftovers = paths.iter().any(|path| !is_leftover(path));
    paths
        .iter()
        .filter(|path| !(skips_leftovers && is_leftover(path)))
        .flat_map(
            |path| if path.is_dir() { find_in_folder(path) } else { vec![Input::from_path(path)] },
        )
        .filter(|input| seen.insert(input.identity()))
        .collect()
}

/// Finds the manifests in a folder. A folder without manifests is as wrong as a missing file: the
/// folder was mistyped or moved.
fn find_in_folder(folder: &Path) -> Vec<Input> {
    let entries = WalkDir::new(folder)
        .follow_links(true)
        .sort_by_file_name()
        .into_iter()
        .filter_entry(is_visible);

    let mut found = Vec::new();
    for entry in entries {
        match entry {
            Ok(entry) if entry.file_type().is_file() && is_manifest(entry.path()) => {
                found.push(Input::from_path(entry.path()));
            }
            Err(error) if !error.path().is_some_and(is_leftover) => {
                let path = error.path().unwrap_or(folder).to_owned();
                found.push(Input::failed(&path, ReadError::from_walk(error)));
            }
            Ok(_) | Err(_) => {}
        }
    }

    if found.is_empty() {
        found.push(Input::failed(folder, ReadError::NoManifests));
    }
    found
}

/// Whether to read an entry. Hidden folders, of Git or of other tools, contain no manifests.
pub(super) fn is_visible(entry: &DirEntry) -> bool {
    let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
    entry.depth() == 0 || !(is_hidden && entry.file_type().is_dir())
}

/// Whether a file's name is a manifest's name.
pub(crate) fn is_manifest(path: &Path) -> bool {
    let extension = path.extension().and_then(OsStr::to_str).map(str::to_lowercase);
    extension.is_some_and(|extension| EXTENSIONS.contains(&extension.as_str()))
        && !is_leftover(path)
}

fn is_leftover(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    LEFTOVER_PREFIXES.iter().any(|start| name.starts_with(start.as_bytes()))
}

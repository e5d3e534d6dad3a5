//! Reads files at a Git revision.

use super::checkout::{find_top, git_in};
use super::files::{Input, is_manifest};
use super::git_errors::{AgainstError, FormerTextError, GitError};
use super::kustomize;
use crate::etcd::KIND;
use crate::lint::diagnostics::Source;
use crate::lint::manifest;
use crate::lint::{Lint, Linted, Move, Moved, Moves, Removed, Stored};
use std::cell::LazyCell;
use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::ffi::{OsStr, OsString};
use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::OnceLock;
use std::thread;

/// Names the inputs by the paths in the repository, which code scanning and pull requests need.
/// Outside of a repository, the names are kept.
pub(crate) fn name_by_repository(inputs: &mut [Input]) {
    let Some(root) = find_top(Path::new(".")) else { return };
    for input in inputs {
        if let Some(name) = input.path().and_then(|path| path_in_repository(path, &root)) {
            input.name = name.display().to_string();
        }
    }
}

fn path_in_repository(file: &Path, root: &Path) -> Option<PathBuf> {
    let folder = folder_of(file).canonicalize().ok()?;
    Some(folder.strip_prefix(root).ok()?.join(file.file_name()?))
}

/// A revision, and the repositories of the inputs at that revision.
pub(crate) struct GitRevision {
    name: String,
    repositories: Vec<Repository>,
    /// For the folder of each input, the index of the repository and the folder's path in the
    /// repository.
    folders: HashMap<PathBuf, (usize, PathBuf)>,
}

/// What Git knows about the files of a repository. Git is asked once for all files, because a
/// process for each file or folder would take longer than all the validation.
struct Repository {
    root: PathBuf,
    /// The commit of the revision in this repository.
    commit: String,
    /// The files that existed at the revision.
    former_files: HashMap<PathBuf, BlobKind>,
    /// The manifests that have changed since, and the inputs that are new, each with the content at
    /// the revision. The content is empty for a new file and for a link.
    changed: HashMap<PathBuf, Vec<u8>>,
    /// The Etcds that have moved between the changed files, computed on first use.
    moved: OnceLock<Moved>,
}

impl GitRevision {
    /// Asks Git about all inputs.
    pub(crate) fn read(revision: &str, inputs: &[Input]) -> Result<Self, AgainstError> {
        if revision.trim().is_empty() {
            return Err(AgainstError::EmptyRevision);
        }
        if inputs.iter().any(Input::is_stdin) {
            return Err(AgainstError::Stdin);
        }

        let mut folders = HashMap::new();
        // `find_top` guesses a repository's root without Git. Git is asked once for each guess.
        let mut root_by_guess = HashMap::new();
        let mut files_by_root: Vec<(PathBuf, Vec<PathBuf>)> = Vec::new();
        for path in inputs.iter().filter_map(Input::path) {
            let folder = folder_of(path);
            // A missing folder is reported when the inputs are read.
            let Ok(real) = folder.canonicalize() else { continue };
            let Some(name) = path.file_name() else { continue };

            let guess = find_top(&real).unwrap_or_else(|| real.clone());
            let root = match root_by_guess.entry(guess) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(find_root(revision, folder)?),
            };
            let known_index = files_by_root.iter().position(|(known, _)| known == root);
            let index = known_index.unwrap_or_else(|| {
                files_by_root.push((root.clone(), Vec::new()));
                files_by_root.len() - 1
            });

            let Ok(within) = real.strip_prefix(root) else {
                return Err(AgainstError::no_repository(revision, folder));
            };

            if let Some((_, files)) = files_by_root.get_mut(index) {
                files.push(within.join(name));
            }
            folders.insert(folder.to_owned(), (index, within.to_owned()));
        }

        let repositories =
            files_by_root.into_iter().map(|(root, files)| Repository::read(revision, root, files));
        Ok(Self {
            name: revision.to_owned(),
            repositories: repositories.collect::<Result<_, _>>()?,
            folders,
        })
    }

    /// Returns the repository of an input, and the input's path in the repository.
    fn find(&self, input: &Input) -> Option<(&Repository, PathBuf)> {
        let path = input.path()?;
        let (index, folder) = self.folders.get(folder_of(path))?;
        Some((self.repositories.get(*index)?, folder.join(path.file_name()?)))
    }

    /// Returns the former versions of the Etcds that have moved into a file.
    pub(crate) fn moved_to(&self, input: &Input, lint: &Lint) -> Option<&Stored> {
        let (repository, file) = self.find(input)?;
        repository.moved(lint).origins.get(&file)
    }

    /// Reports the Etcds that were in `paths`, and are in none of the inputs now: they were
    /// removed, or have moved to a file that isn't linted.
    pub(crate) fn removed(&self, paths: &[PathBuf], inputs: &[Input], lint: &Lint) -> Vec<Linted> {
        let given: HashSet<PathBuf> =
            paths.iter().filter_map(|path| path.canonicalize().ok()).collect();
        let mut former_paths = HashSet::new();
        let input_files: HashSet<PathBuf> = inputs
            .iter()
            .filter_map(|input| self.find(input))
            .map(|(repository, file)| repository.root.join(file))
            .collect();

        let mut found = Vec::new();
        for repository in &self.repositories {
            let moved = repository.moved(lint);
            let mut moved_out = Vec::new();
            for Move { key, from, to } in &moved.moves {
                if input_files.contains(&repository.root.join(to)) {
                    // If the Etcd's former file or folder no longer exists, it may have been
                    // renamed to one of `paths`. So the Etcds removed from it are reported too.
                    let from = repository.root.join(from);
                    former_paths.extend(
                        from.ancestors().take_while(|path| !path.exists()).map(Path::to_owned),
                    );
                } else {
                    moved_out.push((from, Removed::by_move(key, to)));
                }
            }

            let moved_out = moved_out
                .iter()
                .map(|(file, removed)| (*file, removed))
                .filter(|(file, _)| repository.is_within(file, &given));

            let removed = moved.removed.iter().filter(|(file, _)| {
                repository.is_within(file, &given) || repository.is_within(file, &former_paths)
            });
            // An Etcd in a kustomize patch was no object, so its removal deletes none.
            let patches = LazyCell::new(|| repository.former_patches());
            for (file, removed) in removed.chain(moved_out) {
                if !patches.contains(file) {
                    let text = repository.former_text(file).unwrap_or_default();
                    found.push(lint.removed(
                        Source::new(format!("{}:{}", self.name, file.display()), text),
                        removed,
                    ));
                }
            }
        }

        found
    }

    /// Counts the inputs that are kustomizations, and have changed.
    pub(crate) fn changed_kustomizations(&self, inputs: &[Input]) -> usize {
        let files = inputs.iter().filter_map(|input| self.find(input));
        files
            .filter(|(repository, file)| {
                kustomize::is_kustomization(file) && repository.changed.contains_key(file)
            })
            .count()
    }

    /// Returns the text of a file at the revision: the present text for an unchanged file, and an
    /// empty text for a new file.
    pub(crate) fn former_text(
        &self,
        input: &Input,
        present: &str,
    ) -> Result<String, FormerTextError> {
        let Some((repository, file)) = self.find(input) else { return Ok(String::new()) };
        let bytes = match (repository.former_files.get(&file), repository.changed.get(&file)) {
            (None, _) => return Ok(String::new()),
            (Some(BlobKind::File), None) => return Ok(present.to_owned()),
            (Some(BlobKind::File), Some(former)) => former.clone(),
            // An unchanged link may lead to a changed file.
            (Some(BlobKind::Link), _) => self.follow_link(repository, &file)?,
        };
        manifest::decode(&bytes)
            .map_err(|cause| FormerTextError::Encrypted { revision: self.name.clone(), cause })
    }

    /// Returns Git's name for an input at the revision.
    pub(crate) fn object_name(&self, input: &Input) -> String {
        format!("{}:{}", self.name, input.name)
    }

    /// Returns what the target of a link contained at the revision. Git follows the link, also
    /// through other links and folders.
    fn follow_link(
        &self,
        repository: &Repository,
        file: &Path,
    ) -> Result<Vec<u8>, FormerTextError> {
        let object = format!("{}:./{}\n", repository.commit, file.to_string_lossy());
        let answer = run_git_with_input(
            &repository.root,
            &["cat-file", "--batch", "--follow-symlinks"],
            &object,
        )?;
        // Git answers with a header line, the content, and a line break.
        let end = answer.iter().position(|byte| *byte == b'\n').unwrap_or(answer.len());
        let (line, rest) = answer.split_at(end);
        let line = String::from_utf8_lossy(line).into_owned();
        let text = || rest.get(1..).and_then(|rest| rest.strip_suffix(b"\n")).unwrap_or_default();

        match line.split(' ').collect::<Vec<_>>().as_slice() {
            [_hash, "blob", size] if size.parse::<u64>().is_ok() => Ok(text().to_vec()),
            ["symlink", _size] => {
                let target = String::from_utf8_lossy(text()).into_owned();
                Err(FormerTextError::LinkOutOfRepository { revision: self.name.clone(), target })
            }
            _ => Err(FormerTextError::BrokenLink { revision: self.name.clone() }),
        }
    }
}

/// Runs Git, and returns the one line of output.
fn read_git_line(folder: &Path, arguments: &[&str]) -> Result<OsString, GitError> {
    let line = run_git(folder, arguments)?;
    Ok(OsStr::from_bytes(line.strip_suffix(b"\n").unwrap_or(&line)).to_owned())
}

/// Returns the top folder of the repository that contains a folder.
fn find_root(revision: &str, folder: &Path) -> Result<PathBuf, AgainstError> {
    let root = read_git_line(folder, &["rev-parse", "--show-toplevel"])
        .map_err(|error| AgainstError::from_git(revision, folder, error))?;
    Path::new(&root)
        .canonicalize()
        .map_err(|cause| AgainstError::unresolved_root(revision, folder, cause))
}

/// Resolves a revision to a commit. For a submodule, returns the commit that the superproject
/// recorded at the revision, unless the command runs in the submodule.
fn find_commit(revision: &str, root: &Path) -> Result<String, AgainstError> {
    let outer =
        PathBuf::from(read_git_line(root, &["rev-parse", "--show-superproject-working-tree"])?);
    // Git prints nothing for a repository without a superproject.
    let is_submodule = outer.is_absolute();
    let runs_inside = Path::new(".").canonicalize().is_ok_and(|here| here.starts_with(root));

    let found = match root.strip_prefix(&outer) {
        Ok(within) if is_submodule && !runs_inside => {
            let outer_commit = find_commit(revision, &outer)?;
            let recorded = resolve_object(&outer, &format!("{outer_commit}:{}", within.display()));
            // A submodule that was added after the revision is compared with the empty tree.
            recorded.or_else(|_| read_git_line(root, &["hash-object", "-t", "tree", "--stdin"]))
        }
        // `^main` excludes a commit, but `rev-parse --verify` would accept it.
        _ if revision.starts_with('^') => {
            return Err(AgainstError::unknown_revision(revision, root));
        }
        _ => resolve_object(root, &format!("{revision}^{{commit}}")),
    };

    let commit = found.map_err(|error| AgainstError::from_git(revision, root, error))?;
    Ok(commit.to_string_lossy().into_owned())
}

/// Returns the hash of the Git object with this name.
fn resolve_object(folder: &Path, name: &str) -> Result<OsString, GitError> {
    read_git_line(folder, &["rev-parse", "--quiet", "--verify", "--end-of-options", name])
}

impl Repository {
    /// Reads what has changed since a revision. `inputs` are paths in the repository.
    fn read(revision: &str, root: PathBuf, inputs: Vec<PathBuf>) -> Result<Self, AgainstError> {
        let commit = find_commit(revision, &root)?;
        // A submodule's clone may lack the commit that its superproject has recorded.
        let tree = run_git(&root, &["ls-tree", "-r", "-z", &commit])
            .map_err(|_| AgainstError::unknown_revision(&commit, &root))?;
        let blobs: HashMap<&Path, Blob<'_>> =
            split_at_nul(&tree).filter_map(parse_tree_entry).collect();

        let differing =
            run_git(&root, &["diff", "--name-only", "--no-renames", "-z", &commit, "--"])?;
        let inputs: HashSet<PathBuf> = inputs.into_iter().collect();
        let differing =
            split_at_nul(&differing).filter(|file| is_manifest(file) || inputs.contains(*file));
        let new = inputs.iter().map(PathBuf::as_path).filter(|file| !blobs.contains_key(file));

        let mut changed = HashMap::new();
        let mut wanted = Vec::new();
        let mut hashes = String::new();
        for file in differing.chain(new) {
            if let Some(Blob { kind: BlobKind::File, hash }) = blobs.get(file) {
                wanted.push(file);
                hashes.extend([*hash, "\n"]);
            } else {
                changed.insert(file.to_owned(), Vec::new());
            }
        }

        let answer = run_git_with_input(&root, &["cat-file", "--batch"], &hashes)?;
        let mut contents = parse_batch_output(&answer);
        for file in wanted {
            let Some(content) = contents.next() else {
                return Err(AgainstError::NoContent {
                    revision: revision.to_owned(),
                    file: file.to_owned(),
                });
            };
            let decrypted = if manifest::is_git_crypt(content) {
                read_checked_out(&root, &commit, file)
            } else {
                None
            };
            changed.insert(file.to_owned(), decrypted.unwrap_or_else(|| content.to_vec()));
        }

        let former_files =
            blobs.into_iter().map(|(file, blob)| (file.to_owned(), blob.kind)).collect();
        Ok(Self { root, commit, former_files, changed, moved: OnceLock::new() })
    }

    fn former_text(&self, file: &Path) -> Option<String> {
        match self.changed.get(file) {
            Some(former) => manifest::decode(former).ok(),
            None => self.present_text(file),
        }
    }

    fn present_text(&self, file: &Path) -> Option<String> {
        Input::from_path(&self.root.join(file)).read_text().ok()
    }

    /// Returns the files that were patches of a kustomization.
    fn former_patches(&self) -> HashSet<PathBuf> {
        let kustomizations =
            self.former_files.keys().filter(|file| kustomize::is_kustomization(file));
        kustomizations
            .flat_map(|file| {
                kustomize::patches_in(file, &self.former_text(file).unwrap_or_default())
            })
            .collect()
    }

    /// Whether a file of the repository is one of these absolute paths, or is below one.
    fn is_within(&self, file: &Path, paths: &HashSet<PathBuf>) -> bool {
        self.root.join(file).ancestors().any(|path| paths.contains(path))
    }

    fn moved(&self, lint: &Lint) -> &Moved {
        self.moved.get_or_init(|| self.find_moves(lint))
    }

    fn find_moves(&self, lint: &Lint) -> Moved {
        let mut moves = Moves::default();
        for file in self.changed.keys() {
            let former = read_etcds(lint, self.former_text(file));
            let present = read_etcds(lint, self.present_text(file));
            moves.add(file, &former, &present);
        }

        moves.finish()
    }
}

/// Reads the Etcds of a file. A file that was deleted, or that kubectl can't read, has no text and
/// no Etcds.
fn read_etcds(lint: &Lint, text: Option<String>) -> Stored {
    let Some(text) = text.filter(|text| text.contains(KIND)) else { return Stored::default() };
    let (stored, _) = lint.stored(Source::new("", text));
    stored
}

/// Returns a file of a commit after Git's checkout filters. In an unlocked repository, git-crypt
/// decrypts the file.
fn read_checked_out(root: &Path, commit: &str, file: &Path) -> Option<Vec<u8>> {
    let mut object = OsString::from(format!("{commit}:"));
    object.push(file);
    run_git(root, &[OsStr::new("cat-file"), OsStr::new("--filters"), &object]).ok()
}

/// Returns the contents in the output of `git cat-file --batch`: for each object a line with type
/// and size, the content, and a line break. Ends at a missing object.
fn parse_batch_output(mut output: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let end = output.iter().position(|byte| *byte == b'\n')?;
        let (line, rest) = output.split_at_checked(end + 1)?;
        let size = String::from_utf8_lossy(line).trim_end().rsplit(' ').next()?.parse().ok()?;
        let (content, rest) = rest.split_at_checked(size)?;
        output = rest.get(1..).unwrap_or_default();
        Some(content)
    })
}

/// Returns the folder of a file, as a path in which a command can run.
fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."))
}

/// Splits the output of a command with `-z` into records: file names, or lines of `ls-tree`.
fn split_at_nul(output: &[u8]) -> impl Iterator<Item = &Path> {
    let names = output.split(|byte| *byte == 0).filter(|name| !name.is_empty());
    names.map(|name| Path::new(OsStr::from_bytes(name)))
}

/// A file in a commit.
struct Blob<'t> {
    kind: BlobKind,
    hash: &'t str,
}

#[derive(Clone, Copy)]
enum BlobKind {
    File,
    /// A symbolic link.
    Link,
}

/// Parses a line of `ls-tree`: mode, type and hash, a tab, the name. Returns `None` unless the line
/// is about a file.
fn parse_tree_entry(line: &Path) -> Option<(&Path, Blob<'_>)> {
    const LINK_MODE: &str = "120000";

    let line = line.as_os_str().as_bytes();
    let (object, name) = line.split_at(line.iter().position(|byte| *byte == b'\t')?);
    let (mode, hash) = str::from_utf8(object).ok()?.split_once(" blob ")?;
    let kind = if mode == LINK_MODE { BlobKind::Link } else { BlobKind::File };
    Some((Path::new(OsStr::from_bytes(name.get(1..)?)), Blob { kind, hash }))
}

/// Runs Git and returns the standard output.
fn run_git(folder: &Path, arguments: &[impl AsRef<OsStr>]) -> Result<Vec<u8>, GitError> {
    run_git_with_input(folder, arguments, "")
}

/// Runs Git with a text on standard input, and returns the standard output.
fn run_git_with_input(
    folder: &Path,
    arguments: &[impl AsRef<OsStr>],
    input: &str,
) -> Result<Vec<u8>, GitError> {
    let mut command = git_in(folder);
    // `GitError` recognizes one of Git's messages, so the messages must be in English.
    command.args(arguments).env("LC_ALL", "C");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());

    let mut child = command.spawn().map_err(GitError::NotRun)?;
    let stdin = child.stdin.take();

    // Another thread writes the input, since Git stops reading while its output pipe is full.
    let output = thread::scope(|scope| {
        // If Git exits without reading the input, standard error has the reason.
        scope.spawn(|| stdin.map(|mut stdin| stdin.write_all(input.as_bytes())));
        child.wait_with_output()
    });

    let output = output.map_err(GitError::NotRun)?;
    if output.status.success() {
        return Ok(output.stdout);
    }

    Err(GitError::from_stderr(&output.stderr))
}

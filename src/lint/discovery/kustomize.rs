//! Finds the files that kustomize combines with others: patches, and the bases that the patches
//! complete.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs;
use std::path::{Component, Path, PathBuf};

use walkdir::WalkDir;

use super::files::{Input, is_visible};
use crate::etcd::KIND;
use crate::lint::manifest::{self, Part};

const KUSTOMIZATION_NAMES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
/// How many folders above a patch the kustomization can be, such as for
/// `patches/prod/replicas.yaml`.
const FOLDERS_ABOVE: usize = 3;
/// How many levels the search for overlays goes up from a file's folder, and then down again, such
/// as from `base` to `overlays/prod`.
const FOLDERS_BESIDE: usize = 2;

/// What a kustomization names.
#[derive(Default)]
struct Kustomization {
    /// The files and the folders that the kustomization includes.
    resources: Vec<PathBuf>,
    /// The folders whose patches also apply to the resources.
    components: Vec<PathBuf>,
    patches: Vec<Patch>,
}

/// An entry in a list of patches or replacements.
struct Patch {
    /// The entry itself, as JSON, with the target and any inline patch.
    entry: String,
    file: Option<PathBuf>,
}

impl Kustomization {
    /// Parses a kustomization. `resolve` turns each relative path into the path of a file.
    fn parse(text: &str, resolve: impl Fn(&str) -> Option<PathBuf>) -> Self {
        let file = manifest::read(text);
        let Some(root) = file.documents.first().map(|document| document.root(text)) else {
            return Self::default();
        };

        // An entry is a path, or an object with one.
        let path = |entry: &Part<'_>| resolve(entry.text().or_else(|| entry.text_of("path"))?);
        let patches = list_entries(
            root,
            &["patches", "patchesStrategicMerge", "patchesJson6902", "replacements"],
        );
        Self {
            resources: list_entries(root, &["resources", "bases"])
                .iter()
                .filter_map(path)
                .collect(),
            components: list_entries(root, &["components"]).iter().filter_map(path).collect(),
            patches: patches
                .iter()
                .map(|entry| Patch { entry: entry.value().to_string(), file: path(entry) })
                .collect(),
        }
    }

    fn read(folder: &Path) -> Option<Self> {
        let file =
            KUSTOMIZATION_NAMES.iter().map(|name| folder.join(name)).find(|file| file.is_file())?;
        let text = Input::from_path(&file).read_text().ok()?;
        Some(Self::parse(&text, |path| fs::canonicalize(folder.join(path)).ok()))
    }

    fn patch_files(&self) -> impl Iterator<Item = PathBuf> {
        self.patches.iter().filter_map(|patch| patch.file.clone())
    }
}

/// Returns the entries of all these lists of a kustomization.
fn list_entries<'d>(root: Part<'d>, lists: &[&str]) -> Vec<Part<'d>> {
    lists.iter().filter_map(|name| root.field(name)).flat_map(|list| list.items()).collect()
}

/// The kustomizations among and near the inputs.
pub(crate) struct Kustomizations {
    by_folder: HashMap<PathBuf, Kustomization>,
    patches: HashSet<PathBuf>,
    /// For each file and folder, the folders of the kustomizations that include the file or folder.
    includers: HashMap<PathBuf, Vec<PathBuf>>,
}

impl Kustomizations {
    /// Reads the kustomizations in, above and next to the folders of the inputs.
    pub(crate) fn near(inputs: &[Input]) -> Self {
        let files = inputs.iter().filter_map(|input| fs::canonicalize(input.path()?).ok());
        let input_folders: HashSet<PathBuf> =
            files.filter_map(|file| Some(file.parent()?.to_owned())).collect();
        let above = input_folders
            .iter()
            .flat_map(|folder| folder.ancestors().take(FOLDERS_ABOVE + 1))
            .map(Path::to_owned);
        let roots: HashSet<&Path> =
            input_folders.iter().flat_map(|folder| search_roots(folder)).collect();
        let folders: HashSet<PathBuf> =
            above.chain(roots.into_iter().flat_map(subfolders)).collect();

        let read = folders
            .into_iter()
            .filter_map(|folder| Kustomization::read(&folder).map(|read| (folder, read)));
        let by_folder: HashMap<PathBuf, Kustomization> = read.collect();

        let mut includers: HashMap<PathBuf, Vec<PathBuf>> = HashMap::new();
        for (folder, kustomization) in &by_folder {
            for included in kustomization.resources.iter().chain(&kustomization.components) {
                includers.entry(included.clone()).or_default().push(folder.clone());
            }
        }

        Self {
            patches: by_folder.values().flat_map(Kustomization::patch_files).collect(),
            by_folder,
            includers,
        }
    }

    /// Whether a kustomization uses a file as a patch.
    pub(crate) fn is_patch(&self, path: &Path) -> bool {
        !self.patches.is_empty()
            && fs::canonicalize(path).is_ok_and(|file| self.patches.contains(&file))
    }

    /// Returns the texts of the patches for Etcds that apply to a file. Returns `None` if no
    /// kustomization includes the file.
    pub(crate) fn patches_of(&self, path: &Path) -> Option<Vec<String>> {
        // Collect the kustomizations that include the file, directly or through each other.
        let mut to_visit: Vec<&PathBuf> =
            self.includers.get(&fs::canonicalize(path).ok()?)?.iter().collect();
        let mut folders = BTreeSet::new();
        while let Some(folder) = to_visit.pop() {
            if folders.insert(folder) {
                to_visit.extend(self.includers.get(folder).into_iter().flatten());
            }
        }

        let overlays: Vec<&Kustomization> =
            folders.iter().filter_map(|folder| self.by_folder.get(*folder)).collect();
        let components = overlays.iter().flat_map(|overlay| &overlay.components);
        let components: Vec<Kustomization> =
            components.filter_map(|folder| Kustomization::read(folder)).collect();
        let texts =
            overlays.into_iter().chain(&components).flat_map(|found| &found.patches).map(|patch| {
                let text =
                    patch.file.as_ref().and_then(|file| Input::from_path(file).read_text().ok());
                format!("{}\n{}", patch.entry, text.unwrap_or_default())
            });
        // A patch for an Etcd names the kind, in the entry's target or in its own text.
        Some(texts.filter(|text| text.contains(KIND)).collect())
    }
}

/// Returns the folders below which kustomizations are searched: the folder itself, and up to two
/// parents within its Git repository. Without a repository, that is one parent.
fn search_roots(folder: &Path) -> impl Iterator<Item = &Path> {
    let to_root = folder.ancestors().position(|above| above.join(".git").exists());
    let parents = to_root.map_or(1, |steps| steps.min(FOLDERS_BESIDE));
    folder.ancestors().take(1 + parents)
}

fn subfolders(folder: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = WalkDir::new(folder).max_depth(FOLDERS_BESIDE).into_iter();
    let folders = entries.filter_entry(|entry| entry.file_type().is_dir() && is_visible(entry));
    folders.flatten().map(walkdir::DirEntry::into_path)
}

/// Whether a file's name is one that kustomize reads.
pub(super) fn is_kustomization(file: &Path) -> bool {
    KUSTOMIZATION_NAMES.iter().any(|name| file.ends_with(name))
}

/// Returns the patches that the text of a kustomization names. The files needn't exist any more.
pub(super) fn patches_in(file: &Path, text: &str) -> Vec<PathBuf> {
    Kustomization::parse(text, |path| resolve_lexically(file, path)).patch_files().collect()
}

/// Resolves a path relative to the folder of a file, without reading the file system.
fn resolve_lexically(file: &Path, path: &str) -> Option<PathBuf> {
    let mut resolved = file.parent()?.to_owned();
    for component in Path::new(path).components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir => resolved = resolved.parent()?.to_owned(),
            name => resolved.push(name),
        }
    }

    Some(resolved)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patches_are_found_in_every_notation() {
        let files = |text: &str| {
            let text = manifest::decode(text.as_bytes()).unwrap();
            patches_in(Path::new("prod/kustomization.yaml"), &text)
        };
        let text = "\u{feff}patches:\n- path: ./a.yaml\n- patch: |-\n    kind: Etcd\n\
                    patchesStrategicMerge: [../b.yaml]\n\
                    patchesJson6902:\n- target: {kind: Etcd}\n  path: c.yaml\nresources: \
                    [d.yaml]\n";
        assert_eq!(files(text), ["prod/a.yaml", "b.yaml", "prod/c.yaml"].map(PathBuf::from));
        assert!(files("").is_empty());
        assert!(files("{{").is_empty());
    }
}

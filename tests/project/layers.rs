//! Tests that the folders of `src` import each other as `ARCHITECTURE.md` says, that their modules
//! do as each `mod.rs` says, and that no files import each other in a cycle.

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::fs;
    use std::path::Path;
    use std::sync::LazyLock;

    use walkdir::WalkDir;

    /// Modules that only tests use.
    const FOR_TESTS: &[&str] =
        &["tests", "testing", "fuzz", "invariants", "sample", "simulation", "model", "internal"];

    /// The segments of a path, such as `["super", "plan", "Write"]`. That of a module begins below
    /// the crate.
    type Segments = Vec<String>;

    fn segments(path: &str) -> Segments {
        path.split("::").map(str::to_owned).collect()
    }

    /// What a file names, apart from comments and tests.
    #[derive(Default)]
    struct File {
        /// The paths that it imports or re-exports, by the names that they get.
        uses: BTreeMap<String, Segments>,
        /// All paths in it.
        paths: Vec<Segments>,
    }

    impl File {
        fn read(text: &str) -> Self {
            let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
            let mut lines = code.lines().map(str::trim).filter(|line| !line.starts_with("//"));
            let mut file = Self::default();
            while let Some(line) = lines.next() {
                let restricted =
                    line.strip_prefix("pub(").and_then(|rest| Some(rest.split_once(") ")?.1));
                let line = restricted.or_else(|| line.strip_prefix("pub ")).unwrap_or(line);
                if let Some(tree) = line.strip_prefix("use ") {
                    let mut tree = tree.to_owned();
                    while !tree.ends_with(';') {
                        tree += lines.next().unwrap();
                    }
                    file.add_uses(&tree);
                } else {
                    let words = line.split(|c: char| !c.is_alphanumeric() && !"_:".contains(c));
                    file.paths.extend(words.filter(|word| word.contains("::")).map(segments));
                }
            }

            file
        }

        /// Adds each path of a tree such as `a::{self, b::{c, d as e}};`.
        fn add_uses(&mut self, tree: &str) {
            let mut groups = Vec::new();
            for piece in tree.split_inclusive(['{', '}', ',', ';']).map(str::trim) {
                let (item, end) = piece.split_at(piece.len() - 1);
                if end == "{" {
                    groups.push(item);
                } else if !item.is_empty() {
                    let (item, alias) =
                        item.split_once(" as ").map_or((item, None), |(a, b)| (a, Some(b)));
                    let path = segments((groups.concat() + item).trim_end_matches("::self"));
                    self.uses
                        .insert(alias.unwrap_or(&path[path.len() - 1]).to_owned(), path.clone());
                    self.paths.push(path);
                }

                if end == "}" {
                    groups.pop();
                }
            }
        }
    }

    /// The files of the library, by their modules.
    struct Source(BTreeMap<Segments, File>);

    static SOURCE: LazyLock<Source> = LazyLock::new(Source::read);

    impl Source {
        fn read() -> Self {
            let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
            let mut files = BTreeMap::new();
            for file in WalkDir::new(&root).into_iter().map(Result::unwrap) {
                let path = file.path().strip_prefix(&root).unwrap().to_str().unwrap();
                let Some(path) = path.strip_suffix(".rs") else { continue };
                let module = segments(&path.trim_end_matches("/mod").replace('/', "::"));
                if !["lib", "main"].contains(&path)
                    && !module.iter().any(|part| FOR_TESTS.contains(&&**part))
                {
                    files.insert(module, File::read(&fs::read_to_string(file.path()).unwrap()));
                }
            }

            Self(files)
        }

        /// Returns the module that defines what a path names within `module`.
        fn resolve(&self, module: &[String], path: &[String], follows_exports: bool) -> Segments {
            let Some((first, rest)) = path.split_first() else { return module.to_vec() };
            let child = [module, &path[..1]].concat();
            let used = self.0.get(module).and_then(|file| file.uses.get(first));
            match (first.as_str(), used) {
                ("crate", _) => self.resolve(&[], rest, follows_exports),
                ("self", _) => self.resolve(module, rest, follows_exports),
                ("super", _) => self.resolve(&module[..module.len() - 1], rest, follows_exports),
                _ if self.0.contains_key(&child) => self.resolve(&child, rest, follows_exports),
                // A path such as `serde_json::json` or `walkdir::{self}` leaves the crate.
                (_, Some(used)) if follows_exports && used[0] != *first => {
                    self.resolve(module, &[used, rest].concat(), follows_exports)
                }
                _ => module.to_vec(),
            }
        }

        /// Lists each file with each file that it imports from.
        fn imports(&self, follows_exports: bool) -> BTreeSet<(&Segments, Segments)> {
            let paths = self
                .0
                .iter()
                .flat_map(|(module, file)| file.paths.iter().map(move |path| (module, path)));
            paths
                .map(|(module, path)| (module, self.resolve(module, path, follows_exports)))
                .collect()
        }
    }

    /// Returns the names in a cell of a table.
    fn names(cell: &str) -> impl Iterator<Item = &str> {
        cell.split('`').skip(1).step_by(2)
    }

    /// Returns the rows of the table in `ARCHITECTURE.md`: each folder, with those that it imports.
    fn read_documented_folders() -> Vec<(&'static str, BTreeSet<&'static str>)> {
        let lines = include_str!("../../ARCHITECTURE.md").lines();
        let table = lines.skip_while(|line| !line.starts_with("| folder in `src` |")).skip(2);

        let mut rows = Vec::new();
        for row in table.take_while(|line| line.starts_with('|')) {
            let cells: Vec<&str> = row.split('|').collect();
            let folder = names(cells[1]).next().unwrap();
            let imported = match cells[3].trim() {
                "all above" => rows.iter().map(|(above, _)| *above).collect(),
                cell => names(cell).collect(),
            };
            rows.push((folder, imported));
        }
        rows
    }

    #[test]
    fn table_names_each_folder() {
        let entries = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("src")).unwrap();
        let folders = entries.map(Result::unwrap).filter(|entry| entry.path().is_dir());
        let found: BTreeSet<String> =
            folders.map(|folder| folder.file_name().into_string().unwrap()).collect();

        let documented = read_documented_folders().into_iter();
        assert_eq!(found, documented.map(|(folder, _)| folder.to_owned()).collect());
    }

    #[test]
    fn folders_import_those_that_the_table_names() {
        let imports = SOURCE.imports(false);
        for (folder, named) in read_documented_folders() {
            if FOR_TESTS.contains(&folder) {
                continue;
            }

            let own = imports.iter().filter(|(from, _)| from[0] == folder);
            let imported = own.filter_map(|(_, to)| to.first()).map(String::as_str);
            let found: BTreeSet<&str> = imported.filter(|other| *other != folder).collect();
            assert_eq!(found, named, "{folder}");
        }
    }

    #[test]
    fn folders_import_only_those_above_them() {
        let mut above = BTreeSet::new();
        for (folder, named) in read_documented_folders() {
            assert!(named.is_subset(&above), "{folder} imports {:?}", named.difference(&above));
            above.insert(folder);
        }
    }

    /// Checks a module whose comment has a table of its parts.
    fn assert_parts_import_only_those_above_them(name: &str, source_of_module: &str) {
        let cells = source_of_module
            .lines()
            .filter_map(|line| line.strip_prefix("//! |")?.split('|').next());
        let order: Vec<&str> = cells.flat_map(names).collect();
        let rank = |module: &[String]| match module {
            [top, part, ..] if top == name => {
                Some(order.iter().position(|name| name == part).expect(part))
            }
            _ => None,
        };

        let source = &*SOURCE;
        let mut upward = source.imports(true);
        upward.retain(|(from, to)| rank(from).zip(rank(to)).is_some_and(|(from, to)| from < to));
        assert!(upward.is_empty(), "{upward:?}");
    }

    #[test]
    fn modules_import_only_those_above_them() {
        for folder in ["base", "rules", "webhook", "controller", "admin"] {
            let file = format!("{}/src/{folder}/mod.rs", env!("CARGO_MANIFEST_DIR"));
            assert_parts_import_only_those_above_them(folder, &fs::read_to_string(file).unwrap());
        }
    }

    /// What two rules share belongs in `rules::input` or `rules::common`.
    #[test]
    fn no_rule_imports_another() {
        // A file of rules is `rules::catalogue::CHAPTER::FILE`, and may have parts of its own.
        let file_of_rules = |module: &[String]| match module {
            [top, catalogue, chapter, file, ..] if top == "rules" && catalogue == "catalogue" => {
                Some(format!("{chapter}::{file}"))
            }
            _ => None,
        };

        let source = &*SOURCE;
        assert!(source.0.keys().filter_map(|module| file_of_rules(module)).count() > 30);
        for (from, to) in source.imports(true) {
            if let Some((from, to)) = file_of_rules(from).zip(file_of_rules(&to)) {
                assert_eq!(from, to, "one rule imports another");
            }
        }
    }

    /// A directory counts as one with all that is in it, so a cycle that passes through it is found
    /// too. Imports between a module and its own parts don't count: `mod.rs` has what its parts
    /// share, and it puts them together.
    #[test]
    fn no_files_import_each_other_in_a_cycle() {
        let source = &*SOURCE;
        let mut left = BTreeMap::new();
        for (from, to) in source.imports(true) {
            let Some(shared) = from.iter().zip(&to).position(|(from, to)| from != to) else {
                continue;
            };
            let import = format!("{} imports {}", from.join("::"), to.join("::"));
            left.insert((from[..=shared].to_vec(), to[..=shared].to_vec()), import);
        }

        assert!(left.len() > 1000, "only {} imports were found", left.len());
        // An import is in no cycle if nothing leads to it, or nothing leads on from it.
        loop {
            let (importing, imported): (BTreeSet<_>, BTreeSet<_>) = left.keys().cloned().unzip();
            let before = left.len();
            left.retain(|(from, to), _| imported.contains(from) && importing.contains(to));
            if left.len() == before {
                break;
            }
        }

        assert!(left.is_empty(), "{:#?}", left.values());
    }

    #[test]
    fn imports_are_followed_through_groups_and_exports() {
        let files = [
            ("a", "mod b;\npub(crate) use self::b::B as Renamed;"),
            ("a::b", "use serde_json::{self, json};\nfn f() { super::super::c::d::f(); }"),
            ("c", "// crate::a::f()\n#[cfg(test)]\nmod tests {\nuse crate::a::f;"),
            ("c::d", "use crate::{\n    a::{Renamed},\n    c::{self},\n};"),
        ];

        let source =
            Source(files.map(|(module, text)| (segments(module), File::read(text))).into());
        let imports = source.imports(true).into_iter().filter(|(from, to)| *from != to);
        let imports: Vec<String> =
            imports.map(|(from, to)| [from.concat(), to.concat()].join(" ")).collect();
        assert_eq!(imports, ["a ab", "ab cd", "cd ab", "cd c"]);
    }
}

//! Reports the Etcds that a change of files removes or renames.

use std::collections::HashSet;
use std::path::Path;

use super::locate::locate;
use super::select::{self, Subject, described};
use super::stored::{Key, Stored, hiding_placeholder, key, shown};
use super::{Counts, Lint, Linted, own};
use crate::diagnostics::Source;
use crate::manifest as reader;
use crate::rules::warning;
use crate::text::phrase::{Mistake, phrase, plain, quote};

const ID: &str = "etcd-removed";
const NAME: &str = "metadata.name";

/// The Etcds that a file had, and that no file has now.
#[derive(Default)]
pub(crate) struct Removed {
    pub(super) gone: HashSet<Key>,
    /// The Etcds that the file has instead, and that no file had.
    pub(super) added: Vec<Key>,
    /// The file that has them after all, if that isn't among those to check.
    elsewhere: Option<String>,
}

impl Removed {
    pub(crate) fn by_move(key: &Key, to: &Path) -> Self {
        Self { gone: [key.clone()].into(), added: Vec::new(), elsewhere: Some(to.display().to_string()) }
    }

    /// Compares all former Etcds with all present ones. A namespace that only one side names counts as another one.
    pub(crate) fn between(former: &Stored, present: &HashSet<Key>) -> Self {
        let gone = former.keys().filter(|key| !present.contains(*key)).cloned().collect();
        let added = present.iter().filter(|key| !former.objects.contains_key(*key)).cloned();
        let mut added: Vec<Key> = added.collect();
        added.sort();
        Self { gone, added, elsewhere: None }
    }

    /// Says what has become of an Etcd, and what to do.
    fn fate(&self, gone: &Key) -> Mistake {
        const SKIP: &str = "if you mean that, lint with --skip etcd-removed";

        if let Some(file) = &self.elsewhere {
            let problem = phrase!(
                "moves to {}, which isn't checked: a tool that prunes these files deletes its cluster",
                quote(file)
            );
            return Mistake::new(problem, SKIP);
        }

        let namesakes: Vec<&Key> = self.added.iter().filter(|added| added.1 == gone.1).collect();
        let successor = match (namesakes.as_slice(), self.added.as_slice()) {
            ([namesake], _) => *namesake,
            (_, [only]) if self.gone.len() == 1 => only,
            _ => return Mistake::new("is removed: a tool that prunes deletes its cluster", SKIP),
        };

        let new = quote(&shown(successor));
        if successor.1 == gone.1 && (successor.0.is_empty() || gone.0.is_empty()) {
            let problem = phrase!(
                "becomes {}: if that is another namespace, a tool that prunes deletes its cluster",
                new
            );
            return Mistake::new(problem, "give the namespace of manifests without one with --namespace");
        }

        let problem = phrase!(
            "is renamed to {}: that is a new cluster without this one's data, and a tool that prunes deletes this one",
            new
        );
        Mistake::new(problem, SKIP)
    }
}

impl Lint {
    /// Returns a finding for each of them, at its place in the former text of the file.
    pub(crate) fn removed(&self, former: Source, removed: &Removed) -> Linted {
        let namespace = self.namespace.as_deref();
        let file = reader::read(if removed.gone.is_empty() { "" } else { former.text() });
        let subjects =
            file.documents.iter().flat_map(|document| select::subjects(document.root(former.text())));
        let findings = subjects.filter_map(|subject| {
            let Subject::Etcd(manifest) = subject else { return None };
            let gone = removed.gone.get(&key(manifest, namespace))?;
            let object = described(manifest.part, namespace);
            let finding = if let Some(placeholder) =
                removed.added.iter().find_map(|added| hiding_placeholder(added, gone))
            {
                own::variable_at(NAME, own::may_be_renamed(placeholder))
            } else {
                let Mistake { problem, fix } = removed.fate(gone);
                warning(NAME, phrase!("{} {}", plain(&object), problem)).fix(fix).with_id(ID)
            };
            Some(locate(&finding, manifest.part).about(&object))
        });
        let findings = findings.collect();
        self.report(former, findings, Counts::default(), &reader::File::default())
    }
}

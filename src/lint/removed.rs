//! Reports the Etcds that a change of files removes or renames.

use std::collections::HashSet;
use std::path::Path;

use super::locate::locate;
use super::select::{self, Subject, describe_etcd};
use super::stored::{EtcdKey, Stored, format_key, hiding_placeholder, key};
use super::{Counts, Lint, Linted, own};
use crate::base::text::phrase::{InputFinding, phrase, plain, quote};
use crate::lint::diagnostics::Source;
use crate::lint::manifest as reader;
use crate::rules::warning;

const RULE_ID: &str = "etcd-removed";
const NAME_FIELD: &str = "metadata.name";

/// The Etcds that a file had, and that no file has now.
#[derive(Default)]
pub(crate) struct Removed {
    pub(super) gone: HashSet<EtcdKey>,
    /// The Etcds that the file has instead, and that no file had.
    pub(super) added: Vec<EtcdKey>,
    /// The file to which the Etcds have moved, if that file isn't among the inputs.
    elsewhere: Option<String>,
}

impl Removed {
    pub(crate) fn by_move(key: &EtcdKey, to: &Path) -> Self {
        Self {
            gone: [key.clone()].into(),
            added: Vec::new(),
            elsewhere: Some(to.display().to_string()),
        }
    }

    /// Compares all former Etcds with all present ones. A namespace that only one side names counts
    /// as another namespace.
    pub(crate) fn between(former: &Stored, present: &HashSet<EtcdKey>) -> Self {
        let gone = former.keys().filter(|key| !present.contains(*key)).cloned().collect();
        let added = present.iter().filter(|key| !former.objects.contains_key(*key)).cloned();
        let mut added: Vec<EtcdKey> = added.collect();
        added.sort();
        Self { gone, added, elsewhere: None }
    }

    /// Says what has become of an Etcd, and what to do.
    fn explain(&self, gone: &EtcdKey) -> InputFinding {
        const SKIP_ADVICE: &str = "if you mean that, lint with --skip etcd-removed";

        if let Some(file) = &self.elsewhere {
            let problem = phrase!(
                "moves to {}, which isn't checked: a tool that prunes these files deletes its \
                 cluster",
                quote(file)
            );
            return InputFinding::new(problem, SKIP_ADVICE);
        }

        let (namespace, name) = gone;
        let same_name: Vec<&EtcdKey> =
            self.added.iter().filter(|(_, added)| added == name).collect();
        // The Etcd was probably renamed if one added Etcd has its name, in another namespace, or if
        // just one Etcd is gone and one was added.
        let successor = match (same_name.as_slice(), self.added.as_slice()) {
            ([only], _) => *only,
            (_, [only]) if self.gone.len() == 1 => only,
            _ => {
                return InputFinding::new(
                    "is removed: a tool that prunes deletes its cluster",
                    SKIP_ADVICE,
                );
            }
        };

        let new = quote(&format_key(successor));
        let (new_namespace, new_name) = successor;
        if new_name == name && (new_namespace.is_empty() || namespace.is_empty()) {
            let problem = phrase!(
                "becomes {}: if that is another namespace, a tool that prunes deletes its cluster",
                new
            );
            return InputFinding::new(
                problem,
                "give the namespace of manifests without one with --namespace",
            );
        }

        let problem = phrase!(
            "is renamed to {}: that is a new cluster without this one's data, and a tool that \
             prunes deletes this one",
            new
        );
        InputFinding::new(problem, SKIP_ADVICE)
    }
}

impl Lint {
    /// Returns a finding for each removed Etcd, located in the former text of the file.
    pub(crate) fn removed(&self, former: Source, removed: &Removed) -> Linted {
        let namespace = self.namespace.as_deref();
        // Skip the parsing if nothing is gone.
        let file = reader::read(if removed.gone.is_empty() { "" } else { former.text() });
        let subjects = file
            .documents
            .iter()
            .flat_map(|document| select::subjects(document.root(former.text())));

        let findings = subjects.filter_map(|subject| {
            let Subject::Etcd(manifest) = subject else { return None };
            let gone = removed.gone.get(&key(manifest, namespace))?;
            let object = describe_etcd(manifest.part, namespace);

            // With a placeholder in a name or a namespace, an added Etcd may be the same one.
            let placeholder =
                removed.added.iter().find_map(|added| hiding_placeholder(added, gone));
            let finding = if let Some(placeholder) = placeholder {
                own::variable_at(NAME_FIELD, own::may_be_renamed(placeholder))
            } else {
                let InputFinding { problem, fix } = removed.explain(gone);
                warning(NAME_FIELD, phrase!("{} {}", plain(&object), problem))
                    .fix(fix)
                    .with_id(RULE_ID)
            };
            Some(locate(&finding, manifest.part).about(&object))
        });
        let findings = findings.collect();
        // An empty `File` keeps the syntax errors of the former text out of this report.
        self.report(former, findings, Counts::default(), &reader::File::default())
    }
}

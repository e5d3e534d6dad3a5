//! Reports the Etcds that a change of files removes or renames.

use std::collections::HashSet;
use std::path::Path;

use super::manifest::described;
use super::select::{self, Subject};
use super::stored::{Key, key};
use super::{Counts, Lint, Linted};
use crate::diagnostics::{Finding, Level, Source};
use crate::manifest as reader;
use crate::text::{escaped, quoted};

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
}

impl Lint {
    /// Returns a finding for each of them, at its place in the former text of the file.
    pub(crate) fn removed(&self, former: Source, removed: &Removed) -> Linted {
        let what = match (removed.gone.len(), removed.added.as_slice()) {
            _ if let Some(file) = &removed.elsewhere => {
                format!(
                    "moves to {}, which isn't checked: a tool that prunes these files deletes its cluster",
                    quoted(file)
                )
            }
            (1, [(namespace, name)]) => format!(
                "is renamed to {}: that is a new cluster without this one's data, and a tool that prunes deletes this one",
                quoted(format!("{namespace}/{name}").trim_start_matches('/'))
            ),
            _ => "is removed: a tool that prunes deletes its cluster".to_owned(),
        };
        let namespace = self.namespace.as_deref();
        let file = reader::read(former.text());
        let subjects =
            file.documents.iter().flat_map(|document| select::subjects(document.root(former.text())));
        let findings = subjects.filter_map(|subject| {
            let Subject::Etcd(part) = subject else { return None };
            let object = removed.gone.contains(&key(part, namespace)).then(|| described(part, namespace))?;
            let message = format!("{} {what}; if you mean that, lint with --skip {ID}", escaped(&object));
            Some(Finding {
                object: Some(object),
                ..Finding::of_field(Level::Warning, ID, NAME, &message, part.at_field(NAME))
            })
        });
        let findings = findings.collect();
        let (report, _) = self.report(former, findings, &reader::read(""));
        Linted { report, counts: Counts::default(), unreadable: false }
    }
}

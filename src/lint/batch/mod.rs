//! Validates many files, each against what it replaces.

mod before;

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Mutex;
use std::thread;

use super::base::complete_base;
use super::discovery::files::{Input, ReadError};
use super::discovery::helm;
use super::discovery::kustomize::Kustomizations;
use super::{Key, Lint, Linted};
use crate::diagnostics::Source;

pub(crate) use before::Before;

/// All findings.
#[derive(Default)]
pub(crate) struct Found {
    /// Those in each file.
    pub(crate) files: Vec<Linted>,
    /// Those in what the files were compared with; `None` if they weren't.
    pub(crate) before: Option<Vec<Linted>>,
    /// How many files lack fields that a kustomize overlay sets.
    pub(crate) bases: usize,
    /// How many kustomizations have changed since the revision.
    pub(crate) changed_kustomizations: usize,
}

impl Found {
    /// Returns all findings in the order in which they are printed.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Linted> {
        self.before.iter().flatten().chain(&self.files)
    }
}

/// The result for one input.
struct Checked {
    linted: Linted,
    /// The findings in its former text, if they matter.
    former: Option<Linted>,
    /// Its Etcds, as far as they are needed. `None` if they aren't known.
    present: Option<Vec<Key>>,
    /// Whether it lacks fields that a kustomize overlay sets.
    is_base: bool,
}

impl From<Linted> for Checked {
    fn from(linted: Linted) -> Self {
        Self { present: (!linted.unreadable).then(Vec::new), linted, former: None, is_base: false }
    }
}

/// Validates all inputs, several at a time, and keeps their order.
pub(crate) fn validate(lint: &Lint, paths: &[PathBuf], inputs: &[Input], before: Before) -> Found {
    let kustomizations = &Kustomizations::near(inputs);
    let workers = thread::available_parallelism().map_or(1, usize::from);
    let share = inputs.len().div_ceil(workers).max(1);
    let checked: Vec<Checked> = thread::scope(|scope| {
        let before = &before;
        let work = move |inputs: &[Input]| {
            inputs.iter().map(|input| check_input(lint, input, kustomizations, before)).collect::<Vec<_>>()
        };
        let started: Vec<_> =
            inputs.chunks(share).map(|inputs| (inputs, scope.spawn(move || work(inputs)))).collect();
        let ended = started.into_iter().map(|(inputs, thread)| {
            // If a worker panicked, its inputs are validated again here, where the panic is visible.
            thread.join().unwrap_or_else(|_| work(inputs))
        });
        ended.flatten().collect()
    });

    let bases = checked.iter().filter(|file| file.is_base).count();
    let changed_kustomizations = before.changed_kustomizations(inputs);
    let present: Option<Vec<&Vec<Key>>> = checked.iter().map(|file| file.present.as_ref()).collect();
    let present: Option<HashSet<Key>> = present.map(|files| files.into_iter().flatten().cloned().collect());
    let (files, former): (Vec<_>, Vec<_>) =
        checked.into_iter().map(|file| (file.linted, file.former)).unzip();
    let before = before.is_something().then(|| {
        let findings = before.into_findings(paths, inputs, present.as_ref(), lint);
        findings.into_iter().chain(former.into_iter().flatten()).collect()
    });
    Found { files, before, bases, changed_kustomizations }
}

fn check_input(lint: &Lint, input: &Input, kustomizations: &Kustomizations, before: &Before) -> Checked {
    static LARGE: Mutex<()> = Mutex::new(());

    let _alone = input.is_large().then(|| LARGE.lock());
    let mut checked: Checked = match input.read_text() {
        // kustomize prints nothing once the last resource is gone.
        Ok(text) if input.is_empty_pipe(&text) => {
            let linted = lint.unreadable(&input.name, &ReadError::EmptyPipe.to_string());
            Checked { present: Some(Vec::new()), ..linted.into() }
        }
        Ok(text) if input.path().is_some_and(|path| kustomizations.is_patch(path)) => {
            lint.patch(Source::new(&input.name, text)).into()
        }
        Ok(text) if input.path().is_some_and(|path| helm::is_template(path, &text)) => {
            lint.template(Source::new(&input.name, text)).into()
        }
        Ok(text) => check_manifests(lint, input, text, kustomizations, before),
        Err(why) => lint.unreadable(&input.name, &why.to_string()).into(),
    };

    // Only findings need the text.
    if checked.linted.report.findings.is_empty() {
        checked.linted.report.source = Source::new(&input.name, "");
    }
    checked
}

/// Validates a file that is neither a patch nor a template.
fn check_manifests(
    lint: &Lint,
    input: &Input,
    text: String,
    kustomizations: &Kustomizations,
    before: &Before,
) -> Checked {
    let ((mut linted, present), former) = before.validate(lint, input, text);
    let path = if linted.report.findings.is_empty() { None } else { input.path() };
    let patches = path.and_then(|path| kustomizations.patches_of(path));
    let is_base = patches.is_some_and(|patches| complete_base(&mut linted, &patches));
    Checked { present: (!linted.unreadable).then_some(present), linted, former, is_base }
}

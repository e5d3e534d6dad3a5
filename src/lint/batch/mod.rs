//! Validates many files, each against the objects that the file replaces.

mod before;

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Mutex;

use super::base::complete_base;
use super::discovery::files::{Input, ReadError};
use super::discovery::helm;
use super::discovery::kustomize::Kustomizations;
use super::{EtcdKey, Lint, Linted};
use crate::base::util::parallel::map_in_parallel;
use crate::lint::diagnostics::Source;

pub(crate) use before::Before;
use before::LintedUpdate;

/// All findings.
#[derive(Default)]
pub(crate) struct BatchResult {
    /// The findings in each file.
    pub(crate) files: Vec<Linted>,
    /// The findings in what the files were compared with; `None` without a comparison.
    pub(crate) before: Option<Vec<Linted>>,
    /// How many files lack fields that a kustomize overlay sets.
    pub(crate) bases: usize,
    /// How many kustomizations have changed since the revision.
    pub(crate) changed_kustomizations: usize,
}

impl BatchResult {
    /// Returns all findings in the order of the output.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Linted> {
        self.before.iter().flatten().chain(&self.files)
    }
}

/// The result for one input.
struct InputResult {
    linted: Linted,
    /// The syntax errors in the input's former text, if the input has changed.
    former: Option<Linted>,
    /// The keys of the input's Etcds. The list is empty for a kustomize patch or a Helm template.
    /// `None` if the input can't be read, so that its Etcds aren't known.
    present: Option<Vec<EtcdKey>>,
    /// Whether the input lacks fields that a kustomize overlay sets.
    is_base: bool,
}

impl From<Linted> for InputResult {
    fn from(linted: Linted) -> Self {
        Self { present: (!linted.unreadable).then(Vec::new), linted, former: None, is_base: false }
    }
}

/// Validates all inputs, several at a time. The results keep the order of the inputs.
pub(crate) fn validate(
    lint: &Lint,
    paths: &[PathBuf],
    inputs: &[Input],
    before: Before,
) -> BatchResult {
    let kustomizations = Kustomizations::near(inputs);
    let checked =
        map_in_parallel(inputs, |input| check_input(lint, input, &kustomizations, &before));

    let bases = checked.iter().filter(|file| file.is_base).count();
    let changed_kustomizations = before.changed_kustomizations(inputs);
    // One input that can't be read makes the whole `None`.
    let keys_by_file: Option<Vec<&Vec<EtcdKey>>> =
        checked.iter().map(|file| file.present.as_ref()).collect();
    let present: Option<HashSet<EtcdKey>> =
        keys_by_file.map(|files| files.into_iter().flatten().cloned().collect());

    let (files, former): (Vec<_>, Vec<_>) =
        checked.into_iter().map(|file| (file.linted, file.former)).unzip();
    let before = before.is_comparison().then(|| {
        let findings = before.into_findings(paths, inputs, present.as_ref(), lint);
        findings.into_iter().chain(former.into_iter().flatten()).collect()
    });
    BatchResult { files, before, bases, changed_kustomizations }
}

fn check_input(
    lint: &Lint,
    input: &Input,
    kustomizations: &Kustomizations,
    before: &Before,
) -> InputResult {
    static LARGE_INPUT_LOCK: Mutex<()> = Mutex::new(());

    // Large inputs are validated one at a time, which limits the memory.
    let _guard = input.is_large().then(|| LARGE_INPUT_LOCK.lock());
    let mut checked: InputResult = match input.read_text() {
        // An empty pipe is an error, but still counts as "no Etcds" for the search for removed
        // ones: kustomize prints nothing once the last resource is gone.
        Ok(text) if input.is_empty_pipe(&text) => {
            let linted = Linted::unreadable(&input.name, &ReadError::EmptyPipe.to_string());
            InputResult { present: Some(Vec::new()), ..linted.into() }
        }
        Ok(text) if input.path().is_some_and(|path| kustomizations.is_patch(path)) => {
            lint.patch(Source::new(&input.name, text)).into()
        }
        Ok(text) if input.path().is_some_and(|path| helm::is_template(path, &text)) => {
            Linted::template(Source::new(&input.name, text)).into()
        }
        Ok(text) => check_manifests(lint, input, text, kustomizations, before),
        Err(why) => Linted::unreadable(&input.name, &why.to_string()).into(),
    };

    // Free the text, unless the output will show excerpts of it.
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
) -> InputResult {
    let LintedUpdate { mut linted, keys, former } = before.validate(lint, input, text);
    // A kustomize base may lack fields that its overlays' patches set. `complete_base` drops the
    // findings about such fields, so a file without findings needs no search for patches.
    let path = if linted.report.findings.is_empty() { None } else { input.path() };
    let patches = path.and_then(|path| kustomizations.patches_of(path));
    let is_base = patches.is_some_and(|patches| complete_base(&mut linted, &patches));
    InputResult { present: (!linted.unreadable).then_some(keys), linted, former, is_base }
}

//! Validates manifests without a server: text → objects → rules → findings at their places in the
//! text.
//!
//! [`Lint::text`] takes a text and the [`Stored`] objects that its manifests replace:
//!
//! ```
//! use etcd_warden::lint::{Lint, Source, Stored};
//!
//! let yaml = "
//! apiVersion: druid.gardener.cloud/v1alpha1
//! kind: Etcd
//! metadata: {name: main, namespace: shop}
//! spec: {replicas: -1, labels: {}, etcd: {}, backup: {}}
//! ";
//! let linted = Lint::default().text(Source::new("main.yaml", yaml), &Stored::default());
//!
//! let finding = &linted.report.findings[0];
//! assert_eq!(finding.rule, "replicas-range");
//! assert_eq!(finding.field.as_deref(), Some("spec.replicas"));
//! let region = finding.place.map(|place| linted.report.source.region(place.span));
//! assert_eq!(region.map(|region| region.start.line), Some(5));
//! ```
//!
//! [`Lint::stored`] reads the stored objects from a text. [`find`] looks up the rules for a
//! [`Filter`].
//!
//! An `Etcd` is processed as in a cluster: the status is dropped, defaults are filled in, URLs are
//! rewritten as the mutating webhook does, and then the result is validated. An AdmissionReview is
//! validated as in the server. Only `discovery` and `batch` read files and Git.

mod advice;
mod allow;
mod apply;
mod base;
pub(crate) mod batch;
pub(crate) mod diagnostics;
pub(crate) mod discovery;
pub(crate) mod entries;
mod fields;
mod filter;
mod locate;
pub(crate) mod manifest;
mod metadata;
mod moves;
pub(crate) mod objects;
pub(crate) mod own;
mod quotable;
mod removed;
mod replaced;
pub(crate) mod request;
mod review;
mod select;
mod status;
mod stored;
#[cfg(test)]
mod tests;
mod unknown;
mod validate;
mod wrapped;

pub use diagnostics::{Finding, Level, Position, Region, Report, Source};
pub use entries::{UnknownId, find};
pub use filter::Filter;
pub use manifest::{Location, Span};
pub use stored::Stored;

pub(crate) use entries::{entries, search, without_brackets};
pub(crate) use moves::{Move, Moved, Moves};
pub(crate) use own::LINT_RULES;
pub(crate) use removed::Removed;
pub(crate) use stored::EtcdKey;

use crate::etcd::BackupPlaces;
use crate::etcd::json::path::is_within;
use crate::lint::manifest as reader;
use crate::rules::ANNOUNCEMENTS;
use crate::webhook::admission::{Policy, VALUES_MAX};
use select::{Manifest, Subject};
use std::collections::{BTreeMap, HashSet};

/// Number of findings in a text after which further objects aren't validated.
const FINDINGS_MAX: usize = 50_000;
/// Most stored objects that a manifest is compared with if a placeholder such as `${NAME}` hides
/// which one it replaces. Each comparison takes a validation.
const CANDIDATES_MAX: usize = 8;
/// The name under which the texts are counted that [`is_large_without_etcd`] skips.
const SKIPPED_LARGE_FILE: &str = "large file without an Etcd";

/// Whether a text is larger than any request to an API server, and names neither the kind nor the
/// API group of an Etcd. Such a text isn't parsed.
fn is_large_without_etcd(text: &str) -> bool {
    text.len() > 3 * 1024 * 1024
        && !text.contains(crate::etcd::KIND)
        && !text.contains(crate::etcd::GROUP)
}

/// Whether a file has a usual name for the values of a chart, such as `values-prod.yaml` or
/// `values/prod.yaml`.
fn is_helm_values(path: &str) -> bool {
    path.rsplit('/').take(2).any(|name| name.split(['.', '-', '_']).any(|word| word == "values"))
}

/// Validates texts under a policy.
#[derive(Debug, Default)]
pub struct Lint {
    policy: Policy,
    /// The namespaces with stricter levels, each with the ids of the rules that reject there and
    /// not elsewhere.
    stricter_namespaces: Vec<(String, Vec<&'static str>)>,
    /// The namespace of manifests that name none, if known.
    pub namespace: Option<String>,
    /// The rules that are applied.
    pub filter: Filter,
    /// Whether warnings count as errors.
    pub deny_warnings: bool,
}

/// The result for one text.
#[derive(Debug)]
pub struct Linted {
    /// The findings.
    pub report: Report,
    /// The numbers of the text's objects, by outcome.
    pub counts: Counts,
    /// Whether a part of the text could not be read.
    pub unreadable: bool,
}

/// Numbers of objects, by outcome.
#[derive(Debug, Default)]
pub struct Counts {
    /// How many Etcds and reviews were validated.
    pub validated: usize,
    /// How many validated Etcds replace a stored Etcd.
    pub updates: usize,
    /// How many validated Etcds replace no stored Etcd.
    pub creations: usize,
    /// How many Etcds and reviews could not be validated.
    pub not_validated: usize,
    /// How many violations are not among the findings, because one object has too many.
    pub left_out: usize,
    /// How many Etcds are kustomize patches, and so can't be validated.
    pub patches: usize,
    /// How many templates there are, which can't be validated before Helm renders the chart.
    pub templates: usize,
    /// Objects of other kinds, by kind.
    pub passed_over: BTreeMap<String, usize>,
}

impl Linted {
    /// Returns the result for a Helm template, which isn't YAML yet and so isn't validated.
    pub(crate) fn template(source: Source) -> Self {
        let report = Report { source, findings: Vec::new() };
        Self { report, counts: Counts { templates: 1, ..Counts::default() }, unreadable: false }
    }

    /// Returns the result for an input that can't be read at all.
    pub(crate) fn unreadable(name: &str, why: &str) -> Self {
        let report = Report { source: Source::new(name, ""), findings: vec![own::unreadable(why)] };
        Self { report, counts: Counts::default(), unreadable: true }
    }
}

impl Lint {
    /// Returns a linter that validates as a server with this policy does, and reports the rules
    /// that `filter` selects.
    pub fn new(policy: Policy, filter: Filter) -> Self {
        let stricter = policy.levels.stricter_namespaces();
        let stricter_namespaces = stricter.map(|(name, ids)| (name.to_owned(), ids)).collect();
        Self { policy, stricter_namespaces, filter, ..Self::default() }
    }

    /// Validates a text. `stored` contains the objects that the text's manifests replace.
    pub fn text(&self, source: Source, stored: &Stored) -> Linted {
        self.text_with_keys(source, stored).0
    }

    /// Validates like [`Self::text`], and also returns the keys of the text's Etcds.
    pub(crate) fn text_with_keys(&self, source: Source, stored: &Stored) -> (Linted, Vec<EtcdKey>) {
        if is_large_without_etcd(source.text()) {
            let counts = Counts {
                passed_over: [(SKIPPED_LARGE_FILE.to_owned(), 1)].into(),
                ..Counts::default()
            };
            let report = Report { source, findings: Vec::new() };
            return (Linted { report, counts, unreadable: false }, Vec::new());
        }

        let file = reader::read(source.text());
        // Whether two Etcds share a backup store shows only once all of them have been read. So the
        // first pass collects the places of the backups, and a second one runs if any overlap.
        let no_backups = BackupPlaces::default();
        let TextValidation { mut findings, mut counts, mut found_backups, keys, .. } =
            TextValidation::validate_text(self, &file, &source, stored, &no_backups);
        let do_backups_overlap = found_backups.find_overlaps();
        if do_backups_overlap {
            TextValidation { findings, counts, .. } =
                TextValidation::validate_text(self, &file, &source, stored, &found_backups);
        }
        (self.report(source, findings, counts, &file), keys)
    }

    /// Validates only the syntax of a text with patches, since patches contain only parts of
    /// objects.
    pub(crate) fn patch(&self, source: Source) -> Linted {
        let mut linted = self.text(source, &Stored::default());
        linted.report.findings.retain(|finding| finding.rule == own::SYNTAX);
        let counts = std::mem::take(&mut linted.counts);
        let patches = counts.validated + counts.not_validated;
        Linted {
            counts: Counts { patches, passed_over: counts.passed_over, ..Counts::default() },
            ..linted
        }
    }

    /// Returns the result for a text: the given findings and the parser's, filtered and sorted.
    fn report(
        &self,
        mut source: Source,
        mut findings: Vec<Finding>,
        counts: Counts,
        file: &reader::File,
    ) -> Linted {
        findings.extend(file.unread.iter().map(|span| own::text_after_end(*span, source.text())));
        findings.extend(file.errors.iter().map(own::syntax));
        findings.retain(|finding| self.filter.shows(&finding.rule));
        findings.sort_by_key(|finding| finding.place.map(|place| (place.span, place.alias)));
        advice::merge_encrypted(&mut findings);
        if !findings.is_empty() {
            quotable::restrict(&mut source, file);
        }

        for finding in &mut findings {
            if self.deny_warnings && !ANNOUNCEMENTS.contains(&finding.rule.as_str()) {
                finding.level = Level::Error;
            }
        }
        Linted { report: Report { source, findings }, counts, unreadable: !file.errors.is_empty() }
    }
}

/// The state while one text is validated.
struct TextValidation<'l> {
    lint: &'l Lint,
    stored: &'l Stored,
    /// The places of all backups in the text, as the first pass has found them. Empty during that
    /// pass. Other files don't count: they may be for other Kubernetes clusters, in which a Secret
    /// of the same name leads to another store.
    backups: &'l BackupPlaces,
    /// The places of the backups that this pass has seen so far.
    found_backups: BackupPlaces,
    keys: Vec<EtcdKey>,
    findings: Vec<Finding>,
    counts: Counts,
    /// Whether it was reported that the text has more than [`FINDINGS_MAX`] findings.
    has_reported_limit: bool,
}

/// The findings in one object, and the number of violations that were left out.
#[derive(Default)]
struct Validated {
    findings: Vec<Finding>,
    left_out: usize,
    /// Whether the object was rejected before any rule ran.
    is_rejected: bool,
}

impl Validated {
    /// Drops the errors of a creation at fields where `update` has none. `update` is the result for
    /// the same manifest as an update, which tolerates the mistakes that are already stored.
    fn drop_errors_tolerated_by(&mut self, update: &Self) {
        let errors = update.findings.iter().filter(|finding| finding.level == Level::Error);
        let wrong: Vec<&str> = errors.filter_map(|error| error.field.as_deref()).collect();
        let is_wrong = |field: &str| wrong.iter().any(|above| is_within(field, above));
        self.findings.retain(|finding| {
            finding.level != Level::Error || finding.field.as_deref().is_none_or(is_wrong)
        });
    }

    /// Adds a warning for each error that only `joining` has. `self` is the result for a complete
    /// join, and `joining` the result for an unfinished one.
    fn with_warnings_from(mut self, joining: Self) -> Self {
        let identity = |finding: &Finding| (finding.rule.clone(), finding.field.clone());
        let known: HashSet<_> = self.findings.iter().map(identity).collect();
        let errors = joining.findings.into_iter().filter(|finding| finding.level == Level::Error);
        self.findings.extend(
            errors.filter(|error| !known.contains(&identity(error))).map(own::join_unknown),
        );
        self
    }
}

impl<'l> TextValidation<'l> {
    /// Validates all documents of a text.
    fn validate_text(
        lint: &'l Lint,
        file: &reader::File,
        source: &Source,
        stored: &'l Stored,
        backups: &'l BackupPlaces,
    ) -> Self {
        let mut run = Self {
            lint,
            stored,
            backups,
            found_backups: BackupPlaces::default(),
            keys: Vec::new(),
            findings: Vec::new(),
            counts: Counts::default(),
            has_reported_limit: false,
        };

        for document in &file.documents {
            run.validate_document(document, source);
        }

        // Comments outside of any document allow nothing, but mistakes in them are still reported.
        run.findings.extend(allow::apply(Vec::new(), &file.loose, source, &lint.policy.levels));
        run
    }

    fn validate_document(&mut self, document: &reader::Document, source: &Source) {
        let text = source.text();
        let mut found = Vec::new();
        for subject in select::subjects(document.root(text)) {
            self.keys.extend(
                stored::keyed_etcd(&subject, self.lint.namespace.as_deref()).map(|(key, _)| key),
            );
            match subject {
                Subject::Etcd(Manifest { part, .. }) | Subject::Review(part)
                    if self.findings.len() + found.len() > FINDINGS_MAX =>
                {
                    self.counts.not_validated += 1;
                    if !self.has_reported_limit {
                        self.has_reported_limit = true;
                        found.push(own::too_many_findings(part, FINDINGS_MAX));
                    }
                }
                Subject::Etcd(Manifest { part, .. }) if part.size() > VALUES_MAX => {
                    self.counts.not_validated += 1;
                    found.push(own::too_large(part, VALUES_MAX));
                }
                Subject::Etcd(etcd) => found.extend(self.validate_etcd(etcd, document, source)),
                Subject::Review(part) => {
                    let validated = review::validate_review(&self.lint.policy, part);
                    found.extend(self.count_object(validated, part));
                    found.extend(own::replaced_bytes(document, part));
                }
                // In a chart's values, `bootstrapWithExistingCluster` outside an Etcd is normal.
                Subject::Foreign { why: select::Foreign::Join(_), .. }
                    if is_helm_values(&source.name) =>
                {
                    *self.counts.passed_over.entry(select::WITHOUT_KIND.to_owned()).or_default() +=
                        1;
                }
                Subject::Foreign { part, why } => found.push(own::foreign_etcd(part, &why)),
                Subject::Wrapped { part, within } => {
                    self.counts.not_validated += 1;
                    found.push(own::wrapped_etcd(part, within));
                }
                Subject::Unknown { field, placeholder, .. } => {
                    self.counts.not_validated += 1;
                    found.push(own::variable(
                        field.location().span,
                        &own::not_replaced(placeholder),
                    ));
                }
                Subject::Other(kind) => *self.counts.passed_over.entry(kind).or_default() += 1,
            }
        }

        found.extend(own::replaced_etcd(document, document.root(text), source));
        let levels = &self.lint.policy.levels;
        self.findings.extend(allow::apply(found, &document.comments, source, levels));
    }

    /// Returns the findings of the rules about an Etcd, and the findings about the Etcd's text.
    fn validate_etcd(
        &mut self,
        etcd: Manifest<'_>,
        document: &reader::Document,
        source: &Source,
    ) -> Vec<Finding> {
        let part = etcd.part;
        let mut found = self.apply_rules(etcd);
        let rule_findings = found.len();
        advice::merge_mistyped(&mut found, fields::find_unknown(part));
        found.extend(own::duplicate_keys(document, part, source));
        found.extend(own::replaced_bytes(document, part));

        let object = select::describe_etcd(part, self.lint.namespace.as_deref());
        // The findings of the rules already name their object.
        for finding in found.iter_mut().skip(rule_findings) {
            finding.object = Some(object.clone());
        }

        advice::merge_variables(&mut found);
        for finding in &mut found {
            let field = finding.field.as_deref().filter(|field| !field.is_empty());
            finding.pointer = field.map(|field| part.pointer(field).to_string());
        }
        found
    }

    fn apply_rules(&mut self, etcd: Manifest<'_>) -> Vec<Finding> {
        let part = etcd.part;
        let old = match self.stored.find_replaced(etcd, self.lint.namespace.as_deref()) {
            Ok(old) => old,
            Err(ambiguous) => {
                self.counts.not_validated += 1;
                return vec![own::ambiguous(part, &ambiguous)];
            }
        };

        self.counts.updates += usize::from(old.is_some());
        self.counts.creations += usize::from(old.is_none());
        let mut validate =
            |old| self.lint.validate_manifest(part, old, self.backups, &mut self.found_backups);
        // A former manifest has no status that shows whether its join is complete. Assume that it
        // is, and only warn of what would be rejected during the join.
        let joined = if self.stored.lacks_status { old.and_then(stored::as_joined) } else { None };
        let mut validated = match &joined {
            Some(joined) => validate(Some(joined)).with_warnings_from(validate(old)),
            None => validate(old),
        };

        if old.is_none() {
            self.excuse_possible_update(etcd, &mut validated);
        }

        self.count_object(validated, part)
    }

    /// Adapts the findings about a new Etcd that may be an update once the placeholders in the
    /// names are replaced.
    fn excuse_possible_update(&self, etcd: Manifest<'_>, validated: &mut Validated) {
        let key = stored::key(etcd, self.lint.namespace.as_deref());
        let candidates = self.stored.candidates(&key);
        for (_, candidate) in candidates.iter().take(CANDIDATES_MAX) {
            let update = self.lint.validate_manifest(
                etcd.part,
                Some(candidate),
                self.backups,
                &mut BackupPlaces::default(),
            );
            validated.drop_errors_tolerated_by(&update);
        }

        if let Some((placeholder, _)) = candidates.first() {
            validated.findings.push(own::may_be_update(etcd.part, placeholder));
        }
    }

    /// Counts an object. Returns the object's findings, and one more if violations were left out.
    fn count_object(&mut self, validated: Validated, part: reader::Part<'_>) -> Vec<Finding> {
        let Validated { mut findings, left_out, is_rejected } = validated;
        self.counts.validated += usize::from(!is_rejected);
        self.counts.not_validated += usize::from(is_rejected);
        self.counts.left_out += left_out;

        if left_out > 0 {
            let object = findings.first().and_then(|finding| finding.object.clone());
            findings.push(Finding { object, ..own::left_out(left_out, part) });
        }
        findings
    }
}

//! Rules and warnings in a common form, for lookups by id.

use super::page::Page;
use super::row::{Group, Rule, WarningRule};
use super::{RULES, WARNINGS};

/// The documentation of a rule or a warning.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The stable id.
    pub id: &'static str,
    /// Whether the entry rejects a request or only warns.
    pub kind: Kind,
    /// The chapter of the documentation.
    pub group: Group,
    /// The operations that the rule or warning runs on, in the notation of the documentation.
    pub runs: String,
    /// What the rule requires, or when the warning is given, in one sentence.
    pub summary: &'static str,
    /// What the CRD can't enforce of the rule. `None` if the CRD enforces the whole rule, and for
    /// warnings, which a CRD doesn't have.
    pub beyond_crd: Option<&'static str>,
    page: &'static str,
}

/// Whether an entry rejects a request or only warns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A violation rejects the request.
    Rule,
    /// The request is allowed with a warning.
    Warning,
}

impl Entry {
    /// Creates an entry for a finding of `lint` about files and their text, which has no row in the
    /// catalogue.
    pub(crate) fn beside_the_catalogue(
        id: &'static str,
        kind: Kind,
        summary: &'static str,
        page: &'static str,
    ) -> Self {
        Self {
            id,
            kind,
            group: Group::Files,
            runs: "lint".to_owned(),
            summary,
            beyond_crd: None,
            page,
        }
    }

    /// Returns the page that explains the rule or warning.
    #[doc(hidden)]
    pub fn page(&self) -> Page<'static> {
        Page::read(self.page)
    }

    /// Returns the page as Markdown.
    pub(crate) fn text(&self) -> &'static str {
        self.page
    }
}

impl From<&Rule> for Entry {
    fn from(rule: &Rule) -> Self {
        Self {
            id: rule.id,
            kind: Kind::Rule,
            group: rule.group,
            runs: rule.runs(),
            summary: rule.summary,
            beyond_crd: rule.beyond_crd,
            page: rule.page,
        }
    }
}

impl From<&WarningRule> for Entry {
    fn from(warning: &WarningRule) -> Self {
        Self {
            id: warning.id,
            kind: Kind::Warning,
            group: warning.group,
            runs: warning.runs().to_owned(),
            summary: warning.summary,
            beyond_crd: None,
            page: warning.page,
        }
    }
}

/// Returns every rule and then every warning, in the order of the tables.
pub(crate) fn entries() -> impl Iterator<Item = Entry> {
    RULES.iter().map(Entry::from).chain(WARNINGS.iter().map(Entry::from))
}

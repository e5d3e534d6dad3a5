//! Builds a finding, which is complete only with a fix.

use std::fmt::{Debug, Display, Write as _};

use super::filter::filter_field;
use super::identity::{ViolationKey, fingerprint};
use super::{Cause, Finding, FindingOrigin, RuleLevel};
use crate::base::text::phrase::{InputFinding, Phrase, bare, plain, quote};

/// Room for nearly any field path, in bytes.
const USUAL_PATH_BYTES: usize = 80;

/// A finding that still lacks its fix. A report doesn't accept a draft.
#[must_use]
pub(crate) struct FindingDraft(Finding);

impl FindingDraft {
    /// Begins a violation. Messages show the value as `shown`, and ratcheting compares `compared`.
    pub(crate) fn new(
        cause: Cause,
        field: impl Display,
        shown: Phrase,
        compared: impl Display,
    ) -> Self {
        let mut path = String::with_capacity(USUAL_PATH_BYTES);
        // Writing to a string can't fail.
        let _ = write!(path, "{field}");

        let (field, unfiltered_field) = filter_field(path);
        Self(Finding {
            // The report sets the id and the level of the rule that adds the finding.
            id: "",
            origin: FindingOrigin::Rule,
            level: RuleLevel::Reject,
            field,
            unfiltered_field,
            cause,
            value: shown,
            problem: Phrase::default(),
            fix: Phrase::default(),
            hides_value: false,
            is_at_key: false,
            needs_string: false,
            prefers_stored_value: false,
            fix_if_kept: None,
            input_fields: &[],
            related: None,
            found_at: None,
            names_field: false,
            is_announcement: false,
            is_unsafe: false,
            is_inherited: false,
            identity: ViolationKey::from_value(compared),
        })
    }

    /// Says what is wrong.
    pub(crate) fn because(self, problem: impl Into<Phrase>) -> Self {
        Self(Finding { problem: problem.into(), ..self.0 })
    }

    /// Shows the value of a warning's field after its path.
    pub(crate) fn showing(self, value: impl Into<Phrase>) -> Self {
        Self(Finding { value: value.into(), ..self.0 })
    }

    /// Says what to do. A fix begins with a verb in lower case.
    pub(crate) fn fix(self, fix: impl Into<Phrase>) -> Finding {
        Finding { fix: fix.into(), ..self.0 }
    }

    /// Says what is wrong, and what to do.
    pub(crate) fn explain(self, why: InputFinding) -> Finding {
        self.because(why.problem).fix(why.fix)
    }

    /// Completes the draft as a warning that only informs, and so needs no fix.
    pub(crate) fn without_fix(self) -> Finding {
        Finding { origin: FindingOrigin::Warning, level: RuleLevel::Warn, ..self.0 }
    }
}

/// Begins a finding about an invalid value.
pub(crate) fn invalid(field: impl Display, value: &str) -> FindingDraft {
    FindingDraft::new(Cause::Invalid, field, quote(value), value)
}

/// Begins a finding about an invalid number.
pub(crate) fn invalid_number(field: impl Display, value: i64) -> FindingDraft {
    FindingDraft::new(Cause::Invalid, field, bare(value), value)
}

/// Begins a finding about a missing value.
pub(crate) fn required(field: impl Display) -> FindingDraft {
    FindingDraft::new(Cause::Required, field, Phrase::default(), "")
}

/// Begins a finding about a duplicate value.
pub(crate) fn duplicate(field: impl Display, value: &str) -> FindingDraft {
    FindingDraft::new(Cause::Duplicate, field, quote(value), value)
}

/// Begins a finding about a duplicate number.
pub(crate) fn duplicate_number(field: impl Display, value: i64) -> FindingDraft {
    FindingDraft::new(Cause::Duplicate, field, bare(value), value)
}

/// Begins a finding about a value that isn't one of the supported ones.
pub(crate) fn unsupported(field: impl Display, value: &str) -> FindingDraft {
    FindingDraft::new(Cause::NotSupported, field, quote(value), value)
}

/// Begins a finding about a field, a change or a deletion that isn't allowed.
pub(crate) fn forbidden(field: impl Display) -> FindingDraft {
    FindingDraft::new(Cause::Forbidden, field, Phrase::default(), "")
}

/// Begins a finding about a list that is too long.
pub(crate) fn too_many(field: impl Display, list: &[impl Debug]) -> FindingDraft {
    FindingDraft::new(Cause::TooMany, field, plain(list.len()), fingerprint(&list))
}

/// Begins a warning about a field. `problem` is a whole sentence, since kubectl shows a warning
/// without the field.
pub(crate) fn warning(field: impl Display, problem: impl Into<Phrase>) -> FindingDraft {
    let FindingDraft(finding) = forbidden(field).because(problem);
    FindingDraft(Finding { origin: FindingOrigin::Warning, level: RuleLevel::Warn, ..finding })
}

/// Begins a warning whose message has the field path before the problem.
pub(crate) fn field_warning(field: impl Display, problem: impl Into<Phrase>) -> FindingDraft {
    let FindingDraft(finding) = warning(field, problem);
    FindingDraft(Finding { names_field: true, ..finding })
}

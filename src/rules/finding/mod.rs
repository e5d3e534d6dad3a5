//! A finding as data: the field, its value, the problem and the fix.
//!
//! A rule begins a draft with a function that is named after the cause, and gets a [`Finding`] only
//! by giving a fix:
//!
//! ```text
//! report.add(invalid(field, name).because("is reserved").fix("write another name"));
//! ```

mod cause;
mod draft;
mod filter;
mod findings;
mod identity;
mod level;
mod message;
mod report;
mod sentences;

pub use cause::Cause;
pub(crate) use draft::warning;
pub(super) use draft::{
    FindingDraft, duplicate, duplicate_number, field_warning, forbidden, invalid, invalid_number,
    required, too_many, unsupported,
};
pub(crate) use findings::{Findings, Override};
pub(super) use identity::fingerprint;
pub(crate) use level::{EffectiveLevels, REQUIRE_TLS, RuleLevel, SetLevels};
pub(crate) use message::WARNING_MAX;
pub(crate) use report::{Report, WarningCollector};

use std::fmt::Display;

use crate::base::text::phrase::Phrase;
use identity::ViolationKey;

/// What a rule or a warning has found at a field.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub(crate) struct Finding {
    /// The id of the rule or the warning.
    pub(crate) id: &'static str,
    pub(crate) origin: FindingOrigin,
    /// Whether the finding rejects the request, or only warns.
    pub(crate) level: RuleLevel,
    /// Kubernetes field path, without the credentials in a key.
    pub(crate) field: String,
    /// The original path, if a possible credential was removed from `field`.
    unfiltered_field: Option<String>,
    pub(crate) cause: Cause,
    /// The value as the message shows it. Empty if the message shows no value.
    pub(crate) value: Phrase,
    /// What is wrong. Empty if cause and value are enough.
    pub(crate) problem: Phrase,
    /// What to do. Empty only in a warning that announces the effect of a request.
    pub(crate) fix: Phrase,
    /// Whether a possible credential was removed from `value`.
    pub(crate) hides_value: bool,
    /// Whether the mistake is in the key of the field, and not in its value.
    pub(crate) is_at_key: bool,
    /// Whether the field needs a string, and has another type.
    pub(crate) needs_string: bool,
    /// Whether the fix is for a new Etcd, and would change a running cluster. An update then gets
    /// the advice to restore the stored value.
    pub(super) prefers_stored_value: bool,
    /// The fix for a cluster that already runs with the mistake, if such a cluster needs more
    /// steps.
    pub(super) fix_if_kept: Option<&'static str>,
    /// The other fields that the finding depends on. `lint` omits the finding if one of these
    /// fields has a template's placeholder, such as `${NAME}`, whose value isn't known.
    ///
    /// `./` is the finding's field and `../` its parent. `[*]` is each item, and `.**` everything
    /// within.
    pub(crate) input_fields: &'static [&'static str],
    /// The other field of a rule about two fields. If an edit of that field is rejected, this
    /// finding isn't reported as a second mistake.
    pub(crate) related: Option<&'static str>,
    /// The original field, if the finding is reported at another field.
    pub(crate) found_at: Option<String>,
    /// Whether the finding is a warning whose message begins with the field path.
    names_field: bool,
    /// Whether the finding is a warning about the effect of a request. The fix then prepares for
    /// the effect instead of preventing the effect.
    is_announcement: bool,
    /// Whether the warning rejects an Etcd of our controller, unless the administrator has given it
    /// a level.
    pub(super) is_unsafe: bool,
    /// Whether the violation is only a warning, since a source dictates the value.
    pub(super) is_inherited: bool,
    identity: ViolationKey,
}

/// The parts that make two warnings the same. The fix doesn't count, since a fix may depend on
/// other fields.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct WarningKey<'f> {
    id: &'static str,
    /// `None` if the warning doesn't name its field, so that an entry may move within a list.
    field: Option<&'f str>,
    value: &'f str,
    problem: &'f str,
}

/// What has led to a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FindingOrigin {
    /// The violation of a rule.
    Rule,
    /// A warning.
    Warning,
    /// A violation that the old object already had with the same value.
    Ratcheted,
}

impl Finding {
    /// Sets the id of a finding that no report collects.
    pub(crate) fn with_id(self, id: &'static str) -> Self {
        Self { id, ..self }
    }

    /// Returns the field path with its whole key, to compare findings and to find the field. No
    /// output may show it.
    pub(crate) fn unfiltered_field(&self) -> &str {
        self.unfiltered_field.as_deref().unwrap_or(&self.field)
    }

    /// Says that the mistake is in the key of the field.
    pub(crate) fn at_key(self) -> Self {
        Self { is_at_key: true, ..self }
    }

    /// Makes a warning reject an Etcd of our controller, unless the administrator sets its level.
    pub(super) fn rejects_under_controller_if(self, is_unsafe: bool) -> Self {
        Self { is_unsafe, ..self }
    }

    /// Turns a violation into a warning if the Etcd inherits the value from the source of its join,
    /// unless the administrator has given the rule a level.
    pub(super) fn only_warns_if(self, is_inherited: bool) -> Self {
        Self { is_inherited, ..self }
    }

    /// Says that the fix is only for a new Etcd. An update gets the advice to put the stored value
    /// back instead.
    pub(super) fn or_stored_value(self) -> Self {
        Self { prefers_stored_value: true, ..self }
    }

    /// Sets another fix for a cluster that already runs with the mistake.
    pub(super) fn if_kept(self, fix: &'static str) -> Self {
        Self { fix_if_kept: Some(fix), ..self }
    }

    /// Names the other fields that the finding depends on.
    /// `PLACEHOLDER_CHANCE=1 cargo test --test webhook any_field` finds missing ones.
    pub(super) fn with_input_fields(self, fields: &'static [&'static str]) -> Self {
        Self { input_fields: fields, ..self }
    }

    /// Says that the finding is about a second field too.
    pub(super) fn related_to(self, field: &'static str) -> Self {
        Self { related: Some(field), ..self }
    }

    /// Adds a second value that the finding depends on. If the value changes, ratcheting doesn't
    /// tolerate the finding any more.
    pub(super) fn depends_on(mut self, value: impl Display) -> Self {
        self.identity.add(value);
        self
    }

    /// Makes a finding about two values the same for ratcheting, in either order.
    pub(super) fn between(mut self, one: &str, other: &str) -> Self {
        self.identity.set_pair(one, other);
        self
    }

    /// Makes ratcheting compare `place` and `value` instead of the finding's field and value. This
    /// is for a mistake that may be reported at one of several fields. `value` combines the values
    /// of these fields, or is empty if they don't count.
    pub(super) fn same_at(mut self, place: &'static str, value: impl Display) -> Self {
        self.identity = ViolationKey::at_place(place, value);
        self
    }

    /// Returns the key by which a warning is recognized among the warnings of the old object.
    pub(super) fn warning_key(&self) -> WarningKey<'_> {
        WarningKey {
            id: self.id,
            field: self.names_field.then_some(self.unfiltered_field()),
            value: self.value.as_str(),
            problem: self.problem.as_str(),
        }
    }

    /// Turns a warning into an error. `way_out` replaces the fix of a warning that only announces
    /// an effect.
    pub(super) fn raise(&mut self, way_out: &'static str) {
        self.level = RuleLevel::Reject;
        if self.is_announcement {
            self.fix = way_out.into();
        }
    }

    /// Moves the finding to another field. The message then names the original field.
    pub(crate) fn move_to(&mut self, field: &str) {
        if self.field != field {
            self.found_at = Some(std::mem::replace(&mut self.field, field.to_owned()));
            self.unfiltered_field = None;
        }
    }
}

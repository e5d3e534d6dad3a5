//! The reports of rules: violations and warnings.

use super::level::{InForce, Level};
use crate::etcd::Operator;
use crate::text::{ONLY_A_WARNING, WOULD_BE_REJECTED, escaped, is_plain, quoted, shortened};
use std::collections::HashMap;
use std::fmt::{self, Display, Write};
use std::hash::{DefaultHasher, Hash, Hasher};

/// Maximum length of a violation's message, in characters.
const MESSAGE_MAX: usize = 700;

/// Maximum number of violations that a report keeps; it only counts further ones. The limit is many times what a
/// response has room for, and prevents a manifest from filling gigabytes of memory.
const KEPT_MAX: usize = 2000;

/// Kubernetes' cause types, which are used in `status.details.causes[].reason`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Cause {
    /// A required value is missing.
    Required,
    /// A value is invalid.
    Invalid,
    /// A value occurs twice but must be unique.
    Duplicate,
    /// A value isn't one of the supported values.
    NotSupported,
    /// The change or the deletion isn't allowed.
    Forbidden,
    /// A list is too long.
    TooMany,
    /// A value has another JSON type than its field.
    TypeInvalid,
}

impl Cause {
    /// Returns the name of the cause type.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Required => "FieldValueRequired",
            Self::Invalid => "FieldValueInvalid",
            Self::Duplicate => "FieldValueDuplicate",
            Self::NotSupported => "FieldValueNotSupported",
            Self::Forbidden => "FieldValueForbidden",
            Self::TooMany => "FieldValueTooMany",
            Self::TypeInvalid => "FieldValueTypeInvalid",
        }
    }

    /// Returns the words with which Kubernetes begins such a validation error.
    const fn prefix(self) -> &'static str {
        match self {
            Self::Required => "Required value",
            Self::Invalid | Self::TypeInvalid => "Invalid value",
            Self::Duplicate => "Duplicate value",
            Self::NotSupported => "Unsupported value",
            Self::Forbidden => "Forbidden",
            Self::TooMany => "Too many",
        }
    }
}

/// A violation of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The rule's id.
    pub rule: &'static str,
    /// Kubernetes field path.
    pub field: String,
    /// Cause type.
    pub cause: Cause,
    /// What is wrong with which value, and how to fix it. Ends with the rule's id in brackets.
    pub message: String,
    /// The value that violates the rule, or both values of a rule about two. Ratcheting compares it.
    value: String,
    /// Replaces the field in that comparison if the violation can be reported at one of several fields.
    place: Option<&'static str>,
    /// The other field of a rule about two fields. If an edit of that field is rejected, this violation isn't reported
    /// as a second mistake.
    pub(super) related: Option<&'static str>,
}

impl Violation {
    /// Returns a hash that is equal for the same rule and value, regardless of the value's position in a list.
    fn identity(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        let place = self.place.map_or_else(|| without_indices(&self.field), str::to_owned);
        (self.rule, place, &self.value).hash(&mut hasher);
        hasher.finish()
    }

    /// Returns the message without the rule's id.
    pub(super) fn sentence(&self) -> &str {
        without_id(&self.message)
    }

    /// Returns the warning that goes with the API server's own rejection.
    pub(crate) fn as_advice(&self) -> Warning {
        self.as_warning_after("")
    }

    /// Returns the warning that a rule with the level `warn` gives.
    pub(crate) fn as_tolerated(&self) -> Warning {
        self.as_warning_after(ONLY_A_WARNING)
    }

    /// Returns the warning that is given if the violation doesn't reject the request.
    pub fn as_warning(&self) -> Warning {
        self.as_warning_after(WOULD_BE_REJECTED)
    }

    fn as_warning_after(&self, prefix: &str) -> Warning {
        Warning::new(self.rule, format_args!("{prefix}{}: {}", self.field, self.sentence())).at(&self.field)
    }
}

fn without_id(message: &str) -> &str {
    message.rsplit_once(" [").map_or(message, |(sentence, _)| sentence)
}

/// Escapes a sentence, cuts it to `max` characters, and appends an id in brackets.
fn with_id(sentence: &dyn Display, max: usize, id: &str) -> String {
    let mut text = String::with_capacity(Warning::MAX);
    // Writing to a string can't fail.
    let _ = write!(text, "{sentence}");
    if text.len() > max || !is_plain(&text) {
        text = shortened(&escaped(&text), max);
    }
    text + " [" + id + "]"
}

/// Removes list indices from a field path, because a value may move within its list. A key of a map may look like an
/// index, so a rule about its value adds the key to the value.
fn without_indices(field: &str) -> String {
    let mut out = String::with_capacity(field.len());
    let mut rest = field;
    while let Some((before, after)) = rest.split_once('[') {
        out.push_str(before);
        let index = after.split_once(']').filter(|(index, _)| index.bytes().all(|b| b.is_ascii_digit()));
        let Some((_, behind)) = index else { return out + "[" + after };
        rest = behind;
    }
    out + rest
}

/// Collects the violations of one rule after the other.
#[derive(Debug, Default)]
pub struct Report {
    rule: &'static str,
    /// The last violation, to which the rule may still add details.
    pending: Option<Violation>,
    levels: InForce,
    /// The violations of the rules that reject.
    pub(super) violations: Vec<Violation>,
    /// The violations of the rules with the level `warn`. They have their own limit, so that they displace no others.
    pub(super) tolerated: Vec<Violation>,
    /// Number of further violations that aren't kept.
    pub(super) more: usize,
    /// Violations that the old object already had with the same value.
    pub(super) kept: Vec<Violation>,
    /// The identities of all violations, whether kept or not.
    pub(super) identities: Vec<u64>,
    /// The identities of the old object's violations, and how often each may still occur.
    before: HashMap<u64, usize>,
}

impl Report {
    /// Creates a report that sorts violations by the levels of their rules.
    pub(super) fn at(levels: &InForce) -> Self {
        Self { levels: levels.clone(), ..Self::default() }
    }

    /// Whether a rule rejects here. Only then may another rule leave a mistake to it.
    pub(super) fn rejects(&self, rule: &str) -> bool {
        self.levels.of_rule(rule) == Level::Reject
    }

    /// Whether the present rule is off, so that it needn't run.
    pub(super) fn is_off(&self) -> bool {
        self.levels.of_rule(self.rule) == Level::Off
    }

    /// Creates a report that tolerates the violations of `old`: they go to `kept`.
    pub(super) fn ratcheting(old: &Self) -> Self {
        let mut before = HashMap::new();
        for identity in &old.identities {
            *before.entry(*identity).or_default() += 1;
        }
        Self { before, ..Self::at(&old.levels) }
    }

    /// Sets the rule of the following violations.
    pub(super) fn begin(&mut self, rule: &'static str) {
        self.settle();
        self.rule = rule;
    }

    /// Completes the last violation.
    pub(super) fn settle(&mut self) {
        let Some(violation) = self.pending.take() else { return };
        let level = self.levels.of_rule(violation.rule);
        if level == Level::Off {
            return;
        }
        let identity = violation.identity();
        self.identities.push(identity);
        let remaining = self.before.get_mut(&identity).filter(|count| **count > 0);
        if let Some(count) = remaining {
            *count -= 1;
            if self.kept.len() < KEPT_MAX {
                self.kept.push(violation);
            }
        } else if level == Level::Warn {
            if self.tolerated.len() < KEPT_MAX {
                self.tolerated.push(violation);
            }
        } else if self.violations.len() < KEPT_MAX {
            self.violations.push(violation);
        } else {
            self.more += 1;
        }
    }

    pub(super) fn add(
        &mut self,
        cause: Cause,
        field: &dyn Display,
        shown: &str,
        value: String,
        detail: &dyn Display,
    ) -> &mut Self {
        self.settle();
        let prefix = cause.prefix();
        let sentence = match shown {
            "" => format!("{prefix}: {detail}"),
            shown => format!("{prefix}: {shown}: {detail}"),
        };
        self.pending = Some(Violation {
            rule: self.rule,
            field: shortened(&escaped(&field.to_string()), MESSAGE_MAX),
            cause,
            message: with_id(&sentence, MESSAGE_MAX, self.rule),
            value,
            place: None,
            related: None,
        });
        self
    }

    /// Marks the last violation as being about a second field too.
    pub fn about(&mut self, field: &'static str) -> &mut Self {
        if let Some(last) = &mut self.pending {
            last.related = Some(field);
        }
        self
    }

    /// Adds a second value, which the last violation depends on.
    pub fn with(&mut self, value: impl Display) -> &mut Self {
        if let Some(last) = &mut self.pending {
            last.value = format!("{} {value}", last.value);
        }
        self
    }

    /// Gives the last violation, which is about two values, the same identity whichever of them comes first.
    pub fn between(&mut self, one: &str, other: &str) -> &mut Self {
        if let Some(last) = &mut self.pending {
            last.value = format!("{} {}", one.min(other), one.max(other));
        }
        self
    }

    /// Gives the last violation the same identity at whichever field of a relation it is reported. `value` combines the
    /// values of all these fields.
    pub fn same_at(&mut self, place: &'static str, value: String) -> &mut Self {
        if let Some(last) = &mut self.pending {
            last.place = Some(place);
            last.value = value;
        }
        self
    }

    /// Reports an invalid value.
    pub fn invalid(&mut self, field: impl Display, value: &str, detail: impl Display) -> &mut Self {
        self.add(Cause::Invalid, &field, &quoted(value), value.to_owned(), &detail)
    }

    /// Reports an invalid number.
    pub fn invalid_number(&mut self, field: impl Display, value: i64, detail: impl Display) -> &mut Self {
        self.add(Cause::Invalid, &field, &value.to_string(), value.to_string(), &detail)
    }

    /// Reports a missing value.
    pub fn required(&mut self, field: impl Display, detail: impl Display) -> &mut Self {
        self.add(Cause::Required, &field, "", String::new(), &detail)
    }

    /// Reports a duplicate value.
    pub fn duplicate(&mut self, field: impl Display, value: &str, detail: impl Display) -> &mut Self {
        self.add(Cause::Duplicate, &field, &quoted(value), value.to_owned(), &detail)
    }

    /// Reports a duplicate number.
    pub fn duplicate_number(&mut self, field: impl Display, number: &str, detail: impl Display) -> &mut Self {
        self.add(Cause::Duplicate, &field, number, number.to_owned(), &detail)
    }

    /// Reports a value that isn't supported.
    pub fn not_supported(&mut self, field: impl Display, value: &str, detail: impl Display) -> &mut Self {
        self.add(Cause::NotSupported, &field, &quoted(value), value.to_owned(), &detail)
    }

    /// Reports a change or a deletion that isn't allowed.
    pub fn forbidden(&mut self, field: impl Display, detail: impl Display) -> &mut Self {
        self.add(Cause::Forbidden, &field, "", String::new(), &detail)
    }

    /// Reports a list that is too long. `value` is the list, which ratcheting compares.
    pub fn too_many(
        &mut self,
        field: impl Display,
        have: usize,
        most: usize,
        value: &dyn fmt::Debug,
    ) -> &mut Self {
        let detail =
            format!("must have at most {most} entries; remove {} of them", have.saturating_sub(most));
        self.add(Cause::TooMany, &field, &have.to_string(), fingerprint(value), &detail)
    }

    /// Reports a value whose JSON type isn't that of its field.
    pub fn type_invalid(&mut self, field: impl Display, shown: &str, detail: impl Display) -> &mut Self {
        let text = escaped(&shortened(shown, crate::text::VALUE_MAX));
        self.add(Cause::TypeInvalid, &field, &text, shown.to_owned(), &detail)
    }
}

/// Returns a short hash that is equal for equal values, so that a large value isn't copied.
pub(super) fn fingerprint(value: &dyn fmt::Debug) -> String {
    struct Digest(DefaultHasher);
    impl Write for Digest {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            self.0.write(text.as_bytes());
            Ok(())
        }
    }
    let mut digest = Digest(DefaultHasher::new());
    // Writing to a hasher can't fail.
    let _ = write!(digest, "{value:?}");
    format!("{:x}", digest.0.finish())
}

/// A warning about a value that is valid but unwise.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Warning {
    /// The id of the warning, or of a rule whose violation ratcheting tolerates.
    pub id: &'static str,
    /// One line that ends with the id in brackets; at most 256 characters.
    pub text: String,
    /// The Kubernetes field path, if the warning is about a field.
    pub field: Option<String>,
}

impl Warning {
    /// Maximum length in characters, to which an API server truncates warnings.
    const MAX: usize = 256;

    /// Creates a warning of one line.
    pub fn new(id: &'static str, sentence: impl Display) -> Self {
        let room = Self::MAX - id.len() - " []".len();
        Self { id, text: with_id(&sentence, room, id), field: None }
    }

    /// Sets the field that the warning is about.
    pub fn at(mut self, field: impl Display) -> Self {
        self.field = Some(field.to_string());
        self
    }

    /// Returns the violation that it is with the level `reject`.
    pub(super) fn into_violation(self) -> Violation {
        let cause = Cause::Forbidden;
        let sentence = format_args!(
            "{}: {}. The administrator has made this warning an error",
            cause.prefix(),
            without_id(&self.text)
        );
        Violation {
            rule: self.id,
            message: with_id(&sentence, MESSAGE_MAX, self.id),
            field: shortened(&escaped(self.field.as_deref().unwrap_or("spec")), MESSAGE_MAX),
            cause,
            value: String::new(),
            place: None,
            related: None,
        }
    }
}

/// Collects warnings.
#[derive(Debug, Default)]
pub struct WarningCollector {
    pub(super) id: &'static str,
    pub(super) operator: Operator,
    /// The warnings so far.
    pub(super) warnings: Vec<Warning>,
}

impl WarningCollector {
    /// Sets the id of the following warnings.
    pub(super) fn begin(&mut self, id: &'static str) {
        self.id = id;
    }

    /// Adds a warning about a field.
    pub(super) fn at(&mut self, field: impl Display, sentence: impl Display) {
        self.warnings.push(Warning::new(self.id, sentence).at(field));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_has_kubernetes_prefix_and_the_rule_id() {
        let mut report = Report::default();
        report.begin("some-rule");
        report.invalid("spec.a", "x\ny", "must be z");
        report.required("spec.b", "write it");
        report.invalid_number("spec.c", -1, "must be above 0\u{1b}[31m");
        report.settle();
        let messages: Vec<&str> = report.violations.iter().map(|v| v.message.as_str()).collect();
        assert_eq!(
            messages,
            [
                "Invalid value: \"x\\ny\": must be z [some-rule]",
                "Required value: write it [some-rule]",
                "Invalid value: -1: must be above 0\\u{1b}[31m [some-rule]",
            ]
        );
        assert_eq!(report.violations[1].sentence(), "Required value: write it");
    }

    #[test]
    fn list_indices_are_removed_and_map_keys_kept() {
        for (field, place) in [
            ("spec.replicas", "spec.replicas"),
            ("spec.members[12].peerUrls[0]", "spec.members.peerUrls"),
            ("spec.labels[app]", "spec.labels[app]"),
            ("spec.annotations[a[0]]", "spec.annotations[a[0]]"),
        ] {
            assert_eq!(without_indices(field), place);
        }
    }

    #[test]
    fn old_violation_is_tolerated_as_often_as_before() {
        let report_twice = |report: &mut Report, value: &str| {
            report.begin("some-rule");
            report.invalid("spec.list[0]", value, "no");
            report.invalid("spec.list[1]", value, "no");
            report.settle();
        };
        let mut old = Report::default();
        old.begin("some-rule");
        old.invalid("spec.list[7]", "x", "no");
        old.settle();
        let mut new = Report::ratcheting(&old);
        report_twice(&mut new, "x");
        assert_eq!((new.kept.len(), new.violations.len()), (1, 1));
        let mut other = Report::ratcheting(&old);
        report_twice(&mut other, "y");
        assert_eq!((other.kept.len(), other.violations.len()), (0, 2));
    }

    #[test]
    fn new_violation_is_found_after_many_old_ones() {
        let fill = |report: &mut Report, count: usize| {
            report.begin("some-rule");
            for number in 0..count {
                report.invalid(format_args!("spec.list[{number}]"), &number.to_string(), "no");
            }
        };
        let mut old = Report::default();
        fill(&mut old, KEPT_MAX + 10);
        old.settle();
        assert_eq!((old.violations.len(), old.more), (KEPT_MAX, 10));
        let mut new = Report::ratcheting(&old);
        fill(&mut new, KEPT_MAX + 10);
        new.invalid("spec.list[0]", "new", "no");
        new.settle();
        assert_eq!((new.violations.len(), new.more), (1, 0));
    }

    #[test]
    fn long_warning_keeps_its_id() {
        let warning = Warning::new("long-name", "x".repeat(1000));
        assert_eq!(warning.text.chars().count(), 256);
        assert!(warning.text.ends_with(" [long-name]"));
    }
}

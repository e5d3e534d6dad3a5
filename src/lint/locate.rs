//! Locates a finding of the rules in a text.

use crate::lint::diagnostics::{Finding, Level, Sentence};
use crate::lint::manifest::Part;
use crate::rules;

/// Converts a rule's finding about the object `part` to a diagnostic with a position.
pub(super) fn locate(found: &rules::Finding, part: Part<'_>) -> Finding {
    let level = if found.level == rules::RuleLevel::Reject { Level::Error } else { Level::Warning };
    let place = part.at_field(found.unfiltered_field());
    let place = if found.is_at_key { place.at_key() } else { place };
    let sentence = Sentence { what: found.describe_problem(), help: found.describe_fix() };
    Finding::at_field(level, found.id, &found.field, sentence, place)
}

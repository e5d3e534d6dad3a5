//! Checks values against the types and the fields of their schemas.

use super::nodes::required_by_kubernetes;
use crate::base::text::phrase::{Phrase, bare, key, phrase, plain, quote, removal, value};
use crate::base::text::typos::nearest;
use crate::etcd::checks::Quantity;
use crate::etcd::shape::{QUANTITY, Shape, ShapeFinding};
use crate::etcd::{Decode as _, Int32, Int64, IntOrText, Operator, Path, Text, Wrong};
use crate::rules::finding::{Cause, Finding, FindingDraft, Report, forbidden, required};
use crate::rules::input::Settings;
use crate::rules::input::node::JsonNode;

/// Returns the finding about a value whose JSON type isn't that of its field.
pub(crate) fn wrong_type(path: &Path<'_>, wrong: &Wrong) -> Finding {
    let mut finding = type_draft(path, wrong)
        .because(phrase!("this is {}", wrong.found))
        .fix(fix_type(path, wrong));
    finding.needs_string = wrong.expected == Text::EXPECTED;
    match path {
        // Ratcheting ignores list indices in a path, and a map's key such as `[0]` looks like one.
        Path::Entry(_, key) => finding.depends_on(key),
        _ => finding,
    }
}

fn type_draft(path: &Path<'_>, wrong: &Wrong) -> FindingDraft {
    // A scalar is the user's own text, so `bare` marks it for the filter of credentials.
    let shown = if wrong.is_scalar() { bare(&wrong.shown) } else { plain(&wrong.shown) };
    FindingDraft::new(Cause::TypeInvalid, path, shown, &wrong.shown)
}

fn fix_type(path: &Path<'_>, wrong: &Wrong) -> Phrase {
    let is_quantity = [QUANTITY, IntOrText::EXPECTED].contains(&wrong.expected);
    let is_cpu = matches!(path, Path::Field(_, "cpu") | Path::Entry(_, "cpu"));
    // `cpu: 0.5` has the wrong type, since a quantity is an integer or a string. Suggests "500m".
    if is_quantity
        && is_cpu
        && let Some(thousandths) = Quantity::read(&wrong.shown).and_then(Quantity::thousandths)
    {
        return phrase!("write {}", value(quote(&format!("{thousandths}m"))));
    }

    let needs_number = [Int32::EXPECTED, Int64::EXPECTED].contains(&wrong.expected);
    if needs_number && let Some(number) = number_in_quotes(&wrong.shown) {
        return phrase!("write {}, without quotes", value(bare(number)));
    }

    let needs_list = wrong.expected.starts_with("a list");
    let has_several_values = || wrong.shown.contains([',', ' ']);
    if needs_list && has_several_values() {
        return phrase!("write {}, with a separate entry for each value", wrong.expected);
    }
    phrase!("write {}", wrong.expected)
}

/// Returns the number in a string, if the number fits every numeric field.
fn number_in_quotes(json: &str) -> Option<i32> {
    json.strip_prefix('"')?.strip_suffix('"')?.parse().ok()
}

/// Checks a variable, a volume or a mount against the schema of Kubernetes' type. The CRD describes
/// only the field `name` of such an entry.
pub(crate) fn check_shape(
    entry: &JsonNode<'_, '_>,
    shape: &Shape,
    settings: &Settings,
    report: &mut Report,
) {
    shape.check_value(entry.value, &entry.path, &mut |path, finding| match finding {
        ShapeFinding::Type(wrong) if wrong.expected == Text::EXPECTED && wrong.is_scalar() => {
            let problem = phrase!("is read as {}", wrong.found);
            report.add(type_draft(path, &wrong).because(problem).fix("write it in quotes"));
        }
        ShapeFinding::Type(wrong) => report.add(wrong_type(path, &wrong)),
        ShapeFinding::Missing | ShapeFinding::Empty => {
            report.add(required_by_kubernetes(required(path)));
        }
        // etcd-druid may know the fields of a later Kubernetes.
        ShapeFinding::Unknown(..) if settings.operator() == Operator::Druid => {}
        ShapeFinding::Unknown(name, known) => {
            let draft = forbidden(format_args!("{path}.{name}"))
                .because("the controller knows no such field");
            report.add(draft.fix(fix_unknown_field(name, known)));
        }
    });
}

fn has_field(shape: &Shape, name: &str) -> bool {
    match shape {
        Shape::Object { fields, .. } => fields.iter().any(|(field, _)| *field == name),
        _ => false,
    }
}

/// Suggests what was meant by an unknown field next to the `known` fields: a field that belongs
/// within one of them, or else a typo of one of them.
fn fix_unknown_field(name: &str, known: &[(&'static str, Shape)]) -> Phrase {
    let parents: Vec<&'static str> = known
        .iter()
        .filter(|(_, shape)| has_field(shape, name))
        .map(|(parent, _)| *parent)
        .collect();

    let meant = nearest(name, known.iter().map(|(known, _)| *known));
    match (parents.as_slice(), meant) {
        ([parent], _) => phrase!("write it below {}", *parent),
        (_, Some(meant)) => phrase!("write {}", key(phrase!("\"{}\"", meant))),
        ([], None) => removal("remove it"),
        (_, None) => "write it one level deeper".into(),
    }
}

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
        Path::Entry(_, key) => finding.depends_on(key),
        _ => finding,
    }
}

fn type_draft(path: &Path<'_>, wrong: &Wrong) -> FindingDraft {
    let shown = if wrong.is_scalar() { bare(&wrong.shown) } else { plain(&wrong.shown) };
    FindingDraft::new(Cause::TypeInvalid, path, shown, &wrong.shown)
}

fn fix_type(path: &Path<'_>, wrong: &Wrong) -> Phrase {
    let is_quantity = [QUANTITY, IntOrText::EXPECTED].contains(&wrong.expected);
    let is_cpu = matches!(path, Path::Field(_, "cpu") | Path::Entry(_, "cpu"));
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

    if wrong.expected.starts_with("a list") && wrong.shown.contains([',', ' ']) {
        return phrase!("write {}, with a separate entry for each value", wrong.expected);
    }
    phrase!("write {}", wrong.expected)
}

/// Returns the number in a string, if the number fits every numeric field.
fn number_in_quotes(json: &str) -> Option<i32> {
    json.strip_prefix('"')?.strip_suffix('"')?.parse().ok()
}

/// Checks an entry of a list against its schema, of which the CRD has only the name.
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
            report.add(required_by_kubernetes(required(path)))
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

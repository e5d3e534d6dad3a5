//! Findings that only `lint` has, about problems that never reach a server.

use super::select::{Foreign, describe_etcd, to_half_width};
use crate::base::text::phrase::{InputFinding, phrase, plain};
use crate::base::text::placeholder;
use crate::base::text::typos::similarity;
use crate::base::text::{counted, escaped, quoted, shortened};
use crate::etcd::audited::filter_key;
use crate::etcd::json::audit::content::{ANY, IDENTIFIER};
use crate::etcd::{BOOTSTRAPPED, GROUP, KIND, VERSION};
use crate::lint::diagnostics::{Finding, Level, Source};
use crate::lint::manifest::{Document, Location, Part, REPLACE_VARIABLES, Span, SyntaxError};
use crate::rules::{self, Entry, Kind, NOT_VALIDATED};
use serde_json::Value;

/// A rule that only `lint` has.
#[derive(Clone, Copy, Debug)]
pub struct OwnRule {
    /// Stable id.
    pub id: &'static str,
    /// The level of the rule's findings.
    pub level: Level,
    /// When the rule is reported, in one sentence.
    pub summary: &'static str,
    /// The rule's explanation in Markdown: `docs/rules/<id>.md`.
    pub page: &'static str,
}

impl From<&OwnRule> for Entry {
    fn from(own: &OwnRule) -> Self {
        let kind = match own.level {
            Level::Error => Kind::Rule,
            Level::Warning => Kind::Warning,
        };
        Self::beside_the_catalogue(own.id, kind, own.summary, own.page)
    }
}

/// Returns a row of the table. Doesn't compile if the rule's page is missing.
macro_rules! own {
    ($id:literal, $level:expr, $summary:literal $(,)?) => {
        OwnRule {
            id: $id,
            level: $level,
            summary: $summary,
            page: include_str!(concat!("../../docs/rules/", $id, ".md")),
        }
    };
}

/// Id of findings about unknown fields.
pub(super) const UNKNOWN_FIELD: &str = "unknown-field";
/// Id of findings about fields that etcd-druid has replaced.
pub(super) const REPLACED_FIELD: &str = "replaced-field";
/// Id of findings about comments that allow nothing.
pub(super) const ALLOW: &str = "allow";
/// Id of findings about text that can't be parsed.
pub(super) const SYNTAX: &str = "syntax";
const UNREADABLE: &str = "unreadable";
const LEFT_OUT: &str = "left-out";
pub(super) const FOREIGN_ETCD: &str = "foreign-etcd";
const DUPLICATE_KEY: &str = "duplicate-key";
const TEXT_AFTER_END: &str = "text-after-end";
const WRAPPED_ETCD: &str = "wrapped-etcd";
pub(super) const VARIABLE: &str = "variable";
const ENCODING: &str = "encoding";
const JOIN_UNKNOWN: &str = "join-unknown";

/// The rules that only `lint` has.
pub const LINT_RULES: &[OwnRule] = &[
    own!("syntax", Level::Error, "A document isn't YAML or JSON that kubectl can read."),
    own!("unreadable", Level::Error, "A file can't be read, or a folder contains no manifests."),
    own!("left-out", Level::Error, "An object has too many violations to list them all."),
    own!(
        "unknown-field",
        Level::Error,
        "A field isn't one of the resource: kubectl rejects it, and other clients lose it."
    ),
    own!("replaced-field", Level::Warning, "A later release of etcd-druid has replaced a field."),
    own!(
        "duplicate-key",
        Level::Warning,
        "A key appears twice in one mapping: the later one counts."
    ),
    own!(
        "foreign-etcd",
        Level::Warning,
        "What looks like an Etcd is of a group, version or kind that isn't validated. It is an \
         error unless the group is clearly another one."
    ),
    own!(
        "wrapped-etcd",
        Level::Warning,
        "An Etcd is within another object that may change it. It isn't validated."
    ),
    own!("text-after-end", Level::Warning, "There is text after `...`, which kubectl ignores."),
    own!(
        "variable",
        Level::Warning,
        "A value isn't known yet: it has a placeholder such as `${NAME}`, or SOPS has encrypted \
         it. It isn't validated."
    ),
    own!(
        "encoding",
        Level::Warning,
        "A key or a value has bytes that aren't UTF-8: kubectl replaces them."
    ),
    own!(
        "join-unknown",
        Level::Warning,
        "With `--against` or `--complete`: a change is rejected until the join is complete, and \
         Git has no status."
    ),
    own!(
        "etcd-removed",
        Level::Warning,
        "With `--against` or `--complete`: an Etcd is gone from the files, or has another name or \
         namespace."
    ),
    own!(
        "allow",
        Level::Warning,
        "An `allow` comment isn't written as one, or names what can't be allowed."
    ),
];

/// Ids of findings that no filter removes, because these findings report what isn't validated,
/// isn't shown or can't be read.
pub(super) const ALWAYS: [&str; 4] = [SYNTAX, UNREADABLE, LEFT_OUT, NOT_VALIDATED];

/// Returns a finding at a place in the text that is about no field.
pub(super) fn at(
    level: Level,
    rule: &str,
    span: Span,
    message: String,
    help: Option<String>,
) -> Finding {
    let place = Some(Location { span, alias: None, key: None, missing: false });
    Finding { place, ..Finding::new(level, rule, message, help) }
}

pub(super) fn syntax(error: &SyntaxError) -> Finding {
    at(Level::Error, SYNTAX, error.span, error.message.clone(), error.help.clone())
}

pub(super) fn unreadable(why: &str) -> Finding {
    Finding::new(Level::Error, UNREADABLE, why.to_owned(), None)
}

/// Returns an error about a whole object, at the object's `kind`.
fn at_kind(part: Part<'_>, rule: &str, message: String, help: &str) -> Finding {
    let place = part.field("kind").unwrap_or(part).location();
    at(Level::Error, rule, place.span, message, Some(help.to_owned()))
}

/// Reports at `metadata.name` that an Etcd isn't validated.
fn at_name(part: Part<'_>, message: String, help: &str) -> Finding {
    let place = part
        .field("metadata")
        .and_then(|metadata| metadata.field("name"))
        .unwrap_or(part)
        .location();
    at(Level::Error, NOT_VALIDATED, place.span, message, Some(help.to_owned()))
}

/// Reports that an object has more violations than are kept.
pub(super) fn left_out(count: usize, part: Part<'_>) -> Finding {
    let message = format!("{} of this object are not shown", counted(count, "more violation"));
    at_kind(part, LEFT_OUT, message, "fix those that are, and lint again")
}

pub(super) fn text_after_end(span: Span, text: &str) -> Finding {
    let span = span.first_line(text);
    let message = "kubectl reads nothing behind \"...\"".to_owned();
    at(
        Level::Warning,
        TEXT_AFTER_END,
        span,
        message,
        Some("begin another document with \"---\"".to_owned()),
    )
}

/// What is wrong with a file that SOPS has encrypted.
pub(super) const ENCRYPTED: &str = "SOPS has encrypted values of this file: they aren't validated";
/// Maximum length of a placeholder in a message, in characters.
const PLACEHOLDER_MAX: usize = 60;

/// Returns the message about a file that SOPS has encrypted.
pub(super) fn encrypted() -> InputFinding {
    InputFinding::new(ENCRYPTED, "lint the output of `sops -d`")
}

/// Returns the message about a value with a placeholder.
pub(super) fn not_replaced(placeholder: &str) -> InputFinding {
    explain_placeholder(placeholder, "isn't replaced yet: this value isn't validated")
}

/// Returns the message about a value whose former version has a placeholder.
pub(super) fn was_not_replaced(placeholder: &str) -> InputFinding {
    explain_placeholder(
        placeholder,
        "isn't replaced in the former value: this change isn't validated",
    )
}

/// Returns the message about an Etcd that is gone from the files, if a placeholder hides whether an
/// added Etcd is the same one.
pub(super) fn may_be_renamed(placeholder: &str) -> InputFinding {
    explain_placeholder(
        placeholder,
        "isn't replaced yet: this Etcd may be renamed or removed, and its change isn't validated",
    )
}

fn explain_placeholder(placeholder: &str, what: &'static str) -> InputFinding {
    if placeholder::is_encrypted(placeholder) {
        return encrypted();
    }
    // Don't quote a mere `$word`, which may be the end of a password.
    let shown = if placeholder::is_evident(placeholder) {
        escaped(&shortened(&ANY.show(placeholder), PLACEHOLDER_MAX))
    } else {
        "a variable".to_owned()
    };
    InputFinding::new(phrase!("{} {}", plain(shown), what), REPLACE_VARIABLES)
}

/// Reports a message about a placeholder or an encrypted value, at a span.
pub(super) fn variable(span: Span, why: &InputFinding) -> Finding {
    at(Level::Warning, VARIABLE, span, why.problem.to_string(), Some(why.fix.to_string()))
}

/// Reports a message about a placeholder or an encrypted value, at a field.
pub(super) fn variable_at(field: &str, why: InputFinding) -> rules::Finding {
    rules::warning(field, "").explain(why).with_id(VARIABLE)
}

/// Reports a manifest that may update a stored Etcd: a placeholder in a name or a namespace hides
/// whether the two are the same.
pub(super) fn may_be_update(part: Part<'_>, placeholder: &str) -> Finding {
    let is_in_namespace =
        part.written(part.at_field("metadata.namespace").span).contains(placeholder);
    let place = part.at_field(if is_in_namespace { "metadata.namespace" } else { "metadata.name" });
    variable(
        place.span,
        &explain_placeholder(
            placeholder,
            "isn't replaced yet: this may be an update, which isn't validated",
        ),
    )
}

/// Reports an Etcd without a namespace that a rule rejects in this namespace, and not everywhere.
pub(super) fn level_unknown(part: Part<'_>, namespace: &str, rule: &str) -> Finding {
    let message =
        format!("this Etcd names no namespace, and in {namespace}, {rule} would reject it");
    at_name(part, message, "say with --namespace where it is applied, or write metadata.namespace")
}

/// Reports an Etcd within an object of this kind.
pub(super) fn wrapped_etcd(part: Part<'_>, within: &str) -> Finding {
    let place = part.field("kind").map_or_else(|| part.location().at_key(), |kind| kind.location());
    let message = format!("an Etcd within this {} isn't validated", escaped(within));
    let help = "lint the manifest that is applied in the end".to_owned();
    at(Level::Warning, WRAPPED_ETCD, place.span, message, Some(help))
}

/// Reports an object that looks like an Etcd but isn't validated. Without this finding, the object
/// would seem to be valid.
pub(super) fn foreign_etcd(part: Part<'_>, why: &Foreign<'_>) -> Finding {
    // The finding underlines the first of `fields` that the object has.
    let (message, help, fields) = match why {
        Foreign::Version("") => {
            let help = format!("write \"apiVersion: {GROUP}/{VERSION}\", if that is meant");
            (describe_non_string(part, "apiVersion", "this Etcd"), help, ["apiVersion", "kind"])
        }
        Foreign::Version(other) => {
            let help = format!("the Etcds that are validated are of {GROUP}/{VERSION}");
            (
                format!("an Etcd of {} isn't validated", quoted(&IDENTIFIER.show(other))),
                help,
                ["apiVersion", "kind"],
            )
        }
        Foreign::Kind("") => {
            let message = describe_non_string(part, "kind", &format!("this object of {GROUP}"));
            (message, format!("write \"kind: {KIND}\", if that is meant"), ["kind", "apiVersion"])
        }
        Foreign::Kind(other) => {
            let message = format!(
                "{GROUP} has no kind {}: this object isn't validated",
                quoted(&IDENTIFIER.show(other))
            );
            (message, format!("write \"kind: {KIND}\""), ["kind", "apiVersion"])
        }
        // The object may be a patch, or the values of a chart.
        Foreign::Join(join) => {
            let message = "this join is in no Etcd, and isn't validated".to_owned();
            let help = format!(
                "write \"apiVersion: {GROUP}/{VERSION}\", \"kind: {KIND}\" and metadata.name, with \
                 the join in spec.etcd. For a patch or a chart's values, lint the result"
            );
            return at(
                Level::Warning,
                FOREIGN_ETCD,
                join.location().at_key().span,
                message,
                Some(help),
            );
        }
        Foreign::Listed => {
            let message =
                "this Etcd is in a list that isn't of kind List, and isn't validated".to_owned();
            let help =
                "write it as a separate document, or as one of the items of a List".to_owned();
            (message, help, ["kind", "apiVersion"])
        }
    };

    let place = fields.iter().find_map(|name| part.field(name)).unwrap_or(part).location();
    let level = if matches!(why, Foreign::Version(version) if is_other_operator(version)) {
        Level::Warning
    } else {
        Level::Error
    };
    at(level, FOREIGN_ETCD, place.span, message, Some(help))
}

/// Whether an `apiVersion` has the group of another operator, and not a mistyped one of ours.
fn is_other_operator(version: &str) -> bool {
    /// The similarity from which a group is a typo of etcd-druid's.
    const SIMILARITY_MIN: f64 = 0.8;

    let version = to_half_width(version);
    let group = version.split_once('/').map_or("", |(group, _)| group);
    // The group of a CRD always has a dot.
    if !group.contains('.') {
        return false;
    }

    let is_too_long_for_typo = group.len() > 2 * GROUP.len();
    is_too_long_for_typo || similarity(&group.to_lowercase(), GROUP) < SIMILARITY_MIN
}

/// Reports an Etcd with more values than the server reads.
pub(super) fn too_large(part: Part<'_>, most: usize) -> Finding {
    let message = format!("this Etcd has more than {most} values: the server rejects it unread");
    at_kind(part, NOT_VALIDATED, message, "look for a list or an alias that is too long")
}

/// Reports the first object that isn't validated because the file has too many findings.
pub(super) fn too_many_findings(part: Part<'_>, most: usize) -> Finding {
    let message = format!(
        "the file has more than {most} findings, so this object and later ones aren't validated"
    );
    at_kind(part, NOT_VALIDATED, message, "fix those above, or split the file")
}

/// Explains what is wrong with a field that should be a string.
fn describe_non_string(part: Part<'_>, field: &str, object: &str) -> String {
    let found = part.field(field).map(|found| found.value());
    let what = match found {
        None => return format!("{object} has no {field} and isn't validated"),
        Some(Value::Array(_)) => "a list",
        Some(Value::Object(_)) => "a mapping",
        Some(Value::Number(_)) => "a number",
        Some(Value::Bool(_)) => "a boolean",
        Some(Value::Null | Value::String(_)) => "empty",
    };
    format!("{field} of {object} is {what}, where a text should be: it isn't validated")
}

/// Why the object that a manifest replaces is ambiguous.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum AmbiguityError<'s> {
    /// The manifest has no namespace, and several stored objects have the same name. Contains the
    /// sorted namespaces.
    Namespaces(Vec<&'s str>),
    /// The manifest may have moved from one of these files.
    Files(&'s [String]),
}

/// Reports that a manifest may replace one of several stored objects.
pub(super) fn ambiguous(part: Part<'_>, error: &AmbiguityError<'_>) -> Finding {
    let (message, help) = match error {
        AmbiguityError::Namespaces(namespaces) => {
            let message = format!(
                "this Etcd names no namespace, and what is stored has its name in the namespaces \
                 {}: it isn't validated",
                join_quoted(namespaces)
            );
            (message, "say with --namespace which it replaces, or write metadata.namespace")
        }
        AmbiguityError::Files(files) => {
            let message = format!(
                "several Etcds with this name have moved or are new, and it isn't clear which of \
                 them was in {}: it isn't validated",
                join_quoted(files)
            );
            (message, "move the files in a change of their own, or compare this one with --old")
        }
    };
    at_name(part, message, help).about(&describe_etcd(part, None))
}

/// Turns the violation of a rule that holds only during a join into a warning.
pub(super) fn join_unknown(violation: Finding) -> Finding {
    let message = format!(
        "Git has no status: if the join isn't complete, {} rejects this change of {}",
        violation.rule,
        violation.field.as_deref().unwrap_or_default()
    );
    let help = format!("apply it when the condition {BOOTSTRAPPED} is True");
    Finding {
        level: Level::Warning,
        rule: JOIN_UNKNOWN.to_owned(),
        message,
        help: Some(help),
        ..violation
    }
}

/// Reports the first place in an object that isn't UTF-8, where decoding has left U+FFFD. Invalid
/// bytes in comments do no harm.
pub(super) fn replaced_bytes(document: &Document, part: Part<'_>) -> Option<Finding> {
    let found = part.source().match_indices(char::REPLACEMENT_CHARACTER);
    let start = found
        .map(|(offset, _)| part.span().start + offset)
        .find(|at| !is_in_comment(document, *at))?;

    let span = Span::new(start, start + char::REPLACEMENT_CHARACTER.len_utf8());
    let message = "this isn't UTF-8: kubectl sends U+FFFD in its place".to_owned();
    Some(at(Level::Warning, ENCODING, span, message, Some("save the file as UTF-8".to_owned())))
}

fn is_in_comment(document: &Document, offset: usize) -> bool {
    let next = document.comments.partition_point(|comment| comment.span.end <= offset);
    document.comments.get(next).is_some_and(|comment| comment.span.start <= offset)
}

/// Reports an Etcd that another object in the same document replaces, as when the `---` between the
/// two is missing.
pub(super) fn replaced_etcd(
    document: &Document,
    root: Part<'_>,
    source: &Source,
) -> Option<Finding> {
    let kind = root.field("kind")?;

    // Only keys of the document's own mapping count, and these keys begin in one column.
    let column = |key: Span| source.position(key.start).column;
    let own_column = column(kind.location().key?);
    let mut repeated =
        document.duplicates.iter().filter(|duplicate| column(duplicate.second) == own_column);

    // One Etcd that merely has `kind: Etcd` twice replaces nothing.
    let has_second_object =
        kind.text() != Some(KIND) || repeated.clone().any(|duplicate| duplicate.name == "metadata");
    if !has_second_object {
        return None;
    }

    let duplicate = repeated
        .find(|duplicate| duplicate.name == "kind" && has_etcd_value(source, duplicate.first))?;
    let line = source.position(duplicate.first.start).line;
    let message =
        format!("this replaces \"kind: {KIND}\" on line {line}: kubectl doesn't apply that Etcd");
    let help = "write \"---\" on a line between the two objects".to_owned();
    Some(at(Level::Error, DUPLICATE_KEY, duplicate.second, message, Some(help)))
}

/// Whether the text after a key is the word `Etcd`.
fn has_etcd_value(source: &Source, key: Span) -> bool {
    let rest = source.text().get(key.end..).unwrap_or_default();
    let rest = rest.trim_start_matches([' ', '\t', ':', '"', '\'']).strip_prefix(KIND);
    rest.is_some_and(|rest| !rest.starts_with(char::is_alphanumeric))
}

/// Lists names in quotes, for a sentence: `"a", "b" and "c"`.
fn join_quoted(names: &[impl AsRef<str>]) -> String {
    let names: Vec<String> = names.iter().map(|name| quoted(name.as_ref())).collect();
    match names.as_slice() {
        [before @ .., last] if !before.is_empty() => format!("{} and {last}", before.join(", ")),
        names => names.concat(),
    }
}

/// Reports the keys that an object contains twice.
pub(super) fn duplicate_keys(document: &Document, part: Part<'_>, source: &Source) -> Vec<Finding> {
    let whole = part.span();
    let first =
        document.duplicates.partition_point(|duplicate| duplicate.second.start < whole.start);
    let here = document
        .duplicates
        .iter()
        .skip(first)
        .take_while(|duplicate| duplicate.second.end <= whole.end);

    here.map(|duplicate| {
        let line = source.position(duplicate.first.start).line;
        let name = quoted(filter_key(&duplicate.name).as_deref().unwrap_or(&duplicate.name));
        let message = format!(
            "{name} is already in this mapping, on line {line}: kubectl uses the later one"
        );
        let help = match duplicate.name.as_str() {
            "kind" => "write --- between two objects, or remove one of the two",
            _ => "remove one of the two",
        };
        at(Level::Warning, DUPLICATE_KEY, duplicate.second, message, Some(help.to_owned()))
    })
    .collect()
}

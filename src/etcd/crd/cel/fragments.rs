//! Parts that several CEL expressions share.
//!
//! The API server limits the estimated cost of an expression. The estimate knows the size of a
//! value only if a plain field path leads to the value. The expressions therefore use chains of
//! `has`, and no optional navigation to lists or maps that they iterate over.

use super::{Validation, literal};
use crate::etcd::desired::{Port, TlsSource};
use crate::etcd::{BOOTSTRAPPED, SCALE_OPERATION_COMPLETE};

/// The path of the existing cluster.
pub(super) const BOOTSTRAP: &str = "spec.etcd.bootstrapWithExistingCluster";
/// The path of the further peer URLs of the Etcd's own members.
pub(super) const ADVERTISED: &str = "spec.etcd.additionalAdvertisePeerURLs";

/// Returns the condition that a field and all its parents are present:
/// `has(o.spec) && has(o.spec.etcd)`.
pub(super) fn has(object: &str, path: &str) -> String {
    let ends = path.match_indices('.').map(|(at, _)| at).chain([path.len()]);
    let parts: Vec<String> =
        ends.map(|end| format!("has({object}.{})", path.get(..end).unwrap_or(path))).collect();
    format!("({})", parts.join(" && "))
}

/// Joins conditions with `||`, without parentheses.
pub(super) fn any_of(conditions: &[&str]) -> String {
    conditions.join(" || ")
}

/// Joins conditions with `&&`, without parentheses.
pub(super) fn all_of(conditions: &[&str]) -> String {
    conditions.join(" && ")
}

/// Returns the condition that the join of the stored object is complete: the status has the
/// condition, with the value `True`.
fn is_join_complete() -> String {
    let conditions = "oldSelf.status.conditions";
    let exists = format!("{conditions}.exists(c, c.type == '{BOOTSTRAPPED}')");
    let is_true = format!("{conditions}.all(c, c.type != '{BOOTSTRAPPED}' || c.status == 'True')");
    format!("({} && {exists} && {is_true})", has("oldSelf", "status.conditions"))
}

/// Returns the condition that the stored object isn't joining: the spec names no existing cluster,
/// or the join is complete.
pub(super) fn not_joining() -> String {
    format!("!{} || {}", has("oldSelf", BOOTSTRAP), is_join_complete())
}

/// Returns the condition that a controller removes the members that the spec no longer has from the
/// stored cluster. Only such a controller writes this condition.
pub(super) fn takes_members_out() -> String {
    let is_scaling = format!("has(c.type) && c.type == '{SCALE_OPERATION_COMPLETE}'");
    let has_conditions = has("oldSelf", "status.conditions");
    format!("{has_conditions} && oldSelf.status.conditions.exists(c, {is_scaling})")
}

/// Returns the condition that the entries `o` and `m` both lack a list of URLs, or have the same.
pub(super) fn same_optional_urls(field: &str) -> String {
    let same = same_urls(&format!("o.{field}"), &format!("m.{field}"));
    format!("has(o.{field}) == has(m.{field}) && (!has(m.{field}) || {same})")
}

/// Returns a URL in lower case and without a dot before the port, so that case and dot make no
/// difference in comparisons.
fn normalized_url(url: &str) -> String {
    format!("{url}.lowerAscii().replace('.:', ':')")
}

/// Returns a condition in which the variable `p` is the normalized URL. CEL then normalizes the URL
/// only once, which reduces the cost.
pub(super) fn with_normalized_url(url: &str, condition: &str) -> String {
    format!("[{}].all(p, {condition})", normalized_url(url))
}

/// Returns the condition that a URL equals `p` of [`with_normalized_url`].
pub(super) fn equals_normalized_url(url: &str) -> String {
    format!("{} == p", normalized_url(url))
}

/// Returns the condition that every URL of a list is also in another list.
pub(super) fn urls_within(some: &str, others: &str) -> String {
    let found =
        with_normalized_url("u", &format!("{others}.exists(v, {})", equals_normalized_url("v")));
    format!("{some}.all(u, u in {others} || {found})")
}

/// Returns the condition that two lists without duplicates contain the same URLs. Comparing the
/// sizes saves the search in one direction, and thus half of the cost.
fn same_urls(one: &str, other: &str) -> String {
    format!("(size({one}) == size({other}) && {})", urls_within(one, other))
}

/// Returns a text in quotes, truncated to 100 characters.
pub(super) fn quoted(text: &str) -> String {
    format!(r#"'"' + (size({text}) > 100 ? {text}.substring(0, 100) + '…' : {text}) + '"'"#)
}

/// Returns the condition that a text matches a regular expression.
pub(super) fn matches(text: &str, pattern: &str) -> String {
    format!("{text}.matches({})", literal(pattern))
}

/// Returns the condition that a part of the spec equals the stored value.
pub(super) fn unchanged(path: &str) -> String {
    format!(
        "(oldSelf.hasValue() && {} && oldSelf.value().{path} == self.{path})",
        has("oldSelf.value()", path)
    )
}

/// Like [`unchanged`], where the stored object and the field's parents are known to exist.
pub(super) fn is_stored(path: &str) -> String {
    format!("has(oldSelf.value().{path}) && oldSelf.value().{path} == self.{path}")
}

/// Returns the path of a field that gives a port TLS, from the spec on.
pub(super) fn tls_field(port: Port, source: TlsSource) -> &'static str {
    port.field(source).trim_start_matches("spec.")
}

/// Returns the condition that a spec asks for TLS at a port.
pub(super) fn has_tls(spec: &str, port: Port) -> String {
    let [own, issued, automatic] = [TlsSource::Own, TlsSource::Issued, TlsSource::Automatic]
        .map(|source| format!("{spec}.?{}", tls_field(port, source).replace('.', ".?")));
    format!("({own}.hasValue() || {issued}.hasValue() || {automatic}.orValue(false))")
}

/// Returns a rule about a text. The error shows the text, followed by `message`.
pub(super) fn text_rule(
    rule: &'static str,
    path: &'static str,
    expression: String,
    message: &str,
) -> Validation {
    Validation::new(rule, path, expression, format!("{} + {}", quoted("self"), literal(message)))
}

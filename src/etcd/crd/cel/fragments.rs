//! Parts that several CEL expressions share. The functions build CEL source text, and a "condition"
//! is a boolean expression. "Stored" refers to `oldSelf`, the value before the update.
//!
//! The API server limits the estimated cost of an expression. The estimate knows the size of a
//! value only if a plain field path leads to the value. The expressions therefore use chains of
//! `has`, and no optional navigation to lists or maps that they iterate over.

use super::{Validation, literal};
use crate::etcd::desired::{Port, TlsSource};
use crate::etcd::{BOOTSTRAPPED, SCALE_OPERATION_COMPLETE};

/// The path of the block that describes the source of a join.
pub(super) const BOOTSTRAP: &str = "spec.etcd.bootstrapWithExistingCluster";
/// The path of the additional peer URLs that the Etcd's own members advertise.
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

/// Returns the condition that the join of the stored object is complete: `status.conditions` has
/// the type [`BOOTSTRAPPED`], and every entry of that type is `True`.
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

/// Returns the condition that the Etcd's controller can remove members from a running cluster. Only
/// such a controller writes [`SCALE_OPERATION_COMPLETE`] to the status, so its presence suffices.
pub(super) fn takes_members_out() -> String {
    let is_scale_condition = format!("has(c.type) && c.type == '{SCALE_OPERATION_COMPLETE}'");
    let has_conditions = has("oldSelf", "status.conditions");
    format!("{has_conditions} && oldSelf.status.conditions.exists(c, {is_scale_condition})")
}

/// Returns the condition that two list entries both lack `field`, or have the same URLs in it. The
/// enclosing expression must bind the old entry to the variable `o`, and the new entry to `m`.
pub(super) fn same_optional_urls(field: &str) -> String {
    let same = same_urls(&format!("o.{field}"), &format!("m.{field}"));
    format!("has(o.{field}) == has(m.{field}) && (!has(m.{field}) || {same})")
}

/// Returns a URL in lower case and without its host's final dot, for comparisons:
/// `http://A.b.:2380` becomes `http://a.b:2380`.
fn normalized_url(url: &str) -> String {
    format!("{url}.lowerAscii().replace('.:', ':')")
}

/// Binds the normalized URL to the variable `p` in `condition`, so that CEL computes it only once.
/// `[x].all(p, …)` replaces the `let` that CEL lacks.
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

/// Returns the condition that a field has the same value as in the stored object. It is false on
/// creation. The rule must set `optionalOldSelf`.
pub(super) fn unchanged(path: &str) -> String {
    format!(
        "(oldSelf.hasValue() && {} && oldSelf.value().{path} == self.{path})",
        has("oldSelf.value()", path)
    )
}

/// Like [`unchanged`], but doesn't check that the stored object and the field's parents exist.
pub(super) fn unchanged_unguarded(path: &str) -> String {
    format!("has(oldSelf.value().{path}) && oldSelf.value().{path} == self.{path}")
}

/// Returns the path of a port's TLS field relative to `spec`, such as `etcd.peerUrlTls`.
pub(super) fn tls_field(port: Port, source: TlsSource) -> &'static str {
    port.field(source).trim_start_matches("spec.")
}

/// Returns the condition that a spec asks for TLS at a port.
pub(super) fn has_tls(spec: &str, port: Port) -> String {
    let [own, issued, automatic] = [TlsSource::Own, TlsSource::Issued, TlsSource::Automatic]
        .map(|source| format!("{spec}.?{}", tls_field(port, source).replace('.', ".?")));
    format!("({own}.hasValue() || {issued}.hasValue() || {automatic}.orValue(false))")
}

/// Creates a rule for a string field. The error quotes the field's value, followed by `message`.
pub(super) fn text_rule(
    rule: &'static str,
    path: &'static str,
    expression: String,
    message: &str,
) -> Validation {
    Validation::new(rule, path, expression, format!("{} + {}", quoted("self"), literal(message)))
}

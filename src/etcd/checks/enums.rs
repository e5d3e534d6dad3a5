//! Fields that accept one of a few values.

use super::{CheckResult, reject};
use crate::base::text::phrase::{InputFinding, Phrase, choice, phrase};
use crate::etcd::json::field::Field;
use crate::etcd::json::scalar::Text;

/// The supported values of each field. The CRD uses these lists too.
pub(crate) mod words {
    /// How many metrics etcd exposes.
    pub(crate) const METRICS: &[&str] = &["basic", "extensive"];
    /// How old revisions are compacted.
    pub(crate) const AUTO_COMPACTION_MODE: &[&str] = &["periodic", "revision"];
    /// Which snapshots are kept.
    pub(crate) const GARBAGE_COLLECTION_POLICY: &[&str] = &["Exponential", "LimitBased"];
    /// How snapshots are compressed.
    pub(crate) const COMPRESSION_POLICY: &[&str] = &["gzip", "lzw", "zlib"];
    /// How bbolt keeps its free pages.
    pub(crate) const FREELIST_TYPE: &[&str] = &["array", "map"];
    /// Which endpoints of a Service are preferred.
    pub(crate) const TRAFFIC_DISTRIBUTION: &[&str] =
        &["PreferSameZone", "PreferSameNode", "PreferClose"];
}

fn check_one_of(text: &Field<Text<'_>>, words: &[&'static str]) -> CheckResult {
    match text.text() {
        Some(text) if !words.contains(&text) => Err(unsupported("enums", words)),
        _ => Ok(()),
    }
}

/// Returns the error for a value that isn't supported.
pub(super) fn unsupported(
    rule: &'static str,
    words: &[&'static str],
) -> validator::ValidationError {
    let listed = Phrase::list(words.iter().map(|word| choice(phrase!("\"{}\"", *word))));
    reject(
        rule,
        "FieldValueNotSupported",
        &InputFinding::new("", phrase!("write one of {}", listed)),
    )
}

pub(crate) fn metrics(text: &Field<Text<'_>>) -> CheckResult {
    check_one_of(text, words::METRICS)
}

pub(crate) fn auto_compaction_mode(text: &Field<Text<'_>>) -> CheckResult {
    check_one_of(text, words::AUTO_COMPACTION_MODE)
}

pub(crate) fn garbage_collection_policy(text: &Field<Text<'_>>) -> CheckResult {
    check_one_of(text, words::GARBAGE_COLLECTION_POLICY)
}

pub(crate) fn compression_policy(text: &Field<Text<'_>>) -> CheckResult {
    check_one_of(text, words::COMPRESSION_POLICY)
}

pub(crate) fn freelist_type(text: &Field<Text<'_>>) -> CheckResult {
    check_one_of(text, words::FREELIST_TYPE)
}

pub(crate) fn traffic_distribution(text: &Field<Text<'_>>) -> CheckResult {
    check_one_of(text, words::TRAFFIC_DISTRIBUTION)
}

//! The rules and warnings, with a folder for each chapter of the manual.
//!
//! A rule is registered only in the table of its chapter, and everything that lists rules reads
//! [`RULES`] and [`WARNINGS`]. A function that serves one rule is named after its id.

mod entry;
mod joining;
mod life;
mod object;
mod page;
mod row;
mod status;

pub(crate) use entry::entries;
pub use entry::{Entry, Kind};
pub use joining::JOIN_CORE;
pub(crate) use life::named_as_source;
pub(crate) use object::{bare_keys, no_controller, not_allowed, overlapping_prefix};
pub(crate) use page::Block;
pub use page::{Page, Section};
pub use row::{Check, Group, Rule};
pub(crate) use row::{WarningCheck, WarningRule};

/// Id of the rule about JSON types.
pub(crate) const TYPE: &str = "type";
/// Id of the rule about two Etcds that back up to the same place.
pub(crate) const BACKUP_STORE_SHARED: &str = "backup-store-shared";
/// The rules that read the other Etcds of a shared cluster.
pub(crate) const SHARED_CLUSTER: [&str; 3] =
    ["joined-delete", "joined-hibernate", "joined-scale-in"];
/// The rule that reads the options of a deletion.
pub(crate) const ORPHAN_DELETE: &str = "orphan-delete";
/// The rule about edits that etcd-druid's CRD rejects during a scale operation.
pub(crate) const SCALE_CONFLICT: &str = "scale-conflict";
/// Id of the warning that mutation gives for each URL whose spelling was changed.
pub(crate) const CANONICAL_URL: &str = "canonical-url";
/// Id of the warning about a key without a value, such as `tls:`. Once the API server has dropped
/// that null, only kubectl's last-applied annotation shows the key.
pub(crate) const BARE_KEY: &str = "bare-key";
/// The warning about an update that takes a safeguard away.
pub(crate) const PROTECTION_LOWERED: &str = "protection-lowered";
/// Id of the warning about two Etcds whose prefixes in a backup store overlap.
pub(crate) const DRUID_PREFIX: &str = "druid-prefix";
/// Id of the warning that counts the omitted warnings.
pub(crate) const MORE_WARNINGS: &str = "more-warnings";
/// Id of the warning that replaces a rejection without a rule under `--enforcement warn`.
pub(crate) const NOT_VALIDATED: &str = "not-judged";
/// Id of the warning about a review that lacks a field, so that its verdict may differ from a
/// cluster's.
pub(crate) const REVIEW_INCOMPLETE: &str = "review-incomplete";
/// Id of the warning about a misspelt or misplaced field in a review.
pub(crate) const REVIEW_TYPO: &str = "review-typo";
/// Id of the warning about a Scale that was validated without its Etcd.
pub(crate) const SCALE_UNCHECKED: &str = "scale-unchecked";

/// Id of the warning about an Etcd that another one names as its source. It has no level: if it
/// could reject, anyone could keep an Etcd from being deleted by naming it.
pub(crate) const NAMED_AS_SOURCE: &str = "named-as-source";

/// Ids of the warnings that only inform, and so can't be raised or switched off.
pub(crate) const WITHOUT_LEVEL: [&str; 6] = [
    MORE_WARNINGS,
    NAMED_AS_SOURCE,
    NOT_VALIDATED,
    REVIEW_INCOMPLETE,
    REVIEW_TYPO,
    SCALE_UNCHECKED,
];

/// Ids of the warnings that only announce what an ordinary change is meant to do.
pub(crate) const ANNOUNCEMENTS: [&str; 2] = ["restart", "scale-in"];

const RULE_TABLES: &[&[Rule]] = &[joining::RULES, life::RULES, object::RULES, status::RULES];
const WARNING_TABLES: &[&[WarningRule]] = &[joining::WARNINGS, life::WARNINGS, object::WARNINGS];

/// Every rule, in the order of the documentation.
pub const RULES: &[Rule] = &row::join::<_, { row::count_rows(RULE_TABLES) }>(RULE_TABLES);

/// Every warning, in the order in which responses list warnings.
pub const WARNINGS: &[WarningRule] =
    &row::join::<_, { row::count_rows(WARNING_TABLES) }>(WARNING_TABLES);

/// Returns the ids of all rules and warnings, for metric labels.
pub fn ids() -> impl Iterator<Item = &'static str> {
    RULES.iter().map(|rule| rule.id).chain(WARNINGS.iter().map(|warning| warning.id))
}

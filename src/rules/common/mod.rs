//! Checks that several rules share. Each check skips a value of the wrong type, which the rule
//! `type` reports.

pub(super) mod downward;
pub(super) mod effects;
pub(super) mod joiners;
pub(super) mod lists;
pub(super) mod names;
pub(super) mod nodes;
pub(super) mod reconciliation;
pub(super) mod selectors;
pub(super) mod types;
pub(super) mod url_syntax;
pub(super) mod urls;

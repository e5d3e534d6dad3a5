//! The catalogue of rules: pure functions from (old, new, settings) to violations and warnings.
//!
//! [`RULES`] and [`WARNINGS`] are the tables. A function that serves one rule is named after its id. [`validate()`] runs the
//! tables on a [`Request`]. If two rules find the same mistake, only one reports it. `levels` has the
//! administrator's choice of what rejects, what warns and what is off.

/// Includes the page that explains a rule or a warning.
macro_rules! page {
    ($id:literal) => {
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/rules/", $id, ".md"))
    };
}

mod advertise;
mod annotations;
mod backup;
mod catalogue;
mod change;
mod druid_fields;
mod embedded;
mod end;
mod entry;
mod fields;
mod freeze;
mod hash;
mod image;
mod immutable;
mod level;
mod levels;
mod node;
mod object;
mod own;
mod page;
mod pod;
mod ports;
mod production;
mod references;
mod report;
mod resources;
mod scheduling;
mod secrets;
mod security;
mod settings;
mod size;
mod source;
mod source_names;
mod source_urls;
mod status;
mod takeover;
mod tuning;
mod validate;
mod view;
mod warnings;

pub(crate) use catalogue::BACKUP_STORE_SHARED;
pub use catalogue::{Check, Group, RULES, Rule};
pub use change::Change;
pub use entry::{Entry, Kind, entries};
pub(crate) use level::Level;
pub(crate) use levels::{Levels, Setting, SettingError, list_enforcers, still_enforced};
pub(crate) use object::NAME_MAX;
pub use page::{Block, Page, Section};
pub use report::{Cause, Report, Violation, Warning, WarningCollector};
pub use settings::Settings;
pub(crate) use size::hibernated_size;
pub(crate) use validate::{Findings, find};
pub use validate::{Request, Verdict, validate};
pub use view::{ADVERTISED, BOOTSTRAP, CLIENT_TLS, PEER_TLS, UrlAt, UrlPlace, View};
pub(crate) use warnings::{
    ANNOUNCEMENTS, BARE_KEY, DRUID_PREFIX, bare_keys, not_allowed, overlapping_prefix,
};
pub use warnings::{CANONICAL_URL, MORE_WARNINGS, NOT_VALIDATED, WARNINGS, WarningCheck, WarningRule};

/// Returns the ids of all rules and warnings, for metric labels.
pub fn ids() -> impl Iterator<Item = &'static str> {
    RULES.iter().map(|rule| rule.id).chain(WARNINGS.iter().map(|warning| warning.id))
}

//! The administrator's settings for reviews.

use crate::etcd::allowances::Allowances;
use crate::rules::{Levels, Settings};

/// What happens to a request that violates a rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Enforcement {
    /// The request is rejected.
    #[default]
    Deny,
    /// The request is allowed with a warning for each violation, for a first rollout.
    Warn,
}

/// Which reviews get an audit record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audited {
    /// No review.
    Nothing,
    /// Rejections, reviews that [`Enforcement::Deny`] would reject, and violations that `/mutate`
    /// found.
    Rejections,
    /// Every decision.
    All,
}

/// All settings for reviews. The server, `lint`, `scan` and `audit replay` each fill in the
/// settings that they have flags for.
#[derive(Clone, Debug)]
pub(crate) struct ReviewSettings {
    /// What the rules read.
    pub(crate) rules: Settings,
    /// The level of each rule.
    pub(crate) levels: Levels,
    /// What the controller allows, so that `not-allowed` doesn't report those settings.
    pub(crate) allowances: Allowances,
    pub(crate) enforcement: Enforcement,
    pub(crate) audited: Audited,
    /// Whether `/mutate` is registered twice, so that the audit record can wait for the other
    /// mutating webhooks.
    pub(crate) audits_after_mutation: bool,
    /// Address of the documentation for people whose request is rejected, without a slash at the
    /// end.
    pub(crate) docs_url: Option<String>,
}

impl Default for ReviewSettings {
    fn default() -> Self {
        Self {
            rules: Settings::default(),
            levels: Levels::default(),
            allowances: Allowances::default(),
            enforcement: Enforcement::Deny,
            audited: Audited::Nothing,
            audits_after_mutation: false,
            docs_url: None,
        }
    }
}

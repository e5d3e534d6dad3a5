//! The administrator's settings for reviews.

use std::time::SystemTime;

use crate::etcd::allowances::Allowances;
use crate::rules::{Levels, Settings};

/// What happens to a request that violates a rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Enforcement {
    /// The request is rejected.
    #[default]
    Deny,
    /// The request is allowed with a warning for each violation. This helps to try the webhook out.
    Warn,
}

/// Which reviews get an audit record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Audited {
    /// No review.
    #[default]
    Nothing,
    /// Every review that is rejected or has a violation, even a tolerated one. Also requests with
    /// an override: an annotation or an exemption that lets a request pass a rule.
    Rejections,
    /// Every decision.
    All,
}

/// All settings for reviews. The default validates as `etcd-warden serve` does without flags, and
/// returns no audit records.
#[derive(Clone, Debug, Default)]
pub struct Policy {
    /// The settings that the rules read, such as which operator runs the clusters.
    pub rules: Settings,
    /// The level of each rule, as `--rule-levels` sets it.
    pub levels: Levels,
    /// What happens to a request that violates a rule.
    pub enforcement: Enforcement,
    /// Which reviews get an audit record.
    pub audited: Audited,
    /// Address of the documentation for people whose request is rejected, without a slash at the
    /// end.
    pub docs_url: Option<String>,
    /// What the administrator allows an Etcd's pods. Anything else gets the warning `not-allowed`.
    pub(crate) allowances: Allowances,
    /// Whether `/mutate` is registered twice, so that its decision can wait for the other mutating
    /// webhooks.
    pub audits_after_mutation: bool,
}

impl Policy {
    /// Creates a policy that rejects violations, with the default levels.
    pub fn new(rules: Settings, audited: Audited) -> Self {
        Self { rules, audited, ..Self::default() }
    }

    /// Returns the policy with the levels that are in force at a time. A level may end on a date.
    pub(crate) fn at(&self, time: SystemTime) -> Self {
        Self { levels: self.levels.at(time), ..self.clone() }
    }
}

//! The settings for reviews, apart from the rules themselves.

use std::sync::LazyLock;

use crate::etcd::allowances::Allowances;
use crate::rules::{Levels, Settings};

use super::stored::Stored;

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
    /// None.
    Nothing,
    /// Rejections, reviews that [`Enforcement::Deny`] would reject, and violations that `/mutate` found.
    Rejections,
    /// Every decision.
    All,
}

/// The settings for reviews that users of the library choose.
#[derive(Clone, Copy, Debug)]
pub struct Policy<'a> {
    /// The administrator's settings for the rules.
    pub settings: &'a Settings,
    /// Which reviews get an audit record.
    pub audited: Audited,
    /// What happens to a request that violates a rule.
    pub enforcement: Enforcement,
    /// Provides the stored Etcds, for Scales and for rules about several Etcds. `None` if there is no cluster.
    pub stored: Option<&'a dyn Stored>,
    /// Address of the documentation for people whose request is rejected, without a slash at the end.
    pub docs_url: Option<&'a str>,
}

/// All settings for reviews. [`Policy`] and [`Options`] explain the fields.
#[derive(Clone, Copy)]
pub(crate) struct FullPolicy<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) options: &'a Options,
    pub(crate) audited: Audited,
    pub(crate) enforcement: Enforcement,
    pub(crate) stored: Option<&'a dyn Stored>,
    pub(crate) docs_url: Option<&'a str>,
}

impl<'a> From<Policy<'a>> for FullPolicy<'a> {
    fn from(Policy { settings, audited, enforcement, stored, docs_url }: Policy<'a>) -> Self {
        static DEFAULT: LazyLock<Options> = LazyLock::new(Options::default);
        Self { settings, options: &DEFAULT, audited, enforcement, stored, docs_url }
    }
}

/// The further settings for reviews, which only the program's own commands set.
#[derive(Clone, Debug, Default)]
pub(crate) struct Options {
    /// What the controller allows, so that `not-allowed` doesn't report it.
    pub(crate) allowances: Allowances,
    /// The level of each rule.
    pub(crate) levels: Levels,
}

impl<'a> Policy<'a> {
    /// Creates a policy that rejects violations, and validates a Scale without its Etcd.
    pub fn new(settings: &'a Settings, audited: Audited) -> Self {
        Self { settings, audited, enforcement: Enforcement::Deny, stored: None, docs_url: None }
    }
}

//! What a finding does to a request, and the levels that are in force in one namespace.

use std::collections::BTreeMap;
use std::sync::Arc;

/// Ids of the rules that run only where the administrator gives them a level.
const OFF_BY_DEFAULT: [&str; 3] = ["require-tls", "require-authentication", "require-backup"];

/// What a finding does to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RuleLevel {
    /// Nothing.
    Off,
    /// The user gets a warning.
    Warn,
    /// The request is rejected.
    Reject,
}

impl RuleLevel {
    /// Returns the level in the spelling of flags, records and metrics.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Warn => "warn",
            Self::Reject => "reject",
        }
    }

    pub(crate) fn default_of_rule(id: &str) -> Self {
        if OFF_BY_DEFAULT.contains(&id) { Self::Off } else { Self::Reject }
    }
}

/// The levels in one namespace. Only levels that differ from the defaults are stored, so the usual
/// case costs no lookup.
#[derive(Clone, Debug, Default)]
pub(crate) struct EffectiveLevels(Option<Arc<BTreeMap<&'static str, RuleLevel>>>);

impl EffectiveLevels {
    /// Stores the levels that differ from the defaults.
    pub(crate) fn new(changed: BTreeMap<&'static str, RuleLevel>) -> Self {
        Self((!changed.is_empty()).then(|| Arc::new(changed)))
    }

    /// Whether every level is the default.
    pub(crate) fn is_default(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the level of an id, or `None` if the id has its default level.
    pub(crate) fn changed(&self, id: &str) -> Option<RuleLevel> {
        self.0.as_ref()?.get(id).copied()
    }

    /// Lists the levels that aren't the defaults.
    pub(crate) fn all_changed(&self) -> impl Iterator<Item = (&'static str, RuleLevel)> {
        self.0.iter().flat_map(|changed| changed.iter()).map(|(id, level)| (*id, *level))
    }

    /// Returns the level of a rule.
    pub(crate) fn of_rule(&self, id: &str) -> RuleLevel {
        self.changed(id).unwrap_or_else(|| RuleLevel::default_of_rule(id))
    }

    /// Returns the level of a warning.
    pub(crate) fn of_warning(&self, id: &str) -> RuleLevel {
        self.changed(id).unwrap_or(RuleLevel::Warn)
    }
}

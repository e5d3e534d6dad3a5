//! What a finding does to a request, and the levels that are in force for one Etcd.
//!
//! The administrator sets levels with `--rule-levels`: for an id, as in `ports=warn`, or for all
//! ids, as in `*=warn`. A *safe default* is a check that rejects an Etcd of etcd-warden's
//! controller unless the administrator has named its id, such as `require-tls`.

use std::collections::BTreeMap;
use std::sync::Arc;

/// Without a level from the administrator, this rule checks only the Etcds of our controller.
pub(crate) const REQUIRE_TLS: &str = "require-tls";
/// Ids of the rules that check every Etcd only where the administrator gives them a level.
const OFF_BY_DEFAULT: [&str; 3] = [REQUIRE_TLS, "require-authentication", "require-backup"];

/// What a finding does to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize)]
pub(crate) enum RuleLevel {
    /// Nothing.
    #[serde(rename = "off")]
    Off,
    /// The user gets a warning.
    #[serde(rename = "warn")]
    Warn,
    /// The request is rejected.
    #[serde(rename = "reject")]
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

/// The levels of one Etcd. Only levels that differ from the defaults are stored, so the usual
/// case costs no lookup.
#[derive(Clone, Debug, Default)]
pub(crate) struct EffectiveLevels(Option<Arc<SetLevels>>);

/// What the administrator has set for one Etcd.
#[derive(Clone, Debug)]
pub(crate) struct SetLevels {
    /// The levels that differ from the defaults.
    pub(crate) changed: BTreeMap<&'static str, RuleLevel>,
    /// The ids that a setting names, with their levels, even if those are the defaults.
    pub(crate) named: BTreeMap<&'static str, RuleLevel>,
    /// The level to which `*` lowers the ids. `Reject` if there is no setting for `*`.
    pub(crate) highest: RuleLevel,
    /// The levels without the *exemptions*: the settings of `warn` or `off` for one Etcd or until a
    /// date. `None` if there are none.
    pub(crate) without_exemptions: Option<EffectiveLevels>,
}

impl EffectiveLevels {
    pub(crate) fn new(set: SetLevels) -> Self {
        let is_empty = set.changed.is_empty() && set.named.is_empty();
        Self((!is_empty).then(|| Arc::new(set)))
    }

    /// Whether every level is the default.
    pub(crate) fn is_default(&self) -> bool {
        self.0.as_ref().is_none_or(|set| set.changed.is_empty())
    }

    /// Returns the level of an id, or `None` if the id has its default level.
    pub(crate) fn changed(&self, id: &str) -> Option<RuleLevel> {
        self.0.as_ref()?.changed.get(id).copied()
    }

    /// Lists the levels that aren't the defaults.
    pub(crate) fn all_changed(&self) -> impl Iterator<Item = (&'static str, RuleLevel)> {
        self.0.iter().flat_map(|set| &set.changed).map(|(id, level)| (*id, *level))
    }

    /// Lists the ids that are named as exceptions to `*=off`, with their levels. Returns `None`
    /// without that setting.
    pub(crate) fn exceptions_from_off(
        &self,
    ) -> Option<impl Iterator<Item = (&'static str, RuleLevel)>> {
        let set = self.0.as_ref().filter(|set| set.highest == RuleLevel::Off)?;
        let named = set.named.iter().map(|(id, level)| (*id, *level));
        Some(named.filter(|(_, level)| *level != RuleLevel::Off))
    }

    /// Returns the levels without the exemptions, or `None` if no exemption is in force.
    pub(crate) fn without_exemptions(&self) -> Option<&Self> {
        self.0.as_ref()?.without_exemptions.as_ref()
    }

    /// Returns the same levels, except that none of these warnings is off.
    pub(crate) fn with_warnings_on(&self, ids: impl Iterator<Item = &'static str>) -> Self {
        let Some(set) = &self.0 else { return Self::default() };
        let mut set = SetLevels::clone(set);
        for id in ids.filter(|id| self.changed(id) == Some(RuleLevel::Off)) {
            set.changed.remove(id);
        }
        Self::new(set)
    }

    /// Returns the level that an id has as a safe default: `Reject`, unless `*` lowers it. Returns
    /// `None` if the administrator has named the id, whose own level then counts.
    pub(crate) fn of_safe_default(&self, id: &str) -> Option<RuleLevel> {
        let Some(set) = &self.0 else { return Some(RuleLevel::Reject) };
        (!set.named.contains_key(id)).then_some(set.highest)
    }

    /// Returns the level of a rule.
    pub(crate) fn of_rule(&self, id: &str) -> RuleLevel {
        if id == REQUIRE_TLS
            && let Some(level) = self.of_safe_default(id)
        {
            return level;
        }
        self.changed(id).unwrap_or_else(|| RuleLevel::default_of_rule(id))
    }

    /// Returns the level of a warning.
    pub(crate) fn of_warning(&self, id: &str) -> RuleLevel {
        self.changed(id).unwrap_or(RuleLevel::Warn)
    }
}

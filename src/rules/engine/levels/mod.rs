//! The level of each rule and warning: reject, warn or off, everywhere or in a namespace. Only the
//! administrator sets levels.

mod backstop;
mod setting;

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use crate::rules::catalogue::{RULES, WARNINGS};
use crate::rules::finding::{EffectiveLevels, RuleLevel, SetLevels};
pub(crate) use backstop::{list_enforcers, still_enforced};
pub(crate) use setting::Setting;
pub use setting::SettingError;

/// Lists all rules and warnings with their default levels.
fn default_levels() -> impl Iterator<Item = (&'static str, RuleLevel)> {
    let rules = RULES.iter().map(|rule| (rule.id, RuleLevel::default_of_rule(rule.id)));
    rules.chain(WARNINGS.iter().map(|warning| (warning.id, RuleLevel::Warn)))
}

/// The levels of the rules in all namespaces. Parse them from the text that `--rule-levels` takes,
/// such as `ports=warn,prod/require-tls=reject`.
#[derive(Clone, Debug, Default)]
pub struct Levels {
    settings: Vec<Setting>,
    everywhere: EffectiveLevels,
    namespaces: BTreeMap<String, EffectiveLevels>,
}

impl FromStr for Levels {
    type Err = SettingError;

    fn from_str(text: &str) -> Result<Self, SettingError> {
        Self::new(Setting::parse_all(text)?)
    }
}

impl Levels {
    /// Combines settings, whose order makes no difference.
    pub(crate) fn new(mut settings: Vec<Setting>) -> Result<Self, SettingError> {
        // The more specific setting comes later, and so wins.
        settings.sort();
        settings.dedup();
        for [one, other] in settings.array_windows() {
            if one.namespace == other.namespace && one.id == other.id {
                return Err(SettingError::Contradiction(one.to_string(), other.to_string()));
            }
        }

        let named = settings.iter().filter_map(|setting| setting.namespace.as_deref());
        let namespaces =
            named.map(|name| (name.to_owned(), resolve_levels(&settings, Some(name)))).collect();
        Ok(Self { everywhere: resolve_levels(&settings, None), namespaces, settings })
    }

    /// Returns what the administrator has set.
    pub(crate) fn settings(&self) -> &[Setting] {
        &self.settings
    }

    /// Returns the levels in a namespace.
    pub(crate) fn in_namespace(&self, namespace: &str) -> &EffectiveLevels {
        self.namespaces.get(namespace).unwrap_or(&self.everywhere)
    }

    /// Lists the namespaces in which a rule or a warning rejects that doesn't reject elsewhere,
    /// each with the ids of those rules and warnings.
    pub(crate) fn stricter_namespaces(&self) -> impl Iterator<Item = (&str, Vec<&'static str>)> {
        self.namespaces
            .iter()
            .map(|(namespace, levels)| (namespace.as_str(), self.raised_ids(levels)))
            .filter(|(_, ids)| !ids.is_empty())
    }

    /// Returns the ids that reject at `levels`, but not in namespaces without settings of their
    /// own.
    fn raised_ids(&self, levels: &EffectiveLevels) -> Vec<&'static str> {
        let pairs = all_levels(levels).zip(all_levels(&self.everywhere));
        pairs
            .filter(|((_, here), (_, elsewhere))| {
                *here == RuleLevel::Reject && *elsewhere != RuleLevel::Reject
            })
            .map(|((id, _), _)| id)
            .collect()
    }

    /// Lists each id with every level that the id has in some namespace. A pair may occur several
    /// times.
    pub(crate) fn in_use(&self) -> impl Iterator<Item = (&'static str, RuleLevel)> {
        all_levels(&self.everywhere).chain(self.namespaces.values().flat_map(all_levels))
    }
}

/// Lists all rules and warnings with their levels in one namespace.
fn all_levels(levels: &EffectiveLevels) -> impl Iterator<Item = (&'static str, RuleLevel)> {
    default_levels().map(|(id, default)| (id, levels.changed(id).unwrap_or(default)))
}

/// Returns the levels in a namespace, or for `None` in the namespaces that no setting names. A
/// later setting wins.
fn resolve_levels(settings: &[Setting], namespace: Option<&str>) -> EffectiveLevels {
    let applicable = settings
        .iter()
        .filter(|setting| setting.namespace.is_none() || setting.namespace.as_deref() == namespace);

    let mut levels: BTreeMap<_, _> = default_levels().collect();
    let mut named = BTreeSet::new();
    let mut highest = RuleLevel::Reject;
    for setting in applicable {
        if let Some(id) = setting.id {
            levels.insert(id, setting.level);
            named.insert(id);
        } else {
            for level in levels.values_mut() {
                *level = setting.level.min(*level);
            }
            highest = highest.min(setting.level);
        }
    }

    for (id, default) in default_levels() {
        if levels.get(id) == Some(&default) {
            levels.remove(id);
        }
    }
    EffectiveLevels::new(SetLevels { changed: levels, named, highest })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn levels(text: &str) -> Result<Levels, SettingError> {
        text.parse()
    }

    #[test]
    fn more_specific_setting_wins_in_any_order() {
        let mut entries = [
            "ports=off",
            "shop/ports=warn",
            "dev/*=warn",
            "dev/labels=reject",
            "restart=reject",
            "prod/require-backup=reject",
        ];
        for _ in 0..entries.len() {
            entries.rotate_left(1);
            let levels = levels(&entries.join(",")).unwrap();
            let describe_levels = |namespace: &str| {
                let effective = levels.in_namespace(namespace);
                let rules = ["ports", "labels", "name", "require-backup"]
                    .map(|id| effective.of_rule(id).word());
                format!("{} {}", rules.join(" "), effective.of_warning("restart").word())
            };

            assert_eq!(describe_levels("other"), "off reject reject off reject");
            assert_eq!(describe_levels("shop"), "warn reject reject off reject");
            assert_eq!(describe_levels("dev"), "off reject warn off warn");
            assert_eq!(describe_levels("prod"), "off reject reject reject reject");
        }
    }

    #[test]
    fn default_that_is_written_down_changes_nothing() {
        let levels = levels("ports=reject ports=deny even-replicas=warn require-tls=off").unwrap();
        assert!(levels.in_namespace("shop").is_default());
    }

    #[test]
    fn two_levels_for_one_rule_are_an_error() {
        let error = levels("shop/ports=warn ports=off shop/ports=off").unwrap_err().to_string();
        assert!(error.starts_with("shop/ports=off contradicts shop/ports=warn"), "{error}");
    }
}

//! The level of each rule and warning: reject, warn or off, everywhere or in a namespace. Only the administrator sets it.

mod backstop;
mod setting;

use std::collections::BTreeMap;

use crate::rules::catalogue::{RULES, WARNINGS};
use crate::rules::finding::{InForce, Level};
pub(crate) use backstop::{list_enforcers, still_enforced};
pub(crate) use setting::{Setting, SettingError};

/// Lists all rules and warnings with their default levels.
fn defaults() -> impl Iterator<Item = (&'static str, Level)> {
    let rules = RULES.iter().map(|rule| (rule.id, Level::default_of_rule(rule.id)));
    rules.chain(WARNINGS.iter().map(|warning| (warning.id, Level::Warn)))
}

/// The levels in all namespaces.
#[derive(Clone, Debug, Default)]
pub(crate) struct Levels {
    settings: Vec<Setting>,
    everywhere: InForce,
    namespaces: BTreeMap<String, InForce>,
}

impl Levels {
    /// Combines settings. Their order makes no difference.
    pub(crate) fn new(mut settings: Vec<Setting>) -> Result<Self, SettingError> {
        // The more specific setting comes later, and so wins.
        settings.sort();
        settings.dedup();
        for [one, other] in settings.array_windows() {
            if one.namespace == other.namespace && one.id == other.id {
                return Err(SettingError::Contradiction(one.to_string(), other.to_string()));
            }
        }

        let resolve = |namespace: Option<&String>| {
            in_force(
                settings.iter().filter(|it| it.namespace.is_none() || it.namespace.as_ref() == namespace),
            )
        };
        let named = settings.iter().filter_map(|setting| setting.namespace.as_ref());
        let namespaces = named.map(|namespace| (namespace.clone(), resolve(Some(namespace)))).collect();
        Ok(Self { everywhere: resolve(None), namespaces, settings })
    }

    /// Returns what the administrator has set.
    pub(crate) fn settings(&self) -> &[Setting] {
        &self.settings
    }

    /// Returns the levels in a namespace.
    pub(crate) fn in_namespace(&self, namespace: &str) -> &InForce {
        self.namespaces.get(namespace).unwrap_or(&self.everywhere)
    }

    /// Lists the namespaces in which something rejects that doesn't elsewhere, each with these ids.
    pub(crate) fn stricter_namespaces(&self) -> impl Iterator<Item = (&str, Vec<&'static str>)> {
        let rejects =
            |levels: &InForce, (id, default)| levels.changed(id).unwrap_or(default) == Level::Reject;
        let raised = move |levels| {
            let raised = defaults().filter(|it| rejects(levels, *it) && !rejects(&self.everywhere, *it));
            raised.map(|(id, _)| id).collect::<Vec<_>>()
        };
        let all = self.namespaces.iter().map(move |(namespace, levels)| (namespace.as_str(), raised(levels)));
        all.filter(|(_, ids)| !ids.is_empty())
    }

    /// Lists each id with the levels that it has in some namespace, possibly several times.
    pub(crate) fn in_use(&self) -> impl Iterator<Item = (&'static str, Level)> {
        let everywhere = defaults().map(|(id, default)| (id, self.everywhere.changed(id).unwrap_or(default)));
        let named = self.namespaces.values().flat_map(|in_force| {
            defaults().map(|(id, default)| (id, in_force.changed(id).unwrap_or(default)))
        });
        everywhere.chain(named)
    }
}

/// Returns the levels that result from settings. A later one wins.
fn in_force<'s>(settings: impl Iterator<Item = &'s Setting>) -> InForce {
    let mut levels: BTreeMap<_, _> = defaults().collect();
    for setting in settings {
        match setting.id {
            Some(id) => drop(levels.insert(id, setting.level)),
            None => levels.values_mut().for_each(|level| *level = setting.level.min(*level)),
        }
    }

    let changed =
        defaults().filter_map(|(id, default)| Some((id, *levels.get(id).filter(|it| **it != default)?)));
    InForce::new(changed.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn levels(text: &str) -> Result<Levels, SettingError> {
        Levels::new(Setting::parse_all(text)?)
    }

    #[test]
    fn more_specific_setting_wins_in_any_order() {
        let mut entries = [
            "ports=off",
            "shop/ports=warn",
            "dev/*=warn",
            "dev/labels=reject",
            "restart=reject",
            "prod/require-tls=reject",
        ];
        for _ in 0..entries.len() {
            entries.rotate_left(1);
            let levels = levels(&entries.join(",")).unwrap();
            let of = |namespace: &str| {
                let in_force = levels.in_namespace(namespace);
                let rules = ["ports", "labels", "name", "require-tls"].map(|id| in_force.of_rule(id).word());
                format!("{} {}", rules.join(" "), in_force.of_warning("restart").word())
            };

            assert_eq!(of("other"), "off reject reject off reject");
            assert_eq!(of("shop"), "warn reject reject off reject");
            assert_eq!(of("dev"), "off reject warn off warn");
            assert_eq!(of("prod"), "off reject reject reject reject");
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

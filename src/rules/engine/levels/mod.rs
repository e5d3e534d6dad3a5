//! The level of each rule and warning: reject, warn or off. A level applies everywhere, in a
//! namespace or to one Etcd, and may end on a date. Only the administrator sets levels.
//!
//! A *setting* is one entry of `--rule-levels`, such as `shop/ports=warn@2027-02-01`. Its *scope*
//! is where it applies.

mod backstop;
mod scope;
mod setting;

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;
use std::sync::Arc;
use std::time::SystemTime;

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::Offset;

use crate::rules::finding::{EffectiveLevels, RuleLevel};
pub(crate) use backstop::{list_enforcers, still_enforced};
use scope::{Period, Scope, ScopeKey, default_levels, scope_key};
pub use setting::SettingError;
pub(crate) use setting::{Setting, WILDCARD};

/// The levels of the rules for all Etcds. Parse them from the text that `--rule-levels` takes,
/// such as `ports=warn,prod/require-tls=reject`.
///
/// Nothing here reads a clock. A setting with a date counts as ended until [`Levels::at`] says
/// what time it is.
#[derive(Clone, Debug)]
pub struct Levels {
    settings: Arc<[Setting]>,
    /// Each scope that a setting names, sorted by key.
    scopes: Arc<[Scope]>,
    /// The current day in UTC. `Date::MAX` until it is known, so that all dated settings have
    /// ended.
    today: Date,
}

impl Default for Levels {
    fn default() -> Self {
        Self { settings: Arc::default(), scopes: Arc::default(), today: Date::MAX }
    }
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
            if one.contradicts(other) {
                return Err(SettingError::Contradiction(one.to_string(), other.to_string()));
            }
        }

        let keys: BTreeSet<ScopeKey<'_>> = settings.iter().map(scope_key).collect();
        let scopes = keys.into_iter().map(|key| Scope::new(key, &settings)).collect();
        Ok(Self { settings: settings.into(), scopes, today: Date::MAX })
    }

    /// Returns the levels that are in force at a time. A setting ends when its date begins, at
    /// 00:00 UTC.
    #[must_use]
    pub fn at(&self, time: SystemTime) -> Self {
        let time = Timestamp::try_from(time).ok();
        self.on(time.map_or(Date::MAX, |time| Offset::UTC.to_datetime(time).date()))
    }

    /// Returns the levels that are in force on a day.
    pub(crate) fn on(&self, today: Date) -> Self {
        Self { today, ..self.clone() }
    }

    /// Returns what the administrator has set, including the settings that have ended.
    pub(crate) fn settings(&self) -> &[Setting] {
        &self.settings
    }

    /// Whether the levels depend on the time.
    pub(crate) fn has_dates(&self) -> bool {
        self.settings.iter().any(|setting| setting.end().is_some())
    }

    pub(crate) fn has_ended(&self, setting: &Setting) -> bool {
        setting.end().is_some_and(|end| end <= self.today)
    }

    /// Lists the settings that have ended.
    pub(crate) fn ended(&self) -> impl Iterator<Item = &Setting> {
        self.settings.iter().filter(|setting| self.has_ended(setting))
    }

    /// Returns the levels of an Etcd. `name` is empty until the API server has generated it.
    pub(crate) fn of_etcd(&self, namespace: &str, name: &str) -> EffectiveLevels {
        self.find_period(namespace, name).map_or_default(|period| period.levels.clone())
    }

    /// Returns the next day on which a setting for this Etcd ends.
    pub(crate) fn next_end(&self, namespace: &str, name: &str) -> Option<Date> {
        self.find_period(namespace, name)?.end
    }

    /// Returns today's period in the narrowest scope that has a setting: the Etcd, its namespace,
    /// or everywhere. A scope already includes the settings of the wider scopes.
    fn find_period(&self, namespace: &str, name: &str) -> Option<&Period> {
        if self.scopes.is_empty() {
            return None;
        }

        let keys = [(Some(namespace), Some(name)), (Some(namespace), None), (None, None)];
        let search = |key: ScopeKey<'_>| self.scopes.binary_search_by(|it| it.key().cmp(&key)).ok();
        let narrowest = keys.into_iter().find_map(search)?;
        self.scopes.get(narrowest)?.period_on(self.today)
    }

    /// Returns the levels in the namespaces that no setting names.
    fn everywhere(&self) -> EffectiveLevels {
        // No setting can name the empty namespace.
        self.of_etcd("", "")
    }

    /// Lists the namespace and the levels of each scope that has a namespace.
    fn in_namespaces(&self) -> impl Iterator<Item = (&str, &EffectiveLevels)> {
        self.scopes.iter().filter_map(|scope| {
            let (namespace, _name) = scope.key();
            Some((namespace?, &scope.period_on(self.today)?.levels))
        })
    }

    /// Lists each namespace that is stricter than [`Self::everywhere`], with the ids that are
    /// raised to `reject` there, for the whole namespace or for one of its Etcds.
    pub(crate) fn stricter_namespaces(&self) -> impl Iterator<Item = (&str, Vec<&'static str>)> {
        let mut raised = BTreeMap::<_, BTreeSet<_>>::new();
        for (namespace, levels) in self.in_namespaces() {
            let pairs = all_levels(levels.clone()).zip(all_levels(self.everywhere()));
            for ((id, here), (_, elsewhere)) in pairs {
                if here == RuleLevel::Reject && elsewhere != RuleLevel::Reject {
                    raised.entry(namespace).or_default().insert(id);
                }
            }
        }
        raised.into_iter().map(|(namespace, ids)| (namespace, Vec::from_iter(ids)))
    }

    /// Lists each id with every level that the id has for some Etcd. A pair may occur several
    /// times.
    pub(crate) fn in_use(&self) -> impl Iterator<Item = (&'static str, RuleLevel)> {
        let in_namespaces = self.in_namespaces().flat_map(|(_, levels)| all_levels(levels.clone()));
        all_levels(self.everywhere()).chain(in_namespaces)
    }
}

/// Lists all rules and warnings with their levels in one scope.
fn all_levels(levels: EffectiveLevels) -> impl Iterator<Item = (&'static str, RuleLevel)> {
    default_levels().map(move |(id, default)| (id, levels.changed(id).unwrap_or(default)))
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
                let effective = levels.of_etcd(namespace, "main");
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
        assert!(levels.of_etcd("shop", "main").is_default());
    }

    #[test]
    fn two_levels_for_one_rule_are_an_error() {
        let error = levels("shop/ports=warn ports=off shop/ports=off").unwrap_err().to_string();
        assert!(error.starts_with("shop/ports=off contradicts shop/ports=warn"), "{error}");
    }
}

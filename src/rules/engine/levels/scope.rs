//! Resolves the settings into the levels of one scope: all namespaces, a namespace, or an Etcd.

use std::collections::{BTreeMap, BTreeSet};

use jiff::civil::Date;

use super::setting::Setting;
use crate::rules::CANONICAL_URL;
use crate::rules::catalogue::{RULES, WARNINGS, WITHOUT_LEVEL};
use crate::rules::finding::{EffectiveLevels, RuleLevel, SetLevels};

/// A namespace and the name of an Etcd. `None` stands for all.
pub(super) type ScopeKey<'k> = (Option<&'k str>, Option<&'k str>);

/// The levels of a scope over time.
#[derive(Debug)]
pub(super) struct Scope {
    namespace: Option<String>,
    name: Option<String>,
    /// In the order of time. The last period has no end.
    periods: Vec<Period>,
}

/// A span of days in which the levels stay the same. It ends when a dated setting does.
#[derive(Debug)]
pub(super) struct Period {
    /// The first day after the period.
    pub(super) end: Option<Date>,
    pub(super) levels: EffectiveLevels,
}

impl Scope {
    /// Resolves a scope from its own settings and those of the wider scopes. `settings` are sorted
    /// from the general to the specific.
    pub(super) fn new((namespace, name): ScopeKey<'_>, settings: &[Setting]) -> Self {
        let enclosing = [(None, None), (namespace, None), (namespace, name)];
        let applicable: Vec<&Setting> =
            settings.iter().filter(|setting| enclosing.contains(&scope_key(setting))).collect();

        let ends: BTreeSet<Date> = applicable.iter().filter_map(|setting| setting.end()).collect();
        let ends = ends.into_iter().map(Some).chain([None]);
        Self {
            namespace: namespace.map(str::to_owned),
            name: name.map(str::to_owned),
            periods: ends.map(|end| Period::new(end, &applicable)).collect(),
        }
    }

    pub(super) fn key(&self) -> ScopeKey<'_> {
        (self.namespace.as_deref(), self.name.as_deref())
    }

    pub(super) fn period_on(&self, day: Date) -> Option<&Period> {
        self.periods.iter().find(|period| period.end.is_none_or(|end| day < end))
    }
}

impl Period {
    fn new(end: Option<Date>, settings: &[&Setting]) -> Self {
        let lasts_through_period = |setting: &&Setting| match (setting.end(), end) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(setting_end), Some(period_end)) => setting_end >= period_end,
        };
        let in_force = settings.iter().copied().filter(lasts_through_period);

        let mut set = resolve_levels(in_force.clone());
        // An exemption is a `warn` or `off` for one Etcd or until a date. The audit log shows what
        // it has let pass, which takes the levels without it.
        if in_force.clone().any(Setting::is_exemption) {
            let others = resolve_levels(in_force.filter(|setting| !setting.is_exemption()));
            set.without_exemptions = Some(EffectiveLevels::new(others));
        }
        Self { end, levels: EffectiveLevels::new(set) }
    }
}

pub(super) fn scope_key(setting: &Setting) -> ScopeKey<'_> {
    (setting.namespace.as_deref(), setting.name.as_deref())
}

/// Lists all rules and warnings with their default levels.
pub(super) fn default_levels() -> impl Iterator<Item = (&'static str, RuleLevel)> {
    let rules = RULES.iter().map(|rule| (rule.id, RuleLevel::default_of_rule(rule.id)));
    rules.chain(WARNINGS.iter().map(|warning| (warning.id, RuleLevel::Warn)))
}

/// Applies settings to the default levels. A later setting wins.
fn resolve_levels<'s>(settings: impl Iterator<Item = &'s Setting>) -> SetLevels {
    // Begins with all defaults. The levels that are still the defaults are removed at the end.
    let mut changed: BTreeMap<_, _> =
        default_levels().filter(|(id, _)| !WITHOUT_LEVEL.contains(id)).collect();
    let mut named = BTreeMap::new();
    let mut highest = RuleLevel::Reject;
    for setting in settings {
        if let Some(ids) = setting.subject.named_ids() {
            changed.extend(ids.iter().map(|id| (*id, setting.level)));
            named.extend(ids.iter().map(|id| (*id, setting.level)));
        } else {
            // The setting is `*`, which only ever lowers levels. It spares `canonical-url`: that id
            // switches on the respelling of URLs in `/mutate`, without which a join would freeze
            // URLs that etcd rejects.
            let all = changed.iter_mut().chain(named.iter_mut());
            for (_, level) in all.filter(|(id, _)| **id != CANONICAL_URL) {
                *level = setting.level.min(*level);
            }
            highest = highest.min(setting.level);
        }
    }

    for (id, default) in default_levels() {
        if changed.get(id) == Some(&default) {
            changed.remove(id);
        }
    }
    SetLevels { changed, named, highest, without_exemptions: None }
}

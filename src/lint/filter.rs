//! Selects the rules that are applied.

use std::sync::OnceLock;

use super::own::ALWAYS;
use crate::admission::ReviewSettings;
use crate::rules::Entry;

/// Selects the rules that are applied. The default is all of them.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    only: Vec<&'static str>,
    skipped: Vec<&'static str>,
    /// The levels of the rules, and what the controller allows. [`super::Lint::settings`] replaces its `rules`.
    pub(crate) settings: ReviewSettings,
    stricter: OnceLock<Vec<(String, Vec<&'static str>)>>,
}

impl Filter {
    /// Selects the rules in `only`, or all if it is empty, except those in `skipped`.
    pub fn new(only: &[Entry], skipped: &[Entry]) -> Self {
        let ids = |entries: &[Entry]| entries.iter().map(|entry| entry.id).collect();
        Self { only: ids(only), skipped: ids(skipped), ..Self::default() }
    }

    /// Lists the namespaces in which something rejects that doesn't elsewhere, each with these ids.
    pub(super) fn stricter_namespaces(&self) -> &[(String, Vec<&'static str>)] {
        let found = || self.settings.levels.stricter_namespaces();
        self.stricter.get_or_init(|| found().map(|(namespace, ids)| (namespace.to_owned(), ids)).collect())
    }

    /// Whether the findings of a rule are shown. Those about unreadable, unvalidated or omitted parts always are.
    pub(super) fn lets(&self, rule: &str) -> bool {
        ALWAYS.contains(&rule)
            || ((self.only.is_empty() || self.only.contains(&rule)) && !self.skipped.contains(&rule))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lint::find;

    #[test]
    fn rules_are_chosen_and_left_out() {
        let entries = |ids: &[&str]| ids.iter().map(|id| find(id).unwrap()).collect::<Vec<_>>();
        let filter = Filter::new(&entries(&["ports", "labels"]), &entries(&["labels", "left-out"]));
        let shown = ["ports", "labels", "name", "syntax", "left-out"].map(|rule| filter.lets(rule));
        assert_eq!(shown, [true, false, false, true, true]);
        assert!(Filter::default().lets("name"));
    }
}

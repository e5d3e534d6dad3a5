//! Selects the rules that are applied.

use super::own::ALWAYS;
use crate::rules::Entry;

/// Selects the rules that are applied. Default: all rules.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    only: Vec<&'static str>,
    skipped: Vec<&'static str>,
}

impl Filter {
    /// Selects the rules in `only`, or all rules if `only` is empty, except the rules in `skipped`.
    pub fn new(only: &[Entry], skipped: &[Entry]) -> Self {
        let ids = |entries: &[Entry]| entries.iter().map(|entry| entry.id).collect();
        Self { only: ids(only), skipped: ids(skipped) }
    }

    /// Whether the findings of a rule are shown. Findings about unreadable, unvalidated or omitted
    /// parts are always shown.
    pub(super) fn shows(&self, rule: &str) -> bool {
        ALWAYS.contains(&rule)
            || ((self.only.is_empty() || self.only.contains(&rule))
                && !self.skipped.contains(&rule))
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
        let shown =
            ["ports", "labels", "name", "syntax", "left-out"].map(|rule| filter.shows(rule));
        assert_eq!(shown, [true, false, false, true, true]);
        assert!(Filter::default().shows("name"));
    }
}

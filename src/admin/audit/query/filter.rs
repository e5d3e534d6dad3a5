//! Selects records.

use jiff::Timestamp;

use crate::webhook::audit::Decision;

use super::entry::Entry;

/// Selects the records that match every field. An empty field matches all records.
/// `rules` and `warnings` count as one field: a record needs to match only one of the two.
#[derive(Clone, Debug, Default)]
pub(crate) struct Filter {
    /// Selects records from this time on.
    pub since: Option<Timestamp>,
    /// Selects records before this time.
    pub until: Option<Timestamp>,
    /// Selects records with one of these decisions.
    pub decisions: Vec<Decision>,
    /// Selects records about objects in one of these namespaces.
    pub namespaces: Vec<Pattern>,
    /// Selects records about objects with one of these names.
    pub names: Vec<Pattern>,
    /// Selects records of requests by one of these users.
    pub users: Vec<Pattern>,
    /// Selects records that violate or override one of these rules.
    pub rules: Vec<Pattern>,
    /// Selects records with a warning of one of these ids.
    pub warnings: Vec<&'static str>,
    /// Selects records whose review uid begins with one of these.
    pub uids: Vec<String>,
    /// Leaves out the records of dry runs.
    pub without_dry_runs: bool,
}

impl Filter {
    /// Whether the filter selects a record.
    pub(crate) fn matches(&self, entry: &Entry) -> bool {
        self.since.is_none_or(|since| entry.time.at >= since)
            && self.until.is_none_or(|until| entry.time.at < until)
            && (self.decisions.is_empty() || self.decisions.contains(&entry.decision))
            && matches_any(&self.namespaces, &entry.object.namespace)
            && matches_any(&self.names, &entry.object.name)
            && matches_any(&self.users, &entry.user.name)
            && !(self.without_dry_runs && entry.dry_run)
            && self.matches_findings(entry)
            && (self.uids.is_empty() || self.uids.iter().any(|uid| entry.uid.starts_with(uid)))
    }

    fn matches_findings(&self, entry: &Entry) -> bool {
        if self.rules.is_empty() && self.warnings.is_empty() {
            return true;
        }

        let overridden = entry.overrides.iter().filter_map(|it| it.rule.as_ref());
        let mut rule_ids =
            entry.violations.iter().map(|violation| &violation.rule).chain(overridden);
        let mut warning_ids = entry.warning_details.iter().map(|details| &*details.rule);
        rule_ids.any(|rule| self.rules.iter().any(|pattern| pattern.matches(rule)))
            || warning_ids.any(|id| self.warnings.contains(&id))
    }
}

/// Whether one of the patterns matches a text. An empty list matches every text.
pub(super) fn matches_any(patterns: &[Pattern], text: &str) -> bool {
    patterns.is_empty() || patterns.iter().any(|pattern| pattern.matches(text))
}

/// A text in which `*` matches any characters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pattern(String);

impl From<&str> for Pattern {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

impl Pattern {
    /// Whether the pattern matches the whole text.
    pub(crate) fn matches(&self, text: &str) -> bool {
        // Of the pieces between the stars, the first must begin the text, and the last must end it.
        // The others must follow each other in between.
        let mut pieces = self.0.split('*');
        let Some(mut rest) = pieces.next().and_then(|first| text.strip_prefix(first)) else {
            return false;
        };
        let mut pieces: Vec<&str> = pieces.collect();
        // A pattern without a star has no further piece, and must equal the text.
        let Some(last) = pieces.pop() else { return rest.is_empty() };

        for piece in pieces {
            let Some((_, after)) = rest.split_once(piece) else { return false };
            rest = after;
        }
        rest.ends_with(last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::audit::query::entry::tests::entry;
    use crate::webhook::audit::WarningDetails;

    #[test]
    fn star_matches_any_text() {
        for (pattern, text, matches) in [
            ("shop", "shop", true),
            ("shop", "shops", false),
            ("", "", true),
            ("*", "", true),
            ("shop-*", "shop-1", true),
            ("*-shop", "my-shop", true),
            ("*-shop", "my-shop-", false),
            ("a*b*c", "a--b--c", true),
            ("a*b*c", "a--c--b", false),
            ("ab*ba", "aba", false),
            ("system:serviceaccount:*:flux", "system:serviceaccount:x:flux", true),
        ] {
            assert_eq!(Pattern::from(pattern).matches(text), matches, "{pattern} {text}");
        }
    }

    type Change = fn(&mut Filter);

    #[test]
    fn record_must_match_every_field() {
        let mut entry = entry("2026-11-29T16:00:00Z", "shop", "alice", &["ports", "type"]);
        entry.warnings = vec!["odd [of] all [even-replicas]".into()];
        entry.warning_details =
            vec![WarningDetails { rule: "even-replicas".into(), repeats_violation: false }];
        let at = |text: &str| Some(text.parse::<Timestamp>().unwrap());
        let cases: [(Change, bool); 18] = [
            (|_| {}, true),
            (|f| f.decisions = vec![Decision::Found, Decision::Rejected], true),
            (|f| f.decisions = vec![Decision::Found], false),
            (|f| f.namespaces = vec!["x".into(), "shop".into()], true),
            (|f| f.namespaces = vec!["x".into()], false),
            (|f| f.names = vec!["main".into()], true),
            (|f| f.names = vec!["mai".into()], false),
            (|f| f.users = vec!["al*".into()], true),
            (|f| f.users = vec!["bob".into()], false),
            (|f| f.rules = vec!["type".into()], true),
            (|f| f.rules = vec!["labels".into()], false),
            (|f| f.warnings = vec!["even-replicas"], true),
            (
                |f| (f.rules, f.warnings) = (vec!["labels".into()], vec!["of", "even-replicas"]),
                true,
            ),
            (
                |f| (f.rules, f.warnings) = (vec!["labels".into()], vec!["of", "odd", "ports"]),
                false,
            ),
            (|f| f.uids = vec!["705a".into()], true),
            (|f| f.uids = vec!["05ab".into()], false),
            (|f| (f.namespaces, f.rules) = (vec!["shop".into()], vec!["labels".into()]), false),
            (|f| (f.namespaces, f.rules) = (vec!["shop".into()], vec!["ports".into()]), true),
        ];

        for (number, (change, matches)) in cases.into_iter().enumerate() {
            let mut filter = Filter::default();
            change(&mut filter);
            assert_eq!(filter.matches(&entry), matches, "{number}");
        }

        for (since, until, matches) in [
            (at("2026-11-29T16:00:00Z"), None, true),
            (at("2026-11-29T16:00:01Z"), None, false),
            (None, at("2026-11-29T16:00:01Z"), true),
            (None, at("2026-11-29T16:00:00Z"), false),
        ] {
            let filter = Filter { since, until, ..Filter::default() };
            assert_eq!(filter.matches(&entry), matches, "{since:?} {until:?}");
        }
    }
}

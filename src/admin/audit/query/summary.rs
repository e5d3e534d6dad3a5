//! Statistics about many records.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::webhook::audit::Decision;

use super::entry::{Entry, Time};
use super::item::Recorded;
use super::tally::{Row, Tally};
use super::timeline::{Span, Timeline};

/// Counts records by decision, rule, namespace, user, object and time. The summary's size is
/// bounded, whatever the log contains.
#[derive(Clone, Debug, Default)]
pub(crate) struct Summary {
    /// The selected decisions. Records with another decision count only in `decisions`.
    selected: Vec<Decision>,
    /// Number of records by decision.
    pub decisions: BTreeMap<Decision, u64>,
    /// Number of records with a selected decision. All fields below count only these.
    pub records: u64,
    /// Number of dry runs.
    pub dry_runs: u64,
    /// Time of the first record.
    pub first: Option<Time>,
    /// Time of the last record.
    pub last: Option<Time>,
    /// Records by violated rule. A record can violate several.
    pub rules: Tally,
    /// Records by `ID=LEVEL`, for each violated rule that didn't have its default level.
    pub(crate) levels: Tally,
    /// Records by namespace.
    pub namespaces: Tally,
    /// Records by user.
    pub users: Tally,
    /// Records by `namespace/name`.
    pub objects: Tally,
    /// Records over time.
    pub times: Timeline,
}

impl Summary {
    /// Creates a summary of the records with these decisions.
    pub(crate) fn for_decisions(decisions: &[Decision]) -> Self {
        Self { selected: decisions.to_vec(), ..Self::default() }
    }

    /// Adds a record. Returns whether the record's decision is selected.
    pub(crate) fn add(&mut self, entry: &Entry) -> bool {
        *self.decisions.entry(entry.decision).or_default() += 1;
        if !self.selected.contains(&entry.decision) {
            return false;
        }
        self.count(entry);
        true
    }

    /// Counts a record as selected, whatever its decision. Unlike [`Self::add`], leaves `decisions`
    /// as it is, so it suits a record that was added before with another decision.
    pub(crate) fn count(&mut self, entry: &Entry) {
        self.records += 1;
        self.dry_runs += u64::from(entry.dry_run);

        if self.first.as_ref().is_none_or(|first| entry.time.at < first.at) {
            self.first = Some(entry.time.clone());
        }
        if self.last.as_ref().is_none_or(|last| entry.time.at >= last.at) {
            self.last = Some(entry.time.clone());
        }

        for rule in rules_or_code(entry) {
            self.rules.add(&rule);
        }
        self.namespaces.add(&entry.object.namespace);
        self.users.add(&entry.user.name);
        self.objects.add(&entry.object());
        self.times.add(entry.time.at);
    }

    /// Adds a selected record to `levels`, which [`Self::add`] and [`Self::count`] don't fill.
    pub(crate) fn count_levels(&mut self, recorded: &Recorded) {
        for (rule, level) in recorded.levels() {
            if recorded.entry.violations.iter().any(|violation| violation.rule == rule) {
                self.levels.add(&format!("{rule}={level}"));
            }
        }
    }

    /// Returns the summary for serialization. `skipped` is the number of lines that weren't
    /// records.
    pub(crate) fn to_json(&self, skipped: u64) -> SummaryJson<'_> {
        let text = |time: &Option<Time>| time.as_ref().map(|time| time.text.clone());
        SummaryJson {
            records: self.records,
            first: text(&self.first),
            last: text(&self.last),
            dry_runs: self.dry_runs,
            decisions: &self.decisions,
            skipped_lines: skipped,
            by_rule: TallyJson::from_tally(&self.rules),
            by_changed_level: TallyJson::from_tally(&self.levels),
            by_namespace: TallyJson::from_tally(&self.namespaces),
            by_user: TallyJson::from_tally(&self.users),
            by_object: TallyJson::from_tally(&self.objects),
            by_time: TimelineJson { span_seconds: self.times.seconds(), items: self.times.spans() },
        }
    }
}

/// Returns the rules that a record violates. If there are none, returns a text with the record's
/// status code, if any.
fn rules_or_code(entry: &Entry) -> Vec<String> {
    match (entry.rules(), entry.code) {
        (rules, _) if !rules.is_empty() => rules.into_iter().map(str::to_owned).collect(),
        (_, Some(code)) => vec![format!("no rule (code {code})")],
        _ => Vec::new(),
    }
}

/// A summary as JSON.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SummaryJson<'s> {
    records: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    first: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last: Option<String>,
    dry_runs: u64,
    decisions: &'s BTreeMap<Decision, u64>,
    skipped_lines: u64,
    by_rule: TallyJson,
    by_changed_level: TallyJson,
    by_namespace: TallyJson,
    by_user: TallyJson,
    by_object: TallyJson,
    by_time: TimelineJson,
}

/// A table of counts as JSON.
#[derive(Debug, Serialize)]
struct TallyJson {
    items: Vec<Row>,
    /// Records whose names were too many and too rare to be counted separately.
    others: u64,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct TimelineJson {
    span_seconds: i64,
    items: Vec<Span>,
}

impl TallyJson {
    fn from_tally(tally: &Tally) -> Self {
        Self { items: tally.rows(), others: tally.folded() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::audit::query::entry::tests::entry;
    use serde_json::json;

    #[test]
    fn summary_counts_selected_decisions() {
        let mut summary = Summary::for_decisions(&[Decision::Rejected]);
        let mut overload = entry("2026-11-29T17:30:00Z", "shop", "bob", &[]);
        (overload.code, overload.dry_run) = (Some(504), true);
        let mut found = entry("2026-11-29T15:00:00Z", "shop", "bob", &["type"]);
        found.decision = Decision::Found;

        for entry in [
            entry("2026-11-29T16:10:00Z", "shop", "alice", &["ports", "type"]),
            entry("2026-11-29T16:05:00.5Z", "bank", "alice", &["type"]),
            overload,
            found,
        ] {
            summary.add(&entry);
        }

        let table = |rows: &[(&str, u64)]| {
            let items: Vec<_> = rows
                .iter()
                .map(|(name, records)| json!({"name": name, "records": records}))
                .collect();
            json!({"items": items, "others": 0})
        };

        assert_eq!(
            serde_json::to_value(summary.to_json(7)).unwrap(),
            json!({
                "records": 3,
                "first": "2026-11-29T16:05:00.5Z",
                "last": "2026-11-29T17:30:00Z",
                "dryRuns": 1,
                "decisions": {"rejected": 3, "found": 1},
                "skippedLines": 7,
                "byRule": table(&[("type", 2), ("no rule (code 504)", 1), ("ports", 1)]),
                "byChangedLevel": table(&[]),
                "byNamespace": table(&[("shop", 2), ("bank", 1)]),
                "byUser": table(&[("alice", 2), ("bob", 1)]),
                "byObject": table(&[("shop/main", 2), ("bank/main", 1)]),
                "byTime": {"spanSeconds": 3600, "items": [
                    {"start": "2026-11-29T16:00:00Z", "records": 2},
                    {"start": "2026-11-29T17:00:00Z", "records": 1},
                ]},
            })
        );
    }
}

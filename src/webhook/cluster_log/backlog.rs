//! Holds the audit records that wait to be written to a *segment*, which is one of the log's
//! ConfigMaps. Records that exceed the memory limit are dropped, and only counted.

use std::collections::HashSet;

use bytes::Bytes;
use jiff::Timestamp;

use super::segment::{Dropped, Line};
use crate::webhook::audit::{FairQueue, Format, Record};

/// Maximum size of the waiting records: a burst of some thousand ordinary rejections.
const BACKLOG_BYTES: usize = 8 * 1024 * 1024;

/// Maximum size of a kept record: several times an ordinary one, and a third of a segment.
const LINE_BYTES: usize = 16 * 1024;

#[derive(Debug, Default)]
pub(super) struct Backlog {
    lines: FairQueue<Line>,
    bytes: usize,
    /// Counts of the records that were dropped here. The next write adds them to its segment.
    dropped: Dropped,
}

impl Backlog {
    pub(super) fn is_empty(&self) -> bool {
        self.lines.is_empty() && self.dropped.count() == 0
    }

    /// Adds a line. If there is no room, the namespace with the most lines loses its oldest.
    pub(super) fn push(&mut self, line: Line) {
        if line.text.len() > LINE_BYTES {
            return self.dropped.add_record(&line.id.namespace, line.id.time);
        }

        self.bytes += line.text.len();
        self.lines.push(&line.id.namespace.clone(), line);
        while self.bytes > BACKLOG_BYTES
            && let Some(oldest) = self.lines.pop_from_longest()
        {
            self.bytes -= oldest.text.len();
            self.dropped.add_record(&oldest.id.namespace, oldest.id.time);
        }
    }

    /// Removes the lines, in the order in which they should be written, and the dropped records.
    pub(super) fn take(&mut self) -> (Vec<Line>, Dropped) {
        let Self { lines, bytes: _, dropped } = std::mem::take(self);
        (lines.into_turns(), dropped)
    }

    /// Puts lines and counts that a write hasn't stored back, ahead of the lines that have arrived
    /// since.
    pub(super) fn put_back(&mut self, lines: Vec<Line>, dropped: &Dropped) {
        let (newer, newly_dropped) = self.take();
        self.dropped = newly_dropped;
        self.dropped.add_all(dropped);

        for line in lines.into_iter().chain(newer) {
            self.push(line);
        }
    }
}

/// Returns the line to store for a record: `json`, its line in the audit log, or a shortened form
/// if that is too long.
pub(super) fn line_to_keep(record: &Record, json: &[u8]) -> Line {
    let text = if json.len() <= LINE_BYTES { json.to_vec() } else { shorten(record.clone()) };
    let time = record.time.parse().unwrap_or_else(|_| Timestamp::now());
    Line::new(record.object.namespace.clone(), time, Bytes::from(text))
}

/// Omits the manifest, and then halves the record's lists until it fits, or until they are empty.
fn shorten(mut record: Record) -> Vec<u8> {
    record.before = None;
    if let Some(manifest) = record.manifest.take() {
        record.manifest_bytes = Some(manifest.json().len());
    }

    loop {
        // This can't fail: the whole record was serialized for the audit log before.
        let line = Format::Json.line(&record).unwrap_or_default();
        if line.len() <= LINE_BYTES {
            return line;
        }

        if !record.warnings.is_empty() {
            record.warnings.truncate(record.warnings.len() / 2);
            record.warning_details.truncate(record.warnings.len());
        } else if record.violations.len() > 1 {
            halve_violations(&mut record);
        } else if !record.user.groups.is_empty() {
            record.user.groups.truncate(record.user.groups.len() / 2);
        } else {
            return line;
        }
    }
}

/// Omits the second half of the violations. If possible, the first violation of each rule stays,
/// since `audit` commands select and identify a record by its rules.
fn halve_violations(record: &mut Record) {
    let count = record.violations.len();
    let mut seen_rules = HashSet::new();
    let mut position = 0;
    record.violations.retain(|violation| {
        position += 1;
        let is_first_of_rule = seen_rules.insert(violation.rule);
        is_first_of_rule || position <= count / 2
    });

    let has_omitted_nothing = record.violations.len() == count;
    if has_omitted_nothing {
        record.violations.truncate(count / 2);
    }
    record.violations_left_out += count - record.violations.len();
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::webhook::audit::record::tests::record;
    use crate::webhook::audit::{Finding, Manifest};

    fn line(namespace: &str, second: i64, bytes: usize) -> Line {
        let time = Timestamp::from_second(second).unwrap();
        Line::new(namespace.to_owned(), time, vec![b'x'; bytes].into())
    }

    #[test]
    fn flood_displaces_only_its_own_oldest_lines() {
        let mut backlog = Backlog::default();
        backlog.push(line("bank", 0, LINE_BYTES));
        for second in 1..=1000 {
            backlog.push(line("shop", second, LINE_BYTES));
        }

        let (lines, dropped) = backlog.take();
        assert_eq!(lines.len(), BACKLOG_BYTES / LINE_BYTES);
        assert_eq!(lines[0].id.namespace, "bank");
        assert_eq!(dropped.0.keys().collect::<Vec<_>>(), ["shop"]);
        assert_eq!(dropped.count(), 1001 - lines.len() as u64);
        assert_eq!(dropped.0["shop"].newest.as_second() + 1, lines[1].id.time.as_second());
    }

    #[test]
    fn lines_that_are_put_back_come_before_newer_ones() {
        let mut backlog = Backlog::default();
        backlog.push(line("shop", 1, 10));
        let (lines, dropped) = backlog.take();
        backlog.push(line("shop", 2, 10));
        backlog.put_back(lines, &dropped);

        let seconds: Vec<i64> = backlog.take().0.iter().map(|it| it.id.time.as_second()).collect();
        assert_eq!(seconds, [1, 2]);
    }

    #[test]
    fn long_record_is_kept_and_says_what_it_omits() {
        let mut long = record();
        long.manifest = Manifest::from_serializable(&json!({"spec": "x".repeat(100_000)}));
        long.violations = vec![Finding { message: "y".repeat(200), ..Finding::default() }; 1000];
        long.user.groups = vec!["admins".to_owned()];

        let kept = line_to_keep(&long, &Format::Json.line(&long).unwrap());
        assert!(kept.text.len() <= LINE_BYTES);
        let kept: Value = serde_json::from_slice(&kept.text).unwrap();
        let violations = kept["violations"].as_array().unwrap().len();
        assert_eq!(kept["violationsLeftOut"], 1000 - violations);
        assert_eq!((&kept["manifest"], &kept["manifestBytes"]), (&Value::Null, &json!(100_011)));
        assert_eq!(kept["user"], json!({"name": "alice", "groups": ["admins"]}));
    }

    #[test]
    fn shortened_record_names_every_rule() {
        let mut long = record();
        long.violations = vec![Finding { message: "y".repeat(200), ..Finding::default() }; 500];
        long.violations.push(Finding { rule: "ports", ..Finding::default() });

        let kept: Value = serde_json::from_slice(&shorten(long)).unwrap();
        let violations = kept["violations"].as_array().unwrap();
        assert_eq!(violations.last().unwrap()["rule"], "ports");
        assert_eq!(kept["violationsLeftOut"], 501 - violations.len());
    }
}

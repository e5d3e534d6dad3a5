//! Completes the reports of 0.7.0 and earlier, which have two facts only as a sentence. An older
//! controller reads the same sentences after a rollback, so their words never change.

use std::fmt;

use crate::base::member::succession::LastEntry;

/// How the `fault` of a backup report begins if the backup goes on despite the error.
const OVERSHADOWS: &str = "this cluster began empty, and the store has the backups of cluster ";

/// The words before the index in the result of the task `inspect`.
const BEFORE_INDEX: &str = "its log ends with entry ";
/// The words between the index and the term.
const BEFORE_TERM: &str = " of term ";

pub(super) fn is_backup_notice(error: &str) -> bool {
    error.starts_with(OVERSHADOWS)
}

impl fmt::Display for LastEntry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{BEFORE_INDEX}{}{BEFORE_TERM}{}", self.index, self.term)
    }
}

impl LastEntry {
    /// Parses the message of a stored result that has no field for the entry.
    pub(crate) fn from_stored_message(message: &str) -> Option<Self> {
        let (index, term) = message.strip_prefix(BEFORE_INDEX)?.split_once(BEFORE_TERM)?;
        Some(Self { term: term.parse().ok()?, index: index.parse().ok()? })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::base::member::{BackupReport, Report};

    fn read_last_entry(result: &Value) -> Option<LastEntry> {
        let mut report = json!(Report::new(String::new(), String::new(), String::new()));
        report["tasks"] = json!([result]);
        Report::read(&report.to_string()).unwrap().tasks[0].last_entry
    }

    #[test]
    fn last_entry_of_an_older_agent_is_read_from_its_message() {
        let message = "its log ends with entry 812 of term 3";
        let mut result = json!({"kind": "inspect", "occasion": "now", "message": message});
        let entry = LastEntry { term: 3, index: 812 };
        assert_eq!(read_last_entry(&result), Some(entry));
        assert_eq!(entry.to_string(), message);

        result["message"] = "its log is empty".into();
        assert_eq!(read_last_entry(&result), None);

        result["lastEntry"] = json!({"term": 3, "index": 812});
        assert_eq!(read_last_entry(&result), Some(entry));
    }

    #[test]
    fn notice_of_an_older_backup_is_read_from_its_error() {
        let notice = "this cluster began empty, and the store has the backups of cluster 9, until";
        for (stored, is_notice) in [
            (json!({"fault": notice}), true),
            (json!({"fault": "in other words", "faultIsNotice": true}), true),
            (json!({"fault": "the store doesn't answer"}), false),
        ] {
            let report = BackupReport::read(&stored.to_string()).unwrap();
            assert_eq!(report.notice().is_some(), is_notice, "{stored}");
            assert_eq!(report.failure().is_none(), is_notice, "{stored}");
        }
    }
}

//! Defines what the backup of a member reports, in an annotation on the member's pod.

use serde::{Deserialize, Serialize};

use crate::base::member::format::{decode, known};
use crate::base::member::stored_sentences;
use crate::base::member::{StoreListing, TaskResult};

/// How far the backup of a cluster is, according to one member's backup process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupReport {
    /// Since when every second can be recovered, in UTC (RFC 3339). `None` before the first full
    /// snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Until when every second can be recovered. The process reports this time every few minutes,
    /// so the backup may be newer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// When the backup was last verified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verified: Option<String>,
    /// What is wrong with the backup. It stops the backup, unless `error_is_notice` is set.
    #[serde(rename = "fault", default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Whether the backup goes on despite the error.
    #[serde(rename = "faultIsNotice", default, skip_serializing_if = "std::ops::Not::not")]
    pub error_is_notice: bool,
    /// Why the present keys don't decrypt all backups of the cluster. The backup goes on.
    #[serde(rename = "keyFault", default, skip_serializing_if = "Option::is_none")]
    pub key_error: Option<String>,
    /// Why expired backups stay in the store. The backup goes on.
    #[serde(rename = "expiryFault", default, skip_serializing_if = "Option::is_none")]
    pub expiry_error: Option<String>,
    /// The result of the last snapshot that was requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requested: Option<TaskResult>,
    /// The backups in the store, listed only while the member has no data, so that no cluster
    /// starts empty next to its backup. Releases up to 0.7.0 don't list them.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "known")]
    pub listing: Option<StoreListing>,
}

impl BackupReport {
    /// Reads an annotation. The error explains what is wrong with the text.
    pub fn read(annotation: &str) -> Result<Self, String> {
        let mut report: Self = decode(annotation)?;
        // Releases up to 0.7.0 don't write the flag, so their notice is recognised by its text.
        report.error_is_notice |=
            report.error.as_deref().is_some_and(stored_sentences::is_backup_notice);
        Ok(report)
    }

    /// Returns the error, if the backup goes on despite the error.
    pub(crate) fn notice(&self) -> Option<&str> {
        if self.error_is_notice { self.error.as_deref() } else { None }
    }

    /// Returns the error, if the error stops the backup.
    pub(crate) fn failure(&self) -> Option<&str> {
        if self.error_is_notice { None } else { self.error.as_deref() }
    }
}

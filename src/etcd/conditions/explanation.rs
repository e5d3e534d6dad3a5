//! What a reason in a status means, and where the manual has the steps. `explain` prints the
//! explanations, and the manual is generated from them.

use serde::Serialize;

use super::kind::{ConditionStatus, ConditionType};

pub(crate) const DOWN_PAGE: &str = "troubleshooting.md#etcd-is-down";
pub(crate) const MEMBER_PAGE: &str = "member-down.md";
pub(crate) const CHANGE_PAGE: &str = "troubleshooting.md#a-change-makes-no-progress";
pub(crate) const BACKUP_PAGE: &str = "verify-backups.md#backups-fail";
pub(crate) const DISK_PAGE: &str = "member-down.md#a-disk-is-lost";
pub(crate) const FOREIGN_PAGE: &str = "member-down.md#a-volume-has-other-data";
pub(crate) const FULL_PAGE: &str = "database-full.md";
pub(crate) const CERTIFICATE_PAGE: &str = "expired-certificate.md";

/// The field names are the format of `explain --output json`.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Explanation {
    pub(crate) id: String,
    /// The conditions that can have this reason. Empty for the reason why a member waits.
    pub(crate) conditions: Vec<&'static str>,
    /// The status that the conditions have with this reason.
    pub(crate) status: Option<&'static str>,
    pub(crate) summary: &'static str,
    /// The section of the manual.
    pub(crate) steps: Option<String>,
    /// The alarm of etcd that causes the reason.
    #[serde(skip)]
    pub(crate) alarm: Option<&'static str>,
}

impl Explanation {
    pub(crate) fn new(reason: impl std::fmt::Display, summary: &'static str, page: &str) -> Self {
        let steps = (!page.is_empty()).then(|| format!("docs/{page}"));
        Self {
            id: reason.to_string(),
            conditions: Vec::new(),
            status: None,
            summary,
            steps,
            alarm: None,
        }
    }

    pub(crate) fn for_conditions(self, kinds: &[ConditionType], status: ConditionStatus) -> Self {
        let conditions = kinds.iter().map(ConditionType::into_str).collect();
        Self { conditions, status: Some(status.into_str()), ..self }
    }
}

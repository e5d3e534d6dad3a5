//! What a reason in a status means, and where the manual has the steps. `explain` prints the
//! explanations, and the manual is generated from them.

use serde::Serialize;

pub(super) const DOWN_PAGE: &str = "troubleshooting.md#etcd-is-down";
pub(super) const MEMBER_PAGE: &str = "member-down.md";
pub(super) const CHANGE_PAGE: &str = "no-progress.md";
pub(super) const BACKUP_PAGE: &str = "verify-backups.md#backups-fail";
pub(super) const DISK_PAGE: &str = "member-down.md#a-disk-is-lost";
pub(super) const FULL_PAGE: &str = "database-full.md";
pub(super) const CERTIFICATE_PAGE: &str = "expired-certificate.md";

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
    pub(super) fn new(reason: impl std::fmt::Debug, summary: &'static str, page: &str) -> Self {
        let steps = (!page.is_empty()).then(|| format!("docs/{page}"));
        Self {
            id: format!("{reason:?}"),
            conditions: Vec::new(),
            status: None,
            summary,
            steps,
            alarm: None,
        }
    }

    pub(super) fn for_conditions(self, conditions: &'static str, status: &'static str) -> Self {
        Self { conditions: conditions.split(' ').collect(), status: Some(status), ..self }
    }
}

//! The columns that several tables of records have.

use crate::admin::audit::query::Entry;

use super::table::Column;

/// Number of characters of a UID in a table, also in a pipe. This is enough for `audit show` to
/// find the record.
const SHORT_UID: usize = 8;

pub(super) const TIME: Column = Column::new("TIME");
pub(super) const REVIEW: Column = Column::new("REVIEW");
pub(super) const OPERATION: Column = Column::new("OPERATION");
pub(super) const OBJECT: Column = Column::new("NAMESPACE/NAME");
pub(super) const USER: Column = Column::new("USER").in_short(account);
pub(super) const RULES: Column = Column::new("RULES");

/// Returns the cell of a record in the column [`REVIEW`].
pub(super) fn short_uid(entry: &Entry) -> String {
    entry.uid.chars().take(SHORT_UID).collect()
}

/// Shortens a user's name for a terminal. Namespace and name identify a service account.
fn account(name: &str) -> String {
    match name.strip_prefix("system:serviceaccount:") {
        Some(account) => format!("…:{account}"),
        None => name.to_owned(),
    }
}

//! Reads audit logs. [`query`] turns the lines of any release into records, and selects and counts
//! them. [`report`] renders them as an HTML page. [`replay`] decides their requests again, and
//! [`replay_diff`] says what has changed.

pub(crate) mod query;
pub(crate) mod replay;
pub(crate) mod replay_diff;
pub(crate) mod report;

//! Reads audit logs. [`query`] turns the lines of any release into records, and selects and counts
//! them. [`report`] renders them as an HTML page. [`replay`] decides their requests again, and
//! [`replay_diff`] says what has changed. [`cluster`] fetches the lines that the servers keep
//! there. [`parallel`] spreads the work on records over the cores.

pub(crate) mod cluster;
pub(crate) mod parallel;
pub(crate) mod query;
pub(crate) mod replay;
pub(crate) mod replay_diff;
pub(crate) mod report;

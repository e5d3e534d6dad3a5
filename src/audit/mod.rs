//! The audit log of admission reviews: their records, and the log file.
//!
//! [`query`] reads a log, and [`report`] renders a log as an HTML page.

mod before;
mod counters;
mod file;
mod format;
mod lines;
mod lock;
pub mod query;
mod queue;
mod record;
mod redaction;
pub mod report;
mod seen;
mod sink;
mod writer;

pub use before::{Before, restored};
pub use counters::{Counters, Failure};
pub use file::{OpenError, Rotation, Target};
pub use format::Format;
pub use lines::Medium;
pub(crate) use record::RecordedLevels;
pub use record::{Decision, Finding, Manifest, Object, Record, Stage, User, WarningDetails};
pub(crate) use redaction::{Redacted, is_removed_within};
pub use seen::{Key, Seen};
pub use sink::{Bounds, Sink};

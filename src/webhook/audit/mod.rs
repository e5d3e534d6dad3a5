//! Writes the audit log: a decision → a [`Record`] without credentials → a line in a queue → a file
//! or standard output. [`admin::audit`](crate::admin::audit) reads it.

mod before;
mod counters;
pub(crate) mod file;
mod format;
mod lines;
mod lock;
mod queue;
mod recipient;
pub(crate) mod record;
mod redaction;
mod sink;
mod writer;

pub use before::Before;
pub(crate) use before::restored;
pub(crate) use counters::{Counters, SinkError};
pub(crate) use file::OpenError;
pub use file::{Rotation, Target};
pub use format::Format;
pub(crate) use format::UNKNOWN_USER;
pub(crate) use lines::Medium;
pub(crate) use lock::lock_path;
pub use recipient::Recipient;
pub(crate) use recipient::{Delivery, FairQueue};
pub(crate) use record::RecordedLevels;
pub use record::{
    Decision, Finding, Manifest, Object, Override, Pod, Record, Stage, User, WarningDetails,
};
pub(crate) use redaction::{Redacted, earlier, evident, is_removed_within};
pub(crate) use sink::{Bounds, RECORD_BYTES, Sink};

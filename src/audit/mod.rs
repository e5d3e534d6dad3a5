//! The audit log of admission reviews: their records, and the file that stores them.
//!
//! | file | what is in it |
//! |---|---|
//! | `record` | one review as a JSON line |
//! | `released` | the same for users of the library |
//! | `before` | what an update replaced |
//! | `seen` | which objects `/mutate` has already logged |
//! | `queue` | lines that wait for the writer; bounded in bytes |
//! | `sink` | the server's handle: queues lines, and waits until they are written |
//! | `writer` | the thread that writes batches, and retries what it could not write |
//! | `lines` | appends whole lines to a medium, and repairs what a failed write left behind |
//! | `counters` | counts written and failed records, for metrics and readiness |
//! | `format` | how a record is written: JSON or text |
//! | `file` | the medium: standard output, or a file with rotation, a lock and re-opening |
//! | [`query`] | reads the log |
//! | [`report`] | renders a log as an HTML page |

mod before;
mod counters;
mod file;
mod format;
mod lines;
mod lock;
pub mod query;
mod queue;
mod record;
mod released;
pub mod report;
mod seen;
mod sink;
mod writer;

pub(crate) use before::differences;
pub use before::{Before, before, restored};
pub use counters::{Counters, Failure};
pub use file::{OpenError, Rotation, Target};
pub use format::Format;
pub use lines::Medium;
pub use record::{Decision, Manifest, Object, Stage, User};
pub(crate) use record::{FullFinding, FullRecord, RecordedLevels};
pub use released::{Finding, Record};
pub use seen::{Key, Seen};
pub use sink::{Bounds, Sink};

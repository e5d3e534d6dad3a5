//! Reads the audit log, and evaluates the records.
//!
//! Only `series` and `log` touch files.

mod collected;
mod embedded;
mod entry;
mod explained;
mod filter;
pub(super) mod item;
mod lines;
mod log;
mod merged;
mod moment;
mod newest;
mod pairs;
mod parts;
mod reflow;
mod selector;
mod series;
mod stored_messages;
mod summary;
mod tally;
mod timeline;
mod window;
mod wrapping;

pub use entry::{Entry, Evidence, Found, Time};
pub(crate) use explained::ExplainedViolation;
pub use filter::{Filter, Pattern};
pub use item::{Recorded, Skipped, Why};
pub use lines::{LINE_MAX, Line, Lines};
pub use log::{Item, Log, LogError};
pub use merged::Merged;
pub use moment::moment;
pub use newest::Newest;
pub(crate) use pairs::Pairs;
pub(crate) use selector::Selector;
pub use summary::{Summary, SummaryJson};
pub use tally::{Row, Tally};
pub(crate) use timeline::span_name;
pub use timeline::{Span, Timeline, UNITS};
pub use window::Window;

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

pub(crate) use entry::{Entry, Evidence, Found, Time};
pub(crate) use explained::ExplainedViolation;
pub(crate) use filter::{Filter, Pattern};
pub(crate) use item::{Recorded, Skipped};
pub(crate) use log::{Item, Log, LogError};
pub(crate) use merged::Merged;
pub(crate) use newest::Newest;
pub(crate) use pairs::Pairs;
pub(crate) use selector::Selector;
pub(crate) use summary::Summary;
pub(crate) use tally::{Row, Tally};
pub(crate) use timeline::{Span, Timeline, span_name};
pub(crate) use window::Window;

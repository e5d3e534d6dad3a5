//! Reads the audit log, and evaluates the records.
//!
//! A [`Reader`] is the way from files, folders and streams to records, for `audit` and for `ui`.
//! Only `folder`, `series` and `log` touch files.

mod batches;
mod collected;
mod embedded;
mod entry;
mod explained;
mod filter;
mod folder;
pub(super) mod item;
mod lines;
mod log;
mod merged;
mod newest;
mod pairs;
mod parts;
mod reader;
mod reflow;
mod seen;
mod selector;
mod series;
mod stored_messages;
mod summary;
mod tally;
mod timeline;
mod window;
mod wrapping;

pub(crate) use batches::Follow;
pub(crate) use entry::{Entry, Evidence, RecordedViolation, Time};
pub(crate) use explained::ExplainedViolation;
pub(crate) use filter::{Filter, Pattern};
pub(crate) use item::Recorded;
pub(crate) use log::LogError;
pub(crate) use newest::Newest;
pub(crate) use reader::Reader;
pub(crate) use selector::Selector;
pub(crate) use summary::Summary;
pub(crate) use tally::{Row, Tally};
pub(crate) use timeline::{Span, Timeline, span_name};

//! Reads the audit log, and evaluates its records.
//!
//! | file | what is in it |
//! |---|---|
//! | `entry` | a record as it is read, of this release or another |
//! | `lines` | reads lines from a stream, in bounded memory |
//! | `item` | a line: a record, or something else that is skipped and reported |
//! | `collected`, `wrapping`, `embedded`, `parts`, `reflow` | find records in what log collectors return |
//! | `credentials` | removes the credentials from a record of an earlier release |
//! | `series` | the files of one log, oldest first |
//! | `log` | reads one log from its oldest record on, and can follow it |
//! | `merged` | merges several logs by time |
//! | `selector`, `filter` | selects records |
//! | `moment` | parses times as people write them |
//! | `explained` | the problem and the fix of each violation |
//! | `newest` | keeps the newest records |
//! | `pairs` | finds the requests that only `/mutate` has seen |
//! | `window` | sorts records by time, as far as bounded memory allows |
//! | `tally`, `timeline` | count by name and over time, in bounded memory |
//! | `summary` | statistics about many records |
//!
//! Only `series` and `log` touch files.

mod collected;
mod credentials;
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
mod summary;
mod tally;
mod timeline;
mod window;
mod wrapping;

pub use entry::{Entry, Evidence, Found, Time};
pub(crate) use explained::Explained;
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

//! Renders a log as one HTML page that needs nothing else: no server, and no script or font from elsewhere.
//!
//! | file | what is in it |
//! |---|---|
//! | `html` | writes HTML, and escapes everything from a log in one place |
//! | `page` | the page |
//! | `chart` | records over time |
//! | `tables` | records by rule, namespace, user and object |
//! | `records` | each record, which the reader can expand |
//!
//! The page's own style and script are `page.css` and `page.js`. Its content security policy allows
//! only these two, by their digests.

mod chart;
mod html;
mod page;
mod records;
mod tables;

pub(crate) use page::STYLE;
pub use page::{Report, page};

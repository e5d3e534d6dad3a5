//! Renders a log as one HTML page that needs nothing else: no server, and no script or font from elsewhere.
//!
//! | file | what is in it |
//! |---|---|
//! | `html` | writes HTML, and escapes everything from a log in one place |
//! | `page` | the page |
//! | `chart` | records over time |
//! | `tables` | records by rule, namespace, user and object |
//! | `repeats` | groups the records of a repeated request |
//! | `records` | the entry of each group, which the reader can expand |
//! | `violations`, `evidence` | the parts of an entry: what is wrong, and the manifest |
//!
//! The page's style is `page.css`, and its script is `list.js` followed by `page.js`. Its content security policy
//! allows only these two, by their digests.
//!
//! The live page of `ui` makes its list with `repeats`, `records`, `page.css` and `list.js`, too.

mod chart;
mod evidence;
mod html;
mod page;
mod records;
mod repeats;
mod tables;
mod violations;

pub(crate) use page::{LIST_SCRIPT, STYLE};
pub use page::{Report, page};
pub(crate) use records::{Options, Rendered};
pub(crate) use repeats::Groups;

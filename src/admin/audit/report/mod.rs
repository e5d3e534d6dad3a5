//! Renders a log as one HTML page that needs nothing else: no server, and no script or font from
//! elsewhere.
//!
//! The page's style is `page.css`, and the script is `list.js` followed by `page.js`. The content
//! security policy allows only these two, by their digests.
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

pub(crate) use page::{LIST_SCRIPT, Report, STYLE, page};
pub(crate) use records::{PageOptions, RecordHtml};
pub(crate) use repeats::Groups;

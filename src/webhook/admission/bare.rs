//! Finds the keys without a value in a review. Few reviews have such a key, so a text search
//! decides whether to parse the body again.

use memchr::memmem::find_iter;

use crate::base::util::tree::parse_value;
use crate::etcd::raw::at;
use crate::etcd::switches;
use crate::rules::{self, Finding};

pub(super) fn bare_keys(body: &str) -> Vec<Finding> {
    let before = |null| body.as_bytes().get(..null).unwrap_or_default();
    if !find_iter(body.as_bytes(), "null").map(before).any(ends_with_switch) {
        return Vec::new();
    }

    let review = parse_value(body);
    rules::bare_keys(at(&review, "request.object"), Some(at(&review, "request.oldObject")))
}

/// Whether JSON ends with the key of a block that switches a feature on, also within a string.
fn ends_with_switch(json: &[u8]) -> bool {
    let Some(before_colon) = json.trim_ascii_end().strip_suffix(b":") else { return false };
    let Some(key) = before_colon.trim_ascii_end().strip_suffix(b"\"") else { return false };
    let key = key.strip_suffix(b"\\").unwrap_or(key);
    let name = key.rsplit(|byte| *byte == b'"').next().unwrap_or_default();
    switches().iter().any(|field| field.as_bytes().ends_with(name))
}

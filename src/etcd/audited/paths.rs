//! Looks up a field path, such as `spec.etcd.env[0].name` or `spec.labels[app]`, in the *layout* of
//! an Etcd: the tree of its declared fields, which says what the audit log may record of each.

use super::{annotation_content, etcd_layout, filter_key};
use crate::etcd::json::audit::{Content, Layout};
use crate::etcd::settings;

/// Returns what the field with this path holds. Returns `None` for an object.
pub(crate) fn content_at(field: &str) -> Option<Content> {
    let (layout, rest) = follow_path(field);
    let key = rest.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    Some(match (layout, key) {
        (Layout::Object(_), _) if rest.is_empty() => return None,
        (Layout::Scalar(content), _) if rest.is_empty() => *content,
        // The user may have written a single URL where a list of URLs belongs.
        (Layout::List(item), _) if matches!(**item, Layout::Scalar(Content::Url)) => Content::Url,
        (Layout::Map(content), Some(key)) => content.of_entry(key),
        (Layout::Map(content), None) if let Some(key) = rest.strip_prefix('.') => {
            content.of_entry(key)
        }
        (Layout::Annotations, Some(key)) => annotation_content(key),
        (Layout::Settings, Some(name)) => settings::content(name),
        _ => Content::Unknown,
    })
}

/// Filters the key or the unknown name that a field path ends with. Returns `None` if the path can
/// stay.
pub(crate) fn filter_path(field: &str) -> Option<String> {
    let (_, rest) = follow_path(field);
    let known = field.strip_suffix(rest)?;
    if let Some(key) = rest.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        return Some(format!("{known}[{}]", filter_key(key)?));
    }
    match rest.strip_prefix('.') {
        Some(name) => Some(format!("{known}.{}", filter_key(name)?)),
        None => Some(format!("{known}{}", filter_key(rest)?)),
    }
}

/// Returns the layout at the last declared field of a path, and the rest of the path.
fn follow_path(field: &str) -> (&'static Layout, &str) {
    let mut layout = etcd_layout();
    let mut rest = field;
    while let Some(next) = take_step(layout, rest) {
        (layout, rest) = next;
    }
    (layout, rest)
}

/// Follows the first field name or list index of a path. Returns the layout there, and the rest.
fn take_step<'p>(layout: &'static Layout, path: &'p str) -> Option<(&'static Layout, &'p str)> {
    match layout {
        // This only unwraps a lazily parsed layout, and consumes nothing of the path.
        Layout::Kubernetes(layout) => Some((&***layout, path)),
        Layout::List(item) => {
            let (index, rest) = path.strip_prefix('[')?.split_once(']')?;
            index.parse::<usize>().is_ok().then_some((&**item, rest))
        }
        Layout::Object(fields) => {
            let path = path.strip_prefix('.').unwrap_or(path);
            let length = path.bytes().position(|byte| matches!(byte, b'.' | b'['));
            let (name, rest) = path.split_at(length.unwrap_or(path.len()));
            let (_, field) = fields.iter().find(|(known, _)| *known == name)?;
            Some((field, rest))
        }
        Layout::Scalar(_) | Layout::Map(_) | Layout::Annotations | Layout::Settings => None,
    }
}

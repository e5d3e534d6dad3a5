//! Replaces each value of an object by a marker such as `(removed)`, unless its field declares the
//! value harmless.
//!
//! The filter walks the object together with its [`Layout`], which is the Etcd's schema. Each
//! scalar field has a [`Content`] there, which says what may be recorded of it.
//!
//! An object may come from an audit record, and so already have markers. [`is_removal_marker`]
//! finds those.

use std::borrow::Cow;
use std::mem;

use serde_json::Value;

use crate::base::util::credentials::{REMOVED, is_removal_marker};
use crate::base::util::tree::Tree;
use crate::etcd::audited::{annotation_content, filter_key, is_plain_path};
use crate::etcd::json::audit::{Content, Layout};
use crate::etcd::settings;

/// A value that the record doesn't have as it was.
#[derive(Debug)]
pub(super) struct Removal<'a> {
    pub(super) original: Cow<'a, str>,
    /// A marker, or the value without its credentials.
    pub(super) recorded: Cow<'static, str>,
}

/// What the objects of one review have lost.
#[derive(Debug, Default)]
pub(super) struct RemovedValues<'a> {
    pub(super) all: Vec<Removal<'a>>,
    /// The keys and strings that have failed the check of their field. Unlike unknown fields, these
    /// are values that rules read.
    pub(super) invalid: Vec<Cow<'a, str>>,
}

/// Filters objects in place. Lists and objects stay, and so do the values that can't hold a
/// credential: `null`, booleans and the empty string.
pub(super) struct ValueFilter<'f, 'a> {
    pub(super) marker: &'static str,
    pub(super) removed: &'f mut RemovedValues<'a>,
}

impl<'a> ValueFilter<'_, 'a> {
    pub(super) fn filter(&mut self, layout: &Layout, value: &mut Tree<'a>) {
        self.filter_within(layout, value, Content::Unknown);
    }

    /// Filters a value by its layout. What may be recorded of a label's value depends on the
    /// label's key, so `label_content` brings that decision from the enclosing object.
    fn filter_within(&mut self, layout: &Layout, value: &mut Tree<'a>, label_content: Content) {
        match (layout, &mut *value) {
            (Layout::Kubernetes(layout), _) => self.filter(layout, value),
            (Layout::Scalar(Content::Label), _) => self.filter_scalar(label_content, value),
            (Layout::Scalar(content), _) => self.filter_scalar(*content, value),
            (Layout::List(layout), Tree::List(items)) => {
                for item in items {
                    self.filter_within(layout, item, label_content);
                }
            }
            // One URL in the place of a list of URLs.
            (Layout::List(item), _) if matches!(**item, Layout::Scalar(Content::Url)) => {
                self.filter(item, value);
            }
            (Layout::Object(known), Tree::Object(fields)) => {
                // A selector's expression and a toleration name a label in their field `key`.
                // Fields are sorted by name, so that one comes before `value` and `values`.
                let mut content_by_key = Content::Unknown;
                let mut has_unknown_field = false;
                for (name, field) in fields.iter_mut() {
                    if let ("key", Tree::Text(key)) = (&**name, &*field) {
                        content_by_key = Content::Label.of_entry(key);
                    }

                    if let Some((_, layout)) = known.iter().find(|(known, _)| known == name) {
                        self.filter_within(layout, field, content_by_key);
                    } else {
                        self.remove(field);
                        has_unknown_field = true;
                    }
                }
                // The name of an unknown field is the user's text too.
                if has_unknown_field {
                    self.filter_keys(fields);
                }
            }
            (Layout::Map(content), Tree::Object(entries)) => {
                for (key, entry) in entries.iter_mut() {
                    self.filter_scalar(content.of_entry(key), entry);
                }
                self.filter_keys(entries);
            }
            (Layout::Annotations, Tree::Object(entries)) => {
                for (key, entry) in entries.iter_mut() {
                    self.filter_scalar(annotation_content(key), entry);
                }
                self.filter_keys(entries);
            }
            (Layout::Settings, Tree::Object(entries)) => {
                for (name, setting) in entries.iter_mut() {
                    if !settings::is_recorded(name, &setting.to_value()) {
                        self.filter_scalar(settings::content(name), setting);
                    }
                }
                self.filter_keys(entries);
            }
            // The value has another type than its field.
            _ => self.remove(value),
        }
    }

    /// Filters the keys of an object. A key always gets `(removed)`, never `(removed-old)`, so that
    /// the paths in the new and the stored object still match.
    fn filter_keys(&mut self, fields: &mut Vec<(Cow<'a, str>, Tree<'a>)>) {
        let mut is_changed = false;
        for (key, _) in fields.iter_mut().filter(|(key, _)| !is_plain_path(key)) {
            if let Some(clean) = filter_key(key) {
                self.removed.invalid.push(key.clone());
                self.replace(key, clean);
                is_changed = true;
            } else if key.contains(REMOVED) {
                // The key comes from a record, whose writer has already filtered it.
                self.removed.invalid.push(REMOVED.into());
            }
        }

        // A `Tree` needs sorted and unique keys, and two filtered keys may now be equal.
        if is_changed {
            fields.sort_by(|(one, _), (other, _)| one.cmp(other));
            fields.dedup_by(|(one, _), (other, _)| one == other);
        }
    }

    fn filter_scalar(&mut self, content: Content, value: &mut Tree<'a>) {
        let has_check = matches!(content, Content::IfValid(_) | Content::OnlyIfValid(_));
        match &mut *value {
            Tree::Scalar(Value::Number(number)) if content.keeps_number(&*number) => {}
            Tree::Text(text) => {
                let clean = content.filter(text, self.marker);
                let is_removed_now_or_earlier = clean.is_some() || is_removal_marker(text);
                if has_check && is_removed_now_or_earlier {
                    self.removed.invalid.push(text.clone());
                }
                if let Some(clean) = clean {
                    self.replace(text, clean);
                }
            }
            _ => self.remove(value),
        }
    }

    fn replace(&mut self, text: &mut Cow<'a, str>, clean: String) {
        let original = mem::replace(text, clean.clone().into());
        self.removed.all.push(Removal { original, recorded: clean.into() });
    }

    /// Removes each string and number within a value, and filters the keys.
    fn remove(&mut self, value: &mut Tree<'a>) {
        let original = match value {
            Tree::List(items) => return items.iter_mut().for_each(|item| self.remove(item)),
            Tree::Object(fields) => {
                for (_, field) in fields.iter_mut() {
                    self.remove(field);
                }
                return self.filter_keys(fields);
            }
            Tree::Text(text) if !text.is_empty() && !is_removal_marker(text) => mem::take(text),
            Tree::Scalar(Value::Number(number)) => number.to_string().into(),
            Tree::Text(_) | Tree::Scalar(_) => return,
        };

        *value = Tree::Text(self.marker.into());
        self.removed.all.push(Removal { original, recorded: self.marker.into() });
    }
}

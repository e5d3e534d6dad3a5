//! Replaces each value of an object by a mark, unless its field's layout allows the value.
//!
//! A key names a credential if it contains `pass`, `pwd`, `token`, `secret`, `credential`,
//! `api-key`, `access-key`, `private-key`, `encryption-key` or `signing-key`, in any spelling. Such
//! a key also loses what follows a `=` in it.
//!
//! A URL keeps its path. A malformed URL loses everything from the first part that may be a
//! credential, such as a port that is no number, or words after the URL.

use std::borrow::Cow;
use std::mem;

use serde_json::Value;

use crate::base::text::key_names::names_credential;
use crate::base::util::credentials::{is_mark, without_url_credentials};
use crate::base::util::tree::Tree;
use crate::etcd::audited::annotation_content;
use crate::etcd::image::{after_login, is_image};
use crate::etcd::json::audit::{Content, Layout};
use crate::etcd::settings;

/// A value that the record doesn't have as it was.
#[derive(Debug)]
pub(super) struct Removal<'a> {
    pub(super) original: Cow<'a, str>,
    /// A mark, or a URL without its credentials.
    pub(super) recorded: Cow<'static, str>,
}

/// What the objects of one review have lost.
#[derive(Debug, Default)]
pub(super) struct RemovedValues<'a> {
    pub(super) all: Vec<Removal<'a>>,
    /// The strings that have failed the check of their field. Unlike unknown fields, these are
    /// values that rules read.
    pub(super) invalid: Vec<Cow<'a, str>>,
    /// The keys that have lost what follows their `=`, up to that sign.
    pub(super) cut_keys: Vec<String>,
}

/// Filters objects in place. Keys, lists and objects stay, and so do the values that can't hold a
/// credential: `null`, booleans and the empty string.
pub(super) struct ValueFilter<'f, 'a> {
    pub(super) mark: &'static str,
    pub(super) removed: &'f mut RemovedValues<'a>,
}

impl<'a> ValueFilter<'_, 'a> {
    pub(super) fn filter(&mut self, layout: &Layout, value: &mut Tree<'a>) {
        match (layout, &mut *value) {
            (Layout::Kubernetes(layout), _) => self.filter(layout, value),
            (Layout::Scalar(content), _) => self.filter_scalar(*content, value),
            (Layout::List(layout), Tree::List(items)) => {
                for item in items {
                    self.filter(layout, item);
                }
            }
            // One URL in the place of a list of URLs.
            (Layout::List(item), _) if matches!(**item, Layout::Scalar(Content::Url)) => {
                self.filter(item, value);
            }
            (Layout::Object(known), Tree::Object(fields)) => {
                // In a selector and in a toleration, the key of a label precedes its values.
                let mut is_credential = false;
                for (name, field) in fields {
                    if let ("key", Tree::Text(key)) = (&**name, &*field) {
                        is_credential = names_credential(key);
                    }

                    match known.iter().find(|(known, _)| known == name) {
                        Some(("value" | "values", _)) if is_credential => self.remove(field),
                        Some((_, layout)) => self.filter(layout, field),
                        None => self.remove(field),
                    }
                }
            }
            (Layout::Map(content), Tree::Object(entries)) => {
                for (key, entry) in entries {
                    let content = if names_credential(key) { Content::Unknown } else { *content };
                    self.filter_scalar(content, entry);
                    self.clean_key(key);
                }
            }
            (Layout::Annotations, Tree::Object(entries)) => {
                for (key, entry) in entries {
                    self.filter_scalar(annotation_content(key), entry);
                    self.clean_key(key);
                }
            }
            (Layout::Settings, Tree::Object(entries)) => {
                for (name, setting) in entries {
                    if !settings::is_recorded(name, &setting.to_value()) {
                        self.remove(setting);
                    }
                }
            }
            _ => self.remove(value),
        }
    }

    /// `NAME=VALUE`, as kubectl's flags take it, is one key in YAML.
    fn clean_key(&mut self, key: &mut Cow<'a, str>) {
        if let Some((name, value)) = key.split_once('=')
            && names_credential(name)
        {
            self.removed.cut_keys.push(format!("{name}="));
            self.removed.invalid.push(value.to_owned().into());
            self.replace(key, format!("{name}={}", self.mark));
        }
    }

    fn filter_scalar(&mut self, content: Content, value: &mut Tree<'a>) {
        match (content, &mut *value) {
            (Content::Any | Content::Url | Content::Image, Tree::Scalar(_)) => {}
            (Content::Image, Tree::Text(text)) if let Some(rest) = after_login(text) => {
                // Without a path, `NAME:TAG` may as well be `USER:PASSWORD`.
                let image = rest.trim_start_matches('@');
                let image = if image.contains('/') && is_image(image) { image } else { self.mark };
                self.replace(text, format!("{}@{image}", self.mark));
            }
            // Any of several words may be a login.
            (Content::Image, Tree::Text(text)) if text.split_whitespace().nth(1).is_some() => {
                self.remove(value);
            }
            (Content::Any | Content::Image, Tree::Text(text)) => self.clean_url(text, false),
            (Content::Url, Tree::Text(text)) => self.clean_url(text, true),
            // YAML makes a key of a URL with a space after a colon.
            (Content::Url, Tree::Object(fields)) => {
                for (key, field) in fields {
                    self.clean_url(key, true);
                    self.remove(field);
                }
            }
            (Content::IfValid(is_valid), Tree::Text(text)) => {
                if !text.is_empty() && !is_valid(text) {
                    self.removed.invalid.push(text.clone());
                    self.remove(value);
                }
            }
            _ => self.remove(value),
        }
    }

    fn clean_url(&mut self, text: &mut Cow<'a, str>, is_url_field: bool) {
        if let Some(clean) = without_url_credentials(text, is_url_field, self.mark) {
            self.replace(text, clean);
        }
    }

    fn replace(&mut self, text: &mut Cow<'a, str>, clean: String) {
        if *text != clean {
            let original = mem::replace(text, clean.clone().into());
            self.removed.all.push(Removal { original, recorded: clean.into() });
        }
    }

    /// Removes each string and number within a value.
    fn remove(&mut self, value: &mut Tree<'a>) {
        let original = match value {
            Tree::List(items) => return items.iter_mut().for_each(|item| self.remove(item)),
            Tree::Object(fields) => {
                return fields.iter_mut().for_each(|(_, field)| self.remove(field));
            }
            Tree::Text(text) if !text.is_empty() && !is_mark(text) => mem::take(text),
            Tree::Scalar(Value::Number(number)) => number.to_string().into(),
            Tree::Text(_) | Tree::Scalar(_) => return,
        };

        *value = Tree::Text(self.mark.into());
        self.removed.all.push(Removal { original, recorded: self.mark.into() });
    }
}

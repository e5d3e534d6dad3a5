//! A value, with the position of each nested value.

use serde_json::Value;
use std::rc::Rc;

/// A part of a text, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Span {
    /// The first byte.
    pub start: usize,
    /// The byte after the last one.
    pub end: usize,
}

impl Span {
    /// Creates a span from `start` up to `end`.
    pub(crate) const fn new(start: usize, end: usize) -> Self {
        Self { start, end }
    }

    /// Whether the span is empty.
    pub(crate) const fn is_empty(self) -> bool {
        self.start >= self.end
    }

    /// Returns the span's text, or an empty string if `text` is a different text that doesn't have
    /// this span.
    pub fn of(self, text: &str) -> &str {
        text.get(self.start..self.end).unwrap_or_default()
    }

    /// Returns the span up to the end of the first line.
    pub(crate) fn first_line(self, text: &str) -> Self {
        let line = self.of(text).lines().next().unwrap_or_default();
        Self::new(self.start, self.start + line.len())
    }

    /// Returns the span without trailing white space.
    pub(super) fn trim_end(self, text: &str) -> Self {
        Self::new(self.start, self.start + self.of(text).trim_end().len())
    }
}

/// A value with a position. An alias shares the node of the repeated value.
#[derive(Debug)]
pub(super) struct Node {
    /// The value without anchor, tag and block header. A block collection spans from the first to
    /// the last value.
    pub(super) span: Span,
    pub(super) content: Content,
    /// Whether the value is a scalar or a flow collection.
    pub(super) compact: bool,
    /// Levels of nested collections, including the value itself.
    pub(super) depth: usize,
    /// Number of values, including all that aliases repeat.
    pub(super) size: usize,
    /// Length of the keys and strings in bytes, including all that aliases repeat.
    pub(super) bytes: usize,
}

#[derive(Debug)]
pub(super) enum Content {
    Scalar(Value),
    List(Vec<Child>),
    /// Sorted by name. A map would take a kilobyte for the smallest object.
    Object(Vec<(String, Child)>),
}

impl Content {
    /// Lists the values of a collection, each with the key. The key of a list's item is empty.
    fn children(&self) -> impl Iterator<Item = (&str, &Child)> {
        let items = if let Self::List(items) = self { items.as_slice() } else { &[] };
        let fields = if let Self::Object(fields) = self { fields.as_slice() } else { &[] };
        items
            .iter()
            .map(|item| ("", item))
            .chain(fields.iter().map(|(key, field)| (key.as_str(), field)))
    }
}

/// A value in a collection.
#[derive(Clone, Debug)]
pub(super) struct Child {
    /// The key, if the collection is an object.
    pub(super) key: Option<Span>,
    /// The alias that refers to the value, if there is one.
    pub(super) alias: Option<Span>,
    pub(super) node: Rc<Node>,
}

impl Child {
    /// Returns the span of the alias, or of the value if there is no alias.
    pub(super) fn place(&self) -> Span {
        self.alias.unwrap_or(self.node.span)
    }
}

impl Node {
    pub(super) fn new(span: Span, content: Content, compact: bool) -> Self {
        let mut depth = 0;
        let mut size = 1_usize;
        let mut bytes = 0;
        for (key, child) in content.children() {
            depth = depth.max(child.node.depth);
            size = size.saturating_add(child.node.size);
            bytes += key.len() + child.node.bytes;
        }

        match &content {
            Content::Scalar(value) => bytes = value.as_str().map_or(0, str::len),
            Content::List(_) | Content::Object(_) => depth += 1,
        }
        Self { span, content, compact, depth, size, bytes }
    }

    /// Returns the value as JSON.
    pub(super) fn value(&self) -> Value {
        match &self.content {
            Content::Scalar(value) => value.clone(),
            Content::List(items) => items.iter().map(|item| item.node.value()).collect(),
            Content::Object(fields) => {
                fields.iter().map(|(key, field)| (key, field.node.value())).collect()
            }
        }
    }

    pub(super) fn field(&self, name: &str) -> Option<&Child> {
        match &self.content {
            Content::Object(fields) => {
                let at = fields.binary_search_by(|(key, _)| key.as_str().cmp(name)).ok()?;
                fields.get(at).map(|(_, field)| field)
            }
            Content::Scalar(_) | Content::List(_) => None,
        }
    }

    pub(super) fn item(&self, index: usize) -> Option<&Child> {
        match &self.content {
            Content::List(items) => items.get(index),
            Content::Scalar(_) | Content::Object(_) => None,
        }
    }
}

//! Finds the position of a value in the text.

use super::node::{Child, Content, Node, Span};
use crate::base::text::escaped;
use jsonptr::PointerBuf;
use std::borrow::Cow;

/// The position of a value in a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Location {
    /// What to underline: a scalar or a flow collection on one line, otherwise the key. If the
    /// value is missing, the key of the value that should contain the missing one.
    pub span: Span,
    /// The alias that refers to the value, if the value itself is elsewhere.
    pub alias: Option<Span>,
    /// The key of the value, if the value is a field.
    pub key: Option<Span>,
    /// Whether the requested value is missing.
    pub missing: bool,
}

impl Location {
    /// Returns the position of the key, if the value has one.
    pub(crate) fn at_key(self) -> Self {
        Self { span: self.key.unwrap_or(self.span), ..self }
    }
}

/// A value in a document: the whole document, or a nested value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Part<'d> {
    pub(super) child: &'d Child,
    pub(super) text: &'d str,
}

impl<'d> Part<'d> {
    /// Returns the value as JSON.
    pub(crate) fn value(&self) -> serde_json::Value {
        self.child.node.value()
    }

    /// Returns the number of nested values, including all that aliases repeat.
    pub(crate) fn size(&self) -> usize {
        self.child.node.size
    }

    /// Returns the span of the whole value.
    pub(crate) fn span(&self) -> Span {
        self.child.node.span
    }

    /// Returns the text at a span of the same file.
    pub(crate) fn written(&self, span: Span) -> &'d str {
        span.of(self.text)
    }

    /// Returns the value's own text in the file.
    pub(crate) fn source(&self) -> &'d str {
        self.span().of(self.text)
    }

    /// Whether the value is `null` or empty.
    pub(crate) fn is_null(&self) -> bool {
        self.scalar().is_some_and(serde_json::Value::is_null)
    }

    /// Whether the value is a list.
    pub(crate) fn is_list(&self) -> bool {
        matches!(self.child.node.content, Content::List(_))
    }

    /// Returns the value, or `None` for a list or an object.
    pub(crate) fn scalar(&self) -> Option<&'d serde_json::Value> {
        match &self.child.node.content {
            Content::Scalar(value) => Some(value),
            Content::List(_) | Content::Object(_) => None,
        }
    }

    /// Returns a field of the value.
    pub(crate) fn field(&self, name: &str) -> Option<Self> {
        self.child.node.field(name).map(|child| self.with_child(child))
    }

    /// Returns the value's fields, each with the name.
    pub(crate) fn fields(&self) -> impl Iterator<Item = (&'d str, Self)> + use<'d> {
        let part = *self;
        let fields = match &self.child.node.content {
            Content::Object(fields) => Some(fields),
            Content::Scalar(_) | Content::List(_) => None,
        };
        fields
            .into_iter()
            .flatten()
            .map(move |(name, child)| (name.as_str(), part.with_child(child)))
    }

    /// Returns the items of a list. Any other value has none.
    pub(crate) fn items(&self) -> impl Iterator<Item = Self> + use<'d> {
        let part = *self;
        let items = match &self.child.node.content {
            Content::List(items) => Some(items),
            Content::Scalar(_) | Content::Object(_) => None,
        };
        items.into_iter().flatten().map(move |child| part.with_child(child))
    }

    /// Returns the text of a string, or `None` for any other value.
    pub(crate) fn text(&self) -> Option<&'d str> {
        self.scalar().and_then(serde_json::Value::as_str)
    }

    /// Returns the text of a field whose value is a string.
    pub(crate) fn text_of(&self, name: &str) -> Option<&'d str> {
        self.field(name)?.text()
    }

    /// Returns the position of the value.
    pub(crate) fn location(&self) -> Location {
        locate(self.text, self.child, self.child.alias, self.child.key)
    }

    /// Returns the position of the value at a Kubernetes field path, such as
    /// `spec.etcd.peerUrls[0]` or `spec.labels[a.b/c]`.
    pub(crate) fn at_field(&self, path: &str) -> Location {
        self.locate_steps(self.split_path(path))
    }

    /// Converts a Kubernetes field path to a JSON pointer.
    pub(crate) fn pointer(&self, path: &str) -> PointerBuf {
        PointerBuf::from_tokens(self.split_path(path).iter().map(AsRef::<str>::as_ref))
    }

    fn with_child(self, child: &'d Child) -> Self {
        Self { child, text: self.text }
    }

    fn locate_steps(&self, steps: impl IntoIterator<Item = impl AsRef<str>>) -> Location {
        let mut child = self.child;
        let mut alias = child.alias;
        let mut key = child.key;
        for step in steps {
            let Some(next) = step_into(&child.node, step.as_ref()) else {
                return locate_missing(self.text, child, alias, key);
            };
            child = next;
            alias = next.alias.or(alias);
            key = next.key;
        }

        locate(self.text, child, alias, key)
    }

    /// Splits a field path into steps. Brackets contain either an index, or a map key that takes up
    /// the rest of the path. The value at that position decides between the two.
    fn split_path<'p>(&self, path: &'p str) -> Vec<Cow<'p, str>> {
        let mut steps = Vec::new();
        let mut node: Option<&Node> = Some(&self.child.node);
        let mut rest = path;
        while !rest.is_empty() {
            let (step, behind) = match rest.strip_prefix('[') {
                Some(inner) => split_brackets(node, inner),
                None => split_name(rest),
            };
            node = node.and_then(|node| step_into(node, &step)).map(|child| &*child.node);
            steps.push(step);
            rest = behind;
        }

        steps
    }
}

/// Splits the first name off a path: `.etcd.image` gives `etcd` and `.image`.
fn split_name(rest: &str) -> (Cow<'_, str>, &str) {
    let name = rest.strip_prefix('.').unwrap_or(rest);
    let (name, behind) = name.split_at(name.find(['.', '[']).unwrap_or(name.len()));
    (Cow::Borrowed(name), behind)
}

/// Splits a step in brackets off a path. `inner` follows the `[`, and `node` is the value that the
/// step goes into. In an object, the step is a key, which takes up the rest of the path.
fn split_brackets<'p>(node: Option<&Node>, inner: &'p str) -> (Cow<'p, str>, &'p str) {
    if let Some(Content::Object(fields)) = node.map(|node| &node.content) {
        let shown = inner.strip_suffix(']').unwrap_or(inner);
        if node.and_then(|node| node.field(shown)).is_some() {
            return (Cow::Borrowed(shown), "");
        }

        // The path may be from a message, in which the key's control characters are escaped.
        let key = fields.iter().map(|(key, _)| key).find(|key| escaped(key) == shown);
        return (key.map_or(Cow::Borrowed(shown), |key| Cow::Owned(key.clone())), "");
    }

    let (index, behind) = inner.split_once(']').unwrap_or((inner, ""));
    (Cow::Borrowed(index), behind)
}

fn step_into<'n>(node: &'n Node, step: &str) -> Option<&'n Child> {
    node.field(step).or_else(|| node.item(step.parse().ok()?))
}

/// Returns the position of a value. For an empty value, a block, or a collection of several lines,
/// that is the key, or without a key the value's first line.
fn locate(text: &str, child: &Child, alias: Option<Span>, key: Option<Span>) -> Location {
    let value = child.node.span;
    let is_on_one_line = child.node.compact && !value.of(text).contains('\n');
    let is_scalar = matches!(child.node.content, Content::Scalar(_));
    let span = if !value.is_empty() && (is_on_one_line || is_scalar) {
        value
    } else {
        key.unwrap_or_else(|| value.first_line(text))
    };
    Location { span, alias, key, missing: false }
}

/// Returns the position for a field that is missing: the key or the first line of its `parent`.
fn locate_missing(text: &str, parent: &Child, alias: Option<Span>, key: Option<Span>) -> Location {
    let span = key.unwrap_or_else(|| parent.node.span.first_line(text));
    Location { span, alias, key, missing: true }
}

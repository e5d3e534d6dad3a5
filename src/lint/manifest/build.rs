//! Builds values with positions from a parser's events.

use super::node::{Child, Content, Node, Span};
use super::{Comment, DEPTH_MAX, Document, Duplicate, REPLACE_VARIABLES, SyntaxError, scalar};
use granit_parser::{
    ErrorKind, Event, Options, Parser, ScalarStyle, StrInput, StructureStyle, Tag,
};
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

/// Maximum number of values that aliases may add to a document. go-yaml begins to reject documents
/// at this number.
const ALIASED_MAX: usize = 400_000;
/// Maximum length of the text that aliases may add to a file, in bytes. An API server accepts
/// requests of 3 MiB.
const ALIASED_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Maximum number of keys, values and comments in a file, with those that aliases repeat. Each item
/// takes up to 200 bytes.
const VALUES_MAX: usize = 1_000_000;
/// Maximum length of a key in JSON, in characters. YAML allows 1,024, and an annotation's key has
/// at most 317.
const JSON_KEY_MAX: usize = 64 * 1024;

/// How much of a file's limits the documents have used so far.
#[derive(Debug, Default)]
pub(super) struct Budget {
    values: usize,
    /// Length of the text that aliases have repeated, in bytes.
    repeated: usize,
}

impl Budget {
    /// Whether a limit is exceeded, so that no further document is read.
    pub(super) const fn is_exhausted(&self) -> bool {
        self.values > VALUES_MAX || self.repeated > ALIASED_BYTES_MAX
    }
}

/// What one document's text contains.
pub(super) struct BuiltDocument {
    /// The document, or `None` if there are only comments.
    pub(super) document: Option<Document>,
    /// Text after the document's end, which kubectl ignores.
    pub(super) unread: Option<Span>,
    /// The comments, if there is no document.
    pub(super) loose: Vec<Comment>,
}

impl BuiltDocument {
    /// Whether the document is neither a list nor a mapping.
    pub(super) fn is_scalar(&self) -> bool {
        let content = self.document.as_ref().map(|document| &document.root.node.content);
        content.is_some_and(|content| matches!(content, Content::Scalar(_)))
    }
}

/// Reads the document in a part of a text.
pub(super) fn build(
    text: &str,
    chunk: Span,
    budget: &mut Budget,
) -> Result<BuiltDocument, SyntaxError> {
    let mut builder = Builder::new(text, chunk, budget)?;
    let root = builder.read_document()?;
    let unread = match &root {
        Some(root) => builder.read_rest(root)?,
        None => None,
    };

    let Builder { comments, mut duplicates, .. } = builder;
    duplicates.sort_by_key(|duplicate| duplicate.second);
    let Some(node) = root else {
        return Ok(BuiltDocument { document: None, unread, loose: comments });
    };

    let root = Child { key: None, alias: None, node };
    Ok(BuiltDocument {
        document: Some(Document { root, comments, duplicates }),
        unread,
        loose: Vec::new(),
    })
}

struct Builder<'t> {
    text: &'t str,
    chunk: Span,
    parser: Parser<'t, StrInput<'t>>,
    anchors: HashMap<usize, Rc<Node>>,
    comments: Vec<Comment>,
    duplicates: Vec<Duplicate>,
    /// Number of values read so far. Values that an alias repeats don't count.
    written: usize,
    /// Number of open brackets and braces.
    flow_depth: usize,
    budget: &'t mut Budget,
}

/// A parser event, with a position in the whole text.
type SpannedEvent<'t> = (Event<'t>, Span);

impl<'t> Builder<'t> {
    fn new(text: &'t str, chunk: Span, budget: &'t mut Budget) -> Result<Self, SyntaxError> {
        let part = chunk.of(text);
        if let Some((at, character)) =
            part.char_indices().find(|(_, character)| is_forbidden(*character))
        {
            let code = u32::from(character);
            let fix = if code == 0 { ": save the file as UTF-8" } else { "" };
            let message = format!("control character U+{code:04X} can't stand in YAML{fix}");
            return Err(SyntaxError::at(text, chunk.start + at, message));
        }

        Ok(Self {
            text,
            chunk,
            parser: Parser::new_from_str_with_options(part, parser_options(super::is_json(part))),
            anchors: HashMap::new(),
            comments: Vec::new(),
            duplicates: Vec::new(),
            written: 0,
            flow_depth: 0,
            budget,
        })
    }

    /// Returns the next event that isn't a comment.
    fn next_event(&mut self) -> Result<SpannedEvent<'t>, SyntaxError> {
        loop {
            let next = self.parser.next_event().ok_or_else(|| {
                SyntaxError::new(Span::new(self.chunk.end, self.chunk.end), "no value stands here")
            })?;
            let (event, place) = next.map_err(|error| self.scan_error(&error))?;
            let bytes = place.byte_range().unwrap_or_default();
            let span = Span::new(self.chunk.start + bytes.start, self.chunk.start + bytes.end);

            match event {
                _ if self.budget.values > VALUES_MAX => return Err(self.too_many_values(span)),
                Event::Comment { value: text, .. } => {
                    self.budget.values += 1;
                    self.comments.push(Comment { span, text: text.into_owned() });
                }
                Event::Anchor { name, .. } => {
                    if name.contains(|it: char| !it.is_ascii_alphanumeric() && !"-_".contains(it)) {
                        let message = "kubectl takes only letters, digits, - and _ in an anchor";
                        return Err(SyntaxError::new(span, message)
                            .with_help("rename it, or write a text that begins with & in quotes"));
                    }
                }
                event => return Ok((event, span)),
            }
        }
    }

    fn too_many_values(&self, at: Span) -> SyntaxError {
        let message = format!("the file has more than {VALUES_MAX} keys, values and comments");
        SyntaxError::at(self.text, at.start, message).with_help("split it into several files")
    }

    fn scan_error(&self, error: &granit_parser::ScanError) -> SyntaxError {
        let at = self.chunk.start + error.marker().byte_offset().unwrap_or_default();
        let found = match error.kind() {
            ErrorKind::UnknownAnchor => unknown_anchor(self.text, at),
            ErrorKind::RecursionLimitExceeded => SyntaxError::too_deep(self.text, at),
            ErrorKind::UnexpectedCharacter { .. } => {
                let message = "no value can begin with this character: write the value in quotes";
                SyntaxError::at(self.text, at, message.to_owned())
            }
            _ => SyntaxError::at(self.text, at, error.info()),
        };

        let is_after_tab = self.text.get(..at).is_some_and(|before| before.ends_with('\t'));
        let has_tab = is_after_tab || found.span.of(self.text) == "\t";
        let tab_help = has_tab.then(|| "indent with spaces".to_owned());
        let help =
            self.template_help(at).or(tab_help).or(found.help).or_else(|| self.directive_help());
        SyntaxError { help, ..found }
    }

    /// Returns help for a directive. kubectl splits the text at `---`, and so reads a directive as
    /// a separate document, and fails.
    fn directive_help(&self) -> Option<String> {
        let line = self.chunk.of(self.text).trim_start().lines().next()?;
        let directive = ["%YAML", "%TAG"].into_iter().find(|name| line.starts_with(name))?;
        Some(format!("remove the line with {directive}: kubectl takes no such line"))
    }

    /// Returns the value of the first document.
    fn read_document(&mut self) -> Result<Option<Rc<Node>>, SyntaxError> {
        loop {
            match self.next_event()? {
                (Event::StreamStart { .. } | Event::DocumentStart { .. }, _) => {}
                (Event::StreamEnd { .. }, _) => return Ok(None),
                (event, span) => {
                    self.check_no_tab_before(span)?;
                    return self.read_child(event, span, None).map(|child| Some(child.node));
                }
            }
        }
    }

    /// Returns an error if a tab indents the first line of a block. The parser reports this only
    /// for the other lines.
    fn check_no_tab_before(&self, first: Span) -> Result<(), SyntaxError> {
        let before = Span::new(self.chunk.start, first.start).of(self.text);
        let indentation = before.rsplit('\n').next().unwrap_or_default();
        let is_json = Span::new(first.start, self.chunk.end).of(self.text).starts_with(['{', '[']);
        match indentation.find('\t') {
            Some(tab) if !is_json => {
                let at = first.start - indentation.len() + tab;
                Err(SyntaxError::at(self.text, at, "a tab can't indent a block".to_owned()))
            }
            _ => Ok(()),
        }
    }

    /// Returns the text after the end of the document, which kubectl ignores, if there is any.
    fn read_rest(&mut self, root: &Node) -> Result<Option<Span>, SyntaxError> {
        let start = loop {
            match self.next_event() {
                Ok((Event::DocumentEnd { .. }, _)) => {}
                Ok((Event::StreamEnd { .. }, _)) => return Ok(None),
                Ok((_, span)) => break span.start,
                // If the first line is `name value` instead of `name: value`, the parser takes it
                // for a whole document, a string, and fails at the next line. Report that error,
                // unless `...` has ended the document.
                Err(error)
                    if !is_object(root)
                        && !self.has_end_marker(root.span.end, error.span.start) =>
                {
                    return Err(error);
                }
                Err(error) => break error.span.start,
            }
        };
        let rest = Span::new(start, self.chunk.end).trim_end(self.text);
        Ok((!rest.is_empty()).then_some(rest))
    }

    /// Whether a line between two positions begins with `...`, which ends the document.
    fn has_end_marker(&self, from: usize, to: usize) -> bool {
        let between = self.text.get(from..to).unwrap_or_default();
        between.lines().skip(1).any(|line| line.starts_with("..."))
    }

    /// Reads the value that begins with `event`. `key` is its key, if it is a field of an object.
    fn read_child(
        &mut self,
        event: Event<'t>,
        span: Span,
        key: Option<Span>,
    ) -> Result<Child, SyntaxError> {
        self.written += 1;
        self.budget.values += 1;
        if let Event::Alias { anchor_id: id, .. } = event {
            // The parser rejects unknown anchors, so one that is missing here is still being read.
            let node = self.anchors.get(&id).cloned();
            let node =
                node.ok_or_else(|| SyntaxError::new(span, "the anchor's value contains itself"))?;
            self.budget.repeated += node.bytes;
            self.budget.values += node.size;
            return self.check_limits(Child { key, alias: Some(span), node });
        }

        let anchor = event.anchor_id();
        let is_flow = matches!(
            event,
            Event::SequenceStart { style: StructureStyle::Flow, .. }
                | Event::MappingStart { style: StructureStyle::Flow, .. }
        );
        self.flow_depth += usize::from(is_flow);
        let node = Rc::new(match event {
            Event::Scalar { value: text, style, tag, .. } => {
                self.read_scalar(&text, style, tag.as_deref(), span)?
            }
            Event::SequenceStart { style, .. } => self.read_list(style, span)?,
            Event::MappingStart { style, .. } => self.read_object(style, span)?,
            _ => return Err(SyntaxError::new(span, "no value stands here")),
        });

        self.flow_depth -= usize::from(is_flow);
        if let Some(id) = anchor {
            self.anchors.insert(id, Rc::clone(&node));
        }
        self.check_limits(Child { key, alias: None, node })
    }

    fn check_limits(&self, child: Child) -> Result<Child, SyntaxError> {
        let place = child.place();

        if child.node.depth > DEPTH_MAX {
            return Err(SyntaxError::too_deep(self.text, place.start));
        }
        let added_by_aliases = child.node.size.saturating_sub(self.written);
        if added_by_aliases > ALIASED_MAX {
            let help = "kubectl rejects that too: use fewer aliases of values that contain aliases";
            let message = format!("aliases repeat more than {ALIASED_MAX} values");
            return Err(SyntaxError::at(self.text, place.start, message).with_help(help));
        }
        if self.budget.repeated > ALIASED_BYTES_MAX {
            let help = "no API server accepts such an object: use fewer aliases of long values";
            let message =
                format!("aliases repeat more than {} MiB of text", ALIASED_BYTES_MAX >> 20);
            return Err(SyntaxError::at(self.text, place.start, message).with_help(help));
        }
        if self.budget.values > VALUES_MAX {
            return Err(self.too_many_values(place));
        }

        Ok(child)
    }

    fn read_scalar(
        &self,
        text: &str,
        style: ScalarStyle,
        tag: Option<&Tag>,
        span: Span,
    ) -> Result<Node, SyntaxError> {
        // The parser makes up an implicit scalar where a value is omitted, as after `key:`.
        let is_omitted = matches!(style, ScalarStyle::Plain { implicit: true, .. });
        let text = if is_omitted { "" } else { text };
        if matches!(style, ScalarStyle::Plain { .. }) && self.flow_depth > 0 {
            self.check_plain_in_flow(text, span)?;
        }

        let value = scalar::resolve(text, style, tag)
            .map_err(|error| SyntaxError::new(span, &error.to_string()))?;
        let is_compact = true;
        Ok(Node::new(span.trim_end(self.text), Content::Scalar(value), is_compact))
    }

    /// Rejects the values without quotes that kubectl refuses or reads otherwise within brackets.
    fn check_plain_in_flow(&self, text: &str, span: Span) -> Result<(), SyntaxError> {
        let after = self.text.get(span.end..).unwrap_or_default();
        let (message, help) = if text.contains('?') || text.starts_with(':') {
            (
                "within brackets, kubectl takes no ? in a value, and no : at its start",
                "write it in quotes",
            )
        } else if !text.is_empty() && [":}", ":]", ":,"].iter().any(|end| after.starts_with(end)) {
            ("kubectl reads the colon as a part of this key", "write a value after the colon")
        } else {
            return Ok(());
        };
        Err(SyntaxError::new(span, message).with_help(help))
    }

    fn read_list(&mut self, style: StructureStyle, start: Span) -> Result<Node, SyntaxError> {
        let mut items = Vec::new();
        loop {
            let (event, span) = self.next_event()?;
            if matches!(event, Event::SequenceEnd { .. }) {
                let covered = collection_span(style, start, span, items.last(), self.text);
                items.shrink_to_fit();
                return Ok(Node::new(covered, Content::List(items), style == StructureStyle::Flow));
            }
            items.push(self.read_child(event, span, None)?);
        }
    }

    fn read_object(&mut self, style: StructureStyle, start: Span) -> Result<Node, SyntaxError> {
        let mut mapping = Mapping::default();
        loop {
            let (event, key) = self.next_event()?;
            if matches!(event, Event::MappingEnd { .. }) {
                let covered = collection_span(style, start, key, mapping.last.as_ref(), self.text);
                self.duplicates.append(&mut mapping.duplicates);
                let content = Content::Object(mapping.fields.into_iter().collect());
                return Ok(Node::new(covered, content, style == StructureStyle::Flow));
            }

            let is_merge = matches!(&event, Event::Scalar { value: text, style, tag, .. }
                if scalar::is_merge(text, *style, tag.as_deref()));
            // The key `<<` names no field: it merges the fields of its value into this mapping.
            let name = if is_merge { None } else { Some(self.read_key(event, key)?) };
            let (event, span) = self.next_event()?;
            let value = self.read_child(event, span, Some(key))?;
            mapping.last = Some(value.clone());

            match name {
                Some(name) => mapping.insert(name, value, key),
                None => mapping.merge_from(&value, key)?,
            }
        }
    }

    fn read_key(&mut self, event: Event<'t>, span: Span) -> Result<String, SyntaxError> {
        let child = self.read_child(event, span, None)?;
        let place = child.place();
        scalar::key_to_text(child.node.value()).map_err(|error| SyntaxError {
            span: place,
            message: error.to_string(),
            help: self.template_help(place.start),
        })
    }

    /// Returns help for templates, because most text that isn't YAML is a template for YAML.
    fn template_help(&self, at: usize) -> Option<String> {
        let before = self.text.get(..at).unwrap_or_default();
        let start = before.rfind('\n').map_or(0, |line_break| line_break + 1);
        let line = self.text.get(start..).and_then(|rest| rest.lines().next()).unwrap_or_default();
        if line.contains("{{") {
            let help = "this is a Helm template: lint the result with `helm template . | \
                        etcd-warden lint -`";
            Some(help.to_owned())
        } else if line.contains("${") {
            Some(format!("this has a variable: {REPLACE_VARIABLES}"))
        } else {
            None
        }
    }
}

fn is_object(node: &Node) -> bool {
    matches!(node.content, Content::Object(_))
}

/// Returns the error for an alias without an anchor. Such an alias is often a text that was meant
/// to begin with `*`.
fn unknown_anchor(text: &str, at: usize) -> SyntaxError {
    let rest = text.get(at + 1..).unwrap_or_default();
    let is_end = |character: char| character.is_whitespace() || ",[]{}".contains(character);
    let name = rest.split(is_end).next().unwrap_or_default();
    let span = Span::new(at, at + 1 + name.len());
    let message = "no anchor stands before this alias: write a text that begins with * in quotes";
    SyntaxError::new(span, message)
}

/// A mapping that is being read.
#[derive(Default)]
struct Mapping {
    fields: BTreeMap<String, Child>,
    /// Keys of the mapping itself, without merged keys, each with a position.
    own: HashMap<String, Span>,
    duplicates: Vec<Duplicate>,
    /// The value that was read last. A block mapping ends where that value does.
    last: Option<Child>,
}

impl Mapping {
    /// Adds a field. If a key is repeated, the last value counts.
    fn insert(&mut self, name: String, value: Child, key: Span) {
        if let Some(first) = self.own.insert(name.clone(), key) {
            let replaced = self.fields.get(&name).map(Child::place);
            self.duplicates.push(Duplicate { name: name.clone(), first, second: key, replaced });
        }
        self.fields.insert(name, value);
    }

    /// Adds the fields of a merge. Adds the later mappings of a list first, so that the earlier
    /// ones take precedence. As for kubectl, merged fields replace the fields that the mapping
    /// itself has before the merge.
    fn merge_from(&mut self, value: &Child, key: Span) -> Result<(), SyntaxError> {
        let wrong =
            || SyntaxError::new(value.place(), "\"<<\" takes a mapping, or a list of mappings");
        match &value.node.content {
            Content::Object(fields) => self.merge_fields(fields, value.alias, key),
            Content::List(items) if value.alias.is_none() => {
                for item in items.iter().rev() {
                    let Content::Object(fields) = &item.node.content else { return Err(wrong()) };
                    self.merge_fields(fields, item.alias, key);
                }
            }
            Content::List(_) | Content::Scalar(_) => return Err(wrong()),
        }

        Ok(())
    }

    fn merge_fields(&mut self, fields: &[(String, Child)], alias: Option<Span>, key: Span) {
        for (name, field) in fields {
            if let Some(first) = self.own.get(name) {
                let replaced = self.fields.get(name).map(Child::place);
                self.duplicates.push(Duplicate {
                    name: name.clone(),
                    first: *first,
                    second: key,
                    replaced,
                });
            }
            let field = Child { alias: alias.or(field.alias), ..field.clone() };
            self.fields.insert(name.clone(), field);
        }
    }
}

/// Returns the span of a collection. The span includes the brackets of a flow collection; a block
/// ends with the last value.
fn collection_span(
    style: StructureStyle,
    start: Span,
    end: Span,
    last: Option<&Child>,
    text: &str,
) -> Span {
    if style == StructureStyle::Flow {
        return Span::new(start.start, end.end);
    }
    let end = last.map_or(end.end, |last| last.place().end);
    Span::new(start.start, end.max(start.start)).trim_end(text)
}

/// Whether go-yaml rejects a character everywhere, even in quotes.
fn is_forbidden(character: char) -> bool {
    matches!(character, '\0'..='\u{8}' | '\u{b}' | '\u{c}' | '\u{e}'..='\u{1f}' | '\u{7f}'..='\u{84}'
        | '\u{86}'..='\u{9f}' | '\u{fffe}' | '\u{ffff}')
}

fn parser_options(is_json: bool) -> Options {
    granit_parser::options! {
        simple_key_max_lookahead: if is_json { JSON_KEY_MAX } else { 1024 },
        // Comments at the top of a file can exceed the default, and the buffered text is in memory
        // anyway.
        max_buffered_comment_events: usize::MAX,
        emit_anchor_events: true,
        flow_nesting_limit: DEPTH_MAX,
        block_nesting_limit: DEPTH_MAX,
    }
}

//! Builds the tree of a document from the events of the YAML parser.
//!
//! An *anchor* (`&name`) marks a node, and an *alias* (`*name`) repeats it. An alias shares the
//! node, but code that walks the tree visits it each time. The limits on size therefore count every
//! alias as what it stands for, so that a few lines cannot expand to billions of values.

use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

use saphyr_parser::{Event, Parser, ScalarStyle, Tag};

use crate::problem::{MAX_PROBLEMS, Problem};
use crate::source::Source;
use crate::span::Span;
use crate::syntax_error::{self, MAX_DEPTH};
use crate::tree::{Key, Node, Scalar, Value};
use crate::typography;
use crate::verbatim::VerbatimFinder;

/// How many nodes a tree may have, with its aliases expanded.
const MAX_NODES: usize = 100_000;

/// Readers copy the texts that they take, so a long one must not be repeated at will.
const MAX_REPEATED_BYTES: usize = 16 << 20;

/// The parser numbers anchors from 1.
const NO_ANCHOR: usize = 0;

/// The values of these keys are prose, which may hold any characters.
const PROSE_KEYS: [&str; 2] = ["help", "text"];

/// What a text holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    /// Settings, with the remedy for an empty file. Typographic quotes and spaces are errors.
    Settings(&'static str),
    /// A value, in which typographic characters may be intended.
    Value,
}

/// Reads one document.
///
/// # Errors
/// All diagnostics up to the point where parsing cannot continue.
pub fn read(source: &Arc<Source>, content: Content) -> Result<Rc<Node>, Vec<Problem>> {
    if let Some(problem) = syntax_error::leading_tab(source) {
        return Err(vec![problem]);
    }

    let mut builder = TreeBuilder::new(source, content);
    if let Err(fatal) = builder.build() {
        builder.problems.push(fatal);
    }
    if !builder.problems.is_empty() {
        return Err(builder.problems);
    }

    builder.root.ok_or_else(|| {
        let remedy = match content {
            Content::Settings(remedy) => remedy,
            Content::Value => "write a value",
        };
        vec![Problem::new(Span::new(source, 1, 1, 1), "the file is empty", remedy)]
    })
}

/// The size of a part of the tree, with every alias counted as what it stands for.
#[derive(Clone, Copy, Default)]
struct ExpandedSize {
    nodes: usize,
    text_bytes: usize,
}

/// A complete node, as an alias repeats it.
#[derive(Clone)]
struct Subtree {
    node: Rc<Node>,
    size: ExpandedSize,
}

/// A list or map whose end has not come yet.
struct OpenCollection {
    anchor: usize,
    span: Span,
    /// The size of the tree when it was opened.
    size_before: ExpandedSize,
    children: OpenChildren,
}

enum OpenChildren {
    List(Vec<Rc<Node>>),
    Map(OpenMap),
}

#[derive(Default)]
struct OpenMap {
    entries: Vec<(Key, Rc<Node>)>,
    /// The line on which each key first stood.
    key_lines: HashMap<String, usize>,
    /// A key that waits for its value.
    pending_key: Option<Key>,
}

impl OpenMap {
    /// Adds the next node. The parser gives keys and values in turn.
    fn add(&mut self, node: Rc<Node>, problems: &mut Vec<Problem>) -> Result<(), Problem> {
        if let Some(key) = self.pending_key.take() {
            self.entries.push((key, node));
            return Ok(());
        }

        let Value::Scalar(scalar) = &node.value else {
            let what = format!("{} as a key", node.value.sort());
            let remedy = "keys are plain words; quote a value that starts with `{` or `[`";
            return Err(Problem::new(node.span.clone(), what, remedy));
        };
        let key = Key { text: scalar.text.clone(), span: node.span.clone() };

        // The merge key `<<` is no exception: YAML does not let it repeat either.
        if let Some(line) = self.key_lines.get(&key.text) {
            if problems.len() < MAX_PROBLEMS {
                let what = format!("duplicate key `{}`; the first is on line {line}", key.text);
                problems.push(Problem::new(
                    key.span.clone(),
                    what,
                    "keep one of them, or rename it",
                ));
            }
        } else {
            self.key_lines.insert(key.text.clone(), key.span.line);
        }
        self.pending_key = Some(key);
        Ok(())
    }
}

/// An `Err` of any method is fatal: nothing after it is read.
struct TreeBuilder<'s> {
    source: &'s Arc<Source>,
    content: Content,
    /// The collections around the next node, the innermost last.
    open: Vec<OpenCollection>,
    anchors: HashMap<usize, Subtree>,
    root: Option<Rc<Node>>,
    /// The size of all complete nodes so far.
    size: ExpandedSize,
    /// The problems after which reading has continued.
    problems: Vec<Problem>,
    verbatim: VerbatimFinder<'s>,
}

impl<'s> TreeBuilder<'s> {
    fn new(source: &'s Arc<Source>, content: Content) -> Self {
        Self {
            source,
            content,
            open: Vec::new(),
            anchors: HashMap::new(),
            root: None,
            size: ExpandedSize::default(),
            problems: Vec::new(),
            verbatim: VerbatimFinder::new(&source.text),
        }
    }

    fn build(&mut self) -> Result<(), Problem> {
        for parsed in Parser::new_from_str(&self.source.text) {
            let (event, range) =
                parsed.map_err(|error| syntax_error::explain(self.source, &error))?;
            // A span lies on one line, so a longer event is marked by its first character.
            let width = if range.start.line() == range.end.line() { range.len() } else { 1 };
            self.handle(event, Span::at_marker(self.source, &range.start, width))?;
        }
        Ok(())
    }

    fn handle(&mut self, event: Event, span: Span) -> Result<(), Problem> {
        match event {
            Event::Nothing | Event::StreamStart | Event::StreamEnd | Event::DocumentEnd => Ok(()),
            Event::DocumentStart(_) if self.root.is_some() => {
                let remedy = "the file is one document: remove `---`";
                Err(Problem::new(span, "a second document in the file", remedy))
            }
            Event::DocumentStart(_) => Ok(()),
            Event::Scalar(text, style, anchor, tag) => {
                refuse_custom_tag(tag.as_deref(), &span)?;
                let scalar = self.scalar(text.into_owned(), style, span)?;
                self.attach(scalar, anchor)
            }
            Event::Alias(anchor) => {
                // The parser refuses unknown anchors, so a missing one is still open.
                let Some(subtree) = self.anchors.get(&anchor).cloned() else {
                    let remedy = "an alias can only repeat what is complete above it";
                    return Err(Problem::new(span, "an alias inside its own anchor", remedy));
                };
                self.attach(subtree, NO_ANCHOR)
            }
            Event::SequenceStart(anchor, tag) => {
                refuse_custom_tag(tag.as_deref(), &span)?;
                self.open_collection(anchor, span, OpenChildren::List(Vec::new()))
            }
            Event::MappingStart(anchor, tag) => {
                refuse_custom_tag(tag.as_deref(), &span)?;
                self.open_collection(anchor, span, OpenChildren::Map(OpenMap::default()))
            }
            Event::SequenceEnd | Event::MappingEnd => self.close_collection(),
        }
    }

    fn scalar(&mut self, text: String, style: ScalarStyle, span: Span) -> Result<Subtree, Problem> {
        let plain = style == ScalarStyle::Plain;
        if plain && self.content != Content::Value && !self.expects_prose() {
            typography::check_plain_scalar(&text, self.expects_key(), &span)?;
        }

        // The parser marks a block at its `|` or `>`, but places are counted from its text.
        let is_block = matches!(style, ScalarStyle::Literal | ScalarStyle::Folded);
        let has_text = !text.trim().is_empty();
        let span = if is_block && has_text { self.verbatim.first_below(span) } else { span };

        let verbatim = self.verbatim.find(&text, plain, &span);
        let size = ExpandedSize { nodes: 1, text_bytes: text.len() };
        let value = Value::Scalar(Scalar { text, plain, verbatim });
        Ok(Subtree { node: Rc::new(Node { value, span }), size })
    }

    /// The map that the next node goes into, if it goes into one.
    fn current_map(&self) -> Option<&OpenMap> {
        match &self.open.last()?.children {
            OpenChildren::Map(map) => Some(map),
            OpenChildren::List(_) => None,
        }
    }

    fn expects_key(&self) -> bool {
        self.current_map().is_some_and(|map| map.pending_key.is_none())
    }

    fn expects_prose(&self) -> bool {
        let key = self.current_map().and_then(|map| map.pending_key.as_ref());
        key.is_some_and(|key| PROSE_KEYS.contains(&key.text.as_str()))
    }

    fn open_collection(
        &mut self,
        anchor: usize,
        span: Span,
        children: OpenChildren,
    ) -> Result<(), Problem> {
        if self.open.len() >= MAX_DEPTH {
            return Err(syntax_error::too_deep(span));
        }
        let span = Span { width: 1, ..span };
        self.open.push(OpenCollection { anchor, span, size_before: self.size, children });
        Ok(())
    }

    fn close_collection(&mut self) -> Result<(), Problem> {
        let Some(open) = self.open.pop() else { return Ok(()) };
        let value = match open.children {
            OpenChildren::List(items) => Value::List(items),
            OpenChildren::Map(map) => Value::Map(map.entries),
        };
        let node = Rc::new(Node { value, span: open.span });

        // The children were counted as they came. That is undone, since `attach` counts the whole.
        let size = ExpandedSize {
            nodes: self.size.nodes - open.size_before.nodes + 1,
            text_bytes: self.size.text_bytes - open.size_before.text_bytes,
        };
        self.size = open.size_before;
        self.attach(Subtree { node, size }, open.anchor)
    }

    /// Puts a complete node into the collection around it, or makes it the root.
    fn attach(&mut self, subtree: Subtree, anchor: usize) -> Result<(), Problem> {
        self.grow(subtree.size, &subtree.node.span)?;
        if anchor != NO_ANCHOR {
            self.anchors.insert(anchor, subtree.clone());
        }

        match self.open.last_mut().map(|parent| &mut parent.children) {
            None => self.root = Some(subtree.node),
            Some(OpenChildren::List(items)) => items.push(subtree.node),
            Some(OpenChildren::Map(map)) => map.add(subtree.node, &mut self.problems)?,
        }
        Ok(())
    }

    /// Adds to the size of the tree, and enforces its limits.
    fn grow(&mut self, size: ExpandedSize, span: &Span) -> Result<(), Problem> {
        self.size.nodes += size.nodes;
        self.size.text_bytes += size.text_bytes;

        if self.size.nodes > MAX_NODES {
            let what = format!("more than {MAX_NODES} values, aliases expanded");
            let remedy = "split the file and use fewer aliases of aliases";
            return Err(Problem::new(span.clone(), what, remedy));
        }
        if self.size.text_bytes > self.source.text.len() + MAX_REPEATED_BYTES {
            let what = format!("aliases repeat more than {} MiB of text", MAX_REPEATED_BYTES >> 20);
            return Err(Problem::new(span.clone(), what, "use fewer aliases of this value"));
        }
        Ok(())
    }
}

/// Tags of the core schema, such as `!!str`, are accepted and ignored.
fn refuse_custom_tag(tag: Option<&Tag>, span: &Span) -> Result<(), Problem> {
    if let Some(tag) = tag
        && !tag.is_yaml_core_schema()
    {
        let what = format!("tags such as `{tag}` are not supported");
        let remedy = "remove the tag; quote a value that starts with `!`";
        return Err(Problem::new(span.clone(), what, remedy));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(text: &str) -> Vec<Problem> {
        read(&Source::new("t.yaml", text), Content::Value).err().unwrap_or_default()
    }

    /// YAML forbids these, but users' files may have them, since releases have read them.
    #[test]
    fn what_releases_have_tolerated_is_still_read() {
        for text in ["a: {delimiter: |}", "a: [>5]", "a:\n- \"one\ntwo\"", "a: 1 # \u{1b}[0m"] {
            assert_eq!(problems(text), [], "{text}");
        }
    }

    #[test]
    fn aliases_cannot_repeat_a_long_text_at_will() {
        let long = "x".repeat(1 << 20);
        let repeated = |times| format!("a: &a [{long}]\nb: [{}]", vec!["*a"; times].join(","));
        assert_eq!(problems(&repeated(15)), []);
        assert_eq!(problems(&repeated(17))[0].what, "aliases repeat more than 16 MiB of text");
    }

    #[test]
    fn only_the_first_duplicate_keys_are_reported() {
        let found = problems(&"a: 1\n".repeat(10_000));
        assert_eq!(found.len(), MAX_PROBLEMS);
        assert_eq!(found[9].what, "duplicate key `a`; the first is on line 1");
    }
}

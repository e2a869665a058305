//! From text to tree. Depth and expanded size are bounded, so no alias can blow it up.

use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

use saphyr_parser::{Event, Marker, Parser, ScalarStyle, ScanError, Tag};

use crate::fields::MAX_PROBLEMS;
use crate::span::{Problem, Source, Span};
use crate::tree::{Key, Node, Scalar, Value};
use crate::typography;

const MAX_DEPTH: usize = 64;
/// Nodes with every alias counted as what it stands for.
const MAX_NODES: usize = 100_000;
/// Readers copy the texts that they take, so a long one must not be repeated at will.
const MAX_REPEATED_BYTES: usize = 16 << 20;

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
    // Inside brackets, and so all through JSON, a tab is a blank like others.
    if !source.text.trim_start().starts_with(['{', '['])
        && let Some(problem) = leading_tab(source)
    {
        return Err(vec![problem]);
    }
    let mut reader = Reader {
        source,
        value: content == Content::Value,
        open: Vec::new(),
        anchors: HashMap::new(),
        root: None,
        size: Size::default(),
        problems: Vec::new(),
        at: Position::default(),
    };
    for event in Parser::new_from_str(&source.text) {
        let step = match event {
            Ok((event, span)) => {
                let width = if span.start.line() == span.end.line() { span.len() } else { 1 };
                reader.event(event, span.start, width)
            }
            Err(error) => Err(reader.malformed(&error)),
        };
        if let Err(problem) = step {
            reader.problems.push(problem);
            return Err(reader.problems);
        }
    }
    match reader.root {
        _ if !reader.problems.is_empty() => Err(reader.problems),
        Some(root) => Ok(root),
        None => Err(vec![Problem {
            span: Span::new(source, 1, 1, 1),
            what: "the file is empty".to_owned(),
            remedy: match content {
                Content::Settings(remedy) => remedy.to_owned(),
                Content::Value => "write a value".to_owned(),
            },
        }]),
    }
}

/// A line that starts with a tab is never right; the parser's own message comes much later.
fn leading_tab(source: &Arc<Source>) -> Option<Problem> {
    let (index, _) = source
        .text
        .lines()
        .enumerate()
        .find(|(_, line)| line.starts_with('\t') && !line.trim().is_empty())?;
    Some(Problem {
        span: Span::new(source, index + 1, 1, 1),
        what: "a tab as indentation, which YAML forbids".to_owned(),
        remedy: "indent with spaces".to_owned(),
    })
}

struct Reader<'s> {
    source: &'s Arc<Source>,
    value: bool,
    open: Vec<Open>,
    anchors: HashMap<usize, (Rc<Node>, Size)>,
    root: Option<Rc<Node>>,
    size: Size,
    problems: Vec<Problem>,
    /// The last position that was looked up.
    at: Position,
}

/// The size of a part of the tree, with every alias counted as what it stands for.
#[derive(Clone, Copy, Default)]
struct Size {
    nodes: usize,
    text_bytes: usize,
}

/// A position in the text, by line and column from 1, and by byte offset.
struct Position {
    line: usize,
    column: usize,
    byte: usize,
}

impl Default for Position {
    fn default() -> Self {
        Self { line: 1, column: 1, byte: 0 }
    }
}

/// A list or map whose end has not come yet.
struct Open {
    anchor: usize,
    span: Span,
    /// The size of the tree when it was opened.
    size_before: Size,
    is_map: bool,
    items: Vec<Rc<Node>>,
    entries: Vec<(Key, Rc<Node>)>,
    /// The line of each key so far.
    key_lines: HashMap<String, usize>,
    /// A key that waits for its value.
    key: Option<Key>,
}

fn too_deep(span: Span) -> Problem {
    Problem {
        span,
        what: format!("lists and maps nest deeper than {MAX_DEPTH}"),
        remedy: "flatten the file, or include parts of it from others".to_owned(),
    }
}

/// The remedies for the most common errors.
fn remedy(info: &str, span: &Span) -> &'static str {
    let before: String = span.text().chars().take(span.column).collect();
    let braces = before.ends_with('$') || before.ends_with("${");
    if braces || (info.contains("flow") && before.contains("${")) {
        "put quotes around it: inside {…} and […] YAML requires them around `${…}`"
    } else if info.contains("tab") {
        "indent with spaces"
    } else if info.contains("unknown anchor") {
        "`*name` repeats what `&name` marks above it; quote a value that starts with `*`"
    } else if info.contains("mapping values") {
        "quote the value if `: ` belongs to it; else start a new line"
    } else if info.contains("quoted scalar") {
        "close the quote that opens here"
    } else {
        "check indentation, quotes and brackets here and on the line above; quote a value that has \
         `: ` or ` #`, or starts with one of {}[]&*!|>%@"
    }
}

fn no_tags(tag: Option<&Tag>, span: &Span) -> Result<(), Problem> {
    match tag.filter(|tag| !tag.is_yaml_core_schema()) {
        None => Ok(()),
        Some(tag) => Err(Problem {
            span: span.clone(),
            what: format!("tags such as `{tag}` are not supported"),
            remedy: "remove the tag; quote a value that starts with `!`".to_owned(),
        }),
    }
}

impl Reader<'_> {
    /// The parser's own error, with a remedy.
    fn malformed(&self, error: &ScanError) -> Problem {
        let mark = error.marker();
        let span = Span::new(self.source, mark.line().max(1), mark.col() + 1, 1);
        let info = error.info();
        if info.contains("recursion limit") {
            return too_deep(span);
        }
        if let Some(problem) = typography::above(self.source, span.line) {
            return problem;
        }
        let remedy = remedy(info, &span);
        Problem { span, what: format!("not well-formed YAML: {info}"), remedy: remedy.to_owned() }
    }

    fn event(&mut self, event: Event, start: Marker, width: usize) -> Result<(), Problem> {
        let span = Span::new(self.source, start.line().max(1), start.col() + 1, width);
        match event {
            Event::Nothing | Event::StreamStart | Event::StreamEnd | Event::DocumentEnd => Ok(()),
            Event::DocumentStart(_) if self.root.is_some() => Err(Problem {
                span,
                what: "a second document in the file".to_owned(),
                remedy: "the file is one document: remove `---`".to_owned(),
            }),
            Event::DocumentStart(_) => Ok(()),
            Event::Scalar(text, style, anchor, tag) => {
                no_tags(tag.as_deref(), &span)?;
                let plain = style == ScalarStyle::Plain;
                // Prose may hold any characters.
                if plain && !self.value && !self.is_prose() {
                    let problem = typography::in_scalar(&text, self.is_key(), &span);
                    problem.map_or(Ok(()), Err)?;
                }
                let verbatim = self.verbatim(&text, plain, &span);
                let size = Size { nodes: 1, text_bytes: text.len() };
                let scalar = Scalar { text: text.into_owned(), plain, verbatim };
                let node = Rc::new(Node { value: Value::Scalar(scalar), span });
                self.place(node, anchor, size)
            }
            Event::Alias(id) => {
                let Some((node, size)) = self.anchors.get(&id).cloned() else {
                    return Err(Problem {
                        span,
                        what: "an alias inside its own anchor".to_owned(),
                        remedy: "an alias can only repeat what is complete above it".to_owned(),
                    });
                };
                self.place(node, 0, size)
            }
            Event::SequenceStart(anchor, tag) => {
                no_tags(tag.as_deref(), &span)?;
                self.open(anchor, span, false)
            }
            Event::MappingStart(anchor, tag) => {
                no_tags(tag.as_deref(), &span)?;
                self.open(anchor, span, true)
            }
            Event::SequenceEnd | Event::MappingEnd => self.close(),
        }
    }

    /// Whether a key comes next.
    fn is_key(&self) -> bool {
        self.open.last().is_some_and(|open| open.is_map && open.key.is_none())
    }

    /// Whether the next value is prose.
    fn is_prose(&self) -> bool {
        let key = self.open.last().and_then(|open| open.key.as_ref());
        key.is_some_and(|key| ["help", "text"].contains(&key.text.as_str()))
    }

    /// Where the scalar's text starts, if it stands there as it is.
    fn verbatim(&mut self, text: &str, plain: bool, span: &Span) -> Option<Span> {
        let quote = usize::from(!plain);
        let is_verbatim = self.from(span.line, span.column + quote).starts_with(text);
        (is_verbatim && !text.contains('\n')).then(|| span.part(quote, text.chars().count()))
    }

    /// The text from a position on. Positions mostly ascend, so a long line is scanned once.
    fn from(&mut self, line: usize, column: usize) -> &str {
        if (line, column) < (self.at.line, self.at.column) {
            self.at = Position::default();
        }
        let (text, at) = (&self.source.text, &mut self.at);
        while at.line < line {
            let Some(end) = text[at.byte..].find('\n') else { return "" };
            *at = Position { line: at.line + 1, column: 1, byte: at.byte + end + 1 };
        }
        for letter in text[at.byte..].chars().take_while(|letter| *letter != '\n') {
            if at.column == column {
                break;
            }
            at.column += 1;
            at.byte += letter.len_utf8();
        }
        &text[at.byte..]
    }

    fn open(&mut self, anchor: usize, span: Span, is_map: bool) -> Result<(), Problem> {
        if self.open.len() >= MAX_DEPTH {
            return Err(too_deep(span));
        }
        self.open.push(Open {
            anchor,
            span: Span { width: 1, ..span },
            size_before: self.size,
            is_map,
            items: Vec::new(),
            entries: Vec::new(),
            key_lines: HashMap::new(),
            key: None,
        });
        Ok(())
    }

    fn close(&mut self) -> Result<(), Problem> {
        let Some(open) = self.open.pop() else { return Ok(()) };
        let value = if open.is_map { Value::Map(open.entries) } else { Value::List(open.items) };
        let size = Size {
            nodes: self.size.nodes - open.size_before.nodes + 1,
            text_bytes: self.size.text_bytes - open.size_before.text_bytes,
        };
        self.size = open.size_before;
        self.place(Rc::new(Node { value, span: open.span }), open.anchor, size)
    }

    fn grow(&mut self, size: Size, span: &Span) -> Result<(), Problem> {
        self.size.nodes += size.nodes;
        self.size.text_bytes += size.text_bytes;
        let (what, remedy) = if self.size.nodes > MAX_NODES {
            let what = format!("more than {MAX_NODES} values, aliases expanded");
            (what, "split the file and use fewer aliases of aliases")
        } else if self.size.text_bytes > self.source.text.len() + MAX_REPEATED_BYTES {
            let what = format!("aliases repeat more than {} MiB of text", MAX_REPEATED_BYTES >> 20);
            (what, "use fewer aliases of this value")
        } else {
            return Ok(());
        };
        Err(Problem { span: span.clone(), what, remedy: remedy.to_owned() })
    }

    /// Puts a complete node into what is open around it.
    fn place(&mut self, node: Rc<Node>, anchor: usize, size: Size) -> Result<(), Problem> {
        self.grow(size, &node.span)?;
        if anchor > 0 {
            self.anchors.insert(anchor, (node.clone(), size));
        }
        let Some(open) = self.open.last_mut() else {
            self.root = Some(node);
            return Ok(());
        };
        if !open.is_map {
            open.items.push(node);
            return Ok(());
        }
        match open.key.take() {
            Some(key) => open.entries.push((key, node)),
            None => {
                let Value::Scalar(scalar) = &node.value else {
                    return Err(Problem {
                        span: node.span.clone(),
                        what: format!("{} as a key", node.value.sort()),
                        remedy: "keys are plain words; quote a value that starts with `{` or `[`"
                            .to_owned(),
                    });
                };
                let key = Key { text: scalar.text.clone(), span: node.span.clone() };
                // `<<` may repeat in no YAML either, but gets its message from the merge.
                match open.key_lines.get(&key.text) {
                    None => drop(open.key_lines.insert(key.text.clone(), key.span.line)),
                    Some(_) if self.problems.len() >= MAX_PROBLEMS => {}
                    Some(line) => self.problems.push(Problem {
                        span: key.span.clone(),
                        what: format!("duplicate key `{}`; the first is on line {line}", key.text),
                        remedy: "keep one of them, or rename it".to_owned(),
                    }),
                }
                open.key = Some(key);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(text: &str) -> Vec<Problem> {
        read(&Source::new("t.yaml", text), Content::Value).err().unwrap_or_default()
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

//! Takes the tree of a file apart, and collects what is wrong with it.
//!
//! The methods of [`Problems`] each expect something: a map, a scalar, a duration. If they find
//! something else, they record a problem and return `None`, and the caller goes on with the rest.
//! Their `what` is how a message calls the expected thing, such as "a launch file".

use std::rc::Rc;
use std::time::Duration;

use crate::parse_duration;
use crate::problem::{MAX_PROBLEMS, Problem};
use crate::scalar::is_null;
use crate::span::Span;
use crate::suggest;
use crate::tree::{Key, Node, Scalar, Value};

/// YAML's merge key: `<<: *defaults` copies the entries of another map.
const MERGE_KEY: &str = "<<";

/// The entries of a map, including those that its `<<` merges in.
pub struct Fields {
    /// The map's own entries in the order of the file, and then the merged ones.
    pub entries: Vec<(Key, Rc<Node>)>,
    /// Where the map begins.
    pub span: Span,
}

impl Fields {
    pub fn get(&self, name: &str) -> Option<&Rc<Node>> {
        self.entry(name).map(|(_, node)| node)
    }

    pub fn entry(&self, name: &str) -> Option<&(Key, Rc<Node>)> {
        self.entries.iter().find(|(key, _)| key.text == name)
    }
}

/// Collects diagnostics. Reading continues after an error, so that all are shown at once.
#[derive(Debug, Default)]
pub struct Problems(Vec<Problem>);

impl Problems {
    /// Adds a problem, unless it is a duplicate or the limit is reached.
    pub fn add(&mut self, span: &Span, what: impl Into<String>, remedy: impl Into<String>) {
        let problem = Problem::new(span.clone(), what, remedy);
        // An alias repeats the same text, and so the same error, in several places.
        if self.0.len() < MAX_PROBLEMS && !self.0.contains(&problem) {
            self.0.push(problem);
        }
    }

    /// Adds the problems of another step, without regard to duplicates or the limit.
    pub fn extend(&mut self, problems: impl IntoIterator<Item = Problem>) {
        self.0.extend(problems);
    }

    /// Whether nothing is wrong.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All problems, in the order in which they were found.
    pub fn into_vec(self) -> Vec<Problem> {
        self.0
    }

    /// Expects a map with any keys. A missing value counts as an empty map.
    pub fn map(&mut self, node: &Node, what: &str) -> Option<Fields> {
        match &node.value {
            Value::Map(entries) => {
                let merged = self.merge(entries);
                Some(Fields { entries: merged, span: node.span.clone() })
            }
            Value::Scalar(scalar) if is_null(scalar) => {
                Some(Fields { entries: Vec::new(), span: node.span.clone() })
            }
            other => {
                let what = format!("{what} must be a map, found {}", other.sort());
                self.add(&node.span, what, "write it as `key: value` lines, indented");
                None
            }
        }
    }

    /// Expects a map with `known` keys. Other keys are problems, but the map is still returned.
    pub fn fields(&mut self, node: &Node, what: &str, known: &[&str]) -> Option<Fields> {
        let fields = self.map(node, what)?;
        for (key, _) in &fields.entries {
            if !known.contains(&key.text.as_str()) {
                let message = format!("{what} has no key `{}`", key.text);
                self.add(&key.span, message, suggest::remedy(&key.text, known));
            }
        }
        Some(fields)
    }

    /// Applies the merge key. The map's own keys take precedence, and then earlier sources.
    fn merge(&mut self, entries: &[(Key, Rc<Node>)]) -> Vec<(Key, Rc<Node>)> {
        let mut merged: Vec<(Key, Rc<Node>)> =
            entries.iter().filter(|(key, _)| key.text != MERGE_KEY).cloned().collect();
        for (_, node) in entries.iter().filter(|(key, _)| key.text == MERGE_KEY) {
            let sources = match &node.value {
                Value::List(items) => items.clone(),
                _ => vec![node.clone()],
            };
            for source in sources {
                let Value::Map(source_entries) = &source.value else {
                    let what = format!("`<<` takes maps, found {}", source.value.sort());
                    self.add(&source.span, what, "give it an alias of a map: `<<: *name`");
                    continue;
                };
                for (key, value) in self.merge(source_entries) {
                    if !merged.iter().any(|(known, _)| known.text == key.text) {
                        merged.push((key, value));
                    }
                }
            }
        }
        merged
    }

    /// Expects a single value that is not null.
    pub fn scalar<'n>(&mut self, node: &'n Node, what: &str) -> Option<&'n Scalar> {
        match &node.value {
            Value::Scalar(scalar) if !is_null(scalar) => Some(scalar),
            other => {
                let what = format!("{what} must be a single value, found {}", other.sort());
                self.add(&node.span, what, "write it on the same line: `key: value`");
                None
            }
        }
    }

    /// Parses a duration such as `500ms`.
    pub fn duration(&mut self, text: &str, span: &Span, what: &str) -> Option<Duration> {
        let parsed = parse_duration(text);
        if parsed.is_none() {
            let remedy = match text.parse::<f64>() {
                Ok(_) => format!("add the unit: `{text}s` or `{text}ms`"),
                Err(_) => "write a number and a unit: 500ms, 2s, 1m".to_owned(),
            };
            self.add(span, format!("{what} must be a duration, not `{text}`"), remedy);
        }
        parsed
    }

    /// Parses one of a few words.
    pub fn choice<T: Copy>(
        &mut self,
        text: &str,
        span: &Span,
        what: &str,
        words: &[(&str, T)],
    ) -> Option<T> {
        let found = words.iter().find(|(word, _)| *word == text).map(|(_, value)| *value);
        if found.is_none() {
            let names: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
            self.add(
                span,
                format!("`{text}` is not a valid {what}"),
                suggest::remedy(text, &names),
            );
        }
        found
    }
}

//! The tree of a YAML document: scalars as written, lists, and maps in their order.
//!
//! Scalars have no type yet, and every node keeps its place in the file for later messages.

use std::rc::Rc;

use crate::scalar::is_null;
use crate::span::Span;

/// A value and its span. An alias shares its anchor's node, span included.
#[derive(Debug)]
pub struct Node {
    pub value: Value,
    pub span: Span,
}

/// What a node holds.
#[derive(Debug)]
pub enum Value {
    /// One text, number or word.
    Scalar(Scalar),
    /// `[a, b]`, or lines with `-`.
    List(Vec<Rc<Node>>),
    /// `{a: 1}`, or lines with `key: value`; as written, `<<` included.
    Map(Vec<(Key, Rc<Node>)>),
}

/// One value as it is written.
#[derive(Clone, Debug)]
pub struct Scalar {
    /// The text, with quotes, escapes and folding resolved.
    pub text: String,
    /// The scalar is neither quoted nor a block. Only then can it be a number: `1`, but not `"1"`.
    pub plain: bool,
    /// Where the text itself starts if it stands in the file as it is, without escapes or folding.
    pub verbatim: Option<Span>,
}

/// A key of a map.
#[derive(Clone, Debug)]
pub struct Key {
    pub text: String,
    pub span: Span,
}

impl Node {
    /// The items of a list. One value alone is a list of one, and nothing is an empty list.
    pub fn list(self: &Rc<Self>) -> Vec<Rc<Self>> {
        match &self.value {
            Value::List(items) => items.clone(),
            Value::Scalar(scalar) if is_null(scalar) => Vec::new(),
            _ => vec![self.clone()],
        }
    }

    /// Where a part of a scalar's text stands in the file. Line and column count from 1 within the
    /// text, which may be in quotes, folded or a block. Where escapes hide the part, the result is
    /// the beginning of the value.
    pub fn place(&self, line: usize, column: usize, width: usize) -> Span {
        self.locate(line, column, width).unwrap_or_else(|| self.span.clone())
    }

    /// Maps a position in the value to the file by counting non-blanks, which YAML preserves.
    fn locate(&self, line: usize, column: usize, width: usize) -> Option<Span> {
        let Value::Scalar(Scalar { text, .. }) = &self.value else { return None };
        let mut in_value = text.chars().filter(|c| !c.is_whitespace()).peekable();
        let mut in_file = self.span.non_blanks_onward().peekable();
        // The file may have an opening quote, which the value lacks.
        in_file.next_if(|(_, c)| Some(c) != in_value.peek());

        let mut last_passed = None;
        for _ in 0..non_blanks_before(text, line, column) {
            let (span, c) = in_file.next()?;
            if in_value.next() != Some(c) {
                // An escape makes the two differ.
                return None;
            }
            last_passed = Some(span);
        }

        if in_value.peek().is_none() {
            // Something is missing at the end of the text, so the span lies just behind it.
            return last_passed.map(|last| last.part(1, 1));
        }
        in_file.next().map(|(span, _)| span.part(0, width))
    }
}

fn non_blanks_before(text: &str, line: usize, column: usize) -> usize {
    let line_start: usize = text.split_inclusive('\n').take(line - 1).map(str::len).sum();
    let before = text[..line_start].chars().chain(text[line_start..].chars().take(column - 1));
    before.filter(|c| !c.is_whitespace()).count()
}

impl Value {
    /// Names the sort of value for a message such as "expected a map, found a list".
    pub fn sort(&self) -> &'static str {
        match self {
            Self::Scalar(scalar) if is_null(scalar) => "nothing",
            Self::Scalar(_) => "a value",
            Self::List(_) => "a list",
            Self::Map(_) => "a map",
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Content, Problems, Source, read};

    #[test]
    fn a_place_in_a_text_is_one_in_the_file() {
        // Each text is `one two` and `three`, which stands on the second line of some.
        let text = "\
plain: one two three
quoted: 'one two three'
folded: one
  two   three
block: |
  one two
    three
fold: >-
  one

  two three
escaped: \"one\\ttwo three\"
";
        let root = read(&Source::new("t.yaml", text), Content::Value).unwrap();
        let fields = Problems::default().map(&root, "it").unwrap();
        let place = |key: &str, line, column| {
            let span = fields.get(key).unwrap().place(line, column, 5);
            let found: String = span.text().chars().skip(span.column - 1).take(5).collect();
            (span.line, found)
        };
        let three = |line| (line, "three".to_owned());
        assert_eq!(place("plain", 1, 9), three(1));
        assert_eq!(place("quoted", 1, 9), three(2));
        assert_eq!(place("folded", 1, 9), three(4));
        assert_eq!(place("block", 2, 3), three(7));
        assert_eq!(place("fold", 2, 5), three(11));
        assert_eq!(place("escaped", 1, 9), (12, "\"one\\".to_owned()));
        let end = fields.get("plain").unwrap().place(1, 14, 1);
        assert_eq!((end.line, end.column), (1, 21));
    }
}

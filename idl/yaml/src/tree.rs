//! The tree: scalars as written, lists, and maps in their order.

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
    /// Without quotes, escapes and folding.
    pub text: String,
    /// Not quoted and not a block: `1` is a number then, and `"1"` is not.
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

    /// Where a part of a scalar's text stands in the file. Line and column count from 1 within the text, which
    /// may be in quotes, folded or a block. Where escapes hide the part, it is the beginning of the value.
    pub fn place(&self, line: usize, column: usize, width: usize) -> Span {
        self.follow(line, column, width).unwrap_or_else(|| self.span.clone())
    }

    /// Maps a position in the value to the file by counting non-blanks, which YAML preserves.
    fn follow(&self, line: usize, column: usize, width: usize) -> Option<Span> {
        let Value::Scalar(Scalar { text, .. }) = &self.value else { return None };
        let start: usize = text.split_inclusive('\n').take(line - 1).map(str::len).sum();
        let before = text[..start].chars().chain(text[start..].chars().take(column - 1));
        let before = before.filter(|c| !c.is_whitespace()).count();
        let mut letters = self.span.letters().peekable();
        let mut wanted = text.chars().filter(|c| !c.is_whitespace()).peekable();
        // A quote may open it.
        letters.next_if(|(_, letter)| Some(letter) != wanted.peek());
        let mut last = None;
        for _ in 0..before {
            last = letters.next_if(|(_, letter)| wanted.next() == Some(*letter));
            last.as_ref()?;
        }
        match wanted.peek() {
            Some(_) => letters.next().map(|(place, _)| Span { width: width.max(1), ..place }),
            // Something is missing at the end of the text.
            None => last.map(|(last, _)| last.part(1, 1)),
        }
    }
}

impl Value {
    /// What it is, for "expected a map, found a list".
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

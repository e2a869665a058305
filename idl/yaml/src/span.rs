//! Spans: the places in a source text that values come from and that problems point at.

use std::fmt;
use std::sync::Arc;

use saphyr_parser::Marker;
use serde::{Serialize, Serializer};

use crate::source::Source;

/// Some characters on one line of a source. It is displayed and serialised as `file:line:column`.
#[derive(Clone, PartialEq, Eq)]
pub struct Span {
    pub(crate) source: Arc<Source>,
    /// The line, from 1.
    pub line: usize,
    /// The first character, from 1.
    pub column: usize,
    /// How many characters it covers, at least 1.
    pub width: usize,
}

impl Span {
    /// A span in a text; a width of 0 becomes 1.
    pub fn new(source: &Arc<Source>, line: usize, column: usize, width: usize) -> Self {
        Self { source: source.clone(), line, column, width: width.max(1) }
    }

    /// The span at a position of the parser, which counts columns from 0.
    pub(crate) fn at_marker(source: &Arc<Source>, marker: &Marker, width: usize) -> Self {
        Self::new(source, marker.line().max(1), marker.col() + 1, width)
    }

    /// The file as it was named.
    pub fn file(&self) -> &str {
        &self.source.name
    }

    /// The whole line.
    pub fn text(&self) -> &str {
        self.source.text.lines().nth(self.line - 1).unwrap_or("")
    }

    /// The characters that are no whitespace, each with its span, from here to the end of the
    /// source.
    pub(crate) fn non_blanks_onward(&self) -> impl Iterator<Item = (Self, char)> {
        let lines = (1..).zip(self.source.text.lines()).skip(self.line - 1);
        lines.flat_map(move |(line, text)| {
            let first_column = if line == self.line { self.column } else { 1 };
            let chars = (1..).zip(text.chars()).skip(first_column - 1);
            chars
                .filter(|(_, c)| !c.is_whitespace())
                .map(move |(column, c)| (Self::new(&self.source, line, column, 1), c))
        })
    }

    /// `width` characters from `offset` on, within this span.
    pub fn part(&self, offset: usize, width: usize) -> Self {
        Self { column: self.column + offset, width: width.max(1), ..self.clone() }
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.source.name, self.line, self.column)
    }
}

impl fmt::Debug for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Span({self})")
    }
}

impl Serialize for Span {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

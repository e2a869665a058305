//! Finds out whether a scalar stands in the file *verbatim*: on one line, and without escapes.
//!
//! An offset in such a scalar is an offset in the file, so an error can point at a part of it, such
//! as one `${variable}`.

use crate::span::Span;

/// A cursor in the source text. Scalars mostly come in ascending order, so continuing from the last
/// one scans even a long line only once.
pub(crate) struct VerbatimFinder<'s> {
    source: &'s str,
    /// The text from `line` and `column` on, which count from 1.
    rest: &'s str,
    line: usize,
    column: usize,
}

impl<'s> VerbatimFinder<'s> {
    pub fn new(source: &'s str) -> Self {
        Self { source, rest: source, line: 1, column: 1 }
    }

    /// The span of a scalar's `text` without its quotes, if it stands verbatim at `span`.
    pub fn find(&mut self, text: &str, is_plain: bool, span: &Span) -> Option<Span> {
        let quote_width = usize::from(!is_plain);
        let written = self.seek(span.line, span.column + quote_width);
        let is_verbatim = written.starts_with(text) && !text.contains('\n');
        is_verbatim.then(|| span.part(quote_width, text.chars().count()))
    }

    /// Moves a span to the first character below its line that is no whitespace.
    pub fn first_below(&mut self, span: Span) -> Span {
        let first_line = span.line + 1;
        for (line, text) in (first_line..).zip(self.seek(first_line, 1).lines()) {
            if let Some(indent) = text.chars().position(|c| !c.is_whitespace()) {
                return Span { line, column: indent + 1, width: 1, ..span };
            }
        }
        span
    }

    /// The source from a position on, or from the end of its line if that is shorter.
    fn seek(&mut self, line: usize, column: usize) -> &'s str {
        if (line, column) < (self.line, self.column) {
            *self = Self::new(self.source);
        }
        while self.line < line {
            let Some((_, next_lines)) = self.rest.split_once('\n') else { return "" };
            self.rest = next_lines;
            self.line += 1;
            self.column = 1;
        }
        while self.column < column
            && let Some(rest) = self.rest.strip_prefix(|c| c != '\n')
        {
            self.rest = rest;
            self.column += 1;
        }
        self.rest
    }
}

//! Keeps the texts of one run of the parser, and the problems found in them.
//!
//! While parsing, a position is a [`Span`] of bytes in a numbered file. Lines and columns are
//! computed only at the end, for the problems that are reported.

use std::path::{Path, PathBuf};

use super::read::SourceText;
use crate::error::{Diagnostic, Diagnostics, IdlError};

/// A range of bytes in one of the texts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(crate) struct Span {
    pub file: u32,
    pub start: u32,
    pub end: u32,
}

impl Span {
    /// The empty span right after it.
    pub fn after(self) -> Self {
        Self { start: self.end, ..self }
    }

    /// The empty span right before it.
    pub fn before(self) -> Self {
        Self { end: self.start, ..self }
    }

    /// The span from the start of this one to the end of `other`. It stays as it is if `other` lies
    /// before it or in another file.
    pub fn to(self, other: Self) -> Self {
        if self.file == other.file && other.end >= self.start {
            Self { end: other.end, ..self }
        } else {
            self
        }
    }
}

#[derive(Debug)]
struct SourceFile<'a> {
    path: PathBuf,
    text: SourceText<'a>,
}

/// The texts of one run.
#[derive(Debug, Default)]
pub(crate) struct Sources<'a>(Vec<SourceFile<'a>>);

impl<'a> Sources<'a> {
    /// Adds a text, and returns its number for [`Span::file`]. The first is 0.
    pub fn add(&mut self, path: PathBuf, text: SourceText<'a>) -> u32 {
        self.0.push(SourceFile { path, text });
        (self.0.len() - 1) as u32
    }

    pub fn get(&self, file: u32) -> SourceText<'a> {
        self.0.get(file as usize).map_or("".into(), |source| source.text.clone())
    }

    pub fn text(&self, file: u32) -> &str {
        self.0.get(file as usize).map_or("", |source| &source.text.text)
    }

    pub fn path(&self, file: u32) -> &Path {
        self.0.get(file as usize).map_or(Path::new(""), |source| &source.path)
    }

    pub fn paths(&self) -> Vec<PathBuf> {
        self.0.iter().map(|source| source.path.clone()).collect()
    }

    pub fn has(&self, path: &Path) -> bool {
        self.0.iter().any(|source| source.path == path)
    }

    fn diagnostic(&self, SourceProblem { span, message, help }: SourceProblem) -> Diagnostic {
        let text = self.text(span.file);
        let mut start = (span.start as usize).min(text.len());
        while !text.is_char_boundary(start) {
            start -= 1;
        }

        let line_start = text[..start].rfind('\n').map_or(0, |newline| newline + 1);
        let line_end = text[start..].find('\n').map_or(text.len(), |newline| start + newline);
        let source_line = text[line_start..line_end].trim_end_matches('\r').to_owned();

        // Only the first line of a span is shown.
        let end = (span.end as usize).clamp(start, line_end);
        let underlined = text.get(start..end).map_or(1, |part| part.chars().count());
        Diagnostic {
            file: self.path(span.file).display().to_string(),
            line: text[..start].matches('\n').count() + 1,
            column: text[line_start..start].chars().count() + 1,
            length: underlined.max(1),
            message,
            source_line,
            help,
        }
    }
}

#[derive(Debug)]
struct SourceProblem {
    span: Span,
    message: String,
    help: Option<String>,
}

/// The errors found so far.
#[derive(Debug, Default)]
pub(crate) struct Problems(Vec<SourceProblem>);

impl Problems {
    pub fn add(&mut self, span: Span, message: impl Into<String>, help: Option<String>) {
        // A second error at the same span adds nothing.
        if !self.is_full() && self.0.iter().all(|problem| problem.span != span) {
            self.0.push(SourceProblem { span, message: message.into(), help });
        }
    }

    /// Whether no more problems are taken, so that parsing can stop.
    pub fn is_full(&self) -> bool {
        self.0.len() >= Diagnostics::MAX
    }

    /// Fails with the diagnostics of all problems, if there are any.
    pub fn into_result(self, sources: &Sources<'_>) -> Result<(), IdlError> {
        if self.0.is_empty() {
            return Ok(());
        }
        let diagnostics = self.0.into_iter().map(|problem| sources.diagnostic(problem)).collect();
        Err(IdlError::Source(Diagnostics(diagnostics)))
    }
}

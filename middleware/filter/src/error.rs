//! Errors in an expression or its parameters.
//!
//! The lexer, the parser and the checker report a [`Problem`] with a range of bytes. It becomes a
//! public [`FilterError`] once it is joined with the text that it points into.

use std::ops::Range;

use tidewire_idl::{CdrError, Diagnostic};

/// A filter could not be created, or its parameters could not be set.
///
/// ```
/// use tidewire_filter::Filter;
/// use tidewire_idl::TypeSupport;
/// use tidewire_types::sensor::Temperature;
///
/// let error = Filter::new(&Temperature::descriptor(), "celcius > 80", &[]).unwrap_err();
/// assert_eq!(error.to_string(), "\
/// error: `tidewire::sensor::Temperature` has no member `celcius`
///  --> filter:1:1
///   |
/// 1 | celcius > 80
///   | ^^^^^^^
///   = help: did you mean `celsius`?");
/// ```
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FilterError {
    /// The expression is invalid.
    #[error("{0}")]
    Expression(Box<Diagnostic>),
    /// A parameter is not a value, or has the wrong type for its place.
    #[error("{diagnostic}")]
    Parameter {
        /// The parameter's number: 0 for `%0`.
        index: usize,
        /// What is wrong with it.
        diagnostic: Box<Diagnostic>,
    },
    /// Too few parameters, or more than the expression uses.
    #[error(
        "the expression uses {needed} parameters (up to %99, counted from %0), {given} are given; \
         give a value for each"
    )]
    Parameters {
        /// One more than the highest `%n`.
        needed: usize,
        /// How many values were given.
        given: usize,
    },
    /// The description of the type cannot be used.
    #[error(transparent)]
    Type(#[from] CdrError),
}

impl FilterError {
    /// The diagnostic of an invalid expression or parameter.
    pub fn diagnostic(&self) -> Option<&Diagnostic> {
        match self {
            Self::Expression(diagnostic) | Self::Parameter { diagnostic, .. } => Some(diagnostic),
            _ => None,
        }
    }
}

/// The file name that diagnostics show for an expression.
const FILE: &str = "filter";

#[derive(Clone, Debug)]
pub(crate) struct Problem {
    /// The bytes of the text that the problem points at.
    pub span: Range<usize>,
    pub message: String,
    pub help: Option<String>,
}

impl Problem {
    pub fn new(span: Range<usize>, message: impl Into<String>) -> Self {
        Self { span, message: message.into(), help: None }
    }

    pub fn help(mut self, help: impl Into<String>) -> Self {
        self.help = Some(help.into());
        self
    }

    /// The error for a problem in this expression.
    pub fn in_expression(self, expression: &str) -> FilterError {
        FilterError::Expression(self.diagnostic(FILE, expression))
    }

    /// Locates the problem in its text. The mark covers at least one character, and stays on the
    /// first line.
    pub fn diagnostic(self, file: &str, text: &str) -> Box<Diagnostic> {
        let start = text.floor_char_boundary(self.span.start);
        let end = text.floor_char_boundary(self.span.end).max(start);

        let before = &text[..start];
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        let line_end = text[start..].find('\n').map_or(text.len(), |newline| start + newline);

        Box::new(Diagnostic {
            file: file.to_owned(),
            line: before.matches('\n').count() + 1,
            column: text[line_start..start].chars().count() + 1,
            length: text[start..end.min(line_end).max(start)].chars().count().max(1),
            message: self.message,
            source_line: text[line_start..line_end].to_owned(),
            help: self.help,
        })
    }
}

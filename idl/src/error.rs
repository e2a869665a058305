//! Compiler-style diagnostics for IDL: position, source line, caret and remedy.

use std::fmt;
use std::path::PathBuf;

/// Reading IDL failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum IdlError {
    /// The text is wrong, in one or several places.
    #[error("{0}")]
    Source(Diagnostics),
    /// A file or directory could not be read.
    #[error("cannot read {}: {source}; check the path and its permissions", path.display())]
    Read { path: PathBuf, source: std::io::Error },
    /// A file is not text.
    #[error("{} is not a text file: {reason}; save it as UTF-8, or move it away if it holds no types", path.display())]
    NoText { path: PathBuf, reason: String },
    /// The generated code could not be written.
    #[error("cannot write {}: {source}; check the path, its permissions and the disk", path.display())]
    Write { path: PathBuf, source: std::io::Error },
    /// Two files define one type differently.
    #[error(
        "type `{name}` is already defined differently; rename one of them, or load only one of the \
         two definitions (second one in {file})"
    )]
    Conflict { name: String, file: String },
    /// The code generator has no output directory.
    #[error(
        "no output directory: call `.out_dir(…)`, or run in a build script, where cargo sets OUT_DIR"
    )]
    NoOutDir,
    /// A type has no Rust counterpart.
    #[error("cannot generate Rust for `{name}`: {reason}")]
    Codegen { name: String, reason: String },
}

impl IdlError {
    /// The diagnostics, if the text was invalid.
    pub fn diagnostics(&self) -> &[Diagnostic] {
        match self {
            Self::Source(diagnostics) => &diagnostics.0,
            _ => &[],
        }
    }

    /// The first diagnostic on one line: position, message and remedy.
    pub fn brief(&self) -> String {
        let Some(Diagnostic { file, line, column, message, help, .. }) = self.diagnostics().first()
        else {
            return self.to_string();
        };
        let help = help.as_ref().map_or(String::new(), |help| format!("; {help}"));
        format!("{file}:{line}:{column}: {message}{help}")
    }

    /// Combines the diagnostics of two errors. An error of another kind takes precedence.
    pub(crate) fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Source(Diagnostics(mut combined)), Self::Source(Diagnostics(more))) => {
                combined.extend(more);
                combined.truncate(Diagnostics::MAX);
                Self::Source(Diagnostics(combined))
            }
            (Self::Source(_), other) => other,
            (error, _) => error,
        }
    }
}

/// The diagnostics of one text, in the order found; at most [`Diagnostics::MAX`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostics(pub Vec<Diagnostic>);

impl Diagnostics {
    /// More than these are not reported: they usually follow from the first.
    pub const MAX: usize = 20;
}

/// One error: its position, message and remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostic {
    /// The path as it was given to the parser.
    pub file: String,
    /// Lines count from 1.
    pub line: usize,
    /// Columns count characters, from 1.
    pub column: usize,
    /// Characters to underline, at least 1.
    pub length: usize,
    /// What is wrong.
    pub message: String,
    /// The line it is in.
    pub source_line: String,
    /// What to do.
    pub help: Option<String>,
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { file, line, column, .. } = self;
        let number = line.to_string();
        let margin = " ".repeat(number.len());

        writeln!(f, "error: {}", self.message)?;
        writeln!(f, "{margin}--> {file}:{line}:{column}")?;
        writeln!(f, "{margin} |")?;

        // A tab must take one column, or the carets would not line up.
        let text = self.source_line.replace('\t', " ");
        writeln!(f, "{number} | {}", text.trim_end())?;
        let caret_indent = " ".repeat(column - 1);
        write!(f, "{margin} | {caret_indent}{}", "^".repeat(self.length.max(1)))?;
        if let Some(help) = &self.help {
            write!(f, "\n{margin} = help: {help}")?;
        }
        Ok(())
    }
}

impl fmt::Display for Diagnostics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, diagnostic) in self.0.iter().enumerate() {
            if i > 0 {
                f.write_str("\n\n")?;
            }
            diagnostic.fmt(f)?;
        }
        Ok(())
    }
}

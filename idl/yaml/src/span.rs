//! Source texts, spans, and the diagnostics that point at them.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use serde::{Serialize, Serializer};
use tidewire_text::TextError;

/// A source text: a file, or one argument of the command line.
#[derive(Debug, PartialEq, Eq)]
pub struct Source {
    /// What it is called in errors: a file's path.
    pub name: String,
    /// Without a byte-order mark, and with `\n` at the end of lines.
    pub text: String,
}

/// Characters of context that a problem shows on each side of its span.
const CONTEXT_CHARS: usize = 80;

/// Why a file cannot be read as a source.
#[derive(Debug)]
pub enum Unreadable {
    /// An I/O error.
    System(std::io::Error),
    /// It is not valid text, at this position.
    Text(Box<Problem>),
}

impl Source {
    /// A text as it is, called `name` in errors.
    pub fn new(name: &str, text: &str) -> Arc<Self> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let text = if text.contains('\r') {
            text.replace("\r\n", "\n").replace('\r', "\n")
        } else {
            text.to_owned()
        };
        Arc::new(Self { name: name.to_owned(), text })
    }

    /// Reads a file as editors save it.
    ///
    /// # Errors
    /// The file cannot be read, or is no text.
    pub fn read(path: &Path) -> Result<Arc<Self>, Unreadable> {
        let bytes = std::fs::read(path).map_err(Unreadable::System)?;
        let name = path.display().to_string();
        tidewire_text::decode(&bytes, None).map(|text| Self::new(&name, &text)).map_err(|error| {
            let source = Self::new(&name, &String::from_utf8_lossy(&bytes));
            let (span, what) = match error {
                TextError::NotUtf8 { byte, .. } => {
                    let before = source.text.split('\u{fffd}').next().unwrap_or_default();
                    let start = before.rfind('\n').map_or(0, |at| at + 1);
                    let column = before[start..].chars().count() + 1;
                    let line = before.matches('\n').count() + 1;
                    (Span::new(&source, line, column, 1), format!("byte 0x{byte:02x} is not UTF-8"))
                }
                error => (Span::new(&source, 1, 1, 1), error.to_string()),
            };
            let remedy = "save the file as UTF-8".to_owned();
            Unreadable::Text(Box::new(Problem { span, what, remedy }))
        })
    }
}

/// A position: file, line and column from 1, and how many characters it covers.
#[derive(Clone, PartialEq, Eq)]
pub struct Span {
    pub(crate) source: Arc<Source>,
    /// From 1.
    pub line: usize,
    /// From 1, in characters.
    pub column: usize,
    /// In characters, at least 1.
    pub width: usize,
}

impl Span {
    /// A span in a text; a width of 0 becomes 1.
    pub fn new(source: &Arc<Source>, line: usize, column: usize, width: usize) -> Self {
        Self { source: source.clone(), line, column, width: width.max(1) }
    }

    /// The file as it was named.
    pub fn file(&self) -> &str {
        &self.source.name
    }

    /// The whole line.
    pub fn text(&self) -> &str {
        self.source.text.lines().nth(self.line - 1).unwrap_or("")
    }

    /// The characters from here to the end of the text, but for blanks.
    pub(crate) fn letters(&self) -> impl Iterator<Item = (Self, char)> {
        let lines = self.source.text.lines().enumerate().skip(self.line - 1);
        lines.flat_map(move |(index, text)| {
            let from = if index + 1 == self.line { self.column } else { 1 };
            let letters =
                text.chars().enumerate().skip(from - 1).filter(|(_, c)| !c.is_whitespace());
            letters.map(move |(at, c)| (Self::new(&self.source, index + 1, at + 1, 1), c))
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

/// A diagnostic: position, error and remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub span: Span,
    /// What is wrong there.
    pub what: String,
    /// What to do.
    pub remedy: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}: {}", self.span, self.what)?;
        let number = self.span.line.to_string();
        let indent = " ".repeat(number.len());
        let before = self.span.column - 1;
        let cut = before.saturating_sub(CONTEXT_CHARS);
        let width = self.span.width.min(CONTEXT_CHARS);
        let mut rest = self.span.text().chars().skip(cut);
        let text: String = rest.by_ref().take(before - cut + width + CONTEXT_CHARS).collect();
        let (start, end) =
            (if cut > 0 { "… " } else { "" }, if rest.next().is_some() { " …" } else { "" });
        // Tabs stay tabs before the caret, so that it stands under its character anywhere.
        let lead = start.chars().chain(text.chars().take(before - cut));
        let lead: String = lead.map(|c| if c == '\t' { '\t' } else { ' ' }).collect();
        writeln!(f, "{indent} |")?;
        writeln!(f, "{number} | {start}{text}{end}")?;
        writeln!(f, "{indent} | {lead}{}", "^".repeat(width))?;
        write!(f, "{indent} = {}", self.remedy)
    }
}

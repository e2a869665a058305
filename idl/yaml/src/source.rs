//! The text that YAML is read from. Every span shares it, so that a problem can quote its line.

use std::path::Path;
use std::sync::Arc;

use tidewire_text::TextError;

use crate::problem::Problem;
use crate::span::Span;

/// A source text: a file, or one argument of the command line.
#[derive(Debug, PartialEq, Eq)]
pub struct Source {
    /// What errors call the text, such as a file's path.
    pub name: String,
    /// The text has no byte-order mark, and its line ends are `\n`.
    pub text: String,
}

/// Why a file cannot be read as a source.
#[derive(Debug)]
pub enum Unreadable {
    /// An I/O error.
    System(std::io::Error),
    /// It is not valid text, at this position.
    Text(Box<Problem>),
}

impl Source {
    /// Takes a text with any line ends, which errors will call `name`.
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
        match tidewire_text::decode(&bytes, None) {
            Ok(text) => Ok(Self::new(&name, &text)),
            Err(error) => Err(Unreadable::Text(Box::new(encoding_problem(&name, &bytes, &error)))),
        }
    }
}

/// Shows a decoding error in a copy of the file whose invalid bytes are replaced.
fn encoding_problem(name: &str, bytes: &[u8], error: &TextError) -> Problem {
    const REMEDY: &str = "save the file as UTF-8";
    let source = Source::new(name, &String::from_utf8_lossy(bytes));
    let TextError::NotUtf8 { byte, .. } = error else {
        return Problem::new(Span::new(&source, 1, 1, 1), error.to_string(), REMEDY);
    };

    // The error counts bytes, but a span counts characters, so the position is found anew.
    let before = source.text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
    let line_start = before.rfind('\n').map_or(0, |index| index + 1);
    let column = before[line_start..].chars().count() + 1;
    let line = before.matches('\n').count() + 1;
    let what = format!("byte 0x{byte:02x} is not UTF-8");
    Problem::new(Span::new(&source, line, column, 1), what, REMEDY)
}

//! A diagnostic, and how it is displayed:
//!
//! ```text
//! door.yaml:2:1: a door has no key `hieght`
//!   |
//! 2 | hieght: 2
//!   | ^^^^^^
//!   = did you mean `height`? known: colour, height
//! ```

use std::fmt;

use crate::secrets;
use crate::span::Span;

/// More diagnostics at once are of no use.
pub(crate) const MAX_PROBLEMS: usize = 50;

/// Characters of context that a problem shows on each side of its span.
const CONTEXT_CHARS: usize = 80;

/// A diagnostic: position, error and remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub span: Span,
    /// What is wrong there.
    pub what: String,
    /// What to do.
    pub remedy: String,
}

impl Problem {
    pub(crate) fn new(span: Span, what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { span, what: what.into(), remedy: remedy.into() }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if secrets::is_evident_in(self.span.text()) {
            return self.without_values(self.span.text()).write(f);
        }
        self.write(f)
    }
}

impl Problem {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Excerpt { text, underline } = Excerpt::around(&self.span);
        let number = self.span.line.to_string();
        let indent = " ".repeat(number.len());

        writeln!(f, "{}: {}", self.span, self.what)?;
        writeln!(f, "{indent} |")?;
        writeln!(f, "{number} | {text}")?;
        writeln!(f, "{indent} | {underline}")?;
        write!(f, "{indent} = {}", self.remedy)
    }
}

/// The line of a span, shortened if it is long, and the carets to print below it.
struct Excerpt {
    text: String,
    underline: String,
}

impl Excerpt {
    fn around(span: &Span) -> Self {
        let chars_before = span.column - 1;
        let hidden_before = chars_before.saturating_sub(CONTEXT_CHARS);
        let carets = span.width.min(CONTEXT_CHARS);
        let mut chars = span.text().chars().skip(hidden_before);

        let mut text = String::from(if hidden_before > 0 { "… " } else { "" });
        text.extend(chars.by_ref().take(chars_before - hidden_before));

        // Tabs stay tabs, so that the carets stand under their characters at any tab width.
        let mut underline: String =
            text.chars().map(|c| if c == '\t' { '\t' } else { ' ' }).collect();
        underline.push_str(&"^".repeat(carets));

        text.extend(chars.by_ref().take(carets + CONTEXT_CHARS));
        if chars.next().is_some() {
            text.push_str(" …");
        }
        Self { text, underline }
    }
}

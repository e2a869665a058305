//! Finds the characters that word processors, chats and web pages put in place of plain spaces,
//! quotes and dashes. They look right and mean nothing to YAML.
//!
//! They are reported only where the plain character would have been syntax.

use std::sync::Arc;

use crate::problem::Problem;
use crate::source::Source;
use crate::span::Span;

/// No-break spaces and spaces of special widths, which do not separate anything in YAML.
const BLANKS: [char; 8] =
    ['\u{a0}', '\u{2002}', '\u{2003}', '\u{2007}', '\u{2009}', '\u{200b}', '\u{202f}', '\u{3000}'];
const QUOTES: [char; 9] = ['“', '”', '„', '‟', '‘', '’', '‚', '«', '»'];
const DASHES: [char; 3] = ['–', '—', '−'];

/// Checks a scalar that YAML has read as having no quotes.
pub(crate) fn check_plain_scalar(text: &str, is_key: bool, span: &Span) -> Result<(), Problem> {
    let chars: Vec<char> = text.chars().collect();
    for (index, &c) in chars.iter().enumerate() {
        if BLANKS.contains(&c) && space_would_be_syntax(&chars[..index], &chars[index + 1..]) {
            return Err(false_blank(span.part(index, 1), c));
        }
    }

    let Some((&first, rest)) = chars.split_first() else { return Ok(()) };
    // A key needs no closing quote: `“a: b”` is read as the key `“a`.
    let has_closing_quote = rest.last().is_some_and(|last| QUOTES.contains(last));
    if QUOTES.contains(&first) && (is_key || has_closing_quote) {
        return Err(false_quote(span.part(0, 1), first));
    }
    if DASHES.contains(&first) && rest.starts_with(&[' ']) {
        return Err(false_dash(span.part(0, 1), first));
    }
    Ok(())
}

/// A space is syntax at either end of a scalar, behind a leading `-` or any `:`, and before `#`.
fn space_would_be_syntax(before: &[char], after: &[char]) -> bool {
    matches!(before, [] | ['-'] | [.., ':']) || matches!(after, [] | ['#', ..])
}

/// Searches down to `last_line` for a look-alike that breaks the structure of what follows it: a
/// blank in the indentation or behind a key, or a dash before an item.
pub(crate) fn first_in_structure(source: &Arc<Source>, last_line: usize) -> Option<Problem> {
    for (line, text) in (1..=last_line).zip(source.text.lines()) {
        let mut previous = ' ';
        let mut is_in_indentation = true;
        for (index, c) in text.chars().enumerate() {
            if BLANKS.contains(&c) && (is_in_indentation || previous == ':') {
                return Some(false_blank(Span::new(source, line, index + 1, 1), c));
            }
            if DASHES.contains(&c) && is_in_indentation && text.chars().nth(index + 1) == Some(' ')
            {
                return Some(false_dash(Span::new(source, line, index + 1, 1), c));
            }
            // The dashes of list items count as indentation.
            is_in_indentation &= c == ' ' || c == '-';
            previous = c;
        }
    }
    None
}

fn false_blank(span: Span, blank: char) -> Problem {
    let what =
        format!("a whitespace character that is not a plain space (U+{:04X})", u32::from(blank));
    let remedy =
        "delete it and type a space; editors and web pages put such characters into copied text";
    Problem::new(span, what, remedy)
}

fn false_quote(span: Span, quote: char) -> Problem {
    let what = format!("`{quote}` is not a quote character in YAML");
    Problem::new(span, what, "write `\"`; word processors substitute such quotes")
}

fn false_dash(span: Span, dash: char) -> Problem {
    let what = format!("`{dash}` does not begin a list item");
    Problem::new(span, what, "write `-`; word processors substitute such dashes")
}

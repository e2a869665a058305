//! Characters that word processors, chats and web pages put in place of plain ones. They look right and mean nothing
//! to YAML.

use std::sync::Arc;

use crate::span::{Problem, Source, Span};

/// Blanks that do not part words in YAML.
const BLANKS: [char; 8] =
    ['\u{a0}', '\u{2002}', '\u{2003}', '\u{2007}', '\u{2009}', '\u{200b}', '\u{202f}', '\u{3000}'];
const QUOTES: [char; 9] = ['“', '”', '„', '‟', '‘', '’', '‚', '«', '»'];
const DASHES: [char; 3] = ['–', '—', '−'];

fn blank(span: Span, blank: char) -> Problem {
    Problem {
        span,
        what: format!(
            "a whitespace character that is not a plain space (U+{:04X})",
            u32::from(blank)
        ),
        remedy:
            "delete it and type a space; editors and web pages put such characters into copied text"
                .to_owned(),
    }
}

fn dash(span: Span, dash: char) -> Problem {
    Problem {
        span,
        what: format!("`{dash}` does not begin a list item"),
        remedy: "write `-`; word processors substitute such dashes".to_owned(),
    }
}

/// What is wrong with a scalar that has no quotes of YAML.
pub(super) fn in_scalar(text: &str, is_key: bool, span: &Span) -> Option<Problem> {
    let chars: Vec<char> = text.chars().collect();
    let (first, last) = (chars.first()?, chars.last()?);
    // Where a blank would part something: at the ends, behind `:` or a leading `-`, before `#`.
    let parts = |at: usize| {
        let before = at.checked_sub(1).map(|before| chars[before]);
        let after = chars.get(at + 1);
        before.is_none()
            || after.is_none()
            || before == Some(':')
            || after == Some(&'#')
            || at == 1 && before == Some('-')
    };
    if let Some(at) = (0..chars.len()).find(|at| BLANKS.contains(&chars[*at]) && parts(*at)) {
        return Some(blank(span.part(at, 1), chars[at]));
    }
    let quoted = QUOTES.contains(first) && (is_key || chars.len() > 1 && QUOTES.contains(last));
    if quoted {
        return Some(Problem {
            span: span.part(0, 1),
            what: format!("`{first}` is not a quote character in YAML"),
            remedy: "write `\"`; word processors substitute such quotes".to_owned(),
        });
    }
    let item = DASHES.contains(first) && chars.get(1) == Some(&' ');
    item.then(|| dash(span.part(0, 1), *first))
}

/// The first such blank in the indentation or behind a key, or such dash before an item, down to this line: what comes
/// after it is misunderstood.
pub(super) fn above(source: &Arc<Source>, line: usize) -> Option<Problem> {
    source.text.lines().take(line).enumerate().find_map(|(index, text)| {
        let mut before = ' ';
        let mut indent = true;
        for (column, c) in text.chars().enumerate() {
            if BLANKS.contains(&c) && (indent || before == ':') {
                return Some(blank(Span::new(source, index + 1, column + 1, 1), c));
            }
            if DASHES.contains(&c) && indent && text.chars().nth(column + 1) == Some(' ') {
                return Some(dash(Span::new(source, index + 1, column + 1, 1), c));
            }
            indent &= c == ' ' || c == '-';
            before = c;
        }
        None
    })
}

//! Breaks text into lines of a given width, without splitting what users read or copy as one.

use std::ops::Range;

use unicode_width::UnicodeWidthChar;

/// A label of at most this width, followed by two spaces, stands apart: further lines hang under
/// the text after it.
const MAX_LABEL_WIDTH: usize = 12;

/// The columns that `text` takes. ANSI styles take none.
pub fn width(text: &str) -> usize {
    let mut columns = 0;
    // A style runs from the escape character to the next `m`.
    let mut in_style = false;
    for c in text.chars() {
        if in_style || c == '\x1b' {
            in_style = c != 'm';
        } else {
            columns += c.width().unwrap_or(1);
        }
    }
    columns
}

/// Wraps each line of `text`, and indents its continuations. A word, a quantity, a command or a
/// quoted line of source code that is wider than `columns` stays whole.
pub fn wrap(text: &str, columns: usize) -> String {
    let mut input = text.split('\n').peekable();
    let mut wrapped = Vec::new();
    while let Some(line) = input.next() {
        // Wrapping would move a marker away from the place that it points at.
        let is_source = is_marker(line) || input.peek().is_some_and(|next| is_marker(next));
        if is_source || width(line) <= columns {
            wrapped.push(line.to_owned());
            continue;
        }
        let indent = hanging_indent(line);
        let lines = lines(line, columns, columns.saturating_sub(indent));
        wrapped.push(lines.join(&format!("\n{:indent$}", "")));
    }
    wrapped.join("\n")
}

/// Breaks one line into several, and always returns at least one.
pub fn lines(line: &str, first_columns: usize, later_columns: usize) -> Vec<&str> {
    let mut lines = Vec::new();
    // The bytes of the line that is being filled.
    let mut current = 0..0;
    for span in unbreakable_spans(line) {
        let room = if lines.is_empty() { first_columns } else { later_columns };
        if !current.is_empty() && width(&line[current.start..span.end]) > room {
            lines.push(&line[current]);
            current = span;
        } else {
            current.end = span.end;
        }
    }
    lines.push(&line[current]);
    lines
}

/// Breaks a long shell command into lines that end with a backslash.
pub fn continued(command: &str, columns: usize) -> String {
    const BACKSLASH: &str = " \\";
    const INDENT: &str = "    ";

    let spaces = breakable_spaces(command);
    let mut text = String::new();
    let mut start = 0;
    let mut room = columns;
    while width(command[start..].lines().next().unwrap_or_default()) > room {
        let mut candidates = spaces.iter().copied().filter(|&space| space > start);
        // If nothing fits, the line overflows as little as it can.
        let Some(nearest) = candidates.next() else { break };
        let fits = |&space: &usize| width(&command[start..space]) + BACKSLASH.len() <= room;
        let end = candidates.rfind(fits).unwrap_or(nearest);

        text.extend([&command[start..end], BACKSLASH, "\n", INDENT]);
        start = end + 1;
        room = columns.saturating_sub(INDENT.len());
    }
    text + &command[start..]
}

/// The offsets of the spaces at which a command may break: outside quotes, and not between an
/// option and its value.
fn breakable_spaces(command: &str) -> Vec<usize> {
    let mut spaces = Vec::new();
    let mut open_quote = None;
    let mut word_start = 0;
    for (offset, c) in command.char_indices() {
        match (open_quote, c) {
            (None, '\'' | '"') if !command[..offset].ends_with('\\') => open_quote = Some(c),
            (Some(quote), _) if c == quote => open_quote = None,
            (None, ' ') => {
                let word = &command[word_start..offset];
                let value_follows = word.starts_with('-') && !command[offset..].starts_with(" -");
                if !word.is_empty() && !value_follows {
                    spaces.push(offset);
                }
                word_start = offset + 1;
            }
            _ => {}
        }
    }
    spaces
}

/// Cuts a line after the last whole word that fits, and marks the cut with an ellipsis.
pub fn shorten(line: &str, columns: usize) -> String {
    if width(line) <= columns {
        return line.to_owned();
    }
    let room = columns.saturating_sub(width(" …"));
    match lines(line, room, room)[0] {
        start if width(start) <= room => format!("{start} …"),
        _ => "…".to_owned(),
    }
}

/// Whether a line points into the one above it, as in `  |    ^^^`.
fn is_marker(line: &str) -> bool {
    line.trim_start_matches([' ', '|']).starts_with('^')
}

/// How far the continuations of a line are indented: to the end of its label, or else two columns
/// beyond the line itself.
fn hanging_indent(line: &str) -> usize {
    let text = line.trim_start_matches(' ');
    if let Some(gap) = text.find("  ") {
        let after_label = text[gap..].trim_start();
        let label_width = width(&line[..line.len() - after_label.len()]);
        if label_width <= MAX_LABEL_WIDTH {
            return label_width;
        }
    }
    let own_indent = line.len() - text.len();
    own_indent + 2
}

/// The byte ranges of what must stay on one line: a word, a quantity, a command, or code in
/// backticks.
fn unbreakable_spans(line: &str) -> Vec<Range<usize>> {
    let mut spans: Vec<Range<usize>> = Vec::new();
    let mut next_start = 0;
    let mut previous = "";
    let mut in_code = false;
    let mut in_command = false;
    for word in line.split(' ') {
        let start = next_start;
        let end = start + word.len();
        next_start = end + 1;
        if word.is_empty() {
            continue;
        }

        match spans.last_mut() {
            Some(span) if in_code || in_command || is_quantity(previous, word) => span.end = end,
            _ => spans.push(start..end),
        }

        // A command without backticks follows a colon, or fills its line, and ends at a semicolon.
        let command_may_begin = !in_code && (previous.is_empty() || previous.ends_with(':'));
        if command_may_begin && ["tidewire", "tidewire-edge", "curl"].contains(&word) {
            in_command = true;
        } else if word.ends_with(';') {
            in_command = false;
        }
        // A backtick opens code only if a later one closes it.
        if word.matches('`').count() % 2 == 1 {
            in_code = !in_code && line[end..].contains('`');
        }
        previous = word;
    }
    spans
}

/// Whether two words are a number and its unit.
fn is_quantity(number: &str, unit: &str) -> bool {
    const UNITS: [&str; 14] =
        ["B", "KiB", "MiB", "GiB", "TiB", "ns", "µs", "ms", "s", "min", "h", "days", "Hz", "%"];
    let unit = unit.split([',', ';', ':', '.', ')', '/']).next().unwrap_or_default();
    number.ends_with(|c: char| c.is_ascii_digit()) && UNITS.contains(&unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn styles_have_no_width_and_wide_characters_two() {
        assert_eq!(width("\x1b[1;31mmass\x1b[0m"), 4);
        assert_eq!(width("温度 µs"), 7);
    }

    #[test]
    fn continuations_hang() {
        assert_eq!(wrap("one two three four", 9), "one two\n  three\n  four");
        assert_eq!(wrap("  try: one two\n\nok\n", 10), "  try: one\n    two\n\nok\n");
        assert_eq!(wrap("warn  one two three", 13), "warn  one two\n      three");
    }

    #[test]
    fn what_users_copy_stays_whole() {
        for (text, whole) in [
            ("open http://plant.example:8080/a/b now", "http://plant.example:8080/a/b"),
            ("now run `tidewire verify -d run1` again", "`tidewire verify -d run1`"),
            ("next: tidewire info -d run1; or not", "tidewire info -d run1;"),
            ("it takes 1,234.5 MiB, or so", "1,234.5 MiB,"),
        ] {
            for columns in 0..text.len() {
                let wrapped = wrap(text, columns);
                assert!(wrapped.contains(whole) && wrapped.contains('\n'), "{wrapped}");
                assert!(wrapped.split_whitespace().eq(text.split_whitespace()), "{wrapped}");
            }
        }
        assert_eq!(wrap("a lone ` does not hold", 10), "a lone `\n  does not\n  hold");
    }

    #[test]
    fn a_command_is_continued_only_outside_quotes() {
        assert_eq!(
            continued("ab -d 'it'\\''s a b' c", 8),
            "ab \\\n    -d 'it'\\''s a b' \\\n    c"
        );
    }

    #[test]
    fn a_marker_stays_under_its_source() {
        let snippet = "3 | nodes: {pump: {knid: pump}}\n  |                ^^^^";
        assert_eq!(wrap(snippet, 10), snippet);
    }

    #[test]
    fn a_shortened_line_has_no_part_of_a_number() {
        assert_eq!(shorten("3 s  12,345 samples", 19), "3 s  12,345 samples");
        assert_eq!(shorten("3 s  12,345 samples", 12), "3 s …");
        assert_eq!(shorten("12,345,678", 5), "…");
    }
}

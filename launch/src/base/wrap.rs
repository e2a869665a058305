//! Breaks text into lines of a given width, without splitting what users read or copy as one.

use unicode_width::UnicodeWidthChar;

/// A label of at most this width, followed by two spaces, stands apart: further lines hang under the text after it.
const MAX_LABEL: usize = 12;

/// The columns that `text` takes. ANSI styles take none.
pub fn width(text: &str) -> usize {
    let mut in_style = false;
    let of = |c: char| {
        let is_hidden = in_style || c == '\x1b';
        in_style = is_hidden && c != 'm';
        if is_hidden { 0 } else { c.width().unwrap_or(1) }
    };
    text.chars().map(of).sum()
}

/// Wraps each line of `text`, and indents its continuations. A word, a quantity, a command or a quoted line of source code that is wider
/// than `columns` stays whole.
pub fn wrap(text: &str, columns: usize) -> String {
    let mut all = text.split('\n').peekable();
    let mut out = Vec::new();
    while let Some(line) = all.next() {
        let is_source = is_marker(line) || all.peek().is_some_and(|next| is_marker(next));
        if is_source || width(line) <= columns {
            out.push(line.to_owned());
            continue;
        }
        let indent = hanging_indent(line);
        let lines = lines(line, columns, columns.saturating_sub(indent));
        out.push(lines.join(&format!("\n{:indent$}", "")));
    }
    out.join("\n")
}

/// One line as several: the first has `first` columns, the others `rest`.
pub fn lines(line: &str, first: usize, rest: usize) -> Vec<&str> {
    let (mut out, mut start, mut end) = (Vec::new(), 0, 0);
    for (from, to) in units(line) {
        let room = if out.is_empty() { first } else { rest };
        if end > start && width(&line[start..to]) > room {
            out.push(&line[start..end]);
            start = from;
        }
        end = to;
    }
    out.push(&line[start..end]);
    out
}

/// Breaks a long command with backslashes: outside quotes, and not between an option and its value.
pub fn continued(command: &str, columns: usize) -> String {
    const BREAK: &str = " \\\n    ";
    const INDENT: usize = 4;
    let (mut breaks, mut quote, mut word) = (Vec::new(), None, 0);
    for (at, c) in command.char_indices() {
        match (quote, c) {
            (None, '\'' | '"') if !command[..at].ends_with('\\') => quote = Some(c),
            (Some(open), _) if c == open => quote = None,
            (None, ' ') => {
                let is_value = command[word..].starts_with('-') && !command[at..].starts_with(" -");
                breaks.extend((at > word && !is_value).then_some(at));
                word = at + 1;
            }
            _ => {}
        }
    }
    let (mut text, mut start, mut room) = (String::new(), 0, columns);
    while width(command[start..].lines().next().unwrap_or_default()) > room {
        let fits = |at: &&usize| **at > start && width(&command[start..**at]) + 2 <= room;
        let Some(&at) = breaks.iter().rfind(fits).or_else(|| breaks.iter().find(|at| **at > start))
        else {
            break;
        };
        text.extend([&command[start..at], BREAK]);
        (start, room) = (at + 1, columns.saturating_sub(INDENT));
    }
    text + &command[start..]
}

/// As much of a line as fits, in whole words.
pub fn shorten(line: &str, columns: usize) -> String {
    if width(line) <= columns {
        return line.to_owned();
    }
    let room = columns.saturating_sub(2);
    match lines(line, room, room)[0] {
        start if width(start) <= room => format!("{start} …"),
        _ => "…".to_owned(),
    }
}

/// Whether a line points into the one above it, as in `  |    ^^^`.
fn is_marker(line: &str) -> bool {
    line.trim_start_matches([' ', '|']).starts_with('^')
}

fn hanging_indent(line: &str) -> usize {
    let text = line.trim_start_matches(' ');
    let indent = line.len() - text.len();
    let label = text.find("  ").map(|at| line.len() - text[at..].trim_start().len());
    label.map(|end| width(&line[..end])).filter(|it| *it <= MAX_LABEL).unwrap_or(indent + 2)
}

/// The byte ranges between which a line may break.
fn units(line: &str) -> Vec<(usize, usize)> {
    let mut units: Vec<(usize, usize)> = Vec::new();
    let (mut at, mut before) = (0, "");
    let (mut in_code, mut in_command) = (false, false);
    for word in line.split(' ') {
        let (from, to) = (at, at + word.len());
        at = to + 1;
        if word.is_empty() {
            continue;
        }
        match units.last_mut() {
            Some(last) if in_code || in_command || is_quantity(before, word) => last.1 = to,
            _ => units.push((from, to)),
        }
        // A command without backticks follows a colon, or fills its line, and ends at a semicolon.
        let may_begin = !in_code && (before.is_empty() || before.ends_with(':'));
        in_command |= may_begin && ["tidewire", "curl"].contains(&word);
        in_command &= !word.ends_with(';');
        if word.matches('`').count() % 2 == 1 {
            in_code = !in_code && line[to..].contains('`');
        }
        before = word;
    }
    units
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

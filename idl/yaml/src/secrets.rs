//! Keeps passwords and secret URLs out of problems, which end up in logs.
//!
//! A file with a mistake may not parse, so this works on the words of its lines.

use crate::problem::Problem;
use crate::source::Source;
use crate::span::Span;

const SECRET_KEYS: [&str; 4] = ["password:", "secret:", "token:", "authorization:"];

/// A shorter value is hidden in its line, but would match ordinary words of a message.
const MIN_QUOTED_CHARS: usize = 3;

/// Whether a line has the key of a secret, or a URL with a password.
pub(crate) fn is_evident_in(line: &str) -> bool {
    let has_login = |rest: &str| {
        let login = rest.split(['/', ' ']).next().and_then(|authority| authority.split_once('@'));
        login.is_some_and(|(login, _)| login.contains(':'))
    };
    let lower_case = line.to_lowercase();
    SECRET_KEYS.iter().any(|key| lower_case.contains(key))
        || line.split("://").skip(1).any(has_login)
}

impl Problem {
    /// A copy whose line shows only its keys, and whose message quotes no value of `text`.
    #[doc(hidden)]
    pub fn without_values(&self, text: &str) -> Self {
        let mut line = self.span.text().to_owned();
        for (start, value) in values(self.span.text()).into_iter().rev() {
            line.replace_range(start..start + value.len(), &"*".repeat(value.chars().count()));
        }
        let source = Source::new(self.span.file(), &("\n".repeat(self.span.line - 1) + &line));

        let hidden = text.lines().flat_map(values).map(|(_, value)| value);
        let hidden = hidden.map(|value| value.trim_matches(['"', '\'', '*', '&', '!']));
        let mut hidden: Vec<&str> =
            hidden.filter(|value| value.len() >= MIN_QUOTED_CHARS).collect();
        hidden.sort_by_key(|value| std::cmp::Reverse(value.len()));
        Self {
            span: Span { source, ..self.span.clone() },
            what: without_quoted(&self.what, &hidden),
            remedy: self.remedy.clone(),
        }
    }
}

/// Replaces these values where a message has them between backticks.
fn without_quoted(message: &str, values: &[&str]) -> String {
    let mut pieces: Vec<String> = message.split('`').map(str::to_owned).collect();
    for quoted in pieces.iter_mut().skip(1).step_by(2) {
        for value in values {
            *quoted = quoted.replace(value, "…");
        }
    }
    pieces.join("`")
}

/// The words of a line that may be secret, each with its offset.
fn values(line: &str) -> Vec<(usize, &str)> {
    let mut values = Vec::new();
    let mut may_be_key = true;
    let mut start = 0;
    while let Some(first) = line[start..].chars().next() {
        if is_separator(first) {
            may_be_key |= matches!(first, '{' | ',');
            start += first.len_utf8();
            continue;
        }
        let word = first_word(&line[start..]);
        // A variable keeps its secret out of the file, unless it has a default.
        let is_variable = word.contains("${env:") && !word.contains(":-");
        let is_structure = word == "-" || (may_be_key && is_key(word));
        if !is_structure && !is_variable {
            values.push((start, word));
        }
        may_be_key &= word == "-";
        start += word.len();
    }
    values
}

fn is_separator(c: char) -> bool {
    c.is_whitespace() || "{}[],".contains(c)
}

/// The braces of `${…}` belong to their word.
fn first_word(text: &str) -> &str {
    let mut is_in_variable = false;
    for (index, c) in text.char_indices() {
        if c == '{' && text[..index].ends_with('$') {
            is_in_variable = true;
        } else if c == '}' && is_in_variable {
            is_in_variable = false;
        } else if is_separator(c) {
            return &text[..index];
        }
    }
    text
}

fn is_key(word: &str) -> bool {
    let name = word.strip_suffix(':');
    name.is_some_and(|name| name.chars().all(|c| c.is_alphanumeric() || "_-\"'".contains(c)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(line: &str, what: &str) -> String {
        let span = Span::new(&Source::new("a.yaml", &format!("first: 1\n{line}")), 2, 1, 1);
        Problem::new(span, what, "mend it").to_string()
    }

    #[test]
    fn a_line_with_a_secret_shows_only_its_keys() {
        assert_eq!(
            shown("- {url: mqtt://me:sésame@host, qos: 7}", "`mqtt://me:sésame@host` is wrong"),
            "a.yaml:2:1: `…` is wrong\n  |\n2 | - {url: *********************, qos: *}\n  | ^\n  = mend it"
        );
        assert!(!shown("password: open: sesame", "no").contains("open"));
        assert!(shown("password: ${env:SECRET}", "no").contains("password: ${env:SECRET}"));
        assert!(shown("url: mqtt://host:1883/a@b", "no").contains("mqtt://host:1883/a@b"));
    }
}

//! Regular expressions as InfluxDB reads them: translates Go's syntax to Rust's.
//!
//! Both come from RE2. They differ in what `\d`, `\w` and `\s` mean beyond ASCII, in brackets
//! inside of classes, in braces that repeat nothing and in `\Q…\E`.

use std::iter::Peekable;
use std::str::{Chars, FromStr};

use regex::RegexBuilder;

use crate::statement::Pattern;

/// The limit on the memory of one compiled pattern.
const MAX_COMPILED_BYTES: usize = 4 << 20;

/// The limit on the memory of all compiled patterns of a query together.
const MAX_TOTAL_BYTES: usize = 64 << 20;

/// The crate `regex` does not tell the size of a pattern, only whether it fits into a limit. So a
/// pattern is charged the first of these limits that it fits into, or else the maximum.
const SIZE_CLASSES: [usize; 2] = [4 << 10, 128 << 10];

/// Even the smallest pattern may use this much as a cache while it matches.
const MIN_CACHE_BYTES: usize = 64 << 10;

/// How far to look past a brace for the bounds of a repetition.
const MAX_REPETITION_CHARS: usize = 12;

/// Why a regular expression is rejected.
#[derive(Debug, thiserror::Error)]
pub(super) enum PatternError {
    #[error("it is too large")]
    TooLarge,
    #[error("all of them together are too large: join them into one, or send fewer")]
    OverBudget,
    #[error("{0}")]
    Syntax(String),
}

impl From<regex::Error> for PatternError {
    fn from(error: regex::Error) -> Self {
        if let regex::Error::CompiledTooBig(_) = error {
            return Self::TooLarge;
        }
        // The last line has the reason; those before it draw the pattern.
        let message = error.to_string();
        let reason = message.lines().last().unwrap_or_default();
        Self::Syntax(reason.trim_start_matches("error: ").to_owned())
    }
}

/// Limits the memory that the patterns of one query take.
#[derive(Default)]
pub(super) struct PatternBudget {
    used_bytes: usize,
}

impl PatternBudget {
    /// Compiles a pattern, and charges its size class to the budget.
    pub fn compile(&mut self, text: &str) -> Result<Pattern, PatternError> {
        for limit in SIZE_CLASSES {
            if let Ok(pattern) = compile_within(text, limit) {
                self.charge(limit)?;
                return Ok(pattern);
            }
        }
        let pattern = compile(text)?;
        self.charge(MAX_COMPILED_BYTES)?;
        Ok(pattern)
    }

    fn charge(&mut self, bytes: usize) -> Result<(), PatternError> {
        self.used_bytes += bytes;
        if self.used_bytes > MAX_TOTAL_BYTES { Err(PatternError::OverBudget) } else { Ok(()) }
    }
}

impl FromStr for Pattern {
    type Err = String;

    /// Parses what stands between the slashes. The error is a message for the user.
    fn from_str(text: &str) -> Result<Self, String> {
        compile(text).map_err(|error| error.to_string())
    }
}

fn compile(text: &str) -> Result<Pattern, PatternError> {
    compile_within(text, MAX_COMPILED_BYTES)
}

fn compile_within(text: &str, bytes: usize) -> Result<Pattern, PatternError> {
    let regex = RegexBuilder::new(&translate(text))
        .size_limit(bytes)
        .dfa_size_limit(bytes.max(MIN_CACHE_BYTES))
        .build()?;
    Ok(Pattern::new(text.to_owned(), regex))
}

fn translate(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 16);
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\\' => translate_escape(&mut chars, false, &mut out),
            '[' => translate_class(&mut chars, &mut out),
            '{' if !is_repetition(chars.clone()) => out.push_str("\\{"),
            c => out.push(c),
        }
    }
    out
}

/// Translates what follows a backslash.
fn translate_escape(chars: &mut Peekable<Chars<'_>>, in_class: bool, out: &mut String) {
    let Some(c) = chars.next() else {
        out.push('\\');
        return;
    };

    // In Go these classes and `\b` know only ASCII, and in Rust all of Unicode.
    let set = match c.to_ascii_lowercase() {
        'd' => "0-9",
        'w' => "0-9A-Za-z_",
        's' => r"\t\n\f\r ",
        _ => "",
    };
    match c {
        'd' | 'w' | 's' if in_class => out.push_str(set),
        'd' | 'w' | 's' => out.extend(["[", set, "]"]),
        'D' | 'W' | 'S' => out.extend(["[^", set, "]"]),
        'b' if !in_class => out.push_str(r"(?-u:\b)"),
        // Rust would take `\<` and `\>` for the boundaries of a word.
        '<' | '>' => out.push(c),
        // All up to `\E` or the end is literal text.
        'Q' if !in_class => {
            let rest: String = chars.clone().collect();
            let body = rest.split("\\E").next().unwrap_or_default();
            out.push_str(&regex::escape(body));
            let terminator = if rest.len() > body.len() { "\\E" } else { "" };
            let skipped = body.chars().count() + terminator.len();
            chars.by_ref().take(skipped).for_each(drop);
        }
        c => out.extend(['\\', c]),
    }
}

/// Translates what follows an opening bracket, up to the closing one.
fn translate_class(chars: &mut Peekable<Chars<'_>>, out: &mut String) {
    out.push('[');
    if chars.next_if_eq(&'^').is_some() {
        out.push('^');
    }

    // A closing bracket at the very start is a member of the class.
    if chars.next_if_eq(&']').is_some() {
        out.push_str("\\]");
    }
    while let Some(c) = chars.next() {
        match c {
            ']' => {
                out.push(']');
                return;
            }
            '\\' => translate_escape(chars, true, out),
            '[' if chars.peek() == Some(&':') => {
                // The bracket that ends a named class such as `[:alpha:]` does not end this one.
                out.push('[');
                for c in chars.by_ref() {
                    out.push(c);
                    if c == ']' {
                        break;
                    }
                }
            }
            // Rust has nested classes and set operators, where Go has plain characters.
            '[' | '&' | '~' => out.extend(['\\', c]),
            c => out.push(c),
        }
    }
}

/// Whether a brace that was just passed begins `{2}`, `{2,}` or `{2,3}`.
fn is_repetition(chars: Peekable<Chars<'_>>) -> bool {
    let body: String = chars.take_while(|c| *c != '}').take(MAX_REPETITION_CHARS).collect();
    let (from, to) = body.split_once(',').unwrap_or((&body, "0"));
    let is_number = |text: &str| text.chars().all(|c| c.is_ascii_digit());
    !from.is_empty() && is_number(from) && is_number(to)
}

#[cfg(test)]
mod tests {
    use super::compile;

    #[test]
    fn goes_syntax_keeps_its_meaning() {
        for (pattern, text, found) in [
            (r"^\w+$", "größe", false),
            (r"^[\w]+$", "pump_4", true),
            (r"^\d$", "٣", false),
            (r"\bé", "é", false),
            ("[[]x", "[x", true),
            ("[]]", "]", true),
            ("^[[:alpha:]]$", "a", true),
            (r"\Qa.b\E$", "a.b", true),
            (r"\Qa.b\E$", "axb", false),
            ("a{b", "a{b", true),
            ("^a{2}$", "aa", true),
            (r"^\<\>$", "<>", true),
            ("(?i)PU", "pump", true),
            ("[a&&b]", "&", true),
            (r"^[\D]$", "x", true),
        ] {
            let compiled = compile(pattern).unwrap_or_else(|error| panic!("{pattern}: {error}"));
            assert_eq!(compiled.is_match(text), found, "{pattern} in {text}");
        }
        assert!(compile("(").is_err() && compile("a{999999}{999999}").is_err());
    }

    #[test]
    fn a_list_of_strings_is_recognised() {
        for (pattern, texts) in [
            ("^a$", Some(vec!["a"])),
            (r"^(a b|c\.d\/e|)$", Some(vec!["a b", "c.d/e", ""])),
            ("^a|b$", None),
            ("^(a|b)", None),
            (r"^\d$", None),
            (r"^a\$", None),
            ("^(a)(b)$", None),
            ("^(?i)a$", None),
            ("^a+$", None),
        ] {
            let found = compile(pattern).unwrap().texts();
            let texts: Option<Vec<String>> =
                texts.map(|texts| texts.into_iter().map(str::to_owned).collect());
            assert_eq!(found, texts, "{pattern}");
        }
    }
}

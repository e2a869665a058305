//! Regular expressions as InfluxDB reads them: translates Go's syntax to Rust's.
//!
//! Both come from RE2. They differ in what `\d`, `\w` and `\s` mean beyond ASCII, in brackets
//! inside of classes, in braces that repeat nothing and in `\Q…\E`.

use std::iter::Peekable;
use std::str::{Chars, FromStr};

use regex::RegexBuilder;

use crate::statement::Pattern;

const MAX_COMPILED_BYTES: usize = 4 << 20;

/// All compiled patterns of a query together.
const MAX_TOTAL_BYTES: usize = 64 << 20;

/// Memory that the patterns of one query have taken.
#[derive(Default)]
pub(super) struct Budget(usize);

impl Budget {
    /// As [`compile`]. A pattern counts with the smallest of a few size limits that it fits into.
    pub fn compile(&mut self, text: &str) -> Result<Pattern, String> {
        let mut limits = [4 << 10, 128 << 10].into_iter();
        let small = limits.find_map(|limit| Some((compile_within(text, limit).ok()?, limit)));
        let (pattern, bytes) = match small {
            Some(small) => small,
            None => (compile(text)?, MAX_COMPILED_BYTES),
        };
        self.0 += bytes;
        match self.0 > MAX_TOTAL_BYTES {
            true => {
                Err("all of them together are too large: join them into one, or send fewer".into())
            }
            false => Ok(pattern),
        }
    }
}

impl FromStr for Pattern {
    type Err = String;

    /// Parses what stands between the slashes. The error is a message for the user.
    fn from_str(text: &str) -> Result<Self, String> {
        compile(text)
    }
}

pub(crate) fn compile(text: &str) -> Result<Pattern, String> {
    compile_within(text, MAX_COMPILED_BYTES)
}

fn compile_within(text: &str, bytes: usize) -> Result<Pattern, String> {
    match RegexBuilder::new(&translate(text))
        .size_limit(bytes)
        .dfa_size_limit(bytes.max(64 << 10))
        .build()
    {
        Ok(regex) => Ok(Pattern::new(text.to_owned(), regex)),
        Err(regex::Error::CompiledTooBig(_)) => Err("it is too large".into()),
        // The last line has the reason; those before it draw the pattern.
        Err(error) => Err(error
            .to_string()
            .lines()
            .last()
            .unwrap_or_default()
            .trim_start_matches("error: ")
            .to_owned()),
    }
}

fn translate(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 16);
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\\' => escape(&mut chars, false, &mut out),
            '[' => class(&mut chars, &mut out),
            '{' if !repeats(chars.clone()) => out.push_str("\\{"),
            c => out.push(c),
        }
    }
    out
}

/// What follows a backslash.
fn escape(chars: &mut Peekable<Chars<'_>>, in_class: bool, out: &mut String) {
    let Some(c) = chars.next() else {
        out.push('\\');
        return;
    };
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
        '<' | '>' => out.push(c),
        'Q' if !in_class => {
            let rest: String = chars.clone().collect();
            let body = rest.split("\\E").next().unwrap_or_default();
            out.push_str(&regex::escape(body));
            let skipped = body.chars().count() + if rest.len() > body.len() { 2 } else { 0 };
            chars.by_ref().take(skipped).for_each(drop);
        }
        c => out.extend(['\\', c]),
    }
}

/// What follows an opening bracket, up to the closing one.
fn class(chars: &mut Peekable<Chars<'_>>, out: &mut String) {
    out.push('[');
    if chars.next_if_eq(&'^').is_some() {
        out.push('^');
    }
    if chars.next_if_eq(&']').is_some() {
        out.push_str("\\]");
    }
    while let Some(c) = chars.next() {
        match c {
            ']' => {
                out.push(']');
                return;
            }
            '\\' => escape(chars, true, out),
            '[' if chars.peek() == Some(&':') => {
                // [:alpha:]
                out.push('[');
                for c in chars.by_ref() {
                    out.push(c);
                    if c == ']' {
                        break;
                    }
                }
            }
            '[' | '&' | '~' => out.extend(['\\', c]),
            c => out.push(c),
        }
    }
}

/// Whether a brace that was just passed begins `{2}`, `{2,}` or `{2,3}`.
fn repeats(chars: Peekable<Chars<'_>>) -> bool {
    let body: String = chars.take_while(|c| *c != '}').take(12).collect();
    let (from, to) = body.split_once(',').unwrap_or((&body, "0"));
    let number = |text: &str| text.chars().all(|c| c.is_ascii_digit());
    !from.is_empty() && number(from) && number(to)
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

//! Scans the text of a Rhai script for two things that Rhai's compiler does not report.
//!
//! A call of an unknown function would only fail once a row reaches it, so calls are checked when
//! the rules are loaded. And divisions are located, so that they can be rewritten as float
//! divisions.

use std::iter::Peekable;
use std::str::CharIndices;

use tidewire_yaml::suggest;

/// The functions that Rhai's packages and `engine` provide.
const FUNCTIONS: &str = "\
    E PI abs acos acosh all append asin asinh atan atanh bits bytes call ceiling chars chop \
    clear contains cos cosh crop curry dedup drain drop end ends_with exp extract fail fill_with \
    filter find find_map floor for_each fraction get get_bit get_bits hypot index_of insert int \
    is_anonymous is_def_fn is_def_var is_empty is_even is_exclusive is_finite is_inclusive \
    is_infinite is_nan is_odd is_zero keys len ln log make_lower make_upper map max min mixin \
    name order order_by order_desc pad parse_float parse_int pop push range reduce reduce_rev \
    remove replace retain reverse round set set_bit set_bits shift sign sin sinh some sort \
    sort_by sort_desc splice split split_rev sqrt start starts_with sub_string tan tanh \
    to_binary to_chars to_debug to_degrees to_float to_int to_json to_lower to_radians to_string \
    to_upper trim truncate type_of values";

/// Words that may precede a parenthesis without being a function.
const KEYWORDS: &str =
    "if else while until loop do for in switch return throw try catch let const fn Fn";

/// What a script contains outside comments and strings.
#[derive(Debug, Default)]
pub struct ScannedScript {
    calls: Vec<FunctionCall>,
    defined_functions: Vec<String>,
    /// The byte offset of each `/` operator.
    divisions: Vec<usize>,
}

#[derive(Debug, PartialEq)]
pub struct FunctionCall {
    pub name: String,
    /// The line and the column of the name, from 1.
    pub line: usize,
    pub column: usize,
}

impl ScannedScript {
    pub fn new(text: &str) -> Self {
        let mut script = Self::default();
        let mut scanner = Scanner { chars: text.char_indices().peekable(), line: 1, column: 0 };
        let mut follows_fn = false;
        while let Some((offset, character)) = scanner.next() {
            if character.is_whitespace() {
                continue;
            }
            if character.is_ascii_alphabetic() || character == '_' {
                let Scanner { line, column, .. } = scanner;
                let name = scanner.read_word(character);
                let is_definition = follows_fn;
                follows_fn = name == "fn";
                if scanner.is_before_parenthesis() {
                    if is_definition {
                        script.defined_functions.push(name);
                    } else {
                        script.calls.push(FunctionCall { name, line, column });
                    }
                }
                continue;
            }

            follows_fn = false;
            match (character, scanner.peek()) {
                ('"' | '`' | '\'', _) => scanner.skip_string(character),
                ('/', Some('/')) => scanner.skip_line(),
                ('/', Some('*')) => scanner.skip_block_comment(),
                ('/', _) => script.divisions.push(offset),
                _ => {}
            }
        }
        script
    }

    pub fn first_unknown_call(&self) -> Option<&FunctionCall> {
        self.calls
            .iter()
            .find(|call| !is_built_in(&call.name) && !self.defined_functions.contains(&call.name))
    }

    /// Rewrites each `a / b` in the scanned text as `a * 1.0 / b`. So 7 / 2 is 3.5, as in the rule
    /// `derive`, and not 3, as in Rhai.
    pub fn with_float_divisions(&self, text: &str) -> String {
        const TO_FLOAT: &str = "* 1.0 ";

        let mut rewritten =
            String::with_capacity(text.len() + TO_FLOAT.len() * self.divisions.len());
        let mut copied = 0;
        for &division in &self.divisions {
            rewritten += &text[copied..division];
            rewritten += TO_FLOAT;
            copied = division;
        }
        rewritten + &text[copied..]
    }
}

fn is_built_in(name: &str) -> bool {
    FUNCTIONS.split(' ').chain(KEYWORDS.split(' ')).any(|known| known == name)
}

impl FunctionCall {
    /// What to write instead of this unknown function.
    pub fn remedy(&self) -> String {
        match self.name.as_str() {
            "print" | "debug" => {
                "leave it out: `tidewire rules test` shows each row before and after".into()
            }
            "exit" => "write `return;`, `drop();` or `fail(\"why\");`".into(),
            name => suggest::remedy(name, &FUNCTIONS.split(' ').collect::<Vec<_>>()),
        }
    }
}

/// Reads characters, and tracks the line and the column of the last one.
struct Scanner<'t> {
    chars: Peekable<CharIndices<'t>>,
    line: usize,
    column: usize,
}

impl Scanner<'_> {
    /// Returns the next character with its byte offset.
    fn next(&mut self) -> Option<(usize, char)> {
        let (offset, character) = self.chars.next()?;
        if character == '\n' {
            self.line += 1;
            self.column = 0;
        } else {
            self.column += 1;
        }
        Some((offset, character))
    }

    fn peek(&mut self) -> Option<char> {
        self.chars.peek().map(|(_, character)| *character)
    }

    fn is_before_parenthesis(&self) -> bool {
        let mut ahead = self.chars.clone().map(|(_, character)| character);
        ahead.find(|character| !character.is_whitespace()) == Some('(')
    }

    /// Reads the rest of a word whose `first` character has been read.
    fn read_word(&mut self, first: char) -> String {
        let mut word = String::from(first);
        while let Some(character) = self.peek()
            && (character.is_alphanumeric() || character == '_')
        {
            word.push(character);
            self.next();
        }
        word
    }

    fn skip_string(&mut self, quote: char) {
        while let Some((_, character)) = self.next()
            && character != quote
        {
            if character == '\\' {
                self.next();
            }
        }
    }

    fn skip_line(&mut self) {
        while self.next().is_some_and(|(_, character)| character != '\n') {}
    }

    fn skip_block_comment(&mut self) {
        // The star of `/*` cannot also be that of `*/`.
        self.next();
        let mut follows_star = false;
        while let Some((_, character)) = self.next() {
            if follows_star && character == '/' {
                return;
            }
            follows_star = character == '*';
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_and_strings_are_not_code() {
        let text = "// sqr(1) / 2\nfn twice(x) { x * 2 } /* nope() / 2 */ if (a > 1) { b = twice (`no(1)`) / \"/(\\\"2)\".len(); }";
        let code = ScannedScript::new(text);
        assert_eq!(code.first_unknown_call(), None);
        assert_eq!(code.with_float_divisions(text), text.replace(") / \"", ") * 1.0 / \""));
        let code = ScannedScript::new("let a = 1;\n  b = a + sqr(2);");
        let call = code.first_unknown_call().unwrap();
        let remedy = call.remedy();
        assert_eq!((call.name.as_str(), call.line, call.column), ("sqr", 2, 11));
        assert!(remedy.contains("`sqrt`?"), "{remedy}");
    }
}

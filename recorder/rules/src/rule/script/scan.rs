//! Scans a script for what Rhai does not report: calls of unknown functions, and the positions of divisions.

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
pub struct Code {
    /// Functions that it calls, with line and column.
    calls: Vec<(String, usize, usize)>,
    /// Those that it defines.
    defined: Vec<String>,
    /// Byte offsets of its divisions.
    divisions: Vec<usize>,
}

impl Code {
    pub fn of(text: &str) -> Self {
        let mut code = Self::default();
        let mut read = Scanner { chars: text.char_indices().peekable(), line: 1, column: 0 };
        let mut before = String::new();
        while let Some((at, letter)) = read.next() {
            let (line, column) = (read.line, read.column);
            match (letter, read.chars.peek().map(|(_, next)| *next)) {
                ('"' | '`' | '\'', _) => read.text(letter),
                ('/', Some('/')) => while read.next().is_some_and(|(_, it)| it != '\n') {},
                ('/', Some('*')) => read.comment(),
                ('/', _) => code.divisions.push(at),
                ('a'..='z' | 'A'..='Z' | '_', _) => {
                    let mut name = String::from(letter);
                    let is_more = |(_, it): &(usize, char)| it.is_alphanumeric() || *it == '_';
                    while let Some((_, more)) = read.chars.next_if(is_more) {
                        read.column += 1;
                        name.push(more);
                    }
                    let next = read.chars.clone().find(|(_, it)| !it.is_whitespace());
                    if next.is_some_and(|(_, next)| next == '(') {
                        match before == "fn" {
                            true => code.defined.push(name.clone()),
                            false => code.calls.push((name.clone(), line, column)),
                        }
                    }
                    before = name;
                    continue;
                }
                _ if letter.is_whitespace() => continue,
                _ => {}
            }
            before.clear();
        }
        code
    }

    /// The first unknown function, with its line and column, and a remedy.
    pub fn unknown(&self) -> Option<(&str, usize, usize, String)> {
        let has = |all: &str, name: &str| all.split(' ').any(|known| known == name);
        let is_known = |name: &String| {
            has(FUNCTIONS, name) || has(KEYWORDS, name) || self.defined.contains(name)
        };
        let (name, line, column) = self.calls.iter().find(|(name, ..)| !is_known(name))?;
        let remedy = match &**name {
            "print" | "debug" => {
                "leave it out: `tidewire rules test` shows each row before and after".into()
            }
            "exit" => "write `return;`, `drop();` or `fail(\"why\");`".into(),
            _ => suggest::remedy(name, &FUNCTIONS.split(' ').collect::<Vec<_>>()),
        };
        Some((name, *line, *column, remedy))
    }

    /// Rewrites divisions as float divisions: 7 / 2 is 3.5, as in `derive`, and not 3, as in Rhai.
    pub fn exact(&self, text: &str) -> String {
        let (mut out, mut from) = (String::with_capacity(text.len() + 8 * self.divisions.len()), 0);
        for at in &self.divisions {
            out += &text[from..*at];
            out += "* 1.0 ";
            from = *at;
        }
        out + &text[from..]
    }
}

/// Characters with their positions.
struct Scanner<'t> {
    chars: Peekable<CharIndices<'t>>,
    line: usize,
    column: usize,
}

impl Scanner<'_> {
    fn next(&mut self) -> Option<(usize, char)> {
        let (at, letter) = self.chars.next()?;
        (self.line, self.column) = match letter {
            '\n' => (self.line + 1, 0),
            _ => (self.line, self.column + 1),
        };
        Some((at, letter))
    }

    /// Skips to the end of a string.
    fn text(&mut self, quote: char) {
        while let Some((_, letter)) = self.next().filter(|(_, it)| *it != quote) {
            if letter == '\\' {
                self.next();
            }
        }
    }

    fn comment(&mut self) {
        self.next();
        let mut last = ' ';
        while let Some((_, letter)) = self.next().filter(|(_, it)| !(last == '*' && *it == '/')) {
            last = letter;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_and_strings_are_not_code() {
        let text = "// sqr(1) / 2\nfn twice(x) { x * 2 } /* nope() / 2 */ if (a > 1) { b = twice (`no(1)`) / \"/(\\\"2)\".len(); }";
        let code = Code::of(text);
        assert_eq!(code.unknown(), None);
        assert_eq!(code.exact(text), text.replace(") / \"", ") * 1.0 / \""));
        let code = Code::of("let a = 1;\n  b = a + sqr(2);");
        let (name, line, column, remedy) = code.unknown().unwrap();
        assert_eq!((name, line, column), ("sqr", 2, 11));
        assert!(remedy.contains("`sqrt`?"), "{remedy}");
    }
}

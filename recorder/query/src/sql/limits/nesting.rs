//! Limits the nesting that the parser recurses over without counting it: types, `EXPLAIN EXPLAIN …`
//! and `INTERVAL INTERVAL …`.
//!
//! The check runs on the tokens, since parsing such a statement could already overflow the stack.

use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

pub(super) const MAX_NESTING: usize = 256;

/// `arrow_cast` parses a type from a string. The brackets in strings are only counted, not matched.
const MAX_BRACKETS_IN_STRINGS: usize = 16 * MAX_NESTING;

const ARROW_FUNCTION_PREFIX: &str = "arrow_";

/// Whether a statement nests more than [`MAX_NESTING`] deep.
pub(super) fn is_too_deep(tokens: &[TokenWithSpan]) -> bool {
    let mut nesting = Nesting::default();
    for TokenWithSpan { token, .. } in tokens {
        if matches!(token, Token::Whitespace(_)) {
            continue;
        }
        nesting.follow_brackets(token);
        nesting.follow_keywords(token);
        if nesting.depth() > MAX_NESTING || nesting.brackets_in_strings > MAX_BRACKETS_IN_STRINGS {
            return true;
        }
    }
    false
}

#[derive(PartialEq)]
enum Bracket {
    /// `(`, `[` or `{`.
    Plain,
    /// The `<` of a type such as `ARRAY<INT>`.
    Angle,
}

/// The nesting after some tokens.
#[derive(Default)]
struct Nesting {
    open: Vec<Bracket>,
    /// The last token was a keyword after which `<` opens a type.
    follows_type_keyword: bool,
    explains: usize,
    consecutive_intervals: usize,
    has_arrow_function: bool,
    /// The `(` in all literals since the first function that may parse a type.
    brackets_in_strings: usize,
}

impl Nesting {
    fn depth(&self) -> usize {
        self.open.len() + self.explains + self.consecutive_intervals
    }

    fn follow_brackets(&mut self, token: &Token) {
        match token {
            Token::LParen | Token::LBracket | Token::LBrace => self.open.push(Bracket::Plain),
            Token::Lt if self.follows_type_keyword => self.open.push(Bracket::Angle),
            Token::RParen | Token::RBracket | Token::RBrace => self.close_plain(),
            Token::Gt => self.close_angle(),
            Token::ShiftRight => {
                self.close_angle();
                self.close_angle();
            }
            Token::Word(word) => self.has_arrow_function |= is_arrow_function(&word.value),
            other if self.has_arrow_function => {
                self.brackets_in_strings += other.to_string().matches('(').count();
            }
            _ => {}
        }
    }

    /// Also closes any `<` that is still open within the bracket.
    fn close_plain(&mut self) {
        let opening = self.open.iter().rposition(|bracket| *bracket == Bracket::Plain);
        self.open.truncate(opening.unwrap_or(0));
    }

    /// A `>` without an open `<` is a comparison.
    fn close_angle(&mut self) {
        self.open.pop_if(|bracket| *bracket == Bracket::Angle);
    }

    fn follow_keywords(&mut self, token: &Token) {
        let keyword = match token {
            Token::Word(word) => word.keyword,
            _ => Keyword::NoKeyword,
        };
        if matches!(keyword, Keyword::EXPLAIN | Keyword::DESCRIBE) {
            self.explains += 1;
        }
        if keyword == Keyword::INTERVAL {
            self.consecutive_intervals += 1;
        } else {
            self.consecutive_intervals = 0;
        }
        self.follows_type_keyword =
            matches!(keyword, Keyword::ARRAY | Keyword::STRUCT | Keyword::MAP);
    }
}

fn is_arrow_function(name: &str) -> bool {
    let start = name.get(..ARROW_FUNCTION_PREFIX.len());
    start.is_some_and(|start| start.eq_ignore_ascii_case(ARROW_FUNCTION_PREFIX))
}

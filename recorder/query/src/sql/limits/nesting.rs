//! Nesting that the parser does not count, and recurses over: types, `EXPLAIN EXPLAIN …` and `INTERVAL INTERVAL …`.

use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

pub(super) const MAX_NESTING: usize = 256;

/// Whether a statement nests more than [`MAX_NESTING`] deep.
pub(super) fn is_too_deep(tokens: &[TokenWithSpan]) -> bool {
    // For each open bracket, whether it is the `<` of a type.
    let mut open: Vec<bool> = Vec::new();
    let (mut before, mut explains, mut intervals) = (Keyword::NoKeyword, 0, 0);
    let (mut has_arrow_type, mut in_strings) = (false, 0);
    for token in tokens.iter().map(|it| &it.token).filter(|it| !matches!(it, Token::Whitespace(_)))
    {
        let mut keyword = Keyword::NoKeyword;
        match token {
            Token::LParen | Token::LBracket | Token::LBrace => open.push(false),
            Token::Lt if matches!(before, Keyword::ARRAY | Keyword::STRUCT | Keyword::MAP) => {
                open.push(true)
            }
            Token::RParen | Token::RBracket | Token::RBrace => while open.pop() == Some(true) {},
            Token::Gt => drop(open.pop_if(|is_type| *is_type)),
            Token::ShiftRight => (0..2).for_each(|_| _ = open.pop_if(|is_type| *is_type)),
            Token::Word(word) => {
                keyword = word.keyword;
                has_arrow_type |=
                    word.value.get(..6).is_some_and(|it| it.eq_ignore_ascii_case("arrow_"));
            }
            // `arrow_cast` parses a type from a string.
            other if has_arrow_type => in_strings += other.to_string().matches('(').count(),
            _ => {}
        }
        explains += usize::from(matches!(keyword, Keyword::EXPLAIN | Keyword::DESCRIBE));
        intervals = if keyword == Keyword::INTERVAL { intervals + 1 } else { 0 };
        before = keyword;
        if open.len() + explains + intervals > MAX_NESTING || in_strings > 16 * MAX_NESTING {
            return true;
        }
    }
    false
}

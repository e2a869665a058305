//! Finds the operator `#` (XOR) without a space after it. The tokenizer takes it for the start of a
//! name, so `n #3` would select `n` under the alias `#3`.

use datafusion::sql::sqlparser::keywords::{Keyword, RESERVED_FOR_TABLE_ALIAS};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use super::words::precedes_name;

/// These keywords, and those that begin a clause, are followed by an operand, which may be a column
/// such as `#count`.
const BEFORE_OPERANDS: [Keyword; 18] = [
    Keyword::AND,
    Keyword::OR,
    Keyword::NOT,
    Keyword::BY,
    Keyword::DISTINCT,
    Keyword::ALL,
    Keyword::BETWEEN,
    Keyword::CASE,
    Keyword::WHEN,
    Keyword::THEN,
    Keyword::ELSE,
    Keyword::XOR,
    Keyword::LIKE,
    Keyword::ILIKE,
    Keyword::RLIKE,
    Keyword::REGEXP,
    Keyword::TO,
    Keyword::ZONE,
];

/// Splits a word such as `#3` into operator and operand, if it follows another operand.
pub(super) fn separate(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut separated: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for TokenWithSpan { token, span } in tokens {
        if let Some(operand) = right_operand(&token)
            && separated.last().is_some_and(ends_operand)
        {
            separated.push(TokenWithSpan { token: Token::Sharp, span });
            separated.push(TokenWithSpan { token: operand, span });
        } else {
            separated.push(TokenWithSpan { token, span });
        }
    }
    separated
}

/// What follows `#` in a word without quotes.
fn right_operand(token: &Token) -> Option<Token> {
    let Token::Word(word) = token else { return None };
    let operand = word.value.strip_prefix('#')?;
    if word.quote_style.is_some() || operand.is_empty() {
        return None;
    }
    if operand.bytes().all(|byte| byte.is_ascii_digit()) {
        return Some(Token::Number(operand.to_owned(), false));
    }
    Some(Token::make_word(operand, None))
}

fn ends_operand(token: &TokenWithSpan) -> bool {
    match &token.token {
        Token::Number(..) | Token::HexStringLiteral(_) | Token::Placeholder(_) => true,
        Token::RParen | Token::RBracket => true,
        Token::Word(word) if word.keyword == Keyword::END => true,
        Token::Word(word) => {
            !precedes_name(Some(token))
                && !BEFORE_OPERANDS.contains(&word.keyword)
                && !RESERVED_FOR_TABLE_ALIAS.contains(&word.keyword)
        }
        _ => false,
    }
}

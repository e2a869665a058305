//! What the passes over the tokens share.

use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Span, Token, TokenWithSpan};

use crate::error::QueryError;
use crate::sql::syntax::refusal::Checked;

/// A quoted word, another token and a missing one are no keyword.
pub(super) fn keyword(token: Option<&TokenWithSpan>) -> Keyword {
    match token.map(|it| &it.token) {
        Some(Token::Word(word)) => word.keyword,
        _ => Keyword::NoKeyword,
    }
}

/// Whether a word after this token is the name of something, even if it is a keyword.
pub(super) fn precedes_name(token: Option<&TokenWithSpan>) -> bool {
    token.is_some_and(|it| matches!(it.token, Token::Period | Token::Comma | Token::LParen))
        || matches!(keyword(token), Keyword::AS | Keyword::FROM | Keyword::JOIN | Keyword::SELECT)
}

pub(super) fn syntax_error<T>(span: Span, message: String, hint: &str) -> Checked<T> {
    Err(QueryError::Syntax {
        message,
        line: span.start.line,
        column: span.start.column,
        hint: Some(hint.to_owned()),
    })
}

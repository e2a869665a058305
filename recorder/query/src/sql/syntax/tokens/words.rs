//! Helpers for the passes over a statement's tokens: reading keywords, and reporting errors.

use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Span, Token, TokenWithSpan};

use crate::error::QueryError;
use crate::sql::syntax::refusal::Checked;

/// The keyword of a token. It is `NoKeyword` for a quoted word, any other token, and a missing one.
pub(super) fn keyword(token: Option<&TokenWithSpan>) -> Keyword {
    match token.map(|spanned| &spanned.token) {
        Some(Token::Word(word)) => word.keyword,
        _ => Keyword::NoKeyword,
    }
}

/// Whether a word after this token is the name of something, even if it is a keyword.
pub(super) fn precedes_name(token: Option<&TokenWithSpan>) -> bool {
    token.is_some_and(|spanned| {
        matches!(spanned.token, Token::Period | Token::Comma | Token::LParen)
    }) || matches!(keyword(token), Keyword::AS | Keyword::FROM | Keyword::JOIN | Keyword::SELECT)
}

pub(super) fn syntax_error<T>(span: Span, message: String, hint: &str) -> Checked<T> {
    Err(QueryError::Syntax {
        message,
        line: span.start.line,
        column: span.start.column,
        hint: Some(hint.to_owned()),
    })
}

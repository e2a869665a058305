//! Translates what the parser would misread or reject, before it sees the tokens. Their positions stay, for its errors.

mod from_first;
mod joins;
mod literals;
mod sharp;
mod words;

use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use super::refusal::Checked;

pub(in crate::sql) fn translate(mut tokens: Vec<TokenWithSpan>) -> Checked<Vec<TokenWithSpan>> {
    tokens.retain(|it| !matches!(it.token, Token::Whitespace(_)));
    let tokens = literals::translate(sharp::separate(tokens))?;
    let tokens = joins::translate(tokens)?;
    Ok(from_first::add_select(tokens))
}

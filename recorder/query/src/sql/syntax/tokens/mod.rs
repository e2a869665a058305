//! Translates what the parser would misread or reject, before it sees the tokens. Their positions
//! stay, for its errors.

mod from_first;
mod joins;
mod literals;
mod sharp;
mod words;

use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use super::refusal::Checked;

pub(in crate::sql) fn translate(mut tokens: Vec<TokenWithSpan>) -> Checked<Vec<TokenWithSpan>> {
    // The passes look at neighbouring tokens. Where a space matters, they compare positions.
    tokens.retain(|spanned| !matches!(spanned.token, Token::Whitespace(_)));
    // This comes before `literals`, which turns the separated `#` into XOR.
    let tokens = sharp::separate(tokens);
    let tokens = literals::translate(tokens)?;
    let tokens = joins::translate(tokens)?;
    Ok(from_first::add_select(tokens))
}

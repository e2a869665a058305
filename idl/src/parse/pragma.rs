//! Recognises the pragmas by which older IDL marks keys:
//!
//! ```text
//! #pragma keylist plant::Pump id, site.name
//! #pragma DCPS_DATA_KEY "plant::Pump id"
//! ```

use std::rc::Rc;

use super::lexer::{Token, TokenKind};

/// Takes the tokens after `#pragma`, and returns the type and its keys, separated by spaces. `None`
/// for any other pragma.
pub(super) fn key_list(tokens: &[Token]) -> Option<Rc<str>> {
    let (name, rest) = tokens.split_first()?;
    match (&**name.ident()?, rest) {
        ("DCPS_DATA_KEY", [Token { kind: TokenKind::Text(type_and_key), .. }]) => {
            Some(type_and_key.clone())
        }
        ("keylist", _) => Some(join_names(rest).into()),
        _ => None,
    }
}

/// Puts spaces only between names, so that `a::b` and `x.y` stay one word each.
fn join_names(tokens: &[Token]) -> String {
    let mut text = String::new();
    for token in tokens {
        let piece = match &token.kind {
            TokenKind::Ident(word) => &**word,
            TokenKind::Punct(",") => " ",
            TokenKind::Punct(punct) => punct,
            _ => "?",
        };
        let is_name = piece.starts_with(|c: char| c.is_alphanumeric() || c == '_');
        if is_name && !text.is_empty() && !text.ends_with([':', '.']) {
            text.push(' ');
        }
        text.push_str(piece);
    }
    text
}

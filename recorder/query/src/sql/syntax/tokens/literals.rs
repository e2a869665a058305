//! Translates the tokens of numbers and of some operators, and refuses likely typing errors.
//!
//! `1_000`, `0x1f`, `0o17` and `0b101` become plain integers, `**` becomes `^`, and `#` becomes
//! `XOR`. `5k` and `'a' 'b'` are errors, since the parser would take their second half for an
//! alias.

use datafusion::sql::sqlparser::keywords::{Keyword, RESERVED_FOR_TABLE_ALIAS};
use datafusion::sql::sqlparser::tokenizer::{Span, Token, TokenWithSpan};

use super::words::{keyword, syntax_error};
use crate::sql::syntax::refusal::Checked;

/// An integer of 64 bits has this many hexadecimal digits. A longer literal is bytes.
const MAX_HEX_DIGITS: usize = 16;

/// These keywords, and those that begin a clause, may follow a number without a space, since they
/// cannot be taken for its alias.
const AFTER_OPERANDS: [Keyword; 14] = [
    Keyword::AND,
    Keyword::OR,
    Keyword::NOT,
    Keyword::AS,
    Keyword::IS,
    Keyword::IN,
    Keyword::BETWEEN,
    Keyword::WHEN,
    Keyword::THEN,
    Keyword::ELSE,
    Keyword::ASC,
    Keyword::DESC,
    Keyword::PRECEDING,
    Keyword::FOLLOWING,
];

pub(super) fn translate(tokens: Vec<TokenWithSpan>) -> Checked<Vec<TokenWithSpan>> {
    let mut translated: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    let mut rest = tokens.into_iter();
    while let Some(TokenWithSpan { token, span }) = rest.next() {
        let next = rest.as_slice().first();
        let touching = next.filter(|next| next.span.start == span.end);
        let suffix = touching.and_then(|next| suffix(next, translated.last()));
        let token = match token {
            Token::Number(digits, is_long) => match suffix {
                None => Token::Number(without_separators(&digits, span)?, is_long),
                // `0b101` arrives as the number `0` and the word `b101`.
                Some(suffix) => {
                    let long_mark = if is_long { "L" } else { "" };
                    let integer = prefixed_integer(&format!("{digits}{long_mark}{suffix}"), span)?;
                    rest.next();
                    integer
                }
            },
            // The tokenizer does not tell `0x1f`, an integer, from `X'1f'`, bytes. Only their
            // widths differ.
            Token::HexStringLiteral(digits) if width(span) == digits.len() + "0x".len() => {
                let may_be_bytes = suffix.is_none() && !digits.is_empty() && !digits.contains('_');
                let is_too_long = digits.len() > MAX_HEX_DIGITS;
                if may_be_bytes && (is_too_long || is_compared(translated.last(), next)) {
                    Token::HexStringLiteral(digits)
                } else {
                    prefixed_integer(&format!("0x{digits}{}", suffix.unwrap_or_default()), span)?
                }
            }
            Token::SingleQuotedString(_)
                if next.is_some_and(|neighbour| {
                    matches!(neighbour.token, Token::SingleQuotedString(_))
                }) =>
            {
                let hint =
                    "separate them with a comma, join them with ||, or write AS before an alias";
                return syntax_error(span, "two strings follow each other".into(), hint);
            }
            Token::Mul if touching.is_some_and(|next| next.token == Token::Mul) => {
                rest.next();
                Token::Caret
            }
            Token::Sharp => Token::make_keyword("XOR"),
            other => other,
        };
        translated.push(TokenWithSpan { token, span });
    }
    Ok(translated)
}

/// The letters directly after a number, which the parser would take for an alias: it reads `5k` as
/// `5 AS k`.
fn suffix<'a>(next: &'a TokenWithSpan, before_number: Option<&TokenWithSpan>) -> Option<&'a str> {
    let Token::Word(word) = &next.token else { return None };
    // `min` is a keyword, but no unit.
    let is_unit = keyword(before_number) == Keyword::INTERVAL
        && !matches!(word.keyword, Keyword::NoKeyword | Keyword::MIN);
    let is_separate = word.quote_style.is_some()
        || is_unit
        || AFTER_OPERANDS.contains(&word.keyword)
        || RESERVED_FOR_TABLE_ALIAS.contains(&word.keyword);
    if is_separate { None } else { Some(&word.value) }
}

/// Whether the literal between these tokens is the whole right side of `=` or `<>`. Then
/// `hexadecimal` decides on its type.
fn is_compared(before: Option<&TokenWithSpan>, after: Option<&TokenWithSpan>) -> bool {
    let ends_operand = after.is_none_or(|neighbour| match &neighbour.token {
        Token::Word(word) => word.keyword != Keyword::XOR,
        other => matches!(other, Token::RParen | Token::Comma | Token::SemiColon),
    });
    ends_operand
        && before.is_some_and(|neighbour| {
            matches!(neighbour.token, Token::Eq | Token::DoubleEq | Token::Neq)
        })
}

fn width(span: Span) -> usize {
    span.end.column.saturating_sub(span.start.column) as usize
}

/// `1000` for `1_000`.
fn without_separators(number: &str, span: Span) -> Checked<String> {
    let is_digit = |character: char| character.is_ascii_digit();
    let are_between_digits = number.match_indices('_').all(|(offset, _)| {
        number[..offset].ends_with(is_digit) && number[offset + 1..].starts_with(is_digit)
    });
    if are_between_digits { Ok(number.replace('_', "")) } else { not_a_number(number, span) }
}

/// The integer of `0x1f`, `0o17` or `0b101`.
fn prefixed_integer(text: &str, span: Span) -> Checked<Token> {
    let lower_case = text.to_ascii_lowercase();
    let (radix, digits) = match lower_case.split_at_checked(2) {
        Some(("0x", digits)) => (16, digits),
        Some(("0o", digits)) => (8, digits),
        Some(("0b", digits)) => (2, digits),
        _ => return not_a_number(text, span),
    };
    match u64::from_str_radix(&digits.replace('_', ""), radix) {
        Ok(integer) => Ok(Token::Number(integer.to_string(), false)),
        Err(_) => syntax_error(
            span,
            format!("{text} is not an integer of 64 bits"),
            "write bytes as X'1f'",
        ),
    }
}

fn not_a_number<T>(text: &str, span: Span) -> Checked<T> {
    let hint = "write a duration as INTERVAL '5 minutes', AS before an alias, and double quotes around a name that begins with a digit";
    syntax_error(span, format!("{text} is not a number"), hint)
}

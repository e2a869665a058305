//! How tightly operators bind: as in PostgreSQL, where the parser's default differs.
//!
//! One exception keeps more statements valid: `~` and `@>` bind like `LIKE`, so that `a ~ b || c`
//! matches with the joined pattern.
//!
//! A higher number binds tighter. The parser gets these numbers through our dialect.

use datafusion::sql::sqlparser::ast::{Expr, UnaryOperator};
use datafusion::sql::sqlparser::dialect::Precedence;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::Token;

/// The precedence of `^`.
const POWER: u8 = 100;

/// The precedence of `||` and of the operators on bits.
const OTHER_OPERATORS: u8 = 70;

pub(in crate::sql) fn of_class(class: Precedence) -> u8 {
    match class {
        Precedence::Period => 200,
        Precedence::DoubleColon => 140,
        Precedence::AtTz => 110,
        Precedence::MulDivModOp => 90,
        Precedence::PlusMinus => 80,
        // `Caret` is also the class of the shifts.
        Precedence::Xor | Precedence::Ampersand | Precedence::Caret | Precedence::Pipe => {
            OTHER_OPERATORS
        }
        // A subscript ends at an operator that binds no tighter than this.
        Precedence::Colon => 65,
        Precedence::Between | Precedence::Like | Precedence::PgOther => 60,
        Precedence::Eq => 50,
        Precedence::Is => 40,
        Precedence::UnaryNot => 30,
        Precedence::And => 20,
        Precedence::Or => 10,
    }
}

/// The precedence of an operator that the parser has in another class than PostgreSQL, or in none.
pub(in crate::sql) fn of_token(token: &Token) -> Option<u8> {
    match token {
        Token::Caret => Some(POWER),
        Token::StringConcat => Some(OTHER_OPERATORS),
        Token::Tilde
        | Token::TildeAsterisk
        | Token::ExclamationMarkTilde
        | Token::ExclamationMarkTildeAsterisk
        | Token::DoubleTilde
        | Token::DoubleTildeAsterisk
        | Token::ExclamationMarkDoubleTilde
        | Token::ExclamationMarkDoubleTildeAsterisk
        | Token::CaretAt => Some(of_class(Precedence::Like)),
        // The parser would take them for aliases. As operators, it reports them.
        Token::Word(word)
            if word.quote_style.is_none()
                && ["isnull", "notnull"]
                    .iter()
                    .any(|name| word.value.eq_ignore_ascii_case(name)) =>
        {
            Some(of_class(Precedence::Is))
        }
        _ => None,
    }
}

/// Parses a sign with its operand, if one is next. It binds tighter than `^`, so `-2 ^ 2` is 4.
pub(in crate::sql) fn parse_signed(parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
    let op = match parser.peek_token_ref().token {
        Token::Minus => UnaryOperator::Minus,
        Token::Plus => UnaryOperator::Plus,
        _ => return None,
    };
    parser.advance_token();
    Some(parser.parse_subexpr(POWER).map(|operand| Expr::UnaryOp { op, expr: Box::new(operand) }))
}

//! Passes, translates or refuses each binary and unary operator that the parser knows.
//!
//! The matches have no `_` arm, so that a new operator fails to compile until it is decided on. An
//! arm that yields a text refuses its operators, with that text as the hint.

use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, UnaryOperator};

use super::nodes::{call, double, take};
use super::refusal::{Checked, refuse};
use super::rows;

pub(super) const READ_MEMBERS: &str = "read members and elements as a.b and a[0]";
const FIND_FUNCTION: &str = "SHOW FUNCTIONS lists the functions that may replace it";

/// Returns what takes the place of the operation, if the planner would not execute it as it is.
pub(super) fn translate_binary(
    left: &mut Expr,
    op: &BinaryOperator,
    right: &mut Expr,
) -> Checked<Option<Expr>> {
    use BinaryOperator as Op;
    if let Some(split) = rows::split_comparison(left, op, right) {
        return Ok(Some(split));
    }
    let remedy = match op {
        Op::Plus
        | Op::Minus
        | Op::Multiply
        | Op::Divide
        | Op::Modulo
        | Op::StringConcat
        | Op::Gt
        | Op::Lt
        | Op::GtEq
        | Op::LtEq
        | Op::Spaceship
        | Op::Eq
        | Op::NotEq
        | Op::And
        | Op::Or
        | Op::BitwiseOr
        | Op::PGRegexMatch
        | Op::PGRegexIMatch
        | Op::PGRegexNotMatch
        | Op::PGRegexNotIMatch
        | Op::PGLikeMatch
        | Op::PGILikeMatch
        | Op::PGNotLikeMatch
        | Op::PGNotILikeMatch
        | Op::AtArrow
        | Op::ArrowAt => return Ok(None),
        Op::BitwiseAnd
        | Op::Xor
        | Op::PGBitwiseXor
        | Op::PGBitwiseShiftLeft
        | Op::PGBitwiseShiftRight => {
            // PostgreSQL reads `a | b << 8` from left to right, and C shifts first. So neither
            // reading is safe.
            if matches!(left, Expr::BinaryOp { left: _, op: Op::BitwiseOr, right: _ }) {
                let remedy = format!("write a | (b {op} c) or (a | b) {op} c");
                return refuse(format_args!("a | b {op} c without brackets"), &remedy);
            }
            return Ok(None);
        }
        // This is the parser's name of `^`. The power of two integers is a float too, so that
        // `2 ^ -1` is a half.
        Op::BitwiseXor | Op::PGExp => {
            let operands = [double(take(left)), double(take(right))];
            return Ok(Some(Expr::Function(call("power", operands))));
        }
        Op::PGStartsWith => {
            return Ok(Some(Expr::Function(call("starts_with", [take(left), take(right)]))));
        }
        Op::DuckIntegerDivide | Op::MyIntegerDivide => {
            "a / b of two integers is an integer; for other numbers write floor(a / b)"
        }
        Op::Match | Op::Regexp => "write text ~ 'pattern'",
        Op::PGOverlap => "write array_has_any(a, b) for lists, or AND for conditions",
        Op::Overlaps => "write start1 < end2 AND start2 < end1",
        Op::Assignment => "compare with =, and name a column with AS",
        Op::Arrow
        | Op::LongArrow
        | Op::HashArrow
        | Op::HashLongArrow
        | Op::HashMinus
        | Op::AtQuestion
        | Op::Question
        | Op::QuestionAnd
        | Op::QuestionPipe => READ_MEMBERS,
        Op::AtAt
        | Op::Custom(_)
        | Op::PGCustomBinaryOperator(_)
        | Op::DoubleHash
        | Op::LtDashGt
        | Op::AndLt
        | Op::AndGt
        | Op::LtLtPipe
        | Op::PipeGtGt
        | Op::AndLtPipe
        | Op::PipeAndGt
        | Op::LtCaret
        | Op::GtCaret
        | Op::QuestionHash
        | Op::QuestionDash
        | Op::QuestionDashPipe
        | Op::QuestionDoublePipe
        | Op::At
        | Op::TildeEq => FIND_FUNCTION,
    };
    refuse(format_args!("the operator {op}"), remedy)
}

pub(super) fn check_unary(op: UnaryOperator) -> Checked {
    use UnaryOperator as Op;
    let remedy = match op {
        Op::Plus | Op::Minus | Op::Not => return Ok(()),
        Op::BitwiseNot => "write x XOR -1, or XOR with a mask",
        Op::BangNot => "write NOT",
        Op::PGAbs => "write abs(x)",
        Op::PGSquareRoot => "write sqrt(x)",
        Op::PGCubeRoot => "write cbrt(x)",
        Op::PGPostfixFactorial | Op::PGPrefixFactorial => "write factorial(x)",
        Op::AtDashAt | Op::DoubleAt | Op::Hash | Op::QuestionDash | Op::QuestionPipe => {
            FIND_FUNCTION
        }
    };
    refuse(format_args!("the operator {op} with one operand"), remedy)
}

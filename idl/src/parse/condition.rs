//! Evaluates the expression of an `#if` or `#elif`, after its macros were expanded.
//!
//! The rules are those of C: all values are integers, zero is false, and a name that is no macro is
//! zero. Unlike in C, both sides of `&&`, `||` and `?:` are evaluated.

use super::lexer::{Token, TokenKind};
use super::operator::apply_to_integers;

/// The evaluator recurses for each bracket and unary operator, so this bounds its stack.
const MAX_DEPTH: usize = 64;

/// The binary operators by *level*, from the loosest binding to the tightest.
const PRECEDENCE: &[&[&str]] = &[
    &["||"],
    &["&&"],
    &["|"],
    &["^"],
    &["&"],
    &["==", "!="],
    &["<", "<=", ">", ">="],
    &["<<", ">>"],
    &["+", "-"],
    &["*", "/", "%"],
];

/// Whether the expression holds. The error is the index of the token at which evaluation failed.
pub(crate) fn evaluate(tokens: &[Token]) -> Result<bool, usize> {
    let mut evaluator = ConditionEvaluator { tokens, position: 0, depth: 0 };
    match evaluator.ternary() {
        Some(value) if evaluator.position == tokens.len() => Ok(value != 0),
        _ => Err(evaluator.position),
    }
}

/// Each rule returns `None` on an error, and leaves `position` there.
struct ConditionEvaluator<'a> {
    tokens: &'a [Token],
    position: usize,
    depth: usize,
}

impl ConditionEvaluator<'_> {
    fn punct_at(&self, index: usize) -> Option<&'static str> {
        match self.tokens.get(index)?.kind {
            TokenKind::Punct(punct) => Some(punct),
            _ => None,
        }
    }

    fn eat_punct(&mut self, wanted: &[&'static str]) -> Option<&'static str> {
        let found = self.punct_at(self.position).filter(|found| wanted.contains(found))?;
        self.position += 1;
        Some(found)
    }

    /// Takes a binary operator that is among the `wanted`. The lexer leaves four of them in halves.
    fn eat_operator(&mut self, wanted: &[&'static str]) -> Option<&'static str> {
        let pair = match (self.punct_at(self.position), self.punct_at(self.position + 1)) {
            (Some("<"), Some("<")) => "<<",
            (Some(">"), Some(">")) => ">>",
            (Some("<"), Some("=")) => "<=",
            (Some(">"), Some("=")) => ">=",
            _ => return self.eat_punct(wanted),
        };
        if !wanted.contains(&pair) {
            return None;
        }
        self.position += 2;
        Some(pair)
    }

    /// Evaluates a whole expression, which may be `a ? b : c`.
    fn ternary(&mut self) -> Option<i128> {
        let condition = self.binary(0)?;
        if self.eat_punct(&["?"]).is_none() {
            return Some(condition);
        }
        let if_true = self.nested(Self::ternary)?;
        self.eat_punct(&[":"])?;
        let if_false = self.nested(Self::ternary)?;
        Some(if condition != 0 { if_true } else { if_false })
    }

    /// Evaluates an expression whose operators are of this level or a tighter one.
    fn binary(&mut self, level: usize) -> Option<i128> {
        let Some(operators) = PRECEDENCE.get(level) else { return self.nested(Self::unary) };
        let mut left = self.binary(level + 1)?;
        while let Some(op) = self.eat_operator(operators) {
            let right = self.binary(level + 1)?;
            left = apply(op, left, right)?;
        }
        Some(left)
    }

    fn nested(&mut self, rule: impl FnOnce(&mut Self) -> Option<i128>) -> Option<i128> {
        if self.depth >= MAX_DEPTH {
            return None;
        }
        self.depth += 1;
        let value = rule(self);
        self.depth -= 1;
        value
    }

    fn unary(&mut self) -> Option<i128> {
        match self.eat_punct(&["!", "-", "+", "~"]) {
            Some("!") => return Some(i128::from(self.nested(Self::unary)? == 0)),
            Some("-") => return self.nested(Self::unary)?.checked_neg(),
            Some("~") => return Some(!self.nested(Self::unary)?),
            Some(_) => return self.nested(Self::unary),
            None => {}
        }

        if self.eat_punct(&["("]).is_some() {
            let value = self.nested(Self::ternary)?;
            self.eat_punct(&[")"])?;
            return Some(value);
        }

        let value = match self.tokens.get(self.position)?.kind {
            TokenKind::Int(value) => value,
            TokenKind::Char(c) => i128::from(u32::from(c)),
            TokenKind::Ident(_) => 0,
            _ => return None,
        };
        self.position += 1;
        Some(value)
    }
}

fn apply(op: &str, left: i128, right: i128) -> Option<i128> {
    let holds = match op {
        "||" => left != 0 || right != 0,
        "&&" => left != 0 && right != 0,
        "==" => left == right,
        "!=" => left != right,
        "<" => left < right,
        "<=" => left <= right,
        ">" => left > right,
        ">=" => left >= right,
        _ => return apply_to_integers(op, left, right),
    };
    Some(i128::from(holds))
}

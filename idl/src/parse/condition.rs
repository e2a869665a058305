//! The expressions of `#if`.

use super::lexer::{Tok, Token};

/// Nesting of parentheses and unary operators.
const MAX_DEPTH: usize = 64;

/// Whether a line's expression holds; else the token that does not fit.
pub(crate) fn evaluate(tokens: &[Token]) -> Result<bool, usize> {
    let mut evaluator = Evaluator { tokens, at: 0, depth: 0 };
    match evaluator.choice() {
        Some(value) if evaluator.at == tokens.len() => Ok(value != 0),
        _ => Err(evaluator.at),
    }
}

/// Integers; a name that is no macro is 0, as in C.
struct Evaluator<'a> {
    tokens: &'a [Token],
    at: usize,
    depth: usize,
}

impl Evaluator<'_> {
    fn punct(&mut self, wanted: &[&'static str]) -> Option<&'static str> {
        let Some(Tok::Punct(p)) = self.tokens.get(self.at).map(|t| &t.tok) else { return None };
        let p = wanted.iter().find(|w| *w == p)?;
        self.at += 1;
        Some(p)
    }

    /// `<<` and `>>` are two tokens side by side.
    fn shift(&mut self) -> Option<&'static str> {
        let pair = self.tokens.get(self.at..self.at + 2)?;
        let op = match (&pair[0].tok, &pair[1].tok) {
            (Tok::Punct("<"), Tok::Punct("<")) => "<<",
            (Tok::Punct(">"), Tok::Punct(">")) => ">>",
            _ => return None,
        };
        self.at += 2;
        Some(op)
    }

    /// `a ? b : c`.
    fn choice(&mut self) -> Option<i128> {
        let condition = self.binary(0)?;
        if self.punct(&["?"]).is_none() {
            return Some(condition);
        }
        let yes = self.deeper(Self::choice)?;
        self.punct(&[":"])?;
        let no = self.deeper(Self::choice)?;
        Some(if condition != 0 { yes } else { no })
    }

    fn binary(&mut self, level: usize) -> Option<i128> {
        const SHIFTS: usize = 7;
        const LEVELS: &[&[&str]] = &[
            &["||"],
            &["&&"],
            &["|"],
            &["^"],
            &["&"],
            &["==", "!="],
            &["<", ">"],
            &[],
            &["+", "-"],
            &["*", "/", "%"],
        ];
        let Some(operators) = LEVELS.get(level) else { return self.deeper(Self::unary) };
        let mut left = self.binary(level + 1)?;
        loop {
            let op = if level == SHIFTS { self.shift() } else { self.punct(operators) };
            let Some(op) = op else { return Some(left) };
            let or_equal = matches!(op, "<" | ">") && self.punct(&["="]).is_some();
            let right = self.binary(level + 1)?;
            let bits = u32::try_from(right).ok().filter(|bits| *bits < 64);
            left = match (op, or_equal) {
                ("||", _) => i128::from(left != 0 || right != 0),
                ("&&", _) => i128::from(left != 0 && right != 0),
                ("|", _) => left | right,
                ("^", _) => left ^ right,
                ("&", _) => left & right,
                ("==", _) => i128::from(left == right),
                ("!=", _) => i128::from(left != right),
                ("<", false) => i128::from(left < right),
                ("<", true) => i128::from(left <= right),
                (">", false) => i128::from(left > right),
                (">", true) => i128::from(left >= right),
                ("<<", _) => left.checked_mul(1 << bits?)?,
                (">>", _) => left >> bits?,
                ("+", _) => left.checked_add(right)?,
                ("-", _) => left.checked_sub(right)?,
                ("*", _) => left.checked_mul(right)?,
                ("/", _) => left.checked_div(right)?,
                _ => left.checked_rem(right)?,
            };
        }
    }

    fn deeper(&mut self, f: impl FnOnce(&mut Self) -> Option<i128>) -> Option<i128> {
        if self.depth >= MAX_DEPTH {
            return None;
        }
        self.depth += 1;
        let value = f(self);
        self.depth -= 1;
        value
    }

    fn unary(&mut self) -> Option<i128> {
        match self.punct(&["!", "-", "+", "~"]) {
            Some("!") => return Some(i128::from(self.deeper(Self::unary)? == 0)),
            Some("-") => return self.deeper(Self::unary)?.checked_neg(),
            Some("~") => return Some(!self.deeper(Self::unary)?),
            Some(_) => return self.deeper(Self::unary),
            None => {}
        }
        if self.punct(&["("]).is_some() {
            let value = self.deeper(Self::choice)?;
            self.punct(&[")"])?;
            return Some(value);
        }
        let value = match self.tokens.get(self.at)?.tok {
            Tok::Int(value) => value,
            Tok::Char(c) => i128::from(u32::from(c)),
            Tok::Ident(_) => 0,
            _ => return None,
        };
        self.at += 1;
        Some(value)
    }
}

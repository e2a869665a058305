//! Parses and evaluates constant expressions (IDL 4.2, 7.4.1.4.3), as in bounds, labels and `const`
//! definitions. There is no syntax tree: each operator is applied as soon as its operands are read.

use tidewire_text::Decimal;

use super::Constant;
use super::cursor::{ParseResult, Parser};
use super::lexer::TokenKind;
use super::operator::{apply_binary, apply_unary};
use super::scope::{Symbol, unscoped};

/// The binary operators by *level*, from the loosest binding to the tightest.
const PRECEDENCE: &[&[&str]] =
    &[&["|"], &["^"], &["&"], &["<<", ">>"], &["+", "-"], &["*", "/", "%"]];

/// `TRUE` and `FALSE` in any case, as Cyclone DDS and OpenSplice take them. Only in upper case are
/// they keywords.
pub(crate) fn boolean(word: &str) -> Option<bool> {
    word.to_ascii_lowercase().parse().ok()
}

impl Constant {
    /// The value where a boolean is expected. There `True` is one even if an enumeration has such a
    /// literal.
    pub(super) fn boolean(&self) -> Option<bool> {
        match self {
            Self::Bool(value) => Some(*value),
            Self::Literal { name, .. } => boolean(name),
            _ => None,
        }
    }

    pub(super) fn decimal(&self) -> Option<Decimal> {
        match self {
            Self::Fixed(number) => Some(*number),
            Self::Int(units) => Some(Decimal { units: *units, scale: 0 }),
            Self::Float(number) => Decimal::parse(&number.to_string()),
            _ => None,
        }
    }
}

impl Parser<'_> {
    /// Evaluates the expression that starts here.
    pub fn expression(&mut self) -> ParseResult<Constant> {
        self.binary(0)
    }

    /// Takes the current operator if it belongs to this level.
    fn eat_operator(&mut self, level: usize) -> Option<&'static str> {
        let found = match (self.peek(), self.peek_at(1)) {
            (TokenKind::Punct("<"), TokenKind::Punct("<")) => "<<",
            (TokenKind::Punct(">"), TokenKind::Punct(">")) if self.has_shift_operand() => ">>",
            (TokenKind::Punct(punct), _) => *punct,
            _ => return None,
        };
        let op = PRECEDENCE.get(level)?.iter().find(|op| **op == found)?;

        // Each character of `<<` and `>>` is a token of its own.
        self.position += op.len();
        Some(op)
    }

    /// Evaluates an expression whose operators are of this level or a tighter one.
    fn binary(&mut self, level: usize) -> ParseResult<Constant> {
        if level == PRECEDENCE.len() {
            return self.nested(Self::unary);
        }
        let start = self.span();
        let mut left = self.binary(level + 1)?;
        while let Some(op) = self.eat_operator(level) {
            let right = self.binary(level + 1)?;
            let span = self.span_since(start);
            left = match apply_binary(op, left, right) {
                Ok(value) => value,
                Err(error) => return self.fail(span, error.to_string(), None),
            };
        }
        Ok(left)
    }

    /// Whether something to shift by follows the current `>>`. In `sequence<sequence<long, 4>>`
    /// nothing does: there it closes two brackets.
    fn has_shift_operand(&self) -> bool {
        matches!(self.peek_at(2), TokenKind::Int(_) | TokenKind::Punct("(" | "-" | "+" | "~"))
    }

    fn unary(&mut self) -> ParseResult<Constant> {
        let TokenKind::Punct(op @ ("-" | "+" | "~")) = *self.peek() else { return self.primary() };
        let start = self.span();
        self.advance();

        let operand = self.nested(Self::unary)?;
        match apply_unary(op, operand) {
            Ok(value) => Ok(value),
            Err(error) => self.fail(self.span_since(start), error.to_string(), None),
        }
    }

    /// Evaluates a literal, a name, or an expression in brackets.
    fn primary(&mut self) -> ParseResult<Constant> {
        let value = match self.peek().clone() {
            TokenKind::Int(v) => Constant::Int(v),
            TokenKind::Float(v) => Constant::Float(v),
            TokenKind::Fixed(v) => Constant::Fixed(v),
            TokenKind::Char(c) => Constant::Char(c),
            TokenKind::Text(first) => {
                // Neighbouring literals are one.
                let mut text = first.to_string();
                while let TokenKind::Text(more) = self.peek_at(1).clone() {
                    text.push_str(&more);
                    self.advance();
                }
                Constant::Text(text)
            }
            TokenKind::Ident(word) if &*word == "TRUE" => Constant::Bool(true),
            TokenKind::Ident(word) if &*word == "FALSE" => Constant::Bool(false),
            TokenKind::Punct("(") => {
                self.advance();
                let value = self.nested(Self::expression)?;
                self.expect(")")?;
                return Ok(value);
            }
            TokenKind::Ident(_) | TokenKind::Punct("::") => return self.named_constant(),
            _ => return self.fail_expected("a value"),
        };
        self.advance();
        Ok(value)
    }

    fn named_constant(&mut self) -> ParseResult<Constant> {
        let (name, span) = self.scoped_name("a constant")?;
        match (self.lookup(&name), boolean(&name)) {
            (Some((_, Symbol::Constant(value))), _) => return Ok(value),
            (_, Some(value)) => return Ok(Constant::Bool(value)),
            (Some((full_name, _)), _) => {
                return self.fail(span, format!("`{full_name}` is not a constant"), None);
            }
            (None, _) => {}
        }

        // `Color::RED` names a literal by its enumeration.
        if let Some((enumeration, literal)) = name.rsplit_once("::")
            && let Some(enumeration) = self.lookup_type(enumeration)
            && let Some(constant) = self.literal_constant(&enumeration, literal)
        {
            return Ok(constant);
        }

        let help = self.suggest_constant(&name);
        self.fail(span, format!("unknown constant `{name}`"), help)
    }

    fn suggest_constant(&self, unknown: &str) -> Option<String> {
        let mut names = vec!["TRUE", "FALSE"];
        for (name, symbol) in &self.symbols {
            if matches!(symbol, Symbol::Constant(_)) {
                names.push(unscoped(name));
            }
        }
        // The suggestion must not depend on the order of the hash map.
        names.sort_unstable();
        Self::did_you_mean(unknown, names)
    }
}

/// Spells a value for an error message.
pub(super) fn describe(value: &Constant) -> String {
    match value {
        Constant::Int(v) => v.to_string(),
        Constant::Float(v) => v.to_string(),
        Constant::Fixed(v) => v.to_string(),
        Constant::Bool(v) => if *v { "TRUE" } else { "FALSE" }.to_owned(),
        Constant::Text(text) => format!("{text:?}"),
        Constant::Char(c) => format!("{c:?}"),
        Constant::Literal { enumeration, name, .. } if enumeration.is_empty() => {
            format!("`{name}`")
        }
        Constant::Literal { enumeration, name, .. } => format!("`{enumeration}::{name}`"),
    }
}

//! Expressions.

use crate::error::SyntaxError;
use crate::parse::Parser;
use crate::parse::lexer::Token;
use crate::statement::{Expr, Literal, Name, Op, Type};
use crate::value::FieldType;

/// The operators of each level, longer ones first where one begins like another.
const OPERATORS: [&[Op]; 5] = [
    &[Op::Or],
    &[Op::And],
    &[
        Op::Equal,
        Op::NotEqual,
        Op::Matches,
        Op::NotMatches,
        Op::Less,
        Op::LessEqual,
        Op::Greater,
        Op::GreaterEqual,
    ],
    &[Op::Add, Op::Subtract, Op::BitOr, Op::BitXor],
    &[Op::Multiply, Op::Divide, Op::Remainder, Op::BitAnd],
];
/// Consecutive operators of one level, apart from AND and OR.
const MAX_CHAIN: usize = 200;

/// Whether a tree is higher than `levels`. This recurses no deeper than that.
fn is_higher(expr: &Expr, levels: usize) -> bool {
    let Some(below) = levels.checked_sub(1) else { return true };
    match expr {
        Expr::Binary(_, left, right) => is_higher(left, below) || is_higher(right, below),
        Expr::Call(_, arguments) => arguments.iter().any(|argument| is_higher(argument, below)),
        _ => false,
    }
}

impl Parser<'_> {
    pub(super) fn expr(&mut self) -> Result<Expr, SyntaxError> {
        let expr = self.deeper(|parser| parser.level(0))?;
        if is_higher(&expr, super::MAX_HEIGHT) {
            let message = format!("more than {} nested operators", super::MAX_HEIGHT);
            return Err(SyntaxError::new(self.span.clone(), message));
        }
        Ok(expr)
    }

    /// Operands joined by the left-associative operators of a level.
    fn level(&mut self, level: usize) -> Result<Expr, SyntaxError> {
        let Some(operators) = OPERATORS.get(level) else { return self.operand() };
        let first = self.level(level + 1)?;
        if level < 2 {
            // AND and OR may come by the thousand: a balanced tree keeps the depth small.
            let mut operands = vec![first];
            while self.accept(operators[0].symbol())? {
                operands.push(self.level(level + 1)?);
            }
            return Ok(balanced(operators[0], operands));
        }
        let mut left = first;
        for _ in 0..MAX_CHAIN {
            let Some(op) = self.operator(operators) else { return Ok(left) };
            self.next()?;
            let right = if matches!(op, Op::Matches | Op::NotMatches) {
                self.pattern()?.map(Expr::Pattern).ok_or_else(|| {
                    self.expected("a regular expression").help("write it between slashes: /^a.*/")
                })?
            } else {
                self.level(level + 1)?
            };
            left = Expr::Binary(op, Box::new(left), Box::new(right));
        }
        Err(SyntaxError::new(self.span.clone(), "too many operators in a row"))
    }

    fn operator(&self, operators: &[Op]) -> Option<Op> {
        if self.is("<>") && operators.contains(&Op::NotEqual) {
            return Some(Op::NotEqual);
        }
        operators.iter().copied().find(|op| self.is(op.symbol()))
    }

    fn operand(&mut self) -> Result<Expr, SyntaxError> {
        if self.accept("(")? {
            let expr = self.expr()?;
            self.expect(")")?;
            return Ok(expr);
        }
        if self.accept("*")? {
            return Ok(Expr::Star(self.star_kind()?));
        }
        if self.is("-") || self.is("+") {
            return self.deeper(Self::signed);
        }
        if self.accept("DISTINCT")? {
            if self.accept("(")? {
                return self.call("distinct".into());
            }
            let name = self.name("a field")?;
            return Ok(Expr::Call("distinct".into(), vec![self.reference(name)?]));
        }
        let literal = match &self.token {
            Token::Integer(value) => match i64::try_from(*value) {
                Ok(value) => Literal::Integer(value),
                Err(_) => Literal::Unsigned(*value),
            },
            Token::Float(value) => Literal::Float(*value),
            Token::Duration(ns) => Literal::Duration(*ns),
            Token::Text(text) => Literal::Text(text.clone()),
            Token::Value(literal) => literal.clone(),
            Token::Word(word) if word.eq_ignore_ascii_case("true") => Literal::Boolean(true),
            Token::Word(word) if word.eq_ignore_ascii_case("false") => Literal::Boolean(false),
            Token::Word(_) | Token::Quoted(_) => return self.named(),
            _ => return Err(self.expected("a field, a function or a value")),
        };
        self.next()?;
        Ok(Expr::Literal(literal))
    }

    /// A sign and its operand.
    fn signed(&mut self) -> Result<Expr, SyntaxError> {
        let negative = self.is("-");
        let span = self.span.clone();
        self.next()?;
        let operand = self.operand()?;
        if !negative {
            return Ok(operand);
        }
        Ok(match operand {
            Expr::Literal(Literal::Integer(value)) => {
                Expr::Literal(Literal::Integer(value.wrapping_neg()))
            }
            Expr::Literal(Literal::Float(value)) => Expr::Literal(Literal::Float(-value)),
            Expr::Literal(Literal::Duration(ns)) => {
                Expr::Literal(Literal::Duration(ns.wrapping_neg()))
            }
            Expr::Literal(Literal::Unsigned(value)) if value == 1 << 63 => {
                Expr::Literal(Literal::Integer(i64::MIN))
            }
            Expr::Literal(_) => {
                return Err(SyntaxError::new(span, "a sign must precede a number")
                    .help("integers go down to -9223372036854775808"));
            }
            operand => {
                let minus = Expr::Literal(Literal::Integer(-1));
                Expr::Binary(Op::Multiply, Box::new(minus), Box::new(operand))
            }
        })
    }

    /// A function, a field or a tag.
    fn named(&mut self) -> Result<Expr, SyntaxError> {
        let name = self.name("a field, a function or a value")?;
        if self.accept("(")? {
            return self.call(name.to_ascii_lowercase());
        }
        self.reference(name)
    }

    /// The rest of a name: `"a"."b"::type`
    fn reference(&mut self, mut name: String) -> Result<Expr, SyntaxError> {
        while self.accept(".")? {
            name.push('.');
            name.push_str(&self.name("a name")?);
        }
        if !self.accept("::")? {
            return Ok(Expr::Name(Name { name, kind: None }));
        }
        const TYPES: [FieldType; 5] = [
            FieldType::Float,
            FieldType::Integer,
            FieldType::Unsigned,
            FieldType::String,
            FieldType::Boolean,
        ];
        let kind = match TYPES.into_iter().find(|kind| self.is(kind.name())) {
            Some(kind) => Type::As(kind),
            None if self.is("tag") => Type::Tag,
            None if self.is("field") => Type::Field,
            None => {
                let syntax_error = self.expected("a type");
                let help = "there are tag, field, float, integer, unsigned, string and boolean";
                return Err(syntax_error.help(help));
            }
        };
        self.next()?;
        Ok(Expr::Name(Name { name, kind: Some(kind) }))
    }

    fn star_kind(&mut self) -> Result<Option<Type>, SyntaxError> {
        if !self.accept("::")? {
            return Ok(None);
        }
        if self.accept("tag")? {
            return Ok(Some(Type::Tag));
        }
        if self.accept("field")? {
            return Ok(Some(Type::Field));
        }
        Err(self.expected("`field` or `tag`"))
    }

    /// The arguments of a function, after the opening parenthesis.
    fn call(&mut self, name: String) -> Result<Expr, SyntaxError> {
        let mut args = Vec::new();
        if self.accept(")")? {
            return Ok(Expr::Call(name, args));
        }
        loop {
            args.push(match self.pattern()? {
                Some(pattern) => Expr::Pattern(pattern),
                None => self.expr()?,
            });
            if self.accept(")")? {
                return Ok(Expr::Call(name, args));
            }
            if !self.accept(",")? {
                return Err(self.expected("`,` or `)`"));
            }
        }
    }
}

fn balanced(op: Op, mut operands: Vec<Expr>) -> Expr {
    while operands.len() > 1 {
        let mut pairs = operands.into_iter();
        let mut joined = Vec::new();
        while let Some(left) = pairs.next() {
            joined.push(match pairs.next() {
                Some(right) => Expr::Binary(op, Box::new(left), Box::new(right)),
                None => left,
            });
        }
        operands = joined;
    }
    operands.pop().unwrap_or(Expr::Literal(Literal::Boolean(true)))
}

//! Parses expressions by recursive descent, with one step for each level of operator precedence.
//!
//! The planner and the executor recurse over the tree, so its height is limited here.

use crate::error::SyntaxError;
use crate::parse::Parser;
use crate::parse::lexer::Token;
use crate::statement::{Expr, Literal, Name, Op, Type};
use crate::value::FieldType;

/// The operators by level of precedence, the weakest first.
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

/// The first levels of [`OPERATORS`] are OR and AND, whose operands may be grouped in any way.
const ASSOCIATIVE_LEVELS: usize = 2;

/// The limit on consecutive operators of any other level. Each makes the tree one node higher.
const MAX_CHAIN_LENGTH: usize = 200;

/// A higher tree could overflow the stack. A chain of ANDs or ORs is balanced, and counts little.
const MAX_TREE_HEIGHT: usize = 250;

/// Whether a tree is higher than `levels`. This recurses no deeper than that.
fn is_higher_than(expr: &Expr, levels: usize) -> bool {
    let Some(below) = levels.checked_sub(1) else { return true };
    match expr {
        Expr::Binary(_, left, right) => is_higher_than(left, below) || is_higher_than(right, below),
        Expr::Call(_, arguments) => {
            arguments.iter().any(|argument| is_higher_than(argument, below))
        }
        _ => false,
    }
}

impl Parser<'_> {
    pub(super) fn expr(&mut self) -> Result<Expr, SyntaxError> {
        let expr = self.nested(|parser| parser.operator_chain(0))?;
        if is_higher_than(&expr, MAX_TREE_HEIGHT) {
            let message = format!("more than {MAX_TREE_HEIGHT} nested operators");
            return Err(SyntaxError::new(self.span.clone(), message));
        }
        Ok(expr)
    }

    /// Parses a column, a key of GROUP BY or an argument. These may be regular expressions.
    #[inline]
    pub(super) fn pattern_or_expr(&mut self) -> Result<Expr, SyntaxError> {
        match self.pattern()? {
            Some(pattern) => Ok(Expr::Pattern(pattern)),
            None => self.expr(),
        }
    }

    /// Parses operands that the operators of one level join. The operands have the higher levels.
    fn operator_chain(&mut self, level: usize) -> Result<Expr, SyntaxError> {
        let Some(operators) = OPERATORS.get(level) else { return self.operand() };
        let first = self.operator_chain(level + 1)?;
        if level < ASSOCIATIVE_LEVELS {
            // AND and OR may come by the thousand: a balanced tree keeps the depth small.
            let mut operands = vec![first];
            while self.accept(operators[0].symbol())? {
                operands.push(self.operator_chain(level + 1)?);
            }
            return Ok(balanced_tree(operators[0], operands));
        }

        let mut left = first;
        for _ in 0..MAX_CHAIN_LENGTH {
            let Some(op) = self.operator(operators) else { return Ok(left) };
            self.advance()?;
            let right = if matches!(op, Op::Matches | Op::NotMatches) {
                self.pattern()?.map(Expr::Pattern).ok_or_else(|| {
                    self.expected("a regular expression").help("write it between slashes: /^a.*/")
                })?
            } else {
                self.operator_chain(level + 1)?
            };
            left = Expr::Binary(op, Box::new(left), Box::new(right));
        }
        Err(SyntaxError::new(self.span.clone(), "too many operators in a row"))
    }

    /// The one of `operators` that comes next, without consuming it.
    fn operator(&self, operators: &[Op]) -> Option<Op> {
        if self.is_next("<>") && operators.contains(&Op::NotEqual) {
            return Some(Op::NotEqual);
        }
        operators.iter().copied().find(|op| self.is_next(op.symbol()))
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
        if self.is_next("-") || self.is_next("+") {
            return self.nested(Self::signed_operand);
        }
        if self.accept("DISTINCT")? {
            if self.accept("(")? {
                return self.call("distinct".into());
            }

            // `DISTINCT field` is another spelling of `distinct(field)`.
            let name = self.name("a field")?;
            return Ok(Expr::Call("distinct".into(), vec![self.rest_of_name(name)?]));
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
            Token::Word(_) | Token::Quoted(_) => return self.call_or_name(),
            _ => return Err(self.expected("a field, a function or a value")),
        };
        self.advance()?;
        Ok(Expr::Literal(literal))
    }

    /// A sign and its operand.
    fn signed_operand(&mut self) -> Result<Expr, SyntaxError> {
        let negative = self.is_next("-");
        let span = self.span.clone();
        self.advance()?;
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
            // Without its sign, the least integer is too large for an `i64`.
            Expr::Literal(Literal::Unsigned(value)) if value == i64::MIN.unsigned_abs() => {
                Expr::Literal(Literal::Integer(i64::MIN))
            }
            Expr::Literal(_) => {
                return Err(SyntaxError::new(span, "a sign must precede a number")
                    .help("integers go down to -9223372036854775808"));
            }
            operand => {
                // The syntax tree has no unary operators.
                let minus_one = Expr::Literal(Literal::Integer(-1));
                Expr::Binary(Op::Multiply, Box::new(minus_one), Box::new(operand))
            }
        })
    }

    /// A function, a field or a tag.
    fn call_or_name(&mut self) -> Result<Expr, SyntaxError> {
        let name = self.name("a field, a function or a value")?;
        if self.accept("(")? {
            return self.call(name.to_ascii_lowercase());
        }
        self.rest_of_name(name)
    }

    /// Parses the rest of a name whose first part was consumed: `"a"."b"::type`.
    fn rest_of_name(&mut self, mut name: String) -> Result<Expr, SyntaxError> {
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
        let kind = match TYPES.into_iter().find(|kind| self.is_next(kind.name())) {
            Some(kind) => Type::As(kind),
            None if self.is_next("tag") => Type::Tag,
            None if self.is_next("field") => Type::Field,
            None => {
                let syntax_error = self.expected("a type");
                let help = "there are tag, field, float, integer, unsigned, string and boolean";
                return Err(syntax_error.help(help));
            }
        };
        self.advance()?;
        Ok(Expr::Name(Name { name, kind: Some(kind) }))
    }

    /// Parses the `::tag` or `::field` that may follow a `*`.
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
            args.push(self.pattern_or_expr()?);
            if self.accept(")")? {
                return Ok(Expr::Call(name, args));
            }
            if !self.accept(",")? {
                return Err(self.expected("`,` or `)`"));
            }
        }
    }
}

/// Joins operands into a tree of logarithmic height, by pairing neighbours round after round.
fn balanced_tree(op: Op, mut operands: Vec<Expr>) -> Expr {
    while operands.len() > 1 {
        let mut unpaired = operands.into_iter();
        let mut joined = Vec::new();
        while let Some(left) = unpaired.next() {
            joined.push(match unpaired.next() {
                Some(right) => Expr::Binary(op, Box::new(left), Box::new(right)),
                None => left,
            });
        }
        operands = joined;
    }
    operands.pop().unwrap_or(Expr::Literal(Literal::Boolean(true)))
}

//! A recursive-descent parser.

use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::statement::Op;

use super::lexer::{Token, is_keyword, tokens};
use super::{Expr, Function, Kind, Literal, Parameter, Statement};
use crate::error::{Failure, Offset, Result};

/// Of nested brackets.
const MAX_DEPTH: usize = 50;
/// Variables and parameters in a query: their lookup is linear.
const MAX_NAMES: usize = 1000;

/// Operators by precedence, lowest first. All are left-associative.
const LEVELS: [&[(&str, Op)]; 3] = [
    &[
        ("==", Op::Equal),
        ("!=", Op::NotEqual),
        ("=~", Op::Matches),
        ("!~", Op::NotMatches),
        ("<", Op::Less),
        ("<=", Op::LessEqual),
        (">", Op::Greater),
        (">=", Op::GreaterEqual),
    ],
    &[("+", Op::Add), ("-", Op::Subtract)],
    &[("*", Op::Multiply), ("/", Op::Divide), ("%", Op::Remainder)],
];

/// Parses all statements of a query.
pub(crate) fn parse(text: &str) -> Result<Vec<Statement>> {
    let mut parser = Parser { tokens: tokens(text)?, next: 0, depth: 0, names: 0 };
    parser.statements(false)
}

struct Parser {
    tokens: Vec<(Token, Offset)>,
    next: usize,
    depth: usize,
    names: usize,
}

impl Parser {
    fn token(&self) -> &Token {
        &self.tokens[self.next].0
    }

    fn at(&self) -> Offset {
        self.tokens[self.next].1
    }

    /// Never advances past the last token.
    fn advance(&mut self) {
        self.next = (self.next + 1).min(self.tokens.len() - 1);
    }

    /// Looks ahead: whether the token this far after the next one is the given punctuation or keyword.
    fn comes(&self, behind: usize, wanted: &str) -> bool {
        match self.tokens.get(self.next + behind) {
            Some((Token::Punct(mark), _)) => *mark == wanted,
            Some((Token::Word(word), _)) => &**word == wanted,
            _ => false,
        }
    }

    fn is(&self, wanted: &str) -> bool {
        self.comes(0, wanted)
    }

    fn accept(&mut self, wanted: &str) -> bool {
        let found = self.is(wanted);
        if found {
            self.advance();
        }
        found
    }

    fn expected(&self, what: &str) -> Failure {
        Failure::new(self.at(), format!("expected {what}, found {}", self.token().describe()))
    }

    fn expect(&mut self, wanted: &str) -> Result<()> {
        if self.accept(wanted) { Ok(()) } else { Err(self.expected(&format!("`{wanted}`"))) }
    }

    fn word(&mut self, what: &str) -> Result<Arc<str>> {
        match self.token() {
            Token::Word(word) if !is_keyword(word) => {
                let word = word.clone();
                self.advance();
                Ok(word)
            }
            _ => Err(self.expected(what)),
        }
    }

    /// An identifier, or a quoted one.
    fn key(&mut self) -> Result<Arc<str>> {
        match self.token() {
            Token::Literal(Literal::Value(Value::Text(text))) => {
                let text = text.clone();
                self.advance();
                Ok(text)
            }
            _ => self.word("a name"),
        }
    }

    fn one_more_name(&mut self) -> Result<()> {
        self.names += 1;
        if self.names > MAX_NAMES {
            let message = format!("more than {MAX_NAMES} statements and parameters");
            return Err(Failure::new(self.at(), message));
        }
        Ok(())
    }

    /// Parses with the nesting depth increased by one.
    fn deeper<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth == MAX_DEPTH {
            let message = format!("more than {MAX_DEPTH} nested brackets");
            return Err(Failure::new(self.at(), message));
        }
        self.depth += 1;
        let result = read(self);
        self.depth -= 1;
        result
    }

    /// Statements up to the end, or to the brace that ends a function.
    fn statements(&mut self, in_function: bool) -> Result<Vec<Statement>> {
        let mut statements = Vec::new();
        loop {
            let is_over = matches!(self.token(), Token::End) || in_function && self.is("}");
            if is_over {
                return Ok(statements);
            }
            self.one_more_name()?;
            statements.push(self.statement(in_function)?);
        }
    }

    fn statement(&mut self, in_function: bool) -> Result<Statement> {
        if in_function && self.accept("return") {
            return Ok(Statement::Return(self.expression()?));
        }
        if !in_function && self.accept("package") {
            self.word("a name")?;
            return Ok(Statement::Setting);
        }
        if !in_function && self.accept("import") {
            let alias = match self.token() {
                Token::Word(_) => Some(self.word("a name")?),
                _ => None,
            };
            let Token::Literal(Literal::Value(Value::Text(path))) = self.token() else {
                return Err(self.expected("the path of a package in quotes"));
            };
            let path = path.clone();
            self.advance();
            let last = path.rsplit('/').next().unwrap_or_default().into();
            return Ok(Statement::Import { path, name: alias.unwrap_or(last) });
        }
        let is_option = !in_function && self.accept("option");
        let is_name = matches!(self.token(), Token::Word(word) if !is_keyword(word));
        if is_name && self.comes(1, "=") {
            let name = self.word("a name")?;
            self.advance();
            let value = self.expression()?;
            let is_location = is_option && *name == *"location";
            return Ok(if is_location {
                Statement::Location(value)
            } else {
                Statement::Assign(name, value)
            });
        }
        if is_option {
            self.word("a name")?;
            self.expect(".")?;
            self.word("a name")?;
            self.expect("=")?;
            self.expression()?;
            return Ok(Statement::Setting);
        }
        self.expression().map(Statement::Expression)
    }

    fn expression(&mut self) -> Result<Expr> {
        let at = self.at();
        if !self.accept("if") {
            return self
                .joined("or", Kind::Any, |parser| parser.joined("and", Kind::All, Self::logical));
        }
        self.deeper(|parser| {
            let test = parser.expression()?;
            parser.expect("then")?;
            let then = parser.expression()?;
            parser.expect("else")?;
            let other = parser.expression()?;
            Expr::new(at, Kind::If(Box::new([test, then, other])))
        })
    }

    /// Operands separated by a keyword.
    fn joined(
        &mut self,
        by: &str,
        kind: fn(Vec<Expr>) -> Kind,
        read: impl Fn(&mut Self) -> Result<Expr>,
    ) -> Result<Expr> {
        let at = self.at();
        let first = read(self)?;
        if !self.is(by) {
            return Ok(first);
        }
        let mut parts = vec![first];
        while self.accept(by) {
            parts.push(read(self)?);
        }
        Expr::new(at, kind(parts))
    }

    fn logical(&mut self) -> Result<Expr> {
        let at = self.at();
        let kind = match () {
            () if self.accept("not") => Kind::Not,
            () if self.accept("exists") => Kind::Exists,
            () => return self.binary(0),
        };
        let inner = self.deeper(Self::logical)?;
        Expr::new(at, kind(Box::new(inner)))
    }

    fn binary(&mut self, level: usize) -> Result<Expr> {
        let Some(operators) = LEVELS.get(level) else { return self.pipe() };
        let mut left = self.binary(level + 1)?;
        loop {
            let at = self.at();
            let Some((_, op)) = operators.iter().find(|(mark, _)| self.is(mark)) else {
                return Ok(left);
            };
            self.advance();
            let right = self.binary(level + 1)?;
            left = Expr::new(at, Kind::Binary(*op, Box::new(left), Box::new(right)))?;
        }
    }

    fn pipe(&mut self) -> Result<Expr> {
        let first = self.unary()?;
        let mut calls = Vec::new();
        while self.accept("|>") {
            let at = self.at();
            let call = self.unary()?;
            if !matches!(call.kind, Kind::Call(..)) {
                let invalid = Failure::new(at, "`|>` must be followed by a function call");
                return Err(invalid.help("write |> mean()"));
            }
            calls.push(call);
        }
        if calls.is_empty() {
            return Ok(first);
        }
        Expr::new(first.at, Kind::Pipe(Box::new(first), calls))
    }

    fn unary(&mut self) -> Result<Expr> {
        let at = self.at();
        if self.accept("-") {
            let inner = self.deeper(Self::unary)?;
            return Expr::new(at, Kind::Negate(Box::new(inner)));
        }
        if self.accept("+") {
            return self.deeper(Self::unary);
        }
        let mut expr = self.primary()?;
        loop {
            let at = self.at();
            let kind = if self.accept("(") {
                let arguments = self.deeper(|parser| parser.members(")"))?;
                // An error about a call names the function.
                let name = expr.at;
                expr = Expr::new(name, Kind::Call(Box::new(expr), arguments))?;
                continue;
            } else if self.accept(".") {
                Kind::Member(Box::new(expr), self.word("a name")?)
            } else if self.accept("[") {
                let Token::Literal(Literal::Value(Value::Text(_))) = self.token() else {
                    return Err(self.expected("the name of a column in quotes"));
                };
                let name = self.key()?;
                self.expect("]")?;
                Kind::Member(Box::new(expr), name)
            } else {
                return Ok(expr);
            };
            expr = Expr::new(at, kind)?;
        }
    }

    fn primary(&mut self) -> Result<Expr> {
        let at = self.at();
        if let Token::Literal(literal) = self.token() {
            let literal = literal.clone();
            self.advance();
            return Expr::new(at, Kind::Literal(literal));
        }
        if self.is("(") {
            return self.deeper(|parser| match parser.begins_function() {
                true => parser.function(),
                false => {
                    parser.advance();
                    let inner = parser.expression()?;
                    parser.expect(")")?;
                    Ok(inner)
                }
            });
        }
        if self.accept("[") {
            return self.deeper(|parser| {
                let mut items = Vec::new();
                while !parser.accept("]") {
                    items.push(parser.expression()?);
                    if !parser.accept(",") {
                        parser.expect("]")?;
                        break;
                    }
                }
                Expr::new(at, Kind::Array(items))
            });
        }
        if self.accept("{") {
            return self.deeper(|parser| {
                let with = match parser.comes(1, "with") {
                    true => {
                        let at = parser.at();
                        let name = parser.word("a name")?;
                        parser.advance();
                        Some(Box::new(Expr::new(at, Kind::Name(name))?))
                    }
                    false => None,
                };
                let members = parser.members("}")?;
                Expr::new(at, Kind::Record { with, members })
            });
        }
        let name = self.word("a value")?;
        Expr::new(at, Kind::Name(name))
    }

    /// `name: value, …` up to the closing bracket. A name alone is short for `name: name`.
    fn members(&mut self, end: &str) -> Result<Vec<(Arc<str>, Expr)>> {
        let mut members: Vec<(Arc<str>, Expr)> = Vec::new();
        while !self.accept(end) {
            let at = self.at();
            let name = self.key()?;
            if members.iter().any(|(known, _)| *known == name) {
                return Err(Failure::new(at, format!("`{name}` is given twice")));
            }
            let value = match self.accept(":") {
                true => self.expression()?,
                false => Expr::new(at, Kind::Name(name.clone()))?,
            };
            members.push((name, value));
            if !self.accept(",") {
                self.expect(end)?;
                break;
            }
        }
        Ok(members)
    }

    /// Whether `=>` follows the bracket that closes the next one.
    fn begins_function(&self) -> bool {
        let mut open = 0;
        for (at, (token, _)) in self.tokens[self.next..].iter().enumerate() {
            match token {
                Token::Punct("(") => open += 1,
                Token::Punct(")") => open -= 1,
                _ => {}
            }
            if open == 0 {
                return self.comes(at + 1, "=>");
            }
        }
        false
    }

    fn function(&mut self) -> Result<Expr> {
        let at = self.at();
        self.expect("(")?;
        let mut parameters = Vec::new();
        while !self.accept(")") {
            self.one_more_name()?;
            let name = self.word("the name of a parameter")?;
            let (mut default, mut piped) = (None, false);
            if self.accept("=") {
                piped = self.accept("<-");
                if !piped {
                    default = Some(self.expression()?);
                }
            }
            parameters.push(Parameter { name, default, piped });
            if !self.accept(",") {
                self.expect(")")?;
                break;
            }
        }
        self.expect("=>")?;
        let body = match self.accept("{") {
            true => {
                let body = self.statements(true)?;
                self.expect("}")?;
                body
            }
            false => vec![Statement::Return(self.expression()?)],
        };
        if !matches!(body.last(), Some(Statement::Return(_))) {
            let invalid = Failure::new(at, "this function returns nothing");
            return Err(invalid.help("end it with return …"));
        }
        Expr::new(at, Kind::Function(Arc::new(Function { parameters, body })))
    }
}

//! A recursive-descent parser from the tokens of a Flux query to its syntax tree.
//!
//! Each rule of the grammar is a method. From the loosest binding to the tightest, expressions are:
//! `if`, `or`, `and`, `not` and `exists`, the binary operators, `|>`, signs, calls and members, and
//! primary expressions.

use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::statement::Op;

use super::lexer::{Token, is_keyword, tokenize};
use super::{Expr, ExprKind, Function, Literal, Parameter, Statement};
use crate::error::{Failure, QueryOffset, Result};

/// The parser recurses for each bracket, prefix operator and `if`, so deeper nesting could overflow
/// the stack.
const MAX_NESTING: usize = 50;
/// The limit on statements and parameters. Each can define a name, and names are looked up by
/// linear search.
const MAX_NAMES: usize = 1000;

/// Operators by precedence, lowest first. All are left-associative.
const PRECEDENCE_LEVELS: [&[(&str, Op)]; 3] = [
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
    let mut parser = Parser { tokens: tokenize(text)?, next: 0, depth: 0, name_count: 0 };
    parser.statements(false)
}

struct Parser {
    /// The last token is always `End`.
    tokens: Vec<(Token, QueryOffset)>,
    /// The index of the next token.
    next: usize,
    depth: usize,
    name_count: usize,
}

impl Parser {
    fn peek(&self) -> &Token {
        &self.tokens[self.next].0
    }

    fn position(&self) -> QueryOffset {
        self.tokens[self.next].1
    }

    /// Never advances past the last token.
    fn advance(&mut self) {
        self.next = (self.next + 1).min(self.tokens.len() - 1);
    }

    /// Looks ahead: whether the token this far after the next one is the given punctuation or
    /// keyword.
    fn is_ahead(&self, distance: usize, wanted: &str) -> bool {
        match self.tokens.get(self.next + distance) {
            Some((Token::Punct(mark), _)) => *mark == wanted,
            Some((Token::Word(word), _)) => &**word == wanted,
            _ => false,
        }
    }

    fn is_next(&self, wanted: &str) -> bool {
        self.is_ahead(0, wanted)
    }

    /// Consumes the next token if it is this punctuation or keyword.
    fn accept(&mut self, wanted: &str) -> bool {
        let found = self.is_next(wanted);
        if found {
            self.advance();
        }
        found
    }

    fn expected(&self, what: &str) -> Failure {
        Failure::new(self.position(), format!("expected {what}, found {}", self.peek().describe()))
    }

    fn expect(&mut self, wanted: &str) -> Result<()> {
        if self.accept(wanted) { Ok(()) } else { Err(self.expected(&format!("`{wanted}`"))) }
    }

    /// Reads a word that is no keyword. `what` describes it in the error.
    fn identifier(&mut self, what: &str) -> Result<Arc<str>> {
        match self.peek() {
            Token::Word(word) if !is_keyword(word) => {
                let word = word.clone();
                self.advance();
                Ok(word)
            }
            _ => Err(self.expected(what)),
        }
    }

    /// An identifier, or a quoted one.
    fn member_name(&mut self) -> Result<Arc<str>> {
        match self.accept_string() {
            Some(name) => Ok(name),
            None => self.identifier("a name"),
        }
    }

    /// Consumes the next token if it is a string.
    fn accept_string(&mut self) -> Option<Arc<str>> {
        let Token::Literal(Literal::Value(Value::Text(text))) = self.peek() else { return None };
        let text = text.clone();
        self.advance();
        Some(text)
    }

    fn count_name(&mut self) -> Result<()> {
        self.name_count += 1;
        if self.name_count > MAX_NAMES {
            let message = format!("more than {MAX_NAMES} statements and parameters");
            return Err(Failure::new(self.position(), message));
        }
        Ok(())
    }

    /// Parses with the nesting depth increased by one.
    fn nested<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth == MAX_NESTING {
            let message = format!("more than {MAX_NESTING} nested brackets");
            return Err(Failure::new(self.position(), message));
        }
        self.depth += 1;
        let result = parse(self);
        self.depth -= 1;
        result
    }

    /// Statements up to the end, or to the brace that ends a function.
    fn statements(&mut self, in_function: bool) -> Result<Vec<Statement>> {
        let mut statements = Vec::new();
        loop {
            let is_over = matches!(self.peek(), Token::End) || (in_function && self.is_next("}"));
            if is_over {
                return Ok(statements);
            }
            self.count_name()?;
            statements.push(self.statement(in_function)?);
        }
    }

    fn statement(&mut self, in_function: bool) -> Result<Statement> {
        if in_function && self.accept("return") {
            return Ok(Statement::Return(self.expression()?));
        }
        if !in_function && self.accept("package") {
            self.identifier("a name")?;
            return Ok(Statement::Ignored);
        }
        if !in_function && self.accept("import") {
            return self.import();
        }

        let is_option = !in_function && self.accept("option");
        let is_name = matches!(self.peek(), Token::Word(word) if !is_keyword(word));
        if is_name && self.is_ahead(1, "=") {
            let name = self.identifier("a name")?;
            self.advance();
            let value = self.expression()?;
            let is_location = is_option && *name == *"location";
            return Ok(if is_location {
                Statement::Location(value)
            } else {
                Statement::Assign(name, value)
            });
        }

        // The options of packages are only checked for their syntax.
        if is_option {
            self.identifier("a name")?;
            self.expect(".")?;
            self.identifier("a name")?;
            self.expect("=")?;
            self.expression()?;
            return Ok(Statement::Ignored);
        }
        self.expression().map(Statement::Expression)
    }

    /// Parses what follows `import`. Without an alias, a package is named by the end of its path.
    fn import(&mut self) -> Result<Statement> {
        let alias = match self.peek() {
            Token::Word(_) => Some(self.identifier("a name")?),
            _ => None,
        };
        let Some(path) = self.accept_string() else {
            return Err(self.expected("the path of a package in quotes"));
        };
        let name = alias.unwrap_or_else(|| path.rsplit('/').next().unwrap_or_default().into());
        Ok(Statement::Import { path, name })
    }

    fn expression(&mut self) -> Result<Expr> {
        let position = self.position();
        if !self.accept("if") {
            return self.joined("or", ExprKind::Or, Self::conjunction);
        }
        self.nested(|parser| {
            let test = parser.expression()?;
            parser.expect("then")?;
            let then = parser.expression()?;
            parser.expect("else")?;
            let otherwise = parser.expression()?;
            Expr::new(position, ExprKind::If(Box::new([test, then, otherwise])))
        })
    }

    fn conjunction(&mut self) -> Result<Expr> {
        self.joined("and", ExprKind::And, Self::logical_prefix)
    }

    /// Operands separated by a keyword.
    fn joined(
        &mut self,
        keyword: &str,
        kind: fn(Vec<Expr>) -> ExprKind,
        parse: impl Fn(&mut Self) -> Result<Expr>,
    ) -> Result<Expr> {
        let position = self.position();
        let first = parse(self)?;
        if !self.is_next(keyword) {
            return Ok(first);
        }
        let mut parts = vec![first];
        while self.accept(keyword) {
            parts.push(parse(self)?);
        }
        Expr::new(position, kind(parts))
    }

    fn logical_prefix(&mut self) -> Result<Expr> {
        let position = self.position();
        let kind = if self.accept("not") {
            ExprKind::Not
        } else if self.accept("exists") {
            ExprKind::Exists
        } else {
            return self.binary(0);
        };
        let inner = self.nested(Self::logical_prefix)?;
        Expr::new(position, kind(Box::new(inner)))
    }

    /// Parses the operators of one of the [`PRECEDENCE_LEVELS`].
    fn binary(&mut self, level: usize) -> Result<Expr> {
        let Some(operators) = PRECEDENCE_LEVELS.get(level) else { return self.pipe() };
        let mut left = self.binary(level + 1)?;
        loop {
            let position = self.position();
            let Some((_, op)) = operators.iter().find(|(mark, _)| self.is_next(mark)) else {
                return Ok(left);
            };
            self.advance();
            let right = self.binary(level + 1)?;
            left = Expr::new(position, ExprKind::Binary(*op, Box::new(left), Box::new(right)))?;
        }
    }

    fn pipe(&mut self) -> Result<Expr> {
        let first = self.unary()?;
        let mut calls = Vec::new();
        while self.accept("|>") {
            let position = self.position();
            let call = self.unary()?;
            if !matches!(call.kind, ExprKind::Call(..)) {
                let failure = Failure::new(position, "`|>` must be followed by a function call");
                return Err(failure.help("write |> mean()"));
            }
            calls.push(call);
        }
        if calls.is_empty() {
            return Ok(first);
        }
        Expr::new(first.position, ExprKind::Pipe(Box::new(first), calls))
    }

    /// Parses signs, then a primary expression with any calls and member accesses after it.
    fn unary(&mut self) -> Result<Expr> {
        let position = self.position();
        if self.accept("-") {
            let inner = self.nested(Self::unary)?;
            return Expr::new(position, ExprKind::Negate(Box::new(inner)));
        }
        if self.accept("+") {
            return self.nested(Self::unary);
        }

        let mut expr = self.primary()?;
        loop {
            let mut position = self.position();
            let kind = if self.accept("(") {
                let arguments = self.nested(|parser| parser.members(")"))?;
                // An error about a call points at the function, not at the bracket.
                position = expr.position;
                ExprKind::Call(Box::new(expr), arguments)
            } else if self.accept(".") {
                ExprKind::Member(Box::new(expr), self.identifier("a name")?)
            } else if self.accept("[") {
                let Some(name) = self.accept_string() else {
                    return Err(self.expected("the name of a column in quotes"));
                };
                self.expect("]")?;
                ExprKind::Member(Box::new(expr), name)
            } else {
                return Ok(expr);
            };
            expr = Expr::new(position, kind)?;
        }
    }

    fn primary(&mut self) -> Result<Expr> {
        let position = self.position();
        if let Token::Literal(literal) = self.peek() {
            let literal = literal.clone();
            self.advance();
            return Expr::new(position, ExprKind::Literal(literal));
        }
        if self.is_next("(") {
            return self.nested(Self::function_or_group);
        }
        if self.accept("[") {
            return self.nested(|parser| parser.array(position));
        }
        if self.accept("{") {
            return self.nested(|parser| parser.record(position));
        }
        let name = self.identifier("a value")?;
        Expr::new(position, ExprKind::Name(name))
    }

    /// Parses a function or an expression in parentheses, which both begin with `(`.
    fn function_or_group(&mut self) -> Result<Expr> {
        if self.begins_function() {
            return self.function();
        }
        self.expect("(")?;
        let inner = self.expression()?;
        self.expect(")")?;
        Ok(inner)
    }

    /// Parses what follows the `[` at `position`.
    fn array(&mut self, position: QueryOffset) -> Result<Expr> {
        let mut items = Vec::new();
        while !self.accept("]") {
            items.push(self.expression()?);
            if !self.accept(",") {
                self.expect("]")?;
                break;
            }
        }
        Expr::new(position, ExprKind::Array(items))
    }

    /// Parses what follows the `{` at `position`.
    fn record(&mut self, position: QueryOffset) -> Result<Expr> {
        let mut base = None;
        if self.is_ahead(1, "with") {
            let base_position = self.position();
            let name = self.identifier("a name")?;
            self.advance();
            base = Some(Box::new(Expr::new(base_position, ExprKind::Name(name))?));
        }
        let members = self.members("}")?;
        Expr::new(position, ExprKind::Record { base, members })
    }

    /// `name: value, …` up to the closing bracket. A name alone is short for `name: name`.
    fn members(&mut self, end: &str) -> Result<Vec<(Arc<str>, Expr)>> {
        let mut members: Vec<(Arc<str>, Expr)> = Vec::new();
        while !self.accept(end) {
            let position = self.position();
            let name = self.member_name()?;
            if members.iter().any(|(earlier, _)| *earlier == name) {
                return Err(Failure::new(position, format!("`{name}` is given twice")));
            }
            let value = if self.accept(":") {
                self.expression()?
            } else {
                Expr::new(position, ExprKind::Name(name.clone()))?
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
        let mut open_brackets = 0;
        for (distance, (token, _)) in self.tokens[self.next..].iter().enumerate() {
            match token {
                Token::Punct("(") => open_brackets += 1,
                Token::Punct(")") => open_brackets -= 1,
                _ => {}
            }
            if open_brackets == 0 {
                return self.is_ahead(distance + 1, "=>");
            }
        }
        false
    }

    /// Parses `name`, `name=default` or `name=<-`.
    fn parameter(&mut self) -> Result<Parameter> {
        self.count_name()?;
        let name = self.identifier("the name of a parameter")?;
        let mut parameter = Parameter { name, default: None, is_piped: false };
        if self.accept("=") {
            if self.accept("<-") {
                parameter.is_piped = true;
            } else {
                parameter.default = Some(self.expression()?);
            }
        }
        Ok(parameter)
    }

    /// Parses `(parameters) => expression` or `(parameters) => { statements }`.
    fn function(&mut self) -> Result<Expr> {
        let position = self.position();
        self.expect("(")?;
        let mut parameters = Vec::new();
        while !self.accept(")") {
            parameters.push(self.parameter()?);
            if !self.accept(",") {
                self.expect(")")?;
                break;
            }
        }

        self.expect("=>")?;
        let body = if self.accept("{") {
            let body = self.statements(true)?;
            self.expect("}")?;
            body
        } else {
            vec![Statement::Return(self.expression()?)]
        };
        if !matches!(body.last(), Some(Statement::Return(_))) {
            let failure = Failure::new(position, "this function returns nothing");
            return Err(failure.help("end it with return …"));
        }
        Expr::new(position, ExprKind::Function(Arc::new(Function { parameters, body })))
    }
}

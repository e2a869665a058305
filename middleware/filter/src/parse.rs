//! Parses a filter expression (DDS 1.4, annex B.2.1) into a syntax tree, by recursive descent.
//!
//! ```text
//! disjunction   conjunction (OR conjunction)*
//! conjunction   factor (AND factor)*
//! factor        NOT factor | ( disjunction ) | predicate
//! predicate     term operator term | term LIKE term | term [NOT] BETWEEN term AND term
//! term          literal | %n | a.b[1] | Scope::NAME
//! ```

use std::ops::Range;

use tidewire_idl::cdr::FieldStep;

use crate::ast::{Expr, Op, Term, TermKind};
use crate::error::Problem;
use crate::lex::{Token, tokens};

/// The longest expression or parameter that is accepted.
const MAX_BYTES: usize = 64 << 10;

/// The parser recurses for each parenthesis and each NOT, so deeper nesting could overflow the
/// stack.
const MAX_DEPTH: usize = 64;

/// Parses a whole expression.
pub(crate) fn expression(text: &str) -> Result<Expr, Problem> {
    reject_select(text)?;
    let mut parser = Parser::new(text)?;
    if parser.peek() == &Token::End {
        let problem = Problem::new(0..0, "the expression is empty");
        return Err(
            problem.help("write a condition such as `speed > 3`; without a filter leave it out")
        );
    }

    let expr = parser.disjunction(0)?;
    match parser.peek() {
        Token::End => Ok(expr),
        Token::Name(name) if name.eq_ignore_ascii_case("order") => {
            let problem = Problem::new(parser.span(), "a filter has no ORDER BY");
            Err(problem.help("leave it out and sort what was taken"))
        }
        Token::Close => {
            let problem = Problem::new(parser.span(), "`)` without its `(`");
            Err(problem.help("remove it, or open it before"))
        }
        _ => Err(parser.expected("`AND`, `OR` or the end")),
    }
}

/// Recognises a whole SQL query, before the lexer fails on one of its characters, such as `*`.
fn reject_select(text: &str) -> Result<(), Problem> {
    let trimmed = text.trim_start();
    let word = trimmed.split(|c: char| !c.is_ascii_alphanumeric()).next().unwrap_or_default();
    // A field may be called `select`, too.
    let is_field = trimmed[word.len()..].trim_start().starts_with(['=', '<', '>', '.', '[']);
    let has_from = trimmed.to_ascii_lowercase().contains(" from ");

    if word.eq_ignore_ascii_case("select") && has_from && !is_field {
        let start = text.len() - trimmed.len();
        let problem = Problem::new(start..start + word.len(), "a filter has no SELECT");
        return Err(problem.help("write the condition alone; multi-topics are not supported"));
    }
    Ok(())
}

/// Parses the value of a parameter, which is a single term.
pub(crate) fn value(text: &str) -> Result<Term, Problem> {
    let mut parser = Parser::new(text)?;
    let term = parser.term()?;
    match (&term.kind, parser.peek()) {
        (TermKind::Parameter(_), _) => {
            Err(Problem::new(term.span, "a parameter cannot refer to another parameter"))
        }
        (_, Token::End) => Ok(term),
        _ => Err(parser.expected("the end")),
    }
}

struct Parser<'text> {
    text: &'text str,
    /// The tokens with their bytes in the text. The last one is `End`, which is never stepped over.
    tokens: Vec<(Token, Range<usize>)>,
    position: usize,
}

impl<'text> Parser<'text> {
    fn new(text: &'text str) -> Result<Self, Problem> {
        if text.len() > MAX_BYTES {
            let message = format!("{} bytes are too long, {MAX_BYTES} are allowed", text.len());
            return Err(Problem::new(MAX_BYTES..MAX_BYTES, message));
        }
        Ok(Self { text, tokens: tokens(text)?, position: 0 })
    }

    fn peek(&self) -> &Token {
        &self.tokens[self.position].0
    }

    fn span(&self) -> Range<usize> {
        self.tokens[self.position].1.clone()
    }

    /// The span from `start` to the end of the last token that was consumed.
    fn span_from(&self, start: usize) -> Range<usize> {
        let (_, last) = &self.tokens[self.position - 1];
        start..last.end
    }

    fn advance(&mut self) {
        if self.peek() != &Token::End {
            self.position += 1;
        }
    }

    /// Consumes the next token if it is this one, and returns whether it was.
    fn accept(&mut self, token: &Token) -> bool {
        let found = self.peek() == token;
        if found {
            self.advance();
        }
        found
    }

    fn expected(&self, what: &str) -> Problem {
        Problem::new(self.span(), format!("expected {what}, found {}", self.peek().describe()))
    }

    fn disjunction(&mut self, depth: usize) -> Result<Expr, Problem> {
        let mut operands = vec![self.conjunction(depth)?];
        while self.accept(&Token::Or) {
            operands.push(self.conjunction(depth)?);
        }
        Ok(join(operands, Expr::Or))
    }

    fn conjunction(&mut self, depth: usize) -> Result<Expr, Problem> {
        let mut operands = vec![self.factor(depth)?];
        while self.accept(&Token::And) {
            operands.push(self.factor(depth)?);
        }
        Ok(join(operands, Expr::And))
    }

    fn factor(&mut self, depth: usize) -> Result<Expr, Problem> {
        if depth >= MAX_DEPTH {
            let message = format!("conditions nest deeper than {MAX_DEPTH}");
            return Err(Problem::new(self.span(), message).help("remove some parentheses and NOTs"));
        }
        if self.accept(&Token::Not) {
            return Ok(Expr::Not(Box::new(self.factor(depth + 1)?)));
        }

        let open = self.span();
        if self.accept(&Token::Open) {
            let inner = self.disjunction(depth + 1)?;
            if self.peek() == &Token::End {
                return Err(Problem::new(open, "`(` is never closed").help("add `)`"));
            }
            if !self.accept(&Token::Close) {
                return Err(self.expected("`AND`, `OR` or `)`"));
            }
            return Ok(inner);
        }
        self.predicate()
    }

    fn predicate(&mut self) -> Result<Expr, Problem> {
        let left = self.term()?;
        let op = match self.peek() {
            Token::Equal => Op::Equal,
            Token::NotEqual => Op::NotEqual,
            Token::Less => Op::Less,
            Token::LessEqual => Op::LessEqual,
            Token::Greater => Op::Greater,
            Token::GreaterEqual => Op::GreaterEqual,
            Token::Like => {
                self.advance();
                return Ok(Expr::Like { text: left, pattern: self.term()? });
            }
            Token::Not | Token::Between => return self.between(left),
            _ => {
                let problem = self.expected("a comparison (= <> < <= > >= LIKE BETWEEN)");
                return Err(match &left.kind {
                    TermKind::Path(_) => problem.help("for a boolean, write `field = TRUE`"),
                    _ => problem,
                });
            }
        };
        self.advance();
        Ok(Expr::Compare { left, op, right: self.term()? })
    }

    fn between(&mut self, value: Term) -> Result<Expr, Problem> {
        let is_negated = self.accept(&Token::Not);
        if is_negated && self.peek() == &Token::Like {
            let problem = Problem::new(self.span(), "there is no `NOT LIKE`");
            return Err(problem.help("write `NOT field LIKE 'a%'`"));
        }
        if !self.accept(&Token::Between) {
            return Err(self.expected("`BETWEEN`"));
        }

        let low = self.term()?;
        if !self.accept(&Token::And) {
            return Err(self.expected("`AND` and the upper bound"));
        }
        Ok(Expr::Between { value, is_negated, low, high: self.term()? })
    }

    fn term(&mut self) -> Result<Term, Problem> {
        let span = self.span();
        let kind = match self.peek() {
            Token::Integer(value) => TermKind::Integer(*value),
            Token::Float(value) => TermKind::Float(*value),
            Token::Bool(value) => TermKind::Bool(*value),
            Token::Parameter(number) => TermKind::Parameter(*number),
            Token::Text(text) => TermKind::Text(text.clone()),
            Token::Name(_) | Token::Scope => return self.name(),
            _ => return Err(self.expected("a field or a value")),
        };
        self.advance();
        Ok(Term { kind, span })
    }

    /// Parses a term that begins with a name or with `::`.
    fn name(&mut self) -> Result<Term, Problem> {
        let start = self.span().start;
        let mut next_two = self.tokens[self.position..].iter().take(2);
        let is_scoped = next_two.any(|(token, _)| *token == Token::Scope);
        let kind = if is_scoped { self.scoped_name()? } else { self.path()? };
        Ok(Term { kind, span: self.span_from(start) })
    }

    /// Parses `Scope::NAME` or `::Scope::NAME`.
    fn scoped_name(&mut self) -> Result<TermKind, Problem> {
        let mut names = Vec::new();
        if self.peek() != &Token::Scope {
            names.push(self.word()?);
        }
        while self.accept(&Token::Scope) {
            names.push(self.word()?);
        }
        Ok(TermKind::Scoped(names))
    }

    /// Parses a path such as `a.b[1]`.
    fn path(&mut self) -> Result<TermKind, Problem> {
        let first_span = self.span();
        let mut path = vec![(FieldStep::Member(self.word()?), first_span)];
        loop {
            let start = self.span().start;
            let step = if self.accept(&Token::Dot) {
                FieldStep::Member(self.word()?)
            } else if self.accept(&Token::OpenIndex) {
                FieldStep::Index(self.index()?)
            } else {
                return Ok(TermKind::Path(path));
            };
            path.push((step, self.span_from(start)));
        }
    }

    /// Parses what follows a `[`, including the `]`.
    fn index(&mut self) -> Result<usize, Problem> {
        let Token::Integer(value) = *self.peek() else {
            return Err(self.expected("the number of an element"));
        };
        let Ok(index) = usize::try_from(value) else {
            return Err(self.expected("the number of an element, from 0"));
        };
        self.advance();

        if !self.accept(&Token::CloseIndex) {
            return Err(self.expected("`]`"));
        }
        Ok(index)
    }

    /// Parses one name. After a `.` or a `::` that may be a keyword, too.
    fn word(&mut self) -> Result<String, Problem> {
        let name = match self.peek() {
            Token::Name(name) => name.clone(),
            // Names are case sensitive, but the token of a keyword does not keep its spelling.
            Token::And | Token::Or | Token::Not | Token::Like | Token::Between => {
                self.text[self.span()].to_owned()
            }
            _ => return Err(self.expected("a name")),
        };
        self.advance();
        Ok(name)
    }
}

/// Joins operands by AND or OR. A single one stands for itself.
fn join(mut operands: Vec<Expr>, operator: impl Fn(Vec<Expr>) -> Expr) -> Expr {
    match operands.len() {
        1 => operands.remove(0),
        _ => operator(operands),
    }
}

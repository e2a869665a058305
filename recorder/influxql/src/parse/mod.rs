//! A recursive-descent parser: from the text of a query to [`Statement`]s.
//!
//! This file has the entry points and the [`Parser`] with its operations on tokens. The files
//! beside it add a method for each rule of the grammar, named after what it parses.

mod correct;
mod ddl;
mod duration;
mod expression;
mod lexer;
mod parameters;
mod pattern;
mod select;
mod show;

use std::ops::Range;

use crate::error::{ParseError, SyntaxError};
use crate::statement::{Expr, Literal, Pattern, Statement};
use lexer::Token;

pub use parameters::Parameters;

/// This limits the text of a query, the JSON of its parameters, and the text that these add to it.
const MAX_QUERY_BYTES: usize = 1 << 20;

/// The parser recurses for each parenthesis, call and subquery, so deeper nesting could overflow
/// the stack.
const MAX_NESTING_DEPTH: usize = 50;

/// Parses statements, separated by `;`. One error rejects all of them.
///
/// # Errors
/// The syntax error, with its position and a remedy.
///
/// ```
/// let statements = tidewire_influxql::parse("SHOW MEASUREMENTS; SELECT * FROM pump")?;
/// assert_eq!(statements.len(), 2);
/// # Ok::<(), tidewire_influxql::ParseError>(())
/// ```
pub fn parse(text: &str) -> Result<Vec<Statement>, ParseError> {
    parse_with(text, &Parameters::default())
}

/// Parses statements that have parameters.
///
/// # Errors
/// The syntax error, with its position and a remedy.
pub fn parse_with(text: &str, parameters: &Parameters) -> Result<Vec<Statement>, ParseError> {
    parse_statements(text, parameters).map_err(|syntax_error| syntax_error.locate(text))
}

fn parse_statements(text: &str, parameters: &Parameters) -> Result<Vec<Statement>, SyntaxError> {
    if text.len() > MAX_QUERY_BYTES {
        let message = format!("{} bytes are too long, {MAX_QUERY_BYTES} are allowed", text.len());
        return Err(SyntaxError::new(MAX_QUERY_BYTES..MAX_QUERY_BYTES, message));
    }

    let mut parser = Parser::new(text, parameters);
    parser.read_from(0)?;
    let mut statements = Vec::new();
    loop {
        while parser.accept(";")? {}
        if parser.token == Token::End {
            break;
        }
        statements.push(parser.statement()?);
        if parser.token != Token::End && !parser.is_next(";") {
            return Err(parser.expected("`;` or the end"));
        }
    }

    if statements.is_empty() {
        return Err(SyntaxError::new(0..0, "there is no statement")
            .help("write one, such as SHOW MEASUREMENTS"));
    }
    Ok(statements)
}

/// Parses a text that consists of one expression.
pub(crate) fn parse_expression(text: &str) -> Result<Expr, ParseError> {
    let parameters = Parameters::default();
    let mut parser = Parser::new(text, &parameters);
    parser.sole_expression().map_err(|syntax_error| syntax_error.locate(text))
}

/// A position in a query, with one token of lookahead.
struct Parser<'a> {
    text: &'a str,
    parameters: &'a Parameters,
    /// The next token, which has not been consumed yet.
    token: Token,
    /// Where `token` is in `text`.
    span: Range<usize>,
    /// How many parentheses, calls and subqueries are open.
    depth: usize,
    /// Bytes that parameters have added to the query.
    parameter_bytes: usize,
    pattern_budget: pattern::PatternBudget,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str, parameters: &'a Parameters) -> Self {
        let pattern_budget = pattern::PatternBudget::default();
        Self {
            text,
            parameters,
            token: Token::End,
            span: 0..0,
            depth: 0,
            parameter_bytes: 0,
            pattern_budget,
        }
    }

    fn sole_expression(&mut self) -> Result<Expr, SyntaxError> {
        self.read_from(0)?;
        let expr = self.expr()?;
        match self.token {
            Token::End => Ok(expr),
            _ => Err(self.expected("an operator or the end")),
        }
    }

    fn statement(&mut self) -> Result<Statement, SyntaxError> {
        if self.accept("SELECT")? {
            return Ok(Statement::Select(Box::new(self.select()?)));
        }
        if self.accept("SHOW")? {
            return self.show().map(Statement::Show);
        }
        if self.accept("CREATE")? {
            return self.create();
        }
        if self.accept("ALTER")? {
            return self.alter();
        }
        if self.accept("DROP")? {
            return self.drop();
        }
        if self.accept("DELETE")? {
            return self.delete().map(Statement::Delete);
        }
        if self.accept("UPDATE")? {
            return self.update();
        }
        let syntax_error = self.expected("a statement");
        Err(syntax_error.help("there are SELECT, SHOW, CREATE, ALTER, DROP, DELETE and UPDATE"))
    }

    /// Makes the token at a byte offset the next one. A parameter is replaced with its value.
    fn read_from(&mut self, offset: usize) -> Result<(), SyntaxError> {
        (self.token, self.span) = lexer::token(self.text, offset)?;
        if let Token::Parameter(name) = &self.token {
            let Some(value) = self.parameters.get(name) else {
                return Err(SyntaxError::new(self.span.clone(), format!("`${name}` has no value"))
                    .help("give the query's parameters with it"));
            };

            // Each mention copies the value, so a short query could otherwise take a lot of memory.
            if let Token::Value(Literal::Text(text)) = value {
                self.parameter_bytes += text.len();
            } else if let Token::Quoted(name) = value {
                self.parameter_bytes += name.len();
            }
            if self.parameter_bytes > MAX_QUERY_BYTES {
                let message =
                    format!("with its parameters the query has more than {MAX_QUERY_BYTES} bytes");
                return Err(SyntaxError::new(self.span.clone(), message));
            }
            self.token = value.clone();
        }
        Ok(())
    }

    fn advance(&mut self) -> Result<(), SyntaxError> {
        self.read_from(self.span.end)
    }

    /// Whether this punctuation or keyword comes next.
    fn is_next(&self, wanted: &str) -> bool {
        match &self.token {
            Token::Punct(mark) => *mark == wanted,
            Token::Word(word) => word.eq_ignore_ascii_case(wanted),
            _ => false,
        }
    }

    /// Consumes this punctuation or keyword if it comes next.
    fn accept(&mut self, wanted: &str) -> Result<bool, SyntaxError> {
        let found = self.is_next(wanted);
        if found {
            self.advance()?;
        }
        Ok(found)
    }

    /// Consumes this punctuation or keyword, and fails if something else comes next.
    fn expect(&mut self, wanted: &str) -> Result<(), SyntaxError> {
        if self.accept(wanted)? { Ok(()) } else { Err(self.expected(&format!("`{wanted}`"))) }
    }

    /// The error that the next token is not `what` the grammar requires.
    fn expected(&self, what: &str) -> SyntaxError {
        let found = self.token.describe();
        SyntaxError::new(self.span.clone(), format!("expected {what}, found {found}"))
    }

    /// Parses one or more items with commas between them.
    fn comma_separated<T>(
        &mut self,
        parse_item: impl Fn(&mut Self) -> Result<T, SyntaxError>,
    ) -> Result<Vec<T>, SyntaxError> {
        let mut items = vec![parse_item(self)?];
        while self.accept(",")? {
            items.push(parse_item(self)?);
        }
        Ok(items)
    }

    /// An identifier; `what` describes it in errors.
    fn name(&mut self, what: &str) -> Result<String, SyntaxError> {
        match &self.token {
            Token::Word(word) if is_keyword(word) => {
                let syntax_error = self.expected(what);
                let help = format!("`{word}` is a keyword: for a name write \"{word}\"");
                Err(syntax_error.help(help))
            }
            Token::Word(name) | Token::Quoted(name) => {
                let name = name.clone();
                self.advance()?;
                Ok(name)
            }
            Token::Text(_) => Err(self.expected(what).help("names are written in double quotes")),
            _ => Err(self.expected(what)),
        }
    }

    /// A regular expression, if one comes next.
    fn pattern(&mut self) -> Result<Option<Pattern>, SyntaxError> {
        if let Token::Pattern(pattern) = &self.token {
            let pattern = pattern.clone();
            self.advance()?;
            return Ok(Some(pattern));
        }
        if !self.is_next("/") {
            return Ok(None);
        }

        // The lexer took the slash for a division, so the text is read again from there.
        let start = self.span.start;
        let (body, length) = lexer::pattern(self.text, start)?;
        let pattern = self.pattern_budget.compile(&body).map_err(|reason| {
            SyntaxError::new(start..start + length, format!("invalid regular expression: {reason}"))
        })?;
        self.read_from(start + length)?;
        Ok(Some(pattern))
    }

    /// Parses a keyword with a number, such as `LIMIT 5`. Returns 0 if the keyword is absent.
    fn count_clause(&mut self, keyword: &str) -> Result<usize, SyntaxError> {
        if !self.accept(keyword)? {
            return Ok(0);
        }
        let value = match self.token {
            Token::Integer(value) => usize::try_from(value).ok(),
            Token::Value(Literal::Integer(value)) => usize::try_from(value).ok(),
            _ => None,
        };
        let Some(value) = value else { return Err(self.expected("an integer")) };
        self.advance()?;
        Ok(value)
    }

    /// Parses with the nesting depth increased by one.
    fn nested<T>(
        &mut self,
        parse_rule: impl FnOnce(&mut Self) -> Result<T, SyntaxError>,
    ) -> Result<T, SyntaxError> {
        if self.depth == MAX_NESTING_DEPTH {
            let message = format!("more than {MAX_NESTING_DEPTH} nested brackets");
            return Err(SyntaxError::new(self.span.clone(), message));
        }
        self.depth += 1;
        let result = parse_rule(self);
        self.depth -= 1;
        result
    }
}

/// Keywords are identifiers only if they are quoted.
fn is_keyword(word: &str) -> bool {
    const KEYWORDS: &str = " all alter analyze and any as asc begin by cardinality continuous create \
        database databases default delete desc destinations diagnostics distinct drop duration end \
        every exact explain false field for from grant grants group groups in inf insert into key \
        keys kill limit measurement measurements name offset on or order password policies policy \
        privileges queries query read replication resample retention revoke select series set shard \
        shards show slimit soffset stats subscription subscriptions tag to true user users values \
        where with write ";
    const MAX_KEYWORD_BYTES: usize = 15;

    // Each keyword stands between two spaces, so a part of one does not match.
    word.len() <= MAX_KEYWORD_BYTES
        && KEYWORDS.contains(&format!(" {} ", word.to_ascii_lowercase()))
}

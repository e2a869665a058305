//! A recursive-descent parser: from a query to [`Statement`]s.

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

const MAX_QUERY_BYTES: usize = 1 << 20;
/// Of nested parentheses, calls and subqueries.
const MAX_DEPTH: usize = 50;
/// Of an expression tree. A chain of ANDs or ORs is balanced, and counts little.
const MAX_HEIGHT: usize = 250;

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
    read(text, parameters).map_err(|syntax_error| syntax_error.locate(text))
}

fn read(text: &str, parameters: &Parameters) -> Result<Vec<Statement>, SyntaxError> {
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
        if parser.token != Token::End && !parser.is(";") {
            return Err(parser.expected("`;` or the end"));
        }
    }
    if statements.is_empty() {
        return Err(SyntaxError::new(0..0, "there is no statement")
            .help("write one, such as SHOW MEASUREMENTS"));
    }
    Ok(statements)
}

pub(crate) fn expression(text: &str) -> Result<Expr, ParseError> {
    let parameters = Parameters::default();
    let mut parser = Parser::new(text, &parameters);
    let mut read = || {
        parser.read_from(0)?;
        let expr = parser.expr()?;
        match parser.token {
            Token::End => Ok(expr),
            _ => Err(parser.expected("an operator or the end")),
        }
    };
    read().map_err(|syntax_error: SyntaxError| syntax_error.locate(text))
}

struct Parser<'a> {
    text: &'a str,
    parameters: &'a Parameters,
    token: Token,
    span: Range<usize>,
    depth: usize,
    /// Bytes that parameters have added to the query.
    expanded: usize,
    patterns: pattern::Budget,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str, parameters: &'a Parameters) -> Self {
        let patterns = pattern::Budget::default();
        Self { text, parameters, token: Token::End, span: 0..0, depth: 0, expanded: 0, patterns }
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

    fn read_from(&mut self, at: usize) -> Result<(), SyntaxError> {
        (self.token, self.span) = lexer::token(self.text, at)?;
        if let Token::Parameter(name) = &self.token {
            let Some(value) = self.parameters.get(name) else {
                return Err(SyntaxError::new(self.span.clone(), format!("`${name}` has no value"))
                    .help("give the query's parameters with it"));
            };
            if let Token::Value(Literal::Text(text)) = value {
                self.expanded += text.len();
            } else if let Token::Quoted(name) = value {
                self.expanded += name.len();
            }
            if self.expanded > MAX_QUERY_BYTES {
                let message =
                    format!("with its parameters the query has more than {MAX_QUERY_BYTES} bytes");
                return Err(SyntaxError::new(self.span.clone(), message));
            }
            self.token = value.clone();
        }
        Ok(())
    }

    fn next(&mut self) -> Result<(), SyntaxError> {
        self.read_from(self.span.end)
    }

    /// Whether this punctuation or keyword comes next.
    fn is(&self, wanted: &str) -> bool {
        match &self.token {
            Token::Punct(mark) => *mark == wanted,
            Token::Word(word) => word.eq_ignore_ascii_case(wanted),
            _ => false,
        }
    }

    /// Consumes this punctuation or keyword if it comes next.
    fn accept(&mut self, wanted: &str) -> Result<bool, SyntaxError> {
        let found = self.is(wanted);
        if found {
            self.next()?;
        }
        Ok(found)
    }

    fn expect(&mut self, wanted: &str) -> Result<(), SyntaxError> {
        match self.accept(wanted)? {
            true => Ok(()),
            false => Err(self.expected(&format!("`{wanted}`"))),
        }
    }

    fn expected(&self, what: &str) -> SyntaxError {
        let found = self.token.describe();
        SyntaxError::new(self.span.clone(), format!("expected {what}, found {found}"))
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
                self.next()?;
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
            self.next()?;
            return Ok(Some(pattern));
        }
        if !self.is("/") {
            return Ok(None);
        }
        let start = self.span.start;
        let (body, length) = lexer::pattern(self.text, start)?;
        let pattern = self.patterns.compile(&body).map_err(|reason| {
            SyntaxError::new(start..start + length, format!("invalid regular expression: {reason}"))
        })?;
        self.read_from(start + length)?;
        Ok(Some(pattern))
    }

    /// `LIMIT 5` and the like; 0 if it is absent.
    fn count(&mut self, keyword: &str) -> Result<usize, SyntaxError> {
        if !self.accept(keyword)? {
            return Ok(0);
        }
        let value = match self.token {
            Token::Integer(value) => usize::try_from(value).ok(),
            Token::Value(Literal::Integer(value)) => usize::try_from(value).ok(),
            _ => None,
        };
        let Some(value) = value else { return Err(self.expected("an integer")) };
        self.next()?;
        Ok(value)
    }

    /// Parses with the nesting depth increased by one.
    fn deeper<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, SyntaxError>,
    ) -> Result<T, SyntaxError> {
        if self.depth == MAX_DEPTH {
            let message = format!("more than {MAX_DEPTH} nested brackets");
            return Err(SyntaxError::new(self.span.clone(), message));
        }
        self.depth += 1;
        let result = read(self);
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
    word.len() < 16 && KEYWORDS.contains(&format!(" {} ", word.to_ascii_lowercase()))
}

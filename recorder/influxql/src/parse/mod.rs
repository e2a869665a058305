//! From text to [`Statement`]s, by recursive descent.

mod change;
mod duration;
mod expression;
mod lex;
mod parameters;
mod pattern;
mod select;
mod show;

use std::ops::Range;

use crate::error::{ParseError, Problem};
use crate::statement::{Expr, Literal, Pattern, Statement};
use lex::Token;

pub use parameters::Parameters;

/// Longer texts are refused.
const MAX_BYTES: usize = 1 << 20;
/// Brackets, calls and subqueries inside each other.
const MAX_DEPTH: usize = 50;
/// Operators above each other in one expression. A row of ANDs or ORs is balanced, and counts little.
const MAX_HEIGHT: usize = 250;

/// Reads statements, separated by `;`. One mistake refuses all of them.
///
/// # Errors
/// Where the text is wrong, and what to do.
///
/// ```
/// let statements = tidewire_influxql::parse("SHOW MEASUREMENTS; SELECT * FROM pump")?;
/// assert_eq!(statements.len(), 2);
/// # Ok::<(), tidewire_influxql::ParseError>(())
/// ```
pub fn parse(text: &str) -> Result<Vec<Statement>, ParseError> {
    parse_with(text, &Parameters::default())
}

/// Reads statements that have parameters.
///
/// # Errors
/// Where the text is wrong, and what to do.
pub fn parse_with(text: &str, parameters: &Parameters) -> Result<Vec<Statement>, ParseError> {
    read(text, parameters).map_err(|problem| problem.locate(text))
}

fn read(text: &str, parameters: &Parameters) -> Result<Vec<Statement>, Problem> {
    if text.len() > MAX_BYTES {
        let message = format!("{} bytes are too long, {MAX_BYTES} are allowed", text.len());
        return Err(Problem::new(MAX_BYTES..MAX_BYTES, message));
    }
    let mut parser = Parser {
        text,
        parameters,
        token: Token::End,
        span: 0..0,
        depth: 0,
        expanded: 0,
        patterns: pattern::Budget::default(),
    };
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
        return Err(Problem::new(0..0, "there is no statement")
            .help("write one, such as SHOW MEASUREMENTS"));
    }
    Ok(statements)
}

/// Reads an expression that stands alone.
pub(crate) fn expression(text: &str) -> Result<Expr, ParseError> {
    let parameters = Parameters::default();
    let mut parser = Parser {
        text,
        parameters: &parameters,
        token: Token::End,
        span: 0..0,
        depth: 0,
        expanded: 0,
        patterns: pattern::Budget::default(),
    };
    let mut read = || {
        parser.read_from(0)?;
        let expr = parser.expr()?;
        match parser.token {
            Token::End => Ok(expr),
            _ => Err(parser.expected("an operator or the end")),
        }
    };
    read().map_err(|problem: Problem| problem.locate(text))
}

/// The current token and what comes behind it.
struct Parser<'a> {
    text: &'a str,
    parameters: &'a Parameters,
    token: Token,
    span: Range<usize>,
    depth: usize,
    /// Bytes that parameters have put into the text.
    expanded: usize,
    patterns: pattern::Budget,
}

impl Parser<'_> {
    fn statement(&mut self) -> Result<Statement, Problem> {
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
        let problem = self.expected("a statement");
        Err(problem.help("there are SELECT, SHOW, CREATE, ALTER, DROP and DELETE"))
    }

    fn read_from(&mut self, at: usize) -> Result<(), Problem> {
        (self.token, self.span) = lex::token(self.text, at)?;
        if let Token::Parameter(name) = &self.token {
            let Some(value) = self.parameters.get(name) else {
                return Err(Problem::new(self.span.clone(), format!("`${name}` has no value"))
                    .help("give the query's parameters with it"));
            };
            if let Token::Value(Literal::Text(text)) = value {
                self.expanded += text.len();
            } else if let Token::Quoted(name) = value {
                self.expanded += name.len();
            }
            if self.expanded > MAX_BYTES {
                let message =
                    format!("with its parameters the text has more than {MAX_BYTES} bytes");
                return Err(Problem::new(self.span.clone(), message));
            }
            self.token = value.clone();
        }
        Ok(())
    }

    fn next(&mut self) -> Result<(), Problem> {
        self.read_from(self.span.end)
    }

    /// Whether a mark or a keyword comes next.
    fn is(&self, wanted: &str) -> bool {
        match &self.token {
            Token::Mark(mark) => *mark == wanted,
            Token::Word(word) => word.eq_ignore_ascii_case(wanted),
            _ => false,
        }
    }

    /// Takes a mark or a keyword if it comes next.
    fn accept(&mut self, wanted: &str) -> Result<bool, Problem> {
        let found = self.is(wanted);
        if found {
            self.next()?;
        }
        Ok(found)
    }

    fn expect(&mut self, wanted: &str) -> Result<(), Problem> {
        match self.accept(wanted)? {
            true => Ok(()),
            false => Err(self.expected(&format!("`{wanted}`"))),
        }
    }

    fn expected(&self, what: &str) -> Problem {
        let found = self.token.describe();
        Problem::new(self.span.clone(), format!("expected {what}, found {found}"))
    }

    /// The name of something.
    fn name(&mut self, what: &str) -> Result<String, Problem> {
        match &self.token {
            Token::Word(word) if is_keyword(word) => {
                let problem = self.expected(what);
                let help = format!("`{word}` is a keyword: for a name write \"{word}\"");
                Err(problem.help(help))
            }
            Token::Word(name) | Token::Quoted(name) => {
                let name = name.clone();
                self.next()?;
                Ok(name)
            }
            Token::Text(_) => Err(self.expected(what).help("names stand in double quotes")),
            _ => Err(self.expected(what)),
        }
    }

    /// A regular expression, if one comes next.
    fn pattern(&mut self) -> Result<Option<Pattern>, Problem> {
        if let Token::Pattern(pattern) = &self.token {
            let pattern = pattern.clone();
            self.next()?;
            return Ok(Some(pattern));
        }
        if !self.is("/") {
            return Ok(None);
        }
        let start = self.span.start;
        let (body, length) = lex::pattern(self.text, start)?;
        let pattern = self.patterns.compile(&body).map_err(|reason| {
            Problem::new(start..start + length, format!("wrong regular expression: {reason}"))
        })?;
        self.read_from(start + length)?;
        Ok(Some(pattern))
    }

    /// `LIMIT 5` and the like; 0 if it is not there.
    fn count(&mut self, keyword: &str) -> Result<usize, Problem> {
        if !self.accept(keyword)? {
            return Ok(0);
        }
        let value = match self.token {
            Token::Integer(value) => usize::try_from(value).ok(),
            Token::Value(Literal::Integer(value)) => usize::try_from(value).ok(),
            _ => None,
        };
        let Some(value) = value else { return Err(self.expected("a whole number")) };
        self.next()?;
        Ok(value)
    }

    /// Goes one bracket deeper.
    fn deeper<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        if self.depth == MAX_DEPTH {
            let message = format!("more than {MAX_DEPTH} brackets inside each other");
            return Err(Problem::new(self.span.clone(), message));
        }
        self.depth += 1;
        let result = read(self);
        self.depth -= 1;
        result
    }
}

/// Words that are no names unless they are quoted.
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

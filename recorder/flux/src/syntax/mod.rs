//! The abstract syntax tree (AST), before any semantic check.

mod externs;
mod lexer;
mod parser;

use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::statement::{Op, Pattern};

use crate::error::{Failure, Offset, Result};
use crate::time::Duration;

pub(crate) use externs::parse_extern;
pub(crate) use parser::parse;

/// Of an expression tree.
const MAX_HEIGHT: u8 = 60;

#[derive(Clone, Debug)]
pub(crate) enum Statement {
    /// `import "path"`, and the name that it is bound to.
    Import {
        path: Arc<str>,
        name: Arc<str>,
    },
    /// `name = value`, also after `option`.
    Assign(Arc<str>, Expr),
    /// `option location = value`
    Location(Expr),
    /// `option package.name = value`, which is ignored.
    Setting,
    Expression(Expr),
    Return(Expr),
}

#[derive(Clone, Debug)]
pub(crate) struct Expr {
    pub at: Offset,
    pub kind: Kind,
    height: u8,
}

#[derive(Clone, Debug)]
pub(crate) enum Kind {
    Name(Arc<str>),
    Literal(Literal),
    /// `a.b` and `a["b"]`
    Member(Box<Expr>, Arc<str>),
    Call(Box<Expr>, Vec<(Arc<str>, Expr)>),
    /// An input and the calls that it is piped through.
    Pipe(Box<Expr>, Vec<Expr>),
    Negate(Box<Expr>),
    Not(Box<Expr>),
    Exists(Box<Expr>),
    Binary(Op, Box<Expr>, Box<Expr>),
    /// `a and b and …`
    All(Vec<Expr>),
    /// `a or b or …`
    Any(Vec<Expr>),
    If(Box<[Expr; 3]>),
    Array(Vec<Expr>),
    /// `{with with name: value}`
    Record {
        with: Option<Box<Expr>>,
        members: Vec<(Arc<str>, Expr)>,
    },
    Function(Arc<Function>),
}

#[derive(Clone, Debug)]
pub(crate) enum Literal {
    Value(Value),
    Duration(Duration),
    Pattern(Pattern),
}

#[derive(Debug)]
pub(crate) struct Function {
    pub parameters: Vec<Parameter>,
    /// It ends with a `return`.
    pub body: Vec<Statement>,
}

#[derive(Debug)]
pub(crate) struct Parameter {
    pub name: Arc<str>,
    pub default: Option<Expr>,
    /// `=<-`: receives the input from `|>`.
    pub piped: bool,
}

impl Expr {
    /// Rejects a tree that is too deep to traverse recursively.
    pub fn new(at: Offset, kind: Kind) -> Result<Self> {
        let height = 1 + match &kind {
            Kind::Name(_) | Kind::Literal(_) => 0,
            Kind::Member(inner, _)
            | Kind::Negate(inner)
            | Kind::Not(inner)
            | Kind::Exists(inner) => inner.height,
            Kind::Call(function, arguments) => function.height.max(members(arguments)),
            Kind::Pipe(first, calls) => first.height.max(tallest(calls)),
            Kind::Binary(_, left, right) => left.height.max(right.height),
            Kind::All(parts) | Kind::Any(parts) | Kind::Array(parts) => tallest(parts),
            Kind::If(parts) => tallest(&parts[..]),
            Kind::Record { members, .. } => self::members(members),
            Kind::Function(function) => {
                let body = function.body.iter().map(|statement| match statement {
                    Statement::Assign(_, value)
                    | Statement::Expression(value)
                    | Statement::Location(value)
                    | Statement::Return(value) => value.height,
                    Statement::Import { .. } | Statement::Setting => 0,
                });
                let defaults = function.parameters.iter().filter_map(|p| p.default.as_ref());
                body.chain(defaults.map(|default| default.height)).max().unwrap_or(0)
            }
        };
        if height > MAX_HEIGHT {
            let message = format!("more than {MAX_HEIGHT} nested expressions");
            return Err(Failure::new(at, message).help("give parts of it names: part = …"));
        }
        Ok(Self { at, kind, height })
    }
}

fn tallest(parts: &[Expr]) -> u8 {
    parts.iter().map(|part| part.height).max().unwrap_or(0)
}

fn members(members: &[(Arc<str>, Expr)]) -> u8 {
    members.iter().map(|(_, value)| value.height).max().unwrap_or(0)
}

//! The abstract syntax tree of a Flux query, before any semantic check.
//!
//! `lexer` and `parser` build it from the query's text, and `externs` from the variables that a
//! client sends as JSON.

mod externs;
mod lexer;
mod parser;

use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::statement::{Op, Pattern};

use crate::error::{Failure, QueryOffset, Result};
use crate::time::Duration;

pub(crate) use externs::parse_extern;
pub(crate) use parser::parse;

/// Expressions are traversed recursively, so a taller tree could overflow the stack.
const MAX_EXPR_HEIGHT: u8 = 60;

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
    /// `package name` or `option package.name = value`, which have no effect.
    Ignored,
    Expression(Expr),
    Return(Expr),
}

#[derive(Clone, Debug)]
pub(crate) struct Expr {
    pub position: QueryOffset,
    pub kind: ExprKind,
    /// The number of levels in this tree, including its root.
    height: u8,
}

#[derive(Clone, Debug)]
pub(crate) enum ExprKind {
    Name(Arc<str>),
    Literal(Literal),
    /// `a.b` and `a["b"]`
    Member(Box<Expr>, Arc<str>),
    /// A function and its arguments, which are all named.
    Call(Box<Expr>, Vec<(Arc<str>, Expr)>),
    /// An input and the calls that it is piped through.
    Pipe(Box<Expr>, Vec<Expr>),
    Negate(Box<Expr>),
    Not(Box<Expr>),
    Exists(Box<Expr>),
    Binary(Op, Box<Expr>, Box<Expr>),
    /// `a and b and …`
    And(Vec<Expr>),
    /// `a or b or …`
    Or(Vec<Expr>),
    /// The condition, the `then` branch and the `else` branch.
    If(Box<[Expr; 3]>),
    Array(Vec<Expr>),
    /// `{name: value}` or `{base with name: value}`
    Record {
        base: Option<Box<Expr>>,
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
    /// The last statement is always a `return`.
    pub body: Vec<Statement>,
}

#[derive(Debug)]
pub(crate) struct Parameter {
    pub name: Arc<str>,
    pub default: Option<Expr>,
    /// Whether it is declared as `name=<-`, and so receives the input from `|>`.
    pub is_piped: bool,
}

impl Expr {
    /// Rejects a tree that is too deep to traverse recursively.
    pub fn new(position: QueryOffset, kind: ExprKind) -> Result<Self> {
        let height = 1 + kind.tallest_child();
        if height > MAX_EXPR_HEIGHT {
            let message = format!("more than {MAX_EXPR_HEIGHT} nested expressions");
            return Err(Failure::new(position, message).help("give parts of it names: part = …"));
        }
        Ok(Self { position, kind, height })
    }
}

impl ExprKind {
    fn tallest_child(&self) -> u8 {
        match self {
            Self::Name(_) | Self::Literal(_) => 0,
            Self::Member(inner, _)
            | Self::Negate(inner)
            | Self::Not(inner)
            | Self::Exists(inner) => inner.height,
            Self::Call(function, arguments) => function.height.max(tallest_member(arguments)),
            Self::Pipe(input, calls) => input.height.max(tallest(calls)),
            Self::Binary(_, left, right) => left.height.max(right.height),
            Self::And(parts) | Self::Or(parts) | Self::Array(parts) => tallest(parts),
            Self::If(parts) => tallest(parts.iter()),
            // The base of a record is only ever a name.
            Self::Record { members, .. } => tallest_member(members),
            Self::Function(function) => {
                let body = function.body.iter().filter_map(Statement::expr);
                let defaults = function.parameters.iter().flat_map(|parameter| &parameter.default);
                tallest(body.chain(defaults))
            }
        }
    }
}

impl Statement {
    fn expr(&self) -> Option<&Expr> {
        match self {
            Self::Assign(_, expr)
            | Self::Expression(expr)
            | Self::Location(expr)
            | Self::Return(expr) => Some(expr),
            Self::Import { .. } | Self::Ignored => None,
        }
    }
}

fn tallest<'e>(exprs: impl IntoIterator<Item = &'e Expr>) -> u8 {
    exprs.into_iter().map(|expr| expr.height).max().unwrap_or(0)
}

fn tallest_member(members: &[(Arc<str>, Expr)]) -> u8 {
    tallest(members.iter().map(|(_, value)| value))
}

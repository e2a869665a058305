//! Compiles columns to function nodes and formulas.

use indexmap::{IndexMap, IndexSet};

use crate::error::QueryError;
use crate::formula::{Formula, Math, literal};
use crate::plan::expand::{kind_of, names, result, takes};
use crate::plan::input::Kind;
use crate::plan::node::{Aggregate, Leaf, Node, fold, stream};
use crate::plan::{Column, Read};
use crate::run::window::Grid;
use crate::statement::{Expr, Name, Selected};
use crate::value::{FieldType, Value};

/// See [`Query`](crate::plan::Query) for the fields.
#[derive(Default)]
pub(crate) struct Compiled {
    pub reads: IndexSet<Read>,
    pub direct: Vec<usize>,
    pub leaves: Vec<Leaf>,
    pub calls: Vec<Node>,
    pub kinds: Vec<Option<FieldType>>,
    pub columns: Vec<Column>,
}

/// The functions and the names outside of them, each once.
#[derive(Default)]
struct Symbols<'a> {
    calls: IndexMap<String, &'a Expr>,
    names: IndexSet<&'a Name>,
}

/// Compiles checked and typed columns.
pub(crate) fn columns(selected: &[Selected], grid: Option<&Grid>) -> Result<Compiled, QueryError> {
    let mut symbols = Symbols::default();
    selected.iter().for_each(|column| symbols.collect(&column.expr));
    let mut out = Compiled::default();
    for name in &symbols.names {
        let read = read(&mut out.reads, name);
        out.direct.push(read);
    }
    for call in symbols.calls.values() {
        let node = out.node(call, 0, grid, &symbols.names)?;
        out.calls.push(node);
        out.kinds.push(result(call)?.map(|kind| kind.field_type()));
    }
    // One window before the range is enough for all but a moving average.
    let lookback = out.calls.iter().map(Node::max_lookback).max().unwrap_or(0);
    out.leaves.iter_mut().for_each(|leaf| leaf.back = leaf.back.min(lookback));
    out.kinds.extend(symbols.names.iter().map(|name| kind_of(name).map(|kind| kind.field_type())));
    for (column, name) in selected.iter().zip(names(selected)) {
        let kind = result(&column.expr)?;
        out.columns.push(Column { name, formula: symbols.formula(&column.expr), kind });
    }
    Ok(out)
}

/// The index of a name among the reads.
pub(crate) fn read(reads: &mut IndexSet<Read>, name: &Name) -> usize {
    let read = Read { name: name.name.clone(), kind: kind_of(name) };
    reads.insert_full(read).0
}

impl<'a> Symbols<'a> {
    fn collect(&mut self, expr: &'a Expr) {
        match expr {
            Expr::Name(name) => {
                self.names.insert(name);
            }
            Expr::Call(name, args) if Math::named(name).is_some() => {
                args.iter().for_each(|arg| self.collect(arg));
            }
            Expr::Call(..) => {
                self.calls.entry(expr.to_string()).or_insert(expr);
            }
            Expr::Binary(_, left, right) => {
                self.collect(left);
                self.collect(right);
            }
            _ => {}
        }
    }

    fn formula(&self, expr: &Expr) -> Formula {
        match expr {
            Expr::Name(name) => {
                let index = self.names.get_index_of(name);
                Formula::Slot(self.calls.len() + index.unwrap_or(0))
            }
            Expr::Call(name, args) => match Math::named(name) {
                Some(math) => Formula::Math(math, args.iter().map(|a| self.formula(a)).collect()),
                None => {
                    let text = expr.to_string();
                    let index = self.calls.get_index_of(&text);
                    Formula::Slot(index.unwrap_or(0))
                }
            },
            Expr::Binary(op, left, right) => {
                Formula::Binary(*op, Box::new(self.formula(left)), Box::new(self.formula(right)))
            }
            Expr::Literal(value) => Formula::Value(literal(value)),
            Expr::Star(_) | Expr::Pattern(_) => Formula::Value(Value::Null),
        }
    }
}

impl Compiled {
    /// Compiles a function call; `back` is how many windows before the range it needs.
    fn node(
        &mut self,
        call: &Expr,
        back: usize,
        grid: Option<&Grid>,
        names: &IndexSet<&Name>,
    ) -> Result<Node, QueryError> {
        let unfit = || {
            QueryError::new(format!("`{call}` cannot be calculated"), "calculate it in a subquery")
        };
        let Expr::Call(name, args) = call else { return Err(unfit()) };
        let index = |tag: &Name| names.get_index_of(tag).unwrap_or(0);
        if let Some(fold) = fold(name, args, index) {
            // count(distinct(field)) is one step.
            let field = match &args[0] {
                Expr::Call(_, args) => args.first(),
                field => Some(field),
            };
            let field = field.and_then(Expr::as_name).ok_or_else(unfit)?;
            return self.leaf(name, field, Some(fold), back);
        }
        let stream = stream(name, args, grid.map(Grid::every)).ok_or_else(unfit)?;
        let extra = usize::from(grid.is_some() && stream.looks_back());
        let inner = match &args[0] {
            Expr::Name(field) => self.leaf(name, field, None, back + extra)?,
            inner => {
                fits(name, &inner.to_string(), result(inner)?)?;
                self.node(inner, back + extra, grid, names)?
            }
        };
        Ok(Node::Transform(stream, Box::new(inner)))
    }

    fn leaf(
        &mut self,
        function: &str,
        field: &Name,
        fold: Option<Aggregate>,
        back: usize,
    ) -> Result<Node, QueryError> {
        if fold != Some(Aggregate::CountDistinct) {
            fits(function, &field.to_string(), kind_of(field))?;
        }
        let read = read(&mut self.reads, field);
        self.leaves.push(Leaf { read, fold, back });
        Ok(Node::Leaf(self.leaves.len() - 1))
    }
}

/// Rejects a function whose input type it does not support.
fn fits(function: &str, of: &str, kind: Option<Kind>) -> Result<(), QueryError> {
    match kind {
        Some(kind @ Kind::Field(field)) if !takes(function, kind) => Err(QueryError::new(
            format!("{function}() expects numbers, and {of} is a {field}"),
            "count(), distinct(), first(), last() and mode() take any field",
        )),
        _ => Ok(()),
    }
}

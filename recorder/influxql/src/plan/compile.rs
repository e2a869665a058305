//! Compiles the checked and typed columns of a `SELECT`.
//!
//! A column such as `2 * max(v) + w` is split into its *calls* of functions that need several rows
//! (`max(v)`), its *bare names* outside of these (`w`), and a formula that combines their values.
//! All formulas read one list of *slots*, which has the calls and then the bare names.

use indexmap::{IndexMap, IndexSet};

use crate::error::QueryError;
use crate::formula::{Formula, ScalarFunction, literal_value};
use crate::plan::aliases::column_names;
use crate::plan::input::ColumnKind;
use crate::plan::node::{Aggregate, CallLeaf, CallNode, Transform};
use crate::plan::types::{function_accepts, infer_kind, resolved_kind};
use crate::plan::{ColumnRead, OutputColumn};
use crate::run::window::WindowGrid;
use crate::statement::{Expr, Name, Selected};
use crate::value::{FieldType, Value};

/// The fields of a [`SelectPlan`](crate::plan::SelectPlan) that follow from its columns.
#[derive(Default)]
pub(crate) struct CompiledColumns {
    /// The fields and tags to read, each once.
    pub reads: IndexSet<ColumnRead>,
    /// The bare names, as indices into `reads`.
    pub bare_reads: Vec<usize>,
    /// The innermost part of each call, which consumes the rows.
    pub leaves: Vec<CallLeaf>,
    pub calls: Vec<CallNode>,
    pub slot_types: Vec<Option<FieldType>>,
    pub columns: Vec<OutputColumn>,
}

pub(crate) fn compile_columns(
    selected: &[Selected],
    grid: Option<&WindowGrid>,
) -> Result<CompiledColumns, QueryError> {
    let mut slots = SlotTable::default();
    for column in selected {
        slots.collect(&column.expr);
    }

    let mut compiled = CompiledColumns::default();
    for name in &slots.bare_names {
        let read = register_read(&mut compiled.reads, name);
        compiled.bare_reads.push(read);
    }
    for call in slots.calls.values() {
        let node = compiled.compile_call(call, 0, grid, &slots.bare_names)?;
        compiled.calls.push(node);
        compiled.slot_types.push(infer_kind(call)?.map(ColumnKind::field_type));
    }
    for name in &slots.bare_names {
        compiled.slot_types.push(resolved_kind(name).map(ColumnKind::field_type));
    }

    // One window before the range is enough for all but a moving average.
    let max_lookback = compiled.calls.iter().map(CallNode::max_lookback).max().unwrap_or(0);
    for leaf in &mut compiled.leaves {
        leaf.lookback = leaf.lookback.min(max_lookback);
    }

    for (column, name) in selected.iter().zip(column_names(selected)) {
        let kind = infer_kind(&column.expr)?;
        compiled.columns.push(OutputColumn { name, formula: slots.formula(&column.expr), kind });
    }
    Ok(compiled)
}

/// Adds a typed name to `reads` unless it is there, and returns its index.
pub(crate) fn register_read(reads: &mut IndexSet<ColumnRead>, name: &Name) -> usize {
    let read = ColumnRead { name: name.name.clone(), kind: resolved_kind(name) };
    let (index, _) = reads.insert_full(read);
    index
}

/// Assigns a slot to each distinct call and bare name.
#[derive(Default)]
struct SlotTable<'a> {
    /// The key is the text of the call, so that equal calls are computed once.
    calls: IndexMap<String, &'a Expr>,
    bare_names: IndexSet<&'a Name>,
}

impl<'a> SlotTable<'a> {
    fn collect(&mut self, expr: &'a Expr) {
        match expr {
            Expr::Name(name) => {
                self.bare_names.insert(name);
            }
            Expr::Call(name, args) if ScalarFunction::named(name).is_some() => {
                for arg in args {
                    self.collect(arg);
                }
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

    /// The formula of a column. All columns must have been collected, so every lookup succeeds.
    fn formula(&self, expr: &Expr) -> Formula {
        match expr {
            Expr::Name(name) => {
                let index = self.bare_names.get_index_of(name);
                Formula::Slot(self.calls.len() + index.unwrap_or(0))
            }
            Expr::Call(name, args) => match ScalarFunction::named(name) {
                Some(function) => {
                    Formula::Call(function, args.iter().map(|arg| self.formula(arg)).collect())
                }
                None => {
                    let index = self.calls.get_index_of(&expr.to_string());
                    Formula::Slot(index.unwrap_or(0))
                }
            },
            Expr::Binary(op, left, right) => {
                Formula::Binary(*op, Box::new(self.formula(left)), Box::new(self.formula(right)))
            }
            Expr::Literal(literal) => Formula::Value(literal_value(literal)),
            Expr::Star(_) | Expr::Pattern(_) => Formula::Value(Value::Null),
        }
    }
}

impl CompiledColumns {
    /// `lookback` is how many windows before the time range the functions around `call` need.
    fn compile_call(
        &mut self,
        call: &Expr,
        lookback: usize,
        grid: Option<&WindowGrid>,
        bare_names: &IndexSet<&Name>,
    ) -> Result<CallNode, QueryError> {
        let unsupported = || {
            QueryError::new(format!("`{call}` cannot be calculated"), "calculate it in a subquery")
        };
        let Expr::Call(name, args) = call else { return Err(unsupported()) };

        let bare_index = |tag: &Name| bare_names.get_index_of(tag).unwrap_or(0);
        if let Some(aggregate) = Aggregate::from_call(name, args, bare_index) {
            // `count(distinct(field))` is one aggregate.
            let field = match &args[0] {
                Expr::Call(_, inner_args) => inner_args.first(),
                field => Some(field),
            };
            let field = field.and_then(Expr::as_name).ok_or_else(unsupported)?;
            return self.add_leaf(name, field, Some(aggregate), lookback);
        }

        let interval = grid.map(WindowGrid::interval);
        let transform = Transform::from_call(name, args, interval).ok_or_else(unsupported)?;
        let needs_previous_window = grid.is_some() && transform.looks_back();
        let lookback = lookback + usize::from(needs_previous_window);
        let input = match &args[0] {
            Expr::Name(field) => self.add_leaf(name, field, None, lookback)?,
            inner => {
                check_argument_type(name, &inner.to_string(), infer_kind(inner)?)?;
                self.compile_call(inner, lookback, grid, bare_names)?
            }
        };
        Ok(CallNode::Transform(transform, Box::new(input)))
    }

    fn add_leaf(
        &mut self,
        function: &str,
        field: &Name,
        aggregate: Option<Aggregate>,
        lookback: usize,
    ) -> Result<CallNode, QueryError> {
        if aggregate != Some(Aggregate::CountDistinct) {
            check_argument_type(function, &field.to_string(), resolved_kind(field))?;
        }
        let read = register_read(&mut self.reads, field);
        self.leaves.push(CallLeaf { read, aggregate, lookback });
        Ok(CallNode::Leaf(self.leaves.len() - 1))
    }
}

/// Rejects a field whose type a function does not support. Tags and unknown names pass.
fn check_argument_type(
    function: &str,
    argument: &str,
    kind: Option<ColumnKind>,
) -> Result<(), QueryError> {
    match kind {
        Some(kind @ ColumnKind::Field(field_type)) if !function_accepts(function, kind) => {
            Err(QueryError::new(
                format!("{function}() expects numbers, and {argument} is a {field_type}"),
                "count(), distinct(), first(), last() and mode() take any field",
            ))
        }
        _ => Ok(()),
    }
}

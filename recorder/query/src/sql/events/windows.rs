//! Makes window functions see rows of equal time in an event table in the order of their hidden
//! arrival numbers.
//!
//! Where it changes nothing else, the arrival number is one more key of a window. In a `RANGE` or
//! `GROUPS` frame it would separate the rows of one time, which are peers. Such a function keeps
//! its keys, and runs on the output of a `row_number` window that has sorted by both.

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, Result};
use datafusion::functions_window::cume_dist::CumeDist;
use datafusion::functions_window::nth_value::NthValue;
use datafusion::functions_window::rank::Rank;
use datafusion::functions_window::row_number::row_number_udwf;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, SortExpr, Window, WindowFrameBound,
    WindowFrameUnits, WindowFunctionDefinition, lit, when,
};

use super::{arrival_keys, arrivals_of};
use crate::sql::series::SeriesAggregate;

/// How a window function gets the order of arrival.
#[derive(PartialEq)]
enum TieOrder {
    /// The result does not depend on the order of peers.
    Irrelevant,
    /// The arrival number becomes the last key of the function's `ORDER BY`.
    ByKey,
    /// The function keeps its keys, and gets an input that is already in order of arrival.
    ByInput,
}

/// Rewrites a window operator, and keeps its columns. `added_columns` counts the columns that were
/// added to the statement, to give them unique names.
pub(super) fn order_ties(
    window: Window,
    added_columns: &mut usize,
) -> Result<Transformed<LogicalPlan>> {
    let position = Column::new_unqualified(format!("position after arrival {added_columns}"));
    *added_columns += 1;
    let mut arrivals = arrivals_of(&window.input, "arrival", added_columns);

    // DataFusion sorts the input of an operator for its first function, so those with more keys
    // need an operator of their own.
    let mut with_arrival_key = Vec::new();
    let mut others = Vec::new();
    let mut numbering = None;
    for expr in &window.window_expr {
        let name = NamePreserver::new_for_projection().save(expr);
        let Expr::WindowFunction(mut call) = expr.clone().unalias_nested().data else {
            others.push(expr.clone());
            continue;
        };
        let tie_order = tie_order(&call, window.input.schema());
        let more_keys = match tie_order {
            TieOrder::Irrelevant => Vec::new(),
            _ => arrival_keys(&call.params.order_by, &mut arrivals)?,
        };
        if more_keys.is_empty() {
            others.push(expr.clone());
        } else if tie_order == TieOrder::ByKey {
            call.params.order_by.extend(more_keys);
            with_arrival_key.push(name.restore(Expr::WindowFunction(call)));
        } else {
            numbering = Some(row_number(&call, more_keys).alias(&position.name));
            make_dependent(&mut call, &position, others.len())?;
            others.push(name.restore(Expr::WindowFunction(call)));
        }
    }
    with_arrival_key.extend(numbering);
    if with_arrival_key.is_empty() {
        return Ok(Transformed::no(LogicalPlan::Window(window)));
    }

    let mut plan = LogicalPlanBuilder::from(arrivals.into_input()).window(with_arrival_key)?;
    if !others.is_empty() {
        plan = plan.window(others)?;
    }
    let columns = window.schema.columns().into_iter().map(Expr::from);
    plan.project(columns)?.build().map(Transformed::yes)
}

/// `row_number()` over the window of a call, with more keys in its order.
fn row_number(call: &WindowFunction, more_keys: Vec<SortExpr>) -> Expr {
    let mut number = WindowFunction::new(row_number_udwf(), Vec::new());
    number.params.partition_by = call.params.partition_by.clone();
    number.params.order_by = [call.params.order_by.clone(), more_keys].concat();
    Expr::from(number)
}

/// Makes a call read the row number `position`, in a condition that is always true. The optimiser
/// would remove a window whose result nothing reads.
fn make_dependent(call: &mut WindowFunction, position: &Column, call_index: usize) -> Result<()> {
    // Each call gets a condition of its own, since a shared one would be computed below that
    // window.
    let beyond_all_rows = u64::MAX - 1 - call_index as u64;
    let is_numbered = Expr::from(position.clone()).lt(lit(beyond_all_rows));
    call.params.args[0] = when(is_numbered, call.params.args[0].clone()).end()?;
    Ok(())
}

fn tie_order(call: &WindowFunction, schema: &DFSchema) -> TieOrder {
    let frame = &call.params.window_frame;
    let is_whole_partition = frame.start_bound.is_unbounded() && frame.end_bound.is_unbounded();
    let is_default_frame =
        frame.start_bound.is_unbounded() && frame.end_bound == WindowFrameBound::CurrentRow;
    match &call.fun {
        WindowFunctionDefinition::WindowUDF(function)
            if function.inner().is::<Rank>() || function.inner().is::<CumeDist>() =>
        {
            TieOrder::Irrelevant
        }
        _ if frame.units == WindowFrameUnits::Rows || is_whole_partition => TieOrder::ByKey,
        // These go from row to row, and have no use for a frame.
        WindowFunctionDefinition::WindowUDF(function)
            if is_default_frame && !function.inner().is::<NthValue>() =>
        {
            TieOrder::ByKey
        }
        _ if call.params.args.is_empty() => TieOrder::Irrelevant,
        WindowFunctionDefinition::WindowUDF(_) => TieOrder::ByInput,
        WindowFunctionDefinition::AggregateUDF(function) => {
            // Lists and strings are built in the order of their rows.
            let result = Expr::from(call.clone()).get_type(schema);
            let collects = result.is_ok_and(|result| result.is_nested() || result.is_string());
            if collects || function.inner().is::<SeriesAggregate>() {
                TieOrder::ByInput
            } else {
                TieOrder::Irrelevant
            }
        }
    }
}

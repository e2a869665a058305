//! Lets scans produce lists, so that no JSON text is written and parsed.
//!
//! A sequence is a column of JSON text, and the scan has a hidden column with the same values as
//! lists. This pass over the logical plan reads that column in place of `to_list(column)`. Where
//! the text cannot be traced to a scan, as after `UNION`, the call stays and parses it.

use datafusion::arrow::datatypes::Field;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, DFSchema, Result};
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, Projection};

use super::as_list;
use super::as_text::count_elements;
use super::builtin::ListFunction;
use super::convert::{IF_SEQUENCE, TO_LIST};
use crate::source::TableSource;
use crate::source::lists::{column_of, list_type};
use crate::sql::hidden::{HiddenColumns, rewrite_expressions};
use crate::sql::walk::transform_up_with_subqueries;

/// The same result, with lists in place of the text of sequences.
pub(crate) fn with_lists(plan: LogicalPlan) -> Result<LogicalPlan> {
    if plan.schema().fields().iter().all(|field| list_type(field).is_none()) {
        return Ok(plan);
    }
    let columns = plan.schema().iter().map(|(table, field)| {
        as_list(Column::from((table, field)).into(), field)
            .alias_qualified(table.cloned(), field.name())
    });
    Projection::try_new(columns.collect(), plan.into()).map(LogicalPlan::Projection)
}

/// Expands what stands for list functions, and moves each `to_list` of a column into its scan.
/// Schemas stay as they are.
pub(crate) fn plan(plan: LogicalPlan) -> Result<LogicalPlan> {
    let mut added_columns = 0;
    transform_up_with_subqueries(plan, |node| {
        push_down(expand(node)?, &mut added_columns).map(Transformed::yes)
    })
    .data()
}

/// Replaces the stand-ins that let the planner accept text by real calls of `to_list`.
fn expand(node: LogicalPlan) -> Result<LogicalPlan> {
    let schema: DFSchema = merge_schema(&node.inputs());
    let expanded = rewrite_expressions(node, |expr| {
        let Expr::ScalarFunction(mut call) = expr else { return Ok(Transformed::no(expr)) };
        if let Some(function) = call.func.inner().downcast_ref::<ListFunction>() {
            return function.expand(call.args, &schema).map(Transformed::yes);
        }
        if let Some(count) = count_elements(&call, &schema) {
            return Ok(Transformed::yes(count));
        }
        Ok(match call.name() {
            IF_SEQUENCE => {
                let (_, field) = call.args[0].to_field(&schema)?;
                Transformed::yes(as_list(call.args.remove(0), &field))
            }
            _ => Transformed::no(Expr::ScalarFunction(call)),
        })
    });
    expanded.data()
}

fn push_down(node: LogicalPlan, added_columns: &mut usize) -> Result<LogicalPlan> {
    use LogicalPlan::{Aggregate, Filter, Projection, Sort, Window};
    if !matches!(node, Projection(_) | Aggregate(_) | Filter(_) | Sort(_) | Window(_)) {
        return Ok(node);
    }
    let columns = node.schema().columns();
    let mut lists = HiddenColumns::new(node.inputs()[0], list_column, ("list", added_columns));
    let node = rewrite_expressions(node, |expr| {
        let Expr::ScalarFunction(call) = &expr else { return Ok(Transformed::no(expr)) };
        let (TO_LIST, [Expr::Column(text)]) = (call.name(), &call.args[..]) else {
            return Ok(Transformed::no(expr));
        };
        Ok(match lists.of(text)? {
            Some(list) => Transformed::yes(list.into()),
            None => Transformed::no(expr),
        })
    })?;
    lists.attach_to(node.data, columns)
}

/// The hidden column with the lists of a column of text.
fn list_column(table: &dyn TableSource, text: &Field) -> Option<String> {
    let list = column_of(text)?;
    let is_name_taken = table.schema().index_of(list.name()).is_ok();
    if is_name_taken { None } else { Some(list.name().clone()) }
}

//! Lets scans produce lists, so that no JSON text is written and parsed.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::common::{Column, DFSchema, Result};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, Projection, SubqueryAlias, TableScan,
};

use super::as_list;
use super::builtin::ListFunction;
use super::convert::{IF_SEQUENCE, TO_LIST};
use crate::source::lists::{column_of, list_type};
use crate::sql::Provider;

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

/// Expands what stands for list functions, and moves each `to_list` of a column into its scan. Schemas stay as they are.
pub(crate) fn plan(plan: LogicalPlan) -> Result<LogicalPlan> {
    let mut added = 0;
    plan.transform_up_with_subqueries(|node| {
        push_down(expand(node)?, &mut added).map(Transformed::yes)
    })
    .data()
}

/// Rewrites the expressions of a node, and keeps their names.
fn rewrite(
    node: LogicalPlan,
    mut replace: impl FnMut(Expr) -> Result<Transformed<Expr>>,
) -> Result<Transformed<LogicalPlan>> {
    let names = NamePreserver::new(&node);
    node.map_expressions(|expr| {
        let name = names.save(&expr);
        Ok(expr.transform_up(&mut replace)?.update_data(|expr| name.restore(expr)))
    })
}

fn expand(node: LogicalPlan) -> Result<LogicalPlan> {
    let schema: DFSchema = merge_schema(&node.inputs());
    let expanded = rewrite(node, |expr| {
        let Expr::ScalarFunction(mut call) = expr else { return Ok(Transformed::no(expr)) };
        if let Some(function) = call.func.inner().downcast_ref::<ListFunction>() {
            return function.expand(call.args, &schema).map(Transformed::yes);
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

fn push_down(node: LogicalPlan, added: &mut usize) -> Result<LogicalPlan> {
    let passes_columns = match node {
        LogicalPlan::Projection(_) | LogicalPlan::Aggregate(_) => false,
        LogicalPlan::Filter(_) | LogicalPlan::Sort(_) | LogicalPlan::Window(_) => true,
        _ => return Ok(node),
    };
    let (columns, mut input) = (node.schema().columns(), node.inputs()[0].clone());
    let mut lists: Vec<(Column, Column)> = Vec::new();
    let node = rewrite(node, |expr| {
        let Expr::ScalarFunction(call) = &expr else { return Ok(Transformed::no(expr)) };
        let (TO_LIST, [Expr::Column(text)]) = (call.name(), &call.args[..]) else {
            return Ok(Transformed::no(expr));
        };
        if let Some((_, list)) = lists.iter().find(|(own, _)| own == text) {
            return Ok(Transformed::yes(list.clone().into()));
        }
        let Some((wider, list)) = with_list(&input, text, added)? else {
            return Ok(Transformed::no(expr));
        };
        input = wider;
        lists.push((text.clone(), list.clone()));
        Ok(Transformed::yes(list.into()))
    })?;
    if !node.transformed {
        return Ok(node.data);
    }
    let node = with_input(node.data, 0, input)?;
    if !passes_columns {
        return Ok(node);
    }
    Projection::try_new(columns.into_iter().map(Expr::from).collect(), node.into())
        .map(LogicalPlan::Projection)
}

fn with_input(node: LogicalPlan, index: usize, input: LogicalPlan) -> Result<LogicalPlan> {
    let mut inputs = (0..).map(|at| (at == index).then(|| input.clone()));
    let node =
        node.map_children(|old| Ok(Transformed::yes(inputs.next().flatten().unwrap_or(old))))?;
    node.data.recompute_schema()
}

/// The plan with one more column, which has the lists of a column of text. `None` if that does not come straight from a scan.
fn with_list(
    plan: &LogicalPlan,
    text: &Column,
    added: &mut usize,
) -> Result<Option<(LogicalPlan, Column)>> {
    let Some(at) = plan.schema().maybe_index_of_column(text) else { return Ok(None) };
    match plan {
        LogicalPlan::TableScan(scan) if scan.projection.is_none() => {
            let Ok(provider) = source_as_provider(&scan.source) else { return Ok(None) };
            let (Some(own), Some(list)) =
                (provider.downcast_ref::<Provider>(), column_of(plan.schema().field(at)))
            else {
                return Ok(None);
            };
            if own.table.schema().index_of(list.name()).is_ok() {
                return Ok(None);
            }
            let wider = own.with(list.name());
            let (name, source) = (scan.table_name.clone(), provider_as_source(Arc::new(wider)));
            let wider =
                TableScan::try_new(name.clone(), source, None, scan.filters.clone(), scan.fetch)?;
            Ok(Some((LogicalPlan::TableScan(wider), Column::new(Some(name), list.name()))))
        }
        LogicalPlan::SubqueryAlias(own) => {
            let below = Column::from(own.input.schema().qualified_field(at));
            let Some((input, list)) = with_list(&own.input, &below, added)? else {
                return Ok(None);
            };
            let at = input.schema().index_of_column(&list)?;
            let wider = SubqueryAlias::try_new(input.into(), own.alias.clone())?;
            let list = Column::from(wider.schema.qualified_field(at));
            Ok(Some((LogicalPlan::SubqueryAlias(wider), list)))
        }
        LogicalPlan::Projection(own) => {
            let Expr::Column(below) = own.expr[at].clone().unalias() else { return Ok(None) };
            let Some((input, list)) = with_list(&own.input, &below, added)? else {
                return Ok(None);
            };
            *added += 1;
            let name = format!("list {added}");
            let exprs = own.expr.iter().cloned().chain([Expr::from(list).alias(&name)]);
            let wider = Projection::try_new(exprs.collect(), input.into())?;
            Ok(Some((LogicalPlan::Projection(wider), Column::new_unqualified(name))))
        }
        LogicalPlan::Filter(_)
        | LogicalPlan::Sort(_)
        | LogicalPlan::Limit(_)
        | LogicalPlan::Window(_)
        | LogicalPlan::Join(_) => {
            for (index, input) in plan.inputs().into_iter().enumerate() {
                if let Some((input, list)) = with_list(input, text, added)? {
                    return Ok(Some((with_input(plan.clone(), index, input)?, list)));
                }
            }
            Ok(None)
        }
        _ => Ok(None),
    }
}

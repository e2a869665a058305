//! `ASOF JOIN`: joins each row with the last row of another table at or before its time, or the
//! first at or after it.
//!
//! DataFusion has no such join, so it takes these steps:
//!
//! 1. `syntax::asof` makes it an ordinary join, *marked* by a call of [`ASOF`] in its condition.
//! 2. [`join`] replaces each marked join of the logical plan by the scan of a virtual `table`, so
//!    that the optimiser pushes columns and filters into it. `rule` reads its conditions.
//! 3. That scan becomes the operator in `exec`, whose `merge` reads both sides once, in order.
//!
//! In an event table, a hidden *arrival number* decides among right rows of equal time.

mod exec;
pub(crate) mod mark;
mod merge;
mod rule;
mod table;

use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, Schema};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, Result, plan_err};
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Expr, Join, JoinType, LogicalPlan, LogicalPlanBuilder, when};
use datafusion::prelude::SessionConfig;

pub(crate) use exec::AsOfJoinExec;
use mark::has_mark;
pub(crate) use mark::{ASOF, USAGE, register};
use rule::MatchRule;
use table::AsOfTable;
pub(crate) use table::left_rows;

use crate::sql::events;
use crate::sql::walk::transform_down_with_subqueries;

/// Makes DataFusion always partition an operator's input by all of its keys.
///
/// By default it accepts an input that is partitioned by only some of them, except for its own
/// joins. The rows of our two sides would then not meet.
pub(crate) fn configure(mut config: SessionConfig) -> SessionConfig {
    config.options_mut().optimizer.subset_repartition_threshold = usize::MAX;
    config
}

/// Replaces the marked joins of a plan.
pub(crate) fn join(plan: LogicalPlan) -> Result<LogicalPlan> {
    replace_joins(plan, &mut 0)
}

/// Goes from the top down, since the arrival numbers of a side cannot be passed up through a join
/// that is replaced already.
fn replace_joins(plan: LogicalPlan, added_columns: &mut usize) -> Result<LogicalPlan> {
    let joined = transform_down_with_subqueries(plan, |node| match node {
        LogicalPlan::Join(join) if join.filter.as_ref().is_some_and(has_mark) => {
            replace_join(join, added_columns).map(Transformed::yes)
        }
        other => Ok(Transformed::no(other)),
    })?;
    Ok(joined.data)
}

/// Replaces a marked join by the scan of an [`AsOfTable`], with the join's column names.
fn replace_join(join: Join, added_columns: &mut usize) -> Result<LogicalPlan> {
    if !LogicalPlan::Join(join.clone()).all_out_ref_exprs().is_empty() {
        return plan_err!(
            "an ASOF JOIN cannot refer to an outer query: put that condition in WHERE, after the join"
        );
    }
    let MatchRule { keys, times, condition, checks } = MatchRule::of(&join)?;
    let has_match = times.right.clone().is_not_null();
    let (right, arrival) =
        events::with_arrivals(&join.right, &times.right, "joined arrival", added_columns)?;

    let fields = join.schema.fields().iter().enumerate();
    let fields =
        fields.map(|(index, field)| Field::new(index.to_string(), field.data_type().clone(), true));
    let table = AsOfTable {
        left: replace_joins(LogicalPlan::clone(&join.left), added_columns)?,
        right: replace_joins(right, added_columns)?,
        right_columns: join.right.schema().columns(),
        arrival,
        keys,
        times,
        condition,
        schema: Arc::new(Schema::new(fields.collect::<Vec<_>>())),
    };

    let names = join.schema.iter().enumerate().map(|(index, (table, field))| {
        Expr::Column(Column::new(Some(ASOF), index.to_string()))
            .alias_qualified(table.cloned(), field.name())
    });
    let rows = LogicalPlanBuilder::scan(ASOF, provider_as_source(Arc::new(table)), None)?
        .project(names.collect::<Vec<_>>())?;

    // The table returns every left row with its nearest match. Where there is none, or it fails
    // a tolerance, an inner join drops the row, and a left join has NULL on the right.
    let check = conjunction(checks);
    if join.join_type == JoinType::Inner {
        let keeps_row = match check {
            Some(check) => has_match.and(check),
            None => has_match,
        };
        return rows.filter(keeps_row)?.build();
    }
    match check {
        Some(check) => rows.project(columns_if_matched(&join, &check)?)?.build(),
        None => rows.build(),
    }
}

/// The columns of a join. Those of the right side are NULL unless the match passes a check.
fn columns_if_matched(join: &Join, check: &Expr) -> Result<Vec<Expr>> {
    let mut columns: Vec<Expr> = join.left.schema().columns().into_iter().map(Expr::from).collect();
    for column in join.right.schema().columns() {
        let value = when(check.clone(), column.clone().into()).end()?;
        columns.push(value.alias_qualified(column.relation, column.name));
    }
    Ok(columns)
}

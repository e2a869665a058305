//! `TABLESAMPLE`: keeps each row of a table with the same probability.
//!
//! It is planned as the filter `random() < share` above the table. Forms that such a filter cannot
//! honour, such as a seed or a number of rows, are refused.

use datafusion::common::Result;
use datafusion::functions::math::expr_fn::random;
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder, lit};
use datafusion::sql::sqlparser::ast::{
    Expr, TableFactor, TableSample, TableSampleKind, TableSampleMethod, TableSampleQuantity,
    TableSampleUnit, Value,
};

use super::nodes::literal;
use super::refusal::{Checked, external, refuse, refuse_if};
use crate::sql::walk::WalkDyn;

pub(super) const SAMPLE_TABLES_REMEDY: &str = "sample the tables that it reads";
const USAGE: &str = "write TABLESAMPLE BERNOULLI (10) for about 10 % of the rows";

#[derive(Debug)]
pub(super) struct SamplePlanner;

impl RelationPlanner for SamplePlanner {
    fn plan_relation(
        &self,
        mut relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        let Some(sample) = take_sample(&mut relation) else {
            return Ok(RelationPlanning::Original(Box::new(relation)));
        };
        let share = share_of_rows(&sample).map_err(external)?;
        let table = context.plan(relation)?;
        // The optimiser would move the filter below a grouping or a join, where it samples other
        // rows.
        let combines_rows = table.exists_dyn(|node| Ok(!passes_rows(node)))?;
        refuse_if(combines_rows, "TABLESAMPLE of a query that combines rows", SAMPLE_TABLES_REMEDY)
            .map_err(external)?;
        let sampled = LogicalPlanBuilder::from(table).filter(random().lt(lit(share)))?.build()?;
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(sampled, None))))
    }
}

fn take_sample(relation: &mut TableFactor) -> Option<Box<TableSample>> {
    let TableFactor::Table { sample, .. } = relation else { return None };
    let (TableSampleKind::BeforeTableAlias(sample) | TableSampleKind::AfterTableAlias(sample)) =
        sample.take()?;
    Some(sample)
}

/// Whether each output row of a node comes from one input row.
fn passes_rows(node: &LogicalPlan) -> bool {
    matches!(
        node,
        LogicalPlan::TableScan(_)
            | LogicalPlan::Values(_)
            | LogicalPlan::SubqueryAlias(_)
            | LogicalPlan::Projection(_)
            | LogicalPlan::Filter(_)
            | LogicalPlan::Union(_)
    )
}

/// The probability of each row, from 0 to 1.
fn share_of_rows(sample: &TableSample) -> Checked<f64> {
    let TableSample { modifier: _, name: method, quantity, seed, bucket, offset } = sample;
    let repeatable = "a condition on the rows gives the same ones each time, such as CAST(time AS BIGINT) % 97 = 0";
    refuse_if(seed.is_some(), "REPEATABLE or SEED in TABLESAMPLE", repeatable)?;
    refuse_if(bucket.is_some(), "BUCKET in TABLESAMPLE", USAGE)?;
    refuse_if(offset.is_some(), "OFFSET directly after TABLESAMPLE", "put LIMIT before it")?;
    let Some(TableSampleQuantity { parenthesized: _, value, unit }) = quantity else {
        return refuse("TABLESAMPLE without a percentage", USAGE);
    };

    match (unit, method) {
        (Some(TableSampleUnit::Rows), _) => {
            return refuse("TABLESAMPLE with ROWS", "write ORDER BY random() LIMIT 100");
        }
        // Databases differ on whether the bare number counts rows, percent or a fraction.
        (None, None) => return refuse("a sample without BERNOULLI or PERCENT", USAGE),
        // SYSTEM and BLOCK allow whole blocks to be chosen, but do not require it.
        (Some(TableSampleUnit::Percent), _)
        | (
            None,
            Some(
                TableSampleMethod::Row
                | TableSampleMethod::Bernoulli
                | TableSampleMethod::System
                | TableSampleMethod::Block,
            ),
        ) => {}
    }

    match number(value).filter(|percent| (0.0..=100.0).contains(percent)) {
        Some(percent) => Ok(percent / 100.0),
        None => refuse("TABLESAMPLE with anything but a number from 0 to 100", USAGE),
    }
}

fn number(expr: &Expr) -> Option<f64> {
    let Some(Value::Number(digits, _)) = literal(expr) else { return None };
    digits.parse().ok()
}

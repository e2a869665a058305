//! Builds the plan that computes a SQL aggregate from rollups and raw rows together.
//!
//! ```text
//! projection   the result of each function, under its original name
//! aggregate    the original groups, with the totals of the partials
//! union        a branch for each time range, which reads a rollup's windows or raw rows
//! ```
//!
//! Each *branch* has the same columns: the time, the tags to group by, and the *partials* of each
//! function, such as a sum and a count for `avg`. In a sharded cluster each replica group's *share*
//! of the table has its own branches.

use std::ops::Range;
use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, Result, ScalarValue};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::functions::datetime::date_bin;
use datafusion::logical_expr::{
    Expr, LogicalPlan, LogicalPlanBuilder, TableSource as PlanSource, Union, cast, lit,
};
use tidewire_store::rollups::Ranges;

use super::aggregates::{BranchInput, PartialAggregate, RollupAggregate};
use super::shape::RollupQuery;
use crate::source::{time_literal, time_type};
use crate::sql::SourceProvider;
use crate::sql::series::{Share, restore_key};
use crate::sql::walk::WalkDyn;

/// What the name of each partial's column begins with.
const PARTIAL: &str = "rollup partial ";

/// Builds the plan. At least one of the shares must have windows to read.
pub(super) fn plan(query: &RollupQuery<'_>, shares: &[Share]) -> Result<LogicalPlan> {
    let mut branches = Vec::new();
    for share in shares {
        branches.extend(branches_of(query, share)?);
    }
    let mut union = branches.remove(0);
    for branch in branches {
        union = union.union(branch.build()?)?;
    }
    aggregate_partials(query, union.alias(query.alias.clone())?)
}

fn aggregate_partials(query: &RollupQuery<'_>, union: LogicalPlanBuilder) -> Result<LogicalPlan> {
    let mut totals = Vec::new();
    for (index, function) in query.functions.iter().enumerate() {
        let column = |partial| {
            Expr::Column(Column::new(Some(query.alias.clone()), partial_name(index, partial)))
        };
        totals.push(function.totals(&column)?);
    }
    let aggregated = union.aggregate(query.aggregate.group_expr.clone(), totals.concat())?;

    // The aggregate has the group keys first, and then the totals of one function after the other.
    let columns: Vec<Expr> = aggregated.schema().columns().into_iter().map(Expr::Column).collect();
    let (keys, mut remaining) = columns.split_at(query.aggregate.group_expr.len());
    let original_fields = query.aggregate.schema.fields().iter().skip(keys.len());
    let mut output = keys.to_vec();
    for ((function, totals), field) in query.functions.iter().zip(&totals).zip(original_fields) {
        let (total_columns, later) = remaining.split_at(totals.len());
        output.push(function.result(total_columns)?.alias(field.name()));
        remaining = later;
    }
    aggregated.project(output)?.build()
}

/// The branches of one share: its chosen windows, and its raw rows at all other times.
fn branches_of(query: &RollupQuery<'_>, share: &Share) -> Result<Vec<LogicalPlanBuilder>> {
    let original = source_as_provider(&query.scan.source)?;
    let raw_rows = match original.downcast_ref::<SourceProvider>() {
        Some(provider) => provider_as_source(Arc::new(provider.of_share(share.table.clone()))),
        None => query.scan.source.clone(),
    };

    let mut branches = Vec::new();
    let mut uncovered = Ranges::from(query.times.clone());
    for rollup in &share.rollups {
        let provider = Arc::new(SourceProvider::new(rollup.table.clone(), &Default::default()));
        let columns = rollup.table.columns();
        let windows = UnionBranch { query, input: BranchInput::Windows { columns: &columns } };
        let remaining =
            UnionBranch { query, input: BranchInput::RemainingRows { every: rollup.every } };
        for times in rollup.times.iter() {
            branches.push(windows.plan(provider_as_source(provider.clone()), &times)?);
            if query.any_function(RollupAggregate::is_exact_percentile) {
                branches.push(remaining.plan(raw_rows.clone(), &times)?);
            }
        }
        uncovered = uncovered.minus(&rollup.times);
    }

    let rows = UnionBranch { query, input: BranchInput::Rows };
    for times in uncovered.iter() {
        branches.push(rows.plan(raw_rows.clone(), &times)?);
    }
    Ok(branches)
}

struct UnionBranch<'a> {
    query: &'a RollupQuery<'a>,
    input: BranchInput<'a>,
}

impl UnionBranch<'_> {
    /// Reads a time range of `table`, and projects it to the keys and the partials.
    fn plan(&self, table: Arc<dyn PlanSource>, times: &Range<i64>) -> Result<LogicalPlanBuilder> {
        let scan = LogicalPlanBuilder::scan(self.query.scan.table_name.clone(), table, None)?;
        let condition = self.condition(times)?;

        let mut columns = self.keys()?;
        for (index, function) in self.query.functions.iter().enumerate() {
            for &partial in function.partials() {
                let value =
                    function.partial(partial, self.input, &|name| self.column_or_null(name));
                columns.push(value.alias(partial_name(index, partial)));
            }
        }
        scan.filter(condition)?.project(columns)
    }

    fn condition(&self, times: &Range<i64>) -> Result<Expr> {
        let from_start = self.column("time").gt_eq(lit(time_literal(times.start)));
        let before_end = self.column("time").lt(lit(time_literal(times.end)));
        let tag_filters = self.query.tag_filters.iter().cloned();
        self.restore_keys(tag_filters.fold(from_start.and(before_end), Expr::and))
    }

    /// The time, and each tag that the query groups by.
    fn keys(&self) -> Result<Vec<Expr>> {
        let mut time = cast(self.column("time"), time_type());
        if let BranchInput::RemainingRows { every } = self.input {
            // These rows count at the start of their window.
            let every = ScalarValue::new_interval_mdn(0, 0, every);
            time = date_bin().call(vec![lit(every), time, lit(time_literal(0))]);
        }

        let mut keys = vec![time.alias("time")];
        let grouped = self.query.aggregate.group_expr.iter().flat_map(Expr::column_refs);
        for column in grouped.filter(|column| column.name != "time") {
            let tag = self.restore_keys(self.column(&column.name))?.alias(&column.name);
            if !keys.contains(&tag) {
                keys.push(tag);
            }
        }
        Ok(keys)
    }

    /// A rollup has the key members of a topic as text. If the branch reads one, this converts them
    /// back wherever `expr` uses them.
    fn restore_keys(&self, expr: Expr) -> Result<Expr> {
        if !matches!(self.input, BranchInput::Windows { .. }) {
            return Ok(expr);
        }
        let restored = expr.transform_up_dyn(|expr| {
            let Expr::Column(column) = &expr else { return Ok(Transformed::no(expr)) };
            restore_key(&*self.query.source, &column.name, expr.clone()).map(Transformed::yes)
        })?;
        Ok(restored.data)
    }

    fn column(&self, name: &str) -> Expr {
        Expr::Column(Column::new(Some(self.query.scan.table_name.clone()), name))
    }

    /// A rollup lacks the columns for which none of its windows has had a value.
    fn column_or_null(&self, name: &str) -> Expr {
        match self.input {
            BranchInput::Windows { columns } if !columns.iter().any(|column| column == name) => {
                lit(ScalarValue::Int64(None))
            }
            _ => self.column(name),
        }
    }
}

/// The name of the union's column for a partial of the function with this index.
fn partial_name(function: usize, partial: PartialAggregate) -> String {
    format!("{PARTIAL}{} {function}", partial.name())
}

/// Whether [`plan`] has built this union.
pub(super) fn has_partials(union: &Union) -> bool {
    union.schema.fields().iter().any(|field| field.name().starts_with(PARTIAL))
}

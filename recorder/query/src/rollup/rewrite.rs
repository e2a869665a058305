//! Rewrites SQL aggregates to read rollups in place of rows that have expired or are many.
//!
//! The rule takes three steps. `shape` recognises an aggregate that rollups can compute. This file
//! chooses the windows to read, and warns where they change the result. `union` builds the new
//! plan.
//!
//! A rollup *fits* a query if each of its windows lies within one of the query's groups. In a
//! sharded cluster each replica group's *share* of a table has rollups of its own.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::error::DataFusionError;
use datafusion::logical_expr::logical_plan::Aggregate;
use datafusion::logical_expr::{Expr, JoinType, LogicalPlan, Sort, TableScan, Window};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use tidewire_store::rollups::{Coverage, Ranges};

use super::aggregates::RollupAggregate;
use super::choice::{add_clean, coverage, expired_until, for_expired};
use super::shape::{RollupQuery, inline_common};
use super::{union, warnings};
use crate::source::{Catalog, IndexFilter, TableSource};
use crate::sql::asof;
use crate::sql::series::{
    ExpiredRows, RollupPart, Share, looks_for_expired, looks_outside, source_of,
};

/// The window functions that read only the neighbours of a row, or serve to pick the newest rows.
const OF_NEAR_ROWS: [&str; 8] =
    ["lag", "lead", "last_value", "row_number", "locf", "interpolate", "delta", "rate"];

/// The optimiser rule, for aggregates that group by time windows and tags.
pub(crate) struct UseRollups(pub Arc<Catalog>);

impl std::fmt::Debug for UseRollups {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ByRollup")
    }
}

impl OptimizerRule for UseRollups {
    fn name(&self) -> &str {
        "by_rollup"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        if let LogicalPlan::Window(window) = &plan
            && looks_far_back(window)
        {
            self.warn_of_expired(&window.input, config)?;
        }
        // Whether a row exists depends on the expired ones too.
        if let LogicalPlan::Join(join) = &plan
            && matches!(
                join.join_type,
                JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark
            )
        {
            self.warn_of_expired(&join.right, config)?;
        }
        let LogicalPlan::Aggregate(aggregate) = &plan else { return Ok(Transformed::no(plan)) };

        // Such an aggregate looks for the raw rows around a range, which no rollup is to replace.
        if looks_outside(aggregate) {
            return Ok(Transformed::no(plan));
        }

        let inlined = inline_common(aggregate)?;
        let aggregate = inlined.as_ref().unwrap_or(aggregate);
        Ok(match self.rewritten(aggregate)? {
            Some(rewritten) => Transformed::yes(rewritten),
            None if looks_for_expired(aggregate) => Transformed::no(plan),
            None => {
                self.warn_of_expired(&aggregate.input, config)?;
                Transformed::no(plan)
            }
        })
    }
}

impl UseRollups {
    pub(super) fn catalog(&self) -> &Catalog {
        &self.0
    }

    /// Returns a plan that computes the aggregate from rollups, if any apply.
    fn rewritten(&self, aggregate: &Aggregate) -> Result<Option<LogicalPlan>> {
        let Some(query) = RollupQuery::recognise(aggregate) else { return Ok(None) };

        let filters: Vec<Expr> =
            query.scan.filters.iter().chain(&query.tag_filters).cloned().collect();
        let mut shares = Vec::new();
        for table in query.source.shares(&filters)?.unwrap_or_else(|| vec![query.source.clone()]) {
            let rollups = self.windows_to_read(&*table, &query)?;
            shares.push(Share { table, rollups });
        }

        if shares.iter().all(|share| share.rollups.is_empty()) {
            return Ok(None);
        }
        union::plan(&query, &shares).map(Some)
    }

    /// The rollups of one share that the query reads, each with its chosen windows.
    fn windows_to_read(
        &self,
        share: &dyn TableSource,
        query: &RollupQuery<'_>,
    ) -> Result<Vec<RollupPart>> {
        let coverage = self.coverage(share)?;
        let (rollups, tables): (Vec<_>, Vec<_>) = coverage
            .iter()
            .map(|rollup| (rollup, self.table_of(share, rollup)))
            .filter(|(_, table)| query.can_read(&**table))
            .unzip();
        let chosen = self.choose(&rollups, query);

        let mut parts = Vec::new();
        for ((rollup, table), times) in rollups.iter().zip(tables).zip(chosen) {
            if !times.is_empty() {
                parts.push(RollupPart { every: rollup.every, table, times });
            }
        }
        Ok(parts)
    }

    /// Chooses the windows to read of each rollup, and emits the warnings that follow from it.
    fn choose(&self, rollups: &[&Coverage], query: &RollupQuery<'_>) -> Vec<Ranges> {
        let times = &query.times;
        let fits: Vec<bool> = rollups.iter().map(|rollup| query.fits(rollup.every)).collect();

        // Short windows give the most precise times, and they are preferred if nothing fits.
        let asks_for_times = query.any_function(RollupAggregate::is_time);
        let preferred: Vec<bool> = fits.iter().map(|fits| *fits && !asks_for_times).collect();
        let mut chosen = for_expired(rollups, &preferred, times, &self.catalog().diagnostics);
        let until = expired_until(rollups, times).unwrap_or(i64::MIN);
        for (rollup, chosen) in rollups.iter().zip(&chosen) {
            self.warn_of_imprecision(query, rollup, chosen, until);
        }

        // Where the raw rows still exist, windows are read only to save time.
        if !query.any_function(RollupAggregate::prefers_raw_rows) {
            let mut from = *times.start();
            if query.any_function(RollupAggregate::is_sketched) {
                // Windows of an earlier release may have no sketches.
                from = rollups.iter().map(|rollup| rollup.sketched).fold(from, i64::max);
            }
            add_clean(rollups, &fits, &(from..=*times.end()), &mut chosen);
        }
        chosen
    }

    /// Warns where the `chosen` windows answer less precisely than the rows that expired before
    /// `until` would have.
    fn warn_of_imprecision(
        &self,
        query: &RollupQuery<'_>,
        rollup: &Coverage,
        chosen: &Ranges,
        until: i64,
    ) {
        if chosen.is_empty() {
            return;
        }
        let diagnostics = &self.catalog().diagnostics;
        if !query.fits(rollup.every) {
            diagnostics.warn(warnings::cut(until));
        }
        if query.any_function(RollupAggregate::is_time) {
            diagnostics.warn(warnings::window_starts(until));
        }
        if query.any_function(RollupAggregate::counts_rows)
            && rollup.uncounted.iter().any(|times| chosen.overlaps(&times))
        {
            diagnostics.warn(warnings::uncounted(until));
        }
        if query.any_function(RollupAggregate::is_exact_percentile)
            && chosen.overlaps(&(rollup.sketched..i64::MAX))
        {
            diagnostics.warn(warnings::approximate(until));
        }
        if query.any_function(RollupAggregate::is_sketched)
            && chosen.overlaps(&(i64::MIN..rollup.sketched))
        {
            diagnostics.warn(warnings::unsketched(until));
        }
    }

    /// The table of a rollup, in the same groups as its source.
    pub(super) fn table_of(
        &self,
        source: &dyn TableSource,
        rollup: &Coverage,
    ) -> Arc<dyn TableSource> {
        let whole = self.catalog().rollup(&rollup.table);
        source.rollup_share(&rollup.table, whole.name()).unwrap_or(whole)
    }

    pub(super) fn coverage(&self, table: &dyn TableSource) -> Result<Vec<Coverage>> {
        coverage(table, self.catalog()).map_err(|error| DataFusionError::External(Box::new(error)))
    }

    /// Warns if some of the `rows` have expired, and no rollup has taken their place.
    fn warn_of_expired(&self, rows: &LogicalPlan, config: &dyn OptimizerConfig) -> Result<()> {
        for scan in scans_below(rows) {
            // Its other side has no range, but only the rows near those of this side can match.
            if let Some(left) = asof::left_rows(scan, config)? {
                self.warn_of_expired(&left, config)?;
            }
            let Some(source) = source_of(scan) else { continue };
            let times = IndexFilter::all_exact(&scan.filters).times();
            if let Some(end) = self.end(&source, &scan.filters, &times)? {
                self.warn_of_missing(end);
            }
        }
        Ok(())
    }
}

/// The scans whose expired rows would have been among `rows`.
fn scans_below(rows: &LogicalPlan) -> Vec<&TableScan> {
    let mut scans = Vec::new();
    let mut pending = vec![rows];
    while let Some(plan) = pending.pop() {
        match plan {
            LogicalPlan::TableScan(scan) => scans.push(scan),
            // These have warned for themselves. An extension is the sweep of a total.
            LogicalPlan::Aggregate(_) | LogicalPlan::Extension(_) => {}
            LogicalPlan::Union(branches) if union::has_partials(branches) => {}
            // This asks for a few rows, which are mostly the newest.
            LogicalPlan::Sort(Sort { fetch: Some(_), .. }) => {}
            other => pending.extend(other.inputs()),
        }
    }
    scans
}

/// Whether a result depends on more than the neighbours of its row, as a running sum does.
fn looks_far_back(window: &Window) -> bool {
    window.window_expr.iter().any(|expr| match expr.clone().unalias() {
        Expr::WindowFunction(call) => !OF_NEAR_ROWS.contains(&call.fun.name()),
        _ => false,
    })
}

//! Finds the time windows in the plan of a continuous query, and what keeps it from being evaluated
//! window by window.
//!
//! Windows come from `date_bin(size, time)`, `date_trunc(unit, time)`, `hop(time, step, size)` and
//! `session(time, pause) OVER …`. All lengths are in nanoseconds.

use std::collections::HashMap;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan};
use tidewire_influxql::calendar::MAX_FIXED_LENGTH;

use crate::sql::series::{GAPFILL, WALL_CLOCK};
use crate::sql::walk::{WalkDyn, apply_with_subqueries};
use crate::sql::{HOP, SECOND, SESSION, interval, is_session, unit};

pub(super) const TIME: &str = "time";

/// In a time zone a day may have 25 hours, so a window may be this much longer than it says.
const MAX_CLOCK_CHANGE: i64 = 3600 * SECOND;

/// Why a plan cannot be evaluated window by window.
#[derive(Debug, thiserror::Error)]
pub(super) enum UnsupportedFeature {
    #[error("a continuous query cannot have a LIMIT")]
    Limit,
    #[error(
        "OVER needs rows of other windows, which a continuous query does not have: only session(…) OVER works"
    )]
    Over,
    #[error(
        "a continuous query has no empty buckets: write time_bucket in place of time_bucket_gapfill"
    )]
    GapFill,
    #[error(
        "the windows of {function} must be equally long: write their length as an interval of weeks, days, hours, minutes or seconds"
    )]
    UnevenWindows { function: String },
}

/// What a walk over all nodes of a plan has found.
#[derive(Default)]
pub(super) struct PlanWindows {
    /// The length of the longest window.
    pub size: Option<i64>,
    /// The longest gap that ends a session.
    pub pause: Option<i64>,
    /// Whether the plan combines rows into groups, which only a window can complete.
    pub has_groups: bool,
    pub unsupported: Option<UnsupportedFeature>,
    /// The name or alias of the first table whose time is divided into windows.
    windowed_table: Option<String>,
    /// The first table that has a time.
    first_table: Option<String>,
    tables_by_alias: HashMap<String, String>,
}

impl PlanWindows {
    pub fn find(plan: &LogicalPlan) -> Result<Self> {
        let mut windows = Self::default();
        apply_with_subqueries(plan, |node| windows.visit_node(node))?;
        Ok(windows)
    }

    /// The table whose time tells when a window is complete.
    pub fn table(&self) -> Option<&String> {
        match &self.windowed_table {
            Some(name) => Some(self.tables_by_alias.get(name).unwrap_or(name)),
            None => self.first_table.as_ref(),
        }
    }

    fn visit_node(&mut self, node: &LogicalPlan) -> Result<TreeNodeRecursion> {
        match node {
            LogicalPlan::Aggregate(_) => self.has_groups = true,
            LogicalPlan::Distinct(Distinct::On(distinct)) => {
                // With the time among its keys, it compares only rows of the same instant.
                let is_time =
                    |key: &Expr| matches!(key, Expr::Column(column) if column.name == TIME);
                self.has_groups |= !distinct.on_expr.iter().any(is_time);
            }
            LogicalPlan::Limit(_) => self.unsupported = Some(UnsupportedFeature::Limit),
            LogicalPlan::Window(window) if !window.window_expr.iter().all(is_session) => {
                self.unsupported = Some(UnsupportedFeature::Over);
            }
            LogicalPlan::SubqueryAlias(subquery) => {
                if let Some(table) = first_table_with_time(&subquery.input)? {
                    self.tables_by_alias.insert(subquery.alias.table().to_owned(), table);
                }
            }
            LogicalPlan::TableScan(scan) if has_time(node) => {
                self.first_table.get_or_insert_with(|| scan.table_name.table().to_owned());
            }
            _ => {}
        }

        for expr in node.expressions() {
            expr.apply_dyn(|expr| {
                self.visit_expr(expr);
                Ok(TreeNodeRecursion::Continue)
            })?;
        }
        Ok(TreeNodeRecursion::Continue)
    }

    fn visit_expr(&mut self, expr: &Expr) {
        let (name, args) = match expr {
            Expr::ScalarFunction(function) => (function.func.name(), &function.args),
            // Any other function with OVER makes the whole plan unsupported.
            Expr::WindowFunction(function) => (SESSION, &function.params.args),
            _ => return,
        };
        match name {
            "date_bin" | WALL_CLOCK => {
                let size = args.first().and_then(interval);
                self.add_windows(name, args, size.map(|size| longest_bucket(size, args)));
            }
            "date_trunc" => {
                let size = args.first().and_then(unit);
                self.add_windows(name, args, size.map(|size| longest_bucket(size, args)));
            }
            HOP => self.add_windows(name, args, args.get(2).and_then(interval)),
            SESSION => self.pause = self.pause.max(args.get(1).and_then(interval)),
            GAPFILL => self.unsupported = Some(UnsupportedFeature::GapFill),
            _ => {}
        }
    }

    /// Records a call that defines windows. It has no `size` if their length is not constant.
    fn add_windows(&mut self, function: &str, args: &[Expr], size: Option<i64>) {
        if size.is_some_and(|size| size > 0) {
            self.size = self.size.max(size);
        } else {
            self.unsupported =
                Some(UnsupportedFeature::UnevenWindows { function: function.to_owned() });
        }

        if self.windowed_table.is_none() {
            let relation = args.iter().find_map(|arg| match arg {
                Expr::Column(column) => column.relation.as_ref(),
                _ => None,
            });
            self.windowed_table = relation.map(|relation| relation.table().to_owned());
        }
    }
}

/// How long a bucket of `date_bin` or `date_trunc` can get. A time that is not a plain column may
/// be in a time zone, where clock changes stretch all but short buckets.
fn longest_bucket(size: i64, args: &[Expr]) -> i64 {
    let is_plain_column = matches!(args.get(1), Some(Expr::Column(_)));
    if is_plain_column || size <= MAX_FIXED_LENGTH { size } else { size + MAX_CLOCK_CHANGE }
}

/// The first table with a time that a plan reads.
fn first_table_with_time(plan: &LogicalPlan) -> Result<Option<String>> {
    let mut found = None;
    plan.apply_dyn(|node| {
        if let LogicalPlan::TableScan(scan) = node
            && has_time(node)
        {
            found = Some(scan.table_name.table().to_owned());
            return Ok(TreeNodeRecursion::Stop);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(found)
}

pub(super) fn has_time(node: &LogicalPlan) -> bool {
    let field = node.schema().fields().iter().find(|field| field.name() == TIME);
    field.is_some_and(|field| matches!(field.data_type(), DataType::Timestamp(..)))
}

//! Finds the time windows and grouping keys of a plan.

use std::collections::HashMap;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan};
use tidewire_influxql::calendar::MAX_FIXED_LENGTH;

use crate::sql::series::{GAPFILL, WALL_CLOCK};
use crate::sql::{HOP, SECOND, SESSION, interval, is_session, unit};

pub(super) const TIME: &str = "time";

#[derive(Default)]
pub(super) struct PlanWindows {
    pub size: Option<i64>,
    pub pause: Option<i64>,
    pub groups: bool,
    /// The table whose time is divided into windows, and the first table.
    pub of_time: Option<String>,
    pub first: Option<String>,
    /// Table names by alias.
    pub aliases: HashMap<String, String>,
    pub unsupported: Option<String>,
}

impl PlanWindows {
    pub fn node(&mut self, node: &LogicalPlan) -> Result<TreeNodeRecursion> {
        match node {
            LogicalPlan::Aggregate(_) => self.groups = true,
            LogicalPlan::Distinct(Distinct::On(own)) => {
                let is_time =
                    |expr: &Expr| matches!(expr, Expr::Column(column) if column.name == TIME);
                self.groups |= !own.on_expr.iter().any(is_time);
            }
            LogicalPlan::Limit(_) => {
                self.unsupported = Some("a continuous query cannot have a LIMIT".into());
            }
            LogicalPlan::Window(window) if !window.window_expr.iter().all(is_session) => {
                self.unsupported = Some(
                    "OVER needs rows of other windows, which a continuous query does not have: only session(…) OVER works".into(),
                );
            }
            LogicalPlan::SubqueryAlias(own) => {
                if let Some(table) = scanned(&own.input)? {
                    self.aliases.insert(own.alias.table().to_owned(), table);
                }
            }
            LogicalPlan::TableScan(scan) if has_time(node) => {
                self.first.get_or_insert_with(|| scan.table_name.table().to_owned());
            }
            _ => {}
        }
        for expr in node.expressions() {
            expr.apply(|expr| {
                self.expr(expr);
                Ok(TreeNodeRecursion::Continue)
            })?;
        }
        Ok(TreeNodeRecursion::Continue)
    }

    fn expr(&mut self, expr: &Expr) {
        let (name, args) = match expr {
            Expr::ScalarFunction(function) => (function.func.name(), &function.args),
            Expr::WindowFunction(function) => (SESSION, &function.params.args),
            _ => return,
        };
        let span = |at: usize| args.get(at).and_then(interval);
        // In a time zone a day may have 25 hours.
        let is_plain = matches!(args.get(1), Some(Expr::Column(_)));
        let longest =
            |size| if is_plain || size <= MAX_FIXED_LENGTH { size } else { size + 3600 * SECOND };
        let size = match name {
            "date_bin" | WALL_CLOCK => span(0).map(longest),
            "date_trunc" => args.first().and_then(unit).map(longest),
            HOP => span(2),
            GAPFILL => {
                self.unsupported = Some(
                    "a continuous query has no empty buckets: write time_bucket in place of time_bucket_gapfill".into(),
                );
                return;
            }
            SESSION => {
                self.pause = self.pause.max(span(1));
                return;
            }
            _ => return,
        };
        match size {
            Some(size) if size > 0 => self.size = self.size.max(Some(size)),
            _ => {
                self.unsupported = Some(format!(
                    "the windows of {name} must be equally long: write their length as an interval of weeks, days, hours, minutes or seconds"
                ));
            }
        }
        let column = args.iter().find_map(|arg| match arg {
            Expr::Column(column) => column.relation.as_ref(),
            _ => None,
        });
        self.of_time = self.of_time.take().or_else(|| column.map(|table| table.table().to_owned()));
    }
}

/// The first table with a time that a plan reads.
fn scanned(plan: &LogicalPlan) -> Result<Option<String>> {
    let mut found = None;
    plan.apply(|node| {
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

/// Whether an output column is a grouping key.
pub(super) fn is_key(plan: &LogicalPlan, column: usize) -> bool {
    let below = |expr: &Expr, input: &LogicalPlan| {
        let mut expr = expr;
        while let Expr::Alias(alias) = expr {
            expr = &alias.expr;
        }
        let Expr::Column(column) = expr else { return false };
        input.schema().maybe_index_of_column(column).is_some_and(|at| is_key(input, at))
    };
    match plan {
        LogicalPlan::Aggregate(groups) => column < groups.group_expr.len(),
        LogicalPlan::Projection(own) => below(&own.expr[column], &own.input),
        LogicalPlan::Sort(own) => is_key(&own.input, column),
        LogicalPlan::Filter(own) => is_key(&own.input, column),
        LogicalPlan::SubqueryAlias(own) => is_key(&own.input, column),
        _ => false,
    }
}

/// Whether an output column is the time of a row or the start of its window.
pub(super) fn is_own_time(plan: &LogicalPlan, column: usize) -> bool {
    fn of(expr: &Expr, input: &LogicalPlan) -> bool {
        match expr {
            Expr::Alias(alias) => of(&alias.expr, input),
            Expr::Cast(cast) => of(&cast.expr, input),
            Expr::ScalarFunction(function) => {
                ["date_bin", WALL_CLOCK, "date_trunc", HOP].contains(&function.func.name())
            }
            Expr::Column(column) => {
                let at = input.schema().maybe_index_of_column(column);
                at.is_some_and(|at| is_own_time(input, at))
            }
            _ => false,
        }
    }
    match plan {
        LogicalPlan::Projection(own) => of(&own.expr[column], &own.input),
        LogicalPlan::Aggregate(own) => {
            own.group_expr.get(column).is_some_and(|expr| of(expr, &own.input))
        }
        LogicalPlan::Sort(own) => is_own_time(&own.input, column),
        LogicalPlan::Filter(own) => is_own_time(&own.input, column),
        LogicalPlan::SubqueryAlias(own) => is_own_time(&own.input, column),
        LogicalPlan::TableScan(_) => plan.schema().field(column).name() == TIME,
        // Joins and window functions pass their input through.
        _ => true,
    }
}

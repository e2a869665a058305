//! Recognises the SQL aggregates that rollups can answer.
//!
//! A rollup has one row for each series and window of time. So the aggregate must read a table
//! directly, and may filter and group only by the time and by *tags*, which here include the key
//! members of a topic.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Result, ScalarValue, TableReference};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::logical_plan::Aggregate;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, LogicalPlan, TableScan};

use super::aggregates::RollupAggregate;
use crate::source::lists::list_type;
use crate::source::{ColumnRole, IndexFilter, TableSource, depends_only_on};
use crate::sql::series::source_of;
use crate::sql::walk::WalkDyn;
use crate::sql::{SECOND, interval, unit};

const DAY: i64 = 86_400 * SECOND;

/// An aggregate that rollups can answer, taken apart.
pub(super) struct RollupQuery<'a> {
    pub aggregate: &'a Aggregate,
    pub scan: &'a TableScan,
    pub source: Arc<dyn TableSource>,
    /// The table's name or alias in the query.
    pub alias: TableReference,
    pub functions: Vec<RollupAggregate>,
    pub times: RangeInclusive<i64>,
    pub tag_filters: Vec<Expr>,
}

impl<'a> RollupQuery<'a> {
    pub fn recognise(aggregate: &'a Aggregate) -> Option<Self> {
        let DirectScan { scan, alias, residual } = DirectScan::find(&aggregate.input)?;
        let functions = rollup_functions(aggregate)?;

        // The table's statistics have the row count and the time range.
        let is_of_whole_table =
            aggregate.group_expr.is_empty() && scan.filters.is_empty() && residual.is_empty();
        if is_of_whole_table && functions.iter().all(RollupAggregate::is_in_statistics) {
            return None;
        }

        let source = source_of(scan)?;
        let is_tag = |column: &str| is_tag(&*source, column);
        if !residual.iter().all(|filter| depends_only_on(filter, is_tag)) {
            return None;
        }
        let only_above_scan = residual.into_iter().filter(|filter| !scan.filters.contains(filter));
        let (time_filter, tag_filters) =
            split_filters(scan.filters.iter().chain(only_above_scan), &is_tag)?;

        let query = Self {
            aggregate,
            scan,
            source,
            alias,
            functions,
            times: time_filter.times(),
            tag_filters,
        };
        query.is_supported().then_some(query)
    }

    fn is_supported(&self) -> bool {
        // The first and last value in a rollup are plain text, without the type that makes them
        // lists.
        let schema = self.source.schema();
        let is_list =
            |name: &str| schema.field_with_name(name).is_ok_and(|field| list_type(field).is_some());
        if self.any_function(|function| function.prefers_raw_rows() && is_list(function.field())) {
            return false;
        }

        self.key_columns().all(|column| is_tag(&*self.source, column))
            && !self.any_function(|function| is_tag(&*self.source, function.field()))
            && !self.aggregate.group_expr.iter().any(|expr| matches!(expr, Expr::GroupingSet(_)))
    }

    pub fn any_function(&self, test: impl Fn(&RollupAggregate) -> bool) -> bool {
        self.functions.iter().any(test)
    }

    /// The columns that the query groups or filters by, except the time.
    fn key_columns(&self) -> impl Iterator<Item = &str> {
        let exprs = self.aggregate.group_expr.iter().chain(&self.tag_filters);
        exprs.flat_map(Expr::column_refs).map(|column| &*column.name).filter(|name| *name != "time")
    }

    /// Whether a rollup's table has the columns that the query needs, under their stored names.
    pub fn can_read(&self, rollup: &dyn TableSource) -> bool {
        let has_column = |name: &str| rollup.role(name).is_some();
        // A stored number that the rollup lacks has no values in its windows.
        let is_computable = |function: &RollupAggregate| {
            function.is_stored(&has_column) || self.is_stored_number(function.field())
        };
        self.functions.iter().all(is_computable)
            && self.key_columns().all(|tag| rollup.role(tag) == Some(ColumnRole::Tag))
            && rollup.columns_with(ColumnRole::Derived).is_empty()
    }

    fn is_stored_number(&self, column: &str) -> bool {
        let schema = self.source.schema();
        self.source.role(column) == Some(ColumnRole::Field)
            && schema.field_with_name(column).is_ok_and(|field| field.data_type().is_numeric())
    }

    /// Whether all rows of a series in a window of `every` ns are in the same group.
    pub fn fits(&self, every: i64) -> bool {
        self.aggregate.group_expr.iter().all(|key| self.is_constant_in_window(key, every))
    }

    fn is_constant_in_window(&self, key: &Expr, every: i64) -> bool {
        match key {
            Expr::Alias(alias) => self.is_constant_in_window(&alias.expr, every),
            Expr::Column(column) => is_tag(&*self.source, &column.name),
            Expr::ScalarFunction(call) => TimeGrid::of(call)
                .is_some_and(|grid| grid.step % every == 0 && grid.origin % every == 0),
            _ => false,
        }
    }
}

fn is_tag(source: &dyn TableSource, column: &str) -> bool {
    matches!(source.role(column), Some(ColumnRole::Tag | ColumnRole::Key))
}

/// The functions of an aggregate, if rollups can compute all of them.
fn rollup_functions(aggregate: &Aggregate) -> Option<Vec<RollupAggregate>> {
    let input = aggregate.input.schema();
    let results = aggregate.schema.fields().iter().skip(aggregate.group_expr.len());
    let calls = aggregate.aggr_expr.iter().zip(results);
    calls
        .map(|(call, result)| RollupAggregate::of(call, result.data_type().clone(), input))
        .collect()
}

/// A scan whose columns reach an aggregate unchanged.
struct DirectScan<'a> {
    scan: &'a TableScan,
    alias: TableReference,
    /// The filters above the scan, which it does not apply exactly.
    residual: Vec<&'a Expr>,
}

impl<'a> DirectScan<'a> {
    fn find(mut plan: &'a LogicalPlan) -> Option<Self> {
        let mut alias = None;
        if let LogicalPlan::SubqueryAlias(aliased) = plan {
            alias = Some(aliased.alias.clone());
            plan = &aliased.input;
        }
        if let LogicalPlan::Projection(projection) = plan
            && projection.expr.iter().all(|expr| matches!(expr, Expr::Column(_)))
        {
            plan = &projection.input;
        }
        let mut residual = Vec::new();
        if let LogicalPlan::Filter(filter) = plan {
            residual = split_conjunction(&filter.predicate);
            plan = &filter.input;
        }

        let LogicalPlan::TableScan(scan) = plan else { return None };
        Some(Self { scan, alias: alias.unwrap_or_else(|| scan.table_name.clone()), residual })
    }
}

/// The times at which a group can begin: `origin` plus any multiple of `step`, in ns.
struct TimeGrid {
    step: i64,
    origin: i64,
}

impl TimeGrid {
    /// Recognises `date_bin(interval, time[, origin])` and `date_trunc(unit, time)`.
    fn of(ScalarFunction { func, args }: &ScalarFunction) -> Option<Self> {
        if args.get(1)?.try_as_col()?.name != "time" {
            return None;
        }
        let step = match func.name() {
            "date_bin" => interval(&args[0])?,
            "date_trunc" => truncation_step(&args[0])?,
            _ => return None,
        };
        let origin = match args.get(2) {
            None => 0,
            Some(Expr::Literal(ScalarValue::TimestampNanosecond(Some(origin), _), _)) => *origin,
            Some(_) => return None,
        };
        Some(Self { step, origin })
    }
}

/// The step for a unit of `date_trunc`. All units that are longer than a day begin at midnight.
fn truncation_step(unit_name: &Expr) -> Option<i64> {
    if let Some(length) = unit(unit_name) {
        return Some(length.min(DAY));
    }
    let name = unit_name.as_literal()?.try_as_str()??.to_lowercase();
    ["month", "quarter", "year"].contains(&&*name).then_some(DAY)
}

/// Inlines the common subexpressions, such as casts, that the optimiser has moved into a projection
/// below an aggregate.
pub(super) fn inline_common(aggregate: &Aggregate) -> Result<Option<Aggregate>> {
    let LogicalPlan::Projection(projection) = &*aggregate.input else { return Ok(None) };
    let mut common = HashMap::new();
    for expr in &projection.expr {
        match expr {
            Expr::Alias(alias) if alias.name.starts_with("__common_expr") => {
                common.insert(&alias.name, &*alias.expr);
            }
            Expr::Column(_) => {}
            _ => return Ok(None),
        }
    }
    let mut keys = aggregate.group_expr.iter().flat_map(Expr::column_refs);
    if common.is_empty() || keys.any(|column| common.contains_key(&column.name)) {
        return Ok(None);
    }

    let functions = aggregate.aggr_expr.iter().map(|function| substitute(function, &common));
    let functions = functions.collect::<Result<_>>()?;
    let input = projection.input.clone();
    let keys = aggregate.group_expr.clone();
    Aggregate::try_new_with_schema(input, keys, functions, aggregate.schema.clone()).map(Some)
}

/// Replaces the columns in `common` by their expressions, and removes aliases.
fn substitute(function: &Expr, common: &HashMap<&String, &Expr>) -> Result<Expr> {
    let substituted = function.clone().transform_up_dyn(|expr| {
        Ok(match expr {
            Expr::Column(column) if common.contains_key(&column.name) => {
                Transformed::yes(common[&column.name].clone())
            }
            Expr::Alias(alias) => Transformed::yes(*alias.expr),
            other => Transformed::no(other),
        })
    })?;
    Ok(substituted.data)
}

/// Splits filters into a time range and conditions on tags. `None` if there are others.
fn split_filters<'e>(
    filters: impl Iterator<Item = &'e Expr>,
    is_tag: &dyn Fn(&str) -> bool,
) -> Option<(IndexFilter, Vec<Expr>)> {
    let mut times = IndexFilter::default();
    let mut tag_filters = Vec::new();
    for expr in filters {
        match IndexFilter::exact(expr) {
            Some(filter) if filter.points.is_none() => times = times.and(filter),
            _ if expr.column_refs().iter().all(|column| is_tag(&column.name)) => {
                tag_filters.push(expr.clone());
            }
            _ => return None,
        }
    }
    Some((times, tag_filters))
}

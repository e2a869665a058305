//! Plans that read rollups in the place of rows that have gone or are many.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Column, Result, ScalarValue, TableReference};
use datafusion::datasource::provider_as_source;
use datafusion::error::DataFusionError;
use datafusion::functions::datetime::date_bin;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::logical_plan::Aggregate;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, TableScan, cast, lit};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use tidewire_store::{Rollup, StoreError, TableName, Tables};

use super::told::{approximate, beginnings, is_read, unknown};
use super::wanted::{Of, Wanted};
use crate::pool::Snapshot;
use crate::rows::RowTable;
use crate::standing::{interval, unit};
use crate::topic::{Filter, time_type};

const DAY: i64 = 86_400_000_000_000;

/// Puts rollups into plans that group rows by windows of time and by tags.
pub(crate) struct ByRollup {
    pub(crate) snapshot: Arc<Snapshot>,
    pub(crate) tables: Arc<Tables>,
    /// All tables of rows, rollups among them.
    pub(crate) rows: Vec<Arc<RowTable>>,
}

impl std::fmt::Debug for ByRollup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ByRollup")
    }
}

impl OptimizerRule for ByRollup {
    fn name(&self) -> &str {
        "by_rollup"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let LogicalPlan::Aggregate(groups) = &plan else { return Ok(Transformed::no(plan)) };
        let whole = unshared(groups)?;
        let groups = whole.as_ref().unwrap_or(groups);
        Ok(match self.rolled(groups)? {
            Some(rolled) => Transformed::yes(rolled),
            None => {
                self.tell_lost(groups)?;
                Transformed::no(plan)
            }
        })
    }
}

impl ByRollup {
    /// The same groups, made of rollups as far as there are some.
    fn rolled(&self, groups: &Aggregate) -> Result<Option<LogicalPlan>> {
        let (scan, called) = match &*groups.input {
            LogicalPlan::TableScan(scan) => (scan, scan.table_name.clone()),
            LogicalPlan::SubqueryAlias(alias) => match &*alias.input {
                LogicalPlan::TableScan(scan) => (scan, alias.alias.clone()),
                _ => return Ok(None),
            },
            _ => return Ok(None),
        };
        let title = scan.table_name.table();
        let functions = groups
            .aggr_expr
            .iter()
            .zip(groups.schema.fields().iter().skip(groups.group_expr.len()));
        let functions = functions.map(|(expr, field)| Wanted::of(expr, field.data_type().clone()));
        let Some(functions) = functions.collect::<Option<Vec<_>>>() else { return Ok(None) };
        let source = self.rows.iter().find(|table| table.title() == title);
        let name = source.map_or_else(|| TableName::new(title), |table| table.name().clone());
        if Rollup::is_one(&name) {
            return Ok(None);
        }
        // How many rows there are, and when, is known without reading them.
        let all_told = functions.iter().all(Wanted::is_told);
        if all_told && groups.group_expr.is_empty() && scan.filters.is_empty() {
            return Ok(None);
        }
        let mut rollups: Vec<&Rollup> =
            self.tables.rollups().iter().filter(|rollup| rollup.is_for(title)).collect();
        // Those that go back farthest first, then those with the longest windows.
        rollups.sort_by_key(|rollup| (rollup.from, -rollup.every));
        let fitting = rollups.clone().into_iter().map(|rollup| (rollup, true));
        // Where rows have gone, windows count where they begin: short ones fit best.
        rollups.sort_by_key(|rollup| (rollup.from, rollup.every));
        for (rollup, must_fit) in fitting.chain(rollups.iter().map(|rollup| (*rollup, false))) {
            let rolled = rollup.table(&name);
            let Some(rolled) = self.rows.iter().find(|table| *table.name() == rolled) else {
                continue;
            };
            if is_read(scan, rolled) {
                return Ok(None);
            }
            let has = |name: &str| rolled.shape().schema.index_of(name).is_ok();
            if !functions.iter().all(|wanted| wanted.is_in(&has)) {
                continue;
            }
            let is_tag = |column: &str| {
                rolled.shape().is_tag(column)
                    && source.map_or(column == "point", |table| table.shape().is_tag(column))
            };
            let mut all = groups.group_expr.iter();
            let is_known = |column: &&Column| column.name == "time" || is_tag(&column.name);
            let fits = match must_fit {
                true => all.all(|expr| is_window(expr, rollup.every, &is_tag)),
                false => all.all(|expr| {
                    let is_one = !matches!(expr, Expr::GroupingSet(_));
                    is_one && expr.column_refs().iter().all(is_known)
                }),
            };
            if !fits {
                continue;
            }
            let Some((times, others)) = conditions(scan, &is_tag) else { return Ok(None) };
            let is_rough = !must_fit || functions.iter().any(Wanted::is_rough);
            if is_rough && !self.is_older(rollup, rolled, times.start)? {
                continue;
            }
            let since = match source {
                Some(_) => self.tables.unrolled_since(&name, rollup),
                None => self.snapshot.unrolled_since(title, rollup),
            };
            let since =
                since.map_err(|error: StoreError| DataFusionError::External(Box::new(error)))?;
            let (first, last) = (times.start.unwrap_or(i64::MIN), times.end.unwrap_or(i64::MAX));
            let stretch = rollup.stretch(&(first..=last), since);
            let stretch = if is_rough { rollup.gone(&stretch) } else { stretch };
            let stretch = self.sketched(rollup, stretch, &functions);
            if stretch.is_empty() {
                continue;
            }
            if functions.iter().any(Wanted::is_time) {
                self.snapshot.damage.remark(beginnings(rollup));
            }
            let (every, rolled) = (rollup.every, rolled.clone());
            let work = Work { groups, scan, called, functions, others, every, rolled };
            return work.plan(first, last, &stretch).map(Some);
        }
        Ok(None)
    }

    /// The part of a stretch that a rollup stands for if percentiles are wanted. Older rollups do not know them: the rows tell more, as
    /// long as they are there.
    fn sketched(&self, rollup: &Rollup, stretch: Range<i64>, functions: &[Wanted]) -> Range<i64> {
        if !functions.iter().any(Wanted::is_sketched) {
            return stretch;
        }
        let (gone, damage) = (rollup.gone(&stretch), &self.snapshot.damage);
        if functions.iter().any(Wanted::is_exact) && gone.start.max(rollup.sketched) < gone.end {
            damage.remark(approximate(rollup));
        }
        if gone.start < gone.end.min(rollup.sketched) {
            damage.remark(unknown(rollup));
            return gone;
        }
        stretch.start.max(rollup.sketched)..stretch.end
    }
}

/// The same groups straight from their table, if what several functions share is worked out in between, as a cast is.
fn unshared(groups: &Aggregate) -> Result<Option<Aggregate>> {
    let LogicalPlan::Projection(between) = &*groups.input else { return Ok(None) };
    let mut shared = HashMap::new();
    for expr in &between.expr {
        match expr {
            Expr::Alias(own) if own.name.starts_with("__common_expr") => {
                shared.insert(&own.name, &*own.expr);
            }
            Expr::Column(_) => {}
            _ => return Ok(None),
        }
    }
    let mut keys = groups.group_expr.iter().flat_map(Expr::column_refs);
    if shared.is_empty() || keys.any(|column| shared.contains_key(&column.name)) {
        return Ok(None);
    }
    let whole = |function: &Expr| {
        let put_back = function.clone().transform_up(|expr| {
            Ok(match expr {
                Expr::Column(own) if shared.contains_key(&own.name) => {
                    Transformed::yes(shared[&own.name].clone())
                }
                Expr::Alias(own) => Transformed::yes(*own.expr),
                other => Transformed::no(other),
            })
        });
        put_back.map(|it| it.data)
    };
    let functions = groups.aggr_expr.iter().map(whole).collect::<Result<_>>()?;
    let (input, keys) = (between.input.clone(), groups.group_expr.clone());
    Aggregate::try_new_with_schema(input, keys, functions, groups.schema.clone()).map(Some)
}

/// Whether all rows of a rollup's window are in the same group.
fn is_window(expr: &Expr, every: i64, is_tag: &dyn Fn(&str) -> bool) -> bool {
    let is_time =
        |expr: Option<&Expr>| matches!(expr, Some(Expr::Column(own)) if own.name == "time");
    match expr {
        Expr::Alias(alias) => is_window(&alias.expr, every, is_tag),
        Expr::Column(column) => is_tag(&column.name),
        Expr::ScalarFunction(ScalarFunction { func, args }) if is_time(args.get(1)) => {
            let length = args.first().and_then(|length| match func.name() {
                "date_bin" => interval(length),
                "date_trunc" => unit(length).map(|unit| unit.min(DAY)).or_else(|| {
                    let Expr::Literal(value, _) = length else { return None };
                    let name = value.try_as_str()??.to_lowercase();
                    // They begin at midnight, too.
                    ["month", "quarter", "year"].contains(&&*name).then_some(DAY)
                }),
                _ => None,
            });
            let from = match args.get(2) {
                None => Some(0),
                Some(Expr::Literal(ScalarValue::TimestampNanosecond(from, _), _)) => *from,
                Some(_) => None,
            };
            length.zip(from).is_some_and(|(length, from)| length % every == 0 && from % every == 0)
        }
        _ => false,
    }
}

/// The times that a scan reads, and its other conditions, if these are about tags alone.
fn conditions(scan: &TableScan, is_tag: &dyn Fn(&str) -> bool) -> Option<(Filter, Vec<Expr>)> {
    let (mut times, mut others) = (Filter::default(), Vec::new());
    for expr in &scan.filters {
        match Filter::exact(expr) {
            Some(filter) if filter.points.is_none() => times = times.and(filter),
            _ if expr.column_refs().iter().all(|column| is_tag(&column.name)) => {
                others.push(expr.clone());
            }
            _ => return None,
        }
    }
    Some((times, others))
}

struct Work<'a> {
    groups: &'a Aggregate,
    scan: &'a TableScan,
    /// What the statement calls the table.
    called: TableReference,
    functions: Vec<Wanted>,
    /// Conditions about tags.
    others: Vec<Expr>,
    /// How long a window of the rollup is, in ns.
    every: i64,
    rolled: Arc<RowTable>,
}

impl Work<'_> {
    fn plan(&self, first: i64, last: i64, rolled: &Range<i64>) -> Result<LogicalPlan> {
        let provider: Arc<dyn TableProvider> = self.rolled.clone();
        let windows = LogicalPlanBuilder::scan(
            self.scan.table_name.clone(),
            provider_as_source(provider),
            None,
        )?;
        let mut all = self.part(windows, rolled, Of::Windows)?;
        let rows = |times: Range<i64>, from| {
            let source = self.scan.source.clone();
            let rows = LogicalPlanBuilder::scan(self.scan.table_name.clone(), source, None)?;
            self.part(rows, &times, from)?.build()
        };
        if self.functions.iter().any(Wanted::is_exact) {
            all = all.union(rows(rolled.clone(), Of::Left)?)?;
        }
        if first < rolled.start {
            all = all.union(rows(first..rolled.start, Of::Rows)?)?;
        }
        if last >= rolled.end {
            all = all.union(rows(rolled.end..last.saturating_add(1), Of::Rows)?)?;
        }
        let all = all.alias(self.called.clone())?;
        let own = |at: usize, part: &str| {
            Expr::Column(Column::new(Some(self.called.clone()), name(at, part)))
        };
        let totals = self.functions.iter().enumerate();
        let totals = totals.map(|(at, wanted)| wanted.totals(&|part| own(at, part)));
        let totals = totals.collect::<Result<Vec<_>>>()?;
        let made = all.aggregate(self.groups.group_expr.clone(), totals.concat())?;
        let columns: Vec<Expr> = made.schema().columns().into_iter().map(Expr::Column).collect();
        let (keys, mut rest) = columns.split_at(self.groups.group_expr.len());
        let mut out = keys.to_vec();
        let names = self.groups.schema.fields().iter().skip(keys.len());
        for ((wanted, totals), field) in self.functions.iter().zip(&totals).zip(names) {
            let (own, others) = rest.split_at(totals.len());
            out.push(wanted.answer(own)?.alias(field.name()));
            rest = others;
        }
        made.project(out)?.build()
    }

    fn column(&self, name: &str) -> Expr {
        Expr::Column(Column::new(Some(self.scan.table_name.clone()), name))
    }

    /// Rows or windows between two times, with what the groups and the functions need.
    fn part(
        &self,
        from: LogicalPlanBuilder,
        times: &Range<i64>,
        kind: Of,
    ) -> Result<LogicalPlanBuilder> {
        let at = |time| lit(ScalarValue::TimestampNanosecond(Some(time), Some("UTC".into())));
        let time = self.column("time");
        let within = time.clone().gt_eq(at(times.start)).and(time.clone().lt(at(times.end)));
        let condition = self.others.iter().cloned().fold(within, Expr::and);
        let mut time = cast(time, time_type());
        if kind == Of::Left {
            // They count where their window does.
            let every = ScalarValue::new_interval_mdn(0, 0, self.every);
            time = date_bin().call(vec![lit(every), time]);
        }
        let mut columns = vec![time.alias("time")];
        for group in &self.groups.group_expr {
            for column in group.column_refs().into_iter().filter(|column| column.name != "time") {
                let tag = self.column(&column.name).alias(&column.name);
                if !columns.contains(&tag) {
                    columns.push(tag);
                }
            }
        }
        let all = self.rolled.columns();
        for (at, wanted) in self.functions.iter().enumerate() {
            for part in wanted.parts() {
                let value = wanted.part(part, kind, &all, &|name| self.column(name));
                columns.push(value.alias(name(at, part)));
            }
        }
        from.filter(condition)?.project(columns)
    }
}

/// What a column is called that a function needs.
fn name(function: usize, part: &str) -> String {
    format!("{part} {function}")
}

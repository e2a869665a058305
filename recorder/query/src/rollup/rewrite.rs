//! Rewrites SQL aggregates to read rollups in place of rows that have expired or are many.

use std::collections::HashMap;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Column, Result, ScalarValue, TableReference};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::error::DataFusionError;
use datafusion::functions::datetime::date_bin;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::logical_plan::Aggregate;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, TableScan, cast, lit};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use tidewire_store::rollups::{Coverage, Ranges};

use super::aggregates::{Input, RollupAggregate};
use super::choice::{add_clean, coverage, expired, for_expired};
use super::warnings::{approximate, beginnings, cut, uncounted, unknown};
use crate::source::lists::list_type;
use crate::source::{Catalog, Filter, Role, TableSource, depends_only_on, time_literal, time_type};
use crate::sql::series::{
    ExpiredRows, RollupPart, Share, looks_for_expired, looks_outside, restore_key, source_of,
};
use crate::sql::{Provider, SECOND, interval, unit};

const DAY: i64 = 86_400 * SECOND;

/// Formats a warning, given the time before which rows may have expired.
type Note = fn(i64) -> String;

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
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let LogicalPlan::Aggregate(groups) = &plan else { return Ok(Transformed::no(plan)) };
        if looks_outside(groups) {
            return Ok(Transformed::no(plan));
        }
        let whole = inline_common(groups)?;
        let groups = whole.as_ref().unwrap_or(groups);
        Ok(match self.rewritten(groups)? {
            Some(rewritten) => Transformed::yes(rewritten),
            None if looks_for_expired(groups) => Transformed::no(plan),
            None => {
                self.warn_of_expired(groups)?;
                Transformed::no(plan)
            }
        })
    }
}

impl UseRollups {
    /// The same aggregate over rollups, if any apply.
    fn rewritten(&self, groups: &Aggregate) -> Result<Option<LogicalPlan>> {
        let Some((scan, alias_name, residual)) = direct_scan(&groups.input) else {
            return Ok(None);
        };
        let functions = groups
            .aggr_expr
            .iter()
            .zip(groups.schema.fields().iter().skip(groups.group_expr.len()));
        let input = groups.input.schema();
        let functions = functions
            .map(|(expr, field)| RollupAggregate::of(expr, field.data_type().clone(), input));
        let Some(functions) = functions.collect::<Option<Vec<_>>>() else { return Ok(None) };
        // The statistics have the row count and the time range.
        let in_statistics = functions.iter().all(RollupAggregate::is_in_statistics);
        if in_statistics
            && groups.group_expr.is_empty()
            && scan.filters.is_empty()
            && residual.is_empty()
        {
            return Ok(None);
        }
        let Some(source) = source_of(scan) else { return Ok(None) };
        let is_source_tag =
            |column: &str| matches!(source.role(column), Some(Role::Tag | Role::Key));
        if !residual.iter().all(|filter| depends_only_on(filter, is_source_tag)) {
            return Ok(None);
        }
        let filters =
            scan.filters.iter().chain(residual.into_iter().filter(|it| !scan.filters.contains(it)));
        let Some((times, tag_filters)) = conditions(filters, &is_source_tag) else {
            return Ok(None);
        };
        // The first and last value in a rollup are plain text, without the type that makes them lists.
        let schema = source.schema();
        let is_list = |name| schema.field_with_name(name).is_ok_and(|it| list_type(it).is_some());
        if functions.iter().any(|it| it.prefers_raw_rows() && is_list(it.field())) {
            return Ok(None);
        }
        let keys = groups.group_expr.iter().chain(&tag_filters).flat_map(Expr::column_refs);
        let tags: Vec<&str> = keys.map(|it| &*it.name).filter(|name| *name != "time").collect();
        if !tags.iter().all(|tag| is_source_tag(tag))
            || functions.iter().any(|aggregate| is_source_tag(aggregate.field()))
            || groups.group_expr.iter().any(|expr| matches!(expr, Expr::GroupingSet(_)))
        {
            return Ok(None);
        }
        let (times, mut shares) = (times.times(), Vec::new());
        let filters: Vec<Expr> = scan.filters.iter().chain(&tag_filters).cloned().collect();
        for table in source.shares(&filters)?.unwrap_or_else(|| vec![source.clone()]) {
            let rollups = self.rollups(&*table, groups, &functions, &tags, &times)?;
            shares.push(Share { table, rollups });
        }
        if shares.iter().all(|share| share.rollups.is_empty()) {
            return Ok(None);
        }
        let rewrite =
            Rewrite { groups, scan, source: &*source, alias_name, functions, tag_filters, shares };
        rewrite.plan(times).map(Some)
    }

    /// The windows to read of the rollups of a table.
    fn rollups(
        &self,
        source: &dyn TableSource,
        groups: &Aggregate,
        functions: &[RollupAggregate],
        tags: &[&str],
        times: &RangeInclusive<i64>,
    ) -> Result<Vec<RollupPart>> {
        let is_source_tag =
            |column: &str| matches!(source.role(column), Some(Role::Tag | Role::Key));
        let (coverage, mut all, mut tables) = (self.coverage(source)?, Vec::new(), Vec::new());
        // A stored number that the rollup lacks has no values in its windows.
        let is_number = |name| {
            source.role(name) == Some(Role::Field)
                && source.schema().field_with_name(name).is_ok_and(|it| it.data_type().is_numeric())
        };
        for one in &coverage {
            let rollup = self.table_of(source, one);
            let has = |name: &str| rollup.role(name).is_some();
            if functions
                .iter()
                .all(|aggregate| aggregate.is_in(&has) || is_number(aggregate.field()))
                && tags.iter().all(|tag| rollup.role(tag) == Some(Role::Tag))
                && rollup.columns_with(Role::Derived).is_empty()
            {
                all.push(one);
                tables.push(rollup);
            }
        }
        let fit = |one: &&Coverage| {
            groups.group_expr.iter().all(|expr| is_window(expr, one.every, &is_source_tag))
        };
        let chosen = self.choose(&all, &all.iter().map(fit).collect::<Vec<_>>(), times, functions);
        let rollups = all.iter().zip(tables).zip(chosen).filter(|(_, times)| !times.is_empty());
        Ok(rollups
            .map(|((one, table), times)| RollupPart { every: one.every, table, times })
            .collect())
    }

    /// Chooses the windows to read of each rollup, and emits the warnings that follow from it.
    fn choose(
        &self,
        all: &[&Coverage],
        fits: &[bool],
        times: &RangeInclusive<i64>,
        functions: &[RollupAggregate],
    ) -> Vec<Ranges> {
        let (diagnostics, any) =
            (&*self.0.diagnostics, |test: fn(&RollupAggregate) -> bool| functions.iter().any(test));
        // Short windows give the most precise times.
        let preferred: Vec<bool> =
            fits.iter().map(|fits| *fits && !any(RollupAggregate::is_time)).collect();
        let mut chosen = for_expired(all, &preferred, times, diagnostics);
        let until = expired(all, times).hull().map_or(i64::MIN, |hull| hull.end);
        for ((one, chosen), fits) in all.iter().zip(&chosen).zip(fits) {
            let has = |times: Range<i64>| chosen.overlaps(&times);
            let notes: [(bool, Note); 5] = [
                (!chosen.is_empty() && !fits, cut),
                (!chosen.is_empty() && any(RollupAggregate::is_time), beginnings),
                (any(RollupAggregate::counts_rows) && one.uncounted.iter().any(has), uncounted),
                (any(RollupAggregate::is_exact) && has(one.sketched..i64::MAX), approximate),
                (any(RollupAggregate::is_sketched) && has(i64::MIN..one.sketched), unknown),
            ];
            notes
                .iter()
                .filter(|(is_due, _)| *is_due)
                .for_each(|(_, note)| diagnostics.warn(note(until)));
        }
        if !any(RollupAggregate::prefers_raw_rows) {
            // Windows of an earlier release may have no sketches.
            let sketched = all
                .iter()
                .map(|one| one.sketched)
                .max()
                .filter(|_| any(RollupAggregate::is_sketched));
            let from = sketched.unwrap_or(i64::MIN).max(*times.start());
            add_clean(all, fits, &(from..=*times.end()), &mut chosen);
        }
        chosen
    }

    /// The table of a rollup, in the same groups as its source.
    pub(super) fn table_of(
        &self,
        source: &dyn TableSource,
        rollup: &Coverage,
    ) -> Arc<dyn TableSource> {
        let whole = self.0.rollup(&rollup.table);
        source.rollup_share(&rollup.table, whole.name()).unwrap_or(whole)
    }

    pub(super) fn coverage(&self, table: &dyn TableSource) -> Result<Vec<Coverage>> {
        coverage(table, &self.0).map_err(|error| DataFusionError::External(Box::new(error)))
    }

    /// Warns if rows have expired and no rollup can replace them.
    fn warn_of_expired(&self, groups: &Aggregate) -> Result<()> {
        let Some(scan) = scanned(&groups.input) else { return Ok(()) };
        let Some(source) = source_of(scan) else { return Ok(()) };
        if let Some(end) =
            self.end(&source, &scan.filters, &Filter::all_exact(&scan.filters).times())?
        {
            self.warn_of_missing(end);
        }
        Ok(())
    }
}

/// The scan whose columns reach an aggregate unchanged, what the query calls it, and the filters that it does not apply exactly.
fn direct_scan(mut plan: &LogicalPlan) -> Option<(&TableScan, TableReference, Vec<&Expr>)> {
    let (mut alias, mut residual) = (None, Vec::new());
    if let LogicalPlan::SubqueryAlias(it) = plan {
        (alias, plan) = (Some(it.alias.clone()), &it.input);
    }
    if let LogicalPlan::Projection(it) = plan
        && it.expr.iter().all(|expr| matches!(expr, Expr::Column(_)))
    {
        plan = &it.input;
    }
    if let LogicalPlan::Filter(it) = plan {
        (residual, plan) = (split_conjunction(&it.predicate), &it.input);
    }
    let LogicalPlan::TableScan(scan) = plan else { return None };
    Some((scan, alias.unwrap_or_else(|| scan.table_name.clone()), residual))
}

/// The scan below an aggregate.
fn scanned(mut plan: &LogicalPlan) -> Option<&TableScan> {
    loop {
        plan = match plan {
            LogicalPlan::TableScan(scan) => return Some(scan),
            LogicalPlan::SubqueryAlias(alias) => &alias.input,
            LogicalPlan::Filter(filter) => &filter.input,
            LogicalPlan::Projection(columns) => &columns.input,
            _ => return None,
        };
    }
}

/// Inlines the common subexpressions, such as casts, that the optimiser has moved into a projection below an aggregate.
fn inline_common(groups: &Aggregate) -> Result<Option<Aggregate>> {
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
                    // These begin at midnight, too.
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

/// Splits filters into a time range and conditions on tags. `None` if there are others.
fn conditions<'e>(
    filters: impl Iterator<Item = &'e Expr>,
    is_tag: &dyn Fn(&str) -> bool,
) -> Option<(Filter, Vec<Expr>)> {
    let (mut times, mut tag_filters) = (Filter::default(), Vec::new());
    for expr in filters {
        match Filter::exact(expr) {
            Some(filter) if filter.points.is_none() => times = times.and(filter),
            _ if expr.column_refs().iter().all(|column| is_tag(&column.name)) => {
                tag_filters.push(expr.clone());
            }
            _ => return None,
        }
    }
    Some((times, tag_filters))
}

struct Rewrite<'a> {
    groups: &'a Aggregate,
    scan: &'a TableScan,
    source: &'a dyn TableSource,
    /// The table's name or alias in the query.
    alias_name: TableReference,
    functions: Vec<RollupAggregate>,
    tag_filters: Vec<Expr>,
    shares: Vec<Share>,
}

impl Rewrite<'_> {
    /// The branches of the union that read one share.
    fn parts(&self, share: &Share, times: RangeInclusive<i64>) -> Result<Vec<LogicalPlanBuilder>> {
        let original = source_as_provider(&self.scan.source)?;
        let rows = match original.downcast_ref::<Provider>() {
            Some(provider) => provider_as_source(Arc::new(provider.of_share(share.table.clone()))),
            None => self.scan.source.clone(),
        };
        let scan = |source| LogicalPlanBuilder::scan(self.scan.table_name.clone(), source, None);
        let (mut parts, mut rest) = (Vec::new(), Ranges::from(times));
        for rollup in &share.rollups {
            let provider: Arc<dyn TableProvider> =
                Arc::new(Provider::new(rollup.table.clone(), &Default::default()));
            for times in rollup.times.iter() {
                parts.push(self.part(
                    scan(provider_as_source(provider.clone()))?,
                    &times,
                    Input::Windows,
                    rollup,
                )?);
                if self.functions.iter().any(RollupAggregate::is_exact) {
                    parts.push(self.part(scan(rows.clone())?, &times, Input::Left, rollup)?);
                }
            }
            rest = rest.minus(&rollup.times);
        }
        // Raw rows use nothing of the rollup.
        let any = self.shares.iter().find_map(|share| share.rollups.first());
        for (times, any) in rest.iter().zip(any.into_iter().cycle()) {
            parts.push(self.part(scan(rows.clone())?, &times, Input::Rows, any)?);
        }
        Ok(parts)
    }

    fn plan(&self, times: RangeInclusive<i64>) -> Result<LogicalPlan> {
        let mut parts = Vec::new();
        for share in &self.shares {
            parts.extend(self.parts(share, times.clone())?);
        }
        let mut all = parts.remove(0);
        for part in parts {
            all = all.union(part.build()?)?;
        }
        let all = all.alias(self.alias_name.clone())?;
        let own = |at: usize, part: &str| {
            Expr::Column(Column::new(Some(self.alias_name.clone()), name(at, part)))
        };
        let totals = self.functions.iter().enumerate();
        let totals = totals.map(|(at, aggregate)| aggregate.totals(&|part| own(at, part)));
        let totals = totals.collect::<Result<Vec<_>>>()?;
        let made = all.aggregate(self.groups.group_expr.clone(), totals.concat())?;
        let columns: Vec<Expr> = made.schema().columns().into_iter().map(Expr::Column).collect();
        let (keys, mut rest) = columns.split_at(self.groups.group_expr.len());
        let mut out = keys.to_vec();
        let names = self.groups.schema.fields().iter().skip(keys.len());
        for ((aggregate, totals), field) in self.functions.iter().zip(&totals).zip(names) {
            let (own, tag_filters) = rest.split_at(totals.len());
            out.push(aggregate.result(own)?.alias(field.name()));
            rest = tag_filters;
        }
        made.project(out)?.build()
    }

    fn column(&self, name: &str) -> Expr {
        Expr::Column(Column::new(Some(self.scan.table_name.clone()), name))
    }

    /// Restates an expression on the tags of a source for those of its rollup.
    fn restore_keys(&self, expr: Expr) -> Result<Expr> {
        let restored = expr.transform_up(|expr| {
            let Expr::Column(column) = &expr else { return Ok(Transformed::no(expr)) };
            restore_key(self.source, &column.name, expr.clone()).map(Transformed::yes)
        });
        restored.map(|it| it.data)
    }

    /// One branch of the union: rows or windows in a time range, projected to the keys and partial aggregates.
    fn part(
        &self,
        from: LogicalPlanBuilder,
        times: &Range<i64>,
        kind: Input,
        rollup: &RollupPart,
    ) -> Result<LogicalPlanBuilder> {
        let at = |time| lit(time_literal(time));
        let time = self.column("time");
        let within = time.clone().gt_eq(at(times.start)).and(time.clone().lt(at(times.end)));
        let restored =
            |expr: Expr| if kind == Input::Windows { self.restore_keys(expr) } else { Ok(expr) };
        let condition = restored(self.tag_filters.iter().cloned().fold(within, Expr::and))?;
        let mut time = cast(time, time_type());
        if kind == Input::Left {
            // These rows count at the start of their window.
            let every = ScalarValue::new_interval_mdn(0, 0, rollup.every);
            time = date_bin().call(vec![lit(every), time]);
        }
        let mut columns = vec![time.alias("time")];
        for group in &self.groups.group_expr {
            for column in group.column_refs().into_iter().filter(|column| column.name != "time") {
                let tag = restored(self.column(&column.name))?.alias(&column.name);
                if !columns.contains(&tag) {
                    columns.push(tag);
                }
            }
        }
        let all = rollup.table.columns();
        let column = |name: &str| match kind == Input::Windows && !all.iter().any(|own| own == name)
        {
            true => lit(ScalarValue::Int64(None)),
            false => self.column(name),
        };
        for (at, aggregate) in self.functions.iter().enumerate() {
            for part in aggregate.parts() {
                let value = aggregate.part(part, kind, &all, &column);
                columns.push(value.alias(name(at, part)));
            }
        }
        from.filter(condition)?.project(columns)
    }
}

/// The column name of a partial aggregate.
fn name(function: usize, part: &str) -> String {
    format!("{part} {function}")
}

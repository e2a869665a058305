//! Plans the sweep of a statement, and the joins and conditions on its spans.

use std::ops::Range;
use std::sync::Arc;

use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::common::{Column, Result, ScalarValue};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::logical_expr::utils::disjunction;
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, TableScan, cast, lit, when,
};
use tidewire_store::rollups::Ranges;

use super::context::{PlanContext, Share, source_of};
use super::expired::{ExpiredReadings, is_within};
use super::identity::{Identity, tags_of};
use super::inputs::{ReadingColumns, Selection, SignalColumns};
use super::lower::Lowered;
use super::signals::Signals;
use super::time_use::TimeUse;
use crate::source::lists::list_type;
use crate::source::{Role, TableSource, needs_outer_context, time_type};
use crate::sql::series::measure::Course;
use crate::sql::series::plans::{columns_of, contains, filter, named, project, union};
use crate::sql::series::range::{TimeRange, no_time, selects_by_time};
use crate::sql::series::reading::Link;
use crate::sql::series::sweep::{self, Sweep, SweptTotal, total_names};
use crate::sql::series::{notes, quality};
use crate::sql::{Provider, events};

/// The spans that count. Afterwards the statement's keys and the conditions of its calls refer to them.
pub(super) fn plan_spans(
    statement: &mut Lowered,
    context: &PlanContext<'_>,
) -> Result<LogicalPlan> {
    let mut source = SweepSource::new(statement, context)?;
    let guards = take_guards(statement, &source.signals);
    let mut time_use = TimeUse::default();
    for expr in statement.of_spans() {
        time_use.add(expr, &source.signals.time, &source.signals.schema)?;
        *expr = source.signals.on_spans(expr)?;
    }
    if time_use.is_irregular {
        context.diagnostics.warn(notes::BY_MINUTE.to_owned());
    }
    let mut totals = Vec::new();
    for (call, guards) in statement.calls.iter().zip(guards) {
        if contains(&call.value, &source.signals.time) {
            context.diagnostics.warn(notes::TIME_IN_VALUE.to_owned());
        }
        totals.push(source.signals.total(call, guards)?);
    }
    source.warn_of_unread_rows(statement)?;

    let mut spans = LogicalPlanBuilder::from(source.sweep(totals, time_use)?);
    for join in statement.joins.drain(..).rev() {
        let on = if join.on.is_empty() { vec![lit(true)] } else { join.on };
        spans = spans.join_on(join.other, join.kind, on)?;
    }
    filter(spans.build()?, statement.conditions.drain(..).chain(source.range.known_bounds()))
}

/// Takes the conditions that guard the value of each call. For the other calls they still select time.
fn take_guards(statement: &mut Lowered, signals: &Signals) -> Vec<Vec<Expr>> {
    let Lowered { calls, conditions, .. } = statement;
    let guards_any = |it: &mut Expr| calls.iter().any(|call| signals.is_guard(it, &call.value));
    let shared: Vec<Expr> = conditions.extract_if(.., guards_any).collect();
    for guard in &shared {
        // A group in which no reading passes WHERE is not in the result.
        let guarded = (0..calls.len()).filter(|at| signals.is_guard(guard, &calls[*at].value));
        conditions.extend(disjunction(guarded.map(|at| named(&total_names(at)[0]).is_not_null())));
    }
    let guards = calls.iter_mut().map(|call| {
        call.conditions.extend(shared.clone());
        call.conditions.extract_if(.., |it| signals.is_guard(it, &call.value)).collect()
    });
    guards.collect()
}

/// The rows of a sweep, and what it takes from them.
struct SweepSource<'a> {
    context: &'a PlanContext<'a>,
    rows: LogicalPlan,
    row_conditions: Vec<Expr>,
    doubtful: Vec<Column>,
    arrival: Option<Expr>,
    signals: Signals,
    range: TimeRange,
    /// The range lies within these times. A bound that is a subquery is not known yet.
    times: Range<i64>,
    /// Each series is a window of its own, such as a session, and ends with its rows.
    is_windowed: bool,
    /// Empty unless rollups replace some rows.
    shares: Vec<Share>,
}

impl<'a> SweepSource<'a> {
    fn new(statement: &mut Lowered, context: &'a PlanContext<'a>) -> Result<Self> {
        let time = statement.timeline.time.clone();
        let range = TimeRange::from_conditions(&mut statement.conditions, &time, &statement.rows)?;
        let Identity { series, row_conditions, doubtful } =
            Identity::of(statement, context.has_interleaved_sources)?;
        let mut rows = statement.rows.clone();
        if let LogicalPlan::TableScan(scan) = &rows
            && let Some(table) = source_of(scan)
        {
            rows = rescan(scan, table)?;
        }
        let (rows, arrival) = events::with_arrivals(&rows, &time, "swept arrival", &mut 0)?;
        let schema = rows.schema().clone();
        let constant_time = |bound: Expr| match context.constant(&bound) {
            Some(ScalarValue::TimestampNanosecond(time, _)) => time,
            _ => None,
        };
        let start = constant_time(range.start()).unwrap_or(i64::MIN);
        let end = constant_time(range.end()).unwrap_or(i64::MAX);
        let mut source = Self {
            context,
            rows,
            row_conditions,
            doubtful,
            arrival: arrival.map(Expr::from),
            times: start..end.saturating_add(range.includes_end().into()),
            range,
            is_windowed: series
                .iter()
                .any(|key| key.get_type(&schema).is_ok_and(|it| it.is_temporal())),
            signals: Signals {
                schema,
                time,
                series,
                reads_rollups: false,
                all: Vec::new(),
                contexts: Vec::new(),
            },
            shares: Vec::new(),
        };
        if let Some(table) = source.traced_table(statement) {
            source.shares =
                context.expired.shares(&table, &source.row_conditions, &source.instants())?;
            source.signals.reads_rollups = !source.shares.is_empty();
        }
        Ok(source)
    }

    fn instants(&self) -> std::ops::RangeInclusive<i64> {
        self.times.start..=self.times.end.saturating_sub(1)
    }

    /// The table, if its rollups have the series, the time and all signals so far.
    fn traced_table(&self, statement: &Lowered) -> Option<Arc<dyn TableSource>> {
        let LogicalPlan::TableScan(scan) = &self.rows else { return None };
        let table = source_of(scan)?;
        let schema = table.schema();
        let mut fields = self.signals.all.iter().flat_map(|it| self.signals.fields_of(&it.expr));
        let is_traced = statement.timeline.series.is_none()
            && table.role(&self.signals.time.try_as_col()?.name) == Some(Role::Time)
            && self.row_conditions.iter().all(|it| self.signals.fields_of(it).is_empty())
            && fields.all(|field| {
                schema
                    .field_with_name(&field.name)
                    .is_ok_and(|it| list_type(it).is_none() && !it.data_type().is_temporal())
            });
        is_traced.then_some(table)
    }

    fn warn_of_unread_rows(&mut self, statement: &Lowered) -> Result<()> {
        if selects_by_time(&self.rows, &self.signals.time)? && !self.is_windowed {
            let function = statement.calls[0].measure.kind.name();
            self.context.diagnostics.warn(notes::selected_rows(function));
        }
        if self.traced_table(statement).is_some() {
            return Ok(());
        }
        self.shares.clear();
        self.rows.apply(|node| {
            match node {
                // These read rollups themselves.
                LogicalPlan::Aggregate(_) => return Ok(TreeNodeRecursion::Jump),
                LogicalPlan::TableScan(scan) if let Some(table) = source_of(scan) => {
                    let end = self.context.expired.end(&table, &[], &self.instants())?;
                    end.into_iter().for_each(|end| self.context.expired.warn_of_missing(end));
                }
                _ => {}
            }
            Ok(TreeNodeRecursion::Continue)
        })?;
        Ok(())
    }

    fn sweep(&self, totals: Vec<(SweptTotal, Expr)>, time_use: TimeUse) -> Result<LogicalPlan> {
        let (totals, values): (Vec<_>, Vec<_>) = totals.into_iter().unzip();
        let (grids, origins): (Vec<_>, Vec<_>) = time_use.grids.into_iter().unzip();
        let columns = self.columns(&totals)?;
        let held_until = if self.is_windowed { no_time() } else { self.range.held_until()? };
        let mut constants = vec![self.range.start(), self.range.end(), held_until];
        constants.extend(origins);
        let inputs = with_subqueries(self.inputs(&columns)?, &mut constants)?;
        let contexts = &self.signals.contexts;
        let sweep = Sweep {
            layout: columns.layout(),
            has_arrivals: self.arrival.is_some(),
            contexts: contexts.iter().map(|it| it.signals.clone()).collect(),
            note_if_interleaved: self.watch_doubtful_fields(),
            totals,
            grids,
            cuts_at_rows: time_use.is_irregular,
            includes_start: self.range.includes_start(),
            includes_end: self.range.includes_end(),
            reports_open_ends: self.context.is_continuous,
            diagnostics: self.context.diagnostics.clone(),
        };
        let exprs = contexts.iter().map(|it| it.expr.clone()).chain(values).chain(constants);
        sweep::plan(Arc::new(sweep), exprs.collect(), inputs)
    }

    fn columns(&self, totals: &[SweptTotal]) -> Result<ReadingColumns> {
        let Signals { schema, time, series, all, .. } = &self.signals;
        let mut signals = Vec::new();
        for (at, signal) in all.iter().enumerate() {
            let end = signal.expr.try_as_col().and_then(|field| quality::end_of(field, schema));
            signals.push(SignalColumns {
                value: cast(
                    signal.expr.clone(),
                    self.signals.type_of(&signal.expr, signal.purpose)?,
                ),
                link: end.map(|it| when(it, lit(Link::Direct.code())).end()).transpose()?,
                looks_ahead: totals
                    .iter()
                    .any(|it| it.measure.course != Course::Step && it.signals.contains(&at)),
            });
        }
        Ok(ReadingColumns {
            series: series.clone(),
            time: time.clone().cast_to(&time_type(), schema)?,
            arrival: self.arrival.clone().unwrap_or(lit(0_i64)),
            signals,
        })
    }

    /// The rows of the range, and all other readings if there are any.
    fn inputs(&self, columns: &ReadingColumns) -> Result<Vec<LogicalPlan>> {
        let mut selection = Selection { inside: self.range.inside(), before: None, after: None };
        if self.signals.time.nullable(&self.signals.schema)? {
            selection.inside.push(self.signals.time.clone().is_not_null());
        }
        if !self.is_windowed {
            selection.before = self.range.outside(true);
            selection.after = self.range.outside(false);
        }
        let mut inside = Vec::new();
        let mut others = self.expired_readings(columns)?;
        for rows in self.remaining_rows()? {
            let rows = filter(rows, self.row_conditions.clone())?;
            inside.push(columns.inside(&rows, &selection)?);
            others.extend(columns.around(&rows, &selection)?);
        }
        [inside, others].into_iter().filter(|it| !it.is_empty()).map(union).collect()
    }

    /// The rows that no rollup replaces, with one plan for each share.
    fn remaining_rows(&self) -> Result<Vec<LogicalPlan>> {
        let (LogicalPlan::TableScan(scan), [_, ..]) = (&self.rows, &self.shares[..]) else {
            return Ok(vec![self.rows.clone()]);
        };
        let plans = self.shares.iter().map(|share| {
            let replaced: Ranges = share.rollups.iter().flat_map(|it| it.times.iter()).collect();
            let remains = is_within(&self.signals.time, &Ranges::all().minus(&replaced));
            filter(rescan(scan, share.table.clone())?, [remains])
        });
        plans.collect()
    }

    fn expired_readings(&self, columns: &ReadingColumns) -> Result<Vec<LogicalPlan>> {
        let LogicalPlan::TableScan(scan) = &self.rows else { return Ok(Vec::new()) };
        let mut plans = Vec::new();
        for share in &self.shares {
            let readings = ExpiredReadings {
                scan,
                source: &*share.table,
                signals: &self.signals,
                columns,
                conditions: &self.row_conditions,
                times: &self.times,
            };
            for rollup in &share.rollups {
                plans.push(readings.of(rollup)?);
            }
        }
        Ok(plans)
    }

    /// What the sweep is to say if a doubtful field behaves like an id. `None` if there is no doubt.
    fn watch_doubtful_fields(&self) -> Option<String> {
        let field = self.doubtful.first()?.name();
        if self.context.has_interleaved_sources {
            self.context.diagnostics.warn(notes::sources(field));
            return None;
        }
        self.context.may_find_sources.set(true);
        let tags = tags_of(&self.rows).unwrap_or_default();
        let tags: Vec<&str> = tags.iter().filter_map(Expr::try_as_col).map(Column::name).collect();
        Some(notes::interleaved(field, &tags))
    }
}

/// A scan of a table or its share, without bundles: they could hide the quality of a field.
fn rescan(scan: &TableScan, table: Arc<dyn TableSource>) -> Result<LogicalPlan> {
    let source = match source_as_provider(&scan.source)?.downcast_ref::<Provider>() {
        Some(provider) => provider_as_source(Arc::new(provider.unbundled(table))),
        None => scan.source.clone(),
    };
    LogicalPlanBuilder::scan(scan.table_name.clone(), source, None)?.build()
}

/// Only DataFusion's own operators can have subqueries. So constants that have one become further columns of the inputs.
fn with_subqueries(inputs: Vec<LogicalPlan>, constants: &mut [Expr]) -> Result<Vec<LogicalPlan>> {
    let mut names: Vec<String> = inputs[0].schema().field_names();
    let mut columns = columns_of(&inputs[0]);
    if !constants.iter().any(needs_outer_context) {
        return Ok(inputs);
    }
    for constant in constants.iter_mut().filter(|it| needs_outer_context(it)) {
        let name = format!("constant {}", names.len());
        columns.push(std::mem::replace(constant, named(&name)));
        names.push(name);
    }
    inputs.into_iter().map(|input| project(input, columns.clone(), names.clone())).collect()
}

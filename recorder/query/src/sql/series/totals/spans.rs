//! Plans the sweep of a statement, and the joins and conditions on its spans.
//!
//! The *sweep* reads each series in time order and follows its *signals*, the values that change in
//! it. It returns *spans*: pieces of time in which none of the statement's groups and conditions
//! changes, each with its totals. Each condition of the statement ends up in one of four places:
//!
//! | condition | example | effect |
//! |---|---|---|
//! | a bound of the time | `time >= '2026-01-01'` | sets the range of the sweep |
//! | on the series | `site = 'north'` | filters the rows before the sweep |
//! | a *guard*, on a total's own fields | `kwh > 0` | says which readings are valid |
//! | any other | `state = 'running'` | filters the spans |

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::datatypes::Field;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, Result, ScalarValue};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::logical_expr::utils::disjunction;
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, TableScan, cast, lit, when,
};
use tidewire_store::rollups::Ranges;

use super::context::{PlanContext, Share, source_of};
use super::expired::{ExpiredReadings, is_within};
use super::identity::{JoinedSeries, SeriesIdentity, tags_of};
use super::inputs::{RangeConditions, ReadingColumns, SignalColumns};
use super::lower::LoweredAggregate;
use super::signals::Signals;
use super::time_use::TimeUse;
use crate::source::lists::list_type;
use crate::source::{ColumnRole, TableSource, needs_outer_context, time_type};
use crate::sql::series::measure::Course;
use crate::sql::series::plans::{column_named, columns_of, contains, filter, project, union};
use crate::sql::series::range::{TimeRange, null_time, selects_by_time};
use crate::sql::series::reading::Link;
use crate::sql::series::sweep::{
    self, ReadingLayout, SourceColumns, Sweep, SweptTotal, TurnWatch, total_names,
};
use crate::sql::series::{notes, quality};
use crate::sql::walk::WalkDyn;
use crate::sql::{SourceProvider, events};

/// The spans that count. Afterwards the statement's keys and the conditions of its calls refer to
/// them.
pub(super) fn plan_spans(
    statement: &mut LoweredAggregate,
    context: &PlanContext<'_>,
) -> Result<LogicalPlan> {
    let mut source = SweepSource::new(statement, context)?;
    let guards = take_guards(statement, &source.signals);

    let mut time_use = TimeUse::default();
    for expr in statement.span_exprs_mut() {
        time_use.add(expr, &source.signals.time, &source.signals.schema)?;
        *expr = source.signals.on_spans(expr)?;
    }
    if time_use.is_irregular {
        context.diagnostics.warn(notes::BY_MINUTE.to_owned());
    }

    // The totals come second, since they depend on the signals that the loop above has found.
    let mut totals = Vec::new();
    for (call, guards) in statement.calls.iter().zip(guards) {
        if contains(&call.value, &source.signals.time) {
            context.diagnostics.warn(notes::TIME_IN_VALUE.to_owned());
        }
        totals.push(source.signals.total(call, guards)?);
    }

    source.warn_of_selected_rows(statement)?;
    // Only now are all signals known, and the rollups may lack one of them.
    if source.traced_table(statement).is_none() {
        source.shares.clear();
        source.warn_of_expired_rows()?;
    }

    let mut spans = LogicalPlanBuilder::from(source.sweep(totals, time_use)?);
    for join in statement.joins.drain(..).rev() {
        let on = if join.on.is_empty() { vec![lit(true)] } else { join.on };
        spans = spans.join_on(join.other, join.kind, on)?;
    }
    filter(spans.build()?, statement.conditions.drain(..).chain(source.range.known_bounds()))
}

/// Takes the conditions that guard the value of each call. For the other calls they still select
/// time.
fn take_guards(statement: &mut LoweredAggregate, signals: &Signals) -> Vec<Vec<Expr>> {
    let LoweredAggregate { calls, conditions, .. } = statement;
    let guards_any =
        |condition: &mut Expr| calls.iter().any(|call| signals.is_guard(condition, &call.value));
    let where_guards: Vec<Expr> = conditions.extract_if(.., guards_any).collect();
    for guard in &where_guards {
        // A group in which no reading passes WHERE is not in the result.
        let guarded =
            (0..calls.len()).filter(|index| signals.is_guard(guard, &calls[*index].value));
        let has_amount = guarded.map(|index| {
            let [amount, ..] = total_names(index);
            column_named(amount).is_not_null()
        });
        conditions.extend(disjunction(has_amount));
    }

    let mut guards_by_call = Vec::new();
    for call in calls {
        call.conditions.extend(where_guards.clone());
        let guards =
            call.conditions.extract_if(.., |condition| signals.is_guard(condition, &call.value));
        guards_by_call.push(guards.collect());
    }
    guards_by_call
}

/// The rows of a sweep, and what it takes from them.
struct SweepSource<'a> {
    context: &'a PlanContext<'a>,
    rows: LogicalPlan,
    /// The conditions that select whole series.
    row_conditions: Vec<Expr>,
    /// The fields that are taken for states, but may name the source of each row.
    doubtful: Vec<Column>,
    /// This is set if several series of the rows may be one machine.
    machines: Option<JoinedSeries>,
    turns: Option<TurnWatch>,
    /// The column that orders the rows of one time, if the table has one.
    arrival: Option<Expr>,
    signals: Signals,
    range: TimeRange,
    /// The range lies within these times. A bound that is a subquery is not known yet.
    times: Range<i64>,
    /// Each series is a window of its own, such as a session, and ends with its rows.
    is_windowed: bool,
    /// The parts of the table, each with its rollups. Empty unless rollups replace some rows.
    shares: Vec<Share>,
}

impl<'a> SweepSource<'a> {
    /// Removes the bounds of the time and the conditions on the series from the statement.
    fn new(statement: &mut LoweredAggregate, context: &'a PlanContext<'a>) -> Result<Self> {
        let time = statement.timeline.time.clone();
        let range = TimeRange::from_conditions(&mut statement.conditions, &time, &statement.rows)?;
        let SeriesIdentity { series, machines, row_conditions, doubtful, turns } =
            SeriesIdentity::of(statement, context)?;

        let mut rows = statement.rows.clone();
        if let LogicalPlan::TableScan(scan) = &rows
            && let Some(table) = source_of(scan)
        {
            rows = rescan(scan, table)?;
        }
        let (rows, arrival) = events::with_arrivals(&rows, &time, "swept arrival", &mut 0)?;
        let schema = rows.schema().clone();
        let is_windowed =
            series.iter().any(|key| key.get_type(&schema).is_ok_and(|ty| ty.is_temporal()));

        let mut source = Self {
            context,
            rows,
            row_conditions,
            doubtful,
            machines,
            turns: turns.filter(|_| !is_windowed),
            arrival: arrival.map(Expr::from),
            times: enclosing_times(&range, context),
            range,
            is_windowed,
            signals: Signals::new(schema, time, series),
            shares: Vec::new(),
        };
        if let Some(table) = source.traced_table(statement) {
            source.shares = context.expired.shares(
                &table,
                &source.row_conditions,
                &source.inclusive_times(),
            )?;
            source.signals.reads_rollups = !source.shares.is_empty();
        }
        Ok(source)
    }

    fn inclusive_times(&self) -> std::ops::RangeInclusive<i64> {
        self.times.start..=self.times.end.saturating_sub(1)
    }

    /// The table, if its rollups could stand in for its rows. They know only the table's own series
    /// and time, and must have a trace of every signal that was found so far.
    fn traced_table(&self, statement: &LoweredAggregate) -> Option<Arc<dyn TableSource>> {
        let LogicalPlan::TableScan(scan) = &self.rows else { return None };
        let table = source_of(scan)?;
        let schema = table.schema();
        let mut fields =
            self.signals.all.iter().flat_map(|signal| self.signals.fields_of(&signal.expr));
        let is_traced = statement.timeline.series.is_none()
            && Some(&self.signals.series) == tags_of(&self.rows).as_ref()
            && table.role(&self.signals.time.try_as_col()?.name) == Some(ColumnRole::Time)
            && self.row_conditions.iter().all(|expr| self.signals.fields_of(expr).is_empty())
            && fields.all(|field| schema.field_with_name(&field.name).is_ok_and(has_trace));
        is_traced.then_some(table)
    }

    /// Warns if a condition on the time is left in the rows' plan, where it hides their neighbours.
    fn warn_of_selected_rows(&self, statement: &LoweredAggregate) -> Result<()> {
        if selects_by_time(&self.rows, &self.signals.time)? && !self.is_windowed {
            let function = statement.calls[0].measure.kind.name();
            self.context.diagnostics.warn(notes::selected_rows(function));
        }
        Ok(())
    }

    /// Warns of each table with expired rows in the range, for a sweep that reads no rollups.
    fn warn_of_expired_rows(&self) -> Result<()> {
        self.rows.apply_dyn(|node| {
            // Aggregates read rollups themselves.
            if matches!(node, LogicalPlan::Aggregate(_)) {
                return Ok(TreeNodeRecursion::Jump);
            }
            if let LogicalPlan::TableScan(scan) = node
                && let Some(table) = source_of(scan)
                && let Some(end) = self.context.expired.end(&table, &[], &self.inclusive_times())?
            {
                self.context.expired.warn_of_missing(end);
            }
            Ok(TreeNodeRecursion::Continue)
        })?;
        Ok(())
    }

    /// Builds the sweep's plan node. Each total comes with the expression for its value.
    fn sweep(&mut self, totals: Vec<(SweptTotal, Expr)>, time_use: TimeUse) -> Result<LogicalPlan> {
        let (totals, values): (Vec<_>, Vec<_>) = totals.into_iter().unzip();
        let (grids, origins): (Vec<_>, Vec<_>) = time_use.grids.into_iter().unzip();
        let columns = self.columns(&totals)?;

        // The sweep finds its constants, like all its expressions, by position.
        let held_until = if self.is_windowed { null_time() } else { self.range.held_until()? };
        let mut constants = vec![self.range.start(), self.range.end(), held_until];
        constants.extend(origins);
        let mut layout = columns.layout();
        let mut inputs = self.inputs(&columns)?;
        let sources = self.join_series(&mut inputs, &mut layout)?;
        let inputs = with_subqueries(inputs, &mut constants)?;

        let contexts = &self.signals.contexts;
        let sweep = Sweep {
            layout,
            sources,
            turns: self.turns.take(),
            has_arrivals: self.arrival.is_some(),
            contexts: contexts.iter().map(|context| context.signals.clone()).collect(),
            note_if_interleaved: self.watch_doubtful_fields(),
            totals,
            grids,
            cuts_at_rows: time_use.is_irregular,
            includes_start: self.range.includes_start(),
            includes_end: self.range.includes_end(),
            reports_open_ends: self.context.is_continuous,
            diagnostics: self.context.diagnostics.clone(),
        };
        let exprs =
            contexts.iter().map(|context| context.expr.clone()).chain(values).chain(constants);
        sweep::plan(Arc::new(sweep), exprs.collect(), inputs)
    }

    /// Makes the sweep follow machines, if they are not the same as the series. Their keys take the
    /// place of the series' columns, which move to the end.
    ///
    /// All that is read stays by series, since scans and rollups are fast only for those.
    fn join_series(
        &self,
        inputs: &mut [LogicalPlan],
        layout: &mut ReadingLayout,
    ) -> Result<Option<SourceColumns>> {
        let Some(JoinedSeries { keys, max_returns }) = &self.machines else { return Ok(None) };

        let mut names = layout.names();
        names.rotate_left(layout.series);
        let mut columns: Vec<Expr> = names.iter().map(column_named).collect();
        for (index, key) in keys.iter().enumerate() {
            columns.insert(index, self.signals.on_series_columns(key)?);
            names.insert(index, format!("machine {index}"));
        }
        for input in inputs {
            *input = project(input.clone(), columns.clone(), names.clone())?;
        }

        let positions = names.len() - layout.series..names.len();
        layout.series = keys.len();
        Ok(Some(SourceColumns { positions, max_returns: *max_returns }))
    }

    fn columns(&self, totals: &[SweptTotal]) -> Result<ReadingColumns> {
        let Signals { schema, time, series, .. } = &self.signals;
        let mut signals = Vec::new();
        for (index, signal) in self.signals.all.iter().enumerate() {
            let held_type = self.signals.type_of(&signal.expr, signal.purpose)?;
            let value = cast(signal.expr.clone(), held_type);

            // A row that reports bad quality gets a link, which makes it end the value before it.
            let ends_value =
                signal.expr.try_as_col().and_then(|field| quality::end_condition(field, schema));
            let link = match ends_value {
                Some(condition) => Some(when(condition, lit(Link::Direct.code())).end()?),
                None => None,
            };

            let looks_ahead = totals.iter().any(|total| {
                total.measure.course != Course::Step && total.signals.contains(&index)
            });
            signals.push(SignalColumns { value, link, looks_ahead });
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
        let mut selection =
            RangeConditions { inside: self.range.inside(), before: None, after: None };
        if self.signals.time.nullable(&self.signals.schema)? {
            selection.inside.push(self.signals.time.clone().is_not_null());
        }
        if !self.is_windowed {
            selection.before = self.range.before();
            selection.after = self.range.after();
        }

        let mut inside = Vec::new();
        let mut others = self.expired_readings(columns)?;
        for rows in self.remaining_rows()? {
            let rows = filter(rows, self.row_conditions.clone())?;
            inside.push(columns.inside(&rows, &selection)?);
            others.extend(columns.around(&rows, &selection)?);
        }
        [inside, others].into_iter().filter(|plans| !plans.is_empty()).map(union).collect()
    }

    /// The rows that no rollup replaces, with one plan for each share.
    fn remaining_rows(&self) -> Result<Vec<LogicalPlan>> {
        let scan = match &self.rows {
            LogicalPlan::TableScan(scan) if !self.shares.is_empty() => scan,
            _ => return Ok(vec![self.rows.clone()]),
        };
        let plans = self.shares.iter().map(|share| {
            let replaced: Ranges =
                share.rollups.iter().flat_map(|rollup| rollup.times.iter()).collect();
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
                plans.push(readings.plan(rollup)?);
            }
        }
        Ok(plans)
    }

    /// Returns what the sweep is to say if a doubtful field behaves like an id, and tells the
    /// engine that this may happen. If an earlier run has settled the doubt, this only warns the
    /// user.
    fn watch_doubtful_fields(&self) -> Option<String> {
        let field = self.doubtful.first()?.name();
        if self.context.findings.fields_name_sources {
            self.context.diagnostics.warn(notes::sources(field));
            return None;
        }

        let tags = tags_of(&self.rows).unwrap_or_default();
        let tags: Vec<&str> = tags.iter().filter_map(Expr::try_as_col).map(Column::name).collect();
        Some(notes::interleaved(field, &tags))
    }
}

/// The times within which a range lies, as far as its bounds are known before the plan runs.
fn enclosing_times(range: &TimeRange, context: &PlanContext<'_>) -> Range<i64> {
    let constant_time = |bound: Expr| match context.constant(&bound) {
        Some(ScalarValue::TimestampNanosecond(time, _)) => time,
        _ => None,
    };
    let start = constant_time(range.start()).unwrap_or(i64::MIN);
    let end = constant_time(range.end()).unwrap_or(i64::MAX);
    start..end.saturating_add(range.includes_end().into())
}

/// Whether rollups have a trace of such a field that a total can use. They keep lists and times
/// only as plain text, without their type.
fn has_trace(field: &Field) -> bool {
    list_type(field).is_none() && !field.data_type().is_temporal()
}

/// A scan of a table or its share, with a column for each field. The bundles in which a wide table
/// packs its fields could hide the quality of a field.
fn rescan(scan: &TableScan, table: Arc<dyn TableSource>) -> Result<LogicalPlan> {
    let source = match source_as_provider(&scan.source)?.downcast_ref::<SourceProvider>() {
        Some(provider) => provider_as_source(Arc::new(provider.unbundled(table))),
        None => scan.source.clone(),
    };
    LogicalPlanBuilder::scan(scan.table_name.clone(), source, None)?.build()
}

/// Only DataFusion's own operators can have subqueries. So constants that have one become further
/// columns of the inputs.
fn with_subqueries(inputs: Vec<LogicalPlan>, constants: &mut [Expr]) -> Result<Vec<LogicalPlan>> {
    let mut names: Vec<String> = inputs[0].schema().field_names();
    let mut columns = columns_of(&inputs[0]);
    if !constants.iter().any(needs_outer_context) {
        return Ok(inputs);
    }
    for constant in constants.iter_mut().filter(|expr| needs_outer_context(expr)) {
        let name = format!("constant {}", names.len());
        columns.push(std::mem::replace(constant, column_named(&name)));
        names.push(name);
    }
    inputs.into_iter().map(|input| project(input, columns.clone(), names.clone())).collect()
}

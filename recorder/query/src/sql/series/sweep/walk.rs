//! Walks through the rows of one partition, series by series.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Float64Array, Int64Array, RecordBatch, TimestampNanosecondArray,
};
use datafusion::arrow::compute::partition;
use datafusion::arrow::datatypes::{DataType, Field, SchemaRef, TimestampNanosecondType};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::logical_expr::{Expr, ExprSchemable};
use datafusion::physical_expr::PhysicalExpr;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};

use super::hold::HeldRows;
use super::interleaving::{Interleaving, Verdict};
use super::ledger::Ledger;
use super::merge::Merge;
use super::operator::{Operator, Task};
use super::track::{Point, Track};
use super::{SPAN_TIME, Sweep, SweptTotal, context_name, total_names};
use crate::source::time_type;
use crate::sql::series::measure::Course;
use crate::sql::series::reading::Link;
use crate::sql::series::{buckets, notes};
use crate::sql::shortcuts::pipeline::evaluate_all;

impl Operator for Sweep {
    fn name(&self) -> &'static str {
        "SweepSeries"
    }

    fn fields(&self, input: &DFSchema, exprs: &[Expr]) -> Result<Vec<Field>> {
        let mut fields = vec![Field::new(SPAN_TIME, time_type(), true)];
        for (at, context) in exprs[..self.contexts.len()].iter().enumerate() {
            fields.push(Field::new(context_name(at), context.get_type(input)?, true));
        }
        let totals = (0..self.totals.len()).flat_map(total_names);
        fields.extend(totals.map(|name| Field::new(name, DataType::Float64, true)));
        Ok(fields)
    }

    fn partition_columns(&self) -> Option<usize> {
        Some(self.layout.series)
    }

    fn sort_columns(&self, input: usize) -> usize {
        // A scan needs no sort, as long as it is asked only for the order that it has.
        let needs_arrival = self.has_arrivals || input > 0;
        1 + if needs_arrival { self.layout.arrival() } else { self.layout.time() }
    }

    fn run(self: Arc<Self>, task: Task) -> BoxStream<'static, Result<RecordBatch>> {
        let batches = stream::once(SpanStream::start(self, task)).map_ok(|started| {
            stream::try_unfold(started, async |spans: Option<SpanStream>| {
                let Some(mut spans) = spans else { return Ok(None) };
                Ok(spans.next_batch().await?.map(|batch| (batch, Some(spans))))
            })
        });
        batches.try_flatten().boxed()
    }
}

struct SpanStream {
    input: Merge,
    /// The contexts, then the values of the totals.
    exprs: Vec<Arc<dyn PhysicalExpr>>,
    /// `None` after the last row.
    rows: Option<EvaluatedRows>,
    walk: Walk,
    schema: SchemaRef,
    batch_rows: usize,
    memory: MemoryReservation,
}

impl SpanStream {
    /// `None` if there are no rows.
    async fn start(sweep: Arc<Sweep>, task: Task) -> Result<Option<Self>> {
        let Task { inputs, mut exprs, schema, context } = task;
        let mut input = Merge::new(inputs, sweep.layout.time() + 1);
        let Some(first) = input.next_batch().await? else { return Ok(None) };
        let constants = exprs.split_off(sweep.contexts.len() + sweep.totals.len());
        let constants = evaluate_all(&constants, &first.slice(0, 1))?;
        let held = HeldRows::new(&first, None, sweep.layout)?;
        Ok(Some(Self {
            input,
            rows: Some(EvaluatedRows::new(held, &exprs, &sweep)?),
            exprs,
            walk: Walk::new(sweep, &constants)?,
            schema,
            batch_rows: context.session_config().batch_size(),
            memory: MemoryConsumer::new("SweepSeries").register(context.memory_pool()),
        }))
    }

    async fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        while self.walk.ledger.span_count() < self.batch_rows {
            let Some(rows) = &mut self.rows else { break };
            if rows.next < rows.times.len() {
                self.walk.advance(rows, self.batch_rows)?;
            } else if let Some(batch) = self.input.next_batch().await? {
                let held = HeldRows::new(&batch, Some(&rows.held), self.walk.sweep.layout)?;
                *rows = EvaluatedRows::new(held, &self.exprs, &self.walk.sweep)?;
            } else {
                self.rows = None;
                self.walk.finish()?;
            }
            self.memory.try_resize(self.walk.ledger.bytes())?;
        }
        self.walk.ledger.take(self.batch_rows, &self.schema)
    }
}

struct EvaluatedRows {
    held: HeldRows,
    times: TimestampNanosecondArray,
    links: Vec<Int64Array>,
    contexts: Vec<ArrayRef>,
    /// Whether the context of each row may differ from that of the row before it.
    may_change: Vec<bool>,
    /// The value of each total.
    values: Vec<Float64Array>,
    /// The first row that has not been visited.
    next: usize,
}

impl EvaluatedRows {
    fn new(held: HeldRows, exprs: &[Arc<dyn PhysicalExpr>], sweep: &Sweep) -> Result<Self> {
        let mut contexts = evaluate_all(exprs, &held.batch)?;
        let values = contexts.split_off(sweep.contexts.len());
        let mut may_change = held.begins_series.clone();
        for (context, signals) in contexts.iter().zip(&sweep.contexts) {
            if !signals.is_empty() {
                let runs = partition(std::slice::from_ref(context))?.ranges();
                runs.into_iter().for_each(|run| may_change[run.start] = true);
            }
        }
        let links = (0..sweep.layout.signals).map(|at| held.batch.column(sweep.layout.link(at)));
        Ok(Self {
            times: held.batch.column(sweep.layout.time()).as_primitive().clone(),
            links: links.map(|it| it.as_primitive().clone()).collect(),
            values: values.iter().map(|it| it.as_primitive().clone()).collect(),
            held,
            contexts,
            may_change,
            next: 0,
        })
    }
}

/// The latest reading of a signal.
#[derive(Clone, Copy)]
struct Latest {
    time: i64,
    link: Link,
}

struct Walk {
    sweep: Arc<Sweep>,
    ledger: Ledger,
    held_until: Option<i64>,
    tracks: Vec<Track>,
    signals: Vec<Option<Latest>>,
    /// One for each total, or none if no field is in doubt.
    interleavings: Vec<Interleaving>,
}

impl Walk {
    fn new(sweep: Arc<Sweep>, constants: &[ArrayRef]) -> Result<Self> {
        let mut times =
            constants.iter().flat_map(|it| it.as_primitive::<TimestampNanosecondType>());
        let start = times.next().flatten().unwrap_or(i64::MIN);
        let end = times.next().flatten().unwrap_or(i64::MAX);
        let held_until = times.next().flatten();
        let mut grids = Vec::new();
        for (grid, origin) in sweep.grids.iter().zip(times) {
            let origin = origin.map(|time| ScalarValue::TimestampNanosecond(Some(time), None));
            grids.push(buckets("date_bin", &grid.stride, &grid.time_type, origin.as_ref())?);
        }
        let watched = if sweep.note_if_interleaved.is_some() { sweep.totals.len() } else { 0 };
        let first_row = start.saturating_add((!sweep.includes_start).into());
        let last_row = end.saturating_sub((!sweep.includes_end).into());
        Ok(Self {
            ledger: Ledger::new(start..end, first_row..=last_row, grids, sweep.totals.len()),
            held_until,
            tracks: sweep.totals.iter().enumerate().map(|(at, it)| Track::new(at, it)).collect(),
            signals: vec![None; sweep.layout.signals],
            interleavings: (0..watched).map(|_| Interleaving::default()).collect(),
            sweep,
        })
    }

    /// Visits rows until they end, or the ledger has this many spans.
    fn advance(&mut self, rows: &mut EvaluatedRows, max_spans: usize) -> Result<()> {
        while rows.next < rows.times.len() && self.ledger.span_count() < max_spans {
            self.visit(rows, rows.next)?;
            rows.next += 1;
        }
        let unsettled = self.tracks.iter().filter_map(Track::unsettled_since).min();
        self.ledger.forget_before(unsettled.unwrap_or(i64::MAX));
        Ok(())
    }

    fn visit(&mut self, rows: &EvaluatedRows, row: usize) -> Result<()> {
        let time = rows.times.value(row);
        if rows.held.begins_series[row] {
            self.end_series()?;
        }
        let ended_context = self.update_context(rows, row)?;
        self.update_signals(rows, row);
        let span = self.ledger.add_row(time);
        for (at, total) in self.sweep.totals.iter().enumerate() {
            if !total.signals.iter().any(|signal| rows.held.readings[*signal].value(row)) {
                continue;
            }
            let value = rows.values[at].value(row);
            let is_known = rows.values[at].is_valid(row) && !value.is_nan();
            let point = is_known.then(|| self.point(total, time, value));
            self.tracks[at].read(time, point, &mut self.ledger)?;
            if is_known && let Some(interleaving) = self.interleavings.get_mut(at) {
                let change = ended_context.as_ref().zip(self.ledger.context());
                interleaving.read((time, value), change.map(Into::into));
            }
            if let Some(span) = span
                && point.is_some_and(|point| point.known_until > time)
            {
                self.ledger.add_reading(at, span, value);
            }
        }
        Ok(())
    }

    /// Returns the context that the row has ended, if any.
    fn update_context(
        &mut self,
        rows: &EvaluatedRows,
        row: usize,
    ) -> Result<Option<Arc<[ScalarValue]>>> {
        let time = rows.times.value(row);
        if rows.may_change[row] {
            let values = rows.contexts.iter().map(|it| ScalarValue::try_from_array(it, row));
            let context: Arc<[ScalarValue]> = values.collect::<Result<_>>()?;
            if self.ledger.context() != Some(&context) {
                let ended = self.ledger.context().cloned();
                self.ledger.begin_phase(time, context);
                return Ok(ended);
            }
        }
        if self.sweep.cuts_at_rows
            && let Some(context) = self.ledger.context().cloned()
        {
            self.ledger.begin_phase(time, context);
        }
        Ok(None)
    }

    fn update_signals(&mut self, rows: &EvaluatedRows, row: usize) {
        let time = rows.times.value(row);
        for (signal, links) in rows.links.iter().enumerate() {
            if !rows.held.readings[signal].value(row) {
                continue;
            }
            let link =
                if links.is_valid(row) { Link::from_code(links.value(row)) } else { Link::Direct };
            if let Some(before) = self.signals[signal].replace(Latest { time, link })
                && !before.link.is_exact()
                && self.ledger.overlaps(&(before.time..time))
            {
                // A summary knows how long each state lasted, but not what other signals did meanwhile.
                let is_context = self.sweep.contexts.iter().any(|it| it.contains(&signal));
                self.ledger.has_estimates |=
                    before.link == Link::Estimate || is_context && self.signals.len() > 1;
            }
        }
    }

    /// A value of several signals is known only as well as the worst of them.
    fn point(&self, total: &SweptTotal, time: i64, value: f64) -> Point {
        let mut point = Point { time, value, link: Link::Direct, known_until: i64::MAX };
        for latest in total.signals.iter().filter_map(|signal| self.signals[*signal]) {
            if latest.link != Link::Direct {
                point.link = std::cmp::max_by_key(point.link, latest.link, |link| {
                    (*link == Link::Rebase, !link.is_exact(), link.longest_gap())
                });
            } else if let Some(max_gap) = total.measure.max_gap {
                point.known_until = point.known_until.min(latest.time.saturating_add(max_gap));
            }
        }
        point
    }

    fn end_series(&mut self) -> Result<()> {
        let diagnostics = &self.sweep.diagnostics;
        for track in &mut self.tracks {
            if self.sweep.reports_open_ends
                && let Some(time) = track.open_end().filter(|time| *time < self.ledger.range.end)
            {
                diagnostics.open_ends().add(time);
            }
            track.end_series(self.held_until, &mut self.ledger)?;
        }
        for (interleaving, total) in self.interleavings.iter_mut().zip(&self.sweep.totals) {
            let verdict =
                std::mem::take(interleaving).verdict(total.measure.course == Course::Counter);
            if verdict == Verdict::Sources {
                diagnostics.report_interleaved_sources();
            }
            if verdict != Verdict::State
                && let Some(note) = &self.sweep.note_if_interleaved
            {
                diagnostics.warn(note.clone());
            }
        }
        self.ledger.end_series();
        self.signals.fill(None);
        Ok(())
    }

    fn finish(&mut self) -> Result<()> {
        self.end_series()?;
        let diagnostics = &self.sweep.diagnostics;
        if self.ledger.has_estimates {
            diagnostics.warn(notes::ESTIMATED.to_owned());
        }
        if let Some(time) = self.tracks.iter().filter_map(|track| track.first_leap).min() {
            diagnostics.warn(notes::leap(time));
        }
        if let Some(time) = self.tracks.iter().filter_map(|track| track.reach).min() {
            diagnostics.open_ends().reach_back_to(time);
        }
        Ok(())
    }
}

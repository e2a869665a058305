//! The inner loop of a sweep: visits the rows of one partition, sorted by series and time.
//!
//! A row has readings of some *signals*, the values that change within a series. Its *context* is
//! the values that the statement groups and filters by. The walk tells the [`Ledger`] when the
//! context changes, and hands each total's readings to its [`Track`], which adds to the ledger what
//! has accrued. The ledger collects this in *spans*, the rows of the sweep's result.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Float64Array, Int64Array, TimestampNanosecondArray,
};
use datafusion::arrow::compute::partition;
use datafusion::arrow::datatypes::TimestampNanosecondType;
use datafusion::common::{Result, ScalarValue};
use datafusion::physical_expr::PhysicalExpr;

use super::hold::HeldRows;
use super::interleaving::{ContextChange, Interleaving, InterleavingVerdict};
use super::ledger::Ledger;
use super::succession::Succession;
use super::track::{Track, TrackPoint};
use super::turns::{Activity, TurnWatch};
use super::{Sweep, SweptTotal};
use crate::sql::series::bucket::buckets;
use crate::sql::series::measure::Course;
use crate::sql::series::notes;
use crate::sql::series::reading::Link;
use crate::sql::shortcuts::pipeline::evaluate_all;

/// A batch of rows for which the sweep's expressions have been computed.
pub(super) struct EvaluatedRows {
    pub held: HeldRows,
    times: TimestampNanosecondArray,
    /// For each signal, the codes of its links, which say what a rollup has left out.
    links: Vec<Int64Array>,
    contexts: Vec<ArrayRef>,
    /// Whether the context of each row may differ from that of the row before it.
    may_change: Vec<bool>,
    /// Likewise for its source. This is empty if the sweep has no columns for sources.
    may_change_source: Vec<bool>,
    /// The value of each total.
    values: Vec<Float64Array>,
    /// The first row that has not been visited.
    next: usize,
}

impl EvaluatedRows {
    /// `exprs` are the contexts, and then the values of the totals.
    pub fn new(held: HeldRows, exprs: &[Arc<dyn PhysicalExpr>], sweep: &Sweep) -> Result<Self> {
        let mut contexts = evaluate_all(exprs, &held.batch)?;
        let values = contexts.split_off(sweep.contexts.len());

        // A context without signals depends only on the stored series.
        let mut may_change = held.begins_series.clone();
        let mut may_change_source = Vec::new();
        if let Some(sources) = &sweep.sources {
            for run in partition(&held.batch.columns()[sources.positions.clone()])?.ranges() {
                may_change[run.start] = true;
            }
            may_change_source.clone_from(&may_change);
        }
        for (context, signals) in contexts.iter().zip(&sweep.contexts) {
            if !signals.is_empty() {
                for run in partition(std::slice::from_ref(context))?.ranges() {
                    may_change[run.start] = true;
                }
            }
        }

        let links =
            (0..sweep.layout.signals).map(|signal| held.batch.column(sweep.layout.link(signal)));
        Ok(Self {
            times: held.batch.column(sweep.layout.time()).as_primitive().clone(),
            links: links.map(|column| column.as_primitive().clone()).collect(),
            values: values.iter().map(|column| column.as_primitive().clone()).collect(),
            held,
            contexts,
            may_change,
            may_change_source,
            next: 0,
        })
    }

    pub fn has_unvisited(&self) -> bool {
        self.next < self.times.len()
    }

    fn values_at(&self, columns: Range<usize>, row: usize) -> Result<Vec<ScalarValue>> {
        let columns = &self.held.batch.columns()[columns];
        columns.iter().map(|column| ScalarValue::try_from_array(column, row)).collect()
    }
}

/// The latest reading of a signal.
#[derive(Clone, Copy)]
struct LatestReading {
    time: i64,
    link: Link,
}

pub(super) struct Walk {
    pub sweep: Arc<Sweep>,
    pub ledger: Ledger,
    /// The time until which the last value of a series holds. `None` if it ends with its row.
    held_until: Option<i64>,
    /// There is one track for each total.
    tracks: Vec<Track>,
    /// The latest reading of each signal in the current series.
    signals: Vec<Option<LatestReading>>,
    /// These watch whether a field in the context names the source of each row. There is one for
    /// each total, or none if no field is in doubt.
    interleavings: Vec<Interleaving>,
    /// The stored series that the current one has consisted of so far.
    succession: Succession,
    /// The time of the previous row.
    previous_time: i64,
    /// When each series so far had rows, if the sweep watches for series that take turns.
    activities: Vec<Activity>,
}

impl Walk {
    /// Each of `constants` has one time, or NULL: the start and the end of the range, until when
    /// the last value holds, and then the origin of each grid of buckets.
    pub fn new(sweep: Arc<Sweep>, constants: &[ArrayRef]) -> Result<Self> {
        let mut times =
            constants.iter().flat_map(|column| column.as_primitive::<TimestampNanosecondType>());
        let start = times.next().flatten().unwrap_or(i64::MIN);
        let end = times.next().flatten().unwrap_or(i64::MAX);
        let held_until = times.next().flatten();
        let mut grids = Vec::new();
        for (grid, origin) in sweep.grids.iter().zip(times) {
            let origin = origin.map(|time| ScalarValue::TimestampNanosecond(Some(time), None));
            grids.push(buckets("date_bin", &grid.stride, &grid.time_type, origin.as_ref())?);
        }

        let watched_totals =
            if sweep.note_if_interleaved.is_some() { sweep.totals.len() } else { 0 };
        let first_row = start.saturating_add((!sweep.includes_start).into());
        let last_row = end.saturating_sub((!sweep.includes_end).into());
        Ok(Self {
            ledger: Ledger::new(start..end, first_row..=last_row, grids, sweep.totals.len()),
            held_until,
            tracks: sweep
                .totals
                .iter()
                .enumerate()
                .map(|(index, total)| Track::new(index, total))
                .collect(),
            signals: vec![None; sweep.layout.signals],
            interleavings: (0..watched_totals).map(|_| Interleaving::default()).collect(),
            succession: Succession::default(),
            previous_time: i64::MIN,
            activities: Vec::new(),
            sweep,
        })
    }

    /// Visits rows until they end, or the ledger has this many spans.
    pub fn advance(&mut self, rows: &mut EvaluatedRows, max_spans: usize) -> Result<()> {
        while rows.has_unvisited() && self.ledger.span_count() < max_spans {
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
        self.watch_identity(rows, row)?;
        let ended_context = self.update_context(rows, row)?;
        self.update_signals(rows, row);
        let span = self.ledger.add_row(time);

        for (index, total) in self.sweep.totals.iter().enumerate() {
            if !total.signals.iter().any(|signal| rows.held.readings[*signal].value(row)) {
                continue;
            }
            let value = rows.values[index].value(row);
            let is_known = rows.values[index].is_valid(row) && !value.is_nan();
            let point = is_known.then(|| self.point(total, time, value));
            self.tracks[index].read(time, point, &mut self.ledger)?;

            if is_known && let Some(interleaving) = self.interleavings.get_mut(index) {
                let contexts = ended_context.as_ref().zip(self.ledger.context());
                let change = contexts.map(|(old, new)| ContextChange { old, new });
                interleaving.read((time, value), change);
            }
            if let Some(span) = span
                && point.is_some_and(|point| point.known_until > time)
            {
                self.ledger.add_reading(index, span, value);
            }
        }
        Ok(())
    }

    /// Passes a row to the checks of whether the series are the right ones.
    fn watch_identity(&mut self, rows: &EvaluatedRows, row: usize) -> Result<()> {
        let time = rows.times.value(row);
        let previous_time = std::mem::replace(&mut self.previous_time, time);
        let follows_summary = self.signals.iter().flatten().any(|last| last.link != Link::Direct);

        if let Some(sources) = &self.sweep.sources
            && rows.may_change_source[row]
        {
            let source = rows.values_at(sources.positions.clone(), row)?;
            let is_other_source = self.succession.read(source, time == previous_time);
            // A rollup summarises each stored series alone, also across the turn of another one.
            if is_other_source && follows_summary {
                self.ledger.has_estimates |= self.ledger.overlaps(&(previous_time..time));
            }
        }

        if self.sweep.turns.is_some() && TurnWatch::has_room(&self.activities) {
            if rows.held.begins_series[row] {
                let key = rows.values_at(self.sweep.layout.series(), row)?;
                self.activities.push(Activity::new(key));
            }
            if let Some(activity) = self.activities.last_mut() {
                activity.add_row(time, self.ledger.range.start, follows_summary);
            }
        }
        Ok(())
    }

    /// Begins a new phase in the ledger if the row needs one. Returns the context that the row has
    /// ended, if any.
    fn update_context(
        &mut self,
        rows: &EvaluatedRows,
        row: usize,
    ) -> Result<Option<Arc<[ScalarValue]>>> {
        let time = rows.times.value(row);
        if rows.may_change[row] {
            let values =
                rows.contexts.iter().map(|column| ScalarValue::try_from_array(column, row));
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

    /// Records the row's readings, and notes if a rollup's summary that ends here is only an
    /// estimate.
    fn update_signals(&mut self, rows: &EvaluatedRows, row: usize) {
        let time = rows.times.value(row);
        for (signal, links) in rows.links.iter().enumerate() {
            if !rows.held.readings[signal].value(row) {
                continue;
            }
            let link = Link::from_column(links, row);
            let previous = self.signals[signal].replace(LatestReading { time, link });
            if let Some(before) = previous
                && !before.link.is_exact()
                && self.ledger.overlaps(&(before.time..time))
            {
                // A summary knows how long each state lasted, but not what other signals did
                // meanwhile.
                let is_context =
                    self.sweep.contexts.iter().any(|signals| signals.contains(&signal));
                self.ledger.has_estimates |=
                    before.link == Link::Estimate || (is_context && self.signals.len() > 1);
            }
        }
    }

    /// A value of several signals is known only as well as the worst of them.
    fn point(&self, total: &SweptTotal, time: i64, value: f64) -> TrackPoint {
        let mut point = TrackPoint { time, value, link: Link::Direct, known_until: i64::MAX };
        for latest in total.signals.iter().filter_map(|signal| self.signals[*signal]) {
            if latest.link != Link::Direct {
                point.link = worse_link(point.link, latest.link);
            } else if let Some(max_gap) = total.measure.max_gap {
                point.known_until = point.known_until.min(latest.time.saturating_add(max_gap));
            }
        }
        point
    }

    /// Settles the totals of the current series, reports on it, and resets for the next one.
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
            let is_counter = total.measure.course == Course::Counter;
            let verdict = std::mem::take(interleaving).verdict(is_counter);
            if verdict == InterleavingVerdict::Sources {
                diagnostics.report_finding(|findings| findings.fields_name_sources = true);
            }
            if verdict != InterleavingVerdict::State
                && let Some(note) = &self.sweep.note_if_interleaved
            {
                diagnostics.warn(note.clone());
            }
        }

        let succession = std::mem::take(&mut self.succession);
        let max_returns = self.sweep.sources.as_ref().and_then(|sources| sources.max_returns);
        if max_returns.is_some_and(|max| succession.is_side_by_side(max)) {
            diagnostics.report_finding(|findings| findings.sources_run_side_by_side = true);
            diagnostics.warn(notes::SIDE_BY_SIDE.to_owned());
        }

        self.ledger.end_series();
        self.signals.fill(None);
        Ok(())
    }

    /// Ends the last series, and reports what concerns all of them. Returns when each had rows.
    pub fn finish(&mut self) -> Result<Vec<Activity>> {
        self.end_series()?;
        let diagnostics = &self.sweep.diagnostics;
        if self.ledger.has_estimates {
            diagnostics.warn(notes::ESTIMATED.to_owned());
        }
        if let Some(time) = self.tracks.iter().filter_map(|track| track.first_leap).min() {
            diagnostics.warn(notes::leap(time));
        }
        for (doubt, time) in self.tracks.iter().flat_map(|track| &track.doubts) {
            diagnostics.warn(notes::doubtful_step(*doubt, *time));
        }
        if let Some(time) = self.tracks.iter().filter_map(|track| track.reach).min() {
            diagnostics.open_ends().reach_back_to(time);
        }
        Ok(std::mem::take(&mut self.activities))
    }
}

/// A rebase is worse than any other link, and an inexact link worse than an exact one. Beyond that,
/// the longer gap decides.
fn worse_link(left: Link, right: Link) -> Link {
    std::cmp::max_by_key(left, right, |link| {
        (*link == Link::Rebase, !link.is_exact(), link.longest_gap())
    })
}

//! Divides the time between readings among spans, and adds up each span's totals.
//!
//! The *context* of a series is the values that the statement groups and filters by. A *phase*
//! lasts from one change of the context to the next. The borders of time buckets cut phases into
//! *spans*, each of which becomes a row of the sweep's result.
//!
//! ```text
//! phases   ├── idle ──┼───── running ─────┤
//! buckets  ├─────── 10:00 ──────┼─ 11:00 ─┤
//! spans    ├──────────┼─────────┼─────────┤
//! ```
//!
//! What accrues after a reading is known only at a later one. So the ledger keeps past phases until
//! it is told to forget them.

use std::collections::{HashMap, VecDeque};
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Float64Array, RecordBatch, TimestampNanosecondArray};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::{Result, ScalarValue, plan_err};
use tidewire_influxql::calendar::Buckets;

use crate::output::rfc3339;
use crate::source::time_type;
use crate::sql::scalars::array_of;
use crate::sql::series::arguments::passed;
use crate::sql::series::bucket::MAX_EMPTY_BUCKETS;

/// How a total accrues between two readings.
#[derive(Clone, Copy)]
pub(super) enum Accrual {
    /// The area under a line from one value to another, per `unit` ns.
    Area { from: f64, to: f64, unit: f64 },
    /// An amount that is spread evenly.
    Growth(f64),
}

impl Accrual {
    /// The amount and the duration that fall into `part`, if the accrual extends over `whole`.
    fn within(self, part: &Range<i64>, whole: &Range<i64>) -> (f64, f64) {
        let length = passed(part.start, part.end);
        match self {
            Self::Growth(amount) if part == whole => (amount, length),
            Self::Growth(amount) => (amount * length / passed(whole.start, whole.end), length),
            Self::Area { from, to, unit } => {
                // The mean height of a line is its height in the middle.
                let height = if part == whole || from == to {
                    from.midpoint(to)
                } else {
                    let middle = passed(whole.start, part.start) + length / 2.0;
                    from + (to - from) * (middle / passed(whole.start, whole.end))
                };
                let duration = length / unit;
                (height * duration, duration)
            }
        }
    }
}

/// The time from one change of a series' context to the next.
struct Phase {
    start: i64,
    context: Arc<[ScalarValue]>,
}

struct Span {
    start: i64,
    context: Arc<[ScalarValue]>,
}

#[derive(PartialEq, Eq, Hash)]
struct SpanKey {
    /// The number of the phase, counted through all series.
    phase: usize,
    start: i64,
}

/// The times that a span covers, and its position in [`Ledger::spans`].
#[derive(Clone, Default)]
struct SpanLocation {
    times: Range<i64>,
    index: usize,
}

/// What one total has gathered in one span.
#[derive(Clone, Copy, Default)]
struct SpanSums {
    amount: f64,
    duration: f64,
    last_reading: Option<f64>,
}

pub(super) struct Ledger {
    /// The statement's range. What accrues outside it is dropped.
    pub range: Range<i64>,
    /// The times at which a row is in the range. Unlike `range`, this tells `<` from `<=`.
    row_times: RangeInclusive<i64>,
    /// A span ends at each border of any of these buckets.
    grids: Vec<Buckets>,
    total_count: usize,
    /// The phases of the current series that a total may still reach back to.
    phases: VecDeque<Phase>,
    /// How many phases came before them, in all series.
    past_phases: usize,
    /// The spans that have not been sent. One that is needed again later is sent twice, and its
    /// sums add up.
    spans: Vec<Span>,
    /// The totals of the first span, then those of the second, and so on.
    sums: Vec<Option<SpanSums>>,
    /// The position of each span in `spans`.
    span_indices: HashMap<SpanKey, usize>,
    /// The span that was used last, which saves most searches. The default matches no time.
    recent: SpanLocation,
    /// Some result is not what the expired rows would have given.
    pub has_estimates: bool,
}

impl Ledger {
    pub fn new(
        range: Range<i64>,
        row_times: RangeInclusive<i64>,
        grids: Vec<Buckets>,
        total_count: usize,
    ) -> Self {
        Self {
            range,
            row_times,
            grids,
            total_count,
            phases: VecDeque::new(),
            past_phases: 0,
            spans: Vec::new(),
            sums: Vec::new(),
            span_indices: HashMap::new(),
            recent: SpanLocation::default(),
            has_estimates: false,
        }
    }

    /// Whether any of these times is in the statement's range.
    pub fn overlaps(&self, times: &Range<i64>) -> bool {
        times.start.max(self.range.start) < times.end.min(self.range.end)
    }

    /// The current context. `None` before the first row of a series.
    pub fn context(&self) -> Option<&Arc<[ScalarValue]>> {
        self.phases.back().map(|phase| &phase.context)
    }

    pub fn begin_phase(&mut self, start: i64, context: Arc<[ScalarValue]>) {
        self.phases.push_back(Phase { start, context });
        self.recent = SpanLocation::default();
    }

    /// Drops the phases that have ended by `time`. Nothing may be added before it afterwards.
    pub fn forget_before(&mut self, time: i64) {
        while self.phases.get(1).is_some_and(|next| next.start <= time) {
            self.phases.pop_front();
            self.past_phases += 1;
        }
    }

    pub fn end_series(&mut self) {
        self.past_phases += self.phases.len();
        self.phases.clear();
    }

    /// A row puts its group into the result, even if it adds nothing. Returns its span, if it is in
    /// the range.
    pub fn add_row(&mut self, time: i64) -> Option<usize> {
        if !self.row_times.contains(&time) {
            return None;
        }
        Some(self.span_at(time).index)
    }

    pub fn add_reading(&mut self, total: usize, span: usize, value: f64) {
        self.sums_of(total, span).last_reading = Some(value);
    }

    /// Divides what the total with this index accrues over `whole` among the spans in that time.
    ///
    /// With `is_summary`, the accrual comes from a rollup's summary, and is exact only if all of it
    /// goes to one span.
    pub fn add(
        &mut self,
        total: usize,
        whole: Range<i64>,
        accrual: Accrual,
        is_summary: bool,
    ) -> Result<()> {
        // A counter can grow between two readings of the same instant.
        if whole.start == whole.end
            && let Accrual::Growth(amount) = accrual
            && let Some(span) = self.add_row(whole.start)
        {
            self.sums_of(total, span).amount += amount;
        }

        let mut start = whole.start.max(self.range.start);
        let end = whole.end.min(self.range.end);
        let max_spans = self.spans.len() + self.phases.len() + MAX_EMPTY_BUCKETS as usize;
        while start < end {
            let SpanLocation { times, index: span } = self.span_at(start);
            let part = start..times.end.min(end);
            let (amount, duration) = accrual.within(&part, &whole);
            let sums = self.sums_of(total, span);
            sums.amount += amount;
            sums.duration += duration;
            self.has_estimates |= is_summary && part != whole;
            start = part.end;

            if self.spans.len() > max_spans {
                let row = rfc3339(whole.start.into(), Some("UTC"));
                return plan_err!(
                    "the value of {row} holds for more than {MAX_EMPTY_BUCKETS} buckets\n  hint: use longer buckets, a shorter time in WHERE, or max_gap => INTERVAL '1 day'"
                );
            }
        }
        Ok(())
    }

    fn sums_of(&mut self, total: usize, span: usize) -> &mut SpanSums {
        self.sums[span * self.total_count + total].get_or_insert_default()
    }

    #[inline]
    fn span_at(&mut self, time: i64) -> SpanLocation {
        if !self.recent.times.contains(&time) {
            self.recent = self.find_span(time);
        }
        self.recent.clone()
    }

    /// Finds the span around a time, and creates it if it is new. The series must have a phase.
    fn find_span(&mut self, time: i64) -> SpanLocation {
        let next = self.phases.partition_point(|phase| phase.start <= time).max(1);
        let phase = &self.phases[next - 1];
        let mut start = phase.start.max(self.range.start);
        let mut end = self.phases.get(next).map_or(i64::MAX, |next| next.start);
        for grid in &self.grids {
            let (bucket_start, bucket_end) = grid.around(time);
            start = start.max(bucket_start);
            end = end.min(bucket_end);
        }

        let key = SpanKey { phase: self.past_phases + next, start };
        let span = *self.span_indices.entry(key).or_insert(self.spans.len());
        if span == self.spans.len() {
            self.spans.push(Span { start, context: phase.context.clone() });
            self.sums.resize(self.spans.len() * self.total_count, None);
        }
        SpanLocation { times: start..end, index: span }
    }

    pub fn span_count(&self) -> usize {
        self.spans.len()
    }

    /// Estimates the memory in use, taking every context to be as large as the current one.
    pub fn bytes(&self) -> usize {
        let context_bytes: usize =
            self.context().map_or(0, |values| values.iter().map(ScalarValue::size).sum());
        self.phases.len() * (size_of::<Phase>() + context_bytes)
            + size_of_val(&self.spans[..])
            + size_of_val(&self.sums[..])
    }

    /// Removes up to `max_rows` of the newest spans, and returns them as rows: the start, the
    /// context, and the sums of each total. `None` if there is no span.
    pub fn take(&mut self, max_rows: usize, schema: &SchemaRef) -> Result<Option<RecordBatch>> {
        let spans = self.spans.split_off(self.spans.len().saturating_sub(max_rows));
        let sums = self.sums.split_off(self.spans.len() * self.total_count);
        self.span_indices = HashMap::new();
        self.recent = SpanLocation::default();
        let Some(first) = spans.first() else { return Ok(None) };

        let times = TimestampNanosecondArray::from_iter_values(spans.iter().map(|span| span.start));
        let mut columns: Vec<ArrayRef> = vec![Arc::new(times.with_data_type(time_type()))];
        for index in 0..first.context.len() {
            let values = spans.iter().map(|span| span.context[index].clone());
            columns.push(array_of(values)?);
        }
        for total in 0..self.total_count {
            let by_span = sums.iter().copied().skip(total).step_by(self.total_count);
            let amounts = by_span.clone().map(|sums| Some(sums?.amount));
            let durations = by_span.clone().map(|sums| Some(sums?.duration));
            let last_readings = by_span.map(|sums| sums?.last_reading);
            columns.push(Arc::new(Float64Array::from_iter(amounts)));
            columns.push(Arc::new(Float64Array::from_iter(durations)));
            columns.push(Arc::new(Float64Array::from_iter(last_readings)));
        }
        Ok(Some(RecordBatch::try_new(schema.clone(), columns)?))
    }
}

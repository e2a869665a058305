//! Divides the time between readings among spans, and adds up each span's totals.

use std::collections::{HashMap, VecDeque};
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Float64Array, RecordBatch, TimestampNanosecondArray};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::{Result, ScalarValue, plan_err};
use tidewire_influxql::calendar::Buckets;

use crate::output::rfc3339;
use crate::source::time_type;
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
    /// The amount and the duration of a part of its whole time.
    fn within(self, part: &Range<i64>, whole: &Range<i64>) -> (f64, f64) {
        let length = passed(part.start, part.end);
        match self {
            Self::Growth(amount) if part == whole => (amount, length),
            Self::Growth(amount) => (amount * length / passed(whole.start, whole.end), length),
            Self::Area { from, to, unit } => {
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

#[derive(Clone, Copy, Default)]
struct Sums {
    amount: f64,
    duration: f64,
    last_reading: Option<f64>,
}

pub(super) struct Ledger {
    /// The time that counts.
    pub range: Range<i64>,
    /// The times of the rows that are in the range.
    row_times: RangeInclusive<i64>,
    grids: Vec<Buckets>,
    totals: usize,
    /// Those of the current series that a total may still reach back to.
    phases: VecDeque<Phase>,
    /// How many phases came before them, in all series.
    past_phases: usize,
    /// The spans that have not been sent. One that is needed again later is sent twice, and its sums add up.
    spans: Vec<Phase>,
    /// The totals of the first span, then those of the second, and so on.
    sums: Vec<Option<Sums>>,
    /// The index of each span, by the number of its phase and by its start.
    index: HashMap<(usize, i64), usize>,
    /// The times and the index of the span that was used last.
    recent: (Range<i64>, usize),
    /// Some result is not what the expired rows would have given.
    pub has_estimates: bool,
}

impl Ledger {
    pub fn new(
        range: Range<i64>,
        row_times: RangeInclusive<i64>,
        grids: Vec<Buckets>,
        totals: usize,
    ) -> Self {
        Self {
            range,
            row_times,
            grids,
            totals,
            phases: VecDeque::new(),
            past_phases: 0,
            spans: Vec::new(),
            sums: Vec::new(),
            index: HashMap::new(),
            recent: Default::default(),
            has_estimates: false,
        }
    }

    pub fn overlaps(&self, times: &Range<i64>) -> bool {
        times.start.max(self.range.start) < times.end.min(self.range.end)
    }

    /// `None` before the first row of a series.
    pub fn context(&self) -> Option<&Arc<[ScalarValue]>> {
        self.phases.back().map(|phase| &phase.context)
    }

    pub fn begin_phase(&mut self, start: i64, context: Arc<[ScalarValue]>) {
        self.phases.push_back(Phase { start, context });
        self.recent = Default::default();
    }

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

    /// A row puts its group into the result, even if it adds nothing. Returns its span, if it is in the range.
    pub fn add_row(&mut self, time: i64) -> Option<usize> {
        self.row_times.contains(&time).then(|| self.span_at(time).1)
    }

    pub fn add_reading(&mut self, total: usize, span: usize, value: f64) {
        self.sums_of(total, span).last_reading = Some(value);
    }

    /// With `is_summary`, the accrual is exact only if all of it goes to one span.
    pub fn add(
        &mut self,
        total: usize,
        whole: Range<i64>,
        accrual: Accrual,
        is_summary: bool,
    ) -> Result<()> {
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
            let (times, span) = self.span_at(start);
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

    fn sums_of(&mut self, total: usize, span: usize) -> &mut Sums {
        self.sums[span * self.totals + total].get_or_insert_default()
    }

    #[inline]
    fn span_at(&mut self, time: i64) -> (Range<i64>, usize) {
        if !self.recent.0.contains(&time) {
            self.recent = self.find_span(time);
        }
        self.recent.clone()
    }

    fn find_span(&mut self, time: i64) -> (Range<i64>, usize) {
        let next = self.phases.partition_point(|phase| phase.start <= time).max(1);
        let phase = &self.phases[next - 1];
        let mut start = phase.start.max(self.range.start);
        let mut end = self.phases.get(next).map_or(i64::MAX, |next| next.start);
        for grid in &self.grids {
            let (bucket_start, bucket_end) = grid.around(time);
            start = start.max(bucket_start);
            end = end.min(bucket_end);
        }
        let span = *self.index.entry((self.past_phases + next, start)).or_insert(self.spans.len());
        if span == self.spans.len() {
            self.spans.push(Phase { start, context: phase.context.clone() });
            self.sums.resize(self.spans.len() * self.totals, None);
        }
        (start..end, span)
    }

    pub fn span_count(&self) -> usize {
        self.spans.len()
    }

    pub fn bytes(&self) -> usize {
        let context: usize = self.context().map_or(0, |it| it.iter().map(ScalarValue::size).sum());
        self.phases.len() * (size_of::<Phase>() + context)
            + size_of_val(&self.spans[..])
            + size_of_val(&self.sums[..])
    }

    /// Takes at most this many spans, as rows.
    pub fn take(&mut self, max_rows: usize, schema: &SchemaRef) -> Result<Option<RecordBatch>> {
        let spans = self.spans.split_off(self.spans.len().saturating_sub(max_rows));
        let sums = self.sums.split_off(self.spans.len() * self.totals);
        self.index = HashMap::new();
        self.recent = Default::default();
        let Some(first) = spans.first() else { return Ok(None) };

        let times = TimestampNanosecondArray::from_iter_values(spans.iter().map(|it| it.start));
        let mut columns: Vec<ArrayRef> = vec![Arc::new(times.with_data_type(time_type()))];
        for at in 0..first.context.len() {
            columns
                .push(ScalarValue::iter_to_array(spans.iter().map(|it| it.context[at].clone()))?);
        }
        for total in 0..self.totals {
            let own = sums.iter().copied().skip(total).step_by(self.totals);
            columns.push(Arc::new(Float64Array::from_iter(own.clone().map(|it| Some(it?.amount)))));
            columns
                .push(Arc::new(Float64Array::from_iter(own.clone().map(|it| Some(it?.duration)))));
            columns.push(Arc::new(Float64Array::from_iter(own.map(|it| it?.last_reading))));
        }
        Ok(Some(RecordBatch::try_new(schema.clone(), columns)?))
    }
}

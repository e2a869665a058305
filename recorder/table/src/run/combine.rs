//! Merges sorted runs, for flushes and for reads of data that overlaps in time.
//!
//! The runs are given oldest first. Rows with the same series and time become one, in which the
//! newest value of each field wins. In an event table, rows must also share their arrival number.
//!
//! Rows are *sparse* if they each have few of many columns. One run of them would be mostly NULLs,
//! so they are better returned as *slices*: short runs with only the columns that they need.

use std::ops::{ControlFlow, Range, RangeInclusive};

use hashbrown::HashSet;

use super::copy::{CopyPlan, InputRow};
use super::sparse::{MAX_DENSE_COLUMNS, SparseRows, is_sparse};
use super::{Run, Span, within};
use crate::cells::Cells;
use crate::events::{ARRIVAL_FIELD, arrival, find_arrivals};

/// Merges runs, oldest first, within a time range. Of rows with equal series and time, the newest
/// value of each column wins.
pub fn combine(runs: &[&Run], times: &RangeInclusive<i64>) -> Run {
    combine_fields(runs, times, &[])
}

/// Merges like [`combine`], but knows from [`field_of_columns`](crate::Schema::field_of_columns)
/// which columns store one field. The newest value of the field wins, whichever column has it. Rows
/// with different arrival numbers are not merged.
pub fn combine_fields(runs: &[&Run], times: &RangeInclusive<i64>, field_of_columns: &[u32]) -> Run {
    merge_spans(runs, &input_spans(runs, times), field_of_columns)
}

/// Merges like [`combine_fields`], but returns sparse rows as several runs, in order and without a
/// row in common.
#[doc(hidden)]
pub fn combine_in_slices(
    runs: &[&Run],
    times: &RangeInclusive<i64>,
    field_of_columns: &[u32],
) -> Vec<Run> {
    let spans = input_spans(runs, times);
    if !are_sparse(runs, &spans) {
        return vec![merge_spans(runs, &spans, field_of_columns)];
    }
    collect_values(runs, spans).into_merged(field_of_columns).map(Run::ordered).collect()
}

/// Merges like [`combine_fields`], a few series at a time. That is faster than one large copy,
/// because the resulting runs reuse memory.
///
/// `sort` orders the series, and `take` gets each run with its series in that order. All runs but
/// the last are made of at least `min_rows` rows. Only sparse rows give shorter runs, and a series
/// may then continue in the next.
pub fn combine_in_parts(
    runs: &[&Run],
    times: &RangeInclusive<i64>,
    field_of_columns: &[u32],
    min_rows: usize,
    sort: impl FnOnce(&mut [u32]),
    take: &mut dyn FnMut(&Run, &[u32]) -> ControlFlow<()>,
) -> ControlFlow<()> {
    let all_spans = input_spans(runs, times);
    let mut order: Vec<u32> =
        all_spans.chunk_by(InputSpan::same_series).map(|spans| spans[0].series).collect();
    sort(&mut order);

    let mut remaining = &order[..];
    while !remaining.is_empty() {
        let (series, mut spans) = next_group(&all_spans, remaining, min_rows);
        remaining = &remaining[series.len()..];
        if are_sparse(runs, &spans) {
            for slice in collect_values(runs, spans).into_merged(field_of_columns) {
                // The slice has the caller's order of series only until it is `ordered`.
                let series: Vec<u32> = slice.spans.iter().map(|span| span.series).collect();
                take(&slice.ordered(), &series)?;
            }
        } else {
            spans.sort_unstable();
            take(&merge_spans(runs, &spans, field_of_columns), series)?;
        }
    }
    ControlFlow::Continue(())
}

/// The rows `start..end` of one series in one of the runs. There is at least one.
///
/// The order of the fields matters: spans sort by series, and then by their first time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct InputSpan {
    series: u32,
    first_time: i64,
    /// The index of the run.
    input: u32,
    start: u32,
    end: u32,
}

impl InputSpan {
    fn same_series(&self, other: &Self) -> bool {
        self.series == other.series
    }

    fn rows(&self) -> Range<usize> {
        self.start as usize..self.end as usize
    }

    fn last_time(&self, runs: &[&Run]) -> i64 {
        runs[self.input as usize].times[self.end as usize - 1]
    }
}

/// The spans of all runs, cut to a time range and sorted.
fn input_spans(runs: &[&Run], times: &RangeInclusive<i64>) -> Vec<InputSpan> {
    let mut spans = Vec::new();
    for (input, run) in (0..).zip(runs) {
        for span in &run.spans {
            let rows = within(&run.times, span.rows(), times);
            if !rows.is_empty() {
                spans.push(InputSpan {
                    series: span.series,
                    first_time: run.times[rows.start],
                    input,
                    start: rows.start as u32,
                    end: rows.end as u32,
                });
            }
        }
    }
    spans.sort_unstable();
    spans
}

/// Takes leading `series` until they have `min_rows` rows, and returns them with their spans.
fn next_group<'a>(
    all_spans: &[InputSpan],
    series: &'a [u32],
    min_rows: usize,
) -> (&'a [u32], Vec<InputSpan>) {
    let mut group = Vec::new();
    let mut row_count = 0;
    let mut series_count = 0;
    while row_count < min_rows && series_count < series.len() {
        let spans = spans_of_series(all_spans, series[series_count]);
        row_count += spans.iter().map(|span| span.rows().len()).sum::<usize>();
        group.extend_from_slice(spans);
        series_count += 1;
    }
    (&series[..series_count], group)
}

fn spans_of_series(sorted: &[InputSpan], series: u32) -> &[InputSpan] {
    let start = sorted.partition_point(|span| span.series < series);
    let len = sorted[start..].partition_point(|span| span.series == series);
    &sorted[start..start + len]
}

/// Whether one run of these spans would be mostly NULLs.
fn are_sparse(runs: &[&Run], spans: &[InputSpan]) -> bool {
    // The highest column number bounds how many columns the runs have together.
    let is_narrow = |run: &&Run| {
        run.columns.last().is_none_or(|(number, _)| (*number as usize) < MAX_DENSE_COLUMNS)
    };
    if runs.iter().all(is_narrow) {
        return false;
    }

    let mut is_counted = vec![false; runs.len()];
    let mut columns = HashSet::new();
    let mut row_count = 0;
    let mut value_count = 0;
    for span in spans {
        let input = span.input as usize;
        row_count += span.rows().len();
        value_count += runs[input].value_count(span.rows());
        if !is_counted[input] {
            is_counted[input] = true;
            columns.extend(runs[input].columns.iter().map(|(number, _)| *number));
        }
    }
    is_sparse(row_count, columns.len(), value_count)
}

/// Copies the values of spans that are grouped by series, and none of their NULLs.
fn collect_values(runs: &[&Run], mut spans: Vec<InputSpan>) -> SparseRows {
    let mut rows = SparseRows::default();
    for series_spans in spans.chunk_by_mut(InputSpan::same_series) {
        // Of two rows with one time the later one wins, so the runs come oldest first.
        series_spans.sort_unstable_by_key(|span| span.input);
        for span in series_spans {
            rows.append(span.series, runs[span.input as usize], span.rows());
        }
    }
    rows
}

/// Makes one run of sorted spans.
fn merge_spans(runs: &[&Run], spans: &[InputSpan], field_of_columns: &[u32]) -> Run {
    let is_event_table = field_of_columns.contains(&ARRIVAL_FIELD);
    let mut arrivals: Vec<Option<&Cells>> = Vec::new();
    if is_event_table {
        arrivals.extend(runs.iter().map(|run| find_arrivals(&run.columns, field_of_columns)));
    }

    let mut plan = CopyPlan::with_capacity(spans.len());
    let mut merged_spans = Vec::new();
    for series_spans in spans.chunk_by(InputSpan::same_series) {
        let start = plan.row_count();
        let are_disjoint =
            series_spans.windows(2).all(|pair| pair[0].last_time(runs) < pair[1].first_time);
        if are_disjoint {
            for span in series_spans {
                plan.copy_rows(span.input, span.start..span.end);
            }
        } else if is_event_table {
            let arrival_of =
                |InputRow { input, row }| arrival(arrivals[input as usize], row as usize);
            interleave(runs, series_spans, arrival_of, &mut plan);
        } else {
            interleave(runs, series_spans, |_| (), &mut plan);
        }
        merged_spans.push(Span { series: series_spans[0].series, start, end: plan.row_count() });
    }
    plan.apply(runs, merged_spans, field_of_columns)
}

/// Plans the merge of two or more sorted spans of one series, which overlap in time. Rows become
/// one if they agree in their time and in `tie_breaker`.
fn interleave<T: Ord + Copy>(
    runs: &[&Run],
    spans: &[InputSpan],
    tie_breaker: impl Fn(InputRow) -> T,
    plan: &mut CopyPlan,
) {
    // Files usually overlap at their ends only. Before the second start and after the second last
    // end, one span has all rows, so only the rows in between are sorted.
    let mut last_times: Vec<i64> = spans.iter().map(|span| span.last_time(runs)).collect();
    last_times.sort_unstable();
    let overlap_first = spans[1].first_time;
    let overlap_last = last_times[last_times.len() - 2];

    let mut keyed_rows = Vec::new();
    let mut after_overlap = None;
    for span in spans {
        let run_times = &runs[span.input as usize].times;
        let span_times = &run_times[span.rows()];
        let start = span.start + span_times.partition_point(|time| *time < overlap_first) as u32;
        let end = span.start + span_times.partition_point(|time| *time <= overlap_last) as u32;

        plan.copy_rows(span.input, span.start..start);
        keyed_rows.extend((start..end).map(|row| {
            let source = InputRow { input: span.input, row };
            let key = (run_times[row as usize], tie_breaker(source));
            (key, source)
        }));
        if end < span.end {
            after_overlap = Some((span.input, end..span.end));
        }
    }

    // The stable sort is the faster one here: it merges the ascending stretches that it finds.
    keyed_rows.sort();
    for same_key in keyed_rows.chunk_by(|(key, _), (next_key, _)| key == next_key) {
        match same_key {
            [(_, source)] => plan.copy_row(*source),
            _ => plan.merge_rows(same_key.iter().map(|(_, source)| *source)),
        }
    }
    if let Some((input, rows)) = after_overlap {
        plan.copy_rows(input, rows);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand::{Rng, SeedableRng, rngs::StdRng};

    use super::*;
    use crate::cells::{Kind, Value, Values};
    use crate::run::UnsortedRows;

    type Model = BTreeMap<(u32, i64), BTreeMap<u32, i64>>;

    fn sorted(series: &[u32], times: Vec<i64>, columns: Vec<(u32, Cells)>) -> Run {
        let columns = columns.into_iter().map(|(number, cells)| (number, cells.into())).collect();
        let rows = UnsortedRows { series: series.to_vec(), times, columns };
        rows.sorted(None, Vec::new).next().unwrap()
    }

    fn read(run: &Run) -> Model {
        let mut all = Model::new();
        for span in &run.spans {
            for row in span.rows() {
                let values =
                    run.columns.iter().filter_map(|(number, cells)| match cells.get(row) {
                        Some(Value::Integer(value)) => Some((*number, value)),
                        _ => None,
                    });
                let old = all.insert((span.series, run.times[row]), values.collect());
                assert_eq!(old, None, "a row comes once");
            }
        }
        all
    }

    #[test]
    fn the_last_value_of_each_field_counts() {
        let mut rng = StdRng::seed_from_u64(7);
        for round in 0..300 {
            let (mut model, mut runs) = (Model::new(), Vec::new());
            for _ in 0..rng.random_range(1..5) {
                let rows = rng.random_range(0..40);
                let (mut series, mut times) = (Vec::new(), Vec::new());
                let mut columns: Vec<(u32, Cells)> =
                    [1, 4, 9].into_iter().map(|n| (n, Cells::new(Kind::Integer))).collect();
                for row in 0..rows {
                    let key = (rng.random_range(0..3), rng.random_range(0..20));
                    series.push(key.0);
                    times.push(key.1);
                    for (number, cells) in &mut columns {
                        if rng.random_bool(0.6) {
                            let value = rng.random();
                            cells.push(Value::Integer(value));
                            model.entry(key).or_default().insert(*number, value);
                        } else {
                            cells.fill_to(row + 1);
                            model.entry(key).or_default();
                        }
                    }
                }
                runs.push(sorted(&series, times, columns));
            }
            let combined = combine(&runs.iter().collect::<Vec<_>>(), &(i64::MIN..=i64::MAX));
            assert_eq!(read(&combined), model, "round {round}");
            assert!(combined.columns.iter().all(|(_, cells)| cells.len() == combined.len()));
            let (mut parts, mut seen) = (Model::new(), Vec::new());
            let order = &mut |run: &Run, own: &[u32]| {
                assert!(own.is_sorted_by_key(|series| (series + 2) % 3));
                seen.extend(run.spans.iter().map(|span| span.series));
                parts.extend(read(run));
                ControlFlow::Continue(())
            };
            let all: Vec<&Run> = runs.iter().collect();
            let sort = |series: &mut [u32]| series.sort_by_key(|series| (series + 2) % 3);
            let end = combine_in_parts(&all, &(i64::MIN..=i64::MAX), &[], 20, sort, order);
            assert!(end.is_continue());
            assert_eq!(parts, model);
            seen.sort_unstable();
            assert!(seen.is_sorted_by(|a, b| a < b), "a series is in one part");
            let part = combine(&[&combined], &(5..=9));
            let rest = combined.without(&[0, 1, 2], &(5..=9));
            assert_eq!(rest.len() + part.len(), combined.len());
            model.retain(|(_, time), _| (5..=9).contains(time));
            assert_eq!(read(&part), model);
            model.retain(|(series, _), _| *series != 1);
            assert_eq!(read(&part.without(&[1, 7], &(0..=9))), model);
        }
    }

    #[test]
    fn the_newest_value_counts_whatever_its_kind() {
        let run = |number, value: Value<'_>| {
            let mut cells = Cells::new(value.kind());
            cells.push(value);
            sorted(&[1], vec![5], vec![(number, cells)])
        };
        let (old, new) = (run(1, Value::Integer(5)), run(0, Value::Float(7.0)));
        let combined = |fields: &[u32]| combine_fields(&[&old, &new], &(0..=9), fields);
        let has = |run: &Run, number| run.column(number).and_then(|cells| cells.get(0)).is_some();
        let one = combined(&[0, 0]);
        assert!(has(&one, 0) && !has(&one, 1));
        let two = combined(&[0, 1]);
        assert!(has(&two, 0) && has(&two, 1));
    }

    #[test]
    fn rows_in_order_are_not_touched() {
        let cells = Cells { values: Values::Float(vec![1.0, 2.0, 3.0]), valid: None };
        let run = sorted(&[1, 1, 2], vec![5, 6, 1], vec![(0, cells)]);
        assert_eq!(run.spans[1], Span { series: 2, start: 2, end: 3 });
        assert_eq!(run.times(), Some((1, 6)));
        assert_eq!(run.rows(1, &(6..=9)), 1..2);
        assert!(run.rows(3, &(6..=9)).is_empty());
    }
}

//! Merges runs.

use std::collections::HashMap;
use std::ops::{ControlFlow, RangeInclusive};

use hashbrown::HashSet;

use super::sparse::{MAX_DENSE_COLUMNS, SparseRows, is_sparse};
use super::{Run, Span, within};
use crate::cells::Cells;
use crate::events::{ARRIVAL_FIELD, arrival, arrivals};
use crate::schema::shared_fields;

pub struct Input<'a> {
    pub times: &'a [i64],
    pub columns: &'a [(u32, Cells)],
}

impl Input<'_> {
    fn has(&self, column: u32, row: usize) -> bool {
        let at = self.columns.binary_search_by_key(&column, |(number, _)| *number);
        at.is_ok_and(|at| self.columns[at].1.has(row))
    }
}

/// Where the next rows come from.
#[derive(Clone, Copy)]
pub enum Take {
    /// Rows of an input: its number, the first row, the row after the last.
    Rows(u32, u32, u32),
    /// One row merged from several: their range in the list of merged rows, the newest last.
    Merged(u32, u32),
}

/// Merges runs, oldest first, within a time range. Of rows with equal series and time, the newest value of each column wins.
pub fn combine(runs: &[&Run], times: &RangeInclusive<i64>) -> Run {
    combine_fields(runs, times, &[])
}

/// As [`combine`], where several columns may belong to one field: `fields` has each column's. The newest value of the field wins.
/// Rows with different arrival numbers are not merged.
pub fn combine_fields(runs: &[&Run], times: &RangeInclusive<i64>, fields: &[u32]) -> Run {
    merge_pieces(runs, &pieces(runs, times), fields)
}

/// As [`combine_fields`], but rows that have few of many columns each come as several runs, in order and without a row in common.
#[doc(hidden)]
pub fn combine_in_slices(runs: &[&Run], times: &RangeInclusive<i64>, fields: &[u32]) -> Vec<Run> {
    let pieces = pieces(runs, times);
    if !are_sparse(runs, &pieces) {
        return vec![merge_pieces(runs, &pieces, fields)];
    }
    collect_values(runs, pieces).into_merged(fields).map(Run::ordered).collect()
}

/// As [`combine_fields`], in parts of at least `rows` rows except the last. That is faster than one large copy, because the parts reuse
/// memory. `sort` orders the series, and `each` gets a part and its series in that order. Only if the rows have few of many columns
/// each are the parts smaller, and a series may then continue in the next.
pub fn combine_in_parts(
    runs: &[&Run],
    times: &RangeInclusive<i64>,
    fields: &[u32],
    rows: usize,
    sort: impl FnOnce(&mut [u32]),
    each: &mut dyn FnMut(&Run, &[u32]) -> ControlFlow<()>,
) -> ControlFlow<()> {
    let pieces = pieces(runs, times);
    let own = |series: &u32| {
        let start = pieces.partition_point(|piece| piece.0 < *series);
        let len = pieces[start..].partition_point(|piece| piece.0 == *series);
        &pieces[start..start + len]
    };
    let mut order: Vec<u32> =
        pieces.chunk_by(|a, b| a.0 == b.0).map(|pieces| pieces[0].0).collect();
    sort(&mut order);
    let mut rest = &order[..];
    while !rest.is_empty() {
        let (mut part, mut enough, mut count) = (Vec::new(), 0, 0);
        while enough < rows && count < rest.len() {
            let own = own(&rest[count]);
            enough += own.iter().map(|piece| (piece.4 - piece.3) as usize).sum::<usize>();
            part.extend_from_slice(own);
            count += 1;
        }
        let (own, others) = rest.split_at(count);
        rest = others;
        if are_sparse(runs, &part) {
            for slice in collect_values(runs, part).into_merged(fields) {
                let own: Vec<u32> = slice.spans.iter().map(|span| span.series).collect();
                each(&slice.ordered(), &own)?;
            }
            continue;
        }
        part.sort_unstable();
        each(&merge_pieces(runs, &part, fields), own)?;
    }
    ControlFlow::Continue(())
}

/// Rows of one series in one run: the series, the first time, the run, the first row and the row after the last.
type Piece = (u32, i64, u32, u32, u32);

fn pieces(runs: &[&Run], times: &RangeInclusive<i64>) -> Vec<Piece> {
    let mut pieces: Vec<Piece> = Vec::new();
    for (number, run) in (0..).zip(runs) {
        for span in &run.spans {
            let rows = within(&run.times, span.rows(), times);
            if !rows.is_empty() {
                let first = run.times[rows.start];
                pieces.push((span.series, first, number, rows.start as u32, rows.end as u32));
            }
        }
    }
    pieces.sort_unstable();
    pieces
}

/// Whether one run of these pieces would be mostly NULLs.
fn are_sparse(runs: &[&Run], pieces: &[Piece]) -> bool {
    let is_narrow = |run: &&Run| {
        run.columns.last().is_none_or(|(number, _)| (*number as usize) < MAX_DENSE_COLUMNS)
    };
    if runs.iter().all(is_narrow) {
        return false;
    }
    let mut is_counted = vec![false; runs.len()];
    let mut columns = HashSet::new();
    let mut rows = 0;
    let mut values = 0;
    for (_, _, index, from, to) in pieces.iter().copied() {
        let run = runs[index as usize];
        rows += (to - from) as usize;
        values += run.value_count(from as usize..to as usize);
        if !std::mem::replace(&mut is_counted[index as usize], true) {
            columns.extend(run.columns.iter().map(|(number, _)| *number));
        }
    }
    is_sparse(rows, columns.len(), values)
}

/// Copies the values of pieces that are grouped by series.
fn collect_values(runs: &[&Run], mut pieces: Vec<Piece>) -> SparseRows {
    let mut rows = SparseRows::default();
    for own in pieces.chunk_by_mut(|a, b| a.0 == b.0) {
        // Of two rows with one time the later one wins, so the runs come oldest first.
        own.sort_unstable_by_key(|(_, _, run, ..)| *run);
        for (series, _, run, from, to) in own.iter().copied() {
            rows.append(series, runs[run as usize], from as usize..to as usize);
        }
    }
    rows
}

/// Makes one run of pieces, which are sorted.
fn merge_pieces(runs: &[&Run], pieces: &[Piece], fields: &[u32]) -> Run {
    let (mut takes, mut merged) = (Vec::with_capacity(pieces.len()), Vec::new());
    let (mut spans, mut len) = (Vec::new(), 0u32);
    let numbers: Option<Vec<_>> = (fields.contains(&ARRIVAL_FIELD))
        .then(|| runs.iter().map(|run| arrivals(&run.columns, fields)).collect());
    for own in pieces.chunk_by(|a, b| a.0 == b.0) {
        let start = len;
        let last = |piece: &Piece| runs[piece.2 as usize].times[piece.4 as usize - 1];
        if own.windows(2).all(|pair| last(&pair[0]) < pair[1].1) {
            for (_, _, run, from, to) in own {
                takes.push(Take::Rows(*run, *from, *to));
                len += to - from;
            }
        } else if let Some(numbers) = &numbers {
            let number = |run: u32, row: u32| arrival(numbers[run as usize], row as usize);
            len += interleave(runs, own, number, &mut takes, &mut merged);
        } else {
            len += interleave(runs, own, |_, _| (), &mut takes, &mut merged);
        }
        spans.push(Span { series: own[0].0, start, end: len });
    }
    let inputs: Vec<Input<'_>> =
        runs.iter().map(|run| Input { times: &run.times, columns: &run.columns }).collect();
    let (times, columns) = assemble(&inputs, &takes, &merged, len as usize, fields);
    Run { spans, times, columns }
}

/// Merges overlapping pieces of one series, and returns the resulting row count. `tie_breaker` tells rows of one time apart, by run and row.
fn interleave<T: Ord + Copy>(
    runs: &[&Run],
    pieces: &[Piece],
    tie_breaker: impl Fn(u32, u32) -> T,
    takes: &mut Vec<Take>,
    merged: &mut Vec<(u32, u32)>,
) -> u32 {
    let times = |piece: &Piece| &runs[piece.2 as usize].times[piece.3 as usize..piece.4 as usize];
    // Files usually overlap at their ends only. Before the second start and after the second last end, one piece has all rows.
    let mut ends: Vec<i64> = pieces.iter().filter_map(|it| times(it).last().copied()).collect();
    ends.sort_unstable();
    let (first, last) = (pieces[1].1, ends[ends.len() - 2]);
    let (mut rows, mut tail, mut outside) = (Vec::new(), None, 0);
    for piece @ (_, _, run, from, to) in pieces {
        let start = from + times(piece).partition_point(|time| *time < first) as u32;
        let end = from + times(piece).partition_point(|time| *time <= last) as u32;
        if *from < start {
            takes.push(Take::Rows(*run, *from, start));
        }
        if end < *to {
            tail = Some(Take::Rows(*run, end, *to));
        }
        outside += (start - from) + (to - end);
        let key = |row: u32| (runs[*run as usize].times[row as usize], tie_breaker(*run, row));
        rows.extend((start..end).map(|row| (key(row), *run, row)));
    }
    // This sort merges the ascending runs that it finds.
    rows.sort();
    let mut count = 0;
    for same in rows.chunk_by(|a, b| a.0 == b.0) {
        count += 1;
        match *same {
            [(_, run, row)] => match takes.last_mut() {
                Some(Take::Rows(last, _, to)) if count > 1 && *last == run && *to == row => {
                    *to += 1
                }
                _ => takes.push(Take::Rows(run, row, row + 1)),
            },
            _ => {
                let from = merged.len() as u32;
                merged.extend(same.iter().map(|(_, run, row)| (*run, *row)));
                takes.push(Take::Merged(from, merged.len() as u32));
            }
        }
    }
    takes.extend(tail);
    count + outside
}

/// The columns of each field that has several of them among `numbers`. Most fields have one.
fn columns_by_field(numbers: &[u32], fields: &[u32]) -> HashMap<u32, Vec<u32>> {
    let mut by_field = HashMap::new();
    for indices in shared_fields(numbers.iter().copied(), fields) {
        let columns: Vec<u32> = indices.into_iter().map(|index| numbers[index]).collect();
        by_field.insert(fields[columns[0] as usize], columns);
    }
    by_field
}

/// Copies the selected rows, column by column.
pub fn assemble(
    inputs: &[Input<'_>],
    takes: &[Take],
    merged: &[(u32, u32)],
    rows: usize,
    fields: &[u32],
) -> (Vec<i64>, Vec<(u32, Cells)>) {
    let mut times = Vec::with_capacity(rows);
    for take in takes {
        match *take {
            Take::Rows(input, from, to) => {
                times.extend_from_slice(&inputs[input as usize].times[from as usize..to as usize]);
            }
            Take::Merged(from, _) => {
                let (input, row) = merged[from as usize];
                times.push(inputs[input as usize].times[row as usize]);
            }
        }
    }
    let mut numbers: Vec<u32> =
        inputs.iter().flat_map(|input| input.columns.iter().map(|(number, _)| *number)).collect();
    numbers.sort_unstable();
    numbers.dedup();
    let columns_of =
        if merged.is_empty() { HashMap::new() } else { columns_by_field(&numbers, fields) };
    let mut of: Vec<Option<&Cells>> = Vec::with_capacity(inputs.len());
    let columns = numbers.iter().map(|&number| {
        let same = fields.get(number as usize).and_then(|field| columns_of.get(field));
        let others = same.into_iter().flatten().copied().filter(|other| *other != number);
        let others: Vec<u32> = others.collect();
        of.clear();
        of.extend(inputs.iter().map(|input| {
            let at = input.columns.binary_search_by_key(&number, |(number, _)| *number);
            at.ok().map(|at| &input.columns[at].1)
        }));
        let kind = of.iter().flatten().next().expect("a column of one of them").kind();
        let mut cells = Cells::with_capacity(kind, rows);
        for take in takes {
            match *take {
                Take::Rows(input, from, to) => match of[input as usize] {
                    Some(column) => cells.extend(column, from as usize..to as usize),
                    None => cells.fill_to(cells.len() + (to - from) as usize),
                },
                Take::Merged(from, to) => {
                    let rows = merged[from as usize..to as usize].iter().rev();
                    let mut newest = None;
                    for (input, row) in rows {
                        let (own, row) = (of[*input as usize], *row as usize);
                        newest = own.filter(|column| column.has(row)).map(|column| (column, row));
                        // A newer value of the field in another column replaces older ones.
                        let other = |other: &u32| inputs[*input as usize].has(*other, row);
                        if newest.is_some() || others.iter().any(other) {
                            break;
                        }
                    }
                    match newest {
                        Some((column, row)) => cells.extend(column, row..row + 1),
                        None => cells.fill_to(cells.len() + 1),
                    }
                }
            }
        }
        (number, cells)
    });
    (times, columns.collect())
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

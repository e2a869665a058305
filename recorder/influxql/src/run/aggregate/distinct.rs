//! The aggregates that tell values apart: `distinct()`, `count(distinct())` and `mode()`.

use std::collections::HashMap;

use crate::plan::node::Aggregate;
use crate::run::aggregate::selector::compare_values;
use crate::run::aggregate::{Accumulator, Point, WindowRows, window_state};
use crate::source::Cells;
use crate::value::Value;

/// Counts how often each value occurs in each window.
pub(super) struct DistinctAccumulator {
    aggregate: Aggregate,
    windows: Vec<DistinctValues>,
    /// The number of distinct values in all windows together.
    held_rows: usize,
}

/// The distinct values of one window. All have the same type, so only one of the maps is used.
#[derive(Clone, Default)]
struct DistinctValues {
    /// Numbers and booleans are keyed by their bits, because floats cannot be hashed.
    numbers: HashMap<u64, Occurrences>,
    texts: HashMap<Box<str>, Occurrences>,
    /// Any one of the `numbers`, which tells the type to convert their bits back to.
    sample: Option<Value>,
}

/// How often a value occurs, and the times of its first and its last row.
#[derive(Clone, Copy)]
struct Occurrences {
    count: u64,
    first_time: i64,
    last_time: i64,
}

impl Occurrences {
    fn add(&mut self, time: i64) {
        self.count += 1;
        self.first_time = self.first_time.min(time);
        self.last_time = self.last_time.max(time);
    }
}

impl DistinctAccumulator {
    pub fn new(aggregate: Aggregate) -> Self {
        Self { aggregate, windows: Vec::new(), held_rows: 0 }
    }
}

impl Accumulator for DistinctAccumulator {
    fn add_rows(&mut self, window: usize, rows: &WindowRows<'_>) {
        let seen = window_state(&mut self.windows, window);
        self.held_rows -= seen.len();
        for row in rows.present() {
            let time = rows.chunk.times[row];
            let none_yet = Occurrences { count: 0, first_time: time, last_time: time };
            if let Cells::String(cells) = rows.column.cells {
                // `entry` needs an owned key, so only a new string takes that way.
                if let Some(occurrences) = seen.texts.get_mut(cells[row]) {
                    occurrences.add(time);
                } else {
                    seen.texts.entry(cells[row].into()).or_insert(none_yet).add(time);
                }
                continue;
            }

            let bits = match rows.column.cells {
                // Adding 0 turns -0 into 0, so that both have the same bits.
                Cells::Float(cells) => (cells[row] + 0.0).to_bits(),
                Cells::Integer(cells) => cells[row] as u64,
                Cells::Unsigned(cells) => cells[row],
                Cells::Boolean(cells) => u64::from(cells[row]),
                Cells::String(_) | Cells::Nothing => continue,
            };
            if seen.sample.is_none() {
                seen.sample = Some(rows.column.get(row));
            }
            seen.numbers.entry(bits).or_insert(none_yet).add(time);
        }
        self.held_rows += seen.len();
    }

    fn held_rows(&self) -> usize {
        self.held_rows
    }

    fn finish_window(&mut self, window: usize, start: i64, out: &mut Vec<Point>) {
        let Some(seen) = self.windows.get_mut(window).map(std::mem::take) else { return };
        let distinct_count = seen.len();
        if distinct_count == 0 {
            return;
        }
        if self.aggregate == Aggregate::CountDistinct {
            out.push(Point::new(start, Value::Integer(distinct_count as i64)));
            return;
        }

        let mut values = seen.into_values();
        if self.aggregate == Aggregate::Mode {
            values.sort_by(|(a, _), (b, _)| compare_values(a, b));
            out.extend(mode(values).map(|value| Point::new(start, value)));
        } else {
            // `distinct()` lists the values in the order in which they first occur.
            values.sort_by(|(a, a_rows), (b, b_rows)| {
                a_rows.first_time.cmp(&b_rows.first_time).then_with(|| compare_values(a, b))
            });
            out.extend(values.into_iter().map(|(value, _)| Point::new(start, value)));
        }
    }
}

impl DistinctValues {
    fn len(&self) -> usize {
        self.numbers.len() + self.texts.len()
    }

    fn into_values(self) -> Vec<(Value, Occurrences)> {
        let texts = self
            .texts
            .into_iter()
            .map(|(text, occurrences)| (Value::Text(text.into()), occurrences));
        let from_bits = |bits: u64| match self.sample {
            Some(Value::Float(_)) => Value::Float(f64::from_bits(bits)),
            Some(Value::Unsigned(_)) => Value::Unsigned(bits),
            Some(Value::Boolean(_)) => Value::Boolean(bits != 0),
            _ => Value::Integer(bits as i64),
        };
        texts
            .chain(
                self.numbers.into_iter().map(|(bits, occurrences)| (from_bits(bits), occurrences)),
            )
            .collect()
    }
}

/// The most frequent of `values`, which are ascending. If none occurs twice, it is the least.
///
/// A tie goes to the value that begins early, as in InfluxDB: a greater value wins it unless its
/// first row comes after the last row of the best so far.
fn mode(values: Vec<(Value, Occurrences)>) -> Option<Value> {
    if let Some((Value::Boolean(_), _)) = values.first() {
        // `max_by_key` returns the last of equals, so `true` wins a tie.
        let most_frequent = values.into_iter().max_by_key(|(_, occurrences)| occurrences.count);
        return most_frequent.map(|(value, _)| value);
    }

    let mut values = values.into_iter();
    let (mut mode, mut best) = values.next()?;
    for (value, occurrences) in values {
        let wins_tie = occurrences.count == best.count
            && occurrences.count > 1
            && occurrences.first_time <= best.last_time;
        if occurrences.count > best.count || wins_tie {
            mode = value;
            best = occurrences;
        }
    }
    Some(mode)
}

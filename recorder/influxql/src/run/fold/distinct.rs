//! Functions that count equal values: distinct and mode.

use std::collections::HashMap;

use crate::plan::node::Aggregate;
use crate::run::fold::selector::order;
use crate::run::fold::{Accumulator, Part, Point, state};
use crate::source::Cells;
use crate::value::Value;

/// One of these functions and the values of each window.
pub(super) struct Tally {
    fold: Aggregate,
    windows: Vec<Seen>,
    held: usize,
}

#[derive(Clone, Default)]
struct Seen {
    /// By their bits.
    numbers: HashMap<u64, Occurrences>,
    texts: HashMap<Box<str>, Occurrences>,
    /// A value that shows the type of the bits.
    sample: Option<Value>,
}

/// The count, and the first and the last time.
#[derive(Clone, Copy)]
struct Occurrences {
    count: u64,
    first: i64,
    last: i64,
}

impl Occurrences {
    fn add(&mut self, time: i64) {
        self.count += 1;
        self.first = self.first.min(time);
        self.last = self.last.max(time);
    }
}

impl Tally {
    pub fn new(fold: Aggregate) -> Self {
        Self { fold, windows: Vec::new(), held: 0 }
    }
}

impl Accumulator for Tally {
    fn take(&mut self, window: usize, part: &Part<'_>) {
        let seen = state(&mut self.windows, window);
        self.held -= seen.len();
        for row in part.present() {
            let time = part.rows.times[row];
            let new = Occurrences { count: 0, first: time, last: time };
            if let Cells::String(cells) = part.column.cells {
                if let Some(times) = seen.texts.get_mut(cells[row]) {
                    times.add(time);
                } else {
                    seen.texts.entry(cells[row].into()).or_insert(new).add(time);
                }
                continue;
            }
            let bits = match part.column.cells {
                // -0 is 0.
                Cells::Float(cells) => (cells[row] + 0.0).to_bits(),
                Cells::Integer(cells) => cells[row] as u64,
                Cells::Unsigned(cells) => cells[row],
                Cells::Boolean(cells) => u64::from(cells[row]),
                Cells::String(_) | Cells::Nothing => continue,
            };
            if seen.sample.is_none() {
                seen.sample = Some(part.column.get(row));
            }
            seen.numbers.entry(bits).or_insert(new).add(time);
        }
        self.held += seen.len();
    }

    fn held(&self) -> usize {
        self.held
    }

    fn points(&mut self, window: usize, start: i64, out: &mut Vec<Point>) {
        let Some(seen) = self.windows.get_mut(window).map(std::mem::take) else { return };
        let different = seen.len();
        if different == 0 {
            return;
        }
        if self.fold == Aggregate::CountDistinct {
            out.push(Point::new(start, Value::Integer(different as i64)));
            return;
        }
        let mut values = seen.values();
        if self.fold == Aggregate::Mode {
            values.sort_by(|(a, _), (b, _)| order(a, b));
            out.extend(mode(values).map(|value| Point::new(start, value)));
        } else {
            values.sort_by(|(a, x), (b, y)| x.first.cmp(&y.first).then_with(|| order(a, b)));
            out.extend(values.into_iter().map(|(value, _)| Point::new(start, value)));
        }
    }
}

impl Seen {
    fn len(&self) -> usize {
        self.numbers.len() + self.texts.len()
    }

    fn values(self) -> Vec<(Value, Occurrences)> {
        let texts = self.texts.into_iter().map(|(text, times)| (Value::Text(text.into()), times));
        let value = |bits: u64| match self.sample {
            Some(Value::Float(_)) => Value::Float(f64::from_bits(bits)),
            Some(Value::Unsigned(_)) => Value::Unsigned(bits),
            Some(Value::Boolean(_)) => Value::Boolean(bits != 0),
            _ => Value::Integer(bits as i64),
        };
        texts.chain(self.numbers.into_iter().map(|(bits, times)| (value(bits), times))).collect()
    }
}

/// The most frequent of ascending values. In a tie the one that begins early, as in InfluxDB: one that begins after the
/// last row of the best so far is no better. If none occurs twice, the least.
fn mode(values: Vec<(Value, Occurrences)>) -> Option<Value> {
    if let Some((Value::Boolean(_), _)) = values.first() {
        let most = values.into_iter().max_by_key(|(_, times)| times.count);
        return most.map(|(value, _)| value);
    }
    let mut values = values.into_iter();
    let (mut mode, mut best) = values.next()?;
    for (value, times) in values {
        let as_often = times.count == best.count && times.count > 1 && times.first <= best.last;
        if times.count > best.count || as_often {
            (mode, best) = (value, times);
        }
    }
    Some(mode)
}

//! Aggregates: functions that reduce a column to one value.

use tidewire_influxql::Value;

use crate::error::{Failure, Offset, Result};
use crate::formula::order;
use crate::table::{Cells, Column, Kind, Table};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Aggregator {
    Count,
    Sum,
    Mean,
    Spread,
    /// Of a sample, or of the population.
    Stddev {
        sample: bool,
    },
    /// `exact`: with the values themselves at the ends, as `exact_mean` has it.
    Quantile {
        q: f64,
        exact: bool,
    },
}

impl Aggregator {
    pub fn name(self) -> &'static str {
        match self {
            Self::Count => "count",
            Self::Sum => "sum",
            Self::Mean => "mean",
            Self::Spread => "spread",
            Self::Stddev { .. } => "stddev",
            Self::Quantile { .. } => "quantile",
        }
    }

    /// The type of the result; `None` if the input type is not supported.
    pub fn kind(self, of: Kind) -> Option<Kind> {
        match self {
            Self::Count => Some(Kind::Long),
            _ if !of.is_number() => None,
            Self::Sum | Self::Spread => Some(of),
            _ => Some(Kind::Double),
        }
    }

    /// The error for an unsupported input type.
    pub fn refuse(self, column: &str, of: Kind, at: Offset) -> Failure {
        let (name, kind) = (self.name(), of.name());
        Failure::new(at, format!("unsupported input type for {name} aggregate: {kind}")).help(format!(
            "`{column}` must hold numbers: filter for such fields, |> filter(fn: (r) => r._field == \
             \"…\")"
        ))
    }

    /// The group key and the value.
    pub(super) fn table(self, table: &Table, column: &str, at: Offset) -> Result<Table> {
        let of = &table.columns[table.require(column, at)?];
        if of.key {
            let message = format!("`{column}` is in the group key and has only one value");
            return Err(Failure::new(at, message).help("group by other columns first"));
        }
        let kind = self.kind(of.kind).ok_or_else(|| self.refuse(column, of.kind, at))?;
        let mut columns: Vec<Column> = table.keys().cloned().collect();
        columns.push(Column::new(column, kind, Cells::Same(self.value(&of.cells, table.rows))));
        Ok(Table { columns, rows: 1 })
    }

    fn value(self, cells: &Cells, rows: usize) -> Value {
        let values = (0..rows).map(|row| cells.get(row)).filter(|value| !value.is_null());
        let numbers = values.clone().filter_map(Value::as_f64);
        match self {
            Self::Count => Value::Integer(rows as i64),
            Self::Sum => sum(values),
            Self::Mean => match (numbers.count(), sum(values).as_f64()) {
                (count @ 1.., Some(sum)) => Value::Float(sum / count as f64),
                _ => Value::Null,
            },
            Self::Spread => {
                let least = values.clone().min_by(|a, b| total(a, b));
                let max = values.max_by(|a, b| total(a, b));
                match (least, max) {
                    (Some(Value::Float(a)), Some(Value::Float(b))) => Value::Float(b - a),
                    (Some(Value::Integer(a)), Some(Value::Integer(b))) => {
                        Value::Integer(b.wrapping_sub(*a))
                    }
                    (Some(Value::Unsigned(a)), Some(Value::Unsigned(b))) => Value::Unsigned(b - a),
                    _ => Value::Null,
                }
            }
            Self::Stddev { sample } => {
                let (mut count, mut mean, mut squares) = (0.0, 0.0, 0.0);
                for value in numbers {
                    count += 1.0;
                    let before = value - mean;
                    mean += before / count;
                    squares += before * (value - mean);
                }
                let of = if sample { count - 1.0 } else { count };
                match count {
                    0.0 => Value::Null,
                    _ if of < 1.0 => Value::Float(f64::NAN),
                    _ => Value::Float((squares / of).sqrt()),
                }
            }
            Self::Quantile { q, exact } => quantile(numbers.collect(), q, exact),
        }
    }
}

fn sum<'a>(values: impl Iterator<Item = &'a Value>) -> Value {
    values.fold(Value::Null, |sum, value| match (sum, value) {
        (Value::Float(sum), Value::Float(value)) => Value::Float(sum + value),
        (Value::Integer(sum), Value::Integer(value)) => Value::Integer(sum.wrapping_add(*value)),
        (Value::Unsigned(sum), Value::Unsigned(value)) => Value::Unsigned(sum.wrapping_add(*value)),
        (Value::Null, value) => value.clone(),
        (sum, _) => sum,
    })
}

/// A total order: NaN sorts last.
pub(super) fn total(a: &Value, b: &Value) -> std::cmp::Ordering {
    let is_none = |value: &Value| matches!(value, Value::Float(value) if value.is_nan());
    order(a, b).unwrap_or_else(|| is_none(a).cmp(&is_none(b)))
}

/// Interpolates linearly between two values.
fn quantile(mut values: Vec<f64>, q: f64, exact: bool) -> Value {
    let Some(last) = values.len().checked_sub(1) else { return Value::Null };
    values.sort_unstable_by(f64::total_cmp);
    let index = match exact {
        true => q * last as f64,
        // Each value stands in the middle of its share.
        false => (q * values.len() as f64 - 0.5).clamp(0.0, last as f64),
    };
    let (low, part) = (index.floor() as usize, index.fract());
    let (low, high) = (values[low], values[(low + 1).min(last)]);
    Value::Float(if part == 0.0 { low } else { low * (1.0 - part) + high * part })
}

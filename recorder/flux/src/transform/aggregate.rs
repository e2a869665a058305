//! Aggregates in memory: functions such as `mean()` that reduce a column of a table to one new
//! value.
//!
//! All but `count()` skip nulls, and give null if no value is left.

use tidewire_influxql::Value;

use crate::error::{Failure, QueryOffset, Result};
use crate::table::{Cells, Column, ColumnKind, Table};
use crate::value::total_order;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Aggregator {
    Count,
    Sum,
    Mean,
    Spread,
    Stddev {
        /// Whether the values are a sample, and not the whole population.
        is_sample: bool,
    },
    Quantile {
        /// The fraction of the values below the result, from 0 to 1.
        q: f64,
        /// Whether to interpolate like Flux's method `exact_mean`, and not like `estimate_tdigest`.
        is_exact_mean: bool,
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
    pub fn result_kind(self, input: ColumnKind) -> Option<ColumnKind> {
        match self {
            Self::Count => Some(ColumnKind::Long),
            _ if !input.is_number() => None,
            Self::Sum | Self::Spread => Some(input),
            _ => Some(ColumnKind::Double),
        }
    }

    /// The error for an unsupported input type.
    pub fn unsupported_input(
        self,
        column: &str,
        input: ColumnKind,
        position: QueryOffset,
    ) -> Failure {
        let name = self.name();
        let kind = input.name();
        let message = format!("unsupported input type for {name} aggregate: {kind}");
        let help = format!(
            "`{column}` must hold numbers: filter for such fields, \
             |> filter(fn: (r) => r._field == \"…\")"
        );
        Failure::new(position, message).help(help)
    }

    /// Returns a table of one row, with the columns of the group key and the aggregate of `column`.
    pub(super) fn apply(self, table: &Table, column: &str, position: QueryOffset) -> Result<Table> {
        let input = &table.columns[table.require(column, position)?];
        input.reject_key(position)?;
        let kind = self
            .result_kind(input.kind)
            .ok_or_else(|| self.unsupported_input(column, input.kind, position))?;

        let value = self.compute(&input.cells, table.row_count);
        let mut columns: Vec<Column> = table.key_columns().cloned().collect();
        columns.push(Column::new(column, kind, Cells::Constant(value)));
        Ok(Table { columns, row_count: 1 })
    }

    fn compute(self, cells: &Cells, row_count: usize) -> Value {
        let values = (0..row_count).map(|row| cells.get(row)).filter(|value| !value.is_null());
        let numbers = values.clone().filter_map(Value::as_f64);
        match self {
            Self::Count => Value::Integer(row_count as i64),
            Self::Sum => sum(values),
            Self::Mean => match (numbers.count(), sum(values).as_f64()) {
                (count @ 1.., Some(sum)) => Value::Float(sum / count as f64),
                _ => Value::Null,
            },
            Self::Spread => spread(values),
            Self::Stddev { is_sample } => standard_deviation(numbers, is_sample),
            Self::Quantile { q, is_exact_mean } => quantile(numbers.collect(), q, is_exact_mean),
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

fn spread<'a>(values: impl Iterator<Item = &'a Value> + Clone) -> Value {
    let min = values.clone().min_by(|a, b| total_order(a, b));
    let max = values.max_by(|a, b| total_order(a, b));
    match (min, max) {
        (Some(Value::Float(min)), Some(Value::Float(max))) => Value::Float(max - min),
        (Some(Value::Integer(min)), Some(Value::Integer(max))) => {
            Value::Integer(max.wrapping_sub(*min))
        }
        (Some(Value::Unsigned(min)), Some(Value::Unsigned(max))) => Value::Unsigned(max - min),
        _ => Value::Null,
    }
}

/// Uses Welford's algorithm, which needs one pass and is numerically stable.
fn standard_deviation(numbers: impl Iterator<Item = f64>, is_sample: bool) -> Value {
    let mut count = 0.0;
    let mut mean = 0.0;
    let mut squared_deviations = 0.0;
    for number in numbers {
        count += 1.0;
        let from_old_mean = number - mean;
        mean += from_old_mean / count;
        squared_deviations += from_old_mean * (number - mean);
    }

    if count == 0.0 {
        return Value::Null;
    }
    let degrees_of_freedom = if is_sample { count - 1.0 } else { count };
    if degrees_of_freedom < 1.0 {
        return Value::Float(f64::NAN);
    }
    Value::Float((squared_deviations / degrees_of_freedom).sqrt())
}

/// Interpolates linearly between the two values around the quantile.
fn quantile(mut values: Vec<f64>, q: f64, is_exact_mean: bool) -> Value {
    let Some(last) = values.len().checked_sub(1) else { return Value::Null };
    values.sort_unstable_by(f64::total_cmp);
    let rank = if is_exact_mean {
        // The smallest value stands at 0, and the largest at 1.
        q * last as f64
    } else {
        // Each value stands in the middle of an equal share of the range from 0 to 1.
        (q * values.len() as f64 - 0.5).clamp(0.0, last as f64)
    };

    let index = rank.floor() as usize;
    let low = values[index];
    let high = values[(index + 1).min(last)];
    let weight = rank.fract();
    Value::Float(if weight == 0.0 { low } else { low * (1.0 - weight) + high * weight })
}

//! A *tally* is the count and the sum of a field's values in a time window. A copy compares
//! InfluxDB's tallies with the recording's, to see without fetching any rows whether both have the
//! same.

use std::ops::{ControlFlow, RangeInclusive};

use tidewire_store::{Kind, Piece, Store, StoreError, TableName, TableView, Value, Want};

use super::schema::RemoteField;
use crate::rows::conflicts::are_comparable;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Tally {
    pub count: u64,
    /// The sum of integers. It wraps around, as InfluxDB's does.
    integer_sum: i64,
    /// The sum of floats; not finite if it overflows or is unknown.
    float_sum: f64,
    /// The sum of their absolute values, which bounds the rounding error.
    magnitude: f64,
}

impl Tally {
    /// Takes the results of InfluxDB's `count` and, if it was asked for, `sum`.
    pub(super) fn from_aggregates(count: u64, sum: Option<Value<'_>>) -> Self {
        let mut tally = Self::default();
        match sum {
            Some(sum) => tally.add(sum),
            None if count > 0 => tally.float_sum = f64::NAN,
            None => {}
        }
        Self { count, ..tally }
    }

    /// Adds to both sums, since the two sides may hold a field as different kinds of numbers.
    pub(super) fn add(&mut self, value: Value<'_>) {
        let (integer_sum, float_sum) = match value {
            Value::Float(number) => (number as i64, number),
            Value::Integer(number) => (number, number as f64),
            Value::Unsigned(number) => (number.cast_signed(), number as f64),
            Value::Boolean(_) | Value::Text(_) => (0, 0.0),
        };
        self.merge(&Self { count: 1, integer_sum, float_sum, magnitude: float_sum.abs() });
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.count = self.count.saturating_add(other.count);
        self.integer_sum = self.integer_sum.wrapping_add(other.integer_sum);
        self.float_sum += other.float_sum;
        self.magnitude += other.magnitude;
    }

    /// The sum for a field of this type, if it has one.
    pub fn sum(&self, kind: Kind) -> Option<Value<'static>> {
        match kind {
            Kind::Float => self.float_sum.is_finite().then_some(Value::Float(self.float_sum)),
            Kind::Integer => Some(Value::Integer(self.integer_sum)),
            Kind::Unsigned => Some(Value::Unsigned(self.integer_sum.cast_unsigned())),
            Kind::Boolean | Kind::Text => None,
        }
    }

    /// Whether both may be of the same values. Sums of floats depend on their order, within a known
    /// bound.
    pub(super) fn matches(&self, other: &Self, kind: Kind) -> bool {
        if self.count != other.count {
            return false;
        }
        match (self.sum(kind), other.sum(kind)) {
            (Some(Value::Float(sum)), Some(Value::Float(other_sum))) => {
                let bound = self.count as f64 * f64::EPSILON * self.magnitude.max(other.magnitude);
                (sum - other_sum).abs() <= bound
            }
            (Some(sum), Some(other_sum)) => sum == other_sum,
            // Without both sums, the counts have to do.
            _ => true,
        }
    }

    pub(super) fn count_is_between(&self, one: &Self, other: &Self) -> bool {
        (one.count.min(other.count)..=one.count.max(other.count)).contains(&self.count)
    }
}

/// Reads the tallies of some fields from the recording. Damaged rows do not count, so they are
/// copied again.
pub fn read_stored(
    store: &Store,
    table: &TableName,
    fields: &[RemoteField],
    times: &RangeInclusive<i64>,
) -> Result<Vec<Tally>, StoreError> {
    let mut tallies = vec![Tally::default(); fields.len()];
    let Some(view) = store.tables().view_past_damage(table, times, &mut |_| {})? else {
        return Ok(tallies);
    };
    let (view_fields, tally_indices) = match_fields(&view, fields);
    let mut series = view.series_in(times);
    // In the order of the store's files, each block is opened once.
    view.all_series().sort(&mut series);

    let request = Want { times: times.clone(), ..Want::new(&series, &view_fields) };
    let mut add_piece = |_: u32, piece: &Piece<'_>| {
        for (&index, cells) in tally_indices.iter().zip(piece.cells) {
            let Some(cells) = cells else { continue };
            for value in piece.rows.clone().filter_map(|row| cells.get(row)) {
                tallies[index].add(value);
            }
        }
        ControlFlow::Continue(())
    };
    view.read_past_damage(&request, &mut add_piece, &mut |_| {});
    Ok(tallies)
}

/// Returns the indices of the fields that both sides have: first in the view, then among `remote`.
fn match_fields(view: &TableView, remote: &[RemoteField]) -> (Vec<usize>, Vec<usize>) {
    let schema = view.table().schema.read();
    let pairs = view.fields().iter().enumerate().filter_map(|(view_index, field)| {
        // The name in the view may have the type as a suffix, whereas the column has the original
        // one.
        let name = schema.columns()[field.columns[0] as usize].field();
        let remote_index = remote
            .iter()
            .position(|other| other.name == name && are_comparable(other.kind, field.kind))?;
        Some((view_index, remote_index))
    });
    pairs.unzip()
}

//! The count and the sum of a field's values.

use std::ops::{ControlFlow, RangeInclusive};

use tidewire_store::{Kind, Piece, Store, StoreError, TableName, Value, Want};

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Tally {
    pub count: u64,
    /// The sum of integers. It wraps around, as InfluxDB's does.
    integer: i64,
    /// The sum of floats; not finite if it overflows or is unknown.
    float: f64,
    /// The sum of their absolute values, which bounds the rounding error.
    magnitude: f64,
}

impl Tally {
    /// From InfluxDB's results.
    pub(super) fn of(count: u64, sum: Option<Value<'_>>) -> Self {
        let mut tally = Self::default();
        sum.into_iter().for_each(|sum| tally.add(sum));
        let is_unknown = sum.is_none() && count > 0;
        Self { count, float: if is_unknown { f64::NAN } else { tally.float }, ..tally }
    }

    pub(super) fn add(&mut self, value: Value<'_>) {
        let (integer, float) = match value {
            Value::Float(number) => (number as i64, number),
            Value::Integer(number) => (number, number as f64),
            Value::Unsigned(number) => (number.cast_signed(), number as f64),
            Value::Boolean(_) | Value::Text(_) => (0, 0.0),
        };
        self.merge(&Self { count: 1, integer, float, magnitude: float.abs() });
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.count = self.count.saturating_add(other.count);
        self.integer = self.integer.wrapping_add(other.integer);
        self.float += other.float;
        self.magnitude += other.magnitude;
    }

    /// The sum for a field of this type, if it has one.
    pub fn sum(&self, kind: Kind) -> Option<Value<'static>> {
        match kind {
            Kind::Float => self.float.is_finite().then_some(Value::Float(self.float)),
            Kind::Integer => Some(Value::Integer(self.integer)),
            Kind::Unsigned => Some(Value::Unsigned(self.integer.cast_unsigned())),
            Kind::Boolean | Kind::Text => None,
        }
    }

    /// Whether both may be of the same values. Sums of floats depend on their order, within a known bound.
    pub(super) fn matches(&self, other: &Self, kind: Kind) -> bool {
        let bound = self.count as f64 * f64::EPSILON * self.magnitude.max(other.magnitude);
        self.count == other.count
            && match (self.sum(kind), other.sum(kind)) {
                (Some(Value::Float(own)), Some(Value::Float(other))) => {
                    (own - other).abs() <= bound
                }
                (Some(own), Some(other)) => own == other,
                _ => true,
            }
    }
}

/// Reads the tallies of some fields from the recording. Damaged rows do not count, so they are copied again.
pub fn of_recording(
    store: &Store,
    table: &TableName,
    fields: &[(String, Kind)],
    times: &RangeInclusive<i64>,
) -> Result<Vec<Tally>, StoreError> {
    let mut tallies = vec![Tally::default(); fields.len()];
    let Some(view) = store.tables().view_past_damage(table, times, &mut |_| {})? else {
        return Ok(tallies);
    };
    let (mut wanted, mut places) = (Vec::new(), Vec::new());
    let schema = view.table().schema.read();
    for (at, field) in view.fields().iter().enumerate() {
        // A field's own name may have its type as a suffix.
        let own = schema.columns()[field.columns[0] as usize].field();
        let fits = |kind: Kind| kind == field.kind || kind.is_number() && field.kind.is_number();
        if let Some(place) = fields.iter().position(|(name, kind)| name == own && fits(*kind)) {
            wanted.push(at);
            places.push(place);
        }
    }
    drop(schema);
    let mut series = view.series_in(times);
    // In file order each block is opened once.
    view.all_series().sort(&mut series);
    let want = Want { times: times.clone(), ..Want::new(&series, &wanted) };
    let mut take = |_: u32, piece: &Piece<'_>| {
        for (place, cells) in places.iter().zip(piece.cells) {
            let values = piece.rows.clone().filter_map(|row| cells.as_ref()?.get(row));
            values.for_each(|value| tallies[*place].add(value));
        }
        ControlFlow::Continue(())
    };
    view.read_past_damage(&want, &mut take, &mut |_| {});
    Ok(tallies)
}

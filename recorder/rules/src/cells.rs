//! Helpers for [`Cells`], the values of one column. These all have one type, and any may be null.

use tidewire_table::{Cells, Value};

/// The indices of the rows that are not null.
pub(crate) fn rows_with_value(cells: &Cells) -> impl Iterator<Item = usize> {
    (0..cells.len()).filter(|row| cells.has(*row))
}

/// The value of a row, if it is a number of any type.
pub(crate) fn number_at(cells: &Cells, row: usize) -> Option<f64> {
    Some(match cells.get(row)? {
        Value::Float(value) => value,
        Value::Integer(value) => value as f64,
        Value::Unsigned(value) => value as f64,
        Value::Boolean(_) | Value::Text(_) => return None,
    })
}

/// Returns the values of `preferred`, and those of `fallback` where it is null.
pub(crate) fn coalesce(preferred: &Cells, fallback: &Cells) -> Cells {
    let mut cells = Cells::new(preferred.kind());
    for row in 0..preferred.len() {
        if let Some(value) = preferred.get(row).or_else(|| fallback.get(row)) {
            cells.put(row, value);
        }
    }
    cells.fill_to(preferred.len());
    cells
}

/// Collects the new values of one field, row by row. Their types may differ.
#[derive(Debug, Default)]
pub(crate) struct MixedColumn {
    by_kind: Vec<Cells>,
}

impl MixedColumn {
    pub fn put(&mut self, row: usize, value: Value<'_>) {
        // NaN and infinities cannot be stored.
        if matches!(value, Value::Float(number) if !number.is_finite()) {
            return;
        }

        let kind = value.kind();
        let index = match self.by_kind.iter().position(|cells| cells.kind() == kind) {
            Some(index) => index,
            None => {
                self.by_kind.push(Cells::new(kind));
                self.by_kind.len() - 1
            }
        };
        self.by_kind[index].put(row, value);
    }

    /// Returns cells for each type that has occurred, padded with nulls to `row_count`.
    pub fn finish(mut self, row_count: usize) -> Vec<Cells> {
        for cells in &mut self.by_kind {
            cells.fill_to(row_count);
        }
        self.by_kind
    }
}

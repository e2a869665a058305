//! Hashes the values of a row, so that a file's row can be recognised among a table's events.
//!
//! The same row may come back in another form, for example through an export. So its fingerprint
//! depends neither on the order of the columns nor on the type of a number.

use std::hash::{BuildHasher, RandomState};

use tidewire_store::{Decimal, Value};
use tidewire_table::{Column, timestamp_text};

use super::conflicts::FLOAT_DIGITS;

/// Each hasher has its own random key, so only its own fingerprints can be compared.
#[derive(Debug, Default)]
pub struct RowHasher {
    state: RandomState,
}

impl RowHasher {
    /// `value_at` returns the row's value in the column with a given index.
    pub fn fingerprint<'v>(
        &self,
        columns: &[&Column],
        value_at: impl Fn(usize) -> Option<Value<'v>>,
    ) -> u64 {
        columns
            .iter()
            .enumerate()
            .filter(|(_, column)| !column.is_arrival())
            .filter_map(|(index, column)| self.hash_cell(column, value_at(index)?))
            .fold(0, u64::wrapping_add)
    }

    #[inline]
    fn hash_cell(&self, column: &Column, value: Value<'_>) -> Option<u64> {
        let field = column.field();
        if let Some(ty) = column.decimal() {
            return Some(self.hash_exact_number(field, ty.read(value)?));
        }
        Some(match value {
            // A replay or an export writes a timestamp again as a string.
            Value::Integer(time) if column.is_timestamp() => {
                self.state.hash_one((field, timestamp_text(time)))
            }
            Value::Text(text) => self.state.hash_one((field, text)),
            Value::Boolean(flag) => self.state.hash_one((field, flag)),
            Value::Float(number) => self.state.hash_one((field, number.to_bits())),
            Value::Integer(_) | Value::Unsigned(_) => {
                self.hash_exact_number(field, value.to_decimal()?)
            }
        })
    }

    /// An integer or a decimal has the hash of its float, unless the float would lose digits.
    #[inline]
    fn hash_exact_number(&self, field: &str, number: Decimal) -> u64 {
        let float = number.to_f64();
        let trimmed = number.trimmed();
        if trimmed.digits() <= FLOAT_DIGITS || Decimal::from_f64(float) == Some(trimmed) {
            self.state.hash_one((field, float.to_bits()))
        } else {
            self.state.hash_one((field, trimmed))
        }
    }
}

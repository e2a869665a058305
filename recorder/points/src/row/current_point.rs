//! What must be remembered of a point until it is accepted or rejected.

use tidewire_table::Value;

/// The progress of the point that is being read.
#[derive(Debug, Default)]
pub struct CurrentPoint {
    /// The number of this attempt at a point, from 1. Fields are stamped with it, so that
    /// duplicates show without a flag that must be reset for each point.
    pub(super) number: u64,
    /// The predicted index of the next field.
    pub(super) next_field: usize,
    /// The columns to clear if the point is rejected.
    pub set_columns: Vec<usize>,
    pub(super) deferred: Vec<DeferredValue>,
}

impl CurrentPoint {
    #[inline]
    pub fn begin(&mut self) {
        self.number += 1;
        self.next_field = 0;
        self.set_columns.clear();
        self.deferred.clear();
    }

    #[inline]
    pub fn has_deferred_values(&self) -> bool {
        !self.deferred.is_empty()
    }
}

/// A value that needs a new column. It waits until its point is accepted, so that a rejected point
/// leaves no columns behind.
#[derive(Debug)]
pub(super) struct DeferredValue {
    pub(super) field: usize,
    pub(super) value: OwnedValue,
}

/// A [`Value`] that does not borrow from the input.
#[derive(Debug)]
pub(super) enum OwnedValue {
    Text(String),
    Other(Value<'static>),
}

impl OwnedValue {
    pub(super) fn new(value: Value<'_>) -> Self {
        // Each variant is built anew, which frees it from the input's lifetime.
        match value {
            Value::Text(text) => Self::Text(text.to_owned()),
            Value::Float(value) => Self::Other(Value::Float(value)),
            Value::Integer(value) => Self::Other(Value::Integer(value)),
            Value::Unsigned(value) => Self::Other(Value::Unsigned(value)),
            Value::Boolean(value) => Self::Other(Value::Boolean(value)),
        }
    }

    pub(super) fn as_value(&self) -> Value<'_> {
        match self {
            Self::Text(text) => Value::Text(text),
            Self::Other(value) => *value,
        }
    }
}

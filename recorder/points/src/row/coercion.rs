//! Chooses the type in which a number from JSON or CSV is stored.
//!
//! These formats do not declare types, and a sensor that sends `20` may send `20.5` next. Both
//! belong in one column.

use tidewire_table::{Kind, Value};

use crate::number::{Literal, MAX_EXACT_INTEGER};

/// Chooses the type of a number. An integer becomes a float, unless the field's first column holds
/// integers or a float cannot represent it.
///
/// `first_kind` returns the type of that column. It may take a lock, so it is only called for an
/// integer.
#[inline(always)]
pub fn coerce(number: Literal, first_kind: impl FnOnce() -> Option<Kind>) -> Value<'static> {
    // `signed` is `None` for an integer above `i64::MAX`.
    let (signed, magnitude) = match number {
        Literal::Float(number) => return Value::Float(number),
        Literal::Whole(number) => (i64::try_from(number).ok(), number),
        Literal::Negative(number) => (Some(number), number.unsigned_abs()),
    };
    let is_negative = matches!(number, Literal::Negative(_));
    match (first_kind(), signed) {
        (Some(Kind::Integer), Some(number)) => Value::Integer(number),
        (Some(Kind::Unsigned), _) if !is_negative => Value::Unsigned(magnitude),
        (_, Some(number)) if magnitude <= MAX_EXACT_INTEGER => Value::Float(number as f64),
        // A float could round these.
        (_, Some(number)) => Value::Integer(number),
        (_, None) => Value::Unsigned(magnitude),
    }
}

//! Converts a line to a `tidewire::line::Row`, the type on the bus that can hold any line.
//!
//! The key of a row is its collection point (the machine, robot or gateway that it comes from) and
//! its other tags as one text.

use tidewire_idl::TypeSupport;
use tidewire_types::line::{Row, RowRef, ScalarRef, write_tags};

use super::{FieldValue, Line};
use crate::{Reason, Reject};

/// Converts a line. The tag `point_tag` gives its collection point, or else `default_point` does.
///
/// # Errors
/// A name or the tags are too long for the bus.
pub(super) fn to_row<'a>(
    line: &'a Line<'_>,
    default_point: &'a str,
    point_tag: &str,
) -> Result<RowRef<'a>, Reject> {
    let point = match line.tags.iter().find(|(tag, _)| tag == point_tag) {
        Some((_, value)) => value,
        None => default_point,
    };

    // The tags are sorted so that a series has one key, in whatever order a client writes them.
    let other_tags = line.tags.iter().filter(|(tag, _)| tag != point_tag);
    let mut tags: Vec<(&str, &str)> = other_tags.map(|(tag, value)| (&**tag, &**value)).collect();
    tags.sort_unstable();

    let fields = line.fields.iter().map(|(name, value)| (name.as_ref().into(), to_scalar(value)));
    let row = RowRef {
        point: point.into(),
        tags: write_tags(tags).map_err(does_not_fit)?.into(),
        fields: fields.collect(),
    };
    row.validate().map_err(does_not_fit)?;
    Ok(row)
}

fn does_not_fit(error: impl std::fmt::Display) -> Reject {
    Reject::new(Reason::Type, format!("does not fit `{}`: {error}", Row::TYPE_NAME))
}

pub(crate) fn to_scalar<'a>(value: &'a FieldValue<'_>) -> ScalarRef<'a> {
    match value {
        FieldValue::Float(value) => ScalarRef::Number(*value),
        FieldValue::Integer(value) => ScalarRef::Integer(*value),
        FieldValue::Unsigned(value) => ScalarRef::UnsignedInteger(*value),
        FieldValue::Boolean(value) => ScalarRef::Flag(*value),
        FieldValue::String(value) => ScalarRef::Text((&**value).into()),
    }
}

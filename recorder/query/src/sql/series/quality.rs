//! The rows from which on a signal is unknown, because its source has reported bad quality or no value.
//!
//! Such a row lacks the field `x` and has a status in `x_quality`. That name alone proves nothing: think of `water_quality`. So the row
//! must also have the rejected reading in `x_bad`, or a status that says so.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Column, DFSchema};
use datafusion::logical_expr::{Expr, lit};
use tidewire_line::quality::{BAD_SUFFIX, QUALITY_SUFFIX};

const FAILURE_PREFIXES: [&str; 3] = ["bad", "stale", "null"];

pub(crate) fn status_field(field: &str) -> String {
    format!("{field}{QUALITY_SUFFIX}")
}

pub(crate) fn rejected_field(field: &str) -> String {
    format!("{field}{BAD_SUFFIX}")
}

pub(crate) fn is_failure(status: &str, has_rejected_reading: bool) -> bool {
    let status = status.to_lowercase();
    has_rejected_reading || FAILURE_PREFIXES.iter().any(|prefix| status.starts_with(prefix))
}

/// [`is_failure`] as a condition on the rows of a table. `None` if the field has no status.
pub(super) fn failure_of(field: &Column, schema: &DFSchema) -> Option<Expr> {
    let status = Column::new(field.relation.clone(), status_field(&field.name));
    let (_, status_field) = schema.qualified_field_from_column(&status).ok()?;
    if !matches!(status_field.data_type(), DataType::Utf8 | DataType::Utf8View) {
        return None;
    }
    let status = Expr::from(status);
    let mut signs =
        FAILURE_PREFIXES.map(|prefix| status.clone().ilike(lit(format!("{prefix}%")))).to_vec();
    let rejected = Column::new(field.relation.clone(), rejected_field(&field.name));
    if schema.has_column(&rejected) {
        signs.push(status.is_not_null().and(Expr::from(rejected).is_not_null()));
    }
    signs.into_iter().reduce(Expr::or)
}

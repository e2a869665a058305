//! Recognizes the rows at which a field's value stops holding, because its source has reported bad
//! quality or no value.
//!
//! Such a row lacks the field `x` and has a status in `x_quality`. That name alone proves nothing:
//! think of `water_quality`. So the row must also have the rejected reading in `x_bad`, or a status
//! that is a code or says so.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Column, DFSchema};
use datafusion::logical_expr::{Expr, lit, try_cast};
use tidewire_line::quality::{BAD_SUFFIX, QUALITY_SUFFIX};

/// A status that begins with one of these, in any case, reports a failure.
const FAILURE_PREFIXES: [&str; 7] = ["bad", "stale", "null", "uncertain", "error", "false", "0x"];

/// `x_quality` for the field `x`.
pub(crate) fn status_field(field: &str) -> String {
    format!("{field}{QUALITY_SUFFIX}")
}

/// `x_bad` for the field `x`.
pub(crate) fn rejected_field(field: &str) -> String {
    format!("{field}{BAD_SUFFIX}")
}

/// Whether a row that lacks a field and has this status makes the field unknown.
/// [`failure_condition`] must agree with it.
pub(crate) fn is_failure(status: &str, has_rejected_reading: bool) -> bool {
    let status = status.to_lowercase();
    has_rejected_reading
        || status.parse::<i64>().is_ok()
        || FAILURE_PREFIXES.iter().any(|prefix| status.starts_with(prefix))
}

/// Returns `x` for the field `x_quality` or `x_bad`, if all three exist.
pub(crate) fn owner_of(field: &str, exists: impl Fn(&str) -> bool) -> Option<&str> {
    let owner = field.strip_suffix(QUALITY_SUFFIX).or(field.strip_suffix(BAD_SUFFIX))?;
    let has_all_three =
        exists(owner) && exists(&status_field(owner)) && exists(&rejected_field(owner));
    has_all_three.then_some(owner)
}

/// The condition that a row which lacks a field ends its value. `None` if no row does.
pub(super) fn end_condition(field: &Column, schema: &DFSchema) -> Option<Expr> {
    let sibling = |name: &str| Column::new(field.relation.clone(), name);
    match owner_of(&field.name, |name| schema.has_column(&sibling(name))) {
        // A status and a rejected reading both end with the next good value.
        Some(owner) => Some(Expr::from(sibling(owner)).is_not_null()),
        None => failure_condition(field, schema),
    }
}

/// [`is_failure`] as a condition on the rows of a table. `None` if the field has no status.
fn failure_condition(field: &Column, schema: &DFSchema) -> Option<Expr> {
    let status = Column::new(field.relation.clone(), status_field(&field.name));
    let (_, status_field) = schema.qualified_field_from_column(&status).ok()?;
    if !matches!(status_field.data_type(), DataType::Utf8 | DataType::Utf8View) {
        return None;
    }

    let status = Expr::from(status);
    let mut signs =
        FAILURE_PREFIXES.map(|prefix| status.clone().ilike(lit(format!("{prefix}%")))).to_vec();
    signs.push(try_cast(status.clone(), DataType::Int64).is_not_null());
    let rejected = Column::new(field.relation.clone(), rejected_field(&field.name));
    if schema.has_column(&rejected) {
        signs.push(status.is_not_null().and(Expr::from(rejected).is_not_null()));
    }
    signs.into_iter().reduce(Expr::or)
}

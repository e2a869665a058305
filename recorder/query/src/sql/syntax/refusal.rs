//! The error for syntax that is not supported. It always names the construct and a remedy.

use std::fmt::Display;

use datafusion::error::DataFusionError;

use crate::error::QueryError;

/// The result of checking a part of a statement.
pub(super) type Checked<T = ()> = Result<T, QueryError>;

pub(super) fn refuse<T>(construct: impl Display, remedy: &str) -> Checked<T> {
    Err(QueryError::Plan(format!("{construct} is not supported\n  hint: {remedy}")))
}

pub(super) fn refuse_if(is_present: bool, construct: &str, remedy: &str) -> Checked {
    if is_present { refuse(construct, remedy) } else { Ok(()) }
}

/// The remedy for what could have no effect here.
pub(super) const LEAVE_OUT: &str = "leave it out";

/// Carries a refusal through the planner.
pub fn external(error: QueryError) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}

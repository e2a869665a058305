//! Operators, functions and literals for times that DataFusion lacks.
//!
//! - An *instant* is a timestamp with a zone. The zone is UTC, or the *local* one that
//!   `AT TIME ZONE` shows it in.
//! - A *clock time* is a timestamp without a zone, a date, or their text. Beside an instant, it is
//!   read on that instant's clock.
//! - A *span* is a duration, which is the difference of two timestamps, or an interval, which may
//!   have days and months.
//!
//! Where DataFusion has a result, but not PostgreSQL's, the correction is in `workarounds::types`.

pub(super) mod clock;
mod date_diff;
pub(super) mod literals;
mod operators;
pub(super) mod patterns;
pub(super) mod span;
pub(super) mod time_text;

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::registry::FunctionRegistry;

pub(crate) use literals::prepare;
pub(super) use operators::{constant_interval, negated};

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_udf(Arc::new(date_diff::DATE_DIFF.function().with_aliases(["datediff"])))?;
    registry.register_udf(Arc::new(patterns::STRFTIME_FORMAT.function()))?;
    operators::register(registry)
}

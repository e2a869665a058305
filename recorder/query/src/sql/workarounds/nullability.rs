//! Turns off DataFusion's check that the input of an aggregate has the schema of the logical plan.
//!
//! Its logical and physical expressions disagree on what can be NULL, for example on `x IS TRUE`.
//! Execution follows the physical schema, so only the check fails.

use datafusion::prelude::SessionConfig;

pub(crate) fn without_nullability_check(mut config: SessionConfig) -> SessionConfig {
    config.options_mut().execution.skip_physical_aggregate_schema_check = true;
    config
}

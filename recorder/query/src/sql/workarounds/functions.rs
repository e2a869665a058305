//! Registers the corrections of aggregates and window functions.

use datafusion::common::Result;
use datafusion::execution::registry::FunctionRegistry;

use super::{correlation, decimal_sum, extremes, moments, percentile_cont, range_keys, shift};

pub fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    decimal_sum::register(registry)?;
    extremes::register(registry)?;
    moments::register(registry)?;
    // It uses the corrected moments.
    correlation::register(registry)?;
    percentile_cont::register(registry)?;
    range_keys::register(registry)?;
    shift::register(registry)
}

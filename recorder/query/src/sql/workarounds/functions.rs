//! Registers the corrections of SQL functions. Most replace DataFusion's function of the same name,
//! so this must run after those are registered.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::registry::FunctionRegistry;

use super::{
    collected_order, computed_lists, correlation, decimal_sum, extremes, function_shortcuts,
    logarithm, match_count, moments, percentile_cont, range_keys, replacement_text, shift,
    written_dates,
};

pub fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    collected_order::register(registry)?;
    registry.register_udf(Arc::new(computed_lists::IS_AMONG.function()))?;
    decimal_sum::register(registry)?;
    extremes::register(registry)?;
    function_shortcuts::register(registry)?;
    logarithm::register(registry)?;
    match_count::register(registry)?;
    moments::register(registry)?;
    // This must follow `moments`, whose corrected functions it looks up.
    correlation::register(registry)?;
    percentile_cont::register(registry)?;
    range_keys::register(registry)?;
    replacement_text::register(registry)?;
    shift::register(registry)?;
    written_dates::register(registry)
}

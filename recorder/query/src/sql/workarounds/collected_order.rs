//! Lets `array_agg` and `string_agg` always sort their values themselves.
//!
//! If the rows come in the opposite order, or another call asks for that order, DataFusion reverses
//! the call. Its partial results then have the values reversed but not their keys, and are merged
//! in a wrong order.

use datafusion::common::Result;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::functions_aggregate::array_agg::array_agg_udaf;
use datafusion::functions_aggregate::string_agg::string_agg_udaf;

use super::corrected::{AggregateCorrection, corrected};

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_udaf(corrected(array_agg_udaf(), SortOwnValues))?;
    registry.register_udaf(corrected(string_agg_udaf(), SortOwnValues))?;
    Ok(())
}

/// Keeps DataFusion's accumulators, but never lets it reverse a call or rely on the input's order.
#[derive(Debug, PartialEq, Eq, Hash)]
struct SortOwnValues;

impl AggregateCorrection for SortOwnValues {
    const SORTS_ITS_VALUES: bool = true;
}

//! Lets `array_agg` and `string_agg` always sort their values themselves.
//!
//! If the rows come in the opposite order, or another call asks for that order, DataFusion reverses the call. Its partial results then
//! have the values reversed but not their keys, and are merged in a wrong order.

use datafusion::common::Result;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::functions_aggregate::array_agg::array_agg_udaf;
use datafusion::functions_aggregate::string_agg::string_agg_udaf;

use super::corrected::{Correction, corrected};

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_udaf(corrected(array_agg_udaf(), OwnOrder))?;
    registry.register_udaf(corrected(string_agg_udaf(), OwnOrder)).map(drop)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct OwnOrder;

impl Correction for OwnOrder {
    const SORTS_ITS_VALUES: bool = true;
}

//! Replaces `percentile_cont` by our own. DataFusion's function cuts the weight of its
//! interpolation to six digits: the 95th percentile of 10, 20, 30 and 40 is 38.49999. Of several
//! states that it is given to merge, it also keeps only the first.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::registry::FunctionRegistry;

use crate::sql::aggregates::OrderedSet;

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_udaf(Arc::new(OrderedSet::percentile_cont().into()))?;
    Ok(())
}

//! The arithmetic of aggregates, which groups, window frames and lists share.
//!
//! Sums and statistics keep a [`Summary`] of fixed size that can be merged (`sums`, `moments`, `shape`),
//! also over a moving range of rows (`sliding`). Percentiles and the mode need the values
//! themselves in order (`ordered_set`, `quantile`, `keys`).

mod keys;
mod moments;
mod ordered_set;
mod quantile;
mod shape;
mod sliding;
mod summary;
mod sums;

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::AggregateUDF;

pub(super) use keys::{Key, float_ordinal, keys, ordinals};
pub(super) use moments::{BivariateStatistic, CoMoments, Moments, SpreadStatistic};
pub(super) use ordered_set::OrderedSet;
pub(super) use quantile::{Quantile, fraction};
pub(super) use sliding::Sliding;
pub(super) use summary::{Summarise, Summary, counted_rows, floats, summarise_rows};
pub(super) use sums::{Count, FloatSum, FloatTotal, IntegerTotal};

/// Registers the aggregates and the names that DataFusion lacks.
pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    let variance = AggregateUDF::clone(&*registry.udaf("var")?).with_aliases(["variance"]);
    registry.register_udaf(Arc::new(variance))?;
    shape::register(registry)?;
    ordered_set::register(registry)
}

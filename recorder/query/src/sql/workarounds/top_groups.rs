//! Turns off DataFusion's aggregate for `GROUP BY … ORDER BY … LIMIT`, which does not find a key
//! that is NaN again, and then may panic.
//!
//! That aggregate would also keep our own faster one (`shortcuts::aggregate`) from applying:
//! measure before you turn it on.

use datafusion::prelude::SessionConfig;

pub(crate) fn without_top_groups(mut config: SessionConfig) -> SessionConfig {
    config.options_mut().optimizer.enable_topk_aggregation = false;
    config
}

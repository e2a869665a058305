//! Format 1, which kept samples in shards: one LMDB environment for each period and partition of collection points.
//!
//! Shards are read in place. Only repair, compaction and deletion still rewrite them.

pub mod key;
pub mod path;
mod shard;
mod watermarks;

pub(crate) use key::{BLOCK, BlockKey, SERIES, WATERMARK, Watermark, series_of};
pub(crate) use path::{ShardKey, period_ns, period_of};
pub(crate) use shard::{ShardContent, content};
pub(crate) use watermarks::{WatermarkCache, highest_watermark, last_series};

//! Format 1, which kept samples in *v1 environments*: one LMDB environment for each period and
//! partition of collection points.
//!
//! V1 environments are read in place. Only repair, compaction and deletion still rewrite them.
//!
//! That format called them shards, as their folder, some messages and some released names still do.
//! Everywhere else a shard is a replica group's part of the data.

pub mod key;
pub mod path;
mod v1_env;
mod watermarks;

pub(crate) use key::{BLOCK, BlockKey, SERIES, WATERMARK, Watermark, series_of};
pub(crate) use path::{V1EnvKey, period_ns, period_of};
pub(crate) use v1_env::{V1EnvContent, content};
pub(crate) use watermarks::{WatermarkCache, highest_watermark, last_series};

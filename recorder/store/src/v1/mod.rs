//! Format 1, which kept samples in shards: one LMDB environment for each period and partition of collection points.
//!
//! Shards are read in place. Only repair, compaction and deletion still rewrite them.

pub mod key;
pub mod path;
pub mod shard;
pub mod watermarks;

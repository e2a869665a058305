//! Shards: one LMDB environment per (partition of collection points, period).

pub mod key;
pub mod path;
pub mod shard;
pub mod watermarks;

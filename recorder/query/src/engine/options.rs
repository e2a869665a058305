//! The settings with which an engine opens a recording.

use tidewire_store::replication::shards::ShardAccess;
use tidewire_store::volumes::TierAccess;

/// The settings of [`Engine::open_with`](crate::Engine::open_with). By default an engine reads only
/// the recording's folder, and its statements share half of the memory that is free.
#[derive(Clone, Copy, Debug, Default)]
pub struct EngineOptions {
    pub(super) tier: TierAccess,
    pub(super) shards: ShardAccess,
    pub(super) memory: Option<usize>,
}

impl EngineOptions {
    /// Lets the engine read the data in the recording's tier, and in the other replica groups of
    /// its cluster.
    pub const fn new(tier: TierAccess, shards: ShardAccess) -> Self {
        Self { tier, shards, memory: None }
    }

    /// Limits the memory as [`Engine::open_within`](crate::Engine::open_within) does.
    pub const fn with_memory(self, bytes: usize) -> Self {
        Self { memory: Some(bytes), ..self }
    }
}

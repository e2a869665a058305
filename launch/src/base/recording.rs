//! What belongs to a recording beyond the store's own files. The store is a lower layer than the
//! crates that know, so the commands pass it in.

use tidewire_cluster::SHARDS;
use tidewire_query::EngineOptions;
use tidewire_tiers::TIERS;

/// Lets queries read a recording's tier and the other replica groups of its cluster.
pub const WHOLE_RECORDING: EngineOptions = EngineOptions::new(TIERS, SHARDS);

//! What belongs to a recording beyond the store's own files. The store is a lower layer than the
//! crates that know, so the commands pass it in.

use tidewire_cluster::SHARDS;
use tidewire_query::EngineOptions;
use tidewire_store::checkpoint::Companion;
use tidewire_tiers::TIERS;

/// Lets queries read a recording's tier and the other replica groups of its cluster.
pub const WHOLE_RECORDING: EngineOptions = EngineOptions::new(TIERS, SHARDS);

/// The files that other crates keep in a recording, and that a backup includes.
pub fn companions() -> Vec<Companion> {
    [tidewire_server::COMPANIONS, tidewire_files::COMPANIONS, tidewire_capture::COMPANIONS].concat()
}

#[cfg(test)]
mod tests {
    use tidewire_store::checkpoint::RELEASED_COMPANIONS;

    use super::*;

    #[test]
    fn a_backup_has_all_files_that_earlier_releases_backed_up() {
        for released in RELEASED_COMPANIONS {
            assert!(companions().contains(released), "{released:?}");
        }
    }
}

//! Keeps a tier, the object storage for old data, from holding up a recorder's start while it is
//! down.
//!
//! openraft applies the entries that are known to be committed before it starts, and a deletion of
//! tiered rows waits for the tier. The recorder would then neither vote nor answer `/health`.

use tidewire_store::Store;

use super::log::RaftLog;
use crate::command::Command;

/// Whether one of the entries after `applied` may have to wait for this recorder's tier.
pub fn may_wait(store: &Store, log: &RaftLog, applied: u64) -> bool {
    if store.tier_access().find(store.dir()).is_none() {
        return false;
    }
    (applied + 1..=log.last_index()).any(|index| log.has_command(index, may_remove_rows))
}

fn may_remove_rows(Command { header, .. }: &Command) -> bool {
    header.deletion.is_some() || header.change.is_some() || header.map.is_some()
}

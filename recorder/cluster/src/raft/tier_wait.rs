//! Keeps a tier that is down from holding up the start of a recorder.
//!
//! openraft applies the entries that are known to be committed before it starts, and a deletion of tiered rows waits for the tier. The
//! recorder would then neither vote nor answer `/health`.

use openraft::EntryPayload;
use tidewire_store::Store;
use tidewire_store::volumes::find_tier;

use super::Entry;
use super::log::Log;
use crate::command::Command;

/// Whether one of the entries after `applied` may have to wait for this recorder's tier.
pub fn may_wait(store: &Store, log: &Log, applied: u64) -> bool {
    if find_tier(store.dir()).is_none() {
        return false;
    }
    let last = log.last().map_or(0, |last| last.index);
    (applied + 1..=last).filter_map(|index| log.entry(index)).any(may_remove_rows)
}

fn may_remove_rows(entry: Entry) -> bool {
    let EntryPayload::Normal(batch) = entry.payload else { return false };
    let removes = |Command { head, .. }: &Command| {
        head.deletion.is_some() || head.change.is_some() || head.map.is_some()
    };
    batch.commands().is_ok_and(|commands| commands.iter().any(removes))
}

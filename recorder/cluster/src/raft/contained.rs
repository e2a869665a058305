//! Finds the entries that a recording is known to contain, although `applied.json` does not say so yet.
//!
//! A volume has the rows that were written before its entry. If an earlier deletion were applied again, it would take rows out of the
//! volume, and writing them again would put them outside it. Peers that read the volume would then lack them. A volume is stored only
//! after all that precedes it is on disk, so those entries need not be applied again.

use std::path::Path;

use openraft::EntryPayload;
use tidewire_store::volumes::{Volume, Volumes};

use super::log::Log;
use crate::ClusterError;
use crate::command::Command;
use crate::volumes::PlacementCommand;

/// The newest volume of a recording that began after the entry `applied`. The id of a volume is the index of its entry.
pub fn newest_volume(
    recording: &Path,
    log: &Log,
    applied: u64,
) -> Result<Option<u64>, ClusterError> {
    let volumes = Volumes::read(recording)?;
    // Volumes from before the cluster have ids that are no entries.
    let logged = volumes.iter().filter(|volume| volume.id > applied && is_logged(volume, log));
    Ok(logged.map(|volume| volume.id).max())
}

fn is_logged(volume: &Volume, log: &Log) -> bool {
    let Some(entry) = log.entry(volume.id) else { return false };
    let EntryPayload::Normal(batch) = entry.payload else { return false };
    let begins_it = |command: &Command| matches!(command.head.placement_command, Some(PlacementCommand::Begin { until, .. }) if until == volume.until);
    batch.commands().is_ok_and(|commands| commands.iter().any(begins_it))
}

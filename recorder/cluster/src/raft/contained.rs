//! Finds the entries that a recording is known to contain, although `applied.json` does not say so yet.
//!
//! A volume has the rows that were written before its entry. If an earlier deletion were applied again, it would take rows out of the
//! volume, and writing them again would put them outside it. Peers that read the volume would then lack them. A volume is stored only
//! after all that precedes it is on disk, so those entries need not be applied again.
//!
//! The same holds for a correction. Applied again, it would meet later rows, and earlier writes would bring the old names back.

use std::path::Path;

use openraft::EntryPayload;
use tidewire_store::correction::{LogPosition, last_position};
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

/// The last correction of a recording, if it came after the entry `applied`.
pub fn newest_correction(
    recording: &Path,
    log: &Log,
    applied: u64,
) -> Result<Option<LogPosition>, ClusterError> {
    // A restored backup has a position in the log of another cluster.
    Ok(last_position(recording)?.filter(|position| {
        let is_it = |command: &Command| command.head.position(position.entry) == *position;
        position.entry > applied && has_command(log, position.entry, is_it)
    }))
}

fn is_logged(volume: &Volume, log: &Log) -> bool {
    let begins_it = |command: &Command| matches!(command.head.placement_command, Some(PlacementCommand::Begin { until, .. }) if until == volume.until);
    has_command(log, volume.id, begins_it)
}

fn has_command(log: &Log, entry: u64, is_wanted: impl Fn(&Command) -> bool) -> bool {
    let Some(entry) = log.entry(entry) else { return false };
    let EntryPayload::Normal(batch) = entry.payload else { return false };
    batch.commands().is_ok_and(|commands| commands.iter().any(is_wanted))
}

//! Finds the entries that a recording is known to contain, although `applied.json` does not say so
//! yet.
//!
//! A volume has the rows that were written before its entry. If an earlier deletion were applied
//! again, it would take rows out of the volume, and writing them again would put them outside it.
//! Peers that read the volume would then lack them. A volume is stored only after all that precedes
//! it is on disk, so those entries need not be applied again.
//!
//! The same holds for a correction. Applied again, it would meet later rows, and earlier writes
//! would bring the old names back.

use std::path::Path;

use tidewire_store::correction::{LogPosition, last_position};
use tidewire_store::volumes::{Volume, Volumes};

use super::applied::AppliedState;
use super::log::RaftLog;
use crate::ClusterError;
use crate::command::Command;
use crate::volumes::PlacementCommand;

/// Notes in `state` the newest volume and correction that a recording has beyond the applied index.
pub fn note_contained(
    recording: &Path,
    log: &RaftLog,
    state: &mut AppliedState,
) -> Result<(), ClusterError> {
    let volume = newest_volume(recording, log, state.applied_index())?;
    state.contained_volume = state.contained_volume.max(volume);

    let correction = newest_correction(recording, log, state.applied_index())?;
    state.contained_correction = correction.or(state.contained_correction);
    Ok(())
}

/// The newest volume of a recording that began after the entry `applied`. The id of a volume is the
/// index of its entry.
fn newest_volume(
    recording: &Path,
    log: &RaftLog,
    applied: u64,
) -> Result<Option<u64>, ClusterError> {
    let volumes = Volumes::read(recording)?;
    // Volumes from before the cluster have ids that are no entries.
    let logged = volumes.iter().filter(|volume| volume.id > applied && is_logged(volume, log));
    Ok(logged.map(|volume| volume.id).max())
}

/// The last correction of a recording, if it came after the entry `applied`.
fn newest_correction(
    recording: &Path,
    log: &RaftLog,
    applied: u64,
) -> Result<Option<LogPosition>, ClusterError> {
    let Some(position) = last_position(recording)? else { return Ok(None) };
    // A restored backup has a position in the log of another cluster.
    let is_at_position = |command: &Command| command.header.position(position.entry) == position;
    let is_newer = position.entry > applied && log.has_command(position.entry, is_at_position);
    Ok(is_newer.then_some(position))
}

fn is_logged(volume: &Volume, log: &RaftLog) -> bool {
    log.has_command(volume.id, |command| match command.header.placement_command {
        Some(PlacementCommand::Begin { until, .. }) => until == volume.until,
        _ => false,
    })
}

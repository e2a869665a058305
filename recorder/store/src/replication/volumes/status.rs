//! Tells what each volume has, and whether it is ready.
//!
//! A volume is a partition of old data: what lies before its end time, was written up to its
//! journal seq, and is in no earlier volume. It is *ready* to be served or offloaded once all of
//! that is in local files that have nothing else.

use crate::engine::Shared;
use crate::index::{Entry, Listing, Volume, VolumeState, Volumes};

impl Shared {
    /// All volumes, the oldest first.
    pub fn volume_states(&self) -> Vec<VolumeState> {
        let index = self.index.lock();
        let state = self.state.lock();
        let volumes = state.tables.volumes.clone();
        if volumes.iter().next().is_none() {
            return Vec::new();
        }
        let first_buffered_seq = state.first_unsealed();
        drop(state);

        let without_files = |volume: &Volume| VolumeState {
            volume: *volume,
            content: volume.away.unwrap_or_default(),
            // Buffered data may belong to any volume that was begun after it arrived.
            is_ready: volume.away.is_none() && volume.seq < first_buffered_seq,
        };
        let mut states: Vec<VolumeState> = volumes.iter().map(without_files).collect();

        for entry in &index.listing.parts {
            let Some(volume) = volumes.of_file(entry) else { continue };
            // A file of an offloaded volume is ignored, even if it is still listed.
            if volume.away.is_some() {
                continue;
            }
            let position = states.partition_point(|other| other.volume.id < volume.id);
            if let Some(state) = states.get_mut(position) {
                state.content.add(entry);
                // A file that reaches beyond the volume has to be split first.
                state.is_ready &= entry.max < state.volume.until;
            }
        }
        states
    }

    pub(super) fn ready_volume(&self, id: u64) -> Option<VolumeState> {
        self.volume_states().into_iter().find(|state| state.volume.id == id && state.is_ready)
    }
}

/// The listed files of one volume, in the order of the index.
pub(super) fn files_of_volume(listing: &Listing, volumes: &Volumes, id: u64) -> Vec<Entry> {
    let is_in_volume = |entry: &Entry| volumes.of_file(entry).is_some_and(|volume| volume.id == id);
    listing.parts.iter().copied().filter(is_in_volume).collect()
}

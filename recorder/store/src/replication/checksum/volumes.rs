//! Checksums of old data, volume by volume.
//!
//! Before the start of a round's [`Scope`](super::Scope), the replicas do not have the same data:
//! each keeps only some of the [volumes](crate::volumes). So each *part* of that time has checksums
//! of its own. A part is a volume, or the late data that is in no volume yet.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_table::ReadRequest;

use super::{Checksum, ReplicaSnapshot, Selection};
use crate::base::StoreError;
use crate::index::{Entry, Rollup, VolumeState, Volumes};
use crate::rows::{Parts, Tables, table_error};

/// What one replica has of one part of the old data.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PartChecksums {
    /// This is `None` for the data that is in no volume.
    pub volume: Option<u64>,
    /// This is `false` while some of the part's data is not yet divided from that of another.
    pub is_exact: bool,
    pub checksums: Vec<Checksum>,
    /// Its rows of rollups, of any time. They have no checksums, and are counted only for a user.
    #[serde(default)]
    pub rollup_rows: u64,
    /// Why the copy in the replica's tier cannot be read. It then counts as no copy.
    #[serde(default)]
    pub tier_failure: Option<String>,
}

/// The volumes that a replica had throughout the taking of a snapshot.
#[derive(Debug, Default)]
pub(super) struct OwnVolumes {
    on_disk: BTreeSet<u64>,
    /// Those of `on_disk` whose data may still share a file or a memtable with other data.
    undivided: BTreeSet<u64>,
    in_tier: BTreeSet<u64>,
}

impl OwnVolumes {
    /// `before` and `after` are the states around the snapshot, and `held` is the snapshot's part
    /// in the tier.
    pub(super) fn new(before: &[VolumeState], after: &Volumes, held: &Volumes) -> Self {
        let mut own = Self::default();
        for VolumeState { volume, is_ready, .. } in before {
            if volume.away.is_none() && !is_ready {
                own.undivided.insert(volume.id);
            }
            let has_moved = after.get(volume.id) != Some(volume);
            if has_moved {
                continue;
            }
            if volume.away.is_none() {
                own.on_disk.insert(volume.id);
            } else if held.get(volume.id).is_some() {
                own.in_tier.insert(volume.id);
            }
        }
        own
    }
}

impl ReplicaSnapshot {
    /// Reads the data before the agreed start, part by part. If a user has asked, it also reads the
    /// volumes in this replica's tier where it can, and counts the rows of rollups.
    ///
    /// # Errors
    /// It fails like [`Self::checksums`].
    #[doc(hidden)]
    pub fn part_checksums(
        &self,
        is_for_user: bool,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<Vec<PartChecksums>, StoreError> {
        let OwnVolumes { on_disk, undivided, in_tier } = &self.own_volumes;
        let read = |volume, is_exact| self.read_part(volume, is_exact, is_for_user, is_cancelled);

        let mut parts = vec![read(None, undivided.is_empty())?];
        for id in on_disk {
            // A file that is not split yet counts for its first volume, so later ones lack its rows.
            let is_exact = undivided.first().is_none_or(|first| id < first);
            parts.push(read(Some(*id), is_exact)?);
        }
        for id in in_tier.iter().filter(|_| is_for_user && !is_cancelled()) {
            // The rows may come from a cache, which would hide the loss of their objects.
            if let Some(tier) = &self.tier
                && let Err(error) = tier.verify(*id)
            {
                let tier_failure = Some(error.to_string());
                parts.push(PartChecksums { volume: Some(*id), tier_failure, ..Default::default() });
                continue;
            }
            // A later deletion replaces objects, so a failure is no sign of damage.
            match read(Some(*id), true) {
                Ok(part) => parts.push(part),
                Err(error) => tracing::debug!(%error, "volume {id} is left out of a comparison"),
            }
        }
        if is_cancelled() { Err(StoreError::Closed) } else { Ok(parts) }
    }

    fn read_part(
        &self,
        volume: Option<u64>,
        is_exact: bool,
        counts_rollups: bool,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<PartChecksums, StoreError> {
        let selection = Selection {
            tables: rows_of_part(&self.tables, volume),
            samples: self.samples.as_ref().map(|reader| reader.samples_of_part(volume)),
            start: i64::MIN,
            end: Some(self.agreed_start),
        };
        let mut part = PartChecksums { volume, is_exact, ..PartChecksums::default() };
        if self.agreed_start > i64::MIN {
            part.checksums = self.read(&selection, is_cancelled)?;
        }
        if counts_rollups {
            part.rollup_rows = count_rollup_rows(&selection.tables, is_cancelled)?;
        }
        Ok(part)
    }
}

fn count_rollup_rows(tables: &Tables, is_cancelled: &dyn Fn() -> bool) -> Result<u64, StoreError> {
    let all_times = i64::MIN..=i64::MAX;
    let mut rows = 0;
    for name in tables.catalog().tables.iter().filter(|name| Rollup::is_one(name)) {
        let Some(view) = tables.view(name, &all_times)? else { continue };
        let mut series = view.series_in(&all_times);
        view.all_series().sort(&mut series);
        let read = view.read(&ReadRequest::new(&series, &[]), &mut |_, piece| {
            rows += piece.times.len() as u64;
            if is_cancelled() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        read.map_err(table_error)?;
    }
    Ok(rows)
}

fn rows_of_part(all: &Tables, part: Option<u64>) -> Tables {
    let is_in_part = |entry: &Entry| all.volumes.of_file(entry).map(|volume| volume.id) == part;
    let files = all.parts.files.iter().filter(|file| is_in_part(&file.entry)).cloned().collect();
    Tables {
        parts: Arc::new(Parts { files }),
        volumes: all.volumes.only(|id| Some(id) == part).into(),
        memtables: if part.is_none() { all.memtables.clone() } else { Vec::new() },
        ..all.clone()
    }
}

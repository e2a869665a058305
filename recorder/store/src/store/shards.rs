//! The methods of [`Store`] for a sharded cluster, in which each replica *group* stores a part of
//! the series.
//!
//! Any recorder takes writes for all groups. It parses them with a *staging* registry, which can be
//! emptied at any time. When the shard map changes, data is *moved*: its old group exports it, and
//! the new one applies it.

use std::collections::HashSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use tidewire_idl::Sample;
use tidewire_table::{Batch, Column, Registry, TableName};

use super::Store;
use crate::base::StoreError;
use crate::catalog::TopicId;
use crate::deletion::predicate::{Deletion, Predicate};
use crate::engine::WriteOrigin;
use crate::index::FileKind;
use crate::replication::shards::{GroupId, MovedMarks, ShardMap, Shards, transfer};

/// Beyond this, a recorder forgets the series that it has parsed for all groups.
const MAX_STAGED_SERIES: usize = 200_000;
/// They are also forgotten at this fraction of their memory, which leaves room for the next batch.
const MAX_STAGING_FILL: f64 = 0.5;
/// The time for which one batch asks the other groups for the types of new fields.
const COLUMNS_TIMEOUT: Duration = Duration::from_secs(1);

#[doc(hidden)]
impl Store {
    /// The groups of its cluster, if there has ever been more than one.
    pub fn shards(&self) -> Option<Arc<dyn Shards>> {
        let shards = self.replicated_log()?.shards()?;
        let has_always_been_alone = matches!(shards.map(), Ok(None));
        if has_always_been_alone { None } else { Some(shards) }
    }

    /// A batch for [`Self::write`], [`Self::write_once`] or [`Self::pack`] whose series take no
    /// lasting memory here if another group stores them.
    pub fn routed_batch(&self) -> Batch {
        let Some(shards) = self.shards() else { return self.batch() };
        let first_asked_at = OnceLock::new();
        Batch::new(self.staging()).with_remote_columns(move |table, fields| {
            let elapsed = first_asked_at.get_or_init(Instant::now).elapsed();
            match COLUMNS_TIMEOUT.checked_sub(elapsed) {
                Some(time_left) => shards.columns(table, fields, time_left),
                None => Vec::new(),
            }
        })
    }

    /// The stored columns of some fields of a table.
    pub fn columns_of(&self, table: &TableName, fields: &HashSet<String>) -> Vec<Column> {
        let Some(table) = self.shared.registry().find(table) else { return Vec::new() };
        let schema = table.schema.read();
        schema.columns().iter().filter(|column| fields.contains(column.field())).cloned().collect()
    }

    /// The registry for rows that any group may own.
    pub fn staging(&self) -> Arc<Registry> {
        let is_large = self.staging.series_count() > MAX_STAGED_SERIES
            || self.staging.series_fill() > MAX_STAGING_FILL;
        // Series are spread evenly, so the groups run out of memory for them together. The staged
        // ones are then kept, and their own limit stops further ones.
        let has_room_to_store = self.shared.registry().series_fill() < 1.0;
        if is_large && has_room_to_store {
            self.staging.release_series();
        }
        self.staging.clone()
    }

    /// About how many rows and samples it has. A row that was written twice may count twice.
    pub fn stored(&self) -> u64 {
        let files = self.shared.listed_files();
        let sample_files = files.iter().filter(|file| file.kind == FileKind::Samples);
        let samples_in_files: u64 = sample_files.map(|file| file.rows).sum();

        let state = self.shared.state.lock();
        let offloaded_samples: u64 =
            state.tables.volumes.away().map(|(_, content)| content.samples).sum();
        state.tables.rows() + state.samples.count() + samples_in_files + offloaded_samples
    }

    /// Rows and samples that were written since it was opened, without those that were moved here.
    pub fn written(&self) -> u64 {
        self.shared.written.load(Ordering::Relaxed)
    }

    /// The first time, the last time and the row count of each file and offloaded volume. It
    /// flushes first.
    pub fn extents(&self) -> Result<Vec<(i64, i64, u64)>, StoreError> {
        self.seal()?;
        let files = self.shared.listed_files();
        let volumes = self.shared.state.lock().tables.volumes.clone();
        let local = files.iter().map(|file| (file.min, file.max, file.rows));
        let offloaded = volumes
            .away()
            .map(|(_, content)| (content.first, content.last, content.rows + content.samples));
        Ok(local.chain(offloaded).filter(|(.., rows)| *rows > 0).collect())
    }

    /// Returns once the rollups that a deletion keeps have its rows.
    pub fn prepare_deletion(&self, deletion: &Deletion) -> Result<(), StoreError> {
        self.await_rollups(&Predicate::new(deletion)?)
    }

    /// Passes everything that this group loses in the move of a map to `send`.
    pub fn export_moved(
        &self,
        map: &ShardMap,
        own_group: GroupId,
        send: &mut transfer::Send<'_>,
    ) -> Result<(), StoreError> {
        self.sync()?;
        let open = || self.reader();
        let reader = self.between_deletions(open)?;
        transfer::export(&reader, map, own_group, send)
    }

    /// Applies an encoded batch from another group. The rows are not new, so subscribers do not see
    /// them.
    pub fn apply_moved_rows(&self, batch: &[u8]) -> Result<u64, StoreError> {
        self.shared.write_bytes(batch, WriteOrigin::Moved)
    }

    /// Applies a sample from another group. Subscribers do not see it.
    pub fn apply_moved_sample(&self, topic: TopicId, sample: &Sample) -> Result<u64, StoreError> {
        self.shared.append(topic, sample, WriteOrigin::Moved)
    }

    /// Notes where the rollups that are about to arrive stand for expired rows.
    pub fn apply_moved_marks(&self, marks: &MovedMarks) -> Result<(), StoreError> {
        self.shared.apply_moved_marks(marks)
    }

    /// Applies a change of the map: removes the rows and samples of the old one's move that this
    /// group does not own.
    pub fn apply_map(
        &self,
        old: &ShardMap,
        new: &ShardMap,
        own_group: GroupId,
    ) -> Result<(), StoreError> {
        self.shared.purge(old, new, own_group)
    }
}

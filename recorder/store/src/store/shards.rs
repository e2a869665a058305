//! The part of a store in a sharded cluster.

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
use crate::index::Kind;
use crate::reader::StoreReader;
use crate::replication::shards::{GroupId, MovedMarks, ShardMap, Shards, transfer};

/// Beyond this, a recorder forgets the series that it has parsed for all groups.
const MAX_STAGED_SERIES: usize = 200_000;
/// For how long one batch asks the other groups for the types of new fields.
const COLUMNS_TIMEOUT: Duration = Duration::from_secs(1);

#[doc(hidden)]
impl Store {
    /// The groups of its cluster, if there has ever been more than one.
    pub fn shards(&self) -> Option<Arc<dyn Shards>> {
        self.replicator()?.shards().filter(|shards| !matches!(shards.map(), Ok(None)))
    }

    /// A batch for [`Self::write`], [`Self::write_once`] or [`Self::pack`] whose series take no lasting memory here if another
    /// group stores them.
    pub fn routed_batch(&self) -> Batch {
        let Some(shards) = self.shards() else { return self.batch() };
        let first = OnceLock::new();
        Batch::new(self.staging()).with_remote_columns(move |table, fields| {
            let left = COLUMNS_TIMEOUT.checked_sub(first.get_or_init(Instant::now).elapsed());
            left.map(|left| shards.columns(table, fields, left)).unwrap_or_default()
        })
    }

    /// The stored columns of some fields of a table.
    pub fn columns_of(&self, table: &TableName, fields: &HashSet<String>) -> Vec<Column> {
        let Some(table) = self.shared.registry().find(table) else { return Vec::new() };
        let schema = table.schema.read();
        schema.columns().iter().filter(|it| fields.contains(it.field())).cloned().collect()
    }

    /// The registry for rows that any group may own.
    pub fn staging(&self) -> Arc<Registry> {
        if self.staging.series_count() > MAX_STAGED_SERIES {
            self.staging.forget(|_| true);
        }
        self.staging.clone()
    }

    /// About how many rows and samples it has. A row that was written twice may count twice.
    pub fn stored(&self) -> u64 {
        let files = self.shared.listed_files();
        let samples = files.iter().filter(|it| it.kind == Kind::Samples).map(|it| it.rows);
        let state = self.shared.state.lock();
        let away = state.tables.volumes.away().map(|(_, it)| it.samples);
        state.tables.rows() + state.samples.count() + samples.chain(away).sum::<u64>()
    }

    /// Rows and samples that were written since it was opened, without those that were moved here.
    pub fn written(&self) -> u64 {
        self.shared.written.load(Ordering::Relaxed)
    }

    /// The first time, the last time and the row count of each file and offloaded volume. It flushes first.
    pub fn extents(&self) -> Result<Vec<(i64, i64, u64)>, StoreError> {
        self.seal()?;
        let files = self.shared.listed_files();
        let volumes = self.shared.state.lock().tables.volumes.clone();
        let away = volumes.away().map(|(_, it)| (it.first, it.last, it.rows + it.samples));
        let all = files.iter().map(|it| (it.min, it.max, it.rows)).chain(away);
        Ok(all.filter(|(.., rows)| *rows > 0).collect())
    }

    /// Returns once the rollups that a deletion keeps have its rows.
    pub fn prepare_deletion(&self, deletion: &Deletion) -> Result<(), StoreError> {
        self.await_rollups(&Predicate::new(deletion)?)
    }

    /// Passes everything that this group loses in the move of a map to `send`.
    pub fn export_moved(
        &self,
        map: &ShardMap,
        own: GroupId,
        send: &mut transfer::Send<'_>,
    ) -> Result<(), StoreError> {
        self.sync()?;
        let open = || StoreReader::open_among(self.dir(), self.replicator());
        transfer::export(&self.between_deletions(open)?, map, own, send)
    }

    /// As [`Self::apply_rows`], but subscribers do not see them.
    pub fn apply_moved_rows(&self, batch: &[u8]) -> Result<u64, StoreError> {
        self.shared.write_bytes(batch, WriteOrigin::Moved)
    }

    /// As [`Self::apply_sample`], but subscribers do not see it.
    pub fn apply_moved_sample(&self, topic: TopicId, sample: &Sample) -> Result<u64, StoreError> {
        self.shared.append(topic, sample, WriteOrigin::Moved)
    }

    pub fn apply_moved_marks(&self, marks: &MovedMarks) -> Result<(), StoreError> {
        self.shared.apply_moved_marks(marks)
    }

    /// Applies a change of the map: removes the rows and samples of the old one's move that this group does not own.
    pub fn apply_map(
        &self,
        old: &ShardMap,
        new: &ShardMap,
        own: GroupId,
    ) -> Result<(), StoreError> {
        self.shared.purge(old, new, own)
    }
}

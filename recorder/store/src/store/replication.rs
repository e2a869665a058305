//! The methods of [`Store`] that a cluster works with.
//!
//! In a cluster, a write is not stored at once. The cluster commits it to its replicated
//! log, and then calls one of the `apply_` methods on every replica. Further methods let one
//! replica flush rows and ship its files to the others.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tidewire_idl::Sample;
use tidewire_table::{Batch, TableName};

use super::Store;
use crate::base::StoreError;
use crate::catalog::{TopicId, TopicMeta};
use crate::engine::{ExpiryOrder, WriteOrigin};
use crate::replication::checksum::{ReplicaSnapshot, Scope};
use crate::replication::command::{Change, IdempotencyKey, WriteOutcome};
use crate::replication::samples::Samples;
use crate::replication::{ClusterServices, ReplicatedLog, Replication, cluster_source};
use crate::rows::{OnPacked, ShippedFile, to_bytes};

impl Store {
    /// Sends every later write through the cluster's log before it is applied, and reads offloaded
    /// volumes through the cluster. `None` turns replication off.
    pub fn set_cluster(&self, cluster: Option<ClusterServices>) {
        let volumes = cluster.as_ref().map(|cluster| cluster.replication.volumes.clone());
        self.shared.state.lock().tables.borrowed.set_source(volumes.map(cluster_source));
        self.shared.is_replica.store(cluster.is_some(), Ordering::Release);
        *self.cluster.write() = cluster;
    }

    pub fn is_replicated(&self) -> bool {
        self.cluster.read().is_some()
    }

    /// The log and the remote files of this store, if it is a replica.
    pub fn replication(&self) -> Option<Replication> {
        self.cluster.read().as_ref().map(|cluster| cluster.replication.clone())
    }

    /// The log that commits this store's writes, if it is a replica.
    pub fn replicated_log(&self) -> Option<Arc<dyn ReplicatedLog>> {
        self.cluster.read().as_ref().map(|cluster| cluster.replication.log.clone())
    }

    /// Returns what [`Self::set_cluster`] was given. It is for released functions that get nothing
    /// but a store. Other code gets the services from the cluster.
    #[doc(hidden)]
    pub fn attached_cluster(&self) -> Option<ClusterServices> {
        self.cluster.read().clone()
    }

    /// Replicates a batch unless one with this idempotency key was written before. Without
    /// replication it returns `None` and writes nothing.
    pub fn write_once(
        &self,
        batch: &mut Batch,
        key: IdempotencyKey,
    ) -> Result<Option<WriteOutcome>, StoreError> {
        let Some(log) = self.replicated_log() else { return Ok(None) };
        self.shared.require_writable()?;
        let batch = self.run_write_hook(std::mem::replace(batch, self.batch()))?;
        log.commit_batch(batch, Some(key)).map(Some)
    }

    /// Applies a committed batch and returns its journal seq.
    ///
    /// # Errors
    /// Those of [`Store::write`], or the bytes are not a batch.
    pub fn apply_rows(&self, batch: &[u8]) -> Result<u64, StoreError> {
        self.shared.write_bytes(batch, WriteOrigin::Replicated)
    }

    /// Applies rows that every replica derives from committed entries.
    pub fn apply_batch(&self, batch: Batch) -> Result<u64, StoreError> {
        self.shared.write_from(WriteOrigin::Replicated, batch)
    }

    /// Applies rows that only this replica has. They may use the disk's reserve.
    pub fn apply_local(&self, batch: Batch) -> Result<u64, StoreError> {
        self.shared.write_from(WriteOrigin::Local, batch)
    }

    /// Applies a committed sample.
    pub fn apply_sample(&self, topic: TopicId, sample: &Sample) -> Result<u64, StoreError> {
        self.shared.append(topic, sample, WriteOrigin::Replicated)
    }

    /// From now on, data expires by age only as far as [`Self::apply_expiry`] allows.
    #[doc(hidden)]
    pub fn expire_by_log(&self) {
        self.shared.expiry.follow_log();
    }

    /// The order that this replica would give as the leader. `None` if nothing expires by age.
    #[doc(hidden)]
    pub fn expiry_order(&self) -> Option<ExpiryOrder> {
        self.shared.shortest_age()?;
        let rules = self.shared.state.lock().tables.keep.rules.clone();
        Some(ExpiryOrder { time: self.steady_now(), rules })
    }

    /// Applies a committed order. The data is removed in the background.
    #[doc(hidden)]
    pub fn apply_expiry(&self, order: ExpiryOrder) {
        self.shared.expiry.apply(order);
        // IMPORTANT: other recorders act on the order even if the retention is longer again before
        // maintenance runs here. After an error, that tries again.
        if let Err(error) = self.shared.mark_expired_offloaded() {
            tracing::debug!(%error, "the expiry of other recorders' volumes is not marked yet");
        }
        self.shared.wake_maintenance.notify_all();
    }

    /// The data of which this replica should have exactly what the log says.
    #[doc(hidden)]
    pub fn checksum_scope(&self, now: i64) -> Result<Scope, StoreError> {
        self.shared.checksum_scope(now)
    }

    /// Takes a snapshot of the data in a scope. It is called between two entries of the log.
    #[doc(hidden)]
    pub fn replica_snapshot(&self, scope: &Scope) -> Result<ReplicaSnapshot, StoreError> {
        self.shared.replica_snapshot(scope)
    }

    /// Applies a committed change.
    pub fn apply_change(&self, change: Change) -> Result<(), StoreError> {
        let shared = &self.shared;
        // IMPORTANT: the count grows first, so that a concurrent restore of a volume is discarded.
        shared.change_count.fetch_add(1, Ordering::AcqRel);
        let drops_tables = matches!(
            change,
            Change::DropPolicy { .. } | Change::DropDatabase { .. } | Change::DropTable { .. }
        );
        if drops_tables {
            // The next rows of those tables must not get the former types.
            self.staging.forget(|_| true);
        }

        match change {
            Change::CreateDatabase { name } => shared.create_database(&name),
            Change::SetPolicy { database, name, policy, default } => {
                shared.set_policy(&database, &name, policy, default)
            }
            Change::DropPolicy { database, name } => shared.drop_policy(&database, &name),
            Change::DropDatabase { name } => shared.drop_database(&name),
            Change::DropTable { table } => {
                let table = TableName::from(table);
                shared.drop_tables(|name| *name == table)
            }
            Change::Delete { table, series, first, last } => {
                self.delete_by_tags(&table.into(), &series, &(first..=last))
            }
            Change::Topic { meta } => self.apply_topic(&meta),
        }
    }

    /// Deletes rows of the series that have exactly these sets of tags.
    fn delete_by_tags(
        &self,
        name: &TableName,
        tag_sets: &[Vec<(String, String)>],
        times: &RangeInclusive<i64>,
    ) -> Result<(), StoreError> {
        let shared = &self.shared;
        let _numbers = shared.series_numbers.read();
        let Some(table) = shared.registry().find(name) else { return Ok(()) };

        // Series get their numbers when the files that name them are opened. The view opens those
        // in this replica's tier.
        for file in &shared.row_files() {
            if file.touches(*times.start(), *times.end()) {
                shared.open_row_file(file)?;
            }
        }
        shared.tables().held().view(name, times)?;

        let all_series = table.series.read().clone();
        let mut series = Vec::new();
        for tags in tag_sets {
            let tags = tags.iter().map(|(tag, value)| (tag.as_str(), value.as_str()));
            series.extend(all_series.find(tags));
        }
        shared.delete(name, &series, times)
    }

    /// Runs the write hook and encodes a batch for replication. `None` if it has no rows.
    ///
    /// # Errors
    /// The batch is too large.
    pub fn pack(&self, batch: Batch) -> Result<Option<Vec<u8>>, StoreError> {
        to_bytes(self.run_write_hook(batch)?)
    }

    /// Makes all applied writes visible to readers of the recording's files. Without replication,
    /// acknowledged writes are visible already.
    pub fn sync_for_readers(&self) -> Result<(), StoreError> {
        if !self.is_replicated() {
            return Ok(());
        }
        match self.sync() {
            // A stale result is better than none.
            Err(error @ StoreError::DiskFull { .. }) => {
                tracing::warn!(%error, "query results may lack the newest rows");
                Ok(())
            }
            synced => synced.map(drop),
        }
    }

    /// Sets a callback that the flush thread calls after each flush of rows.
    pub fn on_flush(&self, callback: Option<OnPacked>) {
        self.shared.shipping.subscribe(callback);
    }

    /// Delays flushes, because another replica will ship its files.
    pub fn expect_shipped_files(&self, expected: bool) {
        self.shared.state.lock().tables.waits = expected;
    }

    /// Installs files that another replica has flushed, with the rows up to this store's seq
    /// `through`. They must have all rows after the seq `after`, or with `None` all rows that are
    /// in no file here. Returns `false` if they do not match the memtable or are not needed.
    pub fn install_shipped_files(
        &self,
        after: Option<u64>,
        through: u64,
        files: Vec<ShippedFile>,
    ) -> Result<bool, StoreError> {
        self.shared.install_shipped_files(after, through, files)
    }

    /// Rows in [shipped files](Self::install_shipped_files) since the store was opened.
    pub fn shipped_rows(&self) -> u64 {
        self.shared.shipping.received()
    }

    /// Registers a committed topic. One without a descriptor does not replace a known one.
    fn apply_topic(&self, meta: &TopicMeta) -> Result<(), StoreError> {
        if meta.descriptor.is_none() {
            return self.shared.find_or_register_topic(meta, None).map(drop);
        }
        self.shared.register_topic(meta).map(drop)
    }

    /// Decodes [`Samples`] from any replica, and maps their topics to local ids.
    ///
    /// # Errors
    /// The bytes are malformed, or a topic cannot be registered.
    pub fn unpack(&self, packed: Bytes) -> Result<Vec<(TopicId, Sample)>, StoreError> {
        self.shared.unpack(packed)
    }
}

impl Samples {
    /// Adds a sample. Fails if `store` has no such topic.
    pub fn add(&mut self, store: &Store, id: TopicId, sample: &Sample) -> Result<(), StoreError> {
        self.push(&store.shared, id, sample)
    }
}

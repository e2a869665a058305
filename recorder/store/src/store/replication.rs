//! Replicated writes, and applying what the replicas have committed.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tidewire_idl::Sample;
use tidewire_table::{Batch, TableName};

use super::Store;
use crate::StoreError;
use crate::catalog::{TopicId, TopicMeta};
use crate::engine::write::Whose;
use crate::index::remote::Lend;
use crate::replication::Agree;
use crate::replication::command::{Change, Key, Told};
use crate::replication::samples::Samples;
use crate::rows::batch::bytes;
use crate::rows::shipping::{OnPacked, Parcel};

impl Store {
    /// Has others agree on all rows and changes from now on, before the store takes them in. `None` ends that.
    pub fn agree(&self, others: Option<Arc<dyn Agree>>) {
        let lender = others.clone().map(|others| Arc::new(others) as Arc<dyn Lend>);
        self.shared.state.lock().tables.borrowed.lend_from(lender);
        self.shared.is_replica.store(others.is_some(), Ordering::Release);
        *self.others.write() = others;
    }

    /// Whether others have to agree on what is written.
    pub fn is_agreed(&self) -> bool {
        self.others.read().is_some()
    }

    /// Those that have to agree on what is written, if there are others.
    pub fn others(&self) -> Option<Arc<dyn Agree>> {
        self.others.read().clone()
    }

    /// Writes rows that have a key, where others agree on them: they know the keys of all. Returns `None` where this
    /// store is alone.
    ///
    /// # Errors
    /// As [`Self::write`].
    pub fn write_once(&self, batch: &mut Batch, key: Key) -> Result<Option<Told>, StoreError> {
        let Some(others) = self.others() else { return Ok(None) };
        self.refusal().map_or(Ok(()), Err)?;
        let batch = self.let_in(std::mem::replace(batch, self.batch()))?;
        match bytes(batch)? {
            Some(batch) => others.rows(batch, Some(key)).map(Some),
            None => Ok(Some(Told::Written)),
        }
    }

    /// Takes in rows that all have agreed on, and returns their journal seq.
    ///
    /// # Errors
    /// As [`Store::write`], and if the bytes are no batch.
    pub fn take_rows(&self, batch: &[u8]) -> Result<u64, StoreError> {
        self.shared.write_bytes(batch)
    }

    /// Takes in rows that follow from what all have agreed on.
    ///
    /// # Errors
    /// As [`Store::write`].
    pub fn take_batch(&self, batch: Batch) -> Result<u64, StoreError> {
        self.shared.write_of(Whose::All, batch)
    }

    /// Takes in rows that this store has to keep, while others do not need them.
    ///
    /// # Errors
    /// As [`Store::write`].
    pub fn take_own(&self, batch: Batch) -> Result<u64, StoreError> {
        self.shared.write_of(Whose::Kept, batch)
    }

    /// Takes in a sample that all have agreed on.
    ///
    /// # Errors
    /// As [`Store::append`].
    pub fn take_sample(&self, topic: TopicId, sample: &Sample) -> Result<u64, StoreError> {
        self.shared.append(topic, sample, true)
    }

    /// Carries out a change that all have agreed on.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn take_change(&self, change: Change) -> Result<(), StoreError> {
        let shared = &self.shared;
        // IMPORTANT: first, so that no copy of a volume that is made meanwhile counts.
        shared.changed.fetch_add(1, Ordering::AcqRel);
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
                let name = TableName::from(table);
                let Some(table) = shared.registry.find(&name) else { return Ok(()) };
                // Series have numbers once the files that name them are open.
                for file in shared.files().iter().filter(|file| file.touches(first, last)) {
                    file.open(&shared.registry, &shared.cache)?;
                }
                let known = table.series.read().clone();
                let own = |tags: &Vec<(String, String)>| {
                    known.find(tags.iter().map(|(tag, value)| (tag.as_str(), value.as_str())))
                };
                let series: Vec<u32> = series.iter().filter_map(own).collect();
                shared.delete(&name, &series, &(first..=last))
            }
            Change::Topic { meta } => self.take_topic(&meta),
        }
    }

    /// Rows as others understand them; `None` if there are none.
    ///
    /// # Errors
    /// There are too many for one batch.
    pub fn pack(&self, batch: Batch) -> Result<Option<Vec<u8>>, StoreError> {
        bytes(self.let_in(batch)?)
    }

    /// Makes everything so far visible to those who read the recording's files. Where nobody has to agree, that is
    /// so once a writer has been answered.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn show(&self) -> Result<(), StoreError> {
        if !self.is_agreed() {
            return Ok(());
        }
        match self.sync() {
            // Older rows are better than no answer.
            Err(error @ StoreError::DiskFull { .. }) => {
                tracing::warn!(%error, "answers may lack the newest rows");
                Ok(())
            }
            shown => shown.map(drop),
        }
    }

    /// Has somebody told whenever rows of tables have gone to files, on the thread that writes them.
    pub fn on_packed(&self, told: Option<OnPacked>) {
        self.shared.share.subscribe(told);
    }

    /// Waits longer before it makes files of its rows: others are about to bring them.
    pub fn expect_packed(&self, expected: bool) {
        self.shared.state.lock().tables.waits = expected;
    }

    /// Takes files that another recording has made of the rows up to a journal seq of this one. They must have all that came
    /// after the seq `after`, or everything that is in no file here. `false` if they do not fit, or are not needed.
    ///
    /// # Errors
    /// The disk refuses, or a file is damaged.
    pub fn take_packed(
        &self,
        after: Option<u64>,
        through: u64,
        files: Vec<Parcel>,
    ) -> Result<bool, StoreError> {
        self.shared.take_packed(after, through, files)
    }

    /// Rows in files that [others have made](Self::take_packed), since the store was opened.
    pub fn taken_rows(&self) -> u64 {
        self.shared.share.received()
    }

    /// Takes in what all have agreed on of a topic, unless this store knows its type's description and the other one
    /// did not.
    fn take_topic(&self, meta: &TopicMeta) -> Result<(), StoreError> {
        if meta.descriptor.is_none() {
            return self.shared.topic_of(meta, None).map(drop);
        }
        self.shared.register(meta).map(drop)
    }

    /// The samples in what another store, or this one, has packed, each with its topic here.
    ///
    /// # Errors
    /// The bytes are no samples, or the disk refuses a topic.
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

//! Makes an offloaded volume (a partition of old data) local again.
//!
//! The remote files have the numbering of another store, so they are rewritten and not just copied.
//! The new files get the volume's journal seq, which places them in the volume and keeps later rows
//! ahead of them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::base::{PARTS, StoreError};
use crate::catalog::TopicMeta;
use crate::engine::Shared;
use crate::files::sync_names;
use crate::index::{Entry, RemoteFile, RemoteFiles, TableEntry, TopicName, Volume, Volumes};
use crate::maintenance::compaction::picker::MAX_FILE_ROWS;
use crate::rows::RowFile;

/// The new files of a volume, which the index does not list yet.
#[derive(Default)]
struct VolumeCopy {
    files: Vec<Entry>,
    /// The tables in those files, by id.
    tables: BTreeMap<u32, TableEntry>,
}

impl Shared {
    /// Copies a volume without blocking other work. `change_count` is that of the store from before
    /// the files were requested. Returns `false` if it has grown, since the copy may have missed a
    /// deletion.
    pub fn restore_volume(
        &self,
        id: u64,
        remote_files: &RemoteFiles,
        change_count: u64,
    ) -> Result<bool, StoreError> {
        let volumes = self.state.lock().tables.volumes.clone();
        let Some(volume) = volumes.get(id).filter(|volume| volume.away.is_some()) else {
            return Ok(true);
        };
        let copy = self.copy_volume(volume, remote_files)?;

        let _rewrite = self.rewrite_lock.foreground();
        if self.change_count.load(Ordering::Acquire) != change_count || self.is_abandoned() {
            self.discard_files(&copy.files);
            return Ok(false);
        }
        self.list_restored(id, copy)?;
        Ok(true)
    }

    /// Brings a volume back from this store's tier, and returns its files. The caller holds the
    /// rewrite lock.
    pub(crate) fn recall_volume(&self, volume: &Volume) -> Result<Vec<Entry>, StoreError> {
        let borrowed = self.state.lock().tables.borrowed.clone();
        let remote_files = borrowed.remote_files(volume, &volume.away.unwrap_or_default())?;
        let copy = self.copy_volume(volume, &remote_files)?;
        let files = self.list_restored(volume.id, copy)?;

        if let Some(tier) = borrowed.source()
            && let Err(error) = tier.discard(volume.id)
        {
            tracing::warn!("{error}; the next move to the tier removes these outdated objects");
        }
        borrowed.forget(volume.id);
        Ok(files)
    }

    /// Makes a volume local with its copy, and returns the files.
    fn list_restored(&self, id: u64, copy: VolumeCopy) -> Result<Vec<Entry>, StoreError> {
        let mut volumes = Volumes::clone(&self.state.lock().tables.volumes);
        volumes.set(id, None);

        // The index goes first. Its files are ignored until `volumes.json` says that the volume is
        // local.
        self.publish_listing(|listing| {
            listing.parts.extend(&copy.files);
            listing.add_tables(copy.tables.into_values());
        })?;
        if let Err(error) = volumes.write(&self.dir, &*self.options.files) {
            self.replace_files(&copy.files, Vec::new())?;
            return Err(error);
        }
        self.state.lock().tables.volumes = volumes.into();
        Ok(copy.files)
    }

    /// Writes the files of a volume durably. After an error, none is left.
    fn copy_volume(
        &self,
        volume: &Volume,
        remote_files: &RemoteFiles,
    ) -> Result<VolumeCopy, StoreError> {
        let mut copy = VolumeCopy::default();
        if let Err(error) = self.copy_remote_files(volume.seq, remote_files, &mut copy) {
            self.discard_files(&copy.files);
            return Err(error);
        }
        Ok(copy)
    }

    fn copy_remote_files(
        &self,
        seq: u64,
        remote_files: &RemoteFiles,
        copy: &mut VolumeCopy,
    ) -> Result<(), StoreError> {
        let _numbers = self.series_numbers.read();
        let row_files: Vec<Arc<RowFile>> = remote_files
            .iter()
            .filter(|remote| !remote.item.samples)
            .map(|remote| RowFile::remote(remote.entry(seq), remote))
            .collect();
        self.copy_remote_rows(seq, &row_files, copy)?;
        for remote in remote_files.iter().filter(|remote| remote.item.samples) {
            copy.files.extend(self.copy_remote_samples(seq, remote)?);
        }

        if self.options.fsync {
            let dir = self.dir.join(PARTS);
            let synced = sync_names(&*self.options.files, &self.dir, &dir);
            synced.map_err(StoreError::io(&dir, "sync"))?;
        }
        Ok(())
    }

    fn copy_remote_rows(
        &self,
        seq: u64,
        files: &[Arc<RowFile>],
        copy: &mut VolumeCopy,
    ) -> Result<(), StoreError> {
        // IMPORTANT: of overlapping files, the later one wins. The copies all get one seq, so they
        // must not overlap.
        for times in disjoint_time_ranges(files) {
            let mut inputs = files.to_vec();
            inputs.retain(|file| file.touches(*times.start(), *times.end()));
            for file in &inputs {
                for stored in self.open_row_file(file)?.tables() {
                    copy.tables.insert(stored.table().id, TableEntry::of(stored.table()));
                }
            }

            let interrupted = || self.is_abandoned();
            let merged =
                self.merge_rows(&inputs, &times, seq, Vec::new(), |_| None, &interrupted)?;
            copy.files.extend(merged.into_file()?);
        }
        Ok(())
    }

    /// Copies the blocks of a sample file as they are, under this store's series ids.
    fn copy_remote_samples(&self, seq: u64, remote: &RemoteFile) -> Result<Vec<Entry>, StoreError> {
        // The callback cannot return an error, so the reason for its failure is kept here.
        let mut registration_error = None;
        let file = remote.samples(remote.entry(seq), &mut |topic, series| match self
            .local_series(topic, &series.point)
        {
            Ok(id) => Some(id),
            Err(error) => {
                registration_error = Some(error);
                None
            }
        });
        let file = file.map_err(|error| registration_error.unwrap_or(error))?;

        let mut blocks = Vec::new();
        for (position, block) in file.directory.blocks.iter().enumerate() {
            blocks.push((block.series, file.copy(position)?));
        }
        self.write_samples(seq, &[], &blocks)
    }

    /// Finds or registers the series of a topic and collection point.
    fn local_series(&self, topic: &TopicName, point: &str) -> Result<u32, StoreError> {
        let TopicName { name, type_name, keyed, sum } = topic;
        let meta = TopicMeta { keyed: *keyed, ..TopicMeta::raw(name.clone(), type_name.clone()) };
        let topic = self.find_or_register_topic(&meta, Some(*sum))?;
        self.state.lock().topics.series_at(topic, &point.into())
    }
}

/// Divides all time into ranges that get a file each, with up to about [`MAX_FILE_ROWS`] rows.
fn disjoint_time_ranges(files: &[Arc<RowFile>]) -> Vec<RangeInclusive<i64>> {
    let mut entries: Vec<&Entry> = files.iter().map(|file| &file.entry).collect();
    entries.sort_by_key(|entry| entry.min);

    let mut ranges = Vec::new();
    let mut start = i64::MIN;
    let mut rows = 0;
    for entry in entries {
        let is_full = rows > 0 && rows + entry.rows > MAX_FILE_ROWS;
        if is_full && start < entry.min {
            ranges.push(start..=entry.min - 1);
            start = entry.min;
            rows = 0;
        }
        rows += entry.rows;
    }
    ranges.push(start..=i64::MAX);
    ranges
}

//! Begins, serves, offloads and restores volumes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::local::Present;
use crate::base::{Manifest, PARTS, StoreError, WITH_VOLUMES};
use crate::catalog::TopicMeta;
use crate::engine::Shared;
use crate::files::sync_names;
use crate::index::{
    Content, Entry, Item, Kind, RemoteFiles, TableEntry, TopicName, Volume, VolumeState, Volumes,
};
use crate::maintenance::compaction::picker::MAX_FILE_ROWS;
use crate::rows::RowFile;
use crate::samples::SampleFile;

impl Shared {
    pub fn begin_volume(&self, id: u64, until: i64) -> Result<(), StoreError> {
        // IMPORTANT: the lock keeps other threads from changing the list while it is written.
        let _rewrite = self.rewrite_lock.foreground();
        // Once the volume is listed, a replica takes all earlier entries to be on disk, whichever thread writes the list.
        self.sync()?;
        let volumes = {
            let mut state = self.state.lock();
            let volume = Volume { id, seq: state.journal.last_seq(), until, away: None };
            if Arc::make_mut(&mut state.tables.volumes).add(volume) {
                // No block spans two volumes.
                state.samples.close_blocks();
                // The volume is not ready before all of it is in files.
                state.samples.worker.request();
                state.flush.worker.request();
            }
            state.tables.volumes.clone()
        };
        if Volumes::read(&self.dir)? == *volumes {
            return Ok(());
        }
        // IMPORTANT: writes that a crash takes back are applied again under a new seq, and would be in no volume.
        self.sync_to(volumes.iter().map(|volume| volume.seq).max().unwrap_or_default())?;
        // Older releases would merge files of different volumes.
        Manifest::raise(&*self.options.files, &self.dir, WITH_VOLUMES)?;
        volumes.write(&self.dir, &*self.options.files)?;
        self.wake_seal.notify_one();
        self.wake_flush.notify_one();
        self.wake_maintenance.notify_all();
        Ok(())
    }

    pub fn serve_volume(&self, id: u64) -> Result<Option<Vec<(Item, std::fs::File)>>, StoreError> {
        if !self.volume_states().iter().any(|own| own.volume.id == id && own.is_ready) {
            return Ok(None);
        }
        // IMPORTANT: while the index is locked, no listed file is removed.
        let index = self.index.lock();
        let volumes = self.state.lock().tables.volumes.clone();
        let own = |entry: &&Entry| volumes.of_file(entry).is_some_and(|volume| volume.id == id);
        let open = |entry: &Entry| {
            let path = entry.path(&self.dir);
            let file = std::fs::File::open(&path).map_err(StoreError::io(&path, "open"))?;
            let topics = match entry.kind {
                Kind::Tables => Vec::new(),
                Kind::Samples => self.topics_of(&*SampleFile::open(&self.dir, *entry, false)?),
            };
            let Entry { number, min: first, max: last, rows, bytes, .. } = *entry;
            let samples = entry.kind == Kind::Samples;
            let (tables, series) = Default::default();
            Ok((Item { number, samples, first, last, rows, bytes, topics, tables, series }, file))
        };
        index.listing.parts.iter().filter(own).map(open).collect::<Result<_, _>>().map(Some)
    }

    pub fn offload(&self, id: u64, known: Option<(&Present, Content)>) -> Result<bool, StoreError> {
        let _rewrite = self.rewrite_lock.foreground();
        let all = self.volume_states();
        let Some(own) = all.iter().find(|own| own.volume.id == id && own.is_ready) else {
            return Ok(false);
        };
        let files = &*self.options.files;
        let mut volumes = Volumes::clone(&self.state.lock().tables.volumes);
        let mut content = own.content;
        if let Some((known, remote_content)) = known {
            content = remote_content;
            let index = self.index.lock();
            let is_own = |entry: &&Entry| volumes.of_file(entry).is_some_and(|it| it.id == id);
            if !index.listing.parts.iter().filter(is_own).eq(&known.entries) {
                return Ok(false);
            }
        }
        volumes.set(id, Some(content));
        // IMPORTANT: first, so that a crash leaves obsolete files and not a gap.
        volumes.write(&self.dir, files)?;
        let new = Arc::new(volumes);
        let gone = new.clone();
        self.publish(
            |listing| listing.parts.retain(|entry| !gone.is_away(entry)),
            |tables| tables.volumes = new,
        )?;
        Ok(true)
    }

    pub fn restore_volume(
        &self,
        id: u64,
        remote_files: &RemoteFiles,
        changed: u64,
    ) -> Result<bool, StoreError> {
        let volumes = self.state.lock().tables.volumes.clone();
        let Some(volume) = volumes.get(id).filter(|volume| volume.away.is_some()) else {
            return Ok(true);
        };
        let mut entries = Vec::new();
        let copied = self.copy(volume, remote_files, &mut entries);
        let known = copied.inspect_err(|_| self.discard_files(&entries))?;
        let _rewrite = self.rewrite_lock.foreground();
        if self.change_count.load(Ordering::Acquire) != changed || self.is_abandoned() {
            self.discard_files(&entries);
            return Ok(false);
        }
        self.list_restored(id, &entries, known)?;
        Ok(true)
    }

    /// Brings a volume back from this store's tier, and returns its files. The caller holds the rewrite lock.
    pub(crate) fn recall_volume(&self, volume: &Volume) -> Result<Vec<Entry>, StoreError> {
        let borrowed = self.state.lock().tables.borrowed.clone();
        let remote_files = borrowed.remote_files(volume, &volume.away.unwrap_or_default())?;
        let mut entries = Vec::new();
        let copied = self.copy(volume, &remote_files, &mut entries);
        let known = copied.inspect_err(|_| self.discard_files(&entries))?;
        self.list_restored(volume.id, &entries, known)?;
        if let Some(Err(error)) = borrowed.source().map(|tier| tier.discard(volume.id)) {
            tracing::warn!("{error}; the next move to the tier removes these outdated objects");
        }
        borrowed.forget(volume.id);
        Ok(entries)
    }

    /// Makes a volume local with the copies of its files.
    fn list_restored(
        &self,
        id: u64,
        entries: &[Entry],
        known: Vec<TableEntry>,
    ) -> Result<(), StoreError> {
        let mut volumes = Volumes::clone(&self.state.lock().tables.volumes);
        volumes.set(id, None);
        // The files are ignored until `volumes.json` says that the volume is local.
        self.publish(
            |listing| {
                listing.parts.extend(entries);
                listing.add_tables(known);
            },
            |_| {},
        )?;
        if let Err(error) = volumes.write(&self.dir, &*self.options.files) {
            self.replace_files(entries, Vec::new())?;
            return Err(error);
        }
        self.state.lock().tables.volumes = volumes.into();
        Ok(())
    }

    /// Writes the files of a volume durably, without listing them.
    fn copy(
        &self,
        volume: &Volume,
        remote_files: &RemoteFiles,
        entries: &mut Vec<Entry>,
    ) -> Result<Vec<TableEntry>, StoreError> {
        let _numbers = self.series_numbers.read();
        let mut tables = BTreeMap::new();
        let files = remote_files.iter().filter(|remote| !remote.item.samples);
        let files: Vec<Arc<RowFile>> =
            files.map(|remote| RowFile::remote(remote.entry(volume.seq), remote)).collect();
        // IMPORTANT: of overlapping files, the later one wins. The copies all get one seq, so they must not overlap.
        for times in windows(&files) {
            let within = files.iter().filter(|file| file.touches(*times.start(), *times.end()));
            let within: Vec<Arc<RowFile>> = within.cloned().collect();
            for file in &within {
                for table in file.open(&self.registry(), &self.cache)?.tables() {
                    tables.insert(table.table().id, TableEntry::of(table.table()));
                }
            }
            let stop = || self.is_abandoned();
            let written =
                self.merge_rows(&within, &times, volume.seq, Vec::new(), |_| None, &stop)?;
            entries.extend(written.into_file()?);
        }
        for remote in remote_files.iter().filter(|remote| remote.item.samples) {
            let mut failed = None;
            let file = remote.samples(remote.entry(volume.seq), &mut |topic, named| {
                let known = self.series_of(topic, &named.point);
                known.map_err(|error| failed = Some(error)).ok()
            });
            let file = file.map_err(|error| failed.unwrap_or(error))?;
            let blocks = 0..file.directory.blocks.len();
            let blocks = blocks.map(|at| Ok((file.directory.blocks[at].series, file.copy(at)?)));
            let blocks = blocks.collect::<Result<Vec<_>, StoreError>>()?;
            entries.extend(self.write_samples(volume.seq, &[], &blocks)?);
        }
        if self.options.fsync {
            let dir = self.dir.join(PARTS);
            let synced = sync_names(&*self.options.files, &self.dir, &dir);
            synced.map_err(StoreError::io(&dir, "sync"))?;
        }
        Ok(tables.into_values().collect())
    }

    fn series_of(&self, topic: &TopicName, point: &str) -> Result<u32, StoreError> {
        let TopicName { name, type_name, keyed, sum } = topic;
        let meta = TopicMeta { keyed: *keyed, ..TopicMeta::raw(name.clone(), type_name.clone()) };
        let topic = self.find_or_register_topic(&meta, Some(*sum))?;
        self.state.lock().topics.series_at(topic, &point.into())
    }

    pub fn volume_states(&self) -> Vec<VolumeState> {
        let index = self.index.lock();
        let state = self.state.lock();
        let volumes = state.tables.volumes.clone();
        if volumes.iter().next().is_none() {
            return Vec::new();
        }
        // Buffered data may belong to any volume that was begun after it arrived.
        let first = state.first_unsealed();
        drop(state);
        let state = |volume: &Volume| VolumeState {
            volume: *volume,
            content: volume.away.unwrap_or_default(),
            is_ready: volume.away.is_none() && volume.seq < first,
        };
        let mut all: Vec<VolumeState> = volumes.iter().map(state).collect();
        for entry in &index.listing.parts {
            let own = volumes.of_file(entry).filter(|volume| volume.away.is_none());
            let own = own.map(|own| all.partition_point(|other| other.volume.id < own.id));
            if let Some(own) = own.and_then(|at| all.get_mut(at)) {
                own.content.add(entry);
                own.is_ready &= entry.max < own.volume.until;
            }
        }
        all
    }

    /// The topics of a file, with their names across stores.
    fn topics_of(&self, file: &SampleFile) -> Vec<(u32, TopicName)> {
        let ids: BTreeSet<u32> = file.directory.series.iter().map(|named| named.topic).collect();
        let state = self.state.lock();
        let meta = |id: u32| Some((id, state.topics.meta(id)?));
        let metas: Vec<_> = ids.into_iter().filter_map(meta).collect();
        drop(state);
        metas.into_iter().map(|(id, meta)| (id, TopicName::of(&meta))).collect()
    }
}

/// Ranges of time that get a file each, with not too many rows.
fn windows(files: &[Arc<RowFile>]) -> Vec<RangeInclusive<i64>> {
    let mut entries: Vec<&Entry> = files.iter().map(|file| &file.entry).collect();
    entries.sort_by_key(|entry| entry.min);
    let (mut starts, mut rows) = (vec![i64::MIN], 0);
    for entry in entries {
        if rows > 0 && rows + entry.rows > MAX_FILE_ROWS && starts.last() < Some(&entry.min) {
            starts.push(entry.min);
            rows = 0;
        }
        rows += entry.rows;
    }
    let ends = starts.iter().skip(1).map(|start| start - 1).chain([i64::MAX]);
    starts.iter().zip(ends).map(|(start, end)| *start..=end).collect()
}

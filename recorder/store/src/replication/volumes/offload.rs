//! The way of a volume (a partition of old data) out of this store.
//!
//! It is *begun* with an entry in `volumes.json`. Once flushes and compaction have given it files
//! of its own, it is *ready*, and can be *served* to a peer. When it is stored elsewhere, it is
//! *offloaded*: its local files are removed.

use std::collections::BTreeSet;
use std::fs::File;
use std::sync::Arc;

use super::local::Present;
use super::status::files_of_volume;
use crate::base::{Manifest, StoreError, WITH_VOLUMES};
use crate::engine::Shared;
use crate::index::{Content, Entry, FileKind, Item, TopicName, Volume, Volumes};
use crate::samples::SampleFile;

impl Shared {
    /// Puts all data before `until` that is in no volume yet into a new one.
    pub fn begin_volume(&self, id: u64, until: i64) -> Result<(), StoreError> {
        // IMPORTANT: the lock keeps other threads from changing the list while it is written.
        let _rewrite = self.rewrite_lock.foreground();
        // Once the volume is listed, a replica takes all earlier entries to be on disk, whichever
        // thread writes the list.
        self.sync()?;

        let volumes = {
            let mut state = self.state.lock();
            let volume = Volume { id, seq: state.journal.last_seq(), until, away: None };
            let is_new = Arc::make_mut(&mut state.tables.volumes).add(volume);
            if is_new {
                // No block spans two volumes.
                state.samples.close_blocks();
                // The volume is not ready before all of it is in files.
                state.samples.worker.request();
                state.flush.worker.request();
            }
            state.tables.volumes.clone()
        };

        // The file decides whether anything is left to do: an earlier call may have failed to write
        // it.
        if Volumes::read(&self.dir)? == *volumes {
            return Ok(());
        }
        // IMPORTANT: writes that a crash takes back are applied again under a new seq, and would be
        // in no volume.
        self.sync_to(volumes.iter().map(|volume| volume.seq).max().unwrap_or_default())?;
        // Older releases would merge files of different volumes.
        Manifest::raise(&*self.options.files, &self.dir, WITH_VOLUMES)?;
        volumes.write(&self.dir, &*self.options.files)?;

        self.wake_seal.notify_one();
        self.wake_flush.notify_one();
        self.wake_maintenance.notify_all();
        Ok(())
    }

    /// Opens and describes the files of a volume. Returns `None` if it is not ready.
    pub fn serve_volume(&self, id: u64) -> Result<Option<Vec<(Item, File)>>, StoreError> {
        if self.ready_volume(id).is_none() {
            return Ok(None);
        }

        // IMPORTANT: while the index is locked, no listed file is removed.
        let index = self.index.lock();
        let volumes = self.state.lock().tables.volumes.clone();
        let mut served = Vec::new();
        for entry in files_of_volume(&index.listing, &volumes, id) {
            let path = entry.path(&self.dir);
            let file = File::open(&path).map_err(StoreError::io(&path, "open"))?;
            served.push((self.describe_for_peer(entry)?, file));
        }
        Ok(Some(served))
    }

    fn describe_for_peer(&self, entry: Entry) -> Result<Item, StoreError> {
        let topics = match entry.kind {
            FileKind::Tables => Vec::new(),
            FileKind::Samples => self.topics_of(&*SampleFile::open(&self.dir, entry, false)?),
        };
        Ok(Item {
            number: entry.number,
            samples: entry.kind == FileKind::Samples,
            first: entry.min,
            last: entry.max,
            rows: entry.rows,
            bytes: entry.bytes,
            topics,
            tables: Default::default(),
            series: Default::default(),
        })
    }

    /// Removes the local files of a volume. Returns `false` if it is not ready.
    ///
    /// `export` has the files that a remote copy was made from, and that copy's content. With it,
    /// the result is also `false` if the files have changed since.
    pub fn offload(
        &self,
        id: u64,
        export: Option<(&Present, Content)>,
    ) -> Result<bool, StoreError> {
        let _rewrite = self.rewrite_lock.foreground();
        let Some(ready) = self.ready_volume(id) else { return Ok(false) };
        let mut volumes = Volumes::clone(&self.state.lock().tables.volumes);
        let mut content = ready.content;
        if let Some((exported, remote_content)) = export {
            let current_files = files_of_volume(&self.index.lock().listing, &volumes, id);
            if current_files != exported.entries {
                return Ok(false);
            }
            content = remote_content;
        }

        // IMPORTANT: `volumes.json` goes before the index, so that a crash leaves obsolete files
        // and not a gap.
        volumes.set(id, Some(content));
        volumes.write(&self.dir, &*self.options.files)?;
        let volumes = Arc::new(volumes);
        self.publish(
            |listing| listing.parts.retain(|entry| !volumes.is_away(entry)),
            |tables| tables.volumes = volumes.clone(),
        )?;
        self.mark_expired_offloaded()?;
        Ok(true)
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

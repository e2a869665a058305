//! Beginning volumes, giving them away and taking them back.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{Content, Item, Loans, Present, Removal, TopicName, Volume, VolumeState, Volumes};
use crate::agree::sum;
use crate::block::encode::Sealed;
use crate::catalog::TopicMeta;
use crate::files::sync_names;
use crate::manifest::{Manifest, WITH_VOLUMES};
use crate::samples::SampleFile;
use crate::store::state::Shared;
use crate::tables::index::{Entry, Kind, Known, PARTS};
use crate::tables::{FULL, File, Turn};
use crate::{Store, StoreError};

impl Store {
    /// Puts everything before `until` that is in no volume yet into a new one. Nothing happens if the number is known,
    /// or if the last volume goes as far. The files follow in the background: see [`Self::volumes`].
    ///
    /// # Errors
    /// The disk refuses. It may be tried again.
    pub fn begin_volume(&self, id: u64, until: i64) -> Result<(), StoreError> {
        let shared = &self.shared;
        // IMPORTANT: the list must not change while somebody else writes it.
        let _turn = Turn::wait(shared);
        let volumes = {
            let mut state = shared.state.lock();
            let volume = Volume { id, seq: state.next_seq - 1, until, away: None };
            if Arc::make_mut(&mut state.tables.volumes).add(volume) {
                // A block has nothing of two volumes.
                let open = state.series.iter_mut().flat_map(|series| series.open.drain(..));
                let open: Vec<_> = open.collect();
                state.full.extend(open);
                // Nobody can rely on it before all of it is in files.
                state.seal_wanted += 1;
                state.flush_wanted += 1;
            }
            state.tables.volumes.clone()
        };
        if Volumes::read(&shared.dir)? == *volumes {
            return Ok(());
        }
        // IMPORTANT: what a crash takes back comes again under another seq, and would be in no volume.
        shared.sync_to(volumes.iter().map(|volume| volume.seq).max().unwrap_or_default())?;
        // Older releases would put files of several volumes together.
        Manifest::raise(&*shared.options.files, &shared.dir, WITH_VOLUMES)?;
        volumes.write(&shared.dir, &*shared.options.files)?;
        shared.seal.notify_one();
        shared.flush.notify_one();
        shared.merge.notify_all();
        Ok(())
    }

    /// All volumes, the oldest first.
    pub fn volumes(&self) -> Vec<VolumeState> {
        self.shared.volumes()
    }

    /// Where the next volume has so many bytes if it ends there, at latest at a time. `None` if there is less.
    pub fn next_volume(&self, latest: i64, enough: u64) -> Option<i64> {
        let index = self.shared.index.lock();
        let volumes = self.shared.state.lock().tables.volumes.clone();
        let last = volumes.iter().last().map_or(i64::MIN, |last| last.until);
        let parts = index.listing.parts.iter().filter(|entry| entry.max < latest);
        let mut free: Vec<&Entry> =
            parts.filter(|entry| volumes.of_file(entry).is_none()).collect();
        free.sort_by_key(|entry| entry.max);
        let mut bytes = 0;
        let end = free.into_iter().find(|entry| {
            bytes += entry.bytes;
            bytes >= enough && entry.max >= last
        });
        end.map(|entry| entry.max + 1)
    }

    /// Whether anything that is in no volume yet may be from before a time.
    pub fn has_before(&self, time: i64) -> bool {
        let index = self.shared.index.lock();
        let volumes = self.shared.state.lock().tables.volumes.clone();
        let mut parts = index.listing.parts.iter();
        parts.any(|entry| entry.min < time && volumes.of_file(entry).is_none())
    }

    /// Counts changes of rows and samples that were there already. What was copied while it grew may lack one.
    pub fn changed(&self) -> u64 {
        self.shared.changed.load(Ordering::Acquire)
    }

    /// The files of a volume, each open, if they are here and have nothing else. They can be read as long as they are open.
    ///
    /// # Errors
    /// A file cannot be opened.
    pub fn lend(&self, id: u64) -> Result<Option<Vec<(Item, std::fs::File)>>, StoreError> {
        let shared = &self.shared;
        if !shared.volumes().iter().any(|own| own.volume.id == id && own.is_ready) {
            return Ok(None);
        }
        // IMPORTANT: no file that is listed goes while this is held.
        let index = shared.index.lock();
        let volumes = shared.state.lock().tables.volumes.clone();
        let own = |entry: &&Entry| volumes.of_file(entry).is_some_and(|volume| volume.id == id);
        let lend = |entry: &Entry| {
            let path = entry.path(&shared.dir);
            let file = std::fs::File::open(&path).map_err(StoreError::io(&path, "open"))?;
            let topics = match entry.kind {
                Kind::Tables => Vec::new(),
                Kind::Samples => shared.topics_of(&*SampleFile::open(&shared.dir, *entry, false)?),
            };
            let Entry { number, min: first, max: last, rows, bytes, .. } = *entry;
            let samples = entry.kind == Kind::Samples;
            let (tables, series) = Default::default();
            Ok((Item { number, samples, first, last, rows, bytes, topics, tables, series }, file))
        };
        index.listing.parts.iter().filter(own).map(lend).collect::<Result<_, _>>().map(Some)
    }

    /// Lets go of a volume that others keep. `false` if it is not ready.
    ///
    /// # Errors
    /// The disk refuses. It may be tried again.
    pub fn give_away(&self, id: u64) -> Result<bool, StoreError> {
        self.give(id, None)
    }

    /// The same for a volume that somebody has as it was when it was opened, with this content. `false` if its files have changed
    /// since.
    ///
    /// # Errors
    /// As for [`Self::give_away`].
    pub fn give_away_as(&self, known: &Present, content: Content) -> Result<bool, StoreError> {
        self.give(known.volume.id, Some((known, content)))
    }

    fn give(&self, id: u64, known: Option<(&Present, Content)>) -> Result<bool, StoreError> {
        let shared = &self.shared;
        let _turn = Turn::wait(shared);
        let all = shared.volumes();
        let Some(own) = all.iter().find(|own| own.volume.id == id && own.is_ready) else {
            return Ok(false);
        };
        let files = &*shared.options.files;
        let mut volumes = Volumes::clone(&shared.state.lock().tables.volumes);
        let mut content = own.content;
        if let Some((known, told)) = known {
            content = told;
            let index = shared.index.lock();
            let is_own = |entry: &&Entry| volumes.of_file(entry).is_some_and(|it| it.id == id);
            if !index.listing.parts.iter().filter(is_own).eq(&known.entries) {
                return Ok(false);
            }
        }
        volumes.set(id, Some(content));
        // IMPORTANT: first, so that a crash leaves files that do not count, and no gap.
        volumes.write(&shared.dir, files)?;
        let new = Arc::new(volumes);
        let gone = new.clone();
        shared.publish(
            |listing| listing.parts.retain(|entry| !gone.is_away(entry)),
            |tables| tables.volumes = new,
        )?;
        Ok(true)
    }

    /// Gives up a volume that nobody has any more: questions no longer ask for it.
    ///
    /// # Errors
    /// The disk refuses. It may be tried again.
    pub fn give_up(&self, id: u64) -> Result<(), StoreError> {
        let _turn = Turn::wait(&self.shared);
        self.shared.set_away(id, Content::default())
    }

    /// Lets somebody remove what nobody wants any more from a volume that is not here. `remove` says what it has then.
    ///
    /// # Errors
    /// The disk refuses, or whatever `remove` says.
    pub fn thin_out<E: From<StoreError>>(
        &self,
        id: u64,
        remove: impl FnOnce() -> Result<Content, E>,
    ) -> Result<(), E> {
        let _turn = Turn::wait(&self.shared);
        Ok(self.shared.set_away(id, remove()?)?)
    }

    /// Makes own files of those that others lend, so that the volume is here. `changed` is what [`Self::changed`] said
    /// before they were asked for. `false` if something has changed since: then they have to be asked again.
    ///
    /// # Errors
    /// The disk refuses, or a lender does not answer any more.
    pub fn take_back(&self, id: u64, loans: &Loans, changed: u64) -> Result<bool, StoreError> {
        let shared = &self.shared;
        let volumes = shared.state.lock().tables.volumes.clone();
        let Some(volume) = volumes.get(id).filter(|volume| volume.away.is_some()) else {
            return Ok(true);
        };
        let mut entries = Vec::new();
        let copied = self.copy(volume, loans, &mut entries);
        let known = copied.inspect_err(|_| shared.discard(&entries))?;
        let _turn = Turn::wait(shared);
        if self.changed() != changed || shared.abandoned.load(Ordering::Acquire) {
            shared.discard(&entries);
            return Ok(false);
        }
        let mut volumes = Volumes::clone(&shared.state.lock().tables.volumes);
        volumes.set(id, None);
        let new = entries.clone();
        // Until the volumes say that they count, they do not.
        shared.publish(
            |listing| {
                listing.parts.extend(new);
                listing.know(known);
            },
            |_| {},
        )?;
        if let Err(error) = volumes.write(&shared.dir, &*shared.options.files) {
            shared.publish(|listing| listing.parts.retain(|it| !entries.contains(it)), |_| {})?;
            return Err(error);
        }
        shared.state.lock().tables.volumes = volumes.into();
        Ok(true)
    }

    /// Writes the files of a volume, on disk when this returns, and not yet listed.
    fn copy(
        &self,
        volume: &Volume,
        loans: &Loans,
        entries: &mut Vec<Entry>,
    ) -> Result<Vec<Known>, StoreError> {
        let shared = &self.shared;
        let mut tables = BTreeMap::new();
        let files = loans.iter().filter(|loan| !loan.item.samples);
        let files: Vec<Arc<File>> =
            files.map(|loan| File::borrowed(loan.entry(volume.seq), loan)).collect();
        // IMPORTANT: of files that share times, the later one counts. Here all have one seq, so none may share any.
        for times in windows(&files) {
            let within = files.iter().filter(|file| file.touches(*times.start(), *times.end()));
            let within: Vec<Arc<File>> = within.cloned().collect();
            for file in &within {
                for table in file.open(&shared.registry, &shared.cache)?.tables() {
                    tables.insert(table.table().id, Known::of(table.table()));
                }
            }
            let stop = || shared.abandoned.load(Ordering::Acquire);
            let written =
                shared.join_rows(&within, &times, volume.seq, Vec::new(), |_| None, &stop)?;
            entries.extend(written.ok_or(StoreError::Closed)?);
        }
        for loan in loans.iter().filter(|loan| loan.item.samples) {
            let mut failed = None;
            let file = loan.samples(loan.entry(volume.seq), &mut |topic, named| {
                let known = self.series_of(topic, &named.point);
                known.map_err(|error| failed = Some(error)).ok()
            });
            let file = file.map_err(|error| failed.unwrap_or(error))?;
            let blocks = 0..file.directory.blocks.len();
            let blocks = blocks.map(|at| Ok((file.directory.blocks[at].series, file.copy(at)?)));
            let blocks = blocks.collect::<Result<Vec<_>, StoreError>>()?;
            let blocks: Vec<(u32, &Sealed)> =
                blocks.iter().map(|(series, sealed)| (*series, sealed)).collect();
            entries.extend(shared.write_samples(volume.seq, &[], &blocks)?);
        }
        if shared.options.fsync {
            let dir = shared.dir.join(PARTS);
            let synced = sync_names(&*shared.options.files, &shared.dir, &dir);
            synced.map_err(StoreError::io(&dir, "sync"))?;
        }
        Ok(tables.into_values().collect())
    }

    /// The number of a topic's series at a point.
    fn series_of(&self, topic: &TopicName, point: &str) -> Result<u32, StoreError> {
        let TopicName { name, type_name, keyed, sum } = topic;
        let meta = TopicMeta { keyed: *keyed, ..TopicMeta::raw(name.clone(), type_name.clone()) };
        let topic = self.topic_of(&meta, Some(*sum))?;
        Ok(self.shared.state.lock().series_at(topic, &point.into()))
    }
}

/// Ranges of time that get a file each, with not too many rows.
fn windows(files: &[Arc<File>]) -> Vec<RangeInclusive<i64>> {
    let mut entries: Vec<&Entry> = files.iter().map(|file| &file.entry).collect();
    entries.sort_by_key(|entry| entry.min);
    let (mut starts, mut rows) = (vec![i64::MIN], 0);
    for entry in entries {
        if rows > 0 && rows + entry.rows > FULL && starts.last() < Some(&entry.min) {
            starts.push(entry.min);
            rows = 0;
        }
        rows += entry.rows;
    }
    let ends = starts.iter().skip(1).map(|start| start - 1).chain([i64::MAX]);
    starts.iter().zip(ends).map(|(start, end)| *start..=end).collect()
}

impl Shared {
    /// Removes something from the volumes that are not here, and says how many rows and samples went. The caller sees to it that
    /// nobody else changes files meanwhile.
    pub fn remove_away(&self, what: &Removal<'_>) -> Result<u64, StoreError> {
        let tables = self.state.lock().tables.clone();
        let mut gone = 0;
        for (volume, before) in tables.volumes.away().filter(|(_, own)| what.touches(own)) {
            let Some(lender) = tables.borrowed.lender() else { break };
            let Content { first, last, .. } = before;
            let after = lender.remove(volume.id, what);
            let after = after.map_err(|what| StoreError::Unlent { first, last, what })?;
            let Some(after) = after.filter(|after| *after != before) else { continue };
            self.set_away(volume.id, after)?;
            gone += (before.rows + before.samples).saturating_sub(after.rows + after.samples);
        }
        Ok(gone)
    }

    /// Notes what a volume has that is not here.
    fn set_away(&self, id: u64, content: Content) -> Result<(), StoreError> {
        let mut volumes = Volumes::clone(&self.state.lock().tables.volumes);
        if volumes.get(id).is_some_and(|volume| volume.away.is_some()) {
            volumes.set(id, Some(content));
            volumes.write(&self.dir, &*self.options.files)?;
            let borrowed = {
                let tables = &mut self.state.lock().tables;
                tables.volumes = volumes.into();
                tables.borrowed.clone()
            };
            borrowed.forget(id);
        }
        Ok(())
    }

    fn volumes(&self) -> Vec<VolumeState> {
        let index = self.index.lock();
        let state = self.state.lock();
        let volumes = state.tables.volumes.clone();
        if volumes.iter().next().is_none() {
            return Vec::new();
        }
        // What is in memory may be of any volume that was begun since.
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

    /// The topics of a file, with what others know them by.
    fn topics_of(&self, file: &SampleFile) -> Vec<(u32, TopicName)> {
        let ids: BTreeSet<u32> = file.directory.series.iter().map(|named| named.topic).collect();
        let state = self.state.lock();
        let meta = |id: u32| Some((id, state.topics.get(id as usize)?.meta.clone()));
        let metas: Vec<_> = ids.into_iter().filter_map(meta).collect();
        drop(state);
        metas.into_iter().map(|(id, meta)| (id, TopicName::of(&meta))).collect()
    }
}

impl TopicName {
    /// Whether both have one name and type, however well that is known.
    pub(crate) fn is_called(&self, other: &Self) -> bool {
        (&self.name, &self.type_name, self.keyed) == (&other.name, &other.type_name, other.keyed)
    }

    /// What others know a topic by.
    pub fn of(meta: &TopicMeta) -> Self {
        let (name, type_name) = (meta.name.clone(), meta.type_name.clone());
        Self { name, type_name, keyed: meta.keyed, sum: sum(meta) }
    }
}

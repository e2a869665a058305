//! Moves old data from a recording to an object store.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use tidewire_store::Store;
use tidewire_store::volumes::Present;
use tidewire_table::Layer;

use crate::format::{rows, samples};
use crate::heads::Heads;
use crate::intent_log::IntentLog;
use crate::manifest::{Manifest, numbers};
use crate::owner::Owner;
use crate::reader::Tiers;
use crate::upload::{DAY, Upload, date, folder};
use crate::{ObjectStorage, TierError, replica, schema_object};

/// An interrupted move has to repeat at most about this much.
const TARGET_VOLUME_BYTES: u64 = 256 << 20;

/// How long compaction may take to split the files at the volume's boundary.
const SPLIT_TIMEOUT: Duration = Duration::from_secs(600);

/// The progress of a move.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Moved {
    /// Rows of tables.
    pub rows: u64,
    /// Samples of topics.
    pub samples: u64,
    pub objects: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The day that is being moved: `2026-12-24`.
    pub day: String,
}

/// A move that runs until nothing is left, or until it is cancelled.
pub struct Offloader<'a> {
    store: &'a Store,
    place: &'a ObjectStorage,
    is_cancelled: &'a dyn Fn() -> bool,
    progress: &'a mut dyn FnMut(&Moved),
    moved: Moved,
}

/// Moves everything before a time (ns since the Unix epoch) that is still in a recording. `progress` is called after each
/// object; the move stops once `is_cancelled` returns true. An interrupted move is resumed.
///
/// # Errors
/// The object store or the disk fails. What was not moved stays in the recording.
pub fn offload(
    store: &Store,
    place: &ObjectStorage,
    until: i64,
    is_cancelled: &dyn Fn() -> bool,
    progress: &mut dyn FnMut(&Moved),
) -> Result<Moved, TierError> {
    sweep(store)?;
    let mut sender = Offloader { store, place, is_cancelled, progress, moved: Moved::default() };
    loop {
        let mut local = store.volumes().into_iter().filter(|own| own.volume.away.is_none());
        let is_released = |id| store.replicator().is_none_or(|it| it.release_volume(id));
        match local.find(|own| own.volume.until <= until && is_released(own.volume.id)) {
            Some(own) => sender.volume(own.volume.id)?,
            None if begin(store, until)? => {}
            None => return Ok(sender.moved),
        }
    }
}

/// Assigns some old data to a new volume. `false` if there is none.
fn begin(store: &Store, until: i64) -> Result<bool, TierError> {
    let last = store.volumes().last().map(|last| (last.volume.id, last.volume.until));
    let (id, from) = last.unwrap_or((0, i64::MIN));
    let day_after = |time: i64| time.saturating_add(DAY - 1).div_euclid(DAY).saturating_mul(DAY);
    let end = store
        .next_volume(until, TARGET_VOLUME_BYTES)
        .map_or(until, |end| day_after(end).min(until));
    if end <= from || !store.has_before(end) {
        return Ok(false);
    }
    match store.replicator() {
        Some(cluster) => {
            let last = || store.volumes().last().map(|last| last.volume.until);
            Ok(cluster.begin_volume(end) && last() >= Some(end))
        }
        None => Ok(store.begin_volume(id + 1, end).map(|()| true)?),
    }
}

/// Removes objects that an interrupted move has left behind.
pub fn sweep(store: &Store) -> Result<(), TierError> {
    let tiers = Tiers::of(store.dir());
    let away: BTreeSet<u64> = {
        let all = store.volumes();
        all.iter().filter(|own| own.volume.away.is_some()).map(|own| own.volume.id).collect()
    };
    let _replacing = tiers.replacing.lock();
    for volume in IntentLog::volumes(store.dir())? {
        let manifest = Manifest::read(store.dir(), volume)?.filter(|_| away.contains(&volume));
        IntentLog::of(store.dir(), volume).clean_up(&tiers, manifest.as_ref());
        Heads::remove(store.dir(), volume, manifest.as_ref().map(|own| &*own.heads));
    }
    // A crash may have left a marker without its manifest.
    let known = [numbers(store.dir(), "json")?, numbers(store.dir(), "outdated")?].concat();
    for volume in known.into_iter().filter(|own| !away.contains(own)) {
        if let Err(error) = discard(&tiers, volume) {
            tracing::warn!("{error}; it will be retried");
        }
    }
    Ok(())
}

/// Deletes the objects of a volume that is local, or on other recorders.
pub fn discard(tiers: &Tiers, volume: u64) -> Result<(), TierError> {
    let mut place = None;
    if Manifest::path(&tiers.dir, volume).exists() && replica::is_member(&tiers.dir) {
        // No query or peer may read a partly deleted copy.
        replica::mark_outdated(&tiers.dir, volume)?;
    }
    if let Some(manifest) = Manifest::read(&tiers.dir, volume)? {
        let (place, owner) = (place.insert(tiers.place(&manifest.place)?), Owner::of(&tiers.dir)?);
        let mut names = manifest.objects.iter().map(|object| &object.name).chain([&manifest.name]);
        names.try_for_each(|name| owner.remove(place, name))?;
    }
    Heads::remove(&tiers.dir, volume, None);
    Manifest::remove(&tiers.dir, volume)?;
    place.map_or(Ok(()), |place| schema_object::prune(&tiers.dir, &place))
}

impl Offloader<'_> {
    fn resume(&self) -> Result<(), TierError> {
        if (self.is_cancelled)() { Err(TierError::Ended) } else { Ok(()) }
    }

    fn volume(&mut self, id: u64) -> Result<(), TierError> {
        let (tiers, before) = (Tiers::of(self.store.dir()), self.moved.clone());
        {
            // A correction may have recalled the volume since the sweep, and may still be removing its objects.
            let _replacing = tiers.replacing.lock();
            if Manifest::path(&tiers.dir, id).exists() {
                discard(&tiers, id)?;
            }
        }
        loop {
            let present = self.open(id)?;
            let mut upload = Upload::new(&tiers.dir, self.place, id, present.volume.seq)?;
            self.rows(&present, &mut upload)?;
            self.samples(&present, &mut upload)?;
            let manifest = upload.end(&tiers.dir)?;
            // IMPORTANT: from here on readers use the objects.
            let is_away = self.store.offload_volume_as(&present, manifest.content())?;
            IntentLog::of(&tiers.dir, id).clean_up(&tiers, Some(&manifest).filter(|_| is_away));
            if is_away {
                return Ok(());
            }
            // A delete or a compaction has changed the volume meanwhile.
            Heads::remove(&tiers.dir, id, None);
            Manifest::remove(&tiers.dir, id)?;
            self.moved = before.clone();
        }
    }

    /// Waits until the volume shares no file with other data.
    fn open(&self, id: u64) -> Result<Present, TierError> {
        let since = Instant::now();
        loop {
            self.resume()?;
            if let Some(present) = self.store.open_volume(id)? {
                return Ok(present);
            }
            // A cluster may have placed it on other recorders meanwhile.
            if self.store.volumes().iter().any(|it| it.volume.id == id && it.volume.away.is_some())
            {
                return Err(TierError::Ended);
            }
            if since.elapsed() > SPLIT_TIMEOUT {
                let volumes = self.store.volumes();
                let own = volumes.iter().find(|own| own.volume.id == id);
                return Err(TierError::Unready {
                    until: own.map(|own| date(own.volume.until)).unwrap_or_default(),
                });
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    fn rows(&mut self, present: &Present, upload: &mut Upload<'_>) -> Result<(), TierError> {
        for (table, layers) in &present.tables {
            let layout = rows::Layout::new(table, layers);
            let folder = folder(&self.store.catalog().title(&table.name));
            for day in days_of(layers)? {
                self.resume()?;
                rows::encode(&layout, table, layers, &times(day), None, &mut |encoded| {
                    upload.rows(&table.name, &folder, encoded)?;
                    self.report(upload);
                    Ok::<(), TierError>(())
                })?;
            }
        }
        Ok(())
    }

    fn samples(&mut self, present: &Present, upload: &mut Upload<'_>) -> Result<(), TierError> {
        for topic in &present.topics {
            for day in present.windows(topic, DAY)? {
                self.resume()?;
                samples::encode(present, topic, &times(day), &mut |encoded| {
                    upload.samples(&topic.meta, encoded)?;
                    self.report(upload);
                    Ok::<(), TierError>(())
                })?;
            }
        }
        Ok(())
    }

    fn report(&mut self, upload: &Upload<'_>) {
        let Some(object) = upload.objects.last() else { return };
        let (item, moved) = (&object.item, &mut self.moved);
        *(if item.samples { &mut moved.samples } else { &mut moved.rows }) += item.rows;
        moved.objects += 1;
        moved.bytes += item.bytes;
        moved.day = date(item.first);
        (self.progress)(moved);
    }
}

/// The time range of a day, by its number since the Unix epoch.
fn times(day: i64) -> RangeInclusive<i64> {
    let start = i128::from(day) * i128::from(DAY);
    let time = |time: i128| time.clamp(i64::MIN.into(), i64::MAX.into()) as i64;
    time(start)..=time(start + i128::from(DAY) - 1)
}

/// The numbers of the days on which some layers have rows.
fn days_of(layers: &[Layer]) -> Result<BTreeSet<i64>, TierError> {
    let mut days = BTreeSet::new();
    for layer in layers {
        let Layer::Part(part) = layer else { continue };
        for block in 0..part.blocks() {
            let (first, last) = part.block_times(block);
            let ends = [first.div_euclid(DAY), last.div_euclid(DAY)];
            days.extend(ends);
            if ends[1] - ends[0] > 1 {
                days.extend(part.block_rows(block)?.times.iter().map(|time| time.div_euclid(DAY)));
            }
        }
    }
    Ok(days)
}

//! Moves old data from a recording to an object store, and removes what interrupted moves leave.
//!
//! Data moves in *volumes*: a volume has all data before some time that no earlier one has.
//!
//! 1. The store begins a volume, and splits the files that straddle its end.
//! 2. Each table and topic is uploaded day by day, and read back.
//! 3. A manifest that lists the objects is written.
//! 4. The store marks the volume as *away*, and deletes its local files.
//!
//! Only the last step commits the move. After a crash before it, [`sweep`] deletes the objects.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use tidewire_store::Store;
use tidewire_store::volumes::{Present, Volume};
use tidewire_table::Layer;

use crate::format::{RowLayout, rows, samples};
use crate::heads::HeadsFile;
use crate::intent_log::IntentLog;
use crate::manifest::{MANIFEST_EXTENSION, Manifest, numbers};
use crate::owner::Owner;
use crate::reader::Tiers;
use crate::upload::{DAY_NS, Upload, date, folder};
use crate::{ObjectStorage, TierError, replica, schema_object};

/// An interrupted move has to repeat at most about this much.
const TARGET_VOLUME_BYTES: u64 = 256 << 20;

/// How long compaction may take to split the files at the volume's boundary.
const SPLIT_TIMEOUT: Duration = Duration::from_secs(600);
const SPLIT_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The progress of a move.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Moved {
    /// Rows of tables.
    pub rows: u64,
    /// Samples of topics.
    pub samples: u64,
    pub objects: u64,
    /// The size of the objects.
    pub bytes: u64,
    /// The day that is being moved: `2026-12-24`.
    pub day: String,
}

/// A move that runs until nothing is left, or until it is cancelled.
struct Offloader<'a> {
    store: &'a Store,
    storage: &'a ObjectStorage,
    is_cancelled: &'a dyn Fn() -> bool,
    progress: &'a mut dyn FnMut(&Moved),
    moved: Moved,
}

/// Moves everything before a time (ns since the Unix epoch) that is still in a recording.
/// `progress` is called after each object; the move stops once `is_cancelled` returns true. An
/// interrupted move is resumed.
///
/// # Errors
/// The object store or the disk fails. What was not moved stays in the recording.
pub fn offload(
    store: &Store,
    storage: &ObjectStorage,
    until: i64,
    is_cancelled: &dyn Fn() -> bool,
    progress: &mut dyn FnMut(&Moved),
) -> Result<Moved, TierError> {
    sweep(store)?;
    let mut offloader =
        Offloader { store, storage, is_cancelled, progress, moved: Moved::default() };
    loop {
        while let Some(id) = next_movable_volume(store, until) {
            offloader.move_volume(id)?;
        }
        if !begin_volume(store, until)? {
            return Ok(offloader.moved);
        }
    }
}

/// The oldest local volume that ends by `until`. In a cluster, it must also be released for this
/// replica to move.
fn next_movable_volume(store: &Store, until: i64) -> Option<u64> {
    store
        .volumes()
        .into_iter()
        .map(|state| state.volume)
        .filter(|volume| volume.away.is_none() && volume.until <= until)
        .map(|volume| volume.id)
        .find(|id| store.replication().is_none_or(|cluster| cluster.volumes.release_volume(*id)))
}

/// Assigns some data before `until` to a new volume. Returns `false` if there is none, or if the
/// cluster has not begun the volume.
fn begin_volume(store: &Store, until: i64) -> Result<bool, TierError> {
    let previous = last_volume(store);
    let start = previous.map_or(i64::MIN, |volume| volume.until);
    let end = match store.next_volume(until, TARGET_VOLUME_BYTES) {
        Some(full_at) => round_up_to_day(full_at).min(until),
        None => until,
    };
    if end <= start || !store.has_before(end) {
        return Ok(false);
    }

    if let Some(cluster) = store.replication() {
        let is_begun = cluster.volumes.begin_volume(end);
        return Ok(is_begun && last_volume(store).is_some_and(|volume| volume.until >= end));
    }
    let id = previous.map_or(1, |volume| volume.id + 1);
    store.begin_volume(id, end)?;
    Ok(true)
}

fn last_volume(store: &Store) -> Option<Volume> {
    store.volumes().last().map(|state| state.volume)
}

fn find_volume(store: &Store, id: u64) -> Option<Volume> {
    store.volumes().iter().map(|state| state.volume).find(|volume| volume.id == id)
}

/// The ids of the volumes that are in a tier or on other recorders, oldest first.
pub fn away_volumes(store: &Store) -> Vec<u64> {
    let volumes = store.volumes().into_iter().map(|state| state.volume);
    volumes.filter(|volume| volume.away.is_some()).map(|volume| volume.id).collect()
}

/// Removes objects that an interrupted move has left behind.
pub fn sweep(store: &Store) -> Result<(), TierError> {
    let tiers = Tiers::of(store.dir());
    let away = BTreeSet::from_iter(away_volumes(store));
    let _replacing = tiers.replacing.lock();

    for volume in IntentLog::volumes(store.dir())? {
        let manifest = Manifest::read(store.dir(), volume)?;
        // Only a volume that is away needs its objects.
        let kept = if away.contains(&volume) { manifest.as_ref() } else { None };
        IntentLog::of(store.dir(), volume).clean_up(&tiers, kept);
        HeadsFile::remove(store.dir(), volume, kept.map(|manifest| &*manifest.heads));
    }

    let mut with_files = numbers(store.dir(), MANIFEST_EXTENSION)?;
    // A crash may have left the marker of an outdated copy without its manifest.
    with_files.extend(numbers(store.dir(), replica::MARKER_EXTENSION)?);
    for volume in with_files.into_iter().filter(|volume| !away.contains(volume)) {
        if let Err(error) = discard(&tiers, volume) {
            tracing::warn!("{error}; it will be retried");
        }
    }
    Ok(())
}

/// Deletes the objects of a volume that is local, or on other recorders.
pub fn discard(tiers: &Tiers, volume: u64) -> Result<(), TierError> {
    if Manifest::path(&tiers.dir, volume).exists() && replica::is_member(&tiers.dir) {
        // No query or peer may read a partly deleted copy.
        replica::mark_outdated(&tiers.dir, volume)?;
    }

    let mut used_storage = None;
    if let Some(manifest) = Manifest::read(&tiers.dir, volume)? {
        let storage = tiers.storage(&manifest.place)?;
        let owner = Owner::of(&tiers.dir)?;
        for name in manifest.object_names() {
            owner.remove(&storage, name)?;
        }
        used_storage = Some(storage);
    }

    // The manifest goes after its objects, so that an interrupted deletion can be repeated.
    HeadsFile::remove(&tiers.dir, volume, None);
    Manifest::remove(&tiers.dir, volume)?;
    if let Some(storage) = used_storage {
        schema_object::prune(&tiers.dir, &storage)?;
    }
    Ok(())
}

impl Offloader<'_> {
    fn check_cancelled(&self) -> Result<(), TierError> {
        if (self.is_cancelled)() { Err(TierError::Ended) } else { Ok(()) }
    }

    /// Uploads a volume and commits the move. It starts over if the volume changes meanwhile.
    fn move_volume(&mut self, id: u64) -> Result<(), TierError> {
        let tiers = Tiers::of(self.store.dir());
        let moved_before = self.moved.clone();
        {
            // A correction may have recalled the volume since the sweep, and may still be removing
            // its objects.
            let _replacing = tiers.replacing.lock();
            if Manifest::path(&tiers.dir, id).exists() {
                discard(&tiers, id)?;
            }
        }

        loop {
            let present = self.open_when_split(id)?;
            let mut upload = Upload::new(&tiers.dir, self.storage, id, present.volume.seq)?;
            self.upload_rows(&present, &mut upload)?;
            self.upload_samples(&present, &mut upload)?;
            let manifest = upload.finish()?;

            // IMPORTANT: from here on readers use the objects.
            let is_away = self.store.offload_volume_as(&present, manifest.content())?;
            let kept = is_away.then_some(&manifest);
            IntentLog::of(&tiers.dir, id).clean_up(&tiers, kept);
            if is_away {
                return Ok(());
            }

            // A delete or a compaction has changed the volume meanwhile.
            HeadsFile::remove(&tiers.dir, id, None);
            Manifest::remove(&tiers.dir, id)?;
            self.moved = moved_before.clone();
        }
    }

    /// Waits until the volume shares no file with other data.
    fn open_when_split(&self, id: u64) -> Result<Present, TierError> {
        let since = Instant::now();
        loop {
            self.check_cancelled()?;
            if let Some(present) = self.store.open_volume(id)? {
                return Ok(present);
            }
            // A cluster may have placed it on other recorders meanwhile.
            if find_volume(self.store, id).is_some_and(|volume| volume.away.is_some()) {
                return Err(TierError::Ended);
            }
            if since.elapsed() > SPLIT_TIMEOUT {
                let until = find_volume(self.store, id).map(|volume| date(volume.until));
                return Err(TierError::Unready { until: until.unwrap_or_default() });
            }
            std::thread::sleep(SPLIT_POLL_INTERVAL);
        }
    }

    fn upload_rows(&mut self, present: &Present, upload: &mut Upload<'_>) -> Result<(), TierError> {
        for (table, layers) in &present.tables {
            let layout = RowLayout::new(table, layers);
            let folder = folder(&self.store.catalog().title(&table.name));
            for day in days_of(layers)? {
                self.check_cancelled()?;
                rows::encode(&layout, table, layers, &times_of_day(day), None, &mut |encoded| {
                    upload.put_rows(&table.name, &folder, encoded)?;
                    self.report(upload);
                    Ok::<(), TierError>(())
                })?;
            }
        }
        Ok(())
    }

    fn upload_samples(
        &mut self,
        present: &Present,
        upload: &mut Upload<'_>,
    ) -> Result<(), TierError> {
        for topic in &present.topics {
            for day in present.windows(topic, DAY_NS)? {
                self.check_cancelled()?;
                samples::encode(present, topic, &times_of_day(day), &mut |encoded| {
                    upload.put_samples(&topic.meta, encoded)?;
                    self.report(upload);
                    Ok::<(), TierError>(())
                })?;
            }
        }
        Ok(())
    }

    /// Counts the object that was just uploaded, and reports the progress.
    fn report(&mut self, upload: &Upload<'_>) {
        let Some(object) = upload.objects.last() else { return };
        let item = &object.item;
        let moved = &mut self.moved;
        if item.samples {
            moved.samples += item.rows;
        } else {
            moved.rows += item.rows;
        }
        moved.objects += 1;
        moved.bytes += item.bytes;
        moved.day = date(item.first);
        (self.progress)(moved);
    }
}

/// The time range of a day, by its number since the Unix epoch.
fn times_of_day(day: i64) -> RangeInclusive<i64> {
    // The first and the last day reach beyond an `i64`.
    let clamp = |time: i128| time.clamp(i64::MIN.into(), i64::MAX.into()) as i64;
    let start = i128::from(day) * i128::from(DAY_NS);
    clamp(start)..=clamp(start + i128::from(DAY_NS) - 1)
}

fn round_up_to_day(time: i64) -> i64 {
    time.saturating_add(DAY_NS - 1).div_euclid(DAY_NS).saturating_mul(DAY_NS)
}

/// The numbers of the days on which some layers have rows.
fn days_of(layers: &[Layer]) -> Result<BTreeSet<i64>, TierError> {
    let mut days = BTreeSet::new();
    for layer in layers {
        let Layer::Part(part) = layer else { continue };
        for block in 0..part.blocks() {
            let (first, last) = part.block_times(block);
            let first_day = first.div_euclid(DAY_NS);
            let last_day = last.div_euclid(DAY_NS);
            days.extend([first_day, last_day]);
            // A block is read only if it has days between those two, which may or may not have
            // rows.
            if last_day - first_day > 1 {
                let rows = part.block_rows(block)?;
                days.extend(rows.times.iter().map(|time| time.div_euclid(DAY_NS)));
            }
        }
    }
    Ok(days)
}

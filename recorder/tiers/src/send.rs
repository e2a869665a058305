//! Moving what is old from a recording to an object store.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use tidewire_store::Store;
use tidewire_store::volumes::Present;
use tidewire_table::Layer;

use crate::form::{rows, samples};
use crate::heads::Heads;
use crate::lend::Tiers;
use crate::load::{DAY, Load, date, folder};
use crate::manifest::{Manifest, numbers};
use crate::notes::Notes;
use crate::owner::Owner;
use crate::{Place, TierError, columns};

/// Bytes of a recording that move together: what is lost of an interrupted move is at most about that.
const ENOUGH: u64 = 256 << 20;

/// How long files may take to have nothing else than their volume.
const PATIENCE: Duration = Duration::from_secs(600);

/// What was moved, and how far it is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Moved {
    /// Rows of tables.
    pub rows: u64,
    /// Samples of topics.
    pub samples: u64,
    /// Objects.
    pub objects: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The day that is being moved: `2026-12-24`.
    pub day: String,
}

/// A move that goes on until there is nothing left to move, or somebody ends it.
pub struct Sender<'a> {
    store: &'a Store,
    place: &'a Place,
    ended: &'a dyn Fn() -> bool,
    told: &'a mut dyn FnMut(&Moved),
    moved: Moved,
}

/// Moves everything before a time (ns since the Unix epoch) that is still in a recording. `told` hears of each object; once `ended`
/// says so, it stops. A move that was interrupted goes on.
///
/// # Errors
/// The place or the disk refuses. What was not moved stays in the recording.
pub fn send(
    store: &Store,
    place: &Place,
    until: i64,
    ended: &dyn Fn() -> bool,
    told: &mut dyn FnMut(&Moved),
) -> Result<Moved, TierError> {
    sweep(store)?;
    let mut sender = Sender { store, place, ended, told, moved: Moved::default() };
    loop {
        let own = store.volumes().into_iter().find(|own| own.volume.away.is_none());
        match own.filter(|own| own.volume.until <= until) {
            Some(own) => sender.volume(own.volume.id)?,
            None if begin(store, until)? => {}
            None => return Ok(sender.moved),
        }
    }
}

/// Puts some of what is old into a volume. `false` if there is nothing.
fn begin(store: &Store, until: i64) -> Result<bool, TierError> {
    let last = store.volumes().last().map(|last| (last.volume.id, last.volume.until));
    let (id, from) = last.unwrap_or((0, i64::MIN));
    let day_after = |time: i64| time.saturating_add(DAY - 1).div_euclid(DAY).saturating_mul(DAY);
    let end = store.next_volume(until, ENOUGH).map_or(until, |end| day_after(end).min(until));
    if end <= from || !store.has_before(end) {
        return Ok(false);
    }
    store.begin_volume(id + 1, end)?;
    Ok(true)
}

/// Removes objects that an interrupted move has left behind.
pub fn sweep(store: &Store) -> Result<(), TierError> {
    let tiers = Tiers::of(store.dir());
    let away: BTreeSet<u64> = {
        let all = store.volumes();
        all.iter().filter(|own| own.volume.away.is_some()).map(|own| own.volume.id).collect()
    };
    let _replacing = tiers.replacing.lock();
    for volume in Notes::volumes(store.dir())? {
        let manifest = Manifest::read(store.dir(), volume)?.filter(|_| away.contains(&volume));
        Notes::of(store.dir(), volume).settle(&tiers, manifest.as_ref());
        Heads::remove(store.dir(), volume, manifest.as_ref().map(|own| &*own.heads));
    }
    for volume in numbers(store.dir(), "json")?.into_iter().filter(|own| !away.contains(own)) {
        if let Err(error) = discard(&tiers, volume) {
            tracing::warn!("{error}; it is tried again later");
        }
    }
    Ok(())
}

/// Removes the objects of a volume that is here.
pub fn discard(tiers: &Tiers, volume: u64) -> Result<(), TierError> {
    let mut place = None;
    if let Some(manifest) = Manifest::read(&tiers.dir, volume)? {
        let (place, owner) = (place.insert(tiers.place(&manifest.place)?), Owner::of(&tiers.dir)?);
        let mut names = manifest.objects.iter().map(|object| &object.name).chain([&manifest.name]);
        names.try_for_each(|name| owner.remove(place, name))?;
    }
    Heads::remove(&tiers.dir, volume, None);
    Manifest::remove(&tiers.dir, volume)?;
    place.map_or(Ok(()), |place| columns::prune(&tiers.dir, &place))
}

impl Sender<'_> {
    fn go_on(&self) -> Result<(), TierError> {
        if (self.ended)() { Err(TierError::Ended) } else { Ok(()) }
    }

    fn volume(&mut self, id: u64) -> Result<(), TierError> {
        let (tiers, before) = (Tiers::of(self.store.dir()), self.moved.clone());
        loop {
            let present = self.open(id)?;
            let mut load = Load::new(&tiers.dir, self.place, id, present.volume.seq)?;
            self.rows(&present, &mut load)?;
            self.samples(&present, &mut load)?;
            let manifest = load.end(&tiers.dir)?;
            // IMPORTANT: from here on readers ask for the objects.
            let is_away = self.store.give_away_as(&present, manifest.content())?;
            Notes::of(&tiers.dir, id).settle(&tiers, Some(&manifest).filter(|_| is_away));
            if is_away {
                return Ok(());
            }
            // Somebody has removed rows meanwhile, or joined files.
            Heads::remove(&tiers.dir, id, None);
            Manifest::remove(&tiers.dir, id)?;
            self.moved = before.clone();
        }
    }

    /// Waits until a volume has files of its own.
    fn open(&self, id: u64) -> Result<Present, TierError> {
        let since = Instant::now();
        loop {
            self.go_on()?;
            if let Some(present) = self.store.open_volume(id)? {
                return Ok(present);
            }
            if since.elapsed() > PATIENCE {
                let volumes = self.store.volumes();
                let own = volumes.iter().find(|own| own.volume.id == id);
                return Err(TierError::Unready {
                    until: own.map(|own| date(own.volume.until)).unwrap_or_default(),
                });
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    fn rows(&mut self, present: &Present, load: &mut Load<'_>) -> Result<(), TierError> {
        for (table, layers) in &present.tables {
            let shape = rows::Shape::new(table, layers);
            let folder = folder(&self.store.catalog().title(&table.name));
            for day in days_of(layers)? {
                self.go_on()?;
                rows::pack(&shape, table, layers, &times(day), None, &mut |made| {
                    load.rows(&table.name, &folder, made)?;
                    self.tell(load);
                    Ok::<(), TierError>(())
                })?;
            }
        }
        Ok(())
    }

    fn samples(&mut self, present: &Present, load: &mut Load<'_>) -> Result<(), TierError> {
        for topic in &present.topics {
            for day in present.windows(topic, DAY)? {
                self.go_on()?;
                samples::pack(present, topic, &times(day), &mut |made| {
                    load.samples(&topic.meta, made)?;
                    self.tell(load);
                    Ok::<(), TierError>(())
                })?;
            }
        }
        Ok(())
    }

    fn tell(&mut self, load: &Load<'_>) {
        let Some(object) = load.objects.last() else { return };
        let (item, moved) = (&object.item, &mut self.moved);
        *(if item.samples { &mut moved.samples } else { &mut moved.rows }) += item.rows;
        moved.objects += 1;
        moved.bytes += item.bytes;
        moved.day = date(item.first);
        (self.told)(moved);
    }
}

/// The times of a day by its number.
fn times(day: i64) -> RangeInclusive<i64> {
    let start = i128::from(day) * i128::from(DAY);
    let time = |time: i128| time.clamp(i64::MIN.into(), i64::MAX.into()) as i64;
    time(start)..=time(start + i128::from(DAY) - 1)
}

/// Numbers of the days that some rows are of.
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

//! Removing rows and samples from objects: what is left of an object becomes a new one.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidewire_store::TableName;
use tidewire_store::volumes::{Content, Removal};
use tidewire_table::part::Without;

use crate::form::{rows, samples};
use crate::heads::Heads;
use crate::lend::Tiers;
use crate::load::Load;
use crate::manifest::{Manifest, Object};
use crate::notes::Notes;
use crate::{Place, TierError, columns};

/// What becomes of an object.
enum Fate {
    Stays,
    Goes,
    /// It loses some of what it has.
    Shrinks,
}

/// Removes something from a volume, and says what that has then.
pub fn from(tiers: &Tiers, volume: u64, what: &Removal<'_>) -> Result<Content, TierError> {
    change(
        tiers,
        volume,
        &[],
        |object| fate(object, what),
        |load, object, manifest| shrink(tiers, load, object, manifest, what),
    )
}

/// Removes whole objects.
pub fn objects(
    tiers: &Tiers,
    volume: u64,
    goes: impl Fn(&Object) -> bool,
) -> Result<Content, TierError> {
    let fate = |object: &Object| if goes(object) { Fate::Goes } else { Fate::Stays };
    change(tiers, volume, &[], fate, |_, _, _| Ok(()))
}

/// Takes objects off the volume's list, and leaves them where they are.
pub fn forget(tiers: &Tiers, volume: u64, lost: &[Object]) -> Result<Content, TierError> {
    let fate = |object: &Object| if lost.contains(object) { Fate::Goes } else { Fate::Stays };
    change(tiers, volume, lost, fate, |_, _, _| Ok(()))
}

fn change(
    tiers: &Tiers,
    volume: u64,
    spared: &[Object],
    fate: impl Fn(&Object) -> Fate,
    mut shrink: impl FnMut(&mut Load<'_>, &Object, &Manifest) -> Result<(), TierError>,
) -> Result<Content, TierError> {
    let _replacing = tiers.replacing.lock();
    let before = tiers.manifest(volume)?;
    let (mut stays, mut shrinks, mut is_same) = (Vec::new(), Vec::new(), true);
    for object in &before.objects {
        match fate(object) {
            Fate::Stays => stays.push(object.clone()),
            Fate::Goes => is_same = false,
            Fate::Shrinks => shrinks.push(object),
        }
    }
    if is_same && shrinks.is_empty() {
        return Ok(before.content());
    }
    let place: Arc<Place> = tiers.place(&before.place)?;
    let mut load = Load::new(&tiers.dir, &place, volume, before.seq)?;
    for object in shrinks {
        shrink(&mut load, object, &before)?;
    }
    let heads = Heads::open(&tiers.dir, &before.heads);
    stays.iter().for_each(|object| load.keep(object, heads.as_ref()));
    let notes = Notes::of(&tiers.dir, volume);
    let old = before.objects.iter().filter(|it| !spared.contains(it)).map(|object| &*object.name);
    notes.add(&place, old.chain([&*before.name]))?;
    let after = load.end(&tiers.dir)?;
    notes.settle(tiers, Some(&after));
    columns::prune(&tiers.dir, &place)?;
    Ok(after.content())
}

fn table(object: &Object) -> Option<TableName> {
    object.item.tables.first().cloned().map(TableName::from)
}

fn fate(object: &Object, what: &Removal<'_>) -> Fate {
    let item = &object.item;
    let touches = |first: i64, last: i64| item.first <= last && item.last >= first;
    match what {
        Removal::Tables(which) if table(object).is_some_and(|own| which(&own)) => Fate::Goes,
        Removal::Rows { table: wanted, first, last, .. }
            if table(object).as_ref() == Some(wanted) && touches(*first, *last) =>
        {
            Fate::Shrinks
        }
        Removal::Samples { topic, first, last }
            if item.topics.iter().any(|(_, own)| own.name == *topic) && touches(*first, *last) =>
        {
            let all =
                (*first..=*last).contains(&item.first) && (*first..=*last).contains(&item.last);
            if all { Fate::Goes } else { Fate::Shrinks }
        }
        Removal::SomeSamples { topic, first, last, .. }
            if item.topics.iter().any(|(_, own)| own.name == *topic) && touches(*first, *last) =>
        {
            Fate::Shrinks
        }
        _ => Fate::Stays,
    }
}

fn shrink(
    tiers: &Tiers,
    load: &mut Load<'_>,
    object: &Object,
    manifest: &Manifest,
    what: &Removal<'_>,
) -> Result<(), TierError> {
    let place = tiers.place(&manifest.place)?;
    let damaged = |what: String| TierError::Damaged { object: place.of(&object.name), what };
    match what {
        Removal::Rows { series, first, last, .. } => {
            let file = tiers.far(manifest, object).file()?;
            let tables = rows::opened(file).map_err(|error| damaged(error.to_string()))?;
            for (table, layer) in tables {
                let own: BTreeSet<u32> = {
                    let known = table.series.read();
                    let tags = |tags: &Vec<(String, String)>| {
                        known.find(tags.iter().map(|(tag, value)| (&**tag, &**value)))
                    };
                    series.iter().filter_map(tags).collect()
                };
                let own: Vec<u32> = own.into_iter().collect();
                let without = Without { series: &own, times: *first..=*last };
                let (shape, all) =
                    (rows::Shape::new(&table, std::slice::from_ref(&layer)), i64::MIN..=i64::MAX);
                let folder = object.name.split('/').next().unwrap_or_default();
                rows::pack(&shape, &table, &[layer], &all, Some(&without), &mut |made| {
                    load.rows(&table.name, folder, made)
                })?;
            }
        }
        Removal::Samples { first, last, .. } | Removal::SomeSamples { first, last, .. } => {
            let bytes = object.fetch(&place)?;
            let (mut packer, mut some) = (None, Vec::new());
            let read = samples::unpack(bytes, &mut |meta, sample| {
                packer.get_or_insert_with(|| (samples::Packer::new(meta), meta.clone()));
                let is_spared = matches!(what, Removal::SomeSamples { which, .. } if !which(meta, &sample.info.point, &sample.payload));
                if is_spared || !(*first..=*last).contains(&sample.info.source_time) {
                    some.push(sample);
                }
            });
            read.map_err(|error| damaged(error.to_string()))?;
            if let Some((mut packer, meta)) = packer {
                let take = &mut |made| load.samples(&meta, made);
                for some in some.chunks(1 << 16) {
                    packer.add(some, take)?;
                }
                packer.end(take)?;
            }
        }
        Removal::Tables(_) => {}
    }
    Ok(())
}

impl From<rows::RowsError> for TierError {
    fn from(error: rows::RowsError) -> Self {
        match error {
            rows::RowsError::Table(error) => Self::Rows(error),
            rows::RowsError::Parquet(error) => Self::Parquet(error.to_string()),
        }
    }
}

impl From<samples::SamplesError> for TierError {
    fn from(error: samples::SamplesError) -> Self {
        match error {
            samples::SamplesError::Store(error) => Self::Store(error),
            samples::SamplesError::Parquet(error) => Self::Parquet(error.to_string()),
        }
    }
}

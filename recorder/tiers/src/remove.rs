//! Deletes rows and samples from objects: the rest of an object is rewritten as a new one.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidewire_store::TableName;
use tidewire_store::volumes::{Content, Removal};
use tidewire_table::part::Without;

use crate::format::{rows, samples};
use crate::heads::Heads;
use crate::intent_log::IntentLog;
use crate::manifest::{Manifest, Object};
use crate::reader::Tiers;
use crate::upload::Upload;
use crate::{ObjectStorage, TierError, schema_object};

/// The effect of a deletion on an object.
enum Effect {
    Unchanged,
    Deleted,
    Rewritten,
}

/// Applies a deletion to a volume, and returns the volume's new content.
pub fn from(tiers: &Tiers, volume: u64, what: &Removal<'_>) -> Result<Content, TierError> {
    change(
        tiers,
        volume,
        &[],
        |object| effect(object, what),
        |upload, object, manifest| shrink(tiers, upload, object, manifest, what),
    )
}

/// Removes whole objects.
pub fn objects(
    tiers: &Tiers,
    volume: u64,
    goes: impl Fn(&Object) -> bool,
) -> Result<Content, TierError> {
    let effect = |object: &Object| if goes(object) { Effect::Deleted } else { Effect::Unchanged };
    change(tiers, volume, &[], effect, |_, _, _| Ok(()))
}

/// Removes objects from the volume's manifest without deleting them.
pub fn forget(tiers: &Tiers, volume: u64, lost: &[Object]) -> Result<Content, TierError> {
    let effect =
        |object: &Object| if lost.contains(object) { Effect::Deleted } else { Effect::Unchanged };
    change(tiers, volume, lost, effect, |_, _, _| Ok(()))
}

fn change(
    tiers: &Tiers,
    volume: u64,
    spared: &[Object],
    effect: impl Fn(&Object) -> Effect,
    mut shrink: impl FnMut(&mut Upload<'_>, &Object, &Manifest) -> Result<(), TierError>,
) -> Result<Content, TierError> {
    let _replacing = tiers.replacing.lock();
    let before = tiers.manifest(volume)?;
    let (mut stays, mut shrinks, mut is_same) = (Vec::new(), Vec::new(), true);
    for object in &before.objects {
        match effect(object) {
            Effect::Unchanged => stays.push(object.clone()),
            Effect::Deleted => is_same = false,
            Effect::Rewritten => shrinks.push(object),
        }
    }
    if is_same && shrinks.is_empty() {
        return Ok(before.content());
    }
    let place: Arc<ObjectStorage> = tiers.place(&before.place)?;
    let mut upload = Upload::new(&tiers.dir, &place, volume, before.seq)?;
    for object in shrinks {
        shrink(&mut upload, object, &before)?;
    }
    let heads = Heads::open(&tiers.dir, &before.heads);
    stays.iter().for_each(|object| upload.keep(object, heads.as_ref()));
    let intent_log = IntentLog::of(&tiers.dir, volume);
    let old = before.objects.iter().filter(|it| !spared.contains(it)).map(|object| &*object.name);
    intent_log.add(&place, old.chain([&*before.name]))?;
    let after = upload.end(&tiers.dir)?;
    intent_log.clean_up(tiers, Some(&after));
    schema_object::prune(&tiers.dir, &place)?;
    Ok(after.content())
}

fn table(object: &Object) -> Option<TableName> {
    object.item.tables.first().cloned().map(TableName::from)
}

fn effect(object: &Object, what: &Removal<'_>) -> Effect {
    let item = &object.item;
    let touches = |first: i64, last: i64| item.first <= last && item.last >= first;
    match what {
        Removal::Tables(which) if table(object).is_some_and(|own| which(&own)) => Effect::Deleted,
        Removal::Rows { table: wanted, first, last, .. }
            if table(object).as_ref() == Some(wanted) && touches(*first, *last) =>
        {
            Effect::Rewritten
        }
        Removal::Samples { topic, first, last }
            if item.topics.iter().any(|(_, own)| own.name == *topic) && touches(*first, *last) =>
        {
            let all =
                (*first..=*last).contains(&item.first) && (*first..=*last).contains(&item.last);
            if all { Effect::Deleted } else { Effect::Rewritten }
        }
        Removal::SomeSamples { topic, first, last, .. }
            if item.topics.iter().any(|(_, own)| own.name == *topic) && touches(*first, *last) =>
        {
            Effect::Rewritten
        }
        _ => Effect::Unchanged,
    }
}

fn shrink(
    tiers: &Tiers,
    upload: &mut Upload<'_>,
    object: &Object,
    manifest: &Manifest,
    what: &Removal<'_>,
) -> Result<(), TierError> {
    let place = tiers.place(&manifest.place)?;
    let damaged = |what: String| TierError::Damaged { object: place.of(&object.name), what };
    match what {
        Removal::Rows { series, first, last, .. } => {
            let file = tiers.remote_object(manifest, object).file()?;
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
                let (layout, all) =
                    (rows::Layout::new(&table, std::slice::from_ref(&layer)), i64::MIN..=i64::MAX);
                let folder = object.name.split('/').next().unwrap_or_default();
                rows::encode(&layout, &table, &[layer], &all, Some(&without), &mut |encoded| {
                    upload.rows(&table.name, folder, encoded)
                })?;
            }
        }
        Removal::Samples { first, last, .. } | Removal::SomeSamples { first, last, .. } => {
            let bytes = object.fetch(&place)?;
            let (mut encoder, mut some) = (None, Vec::new());
            let read = samples::decode(bytes, &mut |meta, sample| {
                encoder.get_or_insert_with(|| (samples::Encoder::new(meta), meta.clone()));
                let is_spared = matches!(what, Removal::SomeSamples { which, .. } if !which(meta, &sample.info.point, &sample.payload));
                if is_spared || !(*first..=*last).contains(&sample.info.source_time) {
                    some.push(sample);
                }
            });
            read.map_err(|error| damaged(error.to_string()))?;
            if let Some((mut encoder, meta)) = encoder {
                let take = &mut |encoded| upload.samples(&meta, encoded);
                for some in some.chunks(1 << 16) {
                    encoder.add(some, take)?;
                }
                encoder.end(take)?;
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

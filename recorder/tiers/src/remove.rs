//! Deletes rows and samples from a volume that was moved to an object store.
//!
//! Objects never change. What remains of one is uploaded as a new object, a new manifest commits
//! the change, and only then are the old objects deleted.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use tidewire_idl::Sample;
use tidewire_store::TopicMeta;
use tidewire_store::volumes::{Content, Removal};
use tidewire_table::Table;
use tidewire_table::part::Without;

use crate::format::{ALL_TIMES, RowLayout, rows, samples};
use crate::heads::HeadsFile;
use crate::intent_log::IntentLog;
use crate::manifest::{Manifest, Object};
use crate::reader::Tiers;
use crate::upload::Upload;
use crate::{ObjectStorage, TierError, schema_object};

/// The remaining samples of an object are encoded in batches of this many.
const BATCH_SAMPLES: usize = 1 << 16;

/// What a change of its volume does to an object.
enum ObjectFate<'a> {
    Kept,
    Deleted,
    /// The manifest no longer lists the object, but it is not deleted.
    Forgotten,
    /// The object is replaced by what this deletion leaves of it.
    Rewritten(&'a Removal<'a>),
}

/// Applies a deletion to a volume, and returns the volume's new content.
pub fn apply(tiers: &Tiers, volume: u64, removal: &Removal<'_>) -> Result<Content, TierError> {
    change_volume(tiers, volume, |object| fate(object, removal))
}

/// Deletes whole objects, and returns the volume's new content.
pub fn delete_objects(
    tiers: &Tiers,
    volume: u64,
    selects: impl Fn(&Object) -> bool,
) -> Result<Content, TierError> {
    change_volume(tiers, volume, |object| {
        if selects(object) { ObjectFate::Deleted } else { ObjectFate::Kept }
    })
}

/// Removes objects from the volume's manifest without deleting them.
pub fn forget(tiers: &Tiers, volume: u64, lost: &[Object]) -> Result<Content, TierError> {
    change_volume(tiers, volume, |object| {
        if lost.contains(object) { ObjectFate::Forgotten } else { ObjectFate::Kept }
    })
}

fn change_volume<'a>(
    tiers: &Tiers,
    volume: u64,
    fate_of: impl Fn(&Object) -> ObjectFate<'a>,
) -> Result<Content, TierError> {
    let _replacing = tiers.replacing.lock();
    let old = tiers.manifest(volume)?;
    let fates: Vec<_> = old.objects.iter().map(|object| (object, fate_of(object))).collect();
    if fates.iter().all(|(_, fate)| matches!(fate, ObjectFate::Kept)) {
        return Ok(old.content());
    }

    let storage = tiers.storage(&old.place)?;
    let mut upload = Upload::new(&tiers.dir, &storage, volume, old.seq)?;
    for (object, fate) in &fates {
        if let ObjectFate::Rewritten(removal) = fate {
            let rewrite = ObjectRewrite { tiers, storage: &storage, manifest: &old, object };
            rewrite.upload_remainder(removal, &mut upload)?;
        }
    }
    let heads = HeadsFile::open(&tiers.dir, &old.heads);
    for (object, fate) in &fates {
        if matches!(fate, ObjectFate::Kept) {
            upload.keep(object, heads.as_ref());
        }
    }

    // The old objects are logged before the commit. The clean-up, now or after a crash, deletes
    // those that the current manifest does not list.
    let deletable = fates.iter().filter(|(_, fate)| !matches!(fate, ObjectFate::Forgotten));
    let names = deletable.map(|(object, _)| &*object.name).chain([&*old.name]);
    let intent_log = IntentLog::of(&tiers.dir, volume);
    intent_log.add(&storage, names)?;
    let new = upload.finish()?;
    intent_log.clean_up(tiers, Some(&new));
    schema_object::prune(&tiers.dir, &storage)?;
    Ok(new.content())
}

/// Decides from the manifest alone, so a rewritten object may turn out to lose nothing, or all.
fn fate<'a>(object: &Object, removal: &'a Removal<'a>) -> ObjectFate<'a> {
    if !may_affect(removal, object) {
        return ObjectFate::Kept;
    }
    let covers_object = match removal {
        Removal::Tables(_) => true,
        Removal::Samples { first, last, .. } => {
            *first <= object.item.first && object.item.last <= *last
        }
        Removal::Rows { .. } | Removal::SomeSamples { .. } => false,
    };
    if covers_object { ObjectFate::Deleted } else { ObjectFate::Rewritten(removal) }
}

fn may_affect(removal: &Removal<'_>, object: &Object) -> bool {
    let item = &object.item;
    let overlaps = |first: i64, last: i64| item.first <= last && item.last >= first;
    match *removal {
        Removal::Tables(selects) => object.table().is_some_and(|table| selects(&table)),
        Removal::Rows { table, first, last, .. } => {
            object.table().as_ref() == Some(table) && overlaps(first, last)
        }
        Removal::Samples { topic, first, last }
        | Removal::SomeSamples { topic, first, last, .. } => {
            item.topics.iter().any(|(_, stored)| stored.name == topic) && overlaps(first, last)
        }
    }
}

/// An object that is read in order to upload a part of it again.
struct ObjectRewrite<'a> {
    tiers: &'a Tiers,
    storage: &'a ObjectStorage,
    manifest: &'a Manifest,
    object: &'a Object,
}

impl ObjectRewrite<'_> {
    fn upload_remainder(
        &self,
        removal: &Removal<'_>,
        upload: &mut Upload<'_>,
    ) -> Result<(), TierError> {
        match *removal {
            Removal::Rows { series, first, last, .. } => {
                self.upload_rows_except(series, first..=last, upload)
            }
            Removal::Samples { first, last, .. } => {
                self.upload_samples_except(|_, _| true, first..=last, upload)
            }
            Removal::SomeSamples { first, last, which, .. } => {
                let selects = |meta: &TopicMeta, sample: &Sample| {
                    which(meta, &sample.info.point, &sample.payload)
                };
                self.upload_samples_except(selects, first..=last, upload)
            }
            // Nothing remains of a dropped table.
            Removal::Tables(_) => Ok(()),
        }
    }

    /// Leaves out the rows within `times` of the series that have one of the `tag_sets`.
    fn upload_rows_except(
        &self,
        tag_sets: &[Vec<(String, String)>],
        times: RangeInclusive<i64>,
        upload: &mut Upload<'_>,
    ) -> Result<(), TierError> {
        let file = self.tiers.remote_object(self.manifest, self.object).file()?;
        let tables = rows::open_tables(file).map_err(|error| self.damaged(&error))?;
        for (table, layer) in tables {
            let series = series_numbers(&table, tag_sets);
            let without = Without { series: &series, times: times.clone() };
            let layers = [layer];
            let layout = RowLayout::new(&table, &layers);
            rows::encode(&layout, &table, &layers, &ALL_TIMES, Some(&without), &mut |encoded| {
                upload.put_rows(&table.name, self.object.folder(), encoded)
            })?;
        }
        Ok(())
    }

    /// Leaves out the selected samples whose source times are within `times`.
    fn upload_samples_except(
        &self,
        selects: impl Fn(&TopicMeta, &Sample) -> bool,
        times: RangeInclusive<i64>,
        upload: &mut Upload<'_>,
    ) -> Result<(), TierError> {
        let bytes = self.object.fetch(self.storage)?;
        let mut remaining = Vec::new();
        let decoded = samples::decode(bytes, &mut |meta, sample| {
            let is_deleted = selects(meta, &sample) && times.contains(&sample.info.source_time);
            if !is_deleted {
                remaining.push(sample);
            }
        });
        let meta = decoded.map_err(|error| self.damaged(&error))?;

        let mut encoder = samples::SampleEncoder::new(&meta);
        let put = &mut |encoded| upload.put_samples(&meta, encoded);
        for batch in remaining.chunks(BATCH_SAMPLES) {
            encoder.add(batch, put)?;
        }
        encoder.flush(put)
    }

    fn damaged(&self, error: &dyn std::error::Error) -> TierError {
        TierError::Damaged { object: self.storage.of(&self.object.name), what: error.to_string() }
    }
}

/// The numbers of those series that a table has, ascending.
fn series_numbers(table: &Table, tag_sets: &[Vec<(String, String)>]) -> Vec<u32> {
    let series = table.series.read();
    let numbers: BTreeSet<u32> = tag_sets
        .iter()
        .filter_map(|tags| series.find(tags.iter().map(|(tag, value)| (&**tag, &**value))))
        .collect();
    numbers.into_iter().collect()
}

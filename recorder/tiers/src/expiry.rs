//! Applies a recording's retention to the volumes that it has moved to an object store.
//!
//! Only whole objects expire, so nothing is rewritten. An expired object stays while a rollup needs
//! it, or if it has the last sample of a *latched* topic, which late readers get however old it is.

use std::cell::LazyCell;
use std::collections::HashSet;

use tidewire_store::rollups::Expiring;
use tidewire_store::volumes::{SeriesSummary, Volume};
use tidewire_store::{Store, StoreReader, TableName};

use crate::manifest::{Manifest, Object};
use crate::reader::Tiers;
use crate::{TierError, remove, replica};

/// Removes objects that are wholly expired and rolled up. Those with the last sample of a latched
/// topic stay.
///
/// # Errors
/// The object store is unreachable, or writing to the disk fails.
pub fn expire(store: &Store) -> Result<(), TierError> {
    let volumes = store.volumes();
    let topics = store.topics_from(0);
    let latched: HashSet<&str> =
        topics.iter().filter(|topic| topic.is_latched()).map(|topic| &*topic.name).collect();

    for volume in volumes.iter().map(|state| &state.volume) {
        if !may_have_objects(store, volume) || replica::is_outdated(store.dir(), volume.id) {
            continue;
        }
        // Without a manifest, the volume is on other recorders of a cluster.
        let Some(manifest) = Manifest::read(store.dir(), volume.id)? else { continue };
        let candidates = expired_objects(store, volume, &manifest, &latched);
        if !candidates.is_empty() {
            remove_released(store, volume, &candidates)?;
        }
    }
    Ok(())
}

fn may_have_objects(store: &Store, volume: &Volume) -> bool {
    let Some(content) = volume.away else { return false };
    // After a snapshot the content is that of another replica, where more may have expired.
    content.rows + content.samples > 0 || store.is_replicated()
}

/// The names of the objects that are past their retention, and that no latched topic needs.
fn expired_objects<'a>(
    store: &Store,
    volume: &Volume,
    manifest: &'a Manifest,
    latched: &HashSet<&str>,
) -> HashSet<&'a String> {
    let reader = LazyCell::new(|| store.reader().ok());
    let mut names = HashSet::new();
    for object in &manifest.objects {
        if expiring(store, volume, object).is_none() {
            continue;
        }
        if latched.contains(&*object.title()) && has_last_sample(object, reader.as_ref()) {
            continue;
        }
        names.insert(&object.name);
    }
    names
}

/// Removes those candidates that the store releases. It refuses if a rollup still needs the rows,
/// for example.
fn remove_released(
    store: &Store,
    volume: &Volume,
    candidates: &HashSet<&String>,
) -> Result<(), TierError> {
    let tiers = Tiers::of(store.dir());
    store.prune_volume(volume.id, || {
        // The manifest and the retention may have changed since the candidates were chosen.
        let mut released = HashSet::new();
        for object in tiers.manifest(volume.id)?.objects {
            if !candidates.contains(&object.name) {
                continue;
            }
            let Some(rows) = expiring(store, volume, &object) else { continue };
            if store.release(&[rows])? {
                released.insert(object.name);
            }
        }
        remove::delete_objects(&tiers, volume.id, |object| released.contains(&object.name))
    })
}

/// Describes the rows or samples of an object, if all of them are past their retention.
fn expiring(store: &Store, volume: &Volume, object: &Object) -> Option<Expiring> {
    let table = object.table();
    let expired_before = match &table {
        Some(table) => store.table_expired_before(table),
        None => store.expired_before(&object.title()),
    };
    // A sample's age counts from its source time or its reception, whichever is later.
    let newest = object.item.last.max(object.head.received.unwrap_or(i64::MIN));
    if newest >= expired_before {
        return None;
    }

    Some(Expiring {
        is_topic: table.is_none(),
        table: table.unwrap_or_else(|| TableName::new(object.title())),
        times: object.item.first..object.item.last.saturating_add(1),
        seq: volume.seq,
    })
}

/// Whether an object has the last sample of a collection point. Without a reader that cannot be
/// ruled out.
fn has_last_sample(object: &Object, reader: Option<&StoreReader>) -> bool {
    let mut series = object.item.series.iter();
    series.any(|series| reader.is_none_or(|reader| !has_later_sample(reader, object, series)))
}

/// Whether a sample after those of `series` can be read. An error counts as no.
fn has_later_sample(reader: &StoreReader, object: &Object, series: &SeriesSummary) -> bool {
    let points = std::slice::from_ref(&series.point);
    let start = series.last.saturating_add(1);
    let later = reader.merged_at(&[object.title()], Some(points), Some(start), None);
    later.is_ok_and(|mut samples| matches!(samples.next(), Some(Ok(_))))
}

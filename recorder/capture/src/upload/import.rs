//! The last step of an upload: moves delivered chunks from the folder `uploads` into the store.
//!
//! A *chunk* has samples of one topic of a snapshot that another site took. They are stored as if
//! they had crossed the bridge *live*, when they were written: their collection points get the
//! site's name before them, and their writers are marked with that origin. The recording's list of
//! snapshots tracks which chunks have arrived.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_bus::origin::{Origin, point_at};
use tidewire_idl::{InstanceState, KeyReader, Sample, TypeDescriptor};
use tidewire_log::files::if_exists;
use tidewire_qos::Qos;
use tidewire_store::replication::restore::Part;
use tidewire_store::replication::{Change, Samples};
use tidewire_store::{Store, StoreError, StoreReader, TopicId, TopicMeta};

use super::chunk::{Chunk, ChunkHeader};
use super::duplicates::StoredSamples;
use super::error::UploadError;
use super::{inbox, requests};
use crate::snapshots::{ListedSnapshot, Snapshot, Upload, list};

/// Collection points that the list names for one upload. They are needed only for points without
/// their site's name.
const MAX_LISTED_POINTS: usize = 256;

/// Stores the samples of the chunks that were [delivered](super::deliver) to a recording, lists
/// their snapshots and removes the files. Returns the number of chunks. If there is none, the call
/// costs one listing of a folder.
///
/// A sample that the recording has already is skipped, whether an earlier import stored it or it
/// crossed a bridge live.
///
/// # Errors
/// The store refuses writes now. The remaining chunks stay for the next
/// call.
pub fn import(store: &Store) -> Result<usize, UploadError> {
    import_files(store, &inbox::delivered(store.dir())?, &|| false)
}

/// Imports these files, until `should_stop`.
pub(super) fn import_files(
    store: &Store,
    files: &[PathBuf],
    should_stop: &dyn Fn() -> bool,
) -> Result<usize, UploadError> {
    if files.is_empty() {
        return Ok(0);
    }

    let mut reader = store.reader_without_peers()?;
    let mut snapshots = list::all(store.dir())?;
    let mut imported = 0;
    for path in files {
        if should_stop() {
            break;
        }
        let Some(mut chunk) = inbox::read(path)? else { continue };

        // IMPORTANT: first the samples, then the list, then the file. After a crash between two
        // steps the chunk is imported again, and each step skips what it has done. In another order
        // the list could count samples that are lost.
        store_samples(store, &mut reader, &mut chunk)?;
        update_list(store.dir(), &mut snapshots, &chunk)?;
        if_exists(std::fs::remove_file(path)).map_err(UploadError::io(path, "remove"))?;
        imported += 1;
    }

    list::compact(store.dir())?;
    Ok(imported)
}

/// Gives the samples their collection points at this site, and returns once the new ones are on
/// disk.
fn store_samples(
    store: &Store,
    reader: &mut StoreReader,
    Chunk { header, samples }: &mut Chunk,
) -> Result<(), StoreError> {
    let Some(remote) = &header.topic else { return Ok(()) };
    if samples.is_empty() {
        return Ok(());
    }

    let meta = local_topic(store, remote, &header.site, samples);
    if let Some(log) = store.replicated_log() {
        log.commit_change(Change::Topic { meta: Box::new(meta.clone()) })?;
    }
    let topic = store.register_topic(&meta)?;

    // The search for duplicates needs a sync, since a reader sees only what is on disk.
    store.sync()?;
    reader.refresh()?;
    rename_points(reader, &meta, &header.site, samples);
    let mut stored = StoredSamples::read(reader, &meta.name, samples)?;

    let new: Vec<&Sample> = samples.iter().filter(|sample| !stored.claim(sample)).collect();
    store.note_arrival(&meta.name, samples);
    if store.is_replicated() {
        replicate(store, topic, &new)?;
    } else {
        append(store, topic, &new)?;
    }
    store.sync()?;

    tracing::debug!(
        site = header.site,
        id = header.id,
        index = header.index,
        topic = meta.name,
        samples = samples.len(),
        appended = new.len(),
        "imported a chunk"
    );
    Ok(())
}

fn append(store: &Store, topic: TopicId, samples: &[&Sample]) -> Result<(), StoreError> {
    for sample in samples {
        match store.append(topic, sample) {
            Err(error @ StoreError::TooLarge { .. }) => {
                tracing::warn!(%error, point = &*sample.info.point, "an uploaded sample is not recorded");
            }
            appended => drop(appended?),
        }
    }
    Ok(())
}

/// Old samples enter a cluster as those of a backup do: each group skips the ones that it has.
fn replicate(store: &Store, topic: TopicId, samples: &[&Sample]) -> Result<(), StoreError> {
    let mut encoded = Samples::default();
    for sample in samples {
        encoded.add(store, topic, sample)?;
    }
    if encoded.is_empty() {
        return Ok(());
    }
    store.restore_part(Part::Samples(encoded.into_bytes().into()))
}

/// The description of an uploaded topic in this recording. It extends what the recording knows of
/// the topic.
fn local_topic(store: &Store, remote: &TopicMeta, site: &str, samples: &[Sample]) -> TopicMeta {
    let mut meta = store.with_known_offers(TopicMeta {
        keyed: remote.keyed,
        // Registered without its type, the topic would lose the columns that it has here.
        descriptor: remote
            .descriptor
            .clone()
            .or_else(|| known_type(store, &remote.name, &remote.type_name)),
        ..TopicMeta::raw(&*remote.name, &*remote.type_name)
    });

    let offers = remote.offers();
    let mut writers = HashSet::new();
    for Sample { info, .. } in samples {
        let is_new_writer = writers.insert(info.writer);
        if !is_new_writer {
            continue;
        }

        let origin = Origin { site: site.into(), point: point_at(site, &info.point) };
        let offered = offers.all().get(offers.index_of(&info.writer));
        let mut qos = offered.cloned().unwrap_or_else(Qos::reliable);
        origin.announce(&mut qos);
        meta.add_writer(info.writer, &qos);
    }
    meta
}

/// The latest definition that this recording has for the type of an uploaded topic.
pub(super) fn known_type(store: &Store, topic: &str, type_name: &str) -> Option<TypeDescriptor> {
    let topics = store.topics_from(0);
    topics
        .iter()
        .rev()
        .filter(|known| known.name == topic && known.type_name == type_name)
        .find_map(|known| known.descriptor.clone())
}

/// Gives the samples the collection points that they would have here if they had crossed live.
fn rename_points(reader: &StoreReader, meta: &TopicMeta, site: &str, samples: &mut [Sample]) {
    let key_reader =
        if meta.keyed { meta.descriptor.as_ref().and_then(KeyReader::new) } else { None };
    let recorded_points =
        if key_reader.is_some() { recorded_points(reader, &meta.name) } else { Vec::new() };

    for sample in samples {
        let from_key = key_reader.as_ref().and_then(|key_reader| key_point(key_reader, sample));
        sample.info.point = match from_key {
            Some(point) => local_key_point(point, site, &recorded_points),
            None => point_at(site, &sample.info.point).into(),
        };
    }
}

/// The collection points that a topic has in this recording, in ascending order.
fn recorded_points(reader: &StoreReader, topic: &str) -> Vec<String> {
    let summary = reader.topics().into_iter().find(|summary| summary.meta.name == topic);
    summary.map(|summary| summary.points).unwrap_or_default()
}

/// The name at this site of a point that a key names. Some bridges leave such a point as it is
/// while only one site uses it, which the recorded points reveal.
fn local_key_point(point: Arc<str>, site: &str, recorded_points: &[String]) -> Arc<str> {
    let is_recorded = |name: &str| {
        recorded_points.binary_search_by(|recorded| recorded.as_str().cmp(name)).is_ok()
    };
    let with_site = point_at(site, &point);
    if is_recorded(&point) && !is_recorded(&with_site) { point } else { with_site.into() }
}

/// The value of the sample's key member `point`, if its type has one.
fn key_point(key_reader: &KeyReader, Sample { info, payload }: &Sample) -> Option<Arc<str>> {
    let point = key_reader.point(payload);
    if info.state == InstanceState::Alive {
        return point.ok()?.map(Arc::from);
    }

    // A dispose may lack its key, but the recorder has given it the point of its instance. So all
    // that matters is whether the type has such a member; `Ok(None)` says that it has none.
    let has_member = !matches!(point, Ok(None));
    has_member.then(|| info.point.clone())
}

/// Adds a chunk to its snapshot's line, unless it is counted there already.
fn update_list(
    dir: &Path,
    snapshots: &mut Vec<ListedSnapshot>,
    chunk: &Chunk,
) -> Result<(), UploadError> {
    let header = &chunk.header;
    let snapshot = find_or_add_snapshot(snapshots, header);
    let upload = snapshot.upload.get_or_insert_default();
    let is_new_chunk = upload.receive(header.index);
    if !is_new_chunk {
        // A crash may have come between the last line and the end of the request.
        return if snapshot.is_complete() { requests::note_answer(dir, snapshot) } else { Ok(()) };
    }

    for sample in &chunk.samples {
        if upload.points.len() < MAX_LISTED_POINTS && !upload.points.contains(&*sample.info.point) {
            upload.points.insert(sample.info.point.to_string());
        }
    }
    match &header.topic {
        Some(topic) => {
            for sample in &chunk.samples {
                snapshot.count(&topic.name, sample);
            }
        }
        None => upload.last_chunk = Some(header.index),
    }

    snapshot.outline.clone_from(&header.outline);
    list::put(dir, snapshot)?;
    if snapshot.is_complete() {
        let samples = snapshot.samples();
        tracing::info!(site = header.site, id = header.id, samples, "imported a snapshot");
        requests::note_answer(dir, snapshot)?;
    }
    Ok(())
}

fn find_or_add_snapshot<'a>(
    snapshots: &'a mut Vec<ListedSnapshot>,
    header: &ChunkHeader,
) -> &'a mut ListedSnapshot {
    let listed = snapshots
        .iter()
        .rposition(|snapshot| snapshot.id == header.id && snapshot.site() == Some(&*header.site));
    let position = listed.unwrap_or(snapshots.len());
    if listed.is_none() {
        snapshots.push(empty_snapshot(header).into());
    }
    &mut snapshots[position]
}

/// An uploaded snapshot of which nothing has arrived.
fn empty_snapshot(header: &ChunkHeader) -> Snapshot {
    Snapshot {
        id: header.id.clone(),
        start_ns: header.start_ns,
        end_ns: header.end_ns,
        trigger: header.trigger.clone(),
        state: header.state,
        upload: Some(Upload { site: header.site.clone(), ..Upload::default() }),
        ..Snapshot::default()
    }
}

//! The receiving side: moves delivered chunks into the store.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_bus::origin::{Origin, point_at};
use tidewire_idl::{InstanceState, KeyReader, Sample, TypeDescriptor};
use tidewire_log::files::if_exists;
use tidewire_qos::Qos;
use tidewire_store::{Store, StoreError, StoreReader, TopicMeta};

use super::chunk::{Chunk, ChunkHeader};
use super::duplicates::StoredSamples;
use super::error::UploadError;
use super::inbox;
use crate::snapshots::{Snapshot, Upload, list};

/// Collection points that the list names for one upload. They are needed only for points without their site's name.
const MAX_LISTED_POINTS: usize = 256;

/// Stores the samples of the chunks that were [delivered](super::deliver) to a recording, lists their snapshots and removes the
/// files. Returns the number of chunks. If there is none, the call costs one listing of a folder.
///
/// A sample that the recording has already is skipped, whether an earlier import stored it or it crossed a bridge live.
///
/// # Errors
/// The store refuses writes now, or belongs to a cluster. The remaining chunks stay for the next call.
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
    if store.is_replicated() {
        return Err(UploadError::Replicated { dir: inbox::folder(store.dir()) });
    }
    let mut reader = StoreReader::open(store.dir())?;
    let mut snapshots = list::all(store.dir())?;
    let mut imported = 0;
    for path in files.iter().take_while(|_| !should_stop()) {
        let Some(mut chunk) = inbox::read(path)? else { continue };
        // IMPORTANT: first the samples, then the list, then the file. After a crash between two steps the chunk is imported again,
        // and each step skips what it has done. In another order the list could count samples that are lost.
        store_samples(store, &mut reader, &mut chunk)?;
        update_list(store.dir(), &mut snapshots, &chunk)?;
        if_exists(std::fs::remove_file(path)).map_err(UploadError::io(path, "remove"))?;
        imported += 1;
    }
    list::compact(store.dir())?;
    Ok(imported)
}

/// Gives the samples their collection points at this site, and returns once the new ones are on disk.
fn store_samples(
    store: &Store,
    reader: &mut StoreReader,
    Chunk { header, samples }: &mut Chunk,
) -> Result<(), StoreError> {
    let Some(remote) = header.topic.as_ref().filter(|_| !samples.is_empty()) else { return Ok(()) };
    let meta = local_topic(store, remote, &header.site, samples);
    let topic = store.register_topic(&meta)?;
    // A reader sees only what is on disk.
    store.sync()?;
    reader.refresh()?;
    rename_points(reader, &meta, &header.site, samples);
    let mut stored = StoredSamples::read(reader, &meta.name, samples)?;
    let mut appended = 0;
    for sample in samples.iter().filter(|sample| !stored.claim(sample)) {
        match store.append(topic, sample) {
            Ok(_) => appended += 1,
            Err(error @ StoreError::TooLarge { .. }) => {
                tracing::warn!(%error, site = header.site, "an uploaded sample is not recorded");
            }
            Err(error) => return Err(error),
        }
    }
    store.sync()?;
    tracing::debug!(
        site = header.site,
        id = header.id,
        index = header.index,
        topic = meta.name,
        samples = samples.len(),
        appended,
        "imported a chunk"
    );
    Ok(())
}

/// The description of an uploaded topic in this recording. It extends what the recording knows of the topic.
fn local_topic(store: &Store, remote: &TopicMeta, site: &str, samples: &[Sample]) -> TopicMeta {
    let mut meta = store.with_known_offers(TopicMeta {
        keyed: remote.keyed,
        // Registered without its type, the topic would lose the columns that it has here.
        descriptor: remote.descriptor.clone().or_else(|| known_type(store, remote)),
        ..TopicMeta::raw(&*remote.name, &*remote.type_name)
    });
    let offers = remote.offers();
    let mut writers = HashSet::new();
    for info in samples.iter().map(|sample| &sample.info).filter(|it| writers.insert(it.writer)) {
        let origin = Origin { site: site.into(), point: point_at(site, &info.point) };
        let offered = offers.all().get(offers.index_of(&info.writer));
        let mut qos = offered.cloned().unwrap_or_else(Qos::reliable);
        origin.announce(&mut qos);
        meta.add_writer(info.writer, &qos);
    }
    meta
}

fn known_type(store: &Store, remote: &TopicMeta) -> Option<TypeDescriptor> {
    let topics = store.topics_from(0);
    let mut same = topics
        .iter()
        .rev()
        .filter(|known| known.name == remote.name && known.type_name == remote.type_name);
    same.find_map(|known| known.descriptor.clone())
}

/// Gives the samples the collection points that they would have here if they had crossed live.
fn rename_points(reader: &StoreReader, meta: &TopicMeta, site: &str, samples: &mut [Sample]) {
    let key = if meta.keyed { meta.descriptor.as_ref().and_then(KeyReader::new) } else { None };
    let mut recorded_points = Vec::new();
    if key.is_some() {
        let topic = reader.topics().into_iter().find(|topic| topic.meta.name == meta.name);
        recorded_points = topic.map(|topic| topic.points).unwrap_or_default();
    }
    for sample in samples {
        let Some(point) = key.as_ref().and_then(|key| key_point(key, sample)) else {
            sample.info.point = point_at(site, &sample.info.point).into();
            continue;
        };
        // Some bridges leave a key's point as it is while only one site uses it.
        let at_site = point_at(site, &point);
        let is_recorded =
            |name: &str| recorded_points.binary_search_by(|it| (**it).cmp(name)).is_ok();
        let stays_bare = is_recorded(&point) && !is_recorded(&at_site);
        sample.info.point = if stays_bare { point } else { at_site.into() };
    }
}

/// The value of the sample's key member `point`, if its type has one.
fn key_point(key: &KeyReader, Sample { info, payload }: &Sample) -> Option<Arc<str>> {
    let point = key.point(payload);
    if info.state == InstanceState::Alive {
        return point.ok()?.map(Arc::from);
    }
    // A dispose may lack its key, but the recorder has given it the point of its instance.
    let has_member = !matches!(point, Ok(None));
    has_member.then(|| info.point.clone())
}

/// Adds a chunk to its snapshot's line, unless it is counted there already.
fn update_list(dir: &Path, snapshots: &mut Vec<Snapshot>, chunk: &Chunk) -> Result<(), StoreError> {
    let header = &chunk.header;
    let known =
        snapshots.iter().rposition(|it| it.id == header.id && it.site() == Some(&*header.site));
    let position = known.unwrap_or_else(|| {
        snapshots.push(describe(header));
        snapshots.len() - 1
    });
    let snapshot = &mut snapshots[position];
    let upload = snapshot.upload.get_or_insert_default();
    if !upload.receive(header.index) {
        return Ok(());
    }
    for sample in &chunk.samples {
        if upload.points.len() < MAX_LISTED_POINTS && !upload.points.contains(&*sample.info.point) {
            upload.points.insert(sample.info.point.to_string());
        }
    }
    match &header.topic {
        Some(topic) => chunk.samples.iter().for_each(|sample| snapshot.count(&topic.name, sample)),
        None => upload.last_chunk = Some(header.index),
    }
    list::put(dir, snapshot)?;
    if snapshot.is_complete() {
        let samples = snapshot.samples();
        tracing::info!(site = header.site, id = header.id, samples, "imported a snapshot");
    }
    Ok(())
}

/// An uploaded snapshot of which nothing has arrived.
fn describe(header: &ChunkHeader) -> Snapshot {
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

//! Exports topics of a recording to an MCAP file or a ROS 2 bag.
//!
//! This selects the samples and reports those that MCAP cannot hold. `exporter` writes the others.
//! A *latched* topic, such as `/tf_static`, is one whose last samples stay valid.

use std::collections::BTreeMap;
use std::io::BufWriter;
use std::path::Path;
use std::sync::Arc;

use mcap::WriteOptions;
use tidewire_idl::{InstanceState, Sample, SampleInfo};
use tidewire_qos::names::{self, ROS_GRAPH};
use tidewire_store::{Offers, StoreReader, TopicMeta};

use super::channel_type::has_only_bytes;
use super::exporter::McapExporter;
use super::extras;
use super::metadata::BagMetadata;
use crate::{Draft, FilesError, LeftOut, PROGRESS_INTERVAL};

const WRITE_BUFFER_BYTES: usize = 1 << 20;

/// What to write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Export {
    /// If this is empty, all topics but the discovery data of ROS 2 are written.
    pub topics: Vec<String>,
    /// The first time in the reader's [order](StoreReader::set_order), in ns since the Unix epoch.
    /// Latched topics of ROS 2 begin with their last samples before it.
    pub start: Option<i64>,
    /// The exclusive end.
    pub end: Option<i64>,
}

/// What was written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exported {
    /// Messages in the file.
    pub messages: u64,
    /// What the file cannot hold, and what it holds in another form.
    pub left_out: Vec<LeftOut>,
}

/// Writes topics of a recording in time order, with the attachments and metadata of the files that
/// their messages were imported from. The file gets its name when it is complete. `progress`
/// periodically receives the number of messages written.
///
/// # Errors
/// A topic does not exist, the recording cannot be read, or writing fails.
pub fn export(
    reader: &StoreReader,
    path: &Path,
    selection: &Export,
    progress: &mut dyn FnMut(u64),
) -> Result<Exported, FilesError> {
    export_points(reader, path, selection, None, progress)
}

/// Does [`export`] for the samples of some collection points, or of all.
///
/// # Errors
/// Those of [`export`].
#[doc(hidden)]
pub fn export_points(
    reader: &StoreReader,
    path: &Path,
    selection: &Export,
    points: Option<&[String]>,
    progress: &mut dyn FnMut(u64),
) -> Result<Exported, FilesError> {
    let topics = selected_topics(reader, selection);
    let (exported, _) = write_mcap(reader, path, &topics, selection, points, progress)?;
    Ok(exported)
}

/// Exports like [`export`], but as a bag of ROS 2: a folder with one MCAP file and `metadata.yaml`.
/// Topics that are not of ROS 2 are left out.
///
/// # Errors
/// It fails like [`export`], and also if the folder has files already.
pub fn export_bag(
    reader: &StoreReader,
    dir: &Path,
    selection: &Export,
    progress: &mut dyn FnMut(u64),
) -> Result<Exported, FilesError> {
    export_bag_of_points(reader, dir, selection, None, progress)
}

/// Does [`export_bag`] for the samples of some collection points, or of all.
///
/// # Errors
/// Those of [`export_bag`].
#[doc(hidden)]
pub fn export_bag_of_points(
    reader: &StoreReader,
    dir: &Path,
    selection: &Export,
    points: Option<&[String]>,
    progress: &mut dyn FnMut(u64),
) -> Result<Exported, FilesError> {
    let mut topics = selected_topics(reader, selection);
    let mut non_ros = reader.topics();
    non_ros.retain(|topic| !topic.meta.is_ros() && topics.contains(&topic.meta.name));
    topics.retain(|name| non_ros.iter().all(|topic| topic.meta.name != *name));
    if topics.is_empty() {
        let what = "a bag holds ROS 2 topics, and there are none: write an .mcap file";
        return Err(FilesError::unknown(dir, what));
    }

    if std::fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some()) {
        return Err(FilesError::unknown(dir, "the folder is not empty: name a new one"));
    }
    tidewire_log::output::create_dir_all(dir).map_err(FilesError::io("create", dir))?;

    let bag_name = dir.file_name().map_or("bag".into(), |name| name.to_string_lossy());
    let file_name = format!("{bag_name}_0.mcap");
    let (mut exported, metadata) =
        write_mcap(reader, &dir.join(&file_name), &topics, selection, points, progress)?;
    let yaml_path = dir.join("metadata.yaml");
    tidewire_log::output::write(&yaml_path, metadata.to_yaml(&file_name))
        .map_err(FilesError::io("write", &yaml_path))?;

    exported.left_out.extend(non_ros.iter().map(|topic| LeftOut {
        topic: topic.meta.name.clone(),
        messages: topic.alive,
        why: "a bag holds only ROS 2 topics".into(),
    }));
    Ok(exported)
}

/// Returns the recording's names for the selected topics. An unknown name stays as it is, so that
/// the scan reports it.
fn selected_topics(reader: &StoreReader, selection: &Export) -> Vec<String> {
    let recorded = reader.topics();
    let recorded_names = recorded.iter().map(|topic| &*topic.meta.name);
    if selection.topics.is_empty() {
        return recorded_names.filter(|name| *name != ROS_GRAPH).map(str::to_owned).collect();
    }
    let requested = selection.topics.iter();
    requested
        .map(|name| names::find(recorded_names.clone(), name).unwrap_or(name).to_owned())
        .collect()
}

fn write_mcap(
    reader: &StoreReader,
    path: &Path,
    topics: &[String],
    selection: &Export,
    points: Option<&[String]>,
    progress: &mut dyn FnMut(u64),
) -> Result<(Exported, BagMetadata), FilesError> {
    // Both lists have the order of `topics`.
    let metas = newest_metas(reader, topics);
    let offers: Vec<Offers> = metas
        .iter()
        .map(|meta| meta.as_deref().map(TopicMeta::offers).unwrap_or_default())
        .collect();

    let draft = Draft::seekable(path).map_err(FilesError::io("write", path))?;
    let file = draft.file().try_clone().map_err(FilesError::io("write", path))?;
    let writer = WriteOptions::new()
        .profile(profile(&metas, reader.dir()))
        .create(BufWriter::with_capacity(WRITE_BUFFER_BYTES, file))
        .map_err(FilesError::write(path))?;
    let mut exporter = McapExporter::new(writer, reader.dir());

    let mut exported = Exported::default();
    let mut left_out_counts: BTreeMap<(String, &str), u64> = BTreeMap::new();
    let mut merged = reader.merged_at(topics, points, selection.start, selection.end)?;
    let mut latched = latched_samples(reader, &metas, points, selection.start)?.into_iter();
    // The two are not chained, because the loop has to ask `merged` for the type of each sample.
    while let Some(item) = latched.next().map(Ok).or_else(|| merged.next()) {
        let (topic_index, sample) = item?;
        if let Some(why) = why_left_out(&sample.info) {
            *left_out_counts.entry((topics[topic_index].clone(), why)).or_default() += 1;
            continue;
        }
        let Some(newest) = &metas[topic_index] else { continue };
        let meta = meta_for_export(merged.last_type().unwrap_or(newest), newest);
        exporter.write(meta, &offers[topic_index], &sample).map_err(FilesError::write(path))?;

        exported.messages += 1;
        if exported.messages % PROGRESS_INTERVAL == 0 {
            progress(exported.messages);
        }
    }
    let (metadata, notes) = exporter.finish().map_err(FilesError::write(path))?;
    draft.finish().map_err(FilesError::io("write", path))?;

    for ((topic, why), messages) in left_out_counts {
        exported.left_out.push(LeftOut { topic, messages, why: why.into() });
    }
    exported.left_out.extend(notes.into_iter().map(LeftOut::remark));
    progress(exported.messages);
    Ok((exported, metadata))
}

/// Returns the current description of each topic, or `None` if the recording lacks the topic.
fn newest_metas(reader: &StoreReader, topics: &[String]) -> Vec<Option<Arc<TopicMeta>>> {
    let recorded = reader.topics();
    let metas = recorded.iter().map(|topic| &topic.meta);
    topics.iter().map(|name| metas.clone().find(|meta| meta.name == *name).cloned()).collect()
}

/// A channel has one schema, so a sample goes by the type that it was `recorded` with. One that was
/// recorded before the definition was known takes the `newest`.
fn meta_for_export<'m>(
    recorded: &'m Arc<TopicMeta>,
    newest: &'m Arc<TopicMeta>,
) -> &'m Arc<TopicMeta> {
    let was_undefined = recorded.descriptor.is_none() && recorded.type_name == newest.type_name;
    if was_undefined { newest } else { recorded }
}

/// The profile `ros2` promises that all channels are ROS 2 messages in CDR.
fn profile(metas: &[Option<Arc<TopicMeta>>], recording: &Path) -> &'static str {
    let is_ros = metas.iter().all(|meta| meta.as_ref().is_some_and(|meta| meta.is_ros()));
    // Imported messages of ROS 1 have the same kind of names, and get their own encoding back.
    let may_be_other =
        metas.iter().flatten().any(|meta| has_only_bytes(meta)) && extras::exist_in(recording);
    if is_ros && !metas.is_empty() && !may_be_other { "ros2" } else { "" }
}

fn why_left_out(info: &SampleInfo) -> Option<&'static str> {
    if info.state != InstanceState::Alive {
        return Some("MCAP cannot represent the end of an instance");
    }
    let is_too_early = info.reception_time < 0 || info.source_time < 0;
    is_too_early.then_some("MCAP has no times before 1970")
}

/// The last sample before `end` of each writer of some collection points.
fn latest_of_points(
    reader: &StoreReader,
    topic: &TopicMeta,
    points: &[String],
    end: i64,
) -> Result<Vec<Sample>, FilesError> {
    let mut latest: Vec<Sample> = Vec::new();
    for (_, sample) in reader.merged_at(&[&topic.name], Some(points), None, Some(end))?.flatten() {
        if sample.info.state == InstanceState::Alive {
            latest.retain(|earlier| earlier.info.writer != sample.info.writer);
            latest.push(sample);
        }
    }
    Ok(latest)
}

/// Returns the state of the latched ROS 2 topics at the start, as if it was received then. Each
/// sample comes with the index of its topic.
fn latched_samples(
    reader: &StoreReader,
    metas: &[Option<Arc<TopicMeta>>],
    points: Option<&[String]>,
    start: Option<i64>,
) -> Result<Vec<(usize, Sample)>, FilesError> {
    let Some(start) = start else { return Ok(Vec::new()) };
    let mut samples = Vec::new();
    for (topic_index, meta) in metas.iter().enumerate() {
        let Some(meta) = meta else { continue };
        if meta.is_ros() && meta.is_latched() {
            let latest = match points {
                None => reader.latest(meta, None, Some(start))?,
                Some(points) => latest_of_points(reader, meta, points, start)?,
            };
            for mut sample in latest {
                sample.info.reception_time = sample.info.reception_time.max(start);
                samples.push((topic_index, sample));
            }
        }
    }
    Ok(samples)
}

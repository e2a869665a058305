//! Exports topics of a recording to an MCAP file.

use std::collections::BTreeMap;
use std::io::BufWriter;
use std::path::Path;
use std::sync::Arc;

use mcap::WriteOptions;
use tidewire_idl::{InstanceState, Sample, SampleInfo};
use tidewire_qos::names::{self, ROS_GRAPH};
use tidewire_store::{Offers, StoreReader, TopicMeta};

use super::conversion::has_only_bytes;
use super::exporter::Exporter;
use super::extras;
use super::metadata::Metadata;
use crate::{Draft, FilesError, LeftOut, PROGRESS_INTERVAL};

/// What to write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Export {
    /// Topics; none: all but the discovery data of ROS 2.
    pub topics: Vec<String>,
    /// The first time in the reader's [order](StoreReader::set_order), in ns since the Unix epoch. Latched topics of ROS 2 begin with their
    /// last samples before it.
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

/// Writes topics of a recording in time order, with the attachments and metadata of the files that their messages were imported
/// from. The file gets its name when it is complete. `progress` periodically receives the number of messages written.
///
/// # Errors
/// A topic does not exist, the recording cannot be read, or writing fails.
pub fn export(
    reader: &StoreReader,
    path: &Path,
    what: &Export,
    progress: &mut dyn FnMut(u64),
) -> Result<Exported, FilesError> {
    write(reader, path, &chosen(reader, what), what, progress).map(|(written, _)| written)
}

/// The same as a bag of ROS 2: a folder with one MCAP file and `metadata.yaml`. Topics that are not of ROS 2 are left out.
///
/// # Errors
/// As [`export`], or the folder has files already.
pub fn export_bag(
    reader: &StoreReader,
    dir: &Path,
    what: &Export,
    progress: &mut dyn FnMut(u64),
) -> Result<Exported, FilesError> {
    let (mut topics, mut others) = (chosen(reader, what), reader.topics());
    others.retain(|it| !it.meta.is_ros() && topics.contains(&it.meta.name));
    topics.retain(|name| others.iter().all(|it| it.meta.name != *name));
    let refuse =
        |what: &str| Err(FilesError::Unknown { path: dir.to_owned(), what: what.to_owned() });
    if topics.is_empty() {
        return refuse("a bag holds ROS 2 topics, and there are none: write an .mcap file");
    }
    if std::fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some()) {
        return refuse("the folder is not empty: name a new one");
    }
    std::fs::create_dir_all(dir).map_err(FilesError::io("create", dir))?;
    let name =
        format!("{}_0.mcap", dir.file_name().map_or("bag".into(), |name| name.to_string_lossy()));
    let (mut written, metadata) = write(reader, &dir.join(&name), &topics, what, progress)?;
    let path = dir.join("metadata.yaml");
    std::fs::write(&path, metadata.to_yaml(&name)).map_err(FilesError::io("write", &path))?;
    let why = "a bag holds only ROS 2 topics";
    written.left_out.extend(others.iter().map(|it| LeftOut {
        topic: it.meta.name.clone(),
        messages: it.alive,
        why: why.into(),
    }));
    Ok(written)
}

fn chosen(reader: &StoreReader, what: &Export) -> Vec<String> {
    let all = reader.topics();
    let all = all.iter().map(|topic| &*topic.meta.name);
    match what.topics.is_empty() {
        true => all.filter(|name| *name != ROS_GRAPH).map(str::to_owned).collect(),
        false => what
            .topics
            .iter()
            .map(|name| names::find(all.clone(), name).unwrap_or(name).to_owned())
            .collect(),
    }
}

fn write(
    reader: &StoreReader,
    path: &Path,
    topics: &[String],
    what: &Export,
    progress: &mut dyn FnMut(u64),
) -> Result<(Exported, Metadata), FilesError> {
    let all = reader.topics();
    let metas = topics.iter().map(|name| all.iter().find(|topic| topic.meta.name == *name));
    let metas: Vec<Option<Arc<TopicMeta>>> =
        metas.map(|topic| topic.map(|topic| topic.meta.clone())).collect();
    let offers: Vec<Offers> =
        metas.iter().map(|meta| meta.as_ref().map(|it| it.offers()).unwrap_or_default()).collect();
    let draft = Draft::seekable(path).map_err(FilesError::io("write", path))?;
    let out = draft.file().try_clone().map_err(FilesError::io("write", path))?;
    let options = WriteOptions::new().profile(profile(&metas, reader.dir()));
    let writer = options.create(BufWriter::with_capacity(1 << 20, out));
    let mut exporter = Exporter::new(writer.map_err(FilesError::write(path))?, reader.dir());
    let mut written = Exported::default();
    let mut left: BTreeMap<(String, &str), u64> = BTreeMap::new();
    let mut merged = reader.merged_at(topics, None, what.start, what.end)?;
    let mut latched = latched(reader, &metas, what.start)?.into_iter();
    while let Some(item) = latched.next().map(Ok).or_else(|| merged.next()) {
        let (at, sample) = item?;
        if let Some(why) = why_left_out(&sample.info) {
            *left.entry((topics[at].clone(), why)).or_default() += 1;
            continue;
        }
        let Some(newest) = &metas[at] else { continue };
        let recorded = merged.last_type().unwrap_or(newest);
        // A channel has one schema. What was recorded before the definition was known takes the newest.
        let is_newest = recorded.type_name == newest.type_name
            && (recorded.descriptor.is_none() || Arc::ptr_eq(recorded, newest));
        let meta = if is_newest { newest } else { recorded };
        exporter.write(meta, &offers[at], &sample).map_err(FilesError::write(path))?;
        written.messages += 1;
        if written.messages % PROGRESS_INTERVAL == 0 {
            progress(written.messages);
        }
    }
    let (metadata, notes) = exporter.finish().map_err(FilesError::write(path))?;
    draft.finish().map_err(FilesError::io("write", path))?;
    for ((topic, why), messages) in left {
        written.left_out.push(LeftOut { topic, messages, why: why.into() });
    }
    for why in notes {
        written.left_out.push(LeftOut { topic: String::new(), messages: 0, why });
    }
    progress(written.messages);
    Ok((written, metadata))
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

/// The state of the latched ROS 2 topics at the start, as if it was received then.
fn latched(
    reader: &StoreReader,
    metas: &[Option<Arc<TopicMeta>>],
    start: Option<i64>,
) -> Result<Vec<(usize, Sample)>, FilesError> {
    let mut all = Vec::new();
    for (at, meta) in metas.iter().enumerate() {
        let Some((meta, start)) = meta.as_ref().zip(start) else { continue };
        if meta.is_ros() && meta.is_latched() {
            for mut sample in reader.latest(meta, None, Some(start))? {
                sample.info.reception_time = sample.info.reception_time.max(start);
                all.push((at, sample));
            }
        }
    }
    Ok(all)
}

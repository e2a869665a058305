//! Exports topics of a recording to an MCAP file.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::BufWriter;
use std::path::Path;
use std::sync::Arc;

use mcap::records::MessageHeader;
use mcap::{McapError, WriteOptions, Writer};
use tidewire_idl::{InstanceState, Sample};
use tidewire_qos::names::{self, ROS_GRAPH};
use tidewire_qos::{Qos, ros};
use tidewire_store::{Offers, StoreReader, TopicMeta};
use tidewire_types::ros::type_hash;

use super::metadata::Metadata;
use crate::{Draft, FilesError, LeftOut, PROGRESS_INTERVAL};

/// Keys of channel metadata: the recording's topic, type and collection point.
pub const TOPIC: &str = "dds_topic";
pub const TYPE: &str = "dds_type";
pub const POINT: &str = "point";

/// The metadata key, and the column of a ROS 2 bag, for the QoS of a topic's publishers.
pub const QOS: &str = "offered_qos_profiles";

/// The metadata key for the QoS of a channel's own publishers, if its topic has others. Readers of bags pair a channel with
/// its topic by [`QOS`], so that is the same in all of them.
pub const CHANNEL_QOS: &str = "channel_qos_profile";

/// The metadata key of a topic that was recorded from another site. A replay keeps such a topic from bridges.
pub const BRIDGED: &str = "bridged";

/// The hash of a ROS 2 type.
pub const HASH: &str = "topic_type_hash";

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
    /// What the file cannot hold.
    pub left_out: Vec<LeftOut>,
}

/// Writes topics of a recording in time order. The file gets its name when it is complete. `progress` periodically receives
/// the number of messages written.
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
    let is_ros = |meta: &Option<Arc<TopicMeta>>| meta.as_ref().is_some_and(|meta| meta.is_ros());
    let offers: Vec<Offers> =
        metas.iter().map(|meta| meta.as_ref().map(|it| it.offers()).unwrap_or_default()).collect();
    let mut metadata = Metadata::default();
    let profile = if !metas.is_empty() && metas.iter().all(is_ros) { "ros2" } else { "" };
    let draft = Draft::new(path).map_err(FilesError::io("write", path))?;
    let failed = |source: McapError| FilesError::Write { path: path.to_owned(), source };
    let options = WriteOptions::new().profile(profile);
    let out = draft.file().try_clone().map_err(FilesError::io("write", path))?;
    let mut writer = options.create(BufWriter::with_capacity(1 << 20, out)).map_err(failed)?;
    let mut channels: HashMap<(*const TopicMeta, Arc<str>, usize), (u16, usize)> = HashMap::new();
    let mut written = Exported::default();
    let mut left: BTreeMap<(String, &str), u64> = BTreeMap::new();
    let mut merged = reader.merged_at(topics, None, what.start, what.end)?;
    let mut latched = latched(reader, &metas, what.start)?.into_iter();
    while let Some(item) = latched.next().map(Ok).or_else(|| merged.next()) {
        let (at, sample) = item?;
        let times = [sample.info.reception_time, sample.info.source_time].map(u64::try_from);
        let why = match (sample.info.state, &times) {
            (InstanceState::Alive, [Ok(_), Ok(_)]) => None,
            (InstanceState::Alive, _) => Some("MCAP has no times before 1970"),
            _ => Some("MCAP cannot represent the end of an instance"),
        };
        if let Some(why) = why {
            *left.entry((topics[at].clone(), why)).or_default() += 1;
            continue;
        }
        let Some(newest) = &metas[at] else { continue };
        let recorded = merged.last_type().unwrap_or(newest);
        // A channel has one schema. What was recorded before the definition was known takes the newest.
        let is_newest = recorded.type_name == newest.type_name
            && (recorded.descriptor.is_none() || Arc::ptr_eq(recorded, newest));
        let meta = if is_newest { newest } else { recorded };
        let (point, offer) = (&sample.info.point, offers[at].index_of(&sample.info.writer));
        let (channel, entry) = match channels.entry((Arc::as_ptr(meta), point.clone(), offer)) {
            Entry::Occupied(channel) => *channel.get(),
            Entry::Vacant(place) => *place.insert((
                add(&mut writer, meta, point, offers[at].all(), offer).map_err(failed)?,
                metadata.entry(meta, offers[at].all()),
            )),
        };
        let [log_time, publish_time] = times.map(Result::unwrap_or_default);
        let sequence = sample.info.sequence as u32;
        let head = MessageHeader { channel_id: channel, sequence, log_time, publish_time };
        writer.write_to_known_channel(&head, &sample.payload).map_err(failed)?;
        metadata.count(entry, log_time);
        written.messages += 1;
        if written.messages % PROGRESS_INTERVAL == 0 {
            progress(written.messages);
        }
    }
    writer.finish().map_err(failed)?;
    drop(writer);
    draft.finish().map_err(FilesError::io("write", path))?;
    let left = left.into_iter();
    written.left_out =
        left.map(|((topic, why), messages)| LeftOut { topic, messages, why: why.into() }).collect();
    progress(written.messages);
    Ok((written, metadata))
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

/// The hash of a ROS 2 type: as its writers announced it, or else of its definition.
pub fn hash_of(meta: &TopicMeta) -> Option<String> {
    let announced =
        meta.offers().all().iter().find_map(|qos| qos.ros_type_hash().map(str::to_owned));
    announced.or_else(|| type_hash(meta.descriptor.as_ref()?))
}

/// The value of [`QOS`].
pub fn profiles(offers: &[Qos]) -> String {
    offers.iter().map(ros::profiles).collect::<Vec<_>>().join("\n")
}

/// A channel for what a topic has from one point, with one of its offers of QoS.
fn add(
    writer: &mut Writer<BufWriter<File>>,
    meta: &TopicMeta,
    point: &str,
    offers: &[Qos],
    offer: usize,
) -> Result<u16, McapError> {
    let schema = meta.schema();
    // A type without a definition still has a name, and `ros2 bag` reads no topic without one.
    let id = writer.add_schema(&schema.name, schema.encoding, schema.text.as_bytes())?;
    let declared = [(TOPIC, &*meta.name), (TYPE, &*meta.type_name), (POINT, point)];
    let mut declared: BTreeMap<String, String> =
        declared.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    if !offers.is_empty() {
        declared.insert(QOS.to_owned(), profiles(offers));
    }
    if offers.len() > 1 {
        declared.insert(CHANNEL_QOS.to_owned(), ros::profiles(&offers[offer]));
    }
    if meta.is_bridged() {
        declared.insert(BRIDGED.to_owned(), "true".to_owned());
    }
    declared.extend(hash_of(meta).map(|hash| (HASH.to_owned(), hash)));
    writer.add_channel(id, &schema.topic, "cdr", &declared)
}

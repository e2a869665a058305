//! Topics of a recording into an MCAP file.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::BufWriter;
use std::path::Path;
use std::sync::Arc;

use mcap::records::MessageHeader;
use mcap::{McapError, WriteOptions, Writer};
use tidewire_idl::InstanceState;
use tidewire_qos::ros;
use tidewire_store::{StoreReader, TopicMeta};

use super::names;
use crate::{Draft, FilesError, LeftOut};

/// Metadata of a channel: what the recording calls its topic, type and collection point.
pub const TOPIC: &str = "dds_topic";
pub const TYPE: &str = "dds_type";
pub const POINT: &str = "point";

/// The same and the column of a ROS 2 bag: the QoS of a topic's publishers.
pub const QOS: &str = "offered_qos_profiles";

/// Messages between two words of progress.
const TELL: u64 = 10_000;

/// What to write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Export {
    /// Topics; none: all.
    pub topics: Vec<String>,
    /// The first source time, in ns since the Unix epoch.
    pub start: Option<i64>,
    /// The first one that is no longer wanted.
    pub end: Option<i64>,
}

/// What was written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exported {
    /// Messages in the file.
    pub messages: u64,
    /// What the file cannot have.
    pub left_out: Vec<LeftOut>,
}

/// Writes topics of a recording in order of time. The file has its name once it is whole. `told` hears from time to time how many
/// messages were written.
///
/// # Errors
/// A topic is not there, the recording cannot be read, or the disk refuses.
pub fn export(
    reader: &StoreReader,
    path: &Path,
    what: &Export,
    told: &mut dyn FnMut(u64),
) -> Result<Exported, FilesError> {
    let all = reader.topics();
    let topics: Vec<String> = match what.topics.is_empty() {
        true => all.iter().map(|topic| topic.meta.name.clone()).collect(),
        false => what.topics.clone(),
    };
    let metas = topics.iter().map(|name| all.iter().find(|topic| topic.meta.name == *name));
    let metas: Vec<Option<Arc<TopicMeta>>> =
        metas.map(|topic| topic.map(|topic| topic.meta.clone())).collect();
    let is_ros = |meta: &Option<Arc<TopicMeta>>| {
        meta.as_ref().is_some_and(|meta| names::to_ros(&meta.name, &meta.type_name).is_some())
    };
    let profile = if !metas.is_empty() && metas.iter().all(is_ros) { "ros2" } else { "" };
    let draft = Draft::new(path).map_err(FilesError::io("write", path))?;
    let failed = |source: McapError| FilesError::Write { path: path.to_owned(), source };
    let options = WriteOptions::new().profile(profile);
    let out = draft.file().try_clone().map_err(FilesError::io("write", path))?;
    let mut writer = options.create(BufWriter::with_capacity(1 << 20, out)).map_err(failed)?;
    let mut channels: HashMap<(*const TopicMeta, Arc<str>), u16> = HashMap::new();
    let mut written = Exported::default();
    let mut left: BTreeMap<(String, &str), u64> = BTreeMap::new();
    let mut merged = reader.merged_at(&topics, None, what.start, what.end)?;
    while let Some(item) = merged.next() {
        let (at, sample) = item?;
        let times = [sample.info.reception_time, sample.info.source_time].map(u64::try_from);
        let why = match (sample.info.state, &times) {
            (InstanceState::Alive, [Ok(_), Ok(_)]) => None,
            (InstanceState::Alive, _) => Some("MCAP has no times before 1970"),
            _ => Some("MCAP cannot say that an instance has ended"),
        };
        if let Some(why) = why {
            *left.entry((topics[at].clone(), why)).or_default() += 1;
            continue;
        }
        let (Some(recorded), Some(newest)) = (merged.last_type(), &metas[at]) else { continue };
        // A channel has one schema. What was recorded before the definition was known takes the newest.
        let is_newest = recorded.type_name == newest.type_name
            && (recorded.descriptor.is_none() || Arc::ptr_eq(recorded, newest));
        let meta = if is_newest { newest } else { recorded };
        let channel = match channels.entry((Arc::as_ptr(meta), sample.info.point.clone())) {
            Entry::Occupied(channel) => *channel.get(),
            Entry::Vacant(place) => {
                *place.insert(add(&mut writer, meta, &sample.info.point).map_err(failed)?)
            }
        };
        let [log_time, publish_time] = times.map(Result::unwrap_or_default);
        let sequence = sample.info.sequence as u32;
        let head = MessageHeader { channel_id: channel, sequence, log_time, publish_time };
        writer.write_to_known_channel(&head, &sample.payload).map_err(failed)?;
        written.messages += 1;
        if written.messages % TELL == 0 {
            told(written.messages);
        }
    }
    writer.finish().map_err(failed)?;
    drop(writer);
    draft.finish().map_err(FilesError::io("write", path))?;
    let left = left.into_iter();
    written.left_out =
        left.map(|((topic, why), messages)| LeftOut { topic, messages, why: why.into() }).collect();
    told(written.messages);
    Ok(written)
}

/// A channel for what a topic has from one point.
fn add(
    writer: &mut Writer<BufWriter<File>>,
    meta: &TopicMeta,
    point: &str,
) -> Result<u16, McapError> {
    let ros = names::to_ros(&meta.name, &meta.type_name);
    let ty = meta.descriptor.as_ref();
    let text = ros.as_ref().and_then(|_| ty?.to_ros());
    let (topic, name) = ros.unwrap_or_else(|| (meta.name.clone(), meta.type_name.clone()));
    let schema = match (text, ty) {
        (Some(text), _) => writer.add_schema(&name, "ros2msg", text.as_bytes())?,
        // What `.msg` cannot say keeps the name that `ros2 bag` knows it by.
        (None, Some(ty)) => writer.add_schema(&name, "omgidl", ty.to_idl().as_bytes())?,
        // A type without a definition still has a name, and `ros2 bag` reads no topic without one.
        (None, None) => writer.add_schema(&name, "", &[])?,
    };
    let said = [(TOPIC, &*meta.name), (TYPE, &*meta.type_name), (POINT, point)];
    let mut said: BTreeMap<String, String> =
        said.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    if let Ok(qos) = serde_json::from_value(meta.qos.clone()) {
        said.insert(QOS.to_owned(), ros::profiles(&qos));
    }
    writer.add_channel(schema, &topic, "cdr", &said)
}

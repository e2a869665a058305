//! Registers a channel of an imported file, its stream of messages of one topic, in the recording.
//!
//! The channel gets a DDS topic, a type, and a made-up writer whose GUID follows from the file's
//! content. So a second import of the file has the same writers, and finds their samples.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use tidewire_idl::{Guid, KeyReader, TypeRegistry};
use tidewire_qos::{Durability, History, Qos, names, ros};
use tidewire_store::{Store, TopicId, TopicMeta};

use super::bag;
use super::channel::{BRIDGED_KEY, POINT_KEY, TOPIC_KEY, TYPE_HASH_KEY, TYPE_KEY};
use super::channel_type::ChannelType;
use super::conversion::PayloadConversion;
use super::existing::{ExistingSamples, SequenceRuns};
use super::identity::FileIdentity;
use super::schema::EmbeddedSchema;
use crate::{Access, FilesError, Import, LeftOut, TopicCount};

const TRANSFORMS_TYPE: &str = "tf2_msgs::msg::dds_::TFMessage_";

/// The last byte of a GUID says what kind of writer it names (RTPS 2.5, 9.3.1.2).
const WRITER_WITH_KEY: u8 = 2;
const WRITER_WITHOUT_KEY: u8 = 3;

/// Earlier releases of Tidewire had this in place of [`Guid::IMPORTED`].
const LEGACY_MARK: u8 = 0;

/// A channel as the file describes it.
pub struct ChannelInfo<'a> {
    pub topic: &'a str,
    pub type_name: &'a str,
    /// The encoding of its messages, such as `cdr` or `json`.
    pub encoding: &'a str,
    pub schema: Option<EmbeddedSchema<'a>>,
    pub metadata: Option<&'a BTreeMap<String, String>>,
    /// The QoS of its ROS 2 publishers, as their bag lists it.
    pub qos: Option<&'a str>,
}

impl<'a> ChannelInfo<'a> {
    pub fn ros_type_hash(&self) -> Option<&'a str> {
        self.declared(TYPE_HASH_KEY).filter(|hash| hash.starts_with("RIHS01_"))
    }

    fn declared(&self, key: &str) -> Option<&'a str> {
        self.metadata?.get(key).map(String::as_str)
    }

    /// Returns the names of the topic and of its type in the recording.
    fn dds_names(&self) -> (String, String) {
        // An export of Tidewire states them.
        if let Some(topic) = self.declared(TOPIC_KEY)
            && let Some(type_name) = self.declared(TYPE_KEY)
        {
            return (topic.to_owned(), type_name.to_owned());
        }
        let Some(ros_type) = names::dds_type(self.type_name) else {
            return (self.topic.to_owned(), self.type_name.to_owned());
        };
        let ros_name = format!("/{}", self.topic.trim_start_matches('/'));
        (names::dds_topic(&ros_name).unwrap_or(ros_name), ros_type)
    }

    fn offered_qos(&self, dds_type: &str) -> Option<Qos> {
        let mut qos = ros::offered(self.qos?)?;
        if let Some(hash) = self.ros_type_hash() {
            qos.set_ros_type_hash(hash);
        }
        // A channel stands for all publishers of a topic, and each static transform is needed.
        if dds_type == TRANSFORMS_TYPE && qos.durability > Durability::Volatile {
            qos.history = History::KeepLast(tidewire_store::MAX_LATCHED_DEPTH);
        }
        Some(qos)
    }
}

/// The identities under which a file may have been imported before.
#[derive(Clone, Copy)]
pub struct FileIdentities {
    pub current: FileIdentity,
    /// Earlier releases identified a compressed file by its compressed bytes.
    pub legacy: Option<FileIdentity>,
}

/// Where the messages of a channel go, and what has become of them so far.
pub struct RegisteredChannel {
    pub topic_id: TopicId,
    pub conversion: PayloadConversion,
    pub key_reader: Option<KeyReader>,
    pub writer: Guid,
    /// The collection point of messages whose key names none.
    pub point: Arc<str>,
    /// The sequence numbers that are already in the recording.
    pub existing: SequenceRuns,
    pub last_sequence: u64,
    /// Rejected messages, counted by reason.
    pub rejected: BTreeMap<String, u64>,
    pub count: TopicCount,
}

pub struct ChannelRegistrar<'a> {
    pub store: &'a Store,
    pub access: Access,
    pub existing: ExistingSamples,
    path: PathBuf,
    known_types: TypeRegistry,
    default_point: Arc<str>,
}

impl<'a> ChannelRegistrar<'a> {
    pub fn new(
        path: &Path,
        store: &'a Store,
        options: &Import,
        access: &Access,
    ) -> Result<Self, FilesError> {
        Ok(Self {
            store,
            access: access.clone(),
            existing: ExistingSamples::new(store)?,
            path: path.to_owned(),
            known_types: options.types.clone().unwrap_or_else(tidewire_types::registry),
            default_point: options
                .point
                .as_deref()
                .map_or_else(|| point_from_path(path), Arc::from),
        })
    }

    /// Registers a channel from its description and its first message. Notes on its type are added
    /// to `remarks`.
    pub fn register(
        &mut self,
        file: FileIdentities,
        channel_id: u16,
        channel: &ChannelInfo<'_>,
        first_message: &Bytes,
        remarks: &mut Vec<LeftOut>,
    ) -> Result<RegisteredChannel, FilesError> {
        let (topic, type_name) = channel.dds_names();
        self.access
            .check_write(&topic)
            .map_err(|denied| FilesError::unknown(&self.path, denied))?;

        let mut found = ChannelType::find(channel, type_name, &self.known_types, first_message);
        found.keep_legacy_json_type(channel, &topic, self.store);
        let ChannelType { conversion, type_name, ty, opaque, notes } = found;
        for note in notes {
            // Each file of a bag has the channel again.
            let remark = LeftOut::remark(format!("{topic}: {note}"));
            if !remarks.contains(&remark) {
                remarks.push(remark);
            }
        }

        let key_reader = ty.as_deref().and_then(KeyReader::new);
        let keyed = key_reader.is_some();
        let (writer, existing) = self.choose_writer(&topic, file, channel_id, keyed)?;

        let mut meta = self.store.with_known_offers(TopicMeta {
            keyed,
            descriptor: ty.as_deref().cloned(),
            ..TopicMeta::raw(&*topic, &*type_name)
        });
        if let Some(qos) = channel.offered_qos(&type_name) {
            meta.add_writer(writer, &qos);
        }
        if channel.declared(BRIDGED_KEY).is_some() {
            meta.mark_bridged();
        }

        Ok(RegisteredChannel {
            topic_id: self.store.register_topic(&meta)?,
            conversion,
            key_reader,
            writer,
            point: channel
                .declared(POINT_KEY)
                .map_or_else(|| self.default_point.clone(), Arc::from),
            existing,
            last_sequence: 0,
            rejected: BTreeMap::new(),
            count: TopicCount { name: topic, type_name, messages: 0, opaque },
        })
    }

    /// Returns the writer of a channel, with the samples that the recording has of it. An import
    /// that an earlier release began continues with that release's writer and numbers.
    fn choose_writer(
        &mut self,
        topic: &str,
        file: FileIdentities,
        channel_id: u16,
        keyed: bool,
    ) -> Result<(Guid, SequenceRuns), FilesError> {
        for identity in file.legacy.into_iter().chain([file.current]) {
            for mark in [LEGACY_MARK, Guid::IMPORTED] {
                let writer = writer_guid(identity, mark, channel_id, keyed);
                let existing = self.existing.take(topic, writer)?;
                if !existing.is_empty() {
                    return Ok((writer, existing));
                }
            }
        }
        Ok((writer_guid(file.current, Guid::IMPORTED, channel_id, keyed), SequenceRuns::default()))
    }
}

fn writer_guid(identity: FileIdentity, mark: u8, channel_id: u16, keyed: bool) -> Guid {
    let [high, low] = channel_id.to_be_bytes();
    let kind = if keyed { WRITER_WITH_KEY } else { WRITER_WITHOUT_KEY };
    let mut guid = [0; 16];
    guid[..12].copy_from_slice(&identity);
    guid[12..].copy_from_slice(&[mark, high, low, kind]);
    Guid(guid)
}

/// Returns the file and the channel ID that an imported writer's GUID was made of.
pub fn writer_origin(writer: Guid) -> (FileIdentity, u16) {
    let [identity @ .., _mark, high, low, _kind] = writer.0;
    (identity, u16::from_be_bytes([high, low]))
}

/// Names a collection point after a file or folder, up to the first dot. All files of a split
/// recording get the name of its first one, since they are of one machine.
fn point_from_path(path: &Path) -> Arc<str> {
    let first_file = super::split::first_file(path);
    let path = first_file.as_deref().unwrap_or(path);
    let name = match path.file_name() {
        Some(_) => bag::base_name(path),
        // `.` has a name as well.
        None => path.canonicalize().map(|path| bag::base_name(&path)).unwrap_or_default(),
    };
    name.split('.').next().unwrap_or_default().into()
}

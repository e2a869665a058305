//! Writes imported messages to the store, for all file formats.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use tidewire_idl::{Guid, InstanceState, KeyReader, Sample, SampleInfo, TypeRegistry};
use tidewire_qos::{Durability, History, names, ros};
use tidewire_store::{Load, Store, TopicId, TopicMeta};

use super::bag;
use super::channel::{BRIDGED, HASH, POINT, TOPIC, TYPE};
use super::conversion::Conversion;
use super::existing::{ExistingSamples, SequenceRuns};
use super::schema::Schema;
use crate::{Access, FilesError, Import, Imported, LeftOut, PROGRESS_INTERVAL, TopicCount};

const TRANSFORMS: &str = "tf2_msgs::msg::dds_::TFMessage_";

/// An import in progress.
pub struct Importer<'a> {
    store: &'a Store,
    path: PathBuf,
    access: Access,
    load: Load<'a>,
    known: ExistingSamples,
    types: TypeRegistry,
    /// The default collection point.
    point: Arc<str>,
    progress: &'a mut dyn FnMut(u64),
    read: u64,
    topics: BTreeMap<String, TopicCount>,
    all: Imported,
}

/// A channel as the file describes it: all messages of one topic, from one writer.
pub struct ChannelInfo<'a> {
    pub topic: &'a str,
    pub type_name: &'a str,
    /// How its messages are written.
    pub encoding: &'a str,
    pub schema: Option<Schema<'a>>,
    pub metadata: Option<&'a BTreeMap<String, String>>,
    /// The QoS of its ROS 2 publishers, as their bag lists it.
    pub qos: Option<&'a str>,
}

pub struct Messages<'i, 'a> {
    importer: &'i mut Importer<'a>,
    file: String,
    own: [u8; 12],
    /// The identity that earlier releases gave a compressed file.
    pub former: Option<[u8; 12]>,
    /// Messages of all channels so far.
    read: u64,
    channels: Vec<Option<Channel>>,
}

/// The destination of a channel's messages.
struct Channel {
    id: TopicId,
    conversion: Conversion,
    key: Option<KeyReader>,
    writer: Guid,
    point: Arc<str>,
    /// The sequence numbers that are already in the recording.
    known: SequenceRuns,
    /// The sequence number of its last message.
    read: u64,
    /// Rejected messages, counted by reason.
    refused: BTreeMap<String, u64>,
    count: TopicCount,
}

impl<'a> Importer<'a> {
    /// Begins the import of a file, or of the folder of a bag.
    pub fn new(
        path: &Path,
        store: &'a Store,
        how: &Import,
        access: &Access,
        progress: &'a mut dyn FnMut(u64),
    ) -> Result<Self, FilesError> {
        let known = ExistingSamples::new(store)?;
        let types = how.types.clone().unwrap_or_else(tidewire_types::registry);
        // `.` has a name as well.
        let name = match path.file_name() {
            Some(_) => bag::name(path),
            None => path.canonicalize().map(|path| bag::name(&path)).unwrap_or_default(),
        };
        let stem = name.split('.').next().unwrap_or_default();
        let point = how.point.as_deref().unwrap_or(stem).into();
        let (topics, all, load) = (BTreeMap::new(), Imported::default(), store.load()?);
        let (path, access) = (path.to_owned(), access.clone());
        Ok(Self { store, path, access, load, known, types, point, progress, read: 0, topics, all })
    }

    pub fn recording(&self) -> &Path {
        self.store.dir()
    }

    /// Begins a file; `own` is its identity.
    pub fn file(&mut self, own: [u8; 12], path: &Path) -> Messages<'_, 'a> {
        let file = path.display().to_string();
        Messages { importer: self, file, own, former: None, read: 0, channels: Vec::new() }
    }

    /// Reports a file that cannot be read.
    pub fn lacks(&mut self, error: &FilesError) {
        let (mut why, mut cause) = (error.to_string(), error.source());
        while let Some(known) = cause {
            why = format!("{why}: {known}");
            cause = known.source();
        }
        self.all.left_out.push(LeftOut { topic: String::new(), messages: 0, why });
    }

    /// Syncs the recording, and returns the result for all files.
    pub fn end(mut self) -> Result<Imported, FilesError> {
        self.load.finish()?;
        (self.progress)(self.read);
        self.all.topics = self.topics.into_values().collect();
        self.all.left_out.sort_by(|one, other| one.topic.cmp(&other.topic));
        Ok(self.all)
    }
}

impl<'a> Messages<'_, 'a> {
    /// The store's bulk loader.
    pub fn load(&mut self) -> &mut Load<'a> {
        &mut self.importer.load
    }

    /// Adds the next message of a channel: its publish and log times, if they are representable, and its bytes. `about`
    /// is called for the channel's first message.
    pub fn take<'c>(
        &mut self,
        number: u16,
        times: Option<(i64, i64)>,
        data: Bytes,
        about: impl FnOnce() -> ChannelInfo<'c>,
    ) -> Result<(), FilesError> {
        self.importer.read += 1;
        if self.importer.read.is_multiple_of(PROGRESS_INTERVAL) {
            (self.importer.progress)(self.importer.read);
            self.importer.access.check_cancelled()?;
        }
        let at = usize::from(number);
        if self.channels.len() <= at {
            self.channels.resize_with(at + 1, || None);
        }
        let channel = match &mut self.channels[at] {
            Some(channel) => channel,
            free => {
                let identities = (self.own, self.former);
                free.insert(self.importer.channel(number, identities, &about(), &data)?)
            }
        };
        self.read += 1;
        channel.read = if channel.writer.is_imported() { self.read } else { channel.read + 1 };
        if channel.known.has(channel.read) {
            channel.count.messages += 1;
            self.importer.all.known += 1;
            return Ok(());
        }
        let payload = match times {
            Some(_) => channel.conversion.payload(data),
            None => Err("its time is after the year 2262".to_owned()),
        };
        let (payload, (published, logged)) = match payload {
            Ok(payload) => (payload, times.unwrap_or_default()),
            Err(why) => {
                *channel.refused.entry(why).or_default() += 1;
                return Ok(());
            }
        };
        let key = channel.key.as_ref();
        let point = key.and_then(|key| key.point(&payload).ok().flatten());
        let info = SampleInfo {
            // Some writers know only the log time.
            source_time: if published == 0 { logged } else { published },
            reception_time: logged,
            writer: channel.writer,
            sequence: channel.read,
            key: key.and_then(|key| key.key_hash(&payload).ok()).unwrap_or_default(),
            state: InstanceState::Alive,
            point: point.map_or_else(|| channel.point.clone(), Into::into),
        };
        self.importer.load.append(channel.id, Sample { info, payload })?;
        self.importer.all.messages += 1;
        channel.count.messages += 1;
        Ok(())
    }

    /// Reports that the rest of the file cannot be read.
    pub fn ends_early(&mut self, error: &dyn std::fmt::Display) {
        self.lacks(format!("it cannot be read past this position: {error}"));
    }

    /// Reports something of the file that is missing from the recording, or altered.
    pub fn lacks(&mut self, what: String) {
        let why = format!("{}: {what}", self.file);
        self.importer.all.left_out.push(LeftOut { topic: String::new(), messages: 0, why });
    }

    /// Adds the file's counts to the result.
    pub fn end(self) {
        for Channel { count, refused, writer, read, .. } in self.channels.into_iter().flatten() {
            self.importer.known.add(&count.name, writer, read);
            let left = refused.into_iter();
            let left = left.map(|(why, messages)| (count.name.clone(), messages, why));
            let left = left.map(|(topic, messages, why)| LeftOut { topic, messages, why });
            self.importer.all.left_out.extend(left);
            let all = self.importer.topics.entry(count.name.clone());
            let all = all.or_insert_with(|| TopicCount { messages: 0, ..count.clone() });
            all.messages += count.messages;
        }
    }
}

impl Importer<'_> {
    /// Registers a channel from its description and its first message.
    fn channel(
        &mut self,
        number: u16,
        (own, former): ([u8; 12], Option<[u8; 12]>),
        about: &ChannelInfo<'_>,
        first: &Bytes,
    ) -> Result<Channel, FilesError> {
        let declared = |name: &str| about.metadata.and_then(|metadata| metadata.get(name));
        let (topic, type_name) = match declared(TOPIC).zip(declared(TYPE)) {
            Some((topic, type_name)) => (topic.clone(), type_name.clone()),
            None => match names::dds_type(about.type_name) {
                Some(ty) => {
                    let ros_name = format!("/{}", about.topic.trim_start_matches('/'));
                    (names::dds_topic(&ros_name).unwrap_or(ros_name), ty)
                }
                None => (about.topic.to_owned(), about.type_name.to_owned()),
            },
        };
        let refused = |what| FilesError::Unknown { path: self.path.clone(), what };
        self.access.check_write(&topic).map_err(refused)?;
        let mut found = Conversion::find(about, type_name, &self.types, first);
        found.continue_topic(about, &topic, self.store);
        let type_name = found.type_name;
        let key = found.ty.as_ref().and_then(|ty| KeyReader::new(ty));
        for why in found.lacks {
            let why = format!("{topic}: {why}");
            let left = LeftOut { topic: String::new(), messages: 0, why };
            if !self.all.left_out.contains(&left) {
                self.all.left_out.push(left);
            }
        }
        let [high, low] = number.to_be_bytes();
        let mut writer = [0; 16];
        // The kind of a writer, with or without a key (RTPS 2.5, 9.3.1.2).
        writer[12..].copy_from_slice(&[0, high, low, if key.is_some() { 2 } else { 3 }]);
        // An import that an earlier release began continues with its writer and its numbers.
        let mut known = SequenceRuns::default();
        for (own, mark) in
            former.into_iter().chain([own]).flat_map(|own| [(own, 0), (own, Guid::IMPORTED)])
        {
            writer[..12].copy_from_slice(&own);
            writer[12] = mark;
            known = self.known.of(&topic, Guid(writer))?;
            if !known.is_empty() {
                break;
            }
        }
        let writer = Guid(writer);
        let mut meta = self.store.with_known_offers(TopicMeta {
            keyed: key.is_some(),
            descriptor: found.ty.as_deref().cloned(),
            ..TopicMeta::raw(&*topic, &*type_name)
        });
        if let Some(mut qos) = about.qos.and_then(ros::offered) {
            declared(HASH)
                .filter(|hash| hash.starts_with("RIHS01_"))
                .inspect(|hash| qos.set_ros_type_hash(hash));
            // A channel stands for all publishers of a topic, and each static transform is needed.
            if type_name == TRANSFORMS && qos.durability > Durability::Volatile {
                qos.history = History::KeepLast(tidewire_store::MAX_LATCHED_DEPTH);
            }
            meta.add_writer(writer, &qos);
        }
        if declared(BRIDGED).is_some() {
            meta.mark_bridged();
        }
        Ok(Channel {
            id: self.store.register_topic(&meta)?,
            conversion: found.conversion,
            key,
            writer,
            known,
            read: 0,
            refused: BTreeMap::new(),
            point: declared(POINT).map_or_else(|| self.point.clone(), |own| (**own).into()),
            count: TopicCount { name: topic, type_name, messages: 0, opaque: found.opaque },
        })
    }
}

//! Publishes samples to the bus, and creates topics and writers on first use.
//!
//! A *port* is the writer of one topic in one representation, XCDR1 or XCDR2. It starts closed,
//! because a reader would miss what is written before it is matched. The `opener` thread opens it
//! once all expected readers are there. `key` validates samples, and `fields` serves the readers of
//! single fields.

mod fields;
mod key;
mod opener;
mod port;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, RwLock};
use tidewire_bus::select::{is_ros_service, selects};
use tidewire_bus::{Participant, RawTopic, RawWriter};
use tidewire_idl::cdr::{Codec, KeyReader};
use tidewire_idl::{Encoding, Representation, TypeHandle, TypeRegistry, TypeSupport};
use tidewire_qos::policy::DataRepresentation;
use tidewire_qos::{Profile, Qos};
use tidewire_types::line::{Row, RowRef};

use crate::frame::Frame;
use crate::intake::EncodedBy;
use crate::stats::TopicCount;
use crate::{IngressOptions, IngressStats, Reason, Reject};
use fields::FieldPublisher;
pub(crate) use port::WriterPort;
use port::{QueueBudget, SampleHeader};

/// The limit for the name of a topic, including the prefix.
const MAX_TOPIC_NAME_BYTES: usize = 255;

/// All topics of an ingress. Shared by every connection.
pub(crate) struct Publisher<'a> {
    participant: &'a Participant,
    types: &'a TypeRegistry,
    profile: Option<&'a Profile>,
    /// The patterns of the topics that may be written.
    allow: &'a [String],
    prefix: &'a str,
    max_topics: usize,
    /// The names of the participants that must read a topic before its port opens.
    wait_for: &'a [String],
    /// The topics by their names, including the prefix.
    topics: RwLock<HashMap<String, Arc<PublishedTopic>>>,
    queue_budget: QueueBudget,
    /// The ports that the opener has not seen yet.
    new_ports: Mutex<Vec<Arc<WriterPort>>>,
    /// Wakes the opener after an addition to `new_ports`.
    port_added: Condvar,
    stats: &'a IngressStats,
}

/// A topic, whose type its first frame has fixed.
struct PublishedTopic {
    raw: RawTopic,
    known_type: Option<KnownType>,
    /// The ports for XCDR1 and XCDR2. A writer announces its representation, so each needs one.
    ports: RwLock<[Option<Arc<WriterPort>>; 2]>,
    count: Arc<TopicCount>,
}

/// A type whose IDL the ingress has.
struct KnownType {
    ty: TypeHandle,
    codec: Codec,
    /// This is `None` for a type without a key.
    key_reader: Option<KeyReader>,
}

impl KnownType {
    /// A type whose description is unusable counts as unknown.
    fn look_up(types: &TypeRegistry, type_name: &str) -> Option<Self> {
        let ty = types.get(type_name)?;
        let codec = Codec::new(&ty).ok()?;
        let key_reader = KeyReader::new(&ty);
        Some(Self { ty, codec, key_reader })
    }
}

impl<'a> Publisher<'a> {
    pub fn new(
        participant: &'a Participant,
        types: &'a TypeRegistry,
        profile: Option<&'a Profile>,
        options: &'a IngressOptions,
        stats: &'a IngressStats,
    ) -> Self {
        Self {
            participant,
            types,
            profile,
            allow: &options.allow,
            prefix: &options.prefix,
            max_topics: options.max_topics,
            wait_for: &options.wait_for,
            topics: RwLock::default(),
            queue_budget: QueueBudget::default(),
            new_ports: Mutex::default(),
            port_added: Condvar::new(),
            stats,
        }
    }

    /// Writes a frame with source time `time`. Blocks while a RELIABLE reader is full, and until
    /// all expected readers are matched.
    pub fn write(&self, frame: &Frame<'_>, time: i64, encoded_by: EncodedBy) -> Result<(), Reject> {
        self.publish(frame, time, encoded_by, None)
    }

    /// Works like [`Self::write`], but queues the frame in memory while its port is closed. This
    /// suits senders that cannot be slowed down.
    pub fn write_or_queue(
        &self,
        frame: &Frame<'_>,
        time: i64,
        encoded_by: EncodedBy,
    ) -> Result<(), Reject> {
        self.publish(frame, time, encoded_by, Some(&self.queue_budget))
    }

    /// Returns the port for rows in XCDR1. The caller must keep its rows until the port is open.
    pub fn port_for_rows(&self, topic: &str) -> Result<Arc<WriterPort>, Reject> {
        // A topic is created from its first frame. An empty row stands in, and is not written.
        let row = RowRef::default();
        let mut payload = Vec::new();
        row.encode(Encoding::XCDR1, &mut payload);
        let frame = Frame {
            topic,
            type_name: Row::TYPE_NAME,
            keyed: true,
            key: Some(row.key_hash()),
            payload: &payload,
            ..Frame::default()
        };

        let topic = self.get_or_create_topic(&frame, EncodedBy::Ingress)?;
        self.get_or_create_port(&topic, &payload)
    }

    /// Waits at most `timeout` in all for remote RELIABLE readers to acknowledge, since a dropped
    /// writer cannot retransmit.
    pub fn finish(&self, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        for topic in self.topics.read().values() {
            for port in topic.ports.read().iter().flatten() {
                let remaining = deadline.saturating_duration_since(Instant::now());
                if !port.wait_for_acknowledgments(remaining) {
                    let topic = &topic.raw.name;
                    tracing::warn!(topic, "not every reader has acknowledged the last samples");
                }
            }
        }
    }

    fn publish(
        &self,
        frame: &Frame<'_>,
        time: i64,
        encoded_by: EncodedBy,
        queue_budget: Option<&QueueBudget>,
    ) -> Result<(), Reject> {
        let topic = self.get_or_create_topic(frame, encoded_by)?;
        let key = topic.validated_key(frame, encoded_by)?;
        let port = self.get_or_create_port(&topic, frame.payload)?;
        let header = SampleHeader { state: frame.change, time, key };
        port.write_when_open(header, frame.payload, queue_budget)
    }

    fn get_or_create_topic(
        &self,
        frame: &Frame<'_>,
        encoded_by: EncodedBy,
    ) -> Result<Arc<PublishedTopic>, Reject> {
        let prefixed_name;
        let name = if self.prefix.is_empty() {
            frame.topic
        } else {
            prefixed_name = format!("{}{}", self.prefix, frame.topic);
            &prefixed_name
        };

        // The read lock must end with this statement, since `create_topic` takes the write lock.
        let existing = self.topics.read().get(name).cloned();
        let topic = match existing {
            Some(topic) => topic,
            None => self.create_topic(name, frame, encoded_by)?,
        };

        if topic.raw.type_name != frame.type_name {
            let text = format!(
                "topic `{}` is written here as `{}`, this says `{}`",
                topic.raw.name, topic.raw.type_name, frame.type_name
            );
            return Err(Reject::new(Reason::Type, text));
        }
        Ok(topic)
    }

    fn create_topic(
        &self,
        name: &str,
        frame: &Frame<'_>,
        encoded_by: EncodedBy,
    ) -> Result<Arc<PublishedTopic>, Reject> {
        if frame.type_name.contains(char::is_control) {
            let text = format!("{name:?} of {:?}: control characters in a name", frame.type_name);
            return Err(Reject::new(Reason::Topic, text));
        }
        check_topic(name, self.allow)?;

        let known_type = KnownType::look_up(self.types, frame.type_name);
        let is_keyed = match &known_type {
            Some(known_type) => known_type.key_reader.is_some(),
            None => frame.keyed,
        };
        let topic = Arc::new(PublishedTopic {
            raw: RawTopic::new(name, frame.type_name, is_keyed),
            known_type,
            ports: RwLock::default(),
            count: self.stats.count_of(name),
        });
        // An invalid first sample must not use up one of `max_topics`.
        topic.validated_key(frame, encoded_by)?;

        let mut topics = self.topics.write();
        // Another connection may have created the topic meanwhile.
        if let Some(existing) = topics.get(name) {
            return Ok(existing.clone());
        }
        if topics.len() >= self.max_topics {
            let text = format!(
                "`{name}` is one topic too many: {} are written (max_topics)",
                topics.len()
            );
            return Err(Reject::new(Reason::Topic, text));
        }

        // The topic counts only if its first port can be created.
        self.get_or_create_port(&topic, frame.payload)?;
        self.stats.add_topic(name, topic.count.clone());
        topics.insert(name.to_owned(), topic.clone());
        Ok(topic)
    }

    /// Returns the port for the representation that the header of `payload` names.
    fn get_or_create_port(
        &self,
        topic: &PublishedTopic,
        payload: &[u8],
    ) -> Result<Arc<WriterPort>, Reject> {
        let (encoding, _) = Encoding::of(payload)
            .map_err(|error| Reject::new(Reason::Payload, error.to_string()))?;
        let is_xcdr2 = encoding.representation == Representation::Xcdr2;
        let index = usize::from(is_xcdr2);
        if let Some(port) = &topic.ports.read()[index] {
            return Ok(port.clone());
        }

        let mut ports = topic.ports.write();
        // Another connection may have created the port between the two locks.
        if let Some(port) = &ports[index] {
            return Ok(port.clone());
        }

        let representation =
            if is_xcdr2 { DataRepresentation::Xcdr2 } else { DataRepresentation::Xcdr1 };
        let writer = self.create_writer(topic, representation)?;
        let fields = FieldPublisher::for_type(&topic.raw.type_name);
        let port = Arc::new(WriterPort::new(writer, fields, index, topic.count.clone()));

        self.new_ports.lock().push(port.clone());
        self.port_added.notify_one();
        ports[index] = Some(port.clone());
        Ok(port)
    }

    fn create_writer(
        &self,
        topic: &PublishedTopic,
        representation: DataRepresentation,
    ) -> Result<RawWriter, Reject> {
        let mut qos = match self.profile {
            Some(profile) => profile.writer_qos(&topic.raw.name),
            None => Qos::reliable(),
        };
        qos.data_representation = vec![representation];

        let writer = match &topic.known_type {
            Some(known_type) => self.participant.raw_writer_of(&topic.raw, &known_type.ty, &qos),
            None => self.participant.raw_writer(&topic.raw, &qos),
        };
        writer.map_err(|error| Reject::new(Reason::Bus, error.to_string()))
    }
}

/// Checks that a topic may be written. `name` includes the prefix.
pub(crate) fn check_topic(name: &str, allow: &[String]) -> Result<(), Reject> {
    if name.len() > MAX_TOPIC_NAME_BYTES {
        let text =
            format!("a topic name of {} bytes; it has at most {MAX_TOPIC_NAME_BYTES}", name.len());
        return Err(Reject::new(Reason::Topic, text));
    }
    // Names are shown on terminals.
    if name.contains(char::is_control) {
        return Err(Reject::new(Reason::Topic, format!("{name:?}: control characters in a name")));
    }
    if !allow.iter().any(|pattern| selects(pattern, name)) {
        let mut text =
            format!("topic `{name}` may not be written here (allow: {})", allow.join(" "));
        if is_ros_service(name) {
            text += ": topics of ROS 2's services need a pattern that begins with rq/ or rr/";
        }
        return Err(Reject::new(Reason::Topic, text));
    }
    Ok(())
}

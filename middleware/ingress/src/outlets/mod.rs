//! Onto the bus: one raw writer per topic and representation, made when first needed.
//!
//! Its first samples wait until everybody who is here reads the topic: `port` keeps them, `opener` decides.
//! `fields` serves those who read rows field by field.

mod fields;
mod key;
mod opener;
mod port;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, RwLock};
use tidewire_bus::select::{is_ros_service, selects};
use tidewire_bus::{Participant, RawTopic};
use tidewire_idl::cdr::{Codec, KeyReader};
use tidewire_idl::{Encoding, Representation, TypeRegistry};
use tidewire_qos::policy::DataRepresentation;
use tidewire_qos::{Profile, Qos};

use crate::frame::Frame;
use crate::intake::By;
use crate::stats::TopicCount;
use crate::{IngressOptions, IngressStats, Reason, Reject};
use fields::Fields;
use port::{Change, Port, Room};

/// Bytes of a topic's name, with the prefix.
const MAX_NAME: usize = 255;

/// All topics of an ingress. Shared by every connection.
pub(crate) struct Outlets<'a> {
    participant: &'a Participant,
    types: &'a TypeRegistry,
    profile: Option<&'a Profile>,
    allow: &'a [String],
    prefix: &'a str,
    max_topics: usize,
    wait_for: &'a [String],
    topics: RwLock<HashMap<String, Arc<Outlet>>>,
    room: Room,
    /// Writers that are to be opened.
    fresh: Mutex<Vec<Arc<Port>>>,
    /// There is one more of them.
    came: Condvar,
    stats: &'a IngressStats,
}

/// One topic.
struct Outlet {
    raw: RawTopic,
    known: Option<Known>,
    /// By representation: readers are told which one they get.
    ports: RwLock<[Option<Arc<Port>>; 2]>,
    count: Arc<TopicCount>,
}

/// What a known type is good for.
struct Known {
    codec: Codec,
    keys: Option<KeyReader>,
}

impl<'a> Outlets<'a> {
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
            room: Room::default(),
            fresh: Mutex::default(),
            came: Condvar::new(),
            stats,
        }
    }

    /// Writes what a frame says, as of `time`. Blocks while a RELIABLE reader makes no room, and before
    /// everybody who is here reads the topic.
    pub fn write(&self, frame: &Frame<'_>, time: i64, by: By) -> Result<(), Reject> {
        self.put(frame, time, by, None)
    }

    /// The same for senders that nobody can hold back: the first samples of a topic wait in memory.
    pub fn write_later(&self, frame: &Frame<'_>, time: i64, by: By) -> Result<(), Reject> {
        self.put(frame, time, by, Some(&self.room))
    }

    fn put(&self, frame: &Frame<'_>, time: i64, by: By, held: Option<&Room>) -> Result<(), Reject> {
        let outlet = self.outlet(frame, by)?;
        let key = outlet.key(frame, by)?;
        let port = self.port(&outlet, frame.payload)?;
        port.put(Change { state: frame.change, time, key }, frame.payload, held)
    }

    /// Waits until RELIABLE readers on other hosts have what was written, for at most `patience` in
    /// all: a writer that is gone sends nothing again.
    pub fn finish(&self, patience: Duration) {
        let deadline = Instant::now() + patience;
        for outlet in self.topics.read().values() {
            for port in outlet.ports.read().iter().flatten() {
                let left = deadline.saturating_duration_since(Instant::now());
                if !port.wait_for_acknowledgments(left) {
                    let topic = &outlet.raw.name;
                    tracing::warn!(topic, "not every reader has acknowledged the last samples");
                }
            }
        }
    }

    fn outlet(&self, frame: &Frame<'_>, by: By) -> Result<Arc<Outlet>, Reject> {
        let long;
        let name = if self.prefix.is_empty() {
            frame.topic
        } else {
            long = format!("{}{}", self.prefix, frame.topic);
            &long
        };
        let found = self.topics.read().get(name).cloned();
        let outlet = match found {
            Some(outlet) => outlet,
            None => self.open(name, frame, by)?,
        };
        if outlet.raw.type_name != frame.type_name {
            let (name, has, says) = (&outlet.raw.name, &outlet.raw.type_name, frame.type_name);
            let text = format!("topic `{name}` is written here as `{has}`, this says `{says}`");
            return Err(Reject::new(Reason::Type, text));
        }
        Ok(outlet)
    }

    fn open(&self, name: &str, frame: &Frame<'_>, by: By) -> Result<Arc<Outlet>, Reject> {
        if name.len() > MAX_NAME {
            let text = format!("a topic name of {} bytes; it has at most {MAX_NAME}", name.len());
            return Err(Reject::new(Reason::Topic, text));
        }
        // Names are shown on terminals.
        if name.contains(char::is_control) || frame.type_name.contains(char::is_control) {
            let text = format!("{name:?} of {:?}: control characters in a name", frame.type_name);
            return Err(Reject::new(Reason::Topic, text));
        }
        if !self.allow.iter().any(|pattern| selects(pattern, name)) {
            let mut text =
                format!("topic `{name}` may not be written here (allow: {})", self.allow.join(" "));
            if is_ros_service(name) {
                text += ": topics of ROS 2's services need a pattern that begins with rq/ or rr/";
            }
            return Err(Reject::new(Reason::Topic, text));
        }
        let known = self.types.get(frame.type_name).and_then(|ty| {
            // A description that cannot be used is as good as none.
            Some(Known { codec: Codec::new(&ty).ok()?, keys: KeyReader::new(&ty) })
        });
        let keyed = known.as_ref().map_or(frame.keyed, |known| known.keys.is_some());
        let outlet = Arc::new(Outlet {
            raw: RawTopic::new(name, frame.type_name, keyed),
            known,
            ports: RwLock::default(),
            count: Arc::default(),
        });
        // What is wrong with the very first sample must not take a place among the topics.
        outlet.key(frame, by)?;
        let mut topics = self.topics.write();
        if let Some(outlet) = topics.get(name) {
            return Ok(outlet.clone());
        }
        if topics.len() >= self.max_topics {
            let text = format!(
                "`{name}` is one topic too many: {} are written (max_topics)",
                topics.len()
            );
            return Err(Reject::new(Reason::Topic, text));
        }
        self.port(&outlet, frame.payload)?;
        self.stats.show(name, outlet.count.clone());
        topics.insert(name.to_owned(), outlet.clone());
        Ok(outlet)
    }

    fn port(&self, outlet: &Outlet, payload: &[u8]) -> Result<Arc<Port>, Reject> {
        let (encoding, _) =
            Encoding::of(payload).map_err(|e| Reject::new(Reason::Payload, e.to_string()))?;
        let xcdr2 = encoding.representation == Representation::Xcdr2;
        let at = usize::from(xcdr2);
        if let Some(port) = &outlet.ports.read()[at] {
            return Ok(port.clone());
        }
        let mut ports = outlet.ports.write();
        if let Some(port) = &ports[at] {
            return Ok(port.clone());
        }
        let name = &outlet.raw.name;
        let mut qos = self.profile.map_or_else(Qos::reliable, |profile| profile.writer_qos(name));
        qos.data_representation =
            vec![if xcdr2 { DataRepresentation::Xcdr2 } else { DataRepresentation::Xcdr1 }];
        let writer = self
            .participant
            .raw_writer(&outlet.raw, &qos)
            .map_err(|error| Reject::new(Reason::Bus, error.to_string()))?;
        let fields = Fields::of(&outlet.raw.type_name);
        let port = Arc::new(Port::new(writer, fields, at, outlet.count.clone()));
        self.fresh.lock().push(port.clone());
        self.came.notify_one();
        Ok(ports[at].insert(port).clone())
    }
}

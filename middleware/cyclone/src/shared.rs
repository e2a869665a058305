//! The state that callbacks from Cyclone DDS may touch: discovery state, and the queue to the event thread.

use std::collections::{HashMap, HashSet};
use std::net::SocketAddrV4;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use crossbeam_channel::Sender;
use cyclors::dds_entity_t;
use parking_lot::{Mutex, RwLock};
use tidewire_idl::Guid;
use tidewire_transport::Prefix;
use tidewire_transport::dds::{DdsEvent, DdsStatus, Discovered};

use crate::anchor::Anchor;
use crate::batch::Batch;
use crate::endpoint::Own;
use crate::matches::Matches;
use crate::throttle::Throttles;
use crate::types::{TypeInfo, TypeMatching};

type Observer = Box<dyn Fn(&DdsEvent) + Send + Sync>;

/// A message to the event thread, which alone calls observers.
pub(crate) enum Message {
    Event(Box<DdsEvent>),
    /// Recheck this endpoint's matches and incompatibilities.
    Review(dds_entity_t),
    /// A status of this endpoint, with the instance handle of the writer concerned, if any.
    Status(dds_entity_t, DdsStatus, u64),
    /// Flush this batch at that time.
    Flush(Instant, Arc<Batch>),
    /// A reader has begun to press a writer.
    Throttle,
    Stop,
}

/// Holds no entity, so that dropping it never deletes one.
pub(crate) struct Shared {
    pub prefix: Prefix,
    pub discovered: Mutex<Discovered>,
    pub observers: RwLock<Vec<Observer>>,
    pub failed: OnceLock<String>,
    /// Whether DDS Security is on, under which Cyclone DDS may delete the participant.
    pub secured: bool,
    pub own: Mutex<HashMap<dds_entity_t, Own>>,
    pub matches: Matches,
    /// What others' endpoints have announced of their types.
    pub types: Mutex<HashMap<Guid, TypeInfo>>,
    pub type_matching: TypeMatching,
    /// Endpoints of earlier releases that have announced an escaped topic name.
    pub escaped: Mutex<HashSet<Guid>>,
    /// Writers of Tidewire that no reader may slow down.
    pub impatient: Mutex<HashSet<Guid>>,
    /// Where participants of Fast DDS receive user traffic.
    pub fast_dds: Mutex<HashMap<Prefix, Vec<SocketAddrV4>>>,
    pub messages: Sender<Message>,
    pub anchor: Anchor,
    pub throttles: Throttles,
}

impl Shared {
    pub fn new(prefix: Prefix, secured: bool, messages: Sender<Message>) -> Self {
        Self {
            prefix,
            discovered: Mutex::default(),
            observers: RwLock::default(),
            failed: OnceLock::new(),
            secured,
            own: Mutex::default(),
            matches: Matches::default(),
            types: Mutex::default(),
            type_matching: TypeMatching::default(),
            escaped: Mutex::default(),
            impatient: Mutex::default(),
            fast_dds: Mutex::default(),
            messages,
            anchor: Anchor::default(),
            throttles: Throttles::default(),
        }
    }

    pub fn post(&self, post: Message) {
        // It fails only after the event thread has ended.
        let _ = self.messages.send(post);
    }

    /// Applies a discovery event now, and queues it for the observers.
    pub fn discover(&self, event: DdsEvent) {
        if self.discovered.lock().apply(&event) {
            self.post(Message::Event(Box::new(event)));
        }
    }

    pub fn fail(&self, reason: &str) {
        if self.failed.set(reason.to_owned()).is_ok() {
            tracing::error!(reason, "the DDS backend has stopped");
        }
    }
}

//! The state of a participant that its handles, its event thread and Cyclone's callbacks share.
//!
//! Callbacks update the tables here, and leave everything else to the event thread by posting an
//! [`EventMessage`]. Where locks nest, the order is `endpoints`, `discovered`, `fast_dds_locators`.

use std::collections::{HashMap, HashSet};
use std::net::SocketAddrV4;
use std::sync::OnceLock;

use crossbeam_channel::Sender;
use cyclors::{dds_entity_t, dds_instance_handle_t};
use parking_lot::{Mutex, RwLock};
use tidewire_idl::Guid;
use tidewire_transport::Prefix;
use tidewire_transport::dds::{DdsEvent, DdsStatus, Discovered};

use crate::anchor::InstanceAnchor;
use crate::batch::ScheduledFlush;
use crate::endpoint_record::EndpointRecord;
use crate::matches::Matches;
use crate::throttle::Throttles;
use crate::types::{TypeInfo, TypeMatching};

type Observer = Box<dyn Fn(&DdsEvent) + Send + Sync>;

/// A message to the event thread, which alone calls observers.
pub(crate) enum EventMessage {
    /// Tell the observers of a change that is applied already.
    Event(Box<DdsEvent>),
    /// Recheck this endpoint's matches and incompatibilities.
    Review(dds_entity_t),
    /// Tell the observers of a status of one of our endpoints.
    Status {
        entity: dds_entity_t,
        status: DdsStatus,
        /// The writer whose liveliness has changed, or 0 for other statuses.
        writer_handle: dds_instance_handle_t,
    },
    /// Flush a writer's batch when it is due.
    Flush(ScheduledFlush),
    /// A reader that is behind has begun to slow down a writer.
    Throttle,
    Stop,
}

/// This owns no Cyclone entity, so that dropping it never deletes one.
pub(crate) struct ParticipantState {
    pub prefix: Prefix,
    pub discovered: Mutex<Discovered>,
    pub observers: RwLock<Vec<Observer>>,
    /// Why the participant has stopped working, once it has.
    pub failure: OnceLock<String>,
    /// Whether DDS Security is on, under which Cyclone DDS may delete the participant.
    pub is_secured: bool,
    /// Our own readers and writers.
    pub endpoints: Mutex<HashMap<dds_entity_t, EndpointRecord>>,
    /// The matches that Cyclone has reported. The event thread copies them into `discovered`.
    pub matches: Matches,
    /// What remote endpoints have announced of their types.
    pub types: Mutex<HashMap<Guid, TypeInfo>>,
    pub type_matching: TypeMatching,
    /// Endpoints of earlier releases that have announced an escaped topic name.
    pub escaped_endpoints: Mutex<HashSet<Guid>>,
    /// Writers of Tidewire that no reader may slow down.
    pub impatient_writers: Mutex<HashSet<Guid>>,
    /// Where participants of Fast DDS receive user traffic.
    pub fast_dds_locators: Mutex<HashMap<Prefix, Vec<SocketAddrV4>>>,
    pub messages: Sender<EventMessage>,
    pub anchor: InstanceAnchor,
    pub throttles: Throttles,
}

impl ParticipantState {
    pub fn new(prefix: Prefix, is_secured: bool, messages: Sender<EventMessage>) -> Self {
        Self {
            prefix,
            discovered: Mutex::default(),
            observers: RwLock::default(),
            failure: OnceLock::new(),
            is_secured,
            endpoints: Mutex::default(),
            matches: Matches::default(),
            types: Mutex::default(),
            type_matching: TypeMatching::default(),
            escaped_endpoints: Mutex::default(),
            impatient_writers: Mutex::default(),
            fast_dds_locators: Mutex::default(),
            messages,
            anchor: InstanceAnchor::default(),
            throttles: Throttles::default(),
        }
    }

    pub fn post(&self, message: EventMessage) {
        // It fails only after the event thread has ended.
        let _ = self.messages.send(message);
    }

    /// Applies a discovery event now, and queues it for the observers.
    pub fn discover(&self, event: DdsEvent) {
        let has_changed = self.discovered.lock().apply(&event);
        if has_changed {
            self.post(EventMessage::Event(Box::new(event)));
        }
    }

    /// Marks the participant as stopped. Only the first reason is kept and logged.
    pub fn fail(&self, reason: &str) {
        if self.failure.set(reason.to_owned()).is_ok() {
            tracing::error!(reason, "the DDS backend has stopped");
        }
    }
}

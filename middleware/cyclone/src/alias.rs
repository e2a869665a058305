//! A second endpoint under a topic's escaped name, for nodes of earlier releases on Cyclone DDS (see `name`).
//!
//! It is opened when discovery finds such a node on the topic, and its matches count as those of the endpoint that it
//! stands for. Aliases carry an entity name, by which participants of this release ignore each other's.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, OnceLock};

use cyclors::dds_entity_t;
use parking_lot::Mutex;
use tidewire_idl::KeyHash;
use tidewire_qos::Durability;
use tidewire_qos::policy::History;
use tidewire_transport::EndpointSpec;
use tidewire_transport::dds::{DdsError, DdsWriteError, Sink};

use crate::endpoint::Endpoint;
use crate::name;
use crate::participant::Owner;
use crate::qos::CQos;
use crate::reader::DdsReader;
use crate::writer::{DdsWriter, PendingChange};

pub(crate) const ENTITY_NAME: &str = "tidewire:alias";

/// Under which of its topic's names an endpoint is announced.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Naming {
    Plain,
    /// The escaped name, for this entity.
    AliasOf(dds_entity_t),
}

impl Naming {
    pub fn topic(self, topic: &str) -> std::borrow::Cow<'_, str> {
        match self {
            Self::Plain => name::to_wire(topic),
            Self::AliasOf(_) => name::escape(topic),
        }
    }

    pub fn mark(self, qos: CQos) -> Result<CQos, String> {
        match self {
            Self::Plain => Ok(qos),
            Self::AliasOf(_) => qos.entity_name(ENTITY_NAME),
        }
    }
}

pub(crate) trait Alias: Send + Sync {
    /// Creates its entity. Called once, on the event thread.
    fn open(&self) -> Result<(), DdsError>;
}

struct Origin {
    owner: Arc<Owner>,
    spec: EndpointSpec,
    naming: Naming,
}

impl Origin {
    /// `None` for a topic that has one name only.
    fn of(endpoint: &Endpoint, spec: &EndpointSpec) -> Option<Self> {
        (name::escape(&spec.topic) != name::to_wire(&spec.topic)).then(|| Self {
            owner: endpoint.owner.clone(),
            spec: spec.clone(),
            naming: Naming::AliasOf(endpoint.entity),
        })
    }
}

pub(crate) struct AliasReader {
    origin: Origin,
    sink: Arc<dyn Sink>,
    reader: OnceLock<DdsReader>,
}

impl AliasReader {
    pub fn of(endpoint: &Endpoint, spec: &EndpointSpec, sink: Arc<dyn Sink>) -> Option<Arc<Self>> {
        let origin = Origin::of(endpoint, spec)?;
        let alias = Arc::new(Self { origin, sink, reader: OnceLock::new() });
        endpoint.offer_alias(Arc::<Self>::downgrade(&alias));
        Some(alias)
    }
}

impl Alias for AliasReader {
    fn open(&self) -> Result<(), DdsError> {
        let Origin { owner, spec, naming } = &self.origin;
        let _ = self.reader.set(DdsReader::named(owner, spec, self.sink.clone(), *naming)?);
        Ok(())
    }
}

pub(crate) struct AliasWriter {
    origin: Origin,
    /// How many changes of an instance late joiners get.
    depth: usize,
    history: Mutex<Kept>,
    writer: OnceLock<DdsWriter>,
}

/// The changes for late joiners, numbered, until the alias is open.
#[derive(Default)]
struct Kept {
    instances: HashMap<KeyHash, VecDeque<(u64, PendingChange)>>,
    count: u64,
}

impl AliasWriter {
    pub fn of(endpoint: &Endpoint, spec: &EndpointSpec) -> Option<Arc<Self>> {
        let origin = Origin::of(endpoint, spec)?;
        let depth = match (spec.qos.durability, spec.qos.for_late_joiners().0) {
            (Durability::Volatile, _) => 0,
            (_, History::KeepLast(depth)) => depth as usize,
            (_, History::KeepAll) => usize::MAX,
        };
        let (history, writer) = (Mutex::default(), OnceLock::new());
        let alias = Arc::new(Self { origin, depth, history, writer });
        endpoint.offer_alias(Arc::<Self>::downgrade(&alias));
        Some(alias)
    }

    pub fn writer(&self) -> Option<&DdsWriter> {
        self.writer.get()
    }

    /// Writes what the original writer has written. That write has succeeded, so a failure here is only logged.
    pub fn send(&self, change: PendingChange) {
        let mut history = self.history.lock();
        if let Some(writer) = self.writer.get() {
            drop(history);
            return self.warn(writer.send(change).map(drop));
        }
        let Kept { instances, count } = &mut *history;
        if change.status & cyclors::DDSI_STATUSINFO_UNREGISTER != 0 {
            instances.remove(&change.key);
        } else if self.depth > 0 {
            let instance = instances.entry(change.key).or_default();
            if instance.len() == self.depth {
                instance.pop_front();
            }
            *count += 1;
            instance.push_back((*count, change));
        }
    }

    fn warn(&self, written: Result<(), DdsWriteError>) {
        if let Err(error) = written {
            let topic = &self.origin.spec.topic;
            tracing::warn!(topic, %error, "nodes of an earlier release miss samples");
        }
    }
}

impl Alias for AliasWriter {
    fn open(&self) -> Result<(), DdsError> {
        let Origin { owner, spec, naming } = &self.origin;
        let writer = DdsWriter::named(owner, spec, *naming)?;
        // New changes are appended to the history until it is drained, so that none overtakes it.
        loop {
            let mut history = self.history.lock();
            let mut changes: Vec<_> = history.instances.drain().flat_map(|(_, it)| it).collect();
            if changes.is_empty() {
                let _ = self.writer.set(writer);
                return Ok(());
            }
            // A write may wait for acknowledgments, and the thread that receives them needs this lock.
            drop(history);
            changes.sort_by_key(|(number, _)| *number);
            self.warn(changes.into_iter().try_for_each(|(_, it)| writer.send(it).map(drop)));
        }
    }
}

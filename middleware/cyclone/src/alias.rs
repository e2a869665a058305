//! Aliases: second endpoints by which nodes of earlier releases are reached.
//!
//! Earlier releases on Cyclone DDS announce a topic such as `Füllstand` under an escaped name (see
//! `name`). So each reader or writer of such a topic, the *original*, has an alias under that name.
//! The alias is opened only when discovery finds such a node on the topic, and its matches count as
//! those of the original.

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
use crate::error::CycloneError;
use crate::name;
use crate::participant::ParticipantEntity;
use crate::qos::CQos;
use crate::reader::DdsReader;
use crate::writer::{DdsWriter, PendingChange};

/// Aliases carry this entity name, by which participants of this release ignore each other's.
pub(crate) const ENTITY_NAME: &str = "tidewire:alias";

/// The one of its topic's names under which an endpoint is announced.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TopicNaming {
    Plain,
    /// The escaped name, as the alias of this original.
    AliasOf(dds_entity_t),
}

impl TopicNaming {
    /// The topic's name in discovery.
    pub fn topic(self, topic: &str) -> std::borrow::Cow<'_, str> {
        match self {
            Self::Plain => name::to_wire(topic),
            Self::AliasOf(_) => name::escape(topic),
        }
    }

    /// Adds [`ENTITY_NAME`] to the policies of an alias.
    pub fn mark(self, qos: CQos) -> Result<CQos, CycloneError> {
        match self {
            Self::Plain => Ok(qos),
            Self::AliasOf(_) => qos.entity_name(ENTITY_NAME),
        }
    }
}

/// A reader's or writer's alias that may have to be opened later.
pub(crate) trait Alias: Send + Sync {
    /// Creates the alias's entity. The event thread calls this at most once.
    fn open(&self) -> Result<(), DdsError>;
}

/// What is needed to open an alias.
struct AliasSpec {
    owner: Arc<ParticipantEntity>,
    spec: EndpointSpec,
    naming: TopicNaming,
}

impl AliasSpec {
    /// `None` for a topic that has one name only.
    fn of(endpoint: &Endpoint, spec: &EndpointSpec) -> Option<Self> {
        if name::escape(&spec.topic) == name::to_wire(&spec.topic) {
            return None;
        }
        Some(Self {
            owner: endpoint.owner.clone(),
            spec: spec.clone(),
            naming: TopicNaming::AliasOf(endpoint.entity),
        })
    }
}

/// Once it is open, this reader delivers to the sink of its original.
pub(crate) struct AliasReader {
    alias_spec: AliasSpec,
    sink: Arc<dyn Sink>,
    reader: OnceLock<DdsReader>,
}

impl AliasReader {
    /// Prepares the alias of a reader, if its topic has an escaped name.
    pub fn prepare(
        endpoint: &Endpoint,
        spec: &EndpointSpec,
        sink: Arc<dyn Sink>,
    ) -> Option<Arc<Self>> {
        let alias_spec = AliasSpec::of(endpoint, spec)?;
        let alias = Arc::new(Self { alias_spec, sink, reader: OnceLock::new() });
        endpoint.offer_alias(Arc::<Self>::downgrade(&alias));
        Some(alias)
    }
}

impl Alias for AliasReader {
    fn open(&self) -> Result<(), DdsError> {
        let AliasSpec { owner, spec, naming } = &self.alias_spec;
        let reader = DdsReader::named(owner, spec, self.sink.clone(), *naming)?;
        let _ = self.reader.set(reader);
        Ok(())
    }
}

/// Repeats the writes of its original. Until it is open, it keeps those that late joiners get.
pub(crate) struct AliasWriter {
    alias_spec: AliasSpec,
    /// How many changes of an instance late joiners get.
    depth: usize,
    history: Mutex<AliasHistory>,
    writer: OnceLock<DdsWriter>,
}

/// The changes for late joiners that were written before the alias is open.
#[derive(Default)]
struct AliasHistory {
    instances: HashMap<KeyHash, VecDeque<NumberedChange>>,
    last_number: u64,
}

struct NumberedChange {
    /// Restores the order of writing across instances.
    number: u64,
    change: PendingChange,
}

impl AliasHistory {
    /// Keeps the last `depth` changes of each instance that is still registered.
    fn record(&mut self, change: PendingChange, depth: usize) {
        if change.status & cyclors::DDSI_STATUSINFO_UNREGISTER != 0 {
            self.instances.remove(&change.key);
            return;
        }
        if depth == 0 {
            return;
        }

        let instance = self.instances.entry(change.key).or_default();
        if instance.len() == depth {
            instance.pop_front();
        }
        self.last_number += 1;
        instance.push_back(NumberedChange { number: self.last_number, change });
    }

    /// Takes all changes, in no particular order.
    fn take_all(&mut self) -> Vec<NumberedChange> {
        self.instances.drain().flat_map(|(_, changes)| changes).collect()
    }
}

impl AliasWriter {
    /// Prepares the alias of a writer, if its topic has an escaped name.
    pub fn prepare(endpoint: &Endpoint, spec: &EndpointSpec) -> Option<Arc<Self>> {
        let alias_spec = AliasSpec::of(endpoint, spec)?;
        let (history_policy, _) = spec.qos.for_late_joiners();
        let depth = match (spec.qos.durability, history_policy) {
            (Durability::Volatile, _) => 0,
            (_, History::KeepLast(depth)) => depth as usize,
            (_, History::KeepAll) => usize::MAX,
        };
        let alias = Arc::new(Self {
            alias_spec,
            depth,
            history: Mutex::default(),
            writer: OnceLock::new(),
        });
        endpoint.offer_alias(Arc::<Self>::downgrade(&alias));
        Some(alias)
    }

    /// The alias's writer, once it is open.
    pub fn writer(&self) -> Option<&DdsWriter> {
        self.writer.get()
    }

    /// Writes what the original writer has written. That write has succeeded, so a failure here is
    /// only logged.
    pub fn send(&self, change: PendingChange) {
        // `open` sets the writer under this lock, so no change is left behind in the history.
        let mut history = self.history.lock();
        let Some(writer) = self.writer.get() else {
            history.record(change, self.depth);
            return;
        };
        drop(history);

        if let Err(error) = writer.send(change) {
            self.log_failure(&error);
        }
    }

    fn log_failure(&self, error: &DdsWriteError) {
        let topic = &self.alias_spec.spec.topic;
        tracing::warn!(topic, %error, "nodes of an earlier release miss samples");
    }
}

impl Alias for AliasWriter {
    fn open(&self) -> Result<(), DdsError> {
        let AliasSpec { owner, spec, naming } = &self.alias_spec;
        let writer = DdsWriter::named(owner, spec, *naming)?;
        // New changes are appended to the history until it is drained, so that none overtakes it.
        loop {
            let mut history = self.history.lock();
            let mut changes = history.take_all();
            if changes.is_empty() {
                let _ = self.writer.set(writer);
                return Ok(());
            }
            // A write may wait for acknowledgments, and the thread that receives them needs this
            // lock.
            drop(history);

            changes.sort_by_key(|change| change.number);
            for NumberedChange { change, .. } in changes {
                if let Err(error) = writer.send(change) {
                    self.log_failure(&error);
                    break;
                }
            }
        }
    }
}

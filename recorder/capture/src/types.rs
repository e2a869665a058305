//! Resolves the types of topics, so that their samples are recorded with columns.
//!
//! A type in the recorder's registry is *known*, and wins. Any other is looked up from the writers,
//! if the DDS backend can read types from discovery. That can take seconds, so the lookup for a new
//! topic runs on a thread of its own, and the recorder polls for the result.

use std::collections::HashMap;
use std::mem::discriminant;
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};
use std::time::{Duration, Instant};

use tidewire_bus::{EndpointInfo, Participant, TopicInfo};
use tidewire_idl::{
    Definition, Extensibility, FixedType, Member, TypeDescriptor, TypeHandle, TypeRef, TypeRegistry,
};

use crate::ros::Descriptions;

/// How long a topic waits for the description of the type that a writer has announced. Its samples
/// are not recorded meanwhile: a topic's type is fixed with its first sample.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the type of a further writer of a topic is waited for. All topics wait meanwhile, but
/// only for a type that is new to this process.
const WRITER_LOOKUP_TIMEOUT: Duration = Duration::from_millis(250);

/// How far the search for a topic's type has come.
#[derive(Debug, PartialEq)]
pub(crate) enum TypeLookup {
    Pending,
    /// The search has ended, with or without a type.
    Done(Option<TypeHandle>),
}

pub(crate) struct TypeResolver {
    known: TypeRegistry,
    /// The lookups by the name of their topic. Even one that has failed is not repeated.
    lookups: HashMap<String, LookupThread>,
    /// When the last one began. One whose topic has gone is never polled to its end.
    last_lookup: Option<Instant>,
}

impl TypeResolver {
    pub fn new(known: TypeRegistry) -> Self {
        Self { known, lookups: HashMap::new(), last_lookup: None }
    }

    /// Starts or polls the search for a topic's type, without blocking.
    pub fn topic_type(&mut self, topic: &TopicInfo, participant: &Participant) -> TypeLookup {
        // The type of a ROS 2 topic is requested from its node instead, while the topic is
        // recorded.
        if !participant.reads_types() || Descriptions::hash_of(topic).is_some() {
            return TypeLookup::Done(participant.topic_type(topic, &self.known, Duration::ZERO));
        }

        let name = topic.name.clone();
        let participant = participant.clone();
        self.look_up(topic, move || {
            participant
                .discovered_type(&name, LOOKUP_TIMEOUT)
                .inspect_err(|error| tracing::debug!(topic = name, %error, "its type is unknown"))
                .ok()
        })
    }

    /// Lets another participant search again for the types that were not found.
    pub fn forget_lookups(&mut self) {
        self.lookups.clear();
    }

    /// Whether the outcome of some search has not been polled yet.
    pub fn is_looking_up(&self) -> bool {
        self.last_lookup.is_some_and(|started| started.elapsed() < 2 * LOOKUP_TIMEOUT)
            && self.lookups.values().any(|lookup| matches!(lookup, LookupThread::Running(_)))
    }

    /// The type that one writer announces, unless a known type has that name.
    pub fn writer_type(
        &self,
        topic: &str,
        writer: &EndpointInfo,
        participant: &Participant,
    ) -> Option<TypeHandle> {
        if self.known.get(&writer.type_name).is_some() {
            return None;
        }
        let ty = participant.writer_type(topic, writer, WRITER_LOOKUP_TIMEOUT);
        ty.filter(|ty| ty.name == writer.type_name)
    }

    /// Returns the known type of a topic, or else polls its lookup. The first such call starts
    /// `fetch`, which may block, on a thread.
    fn look_up(
        &mut self,
        topic: &TopicInfo,
        fetch: impl FnOnce() -> Option<TypeHandle> + Send + 'static,
    ) -> TypeLookup {
        if let Some(known) = self.known.get(&topic.type_name) {
            return TypeLookup::Done(Some(known));
        }
        let lookup = self.lookups.entry(topic.name.clone()).or_insert_with(|| {
            self.last_lookup = Some(Instant::now());
            LookupThread::spawn(&topic.name, fetch)
        });
        lookup.poll()
    }
}

enum LookupThread {
    Running(Receiver<Option<TypeHandle>>),
    Ended(Option<TypeHandle>),
}

impl LookupThread {
    fn spawn(topic: &str, fetch: impl FnOnce() -> Option<TypeHandle> + Send + 'static) -> Self {
        let (sender, receiver) = sync_channel(1);
        let thread = std::thread::Builder::new().name("tidewire-type".into());
        match thread.spawn(move || sender.send(fetch())) {
            Ok(_) => Self::Running(receiver),
            Err(error) => {
                tracing::warn!(topic, %error, "cannot start the type lookup");
                Self::Ended(None)
            }
        }
    }

    fn poll(&mut self) -> TypeLookup {
        if let Self::Running(receiver) = self {
            match receiver.try_recv() {
                Ok(ty) => *self = Self::Ended(ty),
                Err(TryRecvError::Disconnected) => *self = Self::Ended(None),
                Err(TryRecvError::Empty) => {}
            }
        }
        match self {
            Self::Running(_) => TypeLookup::Pending,
            Self::Ended(ty) => TypeLookup::Done(ty.clone()),
        }
    }
}

/// Whether samples of the type `other` would get wrong columns if they were read as `recorded`.
/// That is only so for a final struct, since all others can evolve.
pub(crate) fn has_other_members(recorded: &TypeDescriptor, other: &TypeDescriptor) -> bool {
    match (recorded.root(), other.root()) {
        (
            Definition::Struct { extensibility: Extensibility::Final, members: ours, .. },
            Definition::Struct { members: theirs, .. },
        ) => {
            ours.len() != theirs.len()
                || !ours.iter().zip(theirs).all(|(left, right)| are_alike(left, right))
        }
        _ => false,
    }
}

/// Compares two members by name and by the kind of their type. It does not look into nested types.
fn are_alike(left: &Member, right: &Member) -> bool {
    if left.name != right.name {
        return false;
    }
    match (&left.ty, &right.ty) {
        (TypeRef::Primitive(left), TypeRef::Primitive(right)) => left == right,
        // Among named types, only fixed-point decimals are told apart.
        (TypeRef::Named(left), TypeRef::Named(right)) => {
            FixedType::named(left) == FixedType::named(right)
        }
        (left, right) => discriminant(left) == discriminant(right),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidewire_idl::TypeSupport;
    use tidewire_types::sensor::{Temperature, Vibration};

    fn topic(name: &str, type_name: &str) -> TopicInfo {
        TopicInfo {
            name: name.into(),
            type_name: type_name.into(),
            keyed: true,
            writers: Vec::new(),
            readers: Vec::new(),
        }
    }

    #[test]
    fn unknown_types_are_looked_up_once_without_blocking() {
        let mut known = TypeRegistry::new();
        known.insert(Temperature::descriptor());
        let mut types = TypeResolver::new(known);
        let known = topic("t", Temperature::TYPE_NAME);
        let lookup = types.look_up(&known, || unreachable!("it is known"));
        assert!(matches!(lookup, TypeLookup::Done(Some(_))));

        let (sender, receiver) = sync_channel(1);
        let unknown = topic("v", Vibration::TYPE_NAME);
        assert!(
            types.look_up(&unknown, move || receiver.recv().ok()) == TypeLookup::Pending,
            "it is being asked"
        );
        sender.send(Vibration::descriptor()).unwrap();
        let found = loop {
            if let TypeLookup::Done(found) = types.look_up(&unknown, || unreachable!("asked twice"))
            {
                break found;
            }
            std::thread::yield_now();
        };
        assert_eq!(found, Some(Vibration::descriptor()));

        let unresolved = topic("n", "vendor::Blob");
        while types.look_up(&unresolved, || None) == TypeLookup::Pending {
            std::thread::yield_now();
        }
        assert_eq!(
            types.look_up(&unresolved, || unreachable!("asked twice")),
            TypeLookup::Done(None)
        );
    }
}

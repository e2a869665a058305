//! Resolves the types of topics, from the registry or as their writers announce them.

use std::collections::HashMap;
use std::mem::discriminant;
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};
use std::time::Duration;

use tidewire_bus::{EndpointInfo, Participant, TopicInfo};
use tidewire_idl::{
    Definition, Extensibility, Member, TypeDescriptor, TypeHandle, TypeRef, TypeRegistry,
};
use tidewire_store::TopicMeta;

use crate::ros::Descriptions;

/// How long a topic waits for the description of the type that a writer has announced. Its samples are not recorded
/// meanwhile: a topic's type is fixed with its first sample.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The same for a further writer of a topic. All topics wait meanwhile, but only for a type that is new to this process.
const WRITER_LOOKUP_TIMEOUT: Duration = Duration::from_millis(250);

/// The known types, and lookups of others where the DDS backend reads types from discovery.
pub(crate) struct Types {
    known: TypeRegistry,
    lookups: HashMap<String, Lookup>,
}

enum Lookup {
    Pending(Receiver<Option<TypeHandle>>),
    Done(Option<TypeHandle>),
}

impl Types {
    pub fn new(known: TypeRegistry) -> Self {
        Self { known, lookups: HashMap::new() }
    }

    /// The type of a topic, if it can be resolved; `None` while the lookup is pending.
    pub fn of(
        &mut self,
        topic: &TopicInfo,
        participant: &Participant,
    ) -> Option<Option<TypeHandle>> {
        // That of a ROS 2 node is requested from the node instead, while the topic is recorded.
        if !participant.reads_types() || Descriptions::hash_of(topic).is_some() {
            return Some(participant.topic_type(topic, &self.known, Duration::ZERO));
        }
        let (name, participant) = (topic.name.clone(), participant.clone());
        self.look_up(topic, move || {
            participant
                .discovered_type(&name, LOOKUP_TIMEOUT)
                .inspect_err(|error| tracing::debug!(topic = name, %error, "its type is unknown"))
                .ok()
        })
    }

    /// The type that one writer announces, unless a known type has that name.
    pub fn of_writer(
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

    /// As [`Types::of`], with a lookup function `fetch` that may block.
    fn look_up(
        &mut self,
        topic: &TopicInfo,
        fetch: impl FnOnce() -> Option<TypeHandle> + Send + 'static,
    ) -> Option<Option<TypeHandle>> {
        if let Some(known) = self.known.get(&topic.type_name) {
            return Some(Some(known));
        }
        let lookups = self.lookups.entry(topic.name.clone()).or_insert_with(|| {
            let (sender, receiver) = sync_channel(1);
            let thread = std::thread::Builder::new().name("tidewire-type".into());
            match thread.spawn(move || sender.send(fetch())) {
                Ok(_) => Lookup::Pending(receiver),
                Err(error) => {
                    tracing::warn!(topic = topic.name, %error, "cannot start the type lookup");
                    Lookup::Done(None)
                }
            }
        });
        if let Lookup::Pending(receiver) = lookups {
            match receiver.try_recv() {
                Ok(ty) => *lookups = Lookup::Done(ty),
                Err(TryRecvError::Empty) => return None,
                Err(TryRecvError::Disconnected) => *lookups = Lookup::Done(None),
            }
        }
        match lookups {
            Lookup::Done(ty) => Some(ty.clone()),
            Lookup::Pending(_) => None,
        }
    }
}

/// Records whether a writer announces the type of its topic, since only then a replay may. Returns whether that changes `meta`.
pub(crate) fn note_announced_type(
    meta: &mut TopicMeta,
    writer: &EndpointInfo,
    participant: &Participant,
) -> bool {
    let Some(ty) = &meta.descriptor else { return false };
    // A type that was read from the writer is at hand. For one from `--types` the hashes decide, and no topic waits.
    let is_announced = participant.announces_type(&meta.name, writer, ty, Duration::ZERO);
    is_announced.is_some_and(|is_announced| meta.note_announced_type(is_announced))
}

/// Whether samples of `other` would get wrong columns as `recorded`. Only a final struct cannot evolve.
pub(crate) fn has_other_members(recorded: &TypeDescriptor, other: &TypeDescriptor) -> bool {
    match (recorded.root(), other.root()) {
        (
            Definition::Struct { extensibility: Extensibility::Final, members: ours, .. },
            Definition::Struct { members: theirs, .. },
        ) => {
            let is_same = |one: &Member, two: &Member| {
                one.name == two.name
                    && match (&one.ty, &two.ty) {
                        (TypeRef::Primitive(one), TypeRef::Primitive(two)) => one == two,
                        (TypeRef::Named(one), TypeRef::Named(two)) => {
                            tidewire_idl::FixedType::named(one)
                                == tidewire_idl::FixedType::named(two)
                        }
                        (one, two) => discriminant(one) == discriminant(two),
                    }
            };
            ours.len() != theirs.len() || !ours.iter().zip(theirs).all(|(a, b)| is_same(a, b))
        }
        _ => false,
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
        let mut types = Types::new(known);
        let known = topic("t", Temperature::TYPE_NAME);
        assert!(types.look_up(&known, || unreachable!("it is known")).flatten().is_some());

        let (sender, receiver) = sync_channel(1);
        let unknown = topic("v", Vibration::TYPE_NAME);
        assert!(
            types.look_up(&unknown, move || receiver.recv().ok()).is_none(),
            "it is being asked"
        );
        sender.send(Vibration::descriptor()).unwrap();
        let found = loop {
            if let Some(found) = types.look_up(&unknown, || unreachable!("asked twice")) {
                break found;
            }
            std::thread::yield_now();
        };
        assert_eq!(found, Some(Vibration::descriptor()));

        let unresolved = topic("n", "vendor::Blob");
        while types.look_up(&unresolved, || None).is_none() {
            std::thread::yield_now();
        }
        assert_eq!(types.look_up(&unresolved, || unreachable!("asked twice")), Some(None));
    }
}

//! Lets one detector read a topic whose type has several versions, as during a staged update.
//!
//! A detector reads a topic with one type. A sample of another version is rewritten into that type,
//! member by member of the same name. A float that it lacks becomes NaN, which counts as missing.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tidewire_bus::{EndpointInfo, Participant, now_ns};
use tidewire_idl::{
    Codec, Definition, Encoding, Guid, InstanceState, Sample, TypeDescriptor, TypeHandle, Value,
};
use tidewire_qos::names::is_ros;

/// How long a sample of ROS 2 waits for the discovery of its writer, ns.
const DISCOVERY_NS: i64 = 500_000_000;

/// How long a bridge gets to describe a version.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(250);

/// Limits the remembered writers. Forgetting them costs one look at the bus.
const MAX_WRITERS: usize = 20_000;

/// Rewrites the samples of one version.
pub(crate) struct Conversion {
    from: Codec,
    to: Codec,
    /// A sample of the target type in which every member is missing.
    blank: Value,
}

impl Conversion {
    /// `None` if the samples can be read as they are.
    pub fn between(from: &TypeDescriptor, to: &TypeDescriptor) -> Option<Self> {
        if from.name != to.name || from.is_same(to) {
            return None;
        }
        let to = Codec::new(to).ok()?;
        let mut blank = to.default_value().ok()?;
        mark_missing(&mut blank);
        Some(Self { from: Codec::new(from).ok()?, to, blank })
    }

    /// A sample that does not fit gets an empty payload, so that it is counted as undecodable.
    pub fn apply(&self, sample: &mut Sample) {
        if sample.info.state != InstanceState::Alive {
            return;
        }
        let converted = self.from.decode(&sample.payload).and_then(|given| {
            let mut value = self.blank.clone();
            fill(&mut value, given);
            self.to.encode(&value, Encoding::XCDR2)
        });
        sample.payload = converted.unwrap_or_default().into();
    }
}

fn mark_missing(value: &mut Value) {
    match value {
        Value::F32(number) => *number = f32::NAN,
        Value::F64(number) => *number = f64::NAN,
        Value::Sequence(items) => items.iter_mut().for_each(mark_missing),
        Value::Struct(members) => members.iter_mut().for_each(|(_, member)| mark_missing(member)),
        _ => {}
    }
}

fn fill(value: &mut Value, given: Value) {
    match (value, given) {
        (Value::Struct(members), Value::Struct(given)) => {
            for (name, given) in given {
                if let Some((_, member)) = members.iter_mut().find(|(known, _)| *known == name) {
                    fill(member, given);
                }
            }
        }
        (value, given) => *value = given,
    }
}

/// `newest` without the members that one of the `versions` lacks.
pub(crate) fn common_type<'a>(
    newest: &TypeDescriptor,
    versions: impl Iterator<Item = &'a TypeDescriptor>,
) -> TypeHandle {
    let mut common = newest.clone();
    for version in versions.filter(|version| version.name == newest.name) {
        for (name, definition) in &mut common.types {
            if let Definition::Struct { members, .. } = definition
                && let Some(Definition::Struct { members: others, .. }) = version.types.get(name)
            {
                members.retain(|member| others.iter().any(|other| other.name == member.name));
            }
        }
    }
    Arc::new(common)
}

/// The versions that the writers of one live topic have.
pub(crate) struct WriterVersions {
    participant: Participant,
    topic: String,
    ty: TypeHandle,
    by_writer: HashMap<Guid, Option<Arc<Conversion>>>,
    /// Many robots have the same version, which is asked for once.
    by_ros_hash: HashMap<String, Option<Arc<Conversion>>>,
    /// The participant's count of changes when the writers were last listed.
    listed_at: Option<u64>,
}

impl WriterVersions {
    pub fn new(participant: &Participant, topic: &str, ty: &TypeHandle) -> Self {
        Self {
            participant: participant.clone(),
            topic: topic.to_owned(),
            ty: ty.clone(),
            by_writer: HashMap::new(),
            by_ros_hash: HashMap::new(),
            listed_at: None,
        }
    }

    /// Whether the version of the sample's writer is known, or no longer waited for.
    pub fn is_settled(&mut self, sample: &Sample) -> bool {
        let writer = sample.info.writer;
        if self.by_writer.contains_key(&writer) {
            return true;
        }
        self.list_writers();

        let waited = now_ns().saturating_sub(sample.info.reception_time);
        self.by_writer.contains_key(&writer)
            || waited >= DISCOVERY_NS
            || !is_ros(&self.topic, &self.ty.name)
    }

    /// Rewrites a sample into the detector's type, if its writer has another version.
    pub fn convert(&self, sample: &mut Sample) {
        if let Some(Some(conversion)) = self.by_writer.get(&sample.info.writer) {
            conversion.apply(sample);
        }
    }

    fn list_writers(&mut self) {
        let changes = Some(self.participant.changes());
        if std::mem::replace(&mut self.listed_at, changes) == changes {
            return;
        }
        if self.by_writer.len() >= MAX_WRITERS {
            self.by_writer.clear();
        }

        let topic = self.participant.topics().into_iter().find(|topic| topic.name == self.topic);
        for writer in topic.iter().flat_map(|topic| &topic.writers) {
            if !self.by_writer.contains_key(&writer.guid) {
                let conversion = self.conversion_for(writer);
                self.by_writer.insert(writer.guid, conversion);
            }
        }
    }

    fn conversion_for(&mut self, writer: &EndpointInfo) -> Option<Arc<Conversion>> {
        let hash = writer.qos.ros_type_hash();
        if let Some(known) = hash.and_then(|hash| self.by_ros_hash.get(hash)) {
            return known.clone();
        }
        // Outside of ROS 2, DDS matches only writers whose samples the type can read. Those on this
        // host are matched by the type's name alone, but are known without asking.
        let is_ros = is_ros(&self.topic, &writer.type_name);
        let timeout = if is_ros { LOOKUP_TIMEOUT } else { Duration::ZERO };
        let version = self.participant.writer_type(&self.topic, writer, timeout)?;

        let conversion = Conversion::between(&version, &self.ty).map(Arc::new);
        if let Some(hash) = hash {
            self.by_ros_hash.insert(hash.to_owned(), conversion.clone());
        }
        conversion
    }
}

#[cfg(test)]
mod tests {
    use tidewire_idl::{SampleInfo, TypeRegistry};

    use super::*;

    fn motor(members: &str) -> TypeHandle {
        let mut types = TypeRegistry::new();
        types.add_str("motor.idl", &format!("@final struct Motor {{ {members} }};")).unwrap();
        types.get("Motor").unwrap()
    }

    fn converted(from: &TypeHandle, json: &str, to: &TypeHandle) -> Value {
        let value = Value::from_json(from, &serde_json::from_str(json).unwrap()).unwrap();
        let payload = tidewire_idl::encode(from, &value, Encoding::XCDR1).unwrap();
        let info = SampleInfo {
            source_time: 0,
            reception_time: 0,
            writer: Guid::default(),
            sequence: 1,
            key: Default::default(),
            state: InstanceState::Alive,
            point: "robot".into(),
        };
        let mut sample = Sample { info, payload: payload.into() };
        Conversion::between(from, to).unwrap().apply(&mut sample);
        tidewire_idl::decode(to, &sample.payload).unwrap()
    }

    #[test]
    fn members_are_matched_by_name_in_both_directions() {
        let old = motor("double current; float speed;");
        let new = motor("float celsius; double current; double speed;");

        let value = converted(&new, r#"{"celsius": 40, "current": 2, "speed": 3}"#, &old);
        assert_eq!(value.get("current"), Some(&Value::F64(2.0)));
        assert_eq!(value.get("speed"), Some(&Value::F32(3.0)));

        let value = converted(&old, r#"{"current": 2, "speed": 3}"#, &new);
        assert_eq!(value.get("speed"), Some(&Value::F64(3.0)));
        assert!(value.get("celsius").unwrap().as_f64().unwrap().is_nan());
    }

    #[test]
    fn the_common_type_lacks_what_was_added() {
        let old = motor("double current;");
        let new = motor("float celsius; double current;");
        let common = common_type(&new, [&*old, &*new].into_iter());
        let Definition::Struct { members, .. } = common.root() else { panic!("it is a struct") };
        assert_eq!(Vec::from_iter(members.iter().map(|member| &member.name)), ["current"]);
    }
}

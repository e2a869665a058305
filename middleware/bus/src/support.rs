//! Rejects unsupported policies when an endpoint is created, so that none is ignored later.
//!
//! What is supported depends on the endpoint's role and on the participant's transports. [`check`]
//! applies to every endpoint. The other `pub(crate)` checks add what a participant, or one kind of
//! reader or writer, cannot do. Each error names a remedy.

use tidewire_qos::policy::{
    AccessScope, DataRepresentation, DestinationOrder, History, LivelinessKind, Ownership, Policy,
    TypeConsistency, TypeConsistencyKind,
};
use tidewire_qos::{Duration, Qos};
use tidewire_shm::{ANNOUNCED_MAX, announced_len};
use tidewire_transport::EndpointSpec;

use crate::backend::Backend;
use crate::error::BusError;

/// Liveliness is checked only every few milliseconds.
const MIN_LEASE: Duration = Duration::from_millis(20);

/// The shortest AUTOMATIC lease on RustDDS 0.15.1, which checks once a second whether half the
/// lease has passed since its last assertion.
const MIN_RUSTDDS_LEASE: Duration = Duration::from_secs(3);

const MAX_TOPIC_NAME_BYTES: usize = 255;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum EndpointRole {
    Reader,
    Writer,
}

/// The transports that a participant has started.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ActiveTransports {
    pub dds: Option<Backend>,
    pub shm: bool,
}

/// A policy that is refused, before it is known for whom.
struct UnsupportedPolicy {
    policy: Policy,
    value: String,
    remedy: &'static str,
}

impl UnsupportedPolicy {
    fn new(policy: Policy, value: impl ToString, remedy: &'static str) -> Self {
        Self { policy, value: value.to_string(), remedy }
    }

    fn into_error(self, role: &'static str, topic: &str) -> BusError {
        let Self { policy, value, remedy } = self;
        BusError::Policy { policy, value, role, topic: topic.to_owned(), remedy }
    }
}

/// Rejects a policy unless every active transport supports it. Hints (LATENCY_BUDGET,
/// TRANSPORT_PRIORITY) are always accepted, because the standard lets a transport ignore them.
pub(crate) fn check(
    topic: &str,
    qos: &Qos,
    role: EndpointRole,
    transports: ActiveTransports,
) -> Result<(), BusError> {
    if topic.is_empty() || topic.len() > MAX_TOPIC_NAME_BYTES || topic.contains('\0') {
        return Err(BusError::TopicName(topic.to_owned()));
    }
    let role_name = match role {
        EndpointRole::Reader => "a reader",
        EndpointRole::Writer => "a writer",
    };
    check_policies(qos, role, transports).map_err(|refused| refused.into_error(role_name, topic))
}

fn check_policies(
    qos: &Qos,
    role: EndpointRole,
    transports: ActiveTransports,
) -> Result<(), UnsupportedPolicy> {
    if let Some(remedy) = partition_remedy(qos, transports) {
        return Err(UnsupportedPolicy::new(Policy::Partition, qos.partition.join(","), remedy));
    }
    if let Some(remedy) = liveliness_remedy(qos, role, transports) {
        return Err(UnsupportedPolicy::new(Policy::Liveliness, qos.liveliness, remedy));
    }
    check_presentation(qos)?;
    check_announced_data(qos, transports)?;
    check_lifecycle(qos)?;
    if role == EndpointRole::Reader {
        check_type_consistency(qos, transports)?;
    }
    if qos.history == History::KeepLast(0) {
        let remedy = "use a depth of at least 1";
        return Err(UnsupportedPolicy::new(Policy::History, "KEEP_LAST(0)", remedy));
    }
    check_representation(qos, role)
}

fn check_presentation(qos: &Qos) -> Result<(), UnsupportedPolicy> {
    let presentation = &qos.presentation;
    if presentation.coherent_access || presentation.access_scope == AccessScope::Group {
        return Err(UnsupportedPolicy::new(
            Policy::Presentation,
            format!("{} coherent={}", presentation.access_scope, presentation.coherent_access),
            "use INSTANCE or TOPIC scope without coherent access",
        ));
    }
    Ok(())
}

/// Checks the policies of variable length, which discovery must carry.
fn check_announced_data(qos: &Qos, transports: ActiveTransports) -> Result<(), UnsupportedPolicy> {
    let lengths = [
        (Policy::UserData, qos.user_data.len()),
        (Policy::TopicData, qos.topic_data.len()),
        (Policy::GroupData, qos.group_data.len()),
    ];
    for (policy, len) in lengths {
        if len > 0 && transports.dds == Some(Backend::RustDds) {
            let remedy = "RustDDS does not announce it: leave it empty, or use the Cyclone backend or \
                          shared memory only";
            return Err(UnsupportedPolicy::new(policy, format!("{len} bytes"), remedy));
        }
    }
    if announced_len(qos) <= ANNOUNCED_MAX {
        return Ok(());
    }

    // The limit is on the sum, and the error names the policy that adds most to it.
    let mut longest_policy = Policy::Partition;
    let mut longest_len: usize = qos.partition.iter().map(String::len).sum();
    for (policy, len) in lengths {
        if len > longest_len {
            longest_policy = policy;
            longest_len = len;
        }
    }
    let remedy = "partition names and user, topic and group data of an endpoint are limited to \
                  4,096 bytes in total, including 2 bytes of overhead for each";
    Err(UnsupportedPolicy::new(longest_policy, format!("{longest_len} bytes"), remedy))
}

/// Checks READER_DATA_LIFECYCLE and ENTITY_FACTORY.
fn check_lifecycle(qos: &Qos) -> Result<(), UnsupportedPolicy> {
    let lifecycle = &qos.reader_data_lifecycle;
    if !lifecycle.autopurge_nowriter_samples_delay.is_infinite()
        || !lifecycle.autopurge_disposed_samples_delay.is_infinite()
    {
        return Err(UnsupportedPolicy::new(
            Policy::ReaderDataLifecycle,
            "a finite autopurge delay",
            "leave the delays infinite: samples are removed when they are taken",
        ));
    }
    if !qos.entity_factory.autoenable_created_entities {
        return Err(UnsupportedPolicy::new(
            Policy::EntityFactory,
            "autoenable_created_entities=false",
            "create the endpoint when it is needed",
        ));
    }
    Ok(())
}

fn check_type_consistency(
    qos: &Qos,
    transports: ActiveTransports,
) -> Result<(), UnsupportedPolicy> {
    let matches_by_name = transports.shm || transports.dds != Some(Backend::Cyclone);
    let strictness = strictness(&qos.type_consistency);
    if matches_by_name && !strictness.is_empty() {
        return Err(UnsupportedPolicy::new(
            Policy::TypeConsistency,
            strictness,
            "RustDDS and shared memory compare types by name only: leave it at its default, or use the \
             Cyclone backend without shared memory",
        ));
    }
    Ok(())
}

fn check_representation(qos: &Qos, role: EndpointRole) -> Result<(), UnsupportedPolicy> {
    // A reader accepts every representation that it lists, but a writer uses only the first.
    let needs_xml = qos.data_representation.contains(&DataRepresentation::Xml)
        && (role == EndpointRole::Reader || qos.representations()[0] == DataRepresentation::Xml);
    if needs_xml {
        let remedy = "use XCDR1 or XCDR2";
        return Err(UnsupportedPolicy::new(Policy::DataRepresentation, "XML", remedy));
    }
    Ok(())
}

/// Describes what `consistency` requires beyond equal type names.
fn strictness(consistency: &TypeConsistency) -> String {
    let required = [
        (consistency.kind == TypeConsistencyKind::DisallowTypeCoercion, "DISALLOW_TYPE_COERCION"),
        (!consistency.ignore_sequence_bounds, "ignore_sequence_bounds=false"),
        (!consistency.ignore_string_bounds, "ignore_string_bounds=false"),
        (consistency.prevent_type_widening, "prevent_type_widening=true"),
        (consistency.force_type_validation, "force_type_validation=true"),
    ];
    required
        .into_iter()
        .filter_map(|(required, what)| required.then_some(what))
        .collect::<Vec<_>>()
        .join(" ")
}

/// What to do instead, if the partitions are not supported.
fn partition_remedy(qos: &Qos, transports: ActiveTransports) -> Option<&'static str> {
    let mut names = qos.partition.iter().filter(|name| !name.is_empty());
    if names.clone().any(|name| name.contains('\0')) {
        return Some("remove the NUL character from the name");
    }
    match transports.dds {
        Some(Backend::RustDds) if names.next().is_some() => Some(
            "RustDDS does not announce partitions: use the Cyclone backend or shared memory \
             only, or put the partition into the topic name",
        ),
        // The transports disagree on whether `[` starts a pattern.
        Some(Backend::Cyclone) if names.any(|name| name.contains(['[', '\\'])) => Some(
            "Cyclone DDS supports only the wildcards `*` and `?`: list the partitions, or use \
             shared memory only",
        ),
        _ => None,
    }
}

/// What to do instead, if the liveliness is not supported.
fn liveliness_remedy(
    qos: &Qos,
    role: EndpointRole,
    transports: ActiveTransports,
) -> Option<&'static str> {
    let liveliness = &qos.liveliness;
    if liveliness.lease < MIN_LEASE {
        return Some(
            "liveliness is checked only every few milliseconds: use a lease of at least 20ms",
        );
    }
    if transports.dds != Some(Backend::RustDds) {
        return None;
    }
    if liveliness.kind != LivelinessKind::Automatic {
        return Some(
            "RustDDS neither matches liveliness kinds nor sends assertions in time: use \
             AUTOMATIC, or the Cyclone backend or shared memory only",
        );
    }
    match role {
        EndpointRole::Reader if !liveliness.lease.is_infinite() => Some(
            "RustDDS does not notify readers of lost liveliness: leave the lease infinite, or \
             use the Cyclone backend or shared memory only",
        ),
        EndpointRole::Writer if liveliness.lease < MIN_RUSTDDS_LEASE => Some(
            "RustDDS asserts liveliness at most once a second: use a lease of at least 3s, or \
             the Cyclone backend or shared memory only",
        ),
        _ => None,
    }
}

/// Rejects per-instance policies, such as deadline and ownership, on a reader that cannot
/// distinguish instances.
pub(crate) fn check_instances(spec: &EndpointSpec, keys_known: bool) -> Result<(), BusError> {
    const GIVE_THE_TYPE: &str = "give the type, whose key identifies instances";

    if !spec.keyed || keys_known {
        return Ok(());
    }
    let qos = &spec.qos;
    let refused = if qos.destination_order == DestinationOrder::BySourceTimestamp {
        let remedy = "give the type, whose key identifies instances, or use BY_RECEPTION_TIMESTAMP";
        UnsupportedPolicy::new(Policy::DestinationOrder, qos.destination_order, remedy)
    } else if qos.ownership == Ownership::Exclusive {
        UnsupportedPolicy::new(Policy::Ownership, qos.ownership, GIVE_THE_TYPE)
    } else if !qos.deadline.is_infinite() {
        UnsupportedPolicy::new(Policy::Deadline, qos.deadline, GIVE_THE_TYPE)
    } else {
        return Ok(());
    };
    Err(refused.into_error("a reader that does not know the type", &spec.topic))
}

/// Rejects a profile's policies for the participant `name` itself.
pub(crate) fn check_participant(name: &str, qos: &Qos) -> Result<(), BusError> {
    let refused = if !qos.user_data.is_empty() {
        let remedy = "participants announce only their name: set the data on a reader or a writer";
        UnsupportedPolicy::new(Policy::UserData, format!("{} bytes", qos.user_data.len()), remedy)
    } else if !qos.entity_factory.autoenable_created_entities {
        let remedy = "create endpoints when they are needed";
        UnsupportedPolicy::new(Policy::EntityFactory, "autoenable_created_entities=false", remedy)
    } else {
        return Ok(());
    };
    Err(refused.into_error("the participant", name))
}

/// Rejects per-instance limits on a reader without a cache, which only queues samples.
pub(crate) fn check_limits(spec: &EndpointSpec) -> Result<(), BusError> {
    let limits = &spec.qos.resource_limits;
    // A history depth within the limit of samples enforces that limit by itself.
    let refused = if let Some(max) = limits.max_samples_per_instance
        && spec.qos.history.depth().is_none_or(|depth| depth > max)
    {
        UnsupportedPolicy::new(
            Policy::ResourceLimits,
            format!("max_samples_per_instance={max}"),
            "leave it unlimited, use KEEP_LAST with at most that depth, or use a cached reader",
        )
    } else if spec.keyed
        && let Some(max) = limits.max_instances
    {
        let remedy = "leave it unlimited, or use a cached reader";
        UnsupportedPolicy::new(Policy::ResourceLimits, format!("max_instances={max}"), remedy)
    } else {
        return Ok(());
    };
    Err(refused.into_error("a reader", &spec.topic))
}

/// Rejects `max_instances` on a raw writer, which does not know the instance of a sample.
pub(crate) fn check_raw_writer(spec: &EndpointSpec) -> Result<(), BusError> {
    if spec.keyed
        && let Some(max) = spec.qos.resource_limits.max_instances
    {
        let refused = UnsupportedPolicy::new(
            Policy::ResourceLimits,
            format!("max_instances={max}"),
            "leave it unlimited: a raw writer cannot distinguish instances",
        );
        return Err(refused.into_error("a raw writer", &spec.topic));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRANSPORTS: [ActiveTransports; 3] = [
        ActiveTransports { dds: None, shm: true },
        ActiveTransports { dds: Some(Backend::RustDds), shm: false },
        ActiveTransports { dds: Some(Backend::Cyclone), shm: false },
    ];

    fn accepted(qos: &Qos, role: EndpointRole) -> [bool; 3] {
        TRANSPORTS.map(|transports| match check("plant/vibration", qos, role, transports) {
            Ok(()) => true,
            Err(BusError::Policy { remedy, .. }) => remedy.is_empty(),
            Err(other) => panic!("{other}"),
        })
    }

    #[test]
    fn presets_are_accepted_everywhere() {
        for qos in [Qos::sensor_data(), Qos::reliable(), Qos::event(), Qos::default_writer()] {
            for role in [EndpointRole::Reader, EndpointRole::Writer] {
                assert_eq!(accepted(&qos, role), [true; 3]);
            }
        }
        assert!(check("", &Qos::reliable(), EndpointRole::Reader, TRANSPORTS[0]).is_err());
    }

    #[test]
    fn what_a_backend_lacks_is_refused_there_by_name() {
        let of = |names: &[&str]| Qos {
            partition: names.iter().map(|name| (*name).to_owned()).collect(),
            ..Qos::reliable()
        };
        let qos = of(&["east", "north*"]);
        let error = check("plant/vibration", &qos, EndpointRole::Writer, TRANSPORTS[1])
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("PARTITION = east,north* on a writer of `plant/vibration`"),
            "{error}"
        );
        for role in [EndpointRole::Reader, EndpointRole::Writer] {
            assert_eq!(accepted(&qos, role), [true, false, true]);
            assert_eq!(accepted(&of(&[""]), role), [true; 3], "the default partition");
            assert_eq!(accepted(&of(&["east[12]"]), role), [true, false, false]);
            assert_eq!(accepted(&of(&["a\0b"]), role), [false; 3]);
            let octets = |len| Qos { group_data: vec![1; len], ..Qos::reliable() };
            assert_eq!(accepted(&octets(4088), role), [true, false, true]);
            assert_eq!(accepted(&octets(4091), role), [false; 3]);
        }
    }

    #[test]
    fn types_are_compared_on_cyclone_alone() {
        let mut qos = Qos::reliable();
        qos.type_consistency.ignore_member_names = true;
        assert_eq!(accepted(&qos, EndpointRole::Reader), [true; 3], "less than is done");
        qos.type_consistency.prevent_type_widening = true;
        assert_eq!(accepted(&qos, EndpointRole::Reader), [false, false, true]);
        assert_eq!(accepted(&qos, EndpointRole::Writer), [true; 3], "a policy of readers");
        let both = ActiveTransports { dds: Some(Backend::Cyclone), shm: true };
        let error = check("t", &qos, EndpointRole::Reader, both).unwrap_err().to_string();
        assert!(error.contains("ENFORCEMENT = prevent_type_widening=true on a reader"), "{error}");
    }

    #[test]
    fn limits_by_instance_are_for_readers_that_keep_instances() {
        let check = |keyed, qos: &Qos| {
            let mut spec = EndpointSpec::new("plant/vibration", "T", keyed);
            spec.qos = qos.clone();
            check_limits(&spec).map_err(|error| error.to_string())
        };
        let mut qos = Qos::reliable();
        qos.resource_limits.max_instances = Some(3);
        assert_eq!(check(false, &qos), Ok(()), "there is one");
        let error = check(true, &qos).unwrap_err();
        assert!(error.starts_with("RESOURCE_LIMITS = max_instances=3 on a reader"), "{error}");
        qos.resource_limits.max_instances = None;
        qos.resource_limits.max_samples_per_instance = Some(8);
        assert!(check(true, &qos).is_err() && check(false, &qos).is_err());
        qos.history = History::KeepLast(8);
        assert_eq!(check(true, &qos), Ok(()), "the depth enforces it");
        qos.history = History::KeepLast(9);
        assert!(check(true, &qos).is_err());
    }

    #[test]
    fn a_participant_announces_its_name_alone() {
        let mut qos = Qos::default_reader();
        assert!(check_participant("plant", &qos).is_ok());
        qos.entity_factory.autoenable_created_entities = false;
        let error = check_participant("plant", &qos).unwrap_err().to_string();
        assert!(error.contains("ENTITY_FACTORY") && error.contains("`plant`"), "{error}");
        qos.user_data = vec![1];
        assert!(check_participant("plant", &qos).unwrap_err().to_string().contains("USER_DATA"));
    }

    #[test]
    fn leases_are_accepted_where_they_are_monitored() {
        let of = |kind, millis| {
            let mut qos = Qos::reliable();
            qos.liveliness.kind = kind;
            qos.liveliness.lease = millis;
            qos
        };
        use LivelinessKind::{Automatic, ManualByParticipant, ManualByTopic};
        for role in [EndpointRole::Reader, EndpointRole::Writer] {
            for kind in [ManualByParticipant, ManualByTopic] {
                for lease in [Duration::from_millis(20), Duration::INFINITE] {
                    assert_eq!(accepted(&of(kind, lease), role), [true, false, true]);
                }
            }
            let second = of(Automatic, Duration::from_secs(1));
            assert_eq!(accepted(&second, role), [true, false, true]);
            assert_eq!(accepted(&of(Automatic, Duration::from_millis(19)), role), [false; 3]);
        }
        let three = of(Automatic, Duration::from_secs(3));
        assert_eq!(accepted(&three, EndpointRole::Writer), [true; 3]);
        assert_eq!(accepted(&three, EndpointRole::Reader), [true, false, true]);
    }
}

//! The status structures (DDS 1.4, 2.2.4.1). Each has cumulative counts, and in `*_change` their
//! change since the last read.

use tidewire_idl::{Guid, KeyHash};
use tidewire_qos::Policy;

/// SUBSCRIPTION_MATCHED of a reader, PUBLICATION_MATCHED of a writer. A local endpoint counts once,
/// although both shared memory and DDS discover it.
///
/// ```
/// use tidewire_bus::{Matched, Participant};
/// use tidewire_qos::Qos;
/// use tidewire_types::bench::Block64;
///
/// let bus = Participant::builder().domain(tidewire_bus::testing::free_domain()).build()?;
/// let writer = bus.writer::<Block64>("blocks", &Qos::reliable())?;
/// let reader = bus.reader::<Block64>("blocks", &Qos::reliable())?;
/// writer.wait_for_readers(1, std::time::Duration::from_secs(10))?;
/// let Matched { total, current_change, last, .. } = writer.publication_matched();
/// assert_eq!((total, current_change, last), (1, 1, Some(reader.guid())));
/// # Ok::<(), tidewire_bus::BusError>(())
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Matched {
    /// Cumulative count of matched endpoints.
    pub total: u64,
    /// The change in `total` since the status was last read.
    pub total_change: u64,
    /// The number of endpoints matched now.
    pub current: u64,
    /// The change in that count since the status was last read.
    pub current_change: i64,
    /// The endpoint that was matched or unmatched last.
    pub last: Option<Guid>,
}

/// REQUESTED_INCOMPATIBLE_QOS of a reader, OFFERED_INCOMPATIBLE_QOS of a writer.
///
/// ```
/// use tidewire_bus::{Participant, StatusMask};
/// use tidewire_qos::Qos;
/// use tidewire_types::bench::Block64;
///
/// let bus = Participant::builder().domain(tidewire_bus::testing::free_domain()).build()?;
/// let reader = bus.reader::<Block64>("blocks", &Qos::event())?;
/// let _writer = bus.writer::<Block64>("blocks", &Qos::sensor_data())?;
/// let set = bus.wait_set();
/// set.attach(&reader.status_condition(StatusMask::REQUESTED_INCOMPATIBLE_QOS))?;
/// assert_eq!(set.wait(std::time::Duration::from_secs(10)).len(), 1);
/// let found = reader.requested_incompatible_qos();
/// let kept_apart: Vec<String> = found.policies.iter().map(|(p, n)| format!("{p}: {n}")).collect();
/// assert_eq!((found.total, kept_apart.join(", ")), (1, "DURABILITY: 1, RELIABILITY: 1".to_owned()));
/// # Ok::<(), tidewire_bus::BusError>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IncompatibleQos {
    /// Cumulative count of incompatible endpoints on the topic.
    pub total: u64,
    /// The change in `total` since the status was last read.
    pub total_change: u64,
    /// A policy that was incompatible in the last of them.
    pub last_policy: Option<Policy>,
    /// The count for each policy, ordered by policy id.
    pub policies: Vec<(Policy, u64)>,
}

/// SAMPLE_LOST: samples that were written while matched and never arrived.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SampleLost {
    /// Cumulative count.
    pub total: u64,
    /// The change in `total` since the status was last read.
    pub total_change: u64,
}

/// SAMPLE_REJECTED: samples that exceeded the resource limits of a cached reader.
///
/// ```
/// use std::time::Duration;
/// use tidewire_bus::{Participant, RejectedReason, States};
/// use tidewire_qos::Qos;
/// use tidewire_types::bench::Block64;
///
/// let bus = Participant::builder().domain(tidewire_bus::testing::free_domain()).build()?;
/// let mut few = Qos::reliable();
/// few.resource_limits.max_samples = Some(2);
/// let reader = bus.cached_reader::<Block64>("blocks", &few)?;
/// let writer = bus.writer::<Block64>("blocks", &Qos::reliable())?;
/// writer.wait_for_readers(1, Duration::from_secs(10))?;
/// for value in 1..=3 {
///     writer.write(&Block64 { data: [value; 64] })?;
/// }
/// assert_eq!(reader.take(9, States::ANY)?.len(), 2);
/// let rejected = reader.sample_rejected();
/// assert_eq!((rejected.total, rejected.last_reason), (1, RejectedReason::BySamplesLimit));
/// assert_eq!(reader.take(9, States::ANY)?[0].data.as_ref().unwrap().data, [3; 64], "it had to wait");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SampleRejected {
    /// Cumulative count.
    pub total: u64,
    /// The change in `total` since the status was last read.
    pub total_change: u64,
    /// Why the last sample was rejected.
    pub last_reason: RejectedReason,
    /// The instance of the last one; all zero on topics without a key.
    pub last_instance: KeyHash,
}

/// The limit of RESOURCE_LIMITS that a sample exceeded (`SampleRejectedStatusKind`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RejectedReason {
    /// None was rejected.
    #[default]
    NotRejected,
    /// `max_instances`. The sample is dropped.
    ByInstancesLimit,
    /// `max_samples`. If RELIABLE, the sample and its writer wait until the application takes.
    BySamplesLimit,
    /// `max_samples_per_instance`. RELIABLE: as above.
    BySamplesPerInstanceLimit,
}

//! Chooses the policies of RustDDS's topics, writers and readers.
//!
//! The policies that decide a match are the user's, and `convert` translates them. HISTORY and
//! RESOURCE_LIMITS are not passed on: the bus applies the user's itself, and RustDDS uses these two
//! to size its buffers. This file computes them.

mod convert;

use rustdds::{QosPolicies, policy};
use tidewire_qos::Qos;
use tidewire_qos::policy::{DataRepresentation, Durability, History};

pub(crate) use convert::{EndpointRole, from_policies};
use convert::{announced_policies, to_duration, to_representations};

/// The deepest history that a RustDDS writer can offer to a late joiner: its reader proxies drop
/// what is older (`MAX_UNSENT_CHANGES_PER_READER`).
const MAX_WRITER_HISTORY: i32 = 8192;

/// The size that is assumed for payloads of unknown size.
const DEFAULT_PAYLOAD_BYTES: usize = 1 << 10;

/// The limits of a [send window](send_window). The most samples are as many datagrams as fit
/// Linux's default receive buffer of 208 KiB. An overflow is repaired only after 100 ms, which
/// causes another burst.
const MAX_WINDOW_SAMPLES: usize = 256;
const MIN_WINDOW_SAMPLES: usize = 4;
const WINDOW_BYTES: usize = 1 << 20;

/// The limits of a BEST_EFFORT writer's [queue](send_queue).
const MAX_QUEUE_SAMPLES: usize = 4096;
const MIN_QUEUE_SAMPLES: usize = 16;
const QUEUE_BYTES: usize = 16 << 20;

/// The policies of a writer's topic, with minimal limits. Otherwise the topic's receive cache would
/// be as large as the writer's history.
pub(crate) fn topic_policies(qos: &Qos) -> QosPolicies {
    with_buffer(qos, BufferSize { depth: 1, max_samples: 1 })
}

/// The policies of a writer. `payload_bytes` is the size of its largest payload, if that is known.
pub(crate) fn writer_policies(qos: &Qos, keyed: bool, payload_bytes: Option<usize>) -> QosPolicies {
    let buffer = if qos.durability > Durability::Volatile {
        BufferSize { depth: durable_depth(qos, keyed), max_samples: MAX_WRITER_HISTORY }
    } else if qos.reliability.is_reliable() {
        BufferSize { depth: 1, max_samples: send_window(qos, payload_bytes) }
    } else {
        let max_samples = send_queue(payload_bytes);
        BufferSize { depth: max_samples.min(MAX_WRITER_HISTORY), max_samples }
    };

    // A writer uses only the first of its representations.
    let offered = to_representations(&qos.representations()[..1]);
    with_buffer(qos, buffer).with_data_representation(offered)
}

/// A KEEP_LAST history, and one number for all resource limits.
struct BufferSize {
    depth: i32,
    max_samples: i32,
}

fn with_buffer(qos: &Qos, BufferSize { depth, max_samples }: BufferSize) -> QosPolicies {
    announced_policies(qos)
        .history(policy::History::KeepLast { depth })
        .resource_limits(policy::ResourceLimits {
            max_samples,
            max_instances: max_samples,
            max_samples_per_instance: max_samples,
        })
        .build()
}

/// How many samples a durable writer keeps for late joiners. RustDDS counts them per writer and not
/// per instance, so a keyed writer keeps as many as it can, and readers trim.
fn durable_depth(qos: &Qos, keyed: bool) -> i32 {
    let (history, _) = qos.for_late_joiners();
    match history {
        History::KeepLast(depth) if !keyed => {
            i32::try_from(depth).unwrap_or(MAX_WRITER_HISTORY).min(MAX_WRITER_HISTORY)
        }
        _ => MAX_WRITER_HISTORY,
    }
}

/// How many unacknowledged samples a volatile RELIABLE writer may have in flight.
fn send_window(qos: &Qos, payload_bytes: Option<usize>) -> i32 {
    let by_bytes = samples_in(WINDOW_BYTES, payload_bytes);
    // RustDDS counts only samples, so a limit per instance bounds all instances together.
    let limits = [qos.resource_limits.max_samples, qos.resource_limits.max_samples_per_instance];
    let by_qos = limits.into_iter().flatten().min().map_or(usize::MAX, |limit| limit as usize);
    by_bytes.min(by_qos).clamp(MIN_WINDOW_SAMPLES, MAX_WINDOW_SAMPLES) as i32
}

/// How many samples a BEST_EFFORT writer keeps until RustDDS's thread has sent them.
fn send_queue(payload_bytes: Option<usize>) -> i32 {
    samples_in(QUEUE_BYTES, payload_bytes).clamp(MIN_QUEUE_SAMPLES, MAX_QUEUE_SAMPLES) as i32
}

fn samples_in(budget_bytes: usize, payload_bytes: Option<usize>) -> usize {
    budget_bytes / payload_bytes.unwrap_or(DEFAULT_PAYLOAD_BYTES).max(1)
}

/// The policies of a reader whose receive cache holds `cache_capacity` samples. Its history is
/// KEEP_ALL, because samples are taken at once and the bus keeps what the user asked for.
pub(crate) fn reader_policies(qos: &Qos, cache_capacity: i32) -> QosPolicies {
    let accepted = if qos.data_representation.is_empty() {
        // Payloads are not decoded here, so the default is both.
        to_representations(&[DataRepresentation::Xcdr1, DataRepresentation::Xcdr2])
    } else {
        to_representations(&qos.data_representation)
    };
    announced_policies(qos)
        .history(policy::History::KeepAll)
        .resource_limits(policy::ResourceLimits {
            max_samples: cache_capacity,
            max_instances: i32::MAX,
            max_samples_per_instance: i32::MAX,
        })
        .time_based_filter(policy::TimeBasedFilter {
            minimum_separation: to_duration(qos.time_based_filter),
        })
        .build()
        .with_data_representation(accepted)
}

#[cfg(test)]
mod tests {
    use tidewire_qos::Duration;
    use tidewire_qos::policy::{DestinationOrder, Liveliness, LivelinessKind};

    use super::*;

    #[test]
    fn announced_policies_come_back_the_same() {
        let qos = Qos {
            deadline: Duration::from_millis(20),
            liveliness: Liveliness {
                kind: LivelinessKind::ManualByTopic,
                lease: Duration::from_secs(3),
            },
            destination_order: DestinationOrder::BySourceTimestamp,
            data_representation: vec![DataRepresentation::Xcdr2],
            ..Qos::event()
        };
        let mut back = from_policies(&writer_policies(&qos, true, None), EndpointRole::Writer);
        assert_eq!(back.history, History::KeepLast(MAX_WRITER_HISTORY as u32));
        back.history = qos.history;
        assert_eq!(back.deadline, qos.deadline);
        assert_eq!(back, qos);
    }

    #[test]
    fn the_lesser_limit_bounds_what_is_under_way() {
        let mut qos = Qos::reliable();
        let mut window = |max_samples, max_samples_per_instance| {
            qos.resource_limits.max_samples = max_samples;
            qos.resource_limits.max_samples_per_instance = max_samples_per_instance;
            writer_policies(&qos, true, None).resource_limits().unwrap().max_samples
        };
        assert_eq!(window(None, None), 256);
        assert_eq!((window(Some(16), None), window(None, Some(8))), (16, 8));
        assert_eq!((window(Some(16), Some(8)), window(Some(1), None)), (8, 4));
    }

    #[test]
    fn the_topic_of_a_writer_has_a_minimal_cache() {
        let cache_size = |policies: QosPolicies| policies.resource_limits().unwrap().max_samples;
        for qos in [Qos::reliable(), Qos::event(), Qos::sensor_data()] {
            assert!(cache_size(writer_policies(&qos, false, None)) >= 256);
            assert_eq!(cache_size(topic_policies(&qos)), 1);
            assert_eq!(
                from_policies(&topic_policies(&qos), EndpointRole::Writer).reliability,
                qos.reliability
            );
        }
    }
}

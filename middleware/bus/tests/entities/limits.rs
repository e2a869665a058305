//! What a cached reader keeps: HISTORY, RESOURCE_LIMITS with SAMPLE_REJECTED, LIFESPAN,
//! READER_DATA_LIFECYCLE.
//!
//! Each test runs on every transport, typed and raw, keyed and unkeyed. An unkeyed topic has one
//! instance, whichever is written.

use std::time::Duration as StdDuration;

use tidewire_bus::{BusError, RejectedReason, States};
use tidewire_qos::policy::{History, Policy};
use tidewire_qos::{Duration, Qos};

use crate::common::*;
use crate::entities::harness::*;

fn take_values_up_to(reader: &AnyCachedReader, last: u32) -> Vec<u32> {
    let mut received = Vec::new();
    until("the last sample", || {
        received.extend(values(&reader.take(States::ANY)));
        received.contains(&last)
    });
    received
}

#[test]
fn a_full_reliable_reader_rejects_and_loses_nothing() {
    with_each_endpoint_kind(|fixture| {
        let mut limited = lossless_qos();
        limited.resource_limits.max_samples = Some(20);
        let (writer, reader) = fixture.matched_pair("full", &lossless_qos(), &limited);

        std::thread::scope(|scope| {
            scope.spawn(|| (1..=300).for_each(|value| writer.write(Instance(1), value)));
            until("a rejection", || {
                !reader.read(States::ANY).is_empty() && reader.rejected().total > 0
            });
            assert_eq!(reader.read(States::ANY).len(), 20);
            assert_eq!(take_values_up_to(&reader, 300), (1..=300).collect::<Vec<_>>());
        });

        let rejected = reader.rejected();
        assert_eq!(rejected.last_reason, RejectedReason::BySamplesLimit);
        assert_eq!(rejected.last_instance, fixture.handle(Instance(1)));
        assert_eq!(reader.rejected().total_change, 0, "read before");
        assert_eq!(reader.lost(), 0);
    });
}

#[test]
fn a_full_best_effort_reader_drops_what_comes() {
    with_each_endpoint_kind(|fixture| {
        let mut limited = Qos { history: History::KeepAll, ..Qos::sensor_data() };
        limited.resource_limits.max_samples_per_instance = Some(3);
        limited.resource_limits.max_samples = None;
        let (writer, reader) = fixture.matched_pair("drops", &lossless_qos(), &limited);

        // The reader is polled but takes nothing, so it keeps three samples and rejects the rest.
        let mut value = 0;
        until("rejections", || {
            value += 1;
            writer.write(Instance(1), value);
            reader.take_some(0);
            reader.rejected().total >= 3
        });

        let kept = reader.read_values();
        assert!(kept.len() == 3 && kept.is_sorted() && kept[2] < value - 2, "{kept:?} of {value}");
        assert_eq!(values(&reader.take(States::ANY)), kept);

        // Taking has made room.
        until("the next to be kept", || {
            writer.write(Instance(1), 1_000_000);
            values(&reader.take(States::ANY)).contains(&1_000_000)
        });
        let rejected = reader.rejected();
        assert_eq!(rejected.last_reason, RejectedReason::BySamplesPerInstanceLimit);
    });
}

#[test]
fn instances_beyond_the_limit_are_rejected_for_good() {
    with_each_endpoint_kind(|fixture| {
        if !fixture.keyed {
            return;
        }
        let mut limited = lossless_qos();
        limited.resource_limits.max_instances = Some(2);
        let (writer, reader) = fixture.matched_pair("instances", &lossless_qos(), &limited);

        for instance in 1..=3 {
            writer.write(Instance(instance), u32::from(instance));
        }
        writer.write(Instance(1), 4);

        let mut received = take_values_up_to(&reader, 4);
        received.sort_unstable();
        assert_eq!(received, [1, 2, 4]);
        let rejected = reader.rejected();
        assert_eq!((rejected.total, rejected.last_instance), (1, fixture.handle(Instance(3))));
        assert_eq!(rejected.last_reason, RejectedReason::ByInstancesLimit);
    });
}

/// The reader keeps the last sample of each instance even while idle, and blocks no writer.
#[test]
fn keep_last_applies_while_the_reader_is_idle() {
    with_each_endpoint_kind(|fixture| {
        let last = Qos { history: History::KeepLast(2), ..lossless_qos() };
        let (writer, reader) = fixture.matched_pair("last", &lossless_qos(), &last);
        let write_to_two_instances = |values: std::ops::RangeInclusive<u32>| {
            for value in values {
                writer.write(Instance((value % 2) as u8), value);
            }
        };

        // RustDDS caches this many samples of an unknown type before it has seen their size.
        write_to_two_instances(1..=300);
        until("the first", || reader.read_values().contains(&300));

        // These are far more than a queue on shared memory holds.
        write_to_two_instances(301..=4_000);
        until("the last", || reader.read_values().contains(&4_000));

        let mut received = values(&reader.take(States::ANY));
        received.sort_unstable();
        let kept: &[u32] =
            if fixture.keyed { &[3_997, 3_998, 3_999, 4_000] } else { &[3_999, 4_000] };
        assert_eq!(received, kept);
        assert_eq!((reader.lost(), reader.rejected().total), (0, 0));
    });
}

#[test]
fn expired_samples_leave_the_cache() {
    with_each_endpoint_kind(|fixture| {
        let short = Qos { lifespan: Duration::from_millis(700), ..lossless_qos() };
        let (writer, reader) = fixture.matched_pair("short", &short, &lossless_qos());
        writer.write(Instance(1), 1);

        // Nothing is asserted of this read: on a slow machine the sample may have expired already.
        std::thread::sleep(StdDuration::from_millis(50));
        reader.read(States::ANY);
        until("its end", || reader.read(States::ANY).is_empty());

        until("the next", || {
            writer.write(Instance(1), 2);
            reader.read(States::ANY).iter().any(|seen| seen.value == Some(2))
        });
    });
}

/// Cached readers keep READER_DATA_LIFECYCLE, others refuse it.
#[test]
fn ended_instances_are_purged() {
    with_each_endpoint_kind(|fixture| {
        let mut purging = lossless_qos();
        purging.reader_data_lifecycle.autopurge_disposed_samples_delay = Duration::from_millis(300);
        purging.reader_data_lifecycle.autopurge_nowriter_samples_delay = Duration::from_millis(300);

        let refused = fixture.reading.reader::<tidewire_types::bench::Block64>("refused", &purging);
        assert!(matches!(
            refused.err(),
            Some(BusError::Policy { policy: Policy::ReaderDataLifecycle, .. })
        ));

        let (writer, reader) = fixture.matched_pair("soon", &lossless_qos(), &purging);
        if fixture.keyed {
            // A disposed instance loses its samples, but stays known.
            writer.write(Instance(1), 1);
            writer.write(Instance(2), 2);
            writer.end(Instance(1), Ending::Dispose).unwrap();
            until("the purge", || {
                reader.lookup(Instance(2)).is_some()
                    && reader.lookup(Instance(1)).is_some()
                    && reader.read_instance(fixture.handle(Instance(1))).unwrap().is_empty()
            });
            assert_eq!(reader.read_values(), [2], "the other lives");
            assert_eq!(
                reader.lookup(Instance(1)),
                Some(fixture.handle(Instance(1))),
                "its writer may come back to it"
            );
        } else {
            writer.write(Instance(0), 1);
            until("the sample", || reader.read_values() == [1]);
        }

        // Instances without a writer are forgotten.
        drop(writer);
        until("everything to go", || {
            reader.lookup(Instance(2)).is_none() && reader.read(States::ANY).is_empty()
        });
        assert_eq!(reader.lookup(Instance(1)), None);
    });
}

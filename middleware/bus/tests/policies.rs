//! Policies that the bus enforces itself, and so alike on every transport: LIFESPAN,
//! DESTINATION_ORDER, DEADLINE and TIME_BASED_FILTER. All participants live in this process.

use std::collections::BTreeSet;

use tidewire_bus::{Change, Participant, RawTopic, Reader, now_ns, testing};
use tidewire_idl::{Encoding, InstanceState, KeyHash, TypeSupport};
use tidewire_qos::policy::{DestinationOrder, LivelinessKind};
use tidewire_qos::{Duration, History, Library, Liveliness, Qos};
use tidewire_types::bench::KeyedSeq;
use tidewire_types::sensor::Temperature;

use crate::common::*;

/// A TIME_BASED_FILTER of this length passes one sample of each instance, and holds the last.
const HOUR: Duration = Duration::from_secs(3600);

fn temperature(point: &str, celsius: f64) -> Temperature {
    Temperature { point: point.into(), celsius }
}

/// Takes the samples that have arrived so far, and returns the point and the value of each.
fn drain_readings(reader: &Reader<Temperature>) -> Vec<(String, f64)> {
    let next = || reader.take().unwrap().map(|sample| (sample.data.point, sample.data.celsius));
    std::iter::from_fn(next).collect()
}

fn sleep_ms(ms: u64) {
    std::thread::sleep(std::time::Duration::from_millis(ms));
}

#[test]
fn samples_whose_lifespan_is_over_are_not_delivered() {
    for transports in [DDS, SHM, BOTH] {
        let (publisher, subscriber) = participant_pair(transports);
        let qos = Qos { lifespan: Duration::from_millis(200), ..Qos::reliable() };
        let writer = publisher.writer::<Temperature>("short", &qos).unwrap();
        let reader = subscriber.reader::<Temperature>("short", &Qos::reliable()).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();

        // A lifespan counts from the source time, so only the first sample expires.
        let in_an_hour = now_ns() + HOUR_NS;
        writer.write(&temperature("p", 1.0)).unwrap();
        writer.write_at(&temperature("p", 2.0), in_an_hour).unwrap();
        sleep_ms(600);
        writer.write_at(&temperature("p", 3.0), in_an_hour + 1).unwrap();

        assert_eq!(take_celsius_up_to(&reader, 3.0), [2.0, 3.0], "{transports:?}");
        assert_eq!(reader.lost(), 0, "expired is not lost");
    }
}

#[test]
fn late_joiners_get_no_expired_history() {
    for transports in [DDS, SHM, BOTH] {
        let (publisher, subscriber) = participant_pair(transports);
        let qos = Qos { lifespan: Duration::from_secs(60), ..Qos::event() };
        let writer = publisher.writer::<Temperature>("short", &qos).unwrap();
        let hour_ago = now_ns() - HOUR_NS;
        writer.write_at(&temperature("old", 1.0), hour_ago).unwrap();
        writer.write(&temperature("young", 2.0)).unwrap();

        let reader = subscriber.reader::<Temperature>("short", &Qos::event()).unwrap();
        let mut received = Vec::new();
        until("history", || {
            received.extend(drain_readings(&reader));
            received.iter().any(|(point, _)| point == "young")
        });
        // On one transport, the old sample would have come first. Two are not ordered.
        if transports == BOTH {
            settle();
        }
        received.extend(drain_readings(&reader));

        assert_eq!(received, [("young".to_owned(), 2.0)], "{transports:?}");
    }
}

#[test]
fn a_reader_by_source_time_passes_over_what_comes_late() {
    for transports in [DDS, SHM, BOTH] {
        let (publisher, subscriber) = participant_pair(transports);
        let order = DestinationOrder::BySourceTimestamp;
        let qos = Qos { destination_order: order, ..Qos::reliable() };
        let writer = publisher.writer::<Temperature>("ordered", &qos).unwrap();
        let ordered = subscriber.reader::<Temperature>("ordered", &qos).unwrap();
        let plain = subscriber.reader::<Temperature>("ordered", &Qos::reliable()).unwrap();
        writer.wait_for_readers(2, TIMEOUT).unwrap();

        // A value is also its source time. 25 and 19 are late within their instances.
        let sent = [("p", 10), ("p", 30), ("q", 20), ("p", 25), ("p", 30), ("q", 19), ("p", 40)];
        for (point, time) in sent {
            writer
                .write_at(&temperature(point, time as f64), 1_800_000_000_000_000_000 + time)
                .unwrap();
        }

        assert_eq!(
            take_celsius_up_to(&ordered, 40.0),
            [10.0, 30.0, 20.0, 30.0, 40.0],
            "{transports:?}"
        );
        assert_eq!(take_celsius_up_to(&plain, 40.0).len(), sent.len(), "{transports:?}");
    }
}

#[test]
fn without_the_type_there_is_no_order_by_source_time() {
    let (bus, _peer) = participant_pair(BOTH);
    let topic = RawTopic::new("ordered", Temperature::TYPE_NAME, true);
    let order = DestinationOrder::BySourceTimestamp;
    let qos = Qos { destination_order: order, ..Qos::reliable() };

    let refused = bus.raw_reader(&topic, &qos).map(drop).unwrap_err().to_string();
    assert!(refused.contains("DESTINATION_ORDER") && refused.contains("type"), "{refused}");

    let unkeyed = RawTopic { keyed: false, ..topic };
    bus.raw_reader(&unkeyed, &qos).unwrap();
}

#[test]
fn what_a_profile_wants_of_a_participant_is_refused_where_it_would_be_ignored() {
    let library = Library::parse(
        "line.xml",
        "<dds><qos_library name=\"L\"><qos_profile name=\"Line\"><domain_participant_qos>
         <user_data><value>AQID</value></user_data>
         </domain_participant_qos></qos_profile></qos_library></dds>",
    );
    let line = library.unwrap().profile("Line").unwrap();

    let builder = Participant::builder().domain(testing::free_domain()).name("plant/line");
    let refused = builder.profile(line).build().map(drop).unwrap_err().to_string();

    assert!(refused.contains("USER_DATA") && refused.contains("plant/line"), "{refused}");
}

#[test]
fn a_reader_with_a_deadline_that_never_takes_still_holds_its_writer_back() {
    let (publisher, subscriber) = participant_pair(SHM);
    let mut qos = lossless_qos();
    qos.deadline = Duration::from_millis(40);
    qos.reliability = tidewire_qos::policy::Reliability::Reliable {
        max_blocking_time: Duration::from_millis(300),
    };
    let reader = subscriber.reader::<Temperature>("held", &qos).unwrap();
    let writer = publisher.writer::<Temperature>("held", &qos).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    let first_refused =
        (0..20_000).position(|i| writer.write(&temperature("p", f64::from(i))).is_err());
    let written = first_refused.expect("the reader's queue and its memory are bounded");

    let mut received = 0;
    until("all that was written", || {
        received += drain_readings(&reader).len();
        received >= written
    });
    assert_eq!(received, written, "the sample that timed out is not delivered");
}

/// A key of zero has a hash of zeros, just like a sample without a key.
#[test]
fn the_instance_with_key_zero_is_one_like_others() {
    for transports in [DDS, SHM] {
        let (publisher, subscriber) = participant_pair(transports);

        // Only on shared memory is there a lease, and are the instances expected to end.
        let lease = if transports == SHM { Duration::from_secs(10) } else { Duration::INFINITE };
        let liveliness = Liveliness { kind: LivelinessKind::Automatic, lease };
        let requested = Qos { liveliness, time_based_filter: HOUR, ..lossless_qos() };
        let reader = subscriber.reader::<KeyedSeq>("zero", &requested).unwrap();
        let writers = [(); 2].map(|()| {
            let writer = publisher
                .writer::<KeyedSeq>("zero", &Qos { liveliness, ..lossless_qos() })
                .unwrap();
            writer.wait_for_readers(1, TIMEOUT).unwrap();
            writer
        });
        reader.wait_for_writers(2, TIMEOUT).unwrap();

        for (seq, keyval) in [(1, 0), (2, 1), (3, 0)] {
            writers[seq as usize % 2].write(&KeyedSeq { seq, keyval, baggage: vec![] }).unwrap();
            writers[0].write(&KeyedSeq { seq: 9, keyval, baggage: vec![] }).unwrap();
        }
        for writer in &writers {
            assert!(writer.wait_for_acknowledgments(TIMEOUT));
        }
        if transports == DDS {
            // Each writer's last sample passes the filter, since it is the first of its instance.
            for (keyval, writer) in (2..).zip(&writers) {
                writer.write(&KeyedSeq { seq: 10, keyval, baggage: vec![] }).unwrap();
            }
        } else {
            drop(writers);
        }

        let mut received = Vec::new();
        let mut ended = BTreeSet::new();
        until("all there is", || {
            while let Some(change) = reader.take_change().unwrap() {
                match change {
                    Change::Data(sample) => received.push(sample.data.keyval),
                    Change::Ended { info, .. } => {
                        assert_eq!(info.state, InstanceState::Unregistered);
                        ended.insert(info.key);
                    }
                }
            }
            (received.contains(&2) && received.contains(&3)) || ended.len() == 2
        });
        received.sort_unstable();

        // The first sample of each instance passes the filter. The held one follows if the instance
        // ends.
        let expected: &[u32] = if transports == DDS { &[0, 1, 2, 3] } else { &[0, 0, 1, 1] };
        assert_eq!(received, expected);
        assert_eq!(ended.contains(&KeyHash::default()), transports == SHM);
    }
}

/// A value that a filter by time holds is not lost when its instance ends.
#[test]
fn the_last_value_comes_before_the_end_of_its_instance() {
    for transports in [DDS, SHM, BOTH] {
        for history in [History::KeepAll, History::KeepLast(8)] {
            let (publisher, subscriber) = participant_pair(transports);
            let qos = Qos { history, time_based_filter: HOUR, ..lossless_qos() };
            let reader = subscriber.reader::<Temperature>("ending", &qos).unwrap();
            let writer = publisher.writer::<Temperature>("ending", &lossless_qos()).unwrap();
            writer.wait_for_readers(1, TIMEOUT).unwrap();

            for celsius in [1.0, 2.0, 3.0] {
                writer.write(&temperature("p", celsius)).unwrap();
            }
            writer.dispose(&temperature("p", 0.0)).unwrap();
            writer.write(&temperature("q", 5.0)).unwrap();

            // `None` stands for the dispose.
            let mut received = Vec::new();
            until("the last sample", || {
                while let Some(change) = reader.take_change().unwrap() {
                    received.push(match change {
                        Change::Data(sample) => Some(sample.data.celsius),
                        _ => None,
                    });
                }
                received.last() == Some(&Some(5.0))
            });
            assert_eq!(
                received,
                [Some(1.0), Some(3.0), None, Some(5.0)],
                "{transports:?} {history}"
            );
        }
    }
}

/// What came first over one transport is not delivered after what came later over the other.
#[test]
fn the_newest_value_comes_last_whichever_way_it_came() {
    let (near, subscriber) = participant_pair(BOTH);
    let far = Participant::builder().domain(subscriber.domain()).name("plant/far").transports(DDS);
    let far = far.build().unwrap();
    let order = DestinationOrder::BySourceTimestamp;
    let qos = Qos { destination_order: order, ..lossless_qos() };
    let last = Qos { history: History::KeepLast(4), ..qos.clone() };
    let reader = subscriber.reader::<Temperature>("both", &last).unwrap();
    let [over_shm, over_dds] =
        [&near, &far].map(|bus| bus.writer::<Temperature>("both", &qos).unwrap());
    over_shm.wait_for_readers(1, TIMEOUT).unwrap();
    over_dds.wait_for_readers(1, TIMEOUT).unwrap();
    reader.wait_for_writers(2, TIMEOUT).unwrap();
    let mut time = now_ns();

    // The extra take in odd rounds varies which transport the reader asks first.
    for round in 0..4 {
        if round % 2 == 1 {
            assert!(reader.take().unwrap().is_none());
        }
        over_dds.write_at(&temperature("p", 1.0), time + 1).unwrap();
        assert!(over_dds.wait_for_acknowledgments(TIMEOUT));
        wait_for_data(&reader);

        // The source time lies in the future, so the sample does not look as if it had waited.
        time += HOUR_NS;
        over_shm.write_at(&temperature("p", 2.0), time).unwrap();

        assert_eq!(drain_celsius(&reader), [1.0, 2.0], "round {round}");
    }
}

/// A raw writer sends no key hashes here, so readers that know the type must compute them.
#[test]
fn instances_of_raw_writers_are_distinguished() {
    let (publisher, subscriber) = participant_pair(SHM);
    let newest = Qos { history: History::KeepLast(1), ..lossless_qos() };
    let reader = subscriber.reader::<Temperature>("raw", &newest).unwrap();
    let topic = RawTopic::new("raw", Temperature::TYPE_NAME, true);
    let raw_reader =
        subscriber.raw_reader_of(&topic, &Temperature::descriptor(), &lossless_qos()).unwrap();
    let time_filtered = Qos { time_based_filter: HOUR, ..lossless_qos() };
    let filtered = subscriber.reader::<Temperature>("raw", &time_filtered).unwrap();
    let writer = publisher.raw_writer(&topic, &lossless_qos()).unwrap();
    writer.wait_for_readers(3, TIMEOUT).unwrap();

    for (point, celsius) in [("p", 1.0), ("q", 2.0), ("p", 3.0)] {
        let mut payload = Vec::new();
        temperature(point, celsius).encode(Encoding::XCDR1, &mut payload);
        writer.write(&payload, now_ns(), None).unwrap();
    }
    sleep_ms(20);

    assert_eq!(drain_readings(&reader), [("q".to_owned(), 2.0), ("p".to_owned(), 3.0)]);
    assert_eq!(drain_readings(&filtered), [("p".to_owned(), 1.0), ("q".to_owned(), 2.0)]);
    let keys: Vec<_> =
        std::iter::from_fn(|| raw_reader.take().unwrap()).map(|sample| sample.info.key).collect();
    assert_eq!(keys, ["p", "q", "p"].map(|point| temperature(point, 0.0).key_hash()));
}

//! Every sample arrives exactly once: typed and raw, keyed and unkeyed.
//!
//! Participants of this process talk over DDS, over shared memory, or have both. With both, a local
//! reader must be served by shared memory alone.

use tidewire_bus::{Backend, Change, InstanceState, KeyHash, Transports};
use tidewire_qos::Qos;
use tidewire_types::bench::Block64;
use tidewire_types::sensor::Temperature;

use crate::common::*;

fn temperature(point: &str, celsius: f64) -> Temperature {
    Temperature { point: point.into(), celsius }
}

fn each_raw_sample_comes_once(transports: Transports) {
    let (publisher, subscriber) = participant_pair(transports);
    for keyed in [false, true] {
        let topic = raw_topic(if keyed { "raw/keyed" } else { "raw/unkeyed" }, keyed);
        let (reader, writer) = connect(&publisher, &subscriber, &topic);

        let before = tidewire_bus::now_ns();
        for i in 0..100 {
            writer.write_words_at(&[i % 4, i], before + i64::from(i));
        }

        let mut received = Vec::new();
        until("100 samples", || {
            reader.take_into(&mut received, 1000);
            received.len() >= 100
        });
        for (i, sample) in received.iter().enumerate() {
            assert_eq!(sample.payload, payload(&[i as u32 % 4, i as u32]));
            assert_eq!(sample.info.source_time, before + i as i64);
            assert!(sample.info.reception_time >= before);
            assert_eq!(sample.info.writer, writer.guid());
            assert_eq!(sample.info.sequence, i as u64 + 1);
            if transports.shm || Backend::chosen().unwrap() == Backend::Cyclone {
                assert_eq!(&*sample.info.point, "plant/a");
            } else {
                assert_eq!(sample.info.point.len(), 8, "RustDDS announces no name");
            }
        }

        assert_eq!((reader.received(), reader.lost(), writer.written()), (100, 0, 100));
        until("the match", || reader.matched_writers() == 1);
        assert_nothing_more(&reader, &writer);
        assert!(transports == DDS || writer.dds_data_written() == 0, "DDS carries a copy");
    }
}

fn each_typed_sample_comes_once(transports: Transports) {
    let (publisher, subscriber) = participant_pair(transports);
    let reader = subscriber.reader::<Temperature>("plant/temperature", &lossless_qos()).unwrap();
    let writer = publisher.writer::<Temperature>("plant/temperature", &lossless_qos()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    let points = ["pump1", "pump2", "pump3"];
    for i in 0..30 {
        writer.write(&temperature(points[i % 3], i as f64)).unwrap();
    }
    writer.dispose(&temperature("pump2", 0.0)).unwrap();

    let mut keys = std::collections::BTreeMap::new();
    for i in 0..30 {
        let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("30 samples");
        assert_eq!(sample.data, temperature(points[i % 3], i as f64));
        assert_ne!(sample.info.key, KeyHash::default());
        keys.insert(points[i % 3], sample.info.key);
    }
    assert_eq!(keys.values().collect::<std::collections::BTreeSet<_>>().len(), 3);

    // The dispose follows the samples and names its instance.
    let mut end = None;
    until("the dispose", || {
        end = reader.take_change().unwrap();
        end.is_some()
    });
    let Some(Change::Ended { info, key }) = end else { panic!("{end:?} is no end") };
    assert_eq!(info.state, InstanceState::Disposed);
    assert_eq!(info.key, keys["pump2"]);
    assert_eq!(key.unwrap().point, "pump2");
    assert_eq!(reader.lost(), 0);
}

fn each_block_comes_once(transports: Transports) {
    let (publisher, subscriber) = participant_pair(transports);
    let reader = subscriber.reader::<Block64>("block", &lossless_qos()).unwrap();
    let writer = publisher.writer::<Block64>("block", &lossless_qos()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    // Copied and loaned samples take turns.
    for i in 0..20u8 {
        if i % 2 == 0 {
            writer.write(&Block64 { data: [i; 64] }).unwrap();
        } else {
            let mut loan = writer.loan().unwrap();
            loan.data.fill(i);
            loan.send().unwrap();
        }
    }
    drop(writer.loan().unwrap());
    // The next block shows that the dropped loan has left neither a sample nor a gap.
    writer.write(&Block64 { data: [20; 64] }).unwrap();

    for i in 0..=20u8 {
        let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("21 blocks");
        assert_eq!(sample.data.data, [i; 64]);
        assert_eq!(sample.info.sequence, u64::from(i) + 1);
    }

    assert!(reader.take().unwrap().is_none());
    assert!(transports == DDS || writer.dds_data_written() == 0, "DDS carries a copy");
    assert_eq!(reader.lost(), 0, "a loan that is dropped is no lost sample");
}

#[test]
fn over_dds() {
    each_raw_sample_comes_once(DDS);
    each_typed_sample_comes_once(DDS);
    each_block_comes_once(DDS);
}

#[test]
fn over_shared_memory() {
    each_raw_sample_comes_once(SHM);
    each_typed_sample_comes_once(SHM);
    each_block_comes_once(SHM);
}

#[test]
fn over_both() {
    each_raw_sample_comes_once(BOTH);
    each_typed_sample_comes_once(BOTH);
    each_block_comes_once(BOTH);
}

#[test]
fn a_participant_receives_its_own_samples_once_over_each_transport() {
    for transports in [DDS, SHM, BOTH] {
        let (publisher, _subscriber) = participant_pair(transports);
        let topic = keyed_topic("self");
        let (reader, writer) = connect(&publisher, &publisher, &topic);

        writer.write_words_at(&[1, 2], 5);

        let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("our own sample");
        assert_eq!((word_at(&sample, 1), &*sample.info.point), (2, "plant/a"));
        assert_nothing_more(&reader, &writer);
        assert!(transports == DDS || writer.dds_data_written() == 0, "DDS carries a copy");
    }
}

#[test]
fn a_writer_whose_readers_are_all_here_sends_no_dds_data() {
    let domain = tidewire_bus::testing::free_domain();
    let publisher = join(domain, "a", BOTH);
    let subscriber = join(domain, "b", BOTH);
    let topic = unkeyed_topic("quiet");
    let local_reader = subscriber.raw_reader(&topic, &lossless_qos()).unwrap();
    let writer = publisher.raw_writer(&topic, &lossless_qos()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    // Nothing goes over DDS, although DDS has discovered the writer too.
    until("DDS discovery", || {
        subscriber.topics().iter().any(|topic| topic.name == "quiet" && topic.writers.len() == 1)
    });
    for i in 0..100 {
        writer.write_words(&[i]);
    }
    for i in 0..100 {
        assert_eq!(recv_first_word(&local_reader), i);
    }
    assert_eq!(writer.dds_data_written(), 0);

    // A reader without shared memory stands for one on another host.
    let remote_host = join(domain, "far", DDS);
    let remote_reader = remote_host.raw_reader(&topic, &lossless_qos()).unwrap();
    writer.wait_for_readers(2, TIMEOUT).unwrap();
    for i in 100..200 {
        writer.write_words(&[i]);
    }
    for i in 100..200 {
        assert_eq!(recv_first_word(&local_reader), i);
        assert_eq!(recv_first_word(&remote_reader), i);
    }
    assert_eq!(writer.dds_data_written(), 100);
    // A copy over DDS would not be ordered with a later sample in shared memory.
    settle();
    assert!(local_reader.take().unwrap().is_none() && remote_reader.take().unwrap().is_none());
    assert_eq!((local_reader.lost(), remote_reader.lost()), (0, 0));

    // DDS is quiet again once that reader has gone.
    drop(remote_reader);
    until("the far reader to go", || writer.matched_readers() == 1);
    writer.write_words(&[200]);
    assert_eq!(writer.dds_data_written(), 100);
}

#[test]
fn sensor_data_reaches_a_reader_that_keeps_the_last_five() {
    for transports in [DDS, SHM] {
        let (publisher, subscriber) = participant_pair(transports);
        let reader = subscriber.reader::<Temperature>("t", &Qos::sensor_data()).unwrap();
        let writer = publisher.writer::<Temperature>("t", &Qos::sensor_data()).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();

        let mut seen = None;

        // BEST_EFFORT may lose a sample, so write until one arrives.
        until("a reading", || {
            writer.write(&temperature("p", 1.0)).unwrap();
            seen = reader.take().unwrap();
            seen.is_some()
        });

        assert_eq!(seen.unwrap().data.celsius, 1.0);
    }
}

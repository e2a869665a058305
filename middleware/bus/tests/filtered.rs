//! Content-filtered readers behave alike on every transport. Each test has two participants of this
//! process; `filtered()` counts the samples that a reader's expression has rejected.

use tidewire_bus::{BusError, Change, InstanceState, RawTopic, Reader};
use tidewire_idl::TypeSupport;
use tidewire_qos::Qos;
use tidewire_qos::policy::History;
use tidewire_types::bench::Block64;
use tidewire_types::sensor::Temperature;

use crate::common::*;

fn temperature(point: &str, celsius: f64) -> Temperature {
    Temperature { point: point.into(), celsius }
}

/// Takes `count` changes, and returns the point and the state of each.
fn take_changes(reader: &Reader<Temperature>, count: usize) -> Vec<(String, InstanceState)> {
    let mut received = Vec::new();
    until("changes", || {
        while let Some(change) = reader.take_change().unwrap() {
            received.push(match change {
                Change::Data(sample) => (sample.data.point, InstanceState::Alive),
                Change::Ended { info, key } => (key.unwrap().point, info.state),
            });
        }
        received.len() == count
    });
    received
}

#[test]
fn only_what_matches_is_delivered_and_nothing_counts_as_lost() {
    for transports in [DDS, SHM, BOTH] {
        let (publisher, subscriber) = participant_pair(transports);
        let writer = publisher.writer::<Temperature>("t", &lossless_qos()).unwrap();
        let expression = "celsius >= %0 AND point LIKE 'p%'";
        let hot = subscriber
            .reader_filtered::<Temperature>("t", &lossless_qos(), expression, &["50"])
            .unwrap();
        let topic = RawTopic::new("t", Temperature::TYPE_NAME, true);
        let ty = Temperature::descriptor();
        let cold_raw = subscriber
            .raw_reader_filtered(&topic, &ty, &lossless_qos(), "celsius < 3", &[])
            .unwrap();
        let unfiltered = subscriber.reader::<Temperature>("t", &lossless_qos()).unwrap();
        writer.wait_for_readers(3, TIMEOUT).unwrap();

        for i in 0..100 {
            writer.write(&temperature(if i % 2 == 0 { "p" } else { "q" }, f64::from(i))).unwrap();
        }

        let expected: Vec<f64> = (50..100).filter(|i| i % 2 == 0).map(f64::from).collect();
        assert_eq!(take_celsius_up_to(&hot, 98.0), expected, "{transports:?}");
        assert_eq!(take_celsius_up_to(&unfiltered, 99.0).len(), 100);
        assert!(hot.take().unwrap().is_none());
        assert_eq!((hot.received(), hot.lost()), (25, 0), "{transports:?}");
        until("those that do not pass", || hot.filtered() == 75);
        assert_eq!((unfiltered.filtered(), unfiltered.filter().is_none()), (0, true));

        let mut cold_samples = Vec::new();
        until("raw samples", || {
            cold_raw.take_into(&mut cold_samples, 100);
            cold_raw.filtered() == 97
        });
        assert_eq!((cold_samples.len(), cold_raw.lost()), (3, 0), "{transports:?}");

        // New parameters apply to the samples that follow.
        hot.set_expression_parameters(&["10"]).unwrap();
        assert_eq!(hot.filter().unwrap().parameters(), ["10"]);
        for celsius in [5.0, 20.0] {
            writer.write(&temperature("p", celsius)).unwrap();
        }
        assert_eq!(take_celsius_up_to(&hot, 20.0), [20.0], "{transports:?}");

        // An invalid parameter changes nothing, and a reader without a filter takes none.
        let error = hot.set_expression_parameters(&["warm"]).unwrap_err();
        assert!(matches!(error, BusError::Filter(_)), "{error}");
        assert_eq!(hot.filter().unwrap().parameters(), ["10"]);
        let error = unfiltered.set_expression_parameters(&["1"]).unwrap_err().to_string();
        assert!(error.contains("no filter"), "{error}");
    }
}

#[test]
fn filtered_samples_take_no_space_in_the_dds_queue() {
    let (publisher, subscriber) = participant_pair(DDS);
    let qos = Qos { history: History::KeepLast(2), ..Qos::reliable() };
    let writer = publisher.writer::<Temperature>("t", &lossless_qos()).unwrap();
    let reader = subscriber
        .reader_filtered::<Temperature>("t", &qos, "celsius > 100 OR celsius = 9", &[])
        .unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    for celsius in [101.0, 102.0, 1.0, 2.0, 3.0, 4.0] {
        writer.write(&temperature("p", celsius)).unwrap();
    }

    until("six samples", || reader.filtered() == 4);
    assert_eq!(drain_celsius(&reader), [101.0, 102.0]);
    assert_eq!(reader.lost(), 0);
}

#[test]
fn history_is_filtered_too() {
    for transports in [DDS, SHM, BOTH] {
        let (publisher, subscriber) = participant_pair(transports);
        let writer = publisher.writer::<Temperature>("t", &Qos::event()).unwrap();
        for (point, celsius) in [("p", 1.0), ("q", 20.0), ("r", 30.0)] {
            writer.write(&temperature(point, celsius)).unwrap();
        }

        let reader = subscriber
            .reader_filtered::<Temperature>("t", &Qos::event(), "celsius > 10", &[])
            .unwrap();

        let mut received = Vec::new();
        until("history", || {
            received.extend(drain_celsius(&reader));
            received.len() == 2 && reader.filtered() == 1
        });
        received.sort_by(f64::total_cmp);
        assert_eq!(received, [20.0, 30.0], "{transports:?}");
        assert_eq!(reader.lost(), 0);
    }
}

#[test]
fn disposes_pass_unless_the_filter_rejects_their_key() {
    for transports in [DDS, SHM] {
        let (publisher, subscriber) = participant_pair(transports);
        let writer = publisher.writer::<Temperature>("t", &lossless_qos()).unwrap();
        let filtered_reader = |expression: &str| {
            subscriber
                .reader_filtered::<Temperature>("t", &lossless_qos(), expression, &[])
                .unwrap()
        };
        let by_value = filtered_reader("celsius > 10");
        let by_key = filtered_reader("point = 'q' AND celsius > 0");
        writer.wait_for_readers(2, TIMEOUT).unwrap();

        writer.write(&temperature("p", 1.0)).unwrap();
        writer.write(&temperature("q", 2.0)).unwrap();
        writer.dispose(&temperature("p", 0.0)).unwrap();
        writer.dispose(&temperature("q", 0.0)).unwrap();

        let ended = |point: &str| (point.to_owned(), InstanceState::Disposed);
        assert_eq!(take_changes(&by_value, 2), [ended("p"), ended("q")], "{transports:?}");
        let alive = ("q".to_owned(), InstanceState::Alive);
        assert_eq!(take_changes(&by_key, 2), [alive, ended("q")], "{transports:?}");
        assert_eq!((by_value.filtered(), by_key.filtered()), (2, 2), "{transports:?}");
    }
}

#[test]
fn samples_read_in_place_are_filtered_where_they_lie() {
    let (publisher, subscriber) = participant_pair(SHM);
    let writer = publisher.writer::<Block64>("blocks", &lossless_qos()).unwrap();
    let reader = subscriber
        .reader_filtered::<Block64>("blocks", &lossless_qos(), "data[63] = 7", &[])
        .unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    for last in [1, 7, 3, 7] {
        let mut loan = writer.loan().unwrap();
        loan.data[63] = last;
        loan.send().unwrap();
    }

    let mut received = 0;
    until("two blocks", || {
        while let Some(sample) = reader.take_loaned().unwrap() {
            assert_eq!(sample.data[63], 7);
            received += 1;
        }
        received == 2 && reader.filtered() == 2
    });
    assert_eq!(reader.lost(), 0);
}

#[test]
fn a_wrong_expression_makes_no_reader() {
    let (publisher, _subscriber) = participant_pair(SHM);

    let error = publisher
        .reader_filtered::<Temperature>("t", &Qos::reliable(), "celcius > 3", &[])
        .map(drop)
        .unwrap_err();

    let text = error.to_string();
    assert!(matches!(error, BusError::Filter(_)), "{text}");
    assert!(text.contains("filter:1:1") && text.contains("did you mean `celsius`?"), "{text}");
}

#[test]
fn an_undecodable_sample_passes_so_that_decoding_reports_it() {
    let (publisher, subscriber) = participant_pair(SHM);
    let topic = RawTopic::new("t", Temperature::TYPE_NAME, true);
    let writer = publisher.raw_writer(&topic, &lossless_qos()).unwrap();
    let reader = subscriber
        .reader_filtered::<Temperature>("t", &lossless_qos(), "celsius > 3", &[])
        .unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    // The string declares 200 bytes and has four.
    writer.write(&[0, 1, 0, 0, 200, 0, 0, 0, 1, 1, 1, 1], tidewire_bus::now_ns(), None).unwrap();

    let mut error = None;
    until("an error", || {
        error = reader.take().err();
        error.is_some()
    });
    assert!(error.unwrap().to_string().contains("cannot be decoded"));
}

//! `WriteBatch` packs the samples of several writes into shared datagrams. Only Cyclone DDS does
//! that, so each test has two participants on that backend.
#![cfg(feature = "cyclone")]

use tidewire_bus::WriteBatch;

use crate::common::*;

/// The UDP datagrams that this network namespace has sent.
fn datagrams_sent() -> u64 {
    let counters = std::fs::read_to_string("/proc/net/snmp").unwrap();

    // One line names the columns, and the next has their values.
    let mut udp = counters.lines().filter(|line| line.starts_with("Udp:"));
    let column = udp.next().unwrap().split(' ').position(|name| name == "OutDatagrams").unwrap();
    udp.next().unwrap().split(' ').nth(column).unwrap().parse().unwrap()
}

#[test]
fn the_samples_of_two_writers_share_datagrams_in_their_order() {
    const COUNT: u32 = 4_000;
    let (publisher, subscriber) = cyclone_pair();
    let endpoints =
        ["even", "odd"].map(|topic| connect(&publisher, &subscriber, &unkeyed_topic(topic)));

    // A first sample on each topic completes the connection before datagrams are counted.
    for (reader, writer) in &endpoints {
        writer.write_words_at(&[0], 1);
        reader.recv_timeout(TIMEOUT).unwrap().unwrap();
    }

    let before = datagrams_sent();
    let batch = WriteBatch::begin();
    for number in 0..COUNT {
        let (_, writer) = &endpoints[number as usize % 2];
        writer.write_words_at(&[number], 1);
    }
    drop(batch);

    let mut last_reception = 0;
    for number in 0..COUNT {
        let (reader, _) = &endpoints[number as usize % 2];
        let sample = reader.recv_timeout(TIMEOUT).unwrap().unwrap();
        assert_eq!(first_word(&sample), number);
        assert!(sample.info.reception_time >= last_reception);
        last_reception = sample.info.reception_time;
    }
    let sent = datagrams_sent() - before;
    assert!(sent < u64::from(COUNT / 4), "{sent} datagrams");
}

#[test]
fn a_batch_is_sent_on_request_and_outlives_no_writer() {
    let (publisher, subscriber) = cyclone_pair();
    let (reader, writer) = connect(&publisher, &subscriber, &unkeyed_topic("held"));
    let batch = WriteBatch::begin();

    // A flush sends the batch.
    writer.write_words_at(&[1], 1);
    assert!(batch.has_unsent());
    batch.flush();
    assert_eq!(recv_first_word(&reader), 1);

    // So does a wait for acknowledgments.
    writer.write_words_at(&[2], 1);
    assert!(writer.wait_for_acknowledgments(TIMEOUT));
    assert_eq!(recv_first_word(&reader), 2);

    // So does the end of the writer and its participant.
    writer.write_words_at(&[3], 1);
    drop((writer, publisher));
    assert!(!batch.has_unsent());
    assert_eq!(recv_first_word(&reader), 3);
}

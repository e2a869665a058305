//! Samples that share datagrams.
#![cfg(feature = "cyclone")]

use crate::common::*;
use tidewire_bus::{Backend, Participant, WriteBatch, testing};

fn cyclone_pair() -> (Participant, Participant) {
    let domain = testing::free_domain();
    let builder = || Participant::builder().domain(domain).transports(DDS).dds(Backend::Cyclone);
    (builder().build().unwrap(), builder().build().unwrap())
}

/// The UDP datagrams that this network namespace has sent.
fn datagrams_sent() -> u64 {
    let counters = std::fs::read_to_string("/proc/net/snmp").unwrap();
    let mut udp = counters.lines().filter(|line| line.starts_with("Udp:"));
    let column = udp.next().unwrap().split(' ').position(|name| name == "OutDatagrams").unwrap();
    udp.next().unwrap().split(' ').nth(column).unwrap().parse().unwrap()
}

#[test]
fn the_samples_of_two_writers_share_datagrams_in_their_order() {
    const COUNT: u32 = 4_000;
    let (a, b) = cyclone_pair();
    let ends = ["even", "odd"].map(|topic| connect(&a, &b, &raw(topic, false)));
    for (reader, writer) in &ends {
        writer.write(&payload(&[0]), 1, None).unwrap();
        reader.recv_timeout(TIMEOUT).unwrap().unwrap();
    }
    let before = datagrams_sent();
    let batch = WriteBatch::begin();
    for number in 0..COUNT {
        ends[number as usize % 2].1.write(&payload(&[number]), 1, None).unwrap();
    }
    drop(batch);
    let mut last_reception = 0;
    for number in 0..COUNT {
        let sample = ends[number as usize % 2].0.recv_timeout(TIMEOUT).unwrap().unwrap();
        assert_eq!(word(&sample, 0), number);
        assert!(sample.info.reception_time >= last_reception);
        last_reception = sample.info.reception_time;
    }
    let sent = datagrams_sent() - before;
    assert!(sent < u64::from(COUNT / 4), "{sent} datagrams");
}

#[test]
fn a_batch_is_sent_on_request_and_outlives_no_writer() {
    let (a, b) = cyclone_pair();
    let (reader, writer) = connect(&a, &b, &raw("held", false));
    let batch = WriteBatch::begin();
    let next = || word(&reader.recv_timeout(TIMEOUT).unwrap().expect("it was sent"), 0);
    writer.write(&payload(&[1]), 1, None).unwrap();
    assert!(batch.has_unsent());
    batch.flush();
    assert_eq!(next(), 1);
    writer.write(&payload(&[2]), 1, None).unwrap();
    assert!(writer.wait_for_acknowledgments(TIMEOUT));
    assert_eq!(next(), 2);
    writer.write(&payload(&[3]), 1, None).unwrap();
    drop((writer, a));
    assert!(!batch.has_unsent());
    assert_eq!(next(), 3);
}

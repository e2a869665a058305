//! Plain samples on loan: the same bytes whichever way they came, in memory of the writer's where
//! they can be.

use std::time::Duration;

use tidewire_bus::{Participant, RawTopic, Transports, now_ns, testing};
use tidewire_idl::{PlainCdr, TypeSupport};
use tidewire_qos::{DataRepresentation, Qos};
use tidewire_types::bench::{Block1K, Block64K};

use crate::common::{BOTH, DDS, TIMEOUT, join};

fn wait_for<T>(bus: &Participant, mut take: impl FnMut() -> Option<T>) -> T {
    let deadline = std::time::Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = take() {
            return found;
        }
        assert!(std::time::Instant::now() < deadline, "no sample came");
        bus.wait(Duration::from_millis(20));
    }
}

/// Samples on loan from a writer to readers with these transports, which hold all of them at once.
fn carried<T: Block>(writing: Transports, reading: &[Transports], qos: &Qos) {
    let domain = testing::free_domain();
    let a = join(domain, "a", writing);
    let hosts: Vec<_> = reading.iter().map(|of| join(domain, "b", *of)).collect();
    let readers: Vec<_> = hosts.iter().map(|b| b.reader::<T>("blocks", qos).unwrap()).collect();
    let writer = a.writer::<T>("blocks", qos).unwrap();
    writer.wait_for_readers(readers.len(), TIMEOUT).unwrap();
    for fill in 1..=20 {
        let mut loan = writer.loan().unwrap();
        loan.bytes().fill(fill);
        loan.send().unwrap();
        // One that is not sent leaves nothing behind.
        writer.loan().unwrap().bytes().fill(0xee);
    }
    for (b, reader) in hosts.iter().zip(&readers) {
        let held: Vec<_> =
            (1..=20).map(|_| wait_for(b, || reader.take_loaned().unwrap())).collect();
        for (fill, sample) in (1..).zip(&held) {
            let mut data = **sample;
            assert!(data.bytes().iter().all(|&byte| byte == fill), "{writing:?} to {reading:?}");
            assert_eq!(sample.info().sequence, u64::from(fill));
            assert_eq!(sample.info().writer, writer.guid());
        }
    }
}

trait Block: PlainCdr {
    fn bytes(&mut self) -> &mut [u8];
}

impl Block for Block1K {
    fn bytes(&mut self) -> &mut [u8] {
        &mut self.data
    }
}

impl Block for Block64K {
    fn bytes(&mut self) -> &mut [u8] {
        &mut self.data
    }
}

#[test]
fn loaned_samples_are_right_over_either_transport() {
    let mut xcdr2 = Qos::reliable();
    xcdr2.data_representation = vec![DataRepresentation::Xcdr2];
    for qos in [Qos::reliable(), Qos::event(), xcdr2] {
        for (writing, reading) in
            [(BOTH, &[BOTH][..]), (DDS, &[DDS]), (BOTH, &[DDS]), (BOTH, &[BOTH, DDS])]
        {
            carried::<Block1K>(writing, reading, &qos);
            carried::<Block64K>(writing, reading, &qos);
        }
    }
}

#[test]
fn a_payload_that_cannot_be_read_in_place_is_decoded_or_refused() {
    let bus = Participant::builder().domain(testing::free_domain()).build().unwrap();
    let reader = bus.reader::<Block1K>("blocks", &Qos::reliable()).unwrap();
    let topic = RawTopic::new("blocks", Block1K::TYPE_NAME, false);
    let writer = bus.raw_writer(&topic, &Qos::reliable()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    let mut big_endian = vec![0, 0, 0, 0];
    big_endian.extend([9; 1024]);
    writer.write(&big_endian, now_ns(), None).unwrap();
    writer.write(&[0, 1, 0, 0, 1, 2, 3, 4], now_ns(), None).unwrap();
    let sample = wait_for(&bus, || reader.take_loaned().unwrap());
    assert_eq!(sample.data, [9; 1024]);
    let refused = wait_for(&bus, || match reader.take_loaned() {
        Ok(None) => None,
        Ok(Some(sample)) => panic!("{sample:?}"),
        Err(error) => Some(error),
    });
    assert!(refused.to_string().contains("blocks"), "{refused}");
}

#[test]
fn a_writer_releases_unused_memory_and_continues() {
    const MIB: usize = 1 << 20;
    let bus = join(testing::free_domain(), "a", BOTH);
    let topic = RawTopic::new("frames", "test::Frame", false);
    let reader = bus.raw_reader(&topic, &Qos::reliable()).unwrap();
    let writer = bus.raw_writer(&topic, &Qos::reliable()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    let used =
        || bus.segments(&topic).unwrap().iter().map(|it| it.used).sum::<u64>() as usize / MIB;
    let frame = |fill: u8| [&[0, 1, 0, 0][..], &vec![fill; MIB]].concat();
    for round in [0, 100] {
        (1..=16).for_each(|fill| writer.write(&frame(round + fill), now_ns(), None).unwrap());
        let mut held: Vec<_> = (0..15).map(|_| wait_for(&bus, || reader.take().unwrap())).collect();
        tidewire_bus::trim_writers();
        assert!(used() >= 16, "{} MiB", used());
        held.push(wait_for(&bus, || reader.take().unwrap()));
        assert!((1..).zip(&held).all(|(fill, sample)| sample.payload == frame(round + fill)));
        held.truncate(1);
        tidewire_bus::trim_writers();
        assert!(used() <= 2, "{} MiB", used());
        assert!(held[0].payload == frame(round + 1));
    }
}

#[test]
fn a_sample_that_outlives_its_reader_blocks_no_writer() {
    let bus = join(testing::free_domain(), "a", BOTH);
    let topic = RawTopic::new("frames", "test::Frame", false);
    let [gone, other] = [(); 2].map(|()| bus.raw_reader(&topic, &Qos::reliable()).unwrap());
    let writer = bus.raw_writer(&topic, &Qos::reliable()).unwrap();
    writer.wait_for_readers(2, TIMEOUT).unwrap();
    let frame = |fill: u8| [&[0, 1, 0, 0][..], &vec![fill; 16 << 10]].concat();
    writer.write(&frame(1), now_ns(), None).unwrap();
    let kept = wait_for(&bus, || gone.take().unwrap());
    drop(gone);
    for _ in 0..3000 {
        writer.write(&frame(2), now_ns(), None).unwrap();
        wait_for(&bus, || other.take().unwrap());
    }
    assert!(kept.payload == frame(1));
}

#[test]
fn samples_of_writers_that_came_and_went_wait_for_a_reader_that_did_not_look() {
    let domain = testing::free_domain();
    let (bus, topic) = (join(domain, "reader", BOTH), RawTopic::new("brief", "test::Word", false));
    let reader = bus.raw_reader(&topic, &Qos::reliable()).unwrap();
    for word in 1..=2 {
        let linger = tidewire_shm::ShmOptions { linger: TIMEOUT / 10, ..Default::default() };
        let brief = Participant::builder().domain(domain).shm_options(linger).build().unwrap();
        let writer = brief.raw_writer(&topic, &Qos::reliable()).unwrap();
        writer.write(&[0, 1, 0, 0, word, 0, 0, 0], now_ns(), None).unwrap();
    }
    let mut words = [(); 2].map(|()| wait_for(&bus, || reader.take().unwrap()).payload[4]);
    words.sort_unstable();
    assert_eq!((words, reader.lost()), ([1, 2], 0));
}

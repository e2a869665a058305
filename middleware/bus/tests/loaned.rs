//! Loaned samples, which are written and read in the writer's shared memory where possible: their
//! bytes are the same on any transport, and their memory lives as long as it is needed.

use std::time::Duration;

use tidewire_bus::{Participant, RawTopic, Transports, now_ns, testing};
use tidewire_idl::{PlainCdr, TypeSupport};
use tidewire_qos::{DataRepresentation, Qos};
use tidewire_types::bench::{Block1K, Block64K};

use crate::common::{BOTH, DDS, TIMEOUT, join};
const MIB: usize = 1 << 20;

/// An XCDR1 payload whose body is `len` times the byte `fill`.
fn frame(fill: u8, len: usize) -> Vec<u8> {
    [&[0, 1, 0, 0][..], &vec![fill; len]].concat()
}

/// The shared memory that the writers of `topic` use, in whole MiB.
fn used_mib(bus: &Participant, topic: &RawTopic) -> usize {
    let bytes: u64 = bus.segments(topic).unwrap().iter().map(|segment| segment.used).sum();
    bytes as usize / MIB
}

/// Polls `take` until it returns something, and waits on `bus` in between.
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

/// Sends 20 loans to one reader for each entry of `reading`. Each reader holds them all at once.
fn assert_loans_arrive<T: Block>(writing: Transports, reading: &[Transports], qos: &Qos) {
    let domain = testing::free_domain();
    let publisher = join(domain, "a", writing);
    let subscribers: Vec<_> =
        reading.iter().map(|transports| join(domain, "b", *transports)).collect();
    let readers: Vec<_> = subscribers
        .iter()
        .map(|subscriber| subscriber.reader::<T>("blocks", qos).unwrap())
        .collect();
    let writer = publisher.writer::<T>("blocks", qos).unwrap();
    writer.wait_for_readers(readers.len(), TIMEOUT).unwrap();

    for fill in 1..=20 {
        let mut loan = writer.loan().unwrap();
        loan.bytes().fill(fill);
        loan.send().unwrap();
        // One that is not sent leaves nothing behind.
        writer.loan().unwrap().bytes().fill(0xee);
    }

    for (subscriber, reader) in subscribers.iter().zip(&readers) {
        let held: Vec<_> =
            (1..=20).map(|_| wait_for(subscriber, || reader.take_loaned().unwrap())).collect();
        for (fill, sample) in (1..).zip(&held) {
            let mut data = **sample;
            assert!(data.bytes().iter().all(|&byte| byte == fill), "{writing:?} to {reading:?}");
            assert_eq!(sample.info().sequence, u64::from(fill));
            assert_eq!(sample.info().writer, writer.guid());
        }
    }
}

/// A plain type that consists of one byte array.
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
            assert_loans_arrive::<Block1K>(writing, reading, &qos);
            assert_loans_arrive::<Block64K>(writing, reading, &qos);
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
    let too_short = [0, 1, 0, 0, 1, 2, 3, 4];
    writer.write(&too_short, now_ns(), None).unwrap();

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
    let bus = join(testing::free_domain(), "a", BOTH);
    let topic = RawTopic::new("frames", "test::Frame", false);
    let reader = bus.raw_reader(&topic, &Qos::reliable()).unwrap();
    let writer = bus.raw_writer(&topic, &Qos::reliable()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    for round in [0, 100] {
        for fill in 1..=16 {
            writer.write(&frame(round + fill, MIB), now_ns(), None).unwrap();
        }

        // Trimming keeps the 15 frames that are held and the one that is queued.
        let mut held: Vec<_> = (0..15).map(|_| wait_for(&bus, || reader.take().unwrap())).collect();
        tidewire_bus::trim_writers();
        let used = used_mib(&bus, &topic);
        assert!(used >= 16, "{used} MiB");
        held.push(wait_for(&bus, || reader.take().unwrap()));
        for (fill, sample) in (1..).zip(&held) {
            assert!(sample.payload == frame(round + fill, MIB));
        }

        // It releases the frames that were dropped, and leaves the remaining one intact.
        held.truncate(1);
        tidewire_bus::trim_writers();
        let used = used_mib(&bus, &topic);
        assert!(used <= 2, "{used} MiB");
        assert!(held[0].payload == frame(round + 1, MIB));
    }
}

#[test]
fn a_sample_that_outlives_its_reader_blocks_no_writer() {
    const FRAME_LEN: usize = 16 << 10;
    let bus = join(testing::free_domain(), "a", BOTH);
    let topic = RawTopic::new("frames", "test::Frame", false);
    let [gone, other] = [(); 2].map(|()| bus.raw_reader(&topic, &Qos::reliable()).unwrap());
    let writer = bus.raw_writer(&topic, &Qos::reliable()).unwrap();
    writer.wait_for_readers(2, TIMEOUT).unwrap();
    writer.write(&frame(1, FRAME_LEN), now_ns(), None).unwrap();
    let kept = wait_for(&bus, || gone.take().unwrap());

    drop(gone);
    for _ in 0..3000 {
        writer.write(&frame(2, FRAME_LEN), now_ns(), None).unwrap();
        wait_for(&bus, || other.take().unwrap());
    }

    assert!(kept.payload == frame(1, FRAME_LEN));
}

#[test]
fn samples_of_writers_that_came_and_went_wait_for_a_reader_that_did_not_look() {
    let domain = testing::free_domain();
    let bus = join(domain, "reader", BOTH);
    let topic = RawTopic::new("brief", "test::Word", false);
    let reader = bus.raw_reader(&topic, &Qos::reliable()).unwrap();

    for number in 1..=2 {
        let linger = tidewire_shm::ShmOptions { linger: TIMEOUT / 10, ..Default::default() };
        let brief = Participant::builder().domain(domain).shm_options(linger).build().unwrap();
        let writer = brief.raw_writer(&topic, &Qos::reliable()).unwrap();
        writer.write(&[0, 1, 0, 0, number, 0, 0, 0], now_ns(), None).unwrap();
    }

    let mut numbers = [(); 2].map(|()| wait_for(&bus, || reader.take().unwrap()).payload[4]);
    numbers.sort_unstable();
    assert_eq!((numbers, reader.lost()), ([1, 2], 0));
}

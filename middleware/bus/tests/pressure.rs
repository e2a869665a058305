//! Back pressure: what a RELIABLE reader that is behind does to its writers.
//!
//! A writer normally waits for such a reader. If the reader "spares" it, the writer goes on, and
//! samples beyond the memory budget count as lost. That budget is global, so each test needs a
//! process of its own.

use std::time::Duration;

use tidewire_bus::{Participant, RawReader, RawWriter, Spared, WriteError};
use tidewire_qos::Qos;
use tidewire_qos::policy::{History, Reliability};

use crate::common::*;

const MIB: usize = 1 << 20;
/// A sample has 8 KiB.
const SAMPLE_WORDS: usize = 2048;
const SAMPLES_PER_MIB: u32 = 128;

fn numbered(number: u32) -> Vec<u8> {
    payload(&[number; SAMPLE_WORDS])
}

/// Connects a KEEP_ALL reader and a RELIABLE writer with this `history` and blocking time.
fn connect_with(
    (from, to): &(Participant, Participant),
    history: History,
    max_blocking_time: Duration,
) -> (RawReader, RawWriter) {
    let topic = unkeyed_topic("pressed");
    let max_blocking_time = max_blocking_time.into();
    let qos =
        Qos { history, reliability: Reliability::Reliable { max_blocking_time }, ..lossless_qos() };
    let reader = to.raw_reader(&topic, &lossless_qos()).unwrap();
    let writer = from.raw_writer(&topic, &qos).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    reader.wait_for_writers(1, TIMEOUT).unwrap();
    (reader, writer)
}

/// Writes until a write times out, and returns how many did not.
fn write_until_blocked(writer: &RawWriter, at_most: u32) -> u32 {
    for number in 0..at_most {
        match writer.write(&numbered(number), 1, None) {
            Ok(()) => {}
            Err(WriteError::Timeout { .. }) => return number,
            Err(error) => panic!("{error}"),
        }
    }
    panic!("the writer was never blocked")
}

/// Takes samples until each of `written` is taken or counted as lost. Returns their numbers.
fn take_all(reader: &RawReader, written: u32) -> Vec<u32> {
    let mut numbers = Vec::new();
    until("every sample to arrive or be counted", || {
        numbers.extend(
            std::iter::from_fn(|| reader.take().unwrap()).map(|sample| first_word(&sample)),
        );
        numbers.len() as u64 + reader.lost() >= u64::from(written)
    });
    assert_eq!(numbers.len() as u64 + reader.lost(), u64::from(written));
    assert!(numbers.is_sorted_by(|one, next| one < next));
    numbers
}

#[test]
fn a_spared_local_writer_goes_on_and_what_exceeds_the_budget_is_counted() {
    tidewire_memory::set_budget(64 * MIB);
    for (history, spared) in
        [(History::KeepLast(1), Spared::KeepLast), (History::KeepAll, Spared::All)]
    {
        let (reader, writer) =
            connect_with(&participant_pair(SHM), history, Duration::from_millis(20_000));
        reader.spare(spared).unwrap();

        let written = 100 * SAMPLES_PER_MIB;
        for number in 0..written {
            writer.write(&numbered(number), 1, None).unwrap();
        }

        // The reader's queue may take about half of the budget.
        assert!(tidewire_memory::used() <= 33 * MIB);
        let kept = take_all(&reader, written).len() as u32;
        assert!((30 * SAMPLES_PER_MIB..written).contains(&kept), "{kept}");
    }
}

#[test]
fn a_local_writer_with_keep_all_waits_for_a_reader_that_spares_the_others() {
    let (reader, writer) =
        connect_with(&participant_pair(SHM), History::KeepAll, Duration::from_millis(500));
    reader.spare(Spared::KeepLast).unwrap();

    let written = write_until_blocked(&writer, 100 * SAMPLES_PER_MIB);

    assert_eq!(take_all(&reader, written).len() as u32, written);
}

#[cfg(feature = "cyclone")]
mod over_dds {
    use tidewire_bus::StatusMask;

    use super::*;

    /// With the large budget the reader only withholds acknowledgments. With the small one it also
    /// refuses samples.
    #[test]
    fn a_writer_with_keep_all_waits_and_loses_nothing_while_other_topics_flow() {
        for (budget, queued_mib) in [(512 * MIB, 20), (2 * MIB, 4)] {
            tidewire_memory::set_budget(budget);
            let participants = cyclone_pair();
            let (reader, writer) =
                connect_with(&participants, History::KeepAll, Duration::from_millis(1_000));
            let blocked_at = write_until_blocked(&writer, 10 * queued_mib * SAMPLES_PER_MIB);

            // Another topic flows while this writer is blocked.
            let (publisher, subscriber) = &participants;
            let (other_reader, other_writer) =
                connect(publisher, subscriber, &unkeyed_topic("other"));
            other_writer.write_words_at(&[7], 1);
            assert!(other_reader.recv_timeout(TIMEOUT).unwrap().is_some());
            assert!(!writer.wait_for_acknowledgments(Duration::from_millis(200)));

            // The writer goes on once the reader takes.
            let written = blocked_at + 40 * SAMPLES_PER_MIB;
            std::thread::scope(|scope| {
                scope.spawn(|| {
                    for number in blocked_at..written {
                        until("room", || writer.write(&numbered(number), 1, None).is_ok());
                    }
                });
                assert_eq!(take_all(&reader, written).len() as u32, written);
            });
            assert!(writer.wait_for_acknowledgments(TIMEOUT));
        }
    }

    #[test]
    fn a_spared_writer_goes_on_and_what_exceeds_the_budget_is_counted() {
        tidewire_memory::set_budget(48 * MIB);
        for (history, spared) in
            [(History::KeepLast(5), None), (History::KeepAll, Some(Spared::All))]
        {
            let participants = cyclone_pair();
            let (reader, writer) =
                connect_with(&participants, history, Duration::from_millis(20_000));
            if let Some(spared) = spared {
                reader.spare(spared).unwrap();
            }

            let written = 60 * SAMPLES_PER_MIB;
            for number in 0..written {
                writer.write(&numbered(number), 1, None).unwrap();
            }
            assert!(writer.wait_for_acknowledgments(TIMEOUT));

            let kept = take_all(&reader, written).len() as u32;
            assert!((20 * SAMPLES_PER_MIB..25 * SAMPLES_PER_MIB).contains(&kept), "{kept}");
        }
    }

    #[test]
    fn refused_samples_are_counted_if_their_writer_leaves() {
        tidewire_memory::set_budget(MIB);
        let participants = cyclone_pair();
        let (reader, writer) =
            connect_with(&participants, History::KeepAll, Duration::from_millis(1_000));

        // Another queue takes the whole budget, so that the reader refuses early.
        let mut other_queue = tidewire_memory::Charge::default();
        other_queue.set(MIB);
        writer.write(&numbered(0), 1, None).unwrap();
        // Losses count only from a writer's first sample on.
        until("the first sample", || reader.status_changes().contains(StatusMask::DATA_AVAILABLE));
        let written = write_until_blocked(&writer, 10 * SAMPLES_PER_MIB) + 1;
        until("the writer to owe samples", || reader.refused() > 0);
        assert_eq!(reader.lost(), 0);

        drop(writer);
        until("the writer to leave", || reader.matched_writers() == 0);

        until("the count", || reader.lost() > 0);
        let taken = std::iter::from_fn(|| reader.take().unwrap()).count() as u64;
        assert_eq!(taken + reader.lost(), u64::from(written));
    }
}

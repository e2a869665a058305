use tidewire_qos::{Durability, Qos};
use tidewire_transport::dds::RemoteEndpoint;

use super::writer::{GRACE_TICKS, MAX_STALLED_TICKS};
use super::*;
use crate::submessage::{DATA_FRAG, GAP, HEARTBEAT, INFO_TS};

const WRITER: Guid = Guid(*b"some  prefix\0\0\x01\x03");
const TOPIC: &str = "camera";
/// Three samples fit into a writer's limit.
const LARGE: usize = 40 << 20;

/// A DATA_FRAG as RTPS 2.5, 9.4.5.4 lays it out.
#[derive(Clone, Copy)]
struct DataFrag<'a> {
    little: bool,
    entity: [u8; 4],
    sequence: u32,
    first: u32,
    count: u16,
    size: u16,
    sample_size: usize,
    inline_qos: bool,
    payload: &'a [u8],
}

/// The first of two fragments.
const FIRST: DataFrag = DataFrag {
    little: true,
    entity: [0, 0, 1, 3],
    sequence: 1,
    first: 1,
    count: 1,
    size: 12,
    sample_size: 15,
    inline_qos: false,
    payload: b"\0\x01\0\0abcdefgh",
};
const SECOND: DataFrag = DataFrag { first: 2, payload: b"ijk\0", ..FIRST };
const WHOLE: &[u8] = b"\0\x01\0\0abcdefghijk";

impl DataFrag<'_> {
    fn bytes(self) -> Vec<u8> {
        let short = |n: u16| if self.little { n.to_le_bytes() } else { n.to_be_bytes() };
        let word = |n: u32| if self.little { n.to_le_bytes() } else { n.to_be_bytes() };
        let mut body = [short(0), short(28)].concat();
        body.extend([[0; 4], self.entity, word(0), word(self.sequence), word(self.first)].concat());
        body.extend([short(self.count), short(self.size)].concat());
        body.extend(word(self.sample_size as u32));
        if self.inline_qos {
            body.extend([short(0x71), short(4), [9, 9], [9, 9], short(1), short(0)].concat());
        }
        body.extend(self.payload);
        let flags = u8::from(self.little) | u8::from(self.inline_qos) << 1;
        [&[DATA_FRAG, flags], &short(body.len() as u16), &body[..]].concat()
    }
}

fn heartbeat(first: u32) -> Vec<u8> {
    let numbers = [0, first, 0, 1000, 1].map(u32::to_le_bytes).concat();
    [&[HEARTBEAT, 1, 28, 0, 0, 0, 0, 0], &WRITER.0[12..], &numbers[..]].concat()
}

/// A GAP of `range`, and of the numbers from its end on whose bits are set, the highest bit first.
fn gap(range: Range<u32>, bitmap: u32) -> Vec<u8> {
    let numbers = [0, range.start, 0, range.end, 32, bitmap].map(u32::to_le_bytes).concat();
    [&[GAP, 1, 32, 0, 0, 0, 0, 0], &WRITER.0[12..], &numbers[..]].concat()
}

/// The submessages that RustDDS gets for these.
fn receive(fragments: &Fragments, submessages: &[u8]) -> Vec<u8> {
    let mut message = [&b"RTPS\x02\x04\x01\x0f"[..], &WRITER.prefix(), submessages].concat();
    let length = fragments.rewrite(&mut message);
    message.get(20..length).unwrap_or_default().to_vec()
}

/// Receives the first fragment of a sample. Returns the body of its placeholder, unless it is refused.
fn start(fragments: &Fragments, sequence: u32, sample_size: usize) -> Option<[u8; 4]> {
    let payload = &[1; 1 << 15];
    let fragment = DataFrag { sequence, size: 1 << 15, sample_size, payload, ..FIRST };
    receive(fragments, &fragment.bytes()).last_chunk().copied()
}

/// Receives a whole sample, of a multiple of 32 KiB.
fn send(fragments: &Fragments, sequence: u32, sample_size: usize) -> [u8; 4] {
    let (id, payload) = (start(fragments, sequence, sample_size).unwrap(), &[1; 1 << 15]);
    for first in 2..=(sample_size >> 15) as u32 {
        let fragment = DataFrag { sequence, first, size: 1 << 15, sample_size, payload, ..FIRST };
        receive(fragments, &fragment.bytes());
    }
    id
}

/// With a discovered writer and one reader.
fn matched(qos: Qos) -> (Arc<Fragments>, Reader) {
    let fragments = Arc::new(Fragments::default());
    let reader = fragments.reader(0, TOPIC, qos.reliability.is_reliable());
    let (topic, type_name) = (TOPIC.to_owned(), "T".to_owned());
    let writer = RemoteEndpoint { guid: WRITER, topic, type_name, type_hash: None, qos };
    fragments.follow(&DdsEvent::WriterFound(writer));
    (fragments, reader)
}

fn held(fragments: &Fragments) -> Vec<u64> {
    let state = fragments.0.lock();
    let is_held = |sequence: &u64| state.writers.values().any(|it| it.id_of(*sequence).is_some());
    (1..100).filter(is_held).collect()
}

fn tick(fragments: &Fragments, ticks: u32) {
    (0..ticks).for_each(|_| fragments.tick());
}

fn durable() -> Qos {
    Qos { durability: Durability::TransientLocal, ..Qos::reliable() }
}

#[test]
fn fragments_shrink_to_a_placeholder_and_other_submessages_stay() {
    for (little, inline_qos) in [(true, false), (true, true), (false, false), (false, true)] {
        let (fragments, reader) = matched(Qos::reliable());
        let [first, second] = [FIRST, SECOND].map(|it| DataFrag { little, inline_qos, ..it });
        let message = |first: DataFrag, second: DataFrag| {
            [vec![INFO_TS, 3, 0, 0], second.bytes(), first.bytes(), heartbeat(1)].concat()
        };
        let shrunk = message(
            DataFrag { size: 8, sample_size: 16, payload: b"\x80T\0\0\x01\0\0\0", ..first },
            DataFrag { size: 8, sample_size: 16, ..second },
        );
        assert_eq!(receive(&fragments, &message(first, second)), shrunk);
        assert_eq!(reader.take(&[1, 0, 0, 0]).unwrap(), WHOLE);
    }
}

#[test]
fn a_last_submessage_without_a_length_may_hold_several_fragments() {
    let (fragments, reader) = matched(Qos::reliable());
    let mut both = DataFrag { count: 2, payload: WHOLE, ..FIRST }.bytes();
    both[2..4].fill(0);
    assert_eq!(receive(&fragments, &both)[2..4], [32 + 15, 0]);
    assert_eq!(reader.take(&[1, 0, 0, 0]).unwrap(), WHOLE);
}

#[test]
fn fragments_of_discovery_stay_and_those_without_a_reader_are_removed() {
    let (fragments, reader) = matched(Qos::reliable());
    let discovery = DataFrag { entity: [0, 0, 3, 0xc2], ..FIRST }.bytes();
    assert_eq!(receive(&fragments, &discovery), discovery);
    drop(reader);
    assert_eq!(receive(&fragments, &[FIRST.bytes(), heartbeat(1)].concat()), heartbeat(1));
    assert_eq!(held(&fragments), [0; 0]);
}

#[test]
fn malformed_fragments_are_removed() {
    let (fragments, reader) = matched(Qos::reliable());
    receive(&fragments, &FIRST.bytes());
    for malformed in [
        DataFrag { first: 0, ..FIRST },
        DataFrag { first: 3, ..FIRST },
        DataFrag { first: u32::MAX, count: u16::MAX, ..FIRST },
        DataFrag { count: 0, ..FIRST },
        DataFrag { sequence: 0, ..FIRST },
        DataFrag { sequence: 2, size: 0, ..FIRST },
        DataFrag { sequence: 2, sample_size: 256 << 20, ..FIRST },
        DataFrag { payload: b"ij", ..SECOND },
        DataFrag { sample_size: 16, ..SECOND },
        DataFrag { size: 11, ..SECOND },
    ] {
        assert_eq!(receive(&fragments, &[malformed.bytes(), heartbeat(1)].concat()), heartbeat(1));
    }
    assert_eq!((held(&fragments), reader.take(&[1, 0, 0, 0])), (vec![1], None));
}

#[test]
fn no_truncated_or_altered_message_panics() {
    let message = [
        DataFrag { inline_qos: true, ..FIRST }.bytes(),
        heartbeat(1),
        gap(1..2, 1),
        SECOND.bytes(),
    ]
    .concat();
    for at in 0..message.len() {
        let (fragments, _reader) = matched(Qos::default_reader());
        assert!(receive(&fragments, &message[..at]).len() <= at);
        for byte in [0, 1, 0x7f, 0xff] {
            let mut altered = message.clone();
            altered[at] = byte;
            assert!(receive(&fragments, &altered).len() <= message.len());
        }
    }
}

#[test]
fn a_sample_is_freed_when_all_readers_have_it_and_a_repeated_fragment_takes_no_memory() {
    let (fragments, first) = matched(Qos::reliable());
    let second = fragments.reader(1, TOPIC, false);
    let id = send(&fragments, 1, 1 << 16);
    assert_eq!(fragments.reader(2, "other", true).take(&id), None);
    assert!(first.take(&id).is_some());
    assert_eq!(start(&fragments, 1, 1 << 16), Some(id));
    assert!(second.take(&id).is_some());
    // RustDDS gets it again, at once and once per tick, so that each of its readers can acknowledge it.
    let repeated =
        DataFrag { first: 2, size: 1 << 15, sample_size: 1 << 16, payload: &[1; 1 << 15], ..FIRST };
    assert_eq!(receive(&fragments, &repeated.bytes()), [0; 0]);
    fragments.tick();
    let whole =
        DataFrag { count: 2, size: 8, sample_size: 16, payload: b"\x80T\0\0\x01\0\0\0", ..FIRST };
    assert_eq!(receive(&fragments, &repeated.bytes()), whole.bytes());
    assert_eq!((held(&fragments), first.take(&id)), (vec![], None));
}

#[test]
fn at_the_limit_reliable_samples_are_refused_except_the_awaited_one() {
    let (fragments, reader) = matched(Qos::reliable());
    let admitted = [2, 3, 4, 5].map(|sequence| start(&fragments, sequence, LARGE).is_some());
    assert_eq!(admitted, [true, true, true, false]);
    let awaited = send(&fragments, 1, LARGE);
    assert_eq!(held(&fragments), [1, 2, 3, 4]);
    assert_eq!(reader.take(&awaited).unwrap().len(), LARGE);
    assert_eq!(start(&fragments, 5, LARGE), None);
    // The writer has overwritten sample 2.
    receive(&fragments, &heartbeat(3));
    assert!(start(&fragments, 5, LARGE).is_some());
    assert_eq!(held(&fragments), [3, 4, 5]);
}

#[test]
fn at_the_limit_best_effort_samples_evict_the_oldest() {
    let (fragments, reader) = matched(Qos::default_reader());
    assert!((1..=6).all(|sequence| start(&fragments, sequence, LARGE).is_some()));
    assert_eq!(held(&fragments), [4, 5, 6]);
    assert!(reader.take(&send(&fragments, 7, 1 << 16)).is_some());
    assert_eq!(held(&fragments), [0; 0]);
}

#[test]
fn samples_in_a_gap_do_not_block_the_awaited_one() {
    for gap in [gap(5..6, 0), gap(1..3, 1 << 29)] {
        let (fragments, _reader) = matched(Qos::reliable());
        assert!([5, 7, 8].iter().all(|sequence| start(&fragments, *sequence, LARGE).is_some()));
        assert_eq!(start(&fragments, 6, LARGE), None);
        receive(&fragments, &gap);
        assert_eq!(held(&fragments), [5, 7, 8], "the GAP may be for another reader");
        assert!(start(&fragments, 6, LARGE).is_some());
        assert_eq!(held(&fragments), [6, 7, 8]);
    }
}

#[test]
fn a_best_effort_reader_takes_nothing_from_a_reliable_one() {
    let (fragments, reliable) = matched(Qos::reliable());
    let best_effort = fragments.reader(1, TOPIC, false);
    let ids = [2, 3, 4].map(|sequence| send(&fragments, sequence, LARGE));
    assert!(ids.iter().all(|id| best_effort.take(id).is_some()));
    assert_eq!(start(&fragments, 5, LARGE), None);
    assert!(reliable.take(&send(&fragments, 1, LARGE)).is_some());
    assert!(ids.iter().all(|id| reliable.take(id).is_some()));
}

#[test]
fn samples_from_before_the_match_are_evicted_once_readers_had_time_to_take_them() {
    let (fragments, _reader) = matched(Qos::reliable());
    (1..=3).for_each(|sequence| _ = send(&fragments, sequence, LARGE));
    receive(&fragments, &heartbeat(4));
    tick(&fragments, GRACE_TICKS - 1);
    assert_eq!(start(&fragments, 4, LARGE), None);
    tick(&fragments, 1);
    assert!(start(&fragments, 4, LARGE).is_some());
    assert_eq!(held(&fragments), [2, 3, 4]);
}

#[test]
fn held_samples_outlast_a_silent_link_but_block_a_writer_only_until_the_timeout() {
    let (fragments, _reader) = matched(Qos::reliable());
    (1..=4).for_each(|sequence| _ = start(&fragments, sequence, LARGE));
    tick(&fragments, 10 * MAX_STALLED_TICKS);
    for _ in 1..MAX_STALLED_TICKS {
        assert_eq!((start(&fragments, 4, LARGE), held(&fragments)), (None, vec![1, 2, 3]));
        tick(&fragments, 1);
    }
    assert!(start(&fragments, 4, LARGE).is_some());
    assert_eq!(held(&fragments), [4]);
}

#[test]
fn samples_of_lost_writers_stay_within_one_limit() {
    let (fragments, reader) = matched(Qos::reliable());
    let ids = [1, 2].map(|sequence| send(&fragments, sequence, LARGE));
    fragments.follow(&DdsEvent::ParticipantLost(WRITER.prefix()));
    tick(&fragments, 100);
    assert!(reader.take(&ids[0]).is_some());
    tick(&fragments, 100);
    // An undiscovered writer counts too.
    let other = DataFrag {
        entity: [0, 0, 2, 3],
        sequence: 9,
        size: 1 << 15,
        payload: &[1; 1 << 15],
        ..FIRST
    };
    receive(&fragments, &DataFrag { sample_size: 3 * LARGE, ..other }.bytes());
    tick(&fragments, GRACE_TICKS);
    assert_eq!((held(&fragments), fragments.0.lock().index.len()), (vec![9], 1));
}

#[test]
fn a_later_reader_gets_the_last_samples_of_a_durable_writer() {
    let (fragments, first) = matched(durable());
    let ids = [1, 2, 3, 4].map(|sequence| {
        let id = send(&fragments, sequence, LARGE);
        assert!(first.take(&id).is_some());
        id
    });
    let later = fragments.reader(1, TOPIC, true);
    assert_eq!(ids.map(|id| later.take(&id).is_some()), [false, true, true, true]);
}

#[test]
fn history_from_before_the_first_reader_reaches_a_later_one_and_blocks_nothing() {
    let (fragments, first) = matched(durable());
    assert!(first.take(&send(&fragments, 50, 1 << 16)).is_some());
    start(&fragments, 50, 1 << 16);
    assert_eq!(held(&fragments), [0; 0], "the last sample is not reassembled twice");
    drop(first);
    let later = fragments.reader(1, TOPIC, true);
    assert!(later.take(&send(&fragments, 1, 1 << 16)).is_some());
    assert!([2, 3, 4, 51].iter().all(|sequence| start(&fragments, *sequence, LARGE).is_some()));
}

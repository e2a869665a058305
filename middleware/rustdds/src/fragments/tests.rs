//! Feeds handmade RTPS messages to a reassembler, and checks what RustDDS would get, what readers
//! can take, and which samples stay in memory.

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
fn receive(reassembler: &Reassembler, submessages: &[u8]) -> Vec<u8> {
    let mut message = [&b"RTPS\x02\x04\x01\x0f"[..], &WRITER.prefix(), submessages].concat();
    let length = reassembler.rewrite(&mut message);
    message.get(20..length).unwrap_or_default().to_vec()
}

/// Receives the first fragment of a sample. Returns the body of its placeholder, unless it is
/// refused.
fn start(reassembler: &Reassembler, sequence: u32, sample_size: usize) -> Option<[u8; 4]> {
    let payload = &[1; 1 << 15];
    let fragment = DataFrag { sequence, size: 1 << 15, sample_size, payload, ..FIRST };
    receive(reassembler, &fragment.bytes()).last_chunk().copied()
}

/// Receives a whole sample, of a multiple of 32 KiB.
fn send(reassembler: &Reassembler, sequence: u32, sample_size: usize) -> [u8; 4] {
    let id = start(reassembler, sequence, sample_size).unwrap();
    let payload = &[1; 1 << 15];
    for first in 2..=(sample_size >> 15) as u32 {
        let fragment = DataFrag { sequence, first, size: 1 << 15, sample_size, payload, ..FIRST };
        receive(reassembler, &fragment.bytes());
    }
    id
}

/// A reassembler with a discovered writer and one reader.
fn matched(qos: Qos) -> (Arc<Reassembler>, RegisteredReader) {
    let reassembler = Arc::new(Reassembler::default());
    let reader = reassembler.register_reader(0, TOPIC, qos.reliability.is_reliable());
    let writer = RemoteEndpoint {
        guid: WRITER,
        topic: TOPIC.to_owned(),
        type_name: "T".to_owned(),
        type_hash: None,
        qos,
    };
    reassembler.on_discovery(&DdsEvent::WriterFound(writer));
    (reassembler, reader)
}

/// The sequence numbers of the samples that are in memory.
fn held(reassembler: &Reassembler) -> Vec<u64> {
    let state = reassembler.state.lock();
    let is_held = |sequence: &u64| {
        state.writers.values().any(|writer| writer.id_of_held(*sequence).is_some())
    };
    (1..100).filter(is_held).collect()
}

fn tick(reassembler: &Reassembler, ticks: u32) {
    for _ in 0..ticks {
        reassembler.tick();
    }
}

fn durable() -> Qos {
    Qos { durability: Durability::TransientLocal, ..Qos::reliable() }
}

#[test]
fn fragments_shrink_to_a_placeholder_and_other_submessages_stay() {
    for (little, inline_qos) in [(true, false), (true, true), (false, false), (false, true)] {
        let (reassembler, reader) = matched(Qos::reliable());
        let [first, second] =
            [FIRST, SECOND].map(|fragment| DataFrag { little, inline_qos, ..fragment });
        let message = |first: DataFrag, second: DataFrag| {
            [vec![INFO_TS, 3, 0, 0], second.bytes(), first.bytes(), heartbeat(1)].concat()
        };
        let shrunk = message(
            DataFrag { size: 8, sample_size: 16, payload: b"\x80T\0\0\x01\0\0\0", ..first },
            DataFrag { size: 8, sample_size: 16, ..second },
        );
        assert_eq!(receive(&reassembler, &message(first, second)), shrunk);
        assert_eq!(reader.take(&[1, 0, 0, 0]).unwrap(), WHOLE);
    }
}

#[test]
fn a_last_submessage_without_a_length_may_hold_several_fragments() {
    let (reassembler, reader) = matched(Qos::reliable());
    let mut both = DataFrag { count: 2, payload: WHOLE, ..FIRST }.bytes();
    both[2..4].fill(0);
    assert_eq!(receive(&reassembler, &both)[2..4], [32 + 15, 0]);
    assert_eq!(reader.take(&[1, 0, 0, 0]).unwrap(), WHOLE);
}

#[test]
fn fragments_of_discovery_stay_and_those_without_a_reader_are_removed() {
    let (reassembler, reader) = matched(Qos::reliable());
    let discovery = DataFrag { entity: [0, 0, 3, 0xc2], ..FIRST }.bytes();
    assert_eq!(receive(&reassembler, &discovery), discovery);
    drop(reader);
    assert_eq!(receive(&reassembler, &[FIRST.bytes(), heartbeat(1)].concat()), heartbeat(1));
    assert_eq!(held(&reassembler), [0; 0]);
}

#[test]
fn malformed_fragments_are_removed() {
    let (reassembler, reader) = matched(Qos::reliable());
    receive(&reassembler, &FIRST.bytes());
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
        assert_eq!(
            receive(&reassembler, &[malformed.bytes(), heartbeat(1)].concat()),
            heartbeat(1)
        );
    }
    assert_eq!((held(&reassembler), reader.take(&[1, 0, 0, 0])), (vec![1], None));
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
    for offset in 0..message.len() {
        let (reassembler, _reader) = matched(Qos::default_reader());
        assert!(receive(&reassembler, &message[..offset]).len() <= offset);
        for byte in [0, 1, 0x7f, 0xff] {
            let mut altered = message.clone();
            altered[offset] = byte;
            assert!(receive(&reassembler, &altered).len() <= message.len());
        }
    }
}

#[test]
fn a_sample_is_freed_when_all_readers_have_it_and_a_repeated_fragment_takes_no_memory() {
    let (reassembler, first) = matched(Qos::reliable());
    let second = reassembler.register_reader(1, TOPIC, false);
    let id = send(&reassembler, 1, 1 << 16);
    assert_eq!(reassembler.register_reader(2, "other", true).take(&id), None);
    assert!(first.take(&id).is_some());
    assert_eq!(start(&reassembler, 1, 1 << 16), Some(id));
    assert!(second.take(&id).is_some());
    // RustDDS gets it again, at once and once per tick, so that each of its readers can acknowledge
    // it.
    let repeated =
        DataFrag { first: 2, size: 1 << 15, sample_size: 1 << 16, payload: &[1; 1 << 15], ..FIRST };
    assert_eq!(receive(&reassembler, &repeated.bytes()), [0; 0]);
    reassembler.tick();
    let whole =
        DataFrag { count: 2, size: 8, sample_size: 16, payload: b"\x80T\0\0\x01\0\0\0", ..FIRST };
    assert_eq!(receive(&reassembler, &repeated.bytes()), whole.bytes());
    assert_eq!((held(&reassembler), first.take(&id)), (vec![], None));
}

#[test]
fn at_the_limit_reliable_samples_are_refused_except_the_awaited_one() {
    let (reassembler, reader) = matched(Qos::reliable());
    let admitted = [2, 3, 4, 5].map(|sequence| start(&reassembler, sequence, LARGE).is_some());
    assert_eq!(admitted, [true, true, true, false]);
    let awaited = send(&reassembler, 1, LARGE);
    assert_eq!(held(&reassembler), [1, 2, 3, 4]);
    assert_eq!(reader.take(&awaited).unwrap().len(), LARGE);
    assert_eq!(start(&reassembler, 5, LARGE), None);
    // The writer has overwritten sample 2.
    receive(&reassembler, &heartbeat(3));
    assert!(start(&reassembler, 5, LARGE).is_some());
    assert_eq!(held(&reassembler), [3, 4, 5]);
}

#[test]
fn at_the_limit_best_effort_samples_evict_the_oldest() {
    let (reassembler, reader) = matched(Qos::default_reader());
    assert!((1..=6).all(|sequence| start(&reassembler, sequence, LARGE).is_some()));
    assert_eq!(held(&reassembler), [4, 5, 6]);
    assert!(reader.take(&send(&reassembler, 7, 1 << 16)).is_some());
    assert_eq!(held(&reassembler), [0; 0]);
}

#[test]
fn samples_in_a_gap_do_not_block_the_awaited_one() {
    for gap in [gap(5..6, 0), gap(1..3, 1 << 29)] {
        let (reassembler, _reader) = matched(Qos::reliable());
        assert!([5, 7, 8].iter().all(|sequence| start(&reassembler, *sequence, LARGE).is_some()));
        assert_eq!(start(&reassembler, 6, LARGE), None);
        receive(&reassembler, &gap);
        assert_eq!(held(&reassembler), [5, 7, 8], "the GAP may be for another reader");
        assert!(start(&reassembler, 6, LARGE).is_some());
        assert_eq!(held(&reassembler), [6, 7, 8]);
    }
}

#[test]
fn a_best_effort_reader_takes_nothing_from_a_reliable_one() {
    let (reassembler, reliable) = matched(Qos::reliable());
    let best_effort = reassembler.register_reader(1, TOPIC, false);
    let ids = [2, 3, 4].map(|sequence| send(&reassembler, sequence, LARGE));
    assert!(ids.iter().all(|id| best_effort.take(id).is_some()));
    assert_eq!(start(&reassembler, 5, LARGE), None);
    assert!(reliable.take(&send(&reassembler, 1, LARGE)).is_some());
    assert!(ids.iter().all(|id| reliable.take(id).is_some()));
}

#[test]
fn samples_from_before_the_match_are_evicted_once_readers_had_time_to_take_them() {
    let (reassembler, _reader) = matched(Qos::reliable());
    for sequence in 1..=3 {
        send(&reassembler, sequence, LARGE);
    }
    receive(&reassembler, &heartbeat(4));
    tick(&reassembler, GRACE_TICKS - 1);
    assert_eq!(start(&reassembler, 4, LARGE), None);
    tick(&reassembler, 1);
    assert!(start(&reassembler, 4, LARGE).is_some());
    assert_eq!(held(&reassembler), [2, 3, 4]);
}

#[test]
fn held_samples_outlast_a_silent_link_but_block_a_writer_only_until_the_timeout() {
    let (reassembler, _reader) = matched(Qos::reliable());
    for sequence in 1..=4 {
        start(&reassembler, sequence, LARGE);
    }
    tick(&reassembler, 10 * MAX_STALLED_TICKS);
    for _ in 1..MAX_STALLED_TICKS {
        assert_eq!((start(&reassembler, 4, LARGE), held(&reassembler)), (None, vec![1, 2, 3]));
        tick(&reassembler, 1);
    }
    assert!(start(&reassembler, 4, LARGE).is_some());
    assert_eq!(held(&reassembler), [4]);
}

#[test]
fn samples_of_lost_writers_stay_within_one_limit() {
    let (reassembler, reader) = matched(Qos::reliable());
    let ids = [1, 2].map(|sequence| send(&reassembler, sequence, LARGE));
    reassembler.on_discovery(&DdsEvent::ParticipantLost(WRITER.prefix()));
    tick(&reassembler, 100);
    assert!(reader.take(&ids[0]).is_some());
    tick(&reassembler, 100);
    // An undiscovered writer counts too.
    let other = DataFrag {
        entity: [0, 0, 2, 3],
        sequence: 9,
        size: 1 << 15,
        payload: &[1; 1 << 15],
        ..FIRST
    };
    receive(&reassembler, &DataFrag { sample_size: 3 * LARGE, ..other }.bytes());
    tick(&reassembler, GRACE_TICKS);
    assert_eq!((held(&reassembler), reassembler.state.lock().index.len()), (vec![9], 1));
}

#[test]
fn a_later_reader_gets_the_last_samples_of_a_durable_writer() {
    let (reassembler, first) = matched(durable());
    let ids = [1, 2, 3, 4].map(|sequence| {
        let id = send(&reassembler, sequence, LARGE);
        assert!(first.take(&id).is_some());
        id
    });
    let later = reassembler.register_reader(1, TOPIC, true);
    assert_eq!(ids.map(|id| later.take(&id).is_some()), [false, true, true, true]);
}

#[test]
fn history_from_before_the_first_reader_reaches_a_later_one_and_blocks_nothing() {
    let (reassembler, first) = matched(durable());
    assert!(first.take(&send(&reassembler, 50, 1 << 16)).is_some());
    start(&reassembler, 50, 1 << 16);
    assert_eq!(held(&reassembler), [0; 0], "the last sample is not reassembled twice");
    drop(first);
    let later = reassembler.register_reader(1, TOPIC, true);
    assert!(later.take(&send(&reassembler, 1, 1 << 16)).is_some());
    assert!([2, 3, 4, 51].iter().all(|sequence| start(&reassembler, *sequence, LARGE).is_some()));
}

//! Samples arrive through shared memory whole, once and in order.
//!
//! Each test has a [`TestDomain`] of its own. Participants and endpoints are identified by small
//! numbers. The test chooses each sequence number, so skipping one makes a reader count a loss.

use std::time::Duration;

use tidewire_idl::{InstanceState, KeyHash};
use tidewire_qos::Durability;
use tidewire_shm::{ShmDomain, ShmReader};
use tidewire_transport::{EndpointSpec, HISTORY, HISTORY_START, SampleMeta};

use crate::support::*;

const TIMEOUT: Duration = Duration::from_secs(5);

#[test]
fn a_sample_comes_back_with_its_meta_on_both_channels() {
    let shm = TestDomain::new();
    let domain = shm.join(1, "p");
    for spec in [reliable("t/r", TIMEOUT), best_effort("t/b")] {
        let mut reader = domain.reader(&spec, guid(2)).unwrap();
        let mut writer = domain.writer(&spec, guid(1)).unwrap();
        let meta = SampleMeta {
            writer: guid(1),
            sequence: 3,
            source_time: -7,
            expires: 5,
            key: KeyHash([5; 16]),
            state: InstanceState::Disposed,
            flags: 0,
        };

        let delivered = writer.send(&meta, b"\0\x01\0\0key").unwrap();
        assert_eq!((delivered.readers, delivered.missed), (1, 0));

        let sample = reader.take().unwrap().unwrap();
        assert_eq!((sample.meta(), &sample[..]), (meta, &b"\0\x01\0\0key"[..]));
        assert!(reader.take().unwrap().is_none());
        assert_eq!((writer.matched(), reader.matched()), (1, 1));
        assert_eq!(writer.reader_participants(), [prefix(1)]);
    }
}

#[test]
fn the_cdr_body_is_16_byte_aligned_everywhere() {
    let shm = TestDomain::new();
    let domain = shm.join(1, "p");
    let spec = reliable("t", TIMEOUT);
    let mut writer = domain.writer(&spec, guid(1)).unwrap();
    let aligned = |bytes: &[u8]| bytes[4..].as_ptr().addr().is_multiple_of(16);

    // Without a reader a loan lies on the heap.
    let heap = writer.loan(&meta(guid(1), 1), 100).unwrap();
    assert!(!heap.is_shared() && aligned(&heap));
    drop(heap);

    let mut reader = domain.reader(&spec, guid(2)).unwrap();
    for len in [12, 68, 100, 1028, 65_540] {
        let mut loan = writer.loan(&meta(guid(1), 1), len).unwrap();
        assert!(loan.is_shared() && aligned(&loan) && loan.len() == len);
        loan.copy_from_slice(&payload(1, len));
        loan.send().unwrap();
        let sample = reader.take().unwrap().unwrap();
        assert!(aligned(&sample));
        assert_eq!(checked_sequence(&sample), 1);
    }
}

#[test]
fn a_dropped_loan_sends_nothing_and_costs_no_chunk() {
    let shm = TestDomain::new();
    let domain = shm.join(1, "p");
    let spec = reliable("t", TIMEOUT);
    let mut reader = domain.reader(&spec, guid(2)).unwrap();
    let mut writer = domain.writer(&spec, guid(1)).unwrap();

    for _ in 0..10_000 {
        drop(writer.loan(&meta(guid(1), 1), 64).unwrap());
    }

    assert!(reader.take().unwrap().is_none());
    assert_eq!(send_small(&mut writer, 1).unwrap(), 1);
}

#[test]
fn a_late_reader_gets_what_is_sent_after_it_came() {
    let shm = TestDomain::new();
    let domain = shm.join(1, "p");
    let spec = reliable("t", TIMEOUT);
    let mut writer = domain.writer(&spec, guid(1)).unwrap();
    assert_eq!(send_small(&mut writer, 1).unwrap(), 0);
    assert_eq!(writer.matched(), 0);

    let other = shm.join(2, "q");
    let mut reader = other.reader(&spec, guid(2)).unwrap();
    assert_eq!(writer.matched(), 1);
    assert_eq!(send_small(&mut writer, 2).unwrap(), 1);
    assert_eq!(drain_sequences(&mut reader), [2]);
    assert_eq!(reader.lost(), 0);

    drop(reader);
    assert_eq!(send_small(&mut writer, 3).unwrap(), 0);
    let mut again = other.reader(&spec, guid(3)).unwrap();
    assert_eq!(send_small(&mut writer, 4).unwrap(), 1);
    assert_eq!(drain_sequences(&mut again), [4]);
}

#[test]
fn readers_of_both_kinds_and_participants_each_see_a_sample_once() {
    let shm = TestDomain::new();
    let publisher = shm.join(1, "p");
    let subscriber = shm.join(2, "q");
    let reliable_spec = reliable("t", TIMEOUT);
    let best_effort_spec = best_effort("t");
    let mut readers = [
        publisher.reader(&reliable_spec, guid(2)).unwrap(),
        publisher.reader(&best_effort_spec, guid(3)).unwrap(),
        subscriber.reader(&reliable_spec, guid(4)).unwrap(),
        subscriber.reader(&best_effort_spec, guid(5)).unwrap(),
    ];
    let mut writer = publisher.writer(&reliable_spec, guid(1)).unwrap();

    for sequence in 1..=5 {
        assert_eq!(send_small(&mut writer, sequence).unwrap(), 4);
    }
    for reader in &mut readers {
        assert_eq!(drain_sequences(reader), [1, 2, 3, 4, 5]);
    }

    // A BEST_EFFORT writer is not what RELIABLE readers asked for.
    let mut best_effort_writer = publisher.writer(&best_effort_spec, guid(9)).unwrap();
    assert_eq!(best_effort_writer.matched(), 2);
    assert_eq!(
        best_effort_writer.send(&meta(guid(9), 1), &payload(1, SMALL_LEN)).unwrap().readers,
        2
    );
    let seen: Vec<_> = readers.iter_mut().map(|reader| drain_sequences(reader).len()).collect();
    assert_eq!(seen, [0, 1, 0, 1]);
    assert_eq!((readers[0].matched(), readers[1].matched()), (1, 2));
}

#[test]
fn sizes_may_grow_from_one_sample_to_the_next_and_keep_their_order() {
    let shm = TestDomain::new();
    let domain = shm.join(1, "p");
    let spec = reliable("t", TIMEOUT);
    let mut reader = domain.reader(&spec, guid(2)).unwrap();
    let mut writer = domain.writer(&spec, guid(1)).unwrap();
    let sizes = [12, 600, 100, 5_000, 70_000, 4 << 20, 12, (4 << 20) + 1, 3];

    std::thread::scope(|scope| {
        scope.spawn(move || {
            for (sequence, len) in (1..).zip(sizes) {
                writer.send(&meta(guid(1), sequence), &payload(sequence, len)).unwrap();
            }
        });
        let mut seen = Vec::new();
        until("all sizes", || {
            while let Some(sample) = reader.take().unwrap() {
                seen.push((checked_sequence(&sample), sample.len()));
            }
            seen.len() == sizes.len()
        });
        let expected: Vec<_> = (1..).zip(sizes.map(|len| len.max(12))).collect();
        assert_eq!(seen, expected);
    });
    assert_eq!(reader.lost(), 0);
}

#[test]
fn sizes_that_grow_while_a_reader_is_stopped_keep_their_order() {
    let shm = TestDomain::new();
    let publisher = shm.join(1, "p");
    let subscriber = shm.join(2, "q");
    let spec = reliable("t", Duration::from_millis(20));
    let mut reader = subscriber.reader(&spec, guid(9)).unwrap();

    // These writers get the reader's first slots. When they are gone, the larger publishers that
    // `writer` makes for longer samples reuse those slots, ahead of its first one.
    let mut others = [1, 2, 3].map(|id| publisher.writer(&spec, guid(id)).unwrap());
    let mut writer = publisher.writer(&spec, guid(4)).unwrap();
    for (id, other) in (1..).zip(&mut others) {
        other.send(&meta(guid(id), 1), &payload(1, SMALL_LEN)).unwrap();
    }
    writer.send(&meta(guid(4), 1), &payload(1, SMALL_LEN)).unwrap();
    assert_eq!(drain_sequences(&mut reader), [1, 1, 1, 1]);
    drop(others);
    for _ in 0..200 {
        assert!(reader.take().unwrap().is_none(), "looks until all are forgotten");
    }

    for (sequence, len) in [(2, 64), (3, 64), (4, 5_000), (5, 64), (6, 70_000), (7, 64)] {
        writer.send(&meta(guid(4), sequence), &payload(sequence, len)).unwrap();
    }
    assert_eq!((drain_sequences(&mut reader), reader.lost()), (vec![2, 3, 4, 5, 6, 7], 0));

    // A real gap, of 8 and 9, still counts.
    writer.send(&meta(guid(4), 10), &payload(10, SMALL_LEN)).unwrap();
    assert_eq!((drain_sequences(&mut reader), reader.lost()), (vec![10], 2));
}

#[test]
fn samples_outlive_their_writer_even_before_the_first_poll() {
    let shm = TestDomain::new();
    let publisher = shm.join(1, "p");
    let subscriber = shm.join(2, "q");
    let spec = reliable("t", TIMEOUT);
    let mut reader = subscriber.reader(&spec, guid(2)).unwrap();
    let mut writer = publisher.writer(&spec, guid(1)).unwrap();
    for sequence in 1..=3 {
        send_small(&mut writer, sequence).unwrap();
    }

    drop(writer);

    let first = reader.take().unwrap().unwrap();
    assert_eq!(drain_sequences(&mut reader), [2, 3]);
    drop((publisher, reader, subscriber));
    assert_eq!(checked_sequence(&first), 1);
}

#[test]
fn history_in_between_is_no_loss() {
    let shm = TestDomain::new();
    let publisher = shm.join(1, "p");
    let subscriber = shm.join(2, "q");
    let spec = reliable("t", TIMEOUT);
    let mut reader = subscriber.reader(&spec, guid(3)).unwrap();
    let mut writer = publisher.writer(&spec, guid(1)).unwrap();

    send_small(&mut writer, 10).unwrap();
    let old = SampleMeta { flags: HISTORY, ..meta(guid(1), 4) };
    writer.send(&old, &payload(4, SMALL_LEN)).unwrap();
    send_small(&mut writer, 11).unwrap();
    assert_eq!((drain_sequences(&mut reader), reader.lost()), (vec![10, 4, 11], 0));

    // A real gap, of 12 and 13, still counts.
    send_small(&mut writer, 14).unwrap();
    assert_eq!((drain_sequences(&mut reader), reader.lost()), (vec![14], 2));
}

#[test]
fn history_that_overflows_a_stopped_late_joiner_is_lost() {
    let shm = TestDomain::new();
    let publisher = shm.join(1, "p");
    let subscriber = shm.join(2, "q");
    let mut spec = reliable("t", Duration::from_millis(5));
    spec.qos.durability = Durability::TransientLocal;
    let mut writer = publisher.writer(&spec, guid(1)).unwrap();
    spec.qos.resource_limits.max_samples = Some(16);
    let mut reader = subscriber.reader(&spec, guid(3)).unwrap();

    // The history has the 36 samples from 5 to 40, and is sent until the reader is full. It has a
    // slot for one sample more while one is on its way.
    let mut fit = 0;
    for sequence in 5..=40 {
        let start = if sequence == 5 { HISTORY_START } else { 0 };
        let old = SampleMeta { flags: HISTORY | start, ..meta(guid(1), sequence) };
        if writer.send(&old, &payload(sequence, SMALL_LEN)).is_err() {
            break;
        }
        fit += 1;
    }
    assert!((16..30).contains(&fit));
    assert_eq!((drain_sequences(&mut reader).len() as u64, reader.lost()), (fit, 0));

    // The first live sample reveals that the rest is lost.
    send_small(&mut writer, 41).unwrap();
    assert_eq!((drain_sequences(&mut reader), reader.lost()), (vec![41], 36 - fit));

    // Late history changes nothing about that. Only 42 is lost in addition.
    let old = SampleMeta { flags: HISTORY, ..meta(guid(1), 40) };
    writer.send(&old, &payload(40, SMALL_LEN)).unwrap();
    send_small(&mut writer, 43).unwrap();
    assert_eq!((drain_sequences(&mut reader), reader.lost()), (vec![40, 43], 37 - fit));
}

#[test]
fn the_same_topic_name_with_another_type_is_another_topic() {
    let shm = TestDomain::new();
    let domain = shm.join(1, "p");
    let spec = reliable("t", TIMEOUT);
    let others = [
        EndpointSpec { type_name: "test::Other".into(), ..spec.clone() },
        EndpointSpec { keyed: true, ..spec.clone() },
    ];
    let mut writer = domain.writer(&spec, guid(1)).unwrap();

    for other in &others {
        let mut reader = domain.reader(other, guid(2)).unwrap();
        assert_eq!(send_small(&mut writer, 1).unwrap(), 0);
        assert!(reader.take().unwrap().is_none());
    }
}

#[test]
fn a_reader_may_collect_more_samples_than_can_be_on_loan() {
    let shm = TestDomain::new();
    let domain = shm.join(1, "p");
    let mut spec = reliable("t", TIMEOUT);
    spec.max_payload = Some(8192);
    let mut reader = domain.reader(&spec, guid(2)).unwrap();
    let mut writer = domain.writer(&spec, guid(1)).unwrap();

    let mut kept = Vec::new();
    for sequence in 1..=500 {
        writer.send(&meta(guid(1), sequence), &payload(sequence, 8192)).unwrap();
        kept.push(reader.take().unwrap().unwrap().into_bytes());
    }

    for (sequence, bytes) in (1..).zip(&kept) {
        assert_eq!(&bytes[..], payload(sequence, 8192));
    }
}

#[test]
fn two_hundred_topics_between_two_participants() {
    let shm = TestDomain::new();
    let publisher = shm.join(1, "p");
    let subscriber = shm.join(2, "q");
    let mut pairs: Vec<_> = (0..200)
        .map(|n| {
            let spec = reliable(&format!("topic/{n}"), TIMEOUT);
            (subscriber.reader(&spec, guid(2)).unwrap(), publisher.writer(&spec, guid(1)).unwrap())
        })
        .collect();

    for (sequence, (_, writer)) in (1..).zip(&mut pairs) {
        assert_eq!(send_small(writer, sequence).unwrap(), 1);
    }
    for (sequence, (reader, _)) in (1..).zip(&mut pairs) {
        assert_eq!(drain_sequences(reader), [sequence]);
    }

    drop((pairs, publisher, subscriber));
    shm.assert_no_residue();
}

#[test]
fn waiting_readers_are_woken_by_each_writer() {
    let shm = TestDomain::new();
    let publisher = shm.join(1, "p");
    let subscriber = shm.join(2, "q");
    let spec = reliable("t", TIMEOUT);
    let mut reader = subscriber.reader(&spec, guid(2)).unwrap();
    let writers: Vec<_> = (10..14).map(|id| publisher.writer(&spec, guid(id)).unwrap()).collect();
    const EACH: u64 = 2_000;
    let is_complete = |next: [u64; 4]| next.iter().sum::<u64>() >= 4 * (EACH + 1);

    std::thread::scope(|scope| {
        for (id, mut writer) in (10..).zip(writers) {
            scope.spawn(move || {
                for sequence in 1..=EACH {
                    writer.send(&meta(guid(id), sequence), &payload(sequence, SMALL_LEN)).unwrap();
                }
            });
        }

        // The sequence number that is due from each writer.
        let mut next = [1; 4];
        let mut timeouts = 0;
        while !is_complete(next) {
            let seen = subscriber.epoch();
            while let Some(sample) = reader.take().unwrap() {
                let writer_index = usize::from(sample.meta().writer.0[0] - 10);
                assert_eq!(checked_sequence(&sample), next[writer_index]);
                next[writer_index] += 1;
            }
            if !is_complete(next) && !subscriber.wait(seen, TIMEOUT) {
                timeouts += 1;
                assert!(timeouts < 3, "no wake-up although samples are missing: {next:?}");
            }
        }
    });
    assert_eq!(reader.lost(), 0);
}

/// A topic's first channel has slots for few readers. The 45 readers here need a further one.
#[test]
fn readers_beyond_the_narrow_channel_get_every_sample_too() {
    let shm = TestDomain::new();
    let publisher = shm.join(1, "p");
    let subscriber = shm.join(2, "q");
    for (spec, count) in [(reliable("r", TIMEOUT), 200), (best_effort("b"), 64)] {
        let mut writer = publisher.writer(&spec, guid(1)).unwrap();
        let mut readers: Vec<_> =
            (0..45).map(|id| subscriber.reader(&spec, guid(100 + id)).unwrap()).collect();
        assert_eq!(writer.matched(), 45);

        for sequence in 1..=count {
            // The last samples are longer than those before: chunks grow on every channel.
            let len = if sequence > count / 2 { 3_000 } else { 64 };
            let delivered = writer.send(&meta(guid(1), sequence), &payload(sequence, len)).unwrap();
            assert_eq!((delivered.readers, delivered.missed), (45, 0));
            if sequence % 16 == 0 {
                for reader in &mut readers {
                    assert_eq!(
                        drain_sequences(reader),
                        (sequence - 15..=sequence).collect::<Vec<_>>()
                    );
                }
            }
        }

        // The slots are free again for new readers.
        readers.truncate(3);
        readers.extend((0..45).map(|id| subscriber.reader(&spec, guid(100 + id)).unwrap()));
        assert_eq!(
            writer.send(&meta(guid(1), count + 1), &payload(1, SMALL_LEN)).unwrap().readers,
            48
        );
    }
}

#[test]
fn samples_of_many_writers_that_are_gone_stay_readable() {
    let shm = TestDomain::new();
    let subscriber = shm.join(2, "q");
    let spec = reliable("t", TIMEOUT);
    let mut reader = subscriber.reader(&spec, guid(2)).unwrap();
    let mut held = Vec::new();

    // These are more writers than iceoryx2 can keep mapped after their end. They come in rounds of
    // as many as can exist at once.
    for ids in [10..60, 60..110, 110..160] {
        let publisher = shm.join(1, "p");
        for id in ids {
            let mut writer = publisher.writer(&spec, guid(id)).unwrap();
            for sequence in 1..=2 {
                writer.send(&meta(guid(id), sequence), &payload(sequence, 200)).unwrap();
                held.push(reader.take().unwrap().expect("just sent"));
            }
        }
        assert!(reader.take().unwrap().is_none());
        // Their memory goes with their participant; the reader notices at its next poll.
        drop(publisher);
        assert!(reader.take().unwrap().is_none());
    }

    for (index, sample) in held.iter().enumerate() {
        let id = 10 + (index / 2) as u8;
        let sequence = 1 + index as u64 % 2;
        assert_eq!((sample.meta().writer, checked_sequence(sample)), (guid(id), sequence));
    }

    // The reader still serves a new writer.
    drop(held);
    let publisher = shm.join(1, "p");
    let mut writer = publisher.writer(&spec, guid(1)).unwrap();
    assert_eq!(send_small(&mut writer, 1).unwrap(), 1);
    assert_eq!(drain_sequences(&mut reader), [1]);
}

#[test]
fn samples_may_be_dropped_by_other_threads_while_the_reader_continues() {
    let shm = TestDomain::new();
    let publisher = shm.join(1, "p");
    let subscriber = shm.join(2, "q");
    let spec = reliable("t", TIMEOUT);
    let mut reader = subscriber.reader(&spec, guid(2)).unwrap();
    let mut writer = publisher.writer(&spec, guid(1)).unwrap();
    const COUNT: u64 = 20_000;

    std::thread::scope(|scope| {
        scope.spawn(move || {
            for sequence in 1..=COUNT {
                writer.send(&meta(guid(1), sequence), &payload(sequence, SMALL_LEN)).unwrap();
            }
        });
        let droppers: Vec<_> = (0..3)
            .map(|_| {
                let (sender, samples) =
                    std::sync::mpsc::sync_channel::<tidewire_shm::ShmSample>(20);
                scope.spawn(move || {
                    samples.into_iter().map(|sample| checked_sequence(&sample)).sum::<u64>()
                });
                sender
            })
            .collect();

        let mut next = 1;
        while next <= COUNT {
            let Some(sample) = reader.take().unwrap() else {
                std::thread::yield_now();
                continue;
            };
            assert_eq!(sample.meta().sequence, next);
            droppers[next as usize % 3].send(sample).unwrap();
            next += 1;
        }
    });
    assert_eq!(reader.lost(), 0);
}

/// Takes `count` samples, and sleeps in between until it is woken.
fn take_when_woken(domain: &ShmDomain, reader: &mut ShmReader, count: usize) {
    let mut taken = 0;
    while taken < count {
        let seen = domain.epoch();
        taken += drain_sequences(reader).len();
        if taken < count {
            domain.wait(seen, Duration::from_secs(3600));
        }
    }
}

#[test]
fn a_longer_sample_waits_for_no_reader_that_has_taken_everything() {
    let shm = TestDomain::new();
    let publisher = shm.join(1, "p");
    let subscriber = shm.join(2, "q");
    // No limit, so that a missed wake-up would hang.
    let spec = reliable("t", Duration::MAX);
    let (done, finished) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        // One reader sleeps until it is woken, the other is on the writer's own thread.
        let mut sleeper = subscriber.reader(&spec, guid(2)).unwrap();
        let mut reader = publisher.reader(&spec, guid(3)).unwrap();
        let mut writer = publisher.writer(&spec, guid(1)).unwrap();
        let sleeping = std::thread::spawn(move || take_when_woken(&subscriber, &mut sleeper, 40));

        // Each round has ten samples, 16 times as long as those of the round before.
        for round in 0..4 {
            for sequence in round * 10 + 1..=round * 10 + 10 {
                let payload = payload(sequence, 100 << (4 * round));
                assert_eq!(writer.send(&meta(guid(1), sequence), &payload).unwrap().readers, 2);
                assert_eq!(drain_sequences(&mut reader), [sequence]);
            }
            // Long enough that the sleeper sleeps.
            std::thread::sleep(Duration::from_millis(20));
        }
        sleeping.join().unwrap();
        done.send(()).unwrap();
    });

    finished
        .recv_timeout(Duration::from_secs(60))
        .expect("the writer waits for its readers for ever");
}

#[test]
fn writers_that_are_gone_are_forgotten() {
    let shm = TestDomain::new();
    let publisher = shm.join(1, "p");
    let subscriber = shm.join(2, "q");
    let spec = reliable("t", TIMEOUT);
    let mut reader = subscriber.reader(&spec, guid(9)).unwrap();
    let first_meta_of_writer = |id: u16| {
        let mut writer = guid(1);
        writer.0[12..14].copy_from_slice(&id.to_be_bytes());
        SampleMeta { writer, ..meta(guid(1), 1) }
    };
    let stays = first_meta_of_writer(1000);
    let mut writer = publisher.writer(&spec, stays.writer).unwrap();
    writer.send(&stays, &payload(1, SMALL_LEN)).unwrap();

    for gone in (0..300).map(first_meta_of_writer) {
        let mut writer = publisher.writer(&spec, gone.writer).unwrap();
        writer.send(&gone, &payload(1, SMALL_LEN)).unwrap();
        assert!(!drain_sequences(&mut reader).is_empty());
    }

    assert!(reader.remembered() < 100, "{}", reader.remembered());

    // The writer that stayed is remembered: its skipped sample counts as lost.
    writer.send(&SampleMeta { sequence: 3, ..stays }, &payload(3, SMALL_LEN)).unwrap();
    assert_eq!((drain_sequences(&mut reader), reader.lost()), (vec![3], 1));
}

//! Which thread fetches samples: a waiting one, a polling one, or the receive thread.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::thread::ThreadId;
use std::time::{Duration, Instant};

use crate::domain::domain;
use bytes::Bytes;
use parking_lot::{Condvar, Mutex};
use tidewire_dds::{
    DdsEvent, DdsOptions, DdsParticipant, DdsReader, DdsSample, DdsWriter, Sink, Waiters,
};
use tidewire_idl::KeyHash;
use tidewire_qos::Qos;
use tidewire_transport::EndpointSpec;

/// Records the thread that delivered each sample.
#[derive(Default)]
struct ThreadSink {
    threads: Mutex<Vec<ThreadId>>,
    /// Lock it to block a delivery.
    pause: Mutex<()>,
    is_paused: AtomicBool,
}

impl ThreadSink {
    fn count(&self) -> usize {
        self.threads.lock().len()
    }

    fn last(&self) -> Option<ThreadId> {
        self.threads.lock().last().copied()
    }
}

impl Sink for ThreadSink {
    fn key_of(&self, _: &[u8]) -> KeyHash {
        KeyHash::default()
    }
    fn key_of_disposed(&self, _: &[u8]) -> KeyHash {
        KeyHash::default()
    }
    fn deliver(&self, _: DdsSample) {
        self.is_paused.store(true, Ordering::Release);
        drop(self.pause.lock());
        self.threads.lock().push(std::thread::current().id());
    }
    fn flush(&self) {}
}

/// One thread that waits, as the bus does it.
#[derive(Default)]
struct Waiter {
    waiting: AtomicUsize,
    epoch: Mutex<u64>,
    changed: Condvar,
}

impl Waiters for Waiter {
    fn ring(&self) -> bool {
        let attended = self.is_waiting();
        if attended {
            *self.epoch.lock() += 1;
            self.changed.notify_all();
        }
        attended
    }
}

impl Waiter {
    fn is_waiting(&self) -> bool {
        self.waiting.load(Ordering::SeqCst) > 0
    }

    fn wait(&self, participant: &DdsParticipant, seen: u64, timeout: Duration) {
        self.waiting.fetch_add(1, Ordering::SeqCst);
        participant.poll_before_wait();
        let mut epoch = self.epoch.lock();
        if *epoch == seen {
            self.changed.wait_for(&mut epoch, timeout);
        }
        drop(epoch);
        self.waiting.fetch_sub(1, Ordering::SeqCst);
        participant.poll_after_wait();
    }
}

struct Pair {
    reading: DdsParticipant,
    _writing: DdsParticipant,
    writer: DdsWriter,
    reader: DdsReader,
    sink: Arc<ThreadSink>,
    /// The waiters on the reader's side.
    waiter: Arc<Waiter>,
}

fn until(what: &str, done: impl FnMut() -> bool) {
    until_since(Instant::now(), what, done);
}

fn until_since(start: Instant, what: &str, mut done: impl FnMut() -> bool) {
    while !done() {
        assert!(start.elapsed() < Duration::from_secs(30), "waited 30 s for {what}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Without and with a key, one after the other: RustDDS reads the two in ways of their own.
fn pairs(offset: u32) -> impl Iterator<Item = Pair> {
    [false, true].into_iter().map(move |keyed| pair(offset, keyed))
}

fn pair(offset: u32, keyed: bool) -> Pair {
    let domain = domain(offset);
    let start = |name| DdsParticipant::start(DdsOptions::new(domain, name)).unwrap();
    let (writing, reading) = (start("a"), start("b"));
    let mut spec = EndpointSpec::new("bell", "T", keyed);
    spec.qos = Qos::reliable();
    spec.plain_size = Some(64);
    let sink = Arc::new(ThreadSink::default());
    let waiter = Arc::new(Waiter::default());
    let weak: Weak<Waiter> = Arc::downgrade(&waiter);
    reading.set_waiters(weak);
    let reader = reading.reader(&spec, sink.clone()).unwrap();
    let writer = writing.writer(&spec).unwrap();
    until("a match", || !writer.matched().is_empty() && !reader.matched().is_empty());
    let pair = Pair { reading, _writing: writing, writer, reader, sink, waiter };
    // From here on, every thread that takes a sample knows its writer.
    pair.write();
    until("the first sample", || pair.sink.count() == 1);
    pair
}

impl Pair {
    fn write(&self) {
        let payload = Bytes::from_static(&[0, 1, 0, 0, 9, 9, 9, 9]);
        self.writer.write(payload, KeyHash::default(), 0).unwrap();
    }

    /// Waits as the bus does.
    fn wait(&self, seen: u64, timeout: Duration) {
        self.waiter.wait(&self.reading, seen, timeout);
    }

    /// Keeps the receive thread of the reader's side from everything else as long as `gate` is locked.
    fn hold(&self, gate: &Arc<Mutex<()>>) -> DdsWriter {
        let (inside, held) = (gate.clone(), Arc::new(AtomicBool::new(false)));
        let is_held = held.clone();
        self.reading.observe(move |event| {
            if matches!(event, DdsEvent::WriterFound(found) if found.topic == "hold") {
                is_held.store(true, Ordering::Release);
                drop(inside.lock());
            }
        });
        let writer = self._writing.writer(&EndpointSpec::new("hold", "T", false)).unwrap();
        until("the receive thread to be held", || held.load(Ordering::Acquire));
        writer
    }
}

/// Ends the other threads of a test, if that fails too.
struct Over<'a>(&'a AtomicBool);

impl Drop for Over<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

#[test]
fn a_waiter_is_woken_by_rustdds_and_takes_the_sample() {
    for pair in pairs(20) {
        let gate = Arc::new(Mutex::new(()));
        let closed = gate.lock();
        let _hold = pair.hold(&gate);
        // Others than the receive thread, which is held.
        for count in 2..20 {
            let seen = *pair.waiter.epoch.lock();
            pair.write();
            // The notifier may fire before this thread waits. Then it goes to the receive thread, which is held.
            until("a sample", || {
                pair.wait(seen, Duration::from_millis(50));
                pair.reader.pump();
                pair.sink.count() == count
            });
            assert_eq!(pair.sink.last(), Some(std::thread::current().id()));
        }
        drop(closed);
    }
}

#[test]
fn a_contending_thread_leaves_the_sample_to_the_lock_holder() {
    for pair in pairs(24) {
        let gate = Arc::new(Mutex::new(()));
        let closed = gate.lock();
        let _hold = pair.hold(&gate);
        let shut = pair.sink.pause.lock();
        pair.sink.is_paused.store(false, Ordering::Release);
        std::thread::scope(|scope| {
            let poller = scope.spawn(|| {
                until("the second sample", || {
                    pair.reader.pump();
                    pair.sink.is_paused.load(Ordering::Acquire)
                });
                std::thread::current().id()
            });
            pair.write();
            until("the poller to bring it", || pair.sink.is_paused.load(Ordering::Acquire));
            let waiter = scope.spawn(|| {
                let seen = *pair.waiter.epoch.lock();
                pair.wait(seen, Duration::from_secs(20));
            });
            until("a thread to wait", || pair.waiter.is_waiting());
            // A moment for the look at the epoch before the sleep.
            std::thread::sleep(Duration::from_millis(20));
            pair.write();
            waiter.join().unwrap();
            assert_eq!(pair.sink.count(), 1, "neither has come yet");
            drop(shut);
            let poller = poller.join().unwrap();
            assert_eq!((pair.sink.count(), pair.sink.last()), (3, Some(poller)));
        });
        drop(closed);
    }
}

#[test]
fn what_a_listener_is_called_with_comes_on_the_receive_thread() {
    for pair in pairs(21) {
        pair.reader.set_called(true);
        let over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let waiting = scope.spawn(|| {
                while !over.load(Ordering::Acquire) {
                    let seen = *pair.waiter.epoch.lock();
                    pair.wait(seen, Duration::from_millis(10));
                }
            });
            let _over = Over(&over);
            let waiter = waiting.thread().id();
            for count in 2..50 {
                pair.write();
                until("a sample", || pair.sink.count() == count);
                assert_ne!(pair.sink.last(), Some(waiter));
            }
        });
    }
}

#[test]
fn what_a_poller_leaves_when_it_ends_is_taken() {
    for pair in pairs(22) {
        // Many: once a second the receive thread looks anyway.
        let begin = Instant::now();
        for count in (2..202).step_by(2) {
            pair.write();
            // Spins, so that the receive thread is not notified.
            let start = Instant::now();
            while pair.sink.count() < count || start.elapsed() < Duration::from_millis(3) {
                pair.reader.pump();
            }
            pair.write();
            until_since(begin, "the receive thread's look", || pair.sink.count() == count + 1);
        }
    }
}

#[test]
fn samples_after_the_last_wait_are_delivered() {
    for pair in pairs(25) {
        let begin = Instant::now();
        for count in (2..202).step_by(2) {
            let seen = *pair.waiter.epoch.lock();
            pair.write();
            until_since(begin, "a sample", || {
                pair.wait(seen, Duration::from_millis(50));
                pair.sink.count() == count
            });
            pair.write();
            until_since(begin, "the receive thread's look", || pair.sink.count() == count + 1);
        }
    }
}

#[test]
fn no_sample_is_left_behind_however_threads_interleave() {
    for pair in pairs(23) {
        let (round, over) = (AtomicUsize::new(1), AtomicBool::new(false));
        std::thread::scope(|scope| {
            for kind in 0..3u64 {
                let (pair, round, over) = (&pair, &round, &over);
                scope.spawn(move || {
                    let (mut turn, mut last) = (kind, 1);
                    while !over.load(Ordering::Acquire) {
                        if round.load(Ordering::Acquire) == last {
                            std::hint::spin_loop();
                            continue;
                        }
                        last += 1;
                        // Any pattern will do that lets them meet in many ways, and then leaves.
                        turn = turn.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                        let some = turn >> 56;
                        if turn >> 55 & 1 == 0 {
                            for _ in 0..some {
                                pair.reader.pump();
                            }
                        } else {
                            let seen = *pair.waiter.epoch.lock();
                            pair.wait(seen, Duration::from_micros(some));
                        }
                    }
                });
            }
            let _over = Over(&over);
            for count in 2..3_000 {
                round.store(count, Ordering::Release);
                pair.write();
                until("a sample", || pair.sink.count() >= count);
            }
        });
        assert_eq!(pair.sink.count(), 2_999, "each once");
    }
}

//! Which thread moves a sample from RustDDS to a reader's sink, and that none is left behind.
//!
//! Three kinds can do it: a "waiter" that sleeps until it is rung, a "poller" that calls `pump`,
//! and the participant's receive thread. A [`Fixture`] has delivered one sample when a test begins,
//! so the tests count from 2.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::thread::ThreadId;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::{Condvar, Mutex};
use tidewire_dds::{
    DdsEvent, DdsOptions, DdsParticipant, DdsReader, DdsSample, DdsWriter, Sink, Waiters,
};
use tidewire_idl::KeyHash;
use tidewire_qos::Qos;
use tidewire_transport::EndpointSpec;

use crate::domain::domain;

/// Records the thread that delivered each sample.
#[derive(Default)]
struct ThreadSink {
    threads: Mutex<Vec<ThreadId>>,
    /// Lock it to block a delivery.
    pause: Mutex<()>,
    /// It is set when a delivery has reached `pause`.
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
    /// The number of rings. A wait does not sleep if this differs from what its thread has seen.
    epoch: Mutex<u64>,
    changed: Condvar,
}

impl Waiters for Waiter {
    fn ring(&self) -> bool {
        let has_waiter = self.is_waiting();
        if has_waiter {
            *self.epoch.lock() += 1;
            self.changed.notify_all();
        }
        has_waiter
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

struct Fixture {
    reading: DdsParticipant,
    writing: DdsParticipant,
    writer: DdsWriter,
    reader: DdsReader,
    sink: Arc<ThreadSink>,
    /// The waiters on the reader's side.
    waiter: Arc<Waiter>,
}

fn until(what: &str, done: impl FnMut() -> bool) {
    until_since(Instant::now(), what, done);
}

/// Polls `done` until 30 s after `start`, so that several waits can share one limit.
fn until_since(start: Instant, what: &str, mut done: impl FnMut() -> bool) {
    while !done() {
        assert!(start.elapsed() < Duration::from_secs(30), "waited 30 s for {what}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// One fixture without a key and then one with, because RustDDS reads the two differently.
fn fixtures(domain_number: u32) -> impl Iterator<Item = Fixture> {
    [false, true].into_iter().map(move |keyed| fixture(domain_number, keyed))
}

fn fixture(domain_number: u32, keyed: bool) -> Fixture {
    let domain = domain(domain_number);
    let start = |name| DdsParticipant::start(DdsOptions::new(domain, name)).unwrap();
    let writing = start("a");
    let reading = start("b");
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

    let fixture = Fixture { reading, writing, writer, reader, sink, waiter };
    // From here on, every thread that takes a sample knows its writer.
    fixture.write();
    until("the first sample", || fixture.sink.count() == 1);
    fixture
}

impl Fixture {
    fn write(&self) {
        let payload = Bytes::from_static(&[0, 1, 0, 0, 9, 9, 9, 9]);
        self.writer.write(payload, KeyHash::default(), 0).unwrap();
    }

    fn epoch(&self) -> u64 {
        *self.waiter.epoch.lock()
    }

    /// Waits as the bus does.
    fn wait(&self, seen: u64, timeout: Duration) {
        self.waiter.wait(&self.reading, seen, timeout);
    }

    /// Blocks the reader's receive thread in a discovery event for as long as `gate` is locked.
    /// Returns the writer that caused the event.
    fn hold_receive_thread(&self, gate: &Arc<Mutex<()>>) -> DdsWriter {
        let gate = gate.clone();
        let held = Arc::new(AtomicBool::new(false));
        let is_held = held.clone();
        self.reading.observe(move |event| {
            if matches!(event, DdsEvent::WriterFound(found) if found.topic == "hold") {
                is_held.store(true, Ordering::Release);
                drop(gate.lock());
            }
        });
        let writer = self.writing.writer(&EndpointSpec::new("hold", "T", false)).unwrap();
        until("the receive thread to be held", || held.load(Ordering::Acquire));
        writer
    }
}

/// Ends the other threads of a test, also when an assertion fails.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

#[test]
fn a_waiter_is_woken_by_rustdds_and_takes_the_sample() {
    for fixture in fixtures(20) {
        let gate = Arc::new(Mutex::new(()));
        let closed = gate.lock();
        let _hold = fixture.hold_receive_thread(&gate);

        for count in 2..20 {
            let seen = fixture.epoch();
            fixture.write();
            // The notifier may fire before this thread waits. Then it goes to the receive thread,
            // which is held.
            until("a sample", || {
                fixture.wait(seen, Duration::from_millis(50));
                fixture.reader.pump();
                fixture.sink.count() == count
            });
            assert_eq!(fixture.sink.last(), Some(std::thread::current().id()));
        }
        drop(closed);
    }
}

#[test]
fn a_contending_thread_leaves_the_sample_to_the_lock_holder() {
    for fixture in fixtures(24) {
        let gate = Arc::new(Mutex::new(()));
        let closed = gate.lock();
        let _hold = fixture.hold_receive_thread(&gate);
        let paused = fixture.sink.pause.lock();
        fixture.sink.is_paused.store(false, Ordering::Release);

        std::thread::scope(|scope| {
            // The poller fetches the second sample, and is paused while it holds the reader's lock.
            let poller = scope.spawn(|| {
                until("the second sample", || {
                    fixture.reader.pump();
                    fixture.sink.is_paused.load(Ordering::Acquire)
                });
                std::thread::current().id()
            });
            fixture.write();
            until("the poller to bring it", || fixture.sink.is_paused.load(Ordering::Acquire));

            // The waiter is woken for the third sample, and cannot get that lock.
            let waiter = scope.spawn(|| {
                let seen = fixture.epoch();
                fixture.wait(seen, Duration::from_secs(20));
            });
            until("a thread to wait", || fixture.waiter.is_waiting());

            // Give it a moment to check the epoch and fall asleep.
            std::thread::sleep(Duration::from_millis(20));
            fixture.write();
            waiter.join().unwrap();
            assert_eq!(fixture.sink.count(), 1, "neither has come yet");

            // The poller delivers both.
            drop(paused);
            let poller = poller.join().unwrap();
            assert_eq!((fixture.sink.count(), fixture.sink.last()), (3, Some(poller)));
        });
        drop(closed);
    }
}

#[test]
fn what_a_listener_is_called_with_comes_on_the_receive_thread() {
    for fixture in fixtures(21) {
        fixture.reader.set_called(true);
        let over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let waiting = scope.spawn(|| {
                while !over.load(Ordering::Acquire) {
                    let seen = fixture.epoch();
                    fixture.wait(seen, Duration::from_millis(10));
                }
            });
            let _stop = StopOnDrop(&over);
            let waiter = waiting.thread().id();

            for count in 2..50 {
                fixture.write();
                until("a sample", || fixture.sink.count() == count);
                assert_ne!(fixture.sink.last(), Some(waiter));
            }
        });
    }
}

#[test]
fn what_a_poller_leaves_when_it_ends_is_taken() {
    for fixture in fixtures(22) {
        // The receive thread looks once a second anyway. A hundred rounds that relied on that would
        // exceed the time limit that they share.
        let begin = Instant::now();
        for count in (2..202).step_by(2) {
            fixture.write();
            // Spins, so that the receive thread is not notified.
            let start = Instant::now();
            while fixture.sink.count() < count || start.elapsed() < Duration::from_millis(3) {
                fixture.reader.pump();
            }

            fixture.write();
            until_since(begin, "the receive thread's look", || fixture.sink.count() == count + 1);
        }
    }
}

#[test]
fn samples_after_the_last_wait_are_delivered() {
    for fixture in fixtures(25) {
        // The rounds share one time limit, as in the test above.
        let begin = Instant::now();
        for count in (2..202).step_by(2) {
            let seen = fixture.epoch();
            fixture.write();
            until_since(begin, "a sample", || {
                fixture.wait(seen, Duration::from_millis(50));
                fixture.sink.count() == count
            });

            fixture.write();
            until_since(begin, "the receive thread's look", || fixture.sink.count() == count + 1);
        }
    }
}

/// Whenever `round` advances, polls a random number of times or waits for a random time.
fn poll_or_wait_at_random(fixture: &Fixture, seed: u64, round: &AtomicUsize, over: &AtomicBool) {
    let mut random = seed;
    let mut last_round = 1;
    while !over.load(Ordering::Acquire) {
        if round.load(Ordering::Acquire) == last_round {
            std::hint::spin_loop();
            continue;
        }
        last_round += 1;

        // A linear congruential generator, of which the top nine bits are used.
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let amount = random >> 56;
        let polls = random >> 55 & 1 == 0;
        if polls {
            for _ in 0..amount {
                fixture.reader.pump();
            }
        } else {
            let seen = fixture.epoch();
            fixture.wait(seen, Duration::from_micros(amount));
        }
    }
}

#[test]
fn no_sample_is_left_behind_however_threads_interleave() {
    for fixture in fixtures(23) {
        let round = AtomicUsize::new(1);
        let over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let fixture = &fixture;
            let round = &round;
            let over = &over;
            for seed in 0..3 {
                scope.spawn(move || poll_or_wait_at_random(fixture, seed, round, over));
            }
            let _stop = StopOnDrop(over);

            for count in 2..3_000 {
                round.store(count, Ordering::Release);
                fixture.write();
                until("a sample", || fixture.sink.count() >= count);
            }
        });

        assert_eq!(fixture.sink.count(), 2_999, "each once");
    }
}

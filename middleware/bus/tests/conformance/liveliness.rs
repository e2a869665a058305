//! Writers that assert their liveliness, and those that do not (DDS 1.4, 2.2.3.11).
//!
//! Each conformance case in this file runs once for each `cell` of the QoS support table (a
//! transport, typed or raw, keyed or not), and returns how well the policy is supported there.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration as StdDuration, Instant};

use tidewire_idl::InstanceState;
use tidewire_qos::policy::{LivelinessKind, Ownership, Policy};
use tidewire_qos::{Duration, Liveliness, Qos};

use crate::common::{lossless_qos, until};
use crate::conformance::cases::Finding;
use crate::conformance::harness::{AnyReader, AnyWriter, Combination, Instance};
use crate::conformance::refusals::{BOTH_SIDES, Side, assert_refused};

/// Long enough for a loaded machine, which on the way over DDS delays more threads.
fn lease_of(cell: &Combination<'_>) -> StdDuration {
    StdDuration::from_millis(if cell.is_shm() { 600 } else { 2_000 })
}

fn liveliness_qos(kind: LivelinessKind, lease: StdDuration) -> Qos {
    let lease = Duration::from_nanos(lease.as_nanos() as u64);
    Qos { liveliness: Liveliness { kind, lease }, ..lossless_qos() }
}

/// How many of a reader's writers are alive, and how many have let their lease run out.
#[derive(Debug, PartialEq)]
struct Writers {
    alive: u32,
    silent: u32,
}

const ONE_ALIVE: Writers = Writers { alive: 1, silent: 0 };
const ONE_SILENT: Writers = Writers { alive: 0, silent: 1 };

fn writers_of(reader: &AnyReader) -> Writers {
    let status = reader.liveliness();
    Writers { alive: status.alive_count, silent: status.not_alive_count }
}

/// What was observed at the start and at the end of [`keep_alive`].
struct Observed<T> {
    start: T,
    end: T,
}

/// Calls `renew` repeatedly for two leases, and `observe` after the first call and at the end.
/// Returns `None` if the machine delayed the calls in all three attempts, which proves nothing.
fn keep_alive<T>(
    lease: StdDuration,
    mut renew: impl FnMut(),
    observe: impl Fn() -> T,
) -> Option<Observed<T>> {
    (0..3).find_map(|_| try_to_keep_alive(lease, &mut renew, &observe))
}

/// Ends the witness threads, also when an assertion fails.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn try_to_keep_alive<T>(
    lease: StdDuration,
    mut renew: impl FnMut(),
    observe: impl Fn() -> T,
) -> Option<Observed<T>> {
    let over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let stop_witnesses = StopOnDrop(&over);
        // Other threads may be delayed too. Idle witness threads detect that.
        let witnesses: Vec<_> = (0..8)
            .map(|_| scope.spawn(|| longest_gap(|| !over.load(Ordering::Relaxed), || {})))
            .collect();

        renew();
        let started = Instant::now();
        let start = observe();
        let own_gap = longest_gap(|| started.elapsed() < 2 * lease, &mut renew);
        let end = observe();
        drop(stop_witnesses);

        let overrun = started.elapsed().saturating_sub(2 * lease);
        let witness_gaps = witnesses.into_iter().map(|witness| witness.join().unwrap());
        let worst_delay = own_gap.max(overrun).max(witness_gaps.max().unwrap());
        (worst_delay < lease / 5).then_some(Observed { start, end })
    })
}

/// Calls `act` every 20 ms while `goes_on`, and returns the longest time between two calls.
fn longest_gap(mut goes_on: impl FnMut() -> bool, mut act: impl FnMut()) -> StdDuration {
    let mut last = Instant::now();
    let mut longest = StdDuration::ZERO;
    while goes_on() {
        std::thread::sleep(StdDuration::from_millis(20));
        act();
        longest = longest.max(last.elapsed());
        last = Instant::now();
    }
    longest
}

/// AUTOMATIC needs no assertions, and a lease that is too long is incompatible.
pub fn lease(cell: &Combination<'_>) -> Finding {
    let qos = liveliness_qos(LivelinessKind::Automatic, lease_of(cell));
    if cell.is_rustdds() {
        assert_refused(cell, Policy::Liveliness, &qos, &[Side::Writer]);
        let found = assert_refused(cell, Policy::Liveliness, &qos, &[Side::Reader]);

        // RustDDS does accept a writer with a lease of three seconds.
        let mut enough = qos;
        enough.liveliness.lease = Duration::from_secs(3);
        cell.assert_compatible("of a writer", &enough, &lossless_qos());
        return found;
    }

    // Cyclone DDS 11.0.1 takes a writer for silent when another one of its participant with the
    // same lease leaves.
    cell.on_new_hosts(|cell| {
        let (writer, reader) = cell.matched_pair("automatic", &qos, &qos).unwrap();
        until("it to be seen alive", || writers_of(&reader) == ONE_ALIVE);

        let observe = || (reader.liveliness().changes, writer.lost_liveliness().total);
        if let Some(Observed { start, end }) = keep_alive(lease_of(cell), || {}, observe) {
            let (_, times_lost) = end;
            if times_lost == 0 {
                assert_eq!(end, start, "a writer that has nothing to say");
            }
        }

        drop(writer);
        until("the writer's end", || writers_of(&reader) == Writers { alive: 0, silent: 0 });
    });
    Finding::kept()
}

/// A writer that is silent for its lease is not alive on either side. Its instances end and a
/// weaker writer takes over, until it asserts its liveliness again.
pub fn manual_by_topic(cell: &Combination<'_>) -> Finding {
    let mut qos = liveliness_qos(LivelinessKind::ManualByTopic, lease_of(cell));
    if cell.is_rustdds() {
        return assert_refused(cell, Policy::Liveliness, &qos, BOTH_SIDES);
    }

    let has_owners = !cell.key_is_unknown();
    if has_owners {
        qos.ownership = Ownership::Exclusive;
    }
    let (strong, reader) =
        cell.matched_pair("manual", &Qos { ownership_strength: 5, ..qos.clone() }, &qos).unwrap();
    let weak = cell.writer("manual", &Qos { ownership_strength: 1, ..qos }).unwrap();
    weak.wait_for_matches(1);
    reader.wait_for_matches(2);

    // One writer stays alive by writing, the other by asserting.
    let renew = || {
        strong.write(Instance(1), 1);
        weak.assert_liveliness();
    };
    let observe = || (writers_of(&reader), strong.lost_liveliness().total);
    let observed = keep_alive(lease_of(cell), renew, observe);
    let was_in_time = observed.is_some();
    if let Some(Observed { start: (_, lost_before), end }) = observed {
        assert_eq!(end, (Writers { alive: 2, silent: 0 }, lost_before));
    }

    wait_until_strong_is_silent(&strong, &weak, &reader);
    if cell.typed && cell.keyed {
        assert_instance_ends(&weak, &reader, was_in_time);
    } else {
        reader.drain();
    }
    weak.write(Instance(1), 2);
    assert_eq!(reader.take_values_up_to(2), [2], "the weaker takes over");

    // The strong writer returns and owns the instance again.
    until("its return", || {
        weak.assert_liveliness();
        come_back(cell, &strong);
        writers_of(&reader) == Writers { alive: 2, silent: 0 }
    });
    if has_owners {
        until("the stronger to be heard, and the weaker no more", || {
            strong.write(Instance(1), 3);
            weak.write(Instance(1), 4);
            let_samples_arrive();
            reader.drain().iter().map(|change| change.value).eq([3])
        });
    }
    assert_eq!(reader.lost(), 0);
    manual_liveliness_finding(cell)
}

/// Keeps only `weak` alive, until both sides have noticed the silence of `strong`.
fn wait_until_strong_is_silent(strong: &AnyWriter, weak: &AnyWriter, reader: &AnyReader) {
    let lost_before = strong.lost_liveliness().total;
    let changes_before = reader.liveliness().changes;
    until("both sides to see it silent", || {
        weak.assert_liveliness();
        writers_of(reader) == Writers { alive: 1, silent: 1 }
            && strong.lost_liveliness().total > lost_before
    });
    assert!(reader.liveliness().changes > changes_before);
}

/// Waits for the end of instance 1. It must be the first end, if the owner's writes were in time.
fn assert_instance_ends(weak: &AnyWriter, reader: &AnyReader, was_in_time: bool) {
    let mut received = Vec::new();
    until("the end of the instance", || {
        weak.assert_liveliness();
        received.extend(reader.drain());
        received.last().is_some_and(|change| change.state == InstanceState::Unregistered)
    });

    assert_eq!(received.last().map(|change| change.instance), Some(1));
    let lived = received.iter().rev().skip(1).all(|change| change.state == InstanceState::Alive);
    assert!(lived || !was_in_time);
}

/// Cyclone DDS takes nothing but a sample for the return of a writer that has fallen silent.
fn come_back(cell: &Combination<'_>, writer: &AnyWriter) {
    if cell.is_shm() { writer.assert_liveliness() } else { writer.write(Instance(1), 9) }
}

fn manual_liveliness_finding(cell: &Combination<'_>) -> Finding {
    if cell.is_shm() {
        Finding::kept()
    } else {
        Finding::mostly("a writer that fell silent is heard of again with its next sample")
    }
}

fn let_samples_arrive() {
    std::thread::sleep(StdDuration::from_millis(50));
}

/// One assertion covers all writers of the participant. It comes from the participant itself, or
/// from a write of any of them.
pub fn manual_by_participant(cell: &Combination<'_>) -> Finding {
    let qos = liveliness_qos(LivelinessKind::ManualByParticipant, lease_of(cell));
    if cell.is_rustdds() {
        return assert_refused(cell, Policy::Liveliness, &qos, BOTH_SIDES);
    }

    cell.on_new_hosts(|cell| {
        let (quiet, quiet_reader) = cell.matched_pair("manual", &qos, &qos).unwrap();
        let (loud, loud_reader) = cell.matched_pair("other", &qos, &qos).unwrap();
        let revive_both = || {
            until("both to be alive", || {
                if !cell.is_shm() {
                    come_back(cell, &quiet);
                }
                come_back(cell, &loud);
                writers_of(&quiet_reader) == ONE_ALIVE && writers_of(&loud_reader) == ONE_ALIVE
            });
        };

        // To find the second pair can take longer than the lease of the first.
        revive_both();
        let quiet_lost = quiet.lost_liveliness().total;
        let loud_lost = loud.lost_liveliness().total;

        let observe =
            || (writers_of(&quiet_reader), writers_of(&loud_reader), quiet.lost_liveliness().total);
        let renewals: [&dyn Fn(); 2] =
            [&|| cell.assert_liveliness(), &|| loud.write(Instance(0), 1)];
        for renew in renewals {
            if let Some(Observed { start: (.., lost_before), end }) =
                keep_alive(lease_of(cell), renew, observe)
            {
                assert_eq!(end, (ONE_ALIVE, ONE_ALIVE, lost_before));
            }
        }

        // Nothing renews the lease from here on.
        until("both to fall silent", || {
            writers_of(&quiet_reader) == ONE_SILENT && writers_of(&loud_reader) == ONE_SILENT
        });
        until("both to know", || {
            quiet.lost_liveliness().total > quiet_lost && loud.lost_liveliness().total > loud_lost
        });
        revive_both();
    });
    manual_liveliness_finding(cell)
}

/// A kind offered must be as strong as the one requested, and the lease no longer.
pub fn matching(cell: &Combination<'_>) -> Finding {
    if cell.is_rustdds() {
        return Finding::not_applicable("only AUTOMATIC liveliness is accepted");
    }
    let qos = |kind, lease_secs| {
        let lease = Duration::from_secs(lease_secs);
        Qos { liveliness: Liveliness { kind, lease }, ..lossless_qos() }
    };
    use LivelinessKind::{Automatic, ManualByParticipant, ManualByTopic};

    cell.on_new_hosts(|cell| {
        cell.assert_compatible("stronger", &qos(ManualByTopic, 10), &qos(Automatic, 10));
        cell.assert_compatible("shorter", &qos(Automatic, 10), &qos(Automatic, 20));
        cell.assert_incompatible("weaker", &qos(ManualByParticipant, 10), &qos(ManualByTopic, 10));
        cell.assert_incompatible("longer", &qos(Automatic, 20), &qos(Automatic, 10));
    });
    Finding::kept()
}

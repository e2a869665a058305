//! A process that is stopped and resumed: this test runs its own binary again as that process.

use crate::common::*;
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use tidewire_bus::Participant;
use tidewire_types::sensor::Temperature;

/// The child process writes back what it reads.
fn echo() {
    let domain = std::env::var("TIDEWIRE_TEST_STOPPED").unwrap();
    let domain = domain.parse().unwrap();
    let bus = Participant::builder().domain(domain).transports(DDS).build().unwrap();
    let reader = bus.reader::<Temperature>("there", &everything()).unwrap();
    let writer = bus.writer::<Temperature>("back", &everything()).unwrap();
    // VOLATILE: an earlier reply would be lost.
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    loop {
        if let Some(sample) = reader.recv_timeout(TIMEOUT).unwrap() {
            writer.write(&sample.data).unwrap();
        }
    }
}

/// epoll_wait(2) ends with EINTR then, which RustDDS takes for the end of its event loop.
#[test]
fn a_resumed_process_keeps_reading_and_writing() {
    let program = ChildProgram::new(echo);
    let domain = tidewire_bus::testing::free_domain();
    let other =
        KillOnDrop::spawn(program.command().env("TIDEWIRE_TEST_STOPPED", domain.to_string()));
    let bus = Participant::builder().domain(domain).transports(DDS).build().unwrap();
    let writer = bus.writer::<Temperature>("there", &everything()).unwrap();
    let reader = bus.reader::<Temperature>("back", &everything()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    reader.wait_for_writers(1, TIMEOUT).unwrap();
    for round in 0..4 {
        let sent = Temperature { point: "p".into(), celsius: f64::from(round) };
        writer.write(&sent).unwrap();
        let back = reader.recv_timeout(TIMEOUT).unwrap().expect("an answer");
        assert_eq!(back.data, sent, "after {round} stops");
        kill_process(Pid::from_child(&other.0), Signal::STOP).unwrap();
        // `kill` returns before the threads have stopped.
        waitpid(Some(Pid::from_child(&other.0)), WaitOptions::UNTRACED).unwrap();
        kill_process(Pid::from_child(&other.0), Signal::CONT).unwrap();
    }
}

/// The child process has a reader of the topic `there` on both transports until it is killed.
fn hold_a_reader() {
    let domain = std::env::var("TIDEWIRE_TEST_KILLED").unwrap();
    let bus = Participant::builder().domain(domain.parse().unwrap()).build().unwrap();
    let _reader = bus.reader::<Temperature>("there", &everything()).unwrap();
    std::thread::sleep(TIMEOUT * 4);
}

/// A killed process stays matched for its lease, 50 s on RustDDS, while RELIABLE writers wait for
/// its readers. Processes that shared memory with it detect its death and dispose it.
#[test]
fn a_killed_process_is_disposed_for_remote_participants() {
    let program = ChildProgram::new(hold_a_reader);
    let domain = tidewire_bus::testing::free_domain();
    let make =
        |transports| Participant::builder().domain(domain).transports(transports).build().unwrap();
    let (elsewhere, beside) = (make(DDS), make(BOTH));
    let writer = elsewhere.writer::<Temperature>("there", &everything()).unwrap();
    for round in 0..2 {
        let other =
            KillOnDrop::spawn(program.command().env("TIDEWIRE_TEST_KILLED", domain.to_string()));
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        // The reader may be found before the one that only stands beside it.
        until(&format!("all three in round {round}"), || elsewhere.participants().len() == 3);
        drop(other);
        until("its leaving", || elsewhere.participants().len() == 2);
        until("its reader's leaving", || writer.matched_readers() == 0);
    }
    until("its leaving here", || beside.participants().len() == 2);
}

//! A peer's process is stopped and resumed, or killed. The peer is a child process, which gets its
//! domain from the environment.

use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use tidewire_bus::Participant;
use tidewire_types::sensor::Temperature;

use crate::common::*;

fn stop_and_resume(child: &KillOnDrop) {
    let pid = Pid::from_child(&child.0);
    kill_process(pid, Signal::STOP).unwrap();
    // `kill` returns before the threads have stopped.
    waitpid(Some(pid), WaitOptions::UNTRACED).unwrap();
    kill_process(pid, Signal::CONT).unwrap();
}

/// The child process writes back what it reads.
fn echo() {
    let domain = std::env::var("TIDEWIRE_TEST_STOPPED").unwrap();
    let domain = domain.parse().unwrap();
    let bus = Participant::builder().domain(domain).transports(DDS).build().unwrap();
    let reader = bus.reader::<Temperature>("there", &lossless_qos()).unwrap();
    let writer = bus.writer::<Temperature>("back", &lossless_qos()).unwrap();
    // VOLATILE: an earlier reply would be lost.
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    loop {
        if let Some(sample) = reader.recv_timeout(TIMEOUT).unwrap() {
            writer.write(&sample.data).unwrap();
        }
    }
}

/// A stop makes epoll_wait(2) fail with EINTR, which RustDDS takes for the end of its event loop.
#[test]
fn a_resumed_process_keeps_reading_and_writing() {
    let program = ChildProgram::new(echo);
    let domain = tidewire_bus::testing::free_domain();
    let child =
        KillOnDrop::spawn(program.command().env("TIDEWIRE_TEST_STOPPED", domain.to_string()));
    let bus = Participant::builder().domain(domain).transports(DDS).build().unwrap();
    let writer = bus.writer::<Temperature>("there", &lossless_qos()).unwrap();
    let reader = bus.reader::<Temperature>("back", &lossless_qos()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    reader.wait_for_writers(1, TIMEOUT).unwrap();

    for round in 0..4 {
        let sent = Temperature { point: "p".into(), celsius: f64::from(round) };
        writer.write(&sent).unwrap();
        let answer = reader.recv_timeout(TIMEOUT).unwrap().expect("an answer");
        assert_eq!(answer.data, sent, "after {round} stops");

        stop_and_resume(&child);
    }
}

/// The child process has a reader of the topic `there` on both transports until it is killed.
fn hold_a_reader() {
    let domain = std::env::var("TIDEWIRE_TEST_KILLED").unwrap();
    let bus = Participant::builder().domain(domain.parse().unwrap()).build().unwrap();
    let _reader = bus.reader::<Temperature>("there", &lossless_qos()).unwrap();
    std::thread::sleep(TIMEOUT * 4);
}

/// A killed process stays matched for its lease, 50 s on RustDDS, while RELIABLE writers wait for
/// its readers. Processes that shared memory with it detect its death and dispose it.
#[test]
fn a_killed_process_is_disposed_for_remote_participants() {
    let program = ChildProgram::new(hold_a_reader);
    let domain = tidewire_bus::testing::free_domain();
    let join_with =
        |transports| Participant::builder().domain(domain).transports(transports).build().unwrap();
    let remote = join_with(DDS);
    let neighbour = join_with(BOTH);
    let writer = remote.writer::<Temperature>("there", &lossless_qos()).unwrap();

    for round in 0..2 {
        let child =
            KillOnDrop::spawn(program.command().env("TIDEWIRE_TEST_KILLED", domain.to_string()));
        writer.wait_for_readers(1, TIMEOUT).unwrap();

        // The child's reader may be discovered before the neighbour is.
        until(&format!("all three in round {round}"), || remote.participants().len() == 3);

        // Dropping the child kills it.
        drop(child);
        until("its leaving", || remote.participants().len() == 2);
        until("its reader's leaving", || writer.matched_readers() == 0);
    }
    until("its leaving here", || neighbour.participants().len() == 2);
}

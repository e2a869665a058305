//! Other processes come, go, stop and die, and the survivors carry on and clean up.
//!
//! Each test has a [`TestDomain`] of its own, which it joins as participant 1. A [`ChildProcess`]
//! joins with another id, and reads or writes the topic `t`.

use std::fs::OpenOptions;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::time::Duration;

use tidewire_shm::{ShmDomain, ShmError};
use tidewire_skip::ChildProgram;

use crate::child::{ChildProcess, Role, play_role};
use crate::support::*;

/// The number of samples that a RELIABLE reader without a limit of its own can queue.
const QUEUE_LEN: u64 = 1_024;

#[test]
fn another_process_reads_and_is_woken() {
    let program = ChildProgram::new(play_role);
    let shm = TestDomain::new();
    let domain = shm.join(1, "p");
    let mut child = ChildProcess::start(&program, &shm, Role::Reader, 2);
    let mut writer = domain.writer(&reliable("t", Duration::from_secs(20)), guid(1)).unwrap();
    assert_eq!(writer.reader_participants(), [prefix(2)]);

    for sequence in 1..=1_000 {
        assert_eq!(send_small(&mut writer, sequence).unwrap(), 1);
        if sequence % 100 == 0 {
            child.await_line(&format!("got {sequence}"));
        }
    }
}

#[test]
fn all_samples_of_a_process_that_ends_arrive() {
    let program = ChildProgram::new(play_role);
    let shm = TestDomain::new();
    let domain = shm.join(1, "p");
    let mut child = ChildProcess::start(&program, &shm, Role::Writer, 2);
    let mut reader = domain.reader(&reliable("t", Duration::from_secs(1)), guid(1)).unwrap();

    let mut seen = Vec::new();
    until("all samples", || {
        seen.extend(drain_sequences(&mut reader));
        seen.len() == 1_000
    });
    assert_eq!(seen, (1..=1_000).collect::<Vec<_>>());

    child.wait_for_exit();
    until("its leaving", || domain.locals().len() == 1);
    drop((reader, domain));
    shm.assert_no_residue();
}

#[test]
fn a_killed_reader_is_unmatched_and_the_writer_continues() {
    let program = ChildProgram::new(play_role);
    let shm = TestDomain::new();
    let domain = shm.join(1, "p");
    let spec = reliable("t", Duration::from_secs(20));
    let mut child = ChildProcess::start(&program, &shm, Role::IdleReader, 2);
    let mut reader = domain.reader(&spec, guid(3)).unwrap();
    let mut writer = domain.writer(&spec, guid(1)).unwrap();
    assert_eq!(writer.matched(), 2);

    // Fill the victim's buffer to the brim, so that the next write has to wait for it.
    for sequence in 1..=QUEUE_LEN {
        assert_eq!(send_small(&mut writer, sequence).unwrap(), 2);
        assert_eq!(drain_sequences(&mut reader), [sequence]);
    }

    child.kill();
    // No timeout, although that reader takes nothing any more: the janitor ends the wait.
    for sequence in QUEUE_LEN + 1..=3_000 {
        send_small(&mut writer, sequence).unwrap();
        assert_eq!(drain_sequences(&mut reader), [sequence]);
    }
    until("the victim's leaving", || domain.locals().len() == 1 && writer.matched() == 1);
    assert_eq!(send_small(&mut writer, 3_001).unwrap(), 1);

    // A successor is served from now on.
    let mut next = ChildProcess::start(&program, &shm, Role::Reader, 4);
    assert_eq!(send_small(&mut writer, 3_100).unwrap(), 2);
    next.await_line("got 3100");
}

#[test]
fn a_stopped_reader_costs_one_timeout_and_catches_up() {
    let program = ChildProgram::new(play_role);
    let shm = TestDomain::new();
    let domain = shm.join(1, "p");
    let spec = reliable("t", Duration::from_millis(50));
    let mut child = ChildProcess::start(&program, &shm, Role::Reader, 2);
    let mut reader = domain.reader(&spec, guid(3)).unwrap();
    let mut writer = domain.writer(&spec, guid(1)).unwrap();

    child.stop();
    let mut timeouts = 0;
    for sequence in 1..=1_500 {
        match send_small(&mut writer, sequence) {
            Ok(readers) => assert_eq!(readers, 2),
            Err(ShmError::WriteTimeout { readers: 1, .. }) => timeouts += 1,
            Err(error) => panic!("{error}"),
        }
        assert_eq!(drain_sequences(&mut reader), [sequence]);
    }
    assert_eq!(timeouts, 1_500 - QUEUE_LEN);
    assert_eq!(domain.locals().len(), 2, "stopped is not dead");

    child.signal(libc::SIGCONT);
    child.await_line("got 1000");
    assert_eq!(send_small(&mut writer, 2_000).unwrap(), 2);
    child.await_line("got 2000");
}

#[test]
fn a_killed_writer_leaves_its_reader_whole() {
    let program = ChildProgram::new(play_role);
    let shm = TestDomain::new();
    let domain = shm.join(1, "p");
    let mut reader = domain.reader(&reliable("t", Duration::from_secs(1)), guid(1)).unwrap();
    for id in 2..5 {
        let mut child = ChildProcess::start(&program, &shm, Role::EndlessWriter, id);
        let mut seen = 0;
        until("some samples", || {
            seen += drain_sequences(&mut reader).len();
            seen > 100
        });

        child.kill();
        until("its leaving", || {
            drain_sequences(&mut reader);
            domain.locals().len() == 1 && reader.matched() == 0
        });
        assert!(domain.is_local(&prefix(id)), "late samples of the dead still count as local");
    }
}

#[test]
fn the_next_participant_cleans_up_after_all_were_killed() {
    let program = ChildProgram::new(play_role);
    let shm = TestDomain::new();
    let mut dead = [
        ChildProcess::start(&program, &shm, Role::Reader, 2),
        ChildProcess::start(&program, &shm, Role::EndlessWriter, 3),
    ];
    dead.iter_mut().for_each(ChildProcess::kill);
    assert!(!shm.residue().is_empty());

    let domain = shm.join(1, "p");
    assert_eq!(domain.locals().len(), 1);
    drop(domain);
    shm.assert_no_residue();
}

#[test]
fn a_domain_of_dead_processes_is_cleaned_up_by_a_neighbour() {
    let program = ChildProgram::new(play_role);
    let shm = TestDomain::new();
    let mut dead = ChildProcess::start(&program, &shm, Role::EndlessWriter, 2);
    dead.kill();
    assert!(!shm.residue().is_empty());

    drop(ShmDomain::join(shm.domain + 1000, prefix(1), "neighbour", &shm.options()).unwrap());
    shm.assert_no_residue();
}

#[test]
fn a_late_joiner_sees_no_dead_participants() {
    let program = ChildProgram::new(play_role);
    let shm = TestDomain::new();
    let _living = ChildProcess::start(&program, &shm, Role::Reader, 2);
    let mut dead = ChildProcess::start(&program, &shm, Role::IdleReader, 3);
    dead.kill();

    let domain = shm.join(1, "p");
    let present: Vec<_> = domain.locals().iter().map(|participant| participant.prefix[0]).collect();
    assert_eq!(present, [1, 2]);
}

/// Creates a segment without a size, as if a writer had just begun to connect to another reader.
/// Its name differs from that of an existing connection in the last digit.
fn create_empty_connection(shm: &TestDomain) -> PathBuf {
    let is_connection =
        |path: &PathBuf| path.extension().is_some_and(|extension| extension == "connection");
    let existing = shm.residue().into_iter().find(is_connection).unwrap();
    let stem = existing.to_str().unwrap().strip_suffix(".connection").unwrap();
    let (rest, last_digit) = stem.split_at(stem.len() - 1);
    let other_digit = if last_digit == "1" { "2" } else { "1" };

    let path = PathBuf::from(format!("{rest}{other_digit}.connection"));
    OpenOptions::new().write(true).create_new(true).mode(0o200).open(&path).unwrap();
    path
}

/// iceoryx2 waits for ever for a segment that has no size yet: a process killed between creating
/// and sizing one must not block the processes that clean up after it.
#[test]
fn an_empty_segment_of_a_killed_process_blocks_nothing() {
    let program = ChildProgram::new(play_role);
    let shm = TestDomain::new();
    let domain = shm.join(1, "p");
    let mut reader = domain.reader(&reliable("t", Duration::from_secs(1)), guid(1)).unwrap();
    let mut child = ChildProcess::start(&program, &shm, Role::EndlessWriter, 2);
    until("a sample", || !drain_sequences(&mut reader).is_empty());

    child.stop();
    let empty_segment = create_empty_connection(&shm);
    child.kill();

    until("what it left to be cleared", || !empty_segment.exists());
    drop((reader, domain));
    shm.assert_no_residue();
}

//! Samples cross from one process to another, once and in order. The writer is a child process,
//! which gets its domain and its transports from the environment.

use std::process::Stdio;

use tidewire_bus::Transports;
use tidewire_types::sensor::Temperature;

use crate::common::*;

const COUNT: u32 = 2_000;

fn parse_transports(transports: &str) -> Transports {
    match transports {
        "dds" => DDS,
        "shm" => SHM,
        _ => BOTH,
    }
}

/// The child process writes numbered samples, and ends when its reader has left.
fn write_numbers() {
    let transports = std::env::var("TIDEWIRE_TEST_WRITER").unwrap();
    let domain = std::env::var("TIDEWIRE_TEST_DOMAIN").unwrap().parse().unwrap();
    let bus = join(domain, "other/process", parse_transports(&transports));
    let writer = bus.writer::<Temperature>("plant/temperature", &lossless_qos()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    for i in 0..COUNT {
        let point = format!("pump{}", i % 3);
        writer.write(&Temperature { point, celsius: f64::from(i) }).unwrap();
    }
    writer.wait_for_acknowledgments(TIMEOUT);

    if transports == "both" {
        assert_eq!(writer.dds_data_written(), 0);
    }
    // The reader goes first: then nothing of ours can have been lost.
    until("the reader to go", || writer.matched_readers() == 0);
}

fn assert_child_is_received(transports: &str) {
    let program = ChildProgram::new(write_numbers);
    let domain = tidewire_bus::testing::free_domain();
    let bus = join(domain, "reader", parse_transports(transports));
    let reader = bus.reader::<Temperature>("plant/temperature", &lossless_qos()).unwrap();
    let mut child = KillOnDrop::spawn(
        program
            .command()
            .env("TIDEWIRE_TEST_WRITER", transports)
            .env("TIDEWIRE_TEST_DOMAIN", domain.to_string())
            .stdout(Stdio::null()),
    );

    // Each sample shows that the one before it came only once.
    for i in 0..COUNT {
        let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("a sample of the other process");
        assert_eq!(sample.data.celsius, f64::from(i));
        if transports != "dds" {
            assert_eq!(&*sample.info.point, "other/process");
        }
    }
    assert!(reader.take().unwrap().is_none());
    assert_eq!(reader.lost(), 0);

    drop(reader);
    assert!(child.0.wait().unwrap().success());
}

#[test]
fn another_process_is_received_over_dds() {
    assert_child_is_received("dds");
}

#[test]
fn another_process_is_received_over_shared_memory() {
    assert_child_is_received("shm");
}

#[test]
fn another_process_is_received_once_over_both_and_sends_no_dds_data() {
    assert_child_is_received("both");
}

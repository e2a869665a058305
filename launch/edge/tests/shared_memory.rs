//! The shared memory of a topic, as `tidewire topic info` reports it.
//!
//! The test is the writer and the reader of the topic `blocks`, whose samples have 64 KiB.

use std::time::Duration;

use serde_json::Value;
use tidewire_bus::testing;
use tidewire_qos::Qos;
use tidewire_tests::{cli, participant};
use tidewire_types::bench::Block64K;

const BLOCK_BYTES: u64 = 65_536;
const ENCAPSULATION_HEADER_BYTES: u64 = 4;

/// The test sends this many samples, and takes none.
const WAITING_SAMPLES: u64 = 10;

fn topic_info(domain: u16, options: &[&str]) -> String {
    let domain = domain.to_string();
    let args = [&["topic", "info", "blocks", "--domain", &domain][..], options].concat();
    cli(&args).succeeds().out
}

#[test]
fn reserved_and_used_memory_of_each_writer_are_reported() {
    let domain = testing::free_domain();
    let bus = participant(domain, "plant/camera");
    let writer = bus.writer::<Block64K>("blocks", &Qos::reliable()).unwrap();

    let report: Value = serde_json::from_str(&topic_info(domain, &["--json"])).unwrap();
    assert_eq!(report["shared_memory"]["segments"], Value::Array(Vec::new()), "there is no reader");

    let reader = bus.reader::<Block64K>("blocks", &Qos::reliable()).unwrap();
    writer.wait_for_readers(1, Duration::from_secs(30)).unwrap();
    for _ in 0..WAITING_SAMPLES {
        let mut loan = writer.loan().unwrap();
        loan.data.fill(7);
        loan.send().unwrap();
    }

    let report: Value = serde_json::from_str(&topic_info(domain, &["--json"])).unwrap();
    let memory = &report["shared_memory"];
    let number = |value: &Value| value.as_u64().unwrap();
    let segments = memory["segments"].as_array().unwrap();
    // Chunks the writer has grown out of may be there for a while.
    let segment = segments.iter().max_by_key(|segment| number(&segment["chunk_size"])).unwrap();
    assert_eq!(segment["participant"], "plant/camera");
    assert_eq!(segment["readers"], "RELIABLE");
    let chunks = number(&segment["chunks"]);
    let size = number(&segment["chunk_size"]);
    let reserved = number(&segment["reserved"]);
    let used = number(&segment["used"]);
    assert!(size >= BLOCK_BYTES + ENCAPSULATION_HEADER_BYTES, "{memory}");
    assert!(reserved >= chunks * size, "{memory}");
    assert!(
        used >= WAITING_SAMPLES * BLOCK_BYTES && used < reserved,
        "ten samples wait for the reader: {memory}"
    );

    let sum = |name: &str| segments.iter().map(|segment| number(&segment[name])).sum::<u64>();
    assert_eq!(number(&memory["reserved"]), sum("reserved"));
    assert_eq!(number(&memory["used"]), sum("used"));

    let text = topic_info(domain, &[]);
    assert!(
        text.contains("shared memory: ") && text.contains("plant/camera  for RELIABLE"),
        "{text}"
    );
    drop((reader, writer));
}

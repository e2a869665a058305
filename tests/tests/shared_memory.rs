//! The shared memory of a topic, as `tidewire topic info` reports it.

use std::time::Duration;

use serde_json::Value;
use tidewire_bus::testing;
use tidewire_qos::Qos;
use tidewire_tests::{cli, participant};
use tidewire_types::bench::Block64K;

fn info(domain: u16, more: &[&str]) -> String {
    let domain = domain.to_string();
    let args = [&["topic", "info", "blocks", "--domain", &domain][..], more].concat();
    cli(&args).succeeds().out
}

#[test]
fn reserved_and_used_memory_of_each_writer_are_reported() {
    let domain = testing::free_domain();
    let bus = participant(domain, "plant/camera");
    let writer = bus.writer::<Block64K>("blocks", &Qos::reliable()).unwrap();
    let report: Value = serde_json::from_str(&info(domain, &["--json"])).unwrap();
    assert_eq!(report["shared_memory"]["segments"], Value::Array(Vec::new()), "there is no reader");

    let reader = bus.reader::<Block64K>("blocks", &Qos::reliable()).unwrap();
    writer.wait_for_readers(1, Duration::from_secs(30)).unwrap();
    for _ in 0..10 {
        let mut loan = writer.loan().unwrap();
        loan.data.fill(7);
        loan.send().unwrap();
    }
    let report: Value = serde_json::from_str(&info(domain, &["--json"])).unwrap();
    let memory = &report["shared_memory"];
    let number = |value: &Value| value.as_u64().unwrap();
    let segments = memory["segments"].as_array().unwrap();
    // Chunks the writer has grown out of may be there for a while.
    let segment = segments.iter().max_by_key(|s| number(&s["chunk_size"])).unwrap();
    assert_eq!(segment["participant"], "plant/camera");
    assert_eq!(segment["readers"], "RELIABLE");
    let (chunks, size) = (number(&segment["chunks"]), number(&segment["chunk_size"]));
    let (reserved, used) = (number(&segment["reserved"]), number(&segment["used"]));
    assert!(size >= 65_536 + 4, "{memory}");
    assert!(reserved >= chunks * size, "{memory}");
    assert!(used >= 10 * 65_536 && used < reserved, "ten samples wait for the reader: {memory}");
    let sum = |name: &str| segments.iter().map(|s| number(&s[name])).sum::<u64>();
    assert_eq!(number(&memory["reserved"]), sum("reserved"));
    assert_eq!(number(&memory["used"]), sum("used"));

    let text = info(domain, &[]);
    assert!(
        text.contains("shared memory: ") && text.contains("plant/camera  for RELIABLE"),
        "{text}"
    );
    drop((reader, writer));
}

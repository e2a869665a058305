//! Topics are selected by their types, too.

use tidewire_bus::{RawTopic, now_ns, testing};
use tidewire_capture::{CaptureOptions, Recorder, StartOptions};
use tidewire_idl::TypeRegistry;
use tidewire_store::Store;

use crate::common::*;

#[test]
fn types_add_to_names_and_exclusions_win() {
    let domain = testing::free_domain();
    let plant = participant(domain, "plant", BOTH);
    let office = participant(domain, "office", BOTH);
    let dir = tempfile::tempdir().unwrap();
    let options = CaptureOptions {
        topics: vec!["named*".into()],
        exclude: vec!["private".into()],
        ..CaptureOptions::default()
    };
    let mut start_options = StartOptions::default();
    start_options.topic_types = vec!["vendor::*".into()];
    start_options.exclude_topic_types = vec!["vendor::Video".into()];
    let store = Store::open(dir.path(), Default::default()).unwrap();
    let recorder =
        Recorder::start_with_options(&office, store, options, TypeRegistry::new(), start_options)
            .unwrap();

    let topics = [
        ("named", "other::Text"),
        ("typed", "vendor::Blob"),
        ("named_camera", "vendor::Video"),
        ("private", "vendor::Blob"),
        ("neither", "other::Text"),
        ("rq/brakeRequest", "vendor::Brake"),
    ];
    let writers = topics.map(|(name, ty)| {
        plant.raw_writer(&RawTopic::new(name, ty, false), &blocking_qos()).unwrap()
    });
    for writer in &writers {
        assert!(writer.wait_for_followers(TIMEOUT));
        writer.write(b"\0\x01\0\0\x2a\0\0\0", now_ns(), None).unwrap();
    }
    until_stats(&recorder, "the first samples", |stats| stats.recorded() == 2);
    let stats = recorder.stop(TIMEOUT).unwrap();
    let mut recorded: Vec<&str> = stats.topics.iter().map(|it| it.topic.as_str()).collect();
    recorded.sort_unstable();
    assert_eq!(recorded, ["named", "typed"]);
}

//! Tests how a recorder selects topics by patterns for their names and for their types.

use tidewire_bus::{RawTopic, now_ns, testing};
use tidewire_capture::{CaptureOptions, Recorder, StartOptions};
use tidewire_idl::TypeRegistry;
use tidewire_store::Store;

use crate::common::*;

#[test]
fn types_add_to_names_and_exclusions_win() {
    let domain = testing::free_domain();
    let plant = participant(domain, "plant", DDS_AND_SHM);
    let office = participant(domain, "office", DDS_AND_SHM);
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
        // Either a name or a type selects a topic.
        ("named", "other::Text"),
        ("typed", "vendor::Blob"),
        // An excluded type or name wins over the other pattern.
        ("named_camera", "vendor::Video"),
        ("private", "vendor::Blob"),
        // Nothing selects these: a type alone does not select the requests of a ROS service.
        ("neither", "other::Text"),
        ("rq/brakeRequest", "vendor::Brake"),
    ];
    let writers = topics.map(|(name, type_name)| {
        plant.raw_writer(&RawTopic::new(name, type_name, false), &blocking_qos()).unwrap()
    });
    for writer in &writers {
        // Waiting for a reader would not do, since most of these topics get none.
        assert!(writer.wait_for_followers(TIMEOUT));
        writer.write(b"\0\x01\0\0\x2a\0\0\0", now_ns(), None).unwrap();
    }
    until_stats(&recorder, "the first samples", |stats| stats.recorded() == 2);
    let stats = recorder.stop(TIMEOUT).unwrap();

    let mut recorded: Vec<&str> = stats.topics.iter().map(|entry| entry.topic.as_str()).collect();
    recorded.sort_unstable();
    assert_eq!(recorded, ["named", "typed"]);
}

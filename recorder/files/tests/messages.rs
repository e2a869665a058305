//! Tests what imports and exports of MCAP files keep besides the messages: QoS profiles, type
//! definitions and origins, and that they report what they leave out.
//! The files are written and read with the `mcap` crate.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::BufWriter;
use std::path::Path;

use mcap::records::MessageHeader;
use mcap::{Attachment, MessageStream, WriteOptions, Writer};
use tidewire_files::{Export, Exported, export, import};
use tidewire_idl::{Codec, Encoding, Sample, SampleInfo, TypeRegistry};
use tidewire_qos::{History, Qos, policy::Durability};
use tidewire_store::{Store, StoreReader, TopicMeta};

/// The QoS profile of a latched writer, as ROS 2 Humble writes it.
const LATCHED: &str = "- history: 3\n  depth: 0\n  reliability: 1\n  durability: 1\n  deadline:\n    sec: 9223372036\n    \
                       nsec: 854775807\n";

/// Sample number `time` of a writer, sent and received at that time.
fn sample(point: &str, time: i64, payload: Vec<u8>) -> Sample {
    let info = SampleInfo {
        source_time: time,
        reception_time: time,
        writer: Default::default(),
        sequence: time as u64,
        key: Default::default(),
        state: Default::default(),
        point: point.into(),
    };
    Sample { info, payload: payload.into() }
}

/// Imports a file into a new recording, and opens that for reading.
fn import_into(recording: &Path, file: &Path) -> StoreReader {
    let store = Store::open(recording, Default::default()).unwrap();
    import(file, &store, None, &mut |_| {}).unwrap();
    store.close().unwrap();
    StoreReader::open(recording).unwrap()
}

/// Exports a whole recording. Returns the report and the bytes of the file.
fn export_to(file: &Path, reader: &StoreReader) -> (Exported, Vec<u8>) {
    let report = export(reader, file, &Export::default(), &mut |_| {}).unwrap();
    (report, std::fs::read(file).unwrap())
}

/// Writes a bag with three static transforms, from two latched writers.
fn write_latched_bag(path: &Path) {
    let mut file = Writer::new(BufWriter::new(File::create(path).unwrap())).unwrap();
    let type_name = file.add_schema("tf2_msgs/msg/TFMessage", "", &[]).unwrap();
    let profiles = ("offered_qos_profiles".to_owned(), LATCHED.repeat(2));
    let metadata = BTreeMap::from([profiles]);
    let channel_id = file.add_channel(type_name, "/tf_static", "cdr", &metadata).unwrap();
    for sequence in 0..3 {
        let time = 1_700_000_000_000_000_000 + u64::from(sequence);
        let header = MessageHeader { channel_id, sequence, log_time: time, publish_time: time };
        file.write_to_known_channel(&header, &[0, 1, 0, 0, 0, 0, 0, 0]).unwrap();
    }
    file.finish().unwrap();
}

#[test]
fn latched_topics_stay_latched() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("a.mcap");
    write_latched_bag(&file);

    let reader = import_into(&dir.path().join("run"), &file);

    let qos: Qos = serde_json::from_value(reader.topics()[0].meta.qos.clone()).unwrap();
    assert_eq!(qos.durability, Durability::TransientLocal);
    // A bag does not say which writer sent what, so the history has to hold the samples of both.
    assert!(matches!(qos.history, History::KeepLast(depth) if depth > 2), "{qos}");

    let (_, bytes) = export_to(&dir.path().join("b.mcap"), &reader);
    let message = MessageStream::new(&bytes).unwrap().next().unwrap().unwrap();
    let profiles = &message.channel.metadata["offered_qos_profiles"];
    assert_eq!(tidewire_qos::ros::offered(profiles), Some(qos));
    // `ros2 bag` refuses a file with a topic that has no type.
    assert_eq!(message.channel.schema.as_ref().unwrap().name, "tf2_msgs/msg/TFMessage");
}

/// Writes nine messages and an attachment, uncompressed so that a test can find their bytes.
fn write_notes_with_attachment(path: &Path) {
    let options = WriteOptions::new().compression(None);
    let mut file = options.create(BufWriter::new(File::create(path).unwrap())).unwrap();
    let channel_id = file.add_channel(0, "notes", "text", &BTreeMap::new()).unwrap();
    for sequence in 0..9 {
        let header = MessageHeader { channel_id, sequence, log_time: 5, publish_time: 5 };
        file.write_to_known_channel(&header, b"high water").unwrap();
    }

    let attachment = Attachment {
        log_time: 1,
        create_time: 1,
        name: "calibration.yaml".into(),
        media_type: "text/yaml".into(),
        data: b"a: 1"[..].into(),
    };
    file.attach(&attachment).unwrap();
    file.finish().unwrap();
}

fn replace_first_byte_of(text: &[u8], replacement: u8, bytes: &mut [u8]) {
    let offset = bytes.windows(text.len()).position(|window| window == text).unwrap();
    bytes[offset] = replacement;
}

#[test]
fn what_is_not_imported_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.mcap");
    write_notes_with_attachment(&path);
    let import_warnings = |name: &str| {
        let store = Store::open(dir.path().join(name), Default::default()).unwrap();
        let imported = import(&path, &store, None, &mut |_| {}).unwrap();
        assert_eq!(imported.messages, 9);
        imported.left_out.into_iter().map(|left| left.why).collect::<Vec<_>>()
    };
    assert_eq!(import_warnings("whole"), [""; 0]);

    // Damage to a message and to the attachment breaks the checksums of both.
    let mut bytes = std::fs::read(&path).unwrap();
    replace_first_byte_of(b"high water", b'H', &mut bytes);
    replace_first_byte_of(b"a: 1", b'b', &mut bytes);
    std::fs::write(&path, bytes).unwrap();
    let changed = import_warnings("changed");

    assert!(changed.iter().any(|why| why.contains("checksum is wrong: of 9")), "{changed:?}");
    assert!(changed.iter().any(|why| why.contains("attachment is not imported")), "{changed:?}");
}

/// Records payloads of a built-in type with one writer, and returns what an export says and writes.
fn record_and_export(type_name: &str, payloads: &[Vec<u8>]) -> (Exported, Vec<u8>) {
    let dir = tempfile::tempdir().unwrap();
    let ty = tidewire_types::registry().get(type_name).unwrap();
    let meta = TopicMeta { descriptor: Some((*ty).clone()), ..TopicMeta::raw("rt/t", &*ty.name) };
    let store = Store::open(dir.path().join("run"), Default::default()).unwrap();
    let topic = store.register_topic(&meta).unwrap();
    for (time, payload) in (1..).zip(payloads) {
        store.append(topic, &sample("robot", time, payload.clone())).unwrap();
    }
    store.close().unwrap();

    let file = dir.path().join("out.mcap");
    let reader = StoreReader::open(dir.path().join("run")).unwrap();
    export_to(&file, &reader)
}

#[test]
fn messages_of_two_releases_in_one_topic_get_a_definition_each() {
    let range = tidewire_types::registry().get("sensor_msgs/msg/Range").unwrap();
    let codec = Codec::new(&range).unwrap();
    let jazzy = codec.encode(&codec.default_value().unwrap(), Encoding::XCDR1).unwrap();
    // In Humble the message lacks its last member, the four bytes of `variance`.
    let humble = jazzy[..jazzy.len() - 4].to_vec();

    let (report, file) = record_and_export(&range.name, &[humble.clone(), jazzy, humble]);

    assert_eq!(report.left_out, []);
    let mut has_variance = Vec::new();
    for message in MessageStream::new(&file).unwrap() {
        let schema = message.unwrap().channel.schema.clone().unwrap();
        has_variance.push(String::from_utf8_lossy(&schema.data).contains("variance"));
    }
    assert_eq!(has_variance, [false, true, false]);
}

#[test]
fn a_definition_that_does_not_fit_is_reported() {
    let too_short = vec![0, 1, 0, 0, 1, 2, 3, 4];

    let (report, _) = record_and_export("geometry_msgs/msg/Point", &[too_short]);

    assert_eq!(report.messages, 1);
    assert!(report.left_out[0].why.starts_with("rt/t: a message does not fit"), "{report:?}");
}

#[test]
fn a_topic_of_another_site_keeps_its_profile_its_hash_and_its_mark() {
    let dir = tempfile::tempdir().unwrap();
    let mut qos = Qos::reliable();
    qos.set_ros_type_hash("RIHS01_ab");
    let profiles = tidewire_qos::ros::profiles(&qos);
    // A bridge marks its proxy writers in their user data.
    qos.user_data.extend(b"tidewiresite=robot1;tidewirepoint=robot1/base;");
    let mut meta = TopicMeta::raw("rt/cmd_vel", "geometry_msgs::msg::dds_::Twist_");
    meta.add_writer(Default::default(), &qos);
    let office = Store::open(dir.path().join("office"), Default::default()).unwrap();
    let topic = office.register_topic(&meta).unwrap();
    office.append(topic, &sample("robot1/base", 1, vec![0, 1, 0, 0])).unwrap();
    office.close().unwrap();

    let file = dir.path().join("office.mcap");
    let reader = StoreReader::open(dir.path().join("office")).unwrap();
    let (_, bytes) = export_to(&file, &reader);
    let message = MessageStream::new(&bytes).unwrap().next().unwrap().unwrap();
    assert_eq!(message.channel.metadata["offered_qos_profiles"], profiles);
    assert_eq!(message.channel.metadata["topic_type_hash"], "RIHS01_ab");

    let copy = import_into(&dir.path().join("copy"), &file);
    let imported = &copy.topics()[0];
    assert!(imported.meta.is_bridged());
    assert_eq!(imported.points, ["robot1/base"]);
}

#[test]
fn a_json_topic_of_an_earlier_release_keeps_its_one_type() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.mcap");
    let mut file = Writer::new(BufWriter::new(File::create(&path).unwrap())).unwrap();
    let schema = br#"{"type": "object", "properties": {"gap": {"type": "number"}}}"#;
    let schema = file.add_schema("Gripper", "jsonschema", schema).unwrap();
    let channel_id = file.add_channel(schema, "gripper", "json", &BTreeMap::new()).unwrap();
    let header = MessageHeader { channel_id, sequence: 0, log_time: 5, publish_time: 5 };
    file.write_to_known_channel(&header, br#"{"gap": 2.5}"#).unwrap();
    drop(file);

    // The recording has the topic already, with the type that an earlier release gave it.
    let mut types = TypeRegistry::new();
    types.add_str("g.idl", "@final struct Gripper { @optional double gap; };").unwrap();
    let descriptor = types.get("Gripper").as_deref().cloned();
    let store = Store::open(dir.path().join("run"), Default::default()).unwrap();
    store
        .register_topic(&TopicMeta { descriptor, ..TopicMeta::raw("gripper", "Gripper") })
        .unwrap();

    assert_eq!(import(&path, &store, None, &mut |_| {}).unwrap().messages, 1);
    assert_eq!(store.topic_count(), 1);
    store.close().unwrap();

    let reader = StoreReader::open(dir.path().join("run")).unwrap();
    let report = export(&reader, &path, &Export::default(), &mut |_| {}).unwrap();
    assert!(matches!(&report.left_out[..], [one] if one.why.contains("now CDR")), "{report:?}");
}

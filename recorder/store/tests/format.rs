//! Pins the bytes of tiny recordings, as `docs/development/file-formats.md` draws them. A change here
//! is a new format version.

use std::fs;

use tidewire_store::{Store, TopicMeta};

use crate::common::{fast, lazy, sample};

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(" ")
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

#[test]
fn the_manifest_is_this_text() {
    let dir = tempfile::tempdir().unwrap();
    Store::open(dir.path(), fast()).unwrap().close().unwrap();

    let text = fs::read_to_string(dir.path().join("tidewire.json")).unwrap();
    let (head, tail) = text.split_once("\"created_ns\": ").unwrap();
    assert_eq!(
        head,
        "{\n  \"kind\": \"tidewire recording\",\n  \"format\": 2,\n  \"period_s\": 3600,\n  \
         \"partition\": \"point\",\n  "
    );

    // The checksum covers the compact JSON of all that stands before it.
    let (created, crc) =
        tail.strip_suffix("\n}\n").unwrap().split_once(",\n  \"crc32\": ").unwrap();
    assert!(created.parse::<i64>().is_ok());
    let compact = format!(
        r#"{{"kind":"tidewire recording","format":2,"period_s":3600,"partition":"point","created_ns":{created}"#
    );
    assert_eq!(crc.parse(), Ok(crc32fast::hash(compact.as_bytes())));
}

#[test]
fn journal_and_catalog_are_these_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("t", "T")).unwrap();
    store.append(topic, &sample("p1", 0x0102, 3, b"\x00\x01\x00\x00abcd")).unwrap();
    store.sync().unwrap();
    store.abandon();

    let journal = fs::read(dir.path().join("journal/00000000000000000001.twj")).unwrap();
    assert_journal_of_one_sample(&journal);
    let catalog = fs::read(dir.path().join("catalog.twl")).unwrap();
    assert_catalog_of_one_series(&catalog);
}

fn assert_journal_of_one_sample(journal: &[u8]) {
    let expected = [
        // header: magic, version, length, first seq, follows, reserved, CRC-32
        "54 57 4a 52 4e 4c 0d 0a 01 00 00 00 28 00 00 00",
        "01 00 00 00 00 00 00 00 00 00 00 00 00 00 00 00",
        "00 00 00 00",
    ];
    assert_eq!(hex(&journal[..36]), expected.join(" "));
    assert_eq!(journal[36..40], crc32fast::hash(&journal[..36]).to_le_bytes());

    // mark: length, CRC-32, kind, durable
    assert_eq!(hex(&journal[40..44]), "10 00 00 00");
    assert_eq!(hex(&journal[48..64]), "02 00 00 00 00 00 00 00 00 00 00 00 00 00 00 00");

    // sample: length, CRC-32, kind, state, series, seq, source, reception, sequence, writer, key
    assert_eq!(hex(&journal[64..68]), "50 00 00 00");
    assert_eq!(journal[68..72], crc32fast::hash(&journal[72..]).to_le_bytes());
    let body = [
        "01 00 00 00 00 00 00 00 01 00 00 00 00 00 00 00",
        "02 01 00 00 00 00 00 00 ea 04 00 00 00 00 00 00",
        "03 00 00 00 00 00 00 00 02 02 02 02 02 02 02 02",
        "02 02 02 02 02 02 02 02 07 07 07 07 07 07 07 07",
        "07 07 07 07 07 07 07 07 00 01 00 00 61 62 63 64",
    ];
    assert_eq!(hex(&journal[72..]), body.join(" "));
}

fn assert_catalog_of_one_series(catalog: &[u8]) {
    // header: magic, version, length
    assert_eq!(hex(&catalog[..16]), "54 57 43 41 54 4c 0d 0a 01 00 00 00 28 00 00 00");
    let json = br#"{"name":"t","type_name":"T","keyed":false,"qos":null}"#;
    assert!(contains(catalog, json));

    // series 0 of topic 0: kind, id, topic, reserved, point
    let series = [4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, b'p', b'1'];
    assert!(contains(catalog, &series));
}

#[test]
fn files_are_named_by_time_and_listed_in_the_index() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("t", "T")).unwrap();
    let time = 1_795_305_600_000_000_000 + 5_400_000_000_000; // 2026-11-22 01:30 UTC
    store.append(topic, &sample("plant/pump1", time, 3, b"abcd")).unwrap();
    store.close().unwrap();

    let path = dir.path().join("parts/20261122T013000Z-1.tws");
    let bytes = fs::read(path).unwrap();
    // The file begins with its magic and version, and ends with the magic again.
    assert_eq!(hex(&bytes[..16]), "54 57 53 41 4d 50 0d 0a 01 00 00 00 00 00 00 00");
    assert_eq!(bytes[bytes.len() - 8..], bytes[..8]);

    let index = fs::read(dir.path().join("index/data.mdb")).unwrap();
    // The key is `P`, the first time with its sign bit flipped, and the file's number.
    let mut entry = vec![b'P'];
    entry.extend_from_slice(&(time as u64 ^ 1 << 63).to_be_bytes());
    entry.extend_from_slice(&1u64.to_be_bytes());
    // The value is the seq, the last time, the samples, the bytes and the kind.
    for word in [1, time as u64, 1, bytes.len() as u64, 1] {
        entry.extend_from_slice(&word.to_le_bytes());
    }
    assert!(contains(&index, &entry));
}

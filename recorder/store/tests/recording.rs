//! Tests that samples come back as they were appended: in time order or not, of a known type
//! (`Vibration`) or not, and from the journal or from files.
//!
//! With the `lazy` options, samples stay in the journal until a `seal` or `close` writes a file.

use tidewire_idl::{InstanceState, Sample};
use tidewire_store::{
    Encoding, Scan, Store, StoreError, StoreOptions, StoreReader, TopicMeta, verify,
};

use crate::common::{
    HOUR, count_samples, fast, lazy, order, read_all, sample, scan_all, vibration_payload,
    vibration_topic,
};

fn append_all(store: &Store, meta: &TopicMeta, samples: &[Sample]) {
    let topic = store.register_topic(meta).unwrap();
    for sample in samples {
        store.append(topic, sample).unwrap();
    }
}

fn vibrations(count: u64) -> Vec<Sample> {
    let points = ["plant/pump1", "plant/pump2", "arm"];
    let make = |number: u64| {
        let point = points[number as usize % 3];
        sample(point, 1_000_000 * number as i64, number, &vibration_payload(point, number))
    };
    (0..count).map(make).collect()
}

#[test]
fn unsealed_sealed_and_reopened_samples_are_the_same() {
    let dir = tempfile::tempdir().unwrap();
    let samples = vibrations(1000);
    let mut expected = samples.clone();
    order(&mut expected);
    let store = Store::open(dir.path(), lazy()).unwrap();
    append_all(&store, &vibration_topic(), &samples);

    store.sync().unwrap();
    assert_eq!(read_all(dir.path(), "vibration"), expected, "from the journal");

    store.seal().unwrap();
    assert_eq!(read_all(dir.path(), "vibration"), expected, "from files");
    let stats = store.stats();
    assert_eq!((stats.samples, stats.lag), (1000, 0));

    store.close().unwrap();
    assert_eq!(read_all(dir.path(), "vibration"), expected, "after closing");

    let store = Store::open(dir.path(), lazy()).unwrap();
    assert_eq!(store.recovery().replayed, 0);
    append_all(&store, &vibration_topic(), &samples[..10]);
    store.close().unwrap();

    let reader = StoreReader::open(dir.path()).unwrap();
    let topic = &reader.topics()[0];
    assert_eq!((topic.samples, topic.alive), (1010, 1010));
    assert_eq!(topic.points, ["arm", "plant/pump1", "plant/pump2"]);
    assert_eq!((topic.first, topic.last), (Some(0), Some(999_000_000)));
    let report = verify(dir.path(), |_| {}).unwrap();
    assert_eq!(report.problems, []);
    assert_eq!((report.sealed_samples, report.journal_samples), (1010, 0));
}

#[test]
fn known_types_are_columnar_with_statistics_and_small() {
    let dir = tempfile::tempdir().unwrap();
    let samples: Vec<Sample> = (0..5000)
        .map(|number| {
            sample("pump", 1_000_000 * number as i64, number, &vibration_payload("pump", number))
        })
        .collect();
    let store = Store::open(dir.path(), StoreOptions { block_bytes: 64 << 10, ..lazy() }).unwrap();
    append_all(&store, &vibration_topic(), &samples);
    store.close().unwrap();

    let reader = StoreReader::open(dir.path()).unwrap();
    let mut bytes = 0;
    let mut seen = 0;
    for chunk in reader.scan(&Scan::topic("vibration")).unwrap() {
        let chunk = chunk.unwrap();
        let header = chunk.header();
        assert_eq!(header.encoding, Encoding::Columnar);
        bytes += header.data_len;
        let stats = chunk.stats();
        let names: Vec<&str> = stats.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(names, ["x", "y", "z", "t", "q[0]", "q[1]", "q[2]"]);

        // In each sample, `t` is its number minus 5, and `z` is its number times 1.5.
        let first = seen;
        let last = seen + header.count as u64 - 1;
        let t = stats[3].1;
        assert_eq!((t.count, t.min, t.max), (header.count, first as f64 - 5.0, last as f64 - 5.0));
        let sum: f64 = (first..=last).map(|number| number as f64 * 1.5).sum();
        assert_eq!(stats[2].1.sum, sum);
        seen += u64::from(header.count);
    }
    assert_eq!(seen, 5000);
    assert!(bytes / 5000 < 4, "{bytes} bytes for 5000 regular samples");

    let mut found = read_all(dir.path(), "vibration");
    order(&mut found);
    assert_eq!(found, samples);
}

fn big_endian_vibration() -> Vec<u8> {
    let mut big_endian = vec![0, 0, 0, 0];
    big_endian.extend_from_slice(&5u32.to_be_bytes());
    big_endian.extend_from_slice(b"pump\0\0\0\0");
    big_endian.extend_from_slice(&1.5f32.to_be_bytes());
    big_endian.extend_from_slice(&2.5f32.to_be_bytes());
    big_endian.resize(28, 0);
    big_endian.extend_from_slice(&3.5f64.to_be_bytes());
    big_endian.extend_from_slice(&77i64.to_be_bytes());
    big_endian.extend_from_slice(&[0, 1, 0, 2, 0, 3]);
    big_endian
}

/// Returns the good payload, and variants of it that are unusual or malformed.
fn odd_payloads(good: &[u8]) -> Vec<Vec<u8>> {
    // Byte 13 is padding after the string "pump".
    let mut dirty_padding = good.to_vec();
    dirty_padding[13] = 0xee;

    // Byte 3 of the header declares the padding at the end.
    let padding = (4 - good.len() % 4) % 4;
    let mut claims_padding = good.to_vec();
    claims_padding[3] = padding as u8;
    let mut padded_end = claims_padding.clone();
    padded_end.resize(good.len() + padding, 0);

    // Byte 1 of the header names the encoding.
    let mut mutable = good.to_vec();
    mutable[1] = 3;

    let long_string = [0, 1, 0, 0, 0xff, 0xff, 0xff, 0xff, 1, 2, 3].to_vec();
    let trailing = [good, &[1, 2, 3]].concat();
    vec![
        good.to_vec(),
        big_endian_vibration(),
        dirty_padding,
        padded_end,
        claims_padding,
        mutable,
        long_string,
        trailing,
        good[..20].to_vec(),
        vec![0, 1],
        Vec::new(),
    ]
}

#[test]
fn payloads_that_do_not_fit_their_type_come_back_byte_for_byte() {
    let dir = tempfile::tempdir().unwrap();
    let good = vibration_payload("pump", 7);
    let odd = odd_payloads(&good);

    // Round 0 has all odd payloads. Each later round mixes one of them with enough good ones for
    // the block to be columnar.
    for round in 0..odd.len() + 1 {
        let dir = dir.path().join(round.to_string());
        let store = Store::open(&dir, lazy()).unwrap();
        let mut samples = Vec::new();
        for number in 0..40u64 {
            let payload = if round == 0 {
                &odd[number as usize % odd.len()]
            } else if number % 3 == 0 {
                &odd[round - 1]
            } else {
                &good
            };
            samples.push(sample("pump", number as i64, number, payload));
        }
        samples[5].info.state = InstanceState::Disposed;
        samples[6].info.state = InstanceState::Unregistered;

        append_all(&store, &vibration_topic(), &samples);
        store.close().unwrap();

        assert_eq!(read_all(&dir, "vibration"), samples, "round {round}");
        assert_eq!(verify(&dir, |_| {}).unwrap().problems, []);
        let reader = StoreReader::open(&dir).unwrap();
        assert_eq!((reader.topics()[0].samples, reader.topics()[0].alive), (40, 38));
    }
}

#[test]
fn unknown_types_of_any_size_are_kept_as_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), fast()).unwrap();
    let sizes = [0, 1, 64, 65_536, 3, 1_000_000, 17, 5 << 20];
    let samples: Vec<Sample> = (0..40)
        .map(|number| {
            let size = sizes[number as usize % sizes.len()];
            let payload: Vec<u8> =
                (0..size).map(|index| (index as u64 * 31 + number) as u8).collect();
            sample("camera", number as i64, number, &payload)
        })
        .collect();

    append_all(&store, &TopicMeta::raw("image", "sensor_msgs::Image"), &samples);
    store.close().unwrap();

    assert_eq!(read_all(dir.path(), "image"), samples);
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
}

#[test]
fn late_and_absurd_times_find_their_files() {
    let dir = tempfile::tempdir().unwrap();
    let times =
        [5 * HOUR, 5 * HOUR + 1, HOUR, 5 * HOUR, -1, 0, 4 * HOUR, i64::MIN, i64::MAX, 5 * HOUR - 1];
    let samples: Vec<Sample> = times
        .iter()
        .zip(1..)
        .map(|(&time, number)| sample("p", time, number, &number.to_le_bytes()))
        .collect();

    let store = Store::open(dir.path(), lazy()).unwrap();
    append_all(&store, &TopicMeta::raw("a", "A"), &samples);
    store.sync().unwrap();
    let mut expected = samples.clone();
    order(&mut expected);
    assert_eq!(read_all(dir.path(), "a"), expected);
    store.close().unwrap();
    assert_eq!(read_all(dir.path(), "a"), expected);

    // The least and the greatest time get a file each, apart from the others.
    assert_eq!(std::fs::read_dir(dir.path().join("parts")).unwrap().count(), 3);
    let reader = StoreReader::open(dir.path()).unwrap();
    let merged: Vec<Sample> =
        reader.merged(&["a"], None, None).unwrap().map(|sample| sample.unwrap().1).collect();
    assert_eq!(merged, expected);

    let scan = Scan { start: Some(0), end: Some(5 * HOUR), ..Scan::topic("a") };
    assert_eq!(count_samples(&reader, &scan), 4);
}

#[test]
fn merged_topics_come_in_time_order_from_sealed_and_unsealed_alike() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let a = store.register_topic(&TopicMeta::raw("a", "A")).unwrap();
    let b = store.register_topic(&TopicMeta::raw("b", "B")).unwrap();
    let mut expected = Vec::new();
    for number in 0..3000u64 {
        // Two topics, three points, times that run back by up to 40 every so often.
        let time = (number as i64 / 2) - (number as i64 % 7) * 6;
        let sample =
            sample(["p", "qq", "rrr"][number as usize % 3], time, number, &number.to_le_bytes());
        store.append(if number % 2 == 0 { a } else { b }, &sample).unwrap();
        expected.push(((number % 2) as usize, sample));
        if number % 1000 == 700 {
            store.seal().unwrap();
        }
    }
    store.sync().unwrap();

    expected.sort_by_key(|(_, sample)| {
        (sample.info.source_time, sample.info.writer, sample.info.sequence)
    });
    let reader = StoreReader::open(dir.path()).unwrap();
    let merged: Vec<_> =
        reader.merged(&["a", "b"], None, None).unwrap().map(|sample| sample.unwrap()).collect();
    assert_eq!(merged, expected);

    // Each sample comes with the index of its topic in the request, which is now 0 for `b`.
    let range_of_b: Vec<_> = reader
        .merged(&["b"], Some(100), Some(200))
        .unwrap()
        .map(|sample| sample.unwrap())
        .collect();
    let expected_of_b: Vec<_> = expected
        .iter()
        .filter(|(topic, sample)| *topic == 1 && (100..200).contains(&sample.info.source_time))
        .map(|(_, sample)| (0, sample.clone()))
        .collect();
    assert_eq!(range_of_b, expected_of_b);

    let all_topics: &[&str] = &[];
    assert_eq!(reader.merged(all_topics, None, None).unwrap().count(), 3000);
}

/// A value and its dispose that came in one message have the same time, and only the value has a
/// sequence number.
#[test]
fn an_end_without_a_number_comes_after_its_value() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("a", "A")).unwrap();
    let value = sample("p", 10, 5, b"value");
    let mut end = sample("p", 10, 0, b"");
    end.info.state = InstanceState::Disposed;

    store.append(topic, &value).unwrap();
    // They lie in different blocks.
    store.seal().unwrap();
    store.append(topic, &end).unwrap();
    store.sync().unwrap();

    let reader = StoreReader::open(dir.path()).unwrap();
    let merged: Vec<Sample> =
        reader.merged(&["a"], None, None).unwrap().map(|sample| sample.unwrap().1).collect();
    assert_eq!(merged, [value, end]);
}

#[test]
fn a_thousand_slow_points_take_one_file() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let samples: Vec<Sample> = (0..4000u64)
        .map(|number| {
            sample(&format!("site{}/p{}", number % 4, number % 1000), number as i64, number, b"x")
        })
        .collect();

    append_all(&store, &TopicMeta::raw("a", "A"), &samples);
    store.close().unwrap();

    assert_eq!(std::fs::read_dir(dir.path().join("parts")).unwrap().count(), 1);
    let reader = StoreReader::open(dir.path()).unwrap();
    assert_eq!(reader.topics()[0].points.len(), 1000);
    let scan = Scan { points: Some(vec!["site1/p5".into()]), ..Scan::topic("a") };
    assert_eq!(count_samples(&reader, &scan), 4);
}

#[test]
fn a_type_that_becomes_known_shares_the_topic() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let samples = vibrations(90);
    let unknown = TopicMeta { keyed: true, ..TopicMeta::raw("vibration", "test::Vibration") };

    append_all(&store, &unknown, &samples[..40]);
    append_all(&store, &vibration_topic(), &samples[40..]);
    let again = store.register_topic(&vibration_topic()).unwrap();
    assert_eq!(again, store.register_topic(&vibration_topic()).unwrap());
    store.close().unwrap();

    assert_eq!(read_all(dir.path(), "vibration").len(), 90);
    let reader = StoreReader::open(dir.path()).unwrap();
    assert_eq!(reader.topics().len(), 1);
    assert_eq!(reader.topics()[0].samples, 90);
    assert!(reader.topics()[0].meta.descriptor.is_some());
}

#[test]
fn a_snapshot_stays_what_it_was() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let samples = vibrations(600);
    append_all(&store, &vibration_topic(), &samples[..300]);
    store.sync().unwrap();
    let mut reader = StoreReader::open(dir.path()).unwrap();
    let chunks = reader.scan(&Scan::topic("vibration")).unwrap();

    append_all(&store, &vibration_topic(), &samples[300..]);
    store.seal().unwrap();

    // Its tail is sealed by now, with later samples in the same blocks: neither lost nor
    // duplicated.
    assert_eq!(scan_all(&reader, "vibration").len(), 300);
    reader.refresh().unwrap();
    assert_eq!(scan_all(&reader, "vibration").len(), 600);
    assert_eq!(chunks.map(|chunk| chunk.unwrap().samples().unwrap().len()).sum::<usize>(), 300);
}

#[test]
fn unknown_topics_are_named_with_those_there_are() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), fast()).unwrap();
    append_all(&store, &TopicMeta::raw("vibration", "V"), &vibrations(1));
    store.sync().unwrap();
    let reader = StoreReader::open(dir.path()).unwrap();

    let error = reader.scan(&Scan::topic("vibrations")).unwrap_err();
    assert!(matches!(error, StoreError::UnknownTopic { .. }));
    assert_eq!(error.to_string(), "no topic \"vibrations\" in the recording; it has: vibration");
    assert!(reader.merged(&["nothing"], None, None).is_err());
}

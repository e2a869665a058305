//! Tests that a robot's snapshots arrive in the office's recording, each sample once.
//!
//! An upload has three steps, which the tests call without a bridge: the robot's `Outbox` cuts
//! snapshots into chunks, `deliver` puts a chunk into the office's folder, and `import` stores it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tidewire_bus::origin::Origin;
use tidewire_bus::{RawTopic, testing};
use tidewire_capture::CaptureOptions;
use tidewire_capture::snapshots::finished;
use tidewire_capture::upload::{Outbox, deliver, fleet, import, requests};
use tidewire_idl::{Guid, InstanceState, Sample, SampleInfo};
use tidewire_qos::{Durability, Qos};
use tidewire_skip::until;
use tidewire_store::{Store, StoreReader, TopicMeta};
use tidewire_types::sensor::Temperature;

use crate::common::*;
use crate::snapshots::snapshot_recorder;

/// The numbers of samples in each snapshot.
const FRAMES: u8 = 12;
const TEMPERATURES: usize = 5;
const UPLOADED_SAMPLES: u64 = FRAMES as u64 + TEMPERATURES as u64;

/// The writer of samples that have crossed the bridge live, before their snapshot.
const PROXY_WRITER: Guid = Guid([9; 16]);

/// Three frames fit into a chunk.
const FRAME_BYTES: usize = 300_001;

/// The folders of a robot that has taken snapshots, and of an office.
struct Sites {
    dir: tempfile::TempDir,
}

impl Sites {
    /// Each snapshot has camera frames, temperatures, and one secret, which is not to be uploaded.
    fn with_snapshots(count: usize) -> Self {
        let sites = Self { dir: tempfile::tempdir().unwrap() };
        let bus = participant(testing::free_domain(), "camera", SHM);
        let recorder = snapshot_recorder(&bus, &sites.robot(), Duration::ZERO);
        let camera = bus.raw_writer(&RawTopic::new("image", "Image", false), &blocking_qos());
        let camera = camera.unwrap();
        let heat = bus.writer::<Temperature>("heat", &blocking_qos()).unwrap();
        let secret = bus.writer::<Temperature>("secret", &blocking_qos()).unwrap();
        camera.wait_for_readers(1, TIMEOUT).unwrap();
        heat.wait_for_readers(1, TIMEOUT).unwrap();
        secret.wait_for_readers(1, TIMEOUT).unwrap();

        let temperature = Temperature { point: "motor".into(), celsius: 40.0 };
        for taken in 1..=count {
            for frame in 0..FRAMES {
                // The byte that fills a frame identifies it across all snapshots.
                let mut payload = vec![frame + FRAMES * taken as u8; FRAME_BYTES];
                payload[..4].copy_from_slice(&[0, 1, 0, 0]);
                // Equal source times span chunks, and repeat in each snapshot.
                camera.write(&payload, 1000 + i64::from(frame / 4), None).unwrap();
            }
            for _ in 0..TEMPERATURES {
                heat.write(&temperature).unwrap();
            }
            secret.write(&temperature).unwrap();

            let written = (UPLOADED_SAMPLES + 1) * taken as u64;
            until_stats(&recorder, "all samples", |stats| total_received(stats) == written);
            recorder.snapshot();
            until("the list", || finished(&sites.robot()).unwrap().len() == taken);
        }
        recorder.stop(TIMEOUT).unwrap();
        sites
    }

    fn robot(&self) -> PathBuf {
        self.dir.path().join("robot")
    }

    fn office(&self) -> PathBuf {
        self.dir.path().join("office")
    }

    /// The file in which an outbox notes what has been confirmed.
    fn cursor(&self) -> PathBuf {
        self.dir.path().join("bridge/cursor.json")
    }

    fn outbox(&self) -> Outbox {
        Outbox::new(self.robot(), self.cursor(), Box::new(|topic| topic != "secret"))
    }

    /// Takes and confirms all chunks that the robot has to upload.
    fn drain_outbox(&self) -> Vec<Vec<u8>> {
        let mut outbox = self.outbox();
        let mut chunks = Vec::new();
        while let Some(chunk) = outbox.next_chunk().unwrap() {
            chunks.push(chunk);
            outbox.confirm().unwrap();
        }
        chunks
    }

    /// Hands chunks to the office, which puts `fleet/` before the names of their topics.
    fn deliver(&self, site: &str, chunks: &[Vec<u8>]) {
        for chunk in chunks {
            deliver(&self.office(), site, chunk, &|topic| format!("fleet/{topic}")).unwrap();
        }
    }

    fn open_office(&self) -> Store {
        Store::open(self.office(), Default::default()).unwrap()
    }
}

fn stored(dir: &Path, topic: &str) -> Vec<Sample> {
    let reader = StoreReader::open(dir).unwrap();
    reader.merged(&[topic], None, None).unwrap().map(|read| read.unwrap().1).collect()
}

/// Stores every fifth frame in the office, as if it had been recorded from the bridge.
fn store_live_frames(sites: &Sites, store: &Store) {
    let topic = store.register_topic(&TopicMeta::raw("fleet/image", "Image")).unwrap();
    for (sequence, frame) in (1..).zip(stored(&sites.robot(), "image").iter().skip(1).step_by(5)) {
        let mut live = frame.clone();
        live.info.writer = PROXY_WRITER;
        live.info.sequence = sequence;
        live.info.point = "robot1/camera".into();
        // DDS pads the payload.
        live.payload = [&[0, 1, 0, 3][..], &frame.payload[4..], &[0; 3]].concat().into();
        store.append(topic, &live).unwrap();
    }
}

#[test]
fn snapshots_arrive_with_their_samples_types_and_origin() {
    let sites = Sites::with_snapshots(2);
    let chunks = sites.drain_outbox();
    // A chunk has at most a mebibyte of samples, and their description.
    assert!(chunks.iter().all(|chunk| chunk.len() < (1 << 20) + 10_000));

    // Chunks can be delivered before the office's recording exists.
    sites.deliver("robot1", &chunks);
    let store = sites.open_office();
    assert_eq!(import(&store).unwrap(), chunks.len());
    assert_eq!(import(&store).unwrap(), 0);

    // The samples are unchanged, except that their points now name the site.
    let mut frames = stored(&sites.robot(), "image");
    frames.iter_mut().for_each(|frame| frame.info.point = "robot1/camera".into());
    assert!(stored(&sites.office(), "fleet/image") == frames);
    let mut heat = stored(&sites.robot(), "heat");
    heat.iter_mut().for_each(|sample| sample.info.point = "robot1/motor".into());
    assert_eq!(stored(&sites.office(), "fleet/heat"), heat);

    let topics = store.topics_from(0);
    assert_eq!(topics.len(), 2, "the secret stays");
    assert!(topics[0].name == "fleet/heat" && topics[0].descriptor.is_some());
    let origin = Origin::of(&topics[1].offers().all()[0]).unwrap();
    assert_eq!((&*origin.site, &*origin.point), ("robot1", "robot1/camera"));

    let taken = finished(&sites.robot()).unwrap();
    let arrived = finished(&sites.office()).unwrap();
    assert_eq!(arrived.len(), 2);
    for snapshot in arrived {
        let original = taken.iter().find(|listed| listed.id == snapshot.id).unwrap();
        assert_eq!((snapshot.site(), snapshot.is_complete()), (Some("robot1"), true));
        assert_eq!((snapshot.start_ns, snapshot.end_ns), (original.start_ns, original.end_ns));
        assert_eq!(snapshot.topics["fleet/image"], original.topics["image"]);
        assert_eq!(snapshot.samples(), UPLOADED_SAMPLES);
    }
}

#[test]
fn an_outbox_resumes_after_each_confirmed_chunk() {
    let sites = Sites::with_snapshots(2);
    let chunks = sites.drain_outbox();
    assert_eq!(sites.outbox().next_chunk().unwrap(), None);

    // With a damaged cursor, the upload starts over.
    std::fs::write(sites.cursor(), "damaged").unwrap();
    for expected in &chunks {
        // An unconfirmed chunk is offered again, by a new outbox and by the same one.
        assert!(sites.outbox().next_chunk().unwrap().as_ref() == Some(expected));
        let mut outbox = sites.outbox();
        for _ in 0..2 {
            assert!(outbox.next_chunk().unwrap().as_ref() == Some(expected));
        }
        // A repeated confirmation skips nothing.
        outbox.confirm().unwrap();
        outbox.confirm().unwrap();
    }
    assert_eq!(sites.outbox().next_chunk().unwrap(), None);
}

#[test]
fn an_outbox_waits_for_its_recording() {
    let sites = Sites::with_snapshots(1);
    let later = sites.dir.path().join("later");
    let mut outbox = Outbox::new(later.clone(), sites.cursor(), Box::new(|_| true));
    assert_eq!(outbox.next_chunk().unwrap(), None);

    std::fs::rename(sites.robot(), later).unwrap();
    let sender = std::thread::spawn(move || outbox.next_chunk().unwrap());

    assert!(sender.join().unwrap().is_some());
}

#[test]
fn repeats_crashes_and_samples_that_crossed_live_leave_each_sample_once() {
    let sites = Sites::with_snapshots(1);
    let chunks = sites.drain_outbox();
    let store = sites.open_office();
    store_live_frames(&sites, &store);
    sites.deliver("robot1", &chunks[..3]);
    import(&store).unwrap();
    assert!(!finished(&sites.office()).unwrap()[0].is_complete());

    // The office crashes after it has synced the samples, but before it has listed the snapshot.
    // Then all chunks arrive, twice.
    store.abandon();
    std::fs::remove_file(sites.office().join("snapshots.jsonl")).unwrap();
    let store = sites.open_office();
    for _ in 0..2 {
        sites.deliver("robot1", &chunks);
        import(&store).unwrap();
    }

    let mut frames: Vec<u8> =
        stored(&sites.office(), "fleet/image").iter().map(|frame| frame.payload[4]).collect();
    frames.sort_unstable();
    assert_eq!(frames, (FRAMES..2 * FRAMES).collect::<Vec<_>>());
    assert_eq!(stored(&sites.office(), "fleet/heat").len(), TEMPERATURES);
    let [snapshot] = &finished(&sites.office()).unwrap()[..] else { panic!("not one snapshot") };
    assert_eq!((snapshot.samples(), snapshot.is_complete()), (UPLOADED_SAMPLES, true));

    // The same frames of another robot are other samples.
    sites.deliver("robot2", &chunks);
    import(&store).unwrap();
    assert_eq!(stored(&sites.office(), "fleet/image").len(), 2 * usize::from(FRAMES));
}

#[test]
fn a_key_point_gets_its_site_unless_the_live_samples_lack_it() {
    for (live_point, expected) in
        [("robot1/motor", "robot1/motor"), ("motor", "motor"), ("fan", "robot1/motor")]
    {
        let sites = Sites::with_snapshots(1);
        let store = sites.open_office();
        let meta = TopicMeta::raw("fleet/heat", "tidewire::sensor::Temperature");
        let mut live = stored(&sites.robot(), "heat").remove(0);
        live.info.writer = PROXY_WRITER;
        live.info.point = live_point.into();
        store.append(store.register_topic(&meta).unwrap(), &live).unwrap();

        sites.deliver("robot1", &sites.drain_outbox());
        import(&store).unwrap();

        let heat = stored(&sites.office(), "fleet/heat");
        let count = heat.iter().filter(|sample| &*sample.info.point == expected).count();
        assert_eq!(count, TEMPERATURES, "{live_point}");
    }
}

#[test]
fn a_damaged_chunk_is_set_aside_and_its_snapshot_stays_incomplete() {
    let sites = Sites::with_snapshots(1);
    let mut chunks = sites.drain_outbox();
    let whole = chunks[1].clone();
    chunks[1][whole.len() / 2] ^= 1;
    let impossible_header = b"TWUPLD1\n\xff\xff\xff\xff\0\0\0\0".to_vec();
    sites.deliver("robot1", &[Vec::new(), impossible_header]);
    // A site's name must not be taken for a path.
    sites.deliver("../robot1", &chunks);
    std::fs::write(sites.office().join("uploads/0-0.twu"), "damaged on disk").unwrap();

    let store = sites.open_office();
    assert_eq!(import(&store).unwrap(), chunks.len() - 1);
    assert_eq!(std::fs::read_dir(sites.office().join("uploads")).unwrap().count(), 1);
    assert!(!finished(&sites.office()).unwrap()[0].is_complete());

    // An intact copy of the chunk completes the snapshot.
    sites.deliver("../robot1", &[whole]);
    import(&store).unwrap();
    assert!(finished(&sites.office()).unwrap()[0].is_complete());
}

#[test]
fn a_running_recorder_imports_by_itself() {
    let sites = Sites::with_snapshots(1);
    let bus = participant(testing::free_domain(), "office", SHM);
    let recorder = start_recorder(&bus, &sites.office(), CaptureOptions::default());

    sites.deliver("robot1", &sites.drain_outbox());
    until("the import", || {
        finished(&sites.office()).unwrap().iter().any(|listed| listed.is_complete())
    });
    recorder.stop(TIMEOUT).unwrap();

    assert_eq!(stored(&sites.office(), "fleet/image").len(), usize::from(FRAMES));
    sites.open_office().close().unwrap();
}

#[test]
fn an_answer_has_only_the_last_latched_states_and_counts_the_gaps() {
    let sites = Sites { dir: tempfile::tempdir().unwrap() };
    let store = Store::open(sites.robot(), Default::default()).unwrap();
    let record = |topic: &str, durability, writer: u8, numbers: &[u64]| {
        let mut meta = TopicMeta::raw(topic, "Image");
        meta.add_writer(Guid([writer; 16]), &Qos { durability, ..Qos::reliable() });
        let topic = store.register_topic(&meta).unwrap();
        for &sequence in numbers {
            let info = SampleInfo {
                source_time: sequence as i64,
                reception_time: sequence as i64,
                writer: Guid([writer; 16]),
                sequence,
                key: Default::default(),
                state: InstanceState::Alive,
                point: "base".into(),
            };
            store.append(topic, &Sample { info, payload: vec![0, 1, 0, 0].into() }).unwrap();
        }
    };
    // The map's first writer has long ended.
    record("map", Durability::TransientLocal, 1, &[1]);
    record("map", Durability::TransientLocal, 2, &[2, 3, 4, 12]);
    record("image", Durability::Volatile, 3, &[5, 10, 14, 15]);
    store.close().unwrap();

    let office = sites.open_office();
    let robot = fleet::Robot { robot: "robot1".into(), ..Default::default() };
    fleet::write(&sites.office(), vec![robot]).unwrap();
    let request = requests::Request::new("robot1", 10..20, Vec::new());
    requests::add(&sites.office(), &request).unwrap();
    let mut outbox = sites.outbox();
    outbox.set_requests(vec![request]);
    while let Some(chunk) = outbox.next_chunk().unwrap() {
        sites.deliver("robot1", &[chunk]);
        outbox.confirm().unwrap();
    }
    import(&office).unwrap();

    let maps = stored(&sites.office(), "fleet/map");
    assert_eq!(Vec::from_iter(maps.iter().map(|map| map.info.sequence)), [1, 4, 12]);
    let answer = requests::progress(&sites.office()).unwrap().remove(0);
    assert_eq!(answer.expected_bytes, Some(answer.bytes));
    assert_eq!(answer.missing, ["robot1 has not recorded 3 of the samples of image from then"]);
}

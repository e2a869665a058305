//! Tests which replayed topics a bridge would forward, and that samples of other sites keep their
//! collection points. Each recording has one topic.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use tidewire_bus::origin::Origin;
use tidewire_bus::{Backend, Participant, RawTopic, Transports, testing};
use tidewire_idl::{Guid, SampleInfo, TypeRegistry};
use tidewire_qos::{Duration, Qos};
use tidewire_replay::{Reach, ReplayError, ReplayOptions, Summary};
use tidewire_store::{Store, TopicMeta};

use crate::common::{
    MS, START, TIMEOUT, keep_all, listen, number_in, number_payload, player_and_listener, sample,
};

const TOPIC: &str = "rt/rosout";

/// Records one sample of each writer, given as its point and its QoS, in this order.
/// A point with a slash (`site/point`) belongs to the proxy writer of a bridge.
fn record(dir: &Path, writers: &[(String, Qos)]) {
    let store = Store::open(dir, Default::default()).unwrap();
    let mut meta = TopicMeta::raw(TOPIC, "Number");
    let guid = |index: usize| Guid((index as u128).to_be_bytes());
    for (index, (point, qos)) in writers.iter().enumerate() {
        let mut qos = qos.clone();
        if let Some((site, _)) = point.split_once('/') {
            Origin { site: site.to_owned(), point: point.clone() }.announce(&mut qos);
        }
        meta.add_writer(guid(index), &qos);
    }
    let topic = store.register_topic(&meta).unwrap();

    for (index, (point, _)) in writers.iter().enumerate() {
        let mut sample = sample(point, 0, START + index as i64 * MS, number_payload(7));
        sample.info.writer = guid(index);
        store.append(topic, &sample).unwrap();
    }
    store.close().unwrap();
}

fn reliable_writers(points: &[&str]) -> Vec<(String, Qos)> {
    points.iter().map(|point| (point.to_string(), Qos::reliable())).collect()
}

fn play(player: &Participant, dir: &Path, reach: Reach) -> Result<Summary, ReplayError> {
    let options = ReplayOptions { rate: f64::INFINITY, ..ReplayOptions::new(dir) };
    tidewire_replay::run_with_reach(player, &options, reach, &AtomicBool::new(false), &mut |_| ())
}

/// A replayed sample, as the listener sees it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Received {
    point: String,
    /// A bridge forwards the samples of writers that announce no origin.
    is_forwarded: bool,
}

impl Received {
    fn forwarded(point: &str) -> Self {
        Self { point: point.to_owned(), is_forwarded: true }
    }

    fn local(point: &str) -> Self {
        Self { point: point.to_owned(), is_forwarded: false }
    }
}

/// Records and replays one sample of each writer. Returns what the listener gets, sorted.
fn record_and_replay(
    (player, listener): &(Participant, Participant),
    writers: &[(String, Qos)],
    reach: Reach,
) -> Vec<Received> {
    let dir = tempfile::tempdir().unwrap();
    record(dir.path(), writers);
    let reader = listen(listener, TOPIC);

    std::thread::scope(|scope| {
        scope.spawn(|| play(player, dir.path(), reach).unwrap());
        let mut received = Vec::new();
        for _ in writers {
            let SampleInfo { writer, point, .. } =
                reader.recv_timeout(TIMEOUT).unwrap().unwrap().info;
            let origin = listener.origin_of(&writer);
            assert!(origin.iter().all(|origin| origin.site.is_empty()), "{origin:?}");
            received.push(Received { point: point.to_string(), is_forwarded: origin.is_none() });
        }

        // The replay ends once its readers have polled again.
        assert!(reader.take().unwrap().is_none());
        received.sort();
        received
    })
}

#[test]
fn a_topic_of_this_site_is_forwarded_unless_the_replay_is_local() {
    let writers = reliable_writers(&["talker"]);

    let bridged = record_and_replay(&player_and_listener(), &writers, Reach::Bridged);
    let local = record_and_replay(&player_and_listener(), &writers, Reach::Local);

    assert_eq!(bridged, [Received::forwarded("player")]);
    assert_eq!(local, [Received::local("player")]);
}

#[test]
fn a_topic_of_other_sites_stays_local_and_keeps_its_points() {
    // The offer of the first writer stands for the others, and has no origin.
    let points = ["office", "robot1/base", "robot2/base"];

    let received =
        record_and_replay(&player_and_listener(), &reliable_writers(&points), Reach::Bridged);

    assert_eq!(received, points.map(Received::local));
}

#[test]
fn a_proxy_counts_although_the_recording_has_no_room_for_its_offer() {
    // The lifespans make all offers differ, and the proxy comes last.
    let mut writers = Vec::new();
    for index in 0..10 {
        let lifespan = Duration::from_nanos((100 + index) * 1_000_000_000);
        let point = if index < 9 { "office" } else { "robot1/base" };
        writers.push((point.to_owned(), Qos { lifespan, ..Qos::reliable() }));
    }

    let received = record_and_replay(&player_and_listener(), &writers, Reach::Bridged);

    assert!(received.iter().all(|sample| !sample.is_forwarded), "{received:?}");
}

#[test]
fn hundreds_of_points_stay_local_within_the_writers_that_a_host_has() {
    let points: Vec<String> = (0..300).map(|index| format!("robot{index}/base")).collect();
    let writers = reliable_writers(&Vec::from_iter(points.iter().map(String::as_str)));

    // With 50 live writers, the replay leaves room below the host's limit of 64.
    for (live_writers, kept_points) in [(0, 32), (50, 5)] {
        let participants = player_and_listener();
        let (_, listener) = &participants;
        let topic = RawTopic::new(TOPIC, "Number", false);
        let _live: Vec<_> = (0..live_writers)
            .map(|_| listener.raw_writer(&topic, &Qos::reliable()).unwrap())
            .collect();

        let received = record_and_replay(&participants, &writers, Reach::Bridged);

        assert!(received.iter().all(|sample| !sample.is_forwarded));
        let kept = received.iter().filter(|sample| sample.point != "player");
        assert_eq!(kept.count(), kept_points);
    }
}

#[test]
fn on_rustdds_nothing_is_sent_if_a_bridge_on_another_host_would_forward_it() {
    let domain = testing::free_domain();
    // Without shared memory, two participants are as on two hosts.
    let join = |name: &str| {
        let builder = Participant::builder().domain(domain).name(name).dds(Backend::RustDds);
        builder.transports(Transports { dds: true, shm: false }).build().unwrap()
    };
    let bridge = join("tidewire-bridge:office");
    let _relay = bridge.relay_topics(&["*"], &["none"]).unwrap();
    let reader = listen(&bridge, TOPIC);
    let player = join("player");

    let deadline = std::time::Instant::now() + TIMEOUT;
    while player.relays_of(TOPIC).is_empty() {
        assert!(std::time::Instant::now() < deadline, "the bridge is not discovered");
        std::thread::sleep(std::time::Duration::from_millis(10));
    }

    for (point, reach) in [("robot1/base", Reach::Bridged), ("office", Reach::Local)] {
        let dir = tempfile::tempdir().unwrap();
        record(dir.path(), &reliable_writers(&[point]));

        let error = play(&player, dir.path(), reach).unwrap_err();

        assert!(matches!(error, ReplayError::CannotStayLocal { .. }), "{error}");
        assert!(error.to_string().contains("--dds cyclone"), "{error}");
    }
    assert!(reader.take().unwrap().is_none());
}

#[test]
fn each_version_of_a_type_is_played_by_a_writer_that_announces_it() {
    const TYPE_NAME: &str = "drive::msg::dds_::Motor_";
    let versions = ["octet speed;", "octet celsius; octet speed;"].map(|members| {
        let mut types = TypeRegistry::new();
        let idl = format!(
            "module drive {{ module msg {{ module dds_ {{ @final struct Motor_ {{ {members} }}; }}; }}; }};"
        );
        types.add_str("motor.idl", &idl).unwrap();
        types.get(TYPE_NAME).unwrap()
    });
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), Default::default()).unwrap();
    for index in 0..4u8 {
        let descriptor = Some((*versions[usize::from(index % 2)]).clone());
        let meta = TopicMeta { descriptor, ..TopicMeta::raw("rt/motor", TYPE_NAME) };
        let payload = vec![0, 1, 0, 0, index, 0, 0, 0];
        let mut sample = sample("base", index.into(), START + i64::from(index) * MS, payload);
        sample.info.reception_time = sample.info.source_time;
        sample.info.writer = Guid([index % 2; 16]);
        store.append(store.register_topic(&meta).unwrap(), &sample).unwrap();
    }
    store.close().unwrap();

    let (player, listener) = player_and_listener();
    let topic = RawTopic::new("rt/motor", TYPE_NAME, false);
    let reader = listener.raw_reader(&topic, &keep_all()).unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| play(&player, dir.path(), Reach::Local).unwrap());
        // A local replay keeps its writers until all their samples are taken.
        let deadline = std::time::Instant::now() + TIMEOUT;
        let writers = loop {
            assert!(std::time::Instant::now() < deadline, "the second writer is missing");
            let mut topics = listener.topics();
            topics.retain(|topic| topic.name == "rt/motor" && topic.writers.len() == 2);
            match topics.pop() {
                Some(topic) => break topic.writers,
                None => std::thread::yield_now(),
            }
        };
        let types: Vec<_> = writers
            .iter()
            .map(|writer| (writer.guid, listener.writer_type("rt/motor", writer, TIMEOUT).unwrap()))
            .collect();

        for _ in 0..4 {
            let sample = reader.recv_timeout(TIMEOUT).unwrap().unwrap();
            let (_, ty) = types.iter().find(|(writer, _)| *writer == sample.info.writer).unwrap();
            assert!(ty.is_same(&versions[usize::from(number_in(&sample.payload) % 2)]));
        }
        assert!(reader.take().unwrap().is_none());
    });
}

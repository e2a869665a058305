//! Unix domain sockets: frames and lines in, samples out, and what clients do wrong.
//!
//! A [`Site`] is an ingress on a bus of its own, where `DIR` stands for a temporary folder. The
//! ingress replies to what it refuses, and to frames that ask for an answer.

use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::time::{Duration, Instant};

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketAddrUnix, SocketType};
use tidewire_bus::InstanceState;
use tidewire_idl::{KeyHash, TypeSupport};
use tidewire_ingress::frame::Frame;
use tidewire_ingress::{IngressOptions, Reason, Running};
use tidewire_types::sensor::Temperature;

use crate::common::{
    ACCEPTED, CDR_HEADER, Client, OwnedReply, Site, TIMEOUT, decode_replies, encode_frame,
    matched_temperature_reader, next_sample, temperature_frame, temperature_payload,
};

fn defaults() -> IngressOptions {
    IngressOptions::default()
}

#[test]
fn frames_become_samples_with_time_key_and_state() {
    let site = Site::new(&["unix://DIR/in"], defaults());
    let mut client = site.client("in");
    let reader = matched_temperature_reader(&site, &mut client);
    let sample = Temperature { point: "pump1".into(), celsius: 61.5 };
    let payload = temperature_payload("pump1", 61.5);
    let base = Frame {
        topic: "temperature",
        type_name: Temperature::TYPE_NAME,
        keyed: true,
        source_time: 1_700_000_000_000_000_123,
        ..Frame::default()
    };
    let mut key = Vec::new();
    sample.encode_key(tidewire_idl::Encoding::default(), &mut key);
    client.send(&encode_frame(Frame { payload: &payload, ..base }));
    client.send(&encode_frame(Frame { payload: &key, change: InstanceState::Disposed, ..base }));
    let written = next_sample(&reader);

    assert_eq!((&written.payload[..], written.info.source_time), (&payload[..], base.source_time));
    assert_eq!((written.info.key, written.info.state), (sample.key_hash(), InstanceState::Alive));

    let disposed = next_sample(&reader);
    assert_eq!(
        (disposed.info.key, disposed.info.state),
        (sample.key_hash(), InstanceState::Disposed)
    );
    assert!(client.finish().is_empty(), "nothing was wrong");
}

#[test]
fn unknown_types_pass_with_the_given_key() {
    let site = Site::new(&["unix://DIR/in"], defaults());
    let reader = site.keyed_reader("raw", "other::Type");
    let mut client = site.client("in");
    let base = Frame {
        topic: "raw",
        type_name: "other::Type",
        keyed: true,
        answer: true,
        payload: &[0, 7, 0, 0, 1, 2, 3],
        ..Frame::default()
    };

    // Without the type, the ingress cannot compute the key.
    client.send(&encode_frame(Frame { id: 1, ..base }));
    let OwnedReply { id, code, text } = client.reply();
    assert_eq!((id, code), (1, Reason::Key as u16), "{text}");
    assert!(text.contains("--types"), "{text}");

    // Repeat the frame until the reader has been matched.
    loop {
        client.send(&encode_frame(Frame { id: 2, key: Some(KeyHash([8; 16])), ..base }));
        assert_eq!(client.reply().code, ACCEPTED);
        if let Some(sample) = reader.recv_timeout(Duration::from_millis(50)).unwrap() {
            assert_eq!((sample.info.key, &sample.payload[..]), (KeyHash([8; 16]), base.payload));
            break;
        }
    }
}

/// The id of every frame of a [`RefusalProbe`].
const FRAME_ID: u32 = 7;

fn good_frame() -> Vec<u8> {
    temperature_frame(FRAME_ID, &temperature_payload("p", 1.0))
}

/// Sends bad frames on one connection, and a good one after each.
struct RefusalProbe(Client);

impl RefusalProbe {
    #[track_caller]
    fn assert_still_served(&mut self) {
        self.0.send(&good_frame());
        assert_eq!(self.0.reply(), OwnedReply::accepted(FRAME_ID));
    }

    #[track_caller]
    fn assert_refused(&mut self, bytes: &[u8], reason: Reason, expected: &str) {
        self.0.send(bytes);

        let OwnedReply { id, code, text } = self.0.reply();
        assert_eq!((id, code), (FRAME_ID, reason as u16), "{text}");
        assert!(text.contains(expected), "{text:?} lacks {expected:?}");
        assert!(!text.contains(char::is_control), "{text:?}");
        self.assert_still_served();
    }
}

#[test]
fn a_bad_frame_is_reported_and_the_connection_stays_open() {
    let site = Site::new(&["unix://DIR/in"], IngressOptions { max_frame: 4096, ..defaults() });
    let mut probe = RefusalProbe(site.client("in"));
    probe.assert_still_served();

    bad_headers_are_refused(&mut probe);
    bad_payloads_are_refused(&mut probe);
    bad_keys_topics_and_types_are_refused(&mut probe);

    // What is no frame at all ends the connection, with a reason.
    let RefusalProbe(mut client) = probe;
    client.send(b"GET / HTTP/1.1\r\n\r\n");
    let last = decode_replies(&client.finish());
    assert!(last[0].text.contains("not a frame"), "{last:?}");

    let report = site.report();
    assert_eq!(report.rejected["payload"], 3, "{report:?}");
    assert_eq!(report.rejected["malformed"], 3, "{report:?}");
    assert_eq!(report.rejected["too_large"], 1, "{report:?}");
}

fn bad_headers_are_refused(probe: &mut RefusalProbe) {
    // Offsets in the header.
    const VERSION: usize = 7;
    const FLAGS: usize = 8;
    const TOPIC_LENGTH: usize = 10;

    for (offset, byte, reason, expected) in [
        (VERSION, 9, Reason::Version, "version 9"),
        (FLAGS, good_frame()[FLAGS] | 0x80, Reason::Malformed, "unknown bits"),
        (TOPIC_LENGTH, 200, Reason::Malformed, "does not fit"),
    ] {
        let mut bytes = good_frame();
        bytes[offset] = byte;
        probe.assert_refused(&bytes, reason, expected);
    }
}

fn bad_payloads_are_refused(probe: &mut RefusalProbe) {
    for (payload, reason, expected) in [
        (&b"\0\x01\0\0\x07\0\0\0"[..], Reason::Payload, "Temperature"),
        (b"\0\x42\0\0", Reason::Payload, "encapsulation"),
        (b"", Reason::Payload, "4 bytes"),
        (&[0; 5000], Reason::TooLarge, "max_frame"),
    ] {
        probe.assert_refused(&temperature_frame(FRAME_ID, payload), reason, expected);
    }
}

fn bad_keys_topics_and_types_are_refused(probe: &mut RefusalProbe) {
    let unkeyed = Frame {
        id: FRAME_ID,
        topic: "other",
        type_name: "tidewire::bench::Block64",
        payload: &[0; 68],
        ..Frame::default()
    };

    // For an unknown type, any payload with an encapsulation passes. This opens `third` without a
    // key.
    let unknown_type = Frame { topic: "third", type_name: "x::Y", ..unkeyed };
    probe.0.send(&encode_frame(unknown_type));
    probe.assert_still_served();

    for (bad, reason, expected) in [
        (Frame { keyed: true, ..unkeyed }, Reason::Key, "has no key"),
        (Frame { change: InstanceState::Disposed, ..unkeyed }, Reason::Key, "has no key"),
        (Frame { topic: "a\x1b[2Jb", ..unkeyed }, Reason::Topic, "control characters"),
        (Frame { topic: "temperature", ..unkeyed }, Reason::Type, "is written here as"),
        (
            Frame { topic: "temperature", type_name: "x\x1b[2J", ..unkeyed },
            Reason::Type,
            r"this says `x\u{1b}[2J`",
        ),
        (
            Frame { key: Some(KeyHash([8; 16])), ..unknown_type },
            Reason::Key,
            "a KEY_HASH for topic `third`, which has no key",
        ),
    ] {
        probe.assert_refused(&encode_frame(bad), reason, expected);
    }
}

/// A client of a `unixpacket://` endpoint, which keeps the boundaries of what is sent.
struct PacketClient(OwnedFd);

impl PacketClient {
    fn connect(site: &Site) -> Self {
        let socket = rustix::net::socket(AddressFamily::UNIX, SocketType::SEQPACKET, None).unwrap();
        rustix::net::connect(&socket, &SocketAddrUnix::new(site.path("in")).unwrap()).unwrap();
        Self(socket)
    }

    fn send(&self, packet: &[u8]) {
        rustix::net::send(&self.0, packet, SendFlags::empty()).unwrap();
    }

    fn reply(&self) -> OwnedReply {
        let mut buffer = [0; 2000];
        let (len, _) = rustix::net::recv(&self.0, &mut buffer, RecvFlags::empty()).unwrap();
        let mut replies = decode_replies(&buffer[..len]);
        assert_eq!(replies.len(), 1, "a packet each");
        replies.remove(0)
    }
}

#[test]
fn a_packet_socket_keeps_bad_packets_apart() {
    let site = Site::new(&["unixpacket://DIR/in"], defaults());
    let client = PacketClient::connect(&site);
    let good = temperature_frame(3, &temperature_payload("p", 1.0));

    client.send(b"noise that is no frame");
    assert_eq!(client.reply().code, Reason::Malformed as u16);

    client.send(&good[..good.len() - 1]);
    assert!(client.reply().text.contains("ends inside a frame"));

    client.send(&good.repeat(2));
    assert_eq!([client.reply().code, client.reply().code], [ACCEPTED; 2]);
}

/// Waits for a reply and leaves it where it is.
fn await_reply(client: impl AsFd) {
    use rustix::event::{PollFd, PollFlags, Timespec, poll};
    let timeout = Timespec { tv_sec: TIMEOUT.as_secs() as i64, tv_nsec: 0 };
    assert_eq!(poll(&mut [PollFd::new(&client, PollFlags::IN)], Some(&timeout)), Ok(1));
}

#[test]
fn packets_of_a_client_that_leaves_a_reply_unread_still_count() {
    // The rate is so low that packets still wait when the client leaves.
    let mut site =
        Site::new(&["unixpacket://DIR/in"], IngressOptions { max_rate: 50.0, ..defaults() });
    let client = PacketClient::connect(&site);
    client.send(b"noise that is no frame");
    await_reply(&client.0);

    let block = encode_frame(Frame {
        topic: "numbers",
        type_name: "x::Number",
        payload: &[0, 1, 0, 0, 7, 0, 0, 0],
        ..Frame::default()
    });

    for _ in 0..20 {
        client.send(&block);
    }

    drop(client);
    site.report_where(|report| report.received == 20);
    site.ingress.stop().unwrap();
    assert!(site.has_written_only("numbers", 20), "{:?}", site.ingress.stats().topics());
}

#[test]
fn a_last_line_without_end_counts_though_a_reply_is_unread() {
    let site = Site::new(&["line+unix://DIR/in"], defaults());
    let mut client = site.client("in");
    client.send(b"wrong\nm f=1");
    await_reply(&client.0);
    drop(client);
    site.report_where(|report| report.received == 2);
}

#[test]
fn the_socket_file_has_its_mode_and_goes_with_the_ingress() {
    let site = Site::new(&["unix://DIR/in"], IngressOptions { mode: "620".into(), ..defaults() });
    let path = site.path("in");
    let metadata = std::fs::symlink_metadata(&path).unwrap();
    assert!(metadata.file_type().is_socket());
    assert_eq!(metadata.permissions().mode() & 0o777, 0o620);

    let Site { dir, mut ingress, bus } = site;
    ingress.stop().unwrap();
    assert!(!path.exists());

    let start = || {
        let listen = vec![format!("unix://{}", path.display())];
        Running::start(&bus, IngressOptions { listen, ..defaults() })
    };

    // A socket that a killed program left behind is replaced, but not one that is in use.
    drop(UnixListener::bind(&path).unwrap());
    assert!(path.exists());

    let first = start().unwrap();
    let error = start().map(drop).unwrap_err().to_string();
    assert!(error.contains("another program listens"), "{error}");

    UnixStream::connect(&path).unwrap();
    drop(first);

    // A regular file is never replaced.
    std::fs::write(&path, "precious").unwrap();
    let error = start().map(drop).unwrap_err().to_string();
    assert!(error.contains("not a socket"), "{error}");
    assert_eq!(std::fs::read_to_string(&path).unwrap(), "precious");

    drop(dir);
}

#[test]
fn unknown_users_and_excess_clients_are_refused_with_a_reason() {
    let nobody = IngressOptions { uids: vec![54_321], ..defaults() };
    let site = Site::new(&["unix://DIR/in"], nobody);
    let reply = decode_replies(&site.client("in").finish());
    assert_eq!((reply.len(), reply[0].code), (1, Reason::Peer as u16), "{reply:?}");
    assert!(reply[0].text.contains("may not connect"), "{reply:?}");

    for _ in 0..50 {
        let mut eager = site.client("in");
        // The ingress may hang up during the write. The client still gets the reason.
        eager.send_unchecked(&[0; 4096]);
        assert_eq!(decode_replies(&eager.finish()).len(), 1);
    }

    let site =
        Site::new(&["line+unix://DIR/in"], IngressOptions { max_connections: 1, ..defaults() });
    let first = site.client("in");
    site.report_where(|report| report.connections == 1);
    let reply = site.client("in").finish_text();

    assert!(reply.starts_with("error: 1 clients are connected"), "{reply}");

    drop(first);
    let start = Instant::now();
    while !site.client("in").finish().is_empty() {
        assert!(start.elapsed() < TIMEOUT, "the place is free again");
    }
}

const OTHER_UID: u32 = 65534;
const OTHER_GID: u32 = 65533;

/// What the ingress replies to a client with those ids. Skips the test and returns `None` if this
/// process may not change its user.
fn reply_to_another_user(site: &Site) -> Option<Vec<u8>> {
    std::fs::set_permissions(site.dir.path(), std::fs::Permissions::from_mode(0o755)).unwrap();
    let path = site.path("in");
    let thread = std::thread::spawn(move || {
        // SAFETY: the calls access no memory. The raw calls change this thread alone, which ends
        // right after.
        let changed = unsafe {
            libc::syscall(libc::SYS_setgroups, 0, 0) == 0
                && libc::syscall(libc::SYS_setresgid, OTHER_GID, OTHER_GID, OTHER_GID) == 0
                && libc::syscall(libc::SYS_setresuid, OTHER_UID, OTHER_UID, OTHER_UID) == 0
        };
        changed.then(|| Client(UnixStream::connect(path).unwrap()).finish())
    });

    let replies = thread.join().unwrap();
    if replies.is_none() {
        tidewire_skip::skip!("being another user takes root");
    }
    replies
}

#[test]
fn another_user_gets_in_by_uid_or_by_group_only() {
    let base = || IngressOptions { mode: "666".into(), ..defaults() };
    for (options, welcome) in [
        (base(), false),
        (IngressOptions { uids: vec![OTHER_UID], ..base() }, true),
        (IngressOptions { gids: vec![OTHER_GID], ..base() }, true),
        (IngressOptions { uids: vec![OTHER_GID], gids: vec![OTHER_UID], ..base() }, false),
    ] {
        let site = Site::new(&["unix://DIR/in"], options);
        let Some(reply) = reply_to_another_user(&site) else { return };
        let reply = decode_replies(&reply);
        assert_eq!(reply.is_empty(), welcome, "{reply:?}");
        assert!(welcome || reply[0].text.contains("user 65534, group 65533"), "{reply:?}");
    }
}

#[test]
fn a_client_out_of_sync_gets_an_error_before_the_close() {
    let site = Site::new(&["unix://DIR/in"], defaults());
    for _ in 0..50 {
        let mut client = site.client("in");
        client.send_unchecked(&[b'?'; 150_000]);
        let reply = decode_replies(&client.finish());
        assert_eq!((reply.len(), reply[0].code), (1, Reason::Malformed as u16), "{reply:?}");
    }
}

fn topic_names(site: &Site) -> Vec<String> {
    site.ingress.stats().topics().into_iter().map(|(name, ..)| name).collect()
}

fn long_input_is_refused_with_a_short_reply(site: &Site) {
    const MAX_REPLY: usize = 1100;

    // With the prefix `plant/`, the first name has 256 bytes.
    let long_names = format!("{} f=1\n{} f=1\n", "d".repeat(250), "e".repeat(9000));
    let replies = site.send_lines(long_names.as_bytes());
    let (long, longer) = replies.split_once('\n').unwrap();
    assert!(long.ends_with("a topic name of 256 bytes; it has at most 255 (topic)"), "{long}");
    assert!(longer.len() < MAX_REPLY && longer.ends_with("(topic)\n"), "{longer}");

    let long_fields = format!("m f={}x\nm f=1,m{}=\"\"=\n", "9".repeat(9000), "\\".repeat(9000));
    let replies = site.send_lines(long_fields.as_bytes());
    assert_eq!(replies.lines().count(), 2, "{replies}");
    assert!(replies.lines().all(|line| line.len() < MAX_REPLY), "{replies}");
}

#[test]
fn topics_are_limited_by_name_and_number() {
    let limits = IngressOptions {
        allow: vec!["plant/*".into()],
        prefix: "plant/".into(),
        max_topics: 2,
        ..defaults()
    };
    let site = Site::new(&["line+unix://DIR/in"], limits);

    let replies = site.send_lines(b"a f=1\nb f=1\nc f=1\n");
    assert!(replies.starts_with("error: line 3: `plant/c` is one topic too many"), "{replies}");
    assert_eq!(topic_names(&site), ["plant/a", "plant/b"]);

    // What is refused leaves nothing behind.
    long_input_is_refused_with_a_short_reply(&site);
    assert_eq!(topic_names(&site), ["plant/a", "plant/b"]);

    let without_prefix = IngressOptions { allow: vec!["plant/*".into()], ..defaults() };
    let site = Site::new(&["line+unix://DIR/in"], without_prefix);
    let replies = site.send_lines(b"a f=1");
    assert!(replies.contains("`a` may not be written here (allow: plant/*)"), "{replies}");
}

#[test]
fn topics_of_ros_services_are_written_only_where_allow_names_them() {
    for (allow, written) in [(&["*"][..], &["a"][..]), (&["*", "rq/*"], &["a", "rq/brake"])] {
        let allow = allow.iter().map(|pattern| (*pattern).into()).collect();
        let site = Site::new(&["line+unix://DIR/in"], IngressOptions { allow, ..defaults() });
        let mut client = site.client("in");
        client.send(b"a f=1\nrq/brake f=1\nrr/brake f=1\n");
        let replies = client.finish_text();
        assert!(replies.contains("`rr/brake` may not be written here"), "{replies}");
        assert_eq!(topic_names(&site), written);
    }
}

/// A QoS profile whose writers block for a minute before they give up.
fn patient_profile() -> tidewire_qos::Profile {
    use tidewire_qos::{Duration as Time, Library, Reliability};
    let profile = Library::parse(
        "patient.xml",
        "<dds><qos_library name=\"L\"><qos_profile name=\"P\"><datawriter_qos><reliability>\
         <kind>RELIABLE_RELIABILITY_QOS</kind><max_blocking_time><sec>60</sec><nanosec>0</nanosec>\
         </max_blocking_time></reliability></datawriter_qos></qos_profile></qos_library></dds>",
    )
    .unwrap()
    .profile("L::P")
    .unwrap();
    assert_eq!(
        profile.writer_qos("t").reliability,
        Reliability::Reliable { max_blocking_time: Time::from_secs(60) }
    );
    profile
}

/// Sends the temperatures 0 to `count` - 1, each followed by a large frame that fills the socket's
/// buffer. Returns the replies.
fn send_with_ballast(mut client: Client, count: u32) -> Vec<u8> {
    let payload = [&CDR_HEADER[..], &[7; 40_000]].concat();
    let ballast =
        Frame { topic: "ballast", type_name: "x::Ballast", payload: &payload, ..Frame::default() };

    for id in 0..count {
        client.send(&temperature_frame(id, &temperature_payload("p", f64::from(id))));
        client.send(&encode_frame(ballast));
    }
    client.finish()
}

/// Waits until the ingress has received nothing for ten polls in a row.
fn await_standstill(site: &Site) {
    let start = Instant::now();
    let mut last_received = 0;
    let mut quiet_polls = 0;
    while quiet_polls < 10 {
        let received = site.report().received;
        quiet_polls = if received == last_received { quiet_polls + 1 } else { 0 };
        last_received = received;
        std::thread::sleep(Duration::from_millis(20));
        assert!(start.elapsed() < TIMEOUT);
    }
}

/// A reader that takes nothing blocks its writer. The ingress then reads nothing either, so that in
/// the end the client waits.
#[test]
fn a_full_reader_blocks_the_client_and_nothing_is_lost() {
    let profile = patient_profile();
    let types = tidewire_types::registry();
    let site = Site::with_types_and_qos(&["unix://DIR/in"], defaults(), types, Some(profile));
    let mut client = site.client("in");
    let reader = matched_temperature_reader(&site, &mut client);
    let count = 200;

    let sender = std::thread::spawn(move || send_with_ballast(client, count));
    await_standstill(&site);

    for id in 0..count {
        let sample: Temperature = Temperature::decode(&next_sample(&reader).payload).unwrap();
        assert_eq!(sample.celsius, f64::from(id));
    }

    let answers = decode_replies(&sender.join().unwrap());
    let refused: Vec<_> = answers.iter().filter(|reply| reply.code != ACCEPTED).take(3).collect();
    assert!(refused.is_empty(), "{refused:?}");
}

#[test]
fn a_rate_limit_slows_a_client_down_and_loses_nothing() {
    let site = Site::new(&["line+unix://DIR/in"], IngressOptions { max_rate: 200.0, ..defaults() });
    let mut client = site.client("in");
    let start = Instant::now();

    for _ in 0..60 {
        client.send(b"m f=1\n");
    }

    assert!(client.finish().is_empty());

    // A burst of 20 passes at once, and the other 40 take 200 ms. Half of that shows the limit.
    assert!(start.elapsed() >= Duration::from_millis(100), "{:?}", start.elapsed());

    let (_, written, _) = site.ingress.stats().topics()[0];
    assert_eq!(written, 60);
}

/// A client that never reads its replies neither stops the ingress nor fills its memory.
#[test]
fn unread_replies_are_dropped_and_counted() {
    let site = Site::new(&["line+unix://DIR/in"], defaults());
    let mut client = site.client("in");
    let refused = "wrong\n".repeat(1000);

    for _ in 0..20 {
        client.send(refused.as_bytes());
    }

    client.send(b"m f=1\n");
    let report = site.report_where(|report| report.received == 20_001);
    assert_eq!(report.rejected["malformed"], 20_000);
    assert!(report.replies_dropped > 0, "{report:?}");

    drop(client);
}

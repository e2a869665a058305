//! The WebSocket protocol of Foxglove and Lichtblick, with an independent client in Python.
//!
//! The client reads a live rclpy robot, or the bag `latched`, which has the texts 1 to 20 on
//! `/chatter` and one message on `/tf_static`.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::{Value, json};
use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, Peer, Server, TIMEOUT, cli, free_address, text};

use super::{import_bag, request, tidewire_in};

/// The time of the first message in the bag `latched`. Its texts follow 50 ms apart.
const START: i64 = 1_700_000_000_000_000_000;

/// The status of the response to a browser's handshake.
fn handshake_status(server: &Server, path: &str, origin: &str) -> u16 {
    let mut stream = TcpStream::connect(&server.http).unwrap();
    let head = format!(
        "GET {path} HTTP/1.1\r\n\
         host: {}\r\n\
         origin: {origin}\r\n\
         connection: upgrade\r\n\
         upgrade: websocket\r\n\
         sec-websocket-version: 13\r\n\
         sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\
         sec-websocket-protocol: foxglove.sdk.v1\r\n\r\n",
        server.http
    );
    stream.write_all(head.as_bytes()).unwrap();

    let mut status = [0; "HTTP/1.1 101".len()];
    stream.read_exact(&mut status).unwrap();
    String::from_utf8_lossy(&status["HTTP/1.1 ".len()..]).parse().unwrap()
}

/// Starts a client that subscribes to `topics`. Returns it with its event `ready`, which describes
/// the server and its topics.
fn connect(url: &str, topics: &[&str]) -> (Child, Value) {
    let client =
        Child::spawn(Peer::python("foxglove_peer.py").arg(format!("ws://{url}")).args(topics));
    let ready = client.event("ready", TIMEOUT);
    (client, ready)
}

/// A message as the client has decoded it.
#[derive(Debug, PartialEq)]
struct Message {
    topic: Value,
    value: Value,
}

fn next_messages(client: &Child, count: usize) -> Vec<Message> {
    let events = (0..count).map(|_| client.event("message", TIMEOUT));
    events
        .map(|mut event| Message { topic: event["topic"].take(), value: event["value"].take() })
        .collect()
}

/// Returns the messages of the bag that have these numbers as their texts.
fn chatter_messages(numbers: std::ops::Range<u32>) -> Vec<Message> {
    numbers
        .map(|number| Message {
            topic: json!("/chatter"),
            value: json!({ "data": number.to_string() }),
        })
        .collect()
}

#[test]
fn a_client_gets_live_topics_and_what_is_latched() {
    let domain = free_domain();
    let scratch = tempfile::tempdir().unwrap();
    let robot = Peer::ros("kilted", domain, &["robot"]);
    let http = free_address();
    let _recorder = Child::spawn(&mut tidewire_in(
        domain,
        &["record", "--ros", "--http", &http, "-o", text(scratch.path())],
    ));

    // Requests are served in order, so the latched message shows that all subscriptions exist.
    let (client, ready) = connect(&http, &["/chatter", "/imu", "/tf_static"]);
    assert_eq!(ready["server"]["capabilities"], json!([]));
    assert_eq!(next_messages(&client, 1)[0].value["transforms"][1]["child_frame_id"], "camera");

    // The robot publishes 20 texts and 100 IMU messages.
    let sent = request(&robot, "publish /chatter /imu", "published")["messages"].take();
    let received = next_messages(&client, 120);
    for topic in ["/chatter", "/imu"] {
        let of_topic = received.iter().filter(|message| message.topic == topic);
        let values: Vec<&Value> = of_topic.map(|message| &message.value).collect();
        assert_eq!(json!(values), sent[topic]);
    }
}

#[test]
fn a_recording_is_played_with_seeking() {
    let (_scratch, dir) = import_bag("latched");
    let server = Server::serve(&dir);

    let (client, ready) = connect(&server.http, &["/chatter", "/tf_static"]);
    assert_eq!(ready["server"]["dataEndTime"], json!({ "sec": 1_700_000_001, "nsec": 0 }));
    let latched = Message { topic: json!("/tf_static"), value: json!({ "transforms": [] }) };
    assert_eq!(next_messages(&client, 1), std::slice::from_ref(&latched));

    client.send_line("play");
    assert_eq!(next_messages(&client, 20), chatter_messages(1..21));
    client.event("ended", TIMEOUT);

    // A seek, here to between the texts 14 and 15, brings the last message of each topic.
    let time = START + 725_000_000;
    let state = request(&client, &format!("seek {time}"), "paused");
    assert_eq!(
        state,
        json!({ "event": "paused", "time": time, "did_seek": true, "request": "seek" })
    );
    let last = next_messages(&client, 2);
    assert!(last.contains(&latched) && last.contains(&chatter_messages(14..15)[0]), "{last:?}");

    client.send_line("play");
    assert_eq!(next_messages(&client, 6), chatter_messages(15..21));
}

#[test]
fn tokens_and_origins_apply() {
    let (_scratch, dir) = import_bag("latched");
    let server = Server::serve(&dir);

    // Foxglove's own site is admitted. Another one is not, without a valid token.
    assert_eq!(handshake_status(&server, "/", "https://app.foxglove.dev"), 101);
    assert_eq!(handshake_status(&server, "/", "https://example.com"), 403);
    assert_eq!(handshake_status(&server, "/?p=tw_guessed", "https://example.com"), 401);

    // A token admits any site, but only to its topics.
    let add = ["token", "add", "viewer", "-d", text(&dir), "--json", "--read", "/chat*"];
    let token = cli(&add).succeeds().json()["token"].take();
    let path = format!("/?p={}", token.as_str().unwrap());
    assert_eq!(handshake_status(&server, &path, "https://example.com"), 101);
    let (_client, ready) = connect(&format!("{}{path}", server.http), &[]);
    assert_eq!(ready["topics"], json!(["/chatter"]));

    let header = format!("authorization: Bearer {}", token.as_str().unwrap());
    let status = |topic| {
        server.call("POST /api/v1/sql", &[&header], format!(r#"SELECT * FROM "{topic}""#)).0
    };
    assert_eq!(["/chatter", "/tf_static"].map(status), [200, 400]);
}

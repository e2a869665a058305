//! The protocol of Foxglove and Lichtblick, with an independent client.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::{Value, json};
use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, Peer, Server, TIMEOUT, cli, free_address, text};

use super::{imported, on, request};

/// Of the first message in the bag `latched`; its texts follow 50 ms apart.
const START: i64 = 1_700_000_000_000_000_000;

/// The status of the response to a browser's handshake.
fn handshake(server: &Server, path: &str, origin: &str) -> u16 {
    let mut stream = TcpStream::connect(&server.http).unwrap();
    let head = format!(
        "GET {path} HTTP/1.1\r\nhost: {}\r\norigin: {origin}\r\nconnection: upgrade\r\nupgrade: websocket\r\n\
         sec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\
         sec-websocket-protocol: foxglove.sdk.v1\r\n\r\n",
        server.http
    );
    stream.write_all(head.as_bytes()).unwrap();
    let mut status = [0; 12];
    stream.read_exact(&mut status).unwrap();
    String::from_utf8_lossy(&status[9..]).parse().unwrap()
}

/// A client, and its event `ready`.
fn connect(url: &str, topics: &[&str]) -> (Child, Value) {
    let client =
        Child::spawn(Peer::python("foxglove_peer.py").arg(format!("ws://{url}")).args(topics));
    let ready = client.event("ready", TIMEOUT);
    (client, ready)
}

/// The topic and the value of each of the next messages.
fn messages(client: &Child, count: usize) -> Vec<Value> {
    let next = |_| client.event("message", TIMEOUT);
    (0..count).map(next).map(|it| json!([it["topic"], it["value"]])).collect()
}

fn texts(numbers: std::ops::Range<u32>) -> Vec<Value> {
    numbers.map(|it| json!(["/chatter", { "data": it.to_string() }])).collect()
}

#[test]
fn a_client_gets_live_topics_and_what_is_latched() {
    let (domain, scratch) = (free_domain(), tempfile::tempdir().unwrap());
    let robot = Peer::ros("kilted", domain, &["robot"]);
    let http = free_address();
    let _recorder = Child::spawn(&mut on(
        domain,
        &["record", "--ros", "--http", &http, "-o", text(scratch.path())],
    ));
    // Requests are served in order, so the latched message shows that all subscriptions exist.
    let (client, ready) = connect(&http, &["/chatter", "/imu", "/tf_static"]);
    assert_eq!(ready["server"]["capabilities"], json!([]));
    assert_eq!(messages(&client, 1)[0][1]["transforms"][1]["child_frame_id"], "camera");
    let sent = request(&robot, "publish /chatter /imu", "published")["messages"].take();
    let got = messages(&client, 120);
    for topic in ["/chatter", "/imu"] {
        let own: Vec<&Value> = got.iter().filter(|it| it[0] == topic).map(|it| &it[1]).collect();
        assert_eq!(json!(own), sent[topic]);
    }
}

#[test]
fn a_recording_is_played_with_seeking() {
    let (_scratch, dir) = imported("latched");
    let server = Server::serve(&dir);
    let (client, ready) = connect(&server.http, &["/chatter", "/tf_static"]);
    assert_eq!(ready["server"]["dataEndTime"], json!({ "sec": 1_700_000_001, "nsec": 0 }));
    let latched = json!(["/tf_static", { "transforms": [] }]);
    assert_eq!(messages(&client, 1), std::slice::from_ref(&latched));
    client.send_line("play");
    assert_eq!(messages(&client, 20), texts(1..21));
    client.event("ended", TIMEOUT);

    // A seek brings the last message of each topic.
    let time = START + 725_000_000;
    let state = request(&client, &format!("seek {time}"), "paused");
    assert_eq!(
        state,
        json!({ "event": "paused", "time": time, "did_seek": true, "request": "seek" })
    );
    let last = messages(&client, 2);
    assert!(last.contains(&latched) && last.contains(&texts(14..15)[0]), "{last:?}");
    client.send_line("play");
    assert_eq!(messages(&client, 6), texts(15..21));
}

#[test]
fn tokens_and_origins_apply() {
    let (_scratch, dir) = imported("latched");
    let server = Server::serve(&dir);
    assert_eq!(handshake(&server, "/", "https://app.foxglove.dev"), 101);
    assert_eq!(handshake(&server, "/", "https://example.com"), 403);
    assert_eq!(handshake(&server, "/?p=tw_guessed", "https://example.com"), 401);

    let add = ["token", "add", "viewer", "-d", text(&dir), "--json", "--read", "/chat*"];
    let token = cli(&add).succeeds().json()["token"].take();
    let path = format!("/?p={}", token.as_str().unwrap());
    assert_eq!(handshake(&server, &path, "https://example.com"), 101);
    let (_client, ready) = connect(&format!("{}{path}", server.http), &[]);
    assert_eq!(ready["topics"], json!(["/chatter"]));
    let header = format!("authorization: Bearer {}", token.as_str().unwrap());
    let status = |topic| {
        server.call("POST /api/v1/sql", &[&header], format!(r#"SELECT * FROM "{topic}""#)).0
    };
    assert_eq!(["/chatter", "/tf_static"].map(status), [200, 400]);
}

//! Tests `Client`, which sends lines without a buffer folder: its requests, retries and errors.
//! Each `Mock` is a server on loopback that replies as its closure says and keeps the requests.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::support::{Mock, Reply, STORED};
use tidewire_client::{Client, ClientError, ClientOptions, LineError, Packing, Precision, Written};

#[test]
fn a_missing_database_is_created_once() {
    let created = AtomicUsize::new(0);
    let server = Mock::new(move |request| {
        if request.path == "/query" {
            created.fetch_add(1, Ordering::Relaxed);
            return Reply::Status(200, r#"{"results":[{"statement_id":0}]}"#);
        }
        match created.load(Ordering::Relaxed) {
            0 => Reply::Status(404, r#"{"error":"database not found: \"a \\\"b\\\"\""}"#),
            _ => STORED,
        }
    });
    let options = ClientOptions { database: "a \"b\"".into(), ..server.options() };
    let client = Client::new(options).unwrap();

    for _ in 0..2 {
        assert_eq!(client.write("pump flow=1").unwrap().stored, 1);
    }

    let requests = server.requests();
    let paths: Vec<_> =
        requests.iter().map(|request| request.path.split('?').next().unwrap()).collect();
    assert_eq!(paths, ["/write", "/query", "/write", "/write"]);
    assert_eq!(requests[1].text(), "q=CREATE+DATABASE+%22a+%5C%22b%5C%22%22");
    assert_eq!(requests[0].header("idempotency-key"), requests[2].header("idempotency-key"));
}

#[test]
fn a_database_that_cannot_be_created_is_reported() {
    let server = Mock::new(|request| match request.path.as_str() {
        "/query" => Reply::Status(403, r#"{"error":"this token may only write"}"#),
        _ => Reply::Status(404, r#"{"error":"database not found: \"tidewire\""}"#),
    });
    let options = ClientOptions { patience: Duration::ZERO, ..server.options() };

    let error = Client::new(options).unwrap().write("pump flow=1").unwrap_err().to_string();

    for expected in ["cannot create database `tidewire`", "may only write", "http://127.0.0.1"] {
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_server_that_does_not_decompress_gets_plain_text() {
    let text: String = (0..100).map(|number| format!("pump flow={number}\n")).collect();
    for (packing, name) in [(Packing::Gzip, "gzip"), (Packing::Zstd, "zstd")] {
        let server = Mock::new(|request| match request.header("content-encoding") {
            "" => STORED,
            _ => Reply::Status(415, r#"{"error":"packed in an unknown way"}"#),
        });
        let client = Client::new(ClientOptions { packing, ..server.options() }).unwrap();

        assert_eq!(client.write(&text).unwrap().stored, 100);
        assert_eq!(client.write(&text).unwrap().stored, 100);

        let requests = server.requests();
        let encodings: Vec<_> =
            requests.iter().map(|request| request.header("content-encoding")).collect();
        // The first write is repeated uncompressed, and the second does not try compression.
        assert_eq!(encodings, [name, "", ""]);
        assert!(requests[1..].iter().all(|request| request.text() == text));
    }
}

#[test]
fn a_batch_is_halved_until_it_fits_and_refusals_are_counted() {
    let server = Mock::new(|request| match request.text() {
        text if text.lines().count() > 3 => Reply::Status(413, ""),
        text if text.contains("n=7i") => Reply::Status(
            400,
            r#"{"error":"…","stored":0,"refused":1,"mistakes":[{"line":2,"member":"n","reason":"a number"}]}"#,
        ),
        _ => STORED,
    });
    let text: String = (0..20).map(|number| format!("pump n={number}i\n")).collect();

    let written = Client::new(server.options()).unwrap().write(&text).unwrap();

    // The server has refused line 2 of a part, which is line 8 of the whole text.
    let mistakes = vec![LineError { line: Some(8), reason: "`n`: a number".into() }];
    assert_eq!(written, Written { stored: 19, refused: 1, mistakes });
    let accepted: String = (server.requests().iter().map(|request| request.text()))
        .filter(|text| text.lines().count() <= 3)
        .collect();
    assert_eq!(accepted, text, "in order");
}

#[test]
fn a_new_token_is_taken_from_its_file() {
    let server = Mock::new(|request| match request.header("authorization") {
        "Token new" => STORED,
        _ => Reply::Status(401, r#"{"error":"unknown token"}"#),
    });
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("token");
    std::fs::write(&path, "old\n").unwrap();
    let options = ClientOptions { token_file: Some(path.clone()), ..server.options() };
    let client = Client::new(options.clone()).unwrap();

    std::fs::write(&path, "new\n").unwrap();
    assert_eq!(client.write("pump flow=1").unwrap().stored, 1);

    // Without the file, no client can be created.
    std::fs::remove_file(&path).unwrap();
    let error = Client::new(options).err().unwrap();
    assert!(matches!(&error, ClientError::File { path: named, .. } if *named == path), "{error}");
}

#[test]
fn lines_without_a_time_get_one_if_asked_for() {
    let server = Mock::new(|_| STORED);
    let options = ClientOptions { stamp: true, ..server.options() };
    let client = Client::new(options.clone()).unwrap();

    client.write("pump flow=1\npump flow=2\npump flow=3 5\npump flow=\n").unwrap();

    let text = server.requests()[0].text();
    let times: Vec<Option<i64>> = text
        .lines()
        .map(|line| line.split(' ').nth(2).and_then(|time| time.parse().ok()))
        .collect();
    // Missing times become the present, ascending. A given time and an invalid line stay unchanged.
    assert!(times[0] > Some(1_700_000_000_000_000_000) && times[0] < times[1], "{text}");
    assert_eq!(times[2..], [Some(5), None], "{text}");

    // The added time has the client's precision.
    let client = Client::new(ClientOptions { precision: Precision::S, ..options }).unwrap();
    client.write("pump flow=1").unwrap();
    let request = &server.requests()[1];
    assert!(request.path.ends_with("precision=s"), "{request:?}");
    let time: i64 = request.text().trim_end().rsplit(' ').next().unwrap().parse().unwrap();
    assert!((1_700_000_000..4_000_000_000).contains(&time), "{time}");
}

#[test]
fn an_unreachable_server_is_reported_with_a_remedy() {
    // Nothing listens on a port that has just been released.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let server = format!("http://{}/", listener.local_addr().unwrap());
    drop(listener);
    let options = ClientOptions { server, patience: Duration::ZERO, ..ClientOptions::default() };

    let error = Client::new(options).unwrap().write("pump flow=1").unwrap_err().to_string();

    assert!(error.contains("connection refused: start the server"), "{error}");
}

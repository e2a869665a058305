//! Tests that a server stores a retried write once if it has the same `Idempotency-Key` header.

use std::sync::Arc;
use std::thread;

use tidewire_server::{Server, ServerOptions};
use tidewire_store::{Store, StoreOptions};

use crate::support::{HttpResponse, TestServer, curl};

fn post_with_key(db: &TestServer, path: &str, key: &str, lines: &str) -> HttpResponse {
    let header = format!("Idempotency-Key: {key}");
    curl(&["-H", &header, "--data-binary", "@-", &db.url(path)], lines.as_bytes())
}

fn write_with_key(db: &TestServer, key: &str, lines: &str) -> HttpResponse {
    post_with_key(db, "/write", key, lines)
}

fn crash_and_restart(db: TestServer) -> TestServer {
    let TestServer { dir, store, server } = db;
    server.stop();
    // This leaves what was acknowledged in the journal, as a killed process does.
    Arc::try_unwrap(store).unwrap().abandon();

    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let options =
        ServerOptions { http: "127.0.0.1:0".parse().unwrap(), ..ServerOptions::default() };
    let server = Server::start(store.clone(), options).unwrap();
    TestServer { dir, store, server }
}

/// Points without a time are new each time they are sent: these would be duplicated.
const LINES: &str = "cpu,host=a v=1\ncpu,host=b v=2\n";

#[test]
fn a_repeated_key_counts_once_also_after_a_restart() {
    let db = TestServer::open();
    assert_eq!(write_with_key(&db, "one", LINES).status, 204);
    assert_eq!(write_with_key(&db, "one", LINES).status, 204);
    assert_eq!(write_with_key(&db, "two", LINES).status, 204);

    let db = crash_and_restart(db);
    assert_eq!(write_with_key(&db, "one", LINES).status, 204);
    assert_eq!(write_with_key(&db, "two", LINES).status, 204);
    assert_eq!(write_with_key(&db, "three", LINES).status, 204);

    // Each of the three keys has stored two points.
    assert_eq!(db.values("SELECT count(v) FROM cpu"), "[[0,6]]");
}

#[test]
fn a_retry_gets_the_same_response() {
    let db = TestServer::open();
    let lines = "cpu v=1 1\ncpu v=\ncpu v=3 3";

    let first = write_with_key(&db, "k", lines);
    let again = write_with_key(&db, "k", lines);

    assert_eq!((first.status, first.body), (400, again.body));
    assert_eq!(db.values("SELECT count(v) FROM cpu"), "[[0,2]]");
}

#[test]
fn the_same_key_from_many_clients_at_once() {
    let db = TestServer::open();

    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| assert_eq!(write_with_key(&db, "race", LINES).status, 204));
        }
    });

    assert_eq!(db.values("SELECT count(v) FROM cpu"), "[[0,2]]");
}

#[test]
fn what_a_key_cannot_cover_is_refused() {
    let db = TestServer::open();

    assert_eq!(post_with_key(&db, "/write?stream=true", "k", LINES).status, 400);
    assert_eq!(write_with_key(&db, &"x".repeat(300), LINES).status, 400);

    assert_eq!(db.influxql("SHOW MEASUREMENTS"), r#"{"statement_id":0}"#);
}

#[test]
fn a_key_belongs_to_one_request() {
    let db = TestServer::open();
    let write = |lines| write_with_key(&db, "k", lines);

    // Nothing was stored: the corrected request may reuse the key.
    assert_eq!(write("cpu v=").status, 400);
    assert_eq!(write("cpu v=1 1\ncpu v=").status, 400);

    // The second request has stored its valid line, so the key is now taken.
    let response = write("cpu v=1 1\ncpu v=2 2");
    response.assert_error(422, "a key of its own");
    assert_eq!(db.values("SELECT v FROM cpu"), "[[1,1]]");
}

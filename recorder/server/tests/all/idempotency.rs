//! A retried request is stored once.

use std::sync::Arc;
use std::thread;

use crate::support::{HttpResponse, TestServer, curl};
use tidewire_server::{Server, ServerOptions};
use tidewire_store::{Store, StoreOptions};

fn write(url: &str, key: &str, lines: &str) -> HttpResponse {
    let key = format!("Idempotency-Key: {key}");
    curl(&["-H", &key, "--data-binary", "@-", url], lines.as_bytes())
}

/// Points without a time are new each time they are sent: these would be duplicated.
const LINES: &str = "cpu,host=a v=1\ncpu,host=b v=2\n";

#[test]
fn a_repeated_key_counts_once_also_after_a_restart() {
    let TestServer { dir, store, server } = TestServer::open();
    let url = |server: &Server| format!("http://{}/write", server.address());
    assert_eq!(write(&url(&server), "one", LINES).status, 204);
    assert_eq!(write(&url(&server), "one", LINES).status, 204);
    assert_eq!(write(&url(&server), "two", LINES).status, 204);
    server.stop();
    // As a killed process leaves it: what was acknowledged is in the journal.
    Arc::try_unwrap(store).unwrap().abandon();

    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let options =
        ServerOptions { http: "127.0.0.1:0".parse().unwrap(), ..ServerOptions::default() };
    let server = Server::start(store.clone(), options).unwrap();
    assert_eq!(write(&url(&server), "one", LINES).status, 204);
    assert_eq!(write(&url(&server), "two", LINES).status, 204);
    assert_eq!(write(&url(&server), "three", LINES).status, 204);
    let db = TestServer { dir, store, server };
    assert_eq!(db.values("SELECT count(v) FROM cpu"), "[[0,6]]");
}

#[test]
fn a_retry_gets_the_same_response() {
    let db = TestServer::open();
    let lines = "cpu v=1 1\ncpu v=\ncpu v=3 3";
    let (first, again) =
        (write(&db.url("/write"), "k", lines), write(&db.url("/write"), "k", lines));
    assert_eq!((first.status, first.body), (400, again.body));
    assert_eq!(db.values("SELECT count(v) FROM cpu"), "[[0,2]]");
}

#[test]
fn the_same_key_from_many_clients_at_once() {
    let db = TestServer::open();
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| assert_eq!(write(&db.url("/write"), "race", LINES).status, 204));
        }
    });
    assert_eq!(db.values("SELECT count(v) FROM cpu"), "[[0,2]]");
}

#[test]
fn what_a_key_cannot_cover_is_refused() {
    let db = TestServer::open();
    assert_eq!(write(&db.url("/write?stream=true"), "k", LINES).status, 400);
    assert_eq!(write(&db.url("/write"), &"x".repeat(300), LINES).status, 400);
    assert_eq!(db.influxql("SHOW MEASUREMENTS"), r#"{"statement_id":0}"#);
}

#[test]
fn a_key_belongs_to_one_request() {
    let db = TestServer::open();
    let write = |lines| write(&db.url("/write"), "k", lines);
    // Nothing was stored: the corrected request may reuse the key.
    assert_eq!(write("cpu v=").status, 400);
    assert_eq!(write("cpu v=1 1\ncpu v=").status, 400);
    let response = write("cpu v=1 1\ncpu v=2 2");
    response.assert_error(422, "a key of its own");
    assert_eq!(db.values("SELECT v FROM cpu"), "[[1,1]]");
}

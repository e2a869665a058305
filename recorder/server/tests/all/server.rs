//! Tests how a server binds its address, shuts down with open connections, and bounds its load.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::Duration;

use tidewire_server::{Listener, Server, ServerError, ServerOptions};
use tidewire_store::StoreOptions;

use crate::support::{TestServer, curl};

fn options_at(address: SocketAddr) -> ServerOptions {
    ServerOptions { http: address, ..ServerOptions::default() }
}

/// This request lacks the last four bytes of its body.
const UNFINISHED_WRITE: &[u8] = b"POST /write HTTP/1.1\r\nHost: x\r\nContent-Length: 8\r\n\r\nt v=";

fn ping_status(address: SocketAddr) -> u16 {
    curl(&[&format!("http://{address}/ping")], b"").status
}

#[test]
fn a_bind_error_names_a_remedy() {
    let db = TestServer::open();

    let error = Server::start(db.store.clone(), options_at(db.server.address())).unwrap_err();
    assert!(matches!(error, ServerError::InUse(_)));
    assert!(error.to_string().contains("choose another port"), "{error}");

    let elsewhere = "192.0.2.1:0".parse().unwrap();
    let error = Server::start(db.store.clone(), options_at(elsewhere)).unwrap_err();
    assert!(error.to_string().contains("`ip address` lists"), "{error}");
}

#[test]
fn shutdown_finishes_open_requests() {
    let TestServer { dir: _dir, store, server } = TestServer::open();
    let address = server.address();
    let mut idle = TcpStream::connect(address).unwrap();
    let mut begun = TcpStream::connect(address).unwrap();
    begun.write_all(UNFINISHED_WRITE).unwrap();
    // Both are accepted once this one has its response.
    assert_eq!(ping_status(address), 204);

    let stopped = thread::spawn(move || server.stop());
    let mut nothing = Vec::new();
    assert_eq!(idle.read_to_end(&mut nothing).unwrap(), 0, "it is closed");
    while TcpStream::connect(address).is_ok() {
        thread::sleep(Duration::from_millis(10));
    }

    // The server takes no new connections now, but lets this request finish.
    begun.write_all(b"1 12").unwrap();
    let mut response = String::new();
    begun.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 204"), "{response}");
    stopped.join().unwrap();
    let tables = store.tables();
    assert_eq!(tables.catalog().tables.len(), 1);
}

#[test]
fn stopping_gives_up_clients_that_send_no_more() {
    let TestServer { dir: _dir, store: _store, server } = TestServer::open();
    let address = server.address();
    let mut stuck_in_head = TcpStream::connect(address).unwrap();
    stuck_in_head.write_all(b"POST /write HTTP/1.1\r\nHo").unwrap();
    let mut stuck_in_body = TcpStream::connect(address).unwrap();
    stuck_in_body.write_all(UNFINISHED_WRITE).unwrap();
    // Both are accepted once this one has its response.
    assert_eq!(ping_status(address), 204);

    server.stop();

    let mut response = String::new();
    stuck_in_body.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 503"), "{response}");
    assert!(
        response.contains("retry-after: 1") && response.contains("send this again"),
        "{response}"
    );
    let mut other_response = String::new();
    stuck_in_head.read_to_string(&mut other_response).unwrap();
    assert!(!other_response.contains("204"), "{other_response}");
}

#[test]
fn an_address_can_be_taken_before_there_is_a_recording() {
    let listener = Listener::bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let TestServer { dir: _dir, store, server } = TestServer::open();
    server.stop();

    let server = listener.serve(store.clone(), ServerOptions::default()).unwrap();

    let error = Listener::bind(server.address()).unwrap_err();
    assert!(matches!(error, ServerError::InUse(_)));
    assert_eq!(ping_status(server.address()), 204);
}

#[test]
fn many_clients_write_at_once() {
    let options = ServerOptions { max_writes: 2, max_connections: 4, ..ServerOptions::default() };
    let db = TestServer::with(StoreOptions::default(), options);

    thread::scope(|scope| {
        for client in 0..16 {
            let db = &db;
            scope.spawn(move || {
                for request in 0..10 {
                    let lines: String = (0..100)
                        .map(|row| format!("t,c={client} v={row} {request}{row:03}\n"))
                        .collect();
                    assert_eq!(db.write(lines).status, 204);
                }
            });
        }
    });

    assert_eq!(db.values("SELECT count(v) FROM t"), "[[0,16000]]");
}

#[test]
fn results_are_bounded() {
    let options = ServerOptions { max_answer_rows: 100, ..ServerOptions::default() };
    let db = TestServer::with(StoreOptions::default(), options);
    let lines: String = (0..101).map(|request| format!("t v={request} {request}\n")).collect();
    assert_eq!(db.write(lines).status, 204);

    assert!(db.influxql("SELECT v FROM t").contains("more than 100 rows"));
    assert_eq!(db.values("SELECT count(v) FROM t"), "[[0,101]]");
}

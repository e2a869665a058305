//! Habits of hosted brokers that mosquitto lacks. The tests play the broker, packet by packet.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use tidewire_tests::{Child, TIMEOUT, until};

use super::Plant;

const CONNACK: u8 = 0x20;
const PUBLISH: u8 = 0x30;
const SUBSCRIBE: u8 = 0x82;

/// All its packets are shorter than 128 bytes.
struct Connection(TcpStream);

impl Connection {
    /// Also reads the CONNECT, which must have this protocol level.
    fn accept(listener: &TcpListener, level: u8) -> Self {
        let mut accepted = None;
        until("the ingress connects", || {
            accepted = listener.accept().ok();
            accepted.is_some()
        });
        let mut connection = Self(accepted.unwrap().0);
        connection.0.set_read_timeout(Some(TIMEOUT)).unwrap();
        assert_eq!(connection.expect(0x10)[6], level);
        connection
    }

    fn expect(&mut self, kind: u8) -> Vec<u8> {
        let mut head = [0; 2];
        self.0.read_exact(&mut head).unwrap();
        assert_eq!(head[0], kind);
        let mut body = vec![0; head[1].into()];
        self.0.read_exact(&mut body).unwrap();
        body
    }

    fn send(&mut self, kind: u8, body: &[u8]) {
        self.0.write_all(&[&[kind, body.len() as u8], body].concat()).unwrap();
    }

    /// Grants a session of ten minutes, and a filter for each SUBSCRIBE.
    fn admit(mut self, filters: usize) -> Self {
        self.send(CONNACK, &[1, 0, 5, 0x11, 0, 0, 2, 88]);
        for _ in 0..filters {
            let request = self.expect(SUBSCRIBE);
            self.send(0x90, &[request[0], request[1], 0, 1]);
        }
        self
    }
}

fn start(plant: &Plant, options: &[&str]) -> (TcpListener, Child) {
    let listener = TcpListener::bind(("127.0.0.1", plant.port)).unwrap();
    listener.set_nonblocking(true).unwrap();
    (listener, plant.spawn(plant.ingress_command(&plant.url(""), options), ""))
}

#[test]
fn limits_are_reported_and_closed_connections_keep_version_5() {
    let plant = Plant::new();
    let (listener, _ingress) = start(&plant, &["--pattern", "a/+", "--pattern", "+/b"]);
    drop(Connection::accept(&listener, 5));
    let connection = Connection::accept(&listener, 5).admit(2);
    plant.logs("expire after 600 s");
    plant.logs("matches both `a/+` and `+/b`");
    drop(connection);
    for _ in 0..4 {
        drop(Connection::accept(&listener, 5));
    }
}

#[test]
fn a_broker_that_never_answers_version_5_gets_version_3() {
    let plant = Plant::new();
    let (listener, _ingress) = start(&plant, &[]);
    for _ in 0..3 {
        drop(Connection::accept(&listener, 5));
    }
    let mut connection = Connection::accept(&listener, 4);
    connection.send(CONNACK, &[0, 0]);
    plant.logs("3.1.1 is used");
}

#[test]
fn a_read_only_account_asks_for_one_rebirth_and_takes_qos_2() {
    let plant = Plant::new();
    let (listener, _ingress) = start(&plant, &[]);
    let mut connection = Connection::accept(&listener, 5).admit(1);
    connection.send(PUBLISH, b"\0\x11spBv1.0/g/NDATA/a\0\x18\x01");
    connection.expect(PUBLISH);
    connection.send(0xe0, &[0x87, 0]);
    let mut connection = Connection::accept(&listener, 5).admit(1);
    plant.logs("--no-rebirth");
    // Another request would come between PUBREC and PUBCOMP.
    connection.send(PUBLISH | 4, b"\0\x11spBv1.0/g/NDATA/b\0\x09\0\x18\x01");
    assert_eq!(connection.expect(0x50), [0, 9]);
    connection.send(0x62, &[0, 9]);
    assert_eq!(connection.expect(0x70), [0, 9]);
}

//! How the MQTT ingress copes with habits of hosted brokers that mosquitto lacks. The tests play
//! the broker, packet by packet, on the port of a [`Plant`].

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use tidewire_tests::{Child, TIMEOUT, wait_for};

use super::Plant;

// The first byte of each kind of packet.
const CONNECT: u8 = 0x10;
const CONNACK: u8 = 0x20;
const PUBLISH: u8 = 0x30;
const PUBLISH_QOS_2: u8 = PUBLISH | 4;
const PUBREC: u8 = 0x50;
const PUBREL: u8 = 0x62;
const PUBCOMP: u8 = 0x70;
const SUBSCRIBE: u8 = 0x82;
const SUBACK: u8 = 0x90;
const DISCONNECT: u8 = 0xe0;

// The protocol levels, and where the body of a CONNECT has them.
const MQTT_3_1_1: u8 = 4;
const MQTT_5: u8 = 5;
const LEVEL_OFFSET: usize = 6;

const SESSION_EXPIRY_PROPERTY: u8 = 0x11;
const NOT_AUTHORIZED: u8 = 0x87;

/// The broker's end of a connection. All packets are shorter than 128 bytes, so their length takes
/// one byte.
struct Connection(TcpStream);

impl Connection {
    /// Accepts the ingress and reads its CONNECT, which must have this protocol level.
    fn accept(listener: &TcpListener, level: u8) -> Self {
        let (stream, _) = wait_for("the ingress connects", || listener.accept().ok());
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        let mut connection = Self(stream);
        assert_eq!(connection.expect_packet(CONNECT)[LEVEL_OFFSET], level);
        connection
    }

    /// Reads the next packet, which must be of this kind, and returns its body.
    fn expect_packet(&mut self, kind: u8) -> Vec<u8> {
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
        // The body: session present, success, and 5 bytes of properties (600 s is 2 * 256 + 88).
        self.send(CONNACK, &[1, 0, 5, SESSION_EXPIRY_PROPERTY, 0, 0, 2, 88]);
        for _ in 0..filters {
            let request = self.expect_packet(SUBSCRIBE);
            // The body: the request's packet id, no properties, and QoS 1.
            self.send(SUBACK, &[request[0], request[1], 0, 1]);
        }
        self
    }
}

/// Listens on the broker's port, and starts an ingress without waiting for any line of its log.
fn listen_and_start_ingress(plant: &Plant, options: &[&str]) -> (TcpListener, Child) {
    let listener = TcpListener::bind(("127.0.0.1", plant.port)).unwrap();
    listener.set_nonblocking(true).unwrap();
    (listener, plant.spawn_until_logged(plant.ingress_command(&plant.url(""), options), ""))
}

#[test]
fn limits_are_reported_and_closed_connections_keep_version_5() {
    let plant = Plant::without_broker();
    let (listener, _ingress) =
        listen_and_start_ingress(&plant, &["--pattern", "a/+", "--pattern", "+/b"]);

    drop(Connection::accept(&listener, MQTT_5));
    let connection = Connection::accept(&listener, MQTT_5).admit(2);
    plant.await_log("expire after 600 s");
    plant.await_log("matches both `a/+` and `+/b`");

    drop(connection);
    for _ in 0..4 {
        drop(Connection::accept(&listener, MQTT_5));
    }
}

#[test]
fn a_broker_that_never_answers_version_5_gets_version_3() {
    let plant = Plant::without_broker();
    let (listener, _ingress) = listen_and_start_ingress(&plant, &[]);

    for _ in 0..3 {
        drop(Connection::accept(&listener, MQTT_5));
    }

    let mut connection = Connection::accept(&listener, MQTT_3_1_1);
    connection.send(CONNACK, &[0, 0]);
    plant.await_log("3.1.1 is used");
}

#[test]
fn a_read_only_account_asks_for_one_rebirth_and_takes_qos_2() {
    let plant = Plant::without_broker();
    let (listener, _ingress) = listen_and_start_ingress(&plant, &[]);
    let mut connection = Connection::accept(&listener, MQTT_5).admit(1);

    // Sparkplug data of an unknown node makes the ingress request a rebirth, which the broker
    // forbids.
    connection.send(PUBLISH, b"\0\x11spBv1.0/g/NDATA/a\0\x18\x01");
    connection.expect_packet(PUBLISH);
    connection.send(DISCONNECT, &[NOT_AUTHORIZED, 0]);
    let mut connection = Connection::accept(&listener, MQTT_5).admit(1);
    plant.await_log("--no-rebirth");

    // Another unknown node sends data. A second request would come between PUBREC and PUBCOMP.
    let packet_id = [0, 9];
    connection.send(PUBLISH_QOS_2, b"\0\x11spBv1.0/g/NDATA/b\0\x09\0\x18\x01");
    assert_eq!(connection.expect_packet(PUBREC), packet_id);
    connection.send(PUBREL, &packet_id);
    assert_eq!(connection.expect_packet(PUBCOMP), packet_id);
}

//! A Mosquitto broker on loopback, and a device that publishes to it.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use super::fail;
use crate::BenchError;
use crate::flow::program::Program;
use crate::flow::rig::Rig;
use crate::port::free_port;

/// The table that the messages become: the first level of their topic.
pub const TABLE: &str = "kiln";
const TOPIC: &str = "kiln/one";
pub const HERTZ: u32 = 10;

/// A CONNECT of MQTT 3.1.1 with a clean session, no keep-alive and no client id.
const CONNECT: &[u8] = b"\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00";
const PUBLISH_AT_LEAST_ONCE: u8 = 0x32;
/// CONNACK and PUBACK both have this length.
const REPLY_BYTES: usize = 4;

pub struct Broker {
    _program: Program,
    port: u16,
}

/// It publishes until this is dropped.
pub struct Publisher {
    _keep_going: Sender<()>,
}

impl Broker {
    pub fn start(rig: &Rig<'_>, program: &Path) -> Result<Self, BenchError> {
        let port = free_port().map_err(fail)?;
        let settings = rig.scratch.join("mosquitto.conf");
        // A broker that changed from root to its own user would outlive a killed benchmark.
        let text = format!("listener {port} 127.0.0.1\nallow_anonymous true\nuser root\n");
        std::fs::write(&settings, text).map_err(fail)?;

        let mut command = rig.command(program);
        command.arg("-c").arg(settings);
        let mut program = Program::start("the broker", command, rig.scratch)?;
        rig.wait_for("the broker to listen", || {
            program.require_running()?;
            Ok(TcpStream::connect(("127.0.0.1", port)).ok())
        })?;
        Ok(Self { _program: program, port })
    }

    pub fn url(&self) -> String {
        format!("mqtt://127.0.0.1:{}/{TABLE}/#", self.port)
    }

    pub fn start_publisher(&self) -> Result<Publisher, BenchError> {
        let mut connection = TcpStream::connect(("127.0.0.1", self.port)).map_err(fail)?;
        exchange(&mut connection, CONNECT).map_err(fail)?;
        let (keep_going, dropped) = mpsc::channel();
        // If it fails, the benchmark finds that messages are missing.
        std::thread::spawn(move || publish_until(&dropped, connection));
        Ok(Publisher { _keep_going: keep_going })
    }
}

fn publish_until(dropped: &Receiver<()>, mut connection: TcpStream) -> io::Result<()> {
    let mut due = Instant::now();
    loop {
        exchange(&mut connection, &publish_packet())?;
        due += Duration::from_secs(1) / HERTZ;
        let pause = due.saturating_duration_since(Instant::now());
        if dropped.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
            return Ok(());
        }
    }
}

fn exchange(connection: &mut TcpStream, packet: &[u8]) -> io::Result<()> {
    connection.write_all(packet)?;
    connection.read_exact(&mut [0; REPLY_BYTES])
}

/// A message with six temperatures in about 100 bytes of JSON.
fn publish_packet() -> Vec<u8> {
    let fields: Vec<String> = (0..6)
        .map(|zone| format!("\"zone{zone}\": {:.2}", rand::random_range(800.0..900.0)))
        .collect();
    let json = format!("{{{}}}", fields.join(", "));
    // Each message is acknowledged before the next, so all can have the same id.
    let packet_id = 1_u16.to_be_bytes();
    let topic_length = (TOPIC.len() as u16).to_be_bytes();
    let body = [&topic_length, TOPIC.as_bytes(), &packet_id, json.as_bytes()].concat();

    // A length below 128 takes one byte.
    [vec![PUBLISH_AT_LEAST_ONCE, body.len() as u8], body].concat()
}

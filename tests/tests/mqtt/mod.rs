//! Tests of `tidewire ingress` and `tidewire serve` as MQTT subscribers.
//!
//! This file has their fixture, [`Plant`]. A message goes from `mosquitto_pub` to the broker, from
//! there to the ingress, and as a row over the bus to a recorder, whose recording the tests query.

mod access;
mod faults;
mod hosted;
mod payloads;
mod serve;

use std::io::Write;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;
use tidewire_skip::venv;
use tidewire_tests::{Child, cli, free_port, query, scratch, text, tidewire, until};

/// The program as `deploy/setup.sh` has unpacked it, or else the system's.
fn program(folder: &str, name: &str) -> Command {
    let unpacked = venv().join("programs").join(folder).join(name);
    Command::new(if unpacked.exists() { unpacked } else { ["/usr", folder, name].iter().collect() })
}

/// The surroundings of one test: a broker on a free port, a free DDS domain, and a folder for all
/// files.
struct Plant {
    dir: TempDir,
    port: u16,
    domain: String,
    broker: Option<Child>,
}

impl Plant {
    /// Returns a plant whose broker is not running yet.
    fn new() -> Self {
        let domain = tidewire_bus::testing::free_domain().to_string();
        Self { dir: scratch(), port: free_port(), domain, broker: None }
    }

    /// Returns a plant with a running broker that admits everyone.
    fn started() -> Self {
        let mut plant = Self::new();
        plant.start_broker("allow_anonymous true");
        plant
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    /// `settings` are lines of mosquitto.conf; its files are relative to the plant's folder.
    fn start_broker(&mut self, settings: &str) {
        let common = "user root\npersistence true\nmax_queued_messages 0\nlog_dest none";
        let config = format!("{common}\nlistener {} 127.0.0.1\n{settings}\n", self.port);
        std::fs::write(self.path("mosquitto.conf"), config).unwrap();

        let mut command = program("sbin", "mosquitto");
        command.args(["-c", "mosquitto.conf"]).current_dir(self.dir.path());
        self.broker = Some(Child::spawn(&mut command));
        until("mosquitto listens", || TcpStream::connect(("127.0.0.1", self.port)).is_ok());
    }

    fn stop_broker(&mut self) {
        self.broker.take().unwrap().stop(libc::SIGTERM);
    }

    fn url(&self, filter: &str) -> String {
        format!("mqtt://127.0.0.1:{}/{filter}", self.port)
    }

    /// Runs `mosquitto_pub` with QoS 1 until the broker has everything. Among `args`, `-s` sends
    /// `input` as one message, `-l` sends a message for each line, and `-r` retains the message.
    fn publish(&self, topic: &str, args: &[&str], input: &[u8]) {
        let mut command = program("bin", "mosquitto_pub");
        command.args(["-h", "127.0.0.1", "-p", &self.port.to_string(), "-q", "1", "-t", topic]);
        command.args(args).current_dir(self.dir.path());

        let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(input).unwrap();
        assert!(child.wait().unwrap().success(), "{command:?}");
    }

    /// Publishes one message.
    fn send(&self, topic: &str, payload: &str) {
        self.publish(topic, &["-s"], payload.as_bytes());
    }

    /// Returns the command of an ingress, whose buffer is in the default place below the plant's
    /// folder.
    fn ingress_command(&self, url: &str, args: &[&str]) -> Command {
        let mut command =
            tidewire(&["ingress", "--json", "--domain", &self.domain, "--listen", url]);
        command.args(args).env("XDG_STATE_HOME", self.path("state")).current_dir(self.dir.path());
        command
    }

    /// Starts an ingress that logs to the file `ingress.log`, and waits until that has `awaited`.
    fn spawn_until_logged(&self, mut command: Command, awaited: &str) -> Child {
        let log = std::fs::File::create(self.path("ingress.log")).unwrap();
        let child = Child::spawn(command.stderr(log));
        self.await_log(awaited);
        child
    }

    fn await_log(&self, words: &str) {
        until(&format!("the ingress says `{words}`"), || self.read("ingress.log").contains(words));
    }

    /// Starts an ingress, and waits until it has subscribed.
    fn start_ingress(&self, filter: &str, args: &[&str]) -> Child {
        self.spawn_until_logged(self.ingress_command(&self.url(filter), args), "subscribed to")
    }

    fn start_recorder(&self, args: &[&str]) -> Child {
        let mut command = tidewire(&["record", "--json", "--domain", &self.domain]);
        Child::spawn(command.args(args).arg("-d").arg(self.path("recording")))
    }

    fn query(&self, sql: &str) -> Value {
        query(&self.path("recording"), sql)
    }

    /// Waits until `SELECT {what}` is at least `count`.
    fn await_recorded(&self, what: &str, count: u64) {
        let dir = self.path("recording");
        let sql = format!("SELECT {what}");
        until(&format!("{what} is {count}"), || {
            let printed = cli(&["query", "-d", text(&dir), "--json", &sql]);
            let first_cell = |rows: Value| rows[0].as_object()?.values().next()?.as_u64();
            printed.code == Some(0) && first_cell(printed.json()) >= Some(count)
        });
    }
}

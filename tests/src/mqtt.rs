//! The fixture of the tests of MQTT, [`Plant`].
//!
//! A message goes from `mosquitto_pub` to the broker, from there to the ingress, and as a row over
//! the bus to a recorder, whose recording the tests read.

use std::collections::BTreeSet;
use std::io::Write;
use std::net::TcpStream;
use std::ops::Range;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;
use tidewire_skip::venv;

use crate::{Child, free_port, recorded, scratch, tidewire, until};

/// The program as `deploy/setup.sh` has unpacked it, or else the system's.
pub fn program(folder: &str, name: &str) -> Command {
    let unpacked = venv().join("programs").join(folder).join(name);
    Command::new(if unpacked.exists() { unpacked } else { ["/usr", folder, name].iter().collect() })
}

/// The surroundings of one test: a broker on a free port, a free DDS domain, and a folder for all
/// files.
pub struct Plant {
    pub dir: TempDir,
    pub port: u16,
    pub domain: String,
    broker: Option<Child>,
}

impl Plant {
    /// Returns a plant whose broker is not running yet.
    pub fn without_broker() -> Self {
        let domain = tidewire_bus::testing::free_domain().to_string();
        Self { dir: scratch(), port: free_port(), domain, broker: None }
    }

    /// Returns a plant with a running broker that admits everyone.
    pub fn started() -> Self {
        let mut plant = Self::without_broker();
        plant.start_broker("allow_anonymous true");
        plant
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    /// `settings` are lines of mosquitto.conf; its files are relative to the plant's folder.
    pub fn start_broker(&mut self, settings: &str) {
        let common = "user root\npersistence true\nmax_queued_messages 0\nlog_dest none";
        let config = format!("{common}\nlistener {} 127.0.0.1\n{settings}\n", self.port);
        std::fs::write(self.path("mosquitto.conf"), config).unwrap();

        let mut command = program("sbin", "mosquitto");
        command.args(["-c", "mosquitto.conf"]).current_dir(self.dir.path());
        self.broker = Some(Child::spawn(&mut command));
        until("mosquitto listens", || TcpStream::connect(("127.0.0.1", self.port)).is_ok());
    }

    pub fn stop_broker(&mut self) {
        self.broker.take().unwrap().stop(libc::SIGTERM);
    }

    pub fn url(&self, filter: &str) -> String {
        format!("mqtt://127.0.0.1:{}/{filter}", self.port)
    }

    /// Runs `mosquitto_pub` with QoS 1 until the broker has everything. Among `args`, `-s` sends
    /// `input` as one message, `-l` sends a message for each line, and `-r` retains the message.
    pub fn publish(&self, topic: &str, args: &[&str], input: &[u8]) {
        let mut command = program("bin", "mosquitto_pub");
        command.args(["-h", "127.0.0.1", "-p", &self.port.to_string(), "-q", "1", "-t", topic]);
        command.args(args).current_dir(self.dir.path());

        let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(input).unwrap();
        assert!(child.wait().unwrap().success(), "{command:?}");
    }

    /// Publishes one message.
    pub fn send(&self, topic: &str, payload: &str) {
        self.publish(topic, &["-s"], payload.as_bytes());
    }

    /// Returns the command of an ingress, whose buffer is in the default place below the plant's
    /// folder.
    pub fn ingress_command(&self, url: &str, args: &[&str]) -> Command {
        let mut command =
            tidewire(&["ingress", "--json", "--domain", &self.domain, "--listen", url]);
        command.args(args).env("XDG_STATE_HOME", self.path("state")).current_dir(self.dir.path());
        command
    }

    /// Starts an ingress that logs to the file `ingress.log`, and waits until that has `awaited`.
    pub fn spawn_until_logged(&self, mut command: Command, awaited: &str) -> Child {
        let log = std::fs::File::create(self.path("ingress.log")).unwrap();
        let child = Child::spawn(command.stderr(log));
        self.await_log(awaited);
        child
    }

    pub fn await_log(&self, words: &str) {
        until(&format!("the ingress says `{words}`"), || self.read("ingress.log").contains(words));
    }

    /// Starts an ingress, and waits until it has subscribed.
    pub fn start_ingress(&self, filter: &str, args: &[&str]) -> Child {
        self.spawn_until_logged(self.ingress_command(&self.url(filter), args), "subscribed to")
    }

    pub fn start_recorder(&self, args: &[&str]) -> Child {
        let mut command = tidewire(&["record", "--json", "--domain", &self.domain]);
        Child::spawn(command.args(args).arg("-d").arg(self.path("recording")))
    }

    /// The [rows](recorded::rows) of a table in the plant's recording.
    pub fn rows(&self, table: &str) -> Vec<Value> {
        recorded::rows(&self.path("recording"), table)
    }

    /// Waits until a table has at least `count` rows.
    pub fn await_rows(&self, table: &str, count: u64) {
        self.await_rows_where(table, count, |_| true);
    }

    /// Waits until a table has at least `count` rows that `accept` matches.
    pub fn await_rows_where(&self, table: &str, count: u64, accept: impl Fn(&Value) -> bool) {
        until(&format!("{table} has {count} such rows"), || {
            self.rows(table).into_iter().filter(&accept).count() as u64 >= count
        });
    }

    /// Publishes numbered trades. All have one time, so that only an event table keeps them, and
    /// would show any duplicate.
    pub fn send_trades(&self, numbers: Range<u64>) {
        let lines: String =
            numbers.map(|n| format!("{{\"ts\": 1777636800, \"n\": {n}}}\n")).collect();
        self.publish("trades", &["-l"], lines.as_bytes());
    }

    /// Waits until `count` different trades are recorded.
    pub fn await_distinct_trades(&self, count: u64) {
        until(&format!("{count} different trades are recorded"), || {
            let numbers: BTreeSet<_> =
                self.rows("trades").iter().map(|row| row["n"].as_u64()).collect();
            numbers.len() as u64 >= count
        });
    }

    pub fn assert_each_trade_once_in_order(&self, count: u64) {
        self.await_distinct_trades(count);
        let rows = self.rows("trades");
        let numbers = rows.iter().map(|row| row["n"].as_u64().unwrap());
        let first_misplaced = numbers.zip(0..).find(|(found, expected)| found != expected);
        assert_eq!(first_misplaced, None);
        assert_eq!(rows.len() as u64, count);
    }
}

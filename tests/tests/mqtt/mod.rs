//! The ingress as a subscriber of mosquitto.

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

/// A broker, a domain and a folder.
struct Plant {
    dir: TempDir,
    port: u16,
    domain: String,
    broker: Option<Child>,
}

impl Plant {
    /// The broker is not running yet.
    fn new() -> Self {
        let domain = tidewire_bus::testing::free_domain().to_string();
        Self { dir: scratch(), port: free_port(), domain, broker: None }
    }

    fn started() -> Self {
        let mut plant = Self::new();
        plant.start_broker("allow_anonymous true");
        plant
    }

    fn at(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.at(name)).unwrap_or_default()
    }

    /// `settings` are lines of mosquitto.conf; its files are relative to the plant's folder.
    fn start_broker(&mut self, settings: &str) {
        let common = "user root\npersistence true\nmax_queued_messages 0\nlog_dest none";
        let config = format!("{common}\nlistener {} 127.0.0.1\n{settings}\n", self.port);
        std::fs::write(self.at("mosquitto.conf"), config).unwrap();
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

    /// Runs mosquitto_pub with QoS 1 until the broker has everything.
    fn publish(&self, topic: &str, args: &[&str], input: &[u8]) {
        let mut command = program("bin", "mosquitto_pub");
        command.args(["-h", "127.0.0.1", "-p", &self.port.to_string(), "-q", "1", "-t", topic]);
        command.args(args).current_dir(self.dir.path());
        let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(input).unwrap();
        assert!(child.wait().unwrap().success(), "{command:?}");
    }

    fn send(&self, topic: &str, payload: &str) {
        self.publish(topic, &["-s"], payload.as_bytes());
    }

    /// Its buffer is in the default place, below the plant's folder.
    fn ingress_command(&self, url: &str, args: &[&str]) -> Command {
        let mut command =
            tidewire(&["ingress", "--json", "--domain", &self.domain, "--listen", url]);
        command.args(args).env("XDG_STATE_HOME", self.at("state")).current_dir(self.dir.path());
        command
    }

    /// Its standard error is the file `ingress.log`.
    fn spawn(&self, mut command: Command, awaited: &str) -> Child {
        let log = std::fs::File::create(self.at("ingress.log")).unwrap();
        let child = Child::spawn(command.stderr(log));
        self.logs(awaited);
        child
    }

    fn logs(&self, words: &str) {
        until(&format!("the ingress says `{words}`"), || self.read("ingress.log").contains(words));
    }

    fn ingress(&self, filter: &str, args: &[&str]) -> Child {
        self.spawn(self.ingress_command(&self.url(filter), args), "subscribed to")
    }

    fn recorder(&self, args: &[&str]) -> Child {
        let mut command = tidewire(&["record", "--json", "--domain", &self.domain]);
        Child::spawn(command.args(args).arg("-d").arg(self.at("recording")))
    }

    fn query(&self, sql: &str) -> Value {
        query(&self.at("recording"), sql)
    }

    /// Waits until `SELECT {what}` is at least `count`.
    fn records(&self, what: &str, count: u64) {
        let (dir, sql) = (self.at("recording"), format!("SELECT {what}"));
        until(&format!("{what} is {count}"), || {
            let printed = cli(&["query", "-d", text(&dir), "--json", &sql]);
            let first = |rows: Value| rows[0].as_object()?.values().next()?.as_u64();
            printed.code == Some(0) && first(printed.json()) >= Some(count)
        });
    }
}

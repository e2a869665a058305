//! Recorders of a cluster, each a process of its own.
//!
//! A [`Node`] can be killed and started again. Threads that act as its clients share an
//! [`Endpoint`].

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use serde_json::Value;

use crate::{
    CommandOutput, Mesh, Namespace, Server, binary, free_address, free_port, text, tidewire,
    wait_for,
};

/// The secret with which the recorders of every test cluster authenticate each other.
pub const SECRET: &str = "of the tests";

/// libfaketime, which offsets a program's clock by the amount given in a file.
pub const FAKETIME_LIBRARY: &str = if cfg!(target_arch = "aarch64") {
    "/usr/lib/aarch64-linux-gnu/faketime/libfaketimeMT.so.1"
} else {
    "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1"
};

/// Runs a command that connects to the cluster.
pub fn with_secret(args: &[&str]) -> CommandOutput {
    CommandOutput::of(tidewire(args).env("TIDEWIRE_CLUSTER_SECRET", SECRET))
}

/// A recorder, and where it runs.
pub struct Node<'a> {
    /// The recorder's network namespace; `None` stands for this host.
    pub host: Option<&'a Namespace>,
    pub dir: PathBuf,
    pub options: Vec<String>,
    /// The file with its clock offset.
    pub clock: Option<PathBuf>,
    /// The recorder's HTTP address, as of its last start.
    pub http: String,
    /// The recorder's process, while it runs.
    pub server: Option<Server>,
}

impl<'a> Node<'a> {
    /// Starts `tidewire serve` with these options.
    pub fn started(host: Option<&'a Namespace>, dir: PathBuf, options: &[&str]) -> Self {
        let options = options.iter().map(|option| (*option).to_owned()).collect();
        let mut node = Self { host, dir, options, clock: None, http: String::new(), server: None };
        node.start();
        node
    }

    /// Starts the recorder. For a rolling upgrade, `TIDEWIRE_CLUSTER_FROM` names the program of
    /// another release, which is used only while the recorder has no folder.
    pub fn start(&mut self) {
        let program = match std::env::var_os("TIDEWIRE_CLUSTER_FROM") {
            Some(other_release) if !self.dir.exists() => PathBuf::from(other_release),
            _ => binary(),
        };
        self.start_program(&program);
    }

    pub fn start_program(&mut self, program: &Path) {
        let mut command = match self.host {
            Some(host) => host.command(program),
            None => Command::new(program),
        };
        command.args(["serve", "--json", "-d", text(&self.dir)]).args(&self.options);
        command.env("TIDEWIRE_CLUSTER_SECRET", SECRET);
        // Aggregates over a million rows are then distributed, although each replica has them all.
        command.env("TIDEWIRE_TEST_DISTRIBUTED_ROWS", "10000");
        if let Some(clock) = &self.clock {
            command.env("LD_PRELOAD", FAKETIME_LIBRARY).env("FAKETIME_TIMESTAMP_FILE", clock);
            command.env("FAKETIME_CACHE_DURATION", "1").env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        }

        let server = Server::start(&mut command);
        self.http = server.http.clone();
        self.server = Some(server);
    }

    /// The recorder's server, while it runs.
    pub fn web(&self) -> &Server {
        self.server.as_ref().expect("it runs")
    }

    /// The value of one of its options.
    pub fn option(&self, name: &str) -> &str {
        let index = self.options.iter().position(|option| option == name).expect(name);
        &self.options[index + 1]
    }

    pub fn signal(&self, signal: i32) {
        self.server.as_ref().unwrap().process.signal(signal);
    }

    pub fn kill(&mut self) {
        // It is killed when it is dropped.
        self.server = None;
    }

    pub fn endpoint(&self) -> Endpoint<'a> {
        Endpoint { host: self.host, http: self.http.clone(), is_up: AtomicBool::new(true) }
    }

    /// The single result of a query. A recorder that installs a snapshot from another one is
    /// briefly unavailable.
    pub fn influxql(&self, query: &str) -> Value {
        wait_for("the query succeeds", || self.endpoint().influxql(query).ok())
    }

    /// The values of each writer's rows, ascending.
    pub fn rows(&self) -> BTreeMap<String, Vec<u64>> {
        self.rows_by("writer")
    }

    /// The values in `load` for each value of a tag, ascending.
    pub fn rows_by(&self, tag: &str) -> BTreeMap<String, Vec<u64>> {
        let series = self.influxql(&format!("SELECT value FROM load GROUP BY {tag}"));
        let series = series.as_array().cloned().unwrap_or_default();
        let tag_and_values = |series: &Value| {
            let rows = series["values"].as_array().unwrap().iter();
            let mut rows: Vec<u64> = rows.map(|row| row[1].as_u64().unwrap()).collect();
            rows.sort_unstable();
            (series["tags"][tag].as_str().unwrap().to_owned(), rows)
        };
        series.iter().map(tag_and_values).collect()
    }
}

/// A recorder's HTTP endpoint. While the recorder is down another program may have its port, so
/// clients do not write to it.
pub struct Endpoint<'a> {
    pub host: Option<&'a Namespace>,
    pub http: String,
    pub is_up: AtomicBool,
}

impl Endpoint<'_> {
    /// Runs `work` in the network namespace of the recorder's host.
    pub fn on_host<R: Send>(&self, work: impl FnOnce() -> R + Send) -> R {
        match self.host {
            Some(host) => host.enter(work),
            None => work(),
        }
    }

    /// The status of the cluster, or null.
    pub fn status(&self) -> Value {
        let response =
            self.on_host(|| Server::client(&self.http).get("/api/v1/cluster", &[("", "")]));
        serde_json::from_slice(&response.unwrap_or_default().1).unwrap_or_default()
    }

    /// The series in the first result of a query, or null.
    pub fn influxql(&self, query: &str) -> io::Result<Value> {
        let params = [("q", query), ("db", "tidewire"), ("epoch", "ns")];
        let (_, body) = self.on_host(|| Server::client(&self.http).post("/query", &params, b""))?;
        let mut response: Value = serde_json::from_slice(&body)?;
        Ok(response["results"][0]["series"].take())
    }

    /// Writes a line with an idempotency key, and returns whether it was acknowledged.
    pub fn write(&self, key: &str, line: &str) -> bool {
        self.on_host(|| self.send_write(key, line).unwrap_or(false))
    }

    /// The timeouts are short, so that a client soon moves on from a recorder that is cut off.
    fn send_write(&self, key: &str, line: &str) -> io::Result<bool> {
        let http = &self.http;
        let address = http.parse().map_err(io::Error::other)?;
        let mut stream = TcpStream::connect_timeout(&address, Duration::from_secs(1))?;
        stream.set_read_timeout(Some(Duration::from_secs(2)))?;
        write!(
            stream,
            "POST /write?db=tidewire HTTP/1.1\r\nhost: {http}\r\nconnection: close\r\n\
             idempotency-key: {key}\r\ncontent-length: {}\r\n\r\n{line}",
            line.len()
        )?;

        let mut status = [0; "HTTP/1.1 204".len()];
        stream.read_exact(&mut status)?;
        Ok(status.ends_with(b"204"))
    }
}

/// Starts a recorder in each of `dirs`, on the hosts of a mesh or all on this host. The others join
/// the first, which this does not wait for.
pub fn cluster<'a>(
    mesh: Option<&'a Mesh>,
    dirs: &[impl AsRef<Path>],
    common_options: &[&str],
) -> Vec<Node<'a>> {
    let address = |index: usize| match mesh {
        Some(_) => format!("{}:9001", Mesh::address(index)),
        None => free_address(),
    };
    let addresses: Vec<String> = (0..dirs.len()).map(address).collect();

    let mut nodes = Vec::new();
    for (index, address) in addresses.iter().enumerate() {
        let http = format!("127.0.0.1:{}", if mesh.is_some() { 8080 } else { free_port() });
        let mut options = vec!["--http", &http, "--cluster", address];
        options.extend(common_options);
        if index > 0 {
            options.extend(["--join", &addresses[0]]);
        }
        let host = mesh.map(|mesh| &mesh.hosts[index]);
        nodes.push(Node::started(host, dirs[index].as_ref().join("recording"), &options));
    }
    nodes
}

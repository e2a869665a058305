//! Ingress from programs without a Tidewire library: the clients of docs/reference/ingress.md, line
//! protocol and UDP.

use std::io::Write;
use std::net::UdpSocket;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;
use tidewire_tests::{Child, CommandOutput, cli, free_port, recorded, root, text, tidewire, until};

/// A recorder and an ingress, as two processes on a domain of their own. The ingress listens on the
/// Unix sockets `frames` and `lines`, and on a UDP port.
struct Site {
    dir: TempDir,
    recorder: Child,
    ingress: Child,
    udp: u16,
}

impl Site {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let domain = tidewire_bus::testing::free_domain().to_string();
        let path_of = |name: &str| dir.path().join(name);
        let recording = path_of("recording");
        let mut record = tidewire(&["record", "--json", "--name", "recorder", "--domain", &domain]);
        let recorder = Child::spawn(record.arg("-o").arg(&recording));

        let udp = free_port();
        let mut ingress =
            tidewire(&["ingress", "--json", "--wait-for", "recorder", "--domain", &domain]);
        ingress.args(["--listen", &format!("unix://{}", path_of("frames").display())]);
        ingress.args(["--listen", &format!("line+unix://{}", path_of("lines").display())]);
        ingress.args(["--listen", &format!("udp://127.0.0.1:{udp}")]);
        let site = Self { recorder, ingress: Child::spawn(&mut ingress), udp, dir };
        until("the ingress listens", || UnixStream::connect(site.path_of("lines")).is_ok());
        site
    }

    fn path_of(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// The number of recorded rows of a topic or a table that `accept` matches.
    fn count(&self, name: &str, accept: impl Fn(&Value) -> bool) -> usize {
        recorded::rows(&self.path_of("recording"), name).into_iter().filter(accept).count()
    }

    /// Stops both processes, and returns the report of the ingress and the folder.
    fn finish(mut self) -> (Value, TempDir) {
        let report = self.ingress.finish(libc::SIGINT);
        self.recorder.finish(libc::SIGINT);
        (report, self.dir)
    }
}

/// The first fenced block of a language in docs/reference/ingress.md.
fn documented_example(language: &str) -> String {
    let page = std::fs::read_to_string(root().join("docs/reference/ingress.md")).unwrap();
    let open = format!("```{language}\n");
    let block = page.split(&open).nth(1).and_then(|rest| rest.split("\n```").next());
    block.unwrap_or_else(|| panic!("no {language} example")).to_owned() + "\n"
}

fn write_file(path: &Path, content: &str) {
    std::fs::write(path, content).unwrap();
}

/// The manual's Python client sends ten temperatures.
fn run_python_client(site: &Site) {
    let socket = site.path_of("frames");
    let script = site.path_of("client.py");
    write_file(&script, &documented_example("python"));
    let printed = CommandOutput::of(Command::new("python3").arg(&script).arg(&socket)).succeeds();
    assert_eq!(
        printed.out.lines().filter(|line| line.ends_with("written")).count(),
        10,
        "{printed}"
    );
}

/// The manual's C client sends ten temperatures.
fn run_c_client(site: &Site) {
    let source = site.path_of("client.c");
    let program = site.path_of("client");
    write_file(&source, &documented_example("c"));
    let mut compiler = Command::new("cc");
    compiler.args(["-Wall", "-Wextra", "-Werror", "-o"]).arg(&program).arg(&source);
    CommandOutput::of(&mut compiler).succeeds();

    let printed = CommandOutput::of(Command::new(&program).arg(site.path_of("frames"))).succeeds();
    assert!(printed.err.is_empty(), "nothing to complain about: {printed}");
}

/// Sends 20 rows of `oven`, and asserts that none is refused.
fn send_lines(site: &Site) {
    let mut lines = UnixStream::connect(site.path_of("lines")).unwrap();
    for i in 0..20 {
        writeln!(lines, "oven,host=a heat={i}.5,on=true {}", 1_700_000_000_000_000_000_i64 + i)
            .unwrap();
    }
    lines.shutdown(std::net::Shutdown::Write).unwrap();

    let mut printed = String::new();
    std::io::Read::read_to_string(&mut lines, &mut printed).unwrap();
    assert_eq!(printed, "");
}

/// Sends ten temperatures over UDP, and one datagram that is no frame.
fn send_datagrams(site: &Site) {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    // In CDR: the header, the point "kiln" with its length, padding, and the temperature.
    let payload = [b"\0\x01\0\0\x05\0\0\0kiln\0", &[0; 7][..], &50.0_f64.to_le_bytes()].concat();
    let mut frame = Vec::new();
    tidewire_ingress::frame::Frame {
        topic: "temperature",
        type_name: "tidewire::sensor::Temperature",
        payload: &payload,
        ..Default::default()
    }
    .encode(&mut frame)
    .unwrap();

    for _ in 0..10 {
        socket.send_to(&frame, ("127.0.0.1", site.udp)).unwrap();
    }
    socket.send_to(b"noise", ("127.0.0.1", site.udp)).unwrap();
}

#[test]
fn the_documented_clients_and_lines_and_datagrams_are_recorded() {
    let site = Site::new();

    run_python_client(&site);
    run_c_client(&site);
    send_lines(&site);
    send_datagrams(&site);

    until("30 temperatures are recorded", || site.count("temperature", |_| true) == 30);
    until("20 rows are recorded", || site.count("oven", |_| true) == 20);
    let is_hot =
        |row: &Value| row["heat"].as_f64() > Some(9.0) && row["on"] == true && row["host"] == "a";
    assert_eq!(site.count("oven", is_hot), 11);
    let is_oven = |row: &Value| row["point"] == "oven" && row["celsius"].as_f64() >= Some(185.0);
    assert_eq!(site.count("temperature", is_oven), 10);

    let (report, _dir) = site.finish();
    assert_eq!(report["topics"]["temperature"]["written"], 30, "{report}");
    assert_eq!(report["topics"]["oven"]["written"], 20, "{report}");
    let frames = &report["details"]["endpoints"][0];
    assert_eq!(frames["rejected"], serde_json::json!({}), "{report}");
    let udp = &report["details"]["endpoints"][2];
    assert_eq!(udp["rejected"]["malformed"], 1, "{report}");
    assert_eq!(udp["datagrams"], 11, "{report}");
    assert!(udp["rung"].as_str().is_some_and(|rung| rung.starts_with("busy-poll")), "{report}");
}

/// Under the launcher, the sample counts match from the first sample on.
#[test]
fn the_sample_counts_of_a_launched_ingress_match() {
    let dir = tempfile::tempdir().unwrap();
    let domain = tidewire_bus::testing::free_domain();
    let file = dir.path().join("plant.yaml");
    let socket = dir.path().join("in.sock");
    let client = root().join("tests/interop/lines_client.py");
    write_file(
        &file,
        &format!(
            "sites: {{plant: {{domain: {domain}, namespace: north}}}}\nnodes:\n  \
               recorder: {{kind: record, site: plant}}\n  \
               intake:\n    kind: ingress\n    site: plant\n    needs: recorder\n    \
                 params: {{listen: [\"line+unix://{}\"]}}\n  \
               client:\n    run: [python3, {client:?}, {socket:?}]\n    site: plant\n    needs: intake\n",
            socket.display()
        ),
    );
    let output = dir.path().join("run");
    let file = text(&file);
    cli(&["check", file]).succeeds();

    let mut launcher =
        Child::spawn(&mut tidewire(&["up", file, "--for", "0", "--json", "-o", text(&output)]));
    let recording = output.join("plant");
    until("all lines are recorded", || recorded::count(&recording, "north/level") >= 500);
    let summary = launcher.finish(libc::SIGINT);

    let topics = summary["topics"].as_array().unwrap();
    let level =
        topics.iter().find(|topic| topic["topic"] == "north/level").expect("under its namespace");
    for column in ["written", "received", "recorded", "queried"] {
        assert_eq!(level[column], 500, "{summary}");
    }
}

#[test]
fn usage_errors_are_reported_before_anything_starts() {
    for (args, words) in [
        (
            &["--listen", "tcp://1.2.3.4:5"][..],
            &["tcp is not a supported transport", "udp://ADDRESS:PORT"][..],
        ),
        (&["--listen", "unix:///tmp/x", "--mode", "999"], &["mode", "three octal digits"]),
        (&["--listen", "unix:///tmp/x", "--map", "pump"], &["--map pump", "MEASUREMENT=TYPE"]),
        (&["--listen", "udp://127.0.0.1:0", "--source", "lan"], &["sources", "10.1.0.0/16"]),
        (&[], &["--listen"]),
    ] {
        cli(&[&["ingress"], args].concat()).fails_with(2, words);
    }

    // A valid endpoint that cannot be bound is a failure, not a usage error.
    let taken = UdpSocket::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let endpoint = format!("udp://{address}");
    let domain = tidewire_bus::testing::free_domain().to_string();
    cli(&["ingress", "--domain", &domain, "--listen", &endpoint])
        .fails_with(1, &[&address, "port free"]);
    let args = ["ingress", "--domain", &domain, "--listen", "unix:///no/such/folder/in.sock"];
    cli(&args).fails_with(1, &["/no/such/folder/in.sock", "does the folder exist"]);
}

/// The XDP program is detached when the process that attached it ends, even by SIGKILL.
#[test]
fn a_killed_ingress_leaves_nothing_on_its_interface() {
    let pair = match tidewire_ingress::testing::Pair::new() {
        Ok(pair) => pair,
        Err(error) => return tidewire_skip::skip!("{error}"),
    };
    let link_details = || {
        let show = || Command::new("ip").args(["-d", "link", "show", "va"]).output();
        String::from_utf8_lossy(&pair.here.run(show).unwrap().stdout).into_owned()
    };
    assert!(!link_details().contains("xdp"), "{}", link_details());

    let domain = tidewire_bus::testing::free_domain().to_string();
    let mut ingress =
        tidewire(&["ingress", "--domain", &domain, "--listen", "udp://10.9.0.1:7500"]);
    let ingress = pair.here.run(move || Child::spawn(&mut ingress));
    let start = Instant::now();
    while !link_details().contains("xdp") {
        if start.elapsed() > Duration::from_secs(20) {
            return tidewire_skip::skip!("AF_XDP does not work here");
        }
        std::thread::sleep(Duration::from_millis(20));
    }

    ingress.signal(libc::SIGKILL);
    until("the XDP program is detached", || !link_details().contains("xdp"));
}

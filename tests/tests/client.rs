//! Writing to a remote server with store-and-forward: the client crate, `tidewire write`,
//! `tidewire ingress --server`.
//!
//! A buffer is a folder in which lines wait until a server has stored them. Most tests choose an
//! address first and start the server there later, so that it is unreachable in between.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};
use tidewire_client::{Buffer, BufferOptions, Client, ClientOptions};
use tidewire_skip::ChildProgram;
use tidewire_tests::{
    Child, CommandOutput, Server, SmallDisk, TIMEOUT, cli, free_address, query, scratch, text,
    tidewire, until,
};

/// The number of threads that push lines in a client process.
const WRITERS: usize = 10;

/// The number of client processes that are started and killed, one after the other.
const ROUNDS: usize = 6;

fn open_buffer(dir: &Path, http: &str) -> Buffer {
    let url = format!("http://{http}");
    let client = Client::new(ClientOptions { server: url, ..ClientOptions::default() }).unwrap();
    let gather = Duration::from_millis(5);
    Buffer::open(dir, client, BufferOptions { gather, ..BufferOptions::default() }).unwrap()
}

/// A writer's line, with a time and without one.
fn numbered_lines(writer: usize, number: u64) -> String {
    let time = 1_700_000_000_000_000_000 + number * 1_000;
    format!("timed,writer={writer} n={number}i {time}\nuntimed,writer={writer},n={number} one=1i\n")
}

/// The child process of the next test: ten threads push lines, and print those that the buffer
/// accepted.
fn push_until_killed() {
    let dir = std::env::var_os("TIDEWIRE_TEST_BUFFER").unwrap();
    let http = std::env::var("TIDEWIRE_TEST_SERVER").unwrap();
    let begin: u64 = std::env::var("TIDEWIRE_TEST_BEGIN").unwrap().parse().unwrap();
    let buffer = open_buffer(dir.as_ref(), &http);
    std::thread::scope(|scope| {
        for writer in 0..WRITERS {
            let buffer = &buffer;
            scope.spawn(move || {
                for number in begin..u64::MAX {
                    buffer.push(numbered_lines(writer, number)).unwrap();
                    println!("pushed {writer} {number}");
                    std::thread::sleep(Duration::from_micros(500));
                }
            });
        }
    });
}

/// The lines that the client processes have reported as accepted by the buffer.
#[derive(Default)]
struct PushedLines {
    by_writer: BTreeMap<usize, Vec<u64>>,
    /// The number at which the next process starts.
    next_number: u64,
}

impl PushedLines {
    fn note(&mut self, printed: &[String]) {
        for line in printed {
            let Some((_, output)) = line.split_once("pushed ") else { continue };
            let (writer, number) = output.split_once(' ').unwrap();
            let number = number.parse().unwrap();
            self.by_writer.entry(writer.parse().unwrap()).or_default().push(number);
            // The following number may have been pushed without being printed.
            self.next_number = self.next_number.max(number + 2);
        }
    }

    /// Waits until the client has printed more than `count` further lines.
    fn await_more(&mut self, client: &Child, count: usize) {
        let mut received = 0;
        until("lines are pushed", || {
            let printed = client.lines_so_far();
            self.note(&printed);
            received += printed.len();
            received > count
        });
    }

    /// `number` is the SQL expression for a line's number in `table`.
    fn assert_stored_once(&self, recording: &Path, table: &str, number: &str) {
        let sql = format!("SELECT CAST(writer AS BIGINT) AS writer, {number} AS n FROM {table}");
        let mut found = BTreeMap::<usize, Vec<u64>>::new();
        for row in query(recording, &sql).as_array().unwrap() {
            let writer = row["writer"].as_u64().unwrap() as usize;
            found.entry(writer).or_default().push(row["n"].as_u64().unwrap());
        }

        for (writer, numbers) in &mut found {
            numbers.sort_unstable();
            assert!(
                numbers.windows(2).all(|pair| pair[0] < pair[1]),
                "{table}: {writer} has duplicates"
            );
            let missing =
                self.by_writer[writer].iter().filter(|n| numbers.binary_search(n).is_err());
            assert_eq!(missing.count(), 0, "{table}: lines of {writer} are missing");
        }

        let acknowledged: usize = self.by_writer.values().map(Vec::len).sum();
        let stored: usize = found.values().map(Vec::len).sum();
        // Each writer of each process may have pushed one more line that it did not live to print.
        assert!(
            (acknowledged..=acknowledged + ROUNDS * WRITERS).contains(&stored),
            "{table}: {acknowledged} were acknowledged, {stored} are there"
        );
    }
}

#[test]
fn each_line_is_stored_exactly_once_when_client_or_server_is_killed() {
    let program = ChildProgram::new(push_until_killed);
    let dir = scratch();
    let http = free_address();
    let recording = dir.path().join("plant");
    let waiting = dir.path().join("waiting");
    let mut pushed = PushedLines::default();

    let mut running = None;
    for round in 0..ROUNDS {
        let mut client = program.command();
        client
            .env("TIDEWIRE_TEST_BUFFER", &waiting)
            .env("TIDEWIRE_TEST_SERVER", &http)
            .env("TIDEWIRE_TEST_BEGIN", pushed.next_number.to_string());
        let client = Child::spawn(&mut client);

        // The server is down, up, and down again. In every second round the client is killed while
        // the server is up.
        pushed.await_more(&client, 200);
        let server = running.take().unwrap_or_else(|| Server::serve_at(&recording, &http));
        pushed.await_more(&client, 600 + 300 * round);
        if round % 2 == 0 {
            server.process.signal(libc::SIGKILL);
            pushed.await_more(&client, 300);
        } else {
            running = Some(server);
        }
        client.signal(libc::SIGKILL);
        pushed.note(&client.rest(TIMEOUT));
    }
    drop(running);

    // What is still in the buffer goes to a last server.
    let _server = Server::serve_at(&recording, &http);
    let status = open_buffer(&waiting, &http).close(TIMEOUT).unwrap();
    assert_eq!(status.waiting_lines, 0, "{status:?}");
    assert_eq!(status.refused_lines, 0, "{status:?}");

    pushed.assert_stored_once(&recording, "timed", "n");
    pushed.assert_stored_once(&recording, "untimed", "CAST(n AS BIGINT)");
}

/// Sends lines to an ingress, and returns its replies: one for each line that it refuses.
fn send_lines(socket: &Path, lines: &str) -> String {
    let mut client = UnixStream::connect(socket).unwrap();
    client.write_all(lines.as_bytes()).unwrap();
    client.shutdown(Shutdown::Write).unwrap();
    let mut output = String::new();
    client.read_to_string(&mut output).unwrap();
    output
}

/// The number of rows in each table of the database `plant`.
fn row_counts(recording: &Path) -> Vec<Value> {
    let info = cli(&["info", text(recording), "--json"]).succeeds().json();
    let tables = info["tables"].as_array().unwrap().iter();
    // The server records what it has received in tables of its own.
    tables
        .filter(|table| table["database"] == "plant")
        .map(|table| table["rows"].clone())
        .collect::<Vec<_>>()
}

#[test]
fn an_ingress_buffers_lines_until_the_server_is_reachable() {
    let dir = scratch();
    let http = free_address();
    let path_of = |name: &str| dir.path().join(name);
    let socket = path_of("lines");
    let log = path_of("log");
    let listen = format!("line+unix://{}", socket.display());
    let url = format!("http://{http}");
    let start_ingress = || {
        let mut ingress = tidewire(&["ingress", "--json", "--listen", &listen]);
        ingress.args(["--listen", "line+udp://127.0.0.1:0", "--server", &url]);
        ingress.args(["--db", "plant", "--buffer", text(&path_of("waiting"))]);
        let ingress = Child::spawn(ingress.stderr(std::fs::File::create(&log).unwrap()));
        until("it listens", || UnixStream::connect(&socket).is_ok());
        ingress
    };

    // Without a server the lines wait, even beyond the end of the ingress.
    let mut ingress = start_ingress();
    assert_eq!(
        send_lines(&socket, "pump,site=oslo flow=1 1000000000\npump flow=2 2000000000\n"),
        ""
    );
    assert!(send_lines(&socket, "pump flow=\n").starts_with("error: line 1: column 11:"));
    until("it reports that the server is unreachable", || {
        std::fs::read_to_string(&log).unwrap().contains("connection refused")
    });
    let report = ingress.finish(libc::SIGINT);
    let stats = &report["details"]["server"];
    assert_eq!(stats["waiting_lines"], 2, "{report}");
    assert_eq!(stats["sent_lines"], 0, "{report}");
    assert!(stats["away"]["since"].is_i64(), "{report}");
    assert!(report["note"].as_str().unwrap().contains("2 wait (since 20"), "{report}");
    assert!(report["topics"].as_object().unwrap().is_empty(), "nothing is for the bus: {report}");

    // The next ingress sends them, together with a new one.
    let _server = Server::serve_at(&path_of("plant"), &http);
    let mut ingress = start_ingress();
    assert_eq!(send_lines(&socket, "pump flow=3 3000000000\n"), "");
    until("all rows are there", || row_counts(&path_of("plant")) == [3]);
    let report = ingress.finish(libc::SIGINT);
    let stats = &report["details"]["server"];
    assert_eq!(stats["waiting_lines"], 0, "{report}");
    assert_eq!(stats["sent_lines"], 3, "{report}");
}

#[test]
fn files_and_pipes_are_written_and_refused_lines_are_reported() {
    let dir = scratch();
    let server = Server::serve(&dir.path().join("plant"));
    let url = format!("http://{}", server.http);
    let good = dir.path().join("good.txt");
    let bad = dir.path().join("bad.txt");
    let many: String = (0..50_000).map(|n| format!("pump,unit={} n={n}i {n}\n", n % 7)).collect();
    std::fs::write(&good, many).unwrap();
    std::fs::write(&bad, "pump n=1i 70000\npump n=\npump n=true 1\npump text=\"two\nlines\" 70001")
        .unwrap();

    let output = cli(&["write", text(&good), "--server", &url, "--json"]).succeeds().json();
    let counts = json!({"server": url, "stored": 50_000, "refused": 0, "waiting": 0, "dropped": 0});
    assert_eq!(output, counts);

    // The second line has no value, and the third a value of another type.
    let output = cli(&["write", text(&bad), "--server", &url]).fails(1);
    assert!(output.out.contains("2 lines written to http://"), "{output}");
    output.stderr_contains(&[
        "bad.txt:2: column 8: ",
        "bad.txt:3: `n`: ",
        "error: 2 lines refused",
    ]);
    let count = "SELECT count(*) AS n FROM pump";
    assert_eq!(query(&dir.path().join("plant"), count)[0]["n"], 50_002);

    // From a pipe, with a buffer directory: the refused line is saved there.
    let waiting = dir.path().join("waiting");
    let mut write = tidewire(&["write", "--server", &url, "--buffer", text(&waiting), "--stamp"]);
    let mut child =
        write.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(b"valve open=t\nvalve open=f\nvalve open=\n").unwrap();
    let output = child.wait_with_output().unwrap();

    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(stderr.contains("refused.txt has the lines"), "{stderr}");
    assert!(
        std::fs::read_to_string(waiting.join("refused.txt")).unwrap().ends_with("\nvalve open=\n")
    );
    let count = "SELECT count(*) AS n FROM valve";
    assert_eq!(query(&dir.path().join("plant"), count)[0]["n"], 2, "each has a time of its own");
}

fn make_self_signed_certificate(cert: &Path, key: &Path) {
    let mut openssl = Command::new("openssl");
    openssl.args("req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=localhost".split(' '));
    openssl.args(["-addext", "subjectAltName=IP:127.0.0.1"]);
    openssl.args(["-addext", "basicConstraints=critical,CA:FALSE"]);
    CommandOutput::of(openssl.arg("-keyout").arg(key).arg("-out").arg(cert)).succeeds();
}

#[test]
fn writes_over_tls_with_a_token_skip_forbidden_lines() {
    let dir = scratch();
    let path_of = |name: &str| dir.path().join(name);
    let [plant, cert, key] = ["plant", "cert", "key"].map(path_of);
    make_self_signed_certificate(&cert, &key);
    let options = ["--http", "127.0.0.1:0", "--tls-cert", text(&cert), "--tls-key", text(&key)];
    let server = Server::serve_with(&plant, &options);
    let token =
        cli(&["token", "add", "gateway", "-d", text(&plant), "--write", "pump*"]).succeeds().out;
    std::fs::write(path_of("token"), token.split_whitespace().last().unwrap()).unwrap();
    std::fs::write(path_of("points"), "pump1 n=1i 1\nprices n=1i 1\npump2 n=1i 1\n").unwrap();

    let url = format!("https://{}", server.http);
    let points = path_of("points");
    let write = ["write", text(&points), "--server", &url, "--timeout", "0"];
    let write_with = |more: &[&str]| cli(&[&write, more].concat());

    // The certificate is self-signed, so the client does not trust it.
    write_with(&[]).fails_with(1, &["certificate", "--ca-file"]);

    let token_file = path_of("token");
    let waiting = path_of("waiting");
    let known = ["--ca-file", text(&cert), "--token-file", text(&token_file)];
    let output = write_with(&[&known[..], &["--buffer", text(&waiting)]].concat()).fails(1);
    assert!(output.out.starts_with("2 lines written"), "{output}");
    output.stderr_contains(&["may not write \"prices\"", "refused.txt has the lines"]);
    let refused = std::fs::read_to_string(waiting.join("refused.txt")).unwrap();
    assert!(refused.ends_with("\nprices n=1i 1\n"), "{refused}");
}

/// A full disk makes pushes fail; they succeed again once there is free space.
#[test]
fn a_full_disk_loses_nothing() {
    let Some(disk) = SmallDisk::mount(2) else { return };
    let dir = scratch();
    let http = free_address();
    let buffer = open_buffer(&disk.path().join("waiting"), &http);
    buffer.push("pump n=0i 1").unwrap();

    let ballast = disk.fill();
    let long = "x".repeat(5000);
    let error = (1..100).find_map(|n| buffer.push(format!("pump n={n}i,text=\"{long}\" 2")).err());
    let error = error.expect("the disk is full");
    assert!(error.is_full() && error.to_string().contains("free some disk space"), "{error}");
    let before = buffer.status().waiting_lines;

    // The buffered lines are sent, although nothing can be written to the disk.
    let _server = Server::serve_at(&dir.path().join("plant"), &http);
    until("all is sent", || buffer.status().waiting_lines == 0);
    assert_eq!(buffer.status().sent_lines, before);

    std::fs::remove_file(ballast).unwrap();
    buffer.push("pump n=100i 3").unwrap();
    assert_eq!(buffer.close(TIMEOUT).unwrap().sent_lines, before + 1);
}

#[test]
fn a_write_to_an_unreachable_server_is_buffered_or_fails() {
    let dir = scratch();
    let http = free_address();
    let url = format!("http://{http}");
    let waiting = dir.path().join("waiting");
    let points = dir.path().join("points.txt");
    std::fs::write(&points, "pump n=1i 1\npump n=2i 2\n").unwrap();
    let write = ["write", text(&points), "--server", &url, "--timeout", "100ms"];

    cli(&write).fails_with(1, &["connection refused", "--buffer DIR"]);

    let kept = [&write[..], &["--buffer", text(&waiting)]].concat();
    let output = cli(&kept).fails(1);
    output.stderr_contains(&["2 lines wait in ", "tidewire write /dev/null --buffer"]);

    let _server = Server::serve_at(&dir.path().join("plant"), &http);
    let later = ["write", "/dev/null", "--server", &url, "--buffer", text(&waiting), "--json"];
    assert_eq!(cli(&later).succeeds().json()["stored"], 2);

    // Wrong arguments are named.
    cli(&["write", "/no/such/file", "--server", &url]).fails_with(1, &["/no/such/file"]);
    cli(&["write", text(&points), "--server", &http]).fails_with(2, &["write http://HOST:8080"]);
    cli(&["write", "--drop-oldest"]).fails_with(2, &["--buffer"]);
}

#[test]
fn a_full_buffer_fails_the_write_or_drops_the_oldest_lines() {
    let dir = scratch();
    let http = free_address();
    let url = format!("http://{http}");
    let waiting = dir.path().join("waiting");
    let points = dir.path().join("points.txt");
    let lines: String = (0..100_000).map(|n| format!("pump n={n}i {n}\n")).collect();
    std::fs::write(&points, lines).unwrap();
    let write = ["write", text(&points), "--server", &url, "--buffer", text(&waiting)];
    let small = ["--buffer-size", "1MB", "--timeout", "100ms", "--json"];

    cli(&[&write[..], &small].concat()).fails_with(1, &["the buffer is full (1000000 bytes)"]);

    std::fs::remove_dir_all(&waiting).unwrap();
    let output = cli(&[&write[..], &small, &["--drop-oldest"]].concat()).fails(1);
    let counts: Value = serde_json::from_str(&output.out).unwrap();
    output.stderr_contains(&["dropped, the oldest", "tidewire write /dev/null"]);
    let [waits, dropped] = ["waiting", "dropped"].map(|name| counts[name].as_u64().unwrap());
    assert!(waits > 10_000 && dropped > 10_000 && waits + dropped == 100_000, "{counts}");

    // The lines that stayed in the buffer are the newest.
    let _server = Server::serve_at(&dir.path().join("plant"), &http);
    cli(&["write", "/dev/null", "--server", &url, "--buffer", text(&waiting)]).succeeds();
    let newest =
        query(&dir.path().join("plant"), "SELECT max(n) AS n, count(*) AS count FROM pump");
    assert_eq!(newest[0]["n"], 99_999);
    assert_eq!(newest[0]["count"], json!(waits));
}

#[test]
fn ingress_server_options_are_validated_before_anything_starts() {
    let listen = ["ingress", "--listen", "line+unix:///tmp/x"];
    for (args, words) in [
        (&["--server", "http://plant:8080"][..], &["`buffer`"][..]),
        (&["--db", "plant"], &["`db`", "`server`"]),
        (&["--server", "http://plant", "--buffer", "b", "--map", "a=B"], &["--map"]),
        (&["--server", "plant", "--buffer", "/tmp"], &["http://HOST:8080"]),
        (&["--server", "http://plant", "--buffer", "b", "--buffer-size", "much"], &["100GB"]),
    ] {
        let output = cli(&[&listen[..], args].concat()).fails(2);
        output.stderr_contains(words);
    }

    // A launch file is checked in the same way.
    let dir = scratch();
    let file = dir.path().join("plant.yaml");
    let check_with_params = |params: &str| {
        let yaml = format!(
            "nodes:\n  intake: {{kind: ingress, params: {{listen: \"line+udp://127.0.0.1:0\", {params}}}}}\n"
        );
        std::fs::write(&file, yaml).unwrap();
        cli(&["check", text(&file)])
    };
    check_with_params("server: \"http://plant:8080\", buffer: waiting, drop_oldest: true")
        .succeeds();
    let output: CommandOutput = check_with_params("server: \"http://plant:8080\"");
    output.fails_with(1, &["plant.yaml:2:", "`buffer`"]);
}

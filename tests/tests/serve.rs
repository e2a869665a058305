//! A recording behind HTTP: `tidewire serve`, `record --http`, a node of a launch file.
//!
//! Each test starts the real binary on an empty folder. Rows are written as line protocol.

use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use serde_json::{Value, json};
use tidewire_bus::testing::free_domain;
use tidewire_tests::{
    Child, CommandOutput, Server, TIMEOUT, cli, free_port, scratch, text, tidewire, until,
};

/// The number of clients that write at the same time when the server is killed.
const CLIENTS: u64 = 4;

/// The tables that `info` lists for a recording.
fn tables(dir: &std::path::Path) -> Vec<Value> {
    let info = cli(&["info", text(dir), "--json"]).succeeds().json();
    info["tables"].as_array().unwrap().clone()
}

/// The lines that a command has written to a file, once one of them has `word`.
fn await_log(log: &std::path::Path, phrase: &str) -> String {
    let read = || std::fs::read_to_string(log).unwrap_or_default();
    until(&format!("{phrase} is logged"), || read().contains(phrase));
    read()
}

#[test]
fn the_commands_to_try_work_as_printed() {
    let dir = scratch();
    let log = dir.path().join("log");
    let mut serve =
        tidewire(&["serve", "-d", text(&dir.path().join("run")), "--http", "localhost:0"]);
    let mut serve = Child::spawn(serve.stderr(std::fs::File::create(&log).unwrap()));

    // The server prints a write and a query, each continued over several lines.
    let end_of_last_command = "1h\"}'\n";
    let lines = await_log(&log, end_of_last_command).replace("\\\n", "");
    let commands: Vec<&str> = lines.lines().filter(|line| line.starts_with("  curl ")).collect();
    assert_eq!(commands.len(), 2, "{lines}");
    let responses = commands
        .iter()
        .map(|line| CommandOutput::of(Command::new("sh").args(["-c", line])).succeeds().out);
    let responses: Vec<String> = responses.collect();
    assert!(responses[1].contains("0.75"), "{responses:?}");

    serve.signal(libc::SIGINT);
    let summary = serve.rest(TIMEOUT).concat();
    assert!(serve.wait(TIMEOUT).success() && summary.starts_with("1 row"), "{summary}");
}

/// Kills the server while clients write distinct rows, and returns how many it has acknowledged.
fn kill_under_load(server: &Server) -> u64 {
    let next_row = AtomicU64::new(0);
    let acknowledged = AtomicU64::new(0);
    let stop = AtomicBool::new(false);
    let http = &server.http;

    std::thread::scope(|scope| {
        for _ in 0..CLIENTS {
            scope.spawn(|| {
                let mut client = Server::client(http);
                while !stop.load(Ordering::Relaxed) {
                    let row = next_row.fetch_add(1, Ordering::Relaxed);
                    let line = format!("load,host=h{} value={row} {row}000000000", row % 7);
                    if Server::write(&mut client, &line) {
                        acknowledged.fetch_add(1, Ordering::Relaxed);
                    }
                }
            });
        }
        until("writes are acknowledged", || acknowledged.load(Ordering::Relaxed) > 300);
        server.process.signal(libc::SIGKILL);
        stop.store(true, Ordering::Relaxed);
    });
    acknowledged.into_inner()
}

#[test]
fn every_acknowledged_row_survives_a_kill() {
    let dir = scratch();
    let server = Server::serve(dir.path());
    let rows = |dir| tables(dir)[0]["rows"].as_u64().unwrap();

    let acknowledged = kill_under_load(&server);

    // Each client had at most one write in flight.
    let stored = rows(dir.path());
    assert!((acknowledged..=acknowledged + CLIENTS).contains(&stored), "{acknowledged} {stored}");

    let mut restarted = Server::serve(dir.path());
    let before = rows(dir.path());
    restarted.write_lines("load,host=h0 value=1 4000000000000000000");
    let summary = restarted.process.finish(libc::SIGTERM);
    assert_eq!(summary["rows"], before + 1, "{summary}");
    assert_eq!(summary["tables"], 1, "{summary}");
    let verify = cli(&["verify", text(dir.path()), "--json"]).succeeds().json();
    assert_eq!(verify["ok"], true, "{verify}");
    assert_eq!(verify["rows"], before + 1, "{verify}");
}

#[test]
fn a_folder_has_one_server() {
    let dir = scratch();
    let first = Server::serve(dir.path());

    let holder = format!("process {} is recording", first.process.pid());
    let second = ["serve", "-d", text(dir.path()), "--http", "127.0.0.1:0"];
    cli(&second).fails_with(1, &[&holder, "stop that one first"]);

    // Another folder cannot have the same port either.
    let elsewhere = scratch();
    let new = elsewhere.path().join("run");
    for command in [["serve", "-d"], ["record", "-o"]] {
        let same_port = [&command[..], &[text(&new), "--http", &first.http]].concat();
        cli(&same_port).fails_with(1, &[&first.http]);
        assert!(!new.exists(), "nothing is made for a server that does not start");
    }

    assert!(
        Server::write(&mut Server::client(&first.http), "load value=1"),
        "the first server keeps running"
    );
}

#[test]
fn info_lists_tables_with_what_they_hold() {
    let dir = scratch();
    let server = Server::serve(dir.path());
    server.write_lines(
        "cpu,host=a,rack=1 usage=0.5,cores=4i 1000000000\n\
         cpu,host=b usage=0.7,busy=true 3000000000\n\
         disk,host=a free=\"much\" 2000000000",
    );

    let tables = tables(dir.path());
    assert_eq!(tables.len(), 2, "{tables:?}");
    assert_eq!(
        tables[0],
        json!({
            "name": "cpu", "database": "tidewire", "policy": "autogen", "table": "cpu",
            "rows": 2, "series": 2, "tags": ["host", "rack"],
            "fields": {"busy": "boolean", "cores": "integer", "usage": "float"},
            "first": 1_000_000_000, "last": 3_000_000_000_i64,
        })
    );

    let output = cli(&["info", text(dir.path())]).succeeds();
    let disk = output.out.lines().find(|line| line.starts_with("disk ")).unwrap();
    assert!(disk.contains("free") && disk.contains("1970-01-01T00:00:02"), "{output}");
}

#[test]
fn a_recorder_serves_the_same_http_api() {
    let dir = scratch();
    let run = dir.path().join("run");
    let log = dir.path().join("log");
    let domain = free_domain();
    let domain = domain.to_string();
    let args = ["record", "-o", text(&run), "--http", "127.0.0.1:0", "--json", "--domain", &domain];
    let mut record = tidewire(&args);
    let mut record = Child::spawn(record.stderr(std::fs::File::create(&log).unwrap()));

    // Samples come over the bus, and a row over HTTP.
    let pump = ["sim", "pump", "--faults", "none", "--for", "1s", "--domain", &domain];
    cli(&pump).succeeds();
    let lines = await_log(&log, "listening on http://");
    let http = lines.split("listening on http://").nth(1).and_then(|rest| rest.lines().next());
    assert!(Server::write(&mut Server::client(http.unwrap()), "cpu usage=0.5"));
    let summary = record.finish(libc::SIGINT);

    let recorded = summary["topics"]["vibration"]["recorded"].as_u64();
    assert!(recorded > Some(0), "{summary}");
    let info = cli(&["info", text(&run), "--json"]).succeeds().json();
    let cpu = info["tables"].as_array().unwrap().iter().find(|table| table["table"] == "cpu");
    assert_eq!(cpu.unwrap()["rows"], 1, "{info}");
    let topics = info["topics"].as_array().unwrap();
    let vibration = topics.iter().find(|topic| topic["topic"] == "vibration").unwrap();
    assert_eq!(vibration["samples"].as_u64(), recorded, "{info}");
}

#[test]
fn a_launch_file_may_have_a_server() {
    let dir = scratch();
    let file = dir.path().join("web.yaml");
    let out = dir.path().join("out");
    let port = free_port();
    let post = format!(
        "curl -sSf --retry 5 --data-binary 'cpu usage=0.5' 'http://127.0.0.1:{port}/write?db=tidewire'"
    );
    let yaml = format!(
        "nodes:\n  \
           store: {{kind: serve, params: {{http: \"127.0.0.1:{port}\", \
                                          keep: [30d, 'cpu*=7d'], max_size: 1GB}}}}\n  \
           client: {{run: [sh, -c, \"{post}; sleep 60\"], needs: store}}\n"
    );
    std::fs::write(&file, yaml).unwrap();

    cli(&["check", text(&file)]).succeeds();
    let output = cli(&["up", text(&file), "--for", "2s", "-o", text(&out)]).succeeds();
    assert!(output.out.contains("store: 1 row"), "{output}");
    assert_eq!(tables(&out.join("store"))[0]["rows"], 1);

    let keep_without_unit = "nodes:\n  store: {kind: serve, params: {keep: 30}}\n";
    std::fs::write(&file, keep_without_unit).unwrap();
    cli(&["check", text(&file)]).fails_with(1, &["web.yaml:2:", "write 30d"]);
}

#[test]
fn retention_options_are_validated_before_anything_is_opened() {
    let dir = scratch();
    let run = dir.path().join("run");
    for (option, value, phrase) in [
        ("--keep", "30", "write 30d"),
        ("--keep", "cpu*=6m", "6min"),
        ("--max-size", "much", "100GB"),
        ("--min-free", "100%", "99%"),
        ("--http", "8080", "127.0.0.1:8080"),
    ] {
        for command in [&["serve", "-d"][..], &["record", "-o"]] {
            let args = [command, &[text(&run), option, value]].concat();
            cli(&args).fails_with(2, &[option, phrase]);
        }
    }
    assert!(!run.exists());
}

#[test]
fn the_tsdb_bench_reports_whether_results_agree() {
    let dir = scratch();
    let load = ["--hosts", "3", "--hours", "0.5", "--step", "30", "--batch", "20"];
    let short_run = ["--questions", "1", "--rest", "1s", "--json", "--dir", text(dir.path())];

    let output = cli(&[&["bench", "tsdb"][..], &load, &short_run].concat()).succeeds();

    let lines = output.json_lines();
    assert!(lines.iter().all(|line| line["ours"].as_f64() > Some(0.0)), "{output}");
    let queries: Vec<&Value> = lines.iter().filter(|line| line["unit"] == "ms").collect();
    assert!(queries.len() == 17 && queries.iter().all(|line| line["agree"] == true), "{output}");

    // The other databases are either measured, or named as not installed.
    for (peer, program) in [("VictoriaMetrics", "victoria-metrics"), ("InfluxDB", "influxd")] {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let is_installed =
            std::env::split_paths(&path).any(|folder| folder.join(program).is_file());
        assert_eq!(lines[0]["peers"][peer].is_f64(), is_installed, "{output}");
        assert_eq!(output.err.contains(&format!("{peer} is left out")), !is_installed, "{output}");
    }

    assert!(std::fs::read_dir(dir.path()).unwrap().next().is_none(), "it removes its files");
}

#[test]
fn an_idempotency_key_of_another_database_is_refused() {
    let dir = scratch();
    let server = Server::serve(dir.path());
    let write = |bucket: &str| {
        let request = format!("POST /api/v2/write?bucket={bucket}");
        let (status, _) = server.call(&request, &["idempotency-key: k"], "m v=1 1");
        status
    };

    // A retry is accepted, but the same key is refused for a new and for the default database.
    assert_eq!([write("a"), write("a"), write("b"), write("tidewire")], [204, 204, 422, 422]);
}

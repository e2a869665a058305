//! Continuous queries (`tidewire stream`) emit the rows that the same SQL returns from the recording afterwards.

use std::time::Duration;

use rand::seq::SliceRandom;
use rand::{SeedableRng, rngs::StdRng};
use tidewire_bus::testing::free_domain;
use tidewire_qos::Qos;
use tidewire_tests::{Child, TIMEOUT, cli, participant, query, text, tidewire, until};
use tidewire_types::sensor::Temperature;

const SECOND: i64 = 1_000_000_000;
const START: i64 = 1_772_377_200 * SECOND;

/// A tumbling window, and a hopping window that has each row twice.
const SQL: [&str; 2] = [
    "SELECT date_bin(INTERVAL '2 seconds', time) AS time, point, round(avg(celsius), 6) AS mean, count(*) AS n FROM temperature GROUP BY 1, 2",
    "SELECT s AS time, point, max(celsius) AS most FROM (SELECT *, unnest(hop(time, INTERVAL '5 seconds', INTERVAL '10 seconds')) AS s FROM temperature) GROUP BY s, point",
];

#[test]
fn results_match_the_recording_despite_disorder_late_rows_and_kills() {
    let (dir, domain) = (tempfile::tempdir().unwrap(), free_domain());
    let (run, domain_text) = (dir.path().join("run"), domain.to_string());
    let start =
        |args: &[&str]| Child::spawn(tidewire(args).args(["--domain", &domain_text, "--json"]));
    let mut recorder = start(&["record", "-o", text(&run)]);
    let stream = |at: usize| {
        let output = ["tumbling", "hopping"][at];
        start(&["stream", SQL[at], "-d", text(&run), "--output", output, "--late", "40s"])
    };
    let mut streams = [stream(0), stream(1)];

    let bus = participant(domain, "writer");
    let writer = bus.writer::<Temperature>("temperature", &Qos::reliable()).unwrap();
    until("the recorder reads", || writer.matched_readers() > 0);
    let mut rng = StdRng::seed_from_u64(5);
    // Two minutes of two sensors, ten values a second, in disorder within some seconds; some come half a minute late.
    let mut samples: Vec<i64> = (0..1200).collect();
    samples.chunks_mut(70).for_each(|some| some.shuffle(&mut rng));
    let (late, in_time): (Vec<i64>, Vec<i64>) = samples.into_iter().partition(|at| at % 37 == 0);
    let mut late = late.into_iter().peekable();
    for (count, at) in in_time.into_iter().enumerate() {
        let due = std::iter::from_fn(|| late.next_if(|old| old + 300 < at));
        for at in due.chain([at]) {
            for (point, plus) in [("north", 0.0), ("south", 5.0)] {
                let celsius = (at * 31 % 97) as f64 / 4.0 + plus;
                let sample = Temperature { point: point.into(), celsius };
                writer.write_at(&sample, START + at * SECOND / 10).unwrap();
            }
        }
        if count % 10 == 0 {
            std::thread::sleep(Duration::from_millis(60));
        }
        if count == 500 {
            // Both are in the middle of it.
            streams[0].line_where(TIMEOUT, |line| line.contains("mean"));
            for (at, own) in streams.iter_mut().enumerate() {
                own.signal(libc::SIGKILL);
                own.wait(TIMEOUT);
                *own = stream(at);
            }
        }
    }
    for at in late {
        let sample = Temperature { point: "north".into(), celsius: 1.0 };
        writer.write_at(&sample, START + at * SECOND / 10).unwrap();
    }

    let select = |sql: &str| query(&run, sql);
    let tables = [("tumbling", "time, point, mean, n"), ("hopping", "time, point, most")];
    for (sql, (table, columns)) in SQL.into_iter().zip(tables) {
        until("the rows are the same", || {
            let emitted = format!("SELECT {columns} FROM {table} ORDER BY time, point");
            let output = cli(&["query", "-d", text(&run), "--json", &emitted]);
            output.code == Some(0) && output.json() == select(&format!("{sql} ORDER BY 1, 2"))
        });
        assert!(select(&format!("SELECT * FROM {table}")).as_array().unwrap().len() > 40);
    }
    for node in streams.iter_mut().chain([&mut recorder]) {
        node.stop(libc::SIGINT);
    }
}

#[test]
fn a_late_row_before_the_first_one_is_emitted() {
    let dir = tempfile::tempdir().unwrap();
    let server = tidewire_tests::Server::serve(dir.path());
    let write = |second: i64| {
        let line = format!("level v={second} {}", START + second * SECOND);
        server.write_lines(line);
    };
    write(50);
    write(60);
    let sql =
        "SELECT date_bin(INTERVAL '2 seconds', time) AS time, max(v) AS v FROM level GROUP BY 1";
    let args = ["stream", sql, "-d", text(dir.path()), "--late", "40s", "--json"];
    let stream = Child::spawn(&mut tidewire(&args));
    stream.line_where(TIMEOUT, |line| line.contains("\"v\":50"));
    write(30);
    stream.line_where(TIMEOUT, |line| line.contains("\"v\":30"));
}

#[test]
fn the_next_reading_of_a_quiet_meter_corrects_closed_windows() {
    let dir = tempfile::tempdir().unwrap();
    let server = tidewire_tests::Server::serve(dir.path());
    let write = |id: &str, minute: i64, kwh: i64| {
        server.write_lines(format!("meter,id={id} kwh={kwh} {}", START + minute * 60 * SECOND));
    };
    write("quiet", 0, 5000);
    (0..=30).for_each(|minute| write("busy", minute, minute));
    let sql = "SELECT date_bin(INTERVAL '10 minutes', time) AS time, increase(kwh) AS kwh FROM meter GROUP BY 1";
    let stream = Child::spawn(&mut tidewire(&["stream", sql, "-d", text(dir.path()), "--json"]));
    let expect_windows = |count: usize, kwh: &str| {
        for _ in 0..count {
            stream.line_where(TIMEOUT, |line| line.contains(&format!("\"kwh\":{kwh}")));
        }
    };
    expect_windows(3, "10");
    write("busy", 40, 40);
    expect_windows(1, "10");
    write("quiet", 40, 5028);
    expect_windows(4, "17");
}

#[test]
fn closing_an_idle_window_does_not_shorten_the_allowed_lateness() {
    let dir = tempfile::tempdir().unwrap();
    let server = tidewire_tests::Server::serve(dir.path());
    let write =
        |second: i64| server.write_lines(format!("level v={second} {}", START + second * SECOND));
    write(125);
    let sql =
        "SELECT date_bin(INTERVAL '1 minute', time) AS time, max(v) AS v FROM level GROUP BY 1";
    let stream = Child::spawn(&mut tidewire(&["stream", sql, "-d", text(dir.path()), "--json"]));
    stream.line_where(TIMEOUT, |line| line.contains("\"v\":125"));
    write(70);
    stream.line_where(TIMEOUT, |line| line.contains("\"v\":70"));
}

#[test]
fn rows_that_come_too_late_are_counted() {
    let dir = tempfile::tempdir().unwrap();
    let server = tidewire_tests::Server::serve(dir.path());
    let write =
        |second: i64| server.write_lines(format!("level v={second} {}", START + second * SECOND));
    [100, 300, 310].into_iter().for_each(write);
    let sql =
        "SELECT date_bin(INTERVAL '2 seconds', time) AS time, max(v) AS v FROM level GROUP BY 1";
    let args = ["stream", sql, "-d", text(dir.path()), "--late", "40s", "--json"];
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut stream = Child::spawn(tidewire(&args).stderr(log.reopen().unwrap()));
    stream.line_where(TIMEOUT, |line| line.contains("\"v\":300"));
    let lines = [5, 200, 290].map(|at| format!("level v={at} {}", START + at * SECOND));
    server.write_lines(lines.join("\n"));
    stream.line_where(TIMEOUT, |line| line.contains("\"v\":290"));
    stream.stop(libc::SIGINT);
    let log = std::fs::read_to_string(log).unwrap();
    assert!(log.contains("rows came too late") && log.contains("rows=2"), "{log}");
}

#[test]
fn a_topic_is_queried_without_a_recording_and_errors_are_reported() {
    let domain = free_domain();
    let sql = "SELECT time, point, celsius FROM temperature WHERE celsius > 40";
    let domain_text = domain.to_string();
    let stream = Child::spawn(&mut tidewire(&["stream", sql, "--domain", &domain_text, "--json"]));
    let bus = participant(domain, "writer");
    let writer = bus.writer::<Temperature>("temperature", &Qos::reliable()).unwrap();
    until("it reads", || writer.matched_readers() > 0);
    for (at, celsius) in [(0, 20.0), (1, 50.0), (2, 30.0)] {
        writer.write_at(&Temperature { point: "a".into(), celsius }, START + at * SECOND).unwrap();
    }
    let row = stream.json_line();
    let expected = serde_json::json!({ "time_ns": START + SECOND, "again": false, "row": { "point": "a", "celsius": 50.0 } });
    assert_eq!(row, expected);

    let dir = tempfile::tempdir().unwrap();
    tidewire_tests::Recording::open(dir.path()).close().unwrap();
    cli(&["stream", "SELEC 1", "-d", text(dir.path())]).fails_with(1, &["SELEC"]);
    cli(&["stream", "SELECT 1", "-d", text(dir.path())]).fails_with(1, &["date_bin"]);
}

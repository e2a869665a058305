//! Continuous queries (`tidewire stream`) emit the rows that the same SQL returns from the
//! recording afterwards.
//!
//! The tests write rows with chosen times, over the bus or to a server, and read the JSON lines of
//! a stream that follows the recording. `--late` says how old a row may be and still correct its
//! window.

use std::path::Path;
use std::time::Duration;

use rand::seq::SliceRandom;
use rand::{SeedableRng, rngs::StdRng};
use tidewire_bus::testing::free_domain;
use tidewire_qos::Qos;
use tidewire_tests::{Child, Server, TIMEOUT, cli, participant, query, text, tidewire, until};
use tidewire_types::sensor::Temperature;

const SECOND: i64 = 1_000_000_000;
const START: i64 = 1_772_377_200 * SECOND;

/// A continuous query that writes its rows into a table of the recording.
struct WindowQuery {
    sql: &'static str,
    table: &'static str,
    columns: &'static str,
}

/// A tumbling window, and a hopping window that has each row twice.
const QUERIES: [WindowQuery; 2] = [
    WindowQuery {
        sql: "SELECT date_bin(INTERVAL '2 seconds', time) AS time, point, \
              round(avg(celsius), 6) AS mean, count(*) AS n \
              FROM temperature GROUP BY 1, 2",
        table: "tumbling",
        columns: "time, point, mean, n",
    },
    WindowQuery {
        sql: "SELECT s AS time, point, max(celsius) AS most \
              FROM (SELECT *, unnest(hop(time, INTERVAL '5 seconds', INTERVAL '10 seconds')) AS s \
              FROM temperature) \
              GROUP BY s, point",
        table: "hopping",
        columns: "time, point, most",
    },
];

/// Late samples are held back for half a minute.
const LATE_TICKS: i64 = 300;

/// The sensors measure once in a tick, which is a tenth of a second.
fn time_of(tick: i64) -> i64 {
    START + tick * SECOND / 10
}

/// Returns the ticks of two minutes, shuffled within each seven seconds.
fn disordered_ticks() -> Vec<i64> {
    let mut rng = StdRng::seed_from_u64(5);
    let mut ticks: Vec<i64> = (0..1200).collect();
    for chunk in ticks.chunks_mut(70) {
        chunk.shuffle(&mut rng);
    }
    ticks
}

fn write_both_sensors(writer: &tidewire_bus::Writer<Temperature>, tick: i64) {
    for (point, offset) in [("north", 0.0), ("south", 5.0)] {
        let celsius = (tick * 31 % 97) as f64 / 4.0 + offset;
        let sample = Temperature { point: point.into(), celsius };
        writer.write_at(&sample, time_of(tick)).unwrap();
    }
}

/// Waits until the table of a continuous query equals the result of its SQL on the whole recording.
fn await_same_rows(run: &Path, window: &WindowQuery) {
    let WindowQuery { sql, table, columns } = window;
    until("the rows are the same", || {
        let emitted = format!("SELECT {columns} FROM {table} ORDER BY time, point");
        let output = cli(&["query", "-d", text(run), "--json", &emitted]);
        output.code == Some(0) && output.json() == query(run, &format!("{sql} ORDER BY 1, 2"))
    });
    assert!(query(run, &format!("SELECT * FROM {table}")).as_array().unwrap().len() > 40);
}

/// Returns a row of `level` whose value is its time, in seconds after [`START`].
fn level_line(second: i64) -> String {
    format!("level v={second} {}", START + second * SECOND)
}

/// Waits until the stream emits a window whose maximum is the row of this second.
fn await_level(stream: &Child, second: i64) {
    stream.line_where(TIMEOUT, |line| line.contains(&format!("\"v\":{second}")));
}

#[test]
fn results_match_the_recording_despite_disorder_late_rows_and_kills() {
    let dir = tempfile::tempdir().unwrap();
    let domain = free_domain();
    let run = dir.path().join("run");
    let domain_text = domain.to_string();
    let start =
        |args: &[&str]| Child::spawn(tidewire(args).args(["--domain", &domain_text, "--json"]));
    let mut recorder = start(&["record", "-o", text(&run)]);
    let start_stream = |window: &WindowQuery| {
        start(&["stream", window.sql, "-d", text(&run), "--output", window.table, "--late", "40s"])
    };
    let mut streams = QUERIES.each_ref().map(start_stream);

    let bus = participant(domain, "writer");
    let writer = bus.writer::<Temperature>("temperature", &Qos::reliable()).unwrap();
    until("the recorder reads", || writer.matched_readers() > 0);

    // Every 37th tick comes late.
    let (late, in_time): (Vec<i64>, Vec<i64>) =
        disordered_ticks().into_iter().partition(|tick| tick % 37 == 0);
    let mut late = late.into_iter().peekable();
    for (count, tick) in in_time.into_iter().enumerate() {
        while let Some(late_tick) = late.next_if(|late_tick| late_tick + LATE_TICKS < tick) {
            write_both_sensors(&writer, late_tick);
        }
        write_both_sensors(&writer, tick);
        if count % 10 == 0 {
            std::thread::sleep(Duration::from_millis(60));
        }
        if count == 500 {
            // Both streams are killed and restarted in the middle of the data.
            streams[0].line_where(TIMEOUT, |line| line.contains("mean"));
            for (stream, window) in streams.iter_mut().zip(&QUERIES) {
                stream.signal(libc::SIGKILL);
                stream.wait(TIMEOUT);
                *stream = start_stream(window);
            }
        }
    }
    for tick in late {
        let sample = Temperature { point: "north".into(), celsius: 1.0 };
        writer.write_at(&sample, time_of(tick)).unwrap();
    }

    for window in &QUERIES {
        await_same_rows(&run, window);
    }
    for node in streams.iter_mut().chain([&mut recorder]) {
        node.stop(libc::SIGINT);
    }
}

#[test]
fn a_late_row_before_the_first_one_is_emitted() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::serve(dir.path());
    server.write_lines(level_line(50));
    server.write_lines(level_line(60));
    let sql =
        "SELECT date_bin(INTERVAL '2 seconds', time) AS time, max(v) AS v FROM level GROUP BY 1";
    let args = ["stream", sql, "-d", text(dir.path()), "--late", "40s", "--json"];
    let stream = Child::spawn(&mut tidewire(&args));
    await_level(&stream, 50);

    server.write_lines(level_line(30));

    await_level(&stream, 30);
}

#[test]
fn the_next_reading_of_a_quiet_meter_corrects_closed_windows() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::serve(dir.path());
    let write = |id: &str, minute: i64, kwh: i64| {
        server.write_lines(format!("meter,id={id} kwh={kwh} {}", START + minute * 60 * SECOND));
    };
    write("quiet", 0, 5000);
    (0..=30).for_each(|minute| write("busy", minute, minute));
    let sql = "SELECT date_bin(INTERVAL '10 minutes', time) AS time, increase(kwh) AS kwh \
               FROM meter GROUP BY 1";
    let stream = Child::spawn(&mut tidewire(&["stream", sql, "-d", text(dir.path()), "--json"]));
    let expect_windows = |count: usize, kwh: &str| {
        for _ in 0..count {
            stream.line_where(TIMEOUT, |line| line.contains(&format!("\"kwh\":{kwh}")));
        }
    };

    // The busy meter counts 10 kWh in each window.
    expect_windows(3, "10");
    write("busy", 40, 40);
    expect_windows(1, "10");

    // The 28 kWh of the quiet meter add 7 to each of the four windows.
    write("quiet", 40, 5028);
    expect_windows(4, "17");
}

#[test]
fn closing_an_idle_window_does_not_shorten_the_allowed_lateness() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::serve(dir.path());
    server.write_lines(level_line(125));
    let sql =
        "SELECT date_bin(INTERVAL '1 minute', time) AS time, max(v) AS v FROM level GROUP BY 1";
    let stream = Child::spawn(&mut tidewire(&["stream", sql, "-d", text(dir.path()), "--json"]));
    await_level(&stream, 125);

    server.write_lines(level_line(70));

    await_level(&stream, 70);
}

#[test]
fn rows_that_come_too_late_are_counted() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::serve(dir.path());
    for second in [100, 300, 310] {
        server.write_lines(level_line(second));
    }
    let sql =
        "SELECT date_bin(INTERVAL '2 seconds', time) AS time, max(v) AS v FROM level GROUP BY 1";
    let args = ["stream", sql, "-d", text(dir.path()), "--late", "40s", "--json"];
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut stream = Child::spawn(tidewire(&args).stderr(log.reopen().unwrap()));
    await_level(&stream, 300);

    // Only the last of these is within 40 s of the newest row.
    server.write_lines([5, 200, 290].map(level_line).join("\n"));
    await_level(&stream, 290);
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

    for (second, celsius) in [(0, 20.0), (1, 50.0), (2, 30.0)] {
        writer
            .write_at(&Temperature { point: "a".into(), celsius }, START + second * SECOND)
            .unwrap();
    }

    let row = stream.json_line();
    let expected = serde_json::json!({
        "time_ns": START + SECOND,
        "again": false,
        "row": { "point": "a", "celsius": 50.0 },
    });
    assert_eq!(row, expected);

    let dir = tempfile::tempdir().unwrap();
    tidewire_tests::Recording::open(dir.path()).close().unwrap();
    cli(&["stream", "SELEC 1", "-d", text(dir.path())]).fails_with(1, &["SELEC"]);
    cli(&["stream", "SELECT 1", "-d", text(dir.path())]).fails_with(1, &["date_bin"]);
}

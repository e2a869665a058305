//! How fast points become rows in memory, for each format:
//! `cargo run --release -p tidewire-points --example formats -- [POINTS] [ROUNDS] [FORMAT]`
//!
//! A request has 5,000 points of 100 hosts, with two tags, two fields and a time. Results are median CPU times.

use std::fmt::Write;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use tidewire_points::{CsvOptions, Format, Heads, Reader, Target};
use tidewire_table::Batch;

const HOSTS: i64 = 100;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let mut number = |default| arguments.next().map_or(Ok(default), |text| text.parse::<i64>());
    let points = number(5000)?;
    let rounds = number(200)?;
    let wanted = arguments.next().unwrap_or_default();
    let table = CsvOptions {
        measurement: "cpu".into(),
        tags: vec!["host".into(), "region".into()],
        ..CsvOptions::default()
    };
    let json = |at: i64| {
        let (usage, idle) = values(at);
        format!(
            "{{\"measurement\":\"cpu\",\"tags\":{{\"host\":\"host_{}\",\"region\":\"eu\"}},\
             \"fields\":{{\"usage\":{usage},\"idle\":{idle}}},\"timestamp\":{}}}",
            at % HOSTS,
            time(at)
        )
    };
    let all = |between: &str| (0..points).map(json).collect::<Vec<_>>().join(between);
    let formats = [
        ("line protocol", Format::Lines, lines(points).into_bytes()),
        ("line protocol, half negative", Format::Lines, signed(&lines(points), "usage=")),
        ("JSON, array", Format::Json, format!("[{}]", all(", ")).into_bytes()),
        ("JSON, lines", Format::Json, all("\n").into_bytes()),
        ("JSON, as Python writes it", Format::Json, python(&all("\n")).into_bytes()),
        ("CSV", Format::Csv(table.clone()), csv(points).into_bytes()),
        ("CSV, half negative", Format::Csv(table.clone()), signed(&csv(points), ",eu,")),
        ("CSV, from Excel in Germany", Format::Csv(table), excel(&csv(points)).into_bytes()),
        ("Protobuf, points", Format::Protobuf, protobuf(points)),
        ("Protobuf, series", Format::Protobuf, series(points)),
        ("Prometheus (one value a point)", Format::Prometheus, prometheus(points)),
    ];
    println!("{:32}{:>12}{:>12}{:>14}", "", "bytes/point", "ns/point", "points/s");
    for (name, format, bytes) in formats.into_iter().filter(|(name, ..)| name.contains(&wanted)) {
        let heads = Heads::default();
        let registry = Arc::default();
        let mut times = Vec::new();
        for _ in 0..rounds {
            let begun = used();
            let batch = Batch::new(Arc::clone(&registry));
            let mut reader = Reader::new(&format, &heads, batch, Target::default());
            reader.read(&bytes, true);
            let (batch, report) = reader.end();
            times.push(used() - begun);
            assert_eq!((batch.len() as i64, report.refused), (points, 0), "{name}: {report}");
        }
        times.sort_unstable();
        let ns = times[times.len() / 2].as_secs_f64() * 1e9 / points as f64;
        let size = bytes.len() as f64 / points as f64;
        println!("{name:32}{size:12.0}{ns:12.0}{:14.0}", 1e9 / ns);
    }
    Ok(())
}

/// The CPU time of this thread.
fn used() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

fn values(at: i64) -> (f64, i64) {
    ((at * 7919 % 10_000) as f64 / 100.0, at * 104_729 % 100)
}

fn time(at: i64) -> i64 {
    1_700_000_000_000_000_000 + at / HOSTS * 10_000_000_000
}

fn lines(points: i64) -> String {
    (0..points).fold(String::new(), |mut text, at| {
        let (usage, idle) = values(at);
        let host = at % HOSTS;
        let _ =
            writeln!(text, "cpu,host=host_{host},region=eu usage={usage},idle={idle} {}", time(at));
        text
    })
}

/// Puts a minus behind `before_number` in about every second line, in no simple order.
fn signed(text: &str, before_number: &str) -> Vec<u8> {
    let with_minus = format!("{before_number}-");
    let lines = text.split_inclusive('\n').map(|line| {
        let mut hasher = DefaultHasher::new();
        line.hash(&mut hasher);
        let is_negative = hasher.finish().is_multiple_of(2);
        if is_negative { line.replace(before_number, &with_minus) } else { line.to_owned() }
    });
    lines.collect::<String>().into_bytes()
}

/// Adds the blanks of `json.dumps`.
fn python(text: &str) -> String {
    text.replace("\":", "\": ").replace(",\"", ", \"")
}

fn csv(points: i64) -> String {
    (0..points).fold(String::from("time,host,region,usage,idle\n"), |mut text, at| {
        let (usage, idle) = values(at);
        let _ = writeln!(text, "{},host_{},eu,{usage},{idle}", time(at), at % HOSTS);
        text
    })
}

/// Rewrites CSV with a date and a time of day that people read, and decimal commas.
fn excel(text: &str) -> String {
    let mut out = String::from("Datum;Zeit;host;region;usage;idle\r\n");
    for (at, row) in text.lines().skip(1).enumerate() {
        let rest = row.split_once(',').map_or("", |(_, rest)| rest);
        let (hour, minute, second) = (at / 3600 % 24, at / 60 % 60, at % 60);
        let rest = rest.replace(',', ";").replace('.', ",");
        let _ = write!(out, "01.05.2026;{hour:02}:{minute:02}:{second:02};{rest}\r\n");
    }
    out
}

/// A length-delimited field.
fn field(out: &mut Vec<u8>, number: u8, bytes: &[u8]) {
    out.push(number << 3 | 2);
    let mut len = bytes.len();
    while len >= 0x80 {
        out.push(len as u8 | 0x80);
        len >>= 7;
    }
    out.push(len as u8);
    out.extend_from_slice(bytes);
}

fn entry(out: &mut Vec<u8>, number: u8, name: &str, value: &[u8]) {
    let mut entry = Vec::new();
    field(&mut entry, 1, name.as_bytes());
    field(&mut entry, 2, value);
    field(out, number, &entry);
}

fn double(number: u8, value: f64) -> Vec<u8> {
    [&[number << 3 | 1][..], &value.to_le_bytes()].concat()
}

fn head(host: i64) -> Vec<u8> {
    let mut head = Vec::new();
    field(&mut head, 1, b"cpu");
    entry(&mut head, 2, "host", format!("host_{host}").as_bytes());
    entry(&mut head, 2, "region", b"eu");
    head
}

fn protobuf(points: i64) -> Vec<u8> {
    let mut out = Vec::new();
    for at in 0..points {
        let (usage, idle) = values(at);
        let mut point = head(at % HOSTS);
        entry(&mut point, 3, "usage", &double(1, usage));
        entry(&mut point, 3, "idle", &[2 << 3, idle as u8]);
        point.push(4 << 3 | 1);
        point.extend(time(at).to_le_bytes());
        field(&mut out, 1, &point);
    }
    out
}

fn series(points: i64) -> Vec<u8> {
    let mut out = Vec::new();
    for host in 0..HOSTS {
        let rows = || (0..points).filter(|at| at % HOSTS == host);
        let times: Vec<u8> = rows().flat_map(|at| time(at).to_le_bytes()).collect();
        let usage: Vec<u8> = rows().flat_map(|at| values(at).0.to_le_bytes()).collect();
        let idle: Vec<u8> = rows().map(|at| values(at).1 as u8).collect();
        let mut series = head(host);
        field(&mut series, 3, &times);
        for (name, number, values) in [("usage", 2, usage), ("idle", 3, idle)] {
            let mut column = Vec::new();
            field(&mut column, 1, name.as_bytes());
            field(&mut column, number, &values);
            field(&mut series, 4, &column);
        }
        field(&mut out, 2, &series);
    }
    out
}

fn prometheus(points: i64) -> Vec<u8> {
    let mut out = Vec::new();
    for at in 0..points {
        let host = format!("host_{}", at % HOSTS);
        let mut series = Vec::new();
        for (name, value) in [("__name__", "cpu"), ("host", &host), ("region", "eu")] {
            entry(&mut series, 1, name, value.as_bytes());
        }
        let mut sample = double(1, values(at).0);
        sample.push(2 << 3);
        let mut time = time(at) / 1_000_000;
        while time >= 0x80 {
            sample.push(time as u8 | 0x80);
            time >>= 7;
        }
        sample.push(time as u8);
        field(&mut series, 2, &sample);
        field(&mut out, 1, &series);
    }
    out
}

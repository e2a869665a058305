//! Line protocol and points in JSON: each point names its table and its tags.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use tidewire_csv::CsvError;
use tidewire_line::{NANOSECONDS, lines, parse};
use tidewire_points::json::time::unit as size;
use tidewire_points::{Format, Heads, Reader, TOO_OLD, Target};
use tidewire_text::{Stream, unpack};

use super::error::Abort;
use super::sink::Sink;
use super::{Kind, Options, RowsError};

const CHUNK_BYTES: usize = 1 << 20;

/// The reader keeps no more errors than this between two calls.
const LINES_PER_READ: usize = 100;

const BATCH_ROWS: usize = 100_000;

/// Units of timestamps: the option's value, the display name, and nanoseconds.
const UNITS: [(&str, &str, i64); 4] = [
    ("s", "seconds", 1_000_000_000),
    ("ms", "milliseconds", 1_000_000),
    ("us", "microseconds", 1_000),
    ("ns", "nanoseconds", 1),
];

/// Points without a time get one before this, and are rejected: the next import would give them another.
const NO_TIME_LIMIT: i64 = i64::MIN + 1_000_000_000_000_000;

pub fn read(path: &Path, kind: Kind, options: &Options, sink: &mut Sink<'_>) -> Result<(), Abort> {
    let requested = unit(&options.reading.time_format)?;
    if options.table.is_some() || !options.tags.is_empty() {
        let what = format!(
            "{} names its own tables and tags: `--table` and `--tag` do not apply",
            kind.name()
        );
        return Err(RowsError::file(path, what).into());
    }
    // Later lines may overwrite earlier ones.
    sink.may_repeat = true;
    let file = File::open(path).map_err(RowsError::io("open", path))?;
    let encoding = &options.reading.encoding;
    let encoding = (!encoding.is_empty()).then_some(&**encoding);
    let unreadable = |error: std::io::Error| RowsError::file(path, error.to_string());
    let text = Stream::new(unpack(file).map_err(unreadable)?, encoding);
    let mut text = text.map_err(|error| RowsError::file(path, error.to_string()))?;
    let (mut bytes, mut at, mut line, mut rows, mut is_last) = (Vec::new(), 0, 1, 0, false);
    text.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut bytes).map_err(unreadable)?;
    let unit = match kind {
        Kind::Lines if requested == 0 => by_size(&bytes, &mut sink.about.notes),
        _ => requested,
    };
    let known = UNITS.iter().find(|(_, _, known)| *known == unit);
    let time = known.map_or("in the unit that the size of each implies", |(_, name, _)| *name);
    sink.about.facts.push(("time", format!("{time} since 1970")));
    let format = if kind == Kind::Lines { Format::Lines } else { Format::Json };
    let target = Target { unit, now: i64::MIN, since: NO_TIME_LIMIT, ..Target::default() };
    let heads = Heads::default();
    let mut reader = Reader::new(&format, &heads, sink.new_batch(), target);
    while !is_last || at < bytes.len() {
        bytes.drain(..at);
        at = 0;
        let read =
            text.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut bytes).map_err(unreadable)?;
        is_last = read == 0;
        let mut some = LINES_PER_READ;
        while at < bytes.len() {
            let rest = &bytes[at..];
            let end = feeds(rest, some).unwrap_or(rest.len());
            let used = reader.read(&rest[..end], is_last && end == rest.len());
            for mut rejected in reader.take_errors() {
                let number = rejected.line.take().unwrap_or(line);
                let own =
                    rest.split(|byte| *byte == b'\n').nth(number.saturating_sub(line) as usize);
                let reason = match &*rejected.reason {
                    TOO_OLD => "it has no time, so the next import would add it again".to_owned(),
                    _ => rejected.to_string(),
                };
                sink.refuse.put(
                    number,
                    reason,
                    &String::from_utf8_lossy(own.unwrap_or_default()),
                )?;
            }
            line += rest[..used].iter().filter(|byte| **byte == b'\n').count() as u64;
            (at, rows) = (at + used, rows + LINES_PER_READ);
            if reader.is_full() || rows > BATCH_ROWS {
                sink.write(reader.take(sink.new_batch()))?;
                sink.report(line);
                rows = 0;
            } else if used == 0 {
                // A string may span many lines.
                if end == rest.len() {
                    at = if is_last { bytes.len() } else { at };
                    break;
                }
                some *= 2;
            } else {
                some = LINES_PER_READ;
            }
        }
    }
    let (batch, report) = reader.end();
    for mut rejected in report.mistakes {
        let number = rejected.line.take().unwrap_or(line);
        sink.refuse.put(number, rejected.to_string(), "")?;
    }
    sink.write(batch)?;
    Ok(())
}

/// The offset after this many line feeds.
fn feeds(bytes: &[u8], count: usize) -> Option<usize> {
    let mut feeds = bytes.iter().enumerate().filter(|(_, byte)| **byte == b'\n');
    feeds.nth(count - 1).map(|(at, _)| at + 1)
}

/// The unit of timestamps in nanoseconds; 0 infers it from their magnitude.
fn unit(requested: &str) -> Result<i64, CsvError> {
    let known = UNITS.iter().find(|(option, ..)| *option == requested).map(|(.., unit)| *unit);
    known.or(requested.is_empty().then_some(0)).ok_or_else(|| CsvError::Option {
        option: "time_format",
        value: requested.to_owned(),
        remedy: "these times are numbers: give s, ms, us or ns".to_owned(),
    })
}

/// One unit for all lines: declared in the file, or inferred from the largest timestamp at its beginning.
fn by_size(text: &[u8], notes: &mut Vec<String>) -> i64 {
    // InfluxDB's own exports count nanoseconds, too.
    if [NANOSECONDS, "# INFLUXDB EXPORT"].iter().any(|mark| text.starts_with(mark.as_bytes())) {
        return 1;
    }
    let lines = lines(text).filter_map(|line| std::str::from_utf8(line).ok());
    let times = lines.filter_map(|line| parse(line).ok()??.timestamp);
    let units: BTreeSet<i64> =
        times.filter(|time| *time != 0).map(|time| size(time as f64)).collect();
    // The larger a number, the smaller its unit.
    let unit = units.first().copied().unwrap_or(1);
    if units.len() > 1 {
        let name = UNITS.iter().find(|(.., known)| *known == unit).map_or("", |(_, name, _)| *name);
        notes.push(format!(
            "some times are much smaller than others, and all are read as {name}: `--time-format` overrides this"
        ));
    }
    unit
}

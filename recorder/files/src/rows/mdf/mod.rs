//! ASAM MDF 4, as loggers of vehicles and test beds write it: each group of channels becomes a table.
//!
//! `block` reads the file's tree and `data` its records, piece by piece, so that its size does not matter. `group` and
//! `channel` describe the layout of a record, and `conversion` its physical values. Decision 16 explains why no library
//! does this.

mod block;
mod channel;
mod conversion;
mod data;
mod formula;
mod group;

use std::collections::HashMap;
use std::fs::File;
use std::path::Path;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use tidewire_store::{TableName, Value};

use super::error::Abort;
use super::sink::{Column, Sink};
use super::{Options, RowsError, common};
use block::{Block, Blocks, FormatError, number};
use conversion::Cell;
use data::CONVERT_HINT;
use group::{Group, UnfinishedSteps};

/// Ten years. The times of a measurement that seems to last longer are not seconds.
const MAX_DURATION_NS: f64 = 10.0 * 365.0 * 86_400.0 * 1e9;

/// How the time of a record is found.
#[derive(Clone, Copy)]
struct Clock {
    /// The start of the measurement, in ns since the Unix epoch.
    start: i64,
    /// The unit of times, in ns.
    unit: f64,
}

pub fn read(path: &Path, options: &Options, sink: &mut Sink<'_>) -> Result<(), Abort> {
    let invalid = |format_error: FormatError| {
        RowsError::file(path, format!("this MDF file cannot be read: {format_error}"))
    };
    let file = File::open(path).map_err(RowsError::io("open", path))?;
    let blocks = Blocks::new(file).map_err(invalid)?;
    let first = blocks.bytes(0, 64).map_err(invalid)?;
    if number(&first[28..30]) < 400 {
        return Err(invalid(FormatError(format!("it is older than MDF 4{CONVERT_HINT}"))).into());
    }
    let is_finished = first.starts_with(b"MDF");
    let unfinished = if is_finished {
        UnfinishedSteps::default()
    } else {
        UnfinishedSteps(number(&first[60..62]))
    };
    let header = blocks.block(64, b"HD").map_err(invalid)?;
    let clock = Clock::of(path, &header, options, sink)?;
    sink.counts_from_start = true;
    let mut groups = group::groups(&blocks, &header, unfinished).map_err(invalid)?;
    let names = || groups.iter().flat_map(|group| &group.channels).map(|it| &*it.name);
    if let Some(missing) = options.tags.iter().find(|tag| !names().any(|name| name == *tag)) {
        return Err(common::no_column(path, "tag", missing, names()).into());
    }
    groups.iter_mut().try_for_each(|group| clock.check(path, group))?;
    if !is_finished {
        let note = "the logger did not finish the file: its records are read as far as they go";
        sink.about.notes.push(note.to_owned());
    }
    if header.link(3) != 0 || header.link(4) != 0 {
        sink.about.notes.push("its attachments and events are left out".to_owned());
    }
    let (stem, is_single, mut taken) = (sink.file_table(), groups.len() == 1, HashMap::new());
    for (at, mut group) in groups.into_iter().enumerate() {
        let own = if group.name.trim().is_empty() { at.to_string() } else { group.name.clone() };
        let table = if is_single {
            stem.clone()
        } else {
            unique_name(&format!("{stem}_{own}"), &mut taken)
        };
        sink.select(TableName::new(&*table))?;
        let rows = rows(&mut group, &table, clock, options, sink)?;
        match group.cut {
            // The last record of a logger that was switched off.
            Some(_) if !is_finished && rows > 0 && rows + 1 >= group.count => {}
            Some(format_error) => {
                let reason = format!("`{table}` cannot be read past this position: {format_error}");
                sink.refuse.put(rows + 1, reason, "")?;
            }
            None => {}
        }
    }
    Ok(())
}

/// Imports the records of a group, and returns how many could be read.
fn rows(
    group: &mut Group,
    table: &str,
    clock: Clock,
    options: &Options,
    sink: &mut Sink<'_>,
) -> Result<u64, Abort> {
    if group.count == 0 {
        return Ok(0);
    }
    let Some(time) = time(group) else {
        let reason =
            format!("`{table}` has no channel of times: {} records are left out", group.count);
        sink.refuse.put(1, reason, "")?;
        return Ok(group.count);
    };
    report(group, table, time, sink);
    let (mut columns, mut taken) = (Vec::new(), HashMap::new());
    let own: Vec<usize> = (0..group.channels.len()).filter(|at| *at != time).collect();
    for at in &own {
        let channel = &group.channels[*at];
        let is_tag = options.tags.contains(&channel.name);
        let name = unique_name(&common::name(&channel.name, *at), &mut taken);
        columns.push(Column { name: name.clone(), is_tag });
        if channel.conversion.is_mixed() {
            columns.push(Column {
                name: unique_name(&format!("{name}_text"), &mut taken),
                is_tag: false,
            });
        }
    }
    sink.check_tags(&columns)?;
    let mut cells = Vec::new();
    for index in 0..group.count {
        cells.clear();
        let read = group.select(index).and_then(|()| {
            for at in &own {
                let (stored, conversion) =
                    (group.stored(*at, index)?, &group.channels[*at].conversion);
                match (conversion.apply(stored), conversion.is_mixed()) {
                    (text @ Cell::Text(_), true) => cells.extend([Cell::None, text]),
                    (cell, true) => {
                        cells.extend([cell.number().map_or(Cell::None, Cell::Float), Cell::None])
                    }
                    // A number without a name, in a column of names.
                    (cell, false) if conversion.is_naming() => cells.push(match cell.number() {
                        Some(number) => Cell::Text(number.to_string().into()),
                        None => cell,
                    }),
                    (cell, false) => cells.push(cell),
                }
            }
            clock.since(group, time, index)
        });
        match read.map(|since| since.and_then(|since| clock.at(since))) {
            Ok(Some(time)) => {
                sink.row(time, &columns, &cells.iter().map(value).collect::<Vec<_>>())?
            }
            Ok(None) => {
                let reason = format!("a record of `{table}` has no time between 1677 and 2262");
                sink.refuse.put(index + 1, reason, "")?;
            }
            Err(format_error) => {
                group.cut = Some(format_error);
                return Ok(index);
            }
        }
    }
    Ok(group.count)
}

/// Reports what a table lacks of its group.
fn report(group: &Group, table: &str, time: usize, sink: &mut Sink<'_>) {
    let notes = &mut sink.about.notes;
    if !group.left_out.is_empty() {
        notes.push(format!("`{table}`: channels that are left out: {}", group.left_out.join(", ")));
    }
    for channel in &group.channels {
        if let Some(what) = channel.conversion.unknown() {
            let name = &channel.name;
            notes.push(format!("`{table}`: `{name}` is imported as stored, without {what}"));
        }
    }
    let units =
        group.channels.iter().enumerate().filter(|(at, it)| *at != time && !it.unit.is_empty());
    let units: Vec<_> = units.map(|(_, it)| format!("`{}` {}", it.name, it.unit)).collect();
    if !units.is_empty() {
        let more = if units.len() > 20 { ", …" } else { "" };
        let units = units[..units.len().min(20)].join(", ");
        notes.push(format!("`{table}`: a table keeps no units; they are {units}{more}"));
    }
}

/// The channel that has the times of a group.
fn time(group: &Group) -> Option<usize> {
    group.channels.iter().position(|channel| channel.master == Some(1))
}

/// A name that nothing else has yet: the second `speed` is `speed_2`.
fn unique_name(name: &str, taken: &mut HashMap<String, usize>) -> String {
    let mut count = *taken.entry(name.to_owned()).and_modify(|count| *count += 1).or_insert(1);
    if count == 1 {
        return name.to_owned();
    }
    while taken.contains_key(&format!("{name}_{count}")) {
        count += 1;
    }
    let own = format!("{name}_{count}");
    taken.insert(own.clone(), 1);
    own
}

fn value(cell: &Cell) -> Option<Value<'_>> {
    match cell {
        Cell::None => None,
        Cell::Unsigned(number) => Some(Value::Unsigned(*number)),
        Cell::Integer(number) => Some(Value::Integer(*number)),
        Cell::Float(number) => (!number.is_nan()).then_some(Value::Float(*number)),
        Cell::Text(text) => Some(Value::Text(text)),
    }
}

impl Clock {
    fn of(
        path: &Path,
        header: &Block,
        options: &Options,
        sink: &mut Sink<'_>,
    ) -> Result<Self, Abort> {
        let invalid = |what: &dyn std::fmt::Display| RowsError::file(path, what.to_string());
        if !options.reading.time.is_empty() {
            return Err(invalid(&"an MDF file defines its own time channel: omit `--time`").into());
        }
        let (name, unit) = match &*options.reading.time_format {
            "" | "s" => ("s", 1e9),
            "ms" => ("ms", 1e6),
            "us" => ("us", 1e3),
            "ns" => ("ns", 1.0),
            _ => return Err(invalid(&"for an MDF file `--time-format` is s, ms, us or ns").into()),
        };
        let read = |at, len| header.number(at, len).map_err(|format_error| invalid(&format_error));
        let mut start =
            Timestamp::from_nanosecond(read(0, 8)?.into()).map_err(|it| invalid(&it))?;
        let is_local = read(12, 1)? & 1 != 0;
        let zone = match options.reading.time_zone()? {
            _ if !is_local => "as the file says",
            Some(zone) => {
                let civil = TimeZone::UTC.to_datetime(start);
                start = zone.to_timestamp(civil).map_err(|error| invalid(&error))?;
                &options.reading.zone
            }
            None => {
                let note = "times without a zone are read as UTC; `--zone` sets another";
                sink.about.notes.push(note.to_owned());
                "UTC"
            }
        };
        sink.about
            .facts
            .extend([("time", format!("{name} since {start}")), ("zone", zone.to_owned())]);
        let start = i64::try_from(start.as_nanosecond());
        Ok(Self { start: start.map_err(|_| invalid(&"it begins after the year 2262"))?, unit })
    }

    /// Rejects implausible times.
    fn check(self, path: &Path, group: &mut Group) -> Result<(), RowsError> {
        let (Some(time), Some(last)) = (time(group), group.count.checked_sub(1)) else {
            return Ok(());
        };
        // Times in signal data would have to be read in order.
        if matches!(group.channels[time].place, channel::Place::Apart(_)) {
            return Ok(());
        }
        let mut since = |index| {
            group.select(index).and_then(|()| self.since(group, time, index)).ok().flatten()
        };
        let lasts =
            since(0).zip(since(last)).map_or(0.0, |(first, last)| (last - first) * self.unit);
        if lasts <= MAX_DURATION_NS || self.unit != 1e9 {
            return Ok(());
        }
        let what = format!(
            "the measurement would last {:.0} years, so its times are not seconds: give their unit with `--time-format ms`, `us` or `ns`",
            lasts / MAX_DURATION_NS * 10.0
        );
        Err(RowsError::file(path, what))
    }

    /// The value of the time channel in the loaded record.
    fn since(self, group: &mut Group, time: usize, index: u64) -> Result<Option<f64>, FormatError> {
        let stored = group.stored(time, index)?;
        Ok(group.channels[time].conversion.apply(stored).number())
    }

    fn at(self, since: f64) -> Option<i64> {
        // Whole units separately: seconds since 1970 have more digits in ns than a double keeps.
        let whole =
            (since.trunc() as i64).checked_mul(self.unit as i64).filter(|_| since.is_finite());
        whole?.checked_add((since.fract() * self.unit).round() as i64)?.checked_add(self.start)
    }
}

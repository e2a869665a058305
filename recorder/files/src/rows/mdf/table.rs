//! Imports one MDF channel group as a table, with a row for each record and a column for each
//! channel.
//!
//! A channel whose conversion gives both numbers and *labels*, such as a temperature or `sensor
//! fault`, has a second column for the labels.

use std::collections::HashMap;

use tidewire_store::Value;

use super::clock::MeasurementClock;
use super::conversion::{ChannelValue, ConversionRule, ValueConversion};
use super::error::MdfError;
use super::group::{ChannelGroup, LoadedRecord};
use crate::rows::RowsError;
use crate::rows::common;
use crate::rows::error::ReadAbort;
use crate::rows::sink::{FileColumn, RowSink};

/// Imports the records of a group, and returns how many could be read. If one cannot,
/// `group.damage` has the reason afterwards.
pub fn import(
    group: &mut ChannelGroup,
    table: &str,
    clock: &MeasurementClock,
    tags: &[String],
    sink: &mut RowSink<'_>,
) -> Result<u64, ReadAbort> {
    let count = group.record_count;
    if count == 0 {
        return Ok(0);
    }
    let Some(time_channel) = group.time_channel() else {
        let reason = format!("`{table}` has no channel of times: {count} records are left out");
        sink.rejects.add(1, reason, "")?;
        return Ok(count);
    };
    let value_channels: Vec<usize> =
        (0..group.channels.len()).filter(|index| *index != time_channel).collect();
    sink.notes.extend(loss_notes(group, table));
    let columns = declare_columns(group, &value_channels, tags, sink)?;
    sink.check_tags(&columns)?;

    let mut row = RecordRow {
        time_channel,
        value_channels,
        record: LoadedRecord::default(),
        cells: Vec::new(),
    };
    for index in 0..count {
        let elapsed = match row.load(group, index) {
            Ok(elapsed) => elapsed,
            Err(error) => {
                group.damage = Some(error);
                return Ok(index);
            }
        };
        let Some(time) = elapsed.number().and_then(|elapsed| clock.timestamp(elapsed)) else {
            let reason = format!("a record of `{table}` has no time between 1677 and 2262");
            sink.rejects.add(index + 1, reason, "")?;
            continue;
        };
        let values: Vec<_> = row.cells.iter().map(table_value).collect();
        sink.add_row(time, &columns, &values)?;
    }
    Ok(count)
}

/// One record at a time, with a cell for each of the columns of [`declare_columns`].
struct RecordRow {
    time_channel: usize,
    value_channels: Vec<usize>,
    record: LoadedRecord,
    cells: Vec<ChannelValue>,
}

impl RecordRow {
    /// Fills the cells, and returns the value of the time channel.
    fn load(&mut self, group: &mut ChannelGroup, index: u64) -> Result<ChannelValue, MdfError> {
        self.cells.clear();
        group.load(index, &mut self.record)?;
        for &channel in &self.value_channels {
            let value = group.value(channel, &self.record)?;
            push_cells(&mut self.cells, value, &group.channels[channel].conversion);
        }
        group.value(self.time_channel, &self.record)
    }
}

#[inline]
fn push_cells(cells: &mut Vec<ChannelValue>, value: ChannelValue, conversion: &ValueConversion) {
    if conversion.gives_labels_and_numbers() {
        cells.extend(match value.number() {
            Some(number) => [ChannelValue::Float(number), ChannelValue::Missing],
            None => [ChannelValue::Missing, value],
        });
    } else if conversion.gives_labels()
        && let Some(number) = value.number()
    {
        // This number has no label, but its column holds strings.
        cells.push(ChannelValue::Text(number.to_string().into()));
    } else {
        cells.push(value);
    }
}

fn table_value(cell: &ChannelValue) -> Option<Value<'_>> {
    match cell {
        ChannelValue::Missing => None,
        ChannelValue::Unsigned(number) => Some(Value::Unsigned(*number)),
        ChannelValue::Integer(number) => Some(Value::Integer(*number)),
        ChannelValue::Float(number) => (!number.is_nan()).then_some(Value::Float(*number)),
        ChannelValue::Text(text) => Some(Value::Text(text)),
    }
}

/// Returns the columns of the table, and declares their units.
fn declare_columns(
    group: &ChannelGroup,
    value_channels: &[usize],
    tags: &[String],
    sink: &mut RowSink<'_>,
) -> Result<Vec<FileColumn>, RowsError> {
    let mut names = UniqueNames::default();
    let mut columns = Vec::new();
    for &index in value_channels {
        let channel = &group.channels[index];
        let name = names.claim(&common::column_name(&channel.name, index));
        let column = FileColumn { name: name.clone(), is_tag: tags.contains(&channel.name) };
        sink.declare_unit(&column, &channel.unit)?;
        columns.push(column);
        if channel.conversion.gives_labels_and_numbers() {
            columns.push(FileColumn::field(names.claim(&format!("{name}_text"))));
        }
    }
    Ok(columns)
}

/// Says what a table lacks of its group.
fn loss_notes(group: &ChannelGroup, table: &str) -> Vec<String> {
    let mut notes = Vec::new();
    if !group.left_out.is_empty() {
        notes.push(format!("`{table}`: channels that are left out: {}", group.left_out.join(", ")));
    }
    for channel in &group.channels {
        if let ConversionRule::Unsupported(what) = &channel.conversion.rule {
            let name = &channel.name;
            notes.push(format!("`{table}`: `{name}` is imported as stored, without {what}"));
        }
    }
    notes
}

/// Numbers the names that a file repeats: the second `speed` is `speed_2`.
#[derive(Default)]
pub struct UniqueNames {
    uses: HashMap<String, usize>,
}

impl UniqueNames {
    pub fn claim(&mut self, name: &str) -> String {
        let uses = self.uses.entry(name.to_owned()).or_default();
        *uses += 1;
        if *uses == 1 {
            return name.to_owned();
        }

        // The file may have a `speed_2` of its own.
        let mut number = *uses;
        while self.uses.contains_key(&format!("{name}_{number}")) {
            number += 1;
        }
        let numbered = format!("{name}_{number}");
        self.uses.insert(numbered.clone(), 1);
        numbered
    }
}

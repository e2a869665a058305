//! Turns the values of an MDF time channel, which count from the start of the measurement, into
//! timestamps. They are taken as seconds, unless `--time-format` names another unit.

use std::path::Path;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::block::{BlockField, MetadataBlock};
use super::channel::ValueLocation;
use super::group::{ChannelGroup, LoadedRecord};
use crate::rows::count_unit::CountUnit;
use crate::rows::sink::RowSink;
use crate::rows::{RowsError, common};

/// The times of a measurement that seems to last longer are not seconds.
const MAX_DURATION_YEARS: f64 = 10.0;
const MAX_DURATION_NS: f64 = MAX_DURATION_YEARS * 365.0 * 86_400.0 * 1e9;

// These are in the file's header block.
const START_TIME_NS: BlockField = BlockField { offset: 0, bytes: 8 };
const TIME_FLAGS: BlockField = BlockField { offset: 12, bytes: 1 };
const FLAG_LOCAL_TIME: u64 = 1;

pub struct MeasurementClock {
    /// The start of the measurement, in ns since the Unix epoch.
    start: i64,
    unit: CountUnit,
}

impl MeasurementClock {
    /// Reads the start from the `header`, and tells the sink how times are read.
    pub fn new(
        path: &Path,
        header: &MetadataBlock,
        options: &tidewire_csv::Options,
        sink: &mut RowSink<'_>,
    ) -> Result<Self, RowsError> {
        if !options.time.is_empty() {
            let what = "an MDF file defines its own time channel: omit `--time`";
            return Err(RowsError::file(path, what));
        }
        let unit = match options.time_format.as_str() {
            "" => CountUnit::SECONDS,
            symbol => CountUnit::from_symbol(symbol).ok_or_else(|| {
                RowsError::file(path, "for an MDF file `--time-format` is s, ms, us or ns")
            })?,
        };

        let read = |field| header.number(field).map_err(|error| RowsError::file(path, error));
        let invalid_time = |error: jiff::Error| RowsError::file(path, error);
        let mut start =
            Timestamp::from_nanosecond(read(START_TIME_NS)?.into()).map_err(invalid_time)?;
        let is_local = read(TIME_FLAGS)? & FLAG_LOCAL_TIME != 0;

        let requested_zone = options.time_zone()?;
        let zone_fact = if !is_local {
            "as the file says"
        } else if let Some(zone) = requested_zone {
            // A local start is stored as if the wall clock had shown UTC.
            let wall_clock = TimeZone::UTC.to_datetime(start);
            start = zone.to_timestamp(wall_clock).map_err(invalid_time)?;
            &options.zone
        } else {
            sink.notes.push(common::ASSUMED_UTC.to_owned());
            "UTC"
        };
        sink.facts.push(("time", format!("{} since {start}", unit.symbol)));
        sink.facts.push(("zone", zone_fact.to_owned()));
        sink.counts_from_start = true;

        let start = i64::try_from(start.as_nanosecond())
            .map_err(|_| RowsError::file(path, "it begins after the year 2262"))?;
        Ok(Self { start, unit })
    }

    /// Rejects a group whose times are implausible as seconds.
    pub fn check_duration(&self, path: &Path, group: &mut ChannelGroup) -> Result<(), RowsError> {
        let Some(span) = time_span(group) else { return Ok(()) };
        let duration = span * self.unit.nanos as f64;
        if duration <= MAX_DURATION_NS || self.unit != CountUnit::SECONDS {
            return Ok(());
        }
        let what = format!(
            "the measurement would last {:.0} years, so its times are not seconds: give their \
             unit with `--time-format ms`, `us` or `ns`",
            duration / MAX_DURATION_NS * MAX_DURATION_YEARS
        );
        Err(RowsError::file(path, what))
    }

    /// Returns the ns since the Unix epoch for a value of the time channel, if they are in range.
    pub fn timestamp(&self, elapsed: f64) -> Option<i64> {
        if !elapsed.is_finite() {
            return None;
        }
        // Whole units are scaled as integers: seconds since 1970 have more digits in ns than a
        // double keeps.
        let whole = (elapsed.trunc() as i64).checked_mul(self.unit.nanos)?;
        let fraction = (elapsed.fract() * self.unit.nanos as f64).round() as i64;
        whole.checked_add(fraction)?.checked_add(self.start)
    }
}

/// Returns by how much the time channel grows from the first record to the last, if both are
/// readable.
fn time_span(group: &mut ChannelGroup) -> Option<f64> {
    let channel = group.time_channel()?;
    let last_index = group.record_count.checked_sub(1)?;
    // Times in signal data would have to be read in order.
    if matches!(group.channels[channel].location, ValueLocation::SignalData { .. }) {
        return None;
    }
    let first = number_at(group, channel, 0)?;
    let last = number_at(group, channel, last_index)?;
    Some(last - first)
}

fn number_at(group: &mut ChannelGroup, channel: usize, index: u64) -> Option<f64> {
    let mut record = LoadedRecord::default();
    group.load(index, &mut record).ok()?;
    group.value(channel, &record).ok()?.number()
}

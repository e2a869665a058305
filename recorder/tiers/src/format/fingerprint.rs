//! Fingerprints of rows and of samples, which show that an object reads back as what was written.
//!
//! They depend neither on how the data is divided into batches, nor on the numbers that a registry
//! gives to series and columns. They are never stored.

use std::collections::BTreeMap;

use crc32fast::Hasher;
use tidewire_idl::Sample;
use tidewire_table::{Kind, Run, Series, Table, Value};

use super::{ALL_TIMES, sorted_series};

/// The number of some items, and a CRC-32 over them in their order.
#[derive(Clone, Debug, Default)]
struct CountedChecksum {
    count: u64,
    crc: Hasher,
}

impl PartialEq for CountedChecksum {
    fn eq(&self, other: &Self) -> bool {
        self.count == other.count && self.crc.clone().finalize() == other.crc.clone().finalize()
    }
}

impl CountedChecksum {
    /// Adds the series and time of a row, and a value of up to eight bytes, in a single update.
    fn add_row(&mut self, series_hash: u32, time: i64, value: &[u8]) {
        const TIME_START: usize = size_of::<u32>();
        const VALUE_START: usize = TIME_START + size_of::<i64>();
        let end = VALUE_START + value.len();
        let mut bytes = [0; VALUE_START + size_of::<u64>()];
        bytes[..TIME_START].copy_from_slice(&series_hash.to_le_bytes());
        bytes[TIME_START..VALUE_START].copy_from_slice(&time.to_le_bytes());
        bytes[VALUE_START..end].copy_from_slice(value);

        self.crc.update(&bytes[..end]);
        self.count += 1;
    }

    fn add_value(&mut self, series_hash: u32, time: i64, value: Value<'_>) {
        let bits = match value {
            Value::Float(number) => number.to_bits(),
            Value::Integer(number) => number.cast_unsigned(),
            Value::Unsigned(number) => number,
            Value::Boolean(flag) => flag.into(),
            Value::Text(text) => text.len() as u64,
        };
        self.add_row(series_hash, time, &bits.to_le_bytes());
        if let Value::Text(text) = value {
            self.crc.update(text.as_bytes());
        }
    }
}

/// A fingerprint of the rows of one table.
#[derive(Clone, Debug, Default)]
pub struct RowFingerprint {
    /// Covers the series and time of every row, even one without values.
    rows: CountedChecksum,
    /// Covers the values of each column, by its name and kind.
    columns: BTreeMap<(String, Kind), CountedChecksum>,
}

impl RowFingerprint {
    /// Adds the rows that come next in the order of the series.
    pub fn add(&mut self, table: &Table, run: &Run) {
        let series = table.series.read();
        let rows = ordered_rows(&series, run);
        for &OrderedRow { series_hash, row } in &rows {
            self.rows.add_row(series_hash, run.times[row], &[]);
        }

        let schema = table.schema.read();
        for (number, cells) in &run.columns {
            let column = &schema.columns()[*number as usize];
            let checksum = self.columns.entry((column.name.to_string(), column.kind)).or_default();
            for &OrderedRow { series_hash, row } in &rows {
                if let Some(value) = cells.get(row) {
                    checksum.add_value(series_hash, run.times[row], value);
                }
            }
        }
    }

    pub fn rows(&self) -> u64 {
        self.rows.count
    }

    pub fn matches(&self, other: &Self) -> bool {
        self.rows == other.rows && self.columns_with_values().eq(other.columns_with_values())
    }

    /// A column that is all NULL counts the same as a missing one.
    fn columns_with_values(&self) -> impl Iterator<Item = (&(String, Kind), &CountedChecksum)> {
        self.columns.iter().filter(|(_, checksum)| checksum.count > 0)
    }
}

struct OrderedRow {
    /// A checksum of the tags, which stands for the series.
    series_hash: u32,
    /// The index of the row in its run.
    row: usize,
}

/// The rows of a run, sorted by their tag values and then by time.
fn ordered_rows(series: &Series, run: &Run) -> Vec<OrderedRow> {
    let mut tags: Vec<(usize, &str)> = series.tags().map(|name| &**name).enumerate().collect();
    tags.sort_by_key(|(_, name)| *name);

    let mut rows = Vec::with_capacity(run.len());
    for number in sorted_series(series, run) {
        let mut hasher = Hasher::new();
        for &(tag, name) in &tags {
            let value = series.value(number, tag);
            if !value.is_empty() {
                for text in [name, "\0", value, "\0"] {
                    hasher.update(text.as_bytes());
                }
            }
        }
        let series_hash = hasher.finalize();
        rows.extend(run.rows(number, &ALL_TIMES).map(|row| OrderedRow { series_hash, row }));
    }
    rows
}

/// A fingerprint of samples in their order.
#[derive(Clone, Debug, Default)]
pub struct SampleFingerprint {
    samples: CountedChecksum,
}

impl SampleFingerprint {
    pub fn add(&mut self, Sample { info, payload }: &Sample) {
        self.samples.count += 1;
        let crc = &mut self.samples.crc;
        crc.update(&info.source_time.to_le_bytes());
        crc.update(&info.reception_time.to_le_bytes());
        crc.update(&info.sequence.to_le_bytes());
        crc.update(&(info.point.len() as u64).to_le_bytes());
        crc.update(&(payload.len() as u64).to_le_bytes());
        crc.update(&info.writer.0);
        crc.update(&info.key.0);
        crc.update(&[info.state as u8]);
        crc.update(info.point.as_bytes());
        crc.update(payload);
    }

    pub fn samples(&self) -> u64 {
        self.samples.count
    }

    pub fn matches(&self, other: &Self) -> bool {
        self.samples == other.samples
    }
}

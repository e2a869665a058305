//! Writes the rows that InfluxDB sends for a time window to the recording, in batches.

use tidewire_store::{Batch, Kind, Store, TableName, Value};

use super::response::{ResponseCell, ResponseSeries, unexpected};
use super::schema::RemoteField;
use super::{CopyError, Tally};
use crate::rows::influx::DatabaseSetup;

/// A batch is written when it reaches one of these sizes.
const BATCH_CELLS: usize = 1 << 19;
const BATCH_STRING_BYTES: usize = 16 << 20;

pub struct WindowWriter<'a> {
    store: &'a Store,
    table: &'a TableName,
    fields: &'a [RemoteField],
    /// For each field, the count and the sum of the values that were received.
    tallies: Vec<Tally>,
    batch: Batch,
    batch_cells: usize,
    batch_string_bytes: usize,
    /// The journal seq of the last batch that was written.
    last_seq: Option<u64>,
}

impl<'a> WindowWriter<'a> {
    pub fn new(store: &'a Store, table: &'a TableName, fields: &'a [RemoteField]) -> Self {
        Self {
            store,
            table,
            fields,
            tallies: vec![Tally::default(); fields.len()],
            batch: store.batch(),
            batch_cells: 0,
            batch_string_bytes: 0,
            last_seq: None,
        }
    }

    /// Adds rows that each have their time, and a cell for each field.
    pub fn add(&mut self, series: &ResponseSeries<'_>) -> Result<(), CopyError> {
        let rows = self.batch.rows(self.table);
        // InfluxDB sends a tag that a series lacks as an empty one.
        let tags = series
            .tags
            .iter()
            .filter(|(_, value)| !value.is_empty())
            .map(|(name, value)| (name.as_str(), value.as_str()));
        let are_valid = tags.clone().all(|(name, value)| is_valid_tag(name, value));
        if !are_valid {
            let what = "a table cannot have a tag named `time`, or a NUL in a tag";
            return Err(CopyError::Refused(what.to_owned()));
        }
        rows.table().admit(tags.clone()).map_err(|why| CopyError::Refused(why.to_string()))?;

        let columns: Vec<usize> =
            self.fields.iter().map(|field| rows.column(&field.name, field.kind)).collect();
        // With a column of each type, the table accepts whichever the writers send now.
        for field in self.fields.iter().filter(|field| field.has_mixed_numbers) {
            rows.column(&field.name, Kind::Integer);
        }

        let series_number = rows.series(tags);
        for row in &series.values {
            let time = match row.first().and_then(ResponseCell::integer) {
                Some(time) if row.len() == 1 + self.fields.len() => time,
                _ => return Err(unexpected("a row has other columns than its query")),
            };
            for (index, cell) in row[1..].iter().enumerate() {
                let Some(value) = cell.value(self.fields[index].kind)? else { continue };
                if let Value::Text(text) = value {
                    self.batch_string_bytes += text.len();
                }
                rows.set(columns[index], value);
                self.tallies[index].add(value);
            }
            rows.end(series_number, time);
        }
        self.batch_cells += series.values.len() * self.fields.len();
        Ok(())
    }

    pub fn flush_if_full(&mut self, databases: &mut DatabaseSetup<'_>) -> Result<(), CopyError> {
        if self.batch_cells >= BATCH_CELLS || self.batch_string_bytes >= BATCH_STRING_BYTES {
            self.flush(databases)?;
        }
        Ok(())
    }

    /// Returns the tallies of all rows, once these are on disk.
    pub fn finish(mut self, databases: &mut DatabaseSetup<'_>) -> Result<Vec<Tally>, CopyError> {
        self.flush(databases)?;
        self.wait_for_last_batch()?;
        Ok(self.tallies)
    }

    fn flush(&mut self, databases: &mut DatabaseSetup<'_>) -> Result<(), CopyError> {
        let batch = std::mem::replace(&mut self.batch, self.store.batch());
        self.batch_cells = 0;
        self.batch_string_bytes = 0;

        databases.before_write(&batch)?;
        // One batch reaches the disk while the next arrives.
        self.wait_for_last_batch()?;
        if !batch.is_empty() {
            self.last_seq = Some(self.store.write(batch)?);
        }
        Ok(())
    }

    fn wait_for_last_batch(&self) -> Result<(), CopyError> {
        if let Some(seq) = self.last_seq {
            self.store.wait(seq)?;
        }
        Ok(())
    }
}

fn is_valid_tag(name: &str, value: &str) -> bool {
    name != "time" && !name.contains('\0') && !value.contains('\0')
}

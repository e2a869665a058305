//! Decodes a `Series` of `points.proto`: many rows with the same tags, sent column by column.
//!
//! The whole message is validated before its first row is added, so nothing is ever rolled back.
//! Only rows that are too old or have no value are dropped one by one.

use tidewire_table::Rows;

use super::column::{ColumnMessage, ColumnValues, PackedNumbers};
use super::error::{RejectedRows, Wrong};
use super::head::{decode_measurement, resolve_series};
use super::schema::series::{COLUMN, MEASUREMENT, TAG, TIMES};
use super::schema::{map_entry, point};
use super::wire::{Wire, WireValue, put_bytes};
use crate::heads::HeadCache;
use crate::row::RowWriter;
use crate::row_builder::{MAX_BATCH_CELLS, RowBuilder};

#[derive(Default)]
struct SeriesMessage<'b> {
    measurement: &'b [u8],
    /// The tags as a `Point` encodes them, so that both share their entries in the series cache.
    tags: Vec<u8>,
    times: PackedNumbers<'b>,
    columns: Vec<ColumnMessage<'b>>,
}

/// What has become of the rows of a valid series.
#[derive(Default)]
struct RowCounts {
    taken: u64,
    too_old: u64,
    empty: u64,
}

/// Adds the rows of a series.
pub fn read(
    builder: &mut RowBuilder<'_>,
    cache: &HeadCache,
    message: &[u8],
) -> Result<(), RejectedRows> {
    let mut series = SeriesMessage::default();
    let decoded = series.decode(message);
    // After an error, this counts the rows whose times came before it.
    let row_count = series.row_count() as u64;
    let reject = |error| RejectedRows { error, row_count };
    decoded.map_err(reject)?;
    series.add_to(builder, cache).map_err(reject)
}

impl<'b> SeriesMessage<'b> {
    fn decode(&mut self, message: &'b [u8]) -> Result<(), Wrong> {
        let mut wire = Wire::new(message);
        while let Some(field) = wire.next()? {
            match field {
                (MEASUREMENT, WireValue::Bytes(name)) => self.measurement = name,
                (TAG, WireValue::Bytes(entry)) => put_bytes(&mut self.tags, point::TAG, entry),
                (TIMES, times) => self.times.add_fixed(times, "times")?,
                (COLUMN, WireValue::Bytes(column)) => {
                    self.columns.push(ColumnMessage::decode(column)?)
                }
                (MEASUREMENT | TAG | COLUMN, _) => {
                    return Err(Wrong::new("", "the type of a part does not match points.proto"));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn row_count(&self) -> usize {
        self.times.as_fixed().len()
    }

    fn add_to(&self, builder: &mut RowBuilder<'_>, cache: &HeadCache) -> Result<(), Wrong> {
        let measurement = decode_measurement(self.measurement)?;
        let mut sources = self.column_values()?;

        // The builder knows names by their encoding in a `Point`.
        let mut written = Vec::new();
        put_bytes(&mut written, point::MEASUREMENT, measurement.as_bytes());
        builder.begin_point();
        let shape = builder.shape_named(&written, measurement);
        let series = resolve_series(builder, cache, shape, &self.tags)?;

        let since = builder.target.since;
        let mut row = builder.row(shape);
        let columns = resolve_columns(&mut row, &sources, &mut written)?;
        let counts = self.append_rows(row.rows, series, since, &mut sources, &columns);

        builder.count_rows(shape, counts.taken);
        builder.report.left_out += counts.empty;
        if counts.too_old > 0 {
            builder.report.refuse_points(counts.too_old, || Wrong::too_old().into());
        }
        Ok(())
    }

    /// Checks the sizes of the columns, and returns a cursor for each that has values.
    fn column_values(&self) -> Result<Vec<ColumnValues<'_>>, Wrong> {
        let row_count = self.row_count();
        let mut sources = Vec::with_capacity(self.columns.len());
        for column in &self.columns {
            sources.extend(column.values(row_count)?);
        }

        if sources.is_empty() && row_count > 0 {
            return Err(Wrong::new("columns", "expected at least one column with values"));
        }
        if sources.len() as i64 * row_count as i64 > MAX_BATCH_CELLS {
            let reason =
                "there are too many rows and columns to be stored together: send less at once";
            return Err(Wrong::new("", reason));
        }
        Ok(sources)
    }

    /// Copies each of `sources` into its column of `rows`, leaving out rows before `since`.
    #[inline]
    fn append_rows(
        &self,
        rows: &mut Rows,
        series: u32,
        since: i64,
        sources: &mut [ColumnValues<'_>],
        columns: &[usize],
    ) -> RowCounts {
        let mut counts = RowCounts::default();
        for (row_index, time) in (0..).zip(self.times.as_fixed()) {
            let time = i64::from_le_bytes(*time);
            let is_too_old = time < since;
            let mut has_value = false;
            for (source, column) in sources.iter_mut().zip(columns) {
                // The cursor must also advance past a row that is too old.
                if let Some(value) = source.next_value(row_index)
                    && !is_too_old
                {
                    rows.set(*column, value);
                    has_value = true;
                }
            }

            if is_too_old {
                counts.too_old += 1;
            } else if has_value {
                rows.end(series, time);
                counts.taken += 1;
            } else {
                counts.empty += 1;
            }
        }
        counts
    }
}

/// Returns the batch's column for each of `sources`.
fn resolve_columns(
    row: &mut RowWriter<'_>,
    sources: &[ColumnValues<'_>],
    scratch: &mut Vec<u8>,
) -> Result<Vec<usize>, Wrong> {
    let mut fields = Vec::with_capacity(sources.len());
    for source in sources {
        scratch.clear();
        put_bytes(scratch, map_entry::NAME, source.name.as_bytes());
        let field = row.field_named(scratch, source.name);
        if !row.claim(field) {
            return Err(Wrong::new(format!("columns.{}", source.name), "this name occurs twice"));
        }
        fields.push(field);
    }

    let admitted = row.rows.table().admit_fields(sources.iter().map(|source| source.name));
    admitted.map_err(|refusal| Wrong::new("columns", refusal.to_string()))?;

    // Columns are only created now, so that a rejected series leaves none behind.
    Ok(fields
        .into_iter()
        .zip(sources)
        .map(|(field, source)| row.column(field, source.kind))
        .collect())
}

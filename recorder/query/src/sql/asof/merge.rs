//! The merge join that executes `ASOF JOIN`.
//!
//! Both sides are sorted by their keys and their time, which are the last columns of their batches.
//! For each left row, a cursor moves past the right rows that sort before it. A forward join then
//! matches the row at the cursor, and a backward join the row before the cursor. So the cursor
//! needs only two right batches at a time.
//!
//! A *run* is a range of rows with equal keys within one batch.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions, TimestampNanosecondArray,
    UInt32Array, new_null_array,
};
use datafusion::arrow::compute::{concat, partition, take, take_arrays};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::row::{Row, RowConverter, Rows, SortField};
use datafusion::error::Result;
use datafusion::execution::SendableRecordBatchStream;
use futures::stream::Fuse;
use futures::{StreamExt, TryStreamExt};

/// Where a column of the output comes from: the side, and the index among that side's columns.
#[derive(Clone, Copy, Debug)]
pub enum OutputColumn {
    Left(usize),
    Right(usize),
}

/// Which row of the right side matches.
#[derive(Clone, Copy, Debug, Default)]
pub struct MatchCondition {
    /// The match is the first row after the left one, in place of the last one before it.
    pub is_forward: bool,
    /// A row with the same time does not match.
    pub is_strict: bool,
    /// The largest time difference, in ns.
    pub max_gap: Option<i64>,
    /// The column of the right side that orders its rows of equal time.
    pub arrival: Option<usize>,
}

/// Converts keys to a comparable form.
struct KeyEncoder {
    key_count: usize,
    converter: RowConverter,
}

/// A batch that is not empty, and whose rows can be compared with those of the other side.
struct KeyedBatch {
    batch: RecordBatch,
    /// The ranges of rows with equal keys.
    runs: Vec<Range<usize>>,
    /// The key of each run. `None` if the join has no keys.
    keys: Option<Rows>,
    /// For each run, whether none of its keys is NULL. A NULL key matches nothing.
    has_keys: Vec<bool>,
    times: TimestampNanosecondArray,
}

impl KeyEncoder {
    fn encode(&self, batch: RecordBatch) -> Result<Arc<KeyedBatch>> {
        let time_column = batch.num_columns() - 1;
        let key_columns = &batch.columns()[time_column - self.key_count..time_column];
        let times = batch.column(time_column).as_primitive().clone();
        if key_columns.is_empty() {
            let runs = std::iter::once(0..batch.num_rows()).collect();
            return Ok(Arc::new(KeyedBatch {
                batch,
                runs,
                keys: None,
                has_keys: vec![true],
                times,
            }));
        }

        // The first row of a run stands for all of it.
        let runs = partition(key_columns)?.ranges();
        let starts = UInt32Array::from_iter_values(runs.iter().map(|run| run.start as u32));
        let keys = self.converter.convert_columns(&take_arrays(key_columns, &starts, None)?)?;
        let has_keys =
            runs.iter().map(|run| key_columns.iter().all(|key| key.is_valid(run.start))).collect();
        Ok(Arc::new(KeyedBatch { batch, runs, keys: Some(keys), has_keys, times }))
    }
}

impl KeyedBatch {
    /// `None` sorts first, as in the input.
    fn time(&self, row: usize) -> Option<i64> {
        self.times.is_valid(row).then(|| self.times.value(row))
    }

    fn key(&self, run: usize) -> Option<Row<'_>> {
        self.keys.as_ref().map(|keys| keys.row(run))
    }
}

/// Joins one partition of both sides.
pub(super) struct AsOfMerge {
    left: SendableRecordBatchStream,
    right: Fuse<SendableRecordBatchStream>,
    encoder: KeyEncoder,
    columns: Vec<OutputColumn>,
    schema: SchemaRef,
    condition: MatchCondition,
    /// `None` before the first right batch and after the last.
    cursor: Option<RightCursor>,
    /// The right batch before that of the cursor.
    previous: Option<Arc<KeyedBatch>>,
}

/// The first row of the right side that has not been passed yet.
struct RightCursor {
    batch: Arc<KeyedBatch>,
    run: usize,
    row: usize,
}

/// The right columns of the rows of one left batch.
#[derive(Default)]
struct RightMatches {
    /// The right batch that `rows` are in.
    source: Option<Arc<KeyedBatch>>,
    /// The match of each left row since the last piece.
    rows: Vec<Option<u32>>,
    /// The right columns for the earlier left rows. A piece ends where `source` changes.
    pieces: Vec<Vec<ArrayRef>>,
}

impl AsOfMerge {
    pub fn new(
        left: SendableRecordBatchStream,
        right: SendableRecordBatchStream,
        key_count: usize,
        columns: Vec<OutputColumn>,
        schema: SchemaRef,
        condition: MatchCondition,
    ) -> Result<Self> {
        let left_schema = left.schema();
        let time_column = left_schema.fields().len() - 1;
        let keys = &left_schema.fields()[time_column - key_count..time_column];
        let sort_fields = keys.iter().map(|key| SortField::new(key.data_type().clone())).collect();
        let encoder = KeyEncoder { key_count, converter: RowConverter::new(sort_fields)? };
        Ok(Self {
            left,
            right: right.fuse(),
            encoder,
            columns,
            schema,
            condition,
            cursor: None,
            previous: None,
        })
    }

    /// Joins the next left batch. A row without a match has NULL in the right columns.
    pub async fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        let Some(batch) = self.left.try_next().await? else { return Ok(None) };
        if batch.num_rows() == 0 {
            return Ok(Some(RecordBatch::new_empty(self.schema.clone())));
        }
        let left = self.encoder.encode(batch)?;
        let matches = self.match_rows(&left).await?;
        self.output(&left.batch, &matches).map(Some)
    }

    async fn match_rows(&mut self, left: &KeyedBatch) -> Result<RightMatches> {
        let mut matches = RightMatches::default();
        for (run, rows) in left.runs.iter().enumerate() {
            for row in rows.clone() {
                let key = left.key(run);
                let time = left.time(row);
                while !self.advance(key, time) {
                    if !self.fetch().await? {
                        break;
                    }
                }

                let found = match time {
                    Some(time) if left.has_keys[run] => self.matching(key, time),
                    _ => None,
                };
                if let Some((batch, _)) = found
                    && matches.source.as_ref().is_none_or(|source| !Arc::ptr_eq(source, batch))
                {
                    self.finish_piece(&mut matches)?;
                    matches.source = Some(batch.clone());
                }
                matches.rows.push(found.map(|(_, row)| row as u32));
            }
        }
        self.finish_piece(&mut matches)?;
        Ok(matches)
    }

    fn output(&self, left: &RecordBatch, matches: &RightMatches) -> Result<RecordBatch> {
        let columns = self.columns.iter().map(|column| match *column {
            OutputColumn::Left(index) => Ok(left.column(index).clone()),
            OutputColumn::Right(index) => {
                let pieces: Vec<&dyn Array> =
                    matches.pieces.iter().map(|piece| &*piece[index]).collect();
                Ok(concat(&pieces)?)
            }
        });
        let columns = columns.collect::<Result<_>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(left.num_rows()));
        Ok(RecordBatch::try_new_with_options(self.schema.clone(), columns, &options)?)
    }

    /// Passes the right rows that sort before a left row. Returns `false` if that ends the current
    /// batch.
    fn advance(&mut self, key: Option<Row<'_>>, time: Option<i64>) -> bool {
        let Some(RightCursor { batch, run, row: next_row }) = &mut self.cursor else {
            return false;
        };
        // A backward join matches the row before the cursor, so it passes rows of the same time to
        // include them. A forward join passes them to exclude them. Among such rows, a backward
        // join thus matches the last, and a forward join the first.
        let passes_equal = self.condition.is_forward == self.condition.is_strict;
        let is_passed = |row| batch.time(row) < time || (passes_equal && batch.time(row) == time);
        while let Some(rows) = batch.runs.get(*run) {
            match batch.key(*run).cmp(&key) {
                Ordering::Greater => return true,
                Ordering::Less => *next_row = rows.end,
                Ordering::Equal => {
                    *next_row =
                        (*next_row..rows.end).find(|row| !is_passed(*row)).unwrap_or(rows.end);
                    if *next_row < rows.end {
                        return true;
                    }
                }
            }
            *run += 1;
        }
        false
    }

    /// Moves the cursor to the start of the next right batch. Returns `false` if there is none.
    async fn fetch(&mut self) -> Result<bool> {
        if let Some(cursor) = self.cursor.take() {
            self.previous = Some(cursor.batch);
        }
        while let Some(batch) = self.right.try_next().await? {
            if batch.num_rows() > 0 {
                self.cursor =
                    Some(RightCursor { batch: self.encoder.encode(batch)?, run: 0, row: 0 });
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The right row for a left one, after [`Self::advance`].
    fn matching(&self, key: Option<Row<'_>>, time: i64) -> Option<(&Arc<KeyedBatch>, usize)> {
        let (batch, run, row) = if self.condition.is_forward {
            let cursor = self.cursor.as_ref()?;
            (&cursor.batch, cursor.run, cursor.row)
        } else if let Some(cursor) = &self.cursor
            && cursor.row > 0
        {
            let starts_run = cursor.row == cursor.batch.runs[cursor.run].start;
            let run = if starts_run { cursor.run - 1 } else { cursor.run };
            (&cursor.batch, run, cursor.row - 1)
        } else {
            // The row before the cursor is the last one of the previous batch.
            let batch = self.previous.as_ref()?;
            (batch, batch.runs.len() - 1, batch.times.len() - 1)
        };

        let gap = time.abs_diff(batch.time(row)?);
        let is_near = self.condition.max_gap.is_none_or(|max| i128::from(gap) <= max.into());
        (is_near && batch.key(run) == key).then_some((batch, row))
    }

    /// Copies the columns of the rows that were matched, so that their batch can be freed.
    fn finish_piece(&self, matches: &mut RightMatches) -> Result<()> {
        let rows = UInt32Array::from(std::mem::take(&mut matches.rows));
        let schema = self.right.get_ref().schema();
        let columns = 0..schema.fields().len() - self.encoder.key_count - 1;
        let columns = columns.map(|index| match &matches.source {
            Some(source) => Ok(take(source.batch.column(index), &rows, None)?),
            None => Ok(new_null_array(schema.field(index).data_type(), rows.len())),
        });
        matches.pieces.push(columns.collect::<Result<_>>()?);
        Ok(())
    }
}

//! Encodes the rows of a table as Parquet objects, and rebuilds the store's data files from those.
//!
//! An object has the time, the tags as dictionaries, and a column for each stored column. It comes
//! with a fingerprint of its rows, which an upload compares with that of the rebuilt file.

use std::ops::{ControlFlow, RangeInclusive};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use parquet::errors::ParquetError;
use tidewire_memory::Share;
use tidewire_table::part::{Cache, Part, PartWriter, ReadAt, Without, merge_runs};
use tidewire_table::{Batch, Layer, Registry, Run, Table, TableError, TableName};

use super::fingerprint::RowFingerprint;
use super::row_batch::append_rows;
use super::{
    ALL_TIMES, MAX_OBJECT_ROWS, ParquetWriter, RowLayout, break_on_error, parquet_reader,
    parquet_writer,
};

/// The limit for the decoded columns of a file that [`open_tables`] opens.
const COLUMN_CACHE: Share = Share::one_in(32).at_most(32 << 20);

/// Rows encoded as an object.
pub struct EncodedRows {
    pub bytes: Bytes,
    pub first_time: i64,
    pub last_time: i64,
    pub fingerprint: RowFingerprint,
}

#[derive(Debug, thiserror::Error)]
pub enum RowsError {
    #[error(transparent)]
    Table(#[from] TableError),
    #[error(transparent)]
    Parquet(#[from] ParquetError),
}

/// Merges the `layers` (runs and files) of a table within `times`, leaves out the rows of
/// `without`, and passes each resulting object to `take`. An error of `take` ends the encoding.
pub fn encode<E: From<RowsError>>(
    layout: &RowLayout,
    table: &Arc<Table>,
    layers: &[Layer],
    times: &RangeInclusive<i64>,
    without: Option<&Without<'_>>,
    take: &mut dyn FnMut(EncodedRows) -> Result<(), E>,
) -> Result<(), E> {
    let mut encoder = RowEncoder { layout, table, take, open: None };
    let mut outcome = Ok(());
    let mut add_run = |run: Run| break_on_error(encoder.add(&run), &mut outcome);
    merge_runs(table, layers.to_vec(), times, without, &mut add_run).map_err(RowsError::from)?;
    outcome?;
    encoder.flush()
}

/// Encodes runs as a sequence of objects.
struct RowEncoder<'a, E> {
    layout: &'a RowLayout,
    table: &'a Table,
    take: &'a mut dyn FnMut(EncodedRows) -> Result<(), E>,
    open: Option<OpenRowObject>,
}

impl<E: From<RowsError>> RowEncoder<'_, E> {
    fn add(&mut self, run: &Run) -> Result<(), E> {
        if run.is_empty() {
            return Ok(());
        }
        let object = match &mut self.open {
            Some(object) => object,
            None => self.open.insert(OpenRowObject::new(self.layout)?),
        };
        object.add(self.layout, self.table, run)?;
        if object.fingerprint.rows() >= MAX_OBJECT_ROWS {
            self.flush()?;
        }
        Ok(())
    }

    /// Ends the open object, if there is one, and passes it on.
    fn flush(&mut self) -> Result<(), E> {
        let Some(object) = self.open.take() else { return Ok(()) };
        (self.take)(object.finish()?)
    }
}

/// An object that is being written.
struct OpenRowObject {
    writer: ParquetWriter,
    first_time: i64,
    last_time: i64,
    fingerprint: RowFingerprint,
}

impl OpenRowObject {
    fn new(layout: &RowLayout) -> Result<Self, RowsError> {
        let writer = parquet_writer(&layout.schema, None)?;
        Ok(Self {
            writer,
            first_time: i64::MAX,
            last_time: i64::MIN,
            fingerprint: RowFingerprint::default(),
        })
    }

    fn add(&mut self, layout: &RowLayout, table: &Table, run: &Run) -> Result<(), RowsError> {
        self.fingerprint.add(table, run);
        if let Some((first, last)) = run.times() {
            self.first_time = self.first_time.min(first);
            self.last_time = self.last_time.max(last);
        }
        Ok(self.writer.write(&layout.batch(table, run)?)?)
    }

    fn finish(self) -> Result<EncodedRows, RowsError> {
        let bytes = self.writer.into_inner()?.into();
        Ok(EncodedRows {
            bytes,
            first_time: self.first_time,
            last_time: self.last_time,
            fingerprint: self.fingerprint,
        })
    }
}

/// Rebuilds a data file from an object. The file records `seq` as its last journal sequence number.
pub fn decode(object: Bytes, table: &TableName, seq: u64) -> Result<Vec<u8>, ParquetError> {
    let registry = Arc::new(Registry::default());
    let mut writer = PartWriter::new(seq, Vec::new());
    let (arrow_batches, _) = parquet_reader(object)?;
    for arrow_batch in arrow_batches {
        let mut batch = Batch::new(registry.clone());
        append_rows(batch.rows(table), &arrow_batch?)?;
        for (table, run) in batch.into_runs() {
            writer.write(&table, &run);
        }
    }
    Ok(writer.finish().bytes)
}

/// Opens the tables of a data file, apart from the store's registry and cache.
pub fn open_tables(file: Arc<dyn ReadAt>) -> Result<Vec<(Arc<Table>, Layer)>, TableError> {
    let registry = Registry::default();
    let cache = Arc::new(Cache::new(COLUMN_CACHE.bytes()));
    // The file is alone in its cache, so any file number will do.
    let part = Part::read(Path::new("object"), file, 1, &registry, cache)?;
    Ok(part
        .tables()
        .iter()
        .map(|stored| (stored.table().clone(), Layer::Part(stored.clone())))
        .collect())
}

/// The fingerprint of the rows in a data file.
pub fn fingerprint(file: Arc<dyn ReadAt>) -> Result<RowFingerprint, TableError> {
    let mut fingerprint = RowFingerprint::default();
    for (table, layer) in open_tables(file)? {
        merge_runs(&table, vec![layer], &ALL_TIMES, None, &mut |run| {
            fingerprint.add(&table, &run);
            ControlFlow::Continue(())
        })?;
    }
    Ok(fingerprint)
}

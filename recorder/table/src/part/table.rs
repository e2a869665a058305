//! Reads the blocks of one table in an open part file.
//!
//! A *block* has consecutive rows, as separately checksummed *streams*: the row count of each
//! series, the times, and one for each column. They are decoded on demand, and cached.
//!
//! Callers name series and columns by the *numbers* that this process has given them. The file
//! lists them in its own order, where each has an *index*.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use super::cache::{Cache, Decoded, StreamKey};
use super::directory::{
    Block, FIRST_COLUMN_STREAM, SERIES_STREAM, StreamEntry, TIMES_STREAM, TableEntry, TagEntry,
};
use super::read_at::ReadAt;
use super::statistics::ColumnStats;
use super::stored::StoredCells;
use crate::cells::Cells;
use crate::error::TableError;
use crate::pending::PendingCells;
use crate::registry::{Registry, Table};
use crate::run::enclosing_times;
use crate::stream::{DecodeError, Streams};

/// A stream may decode to this many bytes for each row, however short it is.
const MAX_BYTES_PER_ROW: usize = 16;
/// Beyond that, each of its bytes may decode to this many. A stream that claims more is damaged.
const MAX_EXPANSION: usize = 1 << 15;

/// The file that all tables of a part share. Its cached columns go with the last of them.
#[derive(Debug)]
pub(super) struct PartSource {
    pub path: PathBuf,
    /// Tells the file from others in the cache.
    pub number: u64,
    pub file: Arc<dyn ReadAt>,
    /// The length of the file when it was opened.
    pub len: u64,
    pub cache: Arc<Cache>,
}

impl Drop for PartSource {
    fn drop(&mut self) {
        self.cache.forget(self.number);
    }
}

/// One table of a file.
#[derive(Debug)]
pub struct PartTable {
    source: Arc<PartSource>,
    table: Arc<Table>,
    /// The tags, taken out of `entry` so that they can be freed once the series are numbered.
    tags: Mutex<Vec<TagEntry>>,
    series: OnceLock<Numbering>,
    columns: Numbering,
    entry: TableEntry,
    /// How many streams of the file precede this table's.
    first_stream: u32,
}

/// Translates between the indices and the numbers of series, or of columns.
#[derive(Debug)]
struct Numbering {
    /// The number at each index.
    numbers: Vec<u32>,
    /// Each number with its index, ascending.
    by_number: Vec<(u32, u32)>,
}

impl Numbering {
    fn new(numbers: Vec<u32>) -> Self {
        let mut by_number: Vec<(u32, u32)> = numbers.iter().copied().zip(0..).collect();
        by_number.sort_unstable();
        Self { numbers, by_number }
    }

    #[inline]
    fn index_of(&self, number: u32) -> Option<usize> {
        // The numbers in a file mostly have no gaps, which saves the search.
        let (lowest, _) = *self.by_number.first()?;
        if let Some(&(found, index)) = self.by_number.get(number.checked_sub(lowest)? as usize)
            && found == number
        {
            return Some(index as usize);
        }
        let found = self.by_number.binary_search_by_key(&number, |(number, _)| *number).ok()?;
        let (_, index) = self.by_number[found];
        Some(index as usize)
    }
}

/// Which rows a block has.
#[derive(Clone, Debug, PartialEq)]
pub struct BlockRows {
    /// The times, series after series.
    pub times: Vec<i64>,
    /// Where the rows of each series end.
    pub ends: Vec<u32>,
}

impl PartTable {
    /// Registers the table with its tags and columns, but not yet its series.
    pub(super) fn new(
        source: Arc<PartSource>,
        mut entry: TableEntry,
        first_stream: u32,
        registry: &Registry,
    ) -> Self {
        let table = registry.table(&entry.name);
        let tags = std::mem::take(&mut entry.tags);
        table.declare(tags.iter().map(|tag| &*tag.name));
        let numbers = entry.columns.iter().map(|entry| table.column(&entry.column)).collect();
        Self {
            source,
            table,
            tags: tags.into(),
            series: OnceLock::new(),
            columns: Numbering::new(numbers),
            entry,
            first_stream,
        }
    }

    /// Registers the series, unless that is done.
    ///
    /// IMPORTANT: this precedes handing the table out, since a view takes its snapshot of the
    /// series before it asks any file.
    pub(super) fn number_series(&self) {
        self.series_numbering();
    }

    fn series_numbering(&self) -> &Numbering {
        self.series.get_or_init(|| {
            let tags = std::mem::take(&mut *self.tags.lock());
            let tag_sets = (0..self.entry.series_count)
                .map(|index| tags.iter().map(move |tag| (&*tag.name, tag.values.get(index))));
            Numbering::new(self.table.number_all(tag_sets))
        })
    }

    pub fn table(&self) -> &Arc<Table> {
        &self.table
    }

    /// The row count of all blocks.
    pub fn rows(&self) -> u64 {
        self.entry.blocks.iter().map(|block| u64::from(block.row_count)).sum()
    }

    /// The series numbers, in the order of the file.
    pub fn series(&self) -> &[u32] {
        &self.series_numbering().numbers
    }

    /// The column numbers, in the order of the file.
    pub fn columns(&self) -> &[u32] {
        &self.columns.numbers
    }

    /// How many blocks the table has.
    pub fn blocks(&self) -> usize {
        self.entry.blocks.len()
    }

    /// The earliest and the latest time, if there are rows.
    pub fn times(&self) -> Option<(i64, i64)> {
        enclosing_times(self.entry.blocks.iter().map(|block| (block.min_time, block.max_time)))
    }

    /// The earliest and the latest time of a block.
    pub fn block_times(&self, block: usize) -> (i64, i64) {
        let block = &self.entry.blocks[block];
        (block.min_time, block.max_time)
    }

    /// The row count of a block.
    pub fn block_len(&self, block: usize) -> u64 {
        self.entry.blocks[block].row_count.into()
    }

    /// The series numbers of a block, in the order of its rows.
    pub fn block_series(&self, block: usize) -> &[u32] {
        let block = &self.entry.blocks[block];
        &self.series()[block.first_series as usize..block.series_end() as usize]
    }

    /// The blocks with rows of a series, by time. Each comes with the position of the series in
    /// [`Self::block_series`].
    pub fn blocks_of(&self, series: u32) -> impl Iterator<Item = (usize, usize)> {
        // A series that the file lacks gets an index beyond all blocks.
        let index = self.series_numbering().index_of(series).map_or(u32::MAX, |index| index as u32);
        let blocks = &self.entry.blocks;
        let first_block = blocks.partition_point(|block| block.series_end() <= index);
        (first_block..blocks.len())
            .take_while(move |block| blocks[*block].first_series <= index)
            .map(move |block| (block, (index - blocks[block].first_series) as usize))
    }

    /// The statistics of a column in a block; `None` if the file lacks the column.
    pub fn known(&self, block: usize, column: u32) -> Option<ColumnStats<'_>> {
        let index = self.columns.index_of(column)?;
        Some(self.entry.columns[index].statistics(block))
    }

    /// Decodes the series and times of a block.
    pub fn block_rows(&self, block: usize) -> Result<Arc<BlockRows>, TableError> {
        let key = self.cache_key(block, SERIES_STREAM);
        if let Some(Decoded::Rows(rows)) = self.source.cache.get(key) {
            return Ok(rows);
        }
        let rows = Arc::new(self.decode_rows(&self.entry.blocks[block])?);
        self.source.cache.put(key, Decoded::Rows(rows.clone()));
        Ok(rows)
    }

    fn decode_rows(&self, block: &Block) -> Result<BlockRows, TableError> {
        let series_count = block.series_count as usize;
        let row_count = block.row_count as usize;
        // A single series has all rows, so its length is not stored.
        let series_lens = if series_count == 1 {
            vec![i64::from(block.row_count)]
        } else {
            self.decode(block, SERIES_STREAM, |mut streams| streams.integers(series_count))?
        };
        let times = self.decode(block, TIMES_STREAM, |mut streams| streams.integers(row_count))?;

        // Whatever the lengths say, the ends ascend and stay within the block.
        let mut ends = Vec::with_capacity(series_lens.len());
        let mut end = 0i64;
        for len in series_lens {
            end = end.saturating_add(len.max(0));
            ends.push(end.min(i64::from(block.row_count)) as u32);
        }
        if ends.last() != Some(&block.row_count) {
            let what = "the series of a block do not fit its rows";
            return Err(self.damaged(block, SERIES_STREAM, what));
        }
        Ok(BlockRows { times, ends })
    }

    /// The cells of a column in a block; `None` if no row of it has a value.
    pub fn cells(&self, block: usize, column: u32) -> Result<Option<Arc<Cells>>, TableError> {
        let Some(index) = self.index_if_stored(block, column) else { return Ok(None) };
        let key = self.cache_key(block, FIRST_COLUMN_STREAM + index);
        if let Some(Decoded::Cells(cells)) = self.source.cache.get(key) {
            return Ok(Some(cells));
        }
        let cells = Arc::new(self.decode_column(block, index)?.into_cells());
        self.source.cache.put(key, Decoded::Cells(cells.clone()));
        Ok(Some(cells))
    }

    /// Reads a column like [`Self::cells`], but makes no cells for NULLs and bypasses the cache.
    pub(crate) fn values(
        &self,
        block: usize,
        column: u32,
    ) -> Result<Option<PendingCells>, TableError> {
        let Some(index) = self.index_if_stored(block, column) else { return Ok(None) };
        Ok(Some(self.decode_column(block, index)?.into_pending()))
    }

    /// How many values a column has in a block.
    pub(crate) fn value_count(&self, block: usize, column: u32) -> usize {
        let Some(index) = self.columns.index_of(column) else { return 0 };
        self.entry.columns[index].counts[block] as usize
    }

    /// Verifies the checksum of every stream, up to the first error.
    pub(super) fn check(&self) -> Result<(), TableError> {
        for block in &self.entry.blocks {
            for (stream, entry) in block.streams.iter().enumerate() {
                if entry.len > 0 {
                    self.read_stream(block, stream)?;
                }
            }
        }
        Ok(())
    }

    fn decode_column(&self, block: usize, index: usize) -> Result<StoredCells, TableError> {
        let entry = &self.entry.columns[index];
        let value_count = entry.counts[block] as usize;
        let block = &self.entry.blocks[block];
        self.decode(block, FIRST_COLUMN_STREAM + index, |streams| {
            StoredCells::get(streams, entry.column.kind, block.row_count as usize, value_count)
        })
    }

    /// The index of a column, if some row of the block has a value in it.
    fn index_if_stored(&self, block: usize, column: u32) -> Option<usize> {
        let index = self.columns.index_of(column)?;
        let stream = self.entry.blocks[block].streams[FIRST_COLUMN_STREAM + index];
        (stream.len > 0).then_some(index)
    }

    fn cache_key(&self, block: usize, stream: usize) -> StreamKey {
        let in_file = self.first_stream as usize + block * self.entry.streams_per_block() + stream;
        (self.source.number, in_file as u32)
    }

    /// Reads a stream and passes it to `decoder`, whose errors count as damage.
    fn decode<T>(
        &self,
        block: &Block,
        stream: usize,
        decoder: impl FnOnce(Streams<'_>) -> Result<T, DecodeError>,
    ) -> Result<T, TableError> {
        let bytes = self.read_stream(block, stream)?;
        let limit_for_rows = block.row_count as usize * MAX_BYTES_PER_ROW;
        let limit = limit_for_rows.saturating_add(bytes.len().saturating_mul(MAX_EXPANSION));
        decoder(Streams::within(&bytes, limit)).map_err(|what| self.damaged(block, stream, what))
    }

    /// Reads the bytes of a stream, and verifies their checksum.
    fn read_stream(&self, block: &Block, stream: usize) -> Result<Vec<u8>, TableError> {
        let StreamEntry { len, crc } = block.streams[stream];
        if u64::from(len) > self.source.len {
            return Err(self.damaged(block, stream, "a column is longer than the file"));
        }
        let mut bytes = vec![0; len as usize];
        match self.source.file.read_at(&mut bytes, block.stream_offset(stream)) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                return Err(self.damaged(block, stream, "the file is truncated"));
            }
            Err(source) => return Err(TableError::Io { path: self.source.path.clone(), source }),
        }
        if crc32fast::hash(&bytes) != crc {
            return Err(self.damaged(block, stream, "the checksum of a column is wrong"));
        }
        Ok(bytes)
    }

    /// The error for a damaged stream. It tells the user which table, column and times are hit.
    fn damaged(&self, block: &Block, stream: usize, what: &str) -> TableError {
        let index = stream.checked_sub(FIRST_COLUMN_STREAM);
        let column = match index.and_then(|index| self.entry.columns.get(index)) {
            // The name of the arrival numbers begins with a NUL.
            Some(entry) => format!(", column {}", entry.column.field().trim_start_matches('\0')),
            None => String::new(),
        };
        let min = time_text(block.min_time);
        let max = time_text(block.max_time);
        TableError::Damaged {
            path: self.source.path.clone(),
            offset: block.stream_offset(stream),
            what: format!("table {}{column}, from {min} to {max}: {what}", self.table.name),
        }
    }
}

fn time_text(nanoseconds: i64) -> String {
    match jiff::Timestamp::from_nanosecond(nanoseconds.into()) {
        Ok(time) => time.to_string(),
        Err(_) => format!("{nanoseconds} ns"),
    }
}

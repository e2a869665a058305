//! Reads part files.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use super::cache::{Cache, Decoded};
use super::directory::{Block, ColumnStats, Directory, Entry};
use super::read_at::ReadAt;
use super::stored::StoredCells;
use super::{HEADER_BYTES, MAGIC, TRAILER_BYTES, VERSION};
use crate::cells::{Cells, Texts};
use crate::error::TableError;
use crate::pending::PendingCells;
use crate::registry::{Registry, Table};
use crate::stream::{DecodeError, Streams};

/// The most bytes that one byte of a stream may decode to, beyond 16 for each row.
const MAX_EXPANSION: usize = 1 << 15;

/// An open part file. It stays readable after the file is removed.
#[derive(Debug)]
pub struct Part {
    source: Arc<Source>,
    seq: u64,
    replaces: Vec<u64>,
    tables: Vec<Arc<PartTable>>,
    /// The registry number of each table with its index in `tables`, ascending.
    places: Vec<(u32, usize)>,
    len: u64,
}

#[derive(Debug)]
struct Source {
    path: PathBuf,
    number: u64,
    file: Arc<dyn ReadAt>,
    cache: Arc<Cache>,
}

/// One table of a file.
#[derive(Debug)]
pub struct PartTable {
    source: Arc<Source>,
    table: Arc<Table>,
    /// The tags by name, each with its value of every series. They are dropped once the series are numbered.
    tags: Mutex<Vec<(Arc<str>, Texts)>>,
    numbers: OnceLock<SeriesNumbers>,
    /// The table's number of each column.
    columns: Vec<u32>,
    /// Each number with its index in `columns`, ascending.
    column_places: Vec<(u32, u32)>,
    entry: Entry,
    /// Number of its first stream in the file.
    first: u32,
}

#[derive(Debug)]
struct SeriesNumbers {
    /// The table's number of each series, in the order of the file.
    series: Vec<u32>,
    /// The same, ascending, each with its index in the file.
    places: Vec<(u32, u32)>,
}

/// Which rows a block has.
#[derive(Clone, Debug, PartialEq)]
pub struct BlockRows {
    /// The times, series after series.
    pub times: Vec<i64>,
    /// Where the rows of each series end.
    pub ends: Vec<u32>,
}

impl Part {
    /// Opens a file. Its number distinguishes it from others that share the cache.
    ///
    /// # Errors
    /// The file cannot be read, is no part file, or has a damaged directory.
    pub fn open(
        path: &Path,
        number: u64,
        registry: &Registry,
        cache: Arc<Cache>,
    ) -> Result<Self, TableError> {
        Self::open_lazily(path, number, registry, cache).map(Self::numbered)
    }

    /// As [`Self::open`], but the registry learns the series of a table only when that table is asked for. A reader then pays
    /// nothing for the many series of a table that it does not read.
    #[doc(hidden)]
    pub fn open_lazily(
        path: &Path,
        number: u64,
        registry: &Registry,
        cache: Arc<Cache>,
    ) -> Result<Self, TableError> {
        let file = File::open(path);
        let file = file.map_err(|source| TableError::Io { path: path.to_owned(), source })?;
        Self::read_directory(path, Arc::new(file), number, registry, cache)
    }

    /// As [`Self::open`], for a file that may be remote. Errors name `path`.
    pub fn read(
        path: &Path,
        file: Arc<dyn ReadAt>,
        number: u64,
        registry: &Registry,
        cache: Arc<Cache>,
    ) -> Result<Self, TableError> {
        Self::read_directory(path, file, number, registry, cache).map(Self::numbered)
    }

    fn numbered(self) -> Self {
        self.tables();
        self
    }

    fn read_directory(
        path: &Path,
        file: Arc<dyn ReadAt>,
        number: u64,
        registry: &Registry,
        cache: Arc<Cache>,
    ) -> Result<Self, TableError> {
        let failed = |source| TableError::Io { path: path.to_owned(), source };
        let len = file.size().map_err(failed)?;
        let damaged = |offset, what: &str| TableError::Damaged {
            path: path.to_owned(),
            offset,
            what: what.to_owned(),
        };
        if len < (HEADER_BYTES + TRAILER_BYTES) as u64 {
            return Err(damaged(0, "the file is too short for a part file"));
        }
        let mut header = [0; HEADER_BYTES];
        file.read_at(&mut header, 0).map_err(failed)?;
        if header[..8] != MAGIC {
            return Err(damaged(0, "the first bytes are not those of a part file"));
        }
        if header[8..12] != VERSION.to_le_bytes() {
            return Err(damaged(8, "the file has an unknown version"));
        }
        let end = len - TRAILER_BYTES as u64;
        let mut trailer = [0; TRAILER_BYTES];
        file.read_at(&mut trailer, end).map_err(failed)?;
        let word = |at: usize| {
            let mut word = [0; 4];
            word.copy_from_slice(&trailer[at..at + 4]);
            u32::from_le_bytes(word)
        };
        let offset = u64::from(word(0)) | u64::from(word(4)) << 32;
        let size = u64::from(word(8));
        if trailer[16..] != MAGIC || offset.checked_add(size) != Some(end) {
            return Err(damaged(end, "the file ends in the middle"));
        }
        let mut bytes = vec![0; size as usize];
        file.read_at(&mut bytes, offset).map_err(failed)?;
        if crc32fast::hash(&bytes) != word(12) {
            return Err(damaged(offset, "the directory's checksum is wrong"));
        }
        let directory = Directory::get(&bytes).map_err(|what| damaged(offset, what))?;
        let source = Arc::new(Source { path: path.to_owned(), number, file, cache });
        let mut first = 0;
        let tables = directory.tables.into_iter().map(|entry| {
            let table = PartTable::new(source.clone(), entry, first, registry);
            first += (table.entry.blocks.len() * (table.columns.len() + 2)) as u32;
            Arc::new(table)
        });
        let tables: Vec<_> = tables.collect();
        let mut places: Vec<_> = tables.iter().map(|table| table.table.id).zip(0..).collect();
        places.sort_unstable();
        Ok(Self { source, seq: directory.seq, replaces: directory.replaces, tables, places, len })
    }

    /// Its entries for one table, by the table's number in the registry.
    pub fn of_table(&self, id: u32) -> impl Iterator<Item = &Arc<PartTable>> {
        let from = self.places.partition_point(|(table, _)| *table < id);
        let own = self.places[from..].iter().take_while(move |(table, _)| *table == id);
        own.map(|(_, at)| &self.tables[*at]).inspect(|table| table.number_series())
    }

    /// Verifies the checksum of every stream without decoding, up to the first error.
    pub fn check(&self) -> Result<(), TableError> {
        for table in &self.tables {
            for block in &table.entry.blocks {
                let streams = (0..block.streams.len()).filter(|at| block.streams[*at].0 > 0);
                streams.into_iter().try_for_each(|at| table.decode(block, at, |_| Ok(())))?;
            }
        }
        Ok(())
    }

    pub fn path(&self) -> &Path {
        &self.source.path
    }

    pub fn number(&self) -> u64 {
        self.source.number
    }

    /// The last journal sequence number whose rows it may have.
    pub fn seq(&self) -> u64 {
        self.seq
    }

    /// The numbers of the files that were compacted into it.
    pub fn replaces(&self) -> &[u64] {
        &self.replaces
    }

    pub fn tables(&self) -> &[Arc<PartTable>] {
        self.tables.iter().for_each(|table| table.number_series());
        &self.tables
    }

    /// Length of the file in bytes.
    pub fn bytes(&self) -> u64 {
        self.len
    }
}

impl Drop for Source {
    fn drop(&mut self) {
        self.cache.forget(self.number);
    }
}

impl PartTable {
    fn new(source: Arc<Source>, mut entry: Entry, first: u32, registry: &Registry) -> Self {
        let table = registry.table(&entry.name);
        let tags = std::mem::take(&mut entry.tags);
        table.declare(tags.iter().map(|(name, _)| &**name));
        let columns: Vec<u32> =
            entry.columns.iter().map(|entry| table.column(&entry.column)).collect();
        let mut column_places: Vec<(u32, u32)> = columns.iter().copied().zip(0..).collect();
        column_places.sort_unstable();
        Self {
            source,
            table,
            tags: tags.into(),
            numbers: OnceLock::new(),
            columns,
            column_places,
            entry,
            first,
        }
    }

    /// IMPORTANT: this precedes handing the table out, since a view takes its snapshot of the series before it asks any file.
    fn number_series(&self) {
        self.numbers();
    }

    fn numbers(&self) -> &SeriesNumbers {
        self.numbers.get_or_init(|| {
            let tags = std::mem::take(&mut *self.tags.lock());
            let own = |place| tags.iter().map(move |(name, values)| (&**name, values.get(place)));
            let series = self.table.number_all((0..self.entry.series).map(own));
            let mut places: Vec<(u32, u32)> = series.iter().copied().zip(0..).collect();
            places.sort_unstable();
            SeriesNumbers { series, places }
        })
    }

    pub fn table(&self) -> &Arc<Table> {
        &self.table
    }

    pub fn rows(&self) -> u64 {
        self.entry.blocks.iter().map(|block| u64::from(block.rows)).sum()
    }

    /// The numbers of its series in the order of the file.
    pub fn series(&self) -> &[u32] {
        &self.numbers().series
    }

    /// The numbers of its columns.
    pub fn columns(&self) -> &[u32] {
        &self.columns
    }

    pub fn blocks(&self) -> usize {
        self.entry.blocks.len()
    }

    pub fn times(&self) -> Option<(i64, i64)> {
        let blocks = self.entry.blocks.iter().map(|block| (block.min, block.max));
        blocks.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)))
    }

    pub fn block_times(&self, block: usize) -> (i64, i64) {
        let block = &self.entry.blocks[block];
        (block.min, block.max)
    }

    pub fn block_len(&self, block: usize) -> u64 {
        self.entry.blocks[block].rows.into()
    }

    /// The series of a block, in their order.
    pub fn block_series(&self, block: usize) -> &[u32] {
        let block = &self.entry.blocks[block];
        &self.series()[block.first as usize..(block.first + block.series) as usize]
    }

    /// The blocks with rows of a series, by time, each with the series' index in it.
    pub fn blocks_of(&self, series: u32) -> impl Iterator<Item = (usize, usize)> {
        let places = &self.numbers().places;
        let found = places.binary_search_by_key(&series, |(number, _)| *number);
        let place = found.map_or(u32::MAX, |at| places[at].1);
        let blocks = &self.entry.blocks;
        let from = blocks.partition_point(|block| block.first + block.series <= place);
        let own = (from..blocks.len()).take_while(move |at| blocks[*at].first <= place);
        own.map(move |at| (at, (place - blocks[at].first) as usize))
    }

    /// The statistics of a column in a block; `None` if the file lacks the column.
    pub fn known(&self, block: usize, column: u32) -> Option<ColumnStats<'_>> {
        let at = self.place_of(column)?;
        Some(self.entry.columns[at].known(block))
    }

    /// Decodes the series and times of a block.
    pub fn block_rows(&self, block: usize) -> Result<Arc<BlockRows>, TableError> {
        let key = self.key(block, 0);
        if let Some(Decoded::Rows(rows)) = self.source.cache.get(key) {
            return Ok(rows);
        }
        let entry = &self.entry.blocks[block];
        let n = entry.series as usize;
        let lens = if n == 1 {
            vec![i64::from(entry.rows)]
        } else {
            self.decode(entry, 0, |mut streams| streams.integers(n))?
        };
        let times = self.decode(entry, 1, |mut streams| streams.integers(entry.rows as usize))?;
        let mut end = 0i64;
        let ends = lens.into_iter().map(|len| {
            end = end.saturating_add(len.max(0));
            end.min(i64::from(entry.rows)) as u32
        });
        let ends: Vec<u32> = ends.collect();
        if ends.last() != Some(&entry.rows) {
            return Err(self.damaged(entry, 0, "the series of a block do not fit its rows"));
        }
        let rows = Arc::new(BlockRows { times, ends });
        self.source.cache.put(key, Decoded::Rows(rows.clone()));
        Ok(rows)
    }

    /// The cells of a column in a block; `None` if no row of it has a value.
    pub fn cells(&self, block: usize, column: u32) -> Result<Option<Arc<Cells>>, TableError> {
        let Some(at) = self.place_with_values(block, column) else { return Ok(None) };
        let key = self.key(block, at + 2);
        if let Some(Decoded::Cells(cells)) = self.source.cache.get(key) {
            return Ok(Some(cells));
        }
        let cells = Arc::new(self.decode_column(block, at)?.into_cells());
        self.source.cache.put(key, Decoded::Cells(cells.clone()));
        Ok(Some(cells))
    }

    /// As [`Self::cells`], without a cell for each NULL, and past the cache.
    pub(crate) fn values(
        &self,
        block: usize,
        column: u32,
    ) -> Result<Option<PendingCells>, TableError> {
        let Some(at) = self.place_with_values(block, column) else { return Ok(None) };
        Ok(Some(self.decode_column(block, at)?.into_pending()))
    }

    /// How many values a column has in a block.
    pub(crate) fn value_count(&self, block: usize, column: u32) -> usize {
        self.place_of(column).map_or(0, |at| self.entry.columns[at].counts[block] as usize)
    }

    fn decode_column(&self, block: usize, at: usize) -> Result<StoredCells, TableError> {
        let entry = &self.entry.blocks[block];
        let column = &self.entry.columns[at];
        let count = column.counts[block] as usize;
        self.decode(entry, at + 2, |streams| {
            StoredCells::get(streams, column.column.kind, entry.rows as usize, count)
        })
    }

    /// The index of a column in this file, if some row of a block has a value in it.
    fn place_with_values(&self, block: usize, column: u32) -> Option<usize> {
        self.place_of(column).filter(|at| self.entry.blocks[block].streams[at + 2].0 > 0)
    }

    /// The index of a column in this file.
    fn place_of(&self, column: u32) -> Option<usize> {
        let at = self.column_places.binary_search_by_key(&column, |(number, _)| *number).ok()?;
        Some(self.column_places[at].1 as usize)
    }

    fn key(&self, block: usize, stream: usize) -> (u64, u32) {
        let stream = self.first as usize + block * (self.columns.len() + 2) + stream;
        (self.source.number, stream as u32)
    }

    fn decode<T>(
        &self,
        block: &Block,
        stream: usize,
        work: impl FnOnce(Streams<'_>) -> Result<T, DecodeError>,
    ) -> Result<T, TableError> {
        let (len, crc) = block.streams[stream];
        let mut bytes = vec![0; len as usize];
        let offset = offset(block, stream);
        if let Err(source) = self.source.file.read_at(&mut bytes, offset) {
            return Err(match source.kind() {
                io::ErrorKind::UnexpectedEof => {
                    self.damaged(block, stream, "the file is truncated")
                }
                _ => TableError::Io { path: self.source.path.clone(), source },
            });
        }
        if crc32fast::hash(&bytes) != crc {
            return Err(self.damaged(block, stream, "the checksum of a column is wrong"));
        }
        let limit =
            (block.rows as usize * 16).saturating_add(bytes.len().saturating_mul(MAX_EXPANSION));
        work(Streams::within(&bytes, limit)).map_err(|what| self.damaged(block, stream, what))
    }

    fn damaged(&self, block: &Block, stream: usize, what: &str) -> TableError {
        // The first two streams are the series and the times.
        let column = stream.checked_sub(2).and_then(|at| self.entry.columns.get(at));
        let column = column.map_or_else(String::new, |c| {
            format!(", column {}", c.column.field().trim_start_matches('\0'))
        });
        let time = |ns: i64| {
            jiff::Timestamp::from_nanosecond(ns.into())
                .map_or_else(|_| format!("{ns} ns"), |time| time.to_string())
        };
        let (min, max) = (time(block.min), time(block.max));
        let what = format!("table {}{column}, from {min} to {max}: {what}", self.table.name);
        TableError::Damaged { path: self.source.path.clone(), offset: offset(block, stream), what }
    }
}

fn offset(block: &Block, stream: usize) -> u64 {
    block.offset + block.streams[..stream].iter().map(|(len, _)| u64::from(*len)).sum::<u64>()
}

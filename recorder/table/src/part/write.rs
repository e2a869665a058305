//! Writes part files: cuts sorted runs into blocks, encodes those, and appends the directory.
//!
//! A *block* has consecutive rows of one table, as one *stream* of bytes for the row counts of its
//! series, one for the times, and one for each column. Short series share a block, and a long one
//! fills several. The writer does no I/O: its caller takes the bytes and stores them.

use std::ops::Range;
use std::sync::Arc;

use hashbrown::HashSet;

use super::directory::{Block, Directory, FIRST_COLUMN_STREAM, StreamEntry, TableEntry, TagEntry};
use super::layout::{MAGIC, VERSION, header};
use super::statistics::ColumnEntry;
use super::stored::StoredCells;
use crate::cells::{Cells, Texts};
use crate::registry::Table;
use crate::run::sparse::{SparseRows, is_slice};
use crate::run::{ALL_TIMES, Run, enclosing_times};
use crate::stream::{put_integers, put_steps};

/// A block with this many rows ends with its current series.
const TARGET_BLOCK_ROWS: usize = 1 << 13;
/// No block has more rows than this.
const MAX_BLOCK_ROWS: usize = 1 << 14;

/// Builds a file incrementally.
///
/// Write table by table, and within a table in the order of [`Series::sort`]. A run may continue
/// the last series of the previous one.
///
/// [`Series::sort`]: crate::Series::sort
#[derive(Debug)]
pub struct PartWriter {
    /// The encoded bytes that the caller has not taken yet.
    out: Vec<u8>,
    /// How many bytes [`PartWriter::take`] has returned.
    taken_bytes: u64,
    seq: u64,
    replaces: Vec<u64>,
    tables: Vec<PendingTable>,
    /// Short runs of the last table that wait to fill a block: see [`Self::should_gather`].
    gathered: SparseRows,
    rows: u64,
    /// The earliest and the latest time so far.
    times: Option<(i64, i64)>,
}

/// What the directory will say about a table.
#[derive(Debug)]
struct PendingTable {
    table: Arc<Table>,
    /// Numbers of the series in the order of the file.
    series: Vec<u32>,
    /// The columns in the order of the file, each with its number in the table's schema.
    columns: Vec<(u32, ColumnEntry)>,
    /// The numbers in `columns`, for a quick lookup.
    column_numbers: HashSet<u32>,
    blocks: Vec<Block>,
}

/// Rows of one series that go into a block.
struct SeriesRows {
    /// The index of the series in [`PendingTable::series`].
    series_index: u32,
    rows: Range<usize>,
}

/// The end of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finished {
    /// The bytes that follow all that [`PartWriter::take`] has returned.
    pub bytes: Vec<u8>,
    /// Length of the whole file.
    pub len: u64,
    pub rows: u64,
    /// The first and the last time; `None` without rows.
    pub times: Option<(i64, i64)>,
}

impl PartWriter {
    /// Begins a file for rows up to the journal sequence number `seq`. `replaces` has the numbers
    /// of the files that are compacted into it.
    pub fn new(seq: u64, replaces: Vec<u64>) -> Self {
        Self {
            out: header(MAGIC, VERSION),
            taken_bytes: 0,
            seq,
            replaces,
            tables: Vec::new(),
            gathered: SparseRows::default(),
            rows: 0,
            times: None,
        }
    }

    pub fn write(&mut self, table: &Arc<Table>, run: &Run) {
        let mut order: Vec<u32> = run.spans.iter().map(|span| span.series).collect();
        table.series.read().sort(&mut order);
        self.write_sorted(table, run, &order);
    }

    /// Writes a run like [`Self::write`], for a caller that already has its series in file `order`.
    pub fn write_sorted(&mut self, table: &Arc<Table>, run: &Run, order: &[u32]) {
        if run.is_empty() {
            return;
        }
        if self.tables.last().is_none_or(|pending| pending.table.id != table.id) {
            self.write_gathered();
            self.tables.push(PendingTable {
                table: table.clone(),
                series: Vec::new(),
                columns: Vec::new(),
                column_numbers: HashSet::new(),
                blocks: Vec::new(),
            });
        }

        self.rows += run.len() as u64;
        self.times = enclosing_times(run.times().into_iter().chain(self.times));
        if self.should_gather(run) {
            self.gather(run, order);
        } else {
            self.write_gathered();
            self.write_blocks(run, order);
        }
    }

    /// Cuts a run into blocks, and writes them all.
    fn write_blocks(&mut self, run: &Run, order: &[u32]) {
        let mut block: Vec<SeriesRows> = Vec::new();
        let mut block_rows = 0;
        for series in order.iter().copied() {
            let rows = run.rows(series, &ALL_TIMES);
            let series_index = self.series_index(series);
            if block_rows > 0 && block_rows + rows.len() > MAX_BLOCK_ROWS {
                self.write_block(run, &std::mem::take(&mut block));
                block_rows = 0;
            }

            // A series that is too long for one block is cut into shares of about equal length. A
            // cut may move to an earlier row, so the last share can take more than one block.
            let share_count = rows.len().div_ceil(MAX_BLOCK_ROWS);
            let mut share = 0;
            let mut start = rows.start;
            while start < rows.end {
                share = share_count.min(share + 1);
                let share_end = rows.start + rows.len() * share / share_count;
                let latest_end = share_end.min(start + MAX_BLOCK_ROWS);
                let end = block_end(&run.times[..rows.end], start..latest_end);

                block.push(SeriesRows { series_index, rows: start..end });
                block_rows += end - start;
                if block_rows >= TARGET_BLOCK_ROWS || end < rows.end {
                    self.write_block(run, &std::mem::take(&mut block));
                    block_rows = 0;
                }
                start = end;
            }
        }
        if block_rows > 0 {
            self.write_block(run, &block);
        }
    }

    /// Adds a series to the current table unless it continues the last one, and returns its index.
    fn series_index(&mut self, series: u32) -> u32 {
        let pending = self.tables.last_mut().expect("a table has begun");
        if pending.series.last() != Some(&series) {
            pending.series.push(series);
        }
        pending.series.len() as u32 - 1
    }

    /// Writes some rows of a run as a block.
    fn write_block(&mut self, run: &Run, block: &[SeriesRows]) {
        let times: Vec<i64> =
            block.iter().flat_map(|series| &run.times[series.rows.clone()]).copied().collect();
        self.add_columns(run.columns.iter().map(|(number, _)| *number));
        self.encode_block(block, &times, &|number| {
            let cells = run.column(number)?;
            let mut selected = Cells::with_capacity(cells.kind(), times.len());
            for series in block {
                selected.extend(cells, series.rows.clone());
            }
            Some(selected.into())
        });
    }

    /// Whether a run should share a block with its neighbours. Rows with few of many columns come
    /// as many short runs, and a block for each of them would fill the directory, which has an
    /// entry for every column of every block.
    fn should_gather(&self, run: &Run) -> bool {
        run.len() < TARGET_BLOCK_ROWS && (!self.gathered.is_empty() || is_slice(run))
    }

    fn gather(&mut self, run: &Run, order: &[u32]) {
        if self.gathered.len() + run.len() > MAX_BLOCK_ROWS {
            self.write_gathered();
        }
        for series in order.iter().copied() {
            self.gathered.append(series, run, run.rows(series, &ALL_TIMES));
        }
    }

    /// Writes the gathered rows as a block, if there are any.
    fn write_gathered(&mut self) {
        if self.gathered.is_empty() {
            return;
        }
        let rows = std::mem::take(&mut self.gathered);
        let mut block = Vec::with_capacity(rows.spans().len());
        for span in rows.spans() {
            let series_index = self.series_index(span.series);
            block.push(SeriesRows { series_index, rows: span.rows() });
        }
        self.add_columns(rows.columns().keys().copied());
        self.encode_block(&block, rows.times(), &|number| {
            Some(StoredCells::of_pending(rows.columns().get(&number)?, rows.len()))
        });
    }

    /// Adds those of some columns that the current table lacks in this file.
    fn add_columns(&mut self, numbers: impl Iterator<Item = u32>) {
        let pending = self.tables.last_mut().expect("a table has begun");
        for number in numbers {
            if pending.column_numbers.insert(number) {
                let column = pending.table.schema.read().columns()[number as usize].clone();
                pending.columns.push((number, ColumnEntry::new(column, pending.blocks.len())));
            }
        }
    }

    /// Encodes a block. It asks `cells_of` for one column number at a time, so that no more columns
    /// are in memory.
    fn encode_block(
        &mut self,
        block: &[SeriesRows],
        times: &[i64],
        cells_of: &dyn Fn(u32) -> Option<StoredCells>,
    ) {
        let offset = self.file_len();
        let out = &mut self.out;
        let pending = self.tables.last_mut().expect("a table has begun");
        let mut streams = Vec::with_capacity(FIRST_COLUMN_STREAM + pending.columns.len());

        let series_lens: Vec<i64> = block.iter().map(|series| series.rows.len() as i64).collect();
        if series_lens.len() > 1 {
            streams.push(append_stream(out, |out| put_integers(out, &series_lens)));
        } else {
            // A single series has all rows.
            streams.push(StreamEntry::EMPTY);
        }
        streams.push(append_stream(out, |out| put_times(out, times)));
        for (number, entry) in &mut pending.columns {
            match cells_of(*number) {
                Some(cells) if !cells.values.is_empty() => {
                    streams.push(append_stream(out, |out| cells.put_checked(out, times.len())));
                    entry.push(&cells.values);
                }
                _ => streams.push(StreamEntry::EMPTY),
            }
        }

        pending.blocks.push(Block {
            row_count: times.len() as u32,
            first_series: block[0].series_index,
            series_count: block.len() as u32,
            min_time: times.iter().copied().min().unwrap_or_default(),
            max_time: times.iter().copied().max().unwrap_or_default(),
            offset,
            streams,
        });
        // The columns without a value in this block need statistics for it too.
        for (_, entry) in &mut pending.columns {
            entry.fill_to(pending.blocks.len());
        }
    }

    fn file_len(&self) -> u64 {
        self.taken_bytes + self.out.len() as u64
    }

    /// How many bytes [`PartWriter::take`] would return.
    pub fn waiting(&self) -> usize {
        self.out.len()
    }

    /// Drains the bytes that are ready to be written.
    pub fn take(&mut self) -> Vec<u8> {
        self.taken_bytes += self.out.len() as u64;
        std::mem::take(&mut self.out)
    }

    /// Appends the directory and the trailer, and returns the rest of the file.
    pub fn finish(mut self) -> Finished {
        self.write_gathered();
        let offset = self.file_len();
        let directory = Directory {
            seq: self.seq,
            replaces: std::mem::take(&mut self.replaces),
            tables: self.tables.drain(..).map(PendingTable::into_entry).collect(),
        };
        directory.put_with_trailer(&mut self.out, offset);
        Finished { len: self.file_len(), bytes: self.out, rows: self.rows, times: self.times }
    }
}

/// Lets `encode` append to `out`, and returns the length and checksum of what it has appended.
fn append_stream(out: &mut Vec<u8>, encode: impl FnOnce(&mut Vec<u8>)) -> StreamEntry {
    let start = out.len();
    encode(out);
    let bytes = &out[start..];
    StreamEntry { len: bytes.len() as u32, crc: crc32fast::hash(bytes) }
}

fn put_times(out: &mut Vec<u8>, times: &[i64]) {
    let is_written = put_steps(out, times);
    if !is_written {
        put_integers(out, times);
    }
}

/// Chooses the end of a block that may have `rows` of one series, whose last row ends `times`.
///
/// In an event table several rows can have one time, and blocks that share a time would have to be
/// merged by every reader. So the block ends before such rows, unless it has no others.
fn block_end(times: &[i64], rows: Range<usize>) -> usize {
    let Some(next) = times.get(rows.end) else { return rows.end };
    match times[rows.clone()].partition_point(|time| time < next) {
        0 => rows.end,
        before => rows.start + before,
    }
}

impl PendingTable {
    /// The tags that any of the file's series has, ascending by name.
    fn tag_entries(&self) -> Vec<TagEntry> {
        let all_series = self.table.series.read().clone();
        let mut tags: Vec<(Arc<str>, usize)> = all_series.tags().cloned().zip(0..).collect();
        tags.sort();

        let mut entries = Vec::new();
        for (name, tag) in tags {
            let mut values = Texts::default();
            for series in &self.series {
                values.push(all_series.value(*series, tag));
            }
            if !values.text.is_empty() {
                entries.push(TagEntry { name, values });
            }
        }
        entries
    }

    fn into_entry(mut self) -> TableEntry {
        let tags = self.tag_entries();
        // Earlier blocks lack the columns that were added later.
        for block in &mut self.blocks {
            block.streams.resize(FIRST_COLUMN_STREAM + self.columns.len(), StreamEntry::EMPTY);
        }
        TableEntry {
            name: self.table.name.clone(),
            series_count: self.series.len(),
            tags,
            columns: self.columns.into_iter().map(|(_, entry)| entry).collect(),
            blocks: self.blocks,
        }
    }
}

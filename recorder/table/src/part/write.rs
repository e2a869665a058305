//! Writes part files.

use std::ops::Range;
use std::sync::Arc;

use hashbrown::HashSet;

use super::directory::{Block, ColumnEntry, Directory, Entry};
use super::stored::StoredCells;
use super::{HEADER_BYTES, MAGIC, VERSION};
use crate::cells::{Cells, Texts};
use crate::registry::Table;
use crate::run::Run;
use crate::run::sparse::{SparseRows, is_slice};
use crate::stream::{put_integers, put_steps};

/// A block with this many rows ends with its current series.
const TARGET_BLOCK_ROWS: usize = 1 << 13;
const MAX_BLOCK_ROWS: usize = 1 << 14;

/// Builds a file incrementally.
///
/// Write table by table, and within a table in the order of [`Series::sort`]. A run may continue the last series of the previous one.
///
/// [`Series::sort`]: crate::Series::sort
#[derive(Debug)]
pub struct PartWriter {
    out: Vec<u8>,
    /// The bytes that [`PartWriter::take`] has returned.
    taken: u64,
    seq: u64,
    replaces: Vec<u64>,
    tables: Vec<PendingTable>,
    /// Rows of the last table that are in no block yet.
    gathered: SparseRows,
    rows: u64,
    times: Option<(i64, i64)>,
}

#[derive(Debug)]
struct PendingTable {
    table: Arc<Table>,
    /// Numbers of the series in the order of the file.
    series: Vec<u32>,
    /// With the numbers that the table gives them.
    columns: Vec<(u32, ColumnEntry)>,
    column_numbers: HashSet<u32>,
    blocks: Vec<Block>,
}

/// The end of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finished {
    pub bytes: Vec<u8>,
    /// Length of the whole file.
    pub len: u64,
    pub rows: u64,
    /// The first and the last time; `None` without rows.
    pub times: Option<(i64, i64)>,
}

impl PartWriter {
    /// A file for rows up to a journal sequence number, which replaces some others.
    pub fn new(seq: u64, replaces: Vec<u64>) -> Self {
        let mut out = MAGIC.to_vec();
        out.extend_from_slice(&VERSION.to_le_bytes());
        out.resize(HEADER_BYTES, 0);
        Self {
            out,
            taken: 0,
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

    /// As [`Self::write`], with the run's series already in file order.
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
        let times = run.times().into_iter().chain(self.times);
        self.times = times.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
        if self.should_gather(run) {
            self.gather(run, order);
        } else {
            self.write_gathered();
            self.write_blocks(run, order);
        }
    }

    fn write_blocks(&mut self, run: &Run, order: &[u32]) {
        let mut waiting: Vec<(u32, Range<usize>)> = Vec::new();
        let mut rows = 0;
        for series in order.iter().copied() {
            let own = run.rows(series, &(i64::MIN..=i64::MAX));
            let place = self.place(series);
            if rows > 0 && rows + own.len() > MAX_BLOCK_ROWS {
                self.block(run, &std::mem::take(&mut waiting));
                rows = 0;
            }
            let (mut start, mut piece) = (own.start, 0);
            let pieces = own.len().div_ceil(MAX_BLOCK_ROWS);
            while start < own.end {
                piece = pieces.min(piece + 1);
                let even = own.start + own.len() * piece / pieces;
                let end = block_end(&run.times[..own.end], start..even.min(start + MAX_BLOCK_ROWS));
                waiting.push((place, start..end));
                rows += end - start;
                if rows >= TARGET_BLOCK_ROWS || end < own.end {
                    self.block(run, &std::mem::take(&mut waiting));
                    rows = 0;
                }
                start = end;
            }
        }
        if rows > 0 {
            self.block(run, &waiting);
        }
    }

    fn place(&mut self, series: u32) -> u32 {
        let pending = self.tables.last_mut().expect("a table has begun");
        if pending.series.last() != Some(&series) {
            pending.series.push(series);
        }
        pending.series.len() as u32 - 1
    }

    /// Writes some rows of a run as a block. Each piece has the index of its series in the file.
    fn block(&mut self, run: &Run, pieces: &[(u32, Range<usize>)]) {
        let times: Vec<i64> =
            pieces.iter().flat_map(|(_, rows)| &run.times[rows.clone()]).copied().collect();
        self.add_columns(run.columns.iter().map(|(number, _)| *number));
        self.put_block(pieces, &times, &|number| {
            let cells = run.column(number)?;
            let mut own = Cells::with_capacity(cells.kind(), times.len());
            pieces.iter().for_each(|(_, rows)| own.extend(cells, rows.clone()));
            Some(own.into())
        });
    }

    /// Whether a run should share a block with its neighbours. Sparse rows come as many short runs, and a block for each of them
    /// would fill the directory, which has an entry for every column of every block.
    fn should_gather(&self, run: &Run) -> bool {
        run.len() < TARGET_BLOCK_ROWS && (!self.gathered.is_empty() || is_slice(run))
    }

    fn gather(&mut self, run: &Run, order: &[u32]) {
        if self.gathered.len() + run.len() > MAX_BLOCK_ROWS {
            self.write_gathered();
        }
        for series in order.iter().copied() {
            self.gathered.append(series, run, run.rows(series, &(i64::MIN..=i64::MAX)));
        }
    }

    /// Writes the gathered rows as a block, if there are any.
    fn write_gathered(&mut self) {
        if self.gathered.is_empty() {
            return;
        }
        let rows = std::mem::take(&mut self.gathered);
        let pieces: Vec<_> =
            rows.spans().iter().map(|span| (self.place(span.series), span.rows())).collect();
        self.add_columns(rows.columns().keys().copied());
        self.put_block(&pieces, rows.times(), &|number| {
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

    /// Encodes a block. It asks for one column at a time, so that no more are in memory.
    fn put_block(
        &mut self,
        pieces: &[(u32, Range<usize>)],
        times: &[i64],
        cells_of: &dyn Fn(u32) -> Option<StoredCells>,
    ) {
        let offset = self.taken + self.out.len() as u64;
        let (out, pending) = (&mut self.out, self.tables.last_mut().expect("a table has begun"));
        let mut streams = Vec::with_capacity(pending.columns.len() + 2);
        let mut stream = |put: &dyn Fn(&mut Vec<u8>)| {
            let start = out.len();
            put(out);
            let bytes = &out[start..];
            let crc = if bytes.is_empty() { 0 } else { crc32fast::hash(bytes) };
            (bytes.len() as u32, crc)
        };
        let lens: Vec<i64> = pieces.iter().map(|(_, rows)| rows.len() as i64).collect();
        streams.push(stream(&|out| {
            if lens.len() > 1 {
                put_integers(out, &lens)
            }
        }));
        streams.push(stream(&|out| {
            if !put_steps(out, times) {
                put_integers(out, times)
            }
        }));
        for (number, entry) in &mut pending.columns {
            let Some(cells) = cells_of(*number).filter(|cells| !cells.values.is_empty()) else {
                streams.push((0, 0));
                continue;
            };
            streams.push(stream(&|out| cells.put_checked(out, times.len())));
            entry.push(&cells.values);
        }
        pending.blocks.push(Block {
            rows: times.len() as u32,
            first: pieces[0].0,
            series: pieces.len() as u32,
            min: times.iter().copied().min().unwrap_or_default(),
            max: times.iter().copied().max().unwrap_or_default(),
            offset,
            streams,
        });
        let blocks = pending.blocks.len();
        pending.columns.iter_mut().for_each(|(_, entry)| entry.fill_to(blocks));
    }

    /// Bytes that [`PartWriter::take`] would give.
    pub fn waiting(&self) -> usize {
        self.out.len()
    }

    /// Drains the bytes that are ready to be written.
    pub fn take(&mut self) -> Vec<u8> {
        self.taken += self.out.len() as u64;
        std::mem::take(&mut self.out)
    }

    pub fn finish(mut self) -> Finished {
        self.write_gathered();
        let offset = self.taken + self.out.len() as u64;
        let tables =
            std::mem::take(&mut self.tables).into_iter().map(PendingTable::entry).collect();
        let directory = Directory { seq: self.seq, replaces: self.replaces, tables };
        directory.put_last(&mut self.out, offset);
        let len = self.taken + self.out.len() as u64;
        Finished { bytes: self.out, len, rows: self.rows, times: self.times }
    }
}

/// Ends a block of one series before rows whose time continues after it, unless it has no others. Blocks that share a time would
/// have to be merged by every reader.
fn block_end(times: &[i64], rows: Range<usize>) -> usize {
    let Some(next) = times.get(rows.end) else { return rows.end };
    match times[rows.clone()].partition_point(|time| time < next) {
        0 => rows.end,
        before => rows.start + before,
    }
}

impl PendingTable {
    fn entry(mut self) -> Entry {
        let series = self.table.series.read().clone();
        let mut tags: Vec<(Arc<str>, usize)> = series.tags().cloned().zip(0..).collect();
        tags.sort();
        let tags = tags.into_iter().filter_map(|(name, tag)| {
            let mut values = Texts::default();
            self.series.iter().for_each(|of| values.push(series.value(*of, tag)));
            (!values.text.is_empty()).then_some((name, values))
        });
        let tags = tags.collect();
        // Earlier blocks lack the columns that were added later.
        for block in &mut self.blocks {
            block.streams.resize(self.columns.len() + 2, (0, 0));
        }
        Entry {
            name: self.table.name.clone(),
            series: self.series.len(),
            tags,
            columns: self.columns.into_iter().map(|(_, entry)| entry).collect(),
            blocks: self.blocks,
        }
    }
}

//! Finds the rows that can be the first or last of their instance, without reading the blocks in
//! between.
//!
//! The blocks, or *chunks*, are ordered by instance, and are searched from the wanted end inwards.
//! To treat both ends alike, times become *ranks*, which are highest at that end. Once enough rows
//! of an instance are found, the lowest of their ranks is its *threshold*. The instance is
//! *settled* for each block that lies wholly below the threshold, and is not read there.

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;

use datafusion::common::HashMap;
use tidewire_store::{Chunk, InstanceIndex, InstanceReader, Leaf};

use crate::source::topic::instances::write_key;

#[derive(Clone, Copy)]
pub(super) enum End {
    First,
    Last,
}

impl End {
    /// The nearer a time is to this end, the higher is its rank.
    fn rank(self, time: i64) -> i64 {
        match self {
            // The complement reverses the order and, unlike a negation, cannot overflow.
            Self::First => !time,
            Self::Last => time,
        }
    }

    /// No sample of the chunk has a higher rank.
    fn best_rank(self, chunk: &Chunk) -> i64 {
        self.rank(chunk.header().min_time).max(self.rank(chunk.header().max_time))
    }

    /// Orders chunks by collection point, and from this end inwards.
    pub fn sort(self, chunks: &mut [(usize, &Chunk)]) {
        chunks.sort_by_key(|&(_, chunk)| (chunk.point(), Reverse(self.best_rank(chunk))));
    }
}

/// Searches the blocks of one collection point. The nearer to the end they come, the fewer are
/// read.
pub(super) struct InstanceSearch {
    end: End,
    /// How many rows of each instance are wanted.
    wanted_rows: usize,
    /// What the blocks so far have of each instance, by its key.
    found: HashMap<Vec<u8>, FoundRows>,
    /// The last block that was searched, and the lowest threshold of its wanted instances.
    previous: Option<(Arc<InstanceIndex>, i64)>,
}

/// An instance has this many rows with at least this rank.
#[derive(Clone, Copy)]
struct FoundRows {
    rows: usize,
    rank: i64,
}

impl FoundRows {
    const NOTHING: Self = Self { rows: 0, rank: i64::MAX };

    /// No row of a lower rank is wanted.
    fn threshold(self, wanted_rows: usize) -> i64 {
        if self.rows >= wanted_rows { self.rank } else { i64::MIN }
    }

    /// Accounts for the rows of another block.
    fn add(&mut self, more: Self, wanted_rows: usize) {
        if self.rows < wanted_rows {
            self.rows += more.rows;
            self.rank = self.rank.min(more.rank);
        }

        // Blocks may overlap in time, so the new rows alone may give a higher threshold.
        if more.threshold(wanted_rows) > self.threshold(wanted_rows) {
            *self = more;
        }
    }
}

/// An instance's rows at the wanted end of a block.
struct EndRows {
    instance: usize,
    rows: Range<u32>,
    found: FoundRows,
}

impl InstanceSearch {
    pub fn new(end: End, wanted_rows: u64) -> Self {
        let wanted_rows = usize::try_from(wanted_rows.max(1)).unwrap_or(usize::MAX);
        Self { end, wanted_rows, found: HashMap::default(), previous: None }
    }

    /// Whether a block has the same instances as the previous one, and all of them are settled.
    pub fn can_skip(&self, chunk: &Chunk, index: &InstanceIndex) -> bool {
        self.previous.as_ref().is_some_and(|(previous, threshold)| {
            *threshold > self.end.best_rank(chunk) && previous.keys() == index.keys()
        })
    }

    /// The rows at the end of those ascending instances that the blocks so far have not settled.
    /// `None` if the block is damaged.
    pub fn rows(
        &mut self,
        chunk: &Chunk,
        reader: &InstanceReader<'_>,
        instances: &[u32],
    ) -> Option<Vec<u32>> {
        let index = reader.index();
        let leaves: Vec<&Leaf> = index.keys().iter().map(|(_, leaf)| leaf).collect();
        let best_rank = self.end.best_rank(chunk);

        let mut key = Vec::new();
        let mut lowest_threshold = i64::MAX;
        let mut unsettled = Vec::new();
        for instance in instances.iter().map(|instance| *instance as usize) {
            write_key(&leaves, instance, &mut key);
            match self.found.get(&key).map(|found| found.threshold(self.wanted_rows)) {
                Some(threshold) if threshold > best_rank => {
                    lowest_threshold = lowest_threshold.min(threshold);
                }
                _ => unsettled.push(instance),
            }
        }

        let mut rows = Vec::new();
        for candidate in self.candidates(reader, &unsettled)? {
            write_key(&leaves, candidate.instance, &mut key);
            let found = self.found.entry(key.clone()).or_insert(FoundRows::NOTHING);
            found.add(candidate.found, self.wanted_rows);
            lowest_threshold = lowest_threshold.min(found.threshold(self.wanted_rows));
            rows.extend(candidate.rows);
        }
        self.previous = Some((index.clone(), lowest_threshold));
        Some(rows)
    }

    /// Picks the rows of some ascending instances. It reads only the times of their pages.
    fn candidates(&self, reader: &InstanceReader<'_>, instances: &[usize]) -> Option<Vec<EndRows>> {
        let mut candidates = Vec::with_capacity(instances.len());
        let mut rest = instances;
        for (number, page) in reader.index().pages().iter().enumerate() {
            let (in_page, later) =
                rest.split_at(rest.partition_point(|instance| *instance < page.instances.end));
            rest = later;
            if in_page.is_empty() {
                continue;
            }
            let times = reader.page(number, &[])?.times;
            for &instance in in_page {
                let in_range = reader.rows_in_range(number, instance, &times);
                let first_row = page.rows.start + in_range.start;
                let (picked, found) = self.pick(&times[in_range]);
                let rows = (first_row + picked.start) as u32..(first_row + picked.end) as u32;
                candidates.push(EndRows { instance, rows, found });
            }
        }
        Some(candidates)
    }

    /// The wanted rows among those of ascending times, and all that share their time with one of
    /// them.
    fn pick(&self, times: &[i64]) -> (Range<usize>, FoundRows) {
        let count = self.wanted_rows.min(times.len());
        if count == 0 {
            return (0..0, FoundRows::NOTHING);
        }
        let innermost = match self.end {
            End::First => times[count - 1],
            End::Last => times[times.len() - count],
        };
        let rows = match self.end {
            End::First => 0..times.partition_point(|time| *time <= innermost),
            End::Last => times.partition_point(|time| *time < innermost)..times.len(),
        };
        let found = FoundRows { rows: rows.len(), rank: self.end.rank(innermost) };
        (rows, found)
    }
}

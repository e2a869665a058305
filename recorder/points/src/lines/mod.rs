//! Reads InfluxDB's line protocol into columns, alternating between two paths.
//!
//! `fast` reads a line that looks like earlier ones: its table is in the batch, and its fields have
//! names and types that the table knows. It gives up at anything else. `slow` then parses the line
//! completely and explains any error, and `insert` adds it. What that learns lets the next such
//! line take the fast path.
//!
//! The *head* of a line is its measurement and tags, unparsed; a shared cache maps heads to series.
//! A *shape* lists the fields that the lines of one measurement have had in the current batch.

mod contexts;
mod fast;
mod head;
mod insert;
mod shape;
mod slow;

use hashbrown::HashMap;
use parking_lot::RwLockReadGuard;
use tidewire_table::Batch;

use crate::heads::{NEW_HEADS_PER_FLUSH, NewHead, WireFormat};
use crate::row_builder::MAX_BATCH_CELLS;
use crate::{Heads, Refusal, Report, Target};
use contexts::ExportContexts;
use fast::FieldRuns;
use shape::LineShape;
use slow::{ParsedLine, SlowParser};

/// Reads line protocol into a batch.
///
/// Lines arrive in chunks that may end anywhere. An invalid line does not affect the others.
///
/// ```
/// use std::sync::Arc;
/// use tidewire_points::{Heads, Lines, Target};
/// use tidewire_table::Batch;
///
/// let heads = Heads::default();
/// let registry = Arc::default();
/// let mut lines = Lines::new(&heads, Batch::new(registry), Target { unit: 1_000_000_000, ..Target::default() });
/// let text = b"tide level=1.25 1700000000\ntide level=1.5 17000";
/// let read = lines.read(text, false);
/// assert_eq!(&text[read..], b"tide level=1.5 17000");
/// lines.read(b"tide level=1.5 1700000010", true);
/// assert_eq!(lines.end().1.taken, 2);
/// ```
#[derive(Debug)]
pub struct Lines<'a> {
    target: Target<'a>,
    batch: Batch,
    /// How many more cells the batch has room for. The line that fills it makes this negative.
    cells_left: i64,

    heads: &'a Heads,
    /// This reader's namespace in the series cache.
    namespace: u32,
    /// Heads in the current chunk that are not cached yet.
    new_heads: Vec<NewHead>,
    /// The cache index of the previous line's head.
    previous_head: usize,

    shapes: Vec<LineShape>,
    /// Indices into `shapes`, by table ID.
    shape_by_table: HashMap<u32, usize>,
    shape_by_measurement: HashMap<String, TableShape>,
    /// The table of the line that the fast path has begun last.
    current: TableShape,
    /// The fields to clear if the fast path gives up on that line.
    set_fields: FieldRuns,

    slow: SlowParser,
    /// The number of the current line, from 1.
    line_number: u64,
    contexts: ExportContexts,
    /// Whether a field with a new type gets another column instead of being rejected.
    pub(crate) may_change_types: bool,
    /// The time of the oldest line that was rejected as older than its retention policy.
    pub(crate) oldest_expired: Option<i64>,
    pub(crate) report: Report,
}

/// A table's ID and the index of its shape.
#[derive(Clone, Copy, Debug)]
struct TableShape {
    table: u32,
    shape: usize,
}

impl TableShape {
    /// Matches no table, so that the next line looks up its shape.
    const NONE: Self = Self { table: u32::MAX, shape: 0 };
}

impl<'a> Lines<'a> {
    /// Sets the timestamp of further lines that have none.
    pub(crate) fn set_now(&mut self, now: i64) {
        self.target.now = now;
    }

    /// Creates a reader that adds lines to a batch. All readers for one registry should share
    /// `heads`.
    pub fn new(heads: &'a Heads, batch: Batch, target: Target<'a>) -> Self {
        Self {
            target,
            batch,
            cells_left: MAX_BATCH_CELLS,
            heads,
            namespace: heads.namespace(WireFormat::Lines, target.database, target.policy),
            new_heads: Vec::new(),
            previous_head: 0,
            shapes: Vec::new(),
            shape_by_table: HashMap::new(),
            shape_by_measurement: HashMap::new(),
            current: TableShape::NONE,
            set_fields: FieldRuns::default(),
            slow: SlowParser::default(),
            line_number: 1,
            contexts: ExportContexts::default(),
            may_change_types: false,
            oldest_expired: None,
            report: Report::default(),
        }
    }

    /// Reads complete lines and returns the number of bytes consumed. Pass the remainder again with
    /// the bytes that follow. There is a remainder if the batch is full, or if a line is incomplete
    /// and these are not the `last` bytes.
    pub fn read(&mut self, bytes: &[u8], last: bool) -> usize {
        if !self.slow.should_retry(bytes, last) {
            return 0;
        }

        let mut offset = 0;
        while offset < bytes.len() && !self.is_full() {
            // Only the slow path continues an open string, and rejects the lines of another
            // database in an export.
            if !self.slow.is_string_open() && !self.contexts.is_foreign() {
                offset = self.read_fast(bytes, offset);
            }
            if offset < bytes.len() && !self.is_full() {
                match self.read_slow(&bytes[offset..], last) {
                    Some(len) => offset += len,
                    None => break,
                }
            }
        }
        offset
    }

    /// Whether the batch must be [taken](Self::take) before more lines are read.
    pub fn is_full(&self) -> bool {
        self.cells_left < 0
    }

    /// Returns the rows so far, and continues with an empty batch.
    pub fn take(&mut self, next: Batch) -> Batch {
        self.shapes.clear();
        self.shape_by_table.clear();
        self.shape_by_measurement.clear();
        self.set_fields.clear();
        self.current = TableShape::NONE;
        self.cells_left = MAX_BATCH_CELLS;
        std::mem::replace(&mut self.batch, next)
    }

    /// Returns the rows and the report.
    pub fn end(self) -> (Batch, Report) {
        (self.batch, self.report)
    }

    /// Reads lines from `offset` on until one needs the slow path, and returns its offset.
    fn read_fast(&mut self, bytes: &[u8], mut offset: usize) -> usize {
        let heads = self.heads;
        loop {
            let mut cache = heads.cache.read();
            let mut needs_slow_path = false;
            while !needs_slow_path
                && offset < bytes.len()
                && !self.is_full()
                && self.new_heads.len() < NEW_HEADS_PER_FLUSH
            {
                match self.read_fast_line(&cache, bytes, offset) {
                    Some(next_line) => {
                        offset = next_line;
                        self.line_number += 1;
                        self.report.taken += 1;
                    }
                    None => needs_slow_path = true,
                }
                // Another reader may be waiting to add its heads.
                RwLockReadGuard::bump(&mut cache);
            }
            // Adding heads takes the write lock.
            drop(cache);

            let stopped_for_flush = self.new_heads.len() == NEW_HEADS_PER_FLUSH;
            if !self.new_heads.is_empty() {
                heads.add(self.namespace, bytes, self.new_heads.drain(..));
            }
            if needs_slow_path || !stopped_for_flush {
                return offset;
            }
        }
    }

    /// Reads one line and returns its length with the line feed; `None` if it is incomplete.
    fn read_slow(&mut self, bytes: &[u8], last: bool) -> Option<usize> {
        self.roll_back_fast_line();

        let ParsedLine { text, point } = self.slow.read(bytes, last)?;
        match point {
            Ok(Some(_)) if self.contexts.is_foreign() => {
                self.report.refuse_line(|| {
                    Refusal::unparsable(self.line_number, text, self.contexts.refusal_reason())
                });
            }
            Ok(Some(point)) => self.insert(text, &point),
            Ok(None) => self.contexts.read_comment(text, self.report.taken),
            Err(error) => self.report.refuse_syntax(self.line_number, text, error),
        }

        let line_feeds_in_strings = text.iter().filter(|byte| **byte == b'\n').count();
        self.line_number += 1 + line_feeds_in_strings as u64;
        // The last line may lack its line feed.
        Some((text.len() + 1).min(bytes.len()))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    /// Bytes that the slow path scans in a text that arrives in chunks.
    fn scanned(text: &str, piece: usize) -> usize {
        let heads = Heads::default();
        let mut lines = Lines::new(&heads, Batch::new(Arc::default()), Target::default());
        let (mut offset, mut end) = (0, 0);
        while end < text.len() {
            end = (end + piece).min(text.len());
            offset += lines.read(&text.as_bytes()[offset..end], end == text.len());
        }
        assert_eq!(offset, text.len());
        lines.slow.scanned
    }

    #[test]
    fn fields_of_earlier_batches_take_the_fast_path() {
        let heads = Heads::default();
        let registry = Arc::default();
        let text: String = (0..100).map(|field| format!("scan v{field}=1 7\n")).collect();
        let scan_batch = || {
            let mut lines =
                Lines::new(&heads, Batch::new(Arc::clone(&registry)), Target::default());
            lines.read(text.as_bytes(), true);
            assert_eq!(lines.report.taken, 100);
            lines.slow.scanned
        };
        let with_new_fields = scan_batch();
        // Only the first line is slow, since it adds the table to the batch.
        assert!(scan_batch() <= with_new_fields / 100);
    }

    #[test]
    fn work_is_in_proportion_to_the_text() {
        let long = "x".repeat(50_000);
        let texts = [
            "m f=\"x\n",
            "m f=\"\n",
            "m f=\"x\"y\n",
            "m f=\"x\\\"\n",
            "m f=\"a\",g=\"\n",
            "=\"=\"\n",
        ]
        .map(|line| line.repeat(10_000))
        .into_iter()
        .chain([
            format!("m f=\"x\n{}", "y\n".repeat(50_000)),
            format!("m f=\"x\n{}\" 5\n", "y\n".repeat(50_000)),
            format!("m f=\"{long}\n{long}\n{long}"),
            format!("m f={long}"),
        ]);
        for text in texts {
            for piece in [10, 1000, text.len()] {
                let scanned = scanned(&text, piece);
                assert!(scanned < 8 * text.len(), "{scanned} of {}: {:.20}", text.len(), text);
            }
        }
    }
}

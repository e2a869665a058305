//! Reads the rows of a CSV table as points, from chunks that may end anywhere.
//!
//! The reader first waits for enough input to `detect` the table's `layout`: which cells are the
//! time, tags and fields. Then `fast` reads plain rows straight into columns, while `slow` reads
//! all others and explains their errors. A *shape* is the row builder's index for the measurement.

mod cells;
mod detect;
mod excerpt;
mod fast;
mod footer;
mod layout;
mod options;
mod row;
mod slow;

use parking_lot::RwLockReadGuard;
use tidewire_table::Batch;

use crate::heads::WireFormat;
use crate::retry::RetryBudget;
use crate::row_builder::RowBuilder;
use crate::{Heads, PointError, Report, Target};
use detect::{DETECTION_BYTES, Detection, detect};
use fast::RowStart;
use footer::PossibleFooter;
use layout::Layout;
use row::TagKey;

pub use options::CsvOptions;

#[derive(Debug)]
pub struct CsvReader<'a> {
    pub builder: RowBuilder<'a>,
    options: CsvOptions,
    /// The columns that are declared as exact decimals.
    pub exact_columns: Vec<String>,
    layout: Option<Layout>,
    /// Whether detection has failed, after which all input is discarded.
    has_failed: bool,
    /// Whether the layout can only be detected from the whole table.
    needs_whole_table: bool,
    transcoded: Option<TranscodedTable>,
    /// The number of the next line, from 1.
    line_number: u64,
    retries: RetryBudget,
    /// How many bytes were searched in vain for a closing quote.
    unclosed_quote_bytes: usize,
    /// Scratch space for the tags of a row.
    tag_key: TagKey,
    footer: PossibleFooter,
}

/// A whole table that was converted to UTF-8. It is read in place of the caller's bytes.
#[derive(Debug)]
struct TranscodedTable {
    text: Vec<u8>,
    /// The offset of the first unread row.
    offset: usize,
}

impl<'a> CsvReader<'a> {
    pub fn new(options: &CsvOptions, heads: &'a Heads, batch: Batch, target: Target<'a>) -> Self {
        Self {
            builder: RowBuilder::new(heads, WireFormat::Csv, batch, target),
            options: options.clone(),
            exact_columns: Vec::new(),
            layout: None,
            has_failed: false,
            needs_whole_table: false,
            transcoded: None,
            line_number: 1,
            retries: RetryBudget::default(),
            unclosed_quote_bytes: 0,
            tag_key: TagKey::default(),
            footer: PossibleFooter::default(),
        }
    }

    /// Reads complete rows and returns the number of bytes consumed. The caller passes the rest
    /// again.
    pub fn read(&mut self, bytes: &[u8], is_last: bool) -> usize {
        if let Some(table) = self.transcoded.take() {
            self.read_transcoded(table);
            return bytes.len();
        }
        if self.has_failed {
            return bytes.len();
        }
        if self.layout.is_some() {
            return self.read_rows(bytes, is_last);
        }

        let wants_more = self.needs_whole_table || bytes.len() < DETECTION_BYTES;
        if bytes.is_empty() || (wants_more && !is_last) {
            return 0;
        }
        match self.detect_and_read(bytes, is_last) {
            Ok(consumed) => consumed,
            Err(error) => {
                self.builder.report.refuse_point(|| error);
                self.has_failed = true;
                bytes.len()
            }
        }
    }

    /// Detects the layout and reads the first rows. Returns the number of bytes consumed.
    fn detect_and_read(&mut self, bytes: &[u8], is_last: bool) -> Result<usize, PointError> {
        let Some(detection) = detect(&self.options, bytes, is_last)? else {
            self.needs_whole_table = true;
            return Ok(0);
        };
        let Detection { mut layout, transcoded, first_row } = detection;
        layout.declare_exact(&self.exact_columns)?;
        self.line_number = layout.reading.skip() + 1;
        self.layout = Some(layout);

        if let Some(text) = transcoded {
            self.read_transcoded(TranscodedTable { text, offset: first_row });
            return Ok(bytes.len());
        }
        Ok(first_row + self.read_rows(&bytes[first_row..], is_last))
    }

    /// Reads until the batch is full, and keeps the rest of the table for the next call.
    fn read_transcoded(&mut self, mut table: TranscodedTable) {
        table.offset += self.read_rows(&table.text[table.offset..], true);
        self.transcoded = Some(table);
    }

    pub fn is_full(&self) -> bool {
        self.builder.is_full()
    }

    pub fn take(&mut self, next: Batch) -> Batch {
        // The layout must be bound to the next batch anew.
        if let Some(layout) = &mut self.layout {
            layout.shape = None;
        }
        self.builder.take(next)
    }

    /// What was ambiguous in the table, and how it was read.
    pub fn notes(&self) -> Vec<String> {
        let Some(Layout { reading, .. }) = &self.layout else { return Vec::new() };
        [reading.notes(), reading.guesses().to_vec()].concat()
    }

    pub fn units(&self) -> Option<(&str, Vec<(String, String)>)> {
        self.layout.as_ref().map(Layout::units)
    }

    pub fn end(self) -> (Batch, Report) {
        (self.builder.batch, self.builder.report)
    }

    /// Reads rows and returns the number of bytes consumed.
    fn read_rows(&mut self, bytes: &[u8], is_last: bool) -> usize {
        if !self.retries.should_retry(bytes, b'\n', is_last) {
            return 0;
        }

        // The layout is taken out so that it can be borrowed beside `self`.
        let Some(mut layout) = self.layout.take() else { return bytes.len() };
        let mut offset = 0;
        while !self.is_full() {
            let shape = match layout.shape {
                Some(shape) => shape,
                None => layout.bind(&mut self.builder),
            };

            // The slow path does not flush new heads by itself.
            if layout.suits_fast_path() {
                offset = self.read_fast(&mut layout, shape, bytes, offset);
            } else if self.builder.should_flush_heads() {
                self.builder.flush_heads();
            }
            if self.is_full() || offset == bytes.len() {
                break;
            }

            match self.read_slow(&mut layout, shape, &bytes[offset..], is_last) {
                Some(len) => offset += len,
                None => break,
            }
        }
        self.layout = Some(layout);
        offset
    }

    /// Reads rows from `offset` on until one needs the slow path, and returns its offset.
    fn read_fast(
        &mut self,
        layout: &mut Layout,
        shape: usize,
        bytes: &[u8],
        mut offset: usize,
    ) -> usize {
        let Self { builder, tag_key, .. } = self;
        let heads = builder.heads;
        loop {
            let mut cache = heads.cache.read();
            let mut needs_slow_path = false;
            while !builder.is_full() && !builder.should_flush_heads() {
                let start = RowStart { offset, line: self.line_number };
                let Some(next_row) =
                    fast::read_row(builder, &cache, layout, shape, tag_key, bytes, start)
                else {
                    needs_slow_path = true;
                    break;
                };
                offset = next_row;
                self.line_number += 1;
                self.footer.refuse_held_lines(&mut builder.report);
                // Another reader may be waiting to add to the series cache.
                RwLockReadGuard::bump(&mut cache);
            }

            // Flushing takes the write lock.
            drop(cache);
            builder.flush_heads();
            if needs_slow_path || builder.is_full() {
                return offset;
            }
        }
    }
}

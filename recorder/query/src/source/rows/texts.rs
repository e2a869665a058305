//! Copies the strings of a field into an Arrow array, many at a time.
//!
//! The store keeps strings end to end, as Arrow does, so a range of rows takes a single copy.

use std::iter::repeat_n;
use std::ops::Range;

use datafusion::arrow::array::{NullBufferBuilder, StringArray};
use datafusion::arrow::buffer::OffsetBuffer;
use tidewire_store::{Cells, Values};

pub(super) struct TextBuilder {
    text: String,
    /// Where each string begins, and where the last one ends.
    offsets: Vec<i32>,
    valid: NullBufferBuilder,
}

impl TextBuilder {
    pub fn new() -> Self {
        Self { text: String::new(), offsets: vec![0], valid: NullBufferBuilder::new(0) }
    }

    /// Appends cells, or NULLs if there are none.
    pub fn append(&mut self, cells: Option<&Cells>, rows: Range<usize>) {
        let start = self.text.len();
        let Some(Cells { values: Values::Text(texts), valid }) = cells else {
            self.offsets.extend(repeat_n(start as i32, rows.len()));
            return self.valid.append_n_nulls(rows.len());
        };
        let (text, ends) = texts.joined(rows.clone());
        self.text.push_str(text);
        self.offsets.extend(ends.map(|end| (start + end) as i32));
        match valid {
            Some(valid) => self.valid.append_slice(&valid[rows]),
            None => self.valid.append_n_non_nulls(rows.len()),
        }
    }

    pub fn finish(&mut self) -> StringArray {
        let Self { text, offsets, mut valid } = std::mem::replace(self, Self::new());
        let offsets = OffsetBuffer::new(offsets.into());
        // SAFETY: `text` is UTF-8, and each offset is the end of a whole string in it.
        // `OffsetBuffer::new` has checked that none has wrapped around, and `valid` has one entry
        // for each string.
        unsafe { StringArray::new_unchecked(offsets, text.into_bytes().into(), valid.finish()) }
    }
}

/// The size of the strings in some rows.
pub(super) fn text_bytes(cells: &Cells, rows: Range<usize>) -> usize {
    match &cells.values {
        Values::Text(texts) => texts.joined(rows).0.len(),
        _ => 0,
    }
}

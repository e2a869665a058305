//! Storage for the frame functions that compare rows, such as `min` and `median`.
//!
//! They get their arguments in *chunks* of consecutive rows, which are numbered through the whole
//! input. They compare rows by their [`ChunkKeys`], and then fetch the original values of the
//! chosen rows from [`KeptValues`].

use std::ops::Range;

use datafusion::arrow::array::{Array, ArrayRef, new_null_array};
use datafusion::arrow::buffer::NullBuffer;
use datafusion::arrow::compute::interleave;
use datafusion::common::Result;

use crate::sql::aggregates::Key;

/// The keys of the rows of the last chunk.
#[derive(Default)]
pub(super) struct ChunkKeys {
    first_row: usize,
    keys: Vec<Key>,
    /// The rows that the function does not skip for a `FILTER` or a NULL. `None` stands for all.
    counted: Option<NullBuffer>,
    /// The mean bytes of a key, in the chunk with the longest keys so far.
    key_bytes: usize,
}

impl ChunkKeys {
    pub fn load(&mut self, first_row: usize, keys: Vec<Key>, counted: Option<NullBuffer>) {
        let key_bytes = keys.iter().map(Key::size).sum::<usize>() / keys.len().max(1);
        *self = Self { first_row, keys, counted, key_bytes: key_bytes.max(self.key_bytes) };
    }

    /// Moves out the key of a row that enters the frame. `None` if the row does not count.
    #[inline]
    pub fn take(&mut self, row: usize) -> Option<Key> {
        let index = row - self.first_row;
        let counts = self.counted.as_ref().is_none_or(|counted| counted.is_valid(index));
        counts.then(|| std::mem::replace(&mut self.keys[index], Key::Number(0)))
    }

    /// About the bytes of this many keys, each with its row.
    pub fn size_of(&self, count: usize) -> usize {
        count * (self.key_bytes + size_of::<usize>())
    }
}

/// The values of the rows that may yet be a result.
#[derive(Default)]
pub(super) struct KeptValues {
    /// The chunks follow the order of the rows.
    chunks: Vec<KeptChunk>,
}

struct KeptChunk {
    rows: Range<usize>,
    values: ArrayRef,
    bytes: usize,
}

impl KeptValues {
    /// Adds a chunk, and drops the earlier ones that have no needed row.
    pub fn load(
        &mut self,
        rows: Range<usize>,
        values: ArrayRef,
        is_needed: impl Fn(&Range<usize>) -> bool,
    ) -> Result<()> {
        self.chunks.retain(|chunk| is_needed(&chunk.rows));
        let bytes = values.to_data().get_slice_memory_size()?;
        self.chunks.push(KeptChunk { rows, values, bytes });
        Ok(())
    }

    /// The values of these rows, and NULL for `None`. A chunk must have been loaded.
    pub fn take(&self, rows: &[Option<usize>]) -> Result<ArrayRef> {
        let mut arrays: Vec<&dyn Array> = self.chunks.iter().map(|chunk| &*chunk.values).collect();
        // The NULL comes from one more array, after those of the chunks.
        let null = new_null_array(arrays[0].data_type(), 1);
        if rows.contains(&None) {
            arrays.push(&*null);
        }

        let mut current = 0;
        let mut locate = |row: usize| {
            // Most results are in the same chunk as the one before.
            if !self.chunks[current].rows.contains(&row) {
                current = self.chunks.partition_point(|chunk| chunk.rows.end <= row);
            }
            (current, row - self.chunks[current].rows.start)
        };
        let place_of_null = (self.chunks.len(), 0);
        let places = rows.iter().map(|row| row.map_or(place_of_null, &mut locate));
        Ok(interleave(&arrays, &places.collect::<Vec<_>>())?)
    }

    pub fn size(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.bytes).sum()
    }
}

//! Builds rows from the points of all formats except line protocol.
//!
//! A format's parser supplies names in their *written form*: the bytes of the input, with their
//! quotes or length prefix. This module resolves them to tables and series, and has them decoded
//! only when it first sees them. So a point that looks like the previous ones costs no lookup and
//! no allocation.
//!
//! A *shape* holds what is known about one measurement in the current batch; callers refer to it by
//! its index. A *head* is a written measurement followed by written tags, and is the key of the
//! series cache that all readers share.
//!
//! For each point, a parser calls [`RowBuilder::begin_point`], resolves the shape, sets values
//! through [`RowBuilder::row`], and resolves the series. Values go straight into the columns, so it
//! must finish with either [`RowBuilder::end_point`] or [`RowBuilder::roll_back`].

use std::borrow::Cow;
use std::convert::Infallible;

use hashbrown::HashMap;
use tidewire_table::{Batch, SeriesRefusal, TIME};

use crate::heads::{HeadCache, NEW_HEADS_PER_FLUSH, NewHead, WireFormat};
use crate::row::{CurrentPoint, RowWriter, Shape};
use crate::timestamp::Clock;
use crate::{Heads, Report, Target};

/// A batch is full beyond this many cells: rows times columns, including nulls.
pub const MAX_BATCH_CELLS: i64 = 8 << 20;

#[derive(Debug)]
pub struct RowBuilder<'a> {
    pub target: Target<'a>,
    pub batch: Batch,
    pub report: Report,
    /// The parser of textual timestamps, which caches the date from point to point.
    pub clock: Clock,
    point: CurrentPoint,
    /// How many more cells the batch has room for. The point that fills it makes this negative.
    cells_left: i64,

    shapes: Vec<Shape>,
    /// Indices into `shapes`, by the written measurement.
    shape_by_measurement: HashMap<Box<[u8]>, usize>,
    /// The shape that was resolved last.
    pub previous_shape: Option<usize>,

    pub heads: &'a Heads,
    /// This reader's namespace in the series cache.
    namespace: u32,
    /// The cache index of the previous point's head.
    previous_head: usize,
    /// Heads that are not cached yet.
    new_heads: Vec<NewHead>,
    /// Other spellings of `new_heads`. They are cached after all of those, so that they do not
    /// disturb the order by which heads are predicted.
    new_aliases: Vec<NewHead>,
    /// The bytes of `new_heads` and `new_aliases`.
    new_head_text: Vec<u8>,
    /// The head that was looked up last.
    lookup_key: Vec<u8>,
}

/// A shape takes as much memory as so many cells, even if all its points are refused.
const CELLS_PER_SHAPE: i64 = 32;

/// Why a tag or a field cannot have a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameError {
    EmptyOrNul,
    /// The name is `time`, which is reserved for the timestamp.
    Time,
}

/// Checks the name of a tag or a field.
pub fn check_column_name(name: &str) -> Result<(), NameError> {
    match name {
        TIME => Err(NameError::Time),
        name if name.is_empty() || name.contains('\0') => Err(NameError::EmptyOrNul),
        _ => Ok(()),
    }
}

pub fn is_valid_measurement(name: &str) -> bool {
    !name.is_empty() && !name.contains('\0')
}

/// Why tags could not be resolved to a series.
#[derive(Debug)]
pub enum SeriesError<E> {
    /// The format's parser has rejected the tags.
    InvalidTags(E),
    Refused(SeriesRefusal),
}

/// A fast path gives up on a point. The slow path will read it again, and explain any error.
#[derive(Debug)]
pub struct NeedsSlowPath;

impl<'a> RowBuilder<'a> {
    pub fn new(
        heads: &'a Heads,
        wire_format: WireFormat,
        batch: Batch,
        target: Target<'a>,
    ) -> Self {
        Self {
            target,
            batch,
            report: Report::default(),
            clock: Clock::default(),
            point: CurrentPoint::default(),
            cells_left: MAX_BATCH_CELLS,
            shapes: Vec::new(),
            shape_by_measurement: HashMap::new(),
            previous_shape: None,
            heads,
            namespace: heads.namespace(wire_format, target.database, target.policy),
            previous_head: 0,
            new_heads: Vec::new(),
            new_aliases: Vec::new(),
            new_head_text: Vec::new(),
            lookup_key: Vec::new(),
        }
    }

    /// Whether the batch must be taken before more points are read.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.cells_left < 0
    }

    /// Returns the rows so far, and continues with an empty batch. All indices of shapes and fields
    /// become invalid.
    pub fn take(&mut self, next: Batch) -> Batch {
        self.shapes.clear();
        self.shape_by_measurement.clear();
        self.point.set_columns.clear();
        self.previous_shape = None;
        self.cells_left = MAX_BATCH_CELLS;
        std::mem::replace(&mut self.batch, next)
    }

    /// The timestamp for a point without one. It advances by a nanosecond with each accepted point,
    /// since points of equal time and series would be merged.
    #[inline]
    pub fn now(&self) -> i64 {
        self.target.now.saturating_add(self.report.taken as i64)
    }

    /// Makes [`Self::now`] continue from `now`.
    pub fn set_now(&mut self, now: i64) {
        self.target.now = now.saturating_sub(self.report.taken as i64);
    }

    /// Begins a point, or restarts one that was rolled back.
    #[inline]
    pub fn begin_point(&mut self) {
        self.point.begin();
    }

    /// Removes the values that the current point has set.
    pub fn roll_back(&mut self, shape: usize) {
        self.row(shape).roll_back();
    }

    /// Returns the shape of a written measurement. `decode_name` is only called for a new one.
    #[inline]
    pub fn resolve_shape<'n, E>(
        &mut self,
        written: &[u8],
        decode_name: impl FnOnce() -> Result<Cow<'n, str>, E>,
    ) -> Result<usize, E> {
        // Usually it is the shape of the previous point, or the one that was created after that.
        let previous = self.previous_shape.unwrap_or(0);
        for guess in [previous, previous + 1] {
            if self.shapes.get(guess).is_some_and(|shape| *shape.measurement == *written) {
                self.previous_shape = Some(guess);
                return Ok(guess);
            }
        }

        let shape = match self.shape_by_measurement.get(written) {
            Some(shape) => *shape,
            None => self.add_shape(written, &decode_name()?),
        };
        self.previous_shape = Some(shape);
        Ok(shape)
    }

    /// Returns the shape of a measurement whose name is already decoded and valid.
    pub fn shape_named(&mut self, written: &[u8], name: &str) -> usize {
        let Ok(shape) = self.resolve_shape::<Infallible>(written, || Ok(name.into()));
        shape
    }

    fn add_shape(&mut self, written: &[u8], name: &str) -> usize {
        let batch_index = self.batch.place_if_room(&self.target.table(name));
        let table = self.batch.at(batch_index).table().id;
        let shape = self.shapes.len();
        self.shapes.push(Shape::new(written, batch_index, table));
        self.shape_by_measurement.insert(written.into(), shape);
        self.cells_left -= CELLS_PER_SHAPE;
        shape
    }

    /// Returns a writer for the values of the current point.
    #[inline]
    pub fn row(&mut self, shape: usize) -> RowWriter<'_> {
        let shape = &mut self.shapes[shape];
        let rows = self.batch.at(shape.batch_index);
        RowWriter::new(rows, shape, &mut self.point, &mut self.cells_left)
    }

    /// Tries the head that follows the previous point's in the cache. If `rest` begins with its
    /// tags, returns their series and their length.
    #[inline]
    pub fn predict_series(
        &mut self,
        cache: &HeadCache,
        shape: usize,
        rest: &[u8],
    ) -> Option<(u32, usize)> {
        let Shape { measurement, table, .. } = &self.shapes[shape];
        let predicted = self.previous_head + 1;
        let (head, tags_len) = cache.match_parts(predicted, self.namespace, measurement, rest)?;
        // A series ID only holds for the table that it was cached for.
        if head.table != *table {
            return None;
        }
        self.previous_head = predicted;
        Some((head.series, tags_len))
    }

    /// Looks up the series of written tags in the cache.
    pub fn find_series(
        &mut self,
        cache: &HeadCache,
        shape: usize,
        written_tags: &[u8],
    ) -> Option<u32> {
        let Shape { measurement, table, .. } = &self.shapes[shape];
        self.lookup_key.clear();
        self.lookup_key.extend_from_slice(measurement);
        self.lookup_key.extend_from_slice(written_tags);

        let (index, head) = cache.find(self.namespace, &self.lookup_key)?;
        if head.table != *table {
            return None;
        }
        self.previous_head = index;
        Some(head.series)
    }

    /// Returns the series of written tags, and creates it if necessary. `decode_tags` yields their
    /// names and values, and is only called if they are not cached.
    pub fn resolve_series<T: AsRef<str>, E>(
        &mut self,
        cache: &HeadCache,
        shape: usize,
        written_tags: &[u8],
        decode_tags: impl FnOnce() -> Result<Vec<(T, T)>, E>,
    ) -> Result<u32, SeriesError<E>> {
        let is_untagged = written_tags.is_empty();
        if is_untagged && let Some(series) = self.shapes[shape].untagged_series {
            return Ok(series);
        }
        if let Some(series) = self.find_series(cache, shape, written_tags) {
            return Ok(series);
        }

        let shape = &mut self.shapes[shape];
        let tags = if is_untagged {
            Vec::new()
        } else {
            decode_tags().map_err(SeriesError::InvalidTags)?
        };
        let rows = self.batch.at(shape.batch_index);
        let pairs = tags.iter().map(|(name, value)| (name.as_ref(), value.as_ref()));
        rows.table().admit(pairs.clone()).map_err(SeriesError::Refused)?;
        let series = rows.series(pairs);
        if is_untagged {
            shape.untagged_series = Some(series);
            return Ok(series);
        }

        // The failed lookup has left the head in `lookup_key`.
        let start = self.new_head_text.len();
        self.new_head_text.extend_from_slice(&self.lookup_key);
        let text = start..self.new_head_text.len();
        self.new_heads.push(NewHead {
            text,
            table: shape.table,
            series,
            tag_count: tags.len() as u32,
        });
        Ok(series)
    }

    /// Caches another spelling of the tags of a series that was just resolved.
    pub fn add_alias(&mut self, shape: usize, written_tags: &[u8], series: u32) {
        let Shape { measurement, table, .. } = &self.shapes[shape];
        let start = self.new_head_text.len();
        self.new_head_text.extend_from_slice(measurement);
        self.new_head_text.extend_from_slice(written_tags);
        let text = start..self.new_head_text.len();
        self.new_aliases.push(NewHead { text, table: *table, series, tag_count: 0 });
    }

    /// Whether [`Self::flush_heads`] should be called before the next point.
    #[inline]
    pub fn should_flush_heads(&self) -> bool {
        self.new_heads.len() >= NEW_HEADS_PER_FLUSH
    }

    /// Adds the new heads to the cache. The caller must not hold the cache's read lock.
    pub fn flush_heads(&mut self) {
        if !self.new_heads.is_empty() {
            let new_heads = self.new_heads.drain(..).chain(self.new_aliases.drain(..));
            self.heads.add(self.namespace, &self.new_head_text, new_heads);
            self.new_head_text.clear();
        }
    }

    /// Checks that the table has room for the fields that the current point is the first to have.
    #[inline]
    pub fn admit_fields(&mut self, shape: usize) -> Result<(), SeriesRefusal> {
        if self.point.has_deferred_values() { self.row(shape).admit_deferred() } else { Ok(()) }
    }

    /// Accepts the current point as a row.
    #[inline]
    pub fn end_point(&mut self, shape: usize, series: u32, time: i64) {
        if self.point.has_deferred_values() {
            self.row(shape).set_deferred_values();
        }
        self.batch.at(self.shapes[shape].batch_index).end(series, time);
        self.count_rows(shape, 1);
    }

    /// Accounts for rows that were added to those of a shape. A caller that ends rows without
    /// [`Self::end_point`] must call it.
    #[inline]
    pub fn count_rows(&mut self, shape: usize, row_count: u64) {
        let shape = &mut self.shapes[shape];
        shape.row_count += row_count as i64;
        self.cells_left -= shape.column_count.max(1) * row_count as i64;
        self.report.taken += row_count;
    }

    /// Accounts for a row that the caller has added directly to the batch.
    pub fn count_row_without_shape(&mut self, cells: usize) {
        self.cells_left -= cells as i64;
        self.report.taken += 1;
    }
}

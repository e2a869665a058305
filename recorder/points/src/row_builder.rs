//! Builds rows from the points of all formats except line protocol.
//!
//! A format's parser supplies names as they are written; this module resolves them to tables, columns and series. A
//! point that looks like the previous ones costs no lookup and no allocation.

use std::borrow::Cow;

use hashbrown::HashMap;
use tidewire_table::{Batch, Kind, Rows, TIME, Value};

use crate::heads::{HeadCache, NewHead, WireFormat};
use crate::name::Name;
use crate::number::Literal;
use crate::timestamp::Clock;
use crate::{Heads, Report, Target};

/// Rows of a table times its columns, including nulls.
pub const MAX_BATCH_CELLS: i64 = 8 << 20;

pub const NEW_HEADS_PER_FLUSH: usize = 256;

/// Integers up to this one are exactly representable as floats.
pub const MAX_EXACT_INTEGER: u64 = 1 << 53;

/// No column.
const NONE: usize = usize::MAX;

#[derive(Debug)]
pub struct RowBuilder<'a> {
    pub heads: &'a Heads,
    pub target: Target<'a>,
    /// The namespace in the series cache.
    space: u32,
    pub batch: Batch,
    shapes: Vec<Shape>,
    /// Indices into `shapes`, by the measurement as it is written.
    names: HashMap<Box<[u8]>, usize>,
    /// The shape of the previous point.
    pub latest: Option<usize>,
    /// The cache index of the previous point's head.
    head: usize,
    /// Heads that are not cached yet; their bytes are in `text`.
    new: Vec<NewHead>,
    /// The same heads with their tags sorted, if they were not.
    ordered: Vec<NewHead>,
    text: Vec<u8>,
    /// Scratch space for the head that is looked up.
    key: Vec<u8>,
    /// Columns that the current point has set.
    given: Vec<usize>,
    /// Values for columns that are created only if the point is accepted.
    waiting: Vec<(usize, OwnedValue)>,
    /// The number of the point, from 1.
    point: u64,
    /// The predicted index of the next field.
    next: usize,
    cells_left: i64,
    pub clock: Clock,
    pub report: Report,
}

/// The fields that the points of one measurement have.
#[derive(Debug)]
struct Shape {
    measurement: Box<[u8]>,
    /// The index of its rows in the batch.
    index: usize,
    table: u32,
    /// The series without tags.
    bare: Option<u32>,
    fields: Vec<Field>,
    /// Indices of fields by their written form, and, prefixed with NUL, by their name.
    names: HashMap<Box<[u8]>, usize>,
    rows: i64,
    columns: i64,
}

#[derive(Debug)]
struct Field {
    written: Name,
    name: Box<str>,
    /// The field's first type.
    first: Option<Kind>,
    /// The indices of its columns, by type.
    columns: [usize; 5],
    /// The last point that had it.
    point: u64,
}

/// A value that waits for its column.
#[derive(Debug)]
enum OwnedValue {
    Text(String),
    Other(Value<'static>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameError {
    /// It is empty or contains NUL.
    Empty,
    /// It is `time`.
    Time,
}

/// Whether a tag or a field may have this name.
pub fn check(name: &str) -> Result<(), NameError> {
    match name {
        TIME => Err(NameError::Time),
        name if name.is_empty() || name.contains('\0') => Err(NameError::Empty),
        _ => Ok(()),
    }
}

impl<'a> RowBuilder<'a> {
    pub fn new(
        heads: &'a Heads,
        wire_format: WireFormat,
        batch: Batch,
        target: Target<'a>,
    ) -> Self {
        Self {
            heads,
            target,
            space: heads.space(wire_format, target.database, target.policy),
            batch,
            shapes: Vec::new(),
            names: HashMap::new(),
            latest: None,
            head: 0,
            new: Vec::new(),
            ordered: Vec::new(),
            text: Vec::new(),
            key: Vec::new(),
            given: Vec::new(),
            waiting: Vec::new(),
            point: 0,
            next: 0,
            cells_left: MAX_BATCH_CELLS,
            clock: Clock::default(),
            report: Report::default(),
        }
    }

    /// Whether the batch must be taken before more points are read.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.cells_left < 0
    }

    /// Returns the rows so far, and continues with an empty batch.
    pub fn take(&mut self, next: Batch) -> Batch {
        self.shapes.clear();
        self.names.clear();
        self.given.clear();
        (self.latest, self.cells_left) = (None, MAX_BATCH_CELLS);
        std::mem::replace(&mut self.batch, next)
    }

    /// The timestamp for a point without one. Each differs, since points of equal time and series would be merged.
    #[inline]
    pub fn now(&self) -> i64 {
        self.target.now.saturating_add(self.report.taken as i64)
    }

    /// As [`crate::Reader::set_now`].
    pub fn set_now(&mut self, now: i64) {
        self.target.now = now.saturating_sub(self.report.taken as i64);
    }

    /// Begins a point, or restarts the current one.
    #[inline]
    pub fn begin(&mut self) {
        (self.point, self.next) = (self.point + 1, 0);
        self.given.clear();
        self.waiting.clear();
    }

    /// Rolls back the values of a rejected point.
    pub fn undo(&mut self, shape: usize) {
        let rows = self.batch.at(self.shapes[shape].index);
        self.given.drain(..).for_each(|column| rows.unset(column));
        self.waiting.clear();
    }

    /// The shape of a measurement by its written form. `name` decodes and validates it on a miss.
    #[inline]
    pub fn shape<'n>(
        &mut self,
        written: &[u8],
        name: impl FnOnce() -> Option<Cow<'n, str>>,
    ) -> Option<usize> {
        // Usually it is that of the previous point, or the one that followed it last time.
        let latest = self.latest.unwrap_or(0);
        for guess in [latest, latest + 1] {
            if self.shapes.get(guess).is_some_and(|shape| *shape.measurement == *written) {
                self.latest = Some(guess);
                return self.latest;
            }
        }
        let known = self.names.get(written).copied();
        self.latest = match known {
            Some(shape) => Some(shape),
            None => Some(self.add_form(written, &name()?)),
        };
        self.latest
    }

    fn add_form(&mut self, written: &[u8], name: &str) -> usize {
        let index = self.batch.place(&self.target.table(name));
        self.shapes.push(Shape {
            measurement: written.into(),
            index,
            table: self.batch.at(index).table().id,
            bare: None,
            fields: Vec::new(),
            names: HashMap::new(),
            rows: 0,
            columns: 0,
        });
        self.names.insert(written.into(), self.shapes.len() - 1);
        self.shapes.len() - 1
    }

    #[inline]
    pub fn row(&mut self, shape: usize) -> Row<'_> {
        let shape = &mut self.shapes[shape];
        Row {
            rows: self.batch.at(shape.index),
            shape,
            given: &mut self.given,
            waiting: &mut self.waiting,
            point: self.point,
            next: &mut self.next,
            cells_left: &mut self.cells_left,
        }
    }

    /// The fast path: if `rest` begins with the predicted tags, returns their series and their length.
    #[inline]
    pub fn expect(&mut self, known: &HeadCache, shape: usize, rest: &[u8]) -> Option<(u32, usize)> {
        let Shape { measurement, table, .. } = &self.shapes[shape];
        let (head, len) = known.expect_parts(self.head + 1, self.space, measurement, rest)?;
        (head.table == *table).then(|| {
            self.head += 1;
            (head.series, len)
        })
    }

    /// Looks up the series of these written tags in the cache.
    pub fn find(&mut self, known: &HeadCache, shape: usize, tags: &[u8]) -> Option<u32> {
        let Shape { measurement, table, .. } = &self.shapes[shape];
        self.key.clear();
        self.key.extend_from_slice(measurement);
        self.key.extend_from_slice(tags);
        let (index, head) = known.find(self.space, &self.key)?;
        (head.table == *table).then(|| {
            self.head = index;
            head.series
        })
    }

    /// Resolves the series of these written tags. `read` parses them.
    pub fn series<'t, T: AsRef<str> + 't>(
        &mut self,
        known: &HeadCache,
        shape: usize,
        tags: &[u8],
        read: impl FnOnce() -> Option<Vec<(T, T)>>,
    ) -> Option<u32> {
        if tags.is_empty()
            && let Some(series) = self.shapes[shape].bare
        {
            return Some(series);
        }
        if let Some(series) = self.find(known, shape, tags) {
            return Some(series);
        }
        let Shape { index, table, bare, .. } = &mut self.shapes[shape];
        let tags_read = if tags.is_empty() { Vec::new() } else { read()? };
        let rows = self.batch.at(*index);
        if !rows.table().takes(tags_read.iter().map(|(name, _)| name.as_ref())) {
            return None;
        }
        let series = rows.series(tags_read.iter().map(|(name, tag)| (name.as_ref(), tag.as_ref())));
        if tags.is_empty() {
            *bare = Some(series);
            return Some(series);
        }
        let start = self.text.len();
        self.text.extend_from_slice(&self.key);
        let text = start..self.text.len();
        self.new.push(NewHead { text, table: *table, series, tags: tags_read.len() as u32 });
        Some(series)
    }

    /// Caches another spelling of a series' tags. It is not used to predict the next point.
    pub fn add_ordered(&mut self, shape: usize, tags: &[u8], series: u32) {
        let Shape { measurement, table, .. } = &self.shapes[shape];
        let start = self.text.len();
        self.text.extend_from_slice(measurement);
        self.text.extend_from_slice(tags);
        let text = start..self.text.len();
        self.ordered.push(NewHead { text, table: *table, series, tags: 0 });
    }

    /// Whether [`Self::flush_heads`] should be called before the next point.
    #[inline]
    pub fn should_flush_heads(&self) -> bool {
        self.new.len() >= NEW_HEADS_PER_FLUSH
    }

    /// Adds the new heads to the cache. The caller must not hold the cache's read lock.
    pub fn flush_heads(&mut self) {
        if !self.new.is_empty() {
            let new = self.new.drain(..).chain(self.ordered.drain(..));
            self.heads.add(self.space, &self.text, new);
            self.text.clear();
        }
    }

    #[inline]
    pub fn end(&mut self, shape: usize, series: u32, time: i64) {
        if !self.waiting.is_empty() {
            self.settle(shape);
        }
        let shape = &mut self.shapes[shape];
        self.batch.at(shape.index).end(series, time);
        shape.rows += 1;
        self.cells_left -= shape.columns.max(1);
        self.report.taken += 1;
    }

    /// Creates the columns that this point is the first to have.
    #[cold]
    fn settle(&mut self, shape: usize) {
        let waiting = std::mem::take(&mut self.waiting);
        let mut row = self.row(shape);
        for (field, value) in waiting {
            let value = match &value {
                OwnedValue::Text(text) => Value::Text(text),
                OwnedValue::Other(value) => *value,
            };
            let column = row.column(field, value.kind());
            row.rows.set(column, value);
        }
    }

    /// Counts rows that were added directly to those of a shape.
    pub fn count_rows(&mut self, shape: usize, rows: u64) {
        let shape = &mut self.shapes[shape];
        shape.rows += rows as i64;
        self.cells_left -= shape.columns.max(1) * rows as i64;
        self.report.taken += rows;
    }

    /// Counts a row that was added directly to the batch.
    pub fn count(&mut self, cells: usize) {
        self.cells_left -= cells as i64;
        self.report.taken += 1;
    }
}

/// Writes the values of one point into columns.
#[derive(Debug)]
pub struct Row<'i> {
    pub rows: &'i mut Rows,
    shape: &'i mut Shape,
    given: &'i mut Vec<usize>,
    waiting: &'i mut Vec<(usize, OwnedValue)>,
    point: u64,
    next: &'i mut usize,
    cells_left: &'i mut i64,
}

impl Row<'_> {
    /// The predicted field and the length of its written name, if `rest` begins with it.
    #[inline]
    pub fn expect(&mut self, rest: &[u8]) -> Option<(usize, usize)> {
        let index = *self.next;
        let name = &self.shape.fields.get(index)?.written;
        name.begins(rest).then(|| {
            *self.next = index + 1;
            (index, name.len())
        })
    }

    /// Looks up a field by its written form.
    pub fn find(&mut self, written: &[u8]) -> Option<usize> {
        let index = *self.shape.names.get(written)?;
        *self.next = index + 1;
        Some(index)
    }

    /// Resolves a field by its written form. `name` decodes and validates it on a miss.
    pub fn field<'n>(
        &mut self,
        written: &[u8],
        name: impl FnOnce() -> Option<Cow<'n, str>>,
    ) -> Option<usize> {
        self.find(written).or_else(|| {
            let index = self.add_field(written, name()?);
            *self.next = index + 1;
            Some(index)
        })
    }

    fn add_field(&mut self, written: &[u8], name: Cow<'_, str>) -> usize {
        let Shape { fields, names, .. } = &mut *self.shape;
        // One name can have several written forms.
        let plain = [b"\0", name.as_bytes()].concat();
        let index = *names.entry(plain.into()).or_insert_with(|| {
            fields.push(Field {
                written: Name::new(written),
                first: self.rows.table().schema.read().kind(&name),
                name: name.into(),
                columns: [NONE; 5],
                point: 0,
            });
            fields.len() - 1
        });
        names.insert(written.into(), index);
        index
    }

    pub fn name(&self, field: usize) -> &str {
        &self.shape.fields[field].name
    }

    /// Whether the current point has not set this field yet.
    #[inline]
    pub fn is_new(&mut self, field: usize) -> bool {
        std::mem::replace(&mut self.shape.fields[field].point, self.point) != self.point
    }

    pub fn clear(&mut self, field: usize) {
        self.waiting.retain(|(of, _)| *of != field);
        let columns = self.shape.fields[field].columns;
        columns.iter().filter(|at| **at != NONE).for_each(|column| self.rows.unset(*column));
    }

    #[inline(always)]
    pub fn set(&mut self, field: usize, value: Value<'_>) {
        match self.shape.fields[field].columns[value.kind() as usize] {
            NONE => self.wait(field, value),
            column => {
                self.rows.set(column, value);
                self.given.push(column);
            }
        }
    }

    /// Defers a value, so that a rejected point leaves no columns behind.
    #[cold]
    fn wait(&mut self, field: usize, value: Value<'_>) {
        let value = match value {
            Value::Text(text) => OwnedValue::Text(text.to_owned()),
            Value::Float(value) => OwnedValue::Other(Value::Float(value)),
            Value::Integer(value) => OwnedValue::Other(Value::Integer(value)),
            Value::Unsigned(value) => OwnedValue::Other(Value::Unsigned(value)),
            Value::Boolean(value) => OwnedValue::Other(Value::Boolean(value)),
        };
        self.waiting.push((field, value));
    }

    /// The index of a field's column, which is created if necessary.
    #[inline]
    pub fn column(&mut self, field: usize, kind: Kind) -> usize {
        match self.shape.fields[field].columns[kind as usize] {
            NONE => self.add_column(field, kind),
            column => column,
        }
    }

    /// Sets a field to a number, coerced to the field's type.
    #[inline(always)]
    pub fn set_number(&mut self, field: usize, number: Literal) {
        let first = self.shape.fields[field].first;
        self.set(field, coerce(number, || first));
    }

    #[cold]
    fn add_column(&mut self, field: usize, kind: Kind) -> usize {
        let Self { rows, shape, .. } = self;
        let field = &mut shape.fields[field];
        let column = rows.column(&field.name, kind);
        field.columns[kind as usize] = column;
        field.first = rows.table().schema.read().kind(&field.name);
        // The earlier rows get nulls in the new column.
        *self.cells_left -= shape.rows;
        shape.columns += 1;
        column
    }
}

/// Coerces a number for a field whose first type is `first`. An integer stays one if the field holds integers already,
/// or if a float cannot represent it.
#[inline(always)]
pub fn coerce(number: Literal, first: impl FnOnce() -> Option<Kind>) -> Value<'static> {
    let (signed, size) = match number {
        Literal::Float(number) => return Value::Float(number),
        Literal::Whole(number) => (i64::try_from(number).ok(), number),
        Literal::Negative(number) => (Some(number), number.unsigned_abs()),
    };
    match (first(), signed) {
        (Some(Kind::Integer), Some(number)) => Value::Integer(number),
        (Some(Kind::Unsigned), _) if !matches!(number, Literal::Negative(_)) => {
            Value::Unsigned(size)
        }
        (_, Some(number)) if size <= MAX_EXACT_INTEGER => Value::Float(number as f64),
        (_, Some(number)) => Value::Integer(number),
        (_, None) => Value::Unsigned(size),
    }
}

//! Line protocol into columns.
//!
//! `fast` reads a line that looks like earlier ones: its head is cached, and its fields have names and types that the
//! table knows. It gives up at anything else. `slow` then parses the line completely and explains any error; what
//! it learns lets the next such line take the fast path.

mod contexts;
mod fast;
mod head;
mod shape;
mod slow;

use std::borrow::Cow;
use std::ops::Range;

use hashbrown::HashMap;
use parking_lot::RwLockReadGuard;
use tidewire_table::{Batch, Column, Kind, LogicalType, TIME, Table, Value};

use crate::heads::{NewHead, WireFormat};
use crate::report::quote;
use crate::row_builder::{MAX_BATCH_CELLS, NEW_HEADS_PER_FLUSH};
use crate::{Heads, Refusal, Report, Target};
use contexts::Contexts;
use shape::Shape;
use slow::{FieldValue, Line, SlowParser};

/// Reads line protocol into a batch.
///
/// Lines arrive in chunks that may end anywhere. An invalid line does not affect the others.
///
/// ```
/// use std::sync::Arc;
/// use tidewire_points::{Heads, Lines, Target};
/// use tidewire_table::Batch;
///
/// let (heads, registry) = (Heads::default(), Arc::default());
/// let mut lines = Lines::new(&heads, Batch::new(registry), Target { unit: 1_000_000_000, ..Target::default() });
/// let text = b"tide level=1.25 1700000000\ntide level=1.5 17000";
/// let read = lines.read(text, false);
/// assert_eq!(&text[read..], b"tide level=1.5 17000");
/// lines.read(b"tide level=1.5 1700000010", true);
/// assert_eq!(lines.end().1.taken, 2);
/// ```
#[derive(Debug)]
pub struct Lines<'a> {
    heads: &'a Heads,
    target: Target<'a>,
    /// The namespace in the series cache.
    space: u32,
    batch: Batch,
    shapes: Vec<Shape>,
    /// Indices into `shapes`, by table ID.
    tables: HashMap<u32, usize>,
    /// The same by the measurement.
    names: HashMap<String, (u32, usize)>,
    /// Table and shape of the previous line.
    latest: (u32, usize),
    /// The consecutive fields of the shape that the fast path has read from the current line.
    run: Range<usize>,
    /// Earlier such runs of the line.
    begun: Vec<Range<usize>>,
    /// Heads that are not cached yet.
    new: Vec<NewHead>,
    /// The cache index of the previous line's head.
    head: usize,
    slow: SlowParser,
    /// The number of the line, from 1.
    line: u64,
    cells_left: i64,
    contexts: Contexts,
    pub(crate) may_change_types: bool,
    pub(crate) oldest_expired: Option<i64>,
    pub(crate) report: Report,
}

impl<'a> Lines<'a> {
    /// As [`crate::Reader::set_now`].
    pub(crate) fn set_now(&mut self, now: i64) {
        self.target.now = now;
    }

    /// Creates a reader that adds lines to a batch. All readers for one registry should share `heads`.
    pub fn new(heads: &'a Heads, batch: Batch, target: Target<'a>) -> Self {
        let space = heads.space(WireFormat::Lines, target.database, target.policy);
        Self {
            heads,
            target,
            space,
            batch,
            shapes: Vec::new(),
            tables: HashMap::new(),
            names: HashMap::new(),
            latest: (u32::MAX, 0),
            run: 0..0,
            begun: Vec::new(),
            new: Vec::new(),
            head: 0,
            slow: SlowParser::default(),
            line: 1,
            cells_left: MAX_BATCH_CELLS,
            contexts: Contexts::default(),
            may_change_types: false,
            oldest_expired: None,
            report: Report::default(),
        }
    }

    /// Reads complete lines and returns the number of bytes consumed. Pass the remainder again with the bytes that
    /// follow. There is a remainder if the batch is full, or if a line is incomplete and these are not the `last`
    /// bytes.
    pub fn read(&mut self, bytes: &[u8], last: bool) -> usize {
        let mut at = 0;
        if !self.slow.should_retry(bytes, last) {
            return at;
        }
        while at < bytes.len() && !self.is_full() {
            if !self.slow.is_string_open() && !self.contexts.is_foreign() {
                at = self.read_fast(bytes, at);
            }
            if at < bytes.len() && !self.is_full() {
                match self.read_slow(&bytes[at..], last) {
                    Some(len) => at += len,
                    None => break,
                }
            }
        }
        at
    }

    /// Whether the batch must be [taken](Self::take) before more lines are read.
    pub fn is_full(&self) -> bool {
        self.cells_left < 0
    }

    /// Returns the rows so far, and continues with an empty batch.
    pub fn take(&mut self, next: Batch) -> Batch {
        self.shapes.clear();
        self.tables.clear();
        self.names.clear();
        self.begun.clear();
        self.run = 0..0;
        (self.latest, self.cells_left) = ((u32::MAX, 0), MAX_BATCH_CELLS);
        std::mem::replace(&mut self.batch, next)
    }

    /// Returns the rows and the report.
    pub fn end(self) -> (Batch, Report) {
        (self.batch, self.report)
    }

    /// Reads lines from `at` on until one needs the slow path, and returns its offset.
    fn read_fast(&mut self, bytes: &[u8], mut at: usize) -> usize {
        loop {
            let heads = self.heads;
            let mut known = heads.known.read();
            let mut is_usual = true;
            while is_usual
                && at < bytes.len()
                && !self.is_full()
                && self.new.len() < NEW_HEADS_PER_FLUSH
            {
                match self.fast_line(&known, bytes, at) {
                    Some(next) => {
                        (at, self.line) = (next, self.line + 1);
                        self.report.taken += 1;
                    }
                    None => is_usual = false,
                }
                RwLockReadGuard::bump(&mut known);
            }
            drop(known);
            let is_paused = self.new.len() == NEW_HEADS_PER_FLUSH;
            if !self.new.is_empty() {
                heads.add(self.space, bytes, self.new.drain(..));
            }
            if !is_usual || !is_paused {
                return at;
            }
        }
    }

    /// Reads one line and returns its length with the line feed; `None` if it is incomplete.
    fn read_slow(&mut self, bytes: &[u8], last: bool) -> Option<usize> {
        // The fast path may have begun a row.
        if let Some(shape) = self.shapes.get(self.latest.1) {
            let rows = self.batch.at(shape.index);
            for run in self.begun.drain(..).chain([std::mem::take(&mut self.run)]) {
                shape.fields[run].iter().for_each(|field| rows.unset(field.column));
            }
        }
        let (line, read) = self.slow.read(bytes, last)?;
        match read {
            Ok(Some(_)) if self.contexts.is_foreign() => {
                self.report.refuse(|| Refusal::Unparsable {
                    line: self.line,
                    text: quote(line),
                    reason: self.contexts.reason(),
                });
            }
            Ok(Some(read)) => self.put(line, &read),
            Ok(None) => self.contexts.comment(line, self.report.taken),
            Err(reason) => self.report.refuse(|| Refusal::Unparsable {
                line: self.line,
                text: quote(line),
                reason,
            }),
        }
        self.line += 1 + line.iter().filter(|byte| **byte == b'\n').count() as u64;
        Some((line.len() + 1).min(bytes.len()))
    }

    /// Adds a parsed line, and caches its head and fields.
    fn put(&mut self, text: &[u8], line: &Line<'_>) {
        let number = self.line;
        let time = match line.timestamp {
            None => self.target.now,
            Some(time) => match self.target.time(time) {
                Some(time) => time,
                None => {
                    let reason = "its time is beyond 64 bits of nanoseconds: is `precision` right?";
                    return self.report.refuse(|| Refusal::Unparsable {
                        line: number,
                        text: quote(text),
                        reason: reason.into(),
                    });
                }
            },
        };
        if time < self.target.since {
            self.oldest_expired = Some(self.oldest_expired.map_or(time, |oldest| oldest.min(time)));
            return self.report.refuse(|| Refusal::TooOld { line: number });
        }
        let is_tag = line.tags.iter().any(|(name, _)| name == TIME);
        if is_tag || line.fields.iter().any(|(name, _)| name == TIME) {
            let measurement = line.measurement.clone().into_owned();
            return self.report.refuse(|| Refusal::Name { line: number, measurement, is_tag });
        }
        let index = self.batch.place(&self.target.table(&line.measurement));
        let table = self.batch.at(index).table().clone();
        if !table.takes(line.tags.iter().map(|(name, _)| &**name)) {
            let measurement = line.measurement.clone().into_owned();
            return self.report.refuse(|| Refusal::Tags { line: number, measurement });
        }
        let shape = *self.tables.entry(table.id).or_insert_with(|| {
            self.shapes.push(Shape::new(index));
            let shape = self.shapes.len() - 1;
            self.names.insert(line.measurement.clone().into_owned(), (table.id, shape));
            shape
        });
        let shape = &mut self.shapes[shape];
        let written: Vec<Box<[u8]>> = line.fields.iter().map(|(name, _)| written(name)).collect();
        let new: Vec<_> = (written.iter().zip(&line.fields))
            .filter(|(written, (_, value))| {
                shape.find(written).is_none_or(|at| shape.fields[at].kind != kind(value))
            })
            .map(|(written, (name, value))| {
                (written, Column { name: (**name).into(), kind: kind(value) })
            })
            .collect();
        self.batch.fetch_columns(&table, new.iter().map(|(_, column)| &*column.name));
        if !self.may_change_types
            && let Some((column, known)) = conflict(&table, new.iter().map(|(_, column)| column))
        {
            return self.report.refuse(|| Refusal::Conflict {
                line: number,
                measurement: line.measurement.clone().into_owned(),
                field: column.name.to_string(),
                found: column.kind,
                known,
            });
        }
        let rows = self.batch.at(index);
        let cells_before = shape.cell_count();
        for (written, column) in new {
            let index = rows.column(&column.name, column.kind);
            shape.add(written, index, column.kind);
        }
        self.cells_left -= shape.cell_count() - cells_before;
        for (written, (_, value)) in written.iter().zip(&line.fields) {
            let Some(at) = shape.find(written) else { continue };
            rows.set(shape.fields[at].column, plain(value));
        }
        let series = rows.series(line.tags.iter().map(|(name, value)| (&**name, &**value)));
        rows.end(series, time);
        shape.rows += 1;
        self.cells_left -= shape.fields.len() as i64;
        self.report.taken += 1;
        let start = text.len() - text.trim_ascii_start().len();
        if let Some(end) = head::end(&text[start..]) {
            let (text, tags) = (&text[start..start + end], line.tags.len() as u32);
            let new = NewHead { text: 0..end, table: table.id, series, tags };
            self.heads.add(self.space, text, [new]);
        }
    }
}

/// Adds columns to a table, all or none. Returns the first whose type conflicts, with its existing type. For a table
/// with a write hook, the hook decides conflicts.
fn conflict<'c>(
    table: &Table,
    columns: impl Iterator<Item = &'c Column> + Clone,
) -> Option<(&'c Column, Kind)> {
    let known = table.schema.read();
    if columns.clone().all(|column| known.find(column).is_some()) {
        return None;
    }
    drop(known);
    // Two writers may add the same new field at once, and the second must see the first.
    let mut known = table.schema.write();
    let fits = |column: &Column| match known.logical_type(&column.name) {
        Some(LogicalType::Decimal(_)) => column.kind.is_number(),
        Some(_) => column.kind == Kind::Text,
        None => false,
    };
    let other = |column: &&'c Column| {
        known.find(column).is_none() && known.kind(&column.name).is_some() && !fits(column)
    };
    if let Some(column) = columns.clone().find(other).filter(|_| !table.is_watched()) {
        return Some((column, known.kind(&column.name)?));
    }
    columns.for_each(|column| {
        known.add(column);
    });
    None
}

/// A field's name as lines write it, with the `=`.
fn written(name: &str) -> Box<[u8]> {
    let mut written = Vec::with_capacity(name.len() + 1);
    for byte in name.bytes() {
        if matches!(byte, b',' | b'=' | b' ') {
            written.push(b'\\');
        }
        written.push(byte);
    }
    written.push(b'=');
    written.into()
}

fn kind(value: &FieldValue<'_>) -> Kind {
    plain(value).kind()
}

fn plain<'v>(value: &'v FieldValue<'_>) -> Value<'v> {
    match value {
        FieldValue::Float(value) => Value::Float(*value),
        FieldValue::Integer(value) => Value::Integer(*value),
        FieldValue::Unsigned(value) => Value::Unsigned(*value),
        FieldValue::Boolean(value) => Value::Boolean(*value),
        FieldValue::String(Cow::Borrowed(text)) => Value::Text(text),
        FieldValue::String(Cow::Owned(text)) => Value::Text(text),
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
        let (mut at, mut end) = (0, 0);
        while end < text.len() {
            end = (end + piece).min(text.len());
            at += lines.read(&text.as_bytes()[at..end], end == text.len());
        }
        assert_eq!(at, text.len());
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

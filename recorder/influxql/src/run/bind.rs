//! Binds the fields and tags that a query reads to the columns of one table.
//!
//! A plan refers to them by their index, called a `read`. Its tables may each have them at another
//! position, in another type, or not at all. A [`BoundTable`] hides that: it turns a chunk of the
//! table into one that has a column for each read, in the type that the plan expects.

use std::ops::RangeInclusive;

use indexmap::IndexSet;

use crate::plan::ColumnRead;
use crate::plan::input::ColumnKind;
use crate::source::{Cells, Chunk, Column, Summary, Table};
use crate::value::{FieldType, Value};

/// Where a table has one read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Binding {
    /// The table lacks it, or has it in a type that cannot be cast.
    Missing,
    /// An index into the table's tags.
    Tag(usize),
    /// `column` is an index into [`BoundTable::fields`], and so into the columns of scanned chunks.
    Field { column: usize, cast: Option<FieldType> },
}

/// A table with the bindings of everything that a query reads.
pub(crate) struct BoundTable<'t> {
    pub table: &'t dyn Table,
    /// The binding of each read.
    pub bindings: Vec<Binding>,
    /// The fields to scan, as indices into those of the table.
    pub fields: Vec<usize>,
    /// The reads are exactly `fields`, in their order and types, so chunks need no conversion.
    is_identity: bool,
    /// The table holds the rows of a subquery. Its columns and tags can stand in for each other,
    /// and its times are already checked.
    pub is_subquery: bool,
}

impl<'t> BoundTable<'t> {
    pub fn stored(table: &'t dyn Table, reads: &[ColumnRead]) -> Self {
        Self::new(table, reads, false)
    }

    pub fn subquery(table: &'t dyn Table, reads: &[ColumnRead]) -> Self {
        Self::new(table, reads, true)
    }

    fn new(table: &'t dyn Table, reads: &[ColumnRead], is_subquery: bool) -> Self {
        let mut fields = IndexSet::new();
        let bindings: Vec<Binding> =
            reads.iter().map(|read| bind(table, read, is_subquery, &mut fields)).collect();
        let is_identity = bindings
            .iter()
            .enumerate()
            .all(|(read, binding)| *binding == Binding::Field { column: read, cast: None });
        Self { table, bindings, fields: Vec::from_iter(fields), is_identity, is_subquery }
    }

    /// The table's summary of a field of a series, if it has one and the field needs no cast.
    pub fn summary(
        &self,
        series: usize,
        read: usize,
        times: &RangeInclusive<i64>,
    ) -> Option<Summary> {
        match self.bindings[read] {
            Binding::Field { column, cast: None } => {
                self.table.summary(series, self.fields[column], times)
            }
            _ => None,
        }
    }

    /// Converts a scanned chunk and lends it to `consume`. It cannot be returned, because its
    /// columns may borrow temporary buffers.
    pub fn with_chunk<R>(
        &self,
        series: usize,
        chunk: &Chunk<'_>,
        consume: impl FnOnce(&BoundChunk<'_>) -> R,
    ) -> R {
        let times = chunk.times;
        if self.is_identity {
            return consume(&BoundChunk { bound: self, series, times, columns: chunk.columns });
        }
        let buffers: Vec<_> =
            self.bindings.iter().map(|binding| self.convert(*binding, series, chunk)).collect();
        let columns: Vec<_> = buffers.iter().map(ColumnBuffer::column).collect();
        consume(&BoundChunk { bound: self, series, times, columns: &columns })
    }

    fn convert<'a>(
        &'a self,
        binding: Binding,
        series: usize,
        chunk: &Chunk<'a>,
    ) -> ColumnBuffer<'a> {
        match binding {
            Binding::Field { column, cast: None } => ColumnBuffer::Scanned(chunk.columns[column]),
            Binding::Field { column, cast: Some(to) } => {
                CastColumn::new(&chunk.columns[column], to)
                    .map_or(ColumnBuffer::Empty, ColumnBuffer::Cast)
            }
            // A tag of a subquery can be the argument of a function, which needs a column.
            Binding::Tag(tag) if self.is_subquery => {
                ColumnBuffer::RepeatedTag(vec![self.table.tag(series, tag); chunk.times.len()])
            }
            Binding::Tag(_) | Binding::Missing => ColumnBuffer::Empty,
        }
    }
}

/// Some rows of one series.
pub(crate) struct BoundChunk<'a> {
    pub bound: &'a BoundTable<'a>,
    pub series: usize,
    pub times: &'a [i64],
    /// A column for each read. That of a stored table's tag has no values: use [`Self::value`].
    pub columns: &'a [Column<'a>],
}

impl BoundChunk<'_> {
    /// The value of a field or tag. A missing tag is null, not an empty string.
    pub fn value(&self, read: usize, row: usize) -> Value {
        match self.bound.bindings[read] {
            Binding::Tag(tag) => match self.bound.table.tag(self.series, tag) {
                "" => Value::Null,
                text => Value::from(text),
            },
            _ => self.columns[read].get(row),
        }
    }
}

/// Finds a read in a table. If it is a field, that is added to `scanned_fields`.
fn bind(
    table: &dyn Table,
    read: &ColumnRead,
    is_subquery: bool,
    scanned_fields: &mut IndexSet<usize>,
) -> Binding {
    let wanted_type = match read.kind {
        Some(ColumnKind::Field(field_type)) => field_type,
        // A subquery that selects a tag returns it as a column of strings.
        Some(ColumnKind::Tag) if is_subquery => FieldType::String,
        Some(ColumnKind::Tag) => return bind_tag(table, &read.name),
        None => return Binding::Missing,
    };
    let Ok(field) = table.fields().binary_search_by(|field| field.name.cmp(&read.name)) else {
        return if is_subquery { bind_tag(table, &read.name) } else { Binding::Missing };
    };

    let stored_type = table.fields()[field].kind;
    let cast = if stored_type == wanted_type {
        None
    } else if stored_type.is_number() && wanted_type.is_number() {
        Some(wanted_type)
    } else {
        return Binding::Missing;
    };
    let (column, _) = scanned_fields.insert_full(field);
    Binding::Field { column, cast }
}

fn bind_tag(table: &dyn Table, name: &str) -> Binding {
    table.tags().iter().position(|tag| tag == name).map_or(Binding::Missing, Binding::Tag)
}

/// Holds what a column of a [`BoundChunk`] borrows.
enum ColumnBuffer<'a> {
    Empty,
    Scanned(Column<'a>),
    Cast(CastColumn),
    RepeatedTag(Vec<&'a str>),
}

impl ColumnBuffer<'_> {
    fn column(&self) -> Column<'_> {
        match self {
            Self::Empty => Column { cells: Cells::Nothing, valid: None },
            Self::Scanned(column) => *column,
            Self::Cast(cast) => cast.column(),
            Self::RepeatedTag(texts) => Column { cells: Cells::String(texts), valid: None },
        }
    }
}

/// A column cast to another type of number.
struct CastColumn {
    numbers: CastNumbers,
    valid: Option<Vec<bool>>,
}

impl CastColumn {
    fn new(column: &Column<'_>, to: FieldType) -> Option<Self> {
        let valid = match column.cells {
            // NaN counts as null, which an integer cannot express.
            Cells::Float(cells) => Some((0..cells.len()).map(|row| column.has(row)).collect()),
            _ => column.valid.map(<[bool]>::to_vec),
        };
        Some(Self { numbers: cast(&column.cells, to)?, valid })
    }

    fn column(&self) -> Column<'_> {
        Column { cells: self.numbers.cells(), valid: self.valid.as_deref() }
    }
}

/// Numbers cast to another type.
enum CastNumbers {
    Float(Vec<f64>),
    Integer(Vec<i64>),
    Unsigned(Vec<u64>),
}

impl CastNumbers {
    fn cells(&self) -> Cells<'_> {
        match self {
            Self::Float(numbers) => Cells::Float(numbers),
            Self::Integer(numbers) => Cells::Integer(numbers),
            Self::Unsigned(numbers) => Cells::Unsigned(numbers),
        }
    }
}

fn cast(cells: &Cells<'_>, to: FieldType) -> Option<CastNumbers> {
    Some(match (cells, to) {
        (Cells::Integer(cells), FieldType::Float) => {
            CastNumbers::Float(cells.iter().map(|cell| *cell as f64).collect())
        }
        (Cells::Unsigned(cells), FieldType::Float) => {
            CastNumbers::Float(cells.iter().map(|cell| *cell as f64).collect())
        }
        (Cells::Float(cells), FieldType::Integer) => {
            CastNumbers::Integer(cells.iter().map(|cell| *cell as i64).collect())
        }
        (Cells::Unsigned(cells), FieldType::Integer) => {
            CastNumbers::Integer(cells.iter().map(|cell| *cell as i64).collect())
        }
        (Cells::Float(cells), FieldType::Unsigned) => {
            CastNumbers::Unsigned(cells.iter().map(|cell| *cell as u64).collect())
        }
        (Cells::Integer(cells), FieldType::Unsigned) => {
            CastNumbers::Unsigned(cells.iter().map(|cell| *cell as u64).collect())
        }
        _ => return None,
    })
}

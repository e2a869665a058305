//! Binds a query's names and types to the columns of a table.

use std::ops::RangeInclusive;

use indexmap::IndexSet;

use crate::plan::Read;
use crate::plan::input::Kind;
use crate::source::{Cells, Chunk, Column, Summary, Table};
use crate::value::{FieldType, Value};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Binding {
    /// The table does not have it.
    Nothing,
    /// A tag's number.
    Tag(usize),
    /// A column of the chunks, and the type to cast it to.
    Field(usize, Option<FieldType>),
}

/// A table with the bindings of everything that a query reads.
pub(crate) struct BoundTable<'t> {
    pub table: &'t dyn Table,
    pub indices: Vec<Binding>,
    pub fields: Vec<usize>,
    /// Whether they are all that is read, in this order and in their own types.
    plain: bool,
    /// It holds the rows of a subquery: these may treat a column as a tag, and their times are already checked.
    pub inner: bool,
}

impl<'t> BoundTable<'t> {
    pub fn new(table: &'t dyn Table, reads: &[Read], inner: bool) -> Self {
        let mut fields = IndexSet::new();
        let indices: Vec<Binding> =
            reads.iter().map(|read| index(table, read, inner, &mut fields)).collect();
        let plain = (0..).zip(&indices).all(|(at, index)| *index == Binding::Field(at, None));
        Self { table, indices, fields: Vec::from_iter(fields), plain, inner }
    }

    /// The table's summary of a series.
    pub fn summary(
        &self,
        series: usize,
        read: usize,
        times: &RangeInclusive<i64>,
    ) -> Option<Summary> {
        match self.indices[read] {
            Binding::Field(at, None) => self.table.summary(series, self.fields[at], times),
            _ => None,
        }
    }

    /// Passes on a chunk with a column for everything that is read.
    pub fn rows<R>(
        &self,
        series: usize,
        chunk: &Chunk<'_>,
        take: impl FnOnce(&Rows<'_>) -> R,
    ) -> R {
        const NOTHING: Column<'static> = Column { cells: Cells::Nothing, valid: None };
        if self.plain {
            let columns = chunk.columns;
            return take(&Rows { bound: self, series, times: chunk.times, columns });
        }
        let numbers: Vec<Option<CastColumn>> = self
            .indices
            .iter()
            .map(|index| match index {
                Binding::Field(at, Some(to)) => CastColumn::of(&chunk.columns[*at], *to),
                _ => None,
            })
            .collect();
        // A tag of a subquery can be the argument of a function.
        let texts: Vec<Vec<&str>> = self
            .indices
            .iter()
            .map(|index| match index {
                Binding::Tag(tag) if self.inner => {
                    vec![self.table.tag(series, *tag); chunk.times.len()]
                }
                _ => Vec::new(),
            })
            .collect();
        let columns: Vec<Column<'_>> = self
            .indices
            .iter()
            .enumerate()
            .map(|(i, index)| match index {
                Binding::Field(at, None) => chunk.columns[*at],
                Binding::Field(_, Some(_)) => {
                    numbers[i].as_ref().map_or(NOTHING, CastColumn::column)
                }
                Binding::Tag(_) if self.inner => {
                    Column { cells: Cells::String(&texts[i]), valid: None }
                }
                _ => NOTHING,
            })
            .collect();
        take(&Rows { bound: self, series, times: chunk.times, columns: &columns })
    }
}

/// Some rows of one series.
pub(crate) struct Rows<'a> {
    pub bound: &'a BoundTable<'a>,
    pub series: usize,
    pub times: &'a [i64],
    /// For everything that is read; tags of stored tables have none.
    pub columns: &'a [Column<'a>],
}

impl Rows<'_> {
    /// The value of a field or tag. A missing tag is null, not an empty string.
    pub fn value(&self, read: usize, row: usize) -> Value {
        match self.bound.indices[read] {
            Binding::Tag(tag) => match self.bound.table.tag(self.series, tag) {
                "" => Value::Null,
                text => Value::from(text),
            },
            _ => self.columns[read].get(row),
        }
    }
}

fn index(table: &dyn Table, read: &Read, inner: bool, fields: &mut IndexSet<usize>) -> Binding {
    let tag = || {
        let tag = table.tags().iter().position(|tag| *tag == read.name);
        tag.map_or(Binding::Nothing, Binding::Tag)
    };
    let wanted = match read.kind {
        Some(Kind::Field(kind)) => kind,
        Some(Kind::Tag) if inner => FieldType::String,
        Some(Kind::Tag) => return tag(),
        None => return Binding::Nothing,
    };
    let found = table.fields().binary_search_by(|field| field.name.as_str().cmp(&read.name));
    let Ok(field) = found else { return if inner { tag() } else { Binding::Nothing } };
    let kind = table.fields()[field].kind;
    if kind != wanted && !(kind.is_number() && wanted.is_number()) {
        return Binding::Nothing;
    }
    let (at, _) = fields.insert_full(field);
    Binding::Field(at, (kind != wanted).then_some(wanted))
}

/// A column cast to another type of number.
struct CastColumn {
    numbers: Numbers,
    valid: Option<Vec<bool>>,
}

impl CastColumn {
    fn of(column: &Column<'_>, to: FieldType) -> Option<Self> {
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
enum Numbers {
    Float(Vec<f64>),
    Integer(Vec<i64>),
    Unsigned(Vec<u64>),
}

impl Numbers {
    fn cells(&self) -> Cells<'_> {
        match self {
            Self::Float(numbers) => Cells::Float(numbers),
            Self::Integer(numbers) => Cells::Integer(numbers),
            Self::Unsigned(numbers) => Cells::Unsigned(numbers),
        }
    }
}

fn cast(cells: &Cells<'_>, to: FieldType) -> Option<Numbers> {
    Some(match (cells, to) {
        (Cells::Integer(cells), FieldType::Float) => {
            Numbers::Float(cells.iter().map(|cell| *cell as f64).collect())
        }
        (Cells::Unsigned(cells), FieldType::Float) => {
            Numbers::Float(cells.iter().map(|cell| *cell as f64).collect())
        }
        (Cells::Float(cells), FieldType::Integer) => {
            Numbers::Integer(cells.iter().map(|cell| *cell as i64).collect())
        }
        (Cells::Unsigned(cells), FieldType::Integer) => {
            Numbers::Integer(cells.iter().map(|cell| *cell as i64).collect())
        }
        (Cells::Float(cells), FieldType::Unsigned) => {
            Numbers::Unsigned(cells.iter().map(|cell| *cell as u64).collect())
        }
        (Cells::Integer(cells), FieldType::Unsigned) => {
            Numbers::Unsigned(cells.iter().map(|cell| *cell as u64).collect())
        }
        _ => return None,
    })
}

//! Loads the wanted fields of one in-memory run, or of one block of a file.
//!
//! A field's cells are made from its stored columns: decimals and timestamps are *converted* to
//! floats and strings, and several columns are *widened* into one. A large block that is mostly
//! NULLs is loaded as *slices*, which are short ranges of rows with only the fields that they have.
//!
//! Throughout, `layer` is the index of a run or file in the view, and `block` is `None` for a run.

use std::ops::{Deref, Range};
use std::sync::Arc;

use super::{Layer, OnReadError, TableView};
use crate::cells::{Cells, Value};
use crate::error::TableError;
use crate::part::{BlockRows, PartTable};
use crate::pending::PendingCells;
use crate::run::sparse::{MAX_DENSE_COLUMNS, Slices, is_sparse};
use crate::schema::Field;

/// Up to this size a block is read whole even if it is sparse, since the cache keeps only whole
/// columns.
const MAX_UNSLICED_CELLS: usize = 1 << 20;

/// Cells that are borrowed from a run, or else decoded or computed.
#[derive(Clone, Debug)]
pub enum CellsRef<'a> {
    Borrowed(&'a Cells),
    Shared(Arc<Cells>),
}

impl Deref for CellsRef<'_> {
    type Target = Cells;

    fn deref(&self) -> &Cells {
        match self {
            Self::Borrowed(cells) => cells,
            Self::Shared(cells) => cells,
        }
    }
}

/// A run or a block whose wanted fields are loaded.
#[derive(Debug)]
pub struct LoadedRows<'a> {
    pub block: Option<usize>,
    /// The series and times of a block. This is `None` for a run, and for a block that is damaged.
    pub block_rows: Option<Arc<BlockRows>>,
    /// The slices cover all rows, in order. Only a sparse block has more than one slice.
    pub slices: Vec<Slice<'a>>,
}

/// The cells of consecutive rows of a run or block.
#[derive(Debug)]
pub struct Slice<'a> {
    pub rows: Range<usize>,
    /// The fields that it has, each with its index among the wanted ones. Their first cell is that
    /// of the first of `rows`.
    pub cells: Vec<(u32, CellsRef<'a>)>,
}

impl<'a> LoadedRows<'a> {
    /// The slices that overlap `rows`, each with the rows of the overlap.
    pub fn slices_of(
        &self,
        rows: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = (&Slice<'a>, Range<usize>)> {
        let first = self.slices.partition_point(|slice| slice.rows.end <= rows.start);
        let end = self.slices.partition_point(|slice| slice.rows.start < rows.end);
        self.slices[first..end].iter().map(move |slice| {
            (slice, rows.start.max(slice.rows.start)..rows.end.min(slice.rows.end))
        })
    }
}

impl Slice<'_> {
    /// Translates rows of the run or block to indices into the slice's cells.
    pub fn cells_of(&self, rows: &Range<usize>) -> Range<usize> {
        rows.start - self.rows.start..rows.end - self.rows.start
    }
}

impl TableView {
    /// The cells of one column of a run or block, as they are stored.
    pub(super) fn column(
        &self,
        layer: usize,
        block: Option<usize>,
        number: u32,
        on_error: &mut OnReadError<'_>,
    ) -> Result<Option<CellsRef<'_>>, TableError> {
        Ok(match (&self.layers[layer], block) {
            (Layer::Run(run), _) => run.column(number).map(CellsRef::Borrowed),
            (Layer::Part(part), Some(block)) => {
                skip_damage(part.cells(block, number), on_error)?.map(CellsRef::Shared)
            }
            (Layer::Part(_), None) => None,
        })
    }

    /// The cells of some fields in a run or block.
    pub(super) fn slices(
        &self,
        layer: usize,
        block: Option<usize>,
        fields: &[usize],
        on_error: &mut OnReadError<'_>,
    ) -> Result<Vec<Slice<'_>>, TableError> {
        let row_count = match (&self.layers[layer], block) {
            (Layer::Part(part), Some(block)) if self.needs_slices(part, block, fields) => {
                return self.sparse_slices(part, block, fields, on_error);
            }
            (Layer::Part(part), Some(block)) => part.block_len(block) as usize,
            (Layer::Part(_), None) => 0,
            (Layer::Run(run), _) => run.len(),
        };

        let mut cells = Vec::new();
        for (index, field) in (0..).zip(fields) {
            let mut read_column = |number| self.column(layer, block, number, on_error);
            if let Some(field_cells) = self.field_cells(self.field(*field), &mut read_column)? {
                cells.push((index, field_cells));
            }
        }
        Ok(vec![Slice { rows: 0..row_count, cells }])
    }

    /// Makes the cells of a field from those of its columns.
    fn field_cells<'a>(
        &self,
        field: &Field,
        read_column: &mut dyn FnMut(u32) -> Result<Option<CellsRef<'a>>, TableError>,
    ) -> Result<Option<CellsRef<'a>>, TableError> {
        if let [number] = field.columns[..] {
            return Ok(read_column(number)?.map(|cells| self.converted(field, number, cells)));
        }

        let mut columns = Vec::new();
        for &number in &field.columns {
            if let Some(cells) = read_column(number)? {
                columns.push(self.converted(field, number, cells));
            }
        }
        Ok(widen(field, columns))
    }

    fn converted<'a>(&self, field: &Field, column: u32, stored: CellsRef<'a>) -> CellsRef<'a> {
        match self.conversion(field, column) {
            Some(conversion) => CellsRef::Shared(Arc::new(conversion.apply(&stored))),
            None => stored,
        }
    }

    /// Whether these fields would take much memory in a block, mostly for NULLs.
    fn needs_slices(&self, part: &PartTable, block: usize, fields: &[usize]) -> bool {
        if fields.len() <= MAX_DENSE_COLUMNS {
            return false;
        }
        let mut columns = 0;
        let mut values = 0;
        for number in fields.iter().flat_map(|field| &self.field(*field).columns) {
            let count = part.value_count(block, *number);
            columns += usize::from(count > 0);
            values += count;
        }
        let rows = part.block_len(block) as usize;
        rows * columns > MAX_UNSLICED_CELLS && is_sparse(rows, columns, values)
    }

    /// Reads a block without ever having a cell for each of its rows and fields.
    fn sparse_slices(
        &self,
        part: &PartTable,
        block: usize,
        fields: &[usize],
        on_error: &mut OnReadError<'_>,
    ) -> Result<Vec<Slice<'_>>, TableError> {
        let mut columns = Vec::new();
        for (index, field) in (0..).zip(fields) {
            if let Some(values) = self.field_values(part, block, self.field(*field), on_error)? {
                columns.push((index, values));
            }
        }

        // Slices are found by the position of their rows, so these need neither a series nor a
        // time.
        let row_count = part.block_len(block) as usize;
        let runs = Slices::in_order(vec![0; row_count], vec![0; row_count], columns);
        let mut slices = Vec::new();
        let mut start = 0;
        for run in runs {
            let rows = start..start + run.len();
            start = rows.end;
            let cells = run.columns.into_iter();
            let cells = cells.map(|(index, cells)| (index, CellsRef::Shared(Arc::new(cells))));
            slices.push(Slice { rows, cells: cells.collect() });
        }
        Ok(slices)
    }

    /// The values of a field in a block, without its NULLs.
    fn field_values(
        &self,
        part: &PartTable,
        block: usize,
        field: &Field,
        on_error: &mut OnReadError<'_>,
    ) -> Result<Option<PendingCells>, TableError> {
        let mut values_of = |number| skip_damage(part.values(block, number), on_error);
        if let [only_column] = field.columns[..]
            && self.conversion(field, only_column).is_none()
        {
            return values_of(only_column);
        }

        // Conversions and widening work on whole columns, of which those of one field take little
        // memory.
        let row_count = part.block_len(block) as usize;
        let cells = self.field_cells(field, &mut |number| {
            let values = values_of(number)?;
            Ok(values.map(|values| CellsRef::Shared(Arc::new(values.into_dense(row_count)))))
        })?;
        Ok(cells.map(|cells| {
            let mut values = PendingCells::new(cells.kind());
            values.append(0, &cells, 0..row_count);
            values
        }))
    }
}

/// Treats an unreadable column as missing, if `on_error` lets the read continue.
fn skip_damage<T>(
    column: Result<Option<T>, TableError>,
    on_error: &mut OnReadError<'_>,
) -> Result<Option<T>, TableError> {
    match column {
        Ok(column) => Ok(column),
        Err(error) => {
            on_error(error)?;
            Ok(None)
        }
    }
}

/// Widens the columns of a field into one. The last one with a value wins.
fn widen<'a>(field: &Field, mut columns: Vec<CellsRef<'a>>) -> Option<CellsRef<'a>> {
    if columns.len() < 2 && columns.iter().all(|cells| cells.kind() == field.kind) {
        return columns.pop();
    }
    let rows = columns[0].len();
    let newest = |row: usize| columns.iter().rev().find_map(|cells| cells.get(row));
    // Only numbers share a field, which then has floats, or strings of several logical types.
    let mut wide = Cells::with_capacity(field.kind, rows);
    for row in 0..rows {
        match newest(row) {
            Some(value @ (Value::Float(_) | Value::Text(_))) => wide.push(value),
            Some(Value::Integer(value)) => wide.push(Value::Float(value as f64)),
            Some(Value::Unsigned(value)) => wide.push(Value::Float(value as f64)),
            _ => wide.fill_to(row + 1),
        }
    }
    Some(CellsRef::Shared(Arc::new(wide)))
}

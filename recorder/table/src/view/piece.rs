//! Reads the fields of one run or block.

use std::ops::{Deref, Range};
use std::sync::Arc;

use super::{Fail, Layer, TableView};
use crate::cells::{Cells, Value};
use crate::error::TableError;
use crate::part::{BlockRows, PartTable};
use crate::pending::PendingCells;
use crate::run::sparse::{MAX_DENSE_COLUMNS, Slices, is_sparse};
use crate::schema::Field;

/// Up to this size a block is read whole even if it is sparse, since the cache keeps only whole columns.
const MAX_UNSLICED_CELLS: usize = 1 << 20;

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

/// A run, or a block that is open.
#[derive(Debug)]
pub struct Open<'a> {
    pub block: Option<usize>,
    pub rows: Option<Arc<BlockRows>>,
    /// All its rows, in order. Only a sparse block has more than one slice.
    pub slices: Vec<Slice<'a>>,
}

/// The cells of consecutive rows of a run or block.
#[derive(Debug)]
pub struct Slice<'a> {
    pub rows: Range<usize>,
    /// The fields that it has, each with its index among the wanted ones. Their first cell is that of the first of `rows`.
    pub cells: Vec<(u32, CellsRef<'a>)>,
}

impl<'a> Open<'a> {
    /// The slices that have some of these rows, each with those that it has.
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
    /// The indices in its cells of some rows of the run or block.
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
        fail: &mut Fail<'_>,
    ) -> Result<Option<CellsRef<'_>>, TableError> {
        Ok(match (&self.layers[layer], block) {
            (Layer::Run(run), _) => run.column(number).map(CellsRef::Borrowed),
            (Layer::Part(part), Some(block)) => match part.cells(block, number) {
                Ok(cells) => cells.map(CellsRef::Shared),
                Err(error) => {
                    fail(error)?;
                    None
                }
            },
            (Layer::Part(_), None) => None,
        })
    }

    /// The cells of some fields in a run or block.
    pub(super) fn slices(
        &self,
        layer: usize,
        block: Option<usize>,
        fields: &[usize],
        fail: &mut Fail<'_>,
    ) -> Result<Vec<Slice<'_>>, TableError> {
        let row_count = match (&self.layers[layer], block) {
            (Layer::Part(part), Some(block)) if self.needs_slices(part, block, fields) => {
                return self.sparse_slices(part, block, fields, fail);
            }
            (Layer::Part(part), Some(block)) => part.block_len(block) as usize,
            (Layer::Part(_), None) => 0,
            (Layer::Run(run), _) => run.len(),
        };
        let mut cells = Vec::new();
        for (index, field) in (0..).zip(fields) {
            let mut column = |number| self.column(layer, block, number, fail);
            let own = self.field_cells(self.field(*field), &mut column)?;
            cells.extend(own.map(|own| (index, own)));
        }
        Ok(vec![Slice { rows: 0..row_count, cells }])
    }

    /// Makes the cells of a field from those of its columns.
    fn field_cells<'a>(
        &self,
        field: &Field,
        read_column: &mut dyn FnMut(u32) -> Result<Option<CellsRef<'a>>, TableError>,
    ) -> Result<Option<CellsRef<'a>>, TableError> {
        let mut column = |number: u32| {
            Ok(read_column(number)?.map(|cells| match self.conversion(field, number) {
                Some(conversion) => CellsRef::Shared(Arc::new(conversion.apply(&cells))),
                None => cells,
            }))
        };
        if let [one] = field.columns[..] {
            return column(one);
        }
        let all = field.columns.iter().map(|number| column(*number));
        let all = all.collect::<Result<Vec<_>, _>>()?;
        Ok(widen(field, all.into_iter().flatten().collect()))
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
        fail: &mut Fail<'_>,
    ) -> Result<Vec<Slice<'_>>, TableError> {
        let mut columns = Vec::new();
        for (index, field) in (0..).zip(fields) {
            let values = self.field_values(part, block, self.field(*field), fail)?;
            columns.extend(values.map(|values| (index, values)));
        }
        // Slices are found by the position of their rows, so these need neither a series nor a time.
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
        fail: &mut Fail<'_>,
    ) -> Result<Option<PendingCells>, TableError> {
        let mut values_of =
            |number| part.values(block, number).or_else(|error| fail(error).map(|()| None));
        if let [one] = field.columns[..]
            && self.conversion(field, one).is_none()
        {
            return values_of(one);
        }
        // Conversions and widening work on whole columns, of which those of one field take little memory.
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

//! Reads the fields of one run or block.

use std::ops::Deref;
use std::sync::Arc;

use super::{Fail, Layer, TableView};
use crate::cells::{Cells, Value};
use crate::error::TableError;
use crate::part::BlockRows;
use crate::schema::Field;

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
    /// One for each wanted field.
    pub cells: Vec<Option<CellsRef<'a>>>,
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

    pub(super) fn cells(
        &self,
        layer: usize,
        block: Option<usize>,
        fields: &[usize],
        fail: &mut Fail<'_>,
    ) -> Result<Vec<Option<CellsRef<'_>>>, TableError> {
        let field = |field: &usize| {
            let field = self.field(*field);
            let mut column = |number: u32| {
                let cells = self.column(layer, block, number, fail)?;
                Ok(cells.map(|cells| match self.conversion(field, number) {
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
        };
        fields.iter().map(field).collect()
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

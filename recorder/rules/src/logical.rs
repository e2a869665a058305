//! Rules see decimals as floats, and timestamps and lists as strings. A column whose values they leave alone is stored as it came,
//! also under a new name.

use std::sync::Arc;

use tidewire_table::{Cells, Column};

use crate::rows::Rows;

/// The columns of some rows that have a logical type.
pub(crate) struct LogicalColumns(Vec<Replaced>);

/// A column as it came, and the cells that rules see in its place.
struct Replaced {
    column: Column,
    stored: Arc<Cells>,
    shown: Arc<Cells>,
}

impl LogicalColumns {
    /// Replaces them by plain columns.
    pub fn take(rows: &mut Rows) -> Self {
        let typed: Vec<_> =
            rows.columns.extract_if(.., |(column, _)| column.has_logical_type()).collect();
        let mut all = Vec::new();
        for (column, stored) in typed {
            let shown = column.field_cells(&stored).map_or_else(|| stored.clone(), Arc::new);
            let plain = Column { name: column.field().into(), kind: column.field_kind() };
            rows.columns.push((plain.clone(), shown.clone()));
            rows.replace(rows.columns.len() - 1, plain, shown.clone());
            all.push(Replaced { column, stored, shown });
        }
        Self(all)
    }

    pub fn restore(self, rows: &mut Rows) {
        for replaced in self.0 {
            let mut columns = rows.columns.iter_mut();
            if let Some((column, cells)) = columns.find(|it| replaced.is_unchanged_in(&it.0, &it.1))
            {
                let values = Arc::unwrap_or_clone(replaced.stored).values;
                *column = replaced.column.renamed(&column.name);
                *cells = Cells { values, valid: cells.valid.clone() }.into();
            }
        }
    }
}

impl Replaced {
    /// Whether a column has the values that the rules were given, or some of them.
    fn is_unchanged_in(&self, column: &Column, cells: &Arc<Cells>) -> bool {
        if column.kind != self.column.field_kind() {
            return false;
        }
        let is_same = |row| cells.get(row).is_none_or(|value| Some(value) == self.shown.get(row));
        Arc::ptr_eq(cells, &self.shown)
            || *column.name == *self.column.field() && (0..cells.len()).all(is_same)
    }
}

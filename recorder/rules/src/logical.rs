//! Hides *logical types* from rules, which see decimals as floats, and timestamps and lists as
//! strings.
//!
//! A column whose values the rules leave alone is stored as it came, also under a new name.

use std::sync::Arc;

use tidewire_table::{Cells, Column};

use crate::rows::{RuleColumn, RuleRows};

/// The columns with a logical type that were taken out of some rows.
pub(crate) struct LogicalColumns(Vec<HiddenColumn>);

struct HiddenColumn {
    original: RuleColumn,
    /// The cells that rules see in its place.
    shown: Arc<Cells>,
}

impl LogicalColumns {
    /// Replaces each column that has a logical type with a plain one.
    pub fn take(rows: &mut RuleRows) -> Self {
        let originals: Vec<_> =
            rows.columns.extract_if(.., |column| column.header.has_logical_type()).collect();
        let mut hidden = Vec::new();
        for original in originals {
            let RuleColumn { header, cells } = &original;
            let shown = match header.field_cells(cells) {
                Some(converted) => Arc::new(converted),
                None => cells.clone(),
            };
            let plain = Column { name: header.field().into(), kind: header.field_kind() };
            rows.add_column(plain, shown.clone());
            hidden.push(HiddenColumn { original, shown });
        }
        Self(hidden)
    }

    /// Puts back the original of each column whose values are unchanged.
    pub fn restore(self, rows: &mut RuleRows) {
        for hidden in self.0 {
            let unchanged = rows.columns.iter_mut().find(|column| hidden.is_unchanged_in(column));
            let Some(column) = unchanged else { continue };

            // The column keeps its new name, and values that a rule has cleared stay null.
            let values = Arc::unwrap_or_clone(hidden.original.cells).values;
            column.header = hidden.original.header.renamed(column.name());
            column.cells = Arc::new(Cells { values, valid: column.cells.valid.clone() });
        }
    }
}

impl HiddenColumn {
    /// Whether a column has the values that the rules were given, or some of them.
    fn is_unchanged_in(&self, column: &RuleColumn) -> bool {
        let original = &self.original.header;
        if column.kind() != original.field_kind() {
            return false;
        }
        // A column that was at most renamed still shares its cells.
        let cells = &column.cells;
        if Arc::ptr_eq(cells, &self.shown) {
            return true;
        }

        let is_same_or_cleared =
            |row| cells.get(row).is_none_or(|value| Some(value) == self.shown.get(row));
        column.name() == original.field() && (0..cells.len()).all(is_same_or_cleared)
    }
}

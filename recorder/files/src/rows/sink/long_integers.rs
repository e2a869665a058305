//! Finds the long integers, such as ids, that go into a field of floats.
//!
//! They are stored as they are, but queries read such a field as floats, and round them.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidewire_store::{Kind, Rows, TableName};
use tidewire_table::cast::{cast_to_scalar, cast_to_text};

use super::RowSink;

/// The first such integer of each table and field.
pub type LongIntegers = BTreeMap<(TableName, Arc<str>), String>;

impl RowSink<'_> {
    pub(super) fn find_long_integers(&mut self, rows: &Rows) {
        for (index, column) in rows.columns().enumerate() {
            if !matches!(column.kind, Kind::Integer | Kind::Unsigned) {
                continue;
            }
            let mut values = (0..rows.places().len()).filter_map(|row| rows.get(index, row));
            let Some(long) = values.find(|value| cast_to_scalar(*value, Kind::Float).is_none())
            else {
                continue;
            };

            let schema = rows.table().schema.read();
            let mut same_field = schema.columns().iter().filter(|other| other.name == column.name);
            if same_field.any(|other| other.kind == Kind::Float) {
                let place = (rows.table().name.clone(), column.name.clone());
                self.long_integers.entry(place).or_insert_with(|| cast_to_text(long));
            }
        }
    }

    pub(super) fn long_integer_notes(&self) -> impl Iterator<Item = String> {
        self.long_integers.iter().map(|((table, field), example)| {
            let title = self.title(table);
            format!(
                "`{field}` holds floats in table `{title}`, so queries round `{example}`; \
                 `--exact '{field}'` keeps all digits, if the first file has it too. {}",
                self.reimport_hint(&title)
            )
        })
    }
}

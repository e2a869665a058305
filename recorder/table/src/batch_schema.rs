//! Which columns of its table a batch uses.
//!
//! A column has a *number* in the table's schema, and an *index* in the batch. A batch of a wide
//! table may have thousands of columns with a few values each. Locking the schema and copying a
//! name for each would then cost more than reading the values, so such a batch takes a *snapshot*
//! of the table's columns, and refers to that.

use std::sync::Arc;

use crate::schema::{Column, Schema};

/// The names and kinds of the columns of one table in a batch.
#[derive(Debug, Default)]
pub(crate) struct BatchSchema {
    /// The columns, by index.
    entries: Vec<ColumnRef>,
    /// The index of each column number that the batch uses.
    indices: Vec<Option<u32>>,
    /// The table's columns by number, without those that were added after the snapshot.
    snapshot: Option<Arc<Vec<Column>>>,
    /// The index of the arrival numbers, which the rows of an event table have.
    arrival_index: Option<usize>,
}

#[derive(Debug)]
pub(crate) enum ColumnRef {
    Owned(Column),
    /// The column of this number in the snapshot.
    InSnapshot(u32),
}

impl BatchSchema {
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// The column at an index, which must be less than [`Self::len`].
    pub fn column(&self, index: usize) -> &Column {
        match &self.entries[index] {
            ColumnRef::Owned(column) => column,
            ColumnRef::InSnapshot(number) => &self.snapshot()[*number as usize],
        }
    }

    pub fn index_of(&self, number: u32) -> Option<usize> {
        let index = (*self.indices.get(number as usize)?)?;
        Some(index as usize)
    }

    pub fn arrival_index(&self) -> Option<usize> {
        self.arrival_index
    }

    /// The table's columns by number. There are none before [`Self::take_snapshot`].
    pub fn snapshot(&self) -> &[Column] {
        self.snapshot.as_ref().map_or(&[], |columns| columns)
    }

    /// Takes the snapshot, unless there is one. The schema copies its columns once if it grows while
    /// that is held, so a narrow batch is better off without.
    pub fn take_snapshot(&mut self, schema: &Schema) {
        self.snapshot.get_or_insert_with(|| schema.shared_columns());
    }

    pub fn reserve(&mut self, columns: usize) {
        self.entries.reserve(columns);
    }

    /// Adds a column that the batch lacks, and returns its index.
    #[inline]
    pub fn push(&mut self, number: u32, column: ColumnRef) -> usize {
        let index = self.entries.len();
        self.entries.push(column);
        if self.column(index).is_arrival() {
            self.arrival_index = Some(index);
        }

        if self.indices.len() <= number as usize {
            self.indices.resize((number as usize + 1).next_power_of_two(), None);
        }
        self.indices[number as usize] = Some(index as u32);
        index
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crate::{Batch, Kind, Registry, TableName, Value};

    #[test]
    fn a_wide_batch_knows_the_columns_from_before_and_after_its_snapshot() {
        let registry = Arc::new(Registry::default());
        let table = TableName::new("scans");
        let names: Vec<String> = (0..1000).map(|field| format!("v{field}")).collect();
        let mut other_batch = Batch::new(registry.clone());
        let mut batch = Batch::new(registry);
        let rows = batch.rows(&table);

        for half in names.chunks(500) {
            for name in half {
                other_batch.rows(&table).column(name, Kind::Text);
            }
            for name in half {
                let (column, _) = rows.existing_column(name).unwrap();
                assert_eq!(rows.column(name, Kind::Text), column);
                rows.set(column, Value::Text(name));
            }
        }
        rows.end(rows.series([]), 1);
        assert_eq!(rows.existing_column("v1000"), None);
        assert!(rows.columns().map(|column| &*column.name).eq(&names));

        let (_, run) = batch.into_runs().remove(0);
        for (number, name) in (0..).zip(&names) {
            assert_eq!(run.column(number).unwrap().get(0), Some(Value::Text(name)));
        }
    }
}

//! Hands the rows of *watched* tables to a write hook, such as the rules, before they are stored.
//!
//! A batch collects those rows in separate tables, so they do not change the real schema. The hook
//! takes them out with [`Batch::release`], works on them as [`Columns`], and puts the result back
//! with [`Rows::extend`].

use std::fmt;
use std::sync::Arc;

use crate::batch::{Batch, Rows};
use crate::cells::Cells;
use crate::name::TableName;
use crate::registry::Table;
use crate::schema::Column;

/// A predicate on table names.
pub(crate) struct TableFilter(Box<dyn Fn(&TableName) -> bool + Send + Sync>);

impl TableFilter {
    pub fn new(predicate: impl Fn(&TableName) -> bool + Send + Sync + 'static) -> Self {
        Self(Box::new(predicate))
    }

    pub fn matches(&self, name: &TableName) -> bool {
        (self.0)(name)
    }
}

impl fmt::Debug for TableFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Watch")
    }
}

/// The rows of one table, in order of arrival.
#[derive(Clone, Debug)]
pub struct Columns {
    pub table: Arc<Table>,
    /// The number of each row's series.
    pub series: Vec<u32>,
    /// Nanoseconds since 1970.
    pub times: Vec<i64>,
    /// Each column has a cell for each row.
    pub columns: Vec<(Column, Cells)>,
}

impl Batch {
    /// Removes and returns the rows of watched tables. Later rows of this batch go to the real
    /// tables.
    ///
    /// ```
    /// use std::sync::Arc;
    /// use tidewire_table::{Batch, Kind, Registry, TableName, Value};
    ///
    /// let registry = Arc::new(Registry::default());
    /// let tide = TableName::new("tide");
    /// registry.watch(|table| table.name == "tide");
    /// let mut batch = Batch::new(registry);
    /// let rows = batch.rows(&tide);
    /// let pier = rows.series([("gauge", "pier")]);
    /// let level = rows.column("level", Kind::Float);
    /// rows.set(level, Value::Float(1.5));
    /// rows.end(pier, 7);
    ///
    /// for rows in batch.release() {
    ///     let rows = rows.into_columns();
    ///     let into = batch.rows(&tide);
    ///     let pier = into.series([("gauge", "pier")]);
    ///     into.extend(&[pier], rows.times, rows.columns);
    /// }
    /// assert_eq!((batch.len(), batch.release().len()), (1, 0));
    /// ```
    pub fn release(&mut self) -> Vec<Rows> {
        self.is_released = true;
        if !self.tables.iter().any(|rows| rows.table().is_watched()) {
            return Vec::new();
        }

        let tables = std::mem::take(&mut self.tables).into_iter();
        let (watched, others) = tables.partition(|rows| rows.table().is_watched());
        self.tables = others;
        self.reindex_tables();
        watched
    }
}

impl Rows {
    /// The rows that have ended, as columns.
    pub fn into_columns(mut self) -> Columns {
        self.cancel();
        self.finish_decimals();
        let mut columns = Vec::with_capacity(self.columns.len());
        for (index, pending) in self.columns.into_iter().enumerate() {
            if !pending.cells.is_empty() {
                let column = self.schema.column(index).clone();
                columns.push((column, pending.cells.into_dense(self.times.len())));
            }
        }
        Columns { table: self.table, series: self.series, times: self.times, columns }
    }

    /// Appends whole columns, each with one cell for each row. `series` are numbers from
    /// [`Rows::series`].
    pub fn extend(&mut self, series: &[u32], times: Vec<i64>, columns: Vec<(Column, Cells)>) {
        self.cancel();
        let first_row = self.times.len();
        for (Column { name, kind }, cells) in columns {
            let index = self.column(&name, kind);
            let target = &mut self.columns[index].cells;
            if first_row == 0 && target.is_empty() {
                // The first rows are moved, not copied.
                *target = cells.into();
            } else if target.stored().len() == first_row {
                // The column has a cell for each earlier row, so the new ones are copied at once.
                target.make_dense().extend(&cells, 0..times.len());
            } else {
                // The column has gaps, and takes the values one by one without filling those.
                target.append(first_row, &cells, 0..times.len());
            }
        }

        self.series.extend_from_slice(series);
        if first_row == 0 { self.times = times } else { self.times.extend(times) }
    }
}

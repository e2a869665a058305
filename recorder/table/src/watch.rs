//! Staged rows, which a write hook inspects before they are stored.

use std::fmt;
use std::sync::Arc;

use crate::batch::{Batch, Rows};
use crate::cells::Cells;
use crate::name::TableName;
use crate::registry::Table;
use crate::schema::Column;

/// A predicate on table names.
pub(crate) struct Watch(pub Box<dyn Fn(&TableName) -> bool + Send + Sync>);

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Watch")
    }
}

#[derive(Clone, Debug)]
pub struct Columns {
    pub table: Arc<Table>,
    /// The number of each row's series.
    pub series: Vec<u32>,
    /// Nanoseconds since 1970.
    pub times: Vec<i64>,
    /// Each has a cell for each row.
    pub columns: Vec<(Column, Cells)>,
}

impl Batch {
    /// Removes and returns the rows of watched tables. Later rows of this batch are not staged.
    ///
    /// ```
    /// use std::sync::Arc;
    /// use tidewire_table::{Batch, Kind, Registry, TableName, Value};
    ///
    /// let (registry, tide) = (Arc::new(Registry::default()), TableName::new("tide"));
    /// registry.watch(|table| table.name == "tide");
    /// let mut batch = Batch::new(registry);
    /// let rows = batch.rows(&tide);
    /// let (pier, level) = (rows.series([("gauge", "pier")]), rows.column("level", Kind::Float));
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
        let all = std::mem::take(&mut self.tables).into_iter();
        let (watched, own) = all.partition(|rows| rows.table().is_watched());
        self.tables = own;
        let names = self.tables.iter().map(|rows| rows.table().name.clone());
        self.names = names.zip(0..).collect();
        watched
    }
}

impl Rows {
    /// The rows that have ended, as columns.
    pub fn into_columns(mut self) -> Columns {
        self.cancel();
        self.finish_decimals();
        let Self { table, series, times, columns, .. } = self;
        let columns = columns.into_iter().filter(|pending| !pending.cells.is_empty());
        let columns =
            columns.map(|pending| (pending.column, pending.cells.into_dense(times.len())));
        let columns = columns.collect();
        Columns { table, series, times, columns }
    }

    /// Appends whole columns, each with one cell for each row. `series` are numbers from [`Rows::series`].
    pub fn extend(&mut self, series: &[u32], times: Vec<i64>, columns: Vec<(Column, Cells)>) {
        self.cancel();
        let before = self.times.len();
        for (Column { name, kind }, cells) in columns {
            let place = self.column(&name, kind);
            let own = &mut self.columns[place].cells;
            if before == 0 && own.is_empty() {
                *own = cells.into();
            } else if own.stored().len() == before {
                own.dense().extend(&cells, 0..times.len());
            } else {
                own.append(before, &cells, 0..times.len());
            }
        }
        self.series.extend_from_slice(series);
        if before == 0 { self.times = times } else { self.times.extend(times) }
    }
}

//! Rows on their way in.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::cells::{Cells, Kind, Value};
use crate::name::TableName;
use crate::registry::{Registry, Table};
use crate::run::Run;
use crate::schema::Column;
use crate::watch::Watch;

/// With more tables than that, looking at each of them takes longer than a hash.
const FEW: usize = 16;

/// Rows of any tables that are written together: all of them or none.
///
/// ```
/// use std::sync::Arc;
/// use tidewire_table::{Batch, Registry, TableName, Value};
///
/// let mut batch = Batch::new(Arc::new(Registry::default()));
/// let rows = batch.rows(&TableName::new("weather"));
/// let (oslo, temperature) = (rows.series([("city", "oslo")]), rows.column("temperature", Value::Float(0.0).kind()));
/// rows.set(temperature, Value::Float(21.5));
/// rows.end(oslo, 1_700_000_000_000_000_000);
/// assert_eq!(batch.len(), 1);
/// ```
#[derive(Debug)]
pub struct Batch {
    registry: Arc<Registry>,
    pub(crate) tables: Vec<Rows>,
    /// Their places.
    pub(crate) names: HashMap<TableName, usize>,
    /// Nobody looks at its rows any more.
    pub(crate) is_released: bool,
    /// The tables that it may write, if not all.
    allowed: Option<Watch>,
    is_dry_run: bool,
}

/// Rows of one table on their way in, column by column.
#[derive(Debug)]
pub struct Rows {
    pub(crate) table: Arc<Table>,
    pub(crate) series: Vec<u32>,
    pub(crate) times: Vec<i64>,
    pub(crate) columns: Vec<(Column, u32, Cells)>,
    /// Places by number in the table's schema.
    places: HashMap<u32, usize>,
    /// The place that was asked for last.
    latest: usize,
}

impl Batch {
    /// Rows for the tables of a registry.
    pub fn new(registry: Arc<Registry>) -> Self {
        let (tables, names) = Default::default();
        Self { registry, tables, names, is_released: false, allowed: None, is_dry_run: false }
    }

    /// Takes rows of the allowed tables only. Other rows go to scratch tables, so that they change no schema and learn nothing of
    /// one. [`Batch::take_refused`] counts them.
    ///
    /// ```
    /// use std::sync::Arc;
    /// use tidewire_table::{Batch, Registry, TableName};
    ///
    /// let (registry, pay) = (Arc::new(Registry::default()), TableName::new("pay"));
    /// let mut batch = Batch::new(registry.clone()).restrict(|table| table.name == "cpu");
    /// let rows = batch.rows(&pay);
    /// rows.end(rows.series([("who", "a")]), 1);
    /// assert_eq!(batch.take_refused(), [(pay.clone(), 1)]);
    /// assert!(batch.is_empty() && registry.find(&pay).is_none());
    /// ```
    pub fn restrict(self, allowed: impl Fn(&TableName) -> bool + Send + Sync + 'static) -> Self {
        Self { allowed: Some(Watch(Box::new(allowed))), ..self }
    }

    /// Checks rows against the tables' schemas, but changes none and stores no row.
    pub fn dry_run(self) -> Self {
        Self { is_dry_run: true, ..self }
    }

    /// Removes the rows that [`Batch::restrict`] does not allow, and returns their number for each table. That ends the restriction,
    /// and the [places](Batch::place) of tables change.
    pub fn take_refused(&mut self) -> Vec<(TableName, usize)> {
        let Some(Watch(allowed)) = self.allowed.take() else { return Vec::new() };
        let refused = self.tables.extract_if(.., |rows| !allowed(&rows.table.name));
        let refused = refused.map(|rows| (rows.table.name.clone(), rows.times.len()));
        let refused = refused.filter(|(_, rows)| *rows > 0).collect();
        self.names = self.tables.iter().map(|rows| rows.table.name.clone()).zip(0..).collect();
        refused
    }

    fn table(&self, name: &TableName) -> Arc<Table> {
        if self.allowed.as_ref().is_some_and(|allowed| !allowed.0(name)) {
            return self.registry.scratch(name).into();
        }
        if self.is_dry_run {
            return self.registry.scratch_copy(name).into();
        }
        let watched = (!self.is_released).then(|| self.registry.watched(name)).flatten();
        watched.unwrap_or_else(|| self.registry.table(name))
    }

    /// The rows of a table.
    pub fn rows(&mut self, name: &TableName) -> &mut Rows {
        let at = self.place(name);
        &mut self.tables[at]
    }

    /// The place of a table's rows, for [`Batch::at`].
    pub fn place(&mut self, name: &TableName) -> usize {
        let known = match self.tables.len() {
            ..=FEW => self.tables.iter().position(|rows| rows.table.name == *name),
            _ => self.names.get(name).copied(),
        };
        known.unwrap_or_else(|| {
            self.tables.push(Rows::new(self.table(name)));
            self.names.insert(name.clone(), self.tables.len() - 1);
            self.tables.len() - 1
        })
    }

    /// The rows of the table at a place.
    #[inline]
    pub fn at(&mut self, place: usize) -> &mut Rows {
        &mut self.tables[place]
    }

    /// The tables that have rows: how many, and their first and last time.
    pub fn extents(&self) -> impl Iterator<Item = (&TableName, usize, RangeInclusive<i64>)> {
        self.tables.iter().filter_map(|rows| {
            let (first, last) = (rows.times.iter().min()?, rows.times.iter().max()?);
            Some((&rows.table.name, rows.times.len(), *first..=*last))
        })
    }

    /// The rows of each table.
    pub fn tables(&self) -> &[Rows] {
        &self.tables
    }

    /// Rows in all tables.
    pub fn len(&self) -> usize {
        self.tables.iter().map(|rows| rows.times.len()).sum()
    }

    /// Whether there are no rows.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Takes out the rows of tables that are not to be written, and tells how many there were of each.
    pub fn retain(&mut self, mut keep: impl FnMut(&TableName) -> bool) -> Vec<(TableName, usize)> {
        let mut gone = Vec::new();
        for rows in &mut self.tables {
            if !rows.times.is_empty() && !keep(&rows.table.name) {
                gone.push((rows.table.name.clone(), rows.times.len()));
                *rows = Rows::new(rows.table.clone());
            }
        }
        gone
    }

    /// The rows of each table in order.
    pub fn into_runs(self) -> Vec<(Arc<Table>, Run)> {
        let some = self
            .tables
            .into_iter()
            .filter(|rows| !rows.times.is_empty() && !rows.table.is_scratch());
        some.map(|rows| (rows.table.clone(), rows.into_run())).collect()
    }
}

impl Rows {
    fn new(table: Arc<Table>) -> Self {
        Self {
            table,
            series: Vec::new(),
            times: Vec::new(),
            columns: Vec::new(),
            places: HashMap::new(),
            latest: 0,
        }
    }

    /// The table.
    pub fn table(&self) -> &Arc<Table> {
        &self.table
    }

    /// The series and the time of each row.
    pub fn places(&self) -> impl ExactSizeIterator<Item = (u32, i64)> {
        self.series.iter().copied().zip(self.times.iter().copied())
    }

    /// The value of a row in a column.
    pub fn get(&self, column: usize, row: usize) -> Option<Value<'_>> {
        let cells = self.columns.get(column).map(|(.., cells)| cells)?;
        if row < cells.len() { cells.get(row) } else { None }
    }

    /// The number of a series.
    pub fn series<'a>(&self, tags: impl IntoIterator<Item = (&'a str, &'a str)> + Clone) -> u32 {
        self.table.number(tags)
    }

    /// The place of a column in these rows, for [`Rows::set`].
    pub fn column(&mut self, name: &str, kind: Kind) -> usize {
        // Most often they are asked for in the same order again and again.
        for place in [self.latest + 1, 0] {
            let column = self.columns.get(place).map(|(column, ..)| column);
            if column.is_some_and(|column| *column.name == *name && column.kind == kind) {
                self.latest = place;
                return place;
            }
        }
        let column = Column { name: name.into(), kind };
        let number = self.table.column(&column);
        let columns = &mut self.columns;
        self.latest = *self.places.entry(number).or_insert_with(|| {
            columns.push((column, number, Cells::new(kind)));
            columns.len() - 1
        });
        self.latest
    }

    /// The columns so far, in the order of their places.
    pub fn columns(&self) -> impl ExactSizeIterator<Item = &Column> {
        self.columns.iter().map(|(column, ..)| column)
    }

    /// Gives the row that comes next a value, which must be of the column's kind. The last one
    /// counts.
    #[inline(always)]
    pub fn set(&mut self, column: usize, value: Value<'_>) {
        let row = self.times.len();
        let cells = &mut self.columns[column].2;
        if !cells.append(row, value) {
            cells.put(row, value);
        }
    }

    /// Ends a row, which may have no values.
    #[inline]
    pub fn end(&mut self, series: u32, time: i64) {
        self.series.push(series);
        self.times.push(time);
    }

    /// Takes back what a column was given since the last row ended.
    #[inline]
    pub fn unset(&mut self, column: usize) {
        let row = self.times.len();
        self.columns[column].2.truncate(row);
    }

    /// Takes back what was set since the last row ended.
    pub fn cancel(&mut self) {
        let rows = self.times.len();
        self.columns.iter_mut().for_each(|(.., cells)| cells.truncate(rows));
    }

    fn into_run(mut self) -> Run {
        self.cancel();
        let rows = self.times.len();
        let mut columns: Vec<(u32, Cells)> = Vec::with_capacity(self.columns.len());
        for (_, number, mut cells) in self.columns {
            if !cells.is_empty() {
                cells.fill_to(rows);
                columns.push((number, cells));
            }
        }
        columns.sort_unstable_by_key(|(number, _)| *number);
        let fields = || self.table.schema.read().field_of_columns();
        Run::sorted(&self.series, self.times, columns, fields)
    }
}

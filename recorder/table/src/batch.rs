//! A write batch: rows that are collected column by column.

use std::ops::RangeInclusive;
use std::sync::Arc;

use hashbrown::HashMap;
use tidewire_text::Decimal;

use crate::cells::{Kind, Value};
use crate::decimal::{DecimalOverflow, DecimalType, PendingDecimals};
use crate::name::TableName;
use crate::pending::PendingColumn;
use crate::registry::{Registry, Table};
use crate::run::{Run, SortedRuns, UnsortedRows};
use crate::schema::Column;
use crate::watch::Watch;

/// With more tables than this, a hash lookup is faster than a linear search.
const MAX_LINEAR_SEARCH: usize = 16;

/// Rows of any tables that are written atomically.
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
    /// The index of each table in `tables`.
    pub(crate) names: HashMap<TableName, usize>,
    /// The write hook has seen its rows: see [`Batch::release`].
    pub(crate) is_released: bool,
    /// The tables that it may write, if not all.
    allowed: Option<Watch>,
    is_dry_run: bool,
    remote_columns: Option<RemoteColumns>,
}

type FindColumns = dyn Fn(&TableName, &[&str]) -> Vec<Column> + Send + Sync;

struct RemoteColumns(Box<FindColumns>);

impl std::fmt::Debug for RemoteColumns {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("RemoteColumns")
    }
}

/// The rows of one table in a batch.
#[derive(Debug)]
pub struct Rows {
    pub(crate) table: Arc<Table>,
    pub(crate) series: Vec<u32>,
    pub(crate) times: Vec<i64>,
    pub(crate) columns: Vec<PendingColumn>,
    decimals: Vec<PendingDecimals>,
    /// The index in `columns` of each column number of the schema.
    places: Vec<Option<u32>>,
    /// The index that was requested last.
    latest: usize,
}

impl Batch {
    pub fn new(registry: Arc<Registry>) -> Self {
        let (tables, names, allowed, remote_columns) = Default::default();
        Self {
            registry,
            tables,
            names,
            is_released: false,
            allowed,
            is_dry_run: false,
            remote_columns,
        }
    }

    /// Accepts rows of the allowed tables only. Other rows go to scratch tables, so that they neither change nor reveal a schema.
    /// [`Batch::take_refused`] counts them.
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

    /// Sets how [`Batch::fetch_columns`] finds the columns that other recorders have for some fields of a table.
    pub fn with_remote_columns(
        self,
        find: impl Fn(&TableName, &[&str]) -> Vec<Column> + Send + Sync + 'static,
    ) -> Self {
        Self { remote_columns: Some(RemoteColumns(Box::new(find))), ..self }
    }

    pub(crate) fn has_remote_columns(&self) -> bool {
        self.remote_columns.is_some()
    }

    /// Adds to one of its tables the columns that other recorders have for those of some fields that it lacks.
    pub fn fetch_columns<'a>(&self, table: &Table, fields: impl Iterator<Item = &'a str>) {
        let Some(RemoteColumns(find)) = &self.remote_columns else { return };
        if table.is_watched() || self.allowed.as_ref().is_some_and(|it| !it.0(&table.name)) {
            return;
        }
        let new: Vec<&str> = fields.filter(|it| table.schema.read().kind(it).is_none()).collect();
        if !new.is_empty() {
            for column in find(&table.name, &new) {
                table.column(&column);
            }
        }
    }

    /// Removes the rows that [`Batch::restrict`] does not allow, and returns their count for each table. This ends the restriction, and
    /// changes the [indices](Batch::place) of tables.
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

    pub fn rows(&mut self, name: &TableName) -> &mut Rows {
        let at = self.place(name);
        &mut self.tables[at]
    }

    /// The index of a table, for [`Batch::at`].
    pub fn place(&mut self, name: &TableName) -> usize {
        let known = match self.tables.len() {
            ..=MAX_LINEAR_SEARCH => self.tables.iter().position(|rows| rows.table.name == *name),
            _ => self.names.get(name).copied(),
        };
        known.unwrap_or_else(|| {
            self.tables.push(Rows::new(self.table(name)));
            self.names.insert(name.clone(), self.tables.len() - 1);
            self.tables.len() - 1
        })
    }

    #[inline]
    pub fn at(&mut self, place: usize) -> &mut Rows {
        &mut self.tables[place]
    }

    /// The row count and time range of each table that has rows.
    pub fn extents(&self) -> impl Iterator<Item = (&TableName, usize, RangeInclusive<i64>)> {
        self.tables.iter().filter_map(|rows| {
            let (first, last) = (rows.times.iter().min()?, rows.times.iter().max()?);
            Some((&rows.table.name, rows.times.len(), *first..=*last))
        })
    }

    pub fn tables(&self) -> &[Rows] {
        &self.tables
    }

    /// The rows of each table, with their decimals in columns. Indices from [`Rows::decimal_column`] are then invalid.
    pub fn finished_tables(&mut self) -> &mut [Rows] {
        self.tables.iter_mut().for_each(Rows::finish_decimals);
        &mut self.tables
    }

    pub fn len(&self) -> usize {
        self.tables.iter().map(|rows| rows.times.len()).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Removes the rows of the tables that `keep` rejects, and returns their count for each table.
    pub fn retain(&mut self, mut keep: impl FnMut(&TableName) -> bool) -> Vec<(TableName, usize)> {
        let mut removed = Vec::new();
        for rows in &mut self.tables {
            if !rows.times.is_empty() && !keep(&rows.table.name) {
                removed.push((rows.table.name.clone(), rows.times.len()));
                *rows = Rows::new(rows.table.clone());
            }
        }
        removed
    }

    /// The rows of each table, sorted. A table whose rows have few of its many columns each has several runs, which share no row.
    pub fn into_runs(self) -> Vec<(Arc<Table>, Run)> {
        let some = self
            .tables
            .into_iter()
            .filter(|rows| !rows.times.is_empty() && !rows.table.is_scratch());
        let mut runs = Vec::new();
        for rows in some {
            let table = rows.table.clone();
            runs.extend(rows.into_runs().map(|run| (table.clone(), run)));
        }
        runs
    }
}

impl Rows {
    fn new(table: Arc<Table>) -> Self {
        Self {
            table,
            series: Vec::new(),
            times: Vec::new(),
            columns: Vec::new(),
            decimals: Vec::new(),
            places: Vec::new(),
            latest: 0,
        }
    }

    pub fn table(&self) -> &Arc<Table> {
        &self.table
    }

    /// The series and the time of each row.
    pub fn places(&self) -> impl ExactSizeIterator<Item = (u32, i64)> {
        self.series.iter().copied().zip(self.times.iter().copied())
    }

    pub fn get(&self, column: usize, row: usize) -> Option<Value<'_>> {
        self.columns.get(column)?.cells.get(row)
    }

    pub fn series<'a>(&self, tags: impl IntoIterator<Item = (&'a str, &'a str)> + Clone) -> u32 {
        self.table.number(tags)
    }

    /// The index of a column, for [`Rows::set`].
    pub fn column(&mut self, name: &str, kind: Kind) -> usize {
        // Callers usually request the columns in the same order for each row.
        for place in [self.latest + 1, 0] {
            let column = self.columns.get(place).map(|pending| &pending.column);
            if column.is_some_and(|column| *column.name == *name && column.kind == kind) {
                self.latest = place;
                return place;
            }
        }
        let schema = self.table.schema.read();
        let known = schema.number_of(name, kind);
        let column = match known {
            Some(number) => schema.columns()[number as usize].clone(),
            None => Column { name: name.into(), kind },
        };
        drop(schema);
        let number = known.unwrap_or_else(|| self.table.column(&column));
        self.place_of(column, number)
    }

    /// The index and the kind of a column with this name, if the table has one. Unlike [`Rows::column`], it never changes the schema.
    #[doc(hidden)]
    pub fn existing_column(&mut self, name: &str) -> Option<(usize, Kind)> {
        let schema = self.table.schema.read();
        // Fields usually come in the order in which they were created, which saves the lookup.
        let next = self.columns.last().map_or(0, |last| last.number + 1);
        let is_next =
            schema.columns().get(next as usize).is_some_and(|column| *column.name == *name);
        let number = if is_next { next } else { schema.first_named(name)? };
        let column = schema.columns()[number as usize].clone();
        drop(schema);
        let kind = column.kind;
        Some((self.place_of(column, number), kind))
    }

    fn place_of(&mut self, column: Column, number: u32) -> usize {
        if self.places.len() <= number as usize {
            self.places.resize((number as usize + 1).next_power_of_two(), None);
        }
        let place = self.places[number as usize].get_or_insert_with(|| {
            self.columns.push(PendingColumn::new(column, number));
            self.columns.len() as u32 - 1
        });
        self.latest = *place as usize;
        self.latest
    }

    /// The index of a decimal field, for [`Rows::set_decimal`]. Its type is widened for the values.
    pub fn decimal_column(&mut self, name: &str, ty: DecimalType) -> usize {
        self.decimals.iter().position(|it| *it.field == *name).unwrap_or_else(|| {
            let stored = self.table.schema.read().decimal(name);
            self.decimals.push(PendingDecimals::new(name, ty, stored));
            self.decimals.len() - 1
        })
    }

    /// Sets a decimal of the current row.
    ///
    /// # Errors
    /// No type has room for it and the field's other values.
    pub fn set_decimal(&mut self, column: usize, value: Decimal) -> Result<(), DecimalOverflow> {
        self.decimals[column].put(self.times.len(), value)
    }

    /// Moves the decimals of the rows that have ended into columns.
    pub(crate) fn finish_decimals(&mut self) {
        let rows = self.times.len();
        for (column, cells) in
            std::mem::take(&mut self.decimals).into_iter().filter_map(|it| it.finish(rows))
        {
            let place = self.column(&column.name, column.kind);
            let own = self.columns[place].cells.dense();
            if own.is_empty() {
                *own = cells;
            } else {
                own.extend(&cells, own.len().min(rows)..rows);
            }
        }
    }

    /// The columns so far, by index.
    pub fn columns(&self) -> impl ExactSizeIterator<Item = &Column> {
        self.columns.iter().map(|pending| &pending.column)
    }

    /// Sets a value of the current row, replacing an earlier one. It must be of the column's kind.
    #[inline(always)]
    pub fn set(&mut self, column: usize, value: Value<'_>) {
        let row = self.times.len();
        self.columns[column].cells.set(row, value);
    }

    /// Ends a row, which may have no values.
    #[inline]
    pub fn end(&mut self, series: u32, time: i64) {
        self.series.push(series);
        self.times.push(time);
    }

    /// Clears one value of the current row.
    #[inline]
    pub fn unset(&mut self, column: usize) {
        let row = self.times.len();
        self.columns[column].cells.truncate(row);
    }

    /// Clears all values of the current row.
    pub fn cancel(&mut self) {
        let rows = self.times.len();
        self.columns.iter_mut().for_each(|column| column.cells.truncate(rows));
        self.decimals.iter_mut().for_each(|it| it.truncate(rows));
    }

    fn into_runs(mut self) -> SortedRuns {
        self.cancel();
        self.finish_decimals();
        self.columns.retain(|column| !column.cells.is_empty());
        self.columns.sort_unstable_by_key(|column| column.number);
        let fields = || self.table.schema.read().field_of_columns();
        let arrivals = if self.table.is_events() {
            self.columns.iter().position(|pending| pending.column.is_arrival())
        } else {
            None
        };
        let columns = self.columns.into_iter().map(|pending| (pending.number, pending.cells));
        let rows =
            UnsortedRows { series: self.series, times: self.times, columns: columns.collect() };
        rows.sorted(arrivals, fields)
    }
}

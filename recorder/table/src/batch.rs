//! A write batch collects rows in columns, until they are sorted and stored together.
//!
//! A writer takes the [`Rows`] of a table from its [`Batch`], sets the values of the *current row*,
//! and ends that row with its series and time.
//!
//! A column has a *number* in the table's schema, which all batches share, and an *index* in the
//! batch, which lists only the columns that it uses.

use std::ops::RangeInclusive;
use std::sync::Arc;

use hashbrown::HashMap;
use tidewire_text::Decimal;

use crate::batch_schema::{BatchSchema, ColumnRef};
use crate::cells::{Kind, Value};
use crate::decimal::{DecimalOverflow, DecimalType, PendingDecimals};
use crate::name::TableName;
use crate::pending::{PendingCells, PendingColumn};
use crate::registry::{Registry, Table};
use crate::run::{Run, SortedRuns, UnsortedRows};
use crate::schema::Column;
use crate::watch::TableFilter;

/// With more tables than this, a hash lookup is faster than a linear search.
const MAX_LINEAR_SEARCH: usize = 16;

/// From so many columns on, a batch reserves room for the rest of its table's columns.
const MANY_COLUMNS: usize = 256;

/// It reserves room for at most so many times the columns that it has, so that its memory stays in
/// proportion to the request.
const MAX_COLUMN_GROWTH: usize = 8;

/// Rows of any tables that are written atomically.
///
/// ```
/// use std::sync::Arc;
/// use tidewire_table::{Batch, Registry, TableName, Value};
///
/// let mut batch = Batch::new(Arc::new(Registry::default()));
/// let rows = batch.rows(&TableName::new("weather"));
/// let oslo = rows.series([("city", "oslo")]);
/// let temperature = rows.column("temperature", Value::Float(0.0).kind());
/// rows.set(temperature, Value::Float(21.5));
/// rows.end(oslo, 1_700_000_000_000_000_000);
/// assert_eq!(batch.len(), 1);
/// ```
#[derive(Debug)]
pub struct Batch {
    registry: Arc<Registry>,
    pub(crate) tables: Vec<Rows>,
    /// The index of each table in `tables`.
    table_indices: HashMap<TableName, usize>,
    /// Whether the write hook has taken its rows. Later rows bypass it: see [`Batch::release`].
    pub(crate) is_released: bool,
    /// The tables that the batch may write. `None` allows all.
    allowed: Option<TableFilter>,
    is_dry_run: bool,
    remote_columns: Option<RemoteColumns>,
}

type FindColumns = dyn Fn(&TableName, &[&str]) -> Vec<Column> + Send + Sync;

/// Asks other recorders which columns they have for some fields of a table.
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
    /// The series number of each ended row.
    pub(crate) series: Vec<u32>,
    /// The time of each ended row. The length is therefore the index of the current row.
    pub(crate) times: Vec<i64>,
    pub(crate) columns: Vec<PendingColumn>,
    /// Decimals wait here until all rows are in, because their values determine their column.
    pub(crate) decimals: Vec<PendingDecimals>,
    /// The name and the kind of each of `columns`.
    pub(crate) schema: BatchSchema,
    /// The index of the column that was requested last, from which the next request is guessed.
    last_requested: usize,
}

impl Batch {
    pub fn new(registry: Arc<Registry>) -> Self {
        Self {
            registry,
            tables: Vec::new(),
            table_indices: HashMap::new(),
            is_released: false,
            allowed: None,
            is_dry_run: false,
            remote_columns: None,
        }
    }

    /// Accepts rows of the allowed tables only. Other rows go to scratch tables, so that they
    /// neither change nor reveal a schema. [`Batch::take_refused`] counts them.
    ///
    /// ```
    /// use std::sync::Arc;
    /// use tidewire_table::{Batch, Registry, TableName};
    ///
    /// let registry = Arc::new(Registry::default());
    /// let pay = TableName::new("pay");
    /// let mut batch = Batch::new(registry.clone()).restrict(|table| table.name == "cpu");
    /// let rows = batch.rows(&pay);
    /// rows.end(rows.series([("who", "a")]), 1);
    /// assert_eq!(batch.take_refused(), [(pay.clone(), 1)]);
    /// assert!(batch.is_empty() && registry.find(&pay).is_none());
    /// ```
    pub fn restrict(self, allowed: impl Fn(&TableName) -> bool + Send + Sync + 'static) -> Self {
        Self { allowed: Some(TableFilter::new(allowed)), ..self }
    }

    /// Checks rows against the tables' schemas, but changes none and stores no row.
    pub fn dry_run(self) -> Self {
        Self { is_dry_run: true, ..self }
    }

    /// Sets how [`Batch::fetch_columns`] finds the columns that other recorders have for some
    /// fields of a table.
    pub fn with_remote_columns(
        self,
        find: impl Fn(&TableName, &[&str]) -> Vec<Column> + Send + Sync + 'static,
    ) -> Self {
        Self { remote_columns: Some(RemoteColumns(Box::new(find))), ..self }
    }

    pub(crate) fn has_remote_columns(&self) -> bool {
        self.remote_columns.is_some()
    }

    /// Asks other recorders about the `fields` that `table` lacks, and adds the columns that they
    /// have. Does nothing without [`Batch::with_remote_columns`].
    pub fn fetch_columns<'a>(&self, table: &Table, fields: impl Iterator<Item = &'a str>) {
        let Some(RemoteColumns(find)) = &self.remote_columns else { return };
        if table.is_watched() || table.admits_nothing || self.refuses(&table.name) {
            return;
        }

        let unknown: Vec<&str> =
            fields.filter(|field| table.schema.read().kind(field).is_none()).collect();
        if unknown.is_empty() {
            return;
        }
        for column in find(&table.name, &unknown) {
            table.column(&column);
        }
    }

    fn refuses(&self, name: &TableName) -> bool {
        self.allowed.as_ref().is_some_and(|allowed| !allowed.matches(name))
    }

    /// Removes the rows that [`Batch::restrict`] does not allow, and returns their count for each
    /// table. This ends the restriction, and changes the [indices](Batch::place) of tables.
    pub fn take_refused(&mut self) -> Vec<(TableName, usize)> {
        let Some(allowed) = self.allowed.take() else { return Vec::new() };
        let mut refused = Vec::new();
        for rows in self.tables.extract_if(.., |rows| !allowed.matches(&rows.table.name)) {
            if !rows.times.is_empty() {
                refused.push((rows.table.name.clone(), rows.times.len()));
            }
        }
        self.reindex_tables();
        refused
    }

    /// Rebuilds `table_indices` after tables were removed.
    pub(crate) fn reindex_tables(&mut self) {
        self.table_indices =
            self.tables.iter().map(|rows| rows.table.name.clone()).zip(0..).collect();
    }

    /// Chooses the table that takes the rows written under a name: a scratch table, whose rows are
    /// discarded, a watched one, whose rows go to the write hook, or the real one.
    fn destination(&self, name: &TableName) -> Arc<Table> {
        if self.refuses(name) {
            return self.registry.scratch(name).into();
        }
        if self.is_dry_run {
            return self.registry.scratch_copy(name).into();
        }
        if !self.is_released
            && let Some(watched) = self.registry.watched(name)
        {
            return watched;
        }
        self.registry.table(name)
    }

    /// The rows of a table, which is added to the batch if it is missing.
    pub fn rows(&mut self, name: &TableName) -> &mut Rows {
        let index = self.place(name);
        &mut self.tables[index]
    }

    /// The index of a table, which is added to the batch if it is missing.
    pub fn place(&mut self, name: &TableName) -> usize {
        self.index_of(name).unwrap_or_else(|| self.add_table(self.destination(name)))
    }

    /// Like [`Batch::place`], for a writer that names its tables freely, and lets the table
    /// [admit](Table::admit) each row. If the memory has no room for a new table, none is created,
    /// and the index is that of a table which admits nothing.
    #[doc(hidden)]
    pub fn place_if_room(&mut self, name: &TableName) -> usize {
        if let Some(index) = self.index_of(name) {
            return index;
        }
        if self.refuses(name) || self.registry.has_room_for(name) {
            return self.add_table(self.destination(name));
        }

        // All such names share one table, under a name that no writer can give.
        let no_name = TableName::new("");
        let known = self.index_of(&no_name);
        known.unwrap_or_else(|| self.add_table(self.registry.refusing_table(&no_name).into()))
    }

    /// The rows at [`Batch::place_if_room`].
    #[doc(hidden)]
    pub fn rows_if_room(&mut self, name: &TableName) -> &mut Rows {
        let index = self.place_if_room(name);
        &mut self.tables[index]
    }

    #[inline]
    fn index_of(&self, name: &TableName) -> Option<usize> {
        if self.tables.len() <= MAX_LINEAR_SEARCH {
            self.tables.iter().position(|rows| rows.table.name == *name)
        } else {
            self.table_indices.get(name).copied()
        }
    }

    fn add_table(&mut self, table: Arc<Table>) -> usize {
        let index = self.tables.len();
        self.table_indices.insert(table.name.clone(), index);
        self.tables.push(Rows::new(table));
        index
    }

    /// The rows of a table by its index from [`Batch::place`], which saves looking up its name.
    #[inline]
    pub fn at(&mut self, index: usize) -> &mut Rows {
        &mut self.tables[index]
    }

    /// The row count and time range of each table that has rows.
    pub fn extents(&self) -> impl Iterator<Item = (&TableName, usize, RangeInclusive<i64>)> {
        self.tables.iter().filter_map(|rows| {
            let first = rows.times.iter().min()?;
            let last = rows.times.iter().max()?;
            Some((&rows.table.name, rows.times.len(), *first..=*last))
        })
    }

    pub fn tables(&self) -> &[Rows] {
        &self.tables
    }

    /// The rows of each table, with their decimals in columns. Indices from
    /// [`Rows::decimal_column`] are then invalid.
    pub fn finished_tables(&mut self) -> &mut [Rows] {
        self.tables.iter_mut().for_each(Rows::finish_decimals);
        &mut self.tables
    }

    /// The number of ended rows in all tables.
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

    /// Sorts the rows of each table into a run. Sparse rows, which each have few of many columns,
    /// become several runs that share no row.
    pub fn into_runs(self) -> Vec<(Arc<Table>, Run)> {
        let mut runs = Vec::new();
        for rows in self.tables {
            if rows.times.is_empty() || rows.table.is_scratch() {
                continue;
            }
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
            schema: BatchSchema::default(),
            last_requested: 0,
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

    /// The number of the series with these tags, for [`Rows::end`]. A missing series is created.
    pub fn series<'a>(&self, tags: impl IntoIterator<Item = (&'a str, &'a str)> + Clone) -> u32 {
        self.table.number(tags)
    }

    /// The index of a column, for [`Rows::set`]. A missing column is added to the table's schema.
    pub fn column(&mut self, name: &str, kind: Kind) -> usize {
        // Callers usually request the columns in the same order for each row.
        for index in [self.last_requested + 1, 0] {
            let column = (index < self.schema.len()).then(|| self.schema.column(index));
            if column.is_some_and(|column| *column.name == *name && column.kind == kind) {
                self.last_requested = index;
                return index;
            }
        }

        if let Some((number, next_kind)) = self.next_in_snapshot(name)
            && next_kind == kind
        {
            return self.find_or_add_column(number, ColumnRef::InSnapshot(number));
        }

        let schema = self.table.schema.read();
        let known = schema.number_of(name, kind);
        let column = match known {
            Some(number) => schema.columns()[number as usize].clone(),
            None => Column { name: name.into(), kind },
        };
        // Adding a column takes the write lock.
        drop(schema);
        let number = known.unwrap_or_else(|| self.table.column(&column));
        self.find_or_add_column(number, ColumnRef::Owned(column))
    }

    /// The index and the kind of a column with this name, if the table has one. Unlike
    /// [`Rows::column`], it never changes the schema.
    #[doc(hidden)]
    pub fn existing_column(&mut self, name: &str) -> Option<(usize, Kind)> {
        if let Some((number, kind)) = self.next_in_snapshot(name) {
            return Some((self.find_or_add_column(number, ColumnRef::InSnapshot(number)), kind));
        }

        let schema = self.table.schema.read();
        let next = self.next_number();
        let is_next =
            schema.columns().get(next as usize).is_some_and(|column| *column.name == *name);
        let number = if is_next { next } else { schema.first_named(name)? };
        let column = schema.columns()[number as usize].clone();
        drop(schema);
        let kind = column.kind;
        Some((self.find_or_add_column(number, ColumnRef::Owned(column)), kind))
    }

    /// The column that the batch will probably add next. Fields usually come in the order in which
    /// they were created, and a right guess saves a lookup.
    fn next_number(&self) -> u32 {
        self.columns.last().map_or(0, |last| last.number + 1)
    }

    /// The number and the kind of that column, if a wide batch's snapshot has it under this name.
    #[inline]
    fn next_in_snapshot(&self, name: &str) -> Option<(u32, Kind)> {
        let number = self.next_number();
        let column = self.schema.snapshot().get(number as usize)?;
        (*column.name == *name).then_some((number, column.kind))
    }

    /// The index of the schema's column `number`, which is added to the batch if it is missing.
    fn find_or_add_column(&mut self, number: u32, column: ColumnRef) -> usize {
        self.last_requested = match self.schema.index_of(number) {
            Some(index) => index,
            None => self.add_column(number, column),
        };
        self.last_requested
    }

    fn add_column(&mut self, number: u32, column: ColumnRef) -> usize {
        let index = self.schema.push(number, column);
        if index >= MANY_COLUMNS && index == self.columns.capacity() {
            self.prepare_for_more_columns();
        }
        let cells = PendingCells::new(self.schema.column(index).kind);
        self.columns.push(PendingColumn { number, cells });
        index
    }

    /// A batch that has many of its table's columns will probably use the others too. Making room
    /// for them by doubling would copy megabytes.
    #[cold]
    fn prepare_for_more_columns(&mut self) {
        self.schema.take_snapshot(&self.table.schema.read());
        let used = self.columns.len();
        let unused = self.schema.snapshot().len().saturating_sub(used);
        let expected = unused.min(MAX_COLUMN_GROWTH * used);
        self.columns.reserve(expected);
        self.schema.reserve(expected);
    }

    /// The index of a decimal field, for [`Rows::set_decimal`]. The type `ty` is widened as far as
    /// the values need.
    pub fn decimal_column(&mut self, name: &str, ty: DecimalType) -> usize {
        if let Some(index) = self.decimals.iter().position(|pending| *pending.field == *name) {
            return index;
        }
        let stored = self.table.schema.read().decimal(name);
        self.decimals.push(PendingDecimals::new(name, ty, stored));
        self.decimals.len() - 1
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
        let row_count = self.times.len();
        for decimals in std::mem::take(&mut self.decimals) {
            let Some((column, cells)) = decimals.finish(row_count) else { continue };
            let index = self.column(&column.name, column.kind);
            let target = self.columns[index].cells.make_dense();
            if target.is_empty() {
                *target = cells;
            } else {
                // `cells` begins at row 0, so the rows that the column already has are skipped.
                target.extend(&cells, target.len().min(row_count)..row_count);
            }
        }
    }

    /// The columns so far, by index.
    pub fn columns(&self) -> impl ExactSizeIterator<Item = &Column> {
        (0..self.schema.len()).map(|index| self.schema.column(index))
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
        let ended_rows = self.times.len();
        self.columns.iter_mut().for_each(|column| column.cells.truncate(ended_rows));
        self.decimals.iter_mut().for_each(|decimals| decimals.truncate(ended_rows));
    }

    fn into_runs(mut self) -> SortedRuns {
        // A row that was begun but not ended does not count.
        self.cancel();
        self.finish_decimals();
        let arrival_number = match self.schema.arrival_index() {
            Some(index) if self.table.is_events() => Some(self.columns[index].number),
            _ => None,
        };

        let filled = self.columns.into_iter().filter(|pending| !pending.cells.is_empty());
        let mut columns: Vec<_> = filled.map(|pending| (pending.number, pending.cells)).collect();
        columns.sort_unstable_by_key(|(number, _)| *number);
        let arrival_index = arrival_number
            .and_then(|arrival| columns.iter().position(|(number, _)| *number == arrival));

        let field_of_columns = || self.table.schema.read().field_of_columns();
        let rows = UnsortedRows { series: self.series, times: self.times, columns };
        rows.sorted(arrival_index, field_of_columns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_writer_leaves_no_table_behind_once_the_memory_is_full() {
        let registry = Arc::new(Registry::default());
        let mut name_count = 0;
        // Each table uses up as much as a small table may.
        while registry.has_room_for(&TableName::new("new")) {
            name_count += 1;
            registry.table(&TableName::new(format!("t{name_count}"))).charge_series(32 << 10);
        }

        let mut batch = Batch::new(registry.clone());
        for name in ["new", "newer"] {
            let table = batch.rows_if_room(&TableName::new(name)).table();
            assert!(table.admit([].into_iter()).is_err());
            assert!(table.admit_fields(["v"].into_iter()).is_err());
        }

        assert_eq!(batch.tables().len(), 1);
        assert_eq!(registry.tables().len(), name_count);
        assert_eq!(batch.rows_if_room(&TableName::new("t1")).table().name.name, "t1");
        assert!(!batch.rows(&TableName::new("recovered")).table().is_scratch());
    }
}

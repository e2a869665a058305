//! Writes the rows of a file to the tables of a store, in batches.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};
use std::path::Path;

use tidewire_store::{Batch, Kind, Piece, Store, TableName, TableView, Value, Want};

use super::conflicts::Conflicts;
use super::error::Abort;
use super::import_log::ImportLog;
use super::rejects::RejectLog;
use super::times::{TimeError, Times};
use super::{Imported, RowsError, TableCount};
use crate::{Access, PROGRESS_INTERVAL};

const BATCH_CELLS: usize = 1 << 20;
const BATCH_STRING_BYTES: usize = 16 << 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    pub is_tag: bool,
}

pub struct Sink<'a> {
    path: &'a Path,
    store: &'a Store,
    access: &'a Access,
    /// The table of rows that name none.
    pub table: TableName,
    /// The table that the file is named after.
    first: TableName,
    batch: Batch,
    /// The indices of the columns in the batch, by type.
    indices: Vec<[Option<usize>; 5]>,
    cells: usize,
    bytes: usize,
    times: Times,
    tables: BTreeMap<TableName, TableState>,
    rows: u64,
    /// Existing values may be overwritten.
    pub replace: bool,
    /// Later rows may repeat earlier ones with other values.
    pub may_repeat: bool,
    /// Times are relative to a start, so the first is the same in any unit.
    pub counts_from_start: bool,
    earlier: Option<ImportLog>,
    pub refuse: RejectLog<'a>,
    pub about: About,
    progress: &'a mut dyn FnMut(u64),
}

/// The import's state for one table.
struct TableState {
    /// The table's contents before the import.
    before: Option<TableView>,
    /// This file was imported into it before.
    is_known: bool,
    /// Rows of the file were written to it.
    is_written: bool,
    /// The time of the first row.
    first: i64,
    rows: u64,
    /// Rows that it already had, and their conflicts.
    known: u64,
    conflicts: Conflicts,
    times: RangeInclusive<i64>,
}

/// Facts and notes for the report.
#[derive(Debug, Default)]
pub struct About {
    pub facts: Vec<(&'static str, String)>,
    pub notes: Vec<String>,
}

impl About {
    /// How times are read. IMPORTANT: the import log stores and compares this text, so those facts keep their wording.
    fn how(&self) -> String {
        let facts = self.facts.iter().filter(|(name, _)| matches!(*name, "time" | "zone"));
        facts.map(|(name, fact)| format!("{name} {fact}")).collect::<Vec<_>>().join(", ")
    }
}

impl<'a> Sink<'a> {
    pub fn new(
        path: &'a Path,
        store: &'a Store,
        access: &'a Access,
        table: TableName,
        refuse: RejectLog<'a>,
        progress: &'a mut dyn FnMut(u64),
    ) -> Self {
        Self {
            path,
            store,
            access,
            first: table.clone(),
            table,
            batch: batch(store, access),
            indices: Vec::new(),
            cells: 0,
            bytes: 0,
            times: Times::new(true),
            tables: BTreeMap::new(),
            rows: 0,
            replace: false,
            may_repeat: false,
            counts_from_start: false,
            earlier: None,
            refuse,
            about: About::default(),
            progress,
        }
    }

    /// An empty batch for [`Self::write`].
    pub fn new_batch(&self) -> Batch {
        batch(self.store, self.access)
    }

    fn check_access(&self, table: &TableName) -> Result<(), RowsError> {
        let allowed = self.access.check_write(&self.store.catalog().title(table));
        allowed.map_err(|what| RowsError::file(self.path, what))
    }

    /// Restarts the same file, for unordered times.
    pub fn restart(&mut self) {
        (self.batch, self.times) = (self.new_batch(), Times::new(false));
        (self.cells, self.bytes, self.rows) = (0, 0, 0);
        self.indices.clear();
        for part in self.tables.values_mut() {
            (part.rows, part.known, part.conflicts) = (0, 0, Conflicts::default());
        }
        self.refuse.restart();
        self.about = About::default();
    }

    /// The name that the file's tables begin with, if it has several.
    pub fn file_table(&self) -> String {
        self.first.name.to_string()
    }

    /// Directs the next rows to another table.
    pub fn select(&mut self, table: TableName) -> Result<(), RowsError> {
        self.flush()?;
        self.times.forget();
        self.table = table;
        Ok(())
    }

    /// Rejects tags that would exceed the table's limit.
    pub fn check_tags(&mut self, columns: &[Column]) -> Result<(), RowsError> {
        let tags = columns.iter().filter(|column| column.is_tag).map(|column| &*column.name);
        match self.batch.rows(&self.table).table().takes(tags) {
            true => Ok(()),
            false => Err(RowsError::file(
                self.path,
                "its table would have more than 1,024 different tags",
            )),
        }
    }

    /// Fixes the type of a column: its first value may be of another one.
    pub fn claim(&mut self, column: &Column, kind: Kind) {
        self.batch.rows(&self.table).column(&column.name, kind);
    }

    /// Rejects a column that is a tag in the file and a field in the recording, or vice versa: there would be two.
    fn check_roles(&self, columns: &[Column]) -> Result<(), RowsError> {
        let all = i64::MIN..=i64::MAX;
        let tables = self.store.tables();
        let view = tables.view_past_damage(&self.table, &all, &mut |_| {})?;
        let Some(view) = view.filter(|view| !view.is_empty()) else { return Ok(()) };
        let is_tag = |name: &str| view.all_series().tag(name).is_some();
        let is_field = |name: &str| view.fields().iter().any(|field| *field.name == *name);
        let invalid = columns.iter().find(|column| match column.is_tag {
            true => is_field(&column.name) && !is_tag(&column.name),
            false => is_tag(&column.name) && !is_field(&column.name),
        });
        let Some(Column { name, is_tag }) = invalid else { return Ok(()) };
        let (is, was) = if *is_tag { ("a tag", "none") } else { ("no tag", "one") };
        let title = tables.catalog().title(&self.table);
        let same = if *is_tag { "leave out that `--tag`" } else { &format!("add `--tag {name}`") };
        let what = format!(
            "`{name}` would be {is}, and in table `{title}` of the recording it is {was}: {same}, or use `--table` for another table. {}",
            self.reimport_hint(&title)
        );
        Err(RowsError::file(self.path, what))
    }

    /// How to import a file again in another way.
    fn reimport_hint(&self, title: &str) -> String {
        let dir = self.store.dir().display();
        format!(
            "To import all of it again, first run `tidewire delete -d {dir} --table {title} --all`"
        )
    }

    /// Adds a row with a value for each column, or none.
    pub fn row(
        &mut self,
        time: i64,
        columns: &[Column],
        cells: &[Option<Value<'_>>],
    ) -> Result<(), Abort> {
        if self.indices.len() < columns.len() {
            self.check_access(&self.table)?;
            self.check_roles(columns)?;
            self.indices.resize(columns.len(), [None; 5]);
        }
        let rows = self.batch.rows(&self.table);
        let mut tags: Vec<(&str, Cow<'_, str>)> = Vec::new();
        for ((column, cell), indices) in columns.iter().zip(cells).zip(&mut self.indices) {
            let Some(value) = cell else { continue };
            if let Value::Text(text) = value {
                self.bytes += text.len();
            }
            if column.is_tag {
                tags.push((&column.name, text(value)));
                continue;
            }
            let place = &mut indices[value.kind() as usize];
            let place = *place.get_or_insert_with(|| rows.column(&column.name, value.kind()));
            rows.set(place, *value);
        }
        let series = rows.series(tags.iter().map(|(name, tag)| (*name, &**tag)));
        let time = self.times.place(series, time).map_err(|why| match why {
            TimeError::Back => Abort::Back,
            TimeError::TooMany => Abort::Failed(RowsError::file(
                self.path,
                "its rows are not in time order, and too many to sort here: sort the file by time first",
            )),
        })?;
        rows.end(series, time);
        self.rows += 1;
        self.cells += cells.len().max(1);
        if self.rows.is_multiple_of(PROGRESS_INTERVAL) {
            (self.progress)(self.rows);
        }
        if self.cells >= BATCH_CELLS || self.bytes >= BATCH_STRING_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), RowsError> {
        let empty = self.new_batch();
        let batch = std::mem::replace(&mut self.batch, empty);
        self.indices.clear();
        (self.cells, self.bytes) = (0, 0);
        self.write(batch)
    }

    /// Writes a batch with rows of any tables.
    pub fn write(&mut self, mut batch: Batch) -> Result<(), RowsError> {
        batch.take_refused().iter().try_for_each(|(table, _)| self.check_access(table))?;
        // Rules may put rows into other tables.
        let (mut batch, mut there) = (self.store.run_write_hook(batch)?, Vec::new());
        for rows in batch.tables() {
            let times = || rows.places().map(|(_, time)| time);
            let [Some(first), Some(last)] = [times().min(), times().max()] else { continue };
            let name = &rows.table().name;
            if !self.tables.contains_key(name) {
                // This import may restore damaged rows.
                let all = i64::MIN..=i64::MAX;
                let before = self.store.tables().view_past_damage(name, &all, &mut |_| {})?;
                let before = before.filter(|before| !before.is_empty());
                let own = times().next().unwrap_or(first);
                let part = TableState {
                    is_known: before.is_some() && self.is_known(name, own)?,
                    before,
                    is_written: false,
                    first: own,
                    rows: 0,
                    known: 0,
                    conflicts: Conflicts::default(),
                    times: first..=last,
                };
                self.tables.insert(name.clone(), part);
            }
            let Some(part) = self.tables.get_mut(name) else { continue };
            part.rows += rows.places().len() as u64;
            part.times = *part.times.start().min(&first)..=*part.times.end().max(&last);
            let Some(before) = &part.before else { continue };
            let (known, whole) = part.conflicts.look(rows, before, &(first..=last));
            part.known += known;
            if let Some(what) = &mut part.conflicts.first
                && !self.access.may_read(&self.store.catalog().title(name))
            {
                "they are not shown without read access".clone_into(what);
            }
            // Existing rows are not written again: they may be in a tier. But they may undo an earlier row of the file.
            match whole == rows.places().len() as u64 && !(self.may_repeat && part.is_written) {
                true => there.push(name.clone()),
                false => part.is_written = true,
            }
            // A file that is imported again may have been corrected, or has grown from the middle of its last value.
            let may_change = self.replace || part.is_known;
            if let Some(what) = part.conflicts.first.as_ref().filter(|_| !may_change) {
                let title = self.store.tables().catalog().title(name);
                let what = format!(
                    "table `{title}` has other values for the same times: {what}. If these are of another device, distinguish them with `--table` or `--tag`; `--replace` overwrites the existing ones"
                );
                return Err(RowsError::file(self.path, what));
            }
        }
        batch.retain(|name| !there.contains(name));
        // Backpressure: wait for the disk.
        let seq = self.store.write(batch)?;
        Ok(self.store.wait(seq)?)
    }

    /// Whether this file was imported into a table before. Rejects it if it was read differently then. `first` is the
    /// time of its first row now.
    fn is_known(&mut self, name: &TableName, first: i64) -> Result<bool, RowsError> {
        let Some(known) = self.earlier()?.find(name) else { return Ok(false) };
        let (was, is) = (&known.how, self.about.how());
        if known.first == first && !self.counts_from_start || *was == is {
            return Ok(true);
        }
        let title = self.store.tables().catalog().title(name);
        let what = format!(
            "its rows are in table `{title}` already, read with {was}. With {is} they would be duplicated. {}",
            self.reimport_hint(&title)
        );
        Err(RowsError::file(self.path, what))
    }

    fn earlier(&mut self) -> Result<&mut ImportLog, RowsError> {
        Ok(match &mut self.earlier {
            Some(earlier) => earlier,
            none => none.insert(ImportLog::open(self.store.dir(), self.path)?),
        })
    }

    /// Reports progress for a reader that writes its own batches.
    pub fn report(&mut self, rows: u64) {
        (self.progress)(rows);
    }

    /// Writes the rest, and returns the result.
    pub fn end(mut self) -> Result<Imported, RowsError> {
        self.flush()?;
        self.refuse.end()?;
        let how = self.about.how();
        let mut all = Imported {
            rejected: self.refuse.count,
            rejections: std::mem::take(&mut self.refuse.first),
            facts: std::mem::take(&mut self.about.facts),
            notes: std::mem::take(&mut self.about.notes),
            ..Imported::default()
        };
        if self.times.moved > 0 {
            all.notes.push(format!(
                "{} with the time of another one: each is 1 ns later than the one before it",
                match self.times.moved {
                    1 => "1 row".to_owned(),
                    moved => format!("{moved} rows"),
                }
            ));
        }
        for (name, part) in std::mem::take(&mut self.tables) {
            let after = self.store.tables().view_past_damage(&name, &part.times, &mut |_| {})?;
            let count =
                |view: &Option<TableView>| view.as_ref().map_or(0, |view| count(view, &part.times));
            let there = count(&part.before);
            // Several lines of line protocol may form one row.
            let new = count(&after).saturating_sub(there).min(part.rows);
            let known = part.known.min(there);
            all.rows += new;
            all.known += known;
            let title = self.store.tables().catalog().title(&name);
            all.notes.extend(part.conflicts.first.filter(|_| !self.may_repeat).map(|first| {
                let rows = match part.conflicts.rows {
                    1 => "1 row has another value".to_owned(),
                    rows => format!("{rows} rows have other values"),
                };
                format!("{rows} than `{title}` had: {first}")
            }));
            all.tables.push(TableCount { name: title, rows: new + known });
            self.earlier()?.add(&name, &how, part.first)?;
        }
        Ok(all)
    }
}

/// A batch that leaves the tables alone that the user may not write.
fn batch(store: &Store, access: &Access) -> Batch {
    if !access.is_limited() {
        return store.batch();
    }
    let (access, catalog) = (access.clone(), store.catalog());
    store.batch().restrict(move |table| access.check_write(&catalog.title(table)).is_ok())
}

/// Counts a table's rows in a time range. Rows of equal series and time count once.
fn count(view: &TableView, times: &RangeInclusive<i64>) -> u64 {
    let (mut rows, series) = (0, view.series_in(times));
    let want = Want { times: times.clone(), ..Want::new(&series, &[]) };
    let mut take = |_: u32, piece: &Piece<'_>| {
        rows += piece.rows.len() as u64;
        ControlFlow::Continue(())
    };
    view.read_past_damage(&want, &mut take, &mut |_| {});
    rows
}

/// A value as a tag.
fn text<'v>(value: &Value<'v>) -> Cow<'v, str> {
    match value {
        Value::Text(text) => Cow::Borrowed(text),
        Value::Float(number) => number.to_string().into(),
        Value::Integer(number) => number.to_string().into(),
        Value::Unsigned(number) => number.to_string().into(),
        Value::Boolean(flag) => flag.to_string().into(),
    }
}

//! Writes the rows of a file to the tables of a store, in batches.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::Path;

use smallvec::SmallVec;
use tidewire_store::{Batch, DecimalType, Kind, LogicalType, Rows, Store, TableName, Value};

use super::destination::Destination;
use super::error::Abort;
use super::import_log::{Entry, ImportLog};
use super::placement::Placement;
use super::rejects::RejectLog;
use super::times::{TimeError, Times};
use super::typed::{Declared, TypedFields};
use super::{Imported, RowsError, TableCount};
use crate::{Access, PROGRESS_INTERVAL};

const BATCH_CELLS: usize = 1 << 20;
const BATCH_STRING_BYTES: usize = 16 << 20;

/// The table in which rules report failures. Other rules rightly add other rows to it.
const QUARANTINE: &str = "quarantine";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    pub is_tag: bool,
}

pub struct Sink<'a> {
    path: &'a Path,
    pub store: &'a Store,
    pub access: &'a Access,
    /// The table of rows that name none.
    pub table: TableName,
    /// The table that the file is named after.
    first: TableName,
    batch: Batch,
    /// The indices of the columns in the batch, by type.
    indices: Vec<[Option<usize>; 5]>,
    /// For each column that is a decimal field, its index in the batch.
    decimal_indices: Vec<Option<usize>>,
    /// The declared decimal fields of the current table.
    decimals: BTreeMap<String, DecimalType>,
    pub typed: TypedFields,
    cells: usize,
    bytes: usize,
    times: Times,
    /// Decided at the first row of a table.
    ties: Option<Ties>,
    tables: BTreeMap<TableName, Destination>,
    rows: u64,
    /// Existing values may be overwritten.
    pub replace: bool,
    /// The tables become event tables, also if no rows share their series and time.
    pub events: bool,
    /// Later rows may repeat earlier ones with other values.
    pub may_repeat: bool,
    /// Times are relative to a start, so the first is the same in any unit.
    pub counts_from_start: bool,
    earlier: Option<ImportLog>,
    pub refuse: RejectLog<'a>,
    pub about: About,
    progress: &'a mut dyn FnMut(u64),
}

/// What happens to rows of equal series and time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ties {
    NoneSoFar,
    Kept,
    /// As in the earlier release that has imported this file.
    Moved,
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
            decimal_indices: Vec::new(),
            decimals: BTreeMap::new(),
            typed: TypedFields::default(),
            cells: 0,
            bytes: 0,
            times: Times::new(true),
            ties: None,
            tables: BTreeMap::new(),
            rows: 0,
            replace: false,
            events: false,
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
        self.ties = None;
        self.tables.values_mut().for_each(Destination::restart);
        self.refuse.restart();
        self.typed.restart();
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
        self.decimals.clear();
        self.typed.forget_declarations();
        (self.table, self.ties) = (table, None);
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
        if !self.is_decimal(&column.name) {
            self.batch.rows(&self.table).column(&column.name, kind);
        }
    }

    /// Declares a field of the current table as an exact decimal. Its cells may then be numbers or their text. The scale grows with
    /// the values.
    pub fn decimal(&mut self, column: &Column, precision: u8, scale: u8) {
        let is_new =
            self.decimals.insert(column.name.clone(), DecimalType { precision, scale }).is_none();
        self.indices.clear();
        if is_new && self.is_field(&column.name) && !self.is_stored_decimal(&column.name) {
            let title = self.store.catalog().title(&self.table);
            self.about.notes.push(format!(
                "`{}` is not a decimal in table `{title}`, so queries do not show it as one. {}",
                column.name,
                self.reimport_hint(&title)
            ));
        }
    }

    /// Declares a field of the current table as a timestamp or a list. Returns `false` if it has another type in the recording: a
    /// field keeps its type, so its values must then be given as they always were.
    pub fn declare(&mut self, column: &Column, ty: Declared) -> bool {
        let stored = self.stored_type(&column.name);
        if self.is_field(&column.name) && !stored.is_some_and(|stored| ty.fits(&stored)) {
            let title = self.store.catalog().title(&self.table);
            self.about.notes.push(format!(
                "`{}` is not a {} in table `{title}`, so it is imported as text. {}",
                column.name,
                ty.name(),
                self.reimport_hint(&title)
            ));
            return false;
        }
        self.typed.declare(&column.name, ty);
        self.indices.clear();
        true
    }

    /// Whether a field was declared as a decimal, or is one in the recording.
    pub fn is_decimal(&self, name: &str) -> bool {
        self.decimals.contains_key(name) || self.is_stored_decimal(name)
    }

    fn is_stored_decimal(&self, name: &str) -> bool {
        self.store
            .tables()
            .table(&self.table)
            .is_some_and(|it| it.schema.read().decimal(name).is_some())
    }

    /// The logical type of a field in the current table of the recording.
    pub fn stored_type(&self, name: &str) -> Option<LogicalType> {
        self.store.tables().table(&self.table)?.schema.read().logical_type(name)
    }

    /// Whether the current table of the recording has a field of this name.
    pub fn is_field(&self, name: &str) -> bool {
        self.store
            .tables()
            .table(&self.table)
            .is_some_and(|it| it.schema.read().kind(name).is_some())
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
            self.prepare(columns)?;
        }
        let rows = self.batch.rows(&self.table);
        let mut tags: SmallVec<[(&str, Cow<'_, str>); 8]> = SmallVec::new();
        let indices = self.indices.iter_mut().zip(&self.decimal_indices);
        let given = columns.iter().zip(cells).enumerate();
        for ((at, (column, cell)), (indices, decimal)) in given.zip(indices) {
            let Some(value) = cell else { continue };
            if let Value::Text(text) = value {
                self.bytes += text.len();
            }
            if column.is_tag {
                tags.push((&column.name, text(value)));
                continue;
            }
            if let Some((place, stored)) = self.typed.convert(at, column, *value, time) {
                rows.set(place, stored);
                continue;
            }
            // NaN and other text stay what they are.
            if let Some((place, number)) =
                decimal.and_then(|place| Some((place, value.to_decimal()?)))
            {
                rows.set_decimal(place, number)
                    .map_err(|error| RowsError::file(self.path, error.to_string()))?;
                continue;
            }
            let place = &mut indices[value.kind() as usize];
            let place = *place.get_or_insert_with(|| rows.column(&column.name, value.kind()));
            rows.set(place, *value);
        }
        let series = rows.series(tags.iter().map(|(name, tag)| (*name, &**tag)));
        let mut time = time;
        if self.ties != Some(Ties::Kept) {
            let unique = self.times.place(series, time).map_err(|why| match why {
                TimeError::Back => Abort::Back,
                TimeError::TooMany => Abort::Failed(RowsError::file(
                    self.path,
                    "its rows are not in time order, and too many to check for equal times: sort the file by time first, or add `--events`",
                )),
            })?;
            match self.ties {
                Some(Ties::Moved) => time = unique,
                _ if unique != time => (self.ties, self.times.moved) = (Some(Ties::Kept), 0),
                _ => {}
            }
        }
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

    /// Begins a batch, or continues it with more columns.
    fn prepare(&mut self, columns: &[Column]) -> Result<(), RowsError> {
        self.check_access(&self.table)?;
        self.check_roles(columns)?;
        self.indices.resize(columns.len(), [None; 5]);
        let stored = self.store.tables().table(&self.table);
        let rows = self.batch.rows(&self.table);
        let decimal = |column: &Column| {
            let stored = stored.as_ref().and_then(|it| it.schema.read().decimal(&column.name));
            let ty =
                self.decimals.get(&column.name).copied().or(stored).filter(|_| !column.is_tag)?;
            Some(rows.decimal_column(&column.name, ty))
        };
        self.decimal_indices = columns.iter().map(decimal).collect();
        self.typed.prepare(columns, stored.as_deref(), rows);
        if self.ties.is_none() {
            let table = self.table.clone();
            let is_legacy = stored.is_some()
                && self.earlier()?.find(&table).is_some_and(|it| it.arrival.is_none());
            self.ties = Some(match () {
                () if is_legacy => Ties::Moved,
                () if self.events || stored.is_some_and(|it| it.is_events()) => Ties::Kept,
                () => Ties::NoneSoFar,
            });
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
        self.access.check_cancelled()?;
        batch.take_refused().iter().try_for_each(|(table, _)| self.check_access(table))?;
        let has_rules = batch.tables().iter().any(|rows| rows.table().is_watched());
        // Rules may put rows into other tables.
        let (mut batch, mut there) = (self.store.run_write_hook(batch)?, Vec::new());
        for rows in batch.finished_tables() {
            if self.is_stored(rows, has_rules)? {
                there.push(rows.table().name.clone());
            }
        }
        batch.retain(|name| !there.contains(name));
        // Backpressure: wait for the disk.
        let seq = self.store.write(batch)?;
        Ok(self.store.wait(seq)?)
    }

    /// Compares the rows of one table with those that it has. Returns `true` if they need not be written.
    fn is_stored(&mut self, rows: &mut Rows, has_rules: bool) -> Result<bool, RowsError> {
        let times = || rows.places().map(|(_, time)| time);
        let [Some(own), Some(first), Some(last)] = [times().next(), times().min(), times().max()]
        else {
            return Ok(false);
        };
        let name = rows.table().name.clone();
        let mut table = match self.tables.remove(&name) {
            Some(table) => table,
            None => self.destination(&name, own)?,
        };
        let is_events = self.events || self.ties == Some(Ties::Kept) || rows.is_numbered();
        let may_overwrite = self.replace || self.may_repeat;
        let is_events = is_events || !may_overwrite && table.continues_feed(rows, &(first..=last));
        let has_all = match is_events {
            true => table.add_events(rows, &(first..=last), self.replace, self.store),
            // Existing rows may undo an earlier row of the file.
            false => {
                table.add(rows, &(first..=last), self.may_repeat)
                    && !(self.may_repeat && table.is_written)
            }
        };
        if name.name != QUARANTINE && table.would_double(rows, &(first..=last), has_rules) {
            let title = self.store.catalog().title(&name);
            let what = format!(
                "its rows are in table `{title}` already, under the tags that other rules or lookup files gave them, so they would be duplicated. {}",
                self.reimport_hint(&title)
            );
            return Err(RowsError::file(self.path, what));
        }
        table.placements.push(Placement::of(rows, has_rules));
        if let Some(time) = table.ambiguous {
            let (title, time) =
                (self.store.catalog().title(&name), super::conflicts::shown_time(time));
            let what = format!(
                "table `{title}` has more events at {time} than this file, so it is unclear which to replace: remove the time range with `tidewire delete`, and import it again"
            );
            return Err(RowsError::file(self.path, what));
        }
        if let Some(what) = &mut table.conflicts.first {
            let title = self.store.catalog().title(&name);
            if !self.access.may_read(&title) {
                "they are not shown without read access".clone_into(what);
            }
            // A file that is imported again may have been corrected, or has grown from the middle of its last value.
            if !(self.replace || table.is_known) {
                let events = if is_events { "" } else { ", and `--events` keeps both" };
                let what = format!(
                    "table `{title}` has other values for the same times: {what}. If these are of another device, distinguish them with `--table` or `--tag`; `--replace` overwrites the existing ones{events}"
                );
                return Err(RowsError::file(self.path, what));
            }
        }
        // IMPORTANT: before the rows are written, so that an interrupted import resumes with the same arrival numbers.
        if is_events {
            self.log(&name, &table, &table.earlier_placements)?;
        }
        // Existing rows are not written again: they may be in a tier.
        table.is_written |= !has_all;
        self.tables.insert(name, table);
        Ok(has_all)
    }

    /// `first` is the time of the file's first row for the table.
    fn destination(&mut self, name: &TableName, first: i64) -> Result<Destination, RowsError> {
        // This import may restore damaged rows.
        let before =
            self.store.tables().view_past_damage(name, &(i64::MIN..=i64::MAX), &mut |_| {})?;
        let before = before.filter(|before| !before.is_empty());
        let known = if before.is_some() { self.known(name, first)? } else { None };
        let arrival = known
            .as_ref()
            .and_then(|it| it.arrival)
            .unwrap_or_else(|| self.store.reserve_arrivals(1));
        let mut table = Destination::new(before, known.is_some(), first, arrival);
        table.earlier_placements = known.map(|it| it.placements).unwrap_or_default();
        Ok(table)
    }

    /// How this file was imported into a table before. Rejects it if it was read differently then.
    fn known(&mut self, name: &TableName, first: i64) -> Result<Option<Entry>, RowsError> {
        let Some(known) = self.earlier()?.find(name) else { return Ok(None) };
        let (was, is) = (&known.how, self.about.how());
        // A further part, such as the time of day, may be 0 in the first row.
        let has_other_parts = adds_time_column(was, &is) || adds_time_column(&is, was);
        if known.first == first && !has_other_parts && !self.counts_from_start || *was == is {
            return Ok(Some(known));
        }
        let title = self.store.tables().catalog().title(name);
        let what = format!(
            "its rows are in table `{title}` already, read with {was}. With {is} they would be duplicated. {}",
            self.reimport_hint(&title)
        );
        Err(RowsError::file(self.path, what))
    }

    fn log(
        &mut self,
        name: &TableName,
        table: &Destination,
        placements: &[Placement],
    ) -> Result<(), RowsError> {
        let (how, arrival) = (self.about.how(), (self.times.moved == 0).then_some(table.arrival));
        self.earlier()?.add(name, &how, table.first, arrival, placements.to_vec())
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
        let tables = std::mem::take(&mut self.tables);
        tables.iter().try_for_each(|(name, table)| self.log(name, table, &table.placements))?;
        let mut all = Imported {
            rejected: self.refuse.count,
            rejections: std::mem::take(&mut self.refuse.first),
            facts: std::mem::take(&mut self.about.facts),
            notes: std::mem::take(&mut self.about.notes),
            ..Imported::default()
        };
        all.notes.extend(self.typed.notes());
        if self.times.moved > 0 {
            all.notes.push(format!(
                "{} with the time of another one: each is 1 ns later than the one before it, as when this file was first imported. To keep the times, delete the table and import it again",
                match self.times.moved {
                    1 => "1 row".to_owned(),
                    moved => format!("{moved} rows"),
                }
            ));
        }
        for (name, table) in tables {
            let after = self.store.tables().view_past_damage(&name, &table.times, &mut |_| {})?;
            let (new, known) = table.totals(after.as_ref());
            all.rows += new;
            all.known += known;
            let title = self.store.catalog().title(&name);
            all.notes.extend(table.notes(&title, self.may_repeat));
            all.tables.push(TableCount { name: title, rows: new + known });
        }
        Ok(all)
    }
}

/// Whether one [way to read times](About::how) takes the columns of another, and more.
fn adds_time_column(fewer: &str, more: &str) -> bool {
    fewer
        .split_once("`, ")
        .is_some_and(|(columns, _)| more.starts_with(&format!("{columns}` and `")))
}

/// A batch that leaves the tables alone that the user may not write.
fn batch(store: &Store, access: &Access) -> Batch {
    if !access.is_limited() {
        return store.batch();
    }
    let (access, catalog) = (access.clone(), store.catalog());
    store.batch().restrict(move |table| access.check_write(&catalog.title(table)).is_ok())
}

/// A value as a tag or a status.
pub fn text<'v>(value: &Value<'v>) -> Cow<'v, str> {
    match value {
        Value::Text(text) => Cow::Borrowed(text),
        Value::Float(number) => number.to_string().into(),
        Value::Integer(number) => number.to_string().into(),
        Value::Unsigned(number) => number.to_string().into(),
        Value::Boolean(flag) => flag.to_string().into(),
    }
}

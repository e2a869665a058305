//! The contents of the index in memory, and how any process reads them from disk.
//!
//! A *seq* is the sequence number of a journal record. A *rollup* is a table of aggregates that is
//! computed from another table, its *source*.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_table::{Column, Registry, Table, TableName};

use super::correction::LastCorrection;
use super::entry::{Entry, files};
use super::format::{self, decode_json};
use super::lmdb::pages::PageFile;
use super::lmdb::read::read;
use super::lmdb::{DATA, has_data};
use super::marks::{AllMarks, Rolled, named_source};
use super::ranges::Ranges;
use super::volumes::Volumes;
use crate::base::{INDEX, StoreError};
use crate::catalog::tables::Catalog;
use crate::catalog::{Database, Table as FullName, put_database};

/// The contents of the index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// Every row up to this journal seq is in a file.
    pub last_row_seq: u64,
    /// Every sample up to this journal seq is in a file.
    pub last_sample_seq: u64,
    /// The number of the next data file.
    pub next_file_number: u64,
    /// The live data files, ordered by seq and then by number.
    pub parts: Vec<Entry>,
    pub databases: BTreeMap<String, Database>,
    /// The tables, by the number in their key.
    pub tables: BTreeMap<u32, TableEntry>,
    /// The marks say for which times each rollup is up to date.
    pub marks: Arc<AllMarks>,
    pub correction: LastCorrection,
}

/// The index entry of a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableEntry {
    database: String,
    policy: String,
    name: String,
    /// The name and the [`tidewire_table::Kind`] of each column, in the order of their creation.
    columns: Vec<(String, u8)>,
    tags: Vec<String>,
}

impl TableEntry {
    pub fn of(table: &Table) -> Self {
        let TableName { database, policy, name } = table.name.clone();
        let schema = table.schema.read();
        let columns =
            schema.columns().iter().map(|column| (column.name.to_string(), column.kind as u8));
        let tags = table.series.read().tags().map(|tag| tag.to_string()).collect();
        Self { database, policy, name, columns: columns.collect(), tags }
    }

    pub fn name(&self) -> TableName {
        TableName::of(&*self.database, &*self.policy, &*self.name)
    }

    /// Registers the table's columns and tags in this order.
    pub fn register(&self, registry: &Registry) {
        let table = registry.table(&self.name());
        for (name, kind) in &self.columns {
            if let Some(kind) = tidewire_table::Kind::from_u8(*kind) {
                table.column(&Column { name: name.as_str().into(), kind });
            }
        }
        table.declare(self.tags.iter().map(String::as_str));
    }

    /// If this table is a rollup, reconstructs the entry of its source. A rollup has the source's
    /// tags, and a column `last_FIELD` of the same kind for each field.
    fn rollup_source(&self) -> Option<Self> {
        let source = named_source(&self.name())?;
        let mut columns = Vec::new();
        for (column, kind) in &self.columns {
            if let Some(field) = column.strip_prefix("last_") {
                columns.push((field.to_owned(), *kind));
            }
        }
        if columns.is_empty() {
            return None;
        }
        Some(Self { policy: source.policy, columns, ..self.clone() })
    }
}

impl Listing {
    /// The listing of a new recording. File numbers start at 1.
    pub(crate) fn empty() -> Self {
        Self { next_file_number: 1, ..Self::default() }
    }

    /// Reads the index of a recording, without a lock. A recording without data need not have one.
    pub fn read(dir: &Path) -> Result<Self, StoreError> {
        let index = dir.join(INDEX);
        let damaged = |what: &str| StoreError::damaged(&index.join(DATA), 0, what);
        if !has_data(&index) {
            // The index is created before any data file. Files without it are from an incomplete
            // copy.
            if has_data_files(dir)? || has_offloaded_volumes(dir) {
                return Err(damaged("the index is missing"));
            }
            return Ok(Self::empty());
        }

        read(&index, |view| {
            let mut listing = Self::empty();
            view.range(&[0], &[u8::MAX], |key, value| {
                listing.decode_entry(key, value).ok_or_else(|| match key {
                    format::HEAD => damaged("the index has a damaged head"),
                    _ => damaged("the index has a damaged entry"),
                })
            })?;
            listing.parts.sort_by_key(|entry| (entry.seq, entry.number));
            Ok(listing)
        })
    }

    /// The readable entries of a damaged index.
    pub fn salvage(dir: &Path) -> Self {
        let mut listing = Self::empty();
        let path = dir.join(INDEX).join(DATA);
        let Ok(file) = PageFile::past_damage(&path) else { return listing };
        // Whatever fails, the entries that were decoded are the result.
        let _ = file.salvage(&|_| true, &mut |key, value, _| {
            listing.decode_entry(key, value);
        });
        listing
    }

    /// Adds one LMDB entry to the listing, or returns `None` if it is damaged. Entries must come in
    /// key order, so that changed databases override the list of all.
    fn decode_entry(&mut self, key: &[u8], value: &[u8]) -> Option<()> {
        match key {
            format::HEAD => {
                [self.last_row_seq, self.last_sample_seq, self.next_file_number] =
                    format::decode_words(key, value)?
            }
            format::CORRECTION => self.correction = decode_json(key, value)?,
            format::DATABASES => self.databases = decode_json(key, value)?,
            [format::CHANGED_DATABASE, name @ ..] => {
                let database = match format::verified(key, value)? {
                    [] => Some(Database::default()),
                    json => serde_json::from_slice(json).ok()?,
                };
                put_database(&mut self.databases, std::str::from_utf8(name).ok()?, database);
            }
            [format::DATA_FILE, ..] => self.parts.push(format::decode_file(key, value)?),
            [format::MARKS, ..] => {
                let (table, rolled): (FullName, Rolled) = decode_json(key, value)?;
                Arc::make_mut(&mut self.marks).insert(table.into(), rolled);
            }
            [format::TABLE, ..] => {
                self.tables.insert(format::table_number(key)?, decode_json(key, value)?);
            }
            _ => {}
        }
        Some(())
    }

    /// Marks all rollups dirty, after files were lost or found.
    pub fn mark_rollups_dirty(&mut self) {
        for rolled in Arc::make_mut(&mut self.marks).values_mut() {
            for marks in rolled.rollups.values_mut() {
                marks.dirty = Ranges::all();
            }
        }
    }

    /// Lists the tables of which only rollups are left, since all their rows have expired.
    pub fn add_rollup_sources(&mut self, is_topic: impl Fn(&TableName) -> bool) {
        let known: HashSet<TableName> = self.tables.values().map(TableEntry::name).collect();
        // Several rollups may have the same source.
        let mut missing = BTreeMap::new();
        for source in self.tables.values().filter_map(TableEntry::rollup_source) {
            let name = source.name();
            if !known.contains(&name) && !is_topic(&name) {
                missing.insert(name, source);
            }
        }
        self.add_tables(missing.into_values());
    }

    /// Adds or updates tables.
    pub fn add_tables(&mut self, tables: impl IntoIterator<Item = TableEntry>) {
        let numbers: HashMap<TableName, u32> =
            self.tables.iter().map(|(number, known)| (known.name(), *number)).collect();
        let mut next_number = self.tables.keys().next_back().map_or(0, |last| last + 1);
        for table in tables {
            if let Some(number) = numbers.get(&table.name()) {
                self.tables.insert(*number, table);
            } else {
                self.tables.insert(next_number, table);
                next_number += 1;
            }
        }
    }

    /// The names of the databases and tables. A database that only its tables name gets the default
    /// settings.
    pub fn catalog(&self) -> Catalog {
        let mut catalog = Catalog::default();
        catalog.databases.extend(self.databases.clone());
        for table in self.tables.values() {
            catalog.add_table(table.name());
        }
        catalog
    }
}

fn has_data_files(dir: &Path) -> Result<bool, StoreError> {
    let paths = files(dir)?;
    Ok(paths.iter().filter_map(|path| path.extension()).any(|extension| extension != "tmp"))
}

fn has_offloaded_volumes(dir: &Path) -> bool {
    Volumes::read(dir).is_ok_and(|volumes| volumes.iter().any(|volume| volume.away.is_some()))
}

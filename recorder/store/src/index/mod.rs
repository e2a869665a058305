//! The index: an LMDB environment that lists the live data files, the tables and the rollup marks.
//!
//! A file is written before it is listed and removed after it is unlisted, so one transaction replaces files atomically. The list
//! can be rebuilt from the files. `volumes.json` and `rollups.json` complement it.

mod correction;
pub mod floors;
pub mod late_rows;
pub mod lmdb;
pub mod marks;
pub mod ranges;
pub mod remote;
pub mod remote_file;
pub mod rollup;
pub mod volumes;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_table::{Column, Registry, Table, TableName};

use crate::base::{INDEX, PARTS, StoreError, format_utc};
use crate::catalog::tables::Catalog;
use crate::catalog::{Database, Table as FullName, put_database};
use crate::files::Files;
use crate::journal::record::{array_at, u64_at};
use lmdb::DATA;
use lmdb::pages::PageFile;
use lmdb::read::{check, read};
use lmdb::write::EnvWriter;
use marks::named_source;

pub(crate) use correction::LastCorrection;
pub use correction::LogPosition;
pub(crate) use floors::{Floors, Source};
pub(crate) use late_rows::LateRows;
pub(crate) use marks::{AllMarks, Marks, Rolled, rollup_table, source_of};
pub(crate) use ranges::{Ranges, floor};
pub(crate) use remote::{RemoteVolumes, Removal, SampleTest};
pub(crate) use remote_file::{Item, RemoteFile, RemoteFiles, SeriesSummary, TopicName};
pub(crate) use rollup::{ROWS, Rollup, Windows};
pub(crate) use volumes::{Content, Stamp, Volume, VolumeState, Volumes};

/// The remedy for a file that is unreadable while the index is rebuilt.
pub const RESTORE: &str = "what it holds is missing; to recover it, put an intact copy of the file in its place and remove \
     the folder `index`";

const HEAD: &[u8] = b"H";
const CORRECTION: &[u8] = b"C";
const DATABASES: &[u8] = b"D";
/// A database that was created, changed or dropped since `DATABASES` was written.
const NEW_DATABASE: u8 = b'N';
/// LMDB's limit.
const MAX_KEY_BYTES: usize = 511;
const PART: u8 = b'P';
const MARKS: u8 = b'R';
const TABLE: u8 = b'T';

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Tables = 0,
    Samples = 1,
}

/// The index entry of a data file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    pub kind: Kind,
    /// Unique among all files that the recording ever had.
    pub number: u64,
    /// The last journal seq that may be in the file. Of two values, the one with the higher seq wins.
    pub seq: u64,
    pub min: i64,
    pub max: i64,
    pub rows: u64,
    pub bytes: u64,
}

/// The contents of the index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// Every row up to this journal seq is in a file.
    pub through: u64,
    /// Every sample up to this journal seq is in a file.
    pub sealed: u64,
    pub next: u64,
    /// By seq, then by number.
    pub parts: Vec<Entry>,
    pub databases: BTreeMap<String, Database>,
    pub tables: BTreeMap<u32, TableEntry>,
    pub marks: Arc<AllMarks>,
    pub correction: LastCorrection,
}

/// The index entry of a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableEntry {
    database: String,
    policy: String,
    name: String,
    /// Names and kinds, in the order in which they came.
    columns: Vec<(String, u8)>,
    tags: Vec<String>,
}

impl Entry {
    /// The file: its name begins with its first time.
    pub fn path(&self, dir: &Path) -> PathBuf {
        let time = format_utc(self.min.div_euclid(1_000_000_000));
        let extension = match self.kind {
            Kind::Tables => "twp",
            Kind::Samples => "tws",
        };
        dir.join(PARTS).join(format!("{time}-{}.{extension}", self.number))
    }

    fn key(&self) -> Vec<u8> {
        let mut key = vec![PART];
        // With the sign bit flipped, bytes sort as times.
        key.extend_from_slice(&(self.min as u64 ^ 1 << 63).to_be_bytes());
        key.extend_from_slice(&self.number.to_be_bytes());
        key
    }

    fn value(&self) -> Vec<u8> {
        let words = [self.seq, self.max as u64, self.rows, self.bytes, self.kind as u64];
        with_crc(&self.key(), words.iter().flat_map(|word| word.to_le_bytes()).collect())
    }

    fn read(key: &[u8], value: &[u8]) -> Option<Self> {
        let value = checked(key, value)?;
        if key.len() != 17 || value.len() != 40 {
            return None;
        }
        let be = |at: usize| u64::from_be_bytes(array_at(key, at));
        let kind = match u64_at(value, 32) {
            0 => Kind::Tables,
            1 => Kind::Samples,
            _ => return None,
        };
        Some(Self {
            kind,
            number: be(9),
            seq: u64_at(value, 0),
            min: (be(1) ^ 1 << 63) as i64,
            max: u64_at(value, 8) as i64,
            rows: u64_at(value, 16),
            bytes: u64_at(value, 24),
        })
    }
}

/// All data files in a recording, listed or not.
pub fn files(dir: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let dir = dir.join(PARTS);
    let entries = match std::fs::read_dir(&dir) {
        Ok(entries) => entries,
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(e) => return Err(StoreError::io(&dir, "list")(e)),
    };
    let paths = entries.map(|entry| entry.map(|entry| entry.path()));
    paths.collect::<Result<_, _>>().map_err(StoreError::io(&dir, "list"))
}

pub fn number(path: &Path) -> Option<u64> {
    path.file_stem()?.to_str()?.rsplit('-').next()?.parse().ok()
}

/// Appends the checksum of key and value.
fn with_crc(key: &[u8], mut value: Vec<u8>) -> Vec<u8> {
    let crc = checksum(key, &value);
    value.extend_from_slice(&crc);
    value
}

fn checked<'a>(key: &[u8], value: &'a [u8]) -> Option<&'a [u8]> {
    let (value, crc) = value.split_at_checked(value.len().checked_sub(4)?)?;
    (checksum(key, value) == *crc).then_some(value)
}

/// Decodes an entry under `NEW_DATABASE`. A dropped database is `None`.
fn new_database(key: &[u8], value: &[u8]) -> Option<(String, Option<Database>)> {
    let database = match checked(key, value)? {
        [] => Some(Database::default()),
        json => serde_json::from_slice(json).ok()?,
    };
    Some((String::from_utf8(key[1..].to_vec()).ok()?, database))
}

fn marks(key: &[u8], value: &[u8]) -> Option<(TableName, Rolled)> {
    let (table, rolled): (FullName, Rolled) = serde_json::from_slice(checked(key, value)?).ok()?;
    Some((table.into(), rolled))
}

fn checksum(key: &[u8], value: &[u8]) -> [u8; 4] {
    let mut crc = crc32fast::Hasher::new();
    crc.update(key);
    crc.update(value);
    crc.finalize().to_le_bytes()
}

impl TableEntry {
    pub fn of(table: &Table) -> Self {
        let TableName { database, policy, name } = table.name.clone();
        let columns = table.schema.read();
        let columns = columns.columns().iter().map(|c| (c.name.to_string(), c.kind as u8));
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
}

impl Listing {
    /// Reads the index of a recording; one without tables has none. Takes no lock.
    pub fn read(dir: &Path) -> Result<Self, StoreError> {
        let index = dir.join(INDEX);
        // An empty file is from a writer that crashed before its first write.
        if !std::fs::metadata(index.join(DATA)).is_ok_and(|meta| meta.len() > 0) {
            let named = |path: &PathBuf| path.extension().is_some_and(|kind| kind != "tmp");
            // The index is created before any data file. Files without it are from an incomplete copy.
            let has_moved =
                || Volumes::read(dir).is_ok_and(|all| all.iter().any(|own| own.away.is_some()));
            return match files(dir)?.iter().any(named) || has_moved() {
                true => Err(StoreError::damaged(&index.join(DATA), 0, "the index is missing")),
                false => Ok(Self { next: 1, ..Self::default() }),
            };
        }
        let bad = |what: &str| StoreError::damaged(&index.join(DATA), 0, what);
        read(&index, |view| {
            let mut listing = Self { next: 1, ..Self::default() };
            view.range(&[0], &[u8::MAX], |key, value| {
                listing.add(key, value).ok_or_else(|| match key {
                    HEAD => bad("the index has a damaged head"),
                    _ => bad("the index has a damaged entry"),
                })
            })?;
            listing.parts.sort_by_key(|entry| (entry.seq, entry.number));
            Ok(listing)
        })
    }

    /// The readable entries of a damaged index.
    pub fn salvage(dir: &Path) -> Self {
        let mut listing = Self { next: 1, ..Self::default() };
        let path = dir.join(INDEX).join(DATA);
        let Ok(file) = PageFile::past_damage(&path) else { return listing };
        let _ = file.salvage(&|_| true, &mut |key, value, _| _ = listing.add(key, value));
        listing
    }

    /// Decodes one entry. They must come in key order. `None` if it is damaged.
    fn add(&mut self, key: &[u8], value: &[u8]) -> Option<()> {
        match key {
            HEAD => {
                let head = checked(key, value).filter(|head| head.len() == 24)?;
                [self.through, self.sealed, self.next] = [0, 8, 16].map(|at| u64_at(head, at));
            }
            CORRECTION => self.correction = serde_json::from_slice(checked(key, value)?).ok()?,
            DATABASES => self.databases = serde_json::from_slice(checked(key, value)?).ok()?,
            [NEW_DATABASE, ..] => {
                let (name, database) = new_database(key, value)?;
                put_database(&mut self.databases, &name, database);
            }
            [PART, ..] => self.parts.push(Entry::read(key, value)?),
            [MARKS, ..] => Arc::make_mut(&mut self.marks).extend([marks(key, value)?]),
            [TABLE, ..] => {
                let number = u32::from_be_bytes(array_at(key.get(1..5)?, 0));
                self.tables.insert(number, serde_json::from_slice(checked(key, value)?).ok()?);
            }
            _ => {}
        }
        Some(())
    }

    /// Marks all rollups dirty, after files were lost or found.
    pub fn mark_rollups_dirty(&mut self) {
        let all = Arc::make_mut(&mut self.marks).values_mut();
        all.flat_map(|it| it.rollups.values_mut()).for_each(|marks| marks.dirty = Ranges::all());
    }

    /// Lists the tables of which only rollups are left, since all their rows have expired.
    pub fn add_rollup_sources(&mut self, is_topic: impl Fn(&TableName) -> bool) {
        let known: std::collections::HashSet<TableName> =
            self.tables.values().map(TableEntry::name).collect();
        let source = |rollup: &TableEntry| {
            let name = named_source(&rollup.name())?;
            let field = |(column, kind): &(String, u8)| {
                Some((column.strip_prefix("last_")?.to_owned(), *kind))
            };
            let columns: Vec<_> = rollup.columns.iter().filter_map(field).collect();
            let is_missing = !columns.is_empty() && !known.contains(&name) && !is_topic(&name);
            is_missing.then(|| {
                (name.clone(), TableEntry { policy: name.policy, columns, ..rollup.clone() })
            })
        };
        let sources: BTreeMap<TableName, TableEntry> =
            self.tables.values().filter_map(source).collect();
        self.add_tables(sources.into_values());
    }

    /// Adds or updates tables.
    pub fn add_tables(&mut self, tables: impl IntoIterator<Item = TableEntry>) {
        let names = self.tables.iter().map(|(number, known)| (known.name(), *number));
        let names: HashMap<TableName, u32> = names.collect();
        let mut next = self.tables.keys().next_back().map_or(0, |last| last + 1);
        for table in tables {
            let number = names.get(&table.name()).copied().unwrap_or_else(|| {
                next += 1;
                next - 1
            });
            self.tables.insert(number, table);
        }
    }

    pub fn catalog(&self) -> Catalog {
        let mut catalog = Catalog::default();
        catalog.databases.extend(self.databases.clone());
        for table in self.tables.values() {
            let name = table.name();
            catalog.databases.entry(name.database.clone()).or_default();
            catalog.tables.insert(name);
        }
        catalog
    }
}

/// The writer of the index.
pub struct Index {
    writer: EnvWriter,
    dir: PathBuf,
    pub listing: Listing,
    /// The new files of a failed commit. Whether it reached the disk is unknown until the next commit succeeds.
    pub unconfirmed: Option<Vec<Entry>>,
    /// Databases dropped since `DATABASES` was last written for their sake.
    tombstones: usize,
}

impl std::fmt::Debug for Index {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.listing.fmt(f)
    }
}

impl Index {
    /// Opens the index of a recording, or creates an empty one.
    pub fn open(dir: &Path, files: &dyn Files, listing: Listing) -> Result<Self, StoreError> {
        let index = dir.join(INDEX);
        EnvWriter::make(files, dir, &index).map_err(StoreError::io(&index, "create"))?;
        if std::fs::metadata(index.join(DATA)).is_ok_and(|meta| meta.len() > 0) {
            check(&index)?;
        }
        let writer = EnvWriter::open(&index, 1 << 30)?;
        Ok(Self { writer, dir: dir.to_owned(), listing, unconfirmed: None, tombstones: 0 })
    }

    /// Creates a new index in a folder, durably.
    pub fn create(
        dir: &Path,
        index: &Path,
        files: &dyn Files,
        listing: &Listing,
    ) -> Result<(), StoreError> {
        EnvWriter::make(files, dir, index).map_err(StoreError::io(index, "create"))?;
        let writer = EnvWriter::open(index, 1 << 30)?;
        let (dir, nothing) = (dir.to_owned(), Listing::default());
        let mut new = Self { writer, dir, listing: nothing, unconfirmed: None, tombstones: 0 };
        new.commit(listing.clone())?;
        new.close();
        Ok(())
    }

    pub fn close(self) {
        self.writer.close();
    }

    /// Replaces or removes a database, on disk when this returns. The amortised cost does not grow with the number of databases.
    pub fn set_database(
        &mut self,
        name: &str,
        database: Option<Database>,
    ) -> Result<(), StoreError> {
        if self.unconfirmed.is_none() && self.listing.databases.get(name) == database.as_ref() {
            return Ok(());
        }
        let key = [&[NEW_DATABASE], name.as_bytes()].concat();
        self.tombstones += usize::from(database.is_none());
        let is_due = self.tombstones > self.listing.databases.len() + 64;
        if key.len() > MAX_KEY_BYTES || is_due || self.unconfirmed.is_some() {
            let mut listing = self.listing.clone();
            put_database(&mut listing.databases, name, database);
            self.tombstones = 0;
            return self.commit(listing).inspect_err(|_| {
                self.unconfirmed.get_or_insert_default();
            });
        }
        let json = serde_json::to_vec(&database).expect("plain data with string keys");
        let value = with_crc(&key, json);
        let written = self.writer.write(|txn, db| db.put(txn, &key, &value));
        if written.is_err() {
            self.unconfirmed.get_or_insert_default();
        }
        written?;
        put_database(&mut self.listing.databases, name, database);
        Ok(())
    }

    /// Replaces the contents atomically and durably.
    pub fn commit(&mut self, new: Listing) -> Result<(), StoreError> {
        let there;
        let old = match self.unconfirmed {
            None => &self.listing,
            Some(_) => {
                there = Listing::read(&self.dir)?;
                &there
            }
        };
        // Files are immutable, so comparing their numbers is enough.
        let numbers = |listing: &Listing| -> HashSet<u64> {
            listing.parts.iter().map(|entry| entry.number).collect()
        };
        let (before, after) = (numbers(old), numbers(&new));
        self.writer.write(|txn, db| {
            let head = [new.through, new.sealed, new.next]
                .iter()
                .flat_map(|word| word.to_le_bytes())
                .collect();
            db.put(txn, HEAD, &with_crc(HEAD, head))?;
            if new.correction != old.correction {
                let json =
                    serde_json::to_vec(&new.correction).expect("plain data with string keys");
                db.put(txn, CORRECTION, &with_crc(CORRECTION, json))?;
            }
            if new.databases != old.databases {
                let json = serde_json::to_vec(&new.databases).expect("plain data with string keys");
                db.put(txn, DATABASES, &with_crc(DATABASES, json))?;
                let (first, end): (&[u8], &[u8]) = (&[NEW_DATABASE], &[NEW_DATABASE + 1]);
                db.delete_range(txn, &(Bound::Included(first), Bound::Excluded(end)))?;
            }
            for gone in old.parts.iter().filter(|entry| !after.contains(&entry.number)) {
                db.delete(txn, &gone.key())?;
            }
            for entry in new.parts.iter().filter(|entry| !before.contains(&entry.number)) {
                db.put(txn, &entry.key(), &entry.value())?;
            }
            if !Arc::ptr_eq(&old.marks, &new.marks) {
                let key = |rolled: &Rolled| [&[MARKS][..], &rolled.number.to_be_bytes()].concat();
                let differs = |other: &AllMarks, (name, rolled): &(&TableName, &Rolled)| {
                    other.get(name) != Some(rolled)
                };
                for (_, rolled) in old.marks.iter().filter(|it| differs(&new.marks, it)) {
                    db.delete(txn, &key(rolled))?;
                }
                for (name, rolled) in new.marks.iter().filter(|it| differs(&old.marks, it)) {
                    let json = serde_json::to_vec(&(FullName::from(name), rolled));
                    let json = json.expect("plain data with simple keys");
                    db.put(txn, &key(rolled), &with_crc(&key(rolled), json))?;
                }
            }
            let key = |number: &u32| [&[TABLE][..], &number.to_be_bytes()].concat();
            for number in old.tables.keys().filter(|number| !new.tables.contains_key(number)) {
                db.delete(txn, &key(number))?;
            }
            for (number, table) in &new.tables {
                if old.tables.get(number) != Some(table) {
                    let json = serde_json::to_vec(table).expect("plain data with string keys");
                    db.put(txn, &key(number), &with_crc(&key(number), json))?;
                }
            }
            Ok(())
        })?;
        self.listing = new;
        Ok(())
    }
}

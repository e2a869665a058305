//! Writes the index. A commit compares a new [`Listing`] with the old one, and stores the
//! differences in one LMDB transaction.

use std::collections::HashSet;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use heed::RwTxn;

use super::entry::Entry;
use super::format::{self, encode_json};
use super::listing::Listing;
use super::lmdb::read::check;
use super::lmdb::write::{EnvWriter, RawDatabase};
use super::lmdb::{has_data, numbered_key};
use crate::base::{INDEX, StoreError};
use crate::catalog::{Database, Table as FullName, put_database};
use crate::files::Files;

/// The initial size of LMDB's memory map, which grows on demand.
const MAP_BYTES: usize = 1 << 30;

/// LMDB accepts no longer key.
const MAX_KEY_BYTES: usize = 511;

/// Tombstones are cleared once they outnumber the databases by more than this. That rewrites the
/// list of all databases, so the cost is spread over at least as many drops.
const SPARE_TOMBSTONES: usize = 64;

/// The writer of the index.
pub struct Index {
    writer: EnvWriter,
    /// The folder of the recording.
    dir: PathBuf,
    /// The contents as of the last successful commit.
    pub listing: Listing,
    /// The new files of a failed commit. Whether it reached the disk is unknown until the next
    /// commit succeeds.
    pub unconfirmed: Option<Vec<Entry>>,
    /// How many databases were dropped since [`Self::set_database`] last wrote the list of all.
    /// Each drop leaves an entry behind.
    tombstones: usize,
}

impl std::fmt::Debug for Index {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.listing.fmt(f)
    }
}

impl Index {
    /// Opens the index of a recording, or creates an empty one. `listing` must be its contents.
    pub fn open(dir: &Path, files: &dyn Files, listing: Listing) -> Result<Self, StoreError> {
        let index = dir.join(INDEX);
        EnvWriter::make(files, dir, &index).map_err(StoreError::io(&index, "create"))?;
        if has_data(&index) {
            check(&index)?;
        }
        Self::open_environment(dir, &index, listing)
    }

    /// Creates a new index for the recording in `dir`, durably, in the folder `index`.
    pub fn create(
        dir: &Path,
        index: &Path,
        files: &dyn Files,
        listing: &Listing,
    ) -> Result<(), StoreError> {
        EnvWriter::make(files, dir, index).map_err(StoreError::io(index, "create"))?;
        let mut new = Self::open_environment(dir, index, Listing::default())?;
        new.commit(listing.clone())?;
        new.close();
        Ok(())
    }

    fn open_environment(dir: &Path, index: &Path, listing: Listing) -> Result<Self, StoreError> {
        let writer = EnvWriter::open(index, MAP_BYTES)?;
        Ok(Self { writer, dir: dir.to_owned(), listing, unconfirmed: None, tombstones: 0 })
    }

    pub fn close(self) {
        self.writer.close();
    }

    /// Replaces or removes a database, on disk when this returns. The amortised cost does not grow
    /// with the number of databases.
    pub fn set_database(
        &mut self,
        name: &str,
        database: Option<Database>,
    ) -> Result<(), StoreError> {
        if self.unconfirmed.is_none() && self.listing.databases.get(name) == database.as_ref() {
            return Ok(());
        }

        let result = self.write_database(name, database);
        if result.is_err() {
            // The commit has no new files, but it may have reached the disk.
            self.unconfirmed.get_or_insert_default();
        }
        result
    }

    /// Writes a changed database as an entry of its own if possible, and otherwise with all others.
    fn write_database(&mut self, name: &str, database: Option<Database>) -> Result<(), StoreError> {
        let key = [&[format::CHANGED_DATABASE], name.as_bytes()].concat();
        if database.is_none() {
            self.tombstones += 1;
        }

        let has_many_tombstones = self.tombstones > self.listing.databases.len() + SPARE_TOMBSTONES;
        if key.len() > MAX_KEY_BYTES || has_many_tombstones || self.unconfirmed.is_some() {
            let mut listing = self.listing.clone();
            put_database(&mut listing.databases, name, database);
            self.tombstones = 0;
            return self.commit(listing);
        }

        let value = encode_json(&key, &database);
        self.writer.write(|txn, db| db.put(txn, &key, &value))?;
        put_database(&mut self.listing.databases, name, database);
        Ok(())
    }

    /// Replaces the contents atomically and durably.
    pub fn commit(&mut self, new: Listing) -> Result<(), StoreError> {
        // After a failed commit, only the disk knows what the index contains.
        let reread =
            if self.unconfirmed.is_some() { Some(Listing::read(&self.dir)?) } else { None };
        let old = reread.as_ref().unwrap_or(&self.listing);

        let change = ListingChange { old, new: &new };
        self.writer.write(|txn, db| change.write(txn, db))?;
        self.listing = new;
        Ok(())
    }
}

/// The contents of the index before and after a commit.
struct ListingChange<'a> {
    old: &'a Listing,
    new: &'a Listing,
}

impl ListingChange<'_> {
    fn write(&self, txn: &mut RwTxn<'_>, db: RawDatabase) -> heed::Result<()> {
        let Self { old, new } = self;
        let head = [new.last_row_seq, new.last_sample_seq, new.next_file_number];
        db.put(txn, format::HEAD, &format::encode_words(format::HEAD, &head))?;

        if new.correction != old.correction {
            db.put(txn, format::CORRECTION, &encode_json(format::CORRECTION, &new.correction))?;
        }
        if new.databases != old.databases {
            self.write_databases(txn, db)?;
        }
        self.write_files(txn, db)?;
        if !Arc::ptr_eq(&old.marks, &new.marks) {
            self.write_marks(txn, db)?;
        }
        self.write_tables(txn, db)
    }

    /// Writes the list of all databases, which absorbs the entries of single ones.
    fn write_databases(&self, txn: &mut RwTxn<'_>, db: RawDatabase) -> heed::Result<()> {
        db.put(txn, format::DATABASES, &encode_json(format::DATABASES, &self.new.databases))?;

        let first: &[u8] = &[format::CHANGED_DATABASE];
        let end: &[u8] = &[format::CHANGED_DATABASE + 1];
        db.delete_range(txn, &(Bound::Included(first), Bound::Excluded(end)))?;
        Ok(())
    }

    fn write_files(&self, txn: &mut RwTxn<'_>, db: RawDatabase) -> heed::Result<()> {
        // Files are immutable, so comparing their numbers is enough.
        let before: HashSet<u64> = self.old.parts.iter().map(|entry| entry.number).collect();
        let after: HashSet<u64> = self.new.parts.iter().map(|entry| entry.number).collect();

        for removed in self.old.parts.iter().filter(|entry| !after.contains(&entry.number)) {
            db.delete(txn, &format::file_key(removed))?;
        }
        for added in self.new.parts.iter().filter(|entry| !before.contains(&entry.number)) {
            db.put(txn, &format::file_key(added), &format::encode_file(added))?;
        }
        Ok(())
    }

    fn write_marks(&self, txn: &mut RwTxn<'_>, db: RawDatabase) -> heed::Result<()> {
        // Deletions come first, since changed marks are put under the key that is deleted here.
        for (name, rolled) in self.old.marks.iter() {
            if self.new.marks.get(name) != Some(rolled) {
                db.delete(txn, &numbered_key(format::MARKS, rolled.number))?;
            }
        }
        for (name, rolled) in self.new.marks.iter() {
            if self.old.marks.get(name) != Some(rolled) {
                let key = numbered_key(format::MARKS, rolled.number);
                db.put(txn, &key, &encode_json(&key, &(FullName::from(name), rolled)))?;
            }
        }
        Ok(())
    }

    fn write_tables(&self, txn: &mut RwTxn<'_>, db: RawDatabase) -> heed::Result<()> {
        for number in self.old.tables.keys() {
            if !self.new.tables.contains_key(number) {
                db.delete(txn, &numbered_key(format::TABLE, *number))?;
            }
        }
        for (number, table) in &self.new.tables {
            if self.old.tables.get(number) != Some(table) {
                let key = numbered_key(format::TABLE, *number);
                db.put(txn, &key, &encode_json(&key, table))?;
            }
        }
        Ok(())
    }
}

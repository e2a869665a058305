//! Opens a part file: checks its header and trailer, and reads its directory.
//!
//! No rows are read here. Each table of the file becomes a [`PartTable`], which reads its blocks on
//! demand. The registry learns the tables, columns and series of the file, and gives them the
//! numbers by which this process knows them.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use super::cache::Cache;
use super::directory::Directory;
use super::layout::{
    HEADER_BYTES, HEADER_VERSION, MAGIC, NO_TRAILER, TRAILER_BYTES, TRAILER_CRC_OFFSET, Trailer,
    VERSION,
};
use super::read_at::ReadAt;
use super::table::{PartSource, PartTable};
use crate::error::TableError;
use crate::registry::Registry;

/// An open part file. It stays readable after the file is removed.
#[derive(Debug)]
pub struct Part {
    source: Arc<PartSource>,
    seq: u64,
    replaces: Vec<u64>,
    tables: Vec<Arc<PartTable>>,
    /// The registry number of each table with its index in `tables`, ascending.
    indices_by_id: Vec<(u32, usize)>,
}

impl Part {
    /// Opens a file. Its number distinguishes it from others that share the cache.
    ///
    /// # Errors
    /// The file cannot be read, is no part file, or has a damaged directory.
    pub fn open(
        path: &Path,
        number: u64,
        registry: &Registry,
        cache: Arc<Cache>,
    ) -> Result<Self, TableError> {
        Self::open_lazily(path, number, registry, cache).map(Self::with_numbered_series)
    }

    /// Opens a file like [`Self::open`], but the registry learns the series of a table only when
    /// that table is asked for. A reader then pays nothing for the many series of a table that it
    /// does not read.
    #[doc(hidden)]
    pub fn open_lazily(
        path: &Path,
        number: u64,
        registry: &Registry,
        cache: Arc<Cache>,
    ) -> Result<Self, TableError> {
        let file = File::open(path).map_err(TableError::io(path))?;
        Self::read_lazily(path, Arc::new(file), number, registry, cache)
    }

    /// Opens a file that may be remote. `path` only names it in errors.
    pub fn read(
        path: &Path,
        file: Arc<dyn ReadAt>,
        number: u64,
        registry: &Registry,
        cache: Arc<Cache>,
    ) -> Result<Self, TableError> {
        Self::read_lazily(path, file, number, registry, cache).map(Self::with_numbered_series)
    }

    fn with_numbered_series(self) -> Self {
        self.number_series();
        self
    }

    fn number_series(&self) {
        for table in &self.tables {
            table.number_series();
        }
    }

    fn read_lazily(
        path: &Path,
        file: Arc<dyn ReadAt>,
        number: u64,
        registry: &Registry,
        cache: Arc<Cache>,
    ) -> Result<Self, TableError> {
        let len = file.size().map_err(TableError::io(path))?;
        if len < (HEADER_BYTES + TRAILER_BYTES) as u64 {
            return Err(TableError::damaged(path, 0, "the file is too short for a part file"));
        }
        check_header(path, &*file)?;
        let directory = read_directory(path, &*file, len)?;

        let source = Arc::new(PartSource { path: path.to_owned(), number, file, len, cache });
        let mut tables = Vec::with_capacity(directory.tables.len());
        let mut first_stream = 0;
        for entry in directory.tables {
            let stream_count = entry.blocks.len() * entry.streams_per_block();
            tables.push(Arc::new(PartTable::new(source.clone(), entry, first_stream, registry)));
            first_stream += stream_count as u32;
        }

        let mut indices_by_id: Vec<_> =
            tables.iter().map(|table| table.table().id).zip(0..).collect();
        indices_by_id.sort_unstable();
        Ok(Self { source, seq: directory.seq, replaces: directory.replaces, tables, indices_by_id })
    }

    /// What the file has of the table with this id. Only that table's series are numbered for it.
    pub fn of_table(&self, id: u32) -> impl Iterator<Item = &Arc<PartTable>> {
        let start = self.indices_by_id.partition_point(|(table_id, _)| *table_id < id);
        let matching =
            self.indices_by_id[start..].iter().take_while(move |(table_id, _)| *table_id == id);
        matching.map(|(_, index)| {
            let table = &self.tables[*index];
            table.number_series();
            table
        })
    }

    /// Verifies the checksum of every stream without decoding, up to the first error.
    pub fn check(&self) -> Result<(), TableError> {
        self.tables.iter().try_for_each(|table| table.check())
    }

    pub fn path(&self) -> &Path {
        &self.source.path
    }

    pub fn number(&self) -> u64 {
        self.source.number
    }

    /// The last journal sequence number whose rows it may have.
    pub fn seq(&self) -> u64 {
        self.seq
    }

    /// The numbers of the files that were compacted into it.
    pub fn replaces(&self) -> &[u64] {
        &self.replaces
    }

    /// All tables of the file. This numbers their series, if the file was opened lazily.
    pub fn tables(&self) -> &[Arc<PartTable>] {
        self.number_series();
        &self.tables
    }

    /// Length of the file in bytes.
    pub fn bytes(&self) -> u64 {
        self.source.len
    }
}

fn check_header(path: &Path, file: &dyn ReadAt) -> Result<(), TableError> {
    let mut header = [0; HEADER_BYTES];
    file.read_at(&mut header, 0).map_err(TableError::io(path))?;
    if !header.starts_with(&MAGIC) {
        return Err(TableError::damaged(path, 0, "the first bytes are not those of a part file"));
    }
    if header[HEADER_VERSION] != VERSION.to_le_bytes() {
        let offset = HEADER_VERSION.start as u64;
        return Err(TableError::damaged(path, offset, "the file has an unknown version"));
    }
    Ok(())
}

/// Finds the directory through the trailer, verifies it and decodes it.
fn read_directory(path: &Path, file: &dyn ReadAt, file_len: u64) -> Result<Directory, TableError> {
    let trailer_offset = file_len - TRAILER_BYTES as u64;
    let mut trailer_bytes = [0; TRAILER_BYTES];
    file.read_at(&mut trailer_bytes, trailer_offset).map_err(TableError::io(path))?;
    let trailer = Trailer::parse(&trailer_bytes, TRAILER_CRC_OFFSET);
    let offset = trailer.directory_offset;
    let directory_end = offset.checked_add(trailer.directory_len.into());
    if !trailer_bytes.ends_with(&MAGIC) || directory_end != Some(trailer_offset) {
        return Err(TableError::damaged(path, trailer_offset, NO_TRAILER));
    }

    let mut bytes = vec![0; trailer.directory_len as usize];
    file.read_at(&mut bytes, offset).map_err(TableError::io(path))?;
    if crc32fast::hash(&bytes) != trailer.directory_crc {
        return Err(TableError::damaged(path, offset, "the directory's checksum is wrong"));
    }
    Directory::get(&bytes).map_err(|what| TableError::damaged(path, offset, what))
}

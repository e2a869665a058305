//! Temporary files for what is extracted from one imported file.
//!
//! A small file can expand without bound, so every extracted byte is *charged* against a limit.
//! Deleting a temporary file gives nothing back: the limit is on the total.

use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, Read, Write};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use tidewire_text::size::format_size;
use tidewire_text::{expansion_error, max_expansion};

use crate::messages::{SQLITE_MAGIC, sqlite_sidecar_path};

const WRITE_BUFFER_BYTES: usize = 256 << 10;

/// Where a file is extracted to, and how much of it.
#[derive(Clone, Debug)]
pub struct TempSpace {
    pub dir: PathBuf,
    /// A limit in addition to the one that follows from the file's size.
    pub max_bytes: u64,
}

impl TempSpace {
    /// Uses `dir` without an additional limit.
    pub fn new(dir: PathBuf) -> Self {
        Self { dir, max_bytes: u64::MAX }
    }
}

/// Counts all bytes that a file expands to, at every level of nesting.
pub struct Scratch<'a> {
    space: &'a TempSpace,
    /// The limit that follows from the size of the imported file.
    max_expansion: u64,
    charged_bytes: u64,
}

/// A temporary file. It has no name if possible, so that a killed import leaves nothing behind.
pub struct ExtractedFile {
    pub path: PathBuf,
    file: File,
    /// SQLite needs a name, so a database gets a folder of its own.
    folder: Option<TempDir>,
}

impl ExtractedFile {
    fn anonymous(dir: &Path) -> io::Result<Self> {
        let file = tempfile::tempfile_in(dir)?;
        // This path can be opened for as long as `file` is.
        let path = format!("/proc/self/fd/{}", file.as_raw_fd()).into();
        Ok(Self { path, file, folder: None })
    }

    fn for_sqlite(dir: &Path) -> io::Result<Self> {
        let folder = tempfile::Builder::new().prefix("tidewire-").tempdir_in(dir)?;
        let path = folder.path().join("bag.db3");
        let file = File::create(&path)?;
        Ok(Self { path, file, folder: Some(folder) })
    }

    pub fn is_sqlite(&self) -> bool {
        self.folder.is_some()
    }
}

impl<'a> Scratch<'a> {
    pub fn new(space: &'a TempSpace, file_bytes: u64) -> Self {
        Self { space, max_expansion: max_expansion(file_bytes), charged_bytes: 0 }
    }

    /// Fails if so many more bytes would exceed the limit.
    pub fn check_room(&self, bytes: u64) -> io::Result<()> {
        let total = self.charged_bytes.saturating_add(bytes);
        if total > self.space.max_bytes {
            let limit = format_size(self.space.max_bytes);
            let what =
                format!("it expands to more than {limit}: split it, or run `tidewire import`");
            return Err(io::Error::new(ErrorKind::FileTooLarge, what));
        }
        if total > self.max_expansion { Err(expansion_error()) } else { Ok(()) }
    }

    pub fn is_exceeded(&self) -> bool {
        self.check_room(0).is_err()
    }

    /// Counts bytes even if they exceed the limit, so that it stays exceeded from then on.
    pub fn charge(&mut self, bytes: u64) -> io::Result<()> {
        let checked = self.check_room(bytes);
        self.charged_bytes = self.charged_bytes.saturating_add(bytes);
        checked
    }

    /// Copies a stream to a temporary file.
    pub fn extract(&mut self, mut from: impl Read) -> io::Result<ExtractedFile> {
        let mut head = Vec::new();
        from.by_ref().take(SQLITE_MAGIC.len() as u64).read_to_end(&mut head)?;
        let extracted = self.create(head == SQLITE_MAGIC)?;
        self.copy(head.as_slice().chain(from), &extracted.file)?;
        Ok(extracted)
    }

    /// Copies a stream to the file that SQLite expects beside a database, such as `-wal`.
    pub fn extract_sidecar(
        &mut self,
        from: impl Read,
        db: &ExtractedFile,
        suffix: &str,
    ) -> io::Result<()> {
        let path = sqlite_sidecar_path(&db.path, suffix);
        let file = File::create(path).map_err(|error| self.unwritable(&error))?;
        self.copy(from, &file)
    }

    /// Creates a temporary file with what `fill` writes, and also returns the result of `fill`.
    pub fn write<T>(
        &mut self,
        fill: impl FnOnce(&mut dyn Write) -> io::Result<T>,
    ) -> io::Result<(ExtractedFile, T)> {
        let extracted = self.create(false)?;
        let mut to = self.writer(&extracted.file);
        let result = fill(&mut to)?;
        to.flush()?;
        drop(to);
        Ok((extracted, result))
    }

    fn copy(&mut self, mut from: impl Read, file: &File) -> io::Result<()> {
        let mut to = self.writer(file);
        io::copy(&mut from, &mut to)?;
        to.flush()
    }

    fn writer<'s>(&'s mut self, file: &'s File) -> BufWriter<ChargingWriter<'s, 'a>> {
        BufWriter::with_capacity(WRITE_BUFFER_BYTES, ChargingWriter { scratch: self, file })
    }

    fn create(&self, is_sqlite: bool) -> io::Result<ExtractedFile> {
        let dir = &self.space.dir;
        let created =
            if is_sqlite { ExtractedFile::for_sqlite(dir) } else { ExtractedFile::anonymous(dir) };
        created.map_err(|error| self.unwritable(&error))
    }

    fn unwritable(&self, error: &io::Error) -> io::Error {
        let dir: &Path = &self.space.dir;
        let what = format!("it cannot be extracted to {}: {error}; set TMPDIR", dir.display());
        io::Error::new(ErrorKind::StorageFull, what)
    }
}

/// Charges all bytes before it writes them to a file.
struct ChargingWriter<'s, 'a> {
    scratch: &'s mut Scratch<'a>,
    file: &'s File,
}

impl Write for ChargingWriter<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.scratch.charge(bytes.len() as u64)?;
        self.file.write_all(bytes).map_err(|error| self.scratch.unwritable(&error))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

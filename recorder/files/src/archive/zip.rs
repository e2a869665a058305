//! Reads ZIP archives. A member's name is only shown and compared: it never becomes a path on disk.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use zip::{CompressionMethod, ZipArchive};

use crate::rows::RowsError;

/// The list of members is held in memory. This is enough for 100,000 of them.
const MAX_DIRECTORY_BYTES: u64 = 16 << 20;

pub type ZipReader = ZipArchive<LimitedFile>;

/// A file in an archive.
#[derive(Debug)]
pub struct ZipMember {
    pub index: usize,
    /// The name has `/` between folders, and no control characters.
    pub name: String,
    /// The size after extraction, which a damaged or hostile archive may misstate.
    pub declared_bytes: u64,
}

/// Opens the archive at `path`, which the user knows as `name`.
pub fn open(path: &Path, name: &Path) -> Result<ZipReader, RowsError> {
    let file = BufReader::new(File::open(path).map_err(RowsError::io("open", name))?);

    // The limit holds only while the list of members is read. It is shared because the archive owns
    // the file by the time that the limit is lifted.
    let bytes_left = Arc::new(AtomicU64::new(MAX_DIRECTORY_BYTES));
    let archive = ZipArchive::new(LimitedFile { file, bytes_left: bytes_left.clone() });
    let unused_bytes = bytes_left.swap(u64::MAX, Ordering::Relaxed);

    archive.map_err(|error| {
        let what = if unused_bytes == 0 {
            "its list of members exceeds 16 MiB: unzip it first".to_owned()
        } else {
            format!("this ZIP archive or workbook is damaged or cut off: {error}")
        };
        RowsError::file(name, what)
    })
}

/// Lists the regular files of an archive, sorted by name.
pub fn members(archive: &ZipReader) -> Vec<ZipMember> {
    let mut members = Vec::new();
    for index in 0..archive.len() {
        let Ok(entry) = archive.by_index_data(index) else { continue };
        if entry.is_dir() || entry.is_symlink() {
            continue;
        }
        let name = entry.name().unwrap_or_else(|_| String::from_utf8_lossy(entry.name_raw()));
        let name = name.replace('\\', "/").replace(char::is_control, "?");
        members.push(ZipMember { index, name, declared_bytes: entry.size() });
    }
    members.sort_by(|one, other| one.name.cmp(&other.name));
    members
}

/// Opens the content of a member. Its checksum is verified at the end.
pub fn read(archive: &mut ZipReader, index: usize) -> io::Result<impl Read + '_> {
    let entry = archive.by_index_data(index)?;
    let method = entry.compression();
    if entry.encrypted() {
        return Err(io::Error::other("it is encrypted: unzip it with its password first"));
    }
    if method != CompressionMethod::STORE && method != CompressionMethod::DEFLATE {
        return Err(io::Error::other(format!(
            "it is compressed with {method}, and only Deflate is supported: unzip it first, with \
             `7z x`"
        )));
    }
    Ok(MemberReader(archive.by_index(index)?))
}

/// Reads a member, and words its errors for the user.
struct MemberReader<R>(R);

impl<R: Read> Read for MemberReader<R> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.0.read(bytes).map_err(|error| io::Error::other(format!("it is damaged: {error}")))
    }
}

/// A file of which only so many bytes may be read. After them it appears to end.
pub struct LimitedFile {
    file: BufReader<File>,
    bytes_left: Arc<AtomicU64>,
}

impl Read for LimitedFile {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let bytes_left = self.bytes_left.load(Ordering::Relaxed);
        let read = self.file.by_ref().take(bytes_left).read(bytes)?;
        self.bytes_left.store(bytes_left - read as u64, Ordering::Relaxed);
        Ok(read)
    }
}

impl Seek for LimitedFile {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.file.seek(to)
    }

    fn stream_position(&mut self) -> io::Result<u64> {
        self.file.stream_position()
    }
}

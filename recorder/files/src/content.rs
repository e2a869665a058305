//! Detects what a file is from its content.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use tidewire_text::{is_packed, unpack};

use crate::archive::zip;
use crate::foreign;
use crate::messages::SQLITE_MAGIC;
use crate::rows::{Kind, RowsError};

const DETECTION_BYTES: u64 = 64 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    Rows(Kind),
    Mcap,
    /// Perhaps a file of a ROS 2 bag.
    Sqlite,
    /// A ZIP archive, or data that is compressed twice.
    Archive,
    /// Neither text nor a known format of data.
    Unknown,
}

/// What a file is, after decompression.
#[derive(Debug)]
pub struct Detected {
    pub content: Content,
    /// The file is compressed with gzip or Zstandard.
    pub is_packed: bool,
    /// The beginning of the content.
    pub head: Vec<u8>,
}

impl Detected {
    /// Whether `head` is all of it.
    pub fn is_whole(&self) -> bool {
        (self.head.len() as u64) < DETECTION_BYTES
    }
}

/// Detects the content of the file at `path`, which the user knows as `name`.
///
/// # Errors
/// It cannot be read, or has a format that must be converted.
pub fn detect(path: &Path, name: &Path) -> Result<Detected, RowsError> {
    let mut file = File::open(path).map_err(RowsError::io("open", name))?;
    if !file.metadata().map_err(RowsError::io("read", name))?.is_file() {
        let what = "this can be read only once, as a pipe can: write it to a file first, or pass it as `-` on standard input";
        return Err(RowsError::file(name, what));
    }
    let mut head = read_head(&mut file).map_err(RowsError::io("read", name))?;
    let packed = is_packed(&head);
    if packed {
        let unpacked = unpack(head.as_slice().chain(&file)).and_then(read_head);
        head = unpacked.map_err(|error| RowsError::file(name, error.to_string()))?;
    }
    if let Some(remedy) = foreign::remedy(&head, name, packed || path != name) {
        return Err(RowsError::file(name, remedy));
    }
    let content = match &head[..] {
        [b'P', b'K', 3, 4, ..] | [b'P', b'K', 5, 6, ..] if packed => Content::Archive,
        [b'P', b'K', 3, 4, ..] | [b'P', b'K', 5, 6, ..] => of_zip(path, name)?,
        head if is_packed(head) => Content::Archive,
        head if head.starts_with(mcap::MAGIC) => Content::Mcap,
        head if head.starts_with(SQLITE_MAGIC) => Content::Sqlite,
        head => Kind::of_bytes(head, name).map_or(Content::Unknown, Content::Rows),
    };
    Ok(Detected { content, is_packed: packed, head })
}

/// Damage after the first bytes is reported when the whole file is read.
fn read_head(file: impl Read) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    match file.take(DETECTION_BYTES).read_to_end(&mut head) {
        Err(error) if !head.starts_with(mcap::MAGIC) => Err(error),
        _ => Ok(head),
    }
}

/// Office documents are ZIP archives, too.
fn of_zip(path: &Path, name: &Path) -> Result<Content, RowsError> {
    let archive = zip::open(path, name)?;
    let has = |own: &str| {
        let is_it = |member: &[u8]| {
            let base = member.rsplit(|byte| matches!(byte, b'/' | b'\\')).next();
            base.is_some_and(|base| base.eq_ignore_ascii_case(own.as_bytes()))
        };
        archive.file_names_raw().any(is_it)
    };
    let is_office = has("[Content_Types].xml");
    if is_office && has("workbook.bin") {
        return Err(RowsError::file(name, foreign::workbook("a binary workbook (.xlsb)", name)));
    }
    if has("mimetype") && has("content.xml") {
        return Err(RowsError::file(name, foreign::workbook("an OpenDocument file", name)));
    }
    Ok(match is_office {
        true if has("workbook.xml") || has("styles.xml") && has("sheet1.xml") => {
            Content::Rows(Kind::Xlsx)
        }
        true => Content::Unknown,
        false => Content::Archive,
    })
}

/// A file's name without the extension of its compression.
pub fn unpacked_name(path: &Path) -> &Path {
    let ending = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    match (&*ending, path.file_stem()) {
        ("gz" | "zst" | "zstd" | "zip", Some(stem)) => unpacked_name(Path::new(stem)),
        _ => path,
    }
}

/// A file's name without its extensions: `tank` of `logs/tank.csv.gz`.
pub fn stem(path: &Path) -> String {
    unpacked_name(path).file_stem().unwrap_or_default().to_string_lossy().into_owned()
}

/// A file's extension in lower case: `csv` of `tank.CSV.gz`.
pub fn extension(path: &Path) -> String {
    unpacked_name(path).extension().unwrap_or_default().to_string_lossy().to_lowercase()
}

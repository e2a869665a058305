//! Detects what a file is from its first bytes, its *head*.
//!
//! A *packed* file is compressed as a whole with gzip or Zstandard. Detection looks through one
//! such layer. The tabular formats are told apart by [`Kind::from_head`].

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use tidewire_text::{is_packed, unpack};

use crate::archive::zip;
use crate::foreign;
use crate::messages::SQLITE_MAGIC;
use crate::rows::{Kind, RowsError};

const HEAD_BYTES: u64 = 64 << 10;

/// An archive begins with its first member or, if it is empty, with its end record.
const ZIP_SIGNATURES: [&[u8]; 2] = [b"PK\x03\x04", b"PK\x05\x06"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileContent {
    Rows(Kind),
    Mcap,
    /// An SQLite database, which may be a file of a ROS 2 bag.
    Sqlite,
    /// A ZIP archive, or data that is compressed twice.
    Archive,
    /// Neither text nor a known format of data.
    Unknown,
}

/// What a file is, after decompression.
#[derive(Debug)]
pub struct DetectedFile {
    pub content: FileContent,
    pub is_packed: bool,
    /// The beginning of the decompressed content.
    pub head: Vec<u8>,
}

impl DetectedFile {
    pub fn head_is_whole_file(&self) -> bool {
        (self.head.len() as u64) < HEAD_BYTES
    }
}

/// Detects the content of the file at `path`, which the user knows as `name`.
///
/// # Errors
/// It cannot be read, or has a format that must be converted.
pub fn detect(path: &Path, name: &Path) -> Result<DetectedFile, RowsError> {
    let mut file = File::open(path).map_err(RowsError::io("open", name))?;
    if !file.metadata().map_err(RowsError::io("read", name))?.is_file() {
        let what = "this can be read only once, as a pipe can: write it to a file first, or pass \
            it as `-` on standard input";
        return Err(RowsError::file(name, what));
    }

    let mut head = read_head(&mut file).map_err(RowsError::io("read", name))?;
    let packed = is_packed(&head);
    if packed {
        let unpacked = unpack(head.as_slice().chain(&file)).and_then(read_head);
        head = unpacked.map_err(|error| RowsError::file(name, error))?;
    }

    let was_extracted = packed || path != name;
    if let Some(remedy) = foreign::remedy(&head, name, was_extracted) {
        return Err(RowsError::file(name, remedy));
    }

    let is_zip = ZIP_SIGNATURES.iter().any(|signature| head.starts_with(signature));
    let content = if is_zip && !packed {
        classify_zip(path, name)?
    } else if is_zip || is_packed(&head) {
        // What is inside shows only after the outer layer has been extracted.
        FileContent::Archive
    } else if head.starts_with(mcap::MAGIC) {
        FileContent::Mcap
    } else if head.starts_with(SQLITE_MAGIC) {
        FileContent::Sqlite
    } else {
        Kind::from_head(&head, name).map_or(FileContent::Unknown, FileContent::Rows)
    };
    Ok(DetectedFile { content, is_packed: packed, head })
}

fn read_head(file: impl Read) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    let result = file.take(HEAD_BYTES).read_to_end(&mut head);
    // An MCAP file is imported up to any damage, which is reported when the whole file is read.
    if !head.starts_with(mcap::MAGIC) {
        result?;
    }
    Ok(head)
}

/// Tells plain archives from office documents, which are ZIP archives, too.
fn classify_zip(path: &Path, name: &Path) -> Result<FileContent, RowsError> {
    let archive = zip::open(path, name)?;
    let has = |wanted| archive.file_names_raw().any(|member| has_base_name(member, wanted));

    let is_office = has("[Content_Types].xml");
    if is_office && has("workbook.bin") {
        let remedy = foreign::workbook_remedy("a binary workbook (.xlsb)", name);
        return Err(RowsError::file(name, remedy));
    }
    if has("mimetype") && has("content.xml") {
        return Err(RowsError::file(name, foreign::workbook_remedy("an OpenDocument file", name)));
    }
    if !is_office {
        return Ok(FileContent::Archive);
    }

    let is_workbook = has("workbook.xml") || (has("styles.xml") && has("sheet1.xml"));
    Ok(if is_workbook { FileContent::Rows(Kind::Xlsx) } else { FileContent::Unknown })
}

fn has_base_name(member: &[u8], wanted: &str) -> bool {
    let base_name = member.rsplit(|byte| matches!(byte, b'/' | b'\\')).next();
    base_name.is_some_and(|name| name.eq_ignore_ascii_case(wanted.as_bytes()))
}

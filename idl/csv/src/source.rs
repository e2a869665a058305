//! Where the text of a table comes from: a file, a pipe or memory.
//!
//! A table is read several times: for its layout, for its types and for its rows. A [`Source`]
//! starts from the beginning each time, and decompresses and decodes on the way.

use std::fs::File;
use std::io::{BufRead, BufReader, Cursor, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_text::{Stream, unpack};

use crate::CsvError;
use crate::records::Records;

/// What comes through a pipe is kept in memory, up to this size.
const MAX_PIPED_BYTES: u64 = 2 << 30;

/// How many bytes it takes to recognise a binary format.
const MAGIC_BYTES: usize = 4;

/// UTF-8 in which every line ends in `\n`.
pub(crate) type DecodedText = Stream<Box<dyn Read + Send>>;

/// The delimiter, and which lines to skip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Dialect {
    pub separator: u8,
    /// Lines that start with `#` are no rows.
    pub has_comments: bool,
    /// How many lines precede the first row.
    pub skipped_lines: u64,
}

/// Bytes that can be read more than once.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    pub path: PathBuf,
    pub encoding: Option<String>,
    /// The line with the names of the columns, from 1, if the user has chosen it.
    pub header_line: Option<u64>,
    /// The whole contents, unless they are in a regular file that can be opened again.
    bytes: Option<Arc<[u8]>>,
}

impl Source {
    pub fn file(path: &Path, encoding: Option<&str>) -> Result<Self, CsvError> {
        let file_error = |source| CsvError::File { path: path.to_owned(), source };
        let file = File::open(path).map_err(file_error)?;
        let bytes = if file.metadata().map_err(file_error)?.is_file() {
            None
        } else {
            // A pipe can be read only once.
            let mut piped = Vec::new();
            let unpacked = unpack(file).map_err(file_error)?;
            unpacked.take(MAX_PIPED_BYTES).read_to_end(&mut piped).map_err(file_error)?;
            if piped.len() as u64 == MAX_PIPED_BYTES {
                let what = "2 GiB or more come through this pipe; write them to a file";
                return Err(CsvError::at(path, 1, what));
            }
            Some(piped.into())
        };
        Ok(Self {
            path: path.to_owned(),
            encoding: encoding.map(str::to_owned),
            header_line: None,
            bytes,
        })
    }

    /// Copies `bytes`; `path` is for messages only.
    pub fn memory(path: &Path, bytes: &[u8], encoding: Option<&str>) -> Self {
        let encoding = encoding.map(str::to_owned);
        Self { path: path.to_owned(), encoding, header_line: None, bytes: Some(bytes.into()) }
    }

    /// The source of a table whose rows the caller supplies.
    pub fn empty(path: &Path) -> Self {
        Self::memory(path, b"", None)
    }

    /// The text from its beginning.
    pub fn text(&self) -> Result<DecodedText, CsvError> {
        let io_error = |error| CsvError::io(&self.path, error);
        let mut reader: Box<dyn Read + Send> = match &self.bytes {
            Some(bytes) => Box::new(Cursor::new(bytes.clone())),
            None => File::open(&self.path).and_then(unpack).map_err(io_error)?,
        };

        let mut magic = Vec::new();
        reader.by_ref().take(MAGIC_BYTES as u64).read_to_end(&mut magic).map_err(io_error)?;
        if let Some(what) = no_text(&magic) {
            return Err(CsvError::at(&self.path, 1, what));
        }

        let reader: Box<dyn Read + Send> = Box::new(Cursor::new(magic).chain(reader));
        Stream::new(reader, self.encoding.as_deref())
            .map_err(|error| CsvError::text(&self.path, error))
    }

    /// The size in memory or on disk, where it may be compressed; 0 if it is unknown.
    pub fn size(&self) -> u64 {
        match &self.bytes {
            Some(bytes) => bytes.len() as u64,
            None => std::fs::metadata(&self.path).map_or(0, |file| file.len()),
        }
    }

    /// The rows below the lines that the dialect skips.
    pub fn records(&self, dialect: &Dialect) -> Result<Records<BufReader<DecodedText>>, CsvError> {
        let mut text = BufReader::new(self.text()?);
        for _ in 0..dialect.skipped_lines {
            text.skip_until(b'\n').map_err(|error| CsvError::io(&self.path, error))?;
        }
        Ok(Records::new(&self.path, text, dialect))
    }
}

/// Recognises binary formats by their first bytes, and returns the error message for them.
pub fn no_text(first: &[u8]) -> Option<&'static str> {
    match first.get(..MAGIC_BYTES)? {
        // These are ZIP, as in .xlsx, and the compound file of .xls.
        b"PK\x03\x04" | b"\xd0\xcf\x11\xe0" => {
            Some("this is a workbook or an archive, not text; save its sheet as CSV")
        }
        // These are gzip and Zstandard.
        [0x1f, 0x8b, ..] | b"\x28\xb5\x2f\xfd" => {
            Some("the file is compressed; decompress it first")
        }
        b"PAR1" => Some("this is a Parquet file, not text"),
        _ => None,
    }
}

//! Detects a file's format from its content.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use tidewire_csv::no_text;
use tidewire_text::{Stream, unpack};

use super::RowsError;

const DETECTION_BYTES: u64 = 64 << 10;

/// This many lines must parse as line protocol.
const DETECTION_LINES: usize = 3;

/// A tabular file format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    /// Text in columns.
    Csv,
    /// An object in each line.
    Json,
    /// Points in JSON, each with its measurement.
    Points,
    /// InfluxDB's line protocol.
    Lines,
    Parquet,
    /// Arrow IPC, as a file.
    Arrow,
    /// Arrow IPC, as a stream.
    ArrowStream,
    /// ASAM MDF, of which version 4 is read.
    Mdf,
    /// Rerun's `.rrd`.
    Rerun,
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Csv => "CSV",
            Self::Json => "JSON lines",
            Self::Points => "points in JSON",
            Self::Lines => "line protocol",
            Self::Parquet => "Parquet",
            Self::Arrow => "Arrow",
            Self::ArrowStream => "Arrow stream",
            Self::Mdf => "MDF",
            Self::Rerun => "Rerun",
        }
    }

    /// Detects a file's format; `None` if it is none of these.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn of(path: &Path) -> Result<Option<Self>, RowsError> {
        if path.is_dir() {
            return Ok(None);
        }
        let mut head = Vec::new();
        let mut file = File::open(path).map_err(RowsError::io("open", path))?;
        if !file.metadata().map_err(RowsError::io("read", path))?.is_file() {
            let what = "this can be read only once, as a pipe can: write it to a file first";
            return Err(RowsError::file(path, what));
        }
        file.by_ref()
            .take(DETECTION_BYTES)
            .read_to_end(&mut head)
            .map_err(RowsError::io("read", path))?;
        if head.starts_with(b"PK\x03\x04") || head.starts_with(b"\xd0\xcf\x11\xe0") {
            return Err(RowsError::file(path, no_text(&head).unwrap_or_default()));
        }
        if head.starts_with(b"\x1f\x8b") {
            let whole = std::mem::take(&mut head);
            let text = unpack(whole.as_slice().chain(file)).map_err(RowsError::io("read", path))?;
            text.take(DETECTION_BYTES)
                .read_to_end(&mut head)
                .map_err(RowsError::io("read", path))?;
            // Text can be decompressed while it is read.
            return match Self::of_bytes(&head, path) {
                Some(Self::Parquet | Self::Arrow | Self::ArrowStream | Self::Mdf | Self::Rerun)
                | None => Err(RowsError::file(path, "the file is compressed: run `gunzip` first")),
                kind => Ok(kind),
            };
        }
        Ok(Self::of_bytes(&head, path))
    }

    fn of_bytes(head: &[u8], path: &Path) -> Option<Self> {
        let name = extension(path);
        match head {
            [b'P', b'A', b'R', b'1', ..] => return Some(Self::Parquet),
            [b'A', b'R', b'R', b'O', b'W', b'1', ..] => return Some(Self::Arrow),
            [0xff, 0xff, 0xff, 0xff, _, _, _, 0, ..] => return Some(Self::ArrowStream),
            [b'R', b'R', b'F', b'0'..=b'2', 0..=9, ..] => return Some(Self::Rerun),
            _ if head.starts_with(b"MDF     ") || head.starts_with(b"UnFinMF ") => {
                return Some(Self::Mdf);
            }
            _ => {}
        }
        let is_text_name = ["csv", "tsv", "txt"].contains(&&*name);
        let wide = tidewire_text::utf16(head).is_some()
            || head.starts_with(b"\xff\xfe")
            || head.starts_with(b"\xfe\xff");
        if head.contains(&0) && !wide && !is_text_name {
            return None;
        }
        let mut text = Vec::new();
        // Decoding errors are reported when the whole file is read.
        let _ = Stream::new(head, None).map(|mut text_in| text_in.read_to_end(&mut text));
        let text = String::from_utf8_lossy(&text);
        let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        let first = lines.clone().next().unwrap_or_default();
        let is_list = first.starts_with("[{") || first == "[";
        if first.starts_with('{') || is_list || matches!(&*name, "json" | "jsonl" | "ndjson") {
            let is_point = first.contains("\"measurement\"")
                && (first.contains("\"fields\"") || first.contains("\"value\""));
            return Some(if is_point { Self::Points } else { Self::Json });
        }
        // The last one may be cut off.
        let whole = text.lines().count().saturating_sub(1).clamp(1, DETECTION_LINES);
        let is_line = |line: &str| matches!(tidewire_line::parse(line), Ok(Some(_)));
        let lines_of = lines.by_ref().filter(|line| !line.starts_with('#')).take(whole);
        let (mut count, mut all) = (0, true);
        lines_of.for_each(|line| (count, all) = (count + 1, all && is_line(line)));
        if matches!(&*name, "lp" | "line" | "influx") || count > 0 && all && !is_text_name {
            return Some(Self::Lines);
        }
        Some(Self::Csv)
    }
}

/// A file's extension in lower case, ignoring that of gzip.
fn extension(path: &Path) -> String {
    let own = |path: &Path| path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    match &*own(path) {
        "gz" => own(Path::new(path.file_stem().unwrap_or_default())),
        ending => ending.to_owned(),
    }
}

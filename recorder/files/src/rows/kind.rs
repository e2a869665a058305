//! The tabular formats, and how they are told apart by the *head* of a file, its first bytes after
//! decompression. Any text that is in no other format counts as CSV.

use std::collections::BTreeSet;
use std::path::Path;

use super::{RowsError, influx};
use crate::content::{self, FileContent};
use crate::file_name;

/// Most of this many lines must be JSON or line protocol, for a text to count as that.
const DETECTION_LINES: usize = 20;

/// A text may have a few kinds of control characters in its first bytes.
const MAX_CONTROL_KINDS: usize = 4;
const BINARY_DETECTION_BYTES: usize = 4096;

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
    /// An Excel workbook.
    Xlsx,
    /// InfluxDB's annotated CSV.
    AnnotatedCsv,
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
            Self::Xlsx => "Excel workbook",
            Self::AnnotatedCsv => "annotated CSV",
        }
    }

    /// Detects a file's format, which may be compressed; `None` if it is none of these.
    ///
    /// # Errors
    /// It cannot be read, or has a format that must be converted.
    pub fn of(path: &Path) -> Result<Option<Self>, RowsError> {
        if path.is_dir() {
            return Ok(None);
        }
        Ok(match content::detect(path, path)?.content {
            FileContent::Rows(kind) => Some(kind),
            _ => None,
        })
    }

    /// Whether it is text, which is decompressed while it is read.
    pub(crate) fn is_text(self) -> bool {
        matches!(self, Self::Csv | Self::AnnotatedCsv | Self::Json | Self::Points | Self::Lines)
    }

    /// The format of a file that begins with `head`. Its `name` only decides what is too damaged to
    /// tell.
    pub(crate) fn from_head(head: &[u8], name: &Path) -> Option<Self> {
        match head {
            // The header of a CSV file may begin with the same letters.
            [b'P', b'A', b'R', b'1', ..] if is_binary(head) || !head.contains(&b'\n') => {
                Some(Self::Parquet)
            }
            [b'A', b'R', b'R', b'O', b'W', b'1', 0, ..] => Some(Self::Arrow),
            // A stream has no magic, but begins with a marker and the length of its schema.
            [0xff, 0xff, 0xff, 0xff, _, _, _, 0, ..] => Some(Self::ArrowStream),
            [b'R', b'R', b'F', b'0'..=b'2', 0..=8, ..] => Some(Self::Rerun),
            _ if head.starts_with(b"MDF     ") || head.starts_with(b"UnFinMF ") => Some(Self::Mdf),
            _ => Self::from_text(&decode_head(head)?, name),
        }
    }

    fn from_text(text: &str, name: &Path) -> Option<Self> {
        if is_document(text) {
            return None;
        }
        if influx::is_export(text) {
            return Some(Self::Lines);
        }
        if influx::is_annotated(text) {
            return Some(Self::AnnotatedCsv);
        }

        let lines: Vec<&str> = text
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty() && !line.starts_with('#'))
            .take(DETECTION_LINES)
            .collect();
        Some(if is_json(text, &lines) {
            if has_json_points(&lines) { Self::Points } else { Self::Json }
        } else if is_line_protocol(&lines, name) {
            Self::Lines
        } else {
            Self::Csv
        })
    }
}

/// Whether a text is XML, HTML or PDF.
fn is_document(text: &str) -> bool {
    let text = text.trim_start();
    ["<?xml", "<!doctype html", "<html", "%pdf-"]
        .iter()
        .any(|mark| text.get(..mark.len()).is_some_and(|start| start.eq_ignore_ascii_case(mark)))
}

/// Whether there are lines, and at least half of them pass a test.
fn most_lines(lines: &[&str], test: fn(&str) -> bool) -> bool {
    !lines.is_empty() && 2 * lines.iter().filter(|line| test(line)).count() >= lines.len()
}

fn is_json(text: &str, lines: &[&str]) -> bool {
    let text = text.trim_start();
    let first_value = text.strip_prefix('[').map_or(text, str::trim_start);
    begins_json_object(first_value)
        || most_lines(lines, begins_json_object)
        || most_lines(lines, is_json_array)
}

fn is_json_array(line: &str) -> bool {
    serde_json::from_str::<Vec<serde_json::Value>>(line).is_ok()
}

fn has_json_points(lines: &[&str]) -> bool {
    let Some(first) = lines.iter().find(|line| line.contains('"')) else { return false };
    first.contains("\"measurement\"")
        && (first.contains("\"fields\"") || first.contains("\"value\""))
}

fn is_line_protocol(lines: &[&str], name: &Path) -> bool {
    let [first, others @ ..] = lines else { return false };
    if most_lines(lines, is_point_line) {
        return true;
    }

    // Invalid lines, or strings that span lines, may outnumber the others. So two valid lines are
    // enough if the first is one of them, and so is the extension if the first looks like a point.
    if is_point_line(first) && others.iter().any(|line| is_point_line(line)) {
        return true;
    }
    let has_extension = matches!(&*file_name::extension(name), "lp" | "line" | "influx");
    has_extension && first.split_once(' ').is_some_and(|(_, fields)| fields.contains('='))
}

fn is_point_line(line: &str) -> bool {
    matches!(tidewire_line::parse(line), Ok(Some(_)))
}

/// Whether a JSON object begins here, and not a word in braces.
fn begins_json_object(text: &str) -> bool {
    text.strip_prefix('{').is_some_and(|rest| rest.trim_start().starts_with(['"', '}']))
}

/// Returns the text that a file begins with, or `None` if it is binary. Decoding errors are
/// reported when the whole file is read.
pub(crate) fn decode_head(head: &[u8]) -> Option<String> {
    let Some(decode_unit) = utf16_byte_order(head) else {
        return (!is_binary(head)).then(|| normalize(&String::from_utf8_lossy(head)));
    };
    let (pairs, _) = head.as_chunks::<2>();
    let units: Vec<u16> = pairs.iter().copied().map(decode_unit).collect();
    let text = String::from_utf16_lossy(&units);
    (!is_binary(text.as_bytes())).then(|| normalize(&text))
}

/// Returns the function that decodes a code unit, if the head is UTF-16.
fn utf16_byte_order(head: &[u8]) -> Option<fn([u8; 2]) -> u16> {
    let is_little_endian = match head {
        [0xff, 0xfe, ..] => true,
        [0xfe, 0xff, ..] => false,
        // Without a byte-order mark, the zero in the first character shows the order.
        _ if tidewire_text::utf16(head).is_some() => head[1] == 0,
        _ => return None,
    };
    Some(if is_little_endian { u16::from_le_bytes } else { u16::from_be_bytes })
}

/// Removes a byte-order mark, and makes `\n` the line end.
fn normalize(text: &str) -> String {
    text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n")
}

fn is_binary(head: &[u8]) -> bool {
    let start = &head[..head.len().min(BINARY_DETECTION_BYTES)];
    let controls: BTreeSet<&u8> = start
        .iter()
        .filter(|byte| byte.is_ascii_control() && !byte.is_ascii_whitespace())
        .collect();
    // A power failure may leave zeros in a text, so only those in the first line prove anything.
    let mut first_line = start.iter().take_while(|byte| !b"\r\n".contains(byte));
    controls.len() > MAX_CONTROL_KINDS || first_line.any(|byte| *byte == 0)
}

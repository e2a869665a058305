//! Decides how much of a CSV table is needed to detect its [`Layout`].
//!
//! A table is read chunk by chunk if its beginning leaves no doubt about the layout. Otherwise, and
//! if it must be transcoded, detection waits for the whole table.

use super::layout::Layout;
use super::options::{CsvOptions, to_point_error};
use crate::PointError;
use crate::position::UTF8_BOM;
use crate::row_builder::is_valid_measurement;

/// The layout is detected from this many bytes, if they suffice.
pub const DETECTION_BYTES: usize = 16 << 10;

pub struct Detection {
    pub layout: Layout,
    /// The whole table as UTF-8 with line feeds, if the input was something else.
    pub transcoded: Option<Vec<u8>>,
    /// The offset of the first row in the transcoded text, or else in the input.
    pub first_row: usize,
}

/// Detects the layout of the table that `bytes` begin with. Returns `None` if that takes the whole
/// table, and more is to come.
pub fn detect(
    options: &CsvOptions,
    bytes: &[u8],
    is_last: bool,
) -> Result<Option<Detection>, PointError> {
    if !is_valid_measurement(&options.measurement) {
        return Err(PointError::new("say which table the rows go to: `measurement=NAME`"));
    }

    let beginning = &bytes[..bytes.len().min(DETECTION_BYTES)];
    let needs_transcoding =
        !options.encoding.is_empty() || is_utf16(beginning) || ends_lines_with_cr(beginning);
    if !needs_transcoding
        && bytes.len() >= DETECTION_BYTES
        && let Some(last_line_feed) = memchr::memrchr(b'\n', beginning)
        && let Ok(layout) = Layout::new(options, &bytes[..=last_line_feed])
        && layout.is_certain()
    {
        let first_row = skip_lines(bytes, layout.reading.skip());
        return Ok(Some(Detection { layout, transcoded: None, first_row }));
    }
    if !is_last {
        return Ok(None);
    }

    let transcoded = if needs_transcoding {
        Some(tidewire_csv::text(bytes, &options.reading()).map_err(to_point_error)?)
    } else {
        None
    };
    let text = transcoded.as_deref().unwrap_or(bytes);
    let layout = Layout::new(options, text)?;
    let first_row = skip_lines(text, layout.reading.skip());
    Ok(Some(Detection { layout, transcoded, first_row }))
}

/// Recognises UTF-16 by its byte order mark, or by a zero byte in the first two characters.
fn is_utf16(text: &[u8]) -> bool {
    text.starts_with(b"\xff\xfe")
        || text.starts_with(b"\xfe\xff")
        || text[..text.len().min(4)].contains(&0)
}

/// Some old programs end lines with CR alone.
fn ends_lines_with_cr(text: &[u8]) -> bool {
    !text.contains(&b'\n') && text.contains(&b'\r')
}

/// Returns the offset after any byte order mark and `line_count` lines.
fn skip_lines(text: &[u8], line_count: u64) -> usize {
    if line_count == 0 {
        return if text.starts_with(UTF8_BOM) { UTF8_BOM.len() } else { 0 };
    }
    let last_line_feed = memchr::memchr_iter(b'\n', text).nth((line_count - 1) as usize);
    last_line_feed.map_or(text.len(), |line_feed| line_feed + 1)
}

//! Decides how much of a CSV table is needed to detect its [`Layout`].
//!
//! A table is read chunk by chunk if its beginning leaves no doubt about the layout. Otherwise, and
//! if it must be transcoded, detection waits for the whole table.

use super::excerpt::Excerpt;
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
    let mut first_guess = if needs_transcoding { None } else { FirstGuess::new(options, bytes) };
    if let Some(FirstGuess { layout, .. }) = first_guess.take_if(|guess| guess.layout.is_certain())
    {
        let first_row = skip_lines(bytes, layout.reading.skip());
        return Ok(Some(Detection { layout, transcoded: None, first_row }));
    }
    if !is_last {
        return Ok(None);
    }

    let mut transcoded = None;
    if needs_transcoding {
        let text = tidewire_csv::text(bytes, &options.reading()).map_err(to_point_error)?;
        first_guess = FirstGuess::new(options, &text);
        transcoded = Some(text);
    }
    let text = transcoded.as_deref().unwrap_or(bytes);
    let layout = match first_guess.and_then(|guess| guess.complete(options, text)) {
        Some(layout) => layout,
        None => Layout::new(options, text)?,
    };
    let first_row = skip_lines(text, layout.reading.skip());
    Ok(Some(Detection { layout, transcoded, first_row }))
}

/// The layout that the beginning of a long table shows.
struct FirstGuess {
    layout: Layout,
    /// Where the last line ends that it is based on.
    end: usize,
}

impl FirstGuess {
    fn new(options: &CsvOptions, text: &[u8]) -> Option<Self> {
        let end = memchr::memrchr(b'\n', text.get(..DETECTION_BYTES)?)? + 1;
        let layout = Layout::new(options, &text[..end]).ok()?;
        Some(Self { layout, end })
    }

    /// The layout of the whole `table`, if that can be found without parsing each row.
    fn complete(self, options: &CsvOptions, table: &[u8]) -> Option<Layout> {
        let first_row = skip_lines(table, self.layout.reading.skip());
        let excerpt = Excerpt::new(&self.layout, table, first_row, self.end)?;
        if excerpt.has_later_rows() {
            Layout::new(options, &excerpt.text).ok()
        } else {
            Some(self.layout)
        }
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    /// A table with a row each second from noon of a date, and then from midnight of a second one.
    fn table(dates: [&str; 2], last_row: &str) -> String {
        let mut text = String::from("Datum;Zeit;host;Stand;Zustand\r\n");
        for (date, hour) in dates.into_iter().zip([12, 0]) {
            for row in 0..1000 {
                let clock = format!("{hour:02}:{:02}:{:02}", row / 60, row % 60);
                text += &format!("{date};{clock};{};-{row},5;läuft\r\n", row % 7);
            }
        }
        text + last_row
    }

    /// All that the rows and the notes of a table depend on.
    fn findings(layout: &Layout) -> String {
        let reading = &layout.reading;
        format!("{:?} {:?} {:?}", reading.columns(), reading.facts(), reading.guesses())
    }

    fn completed_and_whole(table: &str) -> (Option<String>, Option<String>) {
        let options =
            CsvOptions { measurement: "m".into(), tags: vec!["host".into()], ..Default::default() };
        let guess = FirstGuess::new(&options, table.as_bytes()).unwrap();
        let completed = guess.complete(&options, table.as_bytes());
        let whole = Layout::new(&options, table.as_bytes()).ok();
        (completed.as_ref().map(findings), whole.as_ref().map(findings))
    }

    #[test]
    fn an_excerpt_shows_what_the_whole_table_does() {
        for (dates, last_row) in [
            (["01.05.2026", "02.05.2026"], ""),
            (["12.05.2026", "13.05.2026"], "\r\n"),
            (["31.05.26", "01.06.26"], "01.06.26;23:00:00;a;;"),
            // Time goes back, which a note reports with its line.
            (["01.05.2026", "01.05.2026"], ""),
            (["20.05.2026", "21.05.2026"], "21.05.2026;00:01:00;a;NaN;steht\r\n"),
        ] {
            let (completed, whole) = completed_and_whole(&table(dates, last_row));

            assert!(whole.is_some(), "{dates:?}");
            assert_eq!(completed, whole, "{dates:?}");
        }
    }

    #[test]
    fn a_surprise_is_left_to_the_scan_of_the_whole_table() {
        let may = ["01.05.2026", "02.05.2026"];
        for (dates, last_row) in [
            (["05.12.2026", "05.13.2026"], ""),
            (["01.01.1970", "01.05.2026"], ""),
            (may, "02.05.2026;23:00:00;a;1.5;steht"),
            (may, "02.05.2026;23:00:00;a;007;steht"),
            (may, "02.05.2026;23:00:00;a;12345678901234567;steht"),
            (may, "02.05.2026;23:00:00;a;viel;steht"),
            (may, "02.05.2026;23:00:00;a;1,5;4"),
            (may, "02.05.2026;23:00:00;a;1,5;steht;zu viel"),
            (may, "02.05.2026;23:00:00;\"a\";1,5;steht"),
            (may, "Ende"),
        ] {
            let (completed, _) = completed_and_whole(&table(dates, last_row));

            assert_eq!(completed, None, "{dates:?} {last_row}");
        }
    }
}

//! Detects the layout of a table in three steps: the delimiter, the first row of data, the header.
//!
//! The *head* is the beginning of the file, and the *width* is the number of cells that most of its
//! lines have, not counting empty cells at their end.

use std::collections::BTreeMap;
use std::path::Path;

use super::split_line::{SplitLine, split_lines};
use super::{Layout, SAMPLED_ROWS, SEPARATORS, data_start, header, toa5};
use crate::cell::Appearance;
use crate::source::Dialect;
use crate::{CsvError, Options};

/// The name of the first column in a log of WinCC.
const WINCC_FIRST_COLUMN: &str = "VarName";

/// The first cell of the line on which WinCC ends a log.
const WINCC_COUNT: &str = "$RT_COUNT$";

/// How many lines [`detect_regular`] examines closely.
const EXAMINED_LINES: usize = 40;

/// A shortcut for [`detect`], if the head is a header and then many rows of its width, each of which
/// begins with a digit. `None` decides nothing.
pub(crate) fn detect_regular(
    path: &Path,
    head: &str,
    options: &Options,
    header_line: Option<u64>,
) -> Option<Layout> {
    let (end, _) = head.match_indices('\n').nth(EXAMINED_LINES)?;
    let mut layout = detect(path, &head[..=end], options, header_line).ok()?;
    if layout.header_line != Some(1) || layout.dialect.skipped_lines != 1 || head.contains('"') {
        return None;
    }

    let separator = layout.dialect.separator;
    let width = layout.names.len();
    let is_regular = |line: &str| {
        let separators = line.bytes().filter(|byte| *byte == separator).count();
        separators + 1 == width && line.starts_with(|c: char| c.is_ascii_digit())
    };
    let rows = head.lines().skip(1).filter(|line| !line.is_empty());
    if !rows.clone().all(is_regular) {
        return None;
    }

    let cells = |line: &str| {
        line.split([char::from(separator)]).map(|cell| cell.trim().to_owned()).collect()
    };
    layout.rows = rows.take(SAMPLED_ROWS).map(cells).collect();
    // Rows whose last cells are empty count as narrower, and may be left out of the sample.
    layout.rows.iter().all(|row| !row[width - 1].is_empty()).then_some(layout)
}

/// Detects the layout from the first lines of a file, each of which ends in `\n`.
pub(crate) fn detect(
    path: &Path,
    head: &str,
    options: &Options,
    header_line: Option<u64>,
) -> Result<Layout, CsvError> {
    let with_comments =
        LayoutDetector { path, options, header_line, has_comments: true }.detect(head);
    if with_comments.is_err() && head.contains("\n#") {
        // Where `#` begins every row, it is data. If that fails too, the first error stands.
        let without_comments =
            LayoutDetector { path, options, header_line, has_comments: false }.detect(head);
        return without_comments.or(with_comments);
    }
    with_comments
}

struct LayoutDetector<'a> {
    path: &'a Path,
    options: &'a Options,
    /// The line that the user has chosen as the header.
    header_line: Option<u64>,
    /// Lines that start with `#` are taken as comments in this attempt.
    has_comments: bool,
}

/// The head, split at one delimiter.
struct SplitHead {
    dialect: Dialect,
    lines: Vec<SplitLine>,
    width: usize,
}

impl LayoutDetector<'_> {
    fn detect(&self, head: &str) -> Result<Layout, CsvError> {
        let declared = declared_separator(head);
        let sep_lines = u64::from(declared.is_some());
        let head = if declared.is_some() { without_first_line(head) } else { head };
        let known_separator = self.options.separator()?.or(declared).or(toa5::separator(head));

        let SplitHead { dialect, lines, width } = self.split(head, known_separator, sep_lines);
        if lines.first().is_some_and(|line| line.cells[0] == toa5::SIGNATURE) {
            return toa5::layout(self.path, dialect, &lines);
        }

        let given_end = self.header_line.unwrap_or(0);
        let below_given = lines.partition_point(|line| line.number <= given_end);
        let Some(start) = data_start::find(&lines[below_given..], width) else {
            return Err(self.no_data_error(&lines));
        };
        let (above, data) = lines.split_at(below_given + start);
        let mut layout = layout_without_names(head, dialect, data, width);

        let comments = header::last_comments(self.path, &layout, self.options, sep_lines);
        let header = match self.header_line {
            Some(number) => Some(header::at_line(above, &comments, number).ok_or_else(|| {
                let what = "this line has no names of columns: give `--header` another one";
                CsvError::at(self.path, number, what)
            })?),
            None => header::find(above, &comments, width, data[0].cells.len()),
        };
        match header {
            Some(header) => {
                layout.is_header_doubtful = header.is_doubtful;
                layout.names = header.names.cells.clone();
                layout.names.truncate(header.names.width().max(width));
                layout.units = header.units.map(|line| line.cells.clone()).unwrap_or_default();
                layout.header_line = Some(header.names.number);
            }
            None => {
                // The last columns may be empty in most rows.
                let most_filled = data.iter().map(SplitLine::width).max().unwrap_or(width);
                let always_present = layout.rows.iter().map(Vec::len).min().unwrap_or(width);
                layout.names = vec![String::new(); most_filled.min(always_present).max(width)];
            }
        }

        if layout.names.first().is_some_and(|name| name == WINCC_FIRST_COLUMN) {
            layout.extra_header_lines.push(vec![WINCC_COUNT.to_owned()]);
        }
        Ok(layout)
    }

    /// Splits the head at the `known` delimiter, or else at the one with the best score.
    fn split(&self, head: &str, known: Option<u8>, skipped_lines: u64) -> SplitHead {
        let candidates = if known.is_some() { known.as_slice() } else { &SEPARATORS };
        let dialect_with =
            |separator| Dialect { separator, has_comments: self.has_comments, skipped_lines };

        let mut best = None;
        let mut best_score = f64::NEG_INFINITY;
        for &separator in candidates {
            if !head.as_bytes().contains(&separator) {
                continue;
            }
            let dialect = dialect_with(separator);
            let lines = split_lines(self.path, head, &dialect, self.options);
            let Some(width) = usual_width(&lines) else { continue };
            let score = score(&lines, width);
            if score > best_score {
                best_score = score;
                best = Some(SplitHead { dialect, lines, width });
            }
        }

        // If no delimiter separates anything, the table has a single column.
        best.unwrap_or_else(|| {
            let dialect = dialect_with(candidates[0]);
            let lines = split_lines(self.path, head, &dialect, self.options);
            SplitHead { dialect, lines, width: 1 }
        })
    }

    fn no_data_error(&self, lines: &[SplitLine]) -> CsvError {
        let what = match lines.len() {
            1.. if self.header_line.is_some() => "no rows below the line that `--header` names",
            0 => "the file is empty",
            1 => "no rows below the header",
            _ => {
                "no row has a number or a time in a cell; if something other than `;`, `,`, tab or \
                 `|` separates the cells, name it with `--separator`"
            }
        };
        CsvError::at(self.path, lines.last().map_or(1, |line| line.number), what)
    }
}

/// The delimiter that a spreadsheet names in a first line such as `sep=;`.
fn declared_separator(head: &str) -> Option<u8> {
    let value = head.lines().next()?.trim().strip_prefix("sep=")?;
    match value.as_bytes() {
        [separator] => Some(*separator),
        // Trimming has removed the tab.
        [] if head.starts_with("sep=\t") => Some(b'\t'),
        _ => None,
    }
}

fn without_first_line(head: &str) -> &str {
    head.split_once('\n').map_or(head, |(_, rest)| rest)
}

/// The commonest width above 1; the larger one wins a tie. `None` if nothing was separated.
fn usual_width(lines: &[SplitLine]) -> Option<usize> {
    let mut counts = BTreeMap::<usize, usize>::new();
    for line in lines.iter().filter(|line| line.width() > 1) {
        *counts.entry(line.width()).or_default() += 1;
    }
    let (width, _) = counts.into_iter().max_by_key(|(width, count)| (*count, *width))?;
    Some(width)
}

/// Scores a delimiter from 0 to 1. The right one gives many lines the same width, and turns their
/// cells into numbers and times rather than words.
fn score(lines: &[SplitLine], width: usize) -> f64 {
    let mut regular_lines = 0_usize;
    let mut typed_cells = 0;
    let mut word_cells = 0;
    for line in lines.iter().filter(|line| line.width() == width) {
        regular_lines += 1;
        typed_cells += line.count(Appearance::Number) + line.count(Appearance::Time);
        word_cells += line.count(Appearance::Words);
    }
    let typed_share = (typed_cells + 1) as f64 / (typed_cells + word_cells + 1) as f64;
    typed_share * regular_lines as f64 / lines.len() as f64
}

/// The layout of a table whose rows are `data`. `head_dialect` is the one that has split `head`.
fn layout_without_names(
    head: &str,
    head_dialect: Dialect,
    data: &[SplitLine],
    width: usize,
) -> Layout {
    // `#7` is data where the first column holds words; otherwise it begins a comment.
    let starting_with_words = data.iter().filter(|line| line.cell_is(0, Appearance::Words)).count();
    let dialect = Dialect {
        separator: head_dialect.separator,
        has_comments: head_dialect.has_comments && starting_with_words * 2 < data.len(),
        skipped_lines: data[0].number - 1,
    };

    // Narrow lines are a footer.
    let sample = data.iter().filter(|line| line.width() * 2 > width).take(SAMPLED_ROWS);
    let rows = sample.map(|line| line.cells.clone()).collect();

    let count_above = (dialect.skipped_lines - head_dialect.skipped_lines) as usize;
    let lines_above = head.lines().take(count_above).map(str::to_owned).collect();
    Layout { lines_above, ..Layout::new(dialect, Vec::new(), rows) }
}

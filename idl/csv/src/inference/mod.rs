//! Schema inference: scans the rows of a file once, to find its column types and its time format.
//!
//! The [`Layout`] is known by then: the delimiter, the header and the first rows.
//! [`Inference::new`] picks the time columns from it, [`Inference::add_row`] gathers evidence from
//! each row, and [`Inference::finish`] turns that into a [`Table`].
//!
//! A *footer* is a run of invalid lines at the end of a file, such as `end of file`. It is skipped.

mod report;
mod stats;
mod value_columns;

use std::path::Path;

use csv::StringRecord;

use self::stats::{ColumnStats, ProvenSigns};
use crate::error::LineProblem;
use crate::historian::LongForm;
use crate::layout::{HeaderLines, Layout};
use crate::source::Source;
use crate::time::{FormatDetector, TimeColumns, choice, interval, listed};
use crate::{CsvError, Options, Table};

/// Which rows are scanned, and what an invalid one means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScanMode {
    /// All rows are scanned, and an invalid one is an error unless it belongs to a footer.
    Strict,
    /// All rows are scanned, and invalid ones are left to the caller that reads the rows.
    Lenient,
    /// The scan is lenient, and sees only the first rows.
    Head,
}

/// The evidence from the rows so far.
pub(crate) struct Inference<'a> {
    path: &'a Path,
    layout: &'a Layout,
    options: &'a Options,
    mode: ScanMode,
    header_lines: HeaderLines,
    /// A row with fewer cells is invalid.
    required_cells: usize,
    time_columns: TimeColumns,
    /// What the user should know about the choice of the time columns.
    time_column_notes: Vec<String>,
    /// This is set for a historian's export that has a row for each value of each series.
    long_form: Option<LongForm>,

    detector: FormatDetector,
    /// There is an entry for each cell of a row, including those of the time.
    column_stats: Vec<ColumnStats>,
    valid_rows: u64,
    /// Concatenated files repeat their header.
    repeated_headers: u64,
    invalid_lines: u64,
    first_invalid: Option<LineProblem>,
}

impl<'a> Inference<'a> {
    pub fn new(
        path: &'a Path,
        layout: &'a Layout,
        options: &'a Options,
        mode: ScanMode,
    ) -> Result<Self, CsvError> {
        let mut time_column_notes = Vec::new();
        let time_columns = find_time_columns(path, layout, options, &mut time_column_notes)?;
        check_text_option(layout, options)?;

        let long_form = LongForm::find(layout, &time_columns.indices());
        let series_cells = series_cells(layout, long_form);
        let detector = FormatDetector::new(layout, time_columns.clone(), series_cells, options)?;
        Ok(Self {
            path,
            layout,
            options,
            mode,
            header_lines: layout.header_lines(),
            required_cells: layout.required_cells(),
            time_columns,
            time_column_notes,
            long_form,
            detector,
            column_stats: vec![ColumnStats::default(); layout.names.len()],
            valid_rows: 0,
            repeated_headers: 0,
            invalid_lines: 0,
            first_invalid: None,
        })
    }

    pub fn has_rows(&self) -> bool {
        self.valid_rows > 0
    }

    fn is_strict(&self) -> bool {
        self.mode == ScanMode::Strict
    }

    /// Adds the next row to the evidence. Only a strict scan can fail.
    pub fn add_row(&mut self, line: u64, row: &StringRecord) -> Result<(), CsvError> {
        if self.header_lines.contains(&|index| row.get(index)) {
            self.repeated_headers += 1;
            return Ok(());
        }
        if let Err(problem) = self.check_width(line, row) {
            return self.add_invalid_line(row, problem);
        }
        if let Err(problem) = self.add_time(line, row) {
            return self.add_invalid_line(row, problem);
        }

        // A valid row shows that the invalid lines above it were no footer.
        if self.is_strict()
            && let Some(problem) = &self.first_invalid
        {
            return Err(problem.in_file(self.path));
        }

        self.valid_rows += 1;
        for (index, (stats, cell)) in self.column_stats.iter_mut().zip(row).enumerate() {
            if !self.time_columns.is_date_or_clock(index) {
                stats.add(line, cell, &self.options.missing);
            }
        }
        Ok(())
    }

    fn check_width(&self, line: u64, row: &StringRecord) -> Result<(), LineProblem> {
        let width = self.layout.names.len();
        let has_extra_values = row.iter().skip(width).any(|cell| !cell.trim().is_empty());
        if row.len() >= self.required_cells && !has_extra_values {
            return Ok(());
        }

        let reference = match self.layout.header_line {
            Some(line) => format!("the header on line {line} has"),
            None => "the first rows have".to_owned(),
        };
        Err(LineProblem { line, what: format!("{} cells, where {reference} {width}", row.len()) })
    }

    /// Shows the row's time to the format detector.
    fn add_time(&mut self, line: u64, row: &StringRecord) -> Result<(), LineProblem> {
        let cell_at = |index| row.get(index);
        let text = self.time_columns.text(&cell_at);
        let Err(error) = self.detector.add(line, &text, &cell_at) else { return Ok(()) };

        let column = self.layout.label(self.time_columns.first_index());
        let what = if text.is_empty() {
            format!("no time in column `{column}`")
        } else {
            format!("`{text}` in column `{column}` {error}")
        };
        Err(LineProblem { line, what })
    }

    fn add_invalid_line(
        &mut self,
        row: &StringRecord,
        problem: LineProblem,
    ) -> Result<(), CsvError> {
        if self.first_invalid.is_none() {
            if self.is_strict() && !self.may_begin_footer(row) {
                return Err(problem.in_file(self.path));
            }
            self.first_invalid = Some(problem);
        }
        self.invalid_lines += 1;
        Ok(())
    }

    /// A line of full width with digits in its time was meant as a row.
    fn may_begin_footer(&self, row: &StringRecord) -> bool {
        row.len() < self.required_cells || !self.time_columns.has_digits(&|index| row.get(index))
    }

    /// Decides on the types and the time format. The table will read its rows from `source`.
    pub fn finish(mut self, source: Source) -> Result<Table, CsvError> {
        if !self.has_rows() {
            return Err(match &self.first_invalid {
                Some(problem) => problem.in_file(self.path),
                None => CsvError::at(self.path, 1, "no rows below the header"),
            });
        }

        // This turns columns such as `4.25 bar` into numbers, so it precedes the choice of types.
        let unit_suffixes = self.column_stats.iter_mut().map(ColumnStats::strip_unit).collect();
        let columns = self.value_columns(unit_suffixes)?;

        let more_rows_follow = self.mode == ScanMode::Head;
        let detected =
            self.detector.finish(more_rows_follow).map_err(|problem| problem.in_file(self.path))?;
        // After a lenient scan, such a row is reported when it is read.
        if self.is_strict()
            && let Some(problem) = &detected.first_rejected
        {
            return Err(problem.in_file(self.path));
        }

        let guesses = self.guesses(&detected, &columns);
        let facts = self.facts(&detected, &columns);
        let proven_decimal = ProvenSigns::in_columns(self.column_stats.iter()).single();
        Ok(Table {
            source,
            dialect: self.layout.dialect,
            time_spec: detected.spec,
            missing: self.options.missing.clone(),
            columns,
            header_lines: self.header_lines,
            long_form: self.long_form,
            width: self.layout.names.len(),
            required_cells: self.required_cells,
            decimal: self.options.decimal()?.or(proven_decimal),
            first_unordered_line: detected.first_unordered_line,
            row_count: self.valid_rows,
            span: detected.span,
            facts,
            guesses,
        })
    }
}

/// The columns that `--time` names, or else the likeliest ones. Doubts are added to `notes`.
fn find_time_columns(
    path: &Path,
    layout: &Layout,
    options: &Options,
    notes: &mut Vec<String>,
) -> Result<TimeColumns, CsvError> {
    let columns = if options.time.is_empty() {
        let first_row_line = layout.dialect.skipped_lines + 1;
        choice::find(layout, notes)
            .map_err(|error| CsvError::at(path, first_row_line, error.to_string()))?
    } else {
        listed::from_option(layout, options)?
    };

    let columns = columns.with_unpadded_milliseconds(layout);
    // A pattern says by itself whether `08:00-09:00` is an interval or has an offset.
    if options.has_time_pattern() {
        return Ok(columns);
    }
    Ok(interval::settle(layout, columns, notes))
}

/// Checks that the columns that `--text` names exist.
fn check_text_option(layout: &Layout, options: &Options) -> Result<(), CsvError> {
    for name in &options.text {
        if layout.find_column(name).is_none() {
            let remedy = format!("there are `{}`", layout.name_list());
            return Err(CsvError::Option { option: "text", value: name.clone(), remedy });
        }
    }
    Ok(())
}

/// The cells that tell a row's series: a historian's tag, and the collection point.
fn series_cells(layout: &Layout, long_form: Option<LongForm>) -> Vec<usize> {
    let tag = long_form.map(|form| form.series_cell);
    let point = layout.names.iter().position(|name| name.eq_ignore_ascii_case("point"));
    tag.into_iter().chain(point).collect()
}

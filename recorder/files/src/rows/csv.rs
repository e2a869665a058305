//! Imports a CSV file. `tidewire-csv` detects its layout and parses its cells, and this module
//! decides what each column becomes in the table.
//!
//! A *source* is a column as that crate describes it; the time columns are not among them. A
//! *historian* is a plant's process database. Its exports may have *states*, words such as
//! `Shutdown` among the numbers of a column, and *qualities*, which mark the values of another
//! column as bad.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

use tidewire_csv::{Cell, Column as SourceColumn, Kind, Line, Reading, Row, Whole, is_iso_time};
use tidewire_store::Value;

use super::common::{self, NotDecimal};
use super::error::ReadAbort;
use super::quality::{self, QualityCandidate, QualityFilter};
use super::sink::{FileColumn, RowSink};
use super::typed::{DeclaredType, WIDEST_DECIMAL};
use super::{RowsError, Settings};

const NO_LINE_END: &str = "the last line has no line end: if the file was still being written, \
    its last value may lack digits";

pub fn read(path: &Path, settings: &Settings, sink: &mut RowSink<'_>) -> Result<(), ReadAbort> {
    let mut reading = Reading::open_with_header(path, &settings.reading, settings.header_line)?;
    let mut import = CsvImport::new(path, &mut reading, settings, sink)?;
    let footer_note = reading.each(&mut |line| match line {
        Line::Row(row, texts) => import.add_row(&row, texts, sink),
        Line::Wrong { line, what, text } => Ok(sink.rejects.add(line, what, &text)?),
    })?;

    sink.notes.extend(import.notes());
    sink.notes.extend(reading.notes());
    sink.notes.extend(footer_note);
    if ends_within_line(path).map_err(RowsError::io("read", path))? {
        sink.notes.push(NO_LINE_END.to_owned());
    }
    Ok(())
}

struct CsvImport {
    sources: Vec<SourceColumn>,
    /// There is one for each source, followed by one for each of the `state_columns`.
    columns: Vec<FileColumn>,
    decimal_columns: Vec<usize>,
    timestamp_columns: Vec<usize>,
    state_columns: Vec<StateColumn>,
    qualities: QualityFilter,
    separator: String,
}

/// An added column of strings, which takes the states of a numeric source.
struct StateColumn {
    source: usize,
    is_used: bool,
}

impl CsvImport {
    /// Chooses the role and the type of each column, and declares them to the sink.
    fn new(
        path: &Path,
        reading: &mut Reading,
        settings: &Settings,
        sink: &mut RowSink<'_>,
    ) -> Result<Self, RowsError> {
        let mut columns = choose_tags(path, reading, settings, sink)?;
        sink.check_tags(&columns)?;
        sink.facts.extend_from_slice(reading.facts());
        sink.facts.push(common::tags_fact(&columns));
        sink.notes.extend_from_slice(reading.guesses());

        let decimal_columns = declare_decimals(path, reading, &columns, settings, sink)?;
        declare_units(reading, &columns, sink)?;
        let timestamp_columns = declare_timestamps(reading, &columns, sink);
        let candidates = quality_candidates(reading, &columns, settings)?;
        let qualities = QualityFilter::new(&candidates, &columns, sink);
        let state_columns = add_state_columns(reading.columns(), &mut columns);
        Ok(Self {
            sources: reading.columns().to_vec(),
            columns,
            decimal_columns,
            timestamp_columns,
            state_columns,
            qualities,
            separator: char::from(reading.separator()).to_string(),
        })
    }

    /// `texts` are all cells of the row's line, as they are written.
    fn add_row(
        &mut self,
        row: &Row,
        texts: &[&str],
        sink: &mut RowSink<'_>,
    ) -> Result<(), ReadAbort> {
        let decimals = match self.exact_decimals(row, texts) {
            Ok(decimals) => decimals,
            Err(reason) => {
                sink.rejects.add(row.line, reason.to_string(), &texts.join(&self.separator))?;
                return Ok(());
            }
        };

        let mut values = Vec::with_capacity(self.columns.len());
        let cells = self.sources.iter().zip(&row.cells);
        values.extend(cells.map(|(source, cell)| cell_value(cell, source, texts)));

        for column in &mut self.state_columns {
            let state = values[column.source].take_if(|value| matches!(value, Value::Text(_)));
            column.is_used |= state.is_some();
            values.push(state);
        }
        for &index in &self.timestamp_columns {
            // The other texts of such a column mark missing values.
            if matches!(values[index], Some(Value::Text(text)) if !is_iso_time(text)) {
                values[index] = None;
            }
        }
        for (index, digits) in &decimals {
            values[*index] = Some(Value::Text(digits));
        }
        self.qualities.add_row(sink, row.time_ns, &self.columns, &values)
    }

    /// Parses the cells of decimal columns again, since the row has them only as doubles. Returns
    /// the index and the digits of each.
    fn exact_decimals(
        &self,
        row: &Row,
        texts: &[&str],
    ) -> Result<Vec<(usize, String)>, NotDecimal> {
        let mut decimals = Vec::new();
        for &index in &self.decimal_columns {
            if !matches!(row.cells[index], Cell::Number(number) if !number.is_nan()) {
                continue;
            }
            let source = &self.sources[index];
            let text = cell_text(source, texts);
            let Some(number) = source.exact(text) else {
                return Err(NotDecimal { cell: text.to_owned(), column: source.name.clone() });
            };
            decimals.push((index, number.to_string()));
        }
        Ok(decimals)
    }

    fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for (states, added) in self.state_columns.iter().zip(&self.columns[self.sources.len()..]) {
            if states.is_used {
                let name = &self.columns[states.source].name;
                notes.push(format!(
                    "the words among the numbers of `{name}` are in `{}`",
                    added.name
                ));
            }
        }
        notes.extend(self.qualities.notes(&self.columns));
        notes
    }
}

/// Returns the indices of the columns that an option names.
fn find_columns(
    path: &Path,
    reading: &Reading,
    option: &str,
    names: &[String],
) -> Result<Vec<usize>, RowsError> {
    let mut indices = Vec::new();
    for name in names {
        let Some(index) = reading.column(name) else {
            let present = reading.columns().iter().map(|column| column.name.as_str());
            return Err(common::missing_column(path, option, name, present));
        };
        indices.push(index);
    }
    Ok(indices)
}

fn is_named_by_text_option(index: usize, reading: &Reading, settings: &Settings) -> bool {
    settings.reading.text.iter().any(|name| reading.column(name) == Some(index))
}

/// Returns the columns of the table, and tells `reading` which of them are tags.
fn choose_tags(
    path: &Path,
    reading: &mut Reading,
    settings: &Settings,
    sink: &RowSink<'_>,
) -> Result<Vec<FileColumn>, RowsError> {
    let mut tags = find_columns(path, reading, "tag", &settings.tags)?;
    let point = reading
        .columns()
        .iter()
        .position(|column| column.name.trim().eq_ignore_ascii_case("point"));
    tags.extend(point);
    // A historian's column of series names stays a field if the table or the user says so.
    if let Some(index) = reading.series_column()
        && !sink.is_stored_field(reading.names()[index])
        && !is_named_by_text_option(index, reading, settings)
    {
        tags.push(index);
    }

    for &index in &tags {
        reading.take_as_tag(index);
    }
    let columns = reading.names().into_iter().enumerate().map(|(index, name)| FileColumn {
        name: common::column_name(name, index),
        is_tag: tags.contains(&index),
    });
    Ok(columns.collect())
}

/// Finds the columns that may hold qualities, and shows them their cells in an extra pass over the
/// whole file. `--text` keeps a column ordinary.
fn quality_candidates(
    reading: &Reading,
    columns: &[FileColumn],
    settings: &Settings,
) -> Result<Vec<QualityCandidate>, RowsError> {
    let mut candidates = quality::candidates(columns);
    candidates
        .retain(|candidate| !is_named_by_text_option(candidate.status_column, reading, settings));
    if candidates.is_empty() {
        return Ok(candidates);
    }

    let mut lines = reading.lines()?;
    while let Some((_, texts)) = lines.read()? {
        for candidate in &mut candidates {
            let source = &reading.columns()[candidate.status_column];
            // Concatenated files repeat their header.
            if let Some(text) = texts.get(source.place())
                && text.trim() != source.name
            {
                candidate.observe(text);
            }
        }
    }
    Ok(candidates)
}

/// Declares the columns of `--exact`, and returns the indices of all exact decimals. Other columns
/// get a note if a double rounds their numbers.
fn declare_decimals(
    path: &Path,
    reading: &Reading,
    columns: &[FileColumn],
    settings: &Settings,
    sink: &mut RowSink<'_>,
) -> Result<Vec<usize>, RowsError> {
    let requested = find_columns(path, reading, "exact", &settings.exact)?;
    let mut decimals = Vec::new();
    for (index, (source, column)) in reading.columns().iter().zip(columns).enumerate() {
        if requested.contains(&index) {
            if source.kind != Kind::Number {
                let what = format!(
                    "column `{}` is not a field of numbers, which `--exact` needs",
                    source.name
                );
                return Err(RowsError::file(path, what));
            }
            sink.declare_decimal(column, WIDEST_DECIMAL);
        }
        if source.kind == Kind::Number && sink.is_decimal(&column.name) {
            decimals.push(index);
        } else if let Some(number) = source.rounded() {
            sink.notes.push(common::rounding_note(number, &source.name));
        }
    }
    Ok(decimals)
}

fn declare_units(
    reading: &Reading,
    columns: &[FileColumn],
    sink: &mut RowSink<'_>,
) -> Result<(), RowsError> {
    for (source, column) in reading.columns().iter().zip(columns) {
        // Where only the units tell two columns apart, they stay in their names.
        let has_unit_in_name = column.name != source.stem();
        if let Some(unit) = &source.unit
            && source.kind == Kind::Number
            && !has_unit_in_name
        {
            sink.declare_unit(column, unit)?;
        }
    }
    Ok(())
}

/// Declares the fields that hold times, and returns the indices of those that the table accepts.
fn declare_timestamps(
    reading: &Reading,
    columns: &[FileColumn],
    sink: &mut RowSink<'_>,
) -> Vec<usize> {
    let mut timestamps = Vec::new();
    for (index, (source, column)) in reading.columns().iter().zip(columns).enumerate() {
        if !source.holds_times() || column.is_tag {
            continue;
        }
        let is_accepted = sink.declare_type(column, DeclaredType::TimeTexts);
        if is_accepted {
            sink.typed.stated_zones.insert(column.name.clone(), reading.zone_of(source));
            timestamps.push(index);
        }
    }
    timestamps
}

/// Appends a column `x_text` for each source `x` that may have states.
fn add_state_columns(sources: &[SourceColumn], columns: &mut Vec<FileColumn>) -> Vec<StateColumn> {
    let mut state_columns = Vec::new();
    for source in (0..sources.len()).filter(|index| sources[*index].has_states()) {
        let mut name = format!("{}_text", columns[source].name);
        while columns.iter().any(|column| column.name == name) {
            name.push_str("_text");
        }
        columns.push(FileColumn::field(name));
        state_columns.push(StateColumn { source, is_used: false });
    }
    state_columns
}

#[inline]
fn cell_value<'c>(cell: &'c Cell, source: &SourceColumn, texts: &[&str]) -> Option<Value<'c>> {
    match cell {
        Cell::Number(number) if number.is_nan() => None,
        Cell::Number(number) => Some(exact_integer(source, texts).unwrap_or(Value::Float(*number))),
        Cell::Flag(flag) => Some(Value::Boolean(*flag)),
        Cell::Text(text) if text.is_empty() => None,
        Cell::Text(text) => Some(Value::Text(strip_formula_guard(text))),
    }
}

/// Parses the cell again if its column has integers that a double would round.
fn exact_integer(source: &SourceColumn, texts: &[&str]) -> Option<Value<'static>> {
    match source.whole? {
        Whole::Signed => cell_text(source, texts).parse().ok().map(Value::Integer),
        Whole::Unsigned => cell_text(source, texts).parse().ok().map(Value::Unsigned),
    }
}

fn cell_text<'t>(source: &SourceColumn, texts: &[&'t str]) -> &'t str {
    texts.get(source.place()).map_or("", |text| text.trim())
}

fn ends_within_line(path: &Path) -> std::io::Result<bool> {
    let mut file = File::open(path)?;
    let mut first = Vec::new();
    file.by_ref().take(4).read_to_end(&mut first)?;

    let mut last = [0; 2];
    file.seek(SeekFrom::End(-2))?;
    file.read_exact(&mut last)?;
    // The last bytes of a compressed file mean nothing. In UTF-16 a line end has two.
    Ok(!tidewire_text::is_packed(&first) && !matches!(last, [_, b'\n' | b'\r'] | [b'\n', 0]))
}

/// Removes the apostrophe that protects a string from being read as a formula by a spreadsheet.
fn strip_formula_guard(text: &str) -> &str {
    text.strip_prefix('\'').filter(|text| text.starts_with(['=', '+', '-', '@'])).unwrap_or(text)
}

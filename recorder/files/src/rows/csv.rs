//! CSV files, read as `tidewire-csv` detects them.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

use tidewire_csv::{Cell, Column as Source, Kind, Line, Reading, Whole, is_iso_time};
use tidewire_store::{Decimal, Value};

use super::error::Abort;
use super::quality::{self, Candidate, QualityFilter};
use super::sink::{Column, Sink};
use super::typed::Declared;
use super::{RowsError, Settings, common};

pub fn read(path: &Path, settings: &Settings, sink: &mut Sink<'_>) -> Result<(), Abort> {
    let mut reading = Reading::open(path, &settings.reading)?;
    let mut columns = columns(path, &mut reading, settings, sink)?;
    sink.check_tags(&columns)?;
    sink.about.facts.extend(reading.facts().iter().cloned());
    sink.about.facts.push(common::tags(&columns));
    sink.about.notes.extend(reading.guesses().iter().cloned());
    let decimals = decimals(path, &reading, &columns, settings, sink)?;
    let timestamps = timestamps(&reading, &columns, sink);
    let candidates = quality_candidates(&reading, &columns, settings)?;
    let mut qualities = QualityFilter::new(&candidates, &columns, sink);
    let sources = reading.columns().to_vec();
    // Each column with states has a second one for them.
    let states: Vec<usize> = (0..sources.len()).filter(|at| sources[*at].has_states()).collect();
    for at in &states {
        let mut name = format!("{}_text", columns[*at].name);
        while columns.iter().any(|column| column.name == name) {
            name.push_str("_text");
        }
        columns.push(Column { name, is_tag: false });
    }
    let mut has_states = vec![false; states.len()];

    let separator = char::from(reading.separator()).to_string();
    let below = reading.each(&mut |line| match line {
        Line::Wrong { line, what, text } => Ok(sink.refuse.put(line, what, &text)?),
        Line::Row(row, cells) => {
            let mut exact = Vec::new();
            for &at in &decimals {
                if !matches!(row.cells[at], Cell::Number(number) if !number.is_nan()) {
                    continue;
                }
                let text = cells.get(sources[at].place()).map_or("", |cell| cell.trim());
                let Some(number) = sources[at].exact(text) else {
                    let what = common::no_decimal(text, &sources[at].name);
                    return Ok(sink.refuse.put(row.line, what, &cells.join(&separator))?);
                };
                exact.push((at, number.to_string()));
            }
            let mut values = Vec::with_capacity(columns.len());
            values.extend(sources.iter().zip(&row.cells).map(|(column, cell)| match cell {
                Cell::Number(number) if number.is_nan() => None,
                Cell::Number(number) => Some(self::number(*number, column, cells)),
                Cell::Flag(flag) => Some(Value::Boolean(*flag)),
                Cell::Text(text) => (!text.is_empty()).then(|| Value::Text(no_formula(text))),
            }));
            for (at, is_seen) in states.iter().zip(&mut has_states) {
                let state = values[*at].take_if(|value| matches!(value, Value::Text(_)));
                *is_seen |= state.is_some();
                values.push(state);
            }
            // The other texts of such a column mark missing values.
            for at in &timestamps {
                values[*at].take_if(|it| matches!(it, Value::Text(text) if !is_iso_time(text)));
            }
            exact.iter().for_each(|(at, text)| values[*at] = Some(Value::Text(text)));
            qualities.row(sink, row.time_ns, &columns, &values)
        }
    })?;
    for (index, at) in states.iter().enumerate().filter(|(index, _)| has_states[*index]) {
        let (name, second) = (&columns[*at].name, &columns[sources.len() + index].name);
        sink.about.notes.push(format!("the words among the numbers of `{name}` are in `{second}`"));
    }
    sink.about.notes.extend(qualities.notes(&columns));
    sink.about.notes.extend(reading.notes().into_iter().chain(below));
    if is_open(path).map_err(RowsError::io("read", path))? {
        sink.about.notes.push("the last line has no line end: if the file was still being written, its last value may lack digits".to_owned());
    }
    Ok(())
}

/// The indices of the columns that an option names.
fn named(
    path: &Path,
    reading: &Reading,
    option: &str,
    names: &[String],
) -> Result<Vec<usize>, RowsError> {
    let there = || reading.columns().iter().map(|column| column.name.as_str());
    let at = |name: &String| {
        reading.column(name).ok_or_else(|| common::no_column(path, option, name, there()))
    };
    names.iter().map(at).collect()
}

/// The columns of the table, and which of them are tags.
fn columns(
    path: &Path,
    reading: &mut Reading,
    settings: &Settings,
    sink: &Sink<'_>,
) -> Result<Vec<Column>, RowsError> {
    let mut tags = named(path, reading, "tag", &settings.tags)?;
    let is_point = |name: &str| name.trim().eq_ignore_ascii_case("point");
    tags.extend(reading.columns().iter().position(|column| is_point(&column.name)));
    // A historian's tag names stay a field if the table or the user says so.
    let is_field = |at: &usize| {
        let mut texts = settings.reading.text.iter();
        sink.is_field(reading.names()[*at]) || texts.any(|name| reading.column(name) == Some(*at))
    };
    tags.extend(reading.series_column().filter(|at| !is_field(at)));
    tags.iter().for_each(|column| reading.take_as_tag(*column));
    let names = reading.names().into_iter().enumerate();
    let column = |(at, name)| Column { name: common::name(name, at), is_tag: tags.contains(&at) };
    Ok(names.map(column).collect())
}

/// The columns that may hold qualities, with the cells of the whole file. `--text` keeps a column ordinary.
fn quality_candidates(
    reading: &Reading,
    columns: &[Column],
    settings: &Settings,
) -> Result<Vec<Candidate>, RowsError> {
    let texts: Vec<usize> =
        settings.reading.text.iter().filter_map(|name| reading.column(name)).collect();
    let mut candidates = quality::candidates(columns);
    candidates.retain(|it| !texts.contains(&it.status));
    if candidates.is_empty() {
        return Ok(candidates);
    }
    let mut lines = reading.lines()?;
    while let Some((_, cells)) = lines.read()? {
        for candidate in &mut candidates {
            let source = &reading.columns()[candidate.status];
            // Concatenated files repeat their header.
            if let Some(cell) = cells.get(source.place()).filter(|cell| cell.trim() != source.name)
            {
                candidate.look_at(cell);
            }
        }
    }
    Ok(candidates)
}

/// The indices of the columns that are exact decimals. Others are reported if a double rounds their numbers.
fn decimals(
    path: &Path,
    reading: &Reading,
    columns: &[Column],
    settings: &Settings,
    sink: &mut Sink<'_>,
) -> Result<Vec<usize>, RowsError> {
    let declared = named(path, reading, "exact", &settings.exact)?;
    let mut decimals = Vec::new();
    for (at, (source, column)) in reading.columns().iter().zip(columns).enumerate() {
        if declared.contains(&at) {
            if source.kind != Kind::Number {
                let what = format!(
                    "column `{}` is not a field of numbers, which `--exact` needs",
                    source.name
                );
                return Err(RowsError::file(path, what));
            }
            sink.decimal(column, Decimal::MAX_DIGITS, 0);
        }
        if source.kind == Kind::Number && sink.is_decimal(&column.name) {
            decimals.push(at);
        } else if let Some(number) = source.rounded() {
            sink.about.notes.push(common::rounded(number, &source.name));
        }
    }
    Ok(decimals)
}

/// The indices of the columns that are timestamp fields.
fn timestamps(reading: &Reading, columns: &[Column], sink: &mut Sink<'_>) -> Vec<usize> {
    let mut timestamps = Vec::new();
    for (at, (source, column)) in reading.columns().iter().zip(columns).enumerate() {
        if source.holds_times() && !column.is_tag && sink.declare(column, Declared::TimeTexts) {
            sink.typed.stated_zones.insert(column.name.clone(), reading.zone_of(source));
            timestamps.push(at);
        }
    }
    timestamps
}

/// A number in the type of its column.
fn number(number: f64, column: &Source, cells: &[&str]) -> Value<'static> {
    let text = || cells.get(column.place()).map_or("", |cell| cell.trim());
    let whole = match column.whole {
        None => None,
        Some(Whole::Signed) => text().parse().ok().map(Value::Integer),
        Some(Whole::Unsigned) => text().parse().ok().map(Value::Unsigned),
    };
    whole.unwrap_or(Value::Float(number))
}

/// Whether a text ends in the middle of a line.
fn is_open(path: &Path) -> std::io::Result<bool> {
    let (mut file, mut first, mut last) = (File::open(path)?, Vec::new(), [0; 2]);
    file.by_ref().take(4).read_to_end(&mut first)?;
    file.seek(SeekFrom::End(-2))?;
    file.read_exact(&mut last)?;
    // The last bytes of a compressed file mean nothing. In UTF-16 a line end has two.
    Ok(!tidewire_text::is_packed(&first) && !matches!(last, [_, b'\n' | b'\r'] | [b'\n', 0]))
}

/// Removes the apostrophe that protects a string from being read as a formula by a spreadsheet.
fn no_formula(text: &str) -> &str {
    text.strip_prefix('\'').filter(|text| text.starts_with(['=', '+', '-', '@'])).unwrap_or(text)
}

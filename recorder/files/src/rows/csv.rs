//! CSV files, read as `tidewire-csv` detects them.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

use tidewire_csv::{Cell, Column as Source, Line, Reading, Whole};
use tidewire_store::Value;

use super::error::Abort;
use super::sink::{Column, Sink};
use super::{Options, RowsError, common};

pub fn read(path: &Path, options: &Options, sink: &mut Sink<'_>) -> Result<(), Abort> {
    let mut reading = Reading::open(path, &options.reading)?;
    let mut tags = Vec::new();
    for name in &options.tags {
        tags.push(reading.column(name).ok_or_else(|| {
            let names = reading.columns().iter().map(|column| column.name.as_str());
            common::no_column(path, "tag", name, names)
        })?);
    }
    let is_point = |name: &str| name.trim().eq_ignore_ascii_case("point");
    tags.extend(reading.columns().iter().position(|column| is_point(&column.name)));
    tags.iter().for_each(|column| reading.take_as_text(*column));
    let names = reading.names().into_iter().enumerate();
    let columns: Vec<Column> = names
        .map(|(at, name)| Column { name: common::name(name, at), is_tag: tags.contains(&at) })
        .collect();
    sink.check_tags(&columns)?;
    sink.about.facts.extend(reading.facts().iter().cloned());
    sink.about.facts.push(common::tags(&columns));
    sink.about.notes.extend(reading.guesses().iter().cloned());

    let sources = reading.columns().to_vec();
    let below = reading.each(&mut |line| match line {
        Line::Wrong { line, what, text } => Ok(sink.refuse.put(line, what, &text)?),
        Line::Row(row, cells) => {
            let values = sources.iter().zip(&row.cells).map(|(column, cell)| match cell {
                Cell::Number(number) if number.is_nan() => None,
                Cell::Number(number) => Some(self::number(*number, column, cells)),
                Cell::Flag(flag) => Some(Value::Boolean(*flag)),
                Cell::Text(text) => (!text.is_empty()).then(|| Value::Text(no_formula(text))),
            });
            sink.row(row.time_ns, &columns, &values.collect::<Vec<_>>())
        }
    })?;
    sink.about.notes.extend(below);
    if is_open(path).map_err(RowsError::io("read", path))? {
        sink.about.notes.push("the last line has no line end: if the file was still being written, its last value may lack digits".to_owned());
    }
    Ok(())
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
    let (mut file, mut first, mut last) = (File::open(path)?, [0; 2], [0; 2]);
    file.read_exact(&mut first)?;
    file.seek(SeekFrom::End(-2))?;
    file.read_exact(&mut last)?;
    // The last bytes of a compressed file mean nothing. In UTF-16 a line end has two.
    Ok(first != [0x1f, 0x8b] && !matches!(last, [_, b'\n' | b'\r'] | [b'\n', 0]))
}

/// Removes the apostrophe that protects a string from being read as a formula by a spreadsheet.
fn no_formula(text: &str) -> &str {
    text.strip_prefix('\'').filter(|text| text.starts_with(['=', '+', '-', '@'])).unwrap_or(text)
}

//! Reads the rows of a file into a survey. What is wrong with the file is reported when it is analysed.

use std::collections::HashMap;
use std::path::Path;

use tidewire_csv::{Cell, CsvError, Kind, Line, Reading};
use tidewire_replay::{Selection, Source, Timeline};
use tidewire_store::{StoreReader, TableName};
use tidewire_types::line::{RowRef, ScalarRef};

use super::survey::Survey;
use crate::cli::analytics::series::point_column;

pub fn of_csv(mut source: Reading) -> Option<Survey> {
    let point = point_column(&source);
    point.iter().for_each(|at| source.take_as_tag(*at));
    let columns = source.columns().iter().map(|column| (&*column.name, column.kind));
    let mut survey = Survey::new(columns, point);
    let read = source.each(&mut |line| {
        if let Line::Row(row, _) = line {
            survey.push(row.time_ns, &row.cells);
        }
        Ok::<_, CsvError>(())
    });
    read.is_ok().then_some(survey)
}

/// The table of a recording that has nothing else.
pub fn only_table(reader: &StoreReader) -> Option<TableName> {
    match &Source::all(reader)[..] {
        [Source::Table(table)] => Some(table.clone()),
        _ => None,
    }
}

/// Reads a file that was imported into this recording.
pub fn of_imported(dir: &Path) -> Option<Survey> {
    let reader = StoreReader::open(dir).ok()?;
    let table = only_table(&reader)?;
    let tables = reader.tables();
    let view = tables.view(&table, &(i64::MIN..=i64::MAX)).ok()??;
    // The first column stands for the series that the import has told apart already.
    let mut columns = vec![("point".to_owned(), Kind::Text)];
    for field in view.fields() {
        let is_text = field.kind == tidewire_store::Kind::Text;
        columns.push((field.name.to_string(), if is_text { Kind::Text } else { Kind::Number }));
    }
    let mut survey = Survey::new(columns.iter().map(|(name, kind)| (&**name, *kind)), Some(0));
    let places: HashMap<&str, usize> = columns.iter().map(|(name, _)| &**name).zip(0..).collect();
    let empty_row: Vec<Cell> = columns.iter().map(|(_, kind)| empty_cell(*kind)).collect();

    let selection = Selection { sources: vec![Source::Table(table)], ..Selection::default() };
    for (_, sample) in Timeline::new(&reader, &selection).ok()?.flatten() {
        let Ok(row) = RowRef::decode(&sample.payload) else { continue };
        let mut cells = empty_row.clone();
        cells[0] = Cell::Text(format!("{}/{}", row.point, row.tags));
        for (name, value) in &row.fields {
            if let Some(place) = places.get(&**name) {
                cells[*place] = cell(value);
            }
        }
        survey.push(sample.info.source_time, &cells);
    }
    Some(survey)
}

fn empty_cell(kind: Kind) -> Cell {
    if kind == Kind::Text { Cell::Text(String::new()) } else { Cell::Number(f64::NAN) }
}

fn cell(value: &ScalarRef<'_>) -> Cell {
    match value {
        ScalarRef::Number(number) => Cell::Number(*number),
        ScalarRef::Integer(number) => Cell::Number(*number as f64),
        ScalarRef::UnsignedInteger(number) => Cell::Number(*number as f64),
        ScalarRef::Flag(flag) => Cell::Flag(*flag),
        ScalarRef::Text(text) => Cell::Text(text.to_string()),
    }
}

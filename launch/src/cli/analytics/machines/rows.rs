//! Feeds the rows of a file to a [`Survey`], which guesses the columns that name machines.
//!
//! Errors only make the result `None`: what is wrong with the file is reported when it is analysed.

use std::collections::HashMap;
use std::path::Path;

use tidewire_csv::{Cell, CsvError, Kind, Line, Reading};
use tidewire_detect::is_measurement;
use tidewire_files::rows::Survey;
use tidewire_replay::{Selection, Source, Timeline};
use tidewire_store::{StoreReader, TableName};
use tidewire_tiers::TIERS;
use tidewire_types::line::{RowRef, ScalarRef};

use crate::cli::analytics::input::point_column;

pub fn survey_csv(mut source: Reading) -> Option<Survey> {
    let point = point_column(&source);
    if let Some(column) = point {
        source.take_as_tag(column);
    }
    let columns = source.columns().iter().map(|column| (&*column.name, column.kind));
    let mut survey = Survey::new(columns, point, is_measurement);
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
pub fn survey_imported(dir: &Path) -> Option<Survey> {
    let reader = StoreReader::open_tiered(dir, TIERS).ok()?;
    let table = only_table(&reader)?;
    let tables = reader.tables();
    let view = tables.view(&table, &(i64::MIN..=i64::MAX)).ok()??;

    // The first column stands for the series that the import has told apart already.
    let mut columns = vec![("point".to_owned(), Kind::Text)];
    for field in view.fields() {
        let is_text = field.kind == tidewire_store::Kind::Text;
        columns.push((field.name.to_string(), if is_text { Kind::Text } else { Kind::Number }));
    }
    let mut survey =
        Survey::new(columns.iter().map(|(name, kind)| (&**name, *kind)), Some(0), is_measurement);
    let column_indices: HashMap<&str, usize> =
        columns.iter().map(|(name, _)| &**name).zip(0..).collect();
    let empty_row: Vec<Cell> = columns.iter().map(|(_, kind)| empty_cell(*kind)).collect();

    let selection = Selection { sources: vec![Source::Table(table)], ..Selection::default() };
    for (_, sample) in Timeline::new(&reader, &selection).ok()?.flatten() {
        let Ok(row) = RowRef::decode(&sample.payload) else { continue };
        let mut cells = empty_row.clone();
        cells[0] = Cell::Text(format!("{}/{}", row.point, row.tags));
        for (name, value) in &row.fields {
            if let Some(index) = column_indices.get(&**name) {
                cells[*index] = cell(value);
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

#[cfg(test)]
mod tests {
    use tidewire_csv::{Options, Reading};

    use super::survey_csv;

    /// `row` gives the second and the other cells of each row.
    fn found(header: &str, row: impl Fn(usize) -> (usize, String)) -> Vec<String> {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("plant.csv");
        let lines = (0..240)
            .map(row)
            .map(|(second, cells)| format!("{},{cells}\n", 1_790_000_000 + second));
        std::fs::write(&file, format!("time,{header}\n{}", String::from_iter(lines))).unwrap();
        let source = Reading::open(&file, &Options::default()).unwrap();
        survey_csv(source).unwrap().name_columns(&[])
    }

    #[test]
    fn machines_are_found_by_shared_times_or_by_their_levels() {
        assert_eq!(found("silo,t", |row| (row / 3, format!("s{},{row}.5", row % 3))), ["silo"]);
        assert_eq!(
            found("t,silo", |row| (row % 120, format!("{row},{}", row / 120 + 7))),
            ["silo"]
        );
        assert_eq!(
            found("silo,t", |row| (row, format!("s{0},{0}0.{1}", row % 2 + 1, row % 7))),
            ["silo"]
        );
        let two_sites = |row| (row / 6, format!("p{},s{},1.5", row / 3 % 2, row % 3));
        assert_eq!(found("site,silo,t", two_sites), ["silo", "site"]);
    }

    #[test]
    fn machines_are_found_by_their_title_or_at_unequal_rates() {
        let alike = |row| (row, format!("{},5.{}", row % 2 + 1, row % 7));
        assert_eq!(found("Device ID,t", alike), ["Device ID"]);
        assert!(found("sensor,t", alike).is_empty());
        let one_after_the_other = |row| (row, format!("m{},5.{}", row / 120, row % 7));
        assert_eq!(found("machine,t", one_after_the_other), ["machine"]);
        let one_is_slow = |row: usize| {
            let (silo, level) = if row % 20 == 10 { ("slow", 80) } else { ("fast", 20) };
            (row, format!("{silo},{level}.{}", row % 7))
        };
        assert_eq!(found("silo,t", one_is_slow), ["silo"]);
    }

    #[test]
    fn modes_and_labels_are_no_machines() {
        let modes = |row| (row, format!("m{0},{0}000.{1}", row / 40 % 2 + 1, row % 7));
        assert!(found("mode,rpm", modes).is_empty());
        assert!(found("ms,volts", |row| (row / 10, format!("{}00,1.5", row % 10))).is_empty());
        assert!(found("side,price", |row| (row / 4, format!("s{},{row}.5", row % 2))).is_empty());
        assert!(found("side,price", |row| (row, format!("s{},{row}.5", row % 2))).is_empty());
        assert!(
            found("point,site,t", |row| (row / 2, format!("p{0},s{0},1.5", row % 2))).is_empty()
        );
    }
}

//! Finds the tags of a file whose user has named none.
//!
//! A table that exists keeps its tags, so that a later file continues its series. For a new table,
//! the file is read once more before its import, and a [`Survey`] looks at its rows. That works
//! alike for each format, since it takes the rows as the sink would.

use tidewire_csv::{Cell, Kind as CellKind};
use tidewire_store::{Store, TableName, Value};

use super::rejects::RejectLog;
use super::sink::{FileColumn, RowSink, value_text};
use super::survey::Survey;
use super::{Kind, Settings, read_file};
use crate::Access;
use crate::archive::InputFile;

/// The survey holds its rows in memory, so it looks only at the beginning of a large file.
const MAX_SURVEYED_ROWS: usize = 1_000_000;
const MAX_SURVEYED_CELLS: usize = 8_000_000;

/// So many rows show which columns have texts.
const LEADING_ROWS: usize = 100;

/// The name of the fact for each tag that was guessed from the rows.
pub const FOUND_TAG: &str = "found tag";

#[derive(Default)]
pub struct FoundTags {
    /// The tags to import the file with. It is empty if the reader's own choice stands.
    pub all: Vec<String>,
    /// Those of them that were guessed from the rows.
    pub guessed: Vec<String>,
}

/// Tells the user which columns are taken as the names of machines.
pub fn series_note(columns: &[String]) -> String {
    let columns = columns.join(" and ").replace(char::is_control, "\u{fffd}");
    format!("each {columns} is a series of its own")
}

/// Finds no tags in a file that cannot be read: its import will say what is wrong.
pub(super) fn find(
    input: &InputFile<'_>,
    kind: Kind,
    store: &Store,
    table: &TableName,
    settings: &Settings,
    progress: &mut dyn FnMut(u64),
) -> FoundTags {
    let has_columns =
        matches!(kind, Kind::Csv | Kind::Json | Kind::Parquet | Kind::Arrow | Kind::ArrowStream);
    if !settings.finds_tags || !settings.tags.is_empty() || !has_columns {
        return FoundTags::default();
    }
    let stored_tags = stored_tags(store, table);
    if stored_tags.as_ref().is_some_and(Vec::is_empty) {
        return FoundTags::default();
    }

    let access = Access::default();
    let rejects = RejectLog::new(&input.name, None);
    let sink = RowSink::new(input.path, store, &access, table.clone(), settings, rejects, progress);
    let mut sink = sink.surveying(RowSurvey::new(stored_tags.is_none()));
    let _ = read_file(input.path, kind, settings, &mut sink);
    let Some(survey) = sink.survey.take() else { return FoundTags::default() };

    let columns = survey.columns.clone();
    let fields = columns.iter().filter(|column| !column.is_tag).map(|column| &column.name);
    let mut found = FoundTags::default();
    if let Some(stored_tags) = stored_tags {
        found.all.extend(fields.filter(|name| stored_tags.contains(name)).cloned());
    } else {
        found.guessed = survey.name_columns(&settings.likely_tags);
        found.guessed.retain(|name| !settings.reading.text.contains(name));
        found.all.clone_from(&found.guessed);
    }
    // Some readers choose tags of their own only while none is named.
    if !found.all.is_empty() {
        found.all.extend(columns.into_iter().filter(|column| column.is_tag).map(|tag| tag.name));
    }
    found
}

/// `None` if the recording has no rows of the table.
fn stored_tags(store: &Store, table: &TableName) -> Option<Vec<String>> {
    let tables = store.tables();
    let view = tables.view_past_damage(table, &(i64::MIN..=i64::MAX), &mut |_| {}).ok()??;
    (!view.is_empty()).then(|| view.all_series().tags().map(|tag| tag.to_string()).collect())
}

/// Passes the rows of a sink on to a [`Survey`]. Its first column stands for the tags that the
/// reader has chosen itself, and the file's columns follow.
pub struct RowSurvey {
    /// Without this, it takes only the names of the columns.
    wants_rows: bool,
    columns: Vec<FileColumn>,
    /// The rows wait here until it is known which columns have texts.
    leading_rows: Vec<(i64, Vec<Option<Cell>>)>,
    kinds: Vec<CellKind>,
    survey: Option<Survey>,
    rows: usize,
}

impl RowSurvey {
    fn new(wants_rows: bool) -> Self {
        Self {
            wants_rows,
            columns: Vec::new(),
            leading_rows: Vec::new(),
            kinds: Vec::new(),
            survey: None,
            rows: 0,
        }
    }

    /// Takes a row, and returns whether further ones could change the result.
    pub fn push(
        &mut self,
        time: i64,
        columns: &[FileColumn],
        values: &[Option<Value<'_>>],
    ) -> bool {
        if self.rows == 0 {
            self.columns = columns.to_vec();
        }
        self.rows += 1;

        let mut tags = String::new();
        let mut cells = vec![None; self.columns.len() + 1];
        for (index, (column, value)) in self.columns.iter().zip(values).enumerate() {
            match value {
                Some(value) if column.is_tag => tags.extend([&value_text(value), "\0"]),
                Some(value) => cells[index + 1] = Some(cell_of(*value)),
                None => {}
            }
        }
        cells[0] = Some(Cell::Text(tags));

        self.leading_rows.push((time, cells));
        if self.rows >= LEADING_ROWS {
            self.pass_on_rows();
        }
        let has_room =
            self.rows < MAX_SURVEYED_ROWS && self.rows * self.columns.len() < MAX_SURVEYED_CELLS;
        self.wants_rows && has_room && self.survey.as_ref().is_none_or(Survey::has_candidates)
    }

    /// Begins the survey if that has not happened, and gives it the waiting rows.
    fn pass_on_rows(&mut self) {
        let columns = &self.columns;
        let survey = self.survey.get_or_insert_with(|| {
            let kind_of = |index: usize| {
                let mut cells = self.leading_rows.iter().map(|(_, cells)| &cells[index]);
                let has_texts = cells.any(|cell| matches!(cell, Some(Cell::Text(_))));
                if has_texts { CellKind::Text } else { CellKind::Number }
            };
            self.kinds = (0..=columns.len()).map(kind_of).collect();
            let names = ["point"].into_iter().chain(columns.iter().map(|column| &*column.name));
            Survey::new(names.zip(self.kinds.iter().copied()), Some(0))
        });

        for (time, cells) in self.leading_rows.drain(..) {
            let cells = cells.into_iter().zip(&self.kinds);
            let cells: Vec<Cell> =
                cells.map(|(cell, kind)| cell.unwrap_or_else(|| missing_cell(*kind))).collect();
            survey.push(time, &cells);
        }
    }

    fn name_columns(mut self, known: &[String]) -> Vec<String> {
        self.pass_on_rows();
        self.survey.map(|survey| survey.name_columns(known)).unwrap_or_default()
    }
}

fn cell_of(value: Value<'_>) -> Cell {
    match value {
        Value::Float(number) => Cell::Number(number),
        Value::Integer(number) => Cell::Number(number as f64),
        Value::Unsigned(number) => Cell::Number(number as f64),
        Value::Boolean(flag) => Cell::Flag(flag),
        Value::Text(text) => Cell::Text(text.to_owned()),
    }
}

fn missing_cell(kind: CellKind) -> Cell {
    if kind == CellKind::Text { Cell::Text(String::new()) } else { Cell::Number(f64::NAN) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `row` gives the second and the other cells of each row.
    fn found(header: &str, row: impl Fn(usize) -> (usize, String)) -> Vec<String> {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("plant.csv");
        let lines = (0..240)
            .map(row)
            .map(|(second, cells)| format!("{},{cells}\n", 1_790_000_000 + second));
        std::fs::write(&file, format!("time,{header}\n{}", String::from_iter(lines))).unwrap();
        let store = Store::open(dir.path().join("run"), Default::default()).unwrap();
        let stem = "plant".to_owned();
        let input = InputFile { path: &file, name: file.clone(), stem, kind: None, sheet: None };
        let settings = Settings { finds_tags: true, ..Settings::default() };
        let table = TableName::new("plant");
        let found = find(&input, Kind::Csv, &store, &table, &settings, &mut |_| {});
        assert!(store.tables().table(&table).is_none(), "the survey leaves no trace");
        found.guessed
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

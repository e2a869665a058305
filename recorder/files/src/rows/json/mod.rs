//! Imports JSON lines, or an array of objects, which may be in a `wrapper`. Each object is a row,
//! and each *member* a column.
//!
//! The file is opened twice. A `sample` of its first objects shows the time and the types, as in a
//! CSV file. Then all objects are imported, and a member gets its column when it first appears.
//! Nested objects are flattened, and nested arrays become strings.

mod digits;
mod exact;
mod number;
mod object;
mod sample;
mod stream;
mod wrapper;

use std::ops::ControlFlow;
use std::path::Path;

use serde_json::Value as Json;
use tidewire_csv::Reading;
use tidewire_store::{LogicalType, Value};

use super::common::{self, NotDecimal};
use super::error::ReadAbort;
use super::quality::{self, QualityCandidate, QualityFilter};
use super::sink::{FileColumn, RowSink};
use super::typed::{DeclaredType, WIDEST_DECIMAL, list_text};
use super::{RowsError, Settings};
use exact::{DecimalCell, ExactDecimals};
use number::NumberTypes;
use object::{FlatObject, MAX_MEMBERS};
use sample::JsonSample;
use stream::visit_values;

/// Why a line, or an element of the array, is rejected.
#[derive(Debug, thiserror::Error)]
enum JsonRowError {
    /// The parser saw only one line, whose real number is reported separately.
    #[error("{}", .0.to_string().replace("at line 1 column", "at column"))]
    InvalidLine(serde_json::Error),
    #[error("the list cannot be read past this position: {0}")]
    InvalidArray(serde_json::Error),
    #[error("the object is empty")]
    EmptyObject,
    #[error("expected an object such as `{}`", r#"{"level": 1.5}"#)]
    NotObject,
    #[error("with `{name}` there are more than {MAX_MEMBERS} different members")]
    TooManyMembers { name: String },
    /// This has the message of the CSV parser.
    #[error("{0}")]
    InvalidTime(String),
    #[error(transparent)]
    NotDecimal(#[from] NotDecimal),
}

pub fn read(path: &Path, settings: &Settings, sink: &mut RowSink<'_>) -> Result<(), ReadAbort> {
    let sample = JsonSample::read(path, settings)?;
    let mut import = JsonImport::new(path, sample, settings, sink)?;
    visit_values(path, settings, &mut |line, text, parsed| {
        let loaded = parsed.and_then(|value| import.object.load(value));
        import.add_new_columns(sink);
        match loaded.and_then(|()| import.check_row(text)) {
            Ok(row) => import.add_row(&row, sink)?,
            Err(reason) => sink.rejects.add(line, reason.to_string(), text)?,
        }
        Ok(ControlFlow::Continue(()))
    })?;
    import.report(sink);
    if let Some(list) = stream::wrapped_list(path, settings)? {
        sink.notes.push(format!("the rows are those of `{}`, and the rest is left out", list.name));
    }
    Ok(())
}

/// All lists of members here hold indices, which are the same in `object` and in `columns`.
struct JsonImport<'a> {
    settings: &'a Settings,
    object: FlatObject,
    columns: Vec<FileColumn>,

    time_parser: Reading,
    /// These hold the row's time, and are not stored as fields.
    time_members: Vec<usize>,
    /// The parser needs the time members, the zone, and for local times the tags.
    time_inputs: Vec<usize>,
    /// These hold other times, and become timestamp fields.
    timestamp_members: Vec<usize>,

    numbers: NumberTypes,
    decimals: ExactDecimals,
    /// These are list fields in the recording.
    list_members: Vec<usize>,
    /// These have had an array that became a string.
    stringified_members: Vec<usize>,

    quality_candidates: Vec<QualityCandidate>,
    /// This is made at the first row, when the exact decimals have been declared.
    qualities: Option<QualityFilter>,
}

/// The parts of a row that could have made it invalid.
struct CheckedRow {
    time: i64,
    decimals: Vec<DecimalCell>,
}

impl<'a> JsonImport<'a> {
    fn new(
        path: &Path,
        sample: JsonSample,
        settings: &'a Settings,
        sink: &mut RowSink<'_>,
    ) -> Result<Self, RowsError> {
        let quality_candidates = quality_candidates(&sample, settings);
        let JsonSample { object, rows, members_with_numbers } = sample;
        let mut reading = Reading::of_cells(path, &object.names, rows, &settings.reading)?;
        sink.facts.extend(common::time_facts(reading.facts()).cloned());
        sink.notes.extend(common::time_guesses(&reading));
        common::check_named_columns(path, settings, &object.names)?;

        let numbers = NumberTypes::new(reading.columns(), &members_with_numbers);
        let mut timestamp_members = Vec::new();
        for column in reading.columns().iter().filter(|column| column.holds_times()) {
            sink.typed.stated_zones.insert(column.name.clone(), reading.zone_of(column));
            timestamp_members.push(column.place());
        }

        let time_members = reading.time_cells();
        let mut time_inputs = time_members.clone();
        time_inputs.extend(reading.zone_cell());
        // A local time that comes twice when summer time ends is resolved within its series.
        let is_local = common::has_local_zone(reading.facts());
        for (member, name) in object.names.iter().enumerate() {
            if is_tag(name, settings) {
                reading.take_cell_as_tag(member);
                if is_local {
                    time_inputs.push(member);
                }
            }
        }

        Ok(Self {
            settings,
            object,
            columns: Vec::new(),
            time_parser: reading,
            time_members,
            time_inputs,
            timestamp_members,
            numbers,
            decimals: ExactDecimals::default(),
            list_members: Vec::new(),
            stringified_members: Vec::new(),
            quality_candidates,
            qualities: None,
        })
    }

    fn add_new_columns(&mut self, sink: &mut RowSink<'_>) {
        for member in self.columns.len()..self.object.names.len() {
            let column = member_column(member, &self.object, self.settings);
            if !column.is_tag && !self.time_members.contains(&member) {
                self.declare_field(member, &column, sink);
            }
            self.columns.push(column);
        }
    }

    fn declare_field(&mut self, member: usize, column: &FileColumn, sink: &mut RowSink<'_>) {
        if self.settings.exact.contains(&self.object.names[member]) {
            sink.declare_decimal(column, WIDEST_DECIMAL);
        }
        if matches!(sink.stored_type(&column.name), Some(LogicalType::List(_))) {
            self.list_members.push(member);
        }
        if self.timestamp_members.contains(&member) {
            sink.declare_type(column, DeclaredType::TimeTexts);
        }
        if sink.is_decimal(&column.name) {
            self.decimals.members.push(member);
        } else if let Some(kind) = self.numbers.kind(member) {
            sink.declare_kind(column, kind);
        }
    }

    /// Checks the loaded object, which was parsed from `text`.
    fn check_row(&mut self, text: &str) -> Result<CheckedRow, JsonRowError> {
        let time = self.parse_time()?;
        let is_field =
            |member: usize| !self.columns[member].is_tag && !self.time_members.contains(&member);
        let decimals = self.decimals.read(&self.object, text, &self.numbers, is_field)?;
        Ok(CheckedRow { time, decimals })
    }

    fn parse_time(&mut self) -> Result<i64, JsonRowError> {
        let texts: Vec<String> =
            self.time_inputs.iter().map(|member| self.object.cell_text(*member)).collect();
        let time = self.time_parser.time(|member| {
            let position = self.time_inputs.iter().position(|input| *input == member)?;
            Some(texts[position].as_str())
        });
        time.map_err(|error| JsonRowError::InvalidTime(error.what))
    }

    fn add_row(&mut self, row: &CheckedRow, sink: &mut RowSink<'_>) -> Result<(), ReadAbort> {
        let array_texts = self.format_arrays();
        let mut values = vec![None; self.object.cells.len()];
        for (member, cell) in self.object.cells.iter().enumerate() {
            let Some(cell) = cell else { continue };
            if self.time_members.contains(&member) || self.decimals.members.contains(&member) {
                continue;
            }
            values[member] = match cell {
                Json::Bool(flag) => Some(Value::Boolean(*flag)),
                Json::Number(number) => self.numbers.convert_number(member, number),
                Json::String(text) if text.is_empty() => None,
                Json::String(text) if self.columns[member].is_tag => Some(Value::Text(text)),
                Json::String(text) => self.numbers.convert_string(member, text),
                Json::Array(_) => array_texts[member].as_deref().map(Value::Text),
                Json::Null | Json::Object(_) => None,
            };
        }
        for decimal in &row.decimals {
            values[decimal.member] = Some(Value::Text(&decimal.digits));
        }

        let qualities = self.qualities.get_or_insert_with(|| {
            QualityFilter::new(&self.quality_candidates, &self.columns, sink)
        });
        qualities.add_row(sink, row.time, &self.columns, &values)
    }

    /// Returns the text of each member that is an array in the loaded object.
    fn format_arrays(&mut self) -> Vec<Option<String>> {
        let mut texts = vec![None; self.object.cells.len()];
        for (member, cell) in self.object.cells.iter().enumerate() {
            let Some(array @ Json::Array(_)) = cell else { continue };
            if self.list_members.contains(&member) {
                texts[member] = list_text(array).ok();
                continue;
            }
            texts[member] = Some(array.to_string());
            if !self.stringified_members.contains(&member) {
                self.stringified_members.push(member);
            }
        }
        texts
    }

    fn report(self, sink: &mut RowSink<'_>) {
        let names = &self.object.names;
        sink.facts.push(common::tags_fact(&self.columns));
        sink.notes.extend(self.qualities.unwrap_or_default().notes(&self.columns));
        sink.notes.extend(self.time_parser.notes());
        sink.notes.extend(self.numbers.notes(names));
        sink.notes.extend(self.decimals.notes(names));
        if !self.stringified_members.is_empty() {
            let lists: Vec<&str> =
                self.stringified_members.iter().map(|member| &*names[*member]).collect();
            sink.notes.push(format!("lists are imported as text: `{}`", lists.join("`, `")));
        }
    }
}

fn is_tag(name: &str, settings: &Settings) -> bool {
    settings.tags.iter().any(|tag| tag == name) || name.eq_ignore_ascii_case("point")
}

fn member_column(member: usize, object: &FlatObject, settings: &Settings) -> FileColumn {
    let name = &object.names[member];
    FileColumn { name: common::column_name(name, member), is_tag: is_tag(name, settings) }
}

/// Finds the members that may mark another one's values as bad, and shows them their first cells.
fn quality_candidates(sample: &JsonSample, settings: &Settings) -> Vec<QualityCandidate> {
    let members = 0..sample.object.names.len();
    let columns: Vec<FileColumn> =
        members.map(|member| member_column(member, &sample.object, settings)).collect();
    let mut candidates = quality::candidates(&columns);
    for candidate in &mut candidates {
        for row in &sample.rows {
            candidate.observe(&row[candidate.status_column]);
        }
    }
    candidates
}

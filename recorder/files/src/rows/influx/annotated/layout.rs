//! Gives each column of a table of annotated CSV its role (measurement, tag, field or time), and
//! reads the table's rows as data points.
//!
//! A file for `influx write` annotates the roles. In the result of a Flux query they have to be
//! inferred. Such a result either has one field in each row, as the *pair* `_field` and `_value`,
//! or it was pivoted to a column for each field. Its *group key* normally has the tags.

use std::borrow::Cow;

use tidewire_store::Value;

use super::columns::{AnnotatedColumn, TableAnnotations, TableColumns};
use super::datatype::{self, Datatype, ParsedCell};
use super::error::{AnnotatedRowError, HeaderError, check_name};
use super::time::TimeParser;
use crate::rows::Settings;

/// The header of a Flux result begins with these columns, and that of its error with those.
pub const FLUX_RESULT_HEADER: [&str; 2] = ["result", "table"];
pub const FLUX_ERROR_HEADER: [&str; 2] = ["error", "reference"];

/// Flux adds the time range of the query to each row.
const FLUX_RANGE_COLUMNS: [&str; 2] = ["_start", "_stop"];

const STOP_TIME_NOTE: &str = "a table has no `_time`: its rows have the time of `_stop`";
const UNTYPED_NOTE: &str = "the export has no `#datatype`, so its numbers become floats: export \
    with annotations to keep integers";

/// Tags and fields come with their names.
#[derive(Debug)]
pub struct DataPoint<'a> {
    pub measurement: Cow<'a, str>,
    pub tags: Vec<(&'a str, Cow<'a, str>)>,
    pub fields: Vec<(Cow<'a, str>, ParsedCell<'a>)>,
    pub time: i64,
}

#[derive(Debug)]
pub struct TableLayout {
    columns: TableColumns,
    roles: ColumnRoles,
    time_parser: TimeParser,
    /// This applies if no column has the measurement.
    default_measurement: String,
    /// The caller takes these as they arise.
    pub notes: Vec<String>,
}

impl TableLayout {
    pub fn new(
        mut annotations: TableAnnotations,
        header: &[Cow<'_, str>],
        settings: &Settings,
        file_table: &str,
    ) -> Result<Self, HeaderError> {
        let zone = annotations.zone.take();
        let columns = annotations.into_columns(header)?;
        let roles = ColumnRoles::assign(&columns, settings)?;
        let time_column = &columns.list[roles.time];
        let time_parser = TimeParser::new(&time_column.format, zone, &settings.reading)?;

        let mut notes = Vec::new();
        if time_column.label == "_stop" {
            notes.push(STOP_TIME_NOTE.to_owned());
        }
        if roles.is_flux && time_column.datatype == Datatype::Unknown {
            notes.push(UNTYPED_NOTE.to_owned());
        }
        let default_measurement = settings.table.as_deref().unwrap_or(file_table).to_owned();
        Ok(Self { columns, roles, time_parser, default_measurement, notes })
    }

    /// Whether a row is the header of another table of a Flux result without annotations.
    pub fn is_next_header(&self, cells: &[Cow<'_, str>]) -> bool {
        let start = cells.iter().filter(|cell| !cell.is_empty()).take(2);
        self.roles.is_flux
            && (start.clone().eq(&FLUX_RESULT_HEADER) || start.eq(&FLUX_ERROR_HEADER))
    }

    /// Says for the report how times are read.
    pub fn time_fact(&self) -> Option<String> {
        self.time_parser.describe(&self.columns.list[self.roles.time].label)
    }

    pub fn read_point<'a>(
        &'a mut self,
        cells: &'a [Cow<'a, str>],
    ) -> Result<DataPoint<'a>, AnnotatedRowError> {
        let width = self.columns.header_width;
        let is_too_long = cells.iter().skip(width).any(|cell| !cell.is_empty());
        let is_too_short = self.roles.is_flux && cells.len() < width;
        if is_too_long || is_too_short {
            return Err(AnnotatedRowError::WrongWidth { cells: cells.len(), header: width });
        }
        self.settle_undecided(cells);

        let time = self.time_parser.parse(&self.columns.text(self.roles.time, cells))?;
        let measurement = match self.roles.measurement {
            Some(index) => self.columns.text(index, cells),
            None => Cow::from(&self.default_measurement),
        };
        if measurement.is_empty() || measurement.contains('\0') {
            return Err(AnnotatedRowError::InvalidMeasurement);
        }

        let mut point = DataPoint { measurement, tags: Vec::new(), fields: Vec::new(), time };
        self.read_tags(cells, &mut point)?;
        self.read_fields(cells, &mut point)?;
        Ok(point)
    }

    fn read_tags<'a>(
        &'a self,
        cells: &'a [Cow<'a, str>],
        point: &mut DataPoint<'a>,
    ) -> Result<(), AnnotatedRowError> {
        for &index in &self.roles.tags {
            let name = &self.columns.list[index].label;
            let text = self.columns.text(index, cells);
            if text.contains('\0') {
                return Err(AnnotatedRowError::NulInTag(name.clone()));
            }
            if !text.is_empty() {
                point.tags.push((name, text));
            }
        }
        Ok(())
    }

    fn read_fields<'a>(
        &'a self,
        cells: &'a [Cow<'a, str>],
        point: &mut DataPoint<'a>,
    ) -> Result<(), AnnotatedRowError> {
        if let Some(pair) = self.roles.pair {
            let column = &self.columns.list[pair.value];
            let text = self.columns.text(pair.value, cells);
            // InfluxDB stores no nulls, so a row of a field exists for its empty string.
            if !text.is_empty() || column.datatype == Datatype::String {
                point.add_field(self.columns.text(pair.name, cells), text, column)?;
            }
        }
        for &index in &self.roles.fields {
            let column = &self.columns.list[index];
            let text = self.columns.text(index, cells);
            if !text.is_empty() {
                point.add_field(Cow::from(&column.label), text, column)?;
            }
        }
        Ok(())
    }

    /// At the first row, this makes tags of the undecided columns that hold strings, as series
    /// would be merged otherwise.
    fn settle_undecided(&mut self, cells: &[Cow<'_, str>]) {
        for index in std::mem::take(&mut self.roles.undecided) {
            let AnnotatedColumn { label, datatype, .. } = &self.columns.list[index];
            let text = self.columns.text(index, cells);
            let looks_like_string = !text.is_empty() && datatype::infer(&text).is_none();
            if *datatype == Datatype::String || looks_like_string {
                self.notes.push(format!(
                    "the export has no group key: `{label}` is taken for a tag. `--tag` names the \
                     tags"
                ));
                self.roles.add_tag(index, &self.columns);
            } else {
                self.roles.fields.push(index);
            }
        }
    }
}

impl<'a> DataPoint<'a> {
    fn add_field(
        &mut self,
        name: Cow<'a, str>,
        text: Cow<'a, str>,
        column: &AnnotatedColumn,
    ) -> Result<(), AnnotatedRowError> {
        check_name(&name)?;
        match column.datatype.parse(text.clone(), &column.format) {
            Ok(ParsedCell::Other(Value::Float(number))) if number.is_nan() => {}
            Ok(cell) => self.fields.push((name, cell)),
            Err(expected) => {
                return Err(AnnotatedRowError::InvalidValue {
                    text: text.into_owned(),
                    field: name.into_owned(),
                    expected,
                });
            }
        }
        Ok(())
    }
}

/// The indices of a table's columns, by role.
#[derive(Debug)]
struct ColumnRoles {
    /// The table is the result of a Flux query.
    is_flux: bool,
    time: usize,
    measurement: Option<usize>,
    pair: Option<FieldPair>,
    tags: Vec<usize>,
    fields: Vec<usize>,
    /// These are tags if they hold strings, which the first row shows.
    undecided: Vec<usize>,
}

/// The indices of `_field` and `_value`.
#[derive(Clone, Copy, Debug)]
struct FieldPair {
    name: usize,
    value: usize,
}

impl ColumnRoles {
    fn assign(columns: &TableColumns, settings: &Settings) -> Result<Self, HeaderError> {
        let time = match settings.reading.time.first() {
            Some(label) => {
                columns.find(label).ok_or_else(|| HeaderError::UnknownTimeColumn(label.clone()))?
            }
            None => columns
                .find("_time")
                .or(columns.last_of_type(Datatype::DateTime))
                .or(columns.find("_stop"))
                .ok_or(HeaderError::NoTimeColumn)?,
        };
        let measurement =
            columns.last_of_type(Datatype::Measurement).or(columns.find("_measurement"));
        if measurement.is_some() && settings.table.is_some() {
            return Err(HeaderError::TableOption);
        }

        let pair = columns.find("_field").zip(columns.find("_value"));
        let mut roles = Self {
            is_flux: FLUX_RESULT_HEADER.iter().all(|label| columns.find(label).is_some()),
            time,
            measurement,
            pair: pair.map(|(name, value)| FieldPair { name, value }),
            tags: Vec::new(),
            fields: Vec::new(),
            undecided: Vec::new(),
        };
        roles.assign_tags_and_fields(columns, &settings.tags)?;
        Ok(roles)
    }

    fn assign_tags_and_fields(
        &mut self,
        columns: &TableColumns,
        requested_tags: &[String],
    ) -> Result<(), HeaderError> {
        let must_guess_tags =
            self.is_flux && requested_tags.is_empty() && !self.group_key_has_tags(columns);
        for (index, column) in columns.list.iter().enumerate() {
            let is_requested = requested_tags.contains(&column.label);
            if self.has_special_role(index) || (self.is_ignored(column) && !is_requested) {
                continue;
            }
            check_name(&column.label)?;

            let is_annotated_tag =
                column.datatype == Datatype::Tag || column.in_group_key == Some(true);
            let may_be_text = matches!(column.datatype, Datatype::String | Datatype::Unknown);
            if is_requested || is_annotated_tag || (may_be_text && self.pair.is_some()) {
                self.add_tag(index, columns);
            } else if must_guess_tags && may_be_text && column.label != "_value" {
                self.undecided.push(index);
            } else {
                self.fields.push(index);
            }
        }
        Ok(())
    }

    /// After `group()`, the key no longer tells the tags. It then lacks the measurement, or is
    /// empty.
    fn group_key_has_tags(&self, columns: &TableColumns) -> bool {
        columns.list.iter().any(|column| column.in_group_key == Some(true))
            && self.measurement.is_none_or(|index| columns.list[index].in_group_key != Some(false))
    }

    fn has_special_role(&self, index: usize) -> bool {
        index == self.time
            || self.measurement == Some(index)
            || self.pair.is_some_and(|pair| index == pair.name || index == pair.value)
    }

    fn is_ignored(&self, column: &AnnotatedColumn) -> bool {
        let label = column.label.as_str();
        label.trim().is_empty()
            || column.datatype == Datatype::Ignored
            || FLUX_RANGE_COLUMNS.contains(&label)
            || (self.is_flux && FLUX_RESULT_HEADER.contains(&label))
    }

    /// Among tags with the same label, the last one counts.
    fn add_tag(&mut self, index: usize, columns: &TableColumns) {
        self.tags.retain(|earlier| columns.list[*earlier].label != columns.list[index].label);
        self.tags.push(index);
    }
}

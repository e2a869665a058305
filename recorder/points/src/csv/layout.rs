//! The layout of a CSV table: which cell of a row is the time, a tag or a field.
//!
//! `tidewire_csv` detects the dialect, the time and the types. Its *columns* do not include the
//! time, so a column's index differs from its *place*, which is the index of its cell in a row.
//! This file divides these columns into tags and fields, and binds the fields to a batch.

use tidewire_csv::{Column, Kind, Reading, Times};
use tidewire_table::DecimalType;

use super::options::{CsvOptions, to_point_error};
use crate::PointError;
use crate::row_builder::{NameError, RowBuilder, check_column_name};

/// A column of this name holds the collection point, and is always a tag.
const COLLECTION_POINT_COLUMN: &str = "point";

/// How the rows of a table become points.
#[derive(Debug)]
pub struct Layout {
    /// What `tidewire_csv` has detected. It also parses the rows of the slow path.
    pub reading: Reading,
    measurement: String,
    pub separator: u8,
    /// How times are written.
    pub times: Times,
    /// Whether a number such as `-9999` marks a missing value.
    has_numeric_marker: bool,
    /// The role of each cell of a row.
    pub roles: Vec<CellRole>,
    field_names: Vec<String>,
    /// The tags' names, in the order of their cells.
    pub tag_names: Vec<String>,
    /// Indices into `field_names` of the fields that are declared as exact decimals.
    exact_fields: Vec<usize>,

    /// The row builder's index for the measurement, once [`Self::bind`] has run for the current
    /// batch.
    pub shape: Option<usize>,
    /// The row builder's index for each of `field_names`.
    pub shape_fields: Vec<usize>,
    /// The batch's decimal column for each of `field_names` that is stored as decimals.
    pub decimal_columns: Vec<Option<usize>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CellRole {
    /// The cell is unused, or part of a time that only [`Layout::reading`] can parse.
    Skipped,
    Time,
    Tag,
    Field {
        /// An index into [`Layout::field_names`].
        field: usize,
        /// The column's type. If detection saw no value, it is inferred for each cell.
        kind: Option<Kind>,
        has_decimal_comma: bool,
    },
}

impl Layout {
    /// Detects the layout from whole lines of UTF-8 at the start of a table.
    pub fn new(options: &CsvOptions, text: &[u8]) -> Result<Self, PointError> {
        let mut reading = Reading::find(text, &options.reading()).map_err(to_point_error)?;
        let tag_columns = find_tag_columns(&reading, &options.tags)?;
        for column in &tag_columns {
            reading.take_as_tag(*column);
        }

        let (time_cell, times) = reading.times();
        let is_numeric = |marker: &String| marker.bytes().any(|byte| byte.is_ascii_digit());
        let mut layout = Self {
            has_numeric_marker: options.missing.iter().any(is_numeric),
            measurement: options.measurement.clone(),
            separator: reading.separator(),
            times,
            roles: vec![CellRole::Skipped; reading.width()],
            field_names: Vec::new(),
            tag_names: Vec::new(),
            exact_fields: Vec::new(),
            shape: None,
            shape_fields: Vec::new(),
            decimal_columns: Vec::new(),
            reading,
        };
        if times != Times::Other {
            layout.roles[time_cell] = CellRole::Time;
        }
        layout.assign_tags_and_fields(&tag_columns)?;
        Ok(layout)
    }

    fn assign_tags_and_fields(&mut self, tag_columns: &[usize]) -> Result<(), PointError> {
        let names = self.reading.names();
        for (index, (column, name)) in self.reading.columns().iter().zip(names).enumerate() {
            check_column_name(name).map_err(|error| invalid_name(column, error))?;
            if tag_columns.contains(&index) {
                self.roles[column.place()] = CellRole::Tag;
                self.tag_names.push(name.to_owned());
            } else {
                let is_kind_known = !column.is_empty() || column.kind == Kind::Text;
                let kind = is_kind_known.then_some(column.kind);
                self.roles[column.place()] = CellRole::Field {
                    field: self.field_names.len(),
                    kind,
                    has_decimal_comma: column.has_decimal_comma(),
                };
                self.field_names.push(name.to_owned());
            }
        }

        if self.field_names.is_empty() {
            return Err(PointError::new("no column is left for values: all are times or tags"));
        }
        Ok(())
    }

    /// The table, and the unit of each field whose header names one.
    pub fn units(&self) -> (&str, Vec<(String, String)>) {
        let columns = self.reading.columns().iter().zip(self.reading.names());
        // Where only the units tell two columns apart, they stay in their names.
        let numbers =
            columns.filter(|(column, name)| column.kind == Kind::Number && column.stem() == *name);
        let units =
            numbers.filter_map(|(column, name)| Some((name.to_owned(), column.unit.clone()?)));
        (&self.measurement, units.collect())
    }

    /// Whether further rows cannot change how times and decimal signs are read.
    pub fn is_certain(&self) -> bool {
        self.times != Times::Other
            && (self.separator == b',' || self.reading.decimal() == Some('.'))
    }

    /// Declares columns as exact decimals.
    pub fn declare_exact(&mut self, column_names: &[String]) -> Result<(), PointError> {
        for name in column_names {
            let Some(field) = self.numeric_field(name) else {
                let fields = self.field_names.join("`, `");
                return Err(PointError::new(format!(
                    "`exact={name}`: this is no column of numbers; the fields are `{fields}`"
                )));
            };
            self.exact_fields.push(field);
        }
        Ok(())
    }

    /// Returns the field of a column, if it may hold numbers.
    fn numeric_field(&self, column_name: &str) -> Option<usize> {
        let column = &self.reading.columns()[self.reading.column(column_name)?];
        match self.roles[column.place()] {
            CellRole::Field { field, kind: None | Some(Kind::Number), .. } => Some(field),
            _ => None,
        }
    }

    /// Resolves the measurement and the fields in a new batch, and returns the new `shape`.
    pub fn bind(&mut self, builder: &mut RowBuilder<'_>) -> usize {
        // A row's key in the series cache has only the values of its tags. The same values under
        // other names are another series, so the names go into the key of the measurement.
        let key = format!("{}\0{}", self.measurement, self.tag_names.join("\0"));
        let shape = builder.shape_named(key.as_bytes(), &self.measurement);
        self.shape = Some(shape);

        let mut row = builder.row(shape);
        self.shape_fields.clear();
        for name in &self.field_names {
            self.shape_fields.push(row.field_named(name.as_bytes(), name));
        }

        // Another recorder may have one of the fields as decimals.
        let table = row.rows.table().clone();
        builder.batch.fetch_columns(&table, self.field_names.iter().map(String::as_str));

        let rows = builder.row(shape).rows;
        self.decimal_columns.clear();
        for (field, name) in self.field_names.iter().enumerate() {
            let declared = self.exact_fields.contains(&field).then_some(DecimalType::ANY);
            let stored = table.schema.read().decimal(name);
            let column =
                declared.or(stored).map(|decimal_type| rows.decimal_column(name, decimal_type));
            self.decimal_columns.push(column);
        }
        shape
    }

    /// Whether the fast path can read the table's numbers.
    pub fn suits_fast_path(&self) -> bool {
        let has_decimals = self.decimal_columns.iter().any(Option::is_some);
        !self.has_numeric_marker && !has_decimals
    }
}

/// Returns the indices of the columns that the user has named as tags, and of the collection point.
fn find_tag_columns(reading: &Reading, tag_names: &[String]) -> Result<Vec<usize>, PointError> {
    let mut tag_columns = Vec::new();
    for name in tag_names {
        let Some(column) = reading.column(name) else {
            let names = reading.columns().iter().map(|column| column.name.as_str());
            let available = names.collect::<Vec<_>>().join("`, `");
            return Err(PointError::new(format!(
                "`tags={name}`: there is no such column; there are `{available}`"
            )));
        };
        tag_columns.push(column);
    }

    let is_collection_point =
        |column: &Column| column.name.trim().eq_ignore_ascii_case(COLLECTION_POINT_COLUMN);
    tag_columns.extend(reading.columns().iter().position(is_collection_point));
    Ok(tag_columns)
}

fn invalid_name(column: &Column, error: NameError) -> PointError {
    let reason = match error {
        NameError::EmptyOrNul => "this is not a valid name for a column",
        NameError::Time => {
            "each row has a time of its own: rename this column, or take the time from it with \
             `time=`"
        }
    };
    PointError { member: Some(column.name.clone()), ..PointError::new(reason) }
}

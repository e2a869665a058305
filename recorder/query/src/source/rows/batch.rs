//! Copies the columns of a row table into Arrow batches, by slices where possible.
//!
//! The store delivers *pieces*: consecutive rows of one series, with the cells of each stored
//! column that was requested. [`RowBatchBuilder::new`] works out which stored columns to request.
//! An *input* is the position of one of them in that request, and so in [`Piece::cells`].

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, BooleanArray, BooleanBuilder, Float64Builder, Int64Builder, RecordBatch,
    RecordBatchOptions, StringBuilder, TimestampNanosecondBuilder, UInt64Builder,
};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::datatypes::{DataType, Field, SchemaRef};
use datafusion::error::{DataFusionError, Result};
use tidewire_store::{Cells, Kind, LogicalType, Piece, TableView, Values};
use tidewire_table::arrival;

use super::decimals::DecimalBuilder;
use super::lists::ListBuilder;
use super::schema::{RowColumn, data_type};
use super::texts::{TextBuilder, text_bytes};
use super::timestamps::TimestampBuilder;
use crate::error::QueryError;

/// A batch ends when its strings exceed this size.
const MAX_BATCH_BYTES: usize = 8 << 20;

/// Collects rows for one batch after the other.
pub(crate) struct RowBatchBuilder {
    schema: SchemaRef,
    columns: Vec<ColumnBuilder>,
    max_rows: usize,
    rows: usize,
    /// The size of the string fields in the current batch.
    text_bytes: usize,
}

/// Builds one column of a batch.
enum ColumnBuilder {
    Time(TimestampNanosecondBuilder),
    /// The tag's index in the series, if any series has it.
    Tag(Option<usize>, StringBuilder),
    /// A field that is copied as it is stored, with its input.
    Field(usize, FieldBuilder),
    Decimal(DecimalBuilder),
    Timestamp(TimestampBuilder),
    List(ListBuilder),
    /// The arrival numbers of an event table, with their input.
    Arrival(usize, Int64Builder),
}

enum FieldBuilder {
    Float(Float64Builder),
    Integer(Int64Builder),
    Unsigned(UInt64Builder),
    Boolean(BooleanBuilder),
    Text(TextBuilder),
}

impl RowBatchBuilder {
    /// Creates a builder for batches of at most `max_rows` rows. Also returns the stored columns
    /// that the caller must request of the view.
    pub(crate) fn new(
        view: &TableView,
        schema: SchemaRef,
        sources: &[RowColumn],
        max_rows: usize,
    ) -> Result<(Self, Vec<usize>)> {
        let mut planner = InputPlanner::new(view);
        let mut columns = Vec::with_capacity(sources.len());
        for (source, planned) in sources.iter().zip(schema.fields()) {
            columns.push(planner.column_builder(source, planned)?);
        }
        let builder = Self { schema, columns, max_rows, rows: 0, text_bytes: 0 };
        Ok((builder, planner.stored_columns))
    }

    /// Appends at most `wanted` rows of a piece, beginning with its row `from`. Returns how many
    /// fitted, which is 0 if the batch has to be finished first.
    pub(crate) fn push(
        &mut self,
        view: &TableView,
        series: u32,
        piece: &Piece<'_>,
        from: usize,
        wanted: usize,
    ) -> usize {
        let count = self.reserve(piece, from, wanted);
        let start = piece.rows.start + from;
        let end = start + count;
        for column in &mut self.columns {
            match column {
                ColumnBuilder::Time(times) => times.append_slice(&piece.times[from..from + count]),
                ColumnBuilder::Tag(tag, texts) => {
                    match tag.map_or("", |tag| view.all_series().value(series, tag)) {
                        "" => texts.append_nulls(count),
                        text => texts.append_value_n(text, count),
                    }
                }
                ColumnBuilder::Field(input, builder) => {
                    builder.append(piece.cells[*input], start..end);
                }
                ColumnBuilder::Decimal(builder) => builder.append(piece.cells, start..end),
                ColumnBuilder::Timestamp(builder) => builder.append(piece.cells, start..end),
                ColumnBuilder::List(builder) => builder.append(piece.cells, start..end),
                ColumnBuilder::Arrival(input, numbers) => {
                    for row in start..end {
                        numbers.append_value(arrival(piece.cells[*input], row));
                    }
                }
            }
        }
        self.rows += count;
        count
    }

    /// Returns how many rows fit, and accounts for their strings. An empty batch takes at least
    /// one.
    fn reserve(&mut self, piece: &Piece<'_>, from: usize, wanted: usize) -> usize {
        let rows = (piece.times.len() - from).min(self.max_rows - self.rows).min(wanted);
        let texts = self.columns.iter().filter_map(|column| match column {
            ColumnBuilder::Field(input, FieldBuilder::Text(_)) => piece.cells[*input],
            ColumnBuilder::List(builder) => piece.cells[builder.input],
            _ => None,
        });
        let texts: Vec<&Cells> = texts.collect();
        if texts.is_empty() {
            return rows;
        }

        let start = piece.rows.start + from;
        let bytes_of = |rows: usize| -> usize {
            texts.iter().map(|cells| text_bytes(cells, start..start + rows)).sum()
        };
        let fits = |rows: &usize| self.text_bytes + bytes_of(*rows) <= MAX_BATCH_BYTES;
        let min_rows = rows.min(usize::from(self.rows == 0));
        let fitting =
            if fits(&rows) { rows } else { (1..rows).take_while(fits).count().max(min_rows) };
        self.text_bytes += bytes_of(fitting);
        fitting
    }

    /// For each column, the input whose block statistics describe it, if there is one.
    pub(crate) fn statistics_inputs(&self) -> Vec<Option<usize>> {
        let input_of = |column: &ColumnBuilder| match column {
            ColumnBuilder::Field(input, _) => Some(*input),
            ColumnBuilder::Timestamp(builder) => builder.only_input(),
            _ => None,
        };
        self.columns.iter().map(input_of).collect()
    }

    /// A warning about a column with values that its type could not show.
    pub(crate) fn warning(&self) -> Option<String> {
        self.columns.iter().zip(self.schema.fields()).find_map(|(column, field)| {
            let problem = column.problem()?;
            Some(format!("\"{}\" is {problem}", field.name().trim_end_matches("[]")))
        })
    }

    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    pub(crate) fn is_full(&self) -> bool {
        self.rows == self.max_rows
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rows == 0
    }

    /// Returns the current batch, and begins the next one.
    pub(crate) fn finish(&mut self) -> Result<RecordBatch> {
        let arrays = self.columns.iter_mut().map(ColumnBuilder::finish).collect::<Result<_>>()?;
        // The row count is explicit, since a batch for `count(*)` has no columns.
        let options = RecordBatchOptions::new().with_row_count(Some(self.rows));
        self.rows = 0;
        self.text_bytes = 0;
        Ok(RecordBatch::try_new_with_options(self.schema.clone(), arrays, &options)?)
    }
}

/// Creates the builders of columns, and collects the stored columns that they read.
struct InputPlanner<'v> {
    view: &'v TableView,
    field_by_name: HashMap<&'v str, usize>,
    /// The view's index of the stored column behind each input.
    stored_columns: Vec<usize>,
    /// The inverse of `stored_columns`. A list field and its hidden column share one input.
    input_by_column: HashMap<usize, usize>,
}

impl<'v> InputPlanner<'v> {
    fn new(view: &'v TableView) -> Self {
        let field_by_name = view.fields().iter().map(|field| &*field.name).zip(0..).collect();
        Self { view, field_by_name, stored_columns: Vec::new(), input_by_column: HashMap::new() }
    }

    fn column_builder(&mut self, source: &RowColumn, planned: &Field) -> Result<ColumnBuilder> {
        Ok(match source {
            RowColumn::Time => {
                ColumnBuilder::Time(TimestampNanosecondBuilder::new().with_timezone("UTC"))
            }
            RowColumn::Tag(name) => {
                ColumnBuilder::Tag(self.view.all_series().tag(name), StringBuilder::new())
            }
            RowColumn::Field(name) => self.field_builder(name, planned.data_type())?,
            RowColumn::List(name) => {
                let field = self.find_field(name)?;
                ColumnBuilder::List(ListBuilder::new(self.request(field), planned.data_type()))
            }
            RowColumn::Arrival => {
                let stored = self.view.arrival().ok_or_else(|| type_changed(planned.name()))?;
                ColumnBuilder::Arrival(self.request(stored), Int64Builder::new())
            }
        })
    }

    fn field_builder(&mut self, name: &str, planned_type: &DataType) -> Result<ColumnBuilder> {
        let view = self.view;
        let field = self.find_field(name)?;
        let kind = view.fields()[field].kind;
        let logical_type = view.logical_type(field);
        if data_type(kind, logical_type) != *planned_type {
            return Err(type_changed(name));
        }

        // A decimal or timestamp field may be spread over several stored columns.
        Ok(match logical_type {
            Some(LogicalType::Decimal(ty)) => {
                let stored = view.decimal_columns(field).into_iter();
                let inputs = stored.map(|(column, ty)| (self.request(column), ty));
                ColumnBuilder::Decimal(DecimalBuilder::new(*ty, inputs.collect()))
            }
            Some(LogicalType::Timestamp) => {
                let stored = view.stored_columns(field).into_iter();
                let inputs = stored.map(|column| self.request(column));
                ColumnBuilder::Timestamp(TimestampBuilder::new(inputs.collect()))
            }
            _ => ColumnBuilder::Field(self.request(field), FieldBuilder::new(kind)),
        })
    }

    fn find_field(&self, name: &str) -> Result<usize> {
        self.field_by_name.get(name).copied().ok_or_else(|| type_changed(name))
    }

    /// Adds a stored column to those that are read, unless it is among them. Returns its input.
    fn request(&mut self, stored_column: usize) -> usize {
        *self.input_by_column.entry(stored_column).or_insert_with(|| {
            self.stored_columns.push(stored_column);
            self.stored_columns.len() - 1
        })
    }
}

impl ColumnBuilder {
    fn finish(&mut self) -> Result<ArrayRef> {
        Ok(match self {
            Self::Time(times) => Arc::new(times.finish()),
            Self::Tag(_, texts) => Arc::new(texts.finish()),
            Self::Field(_, FieldBuilder::Text(texts)) => Arc::new(texts.finish()),
            Self::Field(_, FieldBuilder::Float(values)) => Arc::new(values.finish()),
            Self::Field(_, FieldBuilder::Integer(values)) => Arc::new(values.finish()),
            Self::Field(_, FieldBuilder::Unsigned(values)) => Arc::new(values.finish()),
            Self::Field(_, FieldBuilder::Boolean(values)) => Arc::new(values.finish()),
            Self::Decimal(values) => values.finish(),
            Self::Timestamp(values) => values.finish(),
            Self::List(values) => values.finish()?,
            Self::Arrival(_, numbers) => Arc::new(numbers.finish()),
        })
    }

    /// Completes the sentence `"name" is …`, if the column has lost or rounded values.
    fn problem(&self) -> Option<&'static str> {
        Some(match self {
            Self::Decimal(builder) if builder.is_inexact => {
                "a decimal column, and some of its values were written as floats with more digits: \
                 they are shown rounded, or as NULL if they do not fit"
            }
            Self::Timestamp(builder) if builder.has_misfits => {
                "a timestamp column, and some of its values were written as strings that are no \
                 time from 1677 to 2262: they are NULL here, and InfluxQL shows them"
            }
            Self::List(builder) if builder.has_misfits => {
                "a list column, and some of its values were written as strings that are no JSON \
                 array: as lists they are NULL"
            }
            Self::List(builder) if builder.has_misfit_elements() => {
                "a list column, and some of its elements were written with another type, such as a \
                 fraction among integers: they are NULL here, and the column's text shows them"
            }
            _ => return None,
        })
    }
}

impl FieldBuilder {
    fn new(kind: Kind) -> Self {
        match kind {
            Kind::Float => Self::Float(Float64Builder::new()),
            Kind::Integer => Self::Integer(Int64Builder::new()),
            Kind::Unsigned => Self::Unsigned(UInt64Builder::new()),
            Kind::Boolean => Self::Boolean(BooleanBuilder::new()),
            Kind::Text => Self::Text(TextBuilder::new()),
        }
    }

    /// Appends cells, or NULLs if there are none.
    fn append(&mut self, cells: Option<&Cells>, rows: Range<usize>) {
        let valid = cells.and_then(|cells| cells.valid.as_ref()).map(|valid| &valid[rows.clone()]);
        macro_rules! numbers {
            ($builder:expr, $kind:ident) => {
                match (cells.map(|cells| &cells.values), valid) {
                    (Some(Values::$kind(values)), None) => $builder.append_slice(&values[rows]),
                    (Some(Values::$kind(values)), Some(valid)) => {
                        $builder.append_values(&values[rows], valid)
                    }
                    _ => $builder.append_nulls(rows.len()),
                }
            };
        }
        match self {
            Self::Float(builder) => numbers!(builder, Float),
            Self::Integer(builder) => numbers!(builder, Integer),
            Self::Unsigned(builder) => numbers!(builder, Unsigned),
            Self::Boolean(builder) => match cells.map(|cells| &cells.values) {
                Some(Values::Boolean(values)) => {
                    let pack =
                        |flags: &[bool]| BooleanBuffer::collect_bool(flags.len(), |row| flags[row]);
                    let nulls = valid.map(|valid| pack(valid).into());
                    builder.append_array(&BooleanArray::new(pack(&values[rows]), nulls));
                }
                _ => builder.append_nulls(rows.len()),
            },
            Self::Text(builder) => builder.append(cells, rows),
        }
    }
}

/// The error for a field whose type has changed between planning and reading.
fn type_changed(field: &str) -> DataFusionError {
    let why = format!("column \"{field}\" has just changed its type; run the query again");
    DataFusionError::External(Box::new(QueryError::Plan(why)))
}

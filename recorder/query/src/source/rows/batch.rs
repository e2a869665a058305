//! Copies the columns of a row table into Arrow batches, by slices where possible.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, BooleanArray, BooleanBuilder, Float64Builder, Int64Builder, RecordBatch,
    RecordBatchOptions, StringBuilder, TimestampNanosecondBuilder, UInt64Builder,
};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::error::Result;
use tidewire_store::{Cells, Kind, LogicalType, Piece, TableView, Values};
use tidewire_table::arrival;

use super::decimals::DecimalBuilder;
use super::lists::ListBuilder;
use super::schema::{ColumnSource, data_type};
use super::texts::{TextBuilder, text_bytes};
use super::timestamps::TimestampBuilder;
use crate::error::QueryError;

/// A batch ends when its strings exceed this size.
const MAX_BATCH_BYTES: usize = 8 << 20;

pub(crate) struct RowBatchBuilder {
    schema: SchemaRef,
    columns: Vec<Column>,
    max_rows: usize,
    rows: usize,
    bytes: usize,
}

enum Column {
    Time(TimestampNanosecondBuilder),
    /// The tag's index in the series, if any series has it.
    Tag(Option<usize>, StringBuilder),
    /// The field's index among those that are read.
    Field(usize, Builder),
    Decimal(DecimalBuilder),
    Timestamp(TimestampBuilder),
    List(ListBuilder),
    Arrival(usize, Int64Builder),
}

enum Builder {
    Float(Float64Builder),
    Integer(Int64Builder),
    Unsigned(UInt64Builder),
    Boolean(BooleanBuilder),
    Text(TextBuilder),
}

impl RowBatchBuilder {
    /// A builder for batches of at most `max_rows` rows. Appends the view's indices of the fields to read to `fields`.
    pub(crate) fn new(
        view: &TableView,
        schema: SchemaRef,
        sources: &[ColumnSource],
        fields: &mut Vec<usize>,
        max_rows: usize,
    ) -> Result<Self> {
        let mut columns = Vec::with_capacity(sources.len());
        // A list field and its hidden column read the same cells.
        let mut positions: HashMap<usize, usize> = fields.iter().copied().zip(0..).collect();
        let mut read = |place: usize| {
            *positions.entry(place).or_insert_with(|| {
                fields.push(place);
                fields.len() - 1
            })
        };
        let places: HashMap<&str, usize> =
            view.fields().iter().map(|field| &*field.name).zip(0..).collect();
        let place_of = |name: &str| places.get(name).copied().ok_or_else(|| type_changed(name));
        for (source, column) in sources.iter().zip(schema.fields()) {
            columns.push(match source {
                ColumnSource::Time => {
                    Column::Time(TimestampNanosecondBuilder::new().with_timezone("UTC"))
                }
                ColumnSource::Tag(name) => {
                    Column::Tag(view.all_series().tag(name), StringBuilder::new())
                }
                ColumnSource::Field(name) => {
                    let place = place_of(name)?;
                    let kind = view.fields()[place].kind;
                    let logical_type = view.logical_type(place);
                    if data_type(kind, logical_type) != *column.data_type() {
                        return Err(type_changed(name));
                    }
                    match logical_type {
                        Some(LogicalType::Decimal(ty)) => {
                            let stored = view.decimal_columns(place).into_iter();
                            let stored = stored.map(|(at, ty)| (read(at), ty));
                            Column::Decimal(DecimalBuilder::new(*ty, stored.collect()))
                        }
                        Some(LogicalType::Timestamp) => {
                            let stored = view.stored_columns(place).into_iter().map(&mut read);
                            Column::Timestamp(TimestampBuilder::new(stored.collect()))
                        }
                        _ => Column::Field(read(place), Builder::new(kind)),
                    }
                }
                ColumnSource::List(name) => {
                    Column::List(ListBuilder::new(read(place_of(name)?), column.data_type()))
                }
                ColumnSource::Arrival => {
                    let place = view.arrival().ok_or_else(|| type_changed(column.name()))?;
                    Column::Arrival(read(place), Int64Builder::new())
                }
            });
        }
        Ok(Self { schema, columns, max_rows, rows: 0, bytes: 0 })
    }

    /// Appends at most `wanted` rows of a piece, as far as they fit, and returns their number.
    pub(crate) fn push(
        &mut self,
        view: &TableView,
        series: u32,
        piece: &Piece<'_>,
        from: usize,
        wanted: usize,
    ) -> usize {
        let count = self.fitting(piece, from, wanted);
        let at = piece.rows.start + from;
        for column in &mut self.columns {
            match column {
                Column::Time(times) => times.append_slice(&piece.times[from..from + count]),
                Column::Tag(tag, texts) => {
                    match tag.map_or("", |tag| view.all_series().value(series, tag)) {
                        "" => texts.append_nulls(count),
                        text => texts.append_value_n(text, count),
                    }
                }
                Column::Field(place, builder) => {
                    builder.append(piece.cells[*place], at..at + count);
                }
                Column::Decimal(builder) => builder.append(piece.cells, at..at + count),
                Column::Timestamp(builder) => builder.append(piece.cells, at..at + count),
                Column::List(builder) => builder.append(piece.cells, at..at + count),
                Column::Arrival(place, numbers) => {
                    (at..at + count)
                        .for_each(|row| numbers.append_value(arrival(piece.cells[*place], row)));
                }
            }
        }
        self.rows += count;
        count
    }

    /// How many rows fit: at least one if the batch is empty.
    fn fitting(&mut self, piece: &Piece<'_>, from: usize, wanted: usize) -> usize {
        let rows = (piece.times.len() - from).min(self.max_rows - self.rows).min(wanted);
        let texts = self.columns.iter().filter_map(|column| match column {
            Column::Field(place, Builder::Text(_)) => piece.cells[*place],
            Column::List(builder) => piece.cells[builder.place],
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
        let fits = |rows: &usize| self.bytes + bytes_of(*rows) <= MAX_BATCH_BYTES;
        let least = rows.min(usize::from(self.rows == 0));
        let fitting =
            if fits(&rows) { rows } else { (1..rows).take_while(fits).count().max(least) };
        self.bytes += bytes_of(fitting);
        fitting
    }

    /// For each column that is a field with statistics, its index among those that are read.
    pub(crate) fn places(&self) -> Vec<Option<usize>> {
        let place = |column: &Column| match column {
            Column::Field(at, _) => Some(*at),
            Column::Timestamp(builder) => builder.only_column(),
            _ => None,
        };
        self.columns.iter().map(place).collect()
    }

    /// A warning about a column with values that its type could not show.
    pub(crate) fn warning(&self) -> Option<String> {
        self.columns.iter().zip(self.schema.fields()).find_map(|(column, field)| {
            let what = match column {
                Column::Decimal(it) if it.is_inexact => {
                    "a decimal column, and some of its values were written as floats with more digits: they are shown rounded, or as NULL if they do not fit"
                }
                Column::Timestamp(it) if it.has_misfits => {
                    "a timestamp column, and some of its values were written as strings that are no time from 1677 to 2262: they are NULL here, and InfluxQL shows them"
                }
                Column::List(it) if it.has_misfits => {
                    "a list column, and some of its values were written as strings that are no JSON array: as lists they are NULL"
                }
                Column::List(it) if it.has_misfit_elements() => {
                    "a list column, and some of its elements were written with another type, such as a fraction among integers: they are NULL here, and the column's text shows them"
                }
                _ => return None,
            };
            Some(format!("\"{}\" is {what}", field.name().trim_end_matches("[]")))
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

    pub(crate) fn finish(&mut self) -> Result<RecordBatch> {
        let finish = |column: &mut Column| -> Result<ArrayRef> {
            Ok(match column {
                Column::Time(times) => Arc::new(times.finish()),
                Column::Tag(_, texts) => Arc::new(texts.finish()),
                Column::Field(_, Builder::Text(texts)) => Arc::new(texts.finish()),
                Column::Field(_, Builder::Float(values)) => Arc::new(values.finish()),
                Column::Decimal(values) => values.finish(),
                Column::Timestamp(values) => values.finish(),
                Column::List(values) => values.finish()?,
                Column::Field(_, Builder::Integer(values)) | Column::Arrival(_, values) => {
                    Arc::new(values.finish())
                }
                Column::Field(_, Builder::Unsigned(values)) => Arc::new(values.finish()),
                Column::Field(_, Builder::Boolean(values)) => Arc::new(values.finish()),
            })
        };
        let arrays = self.columns.iter_mut().map(finish).collect::<Result<_>>()?;
        // A count needs no column.
        let options = RecordBatchOptions::new().with_row_count(Some(self.rows));
        (self.rows, self.bytes) = (0, 0);
        Ok(RecordBatch::try_new_with_options(self.schema.clone(), arrays, &options)?)
    }
}

impl Builder {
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
                        |flags: &[bool]| BooleanBuffer::collect_bool(flags.len(), |at| flags[at]);
                    let nulls = valid.map(|valid| pack(valid).into());
                    builder.append_array(&BooleanArray::new(pack(&values[rows]), nulls));
                }
                _ => builder.append_nulls(rows.len()),
            },
            Self::Text(builder) => builder.append(cells, rows),
        }
    }
}

/// The field's type changed between planning and reading.
fn type_changed(field: &str) -> datafusion::error::DataFusionError {
    let why = format!("column \"{field}\" has just changed its type; run the query again");
    datafusion::error::DataFusionError::External(Box::new(QueryError::Plan(why)))
}

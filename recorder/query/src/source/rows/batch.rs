//! Rows on their way into an Arrow batch: whole slices where there are any.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, BooleanBuilder, Float64Builder, Int64Builder, RecordBatch, RecordBatchOptions,
    StringBuilder, TimestampNanosecondBuilder, UInt64Builder,
};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::error::Result;
use tidewire_store::{Cells, Kind, Piece, TableView, Value, Values};

use super::schema::{ColumnSource, data_type};
use crate::error::QueryError;

/// A batch is cut when its texts pass this, whatever their number.
const BATCH_BYTES: usize = 8 << 20;

/// The columns of a batch that is being filled.
pub(crate) struct RowBatchBuilder {
    schema: SchemaRef,
    columns: Vec<Column>,
    most: usize,
    rows: usize,
    bytes: usize,
}

enum Column {
    Time(TimestampNanosecondBuilder),
    /// The place of a tag in the series, if one has it.
    Tag(Option<usize>, StringBuilder),
    /// The place of a field among those that are read.
    Field(usize, Builder),
}

enum Builder {
    Float(Float64Builder),
    Integer(Int64Builder),
    Unsigned(UInt64Builder),
    Boolean(BooleanBuilder),
    Text(StringBuilder),
}

impl RowBatchBuilder {
    /// Batches of at most so many rows. Adds the fields to read, as places in the view.
    pub(crate) fn new(
        view: &TableView,
        schema: SchemaRef,
        sources: &[ColumnSource],
        fields: &mut Vec<usize>,
        most: usize,
    ) -> Result<Self> {
        let mut columns = Vec::with_capacity(sources.len());
        for (source, column) in sources.iter().zip(schema.fields()) {
            columns.push(match source {
                ColumnSource::Time => {
                    Column::Time(TimestampNanosecondBuilder::new().with_timezone("UTC"))
                }
                ColumnSource::Tag(name) => {
                    Column::Tag(view.all_series().tag(name), StringBuilder::new())
                }
                ColumnSource::Field(name) => {
                    let place = view.fields().iter().position(|field| field.name == *name);
                    let kind = place.map(|place| view.fields()[place].kind);
                    let same = kind.filter(|kind| data_type(*kind) == *column.data_type());
                    let (Some(place), Some(kind)) = (place, same) else {
                        return Err(changed(name));
                    };
                    fields.push(place);
                    Column::Field(fields.len() - 1, Builder::new(kind))
                }
            });
        }
        Ok(Self { schema, columns, most, rows: 0, bytes: 0 })
    }

    /// Adds rows of a piece, as many as are wanted and there is room for, and gives back how many.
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
            }
        }
        self.rows += count;
        count
    }

    /// How many rows may be added, one at least if the batch is empty.
    fn fitting(&mut self, piece: &Piece<'_>, from: usize, wanted: usize) -> usize {
        let rows = (piece.times.len() - from).min(self.most - self.rows).min(wanted);
        let texts = self.columns.iter().filter_map(|column| match column {
            Column::Field(place, Builder::Text(_)) => piece.cells[*place],
            _ => None,
        });
        let texts: Vec<&Cells> = texts.collect();
        if texts.is_empty() {
            return rows;
        }
        for row in 0..rows {
            let text = |cells: &&Cells| match cells.get(piece.rows.start + from + row) {
                Some(Value::Text(text)) => text.len(),
                _ => 0,
            };
            let bytes: usize = texts.iter().map(text).sum();
            if self.rows + row > 0 && self.bytes + bytes > BATCH_BYTES {
                return row;
            }
            self.bytes += bytes;
        }
        rows
    }

    pub(crate) fn is_full(&self) -> bool {
        self.rows == self.most
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rows == 0
    }

    /// The rows so far.
    pub(crate) fn finish(&mut self) -> Result<RecordBatch> {
        let finish = |column: &mut Column| -> ArrayRef {
            match column {
                Column::Time(times) => Arc::new(times.finish()),
                Column::Tag(_, texts) | Column::Field(_, Builder::Text(texts)) => {
                    Arc::new(texts.finish())
                }
                Column::Field(_, Builder::Float(values)) => Arc::new(values.finish()),
                Column::Field(_, Builder::Integer(values)) => Arc::new(values.finish()),
                Column::Field(_, Builder::Unsigned(values)) => Arc::new(values.finish()),
                Column::Field(_, Builder::Boolean(values)) => Arc::new(values.finish()),
            }
        };
        let arrays = self.columns.iter_mut().map(finish).collect();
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
            Kind::Text => Self::Text(StringBuilder::new()),
        }
    }

    /// Appends some cells; without any, the rows have no value.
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
            Self::Boolean(builder) => {
                for row in rows {
                    builder.append_option(match cells.and_then(|cells| cells.get(row)) {
                        Some(Value::Boolean(value)) => Some(value),
                        _ => None,
                    });
                }
            }
            Self::Text(builder) => {
                for row in rows {
                    builder.append_option(match cells.and_then(|cells| cells.get(row)) {
                        Some(Value::Text(text)) => Some(text),
                        _ => None,
                    });
                }
            }
        }
    }
}

/// The field got another type between planning and reading.
fn changed(field: &str) -> datafusion::error::DataFusionError {
    let why = format!("column \"{field}\" has just got another type; ask again");
    datafusion::error::DataFusionError::External(Box::new(QueryError::Plan(why)))
}

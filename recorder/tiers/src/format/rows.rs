//! Rows of a table as Parquet: the time, tags as dictionaries, and a column for each field.

use std::ops::{ControlFlow, Range, RangeInclusive};
use std::path::Path;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, DictionaryArray, Float64Array, Int64Array, RecordBatch,
    StringArray, StringBuilder, TimestampNanosecondArray, UInt64Array, new_null_array,
};
use arrow::buffer::NullBuffer;
use arrow::compute::cast;
use arrow::datatypes::{
    DataType, Field, Float64Type, Int32Type, Int64Type, Schema, SchemaRef, TimestampNanosecondType,
    UInt64Type,
};
use bytes::Bytes;
use parquet::errors::ParquetError;
use tidewire_table::part::{Cache, Part, PartWriter, ReadAt, Without, merge_runs};
use tidewire_table::{
    Batch, Cells, Column, Kind, Layer, Registry, Run, Table, TableError, TableName, Value, Values,
};

use super::fingerprint::Fingerprint;
use super::{
    MAX_OBJECT_ROWS, NAME_KEY, Names, ParquetWriter, begin, decimals, dictionary, name, open,
    timestamp_type,
};

const ALL: RangeInclusive<i64> = i64::MIN..=i64::MAX;

/// Rows encoded as an object.
pub struct Encoded {
    pub bytes: Bytes,
    /// The first and the last time.
    pub times: (i64, i64),
    pub sum: Fingerprint,
}

#[derive(Debug, thiserror::Error)]
pub enum RowsError {
    #[error(transparent)]
    Table(#[from] TableError),
    #[error(transparent)]
    Parquet(#[from] ParquetError),
}

/// The columns of a table's objects.
pub struct Layout {
    schema: SchemaRef,
    /// Indices of the tags, which come after the time.
    tags: Vec<usize>,
    /// Indices of the columns after them.
    columns: Vec<u32>,
}

impl Layout {
    /// For the rows that some layers of a table have.
    pub fn new(table: &Table, layers: &[Layer]) -> Self {
        let mut columns: Vec<u32> = Vec::new();
        for layer in layers {
            match layer {
                Layer::Part(part) => columns.extend(part.columns()),
                Layer::Run(run) => columns.extend(run.columns.iter().map(|(number, _)| *number)),
            }
        }
        columns.sort_unstable();
        columns.dedup();
        let mut names = Names::new([]);
        let mut fields = vec![Field::new("time", timestamp_type(), false)];
        let series = table.series.read();
        fields.extend(series.tags().map(|tag| names.field(tag, "tag", dictionary())));
        let schema = table.schema.read();
        for number in &columns {
            let column = &schema.columns()[*number as usize];
            if let Some(ty) = column.decimal() {
                fields.push(stored_as(
                    names.field(column.field(), "decimal", decimals::data_type(ty)),
                    column,
                ));
                continue;
            }
            if column.is_timestamp() {
                let field = names.field(column.field(), "timestamp", timestamp_type());
                fields.push(stored_as(field, column));
                continue;
            }
            if column.list_type().is_some() {
                fields.push(stored_as(names.field(column.field(), "list", DataType::Utf8), column));
                continue;
            }
            if column.is_arrival() {
                fields.push(stored_as(names.field("_arrival", "number", DataType::Int64), column));
                continue;
            }
            let ty = match column.kind {
                Kind::Float => DataType::Float64,
                Kind::Integer => DataType::Int64,
                Kind::Unsigned => DataType::UInt64,
                Kind::Boolean => DataType::Boolean,
                Kind::Text => DataType::Utf8,
            };
            fields.push(names.field(&column.name, column.kind.name(), ty));
        }
        let tags = (0..series.tags().len()).collect();
        Self { schema: Arc::new(Schema::new(fields)), tags, columns }
    }

    fn batch(&self, table: &Table, run: &Run) -> Result<RecordBatch, ParquetError> {
        let series = table.series.read();
        let mut order: Vec<u32> = run.spans.iter().map(|span| span.series).collect();
        series.sort(&mut order);
        let rows: Vec<Range<usize>> = order.iter().map(|own| run.rows(*own, &ALL)).collect();
        let times = TimestampNanosecondArray::from(gather(&run.times, &rows)).with_timezone("UTC");
        let mut arrays: Vec<ArrayRef> = vec![Arc::new(times)];
        for tag in &self.tags {
            let values =
                StringArray::from_iter_values(order.iter().map(|own| series.value(*own, *tag)));
            let keys = (0..).zip(&rows).flat_map(|(key, rows)| {
                let key = Some(key).filter(|key| !values.value(*key as usize).is_empty());
                std::iter::repeat_n(key, rows.len())
            });
            let keys: Vec<Option<i32>> = keys.collect();
            let tags = DictionaryArray::<Int32Type>::try_new(keys.into(), Arc::new(values));
            arrays.push(Arc::new(tags?));
        }
        for (number, field) in self.columns.iter().zip(&self.schema.fields()[arrays.len()..]) {
            arrays.push(match run.column(*number) {
                Some(cells) if field.data_type().is_decimal() => {
                    decimals::to_arrow(&array(cells, &rows), field.data_type())?
                }
                Some(cells) if field.data_type().is_temporal() => {
                    cast(&array(cells, &rows), field.data_type())?
                }
                Some(cells) => array(cells, &rows),
                None => new_null_array(field.data_type(), run.len()),
            });
        }
        Ok(RecordBatch::try_new(self.schema.clone(), arrays)?)
    }
}

/// Notes the name and kind of a column that has another one in Parquet.
fn stored_as(field: Field, column: &Column) -> Field {
    let metadata = [(NAME_KEY, &*column.name), (decimals::KIND_KEY, column.kind.name())];
    field.with_metadata(metadata.map(|(key, value)| (key.to_owned(), value.to_owned())).into())
}

fn gather<T: Copy>(from: &[T], rows: &[Range<usize>]) -> Vec<T> {
    rows.iter().flat_map(|rows| &from[rows.clone()]).copied().collect()
}

fn array(cells: &Cells, rows: &[Range<usize>]) -> ArrayRef {
    let valid = cells.valid.as_ref().map(|valid| NullBuffer::from(gather(valid, rows)));
    match &cells.values {
        Values::Float(all) => Arc::new(Float64Array::new(gather(all, rows).into(), valid)),
        Values::Integer(all) => Arc::new(Int64Array::new(gather(all, rows).into(), valid)),
        Values::Unsigned(all) => Arc::new(UInt64Array::new(gather(all, rows).into(), valid)),
        Values::Boolean(all) => Arc::new(BooleanArray::new(gather(all, rows).into(), valid)),
        Values::Text(texts) => {
            let mut out = StringBuilder::new();
            for row in rows.iter().cloned().flatten() {
                let has = cells.valid.as_ref().is_none_or(|valid| valid[row]);
                out.append_option(has.then(|| texts.get(row)));
            }
            Arc::new(out.finish())
        }
    }
}

/// Encodes the merged rows of some layers in a time range as objects, one after the other. `take` may abort it.
pub fn encode<E: From<RowsError>>(
    layout: &Layout,
    table: &Arc<Table>,
    layers: &[Layer],
    times: &RangeInclusive<i64>,
    without: Option<&Without<'_>>,
    take: &mut dyn FnMut(Encoded) -> Result<(), E>,
) -> Result<(), E> {
    let mut open: Option<OpenObject> = None;
    let mut failed = None;
    let mut each = |run: Run| -> Result<(), E> {
        if run.is_empty() {
            return Ok(());
        }
        let own = match &mut open {
            Some(own) => own,
            None => open.insert(OpenObject::new(layout)?),
        };
        own.add(layout, table, &run)?;
        match own.sum.rows() >= MAX_OBJECT_ROWS {
            true => open.take().map_or(Ok(()), |own| take(own.end()?)),
            false => Ok(()),
        }
    };
    merge_runs(table, layers.to_vec(), times, without, &mut |run| match each(run) {
        Ok(()) => ControlFlow::Continue(()),
        Err(error) => {
            failed = Some(error);
            ControlFlow::Break(())
        }
    })
    .map_err(RowsError::from)?;
    match failed {
        Some(error) => Err(error),
        None => open.map_or(Ok(()), |own| take(own.end()?)),
    }
}

/// An object that is being written.
struct OpenObject {
    writer: ParquetWriter,
    times: (i64, i64),
    sum: Fingerprint,
}

impl OpenObject {
    fn new(layout: &Layout) -> Result<Self, RowsError> {
        let writer = begin(&layout.schema, None)?;
        Ok(Self { writer, times: (i64::MAX, i64::MIN), sum: Fingerprint::default() })
    }

    fn add(&mut self, layout: &Layout, table: &Table, run: &Run) -> Result<(), RowsError> {
        self.sum.add(table, run);
        if let Some((first, last)) = run.times() {
            self.times = (self.times.0.min(first), self.times.1.max(last));
        }
        Ok(self.writer.write(&layout.batch(table, run)?)?)
    }

    fn end(self) -> Result<Encoded, RowsError> {
        let bytes = self.writer.into_inner()?.into();
        Ok(Encoded { bytes, times: self.times, sum: self.sum })
    }
}

/// Rebuilds a block file from an object.
pub fn decode(object: Bytes, table: &TableName, seq: u64) -> Result<Vec<u8>, ParquetError> {
    let registry = Arc::new(Registry::default());
    let mut writer = PartWriter::new(seq, Vec::new());
    for batch in open(object)?.0 {
        let mut all = Batch::new(registry.clone());
        put(&mut all, table, &batch?)?;
        for (table, run) in all.into_runs() {
            writer.write(&table, &run);
        }
    }
    Ok(writer.finish().bytes)
}

fn put(all: &mut Batch, table: &TableName, batch: &RecordBatch) -> Result<(), ParquetError> {
    let invalid = |what: &str| ParquetError::General(what.to_owned());
    let (rows, schema) = (all.rows(table), batch.schema());
    let times = batch.column(0).as_primitive_opt::<TimestampNanosecondType>();
    let times = times.ok_or_else(|| invalid("its first column is not a timestamp"))?;
    let (mut tags, mut columns) = (Vec::new(), Vec::new());
    for (field, array) in schema.fields().iter().zip(batch.columns()).skip(1) {
        if let Some(tag) = array.as_dictionary_opt::<Int32Type>() {
            let values = tag.values().as_string_opt::<i32>();
            let values = values.ok_or_else(|| invalid("a tag column is not a string column"))?;
            tags.push((name(field), tag.keys(), values));
            continue;
        }
        let array = match array.data_type() {
            DataType::Timestamp(..) => cast(array, &DataType::Int64)?,
            _ => decimals::from_arrow(array, field)?,
        };
        let kind = match array.data_type() {
            DataType::Float64 => Kind::Float,
            DataType::Int64 => Kind::Integer,
            DataType::UInt64 => Kind::Unsigned,
            DataType::Boolean => Kind::Boolean,
            DataType::Utf8 => Kind::Text,
            other => return Err(invalid(&format!("a column has {other}"))),
        };
        if array.null_count() < array.len() {
            columns.push((rows.column(name(field), kind), kind, array));
        }
    }
    let mut last: Option<(Vec<Option<i32>>, u32)> = None;
    let mut keys = Vec::with_capacity(tags.len());
    for row in 0..batch.num_rows() {
        for (place, kind, array) in &columns {
            if array.is_null(row) {
                continue;
            }
            let value = match kind {
                Kind::Float => Value::Float(array.as_primitive::<Float64Type>().value(row)),
                Kind::Integer => Value::Integer(array.as_primitive::<Int64Type>().value(row)),
                Kind::Unsigned => Value::Unsigned(array.as_primitive::<UInt64Type>().value(row)),
                Kind::Boolean => Value::Boolean(array.as_boolean().value(row)),
                Kind::Text => Value::Text(array.as_string::<i32>().value(row)),
            };
            rows.set(*place, value);
        }
        keys.clear();
        keys.extend(tags.iter().map(|(_, keys, _)| keys.is_valid(row).then(|| keys.value(row))));
        let series = match &last {
            Some((same, series)) if *same == keys => *series,
            _ => {
                let own = tags.iter().zip(&keys);
                let own = own.filter_map(|((name, _, values), key)| {
                    Some((*name, values.value((*key)? as usize)))
                });
                let series = rows.series(own);
                last = Some((keys.clone(), series));
                series
            }
        };
        rows.end(series, times.value(row));
    }
    Ok(())
}

/// The rows of a block file, as readers get them.
pub fn opened(file: Arc<dyn ReadAt>) -> Result<Vec<(Arc<Table>, Layer)>, TableError> {
    let (registry, cache) = (Registry::default(), Arc::new(Cache::new(32 << 20)));
    let part = Part::read(Path::new("object"), file, 1, &registry, cache)?;
    Ok(part.tables().iter().map(|own| (own.table().clone(), Layer::Part(own.clone()))).collect())
}

/// The fingerprint of the rows in a block file.
pub fn sum(file: Arc<dyn ReadAt>) -> Result<Fingerprint, TableError> {
    let mut sum = Fingerprint::default();
    for (table, layer) in opened(file)? {
        merge_runs(&table, vec![layer], &ALL, None, &mut |run| {
            sum.add(&table, &run);
            ControlFlow::Continue(())
        })?;
    }
    Ok(sum)
}

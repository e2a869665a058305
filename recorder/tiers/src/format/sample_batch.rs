//! Converts samples to an Arrow batch with the columns of a [`SampleLayout`], and back.
//!
//! A payload is split into a column for each field. If encoding those again gives the very same
//! bytes, only its four-byte encapsulation header is stored beside them, and otherwise all of it.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, BinaryBuilder, FixedSizeBinaryArray,
    FixedSizeBinaryBuilder, Int32Array, RecordBatch, StringArray, StringDictionaryBuilder,
    TimestampNanosecondArray, TimestampNanosecondBuilder, UInt8Array, UInt8Builder, UInt32Array,
    UInt32Builder, UInt64Array, UInt64Builder,
};
use arrow::datatypes::{DataType, Int32Type, Schema};
use bytes::Bytes;
use parquet::errors::ParquetError;
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};

use super::cell::{ColumnBuilder, SampleCells, read_cell};
use super::invalid;
use super::sample_layout::{ID_BYTES, SampleLayout, is_point};

pub fn to_batch(layout: &SampleLayout, samples: &[Sample]) -> Result<RecordBatch, ParquetError> {
    let mut builder = SampleBatchBuilder::new(layout);
    for sample in samples {
        builder.push_info(&sample.info)?;
        builder.push_payload(sample);
    }
    builder.finish()
}

/// Passes each sample of a batch to `take`.
pub fn read_batch(
    layout: &SampleLayout,
    batch: &RecordBatch,
    mut take: impl FnMut(Sample),
) -> Result<(), ParquetError> {
    let arrays = SampleArrays::new(layout, batch)
        .ok_or_else(|| invalid("its columns do not match its topic"))?;
    let mut scratch = SampleCells::new(layout.fields().len());
    // Consecutive samples of one collection point share its name.
    let mut point: Arc<str> = "".into();
    for row in 0..batch.num_rows() {
        let name = arrays.point(row);
        if *point != *name {
            point = name.into();
        }
        let payload = arrays.payload(row, name, &mut scratch)?;
        let info = arrays.info(row, point.clone())?;
        take(Sample { info, payload });
    }
    Ok(())
}

struct SampleBatchBuilder<'a> {
    layout: &'a SampleLayout,
    time: TimestampNanosecondBuilder,
    point: StringDictionaryBuilder<Int32Type>,
    fields: Vec<ColumnBuilder>,
    received: TimestampNanosecondBuilder,
    writer: FixedSizeBinaryBuilder,
    sequence: UInt64Builder,
    key: FixedSizeBinaryBuilder,
    state: UInt8Builder,
    header: UInt32Builder,
    payload: BinaryBuilder,
    /// The fields of the current sample.
    current: SampleCells,
    /// A buffer for the payload that is encoded from `current`.
    rebuilt: Vec<u8>,
}

impl<'a> SampleBatchBuilder<'a> {
    fn new(layout: &'a SampleLayout) -> Self {
        Self {
            layout,
            time: TimestampNanosecondBuilder::new().with_timezone("UTC"),
            point: StringDictionaryBuilder::new(),
            fields: layout.fields().iter().map(|field| ColumnBuilder::new(field.ty)).collect(),
            received: TimestampNanosecondBuilder::new().with_timezone("UTC"),
            writer: FixedSizeBinaryBuilder::new(ID_BYTES),
            sequence: UInt64Builder::new(),
            key: FixedSizeBinaryBuilder::new(ID_BYTES),
            state: UInt8Builder::new(),
            header: UInt32Builder::new(),
            payload: BinaryBuilder::new(),
            current: SampleCells::new(layout.fields().len()),
            rebuilt: Vec::new(),
        }
    }

    fn push_info(&mut self, info: &SampleInfo) -> Result<(), ParquetError> {
        self.time.append_value(info.source_time);
        self.received.append_value(info.reception_time);
        self.point.append(&info.point)?;
        self.writer.append_value(info.writer.0)?;
        self.sequence.append_value(info.sequence);
        self.key.append_value(info.key.0)?;
        self.state.append_value(info.state as u8);
        Ok(())
    }

    fn push_payload(&mut self, sample: &Sample) {
        // The payload of a dispose or unregister has only the key.
        let is_split = sample.info.state == InstanceState::Alive
            && self.layout.split_payload(&sample.payload, &mut self.current);
        for (builder, cell) in self.fields.iter_mut().zip(&self.current.cells) {
            builder.push(is_split.then_some(cell));
        }

        if is_split && let Some(header) = self.header_if_reproducible(sample) {
            self.header.append_value(u32::from_be_bytes(header));
            self.payload.append_null();
        } else {
            self.header.append_null();
            self.payload.append_value(&sample.payload);
        }
    }

    /// The encapsulation header of a sample, if it and the current fields reproduce the payload.
    fn header_if_reproducible(&mut self, Sample { info, payload }: &Sample) -> Option<[u8; 4]> {
        let header = *payload.first_chunk()?;
        self.rebuilt.clear();
        let is_rebuilt =
            self.layout.rebuild_payload(header, &info.point, &mut self.current, &mut self.rebuilt);
        (is_rebuilt && self.rebuilt == **payload).then_some(header)
    }

    fn finish(mut self) -> Result<RecordBatch, ParquetError> {
        let mut arrays: Vec<ArrayRef> =
            vec![Arc::new(self.time.finish()), Arc::new(self.point.finish())];
        for (field, builder) in self.layout.fields().iter().zip(&mut self.fields) {
            if !is_point(field) {
                arrays.push(builder.finish());
            }
        }
        arrays.push(Arc::new(self.received.finish()));
        arrays.push(Arc::new(self.writer.finish()));
        arrays.push(Arc::new(self.sequence.finish()));
        arrays.push(Arc::new(self.key.finish()));
        arrays.push(Arc::new(self.state.finish()));
        arrays.push(Arc::new(self.header.finish()));
        arrays.push(Arc::new(self.payload.finish()));
        Ok(RecordBatch::try_new(self.layout.schema.clone(), arrays)?)
    }
}

/// The columns of a batch, with their concrete types.
struct SampleArrays<'a> {
    layout: &'a SampleLayout,
    time: &'a TimestampNanosecondArray,
    point_keys: &'a Int32Array,
    point_names: &'a StringArray,
    fields: &'a [ArrayRef],
    received: &'a TimestampNanosecondArray,
    writer: &'a FixedSizeBinaryArray,
    sequence: &'a UInt64Array,
    key: &'a FixedSizeBinaryArray,
    state: &'a UInt8Array,
    header: &'a UInt32Array,
    payload: &'a BinaryArray,
}

impl<'a> SampleArrays<'a> {
    /// Returns `None` unless the batch has the layout's types, without which a downcast would
    /// panic.
    fn new(layout: &'a SampleLayout, batch: &'a RecordBatch) -> Option<Self> {
        if !data_types(batch.schema_ref()).eq(data_types(&layout.schema)) {
            return None;
        }
        let ([time, point], rest) = batch.columns().split_first_chunk()?;
        let (fields, [received, writer, sequence, key, state, header, payload]) =
            rest.split_last_chunk()?;
        let points = point.as_dictionary::<Int32Type>();
        Some(Self {
            layout,
            time: time.as_primitive(),
            point_keys: points.keys(),
            point_names: points.values().as_string(),
            fields,
            received: received.as_primitive(),
            writer: writer.as_fixed_size_binary(),
            sequence: sequence.as_primitive(),
            key: key.as_fixed_size_binary(),
            state: state.as_primitive(),
            header: header.as_primitive(),
            payload: payload.as_binary(),
        })
    }

    fn point(&self, row: usize) -> &str {
        self.point_names.value(self.point_keys.value(row) as usize)
    }

    fn info(&self, row: usize, point: Arc<str>) -> Result<SampleInfo, ParquetError> {
        Ok(SampleInfo {
            source_time: self.time.value(row),
            reception_time: self.received.value(row),
            writer: Guid(identifier(self.writer.value(row))?),
            sequence: self.sequence.value(row),
            key: KeyHash(identifier(self.key.value(row))?),
            state: InstanceState::from_u8(self.state.value(row))
                .ok_or_else(|| invalid("a state is out of range"))?,
            point,
        })
    }

    /// The stored payload of a row, or else the one that its fields encode to.
    fn payload(
        &self,
        row: usize,
        point: &str,
        scratch: &mut SampleCells,
    ) -> Result<Bytes, ParquetError> {
        if self.payload.is_valid(row) {
            return Ok(Bytes::copy_from_slice(self.payload.value(row)));
        }

        let fields = self.layout.fields().iter().zip(&mut scratch.cells);
        let stored_fields = fields.filter(|(field, _)| !is_point(field));
        for ((field, cell), array) in stored_fields.zip(self.fields) {
            read_cell(array, row, field.ty, cell);
        }
        let header = self.header.value(row).to_be_bytes();
        let mut payload = Vec::new();
        if !self.layout.rebuild_payload(header, point, scratch, &mut payload) {
            return Err(invalid("a sample lacks its payload"));
        }
        Ok(payload.into())
    }
}

fn data_types(schema: &Schema) -> impl Iterator<Item = &DataType> {
    schema.fields().iter().map(|field| field.data_type())
}

fn identifier(bytes: &[u8]) -> Result<[u8; ID_BYTES as usize], ParquetError> {
    bytes.try_into().map_err(|_| invalid("an identifier is not 16 bytes"))
}

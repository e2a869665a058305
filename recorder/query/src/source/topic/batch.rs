//! Decodes samples straight into Arrow batches, without dynamic values.
//!
//! Three numberings of columns meet here. A *decoder* numbers the members of the type that a sample
//! was recorded with. The topic's *value columns* are those of all types that it has had. The
//! *projection* is the list of columns that a query reads, and so those of the batch.
//!
//! This file appends one sample at a time, and `fill` appends many from a block's stored columns.

mod fill;

use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::error::Result;
use tidewire_idl::cdr::ColumnSink;
use tidewire_idl::{Decimal, Sample, Value};
use tidewire_memory::Share;
use tidewire_store::Chunk;

use super::earlier_types::EarlierType;
use super::schema::{TopicColumn, TopicSchema};
use crate::source::column::ColumnBuffer;

pub(crate) use crate::source::column::SampleSelection;

/// A batch ends when its payloads exceed this size, so that large images do not fill memory.
pub(super) const BATCH_MEMORY: Share = Share::one_in(64).at_most(32 << 20);

/// How much a sample counts towards [`BATCH_MEMORY`] if it is read without its payload.
pub(super) fn mean_payload_bytes(chunk: &Chunk) -> usize {
    chunk.header().payload_bytes as usize / chunk.header().count.max(1) as usize
}

/// Collects the projected columns of samples until a batch is full.
pub(crate) struct TopicBatchBuilder {
    layout: Arc<TopicSchema>,
    schema: SchemaRef,
    sources: Vec<TopicColumn>,
    columns: Vec<ColumnBuffer>,
    /// For each value column, its index in `columns` if it is projected.
    projected_values: Vec<Option<usize>>,
    /// For each value column, the index in `columns` of its hidden list, if that is projected.
    projected_lists: Vec<Option<usize>>,
    /// Whether any projected column is in the payload.
    needs_payloads: bool,
    rows: usize,
    undecodable: u64,
}

impl TopicBatchBuilder {
    /// Creates a builder for these columns of the topic's scan schema.
    pub(crate) fn new(layout: &Arc<TopicSchema>, projection: &[usize]) -> Self {
        let fields = projection.iter().map(|index| layout.scan_schema.fields()[*index].clone());
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        let sources: Vec<TopicColumn> =
            projection.iter().map(|index| layout.source(*index)).collect();

        let mut projected_values = vec![None; layout.values.len()];
        let mut projected_lists = projected_values.clone();
        let mut columns = Vec::with_capacity(sources.len());
        for (index, (source, field)) in sources.iter().zip(schema.fields()).enumerate() {
            match source {
                TopicColumn::Value(value) => projected_values[*value] = Some(index),
                TopicColumn::List(value) => projected_lists[*value] = Some(index),
                _ => {}
            }
            columns.push(match source {
                TopicColumn::Point => ColumnBuffer::of_points(),
                _ => ColumnBuffer::new(field.data_type()),
            });
        }

        let needs_payloads = projected_values.iter().chain(&projected_lists).any(Option::is_some);
        let layout = layout.clone();
        Self {
            layout,
            schema,
            sources,
            columns,
            projected_values,
            projected_lists,
            needs_payloads,
            rows: 0,
            undecodable: 0,
        }
    }

    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    /// Samples whose payload did not decode as the recorded type; their value columns are NULL.
    pub(crate) fn undecodable(&self) -> u64 {
        self.undecodable
    }

    /// Whether any column is projected. Otherwise the counts in chunk headers suffice.
    pub(crate) fn has_columns(&self) -> bool {
        !self.sources.is_empty()
    }

    /// Adds `count` rows that have no column.
    pub(crate) fn add_empty_rows(&mut self, count: usize) {
        self.rows += count;
    }

    /// Adds one data sample. `earlier_type` is `None` if it has the topic's present type.
    pub(crate) fn push(&mut self, sample: &Sample, earlier_type: Option<&EarlierType>) {
        for (source, column) in self.sources.iter().zip(&mut self.columns) {
            match source {
                TopicColumn::Time => column.push_time(sample.info.source_time),
                TopicColumn::Point => column.fill_point(&sample.info.point, 1),
                TopicColumn::Size => column.push_i64(sample.payload.len() as i64),
                TopicColumn::Payload => column.push_bytes(&sample.payload),
                TopicColumn::ReceptionTime => column.push_time(sample.info.reception_time),
                TopicColumn::Writer => column.push_bytes(sample.info.writer.to_string().as_bytes()),
                TopicColumn::SequenceNumber => column.push_u64(sample.info.sequence),
                TopicColumn::Value(_) | TopicColumn::List(_) => {}
            }
        }
        if self.needs_payloads {
            self.decode(sample, earlier_type);
        }
        self.rows += 1;
    }

    fn decode(&mut self, sample: &Sample, earlier_type: Option<&EarlierType>) {
        let layout = self.layout.clone();
        let decoder = match earlier_type {
            Some(earlier_type) => earlier_type.decoder.as_ref(),
            None => layout.decoder.as_ref(),
        };
        let mut sink = ProjectionSink {
            columns: &mut self.columns,
            projected_values: &self.projected_values,
            projected_lists: &self.projected_lists,
            value_columns: earlier_type.map(|earlier| earlier.value_columns.as_slice()),
        };
        let is_decoded =
            decoder.is_some_and(|decoder| decoder.read(&sample.payload, &mut sink).is_ok());
        if !is_decoded {
            self.undecodable += 1;
        }

        // A sample that failed half-way keeps none of its values. What is missing becomes NULL.
        for (source, column) in self.sources.iter().zip(&mut self.columns) {
            if matches!(source, TopicColumn::Value(_) | TopicColumn::List(_)) {
                if !is_decoded {
                    column.truncate(self.rows);
                }
                column.pad(self.rows + 1);
            }
        }
    }

    /// Returns the current batch, and begins the next one.
    pub(crate) fn finish(&mut self) -> Result<RecordBatch> {
        let options = RecordBatchOptions::new().with_row_count(Some(self.rows));
        let arrays = self.columns.iter_mut().map(ColumnBuffer::finish).collect::<Result<_, _>>()?;
        self.rows = 0;
        Ok(RecordBatch::try_new_with_options(self.schema.clone(), arrays, &options)?)
    }
}

/// Hands the decoder's columns to the projected buffers.
struct ProjectionSink<'a> {
    columns: &'a mut [ColumnBuffer],
    projected_values: &'a [Option<usize>],
    projected_lists: &'a [Option<usize>],
    /// The value column of each of the decoder's members. It is `None` for the present type, whose
    /// numbers are those of the value columns.
    value_columns: Option<&'a [Option<usize>]>,
}

impl ProjectionSink<'_> {
    /// The buffer for one of the decoder's members, if it is projected.
    #[inline]
    fn buffer(&mut self, member: usize) -> Option<&mut ColumnBuffer> {
        self.buffer_in(self.projected_values, member)
    }

    #[inline]
    fn buffer_in(
        &mut self,
        projected: &[Option<usize>],
        member: usize,
    ) -> Option<&mut ColumnBuffer> {
        let value_column = match self.value_columns {
            None => member,
            Some(value_columns) => (*value_columns.get(member)?)?,
        };
        let column = (*projected.get(value_column)?)?;
        self.columns.get_mut(column)
    }
}

impl ColumnSink for ProjectionSink<'_> {
    fn null(&mut self, member: usize) {
        if let Some(column) = self.buffer(member) {
            column.push_null();
        }
    }

    fn bool(&mut self, member: usize, value: bool) {
        if let Some(column) = self.buffer(member) {
            column.push_bool(value);
        }
    }

    fn i64(&mut self, member: usize, value: i64) {
        if let Some(column) = self.buffer(member) {
            column.push_i64(value);
        }
    }

    fn u64(&mut self, member: usize, value: u64) {
        if let Some(column) = self.buffer(member) {
            column.push_u64(value);
        }
    }

    fn f32(&mut self, member: usize, value: f32) {
        if let Some(column) = self.buffer(member) {
            column.push_f32(value);
        }
    }

    fn f64(&mut self, member: usize, value: f64) {
        if let Some(column) = self.buffer(member) {
            column.push_f64(value);
        }
    }

    fn decimal(&mut self, member: usize, value: Decimal) {
        if let Some(column) = self.buffer(member) {
            column.push_decimal(value);
        }
    }

    fn text(&mut self, member: usize, value: &str) {
        if let Some(column) = self.buffer(member) {
            column.push_bytes(value.as_bytes());
        }
    }

    fn bytes(&mut self, member: usize, value: &[u8]) {
        if let Some(column) = self.buffer(member) {
            column.push_bytes(value);
        }
    }

    /// A nested member may be projected as JSON text, as a list, or as both.
    fn nested(&mut self, member: usize, value: &Value) {
        if let Some(column) = self.buffer(member) {
            column.push_bytes(value.to_json().to_string().as_bytes());
        }
        if let Some(column) = self.buffer_in(self.projected_lists, member) {
            column.push_value(value);
        }
    }
}

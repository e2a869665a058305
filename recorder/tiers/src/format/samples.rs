//! Samples of a topic as Parquet: a column for each field, and those needed to restore each sample byte for byte.

use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryBuilder, BooleanBuilder, FixedSizeBinaryBuilder,
    Float32Builder, Float64Builder, Int64Builder, RecordBatch, StringBuilder,
    StringDictionaryBuilder, TimestampNanosecondBuilder, UInt8Builder, UInt32Builder,
    UInt64Builder,
};
use arrow::datatypes::{
    DataType, Field, Float32Type, Float64Type, Int32Type, Int64Type, Schema, SchemaRef,
    TimestampNanosecondType, UInt8Type, UInt32Type, UInt64Type,
};
use bytes::Bytes;
use crc32fast::Hasher;
use parquet::errors::ParquetError;
use parquet::file::metadata::KeyValue;
use tidewire_idl::cdr::{Column, ColumnSink, ColumnType, Columns};
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};
use tidewire_store::volumes::{Present, SeriesSummary, Topic};
use tidewire_store::{StoreError, TopicMeta};

use super::payload::{Cell, PayloadEncoder};
use super::{MAX_OBJECT_ROWS, Names, ParquetWriter, begin, dictionary, open, timestamp_type};

/// The metadata key for the topic.
const TOPIC_KEY: &str = "tidewire:topic";
const MAX_OBJECT_BYTES: usize = 64 << 20;

/// Columns that every topic has beside the time, the point and its fields.
const INFO_COLUMNS: [&str; 7] =
    ["_received", "_writer", "_sequence", "_key", "_state", "_head", "_payload"];

/// Samples encoded as an object.
pub struct Encoded {
    pub bytes: Bytes,
    /// The first and the last source time.
    pub times: (i64, i64),
    /// The last reception time.
    pub received: i64,
    /// A summary for each collection point.
    pub series: Vec<SeriesSummary>,
    pub sum: Fingerprint,
}

/// A checksum over samples in their order.
#[derive(Clone, Debug, Default)]
pub struct Fingerprint(u64, Hasher);

impl Fingerprint {
    pub fn add(&mut self, Sample { info, payload }: &Sample) {
        let (count, sum) = (&mut self.0, &mut self.1);
        *count += 1;
        let lengths = [info.point.len() as u64, payload.len() as u64];
        for number in [info.source_time as u64, info.reception_time as u64, info.sequence]
            .into_iter()
            .chain(lengths)
        {
            sum.update(&number.to_le_bytes());
        }
        sum.update(&info.writer.0);
        sum.update(&info.key.0);
        sum.update(&[info.state as u8]);
        sum.update(info.point.as_bytes());
        sum.update(payload);
    }

    pub fn matches(&self, other: &Self) -> bool {
        (self.0, self.1.clone().finalize()) == (other.0, other.1.clone().finalize())
    }
}

#[derive(Debug, thiserror::Error)]
pub enum SamplesError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Parquet(#[from] ParquetError),
}

/// How a topic's samples become columns, and the other way round.
struct Layout {
    schema: SchemaRef,
    columns: Columns,
    steps: Option<PayloadEncoder>,
}

/// The key member `point` duplicates the column of collection points.
fn is_point(column: &Column) -> bool {
    column.name == "point" && column.key && column.ty == ColumnType::Text
}

impl Layout {
    fn new(meta: &TopicMeta) -> Option<Self> {
        let descriptor = meta.descriptor.as_ref()?;
        let columns = Columns::new(descriptor);
        let schema = schema(columns.columns());
        Some(Self { schema, columns, steps: PayloadEncoder::new(descriptor) })
    }
}

fn schema(columns: &[Column]) -> SchemaRef {
    let mut names = Names::new(["point"].into_iter().chain(INFO_COLUMNS));
    let mut fields =
        vec![Field::new("time", timestamp_type(), false), Field::new("point", dictionary(), false)];
    for column in columns.iter().filter(|column| !is_point(column)) {
        let ty = match column.ty {
            ColumnType::Bool => DataType::Boolean,
            ColumnType::I64 => DataType::Int64,
            ColumnType::U64 => DataType::UInt64,
            ColumnType::F32 => DataType::Float32,
            ColumnType::F64 => DataType::Float64,
            ColumnType::Text | ColumnType::Json => DataType::Utf8,
            ColumnType::Bytes => DataType::Binary,
        };
        fields.push(names.field(&column.name, "field", ty));
    }
    let id = DataType::FixedSizeBinary(16);
    let own = [
        timestamp_type(),
        id.clone(),
        DataType::UInt64,
        id,
        DataType::UInt8,
        DataType::UInt32,
        DataType::Binary,
    ];
    fields.extend(INFO_COLUMNS.iter().zip(own).map(|(name, ty)| Field::new(*name, ty, true)));
    Arc::new(Schema::new(fields))
}

/// Encodes a topic's samples in a range of source times as objects, leaving out some. `take` may abort it.
pub fn encode<E: From<SamplesError>>(
    volume: &Present,
    topic: &Topic,
    times: &RangeInclusive<i64>,
    take: &mut dyn FnMut(Encoded) -> Result<(), E>,
) -> Result<(), E> {
    let mut encoder = Encoder::new(&topic.meta);
    let mut failed = None;
    let each = &mut |samples: Vec<Sample>| match encoder.add(&samples, take) {
        Ok(()) => ControlFlow::Continue(()),
        Err(error) => {
            failed = Some(error);
            ControlFlow::Break(())
        }
    };
    volume.samples(topic, times, each).map_err(SamplesError::from)?;
    failed.map_or(Ok(()), Err)?;
    encoder.end(take)
}

/// Encodes samples as a sequence of objects.
pub struct Encoder {
    meta: TopicMeta,
    layout: Option<Layout>,
    open: Option<OpenObject>,
}

/// An object that is being written.
struct OpenObject {
    writer: ParquetWriter,
    times: (i64, i64),
    received: i64,
    series: Vec<SeriesSummary>,
    sum: Fingerprint,
}

impl Encoder {
    pub fn new(meta: &TopicMeta) -> Self {
        Self { meta: meta.clone(), layout: Layout::new(meta), open: None }
    }

    /// Adds samples, and emits the object if it is full.
    pub fn add<E: From<SamplesError>>(
        &mut self,
        samples: &[Sample],
        take: &mut dyn FnMut(Encoded) -> Result<(), E>,
    ) -> Result<(), E> {
        let invalid = |error: ParquetError| E::from(SamplesError::from(error));
        if self.open.is_none() {
            let own = self.layout.as_ref().map(|layout| layout.schema.clone());
            let note = serde_json::to_string(&self.meta).expect("plain data with string keys");
            let note = KeyValue::new(TOPIC_KEY.to_owned(), note);
            let writer = begin(&own.unwrap_or_else(|| schema(&[])), Some(note)).map_err(invalid)?;
            let times = (i64::MAX, i64::MIN);
            self.open = Some(OpenObject {
                writer,
                times,
                received: i64::MIN,
                series: Vec::new(),
                sum: Fingerprint::default(),
            });
        }
        let Some(open) = &mut self.open else { return Ok(()) };
        samples.iter().for_each(|sample| open.note(sample));
        let batch = batch(self.layout.as_ref(), samples).map_err(invalid)?;
        open.writer.write(&batch).map_err(invalid)?;
        let bytes = open.writer.bytes_written() + open.writer.in_progress_size();
        if open.sum.0 >= MAX_OBJECT_ROWS || bytes >= MAX_OBJECT_BYTES {
            self.end(take)
        } else {
            Ok(())
        }
    }

    /// Emits the last object.
    pub fn end<E: From<SamplesError>>(
        &mut self,
        take: &mut dyn FnMut(Encoded) -> Result<(), E>,
    ) -> Result<(), E> {
        let Some(OpenObject { writer, times, received, series, sum }) = self.open.take() else {
            return Ok(());
        };
        let bytes = writer.into_inner().map_err(|error| E::from(SamplesError::from(error)))?;
        take(Encoded { bytes: bytes.into(), times, received, series, sum })
    }
}

impl OpenObject {
    fn note(&mut self, sample: &Sample) {
        let (info, time) = (&sample.info, sample.info.source_time);
        self.sum.add(sample);
        self.times = (self.times.0.min(time), self.times.1.max(time));
        self.received = self.received.max(info.reception_time);
        let known = self.series.iter().rposition(|own| *own.point == *info.point);
        let at = known.unwrap_or_else(|| {
            let (point, first, last) = (info.point.to_string(), i64::MAX, i64::MIN);
            self.series.push(SeriesSummary { point, first, last, ..SeriesSummary::default() });
            self.series.len() - 1
        });
        let own = &mut self.series[at];
        own.samples += 1;
        own.alive += u64::from(info.state == InstanceState::Alive);
        own.bytes += sample.payload.len() as u64;
        (own.first, own.last) = (own.first.min(time), own.last.max(time));
    }
}

/// Values of one sample, by column.
struct Row(Vec<Cell>);

impl ColumnSink for Row {
    fn null(&mut self, column: usize) {
        self.0[column] = Cell::Null;
    }
    fn bool(&mut self, column: usize, value: bool) {
        self.0[column] = Cell::Bool(value);
    }
    fn i64(&mut self, column: usize, value: i64) {
        self.0[column] = Cell::I64(value);
    }
    fn u64(&mut self, column: usize, value: u64) {
        self.0[column] = Cell::U64(value);
    }
    fn f32(&mut self, column: usize, value: f32) {
        self.0[column] = Cell::F32(value);
    }
    fn f64(&mut self, column: usize, value: f64) {
        self.0[column] = Cell::F64(value);
    }
    fn text(&mut self, column: usize, value: &str) {
        self.0[column].set_text(value);
    }
    fn bytes(&mut self, column: usize, value: &[u8]) {
        self.0[column].set_bytes(value);
    }
}

enum Values {
    Bool(BooleanBuilder),
    I64(Int64Builder),
    U64(UInt64Builder),
    F32(Float32Builder),
    F64(Float64Builder),
    Text(StringBuilder),
    Bytes(BinaryBuilder),
}

impl Values {
    fn new(ty: ColumnType) -> Self {
        match ty {
            ColumnType::Bool => Self::Bool(Default::default()),
            ColumnType::I64 => Self::I64(Default::default()),
            ColumnType::U64 => Self::U64(Default::default()),
            ColumnType::F32 => Self::F32(Default::default()),
            ColumnType::F64 => Self::F64(Default::default()),
            ColumnType::Text | ColumnType::Json => Self::Text(Default::default()),
            ColumnType::Bytes => Self::Bytes(Default::default()),
        }
    }

    fn push(&mut self, cell: Option<&Cell>) {
        match (self, cell) {
            (Self::Bool(to), Some(Cell::Bool(value))) => to.append_value(*value),
            (Self::I64(to), Some(Cell::I64(value))) => to.append_value(*value),
            (Self::U64(to), Some(Cell::U64(value))) => to.append_value(*value),
            (Self::F32(to), Some(Cell::F32(value))) => to.append_value(*value),
            (Self::F64(to), Some(Cell::F64(value))) => to.append_value(*value),
            (Self::Text(to), Some(Cell::Text(text))) => to.append_value(text),
            (Self::Bytes(to), Some(Cell::Bytes(bytes))) => to.append_value(bytes),
            (Self::Bool(to), _) => to.append_null(),
            (Self::I64(to), _) => to.append_null(),
            (Self::U64(to), _) => to.append_null(),
            (Self::F32(to), _) => to.append_null(),
            (Self::F64(to), _) => to.append_null(),
            (Self::Text(to), _) => to.append_null(),
            (Self::Bytes(to), _) => to.append_null(),
        }
    }

    fn finish(&mut self) -> ArrayRef {
        match self {
            Self::Bool(own) => Arc::new(own.finish()),
            Self::I64(own) => Arc::new(own.finish()),
            Self::U64(own) => Arc::new(own.finish()),
            Self::F32(own) => Arc::new(own.finish()),
            Self::F64(own) => Arc::new(own.finish()),
            Self::Text(own) => Arc::new(own.finish()),
            Self::Bytes(own) => Arc::new(own.finish()),
        }
    }
}

fn batch(layout: Option<&Layout>, samples: &[Sample]) -> Result<RecordBatch, ParquetError> {
    let columns = layout.map(|layout| layout.columns.columns()).unwrap_or_default();
    let mut values: Vec<Values> = columns.iter().map(|column| Values::new(column.ty)).collect();
    let mut row = Row(vec![Cell::Null; columns.len()]);
    let mut time = TimestampNanosecondBuilder::new().with_timezone("UTC");
    let mut received = TimestampNanosecondBuilder::new().with_timezone("UTC");
    let mut point = StringDictionaryBuilder::<Int32Type>::new();
    let mut writer = FixedSizeBinaryBuilder::new(16);
    let mut sequence = UInt64Builder::new();
    let mut key = FixedSizeBinaryBuilder::new(16);
    let mut state = UInt8Builder::new();
    let (mut head, mut rest) = (UInt32Builder::new(), BinaryBuilder::new());
    let mut again = Vec::new();
    for Sample { info, payload } in samples {
        time.append_value(info.source_time);
        received.append_value(info.reception_time);
        point.append(&info.point).map_err(ParquetError::from)?;
        writer.append_value(info.writer.0).map_err(ParquetError::from)?;
        sequence.append_value(info.sequence);
        key.append_value(info.key.0).map_err(ParquetError::from)?;
        state.append_value(info.state as u8);
        // A dispose or unregister has only the key.
        let read = info.state == InstanceState::Alive
            && layout.is_some_and(|layout| layout.columns.read(payload, &mut row).is_ok());
        values.iter_mut().zip(&row.0).for_each(|(to, cell)| to.push(read.then_some(cell)));
        again.clear();
        let steps = layout.and_then(|layout| layout.steps.as_ref()).filter(|_| read);
        let start = payload.first_chunk::<4>();
        let same = steps.zip(start).is_some_and(|(steps, start)| {
            set_point(columns, &mut row.0, &info.point);
            steps.write(*start, &row.0, &mut again).is_some() && again == **payload
        });
        head.append_option(start.filter(|_| same).map(|start| u32::from_be_bytes(*start)));
        rest.append_option((!same).then_some(payload));
    }
    let mut arrays: Vec<ArrayRef> = vec![Arc::new(time.finish()), Arc::new(point.finish())];
    let shown = columns.iter().zip(&mut values).filter(|(column, _)| !is_point(column));
    arrays.extend(shown.map(|(_, values)| values.finish()));
    let own: [ArrayRef; 7] = [
        Arc::new(received.finish()),
        Arc::new(writer.finish()),
        Arc::new(sequence.finish()),
        Arc::new(key.finish()),
        Arc::new(state.finish()),
        Arc::new(head.finish()),
        Arc::new(rest.finish()),
    ];
    arrays.extend(own);
    let schema = layout.map_or_else(|| schema(&[]), |layout| layout.schema.clone());
    Ok(RecordBatch::try_new(schema, arrays)?)
}

/// The member `point` has no column of its own.
fn set_point(columns: &[Column], cells: &mut [Cell], point: &str) {
    if let Some(at) = columns.iter().position(is_point) {
        cells[at].set_text(point);
    }
}

/// Decodes the samples of an object, and returns their topic.
pub fn decode(
    object: Bytes,
    take: &mut dyn FnMut(&TopicMeta, Sample),
) -> Result<TopicMeta, ParquetError> {
    let invalid = |what: &str| ParquetError::General(what.to_owned());
    let (batches, intent_log) = open(object)?;
    let note =
        intent_log.iter().find(|note| note.key == TOPIC_KEY).and_then(|note| note.value.as_deref());
    let meta = note.and_then(|note| serde_json::from_str::<TopicMeta>(note).ok());
    let meta = meta.ok_or_else(|| invalid("it names no topic"))?;
    let layout = Layout::new(&meta);
    let columns = layout.as_ref().map(|layout| layout.columns.columns()).unwrap_or_default();
    let steps = layout.as_ref().and_then(|layout| layout.steps.as_ref());
    let expected = schema(columns);
    let mut cells = vec![Cell::Null; columns.len()];
    let mut last: Arc<str> = "".into();
    for batch in batches {
        let batch = batch?;
        let types = |schema: &Schema| -> Vec<DataType> {
            schema.fields().iter().map(|field| field.data_type().clone()).collect()
        };
        if types(&batch.schema()) != types(&expected) {
            return Err(invalid("its columns do not match its topic"));
        }
        let column = |at: usize| batch.column(at);
        let own = |at: usize| batch.column(batch.num_columns() - INFO_COLUMNS.len() + at);
        let time = column(0).as_primitive::<TimestampNanosecondType>();
        let points = column(1).as_dictionary::<Int32Type>();
        let names = points.values().as_string::<i32>();
        let received = own(0).as_primitive::<TimestampNanosecondType>();
        let (writer, key) = (own(1).as_fixed_size_binary(), own(3).as_fixed_size_binary());
        let sequence = own(2).as_primitive::<UInt64Type>();
        let state = own(4).as_primitive::<UInt8Type>();
        let (head, rest) = (own(5).as_primitive::<UInt32Type>(), own(6).as_binary::<i32>());
        for row in 0..batch.num_rows() {
            let point = names.value(points.keys().value(row) as usize);
            if *last != *point {
                last = point.into();
            }
            let payload = match rest.is_valid(row) {
                true => Bytes::copy_from_slice(rest.value(row)),
                false => {
                    let shown = (0..columns.len()).filter(|at| !is_point(&columns[*at]));
                    for (place, at) in shown.enumerate() {
                        read(column(place + 2), row, columns[at].ty, &mut cells[at]);
                    }
                    set_point(columns, &mut cells, point);
                    let mut out = Vec::new();
                    let head = head.value(row).to_be_bytes();
                    let encoded = steps.and_then(|steps| steps.write(head, &cells, &mut out));
                    encoded.ok_or_else(|| invalid("a sample lacks its payload"))?;
                    out.into()
                }
            };
            let id = |bytes: &[u8]| {
                bytes.try_into().map_err(|_| invalid("an identifier is not 16 bytes"))
            };
            let info = SampleInfo {
                source_time: time.value(row),
                reception_time: received.value(row),
                writer: Guid(id(writer.value(row))?),
                sequence: sequence.value(row),
                key: KeyHash(id(key.value(row))?),
                state: InstanceState::from_u8(state.value(row))
                    .ok_or_else(|| invalid("a state is out of range"))?,
                point: last.clone(),
            };
            take(&meta, Sample { info, payload });
        }
    }
    Ok(meta)
}

fn read(array: &ArrayRef, row: usize, ty: ColumnType, cell: &mut Cell) {
    if array.is_null(row) {
        *cell = Cell::Null;
        return;
    }
    match ty {
        ColumnType::Bool => *cell = Cell::Bool(array.as_boolean().value(row)),
        ColumnType::I64 => *cell = Cell::I64(array.as_primitive::<Int64Type>().value(row)),
        ColumnType::U64 => *cell = Cell::U64(array.as_primitive::<UInt64Type>().value(row)),
        ColumnType::F32 => *cell = Cell::F32(array.as_primitive::<Float32Type>().value(row)),
        ColumnType::F64 => *cell = Cell::F64(array.as_primitive::<Float64Type>().value(row)),
        ColumnType::Text | ColumnType::Json => cell.set_text(array.as_string::<i32>().value(row)),
        ColumnType::Bytes => cell.set_bytes(array.as_binary::<i32>().value(row)),
    }
}

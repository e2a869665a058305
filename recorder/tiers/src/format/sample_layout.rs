//! The columns of a topic's Parquet objects.
//!
//! They are `time` (the source time), `point` (the collection point), a column for each field of
//! the topic's type, and the *info columns*, which restore the rest of each sample byte for byte.
//!
//! Most payloads can be encoded again from their fields and their encapsulation header, which
//! `_head` has. Only the others are stored whole, in `_payload`.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use tidewire_idl::cdr::{Column, ColumnType, Columns};
use tidewire_store::TopicMeta;

use super::cell::SampleCells;
use super::payload::PayloadEncoder;
use super::{ColumnNames, dictionary_type, timestamp_type};

/// The length of a writer's GUID, and of a key hash.
pub const ID_BYTES: i32 = 16;

pub struct SampleLayout {
    pub schema: SchemaRef,
    /// Splits payloads into fields. It is `None` if the topic's type is unknown.
    decoder: Option<Columns>,
    /// Does the reverse. It is also `None` if the fields do not determine the payload.
    encoder: Option<PayloadEncoder>,
}

impl SampleLayout {
    pub fn new(meta: &TopicMeta) -> Self {
        let Some(descriptor) = &meta.descriptor else {
            return Self { schema: schema(&[]), decoder: None, encoder: None };
        };
        let decoder = Columns::new(descriptor);
        Self {
            schema: schema(decoder.columns()),
            decoder: Some(decoder),
            encoder: PayloadEncoder::new(descriptor),
        }
    }

    /// The flattened fields of the topic's type, including one that [`is_point`].
    pub fn fields(&self) -> &[Column] {
        self.decoder.as_ref().map(Columns::columns).unwrap_or_default()
    }

    /// Reads the fields of a payload into `sample`. Returns `false` if that is not possible.
    pub fn split_payload(&self, payload: &[u8], sample: &mut SampleCells) -> bool {
        self.decoder.as_ref().is_some_and(|decoder| decoder.read(payload, sample).is_ok())
    }

    /// Appends the payload of a sample to `out`, from only what an object stores: `point` replaces
    /// the field of that name. Returns `false` if that is not possible.
    pub fn rebuild_payload(
        &self,
        header: [u8; 4],
        point: &str,
        sample: &mut SampleCells,
        out: &mut Vec<u8>,
    ) -> bool {
        let Some(encoder) = &self.encoder else { return false };
        if let Some(index) = self.fields().iter().position(is_point) {
            sample.cells[index].set_text(point);
        }
        encoder.write(header, &sample.cells, out).is_some()
    }
}

/// Whether a field is the key member `point`. It gets no column, since that would duplicate the
/// collection points.
pub fn is_point(field: &Column) -> bool {
    field.name == "point" && field.key && field.ty == ColumnType::Text
}

fn schema(fields: &[Column]) -> SchemaRef {
    let info_columns = [
        ("_received", timestamp_type()),
        ("_writer", DataType::FixedSizeBinary(ID_BYTES)),
        ("_sequence", DataType::UInt64),
        ("_key", DataType::FixedSizeBinary(ID_BYTES)),
        ("_state", DataType::UInt8),
        ("_head", DataType::UInt32),
        ("_payload", DataType::Binary),
    ];
    let mut names = ColumnNames::new(info_columns.iter().map(|(name, _)| *name).chain(["point"]));

    let mut columns = vec![
        Field::new("time", timestamp_type(), false),
        Field::new("point", dictionary_type(), false),
    ];
    for field in fields.iter().filter(|field| !is_point(field)) {
        columns.push(names.field(&field.name, "field", arrow_type(field.ty)));
    }
    columns.extend(info_columns.map(|(name, ty)| Field::new(name, ty, true)));
    Arc::new(Schema::new(columns))
}

fn arrow_type(ty: ColumnType) -> DataType {
    match ty {
        ColumnType::Bool => DataType::Boolean,
        ColumnType::I64 => DataType::Int64,
        ColumnType::U64 => DataType::UInt64,
        ColumnType::F32 => DataType::Float32,
        ColumnType::F64 => DataType::Float64,
        ColumnType::Text | ColumnType::Json => DataType::Utf8,
        ColumnType::Bytes => DataType::Binary,
    }
}

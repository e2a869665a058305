//! Puts the columns of a scan into bundles, and takes those of a result apart. Neither copies a
//! value.
//!
//! A *bundle* is one struct column that a plan has in place of many columns of a wide table, its
//! *members*. Neither the store nor the client ever sees one.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StructArray};
use datafusion::arrow::buffer::{BooleanBuffer, NullBuffer};
use datafusion::arrow::compute::{is_not_null, is_null, nullif};
use datafusion::arrow::datatypes::{Fields, Schema, SchemaRef};
use datafusion::common::{DFSchema, Result};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::StreamExt;

use super::bundle::{ScanColumn, has_bundle, is_bundle, members_of, unbundled};

/// How the columns that a scan reads become those that it returns.
pub(crate) struct Packing {
    pub schema: SchemaRef,
    /// The columns of the table to read. A bundle has its first member in its place, and the others
    /// at the end. So a single column has the same index here and in `schema`, which the shortcuts
    /// rely on.
    pub projection: Vec<usize>,
}

impl Packing {
    pub fn of(columns: &[&ScanColumn], table: &Schema) -> Self {
        let mut projection = Vec::new();
        let mut other_members = Vec::new();
        for column in columns {
            match column {
                ScanColumn::Single(index) => projection.push(*index),
                ScanColumn::Bundle(bundle) => {
                    projection.push(bundle.members[0]);
                    other_members.extend_from_slice(&bundle.members[1..]);
                }
            }
        }
        projection.extend(other_members);
        let fields: Fields = columns.iter().map(|column| column.field(table)).collect();
        let schema = Arc::new(Schema::new_with_metadata(fields, table.metadata().clone()));
        Self { schema, projection }
    }

    /// Turns a batch with the columns of a packing's `projection` into one with its `schema`.
    pub fn pack(batch: &RecordBatch, schema: SchemaRef) -> Result<RecordBatch> {
        let (in_place, other_members) = batch.columns().split_at(schema.fields().len());
        let mut other_members = other_members.iter().cloned();
        let mut columns = in_place.to_vec();
        for (column, field) in columns.iter_mut().zip(schema.fields()) {
            if let Some(members) = members_of(field.data_type()) {
                let mut arrays = vec![Arc::clone(column)];
                arrays.extend(other_members.by_ref().take(members.len() - 1));
                *column = Arc::new(StructArray::try_new(members.clone(), arrays, None)?);
            }
        }
        Ok(RecordBatch::try_new(schema, columns)?)
    }
}

/// Replaces each bundle of a result by its members. `planned` is the schema of its logical plan.
pub(crate) fn unpack(
    stream: SendableRecordBatchStream,
    planned: &DFSchema,
) -> Result<SendableRecordBatchStream> {
    if !has_bundle(planned.fields()) {
        return Ok(stream);
    }

    let packed = stream.schema();
    let mut fields = Vec::new();
    for (planned, actual) in planned.fields().iter().zip(packed.fields()) {
        if is_bundle(planned.data_type()) {
            let bundle = planned.as_ref().clone().with_nullable(actual.is_nullable());
            fields.extend(unbundled(&Arc::new(bundle))?);
        } else {
            fields.push(Arc::clone(actual));
        }
    }
    let schema = Arc::new(Schema::new_with_metadata(fields, packed.metadata().clone()));

    let planned = planned.fields().clone();
    let batch_schema = Arc::clone(&schema);
    let batches = stream.map(move |batch| unpack_batch(&batch?, &planned, &batch_schema));
    Ok(Box::pin(RecordBatchStreamAdapter::new(schema, batches)))
}

fn unpack_batch(batch: &RecordBatch, planned: &Fields, schema: &SchemaRef) -> Result<RecordBatch> {
    let mut columns = Vec::with_capacity(schema.fields().len());
    for (column, field) in batch.columns().iter().zip(planned) {
        match column.as_struct_opt() {
            Some(bundle) if is_bundle(field.data_type()) => columns.extend(member_arrays(bundle)?),
            _ => columns.push(Arc::clone(column)),
        }
    }
    Ok(RecordBatch::try_new(Arc::clone(schema), columns)?)
}

/// A member is NULL where its bundle is, as on the missing side of an outer join.
fn member_arrays(bundle: &StructArray) -> Result<Vec<ArrayRef>> {
    if bundle.null_count() == 0 {
        return Ok(bundle.columns().to_vec());
    }
    let is_missing = is_null(bundle)?;
    bundle.columns().iter().map(|member| Ok(nullif(member, &is_missing)?)).collect()
}

/// Changes the members of a bundle. The result is NULL where all of them are, so that its rows are
/// equal exactly if their members are.
pub(crate) fn map_members(
    bundle: &StructArray,
    change: impl Fn(&ArrayRef) -> ArrayRef,
) -> Result<ArrayRef> {
    let members: Vec<ArrayRef> = member_arrays(bundle)?.iter().map(change).collect();
    let mut has_value = BooleanBuffer::new_unset(bundle.len());
    for member in &members {
        has_value = &has_value | is_not_null(member)?.values();
    }
    let nulls = Some(NullBuffer::new(has_value));
    Ok(Arc::new(StructArray::try_new(bundle.fields().clone(), members, nulls)?))
}

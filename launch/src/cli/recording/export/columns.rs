//! Tells the columns of an exported table apart that need more than their values to be imported
//! again: *tags*, which identify a series, exact decimals, and fields with a unit.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidewire_query::arrow::datatypes::{DataType, Field, Schema, SchemaRef};

/// The key and the value of the field metadata with which InfluxDB 3 marks a tag column.
const COLUMN_TYPE_KEY: &str = "iox::column::type";
const TAG_COLUMN_TYPE: &str = "iox::column_type::tag";

/// The same columns, with a mark on those that are tags.
pub fn with_tags_marked(schema: &SchemaRef, tags: &BTreeSet<String>) -> SchemaRef {
    let fields = schema.fields().iter().map(|field| {
        let mut field = Field::clone(field);
        if tags.contains(field.name()) {
            field.metadata_mut().insert(COLUMN_TYPE_KEY.to_owned(), TAG_COLUMN_TYPE.to_owned());
        }
        field
    });
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

/// The same columns with their units: as metadata, or `in_names` for a format that has none.
pub fn with_units(
    schema: &SchemaRef,
    units: &BTreeMap<String, String>,
    in_names: bool,
) -> SchemaRef {
    let fields = schema.fields().iter().map(|field| {
        let mut field = Field::clone(field);
        match units.get(field.name()) {
            Some(unit) if in_names => field.set_name(format!("{} [{unit}]", field.name())),
            Some(unit) => drop(field.metadata_mut().insert("unit".to_owned(), unit.clone())),
            None => {}
        }
        field
    });
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

pub fn is_tag(field: &Field) -> bool {
    field.metadata().get(COLUMN_TYPE_KEY).is_some_and(|role| role == TAG_COLUMN_TYPE)
}

pub fn is_decimal(field: &Field) -> bool {
    use DataType::{Decimal32, Decimal64, Decimal128, Decimal256};
    matches!(field.data_type(), Decimal32(..) | Decimal64(..) | Decimal128(..) | Decimal256(..))
}

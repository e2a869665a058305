//! Reads the list fields of a row table, which are stored as JSON text, as Arrow lists.
//!
//! Each stored column of such a field states its type as JSON too, such as `["float"]` or
//! `[{"x":"integer"}]` (see `docs/development/file-formats.md`). [`data_type`] finds one Arrow type
//! for all of them, and [`ListBuilder`] parses the values into it.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::{DataType, Field, Fields};
use datafusion::error::Result;
use serde_json::Value as Json;
use tidewire_store::{Cells, Decimal, Value};

use crate::source::column::{ColumnBuffer, Digits};
use crate::source::time_type;

pub(super) struct ListBuilder {
    /// The field's index among those that are read.
    pub input: usize,
    lists: ColumnBuffer,
    /// Whether a string was no JSON array, and has become NULL.
    pub has_misfits: bool,
}

impl ListBuilder {
    pub fn new(input: usize, ty: &DataType) -> Self {
        Self { input, lists: ColumnBuffer::new(ty), has_misfits: false }
    }

    pub fn append(&mut self, cells: &[Option<&Cells>], rows: Range<usize>) {
        for row in rows {
            let Some(Value::Text(text)) = cells[self.input].and_then(|cells| cells.get(row)) else {
                self.lists.push_null();
                continue;
            };
            if !text.trim_start().starts_with('[') || self.lists.push_json(text).is_err() {
                self.lists.push_null();
                self.has_misfits = true;
            }
        }
    }

    /// Whether an element is NULL because it does not have the type of the field's elements.
    pub fn has_misfit_elements(&self) -> bool {
        self.lists.has_nested_misfits()
    }

    pub fn finish(&mut self) -> Result<ArrayRef> {
        Ok(self.lists.finish()?)
    }
}

/// The type that holds the lists of all columns of a field.
pub(super) fn data_type(stored: &[Arc<str>]) -> DataType {
    let types = stored.iter().filter_map(|ty| serde_json::from_str(ty).ok());
    let common = types.map(|ty| parse(&ty)).reduce(|common, ty| union(&common, &ty));
    without_nulls(&common.unwrap_or_else(|| list(DataType::Null)))
}

/// A list type whose subscripts count from 1, as in the programs that write such lists.
fn list(element: DataType) -> DataType {
    DataType::new_list(element, true)
}

fn member(name: &str, ty: DataType) -> Field {
    Field::new(name, ty, true)
}

/// Converts a stored type. What this release does not know is text.
fn parse(ty: &Json) -> DataType {
    match ty {
        Json::Array(element) => list(element.first().map_or(DataType::Null, parse)),
        Json::Object(members) => {
            DataType::Struct(members.iter().map(|(name, ty)| member(name, parse(ty))).collect())
        }
        Json::String(name) => match name.as_str() {
            "null" => DataType::Null,
            "boolean" => DataType::Boolean,
            "integer" => DataType::Int64,
            "unsigned" => DataType::UInt64,
            "float32" => DataType::Float32,
            "float" => DataType::Float64,
            "timestamp" => time_type(),
            other => parse_decimal(other).unwrap_or(DataType::Utf8),
        },
        _ => DataType::Utf8,
    }
}

/// Parses `decimal(18,4)`.
fn parse_decimal(name: &str) -> Option<DataType> {
    let (precision, scale) = name.strip_prefix("decimal(")?.strip_suffix(')')?.split_once(',')?;
    let precision =
        precision.parse().ok().filter(|digits| (1..=Decimal::MAX_DIGITS).contains(digits))?;
    Digits::of(&DataType::Decimal128(precision, scale.parse().ok()?)).map(Digits::data_type)
}

/// A type that holds the values of both. Text is the last resort, since it holds anything.
fn union(one: &DataType, other: &DataType) -> DataType {
    match (one, other) {
        _ if one == other => one.clone(),
        (DataType::Null, ty) | (ty, DataType::Null) => ty.clone(),
        (DataType::List(one), DataType::List(other)) => {
            list(union(one.data_type(), other.data_type()))
        }
        (DataType::Struct(one), DataType::Struct(other)) => {
            DataType::Struct(member_union(one, other))
        }
        _ if one.is_numeric() && other.is_numeric() => {
            let both = digits(one).zip(digits(other)).and_then(|(one, other)| one.union(other));
            both.map_or(DataType::Float64, Digits::data_type)
        }
        _ => DataType::Utf8,
    }
}

fn digits(ty: &DataType) -> Option<Digits> {
    if ty.is_integer() { Some(Digits::INTEGER) } else { Digits::of(ty) }
}

/// The members of one struct, and then those that only the other has.
fn member_union(one: &Fields, other: &Fields) -> Fields {
    let mut members = Vec::new();
    for field in one {
        let counterpart = other.find(field.name()).map_or(field, |(_, counterpart)| counterpart);
        members.push(member(field.name(), union(field.data_type(), counterpart.data_type())));
    }
    let added = other.iter().filter(|field| one.find(field.name()).is_none());
    members.extend(added.map(|field| Field::clone(field)));
    members.into()
}

/// Makes strings of the elements for which no file has stated a type.
fn without_nulls(ty: &DataType) -> DataType {
    match ty {
        DataType::Null => DataType::Utf8,
        DataType::List(element) => list(without_nulls(element.data_type())),
        DataType::Struct(members) => DataType::Struct(
            members
                .iter()
                .map(|field| member(field.name(), without_nulls(field.data_type())))
                .collect(),
        ),
        other => other.clone(),
    }
}
